//! Appends to all partitions of a topic in a live cluster, as one idempotent producer (KIP-98).
//!
//! A round trip carries up to five batches of each partition. A broker recognises that many if they are sent again, and
//! refuses a batch whose predecessor it lacks. So the records of a partition keep their order. A caller that can find out what
//! is stored needs no such recognition, and has all its batches under way at once.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::Instant;

use bytes::Bytes;

use crate::client::{ClientError, Cluster, ErrorKind, Pauses, Produced};
use crate::format::batch_builder::BatchProducer;
use crate::format::new_batch::NewBatch;
use crate::log::append::appender::AppendError;
use crate::log::append::load::{Load, Stored, StoredPart, split_large};
use crate::log::append::producer::{code, is_sequence_refused};
use crate::log::append::repetition;
use crate::units::{Offset, PartitionId, ProducerId};

/// How many batches of a producer a broker remembers.
const MAX_IN_FLIGHT: usize = 5;

/// A topic of a cluster that is open for appending.
#[derive(Debug)]
pub(crate) struct TopicProducer {
    cluster: Cluster,
    topic: String,
    /// The id and its first epoch. `None` until the cluster has given them.
    identity: Option<(ProducerId, i16)>,
    sequences: HashMap<PartitionId, Sequence>,
    /// Whether the caller finds out what is stored after a failure, see [`Self::continuing`].
    is_checked: bool,
    pub(super) is_closed: bool,
}

/// The state of one partition.
#[derive(Debug, Clone, Copy, Default)]
struct Sequence {
    /// The number of epochs since the first one.
    epochs: i16,
    next: i32,
    /// Whether the last batch was confirmed. A broker that doesn't know the producer takes any sequence number, so until
    /// then batches go one at a time.
    is_confirmed: bool,
    /// The offset after the last confirmed record.
    end: Option<Offset>,
}

/// The rest of a partition's load.
struct Pending<'a> {
    partition: PartitionId,
    batches: &'a mut VecDeque<NewBatch>,
    stored: &'a mut StoredPart,
}

impl TopicProducer {
    pub(crate) fn new(cluster: Cluster, topic: &str) -> Self {
        let (topic, sequences) = (topic.to_owned(), HashMap::new());
        Self { cluster, topic, identity: None, sequences, is_checked: false, is_closed: false }
    }

    /// Goes on as an earlier producer. `written` has the number of its records in each partition, and the offset behind them.
    ///
    /// Batches of the earlier one may still be on their way. They have the same sequence numbers as the same records here,
    /// so a broker that remembers the producer takes only one of the two. It may have forgotten, so the caller must wait for those batches.
    /// If a batch may be stored and a broker may not recognise it, this producer fails with [`AppendError::Unconfirmed`] and doesn't send it again.
    pub(crate) fn continuing(
        self,
        identity: Option<(ProducerId, i16)>,
        written: impl Iterator<Item = (PartitionId, u64, Offset)>,
    ) -> Self {
        let sequence = |count, end| Sequence { next: after(0, count), end: Some(end), ..Sequence::default() };
        let sequences = written.map(|(partition, count, end)| (partition, sequence(count, end))).collect();
        Self { identity, sequences, is_checked: true, ..self }
    }

    /// Sends batches until all replicas in sync have them. A partition that fails doesn't stop the others.
    pub(crate) fn store(&mut self, mut load: Load) -> Stored {
        let mut stored = Stored::default();
        if let Err(error) = self.prepare() {
            return Stored { error: Some(error), ..stored };
        }
        let timeout = self.cluster.settings().timeout;
        let (mut deadline, mut pauses, mut failed_at) = (Instant::now() + timeout, Pauses::new(), None);
        while !load.is_empty() {
            let sent = self.next_batches(&mut load);
            let cluster = self.cluster.with_timeout(deadline.saturating_duration_since(Instant::now()));
            let answers = cluster.produce_all(&self.topic, sent, failed_at.take());
            let (mut passing, mut has_progress) = (None, false);
            for (partition, answers) in answers {
                let Some(batches) = load.get_mut(&partition) else { continue };
                has_progress |= answers.first().is_some_and(Result::is_ok);
                let mut pending =
                    Pending { partition, batches, stored: stored.partitions.entry(partition).or_default() };
                match self.note_answers(&mut pending, answers) {
                    Ok(error) => passing = passing.or(error),
                    Err(error) => self.give_up(&mut pending, error, &mut stored.error),
                }
            }
            load.retain(|_, batches| !batches.is_empty());
            if has_progress {
                (deadline, pauses) = (Instant::now() + timeout, Pauses::new());
            }
            let Some(error) = passing else { continue };
            failed_at = Some(Instant::now());
            // New metadata may name other leaders for all partitions.
            self.sequences.values_mut().for_each(|sequence| sequence.is_confirmed = false);
            if !has_progress && !pauses.sleep_before(deadline) {
                for (partition, mut batches) in std::mem::take(&mut load) {
                    let part = stored.partitions.entry(partition).or_default();
                    let error = failure(error.clone(), part);
                    self.give_up(
                        &mut Pending { partition, batches: &mut batches, stored: part },
                        error,
                        &mut stored.error,
                    );
                }
            }
        }
        stored
    }

    /// Gets a producer id, if one is needed.
    fn prepare(&mut self) -> Result<(), AppendError> {
        if self.is_closed {
            return Err(AppendError::Closed { path: self.topic.clone().into() });
        }
        let is_used_up = self.sequences.values().any(|sequence| sequence.epochs > i16::MAX / 2);
        if self.cluster.settings().is_idempotent && (self.identity.is_none() || is_used_up) {
            self.identity = Some(self.cluster.init_producer_id()?);
            self.sequences.clear();
        }
        Ok(())
    }

    /// Returns the batches of the next round trip.
    fn next_batches(&mut self, load: &mut Load) -> BTreeMap<PartitionId, Vec<Bytes>> {
        let of_partition = |(partition, batches): (&PartitionId, &mut VecDeque<NewBatch>)| {
            let Sequence { epochs, mut next, is_confirmed, .. } =
                *self.sequences.entry(*partition).or_default();
            let window = match is_confirmed && self.identity.is_some() {
                true if self.is_checked => usize::MAX,
                true => MAX_IN_FLIGHT,
                false => 1,
            };
            let stamped = batches.iter_mut().take(window).map(|batch| {
                let base_sequence = next;
                next = after(next, count(batch));
                let producer = |(id, epoch): (_, i16)| BatchProducer {
                    id,
                    epoch: epoch.saturating_add(epochs),
                    base_sequence,
                };
                batch.for_broker(self.identity.map_or(BatchProducer::NONE, producer))
            });
            (*partition, stamped.collect())
        };
        load.iter_mut().map(of_partition).collect()
    }

    /// Removes the confirmed batches. Returns an error that may pass, after which the next batch is sent again.
    fn note_answers(
        &mut self,
        pending: &mut Pending<'_>,
        answers: Vec<Produced>,
    ) -> Result<Option<ClientError>, AppendError> {
        let mut answers = answers.into_iter();
        while let Some(answer) = answers.next() {
            let error = match answer {
                Ok(first) => {
                    self.confirm(pending, Some(first))?;
                    continue;
                }
                Err(error) if error.code() == Some(code::DUPLICATE_SEQUENCE_NUMBER) => {
                    self.confirm(pending, None)?;
                    continue;
                }
                Err(error) => error,
            };
            let later: Vec<_> = answers.collect();
            let is_overtaken = later.iter().any(Result::is_ok) && !error.is_in_doubt();
            if error.is_in_doubt() || is_overtaken {
                let sent = pending.batches.iter().take(1 + later.len()).map(count).sum();
                pending.stored.in_doubt = pending.stored.in_doubt.max(sent);
            }
            self.sequences.entry(pending.partition).or_default().is_confirmed = false;
            // Only a broker that has forgotten the producer takes a batch behind a refused one.
            return if is_overtaken {
                Err(AppendError::Unconfirmed { error })
            } else {
                self.note_error(pending, error)
            };
        }
        Ok(None)
    }

    fn confirm(&mut self, pending: &mut Pending<'_>, first: Option<Offset>) -> Result<(), AppendError> {
        let Some(batch) = pending.batches.pop_front() else { return Ok(()) };
        let sequence = self.sequences.entry(pending.partition).or_default();
        if let (Some(got), Some(expected), true) = (first, sequence.end, self.is_checked)
            && got < expected
        {
            return Err(AppendError::Truncated { partition: pending.partition, expected, got });
        }
        if let Some(base_offset) = first.filter(|_| pending.stored.in_doubt > 0) {
            repetition::warn_if_in_doubt(&self.topic, pending.partition, batch.max_timestamp, base_offset);
        }
        sequence.end = first.or(sequence.end).map(|first| first.plus(i64::from(batch.count)));
        (sequence.next, sequence.is_confirmed) = (after(sequence.next, count(&batch)), true);
        let StoredPart { records, in_doubt, end } = pending.stored;
        (*records, *in_doubt, *end) =
            (*records + count(&batch), in_doubt.saturating_sub(count(&batch)), sequence.end);
        Ok(())
    }

    /// Decides whether the first batch is sent again.
    fn note_error(
        &mut self,
        pending: &mut Pending<'_>,
        error: ClientError,
    ) -> Result<Option<ClientError>, AppendError> {
        let is_in_doubt = pending.stored.in_doubt > 0;
        if matches!(error.code(), Some(code::MESSAGE_TOO_LARGE | code::RECORD_LIST_TOO_LARGE)) {
            let limit = pending.batches.front().map_or(0, |batch| batch.len() - 1);
            // The same batch was too large in an earlier attempt too.
            pending.stored.in_doubt = 0;
            return split_large(pending.batches, limit).map(|()| None);
        }
        if is_sequence_refused(&error) {
            if is_in_doubt || self.is_checked {
                return Err(AppendError::Unconfirmed { error });
            }
            // The log has forgotten this producer, or has lost its last batches in an unclean election.
            self.begin_epoch(pending.partition);
            return Ok(Some(error));
        }
        let is_old = |batch: &NewBatch| repetition::may_be_forgotten(batch.max_timestamp);
        let recent = || pending.batches.iter().take(MAX_IN_FLIGHT);
        let may_be_forgotten = self.is_checked
            && (recent().any(is_old) || recent().map(count).sum::<u64>() < pending.stored.in_doubt);
        let is_recognised = self.identity.is_some() && !may_be_forgotten;
        if error.is_passing() && (is_recognised || !is_in_doubt) {
            Ok(Some(error))
        } else {
            Err(failure(error, pending.stored))
        }
    }

    fn give_up(
        &mut self,
        pending: &mut Pending<'_>,
        error: AppendError,
        first_error: &mut Option<AppendError>,
    ) {
        pending.batches.clear();
        self.begin_epoch(pending.partition);
        first_error.get_or_insert(error);
    }

    /// Counts from 0 again. From then on the broker refuses batches that are still on their way.
    fn begin_epoch(&mut self, partition: PartitionId) {
        let sequence = self.sequences.entry(partition).or_default();
        *sequence = Sequence { epochs: sequence.epochs.saturating_add(1), ..Sequence::default() };
    }
}

fn failure(error: ClientError, stored: &StoredPart) -> AppendError {
    let is_clear = stored.in_doubt == 0 || error.kind() == ErrorKind::Gone;
    if is_clear { AppendError::Cluster(error) } else { AppendError::Unconfirmed { error } }
}

fn count(batch: &NewBatch) -> u64 {
    batch.count.unsigned_abs().into()
}

/// Returns the sequence number after `count` records. It wraps around as in Kafka.
fn after(sequence: i32, count: u64) -> i32 {
    i32::try_from((u64::from(sequence.unsigned_abs()) + count) % (1 << 31)).unwrap_or(0)
}
