//! The facts about a data directory's topics that Kafka's own files don't have.
//!
//! `topicfs copy` writes them to `topicfs-notes.json`, and a run of a backup is shown with the same file. The configurations in it
//! only describe the source: nothing is deleted or refused because of them.
//!
//! A repair or a salvage writes such a file into the partition's own directory, so that it is gone when the replica is replaced.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::format::names;
use crate::log::LogError;
use crate::log::metadata::reported::{Layer, TopicInCluster};
use crate::log::transactions::outcomes::Aborted;
use crate::storage::files::disk::{self, SystemDisk};
use crate::storage::files::{self, FileId, FileState};
use crate::units::{Offset, PartitionId};

const VERSION: u64 = 1;

pub(crate) const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";
pub(crate) const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";

/// The brokers' defaults that decide which records a topic takes and keeps.
pub(crate) const INHERITED_CONFIGS: [&str; 10] = [
    "cleanup.policy",
    "retention.ms",
    "retention.bytes",
    "delete.retention.ms",
    "min.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.type",
    "message.timestamp.before.max.ms",
    "message.timestamp.after.max.ms",
    "message.timestamp.difference.max.ms",
];

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Notes {
    version: u64,
    pub(crate) topics: BTreeMap<String, TopicNote>,
    /// The losses and doubts that repairs have left in a partition.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) repairs: Vec<Loss>,
    /// The transactions of a partition whose markers may be lost, although its log has no corrupt bytes any more.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) in_doubt: Vec<Aborted>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TopicNote {
    /// The note doesn't apply to a later topic of this name.
    pub(crate) id: Option<String>,
    pub(crate) description: Description,
    /// The records that readers lack.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) losses: BTreeMap<PartitionId, Vec<Loss>>,
    /// Warnings for each reader of the topic.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<String>,
    /// Warnings for a user who copies or restores the topic.
    pub(crate) remarks: Vec<String>,
    /// By the topic or partition that was copied.
    pub(crate) copies: BTreeMap<String, CopyNote>,
}

/// All that is needed to create a topic again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Description {
    pub(crate) partitions: PartitionId,
    pub(crate) replicas: Option<usize>,
    /// `None` if the source hasn't told them.
    pub(crate) configs: Option<SavedConfigs>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SavedConfigs {
    pub(crate) own: BTreeMap<String, String>,
    /// Those of [`INHERITED_CONFIGS`] that the topic doesn't set.
    pub(crate) inherited: BTreeMap<String, String>,
    /// The brokers' defaults for replication. Earlier releases would restore `inherited` ones whatever the number of replicas.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) durability: BTreeMap<String, String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Loss {
    pub(crate) offsets: Range<Offset>,
    pub(crate) cause: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct CopyNote {
    pub(crate) is_finished: bool,
    /// The state for `copy --resume`.
    pub(crate) state: serde_json::Value,
}

/// Reads the notes of a directory again when they have changed.
#[derive(Debug, Default)]
pub(in crate::log) struct CachedNotes(Mutex<Option<(FileId, FileState, Arc<Notes>)>>);

/// Fails for JSON of ours that a later release has written. Other faults are left to its parser.
pub(crate) fn check_version(bytes: &[u8], known: u64) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Versioned {
        version: u64,
    }
    match serde_json::from_slice(bytes) {
        Ok(Versioned { version }) if version > known => Err(format!(
            "its format has version {version}, and this topicfs reads only version {known}; use a newer topicfs"
        )),
        _ => Ok(()),
    }
}

impl Default for Notes {
    fn default() -> Self {
        Self { version: VERSION, topics: BTreeMap::new(), repairs: Vec::new(), in_doubt: Vec::new() }
    }
}

impl Notes {
    /// A directory without the file has no notes.
    pub(crate) fn read(directory: &Path) -> Result<Self, LogError> {
        let path = path_in(directory);
        let bytes = match files::read_small(&path, files::MAX_SMALL_BYTES) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Self::default()),
            bytes => bytes.map_err(|error| disk::failed(&path, "read", error))?,
        };
        let parse = |()| serde_json::from_slice(&bytes).map_err(|error| format!("it is corrupt: {error}"));
        check_version(&bytes, VERSION).and_then(parse).map_err(|reason| LogError::NotASource { path, reason })
    }

    pub(crate) fn add_doubts(&mut self, more: impl IntoIterator<Item = Aborted>) {
        self.in_doubt.extend(more);
        self.in_doubt.sort_unstable_by_key(|txn| (txn.first, txn.producer, txn.last));
        self.in_doubt.dedup();
    }

    /// The caller holds the directory's lock.
    pub(crate) fn write(&self, directory: &Path) -> Result<(), LogError> {
        let path = path_in(directory);
        let bytes = serde_json::to_vec(self).map_err(|error| disk::failed(&path, "write", error.into()))?;
        disk::replace(&SystemDisk, &path, &bytes)
    }
}

impl CachedNotes {
    pub(in crate::log) fn get(&self, directory: &Path) -> Result<Option<Arc<Notes>>, LogError> {
        let Ok(stat) = files::lstat(&path_in(directory)) else { return Ok(None) };
        let mut known = self.0.lock();
        if !known.as_ref().is_some_and(|(id, state, _)| *id == stat.id && *state == stat.state) {
            *known = Some((stat.id, stat.state, Arc::new(Notes::read(directory)?)));
        }
        Ok(known.as_ref().map(|(_, _, notes)| notes.clone()))
    }
}

impl SavedConfigs {
    pub(crate) fn of(topic: TopicInCluster) -> Self {
        let mut saved = Self::default();
        for (name, (value, layer)) in topic.configs {
            if layer == Layer::Topic {
                saved.own.insert(name, value);
            } else if INHERITED_CONFIGS.contains(&name.as_str()) {
                saved.inherited.insert(name, value);
            } else if name == MIN_INSYNC_REPLICAS || name == UNCLEAN_ELECTION {
                saved.durability.insert(name, value);
            }
        }
        saved
    }

    pub(crate) fn get(&self, name: &str) -> Option<&String> {
        self.own.get(name).or_else(|| self.inherited.get(name)).or_else(|| self.durability.get(name))
    }

    /// The reverse of [`Self::of`].
    pub(crate) fn with_layers(self) -> BTreeMap<String, (String, Layer)> {
        let inherited = self
            .inherited
            .into_iter()
            .chain(self.durability)
            .map(|(name, value)| (name, (value, Layer::AllBrokers)));
        inherited.chain(self.own.into_iter().map(|(name, value)| (name, (value, Layer::Topic)))).collect()
    }
}

fn path_in(directory: &Path) -> PathBuf {
    directory.join(names::NOTES)
}
