//! A range of time has the records with its timestamps, or the reader fails. All commands and files agree on that.

use std::ops::{ControlFlow, Range};

use kafka_protocol::records::Compression;
use topicfs::{Cause, Topics};

use crate::common::batches::Plan;
use crate::common::model::Numbers;
use crate::common::mounted::{Mounted, wait_until};
use crate::common::script::bash;
use crate::common::shown::ShownRecord;
use crate::common::simulated::{Log, SimulatedCluster, Traffic};
use crate::common::size::scaled;

const FIRST_MS: i64 = 1_700_000_000_000;
const MIB: usize = 1 << 20;
/// With so many partitions, a query of the whole topic searches 256 KiB of each.
const WIDE: usize = 256;
const ADVICE: &str = "by_time=exact";

/// A record that names its place. Its key gives it its weight.
fn record(partition: usize, offset: i64, ms: i64, weight: usize) -> ShownRecord {
    let mut record = ShownRecord::new(offset, FIRST_MS + ms, format!("{partition}-{offset}"));
    record.key = Some(vec![b'k'; weight]);
    record
}

/// Appends a batch for each time.
fn fill(cluster: &SimulatedCluster, partition: usize, times: impl Iterator<Item = i64>, weight: usize) {
    cluster.with(|state| {
        let log = &mut state.logs[partition];
        times.for_each(|ms| log.append(vec![record(partition, log.end, ms, weight)]));
    });
}

fn flags(Range { start, end }: &Range<i64>) -> String {
    format!("--from @{} --to @{}", FIRST_MS + start, FIRST_MS + end)
}

fn file(Range { start, end }: &Range<i64>) -> String {
    format!("by-time/{}..{}.txt", FIRST_MS + start, FIRST_MS + end)
}

/// Returns the producer's own records of a range, sorted as text.
fn written(cluster: &SimulatedCluster, range: &Range<i64>) -> Vec<String> {
    let mut all = Vec::new();
    cluster.with(|state| {
        for record in state.logs.iter().flat_map(Log::records) {
            if range.contains(&(record.timestamp - FIRST_MS)) {
                all.push(String::from_utf8(record.value.clone().unwrap()).unwrap());
            }
        }
    });
    all.sort();
    all
}

/// Returns the status, the sorted lines and the messages of a script, in which `$S` is the source.
fn ask(source: &str, script: &str) -> (i32, Vec<String>, String) {
    let home = tempfile::tempdir().unwrap();
    let (status, output, said) = bash(home.path(), &format!("set -eo pipefail; S={source}; {script}"));
    let mut lines = Vec::from_iter(output.lines().map(str::to_owned));
    lines.sort();
    (status, lines, said)
}

/// Returns a script for each way to read a range of the topic.
fn ways(range: &Range<i64>, options: &str) -> [String; 9] {
    let (flags, file) = (format!("{} {options}", flags(range)), file(range));
    [
        format!("topicfs cat {flags} $S t"),
        format!("topicfs cat {options} $S t/{file}"),
        format!("topicfs head -n 99999 {options} $S t/{file}"),
        format!("topicfs head -n 99999 {flags} $S t"),
        format!("topicfs tail -n 99999 {flags} $S t"),
        format!("topicfs grep --format txt {flags} '' $S t || [ $? = 1 ]"),
        format!("topicfs grep --format txt --newest-first {flags} '' $S t || [ $? = 1 ]"),
        format!(
            "topicfs splits --size 80K {flags} $S t > lines; while read -r line; do topicfs cat --split \"$line\" $S; done < lines"
        ),
        format!("topicfs copy --create {flags} $S t copy > /dev/null; topicfs cat copy t"),
    ]
}

#[test]
fn every_way_to_read_a_range_selects_by_timestamp() {
    for seed in 0..scaled(10) {
        let (mut numbers, cluster) = (Numbers::new(seed), SimulatedCluster::start(3, seed));
        for partition in 0..3 {
            let mut offset = 0;
            while offset < 200 {
                let mut next = |offset| {
                    // Most records are in order. Some are late, and some come from a clock that is ahead.
                    let ms = if numbers.below(8) == 0 { numbers.below(220) as i64 } else { offset };
                    record(partition, offset, ms, 3000)
                };
                let records = Vec::from_iter((offset..=offset + offset % 3).map(&mut next));
                offset += records.len() as i64;
                let codec = [Compression::None, Compression::Zstd][numbers.below(2)];
                cluster.with(|state| state.logs[partition].append_batch(Plan::of(records, codec)));
            }
        }
        let disk = tempfile::tempdir().unwrap();
        assert_eq!(bash(disk.path(), &format!("topicfs copy --create {} t d", cluster.spec())).0, 0);
        let start = numbers.below(200) as i64;
        let range = start..start + 1 + numbers.below(30) as i64;
        let expected = written(&cluster, &range);
        for source in [cluster.spec(), format!("{}/d", disk.path().display())] {
            for script in ways(&range, "") {
                let (status, lines, said) = ask(&source, &script);
                assert_eq!((status, &lines), (0, &expected), "seed {seed}, {source}, {script}: {said}");
            }
            let open_ranges = [("--from", range.start..i64::MAX), ("--to", i64::MIN..range.start)];
            for (flag, open) in open_ranges {
                let (status, lines, _) =
                    ask(&source, &format!("topicfs cat {flag} @{} $S t", FIRST_MS + start));
                assert_eq!((status, lines), (0, written(&cluster, &open)), "seed {seed}, {source}, {flag}");
            }
            let topics = Topics::open(&source, &["cache=off"]).unwrap();
            let [since, until] = [range.start, range.end].map(|ms| format!("@{}", FIRST_MS + ms));
            let selection = topics.select("t").since(&since).unwrap().until(&until).unwrap();
            let outcome = selection.for_each(|record| {
                assert!(expected.iter().any(|value| record.value() == Some(value.as_bytes())));
                ControlFlow::Continue(())
            });
            assert_eq!(outcome.unwrap().records(), expected.len() as u64, "seed {seed}, {source}");
        }
    }
}

/// Each batch weighs 16 KiB, so the search of a wide topic ends after 16 of them.
fn wide_cluster(times: impl Iterator<Item = i64>) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(WIDE, 0);
    fill(&cluster, 0, times, 16 << 10);
    cluster
}

#[test]
fn a_log_whose_records_are_often_late_gives_all_of_a_range_or_fails() {
    for seed in 0..scaled(20) {
        let mut numbers = Numbers::new(seed);
        // One producer's records are always late by the same time.
        let (every, delay) = (3 + numbers.below(30) as i64, [0, 5, 60, 150][(seed % 4) as usize]);
        let cluster = wide_cluster((0..500).map(|ms| if ms % every == 0 { ms - delay } else { ms }));
        let range = 100..200 + numbers.below(50) as i64;
        let expected = written(&cluster, &range);
        for script in &ways(&range, "")[..4] {
            let (status, lines, said) = ask(&cluster.spec(), script);
            let is_right = status == 0 && lines == expected;
            let has_failed = status == 1 && said.contains(ADVICE) && delay > 5;
            assert!(is_right || has_failed, "seed {seed}, {script}: {status}, {lines:?}, {said}");
        }
    }
}

#[test]
fn a_record_that_is_later_than_the_search_reaches_is_a_fault() {
    // Offset 60 is evidence for the lateness of offset 190.
    let cluster = wide_cluster((0..200).map(|ms| match ms {
        60 => -500,
        190 => 50,
        _ => ms,
    }));
    let (range, source) = (10..80, cluster.spec());
    let all = written(&cluster, &range);
    let mut found = all.clone();
    found.retain(|value| value != "0-190");
    for script in &ways(&range, "")[..4] {
        let (status, lines, said) = ask(&source, script);
        assert!(
            status == 1 && lines == found && said.contains(ADVICE),
            "{script}: {status}, {lines:?}, {said}"
        );
    }
    for (option, expected) in [(ADVICE, &all), ("by_time=near", &found)] {
        for script in ways(&range, &format!("-o {option}")) {
            let (status, lines, said) = ask(&source, &script);
            assert_eq!((status, &lines), (0, expected), "{script}: {said}");
        }
    }
    let (status, _, said) = ask(&source, &format!("topicfs grep {} '' $S t", flags(&range)));
    assert!(status == 2 && said.contains(ADVICE), "{said}");
    // One partition has the whole search for itself.
    assert_eq!(ask(&source, &format!("topicfs cat {} $S t/0", flags(&range))), (0, all, String::new()));

    let topics = Topics::open(&source, &["cache=off"]).unwrap();
    let selection = topics.select("t").until(&format!("@{}", FIRST_MS + range.end)).unwrap();
    let error = selection.for_each(|_| ControlFlow::Continue(())).unwrap_err();
    assert!(error.gap().is_some_and(|gap| gap.cause() == Cause::LateRecords && gap.is_fault()), "{error}");

    let Some(mounted) = Mounted::new(&source) else { return };
    let (status, lines, said) =
        ask("", &format!("cat {}", mounted.path(&format!("t/{}", file(&range))).display()));
    assert!(status == 1 && lines == found && said.contains("Input/output error"), "{lines:?}, {said}");
}

#[test]
fn a_clock_that_is_ahead_is_no_fault() {
    let cluster = wide_cluster((0..300).map(|ms| if ms % 40 == 5 { 86_400_000 } else { ms }));
    let range = 100..120;
    for script in &ways(&range, "")[..4] {
        assert_eq!(ask(&cluster.spec(), script), (0, written(&cluster, &range), String::new()), "{script}");
    }
}

/// Returns the traffic of a command that has to print the records of a range.
fn cost(cluster: &SimulatedCluster, range: &Range<i64>, script: &str) -> Traffic {
    cluster.take_traffic();
    let (status, lines, said) = ask(&cluster.spec(), script);
    assert!(status == 0 && lines == written(cluster, range), "{script}: {said}");
    let traffic = cluster.take_traffic();
    println!("{script}: {traffic:?}");
    traffic
}

#[test]
fn with_the_time_of_the_broker_the_search_stops_at_once() {
    let cluster = SimulatedCluster::start(1, 0);
    for ms in 0..2000 {
        let plan = Plan::of(vec![record(0, ms, ms, 8 << 10)], Compression::None);
        cluster.with(|state| state.logs[0].append_batch(Plan { append_time: Some(FIRST_MS + ms), ..plan }));
    }
    for script in &ways(&(10..20), "")[..2] {
        assert!(cost(&cluster, &(10..20), script).batch_bytes < 2 * MIB, "the log has 16 MB");
    }
}

#[test]
#[ignore = "reads more than 100 MB"]
fn a_query_searches_64_mib_or_256_kib_of_each_partition() {
    for (partitions, batches, weight) in [(1, 2400, 64 << 10), (24, 400, 16 << 10), (1000, 48, 16 << 10)] {
        let cluster = SimulatedCluster::start(partitions, 0);
        (0..partitions).for_each(|partition| fill(&cluster, partition, 0..batches, weight));
        let (range, least) = (2..4, partitions * MIB / 4);
        for (option, reach) in [("", least.max(64 * MIB)), ("-o by_time=near", least)] {
            for script in &ways(&range, option)[..2] {
                let Traffic { batch_bytes, fetches, .. } = cost(&cluster, &range, script);
                // The first fetch of a partition has about 1 MiB, and later ones run ahead of the search.
                let most = 2 * reach + 2 * MIB * partitions;
                assert!((reach..most).contains(&batch_bytes), "{partitions}, {script}");
                // How many partitions share a fetch depends on timing. But the fetches must not be tiny.
                assert!(fetches <= 4 * partitions + batch_bytes / (MIB / 4), "{partitions}, {script}");
            }
        }
    }
}

#[test]
#[ignore = "reads hundreds of partitions"]
fn the_searches_of_a_file_share_their_fetches() {
    let cluster = SimulatedCluster::start(600, 0);
    (0..600).for_each(|partition| fill(&cluster, partition, 0..50, 4 << 10));
    // No partition has a record of the second range.
    for range in [2..4, -2..-1] {
        assert!(cost(&cluster, &range, &ways(&range, "")[1]).fetches < 300);
    }
}

#[test]
fn a_resumed_copy_keeps_its_start_and_loses_no_record_to_a_later_end() {
    let cluster = SimulatedCluster::start(1, 0);
    fill(&cluster, 0, [10, 1, 20, 30, 2, 40, 35, 50].into_iter(), 0);
    let copy =
        |flag: &str, ms: i64| format!("topicfs copy {flag} --to @{} $S t c > /dev/null", FIRST_MS + ms);
    let first = copy(&format!("--create --from @{}", FIRST_MS + 10), 25);
    let script = format!("{first}; {}; topicfs cat c t", copy("--resume", 38));
    assert_eq!(ask(&cluster.spec(), &script).1, written(&cluster, &(10..38)));
    // That copy has passed the record at 40 to get the one at 35.
    let (status, _, said) =
        ask(&cluster.spec(), &format!("{script}; {}; {}", copy("--resume", 38), copy("--resume", 60)));
    assert!(status == 2 && said.contains(&format!("the same end: --to @{}", FIRST_MS + 38)), "{said}");
}

#[test]
fn the_time_of_a_log_rises_when_it_grows_by_a_late_record() {
    let cluster = SimulatedCluster::start(1, 0);
    fill(&cluster, 0, 100..101, 0);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let paths = ["t/0/log", "t/log.jsonl"].map(|path| mounted.path(path));
    let modified = |path| std::fs::metadata(path).unwrap().modified().unwrap();
    for (lines, ms) in [(2, 0), (3, 1 << 45), (4, 50)] {
        for path in &paths {
            std::fs::read(path).unwrap();
            assert!(modified(path) <= std::time::SystemTime::now());
        }
        let built = std::time::SystemTime::now();
        fill(&cluster, 0, ms..=ms, 0);
        for path in &paths {
            wait_until("the log has grown", || {
                std::fs::read_to_string(path).unwrap().lines().count() == lines
            });
            wait_until("the log is newer than its last reading", || modified(path) > built);
        }
    }
}
