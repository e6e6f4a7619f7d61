//! Decides where to stop reading for the records of a period. The files of `by-time/` and `--to` both ask here.
//!
//! A broker finds the first record of a period, but a late one may be anywhere after it. Finding all of them would download the
//! rest of the log. So the search ends when it has passed enough batches that are later than the period. The result depends only
//! on the log and the number of partitions, never on how the log was cut into fetches.
//!
//! The search also measures how late the records on its way are. If one was later than the search has reached, a record of the
//! period may be just as late, and that is a fault.

use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::format::batch::{Batch, Decoder};
use crate::format::record::TimestampType;
use crate::log::LogError;
use crate::log::batches::scan::Step;
use crate::log::gap::{Cause, Gap};
use crate::log::segment::Segment;
use crate::units::{Offset, Period, Timestamp};
use crate::view::records::partition_view::PartitionView;
use crate::view::records::visible::BatchReader;

/// The bytes of later batches that a query searches, in all its partitions together.
const QUERY_BYTES: u64 = 64 << 20;
/// The log has reached a time when this many bytes in a row are at least as new. No search of a partition ends sooner.
const RUN_BYTES: u64 = 256 << 10;
/// They must also be this many batches, since a producer's clock may have been ahead.
const RUN_BATCHES: u64 = 4;

/// The search of one query in one partition. All its readers share it.
#[derive(Debug)]
pub(crate) struct PeriodSearch {
    period: Period,
    /// The search ends after this many bytes of later batches without a record of the period.
    reach_bytes: u64,
    lateness: Mutex<Lateness>,
    /// The bytes of later batches that the last [`Self::scan`] had passed.
    later_bytes: AtomicU64,
    /// Set when a reader has ended the search.
    fault: OnceLock<Option<Gap>>,
}

/// The progress of one reader. It starts anew at each record of the period, so a reader may begin behind any of them.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct PeriodEnd {
    has_record: bool,
    /// The bytes of the later batches since the last record of the period.
    later_bytes: u64,
    /// The later batches in a row.
    run: Run,
    found: Option<Offset>,
    /// Whether the broker has set the timestamps, so that no record can be late.
    is_certain: bool,
}

/// The place of a batch relative to the period.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BatchTimes {
    end: Offset,
    bytes: u64,
    /// `None` for a marker. A batch that ends before the period's end isn't decompressed, so only its header counts.
    oldest: Option<Timestamp>,
    has_record: bool,
    /// Whether all of its records are later than the period.
    pub(crate) is_later: bool,
    has_append_time: bool,
}

/// Consecutive batches.
#[derive(Debug, Clone, Copy, Default)]
struct Run {
    batches: u64,
    bytes: u64,
}

/// Compares each batch with the time that the log had reached before it.
#[derive(Debug, Default)]
struct Lateness {
    /// The batches below this offset are counted.
    end: Option<Offset>,
    /// The oldest timestamp of the last complete run.
    reached: Option<Timestamp>,
    run: Run,
    oldest_of_run: Option<Timestamp>,
    oldest_of_last_batch: Option<Timestamp>,
    worst_ms: i64,
}

impl PeriodSearch {
    /// `partitions` is the number of those in the query. `None` if the log has to be read to its end.
    pub(crate) fn new(view: &PartitionView, period: Period, partitions: usize) -> Option<Self> {
        let is_far = view.partition.is_live() || view.partition.has_far_files();
        let reach_bytes = match view.scope {
            scope if scope.exact_periods || period.to == Period::ALL.to => return None,
            scope if scope.near_periods => RUN_BYTES,
            _ if is_far => QUERY_BYTES / partitions.max(1) as u64,
            _ => return None,
        };
        Some(Self {
            period,
            reach_bytes,
            lateness: Mutex::default(),
            later_bytes: 0.into(),
            fault: OnceLock::new(),
        })
    }

    /// Records of aborted transactions count too.
    pub(crate) fn times_of(
        &self,
        view: &PartitionView,
        segment: &Segment,
        batch: &Batch<'_>,
        decoder: &mut Decoder,
    ) -> Result<BatchTimes, LogError> {
        let header = &batch.header;
        let (newest, has_records) = (header.max_timestamp, !header.is_control);
        let has_append_time = has_records && header.timestamp_type == TimestampType::LogAppendTime;
        let has_first = !has_append_time && !header.has_delete_horizon && header.base_timestamp.0 >= 0;
        let oldest = if has_first { header.base_timestamp.min(newest) } else { newest };
        let mut times = BatchTimes {
            end: header.last_offset.next(),
            bytes: batch.bytes.len() as u64,
            oldest: Some(oldest).filter(|time| has_records && !time.is_none()),
            has_record: self.period.contains(newest),
            is_later: newest >= self.period.to,
            has_append_time,
        };
        if times.is_later {
            let visited = BatchReader::new(view, segment, None).visit(batch, decoder, |records| {
                for time in records.map(|record| record.timestamp) {
                    times.has_record |= self.period.contains(time);
                    times.is_later &= time >= self.period.to;
                    if !time.is_none() {
                        times.oldest = times.oldest.map(|oldest| oldest.min(time));
                    }
                }
            })?;
            times.is_later &= visited.damage.is_none();
        }
        Ok(times)
    }

    /// Takes the batches in the order of the log. One that comes again is ignored.
    pub(crate) fn note_lateness(&self, times: &BatchTimes) {
        let lateness = &mut *self.lateness.lock();
        if lateness.end >= Some(times.end) {
            return;
        }
        lateness.end = Some(times.end);
        let Some(oldest) = times.oldest else { return };
        let late_ms = lateness.reached.map_or(0, |reached| reached.0.saturating_sub(oldest.0));
        lateness.worst_ms = lateness.worst_ms.max(late_ms);
        lateness.oldest_of_last_batch = Some(oldest);
        lateness.oldest_of_run = lateness.oldest_of_run.into_iter().chain([oldest]).min();
        lateness.run.add(times);
        if lateness.run.bytes >= RUN_BYTES && lateness.run.batches >= RUN_BATCHES {
            lateness.reached = lateness.oldest_of_run.take();
            lateness.run = Run::default();
        }
    }

    /// Judges a search that has left out the offsets from its end up to `log_end`. Call it after [`Self::note_lateness`] for all batches.
    pub(crate) fn conclude(&self, view: &PartitionView, end: PeriodEnd, log_end: Offset) -> Option<Gap> {
        let unsearched = end.found.filter(|_| !end.is_certain)?..log_end;
        if view.scope.near_periods {
            view.problems.note_unsearched(&view.partition, &view.shared.warnings, self.period, unsearched);
            return None;
        }
        let judge = || {
            // The gap names only the topic, so that it is given once for a thousand partitions.
            const TEXT: &str = "the time range may lack records, since some arrive later than the search beyond it has reached; \
                -o by_time=exact searches the whole log";
            let lateness = self.lateness.lock();
            let reached = lateness.reached.max(lateness.oldest_of_last_batch)?;
            let reach_ms = reached.0.saturating_sub(self.period.to.0).max(0);
            let gap = || Gap::at(view.partition.name.topic.as_ref(), Cause::LateRecords, TEXT);
            (lateness.worst_ms > reach_ms).then(|| gap().with_offsets(unsearched))
        };
        self.fault.get_or_init(judge).clone()
    }

    /// Returns the fault that [`Self::conclude`] has found.
    pub(super) fn fault(&self) -> Option<&Gap> {
        self.fault.get()?.as_ref()
    }

    /// Continues with the batches of a segment that have these offsets. Returns where the search ends, if that is among them.
    pub(super) fn scan(
        &self,
        end: &mut PeriodEnd,
        view: &PartitionView,
        segment: &Segment,
        offsets: Range<Offset>,
    ) -> Result<Option<Offset>, LogError> {
        let mut scanner = segment.scan_near(offsets.start)?;
        while end.found.is_none() {
            let batch = match scanner.step().map_err(|error| segment.error(error))? {
                Step::Batch { batch, .. } if batch.header.last_offset.next() >= offsets.end => break,
                Step::Batch { batch, .. } if batch.header.last_offset >= offsets.start => batch,
                Step::Batch { .. } | Step::Damage(_) => continue,
                Step::End(_) => break,
            };
            let times = view
                .shared
                .with_workspace(|workspace| self.times_of(view, segment, &batch, &mut workspace.decoder))?;
            self.note_lateness(&times);
            end.pass(self, &times);
        }
        self.later_bytes.store(end.later_bytes, Ordering::Relaxed);
        Ok(end.found)
    }

    /// How many bytes a file's reader has searched beyond the period.
    pub(super) fn later_bytes(&self) -> u64 {
        self.later_bytes.load(Ordering::Relaxed)
    }
}

impl PeriodEnd {
    /// Begins right after a record of the period.
    pub(super) fn after_record() -> Self {
        Self { has_record: true, ..Self::default() }
    }

    /// The offset at which the search has ended.
    pub(crate) const fn found(&self) -> Option<Offset> {
        self.found
    }

    /// Takes the next batch, which must not be the last one of the log.
    pub(crate) fn pass(&mut self, search: &PeriodSearch, times: &BatchTimes) {
        if times.has_record {
            *self = Self::after_record();
        } else if times.is_later {
            self.later_bytes += times.bytes;
            self.run.add(times);
        } else {
            // After a clock that was ahead, the log may not have reached the period yet.
            self.run = Run::default();
        }
        self.is_certain = times.is_later && times.has_append_time;
        let is_run = self.run.bytes >= RUN_BYTES && (self.has_record || self.run.batches >= RUN_BATCHES);
        if self.is_certain || is_run && self.later_bytes >= search.reach_bytes {
            self.found = Some(times.end);
        }
    }
}

impl Run {
    const fn add(&mut self, times: &BatchTimes) {
        self.batches += 1;
        self.bytes += times.bytes;
    }
}
