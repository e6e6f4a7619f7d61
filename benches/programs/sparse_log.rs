//! Writes a partition of any size that takes only a fortieth of it on disk. The benchmarks look up single
//! records in it (`benches/lookups.py`, `benches/growth.py`).
//!
//! ```sh
//! cargo run --release --example sparse_log -- DIR/t-0 SEGMENTS MIB      # this many segments of MIB MiB each
//! ```
//!
//! A segment has 2,048 records and at most 1 GiB. MIB - 2 records in its middle have nearly 1 MiB. Their
//! values are zeros, which the file system stores as a hole. The other records have 1 KiB and are in batches
//! of 16 KiB, at least 512 records at each end of the segment. A value begins with the record's offset.
//! Timestamps are 100 ms apart. The segments have indexes.

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use topicfs::internals::format::batch::Codec;
use topicfs::internals::format::batch_builder::{BatchBuilder, NewRecord};
use topicfs::internals::format::compression::encoder::Compression;
use topicfs::internals::log::derived::indexing::{Appended, IndexBuilder, IndexBytes};
use topicfs::internals::units::{LeaderEpoch, Offset, Position, Timestamp};

/// The number of records in a segment.
const RECORDS: u64 = 2048;
const SMALL: usize = 1000;
/// The size of a large value. Its batch is just below the default limit of brokers, which is 1 MiB.
const LARGE: usize = (1 << 20) - 100;
/// The number of small records in a batch.
const TOGETHER: u64 = 15;
/// The number of bytes at the beginning of a large batch that are not zero.
const HEAD: usize = 128;
/// The timestamp of the first record, and the distance between two records.
const BEGIN_MS: i64 = 1_700_000_000_000;
const STEP_MS: i64 = 100;

fn main() -> io::Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let number = |word: &String| word.parse::<u64>().map_err(io::Error::other);
    let [directory, segments, mebibytes] = &words[..] else {
        return Err(io::Error::other("usage: sparse_log DIR/TOPIC-PARTITION SEGMENTS MIB"));
    };
    let large = number(mebibytes)?.saturating_sub(2).min(RECORDS / 2);
    let begin = (RECORDS - large) / 2;
    fs::create_dir_all(directory)?;
    for segment in 0..number(segments)? {
        write_segment(Path::new(directory), segment * RECORDS, begin..begin + large)?;
    }
    Ok(())
}

/// Writes a segment with the base offset `base`. The records whose numbers are in `large` are large.
fn write_segment(directory: &Path, base: u64, large: Range<u64>) -> io::Result<()> {
    let path = |extension: &str| directory.join(format!("{base:020}.{extension}"));
    let log = File::create(path("log"))?;
    let mut indexes = IndexBytes::new(offset(base), IndexBuilder::new(4096));
    let mut builder = BatchBuilder::new(Compression { codec: Codec::None, level: None });
    let (mut number, mut position) = (0, 0);
    while number < RECORDS {
        let is_large = large.contains(&number);
        let bound = if number < large.start { large.start } else { RECORDS };
        let end = if is_large { number + 1 } else { bound.min(number + TOGETHER) };
        builder.clear();
        for number in number..end {
            let value = value(base + number, is_large);
            let record =
                NewRecord { timestamp: time(base + number), key: None, value: Some(&value), headers: &[] };
            builder.push(&record, usize::MAX);
        }
        let batch = builder.finish(offset(base + number), LeaderEpoch(0))?;
        log.write_all_at(if is_large { &batch[..HEAD] } else { batch }, position)?;
        let len = batch.len() as u64;
        let (last_offset, max_timestamp) = (offset(base + end - 1), time(base + end - 1));
        indexes.append(&Appended { position: Position(position), len, last_offset, max_timestamp });
        (number, position) = (end, position + len);
    }
    log.set_len(position)?;
    indexes.close();
    fs::write(path("index"), &indexes.offsets)?;
    fs::write(path("timeindex"), &indexes.times)
}

fn value(offset: u64, is_large: bool) -> Vec<u8> {
    let mut value = format!("{offset:012} ").into_bytes();
    if is_large {
        value.resize(LARGE, 0);
    } else {
        value.extend((value.len()..SMALL).map(|at| b'a' + (offset as usize * 7 + at * at) as u8 % 26));
    }
    value
}

fn offset(number: u64) -> Offset {
    Offset(number.cast_signed())
}

fn time(number: u64) -> Timestamp {
    Timestamp(BEGIN_MS + number.cast_signed() * STEP_MS)
}
