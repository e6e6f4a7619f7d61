//! `topics.tsv` and the `info` files of topics, compared with the answers of the broker and its consumer.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crate::common::batch_lines;
use crate::common::batches::{self, Plan, plain_batch};
use crate::common::fixtures::{self, Reading};
use crate::common::model::Directory;
use crate::common::mounted::{self, Mounted};
use crate::common::shown::{self, ShownRecord};
use kafka_protocol::records::Compression;
use serde_json::{Value, json};
use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::opened::options::topic_options::TopicOptions;
use topicfs::internals::opened::options::{From, Options};

/// The lines of `topics.tsv`, by `topic/partition`.
fn topics(fs: &Fs) -> BTreeMap<String, Vec<String>> {
    let text = shown::text(fs, "topics.tsv");
    let mut lines = BTreeMap::new();
    for line in text.lines() {
        let mut fields: Vec<_> = line.split('\t').map(str::to_owned).collect();
        let rest = fields.split_off(2);
        assert_eq!(rest.len(), 4, "{line}");
        assert!(lines.insert(fields.join("/"), rest).is_none(), "{line}");
    }
    lines
}

fn log_bytes(directory: &Path) -> u64 {
    let files = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    files.filter(|p| p.extension().is_some_and(|e| e == "log")).map(|p| fs::metadata(p).unwrap().len()).sum()
}

fn iso(ms: i64) -> String {
    format!("{:.3}", jiff::Timestamp::from_millisecond(ms).unwrap())
}

#[test]
fn topics_tsv_has_the_brokers_offsets_for_each_partition() {
    let (mut checked, mut deleted) = (0, 0);
    for name in ["txn", "deleted-records", "segments", "compacted", "codecs", "times", "magic", "epochs"] {
        let case = fixtures::case("4.4.0", name);
        let fs = shown::open_default(case.data());
        let lines = topics(&fs);
        for partition in case.partitions() {
            let (Some(offsets), Reading::AsOnDisk | Reading::AboveLogStart(_)) =
                (partition.offsets(), partition.reading)
            else {
                continue;
            };
            let path = format!("{}/{}", partition.topic, partition.number);
            let last = batch_lines::of(&case, &partition).pop();
            let time = last.map(|line| {
                let times = ["CreateTime", "LogAppendTime"].into_iter();
                let mut times = times.filter(|name| line.has(name)).map(|name| line.number(name));
                times.next().filter(|time| *time != -1)
            });
            let time = time.flatten().map_or("-".to_owned(), iso);
            let bytes = log_bytes(&partition.dir).to_string();
            let expected = [offsets.earliest.to_string(), offsets.latest.to_string(), bytes, time];
            assert_eq!(lines[&path], expected, "{name} {path}");
            checked += 1;
            deleted += usize::from(offsets.earliest > 0);
        }
    }
    assert!(checked > 40 && deleted >= 5, "{checked} {deleted}");
}

#[test]
fn a_topics_info_lists_its_partitions_and_counts() {
    let case = fixtures::case("4.4.0", "txn");
    let fs = shown::open_default(case.data());
    let read = || -> Value { serde_json::from_slice(&shown::read(&fs, "txn-b/info.json")).unwrap() };
    let info = read();
    let lines = topics(&fs);
    let partitions = case.partitions();
    let own: Vec<_> = partitions.iter().filter(|partition| partition.topic == "txn-b").collect();
    assert_eq!(info["partitions"].as_array().unwrap().len(), own.len());
    for (row, partition) in info["partitions"].as_array().unwrap().iter().zip(&own) {
        let line = &lines[&format!("txn-b/{}", partition.number)];
        let said = ["start_offset", "end_offset", "bytes"].map(|name| row[name].to_string());
        assert_eq!(said[..], line[..3]);
        assert_eq!(iso(row["last_timestamp"].as_i64().unwrap()), line[3]);
        assert_eq!((&row["partition"], &row["records"]), (&json!(partition.number), &Value::Null));
        shown::read(&fs, &format!("txn-b/{}/log", partition.number));
    }
    let info = read();
    let counts: Vec<u64> = own.iter().map(|partition| partition.committed_at_rest().len() as u64).collect();
    for (row, count) in info["partitions"].as_array().unwrap().iter().zip(&counts) {
        assert_eq!(row["records"], *count);
    }
    assert_eq!(info["records"], counts.iter().sum::<u64>());
    assert_eq!(info["bytes"], own.iter().map(|partition| log_bytes(&partition.dir)).sum::<u64>());
    assert!(info["topic_id"].as_str().unwrap().len() == 22, "{info}");
    let text = shown::text(&fs, "txn-b/info");
    assert!(text.starts_with("topic       txn-b\ntopic id    "), "{text}");
    assert_eq!(text.lines().count(), 5 + 2 + own.len(), "{text}");
    assert_eq!(shown::names(&fs, "txn-b").iter().filter(|name| name.starts_with("info")).count(), 2);
}

fn batch(first: i64, last: i64, time: i64) -> Vec<u8> {
    let record = |offset: i64| ShownRecord::new(offset, time, vec![b'v'; 50]);
    plain_batch((first..=last).map(record))
}

#[test]
fn values_that_need_a_scan_are_shown_as_a_dash() {
    let directory = Directory::default();
    // The newest segment is empty, so the last batch is in the one before it.
    directory.write_segment(0, &[batch(0, 4, 1000), batch(5, 5, 86_400_000)].concat());
    directory.write_segment(6, b"");
    directory.set_log_start(3);
    for topic in ["empty-0", "none-0", "large-0", "old-0", "gone-0", "packed-0", "topics.tsv-0"] {
        fs::create_dir(directory.path().join(topic)).unwrap();
    }
    let file = |name: &str| directory.path().join(name).join("00000000000000000000.log");
    fs::write(file("empty-0"), b"").unwrap();
    // This segment has no index, so only a scan would find the log end offset.
    fs::write(file("large-0"), batch(0, 9, 0).repeat(9000)).unwrap();
    let old = ShownRecord { offset: 0, timestamp: -1, key: None, value: None, headers: Vec::new() };
    let old = Plan::of(vec![old], Compression::None).with_magic(0);
    fs::write(file("old-0"), &batches::encode(&old).remove(0).bytes).unwrap();
    fs::write(file("packed-0").with_extension("log.gz"), [0x1f, 0x8b, 8, 0]).unwrap();
    let fs = shown::open_default(directory.spec());
    let text = shown::read(&fs, "topics.tsv/info");
    assert!(text.starts_with(b"topic       topics.tsv\n"), "the topic with this name is shown");
    fs::remove_dir(directory.path().join("topics.tsv-0")).unwrap();
    let (first, large, old) = (
        batch(0, 4, 0).len() + batch(5, 5, 0).len(),
        batch(0, 9, 0).len() * 9000,
        fs::metadata(file("old-0")),
    );
    let fs = shown::open_default(directory.spec());
    fs::remove_dir(directory.path().join("gone-0")).unwrap();
    let expected = BTreeMap::from(
        [
            ("t/0", ["3", "6", &first.to_string(), "1970-01-02T00:00:00.000Z"]),
            ("empty/0", ["0", "0", "0", "-"]),
            ("none/0", ["0", "0", "0", "-"]),
            ("large/0", ["0", "-", &large.to_string(), "-"]),
            ("old/0", ["0", "1", &old.unwrap().len().to_string(), "-"]),
            ("packed/0", ["0", "-", "4", "-"]),
        ]
        .map(|(path, row)| (path.to_owned(), row.map(str::to_owned).to_vec())),
    );
    let mut lines = topics(&fs);
    lines.remove("gone/0");
    assert_eq!(lines, expected);
    let all: Options = TopicOptions { from: From::FirstSegment, ..TopicOptions::default() }.into();
    assert_eq!(topics(&shown::open(directory.spec(), all))["t/0"][0], "0");
}

/// A `stat` may only look at a limited number of partitions. If there are more, the size is an estimate until
/// the file is opened.
#[test]
fn overviews_of_many_partitions_get_their_size_when_opened() {
    let directory = Directory::default();
    for number in 0..70 {
        let partition = directory.path().join(format!("many-{number}"));
        fs::create_dir(&partition).unwrap();
        fs::write(partition.join("00000000000000000000.log"), batch(0, number, 1000)).unwrap();
    }
    let Some(mount) = Mounted::new(directory.spec()) else { return };
    for file in ["topics.tsv", "many/info", "many/info.json"] {
        let path = mount.path(file);
        let estimate = fs::metadata(&path).unwrap().len();
        let open = fs::File::open(&path).unwrap();
        let size = open.metadata().unwrap().len();
        let mut read = Vec::new();
        std::io::Read::read_to_end(&mut { open }, &mut read).unwrap();
        assert_eq!(size, read.len() as u64, "{file}");
        assert!(estimate > size, "{file}");
    }
    let script = "awk '{n += $4} END {print NR, n}' topics.tsv; sort -nk4 topics.tsv | tail -n 1 | cut -f 2; cp topics.tsv /dev/stdout | wc -l; ls many | tail -n 2";
    let output =
        std::process::Command::new("sh").args(["-c", script]).current_dir(mount.point()).output().unwrap();
    assert_eq!(String::from_utf8(output.stdout).unwrap(), "71 2485\n69\n71\ninfo\ninfo.json\n");
    mounted::read(&mount.path("t/info"));
}
