//! `--resume` adds each new record once: from later runs or the running source, with or without its state.

use std::collections::BTreeMap;

use kafka_protocol::records::Compression;

use super::Session;
use super::law::{session_of, table, visible};
use super::restore::PROPERTIES;
use crate::common::batches::Plan;
use crate::common::kafka::{Broker, Kafka};
use crate::common::model::Numbers;
use crate::common::mounted::{has, wait_until};
use crate::common::shown::ShownRecord;
use crate::common::simulated::{FIRST_TIME, Log, SimulatedCluster};
use crate::common::size::scaled;

const RESTORE: &str = "topicfs restore --resume --rename t=$T --no-groups";

fn start(boot: &str, topic: &str) -> (SimulatedCluster, Session) {
    let cluster = SimulatedCluster::start(1, 0);
    let session = session_of(&cluster).with("K", format!("kafka://{boot}")).with("T", topic);
    (cluster, session)
}

/// The value of each record is its old offset.
fn record(offset: i64, key: usize) -> ShownRecord {
    ShownRecord::new(offset, FIRST_TIME + offset / 3, offset.to_string()).with_key(key.to_string())
}

/// Returns the new offsets and the old ones, as kcat reads them.
fn restored(session: &Session) -> Vec<(i64, i64)> {
    let lines = session.run(r"kcat -qeC -X fetch.wait.max.ms=10 -b ${K#kafka://} -t $T -f '%o %s\n'");
    lines
        .lines()
        .filter_map(|line| line.split_once(' '))
        .map(|(new, old)| (new.parse().unwrap(), old.parse().unwrap()))
        .collect()
}

fn values(session: &Session) -> Vec<i64> {
    restored(session).into_iter().map(|(_, old)| old).collect()
}

fn change(log: &mut Log, is_compacted: bool, numbers: &mut Numbers) {
    if !is_compacted {
        log.delete_before(log.start + numbers.below((log.end - log.start) as usize + 1) as i64);
    }
    (0..8 + numbers.below(8)).for_each(|_| log.append(vec![record(log.end, numbers.below(6))]));
    let below = log.end - 1 - numbers.below(20) as i64;
    let cleaned: Vec<_> = log.records().filter(|record| record.offset < below).cloned().collect();
    log.compact(|record| is_compacted && record.offset < below && !table(&cleaned).contains(&record));
}

/// The source deletes or compacts. The destination's cleaner works for a third of the seeds.
fn check_random(boot: &str, seed: u64) {
    let (cluster, session) = start(boot, &format!("random-{seed}"));
    let mut numbers = Numbers::new(seed);
    let is_cleaned = seed % 3 == 2;
    let options =
        if is_cleaned { "-o cleanup.policy=compact,segment.ms=1,min.cleanable.dirty.ratio=0" } else { "" };
    let mut seen = BTreeMap::new();
    for attempt in 0..5 {
        cluster.with(|state| {
            change(&mut state.logs[0], !seed.is_multiple_of(3), &mut numbers);
            seen.extend(visible(&state.logs[0]).into_iter().map(|record| (record.offset, record)));
        });
        let forgotten = ["", "state"][numbers.below(2)];
        let source = ["b", "b", "$S"][numbers.below(3)];
        session.run(&format!("rm -rf {forgotten}; topicfs backup $S b; {RESTORE} {source} $K {options} --execute --offsets-file map # seed {seed}"));
        let expected: Vec<_> = (0..).zip(seen.keys().copied()).collect();
        if is_cleaned && attempt == 3 {
            wait_until("the cleaner has worked", || restored(&session).len() < seen.len());
        }
        let got = restored(&session);
        let is_thinned = got.iter().all(|pair| expected.contains(pair)) && got.last() == expected.last();
        assert!(got == expected || is_cleaned && is_thinned, "seed {seed}: {got:?} {expected:?}");
        let mapped = session.run("awk -F, 'NR > 1 { for (n = 0; n < $5; n++) print $4 + n, $3 + n }' map");
        assert!(
            mapped.lines().all(|line| expected.iter().any(|(new, old)| line == format!("{new} {old}"))),
            "seed {seed}: {mapped}"
        );
    }
}

/// A transaction is open in the first run, and committed in the second.
fn check_transaction(boot: &str, forgotten: &str, later_records: i64) {
    let (cluster, session) = start(boot, &format!("open-{forgotten}-{later_records}"));
    let restore = format!("rm -rf {forgotten}; topicfs backup $S b; {RESTORE} b $K");
    cluster.with(|state| {
        let log = &mut state.logs[0];
        log.append(vec![record(0, 0)]);
        log.append_batch(Plan {
            producer: 1,
            is_transactional: true,
            ..Plan::of(vec![record(1, 0)], Compression::None)
        });
        (0..later_records).for_each(|_| log.append(vec![record(log.end, 0)]));
    });
    session.says(0, "topicfs backup $S b", "transactions were active, and the run has no consistent cut");
    session.says(0, &format!("{restore} --execute; {restore} --execute"), "is open in the source");
    cluster.with(|state| state.logs[0].append_batch(Plan::marker(2 + later_records, 1, true)));
    if later_records > 0 {
        session.says(2, &restore, "transaction");
        if forgotten.is_empty() {
            cluster.with(|state| state.logs[0].delete_before(2));
            session.says(0, &restore, "the transaction that was left out at offset 1");
        }
        return;
    }
    session.run(&format!("{restore} --execute"));
    assert_eq!(values(&session), [0, 1]);
}

fn check_losses(kafka: &mut Kafka, boot: &str, forgotten: &str) {
    let topic = format!("losses-{forgotten}");
    let (cluster, session) = start(boot, &topic);
    let restore = format!("rm -rf {forgotten}; {RESTORE} $S $K");
    let add = |start| {
        cluster.with(|state| {
            let log = &mut state.logs[0];
            (0..5).for_each(|_| log.append(vec![record(log.end, 0)]));
            log.delete_before(start);
        });
    };
    add(0);
    session.run(&format!("{restore} --execute"));
    kafka.run(&["delete-records", boot, &topic, "3"]);
    add(1);
    session.says(0, &format!("{restore} -o retention.bytes=1000000"), "has deleted records already");
    session.run(&format!("{restore} --execute"));
    add(12);
    // Without the state, nothing shows that the destination's records are the source's.
    session.says(if forgotten.is_empty() { 1 } else { 2 }, &restore, "deleted");
    let restore = format!("{restore} --allow-expired=$T");
    ["", "--execute"].iter().for_each(|flag| session.says(1, &format!("{restore} {flag}"), "deleted"));
    assert_eq!(values(&session), Vec::from_iter((3..10).chain(12..15)));
    session.says(2, &format!("echo 99 | topicfs append $K $T; {restore}"), "other producers have written");
}

#[test]
#[ignore = "needs a JVM"]
fn each_record_arrives_once_although_both_sides_clean_their_logs() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat")) else { return };
    let broker = Broker::with(&mut kafka, &format!("{PROPERTIES}log.cleaner.backoff.ms=200\n"));
    broker.start(&mut kafka);
    let boot = &broker.boot;
    // An attempt without a state mostly waits for the destination to come to rest.
    std::thread::scope(|scope| {
        for first in 0..3 {
            scope.spawn(move || (first..scaled(18)).step_by(3).for_each(|seed| check_random(boot, seed)));
        }
        for forgotten in ["", "state"] {
            (0..2).for_each(|later_records| check_transaction(boot, forgotten, later_records));
            check_losses(&mut kafka, boot, forgotten);
        }
    });
    broker.stop(&mut kafka);
}
