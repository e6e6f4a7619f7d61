//! What crashes, restores and other programs leave in a data directory: torn tails, preallocated indexes, foreign
//! directories. Each test names the report of a tool that failed on it.

use std::fs::OpenOptions;
use std::time::{Duration, SystemTime};

use crate::common::model::Directory;
use crate::common::shown::{self, info};
use crate::formats::edge_cases::{batch, concat, lines, open, problems};
use serde_json::Value;
use topicfs::internals::fs::error::FsError;
use topicfs::internals::opened::options::OnDamage;
use topicfs::internals::opened::options::topic_options::TopicOptions;
use topicfs::internals::write::append::lock::DirectoryLock;

/// Sets the modification time to an hour ago, so that nobody seems to be writing to the segment.
fn age(directory: &Directory, base: i64) {
    let file = OpenOptions::new().append(true).open(directory.file(base, "log")).unwrap();
    file.set_modified(SystemTime::now() - Duration::from_secs(3600)).unwrap();
}

fn set_len(directory: &Directory, base: i64, extension: &str, len: u64) {
    let path = directory.file(base, extension);
    OpenOptions::new().create(true).truncate(false).write(true).open(path).unwrap().set_len(len).unwrap();
}

/// aio-libs/aiokafka#321: a consumer got stuck at a batch with a wrong checksum.
#[test]
fn the_log_continues_after_a_batch_with_a_wrong_checksum() {
    let entries = [batch(0, 2), batch(3, 5), batch(6, 8)];
    let (first, second) = (entries[0].bytes.len(), entries[1].bytes.len());
    let mut bytes = concat(&entries);
    bytes[first + 80] ^= 1;
    let directory = Directory::default();
    directory.write_segment(0, &bytes);
    let fs = open(&directory);
    assert_eq!(shown::read(&fs, "t/0/log"), [lines(0..=2), lines(6..=8)].concat());
    assert!(matches!(fs.resolve("t/0/by-offset/4"), Err(FsError::NotFound)));
    let told = problems(&fs);
    for words in
        ["00000000000000000000.log\t", &format!("position {first}\tlength {second}\toffset 3\tdamaged\t")]
    {
        assert!(told.contains(words), "{told}");
    }
    let strict = shown::open(
        directory.spec(),
        TopicOptions { on_damage: OnDamage::Error, ..TopicOptions::default() }.into(),
    );
    assert!(shown::try_read(&strict, "t/0/log").is_err());
}

/// Graylog2/graylog2-server#9305: a truncated segment was taken for the end of the log, so the intact
/// segments after it were never read.
#[test]
fn the_log_continues_after_a_truncated_segment_and_grows() {
    let directory = Directory::default();
    let first = concat(&[batch(0, 2), batch(3, 5)]);
    directory.write_segment(0, &first[..first.len() - 7]);
    directory.write_segment(6, &batch(6, 8).bytes);
    directory.write_segment(9, &batch(9, 9).bytes);
    let fs = open(&directory);
    assert_eq!(shown::read(&fs, "t/0/log"), [lines(0..=2), lines(6..=9)].concat());
    let position = batch(0, 2).bytes.len();
    let told = problems(&fs);
    assert!(told.contains(&format!("00000000000000000000.log\tposition {position}\t")), "{told}");
    assert!(told.contains("\toffset 3\ttorn-tail\t"), "{told}");
    let tail = fs.content(0, &fs.resolve("t/0/tail").unwrap()).unwrap();
    directory.append(9, &batch(10, 10).bytes);
    let mut read = Vec::new();
    fs.read_content(&tail, 0, 1 << 20, &mut read).unwrap();
    assert!(read.ends_with(b"v9\nv10\n"));
}

/// bitnami-docker-kafka#33: a killed broker leaves a preallocated index of 10 MiB that contains only zeros.
#[test]
fn a_preallocated_index_of_zeros_is_no_entry() {
    check_preallocated("index", 10_485_760);
}

/// The same for the time index.
#[test]
fn a_preallocated_time_index_of_zeros_is_no_entry() {
    check_preallocated("timeindex", 10_485_756);
}

fn check_preallocated(extension: &str, len: u64) {
    let directory = Directory::default();
    directory.write_segment(0, &concat(&[batch(0, 2), batch(3, 5), batch(6, 6)]));
    set_len(&directory, 0, extension, len);
    let fs = open(&directory);
    assert_eq!(shown::read(&fs, "t/0/log"), lines(0..=6));
    assert_eq!(shown::read(&fs, "t/0/by-offset/5"), b"v5");
    assert_eq!(shown::read(&fs, "t/0/by-offset/last-2...txt"), lines(5..=6));
    assert_eq!(info(&fs, "t/0")["log_end_offset"], 7);
    assert_eq!(problems(&fs), "");
}

/// KAFKA-7076, KAFKA-13603: an index whose last entry is the base offset, and an empty active segment without
/// an index.
#[test]
fn an_index_of_the_base_offset_and_an_empty_segment_are_no_problems() {
    let directory = Directory::default();
    directory.write_segment(0, &concat(&[batch(0, 0), batch(1, 4)]));
    std::fs::write(directory.file(0, "index"), [0; 8]).unwrap();
    directory.write_segment(5, b"");
    let fs = open(&directory);
    assert_eq!(shown::read(&fs, "t/0/log"), lines(0..=4));
    assert_eq!((problems(&fs), info(&fs, "t/0")["log_end_offset"].clone()), (String::new(), 5.into()));
    let alone = Directory::default();
    alone.write_segment(5, b"");
    let fs = open(&alone);
    assert_eq!(shown::read(&fs, "t/0/log"), b"");
    assert_eq!(info(&fs, "t/0")["log_start_offset"], 5);
    assert_eq!((problems(&fs), info(&fs, "t/0")["log_end_offset"].clone()), (String::new(), 5.into()));
}

/// KAFKA-17076: compaction removed the last batch, and the log end offset went backwards.
#[test]
fn the_log_end_is_never_below_the_newest_segments_base() {
    let directory = Directory::default();
    directory.write_segment(0, &batch(0, 4).bytes);
    directory.write_segment(862, b"");
    let fs = open(&directory);
    assert_eq!(info(&fs, "t/0")["log_end_offset"], 862);
    assert_eq!(shown::read(&fs, "t/0/by-offset/last-1"), b"v4");
    assert_eq!(shown::read(&fs, "t/0/by-offset/5...txt"), b"");
}

/// baidu/braft#436: after a power failure, a file ended in zeros.
#[test]
fn a_tail_of_zeros_is_reported_once_and_is_no_damage() {
    let directory = Directory::default();
    directory.write_segment(0, &concat(&[batch(0, 2), batch(3, 3)]));
    directory.append(0, &[0; 4096]);
    age(&directory, 0);
    let fs = open(&directory);
    assert_eq!(shown::read(&fs, "t/0/log"), lines(0..=3));
    let told = problems(&fs);
    assert!(told.lines().count() == 1 && told.contains("\toffset 4\tzero-tail\t"), "{told}");
    let info = info(&fs, "t/0");
    assert_eq!((&info["log_end_offset"], &info["tail"]), (&4.into(), &"zeros".into()));
    // Zeros at the end are no damage, so the file can be read even with `on_damage=error`.
    let strict = shown::open(
        directory.spec(),
        TopicOptions { on_damage: OnDamage::Error, ..TopicOptions::default() }.into(),
    );
    assert_eq!(shown::read(&strict, "t/0/log"), lines(0..=3));
}

/// SOHU-Co/kafka-node#96: the last entry of a log is incomplete.
#[test]
fn a_torn_tail_is_no_damage_and_appears_when_it_is_complete() {
    let directory = Directory::default();
    directory.write_segment(0, &batch(0, 2).bytes);
    let fs = open(&directory);
    let log = fs.content(0, &fs.resolve("t/0/log").unwrap()).unwrap();
    let read = || {
        let mut out = Vec::new();
        fs.read_content(&log, 0, 1 << 20, &mut out).unwrap();
        out
    };
    let next = batch(3, 4).bytes;
    let _running = DirectoryLock::acquire(directory.path()).unwrap();
    directory.append(0, &next[..40]);
    assert_eq!((read(), problems(&fs)), (lines(0..=2), String::new()));
    directory.append(0, &next[40..]);
    assert_eq!((read(), problems(&fs)), (lines(0..=4), String::new()));
    // Nobody is writing to a segment whose last change was an hour ago.
    directory.append(0, &batch(5, 6).bytes[..40]);
    age(&directory, 0);
    let fs = open(&directory);
    assert_eq!(shown::read(&fs, "t/0/log"), lines(0..=4));
    assert!(problems(&fs).contains("\ttorn-tail\t"), "{}", problems(&fs));
}

/// KAFKA-5232: the directory name of a deleted topic with a dot was parsed wrongly.
#[test]
fn deleted_topics_with_dots() {
    let directory = Directory::default();
    let deleted = directory.path().join("my.topic-3.0123456789abcdef0123456789abcdef-delete");
    std::fs::create_dir(&deleted).unwrap();
    std::fs::write(deleted.join("00000000000000000000.log"), batch(0, 1).bytes).unwrap();
    let fs = open(&directory);
    assert_eq!(shown::labels(&fs, "my.topic"), ["3.delete"]);
    assert_eq!(shown::read(&fs, "my.topic/3.delete/log"), lines(0..=1));
}

/// strimzi-kafka-operator#1307: data directories may contain `lost+found` and other foreign directories.
#[test]
fn foreign_directories_are_notes() {
    let directory = Directory::default();
    directory.write_segment(0, &batch(0, 0).bytes);
    std::fs::create_dir(directory.path().join("lost+found")).unwrap();
    std::fs::create_dir(directory.path().join("backup of monday")).unwrap();
    let fs = open(&directory);
    assert_eq!(
        shown::names(&fs, ""),
        [".ignore", ".topicfs", "README.txt", "t", "topics.jsonl", "topics.tsv"]
    );
    let notes = shown::text(&fs, ".topicfs/problems");
    assert_eq!(notes.lines().count(), 2, "{notes}");
    assert!(
        notes.contains("lost+found\tposition 0\tlength 0\toffset -\tforeign\tnot a partition"),
        "{notes}"
    );
}

/// KAFKA-16814, KAFKA-12835: `partition.metadata` missing or empty.
#[test]
fn partition_metadata_missing_or_empty() {
    let directory = Directory::default();
    directory.write_segment(0, &batch(0, 1).bytes);
    for content in [None, Some(""), Some("version: 0\n"), Some("version: 7\ntopic_id: x\n")] {
        if let Some(content) = content {
            std::fs::write(directory.path().join("t-0/partition.metadata"), content).unwrap();
        }
        let fs = open(&directory);
        assert_eq!(shown::read(&fs, "t/0/log"), lines(0..=1));
        assert_eq!(info(&fs, "t/0")["topic_id"], Value::Null);
        let text = shown::text(&fs, "t/0/info");
        assert!(text.contains("topic id                unknown\n"), "{text}");
    }
}

/// MaterializeInc/materialize#5456: a copied directory has the id of another cluster.
#[test]
fn cluster_ids_never_hinder_and_two_are_a_warning() {
    let meta = |id: &str| format!("version=1\nnode.id=1\ncluster.id={id}\n");
    let (one, two) = (Directory::default(), Directory::default());
    one.write_segment(0, &batch(0, 1).bytes);
    two.write_segment(0, &batch(0, 2).bytes);
    let write = |directory: &Directory, text: &str| {
        std::fs::write(directory.path().join("meta.properties"), text).unwrap();
    };
    let both = format!("{},{}", one.spec(), two.spec());
    let notes = || {
        let fs = shown::open_default(&both);
        assert_eq!(shown::read(&fs, "t/0/log"), lines(0..=2));
        assert_eq!(shown::read(&fs, "t/0.source-1/log"), lines(0..=1));
        assert_eq!(shown::read(&fs, "t/0.source-2/log"), lines(0..=2));
        shown::text(&fs, ".topicfs/problems")
    };
    write(&one, &meta("abc"));
    assert_eq!(notes(), "");
    write(&two, &meta("abc"));
    assert_eq!(notes(), "");
    write(&two, &meta("xyz"));
    let told = notes();
    assert!(told.lines().count() == 1 && told.contains("abc") && told.contains("xyz"), "{told}");
    for broken in ["", "garbage\u{0}", "version=9\n", "cluster.id=\n"] {
        write(&two, broken);
        notes();
    }
}
