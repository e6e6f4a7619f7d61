//! `topicfs diff`: where two copies of a partition diverge, which records only one of them has, and what a
//! follower would truncate. The results are compared with what brokers really did.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::common::crashes;
use crate::common::fixtures;
use crate::common::model::Numbers;
use crate::common::mounted::topicfs;
use crate::common::process::Run;
use crate::common::recovering::{hashes, logs};
use crate::common::salvaged::{batches, scratch};
use crate::common::size::scaled;
use crate::common::truncating::{data_of, truncate};
use serde_json::Value;

/// The number of random pairs.
const CASES: u64 = 40;

/// The result for each partition, and the exit code.
fn diff(a: &Path, b: &Path, more: &[&str]) -> (Vec<Value>, Option<i32>) {
    let output = topicfs().args(["diff", "--format", "json"]).args([a, b]).args(more).output().unwrap();
    let lines = String::from_utf8(output.stdout).unwrap();
    (lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect(), output.status.code())
}

fn lines(data: &Path) -> BTreeSet<String> {
    topicfs()
        .arg("cat")
        .arg(data)
        .arg("t/0@uncommitted@salvaged/log.jsonl")
        .succeed()
        .lines()
        .map(str::to_owned)
        .collect()
}

#[test]
fn the_predicted_truncation_equals_the_brokers() {
    let (before, after) = (fixtures::case("4.4.0", "replicas"), fixtures::case("4.4.0", "replicas-after"));
    let told: Value =
        serde_json::from_slice(&fs::read(before.expect().join("divergence.json")).unwrap()).unwrap();
    let data = |number: u32| before.dir.join(format!("data-{number}"));
    let untouched = hashes(&before.dir);
    let (found, code) = diff(&data(1), &data(2), &[]);
    assert_eq!(code, Some(1));
    assert_eq!(hashes(&before.dir), untouched);
    let mut seen = 0;
    for found in &found {
        let name = found["partition"].as_str().unwrap().replace('/', "-");
        let Some(told) = told.get(&name) else { continue };
        seen += 1;
        let truncated = &told["oldLeader"]["truncatedTo"];
        assert_eq!(found["parts"]["offset"], told["partsAt"], "{name}");
        assert_eq!(found["a"]["truncates_to"], *truncated, "{name}");
        assert_eq!(found["a"]["only"]["records"], told["onlyInA"].as_array().unwrap().len(), "{name}");
        assert_eq!(found["b"]["only"]["records"], told["onlyInB"].as_array().unwrap().len(), "{name}");
        for (side, copy) in [("a", &told["a"]), ("b", &told["b"])] {
            assert_eq!(found[side]["epochs"], copy["epochs"], "{name}");
            assert_eq!(found[side]["end"], copy["logEnd"], "{name}");
        }
        // The broker's log has this line: `.. due to leader epoch and offset EpochEndOffset(..,
        // leaderEpoch=0, endOffset=17)`.
        let said = told["oldLeader"]["said"][0].as_str().unwrap();
        let asked = &found["a"]["asked"][0];
        assert!(
            said.contains(&format!("leaderEpoch={}, endOffset={})", asked["answer"], asked["end"])),
            "{said}"
        );
        // After the same truncation, the copy equals the beginning of the broker's later log.
        let root = scratch();
        let partition = data_of(root.path(), &data(1).join(&name), 0);
        truncate(&partition, truncated.as_i64().unwrap(), 4096, None).unwrap();
        let (found, _) = diff(&partition, &after.dir.join("data-1").join(&name), &[]);
        assert!(found[0]["a"]["only"]["records"] == 0 && found[0]["parts"]["epoch_a"].is_null(), "{found:?}");
    }
    assert_eq!(seen, 6);
    let (found, code) = diff(&after.dir.join("data-1"), &after.dir.join("data-2"), &[]);
    assert!(found.iter().all(|found| found["equal"] == true) && code == Some(0), "{found:?}");
}

#[test]
fn random_differences_equal_those_of_the_records() {
    let mut numbers = Numbers::new(1);
    for seed in 1..=scaled(CASES) {
        let root = scratch();
        let [a, b] = ["a", "b"].map(|copy| {
            let made = scratch();
            crashes::sound(seed, &made.path().join("t-0"));
            fs::create_dir(root.path().join(copy)).unwrap();
            data_of(&root.path().join(copy), &made.path().join("t-0"), 0)
        });
        for copy in [&a, &b] {
            change(copy, &mut numbers);
        }
        let [a, b] = [a, b].map(|partition| partition.parent().unwrap().to_owned());
        let (found, code) = diff(&a, &b, &["t/0"]);
        let (in_a, in_b) = (lines(&a), lines(&b));
        let what = format!("{seed}: {found:?}");
        assert_eq!(code, Some(i32::from(in_a != in_b || found[0]["equal"] == false)), "{what}");
        let count = |side: &str| {
            ["only", "missing_in_other", "in_front_of_other"]
                .map(|which| found[0][side][which]["records"].as_u64().unwrap())
                .iter()
                .sum::<u64>()
        };
        assert_eq!(count("a"), in_a.difference(&in_b).count() as u64, "{what}");
        assert_eq!(count("b"), in_b.difference(&in_a).count() as u64, "{what}");
        assert_eq!(found[0]["same"]["records"], in_a.intersection(&in_b).count(), "{what}");
    }
}

#[test]
fn a_divergence_within_one_epoch_is_reported() {
    let root = scratch();
    let [a, b] = ["a", "b"].map(|copy| {
        let made = scratch();
        crashes::sound(9, &made.path().join("t-0"));
        fs::create_dir(root.path().join(copy)).unwrap();
        data_of(&root.path().join(copy), &made.path().join("t-0"), 0)
    });
    let base: i64 = logs(&b).keys().next_back().unwrap()[..20].parse().unwrap();
    let parting = truncate(&b, base + 5, 256, None).unwrap().after.end;
    append(&b, "another\n");
    let (found, _) = diff(&a, &b, &[]);
    assert_eq!(found[0]["parts"]["offset"], parting.0, "{found:?}");
    let same_epoch = found[0]["parts"]["epoch_a"] == found[0]["parts"]["epoch_b"];
    assert_eq!(found[0]["a"]["should_truncate_to"] == parting.0, same_epoch, "{found:?}");
    let output = topicfs().arg("diff").args([&a, &b]).output().unwrap();
    let said = String::from_utf8(output.stdout).unwrap();
    let told = said.contains(&format!("t/0 --to {parting}"));
    assert_eq!(told, same_epoch, "{said}");
    assert!(same_epoch, "{said}");
}

fn append(partition: &Path, lines: &str) {
    let mut append = topicfs();
    append.args(["append", "-o", "append_to_open_transactions=true"]).arg(partition.parent().unwrap());
    assert!(append.arg("t/0").feed(lines).status.success());
}

/// Randomly truncates a copy and appends to it, removes batches, merges two segments, or does nothing.
fn change(partition: &Path, numbers: &mut Numbers) {
    let all = logs(partition);
    let names: Vec<&String> = all.keys().collect();
    let name = names[numbers.below(names.len())];
    match numbers.below(4) {
        0 => {
            let base: i64 = name[..20].parse().unwrap();
            truncate(partition, base + i64::try_from(numbers.below(15)).unwrap(), 256, None).unwrap();
            let lines = (0..numbers.below(30)).map(|number| format!("{number} {}\n", numbers.below(99)));
            append(partition, &lines.collect::<String>());
        }
        1 => {
            let kept = batches(&all[name]).into_iter().filter(|_| numbers.below(3) > 0);
            fs::write(partition.join(name), kept.flatten().collect::<Vec<u8>>()).unwrap();
        }
        2 => {
            // Merge the last two segments, so that the copies have different segment bounds.
            if let [.., one, two] = &names[..] {
                fs::write(partition.join(one), [&all[*one][..], &all[*two]].concat()).unwrap();
                fs::remove_file(partition.join(two)).unwrap();
            }
        }
        _ => {}
    }
}

#[test]
fn partitions_of_only_one_source_are_reported() {
    let root = scratch();
    let made = scratch();
    crashes::sound(1, &made.path().join("t-0"));
    let a = data_of(root.path(), &made.path().join("t-0"), 0);
    let b = root.path().join("other");
    fixtures::copy_into(&a, &b.join("u-0"));
    let (found, code) = diff(a.parent().unwrap(), &b, &["t", "u"]);
    assert_eq!(
        (found[0]["only_in"].as_str(), found[1]["only_in"].as_str(), code),
        (Some("A"), Some("B"), Some(1))
    );
    let (found, code) = diff(&a, &b.join("u-0"), &[]);
    assert_eq!((&found[0]["equal"], code), (&Value::Bool(true), Some(0)), "each source is one partition");
    assert_eq!(diff(&a, &b, &["v/0"]), (Vec::new(), Some(2)));
}

/// Brokers rename the directories of partitions that move to another disk (`-future`), are deleted, or are
/// set aside (`-stray`).
#[test]
fn partitions_in_renamed_directories_can_be_compared() {
    let root = scratch();
    let made = scratch();
    crashes::sound(9, &made.path().join("t-0"));
    let a = data_of(root.path(), &made.path().join("t-0"), 0);
    for kind in ["future", "delete", "stray"] {
        let b = root.path().join("other").join(format!("t-0.5f1c0e7a9b3d4c2e8a6f7b1d2c3e4f50-{kind}"));
        fixtures::copy_into(&a, &b);
        let (found, code) = diff(&a, &b, &[]);
        assert_eq!((&found[0]["equal"], code), (&Value::Bool(true), Some(0)), "{kind}: {found:?}");
        let last = logs(&b).keys().next_back().unwrap().clone();
        fs::remove_file(b.join(&last)).unwrap();
        let base: i64 = last[..20].parse().unwrap();
        // The first source may also be a whole data directory.
        for source in [&a, a.parent().unwrap()] {
            let (found, code) = diff(source, &b, &["t/0"]);
            assert_eq!((found[0]["b"]["end"].as_i64(), code), (Some(base), Some(1)), "{kind}: {found:?}");
            assert!(found[0]["same"]["records"].as_u64() > Some(0), "{kind}: {found:?}");
        }
        let output = topicfs().arg("diff").args([&a, &b]).output().unwrap();
        assert!(String::from_utf8(output.stdout).unwrap().starts_with("t/0: B ends at "));
        fs::remove_dir_all(b).unwrap();
    }
}
