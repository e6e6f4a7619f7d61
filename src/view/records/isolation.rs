//! Applies the isolation level: where a log ends, which batches are hidden, and what a reader is told of open transactions.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use crate::format::batch::Header;
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::log::segment::Segment;
use crate::log::source::live::Reads;
use crate::log::transactions::on_demand::MetBatch;
use crate::log::transactions::{Outcome, TransactionOutcomes};
use crate::units::{Offset, ProducerId};
use crate::view::records::partition_view::PartitionView;

/// The knowledge about transactions that a snapshot reads with.
#[derive(Debug, Clone)]
pub(super) enum TransactionState {
    /// `read_uncommitted` needs none.
    Ignored,
    /// All outcomes are known, from a scan of the whole log or from a backup.
    Scanned(Arc<TransactionOutcomes>),
    /// A cluster has reported this last stable offset. Outcomes are found for each segment that has a transaction.
    StableBelow(Offset),
    /// Outcomes are found in a broker's files, for each transaction that a reader meets.
    OnDemand {
        /// `None` if no transaction was known to hold readers back.
        stable: Option<Offset>,
        /// See [`MetBatch::is_followed`].
        is_followed: bool,
    },
}

impl TransactionState {
    pub(super) fn bound(&self, view: &PartitionView) -> Offset {
        match self {
            Self::Ignored => Offset(i64::MAX),
            Self::Scanned(outcomes) => outcomes.last_stable(),
            Self::StableBelow(offset) => *offset,
            Self::OnDemand { stable, .. } => {
                stable.or_else(|| view.log_transactions().first_stable()).unwrap_or(Offset(i64::MAX))
            }
        }
    }
}

/// Decides which batches of one segment have visible records. Only a transactional batch costs anything.
#[derive(Debug, Clone)]
pub(in crate::view) struct Visibility {
    transactions: TransactionState,
    /// The outcomes in a cluster's segment.
    nearby: OnceLock<Arc<TransactionOutcomes>>,
    /// The offset for [`PartitionView::check_not_expired`], unless the caller checks it.
    pub(super) checked_from: Option<Offset>,
}

impl Visibility {
    pub(super) const fn new(transactions: TransactionState) -> Self {
        Self { transactions, nearby: OnceLock::new(), checked_from: None }
    }

    /// Fails unless the outcomes of the batches up to `last` can be found. These must have been stable once.
    pub(super) fn reach(
        &mut self,
        view: &PartitionView,
        segment: &Segment,
        last: Offset,
    ) -> Result<(), LogError> {
        match &mut self.transactions {
            // A truncation moves the last stable offset back, and an open file may still need the batches before it.
            TransactionState::StableBelow(stable) => *stable = last.next().max(*stable),
            state if last >= state.bound(view) => {
                return Err(LogError::Overtaken { path: segment.path.clone() });
            }
            _ => {}
        }
        Ok(())
    }

    /// Returns `Committed` if readers see the records of a data batch. This may read the source, so the caller must not hold a permit.
    pub(super) fn of_batch(
        &self,
        view: &PartitionView,
        segment: &Segment,
        batch: &Header,
    ) -> Result<Outcome, LogError> {
        match transaction_of(batch) {
            Some(producer) => self.outcome(view, segment, producer, offsets_of(batch)),
            None => Ok(Outcome::Committed),
        }
    }

    /// Whether the log ends before a batch, for an open transaction that was not known when the reader began.
    pub(super) fn ends_before(
        &self,
        view: &PartitionView,
        segment: &Segment,
        batch: &Header,
    ) -> Result<bool, LogError> {
        if !matches!(self.transactions, TransactionState::OnDemand { .. }) {
            return Ok(false);
        }
        if batch.last_offset >= self.transactions.bound(view) {
            return Ok(true);
        }
        let Some(producer) = transaction_of(batch) else { return Ok(false) };
        Ok(self.outcome(view, segment, producer, offsets_of(batch))? == Outcome::Open)
    }

    pub(in crate::view) fn outcome(
        &self,
        view: &PartitionView,
        segment: &Segment,
        producer: ProducerId,
        Range { start: offset, end }: Range<Offset>,
    ) -> Result<Outcome, LogError> {
        let sidecars = view.shared.sidecars.as_ref();
        match self.transactions {
            TransactionState::Ignored => Ok(Outcome::Committed),
            TransactionState::Scanned(ref outcomes) => Ok(outcomes.of(producer, offset)),
            TransactionState::StableBelow(stable) if offset >= stable => Ok(Outcome::Open),
            TransactionState::StableBelow(stable) => {
                let outcomes = match self.nearby.get() {
                    Some(known) => known,
                    None => {
                        // The search for markers goes ahead of the reader, which needs the same batches afterwards.
                        view.partition.live().inspect(|live| live.expect_reads(Reads::Repeated));
                        let found = view.nearby_transactions().outcomes(
                            &view.partition,
                            segment,
                            stable,
                            sidecars,
                        )?;
                        self.nearby.get_or_init(|| found)
                    }
                };
                self.checked_from.map_or(Ok(()), |from| view.check_not_expired(from))?;
                Ok(outcomes.proven(producer, offset))
            }
            TransactionState::OnDemand { is_followed, .. } => {
                let batch = MetBatch { segment, producer, offset, end, is_followed };
                let outcome = view.log_transactions().outcome(&view.partition, sidecars, batch)?;
                // A producer snapshot has lacked the transaction. The next bound is right.
                if outcome == Outcome::Open && !is_followed && offset < self.transactions.bound(view) {
                    return Err(LogError::Overtaken { path: segment.path.clone() });
                }
                Ok(outcome)
            }
        }
    }
}

fn offsets_of(batch: &Header) -> Range<Offset> {
    batch.first_known()..batch.last_offset.next()
}

fn transaction_of(batch: &Header) -> Option<ProducerId> {
    batch.producer_id.filter(|_| batch.is_transactional && !batch.is_control)
}

impl PartitionView {
    /// Fails if a cluster's records from `from` on may lack a committed transaction that retention has deleted.
    pub(super) fn check_not_expired(&self, from: Offset) -> Result<(), LogError> {
        // A truncation may have moved the log start back.
        if from < self.expired_below() && from < self.partition.log_start()? {
            return Err(self.partition.stale());
        }
        Ok(())
    }

    /// Returns the last stable offset that readers have got last, if it lies before the end of a running broker's log.
    pub(crate) fn held_back_from(&self) -> Option<Offset> {
        let partition = &self.partition;
        let stable = match partition.live() {
            Some(live) => live.last_seen_stable(partition)?,
            None => self.log_transactions().tracked().filter(|_| partition.is_in_use())?.last_stable(),
        };
        let stable = stable.max(partition.log_start().ok()?);
        (stable < partition.log_end().ok()?).then_some(stable)
    }

    /// Returns the faults for transactions whose markers may be lost.
    pub(super) fn doubts(
        &self,
        all: impl IntoIterator<Item = (Offset, Range<Offset>)>,
        start: Offset,
    ) -> impl Iterator<Item = Gap> {
        all.into_iter().filter(move |(_, offsets)| offsets.end > start).map(|(gap, offsets)| {
            let text = format!(
                "transactions from offset {} onward don't count as committed, since their markers may be lost at offset {gap}",
                offsets.start
            );
            Gap::at(self.partition.origin.path(), Cause::Lost, text).with_offsets(offsets)
        })
    }

    /// Returns the notices for the open transactions of a log that has stopped. A job names them itself.
    pub(super) fn open_transactions(&self, state: &TransactionState) -> Result<Vec<Gap>, LogError> {
        let (partition, transactions) = (&self.partition, self.log_transactions());
        let notice = |text: String, offsets| {
            Gap::at(partition.origin.path(), Cause::Unexplained, text).with_offsets(offsets)
        };
        let left_out = match state {
            TransactionState::Ignored | TransactionState::StableBelow(_) => return Ok(Vec::new()),
            _ if transactions.is_for_job() => return Ok(Vec::new()),
            TransactionState::OnDemand { .. } => transactions.left_out(),
            TransactionState::Scanned(passed) => {
                let all = self.transactions_now()?;
                let open = all.open().into_iter().filter(|_| passed.open().is_empty());
                open.map(|txn| txn.first..all.scanned_to).collect()
            }
        };
        let mut notices = Vec::from_iter(left_out.into_iter().map(|offsets| {
            let text = format!(
                "the transaction at offset {} has not ended, so its records are left out; -o isolation=read_uncommitted shows them",
                offsets.start
            );
            notice(text, offsets)
        }));
        let stable = state.bound(self);
        if transactions.waits_for_markers() && stable < partition.log_end()? && !partition.is_in_use() {
            let text = format!("the offsets from {stable} on are held back until an open transaction ends");
            notices.push(notice(text, stable..Offset(i64::MAX)));
        }
        Ok(notices)
    }
}
