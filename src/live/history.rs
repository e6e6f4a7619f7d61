//! Validates what is known of a log from earlier reads, for the index of keys and for tables.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Instant;

use crate::client::{FetchOptions, FetchPosition};
use crate::format::batch::Prefix;
use crate::live::check::{LastBatch, hash};
use crate::live::failures::Failure;
use crate::live::offsets::Patience;
use crate::live::partition::ClusterPartition;
use crate::live::runs::Replica;
use crate::live::shared::Shared;
use crate::live::validation::{Claim, Evidence};
use crate::log::LogError;
use crate::log::source::PartitionInfo;
use crate::log::source::live::SeenBatch;
use crate::net::retry::Pauses;
use crate::units::Timestamp;

impl Shared {
    /// See [`LiveSource::confirm`](crate::log::source::live::LiveSource::confirm).
    pub(super) fn confirm_batches(
        self: &Arc<Self>,
        batches: &[(&PartitionInfo, SeenBatch)],
    ) -> Result<Vec<bool>, LogError> {
        let batches = Vec::from_iter(batches.iter().map(|(info, batch)| (self.partition(info), *batch)));
        let mut verdicts = vec![None; batches.len()];
        let count_open =
            |verdicts: &[Option<bool>]| verdicts.iter().filter(|one| one.is_none()).count() as u64;
        self.repeat_while_open(&mut verdicts, count_open, |verdicts| self.judge_open(&batches, verdicts))
            .map_err(|failure| failure.into_error(&self.path, "check the index of keys"))?;
        Ok(verdicts.into_iter().flatten().collect())
    }

    /// See [`LiveSource::find_replicas`](crate::log::source::live::LiveSource::find_replicas).
    pub(super) fn find_replicas(self: &Arc<Self>, partitions: &[&PartitionInfo]) {
        if self.cluster.settings().rack.is_none() {
            return;
        }
        let partitions = Vec::from_iter(partitions.iter().map(|info| self.partition(info)));
        let mut by_broker = BTreeMap::<_, Vec<_>>::new();
        for partition in &partitions {
            let state = partition.state.lock();
            let unread = state.bounds.filter(|bounds| state.sender_in(bounds.term).is_none());
            drop(state);
            if let Some((bounds, leader)) = unread.zip(self.cluster.broker_of(&partition.info.name)) {
                let position =
                    FetchPosition { target: partition.target(bounds.term), from: bounds.end, max_bytes: 0 };
                by_broker.entry(leader).or_default().push(position);
            }
        }
        for (leader, positions) in by_broker {
            // The client keeps the followers that the leader names. After an error the leader counts, which costs only a scan.
            let _ = self.cluster.fetch_from(leader, &positions, FetchOptions::default(), None);
        }
    }

    /// Repeats `round` until no item is open. An answer may have no room for all partitions, so only a time without progress is an error.
    pub(super) fn repeat_while_open<T>(
        &self,
        items: &mut [T],
        count_open: impl Fn(&[T]) -> u64,
        round: impl Fn(&mut [T]) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let silence =
            || Failure::new(io::ErrorKind::TimedOut, "the broker has records, but doesn't send them");
        let (mut progressed, mut pauses) = (Instant::now(), Pauses::new());
        while let open @ 1.. = count_open(items) {
            let failure = round(items).err().unwrap_or_else(silence);
            if failure.kind != io::ErrorKind::TimedOut {
                return Err(failure);
            }
            if count_open(items) < open {
                progressed = Instant::now();
            } else if !pauses.sleep_before(progressed + self.cluster.settings().timeout, &failure.cause) {
                return Err(failure);
            }
        }
        Ok(())
    }

    /// Returns `None` until the partition's offsets are known.
    pub(super) fn replica_of(&self, partition: &ClusterPartition) -> Option<Replica> {
        let term = partition.state.lock().bounds?.term;
        Some(partition.replica_in(term, &self.cluster))
    }

    /// Asks for the verdicts that are missing. Fails unless all have arrived.
    fn judge_open(
        self: &Arc<Self>,
        batches: &[(Arc<ClusterPartition>, SeenBatch)],
        verdicts: &mut [Option<bool>],
    ) -> Result<(), Failure> {
        let mut by_broker = BTreeMap::<_, (Vec<_>, Vec<_>)>::new();
        for ((partition, batch), verdict) in
            batches.iter().zip(verdicts).filter(|(_, verdict)| verdict.is_none())
        {
            // This also finds the new leader after a failed attempt.
            self.look(partition, Patience::Full)?;
            let broker = self.cluster.broker_of(&partition.info.name).ok_or_else(Failure::no_leader)?;
            let (open, claims) = by_broker.entry(broker).or_default();
            open.push(verdict);
            claims.push(claim_of(partition, batch).ok_or_else(Failure::gone)?);
        }
        let mut result = Ok(());
        for (broker, (open, claims)) in by_broker {
            for (verdict, judged) in open.into_iter().zip(self.judge(broker, &claims)) {
                result = result.and(judged.map(|truncation| *verdict = Some(truncation.is_none())));
            }
        }
        result
    }
}

fn claim_of<'a>(partition: &'a ClusterPartition, batch: &SeenBatch) -> Option<Claim<'a>> {
    let last = LastBatch {
        offset: batch.last_offset,
        len: Prefix::read(&batch.head).and_then(|prefix| prefix.entry_len()).unwrap_or(1),
        epoch: batch.epoch,
        max_timestamp: Timestamp(0),
        fingerprint: hash(0, &batch.head),
    };
    Some(Claim {
        partition,
        term: partition.state.lock().bounds?.term,
        from: last.offset,
        next: last.offset.next(),
        evidence: Evidence::Batch(last),
        run: None,
    })
}
