//! Compares the topic ids of a topic's partitions with each other, and with the cluster's metadata.
//!
//! The partitions of a topic get different ids if the topic was deleted and created again while a broker was down, or by old
//! administration tools. Nothing shows this before a broker starts again, or before a partition gets another leader.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;

use crate::catalog::{Catalog, SourceOptions};
use crate::format::names::{self, Kind as DirKind, PartitionDir};
use crate::format::partition_metadata;
use crate::format::uuid::Uuid;
use crate::inspect::verify::small;
use crate::log::metadata::Cluster;
use crate::log::partition::Partition;
use crate::log::problem::{Kind, Problem};
use crate::log::source::Origin;
use crate::log::source::local::directory::cluster_id;
use crate::storage::files;
use crate::units::{Position, TopicPartition};

/// A partition's `partition.metadata` with a readable id.
struct PartitionId {
    name: TopicPartition,
    data_directory: PathBuf,
    path: PathBuf,
    len: u64,
    id: Uuid,
}

impl PartitionId {
    /// `None` if the directory isn't used as a partition, or has no readable id.
    fn of(partition: &Partition) -> Option<Self> {
        let Origin::Directory(directory) = &partition.origin else { return None };
        let real = files::canonical(directory).ok()?;
        let dir = PartitionDir::parse(real.file_name()?.to_str()?)?;
        let path = directory.join(names::PARTITION_METADATA);
        let bytes = small::read(&path).ok()??;
        let id = partition_metadata::parse(&bytes).ok()?;
        let name = partition.name.clone();
        let data_directory = real.parent()?.to_owned();
        (dir.kind == DirKind::Current).then_some(Self {
            name,
            data_directory,
            path,
            len: bytes.len() as u64,
            id,
        })
    }

    fn problem(&self, cause: String) -> Problem {
        Problem::of_file(&self.path, Kind::Metadata, cause).at(Position(0), self.len)
    }
}

/// Finds partitions whose id differs from their topic's. `partitions` are sorted by topic.
pub(super) fn check(source: &Catalog, partitions: &[Arc<Partition>]) -> Vec<Problem> {
    // Topics of different clusters may have the same name.
    let mut by_cluster: BTreeMap<Option<String>, Vec<PartitionId>> = BTreeMap::new();
    let mut cluster_ids = BTreeMap::new();
    let add = |partition: Option<PartitionId>| {
        if let Some(partition) = partition {
            let id = cluster_ids
                .entry(partition.data_directory.clone())
                .or_insert_with_key(|path| cluster_id(path));
            by_cluster.entry(id.clone()).or_default().push(partition);
        }
        Ok::<(), Infallible>(())
    };
    let Ok(()) = source.archives.crew().each(partitions, |partition| PartitionId::of(partition), add);
    let options = SourceOptions { limits: source.limits(), follow_symlinks: false, cluster_timeout: None };
    let of_cluster = |parts: &[String], partitions: &[PartitionId]| {
        let cluster = Cluster::of_parts(parts, options).now();
        let topics = partitions.chunk_by(|a, b| a.name.topic == b.name.topic);
        topics.flat_map(|ids| of_topic(ids, cluster.of_topic(&ids[0].name.topic).id)).collect::<Vec<_>>()
    };
    if by_cluster.keys().flatten().count() <= 1 {
        let mut all: Vec<_> = by_cluster.into_values().flatten().collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        return of_cluster(&source.parts, &all);
    }
    let directories = |id: &Option<String>| -> Vec<String> {
        cluster_ids.iter().filter(|(_, own)| *own == id).map(|(path, _)| path.display().to_string()).collect()
    };
    by_cluster.iter().flat_map(|(id, partitions)| of_cluster(&directories(id), partitions)).collect()
}

fn of_topic(ids: &[PartitionId], in_cluster: Option<Uuid>) -> Vec<Problem> {
    if let Some(right) = in_cluster {
        let wrong = ids.iter().filter(|partition| partition.id != right);
        let cause = |id| {
            format!(
                "topic_id is {id}, but the cluster's metadata says {right}: a broker that starts sets this directory aside as -stray"
            )
        };
        return wrong.map(|partition| partition.problem(cause(partition.id))).collect();
    }
    let Some(usual) = most_common(ids) else { return Vec::new() };
    let others = ids.iter().filter(|partition| partition.id != usual.id);
    let cause = |partition: &PartitionId| {
        format!(
            "topic_id of {} is {}, but {} of the same topic has {}: a broker keeps the one with the wrong id offline, or sets it aside \
             as -stray",
            partition.name, partition.id, usual.name, usual.id
        )
    };
    others.map(|partition| partition.problem(cause(partition))).collect()
}

/// The first partition that has the most common id. If two ids are equally common, the one of the lower partition wins.
fn most_common(ids: &[PartitionId]) -> Option<&PartitionId> {
    let mut counts: BTreeMap<Uuid, usize> = BTreeMap::new();
    for partition in ids {
        *counts.entry(partition.id).or_default() += 1;
    }
    let most = counts.values().max()?;
    ids.iter().find(|partition| counts.get(&partition.id) == Some(most))
}
