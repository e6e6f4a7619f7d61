//! Chooses and renders the records of a turn.

use std::sync::Arc;

use parking_lot::RwLock;

use crate::log::LogError;
use crate::reader::work::{InBatch, Order, Work};
use crate::units::{Offset, PartitionId, Timestamp};
use crate::view::condition::Condition;
use crate::view::find::passing::{Filter, Passing};
use crate::view::formats::format::Format;
use crate::view::records::visible::{BatchDamage, Visible};

/// The memory for one turn of all partitions together, and the limits for each.
const ROUND_BYTES: usize = 32 << 20;
const MIN_TURN_BYTES: usize = 8 << 10;
const MAX_TURN_BYTES: usize = 2 << 20;
pub(super) const BEFORE_ALL: Timestamp = Timestamp(i64::MIN);

/// One partition of one file.
pub(super) struct Lane {
    pub(super) file: usize,
    pub(super) records: Passing,
    pub(super) format: Format,
}

/// A part of the output whose lanes are merged by time: a file, or one partition of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Section {
    pub(super) file: usize,
    partition: Option<PartitionId>,
}

pub(super) struct Rendering<'a> {
    pub(super) condition: &'a Condition,
    /// New partitions are added between two rounds.
    pub(super) lanes: &'a RwLock<Vec<Arc<Lane>>>,
    pub(super) order: Order,
    /// The number of lanes that share the memory. `None` if no output waits longer than its round.
    pub(super) sharing: Option<usize>,
    /// Replaces the formats of the lanes.
    pub(super) format: Option<Format>,
}

/// The output of a turn.
pub(super) struct Rendered {
    pub(super) hits: Vec<Hit>,
    pub(super) text: Vec<u8>,
    /// The number of the file's records, whether they are chosen or not, and the largest of their times.
    pub(super) records: u64,
    pub(super) newest: Timestamp,
    pub(super) first_time: Option<Timestamp>,
    unfinished: Option<Offset>,
    turn_bytes: usize,
}

/// A chosen record. In a format of whole batches, a batch with any.
#[derive(Debug, Clone, Copy)]
pub(super) struct Hit {
    /// The value of [`Rendered::newest`] at this record. Sorting by it gives the order of a merged file, even if times are out of order.
    pub(super) time: Timestamp,
    pub(super) offset: Offset,
    pub(super) text_end: usize,
}

impl Lane {
    pub(super) fn section(&self) -> Section {
        let is_table = matches!(self.records.filter, Filter::Table(_));
        Section { file: self.file, partition: is_table.then(|| self.records.view.partition.name.partition) }
    }
}

impl Rendered {
    pub(super) const fn memory_bytes(&self) -> usize {
        self.text.len() + self.hits.len() * size_of::<Hit>()
    }
}

impl Work for Rendering<'_> {
    type Output = Rendered;

    const DONE: &'static str = "read";

    fn order(&self) -> Order {
        self.order
    }

    fn begin(&self, partitions: usize) -> Rendered {
        Rendered {
            hits: Vec::new(),
            text: Vec::new(),
            records: 0,
            newest: BEFORE_ALL,
            first_time: None,
            unfinished: None,
            turn_bytes: turn_bytes(self.sharing.unwrap_or(partitions)),
        }
    }

    fn add(&self, input: InBatch<'_>, out: &mut Rendered) -> Result<Option<BatchDamage>, LogError> {
        let lane = &*self.lanes.read()[input.lane];
        let format = self.format.unwrap_or(lane.format);
        let reader = &input.reader.for_format(format);
        let InBatch { batch, position, workspace, .. } = input;
        let hits_before = out.hits.len();
        let mut result = Ok(());
        let damage = InBatch { reader, workspace, ..input }
            .visit(|records| result = self.add_records(lane, format, records, out))?;
        result.map_err(|error| reader.error(error))?;
        // A range of batches keeps its markers.
        if format.is_of_batches()
            && (out.hits.len() > hits_before || batch.header.is_control && self.condition.takes_all())
        {
            out.text.extend_from_slice(reader.batch_output(batch, position, workspace)?);
            out.hits.truncate(hits_before);
            out.hits.push(Hit {
                time: out.newest,
                offset: batch.header.first_known(),
                text_end: out.text.len(),
            });
        }
        Ok(damage)
    }

    fn is_full(&self, out: &Rendered) -> bool {
        out.memory_bytes() >= out.turn_bytes
    }

    fn unfinished(&self, out: &Rendered) -> Option<Offset> {
        out.unfinished
    }
}

/// Returns the output that each of so many lanes may have in a turn.
pub(super) fn turn_bytes(lanes: usize) -> usize {
    (ROUND_BYTES / lanes.max(1)).clamp(MIN_TURN_BYTES, MAX_TURN_BYTES)
}

impl Rendering<'_> {
    fn add_records(
        &self,
        lane: &Lane,
        format: Format,
        records: Visible<'_>,
        out: &mut Rendered,
    ) -> std::io::Result<()> {
        let renderer = &lane.records.view.renderer;
        let mut chooser = self.condition.chooser(renderer);
        // Each of a thousand partitions may wait with a large batch. Its rest is then unpacked again in the next turn.
        let may_wait = self.order == Order::Interleaved || lane.records.view.partition.makes_segments();
        let may_stop_within = may_wait && !format.is_of_batches();
        for record in records.filter(|record| lane.records.filter.passes(renderer, record)) {
            if may_stop_within && out.memory_bytes() >= 2 * out.turn_bytes {
                out.unfinished = Some(record.offset);
                break;
            }
            out.records += 1;
            out.newest = out.newest.max(lane.records.filter.merge_time(record.timestamp));
            out.first_time.get_or_insert(out.newest);
            if chooser.takes(&record) {
                renderer.try_render(format, &record, &mut out.text)?;
                out.hits.push(Hit { time: out.newest, offset: record.offset, text_end: out.text.len() });
            }
        }
        Ok(())
    }
}
