//! The options that decide how a source is shown.
//!
//! These are plain values. `config` fills them from a configuration file and from `-o`; the layers below only read
//! them.
//!
//! For the configuration of a Kafka topic, the user's choice wins over the cluster's metadata and the broker's file
//! (`topic_configs`).

mod choices;
pub(crate) mod config_value;
mod schema_places;
pub mod topic_configs;
pub mod topic_options;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::archive::backup::scope::RunScope;
use crate::archive::{self, ArchiveOptions};
use crate::catalog::{Catalog, SourceOptions};
use crate::client::{ClientOptions, Settings};
use crate::format::batch::Limits;
use crate::live::settings_with;
use crate::log::LogError;
use crate::log::keys::KeySpace;
use crate::opened::options::topic_options::{TopicChoices, TopicOptions, TopicRule};
use crate::opened::time_names::Clock;
use crate::opened::typed_times::argument;
use crate::storage::cache::contents;
use crate::storage::files::page_cache;
use crate::storage::files::unpacked::Room;
use crate::units::Timestamp;
use crate::view::formats::format::Formats;
pub use crate::view::scope::Isolation;
use crate::write::upkeep::compaction;
pub use choices::{
    ByTime, Cache, CleanupPolicy, CompressionType, From, Listing, OnDamage, Partitioner, Passthrough,
    TimestampType, UpTo,
};

/// The users who may read a mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Access {
    /// The user who mounted. Files have mode 0400, and directories 0500.
    #[default]
    OwnerOnly,
    /// The users who may read the source. Owner, group and mode are taken from there, without execute bits on files.
    FromSource,
}

/// All options that decide how a source is shown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// Options for all topics, which rules may override.
    pub topic: TopicChoices,
    /// Rules for topics whose names match a pattern.
    pub topics: Vec<TopicRule>,
    /// The built-in formats and the configured templates.
    pub formats: Arc<Formats>,
    /// How long `stat` of a growing file waits for its new size. Then the caller gets the size that it had before.
    pub measure_wait: Duration,
    /// The time limit of a request to a live cluster or a bucket, with all its repetitions.
    pub cluster_timeout: Option<Duration>,
    /// How a live cluster is reached.
    pub client: ClientOptions,
    /// How buckets are reached, and the keys of encrypted segments.
    pub archives: ArchiveOptions,
    /// A folder of schemas.
    pub schemas: Option<PathBuf>,
    /// The topic in which a registry keeps its schemas. Empty if none is to be read.
    pub schemas_topic: String,
    /// The largest batch that is read, in bytes on disk.
    pub max_batch_bytes: usize,
    /// The largest batch that is read, in bytes after decompression.
    pub max_decoded_bytes: usize,
    /// Whether `cache_dir` is used.
    pub cache: Cache,
    /// Fetched records are deleted when they were not used for this long.
    pub cache_age: Duration,
    /// Where measurements are saved; by default the user's cache directory.
    pub cache_dir: Option<PathBuf>,
    /// The maximum size of the cache in bytes.
    pub cache_limit: u64,
    /// The maximum size of unpacked segments in the cache's directory, in bytes.
    pub unpack_limit: u64,
    /// How much of the system's page cache reading may fill, in bytes.
    pub page_cache: u64,
    /// Which files of `segments/` the kernel reads directly.
    pub passthrough: Passthrough,
    /// The maximum memory for all indexes of `by-key`, in bytes.
    pub by_key_max_memory: u64,
    /// Whether symbolic links to partition directories are followed.
    pub follow_symlinks: bool,
    /// The maximum rate at which measuring reads the source, in bytes per second.
    pub max_read_rate: Option<u64>,
    /// How often a mount for appending checks for old segments, in milliseconds.
    pub retention_check_interval_ms: u64,
    /// How often it checks for logs to compact, in milliseconds.
    pub cleaner_backoff_ms: u64,
    /// The maximum memory for the keys of a partition during compaction, in bytes.
    pub dedupe_buffer_bytes: usize,
    /// The settings that a cluster is never asked to give a topic.
    pub omitted_configs: Vec<String>,
    /// Whether topics may be deleted.
    pub allow_delete: bool,
    /// Whether topics may be created and deleted in the data directory of a cluster.
    pub allow_cluster_topics: bool,
    /// Turns extended attributes off. The kernel then stops asking for them.
    pub noxattr: bool,
    /// The users who may read the mount.
    pub access: Access,
}

impl Options {
    /// Returns the options that are set for `topic`, either for all topics or by rules.
    pub fn chosen_for(&self, topic: &str) -> TopicChoices {
        let mut choices = self.topic.clone();
        for rule in self.topics.iter().filter(|rule| rule.pattern.matches(topic)) {
            choices.set(&rule.choices);
        }
        choices
    }

    /// Returns the options of `topic`, with defaults for those that are not set.
    pub fn of_topic(&self, topic: &str) -> TopicOptions {
        let mut options = TopicOptions::default();
        options.set(&self.chosen_for(topic));
        options
    }

    /// Whether a cleanup policy is set for any topic.
    pub fn names_policies(&self) -> bool {
        let rules = self.topics.iter().map(|rule| &rule.choices);
        rules.chain([&self.topic]).any(TopicChoices::names_policy)
    }

    /// Returns the options that matter for reading the source's files.
    pub const fn of_source(&self) -> SourceOptions {
        let Self { max_batch_bytes, max_decoded_bytes, follow_symlinks, cluster_timeout, .. } = *self;
        SourceOptions {
            limits: Limits { max_batch_bytes, max_decoded_bytes },
            follow_symlinks,
            cluster_timeout,
        }
    }

    /// Returns the settings of the cluster that a SOURCE names. `None` if it names directories or files.
    pub(crate) fn cluster_settings(&self, spec: &str) -> Result<Option<Settings>, LogError> {
        settings_with(spec, self.cluster_timeout, &self.client)
    }

    /// Opens a SOURCE. The `isolation.level` of a client's file becomes the default of `isolation`.
    pub(crate) fn open_source(
        &mut self,
        spec: &str,
        archives: &archive::Access,
    ) -> Result<Catalog, LogError> {
        self.check_schemas()?;
        let cluster = self.cluster_settings(spec)?;
        if cluster.as_ref().is_some_and(|settings| settings.reads_committed) {
            self.topic.isolation.get_or_insert(Isolation::ReadCommitted);
        }
        let source = Catalog::open_with(spec, cluster, self.of_source(), archives)?;
        if source.backup().is_none() {
            self.archives.refuse_as_of()?;
        }
        Ok(source)
    }

    /// Returns the options that matter for opening tar files and buckets.
    pub(crate) fn archive_access(&self) -> archive::Access {
        let (options, route) = (self.archives.clone(), self.client.route.clone());
        let clock = Clock::now(self.of_topic("").timezone);
        // A time that the timezone lacks chooses no run, rather than the newest.
        let time = |text: &String| argument(text, &clock).unwrap_or(Timestamp::NONE);
        let as_of = options.as_of.as_ref().map(time);
        let runs = RunScope { count: options.last_runs, since: options.runs_since.as_ref().map(time) };
        archive::Access {
            as_of,
            runs,
            options,
            route,
            timeout: self.cluster_timeout,
            room: self.unpack_room(),
        }
    }

    /// Returns where segments may be unpacked: in the cache's directory, or in the system's temporary directory.
    pub fn unpack_room(&self) -> Room {
        Room { directories: self.directories(), limit_bytes: self.unpack_limit }
    }

    /// Returns where the indexes of `by-key` may be stored, and how much memory they may take.
    pub fn key_space(&self) -> KeySpace {
        KeySpace::new(self.by_key_max_memory, self.directories())
    }

    /// Returns `cache_dir`, unless the cache is off.
    pub(crate) fn used_cache_dir(&self) -> Option<&Path> {
        self.cache_dir.as_deref().filter(|_| self.cache == Cache::On)
    }

    /// Deletes the fetched records that were not used for `cache_age`, also while the cache is off.
    pub(crate) fn expire_cache(&self) {
        if let Some(Err(error)) =
            self.cache_dir.as_deref().map(|directory| contents::expire(directory, self.cache_age))
        {
            tracing::warn!("can't delete cached records that are older than cache_age: {error}");
        }
    }

    fn directories(&self) -> Vec<PathBuf> {
        match self.cache {
            Cache::On => self.cache_dir.iter().cloned().chain([std::env::temp_dir()]).collect(),
            Cache::Off => Vec::new(),
        }
    }
}

impl std::convert::From<TopicOptions> for Options {
    fn from(topic: TopicOptions) -> Self {
        Self { topic: topic.choices(), ..Self::default() }
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            topic: TopicChoices::default(),
            topics: Vec::new(),
            formats: Arc::default(),
            measure_wait: Duration::from_secs(10),
            max_batch_bytes: 128 << 20,
            max_decoded_bytes: 256 << 20,
            omitted_configs: Vec::new(),
            cache: Cache::On,
            cache_age: Duration::from_secs(24 * 3600),
            cache_dir: None,
            cache_limit: 1 << 30,
            unpack_limit: 8 << 30,
            page_cache: page_cache::DEFAULT_LIMIT,
            passthrough: Passthrough::default(),
            by_key_max_memory: 64 << 20,
            follow_symlinks: false,
            cluster_timeout: None,
            client: ClientOptions::default(),
            archives: ArchiveOptions::default(),
            schemas: None,
            schemas_topic: "_schemas".to_owned(),
            max_read_rate: None,
            retention_check_interval_ms: 300_000,
            cleaner_backoff_ms: 15_000,
            dedupe_buffer_bytes: compaction::DEFAULT_MAP_BYTES,
            allow_delete: false,
            allow_cluster_topics: false,
            noxattr: false,
            access: Access::default(),
        }
    }
}
