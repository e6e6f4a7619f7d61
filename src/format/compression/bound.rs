//! Estimates the size of decompressed data from the headers of its blocks, without decompressing it.
//!
//! | codec | source of the estimate |
//! |---|---|
//! | snappy | the length that each chunk stores |
//! | lz4 | the number of blocks and the frame's largest block size |
//! | zstd | the header of each block: its size, or 128 KiB for a compressed one (RFC 8878, 3.1.1.2) |
//! | gzip | the length in the trailer of the last member, which is too low if there are several members |
//!
//! Damaged data ends the count. Decompression stops there, too.

use crate::format::codec::Codec;
use crate::format::compression::{lz4, snappy};

/// The largest size of a decompressed zstd block.
const ZSTD_BLOCK: usize = 128 << 10;
/// The magic numbers of zstd frames and of skippable frames. The last 4 bits of the latter can have any
/// value.
const ZSTD_MAGIC: u32 = 0xfd2f_b528;
const ZSTD_SKIPPABLE: u32 = 0x184d_2a50;

/// The largest size that `data` can decompress to. For gzip it is only a hint.
pub(in crate::format) fn max_decoded_len(codec: Codec, data: &[u8]) -> usize {
    match codec {
        Codec::None => 0,
        Codec::Gzip => data.last_chunk().map_or(0, |len| to_usize(u32::from_le_bytes(*len))),
        Codec::Snappy => snappy::decoded_len(data),
        Codec::Lz4 => lz4::max_decoded_len(data),
        Codec::Zstd => zstd(data),
    }
}

/// Like [`max_decoded_len`], for zstd.
pub(super) fn zstd(mut data: &[u8]) -> usize {
    let mut total: usize = 0;
    while let Some((magic, rest)) = data.split_first_chunk() {
        let magic = u32::from_le_bytes(*magic);
        let after = if magic & !0xf == ZSTD_SKIPPABLE {
            rest.split_first_chunk().and_then(|(len, rest)| rest.get(to_usize(u32::from_le_bytes(*len))..))
        } else if magic == ZSTD_MAGIC {
            zstd_frame(rest, &mut total)
        } else {
            None
        };
        match after {
            Some(after) => data = after,
            None => break,
        }
    }
    total
}

/// Adds the size of a frame's blocks to `total` and returns what follows the frame.
fn zstd_frame<'a>(frame: &'a [u8], total: &mut usize) -> Option<&'a [u8]> {
    let (descriptor, rest) = frame.split_first()?;
    let is_single = descriptor & 0x20 != 0;
    let size_len = match (descriptor >> 6, is_single) {
        (0, false) => 0,
        (0, true) => 1,
        (1, _) => 2,
        (2, _) => 4,
        _ => 8,
    };
    let dictionary_len = [0, 1, 2, 4].get(usize::from(descriptor & 3))?;
    let mut rest =
        rest.get(usize::from(!is_single).saturating_add(size_len).saturating_add(*dictionary_len)..)?;
    loop {
        let ([first, second, third], after) = rest.split_first_chunk()?;
        let head = u32::from_le_bytes([*first, *second, *third, 0]);
        let size = to_usize(head >> 3);
        let (stored, decoded) = match head >> 1 & 3 {
            0 => (size, size),
            1 => (1, size.min(ZSTD_BLOCK)),
            _ => (size, ZSTD_BLOCK),
        };
        *total = total.saturating_add(decoded);
        rest = after.get(stored..)?;
        if head & 1 != 0 {
            return rest.get(if descriptor & 4 != 0 { 4 } else { 0 }..);
        }
    }
}

fn to_usize(number: u32) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}
