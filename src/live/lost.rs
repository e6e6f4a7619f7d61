//! Puts runs back into the cache after it has lost them.
//!
//! A lost run stays listed. Dropping it would give the partition's files new inodes, and `cp` refuses a file whose inode changes.
//! Its reader fetches it again. A topic may have thousands of small runs, so a reader that misses several gets others with them.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;

use crate::client::{BrokerId, FetchPosition};
use crate::format::batch::Batch;
use crate::live::check::{entries, fingerprint};
use crate::live::partition::{ClusterPartition, Term};
use crate::live::queues::Work;
use crate::live::runs::Run;
use crate::live::shared::Shared;
use crate::live::sweep::PAUSE;
use crate::units::{Offset, Timestamp};

/// Each miss in a row may fetch this many times the bytes of the one before.
const GROWTH: u64 = 4;

/// Consecutive lost runs of one partition.
struct LostRuns {
    partition: Arc<ClusterPartition>,
    term: Term,
    from: Offset,
    runs: Vec<Arc<Run>>,
}

impl Shared {
    /// Stores the batches of a run again. Their file gets the current time, or other processes would delete it as outdated.
    pub(super) fn put_back(&self, partition: &ClusterPartition, run: &Run, bytes: &Bytes) {
        self.cache.expect_rereading();
        let entry = if self.cache.take_share(bytes.len() as u64) {
            self.save(partition, run, bytes, SystemTime::now())
        } else {
            self.cache.set_aside(bytes, 0)
        };
        *run.stored.lock() = entry.into();
    }

    /// Notes that a reader has missed a run. If it has just missed another one, restores more of the topic from the same broker.
    ///
    /// A run for which this fails stays lost, so its reader meets the error itself.
    pub(super) fn restore_ahead(&self, partition: &ClusterPartition, missed: &Run) {
        // Two readers would fetch the same runs.
        let Some(mut last_miss) = partition.topic.last_miss.try_lock() else { return };
        let before = last_miss.filter(|(at, _)| at.elapsed() < PAUSE).map_or(0, |(_, bytes)| bytes);
        let budget = self.answer_bytes().min(GROWTH * before);
        if let Some(broker) = self.broker_for(Work::Records, partition).filter(|_| budget > 0) {
            self.restore_all(broker, &self.choose_lost(partition, missed, broker, budget));
        }
        *last_miss = Some((Instant::now(), budget + missed.extent().len));
    }

    /// Chooses the runs behind the missed one, and then those of the following partitions from the same time on.
    fn choose_lost(
        &self,
        partition: &ClusterPartition,
        missed: &Run,
        broker: BrokerId,
        mut budget: u64,
    ) -> Vec<LostRuns> {
        let own = &partition.info.name;
        let mut all = self.partitions_of(Some(&own.topic));
        // In a larger topic, runs would evict each other before they are read.
        let room_after = |room: u64, one: &Arc<ClusterPartition>| {
            one.state.lock().runs.iter().try_fold(room, |room, run| room.checked_sub(run.extent().len))
        };
        if all.iter().try_fold(self.cache.capacity() / 4 * 3, room_after).is_none() {
            return Vec::new();
        }
        all.retain(|one| self.broker_for(Work::Records, one) == Some(broker));
        all.sort_by_key(|one| (one.info.name.partition < own.partition, one.info.name.partition));
        let since =
            partition.state.lock().runs.holding(missed.from.plus(-1)).and_then(|before| last_time(before));
        let lost_in = |partition: Arc<ClusterPartition>| {
            let runs = take_lost(&partition, since, &mut budget);
            Some(LostRuns { from: runs.first()?.from, term: self.term_of(&partition)?, partition, runs })
        };
        all.into_iter().filter_map(lost_in).collect()
    }

    fn restore_all(&self, broker: BrokerId, lost: &[LostRuns]) {
        if lost.is_empty() {
            return;
        }
        let positions: Vec<_> = lost.iter().map(LostRuns::position).collect();
        let answer = self.cluster.fetch_from(broker, &positions, self.fetch_options(Duration::ZERO), None);
        for (one, fetched) in lost.iter().zip(answer.into_iter().flat_map(|answer| answer.partitions)) {
            let mut records = fetched.ok().flatten().map(|fetched| fetched.records).unwrap_or_default();
            for (run, bytes) in one.runs.iter().map_while(|run| Some((run, take_batches(&mut records, run)?)))
            {
                if let Some(_one_at_a_time) = run.restoring.try_lock() {
                    self.put_back(&one.partition, run, &bytes);
                }
            }
        }
    }
}

impl LostRuns {
    fn position(&self) -> FetchPosition<'_> {
        let max_bytes = i32::try_from(bytes_of(self.runs.iter())).unwrap_or(i32::MAX);
        FetchPosition { target: self.partition.target(self.term), from: self.from, max_bytes }
    }
}

/// Returns the first consecutive lost runs that reach a time, and subtracts their bytes from `budget`.
fn take_lost(partition: &ClusterPartition, since: Option<Timestamp>, budget: &mut u64) -> Vec<Arc<Run>> {
    let later: Vec<_> =
        partition.state.lock().runs.iter().skip_while(|run| last_time(run) < since).cloned().collect();
    let mut taken: Vec<Arc<Run>> = Vec::new();
    for run in later {
        let extent = run.extent();
        if extent.len > *budget || taken.last().is_some_and(|last| last.extent().next != run.from) {
            break;
        }
        if !extent.is_damaged && !run.is_local() {
            *budget -= extent.len;
            taken.push(run);
        }
    }
    taken
}

/// Removes the beginning of an answer and returns it, if it is exactly the run.
fn take_batches(records: &mut Bytes, run: &Run) -> Option<Bytes> {
    let extent = run.extent();
    let len = usize::try_from(extent.len).ok().filter(|len| *len <= records.len())?;
    let bytes = records.split_to(len);
    let is_same = fingerprint(0, &bytes) == extent.fingerprint
        && entries(&bytes).all(|entry| Batch::parse(entry).is_ok());
    is_same.then_some(bytes)
}

fn bytes_of<'a>(runs: impl Iterator<Item = &'a Arc<Run>>) -> u64 {
    runs.map(|run| run.extent().len).sum()
}

fn last_time(run: &Run) -> Option<Timestamp> {
    run.extent().last.map(|last| last.max_timestamp)
}
