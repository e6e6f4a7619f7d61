//! Checks that the destination will take the user's records and commits.

use std::collections::BTreeSet;

use super::plan::{Candidate, Plan, Remarks, Restore, TopicPlan};
use crate::archive::backup::topics::Commits;
use crate::catalog::coordinators::OFFSETS_TOPIC;
use crate::client::{Operation, Rights};
use crate::jobs::commits::{self, GroupOffsets};
use crate::jobs::handover;
use crate::jobs::observer::counted;
use crate::jobs::selection::some_of;
use crate::units::ProducerId;

impl Restore<'_> {
    /// Returns the commits of each topic. Call this before the ends of a live source are read, so that no commit lies beyond them.
    pub(super) fn plan_groups(&self, topics: &[Candidate], remarks: &mut Remarks) -> Vec<Commits> {
        if !self.request.restores_groups {
            return vec![Commits::new(); topics.len()];
        }
        let mut saved = handover::read(&self.source, &BTreeSet::new());
        saved.warnings.iter().for_each(|warning| self.observer.warn(warning));
        remarks.faults.append(&mut saved.faults);
        let all = Vec::from_iter(
            topics.iter().map(|topic| saved.by_topic.remove(&topic.source.topic).unwrap_or_default()),
        );
        let groups =
            Vec::from_iter(BTreeSet::from_iter(all.iter().flat_map(Commits::keys).map(String::as_str)));
        if groups.is_empty() {
            return all;
        }
        let present = commits::read(&self.present);
        self.warn_of_doubled_lag(topics, &all, &present);
        let obstacles = self.group_obstacles(&groups, &present);
        let running: Vec<_> =
            groups.into_iter().filter(|group| saved.members.get(*group) > Some(&Some(0))).collect();
        if !running.is_empty() && !self.source.source.has_local_files() {
            let names = some_of(&running);
            self.observer.warn(format!(
                "these groups still read the source, so their offsets will be outdated: {names}"
            ));
            remarks.steps.push(format!(
                "Stop the consumers of {names} in the source, and repeat the restore with --resume"
            ));
        }
        remarks.obstacles.extend(obstacles);
        if self.may_lack_coordinators() {
            remarks.unchecked.push(format!(
                "whether the brokers can create {OFFSETS_TOPIC}. The restore tries that first"
            ));
        }
        all
    }

    fn may_lack_coordinators(&self) -> bool {
        self.remote.cluster.last_metadata().topic(OFFSETS_TOPIC).is_none()
    }

    /// A new cluster creates the topic of offsets when a group is first looked for.
    pub(super) fn wake_coordinators(&self, plan: &Plan) -> anyhow::Result<()> {
        let group = plan.groups().into_keys().next().filter(|_| self.may_lack_coordinators());
        match group.map(|group| self.remote.cluster.committed_by_name(group)) {
            Some(Err(error)) if error.is_passing() => anyhow::bail!(
                "no record was loaded, since group offsets can't be committed: {error}. Start as many \
                 brokers as offsets.topic.replication.factor demands, or add --no-groups"
            ),
            _ => Ok(()),
        }
    }

    fn group_obstacles(&self, groups: &[&str], present: &GroupOffsets) -> Vec<String> {
        const REMEDY: &str = "or leave all groups out with --no-groups";
        let unknown = |fault| format!("the destination's groups may have members: {fault}");
        let mut obstacles: Vec<_> = present.faults.iter().map(unknown).collect();
        for group in groups {
            if let Some(count) = present.members.get(*group).filter(|count| **count != Some(0)) {
                let members = count.map_or_else(|| "members".to_owned(), |count| counted(count, "member"));
                obstacles.push(format!("the group {group} has {members}; stop them first, {REMEDY}"));
            }
        }
        match self.remote.cluster.unreadable_groups(groups) {
            Ok(denied) if denied.is_empty() => {}
            Ok(denied) => obstacles.push(format!(
                "a restore needs the ACL READ on the groups {}; grant it, {REMEDY}",
                some_of(&denied)
            )),
            Err(error) => {
                self.observer.warn(format!("the ACL READ on the groups can't be checked: {error}"));
            }
        }
        obstacles
    }

    /// Monitoring adds up the lag of all topics in which a group has offsets.
    fn warn_of_doubled_lag(&self, topics: &[Candidate], all: &[Commits], present: &GroupOffsets) {
        for (topic, own) in topics.iter().zip(all).filter(|(topic, _)| topic.name != topic.source.topic) {
            let old = &topic.source.topic;
            let readers = present.by_topic.get(old).into_iter().flat_map(|commits| commits.keys());
            let both: Vec<_> = readers.filter(|group| own.contains_key(*group)).map(String::as_str).collect();
            if !both.is_empty() {
                self.observer.warn(format!(
                    "these groups read {old} and get offsets in {} too, so their lag counts both topics: {}. --no-groups leaves them alone",
                    topic.name,
                    some_of(&both)
                ));
            }
        }
    }

    pub(super) fn check_rights(&self, topics: &mut [TopicPlan], remarks: &mut Remarks) -> Rights {
        let cluster = &self.remote.cluster;
        let names: Vec<_> = topics.iter().map(|topic| topic.name.as_str()).collect();
        let rights = cluster.rights(&names).unwrap_or_default();
        if names.iter().any(|name| rights.on_topic(name, Operation::Write).is_none()) {
            remarks.unchecked.push("whether the user has the ACLs WRITE and READ on the topics".to_owned());
        }
        for topic in topics {
            let reads = !topic.commits.is_empty() || topic.progress.has_records();
            let needs = [
                Some((Operation::Write, "WRITE")),
                reads.then_some((Operation::Read, "READ")),
                self.request.keeps_offsets.then_some((Operation::Delete, "DELETE for --keep-offsets")),
            ];
            for (operation, word) in needs.into_iter().flatten() {
                if rights.on_topic(&topic.name, operation) == Some(false) {
                    remarks.obstacles.push(format!("{}: a restore needs the ACL {word}", topic.name));
                    topic.is_refused = true;
                }
            }
        }
        rights
    }

    /// The plan gets the producer id, since no question tells whether the destination gives one.
    pub(super) fn new_producer(&self, remarks: &mut Remarks) -> Option<(ProducerId, i16)> {
        let cluster = &self.remote.cluster;
        let producer = cluster.settings().is_idempotent.then(|| cluster.init_producer_id())?;
        producer.inspect_err(|error| remarks.obstacles.push(error.to_string())).ok()
    }
}
