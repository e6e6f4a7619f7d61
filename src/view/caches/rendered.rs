//! A queue of rendered records.

use std::io;
use std::ops::Range;

use crate::format::batch::Batch;
use crate::format::record::Record;
use crate::log::segment::times::TimeMatch;
use crate::units::Timestamp;
use crate::view::caches::spool::Spool;
use crate::view::formats::format::Format;
use crate::view::formats::renderer::Renderer;

/// Rendered records of a partition, which are taken one after another.
#[derive(Debug)]
pub(in crate::view) struct Rendered {
    bytes: Spool,
    /// Each record, and where it ends in `bytes`.
    records: Vec<(TimeMatch, usize)>,
    index: usize,
    /// The record that was taken last, if it came from a file.
    scratch: Vec<u8>,
}

impl Rendered {
    /// Creates a queue that stores its bytes in an empty spool.
    pub(in crate::view) const fn new(bytes: Spool) -> Self {
        Self { bytes, records: Vec::new(), index: 0, scratch: Vec::new() }
    }

    /// Adds the output of a whole batch, which counts as one record.
    pub(in crate::view) fn push_batch(&mut self, batch: &Batch<'_>, bytes: &[u8]) -> io::Result<()> {
        self.push(
            bytes,
            TimeMatch { offset: batch.header.last_offset, timestamp: batch.header.max_timestamp },
        )
    }

    fn push(&mut self, bytes: &[u8], timed: TimeMatch) -> io::Result<()> {
        self.bytes.push(bytes)?;
        self.records.push((timed, self.bytes.len()));
        Ok(())
    }

    /// Makes room for `len` more bytes.
    pub(in crate::view) fn reserve(&mut self, len: usize) {
        self.bytes.reserve(len);
    }

    pub(in crate::view) fn shrink_to_fit(&mut self) {
        self.bytes.shrink_to_fit();
    }

    /// The length of the records that are not taken yet.
    pub(in crate::view) fn untaken_len(&self) -> usize {
        self.span().map_or(0, |(_, span)| self.len() - span.start)
    }

    /// The number of records, including taken ones.
    pub(in crate::view) const fn count(&self) -> usize {
        self.records.len()
    }

    /// Keeps the first `count` records.
    pub(in crate::view) fn truncate(&mut self, count: usize) {
        self.records.truncate(count);
        self.bytes.truncate(self.records.last().map_or(0, |(_, end)| *end));
    }

    /// Renders a record and adds it.
    #[inline]
    pub(in crate::view) fn push_record(
        &mut self,
        renderer: &Renderer,
        format: Format,
        record: &Record<'_>,
    ) -> io::Result<()> {
        self.bytes.push_record(renderer, format, record)?;
        self.records
            .push((TimeMatch { offset: record.offset, timestamp: record.timestamp }, self.bytes.len()));
        Ok(())
    }

    /// Adds the records of `other` at the end. After an error it has added none, and no more may be added.
    pub(in crate::view) fn append(&mut self, mut other: Self) -> io::Result<()> {
        if self.is_empty() {
            *self = other;
            return Ok(());
        }
        let count = self.records.len();
        let mut copy_all = || {
            while let Some((timed, bytes)) = other.take()? {
                self.push(bytes, timed)?;
            }
            Ok(())
        };
        copy_all().inspect_err(|_| self.records.truncate(count))
    }

    /// Whether no records were added. Taken records count, too.
    pub(in crate::view) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// The total length of all records in bytes, including taken ones.
    pub(in crate::view) const fn len(&self) -> usize {
        self.bytes.len()
    }

    /// The size of the records and of their list, in bytes.
    pub(in crate::view) const fn weight(&self) -> usize {
        self.len() + self.records.len() * size_of::<(TimeMatch, usize)>()
    }

    /// The bytes of all records.
    pub(in crate::view) fn into_bytes(self) -> Spool {
        self.bytes
    }

    /// The next record to take.
    pub(in crate::view) fn head(&self) -> Option<TimeMatch> {
        self.records.get(self.index).map(|(timed, _)| *timed)
    }

    /// The length of the next record in bytes. 0 if there is none.
    pub(in crate::view) fn head_len(&self) -> usize {
        self.span().map_or(0, |(_, span)| span.len())
    }

    /// Takes the next record.
    pub(in crate::view) fn take(&mut self) -> io::Result<Option<(TimeMatch, &[u8])>> {
        self.take_while(0, |_| false)
    }

    /// Takes the next record, and those after it whose timestamps pass `is_due`, within `max_len` bytes. Returns the last one, and
    /// the bytes of all.
    #[inline]
    pub(in crate::view) fn take_while(
        &mut self,
        max_len: usize,
        is_due: impl Fn(Timestamp) -> bool,
    ) -> io::Result<Option<(TimeMatch, &[u8])>> {
        let Some((_, Range { start, .. })) = self.span() else { return Ok(None) };
        let later = self.records[self.index + 1..].iter();
        let last = self.index
            + later.take_while(|(timed, end)| is_due(timed.timestamp) && end - start <= max_len).count();
        let (timed, end) = self.records[last];
        let bytes = self.bytes.get(start..end, &mut self.scratch)?;
        self.index = last + 1;
        Ok(Some((timed, bytes)))
    }

    fn span(&self) -> Option<(TimeMatch, Range<usize>)> {
        let before = self.index.checked_sub(1).and_then(|before| self.records.get(before));
        let (timed, end) = *self.records.get(self.index)?;
        Some((timed, before.map_or(0, |(_, end)| *end)..end))
    }
}
