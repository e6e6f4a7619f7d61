//! Reads the producer state and the leader epochs that a broker has saved in a partition's directory.

use std::path::Path;

use crate::format::checkpoint;
use crate::format::names::{self, FileType, SegmentFile};
use crate::format::snapshot::{self, ProducerEntry};
use crate::log::derived::epochs::Epochs;
use crate::log::derived::producers::Producers;
use crate::log::segment::beside::live_path;
use crate::storage::files;
use crate::units::Offset;

/// Returns the offsets of a directory's producer snapshots, in order.
pub(crate) fn snapshots(directory: &Path) -> Vec<Offset> {
    let files = files::list(directory).into_iter().flatten().filter_map(|entry| entry.segment_file());
    let live = files.filter(|file| *file == SegmentFile::live(file.base, FileType::Snapshot));
    let mut found: Vec<Offset> = live.map(|file| file.base).collect();
    found.sort_unstable();
    found
}

/// Reads the entries of a producer snapshot; `None` if it is missing or invalid.
pub(in crate::log) fn snapshot_entries(directory: &Path, at: Offset) -> Option<Vec<ProducerEntry>> {
    let path = live_path(directory, at, FileType::Snapshot);
    snapshot::parse(&files::read_small(&path, files::MAX_SMALL_BYTES).ok()?).ok()
}

/// Reads the producer snapshot at an offset; `None` if it is missing or invalid.
pub(crate) fn read_snapshot(directory: &Path, at: Offset) -> Option<Producers> {
    Some(Producers::from_snapshot(&snapshot_entries(directory, at)?))
}

/// Reads the leader epochs; none if the checkpoint is missing or invalid.
pub(crate) fn read_epochs(directory: &Path) -> Epochs {
    let bytes = files::read_small(&directory.join(names::LEADER_EPOCHS), files::MAX_SMALL_BYTES).ok();
    let entries = bytes.and_then(|bytes| checkpoint::parse_epochs(&bytes).ok());
    entries.map(|entries| Epochs::from_entries(&entries)).unwrap_or_default()
}
