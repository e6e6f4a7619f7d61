//! One piece of work, as a line of JSON. The process that reads it fails if the records are not those that were planned.

use std::sync::Arc;

use anyhow::{Context as _, ensure};
use serde::{Deserialize, Serialize};

use crate::archive::excerpt::Excerpt;
use crate::catalog::Catalog;
use crate::catalog::excerpts::SchemaFiles;
use crate::config::Config;
use crate::decode::LatestIds;
use crate::jobs::continuity::{source_identity, topic_id};
use crate::jobs::observer::path_of;
use crate::log::transactions::{Aborted, TransactionOutcomes};
use crate::opened::source::Opened;
use crate::reader::opening;
use crate::reader::plan::Plan;
use crate::units::{LeaderEpoch, Offset, PartitionId, Period, ProducerId, TopicPartition};
use crate::view::records::partition_view::PartitionView;
use crate::view::scope::Isolation;

const VERSION: u32 = 1;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Split {
    topicfs_split: u32,
    source: String,
    topic: String,
    partition: PartitionId,
    pub(crate) from: Offset,
    pub(crate) to: Offset,
    /// Records with other timestamps are left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::jobs) period: Option<Period>,
    /// About the stored size.
    pub(super) bytes: u64,
    pub(crate) committed: bool,
    /// The offset at which the first split of the partition begins.
    pub(in crate::jobs) first: Offset,
    /// Empty for a live cluster, whose reader finds the aborted transactions itself.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) aborted: Vec<Aborted>,
    /// Whether `aborted` was taken from transaction indexes, so that the reader has to check it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(in crate::jobs) is_indexed: bool,
    /// The producer and the first offset of each transaction that began in an earlier split, and whose marker this one has to check.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) open: Vec<(ProducerId, Offset)>,
    /// Whether the user was told that a live topic is compacted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_compacted: bool,
    /// `None` for a cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) files: Option<Excerpt>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) schemas: Option<SchemaFiles>,
    /// The versions that `reader_schema` has meant for the plan. All splits are read with them.
    #[serde(default, skip_serializing_if = "LatestIds::is_empty")]
    pub(super) latest_ids: LatestIds,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) topic_id: Option<String>,
    /// The leader epoch of the partition's last planned batch. A reader asks the broker where it ends, to notice a truncation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) leader_epoch: Option<i32>,
}

#[derive(Deserialize)]
struct Versioned {
    topicfs_split: u32,
}

impl Split {
    /// Whether the reader has to warn if it meets compacted offsets.
    pub(in crate::jobs) const fn awaits_compaction(&self) -> bool {
        self.files.is_none() && !self.is_compacted
    }

    /// Returns a split with all planned offsets, and without their place.
    pub(super) fn of(opened: &Opened, source: String, plan: &Plan) -> Self {
        let TopicPartition { topic, partition } = plan.snapshot.partition.name.clone();
        Self {
            topicfs_split: VERSION,
            source,
            committed: opened.of_topic(&topic).options.isolation == Isolation::ReadCommitted,
            topic,
            partition,
            from: plan.offsets.start,
            to: plan.offsets.end,
            period: plan.period,
            bytes: 0,
            first: plan.offsets.start,
            aborted: Vec::new(),
            is_indexed: false,
            open: Vec::new(),
            is_compacted: false,
            files: None,
            schemas: None,
            latest_ids: LatestIds::new(),
            topic_id: None,
            leader_epoch: None,
        }
    }

    pub(crate) fn parse(line: &str) -> anyhow::Result<Self> {
        let expected = "expected one line of `topicfs splits`";
        let Versioned { topicfs_split } = serde_json::from_str(line).context(expected)?;
        ensure!(
            topicfs_split == VERSION,
            "the line comes from another release of topicfs; plan the splits again"
        );
        let split: Self = serde_json::from_str(line).context(expected)?;
        ensure!(Offset(0) <= split.from && split.from < split.to, "{expected}: it has no offsets");
        Ok(split)
    }

    /// Returns the path of the file whose records the split has a part of.
    pub(crate) fn path(&self) -> String {
        format!("{}/log", path_of(&self.name()))
    }

    /// Opens SOURCE without the cache. Of files, it has only those of the split.
    pub(crate) fn open(&self, source: &str, config: &Config) -> anyhow::Result<Opened> {
        let opened = match &self.files {
            Some(files) => opening::open_excerpt(config, |options, access| {
                let excerpt = (self.name(), files.clone());
                Catalog::of_excerpt(source, excerpt, self.schemas.clone(), options.of_source(), access)
            })?,
            None => opening::open_uncached(source, config)?,
        };
        let named = source_identity(&opened);
        ensure!(named == self.source, "the split was planned for {}, not for {named}", self.source);
        ensure!(
            self.committed || opened.of_topic(&self.topic).options.isolation == Isolation::ReadUncommitted,
            "the split was planned with isolation=read_uncommitted, so it doesn't know the transactions"
        );
        if self.committed && self.files.is_some() {
            let outcomes =
                Arc::new(TransactionOutcomes::all_ended().with_aborted(self.aborted.iter().copied()));
            opened.views_of(&self.topic)?.iter().for_each(|view| view.assume_transactions(outcomes.clone()));
        }
        opened.of_topic(&self.topic).schemas.adopt_latest_ids(&self.latest_ids);
        Ok(opened)
    }

    /// Fails unless a plan has the split's records. Files report their changes when they are opened.
    pub(in crate::jobs) fn check(&self, opened: &Opened, plan: &Plan) -> anyhow::Result<()> {
        let name = path_of(&self.name());
        let Self { from, to, .. } = *self;
        let partition = &plan.snapshot.partition;
        ensure!(
            self.topic_id.is_none() || self.topic_id == topic_id(opened, partition),
            "{name}: the topic was deleted and created again since the split was planned"
        );
        ensure!(
            plan.offsets.start <= from,
            "{name}: the offsets {from}..{} were deleted since the split was planned",
            plan.offsets.start.min(to)
        );
        ensure!(
            plan.offsets.end >= to && self.end_of_epoch(&plan.snapshot)?.is_none_or(|end| end >= to),
            "{name}: the log was truncated below offset {to} since the split was planned"
        );
        Ok(())
    }

    /// A broker ends an epoch where it truncates the log (KIP-320).
    fn end_of_epoch(&self, view: &PartitionView) -> anyhow::Result<Option<Offset>> {
        let Some(epoch) = self.leader_epoch else { return Ok(None) };
        Ok(view.partition.known_end_of_epoch(LeaderEpoch(epoch))?.flatten())
    }

    fn name(&self) -> TopicPartition {
        TopicPartition { topic: self.topic.clone(), partition: self.partition }
    }
}
