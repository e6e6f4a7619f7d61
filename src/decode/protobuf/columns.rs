//! The column type of a Protobuf message.

use prost_reflect::MessageDescriptor;

use crate::decode::columns::{ColumnType, Nesting};
use crate::decode::fault::{Fault, Misfit};
use crate::decode::protobuf::types::{Field, Form, Kind, Shape, Types};
use crate::decode::time::Digits;

impl Types {
    pub(in crate::decode) fn column_type(&self, message: &MessageDescriptor) -> Result<ColumnType, Misfit> {
        let index = self.index_of(message.full_name()).ok_or_else(|| Misfit::new(Fault::NoMessage))?;
        self.column_of_message(index, &mut Nesting::default())
    }

    /// Times get microseconds, since 64 bits of nanoseconds end in the year 2262.
    fn column_of_message(&self, index: usize, nesting: &mut Nesting) -> Result<ColumnType, Misfit> {
        let message = &self.messages[index];
        nesting.enter(index, |nesting| match (message.form, &*message.fields) {
            (Form::Wrapper, [only]) => self.column_of_field(only, nesting),
            (Form::Wrapper | Form::Value | Form::Any, _) => Ok(ColumnType::Json),
            (Form::FieldMask | Form::Decimal { .. }, _) => Ok(ColumnType::Text),
            (Form::Timestamp, _) => Ok(ColumnType::Timestamp(Digits::Micros)),
            (Form::Duration, _) => Ok(ColumnType::Duration(Digits::Micros)),
            (Form::Object, fields) => {
                let all = fields.iter().chain(&message.extensions);
                let typed = all.map(|field| Ok((name_of(field)?, self.column_of_field(field, nesting)?)));
                typed.collect::<Result<_, _>>().map(ColumnType::Struct)
            }
        })
    }

    fn column_of_field(&self, field: &Field, nesting: &mut Nesting) -> Result<ColumnType, Misfit> {
        if let (Shape::Map, Kind::Message(entry) | Kind::Group(entry)) = (field.shape, field.kind)
            && let [key, value] = &*self.messages[entry].fields
        {
            let keys = column_of_scalar(key.kind);
            return Ok(ColumnType::Map(keys.into(), self.column_of_field(value, nesting)?.into()));
        }
        let single = match field.kind {
            Kind::Message(index) | Kind::Group(index) => self.column_of_message(index, nesting)?,
            scalar => nesting.enter(usize::MAX, |_| Ok(column_of_scalar(scalar)))?,
        };
        Ok(if field.shape == Shape::List { ColumnType::List(single.into()) } else { single })
    }
}

const fn column_of_scalar(kind: Kind) -> ColumnType {
    match kind {
        Kind::Double => ColumnType::Float64,
        Kind::Float => ColumnType::Float32,
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => ColumnType::Int32,
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => ColumnType::Int64,
        Kind::Uint32 | Kind::Fixed32 => ColumnType::Uint32,
        Kind::Uint64 | Kind::Fixed64 => ColumnType::Uint64,
        Kind::Bool => ColumnType::Boolean,
        Kind::Bytes => ColumnType::Binary,
        Kind::String | Kind::Enum(_) | Kind::Message(_) | Kind::Group(_) => ColumnType::Text,
    }
}

pub(super) fn name_of(field: &Field) -> Result<String, Misfit> {
    serde_json::from_slice(field.member.strip_suffix(b":").unwrap_or_default()).map_err(Misfit::new)
}
