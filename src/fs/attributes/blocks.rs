//! The disk space that a program sees for a rendered file, which takes none.
//!
//! `du` must see 0 blocks, so that it counts each record once. But `tar --sparse` takes a file without blocks for one large hole, and
//! archives zeros without reading it. So only listings see 0, and the kernel must not cache that answer.

use crate::caller::Caller;
use crate::fs::attributes::Attributes;
use crate::fs::attributes::caching::Validity;
use crate::fs::attributes::callers::SizeNeed;
use crate::fs::attributes::sizes::ENDLESS_BYTES;

const BLOCK_BYTES: u64 = 512;

/// Returns the attributes as the caller gets them.
pub(crate) fn shown_to(caller: &Caller, attributes: Attributes) -> Attributes {
    let needed = attributes.size.div_ceil(BLOCK_BYTES);
    if attributes.blocks >= needed {
        return attributes;
    }
    match SizeNeed::of(caller) {
        SizeNeed::Lists => Attributes { lasting: Validity::Changing, ..attributes },
        // With fewer blocks, `tar` would search for holes, and find the end of a growing file beyond its size.
        SizeNeed::Exact if attributes.lasting == Validity::Changing => {
            Attributes { blocks: needed, ..attributes }
        }
        // With fewer blocks, `cp` would search `follow` for holes, and fail because it can't seek.
        _ if attributes.size == ENDLESS_BYTES => Attributes { blocks: needed, ..attributes },
        // An unknown program may add up disk space too.
        _ => Attributes { blocks: attributes.blocks.max(1), ..attributes },
    }
}
