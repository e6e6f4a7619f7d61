//! Prints a message as canonical proto3 JSON, straight from its bytes. Fields that have no presence get their defaults.
//!
//! Fields are printed by number and maps by key, since a file must keep its bytes. A value that a later one replaces is printed too, and
//! then removed: that checks its bytes. A well-known type whose value has no canonical form is printed as an ordinary message.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::decode::decimal;
use crate::decode::fault::{Fault, max_json_bytes};
use crate::decode::json::{close, push_text};
use crate::decode::protobuf::types::{Field, Form, Kind, MessageType, Shape, Types};
use crate::decode::protobuf::wire::{FieldIndex, MAX_DEPTH, Wire};
use crate::decode::protobuf::{scalar, well_known};
use crate::decode::style::Context;

/// Says whether the JSON has all fields of the bytes. A later variant is the greater loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::decode) enum Fields {
    All,
    /// A `google.protobuf.Value` is unset or not finite. Its JSON is that of a null or a string.
    AmbiguousValue,
    /// The schema lacks some fields. JSON has no form for them.
    OnlyKnown,
}

/// Appends the message of the type with this index. After an error, `out` may have a part of it.
pub(super) fn push(
    types: &Types,
    index: usize,
    payload: &[u8],
    context: Context<'_>,
    out: &mut Vec<u8>,
) -> Result<Fields, Fault> {
    let max_end = out.len() + max_json_bytes(payload.len());
    let mut printer = Printer { index: FieldIndex::new(payload), context, max_end, fields: Fields::All, out };
    printer.value(Place { types, depth: 0 }, Kind::Message(index), Wire::Delimited(payload))?;
    Ok(printer.fields)
}

struct Printer<'a, 'b> {
    index: FieldIndex<'a>,
    context: Context<'b>,
    max_end: usize,
    fields: Fields,
    out: &'b mut Vec<u8>,
}

/// The schema of the current message, which changes within an `Any`, and the number of messages around it.
#[derive(Clone, Copy)]
struct Place<'a> {
    types: &'a Types,
    depth: usize,
}

/// A range of the [`FieldIndex`].
type Indexes = Range<usize>;

impl<'a> Printer<'a, '_> {
    #[inline]
    fn value(&mut self, place: Place<'_>, kind: Kind, value: Wire<'a>) -> Result<(), Fault> {
        match (kind, value) {
            (Kind::Message(of), Wire::Delimited(bytes)) | (Kind::Group(of), Wire::Group(bytes)) => {
                let start = self.index.len();
                self.index.push(bytes)?;
                self.message(place, of, start)
            }
            (Kind::Bytes, Wire::Delimited(bytes)) => {
                (self.context.on_bytes)(bytes);
                scalar::push(place.types, kind, value, self.context.style.numbers, self.out)
            }
            _ => scalar::push(place.types, kind, value, self.context.style.numbers, self.out),
        }
    }

    /// Prints the fields that the index has from `start` on, and removes them from it.
    fn message(&mut self, outer: Place<'_>, of: usize, start: usize) -> Result<(), Fault> {
        if outer.depth > MAX_DEPTH {
            return Err(Fault::NotProtobuf);
        }
        let place = Place { depth: outer.depth + 1, ..outer };
        let message = &place.types.messages[of];
        let all = self.index.sort_from(start);
        if message.form != Form::Object && self.well_known(place, message, all.clone())? {
            self.note_unknown(message, all);
        } else {
            self.out.push(b'{');
            self.members(place, message, all)?;
            close(b'}', self.out);
        }
        self.index.truncate(start);
        Ok(())
    }

    /// Appends each member with a comma.
    fn members(&mut self, place: Place<'_>, message: &MessageType, all: Indexes) -> Result<(), Fault> {
        let replaced =
            if message.has_oneof { self.last_rivals(message, all.clone()) } else { BTreeMap::new() };
        let mut known = 0;
        let mut rest = all.clone();
        for field in &message.fields {
            let mut own = self.index.take(&mut rest, field.number);
            known += own.len();
            if let Some(last_rival) = replaced.get(&field.number) {
                self.drop_before(place, field, &mut own, *last_rival)?;
            }
            if field.shape != Shape::Optional || !own.is_empty() {
                self.member(place, field, own)?;
            }
        }
        let mut rest = all.clone();
        for extension in &message.extensions {
            let own = self.index.take(&mut rest, extension.number);
            known += own.len();
            let start = self.out.len();
            if !own.is_empty() {
                self.member(place, extension, own)?;
            }
            if extension.shape == Shape::List && self.out.ends_with(b"[],") {
                self.out.truncate(start);
            }
        }
        if known < all.len() {
            self.note_unknown(message, all);
        }
        Ok(())
    }

    /// Returns for each field of a `oneof` the last position of another one, if there is any. It replaces the values before it.
    fn last_rivals(&self, message: &MessageType, mut rest: Indexes) -> BTreeMap<u32, u32> {
        let mut last_values = Vec::new();
        for field in &message.fields {
            let last = self.index.take(&mut rest, field.number).next_back();
            if let (Some(oneof), Some(last)) = (field.oneof, last) {
                last_values.push((oneof, self.index.position(last), field.number));
            }
        }
        last_values.sort_unstable();
        let mut rivals = BTreeMap::new();
        for oneof in last_values.chunk_by(|one, next| one.0 == next.0) {
            if let [.., (_, second_last, _), (_, last, winner)] = oneof {
                rivals.extend(oneof.iter().map(|(_, _, number)| (*number, *last)));
                rivals.insert(*winner, *second_last);
            }
        }
        rivals
    }

    fn drop_before(
        &mut self,
        place: Place<'_>,
        field: &Field,
        own: &mut Indexes,
        position: u32,
    ) -> Result<(), Fault> {
        while own.start < own.end && self.index.position(own.start) < position {
            self.check(|printer| printer.value(place, field.kind, printer.index.value(own.start)))?;
            own.start += 1;
        }
        Ok(())
    }

    /// Prints a value that doesn't count, and removes it.
    fn check(&mut self, print: impl FnOnce(&mut Self) -> Result<(), Fault>) -> Result<(), Fault> {
        let before = (self.out.len(), self.fields);
        print(self)?;
        self.out.truncate(before.0);
        self.fields = before.1;
        Ok(())
    }

    fn note_unknown(&mut self, message: &MessageType, all: Indexes) {
        for at in all {
            let number = self.index.number(at);
            let has = |fields: &[Field]| fields.binary_search_by_key(&number, |field| field.number).is_ok();
            if has(&message.fields) || has(&message.extensions) {
                continue;
            }
            self.fields = Fields::OnlyKnown;
            if let Wire::Delimited(bytes) | Wire::Group(bytes) = self.index.value(at) {
                (self.context.on_unknown)(bytes);
            }
        }
    }

    #[inline(always)]
    fn member(&mut self, place: Place<'_>, field: &Field, own: Indexes) -> Result<(), Fault> {
        self.out.extend_from_slice(&field.member);
        // This is the usual field, and it needs none of the work in `field`.
        if field.is_scalar() && own.len() == 1 {
            scalar::push(
                place.types,
                field.kind,
                self.index.value(own.start),
                self.context.style.numbers,
                self.out,
            )?;
        } else {
            self.field(place, field, own)?;
        }
        self.end_item()
    }

    #[inline]
    fn end_item(&mut self) -> Result<(), Fault> {
        self.out.push(b',');
        if self.out.len() > self.max_end { Err(Fault::TooMuchJson) } else { Ok(()) }
    }

    /// Prints all that the bytes have for one field.
    fn field(&mut self, place: Place<'_>, field: &Field, mut own: Indexes) -> Result<(), Fault> {
        match (field.shape, field.kind) {
            (Shape::List, kind) => self.list(place, kind, own),
            (Shape::Map, Kind::Message(entry) | Kind::Group(entry)) => self.map(place, entry, own),
            (_, Kind::Message(of) | Kind::Group(of)) => {
                let start = self.index.len();
                for at in own {
                    match (field.kind, self.index.value(at)) {
                        (Kind::Message(_), Wire::Delimited(part)) | (Kind::Group(_), Wire::Group(part)) => {
                            self.index.push(part)?;
                        }
                        _ => return Err(Fault::NotProtobuf),
                    }
                }
                self.message(place, of, start)
            }
            (_, kind) => {
                let last = own.next_back().map(|last| self.index.value(last));
                for at in own {
                    self.check(|printer| printer.value(place, kind, printer.index.value(at)))?;
                }
                self.value(place, kind, last.unwrap_or_else(|| scalar::default(place.types, kind)))
            }
        }
    }

    fn list(&mut self, place: Place<'_>, kind: Kind, own: Indexes) -> Result<(), Fault> {
        let like = scalar::default(place.types, kind);
        self.out.push(b'[');
        for at in own {
            match (self.index.value(at), like) {
                (Wire::Delimited(mut packed), Wire::Varint(_) | Wire::Fixed32(_) | Wire::Fixed64(_)) => {
                    while !packed.is_empty() {
                        scalar::push(
                            place.types,
                            kind,
                            scalar::take_packed(like, &mut packed)?,
                            self.context.style.numbers,
                            self.out,
                        )?;
                        self.end_item()?;
                    }
                }
                (item, _) => {
                    self.value(place, kind, item)?;
                    self.end_item()?;
                }
            }
        }
        close(b']', self.out);
        Ok(())
    }

    fn map(&mut self, place: Place<'_>, entry: usize, own: Indexes) -> Result<(), Fault> {
        /// No field has this position.
        const NO_KEY: u32 = u32::MAX;
        let [key, value] = &*place.types.messages[entry].fields else { return Err(Fault::Schema) };
        let mut entries = Vec::with_capacity(own.len());
        for at in own {
            let mut all = self.push_sorted(self.index.value(at))?;
            let start = all.start;
            let last_key = self.index.take(&mut all, key.number).next_back();
            entries
                .push((last_key.map_or(NO_KEY, |last| self.index.position(last)), self.index.position(at)));
            self.index.truncate(start);
        }
        let order = |index: &FieldIndex<'a>, position| {
            let found = (position != NO_KEY).then(|| index.value_at(position));
            scalar::key_order(key.kind, found.unwrap_or(Wire::Varint(0)))
        };
        entries.sort_unstable_by_key(|(key, entry)| (order(&self.index, *key), *entry));
        self.out.push(b'{');
        let mut entries = entries.into_iter().peekable();
        while let Some((own_key, position)) = entries.next() {
            let print = |printer: &mut Self| printer.entry(place, [key, value], position);
            match entries.peek() {
                Some((next, _)) if order(&self.index, *next) == order(&self.index, own_key) => {
                    self.check(print)?;
                }
                _ => print(self)?,
            }
        }
        close(b'}', self.out);
        Ok(())
    }

    fn push_sorted(&mut self, message: Wire<'a>) -> Result<Indexes, Fault> {
        let start = self.index.len();
        self.index.push(scalar::bytes(message)?)?;
        Ok(self.index.sort_from(start))
    }

    fn entry(&mut self, place: Place<'_>, [key, value]: [&Field; 2], position: u32) -> Result<(), Fault> {
        let mut all = self.push_sorted(self.index.value_at(position))?;
        let start = all.start;
        let name_start = self.out.len();
        self.field(place, key, self.index.take(&mut all, key.number))?;
        if self.out.last() != Some(&b'"') {
            self.out.insert(name_start, b'"');
            self.out.push(b'"');
        }
        self.out.push(b':');
        self.field(place, value, self.index.take(&mut all, value.number))?;
        self.index.truncate(start);
        self.end_item()
    }

    /// Appends a type that has a JSON form of its own. Returns false if this value has none.
    fn well_known(&mut self, place: Place<'_>, message: &MessageType, all: Indexes) -> Result<bool, Fault> {
        let printed = match message.form {
            Form::Timestamp | Form::Duration => {
                let seconds = self.last(&all, 1, |value| scalar::integer(Kind::Int64, value))? as i64;
                let nanos = self.last(&all, 2, |value| scalar::integer(Kind::Int32, value))? as i32;
                match message.form {
                    Form::Timestamp => well_known::push_timestamp(seconds, nanos, self.out),
                    _ => well_known::push_duration(seconds, nanos, self.out),
                }
            }
            Form::FieldMask => {
                let mut mask = String::new();
                let mut paths = self.index.take(&mut all.clone(), 1);
                let added = paths.try_for_each(|at| {
                    well_known::add_path(scalar::text(self.index.value(at)).ok()?, &mut mask)
                });
                added.map(|()| push_text(&mask, self.out))
            }
            Form::Decimal { unscaled, scale } if self.context.style.is_readable => {
                let unscaled = self.last(&all, unscaled, scalar::bytes).ok();
                let scale = self.last(&all, scale, |value| scalar::integer(Kind::Int32, value)).ok();
                unscaled.zip(scale).and_then(|(unscaled, scale)| {
                    decimal::push(unscaled, scale as i64, self.context.style.numbers, self.out)
                })
            }
            Form::Wrapper => {
                let Some(field) = message.fields.first() else { return Ok(false) };
                Some(self.field(place, field, self.index.take(&mut all.clone(), field.number))?)
            }
            Form::Value => Some(self.dynamic_value(place, message, all)?),
            Form::Any => Some(self.any(place, &all)?),
            Form::Object | Form::Decimal { .. } => None,
        };
        Ok(printed.is_some())
    }

    /// Reads all values of a field, and returns the last one.
    fn last<T: Default>(
        &self,
        all: &Indexes,
        number: u32,
        read: impl Fn(Wire<'a>) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        self.index.take(&mut all.clone(), number).try_fold(T::default(), |_, at| read(self.index.value(at)))
    }

    fn dynamic_value(
        &mut self,
        place: Place<'_>,
        message: &MessageType,
        mut all: Indexes,
    ) -> Result<(), Fault> {
        let replaced = self.last_rivals(message, all.clone());
        let mut chosen = None;
        for field in &message.fields {
            let mut own = self.index.take(&mut all, field.number);
            self.drop_before(place, field, &mut own, replaced.get(&field.number).copied().unwrap_or(0))?;
            chosen = chosen.or((!own.is_empty()).then_some((field, own)));
        }
        let is_ambiguous = match chosen {
            Some((field, own)) => {
                self.field(place, field, own)?;
                matches!(field.kind, Kind::Double) && self.out.ends_with(b"\"")
            }
            None => {
                self.out.extend_from_slice(b"null");
                true
            }
        };
        if is_ambiguous {
            self.fields = self.fields.max(Fields::AmbiguousValue);
        }
        Ok(())
    }

    /// A message whose type is unknown, or doesn't fit, is shown as bytes.
    fn any(&mut self, place: Place<'_>, all: &Indexes) -> Result<(), Fault> {
        let url = self.last(all, 1, scalar::text)?;
        let bytes = self.last(all, 2, scalar::bytes)?;
        self.out.push(b'{');
        if !url.is_empty() || !bytes.is_empty() {
            self.out.extend_from_slice(b"\"@type\":");
            push_text(url, self.out);
            self.out.push(b',');
            let before = (self.out.len(), self.index.len(), self.fields);
            match self.packed(place, url.rsplit('/').next().unwrap_or(url), bytes) {
                Err(Fault::NoMessage | Fault::NotProtobuf) => {
                    self.out.truncate(before.0);
                    self.fields = before.2;
                    self.out.extend_from_slice(b"\"value\":");
                    self.value(place, Kind::Bytes, Wire::Delimited(bytes))?;
                }
                printed => printed?,
            }
            self.index.truncate(before.1);
        }
        close(b'}', self.out);
        Ok(())
    }

    fn packed(&mut self, place: Place<'_>, name: &str, bytes: &'a [u8]) -> Result<(), Fault> {
        let is_foreign = !name.is_empty() && place.types.index_of(name).is_none();
        let foreign = is_foreign.then(|| (self.context.find_type)(name)).flatten();
        let types = foreign.as_deref().unwrap_or(place.types);
        let of = types.index_of(name).ok_or(Fault::NoMessage)?;
        let message = &types.messages[of];
        if !matches!(message.form, Form::Object | Form::Decimal { .. }) {
            self.out.extend_from_slice(b"\"value\":");
            return self.value(Place { types, ..place }, Kind::Message(of), Wire::Delimited(bytes));
        }
        let all = self.push_sorted(Wire::Delimited(bytes))?;
        self.members(Place { types, depth: place.depth + 1 }, message, all)
    }
}
