//! Turns a topic's options into the settings for appending to it. Mounts and commands share them.

use std::path::PathBuf;
use std::sync::Arc;

use crate::format::key_hash::KeyHash;
use crate::input::csv::CsvOptions;
use crate::input::reader::LineOptions;
use crate::log::metadata::ClusterConfigs;
use crate::opened::options::topic_configs::TopicConfigs;
use crate::opened::options::topic_options::TopicOptions;
use crate::opened::options::{Options, Partitioner};
use crate::units::PartitionId;
use crate::view::formats::encoding::Encodings;
use crate::write::append::routing::{KeySample, PartitionCount, Router, Rule};
use crate::write::append::sink::Sink;
use crate::write::append::topic_log::TopicLog;
use crate::write::append::topic_sink::TopicSink;

/// Makes the sink of one writer. `metadata` is that of the data directories, and `None` for a live cluster.
pub(crate) fn topic_sink(
    path: PathBuf,
    log: TopicLog,
    options: &TopicOptions,
    metadata: Option<&ClusterConfigs>,
    sample: impl FnOnce() -> Result<KeySample, String> + Send + 'static,
) -> Sink {
    let rule = match options.partitioner {
        Partitioner::Auto => Rule::Careful,
        Partitioner::Murmur2 => Rule::Hash(KeyHash::Murmur2),
        Partitioner::Crc32 => Rule::Hash(KeyHash::Crc32),
        Partitioner::Fnv1a => Rule::Hash(KeyHash::Fnv1a),
        Partitioner::Keep => Rule::Keep,
    };
    let chosen = PartitionId::try_from(options.partitions).ok().filter(|count| *count > 0);
    let count = match chosen.or_else(|| metadata?.partitions(&log.topic)) {
        Some(count) => PartitionCount::Stated(count),
        None if metadata.is_some_and(|metadata| metadata.is_cluster) => PartitionCount::Unknown,
        None => PartitionCount::Present,
    };
    // A user may write to a topic without the right to read it.
    let unchecked = |error| {
        tracing::warn!(
            "keys are partitioned as by Java's producer; can't check which partitioner the topic's other producers use: {error}"
        );
        KeySample::new()
    };
    let router = Router::new(rule, count, Box::new(move || sample().unwrap_or_else(unchecked)));
    Sink::Topic(Arc::new(TopicSink::new(path, log, router)))
}

pub(crate) fn line_options(all: &Options, topic: &str, configs: &TopicConfigs) -> LineOptions {
    let options = all.of_topic(topic);
    let may_have_rules =
        all.schemas.is_some() || !options.key_schema.is_empty() || !options.value_schema.is_empty();
    let csv = CsvOptions {
        timezone: options.timezone,
        encodings: Encodings { key: options.key, value: options.value },
        guard: options.csv_guard,
    };
    LineOptions {
        topic: topic.to_owned(),
        csv,
        may_have_rules,
        retention_ms: configs.retention_of_own_times(),
        is_strict: all.appending.is_strict,
        ..LineOptions::default()
    }
}
