//! `suspect.jsonl` shows records that can be decoded but are not trustworthy. No other file shows them.

use crate::common::batches::{self, Entry, Plan};
use crate::common::fixtures;
use crate::common::model::{Directory, Numbers};
use crate::common::shown::{self, ShownRecord};
use kafka_protocol::records::Compression;
use serde_json::Value;
use topicfs::internals::opened::options::From;
use topicfs::internals::opened::options::topic_options::TopicOptions;

fn record(offset: i64) -> ShownRecord {
    ShownRecord::new(offset, 1_700_000_000_000 + offset, format!("value {offset}"))
}

fn batch(magic: u8, first: i64, last: i64) -> Entry {
    let records = (first..=last).map(record).collect();
    batches::encode(&Plan::of(records, Compression::None).with_magic(magic)).remove(0)
}

/// The records in `suspect.jsonl`, and their `suspect` members.
fn suspects(directory: &Directory) -> (Vec<ShownRecord>, Vec<Value>) {
    let fs = shown::open_default(directory.spec());
    let text = shown::read(&fs, "t/0/suspect.jsonl");
    let marks = text.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    let marks = marks.map(|line| serde_json::from_slice::<Value>(line).unwrap()["suspect"].clone()).collect();
    (shown::records(&text), marks)
}

/// Writes three batches, and lets `damage` change the second one. Returns the content of `suspect.jsonl`.
fn second_of_three(damage: impl Fn(&mut Vec<u8>)) -> (Vec<ShownRecord>, Vec<Value>) {
    let [first, second, third] = [(0, 2), (3, 5), (6, 8)].map(|(first, last)| batch(2, first, last).bytes);
    let mut changed = second;
    damage(&mut changed);
    let directory = Directory::default();
    directory.write_segment(0, &[first, changed, third].concat());
    let fs = shown::open_default(directory.spec());
    let offsets: Vec<i64> = shown::read_offsets(&fs, "t/0/log.jsonl");
    assert_eq!(offsets, [0, 1, 2, 6, 7, 8], "the log must leave it out");
    suspects(&directory)
}

fn position(mark: &Value) -> u64 {
    assert_eq!(mark["file"], "00000000000000000000.log");
    mark["position"].as_u64().unwrap()
}

#[test]
fn records_with_a_wrong_checksum_are_shown_as_suspect() {
    let value_at = |bytes: &[u8]| bytes.windows(7).position(|window| window == b"value 4").unwrap();
    let (records, marks) = second_of_three(|bytes| {
        let at = value_at(bytes);
        bytes[at] = b'V';
    });
    let mut expected: Vec<_> = (3..=5).map(record).collect();
    expected[1].value = Some(b"Value 4".to_vec());
    assert_eq!(records, expected);
    assert!(marks.iter().all(|mark| position(mark) == batch(2, 0, 2).bytes.len() as u64));
    assert!(marks[0]["cause"].as_str().unwrap().starts_with("checksum is 0x"), "{marks:?}");
}

#[test]
fn a_damaged_length_or_magic_is_corrected_with_the_checksum() {
    let expected: Vec<_> = (3..=5).map(record).collect();
    for (at, mask) in [(8, 0x80), (9, 0x01), (10, 0x40), (11, 0x01), (11, 0x20), (16, 0x01), (16, 0x40)] {
        let (records, marks) = second_of_three(|bytes| bytes[at] ^= mask);
        assert_eq!(records, expected, "byte {at}, mask {mask:#x}");
        let cause = marks[0]["cause"].as_str().unwrap();
        assert!(cause.contains("the checksum matches size") && cause.ends_with("magic 2"), "{cause}");
    }
}

#[test]
fn misplaced_batches_are_shown_as_suspect() {
    let (records, marks) = second_of_three(|bytes| bytes[5] ^= 0x10);
    assert_eq!(
        records.iter().map(|record| record.offset).collect::<Vec<_>>(),
        [0x0010_0003, 0x0010_0004, 0x0010_0005]
    );
    assert_eq!(marks[0]["cause"], "offsets 1048579 to 1048581 are out of place");
}

#[test]
fn undecodable_records_are_not_shown_as_suspect() {
    let (records, _) = second_of_three(|bytes| {
        // The length of the first record.
        bytes[61] = 0x7f;
    });
    assert!(records.is_empty(), "{records:?}");
    let (records, _) = second_of_three(|bytes| bytes.iter_mut().for_each(|byte| *byte = 0));
    assert!(records.is_empty(), "{records:?}");
}

#[test]
fn suspect_messages_of_old_formats_are_shown() {
    for magic in [0, 1] {
        let entries: Vec<Vec<u8>> = (0..4).map(|offset| batch(magic, offset, offset).bytes).collect();
        let mut bytes = entries.concat();
        let at = bytes.windows(7).position(|window| window == b"value 2").unwrap();
        bytes[at] = b'V';
        let directory = Directory::default();
        directory.write_segment(0, &bytes);
        let (records, marks) = suspects(&directory);
        assert_eq!(records.len(), 1);
        assert_eq!((records[0].offset, records[0].value.as_deref()), (2, Some(b"Value 2".as_slice())));
        assert_eq!(position(&marks[0]), (entries[0].len() * 2) as u64);
    }
}

#[test]
fn suspect_files_have_the_right_size_and_can_be_read_in_parts() {
    let mut bytes = Vec::new();
    for number in 0..300 {
        let mut batch = batch(2, number * 3, number * 3 + 2).bytes;
        // Damage nine of ten batches, so that damaged ones come in groups.
        if number % 10 != 0 {
            let last = batch.len() - 2;
            batch[last] ^= 0x01;
        }
        bytes.extend(batch);
    }
    let directory = Directory::default();
    directory.write_segment(0, &bytes);
    let fs = shown::open_default(directory.spec());
    let node = fs.resolve("t/0/suspect.jsonl").unwrap();
    let whole = shown::read(&fs, "t/0/suspect.jsonl");
    assert_eq!(whole.split(|byte| *byte == b'\n').count() - 1, 270 * 3);
    let size = fs.attributes(0, &node, topicfs::internals::view::scope::Effort::All).unwrap().size;
    assert_eq!(size, whole.len() as u64);
    let content = fs.content(0, &node).unwrap();
    let mut numbers = Numbers::new(7);
    for _ in 0..300 {
        let (at, len) = (numbers.below(whole.len() + 10), numbers.below(3000));
        let mut part = Vec::new();
        fs.read_content(&content, at as u64, len, &mut part).unwrap();
        let from = at.min(whole.len());
        assert_eq!(part, whole[from..whole.len().min(from + len)], "{len} bytes at {at}");
    }
}

#[test]
fn an_intact_log_has_no_suspects_and_the_file_is_not_listed() {
    let directory = Directory::default();
    directory.write_segment(0, &[batch(2, 0, 2).bytes, batch(2, 3, 5).bytes].concat());
    assert_eq!(suspects(&directory).0, []);
    let fs = shown::open_default(directory.spec());
    assert!(!shown::names(&fs, "t/0").iter().any(|name| name.starts_with("suspect")));
    // Zeros and an incomplete batch at the end of the log are not suspect.
    directory.append(0, &vec![0; 4096]);
    assert_eq!(suspects(&directory).0, []);
    let torn = Directory::default();
    torn.write_segment(0, &batch(2, 0, 2).bytes[..80]);
    assert_eq!(suspects(&torn).0, []);
}

#[test]
fn suspects_of_the_damage_cases_are_not_in_the_log() {
    let (mut cases, mut found) = (0, 0);
    for case in fixtures::damage_cases() {
        let options = TopicOptions { from: From::FirstSegment, ..TopicOptions::default() }.into();
        let fs = shown::open(case.data().to_str().unwrap(), options);
        let (topic, number) = case.expect.topic.rsplit_once('-').unwrap();
        let read = |name: &str| shown::records(&shown::read(&fs, &format!("{topic}/{number}/{name}")));
        let (log, suspects) = (read("log.jsonl"), read("suspect.jsonl"));
        if case.name.starts_with("sound") {
            assert_eq!(suspects, [], "{}", case.name);
        }
        let both = suspects.iter().find(|suspect| log.contains(suspect));
        // The second copy of a repeated batch is suspect.
        if !matches!(case.name.as_str(), "batch-twice" | "segments-overlap") {
            assert_eq!(both, None, "{}", case.name);
        }
        cases += 1;
        found += usize::from(!suspects.is_empty());
    }
    println!("{found} of {cases} damaged copies have suspects");
    assert!(found > 8, "{found}");
}
