//! Helpers for unit tests.

use proptest::test_runner::{Config, RngSeed};

use crate::format::record::Record;

/// Configures a property-based test to run the same cases each time. `PROPTEST_RNG_SEED=N` tries other cases.
pub(crate) fn seeded(cases: u32) -> Config {
    Config { cases, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() }
}

/// Converts hexadecimal digits to bytes.
pub(crate) fn hex(text: &str) -> Vec<u8> {
    hex::decode(text).unwrap()
}

/// The offset, timestamp, key, value and headers of a record, for comparisons.
pub(crate) type OwnedRecord = (i64, i64, Option<Vec<u8>>, Option<Vec<u8>>, Vec<(Vec<u8>, Option<Vec<u8>>)>);

pub(crate) fn owned(record: &Record<'_>) -> OwnedRecord {
    let vec = |bytes: Option<&[u8]>| bytes.map(<[u8]>::to_vec);
    let headers = record.headers.iter().map(|header| (header.name.to_vec(), vec(header.value)));
    (record.offset.0, record.timestamp.0, vec(record.key), vec(record.value), headers.collect())
}

/// An entry of magic 0 or 1. `encode` adds the right checksum.
pub(crate) struct Message<'a> {
    pub(crate) magic: u8,
    pub(crate) offset: i64,
    pub(crate) attributes: u8,
    pub(crate) timestamp: i64,
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) value: Option<&'a [u8]>,
}

impl Message<'_> {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut body = vec![self.magic, self.attributes];
        if self.magic == 1 {
            body.extend_from_slice(&self.timestamp.to_be_bytes());
        }
        for field in [self.key, self.value] {
            let len = field.map_or(-1, |bytes| i32::try_from(bytes.len()).unwrap());
            body.extend_from_slice(&len.to_be_bytes());
            body.extend_from_slice(field.unwrap_or_default());
        }
        let size = i32::try_from(body.len() + 4).unwrap();
        let crc = crc32fast::hash(&body);
        [&self.offset.to_be_bytes()[..], &size.to_be_bytes(), &crc.to_be_bytes(), &body].concat()
    }
}

/// Compresses the value of a wrapper.
pub(crate) fn gzip(data: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    std::io::Write::write_all(&mut encoder, data).unwrap();
    encoder.finish().unwrap()
}
