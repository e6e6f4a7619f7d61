//! The law for parts of a topic: a fault leaves an answer as it was, or the answer names it.
//!
//! Look-ups by time, key and count skip most of a log, so they don't meet its gaps by themselves.

use std::fs;
use std::path::Path;

use kafka_protocol::records::Compression;

use super::readers::{Answer, ON_DAMAGE, Source};
use super::run;
use crate::common::batches::{Plan, spoil_records};
use crate::common::model::Numbers;
use crate::common::salvaged::scratch;
use crate::common::shown::ShownRecord;
use crate::common::size::scaled;
use crate::common::store::Store;

/// Each partition has four segments, whose batches have one or two offsets.
const SEGMENT_OFFSETS: i64 = 8;
const END: i64 = 4 * SEGMENT_OFFSETS;
/// The time of offset 0. Each later offset adds a second.
pub(super) const FIRST_SECOND: i64 = 1_700_000_000;
pub(super) const KEYS: i64 = 19;

#[test]
#[ignore = "starts many programs"]
fn a_selection_in_a_directory_is_unchanged_or_names_the_fault() {
    // With seed 61, only a marker lies between damage and the end of its segment.
    (0..scaled(40)).chain([61]).for_each(|seed| check(seed, "broken", None));
}

#[test]
#[ignore = "starts many programs"]
fn a_selection_in_a_backup_is_unchanged_or_names_the_fault() {
    // With seeds 15 and 30, the source has lost its first segment. With 14 and 45, it has lost its end.
    for seed in (0..scaled(14)).chain([14, 15, 30, 45]) {
        check(seed, ["backup", "backup/history"][seed as usize % 2], None);
    }
}

#[test]
#[ignore = "needs an S3 server"]
fn a_selection_in_a_bucket_is_unchanged_or_names_the_fault() {
    let Some(store) = Store::start() else { return };
    (0..scaled(8)).for_each(|seed| check(1000 + seed, &format!("s3://logs/{}", 1000 + seed), Some(&store)));
}

/// Makes the data directories `whole` and `broken`. Returns the offset of `t/1` at which they differ, and the kind of fault.
pub(super) fn whole_and_broken(directory: &Path, seed: u64, numbers: &mut Numbers) -> (i64, &'static str) {
    (0..2).for_each(|partition| write_partition(&directory.join("whole"), partition, numbers));
    let ends = format!(r"printf '0\n2\nt 0 {END}\nt 1 {END}\n' > whole/replication-offset-checkpoint");
    run(
        directory,
        0,
        &format!("topicfs reindex whole t; {ends}; : > whole/cleaner-offset-checkpoint; cp -r whole broken"),
    );
    let place = numbers.below(END as usize) as i64;
    (place, break_at(&directory.join("broken/t-1"), place, seed))
}

/// `spec` names the directory `broken`, its backup, or its copy in the store.
fn check(seed: u64, spec: &str, store: Option<&Store>) {
    let mut numbers = Numbers::new(seed);
    let directory = scratch();
    let path = |name: &str| directory.path().join(name);
    let (place, fault) = whole_and_broken(directory.path(), seed, &mut numbers);
    store.inspect(|store| store.upload(&path("broken"), &seed.to_string()));
    if spec.starts_with("backup") {
        run(directory.path(), 0, "topicfs backup broken backup || [ $? = 1 ]");
    }
    let broken = Source { spec: spec.to_owned(), directory: directory.path(), store };
    let whole = Source { spec: "whole".to_owned(), directory: directory.path(), store: None };
    // The scan for transactions would meet some faults on behalf of the look-up.
    let isolation = ["read_uncommitted", "read_committed"][numbers.below(2)];
    let mut silent = Vec::new();
    for selection in selections(place, &mut numbers) {
        let script = format!("topicfs {selection} -o $O,isolation={isolation},tail_records=12,by_key.listed");
        let expected = whole.run(&script, "error");
        assert!(!names_fault(&expected) && expected.status < 2, "seed {seed}, {script}: {expected:?}");
        // Each seed tries two of the three choices.
        for on_damage in ON_DAMAGE.into_iter().cycle().skip(seed as usize).take(2) {
            let answer = broken.run(&script, on_damage);
            let has_no_file =
                answer.status == 1 && answer.messages.iter().any(|line| line.ends_with("aborted or corrupt"));
            let is_named = names_fault(&answer) && (on_damage == "skip" || answer.status != 0);
            if answer.lines != expected.lines && !is_named && !has_no_file {
                silent.push(format!("{selection}, on_damage={on_damage}: {answer:?}"));
            }
        }
    }
    assert!(
        silent.is_empty(),
        "seed {seed}, {spec}, {isolation}, {fault} at offset {place}:\n{}",
        silent.join("\n")
    );
}

/// The ranges begin near `place`, where a look-up is most likely to step over the fault.
fn selections(place: i64, numbers: &mut Numbers) -> Vec<String> {
    let from = (place + numbers.below(5) as i64 - 3).max(0);
    let count = 1 + numbers.below(8) as i64;
    let to = from + count;
    let [since, until] = [from, to].map(|offset| FIRST_SECOND + offset);
    let last = END + 1 - from;
    let key = place % KEYS;
    let of_partition = format!(
        "by-offset/{place} by-offset/{from}..{to}.txt by-offset/{from}..+{count}.txt by-offset/{from}+{count} by-offset/{to}~{count} \
         by-offset/last-{last} head-{to} tail-{last} offsets/{since} offsets/earliest offsets/latest offsets/max-timestamp"
    );
    let of_both = format!("tail by-time/{since}..{until}.txt by-key/k{key} by-key/k{key}.txt");
    let of_topic = format!("head-{} tail-{}", 2 * to, 2 * last);
    let directories = format!("by-offset/{from}..{to} by-time/{since}..{until} by-key");
    let groups = [
        ("cat $S t/1", &of_partition),
        ("cat $S t/1", &of_both),
        ("cat $S t", &of_both),
        ("cat $S t", &of_topic),
        ("ls $S t/1", &directories),
    ];
    let paths = groups
        .into_iter()
        .flat_map(|(start, names)| names.split(' ').map(move |name| format!("{start}/{name}")));
    let commands = [
        format!("tail -n {last} $S t/1/log"),
        format!("tail -n {} $S t", 2 * last),
        format!("grep --from {from} --to {to} '' $S t/1"),
        format!("grep --from @{since} --to @{until} '' $S t/1"),
        format!("grep --from {from} -m {count} '' $S t/1"),
        format!("grep --newest-first -m {last} '' $S t/1"),
    ];
    paths.chain(commands).collect()
}

fn names_fault(answer: &Answer) -> bool {
    let words = [
        "corrupt data in",
        "corrupt or missing data before",
        "are missing",
        " says that ",
        "bytes at position",
        "markers may be lost",
        "the backup lacks records",
    ];
    answer.messages.iter().any(|message| words.iter().any(|word| message.contains(word)))
}

fn write_partition(data: &Path, partition: usize, numbers: &mut Numbers) {
    let directory = data.join(format!("t-{partition}"));
    fs::create_dir_all(&directory).unwrap();
    let time = |offset| (FIRST_SECOND + offset) * 1000;
    let record = |offset| {
        ShownRecord::new(offset, time(offset), format!("{partition}-{offset}"))
            .with_key(format!("k{}", offset % KEYS))
    };
    // A lost marker concerns records far from its gap. Markers also hide the edge of a gap from a look-up.
    let mut pair = |first| {
        let transactional = |records| {
            Plan { is_transactional: true, producer: 1, ..Plan::of(records, Compression::None) }.bytes()
        };
        let marker = |commits| {
            Plan { append_time: Some(time(first + 1)), ..Plan::marker(first + 1, 1, commits) }.bytes()
        };
        match if first + 2 == END { 0 } else { numbers.below(6) } {
            kind @ 0..2 => [transactional(vec![record(first)]), marker(kind == 0)].concat(),
            2 => transactional(vec![record(first), record(first + 1)]),
            _ => Plan::of(vec![record(first), record(first + 1)], Compression::None).bytes(),
        }
    };
    for base in (0..END).step_by(SEGMENT_OFFSETS as usize) {
        let bytes: Vec<_> = (base..base + SEGMENT_OFFSETS).step_by(2).flat_map(&mut pair).collect();
        fs::write(directory.join(format!("{base:020}.log")), bytes).unwrap();
    }
}

/// Destroys the records around `offset`. Returns the kind of fault.
fn break_at(partition: &Path, offset: i64, seed: u64) -> &'static str {
    let path = partition.join(format!("{:020}.log", offset - offset % SEGMENT_OFFSETS));
    let mut bytes = fs::read(&path).unwrap();
    let number = |at: usize| i32::from_be_bytes(bytes[at..at + 4].try_into().unwrap());
    let last_offset = |position| i64::from(number(position + 4) + number(position + 23));
    let mut position = 0;
    while last_offset(position) < offset {
        position += 12 + number(position + 8) as usize;
    }
    let end = position + 12 + number(position + 8) as usize;
    let faults = ["a lost log", "a changed byte", "a cut between batches", "a cut within a batch", "zeros"];
    let fault = if seed % 7 == 6 { "a producer's bad record" } else { faults[seed as usize % 5] };
    match fault {
        "a lost log" => return fs::remove_file(path).map(|()| fault).unwrap(),
        "a changed byte" => bytes[position + 65] ^= 1,
        "a cut between batches" => bytes.truncate(position),
        "a cut within a batch" => bytes.truncate(position + 65),
        "zeros" => bytes[position..].fill(0),
        _ => spoil_records(&mut bytes[position..end]),
    }
    fs::write(path, bytes).unwrap();
    fault
}
