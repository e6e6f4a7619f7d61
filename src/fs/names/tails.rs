//! Remembers where each `tail` begins, for single partitions and for the merged ones of a topic.
//!
//! While a tail is open, its first record stays the same. Otherwise it moves up when the tail has become too long. Then
//! it is another file, with another inode. After a truncation or compaction, a new look-up gets a new tail, and
//! programs that have the old one open keep it.
//!
//! The same happens when a partition is added, and when retention deletes the first records of an open tail, unless the
//! handle keeps their segments. `tail -F` would print the new file from its start. So a program that can read on in the old
//! tail sees the new one under the old inode number, and stays with the one that it has open.
//!
//! The tail of a remote source finds its first record only when it is opened, so its node has no real start.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::caller::ThreadId;
use crate::fs::call::Call;
use crate::fs::error::FsError;

use crate::catalog::Tree;
use crate::fs::names::node::{
    AT_OPENING, AllItem, AllKey, AllKind, Item, Node, OPENING_STARTS, PartitionKey, Records, RecordsKind,
    is_at_opening,
};
use crate::fs::open_files::handles::{Content, Handle, Handles, PinnedSegments};
use crate::units::Offset;
use crate::view::files::place::LogChange;
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::{CHEAP_BYTES, Effort};

/// The partitions that a tail shows.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum TailOf {
    /// A single partition.
    Partition(PartitionKey),
    /// The merged partitions of a topic.
    All(AllKey),
}

/// All tails that were looked up.
#[derive(Debug, Default)]
pub(crate) struct Tails {
    windows: Mutex<HashMap<TailOf, Vec<Window>>>,
}

/// The first records of a tail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TailStart {
    /// The generation of the partition, or the stamp of the merged ones.
    pub(crate) stamp: u64,
    /// The first offset in each partition.
    pub(crate) starts: Arc<[Offset]>,
}

impl TailStart {
    /// Returns where the tail of a partition begins.
    pub(crate) fn of_partition(records: &Records) -> Self {
        Self { stamp: records.generation, starts: [records.start].into() }
    }
}

/// A tail, and how many handles have it open.
#[derive(Debug, Clone)]
pub(crate) struct Window {
    pub(crate) begin: TailStart,
    /// The end offsets of the partitions when this tail was made.
    pub(crate) ends: Arc<[Offset]>,
    pub(crate) opens: u64,
}

/// Whether `node` is a tail whose start is determined when it is opened.
pub(crate) fn begins_at_opening(node: &Node) -> bool {
    match node {
        Node::Of(_, Item::Records(records)) => records.begins_at_opening(),
        Node::OfAll(_, AllItem::Records(records)) => records.begins_at_opening(),
        _ => false,
    }
}

/// Returns true if an open handle of this tail in this format still holds the segments that the broker has deleted, so that all of its records
/// are readable. Returns false after the log was truncated, or replaced by a new topic of the same name.
pub(super) fn keeps_tail(
    call: &Call<'_>,
    handles: &Handles,
    key: &PartitionKey,
    format: Format,
    begin: &TailStart,
) -> Result<bool, FsError> {
    let Some(pinned) = pinned_tail(handles, key, format, begin) else { return Ok(false) };
    let partition = call.partition(key)?;
    let (generation, log_start) = (partition.generation()?, partition.start()?);
    let is_continued = pinned.last().is_some_and(|(last, _)| log_start <= last.next_segment_offset());
    let lacks_outcomes = |snapshot: &Snapshot| {
        snapshot.transactions().is_some_and(|known| pinned.iter().any(|(one, _)| known.has_missed(one.uid)))
    };
    Ok(generation == begin.stamp && is_continued && !lacks_outcomes(&*call.snapshot(key)?))
}

/// Returns the segments that an open handle of this tail keeps readable.
pub(crate) fn pinned_tail(
    handles: &Handles,
    key: &PartitionKey,
    format: Format,
    begin: &TailStart,
) -> Option<PinnedSegments> {
    let start = *begin.starts.first()?;
    let searched = (TailOf::Partition(key.clone()), begin.clone());
    if is_at_opening(start) {
        return None;
    }
    let begins_there =
        |pinned: &PinnedSegments| pinned.first().is_some_and(|(first, _)| first.min_offset() <= start);
    let held = handles.content_of(|handle| {
        matches!(&handle.content, Content::RecordFile(_, pinned) if begins_there(pinned))
            && handle.node.format() == Some(format)
            && tail_of_node(&handle.node).as_ref() == Some(&searched)
    })?;
    match held {
        Content::RecordFile(_, pinned) => Some(pinned),
        _ => None,
    }
}

/// Whether programs have a tail open that began at its opening, and whose first records retention has deleted since.
pub(super) fn has_expired(handles: &Handles, node: &Node) -> Result<bool, FsError> {
    let open = begins_at_opening(node).then(|| handles.content_of(|handle| *handle.node == *node)).flatten();
    for place in open.iter().flat_map(Content::first_places) {
        if place.offset < place.partition.log_start()? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns `node`, or the next tail of its name if it [has expired](has_expired).
pub(super) fn unexpired(handles: &Handles, mut node: Node) -> Result<Node, FsError> {
    for number in 1..OPENING_STARTS {
        if !has_expired(handles, &node)? {
            break;
        }
        let start = AT_OPENING.plus(-number);
        match &mut node {
            Node::Of(_, Item::Records(records)) => records.start = start,
            Node::OfAll(_, AllItem::Records(records)) => {
                records.starts = vec![start; records.starts.len()].into();
            }
            _ => break,
        }
    }
    Ok(node)
}

/// Whether an open tail can be read on. At most, partitions were added, and retention or compaction has removed records that the tail
/// knows.
fn goes_on(call: &Call<'_>, handle: &Handle) -> bool {
    let check = || {
        let is_continuous = call.change_at(&handle.content.first_places())? != LogChange::Rewritten;
        Ok(is_continuous && handle.content.size(Effort::Bytes(CHEAP_BYTES)).map(|_| true)?)
    };
    call.retry_if_source_changed(check).unwrap_or(false)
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
    pub(crate) fn begin(
        &self,
        of: TailOf,
        stamp: u64,
        is_valid: impl Fn(&Window) -> Result<bool, FsError>,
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
    fn existing(&self, of: &TailOf, stamp: u64) -> Vec<Window> {
        let all = self.windows.lock();
        let windows = || all.get(of).into_iter().flatten().rev().filter(|w| w.begin.stamp == stamp);

        let open = windows().find(|window| window.opens > 0);
        open.into_iter().chain(windows().next().filter(|newest| newest.opens == 0)).cloned().collect()
    }

    /// Counts an open handle, which fixes where the tail begins.
    pub(crate) fn opened(&self, node: &Node) {
        let Some((of, begin)) = &tail_of_node(node) else { return };
        let mut all = self.windows.lock();
        let windows = all.entry(of.clone()).or_default();
        let begins_no_earlier = |newest: &Window| {
            newest.begin.starts.iter().zip(&*begin.starts).all(|(newest, own)| newest >= own)
        };
        let is_long_enough = windows.last().is_some_and(begins_no_earlier);
        match windows.iter_mut().rev().find(|window| window.begin == *begin) {
            Some(window) => window.opens += 1,
            // The tail moved up between the look-up and the opening.
            None if is_long_enough => {
                windows.insert(0, Window { begin: begin.clone(), ends: Arc::default(), opens: 1 });
            }
            // `tail -F` goes on at its own offset, which would leave other programs too few records.
            None => {}
        }
    }

    /// Counts a closed handle.
    pub(crate) fn released(&self, node: &Node) {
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
    pub(crate) fn forget_gone(&self, tree: &Tree) {
        self.windows.lock().retain(|of, _| match of {
            TailOf::Partition(key) => tree.partition(&key.topic, &key.label).is_some(),
            TailOf::All(key) => tree.topics.contains_key(&*key.topic),
        });
    }

    /// Returns where a partition's tail begins.
    pub(super) fn start_of(
        &self,
        call: &Call<'_>,
        handles: &Handles,
        key: &PartitionKey,
        format: Format,
    ) -> Result<Offset, FsError> {
        let count = call.of_topic(&key.topic).options.tail_records;
        let partition = call.partition(key)?;
        let (log_start, stamp) = (partition.start()?, partition.generation()?);
        if partition.partition.read_cost().is_far() {
            return Ok(AT_OPENING);
        }
        let is_valid = |existing: &Window| {
            let start = existing.begin.starts.first().copied().unwrap_or(log_start);
            if existing.opens > 0 {
                return Ok(start >= log_start || keeps_tail(call, handles, key, format, &existing.begin)?);
            }
            if start < log_start {
                return Ok(false);
            }
            let twice = call.snapshot(key)?.nth_from_end(count.saturating_mul(2).saturating_add(1))?;
            Ok(twice.is_none_or(|twice| twice < start))
        };
        let find = || {
            let start = call.snapshot(key)?.nth_from_end(count)?.unwrap_or(log_start);
            Ok((TailStart { stamp, starts: [start].into() }, Arc::default()))
        };
        let begin = self.begin(TailOf::Partition(key.clone()), stamp, is_valid, find)?;
        Ok(begin.starts.first().copied().unwrap_or(Offset(0)))
    }
}

/// Returns the inodes of the tails with the same name as `node` that the process of `thread` has opened and can read on.
/// The first one was opened first.
pub(crate) fn followed(call: &Call<'_>, handles: &Handles, thread: ThreadId, node: &Node) -> Vec<u64> {
    let Some((of, _)) = tail_of_node(node).filter(|_| thread.is_known()) else { return Vec::new() };
    let has_same_name = |handle: &Handle| {
        handle.node.partition() == node.partition()
            && handle.node.format() == node.format()
            && tail_of_node(&handle.node).is_some_and(|(other, _)| other == of)
    };
    let own =
        handles.all(has_same_name).into_iter().filter(|handle| thread.is_same_process(handle.opener.thread));
    own.filter(|handle| goes_on(call, handle)).map(|handle| handle.ino).collect()
}

/// Whether `node` is the `tail` of a partition or a topic.
pub(crate) fn is_tail(node: &Node) -> bool {
    tail_of_node(node).is_some()
}
