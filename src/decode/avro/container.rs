//! An object container file as the value of a record. It has its own schema.
//!
//! ```text
//! "Obj" 01 | a map with avro.schema and avro.codec | marker (16 bytes) | blocks: count, length, data, marker
//! ```
//! A container with one object is shown as that object, and any other as an array.

use std::borrow::Cow;
use std::cell::Cell;
use std::io::Read;

use crate::decode::avro::schema::Schema;
use crate::decode::fault::{Fault, MAX_PAYLOAD_BYTES, max_json_bytes};
use crate::decode::json::close;
use crate::decode::style::Context;
use crate::decode::varint;

pub(in crate::decode) const MAGIC: &[u8] = b"Obj\x01";
/// The name in `value_schema`.
pub(in crate::decode) const NAME: &str = "avro-container";

thread_local! {
    /// The last schema and its text. All values of a topic usually have the same one, and parsing it takes longer than decoding.
    static LAST: Cell<Option<(Vec<u8>, Schema)>> = const { Cell::new(None) };
}

/// Appends the JSON of a container. After an error, `out` may have a part of it.
pub(in crate::decode) fn decode(bytes: &[u8], context: Context<'_>, out: &mut Vec<u8>) -> Result<(), Fault> {
    let mut rest = bytes.strip_prefix(MAGIC).ok_or(Fault::NotOfType)?;
    let (text, codec) = take_metadata(&mut rest)?;
    let parse = || Some((text.to_vec(), Schema::parse(std::str::from_utf8(text).ok()?, [], None).ok()?));
    let last = LAST.take().filter(|(known, _)| known == text).or_else(parse).ok_or(Fault::Schema)?;
    let result = push_objects(&last.1, codec, rest, context, out);
    LAST.set(Some(last));
    result
}

/// Returns the schema and the codec.
fn take_metadata<'a>(rest: &mut &'a [u8]) -> Result<(&'a [u8], &'a [u8]), Fault> {
    let (mut schema, mut codec): (&[u8], &[u8]) = (b"", b"null");
    loop {
        let count = varint::take_signed(rest)?;
        match count {
            0 => return Ok((schema, codec)),
            ..0 => drop(varint::take_index(rest)?),
            _ => {}
        }
        for _ in 0..count.unsigned_abs() {
            match (varint::take_bytes(rest)?, varint::take_bytes(rest)?) {
                (b"avro.schema", value) => schema = value,
                (b"avro.codec", value) => codec = value,
                _ => {}
            }
        }
    }
}

fn push_objects(
    schema: &Schema,
    codec: &[u8],
    mut rest: &[u8],
    context: Context<'_>,
    out: &mut Vec<u8>,
) -> Result<(), Fault> {
    let marker = varint::take(&mut rest, 16)?;
    let (start, mut objects, mut len) = (out.len(), 0_usize, 0);
    out.push(b'[');
    while !rest.is_empty() {
        let count = varint::take_index(&mut rest)?;
        let block = decompress(codec, varint::take_bytes(&mut rest)?)?;
        len += block.len();
        if len > MAX_PAYLOAD_BYTES {
            return Err(Fault::TooLarge);
        }
        let mut data = &*block;
        for _ in 0..count {
            schema.decode_next(&mut data, context, start + max_json_bytes(len), out)?;
            out.push(b',');
            objects += 1;
        }
        if !data.is_empty() || varint::take(&mut rest, 16)? != marker {
            return Err(Fault::LeftOver);
        }
    }
    close(b']', out);
    if objects == 1 {
        out.pop();
        out.remove(start);
    }
    Ok(())
}

fn decompress<'a>(codec: &[u8], data: &'a [u8]) -> Result<Cow<'a, [u8]>, Fault> {
    Ok(Cow::Owned(match codec {
        b"null" => return Ok(data.into()),
        b"deflate" => read_payload(flate2::read::DeflateDecoder::new(data))?,
        b"zstandard" => read_payload(zstd::Decoder::with_buffer(data).map_err(|_| Fault::Compression)?)?,
        b"snappy" => {
            let (data, crc) = data.split_last_chunk().ok_or(Fault::Cut)?;
            if snap::raw::decompress_len(data).is_ok_and(|len| len > MAX_PAYLOAD_BYTES) {
                return Err(Fault::TooLarge);
            }
            let block = snap::raw::Decoder::new().decompress_vec(data).ok();
            block
                .filter(|block| crc32fast::hash(block) == u32::from_be_bytes(*crc))
                .ok_or(Fault::Compression)?
        }
        _ => return Err(Fault::Compression),
    }))
}

/// Reads a decompressor to its end, or to the limit.
pub(in crate::decode) fn read_payload(reader: impl Read) -> Result<Vec<u8>, Fault> {
    let mut payload = Vec::new();
    match reader.take(MAX_PAYLOAD_BYTES as u64 + 1).read_to_end(&mut payload) {
        Ok(..=MAX_PAYLOAD_BYTES) => Ok(payload),
        Ok(_) => Err(Fault::TooLarge),
        Err(_) => Err(Fault::Compression),
    }
}
