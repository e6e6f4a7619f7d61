//! Shows a message without its schema, as an object whose names are the numbers of the fields.
//!
//! The bytes don't tell types. Integers are shown unsigned, and fixed ones as hexadecimal text. A field with a length is shown as text
//! if it has no control characters, else as a message if it parses as one, and else as `{"base64":".."}`. A field that repeats is an
//! array.

use std::collections::BTreeMap;

use crate::decode::fault::{Fault, MAX_PAYLOAD_BYTES};
use crate::decode::json::{close, push_base64, push_integer, push_text};
use crate::decode::varint;

/// Deeper messages are shown as bytes.
const MAX_DEPTH: usize = 32;
const MAX_FIELD_NUMBER: u64 = (1 << 29) - 1;

enum Field<'a> {
    Varint(u64),
    Fixed(&'a [u8]),
    Delimited(&'a [u8]),
}

pub(in crate::decode) fn decode(bytes: &[u8], out: &mut Vec<u8>) -> Result<(), Fault> {
    if bytes.len() > MAX_PAYLOAD_BYTES {
        return Err(Fault::TooLarge);
    }
    push_message(&fields(bytes).map_err(|_| Fault::NotProtobuf)?, 0, out);
    Ok(())
}

fn fields(mut rest: &[u8]) -> Result<BTreeMap<u64, Vec<Field<'_>>>, Fault> {
    let mut fields: BTreeMap<_, Vec<_>> = BTreeMap::new();
    while !rest.is_empty() {
        let tag = varint::take_unsigned(&mut rest)?;
        let field = match tag & 7 {
            _ if !(1..=MAX_FIELD_NUMBER).contains(&(tag >> 3)) => return Err(Fault::Range),
            0 => Field::Varint(varint::take_unsigned(&mut rest)?),
            1 => Field::Fixed(varint::take(&mut rest, 8)?),
            2 => Field::Delimited(varint::take_delimited(&mut rest)?),
            5 => Field::Fixed(varint::take(&mut rest, 4)?),
            _ => return Err(Fault::Range),
        };
        fields.entry(tag >> 3).or_default().push(field);
    }
    Ok(fields)
}

fn push_message(fields: &BTreeMap<u64, Vec<Field<'_>>>, depth: usize, out: &mut Vec<u8>) {
    out.push(b'{');
    for (number, values) in fields {
        push_text(itoa::Buffer::new().format(*number), out);
        out.extend_from_slice(if values.len() > 1 { b":[" } else { b":" });
        for value in values {
            push_field(value, depth, out);
            out.push(b',');
        }
        if values.len() > 1 {
            close(b']', out);
            out.push(b',');
        }
    }
    close(b'}', out);
}

fn push_field(field: &Field<'_>, depth: usize, out: &mut Vec<u8>) {
    let bytes = match field {
        Field::Varint(number) => return push_integer(*number, out),
        Field::Fixed(bytes) => {
            let digits = bytes.iter().rev().map(|byte| format!("{byte:02x}"));
            return push_text(&format!("0x{}", digits.collect::<String>()), out);
        }
        Field::Delimited(bytes) => *bytes,
    };
    let text = std::str::from_utf8(bytes).ok();
    let is_plain = text.is_some_and(|text| !text.contains(char::is_control));
    match (text, (!is_plain && depth < MAX_DEPTH).then(|| fields(bytes))) {
        (_, Some(Ok(fields))) => push_message(&fields, depth + 1, out),
        (Some(text), _)
            if !text.contains(|letter: char| letter.is_control() && !letter.is_ascii_whitespace()) =>
        {
            push_text(text, out);
        }
        _ => {
            out.extend_from_slice(b"{\"base64\":");
            push_base64(bytes, out);
            out.push(b'}');
        }
    }
}
