//! `topicfs copy` and `append` into brokers that don't recognise a repeated batch, and that lose connections while they store one.

use std::time::Duration;

use tempfile::TempDir;

use crate::common::fixtures::copy_into;
use crate::common::model::Numbers;
use crate::common::script::{bash, made_by, sh};
use crate::common::simulated::{FIRST_TIME, SimulatedCluster, Stage};
use crate::common::size::scaled;

const NOT_LEADER: i16 = 6;
const INVALID_REQUEST: i16 = 42;

/// A directory with the topic `t`, and a cluster in which that topic is empty.
struct Transfer {
    directory: TempDir,
    cluster: SimulatedCluster,
    /// The values of each partition of the source are the numbers from 1 to this one.
    records: usize,
}

impl Transfer {
    fn new(partitions: usize, records: usize) -> Self {
        Self::with_time(partitions, records, FIRST_TIME)
    }

    fn with_time(partitions: usize, records: usize, time: i64) -> Self {
        let directory = made_by(&format!(
            r#"mkdir data
            seq -f '{{"timestamp":{time},"value":"%g"}}' {records} | topicfs append --create data t/0/append.jsonl"#
        ));
        let partition = |number| directory.path().join(format!("data/t-{number}"));
        (1..partitions).for_each(|number| copy_into(&partition(0), &partition(number)));
        Self { directory, cluster: SimulatedCluster::start(partitions, 0), records }
    }

    fn interrupt(&self, request: usize, stage: Stage) {
        self.cluster.with(|state| state.writes.interruptions.insert(request, stage));
    }

    /// Copies in batches of about twenty records. Returns the messages.
    #[track_caller]
    fn ends_with(&self, status: i32, flags: &str) -> String {
        let options = "-o max.message.bytes=300,cache_dir=$PWD/cache";
        let script = format!("topicfs copy {options} {flags} data t {}", self.cluster.spec());
        let (code, _, said) = bash(self.directory.path(), &script);
        assert_eq!(code, status, "{said}");
        said
    }

    /// Kills a copy while the broker holds its first batch back.
    fn kill_at(&self, stage: Stage) {
        self.interrupt(0, stage);
        // Otherwise the copy might send the batch again before it is killed.
        self.cluster.with(|state| state.writes.hides_unreplicated_end = Some(NOT_LEADER));
        let script = format!("exec topicfs copy -o cache_dir=$PWD/cache data t {}", self.cluster.spec());
        let mut copy = sh(self.directory.path(), &script).spawn().unwrap();
        while !self.cluster.with(|state| state.writes.interruptions.is_empty()) {
            assert_eq!(copy.try_wait().unwrap(), None);
            std::thread::sleep(Duration::from_millis(10));
        }
        copy.kill().unwrap();
        copy.wait().unwrap();
        self.cluster.with(|state| state.writes.hides_unreplicated_end = None);
    }

    #[track_caller]
    fn assert_exact(&self) {
        let expected: Vec<_> = (1..=self.records).map(|number| number.to_string()).collect();
        self.cluster.with(|state| {
            assert!(state.writes.interruptions.is_empty(), "the copy has ended before an interruption");
            for log in &state.logs {
                let values =
                    log.records().map(|record| String::from_utf8_lossy(record.value.as_ref().unwrap()));
                assert_eq!(values.collect::<Vec<_>>(), expected);
            }
        });
    }
}

#[test]
fn no_record_is_lost_or_doubled_wherever_a_batch_is_when_its_connection_ends() {
    let check = |seed| {
        let mut numbers = Numbers::new(seed);
        let transfer = Transfer::new(1 + numbers.below(5), 300);
        for _ in 0..2 {
            let stages = [Stage::Queued, Stage::Unreplicated(1 + numbers.below(4))];
            transfer.interrupt(numbers.below(10), stages[numbers.below(2)]);
        }
        let said = transfer.ends_with(0, "");
        assert!(!said.contains("twice"), "{said}");
        transfer.assert_exact();
    };
    // A copy spends most of this time waiting.
    std::thread::scope(|scope| {
        for seed in 0..scaled(24) {
            let thread = std::thread::Builder::new().name(format!("seed {seed}"));
            thread.spawn_scoped(scope, move || check(seed)).unwrap();
        }
    });
}

#[test]
#[ignore = "a long load"]
fn a_thousand_partitions_wait_together() {
    let transfer = Transfer::new(1000, 3);
    transfer.interrupt(0, Stage::Unreplicated(2));
    transfer.ends_with(0, "");
    transfer.assert_exact();
    let traffic = transfer.cluster.take_traffic();
    assert!(traffic.requests < 200, "{traffic:?}");
}

#[test]
fn a_copy_sends_nothing_while_a_batch_stays_unreplicated_and_can_be_resumed_later() {
    let transfer = Transfer::new(1, 100);
    transfer.interrupt(0, Stage::Unreplicated(usize::MAX));
    let said = transfer.ends_with(2, "-o cluster_timeout=3s");
    assert!(said.contains("t/0: the records from offset 0 on have not reached all replicas"), "{said}");
    transfer.cluster.with(|state| state.release_held_batch(0));
    transfer.ends_with(0, "--resume");
    transfer.assert_exact();
}

#[test]
fn a_batch_that_arrives_too_late_is_reported() {
    for (records, place) in [(100, "between those of the copy"), (3, "after the copy, from offset 3 on")] {
        let transfer = Transfer::new(1, records);
        transfer.interrupt(0, Stage::Overtaken);
        let said = transfer.ends_with(1, "");
        assert!(said.contains(place) && said.contains("a delayed batch twice"), "{said}");
    }
}

#[test]
fn a_batch_that_may_arrive_after_the_copy_is_announced_and_then_found_by_resuming() {
    let transfer = Transfer::new(1, 3);
    transfer.interrupt(0, Stage::Stuck);
    let said = transfer.ends_with(0, "");
    assert!(said.contains("may still be under way"), "{said}");
    transfer.assert_exact();
    transfer.cluster.with(|state| state.release_held_batch(0));
    let said = transfer.ends_with(2, "--resume");
    assert!(said.contains("t/0: the record at offset 3"), "{said}");
}

#[test]
fn no_way_of_going_on_after_a_kill_doubles_a_batch_in_silence() {
    let recent = jiff::Timestamp::now().as_millisecond();
    // A new producer id doubles recent records too. `--to 0` sends nothing, so it settles nothing.
    let ways: [(i64, &[&str]); 5] = [
        (FIRST_TIME, &["--resume"]),
        (FIRST_TIME, &["--resume --to 0", "--resume"]),
        (recent, &[""]),
        (recent, &["--to 0", "--resume"]),
        (recent, &["--resume $(rm -r state)"]),
    ];
    let check = |time, runs: &[&str], (stage, status, message)| {
        let transfer = Transfer::with_time(1, 3, time);
        transfer.kill_at(stage);
        let (last, earlier) = runs.split_last().unwrap();
        earlier.iter().for_each(|flags| drop(transfer.ends_with(0, flags)));
        let said = transfer.ends_with(status, last);
        assert!(said.contains(message), "{runs:?}, {stage:?}: {said}");
    };
    std::thread::scope(|scope| {
        for (time, runs) in ways {
            for outcome in
                [(Stage::Overtaken, 1, "a delayed batch twice"), (Stage::Stuck, 0, "may still be under way")]
            {
                scope.spawn(move || check(time, runs, outcome));
            }
        }
    });
}

#[test]
fn a_service_that_hides_unreplicated_records_is_resumed_with_a_warning() {
    let transfer = Transfer::new(1, 100);
    transfer.cluster.with(|state| state.writes.hides_unreplicated_end = Some(INVALID_REQUEST));
    transfer.ends_with(0, "--to 50");
    let said = transfer.ends_with(0, "--resume");
    assert!(said.contains("not known whether t has records that are not replicated"), "{said}");
    transfer.assert_exact();
}

#[test]
fn a_copy_whose_requests_were_all_answered_is_resumed_without_a_warning() {
    let transfer = Transfer::new(1, 100);
    for flags in ["--to 50", "--resume"] {
        let said = transfer.ends_with(0, flags);
        assert!(!said.contains("under way"), "{said}");
    }
    transfer.assert_exact();
}

#[test]
fn append_warns_of_old_records_that_it_may_have_doubled() {
    let append = |target, stage, flags| {
        let transfer = Transfer::new(1, 3);
        transfer.interrupt(0, stage);
        let cluster = transfer.cluster.spec();
        let script = format!(
            "topicfs cat data t/0/log.jsonl | topicfs append -o cache_dir=$PWD/cache {flags} {cluster} {target}"
        );
        let (code, _, said) = bash(transfer.directory.path(), &script);
        assert_eq!(code, 0, "{said}");
        said
    };
    for target in ["t/0/append.jsonl", "t/append.jsonl"] {
        for (stage, offset) in [(Stage::Unreplicated(1), 3), (Stage::Overtaken, 0), (Stage::Stuck, 0)] {
            let said = append(target, stage, "");
            let warning = format!("t/0: the batch at offset {offset} was sent again");
            assert!(said.contains(&warning), "{target}, {stage:?}: {said}");
        }
        let said = append(target, Stage::Unreplicated(1), "--timestamp now");
        assert!(!said.contains("sent again"), "{target}: {said}");
    }
}
