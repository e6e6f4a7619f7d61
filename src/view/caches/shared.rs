//! Pools and caches that all partitions of a mount share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use lru::LruCache;
use parking_lot::Mutex;

use crate::format::batch::{Batch, Decoder, Limits};
use crate::log::gap::Warnings;
use crate::log::keys::KeySpace;
use crate::log::segment::SegmentUid;
use crate::log::sidecar::Sidecars;
use crate::storage::bounded;
use crate::storage::files::unpacked::UnpackedFiles;
use crate::threads::pace::Pace;
use crate::view::caches::ahead_queue::Ahead;
use crate::view::caches::buffers::{Buffers, LARGEST};
use crate::view::caches::counts::Counts;
use crate::view::caches::known_times::KnownTimes;
use crate::view::caches::permits::{LARGE_BYTES, Permit, Permits};
use crate::view::caches::rendered::Rendered;
use crate::view::caches::rendered_blocks::RenderedBlocks;
use crate::view::caches::segment_map::SegmentMap;
use crate::view::caches::spool::Spool;
use crate::view::scope::Isolation;

/// How many measured segments are kept in memory, besides those in use. A partition may have a thousand segments, and a
/// mount 10,000 partitions.
const KEPT_MAPS: usize = 1024;
/// How many unused workspaces are kept.
const IDLE_WORKSPACES: usize = 8;

/// The pools and caches of a mount.
#[derive(Debug)]
pub struct Shared {
    /// Saved measurements; `None` without a cache directory.
    pub sidecars: Option<Sidecars>,
    /// Memory and directories for key indexes.
    pub key_space: Arc<KeySpace>,
    /// Memory for reading.
    pub buffers: Buffers,
    /// The times of records in segments.
    pub times: KnownTimes,
    /// The cache of rendered blocks.
    pub blocks: RenderedBlocks,
    /// The threads that render ahead of readers.
    pub ahead: Ahead,
    /// The counters for the mount's metrics.
    pub counts: Counts,
    pub(crate) warnings: Warnings,
    max_read_rate: Option<u64>,
    pace: Pace,
    workspaces: Mutex<Vec<Workspace>>,
    permits: Permits,
    files: Arc<UnpackedFiles>,
    /// Whether blocks or buffers were used since the last check.
    pub(in crate::view) was_used: AtomicBool,
    pub(in crate::view) maps: Mutex<SegmentMaps>,
}

/// The measurements of whole segments by their last use. Each isolation level has its own.
type SegmentMaps = LruCache<(SegmentUid, Isolation), Arc<SegmentMap>>;

/// Buffers for reading and decoding. They are reused.
#[derive(Debug, Default)]
pub struct Workspace {
    /// The source bytes of a block.
    pub input: Vec<u8>,
    /// Decodes records.
    pub decoder: Decoder,
    /// A rendered record of which only the length is needed.
    pub scratch: Vec<u8>,
}

impl Shared {
    /// Creates the pools and caches of a mount. Large rendered blocks may move to `files`.
    pub fn new(
        sidecars: Option<Sidecars>,
        key_space: KeySpace,
        max_read_rate: Option<u64>,
        files: Arc<UnpackedFiles>,
    ) -> Self {
        let buffers = Buffers::default();
        Self {
            sidecars,
            key_space: Arc::new(key_space),
            counts: Counts::default(),
            warnings: Warnings::default(),
            times: KnownTimes::default(),
            max_read_rate,
            pace: Pace::new(),
            blocks: RenderedBlocks::new(buffers.clone(), files.clone()),
            files,
            buffers,
            ahead: Ahead::default(),
            workspaces: Mutex::default(),
            permits: Permits::new(LARGE_BYTES),
            was_used: AtomicBool::new(false),
            maps: Mutex::new(bounded::lru(KEPT_MAPS)),
        }
    }

    /// Reserves memory for decoding a batch. The permit must be kept until the decoder has released its memory.
    pub fn permit(&self, batch: &Batch<'_>, limits: &Limits) -> Permit<'_> {
        self.permits.take(batch.max_decoded_len(limits))
    }

    /// Returns an empty queue for the rendered records of a block.
    pub(in crate::view) fn queue(&self) -> Rendered {
        Rendered::new(Spool::new(self.files.clone()))
    }

    /// Calls `work` with buffers from the pool.
    pub fn with_workspace<T>(&self, work: impl FnOnce(&mut Workspace) -> T) -> T {
        self.was_used.store(true, Ordering::Relaxed);
        let mut workspace = self.workspaces.lock().pop().unwrap_or_default();
        let result = work(&mut workspace);
        for buffer in [&mut workspace.input, &mut workspace.scratch] {
            if buffer.capacity() > LARGEST {
                *buffer = Vec::new();
            }
        }
        workspace.decoder.shrink();
        // The failure must not be blamed on the next user of the workspace.
        workspace.decoder.take_failed_allocation();
        self.counts.decoded(workspace.decoder.take_decoded());
        let mut idle = self.workspaces.lock();
        if idle.len() < IDLE_WORKSPACES {
            idle.push(workspace);
        }
        result
    }

    /// Drops rendered blocks and buffers if none were used since the last call. Otherwise drops only old blocks.
    pub fn give_up_idle(&self) {
        /// Readers of ranges leave blocks partly read, and a shared mount is never idle.
        const ABANDONED: Duration = Duration::from_secs(30);
        if self.was_used.swap(false, Ordering::Relaxed) {
            return self.blocks.forget_unused(ABANDONED);
        }
        self.blocks.forget_made();
        self.buffers.give_up();
        self.workspaces.lock().clear();
    }

    /// Drops the state of deleted segments. Segments that are still being read stay in `gone`.
    pub fn forget_segments(&self, gone: &mut Vec<SegmentUid>) {
        gone.retain(|uid| {
            self.times.forget(*uid);
            let keys =
                [Isolation::ReadUncommitted, Isolation::ReadCommitted].map(|isolation| (*uid, isolation));
            let mut maps = self.maps.lock();
            for key in &keys {
                if maps.peek(key).is_some_and(|map| Arc::strong_count(map) == 1) {
                    maps.pop(key);
                }
            }
            keys.iter().any(|key| maps.contains(key))
        });
    }

    /// Waits long enough to keep to the configured rate, after measuring has read `bytes`.
    pub fn pace(&self, bytes: u64) {
        if let Some(rate) = self.max_read_rate {
            let now = Instant::now();
            std::thread::sleep(self.pace.spend(bytes, rate, now) - now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::caches::rendered_blocks::RenderedKey;
    use crate::view::caches::reply_bytes::ReplyBytes;
    use crate::view::formats::format::Format;

    #[test]
    fn idle_memory_is_released() {
        let shared = Shared::new(None, KeySpace::new(0, Vec::new()), None, Arc::default());
        let key = RenderedKey {
            segment: SegmentUid::next(),
            span: (0, 1),
            format: Format::Text,
            isolation: Isolation::default(),
        };
        let is_kept = || {
            let render = |buffer: &mut Vec<u8>| -> Result<(), ()> {
                buffer.resize(1 << 20, 1);
                Ok(())
            };
            !shared.blocks.read(key, (0..1, 1 << 20), &mut ReplyBytes::default(), || false, render).unwrap()
        };
        shared.with_workspace(|_| ());
        assert!(!is_kept());
        shared.give_up_idle();
        assert!(is_kept(), "it was used a moment ago");
        shared.give_up_idle();
        assert!(!is_kept());
    }
}
