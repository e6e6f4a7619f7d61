//! `topics.tsv` and `topics.jsonl` at the root, and `info` of a topic.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::catalog::Tree;
use crate::fs::attributes::rights::{Origin, Rights, disclosure};
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::node::Node;
use crate::fs::names::node::OverviewForm;
use crate::log::partition::{Partition, look_at_all};
use crate::log::source::live::Detail;
use crate::opened::metadata::{self, CHEAP_PARTITIONS, STAT_TIMEOUT, TIMEOUT};
use crate::threads::side_threads::SideThread;
use crate::view::records::partition_view::PartitionView;
use crate::view::reports::configs::TopicDetails;
use crate::view::reports::overview;
use crate::view::reports::overview::PartitionRow;
use crate::view::scope::{Effort, Isolation, Scope};

/// A partition that gets a line.
#[derive(Debug, Clone)]
struct RowRequest {
    partition: Arc<Partition>,
    scope: Scope,
    /// Has the records counted too, if their number is known.
    counted: Option<(Arc<PartitionView>, Isolation)>,
}

impl RowRequest {
    fn row(&self) -> PartitionRow {
        match &self.counted {
            Some((view, isolation)) => PartitionRow::counted(view, *isolation),
            None => PartitionRow::of(&self.partition, self.scope),
        }
    }
}

/// Returns the content of `topics.tsv`, `topics.jsonl` or a topic's `info`.
///
/// # Errors
/// [`FsError::NotFound`] when the topic is gone.
pub(super) fn text(call: &Call<'_>, rights: &Rights, node: &Node) -> Result<Vec<u8>, FsError> {
    text_from(call, rights, &call.source.tree(), node, TIMEOUT).map(|(content, _)| content)
}

/// Returns the content, and whether all partitions have answered.
fn text_from(
    call: &Call<'_>,
    rights: &Rights,
    tree: &Tree,
    node: &Node,
    timeout: Duration,
) -> Result<(Vec<u8>, bool), FsError> {
    let Node::TopicInfo(topic, form) = node else {
        let all = tree.topics.iter().flat_map(|(topic, partitions)| {
            let scope = call.of_topic(topic).scope();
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
    let wanted: Vec<_> = partitions.iter().map(|partition| row_request(call, topic, partition)).collect();
    let answers = rows(tree, &wanted, timeout);
    let answered = partitions.iter().zip(&answers).filter(|(_, row)| row.is_some());
    let answered: Vec<&Partition> = answered.map(|(partition, _)| &**partition).collect();
    let unknown = |(partition, row): (&Arc<Partition>, &Option<PartitionRow>)| {
        row.clone().unwrap_or_else(|| PartitionRow::unknown(partition))
    };
    let rows: Vec<_> = partitions.iter().zip(&answers).map(unknown).collect();
    let (id, configs) = disclosure::configs_for(call, rights, topic, &Origin::Topic(topic.clone()));
    let details = TopicDetails { id, configs: &configs };
    let content = match form {
        OverviewForm::Text => overview::topic_text(topic, &details, &answered, &rows).into_bytes(),
        OverviewForm::Json => overview::topic_json(topic, &details, &answered, &rows),
    };
    Ok((content, answered.len() == partitions.len()))
}

/// Prepares a partition's line in `info`.
fn row_request(call: &Call<'_>, topic: &Arc<str>, partition: &Arc<Partition>) -> RowRequest {
    let of_topic = call.of_topic(topic);
    let (partition, scope) = (partition.clone(), of_topic.scope());
    // This view isn't stored, so that it adds nothing to `.topicfs/problems`.
    let view = call.views.get_or_temporary(topic, &of_topic, &partition);
    RowRequest { partition, scope, counted: Some((view, of_topic.options.isolation)) }
}

/// Returns the content if making it costs no more than `effort` and all partitions answer.
///
/// # Errors
/// As for [`text`].
pub(crate) fn text_within(
    call: &Call<'_>,
    rights: &Rights,
    node: &Node,
    effort: Effort,
) -> Result<Option<Vec<u8>>, FsError> {
    if !matches!(effort, Effort::Bytes(_)) {
        return text(call, rights, node).map(Some);
    }
    let tree = call.source.tree();
    let count = match node {
        Node::TopicInfo(topic, _) => tree.topics.get(&**topic).map_or(0, Vec::len),
        _ => tree.topics.values().map(Vec::len).sum(),
    };
    let is_near = !matches!(node, Node::TopicInfo(..)) || metadata::is_near(call.opened);
    // Over the network, `ls -l` would wait for the slowest partition.
    if count > CHEAP_PARTITIONS || !is_near || call.source.read_cost().is_far() {
        return Ok(None);
    }
    let (content, is_whole) = text_from(call, rights, &tree, node, STAT_TIMEOUT)?;
    Ok(is_whole.then_some(content))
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
