//! Renews the cached records of a live cluster for a program that is about to open a file, without disturbing the others.
//!
//! Dropping records gives the files of their partition new inodes, and fails the readers that still need them.

use std::cell::LazyCell;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::caller::Caller;
use crate::fs::attributes::estimates;
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::node::{AllItem, Item, Node};
use crate::fs::names::selection::NodeSelection;
use crate::fs::names::tails::begins_at_opening;
use crate::fs::open_files::handles::{Content, Handle};
use crate::log::partition::{ALL_OFFSETS, Partition};
use crate::units::printable::Printable;
use crate::units::{Offset, PartitionId};

/// Drops the records of a file, or of the files in a directory, that were damaged or may be compacted. They stay as they are while any
/// program has a file of the topic open, or is about to open one.
pub(super) fn forget_outdated(fs: &Fs, call: &Call<'_>, node: &Node) {
    let Some(topic) = node.topic().filter(|_| call.source.live().is_some()) else { return };
    let of_topic = call.of_topic(topic);
    let _one_at_a_time = of_topic.renewal.lock();
    // An `open` ends its reservation after it has added its handle.
    if fs.names.reservations.has_file_of(topic) || !open_in(fs, topic).is_empty() {
        return;
    }
    match node.partition() {
        Some(key) => call.view(key).iter().for_each(|view| view.partition.forget_outdated()),
        None => call.tree().topics.get(&**topic).into_iter().flatten().for_each(|one| one.forget_outdated()),
    }
}

/// Keeps [`forget_outdated`] from dropping the records of a file that the caller is opening.
pub(super) fn reserve_for_opening(fs: &Fs, call: &Call<'_>, caller: &Caller, node: &Node) {
    let Some(of_topic) = node.topic().map(|topic| call.of_topic(topic)) else { return };
    // A thread that has passed its check doesn't see the reservation, so this waits for it.
    let _no_drop = of_topic.renewal.lock();
    fs.names.reservations.reserve(caller, None, node.clone());
}

/// Keeps a new reader from getting cached records that the cluster would refuse now.
///
/// # Errors
/// If the cluster refuses.
pub(super) fn check_permission(call: &Call<'_>, node: &Node) -> Result<(), FsError> {
    let Some(live) = call.source.live() else { return Ok(()) };
    let shows_records = match node {
        Node::Of(_, Item::Dump(_) | Item::Suspects) => true,
        Node::Of(_, Item::ByKey) | Node::OfAll(_, AllItem::ByKey) => {
            node.topic().is_some_and(|topic| call.lists_keys(topic))
        }
        _ => !node.is_dir() && NodeSelection::of(call, node).is_some(),
    };
    if !shows_records {
        return Ok(());
    }
    let views = Vec::from_iter(call.partitions_in(node).iter().filter_map(|key| call.view(key).ok()));
    Ok(live.check_permission(&Vec::from_iter(views.iter().map(|view| &**view.partition)))?)
}

/// Makes sure that a new reader of a file can read the records that the cache has lost. The file may get another node by that.
///
/// # Errors
/// If the cluster doesn't answer.
pub(super) fn settle_lost_records(fs: &Fs, call: &Call<'_>, node: &Node) -> Result<(), FsError> {
    let Some(topic) = node.topic().filter(|_| call.source.live().is_some()) else { return Ok(()) };
    let selected = offsets_of(fs, call, node);
    let Some(live) = selected.first().and_then(|(partition, _)| partition.live()) else {
        return Ok(());
    };
    let wants = Vec::from_iter(selected.iter().map(|(partition, offsets)| (&***partition, offsets.clone())));
    let used = LazyCell::new(|| first_used_offsets(fs, call, topic));
    live.settle_lost_runs(&wants, &|info| {
        used.get(&info.name.partition).copied().unwrap_or(ALL_OFFSETS.end)
    })?;
    call.look_again();
    Ok(())
}

impl Fs {
    /// Looks a path up again for a command, if its node was outdated before the first byte. In a mount, the kernel does that.
    ///
    /// # Errors
    /// [`FsError::Renewed`] if retention has deleted records that the name stood for.
    pub(crate) fn resolve_again(&self, path: &str, outdated: &Node) -> Result<Node, FsError> {
        let offsets = offsets_of(self, &self.call(), outdated);
        let has_lost_offsets = !offsets
            .iter()
            .all(|(partition, own)| partition.log_start().is_ok_and(|start| start <= own.start));
        // These names mean whatever the log has at the moment.
        let begins_with_log = outdated.is_log() || outdated.is_table() || outdated.period().is_some();
        if has_lost_offsets && !begins_with_log {
            return Err(FsError::Renewed);
        }
        let node = self.resolve(path)?;
        if has_lost_offsets {
            let path = Printable(path);
            tracing::warn!(
                "{path}: retention has just moved the log start offset; the file is read from there"
            );
        }
        Ok(node)
    }
}

pub(super) fn is_file_of_partitions(node: &Node) -> bool {
    matches!(node, Node::Of(..) | Node::OfAll(..)) && !node.is_dir()
}

fn open_in(fs: &Fs, topic: &Arc<str>) -> Vec<Arc<Handle>> {
    fs.open_files
        .handles
        .all(|handle| is_file_of_partitions(&handle.node) && handle.node.topic() == Some(topic))
}

/// Returns the first offset that open files still need of each partition. A follower that has come to the end needs none.
fn first_used_offsets(fs: &Fs, call: &Call<'_>, topic: &Arc<str>) -> HashMap<PartitionId, Offset> {
    let is_following =
        |handle: &Handle| handle.node.is_growing() && handle.reader.has_ended.load(Ordering::Relaxed);
    let mut used = HashMap::new();
    for handle in open_in(fs, topic).iter().filter(|handle| !is_following(handle)) {
        for (partition, offsets) in offsets_of(fs, call, &handle.node) {
            let first = used.entry(partition.name.partition).or_insert(offsets.start);
            *first = offsets.start.min(*first);
        }
    }
    used
}

/// Returns the offsets that a file shows of each partition, as far as that is known without reading.
fn offsets_of(fs: &Fs, call: &Call<'_>, node: &Node) -> Vec<(Arc<Partition>, Range<Offset>)> {
    let handles = &fs.open_files.handles;
    let open_tail =
        begins_at_opening(node).then(|| handles.content_of(|handle| *handle.node == *node)).flatten();
    if let Some(places) = open_tail.as_ref().map(Content::first_places) {
        return places.into_iter().map(|place| (place.partition, place.offset..ALL_OFFSETS.end)).collect();
    }
    let selections = match node {
        Node::Of(key, Item::KeyRecords(records)) => vec![(key.clone(), records.start..records.end)],
        _ => estimates::selections(call, node).unwrap_or_default(),
    };
    selections
        .into_iter()
        .filter_map(|(key, offsets)| Some((call.view(&key).ok()?.partition.clone(), offsets)))
        .collect()
}
