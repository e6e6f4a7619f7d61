//! The partitions, replicas and configurations of topics in any source.

use std::collections::BTreeMap;

use crate::client::{ClientError, ErrorKind};
use crate::log::cleaner::Cleaner;
use crate::log::metadata::TopicInCluster;
use crate::log::notes::{Description, SavedConfigs};
use crate::opened::options::Options;
use crate::opened::options::topic_options::CONFIGS;
use crate::opened::source::Opened;
use crate::opened::topic_gaps;
use crate::units::PartitionId;

#[derive(Default)]
pub(super) struct Descriptions {
    /// In the order of the topics.
    pub(super) all: Vec<Description>,
    /// In the same order. They need settings that a description doesn't keep.
    pub(super) cleaners: Vec<Cleaner>,
    /// The reason why a live cluster has not told some configurations, unless a right is missing.
    pub(super) failure: Option<ClientError>,
}

impl Descriptions {
    fn add(&mut self, partitions: PartitionId, replicas: Option<usize>, known: Option<TopicInCluster>) {
        self.cleaners.push(Cleaner::new(|name| Some(&known.as_ref()?.configs.get(name)?.0)));
        self.all.push(Description { partitions, replicas, configs: known.map(SavedConfigs::of) });
    }
}

/// A live cluster is asked once for all topics.
pub(super) fn describe(opened: &Opened, topics: &[&str]) -> Descriptions {
    let tree = opened.source.tree();
    let mut found = Descriptions::default();
    let Some(cluster) = opened.source.brokers() else {
        for topic in topics {
            let known = Some(tree.described(&opened.cluster, topic)).filter(|known| known.id.is_some());
            let noted = || tree.numbered(topic).next()?.noted(|note| note.description.replicas);
            let replicas = opened.cluster.now().replicas(topic, 0).or_else(noted);
            found.add(topic_gaps::partition_count(opened, &tree, topic), replicas, known);
        }
        return found;
    };
    let metadata = cluster.last_metadata();
    let mut errors = Vec::new();
    let mut answers = cluster.configs_of_all(topics).map_err(|error| errors.push(error)).unwrap_or_default();
    for topic in topics {
        let configs =
            answers.remove(*topic).and_then(|answer| answer.map_err(|error| errors.push(error)).ok());
        // A partition that is being moved has more replicas for a while.
        let replicas = metadata
            .topic(topic)
            .and_then(|topic| topic.partitions.iter().map(|one| one.replicas.len()).min());
        let known = configs.map(|configs| TopicInCluster::reported(None, configs));
        found.add(topic_gaps::partition_count(opened, &tree, topic), replicas, known);
    }
    let is_failure =
        |error: &ClientError| !matches!(error.kind(), ErrorKind::NotAuthorized | ErrorKind::Unsupported);
    Descriptions { failure: errors.into_iter().find(is_failure), ..found }
}

/// Returns those of Kafka's topic configurations that the user has set with `-o` or `--config`.
pub(super) fn chosen_configs(options: &Options, topic: &str) -> BTreeMap<String, String> {
    let chosen = options.chosen_for(topic);
    CONFIGS.iter().filter_map(|name| Some(((*name).to_owned(), chosen.config(name)?))).collect()
}
