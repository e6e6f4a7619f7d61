//! Appends records to a topic: each goes to the partition of its key.
//!
//! The records of one write are collected, and then stored in all partitions together. If a partition fails, later records
//! may be stored in others. [`AppendError::Partly`] then says which are missing.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::format::batch_builder::NewRecord;
use crate::storage::files::disk;
use crate::units::PartitionId;
use crate::write::append::appender::AppendError;
use crate::write::append::config::fits_alone;
use crate::write::append::load::{Packer, Stored};
use crate::write::append::routing::{Origin, Router, Routes};
use crate::write::append::topic_log::TopicLog;

/// Records without a key move to the next partition after so many bytes. It is the default of Java's `batch.size`.
const STICKY_BYTES: usize = 16 * 1024;

/// A topic as one writer appends to it.
#[derive(Debug)]
pub struct TopicSink {
    /// Names the topic in messages.
    pub(super) path: PathBuf,
    pub(super) log: TopicLog,
    router: Router,
    /// Counts the batches without keys. It begins at random, so that short writers don't all choose one partition.
    turn: AtomicUsize,
}

/// The records of one write.
#[derive(Debug)]
pub struct TopicAppending<'a> {
    sink: &'a TopicSink,
    routes: Routes<'a>,
    /// The partitions that take records without a key.
    available: Vec<PartitionId>,
    /// The partition for such records, and how many bytes it still gets.
    sticky: (PartitionId, usize),
    packer: Packer,
    /// The partition of each record.
    chosen: Vec<PartitionId>,
    is_in_doubt: bool,
}

impl TopicSink {
    pub(crate) fn new(path: PathBuf, log: TopicLog, router: Router) -> Self {
        Self { path, log, router, turn: AtomicUsize::new(RandomState::new().hash_one(()) as usize) }
    }

    pub(super) fn begin(&self) -> TopicAppending<'_> {
        let partitions = self.log.partitions();
        let has_leaders = partitions.iter().any(|(_, has_leader)| *has_leader);
        let available = partitions.iter().filter(|(_, has_leader)| *has_leader == has_leaders);
        TopicAppending {
            sink: self,
            routes: self.router.among(&self.log.topic, partitions.iter().map(|(id, _)| *id).collect()),
            available: available.map(|(id, _)| *id).collect(),
            sticky: (0, 0),
            packer: Packer::new(&self.log.config),
            chosen: Vec::new(),
            is_in_doubt: false,
        }
    }
}

impl TopicAppending<'_> {
    /// Adds a record, if the topic will take it.
    pub(super) fn push(&mut self, record: &NewRecord<'_>, origin: Origin<'_>) -> Result<(), AppendError> {
        let config = &self.sink.log.config;
        if config.needs_keys && record.key.is_none() {
            return Err(AppendError::NoKey);
        }
        let limit = config.max_batch_bytes();
        if !fits_alone(record, config.compression, limit) {
            return Err(AppendError::TooLarge { limit });
        }
        let chosen = self.routes.choose(record.key, origin);
        self.is_in_doubt |= chosen.is_err();
        let partition = match chosen.map_err(|doubt| AppendError::NoPartition { doubt })? {
            Some(partition) => partition,
            None => self.spread(record.value.map_or(0, <[u8]>::len) + 1)?,
        };
        let pushed = self.packer.push(partition, |batch, most| batch.push(record, most));
        pushed.map_err(|error| disk::failed(&self.sink.path, "compress", error))?;
        self.chosen.push(partition);
        Ok(())
    }

    fn spread(&mut self, len: usize) -> Result<PartitionId, AppendError> {
        if self.sticky.1 == 0 {
            let index = self.sink.turn.fetch_add(1, Ordering::Relaxed).checked_rem(self.available.len());
            let next = index.and_then(|index| self.available.get(index));
            self.sticky =
                (*next.ok_or_else(|| AppendError::Gone { path: self.sink.path.clone() })?, STICKY_BYTES);
        }
        self.sticky.1 = self.sticky.1.saturating_sub(len);
        Ok(self.sticky.0)
    }

    /// Stores the records. Returns how many of the first ones are in the log, and any error.
    ///
    /// After a doubt about a partition it stores nothing, so that the user can repeat the input with another option.
    pub(super) fn finish(mut self) -> (u64, Result<(), AppendError>) {
        if self.is_in_doubt || self.chosen.is_empty() {
            return (0, Ok(()));
        }
        let (log, empty) = (&self.sink.log, self.packer.empty_copy());
        let mut records = std::mem::replace(&mut self.packer, empty);
        let stored = match (log.queue(), &log.backlog) {
            (Some(queue), Some(backlog)) => match queue.store_later(records, backlog) {
                Ok(()) => Stored::default(),
                Err(error) => Stored::failed(error),
            },
            (Some(queue), None) => queue.store(records, None),
            (None, _) => match records.take() {
                Ok(load) => log.store(load),
                Err(error) => Stored::failed(disk::failed(&self.sink.path, "compress", error).into()),
            },
        };
        self.outcome(stored)
    }

    fn outcome(&self, Stored { partitions, error, .. }: Stored) -> (u64, Result<(), AppendError>) {
        let Some(cause) = error else { return (self.chosen.len() as u64, Ok(())) };
        let (mut missing, mut in_doubt, mut seen) = (Vec::new(), Vec::new(), BTreeMap::new());
        for (index, partition) in (0_u64..).zip(&self.chosen) {
            let count: &mut u64 = seen.entry(partition).or_default();
            let part = partitions.get(partition).copied().unwrap_or_default();
            *count += 1;
            match *count {
                count if count <= part.records => {}
                count if count <= part.records + part.in_doubt => in_doubt.push(index),
                _ => missing.push(index),
            }
        }
        let all = self.chosen.len() as u64;
        let first = missing.first().into_iter().chain(in_doubt.first()).min().copied().unwrap_or(all);
        if first + missing.len() as u64 == all && in_doubt.is_empty() {
            return (first, Err(cause));
        }
        (first, Err(AppendError::Partly { cause: Box::new(cause), missing, in_doubt }))
    }
}
