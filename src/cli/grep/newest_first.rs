//! Searches backwards, and merges the hits of all partitions by time.
//!
//! A log can only be read forwards. So each partition is searched in windows, from its end to its start, and each window is twice as
//! long as the one before. A hit is printed when no other partition can have a newer one. The merge assumes that times rise within a
//! partition: a record with an older time than its neighbours is still found, but later.

use std::collections::{BinaryHeap, VecDeque};
use std::convert::Infallible;
use std::io;
use std::ops::Range;

use super::printer::Printer;
use super::request::Request;
use super::session::Session;
use crate::log::gap::{Cause, Gap};
use crate::query::search::findings::{Entry, Findings, Role};
use crate::reader::key_order::KeyOrder;
use crate::reader::piece::{Piece, Progress, Turn};
use crate::reader::rounds::{self, Receiver};
use crate::units::{Offset, Timestamp};

/// The memory for the hits of all windows. A window that needs more than its share loses its oldest hits, which are searched again.
const WINDOWS_BYTES: usize = 32 << 20;
/// The offsets in the first windows of all partitions together, and the fewest in one.
const FIRST_OFFSETS: usize = 4096;
const MIN_OFFSETS: i64 = 16;
/// Until a window has had a record, the unread ones may have any time.
const UNKNOWN_TIME: Timestamp = Timestamp(i64::MAX);

/// A partition that is read backwards.
struct Backward {
    lane: usize,
    /// All offsets to search. Windows are cut from it.
    whole: Piece,
    /// The offsets that no window has covered yet; `None` after the last window.
    unread: Option<Range<Offset>>,
    /// No unread record is expected to be newer.
    newest_unread: Timestamp,
    window_offsets: i64,
    /// The window that is being searched.
    window: Option<Window>,
    /// The entries of the window, the oldest first. They are printed when it is complete.
    entries: VecDeque<Entry<Vec<u8>>>,
    entries_bytes: usize,
}

struct Window {
    /// Entries that are dropped move the start up.
    offsets: Range<Offset>,
    first_time: Option<Timestamp>,
}

/// Adds each turn to its partition's window.
struct Windows<'a, 'b> {
    session: &'a mut Session<'b>,
    all: &'a mut [Backward],
    key_order: &'a mut KeyOrder,
}

/// Finds the first topic that has a hit.
struct FirstHit(Option<String>);

/// Runs until the printer is full, or all partitions are read.
pub(super) fn run(session: &mut Session<'_>, pieces: Vec<Piece>) -> io::Result<()> {
    let count = pieces.len().max(1);
    let first_offsets = i64::try_from(FIRST_OFFSETS / count).unwrap_or(0).max(MIN_OFFSETS);
    let mut all: Vec<_> = pieces.into_iter().map(|piece| Backward::new(piece, first_offsets)).collect();
    let mut newest = None;
    let Request { args, search, .. } = session.request;
    let mut key_order = KeyOrder::new(if args.quiet { u64::MAX } else { search.enough_hits });
    loop {
        let waiting_time = print_newest(session, &mut all)?;
        for one in all.iter().filter(|one| one.entries.is_empty()) {
            let end = one.unread.as_ref().map_or(Offset(i64::MIN), |unread| unread.end);
            session.report.lock().narrow(one.lane, Offset(i64::MIN)..end);
        }
        let horizon = horizon(&all, &mut newest);
        let is_due = |one: &&mut Backward| match session.printer.is_full() {
            true => !session.printer.is_satisfied(one.lane),
            false => one.newest_unread >= horizon && Some(one.newest_unread) > waiting_time,
        };
        let windows: Vec<_> = all.iter_mut().filter(is_due).filter_map(Backward::begin_window).collect();
        if windows.is_empty() {
            report_later_hits(session, all);
            return Ok(());
        }
        let Session { fs, request, .. } = *session;
        rounds::read(
            &fs.opened,
            &request.search,
            windows,
            &mut Windows { session, all: &mut all, key_order: &mut key_order },
        )?;
    }
}

impl Receiver<Findings> for Windows<'_, '_> {
    type Error = io::Error;

    fn take(&mut self, piece: &Piece, turn: Turn<Findings>) -> io::Result<()> {
        // The lanes rise, but those without anything to search are missing.
        let index = self.all.partition_point(|one| one.lane < piece.lane);
        let most_bytes = WINDOWS_BYTES / self.all.len();
        self.all[index].take(&mut self.session.printer, piece, &turn.output, most_bytes);
        self.key_order.add(0, piece, turn.output.hits);
        self.session.note(piece, &turn);
        Ok(())
    }

    fn wants(&self, lane: usize) -> bool {
        self.session.wants(lane)
    }

    /// The last hit may still need its neighbours.
    fn is_done(&self) -> bool {
        self.session.request.args.quiet && self.session.is_done()
    }
}

/// A hit that was written during the search may have replaced an older one. Printing it now would break the order.
fn report_later_hits(session: &Session<'_>, all: Vec<Backward>) {
    if session.request.args.quiet && session.printer.is_full() {
        return;
    }
    let windows = all.into_iter().filter_map(|one| one.whole.into_later_window()).collect();
    let mut first = FirstHit(None);
    let Ok(()) = rounds::read(&session.fs.opened, &session.request.search, windows, &mut first);
    let FirstHit(Some(topic)) = first else { return };
    // "No match" and "the newest matches" are wrong now. A list of all matches is a consumer's, and a busy topic always outgrows it.
    let is_wrong = !session.printer.has_hits() || session.printer.is_full();
    let text = "the topic is compacted, and matches that were written during the search may have replaced older ones. Repeat \
                the search to see them";
    let gap = Gap::at(topic.as_ref(), if is_wrong { Cause::Deleted } else { Cause::Unexplained }, text);
    session.report.lock().add_gap(None, &gap);
}

impl Receiver<Findings> for FirstHit {
    type Error = Infallible;

    fn take(&mut self, piece: &Piece, turn: Turn<Findings>) -> Result<(), Infallible> {
        // A part that can't be read may have hits.
        if turn.output.hits > 0 || !turn.gaps.is_empty() {
            self.0 = Some(piece.snapshot.partition.name.topic.clone());
        }
        Ok(())
    }

    fn is_done(&self) -> bool {
        self.0.is_some()
    }
}

/// Returns the time that is twice as far back as the search has come. Quiet partitions reach it with few records, and then wait.
fn horizon(all: &[Backward], newest: &mut Option<Timestamp>) -> Timestamp {
    let reached = all.iter().filter(|one| one.needs_window()).map(|one| one.newest_unread).max();
    match reached.filter(|reached| *reached < UNKNOWN_TIME) {
        Some(Timestamp(reached)) => {
            let distance = newest.get_or_insert(Timestamp(reached)).0.saturating_sub(reached).max(0);
            Timestamp(reached.saturating_sub(distance))
        }
        None => UNKNOWN_TIME,
    }
}

/// Prints the hits that are newer than all unread records. Returns the time of the newest hit that has to wait.
fn print_newest(session: &mut Session<'_>, all: &mut [Backward]) -> io::Result<Option<Timestamp>> {
    let (mut hits, mut newest_unread) = (BinaryHeap::new(), None);
    let mut changed = 0..all.len();
    loop {
        for index in changed {
            let one = &mut all[index];
            match one.print_up_to_hit(&mut session.printer) {
                Some(time) => hits.push((time, index)),
                None => newest_unread = newest_unread.max(one.unread.is_some().then_some(one.newest_unread)),
            }
        }
        match hits.pop() {
            Some((time, index)) if Some(time) >= newest_unread && !session.printer.is_full() => {
                all[index].print_entry(&mut session.printer);
                changed = index..index + 1;
            }
            waiting => return session.flush().map(|()| waiting.map(|(time, _)| time)),
        }
    }
}

impl Backward {
    fn new(whole: Piece, window_offsets: i64) -> Self {
        Self {
            lane: whole.lane,
            unread: Some(whole.offsets()),
            whole,
            newest_unread: UNKNOWN_TIME,
            window_offsets,
            window: None,
            entries: VecDeque::new(),
            entries_bytes: 0,
        }
    }

    fn needs_window(&self) -> bool {
        self.entries.is_empty() && self.unread.is_some()
    }

    fn begin_window(&mut self) -> Option<Piece> {
        let unread = self.unread.as_ref().filter(|_| self.needs_window())?;
        let offsets =
            self.whole.skips().go_back(unread.end, self.window_offsets).max(unread.start)..unread.end;
        self.window = Some(Window { offsets: offsets.clone(), first_time: None });
        Some(self.whole.window(offsets))
    }

    /// Adds a turn to the window.
    fn take(&mut self, printer: &mut Printer, piece: &Piece, found: &Findings, most_bytes: usize) {
        let Some(window) = &mut self.window else { return };
        window.first_time = window.first_time.or(found.first_time);
        if found.entries.is_empty() {
            // With -q, hits are only counted.
            printer.add_all(self.lane, found);
        }
        for entry in found.iter() {
            self.entries_bytes += memory_bytes(&entry);
            self.entries.push_back(entry.with_text(entry.text.to_vec()));
        }
        while self.entries_bytes > most_bytes && self.entries.len() > 1 {
            self.entries_bytes -= self.entries.pop_front().as_ref().map_or(0, memory_bytes);
            (window.offsets.start, window.first_time) = (self.entries[0].offset, Some(self.entries[0].time));
        }
        if !piece.is_last || piece.progress == Progress::Open {
            return;
        }
        let Range { start, end } = window.offsets;
        let searched = self.whole.skips().count_outside(start..end).cast_signed();
        self.window_offsets = searched.saturating_mul(2).max(MIN_OFFSETS);
        self.newest_unread = window.first_time.unwrap_or(self.newest_unread);
        self.window = None;
        // A cluster that refuses one window would refuse the others.
        let is_refused = piece.progress == Progress::Failed && piece.is_fetched();
        self.unread = self
            .unread
            .take()
            .map(|unread| unread.start..start)
            .filter(|rest| !rest.is_empty() && !is_refused);
    }

    /// Passes the neighbours of a complete window to the printer, up to the next hit. Returns the time of that hit.
    fn print_up_to_hit(&mut self, printer: &mut Printer) -> Option<Timestamp> {
        while let Some(entry) = self.entries.back() {
            // Below the last hit that is wanted, other hits are only neighbours.
            if entry.role == Role::Hit && (!printer.is_full() || printer.is_satisfied(self.lane)) {
                return Some(entry.time);
            }
            self.print_entry(printer);
        }
        None
    }

    fn print_entry(&mut self, printer: &mut Printer) {
        if let Some(entry) = self.entries.pop_back() {
            self.entries_bytes -= memory_bytes(&entry);
            printer.add(self.lane, &entry);
        }
    }
}

fn memory_bytes(entry: &Entry<impl AsRef<[u8]>>) -> usize {
    size_of::<Entry<Vec<u8>>>() + entry.text.as_ref().len()
}
