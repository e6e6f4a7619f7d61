//! Backups of data directories that real brokers have written. Kafka's consumers say what they must hold.

use std::os::unix::fs::symlink;

use super::Session;
use crate::common::fixtures::{self, Reading};
use crate::common::mounted::{Mounted, has};
use crate::common::process::Run;
use crate::common::shown::{self, ShownRecord};
use crate::common::size::{scaled_minimum, some_of};

fn with_case(name: &str) -> Session {
    Session::new().with("S", fixtures::case("4.4.0", name).data().to_string_lossy())
}

#[test]
fn a_backup_has_the_records_and_offsets_that_kafkas_consumers_got() {
    let mut compared = 0;
    for case in some_of(fixtures::cases().into_iter().filter(|case| case.data_dirs().len() == 1)) {
        let mut partitions = case.partitions();
        partitions.retain(|one| !one.topic.starts_with("__"));
        partitions.retain(|one| matches!(one.reading, Reading::AsOnDisk | Reading::AboveLogStart(_)));
        if partitions.is_empty() || ["damaged", "torn"].contains(&case.name.as_str()) {
            continue;
        }
        let session = Session::new().with("S", case.data().to_string_lossy());
        session.run("topicfs backup -o segment.bytes=3000 $S b");
        session.says(0, "topicfs backup --json $S b", r#""new_bytes":0,"#);
        session.says(0, "topicfs verify b", " 0 problems");
        for partition in partitions {
            let log = format!("b {}/{}/log.jsonl", partition.topic, partition.number);
            let committed =
                partition.committed_differ().map(|_| ("read_committed", partition.committed_at_rest()));
            for (isolation, expected) in
                committed.into_iter().chain([("read_uncommitted", partition.records())])
            {
                let expected: Vec<ShownRecord> = expected.iter().map(Into::into).collect();
                assert!(
                    session.records(&format!("-o isolation={isolation} {log}")) == expected,
                    "{partition:?}, {isolation}"
                );
                compared += 1;
            }
        }
    }
    assert!(compared > scaled_minimum(150), "{compared}");
}

#[test]
fn batches_stay_byte_for_byte_with_markers_and_empty_ones() {
    for name in ["codecs", "txn", "compacted", "magic", "times", "epochs"] {
        with_case(name).run(
            r"topicfs backup -o segment.bytes=3000 $S b
            for p in b/data/*/*-0; do cmp <(cat $p/*.log) <(cat $S/${p##*/}/*.log); done",
        );
    }
}

#[test]
fn a_backup_of_damaged_data_has_all_sound_records_and_names_the_loss_to_its_readers() {
    for case in some_of(fixtures::damage_cases()) {
        let (topic, partition) = case.expect.topic.rsplit_once('-').unwrap();
        let session = Session::new().with("S", case.data().to_string_lossy());
        let (status, _, said) = session.command("topicfs backup $S b").outcome();
        let read = |words: &str| {
            session.command(&format!("topicfs cat {words} {topic}/{partition}/log.jsonl")).outcome()
        };
        let context = format!("{}: {said}", case.name);
        assert_eq!(shown::offsets(read("b").1), shown::offsets(read("$S").1), "{context}");
        let [in_source, in_backup] = ["$S", "b"].map(|source| read(&format!("-o on_damage=error {source}")));
        assert_eq!(in_backup.0, in_source.0, "{context}{}", in_source.2);
        // A batch with a right checksum is saved without a look at its records.
        assert!(status == in_source.0 || in_backup.2.contains("bad-records"), "{context}{}", in_backup.2);
    }
}

#[test]
fn the_replica_with_the_newest_epoch_is_saved_and_not_the_longest() {
    let case = fixtures::case("4.4.0", "replicas");
    let session = Session::new().with("S", case.dir.to_string_lossy());
    session.run("topicfs backup $S/data-1 b 'div-*'");
    session.says(
        0,
        "topicfs backup $S/data-1,$S/data-2,$S/data-3 b",
        "div-same/0, div-short/0, div-start/0 were truncated or replaced",
    );
    for partition in case.partitions().iter().filter(|one| one.topic.starts_with("div-")) {
        let run = if partition.dir.starts_with(case.dir.join("data-1")) { 1 } else { 2 };
        let expected: Vec<ShownRecord> = partition.records().iter().map(Into::into).collect();
        assert_eq!(
            session.records(&format!("b/run-{run} {}/0/log.jsonl", partition.topic)),
            expected,
            "{partition:?}"
        );
    }
}

#[test]
fn a_backup_is_mounted_searched_and_packed_like_any_source() {
    let session = with_case("groups");
    session.says(0, "topicfs backup $S b", "share groups are left out: g-share");
    session.run("diff <(topicfs grep -c . $S orders) <(topicfs grep -c . b orders)");
    let commits = |source| {
        session.run(&format!(
            "topicfs groups {source} | awk '$4 ~ /^[0-9]/ && !/share/ {{print $1, $2, $3, $4, $5}}' | sort"
        ))
    };
    assert!(commits("b").lines().count() > 5);
    assert_eq!(commits("b"), commits("$S"));
    if has("tar") {
        session.run(
            "tar -czf b.tar.gz b; topicfs verify b.tar.gz/b; topicfs diff --ignore-offsets $S b.tar.gz/b",
        );
        session.says(2, "topicfs verify b.tar.gz", "b.tar.gz/b is a backup");
    }
    session.run("topicfs backup b second; topicfs diff b second");
    assert_eq!(commits("second"), commits("b"));
    let Some(mounted) = Mounted::new(session.path("b")) else { return };
    symlink(mounted.point(), session.path("k")).unwrap();
    session.run(
        "topicfs cat $S orders/all/log.jsonl | cmp - k/orders/all/log.jsonl; grep -q g-classic k/groups.tsv",
    );
}

#[test]
fn no_other_command_writes_into_a_backup() {
    let session = Session::new();
    let files = "find b -printf '%p %s %T@\n' | sort";
    let before = session.run(&format!("add t 1 9; topicfs backup d b >&2; {files}"));
    for place in ["b", "b/run-1", "b/data/00000001"] {
        for command in [
            "append --create $P t <<< x",
            "copy --create d t $P u",
            "clean -o retention.ms=1 $P",
            "recover $P",
            "reindex $P",
        ] {
            let (status, output, said) = session.command(&format!("P={place}; topicfs {command}")).outcome();
            assert!(status != 0 && session.run(files) == before, "{place}, {command}: {output}{said}");
        }
    }
    assert_eq!(session.run("find b -perm /077"), "");
}

#[test]
fn diff_without_offsets_finds_each_difference_of_a_record() {
    let session = with_case("groups");
    let line = r#"{"key":"k","value":"v","timestamp":5,"headers":[["h",null]]}"#;
    let write = |name: &str, last: &str| {
        session.run(&format!("rm -rf {name}; mkdir {name}; printf '%s\n' '{line}' '{last}' | topicfs append --create {name} t/0/append.jsonl"));
    };
    write("one", line);
    for (old, new) in [(r#""k""#, "null"), (r#""v""#, r#""w""#), ("5", "6"), ("null", r#""""#)] {
        write("other", &line.replace(old, new));
        session.says(
            1,
            "topicfs diff --ignore-offsets one other",
            "they differ from offset 1 of A and offset 1 of B on",
        );
    }
    session
        .run("topicfs copy --create $S pay.ments/0 copy; topicfs diff --ignore-offsets $S copy pay.ments/0");
    session.says(1, "topicfs diff --ignore-offsets $S copy", "orders/0: only in A");
    session.says(
        1,
        "topicfs append copy pay.ments/0 <<< x; topicfs diff --ignore-offsets $S copy pay.ments/0",
        "from the end of A",
    );
    session.says(2, "truncate -s 30 one/t-0/*0.log; topicfs diff --ignore-offsets one one", "not compared");
}
