//! Collects the offsets that retention has deleted during a job. It usually takes some of each partition, and one message names all.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::units::printable::counted;
use crate::units::{Offset, TopicPartition};

/// The most ranges that a message names.
const MAX_NAMED: usize = 5;

/// The ranges of one partition never touch each other.
#[derive(Debug, Clone, Default)]
pub(crate) struct Deletions(BTreeMap<TopicPartition, Vec<Range<Offset>>>);

impl Deletions {
    /// Offsets that are added twice count once.
    pub(crate) fn add(&mut self, partition: &TopicPartition, mut offsets: Range<Offset>) {
        if offsets.is_empty() {
            return;
        }
        let ranges = self.0.entry(partition.clone()).or_default();
        let first = ranges.partition_point(|known| known.end < offsets.start);
        let end = ranges.partition_point(|known| known.start <= offsets.end);
        for known in ranges.drain(first..end) {
            offsets = offsets.start.min(known.start)..offsets.end.max(known.end);
        }
        ranges.insert(first, offsets);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns `None` if nothing was deleted. `done` is the word for the job's work, such as "saved".
    pub(crate) fn message(&self, done: &str) -> Option<String> {
        let all = self.0.iter().flat_map(|(name, ranges)| ranges.iter().map(move |offsets| (name, offsets)));
        let all = Vec::from_iter(all);
        match all[..] {
            [] => return None,
            [(name, offsets)] => return Some(Self::message_for(name, offsets, done)),
            _ => {}
        }
        let count = all.iter().map(|(_, offsets)| offsets.end.0.abs_diff(offsets.start.0));
        let offsets = counted(count.fold(0, u64::saturating_add), "offset");
        let partitions = counted(self.0.len(), "partition");
        let named = all
            .iter()
            .take(MAX_NAMED)
            .map(|(name, Range { start, end })| format!("{}/{} {start}..{end}", name.topic, name.partition));
        let named = Vec::from_iter(named).join(", ");
        let more = if all.len() > MAX_NAMED { " and others" } else { "" };
        Some(format!(
            "retention has deleted {offsets} in {partitions} before they were {done}: {named}{more}"
        ))
    }

    /// Returns the message for a single range.
    pub(crate) fn message_for(name: &TopicPartition, offsets: &Range<Offset>, done: &str) -> String {
        let TopicPartition { topic, partition } = name;
        let Range { start, end } = offsets;
        format!(
            "{topic}/{partition}: retention has deleted the offsets {start}..{end} before they were {done}"
        )
    }
}
