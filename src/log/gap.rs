//! A place at which an answer lacks records, or may differ from Kafka's.

mod deletions;
mod warnings;

use std::fmt;
use std::ops::Range;
use std::path::Path;

use crate::log::problem::{Kind, Problem, Severity};
use crate::units::Offset;
pub(crate) use deletions::Deletions;
pub(crate) use warnings::{HeldWarnings, Warnings};

/// A place at which an answer lacks records, or may differ from Kafka's. Its text names the place and the cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gap {
    cause: Cause,
    pub(crate) problem: Problem,
    /// The offset behind the gap. The problem has its first one.
    end: Option<Offset>,
    /// Whether it was logged when it was found, as by opening an archive.
    pub(crate) is_logged: bool,
}

/// The reason for a [`Gap`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    /// Bytes of a segment can't be read as records.
    Damage,
    /// Other files prove that the log had records which no segment has.
    Lost,
    /// An archive is cut or damaged, so any file may be missing.
    CutArchive,
    /// A file can't be read, or a broker doesn't send the records.
    Unreadable,
    /// Retention has deleted the records before their turn.
    Deleted,
    /// The search for the records of a time range has ended before the log, although records arrive later than it has reached.
    LateRecords,
    /// The files don't tell which of several copies Kafka would serve.
    UnknownReplica,
    /// The source holds only some partitions of the topic, as a broker of a cluster does.
    AbsentPartition,
    /// The log doesn't have the offset that was asked for, as after retention.
    OutOfRange,
    /// Another copy of the partition has records that Kafka would not serve.
    OtherReplica,
    /// Nothing tells whether missing offsets matter. For example, compaction may have removed them.
    Unexplained,
}

impl Gap {
    pub(crate) const fn new(cause: Cause, problem: Problem) -> Self {
        Self { cause, problem, end: None, is_logged: matches!(cause, Cause::CutArchive) }
    }

    /// Creates a gap that `verify` has no kind of problem for.
    pub(crate) fn at(place: &Path, cause: Cause, text: impl Into<String>) -> Self {
        let kind = match cause {
            Cause::Unreadable => Kind::Unreadable,
            Cause::UnknownReplica | Cause::OtherReplica => Kind::Copy,
            _ => Kind::Gap,
        };
        Self::new(cause, Problem::of_file(place, kind, text))
    }

    /// Returns the gap of damaged bytes; `None` for a mere note.
    pub(crate) fn of_damage(problem: Problem) -> Option<Self> {
        (problem.kind.severity() == Severity::Problem).then(|| Self::new(Cause::Damage, problem))
    }

    pub(crate) fn with_offsets(self, offsets: Range<Offset>) -> Self {
        Self { problem: self.problem.about(offsets.start), end: Some(offsets.end), ..self }
    }

    pub(crate) fn ending_at(self, end: Offset) -> Self {
        Self { end: Some(end), ..self }
    }

    /// Whether it is an incomplete batch behind which the log has nothing.
    pub(crate) fn is_torn_end(&self) -> bool {
        self.problem.kind == Kind::TornTail && self.end.is_none()
    }

    /// Returns the reason.
    pub const fn cause(&self) -> Cause {
        self.cause
    }

    /// Returns the file or directory, or the address of a partition in a cluster.
    pub fn place(&self) -> &Path {
        &self.problem.file
    }

    /// Returns the offsets, if both ends are known.
    pub fn offsets(&self) -> Option<Range<i64>> {
        Some(self.problem.offset?.0..self.end?.0)
    }

    /// Returns the offsets, if retention has deleted them before their turn.
    pub(crate) fn deleted_offsets(&self) -> Option<Range<Offset>> {
        (self.cause == Cause::Deleted).then_some(self.problem.offset?..self.end?)
    }

    /// Whether the answer can't be trusted. The other gaps are warnings.
    pub const fn is_fault(&self) -> bool {
        !matches!(self.cause, Cause::OtherReplica | Cause::Unexplained)
    }

    /// Whether the source is sound, and only lacks what the user has asked for.
    pub(crate) const fn is_of_request(&self) -> bool {
        matches!(self.cause, Cause::AbsentPartition | Cause::OutOfRange)
    }

    /// Whether the gap may have one of these offsets.
    pub(crate) fn touches(&self, offsets: &Range<Offset>) -> bool {
        !offsets.is_empty()
            && self.problem.offset.is_none_or(|start| start < offsets.end)
            && self.end.is_none_or(|end| end > offsets.start)
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Problem { file, position, len, kind, cause, .. } = &self.problem;
        let file = file.display();
        match self.cause {
            Cause::Damage => {
                write!(f, "{file}, {len} bytes at position {position}: {}: {cause}", kind.name())
            }
            _ => write!(f, "{file}: {cause}"),
        }
    }
}

impl Warnings {
    /// Logs a gap once.
    pub(crate) fn add(&self, gap: &Gap) {
        if !gap.is_logged {
            self.once(gap.to_string(), |text| tracing::warn!("{text}"));
        }
    }
}
