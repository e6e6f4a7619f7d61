//! A mount outlasts many fetches, slow answers and outages.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;

use kafka_protocol::messages::ApiKey;

use crate::common::model::Numbers;
use crate::common::mounted::{Mounted, delete_cache, wait_until};
use crate::common::reader::Reader;
use crate::common::script::bash;
use crate::common::simulated::computed::{BATCH_RECORDS, LINE_BYTES};
use crate::common::simulated::{Fault, SimulatedCluster};
use crate::common::size::{scaled, some_of};

/// Each fetch brings one record. There are far more than a mount lists at a time.
fn cluster_of_many_runs() -> (SimulatedCluster, String) {
    let cluster = SimulatedCluster::start(1, 0);
    cluster.with(|state| state.fetch_max_bytes = 1);
    let lines = cluster.fill(0, 0..150, 100);
    (cluster, lines)
}

#[test]
#[ignore = "a long load"]
fn a_fetch_leaves_little_memory_behind() {
    let fetches = scaled(5000_i64);
    let cluster = SimulatedCluster::computed(1, fetches * BATCH_RECORDS);
    cluster.with(|state| state.fetch_max_bytes = 1);
    let len = (fetches * BATCH_RECORDS) as usize * LINE_BYTES;
    for file in ["t/0/log", "t/all/log"] {
        let Some(mounted) = Mounted::new(cluster.spec()) else { return };
        assert_eq!(bash(mounted.point(), &format!("cat {file} | wc -c")).1, format!("{len}\n"));
        let own_kib = mounted.memory_kib("RssAnon:");
        let stat = fs::read_to_string(mounted.process().join("stat")).unwrap();
        let ticks: u64 = stat.split(' ').skip(13).take(2).map(|ticks| ticks.parse::<u64>().unwrap()).sum();
        println!(
            "{file}, {fetches} fetches: {} ms of processor time, {own_kib} KiB, peak {} KiB",
            ticks * 10,
            mounted.peak_memory_kib()
        );
        assert!(own_kib < 24_000 + fetches as u64, "{file}: {own_kib} KiB");
    }
}

#[test]
fn a_listing_stays_short_however_much_is_fetched() {
    let (cluster, lines) = cluster_of_many_runs();
    let cache = tempfile::tempdir().unwrap();
    let fs = super::open(&cluster, cache.path());
    assert_eq!(super::text(&fs, "t/0/log.tsv"), lines);
    let partition = fs.source.tree().partition("t", "0").unwrap().clone();
    assert!(partition.segments().unwrap().len() < 40);
    assert_eq!(crate::common::shown::info(&fs, "t/0")["records"], 150);
}

#[test]
fn any_place_of_a_long_read_keeps_its_bytes_without_another_download() {
    let (cluster, lines) = cluster_of_many_runs();
    let mut numbers = Numbers::new(1);
    for name in some_of(["0/log.tsv", "0@committed/log.tsv", "all/log.tsv", "0@committed/by-time/2023.tsv"]) {
        let Some(mounted) = Mounted::new(cluster.spec()) else { return };
        let file = File::open(mounted.path(&format!("t/{name}"))).unwrap();
        assert_eq!(file.metadata().unwrap().len(), lines.len() as u64, "{name}");
        cluster.take_traffic();
        for _ in 0..100 {
            let mut bytes = vec![0; 1 + numbers.below(2000)];
            let at = numbers.below(lines.len() - bytes.len());
            file.read_exact_at(&mut bytes, at as u64).unwrap();
            assert_eq!(bytes, lines.as_bytes()[at..at + bytes.len()], "{name} at {at}");
        }
        assert_eq!(cluster.take_traffic().batch_bytes, 0, "{name}");
    }
}

#[test]
fn a_passed_place_is_stale_once_its_records_are_gone() {
    for change in ["compaction", "retention", "truncation"] {
        let (cluster, lines) = cluster_of_many_runs();
        let Some(mounted) = Mounted::with(cluster.spec(), "cache=on") else { return };
        let path = mounted.path("t/0/log.tsv");
        let file = File::open(&path).unwrap();
        assert_eq!(file.metadata().unwrap().len(), lines.len() as u64);
        delete_cache(&mounted.point().with_file_name("cache/clusters"));
        let now: String = cluster.with(|state| {
            let log = &mut state.logs[0];
            match change {
                "compaction" => log.compact(|record| record.offset == 1),
                "retention" => log.delete_before(5),
                _ => log.elect_uncleanly(1, 1),
            }
            log.records().map(crate::common::simulated::line).collect()
        });
        // The mount keeps deleted files of its cache open for a moment.
        let cache = mounted.point().with_file_name("cache");
        wait_until("the cache is closed", || mounted.descriptors_below(&cache).is_empty());
        let error = file.read_at(&mut [0; 10], 150).unwrap_err();
        assert_eq!(error.raw_os_error(), Some(libc::ESTALE), "{change}");
        assert_eq!(bash(mounted.point(), "cat t/0/log.tsv").1, now, "{change}");
    }
}

#[test]
#[ignore = "waits for a slow answer"]
fn one_slow_answer_fails_no_walk() {
    let check = |api, walk: &str| {
        let cluster = SimulatedCluster::computed(6, 100);
        let Some((usual, slow)) = Mounted::new(cluster.spec()).zip(Mounted::new(cluster.spec())) else {
            return;
        };
        let expected = bash(usual.point(), walk);
        assert_eq!(expected.0, 0);
        cluster.with(|state| state.faults.push(Fault::Delay(api, 7000)));
        assert_eq!(bash(slow.point(), walk), expected, "{api:?}, {walk}");
    };
    std::thread::scope(|scope| {
        for api in [ApiKey::ListOffsets, ApiKey::Metadata, ApiKey::ApiVersions, ApiKey::DescribeLogDirs] {
            for walk in ["find t", "du -s t"] {
                scope.spawn(move || check(api, walk));
            }
        }
    });
}

#[test]
fn tail_repeats_nothing_after_a_long_outage() {
    // With the longer limit, look-ups get provisional inodes.
    for (file, timeout_ms) in
        some_of([("0/tail", 500), ("0/tail", 1100), ("all/tail", 500), ("0/log", 500), ("all/log", 1100)])
    {
        let cluster = SimulatedCluster::start(1, 0);
        cluster.fill(0, 0..20, 0);
        let Some(mounted) = Mounted::with(cluster.spec(), &format!("cluster_timeout={timeout_ms}ms")) else {
            return;
        };
        let words = ["tail", "-n", "1", "-s", "0.05", "--max-unchanged-stats=1", "-F"];
        let tail = Reader::start(&words, &mounted.path(&format!("t/{file}")));
        wait_until("tail prints", || tail.text() == "0 19 \n");
        cluster.with(|state| state.is_silent = true);
        for _ in 0..3 {
            wait_until("readers fail", || bash(mounted.point(), "cat t/0/log").0 != 0);
            // `tail` opens its file again several times meanwhile.
            crate::common::clock::outlast(std::time::Duration::from_millis(timeout_ms));
        }
        cluster.with(|state| state.is_silent = false);
        cluster.fill(0, 20..21, 0);
        wait_until("tail goes on", || tail.text().ends_with("0 20 \n"));
        assert_eq!(tail.text() + &tail.stderr(), "0 19 \n0 20 \n", "{file}, {timeout_ms} ms");
    }
}
