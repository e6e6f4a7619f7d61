//! Valid logs that other tools have read wrongly: codecs, large or binary values, counts and sizes. Each test names
//! the original report.

use std::time::SystemTime;

use crate::common::batches::{self, Entry, Plan};
use crate::common::fixtures::{self, Case, Partition};
use crate::common::model::{Directory, Numbers};
use crate::common::shown::{self, ShownRecord, info};
use kafka_protocol::records::Compression;
use serde_json::Value;
use topicfs::internals::fs::error::FsError;
use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::opened::options::Options;
use topicfs::internals::view::formats::format::Formats;
use topicfs::internals::view::formats::template::Template;
use topicfs::internals::view::scope::Effort;

fn record(offset: i64, value: &[u8]) -> ShownRecord {
    ShownRecord::new(offset, 1_700_000_000_000 + offset, value.to_vec()).with_key(format!("k{offset}"))
}

/// A batch with the offsets `first` to `last`. The values are `v` and the offset.
pub fn batch(first: i64, last: i64) -> Entry {
    let records = (first..=last).map(|offset| record(offset, format!("v{offset}").as_bytes())).collect();
    batches::encode(&Plan::of(records, Compression::None)).remove(0)
}

pub fn concat(entries: &[Entry]) -> Vec<u8> {
    entries.iter().flat_map(|entry| entry.bytes.clone()).collect()
}

pub fn lines(range: std::ops::RangeInclusive<i64>) -> Vec<u8> {
    range.flat_map(|offset| format!("v{offset}\n").into_bytes()).collect()
}

pub fn open(directory: &Directory) -> Fs {
    shown::open_default(directory.spec())
}

pub fn problems(fs: &Fs) -> String {
    shown::text(fs, "t/0/problems")
}

/// Calls `check` for each partition of the case whose topic passes `is_wanted`.
fn for_fixture(case: &Case, is_wanted: impl Fn(&str) -> bool, mut check: impl FnMut(&Fs, &Partition, &str)) {
    let fs = shown::open_default(case.data());
    let mut checked = 0;
    for partition in case.partitions().iter().filter(|partition| is_wanted(&partition.topic)) {
        check(&fs, partition, &format!("{}/{}", partition.topic, partition.number));
        checked += 1;
    }
    assert!(checked > 0, "{}", case.name);
}

fn assert_as_consumed(fs: &Fs, partition: &Partition, path: &str) {
    let shown = shown::records(&shown::read(fs, &format!("{path}/log.jsonl")));
    let consumed = partition.records();
    assert_eq!(shown.len(), consumed.len(), "{path}");
    for (shown, consumed) in shown.iter().zip(&consumed) {
        assert_eq!((shown.offset, shown.timestamp), (consumed.offset, consumed.timestamp), "{path}");
        assert!(shown.value == consumed.value, "{path}: offset {}", shown.offset);
    }
}

/// apache/kafka#4396: the dump tool hid the payloads of compressed topics unless it got a second option.
#[test]
fn records_of_compressed_batches_are_shown_without_an_option() {
    for (version, name) in [("4.4.0", "codecs"), ("0.8.2.2", "codecs")] {
        for_fixture(
            &fixtures::case(version, name),
            |topic| topic.contains("gzip"),
            |fs, partition, path| {
                assert_as_consumed(fs, partition, path);
                let last = partition.records().pop().unwrap();
                assert_eq!(shown::read(fs, &format!("{path}/by-offset/last-1")), last.value.unwrap());
            },
        );
    }
}

/// KAFKA-6834, KAFKA-5316: batches larger than `max.message.bytes`, or than a tool's own limit of 5 MiB.
#[test]
#[ignore = "a long load"]
fn a_record_of_20_mib_is_read_without_an_option() {
    let value = Numbers::new(22).bytes(20 << 20);
    let large = Plan::of(vec![record(1, &value)], Compression::None);
    let directory = Directory::default();
    directory.write_segment(0, &concat(&[batch(0, 0), batches::encode(&large).remove(0), batch(2, 2)]));
    let fs = open(&directory);
    assert!(shown::read(&fs, "t/0/by-offset/1") == value);
    assert!(shown::read(&fs, "t/0/log") == [b"v0\n", &value[..], b"\nv2\n"].concat());
    assert_eq!(problems(&fs), "");
}

/// redpanda-data/kminion#56: in compacted or transactional topics, end offset minus start offset is not the
/// number of records.
#[test]
fn info_counts_the_records_that_the_log_shows() {
    for name in ["compacted", "txn", "deleted-records"] {
        for_fixture(
            &fixtures::case("4.4.0", name),
            |_| true,
            |fs, _, path| {
                let shown = shown::records(&shown::read(fs, &format!("{path}/log.jsonl"))).len();
                assert_eq!(info(fs, path)["records"], shown, "{path}");
                let committed = format!("{path}@committed");
                let shown = shown::records(&shown::read(fs, &format!("{committed}/log.jsonl"))).len();
                assert_eq!(info(fs, &committed)["records"], shown, "{committed}");
            },
        );
    }
}

/// twmb/kcl#10: a `read_committed` consumer was stuck at an open transaction, and no tool named the producer.
#[test]
fn info_names_the_open_transaction() {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
    let since = i64::try_from(now.as_millis()).unwrap() - 3_600_000;
    let mut begun = Plan::of(vec![ShownRecord { timestamp: since, ..record(144, b"x") }], Compression::None);
    (begun.producer, begun.is_transactional) = (2000, true);
    let mut other = Plan::of(vec![record(145, b"y")], Compression::None);
    (other.producer, other.is_transactional) = (2001, true);
    let directory = Directory::default();
    let batches = [batch(0, 143), batches::encode(&begun).remove(0), batches::encode(&other).remove(0)];
    let marker = batches::encode(&Plan::marker(146, 2001, true)).remove(0);
    directory.write_segment(0, &concat(&[&batches[..], &[marker, batch(147, 150)]].concat()));
    for partition in ["t/0", "t/0@committed"] {
        let fs = open(&directory);
        let info = info(&fs, partition);
        assert_eq!(info["last_stable_offset"], 144, "{partition}");
        let [open] = info["open_transactions"].as_array().unwrap().as_slice() else { panic!("{info}") };
        let said = ["producer_id", "producer_epoch", "first_offset", "since"].map(|name| open[name].as_i64());
        assert_eq!(said, [Some(2000), Some(0), Some(144), Some(since)]);
        assert_eq!(open["age"], "60 min");
        let text = shown::text(&fs, &format!("{partition}/info"));
        assert!(text.contains("producer 2000, epoch 0, from offset 144, since "), "{text}");
        assert!(text.contains(", for 60 min\n"), "{text}");
    }
}

/// edenhill/kcat#219: reading the last ten records of a topic that holds three.
#[test]
fn the_last_ten_of_three_are_three() {
    let directory = Directory::default();
    directory.write_segment(0, &batch(0, 2).bytes);
    let fs = open(&directory);
    for name in ["-10...jsonl", "last-10...jsonl"] {
        assert_eq!(shown::records(&shown::read(&fs, &format!("t/0/by-offset/{name}"))).len(), 3);
    }
    assert_eq!(shown::read(&fs, "t/0/by-offset/-3"), b"v0");
    for name in ["-4", "last-4", "last-4.jsonl", "3"] {
        assert!(matches!(fs.resolve(&format!("t/0/by-offset/{name}")), Err(FsError::NotFound)), "{name}");
    }
}

/// zendesk/ruby-kafka#706: in topics with LogAppendTime, the client added each record's delta to the batch's
/// time.
#[test]
fn log_append_time_is_the_time_of_the_whole_batch() {
    for_fixture(&fixtures::case("4.4.0", "times"), |topic| topic.contains("append"), assert_as_consumed);
    for (magic, codec) in [(2, Compression::Gzip), (2, Compression::None), (1, Compression::Gzip)] {
        let mut plan = Plan::of((0..3).map(|offset| record(offset, b"x")).collect(), codec).with_magic(magic);
        plan.append_time = Some(1_800_000_000_000);
        let directory = Directory::default();
        directory.write_segment(0, &concat(&batches::encode(&plan)));
        let fs = open(&directory);
        let times = shown::records(&shown::read(&fs, "t/0/log.jsonl"));
        assert!(times.iter().all(|record| record.timestamp == 1_800_000_000_000), "{times:?}");
        let json = shown::text(&fs, "t/0/by-offset/1.json");
        assert!(json.contains("LogAppendTime"), "{json}");
    }
}

/// kafka-protocol-rs#79, #148: the check for the Java framing consumed the first bytes of raw snappy data.
#[test]
fn raw_and_framed_snappy_in_one_segment() {
    let mut entries = Vec::new();
    for len in [0, 1, 5, 15, 16, 40, 70_000] {
        for is_raw in [false, true] {
            let offset = entries.len() as i64;
            let value = Numbers::new(len as u64).bytes(len);
            let framed = Plan::of(vec![record(offset, &value)], Compression::Snappy);
            let mut entry = batches::encode(&framed).remove(0);
            if is_raw {
                let plain = Plan { codec: Compression::None, ..framed };
                entry.bytes = batches::encode(&plain).remove(0).bytes;
                let raw = snap::raw::Encoder::new().compress_vec(&entry.bytes[61..]).unwrap();
                entry.bytes.truncate(61);
                entry.bytes.extend(raw);
                entry.bytes[22] |= Compression::Snappy as u8;
                batches::seal(&mut entry.bytes);
            }
            entries.push(entry);
        }
    }
    let directory = Directory::default();
    directory.write_segment(0, &concat(&entries));
    let fs = open(&directory);
    let expected: Vec<_> = entries.iter().flat_map(|entry| entry.records.clone()).collect();
    assert!(shown::records(&shown::read(&fs, "t/0/log.jsonl")) == expected, "{}", problems(&fs));
}

/// kafkaex/kafka_ex#38: only the first chunk of snappy sets over 32 KiB was decoded.
#[test]
fn all_chunks_of_large_snappy_sets() {
    for (version, name) in [("0.8.2.2", "codecs"), ("4.4.0", "codecs")] {
        for_fixture(&fixtures::case(version, name), |topic| topic.contains("snappy"), assert_as_consumed);
    }
    for magic in [0, 1, 2] {
        let records: Vec<_> =
            (0..50).map(|offset| record(offset, &Numbers::new(offset as u64).bytes(4000))).collect();
        let entries = batches::encode(&Plan::of(records, Compression::Snappy).with_magic(magic));
        let directory = Directory::default();
        directory.write_segment(0, &concat(&entries));
        let shown = shown::records(&shown::read(&open(&directory), "t/0/log.jsonl"));
        assert!(shown == entries[0].records, "magic {magic}");
    }
}

/// kafka4beam/brod#628: Java producers write zstd frames without the size of their content.
#[test]
fn zstd_frames_without_a_content_size() {
    for_fixture(&fixtures::case("4.4.0", "codecs"), |topic| topic.contains("zstd"), assert_as_consumed);
    for_fixture(&fixtures::case("4.4.0", "big-batch"), |_| true, assert_as_consumed);
}

/// edenhill/kcat#29: null and empty values looked the same.
#[test]
fn null_is_not_empty() {
    let of = |offset: i64, field: Option<&[u8]>| ShownRecord {
        key: field.map(<[u8]>::to_vec),
        value: field.map(<[u8]>::to_vec),
        headers: vec![(b"h".to_vec(), field.map(<[u8]>::to_vec))],
        timestamp: 5,
        ..record(offset, b"")
    };
    let records = vec![of(0, None), of(1, Some(b"")), of(2, Some(b"null")), of(3, Some(b"\\N"))];
    let entry = batches::encode(&Plan::of(records.clone(), Compression::None)).remove(0);
    let directory = Directory::default();
    directory.write_segment(0, &entry.bytes);
    let fs = open(&directory);
    assert_eq!(shown::records(&shown::read(&fs, "t/0/log.jsonl")), records);
    assert_eq!(
        shown::read(&fs, "t/0/log.tsv"),
        b"0\t5\t\\N\t\\N\n1\t5\t\t\n2\t5\tnull\tnull\n3\t5\t\\\\N\t\\\\N\n"
    );
    let json = shown::text(&fs, "t/0/log.jsonl");
    assert!(json.contains(r#""key":null,"value":null,"headers":[["h",null]]"#), "{json}");
    assert!(json.contains(r#""key":"","value":"","headers":[["h",""]]"#), "{json}");
    assert_eq!(shown::read(&fs, "t/0/by-offset/1"), b"");
    // kcat's format strings can show the difference by lengths.
    let mut formats = Formats::default();
    formats.add("lengths", Template::parse(r"%o %K=%k %S=%s %h\n").unwrap()).unwrap();
    let fs = shown::open(directory.spec(), Options { formats: formats.into(), ..Options::default() });
    assert_eq!(
        shown::read(&fs, "t/0/log.lengths").escape_ascii().to_string(),
        r"0 -1= -1= h=NULL\n1 0= 0= h=\n2 4=null 4=null h=null\n3 2=\\N 2=\\N h=\\N\n"
    );
    for_fixture(&fixtures::case("4.4.0", "shapes"), |_| true, assert_as_consumed);
}

/// apache/pinot#17899: binary keys and values were altered, truncated, or turned into JSON that jq refuses.
#[test]
fn binary_keys_values_and_headers_are_exact_and_json_is_valid() {
    let odd: &[&[u8]] =
        &[b"\0\0\0\x01\x02", b"\xc3\x28", b"\x1b[31m\x07", "\u{85}\u{9b}31m é \u{2028}".as_bytes(), b"\"\\/"];
    let records: Vec<_> = (0_i64..)
        .zip(odd)
        .map(|(offset, bytes)| ShownRecord {
            key: Some(bytes.to_vec()),
            headers: vec![(bytes.to_vec(), Some(bytes.to_vec())), (bytes.to_vec(), None)],
            ..record(offset, bytes)
        })
        .collect();
    let directory = Directory::default();
    directory.write_segment(0, &concat(&batches::encode(&Plan::of(records.clone(), Compression::None))));
    let fs = open(&directory);
    let json = shown::read(&fs, "t/0/log.jsonl");
    assert_eq!(shown::records(&json), records);
    let text = String::from_utf8(json).unwrap();
    assert!(!text.chars().any(|c| c.is_control() && c != '\n'), "{text:?}");
    assert!(text.contains(r#"{"base64":"wyg="}"#), "{text}");
    for (offset, bytes) in odd.iter().enumerate() {
        assert_eq!(&shown::read(&fs, &format!("t/0/by-offset/{offset}")), bytes);
        assert_eq!(&shown::read(&fs, &format!("t/0/by-offset/{offset}.key")), bytes);
        let _: Value =
            serde_json::from_slice(&shown::read(&fs, &format!("t/0/by-offset/{offset}.json"))).unwrap();
    }
}

/// ggreer/the_silver_searcher#446, uutils/coreutils#2935: files that report size 0 or a wrong size.
#[test]
fn the_size_of_a_file_equals_the_number_of_bytes_read() {
    let case = fixtures::case("4.4.0", "codecs");
    let fs = shown::open_default(case.data());
    let mut checked = 0;
    for partition in case.partitions() {
        let path = format!("{}/{}", partition.topic, partition.number);
        for directory in ["", "/by-segment", "/by-offset/last-9..", "/segments", "/by-offset"] {
            for name in shown::names(&fs, &format!("{path}{directory}")) {
                let file = format!("{path}{directory}/{name}");
                let node = fs.resolve(&file).unwrap();
                if !node.is_dir() {
                    let size = fs.attributes(0, &node, Effort::All).unwrap().size;
                    assert_eq!(size, shown::read(&fs, &file).len() as u64, "{file}");
                    checked += 1;
                }
            }
        }
    }
    assert!(checked > 100, "{checked}");
}

/// libfuse/python-fuse#64: with invented sizes, `cat` never ended or printed 100 MiB of zeros.
#[test]
fn a_read_at_or_beyond_the_end_returns_nothing() {
    let directory = Directory::default();
    directory.write_segment(0, &concat(&[batch(0, 2), batch(3, 3)]));
    let names = [
        "log",
        "log.jsonl",
        "tail.tsv",
        "by-offset/1",
        "by-offset/..2.txt",
        "by-offset/2..2.log",
        "info",
        "problems",
    ];
    for name in names.iter().chain(&["by-segment/00000000000000000000", "segments/00000000000000000000.log"])
    {
        let fs = open(&directory);
        let node = fs.resolve(&format!("t/0/{name}")).unwrap();
        let before = fs.attributes(0, &node, Effort::Bytes(0)).unwrap().size;
        let content = fs.content(0, &node).unwrap();
        let read = |at: u64| {
            let mut out = Vec::new();
            fs.read_content(&content, at, 4096, &mut out).unwrap();
            out.len() as u64
        };
        let len = read(0);
        assert!(before == 0 || before == len, "{name}: {before} of {len}");
        for at in [len, len + 1, len + 4096, 1 << 40, 1 << 62] {
            assert_eq!(read(at), 0, "{name} at {at}");
        }
        assert_eq!(fs.attributes(0, &node, Effort::All).unwrap().size, len, "{name}");
    }
}

/// A beginner with a hex dump could not match the bytes to the documentation. So `.json` shows the positions.
#[test]
fn the_positions_of_a_record_and_its_batch_are_shown() {
    let mut compared = 0;
    for (version, name) in [("0.8.2.2", "codecs"), ("0.10.2.2", "codecs"), ("4.4.0", "codecs")] {
        let is_wanted = |topic: &str| !topic.starts_with("__") && topic != "big" && !topic.contains("dots");
        for_fixture(&fixtures::case(version, name), is_wanted, |fs, partition, path| {
            for segment in segments_of(partition) {
                let bytes = std::fs::read(partition.dir.join(format!("{segment}.log"))).unwrap();
                let dump =
                    std::fs::read(partition.expect.join(format!("{segment}.log.dump"))).unwrap_or_default();
                for line in String::from_utf8_lossy(&dump).lines() {
                    compared += usize::from(assert_placed(fs, path, line, &bytes));
                }
            }
        });
    }
    println!("{compared} records looked up by what Kafka's tool says of their batches");
    assert!(compared > 250, "{compared}");
}

/// The base offsets of a partition's segments, as in the file names.
fn segments_of(partition: &Partition) -> Vec<String> {
    let names = std::fs::read_dir(&partition.dir).unwrap().map(|entry| entry.unwrap().file_name());
    let logs = names.filter_map(|name| Some(name.to_str()?.strip_suffix(".log")?.to_owned()));
    logs.collect()
}

/// Compares a batch in the output of `kafka-dump-log` with the `.json` of its last record. Returns false if
/// the line describes no data batch.
fn assert_placed(fs: &Fs, path: &str, line: &str, bytes: &[u8]) -> bool {
    let field = |name: &str| {
        let rest = line.split_once(&format!("{name}: "))?.1;
        rest.split(' ').next().map(str::to_owned)
    };
    let number = |name: &str| field(name).unwrap().parse::<u64>().unwrap();
    let last = match (line.starts_with("offset: "), line.starts_with("baseOffset: ")) {
        (true, _) => number("offset"),
        (_, true) if field("isControl").as_deref() == Some("false") => number("lastOffset"),
        _ => return false,
    };
    let json: Value =
        serde_json::from_slice(&shown::read(fs, &format!("{path}/by-offset/{last}.json"))).unwrap();
    let batch = &json["batch"];
    for name in ["position", "size", "magic", "crc"] {
        assert_eq!(batch[name].as_u64(), Some(number(name)), "{path}, {last}: {name}");
    }
    let (codec, position) = (field("compresscodec").unwrap(), number("position") as usize);
    assert_eq!(batch["codec"], *codec, "{path}, {last}");
    let attributes = if number("magic") == 2 { bytes[position + 22] } else { bytes[position + 17] };
    assert_eq!(batch["attributes"].as_u64(), Some(attributes.into()), "{path}, {last}");
    for part in ["key", "value"] {
        let at = json[format!("{part}_position")].as_u64();
        let Some(text) = json[part].as_str() else { continue };
        assert_eq!(at.is_some(), codec == "none", "{path}, {last}");
        if let Some(at) = at {
            let there = &bytes[at as usize..][..text.len()];
            assert_eq!(there, text.as_bytes(), "{path}, {last}: {part} at {at}");
        }
    }
    true
}
