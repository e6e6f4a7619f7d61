//! A map of a segment: it says which batches form a block, and where each block begins in the output.
//!
//! A map is only measured as far as readers need it. All readers of a segment share the map that begins at the
//! segment's start. It is saved in the cache when it is complete. A file that begins in the middle of a large
//! segment has a map of its own, so that reading its last lines doesn't need the whole segment.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};

use crate::decode::SchemaId;
use crate::log::LogError;
use crate::log::batches::scan::Start;
use crate::log::segment::Segment;
use crate::log::segment::facts::VisibleRecords;
use crate::units::{Offset, Position};
use crate::view::caches::layout::{Block, Layout, to_index};
use crate::view::caches::summary::Summary;
use crate::view::formats::format::Format;
use crate::view::scope::Isolation;

/// The measured blocks of a segment, or of the end of a segment.
#[derive(Debug)]
pub struct SegmentMap {
    /// The segment.
    pub segment: Arc<Segment>,
    pub(in crate::view) start: Start,
    pub(in crate::view) isolation: Isolation,
    pub(in crate::view) measured: RwLock<MeasuredBlocks>,
    /// Locked by the thread that measures.
    pub(in crate::view) work: Mutex<()>,
    /// The schemas that the records name, as far as a format has decoded them.
    pub(in crate::view) schemas: Mutex<BTreeSet<SchemaId>>,
}

/// The result of measuring so far.
#[derive(Debug, Default)]
pub(in crate::view) struct MeasuredBlocks {
    pub(in crate::view) layout: Layout,
    /// The position of the next batch. `None` before the first measurement.
    pub(in crate::view) at: Option<Start>,
    /// Whether the next batch may be added to the last block.
    pub(in crate::view) open: bool,
    /// Whether there is damage just before the next batch.
    pub(in crate::view) after_damage: bool,
    /// Set if the end of the segment was reached. Batches may have been appended since.
    pub(in crate::view) ended: Option<MeasuredEnd>,
    /// The number of formats that are saved in the cache. `None` if the map isn't saved.
    pub(in crate::view) saved_columns: Option<usize>,
    /// Whether the cache was asked for the formats that depend on schemas.
    pub(in crate::view) has_loaded_decoded: bool,
    /// The summary of all blocks except one that may grow.
    pub(in crate::view) summary: Summary,
    /// The summary of the block that may grow.
    pub(in crate::view) last: Summary,
    /// The number of blocks in both summaries.
    pub(in crate::view) summarized: usize,
}

/// The end of the segment when it was reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::view) struct MeasuredEnd {
    /// The length of the file in bytes.
    pub(in crate::view) len: u64,
    /// The offset at which readers had to stop, see [`Snapshot::bound`].
    pub(in crate::view) bound: Offset,
    /// The position after the last batch.
    pub(in crate::view) at: Start,
    /// Whether the file ends with unreadable bytes: damage, or a batch that is being written.
    pub(in crate::view) unreadable: bool,
    /// The version of the segment. A preallocated file can change without growing.
    pub(in crate::view) version: u64,
}

impl MeasuredBlocks {
    /// The number of blocks below `bound`. A request with a newer bound may have measured more blocks.
    pub(in crate::view) fn blocks_below(&self, bound: Offset) -> usize {
        self.layout.blocks.partition_point(|block| block.last() < bound)
    }
}

/// A measured block and its position in the output.
#[derive(Debug, Clone, Copy)]
pub struct BlockInFile {
    /// The block.
    pub block: Block,
    /// The position at which its output begins.
    pub start: u64,
    /// The position at which its output ends.
    pub end: u64,
    /// The last offset of the previous block.
    pub before: Option<Offset>,
}

impl BlockInFile {
    /// The length of the block's output.
    pub(in crate::view) fn len(&self) -> usize {
        to_index(self.end - self.start)
    }
}

impl SegmentMap {
    /// Creates a map of `segment` from `start` on, with nothing measured.
    pub fn new(segment: Arc<Segment>, start: Start, isolation: Isolation) -> Self {
        Self {
            segment,
            start,
            isolation,
            measured: RwLock::default(),
            work: Mutex::default(),
            schemas: Mutex::default(),
        }
    }

    /// Whether the map begins at the segment's start.
    pub fn is_whole(&self) -> bool {
        self.start.position == Position(0)
    }

    /// Whether the segment is measured in `format` up to the next segment. This doesn't need the file, which may be
    /// deleted.
    pub fn is_known_to_its_end(&self, format: Format) -> bool {
        let measured = self.measured.read();
        let (layout, next_segment_offset) = (&measured.layout, self.segment.next_segment_offset());
        let is_at_end = layout.blocks.last().is_some_and(|block| block.last().next() == next_segment_offset);
        is_at_end && layout.measured(Some(format)) == layout.blocks.len()
    }

    /// The length of the measured output in bytes.
    pub fn output(&self, format: Format) -> u64 {
        self.measured.read().layout.output(format)
    }

    /// The number of measured records.
    pub fn records(&self) -> u64 {
        self.measured.read().layout.blocks.last().map_or(0, Block::records_end)
    }

    /// The number of measured records and their times.
    pub fn shown(&self) -> VisibleRecords {
        let measured = self.measured.read();
        let blocks = &measured.layout.blocks;
        let each = blocks.iter().filter_map(Block::timestamps);
        let times = each.reduce(|(low, high), (min, max)| (low.min(min), high.max(max)));
        VisibleRecords { count: blocks.last().map_or(0, Block::records_end), times }
    }

    /// Whether the segment ends with damage, as far as it is measured. Unreadable bytes at the end of an active segment may be a
    /// batch that is being written. A whole batch that is left out is damage there too.
    pub fn ends_damaged(&self) -> bool {
        let measured = self.measured.read();
        measured.ended.is_some_and(|ended| measured.after_damage || ended.unreadable && ended.at.is_sealed())
    }

    /// Whether the measured part has damage.
    pub(in crate::view) fn has_damage(&self) -> bool {
        self.ends_damaged() || self.measured.read().layout.blocks.iter().any(Block::is_after_damage)
    }

    /// The last measured offset.
    pub fn reached(&self) -> Option<Offset> {
        self.measured.read().layout.blocks.last().map(Block::last)
    }

    /// The measured block that contains byte `at` of the output.
    pub fn at_output(&self, format: Format, at: u64) -> Option<BlockInFile> {
        let measured = self.measured.read();
        let index = measured.layout.at_output(format, at)?;
        block_in_file(&measured.layout, format, index)
    }

    /// The blocks behind damage whose output begins at byte `at`. A block without visible records has no byte of its own.
    pub(in crate::view) fn behind_damage_at(&self, format: Format, at: u64) -> Vec<BlockInFile> {
        let layout = &self.measured.read().layout;
        let count = layout.at_output(format, at).map_or(layout.blocks.len(), |index| index + 1);
        let blocks = (0..count).rev().filter_map(|index| block_in_file(layout, format, index));
        blocks.take_while(|one| one.start == at).filter(|one| one.block.is_after_damage()).collect()
    }

    /// The first measured block that reaches `offset`. If there is none: the length of the measured output.
    pub fn at_offset(&self, format: Format, offset: Offset) -> Result<BlockInFile, u64> {
        let measured = self.measured.read();
        let found = block_in_file(&measured.layout, format, measured.layout.at_offset(offset));
        found.filter(|in_file| in_file.block.last() >= offset).ok_or_else(|| measured.layout.output(format))
    }

    /// Whether all blocks before this one are measured in `format`.
    pub fn reaches(&self, format: Format, block: &Block) -> bool {
        let measured = self.measured.read();
        let before = measured.layout.at_offset(block.base());
        measured.layout.measured(Some(format)) >= before
    }

    /// The first block that reaches `offset`, and the number of records before it.
    pub fn block_at(&self, offset: Offset) -> Option<(Block, u64)> {
        let measured = self.measured.read();
        let index = measured.layout.at_offset(offset);
        Some((*measured.layout.blocks.get(index)?, measured.layout.records_before(index)))
    }

    /// Returns the first block that reaches `offset` and is `wanted`, or the last block if none is. The offset says
    /// how far the blocks before it were skipped.
    pub fn first_block(
        &self,
        mut offset: Offset,
        wanted: impl Fn(&Block) -> bool,
    ) -> (Offset, Option<Block>) {
        let measured = self.measured.read();
        let mut found = None;
        for block in measured.layout.blocks.iter().skip(measured.layout.at_offset(offset)) {
            offset = found.map_or(offset, |before: Block| before.last().next());
            found = Some(*block);
            if wanted(block) {
                break;
            }
        }
        (offset, found)
    }

    /// The block that contains the record with this index, and the number of records before the block.
    pub fn at_record(&self, number: u64) -> Option<(Block, u64)> {
        let measured = self.measured.read();
        let blocks = &measured.layout.blocks;
        let index = blocks.partition_point(|block| block.records_end() <= number);
        Some((*blocks.get(index)?, measured.layout.records_before(index)))
    }

    /// The blocks measured so far.
    pub fn blocks(&self) -> Vec<Block> {
        self.measured.read().layout.blocks.clone()
    }

    /// The measured blocks and their summary.
    pub fn summarized(&self) -> (Vec<Block>, Summary) {
        let measured = self.measured.read();
        let mut summary = measured.summary.clone();
        summary.merge(&measured.last);
        (measured.layout.blocks.iter().take(measured.summarized).copied().collect(), summary)
    }

    pub(in crate::view) fn stale(&self) -> LogError {
        self.segment.stale()
    }
}

fn block_in_file(layout: &Layout, format: Format, index: usize) -> Option<BlockInFile> {
    let block = layout.measured_block(format, index)?;
    let start = layout.output_before(format, index);
    let before = index.checked_sub(1).and_then(|before| layout.blocks.get(before)).map(Block::last);
    Some(BlockInFile { block, start, end: layout.output_before(format, index + 1), before })
}
