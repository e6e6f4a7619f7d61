//! Finds the partitions that the user has named in data directories, and the configs of their topics.

use std::path::{Path, PathBuf};

use crate::config::Config;
use crate::jobs::named::{self, Named};
use crate::log::metadata::Cluster;
use crate::opened::options::Options;
use crate::opened::options::topic_configs::TopicConfigs;
use crate::storage::files;
use crate::units::TopicPartition;
use crate::write::append::written_down;
use crate::write::upkeep::reindex::Sizes;

/// The configs of the topics in a SOURCE: the user's options take precedence over the cluster's metadata.
pub(in crate::jobs) struct Configs<'a> {
    pub(in crate::jobs) options: &'a Options,
    pub(in crate::jobs) cluster: Cluster,
}

impl<'a> Configs<'a> {
    pub(in crate::jobs) fn new(source: &str, config: &'a Config) -> Self {
        let options = &config.options;
        Self { options, cluster: Cluster::new(source, options.of_source()) }
    }

    /// The configs of the partition's topic.
    pub(in crate::jobs) fn of(&self, name: &TopicPartition) -> TopicConfigs {
        TopicConfigs::new(self.options, &self.cluster, &name.topic)
    }

    /// The `index.interval.bytes` of the partition's topic.
    pub(in crate::jobs) fn interval_of(&self, name: &TopicPartition) -> u64 {
        self.of(name).log_config().index_interval_bytes
    }

    pub(super) fn index_sizes(&self, name: &TopicPartition) -> Sizes {
        let config = self.of(name).log_config();
        Sizes { interval_bytes: config.index_interval_bytes, index_bytes: config.segment_index_bytes }
    }
}

/// For each data directory, the partitions that `names` select. Fails if a name selects none.
pub(super) fn selected_partitions<'a>(
    directories: impl Iterator<Item = &'a Path>,
    source: &str,
    names: &[String],
) -> anyhow::Result<Vec<Vec<(TopicPartition, PathBuf)>>> {
    let selection = Named::new(names)?;
    let mut all = directories.map(written_down::partitions).collect::<Result<Vec<_>, _>>()?;
    for partitions in &mut all {
        partitions.retain(|(name, _)| selection.has(name));
    }
    selection.check(all.iter().flatten().map(|(name, _)| name), |name| named::rescue_advice(source, name))?;
    Ok(all)
}

/// The total size of the logs in some partition directories.
pub(super) fn bytes_of<'a>(directories: impl Iterator<Item = &'a Path>) -> u64 {
    let entries = directories.filter_map(|path| files::read_dir(path).ok()).flatten().flatten();
    let logs = entries.filter(|entry| entry.path().extension().is_some_and(|of| of == "log"));
    logs.filter_map(|entry| entry.metadata().ok()).map(|metadata| metadata.len()).sum()
}
