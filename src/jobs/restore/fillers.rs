//! Batches that only use up offsets.
//!
//! Their records have no key and no value, and the first one has a header that tells them from the user's. They have no timestamp
//! either: deleted fillers stay in the segment of the first records, where a time would mislead retention and searches.

use std::io;
use std::ops::Range;

use crate::client::{ClientError, Cluster, FetchOptions};
use crate::format::batch::{Batch, Codec, Decoder, Limits};
use crate::format::batch_builder::{BatchBuilder, NewRecord};
use crate::format::compression::encoder::Compression;
use crate::format::new_batch::NewBatch;
use crate::format::record::Header;
use crate::units::{Offset, Timestamp, TopicPartition};

/// Without compression, so many take 0.9 MB.
const MAX_RECORDS: u64 = 100_000;
const MARK: Header<'static> = Header { name: b"topicfs.filler", value: None };

/// The largest batch of fillers that a topic takes.
#[derive(Debug, Clone)]
pub(super) struct Fillers(NewBatch);

impl Fillers {
    pub(super) fn new(count: u64, codec: Codec, max_bytes: usize) -> io::Result<Self> {
        let count = count.clamp(1, MAX_RECORDS);
        let whole = batch(count, codec)?;
        // A shorter batch may compress worse.
        if count > 1 && whole.len() > max_bytes / 2 {
            Self::new(count / 2, codec, max_bytes)
        } else {
            Ok(Self(whole))
        }
    }

    pub(super) fn per_batch(&self) -> u64 {
        self.0.count.unsigned_abs().into()
    }

    pub(super) fn batch_bytes(&self) -> u64 {
        self.0.len() as u64
    }

    pub(super) fn batches(&self, count: u64) -> io::Result<impl Iterator<Item = NewBatch>> {
        let rest = count % self.per_batch();
        let last = (rest > 0).then(|| batch(rest, self.0.codec())).transpose()?;
        Ok((0..count / self.per_batch()).map(|_| self.0.clone()).chain(last))
    }
}

fn batch(count: u64, codec: Codec) -> io::Result<NewBatch> {
    let mut builder = BatchBuilder::new(Compression { codec, level: None });
    for number in 0..count {
        let headers: &[_] = if number == 0 { &[MARK] } else { &[] };
        builder.push(&NewRecord { timestamp: Timestamp::NONE, key: None, value: None, headers }, usize::MAX);
    }
    NewBatch::finish(&mut builder)
}

/// Whether a partition has a filler at each of these offsets.
pub(super) fn are_fillers(
    cluster: &Cluster,
    partition: &TopicPartition,
    mut offsets: Range<Offset>,
) -> Result<bool, ClientError> {
    let mut decoder = Decoder::default();
    while !offsets.is_empty() {
        let fetched = cluster.fetch(partition, offsets.start, FetchOptions::default())?;
        let mut rest = &fetched.records[..];
        while let Some(batch) = Batch::parse(rest)
            .ok()
            .filter(|batch| batch.header.first_known() == offsets.start && is_filler(batch, &mut decoder))
        {
            offsets.start = batch.header.last_offset.next();
            rest = &rest[batch.bytes.len()..];
        }
        if rest.len() == fetched.records.len() {
            return Ok(false);
        }
    }
    Ok(true)
}

fn is_filler(batch: &Batch<'_>, decoder: &mut Decoder) -> bool {
    let Ok(records) = batch.records(decoder, &Limits::default()) else { return false };
    batch.header.is_as_written()
        && records.enumerate().all(|(index, record)| {
            record.is_ok_and(|record| {
                record.key.or(record.value).is_none()
                    && record.headers.iter().eq((index == 0).then_some(MARK))
            })
        })
}
