//! Decodes answers without trusting their lengths.
//!
//! `kafka-protocol` checks the lengths of strings, bytes and tagged fields. But it reserves memory for as many elements
//! as an array claims to have, and a failed allocation aborts the process. The library reads a length like any other
//! number, so its input can't tell which numbers are lengths.
//!
//! [`Bounded`] therefore lowers every number above a limit to that limit, and ends after fewer reads than the limit.
//! An array whose length was lowered can't be completed, since each element takes a read. So if decoding succeeds, no
//! such array exists, and the real numbers are safe. The limit grows only when an answer really has that many fields.

use bytes::{Buf, Bytes, TryGetError};
use kafka_protocol::protocol::Decodable;
use kafka_protocol::protocol::buf::{ByteBuf, NotEnoughBytesError};

/// The limit of the first attempt.
const FIRST_LIMIT: u32 = 1 << 13;
/// The most fields in an answer. `Metadata` has about 14 for each partition.
const LAST_LIMIT: u32 = 1 << 23;
/// The most bytes of a variable-length number.
const VARINT_BYTES: usize = 5;

/// Decodes the message at the start of `bytes`, and removes it from them. Strings and records are not copied.
pub(super) fn decode<T: Decodable>(bytes: &mut Bytes, version: i16) -> Result<T, String> {
    let mut limit = FIRST_LIMIT;
    loop {
        let mut input = Bounded::new(bytes.clone(), limit, Integers::Lowered);
        let mut decoded = T::decode(&mut input, version);
        if input.reads_left == 0 {
            if limit >= LAST_LIMIT {
                return Err(format!("it has more than {LAST_LIMIT} fields"));
            }
            limit *= 4;
            continue;
        }
        if decoded.is_ok() && input.has_lowered_integer {
            input = Bounded::new(bytes.clone(), limit, Integers::Real);
            decoded = T::decode(&mut input, version);
        }
        *bytes = input.bytes;
        return decoded.map_err(|error| error.to_string().trim_end().to_owned());
    }
}

/// What happens to 32-bit integers. Variable-length numbers are always lowered: they are only lengths, and tags,
/// of which the known ones are small.
#[derive(PartialEq, Eq)]
enum Integers {
    Lowered,
    Real,
}

/// The input of the library's decoder.
struct Bounded {
    bytes: Bytes,
    limit: u32,
    /// At 0 the input ends.
    reads_left: u32,
    integers: Integers,
    has_lowered_integer: bool,
    /// The part of a lowered variable-length number that the decoder has yet to read.
    varint_rest: u32,
    /// How many bytes were left after the last lowered number, and by how much it was lowered.
    last_lowered: (usize, u64),
}

impl Bounded {
    const fn new(bytes: Bytes, limit: u32, integers: Integers) -> Self {
        let reads_left = limit - 1;
        let last_lowered = (0, 0);
        Self { bytes, limit, reads_left, integers, has_lowered_integer: false, varint_rest: 0, last_lowered }
    }

    /// Returns the variable-length number that would begin here, and its length in bytes.
    fn peek_varint(&self) -> (u64, usize) {
        let mut value = 0;
        for (index, byte) in self.bytes.iter().take(VARINT_BYTES).enumerate() {
            value |= u64::from(byte & 0x7f) << (7 * index);
            if *byte < 0x80 {
                return (value, index + 1);
            }
        }
        (u64::MAX, self.bytes.len().min(VARINT_BYTES))
    }

    fn note_lowered(&mut self, real: u64) {
        self.last_lowered = (self.bytes.len(), real - u64::from(self.limit));
    }
}

impl Buf for Bounded {
    fn remaining(&self) -> usize {
        self.bytes.len()
    }

    fn chunk(&self) -> &[u8] {
        &self.bytes
    }

    fn advance(&mut self, count: usize) {
        self.reads_left = self.reads_left.saturating_sub(1);
        self.bytes.advance(if self.reads_left == 0 { self.bytes.len() } else { count });
    }

    fn try_get_i32(&mut self) -> Result<i32, TryGetError> {
        let real = self.try_get_u32()?;
        if self.integers == Integers::Real || real <= self.limit || real.cast_signed() < 0 {
            return Ok(real.cast_signed());
        }
        self.has_lowered_integer = true;
        self.note_lowered(real.into());
        Ok(self.limit.cast_signed())
    }

    /// The decoder reads variable-length numbers byte by byte. It reads booleans in the same way, so any byte may be the
    /// first one of a number.
    fn try_get_u8(&mut self) -> Result<u8, TryGetError> {
        if self.varint_rest == 0 {
            let first = *self.bytes.first().ok_or(TryGetError { requested: 1, available: 0 })?;
            let (real, len) = self.peek_varint();
            if real <= u64::from(self.limit) {
                self.advance(1);
                return Ok(first);
            }
            self.advance(len);
            self.note_lowered(real);
            self.varint_rest = self.limit;
        }
        let [.., low] = self.varint_rest.to_be_bytes();
        self.varint_rest >>= 7;
        Ok(if self.varint_rest == 0 { low } else { low | 0x80 })
    }
}

impl ByteBuf for Bounded {
    fn peek_bytes(&mut self, range: std::ops::Range<usize>) -> Bytes {
        self.bytes.peek_bytes(range)
    }

    fn get_bytes(&mut self, size: usize) -> Bytes {
        self.bytes.get_bytes(size)
    }

    /// Bytes directly after a lowered number are as many as the real number says.
    fn try_get_bytes(&mut self, size: usize) -> Result<Bytes, NotEnoughBytesError> {
        let (left, lowered_by) = self.last_lowered;
        let more = if left == self.bytes.len() { lowered_by } else { 0 };
        self.bytes.try_get_bytes(size.saturating_add(usize::try_from(more).unwrap_or(usize::MAX)))
    }
}
