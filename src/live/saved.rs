//! Saves runs in the disk cache, and serves readers from those of earlier processes.
//!
//! A file is used only if its batches are sound, fit the fingerprint in its name, and are still in the cluster's log. A broker must
//! also have let this process read the topic.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::SystemTime;

use bytes::Bytes;

use crate::client::BrokerId;
use crate::live::check::{Expected, check, fingerprint};
use crate::live::compaction::Sighting;
use crate::live::fetcher::Job;
use crate::live::intake::Position;
use crate::live::partition::ClusterPartition;
use crate::live::runs::{Extent, Replica, Run, Stored};
use crate::live::shared::Shared;
use crate::live::store::SavedRun;
use crate::live::validation::{Claim, Evidence};
use crate::storage::cache::Entry;

/// No answer of a broker is longer.
const MAX_FILE_BYTES: u64 = 256 << 20;

/// A run whose batches are still in the memory of their answer.
pub(super) struct NewRun {
    partition: Arc<ClusterPartition>,
    run: Arc<Run>,
    bytes: Bytes,
    /// Whether it is within this process's share of the cache.
    has_share: bool,
}

impl Shared {
    /// Returns the run at a position, if it has batches that aren't saved yet.
    ///
    /// Call this before the partition's next fetch. Otherwise a later run could take the rest of the share, or a quick reader could
    /// release this run, and the saved runs would have a gap.
    pub(super) fn new_run(&self, at: &Position) -> Option<NewRun> {
        let run = at.partition.state.lock().runs.holding(at.from)?.clone();
        let Stored::InMemory(bytes) = run.stored() else { return None };
        if bytes.is_empty() {
            // An empty run must not keep the memory of its answer.
            *run.stored.lock() = Stored::InMemory(Bytes::new());
            return None;
        }
        let has_share = self.cache.take_share(bytes.len() as u64);
        Some(NewRun { partition: at.partition.clone(), run, bytes, has_share })
    }

    /// Saves the runs of an answer with `len` bytes, or leaves them in memory.
    pub(super) fn keep_new_runs(&self, runs: Vec<NewRun>, len: u64) {
        if self.skips_cache() && (!self.cache.is_lasting() || self.held.count(len)) {
            self.held.add(&Vec::from_iter(runs.into_iter().map(|new| new.run)), &self.cache);
        } else {
            runs.into_iter().for_each(|run| self.save_new_run(run));
        }
    }

    /// Moves the batches of a run from memory to the cache.
    fn save_new_run(&self, NewRun { partition, run, bytes, has_share }: NewRun) {
        if has_share {
            *run.stored.lock() = self.save(&partition, &run, &bytes, run.fetched).into();
        } else if Arc::strong_count(&run) > 1 {
            // Without a name, the bytes serve only this process, and only until the run is released.
            *run.stored.lock() = self.cache.set_aside(&bytes, 0).into();
        }
    }

    /// Writes the batches of a run to the cache, under a name if later processes may use them.
    pub(super) fn save(
        &self,
        partition: &ClusterPartition,
        run: &Run,
        bytes: &Bytes,
        fetched: SystemTime,
    ) -> Entry {
        let (&Run { from, replica, .. }, extent) = (run, run.extent());
        // A later process asks the broker again about damage, since its disk may have been repaired.
        let Some((folder, last)) =
            partition.topic.store.folder.as_ref().zip(extent.last).filter(|_| !extent.is_damaged)
        else {
            return self.cache.set_aside(bytes, 0);
        };
        let store = &partition.topic.store;
        let (partition, next) = (partition.info.name.partition, last.offset.next());
        let saved = SavedRun { partition, from, next, fetched, replica, fingerprint: extent.fingerprint };
        let entry = self.cache.save(folder, &saved.name(), bytes);
        // A scan releases the runs that it has read, but `cat t t` comes back to them. Its share of the cache limits their number.
        if self.is_scan.load(Ordering::Relaxed) {
            store.add(&self.cache, saved);
        }
        entry
    }

    /// Serves jobs from the runs of earlier processes. Returns the jobs that were served, and the others.
    pub(super) fn load_saved_runs(&self, broker: BrokerId, jobs: Vec<Job>) -> (Vec<Job>, Vec<Job>) {
        let saved_at = |at: &Position| {
            at.partition.topic.store.holding(&self.cache, at.partition.info.name.partition, at.from)
        };
        let saved = Vec::from_iter(jobs.iter().map(|job| saved_at(&job.at)));
        let with_saved = jobs.iter().zip(&saved).filter(|(_, saved)| saved.is_some());
        self.ask_first_permissions(broker, with_saved.map(|(job, _)| &job.at.partition));
        // Without a permission, the fetch gets the broker's refusal.
        let load = |(job, saved): (&Job, Option<SavedRun>)| {
            self.load(&job.at, saved.filter(|_| job.at.partition.topic.permission.is_granted())?, broker)
        };
        let loaded = Vec::from_iter(jobs.iter().zip(saved).map(load));
        let claims = jobs.iter().zip(&loaded).filter_map(|(Job { at, .. }, loaded)| {
            let (_, run) = loaded.as_ref()?;
            let last = run.extent().last?;
            let (next, evidence) = (last.offset.next(), Evidence::Batch(last));
            Some(Claim {
                partition: &at.partition,
                term: at.term,
                from: run.from,
                next,
                evidence,
                run: Some(run.clone()),
            })
        });
        let mut verdicts = self.judge(broker, &claims.collect::<Vec<_>>()).into_iter();
        let (mut served, mut others) = (Vec::new(), Vec::new());
        for (job, loaded) in jobs.into_iter().zip(loaded) {
            let is_served = loaded.is_some_and(|(saved, run)| match verdicts.next() {
                Some(Ok(None)) => Arc::into_inner(run).is_some_and(|run| add_saved(&job.at, run)),
                Some(Ok(Some(_))) => {
                    job.at.partition.topic.store.remove(&self.cache, &saved);
                    false
                }
                // The fetch meets the same error, and deals with it.
                Some(Err(_)) | None => false,
            });
            if is_served { served.push(job) } else { others.push(job) }
        }
        (served, others)
    }

    /// Reads the saved run that holds a position. The result has at least one batch. A file that is of no use to any process is deleted.
    fn load(&self, at: &Position, saved: SavedRun, broker: BrokerId) -> Option<(SavedRun, Arc<Run>)> {
        let topic = &at.partition.topic;
        let expected = self.expected(at, saved.next)?;
        let read = || {
            let (entry, bytes) =
                self.cache.load(topic.store.folder.as_ref()?, &saved.name(), MAX_FILE_BYTES)?;
            let from = saved.from.max(expected.floor);
            let checked = check(&bytes, &Expected { from, is_irregular: true, ..expected });
            let is_sound = checked.doubt.is_none() && fingerprint(0, &bytes) == saved.fingerprint;
            let stored = Stored::Cached(Arc::new(entry), checked.bytes.start as u64);
            let run = Run::new(
                checked.offsets.start,
                Extent::new(&checked, &bytes),
                stored,
                saved.fetched,
                saved.replica,
            );
            (is_sound && checked.last.is_some() && checked.offsets.contains(&at.from)).then_some(run)
        };
        let sighting = at.partition.state.lock().compaction.sighting;
        let is_usable = |run: &Run| {
            !run.is_compacted_elsewhere(Replica::new(at.term.epoch, Some(broker)))
                && !sighting
                    .is_some_and(|sighting| sighting.doubts(run, || topic.tombstone_time(&self.cluster)))
        };
        let sound = if topic.may_have_compacted(&self.cluster, saved.fetched) { None } else { read() };
        match sound {
            Some(run) if is_usable(&run) => return Some((saved, Arc::new(run))),
            Some(_) => topic.store.pass_over(&self.cache, &saved),
            None => topic.store.remove(&self.cache, &saved),
        }
        None
    }
}

/// Like [`Position::add`], but first notes the compaction that the run shows.
fn add_saved(at: &Position, run: Run) -> bool {
    if let Some(last_missing) = run.extent().last_missing {
        let mut state = at.partition.state.lock();
        let log_end = state.offsets().end;
        state.compaction.note(Sighting { last_missing, time: run.fetched, replica: run.replica }, log_end);
    }
    at.add(run)
}
