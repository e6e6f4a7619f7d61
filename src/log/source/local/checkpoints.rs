//! Reads the offset checkpoints of a data directory, and reads them again when they change.

use std::collections::{BTreeMap, HashMap};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use crate::format::checkpoint;
use crate::log::files;
use crate::units::{Offset, TopicPartition};

/// Offsets by partition.
pub type Offsets = HashMap<TopicPartition, Offset>;

/// One checkpoint file, such as `log-start-offset-checkpoint`.
#[derive(Debug)]
pub struct CheckpointFile {
    /// Where the file is.
    pub path: Arc<Path>,
    known: Mutex<CachedOffsets>,
}

/// The offsets, and the state of the file when they were read.
#[derive(Debug, Default)]
struct CachedOffsets {
    /// Inode, length, and modification time in seconds and nanoseconds.
    state: Option<(u64, u64, i64, i64)>,
    offsets: Arc<Offsets>,
}

impl CheckpointFile {
    /// The checkpoint at `path`. The file need not exist.
    pub fn new(path: PathBuf) -> Self {
        Self { path: path.into(), known: Mutex::default() }
    }

    /// Returns the current offsets. A file that is missing or malformed has none, as in Kafka's loader.
    pub fn offsets(&self) -> Arc<Offsets> {
        self.refreshed().offsets.clone()
    }

    fn refreshed(&self) -> MutexGuard<'_, CachedOffsets> {
        let mut known = self.known.lock();
        let state = std::fs::symlink_metadata(&self.path).ok();
        let state = state.map(|meta| (meta.ino(), meta.len(), meta.mtime(), meta.mtime_nsec()));
        if known.state == state {
            return known;
        }
        let offsets = state.map(|_| read(&self.path).into_iter().collect()).unwrap_or_default();
        *known = CachedOffsets { state, offsets: Arc::new(offsets) };
        known
    }
}

/// Reads the offsets of a checkpoint. A file that is missing or malformed has none, as in Kafka's loader.
pub(in crate::log) fn read(path: &Path) -> BTreeMap<TopicPartition, Offset> {
    let bytes = files::read_small(path, files::MAX_SMALL_BYTES).unwrap_or_default();
    checkpoint::parse_offsets(&bytes).unwrap_or_default()
}
