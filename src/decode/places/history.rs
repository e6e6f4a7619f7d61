//! What the registry's topic says about each version of a subject over time.
//!
//! A subject that is deleted for good counts from version 1 again. So a reference means the version as it was when its schema was
//! registered, and not as it is now.

use std::collections::BTreeMap;

use crate::units::Offset;

/// The records of each subject and version, in the order of the log.
#[derive(Debug, Default)]
pub(super) struct History(BTreeMap<(Box<str>, i32), Vec<Change>>);

/// A record about one version.
#[derive(Debug, Clone, Copy)]
pub(super) struct Change {
    pub(super) offset: Offset,
    pub(super) id: Option<u64>,
    pub(super) state: State,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Registered,
    /// Written again with `"deleted":true`.
    Hidden,
    /// A tombstone.
    Deleted,
}

impl History {
    pub(super) fn add(&mut self, subject: Box<str>, version: i32, change: Change) {
        self.0.entry((subject, version)).or_default().push(change);
    }

    /// Applies a record of the type `DELETE_SUBJECT`.
    pub(super) fn hide_up_to(&mut self, subject: &str, version: i32) {
        for (_, changes) in self.0.range_mut((subject.into(), i32::MIN)..=(subject.into(), version)) {
            let last = changes.last().filter(|last| last.state == State::Registered).copied();
            changes.extend(last.map(|last| Change { state: State::Hidden, ..last }));
        }
    }

    /// Returns the id of the newest version that is not deleted.
    pub(super) fn latest(&self, subject: &str) -> Option<u64> {
        let versions = self.0.range((subject.into(), i32::MIN)..=(subject.into(), i32::MAX)).rev();
        versions.filter_map(|(_, changes)| changes.last()).find(|last| last.state == State::Registered)?.id
    }

    /// Returns the records of a version.
    pub(super) fn of(&self, subject: &str, version: i32) -> &[Change] {
        self.0.get(&(subject.into(), version)).map_or(&[], Vec::as_slice)
    }
}

/// Returns the record of a reference that was valid for a schema. `referrer` is that schema's first record, with its last state.
pub(super) fn valid_for(reference: &[Change], referrer: Change) -> Option<Offset> {
    let has_schema = |change: &&Change| change.state != State::Deleted;
    if let Some(earlier) = reference.iter().filter(has_schema).rfind(|change| change.offset < referrer.offset)
    {
        return Some(earlier.offset);
    }
    // Compaction keeps only the last record of a version. After a deletion, a younger id shows that it is another schema.
    let later = reference.iter().find(has_schema)?;
    let follows_deletion = referrer.state != State::Registered || reference.first()?.state == State::Deleted;
    (!follows_deletion || later.id < referrer.id).then_some(later.offset)
}
