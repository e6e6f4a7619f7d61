//! The topic that is copied: its partitions, and the offsets that `--from` and `--to` mean in each.

use std::sync::Arc;

use anyhow::{anyhow, bail};

use crate::cli::args::CopyArgs;
use crate::cli::{mount, named};
use crate::config::Config;
use crate::fs::mounted::Fs;
use crate::fs::names::time_names::{Clock, instant};
use crate::log::append::topics;
use crate::log::partition::look_at_all;
use crate::log::problem::{Problem, Severity};
use crate::log::source::on_demand::Detail;
use crate::units::{Offset, PartitionId, Timestamp};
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

/// An end of the range to copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Bound {
    Offset(Offset),
    Time(Timestamp),
    Latest,
}

impl Source {
    pub(super) fn open(spec: &str, config: &Config, args: &CopyArgs) -> anyhow::Result<Self> {
        let name = args.topic.contains('/').then(|| named::parse(&args.topic)).transpose()?;
        let (topic, partition) =
            name.map_or_else(|| (args.topic.clone(), None), |name| (name.topic, Some(name.partition)));
        let clock = Clock::now(config.options.of_topic(&topic).timezone);
        let [from, to] = [("--from", &args.from), ("--to", &args.to)].map(|(flag, text)| {
            let expected = |text| anyhow!("{flag} {text}: expected an offset, or a time such as 2026-11-28T10:05, last-1h or @1795391861");
            text.as_deref().map(|text| Bound::parse(text, &clock).ok_or_else(|| expected(text))).transpose()
        });
        let (from, to) = (from?, to?);
        match (from, to) {
            (Some(Bound::Offset(Offset(from))), Some(Bound::Offset(Offset(to))))
            | (Some(Bound::Time(Timestamp(from))), Some(Bound::Time(Timestamp(to))))
                if from > to =>
            {
                bail!("--from lies behind --to")
            }
            _ => {}
        }
        let isolation = config.options.chosen_for(&topic).isolation.unwrap_or(Isolation::ReadCommitted);
        let source = Self { fs: mount::open(spec, config)?, topic, partition, isolation, from, to };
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
        look_at_all(views.iter().map(|view| &*view.partition), Detail::Offsets);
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

impl Bound {
    fn parse(text: &str, clock: &Clock) -> Option<Self> {
        match text {
            "earliest" => Some(Self::Offset(Offset(0))),
            "latest" => Some(Self::Latest),
            _ if text.bytes().all(|byte| byte.is_ascii_digit()) => {
                text.parse().ok().map(Offset).map(Self::Offset)
            }
            _ => instant(text.strip_prefix('@').unwrap_or(text), clock).map(Self::Time),
        }
    }

    /// Returns the offset in each partition. A time means the first record at or after it, as for a consumer.
    pub(super) fn offsets(self, snapshots: &[Snapshot]) -> anyhow::Result<Vec<Offset>> {
        if let Self::Time(time) = self {
            look_at_all(snapshots.iter().map(|snapshot| &*snapshot.partition), Detail::Time(time));
        }
        let offset = |snapshot: &Snapshot| match self {
            Self::Offset(offset) => Ok(offset),
            Self::Time(time) => snapshot.first_at(time)?.map_or_else(|| snapshot.end(), Ok),
            Self::Latest => snapshot.end(),
        };
        Ok(snapshots.iter().map(offset).collect::<Result<_, _>>()?)
    }
}
