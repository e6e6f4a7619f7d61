//! Puts the chosen records of all partitions in order: by section, then by time, then by partition.
//!
//! A record is written when no partition can bring an earlier one. A partition without a waiting record is known to have none
//! before the newest time that it has read, so rare hits don't wait for the end of the log.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, VecDeque};
use std::io;
use std::ops::Range;

use super::lanes::Section;
use super::rendering::{BEFORE_ALL, Hit, SMALL_TURN_BYTES, TurnOutput, max_turn_bytes, turn_bytes};
use crate::jobs::bookmark::Step;
use crate::threads::sys::prefetch;
use crate::units::{Offset, Timestamp};
use crate::view::caches::spool::Spool;

const WRITE_BYTES: usize = 256 << 10;
/// A run of records with so many bytes is written without a copy.
const UNCOPIED_BYTES: usize = 64 << 10;
const CACHE_LINE_BYTES: usize = 64;
/// A processor loads the rest of a longer record by itself.
const PREFETCHED_BYTES: usize = 1 << 10;

/// Takes the number of a file, and whole records of it. Only the text of a huge batch is cut anywhere. The first call for each file has the header, which may be empty.
pub(crate) type Sink<'a> = &'a mut (dyn FnMut(usize, &[u8]) -> io::Result<()> + Send);

/// The section, the time and the lane.
type Rank = (Section, Timestamp, usize);

pub(super) struct Merge<'a> {
    queues: Vec<LaneQueue>,
    /// Has each lane that is open or has turns. Ranks only rise, so an outdated one is corrected when it comes first.
    ranks: BinaryHeap<Reverse<Rank>>,
    output: MergedOutput<'a>,
    /// The last record of each file that has reached its limit.
    last_records: HashMap<usize, (Rank, Offset)>,
}

struct LaneQueue {
    section: Section,
    turns: VecDeque<(TurnOutput, Step)>,
    /// The number of written hits in the first turn.
    written: usize,
    /// The newest time in the turns that are written.
    newest: Timestamp,
    /// The first record on which the filter has failed.
    first_failure: Option<(Rank, Offset)>,
    /// Whether the other lanes wait for further turns of this one.
    is_open: bool,
    /// Whether its file ends after its last turn.
    ends_file: bool,
    is_ranked: bool,
    bytes: usize,
}

struct MergedOutput<'a> {
    sink: Sink<'a>,
    files: Vec<OutputFile>,
    records: u64,
    begun_files: usize,
    file: usize,
    buffer: Vec<u8>,
}

pub(super) struct OutputFile {
    pub(super) header: &'static [u8],
    /// The number of records that are still to be left out, and the most that may follow them.
    pub(super) skip: u64,
    pub(super) limit: u64,
}

impl<'a> Merge<'a> {
    pub(super) fn new(sink: Sink<'a>) -> Self {
        let output =
            MergedOutput { sink, files: Vec::new(), records: 0, begun_files: 0, file: 0, buffer: Vec::new() };
        Self { queues: Vec::new(), ranks: BinaryHeap::new(), output, last_records: HashMap::new() }
    }

    pub(super) fn add_file(&mut self, file: OutputFile) {
        self.output.files.push(file);
    }

    /// Returns the number of records that were written.
    pub(super) const fn records(&self) -> u64 {
        self.output.records
    }

    /// Whether the file of a lane has reached its limit.
    pub(super) fn is_full(&self, lane: usize) -> bool {
        self.output.files[self.queues[lane].section.file].limit == 0
    }

    /// Whether a failure of the filter in this lane may have changed the output. One after the file's last record has not.
    pub(super) fn counts_failures(&self, lane: usize) -> bool {
        let LaneQueue { section, first_failure, .. } = &self.queues[lane];
        self.last_records
            .get(&section.file)
            .is_none_or(|last| first_failure.is_some_and(|first| first < *last))
    }

    pub(super) fn add_lane(&mut self, section: Section) {
        self.queues.push(LaneQueue {
            section,
            turns: VecDeque::new(),
            written: 0,
            newest: BEFORE_ALL,
            first_failure: None,
            is_open: false,
            ends_file: false,
            is_ranked: false,
            bytes: 0,
        });
    }

    /// Makes the other lanes wait for this one, until it is closed.
    pub(super) fn open(&mut self, lane: usize) {
        self.queues[lane].is_open = true;
        self.rank(lane);
    }

    pub(super) fn close(&mut self, lane: usize) {
        self.queues[lane].is_open = false;
    }

    /// Ends the file of a lane where the lane's next record would be.
    pub(super) fn end_file_after(&mut self, lane: usize) {
        self.queues[lane].ends_file = true;
        self.rank(lane);
    }

    /// Leaves out the rest of a file. If it has not begun, that includes its header.
    pub(super) fn end_file(&mut self, file: usize) {
        self.output.files[file] = OutputFile { header: b"", skip: 0, limit: 0 };
    }

    /// Whether one of so many lanes may have another turn. A single long turn is no obstacle, or large batches would leave
    /// only one lane to read at a time.
    pub(super) fn has_room(&self, lane: usize, lanes: usize) -> bool {
        let LaneQueue { turns, bytes, written, .. } = &self.queues[lane];
        if turn_bytes(lanes) <= SMALL_TURN_BYTES && *bytes > turn_bytes(lanes) / 2 {
            // The second half of the turn keeps the merge going until the next one has come.
            return turns.len() == 1 && 2 * written >= turns[0].0.hits.len();
        }
        *bytes <= if turns.len() == 1 { max_turn_bytes(lanes) } else { turn_bytes(lanes) }
    }

    pub(super) fn add(&mut self, lane: usize, mut rendered: TurnOutput, step: Step) {
        rendered.shrink_if_short();
        let queue = &mut self.queues[lane];
        if let Some((time, offset)) = rendered.first_failure {
            let earlier = queue.turns.iter().map(|(turn, _)| turn.newest).fold(queue.newest, Timestamp::max);
            queue.first_failure.get_or_insert(((queue.section, time.max(earlier), lane), offset));
        }
        queue.bytes += rendered.memory_bytes();
        queue.turns.push_back((rendered, step));
        self.rank(lane);
    }

    /// Writes the records that needn't wait, but only about `most_bytes` of them. Returns the steps of the turns that are written whole.
    pub(super) fn write_due(&mut self, most_bytes: usize) -> io::Result<Vec<Step>> {
        let (mut steps, mut bytes) = (Vec::new(), 0);
        let mut first = self.ranks.pop();
        while let Some(Reverse((section, _, lane))) = first {
            let queue = &mut self.queues[lane];
            let rank = Reverse((section, queue.next_time(&mut steps), lane));
            if let Some(mut second) = self.ranks.peek_mut().filter(|second| **second > rank) {
                first = Some(std::mem::replace(&mut *second, rank));
                continue;
            }
            let must_wait =
                queue.turns.is_empty() && queue.is_open && self.output.files[section.file].limit > 0;
            if must_wait || bytes >= most_bytes {
                self.ranks.push(rank);
                break;
            }
            let second = self.ranks.peek().map(|second| second.0);
            let (newest, room) = (queue.newest, self.output.files[section.file].limit);
            if let Some((rendered, hits)) =
                queue.take_run(|time| second.is_none_or(|second| (section, time, lane) < second))
            {
                if (1..=hits.len() as u64).contains(&room) {
                    let last = rendered.hits[hits.start + room as usize - 1];
                    let rank = (section, last.time.max(newest), lane);
                    self.last_records.insert(section.file, (rank, last.offset));
                }
                bytes += self.output.push(section.file, rendered, hits)?;
                continue;
            }
            if queue.ends_file {
                self.output.files[section.file].limit = 0;
            }
            queue.is_ranked = false;
            first = self.ranks.pop();
        }
        self.output.flush()?;
        if self.ranks.is_empty() {
            self.output.begin_files(self.output.files.len())?;
        }
        Ok(steps)
    }

    fn rank(&mut self, lane: usize) {
        let queue = &mut self.queues[lane];
        if !std::mem::replace(&mut queue.is_ranked, true) {
            self.ranks.push(Reverse((queue.section, queue.newest, lane)));
        }
    }
}

impl LaneQueue {
    /// Drops the turns that are written, and returns the earliest time that the next record can have.
    fn next_time(&mut self, steps: &mut Vec<Step>) -> Timestamp {
        while let Some((rendered, step)) = self.turns.front() {
            if let Some(hit) = rendered.hits.get(self.written) {
                return hit.time.max(self.newest);
            }
            steps.push(*step);
            self.newest = self.newest.max(rendered.newest);
            self.bytes -= rendered.memory_bytes();
            self.written = 0;
            self.turns.pop_front();
        }
        self.newest
    }

    /// Takes the next hits of the first turn, as far as their times are due.
    fn take_run(&mut self, is_due: impl Fn(Timestamp) -> bool) -> Option<(&TurnOutput, Range<usize>)> {
        let (rendered, _) = self.turns.front()?;
        let (first, is_due) = (self.written, |time: Timestamp| is_due(time.max(self.newest)));
        // The times rise. A run is usually either the whole turn, or short.
        self.written = match is_due(rendered.newest) {
            true => rendered.hits.len(),
            false => first + 1 + rendered.hits[first + 1..].iter().take_while(|hit| is_due(hit.time)).count(),
        };
        Some((rendered, first..self.written))
    }
}

impl MergedOutput<'_> {
    /// Writes those of these hits that the file still takes. Returns the bytes of all of them.
    fn push(&mut self, file: usize, rendered: &TurnOutput, hits: Range<usize>) -> io::Result<usize> {
        if file != self.file || self.buffer.len() >= WRITE_BYTES {
            self.flush()?;
            self.file = file;
        }
        self.begin_files(file + 1)?;
        let OutputFile { skip, limit, .. } = &mut self.files[file];
        let skipped = (hits.len() as u64).min(*skip);
        let taken = (hits.len() as u64 - skipped).min(*limit);
        *skip -= skipped;
        *limit -= taken;
        self.records += taken;
        let position = |hit: usize| rendered.hits[..hit].last().map_or(0, |previous| previous.text_end);
        let first = hits.start + skipped as usize;
        self.write(&rendered.text, position(first)..position(first + taken as usize))?;
        let (end, len) = (position(hits.end), position(hits.end) - position(hits.start));
        // A processor can't foresee so many places, and would wait for each record that another thread has rendered.
        let next = rendered.text.in_rest(&(end..rendered.text.len()))?;
        let likely_len = len.min(PREFETCHED_BYTES) + CACHE_LINE_BYTES;
        next.iter().take(likely_len).step_by(CACHE_LINE_BYTES).for_each(prefetch);
        rendered.hits.get(hits.end + 1 + CACHE_LINE_BYTES / size_of::<Hit>()).into_iter().for_each(prefetch);
        Ok(len)
    }

    fn write(&mut self, text: &Spool, part: Range<usize>) -> io::Result<()> {
        let mut scratch = Vec::new();
        if part.len() < UNCOPIED_BYTES {
            self.buffer.extend_from_slice(text.get(part, &mut scratch)?);
            return Ok(());
        }
        self.flush()?;
        let step = if text.is_in_memory() { part.len() } else { WRITE_BYTES };
        for start in part.clone().step_by(step) {
            (self.sink)(self.file, text.get(start..part.end.min(start + step), &mut scratch)?)?;
        }
        Ok(())
    }

    fn begin_files(&mut self, count: usize) -> io::Result<()> {
        while self.begun_files < count {
            (self.sink)(self.begun_files, self.files[self.begun_files].header)?;
            self.begun_files += 1;
        }
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        if !self.buffer.is_empty() {
            (self.sink)(self.file, &self.buffer)?;
            self.buffer.clear();
        }
        Ok(())
    }
}
