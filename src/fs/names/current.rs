//! Checks whether a name still stands for the same file.
//!
//! The kernel caches a name for 100 ms. If the name means another file by the time a program opens it or asks for its
//! size, the request fails with `ESTALE`. Then the kernel looks the name up again by itself, and the program gets the
//! new file. Programs that have the old file open keep it.

use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::all::stamp;
use crate::fs::names::node::{AllItem, Item, Node, Number, PartitionKey, Records, RecordsKind};
use crate::fs::names::tails::TailStart;
use crate::fs::request::Request;
use crate::log::source::on_demand::{Visit, set_caller};
use crate::units::Offset;

impl Fs {
    /// Notes that the thread `caller` reads the names of the topics, so that it may walk through all of them.
    pub(crate) fn note_root_read(&self, caller: u32) {
        set_caller(caller);
        self.request().note_visit(Visit::Root);
    }
}

impl Request<'_> {
    /// Whether a new look-up could return the same node: its segments are still the same, and its first record is not
    /// deleted.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when the partition is gone, or if it can't be listed.
    pub(in crate::fs) fn is_current(&self, node: &Node) -> Result<bool, FsError> {
        if let Some(unreadable) = node.unreadable() {
            return Ok(self.error_of(unreadable).is_unreadable());
        }
        match node {
            Node::Of(key, Item::Records(records)) => {
                Ok(self.begins_at(key, records.generation, records.start)?
                    || records.kind == RecordsKind::Tail
                        && self.keeps_tail(key, records.format, &TailStart::of_partition(records))?)
            }
            Node::Of(key, Item::Timed(timed)) => self.begins_at(key, timed.generation, timed.start),
            Node::Of(key, Item::KeyRecords(of)) => self.begins_at(key, of.generation, of.start),
            Node::Of(key, Item::Dump(dump)) => self.is_current_dump(key, dump),
            Node::OfAll(key, AllItem::Records(records)) => {
                let partitions = self.partitions(key)?;
                if stamp(&partitions)? != records.stamp {
                    return Ok(false);
                }
                for (partition, start) in partitions.iter().zip(records.starts.iter()) {
                    if *start < partition.start()? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            _ => Ok(true),
        }
    }

    /// Checks whether a restore has overwritten segments of `node` in place.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when the partition is gone, or if it can't be listed.
    pub(in crate::fs) fn check_in_place_changes(&self, node: &Node) -> Result<(), FsError> {
        let all = Offset(i64::MIN)..Offset(i64::MAX);
        let has_changed = match node {
            Node::Of(key, item) => {
                let offsets = match item {
                    Item::Record(offset, ..) => *offset..offset.next(),
                    Item::Records(Records { start, end, .. }) => *start..end.unwrap_or(all.end),
                    // The look-up of this name has checked it.
                    Item::Number(Number::Exactly(_)) => return Ok(()),
                    _ => all,
                };
                self.view(key)?.partition.check_in_place_changes(offsets)
            }
            Node::OfAll(key, _) => {
                let partitions = self.partitions(key)?;
                partitions
                    .iter()
                    .fold(false, |found, one| one.partition.check_in_place_changes(all.clone()) | found)
            }
            _ => false,
        };
        if has_changed {
            self.look_again();
        }
        Ok(())
    }

    /// Tells a live cluster what the caller does, so that a walk over directories takes few requests.
    pub(in crate::fs) fn note_visit(&self, visit: Visit<'_>) {
        self.source.on_demand().inspect(|source| source.note_visit(visit));
    }

    /// Waits for the current end of the partitions, if `node` is a file that reaches it. In an outage, listings go on with
    /// the last known end, but a reader must not take that for all records.
    ///
    /// # Errors
    /// If a live cluster doesn't answer.
    pub(in crate::fs) fn confirm_ends(&self, node: &Node) -> Result<(), FsError> {
        if node.is_dir() || self.source.on_demand().is_none() {
            return Ok(());
        }
        self.note_visit(Visit::File);
        match node {
            Node::Of(key, Item::Records(Records { end, .. })) => {
                self.view(key)?.partition.confirm_end(*end)?;
            }
            Node::Of(key, Item::Timed(timed)) => self.view(key)?.partition.confirm_end(Some(timed.end))?,
            Node::Of(key, Item::Follow(_)) => self.view(key)?.partition.confirm_end(None)?,
            Node::OfAll(key, AllItem::Records(_) | AllItem::Follow(_)) => {
                self.partitions(key)?.iter().try_for_each(|one| one.partition.confirm_end(None))?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Makes a live cluster fetch the records of `node` again if they were damaged, or may be compacted. While a program has a file of the
    /// topic open, its records stay as they are.
    pub(in crate::fs) fn forget_outdated(&self, node: &Node) {
        let topic_of = |node: &Node| match node {
            Node::Of(key, _) if !node.is_dir() => Some(key.topic.clone()),
            Node::OfAll(key, _) if !node.is_dir() => Some(key.topic.clone()),
            _ => None,
        };
        let Some(topic) = self.source.on_demand().and_then(|_| topic_of(node)) else { return };
        if self
            .open_files
            .handles
            .content_of(|handle| topic_of(&handle.node).as_ref() == Some(&topic))
            .is_some()
        {
            return;
        }
        match node {
            Node::Of(key, _) => self.view(key).iter().for_each(|view| view.partition.forget_outdated()),
            _ => self.tree().topics.get(&*topic).into_iter().flatten().for_each(|one| one.forget_outdated()),
        }
    }

    fn begins_at(&self, key: &PartitionKey, generation: u64, start: Offset) -> Result<bool, FsError> {
        let partition = self.partition(key)?;
        Ok(partition.generation()? == generation && partition.start()? <= start)
    }
}
