//! Stray partitions and those of a deleted topic: commands name them, and the line that they print rescues the records.

use std::collections::BTreeSet;

use crate::common::script::Scripts;
use crate::common::simulated::SimulatedCluster;

/// `make DIR N` creates `t` with the records N0 and N1 in two partitions. `abandon DIR N SUFFIX` also renames them as a broker does.
const FUNCTIONS: &str = r#"set -e
    make() { mkdir -p "$1"; for p in 0 1; do echo $2$p | topicfs append --create "$1" t/$p; done; }
    abandon() { make "$1" $2; for p in 0 1; do mv "$1/t-$p" "$1/t-$p.$(printf $2%031d $p)-$3"; done; rm "$1"/*-checkpoint; }"#;

fn prepared(script: &str) -> Scripts {
    let scripts = Scripts::new();
    scripts.succeed(&format!("{FUNCTIONS}\n{script}"));
    scripts
}

fn lines_in(text: &str) -> BTreeSet<String> {
    text.split('`').filter(|part| part.starts_with("topicfs salvage")).map(str::to_owned).collect()
}

/// Types each line, and returns the records that it has saved.
fn rescue(scripts: &Scripts, lines: &BTreeSet<String>) -> Vec<String> {
    let records = lines.iter().map(|line| {
        let out = line.split(' ').nth(3).unwrap();
        let source = format!("$(find {out} -name 't*-[01]' -printf '%h\\n' | sort -u | paste -sd ,)");
        scripts.succeed(&format!("{line} >&2 && topicfs cat {source} 't*' | sort | tr '\\n' ' '"))
    });
    Vec::from_iter(records.collect::<BTreeSet<_>>())
}

#[test]
fn no_command_calls_an_abandoned_topic_absent() {
    let cluster = SimulatedCluster::start(1, 0);
    for suffix in ["delete", "stray"] {
        let scripts = prepared(&format!("abandon 'my data' 1 {suffix}; mkdir new"));
        let lines = lines_in(&scripts.run("topicfs topics 'my data'").1);
        assert_eq!(rescue(&scripts, &lines), ["10 11 "]);
        for (status, command) in [
            (0, "topics D t"),
            (1, "topics D t/0"),
            (1, "cat D t"),
            (1, "cat D t/1/log"),
            (1, "cat D t/all/log.jsonl"),
            (1, "cat --from 1 D t"),
            (1, "head D t"),
            (1, "tail D t/0"),
            (1, "ls D t/0"),
            (0, "grep 1 D t"),
            (2, "grep 1 D t/0"),
            (2, "salvage -o out D t"),
            (2, "copy --create D t new"),
            (2, "backup D saved t"),
            (2, "backup D saved"),
            (2, &format!("restore D {} t", cluster.spec())),
            (2, &format!("restore D {}", cluster.spec())),
            (2, "diff D D t"),
            (2, "diff --ignore-offsets D D 't*'"),
            (0, "clean --dry-run D"),
            (2, "clean --dry-run D t"),
            (2, "clean D t"),
            (2, "reindex D t"),
            (2, "truncate --dry-run --to 0 D t/0"),
            (2, "append D t"),
        ] {
            let (code, said) = scripts.run(&format!("topicfs {}", command.replace('D', "'my data'")));
            assert!(
                code == status && lines_in(&said) == lines && !said.contains("no such"),
                "{command}: {code}: {said}"
            );
        }
        for path in ["t/2", "u", "t/0.delete/nothing"] {
            let (_, said) = scripts.run(&format!("topicfs cat 'my data' {path}"));
            assert!(said.contains("no such"), "{said}");
        }
    }
}

#[test]
fn each_earlier_topic_of_a_name_has_its_own_rescue() {
    let scripts = prepared("abandon d 1 delete; abandon d 2 delete; abandon d 3 stray; make d 4; mkdir a");
    let (_, table) = scripts.run("topicfs topics d");
    assert!(table.contains("deleted: 0,1 (140 bytes); stray: 0,1 (140 bytes)"), "{table}");
    let json = scripts.succeed("topicfs topics --json d");
    assert!(
        json.contains(r#"{"reason":"stray","partitions":[0,1],"bytes":140,"rescue":"topicfs "#),
        "{json}"
    );
    let lines = lines_in(&table);
    assert_eq!(rescue(&scripts, &lines), ["10 11 ", "20 21 ", "30 31 "]);
    for command in [
        "cat d t",
        "cat d t/0",
        "cat --from 0 d t",
        "cat --from 0 d t/0",
        "cat d t/0/by-offset/0",
        "cat d t/0/by-offset/7 || test $? = 1",
        "cat d t/0/by-key/k || test $? = 1",
        "cat --key k d t/0 || test $? = 1",
        "diff d d",
        "diff --ignore-offsets d d",
        "tail d t",
        "grep 4 d",
        "grep 4 d t/0",
        "copy --create d t a",
        "backup d saved",
        "clean --dry-run d t",
    ] {
        let (code, said) = scripts.run(&format!("topicfs {command}"));
        assert!(code == 0 && lines_in(&said) == lines, "{command}: {code}: {said}");
    }
}

#[test]
fn a_rescue_takes_several_disks_and_shortened_names() {
    let scripts = prepared("abandon a 1 stray; cp -r a b; rm -r a/t-1.*");
    assert_eq!(rescue(&scripts, &lines_in(&scripts.run("topicfs cat a,b t").1)), ["10 11 "]);
    let long = "t".repeat(249);
    let scripts =
        prepared(&format!("abandon d 1 delete; cd d; for p in t-*; do mv $p {}$p; done", &long[..212]));
    assert_eq!(rescue(&scripts, &lines_in(&scripts.run(&format!("topicfs cat d {long}")).1)), ["10 11 "]);
}

#[test]
fn the_old_place_of_a_moved_partition_needs_no_rescue() {
    let scripts = prepared("make a 1; mkdir b; cp -r a/t-0 b/t-0.$(printf %032d 0)-delete");
    let (_, said) = scripts.run("topicfs topics a,b; topicfs cat a,b t");
    assert!(!said.contains("delete"), "{said}");
    let (_, said) = scripts.run("topicfs truncate --yes --discard --to 0 a t/0; topicfs topics a,b");
    assert_eq!(rescue(&scripts, &lines_in(&said)), ["10 "]);
}
