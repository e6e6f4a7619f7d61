//! Decides whether `info` may show details that come from elsewhere: transactional ids from `__transaction_state`, and
//! configs from `__cluster_metadata` and `server.properties`.
//!
//! A file has the same content for all its readers. So a detail is left out unless all of them may read its origin.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use super::permission_cache::of_paths;
use super::permissions::Permissions;
use crate::format::uuid::Uuid;
use crate::fs::mounted::Fs;
use crate::fs::options::Access;
use crate::log::cluster::Layer;
use crate::log::cluster::broker_files::BrokerFiles;
use crate::view::configs::{ConfigRow, ConfigSource};

/// Files of the source that a file of the mount is made from.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(in crate::fs) enum Origin {
    /// All partitions of a topic.
    Topic(Arc<str>),
    /// The partition of a topic with this label.
    Partition(Arc<str>, Arc<str>),
    /// The cluster's metadata log, which may lie outside of the data directories.
    Metadata,
    /// The broker's `server.properties`.
    ServerProperties,
}

impl Fs {
    /// Whether everybody who may read `own` through the mount may also read `other`.
    pub(in crate::fs) fn may_tell(&self, own: &Origin, other: &Origin) -> bool {
        // A live cluster's files are only for the user who mounted.
        if self.options.access == Access::OwnerOnly || self.source.live_cluster().is_some() {
            return true;
        }
        let (Some(own), Some(other)) = (self.permissions_of(own), self.permissions_of(other)) else {
            return false;
        };
        other
            .iter()
            .all(|limit| limit.lets_all_read() || own.iter().any(|one| one.has_no_reader_beyond(limit)))
    }

    /// Returns the topic's id in the cluster and its configs, as far as the readers of `own` may know them.
    pub(in crate::fs) fn configs_for(
        &self,
        topic: &str,
        own: &Origin,
    ) -> (Option<Uuid>, BTreeMap<String, ConfigRow>) {
        let configs = self.configs_to_show(topic);
        let has_metadata = self.may_tell(own, &Origin::Metadata);
        let has_all = has_metadata && self.may_tell(own, &Origin::ServerProperties);
        let mut rows = configs.rows().clone();
        // A default would tell that no closed file sets the config.
        rows.retain(|_, row| match row.source {
            ConfigSource::Mount => true,
            ConfigSource::Cluster(Layer::Topic | Layer::Broker | Layer::AllBrokers) => has_metadata,
            ConfigSource::Cluster(_) | ConfigSource::Default => has_all,
        });
        (configs.id.filter(|_| has_metadata), rows)
    }

    /// Returns the permissions that a user needs to read all of `origin`. `None` if they are unknown.
    pub(super) fn permissions_of(&self, origin: &Origin) -> Option<Arc<Vec<Permissions>>> {
        let (tree, spec, sought) = (self.source.tree(), self.source.spec.clone(), origin.clone());
        let follows_links = self.options.follow_symlinks;
        let look_up = move || {
            let of_topic = |topic: &str, label: Option<&str>| -> Vec<PathBuf> {
                let partitions = tree.topics.get(topic).into_iter().flatten();
                let partitions =
                    partitions.filter(|partition| label.is_none_or(|label| partition.label == label));
                partitions.map(|partition| partition.origin.path().to_owned()).collect()
            };
            let paths = match &sought {
                Origin::Topic(topic) => of_topic(topic, None),
                Origin::Partition(topic, label) => of_topic(topic, Some(label)),
                Origin::Metadata => {
                    BrokerFiles::of(&spec).metadata_partitions(follows_links).into_iter().collect()
                }
                Origin::ServerProperties => BrokerFiles::of(&spec).server_files,
            };
            of_paths(&paths).map(Arc::new)
        };
        self.rights.permission_cache.origins.get(origin, look_up)
    }
}
