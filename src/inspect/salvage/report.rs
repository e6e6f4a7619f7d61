//! The result of a salvage.

use std::path::PathBuf;

use crate::inspect::salvage::segments::NewBatch;
use crate::units::{Offset, ProducerId, TopicPartition};

/// The result of a salvage.
#[derive(Debug, Default)]
pub struct Report {
    /// The partitions, by name.
    pub partitions: Vec<PartitionReport>,
    /// Replicas and files that were not copied, and why.
    pub left_out: Vec<OmittedFile>,
}

/// The result for one partition.
#[derive(Debug, Clone)]
pub struct PartitionReport {
    /// The partition's topic and number.
    pub partition: TopicPartition,
    /// The source directory, or the source segment if a single one was named.
    pub source: PathBuf,
    /// The new directory.
    pub directory: PathBuf,
    /// The amount of copied data.
    pub kept: CopiedCounts,
    /// The new log start offset.
    pub log_start: Offset,
    /// The new log end offset.
    pub log_end: Offset,
    /// The new high watermark, if the source has one.
    pub high_watermark: Option<Offset>,
    /// Whether the log start offset needs an entry in the checkpoint, because it isn't the first segment's base offset.
    pub has_checkpoint: bool,
    /// Parts of the log that are lost. Only the first 10,000 are listed.
    pub left: Vec<LostPart>,
    /// The number of further lost parts, and their bytes.
    pub more_left: (u64, u64),
    /// Open transactions, oldest first: their first offsets and producers.
    pub open: Vec<(Offset, ProducerId)>,
    /// Observations that aren't known losses.
    pub notes: Vec<String>,
}

/// The numbers of copied segments, batches, records and bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CopiedCounts {
    /// Segments that were written.
    pub segments: u64,
    /// Batches. In message sets, each wrapper and each uncompressed message counts.
    pub batches: u64,
    /// Records, with control records.
    pub records: u64,
    /// Total length of the new logs.
    pub bytes: u64,
    /// The first and the last copied offset.
    pub offsets: Option<(Offset, Offset)>,
    /// Offsets between these two that no batch covers.
    pub absent: u64,
}

/// A part of a source file that is lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostPart {
    /// The name of the source file.
    pub file: String,
    /// The position of the first lost byte.
    pub position: u64,
    /// The number of lost bytes.
    pub bytes: u64,
    /// The offsets that may have been there; `None` if all of them were copied from elsewhere.
    pub offsets: Option<Offsets>,
    /// Why it couldn't be copied.
    pub cause: String,
}

/// A range of offsets, including both ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Offsets {
    /// The first offset.
    pub first: Offset,
    /// The last offset; `None` if it is unknown because the log ends there.
    pub last: Option<Offset>,
}

/// A replica or file that was not copied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OmittedFile {
    /// The path in the source.
    pub path: PathBuf,
    /// The name for patterns, as in `orders/0.stray`, if the replica can be copied by name.
    pub name: Option<String>,
    /// Why it wasn't copied.
    pub cause: String,
    /// Whether this is a loss.
    pub weight: Weight,
}

/// Whether something that wasn't copied is a loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Weight {
    /// It was left out on purpose, or has no records.
    Harmless,
    /// It should have been copied.
    Loss,
}

impl CopiedCounts {
    pub(super) fn add(&mut self, batch: &NewBatch<'_>, records: u64) {
        self.batches += 1;
        self.records += records;
        self.bytes += batch.bytes.len() as u64;
        self.absent +=
            self.offsets.map_or(0, |(_, last)| u64::try_from(batch.first.0 - last.next().0).unwrap_or(0));
        self.offsets = Some((self.offsets.map_or(batch.first, |(first, _)| first), batch.last));
    }
}

impl Report {
    /// Whether everything that was requested was copied.
    pub fn is_whole(&self) -> bool {
        self.partitions.iter().all(|partition| partition.left.is_empty())
            && self.left_out.iter().all(|left| left.weight == Weight::Harmless)
    }

    /// The sums over all partitions.
    pub fn kept(&self) -> CopiedCounts {
        let mut sum = CopiedCounts::default();
        for kept in self.partitions.iter().map(|partition| partition.kept) {
            sum.segments += kept.segments;
            sum.batches += kept.batches;
            sum.records += kept.records;
            sum.bytes += kept.bytes;
            sum.absent += kept.absent;
        }
        sum
    }

    /// The total number of lost parts, and their bytes.
    pub fn left(&self) -> (u64, u64) {
        let listed = self.partitions.iter().flat_map(|partition| &partition.left).map(|left| (1, left.bytes));
        let more = self.partitions.iter().map(|partition| partition.more_left);
        listed.chain(more).fold((0, 0), |sum, (pieces, bytes)| (sum.0 + pieces, sum.1 + bytes))
    }
}
