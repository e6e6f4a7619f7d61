//! `all/`: the partitions of a topic merged by time, compared with a simple merge of lists.

use std::collections::BTreeSet;

use crate::common::batches::plain_batch;
use crate::common::fixtures;
use crate::common::logs::{LogPlan, config, large_log, small_log};
use crate::common::model::{self, Isolation, Model, Numbers};
use crate::common::shown::{self, ShownRecord};
use crate::common::size::scaled;
use proptest::prelude::*;
use tempfile::TempDir;
use topicfs::internals::fs::error::FsError;
use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::fs::names::key_names;
use topicfs::internals::opened::options::Options;
use topicfs::internals::opened::options::topic_options::TopicOptions;
use topicfs::internals::view::formats::format::Formats;
use topicfs::internals::view::scope::Effort;

/// Writes a data directory with these partitions of the topic `t`.
fn directory(plans: &[LogPlan], models: &[Model]) -> TempDir {
    let data = tempfile::tempdir().unwrap();
    let mut starts = String::new();
    for (number, (plan, model)) in plans.iter().zip(models).enumerate() {
        let one = plan.write(&Model { checkpoint: None, ..model.clone() });
        fixtures::copy_into(&one.path().join("t-0"), &data.path().join(format!("t-{number}")));
        if let Some(start) = model.checkpoint {
            starts.push_str(&format!("t {number} {start}\n"));
        }
    }
    let text = format!("0\n{}\n{starts}", starts.lines().count());
    std::fs::write(data.path().join("log-start-offset-checkpoint"), text).unwrap();
    data
}

/// Repeatedly takes the record with the smallest timestamp from the fronts of all partitions.
fn merge_by_time(mut partitions: Vec<Vec<ShownRecord>>) -> Vec<(usize, ShownRecord)> {
    partitions.iter_mut().for_each(|records| records.reverse());
    let mut out = Vec::new();
    loop {
        let heads = partitions.iter().enumerate();
        let next = heads.filter_map(|(number, left)| Some((left.last()?.timestamp, number))).min();
        let Some((_, number)) = next else { return out };
        out.push((number, partitions[number].pop().unwrap()));
    }
}

fn check_file(fs: &Fs, stem: &str, expected: &[(usize, ShownRecord)]) {
    let records: Vec<_> = expected.iter().map(|(_, record)| record.clone()).collect();
    for format in ["txt", "tsv", "jsonl"] {
        let path = format!("{stem}.{format}");
        let read = shown::read(fs, &path);
        let size = fs.attributes(0, &fs.resolve(&path).unwrap(), Effort::All).unwrap().size;
        assert_eq!(size, read.len() as u64, "size of {path}");
        match format {
            "txt" => assert!(read == model::text(&records), "{path}"),
            "tsv" => assert!(read == model::tsv(&records), "{path}"),
            _ => {
                assert!(shown::records(&read) == records, "{path}");
                let lines = std::str::from_utf8(&read).unwrap().lines();
                let numbers = lines.map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
                let numbers: Vec<_> = numbers.map(|line| line["partition"].as_u64().unwrap()).collect();
                assert_eq!(
                    numbers,
                    expected.iter().map(|(number, _)| *number as u64).collect::<Vec<_>>(),
                    "{path}"
                );
            }
        }
    }
    for format in ["log", "dump"] {
        assert!(matches!(fs.resolve(&format!("{stem}.{format}")), Err(FsError::NotFound)), "{stem}.{format}");
    }
}

fn check_seeks(fs: &Fs, path: &str, numbers: &mut Numbers) {
    let whole = shown::read(fs, path);
    shown::check_slices(fs, path, &whole, numbers, 12);
}

/// Checks `by-key`: a key's value is the newest of the last records in each partition, and its history is
/// merged by time.
fn check_keys(fs: &Fs, by_key: &str, partitions: &[Vec<ShownRecord>]) {
    let keys: BTreeSet<&Vec<u8>> =
        partitions.iter().flatten().filter_map(|record| record.key.as_ref()).collect();
    for key in keys.into_iter().take(30) {
        let of_key = |records: &Vec<ShownRecord>| {
            let of_key = records.iter().filter(|record| record.key.as_ref() == Some(key));
            of_key.cloned().collect::<Vec<_>>()
        };
        let having: Vec<_> = partitions.iter().map(of_key).collect();
        let path = format!("{by_key}/{}", key_names::build(key, &Formats::default()));
        let expected = merge_by_time(having.clone());
        check_file(fs, &path, &expected);
        let last = having
            .iter()
            .enumerate()
            .filter_map(|(number, records)| Some((records.last()?.timestamp, number)));
        let (_, number) = last.max().unwrap();
        match having[number].last().unwrap().value.clone() {
            Some(value) => assert!(shown::read(fs, &path) == value, "{path}"),
            None => assert!(matches!(fs.resolve(&path), Err(FsError::NotFound)), "{path}"),
        }
    }
    assert!(matches!(fs.resolve(&format!("{by_key}/no-such-key")), Err(FsError::NotFound)));
}

fn check(plans: &[LogPlan]) {
    let models: Vec<Model> = plans.iter().map(LogPlan::model).collect();
    let data = directory(plans, &models);
    let options: Options = TopicOptions { tail_records: 7, ..TopicOptions::default() }.into();
    let fs = shown::open(data.path().to_str().unwrap(), options);
    let mut numbers = Numbers::new(plans[0].seed);
    for (isolation, all) in [(Isolation::Uncommitted, "t/all@uncommitted"), (Isolation::AtRest, "t/all")] {
        let records = |pass: &dyn Fn(&ShownRecord) -> bool| {
            let of =
                |model: &Model| model.records(isolation).into_iter().filter(|record| pass(record)).collect();
            models.iter().map(of).collect::<Vec<Vec<ShownRecord>>>()
        };
        check_file(&fs, &format!("{all}/log"), &merge_by_time(records(&|_| true)));
        check_seeks(&fs, &format!("{all}/log.jsonl"), &mut numbers);
        let last: Vec<_> = records(&|_| true)
            .into_iter()
            .map(|records| records[records.len().saturating_sub(7)..].to_vec())
            .collect();
        let last = merge_by_time(last);
        check_file(&fs, &format!("{all}/tail"), &last[last.len().saturating_sub(7)..]);
        let year = 1_640_995_200_000..1_672_531_200_000;
        check_file(
            &fs,
            &format!("{all}/by-time/2022"),
            &merge_by_time(records(&|record| year.contains(&record.timestamp))),
        );
        check_seeks(&fs, &format!("{all}/by-time/2022.tsv"), &mut numbers);
        check_keys(&fs, &format!("{all}/by-key"), &records(&|_| true));
    }
}

proptest! {
    #![proptest_config(config(48, 21))]

    #[test]
    fn partitions_are_merged_by_time(plans in prop::collection::vec(small_log(), 1..5)) {
        check(&plans);
    }
}

proptest! {
    #![proptest_config(config(2, 22))]

    #[test]
    #[ignore = "a long load"]
    fn large_partitions_are_merged_by_time(plans in prop::collection::vec(large_log(), 2..3)) {
        check(&plans);
    }
}

fn record(offset: i64, timestamp: i64) -> ShownRecord {
    let value = Some(format!("{timestamp}").into_bytes());
    ShownRecord { offset, timestamp, key: None, value, headers: Vec::new() }
}

fn bytes(first: i64, times: &[i64]) -> Vec<u8> {
    let records = (first..).zip(times).map(|(offset, time)| record(offset, *time));
    plain_batch(records)
}

fn append(data: &TempDir, number: i32, first: i64, times: &[i64]) {
    append_to(data, number, 0, first, times);
}

fn append_to(data: &TempDir, number: i32, base: i64, first: i64, times: &[i64]) {
    use std::io::Write as _;
    let path = data.path().join(format!("t-{number}/{base:020}.log"));
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    let file = std::fs::OpenOptions::new().create(true).append(true).open(path);
    file.unwrap().write_all(&bytes(first, times)).unwrap();
}

#[test]
fn new_records_are_added_at_the_end_of_open_files() {
    let data = tempfile::tempdir().unwrap();
    append(&data, 0, 0, &[10, 30]);
    append(&data, 1, 0, &[20, 40]);
    let fs = shown::open_default(data.path());
    let node = fs.resolve("t/all/log").unwrap();
    let (first, second) = (fs.content(0, &node).unwrap(), fs.content(0, &node).unwrap());
    let read = |content| {
        let mut out = Vec::new();
        fs.read_content(content, 0, 1000, &mut out).unwrap();
        String::from_utf8(out).unwrap()
    };
    assert_eq!(read(&first), "10\n20\n30\n40\n");
    append(&data, 0, 2, &[15, 60]);
    append(&data, 1, 2, &[50]);
    assert_eq!(read(&first), "10\n20\n30\n40\n15\n50\n60\n");
    append(&data, 1, 3, &[5]);
    assert_eq!(read(&second), "10\n20\n30\n40\n15\n50\n60\n5\n");
    assert_eq!(fs.attributes(0, &node, Effort::All).unwrap().size, 23);
    // A new reader gets all records in one merge, so their order differs from that of the open file.
    assert_eq!(shown::read(&fs, "t/all/tail"), b"10\n20\n30\n15\n40\n50\n5\n60\n");
}

/// `tail` and `tar` read only up to the size, whatever has come since.
#[test]
fn each_size_of_a_growing_file_ends_behind_the_records_that_it_has_counted() {
    for seed in 0..scaled(100) {
        let mut numbers = Numbers::new(seed);
        let data = tempfile::tempdir().unwrap();
        let mut lines = Vec::new();
        let (mut bases, mut ends) = ([0; 3], [0; 3]);
        let mut grow = |partition: usize, numbers: &mut Numbers, lines: &mut Vec<String>| {
            let time = numbers.below(100_000) as i64 >> numbers.below(14);
            if numbers.below(4) == 0 {
                bases[partition] = ends[partition];
            }
            append_to(&data, partition as i32, bases[partition], ends[partition], &[time]);
            ends[partition] += 1;
            lines.push(format!("{time}\n"));
        };
        (0..3).for_each(|partition| grow(partition, &mut numbers, &mut lines));
        let fs = shown::open_default(data.path());
        let node = fs.resolve("t/all/log").unwrap();
        let content = fs.content(0, &node).unwrap();
        let read = |len: u64| {
            let mut out = Vec::new();
            fs.read_content(&content, 0, len as usize, &mut out).unwrap();
            String::from_utf8(out).unwrap()
        };
        let mut sizes = Vec::new();
        for _ in 0..40 {
            match numbers.below(8) {
                0 => drop(read(1 << 20)),
                kind @ 1..=2 => {
                    let effort = [Effort::All, Effort::Bytes(1 << 20)][kind - 1];
                    sizes.push((fs.attributes(0, &node, effort).unwrap().size, lines.clone()));
                }
                _ => grow(numbers.below(3), &mut numbers, &mut lines),
            }
        }
        for (size, mut counted) in sizes {
            let mut found = Vec::from_iter(read(size).split_inclusive('\n').map(str::to_owned));
            found.sort();
            counted.sort();
            assert_eq!(found, counted, "seed {seed}, size {size}");
        }
    }
}

/// Regression test. A reader remembered its position among the blocks of a segment. When the segment was
/// rolled, the records behind it were left for the next round of merging. That round never came if nothing
/// else was appended.
#[test]
fn records_after_a_roll_are_merged_in_the_same_round() {
    let data = tempfile::tempdir().unwrap();
    let times: Vec<i64> = (0..12_000).collect();
    // More than one block, and the beginning of a second one.
    append(&data, 0, 0, &times);
    append(&data, 0, 12_000, &[20_000]);
    append(&data, 1, 0, &[5]);
    let fs = shown::open_default(data.path());
    let node = fs.resolve("t/all/log").unwrap();
    let content = fs.content(0, &node).unwrap();
    let read = |at: usize, len: usize| {
        let mut out = Vec::new();
        fs.read_content(&content, at as u64, len, &mut out).unwrap();
        out
    };
    let mut all = read(0, 1000);
    append(&data, 0, 12_001, &[20_001]);
    append_to(&data, 0, 12_002, 12_002, &[30_000]);
    all.extend(read(all.len(), 1 << 20));
    let text = String::from_utf8(all).unwrap();
    assert_eq!(text.lines().count(), 12_004);
    assert!(text.ends_with("11999\n20000\n20001\n30000\n"), "{}", &text[text.len() - 60..]);
}

#[test]
fn deleted_partitions_are_not_merged() {
    let data = tempfile::tempdir().unwrap();
    append(&data, 0, 0, &[10]);
    append(&data, 1, 0, &[20]);
    std::fs::rename(data.path().join("t-1"), data.path().join("t-1.0123456789abcdef0123456789abcdef-delete"))
        .unwrap();
    let fs = shown::open_default(data.path());
    assert_eq!(shown::names(&fs, "t"), ["0", "1.delete", "README.txt", "info", "info.json"]);
    assert_eq!(shown::read(&fs, "t/all/log"), b"10\n");
    assert_eq!(shown::names(&fs, "t/all"), ["by-key", "by-time", "log", "log.jsonl", "tail", "tail.jsonl"]);
    assert_eq!(shown::names(&fs, "t/all/by-time"), ["1970-01-01", "README.txt"]);
    assert_eq!(shown::names(&fs, "t/all/by-time/1970-01-01"), ["00.jsonl", "00.txt"]);
    assert_eq!(shown::read(&fs, "t/all/by-time/1970-01-01/00.txt"), b"10\n");
    assert!(matches!(fs.resolve("t/all/by-time/1970-01-01T00"), Err(FsError::NotFound)));
}

#[test]
fn all_fixture_topics_are_merged_by_time() {
    let mut checked = 0;
    for case in fixtures::cases() {
        for data in case.data_dirs() {
            let fs = shown::open_default(&data);
            let is_topic = |name: &&String| fs.resolve(name).is_ok_and(|node| node.is_dir());
            for topic in shown::names(&fs, "").iter().filter(is_topic) {
                let numbers: Vec<String> = shown::names(&fs, topic)
                    .into_iter()
                    .filter(|name| name.bytes().all(|b| b.is_ascii_digit()))
                    .collect();
                if numbers.len() < 2 {
                    continue;
                }
                let mut numbers: Vec<u32> = numbers.iter().map(|number| number.parse().unwrap()).collect();
                numbers.sort_unstable();
                let records = numbers
                    .iter()
                    .map(|number| shown::records(&shown::read(&fs, &format!("{topic}/{number}/log.jsonl"))));
                let expected: Vec<_> =
                    merge_by_time(records.collect()).into_iter().map(|(_, record)| record).collect();
                assert!(
                    shown::records(&shown::read(&fs, &format!("{topic}/all/log.jsonl"))) == expected,
                    "{}: {topic}",
                    data.display()
                );
                checked += 1;
            }
        }
    }
    assert!(checked > 10, "{checked} topics");
}
