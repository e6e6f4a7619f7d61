//! The last step of a restore by files: the topics have their records from `salvage --flatten`, so the groups keep their offsets.

use std::collections::BTreeMap;

use anyhow::ensure;

use super::offsets::NewCommits;
use super::plan::{CREW, Plan};

impl Plan {
    /// A partition with another end has no files, or those of another run.
    pub(super) fn check_moved_files(&mut self) {
        self.check_topics(CREW, &|_, topic| {
            topic.extent.has_transactions = true;
            for (partition, old) in &topic.extent.ranges {
                let end = topic.progress.present.get(partition).map(|offsets| offsets.end);
                ensure!(
                    end == Some(old.end),
                    "partition {partition} {}, and the source ends at offset {}. --only groups needs the files that \
                     `topicfs salvage --flatten` makes of the same source, and no other records",
                    end.map_or_else(|| "doesn't exist".to_owned(), |end| format!("ends at offset {end}")),
                    old.end
                );
            }
            Ok(())
        });
    }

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
