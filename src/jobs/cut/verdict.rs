//! Tells whether the committed records of a source have whole transactions, and agree with its groups' offsets.

use std::collections::BTreeMap;

use super::disks;
use crate::archive::backup::manifest::Verdict;
use crate::catalog::coordinators::TRANSACTIONS_TOPIC;
use crate::opened::source::Opened;

/// The facts that a job has found by reading its topics.
pub(in crate::jobs) struct Findings<'a> {
    /// Whether each topic has records or markers of transactions.
    pub(in crate::jobs) has_transactions: BTreeMap<&'a str, bool>,
    pub(in crate::jobs) has_faults: bool,
    /// Whether [`disks::apply`] has made a cut.
    pub(in crate::jobs) is_cut: bool,
}

impl Findings<'_> {
    pub(in crate::jobs) fn verdict(&self, opened: &Opened) -> Verdict {
        let topics = Vec::from_iter(self.has_transactions.keys().copied());
        let has_any = self.has_transactions.values().any(|has| *has);
        // One disk may have the offsets of a transaction, while another lacks all its records.
        let has_coordinators = opened.source.tree().numbered(TRANSACTIONS_TOPIC).next().is_some();
        if self.has_faults {
            Verdict::unknown("the source lacks records or groups")
        } else if let Some(run) = opened.source.backup() {
            run.verdict(topics.into_iter())
        } else if self.is_cut {
            Verdict::consistent(Some(disks::ASSUMPTION))
        } else if (has_any || has_coordinators) && disks::are_dead(opened) {
            disks::verdict(opened, &topics, &|topic| self.has_transactions[topic])
        } else if has_any {
            Verdict::unknown(
                "the source is running. Stop its applications before the last attempt, or use a backup",
            )
        } else {
            Verdict::consistent(None)
        }
    }
}
