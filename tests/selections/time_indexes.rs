//! Look-ups by time that skip sealed segments on a disk, compared with a plain list of timestamps.

use std::fs;

use serde_json::Value;

use crate::common::batches::plain_batch;
use crate::common::model::{Directory, Numbers};
use crate::common::script::bash;
use crate::common::shown::{self, ShownRecord};
use crate::common::size::scaled;

const FIRST_MS: i64 = 1_700_000_000_000;
/// A segment with this many batches is too large to be scanned without a look at its index.
const BATCHES: usize = 24;
const KEY_BYTES: usize = 16_000;

/// The offset and the timestamp of a batch's only record, whose value is the offset.
type Timed = (i64, i64);

/// Writes a segment with an entry in its offset index for each batch but the first.
fn write_log(directory: &Directory, base: i64, records: &[Timed]) {
    let (mut log, mut index) = (Vec::new(), Vec::new());
    for (offset, time) in records {
        if !log.is_empty() {
            index.extend(i32::try_from(offset - base).unwrap().to_be_bytes());
            index.extend(i32::try_from(log.len()).unwrap().to_be_bytes());
        }
        let record = ShownRecord::new(*offset, *time, offset.to_string());
        log.extend(plain_batch([record.with_key(vec![b'k'; KEY_BYTES])]));
    }
    directory.write_segment(base, &log);
    fs::write(directory.file(base, "index"), index).unwrap();
}

/// Encodes a time index as Kafka does: an entry for each record that is newer than all before it.
fn time_index(base: i64, records: &[Timed]) -> Vec<u8> {
    let (mut index, mut largest) = (Vec::new(), -1);
    for (offset, time) in records {
        if *time > largest {
            largest = *time;
            index.extend(time.to_be_bytes());
            index.extend(i32::try_from(offset - base).unwrap().to_be_bytes());
        }
    }
    index
}

/// Writes a partition with valid indexes. `sizes` has the number of records in each segment.
fn write_partition(sizes: &[usize], time_of: impl Fn(i64) -> i64) -> Directory {
    let directory = Directory::default();
    let mut base = 0;
    for size in sizes {
        let records: Vec<_> = (base..).take(*size).map(|offset| (offset, time_of(offset))).collect();
        write_log(&directory, base, &records);
        fs::write(directory.file(base, "timeindex"), time_index(base, &records)).unwrap();
        base += *size as i64;
    }
    directory
}

/// Runs a script in which `$S` is the source. Returns its output. It must succeed without a message.
fn output(directory: &Directory, scratch: &tempfile::TempDir, script: &str) -> String {
    let (status, output, said) = bash(scratch.path(), &format!("set -e; S={}; {script}", directory.spec()));
    assert_eq!((status, &*said), (0, ""), "{script}");
    output
}

/// Returns the time index that an accident leaves. The cleaner's accident also removes records.
fn spoiled_index(base: i64, records: &mut Vec<Timed>, other: &[u8], numbers: &mut Numbers) -> Vec<u8> {
    let mut index = time_index(base, records);
    let len = index.len();
    let some_byte = numbers.below(len);
    match numbers.below(14) {
        0 => index.truncate(some_byte),
        1 => index.truncate(len - 12),
        2 => index[some_byte..].fill(0),
        3 => index.extend([0; 120]),
        4 => index = numbers.bytes(len),
        5 => index = other.to_vec(),
        6 => index[len - 1 - numbers.below(12)] ^= 1 << numbers.below(8),
        7 => records.retain(|_| numbers.below(5) > 0),
        // The last entry is the last batch, whatever came before it.
        8 => index.extend(time_index(base, &records[records.len() - 1..])),
        // A broker has replaced the missing index of its active segment with an empty one.
        9 | 10 => index = time_index(base, &records[numbers.below(BATCHES)..]),
        _ => {}
    }
    index
}

/// Writes five segments whose timestamps are out of order, and returns their records.
fn write_with_accidents(directory: &Directory, numbers: &mut Numbers) -> Vec<Timed> {
    let (mut all, mut previous_index) = (Vec::new(), Vec::new());
    for base in (0..5).map(|number| number * BATCHES as i64) {
        let timed = |offset: i64| {
            let skew = if numbers.below(30) == 0 { 100 } else { 3 };
            let seconds = offset + numbers.below(2 * skew) as i64 - skew as i64;
            // No two records have the same timestamp.
            (offset, FIRST_MS + seconds * 1000 + offset)
        };
        let mut records: Vec<_> = (base..).take(BATCHES).map(timed).collect();
        let index = spoiled_index(base, &mut records, &previous_index, numbers);
        write_log(directory, base, &records);
        fs::write(directory.file(base, "timeindex"), &index).unwrap();
        previous_index = index;
        all.extend(records);
    }
    all
}

#[test]
fn no_accident_of_a_time_index_changes_an_answer() {
    for seed in 0..scaled(30) {
        let (directory, mut numbers) = (Directory::default(), Numbers::new(seed));
        let all = write_with_accidents(&directory, &mut numbers);
        for _ in 0..6 {
            let time = all[numbers.below(all.len())].1 + numbers.below(2) as i64;
            let wanted: Vec<_> =
                all.iter().filter(|one| one.1 >= time).map(|one| format!("{}\n", one.0)).collect();
            // An earlier scan would replace the indexes.
            let read = |name| shown::try_read(&shown::open_default(directory.spec()), name).ok();
            let (first, period) = (format!("t/0/offsets/{time}"), format!("t/0/by-time/{time}...txt"));
            assert_eq!(read(&first), wanted.first().map(|line| line.clone().into()), "seed {seed}, {time}");
            assert_eq!(read(&period), Some(wanted.concat().into()), "seed {seed}, {time}");
        }
    }
}

#[test]
fn no_accident_of_a_time_index_changes_the_histogram() {
    for seed in 0..scaled(20) {
        let (directory, scratch) = (Directory::default(), tempfile::tempdir().unwrap());
        let all = write_with_accidents(&directory, &mut Numbers::new(seed));
        let topic: Value =
            serde_json::from_str(&output(&directory, &scratch, "topicfs topics --json $S t")).unwrap();
        let bars = topic["histogram"].as_array().unwrap();
        let end = all.last().unwrap().0 + 1;
        let mut records_after = 0;
        for bar in bars.iter().rev() {
            records_after += bar["records"].as_i64().unwrap();
            let first = all.iter().find(|one| one.1 >= bar["from"].as_i64().unwrap());
            assert_eq!(end - records_after, first.map_or(end, |first| first.0), "seed {seed}, {bar}");
        }
        assert!(bars.len() > 1, "seed {seed}");
    }
}

#[test]
fn exact_finds_a_record_that_a_plausible_index_omits() {
    let time_of = |offset| FIRST_MS + if offset == 5 { 1000 } else { offset };
    let directory = write_partition(&[80, 2], time_of);
    let known: Vec<_> = (0..80).map(|offset| (offset, FIRST_MS + offset)).collect();
    fs::write(directory.file(0, "timeindex"), time_index(0, &known)).unwrap();
    let scratch = tempfile::tempdir().unwrap();
    let time = FIRST_MS + 81;
    for (command, exact) in [
        (format!("head -n 1 --from @{time} $S t"), "5\n"),
        (format!("cat $S t/0/offsets/{time}"), "5\n"),
        (format!("cat $S t/by-time/{time}...txt"), "5\n81\n"),
    ] {
        // The first run must leave nothing in the cache that the second one takes for a scan. The third one has that scan.
        let script = format!(
            "rm -rf cache; topicfs {command} > /dev/null; topicfs {command} -o by_time=exact; topicfs {command}"
        );
        assert_eq!(output(&directory, &scratch, &script), exact.repeat(2), "{command}");
    }
}

#[test]
fn a_lost_segment_and_a_corrupt_end_are_reported_among_skipped_segments() {
    let scratch = tempfile::tempdir().unwrap();
    for accident in ["rm $2", "truncate -s -9 $2"] {
        let directory = write_partition(&[BATCHES; 4], |offset| FIRST_MS + offset);
        let (source, time) = (directory.spec(), FIRST_MS + 95);
        let script = format!("set -- {source}/t-0/*.log; {accident}; topicfs cat --from @{time} {source} t");
        let (status, output, said) = bash(scratch.path(), &script);
        assert_eq!((status, &*output), (1, "95\n"), "{accident}");
        assert!(said.contains("missing or corrupt before the start time"), "{accident}: {said}");
    }
}

/// Returns the bytes that each command reads if the sealed segments have this many batches.
fn bytes_read(batches: usize) -> [u64; 3] {
    // The sealed segments cover the same 12 hours at each size.
    let sealed = 2 * batches as i64;
    let time_of = |offset| FIRST_MS + offset * 43_200_000 / sealed;
    let directory = write_partition(&[batches, batches, 2], time_of);
    let time = time_of(sealed + 1);
    let last = format!("{}\n", sealed + 1);
    [
        (format!("cat --from @{time} $S t"), &*last),
        (format!("cat $S t/by-time/{time}...txt"), &*last),
        ("topics $S t".to_owned(), "RECORDS"),
    ]
    .map(|(command, expected)| {
        let script = format!("topicfs {command}; grep rchar /proc/$$/io");
        let text = output(&directory, &tempfile::tempdir().unwrap(), &script);
        let (printed, count) = text.split_once("rchar: ").unwrap();
        assert!(printed.contains(expected), "{command}: {printed}");
        count.trim().parse().unwrap()
    })
}

#[test]
fn a_question_by_time_reads_no_more_of_ten_times_the_log() {
    let (small, large) = (bytes_read(70), bytes_read(700));
    for (small, large) in small.into_iter().zip(large) {
        assert!(large < small + small / 2, "{small} bytes, then {large}");
    }
}
