//! Recognises a program that reads a topic's partitions one after the other, as `cat */log` does.
//!
//! The next partitions will probably be read from the same place and as far as the earlier ones. At most about as many bytes are
//! fetched ahead as the program has read. If the next partitions were looked at just before, a shell has expanded a pattern, and
//! the program will read them too.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use crate::live::answers::Need;
use crate::units::{PartitionId, Timestamp};

/// A sweep ends after a pause of this length.
pub(super) const PAUSE: Duration = Duration::from_secs(2);

/// The partitions of a topic that were read in a row.
#[derive(Debug, Default)]
pub(super) struct Sweep(pub(super) Option<Progress>);

#[derive(Debug)]
pub(super) struct Progress {
    pub(super) start: Start,
    pub(super) began: Need,
    pub(super) last_read: Instant,
    pub(super) current: PartitionId,
    pub(super) order: Order,
    /// The number of partitions before the current one, and the bytes that were read so far.
    pub(super) finished: u64,
    pub(super) read_bytes: u64,
    /// The partition after which fetching ahead goes on.
    pub(super) fetched_to: PartitionId,
    /// The partitions that were fetched ahead, and that the program hasn't come to.
    pub(super) fetched_ahead: HashSet<PartitionId>,
}

/// Where the program begins to read each partition.
#[derive(Debug, Clone, Copy)]
pub(super) enum Start {
    Oldest,
    BeforeEnd(i64),
    Time(Timestamp),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    /// 0, 1, 2, as in a loop.
    Numbers,
    /// 0, 1, 10, as a shell sorts them.
    Names,
}

impl Order {
    /// Returns the partition after `id` in a topic that has `count` of them.
    pub(super) fn next(self, mut id: PartitionId, count: PartitionId) -> Option<PartitionId> {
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
    pub(super) fn new(current: PartitionId, start: Start, began: Need) -> Self {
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
    pub(super) fn move_to(&mut self, id: PartitionId, count: PartitionId) {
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
