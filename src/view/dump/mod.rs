//! Renders files of a partition as text. The output equals that of kafka-dump-log 4.4.0, byte for byte.
//!
//! Kafka's tool stops at damaged data. Here, a line that begins with `topicfs: ` says what is wrong and
//! where, and the dump goes on. `docs/dump.md` lists all differences from Kafka's tool, with reasons.
//!
//! | module | content |
//! |---|---|
//! | [`kind`] | recognises the kind of a file by its name |
//! | [`log`] | `.log` and `.checkpoint`, step by step |
//! | [`entry`] | the lines of one batch and its records |
//! | [`mod@file`], [`measured`] | the dump as a virtual file with a size; the same for logs, which may be large |
//! | [`control`] | the content of control records |
//! | `decoded` | keys and values of internal topics |
//! | [`java`], [`json`] | text as Java prints it, values as Kafka's JSON |
//! | [`index`], [`time_index`] | `.index` and `.timeindex`, compared with their log |
//! | [`small`] | `.txnindex` and `.snapshot` |
//! | [`text_files`] | checkpoints, `partition.metadata`, `quorum-state`, `meta.properties` |

pub mod control;
pub(crate) mod decoded;
pub mod entry;
pub mod file;
pub mod index;
pub mod java;
pub mod json;
pub mod kind;
pub mod log;
pub mod measured;
pub mod small;
pub mod text_files;
pub mod time_index;

use std::io;

use crate::format::batch::{Batch, Limits};
use crate::format::index::OffsetIndex;
use crate::log::segment::beside::SiblingFiles;
use crate::units::printable::Printable;
use crate::units::{Offset, Position};
use entry::{EntryInFile, EntryProblems, Level, ShownParts, Tools};
use index::{IndexFile, LogBeside, Mode};
use kind::Kind;

/// The beginning of lines that are not from Kafka's tool.
pub const MARK: &str = "topicfs: ";

/// The dump of a small file, and the problems found in it.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DumpOutput {
    /// The lines that Kafka prints on standard output, and our own ones.
    pub text: Vec<u8>,
    /// The lines that Kafka prints on standard error, without its false alarms.
    pub reports: Vec<u8>,
    /// Whether any problem was found.
    pub is_damaged: bool,
}

impl DumpOutput {
    /// Adds a line of our own about a problem.
    pub(super) fn fault(&mut self, text: impl std::fmt::Display) {
        push_mark(text, &mut self.text);
        self.is_damaged = true;
    }

    /// Adds a line like Kafka prints it on standard error.
    pub(super) fn report(&mut self, text: impl std::fmt::Display) {
        self.reports.extend_from_slice(format!("{text}\n").as_bytes());
        self.is_damaged = true;
    }
}

/// Appends a line that begins with [`MARK`]. If the line before it is incomplete, ends it first.
pub(super) fn push_mark(text: impl std::fmt::Display, out: &mut Vec<u8>) {
    if out.last().is_some_and(|byte| *byte != b'\n') {
        out.push(b'\n');
    }
    out.extend_from_slice(format!("{MARK}{text}\n").as_bytes());
}

/// Appends the first line of each dump.
pub fn push_dumping(path: &str, out: &mut Vec<u8>) {
    out.extend_from_slice(format!("Dumping {}\n", Printable(path)).as_bytes());
}

pub(super) use crate::view::jsonl::push_integer;

/// Appends the lines of a batch at `position` of its segment. Its checksum must have been verified.
pub fn push_sound(batch: &Batch<'_>, position: Position, tools: &mut Tools<'_>, out: &mut Vec<u8>) {
    let Batch { bytes, header } = *batch;
    let in_file = EntryInFile {
        position: position.0,
        len: bytes.len() as u64,
        head: bytes,
        bytes: Some(bytes),
        checksum: header.crc,
    };
    let shown = ShownParts::all(Level::Contents);
    if let Err(fault) = entry::push(&in_file, &shown, tools, &mut EntryProblems::default(), out) {
        push_mark(format_args!("position {position}: {fault}"), out);
    }
}

/// Dumps a file that is neither a log nor a KRaft snapshot.
///
/// # Errors
/// If the file is an index, and the log of its segment can't be read.
pub fn whole(
    kind: Kind,
    file: &IndexFile<'_>,
    beside: &SiblingFiles,
    mode: Mode,
    limits: Limits,
) -> io::Result<DumpOutput> {
    let log = beside.log.clone().map(|(file, len)| LogBeside { file, len, limits });
    match kind {
        Kind::OffsetIndex => index::dump(file, log, mode),
        Kind::TimeIndex => {
            let offsets = beside.index.as_deref().map(|bytes| OffsetIndex::new(Offset(0), bytes).stored());
            time_index::dump(file, offsets, log, mode)
        }
        Kind::TxnIndex => Ok(small::txn_index(file.path, file.bytes)),
        Kind::Snapshot => Ok(small::producer_snapshot(file.path, file.bytes)),
        _ => Ok(text_files::dump(file.path, kind, file.bytes)),
    }
}
