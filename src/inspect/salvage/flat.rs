//! Writes the committed batches of a partition, at their offsets, for a topic in another cluster.
//!
//! There, an old producer id would make a new producer's record a duplicate, and an old epoch would fence producers or followers.
//! The log needs no other file: the name of its first segment is its start, and its last batch holds its end.

use std::ops::Range;
use std::path::PathBuf;

use crate::format::flat::FlatBatch;
use crate::inspect::salvage::files::SmallFiles;
use crate::inspect::salvage::plan::Job;
use crate::inspect::salvage::report::{CopiedCounts, PartitionReport};
use crate::inspect::salvage::segments::{NewBatch, NewSegment};
use crate::inspect::salvage::{Options, Writing};
use crate::log::LogError;
use crate::log::derived::epochs::{EpochRecovery, Epochs};
use crate::log::derived::indexing::IndexBuilder;
use crate::storage::files::{access, durable};
use crate::units::{LeaderEpoch, Offset, Timestamp};

/// Retention deletes whole segments, so they should not be too large.
const SEGMENT_BYTES: u64 = 128 << 20;

pub(crate) struct FlatLog<'a> {
    job: &'a Job,
    options: Options,
    offsets: Range<Offset>,
    current: Option<NewSegment>,
    /// The size of all earlier segments.
    sealed_bytes: u64,
    newest: Timestamp,
    kept: CopiedCounts,
}

impl<'a> FlatLog<'a> {
    pub(crate) fn create(job: &'a Job, options: Options, offsets: Range<Offset>) -> Result<Self, LogError> {
        let log = Self {
            job,
            options,
            offsets,
            current: None,
            sealed_bytes: 0,
            newest: Timestamp::NONE,
            kept: CopiedCounts::default(),
        };
        if let Some(directory) = log.directory() {
            durable::create_directory(&directory)?;
            access::keep_private(&directory)?;
        }
        Ok(log)
    }

    pub(crate) fn add(&mut self, FlatBatch { bytes, header }: &FlatBatch) -> Result<(), LogError> {
        let batch = NewBatch {
            bytes,
            first: header.first_known(),
            last: header.last_offset,
            max_timestamp: header.max_timestamp,
        };
        let mut segment = self.take_segment()?;
        if !segment.takes(&batch) || self.kept.bytes - self.sealed_bytes >= SEGMENT_BYTES {
            segment.close()?;
            segment = self.begin(batch.first)?;
        }
        self.current.insert(segment).append(&batch)?;
        self.newest = self.newest.max(batch.max_timestamp);
        self.kept.add(&batch, header.record_count.unwrap_or(0).into());
        Ok(())
    }

    pub(crate) fn finish(mut self) -> Result<PartitionReport, LogError> {
        let Range { start, end } = self.offsets;
        // With an empty segment in its place, librdkafka would never reach the end.
        if self.kept.offsets.map_or(start, |(_, last)| last.next()) < end {
            let last = FlatBatch::empty(end.plus(-1), self.newest);
            self.add(&last.map_err(|error| LogError::io(&self.job.directory, "write", error))?)?;
        }
        self.take_segment()?.close()?;
        let Job { partition, directory, .. } = self.job;
        if self.options.writing == Writing::Files {
            let mut epochs = EpochRecovery::new(Epochs::default());
            epochs.append(LeaderEpoch(0), start);
            SmallFiles::default().write(directory, &epochs.finish(start, end))?;
            durable::sync_directory(directory)?;
            partition.origin.local().map_or(Ok(()), |from| access::copy_to_partition(from, directory))?;
        }
        Ok(PartitionReport {
            partition: partition.name.clone(),
            source: partition.origin.path().to_owned(),
            directory: directory.clone(),
            kept: self.kept,
            log_start: start,
            log_end: end,
            high_watermark: Some(end),
            has_checkpoint: false,
            left: Vec::new(),
            more_left: (0, 0),
            open: Vec::new(),
            notes: Vec::new(),
        })
    }

    fn take_segment(&mut self) -> Result<NewSegment, LogError> {
        self.current.take().map_or_else(|| self.begin(self.offsets.start), Ok)
    }

    fn begin(&mut self, base: Offset) -> Result<NewSegment, LogError> {
        self.kept.segments += 1;
        self.sealed_bytes = self.kept.bytes;
        NewSegment::create(self.directory(), base, None, IndexBuilder::new(self.options.index_interval_bytes))
    }

    fn directory(&self) -> Option<PathBuf> {
        (self.options.writing == Writing::Files).then(|| self.job.directory.clone())
    }
}
