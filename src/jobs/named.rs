//! Selects partitions by the user's names and patterns.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::bail;

use crate::catalog::Catalog;
use crate::format::names::INTERNAL_TOPICS;
use crate::jobs::observer::path_of;
use crate::log::partition::Partition;
use crate::log::pattern::{Pattern, has_wildcards};
use crate::opened::options::Options;
use crate::units::TopicPartition;

pub(crate) const NO_PARTITION: &str = "there is no such partition or topic";

/// Partitions by name, as in `orders/0`.
pub(crate) type Partitions = BTreeMap<String, Arc<Partition>>;

/// Like [`Catalog::rescue_advice`], for a command that changes data directories and has no catalog.
pub(crate) fn rescue_advice(source: &str, name: &str) -> Option<String> {
    Catalog::open(source, Options::default().of_source()).ok()?.rescue_advice(name)
}

/// The names and patterns of a command. Without any, all partitions are selected.
pub(crate) struct Named {
    patterns: Vec<Pattern>,
    /// Whether an internal topic has to be written out.
    is_for_deleting: bool,
}

impl Named {
    pub(crate) fn new(texts: &[String]) -> anyhow::Result<Self> {
        Ok(Self { patterns: Pattern::parse_all(texts)?, is_for_deleting: false })
    }

    pub(crate) fn for_deleting(self) -> Self {
        Self { is_for_deleting: true, ..self }
    }

    /// Leftovers such as `0.delete` are never included.
    pub(crate) fn partitions(&self, source: &Catalog) -> Partitions {
        let tree = source.tree();
        self.among(
            tree.topics
                .values()
                .flatten()
                .filter(|partition| partition.label == partition.name.partition.to_string()),
        )
    }

    pub(crate) fn among<'a>(&self, all: impl Iterator<Item = &'a Arc<Partition>>) -> Partitions {
        all.filter(|partition| self.has(&partition.name))
            .map(|partition| (path_of(&partition.name), partition.clone()))
            .collect()
    }

    pub(crate) fn has(&self, name: &TopicPartition) -> bool {
        self.patterns.is_empty() || self.patterns.iter().any(|pattern| self.selects(pattern, name))
    }

    pub(crate) fn has_whole(&self, topic: &str) -> bool {
        self.patterns.is_empty()
            || self.patterns.iter().any(|pattern| pattern.label().is_none() && pattern.selects_topic(topic))
    }

    /// Whether the user has written this name out.
    pub(crate) fn spells(&self, topic: &str) -> bool {
        self.patterns.iter().any(|pattern| pattern.spells_topic(topic))
    }

    /// Fails for the first name or pattern that selects none of these partitions. `rescue_advice` is asked about that name.
    pub(crate) fn check<'a>(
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
