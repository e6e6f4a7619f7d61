//! Chooses the replicas of a topic, and `min.insync.replicas`. Before Kafka 3.7, a topic with fewer replicas than that takes no record.

use anyhow::{bail, ensure};

use super::configs::Configs;
use super::plan::{Restore, TopicPlan};
use crate::client::{ClientError, ErrorKind, GrantedTopic, WantedTopic};
use crate::jobs::refused_configs::is_refusal;
use crate::log::notes::MIN_INSYNC_REPLICAS;

/// The numbers of replicas that services demand.
const USUAL_REPLICAS: [i16; 3] = [3, 2, 1];

impl Restore<'_> {
    /// Also learns the defaults that the new topic would get.
    pub(super) fn choose_replicas(&self, topic: &mut TopicPlan) -> anyhow::Result<()> {
        let brokers = self.remote.cluster.last_metadata().brokers.len();
        let replicas =
            self.request.replicas.or_else(|| i16::try_from(topic.description.replicas?.min(brokers)).ok());
        let granted = match self.offer(topic, replicas) {
            Ok(granted) => granted,
            Err(error) if error.kind() == ErrorKind::NotAuthorized => {
                bail!("a restore needs the ACL CREATE: {error}")
            }
            Err(error) if error.is_passing() => bail!(error),
            Err(error) => {
                match USUAL_REPLICAS.into_iter().find(|count| self.offer(topic, Some(*count)).is_ok()) {
                    Some(count) => bail!("{error}. The destination accepts --replicas {count}"),
                    None => bail!("{error}; {}", topic.exclusion()),
                }
            }
        };
        topic.target.replicas = replicas.or(granted.replicas);
        topic.target.defaults = granted.configs;
        Ok(())
    }

    /// Returns a new topic with the defaults alone. A policy may demand some settings, so the source's are tried too.
    fn offer(&self, topic: &TopicPlan, replicas: Option<i16>) -> Result<GrantedTopic, ClientError> {
        let ask = |configs| self.validator.create(WantedTopic { replicas, ..topic.wanted(configs) });
        match (ask(Configs::new()), &topic.description.configs) {
            (Err(error), Some(saved)) if is_refusal(&error) => {
                let mut granted = ask(saved.own.clone()).map_err(|_| error)?;
                granted.configs.retain(|name, _| !saved.own.contains_key(name));
                Ok(granted)
            }
            (result, _) => result,
        }
    }

    /// Gives the topic enough replicas for the destination's minimum, or else lowers that.
    pub(super) fn fit_min_insync_replicas(&self, topic: &mut TopicPlan) -> anyhow::Result<()> {
        let least = topic.target.get(MIN_INSYNC_REPLICAS).and_then(|value| value.parse::<i16>().ok());
        let Some((least, replicas)) = least.zip(topic.target.replicas) else { return Ok(()) };
        if replicas >= least {
            return self.check_in_sync(topic, least);
        }
        let name = &topic.name;
        let fact = format!("the destination has {MIN_INSYNC_REPLICAS}={least}");
        let can_grow = topic.target.present_partitions.is_none() && self.offer(topic, Some(least)).is_ok();
        if can_grow && self.request.replicas.is_none() {
            self.observer.warn(format!("{name} gets {least} replicas instead of {replicas}, since {fact}; --replicas chooses another number"));
            topic.target.replicas = Some(least);
            return Ok(());
        }
        if self.destination.omits(name, MIN_INSYNC_REPLICAS) {
            self.observer.warn(format!("{name} has too few replicas for brokers before 3.7, since {fact}"));
            return Ok(());
        }
        topic.target.configs.insert(MIN_INSYNC_REPLICAS.to_owned(), replicas.to_string());
        let remedy = can_grow.then(|| format!("--replicas {least} meets that minimum"));
        if let Some(error) = self.objection(topic, &topic.target.configs)? {
            bail!(
                "{fact}, and refuses to lower it to the topic's replicas: {error}; {}",
                remedy.unwrap_or_else(|| topic.exclusion())
            );
        }
        let remedy = remedy.map(|remedy| format!("; {remedy}")).unwrap_or_default();
        self.observer.warn(format!(
            "{name} gets {MIN_INSYNC_REPLICAS}={replicas} for lack of replicas, although {fact}{remedy}"
        ));
        Ok(())
    }

    fn check_in_sync(&self, topic: &TopicPlan, least: i16) -> anyhow::Result<()> {
        let metadata = self.remote.cluster.last_metadata();
        // A service without replicas of its own may name none.
        let partitions = metadata.topic(&topic.name).into_iter().flat_map(|topic| &topic.partitions);
        for partition in partitions.filter(|partition| !partition.isr.is_empty()) {
            ensure!(
                partition.isr.len() >= least.unsigned_abs().into(),
                "partition {} has fewer in-sync replicas than {MIN_INSYNC_REPLICAS}={least}; start its brokers first",
                partition.id
            );
        }
        Ok(())
    }
}

impl TopicPlan {
    /// Returns the source's minimum, as far as the new replicas allow. A default of its brokers never lowers the destination's.
    pub(super) fn min_insync_replicas(&self) -> Option<i16> {
        let saved = self.description.configs.as_ref()?;
        let least =
            saved.get(MIN_INSYNC_REPLICAS)?.parse::<i16>().ok()?.min(self.target.replicas.unwrap_or(1));
        let default = self.target.defaults.get(MIN_INSYNC_REPLICAS).and_then(|value| value.parse().ok());
        (saved.own.contains_key(MIN_INSYNC_REPLICAS) || least > default.unwrap_or(1)).then_some(least)
    }
}
