//! Errors of parsing a batch and its records.
//!
//! The errors own no memory, so that a log full of damaged records costs no more than a sound one.

use crate::format::codec::Codec;
use crate::units::Offset;

/// The reason why bytes are not a valid batch, or why the records of a batch can't be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// There are fewer bytes than a header has.
    #[error("{got} bytes are too few for a header, which takes {expected}")]
    Short {
        /// Length of the header in bytes.
        expected: usize,
        /// Bytes available.
        got: usize,
    },
    /// The `size` field is below the smallest size that the magic allows.
    #[error("size is {got}, the smallest is {expected}")]
    Size {
        /// The smallest size of this magic, in bytes.
        expected: i32,
        /// The stored size.
        got: i32,
    },
    /// The available bytes end before the entry does.
    #[error("the batch takes {expected} bytes, there are {got}")]
    Truncated {
        /// Length of the whole entry in bytes, according to its `size` field.
        expected: usize,
        /// Bytes available.
        got: usize,
    },
    /// The magic is not 0, 1 or 2.
    #[error("unknown message format (magic {got}); expected 0, 1 or 2")]
    Magic {
        /// The stored magic.
        got: i8,
    },
    /// The codec doesn't exist, or not for this magic.
    #[error("codec {got} is unknown in magic {magic}")]
    Codec {
        /// The batch's magic.
        magic: u8,
        /// The stored number of the codec.
        got: u8,
    },
    /// The offset is negative.
    #[error("offset is {got}, which is negative")]
    NegativeOffset {
        /// The stored offset.
        got: i64,
    },
    /// The last offset lies before the base offset, or doesn't fit into an `i64`.
    #[error("last offset is base offset {base} plus {got}")]
    LastOffsetDelta {
        /// The stored base offset.
        base: Offset,
        /// The stored last offset delta.
        got: i32,
    },
    /// The count of records is negative, or the batch is too small for that many.
    #[error("count of records is {got}, at most {most} fit")]
    RecordCount {
        /// The stored count.
        got: i32,
        /// How many records of the smallest size fit.
        most: usize,
    },
    /// The checksum of the bytes differs from the stored one.
    #[error("checksum is {got:#010x}, the batch says {expected:#010x}")]
    Checksum {
        /// The stored checksum.
        expected: u32,
        /// The computed checksum.
        got: u32,
    },
    /// The compressed data is damaged, or uses a feature that Kafka doesn't read.
    #[error("{codec} data: {cause}")]
    Decompress {
        /// The batch's codec.
        codec: Codec,
        /// The fault that the codec found.
        cause: &'static str,
    },
    /// The decompressed records are larger than the limit that the caller set.
    #[error("the batch is too large: decompressed, its records take more than max_decoded_bytes = {limit}")]
    DecodedLimit {
        /// [`Limits::max_decoded_bytes`](crate::format::batch::Limits::max_decoded_bytes).
        limit: usize,
    },
    /// The memory for the decompressed records is not available. The batch may be sound.
    #[error("there is not enough memory for a batch: {bytes} bytes are needed")]
    NoMemory {
        /// The size of the allocation that failed.
        bytes: usize,
    },
    /// A record is malformed.
    #[error("record {index} of the batch: {fault}")]
    Record {
        /// The record's number in the batch, counted from 0.
        index: u32,
        /// The reason why it can't be read.
        fault: RecordFault,
    },
    /// A record's offset lies outside the range that its batch covers.
    #[error("a record has offset {got}, the batch covers {first} to {last}")]
    OffsetRange {
        /// The batch's first offset.
        first: Offset,
        /// The batch's last offset.
        last: Offset,
        /// The record's offset, which may be negative.
        got: i64,
    },
    /// A record's offset isn't larger than the offset of the record before it.
    #[error("a record has offset {got}, the one before it has {before}")]
    OffsetOrder {
        /// The offset of the record before.
        before: Offset,
        /// The record's offset.
        got: Offset,
    },
    /// Bytes are left after the last record.
    #[error("{got} bytes are left after the last record")]
    LeftOver {
        /// The number of these bytes.
        got: usize,
    },
    /// The key of a control record is missing or too short, or has a negative version.
    #[error("the key of its control record is not valid")]
    ControlKey,
    /// A compressed message contains no messages.
    #[error("the compressed message holds no messages")]
    EmptySet,
    /// A message inside a compressed message is cut short.
    #[error("a message in the set takes {expected} bytes, there are {got}")]
    InnerTruncated {
        /// Length of the inner message in bytes, according to its `size` field.
        expected: usize,
        /// Bytes available.
        got: usize,
    },
    /// A message inside a compressed message is compressed itself.
    #[error("a message in the set is itself compressed ({codec})")]
    InnerCodec {
        /// The inner codec.
        codec: Codec,
    },
    /// A message inside a compressed message has a magic other than 0 or 1.
    #[error("a message in the set has magic {got}, possible are 0 and 1")]
    InnerMagic {
        /// The stored magic.
        got: i8,
    },
    /// The checksum of a message inside a compressed message is wrong, though the outer checksum is right.
    #[error("checksum of the message with offset {offset} is {got:#010x}, it says {expected:#010x}")]
    InnerChecksum {
        /// The message's offset.
        offset: Offset,
        /// The stored checksum.
        expected: u32,
        /// The computed checksum.
        got: u32,
    },
    /// The offset of a compressed message is smaller than the last relative offset inside it.
    #[error("the compressed message has offset {got}, below the last one in it, {last}")]
    WrapperOffset {
        /// The last relative offset in the set.
        last: i64,
        /// The offset of the compressed message.
        got: Offset,
    },
}

/// The reason why one record or message can't be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RecordFault {
    /// The bytes end before the record does.
    #[error("it is cut short")]
    Cut,
    /// A varint has more than 5 bytes, or a timestamp more than 10.
    #[error("a number in it has too many bytes")]
    Varint,
    /// The record's length is negative.
    #[error("its length is negative")]
    Length,
    /// The length of a header name is negative.
    #[error("a header name has a negative length")]
    HeaderName,
    /// The count of headers is negative, or larger than the number of bytes left.
    #[error("its count of headers is impossible")]
    HeaderCount,
    /// Bytes are left after the record's last field.
    #[error("bytes are left after its last field")]
    LeftOver,
}
