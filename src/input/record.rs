//! A record as it was read from its line.

use std::borrow::Cow;

use crate::decode::{Concern, Encoded, Notation, Part, Provenance, Warnings};
use crate::format::batch_builder::NewRecord;
use crate::format::record::Header;
use crate::units::{PartitionId, Timestamp};

/// A header's name and value.
pub(super) type LineHeader<'a> = (Cow<'a, [u8]>, Option<Cow<'a, [u8]>>);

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

/// A record whose key and value don't have the types of their topic yet. Its timestamp is [`Timestamp::NONE`] if the line
/// says that it has none.
#[derive(Debug)]
pub(super) struct Parsed<'a> {
    pub(super) record: LineRecord<'a>,
    pub(super) provenance: Provenance,
    /// For the key and the value. `None` if the line has named its schema.
    pub(super) notations: [Option<Notation>; 2],
    /// Whether the line has JSON beside its bytes that could not be compared with them.
    pub(super) is_unchecked: bool,
    /// For the fields `key` and `value` of `.jsonl`: what the object or array in them stands for.
    pub(super) objects: [Option<Notation>; 2],
}

impl<'a> Parsed<'a> {
    pub(super) const fn of_texts(record: LineRecord<'a>, provenance: Provenance) -> Self {
        Self {
            record,
            provenance,
            notations: [Some(Notation::Text); 2],
            is_unchecked: false,
            objects: [None; 2],
        }
    }

    pub(super) fn into_record(mut self) -> LineRecord<'a> {
        self.record.timestamp.take_if(|time| time.is_none());
        self.record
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

/// Warns of U+FFFD in the headers, and in the key and the value if they were given as strings.
pub(super) fn warn_of_replaced(record: &LineRecord<'_>, are_strings: [bool; 2], warnings: &Warnings) {
    let parts = [("the key", &record.key), ("the value", &record.value)].into_iter().zip(are_strings);
    let texts = parts.filter(|(_, is_string)| *is_string).map(|((name, bytes), _)| (name, bytes.as_deref()));
    let headers = record.headers.iter().flat_map(|(name, value)| [Some(&**name), value.as_deref()]);
    let is_replaced = |text: &[u8]| {
        memchr::memchr_iter(0xef, text).any(|at| text.get(at..at + 3) == Some("\u{fffd}".as_bytes()))
    };
    let mut all = texts.chain(headers.map(|text| ("a header", text)));
    if let Some((name, _)) = all.find(|(_, text)| text.is_some_and(is_replaced)) {
        warnings.add(Part::Value, Concern::Replaced, || {
            format!(
                "{name} of a record contains U+FFFD, so the export may have lost bytes: rpk replaces binary data with it. \
                 `topicfs cat --json` exports all bytes"
            )
        });
    }
}

/// Reads a time as in RFC 3339. Go writes a missing time as the year 1.
pub(super) fn time_with_offset(text: &str) -> Option<Timestamp> {
    let time: jiff::Timestamp = text.parse().ok()?;
    Some(if text.starts_with("0001-") { Timestamp::NONE } else { Timestamp(time.as_millisecond()) })
}
