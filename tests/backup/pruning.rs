//! The runs that `--keep` and `--prune` leave, also with wrong clocks, faults and a full disk.

use super::Session;
use super::runs::listed;
use crate::common::mounted::{Volume, has};

const FILES: &str = "find b -type f | sort";
const PRUNE_ALL: &str = "topicfs backup --prune --keep 0s --grace 0s --execute b";

#[test]
fn prune_prints_a_plan_and_leaves_removed_runs_readable_for_the_grace_period() {
    let session = Session::new();
    session.run("for n in 1 2 3; do add t $n $n; topicfs backup --anew d b; done; mv d away");
    let before = session.run(FILES);
    session.says(0, "topicfs backup --prune --keep 0s --grace 0s b", "removed runs: 1-2");
    session.says(2, "topicfs backup --prune b", "--keep");
    assert_eq!(session.run(FILES), before);
    session.says(0, "topicfs backup --prune --keep 0s --execute b", "--grace 0s deletes them at once");
    assert_eq!(listed(&session, "run"), [3]);
    session.says(0, "holds 1 2 b/run-2 t", "run 2 was removed");
    session.says(
        0,
        "sleep 1; topicfs backup --prune --keep 9d --grace 1s --execute --json b",
        r#""waiting_bytes":0"#,
    );
    session.says(2, "topicfs grep . b/run-2 t", "no such run");
    session.run("topicfs verify b; topicfs backup away b --keep 9d; holds 1 3 b t");
    assert_eq!(session.run("ls b/runs"), "00000003.json\n00000004.json\n");
}

#[test]
fn prune_frees_a_disk_without_a_free_block_or_inode() {
    for filling in ["cat /dev/zero > m/full", "touch m/{1..200}"] {
        let session = Session::new();
        session.run("mkdir m; ln -s m/b b");
        let Some(_volume) =
            Volume::mount(&["-t", "tmpfs", "-o", "size=1m,nr_inodes=99", "tmpfs"], &session.path("m"))
        else {
            return;
        };
        session.run(&format!(
            "add t 1 9999; for n in 1 2 3; do topicfs backup --anew d m/b; done; {filling} || true"
        ));
        session.says(
            2,
            "topicfs backup d b --keep 0s --grace 0s",
            "topicfs backup --prune --keep TIME --grace 0s b",
        );
        session.run(&format!("{PRUNE_ALL}; topicfs verify b; topicfs backup d b; holds 1 9999 b t"));
    }
}

#[test]
fn losses_for_good_do_not_stop_keep_and_the_newest_complete_run_stays() {
    let session = Session::new();
    session.run("add t 1 9; topicfs backup d b");
    for n in 1..=5 {
        let script = format!("add t {n}0 {n}9; expire {n}5; topicfs backup d b --keep 0s --grace 0s");
        session.says(1, &script, "before they were saved");
    }
    assert_eq!(listed(&session, "run"), [1, 5, 6]);
    session.run(&format!(
        "{PRUNE_ALL}; topicfs verify b; holds 1 9 b/run-1 t; rm b/runs/*6.json; holds 56 59 b t"
    ));
    session.run("topicfs backup d b --keep 0s --grace 0s; topicfs verify b");
    assert_eq!(session.run("find b -name '*.log'").lines().count(), 1);
}

#[test]
fn the_last_readable_state_of_a_partition_stays() {
    let session = Session::new();
    session.run("for n in 1 2 3; do add t ${n}0 ${n}9; done; topicfs backup d b");
    session.says(1, "printf X | dd of=d/t-0/00000000000000000000.log bs=1 seek=250 conv=notrunc; topicfs backup --anew d b", "not saved");
    session.run("for n in 1 2 3; do topicfs backup d b --keep 0s --grace 0s || test $? = 1; done; holds 10 39 b/run-1 t; holds 10 39 b/history t");
    assert_eq!(listed(&session, "run"), [1, 4, 5]);
}

#[test]
fn nothing_is_deleted_while_the_files_of_a_kept_run_are_unknown_or_lost() {
    let session = Session::new();
    session.run("for n in 1 2 3; do add t $n $n; topicfs backup --anew d b; done; cp -r b whole");
    let before = session.run(&format!("rm b/data/*3/*inventory*; {FILES}"));
    session.says(2, PRUNE_ALL, "this file of the backup is missing");
    assert_eq!(session.run(FILES), before);
    session.says(0, "topicfs backup d b --keep 1d --grace 0s", "no file is deleted while run 3 is kept");
    session.run(&format!("rm -r b; mv whole b; rm b/data/*3/t-0/*; {PRUNE_ALL}; holds 1 2 b/run-2 t"));
    assert_eq!(listed(&session, "run"), [2, 3]);
}

#[test]
fn one_wrong_clock_removes_no_run_and_misleads_no_reader() {
    if !has("faketime") {
        return;
    }
    for wrong in ["+9000", "-9000"] {
        let session = Session::new();
        session.run(&format!("for h in -72 {wrong} -48 -24 +0; do add t $((++n)) $n; at $h topicfs backup d b --keep 5d --grace 0s; done"));
        session.run(&format!("at {wrong} topicfs backup --prune --keep 5d --grace 0s --execute b"));
        assert_eq!(listed(&session, "run"), [1, 2, 3, 4, 5]);
        session.run("holds 1 1 -o as_of=last-60h b t; holds 1 3 -o as_of=last-30h b t; holds 1 4 -o as_of=last-1h b t");
        session.says(0, "at +500 topicfs backup d b --keep 5d", "the clock may be wrong");
        session.says(0, "at +501 topicfs backup d b --keep 5d", "removed 5 runs");
    }
}

#[test]
fn a_pruning_in_an_older_copy_removes_no_later_run() {
    let session = Session::new();
    session.run(
        "add t 1 1; topicfs backup d b; touch b/runs/pruned.1.3; topicfs backup d b; topicfs backup d b",
    );
    assert_eq!(listed(&session, "run"), [1, 2, 3]);
}

#[test]
fn the_first_keep_waits_even_if_the_clock_of_the_oldest_run_was_ahead() {
    if !has("faketime") {
        return;
    }
    let session = Session::new();
    session.run("add t 1 1; for h in +900 -90 -72 -54 -36 -18; do at $h topicfs backup d b; done");
    session.says(0, "topicfs backup d b --keep 20h", "the older runs of all topics");
    assert_eq!(listed(&session, "run").len(), 7);
}

#[test]
fn a_shorter_keep_waits_for_the_grace_period_and_a_longer_one_cancels_it() {
    if !has("faketime") {
        return;
    }
    for usual in ["--keep 365d", ""] {
        let session = Session::new();
        let slip = |hours: u32| format!("at +{hours} topicfs backup d b u --keep 20h");
        session.run(&format!(
            "add t 1 1; add u 1 1; for h in -72 -54 -36 -18; do at $h topicfs backup d b {usual}; done"
        ));
        session.says(0, &slip(0), "the older runs of all topics (so far: 1-3)");
        session.says(0, "at +18 topicfs backup d b", "so far: 1-4");
        assert!(!session.run("at +36 topicfs backup d b --keep 365d 2>&1").contains("shorter"));
        for hours in [54, 72] {
            session.says(0, &slip(hours), "is shorter than the earlier --keep 365d");
        }
        assert_eq!(listed(&session, "run").len(), 9);
        session.says(
            0,
            "cp -r b c; at +73 topicfs backup --prune --execute --keep 20h c",
            "removed runs: 1-7",
        );
        session.says(0, &slip(90), "removed 8 runs");
    }
}
