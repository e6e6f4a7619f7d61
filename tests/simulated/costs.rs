//! What readers cost a cluster: requests, bytes and connections.

use std::path::Path;
use std::time::Instant;

use kafka_protocol::records::Compression;

use super::{open, text};
use crate::common::batches::Plan;
use crate::common::mounted::{Mounted, has, wait_until};
use crate::common::reader::Reader;
use crate::common::script::bash;
use crate::common::simulated::{BROKERS, Log, SimulatedCluster, Traffic, line, record};
use crate::common::size::some_of;

const PARTITIONS: usize = 1000;
const RECORDS: i64 = 3;
const PADDING: usize = 200;

/// The requests for a job, whatever the number of partitions is.
const REQUESTS: usize = 30 * BROKERS;
/// Offsets and metadata expire, so a job may ask for them again while it runs.
const REQUESTS_PER_SECOND: usize = 5 * BROKERS;
/// The bytes that a reader may download beyond twice of what it needs.
const SPARE_BYTES: usize = 256_000;

fn wide_cluster() -> SimulatedCluster {
    let cluster = SimulatedCluster::start(PARTITIONS, 0);
    for partition in 0..PARTITIONS {
        cluster.fill(partition, 0..RECORDS, PADDING);
    }
    cluster
}

pub(super) fn size(cluster: &SimulatedCluster) -> usize {
    cluster.with(|state| state.logs.iter().map(Log::size).sum())
}

/// Runs a script, and checks that it takes few requests. Returns its output and its traffic.
pub(super) fn run_cheaply(cluster: &SimulatedCluster, directory: &Path, script: &str) -> (String, Traffic) {
    cluster.take_traffic();
    let begun = Instant::now();
    let (code, output, errors) = bash(directory, script);
    let (traffic, seconds) = (cluster.take_traffic(), begun.elapsed().as_secs() as usize);
    assert_eq!(code, 0, "{script}: {errors}");
    let limit = (REQUESTS + seconds * REQUESTS_PER_SECOND).min(PARTITIONS / 2);
    assert!(traffic.requests <= limit, "{script}: {traffic:?} in {seconds} s");
    (output, traffic)
}

/// Checks that a script prints so many lines, and downloads each batch about once.
fn check_download(cluster: &SimulatedCluster, directory: &Path, script: &str, lines: usize) {
    let (output, traffic) = run_cheaply(cluster, directory, script);
    assert_eq!(output.lines().count(), lines, "{script}");
    assert!(
        traffic.batch_bytes <= size(cluster) * 5 / 4,
        "{script}: {traffic:?} for {} bytes",
        size(cluster)
    );
}

fn check_command(path: &str, lines: usize) {
    let (cluster, directory) = (wide_cluster(), tempfile::tempdir().unwrap());
    check_download(
        &cluster,
        directory.path(),
        &format!("topicfs cat -o cache_dir=$PWD/cache {} '{path}'", cluster.spec()),
        lines,
    );
}

#[test]
fn merged_partitions_share_their_fetches() {
    check_command("t/all/log", PARTITIONS * RECORDS as usize);
}

#[test]
#[ignore = "reads hundreds of partitions"]
fn the_searches_for_markers_share_their_fetches() {
    const TRANSACTIONS: i64 = 4;
    let (cluster, directory) = (SimulatedCluster::start(PARTITIONS, 0), tempfile::tempdir().unwrap());
    cluster.with(|state| {
        for (partition, log) in state.logs.iter_mut().enumerate() {
            // Each log takes two fetches, and the first one ends within the aborted transaction.
            for number in 0..TRANSACTIONS {
                for _ in 0..4 {
                    let plain = Plan::of(vec![record(partition, log.end, 3000)], Compression::None);
                    log.append_batch(Plan { producer: 7, is_transactional: true, ..plain });
                }
                log.append_batch(Plan::marker(log.end, 7, number != 2));
            }
        }
    });
    let lines = PARTITIONS * 4 * (TRANSACTIONS as usize - 1);
    let cat = format!("topicfs cat --format '%o\\n' {}", cluster.spec());
    for script in [format!("{cat} t"), format!("{cat} --where true t")] {
        check_download(&cluster, directory.path(), &script, lines);
    }
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    check_download(&cluster, mounted.point(), "cut -c 1 t/log", lines);
}

#[test]
fn the_indexes_of_uneven_partitions_share_their_fetches() {
    let (cluster, directory) = (wide_cluster(), tempfile::tempdir().unwrap());
    for partition in (0..PARTITIONS).filter(|partition| partition % 3 > 0) {
        cluster.fill(partition, RECORDS..2 * RECORDS, PADDING);
    }
    let script = format!("! topicfs cat -o cache_dir=$PWD/cache {} t/all/by-key/42", cluster.spec());
    check_download(&cluster, directory.path(), &script, 0);
}

#[test]
#[ignore = "reads hundreds of partitions"]
fn the_partitions_of_a_pattern_share_their_fetches() {
    check_command("t/*/log", PARTITIONS * RECORDS as usize);
}

#[test]
#[ignore = "reads hundreds of partitions"]
fn the_tails_of_all_partitions_share_their_fetches() {
    check_command("t/all/tail-10.txt", 10);
}

#[test]
#[ignore = "reads hundreds of partitions"]
fn a_program_that_reads_one_partition_after_the_other_takes_few_requests() {
    let (cluster, directory) = (wide_cluster(), tempfile::tempdir().unwrap());
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let script = format!("cat {}/t/*/log", mounted.point().display());
    check_download(&cluster, directory.path(), &script, PARTITIONS * RECORDS as usize);
}

#[test]
#[ignore = "reads hundreds of partitions"]
fn tail_of_each_log_takes_few_requests_in_spite_of_markers() {
    let cluster = SimulatedCluster::start(PARTITIONS, 0);
    for (partition, offset) in
        (0..PARTITIONS).flat_map(|partition| (0..10).step_by(2).map(move |offset| (partition, offset)))
    {
        cluster.fill(partition, offset..=offset, PADDING);
        cluster.with(|state| state.logs[partition].append_batch(Plan::marker(offset + 1, 7, true)));
    }
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    check_download(&cluster, mounted.point(), "tail -qn 2 t/*/log", 2 * PARTITIONS);
}

#[test]
fn the_overview_takes_few_requests_and_no_records() {
    let (cluster, directory) = (wide_cluster(), tempfile::tempdir().unwrap());
    let script = format!("topicfs cat -o cache_dir=$PWD/cache {} topics.tsv", cluster.spec());
    let (output, traffic) = run_cheaply(&cluster, directory.path(), &script);
    assert_eq!(output.matches(&format!("\t0\t{RECORDS}\t")).count(), PARTITIONS);
    assert_eq!(traffic.batch_bytes, 0);
}

#[test]
fn the_description_of_a_topic_takes_few_requests_and_no_records() {
    if !has("jq") {
        return;
    }
    let (cluster, directory) = (wide_cluster(), tempfile::tempdir().unwrap());
    let numbers = "jq -c '[.partitions, .records, ([.histogram[].records] | add)]'";
    let script = format!("set -o pipefail; topicfs topics --json {} t | {numbers}", cluster.spec());
    let (output, traffic) = run_cheaply(&cluster, directory.path(), &script);
    assert_eq!((output.as_str(), traffic.batch_bytes), ("[1000,3000,3000]\n", 0));
}

#[test]
fn the_tail_of_a_topic_fetches_only_its_end() {
    let (cluster, directory) = (SimulatedCluster::start(2, 0), tempfile::tempdir().unwrap());
    (0..2).for_each(|partition| drop(cluster.fill(partition, 0..400, 10_000)));
    let script = format!("topicfs tail -3 -o cache_dir=$PWD/cache {} t", cluster.spec());
    let (output, traffic) = run_cheaply(&cluster, directory.path(), &script);
    assert!(output.lines().count() == 3 && traffic.batch_bytes <= SPARE_BYTES, "{traffic:?}");
}

#[test]
#[ignore = "reads hundreds of partitions"]
fn a_walk_takes_few_requests_and_no_records() {
    let (cluster, directory) = (wide_cluster(), tempfile::tempdir().unwrap());
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let script = format!("find {} -name log", mounted.point().display());
    let (output, traffic) = run_cheaply(&cluster, directory.path(), &script);
    assert_eq!((output.lines().count(), traffic.batch_bytes), (PARTITIONS, 0));
}

#[test]
fn followers_share_their_connections_and_requests() {
    let cluster = wide_cluster();
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    // This connects the mount to each broker.
    std::fs::read(mounted.path("topics.tsv")).unwrap();
    cluster.take_traffic();
    let follower = Reader::start(&["cat"], &mounted.path("t/all/follow.tsv"));
    wait_until("the follower waits", || follower.is_waiting());
    let mut expected = String::new();
    // Reads at the same place in several partitions would start a sweep, whose fetches could arrive in the idle time.
    for (partition, count) in [(0, 1), (1, 2), (2, 3), (PARTITIONS - 1, 4)] {
        expected += &cluster.fill(partition, RECORDS..RECORDS + count, PADDING);
        wait_until("the follower prints the record", || follower.has_printed(expected.as_bytes()));
    }
    let traffic = cluster.take_traffic();
    assert!(traffic.new_connections <= 2 * BROKERS, "{traffic:?}");

    let begun = Instant::now();
    let mut requests = 0;
    wait_until("the idle follower has asked each broker several times", || {
        let idle = cluster.take_traffic();
        assert_eq!((idle.new_connections, idle.batch_bytes), (0, 0));
        requests += idle.requests;
        requests >= 4 * BROKERS
    });
    let seconds = begun.elapsed().as_secs_f64();
    assert!(requests as f64 <= seconds * REQUESTS_PER_SECOND as f64, "{requests} requests in {seconds} s");
}

#[test]
fn gaps_in_a_log_cost_nothing() {
    let (cluster, cache) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    let expected = cluster.fill(0, (0..2000).map(|number| number * 10_000), 10);
    assert!(text(&open(&cluster, cache.path()), "t/0/log.tsv") == expected);
    let traffic = cluster.take_traffic();
    assert!(traffic.requests <= 30 && traffic.batch_bytes <= 2 * size(&cluster) + SPARE_BYTES, "{traffic:?}");
}

#[test]
fn one_large_record_is_read_without_the_others() {
    const LARGE: usize = 100_000;
    let cluster = SimulatedCluster::start(1, 0);
    cluster.fill(0, 0..200, LARGE);
    // kcat downloads 1 MiB for a record that has others behind it.
    for (name, offset, needed) in
        [("tail-1", 199, LARGE), ("head-1", 0, 1 << 20), ("by-offset/77", 77, 1 << 20)]
    {
        let cache = tempfile::tempdir().unwrap();
        let read = text(&open(&cluster, cache.path()), &format!("t/0/{name}.tsv"));
        assert!(read == line(&record(0, offset, LARGE)), "{name}");
        let traffic = cluster.take_traffic();
        assert!(traffic.batch_bytes <= 2 * needed + SPARE_BYTES, "{name}: {traffic:?}");
    }
}

#[test]
#[ignore = "reads hundreds of partitions"]
fn filters_tables_and_bookmarks_of_a_thousand_partitions_share_their_requests() {
    let cluster = wide_cluster();
    let directory = tempfile::tempdir().unwrap();
    for (command, path, lines) in [
        ("cat --where '.offset == 0' --bookmark mark", "t", PARTITIONS),
        ("cat --where '.offset == 0' --bookmark mark", "t", 0),
        ("cat --from latest --bookmark other", "t", 0),
        ("tail --where '.offset == 0'", "t", 10),
        ("cat", "t/table", 0),
    ] {
        let script =
            format!("rm -rf cache; topicfs {command} -o cache_dir=$PWD/cache {} {path}", cluster.spec());
        assert_eq!(run_cheaply(&cluster, directory.path(), &script).0.lines().count(), lines, "{script}");
    }
}

#[test]
#[ignore = "reads hundreds of partitions"]
fn types_and_splits_of_a_thousand_partitions_share_their_requests() {
    let cluster = wide_cluster();
    let directory = tempfile::tempdir().unwrap();
    let run = |command: &str, sequel: &str| {
        let script = format!("topicfs {command} -o cache=off {} t > out && {sequel} < out", cluster.spec());
        run_cheaply(&cluster, directory.path(), &script).0
    };
    assert_eq!(run("splits --committed", "wc -l").trim(), PARTITIONS.to_string());
    let as_text = run(r#"cat --format arrow --types '{"key": "text", "value": "text"}'"#, "cksum");
    assert_eq!(run("cat --format arrow --decoded", "cksum"), as_text);
}

/// These partitions are too long for waves, so the source fetches each one while the one before it is printed.
#[test]
#[ignore = "a long load"]
fn long_partitions_of_a_pattern_are_downloaded_once() {
    let (cluster, directory) = (SimulatedCluster::start(12, 0), tempfile::tempdir().unwrap());
    for (partition, batch) in (0..12).flat_map(|partition| (0..60).map(move |batch| (partition, batch))) {
        let records = (0..50).map(|number| record(partition, batch * 50 + number, 700)).collect();
        cluster.with(|state| state.logs[partition].append(records));
    }
    let script = format!("topicfs cat -o cache_dir=$PWD/cache {} 't/*/log'", cluster.spec());
    check_download(&cluster, directory.path(), &script, 12 * 3000);
}

/// Each partition is larger than its first fetch would be if all were read side by side. Together they take several waves.
#[test]
#[ignore = "reads hundreds of partitions"]
fn a_table_and_a_filter_of_one_partition_after_the_other_share_their_requests() {
    let cluster = SimulatedCluster::start(400, 0);
    let directory = tempfile::tempdir().unwrap();
    for (partition, batch) in (0..400).flat_map(|partition| (0..8).map(move |batch| (partition, batch))) {
        let keyed = |number: i64| record(partition, batch * 50 + number, 700).with_key([number as u8]);
        cluster.with(|state| state.logs[partition].append((0..50).map(keyed).collect()));
    }
    for (arguments, lines) in some_of([
        ("t/table", "20000\n"),
        ("--where true t/table", "20000\n"),
        ("--where true 't/*/log'", "160000\n"),
    ]) {
        let script = format!(
            "rm -rf cache; topicfs cat -o cache_dir=$PWD/cache {} {arguments} | wc -l",
            cluster.spec()
        );
        assert_eq!(run_cheaply(&cluster, directory.path(), &script).0, lines);
    }
}
