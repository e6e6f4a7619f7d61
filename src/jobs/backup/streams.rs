//! Tells the records that Kafka Streams has purged from those that retention has taken.
//!
//! Streams deletes the records of a repartition topic once it has committed them. Their effect is in its other topics by then.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::ops::Range;

use super::draft::DraftRun;
use super::groups;
use super::lane::deleted_unsaved;
use crate::log::backup::topics::{Commit, Commits};
use crate::units::{Offset, TopicPartition};

/// The last two belong to joins by a foreign key.
const REPARTITION_SUFFIXES: [&str; 3] =
    ["-repartition", "-subscription-registration-topic", "-subscription-response-topic"];
/// Such a join without a name has a number before `-topic`.
const UNNAMED_JOIN: &str = "-KTABLE-FK-JOIN-SUBSCRIPTION-";

pub(super) fn is_repartition_topic(name: &str) -> bool {
    REPARTITION_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
        || name.contains(UNNAMED_JOIN) && name.ends_with("-topic")
}

impl DraftRun<'_> {
    /// Notes the offsets that the source has deleted before any run saved them.
    pub(super) fn judge_deleted(&mut self, deleted: Vec<(TopicPartition, Range<Offset>)>) {
        // Streams may have committed and purged since the run has read the groups.
        let fs = self.fs;
        let later = LazyCell::new(|| groups::read(fs, &BTreeSet::new()).by_topic);
        for (name, offsets) in deleted {
            let topic = self.topics.current.entry(name.topic.clone()).or_default();
            let log = topic.logs.entry(name.partition).or_default();
            let mut text = deleted_unsaved(&name, &offsets);
            if is_repartition_topic(&name.topic) {
                let covering =
                    |commits| own_commit(&name, commits).filter(|(_, commit)| commit.offset >= offsets.end);
                if let Some((group, commit)) =
                    covering(&topic.commits).or_else(|| covering(later.get(&name.topic)?))
                {
                    log.purged_below = Some(offsets.end);
                    let purged = Commit { offset: offsets.end, ..commit };
                    let saved =
                        topic.commits.entry(group).or_default().entry(name.partition).or_insert(purged);
                    saved.offset = saved.offset.max(offsets.end);
                    continue;
                }
                text += ", and no commit shows that Kafka Streams had processed them. Reading its commits takes DESCRIBE on its group";
            }
            log.missed = Some(offsets);
            self.losses.push(text);
        }
    }
}

/// Returns the group of the application that owns a topic, and its commit. The topic's name begins with that of the group.
fn own_commit(name: &TopicPartition, commits: &Commits) -> Option<(String, Commit)> {
    let is_owner = |group: &str| name.topic.strip_prefix(group).is_some_and(|rest| rest.starts_with('-'));
    let (group, own) = commits.iter().rfind(|(group, _)| is_owner(group))?;
    Some((group.clone(), own.get(&name.partition)?.clone()))
}
