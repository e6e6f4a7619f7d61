//! The capabilities and limits that a mount asks the kernel for.

use fuser::{InitFlags, KernelConfig};

/// The largest write request in bytes. This is the kernel's own limit with the default of
/// `fs.fuse.max_pages_limit`, which is 256.
const MAX_REQUEST_BYTES: u32 = 1024 * 1024;

/// How many background requests, such as read-ahead, the kernel may send before it waits for answers. The
/// limit is high, since requests to a source that hangs stay in this queue and must not block those of other
/// sources.
const MAX_BACKGROUND: u16 = 1024;

/// A mount works without those that the kernel refuses. fuser itself asks for `FUSE_ASYNC_DIO`.
pub(super) fn negotiate(config: &mut KernelConfig, is_writable: bool) {
    // Add each capability separately: the kernel would refuse a whole set if it lacks one of them.
    for capability in [
        InitFlags::FUSE_PARALLEL_DIROPS,
        InitFlags::FUSE_DIRECT_IO_ALLOW_MMAP,
        // With this, the shell's `>` is a single `open`, without a separate truncation.
        InitFlags::FUSE_ATOMIC_O_TRUNC,
        // For source files that the kernel reads directly. The stack depth of 1 below means that they
        // can't be on a stacked file system.
        InitFlags::FUSE_PASSTHROUGH,
    ] {
        let _ = config.add_capabilities(capability);
    }
    if is_writable {
        let _ = config.add_capabilities(InitFlags::FUSE_POSIX_LOCKS | InitFlags::FUSE_FLOCK_LOCKS);
    }
    let _ = config.set_max_stack_depth(1);
    let _ = config.set_max_write(MAX_REQUEST_BYTES);
    let _ = config.set_max_background(MAX_BACKGROUND);
    let _ = config.set_congestion_threshold(MAX_BACKGROUND / 4 * 3);
}
