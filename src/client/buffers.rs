//! Lets a thread that downloads much use the memory of one answer for the next.
//!
//! The allocator returns large buffers to the system, and getting their pages again takes as long as receiving their bytes.

use std::cell::RefCell;

use bytes::Bytes;

thread_local! {
    /// The last answer; `None` unless the thread reuses buffers.
    static KEPT: RefCell<Option<Bytes>> = const { RefCell::new(None) };
}

/// Makes the current thread keep the memory of its answers until it ends.
pub(crate) fn reuse_buffers() {
    KEPT.with_borrow_mut(|kept| {
        kept.get_or_insert_default();
    });
}

/// Returns a buffer of any length and content: the kept one, if nothing refers to its answer any more.
pub(crate) fn take_buffer() -> Vec<u8> {
    let kept = KEPT.with_borrow_mut(|kept| kept.as_mut().map(std::mem::take));
    kept.and_then(|kept| kept.try_into_mut().ok()).map(Vec::from).unwrap_or_default()
}

/// Returns the first `len` bytes of a buffer, and keeps it for [`take_buffer`].
pub(crate) fn share_buffer(buffer: Vec<u8>, len: usize) -> Bytes {
    let bytes = Bytes::from(buffer);
    KEPT.with_borrow_mut(|kept| kept.iter_mut().for_each(|kept| *kept = bytes.clone()));
    bytes.slice(..len.min(bytes.len()))
}
