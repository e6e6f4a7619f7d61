//! Sorted entries of neighbouring segments, in memory or in a file.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use super::entry::{ENTRY_LEN, Entry, Order, order};
use super::sorted_file::{BLOCK_ENTRIES, Block, SortedFile, file_len};
use super::space::{KeySpace, Share};
use crate::log::segment::{Segment, SegmentUid};
use crate::units::Offset;

/// A segment from which a run has entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CoveredSegment {
    pub(super) uid: SegmentUid,
    pub(super) base: Offset,
}

impl CoveredSegment {
    pub(super) fn of(segment: &Segment) -> Self {
        Self { uid: segment.uid, base: segment.base }
    }
}

/// Sorted entries of neighbouring segments.
#[derive(Debug)]
pub(super) struct Run {
    /// The segments, in order. The run of a cluster's log names none.
    pub(super) covers: Vec<CoveredSegment>,
    /// The path of the run's file, if it is saved in the cache.
    pub(super) saved_as: Option<PathBuf>,
    store: Store,
    _share: Share,
}

#[derive(Debug)]
enum Store {
    Memory(Vec<Entry>),
    File(SortedFile),
}

impl Run {
    /// A run in memory. `entries` must be sorted.
    pub(super) fn in_memory(space: &Arc<KeySpace>, covers: Vec<CoveredSegment>, entries: Vec<Entry>) -> Self {
        let share = Share::new(space, (entries.len() * ENTRY_LEN) as u64);
        Self { covers, saved_as: None, store: Store::Memory(entries), _share: share }
    }

    pub(super) fn in_file(
        space: &Arc<KeySpace>,
        covers: Vec<CoveredSegment>,
        file: SortedFile,
        saved_as: Option<PathBuf>,
    ) -> Self {
        let share = Share::new(space, file.memory());
        Self { covers, saved_as, store: Store::File(file), _share: share }
    }

    /// The entries, if they are in memory.
    pub(super) fn memory(&self) -> Option<&[Entry]> {
        match &self.store {
            Store::Memory(entries) => Some(entries),
            Store::File(_) => None,
        }
    }

    pub(super) fn len(&self) -> u64 {
        match &self.store {
            Store::Memory(entries) => entries.len() as u64,
            Store::File(file) => file.len(),
        }
    }

    /// Deletes the run from the cache. It stays readable.
    pub(super) fn remove_file(&self) {
        self.saved_as.as_ref().inspect(|path| drop(std::fs::remove_file(path)));
    }

    pub(super) fn covers(&self, uid: SegmentUid) -> bool {
        self.covers.iter().any(|cover| cover.uid == uid)
    }

    fn lower_bound(&self, order: Order) -> io::Result<u64> {
        match &self.store {
            Store::Memory(entries) => Ok(entries.partition_point(|entry| entry.order() < order) as u64),
            Store::File(file) => file.lower_bound(order),
        }
    }

    /// The last entry with this hash below `offset`.
    pub(super) fn last_before(&self, hash: u64, offset: Offset) -> io::Result<Option<Entry>> {
        let Some(index) = self.lower_bound(order(hash, offset))?.checked_sub(1) else { return Ok(None) };
        Ok(self.entry(index)?.filter(|entry| entry.hash() == hash))
    }

    /// The first entry with this hash at or above `offset`.
    pub(super) fn first_from(&self, hash: u64, offset: Offset) -> io::Result<Option<Entry>> {
        let index = self.lower_bound(order(hash, offset))?;
        Ok(self.entry(index)?.filter(|entry| entry.hash() == hash))
    }

    fn entry(&self, index: u64) -> io::Result<Option<Entry>> {
        match &self.store {
            Store::Memory(entries) => Ok(entries.get(to_index(index)).copied()),
            Store::File(file) if index >= file.len() => Ok(None),
            Store::File(file) => {
                let block = file.block(index / BLOCK_ENTRIES as u64)?;
                Ok(block.entries().get(to_index(index) % BLOCK_ENTRIES).copied())
            }
        }
    }
}

/// Returns the bytes that these runs take in the cache.
pub(super) fn saved_len<'a>(runs: impl IntoIterator<Item = &'a Arc<Run>>) -> u64 {
    runs.into_iter().filter(|run| run.saved_as.is_some()).map(|run| file_len(run.len())).sum()
}

fn to_index(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

/// Reads a run in order.
#[derive(Debug)]
struct Cursor {
    run: Arc<Run>,
    next: u64,
    /// The current block of a file, and the index of the next entry in it.
    block: Option<(Block, usize)>,
}

impl Cursor {
    fn next(&mut self) -> io::Result<Option<Entry>> {
        let file = match &self.run.store {
            Store::Memory(entries) => {
                let entry = entries.get(to_index(self.next)).copied();
                self.next += 1;
                return Ok(entry);
            }
            Store::File(file) => file,
        };
        if let Some((block, within)) = &mut self.block
            && let Some(entry) = block.entries().get(*within)
        {
            *within += 1;
            self.next += 1;
            return Ok(Some(*entry));
        }
        if self.next >= file.len() {
            return Ok(None);
        }
        let block = file.block(self.next / BLOCK_ENTRIES as u64)?;
        let within = to_index(self.next % BLOCK_ENTRIES as u64);
        let entry = block.entries().get(within).copied();
        self.block = Some((block, within + 1));
        self.next += 1;
        Ok(entry)
    }
}

/// Iterates over the entries of several runs, in order.
#[derive(Debug)]
pub(crate) struct Merged {
    cursors: Vec<Cursor>,
    /// The next entry of each run.
    heads: Vec<Option<Entry>>,
    order: BinaryHeap<Reverse<(Order, usize)>>,
}

impl Merged {
    /// The entries of `runs` whose sort key is at least `from`.
    pub(super) fn new<'a>(runs: impl IntoIterator<Item = &'a Arc<Run>>, from: Order) -> io::Result<Self> {
        let mut merged = Self { cursors: Vec::new(), heads: Vec::new(), order: BinaryHeap::new() };
        for run in runs {
            let mut cursor = Cursor { run: run.clone(), next: run.lower_bound(from)?, block: None };
            let head = cursor.next()?;
            merged.order.extend(head.map(|entry| Reverse((entry.order(), merged.cursors.len()))));
            merged.heads.push(head);
            merged.cursors.push(cursor);
        }
        Ok(merged)
    }

    fn step(&mut self) -> io::Result<Option<Entry>> {
        let Some(mut first) = self.order.peek_mut() else { return Ok(None) };
        let number = first.0.1;
        let (Some(cursor), Some(head)) = (self.cursors.get_mut(number), self.heads.get_mut(number)) else {
            return Ok(None);
        };
        let following = cursor.next()?;
        match following {
            Some(entry) => first.0.0 = entry.order(),
            None => {
                PeekMut::pop(first);
            }
        }
        Ok(std::mem::replace(head, following))
    }
}

impl Iterator for Merged {
    type Item = io::Result<Entry>;

    fn next(&mut self) -> Option<Self::Item> {
        self.step().transpose()
    }
}
