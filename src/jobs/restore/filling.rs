//! Sends the fillers of `--keep-offsets`, and deletes them after each step.
//!
//! An offset is deleted only if a broker has confirmed it for a filler, or if a filler was read from it.

use std::collections::BTreeMap;
use std::ops::Range;

use anyhow::ensure;

use super::fillers::{Fillers, are_fillers};
use super::plan::{CREW, Plan, Restore, TopicPlan};
use crate::jobs::observer::path_of;
use crate::reader::plan::count;
use crate::units::{Offset, PartitionId, TopicPartition};
use crate::write::append::load::Load;
use crate::write::append::topic_producer::TopicProducer;

/// The most batches and bytes of a topic between two deletions. A broker takes some seconds for them.
const STEP_BATCHES: u64 = 200;
const STEP_BYTES: u64 = 12 << 20;

/// The offsets that each partition still has to use up.
type Unfilled = BTreeMap<PartitionId, Range<Offset>>;

#[derive(Debug, thiserror::Error)]
#[error("other producers have written to {}, so its last filler records are not deleted. Stop these producers, and restore into a new topic", path_of(.0))]
struct ForeignRecords(TopicPartition);

impl Restore<'_> {
    pub(super) fn fill_topics(&self, plan: &Plan) -> anyhow::Result<()> {
        let topics = Vec::from_iter(
            plan.topics.iter().filter_map(|topic| Some((topic, topic.filling.fillers.as_ref()?))),
        );
        self.observer.begin("filling", topics.iter().map(|(topic, _)| topic.filling.count).sum());
        let fill = |(topic, fillers): &(&TopicPlan, &Fillers)| match self.fill(topic, fillers) {
            Err(error) if !error.is::<ForeignRecords>() => Err(error.context(format!(
                "{} may have filler records until the same command with --resume has finished",
                topic.name
            ))),
            result => result,
        };
        CREW.each(&topics, fill, |filled| filled)
    }

    fn fill(&self, topic: &TopicPlan, fillers: &Fillers) -> anyhow::Result<()> {
        let cluster = &self.remote.cluster;
        let mut unfilled = self.unfilled(topic)?;
        let mut producer = TopicProducer::new(cluster.clone(), &topic.name);
        // The first deletion also shows that the destination allows it, before there are new fillers.
        let mut filled =
            Vec::from_iter(unfilled.iter().map(|(id, offsets)| (topic.in_destination(*id), offsets.start)));
        let mut failure = None;
        loop {
            cluster.delete_records(&std::mem::take(&mut filled))?;
            failure.map_or(Ok(()), Err)?;
            unfilled.retain(|_, offsets| !offsets.is_empty());
            if unfilled.is_empty() {
                return Ok(());
            }
            self.check_running()?;
            let stored = producer.store(next_step(&unfilled, fillers)?);
            failure = stored.error.map(anyhow::Error::from);
            for (partition, part) in stored.partitions.into_iter().filter(|(_, part)| part.records > 0) {
                let Range { start, .. } = unfilled.entry(partition).or_default();
                let name = topic.in_destination(partition);
                let sent = *start..Offset(start.0.saturating_add_unsigned(part.records));
                *start = sent.end;
                self.observer.advance(part.records);
                let is_ours = if part.is_end_assumed {
                    are_fillers(cluster, &name, sent)?
                } else {
                    part.end == Some(sent.end)
                };
                if is_ours {
                    filled.push((name, *start));
                } else {
                    failure = Some(ForeignRecords(name).into());
                }
            }
        }
    }

    /// An earlier attempt may have left fillers, also since the plan.
    fn unfilled(&self, topic: &TopicPlan) -> anyhow::Result<Unfilled> {
        let cluster = &self.remote.cluster;
        let names = Vec::from_iter(topic.filling.starts.keys().map(|id| topic.in_destination(*id)));
        let mut unfilled = Unfilled::new();
        for (name, Range { start, end }) in names.iter().zip(cluster.offset_ranges(&names)?) {
            let goal = topic.filling.starts[&name.partition];
            ensure!(
                end <= goal && are_fillers(cluster, name, start..end)?,
                "partition {} has received records since the plan",
                name.partition
            );
            unfilled.insert(name.partition, end..goal);
        }
        Ok(unfilled)
    }
}

/// The partitions share a step, so that all their leaders work.
fn next_step(unfilled: &Unfilled, fillers: &Fillers) -> std::io::Result<Load> {
    let batches = (STEP_BYTES / fillers.batch_bytes()).clamp(1, STEP_BATCHES);
    let share = (batches / unfilled.len() as u64).max(1) * fillers.per_batch();
    let chosen = unfilled.iter().take(batches as usize);
    chosen
        .map(|(partition, offsets)| Ok((*partition, fillers.batches(count(offsets).min(share))?.collect())))
        .collect()
}
