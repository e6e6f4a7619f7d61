//! Checks one segment: reads its log once, and compares its indexes with it.
//!
//! The indexes are read before the log. A running broker writes to the log first, so every entry must have its batch.

use std::sync::Arc;

use crate::format::batch::{BadMessages, Batch, BatchError, Decoder, Limits, PREFIX_LEN};
use crate::format::control::{ControlType, EndTxnMarker};
use crate::format::record::{Record, TimestampType};
use crate::inspect::verify::epochs::{self, EpochRun};
use crate::inspect::verify::indexes::{Indexes, LogSummary};
use crate::inspect::verify::offset_index::{BatchOffsets, OffsetIndexCheck};
use crate::inspect::verify::report::{Counts, ProblemList, Progress};
use crate::inspect::verify::time_index::{BatchTimes, TimeIndexCheck};
use crate::inspect::verify::txn_index::{CarriedTxns, TxnIndexCheck};
use crate::log::LogError;
use crate::log::batches::scan::{Damage, Scanner, Step, Tail};
use crate::log::problem::{Kind, Problem};
use crate::log::segment::Segment;
use crate::log::segment::file_state::may_be_written;
use crate::storage::files::tolerant::Tolerant;
use crate::units::{Offset, Position, ProducerId, Timestamp};

/// Gaps that are reported for one segment. A segment with more was compacted.
const MAX_GAPS: usize = 16;
/// Progress is reported after this many bytes.
const PROGRESS_STEP: u64 = 1 << 20;

/// Information about a segment from its partition and data directory.
#[derive(Debug, Clone, Copy)]
pub(super) struct SegmentContext {
    /// Whether the broker was stopped in order. Then no file may be incomplete.
    pub(super) is_clean: bool,
    /// Whether any segment of the partition has a time index. Releases before 0.10.1 write none.
    pub(super) has_time_indexes: bool,
}

/// Missing offsets before a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Gap {
    pub(super) position: Position,
    pub(super) from: Offset,
    pub(super) to: Offset,
}

/// The result for a segment, with what the checks of the whole partition need.
#[derive(Debug, Default)]
pub(super) struct SegmentReport {
    pub(super) found: ProblemList,
    pub(super) counts: Counts,
    /// The first offset of the first batch.
    pub(super) first: Option<Offset>,
    /// The offset after the last batch; `None` if there is no batch.
    pub(super) next: Option<Offset>,
    pub(super) gaps: Vec<Gap>,
    /// Whether batches have lost records, or there are more gaps than a missing segment makes.
    pub(super) is_compacted: bool,
    /// Whether some bytes couldn't be read as batches.
    pub(super) has_damage: bool,
    /// Whether there are such bytes before the first batch.
    pub(super) begins_damaged: bool,
    /// Whether there are such bytes after the last batch.
    pub(super) ends_damaged: bool,
    /// Whether a problem or a note says that the end of the segment is lost or damaged.
    pub(super) has_lost_end: bool,
    /// Whether the segment was deleted or replaced during its check.
    pub(super) is_gone: bool,
    pub(super) epochs: Vec<EpochRun>,
    pub(super) carried: CarriedTxns,
}

/// Reads a log, and passes each batch to all checks.
struct SegmentCheck<'a> {
    segment: &'a Segment,
    context: SegmentContext,
    report: SegmentReport,
    offsets: OffsetIndexCheck<'a>,
    times: TimeIndexCheck<'a>,
    transactions: TxnIndexCheck,
    decoder: Decoder,
    limits: Limits,
    progress: Progress<'a>,
    unreported_bytes: u64,
    has_timestamps: bool,
    overflows: bool,
}

/// A summary of the records of a batch.
struct Contents {
    first: Offset,
    /// `None` if not all records can be read.
    count: Option<u64>,
    /// Unreadable messages of a compressed set whose other messages can be read.
    bad: Option<BadMessages>,
    last_record: Offset,
    largest: Timestamp,
    marker: Option<ControlType>,
}

/// Checks one segment.
pub(super) fn check(
    segment: &Arc<Segment>,
    context: SegmentContext,
    progress: Progress<'_>,
) -> SegmentReport {
    let mut found = ProblemList::default();
    let indexes = Indexes::read(segment, &mut found);
    let mut check = SegmentCheck {
        segment,
        context,
        report: SegmentReport { found, ..SegmentReport::default() },
        offsets: indexes.check_offsets(),
        times: indexes.check_times(),
        transactions: indexes.check_transactions(),
        decoder: Decoder::default(),
        limits: segment.limits(),
        progress,
        unreported_bytes: 0,
        has_timestamps: false,
        overflows: false,
    };
    match check.log() {
        Ok((len, tail)) => check.conclude(&indexes, len, &tail),
        Err(error) => {
            let (kind, cause) = match error {
                LogError::Stale { .. } => (
                    Kind::Unread,
                    "deleted or replaced during the check; run `topicfs verify` again".to_owned(),
                ),
                _ => (Kind::Unreadable, error.to_string()),
            };
            check.report.found.add(Problem::of_file(&segment.path, kind, cause));
            // The transactions in the segment are unknown.
            check.transactions.damage();
            let (found, carried) = (check.report.found, check.transactions.finish().1);
            let (has_damage, begins_damaged, ends_damaged) = (true, true, true);
            SegmentReport {
                found,
                carried,
                has_damage,
                begins_damaged,
                ends_damaged,
                is_gone: kind == Kind::Unread,
                ..SegmentReport::default()
            }
        }
    }
}

impl SegmentCheck<'_> {
    /// Reads the whole log. Returns its length and its end.
    fn log(&mut self) -> Result<(u64, Tail), LogError> {
        let (file, len) = self.segment.open()?;
        let file = Arc::new(Tolerant::new(file));
        let mut start = self.segment.start();
        // An upload may overlap the next one, and its indexes cover all of its batches.
        if self.segment.is_tiered() {
            start.next_segment_offset = Offset(i64::MAX);
        }
        let mut scanner = Scanner::new(file.clone(), len, start, self.limits);
        let tail = loop {
            match scanner.step().map_err(|error| self.segment.error(error))? {
                Step::Batch { position, batch } => self.batch(position, &batch),
                Step::Damage(damage) => {
                    self.damage(&damage);
                    let kind = Kind::of_fault(&damage.fault);
                    self.report.found.add(Problem::of_damage(&self.segment.path, &damage, kind));
                }
                Step::End(tail) => break tail,
            }
        };
        if let Some(damage) = tail.damage() {
            self.damage(damage);
            self.report.ends_damaged = true;
        }
        for stretch in file.unreadable() {
            let problem = Problem::of_file(&self.segment.path, Kind::Unreadable, stretch.error);
            self.report.found.add(problem.at(Position(stretch.from), stretch.to - stretch.from));
        }
        (self.progress)(self.unreported_bytes);
        // The open log stays readable after a compaction, but the indexes beside it belong to its successor.
        if !self.segment.is_in_place() {
            return Err(self.segment.stale());
        }
        self.report.counts.segments = 1;
        self.report.counts.bytes = len;
        Ok((len, tail))
    }

    fn batch(&mut self, position: Position, batch: &Batch<'_>) {
        let (header, len) = (&batch.header, batch.bytes.len() as u64);
        let contents = match read(batch, &mut self.decoder, &self.limits) {
            Ok(contents) => contents,
            Err((kind, cause)) => {
                let problem = Problem::of_file(&self.segment.path, kind, cause).at(position, len);
                self.report.found.add(problem.about(header.first_known()));
                // The first offset of a message set that can't be read is unknown. Most likely it continues from the last batch.
                let unknown = self.report.next.unwrap_or(self.segment.base).min(header.last_offset);
                let (first, last_record) = (header.base_offset.unwrap_or(unknown), header.last_offset);
                self.offsets.damage(position, 0);
                let largest = header.max_timestamp;
                Contents { first, count: None, bad: None, last_record, largest, marker: None }
            }
        };
        if let Some(bad) = contents.bad {
            let problem = Problem::of_file(&self.segment.path, Kind::BadRecords, bad.to_string());
            self.report.found.add(problem.at(position, len).about(bad.offset));
        }
        let (first, last) = (contents.first, header.last_offset);
        self.offsets.batch(position, BatchOffsets { first, last_record: contents.last_record, last });
        let (magic, claimed, largest) = (header.magic, header.max_timestamp, contents.largest);
        self.times.batch(&BatchTimes { magic, first, last, claimed, largest });
        self.has_timestamps |= claimed.0 >= 0;
        self.sequence(position, batch, &contents);
        self.transaction(batch, &contents);
        if let Some(epoch) = header.leader_epoch {
            epochs::add(&mut self.report.epochs, EpochRun { epoch, first, last, position, len });
        }
        let is_off = magic == 2 && contents.count > Some(0) && claimed != largest;
        if is_off && header.timestamp_type == TimestampType::CreateTime {
            let cause = format!(
                "the batch header has max timestamp {claimed}, but the largest of its records is {largest}"
            );
            let note = Problem::of_file(&self.segment.path, Kind::MaxTimestamp, cause);
            self.report.found.add(note.at(position, len).about(first));
        }
        self.report.counts.batches += 1;
        self.report.counts.records += contents.count.unwrap_or(0);
        self.unreported_bytes += len;
        if self.unreported_bytes >= PROGRESS_STEP {
            (self.progress)(std::mem::take(&mut self.unreported_bytes));
        }
    }

    /// Finds missing offsets before and within a batch.
    fn sequence(&mut self, position: Position, batch: &Batch<'_>, contents: &Contents) {
        let (first, last) = (contents.first, batch.header.last_offset);
        let report = &mut self.report;
        if report.first.is_none() {
            report.first = Some(first);
            report.begins_damaged = report.has_damage;
        } else if let Some(from) = report.next.filter(|next| first > *next && !report.ends_damaged) {
            if report.gaps.len() < MAX_GAPS {
                report.gaps.push(Gap { position, from, to: first });
            } else {
                report.is_compacted = true;
            }
        }
        let covered = last.0.saturating_sub(first.0).saturating_add(1);
        let bad = contents.bad.map_or(0, |bad| u64::from(bad.count));
        let records = contents.count.and_then(|count| i64::try_from(count + bad).ok());
        report.is_compacted |= records.is_some_and(|records| records < covered);
        report.next = report.next.max(Some(last.next()));
        report.ends_damaged = false;
        if last.0.saturating_sub(self.segment.base.0) > i64::from(i32::MAX) && !self.overflows {
            self.overflows = true;
            let cause = format!(
                "offset {last} is more than {} above the segment's base offset {}",
                i32::MAX,
                self.segment.base
            );
            let note = Problem::of_file(&self.segment.path, Kind::Overflow, cause);
            report.found.add(note.at(position, batch.bytes.len() as u64).about(last));
        }
    }

    fn transaction(&mut self, batch: &Batch<'_>, contents: &Contents) {
        let header = &batch.header;
        // Markers count without the transactional flag, as in `TxnEvent::of`.
        let is_of_one = header.is_transactional || header.is_control;
        let Some(producer @ ProducerId(_)) = header.producer_id.filter(|_| is_of_one) else { return };
        match contents.marker {
            Some(ControlType::Abort) => self.transactions.abort(producer, header.last_offset),
            Some(ControlType::Commit) => self.transactions.commit(producer, header.last_offset),
            Some(_) => {}
            None if !header.is_control && contents.count > Some(0) => {
                self.transactions.data(producer, contents.first);
            }
            None => {}
        }
    }

    /// Tells all checks about damage, because the lost batches may explain later findings.
    fn damage(&mut self, damage: &Damage) {
        self.offsets.damage(damage.position, damage.len);
        self.times.damage();
        self.transactions.damage();
        self.report.has_damage = true;
        self.report.ends_damaged = true;
        self.unreported_bytes += damage.len;
    }

    fn conclude(mut self, indexes: &Indexes, len: u64, tail: &Tail) -> SegmentReport {
        self.tail(tail);
        let log = LogSummary {
            segment: self.segment,
            len,
            next: self.report.next.unwrap_or(self.segment.base),
            ends_clean: *tail == Tail::Clean,
            has_timestamps: self.has_timestamps,
            has_time_indexes: self.context.has_time_indexes,
        };
        let mut found = std::mem::take(&mut self.report.found);
        if indexes.report_offsets(&log, self.offsets, &mut found) {
            self.report.has_lost_end |= log.ends_clean;
            self.times.damage();
        }
        indexes.report_times(&log, self.times, &mut found);
        if !indexes.are_known() {
            self.transactions.damage();
        }
        let (wrong, carried) = self.transactions.finish();
        indexes.report_transactions(&log, wrong, &mut found);
        indexes.report_missing(&log, &mut found);
        SegmentReport { found, carried, ..self.report }
    }

    fn tail(&mut self, tail: &Tail) {
        let is_active = self.segment.is_active();
        let kind = match tail {
            Tail::Clean => return,
            // In a preallocated segment, half a batch looks like a corrupt one.
            Tail::Bad(damage) if is_active && may_be_written(&self.segment.path) => {
                let mut note = Problem::of_damage(&self.segment.path, damage, Kind::Remark);
                note.cause
                    .push_str("; the broker may still be writing this batch, so verify again in a minute");
                // If the broker dies now, a later look at the checkpoints would take this batch for missing segments.
                self.report.has_lost_end = true;
                return self.report.found.add(note);
            }
            // The broker is still writing the last batch.
            _ if is_active && may_be_written(&self.segment.path) => return,
            Tail::Torn(_) => Kind::TornTail,
            Tail::Zero(_) if is_active && !self.context.is_clean => Kind::ZeroTail,
            // A batch begins with zeros, so a few of them may be the beginning of one.
            Tail::Zero(damage) if damage.len < PREFIX_LEN as u64 => Kind::TornTail,
            Tail::Zero(_) => Kind::Zeros,
            Tail::Bad(damage) => Kind::of_fault(&damage.fault),
        };
        self.report.has_lost_end = kind != Kind::ZeroTail;
        if let Some(damage) = tail.damage() {
            self.report.found.add(Problem::of_damage(&self.segment.path, damage, kind));
        }
    }
}

/// Reads all records of a batch. The error is the kind and the cause of a problem.
fn read(batch: &Batch<'_>, decoder: &mut Decoder, limits: &Limits) -> Result<Contents, (Kind, String)> {
    let to_problem = |error: BatchError| (Kind::of_records(&error), error.to_string());
    let (mut first, mut count, mut largest, mut marker) =
        (batch.header.first_known(), 0, Timestamp::NONE, None);
    let mut last_record = batch.header.last_offset;
    let keeps_first = batch.header.base_offset.is_some();
    let mut records = batch.readable_records(decoder, limits).map_err(to_problem)?;
    for record in records.by_ref() {
        let record = record.map_err(to_problem)?;
        if count == 0 {
            first = if keeps_first { first } else { record.offset };
            marker = batch.header.is_control.then(|| control_type(&record)).transpose()?;
        }
        count += 1;
        last_record = record.offset;
        largest = largest.max(record.timestamp);
    }
    let bad = records.bad_messages();
    if let Some(bad) = bad.filter(|_| !keeps_first) {
        first = if count == 0 { bad.offset } else { first.min(bad.offset) };
    }
    Ok(Contents { first, count: Some(count), bad, last_record, largest, marker })
}

/// Reads the type of a control record. The value of a transaction marker must be valid, too.
fn control_type(record: &Record<'_>) -> Result<ControlType, (Kind, String)> {
    let to_problem = |cause: String| (Kind::BadRecords, cause);
    let key = record.key.ok_or_else(|| to_problem("a control record without a key".to_owned()))?;
    let of = ControlType::parse(key).map_err(|error| to_problem(error.to_string()))?;
    if matches!(of, ControlType::Abort | ControlType::Commit) {
        EndTxnMarker::parse(record.value.unwrap_or_default())
            .map_err(|error| to_problem(error.to_string()))?;
    }
    Ok(of)
}
