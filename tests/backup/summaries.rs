//! Summaries only save time: readers get the same without them, and a later run makes a damaged one again.

use super::Session;
use super::law::{change, session_of};
use crate::common::model::Numbers;
use crate::common::process::Run;
use crate::common::simulated::SimulatedCluster;
use crate::common::size::{scaled, some_of};

const UNUSABLE: &str = "a summary can't be used";

/// Compares the status, the output and the messages of a command on the backup `b` with those on a copy without summaries.
#[track_caller]
pub(super) fn assert_same_without_summaries(session: &Session, command: &str) {
    session.run("rm -rf bare; mkdir bare; cp -rl b bare; rm -f bare/b/data/*/summar*");
    let [with, without] = [".", "bare"].map(|directory| {
        let (status, output, said) = session.command(&format!("cd {directory}; {command}")).outcome();
        (
            status,
            output,
            Vec::from_iter(said.lines().filter(|line| !line.contains(UNUSABLE)).map(without_time)),
        )
    });
    assert_eq!(with, without, "{command}");
}

/// A line of the log begins with its time.
fn without_time(line: &str) -> String {
    line.split_once(" WARN ").map_or(line, |(_, text)| text).to_owned()
}

/// Partitions expire, are truncated and are compacted, while `--keep` and `--prune` move the first run.
fn check_partitions(seed: u64) {
    let cluster = SimulatedCluster::start(3, seed);
    let session = session_of(&cluster);
    let mut numbers = Numbers::new(seed);
    let keep = ["", "--keep 9h --grace 0s", "--keep 20h --grace 2h"][seed as usize % 3];
    for hour in 1..=36 {
        cluster.with(|state| {
            for _ in 0..numbers.below(3) * numbers.below(12) {
                let partition = numbers.below(3);
                change(&mut state.logs[partition], partition == 2, &mut numbers);
            }
        });
        session.run(&format!("at +{hour} topicfs backup -o segment.bytes=300 $S b {keep} || test $? = 1"));
        if hour > 8 && numbers.below(12) == 0 {
            session.run(&format!("at +{hour} topicfs backup --prune --execute --keep 5h --grace 0s b"));
        }
        if hour > 8 && hour % 4 == 0 {
            let command =
                format!("topicfs cat -o cache=off b/history 't/*/log.jsonl' # seed {seed}, run {hour}");
            assert_same_without_summaries(&session, &command);
        }
    }
    session.says(
        0,
        &format!("ls b/data/*/summary.*; topicfs verify b # seed {seed}"),
        " 0 problems, 0 notes",
    );
}

#[test]
fn the_history_of_a_partition_is_the_same_without_them() {
    (0..scaled(9).max(2)).for_each(check_partitions);
}

/// Topics are deleted, hidden for a while, created again and left out.
fn check_topics(seed: u64) {
    let session = Session::new();
    let mut numbers = Numbers::new(seed);
    session.run("add stays 0 0; mkdir away");
    for hour in 1..=30 {
        let topic = ["a", "b-1", "c"][numbers.below(3)];
        let step = match numbers.below(6) {
            0 => format!("rm -rf d/{topic}-0 away/{topic}-0"),
            1 | 2 => format!("mv d/{topic}-0 away || mv away/{topic}-0 d || true"),
            _ => format!("test -e away/{topic}-0 || add {topic} {hour}0 {hour}2"),
        };
        let flags = [String::new(), format!("--exclude {topic}"), format!("--forget {topic}")]
            [numbers.below(9).saturating_sub(6)]
        .clone();
        session.run(&format!(
            "{step}; rm -f d/*-checkpoint; at +{hour} topicfs backup d b --keep 11h --grace 0s {flags} # seed {seed}"
        ));
        if hour > 10 && hour % 2 == 0 {
            let command = format!(
                "topicfs cat -o cache=off b/history '*/0/log'; topicfs cat -o cache=off b/history {topic} # seed {seed}, run {hour}"
            );
            assert_same_without_summaries(&session, &command);
        }
    }
}

#[test]
fn the_history_of_topics_that_come_and_go_is_the_same_without_them() {
    (0..scaled(6)).for_each(check_topics);
}

/// `t` gets the numbers up to `runs`, one in each run. The many segments of `wide` make the inventories large.
fn take_runs(session: &Session, runs: usize) {
    session.run(&format!(
        "add wide 1 1; mkdir d/wide-{{1..399}}; tee d/wide-{{1..399}}/00000000000000000000.log < d/wide-0/*.log > /dev/null
        for n in $(seq {runs}); do add t $n $n; topicfs backup d $B >/dev/null 2>&1; done"
    ));
}

#[test]
fn a_damaged_one_costs_no_record_and_is_made_again() {
    let session = Session::new();
    take_runs(&session, 12);
    session.run("mv b whole");
    let files =
        session.run(r#"cd whole; ls data/*12/summaries.*; zstd -dc data/*12/summaries.* | jq -r '.[].path'"#);
    let faults = ["rm $f", "truncate -s 9 $f", "printf x | dd of=$f bs=1 seek=20 conv=notrunc"];
    for (file, fault) in some_of(files.lines().flat_map(|file| faults.map(|fault| (file, fault)))) {
        session.run(&format!("rm -rf b; cp -r whole b; f=b/{file}; {fault}"));
        for source in ["b", "b/history"] {
            session.says(0, &format!("holds 1 12 {source} t"), UNUSABLE);
        }
        session.says(0, "topicfs verify b", file);
        session.says(0, "topicfs backup d b", file);
        session.says(0, "topicfs verify b", " 0 problems, 0 notes");
        assert_eq!(session.run("holds 1 12 b t 2>&1; holds 1 12 b/history t 2>&1"), "");
    }
}

#[test]
fn a_backup_of_the_first_version_gains_them() {
    let session = super::format::first_version();
    let read = "topicfs cat -o cache=off b/history '*/*/log.jsonl'";
    let before = session.run(read);
    session.run("for n in 1 2 3 4 5; do topicfs backup $S/groups/data b; done; ls b/data/*8/summary.*");
    assert!(!before.is_empty() && session.run(read) == before);
    assert_same_without_summaries(&session, read);
}

#[test]
#[ignore = "needs an S3 server"]
fn a_topic_costs_few_requests_however_many_runs_and_other_topics_there_are() {
    const RUNS: usize = 60;
    let Some(session) = Session::with_bucket() else { return };
    let front = &session.store.as_ref().unwrap().front;
    take_runs(&session, RUNS);
    let cost = |command: &str, expected: &str| {
        front.take_requests();
        assert_eq!(session.run(&format!("topicfs {command} -o cache=off")), expected);
        let (segments, others): (Vec<_>, Vec<_>) =
            front.take_requests().into_iter().partition(|(line, _)| line.contains(".log "));
        assert!(
            others.len() < 20 && others.iter().all(|(line, _)| !line.contains("inventory")),
            "{others:?}"
        );
        assert!(segments.len() < 12, "{segments:?}");
    };
    for source in ["$B", "$B/history"] {
        cost(&format!("tail -n 1 {source} t"), &format!("{RUNS}\n"));
        let time = session.run("topicfs cat d t/0/by-offset/49.jsonl | jq .timestamp");
        let time = jiff::Timestamp::from_millisecond(time.trim().parse().unwrap()).unwrap();
        cost(&format!("head -n 1 --from {time} {source} t"), "50\n");
    }
}
