//! The codecs of batches, and the limits on the memory for decoding a batch.

use std::fmt;

/// The codec of a batch (attribute bits 0 to 2).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Codec {
    /// The records are not compressed.
    None,
    /// Gzip members (RFC 1952).
    Gzip,
    /// Snappy, in the framing of snappy-java (xerial) or as one raw block.
    Snappy,
    /// An LZ4 frame.
    Lz4,
    /// Zstandard frames (KIP-110).
    Zstd,
}

impl Codec {
    /// The codec's number in the attributes.
    pub(crate) const fn number(self) -> u8 {
        match self {
            Self::None => 0,
            Self::Gzip => 1,
            Self::Snappy => 2,
            Self::Lz4 => 3,
            Self::Zstd => 4,
        }
    }

    /// Kafka's name for the codec, as in `compression.type`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        }
    }
}

impl fmt::Display for Codec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// How much memory one batch may take. The defaults are far above what a broker accepts (1 MiB by default,
/// KIP-1030).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// The largest entry to read, in bytes.
    pub max_batch_bytes: usize,
    /// The largest size of a batch's decompressed records, in bytes.
    pub max_decoded_bytes: usize,
}

/// 128 MiB for an entry, 256 MiB for its decompressed records.
impl Default for Limits {
    fn default() -> Self {
        Self { max_batch_bytes: 128 << 20, max_decoded_bytes: 256 << 20 }
    }
}
