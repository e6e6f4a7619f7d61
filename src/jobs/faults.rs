//! Warns of the gaps of a job that prints as it goes, or counts them as faults.

use std::collections::{BTreeSet, HashSet};
use std::mem::take;
use std::ops::Range;

use crate::jobs::observer::{counted, path_of};
use crate::jobs::selection::some_of;
use crate::jobs::status::{self, Reading};
use crate::log::gap::{Cause, Deletions, Gap};
use crate::units::{Offset, TopicPartition};
use crate::view::records::partition_view::PartitionView;

/// A missing right would otherwise be named for each of a thousand partitions.
const MAX_MESSAGES: usize = 20;

pub(super) struct Faults<'a> {
    command: Reading,
    on_fault: &'a (dyn Fn(&str) + Sync),
    texts: HashSet<String>,
    /// Includes the repeated ones.
    count: usize,
    /// [`Self::flush`] reports `deleted`, `expired` and `thinned`, each in one message for all partitions.
    deleted: Deletions,
    /// The beginnings of tables that are whole without them. They are no fault.
    expired: Deletions,
    /// The partitions whose tables have lost rows.
    thinned: BTreeSet<TopicPartition>,
}

impl<'a> Faults<'a> {
    pub(super) fn new(command: Reading, on_fault: &'a (dyn Fn(&str) + Sync)) -> Self {
        Self {
            command,
            on_fault,
            texts: HashSet::new(),
            count: 0,
            deleted: Deletions::default(),
            expired: Deletions::default(),
            thinned: BTreeSet::new(),
        }
    }

    pub(super) fn add_gaps(&mut self, view: &PartitionView, gaps: &[Gap]) {
        for gap in gaps {
            if let Some(offsets) = gap.deleted_offsets() {
                self.add_deleted(&view.partition.name, offsets);
                continue;
            }
            let is_harmless = gap.is_torn_end() || status::of_gap(self.command, view.scope, gap) == 0;
            if !is_harmless && self.has_warning(view, gap) {
                self.count += 1;
            } else if !is_harmless || view.obey(vec![gap.clone()]).is_err() {
                self.add(gap.to_string());
            }
        }
    }

    /// Whether the read has gone on, and has named the gap when it found it.
    const fn has_warning(&self, view: &PartitionView, gap: &Gap) -> bool {
        let is_logged = gap.is_logged || matches!(gap.cause(), Cause::Damage) && gap.problem.len > 0;
        is_logged && matches!(self.command, Reading::Stream) && !view.scope.stops_at_faults()
    }

    pub(super) fn add(&mut self, text: String) {
        if self.texts.len() < MAX_MESSAGES && !self.texts.contains(&text) {
            (self.on_fault)(&text);
        }
        self.texts.insert(text);
        self.count += 1;
    }

    /// Returns the number of faults so far, without the deletions that wait for [`Self::flush`].
    pub(super) const fn count(&self) -> usize {
        self.count
    }

    pub(super) fn add_deleted(&mut self, partition: &TopicPartition, offsets: Range<Offset>) {
        self.deleted.add(partition, offsets);
    }

    pub(super) fn add_expired_rows(&mut self, partition: &TopicPartition, offsets: Range<Offset>) {
        self.expired.add(partition, offsets);
    }

    pub(super) fn add_removed_rows(&mut self, partition: &TopicPartition) {
        self.thinned.insert(partition.clone());
    }

    /// Gives the messages that have waited for other partitions.
    pub(super) fn flush(&mut self) {
        if let Some(text) = take(&mut self.expired).message("read") {
            tracing::warn!("{text}. The table has the keys of the records after them");
        }
        if let Some(text) = take(&mut self.deleted).message("read") {
            self.add(text);
        }
        let paths = Vec::from_iter(take(&mut self.thinned).iter().map(path_of));
        if !paths.is_empty() {
            let paths = some_of(&Vec::from_iter(paths.iter().map(String::as_str)));
            self.add(format!("{paths}: records of the table were removed while it was read"));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count == 0 && self.deleted.is_empty() && self.thinned.is_empty()
    }

    /// Returns whether there was no fault.
    pub(super) fn finish(mut self) -> bool {
        self.flush();
        if let more @ 1.. = self.texts.len().saturating_sub(MAX_MESSAGES) {
            (self.on_fault)(&format!("{} not shown", counted(more, "more message")));
        }
        self.is_empty()
    }
}

/// A job may end early, as when `head` closes its pipe. The output up to there may have a hole too.
impl Drop for Faults<'_> {
    fn drop(&mut self) {
        self.flush();
    }
}
