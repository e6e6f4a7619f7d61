//! Fills a typed column from JSON, without a tree in between.

use std::borrow::Cow;
use std::fmt;

use serde::de::{DeserializeSeed, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::column::{Column, Presence};
use crate::decode::{ColumnType, Fit, Misfit, Part};
use crate::format::unicode::UTF_8_MARK;

/// The state of filling one value. Its errors are kept here, since those of `serde` can't collect a path.
pub(super) struct Filling {
    /// Whether the type comes from schemas. In the user's own, members may be left out, and a time may have the wrong unit.
    is_from_schemas: bool,
    misfit: Option<Misfit>,
    doubt: Option<(Doubt, Misfit)>,
}

/// A reason to warn of a value that its column has taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Doubt {
    Rounded,
    UnlikelyTime,
    BinaryNumber(Part),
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
    pub(super) const fn new(is_from_schemas: bool) -> Self {
        Self { is_from_schemas, misfit: None, doubt: None }
    }

    /// Appends one value. Returns a doubt about it. After an error, the column is of no more use.
    pub(super) fn push(mut self, column: &mut Column, json: &str) -> Result<Option<(Doubt, Misfit)>, Misfit> {
        let mut reader = serde_json::Deserializer::from_str(json.trim_start_matches(UTF_8_MARK));
        match (Target { column, filling: &mut self }).deserialize(&mut reader).and_then(|()| reader.end()) {
            Ok(()) => Ok(self.doubt),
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
            filling.doubt.get_or_insert_with(|| {
                let Column { name, of, .. } = column;
                let text = format!(
                    "{name} has {text:.60}, which {of} can't hold exactly, so such values are rounded"
                );
                (Doubt::Rounded, Misfit::new(text))
            });
        }
        if filling.is_from_schemas { Ok(()) } else { Self { column, filling }.check_unit(text) }
    }

    /// Real dates lie in 1970 too, such as birthdays. So an unlikely time is refused only while the column has no likely one.
    fn check_unit<E: Error>(self, text: &str) -> Result<(), E> {
        let Self { column: Column { name, of, has_likely_time, .. }, filling } = self;
        match of.is_likely_time(text) {
            None => {}
            Some(true) => *has_likely_time = true,
            Some(false) if *has_likely_time => {
                let text = format!(
                    "{name} has {text}, which is an unlikely {of}, so some values may have another unit"
                );
                filling.doubt = Some((Doubt::UnlikelyTime, Misfit::new(text)));
            }
            Some(false) => {
                let text = format!(
                    "{text} is an unlikely {of}; choose the unit of the numbers, or read them as int64"
                );
                return Err(filling.fail(Misfit::new(text)));
            }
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
                None if filling.is_from_schemas => Err(Error::custom("the table has no such field")),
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
