//! Reads the progress of share groups from `__share_group_state` (KIP-932).
//!
//! The state of a partition has two records, a snapshot and an update. The newer one counts.

use std::collections::HashMap;

use crate::catalog::coordinators::last_records::OwnerRecords;
use crate::format::schema::{InternalTopic, decode_key, decode_value};
use crate::format::uuid::Uuid;
use crate::units::Offset;

/// The progress of a share group in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShareOffset {
    /// All records below this offset are finished; `None` if the group hasn't started.
    pub start: Option<i64>,
    /// The number of finished records at or above that offset.
    pub done_behind: i64,
}

/// The progress of a group by topic and partition.
pub type ShareOffsets = HashMap<(Uuid, i32), ShareOffset>;

/// Reads the progress of the group that these records belong to.
pub fn offsets(owned: &OwnerRecords) -> ShareOffsets {
    let mut found: HashMap<(Uuid, i32), (Offset, ShareOffset)> = HashMap::new();
    for (key, record) in owned.iter() {
        let Ok(key) = decode_key(InternalTopic::ShareState, key) else { continue };
        let Ok(value) = decode_value(InternalTopic::ShareState, key.number, &record.value) else { continue };
        let partition = key.data.number("partition").and_then(|number| i32::try_from(number).ok());
        let Some(place) = key.data.uuid("topicId").zip(partition).filter(|_| value.left_over == 0) else {
            continue;
        };
        let start = value.data.number("startOffset").filter(|offset| *offset >= 0);
        let done_behind = value.data.number("deliveryCompleteCount").unwrap_or(0).max(0);
        let state = ShareOffset { start, done_behind };
        if found.get(&place).is_none_or(|(written, _)| *written < record.offset) {
            found.insert(place, (record.offset, state));
        }
    }
    found.into_iter().map(|(place, (_, state))| (place, state)).collect()
}
