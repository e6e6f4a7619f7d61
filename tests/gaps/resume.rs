//! `copy --resume` of a source that has changed since the last run.

use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::run;
use crate::common::script::made_by;
use crate::common::simulated::SimulatedCluster;

fn resume(directory: &TempDir, status: i32, source: &str) -> String {
    run(
        directory,
        status,
        &format!("rm -rf cache; topicfs copy --create --resume -o cache_dir=$PWD/cache {source} t copy"),
    )
    .1
}

#[test]
fn a_cluster_that_was_truncated_and_has_grown_again_is_refused() {
    for (kept, deleted, status) in [(10, 0, 0), (10, 10, 0), (5, 0, 2), (9, 0, 2)] {
        let cluster = SimulatedCluster::start(1, 0);
        let directory = tempfile::tempdir().unwrap();
        (0..10).for_each(|offset| drop(cluster.fill(0, offset..=offset, 10)));
        resume(&directory, 0, &cluster.spec());
        cluster.with(|state| state.logs[0].elect_uncleanly(1, kept));
        cluster.fill(0, kept..20, 10);
        cluster.with(|state| state.logs[0].delete_before(deleted));
        let said = resume(&directory, status, &cluster.spec());
        assert_eq!(said.contains("t/0: the source was truncated"), status == 2, "{said}");
    }
}

#[test]
fn a_truncation_is_noticed_after_compaction_has_removed_the_last_copied_offset() {
    let cluster = SimulatedCluster::start(1, 0);
    let directory = tempfile::tempdir().unwrap();
    (0..2).for_each(|offset| drop(cluster.fill(0, offset..=offset, 10)));
    resume(&directory, 0, &cluster.spec());
    cluster.with(|state| state.logs[0].elect_uncleanly(1, 1));
    (1..4).for_each(|offset| drop(cluster.fill(0, offset..=offset, 10)));
    cluster.with(|state| state.logs[0].compact(|record| record.offset == 1));
    assert!(resume(&directory, 2, &cluster.spec()).contains("t/0: the source was truncated"));
}

#[test]
fn a_directory_that_was_cut_within_an_epoch_is_refused() {
    let directory = made_by("mkdir d; echo a | topicfs append --create d t/0; echo b | topicfs append d t/0");
    resume(&directory, 0, "d");
    run(&directory, 0, "topicfs truncate --yes --discard d t/0 --to 1; seq 5 | topicfs append d t/0");
    assert!(resume(&directory, 2, "d").contains("t/0: the source was truncated"));
    assert_eq!(run(&directory, 0, "topicfs cat copy t").0, "a\nb\n");
}

#[test]
fn compaction_behind_the_last_run_warns_of_tombstones_if_the_policy_is_not_known() {
    let cluster = SimulatedCluster::start(1, 0);
    let directory = tempfile::tempdir().unwrap();
    for (start, removed, warns) in [(0, 2, false), (5, 3, false), (10, 12, true)] {
        cluster.fill(0, start..start + 5, 10);
        cluster.with(|state| state.logs[0].compact(|record| record.offset == removed));
        let said = resume(&directory, 0, &cluster.spec());
        assert_eq!(said.contains("tombstones may have expired"), warns, "{said}");
    }
}

#[test]
fn empty_answers_never_make_a_copy_complete() {
    let cluster = SimulatedCluster::start(1, 0);
    let directory = tempfile::tempdir().unwrap();
    cluster.fill(0, 0..3, 10);
    cluster.fill(0, 3..5, 10);
    cluster.with(|state| state.logs[0].compact(|record| record.offset >= 3));
    let said = resume(&directory, 1, &cluster.spec());
    assert!(said.contains("the broker sends no batch for the offsets 3..5"), "{said}");
    // A later batch proves that the log has none there.
    cluster.fill(0, 5..7, 10);
    assert!(resume(&directory, 0, &cluster.spec()).contains("copied 5 records"));
}

#[test]
fn the_first_version_of_the_state_is_resumed() {
    let directory = made_by(
        "mkdir d; seq 3 | topicfs append --create d t/0; topicfs copy --create --from 1 d t copy; seq 4 5 | topicfs append d t/0",
    );
    let path = directory.path().join(run(&directory, 0, "ls state/topicfs/copies/*.json").0.trim());
    let current: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    let first_version = json!({
        "source_id": current["source_id"], "destination_id": current["destination_id"], "from": "1",
        "isolation": "read_committed", "producer": null, "left_out": [],
        "partitions": {"0": {"first": 1, "next": 3, "start": 0, "end": 2, "records": 2, "of_earlier_producers": 0}},
    });
    fs::write(path, first_version.to_string()).unwrap();
    assert!(resume(&directory, 0, "d").contains("an earlier release has saved the state"));
    assert_eq!(run(&directory, 0, "topicfs cat copy t").0, "2\n3\n4\n5\n");
}
