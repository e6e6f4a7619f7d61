//! Single faults of a cluster, each with the result that a reader must get.

use std::time::Duration;

use topicfs::internals::opened::options::{CacheOptions, Options};

use super::{open, text};
use crate::common::clock::outlast;
use crate::common::shown::{self, ReadError, ShownRecord};
use crate::common::simulated::{Damage, Fault, SimulatedCluster, record};

#[test]
fn a_batch_that_was_damaged_on_its_way_is_fetched_again_and_not_cached() {
    for damage in [Damage::UnderChecksum, Damage::Length, Damage::BaseOffset] {
        for seed in 0..6 {
            let (cluster, cache) = (SimulatedCluster::start(1, seed), tempfile::tempdir().unwrap());
            let expected = cluster.fill(0, 0..5, 10);
            cluster.with(|state| state.faults.push(Fault::Damage(damage)));
            for process in ["first", "second"] {
                let fs = open(&cluster, cache.path());
                assert_eq!(text(&fs, "t/0/log.tsv"), expected, "{damage:?}, seed {seed}, {process} process");
                assert_eq!(text(&fs, "t/0/problems"), "", "{damage:?}, seed {seed}, {process} process");
            }
            assert_eq!(cluster.with(|state| state.faults.clone()), [], "the broker has sent the damage");
        }
    }
}

#[test]
fn a_log_that_ends_in_offsets_without_a_batch_can_be_read() {
    let (cluster, cache) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    let expected = cluster.fill(0, 0..3, 10);
    cluster.fill(0, 3..5, 10);
    cluster.with(|state| state.logs[0].compact(|record| record.offset >= 3));
    let fs = open(&cluster, cache.path());
    for name in ["log.tsv", "tail-3.tsv", "by-offset/0...tsv"] {
        assert_eq!(text(&fs, &format!("t/0/{name}")), expected, "{name}");
    }
    assert_eq!(text(&fs, "t/0/offsets/latest"), "5\n");
    let more = cluster.fill(0, 5..7, 10);
    assert_eq!(text(&open(&cluster, cache.path()), "t/0/log.tsv"), expected + &more);
}

#[test]
fn a_reader_that_begins_behind_the_last_batch_gets_no_error() {
    // With 0, compaction leaves no batch at all.
    for kept in [0, 3] {
        let (cluster, cache) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
        cluster.fill(0, 0..50, 10);
        cluster.with(|state| state.logs[0].compact(|record| record.offset >= kept));
        assert_eq!(text(&open(&cluster, cache.path()), "t/0/by-offset/40...tsv"), "");
    }
}

#[test]
#[ignore = "waits for a time limit"]
fn empty_answers_skip_no_records_that_a_search_by_time_cannot_find() {
    let (cluster, cache) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    // The first record has the largest timestamp.
    let first = ShownRecord { timestamp: record(0, 1000, 0).timestamp, ..record(0, 0, 10) };
    cluster.with(|state| state.logs[0].append(vec![first]));
    let expected = cluster.fill(0, 1..5, 10);
    cluster.with(|state| state.faults = vec![Fault::EmptyAnswer; 10_000]);
    let (cache_dir, cluster_timeout) = (Some(cache.path().to_owned()), Some(Duration::from_secs(6)));
    let fs = shown::open(
        &cluster.spec(),
        Options {
            cache: CacheOptions { directory: cache_dir, ..CacheOptions::default() },
            cluster_timeout,
            ..Options::default()
        },
    );
    let path = "t/0/by-offset/1...tsv";
    let read = || shown::try_read(&fs, path);
    let error = read().unwrap_err().to_string();
    assert!(error.contains("the broker has records, but doesn't send them"), "{error}");
    cluster.with(|state| state.faults.clear());
    crate::common::mounted::wait_until("the broker is asked again", || read().is_ok());
    assert_eq!(text(&fs, path), expected);
}

#[test]
fn empty_answers_are_not_the_end_of_a_log() {
    let (cluster, cache) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    let expected = cluster.fill(0, 0..5, 10);
    cluster.with(|state| state.faults = vec![Fault::EmptyAnswer; 3]);
    assert_eq!(text(&open(&cluster, cache.path()), "t/0/log.tsv"), expected);
}

#[test]
fn empty_answers_skip_no_records_while_a_producer_writes() {
    // The pauses between this many answers are long enough for a log to seem to end without batches.
    const EMPTY: usize = 10;
    let (cluster, cache) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    let expected = cluster.fill(0, 0..5, 10);
    cluster.with(|state| state.faults = vec![Fault::EmptyAnswer; EMPTY]);
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| text(&open(&cluster, cache.path()), "t/0/log.tsv"));
        crate::common::mounted::wait_until("two empty answers", || {
            cluster.with(|state| state.faults.len() <= EMPTY - 2)
        });
        let more = cluster.fill(0, 5..7, 10);
        let read = reader.join().unwrap();
        assert!(read == expected || read == expected + &more, "{read}");
    });
}

#[test]
fn a_reader_of_all_partitions_waits_for_silent_brokers_only_once() {
    const PARTITIONS: usize = 30;
    const LIMIT: Duration = Duration::from_secs(1);
    let cluster = SimulatedCluster::start(PARTITIONS, 0);
    for partition in 0..PARTITIONS {
        cluster.fill(partition, 0..3, 10);
    }
    let fs = shown::open(&cluster.spec(), Options { cluster_timeout: Some(LIMIT), ..Options::default() });
    // With old offsets and records to fall back on, a reader could wait for each partition and go on to the next.
    assert_eq!(text(&fs, "t/all/tail-1.txt").lines().count(), 1);
    cluster.with(|state| state.is_silent = true);
    // A partition's end is kept for up to a second.
    outlast(Duration::from_secs(1));
    cluster.take_traffic();
    match shown::try_read(&fs, "t/all/tail-1.txt") {
        Err(ReadError::Fs(error)) => assert_eq!(error.errno(), libc::ETIMEDOUT, "{error}"),
        other => panic!("{other:?}"),
    }
    // A reader that waits for each partition sends at least one request for each.
    let traffic = cluster.take_traffic();
    assert!(traffic.requests < PARTITIONS, "{traffic:?}");
}
