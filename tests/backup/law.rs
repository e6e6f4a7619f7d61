//! The law of runs: each shows the cluster as it was, whatever has happened before it or happens later.
//!
//! A run may have records that compaction has removed since. But each key must end with the value that it has in the cluster.

use std::collections::BTreeMap;

use kafka_protocol::messages::ApiKey;
use kafka_protocol::records::Compression;

use super::Session;
use crate::common::batches::Plan;
use crate::common::model::Numbers;
use crate::common::process::Run;
use crate::common::shown::ShownRecord;
use crate::common::simulated::{BROKERS, FIRST_TIME, Fault, Log, SimulatedCluster, Traffic};
use crate::common::size::{scaled, some_of};

/// The last one is compacted.
const PARTITIONS: usize = 3;

pub(super) fn session_of(cluster: &SimulatedCluster) -> Session {
    Session::new().with("S", cluster.spec())
}

pub(super) fn visible(log: &Log) -> Vec<ShownRecord> {
    log.records().filter(|record| record.offset >= log.start).cloned().collect()
}

/// Returns the last record of each key that is not deleted.
pub(super) fn table(records: &[ShownRecord]) -> Vec<&ShownRecord> {
    let last: BTreeMap<_, _> = records.iter().map(|record| (&record.key, record)).collect();
    last.into_values().filter(|record| record.value.is_some()).collect()
}

pub(super) fn append(log: &mut Log, numbers: &mut Numbers) {
    let offsets = log.end..=log.end + numbers.below(4) as i64;
    let record = |offset| ShownRecord {
        value: (numbers.below(4) > 0).then(|| numbers.bytes(30)),
        ..ShownRecord::new(offset, FIRST_TIME + numbers.below(1000) as i64, "")
            .with_key(numbers.below(8).to_string())
    };
    log.append(offsets.map(record).collect());
}

pub(super) fn change(log: &mut Log, is_compacted: bool, numbers: &mut Numbers) {
    let ends = log.batch_ends();
    let some_end = ends.get(numbers.below(ends.len().max(1))).copied().unwrap_or(log.end);
    match numbers.below(10) {
        0 => log.elect(numbers.below(BROKERS)),
        1 if !is_compacted => log.elect_uncleanly(numbers.below(BROKERS), some_end),
        2 => log.delete_before((some_end - numbers.below(2) as i64).max(log.start)),
        3 | 4 if is_compacted => {
            // The cleaner never touches the last batch.
            append(log, numbers);
            let cleaned: Vec<_> = log.records().filter(|record| record.offset < some_end).cloned().collect();
            log.compact(|record| record.offset < some_end && !table(&cleaned).contains(&record));
        }
        _ => append(log, numbers),
    }
}

fn check(seed: u64) {
    let cluster = SimulatedCluster::start(PARTITIONS, seed);
    let session = session_of(&cluster);
    let mut numbers = Numbers::new(seed);
    let mut runs: Vec<Vec<Vec<ShownRecord>>> = Vec::new();
    let mut saved_ends = [i64::MAX; PARTITIONS];
    let mut first_kept = 1;
    let mut newest_complete = 0;
    let mut spared = 0;
    for _ in 0..12 {
        cluster.with(|state| {
            for _ in 0..numbers.below(25) {
                let partition = numbers.below(PARTITIONS);
                change(&mut state.logs[partition], partition == PARTITIONS - 1, &mut numbers);
            }
            state.faults = (0..numbers.below(3)).map(|_| Fault::random(&mut numbers)).collect();
            // No command repeats its first contact with a cluster.
            state.faults.retain(|fault| {
                !matches!(fault, Fault::CutConnection(ApiKey::Metadata | ApiKey::ApiVersions))
            });
        });
        let number = runs.len() + 1;
        let kind = numbers.below(8);
        let keep = if kind == 0 { "--keep 0s --grace 0s" } else { "" };
        let (status, _, said) =
            session.command(&format!("topicfs backup -o segment.bytes=400 $S b {keep}")).outcome();
        let is_overtaken =
            cluster.with(|state| state.logs.iter().zip(saved_ends).any(|(log, end)| log.start > end));
        assert!(
            status == 0 || is_overtaken && said.contains("before they were saved"),
            "seed {seed}, run {number}: {said}"
        );
        if kind >= 6 {
            // These files are left if the run dies before its commit.
            session.run(&format!("rm b/runs/{number:08}.json b/data/{number:08}/manifest.json"));
            continue;
        }
        if status == 0 {
            newest_complete = number;
        }
        if kind == 0 {
            first_kept = number;
            spared = newest_complete;
        }
        saved_ends = cluster.with(|state| std::array::from_fn(|partition| state.logs[partition].end));
        runs.push(cluster.with(|state| state.logs.iter().map(visible).collect()));
    }
    for (number, logs) in (1..).zip(&runs).filter(|(number, _)| *number >= first_kept || *number == spared) {
        for (partition, expected) in logs.iter().enumerate() {
            let mut got = session.records(&format!("b/run-{number} t/{partition}/log.jsonl"));
            assert_eq!(table(&got), table(expected), "seed {seed}, run {number}, partition {partition}");
            got.retain(|record| partition < PARTITIONS - 1 || expected.contains(record));
            assert_eq!(got, *expected, "seed {seed}, run {number}, partition {partition}");
        }
    }
    session.says(0, &format!("topicfs verify b # seed {seed}"), "0 problems, 0 notes");
}

#[test]
fn each_run_shows_the_cluster_as_it_was() {
    (0..scaled(20)).for_each(check);
}

#[test]
fn a_gap_from_retention_fails_one_run_and_stays_known() {
    let cluster = SimulatedCluster::start(1, 0);
    let session = session_of(&cluster);
    cluster.fill(0, 0..5, 0);
    session.says(0, "topicfs backup $S b", "the user lacks the ACL DESCRIBE_CONFIGS");
    cluster.fill(0, 5..8, 0);
    let rest = cluster.fill(0, 8..10, 0);
    cluster.with(|state| state.logs[0].elect(1));
    cluster.with(|state| state.logs[0].delete_before(8));
    session.says(1, "topicfs backup $S b --keep 0s --grace 0s", "retention has deleted the offsets 5..8");
    assert_eq!(session.records("b/run-1 t/0/log.jsonl").len(), 5);
    assert_eq!(session.run("topicfs backup $S b >&2; topicfs cat b t/0/log.tsv"), rest);
    session.says(0, "topicfs copy --create b t c", "the offsets 5..8 before any run saved them");
}

#[test]
fn a_transaction_gets_its_outcome_from_a_later_run() {
    let cluster = SimulatedCluster::start(1, 0);
    let session = session_of(&cluster);
    let batch = |offset, value: &str| Plan {
        producer: 7,
        is_transactional: true,
        ..Plan::of(vec![ShownRecord::new(offset, FIRST_TIME, value)], Compression::None)
    };
    for (plan, committed) in [
        (batch(0, "aborted"), ""),
        (Plan::marker(1, 7, false), ""),
        (batch(2, "committed"), ""),
        (Plan::marker(3, 7, true), "committed\n"),
    ] {
        cluster.with(|state| state.logs[0].append_batch(plan));
        assert_eq!(
            session.run("topicfs backup $S b >&2; topicfs cat -o isolation=read_committed b t"),
            committed
        );
    }
    let (_, output, said) =
        session.command("rm b/data/*2/t-0/*; topicfs cat -o isolation=read_committed b t").outcome();
    assert!(!output.contains("aborted") && said.contains("missing"), "{output}{said}");
}

#[test]
#[ignore = "reads hundreds of partitions"]
fn a_run_fetches_only_new_records_and_its_partitions_share_their_requests() {
    const WIDE: usize = 1000;
    let cluster = SimulatedCluster::start(WIDE, 0);
    let session = session_of(&cluster);
    let size = || cluster.with(|state| state.logs.iter().map(Log::size).sum::<usize>());
    for offsets in [0..20, 20..20, 20..24] {
        let before = size();
        (0..WIDE).for_each(|partition| _ = cluster.fill(partition, offsets.clone(), 50));
        session.run("topicfs backup -o cache_dir=$PWD/cache $S b");
        let traffic = cluster.take_traffic();
        assert!(
            traffic.requests < WIDE / 4 && traffic.batch_bytes <= (size() - before) * 3 / 2,
            "{offsets:?}: {traffic:?}"
        );
    }
    assert_eq!(session.run("find . -path './cache/*' -type f -size +0"), "");
    assert_eq!(session.run("topicfs cat b 't/*/log'").lines().count(), WIDE * 24);
}

#[test]
fn a_run_that_retention_overtakes_keeps_what_it_has_fetched_and_names_the_rest() {
    let cluster = SimulatedCluster::start(1, 0);
    let session = session_of(&cluster);
    cluster.fill(0, 0..400, 100_000);
    cluster.with(|state| state.fetch_max_bytes = 1 << 20);
    cluster
        .with(|state| state.retention = Some((Traffic { batch_bytes: 20 << 20, ..Traffic::default() }, 390)));
    let (status, _, said) = session.command("topicfs backup $S b").outcome();
    let offsets = |source| -> Vec<i64> {
        let lines = session.run(&format!("topicfs cat {source} t/0@salvaged/log | cut -d' ' -f2"));
        lines.lines().map(|line| line.parse().unwrap()).collect()
    };
    let saved = offsets("b");
    let lost = saved.len() as i64 - 10;
    assert!(
        status == 1 && lost > 0 && said.contains(&format!("the offsets {lost}..390 before")),
        "{lost}: {said}"
    );
    assert_eq!(saved, Vec::from_iter((0..lost).chain(390..400)));
    session.says(1, "topicfs cat -o on_damage=error b t", "the backup lacks records");
    session.run("topicfs backup $S b");
    assert_eq!(session.records("b t/0/log.jsonl").len(), 10);
    assert_eq!(offsets("b/history"), saved);
}

#[test]
fn retention_before_any_request_is_a_fault_only_for_records_that_no_run_has() {
    for (start, flags) in some_of(
        [5, 7, 10, 3].into_iter().flat_map(|start| ["", "--anew", "--keep 0s"].map(|flags| (start, flags))),
    ) {
        for requests in 1.. {
            let cluster = SimulatedCluster::start(1, 0);
            let session = session_of(&cluster);
            cluster.fill(0, 0..5, 0);
            session.run("topicfs backup $S b");
            cluster.fill(0, 5..10, 0);
            cluster.take_traffic();
            cluster.with(|state| state.retention = Some((Traffic { requests, ..Traffic::default() }, start)));
            let (status, _, said) = session.command(&format!("topicfs backup $S b {flags}")).outcome();
            let context = format!("{start} {flags} at request {requests}: {said}");
            let offsets: Vec<_> =
                session.records("b t/0/log.jsonl").iter().map(|record| record.offset).collect();
            let first = offsets.first().copied().unwrap_or(10);
            assert!(
                [0, start].contains(&first) && offsets == Vec::from_iter(first..10),
                "{offsets:?}, {context}"
            );
            assert_eq!(status, i32::from(first > 5), "{context}");
            assert_eq!(said.contains(&format!("the offsets 5..{start} before")), first > 5, "{context}");
            if cluster.with(|state| state.retention.is_some()) {
                break;
            }
        }
    }
}

#[test]
fn a_handover_hides_no_new_group_although_the_topic_of_offsets_is_hidden() {
    for (missing_listings, status, text) in [(4, 0, r#""groups":1,"#), (usize::MAX, 1, "has no coordinator")]
    {
        let cluster = SimulatedCluster::start(1, 0);
        cluster.with(|state| state.handover = Some(missing_listings));
        session_of(&cluster).says(status, "topicfs backup --json $S b", text);
    }
}
