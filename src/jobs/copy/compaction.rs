//! Warns if the cleaner may have removed a tombstone whose value is copied. Nothing brings such a tombstone back.

use std::time::Duration;

use super::loading::Step;
use super::state::State;
use super::writing::Transfer;
use crate::jobs::tombstones::{self, Interval};
use crate::log::partition::Partition;
use crate::reader::piece::Piece;
use crate::units::{Offset, Timestamp};
use crate::write::append::now;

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
        for (partition, origin) in unbegun.iter().zip(tombstones::origins(&self.source.opened, &unbegun)) {
            state.partitions.entry(partition.name.partition).or_default().origin = Some(origin);
        }
    }

    /// Judges a step before the state moves behind it.
    pub(super) fn judge_step(&self, step: &Step, state: &mut State) {
        let partition = &step.view.partition;
        if state.run.doubts_tombstones {
            return;
        }
        let place = *state.partitions.entry(step.id).or_default();
        let opened = &self.source.opened;
        let interval = match place.origin {
            // The batches of the first step were all there at the same time.
            _ if !step.is_compacted || place.next == place.first => None,
            Some(origin) => {
                Interval::in_first_pass(opened, partition, origin, time_since(state.caught_up_ms))
            }
            None => Some(Interval::since_end(opened, partition, state.caught_up_ms.map(Timestamp))),
        };
        let risk = interval.and_then(|interval| interval.risk(opened, self.source.cleaner()));
        let risk = state.run.recount.add_turn(&step.view, step.tally.clone(), Offset(place.first), risk);
        state.open_doubt = state.run.recount.open_reason();
        self.warn_of_tombstones(risk, state);
    }

    /// Reads the partitions that are in doubt again.
    pub(super) fn settle_doubts(&self, state: &mut State) {
        if state.open_doubt.take().is_some() {
            let remaining = state.run.recount.settle(&self.source.opened, self.observer).pop();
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
}

/// A state that was rebuilt from the records has no time.
fn time_since(time_ms: Option<i64>) -> Duration {
    time_ms.map_or(Duration::MAX, |then| Duration::from_millis(now().0.abs_diff(then)))
}
