//! The last commits in a partition of `__consumer_offsets`.

use std::collections::{BTreeMap, HashMap};

use crate::archive::backup::topics::Commit;
use crate::log::transactions::events::{TxnEvent, TxnEventKind};
use crate::units::{Offset, ProducerId, TopicPartition};

/// A group, and a partition that it reads.
pub(super) type Key = (String, TopicPartition);

#[derive(Debug, Default)]
pub(super) struct CommitLog {
    /// The commits of each key, by their offsets in `__consumer_offsets`. Open and aborted transactions add no commit.
    pub(super) entries: BTreeMap<Key, BTreeMap<Offset, Entry>>,
    /// The records below this offset were written before the groups were read.
    pub(super) seen_below: Offset,
    /// Whether the log has records before those that were read.
    pub(super) has_unread: bool,
    undecided: HashMap<ProducerId, Vec<(Key, Offset, Option<Commit>)>>,
}

#[derive(Debug)]
pub(super) struct Entry {
    /// `None` if the offset is deleted.
    pub(super) commit: Option<Commit>,
    /// The offset of its transaction's marker.
    pub(super) marker: Option<Offset>,
}

impl CommitLog {
    pub(super) fn new(start: Offset, log_start: Offset, seen_below: Offset) -> Self {
        Self { seen_below, has_unread: start > log_start, ..Self::default() }
    }

    pub(super) fn add(
        &mut self,
        offset: Offset,
        transaction: Option<ProducerId>,
        key: Key,
        commit: Option<Commit>,
    ) {
        if let Some(producer) = transaction {
            return self.undecided.entry(producer).or_default().push((key, offset, commit));
        }
        let entries = self.entries.entry(key).or_default();
        // The older commits may be about an earlier topic of this name.
        if commit.is_none() && offset < self.seen_below {
            entries.clear();
        }
        entries.insert(offset, Entry { commit, marker: None });
    }

    pub(super) fn end_transaction(&mut self, marker: &TxnEvent) {
        let records = self.undecided.remove(&marker.producer).filter(|_| marker.kind == TxnEventKind::Commit);
        for (key, offset, commit) in records.into_iter().flatten() {
            self.entries
                .entry(key)
                .or_default()
                .insert(offset, Entry { commit, marker: Some(marker.offset) });
        }
    }
}
