//! Checks the file names in a partition directory, by what a starting broker does with each.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::format::names::{
    self, FileState, FileType, KraftSnapshot, PackedSegment, SegmentFile, TieredFile,
};
use crate::log::problem::{Kind, Problem};
use crate::storage::files;
use crate::units::{Offset, Position};

/// The files of a partition directory.
#[derive(Debug, Default)]
pub(super) struct Listing {
    /// Problems and notes about file names.
    pub(super) problems: Vec<Problem>,
    /// Whether some segment has a time index.
    pub(super) has_time_indexes: bool,
    /// Producer snapshots in the order of their offsets.
    pub(super) snapshots: Vec<PathBuf>,
    pub(super) kraft_snapshots: Vec<PathBuf>,
    /// The files of [`SMALL`] that exist.
    pub(super) small: Vec<(PathBuf, &'static str)>,
    /// Live files of each segment, by base.
    live: BTreeMap<Offset, Vec<(FileType, PathBuf, u64)>>,
    /// Files of a segment that a broker doesn't use, by base offset and state. Only one of them is reported, the log if there is one.
    unused: BTreeMap<(Offset, FileState), (PathBuf, u64)>,
}

/// The small files of a partition.
const SMALL: [&str; 3] = [names::PARTITION_METADATA, names::LEADER_EPOCHS, names::QUORUM_STATE];

impl Listing {
    pub(super) fn of(directory: &Path) -> Self {
        let mut listing = Self::default();
        let entries = match files::read_dir(directory) {
            Ok(entries) => entries,
            // If a broker has deleted the directory since it was listed, that is no problem.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return listing,
            Err(error) => {
                listing.problems.push(Problem::unreadable(directory, &error));
                return listing;
            }
        };
        for entry in entries {
            match entry {
                Ok(entry) => listing.add(&entry),
                Err(error) => listing.problems.push(Problem::unreadable(directory, &error)),
            }
        }
        listing.snapshots.sort_unstable();
        listing.kraft_snapshots.sort_unstable();
        listing.conclude();
        listing
    }

    fn add(&mut self, entry: &files::Entry) {
        let (path, name) = (entry.path(), entry.file_name());
        let name = name.to_string_lossy();
        // A broker may delete the file between the two calls.
        let Ok(metadata) = files::lstat(&path) else { return };
        let len = metadata.len();
        if !metadata.is_file() {
            let cause = match (metadata.is_dir(), metadata.is_symlink()) {
                (true, _) => "a directory",
                (_, true) => "a symbolic link",
                _ => "neither a file nor a directory",
            };
            self.problems.push(Problem::of_file(&path, Kind::Foreign, format!("{cause}: not read")));
        } else if let Some(file) = SegmentFile::parse(&name) {
            self.add_segment_file(file, path, len);
        } else if let Some(file) = KraftSnapshot::parse(&name) {
            match file.state {
                FileState::Live => self.kraft_snapshots.push(path),
                _ => self.problems.push(leftover(&path, len, WAITS)),
            }
        } else if let Some(packed) = PackedSegment::parse(&name) {
            self.live.entry(packed.base).or_default().push((FileType::Log, path, len));
        } else if TieredFile::parse(&name).is_some() || name == names::NOTES {
            // `Partition::notes` reports copies of tiered segments, and the check of the offsets reports a repair's holes.
        } else if let Some(small) = SMALL.into_iter().find(|small| **small == *name) {
            self.small.push((path, small));
        } else if name.ends_with(".tmp") || name.ends_with(".checkpoint.part") {
            self.problems.push(leftover(&path, len, "half written when a broker was stopped"));
        } else {
            self.problems.push(odd_name(&path, &name, len));
        }
    }

    fn add_segment_file(&mut self, file: SegmentFile, path: PathBuf, len: u64) {
        self.has_time_indexes |= file.file_type == FileType::TimeIndex && file.state == FileState::Live;
        if file.state == FileState::Live {
            match file.file_type {
                FileType::Snapshot => self.snapshots.push(path),
                of => self.live.entry(file.base).or_default().push((of, path, len)),
            }
            return;
        }
        let kept = self.unused.entry((file.base, file.state)).or_insert_with(|| (path.clone(), len));
        if file.file_type == FileType::Log {
            *kept = (path, len);
        }
    }

    fn conclude(&mut self) {
        let cleaned = self.unused.keys().filter(|(_, state)| *state == FileState::Cleaned);
        let lowest_cleaned = cleaned.map(|(base, _)| *base).min();
        for ((base, state), (path, len)) in &self.unused {
            let why = match state {
                FileState::Cleaned => {
                    "compaction was interrupted while it wrote this file: a broker removes it"
                }
                // Files are renamed from the highest base offset down, so this swap was not complete.
                FileState::Swap if lowest_cleaned.is_some_and(|lowest| lowest <= *base) => {
                    "compaction was interrupted before all of its files were complete: a broker removes this one, and \
                     keeps the original segments"
                }
                FileState::Swap => {
                    "compaction was interrupted after it wrote this file: a broker completes the swap"
                }
                FileState::Live | FileState::Deleted => WAITS,
            };
            self.problems.push(leftover(path, *len, why));
        }
        let is_swapped = |base: &Offset| self.unused.keys().any(|(of, _)| of == base);
        for (base, files) in &self.live {
            let has_log = files.iter().any(|(file_type, ..)| *file_type == FileType::Log);
            if has_log || is_swapped(base) {
                continue;
            }
            for (_, path, len) in files {
                self.problems.push(leftover(path, *len, "an index without its log: a broker removes it"));
            }
        }
    }
}

const WAITS: &str = "marked for deletion: a broker removes it";

fn leftover(path: &Path, len: u64, why: &str) -> Problem {
    Problem::of_file(path, Kind::Leftover, why).at(Position(0), len)
}

/// Reports a file whose name isn't Kafka's. The loader reads a segment's offset from everything before the first dot.
fn odd_name(path: &Path, name: &str, len: u64) -> Problem {
    if name.starts_with("._") {
        let cause = "attributes that macOS has saved: not read. Remove it before a broker starts here";
        return Problem::of_file(path, Kind::Foreign, cause).at(Position(0), len);
    }
    let suffixes = FileType::ALL.map(FileType::suffix);
    if !suffixes.iter().any(|suffix| name.ends_with(suffix)) {
        return Problem::of_file(path, Kind::Foreign, "not a file that belongs in a partition: not read")
            .at(Position(0), len);
    }
    let before = name.split('.').next().unwrap_or_default();
    let cause = match before.parse::<i64>() {
        Ok(base) => format!(
            "a segment's name must have 20 digits: not read, and a broker treats it as the segment at offset {base}"
        ),
        Err(_) => format!("{before:?} is not an offset: not read, and a broker fails on it at startup"),
    };
    Problem::of_file(path, Kind::Name, cause).at(Position(0), len)
}
