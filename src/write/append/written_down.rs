//! The checkpoints of a data directory and its mark of a clean shutdown.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::{Path, PathBuf};

use crate::format::checkpoint::{self, CheckpointError};
use crate::format::names::{self, Kind, PartitionDir};
use crate::log::LogError;
use crate::log::source::local::checkpoints;
use crate::storage::files;
use crate::storage::files::disk::{self, Disk};
use crate::units::{Offset, TopicPartition};
use crate::write::append::bounds::Bounds;

/// The broker epoch in a clean-shutdown mark that has none.
const UNKNOWN_EPOCH: i64 = -1;

/// The content of `.kafka_cleanshutdown` since Kafka 3.7. Before that the file was empty.
#[derive(Debug, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
struct CleanShutdown {
    broker_epoch: i64,
}

type Offsets = BTreeMap<TopicPartition, Offset>;

/// The contents of a data directory's checkpoints and clean-shutdown mark.
#[derive(Debug, Clone, Default)]
pub struct Checkpoints {
    /// `recovery-point-offset-checkpoint`: all records below these offsets are durable.
    pub recovery_points: Offsets,
    /// `replication-offset-checkpoint`: the high watermarks.
    pub high_watermarks: Offsets,
    /// `log-start-offset-checkpoint`. It only has partitions whose log doesn't start with their first segment.
    pub log_starts: Offsets,
    /// `cleaner-offset-checkpoint`: compaction has read the logs up to these offsets.
    pub cleaned: Offsets,
    /// Whether the directory has a clean-shutdown mark.
    pub is_clean: bool,
}

/// A checkpoint that is malformed or can't be read, so that a broker wouldn't start.
#[derive(Debug, thiserror::Error)]
#[error(
    "{}: {cause}. A broker would not start with this file, so topicfs writes nothing to this directory. Restore it from a backup, or remove it: \
     then {}", path.display(), without(path)
)]
pub struct CheckpointFileError {
    /// The file.
    path: PathBuf,
    cause: CheckpointCause,
}

#[derive(Debug, thiserror::Error)]
enum CheckpointCause {
    #[error(transparent)]
    Malformed(CheckpointError),
    #[error(transparent)]
    Unreadable(std::io::Error),
}

/// Describes how a broker behaves if this checkpoint is missing.
fn without(path: &Path) -> &'static str {
    match path.file_name().and_then(|name| name.to_str()) {
        Some(names::LOG_STARTS) => {
            "records that were deleted may be served again, back to the start of their segment"
        }
        Some(names::RECOVERY_POINTS) => "all logs are checked after the next unclean shutdown",
        Some(names::HIGH_WATERMARKS) => "high watermarks begin at the start of their logs",
        _ => "compaction starts again from the beginning",
    }
}

/// Reads an offset checkpoint. A missing file has no offsets.
fn read_checkpoint(path: PathBuf) -> Result<Offsets, CheckpointFileError> {
    let parsed = match files::read_small(&path, files::MAX_SMALL_BYTES) {
        Ok(bytes) => checkpoint::parse_offsets(&bytes).map_err(CheckpointCause::Malformed),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Offsets::new()),
        Err(error) => Err(CheckpointCause::Unreadable(error)),
    };
    parsed.map_err(|cause| CheckpointFileError { path, cause })
}

impl Checkpoints {
    /// Reads the checkpoints of a directory that will be written to.
    ///
    /// # Errors
    /// If a checkpoint is malformed or can't be read. Ignoring it could make deleted records visible again.
    pub(crate) fn read_for_writing(directory: &Path) -> Result<Self, CheckpointFileError> {
        Self::read_with(directory, read_checkpoint)
    }

    /// Reads the checkpoints of a directory that will only be read. Missing and malformed files count as empty.
    pub fn read(directory: &Path) -> Self {
        let Ok(read) = Self::read_with::<Infallible>(directory, |path| Ok(checkpoints::read(&path)));
        read
    }

    fn read_with<E>(directory: &Path, read: fn(PathBuf) -> Result<Offsets, E>) -> Result<Self, E> {
        Ok(Self {
            recovery_points: read(directory.join(names::RECOVERY_POINTS))?,
            high_watermarks: read(directory.join(names::HIGH_WATERMARKS))?,
            log_starts: read(directory.join(names::LOG_STARTS))?,
            cleaned: read(directory.join(names::CLEANER_OFFSETS))?,
            is_clean: directory.join(names::CLEAN_SHUTDOWN).exists(),
        })
    }

    /// Writes the recovery points and the high watermarks, but not the other two checkpoints.
    ///
    /// # Errors
    /// If a checkpoint can't be written.
    pub(super) fn write(&self, disk: &dyn Disk, directory: &Path) -> Result<(), LogError> {
        let files = [
            (names::RECOVERY_POINTS, &self.recovery_points),
            (names::HIGH_WATERMARKS, &self.high_watermarks),
        ];
        for (name, offsets) in files {
            disk::replace(disk, &directory.join(name), checkpoint::format_offsets(offsets).as_bytes())?;
        }
        disk::sync_directory(disk, directory)
    }

    /// The offsets of one partition.
    pub fn bounds(&self, name: &TopicPartition) -> Bounds {
        Bounds {
            log_start: self.log_starts.get(name).copied(),
            high_watermark: self.high_watermarks.get(name).copied(),
            cleaned: self.cleaned.get(name).copied(),
            open: None,
        }
    }

    /// Writes the checkpoints that differ from `before`.
    ///
    /// # Errors
    /// If a checkpoint can't be written.
    pub(in crate::write) fn write_changes(
        &self,
        before: &Self,
        disk: &dyn Disk,
        directory: &Path,
    ) -> Result<(), LogError> {
        let files = [
            (names::RECOVERY_POINTS, &self.recovery_points, &before.recovery_points),
            (names::HIGH_WATERMARKS, &self.high_watermarks, &before.high_watermarks),
            (names::LOG_STARTS, &self.log_starts, &before.log_starts),
            (names::CLEANER_OFFSETS, &self.cleaned, &before.cleaned),
        ];
        for (name, offsets, _) in files.iter().filter(|(_, now, before)| now != before) {
            disk::replace(disk, &directory.join(name), checkpoint::format_offsets(offsets).as_bytes())?;
        }
        disk::sync_directory(disk, directory)
    }

    /// Removes a deleted partition from all checkpoints.
    pub(super) fn remove_partition(&mut self, name: &TopicPartition) {
        let Self { recovery_points, high_watermarks, log_starts, cleaned, .. } = self;
        for offsets in [recovery_points, high_watermarks, log_starts, cleaned] {
            offsets.remove(name);
        }
    }
}

/// Whether the clean-shutdown mark has a broker epoch, or may have one because it can't be read.
pub(super) fn may_have_broker_epoch(directory: &Path) -> bool {
    let has_none = |bytes: Vec<u8>| {
        let mark = serde_json::from_slice::<CleanShutdown>(&bytes);
        bytes.is_empty() || mark.is_ok_and(|mark| mark.broker_epoch == UNKNOWN_EPOCH)
    };
    !files::read_small(&directory.join(names::CLEAN_SHUTDOWN), files::MAX_SMALL_BYTES).is_ok_and(has_none)
}

/// Writes a clean-shutdown mark without a broker epoch.
///
/// # Errors
/// If the mark can't be written.
pub(super) fn mark_clean(disk: &dyn Disk, directory: &Path) -> Result<(), LogError> {
    let mark = format!(r#"{{"version":0,"brokerEpoch":{UNKNOWN_EPOCH}}}"#);
    disk::replace(disk, &directory.join(names::CLEAN_SHUTDOWN), mark.as_bytes())?;
    disk::sync_directory(disk, directory)
}

/// Returns the partitions that a broker would load from a directory, and their directories. Leaves out the metadata log, which KRaft
/// loads in its own way, and directories that wait for deletion or were set aside.
///
/// # Errors
/// If the directory can't be listed.
pub fn partitions(directory: &Path) -> Result<Vec<(TopicPartition, PathBuf)>, LogError> {
    let entries = files::read_dir(directory).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let mut found: Vec<(TopicPartition, PathBuf)> = entries
        .map_err(|error| LogError::io(directory, "list", error))?
        .into_iter()
        .filter(|entry| entry.file_type().is_ok_and(rustix::fs::FileType::is_dir))
        .filter_map(|entry| {
            let parsed = PartitionDir::parse(entry.file_name().to_str()?)?;
            let is_loaded = matches!(parsed.kind, Kind::Current | Kind::Future { .. });
            let is_metadata =
                [names::METADATA_TOPIC, names::METADATA_TOPIC_2_8].contains(&&*parsed.partition.topic);
            (is_loaded && !is_metadata).then(|| (parsed.partition, entry.path()))
        })
        .collect();
    found.sort_unstable();
    Ok(found)
}

/// Like [`partitions`], but without replicas that a broker is moving to another disk (`-future`).
///
/// # Errors
/// If the directory can't be listed.
pub fn current_partitions(directory: &Path) -> Result<Vec<(TopicPartition, PathBuf)>, LogError> {
    let mut partitions = partitions(directory)?;
    partitions.retain(|(name, path)| path.ends_with(name.to_string()));
    Ok(partitions)
}
