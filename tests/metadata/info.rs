//! Compares the fields of `info.json` with the answers of Kafka's consumer, its dump tool and the broker.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use crate::common::batch_lines::{self, BatchLine};
use crate::common::batches::{self, Plan, plain_batch};
use crate::common::exposition::Metrics;
use crate::common::fixtures::{self, Case, ExpectedRecord, Partition, Reading};
use crate::common::model::{self, Directory};
use crate::common::script::Scripts;
use crate::common::shown::{self, ShownRecord, info};
use kafka_protocol::records::Compression;
use serde_json::{Value, json};
use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::opened::options::topic_options::TopicOptions;
use topicfs::internals::opened::options::{CacheOptions, Options};

/// Cases with one data directory, of all formats, whose records are all on disk.
fn cases() -> Vec<Case> {
    let mut cases = fixtures::cases();
    cases.retain(|case| case.data_dirs().len() == 1 && case.name != "tiered");
    cases
}

fn assert_fields(info: &Value, expected: &Value, what: &str) {
    for (name, value) in expected.as_object().unwrap() {
        assert_eq!(&info[name], value, "{what}: {name}");
    }
}

/// The expected fields for these records.
fn of_records(records: &[ExpectedRecord]) -> Value {
    let times = || records.iter().map(|record| record.timestamp).filter(|time| *time != -1);
    let known = |time: i64| (time != -1).then_some(time);
    let ordered: Vec<_> = times().collect();
    json!({
        "records": records.len(),
        "null_keys": records.iter().filter(|record| record.key.is_none()).count(),
        "null_values": records.iter().filter(|record| record.value.is_none()).count(),
        "min_timestamp": times().min(),
        "max_timestamp": times().max(),
        "timestamps_out_of_order": ordered.windows(2).filter(|pair| pair[1] < pair[0]).count(),
        "first_offset": records.first().map(|record| record.offset),
        "first_timestamp": records.first().and_then(|record| known(record.timestamp)),
        "last_offset": records.last().map(|record| record.offset),
        "last_timestamp": records.last().and_then(|record| known(record.timestamp)),
    })
}

#[test]
fn counts_and_timestamps_equal_those_of_the_consumers_records() {
    let (mut checked, mut tombstones, mut disorder, mut cut) = (0, 0, 0, 0);
    for case in cases() {
        let fs = shown::open_default(case.data());
        for partition in case.partitions() {
            if matches!(partition.reading, Reading::AfterRestart | Reading::BeforeDeletion) {
                continue;
            }
            let path = format!("{}/{}", partition.topic, partition.number);
            for (path, records) in [
                (format!("{path}@uncommitted"), partition.records()),
                (path.clone(), partition.committed_at_rest()),
            ] {
                let what = format!("{} {} {path}", case.version, case.name);
                let info = info(&fs, &path);
                assert_fields(&info, &of_records(&records), &what);
                assert!(info["measured_to"].as_i64() <= info["log_end_offset"].as_i64(), "{what}");
                checked += 1;
                tombstones += info["null_values"].as_u64().unwrap();
                disorder += info["timestamps_out_of_order"].as_u64().unwrap();
                cut += usize::from(matches!(partition.reading, Reading::AboveLogStart(_)));
            }
        }
    }
    assert!(
        checked > 150 && tombstones > 50 && disorder > 20 && cut > 5,
        "{checked} {tombstones} {disorder} {cut}"
    );
}

/// The expected fields for the batches in the output of `kafka-dump-log`.
fn of_batches(lines: &[&BatchLine]) -> Value {
    let mut codecs = BTreeMap::<&str, (u64, i64)>::new();
    let (mut magics, mut epochs) = (BTreeMap::<i64, u64>::new(), BTreeMap::new());
    let mut producers = BTreeMap::new();
    for line in lines {
        let codec = codecs.entry(line.word("compresscodec")).or_default();
        *codec = (codec.0 + 1, codec.1 + line.number("size"));
        *magics.entry(line.number("magic")).or_default() += 1;
        let (base, epoch) = (line.number("baseOffset"), line.number("partitionLeaderEpoch"));
        if epoch >= 0 {
            epochs.entry(epoch).or_insert(base);
        }
        if line.number("producerId") >= 0 && !line.is("isControl") {
            producers.insert(line.number("producerId"), *line);
        }
    }
    let mut last: Vec<_> = producers.values().collect();
    last.sort_by_key(|line| -line.number("lastOffset"));
    let of_last = |line: &&&BatchLine| {
        json!([
            line.number("producerId"),
            line.number("producerEpoch"),
            line.number("lastSequence"),
            line.number("lastOffset")
        ])
    };
    json!({
        "batches": lines.len(),
        "control_batches": lines.iter().filter(|line| line.is("isControl")).count(),
        "codecs": codecs.iter().map(|(codec, (batches, bytes))| json!([codec, batches, bytes])).collect::<Vec<_>>(),
        "magics": magics.iter().map(|(magic, batches)| json!([magic, batches])).collect::<Vec<_>>(),
        "epochs": epochs.iter().map(|(epoch, base)| json!([epoch, base])).collect::<Vec<_>>(),
        "producers": last.len(),
        "last": last.iter().take(100).map(of_last).collect::<Vec<_>>(),
    })
}

/// The same fields from `info.json`.
fn of_info(info: &Value) -> Value {
    let pick = |list: &str, names: &[&str]| -> Vec<Value> {
        let entries = info[list].as_array().unwrap().iter();
        entries.map(|entry| names.iter().map(|name| entry[*name].clone()).collect()).collect()
    };
    let mut codecs = pick("codecs", &["codec", "batches", "bytes"]);
    codecs.sort_by_key(|codec| codec[0].as_str().unwrap().to_owned());
    json!({
        "batches": info["batches"],
        "control_batches": info["control_batches"],
        "codecs": codecs,
        "magics": pick("message_formats", &["magic", "batches"]),
        "epochs": pick("batch_epochs", &["epoch", "start_offset"]),
        "producers": info["producers"],
        "last": pick("last_producers", &["producer_id", "producer_epoch", "last_sequence", "last_offset"]),
    })
}

#[test]
fn batch_statistics_equal_those_of_kafkas_dump() {
    let (mut checked, mut producers) = (0, 0);
    for case in cases() {
        let fs = shown::open_default(case.data());
        for partition in case.partitions() {
            let lines = batch_lines::of(&case, &partition);
            let complete =
                lines.iter().all(|line| line.word("isvalid") == "true") && has_all_dumps(&case, &partition);
            if !complete || partition.reading == Reading::BeforeDeletion {
                continue;
            }
            let path = format!("{}/{}", partition.topic, partition.number);
            let info = info(&fs, &path);
            // Segments below the log start offset are not counted.
            let start = info["log_start_offset"].as_i64().unwrap();
            let last = lines.iter().map(|line| line.number("segment")).filter(|base| *base <= start).max();
            let shown: Vec<_> = lines.iter().filter(|line| Some(line.number("segment")) >= last).collect();
            assert_eq!(of_info(&info), of_batches(&shown), "{} {} {path}", case.version, case.name);
            checked += 1;
            producers += info["producers"].as_u64().unwrap();
        }
    }
    assert!(checked > 60 && producers > 40, "{checked} {producers}");
}

fn has_all_dumps(case: &Case, partition: &Partition) -> bool {
    let is_log = |path: &std::path::Path| path.extension().is_some_and(|extension| extension == "log");
    let dumped: Vec<_> = case.dumps().into_iter().map(|dump| dump.source).collect();
    let mut files = fs::read_dir(&partition.dir).unwrap().map(|entry| entry.unwrap().path());
    case.version.starts_with(['3', '4']) && files.all(|path| !is_log(&path) || dumped.contains(&path))
}

#[test]
fn offsets_transactions_and_epochs_equal_the_brokers() {
    let (mut checked, mut open, mut epochs) = (0, 0, 0);
    for case in cases().iter().filter(|case| case.version.starts_with(['3', '4'])) {
        let fs = shown::open_default(case.data());
        for partition in case.partitions() {
            let Some(offsets) = partition.offsets() else { continue };
            let path = format!("{}/{}", partition.topic, partition.number);
            let what = format!("{} {} {path}", case.version, case.name);
            let Ok(bytes) = shown::try_read(&fs, &format!("{path}/info.json")) else { continue };
            let info: Value = serde_json::from_slice(&bytes).unwrap();
            let stable = offsets.committed_end.unwrap_or(offsets.latest);
            if info["log_end_offset"] != json!(offsets.latest) {
                continue;
            }
            assert_eq!(info["log_start_offset"], offsets.earliest, "{what}");
            assert_eq!(info["last_stable_offset"], stable, "{what}");
            let listed = info["open_transactions"].as_array().unwrap();
            assert_eq!(listed.is_empty(), stable == offsets.latest, "{what}");
            if let Some(oldest) = listed.first() {
                let lines = batch_lines::of(case, &partition);
                let begun = lines.iter().find(|line| line.number("baseOffset") == stable).unwrap();
                assert_eq!(oldest["first_offset"], stable, "{what}");
                for (name, theirs) in [
                    ("producer_id", "producerId"),
                    ("producer_epoch", "producerEpoch"),
                    ("since", "CreateTime"),
                ] {
                    assert_eq!(oldest[name], begun.number(theirs), "{what}: {name}");
                }
                open += 1;
            }
            if let Ok(text) = fs::read_to_string(partition.dir.join("leader-epoch-checkpoint")) {
                let lines =
                    text.lines().skip(2).map(|line| line.split(' ').map(|n| n.parse::<i64>().unwrap()));
                let theirs: Vec<Vec<i64>> = lines.map(Iterator::collect).collect();
                let ours = info["leader_epochs"].as_array().unwrap().iter();
                let ours: Vec<_> = ours
                    .map(|e| ["epoch", "start_offset"].map(|n| e[n].as_i64().unwrap()).to_vec())
                    .collect();
                assert_eq!(ours, theirs, "{what}");
                epochs += theirs.len();
            }
            checked += 1;
        }
    }
    assert!(checked > 60 && open > 4 && epochs > 60, "{checked} {open} {epochs}");
}

fn record(offset: i64, timestamp: i64, len: usize) -> ShownRecord {
    let text = format!("{offset} ").repeat(len);
    let (key, value) = (Some(b"key".to_vec()), Some(text.into_bytes()));
    ShownRecord { offset, timestamp, key, value, headers: Vec::new() }
}

#[test]
fn the_compression_ratio_compares_with_the_uncompressed_batch() {
    let all = [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];
    for (magic, codecs) in [(0, &all[..3]), (1, &all[..3]), (2, &all[..])] {
        let plan = |codec| Plan::of((0..20).map(|n| record(n, n, 40)).collect(), codec).with_magic(magic);
        let plain: usize =
            batches::encode(&plan(Compression::None)).iter().map(|entry| entry.bytes.len()).sum();
        for codec in codecs {
            let bytes = batches::encode(&plan(*codec)).remove(0).bytes;
            let directory = Directory::default();
            directory.write_segment(0, &bytes);
            let fs = shown::open_default(directory.spec());
            let said = &info(&fs, "t/0")["codecs"][0];
            assert_eq!(
                (&said["bytes"], &said["uncompressed_bytes"]),
                (&json!(bytes.len()), &json!(plain)),
                "{codec:?}"
            );
            let ratio = bytes.len() as f64 / plain as f64;
            assert!((said["ratio"].as_f64().unwrap() - ratio).abs() <= 0.0005, "{said}");
        }
    }
}

/// Three segments of about 7 MiB each, with null keys, null values and timestamps that go backwards. Returns
/// all records too.
fn large() -> (Directory, Vec<ShownRecord>) {
    let (directory, mut all) = (Directory::default(), Vec::new());
    for segment in 0..3 {
        let (mut bytes, mut entries) = (Vec::new(), Vec::new());
        for batch in 0..700 {
            let first = segment * 7000 + batch * 10;
            let mut records: Vec<_> =
                (first..first + 10).map(|n| record(n, 1_700_000_000_000 + n, 200)).collect();
            records[3].key = None;
            records[5].value = None;
            records[9].timestamp -= 100;
            let plan = Plan::of(records.clone(), Compression::None);
            let entry = batches::encode(&plan).remove(0);
            bytes.extend(&entry.bytes);
            entries.push(entry);
            all.extend(records);
        }
        directory.write_segment(segment * 7000, &bytes);
        let index = model::offset_index(&model::Segment { base: segment * 7000, entries }, 1);
        fs::write(directory.file(segment * 7000, "index"), index).unwrap();
    }
    (directory, all)
}

fn of_shown(records: &[ShownRecord]) -> Value {
    let expected = |record: &ShownRecord| {
        let ShownRecord { offset, timestamp, key, value, .. } = record.clone();
        let timestamp_type = fixtures::TimestampType::CreateTime;
        ExpectedRecord {
            offset,
            timestamp,
            timestamp_type,
            leader_epoch: None,
            key,
            value,
            headers: Vec::new(),
        }
    };
    of_records(&records.iter().map(expected).collect::<Vec<_>>())
}

#[test]
#[ignore = "needs a large input"]
fn large_partitions_are_counted_while_reading_and_the_counts_are_saved() {
    let (directory, all) = large();
    let cache = tempfile::tempdir().unwrap();
    let options = || Options {
        cache: CacheOptions { directory: Some(cache.path().join("c")), ..CacheOptions::default() },
        ..Options::default()
    };
    let fs = shown::open(directory.spec(), options());
    let before = info(&fs, "t/0");
    assert_fields(
        &before,
        &json!({ "measured_to": 0, "records": null, "batches": null, "log_end_offset": 21_000 }),
        "new",
    );
    let ends = of_shown(&all);
    for name in ["first_offset", "first_timestamp", "last_offset", "last_timestamp"] {
        assert_eq!(before[name], ends[name], "{name}");
    }
    // Reading in any format counts the records. First one segment is read, then all of them.
    shown::read(&fs, "t/0/by-segment/00000000000000000000.tsv");
    let partly = info(&fs, "t/0");
    assert_eq!((&partly["measured_to"], &partly["batches"]), (&json!(7000), &json!(700)));
    assert_eq!(partly["records"], 7000);
    shown::read(&fs, "t/0/log.jsonl");
    let whole = |fs: &Fs, what: &str| {
        let info = info(fs, "t/0");
        assert_fields(&info, &of_shown(&all), what);
        assert_fields(&info, &json!({ "measured_to": 21_000, "batches": 2100 }), what);
    };
    whole(&fs, "read");
    let again = shown::open(directory.spec(), options());
    whole(&again, "from the cache");
    let count = |fs: &Fs, name: &str| Metrics::parse(&shown::text(fs, ".topicfs/metrics")).get(name, &[]);
    // The first segment was measured in two formats.
    assert_eq!(count(&fs, "topicfs_measurements_saved_total"), 4.0);
    assert_eq!(count(&again, "topicfs_measurements_loaded_total"), 3.0);
    // New records are counted once.
    let more = record(21_000, 1, 1);
    directory.append(14_000, &plain_batch([more.clone()]));
    let all = [all.as_slice(), &[more]].concat();
    for (fs, what) in [(fs, "grown"), (again, "grown since it was kept")] {
        let info = info(&fs, "t/0");
        assert_fields(&info, &of_shown(&all), what);
        assert_fields(&info, &json!({ "measured_to": 21_001, "batches": 2101 }), what);
    }
    // Damaged files in the cache are ignored.
    for entry in fs::read_dir(cache.path().join("c")).unwrap() {
        fs::write(entry.unwrap().path(), b"nonsense").unwrap();
    }
    assert_eq!(info(&shown::open(directory.spec(), options()), "t/0")["measured_to"], 0);
}

#[test]
fn counts_respect_a_log_start_and_a_high_watermark_within_a_segment() {
    let (directory, all) = large();
    let fs = shown::open_default(directory.spec());
    shown::read(&fs, "t/0/log");
    for start in [1, 12, 15, 3_333, 6_999, 7_000, 7_004, 20_999] {
        directory.set_log_start(start);
        let expected = of_shown(&all[usize::try_from(start).unwrap()..]);
        let info = info(&fs, "t/0");
        for (name, value) in expected.as_object().unwrap() {
            let is_far = start == 3_333 || start == 6_999 || start == 20_999;
            let is_count = ["null_keys", "null_values", "timestamps_out_of_order"].contains(&name.as_str());
            let value = if is_far && is_count { &Value::Null } else { value };
            assert_eq!(&info[name], value, "{name} from {start}");
        }
    }
    // The high watermark from the checkpoint.
    let mark = directory.path().join("replication-offset-checkpoint");
    fs::write(mark, "0\n1\nt 0 20994\n").unwrap();
    directory.set_log_start(15);
    let options: Options = TopicOptions {
        up_to: topicfs::internals::opened::options::UpTo::HighWatermark,
        ..TopicOptions::default()
    }
    .into();
    let fs = shown::open(directory.spec(), options);
    shown::read(&fs, "t/0/log");
    let info = info(&fs, "t/0");
    assert_fields(&info, &of_shown(&all[15..20_994]), "to the high watermark");
    assert_eq!((&info["measured_to"], &info["high_watermark"]), (&json!(20_994), &json!(20_994)));
}

#[test]
fn index_completes_the_counts_of_many_small_segments() {
    let scripts = Scripts::new();
    scripts.succeed("mkdir d; for n in 1 900 900 1 900; do seq -f %0800g $n | topicfs append --create -o segment.bytes=500000 d t/0; done");
    let info = |name| scripts.succeed(&format!("topicfs cat -o cache_dir=$PWD/cache-{name} d t/{name}/info"));
    for name in ["0", "0@uncommitted"] {
        let before = info(name);
        assert!(before.contains("producers               unknown"), "{before}");
        let (command, _) = before.split_once("cover that; ").unwrap().1.split_once(" measures").unwrap();
        scripts.succeed(&format!("{command} -o cache_dir=$PWD/cache-{name} d"));
        assert!(info(name).contains("2702, the log's end\nrecords                 2702\n"), "{}", info(name));
    }
    scripts.succeed("gzip d/t-0/00000000000000000000.log");
    assert!(info("0").contains("a mount measures the log"), "{}", info("0"));
    let fs = shown::open_default(scripts.path("d"));
    shown::read(&fs, "t/0/log");
    assert_eq!(shown::info(&fs, "t/0")["records"], 2702);
}

#[test]
fn info_of_a_large_partition_reads_little() {
    let (directory, _) = large();
    let cache = tempfile::tempdir().unwrap();
    let script = format!(
        "'{}' cat '{}' t/0/info.json > /dev/null && grep rchar /proc/$$/io",
        env!("CARGO_BIN_EXE_topicfs"),
        directory.spec()
    );
    let output =
        Command::new("sh").args(["-c", &script]).env("XDG_CACHE_HOME", cache.path()).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let read: u64 = text.trim().trim_start_matches("rchar: ").parse().unwrap_or_else(|_| panic!("{text}"));
    assert!(read < 3 << 19, "{read} bytes");
}

#[test]
fn a_last_record_that_was_not_looked_for_is_unknown() {
    let (directory, _) = large();
    fs::remove_file(directory.file(14_000, "index")).unwrap();
    let text = shown::read(&shown::open_default(directory.spec()), "t/0/info");
    let text = String::from_utf8(text).unwrap();
    assert!(text.contains("\nlast record             unknown\n"), "{text}");
}

/// If the end of the log hasn't been measured, the newest snapshot shows which transactions are open.
#[test]
fn open_transactions_of_a_large_partition_are_read_from_its_snapshot() {
    let case = fixtures::case("4.4.0", "txn");
    let (large, _) = large();
    let partition = case.partitions().into_iter().find(|p| p.committed_differ().is_some()).unwrap();
    let stable = partition.offsets().unwrap().committed_end.unwrap();
    let snapshots = fs::read_dir(&partition.dir).unwrap().map(|entry| entry.unwrap().path());
    let newest = snapshots.filter(|path| path.extension().is_some_and(|e| e == "snapshot")).max().unwrap();
    let open = |large: &Directory| info(&shown::open_default(large.spec()), "t/0");
    assert_eq!(open(&large)["open_transactions"], Value::Null, "nothing tells");
    fs::copy(&newest, large.file(21_000, "snapshot")).unwrap();
    let told = open(&large);
    assert_eq!((&told["last_stable_offset"], &told["measured_to"]), (&json!(stable), &json!(0)));
    // Batches after the snapshot are read too.
    let producer = told["open_transactions"][0]["producer_id"].as_i64().unwrap();
    large.append(14_000, &batches::encode(&Plan::marker(21_000, producer, true))[0].bytes);
    let told = open(&large);
    assert!(told["last_stable_offset"].as_i64().unwrap() > stable, "{}", told["open_transactions"]);
    // A snapshot far from the end says nothing about the current state.
    fs::rename(large.file(21_000, "snapshot"), large.file(100, "snapshot")).unwrap();
    assert_eq!(open(&large)["open_transactions"], Value::Null);
}

#[test]
fn a_long_list_of_leader_epochs_is_shortened() {
    let directory = Directory::default();
    directory.write_segment(0, &[]);
    let entries: String = (0..13).map(|epoch| format!("{epoch} {}\n", epoch * 10)).collect();
    fs::write(directory.path().join("t-0/leader-epoch-checkpoint"), format!("0\n13\n{entries}")).unwrap();
    let fs = shown::open_default(directory.spec());
    let shown = shown::text(&fs, "t/0/info");
    let epochs = shown.lines().find_map(|line| line.strip_prefix("leader epochs")).unwrap();
    assert!(epochs.trim().starts_with("3 earlier ones, 3 from 30, 4 from 40, "), "{epochs}");
}
