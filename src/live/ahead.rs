//! Waits for the records that a reader needs, and fetches those that it will probably need next.
//!
//! A reader begins with a small fetch. Each time that it reads on, the size doubles, and up to two fetches are kept ahead of
//! it. So at most about twice as much is downloaded as was read.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use parking_lot::MutexGuard;

use crate::live::answers::{Need, Question};
use crate::live::failures::Failure;
use crate::live::held;
use crate::live::offsets::Patience;
use crate::live::outages::CHECK_INTERVAL;
use crate::live::partition::{ClusterPartition, State};
use crate::live::queues::Work;
use crate::live::readers::Reader;
use crate::live::runs::Stored;
use crate::live::shared::Shared;
use crate::live::sweep::{PAUSE, Progress, Start};
use crate::live::wants::{Want, Wants};
use crate::log::source::PartitionInfo;
use crate::net::retry;
use crate::units::Offset;

/// The size of a reader's first fetch. It is a little more than the largest batch that brokers accept by default.
const FIRST_BYTES: u64 = 1088 << 10;
/// The largest size of a fetch. One partition gets this many bytes in each round trip.
const MAX_FETCH_BYTES: u64 = 8 << 20;
/// The smallest size of a fetch. It has room for two batches of Java's producer.
pub(super) const MIN_FETCH_BYTES: u64 = 32 << 10;
/// The limit for the bytes that were fetched for one file, but not read yet.
const MAX_AHEAD_BYTES: u64 = 192 << 20;
/// The bytes that may be fetched ahead, beyond as many as were read.
const HEAD_START_BYTES: u64 = 256 << 10;
/// Without a cache, the records of a longer read are not kept for a second one.
const LONG_READ_BYTES: u64 = 32 << 20;

impl State {
    /// Moves a reader into the run at `offsets.start`. Returns the bytes of that run, and whether the partition has to be queued.
    fn enter(&mut self, offsets: &Range<Offset>, shared: &Shared) -> Option<(u64, bool)> {
        let run = self.runs.holding(offsets.start)?;
        let (from, extent) = (run.from, run.extent());
        let reader = self.readers.at(offsets.start).filter(|reader| reader.run.end == offsets.start)?;
        let has_read_on = !reader.run.is_empty();
        // The reader may still render the run that it leaves, but not the one before that.
        let passed =
            self.runs.holding(reader.run.start.plus(-1)).filter(|_| reader.read_bytes > LONG_READ_BYTES);
        if let Some(Stored::Cached(entry, _)) = passed.map(|run| run.stored()) {
            shared.cache.release(&entry);
        }
        (reader.run, reader.until) = (from..extent.next, offsets.end);
        reader.read_bytes += extent.len;
        // A run is also short where a broker's segment ends, so a long read doesn't begin small again.
        let doubled = (2 * extent.len).max(reader.read_bytes / 2);
        // When other partitions have ended, fewer runs lie between two of this reader, and it gets their share.
        let entered = shared.entered_runs.fetch_add(1, Ordering::Relaxed);
        let side_by_side = entered - std::mem::replace(&mut reader.entered, entered);
        // The count may be low by chance. It falls slowly, since the larger fetches would not fit into memory.
        let lasting = if shared.skips_cache() { reader.side_by_side * 7 / 8 } else { 0 };
        reader.side_by_side = side_by_side.max(lasting);
        let share = shared.max_fetch_bytes(usize::try_from(reader.side_by_side).unwrap_or(usize::MAX));
        let most =
            reader.max_fetch_bytes.max(if has_read_on { share.min(2 * reader.fetch_bytes) } else { 0 });
        reader.fetch_bytes = doubled.clamp(MIN_FETCH_BYTES, most);
        let ahead = has_read_on.then(|| reader.want());
        Some((extent.len, ahead.is_some_and(|want| self.want(want))))
    }
}

impl Start {
    fn guess(state: &State, offset: Offset) -> Self {
        match state.answers.time_of(offset) {
            _ if offset == state.offsets().start => Self::Oldest,
            Some(time) => Self::Time(time),
            None => Self::BeforeEnd(state.offsets().end.0.saturating_sub(offset.0)),
        }
    }

    fn offset_in(self, state: &State, need: Need) -> Option<Offset> {
        let Range { start, end } = state.offsets();
        match self {
            Self::Oldest => Some(start),
            Self::BeforeEnd(count) => Some(end.plus(-count).max(start)),
            Self::Time(time) => Some(state.answer(Question::Time(time), need)??.0),
        }
    }
}

impl Shared {
    /// Returns the limit for the bytes that are fetched ahead of one program.
    pub(super) fn ahead_bytes(&self) -> u64 {
        let most = if self.skips_cache() { held::AHEAD_BYTES } else { MAX_AHEAD_BYTES };
        most.min(self.cache.capacity() / 4)
    }

    /// Returns the largest size of a fetch, if this many partitions are read side by side.
    pub(super) fn max_fetch_bytes(&self, partitions: usize) -> u64 {
        (self.ahead_bytes() / (3 * partitions.max(1) as u64)).clamp(MIN_FETCH_BYTES, MAX_FETCH_BYTES)
    }

    /// See [`LiveSource::fetch`](crate::log::source::live::LiveSource::fetch).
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

    /// Waits until a run holds `offsets.start`, unless the log ends before.
    fn wait_for_records(
        self: &Arc<Self>,
        partition: &Arc<ClusterPartition>,
        offsets: &Range<Offset>,
        fetch_bytes: u64,
    ) -> Result<(), Failure> {
        let (began, from) = (Instant::now(), offsets.start);
        let mut state = partition.state.lock();
        let failure = loop {
            if state.is_suspect {
                MutexGuard::unlocked(&mut state, || self.look(partition, Patience::Full))?;
                continue;
            }
            match (state.list_run_at(from), state.offsets()) {
                (Some(run), _) => {
                    return Ok(run.count_download()?);
                }
                (None, readable) if from < readable.start => return Err(Failure::gone()),
                (None, readable) if from >= readable.end => {
                    return state.follow_refusal.clone().map_or(Ok(()), Err);
                }
                (None, _) => {}
            }
            let refusal =
                state.wants.refusal.clone().filter(|(at, _)| *at >= began).map(|(_, refusal)| refusal);
            if let Some(failure) =
                refusal.or_else(|| self.outages.check_worth_waiting(partition, &state).err())
            {
                break failure;
            }
            if state.want(Want { offsets: offsets.clone(), bytes: 1, fetch_bytes, is_urgent: true }) {
                self.queue(Work::Records, [partition.clone()]);
            }
            let left = self.time_left(partition, &state, began);
            if left.is_zero() {
                let failure = self.outages.time_out(partition, state.wants.trouble.failure.as_ref());
                let failure = failure.with_timeout_advice(self.cluster.settings().timeout);
                self.outages.give_up(partition, &mut state, &failure);
                break failure;
            }
            state.wants.trouble.failure.as_ref().inspect(|failure| retry::notice(began, &failure.cause));
            partition.changed.wait_for(&mut state, left.min(CHECK_INTERVAL));
        };
        state.wants.cancel(from);
        Err(failure)
    }

    /// Returns how long a reader still waits. Bytes that keep arriving, and a quota's pause, are no time-out. Answers that
    /// bring the reader nothing are.
    fn time_left(&self, partition: &ClusterPartition, state: &State, began: Instant) -> Duration {
        let heard =
            self.broker_for(Work::Records, partition).and_then(|broker| self.cluster.last_heard(broker));
        let Wants { sent, trouble, .. } = &state.wants;
        let is_progress =
            |heard: &Instant| trouble.failure.is_none() || sent.is_some_and(|sent| *heard > sent);
        let since = heard.filter(is_progress).map_or(began, |heard| heard.max(began));
        self.cluster.settings().timeout.saturating_sub(since.elapsed())
    }

    /// See [`LiveSource::read_on`](crate::log::source::live::LiveSource::read_on).
    pub(super) fn read_on(self: &Arc<Self>, partition: &Arc<ClusterPartition>, offsets: &Range<Offset>) {
        self.expect_reader(partition, offsets);
        self.enter_run(partition, offsets);
    }

    fn enter_run(self: &Arc<Self>, partition: &Arc<ClusterPartition>, offsets: &Range<Offset>) {
        let Some((bytes, has_new_want)) = partition.state.lock().enter(offsets, self) else { return };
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
            let in_step = state.readers.0.iter_mut().filter_map(Reader::leave_step);
            in_step.collect::<Vec<_>>().into_iter().fold(false, |has_new, want| state.want(want) | has_new)
        };
        let partitions = self.partitions_of(Some(&first.info.name.topic));
        self.queue(Work::Records, partitions.into_iter().filter(has_new_want));
    }

    /// See [`LiveSource::announce`](crate::log::source::live::LiveSource::announce).
    pub(super) fn announce(self: &Arc<Self>, mut wants: Vec<(Arc<ClusterPartition>, Range<Offset>)>) {
        wants.retain(|(partition, offsets)| {
            offsets.start < offsets.end.min(partition.state.lock().offsets().end)
        });
        self.held.note_partitions(wants.len());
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

    /// See [`LiveSource::fetch_ahead`](crate::log::source::live::LiveSource::fetch_ahead).
    pub(super) fn fetch_ahead(self: &Arc<Self>, wants: &[(&PartitionInfo, Range<Offset>)], bytes: u64) {
        let bytes = bytes.min(2 * self.ahead_bytes() / wants.len().max(1) as u64);
        // A reader that comes to a large run fetches further ahead, beyond what it needs.
        let fetch_bytes = (bytes / 8).clamp(MIN_FETCH_BYTES, self.max_fetch_bytes(wants.len()));
        let with_new_want = |(info, offsets): &(&PartitionInfo, Range<Offset>)| {
            let partition = self.partition(info);
            let is_new = partition.state.lock().want(Want::ahead(offsets.clone(), bytes, fetch_bytes));
            is_new.then_some(partition)
        };
        self.queue(Work::Records, Vec::from_iter(wants.iter().filter_map(with_new_want)));
    }

    /// Notes that a reader begins in a partition. During a sweep, fetches ahead and returns the size of the reader's first fetch.
    fn sweep_to(self: &Arc<Self>, partition: &Arc<ClusterPartition>, offsets: &Range<Offset>) -> Option<u64> {
        let (id, mut sweep) = (partition.info.name.partition, partition.topic.sweep.lock());
        let state = partition.state.lock();
        let progress = match sweep.0.as_mut().filter(|old| old.last_read.elapsed() < PAUSE) {
            // Counting back from the end may take several steps in one partition.
            Some(old) if old.current == id => return None,
            Some(old) if old.start.offset_in(&state, old.began) == Some(offsets.start) => old,
            _ => {
                sweep.0 = Some(Progress::new(id, Start::guess(&state, offsets.start), self.need_now()));
                return None;
            }
        };
        drop(state);
        Some(self.fetch_following(progress, partition, offsets))
    }

    /// Moves a sweep to a partition, and fetches it and the following ones. Returns the size of these fetches.
    fn fetch_following(
        self: &Arc<Self>,
        progress: &mut Progress,
        partition: &Arc<ClusterPartition>,
        offsets: &Range<Offset>,
    ) -> u64 {
        let (name, metadata) = (&partition.info.name, self.cluster.last_metadata());
        let count = metadata
            .topic(&name.topic)
            .and_then(|topic| topic.partitions.last())
            .map_or(0, |last| last.id + 1);
        progress.move_to(name.partition, count);
        let each = (progress.read_bytes / progress.finished).max(1024);
        let after = progress
            .order
            .next(progress.fetched_to, count)
            .and_then(|id| self.partition_named(&name.topic, id));
        let looked_at = after.and_then(|after| after.state.lock().looked_at);
        let is_pattern =
            looked_at.is_some_and(|at| progress.began.since.saturating_duration_since(at) < PAUSE);
        let budget = if is_pattern { u64::MAX } else { progress.read_bytes + HEAD_START_BYTES }
            .min(self.ahead_bytes() / 2);
        let bytes = (each + each / 4).min(budget) + MIN_FETCH_BYTES;
        let fetch_bytes = bytes.min(self.max_fetch_bytes(1));
        // A reader that goes to the end of this partition will do so in the others, which may have more records.
        let is_to_end = offsets.end >= partition.state.lock().offsets().end;
        let want = |state: &mut State, from: Offset| {
            let as_many = from.plus(offsets.end.0.saturating_sub(offsets.start.0));
            let until = if is_to_end { state.offsets().end } else { as_many };
            state.want(Want::ahead(from..until, bytes, fetch_bytes))
        };
        let mut wanted =
            Vec::from_iter(want(&mut partition.state.lock(), offsets.start).then(|| partition.clone()));
        // Small partitions are requested when a part of them was used, which makes fewer and larger requests.
        let goal = usize::try_from(budget / each).unwrap_or(usize::MAX).max(1);
        let is_due = progress.fetched_ahead.len() <= goal - goal / 4;
        while is_due
            && progress.fetched_ahead.len() < goal
            && let Some(id) = progress.order.next(progress.fetched_to, count)
            && let Some(next) = self.partition_named(&name.topic, id)
        {
            progress.fetched_to = id;
            let mut state = next.state.lock();
            if let Some(from) =
                progress.start.offset_in(&state, progress.began).filter(|from| *from < state.offsets().end)
            {
                progress.fetched_ahead.insert(id);
                wanted.extend(want(&mut state, from).then(|| next.clone()));
            }
        }
        self.queue(Work::Records, wanted);
        fetch_bytes
    }
}
