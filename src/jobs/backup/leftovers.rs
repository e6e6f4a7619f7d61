//! The files of shards and of earlier attempts at a run. They lie in its directory, since a run that has died leaves its number to the next.

use std::collections::HashMap;
use std::ops::ControlFlow;

use super::journal::{self, Entry};
use crate::archive::backup::inventory::SavedSegment;
use crate::archive::backup::names::{self, RunNumber, SegmentName};
use crate::archive::backup::store::Store;
use crate::archive::backup::topics::Log;
use crate::archive::backup::transactions::events_in;
use crate::jobs::observer::Observer;
use crate::log::LogError;
use crate::log::transactions::events::TxnEvents;
use crate::reader::plan::count;
use crate::threads::side_by_side::Crew;
use crate::units::{Offset, ProducerId, Timestamp, TopicPartition};

/// Each thread has one segment in memory.
const CREW: Crew = Crew::of(8);

#[derive(Debug, Default)]
pub(super) struct Leftovers {
    /// By the name of their partition's directory.
    partitions: HashMap<String, Partition>,
    drafts: Vec<String>,
}

#[derive(Debug, Default)]
struct Partition {
    /// In the order of their offsets.
    segments: Vec<(SavedSegment, Transactions)>,
    /// [`Entry::begun`], by the `random` in the names of a writer's segments.
    begun: HashMap<u32, (Timestamp, u64)>,
}

/// The effect of a segment on the transactions of its log.
#[derive(Debug)]
enum Transactions {
    /// From the journal: the transactions that are open at the end of the segment.
    Open(Option<Vec<(ProducerId, Offset)>>),
    /// `None` if the segment can't be read, or was not read yet.
    Events(Option<Box<TxnEvents>>),
}

impl Leftovers {
    /// `is_wanted` gets the name of a partition's directory.
    pub(super) fn find(
        store: &Store,
        run: RunNumber,
        is_wanted: impl Fn(&str) -> bool,
        observer: Observer<'_>,
    ) -> Result<Self, LogError> {
        let mut found = Self::default();
        let mut journals = Vec::new();
        store.list(&names::directory(run), &mut |key, file| {
            match key.split('/').collect::<Vec<_>>()[..] {
                [_, _, name] if name.starts_with(names::DRAFT) => found.drafts.push(key.to_owned()),
                [_, _, name] if name.starts_with(names::JOURNAL) => journals.push(key.to_owned()),
                [_, _, partition, name] if is_wanted(partition) => {
                    if let Ok(name) = SegmentName::try_from(name.to_owned()) {
                        let segment =
                            SavedSegment { run, name, bytes: file.bytes, aborted: Vec::new(), facts: None };
                        let events = (!name.has_transactions).then(Box::default);
                        let own = found.partitions.entry(partition.to_owned()).or_default();
                        own.segments.push((segment, Transactions::Events(events)));
                    }
                }
                _ => {}
            }
            ControlFlow::Continue(())
        })?;
        for Partition { segments, .. } in found.partitions.values_mut() {
            segments.sort_by_key(|(segment, _)| segment.name.base);
        }
        Crew::FOR_REQUESTS.each(
            &journals,
            |path| journal::read(store, path),
            |entries| entries.map(|entries| found.describe(entries)),
        )?;
        found.read_transactions(store, observer)?;
        Ok(found)
    }

    fn describe(&mut self, entries: journal::Entries) {
        for (partition, entries) in entries {
            self.partitions
                .entry(partition)
                .and_modify(|own| entries.into_iter().for_each(|entry| own.describe(entry)));
        }
    }

    /// Reads the segments that have transactions and no entry in a journal, since their names don't tell the outcomes.
    fn read_transactions(&mut self, store: &Store, observer: Observer<'_>) -> Result<(), LogError> {
        let mut unread = Vec::new();
        for (partition, Partition { segments, .. }) in &mut self.partitions {
            let own = segments.iter_mut().filter(|(_, known)| matches!(known, Transactions::Events(None)));
            unread.extend(own.map(|(segment, known)| (partition, &*segment, known)));
        }
        let offsets_of = |segment: &SavedSegment| count(&(segment.name.base..segment.name.end));
        observer.begin("taking over", unread.iter().map(|(_, segment, _)| offsets_of(segment)).sum());
        let crew = Crew { threads: CREW.threads.min(unread.len()), ..CREW };
        let mut unread = unread.into_iter();
        let read = |(): &mut (), (partition, segment, known): (&String, &SavedSegment, &mut Transactions)| {
            let events = events_in(store, &segment.file(partition), segment.name.base)?;
            *known = Transactions::Events(events.map(Box::new));
            observer.advance(offsets_of(segment));
            Ok(())
        };
        crew.in_order(|| (), |()| unread.next(), read, |result| result)
    }

    /// Adds the segments that go on from a log without a gap, as far towards the offset `end` as any do. Returns them.
    pub(super) fn extend(&self, partition: &TopicPartition, log: &mut Log, end: Offset) -> Vec<SavedSegment> {
        let Some(own) = self.partitions.get(&partition.to_string()) else { return Vec::new() };
        let mut added = Vec::new();
        for (segment, transactions) in own.longest_chain(log, end) {
            added.push(match transactions {
                Transactions::Events(events) => {
                    log.add(segment, events.as_deref().unwrap_or(&TxnEvents::default()))
                }
                Transactions::Open(open) => {
                    log.open_transactions.clone_from(open);
                    log.move_end(&segment.name, segment.bytes);
                    segment.clone()
                }
            });
        }
        added
    }

    /// Returns [`Entry::begun`] for the log that ends with this segment, if a journal has it.
    pub(super) fn begun(&self, partition: &TopicPartition, last: &SavedSegment) -> Option<(Timestamp, u64)> {
        self.partitions.get(&partition.to_string())?.begun.get(&last.name.random).copied()
    }

    /// Removes the files that were never finished. After the commit, no writer has a use for them.
    pub(super) fn remove_drafts(&self, store: &Store) {
        for error in self.drafts.iter().filter_map(|key| store.delete(key).err()) {
            tracing::warn!("{error}");
        }
    }
}

impl Partition {
    fn describe(&mut self, Entry { segment, open_transactions, begun }: Entry) {
        self.begun.extend(begun.map(|begun| (segment.name.random, begun)));
        let first = self.segments.partition_point(|(listed, _)| listed.name.base < segment.name.base);
        let mut rivals =
            self.segments[first..].iter_mut().take_while(|(listed, _)| listed.name.base == segment.name.base);
        if let Some(listed) =
            rivals.find(|(listed, _)| listed.name == segment.name && listed.bytes == segment.bytes)
        {
            *listed = (segment, Transactions::Open(open_transactions));
        }
    }

    /// Several attempts may have begun at the same place, and all but one may have been given up.
    fn longest_chain(&self, log: &Log, end: Offset) -> Vec<&(SavedSegment, Transactions)> {
        // The indexes of the segments that go on from the log, by their ends.
        let mut reached: HashMap<Offset, Vec<usize>> = HashMap::new();
        let mut before: HashMap<usize, usize> = HashMap::new();
        for (index, (SavedSegment { name, bytes, .. }, transactions)) in self.segments.iter().enumerate() {
            if name.end > end || matches!(transactions, Transactions::Events(None)) {
                continue;
            }
            let follows = |link| {
                [link, names::doubted(link)].into_iter().any(|link| name.linked(link, *bytes) == *name)
            };
            let mut candidates = reached.get(&name.base).into_iter().flatten().copied();
            let previous = candidates.find(|previous| follows(self.segments[*previous].0.name.link));
            // A first segment may begin before the log's start, which retention moves.
            let may_be_first = name.base == log.end || log.last_batch.is_none() && name.base < log.end;
            if previous.is_some() || may_be_first && follows(log.link) {
                before.extend(previous.map(|previous| (index, previous)));
                reached.entry(name.end).or_default().push(index);
            }
        }
        let last = reached.into_iter().max_by_key(|(end, _)| *end).and_then(|(_, all)| all.first().copied());
        let indexes = std::iter::successors(last, |index| before.get(index).copied());
        let mut chain = Vec::from_iter(indexes.map(|index| &self.segments[index]));
        chain.reverse();
        chain
    }
}
