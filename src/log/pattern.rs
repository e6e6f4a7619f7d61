//! The names and patterns by which users choose partitions: `orders`, `orders/3`, `'pay*'` and `'orders/[0-3]'`.

use std::collections::HashMap;

use globset::{Glob, GlobMatcher};

use crate::format::schema::InternalTopic;

#[derive(Debug, Clone)]
pub(crate) struct Pattern {
    /// Without slashes at its ends.
    pub(crate) text: String,
    topic: GlobMatcher,
    /// `None` for a whole topic.
    label: Option<GlobMatcher>,
}

#[derive(Debug, thiserror::Error)]
#[error("{pattern}: {cause}")]
pub(crate) struct PatternError {
    pub(crate) pattern: String,
    pub(crate) cause: String,
}

impl Pattern {
    pub(crate) fn parse(text: &str) -> Result<Self, PatternError> {
        let invalid = |cause| PatternError { pattern: text.to_owned(), cause };
        let name = text.trim_matches('/');
        let (topic, label) = name.split_once('/').unwrap_or((name, "all"));
        if label.contains('/') {
            return Err(invalid("expected TOPIC or TOPIC/PARTITION".to_owned()));
        }
        let matcher = |glob| {
            Glob::new(glob).map(|glob| glob.compile_matcher()).map_err(|error| invalid(error.to_string()))
        };
        let label = (label != "all").then(|| matcher(label)).transpose()?;
        Ok(Self { text: name.to_owned(), topic: matcher(topic)?, label })
    }

    pub(crate) fn parse_all(texts: &[String]) -> Result<Vec<Self>, PatternError> {
        texts.iter().map(|text| Self::parse(text)).collect()
    }

    /// Kafka's internal topics are hidden from patterns that don't begin with `_`, as dot files are in a shell.
    pub(crate) fn selects_topic(&self, topic: &str) -> bool {
        self.matches_topic(topic) && (self.text.starts_with('_') || InternalTopic::of_name(topic).is_none())
    }

    /// Like [`Self::selects_topic`], but hides no topic.
    pub(crate) fn matches_topic(&self, topic: &str) -> bool {
        self.topic.is_match(topic)
    }

    /// Whether the user has written this name out.
    pub(crate) fn spells_topic(&self, topic: &str) -> bool {
        self.topic.glob().glob() == topic
    }

    /// A label is the name of a partition in its topic, such as `3` or `3.stray`.
    pub(crate) fn matches_label(&self, label: &str) -> bool {
        self.label.as_ref().is_none_or(|own| own.is_match(label))
    }

    /// Returns the part after the slash, unless it means the whole topic.
    pub(crate) fn label(&self) -> Option<&str> {
        self.label.as_ref().map(|label| label.glob().glob())
    }
}

pub(crate) fn has_wildcards(text: &str) -> bool {
    text.contains(['*', '?', '[', '{'])
}

/// Returns a warning if the topics and labels that one pattern has matched include two copies of a partition.
pub(crate) fn warning_of_copies<'a>(mut matches: impl Iterator<Item = (&'a str, &'a str)>) -> Option<String> {
    let mut first_labels = HashMap::new();
    matches.find_map(|(topic, label)| {
        let first = *first_labels.entry((topic, label.split('.').next())).or_insert(label);
        (first != label).then(|| {
            format!("it matches several copies of a partition, such as {topic}/{first} and {topic}/{label}; `{topic}` has each record once")
        })
    })
}
