//! The logs that a reader of a backup sees.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::log::LogError;
use crate::log::backup::inventory::{Inventory, LogId, SavedSegment, starts};
use crate::log::backup::manifest::{Contents, Document};
use crate::log::backup::rebuilding::Copies;
use crate::log::backup::store::Store;
use crate::log::backup::topics::Topics;
use crate::log::transactions::outcomes::TransactionOutcomes;
use crate::units::{Offset, Timestamp, TopicPartition};

#[derive(Debug, Default)]
pub(in crate::log) struct ShownLogs {
    pub(in crate::log) logs: BTreeMap<TopicPartition, ShownLog>,
    /// The texts for each reader of a topic.
    pub(in crate::log) warnings: BTreeMap<String, Vec<String>>,
    /// The reason why any topic may lack records.
    pub(in crate::log) fault: Option<String>,
}

#[derive(Debug, Default)]
pub(in crate::log) struct ShownLog {
    /// By their base offsets.
    pub(in crate::log) segments: BTreeMap<Offset, ShownSegment>,
    /// `None` if only a scan can tell.
    pub(in crate::log) outcomes: Option<TransactionOutcomes>,
}

#[derive(Debug)]
pub(in crate::log) enum ShownSegment {
    Stored {
        file: Document,
        positions: Range<u64>,
        /// The largest timestamp of the whole file, with its offset.
        newest: (Timestamp, Offset),
        copies: Option<Box<Copies>>,
    },
    /// A part of a batch.
    Made(Vec<u8>),
}

impl ShownLogs {
    pub(super) fn of_run(store: &Store, contents: &Contents, topics: &Topics) -> Result<Self, LogError> {
        let inventory = Inventory::read(store, &contents.inventories, &starts(topics.current.iter()))?;
        let mut shown = Self::default();
        for (name, topic) in &topics.current {
            for (partition, log) in &topic.logs {
                let id = LogId::new(name, *partition, log);
                let saved = inventory.of(&id);
                let segments = saved
                    .iter()
                    .map(|one| (one.name.base, ShownSegment::new(&id, one, 0..one.bytes)))
                    .collect();
                let partition = TopicPartition { topic: name.clone(), partition: *partition };
                shown.logs.insert(partition, ShownLog { segments, outcomes: log.outcomes(saved) });
            }
        }
        Ok(shown)
    }
}

impl ShownSegment {
    pub(super) fn new(log: &LogId, segment: &SavedSegment, positions: Range<u64>) -> Self {
        Self::Stored { file: log.file(segment), positions, newest: segment.name.newest, copies: None }
    }
}
