//! Parses the section `topics:`, which contains patterns of topic names and their options.

use std::collections::HashSet;
use std::fmt;

use serde::de::{self, MapAccess, Visitor};

use super::{Entry, Mapping, OrEmpty, Seed, TopicSetting};
use crate::config::keys::{Key, TOPIC_KEYS};
use crate::config::suggestion;
use crate::fs::options::Options;
use crate::fs::options::topic_options::{TopicChoices, TopicPattern, TopicRule};
use crate::view::format::Formats;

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
        let mut seen = SeenPatterns::default();
        while let Some(pattern) = map.next_key_seed(Seed(Pattern { seen: &mut seen }))? {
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

/// Parses a pattern. It is an error if another rule has the same pattern.
struct Pattern<'a> {
    seen: &'a mut SeenPatterns,
}

impl Visitor<'_> for Pattern<'_> {
    type Value = TopicPattern;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a topic or a pattern of topics, in quotes if it looks like something else")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Self::Value, E> {
        let shown = text.escape_debug();
        if !self.seen.texts.insert(text.to_owned()) {
            return Err(E::custom(format_args!("`{shown}` is set twice")));
        }
        self.seen.with_braces += usize::from(text.contains('{'));
        if self.seen.with_braces > MAX_WITH_BRACES {
            return Err(E::custom(format_args!(
                "more than {MAX_WITH_BRACES} patterns have braces; give each name a rule of its own"
            )));
        }
        TopicPattern::parse(text).map_err(|cause| E::custom(format_args!("`{shown}` is no pattern: {cause}")))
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
        while let Some(key) = map.next_key_seed(Seed(Name { seen: &seen }))? {
            seen.push(key.name);
            map.next_value_seed(TopicSetting { key, choices: &mut choices, formats: self.formats })?;
        }
        Ok(choices)
    }
}

/// Parses the name of an option. It is an error if the rule has set it already.
struct Name<'a> {
    seen: &'a [&'static str],
}

impl Visitor<'_> for Name<'_> {
    type Value = &'static Key<TopicChoices>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the name of an option")
    }

    fn visit_str<E: de::Error>(self, name: &str) -> Result<Self::Value, E> {
        match TOPIC_KEYS.iter().find(|key| key.name == name) {
            Some(key) if self.seen.contains(&key.name) => {
                Err(E::custom(format_args!("`{name}` is set twice")))
            }
            Some(key) => Ok(key),
            None if Entry::find(name).is_some() => Err(E::custom(format_args!(
                "`{name}` is one for all topics; it belongs at the top of the file"
            ))),
            None => {
                let near = suggestion(name, TOPIC_KEYS.iter().map(|key| key.name));
                Err(E::custom(format_args!("unknown key `{}`{near}", name.escape_debug())))
            }
        }
    }
}
