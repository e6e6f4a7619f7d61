//! The files of a backup: those of the first version open for ever, and `verify` notices each change.

use super::Session;
use crate::common::fixtures;
use crate::common::model::Numbers;
use crate::common::process::Run;
use crate::common::shown::ShownRecord;
use crate::common::size::some_of;

/// Has the backup `b` and the directory `copy` in the first version of their formats. `$S` has the cases that they were made of.
pub(super) fn first_version() -> Session {
    let session = Session::new().with("S", fixtures::dir().join("kafka-4.4.0").to_string_lossy());
    fixtures::copy_into(
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/version-1").as_ref(),
        &session.path(""),
    );
    session
}

#[test]
fn a_backup_of_the_first_version_opens_whole_and_goes_on() {
    let session = first_version();
    session.says(0, "topicfs verify b", "0 problems, 0 notes");
    for partition in
        fixtures::case("4.4.0", "groups").partitions().iter().filter(|one| !one.topic.starts_with("__"))
    {
        let expected: Vec<ShownRecord> = partition.committed().iter().map(Into::into).collect();
        let words =
            format!("-o isolation=read_committed b {}/{}/log.jsonl", partition.topic, partition.number);
        assert_eq!(session.records(&words), expected);
    }
    session.says(
        0,
        "topicfs backup --list --json b",
        r#""verdict":"unknown","reason":"the run was made by an earlier release"#,
    );
    session.run("holds 1 3 b/run-1 gone");
    assert_eq!(session.run("topicfs cat b avro/0@decoded/log"), "{\"n\":1}\n");
    session.says(0, "topicfs topics b avro", "compact");
    let commits = |source| {
        session.run(&format!("topicfs groups {source} g-classic | awk '{{print $2, $3, $4}}' | sort"))
    };
    assert_eq!(commits("b"), commits("$S/groups/data"));
    session.says(0, "topicfs backup --json $S/groups/data b --keep 0s --grace 0s", r#""new_bytes":0,"#);
    session.run("topicfs verify b; holds 1 3 b/run-1 gone");
}

#[test]
fn a_newer_version_is_refused_by_name() {
    let session = first_version();
    session.run(r#"echo '{"version":2,"run":[]}' > b/runs/00000004.json; cp -r b before"#);
    for command in
        ["grep . b orders", "verify b", "backup --list b", "backup $S/groups/data b --keep 0s --grace 0s"]
    {
        session.says(2, &format!("topicfs {command}"), "00000004.json: its format has version 2");
    }
    session.run("diff -r before b");
}

#[test]
fn verify_names_each_missing_or_changed_file_and_no_reader_is_silently_short() {
    let session = Session::new();
    session.run("for n in 1 2 3; do add t ${n}0 ${n}9; topicfs backup d whole; done");
    let whole = session.run("seq 10 39");
    let mut numbers = Numbers::new(1);
    for file in some_of(session.run("cd whole; find * -type f | sort").lines()) {
        let bytes = std::fs::read(session.path("whole").join(file)).unwrap();
        let mut flipped = bytes.clone();
        flipped[numbers.below(bytes.len())] ^= 1 << numbers.below(8);
        let cut = bytes[..numbers.below(bytes.len() - 1)].to_vec();
        for content in [None, Some(flipped), Some(cut), Some(Vec::new()), Some(bytes.repeat(2))] {
            session.run(&format!("rm -rf b; cp -r whole b; rm b/{file}"));
            content.iter().for_each(|bytes| std::fs::write(session.path("b").join(file), bytes).unwrap());
            let (status, said, _) = session.command("topicfs verify b 2>&1").outcome();
            let is_harmless = content.is_none() && file.ends_with("manifest.json");
            assert!(said.contains(file) && (status == 0) == is_harmless, "{file}: {said}");
            let (status, output, said) = session.command("topicfs cat -o on_damage=error b t").outcome();
            assert!(status != 0 || output == whole, "{file}: {output}{said}");
        }
    }
    session.run("rm whole/data/*2/t-0/*; topicfs backup d whole --anew --keep 0s --grace 0s; topicfs verify whole; holds 10 39 whole t");
}
