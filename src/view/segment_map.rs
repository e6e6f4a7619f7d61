//! A map of a segment: it says which batches form a block, and where each block begins in the output.
//!
//! A map is only measured as far as readers need it. All readers of a segment share the map that begins at the
//! segment's start. It is saved in the cache when it is complete. A file that begins in the middle of a large
//! segment has a map of its own, so that reading its last lines doesn't need the whole segment.

use std::sync::Arc;
use std::time::Instant;

use parking_lot::{Mutex, RwLock};

use crate::format::crc32c::crc32c;
use crate::log::LogError;
use crate::log::batches::scan::{Context, Start};
use crate::log::segment::facts::VisibleRecords;
use crate::log::segment::{LogFile, Segment};
use crate::log::sidecar::WORTH_SAVING;
use crate::units::{Offset, Position};
use crate::view::early_output::EarlyOutput;
use crate::view::format::Format;
use crate::view::frontier::Frontier;
use crate::view::layout::{Block, Layout, to_index};
use crate::view::partition_view::FETCH_COST;
use crate::view::render::Edge;
use crate::view::snapshot::{Isolation, Snapshot};
use crate::view::summary::Summary;

/// After this many bytes of the segment, other threads that wait for the map get a turn.
pub(super) const STEP_BYTES: u64 = 4 * 1024 * 1024;

/// How far a reader needs the map to be measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// Until a measured block contains this byte of the output.
    Byte(u64),
    /// Until a measured block reaches this offset.
    Offset(Offset),
    /// Until this many records are counted.
    Records(u64),
    /// To the current end of the segment.
    End,
}

/// The measured blocks of a segment, or of the end of a segment.
#[derive(Debug)]
pub struct SegmentMap {
    /// The segment.
    pub segment: Arc<Segment>,
    start: Start,
    pub(super) isolation: Isolation,
    measured: RwLock<MeasuredBlocks>,
    /// Locked by the thread that measures.
    work: Mutex<()>,
}

/// The result of measuring so far.
#[derive(Debug, Default)]
struct MeasuredBlocks {
    layout: Layout,
    /// The position of the next batch. `None` before the first measurement.
    at: Option<Start>,
    /// Whether the next batch may be added to the last block.
    open: bool,
    /// Whether there is damage just before the next batch.
    after_damage: bool,
    /// Set if the end of the segment was reached. Batches may have been appended since.
    ended: Option<MeasuredEnd>,
    /// The number of formats that are saved in the cache. `None` if the map isn't saved.
    saved_columns: Option<usize>,
    /// The summary of all blocks except one that may grow.
    summary: Summary,
    /// The summary of the block that may grow.
    last: Summary,
    /// The number of blocks in both summaries.
    summarized: usize,
}

/// The end of the segment when it was reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct MeasuredEnd {
    /// The length of the file in bytes.
    len: u64,
    /// The offset at which readers had to stop, see [`Snapshot::bound`].
    bound: Offset,
    /// The position after the last batch.
    at: Start,
    /// Whether the file ends with unreadable bytes: damage, or a batch that is being written.
    unreadable: bool,
    /// The version of the segment. A preallocated file can change without growing.
    version: u64,
}

impl MeasuredBlocks {
    /// The number of blocks below `bound`. A request with a newer bound may have measured more blocks.
    fn blocks_below(&self, bound: Offset) -> usize {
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
    pub(super) fn len(&self) -> usize {
        to_index(self.end - self.start)
    }
}

impl SegmentMap {
    /// Creates a map of `segment` from `start` on, with nothing measured.
    pub fn new(segment: Arc<Segment>, start: Start, isolation: Isolation) -> Self {
        Self { segment, start, isolation, measured: RwLock::default(), work: Mutex::default() }
    }

    /// Whether the map begins at the segment's start.
    pub fn is_whole(&self) -> bool {
        self.start.position == Position(0)
    }

    /// Loads the map from the cache, if it was saved for the current content of the file.
    pub fn load(&self, snapshot: &Snapshot) {
        let Some(sidecars) = snapshot.shared.sidecars.as_ref().filter(|_| !self.segment.is_fetched()) else {
            return;
        };
        let Ok((file, len)) = self.segment.open() else { return };
        let Some(payload) = sidecars.load(&file, &self.kind(snapshot)) else { return };
        let fingerprints = snapshot.renderer.fingerprints();
        let Some((layout, source_len)) = Layout::decode(payload.bytes(), &fingerprints) else { return };
        let summaries = sidecars.load(&file, &format!("summary-{}", self.kind(snapshot)));
        let Some((summary, last)) = summaries.and_then(|payload| decode_summaries(payload.bytes(), len))
        else {
            return;
        };
        if source_len != len {
            return;
        }
        snapshot.shared.counts.measurements_loaded.add(1);
        if let Some(last) = layout.blocks.last() {
            let (from, to) = last.span();
            self.segment.take_as_read(Position(from), Position(to));
        }
        let saved_columns = Some(layout.complete_columns());
        let position = layout.blocks.last().map_or(self.start.position, |block| Position(block.span().1));
        let expected = layout.blocks.last().map_or(self.start.expected, |block| block.last().next());
        let start = Start::new(position, expected, self.segment.next_segment_offset());
        let version = self.segment.version();
        let ended = Some(MeasuredEnd { len, bound: snapshot.bound(), at: start, unreadable: false, version });
        // The last block may grow, unless there is damage behind it. Then its summary was merged into the other.
        let open = last.batches > 0;
        let (at, after_damage, summarized) = (Some(start), false, layout.blocks.len());
        *self.measured.write() = MeasuredBlocks {
            layout,
            at,
            open,
            after_damage,
            ended,
            saved_columns,
            summary,
            last,
            summarized,
        };
    }

    /// Measures until `goal` is reached, or to the current end of the segment. Without a format, only finds the
    /// blocks, which all formats share.
    ///
    /// # Errors
    /// If the segment can't be read. Damage is not an error.
    pub fn measure_until(
        &self,
        snapshot: &Snapshot,
        format: impl Into<Option<Format>>,
        goal: Goal,
    ) -> Result<(), LogError> {
        let format = format.into();
        let mut has_worked = false;
        loop {
            if self.is_met(snapshot, format, goal, self.segment.open()?.1) {
                break;
            }
            has_worked = true;
            let turn = self.work.lock();
            // Read this before the length, since the segment may grow and be sealed between the two.
            let next_segment_offset = self.segment.next_segment_offset();
            // Another thread may have reached the goal while this one waited for the lock.
            let (file, len) = self.segment.open()?;
            if self.is_met(snapshot, format, goal, len) {
                break;
            }
            let begun = Instant::now();
            let read = match format {
                Some(format)
                    if self.measured.read().layout.measured(Some(format)) < self.known(snapshot, len) =>
                {
                    self.measure_known(snapshot, format, len)?
                }
                _ => self.measure_new(snapshot, format, goal, (&file, len), next_segment_offset)?,
            };
            drop(turn);
            snapshot.shared.counts.measured(read, begun.elapsed());
            if snapshot.is_background() {
                snapshot.shared.pace(read);
            }
        }
        if has_worked {
            self.save(snapshot);
        }
        Ok(())
    }

    /// Whether the segment is measured in `format` to its current end.
    pub fn is_complete(&self, snapshot: &Snapshot, format: impl Into<Option<Format>>) -> bool {
        let format = format.into();
        self.segment.open().is_ok_and(|(_, len)| self.is_met(snapshot, format, Goal::End, len))
    }

    /// Returns how many bytes of the segment must be read to measure it to its end. `FETCH_COST` if it first has to be
    /// unpacked or fetched.
    pub fn unmeasured(&self, snapshot: &Snapshot, format: impl Into<Option<Format>>) -> u64 {
        let format = format.into();
        if !self.segment.is_local() {
            return FETCH_COST;
        }
        let Ok((file, len)) = self.segment.open() else { return 0 };
        if self.is_met(snapshot, format, Goal::End, len) {
            return 0;
        }
        let measured = self.measured.read();
        let known = measured.layout.measured(format).checked_sub(1);
        let from = known
            .and_then(|last| measured.layout.blocks.get(last))
            .map_or(self.start.position.0, |b| b.span().1);
        self.segment.unread(&file, len, from)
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

    /// Whether the segment is sealed and ends with damage, as far as it is measured.
    pub fn ends_damaged(&self) -> bool {
        self.measured.read().ended.is_some_and(|ended| ended.unreadable && ended.at.is_sealed())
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

    /// Returns how many bytes of the segment must be read at most to reach `goal`.
    pub fn cost(&self, snapshot: &Snapshot, format: impl Into<Option<Format>>, goal: Goal) -> u64 {
        let format = format.into();
        /// The distance between two index entries, in bytes. It is larger than the default.
        const INDEX_GRAIN: u64 = 64 * 1024;
        if !self.segment.is_local() {
            return FETCH_COST;
        }
        let Ok((_, len)) = self.segment.open() else { return 0 };
        if self.is_met(snapshot, format, goal, len) {
            return 0;
        }
        let all = self.unmeasured(snapshot, format);
        let Goal::Offset(offset) = goal else { return all };
        match self.segment.start_near(offset) {
            Ok(near) if near.position.0 > 0 => {
                let frontier = len.saturating_sub(all);
                near.position.0.saturating_sub(frontier).saturating_add(INDEX_GRAIN).min(all)
            }
            _ => all,
        }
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

    /// Whether the end was reached and nothing was appended since, or blocks are measured beyond the snapshot's bound.
    fn has_ended(&self, measured: &MeasuredBlocks, snapshot: &Snapshot, len: u64) -> bool {
        let (bound, version) = (snapshot.bound(), self.segment.version());
        measured.ended.is_some_and(|ended| {
            // A batch that was being written is damage if another segment follows. Then it must be reported.
            let is_judged =
                !ended.unreadable || ended.at.next_segment_offset == self.segment.next_segment_offset();
            let is_same = ended.len >= len && ended.bound == bound && ended.version >= version;
            ended.bound > bound || is_same && is_judged
        })
    }

    pub(super) fn stale(&self) -> LogError {
        self.segment.stale()
    }

    fn is_met(&self, snapshot: &Snapshot, format: Option<Format>, goal: Goal, len: u64) -> bool {
        let measured = self.measured.read();
        let known = measured.layout.measured(format);
        let reached = match goal {
            Goal::Byte(at) => format.is_none_or(|format| measured.layout.output(format) > at),
            Goal::Offset(offset) => {
                let last = known.checked_sub(1).and_then(|last| measured.layout.blocks.get(last));
                last.is_some_and(|block| block.last() >= offset)
            }
            Goal::Records(count) => measured.layout.blocks.last().is_some_and(|b| b.records_end() >= count),
            Goal::End => false,
        };
        reached
            || self.has_ended(&measured, snapshot, len) && known >= measured.blocks_below(snapshot.bound())
    }

    /// The number of blocks that can't grow.
    fn known(&self, snapshot: &Snapshot, len: u64) -> usize {
        let measured = self.measured.read();
        let at_end = self.has_ended(&measured, snapshot, len);
        let all = measured.layout.blocks.len() - usize::from(measured.open && !at_end);
        all.min(measured.blocks_below(snapshot.bound()))
    }

    /// Measures `format` in blocks that are known from other formats. Returns the number of read bytes.
    fn measure_known(&self, snapshot: &Snapshot, format: Format, len: u64) -> Result<u64, LogError> {
        let mut read = 0;
        let known = self.known(snapshot, len);
        while read < STEP_BYTES {
            let next = {
                let measured = self.measured.read();
                let index = measured.layout.measured(Some(format));
                measured.layout.blocks.get(index).copied().filter(|_| index < known)
            };
            let Some(block) = next else { break };
            let (start, end) = block.span();
            let output = self.output_in_block(snapshot, format, &block, Offset(i64::MAX), Edge::Start)?;
            self.measured.write().layout.push_output(format, output);
            read += end - start;
        }
        Ok(read)
    }

    /// Measures new batches, beginning with the last block if it may grow. Returns the number of read bytes.
    fn measure_new(
        &self,
        snapshot: &Snapshot,
        format: Option<Format>,
        goal: Goal,
        (file, len): (&LogFile, u64),
        next_segment_offset: Offset,
    ) -> Result<u64, LogError> {
        if self.reached().is_some_and(|last| last >= snapshot.bound()) {
            return Err(LogError::TransactionsChanged { path: self.segment.path.clone() });
        }
        let version = self.segment.version();
        let Reopened { start, after_damage, index } = self.reopen(next_segment_offset);
        snapshot.problems.forget_from(&self.segment, start.position);
        let scanner = self.segment.scanner(file.clone(), len, start);
        let mut frontier = Frontier::new(self, format, snapshot.visibility(&self.segment)?, after_damage);
        let is_read_next =
            |format: Format| !format.is_of_batches() && goal == Goal::Byte(self.output(format));
        if format.is_some_and(is_read_next) {
            frontier.early = Some(EarlyOutput::new(snapshot.shared.buffers.clone()));
        }
        let advanced =
            snapshot.shared.with_workspace(|workspace| frontier.advance(snapshot, scanner, workspace));
        let (mut frontier, at, ended) = advanced?;
        frontier.offer_output(snapshot);
        // Change everything under one lock, so that other threads never see a part of the changes.
        let mut measured = self.measured.write();
        measured.open = frontier.building.is_some();
        let blocks: Vec<_> = frontier.full.into_iter().chain(frontier.building).collect();
        measured.layout.replace(index, &blocks, format);
        measured.summary.merge(&frontier.summary);
        measured.last = frontier.last;
        measured.summarized = measured.layout.blocks.len();
        measured.at = Some(at);
        measured.after_damage = frontier.after_damage;
        measured.ended =
            ended.map(|unreadable| MeasuredEnd { len, bound: snapshot.bound(), at, unreadable, version });
        Ok(at.position.since(start.position))
    }

    /// Returns the position at which measuring continues. That is the start of the last block if it may have grown.
    fn reopen(&self, next_segment_offset: Offset) -> Reopened {
        let mut measured = self.measured.write();
        let start = Start { next_segment_offset, ..measured.at.unwrap_or(self.start) };
        let index = measured.layout.blocks.len();
        let may_grow = |block: &&Block| measured.open && block.span().1 == start.position.0;
        let Some(block) = measured.layout.blocks.last().filter(may_grow).copied() else {
            let last = std::mem::take(&mut measured.last);
            measured.summary.merge(&last);
            measured.open = false;
            return Reopened { start, after_damage: measured.after_damage, index };
        };
        let before = index.checked_sub(2).and_then(|before| measured.layout.blocks.get(before));
        let expected = before.map_or(self.start.expected, |before| before.last().next());
        let after_damage = block.is_after_damage();
        let context = Context { is_after_damage: after_damage, ..start.context };
        let start = Start { position: Position(block.span().0), expected, context, ..start };
        Reopened { start, after_damage, index: index - 1 }
    }

    /// Saves the map in the cache if it is complete and the segment is large.
    fn save(&self, snapshot: &Snapshot) {
        let Some(sidecars) = &snapshot.shared.sidecars else { return };
        // An unpacked segment is a new file each time, so the cache would never recognise it.
        if !self.is_whole() || self.segment.is_fetched() {
            return;
        }
        let Ok((file, len)) = self.segment.open() else { return };
        let (payload, summaries) = {
            let mut measured = self.measured.write();
            let complete = measured.ended.is_some_and(|ended| {
                ended.len == len && !ended.unreadable && ended.bound > self.last(&measured)
            });
            let spotless = !measured.layout.blocks.iter().any(Block::is_after_damage);
            let columns = measured.layout.complete_columns();
            let is_news = measured.saved_columns.is_none_or(|saved| columns > saved);
            if len < WORTH_SAVING || !complete || !spotless || !is_news {
                return;
            }
            measured.saved_columns = Some(columns);
            let summaries = encode_summaries(&measured.summary, &measured.last, len);
            (measured.layout.encode(len, &snapshot.renderer.fingerprints()), summaries)
        };
        let kind = self.kind(snapshot);
        let saved = sidecars
            .save(&file, &format!("summary-{kind}"), &summaries)
            .and_then(|()| sidecars.save(&file, &kind, &payload));
        match saved {
            Ok(()) => snapshot.shared.counts.measurements_saved.add(1),
            Err(error) => {
                tracing::debug!(file = %self.segment.path.display(), %error, "a measurement could not be saved");
            }
        }
    }

    fn last(&self, measured: &MeasuredBlocks) -> Offset {
        measured.layout.blocks.last().map_or(self.start.expected, Block::last)
    }

    /// The name of the cache entry. Under `read_committed` it depends on the aborted transactions.
    fn kind(&self, snapshot: &Snapshot) -> String {
        match snapshot.transactions() {
            None => "all".to_owned(),
            Some(outcomes) => {
                let aborted =
                    outcomes.aborted_between(self.segment.min_offset(), self.segment.next_segment_offset());
                let mut bytes =
                    snapshot.bound().min(self.segment.next_segment_offset()).0.to_be_bytes().to_vec();
                for txn in aborted {
                    for number in [txn.producer.0, txn.first.0, txn.last.0] {
                        bytes.extend_from_slice(&number.to_be_bytes());
                    }
                }
                format!("committed-{:08x}", crc32c(&bytes))
            }
        }
    }
}

/// The position at which measuring continues.
struct Reopened {
    start: Start,
    /// Whether there is damage just before it.
    after_damage: bool,
    /// The index of the block that begins there.
    index: usize,
}

/// Returns the bytes to save: the length of the file, then both summaries.
fn encode_summaries(summary: &Summary, last: &Summary, len: u64) -> Vec<u8> {
    [len.to_be_bytes().as_slice(), &summary.encode(), &last.encode()].concat()
}

/// Reads the result of [`encode_summaries`]. `None` if the file had another length.
fn decode_summaries(bytes: &[u8], len: u64) -> Option<(Summary, Summary)> {
    let (saved, bytes) = bytes.split_first_chunk()?;
    let (summary, bytes) = Summary::decode(bytes).filter(|_| u64::from_be_bytes(*saved) == len)?;
    let (last, rest) = Summary::decode(bytes)?;
    rest.is_empty().then_some((summary, last))
}

fn block_in_file(layout: &Layout, format: Format, index: usize) -> Option<BlockInFile> {
    let block = layout.measured_block(format, index)?;
    let start = layout.output_before(format, index);
    let before = index.checked_sub(1).and_then(|before| layout.blocks.get(before)).map(Block::last);
    Some(BlockInFile { block, start, end: layout.output_before(format, index + 1), before })
}
