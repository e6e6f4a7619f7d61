//! Fetches the segments that a sequential reader needs next, while it is busy with earlier ones.
//!
//! Several programs may read a partition at different places, and each listing opens its last segment. So a read counts
//! as sequential if the segment before it was opened recently, not only if it was opened last.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use crate::log::source::cluster::partition::ClusterPartition;
use crate::units::Offset;

/// How many segments are fetched before the reader comes to them.
const SEGMENTS: i64 = 4;
/// Replaces [`SEGMENTS`] once the reader has read that many segments in a row.
const LATER_SEGMENTS: i64 = 8;
/// How many are fetched at the same time. While one answer is written to the cache, the broker sends another.
const THREADS: usize = 2;
/// How long a thread waits for more work. A fast reader would otherwise start a thread for each segment.
const IDLE_TIME: Duration = Duration::from_millis(20);
/// The length of each list of segments. It is enough for four readers of one partition.
const REMEMBERED: usize = 32;

/// The segments of a partition that are fetched ahead.
#[derive(Debug, Default)]
pub(super) struct Ahead {
    progress: Mutex<Progress>,
    added: Condvar,
}

#[derive(Debug, Default)]
struct Progress {
    opened: RecentSegments,
    /// Includes the segments that threads have already taken from `waiting`.
    requested: RecentSegments,
    waiting: RecentSegments,
    threads: usize,
}

/// Base offsets, the oldest first.
#[derive(Debug, Default)]
struct RecentSegments(VecDeque<Offset>);

impl RecentSegments {
    /// Returns false if the segment is in the list already.
    fn add(&mut self, base: Offset) -> bool {
        if self.0.contains(&base) {
            return false;
        }
        if self.0.len() == REMEMBERED {
            self.0.pop_front();
        }
        self.0.push_back(base);
        true
    }
}

impl Ahead {
    /// Notes that a reader has opened a segment. Returns the number of threads to start.
    fn open(&self, base: Offset, distance: i64) -> usize {
        let Progress { opened, requested, waiting, threads } = &mut *self.progress.lock();
        if !opened.add(base) || !opened.0.contains(&base.plus(-distance)) {
            return 0;
        }
        let nth = |count: i64| base.plus(distance.saturating_mul(count));
        let is_long_read = (1..SEGMENTS).all(|count| opened.0.contains(&nth(-count)));
        let following = (1..=if is_long_read { LATER_SEGMENTS } else { SEGMENTS }).map(nth);
        for next in following.filter(|next| requested.add(*next)) {
            waiting.add(next);
            self.added.notify_one();
        }
        let more = waiting.0.len().min(THREADS - *threads);
        *threads += more;
        more
    }

    /// Returns the next segment to fetch. Without one, the thread has to end.
    fn next(&self) -> Option<Offset> {
        let mut progress = self.progress.lock();
        self.added.wait_while_for(&mut progress, |progress| progress.waiting.0.is_empty(), IDLE_TIME);
        let next = progress.waiting.0.pop_front();
        progress.threads -= usize::from(next.is_none());
        next
    }
}

/// Notes that a reader has opened a segment. If it came from the one before, the following segments are fetched.
pub(super) fn note(partition: &Arc<ClusterPartition>, base: Offset, distance: i64) {
    for _ in 0..partition.ahead.open(base, distance) {
        let fetched = partition.clone();
        if std::thread::Builder::new().name("fetch-ahead".into()).spawn(move || fetch(&fetched)).is_err() {
            partition.ahead.progress.lock().threads -= 1;
        }
    }
}

fn fetch(partition: &ClusterPartition) {
    while let Some(next) = partition.ahead.next() {
        // The reader gets the error when it comes to this segment.
        if partition.fetch(next).is_err() {
            partition.ahead.progress.lock().waiting.0.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fetched_after(opened: &[i64]) -> Vec<i64> {
        let ahead = Ahead::default();
        let mut fetched = Vec::new();
        for base in opened {
            for _ in 0..ahead.open(Offset(*base), 10) {
                fetched.extend(std::iter::from_fn(|| ahead.next()).map(|next| next.0));
            }
        }
        fetched
    }

    #[test]
    fn jumps_and_backward_reads_fetch_nothing_ahead() {
        assert_eq!(fetched_after(&[10, 500, 490, 500, 480, 490, 30]), [0; 0]);
    }

    #[test]
    fn a_long_read_fetches_further_ahead() {
        assert_eq!(fetched_after(&[0, 10, 20]).last(), Some(&60));
        assert_eq!(fetched_after(&[0, 10, 20, 30]).last(), Some(&110));
    }

    #[test]
    fn readers_of_one_partition_do_not_disturb_each_other() {
        assert_eq!(fetched_after(&[0, 900, 10, 900, 20]), [20, 30, 40, 50, 60]);
        assert_eq!(fetched_after(&[0, 500, 10, 510]), [20, 30, 40, 50, 520, 530, 540, 550]);
    }
}
