//! Parses the section `topics:`, which contains patterns of topic names and their options.

use std::collections::HashSet;

use serde::de::MapAccess;

use super::{AnyValue, Entry, Mapping, OPTION_NAME, OrEmpty, Seed, next_name};
use crate::config::keys::{Key, TOPIC_KEYS};
use crate::config::suggestion;
use crate::config::value::Value;
use crate::opened::options::Options;
use crate::opened::options::topic_options::{TopicChoices, TopicPattern, TopicRule};
use crate::view::formats::format::Formats;

/// Formats the section for [`super::write`]. `None` if there are no rules.
pub(super) fn yaml(rules: &[TopicRule]) -> Option<serde_yaml::Value> {
    let options = |rule: &TopicRule| -> serde_yaml::Value {
        let entries = TOPIC_KEYS.iter().map(|key| (key.name.into(), key.kind.yaml(&rule.choices)));
        serde_yaml::Mapping::from_iter(entries.filter(|(_, value): &(_, serde_yaml::Value)| !value.is_null()))
            .into()
    };
    let mapping: serde_yaml::Mapping =
        rules.iter().map(|rule| (rule.pattern.text().into(), options(rule))).collect();
    (!mapping.is_empty()).then_some(mapping.into())
}

/// Reads the section: a mapping, or nothing.
pub(super) struct Section<'a> {
    pub(super) options: &'a mut Options,
}

impl Mapping for Section<'_> {
    type Value = ();
    const EXPECTED: &'static str = "patterns of topics, each with lines of `option: value` below it";

    fn read<'de, A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        const PATTERN: &str = "a topic or a pattern of topics, in quotes if it looks like something else";
        let mut seen = SeenPatterns::default();
        while let Some(pattern) = next_name(&mut map, PATTERN, |text| seen.add(text))? {
            let choices = map.next_value_seed(Seed(OrEmpty(Choices { formats: &self.options.formats })))?;
            self.options.topics.push(TopicRule { pattern, choices });
        }
        Ok(())
    }
}

/// The largest number of patterns with braces. Each of them may have to be compiled, unlike names and other patterns.
const MAX_WITH_BRACES: usize = 5000;

/// The patterns of the rules so far.
#[derive(Default)]
struct SeenPatterns {
    texts: HashSet<String>,
    with_braces: usize,
}

impl SeenPatterns {
    /// Parses a pattern. It is an error if another rule has the same pattern.
    fn add(&mut self, text: &str) -> Result<TopicPattern, String> {
        let shown = text.escape_debug();
        if !self.texts.insert(text.to_owned()) {
            return Err(format!("`{shown}` is set twice"));
        }
        self.with_braces += usize::from(text.contains('{'));
        if self.with_braces > MAX_WITH_BRACES {
            return Err(format!(
                "more than {MAX_WITH_BRACES} patterns have braces; give each name a rule of its own"
            ));
        }
        TopicPattern::parse(text).map_err(|cause| format!("`{shown}` is not a valid pattern: {cause}"))
    }
}

/// Reads the options of a rule: a mapping, or nothing.
struct Choices<'a> {
    formats: &'a Formats,
}

impl Mapping for Choices<'_> {
    type Value = TopicChoices;
    const EXPECTED: &'static str = "lines of `option: value`";

    fn read<'de, A: MapAccess<'de>>(self, mut map: A) -> Result<TopicChoices, A::Error> {
        let (mut choices, mut seen) = (TopicChoices::default(), Vec::new());
        while let Some(key) = next_name(&mut map, OPTION_NAME, |name| topic_key(name, &seen))? {
            seen.push(key.name);
            let assign = |value: &Value| key.kind.assign(&mut choices, value, self.formats);
            map.next_value_seed(Seed(AnyValue { name: key.name, assign }))?;
        }
        Ok(choices)
    }
}

/// Finds an option of topics. It is an error if the rule has set it already.
fn topic_key(name: &str, seen: &[&str]) -> Result<&'static Key<TopicChoices>, String> {
    match TOPIC_KEYS.iter().find(|key| key.name == name) {
        Some(key) if seen.contains(&key.name) => Err(format!("`{name}` is set twice")),
        Some(key) => Ok(key),
        None if Entry::find(name).is_some() => {
            Err(format!("`{name}` applies to all topics; it belongs at the top of the file"))
        }
        None => {
            let near = suggestion(name, TOPIC_KEYS.iter().map(|key| key.name));
            Err(format!("unknown key `{}`{near}", name.escape_debug()))
        }
    }
}
