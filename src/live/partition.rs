//! A partition of a live cluster: its offsets, its runs, and the listing that they make.

use std::collections::{HashMap, HashSet};
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use crate::client::{BrokerId, Cluster, EpochEnd, Metadata, Target};
use crate::format::names::{FileType, SegmentFile};
use crate::format::uuid::Uuid;
use crate::live::answers::{Age, Answers, Need, Question, Questions};
use crate::live::compaction::{Compaction, is_older_than_a_cleaning};
use crate::live::failures::Failure;
use crate::live::readers::Readers;
use crate::live::runs::{Replica, Run, Runs};
use crate::live::topics::ClusterTopic;
use crate::live::wants::{Want, Wants};
use crate::log::LogError;
use crate::log::source::{Cost, PartitionInfo, SegmentId, SegmentInfo, TimeAnswer};
use crate::units::{LeaderEpoch, Offset};

/// Brokers without topic ids don't show that a topic was deleted, created again and filled beyond its old end. That may
/// have happened in any pause of this length between two answers.
const RECREATION_TIME: Duration = Duration::from_secs(2);
/// How long damage is believed. The look-up of a file and its opening must see the same runs.
const DAMAGE_TIME: Duration = Duration::from_secs(1);

/// A partition that a program has looked at.
#[derive(Debug)]
pub(super) struct ClusterPartition {
    /// Identifies the partition in this process. A topic that is created again gets other numbers.
    pub(super) number: u64,
    pub(super) info: PartitionInfo,
    pub(super) topic: Arc<ClusterTopic>,
    /// Never locked during a request, or while a large file is written.
    pub(super) state: Mutex<State>,
    /// Wakes the threads that wait for an answer.
    pub(super) changed: Condvar,
}

/// All that is known of a partition, and all that is wanted of it.
#[derive(Debug, Default)]
pub(super) struct State {
    /// `None` before the first answer.
    pub(super) bounds: Option<Bounds>,
    pub(super) runs: Runs,
    /// When a program has last looked at one of its files.
    pub(super) looked_at: Option<Instant>,
    /// When a reader has last demanded new answers. That also outdates the last stable offset, and answers that are under way.
    pub(super) forgotten_at: Option<Instant>,
    /// Changes with the listing.
    pub(super) version: u64,
    /// The offsets from which records were replaced, in the order in which that was noticed.
    pub(super) truncations: Vec<Offset>,
    /// The offsets of the runs that stand for empty answers.
    pub(super) unanswered: Vec<Range<Offset>>,
    /// The run in which the last truncation has fallen. It is no longer listed, but readers of its first records go on.
    pub(super) cut_run: Option<Arc<Run>>,
    /// Set if a broker has called a known offset out of range.
    pub(super) is_suspect: bool,
    /// See [`Expected::is_irregular`](super::check::Expected::is_irregular). Gaps in other partitions prove nothing about this one.
    pub(super) is_irregular: bool,
    /// The ends of epochs, by the epoch of the leader that was asked and the epoch in question.
    pub(super) epoch_ends: HashMap<(Option<LeaderEpoch>, LeaderEpoch), EpochEnd>,
    pub(super) compaction: Compaction,
    /// The broker that has sent the last records. With `client.rack`, that may be a follower.
    pub(super) sender: Option<(Term, BrokerId)>,
    pub(super) answers: Answers,
    pub(super) questions: Questions,
    pub(super) wants: Wants,
    pub(super) readers: Readers,
    /// Why new records can't be followed, if repeating doesn't help.
    pub(super) follow_refusal: Option<Failure>,
    /// Whether a reader has timed out since the last answer for followers. They look again at the next one.
    pub(super) has_timed_out: bool,
    /// When a reader has last waited the whole time limit in vain, and why.
    pub(super) gave_up: Option<(Instant, Failure)>,
}

/// The offsets that can be read.
#[derive(Debug, Clone, Copy)]
pub(super) struct Bounds {
    pub(super) start: Offset,
    /// The largest high watermark so far. A new leader's may lag, so only a truncation lowers it.
    pub(super) end: Offset,
    /// The leader whose log is known to have all runs.
    pub(super) term: Term,
    pub(super) age: Age,
}

/// A leader and its epoch. Records are never replaced within one term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Term {
    pub(super) leader: Option<BrokerId>,
    /// Brokers before 2.1 don't report it.
    pub(super) epoch: Option<LeaderEpoch>,
}

/// What the id of a listed segment stands for.
#[derive(Debug, Clone, Copy)]
pub(super) enum Listed {
    /// The run with this number.
    Run(i64),
    /// The offsets from the segment's base to this one, which were not fetched.
    MissingUntil(Offset),
}

impl Listed {
    fn id(self, partition: u64) -> SegmentId {
        let number = match self {
            Self::Run(number) => -number,
            Self::MissingUntil(end) => end.0,
        };
        SegmentId((u128::from(partition) << 64 | u128::from(number.cast_unsigned())).to_be_bytes())
    }

    /// Returns the number of the partition, and the part of it.
    pub(super) fn from_id(id: SegmentId) -> (u64, Self) {
        let id = u128::from_be_bytes(id.0);
        let (partition, number) = ((id >> 64) as u64, (id as u64).cast_signed());
        (
            partition,
            if number < 0 { Self::Run(number.wrapping_neg()) } else { Self::MissingUntil(Offset(number)) },
        )
    }
}

impl ClusterPartition {
    /// See [`State::has_timed_out`].
    pub(super) fn note_failure(&self, failure: &Failure) {
        self.state.lock().has_timed_out |= failure.kind == io::ErrorKind::TimedOut;
    }

    /// Notes a failure, and returns it as the error for a reader.
    pub(super) fn error(&self, failure: Failure, action: &'static str) -> LogError {
        self.note_failure(&failure);
        failure.into_error(self.path(), action)
    }

    /// Names the partition in messages.
    pub(super) fn path(&self) -> &Path {
        self.info.origin.path()
    }

    /// Returns the partition's term; `None` if its topic was deleted, or created again.
    pub(super) fn term_in(&self, metadata: &Metadata) -> Option<Term> {
        let topic = metadata.topic(&self.info.name.topic)?;
        let partition = metadata.partition(&self.info.name)?;
        let term = Term { leader: partition.leader, epoch: partition.leader_epoch };
        (topic.id == self.info.id.map(|id| Uuid(id.0))).then_some(term)
    }

    /// Like [`Self::term_in`], for a thread that has taken the partition from its queue. If it is gone, nothing stays wanted.
    pub(super) fn term_or_abandon(&self, metadata: &Metadata) -> Option<Term> {
        self.term_in(metadata).or_else(|| {
            let mut state = self.state.lock();
            state.questions = Questions::default();
            state.wants.refuse(Failure::gone());
            self.changed.notify_all();
            None
        })
    }

    /// Names the partition in a request that only the leader of `term` may answer. A single replica answers in any term.
    pub(super) fn target(&self, term: Term) -> Target<'_> {
        Target { partition: &self.info.name, epoch: term.epoch.filter(|_| !self.topic.is_one_replica) }
    }

    /// Returns the replica that has sent the last records of this term, or else the one that will be asked for them.
    pub(super) fn replica_in(&self, term: Term, cluster: &Cluster) -> Replica {
        let sender = self.state.lock().sender_in(term);
        Replica::new(term.epoch, sender.or_else(|| cluster.broker_to_fetch(&self.info.name)))
    }

    /// Whether records may have been replaced since the last answer. They have to be validated before anything is added.
    pub(super) fn needs_validation(&self, state: &State, term: Term) -> bool {
        state.bounds.is_some_and(|bounds| {
            let may_be_recreated = self.info.id.is_none() && bounds.age.answered.elapsed() >= RECREATION_TIME;
            bounds.term != term || state.is_suspect || may_be_recreated
        })
    }

    /// Drops the runs that may have been compacted, or were compacted by another replica. Also drops those with damage: the network or
    /// the broker may have been repaired.
    ///
    /// The runs with the numbers in `lost` go too. Returns whether a run was dropped.
    pub(super) fn forget_outdated(&self, cluster: &Cluster, lost: &HashSet<i64>) -> bool {
        let oldest = self.state.lock().runs.iter().map(|run| run.fetched).min();
        let may_be_compacted = oldest.is_some_and(|oldest| self.topic.may_have_compacted(cluster, oldest));
        let replica = self.term_in(&cluster.last_metadata()).map(|term| self.replica_in(term, cluster));
        let is_outdated = |run: &Run| {
            let is_old_damage =
                run.extent().is_damaged && !run.fetched.elapsed().is_ok_and(|age| age < DAMAGE_TIME);
            is_old_damage
                || lost.contains(&run.number)
                || replica.is_some_and(|replica| run.is_compacted_elsewhere(replica))
                || (may_be_compacted && is_older_than_a_cleaning(run.fetched))
        };
        let mut state = self.state.lock();
        let has_dropped = state.runs.drop_if(is_outdated);
        if has_dropped {
            state.version += 1;
            // The next reader would pass for an earlier one that already has its run, so nothing would be fetched ahead for it.
            state.readers = Readers::default();
        }
        has_dropped
    }

    /// Drops these runs, so that their offsets are fetched anew.
    pub(super) fn drop_runs(&self, runs: &[Arc<Run>]) {
        let numbers = HashSet::<_>::from_iter(runs.iter().map(|run| run.number));
        let mut state = self.state.lock();
        state.version += u64::from(state.runs.drop_if(|run| numbers.contains(&run.number)));
    }

    /// Returns the numbers of the runs that the cache has lost.
    pub(super) fn lost_runs(&self) -> HashSet<i64> {
        let runs: Vec<_> = self.state.lock().runs.iter().cloned().collect();
        runs.iter().filter(|run| !run.is_local()).map(|run| run.number).collect()
    }

    /// Lists the recently used runs, and the ranges between them as missing. An empty partition has one empty range.
    pub(super) fn listing(&self) -> Vec<SegmentInfo> {
        let state = self.state.lock();
        let Range { start: mut next, end } = state.offsets();
        let mut listing = Vec::new();
        for run in state.runs.listed() {
            if next < run.from {
                listing.push(self.segment(next, Listed::MissingUntil(run.from)));
            }
            listing.push(self.segment(run.from, Listed::Run(run.number)));
            next = run.extent().next;
        }
        if next < end || listing.is_empty() {
            listing.push(self.segment(next, Listed::MissingUntil(end)));
        }
        listing
    }

    fn segment(&self, base: Offset, listed: Listed) -> SegmentInfo {
        SegmentInfo {
            base,
            id: listed.id(self.number),
            path: self.path().join(SegmentFile::live(base, FileType::Log).to_string()),
            len: 0,
            changed: None,
            cost: if matches!(listed, Listed::Run(_)) { Cost::Fetched } else { Cost::Missing },
        }
    }
}

impl State {
    /// Returns the offsets that can be read, as far as they are known.
    pub(super) fn offsets(&self) -> Range<Offset> {
        self.bounds.map(|bounds| bounds.start..bounds.end).unwrap_or_default()
    }

    /// Whether a broker or the cache has brought records. Rendered ones may outlast their runs.
    pub(super) fn has_had_records(&self) -> bool {
        self.sender.is_some() || self.runs.last().is_some()
    }

    pub(super) fn sender_in(&self, term: Term) -> Option<BrokerId> {
        self.sender.filter(|(own, _)| *own == term).map(|(_, broker)| broker)
    }

    /// Returns the known answer to a question. For [`Question::Bounds`] and [`Question::Stable`], it has the end.
    pub(super) fn answer(&self, question: Question, need: Need) -> Option<TimeAnswer> {
        let bounds = self.bounds.filter(|_| !self.is_suspect)?;
        self.answers.get(
            question,
            Need { not_before: self.forgotten_at.max(need.not_before), ..need },
            &self.offsets(),
            bounds.age,
        )
    }

    /// See [`Wants::add`].
    pub(super) fn want(&mut self, new: Want) -> bool {
        self.wants.add(new, &self.runs, &self.offsets())
    }

    /// See [`Wants::advance`].
    pub(super) fn has_wants(&mut self) -> bool {
        self.wants.advance(&self.runs, &self.offsets())
    }

    /// Returns the run that was listed with this number, if it is still valid.
    pub(super) fn run(&self, from: Offset, number: i64) -> Option<&Arc<Run>> {
        self.runs.get(from).into_iter().chain(&self.cut_run).find(|run| run.number == number)
    }

    /// Takes the offsets of a newer answer.
    pub(super) fn set_bounds(&mut self, mut new: Bounds) {
        let old = self.offsets();
        new.end = new.end.max(old.end).max(new.start);
        self.runs.drop_before(new.start);
        let is_run_longer = self.runs.last().is_some_and(|last| last.extent().next == new.end);
        if new.start != old.start || (new.end != old.end && !is_run_longer) {
            self.version += 1;
        }
        self.bounds = Some(new);
    }

    /// Adds a run, unless another thread has added some of its offsets meanwhile.
    pub(super) fn add(&mut self, run: Run) {
        let next = run.extent().next;
        if let Some(bounds) = self.bounds.filter(|bounds| bounds.start < next)
            && self.runs.insert(run)
        {
            self.version += 1;
            self.set_bounds(Bounds { end: next, ..bounds });
        }
    }

    /// Lists the run that holds an offset, and returns it.
    pub(super) fn list_run_at(&mut self, offset: Offset) -> Option<Arc<Run>> {
        let run = self.runs.holding(offset)?.clone();
        self.version += u64::from(self.runs.list(run.from));
        Some(run)
    }

    /// Notes that the cluster has lost the records from `offset` on.
    pub(super) fn truncate(&mut self, offset: Offset) {
        let cut = self.runs.holding(offset).filter(|run| run.from < offset).cloned();
        self.cut_run = cut.or(self.cut_run.take());
        self.runs.drop_if(|run| run.extent().next > offset);
        if let Some(bounds) = &mut self.bounds {
            (bounds.start, bounds.end) = (bounds.start.min(offset), bounds.end.min(offset));
        }
        self.truncations.push(offset);
        self.compaction.truncate(offset);
        self.unanswered.retain(|offsets| offsets.start < offset);
        self.answers = Answers::default();
        // The offsets are requested again before anything is fetched or shown.
        self.is_suspect = true;
        self.version += 1;
    }
}
