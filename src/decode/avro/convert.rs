//! Turns the bytes of a writer's schema into the bytes of a reader's schema. So no output needs to know of versions.

use crate::decode::avro::resolution::{Member, Origin, Resolution, Step, StepIndex};
use crate::decode::avro::schema::{Schema, Type, TypeIndex};
use crate::decode::fault::{Fault, MAX_DEPTH, Misfit, max_json_bytes};
use crate::decode::logical::Logical;
use crate::decode::numbers::Numbers;
use crate::decode::varint;

/// The bytes that are reserved for defaults.
const USUAL_GROWTH: usize = 64;

impl Resolution {
    /// Converts a payload that is exactly one value. Fails also if it doesn't fit `writer`.
    pub(in crate::decode) fn convert(&self, writer: &Schema, payload: &[u8]) -> Result<Vec<u8>, Misfit> {
        let out = Vec::with_capacity(payload.len() + USUAL_GROWTH);
        let budget = max_json_bytes(payload.len());
        let mut converter = Converter { steps: &self.steps, writer, rest: payload, budget, out };
        converter.value(0, 0)?;
        if converter.rest.is_empty() { Ok(converter.out) } else { Err(Fault::LeftOver.into()) }
    }
}

struct Converter<'a> {
    steps: &'a [Step],
    writer: &'a Schema,
    rest: &'a [u8],
    /// The number of values and bytes of defaults that may follow. A few bytes can claim billions of them.
    budget: usize,
    out: Vec<u8>,
}

impl Converter<'_> {
    fn value(&mut self, step: StepIndex, depth: usize) -> Result<(), Misfit> {
        self.spend(1, depth)?;
        let rest = &mut self.rest;
        match &self.steps[step] {
            Step::Copy { of, .. } => {
                let start = self.rest;
                self.skip(*of, depth)?;
                self.out.extend_from_slice(&start[..start.len() - self.rest.len()]);
            }
            Step::IntegerToFloat => self.out.extend((varint::take_signed(rest)? as f32).to_le_bytes()),
            Step::IntegerToDouble => self.out.extend((varint::take_signed(rest)? as f64).to_le_bytes()),
            Step::FloatToDouble => {
                self.out.extend(f64::from(f32::from_le_bytes(varint::take_array(rest)?)).to_le_bytes());
            }
            Step::Rescale { of, from, to } => self
                .rescale(*of, *from, *to)
                .ok_or_else(|| Misfit::new(format!("it has no exact form as {}", to.expected())))?,
            Step::Enum { symbols, .. } => {
                let index = symbols.get(varint::take_index(rest)?).ok_or(Fault::Range)?;
                varint::push_index(index.clone()?, &mut self.out);
            }
            Step::Array(items) => self.blocks(|own| own.value(*items, depth + 1))?,
            Step::Map(values) => self.blocks(|own| {
                varint::push_bytes(varint::take_bytes(&mut own.rest)?, &mut own.out);
                own.value(*values, depth + 1)
            })?,
            Step::Record { members, is_in_order: true } => {
                members.iter().try_for_each(|member| self.member(member, depth + 1))?;
            }
            Step::Record { members, .. } => self.reorder(members, depth + 1)?,
            Step::Union { branches, has_written_index } => {
                let written = if *has_written_index { varint::take_index(rest)? } else { 0 };
                let branch = branches.get(written).ok_or(Fault::Range)?;
                if let Some(index) = branch.index {
                    varint::push_index(index, &mut self.out);
                }
                self.value(branch.step, depth)?;
            }
            Step::Fail(misfit) => return Err(misfit.clone()),
        }
        Ok(())
    }

    fn member(&mut self, member: &Member, depth: usize) -> Result<(), Misfit> {
        match &member.origin {
            Origin::Written { step, .. } => {
                self.value(*step, depth).map_err(|misfit| misfit.in_member(&member.name))?;
            }
            Origin::Removed(of) => self.skip(*of, depth)?,
            Origin::Default { bytes, .. } => {
                let bytes = bytes.as_ref().map_err(Misfit::clone)?;
                self.spend(1 + bytes.len(), depth)?;
                self.out.extend_from_slice(bytes);
            }
        }
        Ok(())
    }

    fn reorder(&mut self, members: &[Member], depth: usize) -> Result<(), Misfit> {
        let start = self.out.len();
        let mut spans = vec![0..0; members.len()];
        for member in members {
            let own_start = self.out.len();
            self.member(member, depth)?;
            if let Some(place) = member.place {
                spans[place] = own_start..self.out.len();
            }
        }
        let end = self.out.len();
        spans.into_iter().for_each(|span| self.out.extend_from_within(span));
        self.out.drain(start..end);
        Ok(())
    }

    fn blocks(&mut self, item: impl Fn(&mut Self) -> Result<(), Misfit>) -> Result<(), Misfit> {
        while let count @ 1.. = varint::take_count(&mut self.rest)? {
            varint::push_signed(count.cast_signed(), &mut self.out);
            (0..count).try_for_each(|_| item(self))?;
        }
        self.out.push(0);
        Ok(())
    }

    /// Goes by the text of the value, whose parser rounds nothing.
    fn rescale(&mut self, of: TypeIndex, from: Logical, to: Logical) -> Option<()> {
        let written = self.writer.get(of);
        let rest = &mut self.rest;
        let mut json = Vec::new();
        match written {
            Type::Fixed { len, .. } => {
                from.push_bytes(varint::take(rest, *len).ok()?, Numbers::Quoted, &mut json)?;
            }
            Type::Bytes(_) => from.push_bytes(varint::take_bytes(rest).ok()?, Numbers::Quoted, &mut json)?,
            _ => from.push_number(varint::take_signed(rest).ok()?, &mut json)?,
        }
        let text = std::str::from_utf8(&json).ok()?.trim_matches('"');
        match written {
            Type::Fixed { len, .. } => self.out.extend(to.parse_bytes(text, Some(*len))?),
            Type::Bytes(_) => varint::push_bytes(&to.parse_bytes(text, None)?, &mut self.out),
            _ => varint::push_signed(to.parse_number(text)?, &mut self.out),
        }
        Some(())
    }

    fn skip(&mut self, of: TypeIndex, depth: usize) -> Result<(), Fault> {
        self.spend(1, depth)?;
        let rest = &mut self.rest;
        match self.writer.get(of) {
            Type::Null => Ok(()),
            Type::Boolean | Type::Int(_) | Type::Long(_) | Type::Enum { .. } => {
                varint::take_unsigned(rest).map(drop)
            }
            Type::Float => varint::take(rest, size_of::<f32>()).map(drop),
            Type::Double => varint::take(rest, size_of::<f64>()).map(drop),
            Type::Fixed { len, .. } => varint::take(rest, *len).map(drop),
            Type::Bytes(_) | Type::String => varint::take_bytes(rest).map(drop),
            Type::Record { fields, .. } => fields.iter().try_for_each(|field| self.skip(field.of, depth + 1)),
            Type::Union(branches) => {
                let branch = branches.get(varint::take_index(rest)?).ok_or(Fault::Range)?;
                self.skip(*branch, depth)
            }
            outer @ (Type::Array(items) | Type::Map(items)) => {
                while let count @ 1.. = varint::take_count(&mut self.rest)? {
                    for _ in 0..count {
                        if matches!(outer, Type::Map(_)) {
                            varint::take_bytes(&mut self.rest)?;
                        }
                        self.skip(*items, depth + 1)?;
                    }
                }
                Ok(())
            }
            Type::Undefined(_) => Err(Fault::Schema),
        }
    }

    fn spend(&mut self, amount: usize, depth: usize) -> Result<(), Fault> {
        self.budget = self.budget.checked_sub(amount).ok_or(Fault::TooMuchJson)?;
        if depth > MAX_DEPTH { Err(Fault::Depth) } else { Ok(()) }
    }
}
