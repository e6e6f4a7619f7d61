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
//! | `output` | the result of a dump, and our own lines in it |
//! | [`control`] | the content of control records |
//! | `decoded` | keys and values of internal topics |
//! | [`index`], [`time_index`] | `.index` and `.timeindex`, compared with their log |
//! | [`small`] | `.txnindex` and `.snapshot` |
//! | [`text_files`] | checkpoints, `partition.metadata`, `quorum-state`, `meta.properties` |
//!
//! A dump shows what an entry says, right or not, as Kafka's tool does. So it reads with `log::batches::entries` and
//! `format::unchecked`, and not with the scanner.

pub mod control;
mod decoded;
pub mod entry;
pub mod file;
pub mod index;
pub mod kind;
pub mod log;
pub mod measured;
mod output;
pub mod small;
pub mod text_files;
pub mod time_index;

#[cfg(feature = "internals")]
pub use output::MARK;
pub use output::{DumpOutput, push_dumping};

use std::io;

use crate::format::batch::{Batch, Limits};
use crate::format::index::OffsetIndex;
use crate::log::segment::beside::SiblingFiles;
use crate::units::{Offset, Position};
use crate::view::dump::output::push_mark;
use entry::{EntryInFile, EntryProblems, Level, ShownParts, Tools};
use index::{IndexFile, LogBeside, Mode};
use kind::Kind;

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
