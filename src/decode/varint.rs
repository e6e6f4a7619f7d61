//! The variable-length integers that Avro and Protobuf share: seven bits in each byte, the lowest first.

use crate::decode::fault::Fault;

#[inline]
pub(super) fn take_unsigned(rest: &mut &[u8]) -> Result<u64, Fault> {
    if let [byte @ ..0x80, behind @ ..] = *rest {
        *rest = behind;
        return Ok((*byte).into());
    }
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = *rest.split_off_first().ok_or(Fault::Cut)?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return if shift == 63 && byte > 1 { Err(Fault::Range) } else { Ok(number) };
        }
    }
    Err(Fault::Range)
}

/// Takes a number in zigzag form.
#[inline]
pub(super) fn take_signed(rest: &mut &[u8]) -> Result<i64, Fault> {
    take_unsigned(rest).map(|number| (number >> 1).cast_signed() ^ -(number & 1).cast_signed())
}

/// Takes a length, count or index in zigzag form.
#[inline]
pub(super) fn take_index(rest: &mut &[u8]) -> Result<usize, Fault> {
    usize::try_from(take_signed(rest)?).map_err(|_| Fault::Range)
}

/// Takes the number of items in the next block of Avro's array or map. A negative count is followed by the size of its block.
#[inline]
pub(super) fn take_count(rest: &mut &[u8]) -> Result<u64, Fault> {
    let count = take_signed(rest)?;
    if count < 0 {
        take_index(rest)?;
    }
    Ok(count.unsigned_abs())
}

#[inline]
pub(super) fn take<'a>(rest: &mut &'a [u8], len: usize) -> Result<&'a [u8], Fault> {
    rest.split_off(..len).ok_or(Fault::Cut)
}

pub(super) fn take_array<const LEN: usize>(rest: &mut &[u8]) -> Result<[u8; LEN], Fault> {
    take(rest, LEN)?.try_into().map_err(|_| Fault::Cut)
}

/// Takes bytes with a length in zigzag form, as Avro writes them.
#[inline]
pub(super) fn take_bytes<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], Fault> {
    take_index(rest).and_then(|len| take(rest, len))
}

/// Takes bytes with an unsigned length, as Protobuf writes them.
#[inline]
pub(super) fn take_delimited<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], Fault> {
    let len = usize::try_from(take_unsigned(rest)?).map_err(|_| Fault::Range)?;
    take(rest, len)
}

pub(super) fn push_unsigned(number: u64, out: &mut Vec<u8>) {
    prost_reflect::prost::encoding::encode_varint(number, out);
}

pub(super) fn push_signed(number: i64, out: &mut Vec<u8>) {
    push_unsigned(((number << 1) ^ (number >> 63)).cast_unsigned(), out);
}

pub(super) fn push_index(index: usize, out: &mut Vec<u8>) {
    push_unsigned(index as u64 * 2, out);
}

pub(super) fn push_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    push_index(bytes.len(), out);
    out.extend_from_slice(bytes);
}
