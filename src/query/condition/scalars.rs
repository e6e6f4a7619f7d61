//! Reads a few scalar fields of a JSON object without allocating, and orders them as jaq does. `serde_json` checks the whole text.

use std::cmp::Ordering;
use std::fmt;

use serde::Deserializer as _;
use serde::de::{Error, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;

const MAX_FIELDS: usize = 8;
/// Each level is read by recursion.
const MAX_DEPTH: usize = 16;

/// The values of [`Fields`] in one record.
pub(super) type Scalars<'a> = [Scalar<'a>; MAX_FIELDS];

/// The variants are in jq's order of types.
#[derive(Debug, Clone, Copy, Default, PartialEq, PartialOrd)]
pub(super) enum Scalar<'a> {
    #[default]
    Null,
    Bool(bool),
    Number(Number),
    Text(&'a str),
}

/// Two integers are compared exactly, and other pairs as floats.
#[derive(Debug, Clone, Copy)]
pub(super) struct Number {
    integer: Option<i64>,
    float: f64,
}

/// The paths of the wanted fields.
#[derive(Default)]
pub(super) struct Fields {
    members: Vec<(String, Member)>,
    count: usize,
    uses: usize,
}

enum Member {
    /// By its index in [`Scalars`].
    Scalar(usize),
    Object(Vec<(String, Member)>),
}

/// Fills in the scalars below the wanted members of one object.
struct Reader<'a, 'de> {
    wanted: &'a [(String, Member)],
    scalars: &'a mut Scalars<'de>,
}

impl Fields {
    pub(super) const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Counts the calls of [`Self::add`].
    pub(super) const fn uses(&self) -> usize {
        self.uses
    }

    /// Returns the index of a field. `None` if there are too many, or if one lies within another.
    pub(super) fn add(&mut self, path: &[String]) -> Option<usize> {
        self.uses += 1;
        let (name, parents) = path.split_last().filter(|_| path.len() <= MAX_DEPTH)?;
        let mut members = &mut self.members;
        for parent in parents {
            let Member::Object(inner) = member_in(members, parent, Member::Object(Vec::new())) else {
                return None;
            };
            members = inner;
        }
        let Member::Scalar(index) = *member_in(members, name, Member::Scalar(self.count)) else {
            return None;
        };
        self.count = self.count.max(index + 1);
        (index < MAX_FIELDS).then_some(index)
    }

    /// Leaves the missing fields as they are. `None` if the text is no object, or if a field is repeated or no plain scalar.
    pub(super) fn read<'a>(&self, json: &'a str, scalars: &mut Scalars<'a>) -> Option<()> {
        Reader { wanted: &self.members, scalars }.read(json)
    }
}

fn member_in<'a>(members: &'a mut Vec<(String, Member)>, name: &str, new: Member) -> &'a mut Member {
    let index = members.iter().position(|(own, _)| own == name).unwrap_or_else(|| {
        members.push((name.to_owned(), new));
        members.len() - 1
    });
    &mut members[index].1
}

impl<'de> Reader<'_, 'de> {
    fn read(self, json: &'de str) -> Option<()> {
        if !json.trim_ascii_start().starts_with('{') {
            return (json == "null").then_some(());
        }
        let mut parser = serde_json::Deserializer::from_str(json);
        parser.deserialize_map(self).and_then(|()| parser.end()).ok()
    }
}

impl<'de> Visitor<'de> for Reader<'_, 'de> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        let mut was_seen = [false; MAX_FIELDS];
        while let Some(name) = members.next_key::<&str>()? {
            let Some(place) = self.wanted.iter().position(|(wanted, _)| wanted == name) else {
                members.next_value::<IgnoredAny>()?;
                continue;
            };
            let json = members.next_value::<&RawValue>()?.get();
            let read = match &self.wanted[place].1 {
                _ if std::mem::replace(&mut was_seen[place], true) => None,
                Member::Scalar(index) => Scalar::of(json).map(|scalar| self.scalars[*index] = scalar),
                Member::Object(wanted) => Reader { wanted, scalars: self.scalars }.read(json),
            };
            read.ok_or_else(|| Error::custom("no plain scalar"))?;
        }
        Ok(())
    }
}

impl<'a> Scalar<'a> {
    /// `json` must be valid. `None` for an array, an object, or a text with escapes.
    fn of(json: &'a str) -> Option<Self> {
        match json.as_bytes().first()? {
            b'n' => Some(Self::Null),
            b't' => Some(Self::Bool(true)),
            b'f' => Some(Self::Bool(false)),
            b'"' => json.get(1..json.len() - 1).filter(|text| !text.contains('\\')).map(Self::Text),
            _ => Self::number(json),
        }
    }

    /// `None` for an integer beyond 64 bits, which jaq compares exactly.
    pub(super) fn number(text: &str) -> Option<Self> {
        if !text.bytes().any(|byte| matches!(byte, b'.' | b'e' | b'E')) {
            return text.parse().ok().map(Self::integer);
        }
        Some(Self::Number(Number { integer: None, float: text.parse().ok()? }))
    }

    pub(super) const fn integer(integer: i64) -> Self {
        Self::Number(Number { integer: Some(integer), float: integer as f64 })
    }

    pub(super) const fn is_true(self) -> bool {
        !matches!(self, Self::Null | Self::Bool(false))
    }
}

impl PartialEq for Number {
    fn eq(&self, other: &Self) -> bool {
        self.partial_cmp(other) == Some(Ordering::Equal)
    }
}

impl PartialOrd for Number {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        match (self.integer, other.integer) {
            (Some(own), Some(other)) => Some(own.cmp(&other)),
            _ => self.float.partial_cmp(&other.float),
        }
    }
}
