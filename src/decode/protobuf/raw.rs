//! Shows a message without its schema, as an object whose names are the numbers of the fields.
//!
//! The bytes don't tell types. Integers are shown unsigned, and fixed ones as hexadecimal text. A field with a length is shown as text
//! if it has no control characters, else as a message if it parses as one, and else as `{"base64":".."}`. A field that repeats is an
//! array.

use std::ops::Range;

use crate::decode::fault::{Fault, MAX_PAYLOAD_BYTES};
use crate::decode::json::{close, push_base64, push_integer, push_text};
use crate::decode::protobuf::wire::{FieldIndex, Wire};
use crate::decode::style::Context;

/// Deeper messages are shown as bytes.
const MAX_DEPTH: usize = 32;

pub(in crate::decode) fn decode(bytes: &[u8], context: Context<'_>, out: &mut Vec<u8>) -> Result<(), Fault> {
    if bytes.len() > MAX_PAYLOAD_BYTES {
        return Err(Fault::TooLarge);
    }
    let mut printer = Printer { index: FieldIndex::new(bytes), context, out };
    let fields = printer.fields(bytes).ok_or(Fault::NotProtobuf)?;
    printer.message(fields, 0);
    Ok(())
}

struct Printer<'a, 'b> {
    index: FieldIndex<'a>,
    context: Context<'b>,
    out: &'b mut Vec<u8>,
}

impl<'a> Printer<'a, '_> {
    /// Adds the fields of a message to the index. Groups don't count, since they are rare and text often looks like one.
    fn fields(&mut self, bytes: &'a [u8]) -> Option<Range<usize>> {
        let start = self.index.len();
        let is_message = self.index.push(bytes).is_ok()
            && (start..self.index.len()).all(|at| !matches!(self.index.value(at), Wire::Group(_)));
        if !is_message {
            self.index.truncate(start);
        }
        is_message.then(|| self.index.sort_from(start))
    }

    fn message(&mut self, mut rest: Range<usize>, depth: usize) {
        let start = rest.start;
        self.out.push(b'{');
        while !rest.is_empty() {
            let number = self.index.number(rest.start);
            let values = self.index.take(&mut rest, number);
            let is_list = values.len() > 1;
            push_text(itoa::Buffer::new().format(number), self.out);
            self.out.extend_from_slice(if is_list { b":[" } else { b":" });
            for at in values {
                self.field(self.index.value(at), depth);
                self.out.push(b',');
            }
            if is_list {
                close(b']', self.out);
                self.out.push(b',');
            }
        }
        close(b'}', self.out);
        self.index.truncate(start);
    }

    fn field(&mut self, value: Wire<'a>, depth: usize) {
        let bytes = match value {
            Wire::Varint(number) => return push_integer(number, self.out),
            Wire::Fixed64(bits) => {
                return push_text(&format!("{bits:#018x}"), self.out);
            }
            Wire::Fixed32(bits) => {
                return push_text(&format!("{bits:#010x}"), self.out);
            }
            Wire::Delimited(bytes) | Wire::Group(bytes) => bytes,
        };
        let text = std::str::from_utf8(bytes).ok();
        let is_plain = text.is_some_and(|text| !text.contains(char::is_control));
        match (text, (!is_plain && depth < MAX_DEPTH).then(|| self.fields(bytes)).flatten()) {
            (_, Some(fields)) => self.message(fields, depth + 1),
            (Some(text), _)
                if !text.contains(|letter: char| letter.is_control() && !letter.is_ascii_whitespace()) =>
            {
                return push_text(text, self.out);
            }
            _ => {
                self.out.extend_from_slice(b"{\"base64\":");
                push_base64(bytes, self.out);
                self.out.push(b'}');
            }
        }
        (self.context.on_bytes)(bytes);
    }
}
