//! Finds the facts of a batch for the plan of a restore. Most batches tell them by their header, and are not decompressed.

use crate::archive::backup::facts::RecordFacts;
use crate::format::batch::{Batch, Decoder, Limits};
use crate::jobs::copy::packing::{largest_by_header, most_bytes};
use crate::units::{Offset, Timestamp};

/// Whether a restore may have to know that each record has a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Keys {
    Ignored,
    Checked,
}

/// `None` for a message set, and for a batch whose records are corrupt or lack their timestamps.
pub(super) fn of_batch(
    batch: &Batch<'_>,
    keys: Keys,
    decoder: &mut Decoder,
    limits: &Limits,
) -> Option<RecordFacts> {
    let header = &batch.header;
    let records = header.record_count.filter(|_| header.magic == 2)?;
    if header.is_control || records == 0 {
        return Some(RecordFacts::unused(batch.bytes.len().try_into().ok()?));
    }
    let mut facts = RecordFacts { codecs: RecordFacts::bit_of(header.codec), ..RecordFacts::unused(0) };
    if let Some(largest) = largest_by_header(batch).filter(|_| keys == Keys::Ignored) {
        return Some(RecordFacts {
            records,
            oldest: header.base_timestamp,
            largest: largest.try_into().ok()?,
            ..facts
        });
    }
    facts.has_keys = true;
    let mut next = Offset(0);
    for record in batch.records(decoder, limits).ok()? {
        let record =
            record.ok().filter(|record| (Timestamp(0)..=header.max_timestamp).contains(&record.timestamp))?;
        if facts.records == 0 {
            facts.oldest = record.timestamp;
        } else if record.offset != next {
            facts.before_gap = facts.records;
        }
        facts.records += 1;
        facts.largest = facts.largest.max(most_bytes(&record).try_into().ok()?);
        facts.has_keys &= record.key.is_some();
        next = record.offset.next();
    }
    facts.unused_offsets = (header.last_offset.next().0 - next.0).try_into().ok()?;
    Some(facts)
}
