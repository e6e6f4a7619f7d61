//! Reads the configs of topics from the cluster's metadata, which may lie on a file system that doesn't answer.

use std::sync::Arc;
use std::time::Duration;

use crate::log::metadata::{Cluster, ClusterConfigs};
use crate::opened::options::topic_configs::TopicConfigs;
use crate::opened::source::Opened;
use crate::threads::side_threads::SideThread;
use crate::units::PartitionId;
use crate::view::scope::CHEAP_BYTES;

/// How long a file waits for a remote file system. After that it has `-` for unknown values.
pub(crate) const TIMEOUT: Duration = Duration::from_millis(600);
/// How long `stat` waits for a remote file system.
pub(crate) const STAT_TIMEOUT: Duration = Duration::from_millis(100);
/// The largest number of partitions that `stat` summarises to learn the size of a file.
pub(crate) const CHEAP_PARTITIONS: usize = 64;

/// Returns the configs of a topic for display. The cluster's configs are missing while its metadata doesn't answer.
pub(crate) fn configs_to_show(opened: &Opened, topic: &str) -> TopicConfigs {
    let name = topic.to_owned();
    let tree = opened.source.tree();
    let known = ask(opened, TIMEOUT, move |cluster| tree.described(cluster, &name));
    TopicConfigs::of(&opened.options.chosen_for(topic), known.unwrap_or_default())
}

/// Whether the cluster's metadata answers, and can be read cheaply.
pub(crate) fn is_near(opened: &Opened) -> bool {
    ask(opened, STAT_TIMEOUT, |cluster| cluster.is_near(CHEAP_BYTES)).unwrap_or(false)
}

/// Returns the topics and configs of the cluster; `None` if its files don't answer in time.
pub(crate) fn cluster_now(opened: &Opened) -> Option<Arc<ClusterConfigs>> {
    ask(opened, TIMEOUT, Cluster::now)
}

/// Returns a function that finds the number of partitions of a topic in the cluster's metadata.
pub(crate) fn stated_partitions(opened: &Opened) -> impl Fn(&str) -> Option<PartitionId> {
    move |topic| cluster_now(opened)?.partitions(topic)
}

/// Calls `read` with the cluster; `None` if its files don't answer within `timeout`.
pub(crate) fn ask<T: Send + 'static>(
    opened: &Opened,
    timeout: Duration,
    read: impl FnOnce(&Cluster) -> T + Send + 'static,
) -> Option<T> {
    let cluster = opened.cluster.clone();
    if cluster.has_time_limit() || !opened.source.tree().may_hang() {
        return Some(read(&cluster));
    }
    SideThread::Cluster(Arc::as_ptr(&cluster).addr()).ask(timeout, move || read(&cluster))
}
