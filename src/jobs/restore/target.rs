//! A topic in the destination: its partitions, the configuration under which it is loaded, and its real one.
//!
//! | the real configuration; each row overrides those below it |
//! |---|
//! | the user's options |
//! | the own values of a topic that exists |
//! | the source's own values |
//! | the defaults of the source's brokers that decide which records are kept |

use std::time::Instant;

use anyhow::{Context as _, bail, ensure};

use super::plan::{Configs, Plan, Restore, Target, TopicPlan};
use crate::client::{ClientError, Config, ConfigChanges, ConfigSource, ErrorKind, Intent, Topic};
use crate::fs::options::topic_configs::{CLEANUP_POLICY, RETENTION_BYTES, RETENTION_MS};
use crate::jobs::copy::topic::is_source;
use crate::jobs::descriptions::chosen_configs;
use crate::jobs::refused_configs;
use crate::log::append::now;
use crate::log::metadata::TopicInCluster;
use crate::log::notes::SavedConfigs;
use crate::log::side_by_side::Crew;
use crate::net::retry::Pauses;
use crate::units::PartitionId;

const NO_LIMIT: &str = "9223372036854775807";
const DEFAULT_RETENTION_MS: &str = "604800000";
/// With these, a broker neither deletes nor changes a record. A restore does without one only if the user omits it.
const KEEPING: [(&str, &str); 4] = [
    (CLEANUP_POLICY, "delete"),
    (RETENTION_MS, "-1"),
    (RETENTION_BYTES, "-1"),
    ("message.timestamp.type", "CreateTime"),
];
/// With these, it takes every record. Each is used if the destination allows it.
const TAKING: [(&str, &str); 4] = [
    ("max.message.bytes", "1073741824"),
    ("message.timestamp.before.max.ms", NO_LIMIT),
    ("message.timestamp.after.max.ms", NO_LIMIT),
    ("message.timestamp.difference.max.ms", NO_LIMIT),
];
/// A controller refuses a request that makes more than 10,000 records of metadata.
const PARTITIONS_AT_ONCE: PartitionId = 5000;
/// A client has as many connections to a broker.
pub(super) const CREW: Crew = Crew::of(8);

impl Restore<'_> {
    pub(super) fn plan_targets(&self, plan: &mut Plan) -> anyhow::Result<()> {
        let mut targets = Vec::new();
        CREW.each(
            &plan.topics,
            |topic| self.target(topic),
            |target| {
                targets.push(target);
                anyhow::Ok(())
            },
        )?;
        for (topic, target) in plan.topics.iter_mut().zip(targets) {
            match target {
                Ok(target) => topic.target = target,
                Err(error) => plan.obstacles.push(format!("{}: {error:#}", topic.name)),
            }
        }
        Ok(())
    }

    fn target(&self, topic: &TopicPlan) -> anyhow::Result<Target> {
        let cluster = &self.remote.cluster;
        ensure!(
            !is_source(&topic.source, self.destination, &topic.name)?,
            "source and destination are the same topic"
        );
        match cluster.alter_configs(&topic.name, &ConfigChanges::new(), Intent::Validate) {
            Err(error) if error.kind() == ErrorKind::NotAuthorized => {
                bail!("a restore needs the right ALTER_CONFIGS: {error}")
            }
            Err(error) if error.kind() == ErrorKind::Unsupported => {
                bail!("a restore needs Kafka 2.3, and `topicfs copy` doesn't: {error}")
            }
            _ => {}
        }
        let mut target = match cluster.last_metadata().topic(&topic.name) {
            Some(present) => self.present_target(topic, present)?,
            None => self.new_target(topic)?,
        };
        let chosen = chosen_configs(&self.destination.config.options, &topic.name);
        let mut optional = self.source_configs(topic, &target);
        optional.retain(|name, _| {
            !chosen.contains_key(name) && !target.configs.contains_key(name) && !self.destination.omits(name)
        });
        let mut required = std::mem::take(&mut target.configs);
        required.extend(chosen.into_iter().filter(|(name, _)| !self.destination.omits(name)));
        required.extend(KEEPING.iter().filter_map(|(name, _)| optional.remove_entry(*name)));
        let validate = |configs: &Configs| match target.present_partitions {
            Some(_) => cluster.alter_configs(&topic.name, &as_changes(configs), Intent::Validate),
            None => self.validate_new(topic, target.replicas, configs).map(drop),
        };
        let refused = |name: &str, error| {
            self.observer.warn(format!("{} doesn't get the source's {name}: {error}", topic.name));
        };
        target.configs = most_accepted(required.clone(), optional, validate, refused).map_err(|error| {
            refused_configs::explain(error, &as_pairs(&required), |some| {
                validate(&owned(some.iter().copied()))
            })
        })?;
        Ok(target)
    }

    fn new_target(&self, topic: &TopicPlan) -> anyhow::Result<Target> {
        let brokers = self.remote.cluster.last_metadata().brokers.len();
        let saved = topic.description.replicas.filter(|_| self.request.replicas.is_none());
        if let Some(saved) = saved.filter(|saved| *saved > brokers) {
            self.observer.warn(format!(
                "{} had {saved} replicas, and gets {brokers}, since no more brokers are running",
                topic.name
            ));
        }
        let replicas = self.request.replicas.or_else(|| i16::try_from(saved?.min(brokers)).ok());
        Ok(Target {
            replicas,
            defaults: self.validate_new(topic, replicas, &Configs::new())?,
            ..Target::default()
        })
    }

    fn validate_new(
        &self,
        topic: &TopicPlan,
        replicas: Option<i16>,
        configs: &Configs,
    ) -> Result<Configs, ClientError> {
        self.remote.cluster.request_topic(
            &topic.name,
            Some(next_size(topic, 0)),
            replicas,
            &as_pairs(configs),
            Intent::Validate,
        )
    }

    fn present_target(&self, topic: &TopicPlan, present: &Topic) -> anyhow::Result<Target> {
        let cluster = &self.remote.cluster;
        let partitions = present.partitions.last().map_or(0, |last| last.id + 1);
        let wanted = topic.description.partitions;
        if partitions < wanted {
            cluster.add_partitions(&topic.name, next_size(topic, partitions), Intent::Validate)?;
        } else if partitions > wanted {
            self.observer.warn(format!("{} has {partitions} partitions, and the source {wanted}: producers will put a key elsewhere than before", topic.name));
        }
        let replicas = present.partitions.first().and_then(|first| i16::try_from(first.replicas.len()).ok());
        let mut target = Target { present_partitions: Some(partitions), replicas, ..Target::default() };
        for Config { name, value, source } in cluster.configs(&topic.name)? {
            let configs =
                if source == ConfigSource::Topic { &mut target.configs } else { &mut target.defaults };
            configs.extend(value.map(|value| (name, value)));
        }
        if self.request.resume {
            self.undo_loading(topic, &mut target)?;
        }
        Ok(target)
    }

    fn is_for_loading(&self, configs: &Configs) -> bool {
        let keeping = self.keeping();
        !keeping.is_empty() && keeping.into_iter().all(|pair| has(configs, pair))
    }

    fn keeping(&self) -> Vec<(&'static str, &'static str)> {
        KEEPING.into_iter().filter(|(name, _)| !self.destination.omits(name)).collect()
    }

    /// Replaces the values that an interrupted restore has set for loading.
    fn undo_loading(&self, topic: &TopicPlan, target: &mut Target) -> anyhow::Result<()> {
        if !self.is_for_loading(&target.configs) {
            return Ok(());
        }
        let saved = self.saved_configs(&topic.name)?;
        let loading: Vec<_> =
            KEEPING.into_iter().chain(TAKING).filter(|pair| has(&target.configs, *pair)).collect();
        for (name, value) in loading {
            let of_source = topic.description.configs.as_ref().and_then(|configs| configs.get(name));
            let real = match &saved {
                Some(saved) => saved.get(name).map(String::as_str),
                // The default is hidden, and might delete the records.
                None => of_source.map(String::as_str).or(name.starts_with("retention.").then_some(value)),
            };
            target.configs.remove(name);
            target.configs.extend(real.map(|real| (name.to_owned(), real.to_owned())));
            // The first attempt has left a value out only if the default was right.
            target.defaults.insert(name.to_owned(), of_source.map_or(value, String::as_str).to_owned());
        }
        Ok(())
    }

    /// Whether an earlier attempt has begun to fill a topic. Without its state, the configuration for loading shows that.
    pub(super) fn is_resumed(&self, topic: &str) -> anyhow::Result<bool> {
        let present = SavedConfigs::of(self.destination.own_configs(topic));
        Ok(self.request.resume && self.is_for_loading(&present.own) || self.saved_configs(topic)?.is_some())
    }

    /// Returns the real configuration that an earlier attempt has planned for a topic which exists.
    fn saved_configs(&self, topic: &str) -> anyhow::Result<Option<Configs>> {
        let id = self.destination.topic_id(topic)?;
        let state = if self.request.resume { self.lock_state(topic)?.read()? } else { None };
        Ok(state
            .filter(|state| state.destination_id == id)
            .and_then(|state| state.restore)
            .map(|restore| restore.configs))
    }

    /// Returns the values that make the topic behave as in the source.
    fn source_configs(&self, topic: &TopicPlan, target: &Target) -> Configs {
        let name = &topic.name;
        let differs = |config: &str, value: &str| {
            target.defaults.get(config).map_or(target.defaults.is_empty(), |default| default != value)
        };
        let Some(saved) = &topic.description.configs else {
            let is_new = target.present_partitions.is_none();
            let effect = if is_new {
                "it gets no retention and no compaction"
            } else {
                "it keeps the one that it has"
            };
            self.observer.warn(format!(
                "the source doesn't know the configuration of {name}; unless -o sets it, {effect}"
            ));
            return owned(KEEPING.into_iter().filter(|(config, value)| is_new && differs(config, value)));
        };
        let mut configs = saved.inherited.clone();
        configs.retain(|config, value| differs(config, value));
        for (config, value) in &saved.own {
            let needs_more =
                config == "min.insync.replicas" && value.parse().ok() > target.replicas.or(Some(1));
            if needs_more || config.ends_with(".throttled.replicas") {
                self.observer.warn(format!(
                    "{name} doesn't get {config}={value}, which depends on the source's brokers"
                ));
            } else {
                configs.insert(config.clone(), value.clone());
            }
        }
        for (config, own) in &target.configs {
            if let Some(value) = saved.get(config).filter(|value| *value != own) {
                self.observer.warn(format!("{name} exists with {config}={own}, and keeps that unless -o sets it; the source has {value}"));
            }
        }
        configs
    }

    /// Retention goes by the timestamps of the records, so it may delete them right after the restore.
    pub(super) fn check_retention(&self, plan: &mut Plan) {
        for TopicPlan { name, target, extent, .. } in
            plan.topics.iter().filter(|_| !self.request.allows_expired)
        {
            let age = extent.oldest.map(|oldest| now().0.saturating_sub(oldest.0).max(0).unsigned_abs());
            for (config, actual) in [(RETENTION_MS, age), (RETENTION_BYTES, extent.largest_bytes)] {
                match (target.retention(config), actual) {
                    (Some(limit), Some(actual)) if actual > limit => plan.obstacles.push(format!(
                        "{name}: {config}={limit} would delete restored records at once; -o {config}=-1 keeps them, and --allow-expired accepts that"
                    )),
                    (Some(limit), None) if config == RETENTION_BYTES => {
                        self.observer.warn(format!("{name}: its size is not known, so {config}={limit} may delete restored records"));
                    }
                    _ => {}
                }
            }
        }
    }

    /// Creates the topic, or the partitions that it lacks.
    pub(super) fn create(&self, topic: &TopicPlan) -> Result<(), ClientError> {
        let TopicPlan { name, description, target, .. } = topic;
        let mut size = target.present_partitions.unwrap_or_else(|| next_size(topic, 0));
        if target.present_partitions.is_none() {
            self.remote.create_topic_with(name, Some(size), target.replicas, &as_pairs(&target.configs))?;
        }
        while size < description.partitions {
            size = next_size(topic, size);
            self.remote.add_partitions(name, size)?;
        }
        Ok(())
    }

    /// Sets the configuration for loading, and returns the topic's whole configuration once all brokers know it.
    pub(super) fn loosen(&self, topic: &TopicPlan) -> anyhow::Result<TopicInCluster> {
        let cluster = &self.remote.cluster;
        let alter =
            |configs: &Configs| cluster.alter_configs(&topic.name, &as_changes(configs), Intent::Change);
        // A record that this keeps out is named when it is refused.
        let refused = |name: &str, error| tracing::debug!(name, %error, "a limit can't be lifted");
        let taking = TAKING
            .into_iter()
            .filter(|(name, _)| topic.target.may_have(name) && !self.destination.omits(name));
        let keeping = self.keeping();
        let validate = |some: &[(&str, &str)]| {
            cluster.alter_configs(&topic.name, &as_changes(&owned(some.iter().copied())), Intent::Validate)
        };
        let set = most_accepted(owned(keeping.iter().copied()), owned(taking), alter, refused)
            .map_err(|error| refused_configs::explain(error, &keeping, validate))?;
        let deadline = Instant::now() + cluster.settings().timeout;
        let mut pauses = Pauses::new();
        loop {
            let mut known = cluster.configs_at_each_broker(&topic.name)?;
            let is_behind = |config: &Config| {
                set.get(&config.name).is_some_and(|value| config.value.as_ref() != Some(value))
            };
            let is_late = known.found.iter().flatten().any(is_behind)
                || known.errors.iter().any(|error| error.kind() == ErrorKind::Gone);
            if let Some(configs) = known.found.pop().filter(|_| !is_late) {
                return Ok(TopicInCluster::reported(None, configs));
            }
            let cause = "the brokers have not taken the configuration for loading";
            ensure!(pauses.sleep_before(deadline, &cause), cause);
        }
    }

    pub(super) fn set_real_configs(&self, TopicPlan { name, target, .. }: &TopicPlan) -> anyhow::Result<()> {
        let loading = KEEPING.into_iter().chain(TAKING).filter(|(config, _)| target.may_have(config));
        let mut changes: ConfigChanges = loading.map(|(config, _)| (config.to_owned(), None)).collect();
        changes.append(&mut as_changes(&target.configs));
        changes.retain(|config, _| !self.destination.omits(config));
        self.remote
            .cluster
            .alter_configs(name, &changes, Intent::Change)
            .context("setting the real configuration; --resume repeats that")
    }
}

impl Target {
    fn get(&self, name: &str) -> Option<&str> {
        self.configs.get(name).or_else(|| self.defaults.get(name)).map(String::as_str)
    }

    /// Whether the destination's release may know a setting.
    fn may_have(&self, name: &str) -> bool {
        self.defaults.is_empty() || self.get(name).is_some()
    }

    /// Returns `retention.ms` or `retention.bytes`, unless that deletes nothing.
    pub(super) fn retention(&self, name: &str) -> Option<u64> {
        let limit = self.get(name).or((name == RETENTION_MS).then_some(DEFAULT_RETENTION_MS))?;
        limit
            .trim()
            .parse()
            .ok()
            .filter(|_| self.get(CLEANUP_POLICY).is_none_or(|policy| policy.contains("delete")))
    }
}

/// Returns the number of partitions to which one request can bring a topic.
fn next_size(topic: &TopicPlan, size: PartitionId) -> PartitionId {
    topic.description.partitions.min(size.saturating_add(PARTITIONS_AT_ONCE))
}

/// Returns the required values, and the optional ones that `send` accepts with them.
fn most_accepted(
    mut accepted: Configs,
    optional: Configs,
    send: impl Fn(&Configs) -> Result<(), ClientError>,
    on_refusal: impl Fn(&str, ClientError),
) -> Result<Configs, ClientError> {
    let all = accepted.clone().into_iter().chain(optional.clone()).collect();
    if send(&all).is_ok() {
        return Ok(all);
    }
    send(&accepted)?;
    for (name, value) in optional {
        accepted.insert(name.clone(), value);
        match send(&accepted) {
            Err(error) if error.code().is_some() && !error.is_passing() => {
                accepted.remove(&name);
                on_refusal(&name, error);
            }
            sent => sent?,
        }
    }
    Ok(accepted)
}

fn has(configs: &Configs, (name, value): (&str, &str)) -> bool {
    configs.get(name).is_some_and(|own| own == value)
}

fn owned<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> Configs {
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn as_pairs(configs: &Configs) -> Vec<(&str, &str)> {
    configs.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect()
}

fn as_changes(configs: &Configs) -> ConfigChanges {
    configs.iter().map(|(name, value)| (name.clone(), Some(value.clone()))).collect()
}
