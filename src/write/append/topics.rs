//! Creates and removes topics in a data directory that we have locked.

use std::fs::Permissions;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use crate::format::names::{self, Kind, PartitionDir};
use crate::format::partition_metadata;
use crate::format::uuid::Uuid;
use crate::log::LogError;
use crate::storage::files;
use crate::storage::files::access::{self, Access};
use crate::storage::files::disk::{self, Disk};
use crate::storage::files::neighbours::newest_log;
use crate::units::{Offset, PartitionId, TopicPartition};
use crate::write::append::active::write_empty_with;
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::written_down;

/// The largest `partition.metadata` that is read.
const MAX_METADATA_BYTES: u64 = 64 * 1024;

/// Why a topic or partition can't be created or removed.
#[derive(Debug, thiserror::Error)]
pub enum TopicError {
    /// Kafka doesn't allow this topic name.
    #[error(
        "{name:?} is not a valid topic name: use 1 to 249 letters, digits, dots, underscores and hyphens"
    )]
    Name {
        /// The refused name.
        name: String,
    },
    /// The name equals another topic's name once dots are replaced by underscores, as Kafka does in names of metrics.
    #[error(
        "{name:?} collides with {other:?}: Kafka treats dots and underscores as the same in metric names"
    )]
    Collision {
        /// The refused name.
        name: String,
        /// The existing topic.
        other: String,
    },
    /// A file can't be read or written.
    #[error(transparent)]
    Log(#[from] LogError),
}

/// Checks the name of a new topic against Kafka's rules and the names of other topics.
///
/// # Errors
/// If the name is invalid or collides with one of `others`.
pub fn check_name<'a>(name: &str, others: impl Iterator<Item = &'a str>) -> Result<(), TopicError> {
    if !names::is_valid_topic(name) {
        return Err(TopicError::Name { name: name.to_owned() });
    }
    let same = |other: &&str| *other != name && other.replace('.', "_") == name.replace('.', "_");
    match { others }.find(same) {
        Some(other) => Err(TopicError::Collision { name: name.to_owned(), other: other.to_owned() }),
        None => Ok(()),
    }
}

/// Returns the topic's id from `partition.metadata` of one of its partitions.
pub fn topic_id(partition: &Path) -> Option<Uuid> {
    let bytes = files::read_small(&partition.join(names::PARTITION_METADATA), MAX_METADATA_BYTES).ok()?;
    partition_metadata::parse(&bytes).ok()
}

/// Returns a random id (UUID version 4) for a new topic. As in Kafka, its text never begins with a hyphen.
pub fn new_topic_id() -> Uuid {
    loop {
        let half = |number: u64| RandomState::new().hash_one(number).to_be_bytes();
        let (high, low) = (half(1), half(2));
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&high);
        bytes[8..].copy_from_slice(&low);
        bytes[6] = bytes[6] & 0x0f | 0x40;
        bytes[8] = bytes[8] & 0x3f | 0x80;
        let id = Uuid(bytes);
        if !id.to_string().starts_with('-') {
            return id;
        }
    }
}

impl OwnedDirectory {
    /// Creates a partition: a directory with the topic's id and an empty segment.
    ///
    /// The directory first has the name of a partition that waits for deletion (`-delete`), and is renamed when its files are durable.
    /// After a crash before that, a broker deletes it, and so does the next call for the same partition.
    ///
    /// # Errors
    /// If a file can't be written; `AlreadyExists` if the partition is there.
    #[cfg(feature = "internals")]
    pub fn create_partition(&self, name: &TopicPartition, topic_id: Uuid) -> Result<PathBuf, LogError> {
        self.create_partition_with(name, topic_id, None)
    }

    /// Like [`Self::create_partition`], with a mode for the directory. With `None` the umask decides.
    ///
    /// # Errors
    /// If a file can't be written; `AlreadyExists` if the partition exists.
    pub fn create_partition_with(
        &self,
        name: &TopicPartition,
        topic_id: Uuid,
        mode: Option<u32>,
    ) -> Result<PathBuf, LogError> {
        self.create_partition_beside(name, topic_id, mode, &[])
    }

    /// Like [`Self::create_partition_with`]. `siblings` are the topic's partitions, of which only those in other data directories
    /// have to be named. The new partition is no more open than any of them. A new topic is no more open than the most open other one.
    ///
    /// # Errors
    /// If a file can't be written; `AlreadyExists` if the partition exists.
    pub(crate) fn create_partition_beside(
        &self,
        name: &TopicPartition,
        topic_id: Uuid,
        mode: Option<u32>,
        siblings: &[PathBuf],
    ) -> Result<PathBuf, LogError> {
        let _one_at_a_time = self.lock_creation();
        self.remove_unfinished(|other| other == name)?;
        self.create_like(name, topic_id, mode, &self.models(name, siblings)?)
    }

    /// Like [`Self::create_partition_beside`] for each of these numbers, but in linear time.
    pub(crate) fn create_partitions(
        &self,
        topic: &str,
        numbers: Range<PartitionId>,
        topic_id: Uuid,
        siblings: &[PathBuf],
    ) -> Result<(), LogError> {
        let _one_at_a_time = self.lock_creation();
        self.remove_unfinished(|other| other.topic == topic && numbers.contains(&other.partition))?;
        self.add_cleaner_checkpoint()?;
        let name = |partition| TopicPartition { topic: topic.to_owned(), partition };
        let mut models = self.models(&name(numbers.start), siblings)?;
        for partition in numbers {
            // The new partition is no more open than any of its models, so it stands for them all.
            models = vec![self.create_like(&name(partition), topic_id, None, &models)?];
        }
        Ok(())
    }

    /// Gives a new data directory an empty checkpoint of the cleaner, as a broker does. It tells readers that missing offsets are
    /// a loss. Logs that are there already may have been compacted elsewhere.
    fn add_cleaner_checkpoint(&self) -> Result<(), LogError> {
        let path = self.path().join(names::CLEANER_OFFSETS);
        if path.exists() || !written_down::current_partitions(self.path())?.is_empty() {
            return Ok(());
        }
        disk::replace(self.disk(), &path, b"")
    }

    fn create_like(
        &self,
        name: &TopicPartition,
        topic_id: Uuid,
        mode: Option<u32>,
        models: &[PathBuf],
    ) -> Result<PathBuf, LogError> {
        let (disk, parent) = (self.disk(), self.path());
        let to = parent.join(name.to_string());
        // rename(2) would replace an empty directory.
        if to.symlink_metadata().is_ok() {
            return Err(disk::failed(&to, "create", std::io::Error::from_raw_os_error(libc::EEXIST)));
        }
        let made = parent.join(deleted_dir(name).to_string());
        disk.create_directory(&made).map_err(|error| disk::failed(&made, "create", error))?;
        fill(disk, &made, topic_id, mode, models)?;
        disk::sync_directory(disk, &made)?;
        // Checkpoints may still have offsets of a deleted partition with this name. A broker would empty a log that ends before its
        // start offset.
        self.change_checkpoints(|checkpoints| checkpoints.remove_partition(name))?;
        disk.rename(&made, &to).map_err(|error| disk::failed(&to, "create", error))?;
        disk::sync_directory(disk, parent)?;
        Ok(to)
    }

    /// The partitions whose access a new partition gets.
    fn models(&self, name: &TopicPartition, siblings: &[PathBuf]) -> Result<Vec<PathBuf>, LogError> {
        let (same, others): (Vec<_>, Vec<_>) = written_down::current_partitions(self.path())?
            .into_iter()
            .partition(|(other, _)| other.topic == name.topic);
        let mut models: Vec<PathBuf> = same.into_iter().map(|(_, path)| path).collect();
        models.extend(siblings.iter().filter(|path| path.parent() != Some(self.path())).cloned());
        if models.is_empty() {
            // Only the modes are compared. With an ACL, the mode is the most that anybody may do.
            let openness = |path: &PathBuf| {
                path.metadata().map_or((0, 0), |metadata| (metadata.mode() & 0o007, metadata.mode() & 0o070))
            };
            models.extend(others.into_iter().map(|(_, path)| path).max_by_key(openness));
        }
        Ok(models)
    }

    /// Removes `-delete` directories of these partitions that have no records. An interrupted [`Self::create_partition`] or
    /// [`Self::delete_partition`] leaves them.
    fn remove_unfinished(&self, is_meant: impl Fn(&TopicPartition) -> bool) -> Result<(), LogError> {
        let parent = self.path();
        for entry in files::list(parent)? {
            let parsed = entry.file_name().to_str().and_then(PartitionDir::parse);
            let is_unfinished = parsed.is_some_and(|directory| {
                is_meant(&directory.partition) && matches!(directory.kind, Kind::Delete { .. })
            });
            if is_unfinished && is_empty(&entry.path()) {
                remove_all(self.disk(), &entry.path())?;
            }
        }
        Ok(())
    }

    /// Removes a partition. Its directory is first renamed to `-delete`, as a broker does, and its files are removed when the new name
    /// is durable.
    ///
    /// # Errors
    /// If a file can't be renamed or removed.
    pub fn delete_partition(&self, name: &TopicPartition) -> Result<(), LogError> {
        let disk = self.disk();
        let _paused = self.pause_upkeep();
        self.retire(name);
        let from = self.path().join(name.to_string());
        let to = self.path().join(deleted_dir(name).to_string());
        disk.rename(&from, &to).map_err(|error| disk::failed(&from, "rename", error))?;
        let parent = self.path();
        disk::sync_directory(disk, parent)?;
        self.change_checkpoints(|checkpoints| checkpoints.remove_partition(name))?;
        remove_all(disk, &to)
    }
}

/// Writes the files of a new partition. They and their directory get no more permissions than `mode` or the umask leave, and than all
/// `models` have.
fn fill(
    disk: &dyn Disk,
    directory: &Path,
    topic_id: Uuid,
    mode: Option<u32>,
    models: &[PathBuf],
) -> Result<(), LogError> {
    let failed = access::failed(directory);
    if let Some(mode) = mode {
        // The files inside get at most these permissions, see `disk`.
        std::fs::set_permissions(directory, Permissions::from_mode(mode & 0o777)).map_err(&failed)?;
    }
    let mode = directory.metadata().map_err(&failed)?.mode();
    let of_models: Result<Vec<_>, _> = models.iter().map(|model| Access::of_copy(model, directory)).collect();
    let of_directory =
        of_models.map_err(&failed)?.into_iter().reduce(Access::and).map(|access| access.within(mode));
    let of_logs = Access::of_all(models.iter().filter_map(|model| newest_log(model))).map_err(&failed)?;
    let of_files = of_directory.map(|around| of_logs.unwrap_or(around).within(around.mode()));
    if of_directory.is_some() {
        access::keep_private(directory)?;
    }
    write_empty_with(disk, directory, Offset(0), of_files)?;
    let metadata = partition_metadata::format(topic_id);
    disk::replace(disk, &directory.join(names::PARTITION_METADATA), metadata.as_bytes())?;
    of_directory.map_or(Ok(()), |access| access.for_new_directory().give_to(directory)).map_err(&failed)
}

/// Whether no log in a partition's directory has any bytes.
fn is_empty(directory: &Path) -> bool {
    let Ok(mut entries) = files::read_dir(directory) else { return false };
    let has_no_record = |entry: std::io::Result<files::Entry>| {
        let entry = entry.ok()?;
        let is_log = entry.path().extension().is_some_and(|extension| extension == "log");
        let metadata = entry.metadata().ok()?;
        Some(metadata.is_file() && !(is_log && metadata.len() > 0))
    };
    entries.all(|entry| has_no_record(entry) == Some(true))
}

/// Removes a partition's directory and its files.
fn remove_all(disk: &dyn Disk, directory: &Path) -> Result<(), LogError> {
    for entry in files::list(directory)? {
        disk::remove_if_there(disk, &entry.path())?;
    }
    disk.remove_directory(directory).map_err(|error| disk::failed(directory, "remove", error))
}

/// A new name for a directory that waits for deletion.
fn deleted_dir(name: &TopicPartition) -> PartitionDir {
    let random = RandomState::new();
    let id = format!("{:016x}{:016x}", random.hash_one(1), random.hash_one(2));
    PartitionDir { partition: name.clone(), kind: Kind::Delete { id } }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::names::MAX_DIR_LEN;

    #[test]
    fn topic_names_are_checked_by_kafkas_rules() {
        let topics = ["a.b", "orders"];
        let check = |name| check_name(name, topics.into_iter()).map_err(|error| error.to_string());
        assert_eq!(check("orders-2"), Ok(()));
        assert!(check("a_b").unwrap_err().contains("collides with \"a.b\""));
        for bad in ["", ".", "..", "a b", "ä", "a/b", &"x".repeat(250)] {
            assert!(check(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_deleted_partition_has_a_name_that_kafka_parses() {
        let name = TopicPartition { topic: "x".repeat(249), partition: 11 };
        let text = deleted_dir(&name).to_string();
        assert_eq!(text.len(), MAX_DIR_LEN);
        assert!(matches!(PartitionDir::parse(&text).unwrap().kind, Kind::Delete { .. }));
    }

    #[test]
    fn topic_ids_have_kafkas_format() {
        let id = new_topic_id().to_string();
        assert_eq!((id.len(), id.parse::<Uuid>().is_ok()), (22, true));
        assert_ne!(new_topic_id(), new_topic_id());
    }
}
