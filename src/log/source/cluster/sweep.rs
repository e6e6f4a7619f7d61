//! Fetches the next partitions for a program that reads a topic's partitions one after the other, as `cat */log` does.
//!
//! The next partitions will probably be read from the same place and as far as the earlier ones. At most about as many bytes are
//! fetched ahead as the program has read. If the next partitions were looked at just before, a shell has expanded a pattern, and
//! the program will read them too.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::log::source::cluster::Shared;
use crate::log::source::cluster::ahead::MIN_FETCH_BYTES;
use crate::log::source::cluster::answers::{Need, Question};
use crate::log::source::cluster::partition::{ClusterPartition, State};
use crate::log::source::cluster::queues::Work;
use crate::log::source::cluster::wants::Want;
use crate::units::{Offset, PartitionId, Timestamp};

/// A sweep ends after a pause of this length.
const PAUSE: Duration = Duration::from_secs(2);
/// The bytes that may be fetched ahead, beyond as many as were read.
const HEAD_START_BYTES: u64 = 256 << 10;

/// The partitions of a topic that were read in a row.
#[derive(Debug, Default)]
pub(super) struct Sweep(Option<Progress>);

#[derive(Debug)]
struct Progress {
    start: Start,
    began: Need,
    last_read: Instant,
    current: PartitionId,
    order: Order,
    /// The number of partitions before the current one, and the bytes that were read so far.
    finished: u64,
    read_bytes: u64,
    /// The partition after which fetching ahead goes on.
    fetched_to: PartitionId,
    /// The partitions that were fetched ahead, and that the program hasn't come to.
    fetched_ahead: HashSet<PartitionId>,
}

/// Where the program begins to read each partition.
#[derive(Debug, Clone, Copy)]
enum Start {
    Oldest,
    BeforeEnd(i64),
    Time(Timestamp),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Order {
    /// 0, 1, 2, as in a loop.
    Numbers,
    /// 0, 1, 10, as a shell sorts them.
    Names,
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

impl Order {
    /// Returns the partition after `id` in a topic that has `count` of them.
    fn next(self, mut id: PartitionId, count: PartitionId) -> Option<PartitionId> {
        if self == Self::Names && id > 0 {
            if id.saturating_mul(10) < count {
                return Some(id * 10);
            }
            while id % 10 == 9 || id + 1 >= count {
                id = Some(id / 10).filter(|id| *id > 0)?;
            }
        }
        Some(id + 1).filter(|next| *next < count)
    }
}

impl Sweep {
    /// Counts the bytes of a run that a reader has come to.
    pub(super) fn count(&mut self, bytes: u64) {
        if let Some(progress) = self.0.as_mut().filter(|progress| progress.last_read.elapsed() < PAUSE) {
            (progress.read_bytes, progress.last_read) = (progress.read_bytes + bytes, Instant::now());
        }
    }
}

impl Progress {
    fn new(current: PartitionId, start: Start, began: Need) -> Self {
        Self {
            start,
            began,
            last_read: began.since,
            current,
            order: Order::Names,
            finished: 0,
            read_bytes: 0,
            fetched_to: current,
            fetched_ahead: HashSet::new(),
        }
    }

    /// Moves on to a partition of a topic that has `count` of them.
    fn move_to(&mut self, id: PartitionId, count: PartitionId) {
        let other = if self.order == Order::Names { Order::Numbers } else { Order::Names };
        let is_other =
            self.order.next(self.current, count) != Some(id) && other.next(self.current, count) == Some(id);
        if is_other {
            self.order = other;
            self.fetched_ahead.clear();
        }
        if !self.fetched_ahead.remove(&id) {
            self.fetched_to = id;
        }
        (self.current, self.finished) = (id, self.finished + 1);
    }
}

impl Shared {
    /// Notes that a reader begins in a partition. During a sweep, fetches ahead and returns the size of the reader's first fetch.
    pub(super) fn sweep_to(
        self: &Arc<Self>,
        partition: &Arc<ClusterPartition>,
        offsets: &Range<Offset>,
    ) -> Option<u64> {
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
        let want = |from: Offset| {
            let until = from.plus(offsets.end.0.saturating_sub(offsets.start.0));
            Want::ahead(from..until, bytes, fetch_bytes)
        };
        let mut wanted =
            Vec::from_iter(partition.state.lock().want(want(offsets.start)).then(|| partition.clone()));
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
                wanted.extend(state.want(want(from)).then(|| next.clone()));
            }
        }
        self.queue(Work::Records, wanted);
        fetch_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_of_names_is_that_of_sorted_text() {
        for count in [1, 2, 10, 11, 24, 100, 1234] {
            let mut sorted: Vec<PartitionId> = (0..count).collect();
            sorted.sort_by_key(ToString::to_string);
            let walked: Vec<_> = std::iter::successors(Some(0), |id| Order::Names.next(*id, count)).collect();
            assert_eq!(walked, sorted);
        }
    }
}
