//! Reads the partitions of a run in waves.
//!
//! Many small partitions share their round trips. Large ones are read a few at a time, so that their segments fill up and are
//! published early, and the unfinished ones take little space.

use std::collections::{BTreeSet, VecDeque};
use std::convert::Infallible;
use std::ops::Range;
use std::time::Duration;

use super::batches::{Batches, Collecting};
use super::draft::DraftRun;
use super::lane::{Attempt, Beginning, Lane, Step};
use super::leftovers::Leftovers;
use super::segment::Publisher;
use crate::client::Cluster;
use crate::fs::gaps;
use crate::fs::mounted::Fs;
use crate::jobs::observer::{Observer, path_of};
use crate::log::backup::names::link_of;
use crate::log::backup::topics::Log;
use crate::log::gap::{Cause, Gap};
use crate::log::side_by_side::Crew;
use crate::reader::piece::{Piece, Progress, Turn};
use crate::reader::plan::{self, Plan, Wanted, count};
use crate::reader::rounds::{self, Receiver};
use crate::reader::stretch;
use crate::units::Offset;
use crate::view::scope::Isolation;

/// A segment has no offset index, so a look-up may read all of it.
const SEGMENT_BYTES: u64 = 16 << 20;
/// The expected size of a wave's unfinished segments. At twice as much, they are ended early.
const WAVE_BYTES: u64 = 256 << 20;
/// Each partition of a wave has an open file.
const WAVE_PARTITIONS: usize = 512;
/// How often a partition is read while its cleaner keeps overtaking the backup.
const MAX_PASSES: usize = 10;
const DEFAULT_TOMBSTONE_MS: u64 = 86_400_000;

/// The partitions of a run while they are read.
struct Waves<'a> {
    fs: &'a Fs,
    observer: Observer<'a>,
    publisher: &'a Publisher<'a>,
    lanes: &'a mut [Lane],
    /// The lanes of the current wave that want no more turns.
    is_dropped: Vec<bool>,
    open_bytes: u64,
    /// The bytes and the offsets that were read. They begin with a guess.
    read: (u64, u64),
    /// The warnings that were given. Other partitions and later passes find their reasons again.
    warnings: BTreeSet<String>,
}

/// A partition before its wave.
struct Waiting {
    lane: usize,
    plan: Plan,
    beginnings: Vec<Beginning>,
}

impl DraftRun<'_> {
    pub(super) fn take_partitions(&mut self, topics: &[String], leftovers: &Leftovers) -> anyhow::Result<()> {
        let mut lanes = self.lanes(topics)?;
        Publisher::run(self.store, self.number, |publisher| {
            let Self { fs, observer, .. } = *self;
            let is_dropped = vec![false; lanes.len()];
            let mut waves = Waves {
                fs,
                observer,
                publisher,
                lanes: &mut lanes,
                is_dropped,
                open_bytes: 0,
                read: (256, 1),
                warnings: BTreeSet::new(),
            };
            (0..MAX_PASSES).try_for_each(|_| waves.pass(leftovers))
        })?;
        for mut lane in lanes {
            if !matches!(lane.step, Step::Done | Step::Failed) {
                lane.fail(format!(
                    "{}: its batches have changed during each of {MAX_PASSES} readings",
                    path_of(lane.name())
                ));
            }
            self.faults.extend(lane.conclude());
            let id = lane.id();
            lane.attempt.segments.drain(..).for_each(|segment| self.new_segments.add(&id, segment));
            let topic = self.topics.current.entry(lane.name().topic.clone()).or_default();
            topic.logs.insert(lane.name().partition, lane.attempt.log);
        }
        Ok(())
    }

    fn lanes(&mut self, topics: &[String]) -> anyhow::Result<Vec<Lane>> {
        let call = self.fs.call();
        let cluster = Vec::from_iter(self.fs.source.cluster_ids()).concat();
        let metadata = self.fs.source.services().brokers.map(Cluster::last_metadata);
        let mut lanes = Vec::new();
        for name in topics {
            let gaps = [call.tree().mixed_topics(name), gaps::absent_partitions(&call, name)];
            self.faults.extend(gaps.iter().flatten().map(ToString::to_string));
            let topic = self.topics.current.entry(name.clone()).or_default();
            let link = link_of(&format!("{cluster} {}", topic.id.as_deref().unwrap_or_default()));
            let segment_bytes = self.fs.options.chosen_for(name).segment_bytes.unwrap_or(SEGMENT_BYTES);
            let tombstone_ms = topic
                .description
                .configs
                .as_ref()
                .and_then(|all| all.get("delete.retention.ms")?.parse().ok());
            for view in call.views_of(name)? {
                let own = &view.partition.name;
                // Without an id, a topic that is created again can't be told by its epochs.
                let leader = metadata
                    .as_ref()
                    .filter(|_| topic.id.is_some())
                    .and_then(|all| all.partition(own)?.leader_epoch);
                let empty = Log {
                    since_run: self.number,
                    link,
                    leader_epoch: leader.map(|epoch| epoch.0),
                    ..Log::default()
                };
                lanes.push(Lane {
                    saved: topic.logs.remove(&own.partition),
                    attempt: Attempt::of(empty.clone()),
                    empty,
                    segment_bytes,
                    tombstone_time: Duration::from_millis(tombstone_ms.unwrap_or(DEFAULT_TOMBSTONE_MS)),
                    step: if self.request.anew { Step::Anew } else { Step::GoOn },
                    view,
                });
            }
            for (partition, log) in &mut topic.logs {
                log.faults = vec![format!("{name}/{partition}: the source no longer holds this partition")];
                self.faults.extend_from_slice(&log.faults);
            }
        }
        Ok(lanes)
    }
}

impl Waiting {
    /// The offsets that will probably be read, with the last saved batch.
    fn offsets(&self) -> Range<Offset> {
        let from = self
            .beginnings
            .first()
            .map(|(log, _)| log.last_batch.map_or(log.end, |last| Offset(last.offset)));
        self.plan.offsets.start.max(from.unwrap_or_default())..self.plan.offsets.end
    }
}

impl Waves<'_> {
    /// Reads all partitions that have a step left, up to the ends that they have now.
    fn pass(&mut self, leftovers: &Leftovers) -> anyhow::Result<()> {
        let is_open = |lane: &usize| !matches!(self.lanes[*lane].step, Step::Done | Step::Failed);
        let open: Vec<_> = (0..self.lanes.len()).filter(is_open).collect();
        let wanted: Vec<_> = open
            .iter()
            .map(|lane| Wanted::all(self.lanes[*lane].view.clone(), Isolation::ReadUncommitted))
            .collect();
        wanted.iter().for_each(|wanted| wanted.view.partition.forget_end());
        let mut queue = VecDeque::new();
        for (lane, plan) in open.into_iter().zip(plan::plan(self.fs, &wanted)) {
            match plan {
                Ok(plan) => queue.push_back(Waiting {
                    lane,
                    beginnings: self.lanes[lane].beginnings(&plan.offsets, leftovers),
                    plan,
                }),
                Err(gap) => self.lanes[lane].fail(gap.problem.cause),
            }
        }
        self.observer.begin("saving", queue.iter().map(|waiting| count(&waiting.offsets())).sum());
        while !queue.is_empty() {
            let wave = queue.drain(..self.size_of_wave(&queue)).collect();
            let pieces = self.begin(wave)?;
            rounds::read(self.fs, &Collecting, pieces, self)?;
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
            wave.iter().filter(needs_check).map(|waiting| (&waiting.plan.snapshot, waiting.offsets())),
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
        for (Waiting { lane: index, mut plan, .. }, answer) in wave.into_iter().zip(answers) {
            let lane = &mut self.lanes[index];
            let Ok(chosen) = answer.map_err(|error| lane.fail(error.to_string())) else { continue };
            lane.begin(chosen, plan.offsets.start, self.observer);
            self.is_dropped[index] = false;
            plan.offsets.start = lane.attempt.log.end;
            if plan.offsets.is_empty() {
                plan.gaps.extend(plan.snapshot.gaps_after(&(plan.offsets.start..plan.limit))?);
            }
            self.note_gaps(index, &plan.gaps, plan.offsets.end);
            let end = plan.offsets.end;
            match plan.into_piece(index) {
                Some(piece) => pieces.push(piece),
                None => self.lanes[index].reach(end),
            }
        }
        Ok(pieces)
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

    fn take(
        &mut self,
        piece: &Piece,
        Turn { mut output, offsets, mut gaps, .. }: Turn<Batches>,
    ) -> anyhow::Result<()> {
        self.observer.advance(count(&offsets));
        self.read = (self.read.0 + output.bytes.len() as u64, self.read.1.saturating_add(count(&offsets)));
        let failure = gaps.pop_if(|_| piece.progress == Progress::Failed);
        let deleted = gaps.pop_if(|gap| gap.cause() == Cause::Deleted).and_then(|gap| gap.offsets());
        self.note_gaps(piece.lane, &gaps, piece.offsets().end);
        let open_bytes = |lane: &Lane| lane.attempt.open.as_ref().map_or(0, |open| open.draft.bytes);
        let lane = &mut self.lanes[piece.lane];
        self.open_bytes -= open_bytes(lane);
        if !lane.add(&mut output, self.publisher)? {
            lane.step = Step::Anew;
            lane.attempt.open = None;
            self.is_dropped[piece.lane] = true;
            return Ok(());
        }
        deleted.inspect(|deleted| lane.attempt.move_start(Offset(deleted.end)));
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
        Ok(())
    }

    fn wants(&self, lane: usize) -> bool {
        !self.is_dropped[lane]
    }

    fn is_done(&self) -> bool {
        false
    }
}
