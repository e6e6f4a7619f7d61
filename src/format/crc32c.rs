//! CRC-32C (Castagnoli's polynomial, RFC 3720). It protects batches of magic 2, producer snapshots, and the
//! files in the cache of topicfs.

use crc_fast::{CrcAlgorithm, Digest};

/// Computes the checksum of `bytes`.
#[inline]
pub(crate) fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// Computes the checksum of bytes that arrive in pieces.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Crc32c(Digest);

impl Crc32c {
    /// Starts with no bytes.
    pub(crate) fn new() -> Self {
        Self(Digest::new(CrcAlgorithm::Crc32Iscsi))
    }

    /// Adds the next bytes.
    #[must_use]
    pub(crate) fn and(mut self, bytes: &[u8]) -> Self {
        self.0.update(bytes);
        self
    }

    /// The checksum of all bytes so far.
    pub(crate) fn value(&self) -> u32 {
        // The library returns all kinds of checksums as 64 bits.
        u32::try_from(self.0.finalize()).unwrap_or_default()
    }
}

impl Default for Crc32c {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The test vectors of RFC 3720, appendix B.4.
    #[test]
    fn the_test_vectors_of_the_rfc() {
        let ascending: Vec<u8> = (0..32).collect();
        let descending: Vec<u8> = (0..32).rev().collect();
        for (bytes, expected) in [
            (&[0; 32][..], 0x8a91_36aa),
            (&[0xff; 32], 0x62a8_ab43),
            (&ascending, 0x46dd_794e),
            (&descending, 0x113f_db5c),
            (b"123456789", 0xe306_9283),
            (b"", 0),
        ] {
            assert_eq!(crc32c(bytes), expected);
        }
    }

    /// The library has separate code for different lengths and alignments. The test compares with another
    /// crate.
    #[test]
    fn any_length_and_alignment_whole_and_in_pieces() {
        let bytes: Vec<u8> = (0..3000_u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 13) as u8).collect();
        for len in (0..600).chain([1000, 1023, 1024, 1025, 2047, 2048, 2900]) {
            for begin in [0, 1, 7, 31, 63] {
                let bytes = &bytes[begin..begin + len];
                let expected = ::crc32c::crc32c(bytes);
                assert_eq!(crc32c(bytes), expected, "{len} bytes");
                let (front, back) = bytes.split_at(len / 3);
                assert_eq!(Crc32c::new().and(front).and(back).value(), expected, "{len} bytes in pieces");
            }
        }
    }
}
