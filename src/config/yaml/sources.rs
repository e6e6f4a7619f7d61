//! Parses the user's file of named sources. The options of each source are read like a configuration file.

use std::collections::BTreeMap;

use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor};

use super::{AnyValue, Mapping, OrEmpty, SOURCE, SOURCES, Seed, next_name};
use crate::config::value::Value;

const DEFAULT: &str = "default";

/// The default name, and the SOURCE of each name.
pub(in crate::config) type Sources = (Option<String>, BTreeMap<String, String>);

/// Reads the whole file, but not the options.
pub(super) struct File;

impl Mapping for File {
    type Value = Sources;
    const EXPECTED: &'static str = "`default:` and `sources:`";

    fn read<'de, A: MapAccess<'de>>(self, mut map: A) -> Result<Sources, A::Error> {
        let known = |name: &str| {
            let found = [DEFAULT, SOURCES].into_iter().find(|known| *known == name);
            found.ok_or_else(|| {
                format!("expected {}; options belong below the name of a source", Self::EXPECTED)
            })
        };
        let mut sources = Sources::default();
        while let Some(name) = next_name(&mut map, Self::EXPECTED, known)? {
            match name {
                DEFAULT => sources.0 = Some(next_text(&mut map, DEFAULT)?),
                _ if sources.1.is_empty() => sources.1 = map.next_value_seed(Seed(OrEmpty(Section)))?,
                _ => return Err(de::Error::custom("`sources` is set twice")),
            }
        }
        Ok(sources)
    }
}

struct Section;

impl Mapping for Section {
    type Value = BTreeMap<String, String>;
    const EXPECTED: &'static str = "names, each with a line `source: SOURCE` below it";

    fn read<'de, A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut sources = BTreeMap::new();
        while let Some(name) =
            next_name(&mut map, "the name of a source", |name| match sources.contains_key(name) {
                true => Err(format!("`{}` is set twice", name.escape_debug())),
                false => Ok(name.to_owned()),
            })?
        {
            let source = map.next_value_seed(Seed(OrEmpty(Definition)))?;
            let missing =
                || de::Error::custom(format!("`{}` has no line `source: SOURCE`", name.escape_debug()));
            let source = source.ok_or_else(missing)?;
            sources.insert(name, source);
        }
        Ok(sources)
    }
}

/// Reads the SOURCE of one name.
struct Definition;

impl Mapping for Definition {
    type Value = Option<String>;
    const EXPECTED: &'static str = "a line `source: SOURCE`, and lines of `option: value`";

    fn read<'de, A: MapAccess<'de>>(self, mut map: A) -> Result<Option<String>, A::Error> {
        let mut source = None;
        while let Some(key) = map.next_key::<serde_yaml::Value>()? {
            if key == SOURCE {
                source = Some(next_text(&mut map, SOURCE)?);
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(source)
    }
}

fn next_text<'de, A: MapAccess<'de>>(map: &mut A, name: &'static str) -> Result<String, A::Error> {
    let mut text = String::new();
    let assign = |value: &Value| {
        let found = value.text().filter(|found| !found.is_empty());
        found.map(|found| found.clone_into(&mut text)).ok_or_else(|| "expected a string".to_owned())
    };
    map.next_value_seed(Seed(AnyValue { name, assign }))?;
    Ok(text)
}

/// Visits the value below these nested keys, and skips the rest. Errors keep their positions in the file.
pub(super) struct Below<'a, V>(pub(super) &'a [&'a str], pub(super) V);

impl<'de, V: Visitor<'de, Value = ()>> DeserializeSeed<'de> for Below<'_, V> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        match self.0 {
            [] => deserializer.deserialize_any(self.1),
            _ => deserializer.deserialize_map(self),
        }
    }
}

impl<'de, V: Visitor<'de, Value = ()>> Visitor<'de> for Below<'_, V> {
    type Value = ();

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a mapping")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let (wanted, mut inner) = (self.0[0], Some(Below(&self.0[1..], self.1)));
        while let Some(key) = map.next_key::<String>()? {
            match inner.take_if(|_| key == wanted) {
                Some(inner) => map.next_value_seed(inner)?,
                None => map.next_value::<IgnoredAny>().map(drop)?,
            }
        }
        Ok(())
    }
}
