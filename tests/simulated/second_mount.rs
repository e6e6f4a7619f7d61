//! A second mount uses the measurements of the first, but only for the same bytes.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::{open, text};
use crate::common::batches::Plan;
use crate::common::exposition::Metrics;
use crate::common::mounted::delete_cache;
use crate::common::shown::{ShownRecord, names};
use crate::common::simulated::{SimulatedCluster, line, record};

/// Reads files, or lists directories, in a new mount. Returns their text, and the bytes that were measured for them.
fn mount_and_read(cluster: &SimulatedCluster, cache: &Path, paths: &[impl AsRef<str>]) -> (String, f64) {
    let fs = open(cluster, cache);
    let read = |path: &str| match path.strip_suffix('/') {
        Some(directory) => names(&fs, directory).concat(),
        None => text(&fs, path),
    };
    let read = paths.iter().map(|path| read(path.as_ref())).collect();
    (read, Metrics::parse(&text(&fs, ".topicfs/metrics")).get("topicfs_measured_bytes_total", &[]))
}

/// Returns the saved measurements with their inodes. A measurement that is made again gets another one.
fn saved(cache: &Path) -> BTreeMap<String, u64> {
    let entries = std::fs::read_dir(cache).unwrap().map(Result::unwrap);
    entries.map(|entry| (entry.file_name().into_string().unwrap(), entry.metadata().unwrap().ino())).collect()
}

/// Appends a transaction with one record. Returns the record's line.
fn append_transaction(cluster: &SimulatedCluster, offset: i64, commits: bool) -> String {
    let record = record(0, offset, 10);
    let plan = super::in_transaction(record.clone());
    cluster.with(|state| {
        state.logs[0].append_batch(plan);
        state.logs[0].append_batch(Plan::marker(offset + 1, 7, commits));
    });
    line(&record)
}

#[test]
fn maps_times_transactions_and_keys_are_not_made_again() {
    let (cluster, cache) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    cluster.with(|state| state.fetch_max_bytes = 2000);
    let before = cluster.fill(0, 0..30, 100);
    let (aborted, committed) =
        (append_transaction(&cluster, 30, false), append_transaction(&cluster, 32, true));
    let keyed = ShownRecord { key: Some(b"k".to_vec()), ..record(0, 34, 0) };
    cluster.with(|state| state.logs[0].append(vec![keyed]));
    // The listing of `offsets` needs the times, since they include the leader epochs.
    let paths = ["t/0@uncommitted/log.tsv", "t/0/log.tsv", "t/0/by-key/k", "t/0/offsets/"];
    let (first, measured) = mount_and_read(&cluster, cache.path(), &paths);
    assert!(first.starts_with(&(before.clone() + &aborted + &committed)), "{first}");
    assert!(first.contains(&(before + &committed)) && measured > 0.0, "{first}");
    let files = saved(cache.path());
    // Only a run with a transaction has entries for `read_committed`.
    for (kind, least) in [("-all", 2), ("-committed", 1), ("-transactions", 1), ("-times", 2)] {
        assert!(files.keys().filter(|name| name.contains(kind)).count() >= least, "{kind}: {files:?}");
    }
    // One index has the keys of all runs.
    assert_eq!(files.keys().filter(|name| name.contains("-keys")).count(), 1, "{files:?}");
    assert_eq!(mount_and_read(&cluster, cache.path(), &paths), (first, 0.0));
    assert_eq!(saved(cache.path()), files);
}

#[test]
#[ignore = "a long load"]
fn a_thousand_partitions_are_not_measured_again() {
    let (cluster, cache) = (SimulatedCluster::start(1000, 0), tempfile::tempdir().unwrap());
    let expected: String = (0..1000).map(|partition| cluster.fill(partition, 0..3, 200)).collect();
    let paths: Vec<_> = (0..1000).map(|partition| format!("t/{partition}/log.tsv")).collect();
    for is_first in [true, false] {
        let (read, measured) = mount_and_read(&cluster, cache.path(), &paths);
        assert!(read == expected);
        assert_eq!(measured > 0.0, is_first, "{measured} bytes were measured");
    }
}

#[test]
fn measurements_are_not_used_for_other_bytes() {
    let (cluster, cache) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    let check = |change: &str, expected: &str| {
        let (read, measured) = mount_and_read(&cluster, cache.path(), &["t/0/log.tsv"]);
        assert!(read == expected && measured > 0.0, "{change}: {measured} bytes were measured");
        // The next mount fetches the batches anew, as it does a minute after a compaction.
        delete_cache(&cache.path().join("clusters"));
    };
    let mut lines: Vec<_> = (0..99).map(|offset| cluster.fill(0, offset..offset + 1, 200)).collect();
    check("new", &lines.concat());

    // Only a value in the middle differs, and its line is longer. Ids, epochs, offsets and lengths are the same.
    cluster.with(|state| {
        state.logs[0].elect_uncleanly(0, 50);
        state.logs[0].epoch = 0;
        let mut other = record(0, 50, 200);
        *other.value.as_mut().unwrap().last_mut().unwrap() = b'\t';
        state.logs[0].append(vec![other]);
    });
    cluster.fill(0, 51..99, 200);
    lines[50] = lines[50].replace("x\n", "\\t\n");
    check("created again", &lines.concat());

    cluster.with(|state| state.logs[0].elect_uncleanly(1, 90));
    lines.truncate(90);
    check("truncated", &lines.concat());

    cluster.with(|state| state.logs[0].compact(|record| record.offset == 40));
    lines.remove(40);
    check("compacted", &lines.concat());

    cluster.with(|state| state.fetch_max_bytes = 5000);
    check("cut differently", &lines.concat());
}

#[test]
fn a_saved_map_depends_on_markers_in_later_runs() {
    let (cluster, cache) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    cluster.with(|state| state.fetch_max_bytes = 1);
    let committed = append_transaction(&cluster, 0, true);
    assert_eq!(mount_and_read(&cluster, cache.path(), &["t/0@committed/log.tsv"]).0, committed);
    cluster.with(|state| {
        state.logs[0].elect_uncleanly(1, 1);
        state.logs[0].append_batch(Plan::marker(1, 7, false));
    });
    let later = cluster.fill(0, 2..3, 10);
    assert_eq!(mount_and_read(&cluster, cache.path(), &["t/0@committed/log.tsv"]).0, later);
}
