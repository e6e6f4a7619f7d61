//! Reads the offset checkpoints of a data directory, and reads them again when they change.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

use crate::format::{checkpoint, names};
use crate::log::notes::CachedNotes;
use crate::storage::files::{self, FileId, FileState, attached};
use crate::units::{Offset, TopicPartition};

/// A bucket that has failed is asked again after this time. Every request needs the checkpoints, and must not wait each time.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// Offsets by partition.
pub type Offsets = HashMap<TopicPartition, Offset>;

/// The checkpoints of a data directory.
#[derive(Debug, Default)]
pub struct Checkpoints {
    /// `None` if the partition lies in no data directory.
    pub(in crate::log) directory: Option<PathBuf>,
    pub(in crate::log) log_start: Option<CheckpointFile>,
    pub(in crate::log) high_watermark: Option<CheckpointFile>,
    pub(in crate::log) recovery_point: Option<CheckpointFile>,
    pub(in crate::log) cleaner: Option<CheckpointFile>,
    pub(in crate::log) notes: CachedNotes,
}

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
    /// Why the file exists, but can't be read.
    fault: Option<String>,
    /// When a bucket has failed to send the file.
    failed_at: Option<Instant>,
}

impl Checkpoints {
    /// Returns the checkpoints of a partition that has no other than the cleaner's.
    pub(crate) fn of_cleaner(cleaner: Option<CheckpointFile>) -> Self {
        Self { cleaner, ..Self::default() }
    }

    /// Returns the checkpoints in `directory` for which `is_wanted` is true.
    pub(super) fn of(directory: &Path, is_wanted: impl Fn(&Path) -> bool) -> Self {
        let checkpoint = |name| {
            let path = directory.join(name);
            is_wanted(&path).then(|| CheckpointFile::new(path))
        };
        Self {
            directory: Some(directory.to_owned()),
            log_start: checkpoint(names::LOG_STARTS),
            high_watermark: checkpoint(names::HIGH_WATERMARKS),
            recovery_point: checkpoint(names::RECOVERY_POINTS),
            cleaner: checkpoint(names::CLEANER_OFFSETS),
            notes: CachedNotes::default(),
        }
    }

    /// Whether the data directory has an entry of this name.
    pub(in crate::log) fn lie_beside(&self, name: &str) -> bool {
        self.directory.as_ref().is_some_and(|directory| files::exists(&directory.join(name)))
    }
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

    /// Like [`Self::offsets`], but returns `None` if the file is missing or can't be read.
    pub(in crate::log) fn sound_offsets(&self) -> Option<Arc<Offsets>> {
        let known = self.refreshed();
        (known.state.is_some() && known.fault.is_none()).then(|| known.offsets.clone())
    }

    /// Tells why the file exists, but can't be read.
    pub(in crate::log) fn fault(&self) -> Option<String> {
        self.refreshed().fault.clone()
    }

    /// Whether the fault is a failed request to a bucket, which is logged at once.
    pub(in crate::log) fn has_logged_fault(&self) -> bool {
        self.known.lock().failed_at.is_some()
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
        let parsed = match bytes {
            // A broker creates the file empty.
            Ok(bytes) if bytes.is_empty() => Ok(BTreeMap::new()),
            Ok(bytes) => checkpoint::parse_offsets(&bytes).map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        let fault = parsed.as_ref().err().filter(|_| state.is_some()).cloned();
        let offsets = Arc::new(parsed.into_iter().flatten().collect());
        *known = CachedOffsets { state, offsets, fault, failed_at };
        known
    }
}

/// Reads the offsets of a checkpoint. A file that is missing or malformed has none, as in Kafka's loader.
pub(crate) fn read(path: &Path) -> BTreeMap<TopicPartition, Offset> {
    let bytes = files::read_small(path, files::MAX_SMALL_BYTES).unwrap_or_default();
    checkpoint::parse_offsets(&bytes).unwrap_or_default()
}
