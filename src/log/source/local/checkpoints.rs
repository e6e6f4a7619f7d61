//! Reads the offset checkpoints of a data directory, and reads them again when they change.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

use crate::format::checkpoint;
use crate::log::files::{self, FileId, FileState, attached};
use crate::units::{Offset, TopicPartition};

/// A bucket that has failed is asked again after this time. Every request needs the checkpoints, and must not wait each time.
const RETRY_AFTER: Duration = Duration::from_secs(10);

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
    state: Option<(FileId, FileState)>,
    offsets: Arc<Offsets>,
    /// When a bucket has failed to send the file.
    failed_at: Option<Instant>,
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
        let state = files::lstat(&self.path).ok().map(|stat| (stat.id, stat.state));
        if known.state == state && known.failed_at.is_none_or(|at| at.elapsed() < RETRY_AFTER) {
            return known;
        }
        let bytes = files::read_small(&self.path, files::MAX_SMALL_BYTES);
        let failure = bytes.as_ref().err().filter(|_| state.is_some() && attached::is_far(&self.path));
        let failed_at = failure.map(|error| {
            tracing::warn!(file = %self.path.display(), %error, "a checkpoint can't be read, so its offsets are ignored");
            Instant::now()
        });
        let offsets = checkpoint::parse_offsets(&bytes.unwrap_or_default()).unwrap_or_default();
        *known = CachedOffsets { state, offsets: Arc::new(offsets.into_iter().collect()), failed_at };
        known
    }
}

/// Reads the offsets of a checkpoint. A file that is missing or malformed has none, as in Kafka's loader.
pub(in crate::log) fn read(path: &Path) -> BTreeMap<TopicPartition, Offset> {
    let bytes = files::read_small(path, files::MAX_SMALL_BYTES).unwrap_or_default();
    checkpoint::parse_offsets(&bytes).unwrap_or_default()
}
