//! Parses JSON for a filter. `serde_json` checks the text and skips members without allocating, and jaq parses the needed ones.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use jaq_json::{Map, Val, read};
use serde::de::{IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer as _};
use serde_json::value::RawValue;

use super::fields::Needed;

/// jaq parses, compares and drops values by recursion.
const MAX_DEPTH: usize = 256;

/// Returns the needed parts of a value; `None` if the text is no JSON.
pub(super) fn needed_of(text: &str, needed: &Needed) -> Option<Result<Val, String>> {
    if let Needed::Members(members) = needed
        && text.trim_ascii_start().starts_with('{')
    {
        let mut reader = serde_json::Deserializer::from_str(text);
        if let Ok(object) = reader.deserialize_map(NeededMembers(members)) {
            return reader.end().ok().map(|()| object);
        }
    }
    (is_json(text) || is_json_with_nan(text)).then(|| whole(text.as_bytes()))
}

fn is_json(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// Python writes these words for numbers that JSON lacks, and jq reads them.
fn is_json_with_nan(text: &str) -> bool {
    let with_nulls = || {
        ["NaN", "-Infinity", "Infinity"]
            .iter()
            .fold(text.to_owned(), |text, word| text.replace(word, " null"))
    };
    text.trim_ascii_start().starts_with(['{', '[']) && is_json(&with_nulls())
}

/// Returns the bytes of a string, for a function that takes nothing else.
pub(super) fn text_of(value: &Val) -> Result<&[u8], jaq_json::Error> {
    match value {
        Val::TStr(text) => Ok(text),
        other => Err(jaq_json::Error::typ(other.clone(), "string")),
    }
}

/// The text must be valid JSON: jaq also takes comments, which could hide brackets from the check of the depth.
fn whole(json: &[u8]) -> Result<Val, String> {
    if json.len() > 2 * MAX_DEPTH && is_too_deep(json) {
        return Err(format!("the JSON has more than {MAX_DEPTH} levels"));
    }
    read::parse_single(json).map_err(|error| format!("the JSON can't be read: {error}"))
}

fn is_too_deep(json: &[u8]) -> bool {
    let mut bytes = json.iter();
    let mut is_in_string = false;
    let mut depth = 0;
    while let Some(byte) = bytes.next() {
        match (byte, is_in_string) {
            (b'"', _) => is_in_string = !is_in_string,
            (b'\\', true) => _ = bytes.next(),
            (b'[' | b'{', false) if depth == MAX_DEPTH => return true,
            (b'[' | b'{', false) => depth += 1,
            (b']' | b'}', false) => depth -= 1,
            _ => {}
        }
    }
    false
}

struct NeededMembers<'a>(&'a BTreeMap<String, Needed>);

/// A `Cow` by itself would always be a copy.
#[derive(Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

impl<'de> Visitor<'de> for NeededMembers<'_> {
    type Value = Result<Val, String>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut object = Map::default();
        let mut failure = None;
        while let Some(Name(name)) = members.next_key()? {
            let Some(needed) = self.0.get(&*name) else {
                members.next_value::<IgnoredAny>()?;
                continue;
            };
            match needed_of(members.next_value::<&RawValue>()?.get(), needed).transpose() {
                Ok(value) => _ = object.insert(name.into_owned().into(), value.unwrap_or_default()),
                Err(cause) => failure = Some(cause),
            }
        }
        Ok(failure.map_or(Ok(Val::obj(object)), Err))
    }
}
