//! Reads and prints the values that are no messages.

use crate::decode::fault::Fault;
use crate::decode::json::{push_base64, push_bool, push_float, push_if_plain, push_integer, push_text};
use crate::decode::numbers::Numbers;
use crate::decode::protobuf::types::{Kind, Types};
use crate::decode::protobuf::wire::Wire;
use crate::decode::varint;

/// The position of a key in its map: numbers go by the first member, and strings by the second.
pub(super) type KeyOrder<'a> = (i128, &'a [u8]);

/// Appends a value. Fails if the bytes have another type.
#[inline(always)]
pub(super) fn push(
    types: &Types,
    kind: Kind,
    value: Wire<'_>,
    numbers: Numbers,
    out: &mut Vec<u8>,
) -> Result<(), Fault> {
    match (kind, value) {
        (Kind::Double, Wire::Fixed64(bits)) => push_float(f64::from_bits(bits), numbers, out),
        (Kind::Float, Wire::Fixed32(bits)) => push_float(f32::from_bits(bits), numbers, out),
        (Kind::Bool, Wire::Varint(number)) => push_bool(number != 0, out),
        (Kind::String, Wire::Delimited(bytes)) if push_if_plain(bytes, out) => {}
        (Kind::String, _) => push_text(text(value)?, out),
        (Kind::Bytes, Wire::Delimited(bytes)) => push_base64(bytes, out),
        (Kind::Enum(index), Wire::Varint(number)) => match types.enums[index].values.get(&(number as i32)) {
            Some(json) => out.extend_from_slice(json),
            None => push_integer(number as i32, out),
        },
        (Kind::Int64 | Kind::Sint64 | Kind::Sfixed64, _) => {
            push_wide(integer(kind, value)? as i64, numbers, out);
        }
        (Kind::Uint64 | Kind::Fixed64, _) => push_wide(integer(kind, value)? as u64, numbers, out),
        _ => push_integer(integer(kind, value)? as i64, out),
    }
    Ok(())
}

/// Returns the value of a field that the bytes lack.
pub(super) fn default(types: &Types, kind: Kind) -> Wire<'static> {
    match kind {
        Kind::Double | Kind::Fixed64 | Kind::Sfixed64 => Wire::Fixed64(0),
        Kind::Float | Kind::Fixed32 | Kind::Sfixed32 => Wire::Fixed32(0),
        Kind::String | Kind::Bytes | Kind::Message(_) => Wire::Delimited(&[]),
        Kind::Group(_) => Wire::Group(&[]),
        Kind::Enum(index) => Wire::Varint(i64::from(types.enums[index].default).cast_unsigned()),
        _ => Wire::Varint(0),
    }
}

/// Takes an item of a packed list. `like` is any value of its type.
#[inline]
pub(super) fn take_packed<'a>(like: Wire<'_>, rest: &mut &'a [u8]) -> Result<Wire<'a>, Fault> {
    let item = match like {
        Wire::Fixed64(_) => varint::take_array(rest).map(u64::from_le_bytes).map(Wire::Fixed64),
        Wire::Fixed32(_) => varint::take_array(rest).map(u32::from_le_bytes).map(Wire::Fixed32),
        _ => varint::take_unsigned(rest).map(Wire::Varint),
    };
    item.map_err(|_| Fault::NotProtobuf)
}

pub(super) fn key_order(kind: Kind, value: Wire<'_>) -> KeyOrder<'_> {
    match (kind, value) {
        (Kind::Bool, Wire::Varint(number)) => ((number != 0).into(), &[]),
        (_, Wire::Delimited(text)) => (0, text),
        _ => (integer(kind, value).unwrap_or(0), &[]),
    }
}

/// A number that is too wide for its type loses its high bits, as in all libraries.
#[inline]
pub(super) fn integer(kind: Kind, value: Wire<'_>) -> Result<i128, Fault> {
    let unzigzag = |number: u64| (number >> 1).cast_signed() ^ -(number & 1).cast_signed();
    Ok(match (kind, value) {
        (Kind::Int32, Wire::Varint(number)) => (number as i32).into(),
        (Kind::Int64, Wire::Varint(number)) | (Kind::Sfixed64, Wire::Fixed64(number)) => {
            number.cast_signed().into()
        }
        (Kind::Uint32, Wire::Varint(number)) => (number as u32).into(),
        (Kind::Uint64, Wire::Varint(number)) | (Kind::Fixed64, Wire::Fixed64(number)) => number.into(),
        (Kind::Sint32, Wire::Varint(number)) => unzigzag((number as u32).into()).into(),
        (Kind::Sint64, Wire::Varint(number)) => unzigzag(number).into(),
        (Kind::Fixed32, Wire::Fixed32(number)) => number.into(),
        (Kind::Sfixed32, Wire::Fixed32(number)) => number.cast_signed().into(),
        _ => return Err(Fault::NotProtobuf),
    })
}

pub(super) const fn bytes(value: Wire<'_>) -> Result<&[u8], Fault> {
    if let Wire::Delimited(bytes) = value { Ok(bytes) } else { Err(Fault::NotProtobuf) }
}

pub(super) fn text(value: Wire<'_>) -> Result<&str, Fault> {
    std::str::from_utf8(bytes(value)?).map_err(|_| Fault::NotProtobuf)
}

#[inline]
fn push_wide(number: impl itoa::Integer, numbers: Numbers, out: &mut Vec<u8>) {
    numbers.push_quote(out);
    push_integer(number, out);
    numbers.push_quote(out);
}
