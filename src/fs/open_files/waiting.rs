//! Lets requests wait for indexes, and for measurements that read much of the source.
//!
//! These run in the background with idle I/O priority, so that a broker on the same disk isn't slowed down. They go on
//! if the caller gives up, so that the next request finds the result.

use std::ffi::OsStr;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::fs::error::{FsError, retry_if_transactions_changed};
use crate::fs::metrics::requests::{Requests, WaitsFor};
use crate::fs::mounted::{Fs, IsWanted};
use crate::fs::names::by_key::README;
use crate::fs::names::key_names;
use crate::fs::names::node::{AllItem, AllKey, Item, Node, PartitionKey};
use crate::fs::names::time_names::instant;
use crate::fs::open_files::handles::{Content, Handle};
use crate::fs::open_files::measuring::{Measurable, Measurement};
use crate::fs::request::Request;
use crate::view::snapshot::Isolation;

/// How many bytes of the source a request may read itself.
const NEAR_BYTES: u64 = 16 * 1024 * 1024;
/// How often a waiting request checks whether its caller is still there.
const LOOK_FOR_CALLER: Duration = Duration::from_millis(500);

impl Fs {
    /// Waits for the index or the time that is needed to look up `name`.
    ///
    /// # Errors
    /// If the partition can't be listed.
    pub fn wait_before_lookup(
        &self,
        parent: u64,
        name: &OsStr,
        is_wanted: IsWanted<'_>,
    ) -> Result<(), FsError> {
        let request = self.request();
        let needed = match request.retry_if_source_changed(|| request.needed_by_lookup(parent, name)) {
            // The look-up meets the same error, and answers with a stand-in.
            Err(error) if error.is_unreadable() => None,
            needed => needed?,
        };
        if let Some(needed) = needed {
            self.wait_for_measurement(&needed, WaitsFor::Name, None, is_wanted);
        }
        Ok(())
    }

    /// Waits for the index whose keys a directory lists.
    ///
    /// # Errors
    /// If the partition can't be listed.
    pub fn wait_before_opendir(&self, ino: u64, is_wanted: IsWanted<'_>) -> Result<(), FsError> {
        let (request, node) = (self.request(), self.names.inodes.get(ino)?);
        let index = match &*node {
            Node::Of(key, Item::ByKey) if request.lists_keys(&key.topic) => request.building(key)?,
            Node::OfAll(key, AllItem::ByKey) if request.lists_keys(&key.topic) => {
                request.building_all(key)?
            }
            _ => None,
        };
        if let Some(index) = index {
            self.wait_for_measurement(&index, WaitsFor::Directory, None, is_wanted);
        }
        Ok(())
    }

    /// Waits until a position is found that is far beyond the measured part of the file.
    pub(in crate::fs) fn wait_before_read(
        &self,
        handle: &Handle,
        at: u64,
        is_wanted: IsWanted<'_>,
    ) -> Result<(), FsError> {
        let content = match &handle.content {
            // The measurement must not keep deleted segments after the file is closed.
            Content::RecordFile(record_file, _) if !record_file.is_near(at, NEAR_BYTES) => {
                Content::RecordFile(record_file.clone(), Vec::new())
            }
            Content::Filtered(filtered)
                if !retry_if_transactions_changed(|| Ok(filtered.is_near(at, NEAR_BYTES)?))? =>
            {
                handle.content.clone()
            }
            Content::Merged(merged) if !merged.is_near(at, NEAR_BYTES) => handle.content.clone(),
            _ => return Ok(()),
        };
        let (id, directory) = (number(&(handle.ino, at)), self.data_directory_of(handle.ino));
        let found = self.open_files.measuring.begin(id, &directory, Measurable::Position(content, at));
        self.wait_for_measurement(&found, WaitsFor::Place, None, is_wanted);
        Ok(())
    }

    /// Waits until a measurement has ended. Returns false at the deadline, or if the caller is gone.
    pub(in crate::fs) fn wait_for_measurement(
        &self,
        measurement: &Measurement,
        waits_for: WaitsFor,
        deadline: Option<Instant>,
        is_wanted: IsWanted<'_>,
    ) -> bool {
        let _wait = Requests::of_process().waits(waits_for);
        loop {
            let count = self.signal.count();
            if measurement.is_done() {
                return true;
            }
            let left = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
            if left.is_some_and(|left| left.is_zero()) || !is_wanted() {
                return false;
            }
            self.signal.wait_beyond(count, Some(left.unwrap_or(LOOK_FOR_CALLER).min(LOOK_FOR_CALLER)));
        }
    }
}

impl Request<'_> {
    /// Returns the measurement that looking up `name` has to wait for.
    fn needed_by_lookup(&self, parent: u64, name: &OsStr) -> Result<Option<Arc<Measurement>>, FsError> {
        let parent = self.names.inodes.get(parent)?;
        match &*parent {
            Node::Of(key, Item::ByKey)
                if name != README && key_names::parse(name.as_encoded_bytes(), self.formats()).is_some() =>
            {
                self.building(key)
            }
            Node::OfAll(key, AllItem::ByKey) if name != README => self.building_all(key),
            Node::Of(key, Item::Offsets) => self.finding_time(key, name.to_str().unwrap_or_default()),
            _ => Ok(None),
        }
    }

    fn building_all(&self, key: &AllKey) -> Result<Option<Arc<Measurement>>, FsError> {
        // The indexes are built one after another, so waiting for the last one is enough.
        let mut last = None;
        for label in self.partitions_of(&key.topic) {
            last = self.building(&key.partition(&label))?.or(last);
        }
        Ok(last)
    }

    fn building(&self, key: &PartitionKey) -> Result<Option<Arc<Measurement>>, FsError> {
        let view = self.view(key)?;
        if !view.is_key_index_far()? {
            return Ok(None);
        }
        // Both isolation levels share this index.
        let directory =
            Node::Of(PartitionKey { isolation: Isolation::default(), ..key.clone() }, Item::ByKey);
        Ok(Some(self.open_files.measuring.begin(
            self.names.inodes.number(&directory),
            &self.source.data_directory_of(&key.topic, Some(&key.label)),
            Measurable::Keys(view),
        )))
    }

    fn finding_time(&self, key: &PartitionKey, name: &str) -> Result<Option<Arc<Measurement>>, FsError> {
        let Some(time) = instant(name, &self.clock(&key.topic, None)) else { return Ok(None) };
        if self.snapshot(key)?.first_at_cost(time)? <= NEAR_BYTES {
            return Ok(None);
        }
        // A relative time differs at each look-up. Requests with the same name wait for the first measurement.
        let begun = number(&(key, name));
        Ok(Some(self.open_files.measuring.begin(
            begun,
            &self.source.data_directory_of(&key.topic, Some(&key.label)),
            Measurable::Time(self.view(key)?, key.isolation, time),
        )))
    }
}

/// Returns a hash that stands for an inode number.
fn number(of: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    of.hash(&mut hasher);
    hasher.finish()
}
