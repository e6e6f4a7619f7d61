//! Writers that die, run out of space, stall or compete. The backup is always that of its last whole run.

use std::process::Stdio;

use super::Session;
use crate::common::mounted::{Volume, has, wait_until};
use crate::common::process::{Run, lossy};
use crate::common::size::{scaled, some_of};

/// Each of the appends becomes a segment.
const BACKUP: &str = "topicfs backup -o segment.bytes=100 d $B";

#[test]
fn a_run_that_fails_at_any_call_leaves_the_last_whole_run() {
    if !has("strace") {
        return;
    }
    let session = Session::new();
    session.run(&format!(
        "add t 1 5; {BACKUP}; {BACKUP} --anew; mv b before; add t 6 9; add t 10 14; add t 15 20"
    ));
    let run = format!("{BACKUP} --keep 0s --grace 0s");
    for (calls, fault) in some_of([
        ("renameat2", "signal=KILL"),
        ("?unlink,unlinkat", "signal=KILL"),
        ("fsync", "signal=KILL"),
        ("fdatasync", "error=EIO"),
        ("write", "error=ENOSPC"),
    ]) {
        // strace counts for each thread, so the main thread gets its turn only if the others are not followed.
        for (threads, call) in [("-f", 1)].into_iter().chain((1..).map(|call| ("", call))) {
            let strace = format!("strace {threads} -o trace -e inject={calls}:{fault}:when={call}");
            let status = session.run(&format!("rm -rf b; cp -r before b; {strace} {run} >&2 || echo failed"));
            let trace = session.run("cat trace");
            let last = if session.path("b/runs/00000003.json").exists() { 20 } else { 5 };
            assert!(last == 20 || status == "failed\n", "{strace}");
            session.run(&format!(
                "# {strace}
                topicfs verify b; holds 1 {last} b t; find b -path '*3/t-0/*.log' | sort > finished
                {run}; topicfs verify b; holds 1 20 b t; test $(find b -name '*.log' -o -name '.draft*' | wc -l) = 4
                test $(wc -l < finished) != 3 || xargs ls < finished"
            ));
            if !trace.contains("INJECTED") && !trace.contains("killed by") {
                assert!(call > 1, "{strace}");
                break;
            }
        }
    }
}

#[test]
fn after_a_full_disk_the_next_run_takes_over_the_finished_segments() {
    let session = Session::new();
    session.run("mkdir b");
    let Some(_volume) = Volume::mount(&["-t", "tmpfs", "-o", "size=1m", "tmpfs"], &session.path("b")) else {
        return;
    };
    session.run(&format!("add t 1 9999; {BACKUP}; for n in {{1..9}}; do add t ${{n}}0000 ${{n}}9999; done"));
    session.says(2, BACKUP, "No space left on device");
    session.run("topicfs verify b; holds 1 9999 b t; ls b/data/*2/t-0/*.log; mount -o remount,size=9m b");
    session.run(&format!("{BACKUP}; holds 1 99999 b t; cmp <(cat b/data/*/t-0/*.log) d/t-0/*0.log"));
}

#[test]
#[ignore = "starts many programs"]
fn a_writer_that_wakes_up_after_its_number_was_used_and_removed_harms_nothing() {
    if !has("strace") {
        return;
    }
    // The calls before the mark, the two documents, the manifest and its copy get their names.
    for call in 1..=5 {
        let session = Session::new();
        let run = format!("{BACKUP} --keep 0s --grace 0s");
        session.run(&format!("add t 1 5; {run}; add t 6 9; touch trace"));
        let script = format!("exec strace -D -o trace -e inject=fdatasync:signal=STOP:when={call} {run}");
        let mut stalled = session.command(&script).stdout(Stdio::null()).stderr(Stdio::piped()).start();
        wait_until("the writer stalls", || session.run("cat trace").contains("stopped by SIGSTOP"));
        session.run(&format!("for n in 10 11 12; do add t $n $n; {run}; done"));
        stalled.signal("CONT");
        let output = stalled.output();
        assert!(
            call == 5 || lossy(&output.stderr).contains("another writer has committed run 2"),
            "{call}: {output:?}"
        );
        session.run(&format!("topicfs verify b; holds 1 12 b t; {run}; topicfs verify b; holds 1 12 b t"));
    }
}

pub(super) fn check_competing_writers(session: &Session) {
    for round in 1..=scaled(12) {
        let output = session.run(&format!(
            "add t {round} {round}; for n in 1 2 3 4; do {BACKUP} --json --keep 0s --grace 0s & done; wait
            topicfs verify $B >&2; holds 1 {round} $B t"
        ));
        let mut winners: Vec<_> = output.lines().map(|line| line.split(',').next()).collect();
        winners.sort_unstable();
        assert!(winners.is_sorted_by(|one, next| one < next), "{output}");
    }
}

#[test]
fn each_run_has_one_winner_among_competing_writers() {
    check_competing_writers(&Session::new());
}
