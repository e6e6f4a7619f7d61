//! Tells the records that Kafka Streams has purged from those that retention has taken.
//!
//! Streams deletes the records of a repartition topic once it has committed them. Their effect is in its other topics by then.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use super::draft::DraftRun;
use super::lane::deleted_unsaved;
use crate::archive::backup::topics::{Commit, Commits};
use crate::jobs::handover;
use crate::log::gap::Deletions;
use crate::net::retry::Pauses;
use crate::units::{Offset, TopicPartition};

/// The last two belong to joins by a foreign key.
const REPARTITION_SUFFIXES: [&str; 3] =
    ["-repartition", "-subscription-registration-topic", "-subscription-response-topic"];
/// Such a join without a name has a number before `-topic`.
const UNNAMED_JOIN: &str = "-KTABLE-FK-JOIN-SUBSCRIPTION-";
/// Streams purges as soon as its transaction has ended, but the commit shows only when the marker has reached the coordinator.
const MARKER_TIME: Duration = Duration::from_secs(15);

/// Offsets that the source has deleted before any run saved them.
type Deleted = (TopicPartition, Range<Offset>);

/// Whether Kafka Streams has purged a partition up to `start`, after processing those records.
pub(in crate::jobs) fn is_purged(name: &TopicPartition, start: Offset, commits: &Commits) -> bool {
    is_repartition_topic(&name.topic)
        && own_commit(name, commits).is_some_and(|(_, commit)| commit.offset >= start)
}

pub(in crate::jobs) fn is_repartition_topic(name: &str) -> bool {
    REPARTITION_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
        || name.contains(UNNAMED_JOIN) && name.ends_with("-topic")
}

impl DraftRun<'_> {
    /// Notes the offsets that the source has deleted before the start of each log. `lost` has those after the starts.
    pub(super) fn judge_deleted(&mut self, deleted: Vec<Deleted>, mut lost: Deletions) {
        let (doubtful, others): (Vec<_>, Vec<_>) =
            deleted.into_iter().partition(|(name, _)| is_repartition_topic(&name.topic));
        let mut expired = Deletions::default();
        for (name, offsets) in others {
            // The first run continues no other. It would have the same log if it had begun a little later.
            if self.number == 1 {
                expired.add(&name, offsets);
            } else {
                lost.add(&name, offsets.clone());
                self.note_missed(name, offsets);
            }
        }
        if let Some(text) = expired.message("saved") {
            self.observer.warn(format!("{text}. The backup begins after them"));
        }
        self.losses.extend(lost.message("saved"));
        self.judge_purges(doubtful);
    }

    /// Notes each deletion in a repartition topic as a purge or as a loss.
    fn judge_purges(&mut self, mut doubtful: Vec<Deleted>) {
        doubtful.retain(|deleted| !self.accept_purge(deleted, &BTreeMap::new()));
        // Streams may have committed and purged since the run has read the groups.
        let deadline = Instant::now() + MARKER_TIME;
        let mut pauses = Pauses::new();
        while !doubtful.is_empty() && self.opened.source.brokers().is_some() {
            let later = handover::read(self.opened, &self.topics.groups());
            doubtful.retain(|deleted| !self.accept_purge(deleted, &later.by_topic));
            let has_owner =
                |(name, _): &Deleted| later.members.keys().any(|group| is_owner(group, &name.topic));
            let may_come = !later.faults.is_empty() || doubtful.iter().any(has_owner);
            if !may_come || !pauses.sleep_before(deadline, &"a commit of Kafka Streams may be on its way") {
                break;
            }
        }
        for (name, offsets) in doubtful {
            self.losses.push(format!(
                "{}, and no commit shows that Kafka Streams had processed them. Reading its commits needs the ACL DESCRIBE on its group",
                deleted_unsaved(&name, &offsets)
            ));
            self.note_missed(name, offsets);
        }
    }

    fn note_missed(&mut self, name: TopicPartition, offsets: Range<Offset>) {
        let topic = self.topics.current.entry(name.topic).or_default();
        topic.logs.entry(name.partition).or_default().missed = Some(offsets);
    }

    /// Notes a purge, if the saved commit or a `later` one has passed the offsets. Returns whether one has.
    fn accept_purge(&mut self, (name, offsets): &Deleted, later: &BTreeMap<String, Commits>) -> bool {
        let topic = self.topics.current.entry(name.topic.clone()).or_default();
        let own = own_commit(name, later.get(&name.topic).unwrap_or(&topic.commits));
        let Some((group, commit)) = own.filter(|(_, commit)| commit.offset >= offsets.end) else {
            return false;
        };
        topic.logs.entry(name.partition).or_default().purged_below = Some(offsets.end);
        // After a restore, the group must not begin before the log.
        let purged = Commit { offset: offsets.end, ..commit };
        let saved = topic.commits.entry(group).or_default().entry(name.partition).or_insert(purged);
        saved.offset = saved.offset.max(offsets.end);
        true
    }
}

/// Returns the group of the application that owns a topic, and its commit.
pub(in crate::jobs) fn own_commit(name: &TopicPartition, commits: &Commits) -> Option<(String, Commit)> {
    let (group, own) = commits.iter().rfind(|(group, _)| is_owner(group, &name.topic))?;
    Some((group.clone(), own.get(&name.partition)?.clone()))
}

/// The names of an application's topics begin with that of its group.
pub(in crate::jobs) fn is_owner(group: &str, topic: &str) -> bool {
    topic.strip_prefix(group).is_some_and(|rest| rest.starts_with('-'))
}
