//! A backup that loses files. The runs notice it, and no single file ends the backup.

use super::Session;
use super::format::first_version;
use super::runs::listed;
use crate::common::mounted::has;
use crate::common::size::some_of;

const THREE_RUNS: &str = "add u 1 1; for n in 1 2 3; do add t ${n}0 ${n}9; topicfs backup d b; done";

#[test]
fn any_one_file_costs_at_most_its_records_and_the_next_run_is_whole() {
    let session = Session::new();
    session.run(&format!(
        "{THREE_RUNS}; mv b three; cp -r three one; topicfs backup d one --keep 0s --grace 0s"
    ));
    for path in some_of(session.run("find three one -type f | sort").lines()) {
        let (backup, file) = path.split_once('/').unwrap();
        session.run(&format!("rm -rf b; cp -r {backup} b; rm b/{file}"));
        if !file.ends_with(".log") {
            session.run(&format!("holds 10 39 b t; holds 10 39 b/history t # {path}"));
        }
        session.says(0, "topicfs backup d b", file);
        session.run(&format!("holds 10 39 b t; holds 1 1 b u; [[ {file} = *.log ]] || topicfs verify b"));
    }
}

#[test]
#[ignore = "starts many programs"]
fn anew_makes_a_whole_run_after_any_damage() {
    let session = Session::new();
    session.run(&format!("{THREE_RUNS}; mv b whole"));
    for files in [
        "data/*/*inventory*",
        "data/*3/*topics*",
        "data/*/*topics*",
        "data/*/copy*",
        "runs/*3.json data/*3/man*",
        "runs/* data/*/*.json",
        "data/*/*/*",
    ] {
        for damage in ["rm $f", "truncate -s 9 $f", "printf '?' | dd of=$f bs=1 seek=30 conv=notrunc"] {
            session.run(&format!(
                "rm -rf b; cp -r whole b; (cd b; for f in {files}; do {damage}; done)
                topicfs backup d b --anew --keep 0s --grace 0s; topicfs verify b; holds 10 39 b t"
            ));
        }
    }
}

#[test]
fn the_list_names_the_runs_that_lack_a_segment() {
    let session = Session::new();
    session.run(&format!("{THREE_RUNS}; expire 20; topicfs backup d b; rm b/data/*2/t-0/*"));
    session.says(1, "topicfs backup d b", "the offsets 10..20, and the source no longer has them");
    session.run("topicfs backup d b");
    assert_eq!(listed(&session, "damaged"), [false, true, true, false, false, false]);
    assert_eq!(listed(&session, "complete"), [true, false, false, true, false, true]);
}

#[test]
fn a_topic_that_is_left_out_keeps_runs_incomplete_until_the_advice_is_followed() {
    for lost in ["b/data/*/u-0/*", "b/data/*/*inventory*"] {
        for remedy in ["u", "--forget u"] {
            let session = Session::new();
            session.run(&format!("{THREE_RUNS}; rm {lost}"));
            (0..2).for_each(|_| {
                session.says(1, "topicfs backup d b t", "include it in a run, or add --forget u");
            });
            session.says(2, "topicfs grep x b u", "incomplete");
            session.run(&format!("topicfs backup d b t {remedy}; holds 10 39 b t"));
        }
    }
}

#[test]
fn a_copy_that_was_made_during_a_run_names_its_newest_whole_run_and_goes_on() {
    for late in ["", "/*inventory*", "/t-0"] {
        let session = Session::new();
        session.run(&format!("{THREE_RUNS}; rm -r b/data/00000003{late}"));
        session.says(2, "topicfs grep x b t", "with all its files is the SOURCE b/run-2");
        session.run("holds 10 29 b/run-2 t; topicfs backup d b; holds 10 39 b t");
    }
}

#[test]
fn the_documents_of_the_first_version_get_their_copies() {
    let session = first_version();
    session.run("topicfs backup $S/groups/data b; cp -r b whole; rm b/data/*/{topics,inventory,schemas}.*");
    session.run("topicfs diff b whole; holds 1 3 b/run-1 gone");
    assert_eq!(session.run("topicfs cat b/run-3 avro/0@decoded/log"), "{\"n\":1}\n");
}

#[test]
fn a_huge_backup_is_checked_at_least_daily() {
    if !has("faketime") {
        return;
    }
    let session = Session::new();
    session.run("add t 1 9; topicfs backup d b; (cd b/data/*1; seq 20000 | xargs touch); topicfs backup d b; rm b/data/*/t-0/*");
    session.run("at +1 topicfs backup d b");
    session.says(
        0,
        "at +23 topicfs backup d b; holds 1 9 b t",
        "t/0: fetched again in full, because the backup has lost segments",
    );
    let times = listed(&session, "time");
    assert_eq!(listed(&session, "checked"), [0, 1, 1, 3].map(|run| times[run].clone()));
}

#[test]
fn a_copy_stands_in_for_a_file_on_a_bad_sector() {
    if !has("strace") {
        return;
    }
    let session = Session::new();
    session.run(THREE_RUNS);
    for file in ["data/*3/topics.*", "runs/*4.json"] {
        let script =
            format!("strace -f -o trace -P b/{file} -e inject=read,pread64:error=EIO topicfs backup d b");
        session.says(0, &script, "the disk can't read this file");
    }
}

#[test]
fn the_segments_of_a_deleted_topic_outlive_their_documents_until_it_is_forgotten() {
    for lost in ["*inventory*", "*topics*", "*.json"] {
        let session = Session::new();
        let run = "topicfs backup d b --keep 0s --grace 0s";
        session.run(&format!(
            "{THREE_RUNS}; rm -r d/u-0; sed -i '/^u /d;2s/2/1/' d/*checkpoint; {run}; rm b/data/*/{lost}
            {run}; {run}; topicfs dump b/data/*/u-0/*.log; holds 10 39 b t"
        ));
        session.says(2, "topicfs grep x b/run-3 u || topicfs grep x b/run-4 u", "lost");
        assert_eq!(session.run(&format!("{run} --forget u >&2; find b -path '*u-0/*'")), "");
    }
}

#[test]
fn prune_deletes_nothing_until_a_run_has_all_its_files() {
    let session = Session::new();
    let prune = "topicfs backup --prune --keep 0s --grace 0s --execute b";
    session.says(2, &format!("{THREE_RUNS}; rm b/data/*1/t-0/*; {prune}"), "Take a new run first");
    session.run(&format!("topicfs backup d b; {prune}; holds 10 39 b t"));
    assert_eq!(listed(&session, "run"), [4]);
}
