//! An entry of the key index.

use std::ops::Range;

use zerocopy::byteorder::big_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::units::{Offset, Position};

/// Says that a batch contains a key, and where the key's last record in that batch is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
pub(crate) struct Entry {
    hash: U64,
    /// Never negative, so the bytes sort like the offsets.
    offset: U64,
    position: U32,
}

/// The hash of the entries that mark damage, which may have had any key. They are saved and merged like all others.
pub(super) const DAMAGE: u64 = 0;

/// The hash of the entries that say that a batch has keys which may name a schema.
pub(crate) const FRAMED: u64 = 1;
/// The hashes of the entries that say that some key is not of a type, one for each bit of [`Misfits`](super::keying::Misfits).
pub(crate) const MISFITS: Range<u64> = 2..10;
/// The hash of the entries that say that a batch has keys which may be in Kafka Connect's JSON envelope.
pub(crate) const ENVELOPED: u64 = MISFITS.end;
/// Smaller hashes are not those of keys.
pub(crate) const FIRST_KEY_HASH: u64 = ENVELOPED + 1;

/// Bytes of an entry, in memory and in files.
pub(super) const ENTRY_LEN: usize = 20;
const _: () = assert!(size_of::<Entry>() == ENTRY_LEN);

impl Entry {
    /// An entry for the record at `offset`, in the batch at `position` of its segment.
    pub(crate) fn new(hash: u64, offset: Offset, position: Position) -> Self {
        let offset = u64::try_from(offset.0).unwrap_or(0);
        // Segments are shorter than 4 GiB. A wrong position would only make the look-up search by offset.
        let position = u32::try_from(position.0).unwrap_or(u32::MAX);
        Self { hash: hash.into(), offset: offset.into(), position: position.into() }
    }

    /// The hash of the key, see [`hash`](super::hash::hash).
    pub(crate) fn hash(&self) -> u64 {
        self.hash.get()
    }

    /// The offset of the key's last record in the batch.
    pub(crate) fn offset(&self) -> Offset {
        Offset(i64::try_from(self.offset.get()).unwrap_or(i64::MAX))
    }

    /// The position of the batch in its segment.
    pub(crate) fn position(&self) -> Position {
        Position(u64::from(self.position.get()))
    }

    /// Returns the offset of the batch's first record. Only for an entry of a cluster's log, see [`position_of_fetched`].
    pub(super) fn first_fetched_offset(&self) -> Offset {
        let distance = (self.offset.get() as u32).wrapping_sub(self.position.get());
        self.offset().plus(-i64::from(distance))
    }

    /// The sort key of entries.
    pub(super) fn order(&self) -> Order {
        (self.hash.get(), self.offset.get())
    }
}

/// A fetched batch has no lasting position, so its entries have the lower bits of its first record's offset.
pub(super) fn position_of_fetched(first: Offset) -> Position {
    Position(u64::from(first.0 as u32))
}

/// A hash, then an offset.
pub(super) type Order = (u64, u64);

/// The sort key of an entry with this hash and offset.
pub(super) fn order(hash: u64, offset: Offset) -> Order {
    (hash, u64::try_from(offset.0).unwrap_or(0))
}

/// Sorts entries that come in the order of a scan. Of several entries for the same key and batch, only the last one stays.
///
/// Hashes are evenly distributed. So one pass that sorts entries into buckets by their upper bits leaves small buckets to sort.
pub(super) fn sorted(entries: &[Entry]) -> Vec<Entry> {
    const BITS: u32 = 11;
    let bucket = |entry: &Entry| usize::try_from(entry.hash() >> (u64::BITS - BITS)).unwrap_or(0);
    let mut starts = vec![0; (1 << BITS) + 1];
    for entry in entries {
        starts[bucket(entry) + 1] += 1;
    }
    for at in 1..starts.len() {
        starts[at] += starts[at - 1];
    }
    let mut places = starts.clone();
    let mut sorted = vec![Entry::new(0, Offset(0), Position(0)); entries.len()];
    for entry in entries {
        let place = &mut places[bucket(entry)];
        sorted[*place] = *entry;
        *place += 1;
    }
    for ends in starts.windows(2) {
        sorted[ends[0]..ends[1]].sort_unstable_by_key(Entry::order);
    }
    // Keep the later one of two, in the place of the earlier one.
    sorted.dedup_by(|later, earlier| {
        let is_same = later.hash == earlier.hash && later.position == earlier.position;
        if is_same {
            *earlier = *later;
        }
        is_same
    });
    sorted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sorting_keeps_the_last_entry_of_each_hash_and_batch() {
        let entry = |number: u64| {
            let hash = (number % 50).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            Entry::new(hash, Offset(number.cast_signed()), Position(number / 100))
        };
        let entries: Vec<Entry> = (0..1000).map(entry).collect();
        let mut expected: Vec<Entry> =
            entries.iter().filter(|entry| entry.offset().0 % 100 >= 50).copied().collect();
        expected.sort_by_key(Entry::order);
        assert_eq!(sorted(&entries), expected);
        assert!(sorted(&[]).is_empty());
    }
}
