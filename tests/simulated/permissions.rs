//! The cache gives nobody a record that the brokers would refuse, and by default keeps none beyond its process.

use std::fs;
use std::os::unix::fs::MetadataExt;

use super::costs::{run_cheaply, size};
use super::{PROMISED_AGE, run_in};
use crate::common::clock::outlast;
use crate::common::mounted::{Mounted, wait_until};
use crate::common::script::bash;
use crate::common::simulated::{BROKERS, SimulatedCluster, record};
use crate::common::size::scaled;

/// Each of these files shows a record with [`SECRET`].
const PATHS: [&str; 9] = [
    "0/log",
    "1/tail.jsonl",
    "2/head-2",
    "0/by-offset/1",
    "1/by-offset/0..2.csv",
    "all/log",
    "table",
    "2/by-key/k",
    "0/log.dump",
];
const SECRET: &str = "xxxxxxxx";

fn cluster(partitions: usize) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(partitions, 0);
    cluster.with(|state| {
        for (partition, log) in state.logs.iter_mut().enumerate() {
            log.append((0..3).map(|offset| record(partition, offset, 20).with_key("k")).collect());
        }
    });
    cluster
}

/// Returns the bytes that the mount's files without a name take on the disk.
fn unnamed_bytes(mounted: &Mounted) -> u64 {
    let cache = mounted.point().with_file_name("cache");
    let descriptors = fs::read_dir(mounted.process().join("fd")).unwrap().flatten().map(|entry| entry.path());
    let in_cache = descriptors.filter(|path| fs::read_link(path).is_ok_and(|file| file.starts_with(&cache)));
    let files = in_cache.filter_map(|path| fs::metadata(path).ok());
    files.filter(|file| file.nlink() == 0).map(|file| file.blocks() * 512).sum()
}

#[test]
fn a_reader_gets_records_exactly_while_the_brokers_allow_it() {
    for seed in 0..scaled(4) {
        let (cluster, numbers) = (cluster(3), &mut fastrand::Rng::with_seed(seed));
        let mode = ["cache=sizes", "cache=on"][seed as usize % 2];
        let Some(mounted) = Mounted::with(cluster.spec(), mode) else { return };
        let cache = mounted.point().with_file_name("cache");
        let command = format!("topicfs cat -o cache=on,cache_dir={} {} t", cache.display(), cluster.spec());
        for step in 0..5 {
            let is_denied = step % 2 == 1;
            cluster.with(|state| state.denies_reading = is_denied);
            outlast(PROMISED_AGE);
            for _ in 0..6 {
                let reader = ["cat $M/t", "cat $M/t", &command][numbers.usize(..3)];
                let script = format!("{reader}/{}", PATHS[numbers.usize(..PATHS.len())]);
                let (code, output, said) = run_in(&mounted, &script);
                let got = (code == 0, output.contains(SECRET));
                assert_eq!(got, (!is_denied, !is_denied), "seed {seed}, step {step}, {script}: {said}");
            }
        }
    }
}

#[test]
fn a_denied_reader_of_a_mount_gets_eacces_and_still_sees_offsets() {
    let cluster = cluster(1);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let record = mounted.path("t/0/by-offset/1");
    let key = || rustix::fs::getxattr(&record, "user.kafka.key", &mut [0; 10]);
    assert!(fs::read_to_string(&record).unwrap().contains(SECRET));
    assert_eq!(key(), Ok(1));
    cluster.with(|state| state.denies_reading = true);
    outlast(PROMISED_AGE * 11);
    assert_eq!(key(), Err(rustix::io::Errno::ACCESS));
    assert_eq!(fs::read(&record).unwrap_err().raw_os_error(), Some(libc::EACCES));
    assert_eq!(fs::read_to_string(mounted.path("t/0/offsets/latest")).unwrap(), "3\n");
}

#[test]
fn a_mount_downloads_a_wide_topic_once_into_one_file_without_a_name() {
    let cluster = cluster(1000);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let cache = mounted.point().with_file_name("cache");
    let (first, traffic) = run_cheaply(&cluster, mounted.point(), "cat t/all/log");
    assert!(first.lines().count() == 3000 && traffic.batch_bytes <= size(&cluster), "{traffic:?}");
    outlast(PROMISED_AGE);
    let (second, traffic) = run_cheaply(&cluster, mounted.point(), "cut -f 4 t/all/log.tsv");
    assert!(second == first && traffic.batch_bytes == 0, "{traffic:?}");
    assert!(unnamed_bytes(&mounted) > 0 && mounted.descriptors_below(&cache).len() < 10);
    assert_eq!(bash(&cache, &format!("grep -rl {SECRET} .")).1, "");
}

#[test]
fn a_new_process_asks_each_broker_at_most_twice_before_it_uses_saved_records() {
    let (cluster, directory) = (cluster(300), tempfile::tempdir().unwrap());
    let script = format!("topicfs cat -o cache=on,cache_dir=$PWD/cache {} t", cluster.spec());
    let (first, _) = run_cheaply(&cluster, directory.path(), &script);
    let (second, traffic) = run_cheaply(&cluster, directory.path(), &script);
    assert!(second == first && traffic.batch_bytes == 0, "{traffic:?}");
    assert!((1..=2 * BROKERS).contains(&traffic.fetches), "{traffic:?}");
}

#[test]
fn a_mount_frees_records_that_are_old_or_deleted() {
    for options in ["cache_age=1s", ""] {
        let cluster = SimulatedCluster::start(1, 0);
        let lines = cluster.fill(0, 0..100, 5000);
        let Some(mounted) = Mounted::with(cluster.spec(), options) else { return };
        assert!(fs::read_to_string(mounted.path("t/0/log.tsv")).unwrap() == lines);
        if options.is_empty() {
            wait_until("the records are on the disk", || unnamed_bytes(&mounted) > 400_000);
            cluster.with(|state| state.logs[0].delete_before(100));
            wait_until("the log is empty", || {
                fs::read(mounted.path("t/0/log.tsv")).is_ok_and(|log| log.is_empty())
            });
        }
        wait_until("the records are freed", || unnamed_bytes(&mounted) < 50_000);
    }
}

#[test]
fn a_writer_leaves_no_record_of_other_producers() {
    let (cluster, directory) = (cluster(1), tempfile::tempdir().unwrap());
    let options = "-o cache=on,cache_dir=$PWD/cache";
    let script = format!("printf 'k\\tv\\n' | topicfs append {options} {} t/append.tsv", cluster.spec());
    let (code, _, said) = bash(directory.path(), &script);
    assert!(code == 0 && cluster.take_traffic().batch_bytes > 0, "{said}");
    assert_eq!(bash(directory.path(), &format!("grep -rl {SECRET} .")).1, "");
}
