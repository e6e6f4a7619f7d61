//! Iterates over the records of a batch, of any magic.

use crate::format::batch::{Batch, Codec, HEADER_V2_LEN, Header, Limits, MIN_RECORD_LEN, fits};
use crate::format::compression::Decoder;
use crate::format::cursor::Cursor;
use crate::format::error::BatchError;
use crate::format::message_set::{BadMessages, Messages, OnBadMessage};
use crate::format::record::{Record, StoredRecord, TimestampType};
use crate::units::{Offset, Timestamp};

/// The records of a batch in order, including control records. The iterator ends after the first error.
#[derive(Debug, Clone)]
pub struct Records<'s>(Kind<'s>);

#[derive(Debug, Clone)]
enum Kind<'s> {
    Batch(BatchRecords<'s>),
    Set(Messages<'s>),
}

impl<'s> Records<'s> {
    /// Decompresses the batch if necessary, and returns an iterator at its first record.
    pub(super) fn decode(
        batch: &Batch<'s>,
        decoder: &'s mut Decoder,
        limits: &Limits,
        on_bad_message: OnBadMessage,
    ) -> Result<Self, BatchError> {
        if batch.header.magic < 2 {
            return Messages::decode(batch, decoder, limits, on_bad_message).map(Kind::Set).map(Self);
        }
        let payload = batch.bytes.get(HEADER_V2_LEN..).unwrap_or_default();
        let payload = match batch.header.codec {
            // Like Kafka, ignore the payload of a batch without records.
            _ if batch.header.record_count == Some(0) => &[],
            Codec::None => {
                decoder.note_decoded(payload.len());
                payload
            }
            codec => decoder.decode(codec, batch.header.magic, payload, limits)?,
        };
        BatchRecords::new(&batch.header, payload).map(Kind::Batch).map(Self)
    }

    /// The messages that were skipped so far, see [`Batch::readable_records`].
    pub const fn bad_messages(&self) -> Option<BadMessages> {
        match &self.0 {
            Kind::Batch(_) => None,
            Kind::Set(messages) => messages.bad_messages(),
        }
    }

    /// The size of the entry without compression, in bytes. For magic 0 and 1 this is the size of the
    /// messages in it. Only valid before the first record is read.
    pub fn uncompressed_len(&self) -> usize {
        match &self.0 {
            Kind::Batch(records) => HEADER_V2_LEN.saturating_add(records.rest.rest().len()),
            Kind::Set(messages) => messages.rest().len(),
        }
    }

    /// The records that are not read yet, as they are stored but without compression.
    pub(crate) fn stored(&self) -> &'s [u8] {
        match &self.0 {
            Kind::Batch(records) => records.rest.rest(),
            Kind::Set(messages) => messages.rest(),
        }
    }
}

impl<'s> Iterator for Records<'s> {
    type Item = Result<Record<'s>, BatchError>;

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        match &mut self.0 {
            Kind::Batch(records) => records.next(),
            Kind::Set(messages) => messages.next(),
        }
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        match &self.0 {
            Kind::Batch(records) => records.size_hint(),
            Kind::Set(messages) => messages.size_hint(),
        }
    }
}

impl std::iter::FusedIterator for Records<'_> {}

/// The records of a batch of magic 2.
#[derive(Debug, Clone)]
struct BatchRecords<'s> {
    rest: Cursor<'s>,
    base: Offset,
    last: Offset,
    /// The smallest offset delta that the next record may have.
    next_delta: i64,
    timestamps: Timestamps,
    count: u32,
    index: u32,
}

#[derive(Debug, Clone, Copy)]
enum Timestamps {
    /// CreateTime: deltas are relative to this base. A delete horizon is also a base, since the log cleaner
    /// rewrites the deltas.
    From(Timestamp),
    /// LogAppendTime: all records have this timestamp, and their deltas are ignored (KAFKA-5353).
    All(Timestamp),
}

impl<'s> BatchRecords<'s> {
    fn new(header: &Header, payload: &'s [u8]) -> Result<Self, BatchError> {
        let count = header.record_count.unwrap_or(0);
        if !fits(count, payload.len()) {
            let got = i32::try_from(count).unwrap_or(i32::MAX);
            return Err(BatchError::RecordCount { got, most: payload.len() / MIN_RECORD_LEN });
        }
        Ok(Self {
            rest: Cursor::new(payload),
            base: header.first_known(),
            last: header.last_offset,
            next_delta: 0,
            timestamps: match header.timestamp_type {
                TimestampType::LogAppendTime => Timestamps::All(header.max_timestamp),
                _ => Timestamps::From(header.base_timestamp),
            },
            count,
            index: 0,
        })
    }

    #[inline(always)]
    fn next(&mut self) -> Option<Result<Record<'s>, BatchError>> {
        if self.index >= self.count {
            return self.finish();
        }
        let result = self.read();
        match result {
            Ok(_) => self.index = self.index.wrapping_add(1),
            Err(_) => self.stop(),
        }
        Some(result)
    }

    #[inline(always)]
    fn read(&mut self) -> Result<Record<'s>, BatchError> {
        let stored = StoredRecord::read(&mut self.rest)
            .map_err(|fault| BatchError::Record { index: self.index, fault })?;
        let delta = i64::from(stored.offset_delta);
        let offset = self.base.plus(delta);
        if delta < self.next_delta || offset > self.last {
            return Err(self.misplaced(delta));
        }
        self.next_delta = delta.saturating_add(1);
        Ok(Record {
            offset,
            timestamp: match self.timestamps {
                Timestamps::From(base) => Timestamp(base.0.wrapping_add(stored.timestamp_delta)),
                Timestamps::All(timestamp) => timestamp,
            },
            key: stored.key,
            value: stored.value,
            headers: stored.headers,
        })
    }

    #[cold]
    fn misplaced(&self, delta: i64) -> BatchError {
        let got = self.base.plus(delta);
        if delta < 0 || got > self.last {
            return BatchError::OffsetRange { first: self.base, last: self.last, got: got.0 };
        }
        BatchError::OffsetOrder { before: self.base.plus(self.next_delta.saturating_sub(1)), got }
    }

    /// Ends the iteration. Bytes after the last record are reported as an error, once.
    fn finish(&mut self) -> Option<Result<Record<'s>, BatchError>> {
        let got = self.rest.rest().len();
        self.stop();
        (got > 0).then_some(Err(BatchError::LeftOver { got }))
    }

    fn stop(&mut self) {
        self.count = 0;
        self.rest = Cursor::new(&[]);
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let left = self.count.saturating_sub(self.index);
        (0, usize::try_from(left).ok().and_then(|left| left.checked_add(1)))
    }
}
