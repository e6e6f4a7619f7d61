//! The system calls and instructions for single threads, which `std` lacks.

use std::panic::resume_unwind;
use std::{io, thread};

/// Gives the calling thread idle I/O priority, so that background work doesn't slow down a broker. Errors are
/// ignored.
pub(crate) fn lower_io_priority() {
    const IOPRIO_WHO_PROCESS: libc::c_int = 1;
    const IOPRIO_CLASS_IDLE: libc::c_int = 3 << 13;
    // SAFETY: ioprio_set takes three integers and touches no memory; 0 is the calling thread.
    let _ = unsafe { libc::syscall(libc::SYS_ioprio_set, IOPRIO_WHO_PROCESS, 0, IOPRIO_CLASS_IDLE) };
}

/// Runs `work` on a thread that has none of the process's descriptors. So `work` must not log, or use a file that is open already.
/// Before Linux 5.9, the thread keeps them.
pub(crate) fn without_descriptors(work: impl FnOnce() -> io::Result<()> + Send) -> io::Result<()> {
    let body = || {
        // SAFETY: close_range takes three integers and touches no memory. With this flag it first gives the thread a table of its own,
        // so the descriptors of all other threads stay valid.
        let _ =
            unsafe { libc::syscall(libc::SYS_close_range, 0, libc::c_uint::MAX, libc::CLOSE_RANGE_UNSHARE) };
        work()
    };
    thread::scope(|scope| {
        thread::Builder::new().spawn_scoped(scope, body)?.join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}

/// Begins to load the memory of `item` into this thread's processor cache, without waiting for it.
#[inline]
pub(crate) fn prefetch<T>(_item: &T) {
    // SAFETY: Each x86-64 processor has this instruction, and it changes no memory.
    #[cfg(target_arch = "x86_64")]
    unsafe {
        std::arch::x86_64::_mm_prefetch(std::ptr::from_ref(_item).cast(), std::arch::x86_64::_MM_HINT_T0);
    }
}
