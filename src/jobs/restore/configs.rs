//! The settings of a topic in the destination: before, during and after the load.

use std::collections::BTreeMap;

use crate::client::ConfigChanges;
use crate::jobs::cleanup::Cleanup;
use crate::opened::options::topic_configs::{CLEANUP_POLICY, RETENTION_BYTES, RETENTION_MS};
use crate::units::PartitionId;

pub(super) const MAX_MESSAGE_BYTES: &str = "max.message.bytes";
pub(super) const TIMESTAMP_TYPE: &str = "message.timestamp.type";
pub(super) const BEFORE_LIMIT: &str = "message.timestamp.before.max.ms";
pub(super) const AFTER_LIMIT: &str = "message.timestamp.after.max.ms";
/// Before Kafka 3.6, this setting limits both sides.
pub(super) const DIFFERENCE_LIMIT: &str = "message.timestamp.difference.max.ms";
/// With these, a broker neither deletes nor changes a record.
pub(super) const KEEPING: [(&str, &str); 4] = [
    (CLEANUP_POLICY, "delete"),
    (RETENTION_MS, "-1"),
    (RETENTION_BYTES, "-1"),
    (TIMESTAMP_TYPE, "CreateTime"),
];
pub(super) const DAY_MS: u64 = 24 * 3600 * 1000;

pub(super) type Configs = BTreeMap<String, String>;

/// A topic in the destination.
#[derive(Debug, Default)]
pub(crate) struct Target {
    /// `None` if it has to be created.
    pub(crate) present_partitions: Option<PartitionId>,
    pub(crate) replicas: Option<i16>,
    /// Its own configuration before the restore.
    pub(super) present: Configs,
    /// Its own configuration after the restore.
    pub(crate) configs: Configs,
    /// The values that replace those during the load.
    pub(crate) loading: Configs,
    /// The values that it has without its own, as far as they are known.
    pub(super) defaults: Configs,
    /// Whether the destination has refused the source's `max.message.bytes`.
    pub(super) is_size_refused: bool,
}

impl Target {
    /// Returns the value that applies after the restore.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.configs.get(name).or_else(|| self.defaults.get(name)).map(String::as_str)
    }

    pub(super) fn while_loading(&self, name: &str) -> Option<&str> {
        self.loading.get(name).map(String::as_str).or_else(|| self.get(name))
    }

    /// Returns a limit that applies during the load.
    pub(super) fn limit(&self, name: &str) -> Option<u64> {
        self.while_loading(name)?.trim().parse().ok()
    }

    pub(super) fn cleanup(&self) -> Cleanup {
        Cleanup::new(|name| self.get(name))
    }

    /// Returns its own configuration during the load.
    pub(super) fn for_loading(&self) -> Configs {
        joined(&self.configs, &self.loading)
    }

    /// Returns the changes after the load.
    pub(super) fn tightening(&self) -> ConfigChanges {
        changes(&self.for_loading(), &self.configs)
    }
}

/// The values of `upper` win.
pub(super) fn joined(lower: &Configs, upper: &Configs) -> Configs {
    lower.clone().into_iter().chain(upper.clone()).collect()
}

pub(super) fn changes(from: &Configs, to: &Configs) -> ConfigChanges {
    let changed = from.keys().chain(to.keys()).filter(|name| from.get(*name) != to.get(*name));
    changed.map(|name| (name.clone(), to.get(name).cloned())).collect()
}

pub(super) fn owned<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Configs {
    pairs.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Returns `NAME=VALUE` for each setting.
pub(crate) fn listed(configs: &Configs) -> String {
    Vec::from_iter(configs.iter().map(|(name, value)| format!("{name}={value}"))).join(" ")
}

/// Returns the option with which a restore leaves settings of one topic alone.
pub(super) fn omitting<'a>(topic: &str, names: impl IntoIterator<Item = &'a String>) -> String {
    format!(
        "-o {}",
        Vec::from_iter(names.into_iter().map(|name| format!("{topic}:omit_config={name}"))).join(",")
    )
}
