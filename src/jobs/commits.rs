//! The offsets that the groups of any source have committed, and the reasons why some may be missing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::archive::backup::topics::{Commit, Commits};
use crate::catalog::coordinators::OFFSETS_TOPIC;
use crate::catalog::coordinators::groups::{Group, GroupType};
use crate::client::ErrorKind;
use crate::jobs::selection::some_of;
use crate::net::retry::Pauses;
use crate::opened::error::LookUpError;
use crate::opened::groups;
use crate::opened::source::Opened;
use crate::units::Offset;
use crate::view::reports::coordinators::gaps;

/// How long coordinators may take to hand their groups over after an election.
pub(super) const HANDOVER_TIME: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct GroupOffsets {
    pub(super) by_topic: BTreeMap<String, Commits>,
    /// The groups that were found. Each has the number of its members, if that is known.
    pub(super) members: BTreeMap<String, Option<usize>>,
    pub(super) faults: Vec<String>,
    pub(super) warnings: Vec<String>,
    /// Whether a group that was not found may still exist.
    pub(super) may_lack_groups: bool,
}

pub(super) fn read(opened: &Opened) -> GroupOffsets {
    if let Some(run) = opened.source.backup() {
        let topics = &run.topics;
        let by_topic =
            topics.current.iter().map(|(name, topic)| (name.clone(), topic.commits.clone())).collect();
        let [faults, warnings] = [&topics.group_faults, &topics.group_warnings]
            .map(|texts| texts.iter().map(|text| format!("when the backup was taken: {text}")).collect());
        return GroupOffsets { by_topic, faults, warnings, ..GroupOffsets::default() };
    }
    let mut offsets = read_once(opened);
    // The first reading may itself have waited that long for a former coordinator.
    let deadline = Instant::now() + HANDOVER_TIME;
    let Some(cluster) = opened.source.brokers() else { return offsets };
    let mut pauses = Pauses::new();
    while !offsets.faults.is_empty()
        && pauses.sleep_before(deadline, &"the offsets of some groups can't be read yet")
    {
        offsets = read_once(opened);
    }
    if cluster.may_hide_groups() {
        offsets.warnings.push(
            "groups for which the user lacks the ACL DESCRIBE are left out, and brokers hide their names. A \
             coordinator that fails or changes may hide a new group too"
                .to_owned(),
        );
        offsets.may_lack_groups = true;
    }
    offsets
}

fn read_once(opened: &Opened) -> GroupOffsets {
    let mut offsets = GroupOffsets { may_lack_groups: true, ..GroupOffsets::default() };
    match groups::read(opened, None) {
        Ok(mut groups) => {
            let denied = groups
                .spread
                .undescribed
                .extract_if(.., |group| group.error.kind() == ErrorKind::NotAuthorized);
            let denied: BTreeSet<_> = denied.map(|group| group.name).collect();
            offsets.warn_of(denied.iter(), "the user lacks the ACL DESCRIBE for these groups");
            let shared = groups.found.iter().filter(|group| group.kind == GroupType::Share);
            offsets.warn_of(shared.map(|group| &group.name), "share groups are left out");
            offsets.faults = gaps("Groups", OFFSETS_TOPIC, &groups.spread);
            offsets.may_lack_groups = !denied.is_empty() || !offsets.faults.is_empty();
            groups.found.into_iter().for_each(|group| offsets.add(group));
        }
        Err(LookUpError::NoGroups) => {
            offsets.warnings.push(format!("the source has no {OFFSETS_TOPIC}, so its groups are not known"));
        }
        Err(error) => offsets.faults.push(format!("the groups can't be read: {error}")),
    }
    offsets
}

impl GroupOffsets {
    fn warn_of<'a>(&mut self, groups: impl Iterator<Item = &'a String>, text: &str) {
        let names: Vec<_> = groups.map(String::as_str).collect();
        self.warnings.extend((!names.is_empty()).then(|| format!("{text}: {}", some_of(&names))));
    }

    fn add(&mut self, group: Group) {
        self.members.insert(group.name.clone(), group.member_count());
        for ((topic, partition), commit) in group.offsets.into_iter().filter(|(_, commit)| commit.offset >= 0)
        {
            let own = self.by_topic.entry(topic).or_default().entry(group.name.clone()).or_default();
            own.insert(partition, Commit { offset: Offset(commit.offset), metadata: commit.metadata });
        }
    }
}
