//! Prints hits, their neighbours and counts, and says when a partition has had enough hits.
//!
//! Entries arrive in the order in which they are shown. So with `--newest-first`, the records after a hit precede it.

use std::collections::VecDeque;
use std::io::{self, Write};

use super::request;
use crate::cli::args::GrepArgs;
use crate::query::search::findings::{Entry, Findings, Output, Role, Search};
use crate::query::search::line::{Lines, PATH_COLOUR};
use crate::units::Offset;
use crate::units::printable::Printable;

/// The state of the output. Partitions are known by their index, which is called a lane.
pub(super) struct Printer {
    output: Output,
    summary: Option<Summary>,
    lines: Lines,
    /// The numbers of neighbours that are printed above and below a hit.
    above: usize,
    below: usize,
    most_in_lane: u64,
    most_in_all: u64,
    hits: u64,
    lanes: Vec<LaneOutput>,
    last_printed: Option<usize>,
    buffer: Vec<u8>,
}

/// The text that stands in place of a partition's hits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Summary {
    Name,
    Count,
}

#[derive(Default)]
struct LaneOutput {
    name: String,
    hits: u64,
    /// The last neighbours, which are printed if a hit follows.
    waiting: VecDeque<Vec<u8>>,
    still_below: usize,
    /// Whether records were left out since the last printed one.
    has_gap: bool,
    last_batch: Option<Offset>,
}

impl Printer {
    pub(super) fn new(args: &GrepArgs, search: &Search) -> Self {
        let [before, after] = search.context;
        let (above, below) = if args.newest_first { (after, before) } else { (before, after) };
        let summary =
            args.count.then_some(Summary::Count).or(args.files_with_matches.then_some(Summary::Name));
        let header = if let Output::Format(format) = search.output { format.header() } else { b"" };
        Self {
            output: search.output,
            summary: summary.filter(|_| !args.quiet),
            lines: request::lines(args),
            above,
            below,
            most_in_lane: search.enough_hits,
            most_in_all: if args.quiet || args.newest_first { search.enough_hits } else { u64::MAX },
            hits: 0,
            lanes: Vec::new(),
            last_printed: None,
            buffer: header.to_vec(),
        }
    }

    pub(super) const fn lanes(&self) -> usize {
        self.lanes.len()
    }

    pub(super) fn add_lane(&mut self, name: String) {
        self.lanes.push(LaneOutput { name, ..LaneOutput::default() });
    }

    pub(super) const fn has_hits(&self) -> bool {
        self.hits > 0
    }

    /// Whether no more hits are wanted, of any partition.
    pub(super) const fn is_full(&self) -> bool {
        self.hits >= self.most_in_all
    }

    /// Whether no more records of a partition are wanted.
    pub(super) fn is_satisfied(&self, lane: usize) -> bool {
        self.hits_wanted(lane) == 0 && self.lanes[lane].still_below == 0
    }

    fn hits_wanted(&self, lane: usize) -> u64 {
        (self.most_in_lane - self.lanes[lane].hits).min(self.most_in_all - self.hits)
    }

    /// Takes the next findings of a partition.
    pub(super) fn add_all(&mut self, lane: usize, found: &Findings) {
        if !matches!(self.output, Output::Nothing) {
            return found.iter().for_each(|entry| self.add(lane, &entry));
        }
        let hits = found.hits.min(self.hits_wanted(lane));
        self.hits += hits;
        self.lanes[lane].hits += hits;
        if hits > 0 && self.summary == Some(Summary::Name) {
            self.push_name(lane);
            self.buffer.push(b'\n');
        }
    }

    /// Takes the next entry of a partition.
    pub(super) fn add(&mut self, lane: usize, entry: &Entry<impl AsRef<[u8]>>) {
        let (is_wanted, text) = (self.hits_wanted(lane) > 0, entry.text.as_ref());
        let state = &mut self.lanes[lane];
        match entry.role {
            Role::Hit if is_wanted => {
                (self.hits, state.hits, state.still_below) = (self.hits + 1, state.hits + 1, self.below);
                // Two pieces may share a batch, and then both have its text.
                let is_batch = matches!(self.output, Output::Format(format) if format.is_of_batches());
                if is_batch
                    && (text.is_empty() || state.last_batch.replace(entry.offset) == Some(entry.offset))
                {
                    return;
                }
                std::mem::take(&mut state.waiting).iter().for_each(|neighbour| self.push(lane, neighbour));
                self.push(lane, text);
            }
            Role::Gap => state.has_gap = true,
            _ if state.still_below > 0 => {
                state.still_below -= 1;
                self.push(lane, text);
            }
            _ => {
                state.waiting.push_back(text.to_vec());
                if state.waiting.len() > self.above {
                    state.has_gap = state.waiting.pop_front().is_some();
                }
            }
        }
    }

    /// Frees the memory of a partition whose search has ended.
    pub(super) fn end_lane(&mut self, lane: usize) {
        self.lanes[lane].waiting = VecDeque::new();
    }

    fn push(&mut self, lane: usize, text: &[u8]) {
        let has_gap = std::mem::take(&mut self.lanes[lane].has_gap);
        let is_apart = self.last_printed.replace(lane).is_some_and(|last| last != lane || has_gap);
        if is_apart && self.above + self.below > 0 && matches!(self.output, Output::Lines(_)) {
            self.buffer.extend_from_slice(b"--\n");
        }
        self.buffer.extend_from_slice(text);
    }

    fn push_name(&mut self, lane: usize) {
        let name = Printable(&self.lanes[lane].name);
        self.lines.paint(PATH_COLOUR, &mut self.buffer, |out| drop(write!(out, "{name}")));
    }

    /// The number of bytes that [`Self::flush`] would write.
    pub(super) const fn unwritten(&self) -> usize {
        self.buffer.len()
    }

    pub(super) fn flush(&mut self, out: &mut dyn Write) -> io::Result<()> {
        let written = out.write_all(&self.buffer);
        self.buffer.clear();
        written
    }

    /// Adds the counts to the output, and returns the number of all hits.
    pub(super) fn finish(&mut self) -> u64 {
        for lane in 0..self.lanes.len() {
            let hits = self.lanes[lane].hits;
            if hits > 0 && self.summary == Some(Summary::Count) {
                self.push_name(lane);
                let _ = writeln!(self.buffer, ":{hits}");
            }
        }
        self.hits
    }
}
