//! Partitions that the user names on the command line.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{anyhow, bail};

use crate::catalog::Catalog;
use crate::format::names::{INTERNAL_TOPICS, PartitionDir};
pub(super) use crate::jobs::observer::path_of as text;
use crate::log::partition::Partition;
use crate::log::pattern::{Pattern, has_wildcards};
use crate::opened::options::Options;
use crate::units::TopicPartition;

pub(super) const NO_PARTITION: &str = "there is no such partition or topic";

/// Partitions by name, as in `orders/0`.
pub(super) type Partitions = BTreeMap<String, Arc<Partition>>;

/// Parses `TOPIC/PARTITION`.
///
/// # Errors
/// If the text has another form.
pub(super) fn parse(text: &str) -> anyhow::Result<TopicPartition> {
    let parsed =
        text.rsplit_once('/').and_then(|(topic, number)| PartitionDir::parse(&format!("{topic}-{number}")));
    Ok(parsed.ok_or_else(|| anyhow!("{text:?}: expected TOPIC/PARTITION, such as orders/0"))?.partition)
}

/// Like [`Catalog::rescue_advice`], for a command that changes data directories and has no catalog.
pub(super) fn rescue_advice(source: &str, name: &str) -> Option<String> {
    Catalog::open(source, Options::default().of_source()).ok()?.rescue_advice(name)
}

/// The names and patterns of a command. Without any, all partitions are selected.
pub(super) struct Named {
    patterns: Vec<Pattern>,
    /// Whether an internal topic has to be written out.
    is_for_deleting: bool,
}

impl Named {
    pub(super) fn new(texts: &[String]) -> anyhow::Result<Self> {
        Ok(Self { patterns: Pattern::parse_all(texts)?, is_for_deleting: false })
    }

    pub(super) fn for_deleting(self) -> Self {
        Self { is_for_deleting: true, ..self }
    }

    /// Leftovers such as `0.delete` are never included.
    pub(super) fn partitions(&self, source: &Catalog) -> Partitions {
        let tree = source.tree();
        self.among(
            tree.topics
                .values()
                .flatten()
                .filter(|partition| partition.label == partition.name.partition.to_string()),
        )
    }

    pub(super) fn among<'a>(&self, all: impl Iterator<Item = &'a Arc<Partition>>) -> Partitions {
        all.filter(|partition| self.has(&partition.name))
            .map(|partition| (text(&partition.name), partition.clone()))
            .collect()
    }

    pub(super) fn has(&self, name: &TopicPartition) -> bool {
        self.patterns.is_empty() || self.patterns.iter().any(|pattern| self.selects(pattern, name))
    }

    pub(super) fn has_whole(&self, topic: &str) -> bool {
        self.patterns.is_empty()
            || self.patterns.iter().any(|pattern| pattern.label().is_none() && pattern.selects_topic(topic))
    }

    /// Whether the user has written this name out.
    pub(super) fn spells(&self, topic: &str) -> bool {
        self.patterns.iter().any(|pattern| pattern.spells_topic(topic))
    }

    /// Warns of the selected stray and deleted partitions. `effect` says what the command doesn't do with them.
    pub(super) fn warn_of_abandoned(&self, source: &Catalog, effect: &str) {
        for abandoned in source.abandoned() {
            if abandoned.copies.iter().any(|copy| self.has(&copy.name)) {
                eprintln!("topicfs: {effect}: {abandoned}");
            }
        }
    }

    /// Fails for the first name or pattern that selects none of these partitions. `rescue_advice` is asked about that name.
    pub(super) fn check<'a>(
        &self,
        found: impl IntoIterator<Item = &'a TopicPartition>,
        rescue_advice: impl Fn(&str) -> Option<String>,
    ) -> anyhow::Result<()> {
        let found = Vec::from_iter(found);
        for pattern in &self.patterns {
            if !found.iter().any(|name| self.selects(pattern, name)) {
                let name = &pattern.text;
                bail!("{name}: {}", rescue_advice(name).as_deref().unwrap_or(NO_PARTITION));
            }
        }
        Ok(())
    }

    fn selects(&self, pattern: &Pattern, TopicPartition { topic, partition }: &TopicPartition) -> bool {
        let is_protected =
            self.is_for_deleting && INTERNAL_TOPICS.contains(&topic.as_str()) && has_wildcards(&pattern.text);
        pattern.selects_topic(topic) && pattern.matches_label(&partition.to_string()) && !is_protected
    }
}
