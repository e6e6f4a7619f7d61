//! `table` beside a map that gets one record after the other. `brokers` compares it with Java's consumer.

use std::collections::BTreeMap;
use std::fs;

use super::{quiet, run, says};
use crate::common::batches::plain_batch;
use crate::common::keyed::{FIRST_TIME, KeyedLog, Traits};
use crate::common::model::Numbers;
use crate::common::mounted::{Mounted, names};
use crate::common::sample;
use crate::common::script::{bash, made_by};
use crate::common::shown::{ShownRecord, offsets};
use crate::common::size::scaled;

/// Returns the offsets of the records that a consumer keeps.
fn restored<'a>(records: impl Iterator<Item = &'a ShownRecord>) -> Vec<i64> {
    let latest: BTreeMap<_, _> = records.filter_map(|record| Some((record.key.as_ref()?, record))).collect();
    let mut kept: Vec<_> =
        latest.values().filter(|record| record.value.is_some()).map(|record| record.offset).collect();
    kept.sort_unstable();
    kept
}

#[test]
fn tables_of_random_logs_have_the_records_that_a_consumer_keeps() {
    for seed in 0..scaled(40) {
        let mut numbers = Numbers::new(seed);
        let directory = made_by("mkdir -p d/t-0 d/t-1");
        let logs = [0, 1].map(|partition| {
            let mut log = KeyedLog::new(
                Traits { stays_open: false, ..Traits::draw(&mut numbers) },
                Numbers::new(seed * 2 + partition),
            );
            log.append(&directory.path().join(format!("d/t-{partition}")), 3);
            log
        });
        let middle = FIRST_TIME.midpoint(logs[0].time);
        for (suffix, time) in [
            ("@uncommitted", i64::MAX),
            ("", i64::MAX),
            ("@uncommitted", middle),
            ("@committed@decoded", middle),
        ] {
            let mut keyless = 0;
            let expected = logs.each_ref().map(|log| {
                let aborted = if suffix == "@uncommitted" { BTreeMap::new() } else { log.aborted() };
                let records = log.entries.iter().flat_map(|entry| &entry.records);
                let visible =
                    records.filter(|record| record.timestamp < time && !aborted.contains_key(&record.offset));
                restored(visible.inspect(|record| keyless += usize::from(record.key.is_none())))
            });
            let file = if time == middle {
                format!("by-time/..{time}/table.jsonl")
            } else {
                "table.jsonl".to_owned()
            };
            let (status, output, said) =
                bash(directory.path(), &format!("topicfs cat d t{suffix}/{file} t/1{suffix}/{file}"));
            assert_eq!(status, i32::from(said.contains("compaction has removed")), "seed {seed}: {said}");
            assert_eq!(
                offsets(output),
                [&expected.concat()[..], &expected[1]].concat(),
                "seed {seed}, t{suffix}/{file}"
            );
            assert_eq!(
                said.contains(&format!("leaves out {keyless} record")),
                keyless > 0,
                "seed {seed}: {said}"
            );
        }
    }
}

#[test]
fn the_table_at_a_time_is_that_before_compaction_or_says_why_not() {
    let mut silent = 0;
    for seed in 0..scaled(200) {
        let mut numbers = Numbers::new(seed);
        let jitter = 1 + numbers.below(2) * 4;
        let all = Vec::from_iter((0..20).map(|offset| {
            let record = ShownRecord::new(offset, FIRST_TIME + offset + numbers.below(jitter) as i64, "v");
            ShownRecord {
                value: record.value.clone().filter(|_| numbers.below(5) > 0),
                ..record.with_key([numbers.below(9) as u8])
            }
        }));
        let cleaned = numbers.below(all.len());
        let kept = restored(all[..cleaned].iter());
        let left =
            all.iter().filter(|record| record.offset >= cleaned as i64 || kept.contains(&record.offset));
        let directory = made_by(&format!(
            r"mkdir -p d/t-0; printf '0\n1\nt 0 {cleaned}\n' > d/cleaner-offset-checkpoint"
        ));
        fs::write(directory.path().join("d/t-0/00000000000000000000.log"), plain_batch(left.cloned()))
            .unwrap();
        let time = FIRST_TIME + numbers.below(25) as i64;
        let (status, output, said) =
            bash(directory.path(), &format!("topicfs cat d t/by-time/..{time}/table.jsonl"));
        assert_eq!(status, i32::from(!said.is_empty()), "seed {seed}: {said}");
        if said.is_empty() {
            assert_eq!(
                offsets(output),
                restored(all.iter().filter(|record| record.timestamp < time)),
                "seed {seed}"
            );
            silent += usize::from(kept.len() < cleaned);
        } else {
            assert!(said.contains("compaction has removed") && kept.len() < cleaned, "seed {seed}: {said}");
        }
    }
    assert!(silent > scaled(20), "{silent}");
}

#[test]
fn keys_beyond_the_memory_go_through_a_file() {
    let directory = made_by(
        r"mkdir d; (seq 20000; seq 1 2 20000) | awk '{ print $1 FS NR }' FS='\t' | topicfs append --create d t/0.tsv",
    );
    quiet(
        &directory,
        "topicfs cat -o by_key.max_memory=1K d t/table | cmp - <(seq 2 2 20000; seq 20001 30000)",
    );
}

#[test]
fn a_table_names_all_that_makes_it_doubtful() {
    let data = sample::data();
    says(
        &data,
        1,
        "topicfs cat data app-logs/by-time/..2026-11-28/table",
        "has removed the offsets below 3390",
    );
    says(
        &data,
        1,
        "topicfs cat -o on_damage=error data customers/by-time/..2026-11-23/table",
        "compaction has removed",
    );
    says(&data, 1, "topicfs cat data customers/by-time/2026-11-23/table", "its period has no start");
    says(&data, 1, "topicfs cat data customers/0/table.log", "no such file");
    says(
        &data,
        0,
        "mkdir d; for n in 0 1; do echo v$n | topicfs append --create -k k d t/$n; done",
        "appended 1 record,",
    );
    assert_eq!(
        says(&data, 0, "topicfs cat d t/table", "2 records whose key is also in another partition"),
        "v0\nv1\n"
    );
    quiet(
        &data,
        "find data/payments-0 -name '*647.*' -delete; echo X | dd of=data/orders-0/$(printf %020d 0).log bs=1 seek=9999 conv=notrunc status=none",
    );
    for (path, message) in [
        ("payments/table", "missing"),
        ("payments/0/table", "missing"),
        ("orders/table", "checksum"),
        ("orders/0/table", "checksum"),
    ] {
        says(&data, 1, &format!("topicfs cat data {path}"), message);
        assert_eq!(run(&data, 1, &format!("topicfs cat -o on_damage=error data {path}")).0, "");
    }
}

#[test]
#[ignore = "needs a large input"]
fn tools_read_a_table_in_a_mount() {
    let directory = made_by(
        r"mkdir d; seq 30000 | awk '{ printf $1 % 20000 FS F, $1 }' FS='\t' F='%099d\n' | topicfs append --create --partitions 2 d t/append.tsv",
    );
    let Some(mount) = Mounted::new(directory.path().join("d")) else { return };
    for path in ["t/table", "t/1/table.csv", "t/by-time/..2100-01-01T10/table.jsonl"] {
        let file = mount.path(path);
        quiet(
            &directory,
            &format!(
                "topicfs cat d {path} > all; cp -f {file:?} copy; cmp all copy; tac {file:?} | tac | cmp - all"
            ),
        );
    }
    assert_eq!(fs::read_to_string(mount.path("t/table")).unwrap().lines().count(), 20_000);
    for listed in ["t", "t/all", "t/0"] {
        assert!(!names(&mount.path(listed)).concat().contains("table"));
    }
}

/// Arrow's schema is written between the scan and the rows. This one is larger than the pipe, so the command waits there.
#[test]
fn a_table_fails_if_a_segment_is_removed_after_its_scan() {
    for base in [0, 647, 2590] {
        let script = format!(
            r#"printf '{{"value":{{"struct":[["%0600000d","text"]]}}}}' 0 > types; set +f
            topicfs cat --format arrow --types @types -o on_damage=skip data payments/table |
                {{ head -c 1; rm data/payments-0/{base:020}.*; cat; }} > /dev/null"#
        );
        says(&sample::data(), 1, &script, "payments");
    }
}
