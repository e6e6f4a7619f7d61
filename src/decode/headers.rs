//! The headers with which Spring, Connect and Streams describe a dead letter.

use num_bigint::BigInt;

use crate::format::record::Header;

/// The headers that name the topic from which a dead letter came.
const ORIGINS: [&[u8]; 6] = [
    b"kafka_dlt-original-topic",
    b"kafka_original-topic",
    b"x-original-topic",
    b"__connect.errors.topic",
    b"__streams.errors.topic",
    b"__dlq.errors.topic",
];

/// The ways in which Spring writes a number into a header. All are big-endian.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NumberType {
    Int,
    Long,
    /// As few bytes as the number needs, like Java's `BigInteger`.
    BigInt,
}

impl NumberType {
    /// The name of the member that has the number in `.jsonl`.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Int => "int",
            Self::Long => "long",
            Self::BigInt => "bigint",
        }
    }

    /// Returns `None` if the number is too large.
    pub(crate) fn to_bytes(self, number: i64) -> Option<Vec<u8>> {
        Some(match self {
            Self::Int => i32::try_from(number).ok()?.to_be_bytes().into(),
            Self::Long => number.to_be_bytes().into(),
            Self::BigInt => BigInt::from(number).to_signed_bytes_be(),
        })
    }

    #[inline]
    fn of_header(name: &[u8]) -> Option<Self> {
        let original = match name.first()? {
            b'k' if name == b"kafka_deliveryAttempt" => return Some(Self::Int),
            b'k' => name.strip_prefix(b"kafka_dlt-original-").or(name.strip_prefix(b"kafka_original-"))?,
            b'x' => name.strip_prefix(b"x-original-")?,
            b'r' => name.strip_prefix(b"retry_topic-")?,
            _ => return None,
        };
        match original {
            b"partition" | b"attempts" => Some(Self::Int),
            b"offset" | b"timestamp" => Some(Self::Long),
            b"original-timestamp" | b"backoff-timestamp" => Some(Self::BigInt),
            _ => None,
        }
    }
}

/// Returns the number in a header that is known to have one. Other programs write the same headers as text.
#[inline]
pub(crate) fn number_in(header: Header<'_>) -> Option<(NumberType, i64)> {
    let of = NumberType::of_header(header.name)?;
    let bytes = header.value.filter(|bytes| bytes.len() <= 8 && !bytes.iter().all(u8::is_ascii_digit))?;
    let number = i64::try_from(BigInt::from_signed_bytes_be(bytes)).ok()?;
    (of.to_bytes(number)? == bytes).then_some((of, number))
}

/// Whether the value of this header is the topic from which a dead letter came.
#[inline]
pub(crate) fn names_origin(name: &[u8]) -> bool {
    name.ends_with(b"topic") && ORIGINS.contains(&name)
}
