//! Checks small files, without the log. That is cheap, so `problems` in a mount includes it.

use std::collections::HashSet;
use std::io;
use std::path::Path;

use serde::Deserialize;

use crate::format::checkpoint::{self, CheckpointError, EpochEntry};
use crate::format::names::{self, SegmentFile};
use crate::format::properties::{MetaProperties, PropertiesError};
use crate::format::{partition_metadata, snapshot};
use crate::inspect::verify::epochs;
use crate::log::problem::{Kind, Problem};
use crate::log::segment::file_state::may_be_written;
use crate::storage::files;
use crate::storage::files::text::position_of_line;
use crate::units::{Offset, Position, TopicPartition};

/// Reads a small file; `None` if it doesn't exist.
pub(super) fn read(path: &Path) -> Result<Option<Vec<u8>>, Problem> {
    match files::read_small(path, files::MAX_SMALL_BYTES) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) if error.kind() == io::ErrorKind::FileTooLarge => {
            Err(Problem::of_file(path, Kind::TooLarge, error.to_string()))
        }
        Err(error) => Err(Problem::unreadable(path, &error)),
    }
}

/// A problem with a whole file.
fn whole(path: &Path, kind: Kind, bytes: &[u8], cause: String) -> Problem {
    Problem::of_file(path, kind, cause).at(Position(0), bytes.len() as u64)
}

/// A problem with one line of a text file.
fn line(path: &Path, kind: Kind, bytes: &[u8], number: usize, cause: String) -> Problem {
    let (position, len) = position_of_line(bytes, number);
    Problem::of_file(path, kind, cause).at(position, len)
}

fn malformed(path: &Path, kind: Kind, bytes: &[u8], error: &CheckpointError) -> Problem {
    line(path, kind, bytes, error.line, error.to_string())
}

/// Reads the entries of an offset checkpoint. Negative offsets are malformed.
pub(super) fn offsets(
    path: &Path,
    bytes: &[u8],
) -> Result<std::collections::BTreeMap<TopicPartition, Offset>, Problem> {
    checkpoint::parse_offsets(bytes).map_err(|error| malformed(path, Kind::Checkpoint, bytes, &error))
}

/// Checks `leader-epoch-checkpoint`. Returns its entries if they are in order, and the problems.
pub(super) fn leader_epochs(path: &Path, bytes: &[u8]) -> (Option<Vec<EpochEntry>>, Vec<Problem>) {
    match checkpoint::parse_epochs(bytes) {
        Ok(entries) => {
            let wrong = epochs::unsorted(&entries);
            let to_problem = |(number, cause)| epoch_entry(path, bytes, &entries, number, cause);
            let problems: Vec<_> = wrong.into_iter().map(to_problem).collect();
            (problems.is_empty().then_some(entries), problems)
        }
        Err(error) => (None, vec![malformed(path, Kind::Epochs, bytes, &error)]),
    }
}

/// A problem with an entry of `leader-epoch-checkpoint`.
pub(super) fn epoch_entry(
    path: &Path,
    bytes: &[u8],
    entries: &[EpochEntry],
    number: usize,
    cause: String,
) -> Problem {
    // The first two lines have the version and the number of entries.
    let problem = line(path, Kind::Epochs, bytes, number + 3, cause);
    entries.get(number).map_or(problem.clone(), |entry| problem.about(entry.start_offset))
}

/// Checks `partition.metadata`.
pub(super) fn partition_metadata(path: &Path, bytes: &[u8]) -> Option<Problem> {
    let error = partition_metadata::parse(bytes).err()?;
    Some(whole(path, Kind::Metadata, bytes, error.to_string()))
}

/// Reads and checks `meta.properties`.
pub(super) fn meta_properties(path: &Path, bytes: &[u8]) -> Result<MetaProperties, Problem> {
    let to_problem = |error: PropertiesError| {
        let cause = error.to_string();
        match error {
            PropertiesError::Escape { line: number }
            | PropertiesError::Number { line: number, .. }
            | PropertiesError::Version { line: number, .. }
            | PropertiesError::Uuid { line: number, .. } => line(path, Kind::Metadata, bytes, number, cause),
            _ => whole(path, Kind::Metadata, bytes, cause),
        }
    };
    if bytes.is_empty() {
        return Err(Problem::of_file(path, Kind::Metadata, "the file is empty"));
    }
    MetaProperties::parse(bytes).map_err(to_problem)
}

/// The required fields of `quorum-state`, in versions 0 and 1.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct QuorumState {
    leader_epoch: i32,
    #[expect(dead_code, reason = "it must be there, and a number")]
    leader_id: i32,
    #[expect(dead_code, reason = "it must be there, and a number")]
    voted_id: i32,
    #[serde(rename = "data_version")]
    data_version: i16,
}

/// Checks `quorum-state`.
pub(super) fn quorum_state(path: &Path, bytes: &[u8]) -> Option<Problem> {
    let cause = match serde_json::from_slice::<QuorumState>(bytes) {
        Err(error) => error.to_string(),
        Ok(QuorumState { data_version, .. }) if !(0..=1).contains(&data_version) => {
            format!("unknown data_version {data_version}; expected 0 or 1")
        }
        Ok(QuorumState { leader_epoch, .. }) if leader_epoch < 0 => {
            format!("leaderEpoch is {leader_epoch}, but must not be negative")
        }
        Ok(_) => return None,
    };
    Some(whole(path, Kind::Metadata, bytes, cause))
}

/// A node also insists on the fields of `quorum-state` that only one version has.
pub(super) fn missing_quorum_field(bytes: &[u8]) -> Option<&'static str> {
    let state: serde_json::Value = serde_json::from_slice(bytes).ok()?;
    let needed: &[_] = if state["data_version"] == 0 {
        &["clusterId", "appliedOffset", "currentVoters"]
    } else {
        &["votedDirectoryId"]
    };
    needed.iter().copied().find(|name| state.get(name).is_none())
}

/// Checks a producer snapshot. All of its offsets must be below the one in its name.
pub(super) fn producer_snapshot(path: &Path, bytes: &[u8]) -> Vec<Problem> {
    let entries = match snapshot::parse(bytes) {
        Ok(entries) => entries,
        // A broker writes a snapshot under its final name.
        Err(_) if may_be_written(path) => return Vec::new(),
        Err(error) => return vec![whole(path, Kind::Snapshot, bytes, error.to_string())],
    };
    let name = files::name_of(path);
    let end = SegmentFile::parse(name).map(|file| file.base);
    let mut seen = HashSet::new();
    let mut problems = Vec::new();
    for (number, entry) in (0..).zip(&entries) {
        let id = entry.producer_id;
        let last = entry.largest_offset();
        let cause = match (last, end) {
            _ if !seen.insert(id) => format!("producer {} is there twice", id.0),
            (Some(last), Some(end)) if last >= end => {
                format!(
                    "producer {} was last seen at offset {last}, but the snapshot covers only offsets before {end}",
                    id.0
                )
            }
            _ => continue,
        };
        let at = Position(snapshot::HEADER_LEN as u64 + number * snapshot::ENTRY_LEN as u64);
        let problem = Problem::of_file(path, Kind::Snapshot, cause).at(at, snapshot::ENTRY_LEN as u64);
        problems.push(last.map_or(problem.clone(), |last| problem.about(last)));
    }
    problems
}

/// Checks a small file by its name. Any other name counts as a producer snapshot's.
pub(super) fn by_name(path: &Path, name: &str) -> Vec<Problem> {
    let bytes = match read(path) {
        Ok(Some(bytes)) => bytes,
        Ok(None) => return Vec::new(),
        Err(problem) => return vec![problem],
    };
    match name {
        names::PARTITION_METADATA => partition_metadata(path, &bytes).into_iter().collect(),
        names::LEADER_EPOCHS => leader_epochs(path, &bytes).1,
        names::QUORUM_STATE => quorum_state(path, &bytes).into_iter().collect(),
        names::META_PROPERTIES => meta_properties(path, &bytes).err().into_iter().collect(),
        _ if names::OFFSET_CHECKPOINTS.contains(&name) => offsets(path, &bytes).err().into_iter().collect(),
        _ => producer_snapshot(path, &bytes),
    }
}
