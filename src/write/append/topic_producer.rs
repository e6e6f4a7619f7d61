//! Appends to all partitions of a topic in a live cluster, as one idempotent producer (KIP-98).
//!
//! A round trip carries up to five batches of each partition. A broker recognises that many if they are sent again, and
//! refuses a batch whose predecessor it lacks. So the records of a partition keep their order. A caller that can find out what
//! is stored needs no such recognition, and has all its batches under way at once.
//!
//! A sequence number is never used for two different batches: after a failure, a partition goes on in another epoch or with
//! another id. With `enable.idempotence=false` there is no id, and a batch whose answer was lost is not sent again.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::client::{ClientError, Cluster, ErrorCode, ErrorKind, Produced};
use crate::format::batch::Codec;
use crate::format::batch_builder::BatchProducer;
use crate::format::new_batch::NewBatch;
use crate::net::retry::Pauses;
use crate::units::{Offset, PartitionId, ProducerId, Timestamp, TopicPartition};
use crate::write::append::appender::AppendError;
use crate::write::append::load::{Load, Stored, StoredPart, split_large, split_to};
use crate::write::append::repetition;

/// How many batches of a producer a broker remembers.
pub(super) const MAX_IN_FLIGHT: usize = 5;

/// A producer asks for an id itself if another one has not got theirs within this time.
const MAX_WAIT_FOR_ID: Duration = Duration::from_secs(2);

/// The first id and epoch of producers that have no partition in common. Brokers keep each id for a day.
pub(super) type SharedIdentity = Arc<Mutex<Option<(ProducerId, i16)>>>;

/// Codes of Kafka's answer to a batch.
pub(crate) mod code {
    use super::ErrorCode;

    pub(super) const CORRUPT_MESSAGE: ErrorCode = ErrorCode(2);
    pub(super) const NOT_LEADER_OR_FOLLOWER: ErrorCode = ErrorCode(6);
    pub(super) const MESSAGE_TOO_LARGE: ErrorCode = ErrorCode(10);
    pub(super) const INVALID_TOPIC: ErrorCode = ErrorCode(17);
    pub(super) const RECORD_LIST_TOO_LARGE: ErrorCode = ErrorCode(18);
    pub(crate) const INVALID_TIMESTAMP: ErrorCode = ErrorCode(32);
    pub(super) const UNSUPPORTED_FOR_MESSAGE_FORMAT: ErrorCode = ErrorCode(43);
    pub(super) const POLICY_VIOLATION: ErrorCode = ErrorCode(44);
    pub(super) const OUT_OF_ORDER_SEQUENCE_NUMBER: ErrorCode = ErrorCode(45);
    pub(super) const DUPLICATE_SEQUENCE_NUMBER: ErrorCode = ErrorCode(46);
    pub(crate) const UNKNOWN_PRODUCER_ID: ErrorCode = ErrorCode(59);
    pub(super) const UNSUPPORTED_COMPRESSION_TYPE: ErrorCode = ErrorCode(76);
    pub(super) const INVALID_RECORD: ErrorCode = ErrorCode(87);
}

/// A topic of a cluster that is open for appending.
#[derive(Debug)]
pub(crate) struct TopicProducer {
    cluster: Cluster,
    topic: String,
    /// The id and the epoch for partitions that have none. `None` until the cluster has given them.
    identity: Option<(ProducerId, i16)>,
    /// Used at most once, since an id must not count from 0 again.
    shared_identity: Option<SharedIdentity>,
    sequences: HashMap<PartitionId, Sequence>,
    /// The state of the last partition that has failed, before that failure.
    abandoned: Option<Sequence>,
    /// Whether the caller finds out what is stored after a failure, see [`Self::continuing`].
    is_checked: bool,
    /// The most batches of a partition that are under way at once.
    window: usize,
    /// The size of the largest batch that a broker has confirmed.
    largest_taken: usize,
    /// See [`Self::keep_prefixes`].
    keeps_prefixes: bool,
}

/// The state of one partition.
#[derive(Debug, Clone, Copy, Default)]
struct Sequence {
    identity: Option<(ProducerId, i16)>,
    next: i32,
    /// Whether the last batch was confirmed. A broker that doesn't know the producer takes any sequence number, so until
    /// then batches go one at a time.
    is_confirmed: bool,
    /// The offset after the last confirmed record.
    end: Option<Offset>,
    /// The largest timestamp of the last confirmed batch.
    timestamp: Option<Timestamp>,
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
        Self {
            cluster,
            topic,
            identity: None,
            shared_identity: None,
            sequences,
            abandoned: None,
            is_checked: false,
            window: MAX_IN_FLIGHT,
            largest_taken: 0,
            keeps_prefixes: false,
        }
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
        Self { identity, sequences, is_checked: true, window: usize::MAX, ..self }
    }

    /// Creates the producer of a single partition. The others of the topic may have the same id.
    pub(super) fn of_partition(cluster: Cluster, topic: &str, identity: SharedIdentity) -> Self {
        Self { shared_identity: Some(identity), keeps_prefixes: true, ..Self::new(cluster, topic) }
    }

    /// Waits for each batch from now on while a broker may have forgotten the producer. So none stores a record behind a refused one.
    pub(super) const fn keep_prefixes(&mut self) {
        self.keeps_prefixes = true;
    }

    /// Sends batches until all replicas in sync have them. A partition that fails doesn't stop the others.
    pub(crate) fn store(&mut self, load: Load) -> Stored {
        self.send(load, Stored::default())
    }

    /// Sends the records of the last call again, which were all left in doubt. They keep their sequence numbers.
    pub(super) fn store_again(&mut self, load: Load) -> Stored {
        let mut stored = Stored::default();
        let abandoned = self.abandoned.take().filter(|sequence| sequence.identity.is_some());
        if let Some((sequence, (partition, batches))) = abandoned.zip(load.first_key_value()) {
            self.sequences.insert(*partition, sequence);
            stored.partitions.entry(*partition).or_default().in_doubt = batches.iter().map(count).sum();
        }
        self.send(load, stored)
    }

    fn send(&mut self, mut load: Load, mut stored: Stored) -> Stored {
        let refusals = self.fit_into_requests(&mut load);
        let timeout = self.cluster.settings().timeout;
        let (mut deadline, mut pauses, mut failed_at) = (Instant::now() + timeout, Pauses::new(), None);
        while !load.is_empty() {
            if let Err(error) = self.identify(&load) {
                load.keys().for_each(|partition| self.begin_epoch(*partition));
                stored.error.get_or_insert(error.into());
                break;
            }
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
                    Err(error) => {
                        batches.clear();
                        self.begin_epoch(partition);
                        stored.fail(partition, error);
                    }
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
            if !has_progress && !pauses.sleep_before(deadline, &error) {
                for partition in std::mem::take(&mut load).into_keys() {
                    let error = failure(error.clone(), stored.partitions.entry(partition).or_default());
                    self.begin_epoch(partition);
                    stored.fail(partition, error);
                }
            }
        }
        for (partition, error) in refusals {
            stored.partitions.entry(partition).or_default();
            stored.fail(partition, error);
        }
        stored
    }

    /// Divides the batches that no request has room for. A partition ends before a record above the user's own limit, and gets an error.
    fn fit_into_requests(&self, load: &mut Load) -> Vec<(PartitionId, AppendError)> {
        let largest = self.cluster.max_batch_bytes(&self.topic);
        let mut refusals = Vec::new();
        load.retain(|partition, batches| {
            split_to(batches, largest);
            let too_large = batches.iter().position(|batch| batch.len() > largest);
            if let Some((index, limit)) = too_large.zip(self.cluster.settings().max_request_bytes) {
                refusals.push((
                    *partition,
                    AppendError::RequestTooLarge { bytes: batches[index].len() + limit - largest, limit },
                ));
                batches.truncate(index);
            }
            !batches.is_empty()
        });
        refusals
    }

    /// Gives a producer id to the partitions that need one.
    fn identify(&mut self, load: &Load) -> Result<(), ClientError> {
        if !self.cluster.settings().is_idempotent {
            return Ok(());
        }
        for partition in load.keys() {
            let own = self.sequences.get(partition).and_then(|sequence| sequence.identity);
            if own.or(self.identity).is_none() {
                self.identity = Some(self.new_identity()?);
                self.shared_identity = None;
            }
            self.sequences.entry(*partition).or_default().identity = own.or(self.identity);
        }
        Ok(())
    }

    fn new_identity(&self) -> Result<(ProducerId, i16), ClientError> {
        let Some(mut shared) =
            self.shared_identity.as_ref().and_then(|shared| shared.try_lock_for(MAX_WAIT_FOR_ID))
        else {
            return self.cluster.init_producer_id();
        };
        let identity = shared.map_or_else(|| self.cluster.init_producer_id(), Ok)?;
        Ok(*shared.insert(identity))
    }

    /// Returns the batches of the next round trip.
    fn next_batches(&mut self, load: &mut Load) -> BTreeMap<PartitionId, Vec<Bytes>> {
        let of_partition = |(partition, batches): (&PartitionId, &mut VecDeque<NewBatch>)| {
            let Sequence { identity, mut next, is_confirmed, timestamp, .. } =
                *self.sequences.entry(*partition).or_default();
            let mut times =
                batches.iter().take(MAX_IN_FLIGHT).map(|batch| batch.max_timestamp).chain(timestamp);
            let may_overtake = self.keeps_prefixes && times.any(repetition::may_be_forgotten);
            let window = if is_confirmed && identity.is_some() && !may_overtake { self.window } else { 1 };
            let stamped = batches.iter_mut().take(window).map(|batch| {
                let base_sequence = next;
                next = after(next, count(batch));
                let producer = |(id, epoch)| BatchProducer { id, epoch, base_sequence };
                batch.for_broker(identity.map_or(BatchProducer::NONE, producer))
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
        self.largest_taken = self.largest_taken.max(batch.len());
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
        sequence.timestamp = Some(batch.max_timestamp);
        let StoredPart { records, in_doubt, end, is_end_assumed } = pending.stored;
        *is_end_assumed = first.is_none();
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
            return split_large(pending.batches, limit, self.largest_taken).map(|()| None);
        }
        if is_sequence_refused(&error) {
            return self.note_refused_sequence(pending, error);
        }
        // A copy names the record that is refused, so it has to find it.
        let is_one_record = matches!(error.code(), Some(code::INVALID_TIMESTAMP | code::INVALID_RECORD));
        let divisible = pending
            .batches
            .front()
            .filter(|batch| is_one_record && self.is_checked && !is_in_doubt && batch.count > 1);
        if let Some(Ok([first, second])) = divisible.map(NewBatch::halves) {
            pending.batches[0] = second;
            pending.batches.push_front(first);
            return Ok(None);
        }
        let is_idempotent = self.cluster.settings().is_idempotent;
        // Nearly always, the broker had lost the partition before the batch arrived.
        if error.code() == Some(code::NOT_LEADER_OR_FOLLOWER) && !is_idempotent && !self.is_checked {
            tracing::warn!(
                "{}/{}: a batch is sent to a new leader. Without idempotence, the log may get it twice",
                self.topic,
                pending.partition
            );
            return Ok(Some(error));
        }
        let is_old = |batch: &NewBatch| repetition::may_be_forgotten(batch.max_timestamp);
        let recent = || pending.batches.iter().take(MAX_IN_FLIGHT);
        let may_be_forgotten = self.is_checked
            && (recent().any(is_old) || recent().map(count).sum::<u64>() < pending.stored.in_doubt);
        let is_recognised = is_idempotent && !may_be_forgotten;
        if error.is_passing() && (is_recognised || !is_in_doubt) {
            Ok(Some(error))
        } else {
            Err(failure(name_refused_feature(error, pending.batches.front()), pending.stored))
        }
    }

    /// The log has forgotten this producer, or has lost its last batches in an unclean election.
    fn note_refused_sequence(
        &mut self,
        pending: &mut Pending<'_>,
        error: ClientError,
    ) -> Result<Option<ClientError>, AppendError> {
        let is_stored = match pending.stored.in_doubt {
            _ if self.is_checked => None,
            0 => Some(false),
            _ => self.has_first_batch(pending),
        };
        if is_stored == Some(true) {
            return self.confirm(pending, None).map(|()| None);
        }
        self.sequences.remove(&pending.partition);
        self.identity = None;
        if is_stored.is_none() {
            return Err(AppendError::Unconfirmed { error });
        }
        pending.stored.in_doubt = 0;
        Ok(Some(error))
    }

    /// Asks the leader about the only batch in doubt. `None` if it doesn't know the producer, or is older than Kafka 2.8.
    fn has_first_batch(&self, pending: &Pending<'_>) -> Option<bool> {
        let records = pending.batches.front().map(count).filter(|count| *count == pending.stored.in_doubt)?;
        let sequence = self.sequences.get(&pending.partition)?;
        let (id, epoch) = sequence.identity?;
        let name = TopicPartition { topic: self.topic.clone(), partition: pending.partition };
        let known = self.cluster.producers(&name).ok()?.into_iter().find(|known| known.id == id)?;
        Some(known.epoch == i32::from(epoch) && known.last_sequence == after(sequence.next, records - 1))
    }

    /// Counts from 0 again. From then on the broker refuses batches that are still on their way.
    fn begin_epoch(&mut self, partition: PartitionId) {
        self.abandoned = self.sequences.remove(&partition);
        let Some((id, epoch)) = self.abandoned.and_then(|sequence| sequence.identity) else { return };
        match epoch.checked_add(1) {
            Some(next) => self.sequences.entry(partition).or_default().identity = Some((id, next)),
            None => self.identity = None,
        }
    }
}

fn failure(error: ClientError, stored: &StoredPart) -> AppendError {
    let is_clear = stored.in_doubt == 0 || error.kind() == ErrorKind::Gone;
    if is_clear { AppendError::Cluster(error) } else { AppendError::Unconfirmed { error } }
}

/// Adds the option that helps if a broker refuses the way in which a batch is written.
fn name_refused_feature(error: ClientError, batch: Option<&NewBatch>) -> ClientError {
    match (error.code(), batch.map_or(Codec::None, NewBatch::codec)) {
        (Some(code::UNSUPPORTED_FOR_MESSAGE_FORMAT), Codec::None) => {
            error.with_advice("-X enable.idempotence=false writes without a producer id")
        }
        // Event Hubs answers with the second code.
        (Some(code::UNSUPPORTED_COMPRESSION_TYPE | code::UNSUPPORTED_FOR_MESSAGE_FORMAT), codec) => error
            .with_advice(&format!(
                "The batch is compressed with {}; -o compression.type=uncompressed turns that off",
                codec.name()
            )),
        _ => error,
    }
}

/// Whether the broker expects another sequence number.
fn is_sequence_refused(error: &ClientError) -> bool {
    matches!(error.code(), Some(code::OUT_OF_ORDER_SEQUENCE_NUMBER | code::UNKNOWN_PRODUCER_ID))
}

/// Whether the broker refuses the records themselves, so that it can't have taken them in an earlier attempt.
pub fn is_content_refused(error: &ClientError) -> bool {
    matches!(
        error.code(),
        Some(
            code::CORRUPT_MESSAGE
                | code::INVALID_TOPIC
                | code::INVALID_TIMESTAMP
                | code::POLICY_VIOLATION
                | code::INVALID_RECORD
                | code::UNSUPPORTED_FOR_MESSAGE_FORMAT
                | code::UNSUPPORTED_COMPRESSION_TYPE
        )
    )
}

fn count(batch: &NewBatch) -> u64 {
    batch.count.unsigned_abs().into()
}

/// Returns the sequence number after `count` records. It wraps around as in Kafka.
fn after(sequence: i32, count: u64) -> i32 {
    i32::try_from((u64::from(sequence.unsigned_abs()) + count) % (1 << 31)).unwrap_or(0)
}
