//! Remembers where each `tail` begins, for single partitions and for the merged ones of a topic.
//!
//! While a tail is open, its first record stays the same. Otherwise it moves up when the tail has become too long. Then
//! it is another file, with another inode. After a truncation or compaction, or when a partition is added, a new
//! look-up gets a new tail, and programs that have the old one open keep it.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::node::{AllItem, AllKey, AllKind, Item, Node, PartitionKey, Records, RecordsKind};
use crate::fs::open_files::handles::{Content, PinnedSegments};
use crate::fs::request::Request;
use crate::units::Offset;
use crate::view::format::Format;

/// Where a tail begins if that is found when it is opened: a look-up must not fetch records from a cluster.
pub(in crate::fs) const AT_OPENING: Offset = Offset(i64::MAX);

/// The partitions that a tail shows.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(in crate::fs) enum TailOf {
    /// A single partition.
    Partition(PartitionKey),
    /// The merged partitions of a topic.
    All(AllKey),
}

/// All tails that were looked up.
#[derive(Debug, Default)]
pub(in crate::fs) struct Tails {
    windows: Mutex<HashMap<TailOf, Vec<Window>>>,
}

/// The first records of a tail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::fs) struct TailStart {
    /// The generation of the partition, or the stamp of the merged ones.
    pub(in crate::fs) stamp: u64,
    /// The first offset in each partition.
    pub(in crate::fs) starts: Arc<[Offset]>,
}

impl TailStart {
    /// Returns where the tail of a partition begins.
    pub(in crate::fs) fn of_partition(records: &Records) -> Self {
        Self { stamp: records.generation, starts: [records.start].into() }
    }
}

/// A tail, and how many handles have it open.
#[derive(Debug)]
struct Window {
    begin: TailStart,
    /// The end offsets of the partitions when this tail was made.
    ends: Arc<[Offset]>,
    opens: u64,
}

/// An existing tail that a look-up may return.
#[derive(Debug, Clone)]
pub(in crate::fs) struct ExistingTail {
    /// The first records of the tail.
    pub(in crate::fs) begin: TailStart,
    /// The end offsets of the partitions when this tail was made.
    pub(in crate::fs) ends: Arc<[Offset]>,
    /// Whether a program has it open.
    pub(in crate::fs) is_open: bool,
}

/// Whether `node` is a tail whose start is determined when it is opened.
pub(in crate::fs) fn begins_at_opening(node: &Node) -> bool {
    match node {
        Node::Of(_, Item::Records(records)) => records.start == AT_OPENING,
        Node::OfAll(_, AllItem::Records(records)) => records.starts.contains(&AT_OPENING),
        _ => false,
    }
}

impl Request<'_> {
    /// Returns where a partition's tail begins.
    ///
    /// # Errors
    /// If the source can't be read.
    pub(in crate::fs) fn tail(&self, key: &PartitionKey) -> Result<TailStart, FsError> {
        let count = self.of_topic(&key.topic).options.tail_records;
        let partition = self.partition(key)?;
        let (log_start, stamp) = (partition.start()?, partition.generation()?);
        if partition.partition.is_live() {
            return Ok(TailStart { stamp, starts: [AT_OPENING].into() });
        }
        let is_valid = |existing: &ExistingTail| {
            let start = existing.begin.starts.first().copied().unwrap_or(log_start);
            if existing.is_open {
                return Ok(start >= log_start || self.keeps_tail(key, &existing.begin)?);
            }
            if start < log_start {
                return Ok(false);
            }
            let twice = self.snapshot(key)?.nth_from_end(count.saturating_mul(2).saturating_add(1))?;
            Ok(twice.is_none_or(|twice| twice < start))
        };
        let find = || {
            let start = self.snapshot(key)?.nth_from_end(count)?.unwrap_or(log_start);
            Ok((TailStart { stamp, starts: [start].into() }, Arc::default()))
        };
        self.names.tails.begin(TailOf::Partition(key.clone()), stamp, is_valid, find)
    }

    /// Returns true if an open handle of this tail still holds the segments that the broker has deleted, so that all of its records
    /// are readable. Returns false after the log was truncated, or replaced by a new topic of the same name.
    pub(in crate::fs) fn keeps_tail(&self, key: &PartitionKey, begin: &TailStart) -> Result<bool, FsError> {
        let Some(pinned) = self.pinned_tail(key, begin) else { return Ok(false) };
        let partition = self.partition(key)?;
        let (generation, log_start) = (partition.generation()?, partition.start()?);
        Ok(generation == begin.stamp
            && pinned.last().is_some_and(|(last, _)| log_start <= last.next_segment_offset()))
    }

    /// Returns the segments that an open handle of this tail keeps readable.
    pub(in crate::fs) fn pinned_tail(&self, key: &PartitionKey, begin: &TailStart) -> Option<PinnedSegments> {
        let start = *begin.starts.first()?;
        let searched = (TailOf::Partition(key.clone()), begin.clone());
        if start == AT_OPENING {
            return None;
        }
        let begins_there =
            |pinned: &PinnedSegments| pinned.first().is_some_and(|(first, _)| first.min_offset() <= start);
        let held = self.open_files.handles.content_of(|handle| {
            matches!(&handle.content, Content::RecordFile(_, pinned) if begins_there(pinned))
                && tail_of_node(&handle.node).as_ref() == Some(&searched)
        })?;
        match held {
            Content::RecordFile(_, pinned) => Some(pinned),
            _ => None,
        }
    }
}

impl Fs {
    /// Returns a file that ends like the log `node` and has at least its last lines. Opening it doesn't measure the records before them.
    /// `None` if `node` is no log, or its format may show a record without a line of its own.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn with_last_lines(&self, node: &Node, lines: u64) -> Result<Option<Node>, FsError> {
        let Node::Of(key, Item::Records(log)) = node else { return Ok(None) };
        let has_lines = matches!(log.format, Format::Text | Format::Jsonl | Format::Tsv);
        if log.kind != RecordsKind::Log || !has_lines {
            return Ok(None);
        }
        let start = self.request().snapshot(key)?.nth_from_end(lines.max(1))?;
        let tail =
            |start| Node::Of(key.clone(), Item::Records(Records { kind: RecordsKind::Tail, start, ..*log }));
        Ok(start.map(tail))
    }
}

/// Returns the tail that `node` shows; `None` if it is no tail.
fn tail_of_node(node: &Node) -> Option<(TailOf, TailStart)> {
    match node {
        Node::Of(key, Item::Records(records)) if records.kind == RecordsKind::Tail => {
            Some((TailOf::Partition(key.clone()), TailStart::of_partition(records)))
        }
        Node::OfAll(key, AllItem::Records(records)) if records.kind == AllKind::Tail => {
            let begin = TailStart { stamp: records.stamp, starts: records.starts.clone() };
            Some((TailOf::All(key.clone()), begin))
        }
        _ => None,
    }
}

impl Tails {
    /// Returns where the tail of `of` begins. An existing tail is used if `is_valid` accepts it. Otherwise `find` makes a
    /// new one, and returns where it begins and the end offsets of the partitions.
    ///
    /// # Errors
    /// Any error of `is_valid` or `find`.
    pub(in crate::fs) fn begin(
        &self,
        of: TailOf,
        stamp: u64,
        is_valid: impl Fn(&ExistingTail) -> Result<bool, FsError>,
        find: impl FnOnce() -> Result<(TailStart, Arc<[Offset]>), FsError>,
    ) -> Result<TailStart, FsError> {
        let existing = self.existing(&of, stamp);
        for existing in &existing {
            if is_valid(existing)? {
                return Ok(existing.begin.clone());
            }
        }
        let (begin, ends) = find()?;
        let mut all = self.windows.lock();
        let windows = all.entry(of).or_default();
        // Another thread may have made a new tail meanwhile, which is then used.
        let is_new = |newest: &&Window| existing.iter().all(|existing| existing.begin != newest.begin);
        if let Some(newest) = windows.last().filter(|newest| newest.begin.stamp == stamp).filter(is_new) {
            return Ok(newest.begin.clone());
        }
        windows.retain(|window| window.opens > 0 && window.begin != begin);
        windows.push(Window { begin: begin.clone(), ends, opens: 0 });
        Ok(begin)
    }

    /// Returns the tails with this stamp: the newest open one, then the newest of all.
    fn existing(&self, of: &TailOf, stamp: u64) -> Vec<ExistingTail> {
        let all = self.windows.lock();
        let windows = || all.get(of).into_iter().flatten().rev().filter(|w| w.begin.stamp == stamp);
        let existing = |window: &Window| {
            let (begin, ends) = (window.begin.clone(), window.ends.clone());
            ExistingTail { begin, ends, is_open: window.opens > 0 }
        };
        let open = windows().find(|window| window.opens > 0);
        open.into_iter().chain(windows().next().filter(|newest| newest.opens == 0)).map(existing).collect()
    }

    /// Counts an open handle, which fixes where the tail begins.
    pub(in crate::fs) fn opened(&self, node: &Node) {
        let Some((of, begin)) = &tail_of_node(node) else { return };
        let mut all = self.windows.lock();
        let windows = all.entry(of.clone()).or_default();
        match windows.iter_mut().rev().find(|window| window.begin == *begin) {
            Some(window) => window.opens += 1,
            // The tail moved up between the look-up and the opening.
            None => windows.insert(0, Window { begin: begin.clone(), ends: Arc::default(), opens: 1 }),
        }
    }

    /// Counts a closed handle.
    pub(in crate::fs) fn released(&self, node: &Node) {
        let Some((of, begin)) = &tail_of_node(node) else { return };
        let mut all = self.windows.lock();
        let Some(windows) = all.get_mut(of) else { return };
        if let Some(window) = windows.iter_mut().rev().find(|window| window.begin == *begin) {
            window.opens = window.opens.saturating_sub(1);
        }
        // Older tails stay only while they are open.
        let newest = windows.pop();
        windows.retain(|window| window.opens > 0);
        windows.extend(newest);
    }

    /// Drops the tails of deleted partitions and topics.
    pub(in crate::fs) fn retain(&self, is_there: impl Fn(&str, Option<&str>) -> bool) {
        self.windows.lock().retain(|of, _| match of {
            TailOf::Partition(key) => is_there(&key.topic, Some(&key.label)),
            TailOf::All(key) => is_there(&key.topic, None),
        });
    }
}
