//! The flags that `cat`, `tail`, `grep` and `copy` share. Each gives the records of a file that other tests compare with Kafka.

use std::fs;

use kafka_protocol::records::Compression;

use super::{quiet, quiet_if_ended, run, says};
use crate::common::batches::{Plan, plain_batch};
use crate::common::model::{Directory, Numbers};
use crate::common::mounted::{Mounted, has};
use crate::common::sample;
use crate::common::shown::ShownRecord;
use crate::common::simulated::SimulatedCluster;
use crate::common::size::scaled;

#[test]
fn flags_give_the_records_of_the_names_in_a_mount() {
    let data = sample::data();
    for (flags, path) in [
        ("--from 100 --to 200 data orders/1", "orders/1/by-offset/100..200.txt"),
        ("--from 2026-11-27 --to 2026-11-28 data customers", "customers/by-time/2026-11-27.txt"),
        ("--from group-warehouse data orders/1", "orders/1/by-offset/group-warehouse...txt"),
        ("--to group-warehouse data orders/1", "orders/1/by-offset/..group-warehouse.txt"),
        ("--key order-4711 data orders", "orders/by-key/order-4711.txt"),
        ("--committed --to 2000 data payments", "payments/0@committed/by-offset/..2000.txt"),
    ] {
        let expected = quiet_if_ended(&data, &format!("topicfs cat data {path}"));
        for command in ["cat", "tail -n 9999", "grep -v --format txt 'a^'"] {
            assert!(
                quiet_if_ended(&data, &format!("topicfs {command} {flags}")) == expected,
                "{command} {flags}"
            );
        }
        let copy = format!("rm -rf copy state; topicfs copy --create {flags} copy t >&2; topicfs cat copy t");
        assert!(run(&data, 0, &copy).0 == expected && !expected.is_empty(), "{flags}");
    }
    for (command, same) in [
        ("cat --decoded --format tsv data sensors", "data sensors/all@decoded/log.tsv"),
        ("cat data sensors@decoded", "data sensors/all@decoded/log"),
        ("cat data payments@decoded@committed/log.csv", "data payments/all@committed@decoded/log.csv"),
        ("cat --committed data payments/tail-5", "data payments/all@committed/tail-5"),
        ("cat --from 10 --to 99 --format log data payments/0", "data payments/0/by-offset/10..99.log"),
        ("tail -3 --format jsonl data orders", "data orders/tail-3.jsonl"),
        ("tail --from 1000 data orders/0", "data orders/0/by-offset/1000...txt"),
        ("tail -n +3 --from 1000 data orders/0", "data orders/0/by-offset/1002...txt"),
        ("grep --decoded --format txt '' data shipments", "data shipments/0@decoded/log"),
        ("grep --pretty -k order-4711 '' data orders", "--pretty data orders/by-key/order-4711.jsonl"),
    ] {
        quiet_if_ended(
            &data,
            &format!("topicfs {command} > one; topicfs cat {same} > other; test -s one; cmp one other"),
        );
    }
}

#[test]
fn a_filter_works_on_each_file_of_records() {
    let data = sample::data();
    let files = "orders/tail orders/head-7.csv orders/*/log.csv orders/by-time/2026-11-25.tsv orders/1/by-time/2026-11-25.tsv \
        orders/by-key/order-4711.jsonl orders/0/by-offset/7.txt orders/table customers/0/table.csv sensors@decoded/tail-9";
    quiet(
        &data,
        &format!("topicfs cat --where true data {files} > one; topicfs cat data {files} | cmp - one"),
    );
    quiet(
        &data,
        "topicfs tail --where true data orders/*/log > one; topicfs tail data orders/*/log | cmp - one",
    );
    for (arguments, message) in [
        ("--key k data topics.tsv", "need a topic, a partition or a file of records"),
        ("--format log data orders", "needs a range of one partition"),
        ("--format yaml data orders", "expected one of txt, jsonl"),
        ("--to 2026-11-25 data customers/table", "by-time/..TIME/table"),
        ("--from group-nobody data orders", "no group nobody"),
    ] {
        assert_eq!(says(&data, 2, &format!("topicfs cat {arguments}"), message), "");
    }
    says(&data, 0, "topicfs cat --from group-warehouse data customers", "the group has no commit");
}

#[test]
fn a_time_without_its_sign_gets_one_warning() {
    let data = sample::data();
    for (command, code, time) in [
        ("cat data orders --from", 1, "1795391861000"),
        ("tail data orders --to", 0, "1795391861"),
        ("grep order data orders --from", 2, "1795391861"),
        ("splits data orders --to", 0, "1795391861000"),
        ("copy --create data orders copy --from", 1, "1795391861000"),
    ] {
        let said = run(&data, code, &format!("topicfs {command} {time}")).1;
        assert_eq!(said.matches(&format!("write @{time}")).count(), 1, "{command}: {said}");
    }
    quiet(&data, "topicfs cat --from @1795391861000 --to 9999999999 data orders");

    let long = Directory::default();
    long.write_segment(1_795_391_861, &plain_batch([ShownRecord::new(1_795_391_861, 1, "a")]));
    assert_eq!(quiet(&long.path(), "topicfs cat --from 1795391861 --to 1800000000 . t"), "a\n");
}

#[test]
fn a_mount_has_the_suffixes_of_a_topic() {
    let data = sample::data();
    let Some(mount) = Mounted::new(data.path().join("data")) else { return };
    for (short, long) in [
        ("sensors@decoded/log", "sensors/all@decoded/log"),
        ("payments@committed/table", "payments/all@committed/table"),
    ] {
        assert!(fs::read(mount.path(short)).unwrap() == fs::read(mount.path(long)).unwrap(), "{short}");
    }
    assert!(!mount.path("nothing@decoded").exists());
}

/// Some batches are larger than a partition's share of the memory, so turns end within them.
#[test]
#[ignore = "reads hundreds of partitions"]
fn chosen_records_keep_the_order_of_the_merged_log() {
    for seed in 0..scaled(6) {
        let mut numbers = Numbers::new(seed);
        let partitions = [300, 1, 4][seed as usize % 3];
        let jitter = [1, 500][seed as usize % 2];
        let cluster = SimulatedCluster::start(partitions, seed);
        let directory = tempfile::tempdir().unwrap();
        for partition in 0..partitions {
            let mut log = Vec::new();
            let mut end = 0;
            for _ in 0..if partition < 4 { 4 } else { 1 } {
                let start = end;
                end += 1 + numbers.below(if partition < 4 { 2000 } else { 3 }) as i64;
                let records = (start..end).map(|offset| {
                    let value = format!("{} {partition} {offset:400}", numbers.below(10));
                    ShownRecord::new(offset, offset / 3 + numbers.below(jitter) as i64, value)
                });
                let plan = Plan::of(records.collect(), Compression::Lz4);
                log.extend(plan.bytes());
                cluster.with(|state| state.logs[partition].append_batch(plan));
            }
            let path = directory.path().join(format!("d/t-{partition}"));
            fs::create_dir_all(&path).unwrap();
            fs::write(path.join("00000000000000000000.log"), log).unwrap();
        }
        quiet(&directory, "topicfs cat d t > all");
        for (source, pattern) in
            [("d", "^[^3]"), ("d", "^3.*7$"), (&cluster.spec(), "^[^3]"), (&cluster.spec(), "^3.*7$")]
        {
            let flags = format!("--where '.value | test(\"{pattern}\")' {source} t");
            quiet(
                &directory,
                &format!(
                    "grep '{pattern}' all > hits; topicfs cat {flags} | cmp - hits; topicfs tail -n 30 {flags} > last"
                ),
            );
            quiet(
                &directory,
                if jitter == 1 {
                    "tail -n 30 hits | cmp - last"
                } else {
                    "test $(grep -cxFf last hits) = $(tail -n 30 hits | wc -l)"
                },
            );
        }
    }
}

#[test]
fn a_filtered_copy_resumes_with_its_own_filter_alone() {
    let data = sample::data();
    let flags = "--where '.offset % 3 == 0' data orders/0";
    says(&data, 0, &format!("topicfs copy --create --to 500 {flags} copy"), "Offsets differ");
    says(
        &data,
        2,
        "topicfs copy --resume data orders/0 copy",
        "the earlier copy had --where=.offset % 3 == 0",
    );
    run(
        &data,
        0,
        &format!(
            "topicfs copy --resume --to 900 {flags} copy; rm -r state; find copy -name '*topicfs*' -delete"
        ),
    );
    run(
        &data,
        0,
        &format!(
            "topicfs copy --resume {flags} copy; topicfs cat data orders/0/log | sed -n 1~3p | cmp - <(topicfs cat copy orders)"
        ),
    );
    assert!(!run(&data, 0, "topicfs copy --create data orders whole").1.contains("Offsets differ"));
}

#[test]
fn grep_tells_a_terminal_that_its_times_are_not_local() {
    let data = sample::data();
    for (zone, flags, count) in
        [("Asia/Tokyo", "", 1), ("UTC", "", 0), ("Asia/Tokyo", "-o timezone=UTC", 0), ("Asia/Tokyo", "-p", 0)]
    {
        let script = format!("TZ={zone} script -qec 'topicfs grep {flags} order-4711 data' /dev/null");
        assert!(
            !has("script") || quiet(&data, &script).matches("times are in UTC").count() == count,
            "{script}"
        );
    }
}

#[test]
#[ignore = "needs a large input"]
fn too_many_patterns_are_refused_in_little_memory() {
    let data = sample::data();
    let script = r"seq -f 'order-%.0f\w+' 100000 > patterns; ulimit -d 300000; topicfs grep -f patterns data";
    says(&data, 2, script, "100000 patterns of this kind are too many");
}
