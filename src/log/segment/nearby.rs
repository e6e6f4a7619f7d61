//! Finds a place near an offset, so that a look-up doesn't read a segment from its start.
//!
//! The offset index tells the place. It is only a hint: the batches that its entries name are checked before a scan starts there. A wrong
//! entry costs time, but never hides a batch.

use zerocopy::FromBytes;

use crate::format::batch::{Decoder, PREFIX_LEN, Prefix};
use crate::format::index::{OFFSET_ENTRY_LEN, StoredOffsetEntry};
use crate::format::names::{FileType, TieredType};
use crate::log::LogError;
use crate::log::batches::scan::{Scanner, Start, Step};
use crate::log::segment::beside::beside;
use crate::log::segment::{LogFile, Segment};
use crate::storage::files::{self, ReadAt, tiered};
use crate::units::{Offset, Position, Timestamp};

/// Kafka's default of `index.interval.bytes`.
const DEFAULT_INTERVAL_BYTES: u64 = 4096;

/// An entry of an offset index. Its offset is the first or the last one of the batch at `position`, or the last one of several batches
/// that were appended together. In each case the batch begins above the previous entry's offset.
#[derive(Debug, Clone, Copy)]
pub(super) struct IndexHint {
    position: Position,
    /// Relative to the segment's base.
    offset: i64,
    /// The offset of the previous entry.
    above: i64,
}

/// Two consecutive entries of an offset index. A scan starts at the first one, because only the batch before it shows whether the
/// second one's batch is in its place.
type Neighbours = (IndexHint, IndexHint);

impl Segment {
    /// Returns a place from which a scan finds the batch with the offset `target`. A usable offset index makes it a near one. The index is
    /// only a hint: a wrong entry costs time, but never hides a batch.
    ///
    /// # Errors
    /// If the segment can't be opened or read, see [`Self::open`].
    pub fn start_near(&self, target: Offset) -> Result<Start, LogError> {
        Ok(self.scan_near(target)?.at())
    }

    /// Returns a place about `distance` bytes behind the batch with `offset`, in a segment without an index. It follows the lengths of
    /// the batches from `from` on, and checks the last two as it would an index's entries. `None` if the segment ends before, or at a fault.
    pub(crate) fn start_by_lengths(&self, from: Position, offset: Offset, distance: u64) -> Option<Start> {
        const WINDOW_BYTES: usize = 128 << 10;
        /// Copying a shorter batch is cheaper than a system call for the next prefix.
        const SHORT_BATCH_BYTES: usize = 4 << 10;
        let (file, _) = self.open().ok()?;
        let (mut window, mut window_at, mut last_len) = (Vec::new(), 0, usize::MAX);
        let (mut position, mut left, mut before) = (from.0, distance, None::<IndexHint>);
        loop {
            if position + PREFIX_LEN as u64 > window_at + window.len() as u64 {
                window.resize(if last_len < SHORT_BATCH_BYTES { WINDOW_BYTES } else { PREFIX_LEN }, 0);
                let read = files::read_full(&file, &mut window, position).ok()?;
                window.truncate(read);
                window_at = position;
            }
            let prefix = Prefix::read(window.get((position - window_at) as usize..)?)?;
            let above = before.map_or(-1, |before| before.offset);
            let relative = prefix.offset.0.checked_sub(self.base.0).filter(|relative| *relative > above)?;
            let hint = IndexHint { position: Position(position), offset: relative, above };
            if left == 0 {
                let (scanner, timestamp) =
                    self.scan_behind(Some((before?, hint)), |next| next > offset).ok()?;
                return timestamp.map(|_| scanner.at());
            }
            last_len = prefix.entry_len()?;
            left = left.saturating_sub(if prefix.offset >= offset { last_len as u64 } else { 0 });
            (position, before) = (position + last_len as u64, Some(hint));
        }
    }

    /// Whether the listing shows an offset index. This reads nothing.
    pub(crate) fn has_listed_index(&self) -> bool {
        let [indexes, manifest] =
            [TieredType::Indexes, TieredType::RsmManifest].map(|of| tiered::beside(&self.path, of));
        files::is_file(&beside(&self.path, FileType::OffsetIndex))
            || files::is_file(&indexes) && files::is_file(&manifest)
    }

    /// Returns a scanner at [`Self::start_near`].
    ///
    /// # Errors
    /// If the segment can't be opened or read, see [`Self::open`].
    pub fn scan_near(&self, target: Offset) -> Result<Scanner<LogFile>, LogError> {
        if let Some(position) = self.position_in_run(target) {
            let mut scanner = self.scan(self.start())?;
            scanner.go_to(Start { position, ..self.start() });
            let step = scanner.step().map_err(|error| self.error(error))?;
            if matches!(step, Step::Batch { batch, .. } if batch.header.last_offset < target) {
                return Ok(scanner);
            }
        }
        Ok(self.scan_behind(self.index_floor(target), |next| next <= target)?.0)
    }

    /// Asks a live cluster for the position of a batch before `target`.
    fn position_in_run(&self, target: Offset) -> Option<Position> {
        self.shared.source.live().filter(|_| target > self.base)?.position_before(self, target)
    }

    /// Returns the start of a batch at least `distance` bytes before `offset`, or before the end.
    ///
    /// # Errors
    /// If the segment can't be opened or read, see [`Self::open`].
    pub fn start_before(&self, offset: Offset, distance: u64) -> Result<Start, LogError> {
        let fits = |next: Offset| next <= offset;
        let end = match self.index_floor(offset).filter(|_| offset < self.next_segment_offset()) {
            Some(near) => self.scan_behind(Some(near), fits)?.0.at().position,
            None => self.end()?.position,
        };
        let indexed = self.index_floor_position(end.0.saturating_sub(distance));
        Ok(self.scan_behind(indexed, fits)?.0.at())
    }

    /// Returns a scanner that begins after the first entry's batch, and that batch's largest timestamp. It begins at the segment's start if
    /// one of both entries points to no sound batch, or the offset after the first one doesn't pass `fits`.
    fn scan_behind(
        &self,
        indexed: Option<Neighbours>,
        fits: impl Fn(Offset) -> bool,
    ) -> Result<(Scanner<LogFile>, Option<Timestamp>), LogError> {
        let mut scanner = self.scan(self.start())?;
        if let Some((first, second)) = indexed {
            let timestamp = self.step_behind(&mut scanner, &first)?;
            let behind = scanner.at();
            let fits = timestamp.is_some() && fits(behind.expected);
            if fits && self.step_behind(&mut scanner, &second)?.is_some() {
                scanner.go_to(behind);
                return Ok((scanner, timestamp));
            }
            scanner.go_to(self.start());
        }
        Ok((scanner, None))
    }

    /// Moves a scanner past the batch of an index entry, and returns that batch's largest timestamp. `None` if no sound batch begins there,
    /// or its first offset doesn't fit the entry and the previous one.
    pub(super) fn step_behind(
        &self,
        scanner: &mut Scanner<LogFile>,
        indexed: &IndexHint,
    ) -> Result<Option<Timestamp>, LogError> {
        scanner.go_to(Start { position: indexed.position, ..self.start() });
        let is_there = |first: Offset| {
            let relative = first.0.saturating_sub(self.base.0);
            relative > indexed.above && relative <= indexed.offset
        };
        Ok(match scanner.step().map_err(|error| self.error(error))? {
            Step::Batch { position, batch } if position == indexed.position => {
                let first = batch.first_offset(&mut Decoder::default(), &self.limits());
                first.is_some_and(is_there).then_some(batch.header.max_timestamp)
            }
            _ => None,
        })
    }

    /// Returns a place near the end, and the largest timestamp of the batch before it.
    pub(super) fn last_indexed(&self) -> Result<(Start, Option<Timestamp>), LogError> {
        let last = self.index_floor(Offset(i64::MAX));
        let (scanner, timestamp) = self.scan_behind(last, |next| next > self.min_offset())?;
        Ok((scanner.at(), timestamp))
    }

    /// Returns a position shortly before `offset` by the index alone. It may be wrong.
    pub(in crate::log) fn indexed_position(&self, offset: Offset) -> Option<Position> {
        self.index_floor(offset).map(|(_, entry)| entry.position)
    }

    /// The last index entry whose offset is at most `target`, and the one before it.
    fn index_floor(&self, target: Offset) -> Option<Neighbours> {
        // A scan from the start needs no index, which in a bucket would take a request.
        let relative = Some(target.0.saturating_sub(self.base.0)).filter(|relative| *relative > 0)?;
        self.search_index(|entry_offset, _| entry_offset <= relative)
    }

    /// The index entry with the largest position that is at most `wanted`, and the one before it.
    fn index_floor_position(&self, wanted: u64) -> Option<Neighbours> {
        self.search_index(|_, position| position <= wanted)
    }

    /// Finds the last entry for which `before` holds, and the one before it, by binary search. `None` if the segment's start is as near.
    fn search_index(&self, before: impl Fn(i64, u64) -> bool) -> Option<Neighbours> {
        let (index, len) = self.open_beside(FileType::OffsetIndex)?;
        let mut index = IndexReader::new(&index, len);
        // The first entry has no previous one that it could be checked against.
        let count = Some(self.count_entries(&mut index, before)).filter(|count| *count > 2)?;
        Some((index.hint(count - 2)?, index.hint(count - 1)?))
    }

    /// Returns the number of leading entries for which `before` holds.
    pub(super) fn count_entries(
        &self,
        index: &mut IndexReader<'_, impl ReadAt>,
        before: impl Fn(i64, u64) -> bool,
    ) -> u64 {
        let entries = index.slots;
        let (mut low, mut high) = (0, entries);
        // A preallocated index has more slots than a log of this size fills by default. In a bucket, each visit to them is a request.
        let usual = self.len / DEFAULT_INTERVAL_BYTES + 1;
        if self.is_fetched()
            && usual < entries
            && index.entry(usual).is_some_and(|(_, position)| position == 0)
        {
            high = usual;
        }
        while low < high {
            let middle = low + (high - low) / 2;
            match index.entry(middle) {
                // Unused slots of a preallocated index are zeros.
                Some((offset, position)) if position > 0 && before(offset, position) => low = middle + 1,
                _ => high = middle,
            }
        }
        low
    }
}

/// Reads index entries a page at a time, because the last steps of a binary search need neighbours.
pub(super) struct IndexReader<'a, T> {
    file: &'a T,
    slots: u64,
    /// The number of the first entry in `bytes`.
    first: u64,
    bytes: Vec<u8>,
}

impl<'a, T: ReadAt> IndexReader<'a, T> {
    /// Entries in a page of 4096 bytes.
    const AROUND: u64 = 512;

    pub(super) const fn new(file: &'a T, len: u64) -> Self {
        Self { file, slots: len / OFFSET_ENTRY_LEN as u64, first: 0, bytes: Vec::new() }
    }

    pub(super) fn hint(&mut self, number: u64) -> Option<IndexHint> {
        let above = number.checked_sub(1).map_or(Some(-1), |previous| Some(self.entry(previous)?.0))?;
        let (offset, position) = self.entry(number)?;
        Some(IndexHint { position: Position(position), offset, above })
    }

    /// The relative offset and the position of an entry; `None` if there is no such entry, or its position is negative.
    pub(super) fn entry(&mut self, number: u64) -> Option<(i64, u64)> {
        if self.known(number).is_none() {
            self.first = number.saturating_sub(Self::AROUND / 2);
            self.bytes.resize(Self::AROUND as usize * OFFSET_ENTRY_LEN, 0);
            let from = self.first * OFFSET_ENTRY_LEN as u64;
            let read = files::read_full(self.file, &mut self.bytes, from).unwrap_or(0);
            self.bytes.truncate(read);
        }
        let entry = StoredOffsetEntry::read_from_bytes(self.known(number)?).ok()?;
        Some((i64::from(entry.relative_offset()), u64::try_from(entry.position()).ok()?))
    }

    fn known(&self, number: u64) -> Option<&[u8]> {
        let at = usize::try_from(number.checked_sub(self.first)?).ok()?.checked_mul(OFFSET_ENTRY_LEN)?;
        self.bytes.get(at..at.checked_add(OFFSET_ENTRY_LEN)?)
    }
}
