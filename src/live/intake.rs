//! Turns the answer to a fetch into a run.

use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;

use crate::client::{BrokerId, FetchPosition, Fetched};
use crate::live::answers::Need;
use crate::live::check::{Checked, Doubt, Expected, check};
use crate::live::compaction::Sighting;
use crate::live::partition::{Bounds, ClusterPartition, State, Term};
use crate::live::runs::{Extent, Replica, Run, Stored};
use crate::live::shared::Shared;
use crate::units::Offset;

/// The size up to which new records are added to the last run of a followed partition.
const GROWN_BYTES: u64 = 4 << 20;

/// An offset to fetch from, and the state of the log for which it was chosen.
#[derive(Debug)]
pub(super) struct Position {
    pub(super) partition: Arc<ClusterPartition>,
    pub(super) term: Term,
    pub(super) from: Offset,
    truncations: usize,
}

/// Where batches go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Keep {
    /// Into a new run. The caller saves it afterwards.
    Apart,
    /// To the end of the last run. A file for each few records would be too many.
    Growing,
}

impl Position {
    pub(super) fn new(partition: Arc<ClusterPartition>, state: &State, term: Term, from: Offset) -> Self {
        Self { partition, term, from, truncations: state.truncations.len() }
    }

    pub(super) fn to_fetch(&self, max_bytes: i32) -> FetchPosition<'_> {
        FetchPosition { target: self.partition.target(self.term), from: self.from, max_bytes }
    }

    /// Returns the partition's bounds, unless its log may have changed since the position was chosen.
    pub(super) fn bounds_in(&self, state: &State) -> Option<Bounds> {
        let is_same = !state.is_suspect && state.truncations.len() == self.truncations;
        state.bounds.filter(|bounds| is_same && bounds.term == self.term)
    }

    /// Adds a run, unless the log has changed. Returns whether the position's offset is in a run now.
    pub(super) fn add(&self, run: Run) -> bool {
        let mut state = self.partition.state.lock();
        if self.bounds_in(&state).is_some() {
            let offsets = self.from..run.extent().next;
            state.unanswered.retain(|earlier| !offsets.contains(&earlier.start));
            state.add(run);
        }
        state.runs.holding(self.from).is_some()
    }

    /// Adds a run without batches, unless a later batch is known: the broker would have sent that one.
    pub(super) fn add_gap(&self, until: Offset) -> bool {
        let mut state = self.partition.state.lock();
        let is_followed =
            state.runs.iter().any(|run| run.extent().last.is_some_and(|last| last.offset >= self.from));
        let Some(hole) = state.runs.hole_around(self.from).filter(|_| !is_followed) else { return false };
        if self.bounds_in(&state).is_none() {
            return false;
        }
        let end = until.min(hole.end);
        let (stored, replica) =
            (Stored::InMemory(Bytes::new()), Replica::new(self.term.epoch, self.term.leader));
        state.add(Run::new(self.from, Extent::empty(end), stored, SystemTime::now(), replica));
        state.unanswered.retain(|offsets| offsets.start != self.from);
        state.unanswered.push(self.from..end);
        state.runs.holding(self.from).is_some()
    }
}

impl Shared {
    /// Says what batches at a position have to fit. `None` if the position is outdated.
    pub(super) fn expected(&self, at: &Position, high_watermark: Offset) -> Option<Expected> {
        let state = at.partition.state.lock();
        let (bounds, hole) = at.bounds_in(&state).zip(state.runs.hole_around(at.from))?;
        Some(Expected {
            from: at.from,
            floor: hole.start,
            ceiling: hole.end,
            log_start: bounds.start,
            high_watermark,
            leader_epoch: at.term.epoch,
            is_irregular: state.is_irregular,
            doubted: None,
            limits: self.limits,
        })
    }

    /// Keeps the sound batches of an answer, and takes its offsets. `None` if the position is outdated.
    pub(super) fn take_in(
        &self,
        at: &Position,
        fetched: &Fetched,
        keep: Keep,
        doubted: Option<Doubt>,
        sender: (BrokerId, Need),
    ) -> Option<Checked> {
        let expected = self.expected(at, fetched.high_watermark);
        let mut records = fetched.records.clone();
        let checked =
            expected.map(|expected| self.check_answer(at, &mut records, &Expected { doubted, ..expected }));
        if let Some(checked) = &checked {
            at.partition.topic.note_batches(checked);
            let (time, replica) = (SystemTime::now(), Replica::new(at.term.epoch, Some(sender.0)));
            let mut state = at.partition.state.lock();
            state.is_irregular |= checked.is_irregular;
            state.sender = Some((at.term, sender.0));
            if let Some(last_missing) = checked.last_missing {
                state.compaction.note(Sighting { last_missing, time, replica }, fetched.high_watermark);
            }
            drop(state);
            self.store(at, checked, &records, keep, replica);
        }
        let mut state = at.partition.state.lock();
        if let Some(bounds) = at.bounds_in(&state) {
            match checked.as_ref().and_then(|checked| checked.conflict) {
                Some(offset) => state.truncate(offset),
                None => self.take_offsets(&at.partition, &mut state, bounds, fetched, sender),
            }
        }
        checked
    }

    /// Checks an answer. If other runs have some of its records, those are removed from it.
    fn check_answer(&self, at: &Position, records: &mut Bytes, expected: &Expected) -> Checked {
        let checked = check(records, expected);
        let is_odd = checked.doubt.is_some() || checked.conflict.is_some();
        let Some(shorter) = is_odd.then(|| self.without_overlaps(&at.partition, records, expected)).flatten()
        else {
            return checked;
        };
        *records = shorter;
        check(records, expected)
    }

    fn store(&self, at: &Position, checked: &Checked, records: &Bytes, keep: Keep, replica: Replica) {
        if checked.offsets.is_empty() || (keep == Keep::Growing && self.grow_last_run(at, checked, records)) {
            return;
        }
        let stored = match (records.slice(checked.bytes.clone()), keep) {
            (bytes, Keep::Growing) => self.cache.set_aside(&bytes, GROWN_BYTES).into(),
            (bytes, Keep::Apart) => Stored::InMemory(bytes),
        };
        at.add(Run::new(
            checked.offsets.start,
            Extent::new(checked, records),
            stored,
            SystemTime::now(),
            replica,
        ));
    }

    /// Appends batches to the last run, if the log ended with it, so that readers take it for the active segment.
    fn grow_last_run(&self, at: &Position, checked: &Checked, records: &[u8]) -> bool {
        let mut state = at.partition.state.lock();
        let (Some(bounds), Some(run)) = (at.bounds_in(&state), state.runs.last()) else { return false };
        let (old, bytes) = (run.extent(), records.get(checked.bytes.clone()).unwrap_or_default());
        // The batches before a gap may be older than the cleaning that has made it, so they must be in another run.
        let has_grown = (old.next, bounds.end) == (at.from, at.from)
            && checked.last_missing.is_none()
            && matches!(run.stored(), Stored::Cached(entry, start) if self.cache.append(&entry, bytes, start + old.len));
        if has_grown {
            *run.extent.lock() = old.continued(checked, records);
            state.set_bounds(Bounds { end: checked.offsets.end, ..bounds });
        }
        has_grown
    }

    /// Takes the offsets of an answer, so that a sequential reader needn't wait for `ListOffsets`.
    pub(super) fn take_offsets(
        &self,
        partition: &ClusterPartition,
        state: &mut State,
        old: Bounds,
        fetched: &Fetched,
        (broker, request): (BrokerId, Need),
    ) {
        let mut new = Bounds { start: old.start.max(fetched.log_start), end: fetched.high_watermark, ..old };
        // A near replica and a new leader may lag.
        if new.end >= old.end && self.cluster.broker_of(&partition.info.name) == Some(broker) {
            new.age = old.age.renewed(request);
            if fetched.last_stable >= new.start {
                state.answers.add_stable(fetched.last_stable, new.start, old.age.of_later(request));
            }
        }
        state.set_bounds(new);
    }
}
