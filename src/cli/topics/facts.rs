//! Collects the values of topics and their partitions, without reading records of a cluster. An unknown value is `None`.

use std::collections::HashMap;
use std::time::Duration;

use serde::Serialize;

use crate::catalog::Tree;
use crate::catalog::abandoned::Abandoned;
use crate::client::{BrokerId, Cluster, Metadata};
use crate::fs::mounted::Fs;
use crate::log::partition::{Partition, look_at_all};
use crate::log::source::live::Detail;
use crate::log::transactions::has_markers;
use crate::opened::options::topic_configs::{CLEANUP_POLICY, RETENTION_BYTES, RETENTION_MS, TopicConfigs};
use crate::opened::options::topic_options::TopicChoices;
use crate::units::{Offset, PartitionId};
use crate::view::reports::configs::ConfigSource;
use crate::view::reports::overview::PartitionRow;

const CONFIGS: [&str; 3] = [CLEANUP_POLICY, RETENTION_MS, RETENTION_BYTES];

/// A mark on a count is not worth a long wait for a broker that is down.
const MARKERS_TIMEOUT: Duration = Duration::from_secs(2);

/// The values of [`CONFIGS`] that are known, by name.
type Configs = HashMap<String, String>;

#[derive(Debug, Serialize)]
pub(super) struct TopicFacts {
    pub(super) topic: String,
    pub(super) partitions: usize,
    /// The number of offsets between the starts and the ends of the logs.
    pub(super) records: Option<i64>,
    /// The size of one replica of each partition.
    pub(super) bytes: Option<u64>,
    pub(super) newest_timestamp: Option<i64>,
    pub(super) policy: Option<String>,
    pub(super) retention_ms: Option<i64>,
    pub(super) retention_bytes: Option<i64>,
    /// The partitions without a leader. Only a live cluster reports them.
    pub(super) offline: Option<Vec<PartitionId>>,
    /// The partitions that have a leader, and a replica that is not in sync.
    pub(super) under_replicated: Option<Vec<PartitionId>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) abandoned: Vec<Abandoned>,
    #[serde(skip)]
    pub(super) by_partition: Vec<PartitionFacts>,
}

#[derive(Debug, Serialize)]
pub(super) struct PartitionFacts {
    pub(super) partition: PartitionId,
    pub(super) start_offset: Option<i64>,
    pub(super) end_offset: Option<i64>,
    pub(super) records: Option<i64>,
    pub(super) bytes: Option<u64>,
    pub(super) newest_timestamp: Option<i64>,
    #[serde(flatten)]
    pub(super) replication: Option<Replication>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) unreadable: Option<String>,
    /// Whether some offsets are known to have no record, since the cleaner has worked on the log or it has transaction markers.
    #[serde(skip)]
    pub(super) is_sparse: bool,
}

#[derive(Debug, Serialize)]
pub(super) struct Replication {
    pub(super) leader: Option<BrokerId>,
    pub(super) replicas: Vec<BrokerId>,
    pub(super) in_sync: Vec<BrokerId>,
}

impl TopicFacts {
    pub(super) fn is_compacted(&self) -> bool {
        self.policy.as_ref().is_some_and(|policy| policy.contains("compact"))
    }
}

/// Returns the values of these topics, in their order. Leftovers such as `0.delete` don't count.
pub(super) fn of_topics(fs: &Fs, tree: &Tree, names: &[&str]) -> Vec<TopicFacts> {
    // Without this, the offsets of the last partitions would expire before their turn, and be requested again.
    fs.source.begin_scan();
    let brokers = fs.source.brokers();
    let metadata = brokers.map(Cluster::last_metadata);
    let all = names.iter().flat_map(|name| tree.numbered(name)).map(|partition| &**partition);
    let online =
        Vec::from_iter(all.filter(|one| !is_offline(replication(metadata.as_deref(), one).as_ref())));
    look_at_all(online.iter().copied(), Detail::Summary);
    let online = Vec::from_iter(online.iter().map(|one| &one.name));
    let with_markers = brokers
        .map(|cluster| cluster.with_timeout(MARKERS_TIMEOUT).with_markers(&online))
        .unwrap_or_default();
    let facts_of = |one: &Partition| {
        let facts = of_partition(fs, one, replication(metadata.as_deref(), one));
        PartitionFacts { is_sparse: facts.is_sparse || with_markers.contains(&one.name), ..facts }
    };
    let partitions: Vec<Vec<_>> =
        names.iter().map(|name| tree.numbered(name).map(|one| facts_of(one)).collect()).collect();
    let mut configs = match brokers {
        Some(cluster) if !names.is_empty() => {
            let configs = cluster.some_configs(names, &CONFIGS);
            configs
                .inspect_err(|error| eprintln!("topicfs: can't read the topics' cleanup policies: {error}"))
                .unwrap_or_default()
        }
        _ => names.iter().map(|name| ((*name).to_owned(), configs_on_disk(fs, name))).collect(),
    };
    let of_topic = |(name, partitions): (&&str, _)| {
        let abandoned = fs.source.abandoned_of(tree, name);
        of_topic(name, partitions, abandoned, &configs.remove(*name).unwrap_or_default())
    };
    names.iter().zip(partitions).map(of_topic).collect()
}

fn of_topic(
    name: &str,
    partitions: Vec<PartitionFacts>,
    abandoned: Vec<Abandoned>,
    configs: &Configs,
) -> TopicFacts {
    let number = |name| configs.get(name).and_then(|value| value.trim().parse().ok());
    // A topic may have only leftovers, whose records and bytes are not counted.
    let counted = Some(&partitions).filter(|partitions| !partitions.is_empty());
    let select = |is_selected: fn(&Replication) -> bool| {
        let all =
            counted?.iter().map(|one| Some(is_selected(one.replication.as_ref()?).then_some(one.partition)));
        all.collect::<Option<Vec<_>>>().map(|all| all.into_iter().flatten().collect())
    };
    let records =
        counted.and_then(|all| all.iter().try_fold(0, |sum: i64, one| sum.checked_add(one.records?)));
    TopicFacts {
        topic: name.to_owned(),
        partitions: partitions.len(),
        records,
        bytes: counted.and_then(|all| all.iter().map(|one| one.bytes).sum()),
        newest_timestamp: records.and(partitions.iter().filter_map(|one| one.newest_timestamp).max()),
        policy: configs.get(CLEANUP_POLICY).map(|policy| policy.replace(' ', "")),
        retention_ms: number(RETENTION_MS),
        retention_bytes: number(RETENTION_BYTES),
        offline: select(|one| one.leader.is_none()),
        under_replicated: select(|one| one.leader.is_some() && one.in_sync.len() < one.replicas.len()),
        abandoned,
        by_partition: partitions,
    }
}

fn of_partition(fs: &Fs, partition: &Partition, replication: Option<Replication>) -> PartitionFacts {
    // A request would wait for a new leader.
    let (row, silence) = match is_offline(replication.as_ref()) {
        true => {
            (PartitionRow::unknown(partition), "the partition is offline: no replica can become its leader")
        }
        false => (
            PartitionRow::of(partition, fs.of_topic(&partition.name.topic).scope()),
            "the broker did not return the partition's offsets",
        ),
    };
    let records = row.end_offset.zip(row.start_offset).map(|(end, start)| end.saturating_sub(start).max(0));
    PartitionFacts {
        partition: row.partition,
        start_offset: row.start_offset,
        end_offset: row.end_offset,
        records,
        bytes: row.bytes,
        newest_timestamp: row.last_timestamp.filter(|_| records != Some(0)),
        unreadable: row
            .unreadable
            .or((records.is_none() && replication.is_some()).then(|| silence.to_owned())),
        replication,
        is_sparse: row.start_offset.is_some_and(|start| partition.cleaned_below() > Some(Offset(start)))
            || records > Some(0) && has_markers(partition),
    }
}

fn replication(metadata: Option<&Metadata>, partition: &Partition) -> Option<Replication> {
    let found = metadata?.partition(&partition.name)?;
    Some(Replication { leader: found.leader, replicas: found.replicas.clone(), in_sync: found.isr.clone() })
}

fn is_offline(replication: Option<&Replication>) -> bool {
    replication.is_some_and(|replication| replication.leader.is_none())
}

/// Kafka's defaults only count if the source has both the topic's metadata and `server.properties`, which could override them.
fn configs_on_disk(fs: &Fs, topic: &str) -> Configs {
    let cluster = fs.cluster.now();
    let configs = TopicConfigs::of(&TopicChoices::default(), fs.source.tree().described(&fs.cluster, topic));
    let known = |name: &str| {
        let row = configs
            .rows()
            .get(name)
            .filter(|row| row.source != ConfigSource::Default || cluster.has_server)?;
        configs.id.map(|_| (name.to_owned(), row.value.clone()))
    };
    CONFIGS.into_iter().filter_map(known).collect()
}
