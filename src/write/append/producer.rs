//! Appends to one partition of a live cluster. It collects records into batches, which a producer of the topic sends.
//!
//! When [`Producing::finish`] returns, all replicas in sync have the records that it counts.
//!
//! If the time limit ends before an answer, it is unknown whether the broker has the batch, and the writer gets
//! [`AppendError::Unconfirmed`]. If the next records are the same, because the program repeats its write, they get the same
//! sequence numbers, and the log has them once.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

use crate::client::{ClientError, Cluster, ErrorCode, ErrorKind};
use crate::format::batch::Codec;
use crate::format::batch_builder::{BatchBuilder, NewRecord};
use crate::format::compression::encoder::Compression;
use crate::format::new_batch::NewBatch;
use crate::storage::files::disk;
use crate::units::{Offset, Timestamp, TopicPartition};
use crate::write::append::appender::AppendError;
use crate::write::append::config::{LogConfig, fits_alone, most_uncompressed};
use crate::write::append::load::Load;
use crate::write::append::topic_producer::TopicProducer;

pub use crate::write::append::topic_producer::is_content_refused;

/// How old the topic's configuration may be when a file is opened for writing.
const CONFIG_AGE: Duration = Duration::from_secs(10);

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
    producer: TopicProducer,
    /// The last batch, if it is unknown whether the log has it.
    unconfirmed: Option<SentBatch>,
    end: Option<Offset>,
    is_closed: bool,
}

/// A batch that was sent, with the data that is needed to recognise a repeated write of its records.
#[derive(Debug)]
struct SentBatch {
    count: i32,
    /// The encoded records. They have no absolute timestamps.
    records: Vec<u8>,
    base_timestamp: Timestamp,
    /// When the batch was made. Records without a timestamp of their own have this one.
    made: Timestamp,
}

/// Appends records in batches. It holds the partition's lock until it is finished or dropped.
#[derive(Debug)]
pub struct Producing<'a> {
    producer: &'a PartitionProducer,
    state: MutexGuard<'a, ProducerState>,
    config: ProducerConfig,
    /// The largest batch that fits into a request.
    request_room: usize,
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
            producer: TopicProducer::new(cluster.clone(), &name.topic).one_by_one(),
            unconfirmed: None,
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
        if is_old { self.read_config() } else { Ok(()) }
    }

    fn read_config(&self) -> Result<(), AppendError> {
        let config = read_config(&self.cluster, &self.name.topic, &self.chosen)?;
        *self.config.lock() = (config, Instant::now());
        Ok(())
    }

    /// Begins to append records. Other threads wait until the result is finished or dropped.
    pub fn begin(&self, now: Timestamp) -> Producing<'_> {
        let mut state = self.state.lock();
        let config = self.config();
        state.builder.clear();
        if state.compression != config.compression {
            (state.builder, state.compression) = (BatchBuilder::new(config.compression), config.compression);
        }
        Producing {
            producer: self,
            state,
            config,
            request_room: self.cluster.max_batch_bytes(&self.name.topic),
            now,
            appended: 0,
        }
    }

    /// Waits until the batch that is being sent is answered, and refuses records from now on.
    pub fn close(&self) {
        self.state.lock().is_closed = true;
    }

    /// Appends the records in the builder, and adds those that are stored to `appended`.
    fn append_batch(
        &self,
        state: &mut ProducerState,
        now: Timestamp,
        appended: &mut u64,
    ) -> Result<(), AppendError> {
        let ProducerState { builder, producer, unconfirmed, end, is_closed, .. } = state;
        if *is_closed {
            return Err(AppendError::Closed { path: self.path.clone() });
        }
        let id = self.name.partition;
        let batch = NewBatch::finish(builder).map_err(|error| disk::failed(&self.path, "compress", error))?;
        let mut stored = match unconfirmed.take().filter(|sent| sent.has_records_of(builder, now)) {
            Some(_) => producer.store_again(id, batch),
            None => producer.store(Load::from([(id, [batch].into())])),
        };
        let part = stored.partitions.remove(&id).unwrap_or_default();
        *appended += part.records;
        *end = part.end.or(*end);
        if part.in_doubt == u64::from(builder.len().unsigned_abs()) {
            let records = builder.records().to_vec();
            *unconfirmed = Some(SentBatch {
                count: builder.len(),
                records,
                base_timestamp: builder.base_timestamp(),
                made: now,
            });
        }
        match stored.error {
            Some(AppendError::TooLarge { limit }) => {
                // The limit was lowered after it was read, or the user may not read it.
                let _ = self.read_config();
                Err(AppendError::TooLarge { limit: limit.min(self.config().max_batch_bytes) })
            }
            // The errno of this error tells programs to repeat their write.
            Some(AppendError::Cluster(error)) if stored.failed_partition.is_some() && !is_final(&error) => {
                Err(AppendError::Unconfirmed { error })
            }
            error => error.map_or(Ok(()), Err),
        }
    }
}

fn is_final(error: &ClientError) -> bool {
    matches!(
        error.kind(),
        ErrorKind::NotAuthorized | ErrorKind::Authentication | ErrorKind::Unsupported | ErrorKind::Gone
    ) || error.code() == Some(ErrorCode::INCONSISTENT_CLUSTER_ID)
        || is_content_refused(error)
}

impl SentBatch {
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
        let most = most_uncompressed(compression.codec, limit.min(self.request_room));
        if self.state.builder.push(record, most) {
            return Ok(());
        }
        self.append()?;
        if fits_alone(record, compression, limit) && self.state.builder.push(record, usize::MAX) {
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
        if self.state.builder.is_empty() {
            return Ok(());
        }
        let appended = self.producer.append_batch(&mut self.state, self.now, &mut self.appended);
        self.state.builder.clear();
        appended
    }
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
