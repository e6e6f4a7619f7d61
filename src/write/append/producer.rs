//! Appends to one partition of a live cluster. It collects records into batches, which a producer of the topic sends.
//!
//! When [`Producing::finish`] returns, all replicas in sync have the records that it counts.
//!
//! If the time limit ends before an answer, it is unknown whether the broker has the batch, and the writer gets
//! [`AppendError::Unconfirmed`]. If the next records are the same, because the program repeats its write, they get the same
//! sequence numbers, and the log has them once.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::{ClientError, Cluster, ErrorCode, ErrorKind};
use crate::format::batch::Codec;
use crate::format::batch_builder::{BatchBuilder, NewRecord};
use crate::format::compression::encoder::Compression;
use crate::units::{Offset, Timestamp, TopicPartition};
use crate::write::append::appender::AppendError;
use crate::write::append::backlog::Backlog;
use crate::write::append::config::{LogConfig, fits_alone, most_uncompressed};
use crate::write::append::load::{Packer, UNCOMPRESSED};
use crate::write::append::repetition::SentBatch;
use crate::write::append::send_queue::SendQueue;
use crate::write::append::topic_producer::{SharedIdentity, TopicProducer};

pub use crate::write::append::topic_producer::is_content_refused;

/// How old the topic's configuration may be when a file is opened for writing.
const CONFIG_AGE: Duration = Duration::from_secs(10);

/// The topic's configuration, and the time when it was requested from the cluster.
type SharedConfig = Arc<Mutex<(ProducerConfig, Instant)>>;

/// A partition of a cluster that is open for appending.
#[derive(Debug)]
pub struct PartitionProducer {
    name: TopicPartition,
    path: PathBuf,
    cluster: Cluster,
    chosen: ChosenConfig,
    config: SharedConfig,
    identity: SharedIdentity,
    queue: Arc<SendQueue>,
    end: Mutex<Option<Offset>>,
    /// Set if this value serves one writer that doesn't wait for its records.
    backlog: Option<Arc<Backlog>>,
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

/// Appends records in batches. Other threads may append between its batches, or share them.
#[derive(Debug)]
pub struct Producing<'a> {
    producer: &'a PartitionProducer,
    /// The next batch, without compression.
    builder: Box<BatchBuilder>,
    unconfirmed: Option<Arc<SentBatch>>,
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
        Ok(Self::sharing(
            name,
            path,
            cluster,
            chosen,
            (Arc::new(Mutex::new((config, Instant::now()))), Arc::default()),
        ))
    }

    /// Opens another partition of the same topic without a request. Call it only once for each partition, since they share a producer id.
    pub(super) fn sibling(&self, name: TopicPartition, path: &Path) -> Self {
        Self::sharing(
            name,
            path,
            self.cluster.clone(),
            self.chosen,
            (self.config.clone(), self.identity.clone()),
        )
    }

    /// Whether a producer with these settings may be a [`Self::sibling`].
    pub(super) fn serves(&self, topic: &str, chosen: ChosenConfig) -> bool {
        self.name.topic == topic && self.chosen == chosen
    }

    fn sharing(
        name: TopicPartition,
        path: &Path,
        cluster: Cluster,
        chosen: ChosenConfig,
        (config, identity): (SharedConfig, SharedIdentity),
    ) -> Self {
        let producer = TopicProducer::of_partition(cluster.clone(), &name.topic, identity.clone());
        let (path, queue) = (path.to_owned(), SendQueue::new(path.to_owned(), producer));
        Self { name, path, cluster, chosen, config, identity, queue, end: Mutex::default(), backlog: None }
    }

    /// Returns the same producer for a writer whose records count as appended once they are in `backlog`.
    pub(crate) fn with_backlog(&self, backlog: Arc<Backlog>) -> Self {
        Self {
            name: self.name.clone(),
            path: self.path.clone(),
            cluster: self.cluster.clone(),
            chosen: self.chosen,
            config: self.config.clone(),
            identity: self.identity.clone(),
            queue: self.queue.clone(),
            end: Mutex::default(),
            backlog: Some(backlog),
        }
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
        *self.end.lock()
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

    /// Begins to append records.
    pub fn begin(&self, now: Timestamp) -> Producing<'_> {
        Producing {
            producer: self,
            builder: Box::new(BatchBuilder::new(UNCOMPRESSED)),
            unconfirmed: self.queue.unconfirmed(),
            config: self.config(),
            request_room: self.cluster.max_batch_bytes(&self.name.topic),
            now,
            appended: 0,
        }
    }

    /// Waits until the batches that are queued are answered, and refuses records from now on.
    pub fn close(&self) {
        self.queue.close();
    }

    /// Appends the only batch of a packer, and adds the records that are stored to `appended`.
    fn append_batch(&self, batch: Packer, now: Timestamp, appended: &mut u64) -> Result<(), AppendError> {
        if let Some(backlog) = &self.backlog {
            let count: u64 = batch.counts().values().sum();
            return self.queue.store_later(batch, backlog).map(|()| *appended += count);
        }
        let mut stored = self.queue.store(batch, Some(now));
        let part = stored.partitions.remove(&self.name.partition).unwrap_or_default();
        *appended += part.records;
        let mut end = self.end.lock();
        *end = part.end.or(*end);
        drop(end);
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

impl Producing<'_> {
    /// Adds a record. If the batch would get too large, the records before it are appended first.
    ///
    /// # Errors
    /// If the record can't be added, or if the records before it can't be appended.
    pub fn push(&mut self, record: &NewRecord<'_>) -> Result<(), AppendError> {
        let ProducerConfig { compression, max_batch_bytes: limit, needs_keys } = self.config;
        let is_invalid = needs_keys && record.key.is_none();
        let is_repeated =
            self.unconfirmed.as_ref().is_some_and(|batch| batch.has_records_of(&self.builder, self.now));
        // A repeated batch must end where it ended before, so that the broker recognises it.
        if is_invalid || is_repeated {
            self.append()?;
        }
        if is_invalid {
            return Err(AppendError::NoKey);
        }
        let most = most_uncompressed(compression.codec, limit.min(self.request_room));
        if self.builder.push(record, most) {
            return Ok(());
        }
        self.append()?;
        if fits_alone(record, compression, limit) && self.builder.push(record, usize::MAX) {
            return Ok(());
        }
        Err(AppendError::TooLarge { limit })
    }

    /// Appends the last batch. Returns how many records are in the log, and any error.
    pub fn finish(mut self) -> (u64, Result<(), AppendError>) {
        let result = self.append();
        (self.appended, result)
    }

    /// Appends the current batch. If that fails, its records are dropped, but the first ones may be in the log.
    fn append(&mut self) -> Result<(), AppendError> {
        if self.builder.is_empty() {
            return Ok(());
        }
        let builder = std::mem::replace(&mut *self.builder, BatchBuilder::new(UNCOMPRESSED));
        let packer =
            Packer::with(self.config.compression, self.config.max_batch_bytes.min(self.request_room));
        let batch = packer.with_batch(self.producer.name.partition, builder);
        self.unconfirmed = None;
        self.producer.append_batch(batch, self.now, &mut self.appended)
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
