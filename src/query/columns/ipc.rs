//! The messages of Arrow's streaming format, version 5. The numbers are those of `Schema.fbs` and `Message.fbs` in Arrow's specification.
//!
//! ```text
//! ff ff ff ff | length of the header (4 bytes, little-endian) | header, a flatbuffer | buffers, each padded to 8 bytes
//! ```
//!
//! The crate `arrow-ipc` could write them. But with its dependencies, version 60 takes three minutes of processor time in
//! a release build, most of it for `arrow-select`, which topicfs has no use for.

use std::io::{self, Write};

use flatbuffers::{
    FlatBufferBuilder, TableFinishedWIPOffset, WIPOffset, field_index_to_field_offset as slot,
};

use super::column::Column;
use crate::decode::{ColumnType, Digits};

/// The end of a stream.
pub(super) const END: [u8; 8] = [0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0];
/// Half of a message's header. Readers take a stream that just stops for a whole one, and JavaScript's also if it stops after a length.
pub(super) const BROKEN_END: [u8; 16] = [0xff, 0xff, 0xff, 0xff, 16, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];

const VERSION_5: i16 = 4;
const ALIGNMENT: usize = 8;

type Table = WIPOffset<TableFinishedWIPOffset>;

#[derive(Clone, Copy)]
enum Header {
    Schema = 1,
    RecordBatch = 3,
}

#[derive(Clone, Copy)]
enum TypeId {
    Int = 2,
    FloatingPoint = 3,
    Binary = 4,
    Utf8 = 5,
    Bool = 6,
    Decimal = 7,
    Date = 8,
    Time = 9,
    Timestamp = 10,
    List = 12,
    Struct = 13,
    Map = 17,
    Duration = 18,
}

pub(super) fn write_schema(
    columns: &[Column],
    metadata: &[(&str, String)],
    out: &mut impl Write,
) -> io::Result<()> {
    let mut builder = FlatBufferBuilder::new();
    let fields = Vec::from_iter(columns.iter().map(|column| field(column, &mut builder)));
    let fields = builder.create_vector(&fields);
    let pairs = Vec::from_iter(metadata.iter().map(|(key, value)| key_value(key, value, &mut builder)));
    let pairs = builder.create_vector(&pairs);
    let schema = builder.start_table();
    builder.push_slot_always(slot(1), fields);
    builder.push_slot_always(slot(2), pairs);
    let schema = builder.end_table(schema);
    write_header(builder, (Header::Schema, schema), 0, out)
}

pub(super) fn write_batch(columns: &[Column], out: &mut impl Write) -> io::Result<()> {
    let mut all = Vec::new();
    columns.iter().for_each(|column| column.visit(&mut |nested| all.push(nested)));
    let buffers = || all.iter().flat_map(|column| column.buffers());
    let mut body_len = 0;
    let mut spans = Vec::new();
    for buffer in buffers() {
        spans.push([body_len, buffer.len()]);
        body_len += buffer.len().next_multiple_of(ALIGNMENT);
    }
    let mut builder = FlatBufferBuilder::new();
    let nodes = pairs(&Vec::from_iter(all.iter().map(|column| [column.len, column.nulls])), &mut builder);
    let spans = pairs(&spans, &mut builder);
    let batch = builder.start_table();
    builder.push_slot_always(slot(0), columns[0].len as i64);
    builder.push_slot_always(slot(1), nodes);
    builder.push_slot_always(slot(2), spans);
    let batch = builder.end_table(batch);
    write_header(builder, (Header::RecordBatch, batch), body_len, out)?;
    buffers().try_for_each(|buffer| write_padded(buffer, out))
}

fn write_header(
    mut builder: FlatBufferBuilder<'_>,
    (kind, header): (Header, Table),
    body_len: usize,
    out: &mut impl Write,
) -> io::Result<()> {
    let message = builder.start_table();
    builder.push_slot_always(slot(0), VERSION_5);
    builder.push_slot_always(slot(1), kind as u8);
    builder.push_slot_always(slot(2), header);
    builder.push_slot_always(slot(3), body_len as i64);
    let message = builder.end_table(message);
    builder.finish_minimal(message);
    let bytes = builder.finished_data();
    out.write_all(&END[..4])?;
    out.write_all(&(bytes.len().next_multiple_of(ALIGNMENT) as i32).to_le_bytes())?;
    write_padded(bytes, out)
}

fn write_padded(bytes: &[u8], out: &mut impl Write) -> io::Result<()> {
    out.write_all(bytes)?;
    out.write_all(&[0; ALIGNMENT][..bytes.len().next_multiple_of(ALIGNMENT) - bytes.len()])
}

/// Builds a vector of structs with two numbers. A builder writes from back to front.
fn pairs<'a>(
    all: &[[usize; 2]],
    builder: &mut FlatBufferBuilder<'a>,
) -> WIPOffset<flatbuffers::Vector<'a, i64>> {
    builder.start_vector::<i64>(2 * all.len());
    all.as_flattened().iter().rev().for_each(|number| _ = builder.push(*number as i64));
    builder.end_vector(all.len())
}

fn key_value(key: &str, value: &str, builder: &mut FlatBufferBuilder<'_>) -> Table {
    let key = builder.create_string(key);
    let value = builder.create_string(value);
    let pair = builder.start_table();
    builder.push_slot_always(slot(0), key);
    builder.push_slot_always(slot(1), value);
    builder.end_table(pair)
}

fn field(column: &Column, builder: &mut FlatBufferBuilder<'_>) -> Table {
    let children = Vec::from_iter(column.children.iter().map(|child| field(child, builder)));
    let children = builder.create_vector(&children);
    let name = builder.create_string(&column.name);
    let details = details(&column.of, builder);
    let field = builder.start_table();
    builder.push_slot_always(slot(0), name);
    builder.push_slot_always(slot(1), column.is_nullable);
    builder.push_slot_always(slot(2), type_id(&column.of) as u8);
    builder.push_slot_always(slot(3), details);
    builder.push_slot_always(slot(5), children);
    builder.end_table(field)
}

const fn type_id(of: &ColumnType) -> TypeId {
    use ColumnType::*;
    match of {
        Boolean => TypeId::Bool,
        Int8 | Int16 | Int32 | Int64 | Uint8 | Uint16 | Uint32 | Uint64 => TypeId::Int,
        Float32 | Float64 => TypeId::FloatingPoint,
        Null | Text | Json => TypeId::Utf8,
        Binary => TypeId::Binary,
        Decimal { .. } => TypeId::Decimal,
        Date => TypeId::Date,
        Time(_) => TypeId::Time,
        Timestamp(_) | LocalTimestamp(_) => TypeId::Timestamp,
        Duration(_) => TypeId::Duration,
        List(_) => TypeId::List,
        Map(..) => TypeId::Map,
        Struct(_) | Union(_) => TypeId::Struct,
    }
}

/// Builds the table that belongs to the id of a type.
fn details(of: &ColumnType, builder: &mut FlatBufferBuilder<'_>) -> Table {
    use ColumnType::*;
    const SINGLE: i16 = 1;
    const DOUBLE: i16 = 2;
    const DAYS: i16 = 0;
    let bits = 8 * of.width().unwrap_or(0) as i32;
    let zone = matches!(of, Timestamp(_)).then(|| builder.create_string("UTC"));
    let table = builder.start_table();
    match *of {
        Int8 | Int16 | Int32 | Int64 | Uint8 | Uint16 | Uint32 | Uint64 => {
            builder.push_slot_always(slot(0), bits);
            builder.push_slot_always(slot(1), matches!(of, Int8 | Int16 | Int32 | Int64));
        }
        Float32 => builder.push_slot_always(slot(0), SINGLE),
        Float64 => builder.push_slot_always(slot(0), DOUBLE),
        Decimal { precision, scale } => {
            builder.push_slot_always(slot(0), i32::from(precision));
            builder.push_slot_always(slot(1), i32::from(scale));
            builder.push_slot_always(slot(2), bits);
        }
        Date => builder.push_slot_always(slot(0), DAYS),
        Time(digits) => {
            builder.push_slot_always(slot(0), unit(digits));
            builder.push_slot_always(slot(1), bits);
        }
        Timestamp(digits) | LocalTimestamp(digits) | Duration(digits) => {
            builder.push_slot_always(slot(0), unit(digits));
            zone.into_iter().for_each(|zone| builder.push_slot_always(slot(1), zone));
        }
        Null | Boolean | Text | Json | Binary | List(_) | Map(..) | Struct(_) | Union(_) => {}
    }
    builder.end_table(table)
}

const fn unit(digits: Digits) -> i16 {
    match digits {
        Digits::Seconds => 0,
        Digits::Millis => 1,
        Digits::Micros => 2,
        Digits::Nanos => 3,
    }
}
