//! Gives the log of a live cluster a modification time that never falls, and that rises when the log grows.
//!
//! A broker only tells timestamps, and a new record may have an old one. So once a log's end is known, the time at which it is
//! seen to move counts.

use std::time::SystemTime;

use crate::units::Offset;

/// The last end of a log that was seen.
#[derive(Debug, Clone, Copy)]
pub(super) struct Growth {
    end: Offset,
    seen_at: SystemTime,
    modified: SystemTime,
}

impl Growth {
    /// Notes the current end of a log, and returns the log's time. `newest` is the time that its last segment has.
    pub(super) fn note(known: &mut Option<Self>, end: Offset, newest: SystemTime) -> SystemTime {
        let now = SystemTime::now();
        let growth = known.get_or_insert(Self { end, seen_at: now, modified: SystemTime::UNIX_EPOCH });
        if growth.end != end {
            *growth = Self { end, seen_at: now, modified: growth.modified.max(now) };
        }
        // A time in the future would hide all growth until then.
        growth.modified = growth.modified.max(newest.min(growth.seen_at));
        growth.modified
    }
}
