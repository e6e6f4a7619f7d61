//! Creates and deletes topics and partitions by `mkdir` and `rmdir`, in mounts for appending.

use std::ffi::OsStr;
use std::path::Path;
use std::sync::Arc;

use crate::catalog::Tree;
use crate::fs::appending::{Writing, cluster};
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::node::Node;
use crate::log::partition::Partition;
use crate::opened::writers::cluster_of;
use crate::units::TopicPartition;
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::topics;

impl Writing {
    /// Creates a topic or a partition.
    pub(in crate::fs) fn make_directory(
        &self,
        call: &Call<'_>,
        parent: &Node,
        name: &OsStr,
        mode: Option<u32>,
    ) -> Result<(), FsError> {
        let text = name.to_str().unwrap_or_default();
        if let Some(cluster) = &self.cluster {
            return cluster::create_in_cluster(call, cluster, &self.refusals, parent, text);
        }
        match parent {
            Node::Root => self.create_topic(call, text, mode),
            Node::Topic(topic) => self.create_next(call, topic, text, mode),
            _ => Err(FsError::refused("mkdir only creates a topic in the root, or a partition in a topic")),
        }
    }

    /// Deletes a topic, or its last partition.
    pub(super) fn remove_directory(
        &self,
        call: &Call<'_>,
        parent: &Node,
        name: &OsStr,
    ) -> Result<(), FsError> {
        if self.cluster.is_some() {
            return Err(FsError::refused(
                "topicfs can't delete topics of a live cluster; use kafka-topics --delete",
            ));
        }
        let text = name.to_str().ok_or(FsError::NotFound)?;
        let topic = match parent {
            Node::Root => text,
            Node::Topic(topic) => topic,
            _ => return Err(FsError::refused("only topics and partitions can be removed")),
        };
        let partitions = current_partitions(call, topic);
        if !call.options.appending.allow_delete {
            return Err(FsError::refused("to delete topics or partitions, mount with -o allow_delete=true"));
        }
        self.check_cluster(call)?;
        let gone: Vec<_> = match parent {
            Node::Root => partitions,
            _ => {
                let last = partitions.last().filter(|last| last.label == text);
                vec![
                    last.cloned()
                        .ok_or_else(|| FsError::refused("only a topic's last partition can be removed"))?,
                ]
            }
        };
        if gone.is_empty() {
            return Err(FsError::NotFound);
        }
        for partition in gone.iter().rev() {
            let Some(path) = partition.origin.directory() else { continue };
            let owned = self.directory_of(path).ok_or(FsError::ReadOnly)?;
            owned.delete_partition(&partition.name)?;
        }
        call.source.look_again();
        Ok(())
    }

    fn create_topic(&self, call: &Call<'_>, topic: &str, mode: Option<u32>) -> Result<(), FsError> {
        cluster::check_new_topic(call, topic)?;
        self.check_cluster(call)?;
        let name = TopicPartition { topic: topic.to_owned(), partition: 0 };
        let directory = emptiest(self, &call.source.tree())?;
        directory.create_partition_with(&name, topics::new_topic_id(), mode)?;
        call.source.look_again();
        Ok(())
    }

    fn create_next(
        &self,
        call: &Call<'_>,
        topic: &str,
        label: &str,
        mode: Option<u32>,
    ) -> Result<(), FsError> {
        let partitions = current_partitions(call, topic);
        let next = partitions.last().map_or(0, |last| last.name.partition.saturating_add(1));
        if partitions.iter().any(|partition| partition.label == label) {
            return Err(FsError::Exists);
        }
        if label != next.to_string() {
            return Err(FsError::BadPartition { next });
        }
        self.check_cluster(call)?;
        let id = partitions.iter().find_map(|partition| topics::topic_id(partition.origin.path()));
        let name = TopicPartition { topic: topic.to_owned(), partition: next };
        let directory = emptiest(self, &call.source.tree())?;
        let others: Vec<_> =
            partitions.iter().filter_map(|other| other.origin.directory().map(Path::to_owned)).collect();
        directory.create_partition_beside(&name, id.unwrap_or_else(topics::new_topic_id), mode, &others)?;
        call.source.look_again();
        Ok(())
    }

    /// Refuses to create or delete topics of a cluster. Its metadata lists the topics, and a KRaft broker sets aside
    /// any others.
    fn check_cluster(&self, call: &Call<'_>) -> Result<(), FsError> {
        let cluster = self.directories.iter().find_map(|directory| cluster_of(directory));
        match cluster {
            Some(id) if !call.options.appending.allow_cluster_topics => Err(FsError::Refused {
                reason: format!(
                    "can't create or delete topics here: the directory belongs to cluster {id}, and a broker renames \
                     partitions that its metadata doesn't list to -stray. Use an empty directory, or override this with \
                     -o allow_cluster_topics=true"
                ),
            }),
            _ => Ok(()),
        }
    }
}

/// Returns a topic's partitions by number, without leftovers such as `0.delete`.
fn current_partitions(call: &Call<'_>, topic: &str) -> Vec<Arc<Partition>> {
    let is_current = |partition: &&Arc<Partition>| partition.label == partition.name.partition.to_string();
    let tree = call.source.tree();
    tree.topics.get(topic).into_iter().flatten().filter(is_current).cloned().collect()
}

/// Returns the data directory with the fewest partitions, which is where Kafka puts new ones.
fn emptiest<'a>(writing: &'a Writing, tree: &Tree) -> Result<&'a Arc<OwnedDirectory>, FsError> {
    let count = |directory: &&Arc<OwnedDirectory>| {
        let is_in = |partition: &&Arc<Partition>| partition.origin.path().parent() == Some(directory.path());
        tree.topics.values().flatten().filter(is_in).count()
    };
    writing.directories.iter().min_by_key(count).ok_or(FsError::ReadOnly)
}
