//! Batches that are left out of the log although all of their records can be decoded.
//!
//! Their checksum, length or magic is wrong, or their offsets belong elsewhere. So they can't be trusted, but in forensics they may be all
//! that is left. Only the first entry of a damaged region and those that follow by their lengths are considered. A search
//! could find bytes inside of a record's value that look like a batch.

use std::io;
use std::ops::Range;

use crate::format::batch::{Batch, Decoder, Limits, PREFIX_LEN, Prefix, SIZE_OVERHEAD};
use crate::storage::files::memory;
use crate::storage::files::{ReadAt, read_full};
use crate::units::{Offset, Position};

/// The position of the size field in an entry.
const SIZE_AT: Range<usize> = 8..SIZE_OVERHEAD;
/// The position of the magic in an entry.
const MAGIC_AT: usize = PREFIX_LEN - 1;

/// A batch that can be decoded, but not trusted.
#[derive(Debug, Clone, Copy)]
pub struct Suspect<'a> {
    /// The position of the batch in the file.
    pub position: Position,
    /// The number of bytes that the batch takes in the file.
    pub len: u64,
    /// The batch. A wrong length or magic is replaced by the one that the checksum confirms.
    pub batch: Batch<'a>,
    /// Why the batch can't be trusted.
    pub doubt: Doubt,
}

/// The fault of a batch that can be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Doubt {
    /// The checksum is wrong: some bytes have changed.
    #[error("checksum is {got:#010x}, the batch says {expected:#010x}")]
    Checksum {
        /// The stored checksum.
        expected: u32,
        /// The computed checksum.
        got: u32,
    },
    /// Length or magic are damaged. The checksum confirms the other bytes that it covers.
    #[error(
        "size is {size} and magic {magic}, but the checksum matches size {right_size} and magic {right_magic}"
    )]
    Frame {
        /// The stored size.
        size: i32,
        /// The stored magic.
        magic: i8,
        /// The size that the checksum confirms.
        right_size: i32,
        /// The magic that the checksum confirms.
        right_magic: u8,
    },
    /// The checksum is right, but the offsets don't fit there.
    #[error("offsets {first} to {last} are out of place")]
    Place {
        /// The batch's first offset, as far as its header tells.
        first: Offset,
        /// The batch's last offset.
        last: Offset,
    },
}

/// Calls `visit` with each suspect batch in `region`, which is a range of damaged bytes in the file.
///
/// # Errors
/// If the file can't be read.
pub fn for_each<F: ReadAt>(
    file: &F,
    region: Range<u64>,
    limits: &Limits,
    decoder: &mut Decoder,
    mut visit: impl FnMut(&Suspect<'_>, &mut Decoder),
) -> io::Result<()> {
    let (mut bytes, mut at) = (Vec::new(), region.start);
    while region.end.saturating_sub(at) >= PREFIX_LEN as u64 {
        let mut head = [0; PREFIX_LEN];
        read_full(file, &mut head, at)?;
        let Some(stored) = Prefix::read(&head) else { break };
        let rest = usize::try_from(region.end - at).ok().filter(|rest| *rest <= limits.max_batch_bytes);
        let len = stored.entry_len().filter(|len| *len as u64 <= region.end - at);
        let len = len.filter(|len| *len <= limits.max_batch_bytes);
        // If its own length is wrong, the entry can only fill the whole region.
        let mut found = None;
        for candidate in [len, rest].into_iter().flatten() {
            memory::resize(&mut bytes, candidate)?;
            if read_full(file, &mut bytes, at)? == candidate {
                found = examine(&mut bytes, stored, limits, decoder);
            }
            if found.is_some() {
                break;
            }
        }
        if let (Some(doubt), Ok(batch)) = (found, Batch::peek(&bytes)) {
            let len = bytes.len() as u64;
            visit(&Suspect { position: Position(at), len, batch, doubt }, decoder);
            at += len;
        } else if let Some(len) = len {
            at += len as u64;
        } else {
            break;
        }
    }
    Ok(())
}

/// Returns what is wrong with the entry in `bytes`, if it can be decoded. Corrects its length and magic in place if the checksum
/// confirms others.
fn examine(bytes: &mut [u8], stored: Prefix, limits: &Limits, decoder: &mut Decoder) -> Option<Doubt> {
    let size = i32::try_from(bytes.len().checked_sub(SIZE_OVERHEAD)?).ok()?;
    if size == stored.size
        && let Ok(batch) = Batch::peek(bytes)
        && is_decodable(&batch, limits, decoder)
    {
        let (expected, got) = (batch.header.crc, batch.checksum());
        let (first, last) = (batch.header.first_known(), batch.header.last_offset);
        return Some(if expected == got {
            Doubt::Place { first, last }
        } else {
            Doubt::Checksum { expected, got }
        });
    }
    bytes.get_mut(SIZE_AT)?.copy_from_slice(&size.to_be_bytes());
    for magic in [2, 1, 0] {
        *bytes.get_mut(MAGIC_AT)? = magic;
        if let Ok(batch) = Batch::parse(bytes)
            && is_decodable(&batch, limits, decoder)
        {
            let (right_size, right_magic) = (size, magic);
            return Some(Doubt::Frame { size: stored.size, magic: stored.magic, right_size, right_magic });
        }
    }
    None
}

fn is_decodable(batch: &Batch<'_>, limits: &Limits, decoder: &mut Decoder) -> bool {
    batch.records(decoder, limits).is_ok_and(|mut records| records.all(|record| record.is_ok()))
}
