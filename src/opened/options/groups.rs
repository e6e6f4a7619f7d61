//! The options that hold for a whole source, in groups by subject.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::format::key_hash::KeyHash;
use crate::opened::options::choices::{Cache, Passthrough};
use crate::storage::cache::contents;
use crate::storage::cache::room::{Lifetime, Room};
use crate::storage::files::page_cache;
use crate::write::upkeep::compaction;

/// The limits and the ways of reading.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadOptions {
    /// The largest batch that is read, in bytes on disk.
    pub max_batch_bytes: usize,
    /// The largest batch that is read, in bytes after decompression.
    pub max_decoded_bytes: usize,
    /// The maximum rate at which measuring reads the source, in bytes per second.
    pub max_read_rate: Option<u64>,
    /// The bytes that one request of a mount may download from a cluster or a bucket before it answers.
    pub download_limit: Option<u64>,
    /// How long `stat` of a growing file waits for its new size. Then the caller gets the size that it had before.
    pub measure_wait: Duration,
    /// How much of the system's page cache reading may fill, in bytes.
    pub page_cache: u64,
    /// The maximum memory for all indexes of `by-key`, in bytes.
    pub by_key_max_memory: u64,
    /// The partitioner that the user says all producers have used.
    pub key_partitioner: Option<KeyHash>,
    /// Which files of `segments/` the kernel reads directly.
    pub passthrough: Passthrough,
    /// Whether symbolic links to partition directories are followed.
    pub follow_symlinks: bool,
    /// Turns extended attributes off. The kernel then stops asking for them.
    pub noxattr: bool,
}

/// What may be written, and how old records are removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppendOptions {
    /// Whether appended input that would cause a warning is refused.
    pub is_strict: bool,
    /// Whether a write to a cluster's append file returns before the brokers have its records.
    pub writes_behind: bool,
    /// Whether `mkdir` creates topics in a live cluster, and whether its brokers may choose the number of partitions.
    pub allow_create: bool,
    /// Whether topics may be deleted.
    pub allow_delete: bool,
    /// Whether topics may be created and deleted in the data directory of a cluster.
    pub allow_cluster_topics: bool,
    /// The settings that a cluster is never asked to give a topic.
    pub omitted_configs: Vec<String>,
    /// How often a mount for appending checks for old segments, in milliseconds.
    pub retention_check_interval_ms: u64,
    /// How often it checks for logs to compact, in milliseconds.
    pub cleaner_backoff_ms: u64,
    /// The maximum memory for the keys of a partition during compaction, in bytes.
    pub dedupe_buffer_bytes: usize,
}

/// The place and the limits of the disk cache.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CacheOptions {
    /// What stays in `directory`.
    pub mode: Cache,
    /// Where measurements and fetched records are saved; by default the user's cache directory.
    pub directory: Option<PathBuf>,
    /// Fetched records are deleted when they were not used for this long.
    pub max_age: Duration,
    /// The maximum size of the saved measurements.
    pub limit_bytes: u64,
    /// The maximum size of unpacked and fetched segments.
    pub unpack_limit_bytes: u64,
}

/// Who else may use a mount.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SharingOptions {
    /// The users who may read the mount.
    pub access: Access,
    /// The name or number of the group whose members use a mount of a cluster or a bucket with these credentials.
    pub group: Option<String>,
    /// Whether that group may also write.
    pub allow_group_write: bool,
}

/// The users who may read a mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Access {
    /// The user who mounted. Files have mode 0400, and directories 0500.
    #[default]
    OwnerOnly,
    /// The users who may read the source. Owner, group and mode are taken from there, without execute bits on files.
    FromSource,
}

impl CacheOptions {
    /// Returns where segments may be unpacked: in the cache's directory, or in the system's temporary directory.
    pub(crate) fn unpack_room(&self) -> Room {
        let lifetime = match self.mode {
            Cache::On => Lifetime::Lasting,
            Cache::Sizes | Cache::Off => Lifetime::Process { max_age: self.max_age },
        };
        Room { directories: self.directories(), limit_bytes: self.unpack_limit_bytes, lifetime }
    }

    /// Returns the directory, unless the cache is off.
    pub(crate) fn used_directory(&self) -> Option<&Path> {
        self.directory.as_deref().filter(|_| self.mode != Cache::Off)
    }

    /// Deletes the fetched records that were not used for `max_age`, whichever process has left them.
    pub(crate) fn expire(&self) {
        let Some(directory) = &self.directory else { return };
        if let Err(error) = contents::expire(directory, self.max_age) {
            tracing::warn!("can't delete cached records that are older than cache_age: {error}");
        }
    }

    pub(super) fn directories(&self) -> Vec<PathBuf> {
        match self.mode {
            Cache::Sizes | Cache::On => {
                self.directory.iter().cloned().chain([std::env::temp_dir()]).collect()
            }
            Cache::Off => Vec::new(),
        }
    }
}

impl Default for ReadOptions {
    fn default() -> Self {
        Self {
            max_batch_bytes: 128 << 20,
            max_decoded_bytes: 256 << 20,
            max_read_rate: None,
            download_limit: None,
            measure_wait: Duration::from_secs(10),
            page_cache: page_cache::DEFAULT_LIMIT,
            by_key_max_memory: 64 << 20,
            key_partitioner: None,
            passthrough: Passthrough::default(),
            follow_symlinks: false,
            noxattr: false,
        }
    }
}

impl Default for AppendOptions {
    fn default() -> Self {
        Self {
            is_strict: false,
            writes_behind: false,
            allow_create: false,
            allow_delete: false,
            allow_cluster_topics: false,
            omitted_configs: Vec::new(),
            retention_check_interval_ms: 300_000,
            cleaner_backoff_ms: 15_000,
            dedupe_buffer_bytes: compaction::DEFAULT_MAP_BYTES,
        }
    }
}

impl Default for CacheOptions {
    fn default() -> Self {
        Self {
            mode: Cache::default(),
            directory: None,
            max_age: Duration::from_secs(24 * 3600),
            limit_bytes: 1 << 30,
            unpack_limit_bytes: 8 << 30,
        }
    }
}
