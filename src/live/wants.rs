//! The records that readers want of a partition.

use std::ops::Range;
use std::time::Instant;

use crate::live::check::Doubt;
use crate::live::failures::Failure;
use crate::live::runs::Runs;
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
    pub(super) sent: Option<Instant>,
    pub(super) trouble: Trouble,
    /// The last error that repeating doesn't help against, and its time.
    pub(super) refusal: Option<(Instant, Failure)>,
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

    /// Adds a want for the `readable` offsets that no run holds. Returns whether the partition has to be queued for it.
    pub(super) fn add(&mut self, mut new: Want, runs: &Runs, readable: &Range<Offset>) -> bool {
        if !new.advance(runs, readable) {
            return false;
        }
        let Some(old) = self.open.iter_mut().find(|old| old.offsets.start == new.offsets.start) else {
            self.open.push(new);
            return self.sent.is_none();
        };
        (old.bytes, old.fetch_bytes) = (old.bytes.max(new.bytes), old.fetch_bytes.max(new.fetch_bytes));
        old.offsets.end = old.offsets.end.max(new.offsets.end);
        old.is_urgent |= new.is_urgent;
        false
    }

    /// Drops the wants that are fulfilled. Returns whether the partition has to be fetched.
    pub(super) fn advance(&mut self, runs: &Runs, readable: &Range<Offset>) -> bool {
        for want in std::mem::take(&mut self.open) {
            self.add(want, runs, readable);
        }
        self.sent.is_none() && !self.open.is_empty()
    }

    /// Drops the want of a reader that has given up. Another reader of the same offset adds it again.
    pub(super) fn cancel(&mut self, from: Offset) {
        self.open.retain(|want| want.offsets.start != from);
    }

    /// Returns the want to fetch now.
    pub(super) fn begin_fetch(&mut self) -> Option<Want> {
        let Self { open, sent, trouble, .. } = self;
        let want = open.iter().find(|want| want.is_urgent).or(open.first())?;
        if trouble.from != want.offsets.start {
            *trouble = Trouble { from: want.offsets.start, ..Trouble::default() };
        }
        *sent = Some(Instant::now());
        Some(want.clone())
    }
}
