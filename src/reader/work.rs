//! The work that a caller does with each batch.

use crate::format::batch::Batch;
use crate::log::LogError;
use crate::units::{Offset, Position};
use crate::view::caches::shared::Workspace;
use crate::view::formats::format::Format;
use crate::view::records::visible::{BatchDamage, BatchReader, Visible};

/// Turns the batches of a turn into one output. Several threads call it at once, each for another turn.
pub(crate) trait Work: Sync {
    type Output: Send;

    /// The word for the work in messages, such as "searched".
    const DONE: &'static str;
    /// The format whose schemas the work needs.
    const SCHEMAS: Option<Format> = None;

    fn order(&self) -> Order;

    /// Whether the caller needs `Turn::lacks_offsets` or `Turn::stored_records`. For a compressed message set, they cost a second decompression.
    fn looks_for_compaction(&self) -> bool {
        false
    }

    /// Begins a turn. `partitions` is the number of those that share the round.
    fn begin(&self, partitions: usize) -> Self::Output;

    /// Adds a batch to the output, and returns the damage of its records. An error ends the partition.
    fn add(&self, batch: InBatch<'_>, output: &mut Self::Output) -> Result<Option<BatchDamage>, LogError>;

    /// Whether the turn has to end. This bounds the memory.
    fn is_full(&self, output: &Self::Output) -> bool;

    /// Returns the part of a full turn that an output has; `None` if outputs are small beside their batches.
    fn fullness(&self, _output: &Self::Output) -> Option<f64> {
        None
    }

    /// Returns the first offset of the last batch for which a full output had no room. The next turn begins there.
    fn unfinished(&self, _output: &Self::Output) -> Option<Offset> {
        None
    }
}

/// The order in which the partitions of files are read. Those of a live cluster always take turns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Order {
    /// One after the other, each on all threads.
    Consecutive,
    /// Each gets one turn in each round.
    Interleaved,
}

/// A batch, and the means to read its records.
pub(crate) struct InBatch<'a> {
    /// The caller's number for the partition.
    pub(crate) lane: usize,
    pub(crate) reader: &'a BatchReader<'a>,
    pub(crate) batch: &'a Batch<'a>,
    pub(crate) position: Position,
    /// The records from this offset on belong to another turn, or to none.
    pub(crate) end: Offset,
    pub(crate) workspace: &'a mut Workspace,
}

impl InBatch<'_> {
    /// Calls `visit` with the visible records, unless the batch is hidden or damaged. Returns its damage.
    pub(crate) fn visit(self, mut visit: impl FnMut(Visible<'_>)) -> Result<Option<BatchDamage>, LogError> {
        let visited = self.reader.visit(self.batch, &mut self.workspace.decoder, |records| {
            // A batch shows no record unless all of its records can be read.
            let all = records.clone().below(self.end);
            if records.is_readable_to_end() {
                visit(all);
            }
        });
        Ok(visited?.damage)
    }
}
