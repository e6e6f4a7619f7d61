//! Chooses and renders the records of a turn.

use std::sync::Arc;

use parking_lot::RwLock;

use super::lanes::Lane;
use crate::jobs::splits::Split;
use crate::log::LogError;
use crate::log::transactions::events::TxnEvent;
use crate::query::columns::{RowWriter, Types};
use crate::query::condition::Condition;
use crate::reader::work::{InBatch, Order, Work};
use crate::storage::files::unpacked::UnpackedFiles;
use crate::units::{Offset, Period, Timestamp};
use crate::view::caches::buffers::{Buffer, Buffers};
use crate::view::caches::spool::{HUGE_BYTES, Spool};
use crate::view::find::passing::Filter;
use crate::view::formats::format::Format;
use crate::view::records::visible::{BatchDamage, BatchReader, Visible, Visited};

/// The memory for one turn of all partitions together, and the limits for each.
const ROUND_BYTES: usize = 32 << 20;
const MIN_TURN_BYTES: usize = 8 << 10;
const MAX_TURN_BYTES: usize = 2 << 20;
/// Between two batches a turn ends sooner, since nothing has to be unpacked again.
const USUAL_ROUND_BYTES: usize = 4 << 20;
const MIN_USUAL_TURN_BYTES: usize = 16 << 10;
/// Turns get this small with 128 partitions. A single batch often exceeds that, so the number of waiting turns decides the memory.
pub(super) const SMALL_TURN_BYTES: usize = 32 << 10;
pub(super) const BEFORE_ALL: Timestamp = Timestamp(i64::MIN);

pub(super) struct RenderWork<'a> {
    pub(super) condition: &'a Condition,
    /// New partitions are added between two rounds.
    pub(super) lanes: &'a RwLock<Vec<Arc<Lane>>>,
    pub(super) order: Order,
    /// The number of lanes that share the memory. `None` if no output waits longer than its round.
    pub(super) sharing: Option<usize>,
    pub(super) shape: Shape<'a>,
    pub(super) split: Option<&'a Split>,
    /// See [`Request::keeps_aborted_batches`](super::Request::keeps_aborted_batches).
    pub(super) keeps_aborted_batches: bool,
    /// Takes the output of a huge batch.
    pub(super) room: &'a Arc<UnpackedFiles>,
    pub(super) buffers: &'a Buffers,
}

/// The output for a chosen record.
#[derive(Clone, Copy)]
pub(super) enum Shape<'a> {
    /// As the format of its lane says.
    OfLane,
    Blank,
    Rows(&'a Types),
}

/// The output of a turn.
pub(super) struct TurnOutput {
    pub(super) hits: Vec<Hit>,
    pub(super) text: Spool,
    /// The number of the file's records, whether they are chosen or not, and the largest of their times.
    pub(super) records: u64,
    pub(super) newest: Timestamp,
    pub(super) first_time: Option<Timestamp>,
    /// The first record on which the filter has failed, with its time as a [`Hit`] would have it.
    pub(super) first_failure: Option<(Timestamp, Offset)>,
    /// The markers, and the transactional batches that were not hidden. Only a split that trusts transaction indexes has them.
    pub(super) transactions: Vec<TxnEvent>,
    /// Has lent its memory to `text`. Memory that was just written out is still in the processor's cache.
    lender: Option<Buffer>,
    unfinished: Option<Offset>,
    turn_bytes: usize,
    max_bytes: usize,
}

/// A chosen record. In a format of whole batches, a batch with any.
#[derive(Debug, Clone, Copy)]
pub(super) struct Hit {
    /// The value of [`TurnOutput::newest`] at this record. Sorting by it gives the order of a merged file, even if times are out of order.
    pub(super) time: Timestamp,
    pub(super) offset: Offset,
    pub(super) text_end: usize,
}

impl TurnOutput {
    pub(super) const fn memory_bytes(&self) -> usize {
        self.text.len() + self.hits.len() * size_of::<Hit>()
    }

    /// Frees the unused memory of a short output or a small turn, since many of them may wait. A long one keeps its buffer for a later turn.
    pub(super) fn shrink_if_short(&mut self) {
        let len = self.text.len();
        if len >= self.turn_bytes / 4 && self.turn_bytes > SMALL_TURN_BYTES {
            return;
        }
        if len > MAX_TURN_BYTES {
            return self.text.shrink_to_fit();
        }
        // A buffer that was shrunk would have to grow again in its next turn, which costs more than this copy.
        let fitted = self.text.in_memory().clone();
        self.return_buffer();
        *self.text.in_memory() = fitted;
    }

    fn return_buffer(&mut self) {
        if let Some(mut lender) = self.lender.take() {
            std::mem::swap(self.text.in_memory(), &mut lender);
        }
    }

    /// Returns a function that takes back all that is added from now on.
    fn undo(&self) -> impl Fn(&mut Self) + use<> {
        let (hits, text, earlier) =
            (self.hits.len(), self.text.len(), (self.records, self.newest, self.first_time));
        move |out| {
            out.hits.truncate(hits);
            out.text.truncate(text);
            (out.records, out.newest, out.first_time) = earlier;
            out.unfinished = None;
        }
    }
}

impl Drop for TurnOutput {
    fn drop(&mut self) {
        self.return_buffer();
    }
}

impl Work for RenderWork<'_> {
    type Output = TurnOutput;

    const DONE: &'static str = "read";

    fn order(&self) -> Order {
        self.order
    }

    fn looks_for_compaction(&self) -> bool {
        self.split.is_some_and(Split::awaits_compaction)
    }

    fn begin(&self, partitions: usize) -> TurnOutput {
        let lanes = self.sharing.unwrap_or(partitions);
        let (mut text, mut lender) = (Spool::new(self.room.clone()), self.buffers.take());
        std::mem::swap(text.in_memory(), &mut lender);
        TurnOutput {
            hits: Vec::new(),
            text,
            lender: Some(lender),
            records: 0,
            newest: BEFORE_ALL,
            first_time: None,
            first_failure: None,
            transactions: Vec::new(),
            unfinished: None,
            turn_bytes: turn_bytes(lanes),
            max_bytes: max_turn_bytes(lanes),
        }
    }

    fn add(&self, input: InBatch<'_>, out: &mut TurnOutput) -> Result<Option<BatchDamage>, LogError> {
        let lane = &*self.lanes.read()[input.lane];
        let format = if matches!(self.shape, Shape::OfLane) { lane.format } else { Format::Blank };
        // The verdict on a table or a key counts the records of the file, whatever their timestamps are.
        let period = input.reader.period;
        let counts_all = lane.rows().is_some() || lane.ends_with_record;
        let reader = &input.reader.for_format(format).during(period.filter(|_| !counts_all));
        let InBatch { batch, position, workspace, .. } = input;
        if format.is_of_batches() && self.is_in_earlier_split(InBatch { reader, workspace, ..input })? {
            return Ok(None);
        }
        let hits_before = out.hits.len();
        let rows = match self.shape {
            Shape::Rows(types) => {
                Some(RowWriter::new(types, &lane.records.view.renderer, batch.header.timestamp_type))
            }
            Shape::OfLane | Shape::Blank => None,
        };
        let (undo, mut is_empty) = (out.undo(), false);
        let mut visit = |reader: &BatchReader<'_>| {
            undo(out);
            reader.visit(batch, &mut workspace.decoder, |records| {
                is_empty = records.stored().is_empty();
                let added = self.add_records(lane, format, rows.as_ref(), records, (input.end, period), out);
                // A batch shows no record unless all of its records can be read.
                records.is_readable_to_end();
                added
            })
        };
        // A filter counts its failures, so it must see each record once.
        let takes_all = self.condition.takes_all();
        let Visited { result, damage } =
            if takes_all { reader.optimistically(visit)? } else { visit(reader)? };
        let is_shown = result.transpose().map_err(|error| reader.error(error))?.is_some();
        if !is_shown {
            undo(out);
        }
        if self.split.is_some_and(|split| split.is_indexed) && (is_shown || batch.header.is_control) {
            out.transactions.extend(reader.event(batch, &mut workspace.decoder)?.unwrap_or_default());
        }
        // A range of batches keeps its markers, and the batches that the cleaner has emptied. Two splits may share such a batch.
        let is_kept = match is_shown {
            true => is_empty && self.split.is_none() && lane.records.filter == Filter::Everything,
            false => damage.is_none() && (batch.header.is_control || self.keeps_aborted_batches),
        };
        let is_in_time = period.is_none_or(|period| period.contains(batch.header.max_timestamp));
        if format.is_of_batches() && (out.hits.len() > hits_before || takes_all && is_kept && is_in_time) {
            out.text
                .push(reader.batch_output(batch, position, workspace)?)
                .map_err(|error| reader.error(error))?;
            out.hits.truncate(hits_before);
            out.hits.push(Hit {
                time: out.newest,
                offset: batch.header.first_known(),
                text_end: out.text.len(),
            });
        }
        Ok(damage)
    }

    /// A search for a key needs long pieces, since each becomes a stretch of the index of keys.
    fn fullness(&self, out: &TurnOutput) -> Option<f64> {
        self.condition.key().is_none().then(|| out.memory_bytes() as f64 / out.turn_bytes as f64)
    }

    fn is_full(&self, out: &TurnOutput) -> bool {
        out.memory_bytes() >= out.turn_bytes
    }

    fn unfinished(&self, out: &TurnOutput) -> Option<Offset> {
        out.unfinished
    }
}

/// Returns the output that each of so many lanes may have in a turn.
pub(super) fn turn_bytes(lanes: usize) -> usize {
    (USUAL_ROUND_BYTES / lanes.max(1)).max(MIN_USUAL_TURN_BYTES).min(share_of_round(lanes))
}

/// Returns the output with which a turn ends even within a batch.
pub(super) fn max_turn_bytes(lanes: usize) -> usize {
    2 * share_of_round(lanes)
}

fn share_of_round(lanes: usize) -> usize {
    (ROUND_BYTES / lanes.max(1)).clamp(MIN_TURN_BYTES, MAX_TURN_BYTES)
}

impl RenderWork<'_> {
    /// A split may begin within a batch. The first one with a chosen record prints the batch.
    fn is_in_earlier_split(&self, input: InBatch<'_>) -> Result<bool, LogError> {
        let Some(split) = self.split.filter(|split| input.batch.header.first_known() < split.from) else {
            return Ok(false);
        };
        let reader = &input.reader.clone().within(split.first..split.from);
        let mut chooser = self.condition.chooser(&reader.view.renderer);
        let mut has_hit = false;
        InBatch { reader, ..input }
            .visit(|mut records| has_hit = records.any(|record| chooser.takes(&record)))?;
        Ok(has_hit)
    }

    fn add_records(
        &self,
        lane: &Lane,
        format: Format,
        rows: Option<&RowWriter<'_>>,
        records: &mut Visible<'_>,
        (end, period): (Offset, Option<Period>),
        out: &mut TurnOutput,
    ) -> std::io::Result<()> {
        let renderer = &lane.records.view.renderer;
        let mut chooser = self.condition.chooser(renderer);
        // Each of a thousand partitions may wait with a large batch. Its rest is then unpacked again in the next turn.
        let may_wait = self.order == Order::Interleaved || lane.records.view.partition.is_live();
        let mut may_stop_within = may_wait && !format.is_of_batches();
        if rows.is_none() && records.uncompressed_len() > HUGE_BYTES {
            // Unpacking it for each turn would take quadratic time.
            may_stop_within = false;
            out.text.expect_huge();
        }
        for record in
            records.filter(|record| record.offset < end && lane.records.filter.passes(renderer, record))
        {
            if may_stop_within && out.memory_bytes() >= out.max_bytes {
                out.unfinished = Some(record.offset);
                break;
            }
            out.records += 1;
            if period.is_some_and(|period| !period.contains(record.timestamp)) {
                continue;
            }
            out.newest = out.newest.max(lane.records.filter.merge_time(record.timestamp));
            out.first_time.get_or_insert(out.newest);
            if chooser.takes(&record) {
                match rows {
                    Some(rows) => rows.push(&record, out.text.in_memory())?,
                    None => out.text.push_record(renderer, format, &record)?,
                }
                out.hits.push(Hit { time: out.newest, offset: record.offset, text_end: out.text.len() });
            } else if chooser.has_failed {
                out.first_failure.get_or_insert((out.newest, record.offset));
            }
        }
        Ok(())
    }
}
