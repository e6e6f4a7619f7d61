//! Compares the ids in each `meta.properties` with each other, with the configuration, and with the metadata.

use std::collections::HashSet;

use crate::format::names::META_PROPERTIES;
use crate::format::uuid::Uuid;
use crate::inspect::verify::start::finding::{Effect, Finding, Prediction};
use crate::inspect::verify::start::node::{Disk, Node, metadata_log_in};
use crate::inspect::verify::start::quorum::{Quorum, is_reserved};
use crate::log::problem::Kind;
use crate::storage::files;

pub(super) fn check(node: &Node<'_>, quorum: Option<&Quorum>, prediction: &mut Prediction) {
    let config = node.config;
    for (index, disk) in node.disks.iter().enumerate() {
        let path = disk.path.join(META_PROPERTIES);
        let (effect, cause) = match &disk.meta {
            Err(problem) if problem.kind != Kind::Metadata => {
                prediction.unread(&path, &problem.cause);
                continue;
            }
            Err(problem) if files::stat(&path).is_ok_and(|stat| stat.len() > 0) => {
                (Effect::offline(disk), problem.cause.clone())
            }
            _ if disk.id().is_some_and(is_reserved) => {
                (Effect::Refusal, "directory.id is one that Kafka reserves".to_owned())
            }
            Ok(Some(meta)) if !config.is_kraft() || meta.node_id.is_some() && meta.cluster_id.is_some() => {
                compare(node, disk, prediction);
                let is_twin = |other: &&Disk| disk.id().is_some() && other.id() == disk.id();
                let Some(twin) = node.disks[..index].iter().find(is_twin) else { continue };
                (Effect::Refusal, format!("directory.id is the same as in {}", twin.path.display()))
            }
            // With ZooKeeper, a broker writes the file itself.
            _ if !config.is_kraft() => continue,
            Ok(None) => (Effect::Refusal, "there is no such file".to_owned()),
            _ => (Effect::Refusal, "node.id or cluster.id is missing".to_owned()),
        };
        advise_new_file(node, disk, quorum, prediction.add(&path, effect, cause));
    }
    if let Some((disk, quorum)) = node.metadata_disk().zip(quorum).filter(|_| is_settled(node)) {
        check_voter(node, disk, quorum, prediction);
    }
}

/// Reports a node.id that was changed in the configuration and in `meta.properties` alike. Returns whether it was.
pub(super) fn check_former_id(node: &Node<'_>, quorum: &Quorum, prediction: &mut Prediction) -> bool {
    let Some(own) = own_id(node) else { return false };
    let former_id = |disk: &Disk| quorum.broker_with(disk.id()?).filter(|former| *former != own);
    let Some((disk, former)) = node.data_disks().find_map(|disk| Some((disk, former_id(disk)?))) else {
        return false;
    };
    prediction.doubts_disks = true;
    let cause = format!(
        "the metadata has this directory for broker {former}, so broker {own} sets its partitions aside and can't register"
    );
    prediction.add(&disk.path.join(META_PROPERTIES), Effect::Refusal, cause).advise(format!(
        "If this is that broker, set node.id={former} again: in the configuration, in each meta.properties, and in each \
         list of voters. Otherwise mount this node's own disks."
    ));
    true
}

/// Whether the node's id and the place of its metadata log are beyond doubt.
pub(super) fn is_settled(node: &Node<'_>) -> bool {
    let stored = node.metadata_disk().and_then(|disk| disk.meta()?.node_id);
    stored.is_some() && stored == own_id(node) && node.misplaced_metadata_log().is_none()
}

pub(super) fn own_id(node: &Node<'_>) -> Option<i32> {
    node.config.id.or_else(|| node.disks.iter().find_map(|disk| disk.meta()?.node_id))
}

fn cluster_id<'a>(node: &'a Node<'_>) -> Option<&'a str> {
    node.disks.iter().find_map(|disk| disk.meta()?.cluster_id.as_deref())
}

fn compare(node: &Node<'_>, disk: &Disk, prediction: &mut Prediction) {
    const OTHER_DISK: &str = "Mount this node's own disk there, or take the directory out of log.dirs. Don't edit or \
        delete the file: the broker would set the partitions of the directory aside.";
    let Some(meta) = disk.meta() else { return };
    let path = disk.path.join(META_PROPERTIES);
    let key = if node.config.is_kraft() { "node.id" } else { "broker.id" };
    if let Some((stored, own)) = meta.node_id.zip(own_id(node)).filter(|(stored, own)| stored != own) {
        prediction.doubts_disks = true;
        let cause = format!("{key} is {stored} here, but this node has {own}");
        let finding = prediction.add(&path, Effect::Refusal, cause).advise(OTHER_DISK);
        if node.disks.iter().filter_map(Disk::meta).all(|other| other.node_id == Some(stored)) {
            finding.advise(format!(
                "If these are this node's disks, set {key}={stored} in the configuration, and in each list of \
                 voters that has this node. Otherwise mount the right disks."
            ));
        }
    }
    if let Some((stored, own)) = meta.cluster_id.as_deref().zip(cluster_id(node)).filter(|(a, b)| a != b) {
        prediction.doubts_disks = true;
        let cause = format!("cluster.id is {stored} here, but {own} in the node's first directory");
        prediction.add(&path, Effect::Refusal, cause).advise(OTHER_DISK);
    }
    if !node.config.is_kraft()
        && meta.version > 0
        && node.config.get("zookeeper.metadata.migration.enable") != Some("true")
    {
        prediction
            .add(&path, Effect::Refusal, "a KRaft node has written this file, but process.roles is not set")
            .advise("Use the node's configuration for KRaft.");
    }
}

/// The only controller of a dynamic quorum needs its own vote, which is tied to the id of its directory.
fn check_voter(node: &Node<'_>, disk: &Disk, quorum: &Quorum, prediction: &mut Prediction) {
    match quorum.voters[..] {
        _ if !quorum.is_alone => {}
        [] if node.config.get("controller.quorum.voters").is_none() => {
            let cause =
                "neither the metadata nor the configuration names a voter, so no controller is elected";
            prediction
                .add(&metadata_log_in(&disk.path), Effect::Refusal, cause)
                .advise("Set controller.quorum.voters again, or restore the metadata log from a backup.");
        }
        [(_, id)] if disk.id() != Some(id) => {
            let cause = format!("the only voter has directory.id={id}, so no controller is elected");
            let finding = prediction.add(&disk.path.join(META_PROPERTIES), Effect::Refusal, cause);
            advise_new_file(node, disk, Some(quorum), finding);
        }
        _ => {}
    }
}

fn advise_new_file(node: &Node<'_>, disk: &Disk, quorum: Option<&Quorum>, finding: &mut Finding) {
    if !node.config.is_kraft() {
        finding.advise("Move the file away. The broker writes a new one.").move_away();
        return;
    }
    let is_empty = disk.logs.is_empty() && disk.metadata_log.is_none() && !files::exists(&finding.file);
    if is_empty && !quorum.is_some_and(|quorum| is_added(node, disk, quorum)) {
        finding.advise(
            "The directory has no partitions. Its path may be wrong, its disk may not be mounted, or the disk is new: findmnt \
             and lsblk tell which. Format only a new disk, with `kafka-storage.sh format --ignore-formatted`. A controller of a \
             dynamic quorum also needs --no-initial-controllers.",
        );
        return;
    }
    let Some((cluster, id)) = cluster_id(node).zip(own_id(node)) else {
        finding.advise(
            "Restore the file, or write one with version=1, cluster.id and node.id. Other nodes and the broker's old logs have \
             these ids. Don't format the directory.",
        );
        return;
    };
    finding.advise(match is_empty {
        true => "The other disks have all partitions, so this one is new. Give it the node's ids.",
        false => "Restore the file, or write it again. Don't format the directory.",
    });
    let mut lines = vec!["version=1".to_owned(), format!("cluster.id={cluster}"), format!("node.id={id}")];
    lines.extend(
        quorum.and_then(|quorum| former_id(node, disk, quorum)).map(|id| format!("directory.id={id}")),
    );
    finding.write(&disk.path.join(META_PROPERTIES), &lines);
}

/// Whether an empty directory was added to the node. If it stood for a disk that isn't mounted, partitions would be missing.
fn is_added(node: &Node<'_>, disk: &Disk, quorum: &Quorum) -> bool {
    let held: HashSet<_> = node.current_logs().map(|log| &log.name).collect();
    let has_all =
        own_id(node).is_some_and(|own| quorum.partitions_on(own).all(|(name, _)| held.contains(&name)));
    has_all && node.metadata_log().is_some() && disk.foreign.is_empty()
}

/// The id under which the metadata knows a directory.
fn former_id(node: &Node<'_>, disk: &Disk, quorum: &Quorum) -> Option<Uuid> {
    let own = own_id(node)?;
    let as_voter = quorum.voters.iter().filter(|(id, _)| *id == own && disk.metadata_log.is_some());
    let assigned =
        disk.current_logs().filter_map(|log| quorum.assignment_by_name(&log.name)?.directory_on(own));
    let is_free = |id: &Uuid| node.disks.iter().all(|other| other.id() != Some(*id));
    as_voter.map(|(_, id)| *id).chain(assigned).find(is_free)
}
