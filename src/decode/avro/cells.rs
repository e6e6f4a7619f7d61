//! Turns Avro's bytes into [cells](crate::decode::columns::cells), without JSON in between.
//!
//! It takes only values that their column holds as they are. All others go through JSON, which converts them or names their fault.

use crate::decode::avro::columns::column_of_logical;
use crate::decode::avro::schema::{Schema, Type, TypeIndex};
use crate::decode::columns::ColumnType;
use crate::decode::columns::cells::{END, NULL, VALUE};
use crate::decode::fault::max_json_bytes;
use crate::decode::logical::Logical;
use crate::decode::time::DAY_S;
use crate::decode::varint;

impl Schema {
    /// Appends the cells of a payload that is exactly one value. After `None`, `out` may have a part of them.
    pub(in crate::decode) fn push_cells(
        &self,
        payload: &[u8],
        column: &ColumnType,
        out: &mut Vec<u8>,
    ) -> Option<()> {
        let max_end = out.len() + max_json_bytes(payload.len());
        let mut cells = Cells { schema: self, rest: payload, max_end, out };
        cells.value(self.root, column)?;
        if let Some(name) = self.record_name().filter(|_| column.names_types()) {
            if !matches!(column, ColumnType::Struct(fields) if fields[0].1 == ColumnType::Text) {
                return None;
            }
            // The name becomes the last field of the root.
            cells.out.pop();
            cells.begin_field(0)?;
            cells.bytes(name.as_bytes())?;
            cells.out.push(END);
        }
        cells.rest.is_empty().then_some(())
    }
}

/// The column's type limits the depth.
struct Cells<'a> {
    schema: &'a Schema,
    rest: &'a [u8],
    max_end: usize,
    out: &'a mut Vec<u8>,
}

impl Cells<'_> {
    fn value(&mut self, of: TypeIndex, column: &ColumnType) -> Option<()> {
        let rest = &mut self.rest;
        match (self.schema.get(of), column) {
            (Type::Null, _) => self.out.push(NULL),
            (Type::Boolean, ColumnType::Boolean) => {
                varint::take_array(rest).ok().filter(|[byte]| *byte <= 1).map(|byte| self.fixed(byte))?;
            }
            (Type::Float, ColumnType::Float32) => {
                varint::take_array::<4>(rest).ok().map(|bytes| self.fixed(bytes))?;
            }
            (Type::Double, ColumnType::Float64) => {
                varint::take_array::<8>(rest).ok().map(|bytes| self.fixed(bytes))?;
            }
            (written @ (Type::Int(_) | Type::Long(_)), _) => self.integer(written, column)?,
            (written @ (Type::Bytes(_) | Type::Fixed { .. }), _) => self.binary(written, column)?,
            (Type::String, ColumnType::Text) => self.string()?,
            (Type::Enum { symbols, .. }, ColumnType::Text) => {
                let symbol = symbols.get(varint::take_index(rest).ok()?)?;
                self.bytes(symbol.as_bytes())?;
            }
            (Type::Array(items), ColumnType::List(column)) => self.blocks(|own| own.value(*items, column))?,
            (Type::Map(values), ColumnType::Map(keys, column)) if matches!(**keys, ColumnType::Text) => self
                .blocks(|own| {
                    own.string()?;
                    own.value(*values, column)
                })?,
            (Type::Record { fields, is_decimal: false, .. }, _) => {
                self.fields(fields.iter().map(|field| (&*field.name, field.of)), column)?;
            }
            (Type::Union(branches), _) => {
                let branch = *branches.get(varint::take_index(rest).ok()?)?;
                let is_null = matches!(self.schema.get(branch), Type::Null);
                match self.schema.field_of_branch(branches, branch) {
                    Some(name) if !is_null => self.fields(std::iter::once((name, branch)), column)?,
                    _ => self.value(branch, column)?,
                }
            }
            _ => return None,
        }
        Some(())
    }

    fn fields<'n>(
        &mut self,
        fields: impl Iterator<Item = (&'n str, TypeIndex)>,
        column: &ColumnType,
    ) -> Option<()> {
        let ColumnType::Struct(columns) = column else { return None };
        self.out.push(VALUE);
        let mut next = 0;
        for (name, of) in fields {
            // The fields usually come in the order of the columns.
            let index = (next..columns.len()).chain(0..next).find(|index| columns[*index].0 == name)?;
            next = index + 1;
            self.begin_field(index)?;
            self.value(of, &columns[index].1)?;
        }
        self.out.push(END);
        Some(())
    }

    fn begin_field(&mut self, index: usize) -> Option<()> {
        self.fixed(u16::try_from(index).ok()?.to_le_bytes());
        (self.out.len() <= self.max_end).then_some(())
    }

    fn blocks(&mut self, item: impl Fn(&mut Self) -> Option<()>) -> Option<()> {
        self.out.push(VALUE);
        while let count @ 1.. = varint::take_count(&mut self.rest).ok()? {
            (0..count).try_for_each(|_| item(self).filter(|()| self.out.len() <= self.max_end))?;
        }
        self.out.push(END);
        Some(())
    }

    fn integer(&mut self, written: &Type, column: &ColumnType) -> Option<()> {
        let number = varint::take_signed(&mut self.rest).ok()?;
        let narrow = i32::try_from(number).ok();
        let fits = match (written.annotation(), column) {
            (None, _) => matches!(column, ColumnType::Int32 | ColumnType::Int64),
            (_, ColumnType::Time(digits)) if !(0..DAY_S * digits.per_second()).contains(&number) => false,
            (Some(annotation), _) => column_of_logical(annotation.logical) == *column,
        };
        match column.width().filter(|_| fits && (narrow.is_some() || matches!(written, Type::Long(_))))? {
            4 => self.fixed(narrow?.to_le_bytes()),
            8 => self.fixed(number.to_le_bytes()),
            _ => return None,
        }
        Some(())
    }

    fn binary(&mut self, written: &Type, column: &ColumnType) -> Option<()> {
        let bytes = match written {
            Type::Fixed { len, .. } => varint::take(&mut self.rest, *len).ok()?,
            _ => varint::take_bytes(&mut self.rest).ok()?,
        };
        match (written.annotation().map(|annotation| annotation.logical), column) {
            (None, ColumnType::Binary) => self.bytes(bytes),
            (Some(Logical::Decimal { scale: own, .. }), ColumnType::Decimal { precision, scale })
                if own == u16::from(*scale) && bytes.len() <= size_of::<i128>() =>
            {
                let (first, others) = bytes.split_first()?;
                let unscaled = others
                    .iter()
                    .fold(i128::from(first.cast_signed()), |high, byte| high << 8 | i128::from(*byte));
                // The power overflows for a column of 256 bits.
                let limit = 10_u128.checked_pow((*precision).into())?;
                (unscaled.unsigned_abs() < limit).then(|| self.fixed(unscaled.to_le_bytes()))
            }
            _ => None,
        }
    }

    fn string(&mut self) -> Option<()> {
        let bytes = varint::take_bytes(&mut self.rest).ok()?;
        if bytes.is_ascii() || std::str::from_utf8(bytes).is_ok() { self.bytes(bytes) } else { None }
    }

    fn bytes(&mut self, bytes: &[u8]) -> Option<()> {
        self.fixed(u32::try_from(bytes.len()).ok()?.to_le_bytes());
        self.out.extend_from_slice(bytes);
        Some(())
    }

    fn fixed<const LEN: usize>(&mut self, bytes: [u8; LEN]) {
        self.out.push(VALUE);
        self.out.extend_from_slice(&bytes);
    }
}
