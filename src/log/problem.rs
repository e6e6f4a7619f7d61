//! Problems with a source: their kinds, and where in a file they are.
//!
//! For each kind, `docs/verify.md` says what a broker does and what to do about it.

use std::path::{Path, PathBuf};

use crate::format::batch::BatchError;
use crate::log::batches::scan::{Damage, Fault};
use crate::units::printable::Printable;
use crate::units::{Offset, Position};

/// How serious a kind of problem is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Severity {
    /// Records are lost or hidden, or a broker would refuse, repair or misread something.
    Problem,
    /// Nothing is wrong, but it is worth knowing.
    Note,
}

impl Severity {
    /// The word for it in reports.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Problem => "problem",
            Self::Note => "note",
        }
    }
}

/// Declares all kinds, each with its word in reports, its severity and its meaning.
macro_rules! kinds {
    ($($variant:ident = $name:literal, $severity:ident, $meaning:literal;)+) => {
        /// The kinds of problems and notes.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Kind {
            $(#[doc = $meaning] $variant,)+
        }

        impl Kind {
            /// All kinds.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// The word for this kind in reports.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }

            /// How serious this kind is.
            pub const fn severity(self) -> Severity {
                match self {
                    $(Self::$variant => Severity::$severity,)+
                }
            }
        }
    };
}

kinds! {
    Damaged = "damaged", Problem, "Bytes of a log that belong to no valid batch.";
    UnknownFormat = "unknown-format", Problem, "A batch with a magic or codec that no release up to 4.4 writes.";
    TooLarge = "too-large", Problem, "A file or batch that exceeds the limits for reading.";
    Misplaced = "misplaced", Problem, "A batch with a valid checksum whose offsets don't fit its place.";
    Overlap = "overlap", Problem, "Batches past a segment's end that have offsets of the next segment.";
    TornTail = "torn-tail", Problem, "A log ends within a batch.";
    Zeros = "zeros", Problem, "Zeros at the end of a log that is not written to any more.";
    BadRecords = "bad-records", Problem, "A batch with a valid checksum whose records can't all be read.";
    LostEnd = "lost-end", Problem, "A log ends before batches that its index knows, or has lost all of its records.";
    LostMarker = "lost-marker", Problem, "A valid batch that is left out, since the marker of its transaction may be lost.";
    Hole = "hole", Problem, "Offsets are missing, and nothing shows that compaction removed them.";
    Name = "name", Problem, "A file name that a broker misreads, or at which it fails.";
    Index = "index", Problem, "Entries of an offset index that mislead look-ups.";
    TimeIndex = "time-index", Problem, "Entries of a time index that mislead look-ups.";
    TxnIndex = "txn-index", Problem, "A transaction index that contradicts the markers in the log.";
    Snapshot = "snapshot", Problem, "A producer snapshot that can't be read, or belongs to another log.";
    Epochs = "epochs", Problem, "Leader epochs that decrease, or on which checkpoint and batches disagree.";
    Checkpoint = "checkpoint", Problem, "An offset checkpoint that can't be read or doesn't fit the log.";
    Metadata = "metadata", Problem, "A small file of a partition, data directory or quorum that can't be read.";
    Packed = "packed", Problem, "A compressed segment that can't be unpacked completely.";
    Unreadable = "unreadable", Problem, "A file or directory that the operating system can't read.";
    Refused = "refused", Problem, "A line that was written to an append file but is not in the log.";
    More = "more", Problem, "One partition has too many problems, so the rest is only counted.";
    ZeroTail = "zero-tail", Note, "Zeros at the end of an active log: preallocated, or lost at a power failure.";
    MaxTimestamp = "max-timestamp", Note, "A batch whose largest timestamp is not that of its records.";
    Gap = "gap", Note, "Offsets are missing, and it is unknown whether compaction removed them.";
    Leftover = "leftover", Note, "A file that a broker removes, or finishes with, when it starts.";
    Copy = "copy", Note, "A segment that isn't shown, because another copy of it is.";
    Unread = "unread", Note, "Data that was not read yet and may be corrupt.";
    Missing = "missing", Note, "A file is missing that a broker rebuilds or doesn't need.";
    Preallocated = "preallocated", Note, "Zeros at the end of a sealed segment's index.";
    Overflow = "overflow", Note, "Offsets more than 2^31-1 above the segment's base offset. A broker splits such a segment.";
    Cluster = "cluster", Note, "Data directories of different clusters.";
    Foreign = "foreign", Note, "A file or directory that doesn't belong in a data directory. It is not read.";
    Unfinished = "unfinished", Problem, "The output of a salvage or a copy that has not finished.";
    Remark = "remark", Note, "A warning about input that was appended, or about a key that was looked up.";
    Advice = "advice", Note, "The path in a mount that shows the valid records of a partition with a fault.";
    NotText = "not-text", Note, "A record that makes a `.csv` or `.tsv` file unreadable for databases.";
    NotDecoded = "not-decoded", Note, "Keys or values that name a schema, but are not shown as JSON.";
    Backup = "backup", Problem, "A file of a backup that is missing or was changed.";
}

impl Kind {
    /// The kind of problem for an entry that is no sound batch in its place.
    pub const fn of_fault(fault: &Fault) -> Self {
        match fault {
            Fault::Batch(BatchError::Magic { got: 3.. } | BatchError::Codec { .. }) => Self::UnknownFormat,
            Fault::TooLarge { .. } => Self::TooLarge,
            // The batch continues the offsets of this segment, but they belong to the next one.
            Fault::Order { first, expected, below, .. } if first.0 == expected.0 && first.0 >= below.0 => {
                Self::Overlap
            }
            Fault::Order { .. } | Fault::OutOfPlace { .. } | Fault::Swapped { .. } => Self::Misplaced,
            _ => Self::Damaged,
        }
    }

    /// The kind of problem for a batch with a right checksum whose records can't be read.
    pub const fn of_records(error: &BatchError) -> Self {
        match error {
            BatchError::DecodedLimit { .. } => Self::TooLarge,
            BatchError::NoMemory { .. } => Self::Unreadable,
            _ => Self::BadRecords,
        }
    }
}

/// A problem at one place in a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The file or directory.
    pub file: PathBuf,
    /// The first affected byte.
    pub position: Position,
    /// The number of affected bytes; 0 if something is missing.
    pub len: u64,
    /// The offset that is affected, or was expected there.
    pub offset: Option<Offset>,
    /// The kind of problem.
    pub kind: Kind,
    /// Describes the problem, with expected and found values.
    pub cause: String,
}

impl Problem {
    /// A problem with a whole file.
    pub fn of_file(file: &Path, kind: Kind, cause: impl Into<String>) -> Self {
        let (file, cause) = (file.to_owned(), cause.into());
        Self { file, position: Position(0), len: 0, offset: None, kind, cause }
    }

    /// Creates the problem of a file or directory that can't be read.
    pub(crate) fn unreadable(file: &Path, error: &impl ToString) -> Self {
        Self::of_file(file, Kind::Unreadable, error.to_string())
    }

    /// A problem with damaged bytes in a log.
    pub fn of_damage(file: &Path, damage: &Damage, kind: Kind) -> Self {
        // If two batches have changed places, report both.
        let position = match damage.fault {
            Fault::Swapped { front, .. } => front,
            _ => damage.position,
        };
        Self {
            file: file.to_owned(),
            position,
            len: damage.position.plus(damage.len).since(position),
            offset: Some(damage.expected),
            kind,
            cause: damage.fault.to_string(),
        }
    }

    /// Sets the place to `len` bytes at `position`.
    pub fn at(self, position: Position, len: u64) -> Self {
        Self { position, len, ..self }
    }

    /// Sets the affected offset.
    pub fn about(self, offset: Offset) -> Self {
        Self { offset: Some(offset), ..self }
    }

    /// One line with tabs between its fields: `name` as the file's name, position, length, offset, kind and cause.
    pub fn line(&self, name: &str) -> String {
        let Self { position, len, kind, .. } = self;
        let offset = self.offset.map_or_else(|| "-".to_owned(), |offset| offset.to_string());
        // Names and values come from the source, so they may have control characters.
        let (name, cause, kind) = (Printable(name), Printable(&self.cause), kind.name());
        format!("{name}\tposition {position}\tlength {len}\toffset {offset}\t{kind}\t{cause}\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_have_different_words() {
        let names: std::collections::HashSet<_> = Kind::ALL.iter().map(|kind| kind.name()).collect();
        assert_eq!(names.len(), Kind::ALL.len());
    }

    #[test]
    fn line_feeds_in_names_and_causes_are_escaped() {
        let problem = Problem::of_file(Path::new("x"), Kind::Name, "got \"a\tb\nc\"").about(Offset(7));
        let line = problem.line("two\nlines");
        assert_eq!(line, "two\\nlines\tposition 0\tlength 0\toffset 7\tname\tgot \"a\\tb\\nc\"\n");
    }
}
