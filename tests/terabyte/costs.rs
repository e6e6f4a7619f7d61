//! Each command of the README that reads a cluster either costs the same on ten times the records, or shows its progress.

use super::{Running, size_after};
use crate::common::mounted::{Mounted, has, wait_until};
use crate::common::process::Run;
use crate::common::reader::Reader;
use crate::common::script::bash;
use crate::common::simulated::computed::{BATCH_RECORDS, LINE_BYTES, TERABYTE};
use crate::common::simulated::{BROKERS, SimulatedCluster, Traffic};
use crate::common::store::Store;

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
    let readme = concat!(include_str!("../../README.md"), include_str!("../../docs/guide.md"));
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

/// Runs a script in a new mount of so many terabytes.
fn cost_in_mount(terabytes: i64, script: &str) -> Option<Traffic> {
    let cluster = cluster_of(terabytes);
    let mounted = Mounted::new(cluster.spec())?;
    let (status, _, said) = bash(mounted.point(), script);
    assert_eq!((status, &*said), (0, ""), "{script}");
    Some(cluster.take_traffic())
}

#[test]
#[ignore = "mounts ten terabytes"]
fn a_question_in_a_mount_costs_the_same_on_ten_times_the_records() {
    for script in [
        "tail -n 3 t/0/log",
        "jq -c '[.offset, .key]' t/0/tail-2.jsonl",
        "head -n 2 t/by-time/2026-11-28T10.txt",
        "head -n 2 t/0/by-time/2023-11-14T22.txt",
    ] {
        let [Some(small), Some(large)] = [1, 10].map(|terabytes| cost_in_mount(terabytes, script)) else {
            return;
        };
        assert!(small.batch_bytes.max(large.batch_bytes) <= 8 << 20, "{script}: {small:?}, {large:?}");
        assert!(large.requests <= small.requests + SPARE_REQUESTS, "{script}: {small:?}, {large:?}");
    }
}

#[test]
#[ignore = "mounts ten terabytes"]
fn a_look_up_by_key_in_a_mount_shows_the_size_of_its_scan() {
    for terabytes in [1, 10] {
        let cluster = cluster_of(terabytes);
        let Some(mounted) = Mounted::with(cluster.spec(), "max_rate=4M,download_limit=100T") else { return };
        let _waiter = Reader::start(&["cat"], &mounted.path("t/by-key/order-5511.jsonl"));
        let size = (terabytes * TERABYTE) as f64 * LINE_BYTES as f64 / PARTITIONS as f64;
        wait_until("the size of the first partition is shown", || {
            let builds = std::fs::read_to_string(mounted.path(".topicfs/builds")).unwrap();
            let total = builds.split('\t').nth(3).and_then(|bytes| bytes.parse::<f64>().ok());
            total.is_some_and(|total| (0.9..1.1).contains(&(total / size)))
        });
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

#[test]
#[ignore = "needs an S3 server"]
fn the_search_of_a_backups_history_shows_its_size() {
    let Some(store) = Store::start().filter(|_| has("script")) else { return };
    for megabytes in [20, 200] {
        let (cluster, directory) =
            (SimulatedCluster::computed(1, megabytes * 1000), tempfile::tempdir().unwrap());
        let backup = format!("s3://logs/of-{megabytes}");
        store.sh(directory.path(), &format!("topicfs backup {} {backup}", cluster.spec())).succeed();
        let login = store.sh(directory.path(), "env | grep ^AWS_ | xargs").succeed();
        let search =
            format!("{} topicfs cat -o max_rate=2M --key order-4711 {backup}/history t", login.trim());
        let shown = Running::on_terminal(&search).wait_for(" left");
        assert!(
            (0.9..1.1).contains(&(size_after(" of about ", &shown) / (megabytes as f64 * 1e6))),
            "{shown}"
        );
    }
}
