//! Turns JSON into Avro's bytes. It refuses unknown fields, and rounds nothing but floats.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::decode::avro::logical::Logical;
use crate::decode::avro::schema::{Field, Schema, Type, TypeIndex};
use crate::decode::decimal::Decimal;
use crate::decode::fault::{Fault, MAX_DEPTH, Misfit};
use crate::decode::style::AvroJson;
use crate::decode::tree::{Json, by_name};
use crate::decode::varint;

/// The most values that are tried for each byte of JSON. Unions of similar records can take exponential time, and so can defaults.
const STEPS_PER_BYTE: usize = 64;
const FREE_STEPS: usize = 100_000;

impl Schema {
    /// Appends the bytes of a value. After an error, `out` may have a part of them.
    pub(in crate::decode) fn encode(
        &self,
        json: &str,
        form: AvroJson,
        out: &mut Vec<u8>,
    ) -> Result<(), Misfit> {
        let steps_left = FREE_STEPS.saturating_add(json.len().saturating_mul(STEPS_PER_BYTE));
        let mut writer = Writer { schema: self, form, guesses: 0, steps_left, out };
        let written = writer.value(self.root, &Json::parse(json)?, 0);
        if writer.steps_left == 0 {
            Err(Misfit::new("its unions are too ambiguous; use avro_json=tagged"))
        } else {
            written
        }
    }
}

struct Writer<'a> {
    schema: &'a Schema,
    form: AvroJson,
    /// Counts values that fit, but that the reader would have shown in another way. A union prefers a branch without them.
    guesses: usize,
    steps_left: usize,
    out: &'a mut Vec<u8>,
}

impl Writer<'_> {
    fn value(&mut self, index: TypeIndex, json: &Json<'_>, depth: usize) -> Result<(), Misfit> {
        self.steps_left = self.steps_left.saturating_sub(1);
        if depth > MAX_DEPTH || self.steps_left == 0 {
            return Err(Misfit::new(Fault::Depth));
        }
        match (self.schema.get(index), json) {
            (Type::Union(branches), _) => self.union(branches, json, depth),
            (Type::Record { fields, .. }, Json::Object(members)) => self.record(fields, members, depth + 1),
            (Type::Array(of), Json::List(items)) => self.block(items, |writer, index, item| {
                writer.value(*of, item, depth + 1).map_err(|misfit| misfit.in_item(index))
            }),
            (Type::Map(of), Json::Object(members)) => self.block(members, |writer, _, (name, value)| {
                varint::push_bytes(name.as_bytes(), writer.out);
                writer.value(*of, value, depth + 1).map_err(|misfit| misfit.in_member(name))
            }),
            (other, _) => self.scalar(other, json).ok_or_else(|| unexpected(&self.describe(other), json)),
        }
    }

    fn scalar(&mut self, of: &Type, json: &Json<'_>) -> Option<()> {
        let logical = of.logical().filter(|_| self.form == AvroJson::Plain);
        match (of, json) {
            (Type::Null, Json::Null) => {}
            (Type::Boolean, Json::Bool(flag)) => self.out.push((*flag).into()),
            (Type::Int(_), _) => {
                varint::push_signed(i32::try_from(self.integer(logical, json)?).ok()?.into(), self.out);
            }
            (Type::Long(_), _) => varint::push_signed(self.integer(logical, json)?, self.out),
            (Type::Float, _) => {
                let (text, wide) = self.float(json)?;
                let narrow =
                    text.parse::<f32>().ok().filter(|narrow| narrow.is_finite() == wide.is_finite())?;
                self.guesses += usize::from(wide.is_finite() && narrow.to_string().parse() != Ok(wide));
                self.out.extend_from_slice(&narrow.to_le_bytes());
            }
            (Type::Double, _) => {
                self.float(json).map(|(_, wide)| self.out.extend_from_slice(&wide.to_le_bytes()))?;
            }
            (Type::Bytes(_), _) => varint::push_bytes(&self.bytes(logical, json, None)?, self.out),
            (Type::Fixed { len, .. }, _) => {
                let bytes = self.bytes(logical, json, Some(*len)).filter(|bytes| bytes.len() == *len)?;
                self.out.extend_from_slice(&bytes);
            }
            (Type::String, Json::Text(text)) => varint::push_bytes(text.as_bytes(), self.out),
            (Type::Enum { symbols, .. }, Json::Text(text)) => {
                varint::push_index(symbols.iter().position(|symbol| **symbol == **text)?, self.out);
            }
            _ => return None,
        }
        Some(())
    }

    fn integer(&mut self, logical: Option<Logical>, json: &Json<'_>) -> Option<i64> {
        match json {
            Json::Text(text) => logical?.parse_number(text),
            Json::Number(text) => {
                let plain = text.parse().ok();
                self.guesses += usize::from(plain.is_none() || logical.is_some());
                // `jq` writes large integers with an exponent.
                plain.or_else(|| Decimal::parse(text)?.with_scale(0)?.to_integer())
            }
            _ => None,
        }
    }

    fn float<'a>(&mut self, json: &'a Json<'_>) -> Option<(&'a str, f64)> {
        match json {
            Json::Text(text) if ["NaN", "Infinity", "-Infinity"].contains(&&**text) => {
                Some((text, text.parse().ok()?))
            }
            Json::Number(text) => {
                self.guesses += usize::from(!text.contains(['.', 'e', 'E']));
                Some((text, text.parse::<f64>().ok().filter(|wide| wide.is_finite())?))
            }
            _ => None,
        }
    }

    fn bytes(&mut self, logical: Option<Logical>, json: &Json<'_>, len: Option<usize>) -> Option<Vec<u8>> {
        match (logical, json) {
            (Some(logical), Json::Text(text)) => logical.parse_bytes(text, len),
            (Some(logical), Json::Number(text)) => {
                logical.parse_bytes(text, len).inspect(|_| self.guesses += 1)
            }
            (None, Json::Text(text)) if self.form == AvroJson::Plain => STANDARD.decode(text).ok(),
            (None, Json::Text(text)) => text.chars().map(|letter| u8::try_from(letter).ok()).collect(),
            _ => None,
        }
    }

    fn block<T>(
        &mut self,
        items: &[T],
        write: impl Fn(&mut Self, usize, &T) -> Result<(), Misfit>,
    ) -> Result<(), Misfit> {
        if !items.is_empty() {
            varint::push_index(items.len(), self.out);
        }
        items.iter().enumerate().try_for_each(|(index, item)| write(self, index, item))?;
        self.out.push(0);
        Ok(())
    }

    fn record(
        &mut self,
        fields: &[Field],
        members: &[(String, Json<'_>)],
        depth: usize,
    ) -> Result<(), Misfit> {
        let mut given = by_name(members);
        let values: Vec<_> = fields.iter().map(|field| given.remove(&*field.name)).collect();
        if let Some(name) = given.keys().next() {
            return Err(Misfit::new("the schema has no such field").in_member(name));
        }
        fields.iter().zip(values).try_for_each(|(field, value)| {
            let written = match (value, &field.default) {
                (Some(value), _) => self.value(field.of, value, depth),
                (None, Some(default)) => self.default(field.of, default, depth),
                (None, None) => Err(Misfit::new("it is missing, and has no default")),
            };
            written.map_err(|misfit| misfit.in_member(&field.name))
        })
    }

    /// A default is tagged JSON, except that its unions have no tag.
    fn default(&mut self, of: TypeIndex, default: &str, depth: usize) -> Result<(), Misfit> {
        self.guesses += 1;
        let form = std::mem::replace(&mut self.form, AvroJson::Tagged);
        let written = Json::parse(default).and_then(|json| self.value(of, &json, depth));
        self.form = form;
        written.map_err(|_| Misfit::new("it is missing, and its default doesn't fit its type"))
    }

    /// Takes the first branch that fits without a guess, or else the first that fits. Both forms accept values with and without a tag.
    fn union(&mut self, branches: &[TypeIndex], json: &Json<'_>, depth: usize) -> Result<(), Misfit> {
        let schema = self.schema;
        let tagged = match json {
            Json::Object(members) if members.len() == 1 => members.first().and_then(|(tag, value)| {
                branches
                    .iter()
                    .enumerate()
                    .find(|(_, of)| schema.get(**of).name() == tag)
                    .map(|found| (found, value))
            }),
            _ => None,
        };
        let (first, last) = if self.form == AvroJson::Tagged { (tagged, None) } else { (None, tagged) };
        let untagged = branches.iter().enumerate().map(|branch| (branch, json)).filter(|_| first.is_none());
        let (start, guesses) = (self.out.len(), self.guesses);
        let (mut guessed, mut deepest) = (None, None::<Misfit>);
        for ((index, of), value) in first.into_iter().chain(untagged).chain(last) {
            varint::push_index(index, self.out);
            match self.value(*of, value, depth) {
                Ok(()) if self.guesses == guesses => return Ok(()),
                Ok(()) => guessed = guessed.or_else(|| Some(self.out.split_off(start))),
                Err(misfit) => {
                    deepest = deepest.filter(|known| known.path.len() >= misfit.path.len()).or(Some(misfit));
                }
            }
            self.out.truncate(start);
            self.guesses = guesses;
        }
        let misfit = || {
            let names: Vec<_> = branches.iter().map(|of| self.describe(schema.get(*of))).collect();
            deepest
                .filter(|misfit| !misfit.path.is_empty())
                .unwrap_or_else(|| unexpected(&names.join(" or "), json))
        };
        let mut bytes = guessed.ok_or_else(misfit)?;
        self.out.append(&mut bytes);
        self.guesses += 1;
        Ok(())
    }

    fn describe(&self, of: &Type) -> String {
        let is_plain = self.form == AvroJson::Plain;
        let bytes = if is_plain { "bytes in Base64" } else { "bytes in ISO 8859-1" };
        match (of.logical().filter(|_| is_plain), of) {
            (Some(logical), _) => logical.expected(),
            (_, Type::Bytes(_)) => bytes.to_owned(),
            (_, Type::Fixed { len, .. }) => format!("{len} {bytes}"),
            (_, Type::Enum { symbols, .. }) => format!("one of {:.120}", symbols.join(", ")),
            _ => of.name().to_owned(),
        }
    }
}

fn unexpected(expected: &str, json: &Json<'_>) -> Misfit {
    Misfit::new(format!("expected {expected}, not {json}"))
}
