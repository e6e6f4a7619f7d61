//! Describes the segments of a run before its commit, so that another process can adopt them without reading them.
//!
//! The journal only saves time. A segment without an entry is adopted by its name, and a small run writes no journal at all.

use std::collections::HashMap;
use std::io;
use std::time::Instant;

use serde::{Deserialize, Serialize};

use crate::archive::backup::inventory::SavedSegment;
use crate::archive::backup::store::{Store, or_damage};
use crate::archive::backup::topics::Log;
use crate::log::LogError;
use crate::units::{Offset, ProducerId, Timestamp};
use crate::write::append::now;

/// A file is written when the new segments have an eighth of the size of all before them, within these bounds.
const MIN_BYTES: u64 = 16 << 20;
const MAX_BYTES: u64 = 1 << 30;

/// By the name of their partition's directory.
pub(super) type Entries = HashMap<String, Vec<Entry>>;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) segment: SavedSegment,
    /// The transactions that are open at the end of this segment.
    pub(super) open_transactions: Option<Vec<(ProducerId, Offset)>>,
    /// When the log's first record was read, and the origin of its records. `None` if the log has records of earlier runs.
    pub(super) begun: Option<(Timestamp, u64)>,
}

/// The entries that are not written yet.
#[derive(Debug, Default)]
pub(super) struct Journal {
    entries: Entries,
    /// The sizes of their segments, and of those that earlier files describe.
    new_bytes: u64,
    written_bytes: u64,
}

impl Entry {
    /// `log` ends with the segment.
    pub(super) fn new(segment: SavedSegment, log: &Log, begun: Option<(Instant, u64)>) -> Self {
        let time_of = |begun: Instant| {
            now().0.saturating_sub(i64::try_from(begun.elapsed().as_millis()).unwrap_or(i64::MAX))
        };
        let begun = begun.map(|(begun, origin)| (Timestamp(time_of(begun)), origin));
        Self { segment, open_transactions: log.open_transactions.clone(), begun }
    }
}

impl Journal {
    /// Returns whether a file is due.
    pub(super) fn add(&mut self, partition: &str, entry: Entry) -> bool {
        self.new_bytes += entry.segment.bytes;
        self.entries.entry(partition.to_owned()).or_default().push(entry);
        self.new_bytes >= (self.written_bytes / 8).clamp(MIN_BYTES, MAX_BYTES)
    }

    /// Returns the next file, which is a zstd frame with a checksum. `None` if there is no entry.
    pub(super) fn take(&mut self) -> io::Result<Option<Vec<u8>>> {
        if self.entries.is_empty() {
            return Ok(None);
        }
        self.written_bytes += std::mem::take(&mut self.new_bytes);
        let mut compressor = zstd::bulk::Compressor::new(zstd::DEFAULT_COMPRESSION_LEVEL)?;
        compressor.include_checksum(true)?;
        compressor.compress(&serde_json::to_vec(&std::mem::take(&mut self.entries))?).map(Some)
    }
}

/// A corrupt file has no entries.
pub(super) fn read(store: &Store, path: &str) -> Result<Entries, LogError> {
    let bytes = or_damage(store.get(path))?.ok().flatten().unwrap_or_default();
    let json = zstd::decode_all(&bytes[..]).unwrap_or_default();
    Ok(serde_json::from_slice(&json).unwrap_or_default())
}
