//! `topics.tsv` and `topics.jsonl` at the root, and `info` of a topic.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::fs::attributes::rights::Origin;
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::node::Node;
use crate::fs::options::topic_configs::TopicConfigs;
use crate::log::catalog::Tree;
use crate::log::cluster::Cluster;
use crate::log::partition::{Partition, look_at_all};
use crate::log::side_threads::SideThread;
use crate::log::source::on_demand::Detail;
use crate::view::configs::TopicDetails;
use crate::view::overview::{self, PartitionRow};
use crate::view::partition_view::{CHEAP_BYTES, PartitionView, Scope};
use crate::view::record_file::Effort;
use crate::view::snapshot::Isolation;

/// The largest number of partitions that `stat` summarises to learn the size of a file.
const CHEAP_PARTITIONS: usize = 64;
/// How long a partition on a remote file system may take to answer. After that its line has `-` for unknown values.
const TIMEOUT: Duration = Duration::from_millis(600);
/// How long `stat` waits for such a partition.
const STAT_TIMEOUT: Duration = Duration::from_millis(100);

/// A partition that gets a line.
#[derive(Debug, Clone)]
struct RowRequest {
    partition: Arc<Partition>,
    scope: Scope,
    /// Has the records counted too, if their number is known.
    counted: Option<Arc<PartitionView>>,
}

impl RowRequest {
    fn row(&self) -> PartitionRow {
        match &self.counted {
            Some(view) => PartitionRow::counted(view),
            None => PartitionRow::of(&self.partition, self.scope),
        }
    }
}

impl Fs {
    /// Returns the content of `topics.tsv`, `topics.jsonl` or a topic's `info`.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when the topic is gone.
    pub(in crate::fs) fn overview(&self, node: &Node) -> Result<Vec<u8>, FsError> {
        self.overview_from(&self.source.tree(), node, TIMEOUT).map(|(content, _)| content)
    }

    /// Returns the content, and whether all partitions have answered.
    fn overview_from(&self, tree: &Tree, node: &Node, timeout: Duration) -> Result<(Vec<u8>, bool), FsError> {
        let Node::TopicInfo(topic, form) = node else {
            let all = tree.topics.iter().flat_map(|(topic, partitions)| {
                let scope = self.of_topic(topic).scope();
                partitions
                    .iter()
                    .map(move |one| (topic, RowRequest { partition: one.clone(), scope, counted: None }))
            });
            let (topics, wanted): (Vec<_>, Vec<_>) = all.unzip();
            let (mut out, rows) = (String::new(), rows(tree, &wanted, timeout));
            // `topics.tsv` has no column for the cause. A `stat`, which waits less, is not worth a message.
            for cause in
                rows.iter().flatten().filter_map(|row| row.unreadable.as_ref()).filter(|_| timeout == TIMEOUT)
            {
                tracing::warn!("a partition is unreadable: {cause}");
            }
            let push = match node {
                Node::Topics(OverviewForm::Json) => PartitionRow::push_json,
                _ => PartitionRow::push_line,
            };
            for ((topic, wanted), row) in topics.iter().zip(&wanted).zip(&rows) {
                let unknown = || PartitionRow::unknown(&wanted.partition);
                push(&row.clone().unwrap_or_else(unknown), topic, &mut out);
            }
            return Ok((out.into_bytes(), rows.iter().all(Option::is_some)));
        };
        let partitions = tree.topics.get(&**topic).ok_or(FsError::NotFound)?;
        let wanted: Vec<_> = partitions.iter().map(|partition| self.wanted(topic, partition)).collect();
        let answers = rows(tree, &wanted, timeout);
        let answered = partitions.iter().zip(&answers).filter(|(_, row)| row.is_some());
        let answered: Vec<&Partition> = answered.map(|(partition, _)| &**partition).collect();
        let unknown = |(partition, row): (&Arc<Partition>, &Option<PartitionRow>)| {
            row.clone().unwrap_or_else(|| PartitionRow::unknown(partition))
        };
        let rows: Vec<_> = partitions.iter().zip(&answers).map(unknown).collect();
        let (id, configs) = self.configs_for(topic, &Origin::Topic(topic.clone()));
        let details = TopicDetails { id, configs: &configs };
        let content = match form {
            OverviewForm::Text => overview::topic_text(topic, &details, &answered, &rows).into_bytes(),
            OverviewForm::Json => overview::topic_json(topic, &details, &answered, &rows),
        };
        Ok((content, answered.len() == partitions.len()))
    }

    /// Prepares a partition's line in `info`. Under `read_committed` the number of records isn't known without a scan.
    fn wanted(&self, topic: &Arc<str>, partition: &Arc<Partition>) -> RowRequest {
        let of_topic = self.of_topic(topic);
        let (partition, scope) = (partition.clone(), of_topic.scope());
        if self.isolation_of(topic) == Isolation::ReadCommitted {
            return RowRequest { partition, scope, counted: None };
        }
        // This view isn't stored, so that it adds nothing to `.topicfs/problems`.
        let view = self.views.get_or_temporary(topic, &of_topic, &partition);
        RowRequest { partition, scope, counted: Some(view) }
    }

    /// Returns the content if making it costs no more than `effort` and all partitions answer.
    ///
    /// # Errors
    /// As for [`Self::overview`].
    pub(in crate::fs) fn overview_within(
        &self,
        node: &Node,
        effort: Effort,
    ) -> Result<Option<Vec<u8>>, FsError> {
        if !matches!(effort, Effort::Bytes(_)) {
            return self.overview(node).map(Some);
        }
        let tree = self.source.tree();
        let count = match node {
            Node::TopicInfo(topic, _) => tree.topics.get(&**topic).map_or(0, Vec::len),
            _ => tree.topics.values().map(Vec::len).sum(),
        };
        let is_near = !matches!(node, Node::TopicInfo(..)) || self.is_cluster_near();
        // In a live cluster, `ls -l` would wait for the slowest broker.
        if count > CHEAP_PARTITIONS || !is_near || self.source.live_cluster().is_some() {
            return Ok(None);
        }
        let (content, is_whole) = self.overview_from(&tree, node, STAT_TIMEOUT)?;
        Ok(is_whole.then_some(content))
    }

    /// Returns the configs of a topic for display. The cluster's configs are missing while its metadata doesn't answer.
    pub(in crate::fs) fn configs_to_show(&self, topic: &str) -> TopicConfigs {
        let name = topic.to_owned();
        let known = self.ask_cluster(TIMEOUT, move |cluster| cluster.of_topic(&name));
        TopicConfigs::of(&self.options.chosen_for(topic), known.unwrap_or_default())
    }

    /// Whether the cluster's metadata answers, and can be read cheaply.
    pub(in crate::fs) fn is_cluster_near(&self) -> bool {
        self.ask_cluster(STAT_TIMEOUT, |cluster| cluster.is_near(CHEAP_BYTES)).unwrap_or(false)
    }

    /// Calls `ask` with the cluster; `None` if its files don't answer within `timeout`.
    pub(in crate::fs) fn ask_cluster<T: Send + 'static>(
        &self,
        timeout: Duration,
        ask: impl FnOnce(&Cluster) -> T + Send + 'static,
    ) -> Option<T> {
        let cluster = self.cluster.clone();
        if cluster.is_live() || !self.source.tree().may_hang() {
            return Some(ask(&cluster));
        }
        SideThread::Cluster(Arc::as_ptr(&cluster).addr()).ask(timeout, move || ask(&cluster))
    }
}

/// Returns a row for each partition; `None` for one that doesn't answer. Separate threads read partitions on remote
/// file systems.
fn rows(tree: &Tree, wanted: &[RowRequest], timeout: Duration) -> Vec<Option<PartitionRow>> {
    look_at_all(wanted.iter().map(|wanted| &*wanted.partition), Detail::Summary);
    let mut remote: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
    let mut rows = Vec::with_capacity(wanted.len());
    for (index, wanted) in wanted.iter().enumerate() {
        let device = tree.remote_device(wanted.partition.origin.path());
        device.into_iter().for_each(|device| remote.entry(device).or_default().push(index));
        rows.push(if device.is_none() { Some(wanted.row()) } else { None });
    }
    for (device, indexes) in remote {
        let own: Vec<_> = indexes.iter().map(|index| wanted[*index].clone()).collect();
        let found = SideThread::Summarize(device).ask_each(timeout, own, |wanted| wanted.row());
        indexes.into_iter().zip(found).for_each(|(index, row)| rows[index] = Some(row));
    }
    rows
}

/// The format of an overview.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum OverviewForm {
    /// Lines for people.
    Text,
    /// `info.json`.
    Json,
}
