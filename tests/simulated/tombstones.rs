//! The cleaner removes values and then their tombstones, between two fetches. No deleted key shows a value, and no other key is missing.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use topicfs::internals::fs::mounted::Fs;

use super::retention::{PARTITIONS, SMALL_CACHE, offsets_in, table};
use crate::common::model::Numbers;
use crate::common::mounted::{Mounted, delete_cache, wait_until};
use crate::common::script::bash;
use crate::common::shown::{ShownRecord, text};
use crate::common::simulated::{BROKERS, Log, SimulatedCluster, record};
use crate::common::size::scaled;

/// The records of each partition before the cleaner runs, and afterwards.
const ENDS: [usize; 2] = [200, 260];
const BATCH_RECORDS: usize = 5;
const KEYS: usize = 80;

pub(super) struct Case {
    pub(super) cluster: SimulatedCluster,
    pub(super) directory: TempDir,
    /// By partition, all records that were ever written.
    records: Vec<Vec<ShownRecord>>,
}

impl Case {
    /// The logs grow and are cleaned when the brokers have sent a random part of them. Some users may read the configuration.
    pub(super) fn new(seed: u64) -> Self {
        Self::cleaned_by(seed, clean_twice)
    }

    pub(super) fn cleaned_by(seed: u64, clean: fn(&mut Log)) -> Self {
        let numbers = &mut Numbers::new(seed);
        let cluster = SimulatedCluster::start(PARTITIONS, seed);
        let of_partition = |partition| {
            let keyed = |offset| {
                let record = record(partition, offset as i64, 500);
                let value = record.value.clone().filter(|_| numbers.below(4) > 0);
                ShownRecord { value, ..record.with_key(format!("{partition}-{}", numbers.below(KEYS))) }
            };
            Vec::from_iter((0..ENDS[1]).map(keyed))
        };
        let records = Vec::from_iter((0..PARTITIONS).map(of_partition));
        let later = records.clone();
        cluster.with(|state| {
            state.fetch_max_bytes = 16 << 10;
            state.configs.extend(seed.is_multiple_of(3).then(|| ("delete.retention.ms", "0".to_owned())));
            state.logs.iter_mut().zip(&records).for_each(|(log, own)| append(log, &own[..ENDS[0]]));
            let bytes = 1 + numbers.below(state.logs.iter().map(Log::size).sum::<usize>() * 3 / 4);
            let change = move |logs: &mut [Log]| {
                for (log, own) in logs.iter_mut().zip(&later) {
                    append(log, &own[ENDS[0]..]);
                    clean(log);
                }
            };
            state.change = Some((bytes, Box::new(change)));
        });
        Self { cluster, directory: tempfile::tempdir().unwrap(), records }
    }

    fn open(&self) -> Fs {
        super::open(&self.cluster, self.directory.path())
    }

    /// Whether each partition has the rows of one of its two states.
    fn is_whole(&self, output: &str) -> bool {
        let is_state =
            |(rows, all): (&Vec<i64>, &Vec<ShownRecord>)| ENDS.map(|end| table(&all[..end])).contains(rows);
        offsets_in(output).iter().zip(&self.records).all(is_state)
    }

    /// Like [`Self::is_whole`], for a table with other offsets. Each value begins with its partition and its offset.
    pub(super) fn has_values(&self, output: &str) -> bool {
        let with_old_offset = |line: &str| {
            let mut row: Value = serde_json::from_str(line).unwrap();
            row["offset"] =
                row["value"].as_str().unwrap().split(' ').nth(1).unwrap().parse::<i64>().unwrap().into();
            row.to_string()
        };
        self.is_whole(&Vec::from_iter(output.lines().map(with_old_offset)).join("\n"))
    }

    /// Returns each key with its values in both states. The keys that get a new value come first, since the cleaner may overtake their search.
    fn values(&self, partition: usize) -> Vec<(String, [Option<Vec<u8>>; 2])> {
        let of_key = |key: String| {
            let latest = |end: usize| {
                let own = |record: &&ShownRecord| record.key.as_deref() == Some(key.as_bytes());
                self.records[partition][..end].iter().rfind(own)?.value.clone()
            };
            let values = ENDS.map(latest);
            (key, values)
        };
        let mut all = Vec::from_iter((0..KEYS).map(|number| of_key(format!("{partition}-{number}"))));
        all.sort_by_key(|(_, [old, new])| old.is_none() || new.is_none() || old == new);
        all
    }
}

fn append(log: &mut Log, records: &[ShownRecord]) {
    records.chunks(BATCH_RECORDS).for_each(|batch| log.append(batch.to_vec()));
}

/// Leaves the latest record of each key. The last batch is the active segment.
pub(super) fn clean_once(log: &mut Log) {
    let active = log.end - BATCH_RECORDS as i64;
    let sealed = log.records().filter(|record| record.offset < active);
    let latest: BTreeMap<_, _> = sealed.map(|record| (record.key.clone(), record.offset)).collect();
    log.compact(|record| record.offset < active && latest[&record.key] > record.offset);
}

/// Removes the tombstones too.
fn clean_twice(log: &mut Log) {
    clean_once(log);
    let active = log.end - BATCH_RECORDS as i64;
    log.compact(|record| record.offset < active && record.value.is_none());
}

/// Returns `None` if the key has no value. The name is looked up only once, since the cleaner may remove a deleted key between two look-ups.
fn value_in(fs: &Fs, path: &str) -> Option<Vec<u8>> {
    let node = match fs.resolve(path) {
        Ok(node) => node,
        Err(error) if error.errno() == libc::ENOENT => return None,
        Err(error) => panic!("{path}: {error}"),
    };
    let mut value = Vec::new();
    fs.read_whole(&node, |piece| value.write_all(piece)).unwrap_or_else(|error| panic!("{path}: {error}"));
    Some(value)
}

#[test]
fn a_table_is_that_of_one_state_of_each_log() {
    for seed in 0..scaled(24) {
        let case = Case::new(seed);
        let flags = ["", "", "", SMALL_CACHE][seed as usize % 4];
        let script = format!("topicfs cat {flags} {} t/table.jsonl", case.cluster.spec());
        let (status, output, said) = bash(case.directory.path(), &script);
        let is_reported = !flags.is_empty() && status == 1 && said.contains("were removed while it was read");
        assert!(
            is_reported || (status, &*said) == (0, "") && case.is_whole(&output),
            "seed {seed}: {status} {said}"
        );

        let case = Case::new(seed);
        assert!(case.is_whole(&text(&case.open(), "t/table.jsonl")), "seed {seed}");
    }
}

#[test]
fn a_key_has_the_value_of_one_state_of_its_log() {
    for seed in 0..scaled(12) {
        let case = Case::new(seed);
        let fs = case.open();
        for partition in 0..PARTITIONS {
            for (key, values) in case.values(partition) {
                let directory =
                    [format!("t/{partition}"), format!("t/{partition}@committed"), "t".to_owned()];
                let path = format!("{}/by-key/{key}", directory[seed as usize / 3 % 3]);
                // The history comes first, since the cleaner may overtake its search too.
                let history = (seed % 2 == 1).then(|| value_in(&fs, &format!("{path}.txt")));
                assert!(history != Some(None) || values.contains(&None), "seed {seed}: {path}.txt");
                assert!(values.contains(&value_in(&fs, &path)), "seed {seed}: {path}");
            }
        }
    }
}

#[test]
fn a_listing_has_the_keys_with_a_value_in_one_state_of_their_log() {
    for seed in 0..scaled(12) {
        let case = Case::new(seed);
        let script = format!(
            "topicfs ls -o by_key.listed,cache=on,cache_dir=$PWD/cache {} t/by-key",
            case.cluster.spec()
        );
        if seed % 2 == 1 {
            // With a saved index, the cleaner runs while the records of the names are read.
            let change = case.cluster.with(|state| state.change.take());
            assert_eq!(bash(case.directory.path(), &script).0, 0);
            delete_cache(&case.directory.path().join("cache/clusters"));
            case.cluster.take_traffic();
            case.cluster.with(|state| state.change = change);
        }
        let (status, output, said) = bash(case.directory.path(), &script);
        assert_eq!((status, &*said), (0, ""), "seed {seed}");
        let listed = BTreeSet::from_iter(output.lines());
        for (key, values) in (0..PARTITIONS).flat_map(|partition| case.values(partition)) {
            assert!(
                values.iter().any(|value| value.is_some() == listed.contains(&*key)),
                "seed {seed}: {key}"
            );
        }
    }
}

/// Has the keys `deleted` and `kept`.
pub(super) fn two_keys() -> SimulatedCluster {
    let cluster = SimulatedCluster::start(1, 0);
    cluster.with(|state| {
        (0..)
            .zip(["deleted", "kept"])
            .for_each(|(offset, key)| state.logs[0].append(vec![record(0, offset, 0).with_key(key)]));
    });
    cluster
}

/// Continues the log of [`two_keys`] as if the tombstone of `deleted` had had the offset 2.
pub(super) fn lose_tombstone(log: &mut Log) {
    log.append(vec![record(0, 3, 0).with_key("new")]);
    log.compact(|record| record.offset == 0);
}

#[test]
fn a_command_shows_no_deleted_value_that_an_earlier_one_has_cached() {
    let cases = [("table", 0, "0 1 \n0 3 \n"), ("by-key/deleted", 1, "")];
    for ((path, status, expected), is_indexed) in
        cases.into_iter().flat_map(|case| [(case, false), (case, true)])
    {
        let (cluster, directory) = (two_keys(), tempfile::tempdir().unwrap());
        let script = format!("topicfs cat -o cache=on,cache_dir=$PWD/cache {} t/{path}", cluster.spec());
        assert!(bash(directory.path(), &script).1.starts_with("0 0 "));
        cluster.with(|state| lose_tombstone(&mut state.logs[0]));
        if is_indexed {
            // Then only the index tells a later command of the missing offset.
            assert_eq!(bash(directory.path(), &script.replace(path, "by-key/new")).1, "0 3 ");
        }
        for _ in 0..2 {
            let (own_status, output, said) = bash(directory.path(), &script);
            assert!(
                (own_status, &*output) == (status, expected) && said.is_empty() == (status == 0),
                "{path}: {output}{said}"
            );
        }
    }
}

#[test]
fn a_time_for_tombstones_is_not_trusted_where_the_cleaner_may_be_quicker() {
    for (ms, format, newest_fetch) in
        [("3600000", "3.0", 13), ("86400000", "0.10.2", 13), ("86400000", "3.0", 12)]
    {
        let (cluster, directory) = (two_keys(), tempfile::tempdir().unwrap());
        cluster.with(|state| {
            state.configs =
                vec![("delete.retention.ms", ms.to_owned()), ("message.format.version", format.to_owned())];
            state.newest_fetch = newest_fetch;
        });
        let script = format!("topicfs cat -o cache=on,cache_dir=$PWD/cache {} t/table", cluster.spec());
        assert_eq!(bash(directory.path(), &script).1, "0 0 \n0 1 \n");
        cluster.with(|state| lose_tombstone(&mut state.logs[0]));
        assert_eq!(bash(directory.path(), &script).1, "0 1 \n0 3 \n", "{ms}, {format}, {newest_fetch}");
    }
}

#[test]
fn a_mount_shows_no_deleted_value_and_leaves_its_open_files_as_they_are() {
    let cluster = two_keys();
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let read = |path: &str| std::fs::read_to_string(mounted.path(path)).ok();
    let open = std::fs::File::open(mounted.path("t/0/by-offset/0..2.txt")).unwrap();
    assert_eq!(read("t/by-key/deleted").unwrap(), "0 0 ");
    cluster.with(|state| lose_tombstone(&mut state.logs[0]));
    wait_until("the new record is shown", || read("t/by-key/new").is_some());
    wait_until("the kernel has forgotten the name", || read("t/by-key/deleted").is_none());
    assert_eq!(read("t/table").unwrap(), "0 1 \n0 3 \n");
    assert_eq!(std::io::read_to_string(open).unwrap(), "0 0 \n0 1 \n");
}

#[test]
fn a_gap_that_no_cleaner_has_made_does_not_hide_a_later_cleaning() {
    let cluster = two_keys();
    cluster.with(|state| {
        state.fetch_max_bytes = 1;
        state.logs[0].append(vec![ShownRecord { value: None, ..record(0, 2, 0).with_key("deleted") }]);
        for offset in [3, 10] {
            state.logs[0].append(vec![record(0, offset, 0).with_key("new")]);
        }
    });
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let read = |path: &str| std::fs::read_to_string(mounted.path(path)).unwrap();
    assert_eq!([read("t/0/by-offset/4..11.txt"), read("t/0/by-offset/0")], ["0 10 \n", "0 0 "]);
    cluster.with(|state| state.logs[0].compact(|record| [0, 2].contains(&record.offset)));
    assert_eq!(read("t/table"), "0 1 \n0 10 \n");
}

/// Returns the log of [`lose_tombstone`] before its cleaning, as a new leader has it.
fn uncleaned_replica() -> Log {
    let mut replica = two_keys().with(|state| state.logs.remove(0));
    replica.append(vec![ShownRecord { value: None, ..record(0, 2, 0).with_key("deleted") }]);
    replica.append(vec![record(0, 3, 0).with_key("new")]);
    replica.elect(1);
    replica
}

/// Has the log of [`lose_tombstone`], with a time for tombstones that leaves no doubt within one replica.
fn cleaned() -> SimulatedCluster {
    let cluster = two_keys();
    cluster.with(|state| {
        state.configs = vec![("delete.retention.ms", "86400000".to_owned())];
        lose_tombstone(&mut state.logs[0]);
    });
    cluster
}

#[test]
fn a_command_uses_no_cached_gap_of_another_replica() {
    for (path, expected) in [("table", "0 1 \n0 3 \n"), ("by-key/deleted", "")] {
        let (cluster, directory) = (cleaned(), tempfile::tempdir().unwrap());
        let cat = |path| {
            bash(
                directory.path(),
                &format!("topicfs cat -o cache=on,cache_dir=$PWD/cache {} t/{path}", cluster.spec()),
            )
        };
        assert_eq!(cat("0/by-offset/2..4.txt").1, "0 3 \n");
        cluster.with(|state| state.logs[0] = uncleaned_replica());
        let (_, output, said) = cat(path);
        assert!(output == expected && !said.contains("the leader of a compacted"), "{path}: {output}{said}");
    }
}

#[test]
fn a_mount_that_keeps_the_gaps_of_another_replica_warns_until_its_files_are_closed() {
    for path in ["t/table", "t/by-key/deleted"] {
        let cluster = cleaned();
        let Some(mounted) = Mounted::new(cluster.spec()) else { return };
        let read = |path: &str| std::fs::read_to_string(mounted.path(path)).unwrap_or_default();
        let mut open = std::fs::File::open(mounted.path("t/0/by-offset/2..4.txt")).unwrap();
        assert_eq!(std::io::read_to_string(&mut open).unwrap(), "0 3 \n");
        let mut replica = uncleaned_replica();
        replica.append(vec![record(0, 4, 0).with_key("newest")]);
        cluster.with(|state| state.logs[0] = replica);
        wait_until("the new leader is known", || read("t/0/offsets/latest") == "5\n");
        let shows_value = || read(path).contains("0 0 ");
        assert!(
            !shows_value() || mounted.log().contains("the leader of a compacted partition has changed"),
            "{path}"
        );
        drop(open);
        wait_until("the advice has helped", || !shows_value() && read("t/table") == "0 1 \n0 3 \n0 4 \n");
    }
}

#[test]
fn a_table_warns_if_another_follower_answers_for_its_cached_values() {
    let cluster = two_keys();
    cluster.with(|state| state.follower = Some(1));
    let Some(mounted) = Mounted::with(cluster.spec(), "client_property=client.rack=a") else { return };
    let read = |path: &str| std::fs::read_to_string(mounted.path(path)).unwrap_or_default();
    assert_eq!(read("t/0/log"), "0 0 \n0 1 \n");
    cluster.with(|state| lose_tombstone(&mut state.logs[0]));
    wait_until("the gap is fetched", || read("t/0/by-offset/2..4.txt") == "0 3 \n");
    let mut replica = uncleaned_replica();
    (replica.leader, replica.epoch) = (0, 0);
    cluster.with(|state| (state.logs[0], state.follower) = (replica, Some(2)));
    let table = read("t/table");
    assert!(
        table == "0 1 \n0 3 \n" || mounted.log().contains("the leader of a compacted partition has changed"),
        "{table}"
    );
}

#[test]
fn a_look_up_that_meets_an_election_does_not_trust_the_gaps_in_its_index() {
    let (cluster, directory) = (two_keys(), tempfile::tempdir().unwrap());
    let index = format!("topicfs cat -o cache=on,cache_dir=$PWD {} t/by-key/none", cluster.spec());
    bash(directory.path(), &index);
    cluster.with(|state| lose_tombstone(&mut state.logs[0]));
    bash(directory.path(), &index);
    delete_cache(&directory.path().join("clusters"));
    let fs = super::open(&cluster, directory.path());
    assert_eq!(value_in(&fs, "t/0/by-key/none"), None);
    cluster.with(|state| state.logs[0] = uncleaned_replica());
    assert_eq!(value_in(&fs, "t/0/by-key/deleted"), None);
}

/// Has so many partitions with three batches each, of which the first two lack a record.
pub(super) fn compacted(partitions: usize) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(partitions, 0);
    cluster.with(|state| {
        for (partition, log) in state.logs.iter_mut().enumerate() {
            let keyed = |offset| record(partition, offset, 200).with_key(format!("{partition}-{offset}"));
            append(log, &Vec::from_iter((0..15).map(keyed)));
            log.compact(|record| [1, 6].contains(&record.offset));
        }
    });
    cluster
}

#[test]
fn a_table_is_downloaded_once_with_the_defaults_and_at_most_twice_with_read_alone() {
    for (is_readable, most_percent) in [(true, 100), (false, 200)] {
        let (cluster, directory) = (compacted(PARTITIONS), tempfile::tempdir().unwrap());
        let size = cluster.with(|state| {
            // Each answer has one batch.
            state.fetch_max_bytes = 1;
            state.configs.extend(is_readable.then(|| ("delete.retention.ms", "86400000".to_owned())));
            state.logs.iter().map(Log::size).sum::<usize>()
        });
        let (status, output, said) =
            bash(directory.path(), &format!("topicfs cat {} t/table", cluster.spec()));
        assert_eq!((status, output.lines().count(), &*said), (0, 13 * PARTITIONS, ""));
        let traffic = cluster.take_traffic();
        assert!(traffic.batch_bytes * 100 <= size * most_percent, "{size}: {traffic:?}");
    }
}

#[test]
#[ignore = "reads hundreds of partitions"]
fn a_thousand_partitions_share_the_requests_that_check_their_rows() {
    let (cluster, directory) = (compacted(1000), tempfile::tempdir().unwrap());
    let script = format!("topicfs cat -o cache=on,cache_dir=$PWD/cache {} t/table", cluster.spec());
    assert_eq!(bash(directory.path(), &script).1.lines().count(), 13_000);
    cluster.with(|state| {
        state.round_trip = Duration::from_millis(40);
        for (partition, log) in state.logs.iter_mut().enumerate() {
            log.append(vec![record(partition, 16, 0).with_key(format!("{partition}-16"))]);
            log.compact(|record| record.offset == 0);
        }
    });
    cluster.take_traffic();
    let (status, output, said) = bash(directory.path(), &script);
    assert_eq!((status, output.lines().count(), &*said), (0, 13_000, ""));
    let traffic = cluster.take_traffic();
    assert!(traffic.requests < 200, "{traffic:?}");
}

#[test]
fn the_check_of_rows_outlasts_an_election_and_retention() {
    for is_election in [true, false] {
        let (cluster, directory) = (compacted(1), tempfile::tempdir().unwrap());
        cluster.with(|state| {
            state.fetch_max_bytes = 1;
            let change = move |logs: &mut [Log]| match is_election {
                true => logs[0].elect(BROKERS - 1),
                false => logs[0].delete_before(5),
            };
            state.change = Some((state.logs[0].size(), Box::new(change)));
        });
        let (status, output, said) =
            bash(directory.path(), &format!("topicfs cat {} t/table", cluster.spec()));
        let (rows, warning) =
            if is_election { (13, "the leader of a compacted") } else { (9, "retention has deleted") };
        assert!((status, output.lines().count()) == (0, rows) && said.contains(warning), "{output}{said}");
    }
}

#[test]
fn a_table_at_a_time_warns_if_the_cleaner_has_used_records_after_its_end() {
    let (cluster, directory) = (two_keys(), tempfile::tempdir().unwrap());
    cluster.with(|state| {
        state.logs[0].append(vec![record(0, 2, 0).with_key("last")]);
        state.fetch_max_bytes = 1;
        let change = |logs: &mut [Log]| {
            logs[0].append(vec![record(0, 3, 0).with_key("kept")]);
            logs[0].compact(|record| record.offset == 1);
        };
        state.change = Some((1, Box::new(change)));
    });
    let (_, output, said) =
        bash(directory.path(), &format!("topicfs cat {} t/by-time/..2030/table", cluster.spec()));
    assert!(output == "0 0 \n0 2 \n" && said.contains("may lack keys"), "{output}{said}");
}
