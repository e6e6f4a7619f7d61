//! The last records of a partition of `__transaction_state`, as the transactions of each transactional id.

use std::collections::{BTreeMap, HashSet};
use std::ops::Range;

use super::clocks::Stamp;
use crate::catalog::coordinators::transactional_ids::TransactionalId;
use crate::units::{Offset, ProducerId, Timestamp, TopicPartition};

#[derive(Debug, Default)]
pub(super) struct Journal {
    /// The offsets behind the last one that compaction has removed.
    pub(super) offsets: Range<Offset>,
    /// The offsets of the log before those that were read.
    pub(super) unread: Range<Offset>,
    /// A transaction that is complete before this offset has all its markers in the logs.
    pub(super) settled_below: Offset,
    pub(super) chains: BTreeMap<String, Chain>,
    /// Also those before `offsets`.
    pub(super) producers: HashSet<ProducerId>,
    pub(super) first: Option<Stamp>,
    pub(super) last: Option<Stamp>,
}

/// The consecutive transactions of a transactional id. Its producer id changes when the epochs are used up.
#[derive(Debug)]
pub(super) struct Chain {
    pub(super) transactions: Vec<Transaction>,
    /// The bounds for all transactions before them. `None` if there are none.
    pub(super) past: Option<Past>,
    /// The last producer id and epoch.
    pub(super) present: (ProducerId, i16),
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Past {
    pub(super) producer: ProducerId,
    pub(super) last_epoch: i16,
    pub(super) until: Stamp,
    pub(super) is_settled: bool,
}

#[derive(Debug)]
pub(super) struct Transaction {
    /// The producer id and the epoch of its markers.
    pub(super) identity: (ProducerId, i16),
    pub(super) is_commit: bool,
    pub(super) partitions: Vec<TopicPartition>,
    /// The offset and the time of its Prepare record.
    pub(super) offset: Offset,
    pub(super) prepared: Stamp,
    completed: Option<Stamp>,
    pub(super) is_settled: bool,
}

impl Journal {
    pub(super) fn new(start: Offset, log_start: Offset, settled_below: Offset) -> Self {
        Self { offsets: start..start, unread: log_start..start, settled_below, ..Self::default() }
    }

    /// Whether it was read from the log's start, and the cleaner has removed none of its records.
    pub(super) fn is_whole(&self) -> bool {
        self.offsets.start <= self.unread.start
    }

    /// Goes on at `next`. Of the records before compacted offsets, only a transaction that waits for its markers counts.
    pub(super) fn reach(&mut self, next: Offset) {
        if next > self.offsets.end {
            self.offsets = next..next;
            self.first = None;
            self.chains.retain(|_, chain| chain.unfinished().is_some());
        }
    }

    /// Adds a record. An id that has expired has no `state`.
    pub(super) fn add(&mut self, offset: Offset, stamp: Stamp, state: Option<TransactionalId>) {
        self.reach(offset);
        self.offsets.end = offset.next();
        self.last = Some(stamp);
        let first = *self.first.get_or_insert(stamp);
        let Some(TransactionalId { id, producer, epoch, state, partitions, .. }) = state else { return };
        self.producers.insert(producer);
        let is_settled = offset < self.settled_below;
        let completes = state.starts_with("Complete");
        let past = (self.offsets.start > Offset(0)).then_some(Past {
            producer,
            last_epoch: if state == "Empty" { epoch.saturating_sub(1) } else { epoch },
            until: if completes { stamp } else { first },
            is_settled: is_settled || !completes,
        });
        let identity = (producer, epoch);
        let chain =
            self.chains.entry(id).or_insert(Chain { transactions: Vec::new(), past, present: identity });
        chain.present = identity;
        if let Some(last) = chain.unfinished() {
            last.completed = Some(stamp);
            last.is_settled = is_settled;
        }
        if matches!(state.as_str(), "PrepareCommit" | "PrepareAbort") {
            chain.transactions.push(Transaction {
                identity,
                is_commit: state == "PrepareCommit",
                partitions: partitions
                    .into_iter()
                    .map(|(topic, partition)| TopicPartition { topic, partition })
                    .collect(),
                offset,
                prepared: stamp,
                completed: None,
                is_settled: false,
            });
        }
    }
}

impl Chain {
    fn unfinished(&mut self) -> Option<&mut Transaction> {
        self.transactions.last_mut().filter(|last| last.completed.is_none())
    }

    pub(super) fn producers(&self) -> impl Iterator<Item = ProducerId> {
        let own = self.transactions.iter().map(|one| one.identity.0);
        own.chain(self.past.map(|past| past.producer)).chain([self.present.0])
    }
}

impl Transaction {
    /// Returns the time of the Complete record, unless another coordinator has written it.
    pub(super) fn completed_at(&self) -> Option<Timestamp> {
        self.completed
            .filter(|stamp| stamp.leader_epoch == self.prepared.leader_epoch)
            .map(|stamp| stamp.time)
    }
}
