//! `topicfs grep` of a cluster: its results, and what it costs the brokers and the cache.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;

use super::costs::{run_cheaply, size};
use crate::common::mounted::wait_until;
use crate::common::process::Run;
use crate::common::script::{bash, sh};
use crate::common::simulated::{SimulatedCluster, record};

fn grep(cluster: &SimulatedCluster, arguments: &str) -> String {
    format!("topicfs grep -o cache_dir=$PWD/cache {arguments} {}", cluster.spec())
}

/// Adds batches of ten records and about 10 KB.
fn fill(cluster: &SimulatedCluster, partition: usize, batches: i64) {
    for number in 0..batches {
        let records = (number * 10..number * 10 + 10).map(|offset| record(partition, offset, 1000));
        cluster.with(|state| state.logs[partition].append(records.collect()));
    }
}

fn cached_bytes(directory: &Path) -> usize {
    bash(directory, "find cache -name '*.cached' -exec cat {} + | wc -c").1.trim().parse().unwrap()
}

#[test]
#[ignore = "reads hundreds of partitions"]
fn a_thousand_partitions_share_their_fetches_and_a_repetition_downloads_nothing() {
    let (cluster, directory) = (SimulatedCluster::start(1000, 0), tempfile::tempdir().unwrap());
    // The long partition must not keep the small fetches that it gets beside the others.
    (0..1000).for_each(|partition| fill(&cluster, partition, if partition == 7 { 2000 } else { 1 }));
    let script =
        grep(&cluster, r"-o cache=on -c '^\d+ \d*7 '") + " | cut -d: -f2 | sort -n | uniq -c | tr -s ' '";
    let (output, traffic) = run_cheaply(&cluster, directory.path(), &script);
    assert_eq!(output, " 999 1\n 1 2000\n");
    assert!(traffic.batch_bytes <= size(&cluster) * 5 / 4, "{traffic:?}");
    let (again, traffic) = run_cheaply(&cluster, directory.path(), &script);
    assert_eq!((again, traffic.batch_bytes), (output, 0));
}

#[test]
fn threads_that_share_the_answers_of_one_partition_give_each_record_once_and_in_order() {
    let (cluster, directory) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    fill(&cluster, 0, 2001);
    for (pattern, step) in [("x", 1), ("'0 x'", 10)] {
        let script = grep(&cluster, &format!("--format tsv {pattern}")) + " | cut -f1";
        let expected: String = (0..20_010).step_by(step).map(|offset| format!("{offset}\n")).collect();
        assert!(run_cheaply(&cluster, directory.path(), &script).0 == expected, "{pattern}");
    }
}

#[test]
fn a_search_fills_only_its_share_of_the_cache() {
    let (cluster, directory) = (SimulatedCluster::start(2, 0), tempfile::tempdir().unwrap());
    fill(&cluster, 0, 300);
    fill(&cluster, 1, 2000);
    let cat = format!(
        "topicfs cat -o cache=on,cache_dir=$PWD/cache,unpack_limit=12M {} t/0/log | wc -l",
        cluster.spec()
    );
    run_cheaply(&cluster, directory.path(), &cat);
    let before = cached_bytes(directory.path());
    for _ in 0..3 {
        assert_eq!(
            bash(directory.path(), &(grep(&cluster, "-o cache=on,unpack_limit=12M -c x") + " t/1")).1,
            "t/1:20000\n"
        );
    }
    assert!((before + 1..=before + (3 << 20)).contains(&cached_bytes(directory.path())));
    assert_eq!(run_cheaply(&cluster, directory.path(), &cat).1.batch_bytes, 0);
}

#[test]
fn the_newest_hit_and_that_of_a_key_need_a_small_part_of_the_log() {
    let (cluster, directory) = (SimulatedCluster::start(40, 0), tempfile::tempdir().unwrap());
    (0..40).for_each(|partition| fill(&cluster, partition, 60));
    let (output, traffic) = run_cheaply(
        &cluster,
        directory.path(),
        &grep(&cluster, "--newest-first -m 1 '^(3 100|21 570|30 569) '"),
    );
    assert!(output.starts_with("t/21/by-offset/570:") && output.lines().count() == 1, "{output}");
    assert!(traffic.batch_bytes <= size(&cluster) / 3, "{traffic:?}");
    // Java's producer puts this key into partition 20 of 40, since its hash is that of Kafka's own test.
    cluster.with(|state| state.logs[20].append(vec![record(20, 600, 0).with_key("21")]));
    let (_, traffic) = run_cheaply(&cluster, directory.path(), &grep(&cluster, "-q --key 21 ''"));
    assert!(traffic.batch_bytes <= size(&cluster) / 10, "{traffic:?}");
}

#[test]
fn retention_and_an_outage_during_a_search_are_named() {
    for is_outage in [false, true] {
        let (cluster, directory) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
        fill(&cluster, 0, 2000);
        let script = format!("exec {} 2> said", grep(&cluster, "-o cluster_timeout=1s x"));
        let mut search = sh(directory.path(), &script).stdout(Stdio::piped()).start();
        let mut lines = BufReader::new(search.stdout.take().unwrap()).lines().map(Result::unwrap);
        lines.next();
        cluster.with(
            |state| if is_outage { state.is_silent = true } else { state.logs[0].delete_before(19_000) },
        );
        let (count, code) = (1 + lines.count(), search.end().code());
        let said = std::fs::read_to_string(directory.path().join("said")).unwrap();
        let expected = match is_outage {
            true => format!("t/0: not searched from offset {count}: "),
            false => format!("t/0: retention has deleted the offsets {}..19000 before", count - 1000),
        };
        assert!(code == Some(2) && said.contains(&expected), "{expected}: {said}");
    }
}

#[test]
fn a_search_that_follows_outlasts_an_election_and_fails_at_a_truncation() {
    let (cluster, directory) = (SimulatedCluster::start(3, 0), tempfile::tempdir().unwrap());
    let mut expected = cluster.fill(0, 0..5, 0);
    let script = format!("exec {} > hits 2> said", grep(&cluster, "--follow --format tsv '^[02] '"));
    let mut search = sh(directory.path(), &script).start();
    let read = |name| std::fs::read_to_string(directory.path().join(name)).unwrap_or_default();
    for (partition, offsets) in [(2, 0..3), (0, 5..9), (2, 3..4), (0, 9..9)] {
        wait_until("the hits are printed", || search.has_ended() || read("hits") == expected);
        cluster.with(|state| state.logs[partition].elect(offsets.start as usize % 3));
        expected += &cluster.fill(partition, offsets, 0);
    }
    assert_eq!((read("hits"), read("said")), (expected, String::new()));
    cluster.with(|state| state.logs[0].elect_uncleanly(1, 2));
    wait_until("the loss is named", || {
        search.has_ended() || read("said").contains("t/0: not searched from offset 9")
    });
    assert!(!search.has_ended(), "{}", read("said"));
}
