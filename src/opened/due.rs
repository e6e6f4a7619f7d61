//! Decides whether old records of a partition may be deleted or compacted.
//!
//! Only a policy that the user has named, or one that is known for certain, removes records. A default, an unreadable
//! value, a missing file or a possibly outdated copy removes nothing: then a [`ReasonToKeep`] says what is missing.

use std::collections::HashMap;
use std::fmt;
use std::path::{Path, PathBuf};

use crate::format::names;
use crate::log::metadata::ClusterConfigs;
use crate::opened::options::Options;
use crate::opened::options::topic_configs::{
    CLEANUP_POLICY, RETENTION_BYTES, RETENTION_MS, TopicConfigs, UnreadableConfig,
};
use crate::opened::options::topic_options::TopicRule;
use crate::units::{Timestamp, TopicPartition};
use crate::view::reports::configs::ConfigSource;
use crate::write::append::config::LogConfig;
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::{now, topics};
use crate::write::upkeep::policy::Policy;
use crate::write::upkeep::survey::Bounds;
use crate::write::upkeep::tiered::looks_tiered;
use crate::write::upkeep::work::{Job, UpkeepError};

/// The configs that decide which records compaction removes, and when.
const OF_COMPACTION: [&str; 4] =
    ["min.compaction.lag.ms", "max.compaction.lag.ms", "delete.retention.ms", "min.cleanable.dirty.ratio"];

/// Topics that Kafka creates with `cleanup.policy=compact`.
const KAFKA_COMPACTS: [&str; 2] = ["__consumer_offsets", "__transaction_state"];

/// Whether the old records of a partition may go.
#[derive(Debug)]
pub(crate) struct Due {
    /// The configs of the partition's topic.
    pub configs: TopicConfigs,
    /// The policy that a broker would follow, as far as it is known, and where it is set.
    pub brokers: (Policy, &'static str),
    /// The policy that may be carried out. It does nothing if there is a doubt.
    pub policy: Policy,
    /// Why the policy may not be carried out.
    pub doubt: Option<ReasonToKeep>,
}

/// Whether the user has named a policy for this topic in particular, not only one for all topics.
pub(crate) fn has_own_policy(options: &Options, topic: &str) -> bool {
    let is_own = |rule: &TopicRule| rule.pattern.text() != "*" && rule.pattern.matches(topic);
    options.topics.iter().any(|rule| is_own(rule) && rule.choices.names_policy())
}

/// The facts that decide which records of a partition may be deleted.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Evidence<'a> {
    /// Topic and number.
    pub name: &'a TopicPartition,
    /// The partition's directory.
    pub directory: &'a Path,
    /// The partition's offsets in the checkpoint files.
    pub bounds: Bounds,
    /// The configs in the cluster's metadata.
    pub cluster: &'a ClusterConfigs,
    /// How far to trust the metadata that lies beside the data.
    pub metadata: Trust,
    /// Whether the user has named a policy for this topic in particular.
    pub is_named: bool,
}

/// How far to trust cluster metadata that another node may have changed since it was written here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trust {
    /// The metadata counts only if the cluster has no other node.
    OfOneNode,
    /// The user says that the metadata is up to date.
    Full,
}

/// Why old records stay.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ReasonToKeep {
    /// A config that matters can't be read.
    Unreadable(UnreadableConfig),
    /// Some of the topic's segments may be in a tiered store.
    Tiered,
    /// The policy for all topics would delete records of an internal topic, which Kafka itself needs.
    Internal,
    /// The policy for all topics would compact a topic that no broker has ever compacted.
    NeverCompacted,
    /// The topic belongs to a cluster, and its policy isn't known here.
    UnknownPolicy,
    /// The topic belongs to a cluster, and its retention time isn't known here.
    UnknownRetention,
    /// The cluster has a topic of the same name, but with another id.
    OtherTopic,
    /// The broker's `server.properties`, which may have other defaults, isn't known.
    UnknownDefaults,
    /// Part of the cluster's metadata can't be read.
    DamagedMetadata,
    /// Other nodes may have changed the policy.
    OldMetadata {
        /// The timestamp of the newest metadata record.
        written: Option<Timestamp>,
    },
}

impl Due {
    /// Decides which part of the policy in `configs` may be carried out.
    pub(crate) fn new(configs: TopicConfigs, evidence: &Evidence<'_>) -> Self {
        let mut policy = configs.policy();
        let doubt =
            if policy.delete || policy.compact { evidence.doubt(&configs, &mut policy) } else { None };
        if doubt.is_some() {
            policy = Policy { delete: false, compact: false, ..policy };
        }
        let brokers = evidence.brokers(&configs);
        Self { configs, brokers, policy, doubt }
    }
}

/// Returns the topics that must stay as they are, each with the reason. `check_keys` checks one of `partitions`.
///
/// If compaction is the user's choice, all records of the topic that are due must have keys. Otherwise the policy is taken for a
/// mistake, also in the partitions that have keys.
pub(crate) fn refused_topics<'a, T>(
    partitions: &'a [T],
    due_of: impl Fn(&'a T) -> (&'a TopicPartition, &'a Due),
    check_keys: impl Fn(&'a T) -> Result<(), UpkeepError>,
) -> HashMap<&'a str, UpkeepError> {
    let mut refused = HashMap::new();
    for partition in partitions {
        let (name, due) = due_of(partition);
        if due.policy.compact
            && due.configs.is_chosen(CLEANUP_POLICY)
            && !refused.contains_key(&*name.topic)
            && let Err(error) = check_keys(partition)
        {
            refused.insert(&*name.topic, error);
        }
    }
    refused
}

/// A partition of a locked data directory, and what is due for it.
#[derive(Debug)]
pub(crate) struct DuePartition<'a> {
    pub(crate) owned: &'a OwnedDirectory,
    pub(crate) name: TopicPartition,
    directory: PathBuf,
    config: LogConfig,
    pub(crate) due: Due,
}

impl<'a> DuePartition<'a> {
    pub(crate) fn new(owned: &'a OwnedDirectory, name: TopicPartition, directory: PathBuf, due: Due) -> Self {
        Self { owned, name, directory, config: due.configs.log_config(), due }
    }

    /// The work on this partition, as of now.
    pub(crate) fn job(&self) -> Job<'_> {
        let Self { owned, name, directory, config, due } = self;
        Job { owned, name, directory, config, policy: &due.policy, now: now() }
    }

    /// Calls [`refused_topics`] for partitions of locked directories.
    pub(crate) fn refused_topics(all: &[Self]) -> HashMap<&str, UpkeepError> {
        refused_topics(all, |one| (&one.name, &one.due), |one| one.job().check_keys())
    }
}

/// Shown as the source of a value that no configuration sets.
pub(crate) const KAFKAS_DEFAULT: &str = "Kafka's default";

impl Evidence<'_> {
    /// Returns the policy that a broker would follow. If the broker has compacted a topic before, it does so again.
    fn brokers(&self, configs: &TopicConfigs) -> (Policy, &'static str) {
        let policy = configs.brokers_policy();
        let source = match configs.brokers_policy_source() {
            ConfigSource::Default => KAFKAS_DEFAULT,
            source => return (policy, source.name()),
        };
        let compacts = Policy { delete: false, compact: true, ..policy };
        if configs.id.is_some() || configs.names_policy() {
            (policy, source)
        } else if KAFKA_COMPACTS.contains(&&*self.name.topic) {
            (compacts, source)
        } else if self.bounds.cleaned.is_some() {
            (compacts, names::CLEANER_OFFSETS)
        } else {
            (policy, source)
        }
    }

    /// Returns the first reason to keep all records. Removes from `policy` any limit that isn't certain.
    fn doubt(&self, configs: &TopicConfigs, policy: &mut Policy) -> Option<ReasonToKeep> {
        if let Some(config) = unreadable(configs, policy) {
            return Some(ReasonToKeep::Unreadable(config.clone()));
        }
        let distrust = self.distrust(configs);
        let is_tiered = match configs.is_tiered() {
            Some(true) => true,
            Some(false) if distrust.is_none() => false,
            _ => looks_tiered(self.directory, self.bounds.log_start, self.cluster.has_tiered_store),
        };
        if is_tiered {
            return Some(ReasonToKeep::Tiered);
        }
        let is_internal = names::INTERNAL_TOPICS.contains(&&*self.name.topic);
        if is_internal && policy.delete && configs.is_chosen(CLEANUP_POLICY) && !self.is_named {
            return Some(ReasonToKeep::Internal);
        }
        let was_compacted = !self.cluster.is_cluster || self.bounds.cleaned.is_some();
        if policy.compact && configs.is_chosen(CLEANUP_POLICY) && !self.is_named && !was_compacted {
            return Some(ReasonToKeep::NeverCompacted);
        }
        if !configs.is_chosen(CLEANUP_POLICY) {
            if configs.id.is_none() && self.may_be_compacted() {
                return Some(ReasonToKeep::UnknownPolicy);
            }
            if distrust.is_some() {
                return distrust;
            }
        }
        if !self.is_sure(configs, CLEANUP_POLICY) {
            return Some(ReasonToKeep::UnknownDefaults);
        }
        let is_sure = |name| configs.is_chosen(name) || distrust.is_none() && self.is_sure(configs, name);
        let unsure_ms = policy.delete && policy.retention_ms.is_some() && !is_sure(RETENTION_MS);
        let unsure_bytes = policy.delete && policy.retention_bytes.is_some() && !is_sure(RETENTION_BYTES);
        let has_chosen_limit = configs.is_chosen(RETENTION_MS) || configs.is_chosen(RETENTION_BYTES);
        if (unsure_ms || unsure_bytes) && !has_chosen_limit {
            return distrust.or(Some(match configs.id {
                Some(_) => ReasonToKeep::UnknownDefaults,
                None => ReasonToKeep::UnknownRetention,
            }));
        }
        // Only the limit that the user has set is applied. The other one may have been changed or removed in the
        // cluster.
        policy.retention_ms = policy.retention_ms.filter(|_| !unsure_ms);
        policy.retention_bytes = policy.retention_bytes.filter(|_| !unsure_bytes);
        None
    }

    /// Whether a config has the value that a broker would use. A config that the cluster doesn't set may be set in the
    /// broker's own file.
    fn is_sure(&self, configs: &TopicConfigs, name: &str) -> bool {
        match configs.source(name) {
            ConfigSource::Mount => true,
            ConfigSource::Cluster(_) => configs.id.is_some(),
            // Without a cluster, no other place can set the value.
            ConfigSource::Default => match configs.id {
                Some(_) => self.cluster.has_server,
                None => !self.cluster.is_cluster,
            },
        }
    }

    /// Returns why the cluster's metadata can't be trusted for this partition.
    fn distrust(&self, configs: &TopicConfigs) -> Option<ReasonToKeep> {
        configs.id?;
        if topics::topic_id(self.directory).is_some_and(|id| Some(id) != configs.id) {
            return Some(ReasonToKeep::OtherTopic);
        }
        if !self.cluster.problems.is_empty() {
            return Some(ReasonToKeep::DamagedMetadata);
        }
        let may_be_old = self.cluster.has_other_nodes && self.metadata == Trust::OfOneNode;
        may_be_old.then_some(ReasonToKeep::OldMetadata { written: self.cluster.newest })
    }

    /// Whether a topic that the metadata doesn't list may be a compacted one, where the last record of each key must
    /// stay.
    fn may_be_compacted(&self) -> bool {
        let is_internal = names::INTERNAL_TOPICS.contains(&&*self.name.topic);
        self.cluster.is_cluster || self.bounds.cleaned.is_some() || is_internal
    }
}

/// Returns a config that the policy needs and whose value can't be read.
fn unreadable<'a>(configs: &'a TopicConfigs, policy: &Policy) -> Option<&'a UnreadableConfig> {
    let matters = |name: &str| {
        name == CLEANUP_POLICY
            || policy.delete && [RETENTION_MS, RETENTION_BYTES].contains(&name)
            || policy.compact && OF_COMPACTION.contains(&name)
    };
    configs.refused.iter().find(|config| matters(&config.name) && !configs.is_chosen(&config.name))
}

impl fmt::Display for ReasonToKeep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const NAME_IT: &str =
            "set the policy: -o cleanup.policy=compact, or -o cleanup.policy=delete,retention.ms=...";
        match self {
            Self::Unreadable(UnreadableConfig { name, row }) => {
                let source = row.source.name();
                write!(f, "{name} is {:?} ({source}), which topicfs can't read", row.value)?;
                if row.value.contains("${") {
                    f.write_str(": only the broker can resolve config providers")?;
                }
                write!(f, "; set -o {name}=...")
            }
            Self::Tiered => f.write_str(
                "the topic is tiered, and the directory doesn't show which of its segments were uploaded; its broker deletes them by \
                 local.retention.ms and local.retention.bytes",
            ),
            Self::Internal => f.write_str(
                "an internal topic, in which Kafka keeps its own state; name the topic explicitly if its old records may be deleted",
            ),
            Self::NeverCompacted => f.write_str(
                "the broker has never compacted this topic, and compaction keeps only the last record of each key; name \
                 the topic explicitly if you want that",
            ),
            Self::UnknownPolicy => f.write_str(
                "the topic may be compacted, and the cluster metadata isn't here; add -o cleanup.policy=delete if old \
                 segments may be deleted",
            ),
            Self::UnknownRetention => f.write_str(
                "the topic's retention in the cluster is unknown; set -o retention.ms=... or -o retention.bytes=...",
            ),
            Self::OtherTopic => write!(
                f,
                "the topic id differs from the one in the cluster metadata, so the cluster's policy doesn't apply; {NAME_IT}"
            ),
            Self::UnknownDefaults => f.write_str(
                "the broker's server.properties may override Kafka's defaults; pass that file as SOURCE, or set \
                 -o cleanup.policy=...,retention.ms=...",
            ),
            Self::DamagedMetadata => write!(
                f,
                "the cluster's metadata can't be read in full, and may set a different policy for this topic; {NAME_IT}"
            ),
            Self::OldMetadata { written } => {
                f.write_str("the cluster has other nodes, which may have changed the policy since ")?;
                match written.map(|time| jiff::Timestamp::from_millisecond(time.0)) {
                    Some(Ok(time)) => {
                        let age = jiff::Timestamp::now().as_millisecond().saturating_sub(time.as_millisecond());
                        write!(f, "{time:.0}, when the metadata here was written ({} ago)", rough(age))?;
                    }
                    _ => f.write_str("the metadata here was written")?,
                }
                write!(f, "; {NAME_IT}; or pass --trust-metadata if nobody has changed it")
            }
        }
    }
}

/// Returns a time span in the largest unit that it contains at least twice.
fn rough(ms: i64) -> String {
    let units = [(86_400_000, "days"), (3_600_000, "hours"), (60_000, "minutes"), (1000, "seconds")];
    match units.into_iter().find(|(unit, _)| ms >= 2 * unit) {
        Some((unit, name)) => format!("{} {name}", ms / unit),
        None => "1 second".to_owned(),
    }
}
