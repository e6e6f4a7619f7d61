//! Turns Avro's bytes into JSON text in one pass, without a tree.

use crate::decode::avro::schema::{Field, Schema, Type, TypeIndex};
use crate::decode::decimal;
use crate::decode::fault::{Fault, MAX_DEPTH, max_json_bytes};
use crate::decode::jackson::{java_float, push_json_string};
use crate::decode::json::{
    close, push_base64, push_bool, push_float, push_if_plain, push_integer, push_text,
};
use crate::decode::logical::Annotation;
use crate::decode::style::{AvroJson, Context, Style};
use crate::decode::varint;
use crate::units::printable::escape_controls;

impl Schema {
    /// Appends the JSON of a payload that is exactly one value. After an error, `out` may have a part of it.
    pub(in crate::decode) fn decode(
        &self,
        mut payload: &[u8],
        context: Context<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), Fault> {
        let max_end = out.len() + max_json_bytes(payload.len());
        self.decode_next(&mut payload, context, max_end, out)?;
        if payload.is_empty() { Ok(()) } else { Err(Fault::LeftOver) }
    }

    /// Takes one value from `rest`. `out` may grow to about `max_end` bytes.
    pub(super) fn decode_next(
        &self,
        rest: &mut &[u8],
        context: Context<'_>,
        max_end: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), Fault> {
        let start = out.len();
        let mut reader = Reader { schema: self, rest, context, max_end, out };
        reader.value(self.root, 0)?;
        reader.check_limits(0)?;
        *rest = reader.rest;
        if context.style.avro_json == AvroJson::Tagged {
            let mut json = out.split_off(start);
            escape_controls(&mut json);
            out.append(&mut json);
        }
        Ok(())
    }
}

struct Reader<'a, 'b> {
    schema: &'a Schema,
    rest: &'b [u8],
    context: Context<'a>,
    max_end: usize,
    out: &'a mut Vec<u8>,
}

impl Reader<'_, '_> {
    fn value(&mut self, index: TypeIndex, depth: usize) -> Result<(), Fault> {
        let rest = &mut self.rest;
        match self.schema.get(index) {
            Type::Null => self.out.extend_from_slice(b"null"),
            Type::Boolean => match varint::take_array(rest)? {
                [byte @ (0 | 1)] => push_bool(byte == 1, self.out),
                _ => return Err(Fault::Range),
            },
            Type::Int(logical) => {
                let number = i32::try_from(varint::take_signed(rest)?).map_err(|_| Fault::Range)?;
                self.number(number.into(), *logical);
            }
            Type::Long(logical) => varint::take_signed(rest).map(|number| self.number(number, *logical))?,
            Type::Float => varint::take_array(rest).map(|bytes| self.float(f32::from_le_bytes(bytes)))?,
            Type::Double => varint::take_array(rest).map(|bytes| self.float(f64::from_le_bytes(bytes)))?,
            Type::Bytes(logical) => varint::take_bytes(rest).map(|bytes| self.bytes(bytes, *logical))?,
            Type::Fixed { len, logical, .. } => {
                varint::take(rest, *len).map(|bytes| self.bytes(bytes, *logical))?;
            }
            Type::String => self.string()?,
            Type::Enum { symbols, .. } => {
                push_text(symbols.get(varint::take_index(rest)?).ok_or(Fault::Range)?, self.out);
            }
            Type::Record { fields, is_decimal: true, .. } => {
                self.decimal().map_or_else(|| self.record(fields, depth + 1), Ok)?;
            }
            Type::Undefined(_) => return Err(Fault::Schema),
            Type::Record { fields, .. } => self.record(fields, depth + 1)?,
            Type::Array(items) => self.blocks(*b"[]", depth + 1, |reader| reader.value(*items, depth + 1))?,
            Type::Map(values) => self.blocks(*b"{}", depth + 1, |reader| {
                reader.string()?;
                reader.out.push(b':');
                reader.value(*values, depth + 1)
            })?,
            Type::Union(branches) => {
                let branch = *branches.get(varint::take_index(rest)?).ok_or(Fault::Range)?;
                self.branch(branches, branch, depth)?;
            }
        }
        Ok(())
    }

    fn record(&mut self, fields: &[Field], depth: usize) -> Result<(), Fault> {
        self.check_limits(depth)?;
        self.out.push(b'{');
        for field in fields {
            self.out.extend_from_slice(&field.member);
            self.value(field.of, depth)?;
            self.out.push(b',');
        }
        close(b'}', self.out);
        Ok(())
    }

    /// Reads Debezium's record of a scale and digits as one number. `None` if it is to be shown as a record.
    fn decimal(&mut self) -> Option<()> {
        let style = self.context.style;
        let mut rest = (style.is_readable && style.avro_json == AvroJson::Plain).then_some(self.rest)?;
        let scale = varint::take_signed(&mut rest).ok()?;
        decimal::push(varint::take_bytes(&mut rest).ok()?, scale, style.numbers, self.out)?;
        self.rest = rest;
        Some(())
    }

    /// Reads the items of an array or map.
    fn blocks(
        &mut self,
        [opening, closing]: [u8; 2],
        depth: usize,
        item: impl Fn(&mut Self) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        self.out.push(opening);
        loop {
            let count = varint::take_count(&mut self.rest)?;
            if count == 0 {
                close(closing, self.out);
                return Ok(());
            }
            for _ in 0..count {
                self.check_limits(depth)?;
                item(self)?;
                self.out.push(b',');
            }
        }
    }

    fn branch(&mut self, branches: &[TypeIndex], branch: TypeIndex, depth: usize) -> Result<(), Fault> {
        let tag = match (self.schema.get(branch), self.context.style) {
            (Type::Null, _) => None,
            (chosen, Style { avro_json: AvroJson::Tagged, .. }) => Some(chosen.name()),
            (_, Style { tags_rivals: true, .. }) => self.schema.field_of_branch(branches, branch),
            _ => None,
        };
        let Some(tag) = tag else { return self.value(branch, depth) };
        self.out.push(b'{');
        push_text(tag, self.out);
        self.out.push(b':');
        self.value(branch, depth)?;
        self.out.push(b'}');
        Ok(())
    }

    fn number(&mut self, number: i64, annotation: Option<Annotation>) {
        let logical = annotation.and_then(|annotation| annotation.in_style(self.context.style));
        if logical.and_then(|logical| logical.push_number(number, self.out)).is_none() {
            push_integer(number, self.out);
        }
    }

    fn float(&mut self, number: impl zmij::Float + Into<f64> + std::fmt::Debug + std::fmt::LowerExp) {
        match self.context.style.avro_json {
            AvroJson::Plain => push_float(number, self.context.style.numbers, self.out),
            AvroJson::Tagged => self.out.extend_from_slice(java_float(number).as_bytes()),
        }
    }

    fn bytes(&mut self, bytes: &[u8], annotation: Option<Annotation>) {
        let logical = annotation.and_then(|annotation| annotation.in_style(self.context.style));
        if self.context.style.avro_json == AvroJson::Tagged {
            let latin: String = bytes.iter().copied().map(char::from).collect();
            push_json_string(latin.as_bytes(), self.out);
        } else if logical
            .and_then(|logical| logical.push_bytes(bytes, self.context.style.numbers, self.out))
            .is_some()
        {
            return;
        } else {
            push_base64(bytes, self.out);
        }
        (self.context.on_bytes)(bytes);
    }

    fn string(&mut self) -> Result<(), Fault> {
        let bytes = varint::take_bytes(&mut self.rest)?;
        if push_if_plain(bytes, self.out) {
            return Ok(());
        }
        let text = std::str::from_utf8(bytes).map_err(|_| Fault::NotUtf8)?;
        match self.context.style.avro_json {
            AvroJson::Plain => push_text(text, self.out),
            AvroJson::Tagged => push_json_string(text.as_bytes(), self.out),
        }
        Ok(())
    }

    fn check_limits(&self, depth: usize) -> Result<(), Fault> {
        match (depth > MAX_DEPTH, self.out.len() > self.max_end) {
            (true, _) => Err(Fault::Depth),
            (_, true) => Err(Fault::TooMuchJson),
            _ => Ok(()),
        }
    }
}
