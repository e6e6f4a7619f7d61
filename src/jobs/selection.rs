//! The whole topics that a backup or a restore takes.

use std::collections::BTreeSet;

use anyhow::ensure;

use crate::catalog::{Catalog, Tree};
use crate::format::names::INTERNAL_TOPICS;
use crate::log::pattern::Pattern;

/// The beginnings of the names of topics that a service or an operator fills for one cluster. Other names with underscores, such
/// as those of ksqlDB and of MSK Connect, have the state of the user's applications.
const SERVICE_TOPICS: [&str; 17] = [
    "__amazon_msk_canary",
    "__CruiseControlMetrics",
    "__KafkaCruiseControl",
    "__redpanda.",
    "__strimzi",
    "_confluent-command",
    "_confluent-controlcenter",
    "_confluent-license",
    "_confluent-link-metadata",
    "_confluent-metrics",
    "_confluent-monitoring",
    "_confluent-telemetry-metrics",
    "_confluent-tier-state",
    "_confluent_balancer_",
    "_redpanda.",
    "_redpanda_e2e_probe",
    "strimzi.cruisecontrol.",
];

/// Names and patterns. Kafka's internal topics are never selected.
#[derive(Debug)]
pub(crate) struct Selection {
    /// Without any, all topics are selected.
    named: Vec<Pattern>,
    excluded: Vec<Pattern>,
    /// If this is set, no other topic is selected.
    pub(crate) within: Option<BTreeSet<String>>,
}

impl Selection {
    pub(crate) fn new(named: &[String], excluded: &[String]) -> anyhow::Result<Self> {
        for name in named {
            ensure!(
                !INTERNAL_TOPICS.contains(&name.as_str()),
                "{name} is an internal topic of Kafka, which is never backed up or restored as a topic"
            );
        }
        let matcher = |text: &String| {
            let pattern = Pattern::parse(text)?;
            ensure!(
                pattern.label().is_none(),
                "{text}: expected a whole topic, or a pattern such as 'pay*'; `topicfs copy` takes one partition"
            );
            Ok(pattern)
        };
        Ok(Self {
            named: named.iter().map(matcher).collect::<Result<_, _>>()?,
            excluded: excluded.iter().map(matcher).collect::<Result<_, _>>()?,
            within: None,
        })
    }

    pub(super) fn has(&self, topic: &str) -> bool {
        !self.excludes(topic)
            && (self.named.is_empty() || self.named.iter().any(|name| name.matches_topic(topic)))
    }

    pub(super) fn excludes(&self, topic: &str) -> bool {
        INTERNAL_TOPICS.contains(&topic)
            || self.within.as_ref().is_some_and(|within| !within.contains(topic))
            || self.excluded.iter().any(|name| name.matches_topic(topic))
    }

    /// Whether the user has named no topic, and so wants the whole cluster.
    pub(super) const fn is_whole(&self) -> bool {
        self.named.is_empty() && self.within.is_none()
    }

    /// Whether the user has written this name out.
    pub(super) fn spells(&self, topic: &str) -> bool {
        self.named.iter().any(|name| name.spells_topic(topic))
    }

    /// Describes the stray and deleted partitions of the selected topics, which no job takes.
    pub(super) fn abandoned_in(&self, source: &Catalog) -> impl Iterator<Item = String> {
        source.abandoned().into_iter().filter(|one| self.has(&one.topic)).map(|one| one.to_string())
    }

    /// Returns the names and patterns that match none of these topics.
    pub(super) fn unmatched(&self, topics: &[&str]) -> Vec<&str> {
        let unmatched =
            self.named.iter().filter(|name| !topics.iter().any(|topic| name.matches_topic(topic)));
        unmatched.map(|name| name.text.as_str()).collect()
    }
}

/// Whether a topic belongs to a service, and means nothing in another cluster.
pub(crate) fn is_service_topic(topic: &str) -> bool {
    SERVICE_TOPICS.iter().any(|prefix| topic.starts_with(prefix))
}

/// Returns the topics of a source, without those that have only leftovers such as `0.delete`.
pub(super) fn topics_in(tree: &Tree) -> Vec<&str> {
    tree.topics.keys().map(String::as_str).filter(|topic| tree.numbered(topic).next().is_some()).collect()
}

/// Names the first items of a list that may have thousands.
pub(crate) fn some_of(names: &[&str]) -> String {
    const SHOWN: usize = 10;
    match names.split_at_checked(SHOWN).filter(|(_, rest)| !rest.is_empty()) {
        Some((first, rest)) => format!("{} and {} more", first.join(", "), rest.len()),
        None => names.join(", "),
    }
}
