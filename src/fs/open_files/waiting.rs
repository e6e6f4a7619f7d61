//! Lets requests wait for indexes, and for measurements that read much of the source.
//!
//! These run in the background with idle I/O priority, so that a broker on the same disk isn't slowed down. They go on
//! if the caller gives up, so that the next request finds the result. Only the download for an index of keys ends then.

use std::ffi::OsStr;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::caller::Caller;
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::metrics::requests::{Requests, WaitsFor};
use crate::fs::names::grammar::README;
use crate::fs::names::inodes::Inodes;
use crate::fs::names::key_names;
use crate::fs::names::node::{AllItem, Item, Node, PartitionKey};
use crate::fs::open_files::handles::{Content, Handle};
use crate::fs::open_files::measuring::{Measurable, Measurement, Measuring};
use crate::log::retry::retry_if_overtaken;
use crate::opened::time_names::instant;
use crate::view::scope::Isolation;

/// How many bytes of the source a request may read itself.
pub(in crate::fs) const NEAR_BYTES: u64 = 16 * 1024 * 1024;
/// How often a waiting request checks whether its caller is still there.
const LOOK_FOR_CALLER: Duration = Duration::from_millis(500);

/// Lets one call wait for measurements.
pub(crate) struct Waiting<'a> {
    pub(crate) call: Call<'a>,
    pub(crate) measuring: &'a Measuring,
    pub(crate) inodes: &'a Inodes,
    pub(crate) caller: &'a Caller,
}

impl Waiting<'_> {
    /// Waits for the index or the time that is needed to look up `name`.
    pub(crate) fn before_lookup(&self, parent: u64, name: &OsStr) -> Result<(), FsError> {
        let needed = match self.call.retry_if_source_changed(|| self.needed_by_lookup(parent, name)) {
            // The look-up meets the same error, and answers with a stand-in.
            Err(error) if error.is_unreadable() => None,
            needed => needed?,
        };
        if let Some(needed) = needed {
            self.wait_for(&needed, WaitsFor::Name, None);
        }
        Ok(())
    }

    /// Waits for the index whose keys a directory lists.
    pub(crate) fn before_opendir(&self, node: &Node) -> Result<(), FsError> {
        if let Some(index) = self.needed_by_opendir(node)? {
            self.wait_for(&index, WaitsFor::Directory, None);
        }
        Ok(())
    }

    pub(crate) fn needed_by_opendir(&self, node: &Node) -> Result<Option<Arc<Measurement>>, FsError> {
        let lists_keys = matches!(node, Node::Of(_, Item::ByKey) | Node::OfAll(_, AllItem::ByKey))
            && node.topic().is_some_and(|topic| self.call.lists_keys(topic));
        if lists_keys { self.building_all(node) } else { Ok(None) }
    }

    /// Waits until a position is found that is far beyond the measured part of the file.
    pub(crate) fn before_read(&self, handle: &Handle, at: u64) -> Result<(), FsError> {
        if let Some(position) = self.needed_by_read(handle, at)? {
            self.wait_for(&position, WaitsFor::Place, None);
        }
        Ok(())
    }

    pub(crate) fn needed_by_read(
        &self,
        handle: &Handle,
        at: u64,
    ) -> Result<Option<Arc<Measurement>>, FsError> {
        let content = match &handle.content {
            // The measurement must not keep deleted segments after the file is closed.
            Content::RecordFile(record_file, _) if !record_file.is_near(at, NEAR_BYTES) => {
                Content::RecordFile(record_file.clone(), Vec::new())
            }
            Content::Filtered(filtered) if !retry_if_overtaken(|| filtered.is_near(at, NEAR_BYTES))? => {
                handle.content.clone()
            }
            Content::Merged(merged) if !merged.is_near(at, NEAR_BYTES) => handle.content.clone(),
            _ => return Ok(None),
        };
        let (id, directory) = (number(&(handle.ino, at)), self.call.data_directory_of(&handle.node));
        Ok(Some(self.measuring.begin(id, &directory, Measurable::Position(content, at))))
    }

    /// Waits until a measurement has ended. Returns false at the deadline, or if the caller is gone.
    pub(crate) fn wait_for(
        &self,
        measurement: &Measurement,
        waits_for: WaitsFor,
        deadline: Option<Instant>,
    ) -> bool {
        let _wait = Requests::of_process().waits(waits_for);
        loop {
            let count = self.call.signal.count();
            if measurement.is_done() {
                return true;
            }
            let left = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
            if left.is_some_and(|left| left.is_zero()) || !self.caller.is_waiting() {
                return false;
            }
            self.call.signal.wait_beyond(count, Some(left.unwrap_or(LOOK_FOR_CALLER).min(LOOK_FOR_CALLER)));
        }
    }

    /// Returns the measurement that looking up `name` has to wait for.
    pub(crate) fn needed_by_lookup(
        &self,
        parent: u64,
        name: &OsStr,
    ) -> Result<Option<Arc<Measurement>>, FsError> {
        let parent = self.inodes.get(parent)?;
        match &*parent {
            Node::Of(key, Item::ByKey)
                if name != README
                    && key_names::parse(name.as_encoded_bytes(), self.call.formats()).is_some() =>
            {
                self.building(key)
            }
            // With a partitioner, only the look-up knows which index it needs.
            Node::OfAll(_, AllItem::ByKey)
                if name != README && self.call.options.reading.key_partitioner.is_none() =>
            {
                self.building_all(&parent)
            }
            Node::Of(key, Item::Offsets) => self.finding_time(key, name.to_str().unwrap_or_default()),
            _ => Ok(None),
        }
    }

    fn building_all(&self, directory: &Node) -> Result<Option<Arc<Measurement>>, FsError> {
        // The indexes are built one after another, so waiting for the last one is enough.
        let partitions = self.call.partitions_in(directory);
        partitions.iter().try_fold(None, |last, key| Ok(self.building(key)?.or(last)))
    }

    fn building(&self, key: &PartitionKey) -> Result<Option<Arc<Measurement>>, FsError> {
        let view = self.call.view(key)?;
        // The look-up itself indexes a cluster, so that the partitions share their round trips.
        if view.partition.is_live() || !view.is_key_index_far()? {
            return Ok(None);
        }
        // All views of the partition share this index.
        let directory = Node::Of(
            PartitionKey {
                has_committed_suffix: false,
                isolation: Isolation::default(),
                is_decoded: false,
                is_salvaged: false,
                ..key.clone()
            },
            Item::ByKey,
        );
        Ok(Some(self.measuring.begin(
            self.inodes.number(&directory),
            &self.call.source.data_directory_of(&key.topic, Some(&key.label)),
            Measurable::Keys(view),
        )))
    }

    fn finding_time(&self, key: &PartitionKey, name: &str) -> Result<Option<Arc<Measurement>>, FsError> {
        let Some(time) = instant(name, &self.call.clock(&key.topic, None)) else { return Ok(None) };
        if self.call.snapshot(key)?.first_at_cost(time)? <= NEAR_BYTES {
            return Ok(None);
        }
        // A relative time differs at each look-up. Requests with the same name wait for the first measurement.
        let begun = number(&(key, name));
        Ok(Some(self.measuring.begin(
            begun,
            &self.call.source.data_directory_of(&key.topic, Some(&key.label)),
            Measurable::Time(self.call.view(key)?, key.isolation, time),
        )))
    }
}

/// Returns a hash that stands for an inode number.
fn number(of: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    of.hash(&mut hasher);
    hasher.finish()
}
