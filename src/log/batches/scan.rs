//! Reads one segment batch after batch, and resumes after damage.
//!
//! The scanner accepts a batch if its length, magic and checksum are right **and** its offsets fit: above all previous ones, and below
//! the next segment. No checksum covers a batch's offset, so only the second rule finds damage there.
//!
//! After a bad entry, reading resumes at the entry that its length points to. If that one isn't sound either, the scanner searches
//! byte by byte for a sound batch. [`Tail`] lists the four ways in which a segment can end.
//!
//! If two neighbours have changed places, the scanner returns both in the order of their offsets, then the second one's bytes as damage.
//! It only does so if no offset is missing before, between and after them. Otherwise a damaged offset would look the same, and
//! the first batch is left out.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::format::batch::{Batch, BatchError, Decoder, Header, Limits, PREFIX_LEN, Prefix};
use crate::log::batches::resync::{BatchSpan, Lookahead};
use crate::log::batches::window::{CHUNK, Window};
use crate::storage::files::ReadAt;
use crate::units::{Offset, Position};

pub use crate::log::batches::start::{Context, Start};

mod skim;
mod tail;
pub(crate) mod too_large;

/// The most bytes for which a search computes checksums before it gives up: this many times the segment's size, and at
/// least [`SEARCH_BYTES`]. Only files made for the purpose reach this limit.
const SEARCH_FACTOR: u64 = 16;
const SEARCH_BYTES: u64 = 256 * 1024 * 1024;

/// One step through a segment.
#[derive(Debug)]
pub enum Step<'a> {
    /// A sound batch.
    Batch {
        /// Where the batch begins. Smaller than the previous position if two batches have changed places.
        position: Position,
        /// The batch, whose checksum has been verified.
        batch: Batch<'a>,
    },
    /// Damaged bytes that are followed by a sound batch.
    Damage(Damage),
    /// No sound batch follows.
    End(Tail),
}

/// Consecutive bytes that belong to no sound batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damage {
    /// The position of the first damaged byte.
    pub position: Position,
    /// The number of damaged bytes.
    pub len: u64,
    /// The fault of the entry at `position`.
    pub fault: Fault,
    /// The offset that was expected there.
    pub expected: Offset,
}

/// How a segment ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Tail {
    /// The file ends with its last batch.
    Clean,
    /// The file ends with an incomplete batch: torn, or still being written.
    Torn(Damage),
    /// The file ends with zeros: preallocated space, or data lost in a power failure.
    Zero(Damage),
    /// The file ends with other damaged bytes.
    Bad(Damage),
}

/// Why an entry is not a sound batch in its place.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The entry is longer than the rest of the file.
    #[error("the batch needs {need} bytes, but the file has only {left} left")]
    Torn {
        /// The length that the entry needs, in bytes.
        need: u64,
        /// The number of bytes up to the end of the file.
        left: u64,
    },
    /// The size field is too small for any entry.
    #[error("invalid batch size: {size} bytes")]
    Size {
        /// The size as stored.
        size: i32,
    },
    /// The entry exceeds the limit for one batch.
    #[error("the batch is too large: it has {size} bytes, more than max_batch_bytes = {limit}")]
    TooLarge {
        /// The entry's length in bytes.
        size: u64,
        /// The largest allowed length in bytes.
        limit: u64,
    },
    /// The entry's structure or checksum is wrong.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// Either this batch or the sound batches after it have wrong offsets.
    #[error(
        "offsets {first} to {last} are out of place: the valid batches after this one continue at {expected}"
    )]
    OutOfPlace {
        /// The batch's first offset.
        first: Offset,
        /// The batch's last offset.
        last: Offset,
        /// The smallest offset that fits here.
        expected: Offset,
    },
    /// The batch has changed places with the one before it, and was already returned.
    #[error(
        "offsets {first} to {last} changed places with the batch at position {front}, and are read before it"
    )]
    Swapped {
        /// The batch's first offset.
        first: Offset,
        /// The batch's last offset.
        last: Offset,
        /// The position of the other batch.
        front: Position,
    },
    /// The batch's offsets are repeated, or belong to the next segment.
    #[error("offsets {first} to {last} don't fit here: expected {expected} or higher, and below {below}")]
    Order {
        /// The batch's first offset.
        first: Offset,
        /// The batch's last offset.
        last: Offset,
        /// The smallest offset that fits here.
        expected: Offset,
        /// The first offset of the next segment.
        below: Offset,
    },
}

/// The last batch that any scan of a file has returned. Shared by all scanners of the file.
pub type LastBatchRead = Mutex<Option<BatchHead>>;

/// Where a batch is, and its first bytes: if they have changed, the file was truncated or replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchHead {
    /// Where the batch begins.
    pub position: u64,
    /// Where the batch ends.
    pub end: u64,
    /// The first bytes, with the batch's offset, leader epoch and checksum.
    pub head: [u8; Self::LEN],
}

impl BatchHead {
    /// Enough bytes to include the checksum.
    pub const LEN: usize = 22;
}

/// Reads batches from the first `len` bytes of a file. Create a new scanner to read what was appended later.
#[derive(Debug)]
pub struct Scanner<F> {
    file: F,
    /// The batch with the highest position that was returned.
    last: Option<BatchHead>,
    /// Updated when the scanner is dropped.
    last_read: Option<Arc<LastBatchRead>>,
    len: u64,
    window: Window,
    at: Start,
    limits: Limits,
    /// The positions of a batch that was returned early, and of the one before it.
    swapped: Option<(u64, Position)>,
    /// Which of the next batches after damage belong where they are.
    lookahead: Lookahead,
    decoder: Decoder,
    /// Whether batches with the next segment's offsets are a clean end. The uploads to a tiered store overlap.
    pub(in crate::log) may_overlap: bool,
}

/// A sound entry's header and length.
type SoundEntry = (Header, usize);

/// The offsets of a sound entry.
struct Span {
    first: Offset,
    last: Offset,
    records: i64,
}

/// The next step, without a borrow of the window.
enum NextStep {
    Batch(u64, SoundEntry),
    /// The batch after the next one, which belongs before it.
    Swapped(u64, SoundEntry),
    Damage(Damage),
    End(Tail),
}

impl<F> Drop for Scanner<F> {
    fn drop(&mut self) {
        let (Some(last_read), Some(last)) = (&self.last_read, self.last) else { return };
        let mut known = last_read.lock();
        if known.is_none_or(|known| known.end < last.end) {
            *known = Some(last);
        }
    }
}

impl<F: ReadAt> Scanner<F> {
    /// A scanner of the first `len` bytes of `file`.
    pub fn new(file: F, len: u64, start: Start, limits: Limits) -> Self {
        Self {
            file,
            last: None,
            last_read: None,
            len,
            window: Window::default(),
            at: start,
            limits,
            swapped: None,
            lookahead: Lookahead::default(),
            decoder: Decoder::default(),
            may_overlap: false,
        }
    }

    /// Stores the last batch that was read in `last_read` when the scanner is dropped.
    #[must_use]
    pub fn noting(mut self, last_read: Arc<LastBatchRead>) -> Self {
        self.last_read = Some(last_read);
        self
    }

    /// Sizes the reads for a scan of about so many bytes.
    pub(crate) const fn expecting(mut self, bytes: u64) -> Self {
        self.window.expected_end = self.at.position.0.saturating_add(bytes);
        self
    }

    /// Continues at another place. Bytes in memory are kept.
    pub fn go_to(&mut self, start: Start) {
        self.at = start;
        self.swapped = None;
        self.lookahead = Lookahead::default();
    }

    /// Where the next step begins, and which offsets fit there.
    pub const fn at(&self) -> Start {
        self.at
    }

    /// Returns the next batch, damage or the end. At the end, further steps return the end again.
    ///
    /// # Errors
    /// If the file can't be read. Damage is a [`Step`], not an error.
    pub fn step(&mut self) -> io::Result<Step<'_>> {
        let next = self.find_next()?;
        Ok(self.take(next))
    }

    #[inline]
    fn take(&mut self, next: NextStep) -> Step<'_> {
        match next {
            NextStep::Batch(position, sound) => {
                self.at.position = Position(position + sound.1 as u64);
                self.emit(position, sound)
            }
            NextStep::Swapped(position, sound) => {
                self.swapped = Some((position, self.at.position));
                self.emit(position, sound)
            }
            NextStep::Damage(damage) => {
                self.at.position = damage.position.plus(damage.len);
                self.at.context.is_after_damage = true;
                Step::Damage(damage)
            }
            NextStep::End(tail) => Step::End(tail),
        }
    }

    /// Returns the sound batch at `position`, which is in memory.
    fn emit(&mut self, position: u64, (header, len): SoundEntry) -> Step<'_> {
        self.at.pass(&header);
        let bytes = self.window.get(position, len);
        let end = position + len as u64;
        if let Some(head) = bytes.first_chunk().filter(|_| self.last.is_none_or(|last| last.end < end)) {
            self.last = Some(BatchHead { position, end, head: *head });
        }
        Step::Batch { position: Position(position), batch: Batch { bytes, header } }
    }

    fn find_next(&mut self) -> io::Result<NextStep> {
        let position = self.at.position.0;
        if position >= self.len {
            return Ok(NextStep::End(Tail::Clean));
        }
        let mut sound = match self.sound_at(position)? {
            Ok(sound) => sound,
            Err(fault) => {
                let fault = self.or_swapped(position, fault);
                return self.resync(position, fault);
            }
        };
        let span = self.span(position, &sound);
        sound.0.last_offset = span.last;
        let (first, last, expected) = (span.first, span.last, self.at.expected);
        if first < expected {
            let fault = self.or_swapped(position, self.order_fault(first, last));
            return self.resync(position, fault);
        }
        let refuting = self.refuting(position, &sound, &span)?;
        if let Some((at, second)) = refuting
            && at == position + sound.1 as u64
            && self.is_swapped(at, &second, &span, &sound.0)?
        {
            self.window.need(&self.file, at, second.1)?;
            return Ok(NextStep::Swapped(at, second));
        }
        // Decisions about the batches after damage must not change on the way. Otherwise both of two conflicting batches could be left out.
        let is_unsure = first > expected && self.at.context.is_after_damage;
        let belongs = match is_unsure || self.lookahead.covers(position) {
            true => self.belongs_here(position)?,
            false => refuting.is_none(),
        };
        if !belongs {
            return self.resync(position, Fault::OutOfPlace { first, last, expected });
        }
        self.window.need(&self.file, position, sound.1)?;
        Ok(NextStep::Batch(position, sound))
    }

    /// Returns [`Fault::Swapped`] if the entry at `position` was already returned, else `fault`.
    fn or_swapped(&mut self, position: u64, fault: Fault) -> Fault {
        match (fault, self.swapped.take_if(|(at, _)| *at == position)) {
            (Fault::Order { first, last, .. }, Some((_, front))) => Fault::Swapped { first, last, front },
            (other, _) => other,
        }
    }

    /// Whether the sound batch at `position`, after damage and a gap in the offsets, belongs there. The batches after it decide.
    ///
    /// A disk may write a page to a wrong place. Its batches are sound, but their offsets are too high there. If they were accepted, all
    /// batches up to their true place would seem to repeat offsets.
    fn belongs_here(&mut self, position: u64) -> io::Result<bool> {
        if !self.lookahead.covers(position) {
            self.lookahead = self.look_ahead(position)?;
        }
        Ok(self.lookahead.holds(position))
    }

    fn look_ahead(&mut self, position: u64) -> io::Result<Lookahead> {
        let until = self.len.min(position.saturating_add(Lookahead::BYTES));
        let mut spans = Vec::new();
        let mut at = position;
        let mut in_sets = self.at.context.in_sets;
        while at < until && spans.len() < Lookahead::BATCHES {
            match self.sound_at(at)? {
                Ok(sound) => {
                    in_sets = sound.0.base_offset.is_none();
                    let first = self.span(at, &sound).first;
                    spans.push(BatchSpan {
                        position: at,
                        len: sound.1 as u64,
                        first,
                        last: sound.0.last_offset,
                    });
                    at += sound.1 as u64;
                }
                Err(_) => at = self.resumption(at, until, in_sets)?.unwrap_or(until),
            }
        }
        Ok(Lookahead::new(position, at, at >= self.len, &spans))
    }

    /// Returns the next sound batch if its offsets contradict this one's. Then this batch is the wrong one, because it doesn't begin at the
    /// expected offset, and no checksum covers its own.
    fn refuting(
        &mut self,
        position: u64,
        (header, len): &SoundEntry,
        span: &Span,
    ) -> io::Result<Option<(u64, SoundEntry)>> {
        let next = position + *len as u64;
        let is_full = header.last_offset.0.saturating_sub(span.first.0).saturating_add(1) == span.records;
        if self.len.saturating_sub(next) < PREFIX_LEN as u64 || span.first == self.at.expected && is_full {
            return Ok(None);
        }
        self.window.need(&self.file, next, PREFIX_LEN)?;
        let Some(prefix) = Prefix::read(self.window.get(next, PREFIX_LEN)) else { return Ok(None) };
        if prefix.magic == 2 && prefix.offset > header.last_offset {
            return Ok(None);
        }
        // Damaged and repeated batches prove nothing, so look for the first one after them that fits.
        let following = match self.sound_at(next)? {
            Ok(sound) => Some((next, sound)),
            Err(_) => match self.search(next, self.len, self.at.context.in_sets)? {
                Some(at) => self.sound_at(at)?.ok().map(|sound| (at, sound)),
                None => None,
            },
        };
        Ok(following.filter(|(at, sound)| self.span(*at, sound).first <= header.last_offset))
    }

    /// Whether the sound entry at `at` has changed places with the one before it. Both together must continue from the expected offset
    /// without a gap, and the batch after them must fit.
    fn is_swapped(&mut self, at: u64, later: &SoundEntry, span: &Span, first: &Header) -> io::Result<bool> {
        let fills =
            self.span(at, later).first == self.at.expected && later.0.last_offset.next() == span.first;
        let next = at + later.1 as u64;
        Ok(fills
            && match self.sound_at(next)? {
                Ok(sound) => self.span(next, &sound).first > first.last_offset,
                Err(_) => true,
            })
    }

    /// The offsets of the sound entry at `position`, which is in memory. A compressed message set has to be decoded for them.
    fn span(&mut self, position: u64, (header, len): &SoundEntry) -> Span {
        let last = header.last_offset;
        if let Some(first) = header.base_offset {
            return Span { first, last, records: header.record_count.map_or(0, i64::from) };
        }
        let batch = Batch { bytes: self.window.get(position, *len), header: *header };
        // Readers report a set that can't be decoded.
        let unknown = Span { first: last, last, records: 1 };
        let Ok(mut records) = batch.readable_records(&mut self.decoder, &self.limits) else { return unknown };
        let Some(Ok(first)) = records.next() else { return unknown };
        let mut span = Span { first: first.offset, last, records: 1 };
        for record in records.by_ref().map_while(Result::ok) {
            // A set with offset 0 (librdkafka's) counts its messages from there: it ends where the last of them is.
            span.last = span.last.max(record.offset);
            span.records += 1;
        }
        if let Some(bad) = records.bad_messages() {
            span.first = span.first.min(bad.offset);
            span.records += i64::from(bad.count);
        }
        span
    }

    /// Parses the entry at `position`. It is sound if its length, magic, checksum and offsets are right.
    fn sound_at(&mut self, position: u64) -> io::Result<Result<SoundEntry, Fault>> {
        let left = self.len.saturating_sub(position);
        if left < PREFIX_LEN as u64 {
            return Ok(Err(Fault::Torn { need: PREFIX_LEN as u64, left }));
        }
        self.window.need(&self.file, position, PREFIX_LEN)?;
        let Some(prefix) = Prefix::read(self.window.get(position, PREFIX_LEN)) else {
            return Ok(Err(Fault::Torn { need: PREFIX_LEN as u64, left }));
        };
        let Some(len) = prefix.entry_len() else { return Ok(Err(Fault::Size { size: prefix.size })) };
        if len as u64 > left {
            return Ok(Err(Fault::Torn { need: len as u64, left }));
        }
        if len > self.limits.max_batch_bytes {
            let limit = self.limits.max_batch_bytes as u64;
            return Ok(Err(Fault::TooLarge { size: len as u64, limit }));
        }
        self.window.need(&self.file, position, len + PREFIX_LEN)?;
        let header = match Batch::parse(self.window.get(position, len)) {
            Ok(batch) => batch.header,
            Err(error) => return Ok(Err(error.into())),
        };
        let first = header.first_known();
        if first < self.at.expected || header.last_offset >= self.at.next_segment_offset {
            return Ok(Err(self.order_fault(first, header.last_offset)));
        }
        Ok(Ok((header, len)))
    }

    fn order_fault(&self, first: Offset, last: Offset) -> Fault {
        Fault::Order { first, last, expected: self.at.expected, below: self.at.next_segment_offset }
    }

    /// Returns the damage at `position`, up to where reading resumes.
    fn resync(&mut self, position: u64, fault: Fault) -> io::Result<NextStep> {
        if self.may_overlap
            && self.at.expected >= self.at.next_segment_offset
            && matches!(fault, Fault::Order { .. })
        {
            return Ok(NextStep::End(Tail::Clean));
        }
        let resumes = self.resumption(position, self.len, self.at.context.in_sets)?;
        let end = resumes.unwrap_or(self.len);
        let expected = self.at.expected;
        let damage = Damage { position: Position(position), len: end - position, fault, expected };
        if resumes.is_some() {
            return Ok(NextStep::Damage(damage));
        }
        Ok(NextStep::End(self.classify_tail(position, damage)?))
    }

    /// Finds the next sound batch after the bad entry at `position` and before `until`.
    fn resumption(&mut self, position: u64, until: u64, in_sets: bool) -> io::Result<Option<u64>> {
        match self.length_at(position)? {
            Some(next) if next == self.len => Ok(None),
            Some(next) if self.sound_at(next)?.is_ok() => Ok(Some(next)),
            _ => {
                let in_sets = in_sets || self.claims_set(position)?;
                self.search(position + 1, until, in_sets)
            }
        }
    }

    /// The end of the entry at `position` by its own length, if that lies within the file.
    fn length_at(&mut self, position: u64) -> io::Result<Option<u64>> {
        if self.len - position < PREFIX_LEN as u64 {
            return Ok(None);
        }
        self.window.need(&self.file, position, PREFIX_LEN)?;
        let len = Prefix::read(self.window.get(position, PREFIX_LEN)).and_then(|prefix| prefix.entry_len());
        Ok(len.map(|len| position + len as u64).filter(|end| *end <= self.len))
    }

    /// Whether the entry at `position` says that it is a compressed message set.
    fn claims_set(&mut self, position: u64) -> io::Result<bool> {
        self.window.need(&self.file, position, PREFIX_LEN + 1)?;
        let bytes = self.window.get(position, PREFIX_LEN + 1);
        Ok(matches!(bytes, [.., 0 | 1, attributes] if attributes & 0x07 != 0))
    }

    /// Searches for a sound batch from `from` on and before `until`. Among compressed message sets (`in_sets`) a single message doesn't
    /// count. Codecs store short data uncompressed, so it may lie inside a damaged set, where offsets are relative.
    fn search(&mut self, from: u64, until: u64, in_sets: bool) -> io::Result<Option<u64>> {
        let mut budget = self.len.saturating_mul(SEARCH_FACTOR).max(SEARCH_BYTES);
        let mut position = from;
        while let Some((at, cost)) = self.next_candidate(position, until)? {
            let is_inner = |header: &Header| header.magic < 2 && header.base_offset.is_some();
            match self.sound_at(at)? {
                Ok((header, _)) if !(in_sets && is_inner(&header)) => return Ok(Some(at)),
                Err(Fault::Batch(BatchError::Checksum { .. })) if budget < cost => return Ok(None),
                Err(Fault::Batch(BatchError::Checksum { .. })) => budget -= cost,
                Ok(_) | Err(_) => {}
            }
            position = at + 1;
        }
        Ok(None)
    }

    /// Finds the next place from `position` on where a batch may begin, and returns it with the batch's length. The search stops at
    /// `until`, but the last chunk that it reads may yield a later place.
    fn next_candidate(&mut self, mut position: u64, until: u64) -> io::Result<Option<(u64, u64)>> {
        while position < until && self.len.saturating_sub(position) >= PREFIX_LEN as u64 {
            let Some(data) = self.file.next_data(position) else { break };
            // The first bytes of a batch may be zeros, and so belong to the hole.
            position = position.max(data.saturating_sub(PREFIX_LEN as u64));
            let wanted = CHUNK.min(usize::try_from(self.len.saturating_sub(position)).unwrap_or(CHUNK));
            self.window.need(&self.file, position, wanted)?;
            match self.candidate(position, wanted) {
                Ok(found) => return Ok(Some(found)),
                Err(skipped) => position += skipped.max(1),
            }
        }
        Ok(None)
    }

    /// Finds the first place in `len` bytes at `position` where a batch may begin, and returns it with the batch's length. The error is the
    /// number of bytes without one.
    fn candidate(&self, position: u64, len: usize) -> Result<(u64, u64), u64> {
        let bytes = self.window.get(position, len);
        let last = bytes.len().saturating_sub(PREFIX_LEN);
        if bytes.iter().all(|byte| *byte == 0) {
            return Err(last as u64);
        }
        let mut at = 0;
        while at <= last {
            if bytes[at + PREFIX_LEN - 1] <= 2
                && let Some(prefix) = Prefix::read(&bytes[at..])
                && let Some(entry) = prefix.entry_len()
                && prefix.offset >= self.at.expected
                && prefix.offset < self.at.next_segment_offset
                && entry as u64 <= self.len - position - at as u64
            {
                return Ok((position + at as u64, entry as u64));
            }
            at += 1;
        }
        Err(at as u64)
    }
}
