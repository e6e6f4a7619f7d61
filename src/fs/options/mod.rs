//! The options that decide how a source is shown.
//!
//! These are plain values. `config` fills them from a configuration file and from `-o`; the layers below only read
//! them.

pub(in crate::fs) mod config_value;
pub mod topic_configs;
pub mod topic_options;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::format::batch::Limits;
use crate::fs::options::topic_options::{TopicChoices, TopicOptions, TopicRule};
use crate::log::catalog::SourceOptions;
use crate::log::files::page_cache;
use crate::log::files::unpacked::Room;
use crate::log::keys::KeySpace;
use crate::log::upkeep::compaction;
use crate::view::format::Formats;
pub use crate::view::snapshot::Isolation;

/// Declares an enum whose variants have a name in options and configuration files.
macro_rules! choice {
    (
        $(#[$doc:meta])*
        $name:ident { $($(#[$variant_doc:meta])* $variant:ident = $text:literal,)+ }
    ) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
        pub enum $name {
            $($(#[$variant_doc])* $variant,)+
        }

        impl $name {
            /// Every name. The default comes first.
            pub const NAMES: &'static [&'static str] = &[$($text),+];

            /// The name in options and configuration files.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)+
                }
            }

            /// Returns the variant with this name.
            pub fn from_name(name: &str) -> Option<Self> {
                match name {
                    $($text => Some(Self::$variant),)+
                    _ => None,
                }
            }
        }
    };
}

choice! {
    /// Where a partition ends.
    UpTo {
        /// At the log end offset: all records on disk.
        #[default]
        LogEnd = "log-end",
        /// At the high watermark: the records that a consumer can read.
        HighWatermark = "high-watermark",
    }
}

choice! {
    /// Where a partition starts.
    From {
        /// At the log start offset, as for a consumer.
        #[default]
        LogStart = "log-start",
        /// At the first segment. This includes records that were deleted but are still on disk.
        FirstSegment = "first-segment",
    }
}

choice! {
    /// What happens when a read reaches a damaged batch.
    OnDamage {
        /// The read goes on at the next batch with a valid checksum.
        #[default]
        Skip = "skip",
        /// The read fails with an I/O error.
        Error = "error",
    }
}

choice! {
    /// How far a live cluster is read for the records of a period in `by-time`.
    ByTime {
        /// Until the records are later than the period. `problems` names the offsets that were not searched.
        #[default]
        Near = "near",
        /// To the end of the log, since a late record may be anywhere.
        Exact = "exact",
    }
}

choice! {
    /// Which source files the kernel reads directly, without a request to the mount. That changes their access times,
    /// and may fill the page cache beyond `page_cache`.
    Passthrough {
        /// Files on read-only file systems, where no broker writes and no access time changes.
        #[default]
        ReadOnly = "read-only",
        /// All files.
        Always = "always",
        /// No files.
        Never = "never",
    }
}

choice! {
    /// How much directories list.
    Listing {
        /// Files and directories with fixed names. Files of single records are not listed.
        #[default]
        Names = "names",
        /// Also directories that contain single records.
        Full = "full",
    }
}

choice! {
    /// How appended batches are compressed: Kafka's `compression.type`.
    CompressionType {
        /// As the producer chose. In topicfs that means no compression.
        #[default]
        Producer = "producer",
        /// No compression.
        Uncompressed = "uncompressed",
        /// gzip (RFC 1952).
        Gzip = "gzip",
        /// Snappy in xerial's framing.
        Snappy = "snappy",
        /// An LZ4 frame.
        Lz4 = "lz4",
        /// A Zstandard frame.
        Zstd = "zstd",
    }
}

choice! {
    /// The timestamps of appended records: Kafka's `message.timestamp.type`.
    TimestampType {
        /// The time in the line, or the time of appending if the line has none.
        #[default]
        CreateTime = "CreateTime",
        /// The time of appending.
        LogAppendTime = "LogAppendTime",
    }
}

choice! {
    /// What happens to old records: Kafka's `cleanup.policy`.
    CleanupPolicy {
        /// They stay, because no policy is set.
        #[default]
        None = "none",
        /// Old segments are deleted.
        Delete = "delete",
        /// Only the last record of each key stays.
        Compact = "compact",
        /// Both.
        CompactAndDelete = "compact,delete",
    }
}

impl CleanupPolicy {
    /// Whether old segments are deleted.
    pub const fn has_delete(self) -> bool {
        matches!(self, Self::Delete | Self::CompactAndDelete)
    }

    /// Whether the log is compacted.
    pub const fn has_compact(self) -> bool {
        matches!(self, Self::Compact | Self::CompactAndDelete)
    }

    /// Parses a list in any order. Colons are allowed between the words, since values in `-o` can't contain commas.
    pub fn from_list(list: &str) -> Option<Self> {
        let words: Vec<&str> =
            list.split([',', ':']).map(str::trim).filter(|word| !word.is_empty()).collect();
        match *words {
            [] | ["none"] => Some(Self::None),
            ["delete"] => Some(Self::Delete),
            ["compact"] => Some(Self::Compact),
            ["compact", "delete"] | ["delete", "compact"] => Some(Self::CompactAndDelete),
            _ => None,
        }
    }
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
    /// The time limit of a request to a live cluster, with all its repetitions.
    pub cluster_timeout: Option<Duration>,
    /// The largest batch that is read, in bytes on disk.
    pub max_batch_bytes: usize,
    /// The largest batch that is read, in bytes after decompression.
    pub max_decoded_bytes: usize,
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

    /// Returns where segments may be unpacked: in the cache's directory, or in the system's temporary directory.
    pub fn unpack_room(&self) -> Room {
        Room { directories: self.directories(), limit_bytes: self.unpack_limit }
    }

    /// Returns where the indexes of `by-key` may be stored, and how much memory they may take.
    pub fn key_space(&self) -> KeySpace {
        KeySpace::new(self.by_key_max_memory, self.directories())
    }

    fn directories(&self) -> Vec<PathBuf> {
        self.cache_dir.iter().cloned().chain([std::env::temp_dir()]).collect()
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
            cache_dir: None,
            cache_limit: 1 << 30,
            unpack_limit: 8 << 30,
            page_cache: page_cache::DEFAULT_LIMIT,
            passthrough: Passthrough::default(),
            by_key_max_memory: 64 << 20,
            follow_symlinks: false,
            cluster_timeout: None,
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
