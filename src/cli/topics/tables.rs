//! The tables of `topicfs topics`. Only the last cell of a line may contain spaces, so that `awk` can read them.

use jiff::tz::TimeZone;

use super::facts::{PartitionFacts, TopicFacts};
use super::histogram::Bar;
use crate::cli::columns::{cell, duration, table};
use crate::cli::ls::{human, with_unit};
use crate::write::append::now;

/// The length of the longest bar, in characters.
const BAR_WIDTH: u128 = 40;
/// The most partitions that a note names.
const MAX_NAMED: usize = 5;

pub(super) fn topics(topics: &[TopicFacts]) -> String {
    let row = |topic: &TopicFacts| {
        let is_sparse = topic.is_compacted() || topic.by_partition.iter().any(|one| one.is_sparse);
        let notes = [("offline", &topic.offline), ("under-replicated", &topic.under_replicated)];
        let mut notes: Vec<_> =
            notes.into_iter().filter_map(|(state, partitions)| note(state, partitions.as_ref()?)).collect();
        for one in &topic.abandoned {
            let size = cell(one.bytes.map(with_unit));
            notes.extend(note(one.reason.name(), &one.partitions).map(|note| format!("{note} ({size})")));
        }
        vec![
            topic.topic.clone(),
            topic.partitions.to_string(),
            records(topic.records, is_sparse),
            cell(topic.bytes.map(human)),
            age(topic.newest_timestamp),
            cell(topic.policy.as_ref()),
            cell(retention(topic)),
            notes.join("; "),
        ]
    };
    table(
        &["TOPIC", "PARTITIONS", "RECORDS", "SIZE", "AGE", "POLICY", "RETENTION", "NOTE"],
        topics.iter().map(row),
    )
}

pub(super) fn partitions(topic: &TopicFacts) -> String {
    const HEADER: [&str; 9] =
        ["PARTITION", "START", "END", "RECORDS", "SIZE", "AGE", "LEADER", "REPLICAS", "IN-SYNC"];
    let row = |one: &PartitionFacts| {
        let mut cells = vec![one.partition.to_string()];
        cells.extend([one.start_offset, one.end_offset].map(cell));
        cells.push(records(one.records, topic.is_compacted() || one.is_sparse));
        cells.extend([cell(one.bytes.map(human)), age(one.newest_timestamp)]);
        if let Some(replication) = &one.replication {
            cells.extend([cell(replication.leader), list(&replication.replicas), list(&replication.in_sync)]);
        }
        cells
    };
    let rows: Vec<_> = topic.by_partition.iter().map(row).collect();
    table(&HEADER[..rows.iter().map(Vec::len).max().unwrap_or(1)], rows.into_iter())
}

/// Each time is a valid name in `by-time`.
pub(super) fn histogram(bars: &[Bar], zone: &TimeZone) -> String {
    let most = bars.iter().map(|bar| bar.records).max().unwrap_or(0).max(1);
    let seconds = if bars.iter().all(|bar| bar.from % 60_000 == 0) { "" } else { ":%S" };
    let format = format!("%Y-%m-%dT%H:%M{seconds}{}", if *zone == TimeZone::UTC { "Z" } else { "%:z" });
    let row = |bar: &Bar| {
        let from =
            jiff::Timestamp::from_millisecond(bar.from).map(|time| time.to_zoned_datetime(zone.clone()));
        let len = (u128::from(bar.records.unsigned_abs()) * BAR_WIDTH)
            .div_ceil(most.unsigned_abs().into())
            .min(BAR_WIDTH);
        vec![
            cell(from.ok().map(|from| from.strftime(&format).to_string())),
            bar.records.to_string(),
            "#".repeat(len as usize),
        ]
    };
    table(&["FROM", "RECORDS"], bars.iter().map(row))
}

/// Marks a count of offsets that is only an upper bound of the records.
fn records(offsets: Option<i64>, is_sparse: bool) -> String {
    cell(offsets.map(|count| format!("{}{count}", if is_sparse && count > 0 { "<=" } else { "" })))
}

fn age(timestamp: Option<i64>) -> String {
    cell(timestamp.map(|timestamp| match now().0.saturating_sub(timestamp) / 1000 {
        // The clocks of two machines always differ a little.
        ..-60 => "future".to_owned(),
        seconds => duration(seconds.max(0)),
    }))
}

/// Returns the limits by time and by the size of a partition, as in `7d,1.0G`.
fn retention(topic: &TopicFacts) -> Option<String> {
    if topic.policy.as_ref().is_some_and(|policy| !policy.contains("delete")) {
        return Some("forever".to_owned());
    }
    let by_time = Some(topic.retention_ms?).filter(|ms| *ms >= 0).map(|ms| duration(ms / 1000));
    let by_size = topic.retention_bytes.and_then(|bytes| u64::try_from(bytes).ok()).map(human);
    let limits: Vec<_> = by_time.into_iter().chain(by_size).collect();
    // An unknown limit by size may still delete records.
    if limits.is_empty() {
        topic.retention_bytes.map(|_| "forever".to_owned())
    } else {
        Some(limits.join(","))
    }
}

fn note(state: &str, partitions: &[i32]) -> Option<String> {
    let (named, others) = partitions.split_at(partitions.len().min(MAX_NAMED));
    let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    (!named.is_empty()).then(|| format!("{state}: {}{more}", list(named)))
}

fn list(numbers: &[i32]) -> String {
    cell(numbers.iter().map(ToString::to_string).reduce(|list, number| format!("{list},{number}")))
}
