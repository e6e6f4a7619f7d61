//! Compaction, compared with a simple map of keys. Several rounds of appends, tombstones and passing time, in
//! part with too little memory for all keys.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::sync::Arc;

use crate::common::model::Numbers;
use crate::common::salvaged::scratch;
use crate::common::shown::{self, ShownRecord};
use crate::common::size::{scaled, scaled_minimum};
use crate::common::upkept::name;
use topicfs::internals::format::batch::{Codec, Limits};
use topicfs::internals::format::batch_builder::NewRecord;
use topicfs::internals::format::compression::encoder::Compression;
use topicfs::internals::storage::files::disk::SystemDisk;
use topicfs::internals::units::Timestamp;
use topicfs::internals::write::append::config::LogConfig;
use topicfs::internals::write::append::owned::OwnedDirectory;
use topicfs::internals::write::append::topics;
use topicfs::internals::write::upkeep::compaction::{Compacted, CompactionError};
use topicfs::internals::write::upkeep::policy::{Policy, Ratio};
use topicfs::internals::write::upkeep::removal::Due;
use topicfs::internals::write::upkeep::work::{Job, UpkeepError};

const CASES: u64 = 60;
const ROUNDS: usize = 5;
const NOW: i64 = 1_700_000_000_000;
/// `delete.retention.ms`.
const RETENTION_MS: i64 = 10_000;

const POLICY: Policy = Policy {
    compact: true,
    delete_retention_ms: RETENTION_MS as u64,
    min_cleanable_dirty_ratio: Ratio::from_millionths(0),
    ..Policy::NONE
};

fn open(data: &Path) -> OwnedDirectory {
    OwnedDirectory::open(data, Arc::new(SystemDisk), Limits::default()).unwrap()
}

fn compact(
    (owned, directory, config): (&OwnedDirectory, &Path, &LogConfig),
    now: i64,
    map_bytes: usize,
) -> Result<Option<Compacted>, UpkeepError> {
    let now = Timestamp(now);
    Job { owned, name: &name(), directory, config, policy: &POLICY, now }.compact(map_bytes, &|_| {})
}

fn records(data: &Path) -> Vec<ShownRecord> {
    let fs = shown::open_default(data);
    shown::records(&shown::read(&fs, "t/0/log.jsonl"))
}

/// All records, and the time at which a compaction first saw each tombstone.
#[derive(Default)]
struct Model {
    all: BTreeMap<i64, (Vec<u8>, Option<Vec<u8>>)>,
    met: HashMap<i64, i64>,
}

impl Model {
    /// The offsets that must remain after a compaction at the time `now` of everything below the offset
    /// `below`.
    fn compact(&mut self, below: i64, now: i64) -> Vec<i64> {
        let mut last: HashMap<&Vec<u8>, i64> = HashMap::new();
        for (offset, (key, _)) in self.all.range(..below) {
            last.insert(key, *offset);
        }
        let mut left = Vec::new();
        for (offset, (key, value)) in &self.all {
            let is_last = *offset >= below || last[key] == *offset;
            let is_over =
                value.is_none() && self.met.get(offset).is_some_and(|met| met + RETENTION_MS <= now);
            if is_last && !(is_over && *offset < below) {
                left.push(*offset);
                if value.is_none() && *offset < below {
                    self.met.entry(*offset).or_insert(now);
                }
            }
        }
        self.all.retain(|offset, _| left.contains(offset));
        left
    }
}

#[test]
fn compaction_keeps_the_last_record_of_each_key() {
    let (mut rounds, mut gone) = (0, 0);
    for seed in 1..=scaled(CASES) {
        let mut numbers = Numbers::new(seed);
        let root = scratch();
        let owned = open(root.path());
        owned.recovered().unwrap();
        let directory = owned.create_partition(&name(), topics::new_topic_id()).unwrap();
        let codec = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd][numbers.below(5)];
        let config = LogConfig {
            compression: Compression { codec, level: None },
            segment_bytes: [300, 1000, 5000][numbers.below(3)],
            index_interval_bytes: 200,
            ..LogConfig::default()
        };
        // Memory for a few keys, or for all of them.
        let map_bytes = 24 * [4, 10, 1000][numbers.below(3)];
        let keys = 3 + numbers.below(20);
        let (mut model, mut now) = (Model::default(), NOW);
        for _ in 0..ROUNDS {
            let appender = owned.appender(&name(), &directory, &config).unwrap();
            for _ in 0..numbers.below(20) {
                let mut appending = appender.begin(Timestamp(now));
                let first = appending.next_offset().0;
                for number in 0..=numbers.below(5) {
                    let key = format!("key {}", numbers.below(keys)).into_bytes();
                    let value = (numbers.below(5) > 0).then(|| numbers.bytes(30));
                    let record = NewRecord {
                        timestamp: Timestamp(now),
                        key: Some(&key),
                        value: value.as_deref(),
                        headers: &[],
                    };
                    appending.push(&record).unwrap();
                    model.all.insert(first + i64::try_from(number).unwrap(), (key, value));
                }
                appending.finish().1.unwrap();
            }
            now += [0, 1000, RETENTION_MS][numbers.below(3)];
            let before = model.all.len();
            let compacted = compact((&owned, &directory, &config), now, map_bytes);
            if let Some(compacted) = compacted.unwrap() {
                owned.remove_set_aside(Due::All).unwrap();
                let left = model.compact(compacted.end.0, now);
                let found: Vec<i64> = records(root.path()).iter().map(|record| record.offset).collect();
                assert_eq!(found, left, "{seed}: {codec}, {config:?}, {map_bytes} bytes, {compacted:?}");
                let removed = compacted.records.0 - compacted.records.1;
                assert_eq!(removed, (before - left.len()) as u64, "{seed}: {compacted:?}");
                rounds += 1;
                gone += before - left.len();
            }
        }
        for record in records(root.path()) {
            let (key, value) = &model.all[&record.offset];
            assert_eq!((record.key.as_ref(), &record.value), (Some(key), value), "{seed}");
        }
        owned.close().unwrap();
    }
    assert!(
        rounds > scaled_minimum(100) && gone > scaled_minimum(1000),
        "{rounds} rounds, {gone} records are gone"
    );
}

/// Several threads compact one segment, and each takes some of its batches. One batch is larger than what a
/// thread takes at once.
#[test]
#[ignore = "a long load"]
fn parallel_compaction_keeps_the_last_record_of_each_key() {
    for codec in [Codec::None, Codec::Lz4] {
        let mut numbers = Numbers::new(7);
        let root = scratch();
        let owned = open(root.path());
        owned.recovered().unwrap();
        let directory = owned.create_partition(&name(), topics::new_topic_id()).unwrap();
        let config = LogConfig {
            compression: Compression { codec, level: None },
            segment_bytes: 4 << 20,
            max_message_bytes: 2 << 20,
            ..LogConfig::default()
        };
        let mut model = Model::default();
        // Memory for the keys of a part of the log, then for all of them.
        for map_bytes in [24 * 300, 1 << 20] {
            let appender = owned.appender(&name(), &directory, &config).unwrap();
            for batch in 0..160 {
                let mut appending = appender.begin(Timestamp(NOW));
                let first = appending.next_offset().0;
                for number in 0..=numbers.below(20) {
                    let key = format!("key {}", numbers.below(500)).into_bytes();
                    // Random bytes, which no codec can compress.
                    let value = numbers.bytes(if batch % 40 == 39 && number == 0 { 700_000 } else { 5000 });
                    let record = NewRecord {
                        timestamp: Timestamp(NOW),
                        key: Some(&key),
                        value: Some(&value),
                        headers: &[],
                    };
                    appending.push(&record).unwrap();
                    model.all.insert(first + i64::try_from(number).unwrap(), (key, Some(value)));
                }
                appending.finish().1.unwrap();
            }
            drop(appender);
            let compacted = compact((&owned, &directory, &config), NOW, map_bytes).unwrap().unwrap();
            owned.remove_set_aside(Due::All).unwrap();
            let before = model.all.len();
            let left = model.compact(compacted.end.0, NOW);
            assert!(left.len() < before * 2 / 3, "{left:?} of {before}");
            let found = records(root.path());
            assert_eq!(found.iter().map(|record| record.offset).collect::<Vec<_>>(), left, "{codec}");
            for record in &found {
                let (key, value) = &model.all[&record.offset];
                assert_eq!((record.key.as_ref(), &record.value), (Some(key), value), "{codec}");
            }
        }
        owned.close().unwrap();
    }
}

#[test]
fn damaged_logs_are_not_compacted() {
    let root = scratch();
    let owned = open(root.path());
    owned.recovered().unwrap();
    let directory = owned.create_partition(&name(), topics::new_topic_id()).unwrap();
    let config = LogConfig { segment_bytes: 300, ..LogConfig::default() };
    let appender = owned.appender(&name(), &directory, &config).unwrap();
    for number in 0..50_i64 {
        let mut appending = appender.begin(Timestamp(NOW));
        let (key, value) = ((number % 3).to_be_bytes(), [7; 50]);
        let record =
            NewRecord { timestamp: Timestamp(NOW), key: Some(&key), value: Some(&value), headers: &[] };
        appending.push(&record).unwrap();
        appending.finish().1.unwrap();
    }
    let logs = crate::common::salvaged::files(&directory);
    let (second, path) = logs.iter().filter(|(name, _)| name.ends_with(".log")).nth(1).unwrap();
    let mut bytes = std::fs::read(path).unwrap();
    bytes[70] ^= 1;
    std::fs::write(path, bytes).unwrap();
    let before: BTreeMap<_, _> =
        logs.iter().map(|(name, path)| (name, std::fs::read(path).unwrap())).collect();
    let error = compact((&owned, &directory, &config), NOW, 1 << 20).unwrap_err();
    assert!(matches!(error, UpkeepError::Compaction(CompactionError::Damaged { .. })), "{error}");
    assert!(error.to_string().contains(&**second) && error.to_string().contains("checksum"), "{error}");
    for (name, path) in crate::common::salvaged::files(&directory) {
        assert_eq!(Some(&std::fs::read(path).unwrap()), before.get(&name), "{name}");
    }
}
