//! Tells whether the restored transactions are whole, and agree with the groups' offsets.

use super::plan::{Plan, Restore};
use crate::jobs::cut::disks;
use crate::jobs::cut::verdict::Findings;
use crate::log::backup::manifest::Verdict;
use crate::log::backup::topics::change_commits;
use crate::view::scope::Isolation;

impl Restore<'_> {
    /// Applies the cut of disks, if the user wants it. The plan must have its groups, and no record may be read yet.
    pub(super) fn cut_disks(&self, plan: &mut Plan) -> anyhow::Result<()> {
        if !self.request.cuts_disks {
            return Ok(());
        }
        let mut changes = disks::apply(&self.source, &plan.source_topics())?;
        for topic in plan.topics.iter_mut().filter(|_| self.request.restores_groups) {
            change_commits(&mut topic.commits, changes.remove(&topic.source.topic).unwrap_or_default());
        }
        Ok(())
    }

    /// Call this after the scan.
    pub(super) fn judge_transactions(&self, plan: &mut Plan) {
        plan.verdict = self.verdict(plan);
        if plan.verdict.is_unknown() && plan.has_transactions() && !self.request.is_interim {
            plan.steps.push("If applications use transactions, check their output: it may have half a transaction, or come twice".to_owned());
        }
    }

    fn verdict(&self, plan: &Plan) -> Verdict {
        if self.request.to.is_some() {
            Verdict::unknown("--to ends each partition by itself, and makes no consistent cut")
        } else if self.request.is_interim {
            Verdict::unknown("--interim ends each partition by itself")
        } else if plan.topics.iter().any(|topic| topic.source.isolation == Isolation::ReadUncommitted) {
            Verdict::unknown("isolation=read_uncommitted restores aborted and open transactions too")
        } else if !plan.obstacles.is_empty() && self.source.source.backup().is_none() {
            Verdict::unknown("the restore is refused")
        } else {
            let topics =
                plan.topics.iter().map(|topic| (topic.source.topic.as_str(), topic.extent.has_transactions));
            let findings = Findings {
                has_transactions: topics.collect(),
                has_faults: !plan.faults.is_empty() || !plan.unread.is_empty(),
                is_cut: self.request.cuts_disks,
            };
            findings.verdict(&self.source)
        }
    }
}

impl Plan {
    fn source_topics(&self) -> Vec<&str> {
        self.topics.iter().map(|topic| topic.source.topic.as_str()).collect()
    }

    pub(super) fn has_transactions(&self) -> bool {
        self.topics.iter().any(|topic| topic.extent.has_transactions)
    }
}
