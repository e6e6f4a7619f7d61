//! Finds log end offsets and topic names, which the records of groups don't contain.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

use crate::catalog::Tree;
use crate::catalog::coordinators;
use crate::catalog::coordinators::state_topic::copies;
use crate::format::uuid::Uuid;
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::log::gap::Gap;
use crate::log::metadata::ClusterConfigs;
use crate::log::partition::{Partition, look_at_all};
use crate::log::quick_summary::QuickSummary;
use crate::log::source::live::Detail;
use crate::opened::topic_gaps;
use crate::units::{Offset, PartitionId};
use crate::view::reports::coordinators::lag::LogEnds;
use crate::view::scope::OnDamage;
use crate::write::append::topics::topic_id;

/// Caches the results for all groups of one request.
pub(super) struct LookUps<'a> {
    call: &'a Call<'a>,
    tree: &'a Tree,
    cluster: Option<Arc<ClusterConfigs>>,
    topics: RefCell<HashMap<String, BTreeMap<PartitionId, Arc<Partition>>>>,
    ends: RefCell<HashMap<(String, PartitionId), LogEnds>>,
    names: OnceCell<HashMap<Uuid, String>>,
    /// The gaps that make an end offset doubtful, each with its topic.
    gaps: RefCell<Vec<(String, Gap)>>,
}

impl<'a> LookUps<'a> {
    pub(super) fn new(call: &'a Call<'a>, tree: &'a Tree, cluster: Option<Arc<ClusterConfigs>>) -> Self {
        let (topics, ends, names) = (RefCell::default(), RefCell::default(), OnceCell::new());
        Self { call, tree, cluster, topics, ends, names, gaps: RefCell::default() }
    }

    /// Adds offsets that are known already.
    pub(super) fn with_ends(self, known: coordinators::LogEnds) -> Self {
        let ends = |range: Option<Range<Offset>>| LogEnds {
            start: range.as_ref().map(|range| range.start.0),
            end: range.map(|range| range.end.0),
        };
        self.ends.borrow_mut().extend(known.into_iter().map(|(place, range)| (place, ends(range))));
        self
    }

    /// Returns the start and end offsets of a partition's log.
    pub(super) fn ends(&self, topic: &str, partition: PartitionId) -> LogEnds {
        let place = (topic.to_owned(), partition);
        if let Some(ends) = self.ends.borrow().get(&place) {
            return *ends;
        }
        let found =
            self.partition(topic, partition).map_or_else(LogEnds::default, |copy| self.read_ends(&copy));
        self.ends.borrow_mut().insert(place, found);
        found
    }

    fn partition(&self, topic: &str, partition: PartitionId) -> Option<Arc<Partition>> {
        let mut topics = self.topics.borrow_mut();
        let partitions = topics.entry(topic.to_owned()).or_insert_with(|| {
            let copies = copies(self.tree, topic);
            look_at_all(
                copies.values().map(|copy| &**copy).filter(|copy| copy.has_far_files()),
                Detail::Offsets,
            );
            copies
        });
        partitions.get(&partition).cloned()
    }

    fn read_ends(&self, partition: &Partition) -> LogEnds {
        let of_topic = self.call.of_topic(&partition.name.topic);
        let (scope, is_strict) = (of_topic.scope(), of_topic.options.on_damage == OnDamage::Error);
        let Ok(summary) = QuickSummary::of(partition) else { return LogEnds::default() };
        let lost = summary.log_end.and_then(|_| partition.lost_end().ok()?);
        // For a log without any record, the unknown end says enough.
        let named = lost.iter().filter(|_| is_strict || summary.bytes != Some(0));
        let doubts = self.tree.replica_gaps(partition).iter().filter(|gap| gap.is_fault()).chain(named);
        self.gaps.borrow_mut().extend(doubts.map(|gap| (partition.name.topic.clone(), gap.clone())));
        if lost.is_some() {
            return LogEnds::default();
        }
        let limit = scope.limit(partition);
        LogEnds { start: Some(summary.log_start.0), end: summary.log_end.map(|end| end.min(limit).0) }
    }

    /// Obeys `on_damage` for the end offsets that were looked up.
    pub(super) fn check_gaps(&self) -> Result<(), FsError> {
        Ok(self
            .gaps
            .take()
            .into_iter()
            .try_for_each(|(topic, gap)| topic_gaps::obey(self.call.opened, &topic, vec![gap]))?)
    }

    /// Finds the name of a topic by its id, in `partition.metadata` or the cluster's metadata.
    pub(super) fn topic_name(&self, id: Uuid) -> Option<String> {
        let by_id = || {
            let topics = self.tree.topics.iter();
            let with_id = topics.filter_map(|(name, partitions)| {
                Some((topic_id(partitions.first()?.origin.path())?, name.clone()))
            });
            with_id.collect()
        };
        let known = self.names.get_or_init(by_id).get(&id).cloned();
        known.or_else(|| self.cluster.as_ref()?.topic_name(id).map(str::to_owned))
    }
}
