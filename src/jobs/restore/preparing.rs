//! Creates the topics, and sets their configurations before and after the load.

use std::collections::{BTreeSet, HashMap};
use std::time::Instant;

use anyhow::{anyhow, ensure};

use super::admin::{ADMIN_CREW, Admin};
use super::configs::{KEEPING, MAX_MESSAGE_BYTES, changes, listed, omitting};
use super::plan::{Plan, Restore, TopicPlan};
use super::weaker_configs::unplanned;
use crate::client::{At, Config, ErrorKind, Intent};
use crate::net::retry::Pauses;
use crate::units::PartitionId;

/// A broker serves none of the logs that it opens together until it has opened all, and that must not exceed the time limit.
const PARTITIONS_PER_WAVE: PartitionId = 250;
/// The configuration of a topic takes about 2 kB in each broker's answer.
const TOPICS_PER_CHECK: usize = 500;

impl Restore<'_> {
    /// Creates the topics, and the partitions that they lack. Returns when all have a leader.
    pub(super) fn create_topics(&self, plan: &Plan) -> anyhow::Result<()> {
        let new: Vec<_> =
            plan.topics.iter().filter(|topic| topic.target.present_partitions.is_none()).collect();
        let mut partitions = 0;
        let shares_wave = |last: &&TopicPlan, _: &&TopicPlan| {
            partitions += last.next_size(0);
            let has_room = partitions < PARTITIONS_PER_WAVE;
            partitions = if has_room { partitions } else { 0 };
            has_room
        };
        new.chunk_by(shares_wave).try_for_each(|wave| self.create_wave(wave))?;
        for topic in &plan.topics {
            let mut size = topic.target.present_partitions.unwrap_or_else(|| topic.next_size(0));
            while size < topic.description.partitions {
                size = topic.next_size(size);
                self.remote.add_partitions(&topic.name, size)?;
            }
        }
        Ok(())
    }

    fn create_wave(&self, new: &[&TopicPlan]) -> anyhow::Result<()> {
        let cluster = &self.remote.cluster;
        let wanted: Vec<_> = new.iter().map(|topic| topic.wanted(topic.target.for_loading())).collect();
        cluster
            .request_topics(&wanted, Intent::Change)
            .into_iter()
            .try_for_each(|created| created.map(drop))?;
        let mut open: Vec<_> =
            new.iter().flat_map(|topic| (0..topic.next_size(0)).map(|id| topic.in_destination(id))).collect();
        let mut deadline = Instant::now() + cluster.settings().timeout;
        let mut pauses = Pauses::new();
        // Brokers learn of a topic after the controller, and take a while to open thousands of logs.
        loop {
            let ends = cluster.offsets(&open, At::End);
            let Some(error) = ends.iter().find_map(|end| end.clone().err()) else { break };
            if ends.iter().any(Result::is_ok) {
                deadline = Instant::now() + cluster.settings().timeout;
            }
            ensure!(
                (error.is_passing() || error.kind() == ErrorKind::Gone)
                    && pauses.sleep_before(deadline, &error),
                error
            );
            open = open.into_iter().zip(ends).filter(|(_, end)| end.is_err()).map(|(name, _)| name).collect();
        }
        Ok(())
    }

    /// Sets the configurations for the load, and makes sure that the real ones can follow.
    pub(super) fn configure_topics(&self, plan: &mut Plan) -> anyhow::Result<()> {
        let admin = Admin::new(&self.remote.cluster, Intent::Change);
        let alter = |TopicPlan { name, target, .. }: &TopicPlan| {
            let changes = changes(&target.present, &target.for_loading());
            if target.present_partitions.is_none() || changes.is_empty() {
                Ok(())
            } else {
                admin.alter(name, &changes)
            }
        };
        ADMIN_CREW.each(&plan.topics, alter, |altered| altered)?;
        plan.topics.chunks(TOPICS_PER_CHECK).try_for_each(|topics| self.wait_for_configs(topics))?;
        plan.remarks.check_topics(&mut plan.topics, ADMIN_CREW, &|_, TopicPlan { name, target, filling, progress, .. }| {
            let changes = target.tightening();
            let validated = if changes.is_empty() { Ok(()) } else { self.validator.alter(name, &changes) };
            validated.map_err(|error| {
                if filling.fillers.is_some() && target.cleanup().compacts && !progress.has_records() {
                    return anyhow!("compaction can't be enabled after its filler records are deleted: {error}. Delete \
                        the empty topic, and restore it without --keep-offsets");
                }
                anyhow!(
                    "its records need {} during the load, but the destination would refuse to revert that: {error}. With {}, the topic keeps these settings",
                    listed(&target.loading),
                    omitting(name, changes.keys())
                )
            })
        });
        ensure!(
            plan.remarks.obstacles.is_empty(),
            "no record was loaded. {}",
            plan.remarks.obstacles.join(". ")
        );
        Ok(())
    }

    /// Brokers learn of a change one by one, and some services accept settings that they ignore.
    fn wait_for_configs(&self, topics: &[TopicPlan]) -> anyhow::Result<()> {
        let cluster = &self.remote.cluster;
        let by_name: HashMap<_, _> = topics.iter().map(|topic| (topic.name.as_str(), topic)).collect();
        let deadline = Instant::now() + cluster.settings().timeout;
        let mut pauses = Pauses::new();
        loop {
            let known = cluster.configs_at_each_broker(&Vec::from_iter(by_name.keys().copied()))?;
            let error =
                known.errors.iter().find(|error| error.kind() == ErrorKind::Gone || known.found.is_empty());
            let unexpected = known
                .found
                .iter()
                .find_map(|(name, configs)| unexpected(by_name.get(name.as_str())?, configs));
            let Some(cause) = unexpected.or_else(|| error.map(ToString::to_string)) else {
                let ignored = known.found.iter().filter_map(|(name, configs)| {
                    Some(unplanned(&by_name.get(name.as_str())?.target, name, configs))
                });
                BTreeSet::from_iter(ignored.flatten()).iter().for_each(|warning| self.observer.warn(warning));
                return Ok(());
            };
            ensure!(pauses.sleep_before(deadline, &cause), "no record was loaded. {cause}");
        }
    }

    /// Takes back the settings for the load. Returns the faults of the topics that keep them.
    pub(super) fn tighten_topics(&self, plan: &Plan) -> anyhow::Result<Vec<String>> {
        let admin = Admin::new(&self.remote.cluster, Intent::Change);
        let tighten = |TopicPlan { name, target, .. }: &TopicPlan| {
            let changes = Some(target.tightening()).filter(|changes| !changes.is_empty())?;
            let error = admin.alter(name, &changes).err()?;
            Some(format!(
                "the final configuration of {name}, which may still have {}: {error}; --resume tries again",
                listed(&target.loading)
            ))
        };
        let mut faults = Vec::new();
        ADMIN_CREW.each(&plan.topics, tighten, |fault| {
            faults.extend(fault);
            anyhow::Ok(())
        })?;
        Ok(faults)
    }
}

/// Describes a setting that matters for the load, and that a broker reports with another value than the plan's.
fn unexpected(TopicPlan { name: topic, target, .. }: &TopicPlan, reported: &[Config]) -> Option<String> {
    let matters = |name: &String| {
        target.loading.contains_key(name)
            || name == MAX_MESSAGE_BYTES
            || KEEPING.iter().any(|(own, _)| own == name)
    };
    reported.iter().filter(|config| matters(&config.name)).find_map(|Config { name, value, .. }| {
        let planned = target.loading.get(name).or_else(|| target.configs.get(name))?;
        let value = value.as_ref()?;
        let [planned_items, items] = [planned, value].map(|list| list.split(',').map(str::trim).collect::<BTreeSet<_>>());
        (items != planned_items).then(|| format!("{topic}: the destination has accepted {name}={planned}, but applies {value}; {} plans with that", omitting(topic, [name])))
    })
}
