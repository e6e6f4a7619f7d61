//! The state of one call of `Fs`, which serves one request of the kernel.
//!
//! A request needs the topics, and often the same partition several times. Each is listed only once, when it is first
//! needed.

use std::cell::RefCell;
use std::collections::HashMap;
use std::ops::Deref;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::SystemTime;

use jiff::tz::Offset as UtcOffset;

use crate::decode::TopicSchemas;
use crate::format::names;
use crate::fs::error::FsError;
use crate::fs::names::grammar;
use crate::fs::names::node::{AllKey, Node, PartitionKey};
use crate::log::retry::retry_if_changed;
use crate::opened::options::Listing;
use crate::opened::time_names::Clock;

use crate::catalog::Tree;
use crate::log::partition::{ALL_OFFSETS, Partition, look_at_all};
use crate::log::source::live::{Detail, Visit};
use crate::opened::source::Opened;
use crate::units::Offset;
use crate::view::files::place::{LogChange, PlaceInLog};
use crate::view::formats::format::{Format, Formats};
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::{Isolation, Scope};

/// How many snapshots a request keeps, unless they are of the topic that it reads as a whole. Each one keeps the segments
/// of its partition in memory.
const MOST_SNAPSHOTS: usize = 64;

/// A call of `Fs`. It sees the source as it was when each partition was first needed. It has only the parts of the mount
/// that read the source; functions that need other parts take them as arguments.
#[derive(Debug)]
pub(crate) struct Call<'a> {
    pub(crate) opened: &'a Opened,
    /// When the mount began.
    pub(super) started: SystemTime,
    pub(super) is_writable: bool,
    pub(super) listed: Listed,
}

/// The topics and partitions that a call has listed.
#[derive(Debug, Default)]
pub(super) struct Listed {
    tree: RefCell<Option<Arc<Tree>>>,
    snapshots: RefCell<HashMap<PartitionKey, Rc<Snapshot>>>,
    /// The topic of which the request needs all partitions.
    whole_topic: RefCell<Option<Arc<str>>>,
}

impl Deref for Call<'_> {
    type Target = Opened;

    fn deref(&self) -> &Opened {
        self.opened
    }
}

impl Call<'_> {
    /// Begins another call, which lists the source again.
    pub(super) fn anew(&self) -> Self {
        Self { listed: Listed::default(), ..*self }
    }

    /// Returns the formats. Their extensions are valid in names.
    pub(super) fn formats(&self) -> &Formats {
        &self.options.formats
    }

    /// Returns the topics and partitions.
    pub(crate) fn tree(&self) -> Arc<Tree> {
        self.listed.tree.borrow_mut().get_or_insert_with(|| self.list()).clone()
    }

    /// Returns the lasting state of a partition.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when the partition is gone.
    pub(super) fn view(&self, key: &PartitionKey) -> Result<Arc<PartitionView>, FsError> {
        let view = self.views.get(&self.options, &self.tree(), (key.topic.clone(), key.label.clone()))?;
        Ok(if key.is_salvaged { view.salvaged() } else { view })
    }

    /// Returns the scope of a node's records.
    pub(super) fn scope_of(&self, node: &Node) -> Scope {
        let scope = self.of_topic(node.topic().map_or("", |topic| topic)).scope();
        if node.is_salvaged() { scope.salvaged() } else { scope }
    }

    /// Like [`Self::view`], for a partition of [`Self::tree`].
    pub(super) fn view_of(&self, partition: &Partition) -> Result<Arc<PartitionView>, FsError> {
        Ok(self.view_in(&self.tree(), partition)?)
    }

    /// Prepares a loop over all partitions of a topic: a cluster is asked for their offsets in one round trip.
    pub(super) fn look_at_topic(&self, topic: &Arc<str>) {
        if self.listed.whole_topic.replace(Some(topic.clone())).as_ref() != Some(topic) {
            // `stat` comes here too, and must read nothing of a bucket.
            let tree = self.tree();
            let partitions = tree.numbered(topic).filter(|partition| !partition.has_far_files());
            look_at_all(partitions.map(|partition| &**partition), Detail::Offsets);
        }
    }

    /// Returns a partition with the records that `key` shows.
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
            None => {
                let view = self.view(key)?;
                view.log_transactions().notice_resumption(&view.partition)?;
                Ok(self.keep(key, Snapshot::new(view)))
            }
        }
    }

    /// Returns the partitions whose records a node shows.
    pub(super) fn partitions_in(&self, node: &Node) -> Vec<PartitionKey> {
        match node {
            Node::OfAll(key, _) => {
                self.partitions_of(&key.topic).iter().map(|label| key.partition(label)).collect()
            }
            _ => node.partition().cloned().into_iter().collect(),
        }
    }

    fn known(&self, key: &PartitionKey, isolation: Isolation) -> Option<Rc<Snapshot>> {
        self.listed.snapshots.borrow().get(&PartitionKey { isolation, ..key.clone() }).cloned()
    }

    fn keep(&self, key: &PartitionKey, snapshot: Snapshot) -> Rc<Snapshot> {
        let (snapshot, mut snapshots) = (Rc::new(snapshot), self.listed.snapshots.borrow_mut());
        if snapshots.len() < MOST_SNAPSHOTS || self.listed.whole_topic.borrow().as_ref() == Some(&key.topic) {
            snapshots
                .insert(PartitionKey { isolation: snapshot.isolation(), ..key.clone() }, snapshot.clone());
        }
        snapshot
    }

    /// Drops what the request has listed, so that it lists the source again.
    pub(super) fn look_again(&self) {
        self.listed.tree.take();
        self.listed.snapshots.take();
        self.listed.whole_topic.take();
    }

    /// Calls `work`, and again with new snapshots if transactions have ended or segments were replaced meanwhile.
    pub(super) fn retry_if_source_changed<T>(
        &self,
        mut work: impl FnMut() -> Result<T, FsError>,
    ) -> Result<T, FsError> {
        let failed = |error: FsError| {
            // A search that a broker's cleaner has overtaken doesn't prove that a record is absent.
            let is_doubtful = matches!(error, FsError::NotFound)
                && self.listed.snapshots.borrow().values().any(|snapshot| snapshot.has_lost_segments());
            if error.is_outdated() {
                self.settle_changed_partitions();
            }
            self.look_again();
            if is_doubtful { FsError::Renewed } else { error }
        };
        retry_if_changed(|| work().map_err(failed))
    }

    /// An attempt may have failed at cached records that were lost and then compacted. The next one must not fail at the next such run.
    fn settle_changed_partitions(&self) {
        let snapshots = Vec::from_iter(self.listed.snapshots.borrow().values().cloned());
        for snapshot in snapshots {
            if let Some(live) = snapshot.partition.live()
                && snapshot.generation().is_ok_and(|then| {
                    snapshot.partition.untouched_since(then).is_ok_and(|from| from > Offset(0))
                })
            {
                // The next attempt meets an outage itself.
                let _ = live.settle_lost_runs(&[(&snapshot.partition, ALL_OFFSETS)], &|_| Offset(0));
            }
        }
    }

    /// Returns the schemas of a topic.
    pub(super) fn schemas_of(&self, topic: &str) -> Arc<TopicSchemas> {
        // The listing finds the registry's topic.
        self.tree();
        self.of_topic(topic).schemas.clone()
    }

    /// Returns which records of transactions a topic shows, unless the path says otherwise.
    pub(super) fn isolation_of(&self, topic: &str) -> Isolation {
        self.of_topic(topic).options.isolation
    }

    pub(super) fn data_directory_of(&self, node: &Node) -> Option<Arc<Path>> {
        match node {
            Node::Topic(topic) => self.source.data_directory_of(topic, None),
            // Readers of a dead topic must not take the threads that serve the root.
            Node::All(key) | Node::OfAll(key, _) => self.source.data_directory_of_all(&key.topic),
            Node::Schemas(topic) | Node::Schema(topic, _) | Node::TopicReadme(topic) => {
                self.source.data_directory_of_all(topic)
            }
            node => {
                let key = node.partition()?;
                self.source.data_directory_of(&key.topic, Some(&key.label))
            }
        }
    }

    /// Returns the current time in the time zone of a topic's names, or with the offset from UTC in a name.
    pub(super) fn clock(&self, topic: &str, utc_offset: Option<i32>) -> Clock {
        let fixed = utc_offset.and_then(|seconds| UtcOffset::from_seconds(seconds).ok());
        let configured = || self.of_topic(topic).options.timezone.clone();
        Clock::now(fixed.map_or_else(configured, UtcOffset::to_time_zone))
    }

    /// Parses `log` or `tail` in any format. Returns the first of `kinds` for `log`, and the second for `tail`.
    pub(super) fn growing_format<T>(&self, name: &str, kinds: [T; 2]) -> Option<(T, Format)> {
        let mut stems = ["log", "tail"].into_iter().zip(kinds);
        stems.find_map(|(stem, kind)| Some((kind, grammar::format_of(name, stem, self.formats())?)))
    }

    /// Returns the format of `follow` or `follow.EXTENSION`.
    pub(super) fn follow_format(&self, name: &str) -> Option<Format> {
        grammar::format_of(name, "follow", self.formats())
    }

    /// Whether `by-key` lists the keys of a topic.
    pub(super) fn lists_keys(&self, topic: &str) -> bool {
        self.of_topic(topic).options.by_key_listed
    }

    /// Whether `by-time` lists days. In a bucket that reads a range of the log for each, so it takes `listing=full`.
    pub(super) fn lists_days(&self, topic: &str) -> bool {
        !self.source.has_far_files() || self.of_topic(topic).options.listing == Listing::Full
    }

    /// Whether a partition has append files.
    pub(super) fn is_appendable(&self, key: &PartitionKey) -> bool {
        self.is_topic_appendable(&key.topic) && key.label.bytes().all(|byte| byte.is_ascii_digit())
    }

    /// Whether a topic has append files.
    pub(super) fn is_topic_appendable(&self, topic: &str) -> bool {
        self.is_writable && !names::INTERNAL_TOPICS.contains(&topic)
    }

    /// Returns the numbers of a topic's partitions in order, without leftovers such as `0.delete`.
    pub(super) fn partitions_of(&self, topic: &str) -> Vec<Arc<str>> {
        self.tree().numbered(topic).map(|partition| partition.label.as_str().into()).collect()
    }

    /// Returns the partitions in order, with the records that `key` shows.
    pub(super) fn snapshots(&self, key: &AllKey) -> Result<Vec<Rc<Snapshot>>, FsError> {
        let keys = self.partition_keys(key)?;
        // The first scan of a log for transactions takes long. The cleaner would outdate the snapshots of the other logs meanwhile.
        for partition in keys.iter().filter(|_| key.isolation == Isolation::ReadCommitted) {
            let view = self.view(partition)?;
            if !view.partition.read_cost().is_far() && !view.knows_transactions() {
                view.snapshot(key.isolation)?;
            }
        }
        keys.iter().map(|partition| self.snapshot(partition)).collect()
    }

    /// Returns the partitions in order, with all of their records.
    pub(super) fn partitions(&self, key: &AllKey) -> Result<Vec<Rc<Snapshot>>, FsError> {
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

    /// Returns the worst change that the logs have had since these places were taken. A log that is gone counts as rewritten.
    pub(super) fn change_at(&self, places: &[PlaceInLog]) -> Result<LogChange, FsError> {
        let tree = self.tree();
        look_at_all(
            places
                .iter()
                .map(|place| &*place.partition)
                .filter(|one| places.len() > 1 && !one.has_far_files()),
            Detail::Offsets,
        );
        let mut worst = LogChange::Harmless;
        for place in places {
            let listed = tree.partition(&place.partition.name.topic, &place.partition.label);
            let is_listed = listed.is_some_and(|listed| Arc::ptr_eq(listed, &place.partition));
            worst = worst.max(if is_listed { place.change()? } else { LogChange::Rewritten });
        }
        Ok(worst)
    }

    /// Tells a live cluster what the caller does, so that a walk over directories takes few requests.
    pub(super) fn note_visit(&self, visit: Visit<'_>) {
        self.source.live().inspect(|source| source.note_visit(visit));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fs::mounted::Fs;
    use crate::opened::options::Options;
    use crate::storage::files::wait_until_settled;

    fn add_segment(partition: &Path, base: i64) {
        std::fs::write(partition.join(format!("{base:020}.log")), "").unwrap();
        wait_until_settled(partition);
    }

    #[test]
    fn a_request_sees_one_state_of_the_source_until_it_meets_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let partition = directory.path().join("t-0");
        std::fs::create_dir(&partition).unwrap();
        add_segment(&partition, 0);
        let fs = Fs::open(directory.path().to_str().unwrap(), Options::default(), String::new()).unwrap();
        let key = PartitionKey {
            topic: "t".into(),
            label: "0".into(),
            has_committed_suffix: false,
            isolation: Isolation::default(),
            is_decoded: false,
            is_salvaged: false,
        };
        let call = fs.call();
        let segments = |call: &Call<'_>| call.partition(&key).unwrap().segments().unwrap().len();
        assert_eq!(segments(&call), 1);
        add_segment(&partition, 9);
        std::fs::create_dir(directory.path().join("new-0")).unwrap();
        assert_eq!(segments(&call), 1);
        assert!(!call.tree().topics.contains_key("new"));
        assert_eq!(segments(&fs.call()), 2, "the next call looks anew");
        assert!(call.retry_if_source_changed(|| Err::<(), _>(FsError::Renewed)).is_err());
        assert_eq!(segments(&call), 2);
        assert!(call.tree().topics.contains_key("new"));
    }
}
