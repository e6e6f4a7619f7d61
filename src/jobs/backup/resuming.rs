//! Lets a compacted partition go on behind the segments of another process, without trusting it more than its writer could.
//!
//! | the writer | this process |
//! |---|---|
//! | had no doubt about tombstones, and there is no risk now | goes on, as if it had begun the log itself |
//! | had no doubt, but there is a risk | starts again at the first compacted offset, unless the log is large and that ends no risk |
//! | had a doubt | goes on, and takes the doubt over. If the recount then misses a record, it starts again |

use std::time::{Duration, Instant};

use super::lane::Lane;
use super::leftovers::Leftovers;
use crate::archive::backup::inventory::SavedSegment;
use crate::archive::backup::rebuilding::batches;
use crate::archive::backup::store::{Store, or_damage};
use crate::format::batch::{Decoder, Limits};
use crate::format::occupancy::Occupancy;
use crate::jobs::tombstones::Interval;
use crate::jobs::tombstones::recount::{self, Recount, Tally};
use crate::log::LogError;
use crate::opened::source::Opened;
use crate::threads::side_by_side::Crew;
use crate::write::append::now;

/// Each thread has one segment in memory.
const CREW: Crew = Crew::of(8);

impl Lane {
    /// Returns the reason why offsets that are found compacted now may have had a tombstone.
    pub(super) fn risk(&self, opened: &Opened) -> Option<String> {
        self.risk_since(opened, self.attempt.begun?)
    }

    fn risk_since(&self, opened: &Opened, (begun, origin): (Instant, u64)) -> Option<String> {
        Interval::in_first_pass(opened, &self.view.partition, origin, begun.elapsed())?
            .risk(opened, self.cleaner)
    }

    /// Call this after the lane has begun with the segments of another process. Returns the reason of a doubt that it takes over.
    pub(super) fn resume(&mut self, opened: &Opened, leftovers: &Leftovers, origin: u64) -> Option<String> {
        let noted = leftovers.begun(self.name(), self.attempt.segments.last()?);
        let noted = noted.and_then(|(time, origin)| {
            Some((Instant::now().checked_sub(Duration::from_millis(now().0.abs_diff(time.0)))?, origin))
        });
        if self.has_doubted_segment() {
            // No replica has this origin, so all compaction counts as a risk.
            let unknown = (Instant::now(), !origin);
            self.attempt.begun = noted.or(Some(unknown));
            return self.risk(opened).or_else(|| self.risk_since(opened, unknown));
        }
        let is_in_vain = self.new_bytes() > recount::MAX_BYTES
            && self.risk_since(opened, (Instant::now(), origin)).is_some();
        let noted = noted.filter(|noted| is_in_vain || self.risk_since(opened, *noted).is_none());
        self.attempt.begun = self.attempt.begun.or(noted);
        None
    }

    fn has_doubted_segment(&self) -> bool {
        let saved = self.saved.as_ref().filter(|saved| saved.since_run == self.attempt.log.since_run);
        let first = saved.unwrap_or(&self.empty).link;
        let segments = &self.attempt.segments;
        let previous = [first].into_iter().chain(segments.iter().map(|segment| segment.name.link));
        segments
            .iter()
            .zip(previous)
            .any(|(segment, link)| segment.name.linked(link, segment.bytes) != segment.name)
    }

    fn new_bytes(&self) -> u64 {
        self.attempt.segments.iter().map(|segment| segment.bytes).sum()
    }

    /// Describes the adopted segments as if this process had read them. It counts their records only if a recount can follow.
    pub(super) fn adopted(&self, store: &Store, recount: &Recount) -> Result<Tally, LogError> {
        let log = &self.attempt.log;
        let mut tally = Tally { offsets: log.start..log.end, records: 0, bytes: self.new_bytes() };
        if recount.has_room(tally.bytes) {
            let partition = self.name().to_string();
            CREW.each(
                &self.attempt.segments,
                |segment| count_records(store, &partition, segment),
                |records| records.map(|records| tally.records += records),
            )?;
        }
        Ok(tally)
    }
}

/// Markers count too. A lost segment has no records, so the recount differs.
fn count_records(store: &Store, partition: &str, segment: &SavedSegment) -> Result<i64, LogError> {
    if let Some(facts) = segment.facts.filter(|facts| facts.unused_bytes == 0) {
        return Ok(facts.records.into());
    }
    let bytes = or_damage(store.get_checked(&segment.file(partition)))?.unwrap_or_default();
    let mut decoder = Decoder::default();
    let all =
        batches(&bytes).filter_map(|(_, batch)| Occupancy::of(&batch, &mut decoder, &Limits::default()));
    Ok(all.map(|occupancy| occupancy.records).sum())
}
