//! The topic that is copied, and its partitions.

use std::sync::Arc;

use anyhow::{anyhow, bail};

use crate::cli::args::CopyArgs;
use crate::cli::status::{self, COULD_NOT_RUN, Reading};
use crate::cli::{mount, named};
use crate::config::Config;
use crate::fs::gaps;
use crate::fs::mounted::Fs;
use crate::fs::names::time_names::Clock;
use crate::log::append::topics;
use crate::log::gap::Gap;
use crate::log::partition::look_at_all;
use crate::reader::bounds::Bound;
use crate::reader::plan::{self, Plan, Wanted};
use crate::units::PartitionId;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::Isolation;

/// The records to copy.
pub(super) struct Source {
    pub(super) fs: Arc<Fs>,
    pub(super) topic: String,
    /// The only partition to copy.
    pub(super) partition: Option<PartitionId>,
    pub(super) isolation: Isolation,
    pub(super) from: Option<Bound>,
    pub(super) to: Option<Bound>,
    pub(super) follows: bool,
}

impl Source {
    pub(super) fn open(spec: &str, config: &Config, args: &CopyArgs) -> anyhow::Result<Self> {
        let name = args.topic.contains('/').then(|| named::parse(&args.topic)).transpose()?;
        let (topic, partition) =
            name.map_or_else(|| (args.topic.clone(), None), |name| (name.topic, Some(name.partition)));
        let clock = Clock::now(config.options.of_topic(&topic).timezone);
        let [from, to] = Bound::parse_range([args.from.as_deref(), args.to.as_deref()], &clock)?;
        crate::cli::local_time::note_bounds(&config.options, &topic, args.from.iter().chain(&args.to));
        let isolation = config.options.chosen_for(&topic).isolation.unwrap_or(Isolation::ReadCommitted);
        let source = Self {
            fs: mount::open(spec, config)?,
            topic,
            partition,
            isolation,
            from,
            to,
            follows: args.follow,
        };
        source.fs.source.begin_scan();
        if source.views()?.is_empty() {
            let near = source.fs.suggest(&args.topic).map(|near| format!("; {near}")).unwrap_or_default();
            bail!("{}: the source has no such topic or partition{near}", args.topic);
        }
        // A copy that is refused must leave nothing in the destination.
        source.check(&source.gaps())?;
        let tree = source.fs.source.tree();
        source.views()?.iter().try_for_each(|view| source.check(tree.replica_gaps(&view.partition)))?;
        Ok(source)
    }

    /// Returns the partitions to copy, in order.
    pub(super) fn views(&self) -> anyhow::Result<Vec<Arc<PartitionView>>> {
        let mut views = self.fs.views_of(&self.topic)?;
        views.retain(|view| self.partition.is_none_or(|only| only == view.partition.name.partition));
        Ok(views)
    }

    /// Returns the partitions as they are now.
    pub(super) fn snapshots(&self, views: &[Arc<PartitionView>]) -> anyhow::Result<Vec<Snapshot>> {
        look_at_all(views.iter().map(|view| &*view.partition), self.isolation.detail());
        views.iter().map(|view| Ok(view.snapshot(self.isolation)?)).collect()
    }

    /// Returns the number of the topic's partitions. A directory may hold only some of them.
    pub(super) fn partition_count(&self) -> PartitionId {
        gaps::partition_count(&self.fs.call(), &self.topic)
    }

    /// Returns the text that tells the topic from an earlier one of its name; `None` before Kafka 2.8.
    pub(super) fn topic_id(&self) -> anyhow::Result<Option<String>> {
        let id = match self.fs.source.services().appends {
            Some(cluster) => cluster.metadata()?.topic(&self.topic).and_then(|topic| topic.id),
            None => {
                self.views()?.iter().find_map(|view| topics::topic_id(view.partition.origin.directory()?))
            }
        };
        Ok(id.map(|id| id.to_string()))
    }

    pub(super) fn is_live(&self) -> bool {
        self.fs.source.services().appends.is_some()
    }

    /// Plans each partition from its own start on.
    pub(super) fn plan(
        &self,
        starts: impl Iterator<Item = (Arc<PartitionView>, Option<Bound>)>,
    ) -> anyhow::Result<Vec<Plan>> {
        let wanted: Vec<_> = starts
            .map(|(view, from)| Wanted { view, isolation: self.isolation, from, to: self.to })
            .collect();
        let checked = |plan: Result<Plan, Gap>| {
            let plan = plan.map_err(|gap| anyhow!(gap.problem.cause))?;
            self.check(&plan.gaps).map(|()| plan)
        };
        plan::plan(&self.fs, &wanted).into_iter().map(checked).collect()
    }

    /// Returns the gaps that lie in none of the partitions.
    pub(super) fn gaps(&self) -> Vec<Gap> {
        let mut found = self.fs.source.tree().archive_gaps().to_vec();
        if self.partition.is_none() {
            let call = self.fs.call();
            found.extend(gaps::of_topic(&call, &self.topic));
            // A copy of the topic lacks them even if SOURCE names only one partition or broker.
            found.extend(gaps::absent_partitions(&call, &self.topic));
        }
        found
    }

    /// Returns the exit code that a gap gives the copy.
    pub(super) fn status_of(&self, gap: &Gap) -> u8 {
        status::of_gap(Reading::Copy(self.fs.of_topic(&self.topic).scope()), gap)
    }

    /// Fails at the first gap that a copy must not pass.
    pub(super) fn check(&self, gaps: &[Gap]) -> anyhow::Result<()> {
        gaps.iter().find(|gap| self.status_of(gap) == COULD_NOT_RUN).map_or(Ok(()), |gap| bail!("{gap}"))
    }
}
