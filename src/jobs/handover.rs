//! Reads the groups for a backup or a restore.
//!
//! While a coordinator hands its groups over, there is a moment in which no broker lists them, and none reports an error.
//! So a listing counts only if the coordinators have stayed the same, and a group of the previous run is asked for by its name.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::{Duration, Instant};

use crate::archive::backup::topics::Commit;
use crate::catalog::coordinators::OFFSETS_TOPIC;
use crate::client::probes::{HIDDEN_PARTITIONS, probe_names};
use crate::client::{At, BrokerId, ClientError, Cluster, Committed, ErrorKind};
use crate::jobs::commits::{self, GroupOffsets, HANDOVER_TIME};
use crate::net::retry::Pauses;
use crate::opened::source::Opened;
use crate::threads::side_by_side::Crew;
use crate::units::{LeaderEpoch, TopicPartition};

/// How long the groups are read again while their coordinators change.
const SETTLING_TIME: Duration = Duration::from_secs(30);

/// A state that changes with each handover.
#[derive(PartialEq, Eq)]
enum Coordinators {
    /// The leader epochs of `__consumer_offsets`.
    Epochs(Vec<Option<LeaderEpoch>>),
    /// If that topic is hidden: the made-up groups, each with the broker that answers for it.
    Probed(BTreeMap<String, BrokerId>),
    Unknown,
}

/// `earlier` are the groups of the previous run.
pub(super) fn read(opened: &Opened, earlier: &BTreeSet<&String>) -> GroupOffsets {
    let Some(cluster) = opened.source.brokers() else { return commits::read(opened) };
    let cluster = cluster.with_timeout(HANDOVER_TIME);
    let deadline = Instant::now() + SETTLING_TIME;
    let mut pauses = Pauses::new();
    loop {
        let before = Coordinators::of(&cluster);
        let mut groups = commits::read(opened);
        if before == Coordinators::Unknown && is_short(&cluster, &groups) {
            groups = commits::read(opened);
        }
        if before != Coordinators::Unknown && Coordinators::of(&cluster) != before {
            groups.faults.push("groups may be missing, since their coordinators keep changing".to_owned());
        } else if groups.faults.is_empty() {
            add_unlisted(&cluster, earlier, &mut groups);
        } else {
            return groups;
        }
        groups.may_lack_groups |= !groups.faults.is_empty();
        if groups.faults.is_empty() || !pauses.sleep_before(deadline, &"coordinators hand their groups over")
        {
            return groups;
        }
    }
}

impl Coordinators {
    fn of(cluster: &Cluster) -> Self {
        let epochs = epochs_of_coordinators(cluster);
        if !epochs.is_empty() {
            return Self::Epochs(epochs);
        }
        if cluster.may_hide_groups() {
            return Self::Unknown;
        }
        let answers = cluster.coordinators_of(&probe_names(HIDDEN_PARTITIONS)).into_iter().flatten();
        let owners: BTreeMap<_, _> = answers.filter_map(|(name, owner)| Some((name, owner.ok()?))).collect();
        if owners.is_empty() { Self::Unknown } else { Self::Probed(owners) }
    }
}

/// Returns the leader epochs of `__consumer_offsets`, once its leaders have confirmed them. Empty if the user may not see it.
fn epochs_of_coordinators(cluster: &Cluster) -> Vec<Option<LeaderEpoch>> {
    let count = cluster.last_metadata().topic(OFFSETS_TOPIC).map_or(0, |topic| topic.partitions.len());
    let name = |partition| TopicPartition { topic: OFFSETS_TOPIC.to_owned(), partition };
    let partitions: Vec<_> = (0..).take(count).map(name).collect();
    let answers = cluster.offsets(&partitions, At::End);
    let metadata = cluster.last_metadata();
    let confirmed = partitions
        .iter()
        .zip(answers)
        .map(|(partition, answer)| answer.ok().and(metadata.partition(partition)));
    confirmed.map(|partition| partition?.leader_epoch).collect()
}

/// Whether a second listing has a group that the first one lacks.
fn is_short(cluster: &Cluster, groups: &GroupOffsets) -> bool {
    cluster.groups().is_ok_and(|second| {
        !second.errors.is_empty()
            || second.found.iter().any(|group| !groups.members.contains_key(&group.name))
    })
}

fn add_unlisted(cluster: &Cluster, earlier: &BTreeSet<&String>, groups: &mut GroupOffsets) {
    let unlisted: Vec<_> =
        earlier.iter().copied().filter(|name| !groups.members.contains_key(*name)).collect();
    let Ok(()) = Crew::FOR_REQUESTS.each(
        &unlisted,
        |name| (*name, cluster.committed_by_name(name)),
        |(name, answer)| {
            add_answer(groups, name, answer);
            Ok::<(), Infallible>(())
        },
    );
}

fn add_answer(groups: &mut GroupOffsets, name: &str, answer: Result<Vec<Committed>, ClientError>) {
    match answer {
        Ok(all) => {
            groups.members.insert(name.to_owned(), None);
            for Committed { partition, offset, metadata, .. } in all {
                let own =
                    groups.by_topic.entry(partition.topic).or_default().entry(name.to_owned()).or_default();
                own.insert(partition.partition, Commit { offset, metadata });
            }
        }
        Err(error) if error.kind() == ErrorKind::NotAuthorized => {
            groups.may_lack_groups = true;
            groups.warnings.push(format!(
                "the group {name} keeps its earlier offsets: the user lacks the ACL DESCRIBE for it"
            ));
        }
        Err(error) => groups
            .faults
            .push(format!("no broker lists the group {name}, and its offsets can't be read: {error}")),
    }
}
