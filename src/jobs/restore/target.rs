//! Chooses the real configuration of a topic, as far as the destination accepts it.
//!
//! | each row overrides those below it |
//! |---|
//! | the user's options |
//! | the own values of a topic that exists |
//! | the source's own values |
//! | the defaults of the source's brokers that decide which records are kept |

use anyhow::{Context as _, bail, ensure};

use super::admin::ADMIN_CREW;
use super::configs::{Configs, KEEPING, MAX_MESSAGE_BYTES, Target, changes, joined, omitting, owned};
use super::plan::{Candidate, Remarks, Restore, TopicPlan};
use crate::archive::backup::topics::Commits;
use crate::client::{
    ClientError, Config, ConfigChanges, ConfigSource, ErrorKind, Intent, Topic, WantedTopic,
};
use crate::jobs::copy::topic::is_source;
use crate::jobs::descriptions::chosen_configs;
use crate::log::notes::MIN_INSYNC_REPLICAS;
use crate::opened::options::topic_configs::{CLEANUP_POLICY, RETENTION_BYTES, RETENTION_MS};
use crate::units::PartitionId;

/// A controller refuses a request that makes more than 10,000 records of metadata.
const PARTITIONS_AT_ONCE: PartitionId = 5000;

impl Restore<'_> {
    pub(super) fn plan_targets(
        &self,
        candidates: Vec<Candidate>,
        commits: Vec<Commits>,
        remarks: &mut Remarks,
    ) -> anyhow::Result<Vec<TopicPlan>> {
        let mut topics = Vec::from_iter(
            candidates.into_iter().zip(commits).map(|(topic, own)| TopicPlan::new(topic, own)),
        );
        let cluster = &self.remote.cluster;
        let metadata = cluster.last_metadata();
        let names = topics.iter().map(|topic| topic.name.as_str());
        let configs =
            cluster.configs_of_all(&Vec::from_iter(names.filter(|name| metadata.topic(name).is_some())))?;
        remarks.check_topics(&mut topics, ADMIN_CREW, &|_, topic| {
            self.check_destination(topic)?;
            match metadata.topic(&topic.name) {
                Some(present) => self.describe_present(
                    topic,
                    present,
                    configs
                        .get(&topic.name)
                        .context("the topic has just been deleted in the destination")?
                        .clone()?,
                )?,
                None => self.choose_replicas(topic)?,
            }
            self.choose_configs(topic)?;
            self.fit_min_insync_replicas(topic)
        });
        Ok(topics)
    }

    fn check_destination(&self, topic: &TopicPlan) -> anyhow::Result<()> {
        ensure!(
            !is_source(&topic.source, self.destination, &topic.name)?,
            "source and destination are the same topic"
        );
        match self.validator.alter(&topic.name, &ConfigChanges::new()) {
            Err(error) if error.kind() == ErrorKind::NotAuthorized => {
                bail!("a restore needs the ACL ALTER_CONFIGS: {error}")
            }
            Err(error) if error.kind() == ErrorKind::Unsupported => {
                bail!(
                    "a restore needs Kafka 2.3 or later (`topicfs copy` also works with older brokers): {error}"
                )
            }
            _ => Ok(()),
        }
    }

    fn describe_present(
        &self,
        topic: &mut TopicPlan,
        present: &Topic,
        configs: Vec<Config>,
    ) -> anyhow::Result<()> {
        let partitions = present.partitions.last().map_or(0, |last| last.id + 1);
        let wanted = topic.description.partitions;
        if partitions < wanted {
            self.remote.cluster.add_partitions(&topic.name, topic.next_size(partitions), Intent::Validate)?;
        } else if partitions > wanted {
            self.observer.warn(format!(
                "{} has {partitions} partitions, but the source has {wanted}: producers may send a key to another partition than before",
                topic.name
            ));
        }
        let replicas =
            present.partitions.iter().filter_map(|one| i16::try_from(one.replicas.len()).ok()).min();
        let mut target = Target { present_partitions: Some(partitions), replicas, ..Target::default() };
        for Config { name, value, source } in configs {
            let configs =
                if source == ConfigSource::Topic { &mut target.present } else { &mut target.defaults };
            configs.extend(value.map(|value| (name, value)));
        }
        topic.target = Target { configs: target.present.clone(), ..target };
        self.recognise_temporary_configs(topic);
        Ok(())
    }

    /// Returns the destination's reason against an own configuration of the topic.
    pub(super) fn objection(
        &self,
        topic: &TopicPlan,
        configs: &Configs,
    ) -> Result<Option<ClientError>, ClientError> {
        let result = match topic.target.present_partitions {
            Some(_) if topic.target.present == *configs => Ok(()),
            Some(_) => self.validator.alter(&topic.name, &changes(&topic.target.present, configs)),
            None => self.validator.create(topic.wanted(configs.clone())).map(drop),
        };
        match result {
            Err(error) if error.code().is_some() && !error.is_passing() => Ok(Some(error)),
            result => result.map(|()| None),
        }
    }

    fn choose_configs(&self, topic: &mut TopicPlan) -> anyhow::Result<()> {
        let mut chosen = chosen_configs(&self.destination.config.options, &topic.name);
        chosen.retain(|name, _| !self.destination.omits(&topic.name, name));
        let own = joined(&topic.target.configs, &chosen);
        let mut wanted = self.source_configs(topic, &own);
        wanted.retain(|name, _| !self.destination.omits(&topic.name, name));
        topic.target.configs = joined(&wanted, &own);
        if self.objection(topic, &topic.target.configs)?.is_none() {
            return Ok(());
        }
        let deletes = topic.target.get(CLEANUP_POLICY).is_none_or(|policy| policy.contains("delete"));
        let is_essential = |name: &str| {
            own.contains_key(name)
                || topic.target.present.contains_key(name)
                || KEEPING.iter().any(|(keeping, _)| *keeping == name)
                    && (deletes || !name.starts_with("retention."))
        };
        let mut open = Vec::from_iter(changes(&topic.target.present, &topic.target.configs));
        // Some settings are only valid beside the right policy or retention.
        open.sort_by_key(|(name, _)| !is_essential(name));
        let mut accepted = topic.target.present.clone();
        for (name, value) in open {
            let mut trial = accepted.clone();
            trial.remove(&name);
            trial.extend(value.map(|value| (name.clone(), value)));
            match self.objection(topic, &trial)? {
                None => accepted = trial,
                Some(error) if is_essential(&name) => {
                    bail!(self.explain_essential(topic, &name, &accepted, &error)?)
                }
                Some(error) => {
                    topic.target.is_size_refused |= name == MAX_MESSAGE_BYTES;
                    self.observer.warn(format!("{} doesn't get the source's {name}: {error}", topic.name));
                }
            }
        }
        self.objection(topic, &accepted)?.map_or(Ok(()), Err)?;
        topic.target.configs = accepted;
        Ok(())
    }

    /// Only the user may give up a setting that decides which records are kept.
    fn explain_essential(
        &self,
        topic: &TopicPlan,
        name: &String,
        accepted: &Configs,
        error: &ClientError,
    ) -> anyhow::Result<String> {
        let value = topic.target.get(name).unwrap_or("its default");
        let fact = format!("the destination refuses {name}={value}: {error}");
        if name == RETENTION_MS
            && let Some(longest) = self.longest_retention(topic, accepted)?
        {
            return Ok(format!("{fact}. It accepts -o {}:{name}={longest}", topic.name));
        }
        Ok(format!(
            "{fact}. {} leaves it out for this topic, and -o omit_config={name} for all topics",
            omitting(&topic.name, [name])
        ))
    }

    /// Returns the values that make the topic behave as in the source. `own` will override them.
    fn source_configs(&self, topic: &TopicPlan, own: &Configs) -> Configs {
        let TopicPlan { name, target, .. } = topic;
        let differs = |config: &str, value: &str| {
            target.defaults.get(config).map_or(target.defaults.is_empty(), |default| default != value)
        };
        let Some(saved) = &topic.description.configs else {
            let is_new = target.present_partitions.is_none();
            return owned(KEEPING.into_iter().filter(|(config, value)| is_new && differs(config, value)));
        };
        let mut configs = saved.inherited.clone();
        configs.retain(|config, value| differs(config, value));
        for (config, value) in saved.own.iter().filter(|(config, _)| *config != MIN_INSYNC_REPLICAS) {
            if config.ends_with(".throttled.replicas") {
                self.observer.warn(format!(
                    "{name} doesn't get {config}={value}, which depends on the source's brokers"
                ));
            } else {
                configs.insert(config.clone(), value.clone());
            }
        }
        configs.extend(
            topic.min_insync_replicas().map(|count| (MIN_INSYNC_REPLICAS.to_owned(), count.to_string())),
        );
        // The limits of a compacted topic have never applied. Its keys must not begin to expire if it loses its policy.
        let loses_policy = own
            .get(CLEANUP_POLICY)
            .map_or(self.destination.omits(name, CLEANUP_POLICY), |own| own != "compact");
        if topic.source_config(CLEANUP_POLICY) == Some("compact") && loses_policy {
            configs.extend(owned([(RETENTION_MS, "-1"), (RETENTION_BYTES, "-1")]));
        }
        for (config, present) in &target.configs {
            if let Some(value) =
                saved.get(config).filter(|value| *value != present && own.get(config) == Some(present))
            {
                self.observer.warn(format!(
                    "{name} exists with {config}={present}, and keeps that; the source has {value}"
                ));
            }
        }
        configs
    }
}

impl TopicPlan {
    /// Returns the request that creates the topic.
    pub(super) fn wanted(&self, configs: Configs) -> WantedTopic {
        WantedTopic {
            name: self.name.clone(),
            partitions: Some(self.next_size(0)),
            replicas: self.target.replicas,
            configs,
        }
    }

    /// Returns the number of partitions to which one request can bring the topic.
    pub(super) fn next_size(&self, size: PartitionId) -> PartitionId {
        self.description.partitions.min(size.saturating_add(PARTITIONS_AT_ONCE))
    }
}
