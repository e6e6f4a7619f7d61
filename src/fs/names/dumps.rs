//! `dump/`: a partition's files as text, in the format of kafka-dump-log.
//!
//! `X.log` shows batches, records, keys and values, and `X.log.batches` shows batches only. Files that kafka-dump-log
//! can't read are not listed.

use std::ffi::{OsStr, OsString};

use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::node::{DumpOf, Item, Node, PartitionKey};
use crate::fs::names::source_files;
use crate::log::segment::beside::WholeFile;
use crate::storage::files::FileId;
use crate::view::dump::entry::Level;
use crate::view::dump::kind::Kind;

/// The suffix for a dump that shows only batches.
const BATCHES: &str = ".batches";

/// Returns the node for a name in `dump`.
pub(super) fn child(call: &Call<'_>, key: &PartitionKey, name: &str) -> Result<Node, FsError> {
    let (name, level) = match name.strip_suffix(BATCHES) {
        Some(log) if Kind::of(log).is_some_and(Kind::is_log) => (log, Level::Batches),
        _ => (name, Level::Contents),
    };
    let kind = Kind::of(name).ok_or(FsError::NotFound)?;
    let (path, meta) = source_files::find(call, key, OsStr::new(name))?;
    let id = meta.id;
    let stamp =
        if kind.is_log() { call.partition(key)?.generation()? } else { whole_file(path, id, kind).stamp() };
    Ok(Node::Of(key.clone(), Item::Dump(DumpOf { name: name.into(), id, level, stamp })))
}

/// Whether a new look-up would return the same dump.
pub(super) fn is_current(call: &Call<'_>, key: &PartitionKey, dump: &DumpOf) -> Result<bool, FsError> {
    let name = dump.name.to_str().ok_or(FsError::NotFound)?;
    let suffix = if dump.level == Level::Batches { BATCHES } else { "" };
    let current = child(call, key, &format!("{name}{suffix}"))?;
    let Node::Of(_, Item::Dump(current)) = current else { return Ok(false) };
    // An index is dumped at once, while the log beside it may grow at any time. So only the index file itself has
    // to be the same.
    let is_log = Kind::of(name).is_some_and(Kind::is_log);
    Ok(if is_log { current == *dump } else { current.id == dump.id })
}

/// Returns the names in `dump`.
pub(super) fn names(call: &Call<'_>, key: &PartitionKey) -> Result<Vec<(OsString, Node)>, FsError> {
    let mut names = Vec::new();
    for file in source_files::names(call, key)?.iter().filter_map(|name| name.to_str()) {
        for name in [file.to_owned(), format!("{file}{BATCHES}")] {
            if let Ok(child) = child(call, key, &name) {
                names.push((name.into(), child));
            }
        }
    }
    Ok(names)
}

pub(crate) fn whole_file(path: std::path::PathBuf, id: FileId, kind: Kind) -> WholeFile {
    let is_index = matches!(kind, Kind::OffsetIndex | Kind::TimeIndex);
    WholeFile { path, id, is_index }
}
