//! Finds the data directories in an archive, at any depth, and names the layouts that topicfs can't read.

use std::path::{Path, PathBuf};

use crate::format::names::{self, PartitionDir};
use crate::log::LogError;
use crate::log::segment::beside::base_of_name;
use crate::log::source::local::archived::ArchivedName;
use crate::log::source::local::{redpanda, tiered};
use crate::log::source::spec::{not_a_source, not_openable};
use crate::storage::files::archive_paths;
use crate::storage::files::{self, name_of};

/// How many names are shown of the tar files in a prefix.
const MOST_SHOWN: usize = 3;

/// Returns the data directories, tiered stores and directories of loose segments at and below `path`, sorted by name.
///
/// # Errors
/// If there is none. The message says what is there instead.
pub(crate) fn roots_in(path: &Path) -> Result<Vec<PathBuf>, LogError> {
    if !files::stat(path).map_err(|error| not_openable(path, &error))?.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let (mut roots, mut others, mut left) = (Vec::new(), Vec::new(), vec![path.to_owned()]);
    let mut backups = Vec::new();
    while let Some(directory) = left.pop() {
        if files::is_file(&directory.join(names::BACKUP_MARK)) {
            backups.push(format!("{} is a backup; pass that path as SOURCE to read it", directory.display()));
            continue;
        }
        if is_of_store(&directory) {
            roots.push(directory);
            continue;
        }
        let (mut folders, files) = entries(&directory);
        // A broker without partitions has only its checkpoints.
        let is_unused =
            folders.is_empty() && files.iter().any(|file| name_of(file) == names::RECOVERY_POINTS);
        let is_data =
            folders.extract_if(.., |folder| is_partition(folder) || is_of_store(folder)).count() > 0;
        let (segments, rest): (Vec<_>, Vec<_>) = files.into_iter().partition(|file| is_segment(file));
        roots.extend((is_data || is_unused || !segments.is_empty()).then_some(directory));
        // A data directory would ignore the segments that lie in it.
        roots.extend(segments.into_iter().filter(|_| is_data));
        others.extend(rest);
        left.extend(folders.into_iter().rev());
    }
    if roots.is_empty() {
        return Err(not_a_source(path, &backups.pop().unwrap_or_else(|| refusal(&others))));
    }
    backups.iter().for_each(|text| tracing::warn!("{text}"));
    Ok(roots)
}

/// Returns the directories and the other entries of a directory.
fn entries(directory: &Path) -> (Vec<PathBuf>, Vec<PathBuf>) {
    let entries = files::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).partition(|path| files::is_dir(path))
}

fn is_partition(directory: &Path) -> bool {
    PartitionDir::parse(name_of(directory)).is_some() && has_segments(directory)
}

/// Whether a directory is a topic or a partition of a tiered store.
fn is_of_store(directory: &Path) -> bool {
    tiered::partitions(directory).is_some_and(|found| found.iter().any(|one| has_segments(&one.path)))
}

fn is_segment(path: &Path) -> bool {
    base_of_name(path).is_some() || ArchivedName::parse(name_of(path)).is_some()
}

fn has_segments(directory: &Path) -> bool {
    files::read_dir(directory).into_iter().flatten().flatten().any(|entry| is_segment(&entry.path()))
}

fn refusal(files: &[PathBuf]) -> String {
    if let Some((file, owner)) = files.iter().find_map(|file| Some((file, owner_of(file)?))) {
        return format!(
            "this is the layout of {owner}, which topicfs can't read. One of its files is {}",
            file.display()
        );
    }
    let tars =
        files.iter().filter(|file| archive_paths::is_called_tar(file) && archive_paths::is_bucket(file));
    let tars: Vec<_> = tars.take(MOST_SHOWN).map(|tar| tar.display().to_string()).collect();
    match files.first() {
        _ if !tars.is_empty() => {
            format!("holds no segments, but tar files: pass one as SOURCE, such as {}", tars.join(" or "))
        }
        Some(file) => format!("holds no Kafka segments at any depth, only files such as {}", file.display()),
        None => "holds no files".to_owned(),
    }
}

/// Returns the program that gives its files such names.
fn owner_of(file: &Path) -> Option<&'static str> {
    let (name, parent) = (name_of(file), file.parent()?);
    let is_number = |text: &str| text.parse::<u64>().is_ok();
    let is_hex = |path: &Path| name_of(path).len() == 8 && u32::from_str_radix(name_of(path), 16).is_ok();
    let stem = name.split('.').next()?;
    Some(match name.rsplit('+').collect::<Vec<_>>()[..] {
        [offset, partition, _, ..]
            if is_number(partition) && offset.split('.').next().is_some_and(is_number) =>
        {
            "Kafka Connect's S3 sink"
        }
        _ if stem.ends_with("_v0") && name.ends_with(".segment") => "Confluent's tiered storage",
        _ if redpanda::is_segment_file(name) || redpanda::is_uploaded_segment(name) => "Redpanda",
        _ if name.ends_with(".parquet") => {
            "Parquet files, as of Iceberg or of Aiven's segment.format=iceberg"
        }
        _ if name.starts_with("segment-") && name_of(parent).starts_with("partition=") => "kafka-backup",
        _ if is_number(name) && parent.parent().is_some_and(is_hex) => "AutoMQ",
        _ if parent.iter().any(|part| part == "warpstream") => "WarpStream",
        _ => return None,
    })
}
