//! Tells whether the restored transactions are whole, and agree with the groups' offsets.

use std::collections::BTreeSet;

use super::findings::Scans;
use super::plan::{Candidate, Remarks, Restore, TopicPlan};
use crate::archive::backup::manifest::Verdict;
use crate::archive::backup::topics::{Commits, change_commits};
use crate::jobs::cut::disks;
use crate::jobs::cut::verdict::Findings;
use crate::view::scope::Isolation;

impl Restore<'_> {
    /// Applies the cut of disks, if the user wants it, and returns the commits that fit it. No record may be read yet.
    pub(super) fn cut_disks(
        &self,
        topics: &[Candidate],
        mut commits: Vec<Commits>,
    ) -> anyhow::Result<Vec<Commits>> {
        if !self.request.cuts_disks {
            return Ok(commits);
        }
        let names = Vec::from_iter(topics.iter().map(|topic| topic.source.topic.as_str()));
        let mut changes = disks::apply(&self.source, &names)?;
        for (name, own) in names.into_iter().zip(&mut commits).filter(|_| self.request.restores_groups) {
            change_commits(own, changes.remove(name).unwrap_or_default());
        }
        Ok(commits)
    }

    pub(super) fn judge_transactions(
        &self,
        topics: &[TopicPlan],
        transactional: &BTreeSet<&str>,
        remarks: &mut Remarks,
    ) -> Verdict {
        let verdict = self.verdict(topics, transactional, remarks);
        if verdict.is_unknown() && !transactional.is_empty() && !self.request.is_interim {
            remarks.steps.push("If applications use transactions, check their output: it may have half a transaction, or duplicates".to_owned());
        }
        verdict
    }

    fn verdict(&self, topics: &[TopicPlan], transactional: &BTreeSet<&str>, remarks: &Remarks) -> Verdict {
        if self.request.to.is_some() {
            Verdict::unknown("--to ends each partition independently, without a consistent cut")
        } else if self.request.from.is_some() {
            Verdict::unknown("--from begins each partition independently")
        } else if self.request.is_interim {
            Verdict::unknown("--interim ends each partition independently")
        } else if topics.iter().any(|topic| topic.source.isolation == Isolation::ReadUncommitted) {
            Verdict::unknown("isolation=read_uncommitted restores aborted and open transactions too")
        } else if !remarks.obstacles.is_empty() && self.source.source.backup().is_none() {
            Verdict::unknown("the restore is refused")
        } else {
            let names = topics.iter().map(|topic| topic.source.topic.as_str());
            let findings = Findings {
                has_transactions: names.map(|name| (name, transactional.contains(name))).collect(),
                has_faults: !remarks.faults.is_empty() || !remarks.unread.is_empty(),
                is_cut: self.request.cuts_disks,
            };
            findings.verdict(&self.source)
        }
    }
}

/// Returns the source's topics that may have transactions. The records of earlier attempts were not scanned, so they count.
pub(super) fn transactional_topics<'a>(topics: &'a [TopicPlan], scans: &[Scans]) -> BTreeSet<&'a str> {
    let found = topics.iter().zip(scans).filter(|(topic, own)| {
        topic.progress.state.records() > 0 || own.values().any(|scan| scan.has_transactions)
    });
    found.map(|(topic, _)| topic.source.topic.as_str()).collect()
}
