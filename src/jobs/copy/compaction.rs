//! Keeps the cleaner from changing the keys of a copy unnoticed.
//!
//! The cleaner may replace a record that the copy has not read yet by one behind the planned end. So the copy goes on to a later end.
//! The cleaner may also remove a tombstone whose value is copied. Nothing brings that back, so the user is warned.

use std::time::Duration;

use super::loading::Step;
use super::state::State;
use super::writing::Transfer;
use crate::jobs::tombstones::{self, Interval};
use crate::log::partition::Partition;
use crate::reader::piece::Piece;
use crate::reader::plan;
use crate::units::{Offset, Timestamp};
use crate::write::append::now;

/// So often a copy goes on to a later end. Each further round needs another pass of the cleaner.
const MAX_ROUNDS: usize = 10;

impl Transfer<'_> {
    /// Warns before a copy goes on, so that the user can begin a new one instead.
    pub(super) fn warn_of_long_pause(&self, state: &mut State) {
        if state.records() == 0 {
            return;
        }
        let cleaner = self.source.cleaner();
        let Some(limit) = cleaner.tombstone_time.filter(|_| !cleaner.is_off) else { return };
        if time_since(state.caught_up_ms) > limit {
            state.run.doubts_tombstones = true;
            self.observer.warn(format!(
                "{}: more than delete.retention.ms={} may have passed since the last run. So tombstones may have expired, and deleted \
                 keys may keep their values in the copy. A new copy would be exact",
                self.source.topic,
                limit.as_millis()
            ));
        }
    }

    /// Notes the logs from which partitions get their first records.
    pub(super) fn note_origins(&self, pieces: &[Piece], state: &mut State) {
        let is_unbegun = |partition: &&Partition| {
            state.partitions.get(&partition.name.partition).is_some_and(|place| place.records == 0)
        };
        let unbegun =
            Vec::from_iter(pieces.iter().map(|piece| &*piece.snapshot.partition).filter(is_unbegun));
        for (partition, origin) in unbegun.iter().zip(tombstones::origins(&self.source.fs, &unbegun)) {
            state.partitions.entry(partition.name.partition).or_default().origin = Some(origin);
        }
    }

    /// Judges a step before the state moves behind it.
    pub(super) fn judge_step(&self, step: &Step, state: &mut State) {
        let partition = &step.view.partition;
        state.run.may_be_overtaken |= step.is_compacted && partition.has_running_broker();
        if state.run.doubts_tombstones {
            return;
        }
        let place = *state.partitions.entry(step.id).or_default();
        let fs = &self.source.fs;
        let interval = match place.origin {
            // The batches of the first step were all there at the same time.
            _ if !step.is_compacted || place.next == place.first => None,
            Some(origin) => Interval::in_first_pass(fs, partition, origin, time_since(state.caught_up_ms)),
            None => Some(Interval::since_end(fs, partition, state.caught_up_ms.map(Timestamp))),
        };
        let risk = interval.and_then(|interval| interval.risk(fs, self.source.cleaner()));
        let risk = state.run.recount.add_turn(&step.view, step.tally.clone(), Offset(place.first), risk);
        state.open_doubt = state.run.recount.open_reason();
        self.warn_of_tombstones(risk, state);
    }

    /// Reads the partitions that are in doubt again.
    pub(super) fn settle_doubts(&self, state: &mut State) {
        if state.open_doubt.take().is_some() {
            let remaining = state.run.recount.settle(&self.source.fs, self.observer).pop();
            self.warn_of_tombstones(remaining.map(|(_, reason)| reason), state);
        }
    }

    /// One warning is enough for all partitions and reasons.
    pub(super) fn warn_of_tombstones(&self, reason: Option<String>, state: &mut State) {
        let Some(reason) = reason else { return };
        state.open_doubt = None;
        if !std::mem::replace(&mut state.run.doubts_tombstones, true) {
            let place = if self.restoring.is_some() { "the restored topic" } else { "the copy" };
            self.observer.warn(tombstones::warning(&self.source.topic, &reason, place));
        }
    }

    /// Whether the copy has to go on after its `round`, since records behind its ends may have replaced some that it lacks.
    pub(super) fn needs_later_end(&self, state: &mut State, round: usize) -> anyhow::Result<bool> {
        let source = self.source;
        // A restore keeps to its plan, and warns of all new records.
        let has_fixed_end = self.restoring.is_some() || source.bounds.has_end();
        if !std::mem::take(&mut state.run.may_be_overtaken) || has_fixed_end || (self.observer.is_stopped)() {
            return Ok(false);
        }
        let wanted = Vec::from_iter(source.views()?.into_iter().map(|view| source.wanted(view, None)));
        let mut has_grown = false;
        for plan in plan::plan_anew(&source.fs, &wanted) {
            let plan = source.checked(plan)?;
            let place = state.partitions.get(&plan.snapshot.partition.name.partition);
            has_grown |= place.is_some_and(|place| place.next < plan.offsets.end.0);
        }
        if has_grown && round >= MAX_ROUNDS {
            self.observer.warn(format!(
                "{}: the cleaner has overtaken the copy {MAX_ROUNDS} times, so keys that were written again may be missing. \
                 The same command with --resume adds them",
                source.topic
            ));
        }
        Ok(has_grown && round < MAX_ROUNDS)
    }
}

/// A state that was rebuilt from the records has no time.
fn time_since(time_ms: Option<i64>) -> Duration {
    time_ms.map_or(Duration::MAX, |then| Duration::from_millis(now().0.abs_diff(then)))
}
