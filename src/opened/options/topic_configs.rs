//! The configs of a topic by Kafka's names. They come from the mount's configuration, the topic's cluster, and Kafka's
//! defaults.
//!
//! | Each row overrides the rows below it |
//! |---|
//! | rules of the mount's configuration; the last matching one comes first |
//! | options for all topics in the mount's configuration or in `-o` |
//! | the topic's own configs in `__cluster_metadata` |
//! | the broker's configs there, then those for all brokers |
//! | `server.properties` |
//! | Kafka's default |
//!
//! The cleanup policy is an exception: a default deletes records only if the cluster's metadata has the topic, or if
//! `retention.ms` or `retention.bytes` is set.

use std::collections::BTreeMap;
use std::fmt;

use crate::format::batch::Codec;
use crate::format::compression::encoder::Compression;
use crate::format::uuid::Uuid;
use crate::log::metadata::{Cluster, Layer, TopicInCluster};
use crate::opened::options::config_value::{ConfigValue, NoValue};
use crate::opened::options::topic_options::{CONFIGS, TopicChoices, TopicOptions};
use crate::opened::options::{CleanupPolicy, CompressionType, Options, TimestampType};
use crate::view::reports::configs::{ConfigRow, ConfigSource};
use crate::write::append::config::LogConfig;
use crate::write::upkeep::policy::Policy;

/// The config that says whether old records are deleted or compacted.
pub const CLEANUP_POLICY: &str = "cleanup.policy";
/// The config for the maximum age of records.
pub const RETENTION_MS: &str = "retention.ms";
/// The config for the maximum size of a log.
pub const RETENTION_BYTES: &str = "retention.bytes";

/// The configs of one topic.
#[derive(Debug)]
pub struct TopicConfigs {
    options: TopicOptions,
    /// The topic's id, if the cluster's metadata has the topic.
    pub id: Option<Uuid>,
    /// By the name of the config.
    rows: BTreeMap<String, ConfigRow>,
    /// Values in the cluster's metadata that can't be read. `options` has the defaults instead, by which nothing may be
    /// deleted.
    pub refused: Vec<UnreadableConfig>,
    /// The policy that a broker applies to topics without one of their own, and where it is set.
    brokers_default: (CleanupPolicy, ConfigSource),
}

/// A config whose value can't be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnreadableConfig {
    /// The config's name, in the form that topics use.
    pub name: String,
    /// The value as it is written, and where it is set.
    pub row: ConfigRow,
}

impl fmt::Display for UnreadableConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, row: ConfigRow { value, source } } = self;
        write!(f, "{name} has the invalid value {value:?} ({}): ignored", source.name())
    }
}

impl TopicConfigs {
    /// Combines `options` with the configs that the cluster has for `topic`.
    pub fn new(options: &Options, cluster: &Cluster, topic: &str) -> Self {
        Self::of(&options.chosen_for(topic), cluster.of_topic(topic))
    }

    /// Combines the choices of the mount's configuration with the configs that a cluster has for the topic.
    pub(crate) fn of(chosen: &TopicChoices, cluster: TopicInCluster) -> Self {
        let TopicInCluster { id, configs } = cluster;
        let (mut said, mut rows, mut refused) = (TopicChoices::default(), BTreeMap::new(), Vec::new());
        // If a user sets only a retention time or size, old records are to be deleted, as by Kafka's default.
        if id.is_some() || chosen.names_policy() {
            said.cleanup_policy = Some(CleanupPolicy::Delete);
        }
        let mut brokers_default = (CleanupPolicy::Delete, ConfigSource::Default);
        for (name, (value, layer)) in configs {
            // A live cluster reports all configs, also those that topicfs has no use for.
            if layer == Layer::Default && !CONFIGS.contains(&name.as_str()) {
                continue;
            }
            let source = ConfigSource::from(layer);
            // If the cluster's metadata doesn't have the topic, its own policy is unknown. The broker's default doesn't
            // replace it.
            if name == CLEANUP_POLICY && id.is_none() {
                if let Some(policy) = ConfigValue::parse(&value) {
                    brokers_default = (policy, source);
                }
                continue;
            }
            match said.set_config(&name, &value) {
                Ok(()) => {
                    rows.insert(name, ConfigRow { value, source });
                }
                Err(NoValue) => {
                    let row = ConfigRow { value, source };
                    refused.push(UnreadableConfig { name, row });
                }
            }
        }
        let mut options = TopicOptions::default();
        options.set(&said);
        options.set(chosen);
        let all = options.choices();
        for name in CONFIGS {
            let Some(value) = all.config(name) else { continue };
            if chosen.config(name).is_some() {
                rows.insert((*name).to_owned(), ConfigRow { value, source: ConfigSource::Mount });
            } else {
                let row = ConfigRow { value, source: ConfigSource::Default };
                rows.entry((*name).to_owned()).or_insert(row);
            }
        }
        Self { options, id, rows, refused, brokers_default }
    }

    /// Returns all configs by name. Each has its value in Kafka's form, and where it is set. Configs without effect in
    /// topicfs are included.
    pub const fn rows(&self) -> &BTreeMap<String, ConfigRow> {
        &self.rows
    }

    /// Returns where a config is set.
    pub fn source(&self, name: &str) -> ConfigSource {
        self.rows.get(name).map_or(ConfigSource::Default, |row| row.source)
    }

    /// Whether the user has set a config for this mount.
    pub fn is_chosen(&self, name: &str) -> bool {
        self.source(name) == ConfigSource::Mount
    }

    /// Whether the user has set a policy for old records.
    pub fn names_policy(&self) -> bool {
        [CLEANUP_POLICY, RETENTION_MS, RETENTION_BYTES].into_iter().any(|name| self.is_chosen(name))
    }

    /// Whether the topic keeps old segments in a tiered store; `None` if its cluster doesn't say.
    pub fn is_tiered(&self) -> Option<bool> {
        self.id?;
        let row = self.rows.get("remote.storage.enable");
        Some(row.is_some_and(|row| !row.value.trim().eq_ignore_ascii_case("false")))
    }

    /// The cleanup policy for old records. It deletes nothing unless the user sets a policy or the cluster's metadata has the topic.
    /// [`Due`](crate::opened::due::Due) decides whether the policy may be applied.
    pub fn policy(&self) -> Policy {
        let options = &self.options;
        Policy {
            delete: options.cleanup_policy.has_delete(),
            compact: options.cleanup_policy.has_compact(),
            // A value below 0 means no limit.
            retention_ms: u64::try_from(options.retention_ms).ok(),
            retention_bytes: u64::try_from(options.retention_bytes).ok(),
            file_delete_delay_ms: options.file_delete_delay_ms,
            delete_retention_ms: options.delete_retention_ms,
            min_compaction_lag_ms: options.min_compaction_lag_ms,
            max_compaction_lag_ms: options.max_compaction_lag_ms,
            min_cleanable_dirty_ratio: options.min_cleanable_dirty_ratio,
        }
    }

    /// Returns the policy that a broker would apply, as far as its configs are known. Defaults replace the rest.
    pub fn brokers_policy(&self) -> Policy {
        let policy = self.policy();
        if self.is_policy_known() {
            return policy;
        }
        let (default, _) = self.brokers_default;
        Policy { delete: default.has_delete(), compact: default.has_compact(), ..policy }
    }

    /// Returns where the `cleanup.policy` of [`Self::brokers_policy`] is set.
    pub fn brokers_policy_source(&self) -> ConfigSource {
        if self.is_policy_known() { self.source(CLEANUP_POLICY) } else { self.brokers_default.1 }
    }

    /// Whether the topic's own policy is known, from the user or from the cluster.
    fn is_policy_known(&self) -> bool {
        self.id.is_some() || self.names_policy()
    }

    /// The age at which records are deleted by the timestamps that their producers gave them, in milliseconds.
    pub(crate) fn retention_of_own_times(&self) -> Option<u64> {
        let policy = self.policy();
        policy
            .retention_ms
            .filter(|_| policy.delete && self.options.timestamp_type == TimestampType::CreateTime)
    }

    /// Returns the configs for a topic in another cluster: the user's, and the topic's own that don't depend on its brokers. The
    /// brokers' settings count too if they decide which records are kept.
    pub(crate) fn for_new_topic(&self) -> Vec<(String, String)> {
        const KEEPING: [&str; 4] = [CLEANUP_POLICY, RETENTION_MS, RETENTION_BYTES, "max.message.bytes"];
        let is_taken = |(name, row): &(&String, &ConfigRow)| match row.source {
            ConfigSource::Mount | ConfigSource::Cluster(Layer::Topic) => CONFIGS.contains(&name.as_str()),
            ConfigSource::Cluster(_) => KEEPING.contains(&name.as_str()),
            ConfigSource::Default => false,
        };
        self.rows.iter().filter(is_taken).map(|(name, row)| (name.clone(), row.value.clone())).collect()
    }

    /// Whether the topic leaves the codec to its producers.
    pub(crate) fn keeps_codec(&self) -> bool {
        self.rows
            .get("compression.type")
            .is_none_or(|row| row.source == ConfigSource::Default || row.value == "producer")
    }

    /// Returns the configs for appending records.
    pub fn log_config(&self) -> LogConfig {
        let options = &self.options;
        LogConfig {
            compression: compression(options),
            max_message_bytes: usize::try_from(options.max_message_bytes).unwrap_or(usize::MAX),
            segment_bytes: options.segment_bytes,
            // A segment can't be compacted before it is rolled.
            segment_ms: match options.cleanup_policy.has_compact() {
                true => options.segment_ms.min(options.max_compaction_lag_ms),
                false => options.segment_ms,
            },
            segment_jitter_ms: options.segment_jitter_ms,
            segment_index_bytes: options.segment_index_bytes,
            index_interval_bytes: options.index_interval_bytes,
            flush_messages: options.flush_messages,
            flush_ms: options.flush_ms,
            append_time: options.timestamp_type == TimestampType::LogAppendTime,
            needs_keys: options.cleanup_policy.has_compact(),
            into_open_transactions: options.append_to_open_transactions,
        }
    }
}

/// Returns the codec and its level.
fn compression(options: &TopicOptions) -> Compression {
    let level = |level: i64| i32::try_from(level).ok();
    let (codec, level) = match options.compression_type {
        CompressionType::Producer | CompressionType::Uncompressed => (Codec::None, None),
        CompressionType::Gzip => (Codec::Gzip, level(options.gzip_level).filter(|level| *level >= 0)),
        CompressionType::Snappy => (Codec::Snappy, None),
        CompressionType::Lz4 => (Codec::Lz4, None),
        CompressionType::Zstd => (Codec::Zstd, level(options.zstd_level)),
    };
    Compression { codec, level }
}
