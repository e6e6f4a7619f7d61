//! Reads one of the two copies that are compared: batch by batch, or record by record where batches differ.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use crate::format::batch::{Batch, Decoder, Header, Limits};
use crate::log::LogError;
use crate::log::batches::scan::{Scanner, Step};
use crate::log::derived::epochs::{EpochRecovery, Epochs};
use crate::log::partition::{Partition, SegmentsIn};
use crate::log::segment::{LogFile, Segment};
use crate::storage::files::memory;
use crate::units::{LeaderEpoch, Offset};

/// One record, or several records of one batch.
#[derive(Debug, Clone, Copy)]
pub(super) struct Content {
    pub(super) first: Offset,
    pub(super) last: Offset,
    pub(super) records: u64,
    /// Whether they are control records.
    pub(super) is_control: bool,
    pub(super) epoch: Option<LeaderEpoch>,
    /// For a single record: a hash of its timestamp, key, value and headers.
    pub(super) hash: u64,
}

/// A position in one copy: before a batch, or inside a decoded one.
pub(super) struct Cursor<'a> {
    /// The leader epochs of the batches so far.
    pub(super) epochs: EpochRecovery,
    /// The number of damaged places so far.
    pub(super) damaged: u64,
    start: Offset,
    segments: SegmentsIn<'a>,
    reading: Option<(Arc<Segment>, Scanner<LogFile>)>,
    batch: Option<(Header, Vec<u8>)>,
    /// The remaining records of the current batch, once it is decoded.
    records: VecDeque<Content>,
    decoder: Decoder,
    limits: Limits,
}

impl<'a> Cursor<'a> {
    /// Starts at the first batch that reaches the log start offset.
    pub(super) fn new(partition: &'a Partition) -> Result<Self, LogError> {
        let segments = partition.segments()?;
        let limits = segments.first().map_or_else(Limits::default, |segment| segment.limits());
        let start = partition.log_start()?;
        Ok(Self {
            epochs: EpochRecovery::new(Epochs::default()),
            damaged: 0,
            start,
            segments: partition.segments_in(segments, start..Offset(i64::MAX))?,
            reading: None,
            batch: None,
            records: VecDeque::new(),
            decoder: Decoder::default(),
            limits,
        })
    }

    /// The first and the last offset of the current batch, or of its remaining records; `None` at the end.
    pub(super) fn bounds(&mut self) -> Result<Option<(Offset, Offset)>, LogError> {
        if let (Some(first), Some(last)) = (self.records.front(), self.records.back()) {
            return Ok(Some((first.first, last.last)));
        }
        while self.batch.is_none() {
            if !self.advance()? {
                return Ok(None);
            }
        }
        let bounds = |header: &Header| (header.first_known().max(self.start), header.last_offset);
        Ok(self.batch.as_ref().map(|(header, _)| bounds(header)))
    }

    /// Reads the next batch, or opens the next segment. Returns false at the end.
    fn advance(&mut self) -> Result<bool, LogError> {
        let Some((segment, scanner)) = &mut self.reading else {
            let Some(segment) = self.segments.next().transpose()? else { return Ok(false) };
            self.reading = Some((segment.clone(), segment.scan(segment.start())?));
            return Ok(true);
        };
        let step = scanner.step().map_err(|error| segment.error(error))?;
        match step {
            Step::Batch { batch, .. } => {
                let header = batch.header;
                if let Some(epoch) = header.leader_epoch {
                    self.epochs.append(epoch, header.first_known());
                }
                if header.last_offset >= self.start {
                    self.batch =
                        Some((header, memory::copy(batch.bytes).map_err(|error| segment.error(error))?));
                }
            }
            Step::Damage(_) => self.damaged += 1,
            Step::End(_) => self.reading = None,
        }
        Ok(true)
    }

    /// Whether the next batches of both copies are identical.
    pub(super) fn is_same_batch(&self, other: &Self) -> bool {
        match (self.whole(), other.whole()) {
            (Some(own), Some(other)) => own == other,
            _ => false,
        }
    }

    /// The next batch, if it lies completely above the log start offset.
    fn whole(&self) -> Option<&[u8]> {
        let (header, bytes) = self.batch.as_ref()?;
        (header.first_known() >= self.start).then_some(bytes)
    }

    /// Decodes the next batch. Records that can't be decoded are left out, and counted as damage.
    pub(super) fn decode(&mut self) -> Result<(), LogError> {
        let Some((header, bytes)) = self.batch.take() else { return Ok(()) };
        let Ok(batch) = Batch::peek(&bytes) else { return Ok(()) };
        let Ok(mut records) = batch.readable_records(&mut self.decoder, &self.limits) else {
            self.damaged += 1;
            let checked = memory::check(&mut self.decoder);
            let reading = self.reading.as_ref();
            return reading.map_or(Ok(()), |(segment, _)| checked.map_err(|error| segment.error(error)));
        };
        for record in records.by_ref() {
            let Ok(record) = record else {
                self.damaged += 1;
                break;
            };
            let mut hasher = DefaultHasher::new();
            (record.timestamp, record.key, record.value, header.is_control).hash(&mut hasher);
            for header in record.headers.iter() {
                (header.name, header.value).hash(&mut hasher);
            }
            let (first, is_control, epoch) = (record.offset, header.is_control, header.leader_epoch);
            let content =
                Content { first, last: first, records: 1, is_control, epoch, hash: hasher.finish() };
            if first >= self.start {
                self.records.push_back(content);
            }
        }
        self.damaged += records.bad_messages().map_or(0, |bad| u64::from(bad.count));
        Ok(())
    }

    /// The next record of a decoded batch.
    pub(super) fn record(&self) -> Option<Content> {
        self.records.front().copied()
    }

    /// Returns the next record of a decoded batch, or else the whole next batch.
    pub(super) fn take(&mut self) -> Option<Content> {
        if let Some(record) = self.records.pop_front() {
            return Some(record);
        }
        let count = self.whole().and(self.batch.as_ref()).and_then(|(header, _)| header.record_count);
        let Some(count) = count else {
            // The header of a compressed message set has no count, and a part of the batch may lie below the log start.
            self.decode().ok()?;
            let (first, last) = (*self.records.front()?, *self.records.back()?);
            let records = self.records.len() as u64;
            self.records.clear();
            return Some(Content { last: last.last, records, ..first });
        };
        let (header, _) = self.batch.take()?;
        Some(Content {
            first: header.first_known(),
            last: header.last_offset,
            records: u64::from(count),
            is_control: header.is_control,
            epoch: header.leader_epoch,
            hash: 0,
        })
    }
}
