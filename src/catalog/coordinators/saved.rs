//! The groups that a run of a backup has saved. They have offsets, but no members.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::archive::backup::topics::{Commit, Topics};
use crate::catalog::coordinators::entries::CoordinatorEntries;
use crate::catalog::coordinators::groups::{Committed, Group, GroupType};
use crate::catalog::coordinators::spread::Spread;
use crate::client;
use crate::units::TopicPartition;

pub(super) fn group_names(topics: &Topics) -> CoordinatorEntries<Arc<[u8]>> {
    entries(topics, topics.groups().into_iter().map(|name| name.as_bytes().into()).collect())
}

pub(super) fn groups(topics: &Topics, only: Option<&[u8]>) -> CoordinatorEntries<Group> {
    let mut groups = BTreeMap::new();
    for (topic, saved) in &topics.current {
        for (name, commits) in
            saved.commits.iter().filter(|(name, _)| only.is_none_or(|only| only == name.as_bytes()))
        {
            let group = groups
                .entry(name)
                .or_insert_with(|| Group::without_records(name.clone(), GroupType::Classic));
            for (number, Commit { offset, metadata }) in commits.clone() {
                let partition = TopicPartition { topic: topic.clone(), partition: number };
                let commit = client::Committed { partition, offset, leader_epoch: None, metadata };
                group.offsets.insert((topic.clone(), number), Committed::reported(commit));
            }
        }
    }
    entries(topics, groups.into_values().collect())
}

fn entries<T>(topics: &Topics, found: Vec<T>) -> CoordinatorEntries<T> {
    for text in topics.group_faults.iter().chain(&topics.group_warnings) {
        tracing::warn!("when the backup was taken: {text}");
    }
    CoordinatorEntries { found, spread: Spread { count: Some(0), ..Spread::default() } }
}
