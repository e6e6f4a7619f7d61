//! Reads Zstandard frames (KIP-110), one after the other, with or without their size in the header.
//!
//! All frames are decompressed in one call into the output buffer, which needs no separate window. If the
//! buffer is too small, it grows and decompression starts again. The buffer is reused, so this happens only
//! for the first batches.

use zstd::zstd_safe::{DCtx, get_error_name, get_frame_content_size};

use crate::format::compression::bound;
use crate::format::compression::output::{Output, Stop};

/// The negated number of `ZSTD_error_dstSize_tooSmall`. zstd guarantees that its error numbers don't change.
const OUTPUT_TOO_SMALL: usize = 70_usize.wrapping_neg();
/// The largest credible compression ratio. A frame that claims more gets a smaller buffer first.
const BELIEVED_RATIO: usize = 64;

pub(super) fn decode(context: &mut DCtx<'static>, data: &[u8], output: &mut Output) -> Result<(), Stop> {
    let mut wanted = first_guess(data);
    loop {
        let spare = output.spare(wanted)?;
        let room = spare.len();
        match context.decompress(spare, data) {
            Ok(written) => return output.advance(written),
            Err(OUTPUT_TOO_SMALL) if output.is_at_limit() => return Err(Stop::Full),
            Err(OUTPUT_TOO_SMALL) => wanted = next_guess(data, room),
            Err(code) => return Err(Stop::Bad(get_error_name(code))),
        }
    }
}

fn first_guess(data: &[u8]) -> usize {
    let claimed = get_frame_content_size(data).ok().flatten().and_then(|size| usize::try_from(size).ok());
    let believed = data.len().saturating_mul(BELIEVED_RATIO);
    claimed.unwrap_or_else(|| bound::zstd(data)).min(believed)
}

/// Returns the size to try after `room` bytes were too few. It stays within the bound from the headers of the blocks.
fn next_guess(data: &[u8], room: usize) -> usize {
    let (larger, bound) = (room.saturating_mul(4), bound::zstd(data));
    if bound > room { larger.min(bound) } else { larger }
}
