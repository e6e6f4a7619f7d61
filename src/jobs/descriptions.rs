//! The partitions, replicas and configurations of topics in any source.

use std::collections::BTreeMap;

use crate::client::{ClientError, ErrorKind};
use crate::fs::gaps;
use crate::fs::mounted::Fs;
use crate::fs::options::Options;
use crate::fs::options::topic_options::CONFIGS;
use crate::log::metadata::TopicInCluster;
use crate::log::notes::{Description, SavedConfigs};

pub(super) struct Descriptions {
    /// In the order of the topics.
    pub(super) all: Vec<Description>,
    /// The reason why a live cluster has not told some configurations, unless a right is missing.
    pub(super) failure: Option<ClientError>,
}

/// A live cluster is asked once for all topics.
pub(super) fn describe(fs: &Fs, topics: &[&str]) -> Descriptions {
    let call = fs.call();
    let Some(cluster) = fs.source.services().brokers else {
        let in_files = |topic: &&str| {
            let known = call.tree().described(&fs.cluster, topic);
            let noted = || call.tree().numbered(topic).next()?.noted(|note| note.description.replicas);
            Description {
                partitions: gaps::partition_count(&call, topic),
                replicas: fs.cluster.now().replicas(topic, 0).or_else(noted),
                configs: known.id.is_some().then(|| SavedConfigs::of(known)),
            }
        };
        return Descriptions { all: topics.iter().map(in_files).collect(), failure: None };
    };
    let metadata = cluster.last_metadata();
    let mut errors = Vec::new();
    let mut answers = cluster.configs_of_all(topics).map_err(|error| errors.push(error)).unwrap_or_default();
    let reported = |topic: &&str| {
        let configs =
            answers.remove(*topic).and_then(|answer| answer.map_err(|error| errors.push(error)).ok());
        Description {
            partitions: gaps::partition_count(&call, topic),
            // A partition that is being moved has more replicas for a while.
            replicas: metadata
                .topic(topic)
                .and_then(|topic| topic.partitions.iter().map(|one| one.replicas.len()).min()),
            configs: configs.map(|configs| SavedConfigs::of(TopicInCluster::reported(None, configs))),
        }
    };
    let all = topics.iter().map(reported).collect();
    let is_failure =
        |error: &ClientError| !matches!(error.kind(), ErrorKind::NotAuthorized | ErrorKind::Unsupported);
    Descriptions { all, failure: errors.into_iter().find(is_failure) }
}

/// Returns those of Kafka's topic configurations that the user has set with `-o` or `--config`.
pub(super) fn chosen_configs(options: &Options, topic: &str) -> BTreeMap<String, String> {
    let chosen = options.chosen_for(topic);
    CONFIGS.iter().filter_map(|name| Some(((*name).to_owned(), chosen.config(name)?))).collect()
}
