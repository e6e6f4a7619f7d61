//! Encodes a record of magic 2. [`record`](crate::format::record) describes the layout.

use crate::format::record::{Header, Headers};

/// A record to encode. Its offset and timestamp are relative to those of the batch.
#[derive(Debug, Clone, Copy)]
pub(super) struct WrittenRecord<'a> {
    pub(super) time_delta: i64,
    pub(super) offset_delta: i64,
    pub(super) key: Option<&'a [u8]>,
    pub(super) value: Option<&'a [u8]>,
    pub(super) headers: WrittenHeaders<'a>,
}

/// The headers to encode.
#[derive(Debug, Clone, Copy)]
pub(super) enum WrittenHeaders<'a> {
    /// Headers from a list.
    List(&'a [Header<'a>]),
    /// The encoded headers of another record, which are copied.
    Stored(Headers<'a>),
}

impl<'a> WrittenRecord<'a> {
    /// Describes the first record of a batch.
    pub(super) const fn first(
        key: Option<&'a [u8]>,
        value: Option<&'a [u8]>,
        headers: WrittenHeaders<'a>,
    ) -> Self {
        Self { time_delta: 0, offset_delta: 0, key, value, headers }
    }

    /// Length of the encoded record in bytes.
    pub(super) fn len(&self) -> usize {
        let len = self.body_len();
        varlong_len(signed(len)).saturating_add(len)
    }

    fn body_len(&self) -> usize {
        [
            1,
            varlong_len(self.time_delta),
            varlong_len(self.offset_delta),
            field_len(self.key),
            field_len(self.value),
            self.headers.len(),
        ]
        .into_iter()
        .fold(0, usize::saturating_add)
    }

    /// Appends the encoded record to `out`.
    pub(super) fn put(&self, out: &mut Vec<u8>) {
        put_varlong(out, signed(self.body_len()));
        out.push(0);
        put_varlong(out, self.time_delta);
        put_varlong(out, self.offset_delta);
        put_bytes(out, self.key);
        put_bytes(out, self.value);
        self.headers.put(out);
    }
}

/// The length of the longest value that a batch's first record can have if the record takes at most `most`
/// bytes and has neither key nor headers.
pub(super) fn longest_value(most: usize) -> usize {
    /// One byte each for the attributes, the two deltas, the null key and the count of headers.
    const OTHERS: usize = 5;
    let len = |value: usize| {
        let body = varlong_len(signed(value)).saturating_add(value).saturating_add(OTHERS);
        varlong_len(signed(body)).saturating_add(body)
    };
    let mut value = most;
    while value > 0 && len(value) > most {
        value = value.saturating_sub(len(value).saturating_sub(most));
    }
    // A shorter value can have a shorter length field, which leaves space for another byte.
    while len(value.saturating_add(1)) <= most {
        value = value.saturating_add(1);
    }
    value
}

impl WrittenHeaders<'_> {
    fn count(&self) -> usize {
        match self {
            Self::List(headers) => headers.len(),
            Self::Stored(headers) => headers.len(),
        }
    }

    fn len(&self) -> usize {
        let fields = match self {
            Self::List(headers) => headers
                .iter()
                .map(|header| field_len(Some(header.name)).saturating_add(field_len(header.value)))
                .fold(0, usize::saturating_add),
            Self::Stored(headers) => headers.bytes().len(),
        };
        varlong_len(signed(self.count())).saturating_add(fields)
    }

    fn put(&self, out: &mut Vec<u8>) {
        put_varlong(out, signed(self.count()));
        match self {
            Self::List(headers) => {
                for header in *headers {
                    put_bytes(out, Some(header.name));
                    put_bytes(out, header.value);
                }
            }
            Self::Stored(headers) => out.extend_from_slice(headers.bytes()),
        }
    }
}

/// The fallback is never used: no length in memory exceeds `i64::MAX`.
fn signed(len: usize) -> i64 {
    i64::try_from(len).unwrap_or(i64::MAX)
}

/// Length of a zigzag varint in bytes.
fn varlong_len(value: i64) -> usize {
    let zigzag = (value << 1 ^ value >> 63).cast_unsigned();
    let bits = u64::BITS.saturating_sub((zigzag | 1).leading_zeros());
    usize::try_from(bits.div_ceil(7)).unwrap_or(usize::MAX)
}

/// Length of a field in bytes: its varint length and its content.
fn field_len(bytes: Option<&[u8]>) -> usize {
    bytes.map_or(1, |bytes| varlong_len(signed(bytes.len())).saturating_add(bytes.len()))
}

/// Appends a zigzag varint of 1 to 10 bytes. The encoding of a 32-bit number is the same.
fn put_varlong(out: &mut Vec<u8>, value: i64) {
    let mut rest = (value << 1 ^ value >> 63).cast_unsigned();
    while rest >= 0x80 {
        let [low, ..] = rest.to_le_bytes();
        out.push(low | 0x80);
        rest >>= 7;
    }
    let [low, ..] = rest.to_le_bytes();
    out.push(low);
}

fn put_bytes(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    match bytes {
        None => put_varlong(out, -1),
        Some(bytes) => {
            put_varlong(out, signed(bytes.len()));
            out.extend_from_slice(bytes);
        }
    }
}
