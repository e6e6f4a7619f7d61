//! Renders and measures a record with a template.

use crate::format::record::Record;
use crate::view::formats::json::{integer_len, push_integer};
use crate::view::formats::renderer::Renderer;
use crate::view::formats::template::{Template, Token};

impl Template {
    /// Appends `record` to `out`.
    pub fn render(&self, renderer: &Renderer, record: &Record<'_>, out: &mut Vec<u8>) {
        for token in &self.tokens {
            match token {
                Token::Literal(bytes) => out.extend_from_slice(bytes),
                Token::Topic => out.extend_from_slice(renderer.name.topic.as_bytes()),
                Token::Partition => push_integer(i64::from(renderer.name.partition), out),
                Token::Offset => push_integer(record.offset.0, out),
                Token::Key => out.extend_from_slice(record.key.unwrap_or_default()),
                Token::Value => out.extend_from_slice(record.value.unwrap_or_default()),
                Token::KeyLen => push_integer(length(record.key), out),
                Token::ValueLen => push_integer(length(record.value), out),
                Token::ValueLenBinary => {
                    // A record is always shorter than 2 GiB, because its length field has 32 bits.
                    let len = i32::try_from(length(record.value)).unwrap_or(i32::MAX);
                    out.extend_from_slice(&len.to_be_bytes());
                }
                Token::Timestamp => push_integer(record.timestamp.0, out),
                Token::Iso => match renderer.iso(record.timestamp.0) {
                    Some(iso) => out.extend_from_slice(iso.as_bytes()),
                    None => push_integer(record.timestamp.0, out),
                },
                Token::Headers => push_headers(record, out),
            }
        }
    }

    /// The number of bytes that [`Self::render`] appends.
    pub fn len(&self, renderer: &Renderer, record: &Record<'_>) -> u64 {
        let len = |token: &Token| match token {
            Token::Literal(bytes) => bytes.len(),
            Token::Topic => renderer.name.topic.len(),
            Token::Partition => integer_len(i64::from(renderer.name.partition)),
            Token::Offset => integer_len(record.offset.0),
            Token::Key => record.key.map_or(0, <[u8]>::len),
            Token::Value => record.value.map_or(0, <[u8]>::len),
            Token::KeyLen => integer_len(length(record.key)),
            Token::ValueLen => integer_len(length(record.value)),
            Token::ValueLenBinary => size_of::<i32>(),
            Token::Timestamp => integer_len(record.timestamp.0),
            Token::Iso => {
                renderer.iso(record.timestamp.0).map_or(integer_len(record.timestamp.0), |iso| iso.len())
            }
            Token::Headers => headers_len(record),
        };
        self.tokens.iter().map(|token| len(token) as u64).sum()
    }
}

fn length(bytes: Option<&[u8]>) -> i64 {
    bytes.map_or(-1, |bytes| i64::try_from(bytes.len()).unwrap_or(i64::MAX))
}

fn push_headers(record: &Record<'_>, out: &mut Vec<u8>) {
    for (index, header) in record.headers.iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        out.extend_from_slice(header.name);
        out.push(b'=');
        out.extend_from_slice(header.value.unwrap_or(b"NULL"));
    }
}

fn headers_len(record: &Record<'_>) -> usize {
    let header = |header: crate::format::record::Header<'_>| {
        header.name.len() + 1 + header.value.map_or(4, <[u8]>::len)
    };
    let commas = record.headers.len().saturating_sub(1);
    record.headers.iter().map(header).sum::<usize>() + commas
}
