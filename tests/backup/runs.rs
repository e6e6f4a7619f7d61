//! Topics that come and go between runs, and the removal of old runs.

use serde_json::Value;

use super::Session;

/// Removes `t` from `d`, as a broker does.
pub(super) const DELETE: &str = "rm -r d/t-0 d/*-checkpoint";

pub(super) fn listed(session: &Session, member: &str) -> Vec<Value> {
    let lines = session.run("topicfs backup --list --json $B");
    lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()[member].take()).collect()
}

#[test]
fn as_of_does_not_pass_a_corrupt_run_that_may_be_the_wanted_one() {
    let session = Session::new();
    session.run("for last in 1 2 3 4; do add t $last $last; topicfs backup d $B; done");
    let times = listed(&session, "time");
    session.run("echo x | tee b/runs/*3.json > b/data/00000003/manifest.json");
    session.says(2, &format!("topicfs grep -o as_of={} . $B t", times[2]), "00000003");
    session.run(&format!("holds 1 1 -o as_of={} $B t; holds 1 4 -o as_of={} $B t", times[0], times[3]));
}

pub(super) fn check_deleted_topic(session: &Session) {
    session.run("add t 1 5; add u 1 1; topicfs backup d $B; add t 6 9; topicfs backup d $B");
    session.says(0, &format!("{DELETE}; topicfs backup d $B"), "its state of run 2 stays until --forget t");
    session.says(1, "topicfs cat $B t", "b/run-2");
    let times = listed(session, "time");
    session.run(&format!("holds 1 5 -o as_of={} $B t; holds 1 9 -o as_of={} $B t", times[0], times[1]));
    session.says(2, "topicfs grep -o as_of=2020-01-01 . $B t", "no run at or before as_of");

    session.says(0, "topicfs backup d $B --keep 0s --grace 0s", "removed 3 runs");
    assert_eq!(listed(session, "run"), [4]);
    session.run(&format!("topicfs verify $B; holds 1 9 $B/run-2 t; holds 1 9 -o as_of={} $B t", times[1]));
    session.says(0, "topicfs backup --list $B", "the former topic t");
    session.says(0, "topicfs grep 1 $B/history", "the former topic t is not searched");
    for view in ["history", "history/", "run-4/t"] {
        session.says(2, &format!("topicfs backup d $B/{view}"), "can only be read");
    }
    session.says(0, "topicfs backup d $B --keep 0s --grace 0s --forget t", "t is forgotten");
    session.says(2, "topicfs grep . $B/run-2 t", "no such run");
    session.run("topicfs verify $B; holds 1 1 $B u");
}

#[test]
fn a_deleted_topic_stays_until_it_is_forgotten() {
    let session = Session::new();
    check_deleted_topic(&session);
    assert_eq!(session.run("find b -name t-0"), "");
}

#[test]
fn a_topic_that_is_created_again_keeps_its_former_state() {
    let session = Session::new();
    session.run(&format!("add t 1 5; topicfs backup d b; {DELETE}; add t 11 19; add u 1 2"));
    session.says(0, "topicfs backup d b --keep 0s --grace 0s", "t was created again");
    session.run("holds 11 19 b t; holds 1 2 b u; holds 1 5 b/run-1 t; topicfs verify b");
}

#[test]
fn names_and_patterns_choose_topics_and_the_others_stay_as_they_were() {
    let session = Session::new();
    session.run("for t in pay pay.eu pay.us other _schemas; do add $t 1 2; done");
    session.says(2, "topicfs backup d b pya", "pya: the source has no such topic");
    let topics = "topicfs ls b '*/0/log'";
    assert_eq!(
        session.run(&format!(
            "test ! -e b; topicfs backup d b 'pay*' --exclude '*.us' >&2; {topics} | cut -d/ -f1"
        )),
        "_schemas\npay\npay.eu\n"
    );
    session.run(
        "add pay 3 3; topicfs backup d b other --keep 0s --grace 0s; holds 1 2 b pay; holds 1 2 b other",
    );
    session.says(0, "topicfs copy --create b pay c", "pay was last saved in run 1, since later runs");
    session.says(1, "topicfs backup d b pay pya", "not saved: pya");
    session.run("holds 1 3 b pay");
    assert_eq!(listed(&session, "complete"), [true, false]);
}

#[test]
fn files_are_deleted_only_with_keep_and_after_the_grace_period() {
    let session = Session::new();
    session.run("add t 1 5; topicfs backup d b; find b -type f > first");
    session.run("cp -r b c; topicfs backup d c --anew --keep 1d --grace 0s; sed s/^b/c/ first | xargs ls");
    for flags in ["--anew", "--keep 0s", "--keep 0s", "--keep 0s", ""] {
        session.run(&format!("topicfs backup d b {flags}; xargs ls < first"));
    }
    assert_eq!(listed(&session, "run"), [5, 6]);
    session.says(1, "topicfs backup d b t typo --keep 0s --grace 0s", "it has removed nothing");
    session.says(2, "topicfs backup d b --keep 6m", "such as 30d");
    session
        .run("xargs ls < first; sleep 1; topicfs backup d b --keep 1d --grace 1s; test ! -e b/data/00000001");
    session.run("holds 1 5 b/run-5 t; topicfs verify b");
}

#[test]
fn a_backup_goes_on_after_a_move_but_not_with_another_cluster() {
    let session = Session::new();
    let name_cluster =
        |id: &str| format!(r"printf 'version=1\nnode.id=1\ncluster.id={id}\n' > d/meta.properties");
    session.run(&format!(
        "add t 1 5; {}; topicfs backup d first; mv first b; rm -rf state cache",
        name_cluster("one")
    ));
    session.says(0, "topicfs backup --json $PWD/d b", r#""new_bytes":0,"#);
    session.says(
        2,
        &format!("{}; topicfs backup d b", name_cluster("other")),
        "its cluster id is one, but SOURCE has other",
    );
    session.says(2, "mkdir home; touch home/letter; topicfs backup d home", "is not empty: it has letter");
    session.says(2, "topicfs backup d d/b", "can't be inside its source");
    session.says(2, "topicfs grep -o as_of=2030-01-01 . d t", "as_of");
    assert_eq!(listed(&session, "run"), [1, 2]);
}

#[test]
#[ignore = "starts many programs"]
fn the_small_segments_of_many_runs_are_merged() {
    let session = Session::new();
    session.run(
        "for n in {1..65}; do add t $n $n; topicfs backup d b; done; holds 1 63 b/run-63 t; topicfs verify b",
    );
    let corrupt =
        "cp -r b c; printf X | dd of=$(ls -S c/data/*64/t-0/* | sed -n 1p) bs=1 seek=100 conv=notrunc";
    session.says(0, &format!("{corrupt}; holds 1 65 c/history t"), "its copy in run 63 is used");
    session.run("topicfs backup d b --keep 0s --grace 0s; holds 1 65 b t; topicfs verify b");
    assert_eq!(session.run("find b -name '*.log'").lines().count(), 2);
}
