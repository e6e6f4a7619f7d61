//! The values of one column in the layout of Arrow.

use std::collections::HashMap;

use crate::decode::{ColumnType, Fit, Misfit, cells};

/// A column and those that are nested in it.
pub(super) struct Column {
    pub(super) name: String,
    pub(super) of: ColumnType,
    pub(super) is_nullable: bool,
    /// The fields of a struct, the items of a list, or the entries of a map.
    pub(super) children: Vec<Column>,
    /// The index of each field of a struct.
    pub(super) places: HashMap<String, usize>,
    pub(super) len: usize,
    pub(super) nulls: usize,
    pub(super) presence: Presence,
    /// Whether a bare number in the stream has given a likely time.
    pub(super) has_likely_time: bool,
    layout: Layout,
    /// Empty until the first null.
    validity: Vec<u8>,
    /// Little-endian ends of 32 bits, behind a zero.
    ends: Vec<u8>,
    data: Vec<u8>,
}

/// Says whether the objects of a whole stream have had a field. The variants are in the order in which they replace each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Presence {
    /// There was no object so far, or the column is no field.
    Unknown,
    InNone,
    InSome,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Layout {
    Bits,
    Fixed(usize),
    Bytes,
    Items,
    Fields,
}

impl Column {
    pub(super) fn new(name: &str, of: ColumnType) -> Self {
        let (layout, children) = match &of {
            ColumnType::Boolean => (Layout::Bits, Vec::new()),
            ColumnType::List(items) => (Layout::Items, vec![Self::new("item", (**items).clone())]),
            ColumnType::Map(keys, values) => (Layout::Items, vec![Self::entries(keys, values)]),
            ColumnType::Struct(fields) => {
                (Layout::Fields, fields.iter().map(|(name, of)| Self::new(name, of.clone())).collect())
            }
            scalar => (scalar.width().map_or(Layout::Bytes, Layout::Fixed), Vec::new()),
        };
        Self {
            name: name.to_owned(),
            of,
            is_nullable: true,
            places: children.iter().map(|child| child.name.clone()).zip(0..).collect(),
            children,
            len: 0,
            nulls: 0,
            presence: Presence::Unknown,
            has_likely_time: false,
            layout,
            validity: Vec::new(),
            ends: 0_i32.to_le_bytes().into(),
            data: Vec::new(),
        }
    }

    fn entries(keys: &ColumnType, values: &ColumnType) -> Self {
        let fields = vec![("key".to_owned(), keys.clone()), ("value".to_owned(), values.clone())];
        let mut entries = Self { is_nullable: false, ..Self::new("entries", ColumnType::Struct(fields)) };
        entries.children[0].is_nullable = false;
        entries
    }

    pub(super) fn push_null(&mut self) {
        match self.layout {
            Layout::Bits => push_bit(&mut self.data, self.len, 0),
            Layout::Fixed(width) => self.data.resize(self.data.len() + width, 0),
            Layout::Bytes | Layout::Items => {
                self.ends.extend_from_within(self.ends.len() - size_of::<i32>()..);
            }
            Layout::Fields => self.children.iter_mut().for_each(Self::push_hidden),
        }
        if self.nulls == 0 {
            (0..self.len).for_each(|index| push_bit(&mut self.validity, index, 1));
        }
        push_bit(&mut self.validity, self.len, 0);
        self.len += 1;
        self.nulls += 1;
    }

    /// Fills the field of a struct that is null. A wide integer gets a zero, as in pyarrow: beside a null, pandas would round all others.
    fn push_hidden(&mut self) {
        if !matches!(self.of, ColumnType::Int64 | ColumnType::Uint64) {
            return self.push_null();
        }
        self.data.extend(0_i64.to_le_bytes());
        self.count_value();
    }

    /// Takes one value from [`cells`]. `None` if it is too large, or has a field twice.
    pub(super) fn push_cells(&mut self, rest: &mut &[u8]) -> Option<()> {
        if *rest.split_off_first()? == cells::NULL {
            self.push_null();
            return Some(());
        }
        match self.layout {
            Layout::Bits => push_bit(&mut self.data, self.len, *rest.split_off_first()?),
            Layout::Fixed(width) => self.data.extend_from_slice(rest.split_off(..width)?),
            Layout::Bytes => {
                let len = u32::from_le_bytes(take_array(rest)?);
                self.data.extend_from_slice(rest.split_off(..len as usize)?);
            }
            Layout::Items => self.push_item_cells(rest)?,
            Layout::Fields => {
                while *rest.split_off_first()? != cells::END {
                    let index = usize::from(u16::from_le_bytes(take_array(rest)?));
                    self.children.get_mut(index).filter(|field| field.len == self.len)?.push_cells(rest)?;
                }
                self.children.iter_mut().filter(|field| field.len == self.len).for_each(Self::push_null);
            }
        }
        self.end_value().ok()
    }

    fn push_item_cells(&mut self, rest: &mut &[u8]) -> Option<()> {
        let items = &mut self.children[0];
        while *rest.first()? != cells::END {
            if matches!(self.of, ColumnType::Map(..)) {
                items.children.iter_mut().try_for_each(|half| half.push_cells(rest))?;
                items.count_value();
            } else {
                items.push_cells(rest)?;
            }
        }
        rest.split_off_first().map(drop)
    }

    /// Takes the bytes as the column stores them.
    #[inline]
    pub(super) fn push_bytes(&mut self, bytes: Option<&[u8]>) -> Result<(), Misfit> {
        let Some(bytes) = bytes else {
            self.push_null();
            return Ok(());
        };
        self.data.extend_from_slice(bytes);
        self.end_value()
    }

    /// Takes a scalar as its JSON has it, without quotes.
    #[inline]
    pub(super) fn push_text(&mut self, text: &str) -> Result<Fit, Misfit> {
        let fit = match (self.layout, text) {
            (Layout::Bits, "true" | "false") => {
                push_bit(&mut self.data, self.len, u8::from(text == "true"));
                Some(Fit::Exact)
            }
            _ => self.of.push_scalar(text, &mut self.data),
        };
        let fit = fit.ok_or_else(|| {
            Misfit::new(format!("expected {}, not {text:.60}{}", self.of, self.of.advice_for(text)))
        })?;
        self.end_value().map(|()| fit)
    }

    /// Counts a value whose bytes, items or fields were added.
    #[inline]
    pub(super) fn end_value(&mut self) -> Result<(), Misfit> {
        let end = match self.layout {
            Layout::Bytes => Some(self.data.len()),
            Layout::Items => Some(self.children[0].len),
            Layout::Bits | Layout::Fixed(_) | Layout::Fields => None,
        };
        if let Some(end) = end {
            let end = i32::try_from(end).map_err(|_| Misfit::new("it is larger than 2 GiB"))?;
            self.ends.extend(end.to_le_bytes());
        }
        self.count_value();
        Ok(())
    }

    #[inline]
    fn count_value(&mut self) {
        if self.nulls > 0 {
            push_bit(&mut self.validity, self.len, 1);
        }
        self.len += 1;
    }

    /// Calls `visit` with this column, and then with all that are nested in it.
    pub(super) fn visit<'a>(&'a self, visit: &mut impl FnMut(&'a Self)) {
        visit(self);
        self.children.iter().for_each(|child| child.visit(visit));
    }

    /// Returns the paths of the fields that no object has had, as jq writes them.
    pub(super) fn absent_fields(&self) -> Vec<String> {
        let below = |step: &str, column: &Self| match column.presence {
            Presence::InNone => vec![step.to_owned()],
            _ => column.absent_fields().iter().map(|rest| format!("{step}{rest}")).collect(),
        };
        match self.of {
            ColumnType::List(_) => below("[]", &self.children[0]),
            ColumnType::Map(..) => below("[]", &self.children[0].children[1]),
            _ => self.children.iter().flat_map(|field| below(&format!(".{}", field.name), field)).collect(),
        }
    }

    /// Returns the buffers in the order of a record batch.
    pub(super) fn buffers(&self) -> impl Iterator<Item = &[u8]> {
        let ends = matches!(self.layout, Layout::Bytes | Layout::Items).then_some(&self.ends[..]);
        let data = (!matches!(self.layout, Layout::Items | Layout::Fields)).then_some(&self.data[..]);
        [Some(&self.validity[..]), ends, data].into_iter().flatten()
    }

    pub(super) fn clear(&mut self) {
        self.len = 0;
        self.nulls = 0;
        self.validity.clear();
        self.ends.truncate(size_of::<i32>());
        self.data.clear();
        self.children.iter_mut().for_each(Self::clear);
    }
}

#[inline]
fn push_bit(bits: &mut Vec<u8>, index: usize, bit: u8) {
    match bits.get_mut(index / 8) {
        Some(byte) => *byte |= bit << (index % 8),
        None => bits.push(bit),
    }
}

fn take_array<const LEN: usize>(rest: &mut &[u8]) -> Option<[u8; LEN]> {
    rest.split_off(..LEN)?.try_into().ok()
}
