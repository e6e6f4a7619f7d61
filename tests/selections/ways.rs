//! All ways to read the same records give the same bytes, statuses and warnings. docs/scripting.md lists their differences.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use kafka_protocol::records::Compression;

use crate::common::batches::plain_batch;
use crate::common::fake_cluster::FakeCluster;
use crate::common::fixtures;
use crate::common::logs::{BatchPlan, Index, LogPlan, RecordPlan, SegmentPlan, Value};
use crate::common::model::{self, Isolation, Model, Numbers};
use crate::common::mounted::{Mounted, has, names, topicfs};
use crate::common::process::lossy;
use crate::common::script::{bash, made_by};
use crate::common::shown::ShownRecord;
use crate::common::size::{scaled, some_of};

const FORMATS: [&str; 6] = ["jsonl", "txt", "csv", "tsv", "log", "dump"];

struct Answer {
    bytes: Vec<u8>,
    has_failed: bool,
    messages: String,
}

fn command(words: &[&str], options: &str, source: &Path, name: &str) -> Answer {
    let output = topicfs().args(words).args(["-o", options]).arg(source).arg(name).output().unwrap();
    let failure = if words[0] == "grep" { 2 } else { 1 };
    let (code, messages) = (output.status.code().unwrap(), lossy(&output.stderr));
    assert!(code <= failure, "{words:?} {name}: {messages}");
    Answer { bytes: output.stdout, has_failed: code == failure, messages }
}

/// Returns the warnings without the prefix of a command or of the mount's log.
fn warnings(messages: &str) -> BTreeSet<String> {
    let text = |line: &str| {
        line.strip_prefix("topicfs: ").or(line.split_once(" WARN ").map(|(_, text)| text)).map(str::to_owned)
    };
    messages.lines().filter_map(text).collect()
}

/// Compares the ways for each topic and partition of a source. Returns whether any of them fails.
fn compare(source: &Path, options: &str, turn: usize) -> bool {
    let Some(mounted) = Mounted::with(source, options) else { return true };
    let (mut has_failed, mut of_commands) = (false, BTreeSet::new());
    let is_strict = options.contains("on_damage=error");
    let mut logs = Vec::new();
    for topic in names(mounted.point()).into_iter().filter(|name| mounted.path(name).join("all").is_dir()) {
        let partitions = names(&mounted.path(&topic)).into_iter().filter(|name| name.parse::<u32>().is_ok());
        logs.extend(partitions.take(3).map(|partition| format!("{topic}/{partition}")));
        logs.push(topic);
    }
    for (number, name) in logs.iter().enumerate() {
        let is_partition = name.contains('/');
        // Whole batches can't be merged.
        let format = FORMATS[(turn + number) % if is_partition { 6 } else { 4 }];
        let case = format!("{} {name} as {format} with {options}", source.display());
        let read = |words: &[&str]| command(&[words, &["--format", format]].concat(), options, source, name);
        let (cat, stream) = (read(&["cat"]), read(&["cat", "--from", "0"]));

        let mut bytes = Vec::new();
        let file = File::open(mounted.path(&format!("{name}/log.{format}")));
        let is_whole = file.and_then(|mut file| file.read_to_end(&mut bytes)).is_ok();
        assert_eq!(cat.has_failed, !is_whole, "{case}: {}", cat.messages);
        // A mount refuses to open a file that is known to lack its end.
        assert!(cat.bytes == bytes || !is_whole && cat.bytes.starts_with(&bytes), "{case}: {}", cat.messages);

        let lines = Vec::from_iter(cat.messages.lines());
        assert_eq!(BTreeSet::from_iter(&lines).len(), lines.len(), "{case}: {}", cat.messages);
        assert_eq!((stream.has_failed, &stream.messages), (cat.has_failed, &cat.messages), "{case}");
        let drops_aborted_batches = options.contains("committed") && ["log", "dump"].contains(&format);
        assert!(stream.bytes == cat.bytes || drops_aborted_batches, "{case}");

        if is_partition && ["jsonl", "tsv"].contains(&format) {
            let grep = read(&["grep", ""]);
            // It goes on behind a gap that is known before reading, and fails at each fault.
            assert!(
                grep.bytes == cat.bytes || cat.has_failed && grep.bytes.starts_with(&cat.bytes),
                "{case}"
            );
            let is_right = if is_strict {
                grep.has_failed == cat.has_failed
            } else {
                !grep.has_failed || !cat.messages.is_empty()
            };
            assert!(is_right, "{case}: {}", grep.messages);
        }
        has_failed |= cat.has_failed;
        of_commands.extend(warnings(&cat.messages));
    }
    // A failure is an errno in a mount, and a message in a command.
    if !has_failed {
        assert_eq!(warnings(&mounted.log()), of_commands, "{} with {options}", source.display());
    }
    has_failed
}

#[test]
fn all_ways_agree_on_the_logs_that_brokers_have_written() {
    let sources = fixtures::cases().into_iter().flat_map(|case| case.data_dirs().into_iter().take(1));
    for (turn, source) in some_of(sources.enumerate()) {
        compare(&source, ["isolation=read_uncommitted", "isolation=read_committed"][turn % 2], turn);
    }
}

#[test]
fn all_ways_agree_on_corrupt_logs() {
    for (turn, case) in some_of(fixtures::damage_cases().into_iter().enumerate()) {
        assert!(!compare(&case.data(), "on_damage=skip", turn) || !crate::common::mounted::can_mount());
        compare(&case.data(), "on_damage=error", turn + 1);
    }
}

/// Each segment has its base offset and its entries.
fn source_with(segments: &[(i64, &[Vec<u8>])]) -> (tempfile::TempDir, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    fs::create_dir_all(data.join("t-0")).unwrap();
    for (base, entries) in segments {
        fs::write(data.join(format!("t-0/{base:020}.log")), entries.concat()).unwrap();
    }
    (directory, data)
}

fn batch(offset: i64, value: &[u8]) -> Vec<u8> {
    plain_batch([ShownRecord::new(offset, 1_790_000_000_000 + offset, value.to_vec())])
}

#[test]
fn corrupt_bytes_fail_each_reader_that_passes_them_even_if_no_offset_is_missing() {
    let entries = [batch(0, b"0"), batch(1, b"1"), vec![0x55; 200], batch(2, b"2"), batch(3, b"3")];
    for segments in [
        &[(0, &entries[..])][..],
        &[(0, &entries[..3]), (2, &entries[3..])],
        &[(0, &entries[..2]), (2, &entries[2..])],
    ] {
        let (directory, data) = source_with(segments);
        assert!(compare(&data, "on_damage=error", 0));
        let cat = |words| bash(directory.path(), &format!("topicfs cat -o on_damage=error data {words}"));
        for words in
            ["t", "t/0", "t --from 1", "t/0/by-offset/1..3.txt", "t/0/by-time/1970...txt", "t/all/head-4"]
        {
            assert_eq!(cat(words).0, 1, "{words}");
        }
        let (before, after) =
            (["t --to 2", "t/0/by-offset/..2.txt"], ["t --from 2", "t/0/by-offset/2...txt"]);
        for (words, printed) in
            before.map(|words| (words, "0\n1\n")).into_iter().chain(after.map(|words| (words, "2\n3\n")))
        {
            let (status, output, said) = cat(words);
            assert_eq!((status, &*output), (0, printed), "{words}: {said}");
        }
    }
}

#[test]
fn each_way_warns_of_a_table_that_is_no_text() {
    let (directory, _) = source_with(&[(0, &[batch(0, b"a"), batch(1, b"caf\xe9")])]);
    for words in ["cat", "cat --from 0", "cat --where true", "head", "tail --where true"] {
        let (status, _, said) =
            bash(directory.path(), &format!("topicfs {words} --format csv data t > /dev/null"));
        assert!(status == 0 && said.matches("is not UTF-8").count() == 1, "{words}: {said}");
    }
}

/// The logs are long enough to be cut into pieces. The lines that were appended are the oracle.
#[test]
fn the_output_is_the_same_with_any_number_of_threads() {
    for seed in 0..scaled(12) {
        let numbers = &mut Numbers::new(seed);
        let codec = ["uncompressed", "lz4", "zstd"][numbers.below(3)];
        let (lines, width) = [(60_000, 40), (4000, 900), (60, 70_000)][numbers.below(3)];
        let segment_bytes = ["1M", "1G"][numbers.below(2)];
        let index = ["true", "rm data/t-0/*.index", "truncate -s 800 data/t-0/*.index"][numbers.below(3)];
        let directory = made_by(&format!(
            "mkdir data; awk 'BEGIN {{ srand({seed}); for (n = 0; n < {lines}; n++) {{ printf \"%d\", n; \
             for (i = rand() * {width} / 4; i > 0; i--) printf \"%08x\", rand() * 2^31; print \"\" }} }}' > lines; \
             topicfs append --create -o compression.type={codec},segment.bytes={segment_bytes} data t/0 < lines; {index}"
        ));
        let (from, threads) = (numbers.below(lines), 1 + numbers.below(12));
        let script = format!(
            "set -e -o pipefail; export TOPICFS_THREADS={threads}; topicfs cat data t | cmp - lines; \
             topicfs cat --from {from} data t | cmp - <(tail -n +{} lines); \
             topicfs cat --format log data t/0 | cmp - <(cat data/t-0/*.log)",
            from + 1
        );
        let (status, output, said) = bash(directory.path(), &script);
        assert_eq!(status, 0, "seed {seed}, {threads} threads: {output}{said}");
    }
}

/// Returns some megabytes of transactions, with the gaps that compaction leaves.
fn long_log(numbers: &mut Numbers) -> Model {
    let mut batches = Vec::new();
    let value_bytes = [3000, 40_000][numbers.below(2)];
    while batches.len() * value_bytes < 4 << 20 {
        let producer = numbers.below(3) as i64;
        let records = Vec::from_iter((0..=numbers.below(4)).map(|seed| RecordPlan {
            gap: numbers.below(2) as i64,
            timestamp: 1000,
            key: None,
            value: Value::Large(numbers.below(2 * value_bytes), seed as u64),
            headers: Vec::new(),
        }));
        let (codec, gaps) = (Compression::Lz4, [0; 3].map(|_| numbers.below(3) as i64));
        batches.push(match numbers.below(4) {
            0 => BatchPlan::Marker { producer, commits: numbers.below(3) > 0 },
            _ => BatchPlan::Data {
                magic: 2,
                codec,
                gaps,
                records,
                append_time: None,
                producer: Some((producer, true)),
            },
        });
    }
    batches.extend((0..3).map(|producer| BatchPlan::Marker { producer, commits: true }));
    let segments = vec![SegmentPlan { gap: 0, batches, index: Index::Missing }];
    LogPlan { first: 0, segments, start: None, seed: 0 }.model()
}

#[test]
fn threads_share_the_answers_of_a_cluster_and_give_the_same_records() {
    let mut cuts = 0;
    for seed in 0..scaled(8) {
        let numbers = &mut Numbers::new(seed);
        let (log, directory) = (long_log(numbers), tempfile::tempdir().unwrap());
        let cluster = FakeCluster::start(&log).with_full_answers();
        let (flag, isolation) =
            [("-o isolation=read_uncommitted", Isolation::Uncommitted), ("", Isolation::Committed)]
                [seed as usize % 2];
        let from = numbers.below(100) as i64;
        let wanted =
            Vec::from_iter(log.records(isolation).into_iter().filter(|record| record.offset >= from));
        fs::write(directory.path().join("expected"), model::text(&wanted)).unwrap();
        let script = format!(
            "set -e -o pipefail; export TOPICFS_THREADS={} XDG_CACHE_HOME=$PWD
            for cache in empty full; do
                RUST_LOG=topicfs::reader=trace topicfs cat --from {from} {flag} {} t/0 2> log | cmp - expected
                cat log
            done",
            2 + numbers.below(7),
            cluster.spec()
        );
        let (status, output, said) = bash(directory.path(), &script);
        assert_eq!(status, 0, "seed {seed}: {output}{said}");
        cuts += output.matches("another piece begins").count();
    }
    assert!(cuts > 0);
}

/// Later segments are short, so their threads reach their gaps first.
#[test]
fn warnings_come_in_the_order_of_the_log_with_any_number_of_threads() {
    for seed in 0..scaled(6) {
        let numbers = &mut Numbers::new(seed);
        let (mut segments, mut corrupt, mut next) = (Vec::new(), Vec::new(), 0);
        for share in 1..=8 {
            let (base, count) = (next, 4000 / (share * share));
            next += count;
            let mut entries = Vec::from_iter((base..next).map(|offset| batch(offset, &[b'x'; 400])));
            let index = entries.len() - 2 - numbers.below(20);
            *entries[index].last_mut().unwrap() ^= 1;
            corrupt.push(format!("{base:020}.log position={}", index * entries[0].len()));
            segments.push((base, entries));
        }
        let (directory, _) =
            source_with(&Vec::from_iter(segments.iter().map(|(base, all)| (*base, &all[..]))));
        let threads = 2 + numbers.below(7);
        let said = |words| {
            let script = format!("TOPICFS_THREADS={threads} topicfs {words} data t > /dev/null");
            Vec::from_iter(bash(directory.path(), &script).2.lines().map(str::to_owned))
        };
        let all = said("cat");
        assert_eq!(all.len(), corrupt.len(), "seed {seed}: {all:#?}");
        assert!(all.iter().zip(&corrupt).all(|(line, place)| line.contains(place)), "seed {seed}: {all:#?}");
        // Other threads have read ahead, but nobody is warned of records that they didn't ask for.
        assert_eq!(said("head -n 3"), [""; 0], "seed {seed}");
        let strict = said("cat -o on_damage=error");
        assert!(strict.len() == 2 && strict[0] == all[0], "seed {seed}: {strict:#?}");
    }
}

/// The topic has several turns for each partition. Rounds that ended after these would each start their threads again.
#[test]
fn a_merge_keeps_its_threads_and_its_order_with_uneven_partitions() {
    const RECORDS: i64 = 12_000;
    if !has("strace") {
        return;
    }
    for seed in 0..scaled(6) {
        let numbers = &mut Numbers::new(seed);
        let partitions = 2 + numbers.below(12);
        let mut logs = vec![(0, Vec::new()); partitions];
        let mut expected = String::new();
        for time in 0..RECORDS {
            let value = format!("{time:03000}");
            expected += &format!("{value}\n");
            // The first partitions get most of the records.
            let (offset, log) = &mut logs[numbers.below(partitions).min(numbers.below(partitions))];
            log.extend(plain_batch([ShownRecord::new(*offset, 1_700_000_000_000 + time, value)]));
            *offset += 1;
        }
        let directory = tempfile::tempdir().unwrap();
        for (number, (_, log)) in logs.iter().enumerate() {
            let partition = directory.path().join(format!("data/t-{number}"));
            fs::create_dir_all(&partition).unwrap();
            fs::write(partition.join(format!("{:020}.log", 0)), log).unwrap();
        }
        let threads = 2 + numbers.below(7);
        let script = format!(
            "TOPICFS_THREADS={threads} strace -f -qq -e trace=prctl -o calls topicfs cat data t > output && grep -c 'side by side' calls"
        );
        let (status, started, said) = bash(directory.path(), &script);
        let output = fs::read_to_string(directory.path().join("output")).unwrap();
        assert!(status == 0 && output == expected, "seed {seed}: {said}");
        // The threads are started for the plans, and for the reading.
        assert!(started.trim().parse::<usize>().unwrap() <= 3 * (threads - 1), "seed {seed}: {started}");
    }
}

#[test]
#[ignore = "a long load"]
fn more_threads_hold_no_more_output() {
    if !has("time") {
        return;
    }
    // Each thread also holds whole batches, so these have the default size of Kafka's producer.
    let directory = made_by(
        "mkdir data; seq -f %0300.0f 600000 | topicfs append --create -o max.message.bytes=16384 data t/0",
    );
    let peak_mib = |threads| {
        // The reader is slow at first, so that all threads fill their turns.
        let script = format!(
            "TOPICFS_THREADS={threads} env time -f %M -o kib topicfs cat data t | (sleep 1; wc -l) && cat kib"
        );
        let (_, output, said) = bash(directory.path(), &script);
        let (lines, kib) = output.trim().split_once('\n').expect(&said);
        assert_eq!(lines, "600000");
        kib.parse::<u64>().unwrap() / 1024
    };
    let (few, many) = (peak_mib(2), peak_mib(16));
    assert!(many < few + 12, "{few} MiB with 2 threads, {many} MiB with 16");
}
