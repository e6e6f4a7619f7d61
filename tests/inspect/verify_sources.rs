//! `topicfs verify` finds records that are gone, and finds the same however its sources are spelled.

use std::collections::BTreeSet;
use std::path::Path;

use crate::common::script::{bash, made_by};

const DATA: &str = "mkdir d; for p in 0 1; do seq 50 | topicfs append --create d t/$p; done";

/// Returns the exit code of a script, and the last part of the path, the kind and the cause of each line.
fn findings(directory: &Path, script: &str) -> (i32, Vec<String>) {
    let (code, output, said) = bash(directory, script);
    assert!(code < 2, "{script}: {said}");
    let finding = |line: &str| {
        let fields: Vec<_> = line.split('\t').collect();
        format!("{} {} {}", fields[0].rsplit('/').next().unwrap(), fields[4], fields[5])
    };
    (code, output.lines().map(finding).collect())
}

#[test]
fn a_partition_that_has_lost_all_segments_is_a_problem() {
    let checkpoint =
        |name: &str| format!("rm d/t-1/0* d/*-checkpoint; printf '0\\n1\\nt 1 50\\n' > d/{name}-checkpoint");
    let losses = [
        "rm d/t-1/*".to_owned(),
        "rm d/t-1/*.log".to_owned(),
        "for log in d/t-1/*.log; do mv $log $log.deleted; done".to_owned(),
        "truncate -s 0 d/t-1/0*".to_owned(),
        "rm d/t-1/*.log d/*-checkpoint; touch d/t-1/00000000000000000050.snapshot".to_owned(),
        checkpoint("replication-offset"),
        checkpoint("recovery-point-offset"),
        checkpoint("cleaner-offset"),
    ];
    for loss in losses {
        let directory = made_by(&format!("{DATA}; rm d/.kafka_cleanshutdown; {loss}"));
        for sources in ["d", "d/t-*"] {
            let (code, found) = findings(directory.path(), &format!("topicfs verify {sources}"));
            let is_it =
                |line: &&String| line.starts_with("t-1 lost-end") && line.ends_with("below offset 50");
            assert_eq!((code, found.iter().filter(is_it).count()), (1, 1), "{loss}; {sources}: {found:?}");
        }
    }
    let directory = made_by(&format!("{DATA}; rm d/t-1/0*"));
    assert!(bash(directory.path(), "topicfs cat d t/1/problems").1.contains("it has no segments"));
}

#[test]
fn a_partition_whose_records_were_all_deleted_in_order_is_none() {
    let deleted =
        "rm d/t-1/0* d/.kafka_cleanshutdown; printf '0\\n1\\nt 1 50\\n' > d/log-start-offset-checkpoint";
    for rest in ["", "touch d/t-1/00000000000000000050.{log,index,timeindex}"] {
        let directory = made_by(&format!("{DATA}; {deleted}; {rest}"));
        assert_eq!(findings(directory.path(), "topicfs verify -q d"), (0, Vec::new()), "{rest}");
    }
}

#[test]
fn the_output_of_an_unfinished_salvage_is_a_problem() {
    let directory =
        made_by(&format!("{DATA}; topicfs salvage -o out d; topicfs verify out; mkdir out/UNFINISHED"));
    for sources in ["out", "d out", "out/t-0", "out/t-0 out/t-1", "out/t-0 out"] {
        let (code, found) = findings(directory.path(), &format!("topicfs verify -q {sources}"));
        assert!(code == 1 && found.len() == 1, "{sources}: {found:?}");
        assert!(found[0].starts_with("UNFINISHED unfinished topicfs salvage was interrupted"), "{found:?}");
    }
    assert!(bash(directory.path(), "topicfs cat out .topicfs/problems").1.contains("\tunfinished\t"));
}

#[test]
fn findings_do_not_depend_on_the_spelling() {
    // Two disks, on which the topic has different ids. The checkpoints know more records than `t-0` has.
    let directory = made_by(
        r"mkdir a b; seq 50 | topicfs append --create a t/0; for p in 0 1; do seq 5 | topicfs append --create b t/$p; done
        rm -r b/t-0 b/*-checkpoint; sed -i 's/ 50$/ 70/' a/replication-offset-checkpoint
        printf 'version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAg' > a/t-0/partition.metadata
        printf 'version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAw' > b/t-1/partition.metadata
        ln -s a/t-0 link; echo log.dirs=a,b > server.properties",
    );
    let problems = |script: &str| {
        let (code, found) = findings(directory.path(), &script.replace("verify", "topicfs verify -q"));
        let distinct: BTreeSet<_> = found.iter().cloned().collect();
        assert_eq!((code, distinct.len()), (1, found.len()), "{script}: {found:?}");
        distinct
    };
    let expected = problems("verify a,b");
    assert!(expected.iter().any(|line| line.contains("the log ends at 50")), "{expected:?}");
    assert!(expected.iter().any(|line| line.contains("topic_id of t-1")), "{expected:?}");
    for script in [
        "verify a b",
        "verify b/ ./a/.",
        "verify a b a,$PWD/b",
        "verify server.properties",
        "verify a/t-0,b/t-1",
        "verify a/t-0 b",
        "verify a/t-0 a b a/t-0/*.log a/*-checkpoint",
        "verify link b",
        "cd a; verify t-0 ../b",
        "cd a/t-0; verify . ../../b",
        "cd a/t-0; verify .. ../../b/t-1/",
    ] {
        assert_eq!(problems(script), expected, "{script}");
    }
    let segment = "ln -s a/t-0/00000000000000000000.log segment; topicfs verify -q segment";
    assert_eq!(findings(directory.path(), segment), (0, Vec::new()));
    // In different clusters, topics may have the same name.
    let clusters = "for d in a b; do printf 'version=0\\ncluster.id=%s' $d > $d/meta.properties; done; topicfs verify a b";
    let (_, found) = findings(directory.path(), clusters);
    assert!(!found.iter().any(|line| line.contains("topic_id")), "{found:?}");
    assert!(found.iter().any(|line| line.contains("belong to different clusters")), "{found:?}");
}
