//! Chooses the size of fetches, and fetches what readers will probably need next.
//!
//! A reader begins with a small fetch. Each time that it reads on, the size doubles, and up to two fetches are kept ahead of
//! it. So at most about twice as much is downloaded as was read.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use crate::log::source::cluster::Shared;
use crate::log::source::cluster::failures::Failure;
use crate::log::source::cluster::offsets::Patience;
use crate::log::source::cluster::partition::{ClusterPartition, State};
use crate::log::source::cluster::queues::Work;
use crate::log::source::cluster::wants::Want;
use crate::units::Offset;

/// The size of a reader's first fetch. It is a little more than the largest batch that brokers accept by default.
const FIRST_BYTES: u64 = 1088 << 10;
/// The largest size of a fetch. One partition gets this many bytes in each round trip.
const MAX_FETCH_BYTES: u64 = 8 << 20;
/// The smallest size of a fetch. It has room for two batches of Java's producer.
pub(super) const MIN_FETCH_BYTES: u64 = 32 << 10;
/// The limit for the bytes that were fetched for one file, but not read yet.
const MAX_AHEAD_BYTES: u64 = 192 << 20;
/// The number of readers of one partition whose place is remembered.
const REMEMBERED: usize = 8;

/// The places at which a partition was read last.
#[derive(Debug, Default)]
pub(super) struct Readers(VecDeque<Reader>);

#[derive(Debug)]
struct Reader {
    /// The offsets of the run that it reads. Before the first one, the range is empty and at the offset that it wants.
    run: Range<Offset>,
    until: Offset,
    /// The bytes of the runs that it has come to.
    read_bytes: u64,
    fetch_bytes: u64,
    max_fetch_bytes: u64,
    /// Whether it reads other partitions side by side, and none of them has needed a second run yet.
    is_in_step: bool,
}

impl Readers {
    /// Returns the reader that has come to an offset, or is in its run.
    fn at(&mut self, offset: Offset) -> Option<&mut Reader> {
        let arriving = self.0.iter().rposition(|reader| reader.run.end == offset);
        let index = arriving.or_else(|| self.0.iter().rposition(|reader| reader.run.contains(&offset)))?;
        self.0.get_mut(index)
    }

    fn add(&mut self, reader: Reader) {
        if self.0.len() == REMEMBERED {
            self.0.pop_front();
        }
        self.0.push_back(reader);
    }
}

impl Reader {
    fn new(offsets: &Range<Offset>, first_bytes: u64, max_fetch_bytes: u64) -> Self {
        let (run, fetch_bytes) = (offsets.start..offsets.start, first_bytes.min(max_fetch_bytes));
        Self { run, until: offsets.end, read_bytes: 0, fetch_bytes, max_fetch_bytes, is_in_step: false }
    }

    /// Returns the want for the records after the reader's run.
    fn want(&self) -> Want {
        let bytes = self.read_bytes.clamp(self.fetch_bytes, 2 * self.fetch_bytes);
        Want::ahead(self.run.end..self.until, bytes, self.fetch_bytes)
    }
}

impl State {
    /// Moves a reader into the run at `offsets.start`. Returns the bytes of that run, and whether the partition has to be queued.
    fn enter(&mut self, offsets: &Range<Offset>) -> Option<(u64, bool)> {
        let run = self.runs.holding(offsets.start)?;
        let (from, extent) = (run.from, run.extent());
        let reader = self.readers.at(offsets.start).filter(|reader| reader.run.end == offsets.start)?;
        let has_read_on = !reader.run.is_empty();
        (reader.run, reader.until) = (from..extent.next, offsets.end);
        reader.read_bytes += extent.len;
        // A run is also short where a broker's segment ends, so a long read doesn't begin small again.
        let doubled = (2 * extent.len).max(reader.read_bytes / 2);
        reader.fetch_bytes = doubled.clamp(MIN_FETCH_BYTES, reader.max_fetch_bytes);
        let ahead = has_read_on.then(|| reader.want());
        Some((extent.len, ahead.is_some_and(|want| self.want(want))))
    }
}

impl Shared {
    /// Returns the limit for the bytes that are fetched ahead of one program.
    pub(super) fn ahead_bytes(&self) -> u64 {
        MAX_AHEAD_BYTES.min(self.cache.capacity() / 4)
    }

    /// Returns the largest size of a fetch, if this many partitions are read side by side.
    pub(super) fn max_fetch_bytes(&self, partitions: usize) -> u64 {
        (self.ahead_bytes() / (3 * partitions.max(1) as u64)).clamp(MIN_FETCH_BYTES, MAX_FETCH_BYTES)
    }

    /// See [`OnDemand::fetch`](crate::log::source::on_demand::OnDemand::fetch).
    pub(super) fn fetch(
        self: &Arc<Self>,
        partition: &Arc<ClusterPartition>,
        offsets: &Range<Offset>,
    ) -> Result<(), Failure> {
        self.look(partition, Patience::Full)?;
        let fetch_bytes = self.expect_reader(partition, offsets);
        self.wait_for_records(partition, offsets, fetch_bytes)?;
        self.enter_run(partition, offsets);
        Ok(())
    }

    /// See [`OnDemand::read_on`](crate::log::source::on_demand::OnDemand::read_on).
    pub(super) fn read_on(self: &Arc<Self>, partition: &Arc<ClusterPartition>, offsets: &Range<Offset>) {
        self.expect_reader(partition, offsets);
        self.enter_run(partition, offsets);
    }

    fn enter_run(self: &Arc<Self>, partition: &Arc<ClusterPartition>, offsets: &Range<Offset>) {
        let Some((bytes, has_new_want)) = partition.state.lock().enter(offsets) else { return };
        partition.topic.sweep.lock().count(bytes);
        if has_new_want {
            self.queue(Work::Records, [partition.clone()]);
        }
    }

    /// Notes that a reader is about to need these offsets. Returns the size of its fetch.
    fn expect_reader(self: &Arc<Self>, partition: &Arc<ClusterPartition>, offsets: &Range<Offset>) -> u64 {
        let mut state = partition.state.lock();
        if offsets.start >= state.offsets().end {
            return FIRST_BYTES;
        }
        if let Some(reader) = state.readers.at(offsets.start) {
            let needs_second_run = !reader.run.is_empty() && reader.run.end == offsets.start;
            let (fetch_bytes, is_first_to_read_on) =
                (reader.fetch_bytes, needs_second_run && reader.is_in_step);
            drop(state);
            if is_first_to_read_on {
                self.read_on_in_step(partition);
            }
            return fetch_bytes;
        }
        drop(state);
        let first_bytes = self.sweep_to(partition, offsets).unwrap_or(0).max(FIRST_BYTES);
        let reader = Reader::new(offsets, first_bytes, self.max_fetch_bytes(1));
        let fetch_bytes = reader.fetch_bytes;
        partition.state.lock().readers.add(reader);
        fetch_bytes
    }

    /// Fetches the second run of all partitions that are read side by side. Each would otherwise take a round trip of its own.
    fn read_on_in_step(self: &Arc<Self>, first: &ClusterPartition) {
        let has_new_want = |partition: &Arc<ClusterPartition>| {
            let mut state = partition.state.lock();
            let in_step = state
                .readers
                .0
                .iter_mut()
                .filter_map(|reader| std::mem::take(&mut reader.is_in_step).then(|| reader.want()));
            in_step.collect::<Vec<_>>().into_iter().fold(false, |has_new, want| state.want(want) | has_new)
        };
        let partitions = self.partitions_of(Some(&first.info.name.topic));
        self.queue(Work::Records, partitions.into_iter().filter(has_new_want));
    }

    /// See [`OnDemand::announce`](crate::log::source::on_demand::OnDemand::announce).
    pub(super) fn announce(self: &Arc<Self>, mut wants: Vec<(Arc<ClusterPartition>, Range<Offset>)>) {
        wants.retain(|(partition, offsets)| {
            offsets.start < offsets.end.min(partition.state.lock().offsets().end)
        });
        let max_fetch_bytes = self.max_fetch_bytes(wants.len());
        // The first runs of all partitions should fit into one answer of each broker.
        let all_bytes = self.answer_bytes() * self.cluster.last_metadata().brokers.len() as u64;
        let first_bytes = (all_bytes * 7 / 8 / wants.len().max(1) as u64).clamp(MIN_FETCH_BYTES, FIRST_BYTES);
        let has_new_want = |(partition, offsets): &(Arc<ClusterPartition>, Range<Offset>)| {
            let mut state = partition.state.lock();
            let is_inside_run =
                |reader: &mut Reader| reader.run.contains(&offsets.start) && reader.until == offsets.end;
            if state.readers.at(offsets.start).is_some_and(is_inside_run) {
                return false;
            }
            let reader = Reader { is_in_step: true, ..Reader::new(offsets, first_bytes, max_fetch_bytes) };
            let first_run = Want { bytes: 1, ..reader.want() };
            state.readers.add(reader);
            state.want(first_run)
        };
        self.queue(Work::Records, wants.into_iter().filter(has_new_want).map(|(partition, _)| partition));
    }
}
