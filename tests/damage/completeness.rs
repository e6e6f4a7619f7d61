//! topicfs must show all records that exist, and report missing ones.

use std::fs;
use std::path::Path;

use crate::common::batches::{self, Plan, plain_batch};
use crate::common::fixtures;
use crate::common::model::Directory;
use crate::common::mounted::{has, is_root, topicfs};
use crate::common::process::Run;
use crate::common::shown::{self, ShownRecord, open_default, text};
use crate::common::users::{NOBODY, topicfs_as};
use kafka_protocol::records::Compression;
use serde_json::Value;
use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::write::append::lock::DirectoryLock;

/// The codecs that magic 0 and 1 support.
const OLD_CODECS: [Compression; 3] = [Compression::Gzip, Compression::Snappy, Compression::Lz4];

fn record(offset: i64) -> ShownRecord {
    ShownRecord::new(offset, 1_700_000_000_000 + offset, format!("value {offset}"))
        .with_key(format!("k{offset}"))
}

fn plan(offsets: impl Iterator<Item = i64>, magic: u8, codec: Compression) -> Plan {
    Plan::of(offsets.map(record).collect(), codec).with_magic(magic)
}

/// Encodes a batch of magic 2, or messages of an old format.
fn batch(offsets: impl Iterator<Item = i64>, magic: u8, codec: Compression) -> Vec<u8> {
    plan(offsets, magic, codec).bytes()
}

fn plain(offsets: impl Iterator<Item = i64>) -> Vec<u8> {
    batch(offsets, 2, Compression::None)
}

fn number(fs: &Fs, path: &str) -> i64 {
    text(fs, path).trim().parse().unwrap()
}

/// The offsets in a `.jsonl` file. Its values must be those of [`record`].
fn offsets(fs: &Fs, path: &str) -> Vec<i64> {
    let shown = shown::records(&shown::read(fs, path));
    assert!(shown.iter().all(|shown| shown.value == record(shown.offset).value), "{shown:?}");
    shown.iter().map(|record| record.offset).collect()
}

/// Returns exit code, standard output and standard error.
fn run(words: &[&str], source: &Path) -> (i32, String, String) {
    let (command, rest) = words.split_first().unwrap();
    topicfs().arg(command).arg(source).args(rest).outcome()
}

/// The problems of this kind that `verify` reports, without the path of the source.
fn reported_problems(source: &Path, kind: &str) -> Vec<String> {
    let (_, out, _) = run(&["verify"], source);
    let lines = out.lines().filter(|line| line.split('\t').nth(4) == Some(kind));
    lines.map(|line| line.trim_start_matches(source.to_str().unwrap()).to_owned()).collect()
}

// Compressed message sets of magic 0 and 1.

/// A follower writes such a set if its leader's log starts in the middle of it. Kafka's loader and consumers
/// accept that.
#[test]
fn a_set_that_begins_below_the_first_segments_base_offset_is_read() {
    for (magic, codec) in [0, 1].into_iter().flat_map(|magic| OLD_CODECS.map(|codec| (magic, codec))) {
        let directory = Directory::default();
        let log = [batch(0..3, magic, codec), batch(3..5, magic, codec)].concat();
        directory.write_segment(1, &log);
        let what = format!("magic {magic}, {codec:?}");
        // A broker writes no checkpoint entry if the log starts with its first segment.
        for start in [None, Some(1), Some(2), Some(4)] {
            if let Some(start) = start {
                directory.set_log_start(start);
            }
            let fs = open_default(directory.path());
            let start = start.unwrap_or(1);
            assert_eq!(offsets(&fs, "t/0/log.jsonl"), (start..5).collect::<Vec<_>>(), "{what}");
            assert_eq!(number(&fs, "t/0/offsets/earliest"), start, "{what}");
            assert_eq!(number(&fs, "t/0/offsets/latest"), 5, "{what}");
            assert_eq!(text(&fs, "t/0/by-offset/4"), "value 4", "{what}");
            assert!(fs.resolve("t/0/by-offset/0").is_err(), "{what}: it was deleted");
            assert_eq!(text(&fs, "t/0/problems"), "", "{what}");
        }
        let (code, out, _) = run(&["verify", "-q"], directory.path());
        assert_eq!((code, &*out), (0, ""), "{what}");
        let (_, manifest, _) = run(&["manifest", "--format", "json"], directory.path());
        let segment = manifest.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let segment = segment.into_iter().find(|line| line["kind"] == "segment").unwrap();
        assert_eq!((&segment["records"], &segment["damage"]), (&Value::from(5), &Value::Null), "{what}");
    }
}

/// After a truncation in the middle of a set, a follower fetches the whole set again. It may roll the segment
/// before it writes the set.
#[test]
fn a_set_that_begins_below_a_later_segments_base_offset_is_read() {
    for magic in [0, 1] {
        let directory = Directory::default();
        directory.write_segment(0, &batch(0..3, magic, Compression::Gzip));
        directory.write_segment(5, &batch(3..8, magic, Compression::Gzip));
        let fs = open_default(directory.path());
        assert_eq!(offsets(&fs, "t/0/log.jsonl"), (0..8).collect::<Vec<_>>());
        assert_eq!(offsets(&fs, "t/0/by-offset/2..5.jsonl"), [2, 3, 4]);
        assert_eq!(text(&fs, "t/0/by-offset/3"), "value 3");
        assert_eq!(run(&["verify", "-q"], directory.path()).0, 0);
    }
}

/// A compaction may copy such a set, and a crash may leave the copy as a `.swap` file.
#[test]
fn a_swap_file_that_begins_below_its_base_offset_replaces_the_old_segments() {
    for magic in [0, 1] {
        let directory = Directory::default();
        let old = batch(3..8, magic, Compression::Gzip);
        directory.write_segment(5, &old);
        directory.write_segment(8, &batch(8..10, magic, Compression::Gzip));
        let compacted = [old, batch(9..10, magic, Compression::Gzip)].concat();
        std::fs::write(directory.file(5, "log.swap"), compacted).unwrap();
        let fs = open_default(directory.path());
        assert_eq!(offsets(&fs, "t/0/log.jsonl"), [5, 6, 7, 9], "magic {magic}");
    }
}

#[test]
fn recovery_keeps_a_set_that_begins_below_its_segments_base_offset() {
    let directory = Directory::default();
    let log = batch(0..3, 0, Compression::Gzip);
    directory.write_segment(1, &log);
    let (code, out, err) = run(&["recover"], directory.path());
    assert_eq!(code, 0, "{out}{err}");
    assert_eq!(fs::read(directory.file(1, "log")).unwrap(), log, "{out}{err}");
    assert_eq!(offsets(&open_default(directory.path()), "t/0/log.jsonl"), [1, 2]);
}

/// The checksum of the set is valid, so the bad message was already in there when the set was written.
#[test]
fn one_bad_message_does_not_hide_the_others_of_its_set() {
    for (magic, codec) in [0, 1].into_iter().flat_map(|magic| OLD_CODECS.map(|codec| (magic, codec))) {
        for bad in [4, 5, 7] {
            let directory = Directory::default();
            let spoil = |messages: &mut [Vec<u8>]| {
                *messages[usize::try_from(bad - 4).unwrap()].last_mut().unwrap() ^= 1;
            };
            let set = batches::spoiled_set(&plan(4..8, magic, codec), spoil);
            directory.write_segment(0, &[batch(0..4, magic, codec), set, batch(8..9, magic, codec)].concat());
            let what = format!("magic {magic}, {codec:?}, message {bad}");
            let fs = open_default(directory.path());
            let expected: Vec<i64> = (0..9).filter(|offset| *offset != bad).collect();
            assert_eq!(offsets(&fs, "t/0/log.jsonl"), expected, "{what}");
            assert_eq!(text(&fs, "t/0/by-offset/6"), "value 6", "{what}");
            assert!(fs.resolve(&format!("t/0/by-offset/{bad}")).is_err(), "{what}");
            let problems = text(&fs, "t/0/problems");
            assert!(problems.contains(&format!("offset {bad}\tbad-records\t")), "{what}: {problems}");
            assert_eq!(problems.lines().count(), 1, "{what}: {problems}");
            let lines = reported_problems(directory.path(), "bad-records");
            assert!(lines.len() == 1 && lines[0].contains(&format!("\toffset {bad}\t")), "{what}: {lines:?}");
        }
    }
}

// Offsets in checkpoint files.

#[test]
fn a_log_start_beyond_the_end_is_ignored_and_reported() {
    let directory = Directory::default();
    directory.write_segment(0, &plain(0..5));
    directory.write_segment(5, &plain(5..10));
    for start in [11, 100] {
        directory.set_log_start(start);
        let fs = open_default(directory.path());
        assert_eq!(offsets(&fs, "t/0/log.jsonl"), (0..10).collect::<Vec<_>>());
        assert_eq!((number(&fs, "t/0/offsets/earliest"), number(&fs, "t/0/offsets/latest")), (0, 10));
        let expected = "a broker would delete this partition's segments at its next start";
        let line = format!(
            "log-start-offset-checkpoint\tposition 4\tlength {}\toffset {start}\tcheckpoint\t",
            format!("t 0 {start}").len()
        );
        let problems = text(&fs, "t/0/problems");
        assert!(problems.starts_with(&line) && problems.contains(expected), "{problems}");
        let info = text(&fs, "t/0/info");
        assert!(info.contains(expected) && info.contains("see problems"), "{info}");
        let (code, out, _) = run(&["verify", "-q"], directory.path());
        assert!(code == 1 && out.lines().count() == 1 && out.contains(expected), "{out}");
    }
    // A log start offset at the end is valid. It means that all records were deleted.
    directory.set_log_start(10);
    let fs = open_default(directory.path());
    assert_eq!(offsets(&fs, "t/0/log.jsonl"), [0; 0]);
    assert_eq!((number(&fs, "t/0/offsets/earliest"), number(&fs, "t/0/offsets/latest")), (10, 10));
    assert_eq!(run(&["verify", "-q"], directory.path()).0, 0);
}

#[test]
fn the_high_watermark_lies_between_start_and_end() {
    let directory = Directory::default();
    directory.write_segment(0, &plain(0..10));
    directory.set_log_start(4);
    for (stored, expected) in [(0, 4), (4, 4), (7, 7), (10, 10), (99, 10)] {
        let text = format!("0\n1\nt 0 {stored}\n");
        fs::write(directory.path().join("replication-offset-checkpoint"), text).unwrap();
        assert_eq!(
            number(&open_default(directory.path()), "t/0/offsets/high-watermark"),
            expected,
            "{stored}"
        );
    }
}

// Sources that are not plain segments.

/// A remote store of Aiven's plugin. `change` is applied to its segments, and `manifest` replaces the
/// compression entry in its manifests.
fn store(manifest: &str, change: impl Fn(&[u8]) -> Vec<u8>) -> tempfile::TempDir {
    let store = fixtures::copy(&fixtures::case("4.3.1", "tiered").dir.join("aiven-derived"));
    let mut topics = fs::read_dir(store.path()).unwrap().map(|entry| entry.unwrap().path());
    let topic = topics.find(|path| path.to_str().unwrap().contains("/tier-cut-")).unwrap();
    for entry in fs::read_dir(topic.join("0")).unwrap() {
        let path = entry.unwrap().path();
        match path.extension().and_then(|extension| extension.to_str()) {
            Some("log") => fs::write(&path, change(&fs::read(&path).unwrap())).unwrap(),
            Some("rsm-manifest") => {
                let text = fs::read_to_string(&path).unwrap();
                fs::write(&path, text.replace("\"compression\":false", manifest)).unwrap();
            }
            _ => {}
        }
    }
    store
}

#[test]
fn compressed_tiered_segments_are_read_and_encrypted_ones_are_refused() {
    let plain = store("\"compression\":false", <[u8]>::to_vec);
    let expected = run(&["cat", "tier-cut/0/log.jsonl"], plain.path());
    assert!(expected.0 == 0 && expected.1.lines().count() > 10, "{expected:?}");
    let compress =
        |bytes: &[u8]| bytes.chunks(200).flat_map(|chunk| zstd::encode_all(chunk, 3).unwrap()).collect();
    let compressed = store("\"compression\":true", compress);
    assert_eq!(run(&["cat", "tier-cut/0/log.jsonl"], compressed.path()), expected);

    let encrypt = |bytes: &[u8]| bytes.iter().map(|byte| byte ^ 0xa5).collect();
    let manifest = r#""compression":true,"encryption":{"dataKey":"key:AAAA","aad":"AAAA"}"#;
    let encrypted = store(manifest, encrypt);
    for path in ["tier-cut/0/log", "tier-cut/0/log.jsonl", "tier-cut/0/tail"] {
        let (code, out, err) = run(&["cat", path], encrypted.path());
        assert!(
            code != 0 && out.is_empty() && err.contains("the segment is encrypted"),
            "{path}: {out}{err}"
        );
    }
    assert!(
        run(&["cat", "tier/0/log"], encrypted.path()).1.lines().count() > 10,
        "other topics are readable"
    );
    let (code, out, _) = run(&["verify", "-q"], encrypted.path());
    assert!(code == 1 && out.contains("\tunreadable\t") && out.contains("is encrypted"), "{out}");
}

#[test]
#[ignore = "starts many programs"]
fn index_files_are_refused_as_source() {
    let case = fixtures::case("4.4.0", "segments");
    let mut refused = 0;
    for partition in case.partitions() {
        for entry in fs::read_dir(&partition.dir).unwrap() {
            let path = entry.unwrap().path();
            if path.extension().is_some_and(|extension| extension == "log") {
                continue;
            }
            let (code, out, err) = run(&["cat", &format!("{}/0/log", partition.topic)], &path);
            assert!(code == 2 && out.is_empty(), "{}: {code} {out}{err}", path.display());
            let log = path.with_extension("log");
            assert!(!log.is_file() || err.contains(log.to_str().unwrap()), "{err}");
            refused += 1;
        }
    }
    assert!(refused > 20, "{refused}");
}

// A file that has not been read must not look like one without problems.

/// A damaged log that is too large to be read for `info` or `problems`. Returns the log end offset too.
fn large_damaged() -> (Directory, i64) {
    let directory = Directory::default();
    let value = vec![b'x'; 100_000];
    let batches = (0..30).map(|offset| {
        let record = ShownRecord { value: Some(value.clone()), ..record(offset) };
        plain_batch([record])
    });
    let mut batches: Vec<Vec<u8>> = batches.collect();
    *batches[20].last_mut().unwrap() ^= 1;
    directory.write_segment(0, &batches.concat());
    (directory, 30)
}

#[test]
fn unread_logs_are_not_reported_as_undamaged() {
    let (directory, end) = large_damaged();
    let fs = open_default(directory.path());
    assert_eq!(text(&fs, "t/0/problems"), "", "nothing is found yet");
    let info: Value = serde_json::from_str(&text(&fs, "t/0/info.json")).unwrap();
    let unknown =
        ["records", "batches", "control_batches", "null_keys", "producers", "min_timestamp", "problems"];
    for name in unknown {
        assert!(info.as_object().unwrap().contains_key(name) && info[name].is_null(), "{name}: {info}");
    }
    let shown = text(&fs, "t/0/info");
    let row = |name: &str| shown.lines().find_map(|line| line.strip_prefix(name)).unwrap().trim().to_owned();
    assert_eq!(
        (row("records "), row("batches "), row("largest timestamp")),
        ("unknown".into(), "unknown".into(), "unknown".into())
    );
    assert!(row("problems").contains("topicfs verify"), "{shown}");

    assert_eq!(shown::records(&shown::read(&fs, "t/0/log.jsonl")).len(), 29);
    let problems = text(&fs, "t/0/problems");
    assert!(problems.contains("\toffset 20\tdamaged\t") && problems.lines().count() == 1, "{problems}");
    let info: Value = serde_json::from_str(&text(&fs, "t/0/info.json")).unwrap();
    assert_eq!((&info["records"], &info["problems"]), (&Value::from(end - 1), &Value::Bool(true)));
}

/// This also applies to a new process, which hasn't read anything yet.
#[test]
fn problems_reads_small_logs_first() {
    let directory = Directory::default();
    let mut wrong = plain(5..7);
    *wrong.last_mut().unwrap() ^= 1;
    directory.write_segment(0, &[plain(0..5), wrong, plain(7..9)].concat());
    let (code, out, _) = run(&["cat", "t/0/problems"], directory.path());
    assert!(code == 0 && out.contains("\toffset 5\tdamaged\t") && out.lines().count() == 1, "{out}");
    directory.write_segment(0, &plain(0..5));
    assert_eq!(run(&["cat", "t/0/problems"], directory.path()).1, "");
}

/// In a copy of a running broker's files, nobody will complete the last batch.
#[test]
fn a_torn_tail_is_only_ignored_while_a_broker_runs() {
    let torn = plain(5..7);
    let mut wrong = torn.clone();
    *wrong.last_mut().unwrap() ^= 1;
    for (last, kind) in [(&wrong[..], "damaged"), (&torn[..torn.len() - 1], "torn-tail")] {
        let directory = Directory::default();
        directory.write_segment(0, &[&plain(0..5), last].concat());
        let problems = || {
            let fs = open_default(directory.path());
            shown::read(&fs, "t/0/log");
            text(&fs, "t/0/problems").lines().count()
        };
        let check = || (reported_problems(directory.path(), kind).len(), problems());
        assert_eq!(check(), (1, 1), "there is no lock");
        let lock = DirectoryLock::acquire(directory.path()).unwrap();
        assert_eq!(check(), (0, 0), "a broker runs");
        drop(lock);
        assert_eq!(check(), (1, 1), "the lock is free");
    }
}

// Partitions that can't be read.

#[test]
fn all_fails_if_one_partition_is_unreadable() {
    if !is_root() || !has("setpriv") {
        return;
    }
    let directory = Directory::default();
    directory.write_segment(0, &plain(0..3));
    let second = directory.path().join("t-1");
    fs::create_dir(&second).unwrap();
    fs::write(second.join("00000000000000000000.log"), plain(0..4)).unwrap();
    let cat = |path: &str| {
        topicfs_as(NOBODY)
            .arg("cat")
            .arg(directory.path())
            .arg(path)
            .env("XDG_CACHE_HOME", "/nowhere")
            .outcome()
    };
    let change = |path: &Path, mode: u32| {
        fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(mode)).unwrap();
    };
    change(directory.path(), 0o755);
    let whole = cat("t/all/log");
    assert!(whole.0 == 0 && whole.1.lines().count() == 7, "{whole:?}");
    for closed in [second.clone(), second.join("00000000000000000000.log")] {
        change(&closed, 0);
        for name in ["log", "log.jsonl", "tail", "by-time/2023.jsonl"] {
            let (code, _, err) = cat(&format!("t/all/{name}"));
            assert!(code != 0 && err.contains("t-1"), "{name}, {}: {err}", closed.display());
        }
        assert_eq!(cat("t/0/log").1.lines().count(), 3);
        change(&closed, 0o755);
    }
}
