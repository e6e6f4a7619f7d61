//! Compares and shortens batches by their records. Some services make their batches anew for each fetch, so the same records come
//! in other bytes.

use std::ops::Range;

use crate::format::batch::{Batch, Decoder, Header, Limits};
use crate::format::batch_rewriter::BatchRewriter;
use crate::format::crc32c::Crc32c;
use crate::format::record::Record;
use crate::units::Offset;

/// Returns the CRC-32C of a record's offset, timestamp, key, value and headers. Backups and copies save it, so it must never change.
pub(crate) fn checksum(record: &Record<'_>) -> u32 {
    let start = Crc32c::new().and(&record.offset.0.to_be_bytes()).and(&record.timestamp.0.to_be_bytes());
    let headers = record.headers.iter().flat_map(|header| [Some(header.name), header.value]);
    let add = |sum: Crc32c, field: Option<&[u8]>| {
        let len = field.and_then(|bytes| i32::try_from(bytes.len()).ok()).unwrap_or(-1);
        sum.and(&len.to_be_bytes()).and(field.unwrap_or_default())
    };
    [record.key, record.value].into_iter().chain(headers).fold(start, add).value()
}

/// Returns the [`checksum`] of the record at an offset. `None` if the batch lacks it, or is damaged.
pub(crate) fn checksum_at(batch: &Batch<'_>, offset: Offset, limits: &Limits) -> Option<u32> {
    records_in(batch, &(offset..offset.next()), &mut Decoder::default(), limits)?.first().map(checksum)
}

/// Whether two batches of one leader epoch have the same records at the offsets that both cover. `None` if there are none to compare.
pub(crate) fn agree(one: &Batch<'_>, other: &Batch<'_>, limits: &Limits) -> Option<bool> {
    let start = one.header.base_offset?.max(other.header.base_offset?);
    let common = start..one.header.last_offset.min(other.header.last_offset).next();
    if common.is_empty() {
        return None;
    }
    let [decoder, other_decoder] = &mut [Decoder::default(), Decoder::default()];
    let own = records_in(one, &common, decoder, limits)?;
    let others = records_in(other, &common, other_decoder, limits)?;
    (!own.is_empty() || !others.is_empty())
        .then(|| own == others && one.header.leader_epoch == other.header.leader_epoch)
}

/// Appends the part of a batch that lies within `offsets` to `out`. `None` if there is none, or the batch is damaged or a message set.
pub(crate) fn cut(
    batch: &Batch<'_>,
    offsets: &Range<Offset>,
    limits: &Limits,
    out: &mut Vec<u8>,
) -> Option<()> {
    let old = batch.header;
    let first = old.base_offset.filter(|_| old.magic == 2)?;
    let kept = Some(first.max(offsets.start)..old.last_offset.next().min(offsets.end))
        .filter(|kept| !kept.is_empty())?;
    let skipped = i32::try_from(kept.start.0.checked_sub(first.0)?).ok()?;
    // Sequence numbers wrap around to 0, and -1 stands for none.
    let base_sequence = if old.base_sequence < 0 {
        old.base_sequence
    } else {
        old.base_sequence.wrapping_add(skipped) & i32::MAX
    };
    let header =
        Header { base_offset: Some(kept.start), last_offset: kept.end.plus(-1), base_sequence, ..old };
    let mut decoder = Decoder::default();
    let records = records_in(batch, &kept, &mut decoder, limits)?;
    BatchRewriter::default()
        .rewrite(&header, &records, old.has_delete_horizon.then_some(old.base_timestamp), out)
        .ok()
}

fn records_in<'a>(
    batch: &'a Batch<'a>,
    offsets: &Range<Offset>,
    decoder: &'a mut Decoder,
    limits: &Limits,
) -> Option<Vec<Record<'a>>> {
    let all = batch.records(decoder, limits).ok()?.map(Result::ok);
    all.filter(|record| record.is_none_or(|record| offsets.contains(&record.offset))).collect()
}
