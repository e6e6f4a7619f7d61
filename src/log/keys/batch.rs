//! Reads the batch that an entry of the index points to.

use crate::format::batch::{Batch, PREFIX_LEN, Prefix};
use crate::log::LogError;
use crate::log::keys::entry::Entry;
use crate::log::partition::{LocatedBatch, Partition};
use crate::storage::files::memory;
use crate::storage::files::read_full;
use crate::units::Offset;

/// Bytes of the first read. Most batches are smaller.
const FIRST_READ: usize = 16 * 1024;

/// Reads the batch of `entry`. If compaction has removed it, returns the next batch, or `None` at the log's end.
///
/// # Errors
/// If the log can't be read.
pub(crate) fn batch(partition: &Partition, entry: &Entry) -> Result<Option<LocatedBatch>, LogError> {
    if partition.is_live() {
        return partition.find(entry.offset());
    }
    // The scan that made the entry has found a sound batch at this position, so try it first.
    match at_place(partition, entry)? {
        Some(found) => Ok(Some(found)),
        None => partition.find(entry.offset()),
    }
}

/// Like [`batch`], but returns several batches if a service cuts its records anew for each fetch. A live cluster may fetch ahead up to
/// `until`.
pub(crate) fn batches(
    partition: &Partition,
    entry: &Entry,
    until: Offset,
) -> Result<Vec<LocatedBatch>, LogError> {
    if !partition.is_live() {
        return Ok(Vec::from_iter(batch(partition, entry)?));
    }
    let mut next = entry.first_fetched_offset().max(partition.log_start()?);
    let mut all = Vec::new();
    while next <= entry.offset() {
        partition.fetch_segment(next..until.max(entry.offset().next()))?;
        let Some(found) = partition.find(next)? else { break };
        next = found.header.last_offset.next();
        all.push(found);
    }
    Ok(all)
}

fn at_place(partition: &Partition, entry: &Entry) -> Result<Option<LocatedBatch>, LogError> {
    let segments = partition.segments()?;
    let holder = segments.get(Partition::first_to_read(&segments, entry.offset())?);
    let Some(segment) = holder.filter(|holder| !holder.is_missing()) else {
        return Ok(None);
    };
    let (file, _) = segment.open()?;
    let position = entry.position();
    let mut bytes = vec![0; FIRST_READ];
    let mut read = read_full(&file, &mut bytes, position.0).map_err(|error| segment.error(error))?;
    let len = bytes.get(..read.min(PREFIX_LEN)).and_then(Prefix::read).and_then(|prefix| prefix.entry_len());
    let Some(len) = len.filter(|len| *len <= segment.limits().max_batch_bytes) else { return Ok(None) };
    memory::resize(&mut bytes, len).map_err(|error| segment.error(error))?;
    if read < len {
        let rest = bytes.get_mut(read..).unwrap_or_default();
        read += read_full(&file, rest, position.0 + read as u64).map_err(|error| segment.error(error))?;
    }
    let Some(Ok(Batch { header, .. })) = bytes.get(..read.min(len)).map(Batch::parse) else {
        return Ok(None);
    };
    let holds =
        header.last_offset >= entry.offset() && header.base_offset.is_none_or(|base| base <= entry.offset());
    Ok(holds.then(|| LocatedBatch { segment: segment.clone(), position, bytes, header }))
}
