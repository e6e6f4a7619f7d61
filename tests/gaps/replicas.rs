//! The names of several copies of a partition, and copies among which no choice can be made.

use tempfile::TempDir;

use super::run;
use crate::common::mounted::Mounted;
use crate::common::script::made_by;

/// Makes the replica `a` with one record and `b` with two, and runs `change`.
fn replicas(change: &str) -> TempDir {
    made_by(&format!(
        "mkdir a; echo both | topicfs append --create a t/0; cp -r a b; echo late | topicfs append b t/0; {change}"
    ))
}

#[test]
fn each_copy_keeps_the_name_of_its_place_among_the_arguments() {
    let directory = replicas("");
    for (source, counts, listed) in
        [("a,b", "2 1 2", "t/0 t/0.source-1 t/0.source-2"), ("b,a", "2 2 1", "t/0 t/0.source-2")]
    {
        for command in [format!("cat {source} t/$label/log"), format!("grep . {source} t/$label")] {
            let script =
                format!("for label in 0 0.source-1 0.source-2; do topicfs {command} | wc -l; done | xargs");
            assert_eq!(run(&directory, 0, &script), (format!("{counts}\n"), String::new()));
        }
        assert_eq!(
            run(&directory, 0, &format!("topicfs ls {source} 't/*/log' | sed s,/log,, | xargs")).0.trim(),
            listed
        );
        assert_eq!(run(&directory, 0, &format!("topicfs grep . {source} 't/*' | wc -l")).0, "3\n");
        run(&directory, 0, &format!("topicfs salvage --dry-run {source} --out out t/0.source-2"));
    }
}

#[test]
fn a_mount_for_appending_stays_with_the_first_copy() {
    let directory = replicas("");
    let source = format!("{0}/a,{0}/b", directory.path().display());
    let Some(mounted) = Mounted::with(source, "append") else { return };
    let script = format!("cd {}; echo new >> append; cat log", mounted.path("t/0").display());
    assert_eq!(run(&directory, 0, &script).0, "both\nnew\n");
    assert_eq!(run(&directory, 0, "topicfs cat b t").0, "both\nlate\n");
}

#[test]
fn a_copy_refuses_replicas_that_cannot_be_told_apart() {
    let other_topic = "rm -r a; mkdir a; topicfs append --create --partitions 2 a t </dev/null; echo other | topicfs append a t/1";
    let doubts = [
        ("echo other | topicfs append a t/0".to_owned(), "in the same leader epoch"),
        (other_topic.to_owned(), "another topic id"),
        (format!("{other_topic}; rm -r a/t-0"), "another topic id"),
    ];
    for (change, cause) in doubts {
        let directory = replicas(&change);
        let outputs = ["a,b", "b,a"].map(|source| {
            let (_, said) = run(&directory, 2, &format!("topicfs copy --create {source} t copy"));
            assert!(said.contains(cause) && said.contains("pass only the correct one"), "{said}");
            assert!(!directory.path().join("copy").exists());
            run(&directory, 2, &format!("topicfs grep . {source} t"));
            let (output, said) = run(&directory, 1, &format!("topicfs cat {source} t"));
            assert!(said.contains(cause), "{said}");
            output
        });
        assert_eq!(outputs[0], outputs[1]);
    }
}

#[test]
fn older_records_of_another_copy_are_named() {
    let directory =
        replicas("echo newest | topicfs append -o segment.bytes=150 b t/0; rm b/t-0/00000000000000000000.*");
    for script in ["topicfs cat a,b t", "topicfs grep . a,b t", "topicfs copy --create a,b t copy"] {
        let (_, said) = run(&directory, 0, script);
        assert!(said.contains("a/t-0: this replica has the older offsets 0..1"), "{script}: {said}");
    }
}

#[test]
fn diff_advises_cutting_only_for_replicas() {
    let directory = replicas(
        "echo other | topicfs append a t/0; topicfs copy --create a t same; topicfs copy --create --from 1 a t shifted",
    );
    assert!(run(&directory, 1, "topicfs diff a b").0.contains("topicfs truncate"));
    for copy in ["same", "shifted"] {
        let (output, _) = run(&directory, 1, &format!("topicfs diff {copy} b"));
        assert!(output.contains("not replicas") && !output.contains("truncate"), "{output}");
    }
    let (output, _) = run(&directory, 1, "rm */t-0/partition.metadata; topicfs diff shifted b");
    assert!(!output.contains("topicfs truncate"), "{output}");
}

#[test]
fn a_mount_says_when_another_copy_has_overtaken_its_choice() {
    let directory = replicas("");
    let Some(mounted) = Mounted::with(format!("{0}/a,{0}/b", directory.path().display()), "on_damage=error")
    else {
        return;
    };
    let cat = format!("cat {}", mounted.path("t/0/log").display());
    assert_eq!(run(&directory, 0, &cat).0, "both\nlate\n");
    run(&directory, 1, &format!("seq 3 | topicfs append a t/0; {cat}"));
    assert!(mounted.log().contains("a/t-0: this replica has grown beyond"), "{}", mounted.log());
}

#[test]
fn a_copy_that_may_have_lost_the_lead_by_damage_is_named() {
    let directory = replicas(
        "rm a/*-checkpoint; head -c 20 /dev/zero | tr '\\0' '\\377' >> a/t-0/00000000000000000000.log",
    );
    assert!(run(&directory, 0, "topicfs cat a,b t").1.contains("a/t-0: the end of this replica is corrupt"));
}
