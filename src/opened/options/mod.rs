//! The options that decide how a source is shown.
//!
//! These are plain values. `config` fills them from a configuration file and from `-o`; the layers below only read
//! them.
//!
//! For the configuration of a Kafka topic, the user's choice wins over the cluster's metadata and the broker's file
//! (`topic_configs`).

mod choices;
pub(crate) mod config_value;
mod groups;
mod schema_places;
pub mod topic_configs;
pub mod topic_options;

use std::path::PathBuf;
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
use crate::units::Timestamp;
use crate::view::formats::format::Formats;
pub use crate::view::scope::{Isolation, OnDamage};
pub use choices::{
    ByTime, Cache, CleanupPolicy, CompressionType, From, Listing, Partitioner, Passthrough, TimestampType,
    UpTo,
};
pub use groups::{Access, AppendOptions, CacheOptions, ReadOptions, SharingOptions};

/// All options that decide how a source is shown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// Options for all topics, which rules may override.
    pub topic: TopicChoices,
    /// Rules for topics whose names match a pattern.
    pub topics: Vec<TopicRule>,
    /// The built-in formats and the configured templates.
    pub formats: Arc<Formats>,
    /// A folder of schemas.
    pub schemas: Option<PathBuf>,
    /// The topic in which a registry keeps its schemas. Empty if none is to be read.
    pub schemas_topic: String,
    /// The limits and the ways of reading.
    pub reading: ReadOptions,
    /// What may be written, and how old records are removed.
    pub appending: AppendOptions,
    /// The place and the limits of the disk cache.
    pub cache: CacheOptions,
    /// Who else may use a mount.
    pub sharing: SharingOptions,
    /// How a live cluster is reached.
    pub client: ClientOptions,
    /// How buckets are reached, and the keys of encrypted segments.
    pub archives: ArchiveOptions,
    /// The time limit of a request to a live cluster, a registry or a bucket, with all its repetitions.
    pub cluster_timeout: Option<Duration>,
    /// Makes `on_damage=report` fail at a fault. It is set if the readers see no exit code, as in a mount.
    pub stops_at_faults: bool,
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
        let ReadOptions { max_batch_bytes, max_decoded_bytes, follow_symlinks, .. } = self.reading;
        SourceOptions {
            limits: Limits { max_batch_bytes, max_decoded_bytes },
            follow_symlinks,
            cluster_timeout: self.cluster_timeout,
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
        if let Some(reads_committed) = cluster.as_ref().and_then(|settings| settings.reads_committed) {
            let level = if reads_committed { Isolation::ReadCommitted } else { Isolation::ReadUncommitted };
            self.topic.isolation.get_or_insert(level);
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
            room: self.cache.unpack_room(),
        }
    }

    /// Returns where the indexes of `by-key` may be stored, and how much memory they may take.
    pub fn key_space(&self) -> KeySpace {
        KeySpace::new(self.reading.by_key_max_memory, self.cache.directories())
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
            schemas: None,
            schemas_topic: "_schemas".to_owned(),
            reading: ReadOptions::default(),
            appending: AppendOptions::default(),
            cache: CacheOptions::default(),
            sharing: SharingOptions::default(),
            client: ClientOptions::default(),
            archives: ArchiveOptions::default(),
            cluster_timeout: None,
            stops_at_faults: false,
        }
    }
}
