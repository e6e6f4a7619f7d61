//! The files of earlier attempts at a run. They lie in its directory, since a run that has died leaves its number to the next.

use std::collections::HashMap;
use std::ops::ControlFlow;

use crate::jobs::observer::Observer;
use crate::log::LogError;
use crate::log::backup::inventory::SavedSegment;
use crate::log::backup::manifest::Document;
use crate::log::backup::names::{self, RunNumber, SegmentName};
use crate::log::backup::store::Store;
use crate::log::backup::topics::Log;
use crate::log::backup::transactions::events_in;
use crate::log::transactions::events::TxnEvents;
use crate::reader::plan::count;
use crate::threads::side_by_side::Crew;
use crate::units::{Offset, TopicPartition};

/// Each thread has one segment in memory.
const CREW: Crew = Crew::of(8);

#[derive(Debug, Default)]
pub(super) struct Leftovers {
    /// By the name of their partition's directory, in the order of their offsets.
    segments: HashMap<String, Vec<(SavedSegment, TxnEvents)>>,
    drafts: Vec<String>,
}

impl Leftovers {
    /// Reads the segments that have transactions, since their names don't tell the outcomes.
    pub(super) fn find(store: &Store, run: RunNumber, observer: Observer<'_>) -> Result<Self, LogError> {
        let mut found = Self::default();
        let mut listed = Vec::new();
        store.list(&names::directory(run), &mut |key, bytes| {
            match key.split('/').collect::<Vec<_>>()[..] {
                [_, _, name] if name.starts_with(names::DRAFT) => found.drafts.push(key.to_owned()),
                [_, _, partition, name] => {
                    if let Ok(name) = SegmentName::try_from(name.to_owned()) {
                        let file = Document { path: key.to_owned(), bytes, crc32c: name.crc32c };
                        listed.push((partition.to_owned(), name, file));
                    }
                }
                _ => {}
            }
            ControlFlow::Continue(())
        })?;
        let to_read =
            |name: &SegmentName| if name.has_transactions { count(&(name.base..name.end)) } else { 0 };
        observer.begin("taking over", listed.iter().map(|(_, name, _)| to_read(name)).sum());
        let read = |(partition, name, file): &(String, SegmentName, Document)| {
            let events = if name.has_transactions {
                events_in(store, file, name.base)?
            } else {
                Some(TxnEvents::default())
            };
            observer.advance(to_read(name));
            let segment = SavedSegment { run, name: *name, bytes: file.bytes, aborted: Vec::new() };
            Ok((partition.clone(), events.map(|events| (segment, events))))
        };
        CREW.each(&listed, read, |result| {
            result.map(|(partition, sound)| found.segments.entry(partition).or_default().extend(sound))
        })?;
        Ok(found)
    }

    /// Adds the segments that go on from a log without a gap, up to the offset `end`. Returns them.
    pub(super) fn extend(&self, partition: &TopicPartition, log: &mut Log, end: Offset) -> Vec<SavedSegment> {
        let mut added = Vec::new();
        for (segment @ SavedSegment { name, bytes, .. }, events) in
            self.segments.get(&partition.to_string()).into_iter().flatten()
        {
            // A first segment may begin before the log's start, which retention moves.
            let is_next = name.base == log.end || log.last_batch.is_none() && name.base < log.end;
            if is_next && name.end <= end && name.linked(log.link, *bytes) == *name {
                added.push(log.add(segment, events));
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
