//! A record as it was read from its line.

use std::borrow::Cow;

use crate::decode::{Encoded, Notation, Part, Provenance};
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

/// A record whose key and value don't have the types of their topic yet.
#[derive(Debug)]
pub(super) struct Parsed<'a> {
    pub(super) record: LineRecord<'a>,
    pub(super) provenance: Provenance,
    /// For the key and the value. `None` if the line has named its schema.
    pub(super) notations: [Option<Notation>; 2],
    /// Whether the line has JSON beside its bytes that could not be compared with them.
    pub(super) is_unchecked: bool,
}

impl<'a> Parsed<'a> {
    pub(super) const fn of_texts(record: LineRecord<'a>, provenance: Provenance) -> Self {
        Self { record, provenance, notations: [Some(Notation::Text); 2], is_unchecked: false }
    }

    pub(super) fn into_owned(self) -> Parsed<'static> {
        let owned = |bytes: Cow<'_, [u8]>| Cow::Owned(bytes.into_owned());
        let LineRecord { timestamp, key, value, headers, topic, partition } = self.record;
        let [key, value, topic] = [key, value, topic].map(|bytes| bytes.map(owned));
        let headers = headers.into_iter().map(|(name, value)| (owned(name), value.map(owned))).collect();
        Parsed { record: LineRecord { timestamp, key, value, headers, topic, partition }, ..self }
    }
}

impl LineRecord<'_> {
    /// Returns the headers in the form that [`Self::as_new`] needs.
    pub fn headers(&self) -> Vec<Header<'_>> {
        let headers = self.headers.iter();
        headers.map(|(name, value)| Header { name, value: value.as_deref() }).collect()
    }

    /// Replaces the key or the value.
    pub(super) fn set(&mut self, part: Part, Encoded { bytes, header }: Encoded) {
        *if part == Part::Key { &mut self.key } else { &mut self.value } = Some(Cow::Owned(bytes));
        self.headers.extend(header.map(|(name, value)| (name.into(), Some(value.into()))));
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
