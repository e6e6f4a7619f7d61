//! Warns of the gaps of a job that prints as it goes, or counts them as faults.

use std::collections::HashSet;

use crate::jobs::observer::counted;
use crate::jobs::status::{self, Reading};
use crate::log::gap::Gap;
use crate::view::records::partition_view::PartitionView;
use crate::view::scope::Scope;

/// A missing right would otherwise be named for each of a thousand partitions.
const MAX_MESSAGES: usize = 20;

pub(super) struct Faults<'a> {
    command: fn(Scope) -> Reading,
    on_fault: &'a (dyn Fn(&str) + Sync),
    texts: HashSet<String>,
}

impl<'a> Faults<'a> {
    pub(super) fn new(command: fn(Scope) -> Reading, on_fault: &'a (dyn Fn(&str) + Sync)) -> Self {
        Self { command, on_fault, texts: HashSet::new() }
    }

    pub(super) fn add_gaps(&mut self, view: &PartitionView, gaps: &[Gap]) {
        for gap in gaps {
            let is_harmless = gap.is_torn_end() || status::of_gap((self.command)(view.scope), gap) == 0;
            if !is_harmless || view.scope.check(vec![gap.clone()], &view.shared.warnings).is_err() {
                self.add(gap.to_string());
            }
        }
    }

    pub(super) fn add(&mut self, text: String) {
        if self.texts.len() < MAX_MESSAGES && !self.texts.contains(&text) {
            (self.on_fault)(&text);
        }
        self.texts.insert(text);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.texts.is_empty()
    }

    /// Returns whether there was no fault.
    pub(super) fn finish(self) -> bool {
        if let more @ 1.. = self.texts.len().saturating_sub(MAX_MESSAGES) {
            (self.on_fault)(&format!("{} not shown", counted(more, "more message")));
        }
        self.is_empty()
    }
}
