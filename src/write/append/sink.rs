//! The destination of appended records: a log in a data directory, a partition of a live cluster, or a whole topic.
//!
//! Local appending stays a direct call of [`Appender`], and its guarantees are described there.

use std::path::Path;
use std::sync::Arc;

use crate::format::batch_builder::NewRecord;
use crate::format::compression::encoder::Compression;
use crate::units::{Offset, Timestamp};
use crate::write::append::appender::{AppendError, Appender, Appending};
use crate::write::append::producer::{PartitionProducer, Producing};
use crate::write::append::routing::Origin;
use crate::write::append::topic_sink::{TopicAppending, TopicSink};

/// A partition or a topic that records can be appended to.
#[derive(Debug, Clone)]
pub enum Sink {
    /// This process writes the partition's files.
    Log(Arc<Appender>),
    /// A broker writes them.
    Cluster(Arc<PartitionProducer>),
    /// Each record goes to the partition of its key.
    Topic(Arc<TopicSink>),
}

/// Appends records in batches. Other writers of a log in a directory wait until it is finished or dropped.
#[derive(Debug)]
pub enum SinkAppending<'a> {
    /// Writes to the partition's files.
    Log(Appending<'a>),
    /// Sends to a broker.
    Cluster(Producing<'a>),
    /// Collects records for several partitions.
    Topic(Box<TopicAppending<'a>>),
}

impl Sink {
    /// The partition's directory. For a cluster it is an address that names the partition in messages.
    pub fn path(&self) -> &Path {
        match self {
            Self::Log(appender) => appender.directory(),
            Self::Cluster(producer) => producer.path(),
            Self::Topic(topic) => &topic.path,
        }
    }

    /// The largest batch that can be appended, in bytes.
    pub fn max_batch_bytes(&self) -> usize {
        match self {
            Self::Log(appender) => appender.config().max_batch_bytes(),
            Self::Cluster(producer) => producer.config().max_batch_bytes,
            Self::Topic(topic) => topic.log.config.max_batch_bytes(),
        }
    }

    pub(crate) fn compression(&self) -> Compression {
        match self {
            Self::Log(appender) => appender.config().compression,
            Self::Cluster(producer) => producer.config().compression,
            Self::Topic(topic) => topic.log.config.compression,
        }
    }

    /// The offset after the last record. For a cluster, it is the last record of this process, and `None` before
    /// there is one.
    pub fn end(&self) -> Option<Offset> {
        match self {
            Self::Log(appender) => Some(appender.end()),
            Self::Cluster(producer) => producer.end(),
            Self::Topic(_) => None,
        }
    }

    /// Begins to append records, in as few batches as their sizes allow. `now` is the current time.
    pub fn begin(&self, now: Timestamp) -> SinkAppending<'_> {
        match self {
            Self::Log(appender) => SinkAppending::Log(appender.begin(now)),
            Self::Cluster(producer) => SinkAppending::Cluster(producer.begin(now)),
            Self::Topic(topic) => SinkAppending::Topic(Box::new(topic.begin())),
        }
    }

    /// Reserves disk space for an unfinished record, see [`Appender::reserve`]. A client can't reserve space on a broker,
    /// nor before the record's partition is known. Then this only checks the record.
    ///
    /// # Errors
    /// If the record couldn't be appended now.
    pub fn reserve(&self, held: u64, wanted: u64, has_key: bool) -> Result<(), AppendError> {
        match self {
            Self::Log(appender) => appender.reserve(held, wanted, has_key),
            _ if self.needs_keys() && !has_key => Err(AppendError::NoKey),
            Self::Cluster(_) | Self::Topic(_) => Ok(()),
        }
    }

    /// Whether the topic is compacted.
    pub(crate) fn needs_keys(&self) -> bool {
        match self {
            Self::Log(appender) => appender.config().needs_keys,
            Self::Cluster(producer) => producer.config().needs_keys,
            Self::Topic(topic) => topic.log.config.needs_keys,
        }
    }

    /// Releases space from [`Self::reserve`] for a record that won't be appended.
    pub fn give_back(&self, held: u64) {
        if let Self::Log(appender) = self {
            appender.give_back(held);
        }
    }

    /// Makes all appended records durable. A cluster's replicas have them already.
    ///
    /// # Errors
    /// If a file can't be synced.
    pub fn flush(&self) -> Result<(), AppendError> {
        match self {
            Self::Log(appender) => appender.flush(),
            Self::Topic(topic) => topic.log.flush(),
            Self::Cluster(_) => Ok(()),
        }
    }

    /// Starts writing a log to disk in the background, see [`Appender::begin_sync`].
    pub fn begin_sync(&self) {
        if let Self::Log(appender) = self {
            appender.begin_sync();
        }
    }
}

impl From<Arc<Appender>> for Sink {
    fn from(appender: Arc<Appender>) -> Self {
        Self::Log(appender)
    }
}

impl SinkAppending<'_> {
    /// Adds a record. If the batch would get too large, the records before it are appended first.
    ///
    /// # Errors
    /// If the record can't be added, or if the records before it can't be appended.
    #[cfg(feature = "internals")]
    pub fn push(&mut self, record: &NewRecord<'_>) -> Result<(), AppendError> {
        self.push_from(record, Origin::default())
    }

    /// Like [`Self::push`], for a record whose line names a topic or a partition.
    #[inline]
    pub(crate) fn push_from(
        &mut self,
        record: &NewRecord<'_>,
        origin: Origin<'_>,
    ) -> Result<(), AppendError> {
        match self {
            Self::Log(appending) => appending.push(record),
            Self::Cluster(producing) => producing.push(record),
            Self::Topic(appending) => appending.push(record, origin),
        }
    }

    /// Releases space from [`Sink::reserve`], which these records now use.
    pub fn use_reserved(&mut self, held: u64) {
        if let Self::Log(appending) = self {
            appending.use_reserved(held);
        }
    }

    /// Appends the last batch. Returns how many records are in the log, and any error.
    pub fn finish(self) -> (u64, Result<(), AppendError>) {
        match self {
            Self::Log(appending) => appending.finish(),
            Self::Cluster(producing) => producing.finish(),
            Self::Topic(appending) => appending.finish(),
        }
    }
}
