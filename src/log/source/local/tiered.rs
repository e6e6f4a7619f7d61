//! Reads the directories of a tiered store (KIP-405) as partitions.
//!
//! | layout | of |
//! |---|---|
//! | `TOPIC-PARTITION-TOPICID/BASE-SEGMENTID.log` | Kafka's LocalTieredStorage |
//! | `TOPIC-TOPICID/PARTITION/BASE-SEGMENTID.log` | Aiven's plugin |
//!
//! A store has neither log start offsets nor high watermarks, so all its records are shown.

use std::path::{Path, PathBuf};

use crate::format::names::{TieredDir, TieredTopicDir};
use crate::format::uuid::Uuid;
use crate::storage::files;
use crate::units::TopicPartition;

/// A partition's directory in a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TieredPartition {
    /// The partition's topic and number.
    pub partition: TopicPartition,
    /// The topic's id. A topic that was deleted and created again has another one.
    pub topic_id: Uuid,
    /// The partition's directory.
    pub path: PathBuf,
}

/// Returns the partitions that a directory is or contains. `None` if its name is not one of a store's directory.
pub fn partitions(path: &Path) -> Option<Vec<TieredPartition>> {
    let topic = TieredTopicDir::parse(files::name_of(path))?;
    let mut found: Vec<TieredPartition> = Vec::new();
    for entry in files::read_dir(path).into_iter().flatten().flatten() {
        let is_dir = entry.file_type().is_ok_and(rustix::fs::FileType::is_dir);
        let partition = entry.file_name().to_str().and_then(|name| topic.partition(name));
        if let Some(partition) = partition.filter(|_| is_dir) {
            found.push(TieredPartition { partition, topic_id: topic.topic_id, path: entry.path() });
        }
    }
    found.sort_by_key(|found| found.partition.partition);
    if found.is_empty() {
        found.extend(of_directory(path));
    }
    Some(found)
}

/// Returns the partition that a directory is, by its own name or the name of its parent.
pub fn of_directory(path: &Path) -> Option<TieredPartition> {
    let name = files::name_of(path);
    let path = path.to_owned();
    if let Some(TieredDir { partition, topic_id }) = TieredDir::parse(name) {
        return Some(TieredPartition { partition, topic_id, path });
    }
    let topic = TieredTopicDir::parse(files::name_of(path.parent()?))?;
    Some(TieredPartition { partition: topic.partition(name)?, topic_id: topic.topic_id, path })
}
