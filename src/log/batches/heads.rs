//! Recognises the type of a file by its first bytes, whatever its name is.

use std::io;

use crate::format::batch::{Batch, Decoder, HEADER_V2_LEN, Header, Limits, PREFIX_LEN, Prefix};
use crate::format::names::Packing;
use crate::log::batches::scan::{Scanner, Start, Step};
use crate::storage::files::memory;
use crate::storage::files::{self, ReadAt};
use crate::units::Offset;

/// The number of bytes that are needed to recognise a file's type.
pub(in crate::log) const HEAD_LEN: usize = 64;

/// Whether a file with these first bytes is text. A segment begins with an offset, whose bytes are never all printable.
pub fn looks_like_text(head: &[u8]) -> bool {
    head.len() >= 8 && head.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace())
}

/// How a file with these first bytes was compressed, if it was.
pub fn packing_of(head: &[u8]) -> Option<Packing> {
    Packing::ALL.into_iter().find(|packing| head.starts_with(packing.magic()))
}

/// Whether the first entry of a segment lies below `base`, the offset in its name. Brokers don't write such files, so
/// this one was renamed.
pub fn begins_below(file: &impl ReadAt, base: Offset) -> bool {
    let mut bytes = [0; PREFIX_LEN];
    let read = files::read_full(file, &mut bytes, 0).unwrap_or(0);
    let prefix = Prefix::read(&bytes[..read]).filter(|prefix| prefix.entry_len().is_some());
    prefix.is_some_and(|prefix| (0..base.0).contains(&prefix.offset.0))
}

/// The first offset of a segment that begins within a compressed message set of magic 0 or 1: below `base`, the offset in its name.
///
/// A follower whose leader's log starts in the middle of such a set is sent all of it, and names its segment after the log
/// start. For these formats Kafka compares the set's last offset only, so it appends and loads the segment as it is.
pub fn begins_within_set(file: &impl ReadAt, base: Offset, limits: Limits) -> Option<Offset> {
    /// The position of the attributes, which contain the codec.
    const ATTRIBUTES_AT: usize = PREFIX_LEN;
    let mut head = [0; ATTRIBUTES_AT + 1];
    if files::read_full(file, &mut head, 0).ok()? < head.len() {
        return None;
    }
    let prefix = Prefix::read(&head)?;
    let is_set = matches!(prefix.magic, 0 | 1) && head[ATTRIBUTES_AT] & 0x07 != 0;
    let len = prefix.entry_len().filter(|len| is_set && *len <= limits.max_batch_bytes)?;
    if prefix.offset < base {
        return None;
    }
    let mut bytes = Vec::new();
    memory::resize(&mut bytes, len).ok()?;
    if files::read_full(file, &mut bytes, 0).ok()? < len {
        return None;
    }
    let first = Batch::parse(&bytes).ok()?.first_offset(&mut Decoder::default(), &limits)?;
    (first < base).then_some(first)
}

/// Reads the header of the first entry, without checking its checksum. `None` if the file begins with no header.
///
/// # Errors
/// If the file can't be read.
pub(crate) fn first_header(file: &impl ReadAt) -> io::Result<Option<Header>> {
    let mut bytes = [0; HEADER_V2_LEN];
    let read = files::read_full(file, &mut bytes, 0)?;
    Ok(Header::peek(&bytes[..read]).ok())
}

/// Whether these first bytes could be those of a batch within the limits.
pub fn looks_like_batch(head: &[u8], limits: Limits) -> bool {
    let prefix = Prefix::read(head).filter(|prefix| (0..=2).contains(&prefix.magic) && prefix.offset.0 >= 0);
    prefix.and_then(|prefix| prefix.entry_len()).is_some_and(|len| len <= limits.max_batch_bytes)
}

/// Whether `file` begins with a sound batch.
pub fn begins_with_batch(file: &impl ReadAt, limits: Limits) -> bool {
    let mut bytes = vec![0; PREFIX_LEN];
    let read = |bytes: &mut [u8]| files::read_full(file, bytes, 0).is_ok_and(|read| read == bytes.len());
    if !read(&mut bytes) {
        return false;
    }
    let prefix = Prefix::read(&bytes).filter(|prefix| (0..=2).contains(&prefix.magic));
    let Some(len) = prefix.and_then(|prefix| prefix.entry_len()).filter(|len| *len <= limits.max_batch_bytes)
    else {
        return false;
    };
    memory::resize(&mut bytes, len).is_ok() && read(&mut bytes) && Batch::parse(&bytes).is_ok()
}

/// Returns the first offset of the first sound batch in `file`. `None` if there is none.
///
/// # Errors
/// If the file can't be read.
pub fn first_offset(file: impl ReadAt, len: u64, limits: Limits) -> io::Result<Option<Offset>> {
    let mut scanner = Scanner::new(file, len, Start::ANY, limits);
    loop {
        match scanner.step()? {
            Step::Batch { batch, .. } => return Ok(batch.first_offset(&mut Decoder::default(), &limits)),
            Step::Damage(_) => {}
            Step::End(_) => return Ok(None),
        }
    }
}
