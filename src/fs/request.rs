//! The state of one request of the kernel.
//!
//! A request needs the topics, and often the same partition several times. Each is listed only once, when it is first
//! needed.

use std::cell::RefCell;
use std::collections::HashMap;
use std::ops::Deref;
use std::rc::Rc;
use std::sync::Arc;

use crate::fs::error::{FsError, retry_if_transactions_changed};
use crate::fs::mounted::Fs;
use crate::fs::names::node::PartitionKey;
use crate::log::catalog::Tree;
use crate::log::partition::{Partition, look_at_all};
use crate::log::source::on_demand::Detail;
use crate::view::partition_view::PartitionView;
use crate::view::snapshot::{Isolation, Snapshot};

/// How many snapshots a request keeps, unless they are of the topic that it reads as a whole. Each one keeps the segments
/// of its partition in memory.
const MOST_SNAPSHOTS: usize = 64;

/// A request. It sees the source as it was when each part was first needed.
#[derive(Debug)]
pub struct Request<'a> {
    fs: &'a Fs,
    tree: RefCell<Option<Arc<Tree>>>,
    snapshots: RefCell<HashMap<PartitionKey, Rc<Snapshot>>>,
    /// The topic of which the request needs all partitions.
    whole_topic: RefCell<Option<Arc<str>>>,
}

impl Deref for Request<'_> {
    type Target = Fs;

    fn deref(&self) -> &Fs {
        self.fs
    }
}

impl Fs {
    /// Begins a request, which lists the source again.
    pub fn request(&self) -> Request<'_> {
        Request {
            fs: self,
            tree: RefCell::default(),
            snapshots: RefCell::default(),
            whole_topic: RefCell::default(),
        }
    }
}

impl Request<'_> {
    /// Returns the topics and partitions.
    pub(super) fn tree(&self) -> Arc<Tree> {
        self.tree.borrow_mut().get_or_insert_with(|| self.source.tree()).clone()
    }

    /// Returns the lasting state of a partition.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when the partition is gone.
    pub(super) fn view(&self, key: &PartitionKey) -> Result<Arc<PartitionView>, FsError> {
        self.views.get(&self.options, &self.tree(), key)
    }

    /// Like [`Self::view`], for a partition of [`Self::tree`].
    pub(super) fn view_of(&self, partition: &Partition) -> Result<Arc<PartitionView>, FsError> {
        let (topic, label) = (partition.name.topic.as_str().into(), partition.label.as_str().into());
        self.view(&PartitionKey { topic, label, isolation: Isolation::default() })
    }

    /// Prepares a loop over all partitions of a topic: a cluster is asked for their offsets in one round trip.
    pub(super) fn look_at_topic(&self, topic: &Arc<str>) {
        if self.whole_topic.replace(Some(topic.clone())).as_ref() != Some(topic) {
            look_at_all(self.tree().numbered(topic).map(|partition| &**partition), Detail::Offsets);
        }
    }

    /// Returns a partition with the records that `key` shows. Under `read_committed` the first request scans the log
    /// for transactions.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when the partition is gone, or if its log can't be read.
    pub(super) fn snapshot(&self, key: &PartitionKey) -> Result<Rc<Snapshot>, FsError> {
        if let Some(known) = self.known(key, key.isolation) {
            return Ok(known);
        }
        let all = self.partition(key)?;
        match key.isolation {
            Isolation::ReadUncommitted => Ok(all),
            isolation => Ok(self.keep(key, all.with_isolation(isolation)?)),
        }
    }

    /// Returns a partition with all of its records. It is for values that don't depend on transactions, such as
    /// segments and the first offset.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when the partition is gone.
    pub(super) fn partition(&self, key: &PartitionKey) -> Result<Rc<Snapshot>, FsError> {
        match self.known(key, Isolation::ReadUncommitted) {
            Some(known) => Ok(known),
            None => Ok(self.keep(key, Snapshot::new(self.view(key)?))),
        }
    }

    fn known(&self, key: &PartitionKey, isolation: Isolation) -> Option<Rc<Snapshot>> {
        self.snapshots.borrow().get(&PartitionKey { isolation, ..key.clone() }).cloned()
    }

    fn keep(&self, key: &PartitionKey, snapshot: Snapshot) -> Rc<Snapshot> {
        let (snapshot, mut snapshots) = (Rc::new(snapshot), self.snapshots.borrow_mut());
        if snapshots.len() < MOST_SNAPSHOTS || self.whole_topic.borrow().as_ref() == Some(&key.topic) {
            snapshots
                .insert(PartitionKey { isolation: snapshot.isolation(), ..key.clone() }, snapshot.clone());
        }
        snapshot
    }

    /// Drops what the request has listed, so that it lists the source again.
    pub(super) fn look_again(&self) {
        self.tree.take();
        self.snapshots.take();
        self.whole_topic.take();
    }

    /// Calls `work`, and again with new snapshots if transactions have ended or segments were replaced meanwhile.
    pub(super) fn retry_if_source_changed<T>(
        &self,
        mut work: impl FnMut() -> Result<T, FsError>,
    ) -> Result<T, FsError> {
        /// A node whose records are gone fails each time, so the number is small.
        const RETRIES: usize = 3;
        let failed = |error| {
            // A search that a broker's cleaner has overtaken doesn't prove that a record is absent.
            let is_doubtful = matches!(error, FsError::NotFound)
                && self.snapshots.borrow().values().any(|snapshot| snapshot.has_lost_segments());
            self.look_again();
            if is_doubtful { FsError::UnknownHandle } else { error }
        };
        let mut attempt = || retry_if_transactions_changed(|| work().map_err(failed));
        for _ in 0..RETRIES {
            match attempt() {
                Err(error) if error.errno() == libc::ESTALE => {}
                done => return done,
            }
        }
        attempt()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::fs::options::Options;
    use crate::log::files::TIME_GRAIN;

    fn add_segment(partition: &Path, base: i64) {
        std::fs::write(partition.join(format!("{base:020}.log")), "").unwrap();
        // A change that follows too soon may not alter the directory's modification time.
        std::thread::sleep(2 * TIME_GRAIN);
    }

    #[test]
    fn a_request_sees_one_state_of_the_source_until_it_meets_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let partition = directory.path().join("t-0");
        std::fs::create_dir(&partition).unwrap();
        add_segment(&partition, 0);
        let fs = Fs::open(directory.path().to_str().unwrap(), Options::default(), String::new()).unwrap();
        let key = PartitionKey { topic: "t".into(), label: "0".into(), isolation: Isolation::default() };
        let request = fs.request();
        let segments = |request: &Request<'_>| request.partition(&key).unwrap().segments().unwrap().len();
        assert_eq!(segments(&request), 1);
        add_segment(&partition, 9);
        std::fs::create_dir(directory.path().join("new-0")).unwrap();
        assert_eq!(segments(&request), 1);
        assert!(!request.tree().topics.contains_key("new"));
        assert_eq!(segments(&fs.request()), 2, "the next request looks anew");
        assert!(request.retry_if_source_changed(|| Err::<(), _>(FsError::UnknownHandle)).is_err());
        assert_eq!(segments(&request), 2);
        assert!(request.tree().topics.contains_key("new"));
    }
}
