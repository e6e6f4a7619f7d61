//! Turns JSON into Avro's bytes. It refuses unknown fields, and rounds nothing but floats.
//!
//! Plain JSON doesn't name the branch of a union, which belongs to the value. An exported value that fits several branches is refused, so
//! an edit never changes the branch. A new value takes the first one with a warning, unless they are records.
//!
//! Other tools spell some values in ways that mean something else here. Those keep our meaning, and get a warning.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::decode::avro::loose::corrected_default;
use crate::decode::avro::schema::{Field, Schema, Type, TypeIndex, short};
use crate::decode::decimal::Decimal;
use crate::decode::fault::{Fault, MAX_DEPTH, Misfit};
use crate::decode::logical::Logical;
use crate::decode::style::{AvroJson, Provenance, Style, Writing, Written};
use crate::decode::tree::{Json, by_name};
use crate::decode::varint;
use crate::decode::warnings::Concern;

/// The most values that are tried for each byte of JSON. Unions of similar records can take exponential time, and so can defaults.
const STEPS_PER_BYTE: usize = 64;
const FREE_STEPS: usize = 100_000;

impl Schema {
    pub(in crate::decode) fn encode(&self, json: &str, writing: Writing<'_>) -> Result<Written, Misfit> {
        let Writing { style, provenance, .. } = writing;
        self.encode_in(json, style, provenance).map_err(|mut misfit| {
            let tagged = Style { avro_json: AvroJson::Tagged, ..style };
            let may_be_of_tool = style != tagged && provenance != Provenance::Export && !misfit.is_ambiguous;
            if may_be_of_tool && self.encode_in(json, tagged, provenance).is_ok() {
                misfit.cause +=
                    "; if this JSON comes from kafkactl or a console consumer, add -o avro_json=tagged";
            }
            misfit
        })
    }

    fn encode_in(&self, json: &str, style: Style, provenance: Provenance) -> Result<Written, Misfit> {
        let mut payload = Vec::new();
        let mut writer = Writer { style, provenance: Some(provenance), ..self.writer(json, &mut payload) };
        let written = writer.value(self.root, &Json::parse(json)?, 0);
        if writer.steps_left == 0 {
            return Err(Misfit::ambiguous(
                "the JSON fits too many branches of its unions; name each branch, and add -o avro_json=tagged",
            ));
        }
        let doubts = writer.doubts;
        written.map(|()| Written { of_type: Vec::new(), payload, doubts })
    }

    /// Returns the bytes that stand for a field which a record lacks.
    pub(super) fn encode_default(&self, field: &Field) -> Result<Vec<u8>, Misfit> {
        let mut bytes = Vec::new();
        let json = field.default.as_deref().unwrap_or_default();
        self.writer(json, &mut bytes).record(std::slice::from_ref(field), &[], 0)?;
        Ok(bytes)
    }

    pub(super) fn is_nullable(&self, of: TypeIndex) -> bool {
        match self.get(of) {
            Type::Union(branches) => branches.iter().any(|branch| matches!(self.get(*branch), Type::Null)),
            other => matches!(other, Type::Null),
        }
    }

    /// Returns the only branch that `{"TAG": VALUE}` names, and the value. `tag_of` gets the full name of a branch.
    fn tagged_branch<'a>(
        &self,
        branches: &[TypeIndex],
        json: &'a Json<'a>,
        tag_of: fn(&str) -> &str,
    ) -> Option<(usize, &'a Json<'a>)> {
        let Json::Object(members) = json else { return None };
        let [(tag, value)] = &**members else { return None };
        let mut named = branches.iter().enumerate().filter(|(_, of)| tag_of(self.get(**of).name()) == tag);
        let (index, first) = named.next()?;
        named.all(|(_, other)| self.get(*other).name() == self.get(*first).name()).then_some((index, value))
    }

    fn writer<'a>(&'a self, json: &str, out: &'a mut Vec<u8>) -> Writer<'a> {
        let steps_left = FREE_STEPS.saturating_add(json.len().saturating_mul(STEPS_PER_BYTE));
        Writer {
            schema: self,
            style: Style::default(),
            provenance: None,
            fit: Fit::Exact,
            doubts: Vec::new(),
            steps_left,
            out,
        }
    }
}

struct Writer<'a> {
    schema: &'a Schema,
    style: Style,
    /// `None` within a default, whose unions take the first branch that fits.
    provenance: Option<Provenance>,
    /// The worst fit of the values in the current branch of a union.
    fit: Fit,
    doubts: Vec<(Concern, String)>,
    steps_left: usize,
    out: &'a mut Vec<u8>,
}

/// How well a value fits a type, from the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    /// The reader would show the bytes as this text.
    Exact,
    /// The reader would spell a number in another way, and `jq` may have changed that: `1` for `1.0`.
    Respelled,
    /// The reader would show something else.
    Guessed,
    /// The value is a default that the specification doesn't allow, but Java reads.
    Corrected,
}

/// A branch of a union that a value fits.
struct Fitting {
    of: TypeIndex,
    fit: Fit,
    doubts: Vec<(Concern, String)>,
    bytes: Vec<u8>,
}

impl Writer<'_> {
    fn value(&mut self, index: TypeIndex, json: &Json<'_>, depth: usize) -> Result<(), Misfit> {
        self.steps_left = self.steps_left.saturating_sub(1);
        if depth > MAX_DEPTH || self.steps_left == 0 {
            return Err(Misfit::new(Fault::Depth));
        }
        let of = self.schema.get(index);
        let corrected = if self.provenance.is_none() { corrected_default(of, json) } else { None };
        let json = corrected.as_ref().inspect(|_| self.note(Fit::Corrected)).unwrap_or(json);
        match (of, json) {
            (Type::Union(branches), _) => self.union(branches, json, depth),
            (Type::Record { is_decimal: true, .. }, Json::Text(text)) if self.style.is_readable => {
                self.decimal(text).ok_or_else(|| unexpected("a decimal", json))
            }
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
        let logical = self.logical(of);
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
                if wide.is_finite() && narrow.to_string().parse() != Ok(wide) {
                    self.note(Fit::Guessed);
                }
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
                if plain.is_none() {
                    // `jq` writes large integers with an exponent.
                    self.note(if text.contains(['e', 'E']) { Fit::Respelled } else { Fit::Guessed });
                }
                let number = plain.or_else(|| Decimal::parse(text)?.with_scale(0)?.to_integer())?;
                if logical.and_then(|logical| logical.push_number(number, &mut Vec::new())).is_some() {
                    self.note(Fit::Guessed);
                }
                Some(number)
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
                if !text.contains(['.', 'e', 'E']) {
                    self.note(Fit::Respelled);
                }
                Some((text, text.parse::<f64>().ok().filter(|wide| wide.is_finite())?))
            }
            _ => None,
        }
    }

    fn bytes(&mut self, logical: Option<Logical>, json: &Json<'_>, len: Option<usize>) -> Option<Vec<u8>> {
        let bytes = match (logical, json) {
            (Some(logical), Json::Text(text)) => logical.parse_bytes(text, len).or_else(|| {
                // A decimal without bytes has no digits, so the reader shows it as empty Base64.
                text.is_empty().then(Vec::new)
            }),
            (Some(logical), Json::Number(text)) => {
                logical.parse_bytes(text, len).inspect(|_| self.note(Fit::Guessed))
            }
            (None, Json::Text(text)) if self.style.avro_json == AvroJson::Plain => STANDARD.decode(text).ok(),
            (None, Json::Text(text)) => latin1(text),
            _ => None,
        }?;
        if let Some(other) = json.as_text().and_then(|text| self.meaning_in_tool(logical, text, len)) {
            let own = logical.map_or("Base64", |_| "the value that it spells");
            let text = format!(
                "{json} is read as {own}, but in kafkactl's JSON it means {other}; for that meaning, add -o avro_json=tagged"
            );
            self.doubts.push((Concern::Spelling, text));
        }
        Some(bytes)
    }

    /// Describes the value that `text` has if each letter is a byte, and if a tool may have written it that way.
    fn meaning_in_tool(&self, logical: Option<Logical>, text: &str, len: Option<usize>) -> Option<String> {
        let is_suspect = match (self.provenance?, logical) {
            (Provenance::Tool, _) => self.style.avro_json == AvroJson::Plain && !text.is_empty(),
            // Our own JSON and most people's have a point. A decimal's bytes hardly ever spell a number with one.
            (Provenance::New, Some(Logical::Decimal { scale: 1.., .. })) => !text.contains('.'),
            _ => false,
        };
        let bytes =
            is_suspect.then(|| latin1(text))?.filter(|bytes| len.is_none_or(|len| len == bytes.len()))?;
        let Some(logical) = logical else { return Some("one byte for each letter".to_owned()) };
        let mut shown = Vec::new();
        logical.push_bytes(&bytes, self.style.numbers, &mut shown)?;
        let shown = String::from_utf8(shown).ok()?.replace('"', "");
        // A decimal with too many digits can't be meant.
        logical.parse_bytes(&shown, len).map(|_| shown)
    }

    fn decimal(&mut self, text: &str) -> Option<()> {
        let decimal = Decimal::parse(text)?;
        varint::push_signed(decimal.scale, self.out);
        varint::push_bytes(&decimal.to_bytes(None)?, self.out);
        Some(())
    }

    fn logical(&self, of: &Type) -> Option<Logical> {
        of.annotation()?.in_style(self.style)
    }

    fn note(&mut self, fit: Fit) {
        self.fit = self.fit.max(fit);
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
                (None, Some(default)) => self.default(field, default, depth),
                (None, None) if self.provenance.is_some() && self.schema.is_nullable(field.of) => Err(Misfit::new(
                    "it is missing, and has no default; kafbat UI leaves nulls out, so add the field as null, or use `topicfs copy`",
                )),
                (None, None) => Err(Misfit::new("it is missing, and has no default")),
            };
            written.map_err(|misfit| misfit.in_member(&field.name))
        })
    }

    /// A default is tagged JSON, except that its unions have no tag.
    fn default(&mut self, field: &Field, default: &str, depth: usize) -> Result<(), Misfit> {
        let Field { name, of, .. } = field;
        let may_be_of_tool = matches!(self.provenance, Some(Provenance::New | Provenance::Tool));
        if may_be_of_tool && default != "null" && self.schema.is_nullable(*of) {
            let text = format!(
                "the missing field `{name}` gets its default {default:.40}, but kafbat UI leaves out fields that are null; \
                 add the field to the JSON, or use `topicfs copy`"
            );
            self.doubts.push((Concern::Default, text));
        }
        let outer = (self.style, self.provenance.take(), self.fit.max(Fit::Guessed));
        self.style.avro_json = AvroJson::Tagged;
        let written = Json::parse(default).and_then(|json| self.value(*of, &json, depth));
        (self.style, self.provenance, self.fit) = outer;
        written.map_err(|_| Misfit::new("it is missing, and its default doesn't fit its type"))
    }

    /// Both forms accept values with and without a tag. In the plain form, a tag counts only if no branch fits exactly without it.
    /// A tag in a default, or without its namespace as kafbat UI writes it, counts only if nothing else fits.
    fn union(&mut self, branches: &[TypeIndex], json: &Json<'_>, depth: usize) -> Result<(), Misfit> {
        let schema = self.schema;
        let is_default = self.provenance.is_none();
        let tagged = schema.tagged_branch(branches, json, |name| name);
        let (mut fitting, mut misfits) = (Vec::new(), Vec::new());
        if tagged.is_none() || self.style.avro_json == AvroJson::Plain || is_default {
            for index in 0..branches.len() {
                self.try_branch(branches, index, json, depth)
                    .map_or_else(|misfit| misfits.push(misfit), |one| fitting.push(one));
            }
        }
        let tagged =
            tagged.or_else(|| fitting.is_empty().then(|| schema.tagged_branch(branches, json, short))?);
        if let Some((index, value)) =
            tagged.filter(|_| fitting.iter().all(|one: &Fitting| !is_default && one.fit != Fit::Exact))
        {
            self.try_branch(branches, index, value, depth)
                .map_or_else(|misfit| misfits.push(misfit), |one| fitting = vec![one]);
        }
        if let Some(index) = misfits.iter().position(|misfit| misfit.is_ambiguous) {
            return Err(misfits.swap_remove(index));
        }
        // A default takes the first branch for which it is valid.
        fitting.sort_by_key(|one| if is_default { one.fit.max(Fit::Guessed) } else { one.fit });
        let Some((best, others)) = fitting.split_first_mut() else {
            let deepest = misfits.into_iter().rev().max_by_key(|misfit| misfit.path.len());
            let names: Vec<_> = branches.iter().map(|of| self.describe(schema.get(*of))).collect();
            return Err(deepest
                .filter(|misfit| !misfit.path.is_empty())
                .unwrap_or_else(|| unexpected(&names.join(" or "), json)));
        };
        let choice = self.check_rivals(best, others, json)?;
        self.doubts.extend(choice.map(|text| (Concern::Choice, text)));
        self.doubts.append(&mut best.doubts);
        self.note(best.fit);
        self.out.append(&mut best.bytes);
        Ok(())
    }

    fn try_branch(
        &mut self,
        branches: &[TypeIndex],
        index: usize,
        json: &Json<'_>,
        depth: usize,
    ) -> Result<Fitting, Misfit> {
        let (start, of) = (self.out.len(), branches[index]);
        // Most unions are a type or null, and a message for each null would take longer than encoding it.
        let is_null = matches!(json, Json::Null);
        let may_be_corrected =
            || self.provenance.is_none() && corrected_default(self.schema.get(of), json).is_some();
        if matches!(self.schema.get(of), Type::Null) != is_null && !may_be_corrected() {
            return Err(Misfit::new(""));
        }
        let outer_fit = std::mem::replace(&mut self.fit, Fit::Exact);
        let outer_doubts = self.doubts.len();
        varint::push_index(index, self.out);
        let written = self.value(of, json, depth);
        let fit = std::mem::replace(&mut self.fit, outer_fit);
        let fitting = Fitting {
            of,
            fit,
            doubts: self.doubts.split_off(outer_doubts),
            bytes: self.out.split_off(start),
        };
        written.map(|()| fitting)
    }

    /// Fails if another branch than the best one may be meant, or describes the choice.
    fn check_rivals(
        &self,
        best: &Fitting,
        others: &[Fitting],
        json: &Json<'_>,
    ) -> Result<Option<String>, Misfit> {
        let Some(provenance) = self.provenance else { return Ok(None) };
        // An edit may have dropped the offset that marks an export, and `jq` 1.6 writes 1.0 as 1.
        let worst = best.fit.max(Fit::Respelled);
        let Some(rival) = others.first().filter(|rival| rival.fit <= worst) else { return Ok(None) };
        let types = [best.of, rival.of].map(|of| self.schema.get(of));
        let [first, second] = types.map(Type::name);
        let cause = format!("{json} fits the branches {first} and {second} of a union");
        let advice = format!("write {{\"{second}\": ..}} to name a branch");
        match provenance {
            Provenance::Export => Err(Misfit::ambiguous(format!(
                "{cause}; {advice}, or export with -o avro_json=tagged, which keeps it"
            ))),
            _ if rival.fit == best.fit && types.iter().all(|of| matches!(of, Type::Record { .. })) => {
                Err(Misfit::ambiguous(format!("{cause}; {advice}")))
            }
            _ => Ok(Some(format!("{cause}, and is stored as {first}; {advice}"))),
        }
    }

    fn describe(&self, of: &Type) -> String {
        let is_plain = self.style.avro_json == AvroJson::Plain;
        let bytes = if is_plain { "bytes in Base64" } else { "bytes in ISO 8859-1" };
        match (self.logical(of), of) {
            (Some(logical), _) => logical.expected(),
            (_, Type::Bytes(_)) => bytes.to_owned(),
            (_, Type::Fixed { len, .. }) => format!("{len} {bytes}"),
            (_, Type::Enum { symbols, .. }) => format!("one of {:.120}", symbols.join(", ")),
            _ => of.name().to_owned(),
        }
    }
}

fn latin1(text: &str) -> Option<Vec<u8>> {
    text.chars().map(|letter| u8::try_from(letter).ok()).collect()
}

fn unexpected(expected: &str, json: &Json<'_>) -> Misfit {
    Misfit::new(format!("expected {expected}, not {json}"))
}
