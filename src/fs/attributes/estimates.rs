//! Estimates the sizes of files for which there are no samples, without downloading or rendering records.
//!
//! An estimate is rather too large: a program that copies that many bytes then fails, and doesn't cut the file. It
//! can be too small if batches are compressed very well. It is 0 only for a file without records.

use std::ops::Range;

use crate::fs::attributes::Attributes;
use crate::fs::attributes::sizes::PAGE;
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::node::{ControlFile, Item, Node, PartitionKey, RecordsKind, is_at_opening};
use crate::fs::names::selection::NodeSelection;
use crate::fs::names::source_files;
use crate::storage::files;
use crate::units::Offset;
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;

/// The bytes that an offset is assumed to take on a broker that doesn't report sizes.
const ASSUMED_RECORD_BYTES: u64 = 1024;
/// Few records take less on disk. This limits the number of records in a log with gaps.
const SMALLEST_RECORD_BYTES: u64 = 8;
/// The bytes that a record is assumed to take if only the size of its segment is known.
const SMALL_RECORD_BYTES: u64 = 64;
/// The number of records that a key is assumed to have at most.
const RECORDS_OF_KEY: i64 = 1000;
/// How many times as large as its file a dump is.
const DUMP_FACTOR: u64 = 8;
/// The size of a text such as `info`, and what each partition adds to an overview.
const TEXT_BYTES: u64 = 16 * 1024;
const LINE_BYTES: u64 = 512;

/// Fills in what a listing shows: an estimate if the size isn't known, and the disk space of a remote partition. `sampled`
/// is the estimate from samples.
pub(crate) fn estimated(
    call: &Call<'_>,
    node: &Node,
    mut attributes: Attributes,
    sampled: Option<u64>,
) -> Attributes {
    if !attributes.is_sized {
        // A partition that can't be read is reported when the file is opened.
        let estimate = estimate(call, node).unwrap_or(PAGE);
        // Samples can't prove that a file is empty.
        let estimate = sampled.filter(|_| estimate > 0).map_or(estimate, |sampled| sampled.max(1));
        attributes.size = estimate.min(i64::MAX as u64 / 2).next_multiple_of(PAGE);
    }
    if let Some(key) = stands_for_partition(call, node) {
        let stored = call.partition(key).and_then(|log| stored(&log, &(Offset(0)..Offset(i64::MAX))));
        attributes.blocks = stored.map_or(0, |(bytes, _)| bytes.div_ceil(512));
    }
    attributes
}

/// Returns the remote partition whose disk space `node` shows, since it has no `segments/`. Only the first listed `log`
/// does, so that `du` counts each partition once.
pub(super) fn stands_for_partition<'a>(call: &Call<'_>, node: &'a Node) -> Option<&'a PartitionKey> {
    let Node::Of(key, Item::Records(records)) = node else { return None };
    let is_first = || call.of_topic(&key.topic).formats_listed.first() == Some(&records.format);
    (records.kind == RecordsKind::Log
        && call.source.read_cost().is_far()
        && !call.source.has_local_files()
        && is_first())
    .then_some(key)
}

/// Whether the offsets that the source reports prove that a file is empty.
pub(super) fn is_known_empty(call: &Call<'_>, node: &Node) -> bool {
    let is_empty = |(key, offsets): &(PartitionKey, Range<Offset>)| {
        call.partition(key).and_then(|log| count_within(&log, offsets)).is_ok_and(|count| count == 0)
    };
    call.source.live().is_some()
        && node.format().is_some_and(|format| format.header().is_empty())
        && selections(call, node).is_ok_and(|selections| selections.iter().all(is_empty))
}

pub(super) fn estimate(call: &Call<'_>, node: &Node) -> Result<u64, FsError> {
    if let Some(format) = node.format() {
        let mut size = format.header().len() as u64;
        for (key, offsets) in selections(call, node)? {
            let (bytes, records) = stored(&*call.partition(&key)?, &offsets)?;
            size = size.saturating_add(rendered(node.shown(format), bytes, records));
        }
        return Ok(size);
    }
    let lines = match node {
        Node::Of(key, Item::Dump(dump)) => {
            let len =
                files::stat(&source_files::path_of(call, key, &dump.name)?).map_or(0, |meta| meta.len());
            return Ok(TEXT_BYTES.saturating_add(len.saturating_mul(DUMP_FACTOR)));
        }
        Node::Of(_, Item::Number(_)) => return Ok(PAGE),
        Node::TopicInfo(topic, _) => call.partitions_of(topic).len(),
        Node::Topics(_)
        | Node::Brokers(_)
        | Node::Coordinator(_)
        | Node::ControlFile(ControlFile::Metrics) => call.tree().topics.values().map(Vec::len).sum(),
        _ => 0,
    };
    Ok(TEXT_BYTES + LINE_BYTES * lines as u64)
}

/// Returns the offsets that a file may have of each partition. They may reach beyond the log.
pub(in crate::fs) fn selections(
    call: &Call<'_>,
    node: &Node,
) -> Result<Vec<(PartitionKey, Range<Offset>)>, FsError> {
    let mut partitions = NodeSelection::of_file(call, node).ok_or(FsError::NotFound)?.partitions;
    for (key, offsets) in partitions.iter_mut().filter(|(_, offsets)| is_at_opening(offsets.start)) {
        let log = call.partition(key)?;
        // The end of stored segments is only known after reading the last one.
        let end = match log.partition.is_live() {
            true => log.end()?,
            false => log.segments()?.last().map_or(Offset(0), |last| last.min_offset()),
        };
        offsets.start = Offset(end.0.saturating_sub_unsigned(call.of_topic(&key.topic).options.tail_records));
    }
    if let (Node::Of(_, Item::KeyRecords(_)), [(_, offsets)]) = (node, &mut partitions[..]) {
        offsets.end = offsets.end.min(Offset(offsets.start.0.saturating_add(RECORDS_OF_KEY)));
    }
    Ok(partitions)
}

/// Estimates the size of `records` records in `format`, which take `bytes` on disk.
fn rendered(format: Format, bytes: u64, records: u64) -> u64 {
    // The bytes for each record also allow for compression.
    let (factor, for_each_record) = match format {
        Format::Log => (1, 8),
        Format::Text | Format::Blank => (2, 64),
        Format::Tsv | Format::Csv => (2, 128),
        Format::Jsonl | Format::Template(_) => (2, 256),
        Format::Dump => (4, 512),
        // The names of fields take more room than their values.
        Format::Decoded(_) => (8, 256),
    };
    bytes.saturating_mul(factor).saturating_add(records.saturating_mul(for_each_record))
}

/// Estimates the bytes that these offsets take on disk, and the number of their records.
pub(in crate::fs) fn stored(log: &Snapshot, offsets: &Range<Offset>) -> Result<(u64, u64), FsError> {
    let (mut bytes, mut count) = (0_u64, 0_u64);
    if log.partition.is_live() {
        count = count_within(log, offsets)?;
        let all = common(&(log.start()?..log.end()?), &(Offset(0)..Offset(i64::MAX)));
        // The reported size is a few seconds old, so it may be 0 for a log with records.
        bytes = match log.partition.stored_bytes(0).filter(|bytes| *bytes > 0) {
            Some(bytes) => share(bytes, count, all),
            None => count.saturating_mul(ASSUMED_RECORD_BYTES),
        };
    } else {
        for segment in log.segments()?.iter() {
            let own = segment.min_offset()..segment.next_segment_offset();
            let selected = common(&own, offsets);
            if selected > 0 {
                let len = segment.len_now().max(1);
                // Only reading the last segment would tell where it ends.
                let (len, records) = match segment.is_active() {
                    true => (len, selected.min(len / SMALL_RECORD_BYTES)),
                    false => (share(len, selected, common(&own, &own)), selected),
                };
                (bytes, count) = (bytes.saturating_add(len), count.saturating_add(records));
            }
        }
    }
    Ok((bytes, count.min(bytes / SMALLEST_RECORD_BYTES)))
}

/// Counts the offsets that a cluster's partition has in this range.
fn count_within(log: &Snapshot, offsets: &Range<Offset>) -> Result<u64, FsError> {
    Ok(common(&(log.start()?..log.end()?), offsets))
}

/// Counts the offsets that are in both ranges.
pub(in crate::fs) fn common(one: &Range<Offset>, other: &Range<Offset>) -> u64 {
    let (start, end) = (one.start.max(other.start), one.end.min(other.end));
    u64::try_from(end.0.saturating_sub(start.0)).unwrap_or(0)
}

/// Returns the part of `bytes` that falls to `count` of `all` offsets, rounded up.
fn share(bytes: u64, count: u64, all: u64) -> u64 {
    let part = (u128::from(bytes) * u128::from(count)).div_ceil(u128::from(all.max(1)));
    u64::try_from(part).unwrap_or(bytes)
}
