//! The hashes by which producers choose the partition of a key.

use crate::units::PartitionId;

/// The rule of a family of producers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyHash {
    /// Java's producer, and librdkafka's `murmur2_random`.
    Murmur2,
    /// librdkafka's default, `consistent_random`.
    Crc32,
    /// Sarama, and librdkafka's `fnv1a_random`.
    Fnv1a,
}

impl KeyHash {
    pub(crate) const ALL: [Self; 3] = [Self::Murmur2, Self::Crc32, Self::Fnv1a];

    /// The value of the option `partitioner`.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Murmur2 => "murmur2",
            Self::Crc32 => "crc32",
            Self::Fnv1a => "fnv1a",
        }
    }

    /// Returns the partition of a key among `count`. `None` for librdkafka's empty key, which goes anywhere.
    pub(crate) fn partition(self, key: &[u8], count: PartitionId) -> Option<PartitionId> {
        let hash = match self {
            Self::Murmur2 => murmur2(key) & 0x7fff_ffff,
            Self::Crc32 if key.is_empty() => return None,
            Self::Crc32 => crc32fast::hash(key),
            Self::Fnv1a => fnv1a(key).cast_signed().unsigned_abs(),
        };
        hash.checked_rem(count.unsigned_abs()).map(u32::cast_signed)
    }
}

/// Kafka's `Utils.murmur2`.
fn murmur2(key: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    const FACTOR: u32 = 0x5bd1_e995;
    let (words, rest) = key.as_chunks::<4>();
    let start = SEED ^ u32::try_from(key.len()).unwrap_or(u32::MAX);
    let mut hash = words.iter().fold(start, |hash, word| {
        let word = u32::from_le_bytes(*word).wrapping_mul(FACTOR);
        hash.wrapping_mul(FACTOR) ^ (word ^ word >> 24).wrapping_mul(FACTOR)
    });
    if !rest.is_empty() {
        let word = rest.iter().rfold(0, |word, byte| word << 8 | u32::from(*byte));
        hash = (hash ^ word).wrapping_mul(FACTOR);
    }
    hash = (hash ^ hash >> 13).wrapping_mul(FACTOR);
    hash ^ hash >> 15
}

fn fnv1a(key: &[u8]) -> u32 {
    key.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_go_where_java_and_kcat_put_them() {
        for (key, expected) in
            [("a", [4, 3, 0]), ("ab", [2, 5, 6]), ("abc", [3, 6, 11]), ("köln", [5, 7, 11])]
        {
            let hashes = [KeyHash::Murmur2, KeyHash::Crc32, KeyHash::Fnv1a];
            assert_eq!(hashes.map(|hash| hash.partition(key.as_bytes(), 12)), expected.map(Some), "{key}");
        }
        assert_eq!(KeyHash::Murmur2.partition(b"", 12), Some(9));
        assert_eq!(KeyHash::Crc32.partition(b"", 12), None);
    }
}
