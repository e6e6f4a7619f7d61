//! Checks the topic that a copy writes to, or creates it.

use anyhow::bail;

use super::request::Request;
use super::source::Source;
use crate::client::Intent;
use crate::jobs::destination::{Destination, NewTopic};
use crate::jobs::observer::{Observer, counted};
use crate::log::metadata::{Layer, TopicInCluster};
use crate::log::source::local::data_directories;
use crate::opened::options::topic_configs::{CLEANUP_POLICY, RETENTION_BYTES, RETENTION_MS, TopicConfigs};
use crate::opened::options::topic_options::{CONFIGS, TopicChoices};
use crate::units::PartitionId;
use crate::view::reports::configs::ConfigSource;

/// The settings that decide which records a broker keeps.
const DELETING_CONFIGS: [&str; 6] = [
    CLEANUP_POLICY,
    RETENTION_MS,
    RETENTION_BYTES,
    "delete.retention.ms",
    "min.compaction.lag.ms",
    "message.timestamp.type",
];

/// The limits for timestamps, with their defaults in Kafka 4.
const BEFORE_LIMIT: (&str, i64) = ("message.timestamp.before.max.ms", i64::MAX);
const AFTER_LIMIT: (&str, i64) = ("message.timestamp.after.max.ms", 3_600_000);

/// Makes sure that the topic has the source's partitions. Returns its configuration.
pub(super) fn prepare(
    source: &Source,
    destination: &Destination<'_>,
    topic: &str,
    request: &Request,
    observer: Observer<'_>,
) -> anyhow::Result<TopicConfigs> {
    if is_source(source, destination, topic)? {
        bail!("{topic}: source and destination are the same topic");
    }
    let (count, mut present) = (source.partition_count(), destination.partitions(topic)?);
    let wanted = request.partitions.unwrap_or(count);
    if wanted < count {
        bail!(
            "--partitions {wanted} is too few: a copy keeps each record in its partition, and the source has {count}"
        );
    }
    // A copy that was killed may have left a directory with only the first partitions.
    let is_unfinished = request.resume && destination.cluster.is_none() && size(&present) < wanted;
    let is_new = request.create && (present.is_empty() || is_unfinished);
    if is_new {
        let configs = if destination.cluster.is_some() {
            configs(source, destination, topic, observer)
        } else {
            Vec::new()
        };
        destination.create(&NewTopic {
            name: topic,
            partitions: Some(wanted),
            replicas: request.replicas,
            configs,
            copy_of: Some(&source.name()),
        })?;
        present = destination.partitions(topic)?;
    }
    if present.is_empty() {
        bail!("{topic}: the destination has no such topic; --create creates it");
    }
    let needed = source.views()?.into_iter().map(|view| view.partition.name.partition);
    if let Some(missing) = { needed }.find(|partition| present.binary_search(partition).is_err()) {
        bail!(
            "{topic}: the destination has no partition {missing}; a copy keeps each record in its partition. \
             To partition by key, use `topicfs append`"
        );
    }
    if size(&present) > count && source.partition.is_none() {
        let has = counted(size(&present), "partition");
        observer.warn(format!(
            "{topic} has {has}, but the source has {count}: producers may send a key to another partition than its copied records"
        ));
    }
    destination
        .replicas_warning(topic, present.first().copied().unwrap_or(0))
        .inspect(|warning| observer.warn(warning));
    let own = destination.own_configs(topic);
    let chosen = destination.config.options.chosen_for(topic);
    if destination.cluster.is_some() && !is_new {
        check_options(topic, &chosen, &own, request, observer)?;
    }
    Ok(TopicConfigs::of(&chosen, own))
}

/// Compares the user's options with the configuration of an existing topic, which a copy never changes.
fn check_options(
    topic: &str,
    chosen: &TopicChoices,
    own: &TopicInCluster,
    request: &Request,
    observer: Observer<'_>,
) -> anyhow::Result<()> {
    // The copy itself obeys these when it makes batches.
    let is_for_brokers = |name: &&&str| !name.starts_with("compression.") && **name != "max.message.bytes";
    for name in CONFIGS.iter().filter(is_for_brokers) {
        let Some(wanted) = chosen.config(name) else { continue };
        let actual = own.configs.get(*name).map(|(value, _)| value);
        let mut parsed = TopicChoices::default();
        let fact = match actual {
            Some(value)
                if parsed.set_config(name, value).is_ok()
                    && parsed.config(name).as_ref() == Some(&wanted) =>
            {
                continue;
            }
            Some(value) => format!("exists with {name}={value}"),
            None => format!("exists, and its {name} is not known without the ACL DESCRIBE_CONFIGS"),
        };
        let message = format!("{topic} {fact}; {name}={wanted} applies only to a new topic (--create)");
        // An earlier run of the same command may have created the topic.
        if DELETING_CONFIGS.contains(name) && (actual.is_some() || !request.resume) {
            bail!("{message}. Set it with kafka-configs, or leave the option out");
        }
        observer.warn(message);
    }
    Ok(())
}

fn size(partitions: &[PartitionId]) -> PartitionId {
    partitions.last().map_or(0, |last| last + 1)
}

pub(in crate::jobs) fn is_source(
    source: &Source,
    destination: &Destination<'_>,
    topic: &str,
) -> anyhow::Result<bool> {
    if topic != source.topic {
        return Ok(false);
    }
    if let (Some(from), Some(to)) = (source.opened.source.brokers(), &destination.cluster) {
        let (from, to) = (from.metadata()?, to.cluster.metadata()?);
        let same_id = from.topic(topic).zip(to.topic(topic)).is_some_and(|(from, to)| from.id == to.id);
        return Ok(same_id && from.cluster_id == to.cluster_id);
    }
    let directories =
        if destination.cluster.is_none() { data_directories(destination.spec)? } else { Vec::new() };
    let directories: Vec<_> = directories.iter().filter_map(|path| path.canonicalize().ok()).collect();
    let mut paths =
        source.views()?.into_iter().filter_map(|view| view.partition.origin.local()?.canonicalize().ok());
    Ok(paths.any(|path| directories.iter().any(|directory| path.starts_with(directory))))
}

/// Returns the configuration of a new topic in a cluster, and says which parts of the source's it lacks.
fn configs(
    source: &Source,
    destination: &Destination<'_>,
    topic: &str,
    observer: Observer<'_>,
) -> Vec<(String, String)> {
    let mut known = source.opened.source.tree().described(&source.opened.cluster, &source.topic);
    if known.id.is_none() || source.is_live() && known.configs.is_empty() {
        observer.warn(format!(
            "the configuration of {} is not known; the copy gets the brokers' defaults, unless -o sets it",
            source.topic
        ));
    }
    // The brokers would replace the timestamps of the records.
    let has_append_time =
        known.configs.remove("message.timestamp.type").is_some_and(|(value, _)| value == "LogAppendTime");
    let limits = timestamp_limits(&known, destination, topic);
    let all = TopicConfigs::of(&destination.config.options.chosen_for(topic), known);
    let configs = [all.for_new_topic(), limits].concat();
    let own = all
        .rows()
        .iter()
        .filter(|(_, row)| row.source == ConfigSource::Cluster(Layer::Topic))
        .map(|(name, _)| name.as_str());
    // A value that can't be read may be the one that keeps the records.
    let own = own.chain(all.refused.iter().map(|config| config.name.as_str()));
    let own = own.chain(has_append_time.then_some("message.timestamp.type"));
    let lacking: Vec<_> = own.filter(|name| configs.iter().all(|(taken, _)| taken != name)).collect();
    if !lacking.is_empty() {
        observer.warn(format!(
            "{topic} doesn't get the source's {}; set them with kafka-configs after the copy",
            lacking.join(", ")
        ));
    }
    configs
}

/// Returns the source's limits for timestamps, as far as the destination knows them and has others.
///
/// A limit for the past would refuse the records that have aged since they were written, so it is taken only if it is wider.
fn timestamp_limits(
    source: &TopicInCluster,
    destination: &Destination<'_>,
    topic: &str,
) -> Vec<(String, String)> {
    let Some(remote) = destination.cluster.as_ref().filter(|_| !source.configs.is_empty()) else {
        return Vec::new();
    };
    let validate =
        |configs: &[(&str, &str)]| remote.cluster.request_topic(topic, None, None, configs, Intent::Validate);
    let defaults = validate(&[]).unwrap_or_default();
    let limit = |(name, usual): (&str, i64)| {
        // Before Kafka 3.6, one setting limits both sides.
        let (value, layer) =
            source.configs.get(name).or_else(|| source.configs.get("message.timestamp.difference.max.ms"))?;
        let default = defaults.get(name).and_then(|default| default.parse().ok()).unwrap_or(usual);
        let own: i64 = value.parse().ok()?;
        let is_wanted = own > default || *layer == Layer::Topic && (own == default || name == AFTER_LIMIT.0);
        (is_wanted && validate(&[(name, value)]).is_ok()).then(|| (name.to_owned(), value.clone()))
    };
    [BEFORE_LIMIT, AFTER_LIMIT].into_iter().filter_map(limit).collect()
}
