//! Parses the section `formats:`, which contains names and their templates.

use serde::de::{self, IgnoredAny, MapAccess};

use super::{AnyValue, FORMATS, Mapping, OrEmpty, Seed, next_name};
use crate::config::value::Value;
use crate::view::formats::format::Formats;
use crate::view::formats::template::Template;

/// Formats the section for [`super::write`]. `None` if there are no formats.
pub(super) fn yaml(formats: &Formats) -> Option<serde_yaml::Value> {
    let entries = formats.templates().map(|(name, template)| (name.into(), template.text().into()));
    let mapping: serde_yaml::Mapping = entries.collect();
    (!mapping.is_empty()).then_some(mapping.into())
}

/// Reads only this section of a file. A file that is not a mapping is an error in the next pass.
pub(super) struct File<'a> {
    pub(super) formats: &'a mut Formats,
}

impl Mapping for File<'_> {
    type Value = ();
    const EXPECTED: &'static str = "lines of `option: value`";

    fn read<'de, A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(key) = map.next_key::<serde_yaml::Value>()? {
            if key == FORMATS {
                map.next_value_seed(Seed(OrEmpty(Section { formats: &mut *self.formats })))?;
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(())
    }
}

/// Reads the section: a mapping, or nothing.
struct Section<'a> {
    formats: &'a mut Formats,
}

impl Mapping for Section<'_> {
    type Value = ();
    const EXPECTED: &'static str = "lines of `name: 'format string'`";

    fn read<'de, A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        const NAME: &str = "the name of a format, which begins with a letter";
        let check =
            |formats: &Formats, name: &str| formats.check_name(name).map_err(|error| error.to_string());
        while let Some(name) =
            next_name(&mut map, NAME, |name| check(self.formats, name).map(|()| name.to_owned()))?
        {
            let mut template = None;
            let assign = |value: &Value| parse_template(value).map(|parsed| template = Some(parsed));
            map.next_value_seed(Seed(AnyValue { name: "a format", assign }))?;
            let template = template.ok_or_else(|| de::Error::custom("expected a format string"))?;
            self.formats.add(&name, template).map_err(de::Error::custom)?;
        }
        Ok(())
    }
}

fn parse_template(value: &Value) -> Result<Template, String> {
    let text =
        value.text().ok_or_else(|| format!("expected a format string such as '%o %s\\n', not {value}"))?;
    Template::parse(text).map_err(|error| error.to_string())
}
