//! Writes the new segments that replace a group of old ones.

use crate::format::batch::{Batch, Header};
use crate::format::batch_rewriter::{self, BatchRewriter};
use crate::format::index::AbortedTxn;
use crate::log::LogError;
use crate::storage::files::disk::Disk;
use crate::units::{Offset, Timestamp};
use crate::write::upkeep::compaction::cleaned::{CleanedBatch, CleanedSegment};
use crate::write::upkeep::compaction::job::{Compaction, CompactionError};
use crate::write::upkeep::compaction::replacing::ReplaceQueue;
use crate::write::upkeep::compaction::survivors::Remains;

/// The remains of consecutive batches.
#[derive(Debug, Default)]
pub(super) struct Cleaned {
    bytes: Vec<u8>,
    batches: Vec<CleanedBatch>,
    /// The number of remaining records.
    pub(super) records: u64,
}

impl Cleaned {
    /// Adds the remains of `batch`. `aborted` is given for the marker of an aborted transaction.
    ///
    /// # Errors
    /// If the records can't be compressed.
    pub(super) fn append(
        &mut self,
        batch: &Batch<'_>,
        left: Remains<'_>,
        aborted: Option<AbortedTxn>,
        rewriter: &mut BatchRewriter,
    ) -> std::io::Result<()> {
        let (header, begin) = (&batch.header, self.bytes.len());
        let records = match left {
            Remains::Nothing => return Ok(()),
            Remains::Whole { records } => {
                self.bytes.extend_from_slice(batch.bytes);
                records
            }
            Remains::Some(records, horizon) => {
                rewriter.rewrite(header, &records, horizon, &mut self.bytes)?;
                records.len()
            }
            Remains::Empty => {
                batch_rewriter::empty(header, &mut self.bytes)?;
                0
            }
        };
        let bytes = self.bytes.get(begin..).unwrap_or_default();
        let written = Header::peek(bytes).map_err(std::io::Error::other)?;
        self.records += records as u64;
        self.batches.push(CleanedBatch {
            len: bytes.len() as u64,
            first_offset: written.first_known(),
            last_offset: written.last_offset,
            max_timestamp: written.max_timestamp,
            aborted,
        });
        Ok(())
    }
}

/// The new segments of one group.
pub(super) struct Writer<'a> {
    compaction: &'a Compaction<'a>,
    current: CleanedSegment,
    done: Vec<CleanedSegment>,
    pub(super) bases: Vec<Offset>,
    /// Length of all finished logs.
    pub(super) bytes: u64,
}

impl<'a> Writer<'a> {
    pub(super) fn new(compaction: &'a Compaction<'a>, base: Offset) -> Result<Self, LogError> {
        let current = Self::segment(compaction, base)?;
        Ok(Self { compaction, current, done: Vec::new(), bases: vec![base], bytes: 0 })
    }

    fn segment(compaction: &Compaction<'_>, base: Offset) -> Result<CleanedSegment, LogError> {
        let interval = compaction.settings.index_interval_bytes;
        CleanedSegment::create(compaction.disk, compaction.directory, base, interval)
    }

    /// Writes the batches in `cleaned` and empties it. Its buffers can be reused.
    ///
    /// # Errors
    /// If a new segment can't be created, or writing has failed before.
    pub(super) fn write(
        &mut self,
        cleaned: &mut Cleaned,
        replacing: &mut ReplaceQueue<'_>,
    ) -> Result<(), CompactionError> {
        let mut bytes = std::mem::take(&mut cleaned.bytes);
        let mut noted = 0;
        for batch in cleaned.batches.drain(..) {
            if !self.current.has_room(&batch) {
                let others = bytes.split_off(noted);
                replacing.write(&self.current.log, std::mem::replace(&mut bytes, others))?;
                noted = 0;
                let next = Self::segment(self.compaction, batch.first_offset)?;
                self.done.push(std::mem::replace(&mut self.current, next));
                self.bases.push(batch.first_offset);
            }
            self.current.note(&batch);
            noted += batch.len as usize;
        }
        cleaned.bytes = replacing.write(&self.current.log, bytes)?;
        Ok(())
    }

    /// Writes the indexes and makes all segments durable. `modified` becomes the modification time of the logs.
    ///
    /// # Errors
    /// If a file can't be written or synced.
    pub(super) fn finish(&mut self, disk: &dyn Disk, modified: Timestamp) -> Result<(), LogError> {
        for segment in self.done.iter_mut().chain([&mut self.current]) {
            segment.finish(disk, modified)?;
            self.bytes += segment.len();
        }
        Ok(())
    }
}
