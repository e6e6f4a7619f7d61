//! A newly opened file has all that a consumer could fetch a tenth of a second earlier, or it fails.

use std::time::Duration;

use super::{PROMISED_AGE, in_transaction, open, printed_offsets, run_in};
use crate::common::batches::Plan;
use crate::common::clock::outlast;
use crate::common::mounted::Mounted;
use crate::common::process::Run;
use crate::common::script::{bash, sh};
use crate::common::shown::{offsets, read_offsets};
use crate::common::simulated::{Log, SimulatedCluster, record};

/// A mount would otherwise trust an end for ten times as long.
const ROUND_TRIP: Duration = Duration::from_millis(80);
/// Outlasts the second for which listings trust an end.
const LISTED_AGE: Duration = Duration::from_millis(1500);

fn append_keyed(cluster: &SimulatedCluster, offset: i64) {
    cluster.with(|state| state.logs[0].append(vec![record(0, offset, 0).with_key("k")]));
}

#[test]
fn each_kind_of_file_ends_with_the_newest_record() {
    let cluster = SimulatedCluster::start(1, 0);
    append_keyed(&cluster, 0);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    cluster.with(|state| state.round_trip = ROUND_TRIP);
    let readers = [
        "cat $M/t/0/log.jsonl",
        "cat $M/t/0@committed/log.jsonl",
        "tail -n 1 $M/t/0/log.jsonl",
        "cat $M/t/0/tail.jsonl",
        "cat $M/t/0/tail-1.jsonl",
        "cat $M/t/0/head-100.jsonl",
        "cat $M/t/0/by-offset/0...jsonl",
        "cat $M/t/0/by-offset/0..100.jsonl",
        "cat $M/t/0/by-time/2023-11-14.jsonl",
        "cat $M/t/0/by-key/k.jsonl",
        "cat $M/t/0/table.jsonl",
        "cat $M/t/all/log.jsonl",
        "cat $M/t/all/tail-1.jsonl",
    ];
    for (reader, newest) in readers.into_iter().zip(1..) {
        assert_eq!(printed_offsets(&mounted, reader).last(), Some(&(newest - 1)), "{reader}");
        append_keyed(&cluster, newest);
        outlast(PROMISED_AGE);
        assert_eq!(printed_offsets(&mounted, reader).last(), Some(&newest), "{reader}");
    }
}

#[test]
fn an_open_file_keeps_no_record_from_the_next_reader() {
    let cluster = SimulatedCluster::start(1, 0);
    append_keyed(&cluster, 0);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    cluster.with(|state| state.round_trip = ROUND_TRIP);
    for (path, newest) in
        ["t/0/log.jsonl", "t/0/tail.jsonl", "t/all/log.jsonl", "t/all/tail.jsonl"].into_iter().zip(1..)
    {
        let mut other = std::fs::File::open(mounted.path(path)).unwrap();
        assert_eq!(offsets(std::io::read_to_string(&mut other).unwrap()).last(), Some(&(newest - 1)));
        append_keyed(&cluster, newest);
        outlast(PROMISED_AGE);
        assert_eq!(printed_offsets(&mounted, &format!("cat $M/{path}")).last(), Some(&newest), "{path}");
    }
}

#[test]
fn one_program_asks_for_the_ends_of_many_partitions_together() {
    const PARTITIONS: usize = 200;
    let cluster = SimulatedCluster::start(PARTITIONS, 0);
    let expected: String = (0..PARTITIONS).map(|partition| cluster.fill(partition, 0..1, 0)).collect();
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    cluster.with(|state| state.round_trip = ROUND_TRIP / 2);
    let script = format!("cat $M/t/{{0..{}}}/log.tsv", PARTITIONS - 1);
    assert!(run_in(&mounted, &script).1 == expected);
    cluster.take_traffic();
    let begun = std::time::Instant::now();
    assert!(run_in(&mounted, &script).1 == expected);
    let (traffic, seconds) = (cluster.take_traffic(), begun.elapsed().as_secs() as usize);
    assert!(traffic.requests < PARTITIONS / 2 && traffic.batch_bytes == 0, "{traffic:?}");
    // One probe a second asks whether the topic may still be read. A file that stays open for 100 ms adds a fetch that waits.
    assert!(traffic.probes <= 1 + seconds, "{traffic:?} in {seconds} s");
}

#[test]
fn a_new_reader_of_cached_records_takes_one_request() {
    const READERS: usize = 10;
    let cluster = SimulatedCluster::start(1, 0);
    cluster.fill(0, 0..10, 0);
    // An answer then lasts for a second.
    cluster.with(|state| state.round_trip = ROUND_TRIP * 2);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let requests_of = |path: &str| {
        printed_offsets(&mounted, &format!("cat $M/t/0/{path}"));
        cluster.take_traffic();
        let script = format!("for reader in $(seq {READERS}); do sleep 0.1; cat $M/t/0/{path}; done");
        printed_offsets(&mounted, &script);
        cluster.take_traffic()
    };
    // Each reader asks with one fetch whether the topic may still be read. Its answer has the end, so a log needs no more than a range.
    for path in ["log.jsonl", "by-offset/2..4.jsonl"] {
        let traffic = requests_of(path);
        assert!(traffic.requests - traffic.fetches < READERS, "{path}: {traffic:?}");
        assert!(traffic.requests < 2 * READERS && traffic.batch_bytes == 0, "{path}: {traffic:?}");
    }
}

#[test]
fn no_old_end_is_shown_during_an_outage() {
    let cluster = SimulatedCluster::start(1, 0);
    cluster.fill(0, 0..5, 0);
    cluster.with(|state| {
        state.logs[0].append_batch(in_transaction(record(0, 5, 0)));
        state.logs[0].open_from = Some(5);
    });
    let Some(mounted) = Mounted::with(cluster.spec(), "cluster_timeout=1s") else { return };
    assert_eq!(
        printed_offsets(&mounted, "cat $M/t/0@uncommitted/log.jsonl $M/t/0@committed/tail-2.jsonl"),
        [0, 1, 2, 3, 4, 5, 3, 4]
    );
    cluster.with(|state| {
        state.logs[0].append_batch(Plan::marker(6, 7, true));
        (state.logs[0].open_from, state.is_silent) = (None, true);
    });
    outlast(LISTED_AGE);
    for path in [
        "0@committed/tail-2.jsonl",
        "0@committed/log.jsonl",
        "all@committed/tail-2.jsonl",
        "0/by-offset/3..100.jsonl",
    ] {
        let (code, output, said) = run_in(&mounted, &format!("cat $M/t/{path}"));
        assert!(code == 1 && output.is_empty() && said.contains("timed out"), "{path}: {output}{said}");
    }
    for path in ["0/tail-2", "0/by-offset/3..100.jsonl"] {
        let (code, _, said) = run_in(&mounted, &format!("wc -c $M/t/{path}"));
        assert!(code == 1 && said.contains("timed out"), "{path}: {said}");
    }
    assert_eq!(
        printed_offsets(&mounted, "cat $M/t/0/head-2.jsonl $M/t/0/by-offset/2..4.jsonl"),
        [0, 1, 2, 3]
    );
}

/// The look-up meets the outage, and the opening meets its end.
#[test]
#[ignore = "waits for a broker's silence"]
fn a_range_is_not_cut_at_the_end_from_before_an_outage() {
    let cluster = SimulatedCluster::start(1, 0);
    cluster.fill(0, 0..5, 0);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    assert_eq!(printed_offsets(&mounted, "cat $M/t/0/log.jsonl").len(), 5);
    cluster.fill(0, 5..10, 0);
    cluster.with(|state| state.round_trip = Duration::from_secs(7));
    outlast(LISTED_AGE);
    let directory = tempfile::tempdir().unwrap();
    let script = format!("cat {} > out", mounted.path("t/0/by-offset/3..8.jsonl").display());
    let mut reader = sh(directory.path(), &script).start();
    outlast(Duration::from_secs(1));
    cluster.with(|state| state.round_trip = Duration::ZERO);
    assert!(reader.end().success(), "{}", mounted.log());
    assert_eq!(offsets(std::fs::read(directory.path().join("out")).unwrap()), [3, 4, 5, 6, 7]);
}

/// Each answer of a broker may move the end, also between the steps of one look-up.
#[test]
fn the_last_records_are_counted_from_one_end() {
    let cluster = SimulatedCluster::start(2, 0);
    cluster.fill(0, 0..10, 0);
    cluster.fill(1, 0..10, 0);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let files = [("0/tail-1", 1), ("0/tail-3", 3), ("all/tail-1", 1), ("all/tail-3", 3)];
    for ((path, count), end) in files.into_iter().zip((10..).step_by(20)) {
        cluster.fill(0, end..end + 10, 0);
        cluster.fill(1, end..end + 20, 0);
        // The records arrive with the first fetch, which is after the question about the end.
        let grow = move |logs: &mut [Log]| {
            (end + 10..end + 20).for_each(|at| logs[0].append(vec![record(0, at, 0)]));
        };
        cluster.with(|state| state.change_at_fetch = Some(Box::new(grow)));
        outlast(PROMISED_AGE);
        assert_eq!(printed_offsets(&mounted, &format!("cat $M/t/{path}.jsonl")).len(), count, "{path}");
    }
}

#[test]
fn the_last_records_of_a_topic_include_a_partition_that_grows_meanwhile() {
    let cluster = SimulatedCluster::start(2, 0);
    cluster.fill(0, 0..10, 0);
    cluster.fill(1, 0..20, 0);
    let grow = |logs: &mut [Log]| (20..30).for_each(|at| logs[1].append(vec![record(1, at, 0)]));
    cluster.with(|state| state.change_at_fetch = Some(Box::new(grow)));
    let cache = tempfile::tempdir().unwrap();
    let last = read_offsets(&open(&cluster, cache.path()), "t/all/tail-2.jsonl");
    assert!(last == [18, 19] || last == [28, 29], "{last:?}");
}

/// `tail` gets an inode of its own for a log, and so takes another way through the look-up.
#[test]
fn tail_names_the_outage_as_its_cause() {
    let cluster = SimulatedCluster::start(1, 0);
    cluster.fill(0, 0..5, 0);
    let Some(mounted) = Mounted::with(cluster.spec(), "cluster_timeout=1s") else { return };
    assert_eq!(run_in(&mounted, "test -e $M/t/0/log").0, 0);
    cluster.with(|state| state.is_silent = true);
    outlast(LISTED_AGE);
    for _ in 0..2 {
        let (code, _, said) = run_in(&mounted, "tail -n 1 $M/t/0@committed/log");
        assert!(code == 1 && said.contains("timed out"), "{said}");
    }
}

#[test]
fn a_period_has_the_records_that_the_brokers_search_misses() {
    let removals: [fn(&mut Log); 3] = [
        |log| log.delete_before(5),
        |log| log.compact(|record| record.offset < 5),
        |log| log.compact(|record| (1..5).contains(&record.offset)),
    ];
    for (remove, hides_largest_time) in removals.into_iter().flat_map(|one| [(one, false), (one, true)]) {
        let cluster = SimulatedCluster::start(2, 0);
        cluster.fill(0, 0..10, 0);
        cluster.with(|state| {
            remove(&mut state.logs[0]);
            state.configs = vec![("cleanup.policy", "compact".to_owned())];
            state.logs[0].hides_largest_time = hides_largest_time;
            state.logs[0].emptied_until = Some(record(0, 4, 0).timestamp);
        });
        let from = record(0, 3, 0).timestamp;
        for partition in ["0", "all"] {
            let cache = tempfile::tempdir().unwrap();
            let path = format!("t/{partition}/by-time/{from}...jsonl");
            assert_eq!(read_offsets(&open(&cluster, cache.path()), &path), [5, 6, 7, 8, 9], "{path}");
        }
    }
}

#[test]
fn an_empty_period_that_the_broker_does_not_confirm_comes_with_a_warning() {
    for (policy, warnings) in [("compact", 1), ("delete", 0)] {
        let (cluster, directory) = (SimulatedCluster::start(2, 0), tempfile::tempdir().unwrap());
        for partition in 0..2 {
            cluster.fill(partition, 0..10, 0);
        }
        cluster.with(|state| {
            state.configs = vec![("cleanup.policy", policy.to_owned())];
            state.logs.iter_mut().for_each(|log| log.hides_largest_time = true);
        });
        let script = format!("topicfs cat {} t/all/by-time/2099...jsonl", cluster.spec());
        let (code, output, said) = bash(directory.path(), &script);
        assert_eq!((code, output.len()), (0, 0), "{said}");
        assert_eq!(said.matches("no largest timestamp").count(), warnings, "{said}");
    }
}

#[test]
fn readers_stop_failing_at_once_when_the_broker_answers_again() {
    let cluster = SimulatedCluster::start(2, 0);
    cluster.fill(0, 0..5, 0);
    let Some(mounted) = Mounted::with(cluster.spec(), "cluster_timeout=1s") else { return };
    assert_eq!(printed_offsets(&mounted, "cat $M/t/0/log.jsonl").len(), 5);
    cluster.with(|state| state.round_trip = Duration::from_secs(5));
    outlast(LISTED_AGE);
    assert_eq!(run_in(&mounted, "cat $M/t/0/tail-1").0, 1);
    cluster.with(|state| state.round_trip = Duration::ZERO);
    // Only the broker's answer ends the failures, and a reader that fails asks for one.
    let (_, failures, _) = run_in(&mounted, "until cat $M/t/0/tail-1 >/dev/null; do echo; sleep 0.1; done");
    assert!(failures.len() < 15, "{} readers have failed", failures.len());
}

/// The mount still has a fresh answer that says that no record is so new.
#[test]
fn an_empty_period_gets_the_next_record() {
    let cluster = SimulatedCluster::start(1, 0);
    cluster.fill(0, 0..1, 0);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    cluster.with(|state| state.round_trip = ROUND_TRIP);
    for (partition, next) in ["0", "all", "0@committed"].into_iter().zip(1..) {
        let reader = format!("cat $M/t/{partition}/by-time/{}...jsonl", record(0, next, 0).timestamp);
        assert_eq!(printed_offsets(&mounted, &reader), [0; 0], "{reader}");
        cluster.fill(0, next..next + 1, 0);
        outlast(PROMISED_AGE);
        assert_eq!(printed_offsets(&mounted, &reader), [next], "{reader}");
    }
}

/// The range ends below the known end of the log, but not below its known last stable offset.
#[test]
fn a_committed_range_has_a_transaction_that_has_just_ended() {
    let cluster = SimulatedCluster::start(1, 0);
    cluster.fill(0, 0..2, 0);
    cluster.with(|state| {
        state.logs[0].append_batch(in_transaction(record(0, 2, 0)));
        state.logs[0].open_from = Some(2);
        state.round_trip = ROUND_TRIP;
    });
    cluster.fill(0, 3..9, 0);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let reader = "cat $M/t/0@committed/by-offset/1..5.jsonl";
    assert_eq!(printed_offsets(&mounted, reader), [1]);
    cluster.with(|state| {
        state.logs[0].append_batch(Plan::marker(9, 7, true));
        state.logs[0].open_from = None;
    });
    outlast(PROMISED_AGE);
    assert_eq!(printed_offsets(&mounted, reader), [1, 2, 3, 4]);
}
