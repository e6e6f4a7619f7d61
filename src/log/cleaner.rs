//! How long a broker's cleaner keeps the tombstones of a topic. A reader that takes longer may keep a deleted key.

use std::time::Duration;

/// The time that one pass of the cleaner may take. `delete.retention.ms` counts from its beginning, but the values may stay until its end.
const PASS: Duration = Duration::from_secs(3600);

/// The settings of a topic's compaction. The default is the worst case, for a user who may not read them.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Cleaner {
    /// Whether `cleanup.policy` is known to lack `compact`.
    pub(crate) is_off: bool,
    /// `delete.retention.ms`. Each broker keeps a tombstone for at least this time after it was written.
    pub(crate) tombstone_time: Option<Duration>,
    /// Whether the time may have passed when the values are removed. That is so before Kafka 3.1, and for message sets (KAFKA-4545).
    pub(crate) is_old: bool,
}

impl Cleaner {
    /// `get` returns a setting of the topic.
    pub(crate) fn new<'a>(get: impl Fn(&str) -> Option<&'a str>) -> Self {
        Self {
            is_off: get("cleanup.policy").is_some_and(|policy| !policy.contains("compact")),
            tombstone_time: get("delete.retention.ms")
                .and_then(|ms| ms.parse().ok())
                .map(Duration::from_millis),
            is_old: get("message.format.version").is_some_and(|version| version.starts_with("0.")),
        }
    }

    /// Returns the least time between the removal of a key's values and that of its tombstone.
    pub(crate) fn time_after_values(self) -> Duration {
        let configured = self.tombstone_time.filter(|_| !self.is_old).unwrap_or_default();
        configured.saturating_sub(PASS.max(configured / 2))
    }
}
