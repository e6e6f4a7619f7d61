//! Keeps a new reader from failing at a run that the cache has lost.
//!
//! Any process may delete files of the cache. A reader fetches such a run again, and fails if the cleaner or retention has changed its
//! batches, since bytes must not change. Only a reader whose file was already open has to fail. So before a new reader begins, its
//! lost runs are fetched again if they are few, and otherwise dropped.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use crate::caller::Caller;
use crate::live::compaction::is_older_than_a_cleaning;
use crate::live::failures::Failure;
use crate::live::files::OpenRun;
use crate::live::partition::ClusterPartition;
use crate::live::runs::Run;
use crate::live::shared::Shared;
use crate::log::source::PartitionInfo;
use crate::storage::cache::Holding;
use crate::units::Offset;

/// The most that is fetched again for one file. Its reader may want only the first lines.
const MAX_FETCHED_BYTES: u64 = 16 << 20;
/// The first runs of a file are held, so that they stay readable if another process deletes them. They may have this many bytes.
const HELD_BYTES: u64 = 64 << 20;
/// Each run counts as at least this many bytes, since it takes a descriptor.
const MIN_HELD_BYTES: u64 = 64 << 10;

/// The work that one new file may still cause.
struct Budget {
    bytes: u64,
    held_bytes: u64,
}

impl Shared {
    /// See [`LiveSource::settle_lost_runs`](crate::log::source::live::LiveSource::settle_lost_runs).
    pub(super) fn settle_lost(
        self: &Arc<Self>,
        wants: &[(&PartitionInfo, Range<Offset>)],
        used_from: &dyn Fn(&PartitionInfo) -> Offset,
    ) -> Result<(), Failure> {
        // Like other prefetching, this doesn't count towards `download_limit`.
        let _entered = Caller::current().with_download_limit(None).enter();
        let mut budget = Budget { bytes: MAX_FETCHED_BYTES, held_bytes: HELD_BYTES };
        for (info, offsets) in wants {
            let partition = self.partition(info);
            let mut lost = self.lost_in(&partition, offsets, &mut budget);
            if lost.iter().map(|run| run.extent().len).sum::<u64>() > budget.bytes {
                // The last run may grow, and followers wait at its end.
                let unused_below = used_from(info).min(partition.state.lock().offsets().end.plus(-1));
                let is_unused = |run: &mut Arc<Run>| {
                    run.extent().next <= unused_below && is_older_than_a_cleaning(run.fetched)
                };
                partition.drop_runs(&Vec::from_iter(lost.extract_if(.., is_unused)));
            }
            self.fetch_lost(&partition, &lost, &mut budget)?;
        }
        Ok(())
    }

    /// Returns the lost runs with these offsets whose batches may have changed.
    fn lost_in(
        &self,
        partition: &ClusterPartition,
        offsets: &Range<Offset>,
        budget: &mut Budget,
    ) -> Vec<Arc<Run>> {
        let state = partition.state.lock();
        let log_start = state.offsets().start;
        let mut runs = Vec::from_iter(state.runs.overlapping(offsets).cloned());
        drop(state);
        runs.retain(|run| {
            let is_local =
                run.hold(&self.cache, if budget.held_bytes > 0 { Holding::Any } else { Holding::IfOpen });
            budget.held_bytes = budget.held_bytes.saturating_sub(run.extent().len.max(MIN_HELD_BYTES));
            !is_local
        });
        if !runs.is_empty() && !partition.topic.may_compact(&self.cluster) {
            runs.retain(|run| run.from < log_start);
        }
        runs
    }

    /// Fetches the first of these runs again. If the cleaner has changed one, it has probably changed the rest, which is dropped.
    fn fetch_lost(
        self: &Arc<Self>,
        partition: &Arc<ClusterPartition>,
        lost: &[Arc<Run>],
        budget: &mut Budget,
    ) -> Result<(), Failure> {
        let mut is_compacted = false;
        for (index, run) in lost.iter().enumerate() {
            let Some(rest) = budget.bytes.checked_sub(run.extent().len) else {
                partition.drop_runs(if is_compacted { &lost[index..] } else { &[] });
                break;
            };
            budget.bytes = rest;
            let open = OpenRun { shared: self.clone(), partition: partition.clone(), run: run.clone() };
            match open.restore(&mut [], 0) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    is_compacted |= run.from >= partition.state.lock().offsets().start;
                }
                Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                    return Err(Failure::new(error.kind(), &error.to_string()));
                }
                // The reader meets any other error itself, if it comes that far.
                Err(_) => break,
                Ok(()) => {}
            }
        }
        Ok(())
    }
}
