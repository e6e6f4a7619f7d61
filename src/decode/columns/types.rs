//! The type of a column. `docs/python.md` describes its JSON, which `--types` takes.

use std::collections::HashMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::decode::changes::FieldPath;
use crate::decode::fault::Misfit;
use crate::decode::time::Digits;

/// Names the type of each value, if a column has several.
pub(crate) const TYPE_MEMBER: &str = "@type";

/// DuckDB, Polars and Spark take no decimal with more digits. Arrow itself takes twice as many.
const USUAL_DIGITS: u8 = 38;
const MAX_DIGITS: u8 = 76;
/// Connect declares 64 digits if it doesn't know better, and a schema may declare none.
const UNKNOWN_DIGITS: [u32; 2] = [64, u32::MAX];
/// Arrow's readers refuse 64 levels, and a map takes two.
const MAX_DEPTH: usize = 24;
/// A short schema that uses each record twice in the next one has millions of fields.
const MAX_FIELDS: usize = 10_000;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ColumnType {
    /// No version has had a value so far.
    #[serde(skip)]
    Null,
    Boolean,
    Int8,
    Int16,
    Int32,
    Int64,
    Uint8,
    Uint16,
    Uint32,
    Uint64,
    Float32,
    Float64,
    /// A string without its quotes, and any other value as its JSON.
    Text,
    /// Any value as its JSON.
    Json,
    Binary,
    Decimal {
        precision: u8,
        scale: u8,
    },
    Date,
    Time(Digits),
    Timestamp(Digits),
    LocalTimestamp(Digits),
    Duration(Digits),
    List(Box<Self>),
    Map(Box<Self>, Box<Self>),
    Struct(Vec<(String, Self)>),
    /// A field for each branch. It becomes a struct when all versions are merged.
    #[serde(skip)]
    Union(Vec<(String, Self)>),
}

/// The way from the root of a schema to one of its types.
#[derive(Default)]
pub(in crate::decode) struct Nesting {
    /// The index of each type in its schema.
    outer: Vec<usize>,
    fields: usize,
}

impl ColumnType {
    /// Returns text for a decimal that Arrow has no room for.
    pub(in crate::decode) fn decimal(precision: u32, scale: u16) -> Self {
        // A value that really has more digits is refused when it is read.
        let is_unknown = UNKNOWN_DIGITS.contains(&precision) && scale <= USUAL_DIGITS.into();
        let precision = if is_unknown { USUAL_DIGITS.into() } else { precision.max(scale.into()) };
        match (u8::try_from(precision), u8::try_from(scale)) {
            (Ok(precision @ 1..=MAX_DIGITS), Ok(scale)) => Self::Decimal { precision, scale },
            _ => Self::Text,
        }
    }

    /// Returns the bytes of each value; `None` if that differs, or is a single bit.
    pub(crate) const fn width(&self) -> Option<usize> {
        Some(match self {
            Self::Int8 | Self::Uint8 => 1,
            Self::Int16 | Self::Uint16 => 2,
            Self::Int32
            | Self::Uint32
            | Self::Float32
            | Self::Date
            | Self::Time(Digits::Seconds | Digits::Millis) => 4,
            Self::Int64 | Self::Uint64 | Self::Float64 => 8,
            Self::Time(_) | Self::Timestamp(_) | Self::LocalTimestamp(_) | Self::Duration(_) => 8,
            Self::Decimal { precision: ..=USUAL_DIGITS, .. } => 16,
            Self::Decimal { .. } => 32,
            _ => return None,
        })
    }

    /// Whether this is a struct that begins with [`TYPE_MEMBER`].
    pub(crate) fn names_types(&self) -> bool {
        matches!(self, Self::Struct(fields) if fields.first().is_some_and(|(name, _)| name == TYPE_MEMBER))
    }

    /// Checks a type that the user has written.
    pub(crate) fn check(&self) -> Result<(), Misfit> {
        match self {
            Self::Decimal { precision, scale } if !(*scale.max(&1)..=MAX_DIGITS).contains(precision) => {
                Err(Misfit::new(format!(
                    "a decimal's precision must be from 1 to {MAX_DIGITS}, and at least its scale"
                )))
            }
            Self::List(items) => items.check(),
            Self::Map(keys, _) if matches!(**keys, Self::List(_) | Self::Map(..) | Self::Struct(_)) => {
                Err(Misfit::new("the keys of a map can't be nested"))
            }
            Self::Map(keys, values) => keys.check().and_then(|()| values.check()),
            Self::Struct(fields) => {
                fields.iter().try_for_each(|(name, of)| of.check().map_err(|misfit| misfit.in_member(name)))
            }
            _ => Ok(()),
        }
    }

    /// Returns a type that takes the values of both.
    pub(in crate::decode) fn merged(self, other: Self) -> Result<Self, Misfit> {
        Ok(match (self, other) {
            (Self::Null, only) | (only, Self::Null) => only,
            (Self::Json, _) | (_, Self::Json) => Self::Json,
            (Self::List(own), Self::List(other)) => Self::List(own.merged(*other)?.into()),
            (Self::Map(own_keys, own), Self::Map(other_keys, other)) => {
                Self::Map(own_keys.merged(*other_keys)?.into(), own.merged(*other)?.into())
            }
            (Self::Struct(own), Self::Struct(other)) => Self::Struct(merged_fields(own, other)?),
            (Self::Struct(own) | Self::Union(own), Self::Struct(other) | Self::Union(other)) => {
                Self::Union(merged_fields(own, other)?)
            }
            (own, other) if own == other => own,
            (own, other) => own
                .widened_to(&other)
                .or_else(|| other.widened_to(&own))
                .ok_or_else(|| Misfit::new(format!("one version has {own}, and another {other}")))?,
        })
    }

    /// Finds a record that is a union in `merged`. Its values then lie beside the fields of the branches, and not in one of them.
    pub(in crate::decode) fn record_beside_union(&self, merged: &Self) -> Option<Misfit> {
        match (self, merged) {
            (Self::Struct(_), Self::Union(_)) => {
                Some(Misfit::new("one version has a record, and another a union"))
            }
            (Self::List(own), Self::List(all)) | (Self::Map(_, own), Self::Map(_, all)) => {
                own.record_beside_union(all)
            }
            (Self::Struct(own), Self::Struct(all)) | (Self::Union(own), Self::Union(all)) => {
                let all: HashMap<_, _> = all.iter().map(|(name, of)| (name, of)).collect();
                own.iter()
                    .find_map(|(name, of)| Some(of.record_beside_union(all.get(name)?)?.in_member(name)))
            }
            _ => None,
        }
    }

    /// Returns the paths of the fields that this type takes from a value.
    pub(crate) fn paths(&self) -> Vec<FieldPath> {
        let Self::Struct(fields) = self else { return vec![FieldPath::new()] };
        let paths = fields
            .iter()
            .flat_map(|(name, of)| of.paths().into_iter().map(|rest| [vec![name.clone()], rest].concat()));
        paths.collect()
    }

    /// Replaces the types that most engines can't store.
    pub(in crate::decode) fn storable(self) -> Self {
        match self {
            Self::Null => Self::Text,
            Self::List(items) => Self::List(items.storable().into()),
            Self::Map(keys, values) => Self::Map(keys, values.storable().into()),
            Self::Struct(fields) if fields.is_empty() => Self::Json,
            Self::Struct(fields) | Self::Union(fields) => {
                Self::Struct(fields.into_iter().map(|(name, of)| (name, of.storable())).collect())
            }
            scalar => scalar,
        }
    }

    /// Times of different units are not merged, since a number without a text doesn't tell its unit.
    fn widened_to(&self, other: &Self) -> Option<Self> {
        use ColumnType::*;
        Some(match (self, other) {
            (Int32 | Uint32, Int64) | (Int32, Uint32) => Int64,
            (Uint32, Uint64) => Uint64,
            (Int32 | Int64, Uint64) => Decimal { precision: 20, scale: 0 },
            (Int32 | Int64 | Uint32 | Uint64 | Float32, Float32 | Float64) => Float64,
            (Int32 | Int64, Date | Time(_) | Timestamp(_) | LocalTimestamp(_)) => other.clone(),
            (Decimal { precision, scale }, Decimal { precision: other_precision, scale: other_scale }) => {
                let whole = (precision - scale).max(other_precision - other_scale);
                let scale = *scale.max(other_scale);
                let is_usual = *precision.max(other_precision) <= USUAL_DIGITS;
                let most = if is_usual { USUAL_DIGITS } else { MAX_DIGITS };
                Decimal { precision: (whole + scale).min(most), scale }
            }
            _ => return None,
        })
    }
}

/// The fields keep the order in which they have first appeared.
fn merged_fields(
    mut fields: Vec<(String, ColumnType)>,
    other: Vec<(String, ColumnType)>,
) -> Result<Vec<(String, ColumnType)>, Misfit> {
    let places: HashMap<String, usize> = fields.iter().map(|(name, _)| name.clone()).zip(0..).collect();
    for (name, of) in other {
        let Some(place) = places.get(&name) else {
            fields.push((name, of));
            continue;
        };
        let (_, known) = &mut fields[*place];
        let earlier = std::mem::replace(known, ColumnType::Null);
        *known = earlier.merged(of).map_err(|misfit| misfit.in_member(&name))?;
    }
    Ok(fields)
}

impl fmt::Display for ColumnType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::List(_) => f.write_str("list"),
            Self::Map(..) => f.write_str("map"),
            Self::Struct(_) => f.write_str("struct"),
            Self::Union(_) => f.write_str("a union"),
            Self::Decimal { precision, scale } => write!(f, "decimal({precision}, {scale})"),
            scalar => f.write_str(&format!("{scalar:?}").to_lowercase()),
        }
    }
}

impl Nesting {
    /// Returns the result of `inner` for the type with this index. A type that holds itself, or lies too deep, stays JSON.
    pub(in crate::decode) fn enter(
        &mut self,
        index: usize,
        inner: impl FnOnce(&mut Self) -> Result<ColumnType, Misfit>,
    ) -> Result<ColumnType, Misfit> {
        self.fields += 1;
        if self.fields > MAX_FIELDS {
            return Err(Misfit::new(format!("the schema has more than {MAX_FIELDS} fields")));
        }
        if self.outer.len() >= MAX_DEPTH || self.outer.contains(&index) {
            return Ok(ColumnType::Json);
        }
        self.outer.push(index);
        let result = inner(self);
        self.outer.pop();
        result
    }
}
