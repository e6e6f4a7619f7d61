//! Plans the partitions of the files, reads them in order, and follows new records.

use std::collections::HashSet;
use std::sync::Arc;

use parking_lot::RwLock;

use super::lanes::{Lane, Lanes};
use super::last::{self, Reach};
use super::merge::{Merge, OutputFile, Sink};
use super::rendering::{RenderWork, Shape, TurnOutput, turn_bytes};
use super::request::{Request, Start};
use super::tables::Tables;
use super::verdict::Verdict;
use crate::archive::backup::opening::OpenRun;
use crate::jobs::bookmark::{Bookmark, Step};
use crate::jobs::faults::Faults;
use crate::jobs::status::Reading;
use crate::log::gap::Gap;
use crate::opened::hints;
use crate::opened::key_partitions;
use crate::opened::selected::SelectedFile;
use crate::opened::source::Opened;
use crate::opened::topic_gaps;
use crate::reader::following::{self, Follower};
use crate::reader::late_ends;
use crate::reader::piece::{NO_END, Piece, Progress, Turn};
use crate::reader::plan::{self, Plan, Wanted};
use crate::reader::rounds::{self, Receiver};
use crate::reader::work::Order;
use crate::threads::progress::{self, Total};
use crate::units::{Offset, TopicPartition};
use crate::view::find::passing::{Filter, Passing};
use crate::view::find::table;

/// Partitions that are printed one after the other are read in waves of about this many offsets, which share their round trips.
const WAVE_OFFSETS: u64 = 1 << 16;
/// So much output is written after each turn, if it is due.
const MIN_WRITE_BYTES: usize = 64 << 10;

struct StreamSession<'a> {
    opened: &'a Opened,
    request: &'a Request<'a>,
    work: &'a RenderWork<'a>,
    /// Has an item for each file: those of the request, and then those that a followed pattern has matched since.
    merged_topics: Vec<Option<Arc<str>>>,
    merge: Merge<'a>,
    verdict: Verdict<'a>,
    bookmark: Option<Bookmark>,
    /// Other threads may have read on in these lanes, behind their failures.
    failed: HashSet<usize>,
    /// The partitions that can't have the wanted key.
    ruled_out: HashSet<TopicPartition>,
    /// The numbers of the files whose scan has failed.
    failed_tables: HashSet<usize>,
    /// The open pieces of the current wave that are in no round.
    waiting: Vec<Piece>,
    /// The number of turns that share the memory in that wave.
    sharing: usize,
    has_caught_up: bool,
}

pub(crate) struct Outcome {
    /// Whether there was no fault.
    pub(crate) is_whole: bool,
    pub(crate) records: u64,
}

pub(crate) fn run(
    opened: &Opened,
    request: &Request<'_>,
    lanes: Lanes,
    bookmark: Option<Bookmark>,
    sink: Sink<'_>,
) -> anyhow::Result<Outcome> {
    let Request { files, condition, types, split, .. } = *request;
    let command = if bookmark.is_some() { Reading::Bookmark } else { Reading::Stream };
    let mut verdict = Verdict::new(Faults::new(command, request.on_fault), request);
    let Lanes { all: mut lanes, failures } = lanes;
    // A bookmark needs all its partitions.
    let key = condition.key().filter(|_| bookmark.is_none());
    let ruled_out = key
        .map(|key| key_partitions::ruled_out(opened, key, lanes.iter().map(|lane| &lane.records.view)))
        .unwrap_or_default();
    lanes.retain(|lane| !ruled_out.contains(&lane.records.view.partition.name));
    failures.into_iter().for_each(|text| verdict.faults.add(text));
    // Without its partitions, a bookmark would take them for deleted.
    if bookmark.is_some() && !verdict.faults.is_empty() {
        return Ok(Outcome { is_whole: verdict.faults.finish(), records: 0 });
    }
    // A table reads its records twice, so it needs more of the cache than a scan gets.
    if !lanes.iter().any(|lane| lane.rows().is_some()) {
        opened.source.begin_scan();
    }
    // Threads can share one partition only if no other is merged with it.
    let is_divisible = lanes.is_sorted_by(|one, next| one.section() != next.section());
    let order = if is_divisible && !request.follows { Order::Consecutive } else { Order::Interleaved };
    let work = RenderWork {
        condition,
        lanes: &RwLock::default(),
        order,
        sharing: None,
        shape: types.map_or(if request.only_counts { Shape::Blank } else { Shape::OfLane }, Shape::Rows),
        split,
        keeps_aborted_batches: request.keeps_aborted_batches,
        buffers: &opened.views.shared.buffers,
        room: &opened.source.pool().unpacked,
    };
    let mut session = StreamSession {
        opened,
        request,
        work: &work,
        merged_topics: Vec::new(),
        merge: Merge::new(sink),
        verdict,
        bookmark,
        failed: HashSet::new(),
        ruled_out,
        failed_tables: HashSet::new(),
        waiting: Vec::new(),
        sharing: 1,
        has_caught_up: false,
    };
    session.add_files(files, if let Start::After(count) = request.start { count } else { 0 });
    let pieces = session.add_lanes(lanes)?;
    session.check_topics();
    let _step = session.begin_step(session.offsets_to_read(&pieces));
    let endless = session.catch_up(pieces)?;
    following::follow(opened, &work, endless, &mut session)?;
    session.write_due()?;
    if request.limit < u64::MAX {
        let lanes = work.lanes.read();
        let counted = (0..lanes.len()).filter(|lane| session.merge.counts_failures(*lane));
        let counted = HashSet::<_>::from_iter(counted.map(|lane| &lanes[lane].records.view.partition.name));
        condition.retain_failures(|partition| counted.contains(partition));
    }
    session.verdict.faults.flush();
    session.bookmark.as_mut().map(Bookmark::save).transpose()?;
    Ok(Outcome { records: session.merge.records(), is_whole: session.verdict.faults.finish() })
}

impl StreamSession<'_> {
    /// Begins a step that reads at most so many offsets. Without a filter, `head` reads only a few of them.
    fn begin_step(&self, offsets: u64) -> progress::Step {
        let Request { condition, limit, .. } = *self.request;
        let may_read_all = limit == u64::MAX || !condition.takes_all();
        let step =
            progress::Step::begin("reading", Total::ScannedOffsets(if may_read_all { offsets } else { 0 }));
        if self.request.is_for_program() {
            return step;
        }
        let lanes = self.work.lanes.read();
        step.advising(if lanes.iter().any(|lane| lane.rows().is_some()) {
            table::ADVICE
        } else {
            hints::of_search(&self.opened.options, condition, lanes.iter().map(|lane| &*lane.records.view))
        })
    }

    /// A table whose rows are not known yet reads its offsets twice.
    fn offsets_to_read(&self, pieces: &[Piece]) -> u64 {
        let lanes = self.work.lanes.read();
        let passes =
            |piece: &Piece| if lanes[piece.lane].rows().is_some_and(|rows| !rows.is_known()) { 2 } else { 1 };
        pieces
            .iter()
            .map(|piece| piece.count_wanted().saturating_mul(passes(piece)))
            .fold(0, u64::saturating_add)
    }

    fn add_files(&mut self, files: &[SelectedFile], skip: u64) {
        for file in files {
            self.merged_topics.push(file.merged_topic.clone());
            self.merge.add_file(OutputFile { header: file.format.header(), skip, limit: self.request.limit });
        }
    }

    fn add_lanes(&mut self, new: Vec<Lane>) -> anyhow::Result<Vec<Piece>> {
        let first_lane = self.work.lanes.read().len();
        let new = Vec::from_iter(new.into_iter().map(Arc::new));
        self.work.lanes.write().extend(new.iter().cloned());
        let plans = self.plan(&new)?;
        let mut pieces = Vec::new();
        for ((number, lane), plan) in (first_lane..).zip(&new).zip(plans) {
            self.merge.add_lane(lane.section());
            let faults = self.verdict.faults.count();
            match &plan {
                Ok(plan) => self.verdict.add_plan(plan, &lane.records)?,
                Err(gap) => self.verdict.faults.add(gap.to_string()),
            }
            if self.ends_at_faults(lane) && self.verdict.faults.count() > faults {
                self.merge.end_file(lane.file);
            }
            let Ok(plan) = plan else { continue };
            if let Some(Err(change)) = self.request.split.map(|split| split.check(self.opened, &plan)) {
                self.verdict.faults.add(change.to_string());
            }
            if self.is_endless(lane) {
                pieces.push(plan.into_endless_piece(number));
            } else if self.bookmark.is_some() {
                pieces.extend(plan.into_piece(number));
            } else {
                pieces.extend(plan.into_whole_piece(number));
            }
        }
        Ok(pieces)
    }

    /// With `on_damage=error`, a file ends at its first fault, as in a mount. The positions of a bookmark or a follower must
    /// not pass records that were left out, so there the other partitions go on.
    fn ends_at_faults(&self, lane: &Lane) -> bool {
        lane.records.view.scope.stops_at_faults() && self.bookmark.is_none() && !self.request.follows
    }

    fn is_endless(&self, lane: &Lane) -> bool {
        self.request.follows && lane.records.range.end == NO_END
    }

    fn plan(&mut self, lanes: &[Arc<Lane>]) -> anyhow::Result<Vec<Result<Plan, Gap>>> {
        let wanted = |lane: &Arc<Lane>| match self.has_caught_up {
            // A partition that comes later has only new records.
            true => {
                let Wanted { view, isolation, period, .. } = lane.wanted(self.opened, self.request)?;
                Ok(Wanted { period, ..Wanted::all(view, isolation) })
            }
            false => lane.wanted(self.opened, self.request),
        };
        let wanted = lanes.iter().map(wanted).collect::<anyhow::Result<Vec<_>>>()?;
        let mut plans = match &mut self.bookmark {
            Some(bookmark) => bookmark.plan(self.opened, wanted)?,
            None => plan::plan(self.opened, &wanted),
        };
        for (plan, lane) in plans.iter_mut().zip(lanes) {
            let Ok(plan) = plan else { continue };
            lane.narrow(self.request, plan);
            // Records that are lost with the log's end may have replaced any row, but `head` never comes there.
            if lane.rows().is_some() && self.request.limit < u64::MAX {
                plan.gaps.extend(plan.snapshot.gaps_after(&(plan.offsets.start..plan.limit))?);
            }
        }
        if let Some(key) = self.key_for_index() {
            let of_logs = plans.iter_mut().zip(lanes).filter(|(_, lane)| lane.rows().is_none());
            plan::use_key_index(of_logs.flat_map(|(plan, _)| plan), key);
        }
        let obeys_start = !self.has_caught_up && self.bookmark.as_ref().is_none_or(Bookmark::is_new);
        if let (Start::Last(count) | Start::LastNearby(count), true) = (self.request.start, obeys_start) {
            late_ends::fix_ends(self.opened, plans.iter_mut().flatten());
            let search = RenderWork { shape: Shape::Blank, order: Order::Consecutive, ..*self.work };
            let wanted = |plan: &Plan| plan.skips().count_outside(plan.offsets.clone());
            let all = plans.iter().flatten().map(wanted).fold(0, u64::saturating_add);
            let reach =
                if matches!(self.request.start, Start::Last(_)) { Reach::WholeLogs } else { Reach::Nearby };
            let may_read_all = reach == Reach::WholeLogs && !self.request.condition.takes_all();
            let _step = self.begin_step(if may_read_all { all } else { 0 });
            if let Some(shortfall) =
                last::narrow(self.opened, &search, &mut self.verdict, &mut plans, count, reach)
            {
                (self.request.on_fault)(&shortfall);
            }
            // No piece will reach the ends of these logs.
            for plan in plans.iter_mut().flatten().filter(|plan| plan.offsets.is_empty()) {
                plan.gaps.extend(plan.snapshot.gaps_after(&(plan.offsets.end..plan.limit))?);
            }
        }
        self.bookmark.as_mut().map(|bookmark| bookmark.begin(self.opened, &plans)).transpose()?;
        Ok(plans)
    }

    /// A bookmark and a split judge each batch. A bounded look back measures its way in the bytes that it has read.
    fn key_for_index(&self) -> Option<&[u8]> {
        let Request { condition, split, start, .. } = self.request;
        condition
            .key()
            .filter(|_| self.bookmark.is_none() && split.is_none() && !matches!(start, Start::LastNearby(_)))
    }

    /// Reports the gaps that lie in no partition.
    fn check_topics(&mut self) {
        let tree = self.opened.source.tree();
        for of_file in self.work.lanes.read().chunk_by(|one, next| one.file == next.file) {
            let (view, faults) = (&of_file[0].records.view, self.verdict.faults.count());
            if let Some(topic) = &self.merged_topics[of_file[0].file] {
                self.verdict.faults.add_gaps(view, &topic_gaps::of_topic(self.opened, &tree, topic));
            } else {
                let beside = topic_gaps::beside_partition(
                    self.opened,
                    &tree,
                    &view.partition.name.topic,
                    &view.partition.label,
                );
                self.verdict.faults.add_gaps(view, &beside);
            }
            if self.ends_at_faults(&of_file[0]) && self.verdict.faults.count() > faults {
                self.merge.end_file(of_file[0].file);
            }
            // An archive that is cut off still has its first records.
            self.verdict.faults.add_gaps(view, tree.archive_gaps());
        }
        if !self.request.condition.takes_all() {
            let lanes = self.work.lanes.read();
            let unsearched = topic_gaps::of_search(lanes.iter().map(|lane| &*lane.records.view));
            // The plan of a range says by itself whether that begins before the run.
            let wants_all = !self.request.bounds.has_start() && self.bookmark.is_none();
            let lacks_records = |run: &OpenRun| {
                let mut logs = lanes.iter().filter(|lane| self.request.files[lane.file].is_log);
                wants_all && logs.any(|lane| run.lacks_older_records(&lane.records.view.partition.name))
            };
            let older =
                self.opened.source.backup().filter(|run| lacks_records(run)).map(|run| run.history_advice());
            unsearched.iter().chain(&older).for_each(|gap| self.opened.views.shared.warnings.add(gap));
        }
        if let Some(gap) = self.bookmark.as_mut().and_then(Bookmark::take_vanished) {
            self.verdict.faults.add(gap.to_string());
        }
    }

    /// Reads the records that exist, and returns the pieces that wait for more.
    fn catch_up(&mut self, pieces: Vec<Piece>) -> anyhow::Result<Vec<Piece>> {
        pieces.iter().for_each(|piece| self.merge.open(piece.lane));
        let mut endless = Vec::new();
        for wave in self.waves_of(pieces) {
            let wave = self.with_scanned_tables(wave)?;
            endless.extend(self.read_wave(wave)?);
        }
        // The warnings about a table come with the scan of its last partition, which may have no piece.
        let lanes = self.work.lanes.read().len();
        self.scan_tables(0..lanes);
        self.has_caught_up = true;
        Ok(endless)
    }

    /// Scans the tables of a wave that have waited for it, and gives their pieces the offsets that were scanned.
    fn with_scanned_tables(&mut self, wave: Vec<Piece>) -> anyhow::Result<Vec<Piece>> {
        let lanes = self.work.lanes.read();
        let waiting = |piece: &Piece| lanes[piece.lane].rows().filter(|rows| !rows.is_known());
        let tables = Vec::from_iter(wave.iter().map(waiting));
        self.scan_tables(wave.iter().map(|piece| piece.lane));
        let mut pieces = Vec::new();
        for (piece, rows) in wave.into_iter().zip(tables) {
            let Some(rows) = rows else {
                pieces.push(piece);
                continue;
            };
            let scanned = rows.offsets();
            let offsets = scanned.start.max(piece.offsets().start)..scanned.end;
            if rows.is_known() {
                // The scan may have gone beyond the last stable offset of the piece's snapshot.
                let now = piece.snapshot.view().snapshot(piece.snapshot.isolation())?;
                Tables::add_log(&now, rows, &mut self.verdict.faults)?;
            }
            if !rows.is_known() || offsets.is_empty() {
                self.merge.close(piece.lane);
            } else if offsets == piece.offsets() {
                pieces.push(piece);
            } else {
                pieces.push(piece.window(offsets).renewed());
            }
        }
        Ok(pieces)
    }

    /// A table whose scan has failed gets no further rows.
    fn scan_tables(&mut self, numbers: impl Iterator<Item = usize>) {
        let lanes = self.work.lanes.read();
        let chosen = Vec::from_iter(numbers.map(|number| &lanes[number]));
        // The last partition of a file has those before it scanned too, so that they share their round trips.
        for lane in chosen.chunk_by(|one, next| one.file == next.file).filter_map(<[_]>::last) {
            let Some(rows) = lane.rows().filter(|_| !self.failed_tables.contains(&lane.file)) else {
                continue;
            };
            if let Err(error) = rows.find_current() {
                self.verdict.faults.add(format!("{}: {error}", self.request.files[lane.file].path));
                self.failed_tables.insert(lane.file);
            }
        }
    }

    fn waves_of(&self, mut pieces: Vec<Piece>) -> Vec<Vec<Piece>> {
        let lanes = self.work.lanes.read();
        let reads_all = self.request.limit == u64::MAX
            && self.request.condition.takes_all()
            && lanes.iter().all(|lane| lane.records.filter == Filter::Everything);
        if reads_all && self.work.order == Order::Consecutive && rounds::begin_sweep(&mut pieces) {
            return pieces.into_iter().map(|piece| vec![piece]).collect();
        }
        let mut waves: Vec<Vec<Piece>> = Vec::new();
        let mut offsets = 0_u64;
        for piece in pieces {
            let own = piece.count_wanted();
            offsets = offsets.saturating_add(own);
            let is_merged = |last: &Piece| lanes[last.lane].section() == lanes[piece.lane].section();
            match waves.last_mut() {
                Some(wave) if offsets <= WAVE_OFFSETS || wave.last().is_some_and(is_merged) => {
                    wave.push(piece);
                }
                _ => {
                    waves.push(vec![piece]);
                    offsets = own;
                }
            }
        }
        waves
    }

    /// A partition that is ahead of the others gets no turn.
    fn read_wave(&mut self, pieces: Vec<Piece>) -> anyhow::Result<Vec<Piece>> {
        // The pieces of one partition share the memory too, so that more threads take no more.
        let is_split = self.work.order == Order::Consecutive;
        self.sharing = pieces.len().max(if is_split { rounds::crew(self.opened, 1).waiting } else { 1 });
        self.waiting = pieces;
        let work = RenderWork { sharing: Some(self.sharing), ..*self.work };
        let mut endless = Vec::new();
        while !self.waiting.is_empty() && !self.is_done() {
            let with_room = self.waiting.iter().filter(|piece| self.merge.has_room(piece.lane, self.sharing));
            // Each round starts threads and sends requests. A round for only a few partitions would cost more than their turns.
            if with_room.count() <= self.waiting.len() / 4 {
                self.write_due()?;
            }
            let mut due = self.take_due();
            rounds::round(self.opened, &work, &mut due, self)?;
            for piece in due {
                match piece.progress {
                    Progress::Open => self.waiting.push(piece),
                    Progress::Done | Progress::Unanswered if piece.offsets().end == NO_END => {
                        endless.push(piece.renewed());
                    }
                    _ => {}
                }
            }
        }
        self.write_due()?;
        Ok(endless)
    }

    /// Takes the waiting pieces whose lanes have room for another turn. It drops those that are no longer wanted.
    fn take_due(&mut self) -> Vec<Piece> {
        let mut waiting = std::mem::take(&mut self.waiting);
        waiting.retain(|piece| self.wants(piece.lane));
        let due =
            Vec::from_iter(waiting.extract_if(.., |piece| self.merge.has_room(piece.lane, self.sharing)));
        self.waiting = waiting;
        due
    }

    /// Whether the command reads up to the ends, and stops there.
    const fn reads_to_ends(&self) -> bool {
        self.request.limit == u64::MAX && !self.request.follows
    }

    fn write_due(&mut self) -> anyhow::Result<()> {
        self.write_some(usize::MAX)
    }

    /// Only a command without an end saves its bookmark on the way.
    fn write_some(&mut self, most_bytes: usize) -> anyhow::Result<()> {
        // A command that follows new records never ends, so it reports deleted offsets at once.
        if self.request.follows {
            self.verdict.faults.flush();
        }
        let steps = self.merge.write_due(most_bytes)?;
        let Some(bookmark) = &mut self.bookmark else { return Ok(()) };
        steps.into_iter().for_each(|step| bookmark.advance(step));
        if self.request.follows { bookmark.save_if_due() } else { Ok(()) }
    }

    /// Returns the partitions that were added to the topic of a merged file.
    fn new_lanes_of(&self, file: usize) -> anyhow::Result<Vec<Lane>> {
        let Some(topic) = &self.merged_topics[file] else { return Ok(Vec::new()) };
        let lanes = self.work.lanes.read();
        let own = Vec::from_iter(lanes.iter().filter(|lane| lane.file == file && self.is_endless(lane)));
        let Some(first) = own.first() else { return Ok(Vec::new()) };
        let known =
            HashSet::<_>::from_iter(own.iter().map(|lane| lane.records.view.partition.name.partition));
        let tree = self.opened.source.tree();
        let is_new =
            |name: &TopicPartition| !known.contains(&name.partition) && !self.ruled_out.contains(name);
        let new = tree.numbered(topic).filter(|partition| is_new(&partition.name));
        let lane = |view| {
            let records = Passing {
                view,
                isolation: first.records.isolation,
                filter: first.records.filter.clone(),
                range: Offset(0)..NO_END,
            };
            Lane { file, records, ..***first }
        };
        Ok(self.opened.views_of_all(new.map(|partition| &**partition))?.into_iter().map(lane).collect())
    }
}

impl Receiver<TurnOutput> for StreamSession<'_> {
    type Error = anyhow::Error;

    fn take(&mut self, piece: &Piece, turn: Turn<TurnOutput>) -> anyhow::Result<()> {
        let lane = self.work.lanes.read()[piece.lane].clone();
        let is_judged = self.verdict.add_turn(piece, &lane, &turn);
        // The columns of a table are judged with each turn.
        let is_text = self.request.types.is_none();
        if let Some(bookmark) = &mut self.bookmark
            && (!is_judged || is_text && !self.verdict.check_output(&piece.snapshot, lane.format))
        {
            bookmark.hold(piece.lane);
        }
        let step = Step::of(piece, &turn);
        // The last turn of a round makes all of its records due. The other threads would wait if they were written at once.
        let most_bytes =
            if self.reads_to_ends() { turn.output.text.len().max(MIN_WRITE_BYTES) } else { usize::MAX };
        self.merge.add(piece.lane, turn.output, step);
        if piece.progress == Progress::Failed {
            self.failed.insert(piece.lane);
            if self.ends_at_faults(&lane) {
                self.merge.end_file_after(piece.lane);
            }
        }
        if piece.is_last && !piece.is_open() || !self.wants(piece.lane) {
            self.merge.close(piece.lane);
        }
        // New records are merged when their round has ended.
        if self.has_caught_up { Ok(()) } else { self.write_some(most_bytes) }
    }

    /// A command that may stop early reads no more than its rounds need.
    fn prolong(&mut self, returned: &mut Vec<Piece>) -> anyhow::Result<Vec<Piece>> {
        if !self.reads_to_ends() {
            return Ok(Vec::new());
        }
        self.waiting.extend(returned.extract_if(.., |piece| piece.is_open()));
        if self.waiting.iter().any(Piece::needs_new_round) {
            return Ok(Vec::new());
        }
        let due = self.take_due();
        if !due.is_empty() {
            return Ok(due);
        }
        self.write_some(turn_bytes(self.sharing).max(MIN_WRITE_BYTES))?;
        Ok(self.take_due())
    }

    fn wants(&self, lane: usize) -> bool {
        !self.failed.contains(&lane) && !self.merge.is_full(lane)
    }

    /// A script learns of a fault only by the exit status.
    fn is_done(&self) -> bool {
        let stops = if self.bookmark.is_some() { self.has_caught_up } else { self.request.is_for_program() };
        let is_full =
            self.merge.records() >= self.request.limit.saturating_mul(self.merged_topics.len() as u64);
        is_full || stops && !self.verdict.faults.is_empty()
    }
}

impl Follower<TurnOutput> for StreamSession<'_> {
    fn new_pieces(&mut self) -> anyhow::Result<Vec<Piece>> {
        self.write_due()?;
        let mut new = Vec::new();
        for file in 0..self.merged_topics.len() {
            new.extend(self.new_lanes_of(file)?);
        }
        let files = (self.request.new_files)();
        let Lanes { all, failures } = Lanes::of(&files);
        failures.into_iter().for_each(|text| self.verdict.faults.add(text));
        new.extend(all.into_iter().map(|lane| Lane { file: self.merged_topics.len() + lane.file, ..lane }));
        self.add_files(&files, 0);
        self.add_lanes(new)
    }

    fn caught_up(&mut self) -> anyhow::Result<()> {
        self.write_due()
    }
}
