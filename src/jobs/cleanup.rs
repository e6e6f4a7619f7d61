//! The records that a topic's configuration lets Kafka remove.

use crate::log::notes::Description;
use crate::opened::options::topic_configs::{CLEANUP_POLICY, RETENTION_BYTES, RETENTION_MS};
use crate::units::Timestamp;

const DEFAULT_RETENTION_MS: &str = "604800000";

/// The default removes nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Cleanup {
    pub(super) compacts: bool,
    /// `None` if the limit deletes nothing.
    pub(super) retention_ms: Option<u64>,
    pub(super) retention_bytes: Option<u64>,
    /// Whether `retention_ms` is only Kafka's default. A disk may lack that of its brokers.
    pub(super) is_time_assumed: bool,
}

impl Cleanup {
    /// `get` returns a setting. Without one, Kafka's default applies.
    pub(super) fn new<'a>(get: impl Fn(&str) -> Option<&'a str>) -> Self {
        let policy = get(CLEANUP_POLICY).unwrap_or("delete");
        let limit = |value: &str| value.trim().parse().ok().filter(|_| policy.contains("delete"));
        Self {
            compacts: policy.contains("compact"),
            retention_ms: limit(get(RETENTION_MS).unwrap_or(DEFAULT_RETENTION_MS)),
            retention_bytes: get(RETENTION_BYTES).and_then(limit),
            is_time_assumed: get(RETENTION_MS).is_none(),
        }
    }

    /// `None` if the topic's configuration is not known.
    pub(super) fn of(description: &Description) -> Option<Self> {
        let configs = description.configs.as_ref()?;
        Some(Self::new(|name| configs.get(name).map(String::as_str)))
    }

    /// Returns the oldest timestamp that has not expired at `time`.
    pub(super) fn horizon(self, time: Timestamp) -> Timestamp {
        Timestamp(self.retention_ms.map_or(i64::MIN, |ms| time.0.saturating_sub_unsigned(ms)))
    }
}
