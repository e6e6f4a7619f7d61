//! Follows a partition through the kept runs.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::archive::backup::inventory::{Inventory, LogId, SavedSegment};
use crate::archive::backup::manifest::Run;
use crate::archive::backup::names::RunNumber;
use crate::archive::backup::rebuilding::Copies;
use crate::archive::backup::runs::Runs;
use crate::archive::backup::topics::{Log, Stamp, Succession, Topic};
use crate::units::{Offset, Timestamp, TopicPartition};

/// So many stretches on each side are searched for the copy of a segment. One further away has lost at least as much of it.
const NEAR_STRETCHES: usize = 3;

/// The runs in which one log of a partition has grown without a gap.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stretch {
    pub(super) id: LogId,
    /// The last state, with the first start and all losses.
    pub(super) log: Log,
    pub(super) first_run: Stamp,
    pub(super) last_run: Stamp,
    /// The time by which the first run had read the partition.
    first_read: Timestamp,
    /// The epochs of the leader and of the last batch in the first run.
    first_epochs: [Option<i32>; 2],
    /// The last run that has read the partition from its source.
    last_taken: Stamp,
    /// The last run that has the log without a fault.
    sound_run: Option<RunNumber>,
    /// The last run whose records the next one could not compare with the source, and their end.
    pub(super) unconfirmed: Option<(RunNumber, Offset)>,
}

/// The stretches of a partition, and the way to their files.
pub(super) struct Stretches<'a> {
    pub(super) runs: &'a Runs,
    pub(super) name: TopicPartition,
    pub(super) topic: &'a Topic,
    /// The oldest is first.
    pub(super) all: &'a [Stretch],
    pub(super) inventory: &'a Inventory,
    /// The paths of the segments that are known to be lost.
    pub(super) lost: &'a BTreeSet<String>,
}

/// Adds the stretches of later runs.
pub(super) fn append(stretches: &mut Vec<Stretch>, later: Vec<Stretch>) {
    let mut later = later.into_iter().peekable();
    if let Some((last, next)) = stretches.last_mut().zip(later.peek()) {
        if last.may_hide_truncation(next) {
            last.unconfirmed = Some((last.last_run.number, last.log.end));
        }
        if let Some(next) = later.next_if(|next| last.goes_on_with(&next.log)) {
            last.extend(next);
        }
    }
    stretches.extend(later);
}

impl Stretch {
    /// Returns the stretch of a single run.
    pub(super) fn new(id: LogId, log: &Log, topic: &Topic, holder: &Run) -> Self {
        let run = holder.stamp();
        Self {
            id,
            log: log.clone(),
            first_run: run,
            last_run: run,
            first_read: holder.end_time(),
            first_epochs: epochs_of(log),
            last_taken: topic.taken_by.unwrap_or(run),
            sound_run: log.faults.is_empty().then_some(run.number),
            unconfirmed: None,
        }
    }

    /// A writer forgets the open transactions of a log whose records have all expired, so that ends a stretch too.
    fn goes_on_with(&self, log: &Log) -> bool {
        let has_none_open = self.log.open_transactions.as_ref().is_none_or(Vec::is_empty);
        log.since_run == self.log.since_run
            && (log.start < self.log.end || log.start == self.log.end && has_none_open)
    }

    /// Once retention has deleted all saved batches, only an unchanged leader epoch proves that none was cut before.
    fn may_hide_truncation(&self, next: &Self) -> bool {
        let mut epochs = epochs_of(&self.log).into_iter().zip(next.first_epochs);
        self.log.last_batch.is_some()
            && next.log.start >= self.log.end
            && !epochs.any(|(old, new)| old.is_some() && old == new)
    }

    fn extend(&mut self, mut later: Self) {
        let Log { start, succession, purged_below, .. } = self.log;
        let mut losses = std::mem::take(&mut self.log.losses);
        losses.retain(|loss| !later.log.losses.contains(loss));
        losses.append(&mut later.log.losses);
        self.log = Log { start, succession, purged_below, losses, ..later.log };
        self.last_run = later.last_run;
        self.unconfirmed = later.unconfirmed.or(self.unconfirmed);
        if later.sound_run.is_some() {
            self.sound_run = later.sound_run;
            self.last_taken = later.last_taken;
        }
    }

    /// Drops what the runs before one of its runs have added. `first` is the stretch of that run alone.
    pub(super) fn begin_with(&mut self, first: &Self) {
        let run = first.first_run.number;
        let mut later = std::mem::replace(self, first.clone());
        later.log.losses.retain(|loss| loss.offsets.end > first.log.start);
        later.sound_run.take_if(|sound| *sound < run);
        later.unconfirmed.take_if(|(earlier, _)| *earlier < run);
        self.extend(later);
    }

    /// Returns the writer's word on how this stretch goes on from the one before it. Runs between them may be missing.
    pub(super) fn succession_of(&self, earlier: &Self) -> Option<Succession> {
        if self.id == earlier.id {
            return Some(Succession::Same);
        }
        self.log.succession.filter(|_| self.log.since_run == earlier.last_run.number + 1)
    }

    /// Whether the cleaner may have removed a tombstone or a marker that neither stretch has. They last for `lifetime`.
    pub(super) fn may_have_missed_expiry(&self, earlier: &Self, lifetime: Duration) -> bool {
        let pause = Duration::from_millis(self.first_read.0.abs_diff(earlier.last_taken.time_ms.0));
        matches!(self.succession_of(earlier), None | Some(Succession::Compacted)) && pause >= lifetime
    }
}

impl<'a> Stretches<'a> {
    /// Returns the runs that have offsets of a segment in other files.
    pub(super) fn copies(&self, stretch: &Stretch, segment: &SavedSegment) -> Option<Copies> {
        let offsets = segment.name.base..segment.name.end;
        let index = self.all.partition_point(|other| other.first_run.number < stretch.first_run.number);
        let later = self.all[index + 1..].iter().take(NEAR_STRETCHES).map(|other| (other.first_run, other));
        let earlier =
            self.all[..index].iter().rev().take(NEAR_STRETCHES).map(|other| (other.last_run, other));
        let others = later
            .chain(earlier)
            .filter(|(_, other)| other.id != stretch.id && !self.segments(other, &offsets).is_empty());
        let mut logs = Vec::from_iter(others.map(|(run, other)| (run.number, other.id.clone())));
        // A merged segment is linked to none, and the run before has its parts.
        if stretch.first_run.number < segment.run && segment.name.linked(0, segment.bytes) == segment.name {
            logs.push((segment.run - 1, stretch.id.clone()));
        }
        (!logs.is_empty()).then_some(Copies { offsets, logs })
    }

    /// Returns the segments of a stretch that have some of these offsets.
    pub(super) fn segments(&self, stretch: &Stretch, offsets: &Range<Offset>) -> &'a [SavedSegment] {
        let start = offsets.start.max(stretch.log.start);
        let end = offsets.end.min(stretch.log.end);
        let all = self.inventory.of(&stretch.id);
        let rest = &all[all.partition_point(|segment| segment.name.end <= start)..];
        &rest[..rest.partition_point(|segment| segment.name.base < end)]
    }
}

fn epochs_of(log: &Log) -> [Option<i32>; 2] {
    [log.leader_epoch, log.last_batch.and_then(|batch| batch.leader_epoch)]
}
