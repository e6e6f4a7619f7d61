//! Appends to a partition of a live cluster, as an idempotent producer (KIP-98).
//!
//! When [`Producing::finish`] returns, all replicas in sync have the records that it counts. Batches are sent one at a
//! time, so the records stay in order. Each batch has a sequence number, by which the broker recognises a batch that it
//! gets again because its answer was lost.
//!
//! If the time limit ends before an answer, it is unknown whether the broker has the batch. The writer gets
//! [`AppendError::Unconfirmed`], and the batch is kept. If the next records are the same, because the program repeats
//! its write, the kept batch is sent again, and the log has the records once. A sequence number is never used for two
//! different batches: after each failure the producer begins its next epoch, in which the broker refuses older batches.
//!
//! With `enable.idempotence=false` batches have no producer id. Then a batch whose answer was lost is not sent again.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use crate::client::{ClientError, Cluster, ErrorCode, ErrorKind};
use crate::format::batch::{Batch, Codec, Decoder, HEADER_V2_LEN, Limits};
use crate::format::batch_builder::{BatchBuilder, BatchProducer, NewRecord};
use crate::format::compression::encoder::Compression;
use crate::format::record::Record;
use crate::log::append::appender::AppendError;
use crate::log::append::config::{LogConfig, most_uncompressed};
use crate::log::append::repetition;
use crate::log::files::disk;
use crate::units::{LeaderEpoch, Offset, Timestamp, TopicPartition};

/// How old the topic's configuration may be when a file is opened for writing.
const CONFIG_AGE: Duration = Duration::from_secs(10);
/// How long batches are kept small after the broker has called one too large. The topic's limit may rise again.
const SPLIT_AGE: Duration = Duration::from_secs(60);

/// Codes of Kafka's answer to a batch.
pub(crate) mod code {
    use super::ErrorCode;

    pub(super) const CORRUPT_MESSAGE: ErrorCode = ErrorCode(2);
    pub(in crate::log::append) const MESSAGE_TOO_LARGE: ErrorCode = ErrorCode(10);
    pub(super) const INVALID_TOPIC: ErrorCode = ErrorCode(17);
    pub(in crate::log::append) const RECORD_LIST_TOO_LARGE: ErrorCode = ErrorCode(18);
    pub(super) const INVALID_TIMESTAMP: ErrorCode = ErrorCode(32);
    pub(super) const POLICY_VIOLATION: ErrorCode = ErrorCode(44);
    pub(super) const OUT_OF_ORDER_SEQUENCE_NUMBER: ErrorCode = ErrorCode(45);
    pub(in crate::log::append) const DUPLICATE_SEQUENCE_NUMBER: ErrorCode = ErrorCode(46);
    pub(crate) const UNKNOWN_PRODUCER_ID: ErrorCode = ErrorCode(59);
    pub(super) const INVALID_RECORD: ErrorCode = ErrorCode(87);
}

/// A partition of a cluster that is open for appending.
#[derive(Debug)]
pub struct PartitionProducer {
    name: TopicPartition,
    path: PathBuf,
    cluster: Cluster,
    chosen: ChosenConfig,
    /// The topic's configuration, and the time when it was requested from the cluster.
    config: Mutex<(ProducerConfig, Instant)>,
    state: Mutex<ProducerState>,
}

/// How batches for a topic are made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerConfig {
    /// `compression.type`.
    pub compression: Compression,
    /// The smaller one of `max.message.bytes` and `segment.bytes`.
    pub max_batch_bytes: usize,
    /// Whether the topic is compacted, so that the broker refuses records without a key.
    pub needs_keys: bool,
}

/// The settings that the user has chosen for a topic. All others come from the cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ChosenConfig {
    /// `compression.type` and `compression.*.level`.
    pub compression: Option<Compression>,
    /// `max.message.bytes`. The cluster's own limit stays in force.
    pub max_message_bytes: Option<usize>,
}

#[derive(Debug)]
struct ProducerState {
    builder: BatchBuilder,
    compression: Compression,
    /// The producer and sequence number of the next batch. `None` until the cluster has given an id.
    next: Option<BatchProducer>,
    /// The last batch, if it is unknown whether the log has it.
    unconfirmed: Option<SentBatch>,
    /// Half the size of the last batch that the broker has called too large, and when. Only single records may be larger.
    split_at: Option<(usize, Instant)>,
    end: Option<Offset>,
    is_closed: bool,
}

/// A batch that was sent, with the data that is needed to recognise a repeated write of its records.
#[derive(Debug)]
struct SentBatch {
    bytes: Bytes,
    producer: BatchProducer,
    count: i32,
    /// The encoded records. They have no absolute timestamps.
    records: Vec<u8>,
    base_timestamp: Timestamp,
    /// When the batch was made. Records without a timestamp of their own have this one.
    made: Timestamp,
    /// Whether an attempt that failed may have written it.
    is_in_doubt: bool,
}

/// Appends records in batches. It holds the partition's lock until it is finished or dropped.
#[derive(Debug)]
pub struct Producing<'a> {
    producer: &'a PartitionProducer,
    state: MutexGuard<'a, ProducerState>,
    config: ProducerConfig,
    now: Timestamp,
    appended: u64,
}

impl PartitionProducer {
    /// Reads the topic's configuration. `path` names the partition in messages.
    ///
    /// # Errors
    /// If the cluster doesn't answer, or has no such topic.
    pub fn open(
        name: TopicPartition,
        path: &Path,
        cluster: Cluster,
        chosen: ChosenConfig,
    ) -> Result<Self, AppendError> {
        let config = read_config(&cluster, &name.topic, &chosen)?;
        let state = ProducerState {
            builder: BatchBuilder::new(config.compression),
            compression: config.compression,
            next: None,
            unconfirmed: None,
            split_at: None,
            end: None,
            is_closed: false,
        };
        let (config, state) = (Mutex::new((config, Instant::now())), Mutex::new(state));
        Ok(Self { name, path: path.to_owned(), cluster, chosen, config, state })
    }

    /// The partition's topic and number.
    pub const fn name(&self) -> &TopicPartition {
        &self.name
    }

    /// The partition's name in messages.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The topic's configuration when it was last read.
    pub fn config(&self) -> ProducerConfig {
        self.config.lock().0
    }

    /// The offset after the last record that was appended here.
    pub fn end(&self) -> Option<Offset> {
        self.state.lock().end
    }

    /// Reads the topic's configuration again if it may have changed.
    ///
    /// # Errors
    /// If the cluster doesn't answer, or has no such topic any more.
    pub fn refresh_config(&self) -> Result<(), AppendError> {
        let is_old = self.config.lock().1.elapsed() >= CONFIG_AGE;
        if is_old { self.read_config(&self.cluster) } else { Ok(()) }
    }

    fn read_config(&self, cluster: &Cluster) -> Result<(), AppendError> {
        let config = read_config(cluster, &self.name.topic, &self.chosen)?;
        *self.config.lock() = (config, Instant::now());
        Ok(())
    }

    /// Begins to append records. Other threads wait until the result is finished or dropped.
    pub fn begin(&self, now: Timestamp) -> Producing<'_> {
        let mut state = self.state.lock();
        let config = self.config();
        state.builder.clear();
        state.split_at.take_if(|(_, since)| since.elapsed() >= SPLIT_AGE);
        if state.compression != config.compression {
            (state.builder, state.compression) = (BatchBuilder::new(config.compression), config.compression);
        }
        Producing { producer: self, state, config, now, appended: 0 }
    }

    /// Waits until the batch that is being sent is answered, and refuses records from now on.
    pub fn close(&self) {
        self.state.lock().is_closed = true;
    }

    /// Appends the records in the builder as one batch.
    fn append_batch(&self, state: &mut ProducerState, now: Timestamp) -> Result<(), AppendError> {
        if state.is_closed {
            return Err(AppendError::Closed { path: self.path.clone() });
        }
        let deadline = Instant::now() + self.cluster.settings().timeout;
        let repeated = state.unconfirmed.take().filter(|batch| batch.has_records_of(&state.builder, now));
        let is_repeated = repeated.is_some();
        let mut batch = match repeated {
            Some(batch) => batch,
            None => self.next_batch(state, now, deadline)?,
        };
        let mut sent = self.send(&mut batch, deadline);
        if let Some(refusal) = sent.as_ref().err().filter(|error| is_sequence_refused(error)) {
            // The log has forgotten this producer, or has lost its last batches, for example when a replica that wasn't
            // in sync became the leader. So it refuses all further ones too.
            let is_in_log = match is_repeated || refusal.is_in_doubt() {
                // An earlier attempt got no answer, and may have reached the log after all.
                true => self.last_sequence(&batch, deadline).map(|last| last == batch.last_sequence()),
                false => Some(false),
            };
            match is_in_log {
                Some(true) => sent = Ok(None),
                Some(false) => {
                    state.next = None;
                    batch = self.next_batch(state, now, deadline)?;
                    sent = self.send(&mut batch, deadline);
                }
                None => {}
            }
        }
        match sent {
            Ok(first) => {
                if let Some(base_offset) = first.filter(|_| batch.is_in_doubt) {
                    let TopicPartition { topic, partition } = &self.name;
                    repetition::warn_if_in_doubt(topic, *partition, batch.base_timestamp, base_offset);
                }
                state.end = first.map(|first| first.plus(i64::from(batch.count))).or(state.end);
                Ok(())
            }
            Err(error) => {
                state.next = state.next.and_then(next_epoch);
                Err(self.refusal(state, batch, error, deadline))
            }
        }
    }

    /// Completes the batch in the builder, with the next sequence number.
    fn next_batch(
        &self,
        state: &mut ProducerState,
        now: Timestamp,
        deadline: Instant,
    ) -> Result<SentBatch, AppendError> {
        let count = state.builder.len();
        let producer = match self.cluster.settings().is_idempotent {
            true => self.take_sequences(&mut state.next, count, deadline)?,
            false => BatchProducer::NONE,
        };
        state.builder.set_producer(producer);
        // The broker assigns offsets and the leader epoch.
        let bytes = state.builder.finish(Offset(0), LeaderEpoch(-1));
        let bytes = bytes.map_err(|error| disk::failed(&self.path, "compress", error))?;
        Ok(SentBatch {
            bytes: Bytes::copy_from_slice(bytes),
            producer,
            count,
            records: Vec::new(),
            base_timestamp: state.builder.base_timestamp(),
            made: now,
            is_in_doubt: false,
        })
    }

    /// Returns the producer of a batch of `count` records, and moves `next` behind them.
    fn take_sequences(
        &self,
        next: &mut Option<BatchProducer>,
        count: i32,
        deadline: Instant,
    ) -> Result<BatchProducer, ClientError> {
        let fits = |next: &BatchProducer| next.base_sequence.checked_add(count).is_some();
        let producer = match next.and_then(|next| if fits(&next) { Some(next) } else { next_epoch(next) }) {
            Some(next) => next,
            None => {
                let (id, epoch) = self.until(deadline).init_producer_id()?;
                BatchProducer { id, epoch, base_sequence: 0 }
            }
        };
        *next = Some(BatchProducer { base_sequence: producer.base_sequence + count, ..producer });
        Ok(producer)
    }

    /// Sends a batch until all replicas in sync have it. Returns the offset of its first record, unless the broker only
    /// says that it has the batch already.
    fn send(&self, batch: &mut SentBatch, deadline: Instant) -> Result<Option<Offset>, ClientError> {
        let (sent, is_in_doubt) = self.until(deadline).produce_with_doubt(&self.name, batch.bytes.clone());
        batch.is_in_doubt |= is_in_doubt;
        match sent {
            Err(error) if error.code() == Some(code::DUPLICATE_SEQUENCE_NUMBER) => Ok(None),
            sent => sent.map(Some),
        }
    }

    /// The last sequence number that the partition's leader has of this batch's producer. `None` if it doesn't know the
    /// producer, or is too old to tell (before Kafka 2.8).
    fn last_sequence(&self, batch: &SentBatch, deadline: Instant) -> Option<i32> {
        let producers = self.until(deadline).producers(&self.name).ok()?;
        let known = producers.iter().find(|known| known.id == batch.producer.id)?;
        // In another epoch the numbers begin anew, so none of them is this batch's.
        Some(if known.epoch == i32::from(batch.producer.epoch) { known.last_sequence } else { -1 })
    }

    /// Explains to the writer why a batch isn't appended. Keeps the batch if the log may have it.
    fn refusal(
        &self,
        state: &mut ProducerState,
        batch: SentBatch,
        error: ClientError,
        deadline: Instant,
    ) -> AppendError {
        if matches!(error.code(), Some(code::MESSAGE_TOO_LARGE | code::RECORD_LIST_TOO_LARGE)) {
            // The limit was lowered after it was read, or the user may not read it.
            let _ = self.read_config(&self.until(deadline));
            return AppendError::TooLarge { limit: self.config().max_batch_bytes.min(batch.bytes.len() - 1) };
        }
        if is_sequence_refused(&error) {
            // The same batch would be refused again.
            state.next = None;
            return AppendError::Unconfirmed { error };
        }
        let is_certain = matches!(
            error.kind(),
            ErrorKind::NotAuthorized | ErrorKind::Authentication | ErrorKind::Unsupported | ErrorKind::Gone
        ) || error.code() == Some(ErrorCode::INCONSISTENT_CLUSTER_ID)
            && !error.is_in_doubt();
        if is_certain || is_content_refused(&error) {
            return AppendError::Cluster(error);
        }
        if batch.producer != BatchProducer::NONE {
            let records = state.builder.records().to_vec();
            state.unconfirmed = Some(SentBatch { records, ..batch });
        }
        AppendError::Unconfirmed { error }
    }

    /// The cluster, with a time limit that ends at `deadline`.
    fn until(&self, deadline: Instant) -> Cluster {
        self.cluster.with_timeout(deadline.saturating_duration_since(Instant::now()))
    }
}

impl SentBatch {
    const fn last_sequence(&self) -> i32 {
        self.producer.base_sequence + self.count - 1
    }

    /// Whether a program has written the same records again, so that `builder` has them with the time `now`.
    fn has_records_of(&self, builder: &BatchBuilder, now: Timestamp) -> bool {
        let base = builder.base_timestamp();
        let has_same_time = base == self.base_timestamp || self.base_timestamp == self.made && base == now;
        builder.len() == self.count && has_same_time && builder.records() == self.records
    }
}

impl Producing<'_> {
    /// Adds a record. If the batch would get too large, the records before it are appended first.
    ///
    /// # Errors
    /// If the record can't be added, or if the records before it can't be appended.
    pub fn push(&mut self, record: &NewRecord<'_>) -> Result<(), AppendError> {
        let ProducerConfig { compression, max_batch_bytes: limit, needs_keys } = self.config;
        let is_invalid = needs_keys && record.key.is_none();
        let is_repeated = |state: &ProducerState| {
            state.unconfirmed.as_ref().is_some_and(|batch| batch.has_records_of(&state.builder, self.now))
        };
        // A repeated batch must end where it ended before, so that the broker recognises it.
        if is_invalid || is_repeated(&self.state) {
            self.append()?;
        }
        if is_invalid {
            return Err(AppendError::NoKey);
        }
        let most = most_uncompressed(compression.codec, limit);
        let shared = self.state.split_at.map_or(most, |(bytes, _)| most.min(bytes));
        if self.state.builder.push(record, shared) {
            return Ok(());
        }
        self.append()?;
        if self.state.builder.push(record, most) {
            return Ok(());
        }
        Err(AppendError::TooLarge { limit })
    }

    /// How many of the records are in the log. If adding a record fails, the ones before it may still be there.
    pub const fn appended(&self) -> u64 {
        self.appended
    }

    /// Appends the last batch. Returns how many records are in the log, and any error.
    pub fn finish(mut self) -> (u64, Result<(), AppendError>) {
        let result = self.append();
        (self.appended, result)
    }

    /// Appends the current batch. If that fails, its records are dropped, but the first ones may be in the log.
    fn append(&mut self) -> Result<(), AppendError> {
        let count = self.state.builder.len();
        if count == 0 {
            return Ok(());
        }
        let appended = self.producer.append_batch(&mut self.state, self.now);
        let appended = match appended {
            Err(AppendError::TooLarge { .. }) if count > 1 => self.append_in_parts(),
            appended => appended.map(|()| self.appended += u64::from(count.unsigned_abs())),
        };
        self.state.builder.clear();
        appended
    }

    /// Appends the records of the current batch in batches of half its size.
    fn append_in_parts(&mut self) -> Result<(), AppendError> {
        let path = &self.producer.path;
        let failed = |error| disk::failed(path, "split a batch", io::Error::other(error));
        let state = &mut *self.state;
        state.split_at = Some(((HEADER_V2_LEN + state.builder.records().len()) / 2, Instant::now()));
        let bytes = state.builder.finish(Offset(0), LeaderEpoch(-1));
        let bytes = bytes.map_err(|error| disk::failed(path, "compress", error))?.to_vec();
        state.builder.clear();
        let (batch, mut decoder) = (Batch::parse(&bytes).map_err(failed)?, Decoder::default());
        let limits = Limits { max_batch_bytes: bytes.len(), max_decoded_bytes: self.config.max_batch_bytes };
        for record in batch.records(&mut decoder, &limits).map_err(failed)? {
            let Record { timestamp, key, value, headers, .. } = record.map_err(failed)?;
            self.push(&NewRecord { timestamp, key, value, headers: &headers.iter().collect::<Vec<_>>() })?;
        }
        self.append()
    }
}

/// Returns the producer's next epoch, in which sequence numbers begin at 0. `None` after the last epoch: then the
/// producer needs another id.
fn next_epoch(producer: BatchProducer) -> Option<BatchProducer> {
    let epoch = producer.epoch.checked_add(1)?;
    Some(BatchProducer { epoch, base_sequence: 0, ..producer })
}

/// Whether the broker expects another sequence number.
pub(super) fn is_sequence_refused(error: &ClientError) -> bool {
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
        )
    )
}

/// Asks the cluster for a topic's configuration.
fn read_config(cluster: &Cluster, topic: &str, chosen: &ChosenConfig) -> Result<ProducerConfig, AppendError> {
    let configs = match cluster.configs(topic) {
        Ok(configs) => configs,
        // A user may write to a topic without the right to describe it, and brokers before 1.1 don't know this version of
        // the request. The broker checks each batch anyway.
        Err(error) if matches!(error.kind(), ErrorKind::NotAuthorized | ErrorKind::Unsupported) => Vec::new(),
        Err(error) => return Err(error.into()),
    };
    let value = |name: &str| configs.iter().find(|config| config.name == name)?.value.as_deref();
    let bytes = |name: &str| value(name).and_then(|value| value.parse::<usize>().ok());
    let codec = || {
        let name = value("compression.type")?;
        [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd].into_iter().find(|codec| codec.name() == name)
    };
    let limits = [
        bytes("max.message.bytes").unwrap_or(LogConfig::KAFKAS.max_message_bytes),
        bytes("segment.bytes").unwrap_or(usize::MAX),
        chosen.max_message_bytes.unwrap_or(usize::MAX),
    ];
    Ok(ProducerConfig {
        compression: chosen
            .compression
            .unwrap_or_else(|| Compression { codec: codec().unwrap_or(Codec::None), level: None }),
        max_batch_bytes: limits.into_iter().min().unwrap_or(usize::MAX),
        needs_keys: value("cleanup.policy").is_some_and(|policy| policy.contains("compact")),
    })
}
