//! The records that readers want of a partition, and how a reader waits for them.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::MutexGuard;

use crate::log::source::cluster::Shared;
use crate::log::source::cluster::check::Doubt;
use crate::log::source::cluster::failures::{CHECK_INTERVAL, Failure};
use crate::log::source::cluster::offsets::Patience;
use crate::log::source::cluster::partition::{ClusterPartition, State};
use crate::log::source::cluster::queues::Work;
use crate::log::source::cluster::runs::Runs;
use crate::units::Offset;

/// Records that no reader waits for are given up after this many pauses.
const RETRIES_AHEAD: u32 = 2;

/// Offsets that a reader needs now, or probably soon.
#[derive(Debug, Clone)]
pub(super) struct Want {
    /// The start moves up with each run that arrives.
    pub(super) offsets: Range<Offset>,
    /// About this many more bytes are wanted.
    pub(super) bytes: u64,
    /// The size of each fetch.
    pub(super) fetch_bytes: u64,
    /// Whether a reader waits for the first offset.
    pub(super) is_urgent: bool,
}

/// All wants of a partition. Only one of them is fetched at a time, since a request names a partition once.
#[derive(Debug, Default)]
pub(super) struct Wants {
    open: Vec<Want>,
    /// When the fetch began that is under way.
    sent: Option<Instant>,
    pub(super) trouble: Trouble,
    /// The last error that repeating doesn't help against, and its time.
    refusal: Option<(Instant, Failure)>,
}

/// The failed fetches at one offset.
#[derive(Debug, Default)]
pub(super) struct Trouble {
    from: Offset,
    pauses: u32,
    /// The error of the last attempt.
    pub(super) failure: Option<Failure>,
    pub(super) doubted: Option<Doubt>,
    /// A smaller fetch had no room for the first batch.
    pub(super) least_bytes: u64,
    pub(super) silence: Option<Silence>,
}

/// Answers in a row without a batch, although the high watermark is further on.
#[derive(Debug, Clone, Copy)]
pub(super) struct Silence {
    pub(super) since: Instant,
    pub(super) answers: u32,
    /// The high watermark in the first one.
    pub(super) until: Offset,
}

impl Want {
    /// Creates a want that no reader waits for.
    pub(super) const fn ahead(offsets: Range<Offset>, bytes: u64, fetch_bytes: u64) -> Self {
        Self { offsets, bytes, fetch_bytes, is_urgent: false }
    }

    /// Moves past the runs that are there. Returns whether anything is left to fetch.
    fn advance(&mut self, runs: &Runs, readable: &Range<Offset>) -> bool {
        while let Some(run) = runs.holding(self.offsets.start) {
            let extent = run.extent();
            (self.offsets.start, self.bytes) = (extent.next, self.bytes.saturating_sub(extent.len));
            self.is_urgent = false;
            // An answer ends with a whole batch, so it is a little shorter than requested.
            if self.bytes <= self.fetch_bytes / 8 {
                return false;
            }
        }
        !self.offsets.is_empty() && readable.contains(&self.offsets.start)
    }
}

impl Wants {
    pub(super) fn is_urgent(&self) -> bool {
        self.open.iter().any(|want| want.is_urgent)
    }

    /// Drops all wants, since repeating the request wouldn't help.
    pub(super) fn refuse(&mut self, failure: Failure) {
        (self.open, self.refusal) = (Vec::new(), Some((Instant::now(), failure)));
    }

    /// Counts a pause before the next attempt. Returns whether that attempt is still wanted.
    pub(super) fn keep_if_wanted(&mut self) -> bool {
        self.trouble.pauses += 1;
        let is_early = self.trouble.pauses <= RETRIES_AHEAD;
        self.open.retain(|want| want.is_urgent || is_early);
        !self.open.is_empty()
    }
}

impl State {
    /// Adds a want. Returns whether the partition has to be queued for it.
    pub(super) fn want(&mut self, mut new: Want) -> bool {
        if !new.advance(&self.runs, &self.offsets()) {
            return false;
        }
        let Some(old) = self.wants.open.iter_mut().find(|old| old.offsets.start == new.offsets.start) else {
            self.wants.open.push(new);
            return self.wants.sent.is_none();
        };
        (old.bytes, old.fetch_bytes) = (old.bytes.max(new.bytes), old.fetch_bytes.max(new.fetch_bytes));
        old.offsets.end = old.offsets.end.max(new.offsets.end);
        old.is_urgent |= new.is_urgent;
        false
    }

    /// Drops the wants that are fulfilled. Returns whether the partition has to be fetched.
    pub(super) fn has_wants(&mut self) -> bool {
        for want in std::mem::take(&mut self.wants.open) {
            self.want(want);
        }
        self.wants.sent.is_none() && !self.wants.open.is_empty()
    }

    /// Returns the want to fetch now. No other one is returned until [`Self::end_fetch`].
    pub(super) fn begin_fetch(&mut self) -> Option<Want> {
        let Wants { open, sent, trouble, .. } = self.has_wants().then_some(&mut self.wants)?;
        let want = open.iter().find(|want| want.is_urgent).or(open.first())?;
        if trouble.from != want.offsets.start {
            *trouble = Trouble { from: want.offsets.start, ..Trouble::default() };
        }
        *sent = Some(Instant::now());
        Some(want.clone())
    }

    /// Returns whether the partition has to be fetched again.
    pub(super) fn end_fetch(&mut self) -> bool {
        self.wants.sent = None;
        self.has_wants()
    }
}

impl Shared {
    /// Waits until a run holds `offsets.start`, unless the log ends before.
    pub(super) fn wait_for_records(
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
            match (state.runs.holding(from), state.offsets()) {
                (Some(_), _) => return Ok(()),
                (None, readable) if from < readable.start => return Err(Failure::gone()),
                (None, readable) if from >= readable.end => {
                    return state.follow_refusal.clone().map_or(Ok(()), Err);
                }
                (None, _) => {}
            }
            let refusal =
                state.wants.refusal.clone().filter(|(at, _)| *at >= began).map(|(_, refusal)| refusal);
            if let Some(failure) = refusal.or_else(|| self.check_worth_waiting(partition, &state).err()) {
                break failure;
            }
            if state.want(Want { offsets: offsets.clone(), bytes: 1, fetch_bytes, is_urgent: true }) {
                self.queue(Work::Records, [partition.clone()]);
            }
            let left = self.time_left(partition, &state, began);
            if left.is_zero() {
                let failure = self.time_out(partition, state.wants.trouble.failure.as_ref());
                self.give_up(partition, &mut state, &failure);
                break failure;
            }
            partition.changed.wait_for(&mut state, left.min(CHECK_INTERVAL));
        };
        // Another reader of the same offset adds its want again.
        state.wants.open.retain(|want| want.offsets.start != from);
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
}
