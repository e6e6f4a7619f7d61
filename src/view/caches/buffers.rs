//! Reuses buffers for rendered bytes. A buffer that was used recently is still in the processor's cache, and
//! allocating large buffers is slow.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use parking_lot::Mutex;

/// The largest total capacity of unused buffers, in bytes.
const KEPT_BYTES: usize = 8 * 1024 * 1024;
/// A buffer with a larger capacity is freed after use.
pub(super) const LARGEST: usize = 4 * 1024 * 1024;

/// A pool of unused buffers.
#[derive(Debug, Clone, Default)]
pub struct Buffers(Arc<Mutex<SpareBuffers>>);

#[derive(Debug, Default)]
struct SpareBuffers {
    buffers: Vec<Vec<u8>>,
    bytes: usize,
}

/// A buffer that returns to its pool when it is dropped.
#[derive(Debug, Default)]
pub struct Buffer {
    bytes: Vec<u8>,
    home: Buffers,
}

impl Buffers {
    /// Returns an empty buffer. Prefers the one that was used most recently.
    pub fn take(&self) -> Buffer {
        let mut bytes = self.pop();
        bytes.clear();
        Buffer { bytes, home: self.clone() }
    }

    /// Returns a buffer of `len` bytes with any content, to be overwritten.
    pub fn take_sized(&self, len: usize) -> Buffer {
        let mut bytes = self.pop();
        bytes.resize(len, 0);
        Buffer { bytes, home: self.clone() }
    }

    /// Frees all unused buffers.
    pub fn give_up(&self) {
        *self.0.lock() = SpareBuffers::default();
    }

    fn pop(&self) -> Vec<u8> {
        let mut spare = self.0.lock();
        let bytes = spare.buffers.pop().unwrap_or_default();
        spare.bytes -= bytes.capacity();
        bytes
    }

    fn put(&self, bytes: Vec<u8>) {
        let mut spare = self.0.lock();
        let all = spare.bytes.saturating_add(bytes.capacity());
        if bytes.capacity() <= LARGEST && all <= KEPT_BYTES {
            spare.bytes = all;
            spare.buffers.push(bytes);
        }
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        self.home.put(std::mem::take(&mut self.bytes));
    }
}

impl Deref for Buffer {
    type Target = Vec<u8>;

    fn deref(&self) -> &Vec<u8> {
        &self.bytes
    }
}

impl DerefMut for Buffer {
    fn deref_mut(&mut self) -> &mut Vec<u8> {
        &mut self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffers_are_reused_and_their_memory_is_bounded() {
        let buffers = Buffers::default();
        let mut buffer = buffers.take();
        buffer.extend_from_slice(b"bytes");
        let place = buffer.as_ptr();
        drop(buffer);
        let buffer = buffers.take();
        assert_eq!((buffer.len(), buffer.as_ptr()), (0, place));

        let mut large = buffers.take();
        large.reserve(LARGEST + 1);
        drop(large);
        assert_eq!(buffers.take().capacity(), 0, "too large to be kept");

        let many: Vec<_> = (0..20).map(|_| buffers.take()).collect();
        for mut one in many {
            one.reserve_exact(1024 * 1024);
        }
        assert_eq!(buffers.0.lock().bytes, KEPT_BYTES);
    }
}
