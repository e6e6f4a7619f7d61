//! The places from which a read of a merged file can continue: the last readers, and checkpoints.
//!
//! Checkpoints make seeks cheap. They say for some positions of the file how far each partition was read. The more
//! partitions there are, the further apart they lie, so that their memory stays limited.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::units::Offset;
use crate::view::files::progress::Progress;
use crate::view::find::merged::reader::{Checkpoint, Reader};
use crate::view::find::merged::share::Share;

/// The initial distance between checkpoints in bytes of output: at least the first number, and the second one for each
/// partition.
const MIN_SPACING: u64 = 256 * 1024;
const SPACING_PER_PARTITION: u64 = 1024;
/// The largest number of checkpoints, and of the offsets in all of them. If there are more, every other checkpoint is
/// removed, and the distance between new ones doubles.
const MAX_CHECKPOINTS: usize = 2048;
const MAX_OFFSETS: usize = 1024 * 1024;
/// The number of readers whose state is kept. They may read different parts of the file.
const KEPT_READERS: usize = 4;
/// The number of rounds whose beginnings are kept.
const KEPT_ROUND_STARTS: usize = 32;

/// The known places of one file.
#[derive(Debug)]
pub(super) struct Positions {
    /// Sorted by position. The first one is at 0.
    checkpoints: Vec<Checkpoint>,
    spacing: u64,
    /// Where the latest rounds begin. Followers go on from there, even if retention has deleted the records before.
    round_starts: VecDeque<Checkpoint>,
    readers: Vec<Reader>,
}

impl Positions {
    /// Begins with the start of a file, where the partitions have these offsets.
    pub(super) fn new(starts: Arc<[Offset]>) -> Self {
        Self {
            spacing: MIN_SPACING.max(SPACING_PER_PARTITION * starts.len() as u64),
            checkpoints: vec![Checkpoint { at: 0, offsets: starts, round: 0 }],
            round_starts: VecDeque::new(),
            readers: Vec::new(),
        }
    }

    /// See [`Merged::is_near`](crate::view::find::merged::Merged::is_near).
    pub(super) fn is_near(&self, at: u64, distance: u64) -> bool {
        let merged = self.checkpoints.last().map_or(0, |last| last.at);
        let read = self.readers.iter().map(|reader| reader.at).max().unwrap_or(0);
        at <= merged.max(read).saturating_add(distance.max(self.spacing))
    }

    pub(super) fn progress(&self) -> Progress {
        let last = self.checkpoints.last();
        last.map(|last| Progress { len: last.at, next_offsets: last.offsets.to_vec() }).unwrap_or_default()
    }

    /// Returns a reader at or before position `at`, as close as possible. It continues either a kept reader
    /// or a checkpoint.
    pub(super) fn reader_at(&mut self, at: u64, shares: impl FnOnce() -> Arc<Vec<Arc<Share>>>) -> Reader {
        let index = self.checkpoints.partition_point(|checkpoint| checkpoint.at <= at).saturating_sub(1);
        let before = &self.checkpoints[index];
        let round_start = self.round_starts.iter().rfind(|start| start.at <= at);
        let checkpoint = round_start.filter(|start| start.at >= before.at).unwrap_or(before);
        let readers = self.readers.iter().enumerate();
        // A reader within a record is behind the checkpoint after that record.
        let near = readers
            .filter(|(_, reader)| reader.at >= checkpoint.at && reader.position() <= at)
            .max_by_key(|(_, reader)| reader.at);
        match near {
            Some((index, _)) => self.readers.remove(index),
            None => Reader::new(checkpoint, &shares()),
        }
    }

    /// Returns the next offset of each partition, if a kept reader stands between two records at position `at`.
    pub(super) fn offsets_at(&self, at: u64) -> Option<Arc<[Offset]>> {
        let reader = self.readers.iter().rfind(|reader| reader.at == at && reader.left.is_empty());
        reader.map(|reader| reader.checkpoint().offsets).or_else(|| (at == 0).then(Arc::default))
    }

    /// Returns the length of the rest of the record within which a kept reader stands at position `at`.
    pub(super) fn rest_at(&self, at: u64) -> usize {
        self.readers.iter().rfind(|reader| reader.position() == at).map_or(0, |reader| reader.left.len())
    }

    /// Keeps a reader for the next read.
    pub(super) fn keep(&mut self, reader: Reader) {
        self.readers.push(reader);
        if self.readers.len() > KEPT_READERS {
            self.readers.remove(0);
        }
    }

    /// Notes the place of a reader that is about to begin a round, if no other reader has come that far.
    pub(super) fn note_round_start(&mut self, reader: &Reader) {
        if reader.next_round <= self.round_starts.back().map_or(0, |last| last.round) {
            return;
        }
        if self.round_starts.len() == KEPT_ROUND_STARTS {
            self.round_starts.pop_front();
        }
        self.round_starts.push_back(reader.checkpoint());
    }

    /// Adds a checkpoint if the reader is far enough behind the last one.
    pub(super) fn add_checkpoint(&mut self, reader: &mut Reader) {
        let last = self.checkpoints.last().map_or(0, |last| last.at);
        reader.next_checkpoint = last.saturating_add(self.spacing);
        if reader.at < reader.next_checkpoint {
            return;
        }
        reader.next_checkpoint = reader.at.saturating_add(self.spacing);
        let checkpoint = reader.checkpoint();
        let most = MAX_CHECKPOINTS.min(MAX_OFFSETS / checkpoint.offsets.len().max(1));
        self.checkpoints.push(checkpoint);
        if self.checkpoints.len() > most {
            self.checkpoints = std::mem::take(&mut self.checkpoints).into_iter().step_by(2).collect();
            self.spacing = self.spacing.saturating_mul(2);
        }
    }
}
