//! `--shard`: chooses the topics of one process. All shards must see the same sizes, so the source has to be a fixed run.

use anyhow::{Context as _, ensure};

use super::plan::{Restore, Step};
use crate::jobs::shard::Shard;
use crate::units::TopicPartition;

impl Restore<'_> {
    /// Returns those of the topics that this process restores.
    pub(super) fn share_of<'b>(&self, mut names: Vec<&'b str>) -> anyhow::Result<Vec<&'b str>> {
        let Some(shard) = self.request.shard else { return Ok(names) };
        let run = self
            .source
            .source
            .backup()
            .context("--shard needs the run of a backup as SOURCE, as in BACKUP/run-42")?;
        ensure!(
            run.is_named_by_number(),
            "--shard needs a fixed run, so that all shards divide the same topics. Name it without as_of, as in the SOURCE {}",
            run.runs.address_of(run.stamp.number)
        );
        self.leave_out_schemas(&mut names)?;
        let bytes_of = |name: &str| -> u64 {
            let partitions = run.topics.current.get(name).into_iter().flat_map(|topic| topic.logs.keys());
            let segments = partitions.flat_map(|partition| {
                run.segments(&TopicPartition { topic: name.to_owned(), partition: *partition })
            });
            segments.map(|segment| segment.saved.bytes).sum()
        };
        let own = shard.topics(names.iter().map(|name| (*name, bytes_of(name))).collect());
        if own.is_empty() {
            self.observer
                .warn(format!("shard {shard} has no topic, since there are more shards than topics"));
        }
        Ok(Vec::from_iter(own))
    }

    /// Each shard compares its schema ids with the destination's. So the registry's topic can't be loaded beside them.
    fn leave_out_schemas(&self, names: &mut Vec<&str>) -> anyhow::Result<()> {
        let name = self.source.options.schemas_topic.as_str();
        let Some(index) = names.iter().position(|topic| *topic == name && self.new_name(name) == name) else {
            return Ok(());
        };
        ensure!(
            self.present_places.registry.is_some() || self.remote.cluster.metadata()?.topic(name).is_some(),
            "the destination needs the schemas before the shards begin. Restore the topic {name} alone and without --shard, or add --exclude {name}"
        );
        self.observer.warn(format!("{name} is left out, since the destination has a registry or that topic"));
        names.remove(index);
        Ok(())
    }
}

/// Returns the step that comes before all that concerns the applications.
pub(super) fn waiting_step(shard: Shard) -> Step {
    Step::Needed(format!(
        "This is only shard {shard}. Keep the applications stopped until all {} shards have exited with 0, and their steps are done",
        shard.count
    ))
}
