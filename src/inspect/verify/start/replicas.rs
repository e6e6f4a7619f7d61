//! Finds the partitions on a broker's disks that don't fit the metadata.

use std::path::Path;

use crate::format::names::{Kind, PARTITION_METADATA};
use crate::inspect::salvage::plan::places_of;
use crate::inspect::verify::start::finding::{Effect, Finding, Prediction};
use crate::inspect::verify::start::identity::own_id;
use crate::inspect::verify::start::node::{Log, Node, metadata_log_in};
use crate::inspect::verify::start::quorum::Quorum;
use crate::storage::files;
use crate::units::printable::{counted, quoted};

pub(super) fn check(node: &Node<'_>, quorum: &Quorum, prediction: &mut Prediction) {
    let Some(own) = own_id(node).filter(|_| node.config.is_broker) else { return };
    unknown_topics(node, quorum, prediction);
    for log in node.current_logs().filter(|log| log.bytes() > 0) {
        let id_file = log.path.join(PARTITION_METADATA);
        let cause = match (quorum.assignment(log), log.topic_id) {
            (Some(assignment), _) if assignment.brokers.contains(&own) => continue,
            // A running broker is about to delete a partition that was moved away.
            (Some(_), _) if node.is_running => continue,
            (Some(assignment), _) => {
                let cause = format!(
                    "the partition belongs to the brokers {:?}, so this one sets it aside as -stray",
                    assignment.brokers
                );
                prediction
                    .add(&log.path, Effect::loss_of([log]), cause)
                    .advise(
                        "A reassignment leaves such a partition, and its new brokers then have the records. But node.id may have \
                         changed, or this may be another broker's disk. `kafka-topics.sh --describe` tells which: if the \
                         partition has no leader, don't start this broker.",
                    );
                continue;
            }
            (None, None) if files::exists(&id_file) => continue,
            (None, _)
                if quorum.assignment_by_name(&log.name).is_none()
                    && (quorum.is_alone || log.topic_id.is_some()) =>
            {
                continue;
            }
            (None, None) => "the partition has no topic id".to_owned(),
            (None, Some(id)) => format!("the metadata has a topic id other than {id} for this topic"),
        };
        let cause = format!("{cause}, so the broker sets it aside as -stray");
        advise_topic_id(node, log, Some(quorum), prediction.add(&id_file, Effect::loss_of([log]), cause));
    }
    if !node.is_running {
        short_futures(node, quorum, own, prediction);
    }
    changed_directory_ids(node, quorum, own, prediction);
}

/// A broker completes a move between disks at its start if the metadata has the new directory, however far the copy has come.
fn short_futures(node: &Node<'_>, quorum: &Quorum, own: i32, prediction: &mut Prediction) {
    for disk in node.data_disks().filter(|disk| disk.id().is_some()) {
        let is_promoted = |log: &&Log| {
            matches!(log.kind, Kind::Future { .. })
                && quorum.assignment(log).and_then(|one| one.directory_on(own)) == disk.id()
        };
        for future in disk.logs.iter().filter(is_promoted) {
            let current =
                node.current_logs().find(|log| log.name == future.name && log.bytes() > future.bytes());
            let Some(current) = current else { continue };
            let effect = Effect::Loss(vec![(future.name.clone(), Some(current.bytes() - future.bytes()))]);
            prediction
                .add(&future.path, effect, format!("this smaller copy replaces {}", current.path.display()))
                .advise("Move the copy out of the data directory.")
                .move_records(&future.path, &future.name);
        }
    }
}

/// A controller takes a directory id that the broker no longer has for a failed disk. The broker corrects the
/// assignment, but possibly only after the election.
fn changed_directory_ids(node: &Node<'_>, quorum: &Quorum, own: i32, prediction: &mut Prediction) {
    for disk in node.data_disks().filter(|disk| disk.meta().is_some()) {
        let mut assigned = disk.current_logs().filter_map(|log| quorum.assignment(log)?.directory_on(own));
        if let Some(id) = assigned.find(|id| node.disks.iter().all(|other| other.id() != Some(*id))) {
            let cause = format!(
                "partitions here are assigned to the former directory.id {id}, and may get no leader"
            );
            prediction
                .add(&disk.path, Effect::Risk, cause)
                .advise("If they get none, restart the broker once more.");
        }
    }
}

/// Reports the partitions that the metadata knows neither by id nor by name. They usually have one common cause.
pub(super) fn unknown_topics(node: &Node<'_>, quorum: &Quorum, prediction: &mut Prediction) {
    let is_unknown = |log: &&Log| {
        log.bytes() > 0 && quorum.assignment(log).is_none() && quorum.assignment_by_name(&log.name).is_none()
    };
    let logs: Vec<_> = node.current_logs().filter(is_unknown).collect();
    let Some((first, disk)) = logs.first().zip(node.metadata_disk()) else { return };
    let lacks = format!("lacks {} with records, such as {}", counted(logs.len(), "partition"), first.name);
    if !quorum.is_alone {
        prediction.unknown(format!(
            "This node's metadata {lacks}. The broker sets aside those that the controllers lack too."
        ));
        return;
    }
    let cause = format!("the metadata {lacks}. The broker sets such partitions aside as -stray");
    let saved = places_of(&node.config.data_directories, Path::new("SAFE/records"));
    let saved = Vec::from_iter(saved.iter().map(|path| path.to_string_lossy())).join(",");
    prediction
        .add(&metadata_log_in(&disk.path), Effect::loss_of(logs), cause)
        .advise(format!(
            "Unless you have deleted these topics, don't start the broker. Check metadata.log.dir, or restore the \
             metadata log and meta.properties from a backup. The disk of a ZooKeeper broker needs a migration. If the \
             metadata is gone, save the records. Then start the broker, and load the topics and their consumer groups with \
             `topicfs restore {} kafka://HOST:PORT --execute`.",
            quoted(saved)
        ))
        .run(format!("topicfs salvage -o SAFE/records {}", quoted(&node.config.path)));
}

/// Another valid id, or a second copy of the partition, shows that the files may be those of an earlier topic.
pub(super) fn advise_topic_id(node: &Node<'_>, log: &Log, quorum: Option<&Quorum>, finding: &mut Finding) {
    let is_only_copy = node.current_logs().filter(|other| other.name == log.name).count() == 1;
    match quorum.and_then(|quorum| quorum.topic_id(&log.name.topic)) {
        Some(id) if is_only_copy && log.topic_id.is_none() => {
            let lines = ["version: 0".to_owned(), format!("topic_id: {id}")];
            finding.advise("Write the topic's id again.").write(&log.path.join(PARTITION_METADATA), &lines);
        }
        None if is_only_copy => {
            finding.advise("Copy partition.metadata from another partition or replica of the topic.");
        }
        _ => {
            finding.advise(
                "The files may be those of a deleted topic of this name, of another cluster, or of an older snapshot of the \
                 disk. Then keep the directory outside of the data directories, from where `topicfs copy` can load its \
                 records. If only the id is wrong, copy partition.metadata from another partition of the topic. The times \
                 in `topicfs manifest` tell which.",
            );
        }
    }
}
