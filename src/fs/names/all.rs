//! `all/`: the partitions of a topic merged by time.

use std::collections::HashSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::rc::Rc;
use std::sync::Arc;

use crate::fs::call::Call;
use crate::fs::content::content_cache::ContentCache;
use crate::fs::content::merging::{self, ends_of, last_of, merge, range, stamp, starts_of};
use crate::fs::error::FsError;
use crate::fs::gaps;
use crate::fs::names::by_time::{PeriodDirectory, part_named, parts_of, period_named, since, start_of};
use crate::fs::names::grammar::{self, HeadOrTail, RecordForm, find_name};
use crate::fs::names::key_names::NamedKey;
use crate::fs::names::node::{AT_OPENING, AllItem, AllKey, AllKind, AllRecords, Follow, FollowStart, Node};
use crate::fs::names::tails::{TailOf, TailStart, Tails, Window};
use crate::fs::names::{by_key, key_names, table};
use crate::fs::narrowing;
use crate::log::partition::{ALL_OFFSETS, announce, look_at_all};
use crate::log::source::live::Detail;
use crate::opened::key_partitions;
use crate::opened::time_names::{ByTime, Unit};
use crate::units::{Offset, Period};
use crate::view::find::keys::{KeyRange, SearchedKey};
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;

/// The directories in `all/` by name.
const DIRECTORIES: [(&str, AllItem); 2] = [("by-time", AllItem::ByTime), ("by-key", AllItem::ByKey)];

/// Returns the key of `all/` if `parent` is a topic and `name` belongs to `all/`. So `orders/log` is `orders/all/log`.
pub(crate) fn shortcut(call: &Call<'_>, parent: &Node, name: &str) -> Option<AllKey> {
    let Node::Topic(topic) = parent else { return None };
    let is_of_all = find_name(DIRECTORIES, name).is_some()
        || call.follow_format(name).is_some()
        || table::format_of(call, name).is_some()
        || call.growing_format(name, [(); 2]).is_some()
        || HeadOrTail::parse(name, call.formats()).is_some();
    is_of_all.then(|| AllKey {
        topic: topic.clone(),
        isolation: call.isolation_of(topic),
        is_decoded: false,
        is_salvaged: false,
    })
}

/// Returns the node for a name in `all/`.
pub(super) fn child(call: &Call<'_>, tails: &Tails, key: &AllKey, name: &str) -> Result<Node, FsError> {
    if let Some(item) = find_name(DIRECTORIES, name) {
        return Ok(Node::OfAll(key.clone(), item));
    }
    if let Some(format) = call.follow_format(name) {
        return follow_node(key, Follow { format, since: FollowStart::Now });
    }
    if let Some(format) = table::format_of(call, name) {
        return table::of_topic(call, key, Period::ALL, format);
    }
    if let Some(edge) = HeadOrTail::parse(name, call.formats()) {
        return head_or_tail(call, key, edge);
    }
    let (kind, format) = call.growing_format(name, [AllKind::Log, AllKind::Tail]).ok_or(FsError::NotFound)?;
    let partitions = call.partitions(key)?;
    let stamp = stamp(&partitions)?;
    let starts = match kind {
        AllKind::Tail => tail_start(call, tails, key, stamp)?.starts,
        _ => starts_of(&partitions)?,
    };
    let records = AllRecords { kind, format, starts, ends: None, stamp };
    records_node(key, records)
}

/// Returns the first or last records of all partitions together. The file doesn't grow.
fn head_or_tail(
    call: &Call<'_>,
    key: &AllKey,
    HeadOrTail { is_tail, count, format }: HeadOrTail,
) -> Result<Node, FsError> {
    let snapshots = call.snapshots(key)?;
    let (stamp, ends) = (stamp(&snapshots)?, ends_of(&snapshots)?);
    let (starts, ends) = if is_tail {
        (last_of(&snapshots, key.isolation, stamp, &ends, count)?, ends)
    } else {
        let starts = starts_of(&snapshots)?;
        let all = range(stamp, Format::Blank, starts.clone(), ends);
        let ends = merge(&snapshots, key.isolation, &all).first(count)?;
        for (snapshot, end) in snapshots.iter().zip(ends.iter()) {
            // The lost end of a partition that has no record left may belong to the head.
            if !snapshot.partition.is_live() && snapshot.nth_at(*end, 0)?.is_none() {
                snapshot.check_losses(&(*end..ALL_OFFSETS.end))?;
            }
        }
        (starts, ends)
    };
    records_node(key, range(stamp, format, starts, ends))
}

/// Returns the names in `all/`.
pub(super) fn names(call: &Call<'_>, tails: &Tails, key: &AllKey) -> Result<Vec<(OsString, Node)>, FsError> {
    let mut names = Vec::from(DIRECTORIES.map(|(name, item)| (name.into(), Node::OfAll(key.clone(), item))));
    let of_topic = call.of_topic(&key.topic);
    for stem in ["log", "tail"] {
        for format in of_topic.formats_listed.iter().filter(|format| !format.is_of_batches()) {
            let name = grammar::listed_name(stem, *format, call.formats());
            match child(call, tails, key, &name) {
                Ok(node) => names.push((name.into(), node)),
                // Each of the other names would wait as long.
                Err(error) if error.is_unanswered() => return Err(error),
                Err(_) => {}
            }
        }
    }
    Ok(names)
}

/// Returns the node for a name in `all/by-key`: the latest record with this key in any partition, or all of them.
pub(super) fn by_key_child(
    call: &Call<'_>,
    contents: &ContentCache,
    key: &AllKey,
    name: &OsStr,
) -> Result<Node, FsError> {
    if name == "README.txt" {
        return Ok(Node::OfAll(key.clone(), AllItem::ByKeyReadme));
    }
    let parsed = key_names::parse(name.as_bytes(), call.formats());
    let (named, form) = parsed.ok_or(FsError::NotFound)?;
    if matches!(form, RecordForm::Rendered(format) if format.is_of_batches()) {
        return Err(FsError::NotFound);
    }
    // The result is a file of one partition, or none. So no reader would learn of absent partitions.
    gaps::obey(call, &Node::All(key.clone()), gaps::of_topic(call, &key.topic))?;
    let all = call.snapshots(key)?;
    let ruled_out = match &named {
        NamedKey::Whole(name) => {
            key_partitions::ruled_out(call.opened, name, all.iter().map(|snapshot| snapshot.view()))
        }
        NamedKey::Cut(..) => HashSet::new(),
    };
    let is_searched = |snapshot: &Snapshot| !ruled_out.contains(&snapshot.partition.name);
    let snapshots = Vec::from_iter(all.iter().filter(|snapshot| is_searched(snapshot)).cloned());
    let _step = narrowing::begin_indexing(call, &snapshots)?;
    announce(merging::in_buckets(&snapshots).map(|partition| (partition, ALL_OFFSETS)));
    by_key::first_meaning(&snapshots, &named, |wanted| {
        if let RecordForm::Rendered(format) = form {
            return history_of_key(key, &all, is_searched, wanted, format);
        }
        let mut latest = None;
        for (number, snapshot) in snapshots.iter().enumerate() {
            latest = latest.max(snapshot.latest_of_key(wanted, |record, _| (record.timestamp, number))?);
        }
        let Some(snapshot) = latest.and_then(|(_, number)| snapshots.get(number)) else { return Ok(None) };
        by_key::latest(
            call,
            contents,
            &snapshots,
            &key.partition(&snapshot.partition.label.as_str().into()),
            wanted,
            form,
        )
    })
}

/// Returns the file with the records of a key in all partitions.
fn history_of_key(
    key: &AllKey,
    snapshots: &[Rc<Snapshot>],
    is_searched: impl Fn(&Snapshot) -> bool,
    wanted: SearchedKey<'_>,
    format: Format,
) -> Result<Option<Node>, FsError> {
    let ranges = snapshots
        .iter()
        .map(|snapshot| if is_searched(snapshot) { snapshot.range_of_key(wanted) } else { Ok(None) });
    let ranges: Vec<Option<KeyRange>> = ranges.collect::<Result<_, _>>()?;
    let mut having =
        snapshots.iter().zip(&ranges).filter_map(|(snapshot, range)| Some((snapshot, range.as_ref()?)));
    match (having.next(), having.next()) {
        (None, _) => Ok(None),
        // Producers send a key to one partition only, unless the number of partitions or the key's schema has changed.
        (Some((snapshot, range)), None) => by_key::history(
            snapshot,
            &key.partition(&snapshot.partition.label.as_str().into()),
            wanted,
            range.clone(),
            format,
        )
        .map(Some),
        (Some((_, first)), Some(_)) => {
            // A partition without the key contributes an empty range.
            let edge = |edge: fn(&KeyRange) -> Offset| -> Result<Arc<[Offset]>, FsError> {
                let both = ranges.iter().zip(snapshots);
                both.map(|(range, snapshot)| Ok(range.as_ref().map_or(snapshot.start()?, edge))).collect()
            };
            let starts = edge(|range| range.offsets.start)?;
            let ends = Some(edge(|range| range.offsets.end)?);
            let kind = wanted
                .as_shown()
                .map_or_else(|| AllKind::Key(first.key.clone()), |shown| AllKind::ShownKey(shown.clone()));
            records_node(key, AllRecords { kind, format, starts, ends, stamp: stamp(snapshots)? }).map(Some)
        }
    }
}

/// Returns the node for a name in `all/by-time`.
pub(super) fn by_time_child(call: &Call<'_>, key: &AllKey, name: &str) -> Result<Node, FsError> {
    if name == "README.txt" {
        return Ok(Node::OfAll(key.clone(), AllItem::ByTimeReadme));
    }
    named_time(call, key, period_named(call, &key.topic, name)?)
}

/// Returns the node for a name in a subdirectory of `all/by-time`.
pub(super) fn period_child(
    call: &Call<'_>,
    key: &AllKey,
    times: PeriodDirectory,
    name: &str,
) -> Result<Node, FsError> {
    if let Some(since) = since(times.0)
        && let Some(format) = call.follow_format(name)
    {
        return follow_node(key, Follow { format, since });
    }
    if let Some(format) = table::format_of(call, name) {
        return table::of_topic(call, key, times.0, format);
    }
    if times.1 == Unit::Records {
        return Err(FsError::NotFound);
    }
    named_time(call, key, part_named(call, &key.topic, times, name)?)
}

/// Returns the file or the directory of a period up to the current ends of the logs. There are no files of single
/// records here, since offsets are only unique within a partition.
fn named_time(call: &Call<'_>, key: &AllKey, named: ByTime) -> Result<Node, FsError> {
    let ByTime { period, unit, utc_offset, format } = named;
    let Some(format) = format else {
        return match unit {
            // A period without an end has `follow`, and one without a start has `table`.
            Unit::Records if since(period).is_none() && !table::exists_in(period) => Err(FsError::NotFound),
            _ => Ok(Node::OfAll(key.clone(), AllItem::Times { period, unit, utc_offset })),
        };
    };
    look_at_all(call.tree().numbered(&key.topic).map(|partition| &**partition), Detail::Time(period.from));
    let snapshots = call.snapshots(key)?;
    let ends = ends_of(&snapshots)?;
    let starts = snapshots.iter().zip(ends.iter()).map(|(snapshot, end)| start_of(snapshot, period, *end));
    let starts = starts.collect::<Result<_, _>>()?;
    let (kind, stamp) = (AllKind::Period(period), stamp(&snapshots)?);
    records_node(key, AllRecords { kind, format, starts, ends: Some(ends), stamp })
}

/// Returns the days that may have records.
pub(super) fn by_time_names(call: &Call<'_>, key: &AllKey) -> Result<Vec<(OsString, Node)>, FsError> {
    let mut names = vec![("README.txt".into(), Node::OfAll(key.clone(), AllItem::ByTimeReadme))];
    if call.lists_days(&key.topic) {
        names.extend(period_names(call, key, (Period::ALL, Unit::Days, None))?);
    }
    Ok(names)
}

/// Returns the days or hours of a period that may have records.
pub(super) fn period_names(
    call: &Call<'_>,
    key: &AllKey,
    times: PeriodDirectory,
) -> Result<Vec<(OsString, Node)>, FsError> {
    let (period, unit, utc_offset) = times;
    // The directory only exists for its `follow` or `table`. An empty listing would pass for a period without records.
    if unit == Unit::Records {
        return Err(FsError::refused(
            "only a partition lists the records of a period; add .txt or .jsonl to the name",
        ));
    }
    let snapshots = call.snapshots(key)?;
    let clock = call.clock(&key.topic, utc_offset);
    let found = parts_of(period, unit, &clock, &snapshots)?;
    let of_topic = call.of_topic(&key.topic);
    let formats = of_topic.formats_listed.iter().filter(|format| !format.is_of_batches());
    let extensions: Vec<_> = formats.map(|format| call.formats().extension(*format)).collect();
    let files = |hour: String| extensions.iter().map(move |extension| format!("{hour}.{extension}"));
    let names: Vec<String> = match unit {
        Unit::Hours => found.into_iter().flat_map(files).collect(),
        _ => found,
    };
    let node = |name: String| Ok((name.clone().into(), period_child(call, key, times, &name)?));
    names.into_iter().map(node).collect()
}

/// Returns where `tail` begins. An open `tail` keeps its start. A closed one begins `tail_records` records before
/// the end.
fn tail_start(call: &Call<'_>, tails: &Tails, key: &AllKey, stamp: u64) -> Result<TailStart, FsError> {
    let snapshots = call.snapshots(key)?;
    let at_opening = || Ok(TailStart { stamp, starts: snapshots.iter().map(|_| AT_OPENING).collect() });
    if call.source.has_far_files() {
        return at_opening();
    }
    let (log_starts, ends) = (starts_of(&snapshots)?, ends_of(&snapshots)?);
    let is_valid = |known: &Window| {
        let is_readable = known.begin.starts.iter().zip(log_starts.iter()).all(|(start, log)| start >= log);
        Ok(is_readable && (known.opens > 0 || known.ends == ends))
    };
    if snapshots.iter().any(|snapshot| snapshot.partition.read_cost().is_far()) {
        return at_opening();
    }
    let find = || {
        let starts = merging::last_records(call, key, &snapshots, stamp, &ends)?;
        Ok((TailStart { stamp, starts }, ends.clone()))
    };
    tails.begin(TailOf::All(key.clone()), stamp, is_valid, find)
}

/// Returns the node of merged records. Formats of whole batches don't exist here, since batches can't be merged.
fn records_node(key: &AllKey, records: AllRecords) -> Result<Node, FsError> {
    let exists = !records.format.is_of_batches();
    exists.then(|| Node::OfAll(key.clone(), AllItem::Records(records))).ok_or(FsError::NotFound)
}

fn follow_node(key: &AllKey, follow: Follow) -> Result<Node, FsError> {
    let exists = !follow.format.is_of_batches();
    exists.then(|| Node::OfAll(key.clone(), AllItem::Follow(follow))).ok_or(FsError::NotFound)
}
