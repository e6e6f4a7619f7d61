//! Counts a topic's records over time, by the offsets at the borders of a few periods. A cluster sends no records for it.
//!
//! A record whose timestamp is out of order counts for the period of the newest record before it.

use jiff::tz::TimeZone;
use serde::Serialize;

use super::facts::TopicFacts;
use crate::fs::mounted::Fs;
use crate::log::LogError;
use crate::log::partition::look_at_all;
use crate::log::source::live::Detail;
use crate::units::{Offset, Timestamp};
use crate::view::records::snapshot::Snapshot;
use crate::write::append::now;

/// Each period costs a broker one search in each partition.
const MAX_STEPS: i64 = 12;
const MINUTE_S: i64 = 60;
const HOUR_S: i64 = 60 * MINUTE_S;
const DAY_S: i64 = 24 * HOUR_S;
/// The lengths of periods below a day, in seconds.
const STEPS_S: [i64; 11] = [
    1,
    5,
    15,
    MINUTE_S,
    5 * MINUTE_S,
    15 * MINUTE_S,
    30 * MINUTE_S,
    HOUR_S,
    3 * HOUR_S,
    6 * HOUR_S,
    12 * HOUR_S,
];

/// A period, which ends where the next one begins.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Bar {
    /// In milliseconds since 1970.
    pub(super) from: i64,
    pub(super) records: i64,
}

/// Returns the periods from the oldest record to the newest. There are none if no record has a timestamp.
pub(super) fn of(fs: &Fs, topic: &TopicFacts) -> anyhow::Result<Vec<Bar>> {
    anyhow::ensure!(
        topic.by_partition.iter().all(|one| one.unreadable.is_none()),
        "a partition can't be read"
    );
    let snapshots: Vec<_> = fs.views_of(&topic.topic)?.into_iter().map(Snapshot::new).collect();
    let ask = |time| look_at_all(snapshots.iter().map(|one| &*one.partition), Detail::Time(time));
    ask(Timestamp(0));
    let firsts = snapshots.iter().map(|one| one.next_time(Timestamp(0))).collect::<Result<Vec<_>, _>>()?;
    let Some(oldest) = firsts.into_iter().flatten().min() else { return Ok(Vec::new()) };
    // A wrong clock of one producer must not squeeze all other records into one period.
    let now = now().0;
    let newest = topic.newest_timestamp.map_or(now, |newest| newest.min(now));
    let borders = borders(oldest.0, newest, &fs.of_topic(&topic.topic).options.timezone);
    // All questions are sent before the first answer is awaited.
    borders.iter().copied().for_each(ask);
    let mut sums = Vec::new();
    for border in borders.iter().copied().map(Some).chain([None]) {
        let offsets = snapshots.iter().map(|one| Ok(i128::from(offset_at(one, border)?.0)));
        sums.push(offsets.sum::<anyhow::Result<i128>>()?);
    }
    warn_of_unsearched_uploads(&snapshots, &borders)?;
    let bar = |(from, sums): (&Timestamp, &[i128])| Bar {
        from: from.0,
        records: i64::try_from(sums[1] - sums[0]).unwrap_or(i64::MAX),
    };
    Ok(borders.iter().zip(sums.windows(2)).map(bar).collect())
}

/// Warns once if a look-up has skipped old segments of a tiered store.
fn warn_of_unsearched_uploads(snapshots: &[Snapshot], borders: &[Timestamp]) -> Result<(), LogError> {
    let mut gaps = snapshots.iter().flat_map(|one| borders.iter().map(|time| one.unsearched_uploads(*time)));
    if let Some(gap) = gaps.find_map(Result::transpose).transpose()? {
        tracing::warn!("{gap}");
    }
    Ok(())
}

/// Returns the first offset at or after a border, or else the end. The last period has no border after it.
fn offset_at(snapshot: &Snapshot, border: Option<Timestamp>) -> Result<Offset, LogError> {
    let found = border.map_or(Ok(None), |time| snapshot.quick_first_at(time))?;
    found.map_or_else(|| snapshot.end(), Ok)
}

/// Returns round times in `zone`, of which the first is not after `oldest_ms` and the last not after `newest_ms`.
fn borders(oldest_ms: i64, newest_ms: i64, zone: &TimeZone) -> Vec<Timestamp> {
    let (oldest, newest) = (oldest_ms / 1000, newest_ms.max(oldest_ms) / 1000);
    let least = (newest - oldest) / MAX_STEPS;
    let step = STEPS_S.into_iter().find(|step| *step > least).unwrap_or((least / DAY_S + 1) * DAY_S);
    let offset = jiff::Timestamp::from_second(oldest).map_or(0, |time| zone.to_offset(time).seconds());
    let first = oldest - (oldest + i64::from(offset)).rem_euclid(step.min(DAY_S));
    (0..=(newest - first) / step).map(|index| Timestamp((first + index * step) * 1000)).collect()
}
