//! Extended attributes of the files of single records.
//!
//! | `user.kafka.` | is |
//! |---|---|
//! | `offset`, `leader_epoch`, `producer_id` | decimal numbers |
//! | `timestamp` | milliseconds since 1970, decimal |
//! | `timestamp_type` | `CreateTime` or `LogAppendTime` |
//! | `key` | the key's bytes |
//! | `headers.NAME` | the value of the first header of that name; all of NAME but printable ASCII, and `%` and `/`, is `%XX` |
//! | `compression` | `none`, `gzip`, `snappy`, `lz4`, `zstd` |
//! | `tombstone` | `true`, when the value is null |
//!
//! Missing fields and null have no attribute. Linux limits attributes: a value is cut at 64 KiB, and a header is left out if its name
//! is longer than 255 bytes or if all names together exceed 64 KiB. The record's `.json` file has everything.

use std::collections::HashSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use crate::format::record::{Record, TimestampType};
use crate::fs::names::grammar::push_escaped;
use crate::view::formats::record_json::{RecordPlace, timestamp_type_name};

/// The prefix of all names.
pub(crate) const PREFIX: &str = "user.kafka.";
/// The longest name that Linux allows.
const MAX_NAME: usize = 255;
/// The longest value and the longest list of names, just below the limits of Linux.
const MAX_BYTES: usize = 64 * 1024 - 1;

/// The attributes of one record.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Xattrs(Vec<(String, Vec<u8>)>);

impl Xattrs {
    /// Returns the attributes of `record`, whose batch is at `place`.
    pub(crate) fn of(record: &Record<'_>, place: &RecordPlace<'_>) -> Self {
        let header = &place.batch.header;
        let decimal = |number: i64| Some(number.to_string().into_bytes());
        let word = |word: &str| Some(word.as_bytes().to_vec());
        let timestamp = (!record.timestamp.is_none()).then_some(record.timestamp.0);
        let kind = Some(header.timestamp_type).filter(|kind| *kind != TimestampType::NoTimestamp);
        let fixed = [
            ("offset", decimal(record.offset.0)),
            ("timestamp", timestamp.and_then(decimal)),
            ("timestamp_type", kind.and_then(|kind| word(timestamp_type_name(kind)))),
            ("key", record.key.map(cut)),
            ("leader_epoch", header.leader_epoch.and_then(|epoch| decimal(epoch.0.into()))),
            ("producer_id", header.producer_id.and_then(|id| decimal(id.0))),
            ("compression", word(header.codec.name())),
            ("tombstone", record.value.is_none().then(|| b"true".to_vec())),
        ];
        let present = fixed.into_iter().filter_map(|(name, value)| Some((format!("{PREFIX}{name}"), value?)));
        let mut attributes = Self(present.collect());
        attributes.add_headers(record);
        attributes
    }

    fn add_headers(&mut self, record: &Record<'_>) {
        let mut seen = HashSet::new();
        let mut listed = self.names().len();
        for header in record.headers.iter().filter(|header| seen.insert(header.name)) {
            let Some(value) = header.value else { continue };
            let name = format!("{PREFIX}headers.{}", encoded(header.name));
            if name.len() > MAX_NAME {
                continue;
            }
            listed += name.len() + 1;
            if listed > MAX_BYTES {
                return;
            }
            self.0.push((name, cut(value)));
        }
    }

    pub(crate) fn get(&self, name: &OsStr) -> Option<&[u8]> {
        let found = self.0.iter().find(|(own, _)| own.as_bytes() == name.as_bytes());
        found.map(|(_, value)| value.as_slice())
    }

    /// Returns the names, each followed by a NUL, as `listxattr` does.
    pub(crate) fn names(&self) -> Vec<u8> {
        self.0.iter().flat_map(|(name, _)| name.bytes().chain([0])).collect()
    }

    /// Returns the bytes of memory that names and values take.
    pub(crate) fn size(&self) -> usize {
        self.0.iter().map(|(name, value)| name.len() + value.len()).sum()
    }
}

fn cut(bytes: &[u8]) -> Vec<u8> {
    bytes.get(..MAX_BYTES).unwrap_or(bytes).to_vec()
}

fn encoded(name: &[u8]) -> String {
    let mut out = String::with_capacity(name.len());
    name.iter().for_each(|byte| push_escaped(*byte, &mut out));
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_headers_are_printable_and_unambiguous() {
        assert_eq!(encoded(b"trace-id"), "trace-id");
        assert_eq!(encoded(b"a b=c.d"), "a b=c.d");
        assert_eq!(encoded(b"50%/\0\n\x7f"), "50%25%2F%00%0A%7F");
        assert_eq!(encoded("ü".as_bytes()), "%C3%BC");
        assert_eq!(encoded(b""), "");
    }
}
