//! Caches rendered blocks until they have been read completely.
//!
//! A reader takes a block in several pieces, and blocks are also rendered ahead of readers. When small blocks take too
//! much memory, the least recently used one is dropped, since rendering it again is cheap. A large block would have to
//! be rendered again for each of its pieces. So it moves to a file without a name, in the space for unpacked segments,
//! and is read from there. If that space is full, it is rendered again. A huge block is rendered directly into such a
//! file, see `Spool`.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use lru::LruCache;
use parking_lot::{Condvar, Mutex};

use crate::log::segment::SegmentUid;
use crate::storage::files::unpacked::UnpackedFiles;
use crate::view::caches::buffers::{Buffer, Buffers};
use crate::view::caches::reply_bytes::ReplyBytes;
use crate::view::caches::spool::{HUGE_BYTES, Spool};
use crate::view::formats::format::Format;
use crate::view::scope::Isolation;

/// The maximum size of a small block: the length of one large read.
const SMALL: usize = 1024 * 1024;
/// Memory for large blocks: enough for 32 readers of batches of 4 MiB.
const LARGE_BYTES: usize = 144 * 1024 * 1024;
/// Memory for small blocks. Recently read small blocks may also use the free part of [`LARGE_BYTES`].
const SMALL_BYTES: usize = 16 * 1024 * 1024;
/// How long a small block counts as recently read. Readers of ranges and of growing logs leave blocks partly read.
const IN_USE: Duration = Duration::from_secs(5);
/// An offered block is dropped unless a reader begins with it before this many bytes more are offered.
const OFFERED_BYTES: usize = 32 * 1024 * 1024;
/// The maximum number of cached blocks.
const MOST_BLOCKS: usize = 4096;

/// Identifies a rendered block. The end is part of the key because the last block of an active segment grows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct RenderedKey {
    /// The segment.
    pub segment: SegmentUid,
    /// The positions in the segment at which the block begins and ends.
    pub span: (u64, u64),
    /// How the block is rendered.
    pub format: Format,
    /// Which records of transactions are in it.
    pub isolation: Isolation,
}

/// The rendered blocks that have not been read completely.
#[derive(Debug)]
pub struct RenderedBlocks {
    pub(in crate::view) blocks: Mutex<Blocks>,
    buffers: Buffers,
    files: Arc<UnpackedFiles>,
}

/// The blocks by their last use, and the memory that they take. Blocks that are being rendered are included.
#[derive(Debug)]
pub(in crate::view) struct Blocks {
    by_use: LruCache<RenderedKey, Entry>,
    small_bytes: usize,
    large_bytes: usize,
    /// The blocks that were offered last, with the memory of each.
    offered: VecDeque<(RenderedKey, usize)>,
    offered_bytes: usize,
    /// [`IN_USE`], except in tests.
    in_use: Duration,
}

#[derive(Debug)]
struct Entry {
    block: Arc<Block>,
    len: usize,
    /// The memory that it counts for. A small block may lie in a reused buffer of many times its length.
    memory: usize,
    used: Instant,
    /// False once the block moves to a file.
    is_in_memory: bool,
    /// Whether a reader has taken a piece of it.
    is_read: bool,
}

const fn is_large(len: usize) -> bool {
    len > SMALL
}

/// A block that several threads may wait for.
#[derive(Debug, Default)]
struct Block {
    state: Mutex<BlockState>,
    changed: Condvar,
}

#[derive(Debug, Default)]
enum BlockState {
    /// No thread has begun to render it.
    #[default]
    Wanted,
    BeingMade,
    InMemory(Arc<Buffer>),
    InFile(Arc<Spool>),
    /// The thread that was rendering it has failed, and reports the error to its own caller.
    Failed,
}

/// A buffer, and the part of it that was requested.
type Piece = (Arc<Buffer>, Range<usize>);

/// The place of a rendered block.
enum RenderedAs {
    InMemory(Arc<Buffer>),
    InFile(Arc<Spool>),
}

impl Block {
    /// Returns the place of the block; `None` if the caller has to render it, because no thread has begun or the thread
    /// has failed. While another thread renders it, calls `help` as long as that returns true.
    fn made(&self, help: impl Fn() -> bool) -> Option<RenderedAs> {
        let mut state = self.state.lock();
        loop {
            match &*state {
                BlockState::InMemory(buffer) => return Some(RenderedAs::InMemory(buffer.clone())),
                BlockState::InFile(file) => return Some(RenderedAs::InFile(file.clone())),
                BlockState::Failed => return None,
                BlockState::Wanted => {
                    *state = BlockState::BeingMade;
                    return None;
                }
                BlockState::BeingMade => {
                    drop(state);
                    let has_helped = help();
                    state = self.state.lock();
                    if !has_helped && matches!(*state, BlockState::BeingMade) {
                        self.changed.wait(&mut state);
                    }
                }
            }
        }
    }

    /// Returns true if the caller has to render the block.
    fn begin(&self) -> bool {
        let mut state = self.state.lock();
        let is_wanted = matches!(*state, BlockState::Wanted);
        if is_wanted {
            *state = BlockState::BeingMade;
        }
        is_wanted
    }

    fn in_memory(&self) -> Option<Arc<Buffer>> {
        match &*self.state.lock() {
            BlockState::InMemory(buffer) => Some(buffer.clone()),
            _ => None,
        }
    }

    fn is_being_made(&self) -> bool {
        matches!(*self.state.lock(), BlockState::BeingMade)
    }

    fn set(&self, state: BlockState) {
        *self.state.lock() = state;
        self.changed.notify_all();
    }
}

/// Marks a block as failed if the thread ends before the block is rendered, even by a panic.
struct RenderGuard<'a>(&'a Block);

impl Drop for RenderGuard<'_> {
    fn drop(&mut self) {
        if self.0.is_being_made() {
            self.0.set(BlockState::Failed);
        }
    }
}

impl Blocks {
    fn bytes(&mut self, len: usize) -> &mut usize {
        if is_large(len) { &mut self.large_bytes } else { &mut self.small_bytes }
    }

    /// Returns the block with this key. Adds it if necessary.
    fn block(&mut self, key: RenderedKey, len: usize) -> Arc<Block> {
        let used = Instant::now();
        if let Some(entry) = self.by_use.get_mut(&key) {
            entry.used = used;
            return entry.block.clone();
        }
        let block = Arc::<Block>::default();
        let entry =
            Entry { block: block.clone(), len, memory: len, used, is_in_memory: true, is_read: false };
        self.by_use.put(key, entry);
        *self.bytes(len) += len;
        self.drop_surplus_small();
        block
    }

    fn drop_surplus_small(&mut self) {
        let most = LARGE_BYTES.saturating_sub(self.large_bytes) + SMALL_BYTES;
        while self.small_bytes > SMALL_BYTES || self.by_use.len() > MOST_BLOCKS {
            let is_full = self.small_bytes > most || self.by_use.len() > MOST_BLOCKS;
            let oldest = self.by_use.iter().rev().find(|(_, entry)| !is_large(entry.len));
            let oldest = oldest.filter(|(_, entry)| is_full || entry.used.elapsed() >= self.in_use);
            let Some(oldest) = oldest.map(|(key, _)| *key) else { break };
            self.forget(&oldest);
        }
    }

    /// Counts the whole buffer of a small block.
    fn count_buffer(&mut self, key: &RenderedKey, buffer: &Buffer) {
        if let Some(entry) = self.by_use.peek_mut(key).filter(|entry| !is_large(entry.len)) {
            self.small_bytes = self.small_bytes - entry.memory + buffer.capacity();
            entry.memory = buffer.capacity();
        }
    }

    pub(in crate::view) fn forget(&mut self, key: &RenderedKey) {
        if let Some(Entry { len, memory, is_in_memory: true, .. }) = self.by_use.pop(key) {
            *self.bytes(len) -= memory;
        }
    }

    fn forget_unread(&mut self, key: &RenderedKey) {
        if self.by_use.peek(key).is_some_and(|entry| !entry.is_read) {
            self.forget(key);
        }
    }

    /// Returns the least recently used large block in memory, if there are too many. The most recently used one stays,
    /// however large it is.
    fn surplus(&mut self) -> Option<(RenderedKey, Arc<Block>, Arc<Buffer>)> {
        if self.large_bytes <= LARGE_BYTES {
            return None;
        }
        let older = self.by_use.iter().skip(1).rev();
        let mut large = older.filter(|(_, entry)| is_large(entry.len) && entry.is_in_memory);
        let found =
            large.find_map(|(key, entry)| Some((*key, entry.block.clone(), entry.block.in_memory()?)))?;
        self.note_in_file(&found.0);
        Some(found)
    }

    /// Stops counting the memory of a large block.
    fn note_in_file(&mut self, key: &RenderedKey) {
        if let Some(entry) = self.by_use.peek_mut(key).filter(|entry| entry.is_in_memory) {
            entry.is_in_memory = false;
            self.large_bytes -= entry.len;
        }
    }
}

impl RenderedBlocks {
    /// Renders blocks into `buffers`. Large ones may move to `files`.
    pub fn new(buffers: Buffers, files: Arc<UnpackedFiles>) -> Self {
        let blocks = Blocks {
            by_use: LruCache::unbounded(),
            small_bytes: 0,
            large_bytes: 0,
            offered: VecDeque::new(),
            offered_bytes: 0,
            in_use: IN_USE,
        };
        Self { blocks: Mutex::new(blocks), buffers, files }
    }

    /// Appends the bytes `part` of a block to `out`; `len` is the length of the block. Drops the block when its end has
    /// been read. Calls `render` if no other thread has rendered the block or is doing so. Returns whether it did.
    ///
    /// # Errors
    /// Any error of `render`.
    pub fn read<E>(
        &self,
        key: RenderedKey,
        (part, len): (Range<usize>, usize),
        out: &mut ReplyBytes,
        help: impl Fn() -> bool,
        render: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
    ) -> Result<bool, E> {
        self.read_or_make(key, (part, len), out, help, |block, part| {
            Ok((self.make(&key, block, render)?, part))
        })
    }

    /// Like [`Self::read`], for a block above [`HUGE_BYTES`]. `failed` converts an error of its file.
    pub(in crate::view) fn read_huge<E>(
        &self,
        key: RenderedKey,
        (part, len): (Range<usize>, usize),
        out: &mut ReplyBytes,
        failed: impl FnOnce(io::Error) -> E,
        render: impl FnOnce(&mut Spool) -> Result<(), E>,
    ) -> Result<bool, E> {
        let make = |block: &Block, part: Range<usize>| {
            self.move_surplus();
            let _making = RenderGuard(block);
            let mut spool = Spool::in_file(self.files.clone());
            render(&mut spool).inspect_err(|_| self.blocks.lock().forget(&key))?;
            let spool = match spool.into_memory() {
                Err(spool) => Arc::new(spool),
                Ok(bytes) => {
                    let mut buffer = Buffer::default();
                    *buffer = bytes;
                    return Ok((self.keep_in_memory(block, buffer), part));
                }
            };
            block.set(BlockState::InFile(spool.clone()));
            self.blocks.lock().note_in_file(&key);
            self.read_file(&spool, &part).map_err(failed)
        };
        self.read_or_make(key, (part, len), out, || false, make)
    }

    fn read_or_make<E>(
        &self,
        key: RenderedKey,
        (part, len): (Range<usize>, usize),
        out: &mut ReplyBytes,
        help: impl Fn() -> bool,
        make: impl FnOnce(&Block, Range<usize>) -> Result<Piece, E>,
    ) -> Result<bool, E> {
        let is_to_its_end = part.end == len;
        let block = {
            let mut blocks = self.blocks.lock();
            let block = blocks.block(key, len);
            if let Some(entry) = blocks.by_use.peek_mut(&key) {
                entry.is_read = true;
            }
            block
        };
        let found = match block.made(help) {
            Some(RenderedAs::InMemory(buffer)) => Some((buffer, part.clone())),
            // If the file can't be read, the block is rendered again.
            Some(RenderedAs::InFile(file)) => self.read_file(&file, &part).ok(),
            None => None,
        };
        let is_found = found.is_some();
        let (buffer, part) = found.map_or_else(|| make(&block, part), Ok)?;
        out.share(&buffer, part);
        if is_to_its_end {
            self.blocks.lock().forget(&key);
        }
        Ok(!is_found)
    }

    fn read_file(&self, file: &Spool, part: &Range<usize>) -> io::Result<Piece> {
        let mut piece = self.buffers.take_sized(part.len());
        file.read(part.start, &mut piece)?;
        Ok((Arc::new(piece), 0..part.len()))
    }

    /// Renders a block before it is needed. Does nothing if the block is cached or huge, or if there is no free memory.
    ///
    /// # Errors
    /// Any error of `render`.
    pub fn make_ahead<E>(
        &self,
        key: RenderedKey,
        len: usize,
        render: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
    ) -> Result<(), E> {
        let block = {
            let mut blocks = self.blocks.lock();
            let is_full = is_large(len) && blocks.large_bytes > 0 && blocks.large_bytes + len > LARGE_BYTES;
            if is_full || len > HUGE_BYTES {
                return Ok(());
            }
            blocks.block(key, len)
        };
        if block.begin() { self.make(&key, &block, render).map(drop) } else { Ok(()) }
    }

    /// Keeps a block that was rendered while it was measured. Its reader may never come, so it doesn't stay long.
    pub fn offer(&self, key: RenderedKey, buffer: Buffer) {
        let mut blocks = self.blocks.lock();
        let block = blocks.block(key, buffer.len());
        blocks.count_buffer(&key, &buffer);
        blocks.offered.push_back((key, buffer.capacity()));
        blocks.offered_bytes += buffer.capacity();
        while (blocks.offered_bytes > OFFERED_BYTES || blocks.offered.len() > MOST_BLOCKS)
            && let Some((oldest, bytes)) = blocks.offered.pop_front()
        {
            blocks.offered_bytes -= bytes;
            blocks.forget_unread(&oldest);
        }
        drop(blocks);
        if block.begin() {
            block.set(BlockState::InMemory(Arc::new(buffer)));
        }
    }

    /// Whether a block is cached, or is being rendered.
    pub fn contains(&self, key: &RenderedKey) -> bool {
        self.blocks.lock().by_use.contains(key)
    }

    fn make<E>(
        &self,
        key: &RenderedKey,
        block: &Block,
        render: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
    ) -> Result<Arc<Buffer>, E> {
        self.move_surplus();
        let making = RenderGuard(block);
        let mut buffer = self.buffers.take();
        if let Err(error) = render(&mut buffer) {
            drop(making);
            self.blocks.lock().forget(key);
            return Err(error);
        }
        self.blocks.lock().count_buffer(key, &buffer);
        Ok(self.keep_in_memory(block, buffer))
    }

    fn keep_in_memory(&self, block: &Block, buffer: Buffer) -> Arc<Buffer> {
        let buffer = Arc::new(buffer);
        block.set(BlockState::InMemory(buffer.clone()));
        self.move_surplus();
        buffer
    }

    /// Moves large blocks to files until the rest fits into memory.
    fn move_surplus(&self) {
        loop {
            let Some((key, block, buffer)) = self.blocks.lock().surplus() else { return };
            match Spool::set_aside(&self.files, &buffer) {
                Ok(file) => block.set(BlockState::InFile(Arc::new(file))),
                Err(error) => {
                    tracing::debug!(%error, "a large block is rendered again for its next reader");
                    self.blocks.lock().forget(&key);
                }
            }
        }
    }

    /// Drops all blocks except those that are being rendered.
    pub fn forget_made(&self) {
        self.forget_unused(Duration::ZERO);
    }

    /// Like [`Self::forget_made`], but keeps the blocks that were used within the time `idle`.
    pub(super) fn forget_unused(&self, idle: Duration) {
        let mut blocks = self.blocks.lock();
        let unused = blocks.by_use.iter().rev().take_while(|(_, entry)| entry.used.elapsed() >= idle);
        let made = unused.filter(|(_, entry)| !entry.block.is_being_made());
        made.map(|(key, _)| *key).collect::<Vec<_>>().iter().for_each(|key| blocks.forget(key));
    }

    /// Drops a block that was rendered ahead of a reader, unless another reader has begun with it.
    pub fn forget_unread(&self, key: &RenderedKey) {
        self.blocks.lock().forget_unread(key);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::storage::files::unpacked::Room;

    const MIB: usize = 1024 * 1024;
    const LARGE: usize = 16 * MIB;

    /// Returns an empty cache with its directory for files.
    fn blocks(limit_bytes: u64) -> (RenderedBlocks, tempfile::TempDir) {
        let directory = tempfile::tempdir().unwrap();
        let room = Room { directories: vec![directory.path().to_owned()], limit_bytes, ..Room::default() };
        let blocks = RenderedBlocks::new(Buffers::default(), Arc::new(UnpackedFiles::new(room)));
        blocks.blocks.lock().in_use = Duration::MAX;
        (blocks, directory)
    }

    fn keys(count: u64) -> Vec<RenderedKey> {
        let (segment, isolation) = (SegmentUid::next(), Isolation::default());
        let key = |at| RenderedKey { segment, span: (at, at + 1), format: Format::Text, isolation };
        (0..count).map(key).collect()
    }

    /// Reads a part of a block. Each of its bytes is the position at which it begins. Returns whether the block was
    /// rendered for this read.
    fn read(blocks: &RenderedBlocks, key: RenderedKey, len: usize, part: Range<usize>) -> bool {
        let (byte, mut out) = (u8::try_from(key.span.0).unwrap(), ReplyBytes::default());
        let render = |buffer: &mut Vec<u8>| -> Result<(), ()> {
            // Without optimisation, `resize` writes byte by byte.
            buffer.append(&mut vec![byte; len]);
            Ok(())
        };
        let is_made = blocks.read(key, (part.clone(), len), &mut out, || false, render).unwrap();
        assert_eq!(out.len(), part.len());
        assert!(out.iter().all(|piece| piece[..] == vec![byte; piece.len()]));
        is_made
    }

    #[test]
    fn only_abandoned_blocks_are_dropped() {
        const IDLE: Duration = Duration::from_secs(30);
        let (blocks, _directory) = blocks(0);
        let keys = keys(2);
        assert!(keys.iter().all(|key| read(&blocks, *key, 100, 0..10)));
        blocks.blocks.lock().by_use.peek_mut(&keys[0]).unwrap().used -= IDLE;
        blocks.forget_unused(IDLE);
        assert_eq!(Vec::from_iter(keys.iter().map(|key| read(&blocks, *key, 100, 10..20))), [true, false]);
    }

    #[test]
    fn large_blocks_move_to_files_and_are_made_once_each() {
        let (blocks, directory) = blocks(1 << 30);
        let keys = keys(20);
        assert!(keys.iter().all(|key| read(&blocks, *key, LARGE, 0..MIB)));
        assert_eq!(blocks.blocks.lock().large_bytes, 9 * LARGE);
        for piece in 1..16 {
            let part = piece * MIB..(piece + 1) * MIB;
            assert!(!keys.iter().any(|key| read(&blocks, *key, LARGE, part.clone())));
        }
        let left = blocks.blocks.lock();
        assert_eq!((left.by_use.len(), left.large_bytes), (0, 0), "they were read to their ends");
        assert_eq!(std::fs::read_dir(&directory).unwrap().count(), 0, "no file has a name");
    }

    #[test]
    fn a_large_block_is_made_again_where_there_is_no_room_for_it() {
        let (blocks, _directory) = blocks(LARGE as u64);
        let keys = keys(11);
        assert!(keys.iter().all(|key| read(&blocks, *key, LARGE, 0..MIB)));
        let made: Vec<bool> = keys.iter().map(|key| read(&blocks, *key, LARGE, MIB..2 * MIB)).collect();
        assert!(!made[0], "the first one is in a file");
        assert!(made[1], "the second one found no room");
    }

    #[test]
    fn one_block_stays_in_memory_however_large_it_is() {
        let (blocks, _directory) = blocks(0);
        let keys = keys(1);
        assert!(read(&blocks, keys[0], LARGE_BYTES + MIB, 0..MIB));
        assert!(!read(&blocks, keys[0], LARGE_BYTES + MIB, MIB..2 * MIB));
    }

    #[test]
    fn unfinished_small_blocks_count_with_their_buffers_and_are_dropped_after_their_use() {
        let (blocks, _directory) = blocks(0);
        for key in keys(40) {
            blocks.buffers.take().reserve_exact(MIB);
            read(&blocks, key, 100, 0..1);
        }
        let mut kept = blocks.blocks.lock();
        assert_eq!(kept.small_bytes, 40 * MIB);
        kept.in_use = Duration::ZERO;
        kept.drop_surplus_small();
        assert_eq!(kept.small_bytes, SMALL_BYTES);
    }

    #[test]
    fn small_blocks_use_the_memory_that_large_ones_leave() {
        let (blocks, _directory) = blocks(0);
        let keys = keys(200);
        let (large, small) = keys.split_at(8);
        large.iter().for_each(|key| assert!(read(&blocks, *key, LARGE, 0..1)));
        small.iter().for_each(|key| assert!(read(&blocks, *key, MIB, 0..1)));
        let left = blocks.blocks.lock();
        assert_eq!((left.large_bytes, left.small_bytes), (8 * LARGE, SMALL_BYTES + LARGE));
        assert!(large.iter().all(|key| left.by_use.contains(key)));
    }

    #[test]
    fn an_unwanted_read_ahead_block_is_dropped_unless_it_is_read() {
        let (blocks, _directory) = blocks(0);
        let keys = keys(2);
        let made = Cell::new(0);
        let render = |buffer: &mut Vec<u8>| -> Result<(), ()> {
            made.set(made.get() + 1);
            buffer.resize(MIB, u8::try_from(made.get() - 1).unwrap());
            Ok(())
        };
        keys.iter().for_each(|key| blocks.make_ahead(*key, MIB, render).unwrap());
        blocks.make_ahead(keys[0], MIB, render).unwrap();
        assert_eq!(made.get(), 2);
        assert!(!read(&blocks, keys[0], MIB, 0..1));
        keys.iter().for_each(|key| blocks.forget_unread(key));
        assert!(!read(&blocks, keys[0], MIB, 0..1) && read(&blocks, keys[1], MIB, 0..1));
    }

    #[test]
    fn offered_blocks_that_nobody_reads_make_room_for_newer_ones() {
        let (blocks, _directory) = blocks(0);
        let keys = keys(50);
        for (byte, key) in (0..).zip(&keys) {
            let mut buffer = Buffer::default();
            *buffer = vec![byte; MIB];
            blocks.offer(*key, buffer);
            assert!(!read(&blocks, keys[0], MIB, 0..1), "a block stays while it is read");
        }
        assert_eq!(blocks.blocks.lock().small_bytes, OFFERED_BYTES + MIB);
        assert!(read(&blocks, keys[1], MIB, 0..MIB) && !read(&blocks, keys[49], MIB, 0..MIB));
    }

    #[test]
    fn a_block_that_failed_is_tried_again_by_its_next_reader() {
        let (blocks, _directory) = blocks(0);
        let keys = keys(1);
        let failed = blocks.read(keys[0], (0..1, MIB), &mut ReplyBytes::default(), || false, |_| Err(7));
        assert_eq!(failed, Err(7));
        assert!(read(&blocks, keys[0], MIB, 0..1));
    }
}
