//! Tells whether the restored transactions are whole, and agree with the groups' offsets.

use super::plan::{Plan, Restore};
use crate::jobs::cut::disks;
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
        let topics = plan.source_topics();
        if self.request.to.is_some() {
            Verdict::unknown("--to ends each partition by itself, and makes no consistent cut")
        } else if self.request.is_interim {
            Verdict::unknown("--interim ends each partition by itself")
        } else if plan.topics.iter().any(|topic| topic.source.isolation == Isolation::ReadUncommitted) {
            Verdict::unknown("isolation=read_uncommitted restores aborted and open transactions too")
        } else if !plan.faults.is_empty() || !plan.unread.is_empty() {
            Verdict::unknown("the source lacks records or groups")
        } else if let Some(run) = self.source.source.backup() {
            run.verdict(topics.into_iter())
        } else if !plan.obstacles.is_empty() {
            Verdict::unknown("the restore is refused")
        } else if !plan.has_transactions() {
            Verdict::consistent(None)
        } else if self.request.cuts_disks {
            Verdict::consistent(Some(disks::ASSUMPTION))
        } else if !disks::are_dead(&self.source) {
            Verdict::unknown(
                "the source is running. Stop its applications before the last --resume, or restore from a backup",
            )
        } else {
            match disks::are_consistent(&self.source, &topics) {
                Ok(true) => Verdict::consistent(Some(disks::ASSUMPTION)),
                Ok(false) => Verdict::unknown(
                    "the disks have only parts of the last transactions. --cut leaves these out, with all that depends on them",
                ),
                Err(doubt) => Verdict::unknown(doubt.to_string()),
            }
        }
    }
}

impl Plan {
    fn source_topics(&self) -> Vec<&str> {
        self.topics.iter().map(|topic| topic.source.topic.as_str()).collect()
    }

    fn has_transactions(&self) -> bool {
        self.topics.iter().any(|topic| topic.extent.has_transactions)
    }
}
