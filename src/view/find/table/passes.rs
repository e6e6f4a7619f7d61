//! Reads the logs of a table, and goes on to later ends while the cleaner overtakes it.

use std::ops::Range;

use roaring::RoaringTreemap;

use super::scan::{Findings, Retention, Scan};
use super::{Scanned, Table, obey};
use crate::log::gap::Cause;
use crate::log::partition::{Continuity, announce, look_at_all};
use crate::threads::side_by_side::Crew;
use crate::units::Offset;
use crate::view::error::ViewError;

/// How often a scan goes on to a later end. The cleaner leaves the newest records alone, so one pass usually suffices.
const MAX_PASSES: usize = 10;

impl Table {
    /// Reads the keys of these lanes, and appends their findings. The results have no rows yet.
    pub(super) fn read_logs(
        &self,
        scan: &Scan,
        lanes: Range<usize>,
        findings: &mut Vec<Findings>,
    ) -> Result<Vec<Scanned>, ViewError> {
        let partition = |lane: usize| &self.ranges[lane].0.partition;
        let continuities = Vec::from_iter(lanes.clone().map(|lane| Continuity::new(partition(lane))));
        let requested = Vec::from_iter(lanes.clone().map(|lane| (lane, self.ranges[lane].1.clone())));
        findings.extend(self.read_ranges(scan, &requested)?);
        // A file of a directory fails by itself after compaction, since its segments are replaced.
        let is_fetched = lanes.clone().any(|lane| partition(lane).is_live());
        if self.time.is_none() && (scan.retention == Retention::Skipped || is_fetched) {
            self.catch_up(scan, &lanes, findings)?;
        }
        for lane in lanes.clone() {
            self.ranges[lane].0.check_keys_before(findings[lane].offsets.end)?;
        }
        let scanned = lanes.zip(continuities).map(|(lane, continuity)| Scanned {
            rows: RoaringTreemap::new(),
            undecided: std::mem::take(&mut findings[lane].undecided),
            offsets: findings[lane].offsets.clone(),
            continuity,
        });
        Ok(scanned.collect())
    }

    fn read_ranges(
        &self,
        scan: &Scan,
        ranges: &[(usize, Range<Offset>)],
    ) -> Result<Vec<Findings>, ViewError> {
        let partition = |lane: &usize| &*self.ranges[*lane].0.partition;
        // A cluster fetches ahead for a reader that takes one partition after the other. A bucket has to be told.
        let far =
            ranges.iter().filter(|(lane, offsets)| partition(lane).has_far_files() && !offsets.is_empty());
        announce(far.map(|(lane, offsets)| (partition(lane), offsets.clone())));
        let is_fetched = ranges.iter().any(|(lane, _)| partition(lane).is_live());
        let crew = if is_fetched { Crew::of(1) } else { Crew::of_all_processors() };
        let mut findings = Vec::new();
        crew.each(
            ranges,
            |(lane, offsets)| scan.partition(*lane as u32, &self.ranges[*lane].0, offsets),
            |found| found.map(|found| findings.push(found)),
        )?;
        Ok(findings)
    }

    /// The cleaner may have removed records in favour of newer ones after the scanned end. Without those, keys would be missing.
    fn catch_up(
        &self,
        scan: &Scan,
        lanes: &Range<usize>,
        findings: &mut [Findings],
    ) -> Result<(), ViewError> {
        let view = |lane: usize| &self.ranges[lane].0;
        for _ in 0..MAX_PASSES {
            let may_grow =
                |lane: &usize| findings[*lane].needs_later_end && view(*lane).partition.has_running_broker();
            let open = Vec::from_iter(lanes.clone().filter(may_grow));
            // A fetch tells the log's end too, so the known one is as new as any compaction that the scan has met.
            look_at_all(open.iter().map(|lane| &*view(*lane).partition), self.isolation.detail());
            let mut ranges = Vec::new();
            for lane in open {
                let known_end = findings[lane].offsets.end;
                ranges.push((lane, known_end..view(lane).snapshot(self.isolation)?.end()?.max(known_end)));
            }
            if ranges.iter().all(|(_, offsets)| offsets.is_empty()) {
                return Ok(());
            }
            let grown = ranges.iter().filter(|(_, offsets)| !offsets.is_empty());
            announce(grown.map(|(lane, offsets)| (&*view(*lane).partition, offsets.clone())));
            for ((lane, _), later) in ranges.iter().zip(self.read_ranges(scan, &ranges)?) {
                findings[*lane].add(&later);
            }
        }
        let Some(lane) = lanes.clone().find(|lane| findings[*lane].needs_later_end) else { return Ok(()) };
        let text = format!(
            "compaction removed records during each of {MAX_PASSES} passes over the log, so the table may lack keys"
        );
        obey(view(lane), Cause::Deleted, text)
    }
}
