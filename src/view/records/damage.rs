//! Collects the damage that reads of a partition find.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::path::PathBuf;

use parking_lot::Mutex;

use crate::format::batch::{BadMessages, BatchError};
use crate::log::batches::scan::{Damage, Fault, Start, Tail};
use crate::log::gap::{Cause, Gap, Warnings};
use crate::log::partition::Partition;
use crate::log::problem::{Kind, Problem, Severity};
use crate::log::segment::Segment;
use crate::units::{Offset, Period, Position};
use crate::view::formats::record_json::iso;
use crate::view::scope::Isolation;

/// How many problems of a partition are kept. Others are only counted.
const MAX_KEPT: usize = 10_000;

/// The damage that was found in one partition.
#[derive(Debug, Default)]
pub struct Problems {
    found: Mutex<KnownProblems>,
    warnings: Warnings,
    /// The notes on the periods that were read last. They are no damage.
    pub(in crate::view) unsearched: Mutex<VecDeque<Problem>>,
}

/// Sorted by file and position.
#[derive(Debug, Default)]
struct KnownProblems {
    kept: BTreeMap<(PathBuf, Position), Problem>,
    left_out: u64,
    /// Whether a read has met a fault. Some have no place in a file, such as a lost end.
    has_failed: bool,
}

impl Problems {
    /// Adds bytes between batches that are no batch.
    pub fn note_damage(&self, segment: &Segment, damage: &Damage) {
        self.note(&Problem::of_damage(&segment.path, damage, Kind::of_fault(&damage.fault)));
    }

    /// Adds the damage at the end of a segment, which a scan found at `end`. A clean end is no problem, nor is one that
    /// a broker may still be writing.
    pub fn note_tail(&self, segment: &Segment, end: Start, tail: &Tail) {
        segment.problem_of_tail(end, tail).inspect(|problem| self.note(problem));
    }

    /// Removes the problems of `segment` from `position` on, before it is read again. Only `read_committed` finds lost markers again.
    pub fn forget_from(&self, segment: &Segment, position: Position, isolation: Isolation) {
        let stays = |kind| kind == Kind::LostMarker && isolation == Isolation::ReadUncommitted;
        let kept = &mut self.found.lock().kept;
        kept.retain(|(file, at), problem| *file != segment.path || *at < position || stays(problem.kind));
    }

    /// Whether no problem was found.
    pub fn is_empty(&self) -> bool {
        self.found.lock().kept.is_empty()
    }

    /// Whether records of the partition are known to be corrupt or lost.
    pub(crate) fn has_fault(&self) -> bool {
        let found = self.found.lock();
        // A crash leaves a torn end. If it fails a read, that read notes it.
        let is_fault = |problem: &Problem| {
            problem.kind.severity() == Severity::Problem && problem.kind != Kind::TornTail
        };
        found.has_failed || found.kept.values().any(is_fault)
    }

    /// Notes whether any of these gaps is a fault of the source.
    pub(crate) fn note_faults(&self, gaps: &[Gap]) {
        if gaps.iter().any(|gap| gap.is_fault() && !gap.is_torn_end() && !gap.is_of_request()) {
            self.note_failure();
        }
    }

    /// Notes that a read has met a fault of the source.
    pub(in crate::view) fn note_failure(&self) {
        self.found.lock().has_failed = true;
    }

    /// Notes offsets that were not searched for late records of a period.
    pub(in crate::view) fn note_unsearched(
        &self,
        partition: &Partition,
        warnings: &Warnings,
        period: Period,
        offsets: Range<Offset>,
    ) {
        const KEPT_PERIODS: usize = 16;
        let [from, to] =
            [period.from, period.to].map(|time| iso(time.0).unwrap_or_else(|| "the start".to_owned()));
        let cause = format!(
            "offsets {} to {} were not searched for late records from {from} to {to}; -o by_time=exact reads them",
            offsets.start,
            offsets.end.plus(-1)
        );
        let note = Problem::of_file(partition.origin.path(), Kind::Unread, cause).about(offsets.start);
        let mut unsearched = self.unsearched.lock();
        if !unsearched.contains(&note) {
            // The warning names only the topic, so that it is given once for a thousand partitions.
            let text = format!(
                "{}: the later offsets were not searched for late records from {from} to {to}; -o by_time=exact reads them",
                partition.name.topic
            );
            warnings.once(text, |text| tracing::warn!("{text}"));
            unsearched.truncate(KEPT_PERIODS - 1);
            unsearched.push_front(note);
        }
    }

    /// Adds a problem without logging it. Returns false if there are too many.
    pub(in crate::view) fn keep(&self, problem: &Problem) -> bool {
        let mut found = self.found.lock();
        let key = (problem.file.clone(), problem.position);
        if found.kept.len() >= MAX_KEPT && !found.kept.contains_key(&key) {
            found.left_out += 1;
            return false;
        }
        found.kept.insert(key, problem.clone());
        true
    }

    pub(super) fn note(&self, problem: &Problem) {
        // A broker may have preallocated the zeros. If they stand for records, the lost end is a gap of its own.
        if self.keep(problem) && problem.kind != Kind::ZeroTail {
            let gap = Gap::new(Cause::Damage, problem.clone());
            self.warnings.once(gap.to_string(), move |_| warn_of_damage(&gap.problem));
        }
    }

    /// Adds the numbers of problems of each kind to `counts`.
    pub fn count(&self, counts: &mut BTreeMap<Kind, u64>) {
        let found = self.found.lock();
        for problem in found.kept.values() {
            *counts.entry(problem.kind).or_default() += 1;
        }
        if found.left_out > 0 {
            *counts.entry(Kind::More).or_default() += found.left_out;
        }
    }

    /// Returns the problems sorted by file and position.
    pub fn met(&self) -> Vec<Problem> {
        let found = self.found.lock();
        let mut met: Vec<_> = found.kept.values().cloned().collect();
        if found.left_out > 0
            && let Some(last) = met.last()
        {
            let cause = format!("and {} more places", found.left_out);
            met.push(Problem::of_file(&last.file.clone(), Kind::More, cause));
        }
        met
    }
}

fn warn_of_damage(problem: &Problem) {
    let is_valid = matches!(problem.kind, Kind::TooLarge | Kind::LostMarker);
    let what = if is_valid { "a batch is left out" } else { "corrupt data in the source" };
    tracing::warn!(
        file = %problem.file.display(), position = %problem.position, len = problem.len,
        kind = problem.kind.name(), cause = problem.cause, "{what}"
    );
}

pub(super) fn of_records(
    segment: &Segment,
    position: Position,
    len: u64,
    expected: Offset,
    error: BatchError,
) -> Problem {
    let kind = Kind::of_records(&error);
    let damage = Damage { position, len, expected, fault: Fault::Batch(error) };
    Problem::of_damage(&segment.path, &damage, kind)
}

pub(super) fn of_lost_marker(segment: &Segment, position: Position, len: u64, first: Offset) -> Problem {
    let cause = format!("the batch at offset {first} doesn't count as committed, since markers may be lost");
    Problem::of_file(&segment.path, Kind::LostMarker, cause).at(position, len).about(first)
}

pub(super) fn of_messages(segment: &Segment, position: Position, len: u64, bad: &BadMessages) -> Problem {
    Problem::of_file(&segment.path, Kind::BadRecords, bad.to_string()).at(position, len).about(bad.offset)
}
