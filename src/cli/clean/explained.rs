//! Explains retention and compaction: which segments are deleted and why, and why others stay.

use std::time::Duration;

use indicatif::HumanBytes;

use crate::cli::messages::counted;
use crate::log::LogError;
use crate::opened::due::{Due, KAFKAS_DEFAULT};
use crate::opened::options::topic_configs::{CLEANUP_POLICY, RETENTION_BYTES, RETENTION_MS};
use crate::units::{Offset, Timestamp};
use crate::view::reports::configs::ConfigSource;
use crate::write::upkeep::compaction::range::{Cleanable, Limit, Verdict};
use crate::write::upkeep::compaction::{Compacted, CompactionError, RoundCounts};
use crate::write::upkeep::listing::{LargestTimestamp, ListedSegment, TimeSource};
use crate::write::upkeep::policy::Policy;
use crate::write::upkeep::retention::{Decision, Reason, StayReason};
use crate::write::upkeep::survey::Survey;
use crate::write::upkeep::work::{RetentionResult, UpkeepError};

/// One line with the policy of a log, the source of each value, and the size of the log.
pub(super) fn log(survey: &Survey, due: &Due) -> String {
    let (policy, source) = &due.brokers;
    let words = match (policy.delete, policy.compact) {
        (false, false) => "none",
        (true, false) => "delete",
        (false, true) => "compact",
        (true, true) => "compact,delete",
    };
    let mut text = format!("{CLEANUP_POLICY}={words} ({source})");
    if policy.delete {
        let ms = policy.retention_ms.map_or_else(|| "-1".to_owned(), span);
        let bytes = policy.retention_bytes.map_or_else(|| "-1".to_owned(), |limit| limit.to_string());
        for (name, value) in [(RETENTION_MS, ms), (RETENTION_BYTES, bytes)] {
            let source = match due.configs.source(name) {
                ConfigSource::Default => KAFKAS_DEFAULT,
                source => source.name(),
            };
            text += &format!(", {name}={value} ({source})");
        }
    }
    let count = counted(survey.segments.len(), "segment");
    format!("{text}; {count}, {}, offsets {} to {}", HumanBytes(survey.bytes()), survey.start, survey.end)
}

/// Says that `topicfs clean` deletes the first `count` segments.
pub(super) fn deleting(survey: &Survey, count: usize) -> String {
    let base = |number: usize| survey.segments.get(number).map_or(survey.end, |segment| segment.base);
    let bytes = HumanBytes(survey.segments.iter().take(count).map(|segment| segment.len).sum());
    let offsets = base(count).0.saturating_sub(base(0).0);
    format!("deletes {}, {bytes}, at most {}", counted(count, "segment"), counted(offsets, "record"))
}

/// Says why `topicfs clean` does nothing after these steps.
pub(super) fn failure(survey: &Survey, error: &UpkeepError, steps: &[String]) -> String {
    match error {
        UpkeepError::Compaction(CompactionError::WithoutKey { path, offset })
            if *path == survey.directory =>
        {
            format!("compacts nothing, since the record at offset {offset} has no key")
        }
        _ if steps.is_empty() => format!("nothing: {error}"),
        _ => format!("compacts nothing: {error}"),
    }
}

/// Explains retention. Segments with the same reason share a line.
///
/// # Errors
/// If the timestamps of a segment can't be read.
pub(super) fn retention(survey: &Survey, policy: &Policy, now: Timestamp) -> Result<Vec<String>, LogError> {
    let decision = survey.retention(policy, now)?;
    let Decision { gone, stays } = &decision;
    let mut lines = Vec::new();
    let mut from = 0;
    for same in gone.chunk_by(|a, b| std::mem::discriminant(a) == std::mem::discriminant(b)) {
        let segments = survey.segments.get(from..from + same.len()).unwrap_or_default();
        if let Some(last) = same.last() {
            lines.push(format!("goes   {}: {}", range(segments), reason(last, policy, now)));
        }
        from += same.len();
    }
    let left = survey.segments.get(from..).filter(|left| policy.delete && !left.is_empty());
    let (Some(stays), Some(left)) = (stays, left) else { return Ok(lines) };
    let (first, behind) = left.split_at_checked(1).unwrap_or_default();
    lines.push(format!("stays  {}: {}", range(first), stay(*stays, survey, from, policy, now)?));
    if !behind.is_empty() {
        lines.push(format!("stays  {}: older segments must be deleted first", range(behind)));
    }
    Ok(lines)
}

fn reason(reason: &Reason, policy: &Policy, now: Timestamp) -> String {
    match *reason {
        Reason::BelowStart { start } => format!("below the log start offset {start}"),
        Reason::TooLarge { .. } => {
            format!("the log is larger than retention.bytes={}", policy.retention_bytes.unwrap_or(0))
        }
        Reason::TooOld { largest, age_ms } => {
            format!("newest record {}, older than retention.ms={}", at(largest, now), span(age_ms))
        }
    }
}

fn stay(
    stay: StayReason,
    survey: &Survey,
    number: usize,
    policy: &Policy,
    now: Timestamp,
) -> Result<String, LogError> {
    let is_active = number + 1 == survey.segments.len();
    let active = if is_active { " of the active segment" } else { "" };
    Ok(match stay {
        StayReason::NoPolicy => "nothing is deleted".to_owned(),
        StayReason::Empty => "the active segment, and empty".to_owned(),
        StayReason::AboveHighWatermark => {
            format!("it has offsets at or above the high watermark {}", survey.high_watermark)
        }
        StayReason::Unlimited => "retention.ms=-1".to_owned(),
        StayReason::Young { largest } => {
            let left = policy.retention_ms.unwrap_or(0).saturating_sub(age(largest, now).unsigned_abs());
            format!("newest record{active} {}; it goes in {} at the earliest", at(largest, now), rough(left))
        }
        StayReason::Future { largest } => {
            let kept = oldest_behind(survey, number, policy, now)?;
            format!(
                "newest record{active} {}, which is in the future: it blocks the deletion of {kept}",
                at(largest, now)
            )
        }
    })
}

/// Counts the segments after segment `number` that are old enough, but can't be deleted before it.
fn oldest_behind(
    survey: &Survey,
    number: usize,
    policy: &Policy,
    now: Timestamp,
) -> Result<String, LogError> {
    let mut old = 0;
    for behind in number + 1..survey.segments.len() {
        let age = age(survey.largest(behind)?, now);
        old += usize::from(u64::try_from(age).is_ok_and(|age| Some(age) > policy.retention_ms));
    }
    Ok(match old {
        0 => "this segment and all later ones".to_owned(),
        old => format!("{} after it", counted(old, "segment")),
    })
}

/// Explains whether a broker compacts the log, and how far.
///
/// # Errors
/// If the timestamps of a segment can't be read.
pub(super) fn compaction(
    survey: &Survey,
    policy: &Policy,
    now: Timestamp,
    counted: Option<&RoundCounts>,
) -> Result<String, LogError> {
    let cleanable = survey.cleanable(policy, now)?;
    let Cleanable { first_dirty, first_uncleanable, dirty_bytes, .. } = cleanable;
    let dirty = format!(
        "{:.0} % dirty ({} from offset {first_dirty} on)",
        100.0 * cleanable.dirty_ratio(),
        HumanBytes(dirty_bytes)
    );
    let limit = match cleanable.limit {
        Limit::Active => format!("the active segment, from {first_uncleanable} on, is never compacted"),
        Limit::LastStable(at) if at < survey.high_watermark => {
            format!(
                "a transaction is open since offset {at}, and nothing from {first_uncleanable} on is compacted"
            )
        }
        Limit::LastStable(at) => {
            format!("nothing from {first_uncleanable} on is compacted, since the high watermark is {at}")
        }
        Limit::Young(largest) => format!(
            "from {first_uncleanable} on records are younger than min.compaction.lag.ms={}: {}",
            span(policy.min_compaction_lag_ms),
            at(largest, now)
        ),
    };
    let ratio = policy.min_cleanable_dirty_ratio;
    let goes = counted.map_or_else(String::new, |counted| going(counted, first_uncleanable));
    Ok(match cleanable.verdict(policy) {
        Verdict::Nothing => format!("not compacted: nothing is dirty; {limit}"),
        Verdict::TooClean => {
            format!("not compacted: {dirty}, not more than min.cleanable.dirty.ratio={ratio}; {limit}")
        }
        Verdict::Dirty => {
            format!("compacted: {dirty}, more than min.cleanable.dirty.ratio={ratio}{goes}; {limit}")
        }
        Verdict::Overdue => format!(
            "compacted: {dirty}, and records are {} older than max.compaction.lag.ms={}{goes}; {limit}",
            rough(cleanable.delay_ms),
            span(policy.max_compaction_lag_ms)
        ),
    })
}

/// How many records a broker's compaction would remove.
fn going(counted: &RoundCounts, first_uncleanable: Offset) -> String {
    let RoundCounts { end, records, without_key, .. } = *counted;
    // The map of keys was full, so another round of compaction would continue from there.
    let at_least = if end < first_uncleanable { "at least " } else { "" };
    let mut text = format!("; {at_least}{} of {records} records are removed", counted.gone());
    if let Some(offset) = without_key {
        text += &format!(", and all without a key (the first is at offset {offset})");
    }
    text
}

/// Reports the result of retention.
pub(super) fn retained(retained: &RetentionResult) -> String {
    format!("deleted {} ({})", counted(retained.segments, "segment"), HumanBytes(retained.bytes))
}

/// Reports the result of compaction.
pub(super) fn compacted(compacted: &Compacted, took: Duration) -> String {
    let Compacted { end, records, bytes, segments } = compacted;
    format!(
        "compacted up to offset {end} in {:.2} s: {} of {} records, {} of {} and {} of {} segments are left",
        took.as_secs_f64(),
        records.1,
        records.0,
        HumanBytes(bytes.1),
        HumanBytes(bytes.0),
        segments.1,
        segments.0
    )
}

/// The base offsets of consecutive segments, with their number and size.
fn range(segments: &[ListedSegment]) -> String {
    let bytes = segments.iter().map(|segment| segment.len).sum();
    match segments {
        [one] => format!("segment {}, {}", one.base, HumanBytes(bytes)),
        [first, .., last] => {
            format!("segments {} to {} ({}), {}", first.base, last.base, segments.len(), HumanBytes(bytes))
        }
        [] => String::new(),
    }
}

/// A timestamp with its age. If it doesn't come from the time index, its source is named.
fn at(largest: LargestTimestamp, now: Timestamp) -> String {
    let time = jiff::Timestamp::from_millisecond(largest.timestamp.0);
    let time = time.map_or_else(|_| largest.timestamp.to_string(), |time| format!("{time:.0}"));
    let from = match largest.from {
        TimeSource::TimeIndex => "",
        TimeSource::Log => ", read from the log",
        TimeSource::File => ", from the file's modification time: its records have no timestamps",
    };
    let age = age(largest, now);
    let ago = match u64::try_from(age) {
        Ok(age) => format!("{} ago", rough(age)),
        Err(_) => format!("in {}", rough(age.unsigned_abs())),
    };
    format!("{time} ({ago}{from})")
}

const fn age(largest: LargestTimestamp, now: Timestamp) -> i64 {
    now.0.saturating_sub(largest.timestamp.0)
}

/// Formats a time span exactly, in the largest unit that divides it.
fn span(ms: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1000, "s")];
    match units.into_iter().find(|(unit, _)| ms > 0 && ms.is_multiple_of(*unit)) {
        Some((unit, name)) => format!("{}{name}", ms / unit),
        None => format!("{ms}ms"),
    }
}

/// Formats a time span roughly.
fn rough(ms: u64) -> String {
    let units = [(86_400_000, "days"), (3_600_000, "hours"), (60_000, "minutes"), (1000, "seconds")];
    match units.into_iter().find(|(unit, _)| ms >= 2 * unit) {
        Some((unit, name)) => format!("{} {name}", ms / unit),
        None => format!("{ms} ms"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_are_exact_and_ages_rough() {
        assert_eq!(span(7 * 86_400_000), "7d");
        assert_eq!(span(36 * 3_600_000), "36h");
        assert_eq!([span(1500), span(0)], ["1500ms", "0ms"]);
        assert_eq!([rough(90_000_000), rough(200_000_000), rough(1999)], ["25 hours", "2 days", "1999 ms"]);
    }
}
