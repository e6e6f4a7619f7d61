//! Validates what is known of a log from earlier reads, for the index of keys and for tables.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use siphasher::sip128::{Hasher128, SipHasher13};

use crate::format::batch::Prefix;
use crate::live::check::{LastBatch, hash};
use crate::live::failures::Failure;
use crate::live::offsets::Patience;
use crate::live::partition::ClusterPartition;
use crate::live::runs::Stored;
use crate::live::shared::Shared;
use crate::live::validation::{Claim, Evidence};
use crate::log::LogError;
use crate::log::source::on_demand::{LogHistory, SeenBatch};
use crate::log::source::{PartitionInfo, SegmentId};
use crate::net::retry::Pauses;
use crate::units::{Offset, Timestamp};

impl LogHistory for Arc<Shared> {
    fn lasting_id(&self, info: &PartitionInfo) -> Option<SegmentId> {
        let mut hasher = SipHasher13::new();
        (self.partition(info).topic.store.folder.as_ref()?, &info.name).hash(&mut hasher);
        Some(SegmentId(hasher.finish128().as_bytes()))
    }

    fn confirm(&self, batches: &[(&PartitionInfo, SeenBatch)]) -> Result<Vec<bool>, LogError> {
        let batches = Vec::from_iter(batches.iter().map(|(info, batch)| (self.partition(info), *batch)));
        let deadline = Instant::now() + self.cluster.settings().timeout;
        let mut pauses = Pauses::new();
        let mut verdicts = vec![None; batches.len()];
        loop {
            let known = verdicts.iter().flatten().count();
            let Err(failure) = self.judge_open(&batches, &mut verdicts) else {
                return Ok(verdicts.into_iter().flatten().collect());
            };
            // An answer may have had no room for the batches of all partitions.
            let has_progressed = verdicts.iter().flatten().count() > known;
            if failure.kind != io::ErrorKind::TimedOut
                || !has_progressed && !pauses.sleep_before(deadline, &failure.cause)
            {
                return Err(failure.into_error(&self.path, "check the index of keys"));
            }
        }
    }

    fn term(&self, info: &PartitionInfo) -> u64 {
        let mut hasher = SipHasher13::new();
        let term = self.partition(info).state.lock().bounds.map(|bounds| bounds.term);
        term.map(|term| (term.leader, term.epoch)).hash(&mut hasher);
        hasher.finish()
    }

    fn evict_older(
        &self,
        info: &PartitionInfo,
        offset: Offset,
        time: SystemTime,
        is_too_old: &dyn Fn(Duration) -> bool,
    ) -> Range<Offset> {
        let partition = self.partition(info);
        let state = partition.state.lock();
        let later = state.runs.holding(offset).map_or_else(SystemTime::now, |run| run.fetched);
        let mut older = Vec::from_iter(
            state.runs.iter().filter(|run| run.extent().next <= offset && run.fetched < time).cloned(),
        );
        // The caller may ask the cluster.
        drop(state);
        older.retain(|run| later.duration_since(run.fetched).is_ok_and(is_too_old));
        for run in &older {
            run.discard();
            *run.stored.lock() = Stored::Nowhere;
        }
        older
            .first()
            .zip(older.last())
            .map(|(first, last)| first.from..last.extent().next)
            .unwrap_or_default()
    }
}

impl Shared {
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
            let no_leader = || Failure::new(io::ErrorKind::TimedOut, "a partition has no leader");
            let broker = self.cluster.broker_of(&partition.info.name).ok_or_else(no_leader)?;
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
