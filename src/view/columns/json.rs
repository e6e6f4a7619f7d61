//! Fills a typed column from JSON, without a tree in between.

use std::borrow::Cow;
use std::fmt;

use serde::de::{DeserializeSeed, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::column::{Column, Presence};
use crate::decode::{ColumnType, Fit, Misfit};

/// The state of filling one value. Its errors are kept here, since those of `serde` can't collect a path.
pub(super) struct Filling {
    /// Whether a member without a column is an error. Otherwise the user has left it out.
    needs_all_members: bool,
    misfit: Option<Misfit>,
    rounded: Option<Misfit>,
}

/// The column that takes the next value.
struct Target<'a> {
    column: &'a mut Column,
    filling: &'a mut Filling,
}

/// A `Cow` by itself would always be a copy.
#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

impl Filling {
    pub(super) const fn new(needs_all_members: bool) -> Self {
        Self { needs_all_members, misfit: None, rounded: None }
    }

    /// Appends one value. Returns a place at which digits were dropped. After an error, the column is of no more use.
    pub(super) fn push(mut self, column: &mut Column, json: &str) -> Result<Option<Misfit>, Misfit> {
        let mut reader = serde_json::Deserializer::from_str(json.trim_start_matches('\u{feff}'));
        match (Target { column, filling: &mut self }).deserialize(&mut reader).and_then(|()| reader.end()) {
            Ok(()) => Ok(self.rounded),
            Err(error) => Err(self.misfit.unwrap_or_else(|| Misfit::new(error))),
        }
    }

    fn fail<E: Error>(&mut self, misfit: Misfit) -> E {
        self.misfit = Some(misfit);
        E::custom("")
    }

    /// Adds a step to the path of an error that is passed on.
    fn within<E: Error>(&mut self, error: &E, step: impl FnOnce(Misfit) -> Misfit) -> E {
        let misfit = self.misfit.take().unwrap_or_else(|| Misfit::new(error));
        self.fail(step(misfit))
    }
}

impl Target<'_> {
    fn push_text<E: Error>(self, text: &str) -> Result<(), E> {
        let Self { column, filling } = self;
        if column.push_text(text).map_err(|misfit| filling.fail(misfit))? == Fit::Rounded {
            filling.rounded.get_or_insert_with(|| {
                Misfit::new(format!("{} has {text:.60}, which {} can't hold exactly", column.name, column.of))
            });
        }
        Ok(())
    }

    fn end<E: Error>(self) -> Result<(), E> {
        self.column.end_value().map_err(|misfit| self.filling.fail(misfit))
    }

    fn push_fields<'de, A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        let Self { column, filling } = self;
        let mut next = 0;
        while let Some(Text(name)) = members.next_key()? {
            // The members usually come in the order of the fields.
            let expected = column.children.get(next).filter(|field| field.name == name).map(|_| next);
            let pushed = match expected.or_else(|| column.places.get(&*name).copied()) {
                Some(place) if column.children[place].len > column.len => {
                    Err(Error::custom("it occurs twice"))
                }
                Some(place) => {
                    next = place + 1;
                    members.next_value_seed(Target { column: &mut column.children[place], filling })
                }
                None if filling.needs_all_members => Err(Error::custom("the table has no such field")),
                None => members.next_value().map(|IgnoredAny| ()),
            };
            pushed.map_err(|error| filling.within(&error, |misfit| misfit.in_member(&name)))?;
        }
        for field in &mut column.children {
            if field.len > column.len {
                field.presence = Presence::InSome;
            } else {
                field.presence = field.presence.max(Presence::InNone);
                field.push_null();
            }
        }
        Target { column, filling }.end()
    }

    fn push_entries<'de, A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        let entries = &mut self.column.children[0];
        while let Some(Text(key)) = members.next_key()? {
            Target { column: &mut entries.children[0], filling: self.filling }.push_text(&key)?;
            let pushed =
                members.next_value_seed(Target { column: &mut entries.children[1], filling: self.filling });
            pushed.map_err(|error| self.filling.within(&error, |misfit| misfit.in_member(&key)))?;
            Target { column: entries, filling: self.filling }.end()?;
        }
        self.end()
    }
}

impl<'de> DeserializeSeed<'de> for Target<'_> {
    type Value = ();

    /// A number is taken as its text, since `serde` would round it.
    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        if matches!(self.column.of, ColumnType::List(_) | ColumnType::Map(..) | ColumnType::Struct(_)) {
            return json.deserialize_any(self);
        }
        let token = <&RawValue>::deserialize(json)?.get();
        let string = token.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        match string.filter(|_| self.column.of != ColumnType::Json) {
            None if token == "null" => self.visit_unit(),
            None => self.push_text(token),
            Some(plain) if !plain.contains('\\') => self.push_text(plain),
            Some(_) => self.push_text(&serde_json::from_str::<String>(token).map_err(Error::custom)?),
        }
    }
}

impl<'de> Visitor<'de> for Target<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a {}", self.column.of)
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        self.column.push_null();
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        if !matches!(self.column.of, ColumnType::List(_)) {
            return Err(Error::custom(format_args!("expected {}, not an array", self.column.of)));
        }
        for index in 0.. {
            let pushed = items
                .next_element_seed(Target { column: &mut self.column.children[0], filling: self.filling });
            if pushed.map_err(|error| self.filling.within(&error, |misfit| misfit.in_item(index)))?.is_none()
            {
                break;
            }
        }
        self.end()
    }

    fn visit_map<A: MapAccess<'de>>(self, members: A) -> Result<(), A::Error> {
        match self.column.of {
            ColumnType::Struct(_) => self.push_fields(members),
            ColumnType::Map(..) => self.push_entries(members),
            _ => Err(Error::custom("expected list, not an object")),
        }
    }
}
