//! Parses the configuration file: options, and the sections `topics:` and `formats:`.
//!
//! The file is parsed three times. The first pass checks the names of all options before any error message
//! can quote a value: a file with unknown names belongs to another program, and its values can be passwords.
//! The second pass reads the formats, since options can refer to formats that are defined further below. The
//! third pass reads everything else.

mod formats;
mod sources;
mod topics;

use std::fmt;
use std::path::Path;

use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::keys::{self, AnyKey, KEYS, Key, TOPIC_KEYS};
use super::value::Value;
use super::{Config, ConfigError, client, suggestion, text};
use crate::opened::options::topic_options::{CONFIGS, TopicChoices, TopicOptions};
use crate::view::formats::format::Formats;
use sources::{Below, Sources};

/// The section with user-defined formats.
const FORMATS: &str = "formats";
/// The section with options for single topics.
const TOPICS: &str = "topics";
/// The section with named sources, which only the user's own file has.
const SOURCES: &str = "sources";
/// The key beside the options of a named source.
const SOURCE: &str = "source";
/// Describes the keys of most mappings, for messages.
const OPTION_NAME: &str = "the name of an option";

/// Parses `text` into `config`. Relative paths start from the directory of `path`.
pub(super) fn read(config: &mut Config, path: &Path, text: &str) -> Result<(), ConfigError> {
    read_below(&[], config, path, text)
}

/// Parses the user's file of named sources.
pub(super) fn read_sources(path: &Path, text: &str) -> Result<Sources, ConfigError> {
    check_nesting(path, text)?;
    let file = serde_yaml::Deserializer::from_str(text);
    file.deserialize_any(OrEmpty(sources::File)).map_err(|error| located(path, text, &error))
}

/// Parses the options of one named source into `config`.
pub(super) fn read_source(
    config: &mut Config,
    path: &Path,
    text: &str,
    name: &str,
) -> Result<(), ConfigError> {
    read_below(&[SOURCES, name], config, path, text)
}

/// Parses the options below these nested keys.
fn read_below(keys: &[&str], config: &mut Config, path: &Path, text: &str) -> Result<(), ConfigError> {
    check_nesting(path, text)?;
    let file = || serde_yaml::Deserializer::from_str(text);
    let names = Below(keys, Names { allows_source: !keys.is_empty() }).deserialize(file());
    names.map_err(|error| match text::is_broker_config(text) {
        true => ConfigError::BrokerConfig(path.to_owned()),
        false if text::is_client_config(text) => {
            let cause = "this is a Kafka client's configuration; give it as SOURCE, or with --command-config";
            ConfigError::Unreadable { path: path.to_owned(), cause: std::io::Error::other(cause) }
        }
        false => located(path, text, &error),
    })?;
    let mut formats = Formats::clone(&config.options.formats);
    let section = Below(keys, OrEmpty(formats::File { formats: &mut formats }));
    section.deserialize(file()).map_err(|error| located(path, text, &error))?;
    config.options.formats = formats.into();
    Below(keys, OrEmpty(File { config })).deserialize(file()).map_err(|error| located(path, text, &error))?;
    client::anchor_paths(config, path.parent().unwrap_or(path));
    Ok(())
}

fn check_nesting(path: &Path, text: &str) -> Result<(), ConfigError> {
    let Some((line, column)) = text::find_excessive_nesting(text) else { return Ok(()) };
    let message = "`[` and `{` are nested too deeply".to_owned();
    Err(ConfigError::File { path: path.to_owned(), line, column, message })
}

/// Formats `config` as a file that [`read`] can parse.
pub(super) fn write(config: &Config) -> String {
    // A Kafka option that the user hasn't set is left out, since each topic has its own value for it.
    let is_shown = |key: &&Key<TopicChoices>| {
        !CONFIGS.contains(&key.name) || !key.kind.yaml(&config.options.topic).is_null()
    };
    let mut options = TopicOptions::default();
    options.set(&config.options.topic);
    let choices = options.choices();
    let keys = TOPIC_KEYS.iter().filter(is_shown);
    let entries = keys.map(|key| (key.name.into(), key.kind.yaml(&choices)));
    let mut mapping: serde_yaml::Mapping = entries.collect();
    mapping.extend(KEYS.iter().map(|key| (key.name.into(), key.kind.yaml(config))));
    if let Some(formats) = formats::yaml(&config.options.formats) {
        mapping.insert(FORMATS.into(), formats);
    }
    if let Some(topics) = topics::yaml(&config.options.topics) {
        mapping.insert(TOPICS.into(), topics);
    }
    // Formatting can't fail: the mapping only contains strings, numbers, lists and mappings of these.
    serde_yaml::to_string(&mapping).unwrap_or_default()
}

/// Converts a parser error. Its position moves to the front of the message, where editors expect it.
fn located(path: &Path, text: &str, error: &serde_yaml::Error) -> ConfigError {
    let mut message = error.to_string();
    let (line, column) = match error.location() {
        Some(location) => (location.line(), location.column()),
        None => (1, 1),
    };
    if let Some(at) = message.find(&format!(" at line {line} column {column}")) {
        message.truncate(at);
    }
    // The parser reports these if a value begins with `%` (a format) or `*` (a pattern, which YAML reads as
    // an alias).
    let unquoted = [
        "found character that cannot start any token",
        "did not find expected alphabetic or numeric character",
    ];
    let is_indented_by_tab = |own: &str| own.trim_start_matches(' ').starts_with('\t');
    if text.lines().nth(line.saturating_sub(1)).is_some_and(is_indented_by_tab) {
        message.push_str("; this line is indented with a tab, but YAML needs spaces");
    } else if unquoted.contains(&message.as_str()) {
        message.push_str("; put the value in quotes, as in '%o' or '*'");
    }
    ConfigError::File { path: path.to_owned(), line, column, message }
}

/// Deserializes a key or value with a visitor.
struct Seed<V>(V);

impl<'de, V: Visitor<'de>> DeserializeSeed<'de> for Seed<V> {
    type Value = V::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<V::Value, D::Error> {
        deserializer.deserialize_any(self.0)
    }
}

/// Reads the entries of a mapping.
trait Mapping {
    type Value: Default;
    /// Describes the mapping in the error for any other kind of value.
    const EXPECTED: &'static str;

    fn read<'de, A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error>;
}

/// Visits a mapping that may be left empty, which YAML reads as null.
struct OrEmpty<M>(M);

impl<'de, M: Mapping> Visitor<'de> for OrEmpty<M> {
    type Value = M::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(M::EXPECTED)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<M::Value, A::Error> {
        self.0.read(map)
    }

    fn visit_unit<E: de::Error>(self) -> Result<M::Value, E> {
        Ok(M::Value::default())
    }

    fn visit_none<E: de::Error>(self) -> Result<M::Value, E> {
        Ok(M::Value::default())
    }
}

/// Checks all names at the top level of the file, and ignores the values.
struct Names {
    /// Whether these are the options of a named source.
    allows_source: bool,
}

impl Names {
    fn no_mapping<E: de::Error>() -> E {
        E::custom("expected lines of `option: value`")
    }
}

impl<'de> Visitor<'de> for Names {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("lines of `option: value`")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let mut seen = Vec::new();
        let parse = |name: &str, seen: &[&str]| match name {
            SOURCE | SOURCES if !self.allows_source => {
                Err(format!("`{name}` belongs to the named sources in ~/.config/topicfs/config.yaml"))
            }
            _ => Entry::parse(name, seen),
        };
        while let Some(entry) = next_name(&mut map, OPTION_NAME, |name| parse(name, &seen))? {
            seen.push(entry.name());
            map.next_value::<IgnoredAny>()?;
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, _: A) -> Result<(), A::Error> {
        Err(Self::no_mapping())
    }

    fn visit_str<E: de::Error>(self, _: &str) -> Result<(), E> {
        Err(Self::no_mapping())
    }

    fn visit_bool<E: de::Error>(self, _: bool) -> Result<(), E> {
        Err(Self::no_mapping())
    }

    fn visit_i64<E: de::Error>(self, _: i64) -> Result<(), E> {
        Err(Self::no_mapping())
    }

    fn visit_u64<E: de::Error>(self, _: u64) -> Result<(), E> {
        Err(Self::no_mapping())
    }

    fn visit_f64<E: de::Error>(self, _: f64) -> Result<(), E> {
        Err(Self::no_mapping())
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_none<E: de::Error>(self) -> Result<(), E> {
        Ok(())
    }
}

/// Reads the whole file: options and sections, or nothing.
struct File<'a> {
    config: &'a mut Config,
}

impl Mapping for File<'_> {
    type Value = ();
    const EXPECTED: &'static str = "lines of `option: value`";

    fn read<'de, A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(entry) = next_name(&mut map, OPTION_NAME, |name| Entry::parse(name, &[]))? {
            match entry {
                Entry::Option(key) => {
                    let assign = |value: &Value| key.assign(self.config, value);
                    map.next_value_seed(Seed(AnyValue { name: key.name(), assign }))?;
                }
                Entry::Topics => {
                    map.next_value_seed(Seed(OrEmpty(topics::Section {
                        options: &mut self.config.options,
                    })))?;
                }
                Entry::Formats | Entry::Source => {
                    map.next_value::<IgnoredAny>()?;
                }
            }
        }
        Ok(())
    }
}

/// The meaning of a name at the top level of the file.
#[derive(Clone, Copy)]
enum Entry {
    Option(AnyKey),
    Topics,
    /// Already read by the second pass.
    Formats,
    /// Already read with the names of the sources.
    Source,
}

impl Entry {
    const fn name(self) -> &'static str {
        match self {
            Self::Option(key) => key.name(),
            Self::Topics => TOPICS,
            Self::Formats => FORMATS,
            Self::Source => SOURCE,
        }
    }

    fn find(name: &str) -> Option<Self> {
        match name {
            TOPICS => Some(Self::Topics),
            FORMATS => Some(Self::Formats),
            SOURCE => Some(Self::Source),
            _ => AnyKey::find(name).map(Self::Option),
        }
    }

    /// Parses a name at the top level. It is an error if `seen` has it already.
    fn parse(name: &str, seen: &[&str]) -> Result<Self, String> {
        let Some(entry) = Self::find(name) else {
            // The parser accepts `password=x: y` as a name, so don't quote it.
            if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte)) {
                return Err(format!("expected {OPTION_NAME}"));
            }
            let near = suggestion(name, keys::names().chain([TOPICS, FORMATS]));
            return Err(format!("unknown key `{}`{near}", name.escape_debug()));
        };
        if seen.contains(&entry.name()) { Err(format!("`{name}` is set twice")) } else { Ok(entry) }
    }
}

/// Reads the next key of a mapping with `parse`. `expected` describes the key in the error for anything but a string.
/// Errors are raised while the key is visited, so that the parser adds its position.
fn next_name<'de, A: MapAccess<'de>, T>(
    map: &mut A,
    expected: &'static str,
    parse: impl FnOnce(&str) -> Result<T, String>,
) -> Result<Option<T>, A::Error> {
    map.next_key_seed(Seed(Name { expected, parse }))
}

struct Name<F> {
    expected: &'static str,
    parse: F,
}

impl<T, F: FnOnce(&str) -> Result<T, String>> Visitor<'_> for Name<F> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.expected)
    }

    fn visit_str<E: de::Error>(self, name: &str) -> Result<T, E> {
        (self.parse)(name).map_err(E::custom)
    }
}

/// Deserializes a value of any type and passes it to `assign`, whose errors get the position of the value.
struct AnyValue<F> {
    name: &'static str,
    assign: F,
}

impl<F: FnOnce(&Value) -> Result<(), String>> AnyValue<F> {
    fn assign<E: de::Error>(self, value: &Value) -> Result<(), E> {
        (self.assign)(value).map_err(E::custom)
    }
}

impl<'de, F: FnOnce(&Value) -> Result<(), String>> Visitor<'de> for AnyValue<F> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a value for {}", self.name)
    }

    fn visit_bool<E: de::Error>(self, flag: bool) -> Result<(), E> {
        self.assign(&Value::Bool(flag))
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<(), E> {
        self.assign(&Value::Number(number))
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<(), E> {
        self.assign(&Value::Negative(number))
    }

    fn visit_u128<E: de::Error>(self, number: u128) -> Result<(), E> {
        self.assign(&Value::Other(format!("`{number}`")))
    }

    fn visit_i128<E: de::Error>(self, number: i128) -> Result<(), E> {
        self.assign(&Value::Other(format!("`{number}`")))
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<(), E> {
        self.assign(&Value::Other(format!("`{number}`")))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<(), E> {
        self.assign(&Value::Text(text.to_owned()))
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        self.assign(&Value::Null)
    }

    fn visit_none<E: de::Error>(self) -> Result<(), E> {
        self.assign(&Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<(), A::Error> {
        let mut items = Vec::new();
        while let Some(item) = seq.next_element()? {
            items.push(item);
        }
        self.assign(&Value::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while map.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
        self.assign(&Value::Other("a mapping".to_owned()))
    }
}
