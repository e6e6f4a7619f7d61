//! `by-time/`: looks up records by their timestamps.
//!
//! A directory lists the days and hours that may have records, which is cheap to find out. Its files contain exactly
//! the records of their period.

use std::ffi::OsString;
use std::rc::Rc;
use std::time::SystemTime;

use crate::fs::attributes::record_time;
use crate::fs::call::Call;
use crate::fs::content::content_cache::ContentCache;
use crate::fs::error::{BY_TIME, FsError};
use crate::fs::gaps;
use crate::fs::names::grammar::{
    self, ByOffset, MAX_NAMES, OffsetExpr, RangeEnd, RecordForm, name_of_part, parts,
};
use crate::fs::names::node::{Follow, FollowStart, Item, Node, PartitionKey, PeriodFile, Times};
use crate::fs::names::table;
use crate::log::source::TimeQuery;
use crate::opened::options::Listing;
use crate::opened::time_names::{ByTime, Clock, Unit};
use crate::units::{Offset, Period, Timestamp};
use crate::view::formats::format::Formats;
use crate::view::records::snapshot::Snapshot;

const HOUR_MS: i64 = 3600 * 1000;

/// A directory in `by-time`: its period, the unit of its entries, and the offset from UTC in its name.
pub(super) type PeriodDirectory = (Period, Unit, Option<i32>);

/// Returns the node for a name in `by-time`.
pub(super) fn child(call: &Call<'_>, key: &PartitionKey, name: &str) -> Result<Node, FsError> {
    if name == "README.txt" {
        return Ok(Node::Of(key.clone(), Item::ByTimeReadme));
    }
    named_time(call, key, period_named(call, &key.topic, name)?)
}

/// Returns the node for a name in the directory of a period: a shorter period, or a single record.
pub(super) fn period_child(
    call: &Call<'_>,
    key: &PartitionKey,
    times: &Times,
    name: &str,
) -> Result<Node, FsError> {
    if let Some(since) = since(times.period)
        && let Some(format) = call.follow_format(name)
    {
        return Ok(Node::Of(key.clone(), Item::Follow(Follow { format, since })));
    }
    if let Some(format) = table::format_of(call, name) {
        return table::of_partition(call, key, times.period, format);
    }
    if times.unit == Unit::Records {
        return record_in(call, key, times, name);
    }
    named_time(call, key, part_named(call, &key.topic, (times.period, times.unit, times.utc_offset), name)?)
}

/// Returns the file or the directory of a period, up to the current end of the log.
fn named_time(call: &Call<'_>, key: &PartitionKey, named: ByTime) -> Result<Node, FsError> {
    let ByTime { period, unit, utc_offset, format } = named;
    let snapshot = call.snapshot(key)?;
    let (start, end, generation) = (snapshot.start()?, snapshot.end()?, snapshot.generation()?);
    let item = match format {
        Some(format) => Item::Timed(PeriodFile {
            period,
            format,
            start: start_of(&snapshot, period, end)?,
            end,
            generation,
        }),
        None => Item::Times(Times { period, unit, utc_offset, start, end, generation }),
    };
    Ok(Node::Of(key.clone(), item))
}

/// Returns where the file of a period begins. A broker finds its first record cheaply, and then retention of earlier ones doesn't
/// concern the file.
pub(super) fn start_of(snapshot: &Snapshot, period: Period, end: Offset) -> Result<Offset, FsError> {
    let (partition, log_start) = (&snapshot.partition, snapshot.start()?);
    let query = TimeQuery::AtOrAfter(period.from);
    let found = if partition.is_live() { partition.find_time(query)? } else { None };
    Ok(found.map_or(log_start, |found| found.map_or(end, |(first, _)| first.min(end)).max(log_start)))
}

/// Returns the node for an offset, or a range of offsets, in the directory of a period.
fn record_in(call: &Call<'_>, key: &PartitionKey, times: &Times, name: &str) -> Result<Node, FsError> {
    let within = |offset: Offset| times.start <= offset && offset <= times.end;
    let period = times.period;
    let item = match ByOffset::parse(name, call.formats()) {
        Some(ByOffset::Record(OffsetExpr::At(offset), form)) if within(offset) => {
            let time = call.snapshot(key)?.record(offset, |record, _| record.timestamp)?;
            time.filter(|time| period.contains(*time)).ok_or(FsError::NotFound)?;
            Item::Record(offset, form, times.generation)
        }
        Some(ByOffset::Range {
            from: Some(OffsetExpr::At(from)),
            to: RangeEnd::Before(OffsetExpr::At(to)),
            format,
        }) if within(from) && within(to) => {
            let (start, end, generation) = (from, to.max(from), times.generation);
            match format {
                Some(format) => Item::Timed(PeriodFile { period, format, start, end, generation }),
                None => Item::Times(Times { start, end, ..*times }),
            }
        }
        _ => return Err(FsError::NotFound),
    };
    Ok(Node::Of(key.clone(), item))
}

/// Returns the days that may have records.
pub(super) fn names(call: &Call<'_>, key: &PartitionKey) -> Result<Vec<(OsString, Node)>, FsError> {
    let mut names = vec![("README.txt".into(), Node::Of(key.clone(), Item::ByTimeReadme))];
    if !call.lists_days(&key.topic) {
        return Ok(names);
    }
    for day in parts_of(Period::ALL, Unit::Days, &call.clock(&key.topic, None), &[call.snapshot(key)?])? {
        let node = child(call, key, &day)?;
        names.push((day.into(), node));
    }
    Ok(names)
}

/// Returns the days, hours or records of a period.
pub(super) fn period_names(
    call: &Call<'_>,
    contents: &ContentCache,
    key: &PartitionKey,
    times: &Times,
) -> Result<Vec<(OsString, Node)>, FsError> {
    if times.unit == Unit::Records {
        return names_of_records(call, contents, key, times);
    }
    let clock = call.clock(&key.topic, times.utc_offset);
    let found = parts_of(times.period, times.unit, &clock, &[call.snapshot(key)?])?;
    let of_topic = call.of_topic(&key.topic);
    let with_directories = times.unit == Unit::Days || of_topic.options.listing == Listing::Full;
    let directories = found.iter().filter(|_| with_directories).cloned();
    // The directory of an hour has one name for each record, so a recursive `find` must not see it.
    let files = found.iter().filter(|_| times.unit == Unit::Hours);
    let extensions: Vec<_> = of_topic.formats_listed.iter().map(|f| call.formats().extension(*f)).collect();
    let files = files.flat_map(|hour| extensions.iter().map(move |extension| format!("{hour}.{extension}")));
    let node = |name: String| Ok((name.clone().into(), period_child(call, key, times, &name)?));
    directories.chain(files).map(node).collect()
}

fn names_of_records(
    call: &Call<'_>,
    contents: &ContentCache,
    key: &PartitionKey,
    times: &Times,
) -> Result<Vec<(OsString, Node)>, FsError> {
    let most = usize::try_from(MAX_NAMES).unwrap_or(usize::MAX);
    let node = Node::Of(key.clone(), Item::Times(*times));
    let (offsets, last) = contents.filtered(call, key, &node)?.offsets(most + 1)?;
    gaps::check_listed(call, &node)?;
    let (Some(first), Some(last)) = (offsets.first(), last) else { return Ok(Vec::new()) };
    if offsets.len() <= most {
        let item = |offset| Item::Record(offset, RecordForm::Value, times.generation);
        let record = |offset| Node::Of(key.clone(), item(offset));
        return Ok(offsets.iter().map(|offset| (grammar::padded(*offset).into(), record(*offset))).collect());
    }
    let part = |(start, end)| Node::Of(key.clone(), Item::Times(Times { start, end, ..*times }));
    Ok(parts(*first, last.next()).map(|range| (name_of_part(range).into(), part(range))).collect())
}

/// Returns where `follow` begins in a period; `None` if the period has an end.
pub(crate) fn since(period: Period) -> Option<FollowStart> {
    (period.to == Period::ALL.to).then_some(FollowStart::Time(period.from))
}

/// Returns the time of a period's file: that of its last segment, but no later than the end of the period.
pub(crate) fn no_later(written: SystemTime, period: Period) -> SystemTime {
    if period.to == Period::ALL.to { written } else { written.min(record_time(period.to)) }
}

/// Returns the names of the days or hours that may have records in any of the partitions.
pub(crate) fn parts_of(
    period: Period,
    unit: Unit,
    clock: &Clock,
    snapshots: &[Rc<Snapshot>],
) -> Result<Vec<String>, FsError> {
    let next = |time| {
        let times = snapshots.iter().map(|snapshot| snapshot.next_time(time));
        times.collect::<Result<Vec<_>, _>>().map(|times| times.into_iter().flatten().min())
    };
    let mut names: Vec<String> = Vec::new();
    let mut at = Timestamp(period.from.0.max(0));
    while let Some(time) = next(at)?.filter(|time| *time < period.to) {
        let part = if unit == Unit::Days { day_at(time, clock) } else { hour_at(time, clock) };
        let Some((name, end)) = part else { break };
        // When clocks are set back, an hour occurs twice. Both have the same name.
        if names.last() != Some(&name) {
            names.push(name);
        }
        at = end;
    }
    Ok(names)
}

/// Returns the day that contains `time`, and its end; `None` beyond the end of the calendar.
fn day_at(time: Timestamp, clock: &Clock) -> Option<(String, Timestamp)> {
    let day = clock.date(time)?.to_string();
    let end = ByTime::parse(&day, clock, &Formats::default())?.period.to;
    Some((day, end))
}

/// Returns the hour of the day that contains `time`, and its end.
fn hour_at(time: Timestamp, clock: &Clock) -> Option<(String, Timestamp)> {
    let time_of_day = clock.time_of_day(time)?;
    let into_hour = i64::from(time_of_day.minute()) * 60_000
        + i64::from(time_of_day.second()) * 1000
        + i64::from(time_of_day.millisecond());
    Some((format!("{:02}", time_of_day.hour()), Timestamp(time.0 - into_hour + HOUR_MS)))
}

/// Parses a name in `by-time` of a topic or of one of its partitions.
pub(super) fn period_named(call: &Call<'_>, topic: &str, name: &str) -> Result<ByTime, FsError> {
    ByTime::parse(name, &call.clock(topic, None), call.formats())
        .ok_or_else(|| FsError::bad_name(name, BY_TIME))
}

/// Parses a name in the directory of a period. It must be a day or an hour within the period.
pub(super) fn part_named(
    call: &Call<'_>,
    topic: &str,
    (period, unit, utc_offset): PeriodDirectory,
    name: &str,
) -> Result<ByTime, FsError> {
    let (clock, formats) = (&call.clock(topic, utc_offset), call.formats());
    let named = if unit == Unit::Hours {
        let date = clock.date(period.from).ok_or(FsError::NotFound)?;
        ByTime::parse(&format!("{date}T{name}"), clock, formats).filter(|_| !name.contains(".."))
    } else {
        ByTime::parse(name, clock, formats)
    };
    let named = named.ok_or_else(|| FsError::bad_name(name, BY_TIME))?;
    let is_within = period.from <= named.period.from && named.period.to <= period.to;
    is_within
        .then_some(ByTime { utc_offset: named.utc_offset.or(utc_offset), ..named })
        .ok_or(FsError::NotFound)
}
