//! Guards against tombstones that the cleaner removes after a table has read their values, but before it reaches them.
//!
//! That takes at least `delete.retention.ms`. Only a second download of all values could prove that it hasn't happened. So cached values
//! that are too old are fetched again, and a scan that takes too long gets a warning.

use std::time::Duration;

use super::Table;
use super::scan::{Findings, Scan};
use crate::log::gap::{Cause, Gap};
use crate::view::error::ViewError;

/// The cleaner needs two passes to remove a tombstone. A shorter time is not worth a request for the configuration.
const SHORT_TIME: Duration = Duration::from_secs(1);
/// The default of `log.cleaner.backoff.ms`, the pause between two passes. It stands in for a `delete.retention.ms` that is unknown.
const CLEANER_PAUSE: Duration = Duration::from_secs(15);

impl Table {
    /// Fetches cached records again if their tombstones may be among the later records that compaction has removed.
    pub(super) fn renew_cached(&self, scan: &Scan, lane: usize, found: &Findings) -> Result<(), ViewError> {
        let view = &self.ranges[lane].0;
        let Some((removed, source)) = found.last_removed.zip(view.partition.history()) else { return Ok(()) };
        let evicted =
            source.evict_older(&view.partition, removed, scan.begun, &|time| self.outlasts_tombstones(time));
        if !evicted.is_empty() {
            scan.partition(
                lane as u32,
                view,
                &(evicted.start.max(view.partition.log_start()?)..evicted.end),
            )?;
        }
        Ok(())
    }

    pub(super) fn warn_of_tombstones(&self, scan_time: Duration) {
        let Some((view, _)) = self.ranges.first().filter(|_| self.outlasts_tombstones(scan_time)) else {
            return;
        };
        let risk = "the table may have keys whose tombstones compaction has removed";
        let text = match self.tombstone_time() {
            Some(time) => {
                format!("reading has taken longer than delete.retention.ms={}, so {risk}", time.as_millis())
            }
            None => format!(
                "reading has taken {} s. If delete.retention.ms is lower, {risk}. topicfs needs the ACL DESCRIBE_CONFIGS to read that configuration",
                scan_time.as_secs()
            ),
        };
        let gap = Gap::at(view.partition.name.topic.as_ref(), Cause::Unexplained, text);
        view.problems.keep(&gap.problem);
        tracing::warn!("{gap}");
    }

    fn outlasts_tombstones(&self, time: Duration) -> bool {
        time >= SHORT_TIME && time > self.tombstone_time().unwrap_or(CLEANER_PAUSE)
    }

    /// `None` if the user may not read it.
    fn tombstone_time(&self) -> Option<Duration> {
        *self.tombstone_time.get_or_init(|| {
            let ms = self.ranges.first()?.0.partition.reported_config("delete.retention.ms")?;
            ms.parse().ok().map(Duration::from_millis)
        })
    }
}
