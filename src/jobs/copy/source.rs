//! The topic that is copied, and its partitions.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use anyhow::{anyhow, bail};

use crate::jobs::descriptions::describe;
use crate::jobs::observer::path_of;
use crate::jobs::status::{self, COULD_NOT_RUN, Reading};
use crate::log::cleaner::Cleaner;
use crate::log::gap::Gap;
use crate::log::partition::look_at_all;
use crate::opened::hints;
use crate::opened::source::Opened;
use crate::opened::topic_gaps;
use crate::query::condition::Condition;
use crate::reader::bounds::{Bound, TopicBounds};
use crate::reader::plan::{self, Plan, Wanted};
use crate::units::{Offset, PartitionId, Period, Timestamp};
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::Isolation;
use crate::write::append::{now, topics};

/// The records to copy.
pub(crate) struct Source {
    pub(crate) opened: Arc<Opened>,
    pub(crate) topic: String,
    /// The only partition to copy.
    pub(crate) partition: Option<PartitionId>,
    pub(crate) isolation: Isolation,
    pub(crate) bounds: TopicBounds,
    pub(crate) condition: Arc<Condition>,
    pub(crate) follows: bool,
    /// See [`Wanted`].
    pub(crate) passes_open_transactions: bool,
    /// These ends replace `to`, so that a source which grows gives only the records of a plan.
    pub(crate) planned_ends: BTreeMap<PartitionId, Offset>,
    /// A time before any plan.
    pub(crate) opened_at: Timestamp,
    pub(crate) cleaner: OnceLock<Cleaner>,
}

impl Source {
    /// All committed records of a topic, unless the user has chosen another isolation.
    pub(crate) fn new(opened: Arc<Opened>, topic: &str, isolation: Option<Isolation>) -> Self {
        Self {
            opened,
            topic: topic.to_owned(),
            partition: None,
            isolation: isolation.unwrap_or(Isolation::ReadCommitted),
            bounds: TopicBounds::default(),
            condition: Arc::default(),
            follows: false,
            passes_open_transactions: false,
            planned_ends: BTreeMap::new(),
            opened_at: now(),
            cleaner: OnceLock::new(),
        }
    }

    /// Fails for the reasons that are known before reading. A copy that is refused must leave nothing in the destination.
    pub(crate) fn check_usable(&self) -> anyhow::Result<()> {
        let views = self.views()?;
        if views.is_empty() {
            bail!(hints::absence(&self.opened, &self.name(), "the source has no such topic or partition"));
        }
        self.check(&self.gaps())?;
        let tree = self.opened.source.tree();
        views.iter().try_for_each(|view| self.check(tree.replica_gaps(&view.partition)))
    }

    /// `orders` or `orders/3`.
    pub(crate) fn name(&self) -> String {
        self.partition.map_or_else(|| self.topic.clone(), |partition| format!("{}/{partition}", self.topic))
    }

    /// Returns the warnings that an earlier copy or a backup has left for its readers.
    pub(crate) fn remarks(&self) -> Vec<String> {
        let tree = self.opened.source.tree();
        let first = tree.numbered(&self.topic).next();
        first.and_then(|first| first.noted(|note| Some(note.remarks.clone()))).unwrap_or_default()
    }

    pub(crate) fn wanted(&self, view: Arc<PartitionView>, from: Option<Bound>) -> Wanted {
        let id = view.partition.name.partition;
        let Self { isolation, passes_open_transactions, .. } = *self;
        view.log_transactions().scan_for_job();
        if !passes_open_transactions {
            view.stop_at_cut();
        }
        let [_, typed_end] = self.bounds.of(&view.partition.name);
        let to = self.planned_ends.get(&id).copied().map(Bound::Offset).or(typed_end);
        Wanted { view, isolation, passes_open_transactions, from, to, period: None, few: None }
    }

    /// Returns the partitions to copy, in order.
    pub(crate) fn views(&self) -> anyhow::Result<Vec<Arc<PartitionView>>> {
        let mut views = self.opened.views_of(&self.topic)?;
        views.retain(|view| self.partition.is_none_or(|only| only == view.partition.name.partition));
        Ok(views)
    }

    /// Returns the partitions as they are now.
    pub(crate) fn snapshots(&self, views: &[Arc<PartitionView>]) -> anyhow::Result<Vec<Snapshot>> {
        look_at_all(views.iter().map(|view| &*view.partition), self.isolation.detail());
        views.iter().map(|view| Ok(self.wanted(view.clone(), None).snapshot()?)).collect()
    }

    /// Returns the number of the topic's partitions. A directory may hold only some of them.
    pub(crate) fn partition_count(&self) -> PartitionId {
        topic_gaps::partition_count(&self.opened, &self.opened.source.tree(), &self.topic)
    }

    /// Returns the text that tells the topic from an earlier one of its name; `None` before Kafka 2.8.
    pub(crate) fn topic_id(&self) -> anyhow::Result<Option<String>> {
        let id = match self.opened.source.brokers() {
            Some(cluster) => cluster.metadata()?.topic(&self.topic).and_then(|topic| topic.id),
            None => {
                self.views()?.iter().find_map(|view| topics::topic_id(view.partition.origin.directory()?))
            }
        };
        Ok(id.map(|id| id.to_string()))
    }

    /// Returns the time of the run that has taken the topic, if the source is a backup.
    pub(crate) fn saved_at(&self) -> Option<Timestamp> {
        let run = self.opened.source.backup()?;
        Some(run.topics.current.get(&self.topic)?.taken_by.unwrap_or(run.stamp).time_ms)
    }

    /// Returns a time up to which the next plan will have all records.
    pub(super) fn time_of_ends(&self) -> Timestamp {
        self.saved_at().unwrap_or_else(|| if self.planned_ends.is_empty() { now() } else { self.opened_at })
    }

    /// A cluster is asked at the first call.
    pub(super) fn cleaner(&self) -> Cleaner {
        *self
            .cleaner
            .get_or_init(|| describe(&self.opened, &[&self.topic]).cleaners.pop().unwrap_or_default())
    }

    pub(crate) fn is_live(&self) -> bool {
        self.opened.source.brokers().is_some()
    }

    /// Plans each partition from its own start on.
    pub(crate) fn plan(
        &self,
        starts: impl Iterator<Item = (Arc<PartitionView>, Option<Bound>)>,
    ) -> anyhow::Result<Vec<Plan>> {
        self.plan_during(None, starts)
    }

    /// Like [`Self::plan`], but selects records by their timestamps.
    pub(super) fn plan_during(
        &self,
        period: Option<Period>,
        starts: impl Iterator<Item = (Arc<PartitionView>, Option<Bound>)>,
    ) -> anyhow::Result<Vec<Plan>> {
        let wanted: Vec<_> =
            starts.map(|(view, from)| Wanted { period, ..self.wanted(view, from) }).collect();
        plan::plan(&self.opened, &wanted).into_iter().map(|plan| self.checked(plan)).collect()
    }

    /// Fails if a partition can't be read, or has a gap that a copy must not pass.
    pub(crate) fn checked(&self, plan: Result<Plan, Gap>) -> anyhow::Result<Plan> {
        let plan = plan.map_err(|gap| anyhow!(gap.problem.cause))?;
        self.check(&plan.gaps).map(|()| plan)
    }

    /// Returns the gaps that lie in none of the partitions.
    pub(crate) fn gaps(&self) -> Vec<Gap> {
        let (opened, tree) = (&self.opened, self.opened.source.tree());
        let mut found = tree.archive_gaps().to_vec();
        if let Some(partition) = self.partition {
            found.extend(topic_gaps::beside_partition(opened, &tree, &self.topic, &partition.to_string()));
        } else {
            found.extend(topic_gaps::of_topic(opened, &tree, &self.topic));
            // A copy of the topic lacks them even if SOURCE names only one partition or broker.
            found.extend(topic_gaps::absent_partitions(opened, &tree, &self.topic));
        }
        found
    }

    /// Returns the exit code that a gap gives the copy.
    pub(crate) fn status_of(&self, gap: &Gap) -> u8 {
        status::of_gap(Reading::Copy, self.opened.of_topic(&self.topic).scope(), gap)
    }

    /// Fails if the condition has judged a record without its schema. A later run may have the schema, and would choose other records.
    pub(super) fn check_decoded(&self, view: &PartitionView) -> anyhow::Result<()> {
        self.condition
            .undecoded_in(&view.renderer)
            .map_or(Ok(()), |cause| bail!("{}: {cause}", path_of(&view.partition.name)))
    }

    /// Fails at the first gap that a copy must not pass.
    pub(crate) fn check(&self, gaps: &[Gap]) -> anyhow::Result<()> {
        gaps.iter().find(|gap| self.status_of(gap) == COULD_NOT_RUN).map_or(Ok(()), |gap| bail!("{gap}"))
    }
}
