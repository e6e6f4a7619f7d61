//! Which records a search finds.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use kafka_protocol::records::Compression;

use super::{NOTHING, offsets, run};
use crate::common::batches::{self, Plan};
use crate::common::fixtures::{self, Reading};
use crate::common::model::{Directory, Model, Numbers, Segment, offset_index};
use crate::common::mounted::has;
use crate::common::shown::{self, ShownRecord};
use crate::common::size::{scaled, scaled_minimum, some_of};

const WORDS: [&str; 12] = ["order", "Order", "4711", "47", "paid", "é", "É", "a", " ", "-", "=", "\n"];
const CODECS: [Compression; 5] =
    [Compression::None, Compression::Lz4, Compression::Zstd, Compression::Gzip, Compression::Snappy];

fn text(numbers: &mut Numbers, most_words: usize) -> Vec<u8> {
    (0..numbers.below(most_words + 1)).flat_map(|_| WORDS[numbers.below(WORDS.len())].bytes()).collect()
}

fn random_record(numbers: &mut Numbers, offset: i64) -> ShownRecord {
    let optional = |numbers: &mut Numbers, words| (numbers.below(5) > 0).then(|| text(numbers, words));
    let headers = (0..numbers.below(3)).map(|_| (text(numbers, 2), optional(numbers, 2))).collect();
    ShownRecord { offset, timestamp: offset, key: optional(numbers, 2), value: optional(numbers, 6), headers }
}

/// Writes records in batches of any codec, with at most `most` in each. Every twentieth batch begins a segment.
fn directory_of(records: &[ShownRecord], most: usize, numbers: &mut Numbers) -> Directory {
    let (mut rest, mut entries) = (records, Vec::new());
    while !rest.is_empty() {
        let batch = rest.split_off(..rest.len().min(1 + numbers.below(most))).unwrap();
        entries.extend(batches::encode(&Plan::of(batch.to_vec(), CODECS[numbers.below(CODECS.len())])));
    }
    let segment = |entries: &[batches::Entry]| Segment { base: entries[0].first, entries: entries.to_vec() };
    Directory::of(&Model { segments: entries.chunks(20).map(segment).collect(), ..Model::default() })
}

/// Returns the texts of a record's parts.
fn fields(record: &ShownRecord, parts: &str) -> Vec<Vec<u8>> {
    let mut all = Vec::new();
    all.extend(record.key.clone().filter(|_| parts.contains("key")));
    all.extend(record.value.clone().filter(|_| parts.contains("value")));
    for (name, value) in record.headers.iter().filter(|_| parts.contains("headers")) {
        all.push(name.clone());
        all.extend(value.iter().flat_map(|value| [value.clone(), [name, &b"="[..], value].concat()]));
    }
    all
}

fn random_pattern(numbers: &mut Numbers, records: &[ShownRecord]) -> String {
    let line = |value: &Option<Vec<u8>>| {
        String::from_utf8(value.clone().unwrap_or_default()).unwrap().replace('\n', "")
    };
    if numbers.below(4) == 0 {
        // In a batch, only a few bytes lie between the end of a record and the next one.
        let at = numbers.below(records.len() - 1);
        return format!("{}(?-u:.){{1,20}}{}", line(&records[at].value), line(&records[at + 1].key));
    }
    let specials = [r"\b", r"\d+", r"\w", ".", ".*", "[^a]", "(order|47)", "a?", r"\s"];
    let atom = |numbers: &mut Numbers| match numbers.below(3) {
        0 => specials[numbers.below(specials.len())],
        _ => WORDS[numbers.below(WORDS.len() - 1)],
    };
    let middle: String = (0..numbers.below(4)).map(|_| atom(numbers)).collect();
    format!("{}{middle}{}", ["^", "", ""][numbers.below(3)], ["$", "", ""][numbers.below(3)])
}

#[test]
fn random_patterns_find_the_records_in_whose_fields_ripgrep_finds_them() {
    if !has("rg") {
        return;
    }
    let mut numbers = Numbers::new(43);
    let records: Vec<_> = (0..400).map(|offset| random_record(&mut numbers, offset)).collect();
    let (directory, scratch) =
        (directory_of(&records, 6, &mut numbers), tempfile::NamedTempFile::new().unwrap());
    let mut with_some_hits = 0;
    for _ in 0..scaled(200) {
        let pattern = random_pattern(&mut numbers, &records);
        let parts = ["key,value,headers", "key,value,headers", "key", "value", "headers"][numbers.below(5)];
        let mut flags: Vec<_> = ["-i", "-F", "-x"].into_iter().filter(|_| numbers.below(6) == 0).collect();
        // Releases of ripgrep differ in what -w means for a match that is empty.
        let is_word = flags.is_empty()
            && pattern.ends_with(char::is_alphanumeric)
            && pattern.starts_with(char::is_alphanumeric);
        flags.extend(is_word.then_some("-w"));
        let lines =
            |record| fields(record, parts).into_iter().flat_map(|field| [field, b"\n".to_vec()]).flatten();
        let owners = records
            .iter()
            .flat_map(|record| lines(record).filter(|byte| *byte == b'\n').map(|_| record.offset));
        let owners: Vec<_> = owners.collect();
        fs::write(scratch.path(), records.iter().flat_map(lines).collect::<Vec<_>>()).unwrap();
        let theirs = Command::new("rg")
            .args(&flags)
            .args(["--no-config", "-n", "-e", &pattern])
            .arg(scratch.path())
            .output()
            .unwrap();
        assert!(theirs.stderr.is_empty(), "{theirs:?}");
        let owner = |line: &str| owners[line.split(':').next().unwrap().parse::<usize>().unwrap() - 1];
        let matching: BTreeSet<_> = String::from_utf8(theirs.stdout).unwrap().lines().map(owner).collect();
        let is_inverted = numbers.below(5) == 0;
        flags.extend(is_inverted.then_some("-v"));
        let expected: Vec<_> = (0..400).filter(|offset| matching.contains(offset) != is_inverted).collect();
        let script = format!("topicfs grep {} --in {parts} -e '{pattern}' .", flags.join(" "));
        assert_eq!(
            offsets(&run(directory.path(), i32::from(expected.is_empty()), &script).0),
            expected,
            "{script}"
        );
        with_some_hits += usize::from((1..400).contains(&expected.len()));
    }
    assert!(with_some_hits > scaled_minimum(80), "{with_some_hits}");
}

#[test]
fn neighbours_and_limits_are_those_of_ripgrep_in_both_directions() {
    if !has("rg") {
        return;
    }
    let mut numbers = Numbers::new(5);
    for _ in 0..scaled(40) {
        let rarity = 2 + numbers.below(30);
        let value = |numbers: &mut Numbers, offset| {
            format!("{} {offset}", if numbers.below(rarity) == 0 || offset == 99 { "hit" } else { "other" })
        };
        let records: Vec<_> =
            (0..300).map(|offset| ShownRecord::new(offset, offset, value(&mut numbers, offset))).collect();
        let directory = directory_of(&records, 1 + numbers.below(15), &mut numbers);
        let (before, after) = (numbers.below(4), numbers.below(4));
        let most = ["", "", "-m 1", "-m 7"][numbers.below(4)];
        for (ours, theirs) in [
            ("", format!("cat | rg -B {before} -A {after}")),
            ("--newest-first", format!("tac | rg -A {before} -B {after}")),
        ] {
            let search =
                format!("topicfs grep {ours} {most} -B {before} -A {after} hit . | sed -E 's/^t.*Z[-:]//'");
            let got = run(directory.path(), 0, &search).0;
            // ripgrep may stop reading early, and some of its releases renew the context at hits beyond -m.
            let all = run(directory.path(), 0, &format!("topicfs cat . t/0/log | {theirs} hit")).0;
            let hits = all.lines().enumerate().filter(|(_, line)| line.starts_with("hit"));
            let last = most
                .strip_prefix("-m ")
                .and_then(|most| hits.map(|(at, _)| at).nth(most.parse::<usize>().unwrap() - 1));
            let count =
                last.map_or(usize::MAX, |last| last + 1 + if ours.is_empty() { after } else { before });
            assert_eq!(
                got.lines().collect::<Vec<_>>(),
                all.lines().take(count).collect::<Vec<_>>(),
                "{search}"
            );
        }
    }
}

#[test]
fn each_fixture_gives_the_records_that_kafka_gives_in_both_directions() {
    let mut count = 0;
    let all = fixtures::cases().into_iter().flat_map(|case| case.partitions());
    for partition in some_of(
        all.filter(|partition| matches!(partition.reading, Reading::AsOnDisk | Reading::AboveLogStart(_))),
    ) {
        let (flags, expected): (_, Vec<_>) = match count % 3 {
            0 => ("-o isolation=read_uncommitted", partition.records()),
            1 => (
                "--newest-first -o isolation=read_uncommitted",
                partition.records().into_iter().rev().collect(),
            ),
            _ => ("", partition.committed_at_rest()),
        };
        let script = format!(
            "topicfs grep {flags} --ignore-missing-schemas --format jsonl -v {NOTHING} '{}' {}/{}",
            partition.dir.parent().unwrap().display(),
            partition.topic,
            partition.number
        );
        let scratch = tempfile::tempdir().unwrap();
        let (output, _) = run(scratch.path(), i32::from(expected.is_empty()), &script);
        let expected: Vec<_> = expected.iter().map(ShownRecord::from).collect();
        assert!(shown::records(output.as_bytes()) == expected, "{}: {script}", partition.dir.display());
        count += 1;
    }
    assert!(count > scaled_minimum(50), "{count}");
}

#[test]
#[ignore = "a long load"]
fn a_segment_that_threads_share_gives_each_record_once_and_in_order() {
    const RECORDS: i64 = 7 * 720;
    let record = |offset| ShownRecord::new(offset, offset, format!("{offset} {}", "x".repeat(10_000)));
    let batch =
        |first: i64| batches::encode(&Plan::of((first..first + 7).map(record).collect(), Compression::None));
    let mut segment = Segment { base: 0, entries: (0..RECORDS).step_by(7).flat_map(batch).collect() };
    // With a shorter last batch, the pieces begin within batches.
    segment.entries.push(
        batches::encode(&Plan::of((RECORDS..RECORDS + 4).map(record).collect(), Compression::None)).remove(0),
    );
    let directory = Directory::of(&Model { segments: vec![segment.clone()], ..Model::default() });
    let all: Vec<_> = (0..RECORDS + 4).collect();
    let search = |code, flags: &str| {
        offsets(&run(directory.path(), code, &format!("topicfs grep {flags} x . | cut -c -60")).0)
    };
    assert_eq!(search(0, ""), all, "without an index");
    fs::write(directory.file(0, "index"), offset_index(&segment, 1)).unwrap();
    assert_eq!(search(0, ""), all);
    assert_eq!(search(0, "--from 1000 --to 4000"), all[1000..4000]);
    assert!(search(0, "--newest-first").iter().eq(all.iter().rev()));
    run(directory.path(), 0, "topicfs grep --format log x . | cmp - t-0/00000000000000000000.log");
    // The damage covers the batch in which the second piece begins, and its neighbours.
    let mut bytes = segment.bytes();
    let position =
        |batch: usize| segment.entries[..batch].iter().map(|entry| entry.bytes.len()).sum::<usize>();
    bytes[position(239)..position(242)].fill(0xff);
    directory.write_segment(0, &bytes);
    assert_eq!(search(2, ""), [&all[..7 * 239], &all[7 * 242..]].concat());
    assert_eq!(search(0, "-m 5"), all[..5], "damage behind the last hit doesn't count");
    assert_eq!(search(0, "--to 1000"), all[..1000]);
}
