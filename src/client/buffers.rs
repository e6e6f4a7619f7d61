//! Lets the threads that download much use the memory of earlier answers for the next ones.
//!
//! The allocator returns large buffers to the system, and getting their pages again takes as long as receiving their bytes.

use std::cell::{Cell, OnceCell};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;

/// The allocator itself keeps smaller buffers.
const SMALLEST_KEPT: usize = 512 << 10;
const MAX_UNUSED_BYTES: usize = 32 << 20;

/// The buffers that no answer uses, the oldest first. They are freed when the last downloading thread ends.
type Unused = Mutex<Vec<Vec<u8>>>;

thread_local! {
    static OF_THREAD: OnceCell<Arc<Unused>> = const { OnceCell::new() };
    static ACCEPTED_LEN: Cell<usize> = const { Cell::new(0) };
}

/// A buffer that holds an answer.
struct Lent {
    buffer: Vec<u8>,
    home: Weak<Unused>,
}

/// Makes the current thread share its buffers until it ends.
pub(crate) fn reuse_buffers() {
    static SHARED: Mutex<Weak<Unused>> = Mutex::new(Weak::new());
    let mut shared = SHARED.lock();
    let unused = shared.upgrade().unwrap_or_default();
    *shared = Arc::downgrade(&unused);
    OF_THREAD.with(|own| drop(own.set(unused)));
}

/// Lets the current thread use any buffer of up to `len` bytes, since it keeps no short answer for long. It then needs fewer buffers.
pub(crate) fn accept_buffers_up_to(len: usize) {
    ACCEPTED_LEN.set(len);
}

/// Returns a buffer of any content, which may be shorter than `len`. It is never much longer, since an answer may be kept for long.
pub(crate) fn take_buffer(len: usize) -> Vec<u8> {
    let fitting = OF_THREAD.with(|own| {
        let mut unused = own.get()?.lock();
        let fits = |own: usize| (len / 2..=len + len / 4).contains(&own) || own <= ACCEPTED_LEN.get();
        let index = unused.iter().rposition(|buffer| fits(buffer.len()))?;
        Some(unused.remove(index))
    });
    fitting.unwrap_or_default()
}

/// Returns the first `len` bytes of a buffer. It is used again once nothing refers to them.
pub(crate) fn share_buffer(buffer: Vec<u8>, len: usize) -> Bytes {
    let bytes = match OF_THREAD.with(|own| own.get().map(Arc::downgrade)) {
        Some(home) if buffer.len() >= SMALLEST_KEPT => Bytes::from_owner(Lent { buffer, home }),
        _ => Bytes::from(buffer),
    };
    bytes.slice(..len.min(bytes.len()))
}

impl AsRef<[u8]> for Lent {
    fn as_ref(&self) -> &[u8] {
        &self.buffer
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        let Some(home) = self.home.upgrade() else { return };
        let mut unused = home.lock();
        unused.push(std::mem::take(&mut self.buffer));
        while unused.iter().map(Vec::len).sum::<usize>() > MAX_UNUSED_BYTES {
            unused.remove(0);
        }
    }
}
