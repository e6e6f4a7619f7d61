//! A record as it was read from its line.

use std::borrow::Cow;

use crate::format::batch_builder::NewRecord;
use crate::format::record::Header;
use crate::units::{PartitionId, Timestamp};

/// A header's name and value.
pub type LineHeader<'a> = (Cow<'a, [u8]>, Option<Cow<'a, [u8]>>);

/// A record as it was read from its line.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LineRecord<'a> {
    /// In milliseconds since 1970. `None` stands for the time of appending.
    pub timestamp: Option<Timestamp>,
    /// The key.
    pub key: Option<Cow<'a, [u8]>>,
    /// The value. `None` makes the record a tombstone.
    pub value: Option<Cow<'a, [u8]>>,
    /// The headers, in order.
    pub headers: Vec<LineHeader<'a>>,
    /// The topic that the line names.
    pub topic: Option<Cow<'a, [u8]>>,
    /// The partition that the line names.
    pub partition: Option<PartitionId>,
}

impl LineRecord<'_> {
    /// Returns the headers in the form that [`Self::as_new`] needs.
    pub fn headers(&self) -> Vec<Header<'_>> {
        let headers = self.headers.iter();
        headers.map(|(name, value)| Header { name, value: value.as_deref() }).collect()
    }

    /// Converts the record, so that it can be added to a batch. `headers` are those of [`Self::headers`], and
    /// `now` is the time of appending.
    pub fn as_new<'b>(&'b self, headers: &'b [Header<'b>], now: Timestamp) -> NewRecord<'b> {
        NewRecord {
            timestamp: self.timestamp.unwrap_or(now),
            key: self.key.as_deref(),
            value: self.value.as_deref(),
            headers,
        }
    }
}

/// Converts milliseconds to a timestamp. Returns `None` for -1, which means no timestamp.
pub(super) fn some_time(ms: i64) -> Option<Timestamp> {
    Some(Timestamp(ms)).filter(|timestamp| !timestamp.is_none())
}
