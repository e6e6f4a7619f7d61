//! Renders the dump of a `.log` or a KRaft snapshot, entry by entry.
//!
//! A step depends only on the position at which it begins. So a dump can continue at any position where a step has
//! ended.

use std::io;

use crate::format::batch::{BatchError, Decoder, Limits};
use crate::log::batches::entries::{Entries, Resume, Step};
use crate::log::batches::scan::Tail;
use crate::storage::files::{ReadAt, memory};
use crate::units::Position;
use crate::units::printable::Printable;
use crate::view::dump::entry::{self, EntryFault, EntryInFile, EntryProblems, ShownParts, Tools};
use crate::view::dump::output::push_mark;

/// A dump that is being made.
#[derive(Debug)]
pub struct LogDump<F> {
    entries: Entries<F>,
    /// The file's name, without directories.
    name: String,
    shown: ShownParts,
    limits: Limits,
    decoder: Decoder,
    says_rest: bool,
    observed: EntryProblems,
    has_ended: bool,
}

impl<F: ReadAt + Clone> LogDump<F> {
    /// Begins at `position`, where an earlier step ended or the file starts. Only the first `len` bytes of `file` are
    /// dumped.
    pub fn new(file: F, len: u64, position: Position, name: &str, shown: ShownParts, limits: Limits) -> Self {
        Self {
            entries: Entries::new(file, len, position, limits),
            name: Printable(name).to_string(),
            shown,
            limits,
            decoder: Decoder::default(),
            says_rest: true,
            observed: EntryProblems::default(),
            has_ended: false,
        }
    }

    /// Prints nothing about bytes after the last batch, like Kafka if it reads only a part of the file.
    #[must_use]
    pub fn silent_about_rest(mut self) -> Self {
        self.says_rest = false;
        self
    }

    /// Returns the position at which the next step begins.
    pub const fn position(&self) -> Position {
        self.entries.position()
    }

    /// Returns the problems that were found so far.
    pub const fn observed(&self) -> &EntryProblems {
        &self.observed
    }

    /// Appends the lines of the next entry, or of the damage in its place. Returns false at the end, for which there
    /// may also be lines.
    ///
    /// # Errors
    /// If the file can't be read.
    pub fn step(&mut self, out: &mut Vec<u8>) -> io::Result<bool> {
        if self.has_ended {
            return Ok(false);
        }
        let (position, cause) = match self.entries.step()? {
            Step::Entry(entry) => {
                let position = entry.position;
                let Self { shown, limits, decoder, observed, .. } = self;
                let tools = &mut Tools { decoder, limits };
                let result = match entry.bytes {
                    Some(bytes) => {
                        let in_file = EntryInFile::whole(position.0, entry.head, bytes);
                        entry::push(&in_file, shown, tools, observed, out)
                    }
                    None => {
                        let (len, head) = (entry.len, entry.head.to_vec());
                        let magic = head.get(16).map_or(0, |magic| magic.cast_signed());
                        let checksum = self.entries.checksum(position, len, magic)?;
                        let in_file =
                            EntryInFile { position: position.0, len, head: &head, bytes: None, checksum };
                        entry::push(&in_file, shown, tools, observed, out)
                    }
                };
                memory::check(&mut self.decoder)?;
                match result {
                    Ok(()) => return Ok(true),
                    // The text of a dump is stable, unlike that of the error.
                    Err(EntryFault::Batch(BatchError::Magic { got })) => {
                        (position, format!("magic is {got}, known are 0, 1 and 2"))
                    }
                    Err(fault) => (position, fault.to_string()),
                }
            }
            Step::Short { len: 0, .. } => return Ok(self.end()),
            Step::Short { position, len } => return self.rest(position, len, out),
            Step::TooSmall { position, size } => (position, format!("an entry can't have {size} bytes")),
        };
        self.go_on(position, &cause, out)
    }

    /// Continues after damage at `position`, where Kafka's tool stops with an error.
    fn go_on(&mut self, position: Position, cause: &str, out: &mut Vec<u8>) -> io::Result<bool> {
        match self.entries.resume(position)? {
            Resume::At(next) => {
                let len = next.since(position);
                let text = format!(
                    "position {position}: {cause}; kafka-dump-log ends here, this goes on {len} bytes later, \
                     at position {next}"
                );
                push_mark(text, out);
                self.observed.is_damaged = true;
                Ok(true)
            }
            Resume::End(tail) => {
                let len = self.entries.len().saturating_sub(position.0);
                if let Tail::Zero(_) = tail {
                    push_mark(format_args!("position {position}: {len} bytes of zeros to the end"), out);
                } else {
                    let text =
                        format!("position {position}: {cause}; no batch follows in the last {len} bytes");
                    push_mark(text, out);
                    self.observed.is_damaged = true;
                }
                Ok(self.end())
            }
        }
    }

    /// Handles the rest of the file from `position` on, where Kafka's tool stops because no complete entry follows.
    fn rest(&mut self, position: Position, len: u64, out: &mut Vec<u8>) -> io::Result<bool> {
        if !self.says_rest {
            return Ok(self.end());
        }
        self.observed.is_damaged = true;
        let line = format!("Found {len} invalid bytes at the end of {}\n", self.name);
        out.extend_from_slice(line.as_bytes());
        let Resume::At(next) = self.entries.resume(position)? else { return Ok(self.end()) };
        let text = format!(
            "position {position}: the entry says that it is longer than the file; kafka-dump-log ends here, this goes on {} \
             bytes later, at position {next}",
            next.since(position)
        );
        push_mark(text, out);
        Ok(true)
    }

    fn end(&mut self) -> bool {
        self.has_ended = true;
        false
    }
}
