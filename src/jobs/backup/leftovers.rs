//! The files of earlier attempts at a run. They lie in its directory, since a run that has died leaves its number to the next.

use std::collections::HashMap;
use std::ops::ControlFlow;

use crate::log::LogError;
use crate::log::backup::inventory::SavedSegment;
use crate::log::backup::names::{self, RunNumber, SegmentName};
use crate::log::backup::store::Store;
use crate::log::backup::topics::Log;
use crate::units::{Offset, TopicPartition};

#[derive(Debug, Default)]
pub(super) struct Leftovers {
    /// By the name of their partition's directory, in the order of their offsets.
    segments: HashMap<String, Vec<SavedSegment>>,
    drafts: Vec<String>,
}

impl Leftovers {
    pub(super) fn find(store: &Store, run: RunNumber) -> Result<Self, LogError> {
        let mut found = Self::default();
        store.list(&names::directory(run), &mut |key, bytes| {
            match key.split('/').collect::<Vec<_>>()[..] {
                [_, _, name] if name.starts_with(names::DRAFT) => found.drafts.push(key.to_owned()),
                [_, _, partition, name] => {
                    let segment =
                        SegmentName::try_from(name.to_owned()).map(|name| SavedSegment { run, name, bytes });
                    found.segments.entry(partition.to_owned()).or_default().extend(segment);
                }
                _ => {}
            }
            ControlFlow::Continue(())
        })?;
        Ok(found)
    }

    /// Adds the segments that go on from a log without a gap, up to the offset `end`. Returns them.
    pub(super) fn extend(&self, partition: &TopicPartition, log: &mut Log, end: Offset) -> Vec<SavedSegment> {
        let mut added = Vec::new();
        for segment @ SavedSegment { name, bytes, .. } in
            self.segments.get(&partition.to_string()).into_iter().flatten()
        {
            // A first segment may begin before the log's start, which retention moves.
            let is_next = name.base == log.end || log.last_batch.is_none() && name.base < log.end;
            if is_next && name.end <= end && name.linked(log.link, *bytes) == *name {
                log.add(name, *bytes);
                added.push(*segment);
            }
        }
        added
    }

    /// Removes the files that were never finished. After the commit, no writer has a use for them.
    pub(super) fn remove_drafts(&self, store: &Store) {
        for error in self.drafts.iter().filter_map(|key| store.delete(key).err()) {
            tracing::warn!("{error}");
        }
    }
}
