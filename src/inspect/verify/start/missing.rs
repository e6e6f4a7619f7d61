//! Finds the partitions that a broker should have, and that are on none of its disks. The broker creates them again, empty.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::Path;

use crate::format::names::{self, Kind};
use crate::format::uuid::Uuid;
use crate::inspect::verify::start::finding::{Effect, Prediction};
use crate::inspect::verify::start::identity::own_id;
use crate::inspect::verify::start::node::{Disk, Log, Node};
use crate::inspect::verify::start::quorum::Quorum;
use crate::storage::files;
use crate::units::printable::{counted, quoted};
use crate::units::{Offset, TopicPartition};

const LOOK_FOR_DISKS: &str = "Check that log.dirs lists all disks, and that they are mounted.";

/// What the files show of a missing partition. Each case has its own message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Case {
    /// No other broker has the partition.
    OnlyReplica,
    /// The other replicas are out of sync. They truncate their logs when this broker becomes the leader.
    LastInSync,
    /// A checkpoint lists the partition, but the metadata here doesn't.
    UnknownReplicas,
    /// No checkpoint lists records, but checkpoints can be old.
    MayBeNew,
}

/// The missing partitions, by their case and by the place to report.
type Missing<'a> = BTreeMap<(Case, &'a Path), Vec<TopicPartition>>;

pub(super) fn check(node: &Node<'_>, quorum: Option<&Quorum>, prediction: &mut Prediction) {
    // A directory that we can't list may have segments.
    let has_segments = |log: &&Log| !log.segments.is_empty() || files::read_dir(&log.path).is_err();
    let held: HashSet<_> = node.current_logs().filter(has_segments).map(|log| &log.name).collect();
    let mut missing = match quorum {
        Some(quorum) => assigned(node, quorum, &held, prediction),
        None => Missing::new(),
    };
    let mut unconfirmed = Vec::new();
    for disk in node.data_disks() {
        let is_clean = disk.is_clean();
        // After a crash, the recovery point of a log with one segment is still 0.
        let checkpoint = if is_clean { names::RECOVERY_POINTS } else { names::HIGH_WATERMARKS };
        for (name, end) in disk.offsets(checkpoint).unwrap_or_default() {
            let is_in_metadata = quorum.is_some_and(|quorum| quorum.assignment_by_name(&name).is_some());
            if end <= Offset(0) || held.contains(&name) || is_in_metadata {
                continue;
            }
            if is_clean {
                missing.entry((Case::UnknownReplicas, &disk.path)).or_default().push(name);
            } else {
                unconfirmed.push(name);
            }
        }
    }
    // Until a clean shutdown, a checkpoint may still list partitions that were moved or deleted.
    if let Some(first) = unconfirmed.first() {
        let count = counted(unconfirmed.len(), "partition");
        prediction.unknown(format!(
            "A checkpoint lists {count} with records that no disk has, such as {first}. Such a partition is lost, unless it \
             was moved or deleted."
        ));
    }
    for ((case, place), names) in missing {
        report(node, case, place, names, prediction);
    }
}

/// Returns the partitions that the metadata assigns to the broker, and that no other broker can supply.
fn assigned<'a>(
    node: &'a Node<'_>,
    quorum: &Quorum,
    held: &HashSet<&TopicPartition>,
    prediction: &mut Prediction,
) -> Missing<'a> {
    let mut missing = Missing::new();
    let Some(own) = own_id(node).filter(|_| node.config.is_broker) else { return missing };
    let disks: Vec<_> = node.data_disks().map(|disk| (disk, disk.offsets(names::HIGH_WATERMARKS))).collect();
    let futures = futures(node);
    let mut replicated = 0_usize;
    for (name, assignment) in quorum.partitions_on(own).filter(|(name, _)| !held.contains(name)) {
        if !assignment.depends_on(own) {
            replicated += 1;
            continue;
        }
        if let Some((disk, future)) = futures.get(&name) {
            lone_future(node, disk, future, assignment.directory_on(own), prediction);
            continue;
        }
        let directory = assignment.directory_on(own);
        let place = disks.iter().find(|(disk, _)| directory.is_none() || disk.id() == directory);
        let mut ends = disks.iter().filter_map(|(_, ends)| ends.as_ref()?.get(&name));
        let may_be_new = place.is_some_and(|(_, ends)| ends.is_some()) && ends.all(|end| *end <= Offset(0));
        let case = match (may_be_new, assignment.brokers.len()) {
            (true, _) => Case::MayBeNew,
            (false, 1) => Case::OnlyReplica,
            (false, _) => Case::LastInSync,
        };
        let path = place.map_or(&node.config.path, |(disk, _)| &disk.path);
        missing.entry((case, path)).or_default().push(name);
    }
    if replicated > 0 {
        let count = counted(replicated, "missing partition");
        prediction.unknown(format!(
            "The broker has to fetch {count} from other replicas, which may lack records too."
        ));
    }
    missing
}

fn futures<'a>(node: &'a Node<'_>) -> HashMap<&'a TopicPartition, (&'a Disk, &'a Log)> {
    let logs = node.data_disks().flat_map(|disk| disk.logs.iter().map(move |log| (disk, log)));
    let futures = logs.filter(|(_, log)| matches!(log.kind, Kind::Future { .. }) && log.bytes() > 0);
    futures.map(|(disk, log)| (&log.name, (disk, log))).collect()
}

/// A broker serves the copy of a move between disks only if the metadata has its directory. Otherwise it creates an empty
/// partition, and cuts the copy to match.
fn lone_future(
    node: &Node<'_>,
    disk: &Disk,
    future: &Log,
    assigned: Option<Uuid>,
    prediction: &mut Prediction,
) {
    let (effect, fate) = if disk.id().is_some() && disk.id() == assigned {
        (Effect::Doubt, "serves this copy, which may lack the newest records")
    } else {
        (Effect::loss_of([future]), "empties this copy too")
    };
    let current = disk.path.join(future.name.to_string());
    let finding = prediction
        .add(&future.path, effect, format!("{} is missing, and the broker {fate}", future.name))
        .advise(format!("{LOOK_FOR_DISKS} If the partition is gone, rename the copy to take its place."));
    // Otherwise the partition may be on a disk that isn't mounted.
    if assigned.is_some() && node.data_disks().any(|disk| disk.id() == assigned) {
        finding.run(format!("mv -iT {} {}", quoted(&future.path), quoted(current)));
    }
}

fn report(
    node: &Node<'_>,
    case: Case,
    place: &Path,
    names: Vec<TopicPartition>,
    prediction: &mut Prediction,
) {
    let (replica, step) = match case {
        Case::OnlyReplica => ("the only replica", ""),
        Case::LastInSync => (
            "the last in-sync replica",
            " The other replicas then delete their records too, unless one of them is elected first, with \
             `kafka-leader-election.sh --election-type unclean`.",
        ),
        Case::UnknownReplicas => {
            ("this broker's replica", " If another replica is in sync, the broker fetches them.")
        }
        Case::MayBeNew => (
            "the last in-sync replica",
            " No checkpoint shows that they had records. If they were created just before the broker stopped, nothing is lost.",
        ),
    };
    let cause =
        format!("{replica} is missing for {}, such as {}", counted(names.len(), "partition"), names[0]);
    let effect = match case {
        // A running broker is probably about to create the partitions.
        Case::MayBeNew if node.is_running => {
            return prediction
                .unknown(format!("Whether a partition is lost or is just being created: {cause}."));
        }
        Case::MayBeNew => Effect::Doubt,
        _ => Effect::Loss(names.into_iter().map(|name| (name, None)).collect()),
    };
    prediction.add(place, effect, cause).advise(format!(
        "{LOOK_FOR_DISKS} Otherwise restore the directories before the start, or the partitions begin again at offset 0.{step}"
    ));
}
