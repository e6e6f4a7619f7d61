//! Proves that a transaction hangs (KIP-664): its partition waits for a marker that no coordinator will write.
//!
//! An old timestamp proves nothing, since a producer may set any time. It only says when the coordinators are worth asking.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::catalog::coordinators::CoordinatorEntries;
use crate::catalog::coordinators::transactional_ids::TransactionalId;
use crate::log::LogError;
use crate::log::batches::scan::Step;
use crate::log::gap::{Cause, Gap};
use crate::log::partition::{ALL_OFFSETS, Partition};
use crate::log::transactions::OpenTxn;
use crate::opened::metadata::stated_partitions;
use crate::opened::source::Opened;
use crate::units::{Offset, PartitionId, ProducerId, Timestamp, TopicPartition};
use crate::view::records::partition_view::PartitionView;
use crate::view::reports::coordinators::transactions::Orphan;
use crate::view::scope::CHEAP_BYTES;
use crate::write::append::now;

/// Kafka's default for `transaction.max.timeout.ms`. No producer gets a longer time limit.
const MAX_TIMEOUT_MS: i64 = 15 * 60 * 1000;
/// Kafka's default for `transaction.timeout.ms`. Readers don't ask about a younger transaction, nor again within this time.
const USUAL_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a reader waits for a leader that it needs only for the proof.
const PATIENCE: Duration = Duration::from_secs(2);
/// How many bytes of `__transaction_state` are read for a question that the user has not asked.
const NEAR_BYTES: u64 = 16 * CHEAP_BYTES;

impl Opened {
    /// Returns the coordinators' transactions if finding them is cheap.
    pub(crate) fn near_transactions(&self) -> Option<CoordinatorEntries<TransactionalId>> {
        let (tree, coordinators) = (self.source.tree(), &self.coordinators);
        let is_near =
            coordinators.have_transactions(&tree) && coordinators.are_transactions_near(&tree, NEAR_BYTES);
        is_near.then(|| coordinators.transactions(&tree, &stated_partitions(self)).ok())??
    }

    /// Returns those of the `open` transactions that no coordinator has. They must have been found before `known` was read.
    ///
    /// A broker writes a marker before it records that the transaction has ended, and records a partition before it writes there.
    /// So only a hanging transaction is still open afterwards.
    pub(crate) fn orphans(
        &self,
        partitions: &[Arc<Partition>],
        mut open: Vec<(TopicPartition, OpenTxn)>,
        CoordinatorEntries { found: known, spread }: &CoordinatorEntries<TransactionalId>,
    ) -> Vec<Orphan> {
        let partition = |(topic, partition): &(String, PartitionId)| TopicPartition {
            topic: topic.clone(),
            partition: *partition,
        };
        let waiting: HashSet<(ProducerId, TopicPartition)> = known
            .iter()
            .flat_map(|one| one.partitions.iter().map(move |place| (one.producer, partition(place))))
            .collect();
        open.retain(|(partition, txn)| !waiting.contains(&(txn.producer, partition.clone())));
        if open.is_empty() {
            return Vec::new();
        }
        let again = partitions.iter().filter(|one| open.iter().any(|(partition, _)| *partition == one.name));
        let found = self.coordinators.open_transactions(&Vec::from_iter(again.cloned())).found;
        let still_open: HashSet<(TopicPartition, ProducerId, Offset)> =
            found.into_iter().map(|(partition, txn)| (partition, txn.producer, txn.first)).collect();
        open.retain(|(partition, txn)| still_open.contains(&(partition.clone(), txn.producer, txn.first)));
        // A running transaction whose id is hidden from the user looks like a hanging one.
        let is_whole = spread.count.is_some()
            && spread.missing.is_empty()
            && (open.is_empty() || self.coordinators.sees_all_transactions());
        let orphan = |(partition, open): (TopicPartition, OpenTxn)| {
            let own = known.iter().find(|known| known.producer == open.producer);
            let limit_ms = own.map_or(is_whole.then_some(MAX_TIMEOUT_MS), |own| own.timeout_ms);
            // A copy of a running broker may have the coordinator's log from a moment before the transaction began.
            let hangs =
                limit_ms.is_some_and(|limit_ms| is_older(&open, limit_ms)) && spread.damaged.is_empty();
            Orphan { partition, open, hangs, id: own.map(|own| own.id.clone()) }
        };
        let mut orphans: Vec<Orphan> = open.into_iter().map(orphan).collect();
        orphans.sort_by(|a, b| (&a.partition, a.open.first).cmp(&(&b.partition, b.open.first)));
        orphans
    }

    /// Returns the fault of each log in which a hanging transaction hides records below the given offset. The logs share their
    /// requests, and those that end at their last stable offset need none.
    pub(crate) fn hanging_transactions(&self, logs: &[(&PartitionView, Offset)]) -> Vec<Option<Gap>> {
        let held_back = |(view, end): &(&PartitionView, Offset)| {
            // A job names open transactions itself.
            view.held_back_from().filter(|stable| stable < end && !view.log_transactions().is_for_job())
        };
        let held = Vec::from_iter(logs.iter().map(|log| Some((log.0, held_back(log)?))));
        let is_due = |(view, _): &(&PartitionView, Offset)| {
            let verdicts = self.hanging.lock();
            verdicts.get(&view.partition.name).is_none_or(|(then, ..)| then.elapsed() >= USUAL_TIMEOUT)
        };
        let due = Vec::from_iter(held.iter().flatten().copied().filter(is_due));
        let orphans = self.hanging_in(&due);
        for (view, stable) in due {
            let name = &view.partition.name;
            let orphan = orphans.iter().find(|one| one.partition == *name && one.open.first <= stable);
            let fault = orphan.and_then(|orphan| fault_of(&view.partition, &orphan.open, stable));
            self.hanging.lock().insert(name.clone(), (Instant::now(), stable, fault));
        }
        let verdicts = self.hanging.lock();
        let fault = |(view, stable): (&PartitionView, Offset)| {
            verdicts.get(&view.partition.name).filter(|(_, judged, _)| *judged == stable)?.2.clone()
        };
        held.into_iter().map(|log| fault(log?)).collect()
    }

    fn hanging_in(&self, logs: &[(&PartitionView, Offset)]) -> Vec<Orphan> {
        if logs.is_empty() {
            return Vec::new();
        }
        let mut partitions = Vec::from_iter(logs.iter().map(|(view, _)| view.partition.clone()));
        let usual_ms = USUAL_TIMEOUT.as_millis() as i64;
        let mut open = Vec::new();
        if let Some(cluster) = self.source.brokers() {
            // One request to each leader rules out the transactions that are at work. The others take requests of their own.
            let names = Vec::from_iter(partitions.iter().map(|partition| &partition.name));
            let idle =
                cluster.with_timeout(PATIENCE).with_idle_transactions(&names, Timestamp(now().0 - usual_ms));
            partitions.retain(|partition| idle.contains(&partition.name));
            if !partitions.is_empty() {
                open = self.coordinators.open_transactions(&partitions).found;
            }
        }
        for (view, _) in logs {
            let tracked = view.log_transactions().tracked().into_iter().flat_map(|outcomes| outcomes.open());
            open.extend(tracked.map(|txn| (view.partition.name.clone(), txn)));
        }
        open.retain(|(_, txn)| is_older(txn, usual_ms));
        let Some(known) = (!open.is_empty()).then(|| self.near_transactions()).flatten() else {
            return Vec::new();
        };
        let mut orphans = self.orphans(&partitions, open, &known);
        orphans.retain(|orphan| orphan.hangs);
        orphans
    }
}

fn is_older(txn: &OpenTxn, limit_ms: i64) -> bool {
    !txn.since.is_none() && now().0.saturating_sub(txn.since.0) > limit_ms
}

fn fault_of(partition: &Partition, txn: &OpenTxn, stable: Offset) -> Option<Gap> {
    let text = format!(
        "the transaction at offset {} hangs, and hides later records. transactions.tsv has the command that ends it, and \
         -o isolation=read_uncommitted shows all records",
        txn.first
    );
    let fault =
        Gap::at(partition.origin.path(), Cause::Unreadable, text).with_offsets(stable..ALL_OFFSETS.end);
    has_other_records(partition, txn.producer, stable).unwrap_or(true).then_some(fault)
}

/// Whether the log has a record from `from` on that is not in the open transaction of `producer`.
fn has_other_records(partition: &Partition, producer: ProducerId, from: Offset) -> Result<bool, LogError> {
    for segment in partition.segments_in(partition.segments()?, from..partition.log_end()?)? {
        let segment = segment?;
        let mut scanner = segment.scan_near(from.max(segment.min_offset()))?;
        loop {
            match scanner.step().map_err(|error| segment.error(error))? {
                Step::Batch { batch, .. } => {
                    let header = batch.header;
                    if header.last_offset >= from
                        && !header.is_control
                        && header.producer_id != Some(producer)
                    {
                        return Ok(true);
                    }
                }
                Step::Damage(_) => {}
                Step::End(_) => break,
            }
        }
    }
    Ok(false)
}
