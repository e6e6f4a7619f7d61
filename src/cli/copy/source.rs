//! The topic that is copied, and its partitions.

use std::sync::Arc;

use anyhow::bail;

use crate::cli::args::CopyArgs;
use crate::cli::bounds::Bound;
use crate::cli::{mount, named};
use crate::config::Config;
use crate::fs::mounted::Fs;
use crate::fs::names::time_names::Clock;
use crate::log::append::topics;
use crate::log::partition::look_at_all;
use crate::log::problem::{Problem, Severity};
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
        let source = Self { fs: mount::open(spec, config)?, topic, partition, isolation, from, to };
        source.fs.source.begin_scan();
        if source.views()?.is_empty() {
            let near = source.fs.suggest(&args.topic).map(|near| format!("; {near}")).unwrap_or_default();
            bail!("{}: the source has no such topic or partition{near}", args.topic);
        }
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
    pub(super) fn partition_count(&self) -> anyhow::Result<PartitionId> {
        let least = self.fs.views_of(&self.topic)?.last().map_or(0, |last| last.partition.name.partition + 1);
        let stated = (!self.is_live()).then(|| self.fs.cluster.now().partitions(&self.topic)).flatten();
        Ok(stated.unwrap_or(0).max(least))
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

    /// Describes the damage that reading has found so far.
    pub(super) fn damage(&self, views: &[Arc<PartitionView>]) -> Vec<String> {
        let all = views.iter().flat_map(|view| view.partition.notes().into_iter().chain(view.problems.met()));
        let shown = |Problem { file, position, len, kind, cause, .. }| {
            format!("{}, {len} bytes at position {position}: {}: {cause}", file.display(), kind.name())
        };
        all.filter(|problem| problem.kind.severity() == Severity::Problem).map(shown).collect()
    }
}
