//! A long read of a near cluster skips the cache, and still fetches each batch once.

use std::fs;

use kafka_protocol::records::Compression;
use tempfile::TempDir;

use crate::common::batches::Plan;
use crate::common::model;
use crate::common::mounted::wait_until;
use crate::common::simulated::{SimulatedCluster, record};
use crate::questions::quiet;

const TOPIC_BYTES: usize = 96_000_000;
const VALUE_BYTES: usize = 8000;

/// Each partition is one long transaction, whose marker a committed reader has to find first. The file `expected` has the values.
fn long_topic(partitions: usize) -> (SimulatedCluster, TempDir) {
    let cluster = SimulatedCluster::start(partitions, 0);
    let end = (TOPIC_BYTES / VALUE_BYTES / partitions) as i64;
    let mut records = Vec::new();
    cluster.with(|state| {
        for offset in 0..end {
            for (partition, log) in state.logs.iter_mut().enumerate() {
                let record = record(partition, offset, VALUE_BYTES);
                log.append_batch(Plan {
                    producer: 7,
                    is_transactional: true,
                    ..Plan::of(vec![record.clone()], Compression::None)
                });
                records.push(record);
            }
        }
        state.logs.iter_mut().for_each(|log| log.append_batch(Plan::marker(end, 7, true)));
    });
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("expected"), model::text(&records)).unwrap();
    (cluster, directory)
}

fn check(partitions: usize, commands: &[&str]) {
    let (cluster, directory) = long_topic(partitions);
    let cat = format!("rm -rf cache; topicfs cat -o cache=on,cache_dir=$PWD/cache {}", cluster.spec());
    for arguments in commands {
        // A crowded machine can make the cluster seem far away.
        wait_until(arguments, || {
            let read = format!("{cat} -o isolation=read_uncommitted {arguments} | cmp - expected");
            let cached = quiet(&directory, &format!("{read}; du -sb cache | cut -f 1"));
            let traffic = cluster.take_traffic();
            assert!(traffic.batch_bytes < TOPIC_BYTES * 21 / 20, "{arguments}: {traffic:?}");
            cached.trim().parse::<usize>().unwrap() < TOPIC_BYTES / 2
        });
    }
    // These readers come back to their batches.
    for (arguments, copies) in
        [("t t", 2), ("t/log '*/log.txt'", 2), ("t --committed", 1), ("t --from 0 --committed", 1)]
    {
        quiet(&directory, &format!("{cat} {arguments} | cmp - <(cat {})", "expected ".repeat(copies)));
        let traffic = cluster.take_traffic();
        assert!(traffic.batch_bytes < TOPIC_BYTES * 21 / 20, "{arguments}: {traffic:?}");
    }
    for arguments in commands.iter().chain(&["t --committed", "t --from 0 --committed"]) {
        quiet(&directory, &format!("{cat} -o cache=sizes {arguments} | cmp - expected"));
        let traffic = cluster.take_traffic();
        assert!(traffic.batch_bytes < TOPIC_BYTES * 21 / 20, "cache=sizes, {arguments}: {traffic:?}");
    }
}

#[test]
#[ignore = "a long load"]
fn one_partition_is_fetched_once() {
    check(1, &["t", "t/0/log", "t --from 0"]);
}

#[test]
#[ignore = "a long load"]
fn merged_partitions_are_fetched_once() {
    check(24, &["t", "t --where true"]);
}
