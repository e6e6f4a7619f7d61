//! `topics.tsv` and a topic's `info`: one line for each partition, made without reading its log.
//!
//! `topics.tsv` has no header line, so that it works with `awk`, `sort` and `wc -l`. Its columns are topic, partition,
//! start and end offset, bytes, and the largest timestamp of the last batch in UTC. An unknown value is `-`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;

use serde::Serialize;

use crate::log::LogError;
use crate::log::partition::Partition;
use crate::log::quick_summary::QuickSummary;
use crate::units::printable::{Printable, escape_json};
use crate::view::formats::record_json::iso;
use crate::view::records::partition_view::PartitionView;
use crate::view::reports::configs::{ConfigRow, TopicDetails};
use crate::view::reports::info;
use crate::view::scope::{Isolation, Scope};

/// The values for one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct PartitionRow {
    pub(crate) partition: i32,
    /// The directory name in the mount, such as `0` or `0.delete`.
    label: String,
    pub(crate) start_offset: Option<i64>,
    pub(crate) end_offset: Option<i64>,
    pub(crate) bytes: Option<u64>,
    /// The number of records, if the whole partition is measured.
    records: Option<u64>,
    pub(crate) last_timestamp: Option<i64>,
    /// Why the partition can't be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unreadable: Option<String>,
}

/// The fields of a topic's `info.json`.
#[derive(Debug, Serialize)]
struct TopicInfo<'a> {
    topic: &'a str,
    topic_id: Option<String>,
    cluster_topic_id: Option<String>,
    bytes: Option<u64>,
    records: Option<u64>,
    partitions: &'a [PartitionRow],
    configs: &'a BTreeMap<String, ConfigRow>,
}

impl PartitionRow {
    /// Returns a row for a partition that doesn't answer.
    pub(crate) fn unknown(partition: &Partition) -> Self {
        Self {
            partition: partition.name.partition,
            label: partition.label.clone(),
            start_offset: None,
            end_offset: None,
            bytes: None,
            records: None,
            last_timestamp: None,
            unreadable: None,
        }
    }

    /// Summarises `partition`. Values that can't be read are unknown.
    pub(crate) fn of(partition: &Partition, scope: Scope) -> Self {
        // Listing the segments would wait the full time limit for a broker that is down.
        let answers = !partition.is_live() || partition.known_end().is_some();
        let (summary, unreadable) = match answers.then(|| QuickSummary::of(partition)) {
            Some(Ok(summary)) => (Some(summary), None),
            // A broker is deleting the partition or one of its segments.
            None | Some(Err(LogError::Stale { .. })) => (None, None),
            Some(Err(error)) => (None, Some(error.to_string())),
        };
        let start = |summary: &QuickSummary| {
            if scope.from_first_segment { summary.first_on_disk } else { summary.log_start }
        };
        let limit = scope.limit(partition);
        Self {
            start_offset: summary.as_ref().map(|summary| start(summary).0),
            end_offset: summary.and_then(|summary| summary.log_end).map(|end| end.min(limit).0),
            bytes: summary.and_then(|summary| summary.bytes),
            last_timestamp: summary.and_then(|summary| summary.last_timestamp).map(|time| time.0),
            unreadable,
            ..Self::unknown(partition)
        }
    }

    /// Also counts the records, if that needs no measuring.
    pub(crate) fn counted(view: &Arc<PartitionView>, isolation: Isolation) -> Self {
        let records =
            view.snapshot(isolation).and_then(|snapshot| info::known_records(&snapshot)).ok().flatten();
        Self { records, ..Self::of(&view.partition, view.scope) }
    }

    /// Appends a line of `topics.jsonl`. An unknown value is null.
    pub(crate) fn push_json(&self, topic: &str, out: &mut String) {
        let Self { partition, ref label, start_offset, end_offset, bytes, last_timestamp, .. } = *self;
        let unreadable = self.unreadable.as_deref();
        let line = TopicLine {
            topic,
            partition,
            label,
            start_offset,
            end_offset,
            bytes,
            last_timestamp,
            unreadable,
        };
        out.push_str(&escape_json(&serde_json::to_string(&line).unwrap_or_default()));
        out.push('\n');
    }

    /// Appends a line of `topics.tsv`.
    pub(crate) fn push_line(&self, topic: &str, out: &mut String) {
        let Self { label, start_offset, end_offset, bytes, last_timestamp, .. } = self;
        let (start, end, bytes) = (shown(*start_offset), shown(*end_offset), shown(*bytes));
        let topic = Printable(topic);
        let _ = writeln!(out, "{topic}\t{label}\t{start}\t{end}\t{bytes}\t{}", time(*last_timestamp));
    }
}

/// A line of `topics.jsonl`.
#[derive(Serialize)]
struct TopicLine<'a> {
    topic: &'a str,
    partition: i32,
    label: &'a str,
    start_offset: Option<i64>,
    end_offset: Option<i64>,
    bytes: Option<u64>,
    last_timestamp: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unreadable: Option<&'a str>,
}

fn shown<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

fn time(ms: Option<i64>) -> String {
    ms.and_then(iso).unwrap_or_else(|| "-".to_owned())
}

/// Renders a topic's `info.json`.
pub(crate) fn topic_json(
    topic: &str,
    details: &TopicDetails<'_>,
    partitions: &[&Partition],
    rows: &[PartitionRow],
) -> Vec<u8> {
    let cluster_topic_id = details.id.map(|id| id.to_string());
    let topic_id = topic_id(partitions).or_else(|| cluster_topic_id.clone());
    let (bytes, records) = totals(rows);
    let configs = details.configs;
    let info = TopicInfo { topic, topic_id, cluster_topic_id, bytes, records, partitions: rows, configs };
    info::pretty_json(&info)
}

/// Renders a topic's `info`.
pub(crate) fn topic_text(
    topic: &str,
    details: &TopicDetails<'_>,
    partitions: &[&Partition],
    rows: &[PartitionRow],
) -> String {
    let of_partition = topic_id(partitions);
    let other_id = details.other_id(of_partition.as_deref());
    let topic_id = of_partition.or_else(|| details.id.map(|id| id.to_string()));
    let (bytes, records) = totals(rows);
    let number =
        |number: Option<u64>| number.map_or_else(|| "unknown".to_owned(), |number| number.to_string());
    let mut out = String::new();
    for (name, value) in [
        ("topic", topic.to_owned()),
        ("topic id", topic_id.unwrap_or_else(|| "unknown".to_owned())),
        ("partitions", rows.len().to_string()),
        ("bytes", number(bytes)),
        ("records", number(records)),
    ] {
        let _ = writeln!(out, "{name:<12}{}", Printable(value));
    }
    if let Some(id) = other_id {
        let _ = writeln!(out, "{:<12}{id} in the cluster", "");
    }
    for line in details.lines() {
        let _ = writeln!(out, "{:<12}{}", "config", Printable(line));
    }
    for (label, cause) in rows.iter().filter_map(|row| Some((&row.label, row.unreadable.as_ref()?))) {
        let _ = writeln!(out, "{:<12}partition {label}: {}", "unreadable", Printable(cause));
    }
    let _ = writeln!(
        out,
        "\n{:<12}{:>12} {:>12} {:>16} {:>12}  last time",
        "partition", "start", "end", "bytes", "records"
    );
    for row in rows {
        let (start, end, bytes) = (shown(row.start_offset), shown(row.end_offset), shown(row.bytes));
        let (records, time) = (shown(row.records), time(row.last_timestamp));
        let _ = writeln!(out, "{:<12}{start:>12} {end:>12} {bytes:>16} {records:>12}  {time}", row.label);
    }
    out
}

/// Returns the topic id of the first partition that has one.
fn topic_id(partitions: &[&Partition]) -> Option<String> {
    partitions.iter().find_map(|partition| info::topic_id(&partition.origin))
}

/// Returns the numbers of bytes and of records. A sum with an unknown part is unknown.
fn totals(rows: &[PartitionRow]) -> (Option<u64>, Option<u64>) {
    (rows.iter().map(|row| row.bytes).sum(), rows.iter().map(|row| row.records).sum())
}
