//! Plans the search of each partition, and gives the partitions their turns on several threads.
//!
//! In a round, a local partition is searched to its end. Each partition of a live cluster gets one turn, so they share their round trips.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use super::printer::Printer;
use super::report::{self, Report};
use super::request::Request;
use super::selection::Selection;
use crate::cli::bounds::Bound;
use crate::fs::mounted::Fs;
use crate::log::partition::{Partition, announce, look_at_all};
use crate::log::problem::Kind;
use crate::log::side_by_side::Crew;
use crate::log::source::on_demand::Detail;
use crate::log::{LogError, verify};
use crate::units::Offset;
use crate::view::formats::format::Format;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::Isolation;
use crate::view::search::findings::Output;
use crate::view::search::piece::{NO_END, Piece, Progress, Turn};

/// Each thread has findings and a matcher in memory.
const MAX_THREADS: usize = 8;
/// The bytes that the partitions of a cluster get in one round. Up to three times as much waits in the cache.
const ROUND_BYTES: u64 = 96 << 20;
/// The guess for a partition's turn, and the least that it counts as.
const MIN_TURN_BYTES: u64 = 64 << 10;

/// A search that is going on.
pub(super) struct Session<'a> {
    pub(super) fs: &'a Fs,
    request: &'a Request<'a>,
    pub(super) printer: Printer,
    pub(super) report: &'a Mutex<Report>,
}

/// The part of a partition that is searched now.
pub(super) struct Job {
    pub(super) lane: usize,
    pub(super) piece: Piece,
    /// Whether a hash of `--key` names the partition.
    pub(super) is_likely: bool,
    /// The size of the last turn; `None` until the source is told to fetch the piece.
    turn_bytes: Option<u64>,
}

/// A partition, and the arguments as they apply to it.
struct Wanted {
    view: Arc<PartitionView>,
    isolation: Isolation,
    bounds: [Option<Bound>; 2],
    is_likely: bool,
}

impl Job {
    pub(super) const fn new(lane: usize, piece: Piece) -> Self {
        Self { lane, piece, is_likely: false, turn_bytes: None }
    }

    pub(super) fn is_open(&self) -> bool {
        self.piece.progress == Progress::Open
    }
}

impl Wanted {
    fn details(&self) -> impl Iterator<Item = Detail> {
        let of_bounds = self.bounds.into_iter().flatten().map(Bound::detail);
        of_bounds.chain([self.isolation.detail()])
    }

    /// Returns the offsets to search, and that of `--to`.
    fn plan(&self) -> Result<(Snapshot, Range<Offset>, Offset), LogError> {
        let snapshot = self.view.snapshot(self.isolation)?;
        let [from, to] = self.bounds.map(|bound| bound.map(|bound| bound.offset(&snapshot)).transpose());
        let (start, limit) =
            (snapshot.start()?.max(from?.unwrap_or(Offset(0))), to?.unwrap_or(Offset(i64::MAX)));
        let end = snapshot.end()?.min(limit);
        // The listing would keep segments in memory until the search ends.
        Ok((snapshot.listed_anew(), start..end, limit))
    }
}

impl<'a> Session<'a> {
    pub(super) const fn new(
        fs: &'a Fs,
        request: &'a Request<'a>,
        printer: Printer,
        report: &'a Mutex<Report>,
    ) -> Self {
        Self { fs, request, printer, report }
    }

    /// Returns a job for each selected partition that is new and has something to search. Later partitions have only new records.
    pub(super) fn add_partitions(&mut self, selection: &mut Selection) -> anyhow::Result<Vec<Job>> {
        let wanted = self.wanted(selection)?;
        let is_segment = matches!(self.request.search.output, Output::Format(Format::Log));
        if is_segment && self.printer.lanes() + wanted.len() > 1 {
            anyhow::bail!("--format log makes a segment, so name one partition, as in orders/0");
        }
        let mut by_detail: Vec<(Detail, Vec<&Partition>)> = Vec::new();
        for (detail, partition) in
            wanted.iter().flat_map(|one| one.details().map(|detail| (detail, &*one.view.partition)))
        {
            match by_detail.iter_mut().find(|(known, _)| *known == detail) {
                Some((_, partitions)) => partitions.push(partition),
                None => by_detail.push((detail, vec![partition])),
            }
        }
        by_detail.into_iter().for_each(|(detail, partitions)| look_at_all(partitions, detail));
        let first_lane = self.printer.lanes();
        for Wanted { view, .. } in &wanted {
            self.report.lock().add_lane(view.clone());
            self.printer.add_lane(report::name(&view.partition));
        }
        let (mut jobs, mut lanes) = (Vec::new(), (first_lane..).zip(&wanted));
        crew().in_order(
            || (),
            |()| lanes.next(),
            |(), (lane, one)| (lane, one.is_likely, one.plan()),
            |(lane, is_likely, plan)| {
                match plan {
                    Ok((snapshot, offsets, limit)) => {
                        self.report.lock().plan(lane, offsets.clone(), limit);
                        let piece =
                            self.piece(snapshot, offsets, limit).filter(|_| !self.printer.is_satisfied(lane));
                        jobs.extend(piece.map(|piece| Job { is_likely, ..Job::new(lane, piece) }));
                    }
                    Err(error) => self.report.lock().miss(lane, error),
                }
                anyhow::Ok(())
            },
        )?;
        Ok(jobs)
    }

    fn wanted(&self, selection: &mut Selection) -> anyhow::Result<Vec<Wanted>> {
        let (selected, is_later) = (selection.take_new(self.fs), self.printer.lanes() > 0);
        if !is_later {
            selection.unlisted().into_iter().for_each(|problem| self.report.lock().miss_unlisted(problem));
        }
        let views = self.fs.views_of_all(selected.iter().map(|one| &*one.partition))?;
        let wanted = selected.iter().zip(views).map(|(one, view)| {
            let options = &self.fs.of_topic(&one.partition.name.topic).options;
            let [from, to] = self.request.bounds(&options.timezone)?;
            let is_likely = self.request.search.query.key.as_ref().is_some_and(|key| one.is_named_by(key));
            Ok(Wanted {
                view,
                isolation: options.isolation,
                bounds: [from.filter(|_| !is_later), to],
                is_likely,
            })
        });
        wanted.collect()
    }

    fn piece(&self, snapshot: Snapshot, offsets: Range<Offset>, limit: Offset) -> Option<Piece> {
        if self.request.args.follow {
            return Some(Piece::new(snapshot, offsets.start..NO_END));
        }
        // A local log without a sound record may still have damage.
        let has_tail =
            !snapshot.partition.makes_segments() && offsets.start == offsets.end && offsets.end < limit;
        (!offsets.is_empty() || has_tail).then(|| Piece::new(snapshot, offsets))
    }

    /// Gives the first jobs their turns, and calls `take` with each turn in the order of the jobs. Jobs that have ended stay in the list,
    /// unless the printer wants no more of them.
    pub(super) fn round(
        &mut self,
        jobs: &mut Vec<Job>,
        mut take: impl FnMut(&mut Self, &Job, &Turn) -> io::Result<()> + Send,
    ) -> io::Result<()> {
        let count = announce_next(jobs);
        let (later, threads) = (jobs.split_off(count), crew().threads.div_ceil(count.max(1)));
        let (search, satisfied) = (&self.request.search, AtomicUsize::new(usize::MAX));
        let is_wanted = |lane| satisfied.load(Ordering::Relaxed) != lane;
        let mut pieces =
            std::mem::take(jobs).into_iter().flat_map(|Job { lane, piece, is_likely, turn_bytes }| {
                piece.split(threads).take_while(move |_| is_wanted(lane)).map(move |piece| Job {
                    lane,
                    piece,
                    is_likely,
                    turn_bytes,
                })
            });
        let ended = crew().in_order(
            || (),
            |()| pieces.next(),
            |(), mut job| (job.piece.take_turn(search), job),
            |(mut turn, mut job)| {
                while is_wanted(job.lane) {
                    job.turn_bytes = Some(turn.read_bytes);
                    self.note(&job, &turn);
                    take(self, &job, &turn).map_err(Some)?;
                    if self.printer.is_satisfied(job.lane) {
                        satisfied.store(job.lane, Ordering::Relaxed);
                    } else if job.is_open()
                        && !(job.piece.is_last && job.piece.snapshot.partition.makes_segments())
                    {
                        turn = job.piece.take_turn(search);
                    } else {
                        jobs.extend(job.piece.is_last.then_some(job));
                        break;
                    }
                }
                if self.request.args.quiet && self.printer.is_full() { Err(None) } else { Ok(()) }
            },
        );
        jobs.extend(later);
        jobs.retain(|job| !self.printer.is_satisfied(job.lane));
        // Only a mount has caches to clear of the segments that were released.
        self.fs.source.take_gone();
        ended.err().flatten().map_or(Ok(()), Err)
    }

    /// Reports the misses of a turn, and at the end of a piece those that only the source knows.
    fn note(&self, Job { lane, piece, .. }: &Job, turn: &Turn) {
        let partition = &piece.snapshot.partition;
        let has_ended = piece.is_last && piece.progress != Progress::Open && !partition.makes_segments();
        let notes = has_ended.then(|| partition.notes().into_iter().chain(verify::lost_segments(partition)));
        let mut report = self.report.lock();
        report.count_read(turn.read_bytes);
        turn.miss.iter().for_each(|miss| report.miss(*lane, miss));
        // A wrong checkpoint is ignored, so it hides no record.
        for note in notes.into_iter().flatten().filter(|note| note.kind != Kind::Checkpoint) {
            report.miss_damage(*lane, &note);
        }
    }

    /// Writes the printer's output.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        if self.printer.unwritten() == 0 {
            return Ok(());
        }
        // A pager may keep the write waiting, and ^C needs the report meanwhile.
        let bar = self.report.lock().bar.clone();
        match self.request.is_on_terminal {
            true => bar.suspend(|| self.printer.flush()),
            false => self.printer.flush(),
        }
    }

    /// Prints the counts, and returns the number of hits.
    pub(super) fn finish(mut self) -> io::Result<u64> {
        let hits = self.printer.finish();
        self.flush().map(|()| hits)
    }
}

fn crew() -> Crew {
    let threads = Crew::of_all_processors().threads.min(MAX_THREADS);
    Crew { threads, waiting: 3 * threads }
}

/// Returns the number of jobs in the next round, and has the new ones among them fetched.
fn announce_next(jobs: &mut [Job]) -> usize {
    let mut bytes = 0;
    let fits = |job: &&Job| {
        let has_room = bytes < ROUND_BYTES;
        bytes += job.turn_bytes.unwrap_or(0).max(MIN_TURN_BYTES);
        has_room || !job.piece.snapshot.partition.makes_segments()
    };
    let count = jobs.iter().take_while(fits).count();
    let new = jobs[..count].iter().filter(|job| job.turn_bytes.is_none());
    announce(new.map(|job| (&*job.piece.snapshot.partition, job.piece.offsets())));
    count
}
