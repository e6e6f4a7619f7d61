//! The runs that `--keep` and `--prune` leave, also with wrong clocks, faults and a full disk.

use super::Session;
use super::law::session_of;
use super::runs::listed;
use crate::common::model::Numbers;
use crate::common::mounted::{Volume, has};
use crate::common::simulated::SimulatedCluster;
use crate::common::size::scaled;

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
        session.says(0, "at +501 topicfs backup d b --keep 5d", "the clock may be wrong");
        assert_eq!(listed(&session, "run").len(), 7);
        session.says(0, "at +525 topicfs backup d b --keep 5d", "removed 5 runs");
    }
}

/// Whatever the timer's pauses are, a clock that is ahead for less than the grace period removes no young run, and old runs still leave.
#[test]
fn a_jump_of_the_clock_counts_only_after_the_grace_period() {
    if !has("faketime") {
        return;
    }
    for seed in 0..scaled(6) {
        let (session, mut numbers) = (Session::new(), Numbers::new(seed));
        session.run("add t 1 1");
        let (mut hour, mut hours, mut wrong_until) = (0, Vec::new(), 0);
        while hour < 150 {
            hour += [1, 1, 2, 3, 9, 30][numbers.below(6)];
            if hours.len() > 1 && hours.last() > Some(&wrong_until) && numbers.below(4) == 0 {
                wrong_until = hour + numbers.below(8);
            }
            session.run(&format!(
                "at +{} topicfs backup d b --keep 40h --grace 10h",
                hour + if hour <= wrong_until { 9000 } else { 0 }
            ));
            hours.push(hour);
            let kept = listed(&session, "run");
            let young = (1..).zip(&hours).filter(|(_, then)| **then + 40 > hour);
            assert!(
                young.into_iter().all(|(run, _)| kept.contains(&run.into())),
                "seed {seed}: {hours:?}, {kept:?}"
            );
        }
        assert_ne!(listed(&session, "run")[0], 1, "seed {seed}: {hours:?}");
    }
}

#[test]
fn the_plan_of_prune_names_the_only_copy_of_lost_records() {
    let cluster = SimulatedCluster::start(1, 0);
    let session = session_of(&cluster);
    cluster.fill(0, 0..9, 0);
    cluster.with(|state| {
        state.configs = vec![("retention.ms", "-1".to_owned()), ("retention.bytes", "-1".to_owned())];
    });
    session.run("topicfs backup $S b");
    cluster.with(|state| state.logs[0].delete_before(4));
    session.run("topicfs backup $S b");
    session.says(0, "topicfs backup --prune --keep 0s b", "last copy:    only the removed runs have records");
    session.says(
        0,
        "topicfs backup --prune --keep 0s --json b | jq -c .removed_losses[].partitions",
        r#"{"0":{"#,
    );
    assert!(!session.run("topicfs backup --prune --keep 1d b").contains("last copy"));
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
        session.says(0, "topicfs backup --list b", "--keep 20h is shorter than");
        assert_eq!(listed(&session, "waiting_keep")[4]["period_ms"], 20 * 3_600_000);
        session.says(0, "at +18 topicfs backup d b", "so far: 1-4");
        assert!(!session.run("at +36 topicfs backup d b --keep 365d 2>&1").contains("shorter"));
        assert!(listed(&session, "waiting_keep")[6].is_null());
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
