//! Reads the configs of topics from the cluster's metadata, which may lie on a file system that doesn't answer.

use std::sync::Arc;
use std::time::Duration;

use crate::fs::call::Call;
use crate::fs::options::topic_configs::TopicConfigs;
use crate::log::metadata::Cluster;
use crate::threads::side_threads::SideThread;
use crate::view::scope::CHEAP_BYTES;

/// How long a file waits for a remote file system. After that it has `-` for unknown values.
pub(super) const TIMEOUT: Duration = Duration::from_millis(600);
/// How long `stat` waits for a remote file system.
pub(super) const STAT_TIMEOUT: Duration = Duration::from_millis(100);
/// The largest number of partitions that `stat` summarises to learn the size of a file.
pub(super) const CHEAP_PARTITIONS: usize = 64;

/// Returns the current configs of a topic.
pub(super) fn configs_of(call: &Call<'_>, topic: &str) -> TopicConfigs {
    TopicConfigs::new(call.options, call.cluster, topic)
}

/// Returns the configs of a topic for display. The cluster's configs are missing while its metadata doesn't answer.
pub(super) fn configs_to_show(call: &Call<'_>, topic: &str) -> TopicConfigs {
    let name = topic.to_owned();
    let tree = call.source.tree();
    let known = ask(call, TIMEOUT, move |cluster| tree.described(cluster, &name));
    TopicConfigs::of(&call.options.chosen_for(topic), known.unwrap_or_default())
}

/// Whether the cluster's metadata answers, and can be read cheaply.
pub(super) fn is_near(call: &Call<'_>) -> bool {
    ask(call, STAT_TIMEOUT, |cluster| cluster.is_near(CHEAP_BYTES)).unwrap_or(false)
}

/// Calls `read` with the cluster; `None` if its files don't answer within `timeout`.
pub(super) fn ask<T: Send + 'static>(
    call: &Call<'_>,
    timeout: Duration,
    read: impl FnOnce(&Cluster) -> T + Send + 'static,
) -> Option<T> {
    let cluster = call.cluster.clone();
    if cluster.has_time_limit() || !call.source.tree().may_hang() {
        return Some(read(&cluster));
    }
    SideThread::Cluster(Arc::as_ptr(&cluster).addr()).ask(timeout, move || read(&cluster))
}
