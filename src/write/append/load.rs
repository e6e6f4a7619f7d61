//! Batches for many partitions of a topic, which are stored together.

use std::collections::{BTreeMap, VecDeque};
use std::io;

use crate::format::batch::Codec;
use crate::format::batch_builder::BatchBuilder;
use crate::format::compression::encoder::{Compression, Encoder};
use crate::format::new_batch::{NewBatch, for_each_record};
use crate::threads::side_by_side::Crew;
use crate::units::{Offset, PartitionId};
use crate::write::append::appender::AppendError;
use crate::write::append::config::{LogConfig, most_uncompressed};

pub(super) const UNCOMPRESSED: Compression = Compression { codec: Codec::None, level: None };
/// Such a batch fits into a request of the default size. Larger ones gain nothing, and consumers need memory for them.
const MAX_BATCH_BYTES: usize = 999_000;
/// Each thread has an encoder, which may take megabytes.
const MAX_THREADS: usize = 8;

/// The batches of each partition, in order.
pub(crate) type Load = BTreeMap<PartitionId, VecDeque<NewBatch>>;

/// The result of storing a load.
#[derive(Debug, Default)]
pub(crate) struct Stored {
    pub(crate) partitions: BTreeMap<PartitionId, StoredPart>,
    /// The first error. Without one, all records are stored.
    pub(crate) error: Option<AppendError>,
    /// The partition of that error, if it has one.
    pub(crate) failed_partition: Option<PartitionId>,
}

impl Stored {
    /// Returns the result of a load of which nothing was sent.
    pub(super) fn failed(error: AppendError) -> Self {
        Self { error: Some(error), ..Self::default() }
    }

    pub(super) fn fail(&mut self, partition: PartitionId, error: AppendError) {
        if self.error.is_none() {
            self.error = Some(error);
            self.failed_partition = Some(partition);
        }
    }
}

/// The result for one partition.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct StoredPart {
    /// So many of the first records are in the log.
    pub(crate) records: u64,
    /// So many of the following ones were sent without a clear answer.
    pub(crate) in_doubt: u64,
    /// The offset after the last stored record, if it is known.
    pub(crate) end: Option<Offset>,
    /// Whether `end` is only counted, since a broker has confirmed the last batch without its offset.
    pub(crate) is_end_assumed: bool,
}

/// Puts records into the batches of a load, and compresses these on all cores.
#[derive(Debug)]
pub(crate) struct Packer {
    compression: Compression,
    /// The size at which a batch ends, unless it has only one record.
    batch_bytes: usize,
    open: BTreeMap<PartitionId, BatchBuilder>,
    ended: Vec<(PartitionId, Ended)>,
    /// The size of `ended`.
    bytes: usize,
}

/// A batch that gets no more records.
#[derive(Debug)]
enum Ended {
    Complete(NewBatch),
    ToCompress(Box<BatchBuilder>, Compression),
}

impl Packer {
    pub(crate) fn new(config: &LogConfig) -> Self {
        Self::with(config.compression, config.max_batch_bytes().min(MAX_BATCH_BYTES))
    }

    pub(super) const fn with(compression: Compression, batch_bytes: usize) -> Self {
        Self { compression, batch_bytes, open: BTreeMap::new(), ended: Vec::new(), bytes: 0 }
    }

    /// Returns a packer with the same settings and no records.
    pub(super) const fn empty_copy(&self) -> Self {
        Self::with(self.compression, self.batch_bytes)
    }

    /// Makes a builder without a codec the open batch of a partition that has none.
    pub(super) fn with_batch(mut self, partition: PartitionId, builder: BatchBuilder) -> Self {
        self.open.insert(partition, builder);
        self
    }

    /// Chooses the codec of the next batch, unless that batch has records already.
    pub(crate) fn prefer(&mut self, codec: Codec) {
        if codec != self.compression.codec && self.open.is_empty() {
            self.compression = Compression { codec, level: None };
        }
    }

    /// Adds one record by `push`, which gets the open batch and its largest size, and returns whether the record fits.
    #[inline]
    pub(crate) fn push(
        &mut self,
        partition: PartitionId,
        push: impl Fn(&mut BatchBuilder, usize) -> bool,
    ) -> io::Result<()> {
        let most = most_uncompressed(self.compression.codec, self.batch_bytes);
        if push(self.builder(partition), most) {
            return Ok(());
        }
        self.end_batch(partition);
        if push(self.builder(partition), usize::MAX) {
            Ok(())
        } else {
            Err(io::ErrorKind::FileTooLarge.into())
        }
    }

    /// Adds a complete batch behind the records so far.
    pub(crate) fn push_batch(&mut self, partition: PartitionId, batch: NewBatch) {
        self.end_batch(partition);
        self.bytes += batch.len();
        self.ended.push((partition, Ended::Complete(batch)));
    }

    /// The memory that the ended batches take.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The memory that all records take.
    pub(super) fn size(&self) -> usize {
        self.bytes + self.open.values().map(|builder| builder.records().len()).sum::<usize>()
    }

    /// The bytes of records that fit into one batch for each partition that has any.
    pub(super) fn room_of_batches(&self) -> usize {
        // A batch ends before the first record that doesn't fit.
        let room = most_uncompressed(self.compression.codec, self.batch_bytes) / 64 * 63;
        room.saturating_mul(self.open.len())
    }

    /// Returns the number of records in each partition.
    pub(super) fn counts(&self) -> BTreeMap<PartitionId, u64> {
        let ended = self.ended.iter().map(|(partition, batch)| match batch {
            Ended::Complete(batch) => (partition, batch.count),
            Ended::ToCompress(builder, _) => (partition, builder.len()),
        });
        let mut counts = BTreeMap::new();
        for (partition, count) in
            ended.chain(self.open.iter().map(|(partition, open)| (partition, open.len())))
        {
            *counts.entry(*partition).or_default() += u64::from(count.unsigned_abs());
        }
        counts
    }

    /// Returns the open batch, if there is no other one.
    pub(super) fn only_batch(&self) -> Option<(PartitionId, &BatchBuilder)> {
        let first = self.open.first_key_value().filter(|_| self.open.len() == 1 && self.ended.is_empty());
        first.map(|(partition, builder)| (*partition, builder))
    }

    /// Fills the open batches with the records of another packer, which keeps them and must have no complete batch. `skipped`
    /// says how many of a partition's first records are left out.
    pub(super) fn copy_from(
        &mut self,
        other: &mut Self,
        skipped: impl Fn(PartitionId) -> u64,
    ) -> io::Result<()> {
        let ended = other.ended.iter_mut().map(|(partition, batch)| match batch {
            Ended::ToCompress(builder, _) => Ok((*partition, &mut **builder)),
            Ended::Complete(_) => Err(io::Error::from(io::ErrorKind::InvalidInput)),
        });
        let mut seen = BTreeMap::<_, u64>::new();
        for batch in ended.chain(other.open.iter_mut().map(|(partition, open)| Ok((*partition, open)))) {
            let (partition, builder) = batch?;
            let (seen, skipped) = (seen.entry(partition).or_default(), skipped(partition));
            for_each_record(builder, |record| {
                *seen += 1;
                if *seen <= skipped {
                    return Ok(());
                }
                self.push(partition, |batch, most| batch.push_stored(record, most))
            })?;
        }
        Ok(())
    }

    /// Ends the open batch of a partition.
    pub(crate) fn end_batch(&mut self, partition: PartitionId) {
        if let Some(builder) = self.open.remove(&partition).filter(|builder| !builder.is_empty()) {
            self.bytes += builder.records().len();
            self.ended.push((partition, Ended::ToCompress(Box::new(builder), self.compression)));
        }
    }

    fn end_all_batches(&mut self) {
        while let Some(partition) = self.open.keys().next().copied() {
            self.end_batch(partition);
        }
    }

    /// Adds the records of another packer behind those so far.
    pub(crate) fn append(&mut self, mut later: Self) {
        self.end_all_batches();
        later.end_all_batches();
        self.bytes += later.bytes;
        self.ended.append(&mut later.ended);
    }

    /// Returns all records so far.
    pub(crate) fn take(&mut self) -> io::Result<Load> {
        self.end_all_batches();
        let is_large = std::mem::take(&mut self.bytes) > self.batch_bytes;
        let crew =
            if is_large { Crew::of(Crew::of_all_processors().threads.min(MAX_THREADS)) } else { Crew::of(1) };
        let (mut ended, mut load) = (self.ended.drain(..), Load::new());
        let complete = |(last, encoder): &mut (Compression, Encoder), (partition, batch)| match batch {
            Ended::Complete(batch) => Ok((partition, batch)),
            Ended::ToCompress(builder, compression) => {
                if std::mem::replace(last, compression) != compression {
                    *encoder = Encoder::new(compression);
                }
                NewBatch::compress(*builder, encoder).map(|batch| (partition, batch))
            }
        };
        let add = |batch: io::Result<_>| {
            batch.map(|(partition, batch)| load.entry(partition).or_default().push_back(batch))
        };
        crew.in_order(|| (UNCOMPRESSED, Encoder::new(UNCOMPRESSED)), |_| ended.next(), complete, add)?;
        Ok(load)
    }

    fn builder(&mut self, partition: PartitionId) -> &mut BatchBuilder {
        self.open.entry(partition).or_insert_with(|| BatchBuilder::new(UNCOMPRESSED))
    }
}

/// Halves the first batch, which is too large, and the others that probably are. A batch of the size `taken` was stored.
pub(super) fn split_large(
    batches: &mut VecDeque<NewBatch>,
    limit: usize,
    taken: usize,
) -> Result<(), AppendError> {
    for (index, batch) in std::mem::take(batches).into_iter().enumerate() {
        let is_large = index == 0 || batch.len() > taken.max(limit - limit / 8);
        match (batch.count > 1 && is_large).then(|| batch.halves()) {
            Some(Ok(halves)) => batches.extend(halves),
            _ if index == 0 => return Err(AppendError::TooLarge { limit }),
            _ => batches.push_back(batch),
        }
    }
    Ok(())
}

/// Halves batches until each has at most `limit` bytes, or only one record.
pub(super) fn split_to(batches: &mut VecDeque<NewBatch>, limit: usize) {
    let mut rest = std::mem::take(batches);
    while let Some(batch) = rest.pop_front() {
        match (batch.count > 1 && batch.len() > limit).then(|| batch.halves()) {
            Some(Ok(halves)) => halves.into_iter().rev().for_each(|half| rest.push_front(half)),
            _ => batches.push_back(batch),
        }
    }
}
