//! The windows that Kafka Streams and ksqlDB put behind a key. All numbers are big-endian, and times are in milliseconds.
//!
//! | kind | bytes behind the key |
//! |---|---|
//! | time window | start (8) |
//! | session | end (8), start (8) |
//! | changelog of a window store | start (8), sequence number (4) |
//!
//! The JSON is `{"key":..,"window_start":"..","window_end":"..","window_sequence":0}`, with the members that the kind has.

use std::ops::Range;

use crate::decode::json::push_integer;
use crate::decode::time::{self, Digits};
use crate::decode::tree::{Json, by_name};

/// The years 1970 to 9999.
const TIMES_MS: Range<i64> = 0..253_402_300_800_000;
/// The years 2001 to 2099.
const USUAL_TIMES_MS: Range<i64> = 978_307_200_000..4_102_444_800_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Window {
    start_ms: i64,
    end_ms: Option<i64>,
    sequence: Option<i32>,
}

/// Whether a key seems to end in a window.
#[inline]
pub(crate) fn ends_in_window(key: &[u8]) -> bool {
    Window::splits(key).any(|(_, window)| window.is_usual())
}

/// Whether `stored` is `key` with a window behind it.
#[inline]
pub(crate) fn is_key_with_window(stored: &[u8], key: &[u8]) -> bool {
    stored.len() >= key.len() + size_of::<i64>()
        && stored.starts_with(key)
        && Window::splits(stored).any(|(inner, window)| inner.len() == key.len() && window.is_usual())
}

impl Window {
    /// Returns the ways in which a key may be another one with a window.
    pub(super) fn splits(key: &[u8]) -> impl Iterator<Item = (&[u8], Self)> {
        let time = |bytes| {
            let (before, number) = <[u8]>::split_last_chunk(bytes)?;
            Some((before, i64::from_be_bytes(*number)))
                .filter(|(before, ms)| !before.is_empty() && TIMES_MS.contains(ms))
        };
        let simple =
            time(key).map(|(inner, start_ms)| (inner, Self { start_ms, end_ms: None, sequence: None }));
        let session = simple.and_then(|(rest, window)| {
            let (inner, end_ms) = time(rest).filter(|(_, end_ms)| *end_ms >= window.start_ms)?;
            Some((inner, Self { end_ms: Some(end_ms), ..window }))
        });
        let stored = key.split_last_chunk().and_then(|(rest, sequence)| {
            let (inner, start_ms) = time(rest)?;
            Some((inner, Self { start_ms, end_ms: None, sequence: Some(i32::from_be_bytes(*sequence)) }))
        });
        [simple, session, stored].into_iter().flatten()
    }

    /// Whether the time is unlikely to be another number. Only that shows a window if no schema says where the key ends.
    pub(super) fn is_usual(self) -> bool {
        USUAL_TIMES_MS.contains(&self.start_ms)
    }

    pub(super) fn to_bytes(self) -> Vec<u8> {
        let times = self.end_ms.into_iter().chain([self.start_ms]).flat_map(i64::to_be_bytes);
        times.chain(self.sequence.into_iter().flat_map(i32::to_be_bytes)).collect()
    }

    /// Appends the JSON. `push_key` appends that of the inner key.
    pub(super) fn push<T>(self, out: &mut Vec<u8>, push_key: impl FnOnce(&mut Vec<u8>) -> T) -> T {
        out.extend_from_slice(b"{\"key\":");
        let pushed = push_key(out);
        for (name, ms) in [(",\"window_start\":", Some(self.start_ms)), (",\"window_end\":", self.end_ms)] {
            if let Some(ms) = ms {
                out.extend_from_slice(name.as_bytes());
                time::push_timestamp(ms, Digits::Millis, b"Z", out);
            }
        }
        if let Some(sequence) = self.sequence {
            out.extend_from_slice(b",\"window_sequence\":");
            push_integer(sequence, out);
        }
        out.push(b'}');
        pushed
    }

    /// The reverse of [`Self::push`]. Returns the JSON of the inner key.
    pub(super) fn split_json(json: &str) -> Option<(String, Self)> {
        let Json::Object(members) =
            Json::parse(Some(json).filter(|json| json.contains("window_start"))?).ok()?
        else {
            return None;
        };
        let mut members = by_name(&members);
        let time = |json: &Json<'_>| time::parse_timestamp(json.as_text()?, Digits::Millis);
        let number = |json: &Json<'_>| if let Json::Number(text) = json { text.parse().ok() } else { None };
        let window = Self {
            start_ms: time(members.remove("window_start")?)?,
            end_ms: members.remove("window_end").map_or(Some(None), |end| time(end).map(Some))?,
            sequence: members
                .remove("window_sequence")
                .map_or(Some(None), |sequence| number(sequence).map(Some))?,
        };
        let key = members.remove("key")?.to_text();
        (members.is_empty() && (window.end_ms.is_none() || window.sequence.is_none()))
            .then_some((key, window))
    }
}
