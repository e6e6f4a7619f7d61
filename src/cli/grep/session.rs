//! A search that is going on: its partitions, its output and its report.

use std::collections::HashSet;
use std::io;

use parking_lot::Mutex;

use super::printer::Printer;
use super::report::{self, Report};
use super::request::Request;
use crate::cli::local_time;
use crate::cli::pretty;
use crate::fs::mounted::Fs;
use crate::jobs::bookmark::{Bookmark, Step};
use crate::log::LogError;
use crate::log::gap::Gap;
use crate::opened::{key_partitions, topic_gaps};
use crate::query::search::findings::{Findings, Output, Search};
use crate::reader::bounds::Bounds;
use crate::reader::late_ends;
use crate::reader::names::Names;
use crate::reader::piece::{Piece, Turn};
use crate::reader::plan::{self, Plan, Wanted};
use crate::reader::work::{InBatch, Order, Work};
use crate::view::formats::format::Format;
use crate::view::records::visible::BatchDamage;

/// A turn ends when its findings take this much memory.
const FINDINGS_BYTES: usize = 1 << 20;

/// A search that is going on.
pub(super) struct Session<'a> {
    pub(super) fs: &'a Fs,
    pub(super) request: &'a Request<'a>,
    pub(super) printer: Printer,
    pub(super) report: &'a Mutex<Report>,
    names: Names,
    bounds: Bounds,
    out: pretty::Output<'a>,
    pub(super) bookmark: Option<Bookmark>,
    /// Whether a search that follows has reached the ends of all partitions.
    pub(super) has_caught_up: bool,
    /// By lane: whether a hash of `--key` names the partition.
    pub(super) is_likely: Vec<bool>,
    /// The lanes that `on_damage=error` has ended. Other threads may have searched their later pieces.
    pub(super) stopped: HashSet<usize>,
}

impl Work for Search {
    type Output = Findings;

    const DONE: &'static str = "searched";
    /// This format decodes both keys and values, and goes on without a schema.
    const SCHEMAS: Option<Format> = Some(Format::Jsonl);

    fn order(&self) -> Order {
        Order::Consecutive
    }

    fn begin(&self, _partitions: usize) -> Findings {
        Findings::default()
    }

    fn add(&self, batch: InBatch<'_>, found: &mut Findings) -> Result<Option<BatchDamage>, LogError> {
        let InBatch { reader, batch, position, end, workspace, .. } = batch;
        self.in_batch(reader, (batch, position), end, workspace, found)
    }

    fn is_full(&self, found: &Findings) -> bool {
        found.hits >= self.enough_hits || found.memory_bytes() >= FINDINGS_BYTES
    }
}

impl<'a> Session<'a> {
    pub(super) fn new(
        fs: &'a Fs,
        request: &'a Request<'a>,
        report: &'a Mutex<Report>,
    ) -> anyhow::Result<Self> {
        let names = Names::new(&fs.opened, &request.names)?;
        // A search of a whole disk means the partitions that are on it.
        let scope = fs.of_topic("").scope();
        report.lock().scope =
            if request.names.iter().all(|name| name == "*") { scope.salvaged() } else { scope };
        names.gaps(&fs.opened).iter().for_each(|gap| report.lock().add_gap(None, gap));
        let printer = Printer::new(request.args, &request.search);
        let print = &request.args.print;
        let bounds = request.bounds.clone().with_groups(&fs.opened)?;
        let out = print.output(&fs.opened);
        let bookmark = print.open_bookmark(fs, &request.search.query.condition, request.purpose())?;
        Ok(Self {
            fs,
            request,
            printer,
            report,
            names,
            bounds,
            out,
            bookmark,
            has_caught_up: false,
            is_likely: Vec::new(),
            stopped: HashSet::new(),
        })
    }

    /// Returns a piece for each selected partition that is new and has something to search.
    pub(super) fn add_partitions(&mut self) -> anyhow::Result<Vec<Piece>> {
        let first_lane = self.printer.lanes();
        let wanted = self.add_lanes()?;
        if matches!(self.request.search.output, Output::Format(Format::Log)) && self.printer.lanes() > 1 {
            anyhow::bail!("--format log writes one segment, so name one partition, as in orders/0");
        }
        let mut pieces = Vec::new();
        for (lane, plan) in (first_lane..).zip(self.plan(wanted)?) {
            let mut report = self.report.lock();
            let Ok(plan) = plan.inspect_err(|gap| report.add_gap(Some(lane), gap)) else { continue };
            report.plan(lane, plan.searched());
            plan.gaps.iter().for_each(|gap| report.add_gap(Some(lane), gap));
            let piece = if self.request.args.follow {
                Some(plan.into_endless_piece(lane))
            } else if self.bookmark.is_some() {
                plan.into_piece(lane)
            } else {
                plan.into_whole_piece(lane)
            };
            pieces.extend(piece.filter(|_| !self.printer.is_satisfied(lane)));
        }
        Ok(pieces)
    }

    fn plan(&mut self, wanted: Vec<Wanted>) -> anyhow::Result<Vec<Result<Plan, Gap>>> {
        let Some(bookmark) = self.bookmark.as_mut().filter(|_| !wanted.is_empty()) else {
            let mut plans = plan::plan(&self.fs.opened, &wanted);
            if self.request.args.newest_first {
                late_ends::fix_ends(&self.fs.opened, plans.iter_mut().flatten());
            }
            // The neighbours of a hit have other keys.
            let Search { query, context, .. } = &self.request.search;
            if let Some(key) = query.condition.key().filter(|_| *context == [0, 0]) {
                plan::use_key_index(plans.iter_mut().flatten(), key);
            }
            return Ok(plans);
        };
        let plans = bookmark.plan(&self.fs.opened, wanted)?;
        bookmark.begin(&self.fs.opened, &plans)?;
        bookmark.take_vanished().inspect(|gap| self.report.lock().add_gap(None, gap));
        Ok(plans)
    }

    fn add_lanes(&mut self) -> anyhow::Result<Vec<Wanted>> {
        // A partition that comes later has only new records.
        let is_later = self.printer.lanes() > 0;
        let selected = self.names.take_new(&self.fs.opened);
        let views = self.fs.views_of_all(selected.iter().map(|one| &*one.partition))?;
        topic_gaps::of_search(views.iter().map(|view| &**view))
            .inspect(|gap| self.report.lock().add_gap(None, gap));
        // A bookmark needs all its partitions.
        let key = self.request.search.query.condition.key().filter(|_| !is_later && self.bookmark.is_none());
        let ruled_out =
            key.map(|key| key_partitions::ruled_out(&self.fs.opened, key, views.iter())).unwrap_or_default();
        let mut wanted = Vec::new();
        for (one, view) in
            selected.iter().zip(views).filter(|(one, _)| !ruled_out.contains(&one.partition.name))
        {
            let options = &self.fs.of_topic(&one.partition.name.topic).options;
            let [from, to] =
                self.bounds.in_topic(&self.fs.options, &one.partition.name.topic)?.of(&one.partition.name);
            self.is_likely
                .push(self.request.search.query.condition.key().is_some_and(|key| one.is_named_by(key)));
            self.report.lock().add_lane(view.clone());
            self.printer.add_lane(report::name(&view.partition));
            wanted.push(Wanted {
                from: from.filter(|_| !is_later),
                ..Wanted::between(view, options.isolation, [from, to])
            });
        }
        Ok(wanted)
    }

    /// Reports the gaps of a turn.
    pub(super) fn note(&self, piece: &Piece, turn: &Turn<Findings>) {
        let mut report = self.report.lock();
        turn.gaps.iter().for_each(|gap| report.add_gap(Some(piece.lane), gap));
        if piece.is_last {
            report.check_schemas(piece.lane);
        }
    }

    /// Moves the bookmark behind a turn whose hits are written.
    pub(super) fn pass(&mut self, piece: &Piece, turn: &Turn<Findings>) {
        let Some(bookmark) = &mut self.bookmark else { return };
        let query = &self.request.search.query;
        if query.condition.undecoded_among(&piece.snapshot.renderer, &query.compared_parts()).is_some() {
            bookmark.hold(piece.lane);
        }
        if let Output::Format(format) = self.request.search.output
            && query.condition.undecoded_in_output(&piece.snapshot.renderer, format).is_some()
        {
            bookmark.hold(piece.lane);
            self.report.lock().need_all_schemas();
        }
        bookmark.advance(Step::of(piece, turn));
    }

    /// Writes the printer's output.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        if self.printer.unwritten() == 0 {
            return Ok(());
        }
        if self.request.is_on_terminal && matches!(self.request.search.output, Output::Lines(_)) {
            local_time::note_shown(&self.fs.options);
        }
        self.printer.flush(&mut self.out)
    }

    /// Prints the counts, saves the bookmark, and returns the number of hits.
    pub(super) fn finish(mut self) -> anyhow::Result<u64> {
        let hits = self.printer.finish();
        self.flush()?;
        self.bookmark.as_mut().map(Bookmark::save).transpose()?;
        Ok(hits)
    }
}
