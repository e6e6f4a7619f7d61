//! `recover --repair` keeps each valid batch at its offset, saves the originals, and can be killed at any step.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::Value;
use tempfile::TempDir;

use crate::common::fixtures;
use crate::common::model::Numbers;
use crate::common::mounted::has;
use crate::common::process::Run;
use crate::common::salvaged::{base_of, batches, files};
use crate::common::script::{bash, made_by, shell};
use crate::common::size::{scaled, some_of};

const NODE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/mishaps/node-4.4.0.tar.gz");
const REPAIR: &str = "topicfs recover --repair orders/1 b --quarantine";
const FIRST: &str = "b/orders-1/00000000000000000000.log";
const LAST: &str = "b/orders-1/00000000000000000200.log";

/// Kafka has written `orders/1` to `b`: three segments, and 300 records.
fn node(script: &str) -> TempDir {
    made_by(&format!(
        "tar -xzf {NODE} --no-same-owner a b; rot() {{ printf XXXX | dd of=$1 bs=1 seek=$2 conv=notrunc status=none; }}; {script}"
    ))
}

fn run(directory: &TempDir, script: &str) -> String {
    shell("bash", directory.path(), &format!("set -e -o pipefail; {script}")).succeed()
}

fn contents(partition: &Path) -> BTreeMap<String, Vec<u8>> {
    files(partition).into_iter().map(|(name, path)| (name, fs::read(path).unwrap())).collect()
}

fn logs(partition: &Path) -> BTreeMap<String, Vec<u8>> {
    contents(partition).into_iter().filter(|(name, log)| name.contains(".log") && !log.is_empty()).collect()
}

#[test]
fn only_the_corrupt_batches_are_lost() {
    for seed in 0..scaled(40) {
        let (numbers, directory) = (&mut Numbers::new(seed), node(":"));
        let partition = directory.path().join("b/orders-1");
        let (mut valid, mut corrupt, mut lost) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        for (name, log) in logs(&partition) {
            let (mut all, one_in) = (batches(&log), [1, 4, 12, 1000][numbers.below(4)]);
            for batch in &mut all {
                if numbers.below(one_in) > 0 {
                    valid.entry(name.clone()).or_insert(Vec::new()).extend_from_slice(batch);
                    continue;
                }
                let last_delta = i32::from_be_bytes(batch[23..27].try_into().unwrap());
                lost.extend(base_of(batch)..=base_of(batch) + i64::from(last_delta));
                // The checksum covers these bytes.
                let index = 21 + numbers.below(batch.len() - 21);
                batch[index] ^= 1 << numbers.below(8);
            }
            if all.concat() != log {
                fs::write(partition.join(&name), all.concat()).unwrap();
                corrupt.insert(name, all.concat());
            }
        }
        let before = contents(&partition);
        let planned = run(&directory, &format!("{REPAIR} q --dry-run --json"));
        assert!(contents(&partition) == before && !directory.path().join("q").exists(), "seed {seed}");

        let report = run(&directory, &format!("{REPAIR} q --json"));
        assert_eq!(report, planned.replace("\"executed\":false", "\"executed\":true"), "seed {seed}");
        let report: Value = serde_json::from_str(&report).unwrap();
        let offsets =
            |loss: &Value| loss["start_offset"].as_i64().unwrap()..loss["end_offset"].as_i64().unwrap();
        assert_eq!(
            Vec::from_iter(report["losses"].as_array().unwrap().iter().flat_map(offsets)),
            lost,
            "seed {seed}"
        );
        assert!(logs(&partition) == valid, "seed {seed}");
        assert!(corrupt.is_empty() || logs(&directory.path().join("q/orders-1")) == corrupt, "seed {seed}");

        let kinds = run(&directory, "{ topicfs verify -q b || true; } | cut -f 5 | sort -u");
        assert!(["", "hole\n"].contains(&&*kinds), "seed {seed}: {kinds}");
        let next = "echo new | topicfs append b orders/1; topicfs cat --from 300 b orders/1";
        assert_eq!(run(&directory, next), "new\n", "seed {seed}: lost offsets must not be used again");
    }
}

#[test]
fn a_second_repair_finishes_one_that_was_killed_at_any_step() {
    if !has("strace") {
        return;
    }
    let directory = node(&format!(
        "rot {FIRST} 100; rot {LAST} $(($(stat -c %s {LAST}) - 9)); cp -a b corrupt; {REPAIR} q; mv b repaired"
    ));
    // A kill makes the shutdown unclean, so the second run's note doesn't call the log's end exact.
    let of_kafka = |name: &str| {
        let mut all = contents(&directory.path().join(name).join("orders-1"));
        all.remove("topicfs-notes.json");
        all
    };
    let [originals, repaired] = ["q", "repaired"].map(of_kafka);
    for calls in some_of(["?rename,?renameat,renameat2", "fsync,fdatasync", "pwrite64"]) {
        for call in 1.. {
            let strace = format!("strace -o trace -e inject={calls}:signal=KILL:when={call}");
            let report = run(
                &directory,
                &format!(
                    "rm -rf b q r; cp -a corrupt b; {strace} {REPAIR} q > /dev/null || true
                cmp <(topicfs cat b orders/1/log.tsv) <(topicfs cat corrupt orders/1/log.tsv); {REPAIR} r 2>&1"
                ),
            );
            let (_, _, warnings) = bash(directory.path(), "topicfs cat b orders/1");
            for lost in ["offsets 0 to 9", "offsets 290 to 299"] {
                assert!(report.contains(lost) && warnings.contains(lost), "{strace}: {report}{warnings}");
            }
            assert!(of_kafka("b") == repaired, "{strace}");
            for (name, original) in &originals {
                let saved = |place: &str| fs::read(directory.path().join(place).join(name)).ok();
                assert!(
                    [saved("q/orders-1"), saved("r/orders-1")].contains(&Some(original.clone())),
                    "{strace}"
                );
            }
            if !run(&directory, "cat trace").contains("killed by") {
                assert!(call > 4, "{strace}");
                break;
            }
        }
    }
}

#[test]
fn each_kind_of_damage_leaves_the_records_that_salvage_keeps() {
    for case in some_of(fixtures::damage_cases()) {
        let directory = tempfile::tempdir().unwrap();
        fixtures::copy_into(&case.data(), &directory.path().join("data"));
        let (_, before, _) =
            bash(directory.path(), "topicfs salvage -o new data >&2; cat new/*-0/*.log | cksum");
        let (status, _, said) = bash(directory.path(), "topicfs recover --repair '*' --quarantine q data");
        if status == 2 {
            let refusals =
                ["interrupted compaction", "checkpoint", "format of a backup tool", "not a regular file"];
            assert!(refusals.iter().any(|text| said.contains(text)), "{}: {said}", case.data().display());
            continue;
        }
        let script = "ls data/*-0/* | grep -E '/[0-9]{20}[.]log$' | xargs -r cat | cksum; topicfs verify -q data | cut -f 5 >&2";
        let (_, after, kinds) = bash(directory.path(), script);
        assert_eq!(after, before, "{}", case.data().display());
        let corrupt = ["damaged", "misplaced", "bad-records", "torn-tail", "zeros", "index", "time-index"];
        assert!(!kinds.lines().any(|kind| corrupt.contains(&kind)), "{}: {kinds}", case.data().display());
    }
}

#[test]
fn a_running_broker_stops_a_repair_and_gets_a_warning_from_salvage() {
    let directory = node(&format!("rot {FIRST} 100; cp -a b before"));
    let lock = r#"coproc python3 -uc "import fcntl; f = open('b/.lock', 'w'); fcntl.lockf(f, fcntl.LOCK_EX); print(); open(0).read()"
        read -r <&"${COPROC[0]}""#;
    let (status, _, said) = bash(directory.path(), &format!("{lock}; {REPAIR} q || exit"));
    assert!(status == 2 && said.contains("lock"), "{said}");
    run(&directory, "diff -r b/orders-1 before/orders-1");
    let warning = "stop the broker first";
    assert!(bash(directory.path(), &format!("{lock}; topicfs salvage -o new b || exit")).2.contains(warning));
    assert!(!bash(directory.path(), "topicfs salvage -o newer b").2.contains(warning));
    let (status, _, said) = bash(directory.path(), "topicfs recover --repair orders/1 b");
    assert!(status == 2 && said.contains("--quarantine"), "{said}");
}

#[test]
fn readers_are_warned_of_a_repairs_loss_until_retention_has_passed_it() {
    let directory = node(&format!("rot {FIRST} 1000; {REPAIR} q"));
    let said = |script: &str| {
        let (status, _, said) = bash(directory.path(), script);
        assert_eq!(status, 0, "{script}: {said}");
        said
    };
    for command in ["cat b orders/1", "grep -c . b orders/1", "tail -n 299 b orders/1"] {
        assert_eq!(said(&format!("topicfs {command}")).matches("a repair has left out offsets").count(), 1);
    }
    assert_eq!(said("topicfs cat --from 100 b orders/1"), "");
    assert_eq!(said("rm b/orders-1/00000000000000000000.*; topicfs cat b orders/1"), "");
}

#[test]
fn the_end_of_a_log_is_known_without_checkpoints_or_said_to_be_unknown() {
    for (removed, lost) in [
        ("b/*-checkpoint", "lost: offsets 290 to 299: "),
        ("b/*-checkpoint b/.kafka_cleanshutdown", "lost: offsets 290 to 299, and perhaps later ones: "),
        ("b/*-checkpoint b/orders-1/*.snapshot", "lost: an unknown number of offsets from 290 on: "),
    ] {
        let directory = node(&format!("rot {LAST} $(($(stat -c %s {LAST}) - 9)); rm {removed}"));
        let report = run(&directory, &format!("{REPAIR} q"));
        assert!(report.contains(lost), "{removed}: {report}");
    }
}

#[test]
fn the_copy_of_a_move_between_disks_is_named_and_left_alone() {
    let future = "b/orders-1.0123456789abcdef0123456789abcdef-future";
    let directory = node(&format!("rot {FIRST} 100; cp -a b/orders-1 before; mv b/orders-1 {future}"));
    let (_, _, said) = bash(directory.path(), &format!("{REPAIR} q"));
    assert!(said.contains(&format!("{future} is not repaired")), "{said}");
    run(&directory, &format!("diff -r before {future}"));
}
