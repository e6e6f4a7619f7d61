//! The result of measuring a segment: its blocks, and the position of each block in the output of each
//! format.
//!
//! A block consists of consecutive batches with a total weight of at most [`BLOCK_WEIGHT`], or of a single
//! heavier batch. The bounds of blocks depend only on the source, so all formats share them.
//!
//! This is the form in which a layout is saved. All integers are big-endian. [`crate::log::sidecar`]
//! describes the file around it.
//!
//! ```text
//! 0   4   version of this layout       4   4  number of blocks      8   4  number of columns
//! 12  4   unused                       16  8  number of measured source bytes
//! 24      blocks of 64 bytes, then for each column (format): 8 bytes fingerprint, then for each block
//!         8 bytes: where it ends in the output
//! ```

use zerocopy::byteorder::big_endian::{I64, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::format::batch::Batch;
use crate::format::record::Record;
use crate::threads::progress;
use crate::units::{Offset, Position, Timestamp};
use crate::view::formats::format::Format;

/// The largest total weight of the batches in a block.
///
/// A batch weighs as much as the keys and values of its records, plus [`RECORD_WEIGHT`] for each record, plus
/// [`BATCH_WEIGHT`]. If its records are hidden, its length in the log replaces the keys and values, since
/// some formats still show them. So a block's output stays below 256 KiB in every format. Exceptions are
/// blocks in which most characters need JSON escapes, and templates of users with long texts or repeated
/// fields.
pub const BLOCK_WEIGHT: u64 = 144 * 1024;
/// The weight of a record without its key and value.
pub const RECORD_WEIGHT: u64 = 96;
/// The weight of a batch without its records. It covers most of the batch's line in a dump.
pub const BATCH_WEIGHT: u64 = 224;

const VERSION: u32 = 4;

/// A block of consecutive batches in a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
pub struct Block {
    /// The position of the first batch in the segment.
    position: U64,
    /// The position after the last batch.
    end: U64,
    /// The base offset of the first batch, or a lower bound.
    base: I64,
    /// The last offset of the last batch.
    last: I64,
    /// The number of visible records from the start of the [map](crate::view::caches::segment_map) to the end of this
    /// block.
    records_end: U64,
    /// The smallest timestamp of the visible records.
    min_timestamp: I64,
    /// The largest timestamp of the visible records. Smaller than `min_timestamp` if there are no visible
    /// records.
    max_timestamp: I64,
    /// Either 0 or [`Block::AFTER_DAMAGE`].
    flags: U32,
    /// Always 0. Keeps the size a multiple of 8.
    reserved: U32,
}
const _: () = assert!(size_of::<Block>() == 64);

impl Block {
    /// Set if the bytes just before the block were not readable.
    pub const AFTER_DAMAGE: u32 = 1;

    /// The positions in the segment at which the block begins and ends.
    pub fn span(&self) -> (u64, u64) {
        (self.position.get(), self.end.get())
    }

    /// A lower bound of the offsets in the block.
    pub fn base(&self) -> Offset {
        Offset(self.base.get())
    }

    /// The last offset in the block.
    pub fn last(&self) -> Offset {
        Offset(self.last.get())
    }

    /// The number of visible records from the start of the map to the end of this block.
    pub fn records_end(&self) -> u64 {
        self.records_end.get()
    }

    /// Whether each offset of the block has a visible record. Then records can be counted without reading the
    /// block. `before` is the number of records before the block.
    pub fn is_dense(&self, before: u64) -> bool {
        let offsets = self.last.get().checked_sub(self.base.get()).and_then(|less| u64::try_from(less).ok());
        offsets.is_some_and(|less| self.records_end.get().checked_sub(before) == less.checked_add(1))
    }

    /// The smallest and the largest timestamp of the visible records. `None` if there are none.
    pub fn timestamps(&self) -> Option<(Timestamp, Timestamp)> {
        let (min, max) = (self.min_timestamp.get(), self.max_timestamp.get());
        (min <= max).then_some((Timestamp(min), Timestamp(max)))
    }

    /// Counts the block for the progress of a command.
    pub(crate) fn count_as_passed(&self) {
        let (start, end) = self.span();
        progress::count_batches(end - start, self.last().next().0.abs_diff(self.base().0));
    }

    /// Whether this is the same block as `before`, possibly with more batches at the end.
    fn begins_with(&self, before: &Self) -> bool {
        let begins = (self.position, self.base, self.flags) == (before.position, before.base, before.flags);
        begins && self.end.get() >= before.end.get() && self.last.get() >= before.last.get()
    }

    /// Whether the bytes just before the block were not readable.
    pub fn is_after_damage(&self) -> bool {
        self.flags.get() & Self::AFTER_DAMAGE != 0
    }
}

/// The size, weight and other totals of one batch, or of several that form a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchTotals {
    /// The positions in the segment at which it begins and ends.
    pub span: (Position, Position),
    /// The first and the last offset.
    pub offsets: (Offset, Offset),
    /// The number of visible records.
    pub records: u64,
    /// The weight, see [`BLOCK_WEIGHT`].
    pub weight: u64,
    /// The smallest and the largest timestamp. If there are no visible records, the first one is larger than
    /// the second one.
    pub timestamps: (i64, i64),
    /// The length of the output in bytes.
    pub output: u64,
}

impl BatchTotals {
    /// Creates the totals of a batch, before any record is added.
    pub const fn new(span: (Position, Position), offsets: (Offset, Offset)) -> Self {
        Self { span, offsets, records: 0, weight: BATCH_WEIGHT, timestamps: (i64::MAX, i64::MIN), output: 0 }
    }

    /// Adds the weight of a batch without visible records.
    pub fn add_hidden(&mut self, batch: &Batch<'_>) {
        let records = u64::from(batch.header.record_count.unwrap_or(1));
        self.weight =
            self.weight.saturating_add(batch.bytes.len() as u64).saturating_add(records * RECORD_WEIGHT);
    }

    /// Adds a visible record that renders as `output` bytes.
    #[inline]
    pub fn add(&mut self, record: &Record<'_>, output: u64) {
        let bytes = record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
        self.records += 1;
        self.weight = self.weight.saturating_add(bytes as u64 + RECORD_WEIGHT);
        let timestamp = record.timestamp.0;
        self.timestamps = (self.timestamps.0.min(timestamp), self.timestamps.1.max(timestamp));
        self.output = self.output.saturating_add(output);
    }
}

/// A block to which batches are still being added.
#[derive(Debug, Clone, Copy)]
pub struct OpenBlock {
    totals: BatchTotals,
    after_damage: bool,
}

impl OpenBlock {
    /// Begins a block with the batch `first`.
    pub const fn new(first: BatchTotals, after_damage: bool) -> Self {
        Self { totals: first, after_damage }
    }

    /// Whether the batch `next` can be added: it must follow directly, and the block must not get too heavy.
    pub const fn fits(&self, next: &BatchTotals) -> bool {
        self.totals.weight.saturating_add(next.weight) <= BLOCK_WEIGHT
            && self.totals.span.1.0 == next.span.0.0
    }

    /// Adds the batch `next`.
    pub fn add(&mut self, next: &BatchTotals) {
        let totals = &mut self.totals;
        totals.span.1 = next.span.1;
        totals.offsets.1 = next.offsets.1;
        totals.records += next.records;
        totals.weight = totals.weight.saturating_add(next.weight);
        totals.timestamps.0 = totals.timestamps.0.min(next.timestamps.0);
        totals.timestamps.1 = totals.timestamps.1.max(next.timestamps.1);
        totals.output = totals.output.saturating_add(next.output);
    }

    /// Returns the block and the length of its output. `records_before` is the number of records before the
    /// block.
    pub fn finish(&self, records_before: u64) -> (Block, u64) {
        let totals = &self.totals;
        let block = Block {
            position: totals.span.0.0.into(),
            end: totals.span.1.0.into(),
            base: totals.offsets.0.0.into(),
            last: totals.offsets.1.0.into(),
            records_end: records_before.saturating_add(totals.records).into(),
            min_timestamp: totals.timestamps.0.into(),
            max_timestamp: totals.timestamps.1.into(),
            flags: if self.after_damage { Block::AFTER_DAMAGE } else { 0 }.into(),
            reserved: 0.into(),
        };
        (block, totals.output)
    }
}

/// The blocks of a map, and for each measured format the positions at which they end in the output.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Layout {
    /// The blocks in order.
    pub blocks: Vec<Block>,
    columns: Vec<Column>,
}

/// The positions at which blocks end in the output of one format. It may cover only the first blocks.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Column {
    format: Format,
    ends: Vec<u64>,
    /// If the last of these blocks has grown since it was measured: the block as it was then.
    grown: Option<Block>,
}

impl Column {
    /// The number of measured blocks, without one that has grown since.
    fn measured(&self) -> usize {
        self.ends.len() - usize::from(self.grown.is_some())
    }

    /// Removes the blocks from `index` on.
    fn forget(&mut self, index: usize) {
        if self.ends.len() > index {
            self.ends.truncate(index);
            self.grown = None;
        }
    }
}

impl Layout {
    /// Returns the number of blocks that are measured in `format`, or the number of all blocks if it is
    /// `None`.
    pub fn measured(&self, format: Option<Format>) -> usize {
        match format {
            Some(format) => self.column(format).map_or(0, Column::measured),
            None => self.blocks.len(),
        }
    }

    /// Returns the length of the measured output in `format`, in bytes.
    pub fn output(&self, format: Format) -> u64 {
        self.column(format).and_then(|column| column.ends.last()).copied().unwrap_or(0)
    }

    /// Returns the position at which block `index` begins in the output.
    pub fn output_before(&self, format: Format, index: usize) -> u64 {
        let ends = self.column(format).map_or(&[][..], |column| &column.ends);
        index.checked_sub(1).and_then(|before| ends.get(before)).copied().unwrap_or(0)
    }

    /// Returns the index of the block that has byte `at` of the output. `None` if this part isn't measured.
    pub fn at_output(&self, format: Format, at: u64) -> Option<usize> {
        let ends = &self.column(format)?.ends;
        let index = ends.partition_point(|end| *end <= at);
        (index < ends.len()).then_some(index)
    }

    /// Returns the index of the first block whose last offset is at least `offset`.
    pub fn at_offset(&self, offset: Offset) -> usize {
        self.blocks.partition_point(|block| block.last() < offset)
    }

    /// Returns the number of records before block `index`.
    pub fn records_before(&self, index: usize) -> u64 {
        index.checked_sub(1).and_then(|before| self.blocks.get(before)).map_or(0, Block::records_end)
    }

    /// Returns block `index` as it was when it was measured in `format`. It may have grown since.
    pub fn measured_block(&self, format: Format, index: usize) -> Option<Block> {
        let column = self.column(format)?;
        match column.grown.filter(|_| index == column.measured()) {
            Some(before) => Some(before),
            None => self.blocks.get(index).copied().filter(|_| index < column.measured()),
        }
    }

    /// Adds the output length of the next block in `format`.
    pub fn push_output(&mut self, format: Format, len: u64) {
        let end = self.output_before(format, self.measured(Some(format))).saturating_add(len);
        match self.columns.iter_mut().find(|column| column.format == format) {
            Some(column) => {
                column.ends.truncate(column.measured());
                column.grown = None;
                column.ends.push(end);
            }
            None => self.columns.push(Column { format, ends: vec![end], grown: None }),
        }
    }

    /// Replaces the blocks from `index` on, which is at most one, with newly measured ones. `format` is the
    /// format in which they were measured.
    ///
    /// If the old block has only grown, its measured length in other formats is kept. So the output never
    /// gets shorter for other readers.
    pub fn replace(&mut self, index: usize, blocks: &[OpenBlock], format: Option<Format>) {
        let old = self.blocks.get(index).copied();
        self.blocks.truncate(index);
        let mut outputs = Vec::with_capacity(blocks.len());
        for building in blocks {
            let (block, output) = building.finish(self.records_before(self.blocks.len()));
            self.blocks.push(block);
            outputs.push(output);
        }
        let new = self.blocks.get(index);
        let grown = old.filter(|old| new.is_some_and(|new| new.begins_with(old)));
        for column in self.columns.iter_mut().filter(|column| column.ends.len() > index) {
            match grown.filter(|_| Some(column.format) != format) {
                Some(old) => column.grown = column.grown.or(Some(old)),
                None => column.forget(index),
            }
        }
        if let Some(format) = format {
            outputs.into_iter().for_each(|output| self.push_output(format, output));
        }
    }

    /// Takes the formats of `saved` that are not measured here, if it has the same blocks. Returns their number.
    pub(in crate::view) fn adopt(&mut self, mut saved: Self) -> usize {
        saved.columns.retain(|column| self.blocks == saved.blocks && self.column(column.format).is_none());
        let count = saved.columns.len();
        self.columns.append(&mut saved.columns);
        count
    }

    fn column(&self, format: Format) -> Option<&Column> {
        self.columns.iter().find(|column| column.format == format)
    }

    /// Returns the number of formats in which all blocks are measured.
    pub fn complete_columns(&self) -> usize {
        self.columns.iter().filter(|column| column.measured() == self.blocks.len()).count()
    }

    /// Returns the bytes to save. They only have formats in which all blocks are measured, and which have a
    /// fingerprint. `source_len` is the number of measured source bytes.
    pub fn encode(&self, source_len: u64, fingerprints: &[(Format, u32)]) -> Vec<u8> {
        let complete: Vec<_> = self.columns.iter().filter(|c| c.measured() == self.blocks.len()).collect();
        let of = |format| fingerprints.iter().find(|(own, _)| *own == format).map(|(_, number)| *number);
        let complete: Vec<_> = complete.into_iter().filter_map(|c| Some((of(c.format)?, c))).collect();
        let (blocks, columns) = (count(self.blocks.len()), count(complete.len()));
        let mut out = Vec::with_capacity(24 + self.blocks.len() * (64 + 8 * complete.len()));
        for word in [VERSION, blocks, columns, 0] {
            out.extend_from_slice(&word.to_be_bytes());
        }
        out.extend_from_slice(&source_len.to_be_bytes());
        out.extend_from_slice(self.blocks.as_bytes());
        for (fingerprint, column) in complete {
            out.extend_from_slice(&u64::from(fingerprint).to_be_bytes());
            for end in &column.ends {
                out.extend_from_slice(&end.to_be_bytes());
            }
        }
        out
    }

    /// Reads the bytes of [`Self::encode`]. Returns the layout and the number of measured source bytes, or
    /// `None` if the bytes are invalid. Formats with an unknown fingerprint are left out.
    pub fn decode(bytes: &[u8], fingerprints: &[(Format, u32)]) -> Option<(Self, u64)> {
        let (words, rest) = <[U32; 4]>::ref_from_prefix(bytes).ok()?;
        let (source_len, rest) = U64::ref_from_prefix(rest).ok()?;
        let [version, blocks, columns, _] = words.map(U32::get);
        if version != VERSION {
            return None;
        }
        let blocks = usize::try_from(blocks).ok()?;
        let (blocks, mut rest) = <[Block]>::ref_from_prefix_with_elems(rest, blocks).ok()?;
        let mut layout = Self { blocks: blocks.to_vec(), columns: Vec::new() };
        for _ in 0..columns {
            let (key, after) = U64::ref_from_prefix(rest).ok()?;
            let (ends, after) = <[U64]>::ref_from_prefix_with_elems(after, blocks.len()).ok()?;
            if let Some((format, _)) = fingerprints.iter().find(|(_, own)| u64::from(*own) == key.get()) {
                let ends = ends.iter().map(|end| end.get()).collect();
                layout.columns.push(Column { format: *format, ends, grown: None });
            }
            rest = after;
        }
        layout.is_ordered().then_some((layout, source_len.get()))
    }

    fn is_ordered(&self) -> bool {
        let blocks = self.blocks.windows(2).all(|pair| match pair {
            [a, b] => a.end <= b.position && a.last < b.last && a.records_end <= b.records_end,
            _ => true,
        });
        let spans = self.blocks.iter().all(|block| block.position < block.end);
        blocks && spans && self.columns.iter().all(|column| column.ends.is_sorted())
    }
}

/// Converts a number of bytes to an index. If it is too large, the result is beyond the end of any slice.
pub(in crate::view) fn to_index(bytes: u64) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

fn count(len: usize) -> u32 {
    u32::try_from(len).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(blocks: u64) -> Layout {
        let mut layout = Layout::default();
        for n in 0..blocks {
            let span = (Position(n * 100), Position(n * 100 + 100));
            let base = Offset(i64::try_from(n).unwrap() * 10);
            let mut totals = BatchTotals::new(span, (base, base.plus(9)));
            totals.records = 10;
            totals.output = 7;
            let (block, len) = OpenBlock::new(totals, n == 3).finish(n * 10);
            layout.blocks.push(block);
            layout.push_output(Format::Text, len);
        }
        layout
    }

    #[test]
    fn a_saved_layout_can_be_read_and_a_cut_one_is_rejected() {
        let fingerprint = &[(Format::Jsonl, 0), (Format::Text, 1)];
        let layout = layout(5);
        let bytes = layout.encode(500, fingerprint);
        assert_eq!(Layout::decode(&bytes, fingerprint), Some((layout.clone(), 500)));
        for len in 0..bytes.len() {
            assert_eq!(Layout::decode(&bytes[..len], fingerprint), None, "cut at {len}");
        }
        let (without, _) = Layout::decode(&bytes, &[(Format::Text, 77)]).unwrap();
        assert_eq!((without.blocks.len(), without.measured(Some(Format::Text))), (5, 0));
    }

    #[test]
    fn a_block_is_dense_only_if_each_offset_has_its_record() {
        let block = layout(2).blocks[1];
        assert!(block.is_dense(10));
        assert!(!block.is_dense(9) && !block.is_dense(11) && !block.is_dense(21));
        let all = Block { base: i64::MIN.into(), last: i64::MAX.into(), ..block };
        assert!(!all.is_dense(10));
    }

    #[test]
    fn bytes_and_offsets_find_their_blocks() {
        let layout = layout(5);
        assert_eq!(layout.at_output(Format::Text, 0), Some(0));
        assert_eq!(layout.at_output(Format::Text, 6), Some(0));
        assert_eq!(layout.at_output(Format::Text, 7), Some(1));
        assert_eq!(layout.at_output(Format::Text, 35), None);
        assert_eq!(layout.at_output(Format::Jsonl, 0), None);
        assert_eq!(
            (layout.at_offset(Offset(9)), layout.at_offset(Offset(10)), layout.at_offset(Offset(50))),
            (0, 1, 5)
        );
        assert_eq!((layout.records_before(0), layout.records_before(2)), (0, 20));
        assert!(layout.blocks[3].is_after_damage() && !layout.blocks[2].is_after_damage());
    }
}
