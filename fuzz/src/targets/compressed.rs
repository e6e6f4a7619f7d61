//! Decompresses the frames of each codec, and checks the limits and the output of encoders.

use topicfs::internals::format::batch::{BatchError, Codec, Limits};

use super::batch::DECODER;
use crate::memory::bounded;
use crate::{LIMITS, MEMORY, codecs};

/// Decompresses gzip members.
pub fn gzip(data: &[u8]) {
    let ours = decode(Codec::Gzip, 2, data);
    let theirs = codecs::gunzip_first(data, LIMITS.max_decoded_bytes);
    match (&ours, &theirs) {
        (Ok(ours), Some(theirs)) => assert!(ours.starts_with(theirs), "another content than flate2's"),
        // Only a member after the first one can be damaged here.
        (Err(error), Some(theirs)) => {
            assert!(
                count_of_magic(data, b"\x1f\x8b\x08") > 1,
                "{error}; flate2 reads {} bytes",
                theirs.len()
            );
        }
        (_, None) => {}
    }
    comes_back(Codec::Gzip, data, codecs::gzip);
}

/// Decompresses raw snappy blocks and the stream of snappy-java (xerial).
pub fn snappy(data: &[u8]) {
    let ours = decode(Codec::Snappy, 2, data).ok();
    assert_eq!(ours, codecs::unsnappy(data), "another content than the naive reader's");
    comes_back(Codec::Snappy, data, codecs::xerial);
    comes_back(Codec::Snappy, data, codecs::snappy_raw);
}

/// Decompresses LZ4 frames, unchanged and with a corrected header checksum.
pub fn lz4(data: &[u8]) {
    let check = |magic, data: &[u8]| {
        if let Ok(ours) = decode(Codec::Lz4, magic, data) {
            let theirs = codecs::unlz4(data, LIMITS.max_decoded_bytes);
            assert_eq!(Some(ours), theirs, "another content than the naive reader's");
        }
    };
    check(0, data);
    check(2, data);
    let mut repaired = data.to_vec();
    codecs::repair_lz4(&mut repaired);
    check(2, &repaired);
    comes_back(Codec::Lz4, data, codecs::lz4_stored);
}

/// Decompresses Zstandard frames.
pub fn zstd(data: &[u8]) {
    let ours = decode(Codec::Zstd, 2, data).ok();
    if let (Some(ours), Some(theirs)) = (ours, codecs::unzstd(data, LIMITS.max_decoded_bytes)) {
        assert!(ours == theirs, "another content than the streaming reader's");
    }
    comes_back(Codec::Zstd, data, codecs::zstd);
}

/// Decompresses with topicfs, and checks the limits.
fn decode(codec: Codec, magic: u8, data: &[u8]) -> Result<Vec<u8>, BatchError> {
    DECODER.with_borrow_mut(|decoder| {
        let got = bounded(MEMORY, || decoder.decode(codec, magic, data, &LIMITS).map(<[u8]>::to_vec));
        if let Ok(out) = &got {
            assert!(out.len() <= LIMITS.max_decoded_bytes);
            let limited = |max_decoded_bytes| Limits { max_decoded_bytes, ..LIMITS };
            assert_eq!(decoder.decode(codec, magic, data, &limited(out.len())), Ok(&out[..]));
            if let Some(less) = out.len().checked_sub(1) {
                let error = decoder.decode(codec, magic, data, &limited(less)).expect_err("it is too much");
                assert_eq!(error, BatchError::DecodedLimit { limit: less });
            }
        }
        got
    })
}

/// Compresses and decompresses the input. This is slow, so it is only done for some inputs.
fn comes_back(codec: Codec, data: &[u8], encode: impl Fn(&[u8]) -> Vec<u8>) {
    if data.len().is_multiple_of(16) {
        assert_eq!(decode(codec, 2, &encode(data)).as_deref(), Ok(data), "it doesn't come back");
    }
}

fn count_of_magic(data: &[u8], magic: &[u8]) -> usize {
    data.windows(magic.len()).filter(|window| *window == magic).count()
}
