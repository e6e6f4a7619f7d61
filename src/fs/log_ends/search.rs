//! Finds an end of a log that has all that `tail` prints.
//!
//! An offset may have no record, and a record any number of lines. So the lines are counted in the file that `tail` will read.

use crate::caller::Caller;
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::log_ends::options::TailOptions;
use crate::fs::mounted::Fs;
use crate::fs::names::node::{Item, Node, PartitionKey, Records, RecordsKind};
use crate::fs::open_files::handles::Content;
use crate::fs::{gaps, renewal};
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::CHEAP_BYTES;

/// Each attempt goes back this many times as far as the one before.
const GROWTH: u64 = 4;
/// Up to this number, each wanted record is assumed to have a transaction marker of its own.
const MAX_MARKERS: u64 = 64;
const PIECE_BYTES: usize = 1 << 20;
/// GNU `tail -c` reads a file that is no larger than a block from its start, which with `-F` means the whole log.
const BLOCK_BYTES: u64 = 512 << 10;

/// A partition's log, wherever it begins now.
#[derive(Debug, Clone, Copy)]
pub(super) struct Log<'a> {
    pub(super) fs: &'a Fs,
    pub(super) key: &'a PartitionKey,
    pub(super) format: Format,
}

/// A file that grows with the log.
pub(super) struct End {
    pub(super) node: Node,
    pub(super) content: Content,
    is_whole: bool,
}

impl Log<'_> {
    pub(super) fn end_for(
        self,
        call: &Call<'_>,
        mut options: TailOptions,
        caller: &Caller,
    ) -> Result<End, FsError> {
        if options.reopens && options.bytes > 0 {
            options.bytes = options.bytes.max(BLOCK_BYTES);
        }
        let mut offsets = first_guess(options);
        call.retry_if_source_changed(|| {
            loop {
                let end = self.last_offsets(call, offsets)?;
                if end.is_whole || self.has_enough(call, &end.content, options, caller)? {
                    return Ok(end);
                }
                offsets = offsets.saturating_mul(GROWTH);
            }
        })
    }

    pub(super) fn whole(self, call: &Call<'_>) -> Result<End, FsError> {
        call.retry_if_source_changed(|| self.last_offsets(call, u64::MAX))
    }

    fn last_offsets(self, call: &Call<'_>, count: u64) -> Result<End, FsError> {
        let snapshot = call.snapshot(self.key)?;
        let log_start = snapshot.start()?;
        let start = match i64::try_from(count) {
            Ok(count) if !needs_whole_scan(&snapshot)? => snapshot.end()?.plus(-count).max(log_start),
            _ => log_start,
        };
        let generation = snapshot.generation()?;
        let records = Records { kind: RecordsKind::Log, format: self.format, start, end: None, generation };
        let node = Node::Of(self.key.clone(), Item::Records(records));
        if gaps::compare_uploads(call, &node)? {
            call.look_again();
            return self.last_offsets(call, count);
        }
        renewal::settle_lost_records(self.fs, call, &node)?;
        let file = self.fs.contents.record_file(call, &self.fs.open_files.handles, self.key, &records)?;
        Ok(End { node, content: Content::RecordFile(file, Vec::new()), is_whole: start == log_start })
    }

    /// One more newline than lines proves where the first of them begins.
    fn has_enough(
        self,
        call: &Call<'_>,
        content: &Content,
        options: TailOptions,
        caller: &Caller,
    ) -> Result<bool, FsError> {
        let header_len = self.format.header().len() as u64;
        let mut len = 0;
        let mut newlines = 0;
        while len <= options.bytes || options.lines > 0 && newlines <= options.lines {
            if !caller.is_waiting() {
                return Err(FsError::Abandoned);
            }
            let read = content.read(call, header_len + len, PIECE_BYTES)?;
            if read.is_empty() {
                return Ok(false);
            }
            len += read.len() as u64;
            newlines +=
                read.iter().map(|piece| memchr::memchr_iter(b'\n', piece).count() as u64).sum::<u64>();
        }
        Ok(true)
    }
}

/// Returns a number of offsets that usually has enough lines. `tail */log` pays a round trip for each partition in which it hasn't.
fn first_guess(options: TailOptions) -> u64 {
    let records = options.lines.saturating_add(1);
    records.saturating_add(records.min(MAX_MARKERS).max(records / 4))
}

/// Whether only a scan of the whole log finds its end. A measurement costs little more, obeys `max_read_rate`, and is saved.
fn needs_whole_scan(snapshot: &Snapshot) -> Result<bool, FsError> {
    Ok(match &snapshot.segments()?[..] {
        [only] if !only.is_fetched() && !only.has_listed_index() => only.end_within(CHEAP_BYTES)?.is_none(),
        _ => false,
    })
}
