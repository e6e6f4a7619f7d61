//! `all/`: the partitions of a topic merged by time.

use std::ffi::{OsStr, OsString};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::ffi::OsStrExt;
use std::rc::Rc;
use std::sync::Arc;
use std::time::SystemTime;

use crate::fs::error::{BY_TIME, FsError};
use crate::fs::names::by_time::{no_later, part_named, parts_of, since};
use crate::fs::names::grammar::{self, HeadOrTail, RecordForm};
use crate::fs::names::key_names;
use crate::fs::names::node::{AllItem, AllKey, AllKind, AllRecords, Follow, FollowStart, Node, PartitionKey};
use crate::fs::names::tails::{AT_OPENING, ExistingTail, TailOf, TailStart};
use crate::fs::names::time_names::{ByTime, Unit};
use crate::fs::open_files::handles::Content;
use crate::fs::request::Request;
use crate::log::catalog::Tree;
use crate::log::partition::{announce, look_at_all};
use crate::log::source::on_demand::Detail;
use crate::units::{Offset, Period};
use crate::view::format::Format;
use crate::view::keys::{KeyRange, SearchedKey};
use crate::view::merged::{Merged, Share};
use crate::view::passing::{Filter, Passing};
use crate::view::snapshot::{Isolation, Snapshot};

/// A directory in `by-time`: its period, the unit of its entries, and the offset from UTC in its name.
type PeriodDirectory = (Period, Unit, Option<i32>);

impl Request<'_> {
    /// Returns the numbers of a topic's partitions, see [`numbers_of`].
    pub(in crate::fs) fn partitions_of(&self, topic: &str) -> Vec<Arc<str>> {
        numbers_of(&self.tree(), topic)
    }

    /// Returns the partitions in order, with the records that `key` shows.
    fn snapshots(&self, key: &AllKey) -> Result<Vec<Rc<Snapshot>>, FsError> {
        self.partition_keys(key)?.iter().map(|partition| self.snapshot(partition)).collect()
    }

    /// Returns the partitions in order, with all of their records.
    pub(in crate::fs) fn partitions(&self, key: &AllKey) -> Result<Vec<Rc<Snapshot>>, FsError> {
        self.partition_keys(key)?.iter().map(|partition| self.partition(partition)).collect()
    }

    fn partition_keys(&self, key: &AllKey) -> Result<Vec<PartitionKey>, FsError> {
        self.tree().check_listed(&key.topic)?;
        let labels = self.partitions_of(&key.topic);
        if labels.is_empty() {
            return Err(FsError::NotFound);
        }
        self.look_at_topic(&key.topic);
        Ok(labels.iter().map(|label| key.partition(label)).collect())
    }

    /// Returns the node for a name in `all/`.
    pub(in crate::fs) fn all_child(&self, key: &AllKey, name: &str) -> Result<Node, FsError> {
        match name {
            "by-time" => return Ok(Node::OfAll(key.clone(), AllItem::ByTime)),
            "by-key" => return Ok(Node::OfAll(key.clone(), AllItem::ByKey)),
            _ => {}
        }
        if let Some(format) = self.follow_format(name) {
            return self.all_follow(key, Follow { format, since: FollowStart::Now });
        }
        if let Some(edge) = HeadOrTail::parse(name, self.formats()) {
            return self.all_head_or_tail(key, edge);
        }
        let stems = [("log", AllKind::Log), ("tail", AllKind::Tail)];
        let found = stems
            .iter()
            .find_map(|(stem, kind)| Some((kind.clone(), grammar::format_of(name, stem, self.formats())?)));
        let (kind, format) = found.ok_or(FsError::NotFound)?;
        let partitions = self.partitions(key)?;
        let stamp = stamp(&partitions)?;
        let starts = match kind {
            AllKind::Tail => self.all_tail(key, stamp)?.starts,
            _ => starts_of(&partitions)?,
        };
        let records = AllRecords { kind, format, starts, ends: None, stamp };
        self.all_records(key, records)
    }

    /// Returns the first or last records of all partitions together. The file doesn't grow.
    fn all_head_or_tail(
        &self,
        key: &AllKey,
        HeadOrTail { is_tail, count, format }: HeadOrTail,
    ) -> Result<Node, FsError> {
        let snapshots = self.snapshots(key)?;
        let (stamp, ends) = (stamp(&snapshots)?, ends_of(&snapshots)?);
        let (starts, ends) = if is_tail {
            (last_of(&snapshots, key.isolation, stamp, &ends, count)?, ends)
        } else {
            let starts = starts_of(&snapshots)?;
            let all = range(stamp, Format::Text, starts.clone(), ends);
            (starts, merge(&snapshots, key.isolation, &all, &Filter::Everything).first(count)?)
        };
        self.all_records(key, range(stamp, format, starts, ends))
    }

    /// Returns the node of merged records. Formats of whole batches don't exist here, since batches can't be merged.
    fn all_records(&self, key: &AllKey, records: AllRecords) -> Result<Node, FsError> {
        match records.format.is_of_batches() {
            true => Err(FsError::NotFound),
            false => Ok(Node::OfAll(key.clone(), AllItem::Records(records))),
        }
    }

    fn all_follow(&self, key: &AllKey, follow: Follow) -> Result<Node, FsError> {
        match follow.format.is_of_batches() {
            true => Err(FsError::NotFound),
            false => Ok(Node::OfAll(key.clone(), AllItem::Follow(follow))),
        }
    }

    /// Returns the names in `all/`.
    pub(in crate::fs) fn all_names(&self, key: &AllKey) -> Result<Vec<(OsString, Node)>, FsError> {
        let of = |item| Node::OfAll(key.clone(), item);
        let mut names: Vec<(OsString, Node)> =
            vec![("by-time".into(), of(AllItem::ByTime)), ("by-key".into(), of(AllItem::ByKey))];
        let of_topic = self.of_topic(&key.topic);
        for stem in ["log", "tail"] {
            for format in of_topic.formats_listed.iter().filter(|format| !format.is_of_batches()) {
                let name = grammar::listed_name(stem, *format, self.formats());
                match self.all_child(key, &name) {
                    Ok(node) => names.push((name.into(), node)),
                    // Each of the other names would wait as long.
                    Err(error) if error.errno() == libc::ETIMEDOUT => return Err(error),
                    Err(_) => {}
                }
            }
        }
        Ok(names)
    }

    /// Returns the node for a name in `all/by-key`: the latest record with this key in any partition, or all of them.
    pub(in crate::fs) fn all_by_key_child(&self, key: &AllKey, name: &OsStr) -> Result<Node, FsError> {
        if name == "README.txt" {
            return Ok(Node::OfAll(key.clone(), AllItem::ByKeyReadme));
        }
        let parsed = key_names::parse(name.as_bytes(), self.formats());
        let (named, form) = parsed.ok_or(FsError::NotFound)?;
        let is_match = |key: &[u8]| named.is(key);
        let wanted = SearchedKey::new(named.hash(), &is_match);
        let labels = self.partitions_of(&key.topic);
        let snapshots = self.snapshots(key)?;
        let child = |number: usize| {
            let label = labels.get(number).ok_or(FsError::NotFound)?;
            self.by_key_child(&key.partition(label), name)
        };
        let RecordForm::Rendered(format) = form else {
            let mut latest = None;
            for (number, snapshot) in snapshots.iter().enumerate() {
                let found = snapshot.latest_of_key(wanted, |record, _| (record.timestamp, number))?;
                latest = latest.max(found);
            }
            return child(latest.map(|(_, number)| number).ok_or(FsError::NotFound)?);
        };
        let ranges = snapshots.iter().map(|snapshot| snapshot.range_of_key(wanted));
        let ranges: Vec<Option<KeyRange>> = ranges.collect::<Result<_, _>>()?;
        let mut having = ranges.iter().enumerate().filter(|(_, range)| range.is_some());
        match (having.next(), having.next()) {
            (None, _) => Err(FsError::NotFound),
            // Producers send a key to one partition only, unless the number of partitions has changed.
            (Some((number, _)), None) => child(number),
            (Some((_, first)), Some(_)) => {
                let of = first.as_ref().map(|range| range.key.clone()).ok_or(FsError::NotFound)?;
                // A partition without the key contributes an empty range.
                let edge = |edge: fn(&KeyRange) -> Offset| -> Result<Arc<[Offset]>, FsError> {
                    let both = ranges.iter().zip(&snapshots);
                    both.map(|(range, snapshot)| Ok(range.as_ref().map_or(snapshot.start()?, edge))).collect()
                };
                let starts = edge(|range| range.offsets.start)?;
                let ends = Some(edge(|range| range.offsets.end)?);
                let (kind, stamp) = (AllKind::Key(of), stamp(&snapshots)?);
                self.all_records(key, AllRecords { kind, format, starts, ends, stamp })
            }
        }
    }

    /// Returns the node for a name in `all/by-time`.
    pub(in crate::fs) fn all_by_time_child(&self, key: &AllKey, name: &str) -> Result<Node, FsError> {
        if name == "README.txt" {
            return Ok(Node::OfAll(key.clone(), AllItem::ByTimeReadme));
        }
        let clock = self.clock(&key.topic, None);
        let named =
            ByTime::parse(name, &clock, self.formats()).ok_or_else(|| FsError::bad_name(name, BY_TIME))?;
        self.all_named_time(key, named)
    }

    /// Returns the node for a name in a subdirectory of `all/by-time`.
    pub(in crate::fs) fn all_times_child(
        &self,
        key: &AllKey,
        (period, unit, utc_offset): PeriodDirectory,
        name: &str,
    ) -> Result<Node, FsError> {
        if let Some(since) = since(period)
            && let Some(format) = self.follow_format(name)
        {
            return self.all_follow(key, Follow { format, since });
        }
        let clock = self.clock(&key.topic, utc_offset);
        let named = part_named(name, period, unit, (&clock, self.formats()))?;
        self.all_named_time(key, ByTime { utc_offset: named.utc_offset.or(utc_offset), ..named })
    }

    /// Returns the file or the directory of a period up to the current ends of the logs. There are no files of single
    /// records here, since offsets are only unique within a partition.
    fn all_named_time(&self, key: &AllKey, named: ByTime) -> Result<Node, FsError> {
        let ByTime { period, unit, utc_offset, format } = named;
        let Some(format) = format else {
            return match unit {
                Unit::Records => Err(FsError::NotFound),
                _ => Ok(Node::OfAll(key.clone(), AllItem::Times { period, unit, utc_offset })),
            };
        };
        look_at_all(
            self.tree().numbered(&key.topic).map(|partition| &**partition),
            Detail::Time(period.from),
        );
        let snapshots = self.snapshots(key)?;
        let (starts, ends) = (starts_of(&snapshots)?, Some(ends_of(&snapshots)?));
        let (kind, stamp) = (AllKind::Period(period), stamp(&snapshots)?);
        self.all_records(key, AllRecords { kind, format, starts, ends, stamp })
    }

    /// Returns the days that may have records.
    pub(in crate::fs) fn all_by_time_names(&self, key: &AllKey) -> Result<Vec<(OsString, Node)>, FsError> {
        let mut names = vec![("README.txt".into(), Node::OfAll(key.clone(), AllItem::ByTimeReadme))];
        names.extend(self.all_times_names(key, (Period::ALL, Unit::Days, None))?);
        Ok(names)
    }

    /// Returns the days or hours of a period that may have records.
    pub(in crate::fs) fn all_times_names(
        &self,
        key: &AllKey,
        times: PeriodDirectory,
    ) -> Result<Vec<(OsString, Node)>, FsError> {
        let (period, unit, utc_offset) = times;
        let snapshots = self.snapshots(key)?;
        let clock = self.clock(&key.topic, utc_offset);
        let found = parts_of(period, unit, &clock, |time| {
            let times = snapshots.iter().map(|snapshot| snapshot.next_time(time));
            Ok(times.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().min())
        })?;
        let of_topic = self.of_topic(&key.topic);
        let formats = of_topic.formats_listed.iter().filter(|format| !format.is_of_batches());
        let extensions: Vec<_> = formats.map(|format| self.formats().extension(*format)).collect();
        let files = |hour: String| extensions.iter().map(move |extension| format!("{hour}.{extension}"));
        let names: Vec<String> = match unit {
            Unit::Hours => found.into_iter().flat_map(files).collect(),
            _ => found,
        };
        let node = |name: String| Ok((name.clone().into(), self.all_times_child(key, times, &name)?));
        names.into_iter().map(node).collect()
    }

    /// Returns the merged records of a file. All programs that have it open share them.
    ///
    /// # Errors
    /// [`FsError::UnknownHandle`] if the partitions have changed.
    pub fn merged(&self, key: &AllKey, records: &AllRecords) -> Result<Arc<Merged>, FsError> {
        let merged = self.shared_merge(key, records)?;
        self.add_new_partitions(&merged)?;
        Ok(merged)
    }

    /// Adds the partitions that were created after a growing file was.
    pub(in crate::fs) fn add_new_partitions(&self, merged: &Merged) -> Result<(), FsError> {
        merged.add_new_partitions(|| self.tree(), |partition| self.view_of(partition))
    }

    fn shared_merge(&self, key: &AllKey, records: &AllRecords) -> Result<Arc<Merged>, FsError> {
        let node = Node::OfAll(key.clone(), AllItem::Records(records.clone()));
        if let Some(merged) = self.contents.get(&node) {
            return Ok(merged);
        }
        // A program that has the file open relies on the order of its records.
        if let Some(Content::Merged(merged)) =
            self.open_files.handles.content_of(|handle| *handle.node == node)
        {
            return Ok(self.contents.keep(node, merged));
        }
        let partitions = self.partitions(key)?;
        if stamp(&partitions)? != records.stamp {
            return Err(FsError::UnknownHandle);
        }
        let filter = match &records.kind {
            AllKind::Log | AllKind::Tail | AllKind::Range => Filter::Everything,
            AllKind::Period(period) => Filter::Period(*period),
            AllKind::Key(key) => Filter::Key(key.clone()),
        };
        let mut found = records.clone();
        if records.starts.contains(&AT_OPENING) {
            found.starts = self.last_records(key, &partitions, records.stamp, &ends_of(&partitions)?)?;
        }
        let merged = Arc::new(merge(&partitions, key.isolation, &found, &filter));
        Ok(self.contents.keep(node, merged))
    }

    /// Where the records of a tail begin in each partition.
    fn last_records(
        &self,
        key: &AllKey,
        snapshots: &[Rc<Snapshot>],
        stamp: u64,
        ends: &Arc<[Offset]>,
    ) -> Result<Arc<[Offset]>, FsError> {
        let count = self.of_topic(&key.topic).options.tail_records;
        last_of(snapshots, key.isolation, stamp, ends, count)
    }

    /// Returns when the last of the records was written, but no later than the end of the period.
    pub(in crate::fs) fn all_time(&self, key: &AllKey, records: &AllRecords) -> Result<SystemTime, FsError> {
        let mut latest = SystemTime::UNIX_EPOCH;
        self.look_at_topic(&key.topic);
        for label in self.partitions_of(&key.topic) {
            latest = latest.max(self.written_below(&key.partition(&label), Offset(i64::MAX))?);
        }
        Ok(match records.kind {
            AllKind::Period(period) => no_later(latest, period),
            _ => latest,
        })
    }

    /// Returns where `tail` begins. That is fixed while the file is open; otherwise it is `tail_records` before the
    /// end.
    fn all_tail(&self, key: &AllKey, stamp: u64) -> Result<TailStart, FsError> {
        let snapshots = self.snapshots(key)?;
        let (log_starts, ends) = (starts_of(&snapshots)?, ends_of(&snapshots)?);
        let is_valid = |known: &ExistingTail| {
            let is_readable =
                known.begin.starts.iter().zip(log_starts.iter()).all(|(start, log)| start >= log);
            Ok(is_readable && (known.is_open || known.ends == ends))
        };
        if snapshots.iter().any(|snapshot| snapshot.partition.is_live()) {
            return Ok(TailStart { stamp, starts: snapshots.iter().map(|_| AT_OPENING).collect() });
        }
        let find = || {
            let starts = self.last_records(key, &snapshots, stamp, &ends)?;
            Ok((TailStart { stamp, starts }, ends.clone()))
        };
        self.names.tails.begin(TailOf::All(key.clone()), stamp, is_valid, find)
    }
}

/// Returns the numbers of a topic's partitions in order, without leftovers such as `0.delete`.
pub(in crate::fs) fn numbers_of(tree: &Tree, topic: &str) -> Vec<Arc<str>> {
    tree.numbered(topic).map(|partition| partition.label.as_str().into()).collect()
}

/// Returns the first offset of each partition.
fn starts_of(snapshots: &[Rc<Snapshot>]) -> Result<Arc<[Offset]>, FsError> {
    Ok(snapshots.iter().map(|snapshot| snapshot.start()).collect::<Result<_, _>>()?)
}

/// Returns the log end offset of each partition.
fn ends_of(snapshots: &[Rc<Snapshot>]) -> Result<Arc<[Offset]>, FsError> {
    Ok(snapshots.iter().map(|snapshot| snapshot.end()).collect::<Result<_, _>>()?)
}

/// Returns the offset in each partition at which the last `count` records of the topic begin.
fn last_of(
    snapshots: &[Rc<Snapshot>],
    isolation: Isolation,
    stamp: u64,
    ends: &Arc<[Offset]>,
    count: u64,
) -> Result<Arc<[Offset]>, FsError> {
    // Even if all of them are in one partition, it has no more than `count`.
    let back = -i64::try_from(count).unwrap_or(i64::MAX);
    let firsts = starts_of(snapshots)?;
    let lasts = firsts.iter().zip(ends.iter()).map(|(first, end)| end.plus(back).max(*first)..*end);
    let wants = snapshots.iter().map(|snapshot| &*snapshot.partition).zip(lasts);
    announce(wants.filter(|(_, offsets)| !offsets.is_empty()));
    let start = |snapshot: &Rc<Snapshot>| match snapshot.nth_from_end(count)? {
        Some(start) => Ok(start),
        None => snapshot.start(),
    };
    let starts = snapshots.iter().map(start).collect::<Result<_, _>>()?;
    let records = range(stamp, Format::Text, starts, ends.clone());
    Ok(merge(snapshots, isolation, &records, &Filter::Everything).last(count)?)
}

const fn range(stamp: u64, format: Format, starts: Arc<[Offset]>, ends: Arc<[Offset]>) -> AllRecords {
    AllRecords { kind: AllKind::Range, format, starts, ends: Some(ends), stamp }
}

/// Returns the records of these partitions that pass `filter`, as one file.
fn merge(partitions: &[Rc<Snapshot>], isolation: Isolation, records: &AllRecords, filter: &Filter) -> Merged {
    let AllRecords { format, ref starts, ref ends, .. } = *records;
    let share = |(number, (partition, start)): (usize, (&Rc<Snapshot>, &Offset))| {
        let end = ends.as_ref().and_then(|ends| ends.get(number).copied());
        let (view, range) = (partition.view(), *start..end.unwrap_or(Offset(i64::MAX)));
        Share::new(Passing { view: view.clone(), isolation, filter: filter.clone(), range }, format)
    };
    Merged::new(partitions.iter().zip(starts.iter()).enumerate().map(share).collect(), starts.clone())
}

/// Returns a hash of the partitions and their generations.
pub(in crate::fs) fn stamp(partitions: &[Rc<Snapshot>]) -> Result<u64, FsError> {
    let mut hasher = DefaultHasher::new();
    for snapshot in partitions {
        (&snapshot.partition.label, snapshot.generation()?).hash(&mut hasher);
    }
    Ok(hasher.finish())
}
