//! Allocations as large as a batch. If one fails, the read fails, and the process goes on.

use std::io;

use zerocopy::FromZeros;

use crate::format::batch::{BatchError, Decoder};

/// Makes room for `more` bytes behind the end of `bytes`.
#[inline]
pub(crate) fn reserve(bytes: &mut Vec<u8>, more: usize) -> io::Result<()> {
    // The first attempt doubles the capacity, which may be too much.
    let reserved = bytes.try_reserve(more).or_else(|_| bytes.try_reserve_exact(more));
    reserved.map_err(|_| no_memory(bytes.len().saturating_add(more)))
}

/// Sets the length of `bytes`. New bytes are zeros.
pub(crate) fn resize(bytes: &mut Vec<u8>, len: usize) -> io::Result<()> {
    bytes.truncate(len);
    let more = len - bytes.len();
    reserve(bytes, more)?;
    // Without optimisation, `Vec::resize` writes one byte at a time, which slows most tests down.
    u8::extend_vec_zeroed(bytes, more).map_err(|_| no_memory(len))
}

pub(crate) fn copy(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut copy = Vec::new();
    reserve(&mut copy, bytes.len())?;
    copy.extend_from_slice(bytes);
    Ok(copy)
}

/// Fails if `decoder` could not get the memory for a batch since the last call. Otherwise that batch would be
/// skipped like a damaged one.
#[inline]
pub(crate) fn check(decoder: &mut Decoder) -> io::Result<()> {
    decoder.take_failed_allocation().map_or(Ok(()), |bytes| Err(no_memory(bytes)))
}

#[cold]
fn no_memory(bytes: usize) -> io::Error {
    io::Error::new(io::ErrorKind::OutOfMemory, BatchError::NoMemory { bytes })
}
