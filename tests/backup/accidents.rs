//! A run notices the saved records that its source has lost, and never takes retention for a loss.

use serde_json::{Value, json};

use super::Session;
use super::law::session_of;
use super::runs::{DELETE, listed};
use crate::common::model::Numbers;
use crate::common::shown::ShownRecord;
use crate::common::simulated::{Log, SimulatedCluster};
use crate::common::size::scaled;

/// `t/0` comes back empty, as after the loss of its only disk.
pub(super) const EMPTY: &str =
    "rm -f d/t-0/0* d/*checkpoint d/t-0/*checkpoint; touch d/t-0/00000000000000000000.log";
const KEEP_NONE: &str = "--keep 0s --grace 0s";
const HOUR_MS: i64 = 3_600_000;
const RETENTION_BYTES: usize = 20_000;

fn losses_of_run(session: &Session, words: &str) -> Value {
    serde_json::from_str::<Value>(&session.run(&format!("topicfs backup --json {words}"))).unwrap()["source_losses"].take()
}

/// Appends ten batches, whose times are out of order. The first `expired` ones are older than a day.
fn append_aged(log: &mut Log, expired: usize, numbers: &mut Numbers) {
    let now = jiff::Timestamp::now().as_millisecond();
    for batch in 0..10 {
        let hours = numbers.below(20) as i64 + if batch < expired { 25 } else { 0 };
        let record = |offset| ShownRecord::new(offset, now - hours * HOUR_MS, numbers.bytes(1000));
        log.append((log.end..log.end + 3).map(record).collect());
    }
}

fn check_deletion(seed: u64) {
    let cluster = SimulatedCluster::start(8, seed);
    let session = session_of(&cluster);
    let mut numbers = Numbers::new(seed);
    let [by_time, by_size, is_hidden] = [seed % 5 < 2, seed % 5 == 1 || seed % 5 == 2, seed % 5 == 3];
    let expired: [usize; 8] = std::array::from_fn(|_| numbers.below(11));
    cluster.with(|state| {
        if !is_hidden {
            state.configs = vec![
                ("cleanup.policy", "delete".to_owned()),
                ("retention.ms", if by_time { 24 * HOUR_MS } else { -1 }.to_string()),
                ("retention.bytes", if by_size { RETENTION_BYTES as i64 } else { -1 }.to_string()),
            ];
        }
        state.logs.iter_mut().zip(expired).for_each(|(log, expired)| append_aged(log, expired, &mut numbers));
    });
    let bytes = [4000, 7000, 100_000][numbers.below(3)];
    let words = format!("-o segment.bytes={bytes} $S b");
    assert_eq!(losses_of_run(&session, &words), json!([]));
    let mut expected = serde_json::Map::new();
    cluster.with(|state| {
        for (partition, log) in state.logs.iter_mut().enumerate() {
            let last_expired = 3 * expired[partition];
            let start = [last_expired, numbers.below(31)][numbers.below(2)];
            log.delete_before(start as i64);
            let is_explained =
                by_time && start <= last_expired || by_size && log.size() >= RETENTION_BYTES * 9 / 10;
            if start > 0 && !is_explained && !is_hidden {
                expected.insert(partition.to_string(), json!({"start": 0, "end": start}));
            }
        }
    });
    let losses = losses_of_run(&session, &format!("{words} {}", ["", "--anew"][numbers.below(2)]));
    assert_eq!(losses[0]["partitions"].as_object().cloned().unwrap_or_default(), expected, "seed {seed}");
    assert_eq!(losses_of_run(&session, &words), json!([]));
    assert_eq!(listed(&session, "source_losses"), [json!([]), losses, json!([])]);
    losses_of_run(&session, &format!("{words} {KEEP_NONE}"));
    assert_eq!(listed(&session, "source_losses"), [json!([])], "deleted records leave with their runs");
}

#[test]
fn a_deletion_is_a_loss_exactly_if_the_known_retention_does_not_explain_it() {
    (0..scaled(20)).for_each(check_deletion);
}

#[test]
fn a_truncated_log_stays_until_it_is_forgotten() {
    let session = Session::new();
    session.run(&format!("add t/0 1 5; add t/1 7 9; topicfs backup d b; {EMPTY}; add t/0 11 11"));
    let run = format!("topicfs backup d b --anew {KEEP_NONE}");
    session.says(0, &format!("{run} --forget t"), "t/0 was truncated or replaced after run 1");
    session.says(0, &run, "the truncated logs of t stay beyond --keep");
    let loss = json!({"topic": "t", "kind": "truncation", "last_run": 1, "noticed_by": 2, "partitions": {"0": null}});
    assert_eq!(listed(&session, "source_losses"), [json!([loss])]);
    for words in ["backup --list b", "diff --ignore-offsets b d"] {
        session.says(0, &format!("topicfs {words}"), "SOURCE b/run-1");
    }
    session.says(0, "topicfs grep 11 b/history", "use b/run-1 as SOURCE");
    session.says(0, "topicfs verify b; holds 1 5 b/run-1 t; test ! -e b/data/*1/t-1", "run 1 was removed");
    session.run(&format!("{run} --forget t; test ! -e b/data/*1; holds 11 11 b t/0"));
    assert_eq!(listed(&session, "source_losses"), [json!([])]);
}

#[test]
fn a_topic_is_gone_until_it_is_created_again_and_then_a_loss() {
    let session = Session::new();
    session.run(&format!(
        "add t 1 5; add u 1 1; topicfs backup d b; {DELETE}; topicfs backup d b; topicfs backup d b"
    ));
    assert_eq!(listed(&session, "gone_topics"), [json!([]), json!(["t"]), json!([])]);
    assert_eq!(listed(&session, "source_losses"), [json!([]), json!([]), json!([])]);
    session.run("add t 7 7");
    let loss = json!([{"topic": "t", "kind": "recreation", "last_run": 1, "noticed_by": 4, "partitions": {"0": null}}]);
    assert_eq!(losses_of_run(&session, "d b"), loss);
    assert_eq!(losses_of_run(&session, "d b --anew"), json!([]));
    assert_eq!(listed(&session, "source_losses")[3], loss);
    session.says(0, "topicfs backup --list b", "t was created again after run 1");
    // Earlier releases would take the document for corrupt.
    session.run("! grep -r recreation b");
    session.run("topicfs backup d b --forget t");
    assert!(listed(&session, "source_losses").iter().all(|losses| *losses == json!([])));
}

/// The backup is the archive of such a log, and its history would drop all of it.
#[test]
fn a_log_whose_records_have_all_expired_can_still_be_lost() {
    let session = Session::new();
    session.run(&format!(
        "add t 1 5; add u 1 1; topicfs backup d b; expire 5; topicfs backup d b; {DELETE}; add t 7 7"
    ));
    assert_eq!(losses_of_run(&session, "d b")[0]["kind"], "recreation");
    for loses_disk in [false, true] {
        let cluster = SimulatedCluster::start(1, 0);
        let session = session_of(&cluster);
        cluster.fill(0, 0..9, 0);
        session.run("topicfs backup $S b");
        cluster.with(|state| state.logs[0].start = 9);
        session.run("topicfs backup $S b");
        // A new leader may have deleted less.
        cluster.with(|state| {
            state.logs[0].start = 0;
            if loses_disk { state.logs[0].lose_disk() } else { state.logs[0].elect(1) }
        });
        cluster.fill(0, if loses_disk { 0..12 } else { 9..12 }, 0);
        assert_eq!(losses_of_run(&session, "$S b")[0]["kind"].as_str(), loses_disk.then_some("truncation"));
    }
}

#[test]
fn a_start_that_moves_back_is_no_loss() {
    let session = Session::new();
    session.run("add t 1 9; expire 5; topicfs backup d b; expire 2");
    assert_eq!(losses_of_run(&session, "d b"), json!([]));
    session.run("holds 3 9 b t");
}

#[test]
fn a_log_that_has_grown_again_is_a_loss_even_if_nothing_is_left_to_compare() {
    let session = Session::new();
    session.run(&format!(
        "add t 1 9; expire 5; topicfs backup d b; {EMPTY}; log=d/t-0/00000000000000000000.log
        add t 11 12; cp $log first; add t 13 20; size=$(stat -c %s $log); add t 21 22
        tail -c +$((size + 1)) $log | cat first - > compacted; rm d/t-0/0*; mv compacted $log"
    ));
    assert_eq!(losses_of_run(&session, "d b")[0]["kind"], "truncation");
}

#[test]
fn routine_deletions_do_not_fill_the_list() {
    let cluster = SimulatedCluster::start(1, 0);
    let session = session_of(&cluster);
    cluster.fill(0, 0..9, 0);
    cluster.with(|state| {
        state.configs = vec![("retention.ms", "-1".to_owned()), ("retention.bytes", "-1".to_owned())];
    });
    for start in 0..8 {
        cluster.with(|state| state.logs[0].delete_before(start));
        session.run("topicfs backup $S b");
    }
    let counts = Vec::from_iter(
        listed(&session, "source_losses").iter().map(|losses| losses.as_array().unwrap().len()),
    );
    assert_eq!(counts, [0, 0, 0, 1, 1, 1, 1, 1]);
}
