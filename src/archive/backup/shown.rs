//! The logs that a reader of a backup sees.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use crate::archive::backup::history::summaries::Summaries;
use crate::archive::backup::inventory::{Inventory, LogId, SavedSegment, starts};
use crate::archive::backup::manifest::Run;
use crate::archive::backup::rebuilding::Copies;
use crate::archive::backup::store::Store;
use crate::archive::backup::topics::Topics;
use crate::log::LogError;
use crate::log::transactions::outcomes::TransactionOutcomes;
use crate::log::wanted::Chosen;
use crate::units::{Offset, TopicPartition};

/// Inventories of this size cost less than the round trip for the index of the summaries.
const SMALL_INVENTORY_BYTES: u64 = 64 << 10;

#[derive(Debug, Default)]
pub(in crate::archive) struct ShownLogs {
    pub(in crate::archive) logs: BTreeMap<TopicPartition, ShownLog>,
    /// The texts for each reader of a topic. It has an entry for each topic that is shown.
    pub(in crate::archive) warnings: BTreeMap<String, Vec<String>>,
    /// The reason why any topic may lack records.
    pub(in crate::archive) fault: Option<String>,
}

#[derive(Debug, Default)]
pub(in crate::archive) struct ShownLog {
    /// In the order of their base offsets.
    pub(in crate::archive) segments: Arc<[ShownSegment]>,
    /// `None` if only a scan can tell.
    pub(in crate::archive) outcomes: Option<TransactionOutcomes>,
}

#[derive(Debug)]
pub(crate) struct ShownSegment {
    pub(crate) base: Offset,
    /// The file that has the records. Its aborted transactions are left out.
    pub(crate) saved: SavedSegment,
    /// `None` for the file as it is.
    pub(in crate::archive) part: Option<Box<Part>>,
}

#[derive(Debug)]
pub(in crate::archive) enum Part {
    /// The whole file, which other runs can replace if it is corrupt.
    Replaceable(Copies),
    Positions(Range<u64>),
    /// A part of a batch.
    Made(Vec<u8>),
}

impl ShownLogs {
    pub(super) fn of_run(
        store: &Store,
        run: &Run,
        topics: &Topics,
        chosen: Chosen<'_>,
    ) -> Result<Self, LogError> {
        let topics = topics.current.iter().filter(|(name, _)| chosen.has(name));
        let needed = starts(topics.clone());
        let lists = &run.contents.inventories;
        // A summary may know segments that the run has lost with an inventory.
        let is_sound = topics.clone().flat_map(|(_, topic)| topic.logs.values()).all(|log| !log.lacks_files);
        let is_large = lists.iter().map(|list| list.bytes).sum::<u64>() > SMALL_INVENTORY_BYTES;
        let summarised = (chosen != Chosen::All && is_sound && is_large)
            .then(|| Summaries::segments_of(store, run, chosen, &needed))
            .flatten();
        let inventory = summarised.map_or_else(|| Inventory::read(store, lists, &needed), Ok)?;
        let mut shown = Self::default();
        for (name, topic) in topics {
            shown.warnings.insert(name.clone(), Vec::new());
            for (partition, log) in &topic.logs {
                let saved = inventory.of(&LogId::new(name, *partition, log));
                let segments = saved.iter().map(|one| ShownSegment::new(one.name.base, one, None)).collect();
                let partition = TopicPartition { topic: name.clone(), partition: *partition };
                shown.logs.insert(partition, ShownLog { segments, outcomes: log.outcomes(saved) });
            }
        }
        Ok(shown)
    }
}

impl ShownSegment {
    pub(super) fn new(base: Offset, segment: &SavedSegment, part: Option<Part>) -> Self {
        Self { base, saved: SavedSegment { aborted: Vec::new(), ..*segment }, part: part.map(Box::new) }
    }

    /// Whether it shows all of its file.
    pub(crate) fn is_whole(&self) -> bool {
        matches!(self.part.as_deref(), None | Some(Part::Replaceable(_)))
    }
}
