//! `@committed` in cases where the log alone is not enough: after retention, with damaged markers, and with
//! saved data in the cache. Other tests compare it with the records that a `read_committed` consumer
//! received.

use std::fs;
use std::path::Path;

use crate::common::batches::{self, Entry, Plan};
use crate::common::fixtures::{self, Partition};
use crate::common::model::{Directory, lock_as_broker};
use crate::common::shown::{self, ShownRecord, read_offsets};
use kafka_protocol::records::Compression;
use topicfs::internals::catalog::Catalog;
use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::inspect::verify::Plan as VerifyPlan;
use topicfs::internals::log::problem::Kind as ProblemKind;
use topicfs::internals::log::sidecar::Sidecars;
use topicfs::internals::opened::options::{CacheOptions, Options};

fn last_stable(fs: &Fs, partition: &str) -> i64 {
    let info: serde_json::Value =
        serde_json::from_slice(&shown::read(fs, &format!("{partition}/info.json"))).unwrap();
    info["last_stable_offset"].as_i64().unwrap()
}

fn bases(directory: &Path) -> Vec<i64> {
    let mut bases: Vec<i64> = numbers(directory, ".log");
    bases.sort_unstable();
    bases
}

fn numbers(directory: &Path, suffix: &str) -> Vec<i64> {
    let names = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name());
    names
        .filter_map(|name| name.to_str().unwrap().strip_suffix(suffix).map(|base| base.parse().unwrap()))
        .collect()
}

/// Deletes all files of segments below `base`, as retention does.
fn delete_below(directory: &Path, base: i64) {
    for suffix in [".log", ".index", ".timeindex", ".txnindex", ".snapshot"] {
        for number in numbers(directory, suffix).into_iter().filter(|number| *number < base) {
            fs::remove_file(directory.join(format!("{number:020}{suffix}"))).unwrap();
        }
    }
}

/// The committed records and the last stable offset that remain if the log begins at `base`.
fn committed_from(partition: &Partition, base: i64) -> (Vec<i64>, i64) {
    let committed = partition.committed().into_iter().map(|record| record.offset);
    let stable = partition.offsets().unwrap().committed_end.unwrap();
    (committed.filter(|offset| *offset >= base).collect(), stable.max(base))
}

#[test]
fn after_retention_committed_records_equal_a_consumers() {
    let (mut checked, mut held_back) = (0, 0);
    for (version, name) in [("4.4.0", "txn"), ("4.4.0", "txn-v1"), ("3.9.1", "txn"), ("4.4.0", "unclean")] {
        let case = fixtures::case(version, name);
        let partitions = case.partitions();
        for partition in partitions.iter().filter(|partition| partition.committed_differ().is_some()) {
            let copy = fixtures::copy(&case.data());
            let _lock = lock_as_broker(copy.path());
            let directory = copy.path().join(partition.dir.file_name().unwrap());
            for base in bases(&directory).split_off(1) {
                delete_below(&directory, base);
                let fs = shown::open_default(copy.path());
                let path = format!("{}/{}@committed", partition.topic, partition.number);
                let what = format!("{version} {name} {path} from {base}");
                let (records, stable) = committed_from(partition, base);
                assert_eq!(read_offsets(&fs, &format!("{path}/log.jsonl")), records, "{what}");
                assert_eq!(last_stable(&fs, &path), stable, "{what}");
                checked += 1;
                held_back += usize::from(partition.offsets().unwrap().committed_end.unwrap() < base);
            }
        }
    }
    assert!(checked > 20 && held_back > 3, "{checked} {held_back}");
}

/// A copy of a fixture in which the log begins at its second to last segment. A transaction that began
/// earlier is still open. Returns the partition and the base offset too.
fn with_open_transaction_before_start() -> (tempfile::TempDir, Partition, i64) {
    let case = fixtures::case("4.4.0", "txn");
    let found = case.partitions().into_iter().find_map(|partition| {
        let stable = partition.offsets()?.committed_end?;
        let all = bases(&partition.dir);
        let base = all.iter().copied().rev().nth(1).filter(|base| *base > stable)?;
        Some((partition, base))
    });
    let (partition, base) =
        found.expect("a partition with two segments behind the start of an open transaction");
    let copy = fixtures::copy(&case.data());
    delete_below(&copy.path().join(partition.dir.file_name().unwrap()), base);
    (copy, partition, base)
}

#[test]
fn a_later_snapshot_replaces_a_torn_or_missing_one() {
    let (copy, partition, base) = with_open_transaction_before_start();
    let _lock = lock_as_broker(copy.path());
    let directory = copy.path().join(partition.dir.file_name().unwrap());
    let path = format!("{}/{}@committed", partition.topic, partition.number);
    let first = directory.join(format!("{base:020}.snapshot"));
    let bytes = fs::read(&first).unwrap();
    let shown = || {
        let fs = shown::open_default(copy.path());
        (read_offsets(&fs, &format!("{path}/log.jsonl")), last_stable(&fs, &path))
    };
    assert_eq!(shown(), (Vec::new(), base));
    fs::write(&first, &bytes[..bytes.len() - 1]).unwrap();
    assert_eq!(shown(), (Vec::new(), base), "torn");
    fs::remove_file(&first).unwrap();
    assert_eq!(shown(), (Vec::new(), base), "gone");
    // Without any snapshot, only the log can tell which transactions are open.
    for number in numbers(&directory, ".snapshot") {
        fs::remove_file(directory.join(format!("{number:020}.snapshot"))).unwrap();
    }
    assert!(shown().1 > base);
    // A snapshot below the log start offset is not enough: the transaction may have ended before the log
    // begins.
    fs::write(directory.join(format!("{:020}.snapshot", base - 1)), &bytes).unwrap();
    assert!(shown().1 > base);
}

fn data(first: i64, last: i64, producer: i64) -> Entry {
    let record = |offset: i64| ShownRecord::new(offset, 1_700_000_000_000 + offset, vec![b'v'; 100]);
    let mut plan = Plan::of((first..=last).map(record).collect(), Compression::None);
    (plan.producer, plan.is_transactional) = (producer, producer >= 0);
    batches::encode(&plan).remove(0)
}

fn marker(offset: i64, producer: i64, commits: bool) -> Entry {
    batches::encode(&Plan::marker(offset, producer, commits)).remove(0)
}

/// Encodes a transaction index. Each entry has the producer, the first offset, and the offset of the marker.
fn txn_index(entries: &[(i64, i64, i64)]) -> Vec<u8> {
    let mut out = Vec::new();
    for (producer, first, last) in entries {
        out.extend([0, 0]);
        for number in [*producer, *first, *last, *last + 1] {
            out.extend(number.to_be_bytes());
        }
    }
    out
}

/// Writes a log with these batches and an optional transaction index. The batches whose numbers are in
/// `damaged` get a wrong checksum.
fn damaged(entries: &[Entry], damaged: &[usize], index: Option<&[(i64, i64, i64)]>) -> (Directory, Fs) {
    let mut bytes = Vec::new();
    for (number, entry) in entries.iter().enumerate() {
        bytes.extend(&entry.bytes);
        if damaged.contains(&number) {
            *bytes.last_mut().unwrap() ^= 1;
        }
    }
    let directory = Directory::default();
    directory.write_segment(0, &bytes);
    if let Some(index) = index {
        fs::write(directory.file(0, "txnindex"), txn_index(index)).unwrap();
    }
    let fs = shown::open_default(directory.spec());
    (directory, fs)
}

fn names_lost_marker(fs: &Fs) -> bool {
    shown::text(fs, "t/0/problems").contains("lost-marker")
}

#[test]
fn a_corrupt_batch_of_records_hides_no_other_batch_of_its_transaction() {
    let entries = [data(0, 1, 7), data(2, 3, 7), data(4, 4, 7), marker(5, 7, true)];
    let (_kept, fs) = damaged(&entries, &[1], None);
    assert_eq!(read_offsets(&fs, "t/0@committed/log.jsonl"), [0, 1, 4]);
    assert!(!names_lost_marker(&fs));
}

#[test]
fn a_damaged_abort_marker_is_replaced_by_its_index_entry() {
    let entries = [
        data(0, 1, 7),
        data(2, 2, -1),
        marker(3, 7, false),
        data(4, 5, 7),
        marker(6, 7, true),
        data(7, 7, -1),
    ];
    let committed = "t/0@committed/log.jsonl";
    let (_kept, fs) = damaged(&entries, &[2], Some(&[(7, 0, 3)]));
    assert_eq!(read_offsets(&fs, committed), [2, 4, 5, 7]);
    assert!(!names_lost_marker(&fs));
    // Entries with other values belong to other transactions. Then nothing tells the outcome, and the next COMMIT must not decide it.
    for index in [vec![(7, 1, 3)], vec![(8, 0, 3)], vec![(7, 0, 2)], vec![(7, 0, 6)], vec![]] {
        let (_kept, fs) = damaged(&entries, &[2], Some(&index));
        assert_eq!(read_offsets(&fs, committed), [2, 4, 5, 7], "{index:?}");
        assert!(names_lost_marker(&fs), "{index:?}");
    }
}

#[test]
fn a_damaged_commit_marker_hides_no_records() {
    let entries = [data(0, 1, 7), marker(2, 7, true), data(3, 4, 7), marker(5, 7, false), data(6, 6, -1)];
    let committed = "t/0@committed/log.jsonl";
    let (_kept, fs) = damaged(&entries, &[1], Some(&[(7, 3, 5)]));
    assert_eq!(read_offsets(&fs, committed), [0, 1, 6]);
    let (_kept, fs) = damaged(&entries, &[1], None);
    assert_eq!(read_offsets(&fs, committed), [6], "the begin of the aborted transaction is unknown");
}

/// Kafka's broker (`ProducerAppendInfo.append`) and consumer (`containsAbortMarker`) only check that a marker
/// is a control batch.
#[test]
fn markers_without_the_transactional_flag_end_transactions() {
    let plain_marker = |offset, producer, commits| {
        let mut entry = marker(offset, producer, commits);
        entry.bytes[22] &= !0x10;
        batches::seal(&mut entry.bytes);
        entry
    };
    let entries =
        [data(0, 1, 7), plain_marker(2, 7, true), data(3, 4, 7), plain_marker(5, 7, false), data(6, 6, -1)];
    let (directory, fs) = damaged(&entries, &[], Some(&[(7, 3, 5)]));
    assert_eq!(read_offsets(&fs, "t/0@committed/log.jsonl"), [0, 1, 6]);
    let source = Catalog::open(directory.spec(), Options::default().of_source()).unwrap();
    let mut problems = Vec::new();
    VerifyPlan::new(&source).run(1, &|_| (), &mut |report| problems.extend(report.problems));
    problems.retain(|problem| problem.kind == ProblemKind::TxnIndex);
    assert!(problems.is_empty(), "{problems:?}");
}

#[test]
fn wrong_transaction_indexes_are_ignored_if_the_log_is_intact() {
    let entries = [data(0, 1, 7), marker(2, 7, false), data(3, 4, 7), marker(5, 7, true), data(6, 6, -1)];
    for index in [None, Some(vec![]), Some(vec![(7, 0, 2), (7, 3, 5)]), Some(vec![(7, 3, 4), (9, 6, 6)])] {
        let (_kept, fs) = damaged(&entries, &[], index.as_deref());
        assert_eq!(read_offsets(&fs, "t/0@committed/log.jsonl"), [3, 4, 6], "{index:?}");
    }
}

/// A sealed segment of more than 1 MiB and the active one. The first has an aborted and a committed
/// transaction, and two that are still open at its end.
fn large() -> Directory {
    let filler: Vec<Entry> = (0..12_000).map(|n| data(n, n, -1)).collect();
    let mut first: Vec<u8> = filler.iter().flat_map(|entry| entry.bytes.clone()).collect();
    for entry in [
        data(12_000, 12_000, 1),
        data(12_001, 12_001, 2),
        marker(12_002, 1, false),
        marker(12_003, 2, true),
        data(12_004, 12_004, 3),
        data(12_005, 12_005, 4),
    ] {
        first.extend(entry.bytes);
    }
    let directory = Directory::default();
    directory.write_segment(0, &first);
    let second = [marker(12_006, 3, false), data(12_007, 12_007, -1), data(12_008, 12_008, 5)];
    directory.write_segment(12_006, &second.iter().flat_map(|entry| entry.bytes.clone()).collect::<Vec<_>>());
    directory
}

#[test]
fn transactions_of_sealed_segments_are_saved() {
    let (directory, cache) = (large(), tempfile::tempdir().unwrap());
    let _lock = lock_as_broker(directory.path());
    let options = || Options {
        cache: CacheOptions { directory: Some(cache.path().join("c")), ..CacheOptions::default() },
        ..Options::default()
    };
    let committed = "t/0@committed/by-offset/12000...jsonl";
    let shown = || {
        let fs = shown::open(directory.spec(), options());
        (read_offsets(&fs, committed), last_stable(&fs, "t/0@committed"))
    };
    // Producer 4 has an open transaction, so all records after its start are held back.
    let expected = (vec![12_001], 12_005);
    assert_eq!(shown(), expected);
    let kept = fs::read_dir(cache.path().join("c")).unwrap();
    let names: Vec<_> = kept.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    assert_eq!(names.iter().filter(|name| name.ends_with("-transactions")).count(), 1, "{names:?}");
    assert_eq!(shown(), expected, "as the cache has it");

    // To prove that the segment isn't scanned again, change the saved data. topicfs must use it.
    let sidecars = Sidecars::open(&cache.path().join("c"), 1 << 20).unwrap();
    let file = topicfs::internals::storage::files::open(&directory.file(0, "log")).unwrap();
    let saved = sidecars.load(&file, "transactions").unwrap().bytes().to_vec();
    sidecars.save(&file, "transactions", &saved[..48]).unwrap();
    let fs = shown::open(directory.spec(), options());
    assert_eq!(shown::text(&fs, "t/0/offsets/last-stable"), "12008\n", "no events");
    // Saved data that belongs to another state of the segment must not be used.
    for (at, what) in
        [(3, "version"), (15, "length"), (23, "smallest offset"), (31, "next segment"), (74, "event")]
    {
        let mut wrong = saved.clone();
        wrong[at] ^= 0x40;
        sidecars.save(&file, "transactions", &wrong).unwrap();
        assert_eq!(shown(), expected, "{what}");
    }
    directory.append(12_006, &marker(12_009, 4, true).bytes);
    assert_eq!(shown(), (vec![12_001, 12_005, 12_007], 12_008));
}
