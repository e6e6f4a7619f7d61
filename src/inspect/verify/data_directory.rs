//! Checks the files at the top of a data directory, and the checkpoints' offsets for each partition.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::catalog::Tree;
use crate::format::names::{self, METADATA_TOPIC, METADATA_TOPIC_2_8};
use crate::inspect::verify::small;
use crate::log::partition::Partition;
use crate::log::problem::{Kind, Problem};
use crate::storage::files;
use crate::units::{Offset, TopicPartition};

/// Internal topics, which every cluster compacts.
const COMPACTED_TOPICS: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__share_group_state"];

/// The state of a data directory's partitions, according to the files at its top.
#[derive(Debug, Default)]
pub(super) struct DataDirectory {
    /// Whether the broker was stopped in order. Then no file may be incomplete.
    pub(super) is_clean: bool,
    /// Whether a KRaft broker from 3.7 on wrote it. Then each partition must have its topic's id.
    has_directory_id: bool,
    checkpoints: Vec<OffsetCheckpoint>,
    path: PathBuf,
}

/// An offset checkpoint that could be read.
#[derive(Debug)]
struct OffsetCheckpoint {
    name: &'static str,
    path: PathBuf,
    bytes: Vec<u8>,
    offsets: BTreeMap<TopicPartition, Offset>,
}

/// Whether a partition was compacted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Compaction {
    /// The log cleaner has compacted it.
    Done,
    /// The log cleaner has never worked on it.
    Never,
    /// Unknown, because the cleaner's checkpoint is missing.
    Unknown,
}

impl DataDirectory {
    /// Reads the top of a data directory, and returns the problems there.
    pub(super) fn read(path: &Path) -> (Self, Vec<Problem>) {
        let mut problems = Vec::new();
        let is_clean = files::exists(&path.join(names::CLEAN_SHUTDOWN));
        let mut directory = Self { is_clean, path: path.to_owned(), ..Self::default() };
        let meta = path.join(names::META_PROPERTIES);
        match small::read(&meta) {
            Ok(Some(bytes)) => match small::meta_properties(&meta, &bytes) {
                Ok(meta) => directory.has_directory_id = meta.directory_id.is_some(),
                Err(problem) => problems.push(problem),
            },
            Ok(None) if has_topic_ids(path) && !files::attached::is_in_backup(path) => {
                problems.push(Problem::of_file(
                    &meta,
                    Kind::Missing,
                    "there is no such file; a KRaft broker refuses the directory without it",
                ));
            }
            Ok(None) => {}
            Err(problem) => problems.push(problem),
        }
        for name in names::OFFSET_CHECKPOINTS {
            match OffsetCheckpoint::read(path, name) {
                Ok(checkpoint) => directory.checkpoints.extend(checkpoint),
                Err(problem) => problems.push(problem),
            }
        }
        problems.extend(half_written(path));
        problems.extend(unfinished(path));
        (directory, problems)
    }

    fn checkpoint(&self, name: &str) -> Option<&OffsetCheckpoint> {
        self.checkpoints.iter().find(|checkpoint| checkpoint.name == name)
    }

    /// Reports the partitions that had records at an orderly stop, and whose directories are gone. A whole topic may have been
    /// left out on purpose.
    pub(super) fn lost_partitions(&self, tree: &Tree) -> Vec<Problem> {
        let points = self.checkpoint(names::RECOVERY_POINTS).filter(|_| self.is_clean);
        let is_lost = |(name, end): &(&TopicPartition, &Offset)| {
            let lacks = |held: &Vec<Arc<Partition>>| {
                held.binary_search_by_key(&name.partition, |one| one.name.partition).is_err()
            };
            **end > Offset(0) && tree.topics.get(&name.topic).is_some_and(lacks)
        };
        let problem = |(name, end): (&TopicPartition, &Offset)| {
            let cause = format!(
                "there is no such partition, but {} says that it had records below offset {end}",
                names::RECOVERY_POINTS
            );
            Problem::of_file(&self.path.join(name.to_string()), Kind::LostEnd, cause)
        };
        points.into_iter().flat_map(|points| &points.offsets).filter(is_lost).map(problem).collect()
    }

    /// Finds the first missing partition of each topic that `topicfs copy` has noted. A broker may hold only some of them.
    pub(super) fn lost_copies(&self, tree: &Tree) -> Vec<Problem> {
        if !files::exists(&self.path.join(names::NOTES))
            || files::exists(&self.path.join(names::META_PROPERTIES))
        {
            return Vec::new();
        }
        let lost = |topic: &String| {
            let count = tree.numbered(topic).next()?.noted(|note| Some(note.description.partitions))?;
            let mut held = tree.numbered(topic).map(|one| one.name.partition);
            let missing = (0..count).find(|number| held.next() != Some(*number))?;
            let cause =
                format!("there is no such partition, but {} says that the topic has {count}", names::NOTES);
            Some(Problem::of_file(&self.path.join(format!("{topic}-{missing}")), Kind::LostEnd, cause))
        };
        tree.topics.keys().filter_map(lost).collect()
    }

    /// Whether compaction may have made gaps in a partition.
    pub(super) fn compaction(&self, partition: &TopicPartition) -> Compaction {
        if COMPACTED_TOPICS.contains(&partition.topic.as_str()) {
            return Compaction::Done;
        }
        match self.checkpoint(names::CLEANER_OFFSETS) {
            Some(cleaner) if cleaner.offsets.contains_key(partition) => Compaction::Done,
            Some(_) => Compaction::Never,
            None => Compaction::Unknown,
        }
    }

    /// Whether a partition's topic must have an id.
    pub(super) fn needs_topic_id(&self, partition: &TopicPartition) -> bool {
        self.has_directory_id && ![METADATA_TOPIC, METADATA_TOPIC_2_8].contains(&partition.topic.as_str())
    }

    /// Offsets in the checkpoints that lie beyond the end of a partition's log. They are up to date after an orderly stop only. The log
    /// start offset always is: [`Partition::notes`](crate::log::partition::Partition::notes) has it.
    pub(super) fn behind(&self, partition: &TopicPartition, end: Offset) -> Vec<Problem> {
        let mut problems = Vec::new();
        let checkpoints = self.checkpoints.iter().filter(|checkpoint| checkpoint.name != names::LOG_STARTS);
        for checkpoint in checkpoints.filter(|_| self.is_clean) {
            let Some(offset) = checkpoint.offsets.get(partition).filter(|offset| **offset > end) else {
                continue;
            };
            let means = match checkpoint.name {
                names::RECOVERY_POINTS => "recovery point: the records below it had been flushed to disk",
                names::HIGH_WATERMARKS => "high watermark: the records below it had been replicated",
                _ => "first offset to compact: a broker restarts compaction from the log start",
            };
            let cause = format!("{partition}: {offset}, the log ends at {end}; this is the {means}");
            let (position, len) =
                crate::storage::files::text::place_of_partition(&checkpoint.bytes, partition);
            let problem = Problem::of_file(&checkpoint.path, Kind::Checkpoint, cause);
            problems.push(problem.at(position, len).about(*offset));
        }
        problems
    }
}

impl OffsetCheckpoint {
    fn read(directory: &Path, name: &'static str) -> Result<Option<Self>, Problem> {
        let path = directory.join(name);
        let Some(bytes) = small::read(&path)? else { return Ok(None) };
        let offsets = small::offsets(&path, &bytes)?;
        Ok(Some(Self { name, path, bytes, offsets }))
    }
}

/// Reports the output of a `topicfs salvage` that has not finished.
pub(super) fn unfinished(directory: &Path) -> Option<Problem> {
    let mark = directory.join(names::UNFINISHED);
    let cause = "topicfs salvage was interrupted or is still running, so partitions and records may be missing here. \
                 Remove this data directory and salvage again";
    files::is_dir(&mark).then(|| Problem::of_file(&mark, Kind::Unfinished, cause))
}

/// Whether any partition has its topic's id. In KRaft mode all have one.
fn has_topic_ids(path: &Path) -> bool {
    let entries = files::read_dir(path).into_iter().flatten().flatten();
    entries.into_iter().any(|entry| files::exists(&entry.path().join(names::PARTITION_METADATA)))
}

/// Finds checkpoints that a killed broker has not finished.
fn half_written(path: &Path) -> Vec<Problem> {
    let entries = files::read_dir(path).into_iter().flatten().flatten();
    let is_half = |entry: &files::Entry| {
        let name = entry.file_name();
        let whole = name.to_str().and_then(|name| name.strip_suffix(".tmp")).unwrap_or_default();
        names::OFFSET_CHECKPOINTS.contains(&whole) || whole == names::META_PROPERTIES
    };
    let to_problem = |entry: files::Entry| {
        Problem::of_file(&entry.path(), Kind::Leftover, "half written when a broker was stopped")
    };
    entries.filter(is_half).map(to_problem).collect()
}
