//! The last step of a restore by files: the topics have their records from `salvage --flatten`, so the groups keep their offsets.

use std::collections::BTreeMap;
use std::ops::Range;

use anyhow::{Context as _, bail, ensure};

use super::offsets::NewCommits;
use super::plan::{CREW, Plan, Remarks, Restore, TopicPlan};
use super::survey::Lane;
use crate::jobs::compare::{Compared, compare};
use crate::jobs::observer::counted;
use crate::units::Offset;

const NEED: &str = "--only groups needs the files that `topicfs salvage --flatten` writes from the same source, with the \
    same choice of --cut and -o nocut, and no other records";

impl Restore<'_> {
    /// Files with another cut have the same ends, but the groups' offsets don't belong to them.
    pub(super) fn compare_moved_records(
        &self,
        topics: &mut [TopicPlan],
        lanes: &[Lane],
        remarks: &mut Remarks,
    ) -> anyhow::Result<()> {
        if !remarks.obstacles.is_empty() {
            return Ok(());
        }
        let tree = self.present.source.tree();
        let mut pairs = Vec::new();
        for lane in lanes {
            let name = topics[lane.topic].in_destination(lane.partition());
            let moved = tree
                .partition(&name.topic, &name.partition.to_string())
                .with_context(|| format!("{name} can't be read"))?;
            let views = self.present.views_of_all([&**moved].into_iter())?;
            pairs.extend(views.into_iter().map(|view| [lane.plan.snapshot.view().clone(), view]));
        }
        let mut results = BTreeMap::<_, Vec<_>>::new();
        for (lane, compared) in
            lanes.iter().zip(compare([&self.source, &self.present], &pairs, self.observer)?)
        {
            remarks.unread.extend(compared.gaps.iter().filter(|gap| gap.is_fault()).map(ToString::to_string));
            results.entry(lane.topic).or_default().push((lane.partition(), compared));
        }
        remarks.check_topics(topics, CREW, &|index, topic| {
            let mut deleted = 0;
            for (partition, Compared { difference, removed: [_, removed], .. }) in
                results.get(&index).into_iter().flatten()
            {
                if let Some(offset) = difference.iter().flatten().flatten().min() {
                    bail!("partition {partition} differs from the source at offset {offset}. {NEED}");
                }
                deleted += removed.retention;
            }
            if deleted > 0 {
                self.observer.warn(format!(
                    "{}: retention has deleted {} of the files",
                    topic.name,
                    counted(deleted, "record")
                ));
            }
            Ok(())
        });
        Ok(())
    }
}

/// Returns the offsets of each lane, and refuses a partition with another end: it has no files, or those of another run.
pub(super) fn moved_offsets(
    topics: &mut [TopicPlan],
    lanes: &[Lane],
    remarks: &mut Remarks,
) -> Vec<Range<Offset>> {
    remarks.check_topics(topics, CREW, &|_, topic| {
        for (partition, old) in &topic.extent.ranges {
            let end = topic.progress.present.get(partition).map(|offsets| offsets.end);
            ensure!(
                end == Some(old.end),
                "partition {partition} {}, and the source ends at offset {}. {NEED}",
                end.map_or_else(|| "doesn't exist".to_owned(), |end| format!("ends at offset {end}")),
                old.end
            );
        }
        Ok(())
    });
    lanes.iter().map(|lane| lane.plan.offsets.clone()).collect()
}

impl Plan {
    /// A commit outside of its log would make a consumer begin by `auto.offset.reset`.
    pub(super) fn unchanged_commits(&self) -> BTreeMap<&str, NewCommits<'_>> {
        let mut groups = BTreeMap::<_, NewCommits<'_>>::new();
        for topic in &self.topics {
            for (group, commits) in &topic.commits {
                groups.entry(group.as_str()).or_default().extend(commits.iter().map(
                    |(partition, commit)| {
                        let log = topic.progress.present.get(partition).cloned().unwrap_or_default();
                        (
                            topic.in_destination(*partition),
                            commit.offset.max(log.start).min(log.end),
                            commit.metadata.as_str(),
                        )
                    },
                ));
            }
        }
        groups
    }
}
