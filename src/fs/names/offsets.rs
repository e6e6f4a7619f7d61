//! `offsets/`: one offset in each file, the same that a broker returns for ListOffsets and OffsetForLeaderEpoch.

use std::borrow::Cow;
use std::ffi::OsString;
use std::ops::Range;

use crate::fs::call::Call;
use crate::fs::error::{FsError, OFFSETS};
use crate::fs::names::grammar::{OffsetExpr, find_name};
use crate::fs::names::node::{Item, Node, Number, PartitionKey};
use crate::log::partition::ALL_OFFSETS;
use crate::opened::time_names::instant;
use crate::units::{LeaderEpoch, Offset};
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::{CHEAP_BYTES, Effort, Isolation};

/// The files that each partition has, unless the offset doesn't exist.
const NAMED: [(&str, Number); 5] = [
    ("earliest", Number::Earliest),
    ("latest", Number::Latest),
    ("high-watermark", Number::HighWatermark),
    ("last-stable", Number::LastStable),
    ("max-timestamp", Number::MaxTimestamp),
];

/// Returns the node for a name in `offsets`. `with_commits` replaces the names of groups by their offsets.
pub(super) fn child(
    call: &Call<'_>,
    key: &PartitionKey,
    name: &str,
    with_commits: impl FnOnce(&str) -> Result<Cow<'_, str>, FsError>,
) -> Result<Node, FsError> {
    if name == "README.txt" {
        return Ok(Node::Of(key.clone(), Item::OffsetsReadme));
    }
    let number = match find_name(NAMED, name).or_else(|| epoch(name)) {
        Some(number) => number,
        None => match with_commits(name)? {
            Cow::Borrowed(name) => other_number(call, key, name)?,
            Cow::Owned(replaced) => {
                let place = OffsetExpr::parse(&replaced).ok_or_else(|| FsError::bad_name(name, OFFSETS))?;
                Number::Exactly(offset_of(&*call.snapshot(key)?, place)?.ok_or(FsError::NotFound)?)
            }
        },
    };
    // These offsets may take long to find, and their names are always listed.
    if !matches!(number, Number::LastStable | Number::MaxTimestamp) && !exists_in_bucket(call, key, number)? {
        current_value(call, key, number)?.ok_or(FsError::NotFound)?;
    }
    Ok(Node::Of(key.clone(), Item::Number(number)))
}

/// Whether the checkpoints in a bucket prove that an offset exists. Its value may take a read of the log.
fn exists_in_bucket(call: &Call<'_>, key: &PartitionKey, number: Number) -> Result<bool, FsError> {
    let log = call.partition(key)?;
    Ok(match number {
        _ if !log.partition.has_far_files() => false,
        Number::HighWatermark => log.partition.stored_high_watermark().is_some(),
        Number::Epoch(epoch) => log.known_epochs()?.iter().any(|entry| entry.epoch == epoch),
        _ => number == Number::Latest,
    })
}

/// Returns the offset for a time, or for an expression such as `12345~7`.
fn other_number(call: &Call<'_>, key: &PartitionKey, name: &str) -> Result<Number, FsError> {
    let snapshot = call.snapshot(key)?;
    let found = match (instant(name, &call.clock(&key.topic, None)), OffsetExpr::parse(name)) {
        (Some(time), _) => snapshot.checked_first_at(time)?,
        // A plain number is a time. This one has neither 10 digits (seconds) nor 13 (milliseconds).
        (None, None | Some(OffsetExpr::At(_))) => return Err(FsError::bad_name(name, OFFSETS)),
        (None, Some(place)) => offset_of(&snapshot, place)?,
    };
    found.map(Number::Exactly).ok_or(FsError::NotFound)
}

/// Returns the names that `offsets` lists.
pub(super) fn names(call: &Call<'_>, key: &PartitionKey) -> Result<Vec<(OsString, Node)>, FsError> {
    let mut names = vec![("README.txt".into(), Node::Of(key.clone(), Item::OffsetsReadme))];
    let mut add = |name: OsString, number| names.push((name, Node::Of(key.clone(), Item::Number(number))));
    for (name, number) in NAMED {
        let is_cheap = is_cheap(call, key, number, Effort::Bytes(CHEAP_BYTES))?;
        if !is_cheap || exists_in_bucket(call, key, number)? || current_value(call, key, number)?.is_some() {
            add(name.into(), number);
        }
    }
    // Every known epoch has an end offset.
    for entry in call.partition(key)?.known_epochs()? {
        add(format!("epoch-{}", entry.epoch.0).into(), Number::Epoch(entry.epoch));
    }
    Ok(names)
}

/// Returns the content of a file in `offsets`.
pub(crate) fn number_file(call: &Call<'_>, key: &PartitionKey, number: Number) -> Result<Vec<u8>, FsError> {
    let offset = current_value(call, key, number)?.ok_or(FsError::NotFound)?;
    Ok(format!("{offset}\n").into_bytes())
}

/// Obeys `on_damage` for the gaps that may change an offset. The look-up has checked one that a name computes.
pub(crate) fn check_gaps(call: &Call<'_>, key: &PartitionKey, number: Number) -> Result<(), FsError> {
    let log = call.partition(key)?;
    match number {
        _ if log.partition.is_live() => {}
        Number::Earliest => log.obey(log.gaps_before(&ALL_OFFSETS)?)?,
        Number::Latest | Number::LastStable => {
            log.check_uploads(log.end()?.plus(-1)..ALL_OFFSETS.end)?;
            log.obey(log.gaps_after(&(log.end()?..ALL_OFFSETS.end))?)?;
        }
        Number::MaxTimestamp => log.check_all_times()?,
        Number::HighWatermark | Number::Epoch(_) | Number::Exactly(_) => {}
    }
    Ok(())
}

/// Whether finding an offset costs no more than `effort`.
pub(crate) fn is_cheap(
    call: &Call<'_>,
    key: &PartitionKey,
    number: Number,
    effort: Effort,
) -> Result<bool, FsError> {
    let Effort::Bytes(most) = effort else { return Ok(true) };
    let partition = call.partition(key)?;
    let mut cost: u64 = 0;
    match number {
        Number::MaxTimestamp if is_known_empty(&partition)? => {}
        // Each takes a request over the network, and brokers before 3.0 can't tell the largest timestamp.
        Number::LastStable | Number::MaxTimestamp if partition.partition.read_cost().is_far() => {
            return Ok(false);
        }
        Number::LastStable if !partition.knows_transactions() => {
            for segment in partition.segments()?.iter() {
                cost = cost.saturating_add(segment.stored_len()?);
            }
        }
        Number::MaxTimestamp => {
            for segment in partition.segments()?.iter() {
                cost = cost.saturating_add(partition.times_cost(segment));
            }
        }
        _ => {}
    }
    Ok(cost <= most)
}

/// Returns the current value of an offset; `None` if it doesn't exist.
fn current_value(call: &Call<'_>, key: &PartitionKey, number: Number) -> Result<Option<Offset>, FsError> {
    let snapshot = call.partition(key)?;
    Ok(match number {
        Number::Earliest => Some(snapshot.start()?),
        Number::Latest if key.isolation == Isolation::ReadUncommitted => Some(snapshot.end()?),
        Number::HighWatermark => snapshot.partition.replicated_end(),
        Number::Latest | Number::LastStable => Some(snapshot.last_stable()?),
        Number::MaxTimestamp if is_known_empty(&snapshot)? => None,
        Number::MaxTimestamp => call.snapshot(key)?.first_largest()?,
        Number::Epoch(epoch) => snapshot.end_of_epoch(epoch)?,
        Number::Exactly(offset) => Some(offset),
    })
}

/// Whether the source reports that a partition has no records.
fn is_known_empty(snapshot: &Snapshot) -> Result<bool, FsError> {
    Ok(snapshot.partition.known_end() == Some(snapshot.start()?))
}

/// Parses `epoch-7`.
fn epoch(name: &str) -> Option<Number> {
    let digits = name.strip_prefix("epoch-")?;
    let is_plain =
        digits.bytes().all(|byte| byte.is_ascii_digit()) && (digits == "0" || !digits.starts_with('0'));
    digits.parse().ok().filter(|_| is_plain).map(|epoch| Number::Epoch(LeaderEpoch(epoch)))
}

/// Returns the absolute offset; `None` if there are fewer records before or after it.
pub(crate) fn offset_of(snapshot: &Snapshot, place: OffsetExpr) -> Result<Option<Offset>, FsError> {
    offset_in_log(snapshot, place, ALL_OFFSETS.end)
}

/// Like [`offset_of`], but `last-N` counts from `log_end`, even if the log has grown since.
pub(super) fn offset_in_log(
    snapshot: &Snapshot,
    place: OffsetExpr,
    log_end: Offset,
) -> Result<Option<Offset>, FsError> {
    let Range { start, end } = ALL_OFFSETS;
    let backwards = |found: Option<Offset>, from| (found, found.unwrap_or(start)..from);
    let (found, counted) = match place {
        OffsetExpr::At(offset) => return Ok(Some(offset)),
        OffsetExpr::FromEnd(count) => backwards(snapshot.nth_before(log_end, count)?, end),
        OffsetExpr::Before(offset, count) => backwards(snapshot.nth_before(offset, count)?, offset),
        OffsetExpr::After(offset, count) => {
            let found = snapshot.nth_at(offset.next(), count.saturating_sub(1))?;
            (found, offset.next()..found.map_or(end, Offset::next))
        }
    };
    snapshot.check_counted(counted)?;
    Ok(found)
}
