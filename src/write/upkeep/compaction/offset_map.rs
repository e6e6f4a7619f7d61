//! Stores the last offset of each key in bounded memory, like Kafka's `SkimpyOffsetMap`, but with two thirds of its memory.
//!
//! A slot has 88 bits of the key's hash and 40 bits for the offset. Keys aren't compared, so two keys with equal hashes would be mixed
//! up. Each map has a random hash key, so nobody can create such keys on purpose. By chance it happens once in 10<sup>13</sup> maps of
//! five million keys.

use std::hash::{BuildHasher, RandomState};

use siphasher::sip128::SipHasher13;
use zerocopy::FromZeros;

use crate::units::Offset;

/// Bytes per key in Kafka's map. From it we compute the same capacity as Kafka's, so that a round ends at the same offset as a
/// broker's.
const KAFKAS_SLOT_LEN: usize = 24;

/// The part of its slots that Kafka's map uses, in percent (`log.cleaner.io.buffer.load.factor`).
const KAFKAS_LOAD: usize = 90;

/// The bits of a slot for the offset. The others have the hash.
const OFFSET_BITS: u128 = (1 << 40) - 1;

/// The last offset of each key in a part of a log.
#[derive(Debug)]
pub(super) struct OffsetMap {
    /// A free slot is 0.
    slots: Vec<u128>,
    /// The maximum number of keys.
    capacity: usize,
    len: usize,
    hasher: KeyHasher,
    /// The first offset that was added. Slots have offsets relative to it, plus 1.
    first: Option<Offset>,
    /// All records up to this offset are in the map.
    latest: Option<Offset>,
}

/// Hashes keys with the random key of one map.
#[derive(Debug, Clone, Copy)]
pub(super) struct KeyHasher(SipHasher13);

/// The hash of a key. Only valid for one map.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct KeyHash(u128);

impl OffsetMap {
    /// The maximum number of keys in a map with this much memory.
    pub(super) const fn capacity(max_bytes: usize) -> usize {
        let kafkas = max_bytes / KAFKAS_SLOT_LEN;
        kafkas / 100 * KAFKAS_LOAD + kafkas % 100 * KAFKAS_LOAD / 100
    }

    /// Creates a map that takes at most `max_bytes`, and no more than `keys` keys need.
    pub(super) fn new(max_bytes: usize, keys: u64) -> Self {
        let capacity = Self::capacity(max_bytes);
        // Twice as many slots as keys make look-ups twice as fast.
        let needed = usize::try_from(keys).unwrap_or(usize::MAX).saturating_mul(2);
        let count = (max_bytes / size_of::<u128>()).min(needed.saturating_add(2));
        // If the allocation fails, the map has no capacity. The caller then reports an error.
        let slots = u128::new_vec_zeroed(count).unwrap_or_default();
        let capacity = capacity.min(slots.len());
        Self { slots, capacity, len: 0, hasher: KeyHasher::new(), first: None, latest: None }
    }

    /// Whether the maximum number of keys is reached.
    pub(super) const fn is_full(&self) -> bool {
        self.len >= self.capacity
    }

    /// Stores `offset` as the last one of a key. Returns false if the map is full, even for known keys, as in Kafka, or if the offset
    /// is too far from the first one.
    pub(super) fn put(&mut self, hash: KeyHash, offset: Offset) -> bool {
        let first = *self.first.get_or_insert(offset);
        let number = u128::try_from(offset.0.saturating_sub(first.0)).map_or(0, |distance| distance + 1);
        if self.is_full() || !(1..=OFFSET_BITS).contains(&number) {
            return false;
        }
        let at = self.find(hash);
        let Some(slot) = self.slots.get_mut(at) else { return false };
        self.len += usize::from(*slot == 0);
        *slot = hash.0 & !OFFSET_BITS | number;
        self.set_latest(offset);
        true
    }

    /// The offset of the last record with this key.
    pub(super) fn get(&self, hash: KeyHash) -> Option<Offset> {
        let slot = self.slots.get(self.find(hash)).filter(|slot| **slot != 0)?;
        let distance = i64::try_from(slot & OFFSET_BITS).ok()?;
        Some(self.first?.plus(distance - 1))
    }

    /// All records up to this offset are in the map.
    pub(super) const fn latest(&self) -> Option<Offset> {
        self.latest
    }

    /// Sets the offset up to which all records are in the map.
    pub(super) fn set_latest(&mut self, latest: Offset) {
        self.latest = self.latest.max(Some(latest));
    }

    /// Loads the slots of these hashes into the processor's cache. It waits for all of them at once, instead of once per key later.
    pub(super) fn touch(&self, hashes: impl Iterator<Item = KeyHash>) {
        let slots = hashes.filter_map(|hash| self.slots.get(self.first_slot(hash)));
        // Keeps the compiler from removing the loop.
        std::hint::black_box(slots.fold(0, |all, slot| all ^ slot));
    }

    /// The slot where the search for a hash begins. Multiplying spreads hashes over all slots without a division.
    fn first_slot(&self, KeyHash(hash): KeyHash) -> usize {
        (((hash >> 64) * self.slots.len() as u128) >> 64) as usize
    }

    /// The slot of a hash, or the free slot where it belongs. There is always a free one.
    fn find(&self, hash: KeyHash) -> usize {
        let count = self.slots.len();
        let mut at = self.first_slot(hash);
        while let Some(slot) = self.slots.get(at) {
            if *slot == 0 || (slot ^ hash.0) & !OFFSET_BITS == 0 {
                break;
            }
            at = if at + 1 == count { 0 } else { at + 1 };
        }
        at
    }

    pub(super) const fn hasher(&self) -> KeyHasher {
        self.hasher
    }
}

impl KeyHasher {
    fn new() -> Self {
        let random = RandomState::new();
        Self(SipHasher13::new_with_keys(random.hash_one(0), random.hash_one(1)))
    }

    pub(super) fn hash(&self, key: &[u8]) -> KeyHash {
        KeyHash(self.0.hash(key).as_u128())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;

    fn put(map: &mut OffsetMap, key: &[u8], offset: i64) -> bool {
        map.put(map.hasher.hash(key), Offset(offset))
    }

    fn get(map: &OffsetMap, key: &[u8]) -> Option<Offset> {
        map.get(map.hasher.hash(key))
    }

    #[test]
    fn the_map_has_the_last_offset_of_each_key() {
        let mut map = OffsetMap::new(1 << 20, 1000);
        let mut expected = HashMap::new();
        for number in 0..5000_i64 {
            let key = format!("key {}", number * 7919 % 900);
            assert!(put(&mut map, key.as_bytes(), number));
            expected.insert(key, Offset(number));
        }
        for (key, offset) in &expected {
            assert_eq!(get(&map, key.as_bytes()), Some(*offset));
        }
        assert_eq!(get(&map, b"another"), None);
        assert_eq!(map.len, expected.len());
    }

    #[test]
    fn the_map_has_the_same_capacity_as_kafkas() {
        for slots in [10, 50, 100, 333, 1000] {
            let mut map = OffsetMap::new(slots * KAFKAS_SLOT_LEN, u64::MAX);
            let taken = (0_u64..).take_while(|key| put(&mut map, &key.to_be_bytes(), 1)).count();
            assert_eq!(taken, slots * 9 / 10, "{slots}");
            assert!(map.is_full() && !put(&mut map, &0_u64.to_be_bytes(), 2));
            assert_eq!(get(&map, &0_u64.to_be_bytes()), Some(Offset(1)));
        }
    }

    #[test]
    fn the_map_takes_no_more_memory_than_its_keys_need() {
        let map = OffsetMap::new(usize::MAX, 10);
        assert!(map.slots.len() < 30);
        assert!(OffsetMap::new(0, 10).is_full());
        assert_eq!(get(&OffsetMap::new(0, 10), b"key"), None);
    }

    #[test]
    fn an_offset_too_far_from_the_first_waits_for_another_round() {
        let mut map = OffsetMap::new(1 << 20, 1000);
        let (first, farthest) = (7_000_000_000_000, 7_000_000_000_000 + (1 << 40) - 2);
        assert!(put(&mut map, b"a", first) && put(&mut map, b"b", farthest));
        assert!(!put(&mut map, b"c", farthest + 1) && !put(&mut map, b"a", i64::MAX));
        assert_eq!(
            [b"a", b"b", b"c"].map(|key| get(&map, key).map(|offset| offset.0)),
            [Some(first), Some(farthest), None]
        );
        assert_eq!(map.latest(), Some(Offset(farthest)));
    }
}
