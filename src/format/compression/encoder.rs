//! Compresses records in the framings that Kafka's producers write and consumers of any version can read.
//!
//! | codec | output |
//! |---|---|
//! | gzip | one member |
//! | snappy | the header of snappy-java (xerial), then blocks of 32 KiB, each after its length |
//! | lz4 | one frame with independent blocks of 64 KiB, without content checksum |
//! | zstd | one frame |

use std::fmt;
use std::io::{self, Write};

use flate2::write::GzEncoder;
use lz4_flex::block::{compress_into, get_maximum_output_size};
use twox_hash::XxHash32;
use zstd::zstd_safe::{CCtx, CParameter};

use crate::format::codec::Codec;
use crate::format::compression::lz4;
use crate::format::compression::snappy::XERIAL_MAGIC;

/// The version of xerial's framing, and the oldest version compatible with it.
const XERIAL_VERSIONS: [u8; 8] = [0, 0, 0, 1, 0, 0, 0, 1];
/// The block size of snappy-java.
const SNAPPY_BLOCK: usize = 32 * 1024;
/// The smallest block size of an lz4 frame, which Kafka also uses.
const LZ4_BLOCK: usize = 64 * 1024;
/// Version 1, independent blocks of 64 KiB.
const LZ4_DESCRIPTOR: [u8; 2] = [0x60, 0x40];

/// A codec and its level, as in `compression.type`, `compression.gzip.level` and `compression.zstd.level`.
/// The level has no effect on lz4 and snappy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Compression {
    /// The codec to write with.
    pub codec: Codec,
    /// `None` is the default level of the codec.
    pub level: Option<i32>,
}

/// Reuses buffers and contexts between batches. Each thread needs its own encoder.
pub struct Encoder {
    compression: Compression,
    block: Vec<u8>,
    zstd: Option<CCtx<'static>>,
}

impl Encoder {
    /// Creates an encoder for this codec and level.
    pub const fn new(compression: Compression) -> Self {
        Self { compression, block: Vec::new(), zstd: None }
    }

    /// The codec that this encoder writes.
    pub const fn codec(&self) -> Codec {
        self.compression.codec
    }

    /// Compresses `data` and appends it to `out`.
    ///
    /// # Errors
    /// If the codec fails, for example because it doesn't have the level. `out` may then contain a part of
    /// the data.
    pub fn encode(&mut self, data: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        match self.compression.codec {
            Codec::None => out.extend_from_slice(data),
            Codec::Gzip => self.gzip(data, out)?,
            Codec::Snappy => self.snappy(data, out)?,
            Codec::Lz4 => self.lz4(data, out)?,
            Codec::Zstd => self.zstd(data, out)?,
        }
        Ok(())
    }

    fn gzip(&self, data: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        let level = self.compression.level.and_then(|level| u32::try_from(level).ok());
        let level = level.map_or_else(flate2::Compression::default, flate2::Compression::new);
        let mut to = GzEncoder::new(out, level);
        to.write_all(data)?;
        to.finish().map(|_| ())
    }

    fn snappy(&mut self, data: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        out.extend_from_slice(XERIAL_MAGIC);
        out.extend_from_slice(&XERIAL_VERSIONS);
        let mut encoder = snap::raw::Encoder::new();
        for piece in data.chunks(SNAPPY_BLOCK) {
            self.block.resize(snap::raw::max_compress_len(piece.len()), 0);
            let len = encoder.compress(piece, &mut self.block)?;
            out.extend_from_slice(&length(len)?.to_be_bytes());
            out.extend_from_slice(self.block.get(..len).unwrap_or_default());
        }
        Ok(())
    }

    fn lz4(&mut self, data: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        out.extend_from_slice(&lz4::MAGIC);
        out.extend_from_slice(&LZ4_DESCRIPTOR);
        let [_, _, checksum, _] = XxHash32::oneshot(0, &LZ4_DESCRIPTOR).to_be_bytes();
        out.push(checksum);
        for piece in data.chunks(LZ4_BLOCK) {
            self.block.resize(get_maximum_output_size(piece.len()), 0);
            let len = compress_into(piece, &mut self.block).map_err(io::Error::other)?;
            let smaller = self.block.get(..len).filter(|block| block.len() < piece.len());
            let word = smaller.map_or(Ok(length(piece.len())? | lz4::STORED), |block| length(block.len()))?;
            out.extend_from_slice(&word.to_le_bytes());
            out.extend_from_slice(smaller.unwrap_or(piece));
        }
        out.extend_from_slice(&[0; 4]);
        Ok(())
    }

    fn zstd(&mut self, data: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        let failed = |code| io::Error::other(zstd::zstd_safe::get_error_name(code));
        let context = self.zstd.get_or_insert_with(CCtx::create);
        let level = self.compression.level.unwrap_or(zstd::DEFAULT_COMPRESSION_LEVEL);
        context.set_parameter(CParameter::CompressionLevel(level)).map_err(failed)?;
        self.block.resize(zstd::zstd_safe::compress_bound(data.len()), 0);
        let len = context.compress2(self.block.as_mut_slice(), data).map_err(failed)?;
        out.extend_from_slice(self.block.get(..len).unwrap_or_default());
        Ok(())
    }
}

impl fmt::Debug for Encoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Encoder").field("compression", &self.compression).finish_non_exhaustive()
    }
}

fn length(len: usize) -> io::Result<u32> {
    u32::try_from(len).map_err(io::Error::other)
}
