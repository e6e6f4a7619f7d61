//! `topicfs copy` between directories. `brokers::copy` has the clusters.

use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;

use tempfile::TempDir;

use crate::common::fixtures::{self, Reading};
use crate::common::mounted::wait_until;
use crate::common::process::Run;
use crate::common::script::{bash, sh};
use crate::common::size::{scaled_minimum, some_of};
use crate::common::{sample, shown};

/// Defines `same A B`, which compares records apart from their topics and offsets.
const SAME: &str = r#"records() { topicfs cat $1 | sed -E 's/^\{"topic":"[^"]*",("partition":[0-9]+),"offset":[0-9]+/\1/'; }
                      same() { records "$1" > one; records "$2" > other; test -s one; cmp one other; }"#;

/// Returns the output and the messages of a script that must end with this status.
#[track_caller]
fn run(directory: &TempDir, code: i32, script: &str) -> String {
    let (got, output, said) = bash(directory.path(), &format!("set -e -f -o pipefail; {SAME}; {script}"));
    assert_eq!(got, code, "{script}: {output}{said}");
    output + &said
}

#[test]
fn a_copy_of_each_fixture_has_the_records_that_kafka_commits() {
    let (scratch, mut count) = (crate::common::salvaged::scratch_for(100 << 20), 0);
    let all = fixtures::cases().into_iter().flat_map(|case| case.partitions());
    for partition in some_of(
        all.filter(|partition| matches!(partition.reading, Reading::AsOnDisk | Reading::AboveLogStart(_))),
    ) {
        let (source, name) =
            (partition.dir.parent().unwrap().display(), format!("{}/{}", partition.topic, partition.number));
        let (code, _, said) =
            bash(scratch.path(), &format!("topicfs copy --create {source} {name} {count} t"));
        assert!(code == 0 || code == 1 && said.contains("not copied"), "{source} {name}: {said}");
        let copy = shown::open_default(scratch.path().join(count.to_string()));
        let got = shown::records(&shown::read(&copy, &format!("t/{}/log.jsonl", partition.number)));
        let got = got.into_iter().map(|record| (record.timestamp, record.key, record.value, record.headers));
        let expected = partition
            .committed()
            .into_iter()
            .map(|record| (record.timestamp, record.key, record.value, record.headers));
        assert!(got.eq(expected), "{source} {name}: {said}");
        count += 1;
    }
    assert!(count > scaled_minimum(50), "{count}");
}

#[test]
fn the_commands_of_the_manual_print_what_it_shows() {
    sample::check_document("docs/copy.md", 2, sample::data().path());
}

#[test]
fn from_and_to_take_offsets_and_times() {
    let data = sample::data();
    let printed = run(
        &data,
        0,
        "topicfs copy --create --from 101 --to 1203 data orders/1 a; same 'data orders/1/by-offset/101..1203.jsonl' 'a orders/1/log.jsonl'",
    );
    assert!(
        printed.split_whitespace().collect::<Vec<_>>().join(" ").contains("1 1102 101..1203 0..1102"),
        "{printed}"
    );
    assert!(printed.contains("Offsets differ"), "{printed}");
    let script = "topicfs copy --create --from 2026-11-26T12 --to @1795824000 data orders a day
                  for p in 0 1 2; do
                    range=$(topicfs cat data orders/$p/offsets/2026-11-26T12)..$(topicfs cat data orders/$p/offsets/1795824000)
                    same \"data orders/$p/by-offset/$range.jsonl\" \"a day/$p/log.jsonl\"
                  done";
    run(&data, 0, script);
    assert!(
        run(&data, 1, "topicfs copy --create --from 1795391861 data orders a none")
            .contains("copied 0 records")
    );
    assert!(run(&data, 2, "topicfs copy --from soon data orders a").contains("expected an offset"));
    assert!(run(&data, 2, "topicfs copy --from 5 --to 4 data orders a").contains("--from is after --to"));
}

#[test]
fn a_copy_refuses_a_destination_that_does_not_fit() {
    let data = sample::data();
    run(
        &data,
        0,
        "topicfs copy --create data orders b; topicfs append --create b one < /dev/null; echo v | topicfs append --create b plain",
    );
    for (arguments, cause) in [
        ("data orders b", "--append"),
        ("data orders b new", "--create"),
        ("--create data orders prod.properties", "prod.properties"),
        ("data orders b one", "no partition 1"),
        ("--create --partitions 2 data orders b new", "the source has 3"),
        ("--append b orders ./b", "the same topic"),
        ("--create data order b", "did you mean orders?"),
        ("--create data orders b __consumer_offsets", "internal"),
        ("--create -o cleanup.policy=compact b plain c", "has no key"),
        ("--resume --from 5 data orders b", "the earlier copy had"),
    ] {
        let said = run(&data, 2, &format!("topicfs copy {arguments}"));
        assert!(said.contains(cause), "{arguments}: {said}");
    }
    run(
        &data,
        0,
        "topicfs copy --append data orders b; same 'data orders/2/log.jsonl orders/2/log.jsonl' 'b orders/2/log.jsonl'",
    );
}

#[test]
fn records_that_a_copy_lacks_are_named_and_give_status_1() {
    let data = sample::data();
    assert!(
        run(&data, 1, "topicfs copy --create data payments b")
            .contains("2699..2727 come after an open transaction")
    );
    run(
        &data,
        0,
        "topicfs copy --create -o isolation=read_uncommitted data payments b all; same 'data payments/0@uncommitted/log.jsonl' 'b all/0/log.jsonl'",
    );
    let log = "data/orders-0/00000000000000000000.log";
    for (name, position) in
        [("last", format!("$(($(stat -c %s {log}) - 9))")), ("middle", "100000".to_owned())]
    {
        run(
            &data,
            0,
            &format!(
                "printf X | dd of={log} bs=1 seek={position} conv=notrunc status=none; touch -d yesterday {log}"
            ),
        );
        for flag in ["--create", "--resume"] {
            assert!(run(&data, 1, &format!("topicfs copy {flag} data orders b {name}")).contains("checksum"));
        }
        run(&data, 0, &format!("same '-o on_damage=skip data orders/*/log.jsonl' 'b {name}/*/log.jsonl'"));
    }
    assert!(
        run(&data, 1, "rm -r data/orders-1; topicfs copy --create data orders b")
            .contains("orders/1, which the source doesn't hold")
    );
}

#[test]
fn resume_compares_the_records_behind_its_state() {
    let data = sample::data();
    run(
        &data,
        0,
        "topicfs copy --create --to 100 data orders b; cp -r state early; topicfs copy --resume --to 777 data orders b",
    );
    run(
        &data,
        0,
        "rm -r state b/topicfs-notes.json; cp -r early state; topicfs copy --resume --to 1000 data orders b",
    );
    run(
        &data,
        0,
        "rm -r state b/topicfs-notes.json; topicfs copy --resume data orders b; same 'data orders/*/log.jsonl' 'b orders/*/log.jsonl'",
    );
    let said = run(&data, 2, "echo other | topicfs append b orders/1; topicfs copy --resume data orders b");
    assert!(
        said.contains("orders/1: the record at offset 1386") && said.contains("Other producers have written"),
        "{said}"
    );
}

#[test]
fn resume_does_not_take_damage_in_the_copy_for_compaction() {
    let data = sample::data();
    // The copy gets a second batch, so that the damaged one is not its last.
    run(
        &data,
        0,
        "topicfs copy --create --to 500 data orders c; topicfs copy --resume data orders c; rm -r state c/topicfs-notes.json",
    );
    run(
        &data,
        0,
        "printf X | dd of=c/orders-0/00000000000000000000.log bs=1 seek=1000 conv=notrunc status=none",
    );
    let said = run(&data, 2, "topicfs copy --resume data orders c");
    assert!(said.contains("orders/0: the record at offset 0 is missing"), "{said}");
}

#[test]
fn a_copy_follows_new_records_and_partitions_and_survives_signals() {
    let scratch = tempfile::tempdir().unwrap();
    run(&scratch, 0, "mkdir a; topicfs append --create --partitions 2 a t < /dev/null");
    let count = || bash(scratch.path(), "topicfs cat b 't/*/log' | wc -l").1.trim().parse::<usize>().unwrap();
    for (round, (name, number)) in
        [("KILL", libc::SIGKILL), ("INT", libc::SIGINT), ("KILL", libc::SIGKILL)].into_iter().enumerate()
    {
        let mut copy = sh(scratch.path(), "exec topicfs copy --create --resume --follow a t b 2> said")
            .stdout(Stdio::null())
            .start();
        run(&scratch, 0, "seq 20000 | topicfs append a t");
        wait_until("the records are copied", || copy.has_ended() || count() == round * 20_001 + 20_000);
        run(&scratch, 0, &format!("echo new | topicfs append --create a t/{}", round + 2));
        wait_until("the new partition is copied", || copy.has_ended() || count() == (round + 1) * 20_001);
        copy.signal(name);
        let (status, said) = (copy.end(), run(&scratch, 0, "cat said"));
        assert_eq!(status.signal(), Some(number), "{said}");
        assert!(!said.contains("not checked"), "{said}");
    }
    run(
        &scratch,
        0,
        "topicfs copy --resume a t b; same 'a t/*/log.jsonl' 'b t/*/log.jsonl'; topicfs verify b",
    );
}
