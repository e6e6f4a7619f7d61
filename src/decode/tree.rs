//! JSON as a tree that keeps the text of numbers and the order of members. Decimals and 64-bit integers would lose digits as floats.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use crate::decode::fault::{Fault, MAX_DEPTH, Misfit};
use crate::decode::json::{close, push_bool, push_text};

/// Tagged unions add a level to each level of the data.
const MAX_LEVELS: usize = 2 * MAX_DEPTH + 4;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Json<'a> {
    Null,
    Bool(bool),
    Number(&'a str),
    Text(String),
    List(Vec<Json<'a>>),
    Object(Vec<(String, Json<'a>)>),
}

impl<'a> Json<'a> {
    pub(super) fn parse(text: &'a str) -> Result<Self, Misfit> {
        Self::of(serde_json::from_str(text).map_err(Misfit::new)?, 0)
    }

    fn of(raw: &'a RawValue, level: usize) -> Result<Self, Misfit> {
        let (text, inner) = (raw.get(), |raw| Self::of(raw, level + 1));
        Ok(match text.as_bytes() {
            _ if level > MAX_LEVELS => return Err(Misfit::new(Fault::Depth)),
            b"null" => Self::Null,
            b"true" | b"false" => Self::Bool(text == "true"),
            [b'"', ..] => Self::Text(serde_json::from_str(text).map_err(Misfit::new)?),
            [b'[', ..] => {
                let items: Vec<&RawValue> = serde_json::from_str(text).map_err(Misfit::new)?;
                Self::List(items.into_iter().map(inner).collect::<Result<_, _>>()?)
            }
            [b'{', ..] => {
                let members = serde_json::Deserializer::from_str(text).deserialize_map(Members);
                let members = members.map_err(Misfit::new)?.into_iter();
                Self::Object(
                    members.map(|(name, raw)| Ok((name, inner(raw)?))).collect::<Result<_, Misfit>>()?,
                )
            }
            _ => Self::Number(text),
        })
    }

    /// Returns a member of an object.
    pub(super) fn get(&self, name: &str) -> Option<&Self> {
        let Self::Object(members) = self else { return None };
        members.iter().rfind(|(own, _)| own == name).map(|(_, value)| value)
    }

    pub(super) fn as_text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    /// Appends the JSON on one line.
    pub(super) fn push(&self, out: &mut Vec<u8>) {
        match self {
            Self::Null => out.extend_from_slice(b"null"),
            Self::Bool(flag) => push_bool(*flag, out),
            Self::Number(text) => out.extend_from_slice(text.as_bytes()),
            Self::Text(text) => push_text(text, out),
            Self::List(items) => {
                out.push(b'[');
                for item in items {
                    item.push(out);
                    out.push(b',');
                }
                close(b']', out);
            }
            Self::Object(members) => {
                out.push(b'{');
                for (name, value) in members {
                    push_text(name, out);
                    out.push(b':');
                    value.push(out);
                    out.push(b',');
                }
                close(b'}', out);
            }
        }
    }

    pub(super) fn to_text(&self) -> String {
        let mut out = Vec::new();
        self.push(&mut out);
        String::from_utf8(out).unwrap_or_default()
    }

    /// Fails at the first place where `given` is another value. Changes that `jq` makes to all JSON don't count: the order of
    /// members, the spelling of numbers, and the rounding of large integers.
    pub(super) fn check_same(&self, given: &Self) -> Result<(), Misfit> {
        match (self, given) {
            (Self::List(own), Self::List(given)) if own.len() == given.len() => {
                let mut pairs = own.iter().zip(given).enumerate();
                pairs.try_for_each(|(index, (own, given))| {
                    own.check_same(given).map_err(|at| at.in_item(index))
                })
            }
            (Self::Object(own), Self::Object(given)) => {
                let (own, given) = (by_name(own), by_name(given));
                let added = given.keys().filter(|name| !own.contains_key(*name));
                own.keys().chain(added).try_for_each(|name| {
                    let pair = own.get(name).zip(given.get(name)).ok_or_else(|| Misfit::new("differs"));
                    pair.and_then(|(own, given)| own.check_same(given)).map_err(|at| at.in_member(name))
                })
            }
            (Self::Number(own), Self::Number(given)) if is_same_number(own, given) => Ok(()),
            _ if self == given => Ok(()),
            _ => Err(Misfit::new("differs")),
        }
    }
}

/// If a name repeats, its last value counts.
pub(super) fn by_name<'a, 'b>(members: &'a [(String, Json<'b>)]) -> BTreeMap<&'a str, &'a Json<'b>> {
    members.iter().map(|(name, value)| (&**name, value)).collect()
}

fn is_same_number(own: &str, given: &str) -> bool {
    let (Ok(own_float), Ok(given_float)) = (own.parse::<f64>(), given.parse::<f64>()) else { return false };
    let are_integers = own.parse::<i128>().is_ok() && given.parse::<i128>().is_ok();
    own == given || if are_integers { own_float.to_string() == given } else { own_float == given_float }
}

/// Names the value in a message, without more than a few of its characters.
impl fmt::Display for Json<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(flag) => flag.fmt(f),
            Self::Number(text) => write!(f, "{text:.40}"),
            Self::Text(text) => write!(f, "\"{text:.40}\""),
            Self::List(_) => f.write_str("an array"),
            Self::Object(_) => f.write_str("an object"),
        }
    }
}

struct Members;

impl<'a> Visitor<'a> for Members {
    type Value = Vec<(String, &'a RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn difference(own: &str, given: &str) -> Option<String> {
        Json::parse(own).unwrap().check_same(&Json::parse(given).unwrap()).err().map(|at| at.path)
    }

    #[test]
    fn only_an_edit_is_a_difference() {
        let own = r#"{"a":[1.0,1234567890123456789,1e+21],"b":"é"}"#;
        assert_eq!(
            difference(own, r#"{"b":"\u00e9","a":[1,1234567890123456800,1000000000000000000000]}"#),
            None
        );
        for (given, path) in [
            (r#"{"a":[1.0,1234567890123456788,1e+21],"b":"é"}"#, ".a[1]"),
            (r#"{"a":[1.5,1234567890123456789,1e+21],"b":"é"}"#, ".a[0]"),
            (r#"{"a":[1.0],"b":"é"}"#, ".a"),
            (r#"{"a":[1.0,1234567890123456789,1e+21]}"#, ".b"),
            (r#"{"a":[1.0,1234567890123456789,1e+21],"b":"é","c":null}"#, ".c"),
        ] {
            assert_eq!(difference(own, given).as_deref(), Some(path), "{given}");
        }
    }
}
