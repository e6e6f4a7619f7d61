//! Finds out what retention and compaction would do to a log. Changes nothing.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use crate::format::batch::Limits;
use crate::format::snapshot::ProducerEntry;
use crate::log::LogError;
use crate::log::batches::heads::first_header;
use crate::log::batches::scan::{Start, Tail};
use crate::log::segment::Segment;
use crate::log::source::local::{LocalSource, segment_at};
use crate::log::transactions::open_at_end;
use crate::storage::files;
use crate::storage::files::disk::{Disk, SystemDisk};
use crate::units::{Offset, Timestamp, TopicPartition};
use crate::write::append::recovery::files::partition_of;
use crate::write::upkeep::compaction::range::{self, Cleanable, Times};
use crate::write::upkeep::compaction::{Callbacks, Compaction, CompactionError, RoundCounts, Settings};
use crate::write::upkeep::listing::{self, LargestTimestamp, ListedSegment, TimeSource};
use crate::write::upkeep::policy::Policy;
use crate::write::upkeep::retention::{self, Decision};

pub use crate::write::append::bounds::{Bounds, OpenLog};

/// The segments and bounds of a log at one time.
#[derive(Debug)]
pub struct Survey {
    /// The partition's directory.
    pub directory: PathBuf,
    /// The segments, in order.
    pub segments: Vec<ListedSegment>,
    /// The log start offset.
    pub start: Offset,
    /// The log end offset.
    pub end: Offset,
    /// The high watermark.
    pub high_watermark: Offset,
    name: TopicPartition,
    cleaned: Option<Offset>,
    open: Option<OpenLog>,
    limits: Limits,
}

impl Survey {
    /// Lists the segments, and finds the log end offset in the last one.
    ///
    /// # Errors
    /// If the directory can't be listed, or the last segment can't be read.
    pub fn new(
        directory: &Path,
        name: &TopicPartition,
        bounds: &Bounds,
        limits: Limits,
    ) -> Result<Self, LogError> {
        let segments = listing::segments(directory)?;
        let first = segments.first().map_or(Offset(0), |first| first.base);
        let start = bounds.log_start.map_or(first, |start| start.max(first));
        let end = match (bounds.open, segments.last()) {
            (Some(open), _) => open.end,
            (None, Some(last)) => end_of(directory, last, limits)?,
            (None, None) => start,
        };
        Ok(Self {
            directory: directory.to_owned(),
            segments,
            start,
            end,
            high_watermark: bounds.high_watermark.map_or(end, |mark| mark.min(end)),
            name: name.clone(),
            cleaned: bounds.cleaned,
            open: bounds.open,
            limits,
        })
    }

    /// The total length of all logs.
    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.len).sum()
    }

    /// Returns the segments that retention would remove.
    ///
    /// # Errors
    /// If a segment's timestamps can't be read.
    pub fn retention(&self, policy: &Policy, now: Timestamp) -> Result<Decision, LogError> {
        Decision::new(&self.log(now), policy, |number| self.largest(number))
    }

    /// Returns how many segments topicfs removes. Unlike in [`Self::retention`], a time index is only believed if the log confirms it.
    ///
    /// # Errors
    /// If a segment's timestamps can't be read.
    pub(crate) fn segments_to_remove(&self, policy: &Policy, now: Timestamp) -> Result<usize, LogError> {
        if self.retention(policy, now)?.gone.is_empty() {
            return Ok(0);
        }
        self.segments_to_remove_with(policy, now, |_| false)
    }

    /// Like [`Self::segments_to_remove`]. `has_stale_index` is asked with a base offset whether a time index may lack entries.
    pub(super) fn segments_to_remove_with(
        &self,
        policy: &Policy,
        now: Timestamp,
        has_stale_index: impl Fn(Offset) -> bool,
    ) -> Result<usize, LogError> {
        let confirmed = |number: usize| match self.segments.get(number) {
            Some(segment) if has_stale_index(segment.base) => {
                self.time_of(number, ListedSegment::largest_of_batches)
            }
            _ => self.time_of(number, ListedSegment::confirmed),
        };
        Ok(Decision::new(&self.log(now), policy, confirmed)?.gone.len())
    }

    /// The log as it will be without its first `count` segments.
    pub(crate) fn without(&self, count: usize) -> Self {
        let segments = self.segments.get(count..).unwrap_or_default().to_vec();
        let start = segments.first().map_or(self.end, |first| first.base).max(self.start);
        Self { segments, start, directory: self.directory.clone(), name: self.name.clone(), ..*self }
    }

    /// Checks that all records that are due for compaction have a key.
    ///
    /// # Errors
    /// If a record has no key, or the log can't be read.
    pub(crate) fn check_keys(
        &self,
        policy: &Policy,
        settings: Settings,
        stop: &AtomicBool,
    ) -> Result<(), CompactionError> {
        let cleanable = self.cleanable(policy, settings.now)?;
        if !policy.compact || !cleanable.is_due(policy) {
            return Ok(());
        }
        let callbacks = Callbacks { stop, read: &|_| {}, set_aside: &|_| {} };
        self.compaction(cleanable, &SystemDisk, &[], settings).check_keys(&callbacks)
    }

    /// Whether an interrupted compaction has to be finished first. Until then, segments may be missing here.
    ///
    /// # Errors
    /// If the directory can't be listed.
    pub(crate) fn is_half_done(&self) -> Result<bool, LogError> {
        listing::has_swap(&self.directory)
    }

    /// Returns the part of the log that may be compacted.
    ///
    /// # Errors
    /// If timestamps or open transactions can't be read.
    pub fn cleanable(&self, policy: &Policy, now: Timestamp) -> Result<Cleanable, LogError> {
        let log = range::Log {
            segments: &self.segments,
            start: self.start,
            end: self.end,
            last_stable: self.last_stable()?,
            checkpoint: self.cleaned,
            now,
        };
        Cleanable::new(&log, policy, &mut ByFiles(self))
    }

    /// Counts the records that one round of compaction would remove. Returns `None` if the log isn't due. Reads the whole log and
    /// changes nothing.
    ///
    /// # Errors
    /// If the log can't be compacted.
    pub fn count_compacted(
        &self,
        policy: &Policy,
        settings: Settings,
        callbacks: &Callbacks<'_>,
    ) -> Result<Option<RoundCounts>, CompactionError> {
        let cleanable = self.cleanable(policy, settings.now)?;
        if !cleanable.is_due(policy) {
            return Ok(None);
        }
        self.compaction(cleanable, &SystemDisk, &[], settings).count(callbacks).map(Some)
    }

    /// Prepares a compaction. `producers` is the producer state at the end of the log.
    pub(in crate::write) fn compaction<'a>(
        &'a self,
        cleanable: Cleanable,
        disk: &'a dyn Disk,
        producers: &'a [ProducerEntry],
        settings: Settings,
    ) -> Compaction<'a> {
        Compaction {
            disk,
            directory: &self.directory,
            name: &self.name,
            cleanable,
            segments: &self.segments,
            producers,
            high_watermark: self.high_watermark,
            settings,
        }
    }

    /// Returns the largest timestamp of the segment with this number.
    ///
    /// # Errors
    /// If the segment can't be read.
    pub fn largest(&self, number: usize) -> Result<LargestTimestamp, LogError> {
        self.time_of(number, ListedSegment::largest)
    }

    fn time_of(
        &self,
        number: usize,
        time: impl Fn(&ListedSegment, &Path, Offset, Limits) -> Result<LargestTimestamp, LogError>,
    ) -> Result<LargestTimestamp, LogError> {
        let next = self.segments.get(number + 1);
        let next_segment_offset = next.map_or(Offset(i64::MAX), |next| next.base);
        match (self.segments.get(number), self.open.filter(|_| next.is_none())) {
            (Some(_), Some(OpenLog { largest: timestamp, .. })) if timestamp.0 >= 0 => {
                Ok(LargestTimestamp { timestamp, from: TimeSource::Log })
            }
            (Some(segment), _) => time(segment, &self.directory, next_segment_offset, self.limits),
            (None, _) => Err(LogError::Stale { path: self.directory.clone() }),
        }
    }

    fn log(&self, now: Timestamp) -> retention::Log<'_> {
        let Self { ref segments, start, end, high_watermark, .. } = *self;
        retention::Log { segments, start, end, high_watermark, now }
    }

    /// The last stable offset. A producer snapshot and the batches after it say which transactions are open.
    fn last_stable(&self) -> Result<Offset, LogError> {
        if let Some(open) = self.open {
            return Ok(open.last_stable.min(self.high_watermark));
        }
        let partition = partition_of(&self.directory, &self.name, self.limits);
        let decided = open_at_end(&partition, u64::MAX)?;
        let stable = decided.map_or(self.end, |decided| decided.last_stable());
        Ok(stable.min(self.high_watermark))
    }
}

/// Reads the timestamps of segments from their files.
struct ByFiles<'a>(&'a Survey);

impl Times for ByFiles<'_> {
    fn largest(&mut self, number: usize) -> Result<LargestTimestamp, LogError> {
        self.0.largest(number)
    }

    fn first(&mut self, number: usize) -> Result<Option<Timestamp>, LogError> {
        let Some(segment) = self.0.segments.get(number) else { return Ok(None) };
        let path = segment.path(&self.0.directory);
        let header = files::open(&path).and_then(|file| first_header(&file));
        Ok(header.map_err(|error| LogError::io(&path, "read", error))?.map(|header| header.max_timestamp))
    }
}

/// The log end offset, from the last segment.
fn end_of(directory: &Path, last: &ListedSegment, limits: Limits) -> Result<Offset, LogError> {
    let path = last.path(directory);
    let metadata = std::fs::symlink_metadata(&path).map_err(|error| LogError::io(&path, "stat", error))?;
    let info = segment_at(path, last.base, &metadata);
    let source = LocalSource::of_files(NonZeroUsize::MIN, limits);
    let segment = Segment::new(info, last.base, Offset(i64::MAX), source);
    let end = segment.end()?;
    if end.tail != Tail::Clean {
        // If the tail is a batch above the limits, the log ends later.
        let start = Start::new(end.position, end.next_offset, Offset(i64::MAX));
        segment.scan(start)?.step_within_limit().map_err(|error| segment.error(error))?;
    }
    Ok(end.next_offset)
}
