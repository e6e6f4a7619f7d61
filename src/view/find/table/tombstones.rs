//! Guards against tombstones that the cleaner removes after a table has read their values, but before it reaches them.
//!
//! Such a value is gone from the cluster too. So the brokers are asked about the rows that are in doubt. If one is gone, the scan is
//! repeated from the cache, and takes that record for a tombstone. A record of a transaction may be gone because it was aborted, so the
//! scan only leaves it out. Then the key's earlier record is a row, and is asked about in its turn.

use std::ops::Range;

use roaring::RoaringTreemap;

use super::scan::ByLane;
use super::{Scanned, Table};
use crate::log::source::live::Recheck;
use crate::view::error::ViewError;

/// Each further scan needs another pass of the cleaner.
const MAX_SCANS: usize = 10;

impl Table {
    /// Repeats `scan` until the cluster has all rows that it finds in these lanes. It gets the records that are known to be gone.
    pub(super) fn scan_until_present<T>(
        &self,
        lanes: &Range<usize>,
        mut scan: impl FnMut(ByLane) -> Result<(Vec<Scanned>, T), ViewError>,
    ) -> Result<(Vec<Scanned>, T), ViewError> {
        let views = || self.ranges[lanes.clone()].iter().map(|(view, _)| view);
        let first = &self.ranges[lanes.start].0.partition;
        let mut removed = ByLane::new();
        let Some(live) = first.live() else { return scan(removed) };
        let mut earlier_rows = Vec::new();
        for _ in 0..MAX_SCANS {
            let mut found = scan(removed.clone())?;
            let logs =
                Vec::from_iter(views().zip(&found.0).map(|(view, own)| (&**view.partition, &own.rows)));
            let mut gone = live.removed_among(&logs, Recheck::InDoubt)?;
            let new_rows =
                Vec::from_iter(found.0.iter().zip(&earlier_rows).map(|(own, earlier)| &own.rows - earlier));
            let logs = Vec::from_iter(views().map(|view| &**view.partition).zip(&new_rows));
            gone.iter_mut()
                .zip(live.removed_among(&logs, Recheck::All)?)
                .for_each(|(own, more)| *own |= more);
            if gone.iter().all(RoaringTreemap::is_empty) {
                views().for_each(|view| view.warn_of_mixed_replicas());
                found.0.iter_mut().for_each(|own| own.undecided.clear());
                return Ok(found);
            }
            // A key may have many records of transactions, and each would take a scan of its own.
            let has_lost_undecided =
                |(own, gone): &(&Scanned, &RoaringTreemap)| !own.undecided.is_disjoint(gone);
            let none = RoaringTreemap::new();
            let undecided = found
                .0
                .iter()
                .zip(&gone)
                .map(|both| if has_lost_undecided(&both) { &both.0.undecided } else { &none });
            let logs = Vec::from_iter(views().map(|view| &**view.partition).zip(undecided));
            let gone = gone
                .iter()
                .zip(live.removed_among(&logs, Recheck::InDoubt)?)
                .map(|(rows, others)| rows | others);
            lanes.clone().zip(gone).for_each(|(lane, own)| *removed.entry(lane).or_default() |= own);
            earlier_rows = found.0.into_iter().map(|own| own.rows).collect();
        }
        Err(first.stale().into())
    }
}
