//! The records that a stream has, and the form that it gives them.

use crate::jobs::splits::Split;
use crate::opened::selected::SelectedFile;
use crate::query::columns::Types;
use crate::query::condition::Condition;
use crate::reader::bounds::Bounds;

#[derive(Clone, Copy)]
pub(crate) struct Request<'a> {
    /// Files of records.
    pub(crate) files: &'a [SelectedFile],
    pub(crate) bounds: &'a Bounds,
    pub(crate) condition: &'a Condition,
    pub(crate) start: Start,
    /// The most records of each file.
    pub(crate) limit: u64,
    /// Whether the records have no text, since only their number is wanted.
    pub(crate) only_counts: bool,
    /// Returns the files that patterns match since the last call. It is called while the stream follows.
    pub(crate) new_files: &'a (dyn Fn() -> Vec<SelectedFile> + Sync),
    /// Whether the files that grow are read without an end.
    pub(crate) follows: bool,
    /// Whether a format of whole batches has those of aborted transactions, as the file `log` has.
    pub(crate) keeps_aborted_batches: bool,
    /// With these, the output is rows for an Arrow stream.
    pub(crate) types: Option<&'a Types>,
    /// The split that `files` and `bounds` stand for.
    pub(crate) split: Option<&'a Split>,
    pub(crate) on_fault: &'a (dyn Fn(&str) + Sync),
}

/// The first of the chosen records in each file.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Start {
    After(u64),
    Last(u64),
    /// Like `Last`, but only among the newest records.
    LastNearby(u64),
}

impl Request<'_> {
    /// Whether the reader is a program, which has no use for the records behind a fault.
    pub(super) const fn is_for_program(&self) -> bool {
        self.types.is_some() || self.split.is_some()
    }
}
