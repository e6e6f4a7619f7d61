//! Reads the partitions of a run in waves.
//!
//! Many small partitions share their round trips. Large ones are read a few at a time, so that their segments fill up and are
//! published early, and the unfinished ones take little space.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::convert::Infallible;
use std::ops::Range;

use super::batches::{Batches, Collecting};
use super::draft::DraftRun;
use super::lane::{Beginning, Lane, Precedence, Step};
use super::leftovers::Leftovers;
use super::segment::Publisher;
use crate::archive::backup::store::Store;
use crate::jobs::observer::{Observer, path_of};
use crate::jobs::tombstones;
use crate::jobs::tombstones::recount::{Recount, Tally};
use crate::log::gap::{Cause, Gap};
use crate::opened::source::Opened;
use crate::reader::piece::{Piece, Progress, Turn};
use crate::reader::plan::{self, Plan, Wanted, count};
use crate::reader::rounds::{self, Receiver};
use crate::reader::stretch;
use crate::threads::side_by_side::Crew;
use crate::units::{Offset, TopicPartition};
use crate::view::scope::Isolation;

/// The expected size of a wave's unfinished segments. At twice as much, they are ended early.
const WAVE_BYTES: u64 = 256 << 20;
/// Each partition of a wave has an open file.
const WAVE_PARTITIONS: usize = 512;
/// How often a partition is read while its cleaner keeps overtaking the backup.
const MAX_PASSES: usize = 10;

/// The partitions of a run while they are read.
pub(super) struct Waves<'a> {
    opened: &'a Opened,
    store: &'a Store,
    observer: Observer<'a>,
    publisher: &'a Publisher<'a>,
    leftovers: &'a Leftovers,
    pub(super) lanes: &'a mut [Lane],
    /// The lanes of the current wave that want no more turns.
    is_dropped: Vec<bool>,
    open_bytes: u64,
    /// The bytes and the offsets that were read. They begin with a guess.
    read: (u64, u64),
    /// The warnings that were given. Other partitions and later passes find their reasons again.
    warnings: BTreeSet<String>,
    recount: Recount,
    /// The lanes of the current wave that have taken a doubt over from another process.
    resumed: HashMap<TopicPartition, usize>,
}

/// A partition before its wave.
pub(super) struct Waiting {
    lane: usize,
    plan: Plan,
    beginnings: Vec<Beginning>,
    /// Whether the beginnings are only compared, and all records are read.
    is_renewed: bool,
}

impl Waiting {
    /// The offsets that will probably be read.
    fn offsets(&self) -> Range<Offset> {
        if self.is_renewed { self.plan.offsets.clone() } else { self.new_offsets() }
    }

    /// The offsets from the last saved batch on.
    fn new_offsets(&self) -> Range<Offset> {
        let from = self
            .beginnings
            .first()
            .map(|(log, _)| log.last_batch.map_or(log.end, |last| Offset(last.offset)));
        self.plan.offsets.start.max(from.unwrap_or_default())..self.plan.offsets.end
    }
}

impl<'a> Waves<'a> {
    pub(super) fn new(
        draft: &DraftRun<'a>,
        publisher: &'a Publisher<'a>,
        lanes: &'a mut [Lane],
        leftovers: &'a Leftovers,
    ) -> Self {
        Self {
            opened: draft.opened,
            store: draft.store,
            observer: draft.observer,
            publisher,
            leftovers,
            is_dropped: vec![false; lanes.len()],
            lanes,
            open_bytes: 0,
            read: (256, 1),
            warnings: BTreeSet::new(),
            recount: Recount::default(),
            resumed: HashMap::new(),
        }
    }

    /// Has the chosen partitions go on to later ends.
    pub(super) fn reopen(&mut self, is_chosen: impl Fn(Precedence) -> bool) {
        for lane in self.lanes.iter_mut().filter(|lane| lane.step == Step::Done && is_chosen(lane.precedence))
        {
            lane.step = Step::CatchUp;
        }
    }

    /// Reads the partitions that have a step left until they have none.
    pub(super) fn finish(&mut self) -> anyhow::Result<()> {
        for _ in 0..MAX_PASSES {
            let queue = self.plan();
            self.read(queue)?;
        }
        for lane in self.lanes.iter_mut().filter(|lane| lane.has_step()) {
            lane.fail(format!(
                "{}: its batches changed during each of {MAX_PASSES} attempts to read them",
                path_of(lane.name())
            ));
        }
        Ok(())
    }

    /// Gets the current ends of the partitions that have a step left.
    pub(super) fn plan(&mut self) -> VecDeque<Waiting> {
        let mut queue = Vec::from_iter(
            [Precedence::Offsets, Precedence::Compacted, Precedence::Other]
                .into_iter()
                .flat_map(|one| self.plan_some(one)),
        );
        // Streams purges every 30 seconds, so its records can't wait behind large topics.
        queue.sort_by_key(|waiting| !self.lanes[waiting.lane].is_purged);
        queue.into()
    }

    fn plan_some(&mut self, precedence: Precedence) -> VecDeque<Waiting> {
        let is_open =
            |lane: &usize| self.lanes[*lane].has_step() && self.lanes[*lane].precedence == precedence;
        let open: Vec<_> = (0..self.lanes.len()).filter(is_open).collect();
        let wanted: Vec<_> = open
            .iter()
            .map(|lane| Wanted::all(self.lanes[*lane].view.clone(), Isolation::ReadUncommitted))
            .collect();
        let mut queue = VecDeque::new();
        for (lane, plan) in open.into_iter().zip(plan::plan_anew(self.opened, &wanted)) {
            match plan {
                Ok(plan) => queue.push_back(Waiting {
                    lane,
                    beginnings: self.lanes[lane].beginnings(&plan.offsets, self.leftovers),
                    is_renewed: self.lanes[lane].renewal.is_some() && self.lanes[lane].step == Step::GoOn,
                    plan,
                }),
                Err(gap) => self.lanes[lane].fail(gap.problem.cause),
            }
        }
        queue
    }

    pub(super) fn read(&mut self, mut queue: VecDeque<Waiting>) -> anyhow::Result<()> {
        self.observer.begin("saving", queue.iter().map(|waiting| count(&waiting.offsets())).sum());
        let keys = Vec::from_iter(self.lanes.iter().map(|lane| lane.keys));
        while !queue.is_empty() {
            let wave = queue.drain(..self.size_of_wave(&queue)).collect();
            let pieces = self.begin(wave)?;
            rounds::read(self.opened, &Collecting(&keys), pieces, self)?;
            self.settle_doubts();
        }
        Ok(())
    }

    /// A log that another process has begun gets one more chance, since the cleaner may have worked only in between.
    fn settle_doubts(&mut self) {
        let mut resumed = std::mem::take(&mut self.resumed);
        for (name, reason) in self.recount.settle(self.opened, self.observer) {
            match resumed.remove(&name).filter(|lane| self.lanes[*lane].step != Step::Failed) {
                Some(lane) => {
                    self.lanes[lane].begin_again();
                    self.recount.forget(&name);
                }
                None => self.warn_of_tombstones(&name.topic, reason),
            }
        }
    }

    /// Goes on behind the leftovers that a lane has adopted.
    fn resume(&mut self, index: usize, origin: u64) -> anyhow::Result<()> {
        let lane = &mut self.lanes[index];
        let doubt = lane.resume(self.opened, self.leftovers, origin);
        let Some(doubt) = doubt.filter(|reason| !self.warnings.contains(reason)) else { return Ok(()) };
        let name = lane.name().clone();
        let tally = lane.adopted(self.store, &self.recount)?;
        match self.recount.add_turn(&lane.view, tally, lane.attempt.log.start, Some(doubt)) {
            Some(reason) => self.warn_of_tombstones(&name.topic, reason),
            None => _ = self.resumed.insert(name, index),
        }
        Ok(())
    }

    fn size_of_wave(&self, queue: &VecDeque<Waiting>) -> usize {
        let offset_bytes = self.read.0.div_ceil(self.read.1);
        let mut bytes = 0;
        let fits = |waiting: &&Waiting| {
            let has_room = bytes < WAVE_BYTES;
            bytes += count(&waiting.offsets())
                .saturating_mul(offset_bytes)
                .min(self.lanes[waiting.lane].segment_bytes);
            has_room
        };
        queue.iter().take(WAVE_PARTITIONS).take_while(fits).count()
    }

    /// Finds out where each partition goes on. The same fetch brings its last saved batch and the first new ones.
    fn begin(&mut self, wave: Vec<Waiting>) -> anyhow::Result<Vec<Piece>> {
        let needs_check = |waiting: &&Waiting| {
            waiting
                .beginnings
                .first()
                .is_some_and(|(log, _)| !self.lanes[waiting.lane].is_current(log, &waiting.plan.offsets))
        };
        stretch::prepare(
            wave.iter().filter(needs_check).map(|waiting| (&waiting.plan.snapshot, waiting.new_offsets())),
        )?;
        let questions: Vec<_> =
            wave.iter().map(|one| (&self.lanes[one.lane], &one.beginnings, &one.plan.offsets)).collect();
        let mut answers = Vec::new();
        let Ok(()) = Crew::FOR_REQUESTS.each(
            &questions,
            |(lane, beginnings, offsets)| lane.choose(beginnings, offsets),
            |answer| {
                answers.push(answer);
                Ok::<(), Infallible>(())
            },
        );
        let mut pieces = Vec::new();
        let partitions = Vec::from_iter(wave.iter().map(|waiting| &*waiting.plan.snapshot.partition));
        let origins = tombstones::origins(self.opened, &partitions);
        for ((Waiting { lane: index, mut plan, .. }, answer), origin) in
            wave.into_iter().zip(answers).zip(origins)
        {
            let lane = &mut self.lanes[index];
            let Ok(chosen) = answer.map_err(|error| lane.fail(error.to_string())) else { continue };
            let is_first_pass = lane.step != Step::CatchUp;
            lane.begin(chosen, plan.offsets.start, origin);
            self.is_dropped[index] = false;
            plan.offsets.start = lane.attempt.log.end;
            if is_first_pass {
                self.resume(index, origin)?;
            }
            if plan.offsets.is_empty() {
                plan.gaps.extend(plan.snapshot.gaps_after(&(plan.offsets.start..plan.limit))?);
            }
            plan.gaps.extend(self.lanes[index].doubts_before(plan.offsets.end)?);
            self.note_gaps(index, &plan.gaps, plan.offsets.end);
            let end = plan.offsets.end;
            match plan.into_piece(index) {
                Some(piece) => pieces.push(piece),
                None => self.lanes[index].reach(end),
            }
        }
        Ok(pieces)
    }

    fn warn_of_tombstones(&mut self, topic: &str, reason: String) {
        let warning = tombstones::warning(topic, &reason, "this run");
        self.recount.drop_doubts(&reason);
        if self.warnings.insert(reason) {
            self.observer.warn(format!("{warning}. Other topics with the same cause are not reported"));
        }
    }

    fn note_gaps(&mut self, lane: usize, gaps: &[Gap], end: Offset) {
        for gap in gaps {
            if gap.is_fault() {
                self.lanes[lane].attempt.add_gap(gap, end);
            } else if !gap.is_logged && self.warnings.insert(gap.to_string()) {
                self.observer.warn(gap);
            }
        }
    }
}

impl Receiver<Batches> for Waves<'_> {
    type Error = anyhow::Error;

    fn take(&mut self, piece: &Piece, turn: Turn<Batches>) -> anyhow::Result<()> {
        let tally = Tally::of(&turn);
        let Turn { mut output, offsets, mut gaps, .. } = turn;
        self.observer.advance(count(&offsets));
        self.read = (self.read.0 + output.bytes.len() as u64, self.read.1.saturating_add(count(&offsets)));
        let failure = gaps.pop_if(|_| piece.progress == Progress::Failed);
        let deleted = gaps.pop_if(|gap| gap.cause() == Cause::Deleted).and_then(|gap| gap.offsets());
        self.note_gaps(piece.lane, &gaps, piece.offsets().end);
        let open_bytes = |lane: &Lane| lane.attempt.open.as_ref().map_or(0, |open| open.draft.bytes);
        let lane = &mut self.lanes[piece.lane];
        self.open_bytes -= open_bytes(lane);
        // The batches of the first turn were all there at the same time.
        lane.attempt.risk = lane.has_records().then(|| lane.risk(self.opened)).flatten();
        if !lane.add(&mut output, self.publisher)? {
            lane.begin_again();
            self.recount.forget(lane.name());
            self.is_dropped[piece.lane] = true;
            return Ok(());
        }
        if let Some(deleted) = deleted {
            lane.end_segment(self.publisher)?;
            lane.skip_to(Offset(deleted.end));
        }
        if !piece.is_open() || self.open_bytes > 2 * WAVE_BYTES {
            lane.end_segment(self.publisher)?;
            lane.note_last_record(&output);
        }
        self.open_bytes += open_bytes(lane);
        match failure {
            Some(gap) => lane.fail(gap.to_string()),
            None if piece.is_open() => {}
            None => lane.reach(offsets.end),
        }
        let name = &piece.snapshot.partition.name;
        let risk = lane.take_risk().filter(|reason| !self.warnings.contains(reason));
        if let Some(reason) = self.recount.add_turn(&lane.view, tally, lane.attempt.log.start, risk) {
            self.warn_of_tombstones(&name.topic, reason);
        }
        Ok(())
    }

    fn wants(&self, lane: usize) -> bool {
        !self.is_dropped[lane]
    }

    fn is_done(&self) -> bool {
        false
    }
}
