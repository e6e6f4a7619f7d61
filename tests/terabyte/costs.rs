//! Each command of the README that reads a cluster either costs the same on ten times the records, or shows its progress.

use super::{Running, size_after};
use crate::common::mounted::has;
use crate::common::simulated::computed::{BATCH_RECORDS, LINE_BYTES, TERABYTE};
use crate::common::simulated::{BROKERS, SimulatedCluster, Traffic};

const PARTITIONS: usize = 24;
/// Offsets and metadata expire, so a slow run asks for them again.
const SPARE_REQUESTS: usize = 20 * BROKERS;

/// Each of these has a text that it prints when it has its answer.
const LEVEL: [(&str, &str); 6] = [
    ("topicfs topics $k", "done"),
    ("topicfs tail -5 --pretty $k orders", "done"),
    ("topicfs tail -qf --key order-4711 $k orders payments", "-n 10 searches further"),
    ("topicfs cat --from last-1h --where '.value.total? > 100' $k orders", "done"),
    ("topicfs cat -o timezone=local $k orders/by-time/10:00..10:05.jsonl", "done"),
    ("topicfs groups $k --summary", "done"),
];

/// Each of these has a part of its advice, if it gives some.
const SCANS: [(&str, &str); 12] = [
    ("topicfs grep order-5511 $k", "--from"),
    ("topicfs cat $k orders/table.jsonl", "name a partition"),
    ("topicfs head -n 1 --where true $k orders/table.jsonl", "name a partition"),
    ("topicfs cat --bookmark orders.mark $k orders", "--from"),
    ("topicfs cat $k orders/log.csv", "--from"),
    ("topicfs copy --create $k orders saved", ""),
    ("topicfs backup $k snapshots --keep 30d", ""),
    ("topicfs verify $k", ""),
    ("topicfs cat --count $k orders", "--from"),
    ("topicfs cat --key order-4711 $k orders", "key_partitioner"),
    ("topicfs tail -n 1 --key order-4711 $k orders", "key_partitioner"),
    ("topicfs cat $k orders/by-key/order-5511.jsonl", "key_partitioner"),
];

/// These change the cluster, or differ from one above only in their destination or their path.
const OTHERS: [&str; 4] =
    ["topicfs append", "--execute", "topicfs backup $k s3://", "topicfs cat $k orders-dlt"];

fn cluster_of(terabytes: i64) -> SimulatedCluster {
    let records = terabytes * TERABYTE / PARTITIONS as i64 / BATCH_RECORDS * BATCH_RECORDS;
    SimulatedCluster::computed(PARTITIONS, records)
}

fn script(cluster: &SimulatedCluster, command: &str) -> String {
    let of_t = command.replace(" payments", "").replace("$k orders", "$k t");
    of_t.replace("$k", &cluster.spec())
}

#[test]
fn each_command_of_the_readme_that_reads_a_cluster_is_listed() {
    let readme = include_str!("../../README.md");
    let lines =
        Vec::from_iter(readme.lines().filter(|line| line.contains("topicfs ") && line.contains(" $k")));
    assert!(lines.len() >= LEVEL.len());
    for line in lines {
        let mut known = LEVEL.iter().chain(&SCANS).map(|(command, _)| *command).chain(OTHERS);
        assert!(known.any(|command| line.contains(command)), "{line}");
    }
}

#[test]
#[ignore = "reads more than 100 MB"]
fn a_question_costs_the_same_on_ten_times_the_records() {
    for (command, last_words) in LEVEL {
        let cost = |terabytes| -> Traffic {
            let cluster = cluster_of(terabytes);
            let script = script(&cluster, &format!("{command} && echo done"));
            Running::without_terminal(&script).wait_for(last_words);
            cluster.take_traffic()
        };
        let (small, large) = (cost(1), cost(10));
        // How far `tail -f` looks back depends on the machine's speed.
        let most_bytes = if command.contains("-qf") { 100 << 20 } else { 2 << 20 };
        assert!(small.batch_bytes.max(large.batch_bytes) <= most_bytes, "{command}: {small:?}, {large:?}");
        assert!(large.requests <= small.requests + SPARE_REQUESTS, "{command}: {small:?}, {large:?}");
    }
}

fn check_scan(terabytes: i64, command: &str, advice: &str) {
    let cluster = cluster_of(terabytes);
    let script = script(&cluster, &format!("{command} -o max_rate=4M > /dev/null"));
    let mut running = Running::on_terminal(&script);
    let shown = running.wait_for(" left");
    let passes = if command.contains("cat $k orders/table") { 2 } else { 1 };
    let size = (passes * terabytes * TERABYTE) as f64 * LINE_BYTES as f64;
    let total = size_after(" of about ", &shown);
    assert!((0.9..1.1).contains(&(total / size)), "{command}: {shown}");
    if !advice.is_empty() {
        let shown = running.wait_for(advice);
        assert_eq!(shown.matches("this may read about ").count(), 1, "{command}: {shown}");
    }
}

#[test]
#[ignore = "waits for the advice of each command"]
fn a_scan_shows_its_size_and_how_to_narrow_it() {
    if !has("script") {
        return;
    }
    for terabytes in [1, 10] {
        std::thread::scope(|scope| {
            for (command, advice) in SCANS {
                scope.spawn(move || check_scan(terabytes, command, advice));
            }
        });
    }
}
