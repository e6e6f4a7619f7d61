//! Withdraws the verdict "consistent" if the run lacks something. The cut covers only the records and the groups that were read.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};

use super::draft::DraftRun;
use crate::archive::backup::manifest::Verdict;
use crate::client::Cluster;
use crate::jobs::selection::some_of;

impl DraftRun<'_> {
    pub(super) fn qualify_verdict(&mut self, topics: &[String]) {
        if !self.verdict.is_unknown()
            && let Err(reason) = self.check_coverage(topics)
        {
            self.verdict = Verdict::unknown(format!("{reason:#}"));
        }
    }

    fn check_coverage(&mut self, topics: &[String]) -> anyhow::Result<()> {
        let has_transactions = self.logs_of(topics).any(|log| log.has_transactions);
        let cluster = self.opened.source.brokers().filter(|_| has_transactions);
        if let Some(cluster) = cluster {
            self.drop_hidden_groups(cluster, topics)?;
        }
        let is_damaged = self.logs_of(topics).any(|log| !log.losses.is_empty());
        ensure!(
            !is_damaged && self.faults.is_empty() && self.losses.is_empty(),
            "the run lacks records or groups"
        );
        cluster.map_or(Ok(()), |cluster| self.check_partitions(cluster))
    }

    /// Fails if the user may not describe some groups. The cut has only their recent offsets, and an earlier run's are outdated.
    fn drop_hidden_groups(&mut self, cluster: &Cluster, topics: &[String]) -> anyhow::Result<()> {
        let taken = topics.iter().filter_map(|name| self.topics.current.get(name));
        let groups: BTreeSet<_> =
            taken.flat_map(|topic| topic.commits.keys().chain(topic.cut_commits.keys())).collect();
        if groups.is_empty() || self.topics.group_warnings.is_empty() {
            return Ok(());
        }
        let hidden = cluster
            .hidden_groups(&Vec::from_iter(groups))
            .context("checking the permissions on the groups")?;
        let hidden: BTreeSet<_> = hidden.iter().map(String::as_str).collect();
        for name in topics {
            let topic = self.topics.current.entry(name.clone()).or_default();
            topic.cut_commits.retain(|group, _| !hidden.contains(group.as_str()));
        }
        ensure!(
            hidden.is_empty(),
            "the user lacks the ACL DESCRIBE on these groups: {}",
            some_of(&Vec::from_iter(hidden))
        );
        Ok(())
    }

    fn check_partitions(&self, cluster: &Cluster) -> anyhow::Result<()> {
        let metadata = cluster.metadata().context("looking for partitions that were added during the run")?;
        let saved = |name: &str| self.topics.current.get(name).map_or(0, |topic| topic.logs.len());
        for topic in metadata.topics.iter().filter(|topic| self.is_selected(&topic.name)) {
            ensure!(
                topic.partitions.len() <= saved(&topic.name),
                "partitions were added to {} during the run",
                topic.name
            );
        }
        Ok(())
    }
}
