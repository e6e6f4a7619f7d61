//! Follows each partition through the kept runs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use crate::log::LogError;
use crate::log::backup::inventory::{Inventory, LogId, SavedSegment};
use crate::log::backup::manifest::Run;
use crate::log::backup::names::{self, RunNumber};
use crate::log::backup::rebuilding::Copies;
use crate::log::backup::runs::Runs;
use crate::log::backup::store::or_damage;
use crate::log::backup::topics::{Log, Stamp, Succession, Topic, Topics};
use crate::threads::side_by_side::Crew;
use crate::units::printable::counted;
use crate::units::{Offset, PartitionId, Timestamp, TopicPartition};

/// Each result has the topics of a run.
const CREW: Crew = Crew { threads: 32, waiting: 32 };
/// A segment takes about a kilobyte of memory. So many full ones have 80 TB.
const MAX_SEGMENTS: usize = 5_000_000;
/// So many stretches on each side are searched for the copy of a segment. One further away has lost at least as much of it.
const NEAR_STRETCHES: usize = 3;

/// The topics and the segments of all runs.
#[derive(Default)]
pub(super) struct Collected {
    pub(super) topics: BTreeMap<String, TopicHistory>,
    pub(super) inventory: Inventory,
    /// The damage of the runs that are left out.
    faults: Vec<String>,
}

pub(super) struct TopicHistory {
    /// The last state, without its logs.
    pub(super) last: Topic,
    pub(super) last_run: Stamp,
    pub(super) partitions: BTreeMap<PartitionId, Vec<Stretch>>,
    /// The last run of each earlier topic of this name.
    pub(super) earlier_topics: Vec<RunNumber>,
}

/// The runs in which one log of a partition has grown without a gap.
pub(super) struct Stretch {
    pub(super) id: LogId,
    /// The last state, with the first start and all losses.
    pub(super) log: Log,
    pub(super) first_run: Stamp,
    pub(super) last_run: Stamp,
    /// The time by which the first run had read the partition.
    first_read: Timestamp,
    /// The last run that has read the partition from its source.
    last_taken: Stamp,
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

/// A run, and what it has changed.
struct Change {
    run: Run,
    /// `None` if they are those of an earlier run.
    topics: Option<Topics>,
    segments: Inventory,
}

impl Collected {
    /// Also returns the newest run that can be read, and its topics.
    pub(super) fn read(runs: &Runs) -> Result<(Run, Topics, Self), LogError> {
        let mut collected = Self::default();
        let mut newest: Option<Run> = None;
        let mut topics = Topics::default();
        let add = |change: Result<Change, LogError>| {
            let is_next =
                |run: &Run| newest.as_ref().is_some_and(|previous| previous.number + 1 == run.number);
            let change = change.and_then(|change| {
                if is_next(&change.run) { Ok(change) } else { Change::whole(runs, change.run) }
            });
            match or_damage(change)? {
                Ok(Change { run, topics: changed, segments }) => {
                    topics = changed.unwrap_or_else(|| std::mem::take(&mut topics));
                    topics.current.iter().for_each(|(name, topic)| collected.add_topic(name, topic, &run));
                    collected.inventory.append(segments);
                    newest = Some(run);
                }
                Err(damage) => collected.faults.push(damage.to_string()),
            }
            if collected.inventory.segment_count() > MAX_SEGMENTS {
                return Err(runs.store.fault(
                    names::HISTORY,
                    format!("it has more than {MAX_SEGMENTS} segments, which is the limit"),
                ));
            }
            Ok(())
        };
        CREW.each(&Vec::from_iter(runs.numbers()), |number| Change::read(runs, *number), add)?;
        let newest =
            newest.ok_or_else(|| runs.store.fault(names::HISTORY, collected.fault().unwrap_or_default()))?;
        Ok((newest, topics, collected))
    }

    /// Names the runs that are left out.
    pub(super) fn fault(&self) -> Option<String> {
        Some(format!("the history lacks {}: {}", counted(self.faults.len(), "run"), self.faults.last()?))
    }

    fn add_topic(&mut self, name: &str, topic: &Topic, holder: &Run) {
        let run = holder.stamp();
        let history = self.topics.entry(name.to_owned()).or_insert_with(|| TopicHistory {
            last: Topic::default(),
            last_run: run,
            partitions: BTreeMap::new(),
            earlier_topics: Vec::new(),
        });
        if history.last.id.as_ref().zip(topic.id.as_ref()).is_some_and(|(old, new)| old != new) {
            history.earlier_topics.push(history.last_run.number);
            history.partitions.clear();
        }
        history.last = Topic { logs: BTreeMap::new(), ..topic.clone() };
        history.last_run = run;
        for (partition, log) in &topic.logs {
            let stretches = history.partitions.entry(*partition).or_default();
            let taken = topic.taken_by.unwrap_or(run);
            if let Some(last) = stretches.last_mut().filter(|last| last.may_hide_truncation(log)) {
                last.unconfirmed = Some((last.last_run.number, last.log.end));
            }
            match stretches.last_mut().filter(|last| last.goes_on_with(log)) {
                Some(last) => last.extend(log, run, taken),
                None => {
                    let id = LogId::new(name, *partition, log);
                    stretches.push(Stretch {
                        id,
                        log: log.clone(),
                        first_run: run,
                        first_read: holder.end_time(),
                        last_run: run,
                        last_taken: taken,
                        unconfirmed: None,
                    });
                }
            }
        }
    }
}

impl Change {
    fn read(runs: &Runs, number: RunNumber) -> Result<Self, LogError> {
        let run = runs.get(number)?;
        let own = Some(&run.contents.topics).filter(|topics| names::run_of(&topics.path) == Some(number));
        let topics = own.map(|own| runs.store.read(own)).transpose()?;
        Ok(Self { topics, segments: Inventory::added_by(&runs.store, &run)?, run })
    }

    /// Reads all of a run, since the one before it is not known.
    fn whole(runs: &Runs, run: Run) -> Result<Self, LogError> {
        let topics = Some(runs.store.read(&run.contents.topics)?);
        Ok(Self { topics, segments: Inventory::of_run(&runs.store, &run.contents)?, run })
    }
}

impl Stretch {
    /// A writer forgets the open transactions of a log whose records have all expired, so that ends a stretch too.
    fn goes_on_with(&self, log: &Log) -> bool {
        let has_none_open = self.log.open_transactions.as_ref().is_none_or(Vec::is_empty);
        log.since_run == self.log.since_run
            && (log.start < self.log.end || log.start == self.log.end && has_none_open)
    }

    /// Once retention has deleted all saved batches, only an unchanged leader epoch proves that none was cut before.
    fn may_hide_truncation(&self, next: &Log) -> bool {
        let Some(last) = self.log.last_batch else { return false };
        let is_same = |old: Option<i32>, new| old.is_some() && old == new;
        next.start >= self.log.end
            && !is_same(self.log.leader_epoch, next.leader_epoch)
            && !is_same(last.leader_epoch, next.last_batch.and_then(|batch| batch.leader_epoch))
    }

    fn extend(&mut self, log: &Log, run: Stamp, taken: Stamp) {
        let Log { start, succession, purged_below, .. } = self.log;
        let mut losses = std::mem::take(&mut self.log.losses);
        losses.retain(|loss| !log.losses.contains(loss));
        losses.extend_from_slice(&log.losses);
        self.log = Log { start, succession, purged_below, losses, ..log.clone() };
        self.last_run = run;
        if log.faults.is_empty() {
            self.last_taken = taken;
        }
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
    pub(super) fn copies(&self, stretch: &Stretch, segment: &SavedSegment) -> Option<Box<Copies>> {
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
        (!logs.is_empty()).then(|| Box::new(Copies { offsets, logs }))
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
