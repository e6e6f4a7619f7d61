//! Writes a manifest: one line for each file of a source, as text with tabs, as JSON, or for `sha256sum -c`.
//!
//! | column | key in JSON | meaning |
//! |---|---|---|
//! | 1 | `sha256` | the SHA-256 checksum |
//! | 2 | `size` | the size in bytes |
//! | 3 | `mtime` | the modification time in UTC, with nanoseconds |
//! | 4 | `kind`, `state` | the kind of file, see [`FileKind`], with `.deleted`, `.cleaned` or `.swap` if its name ends so |
//! | 5, 6 | `first_offset`, `last_offset` | the first and the last offset of a segment |
//! | 7, 8 | `first_timestamp`, `max_timestamp` | the timestamp of the first record, and the largest one. In UTC; in JSON, milliseconds |
//! | 9 | `records`, `control_records` | the number of records, and of control records if there are any: `58+2` |
//! | 10 | `batches`, `magics` | the number of batches; JSON also has the number for each magic |
//! | 11 | `codecs` | the number of batches for each codec: `lz4=3,none=1` |
//! | 12 | `producers`, `producer_ids` | the number of producer ids, and the first ones |
//! | 13 | `epochs`, `leader_epochs` | the number of leader epochs, and the first ones |
//! | 14 | `tail`, `damage`, `error` | how the segment ends, and what is damaged or unreadable |
//! | 15 | `path` | the path, which begins with SOURCE |
//!
//! A missing value is `-`, and null in JSON.

use std::fmt::{Display, Write as _};
use std::os::unix::ffi::OsStrExt;

use serde::Serialize;

use crate::format::file_kind::FileKind;
use crate::format::names::FileState;
use crate::inspect::manifest::{Contents, DamageSummary, Depth, Distinct, Entry};
use crate::units::Timestamp;
use crate::units::printable::{escape_json, is_printable};
use crate::view::formats::record_json::{Bytes, iso};
use crate::view::reports::info::tail_name;

/// The largest number of producer ids, and of leader epochs, that a line lists.
const MAX_NAMED: usize = 16;

/// The format of a manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Form {
    /// Columns that are separated by tabs. The first line has their names.
    Text,
    /// A JSON object on each line.
    Json,
    /// The output format of `sha256sum`.
    Sha256sum,
}

/// The names of the columns of [`Form::Text`].
const COLUMNS: [&str; 15] = [
    "sha256",
    "size",
    "mtime",
    "kind",
    "first_offset",
    "last_offset",
    "first_timestamp",
    "max_timestamp",
    "records",
    "batches",
    "codecs",
    "producers",
    "epochs",
    "state",
    "path",
];

impl Form {
    /// How much of each file has to be analysed for this format.
    pub const fn depth(self) -> Depth {
        match self {
            Self::Text | Self::Json => Depth::Contents,
            Self::Sha256sum => Depth::Checksum,
        }
    }

    /// Returns the line with the names of columns, if the format has one.
    pub fn head(self) -> String {
        match self {
            Self::Text => format!("#{}\n", COLUMNS.join("\t")),
            Self::Json | Self::Sha256sum => String::new(),
        }
    }

    /// Appends the line for one file. [`Form::Sha256sum`] has no line for a file without a checksum.
    pub fn render(self, entry: &Entry, out: &mut Vec<u8>) {
        match self {
            Self::Text => text(entry, out),
            Self::Json => json(entry, out),
            Self::Sha256sum => sha256sum(entry, out),
        }
    }
}

fn sha256sum(entry: &Entry, out: &mut Vec<u8>) {
    let Some(sum) = &entry.sha256 else { return };
    let path = entry.path.as_os_str().as_bytes();
    // In GNU's format, a backslash at the start of the line means that the name is escaped.
    if path.iter().any(|byte| matches!(byte, b'\\' | b'\n' | b'\r')) {
        out.push(b'\\');
    }
    out.extend_from_slice(hex::encode(sum).as_bytes());
    out.extend_from_slice(b"  ");
    for byte in path {
        match byte {
            b'\\' => out.extend_from_slice(b"\\\\"),
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\r' => out.extend_from_slice(b"\\r"),
            _ => out.push(*byte),
        }
    }
    out.push(b'\n');
}

fn text(entry: &Entry, out: &mut Vec<u8>) {
    let Entry { path, kind, contents, .. } = entry;
    let contents = contents.as_ref();
    let time = |time: Option<Timestamp>| time.and_then(|time| iso(time.0));
    let offsets = contents.and_then(|contents| contents.offsets);
    let columns = [
        entry.sha256.map(hex::encode),
        size(entry).map(|size| size.to_string()),
        entry.modified.and_then(modified),
        Some(kind_name(kind)),
        offsets.map(|(first, _)| first.to_string()),
        offsets.map(|(_, last)| last.to_string()),
        time(contents.and_then(|contents| contents.first_timestamp)),
        time(contents.and_then(|contents| contents.max_timestamp)),
        contents.map(|contents| match contents.control_records {
            0 => contents.records.to_string(),
            control => format!("{}+{control}", contents.records),
        }),
        contents.map(|contents| contents.batches().to_string()),
        contents.and_then(codecs),
        contents.and_then(|contents| named(&contents.producers, |id| id.0)),
        contents.and_then(|contents| named(&contents.epochs, |epoch| epoch.0)),
        state(entry),
    ];
    for column in columns {
        escape(column.as_deref().unwrap_or("-").as_bytes(), out);
        out.push(b'\t');
    }
    escape(path.as_os_str().as_bytes(), out);
    out.push(b'\n');
}

/// The size in bytes. `None` for symbolic links and special files.
fn size(entry: &Entry) -> Option<u64> {
    (!matches!(entry.kind.word, "symlink" | "special")).then_some(entry.len)
}

/// Describes how a segment ends and its damage, or why the file couldn't be read.
fn state(entry: &Entry) -> Option<String> {
    if let Some(error) = &entry.error {
        return Some(format!("unreadable: {error}"));
    }
    let contents = entry.contents.as_ref()?;
    let mut state = tail_name(contents.tail.as_ref()?).to_owned();
    if let Some(DamageSummary { first, cause, places, bytes }) = &contents.damage {
        let plural = if *places == 1 { "" } else { "s" };
        let _ = write!(state, "; {bytes} bytes damaged in {places} place{plural}, first at {first}: {cause}");
    }
    Some(state)
}

fn codecs(contents: &Contents) -> Option<String> {
    let codecs: Vec<_> = contents.codecs.iter().map(|(codec, count)| format!("{codec}={count}")).collect();
    (!codecs.is_empty()).then(|| codecs.join(","))
}

/// Formats the number of values and the first ones: `3:7,8,9`.
fn named<T, N: Display>(distinct: &Distinct<T>, number: impl Fn(&T) -> N) -> Option<String> {
    let count = distinct.values.len();
    let names: Vec<_> =
        distinct.values.iter().take(MAX_NAMED).map(|value| number(value).to_string()).collect();
    let more = if distinct.has_more { "+" } else { "" };
    let dots = if count > MAX_NAMED { ",..." } else { "" };
    (count > 0).then(|| format!("{count}{more}:{}{dots}", names.join(",")))
}

/// The kind of file with its state, such as `.deleted`.
fn kind_name(kind: &FileKind) -> String {
    format!("{}{}", kind.word, kind.state.suffix())
}

fn modified((seconds, nanoseconds): (i64, u32)) -> Option<String> {
    let time = jiff::Timestamp::new(seconds, i32::try_from(nanoseconds).ok()?).ok()?;
    Some(format!("{time:.9}"))
}

/// Escapes control characters, backslashes and invalid UTF-8.
fn escape(bytes: &[u8], out: &mut Vec<u8>) {
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '\t' => out.extend_from_slice(b"\\t"),
                '\n' => out.extend_from_slice(b"\\n"),
                '\r' => out.extend_from_slice(b"\\r"),
                '\\' => out.extend_from_slice(b"\\\\"),
                control if !is_printable(control) => {
                    out.extend_from_slice(format!("\\u{{{:x}}}", u32::from(control)).as_bytes());
                }
                other => out.extend_from_slice(other.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        for byte in chunk.invalid() {
            out.extend_from_slice(format!("\\x{byte:02x}").as_bytes());
        }
    }
}

/// A line of [`Form::Json`].
#[derive(Serialize)]
struct Line<'a> {
    path: Bytes<'a>,
    sha256: Option<String>,
    size: Option<u64>,
    mtime: Option<String>,
    kind: &'static str,
    state: &'static str,
    first_offset: Option<i64>,
    last_offset: Option<i64>,
    first_timestamp: Option<i64>,
    max_timestamp: Option<i64>,
    records: Option<u64>,
    control_records: Option<u64>,
    batches: Option<u64>,
    magics: Option<&'a std::collections::BTreeMap<u8, u64>>,
    codecs: Option<&'a std::collections::BTreeMap<&'static str, u64>>,
    producers: Option<usize>,
    producer_ids: Option<Vec<i64>>,
    epochs: Option<usize>,
    leader_epochs: Option<Vec<i32>>,
    tail: Option<&'static str>,
    damage: Option<DamageLine<'a>>,
    error: Option<&'a str>,
}

/// The member `damage` of a [`Line`].
#[derive(Serialize)]
struct DamageLine<'a> {
    places: u64,
    bytes: u64,
    first_position: u64,
    cause: &'a str,
}

fn json(entry: &Entry, out: &mut Vec<u8>) {
    let contents = entry.contents.as_ref();
    let offsets = contents.and_then(|contents| contents.offsets);
    let line = Line {
        path: Bytes::new(entry.path.as_os_str().as_bytes()),
        sha256: entry.sha256.map(hex::encode),
        size: size(entry),
        mtime: entry.modified.and_then(modified),
        kind: entry.kind.word,
        state: match entry.kind.state {
            FileState::Live => "live",
            other => other.suffix().trim_start_matches('.'),
        },
        first_offset: offsets.map(|(first, _)| first.0),
        last_offset: offsets.map(|(_, last)| last.0),
        first_timestamp: contents.and_then(|c| c.first_timestamp).map(|time| time.0),
        max_timestamp: contents.and_then(|c| c.max_timestamp).map(|time| time.0),
        records: contents.map(|c| c.records),
        control_records: contents.map(|c| c.control_records),
        batches: contents.map(Contents::batches),
        magics: contents.map(|c| &c.magics),
        codecs: contents.map(|c| &c.codecs),
        producers: contents.map(|c| c.producers.values.len()),
        producer_ids: contents.map(|c| c.producers.values.iter().take(MAX_NAMED).map(|id| id.0).collect()),
        epochs: contents.map(|c| c.epochs.values.len()),
        leader_epochs: contents.map(|c| c.epochs.values.iter().take(MAX_NAMED).map(|e| e.0).collect()),
        tail: contents.and_then(|c| c.tail.as_ref()).map(tail_name),
        damage: contents.and_then(|c| c.damage.as_ref()).map(|damage| DamageLine {
            places: damage.places,
            bytes: damage.bytes,
            first_position: damage.first.0,
            cause: &damage.cause,
        }),
        error: entry.error.as_deref(),
    };
    let mut bytes = escape_json(&serde_json::to_string(&line).unwrap_or_default()).into_bytes();
    out.append(&mut bytes);
    out.push(b'\n');
}
