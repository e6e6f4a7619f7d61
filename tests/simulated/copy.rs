//! `topicfs copy` and `append` into brokers that don't recognise a repeated batch, and that lose connections while they store one.

use tempfile::TempDir;

use crate::common::fixtures::copy_into;
use crate::common::model::Numbers;
use crate::common::script::{bash, made_by};
use crate::common::simulated::{FIRST_TIME, SimulatedCluster, Stage};
use crate::common::size::scaled;

/// A directory with the topic `t`, and a cluster in which that topic is empty.
struct Transfer {
    directory: TempDir,
    cluster: SimulatedCluster,
    /// The values of each partition of the source are the numbers from 1 to this one.
    records: usize,
}

impl Transfer {
    fn new(partitions: usize, records: usize) -> Self {
        let directory = made_by(&format!(
            r#"mkdir data
            seq -f '{{"timestamp":{FIRST_TIME},"value":"%g"}}' {records} | topicfs append --create data t/0/append.jsonl"#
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
    for (records, place) in [(100, "between those of the copy"), (3, "behind the copy, from offset 3 on")] {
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
fn a_copy_whose_requests_were_all_answered_is_resumed_without_a_warning() {
    let transfer = Transfer::new(1, 100);
    for flags in ["--resume --to 50", "--resume"] {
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
