//! Renders the dump of a `.index` file: its entries, and those that don't match the log.
//!
//! Kafka compares an entry's offset with the last offset of the batch at its position. Only leaders of 4.0 or later
//! write that offset. So this dump applies the rules of [`index_check`](crate::log::batches::index_check). Unused slots
//! of a preallocated index are no entries.

use std::collections::BTreeMap;
use std::io;

use crate::format::batch::{Decoder, Limits};
use crate::format::index::{OFFSET_ENTRY_LEN, OffsetIndex, StoredOffsetEntry};
use crate::format::unchecked::{MessageHeader, UncheckedHeader};
use crate::log::batches::entries::{Entries, Entry, Step};
use crate::log::batches::index_check::{Verdict, judge_offset};
use crate::storage::files::ReadAt;
use crate::units::{Offset, Position};
use crate::view::dump::kind::{Base, stem};
use crate::view::dump::output::{DumpOutput, push_dumping, push_mark};
use crate::view::formats::json::push_integer;

/// An index file.
#[derive(Debug, Clone, Copy)]
pub struct IndexFile<'a> {
    /// The path as it is printed.
    pub path: &'a str,
    /// The name without directories.
    pub name: &'a str,
    /// The whole content.
    pub bytes: &'a [u8],
}

/// The log that belongs to an index.
#[derive(Debug, Clone)]
pub struct LogBeside<F> {
    /// The log file.
    pub file: F,
    /// The length of the log in bytes.
    pub len: u64,
    /// Limits the memory for one batch.
    pub limits: Limits,
}

/// What the dump of an index does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Prints the entries and compares them with the log.
    Print,
    /// Only compares the entries (`--verify-index-only`).
    Verify,
    /// Only checks what Kafka checks to decide whether the index must be rebuilt (`--index-sanity-check`).
    Sanity,
}

impl IndexFile<'_> {
    /// Returns the segment's base offset. Adds a line if Kafka's tool would not accept the name.
    pub(super) fn base(&self, out: &mut DumpOutput) -> Offset {
        let (base, note) = Base::of(self.name).resolve(self.name);
        if let Some(note) = note {
            push_mark(note, &mut out.text);
        }
        if base.is_none() {
            out.fault("offsets are counted from 0");
        }
        Offset(base.unwrap_or(0))
    }

    /// Adds a line that says that the log is missing.
    pub(super) fn no_log(&self, out: &mut DumpOutput) {
        let log = stem(self.name);
        out.fault(format_args!("there is no {log}.log beside it; entries are not compared with their log"));
    }
}

/// Dumps an offset index.
///
/// # Errors
/// If the log can't be read.
pub fn dump<F: ReadAt + Clone>(
    file: &IndexFile<'_>,
    log: Option<LogBeside<F>>,
    mode: Mode,
) -> io::Result<DumpOutput> {
    let mut out = DumpOutput::default();
    push_dumping(file.path, &mut out.text);
    let base = file.base(&mut out);
    if log.is_none() && mode != Mode::Sanity {
        file.no_log(&mut out);
    }
    let index = OffsetIndex::new(base, file.bytes);
    if index.stored().is_empty() {
        out.text.extend_from_slice(format!("{} is empty.\n", file.path).as_bytes());
        return Ok(out);
    }
    if mode == Mode::Sanity {
        let last = index.stored().last().map(StoredOffsetEntry::relative_offset);
        check_sanity(file, last, OFFSET_ENTRY_LEN, &mut out);
        return Ok(out);
    }
    let entries = stored_entries(&index);
    let mut check = log.map(Check::new);
    let mut mismatches = BTreeMap::new();
    for (number, (offset, position)) in entries.iter().enumerate() {
        let is_unused = number == 0 && entries.len() == 1 && (*offset, *position) == (base, 0);
        if let Some(check) = &mut check {
            let next = entries.get(number + 1).map(|(_, position)| *position);
            match check.compare(*offset, *position, next)? {
                Comparison::Right => {}
                Comparison::Mismatch(found) if !is_unused => {
                    mismatches.insert(*offset, found);
                }
                Comparison::Mismatch(_) => {}
                // Kafka's tool crashes at the unused slots of an index whose log is empty.
                Comparison::Nothing(_) if is_unused => break,
                Comparison::Nothing(cause) => out.fault(format_args!("position {position}: {cause}")),
            }
        }
        if mode == Mode::Print {
            push_entry(*offset, *position, &mut out.text);
        }
    }
    if !mismatches.is_empty() {
        out.report(format_args!("Mismatches in :{}", file.path));
    }
    for (offset, found) in mismatches.iter().rev() {
        out.report(format_args!("  Index offset: {offset}, log offset: {found}"));
    }
    Ok(out)
}

fn push_entry(offset: Offset, position: i32, out: &mut Vec<u8>) {
    out.extend_from_slice(b"offset: ");
    push_integer(offset.0, out);
    out.extend_from_slice(b" position: ");
    push_integer(position.into(), out);
    out.push(b'\n');
}

/// Returns the entries that Kafka prints. It stops at the first entry after the first one that has the base offset.
fn stored_entries(index: &OffsetIndex<'_>) -> Vec<(Offset, i32)> {
    let stored = index.stored().iter().enumerate();
    stored
        .take_while(|(number, entry)| *number == 0 || entry.relative_offset() != 0)
        .map(|(_, entry)| (index.base().plus(entry.relative_offset().into()), entry.position()))
        .collect()
}

/// Does Kafka's checks for both kinds of index: the offset of the last entry, and the length of the file.
pub(super) fn check_sanity(
    file: &IndexFile<'_>,
    last_relative_offset: Option<i32>,
    entry_len: usize,
    out: &mut DumpOutput,
) {
    let len = file.bytes.len();
    if last_relative_offset.is_some_and(|offset| offset < 0) {
        out.fault("the last entry's offset is below the base offset; a broker rebuilds this index");
    } else if !len.is_multiple_of(entry_len) {
        out.fault(format_args!("{len} bytes are no multiple of {entry_len}; a broker rebuilds this index"));
    } else {
        out.text.extend_from_slice(format!("{} passed sanity check.\n", file.path).as_bytes());
    }
}

/// The result of comparing an entry with the log.
enum Comparison {
    Right,
    /// The batch at this position has another last offset.
    Mismatch(Offset),
    /// There is no batch at this position, for this reason.
    Nothing(String),
}

/// Reads the log to check entries.
struct Check<F> {
    entries: Entries<F>,
    limits: Limits,
    decoder: Decoder,
}

impl<F: ReadAt + Clone> Check<F> {
    fn new(log: LogBeside<F>) -> Self {
        let LogBeside { file, len, limits } = log;
        let entries = Entries::new(file, len, Position(0), limits);
        Self { entries, limits, decoder: Decoder::default() }
    }

    fn compare(&mut self, offset: Offset, position: i32, next: Option<i32>) -> io::Result<Comparison> {
        let Ok(at) = u64::try_from(position) else {
            return Ok(Comparison::Nothing("the position is negative".to_owned()));
        };
        let len = self.entries.len();
        if at > len {
            return Ok(Comparison::Nothing(format!("the log ends before that, at {len}")));
        }
        // If positions are not in order, the next entry says nothing about this one.
        let bound = next.and_then(|next| u64::try_from(next).ok()).filter(|next| *next > at).unwrap_or(len);
        self.entries.seek(Position(at));
        let (mut found, mut before) = (None, None);
        while found.is_none() || self.entries.position().0 < bound {
            let position = self.entries.position();
            let header = match self.next_batch()? {
                Ok(header) => header,
                Err(cause) => return Ok(found.map_or(Comparison::Nothing(cause), Comparison::Mismatch)),
            };
            let last = Offset(header.last_offset());
            let first = match (&header, before) {
                _ if last <= offset => last,
                (UncheckedHeader::Batch(batch), _) => Offset(batch.base_offset),
                (UncheckedHeader::Message(_), Some(before)) => Offset::next(before),
                (UncheckedHeader::Message(message), None) => {
                    self.first_of_set(position, message)?.unwrap_or(last)
                }
            };
            match judge_offset(offset, first, last) {
                Verdict::Right => return Ok(Comparison::Right),
                Verdict::Wrong => return Ok(Comparison::Mismatch(found.unwrap_or(last))),
                Verdict::Undecided => (found, before) = (found.or(Some(last)), Some(last)),
            }
        }
        Ok(found.map_or(Comparison::Right, Comparison::Mismatch))
    }

    /// Returns the header of the next batch, or the reason why there is none.
    fn next_batch(&mut self) -> io::Result<Result<UncheckedHeader, String>> {
        Ok(match self.entries.step_over()? {
            Step::Entry(entry) => UncheckedHeader::read(entry.head)
                .ok_or_else(|| "the log ends within the header of a batch".to_owned()),
            Step::Short { .. } => Err("no whole batch is there".to_owned()),
            Step::TooSmall { size, .. } => {
                Err(format!("no batch is there: an entry can't have {size} bytes"))
            }
        })
    }

    /// Returns the first offset of the compressed message set at `position`.
    fn first_of_set(&mut self, position: Position, message: &MessageHeader) -> io::Result<Option<Offset>> {
        let after = self.entries.position();
        self.entries.seek(position);
        let Step::Entry(Entry { bytes: Some(bytes), .. }) = self.entries.step()? else { return Ok(None) };
        let messages = message.messages(bytes, &mut self.decoder, &self.limits);
        let first = messages.ok().and_then(|mut messages| messages.next()?.ok());
        let first = first.map(|message| Offset(message.offset));
        self.entries.seek(after);
        Ok(first)
    }
}
