//! A huge batch takes about its own size in memory. If that isn't available, the read fails.

use std::fs;
use std::path::Path;
use std::process::Command;

use kafka_protocol::records::Compression;
use tempfile::TempDir;

use crate::common::batches::{Plan, encode};
use crate::common::mounted::{Mounted, has};
use crate::common::process::Run;
use crate::common::script::sh;
use crate::common::shown::ShownRecord;

const MIB: usize = 1024 * 1024;
/// The size of the values in the huge batch.
const HUGE: usize = 80 * MIB;

/// Returns a data directory with a small batch, a huge one of `count` records, and another small one. Also returns
/// the text of its `log`.
fn source(codec: Compression, count: usize) -> (TempDir, Vec<u8>) {
    let record = |offset: usize, len: usize| {
        ShownRecord::new(
            offset as i64,
            1_700_000_000_000 + offset as i64 * 1000,
            vec![b'a' + (offset % 26) as u8; len],
        )
        .with_key("k")
    };
    let huge = (1..=count).map(|offset| record(offset, HUGE / count)).collect();
    let (mut log, mut text) = (Vec::new(), Vec::new());
    for records in [vec![record(0, 5)], huge, vec![record(count + 1, 5)]] {
        for record in &records {
            text.extend_from_slice(record.value.as_ref().unwrap());
            text.push(b'\n');
        }
        log.extend_from_slice(&encode(&Plan::of(records, codec))[0].bytes);
    }
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir_all(directory.path().join("data/t-0")).unwrap();
    fs::write(directory.path().join("data/t-0/00000000000000000000.log"), log).unwrap();
    (directory, text)
}

/// Returns the output of `topicfs cat`, after checking its peak memory.
fn cat_in_little_memory(directory: &Path, path: &str) -> Vec<u8> {
    let output = sh(directory, &format!("env time -f %M -o kib topicfs cat data {path}")).output().unwrap();
    assert!(output.status.success(), "{path}: {}", String::from_utf8_lossy(&output.stderr));
    let peak = 1024 * fs::read_to_string(directory.join("kib")).unwrap().trim().parse::<usize>().unwrap();
    assert!(peak < HUGE + 60 * MIB, "{path}: {} MiB", peak / MIB);
    output.stdout
}

#[test]
#[ignore = "a long load"]
fn cat_takes_about_the_size_of_the_batch_with_each_codec() {
    if !has("time") {
        return;
    }
    use Compression::{Gzip, Lz4, Snappy, Zstd};
    for (codec, count) in [(Compression::None, 400), (Gzip, 400), (Snappy, 400), (Lz4, 400), (Zstd, 1)] {
        let (directory, text) = source(codec, count);
        assert!(cat_in_little_memory(directory.path(), "t/0/log") == text, "{codec:?}");
    }
}

#[test]
#[ignore = "a long load"]
fn each_kind_of_file_takes_about_the_size_of_the_batch() {
    if !has("time") {
        return;
    }
    let (directory, text) = source(Compression::Zstd, 400);
    let cat = |path| cat_in_little_memory(directory.path(), path);
    assert!(cat("t/all/log") == text);
    // The period leaves out the first record of the huge batch.
    let period = cat("t/0/by-time/1700000002000...txt");
    assert!(period == text[6 + HUGE / 400 + 1..]);
    let lines = cat("t/0/log.jsonl");
    assert_eq!(memchr::memchr_iter(b'\n', &lines).count(), 402);
    // Without room for a file, the output stays in memory.
    assert!(sh(directory.path(), "ulimit -f 20000; topicfs cat data t/0/log").succeed().as_bytes() == text);
}

#[test]
#[ignore = "a long load"]
fn without_memory_for_a_batch_each_command_fails_and_says_why() {
    for codec in [Compression::None, Compression::Zstd] {
        let (directory, _) = source(codec, 400);
        let paths =
            ["0/log", "0/log.jsonl", "all/log", "0/by-offset/7", "0/by-key/k", "0/tail-5", "0/log.dump"];
        let commands = paths.map(|path| format!("cat data t/{path}"));
        for command in
            commands.iter().map(String::as_str).chain(["verify data", "manifest data", "index data"])
        {
            let script = format!("ulimit -d {}; exec topicfs {command}", 64 * 1024);
            let (code, output, said) = sh(directory.path(), &script).outcome();
            let said = output + &said;
            assert!(matches!(code, 1 | 2), "{codec:?} {command}: {code}: {said}");
            assert!(
                said.contains("not enough memory") && !said.contains("damage") && !said.contains("corrupt"),
                "{codec:?} {command}: {said}"
            );
        }
    }
}

#[test]
#[ignore = "a long load"]
fn output_that_has_no_room_beside_its_batch_is_an_error_too() {
    let (directory, _) = source(Compression::Zstd, 1);
    for path in ["0/log.jsonl", "0/log.tsv", "0/log.dump", "0/by-offset/1", "0/by-key/k.csv", "all/log.csv"] {
        let script = format!("ulimit -d {}; exec topicfs cat data t/{path}", 150 * 1024);
        let (code, _, said) = sh(directory.path(), &script).outcome();
        assert!(code == 1 && said.contains("not enough memory"), "{path}: {said}");
    }
}

#[test]
fn a_mount_without_memory_fails_one_read_and_goes_on() {
    let (directory, text) = source(Compression::Zstd, 400);
    let Some(mount) = Mounted::new(directory.path().join("data")).filter(|_| has("prlimit")) else { return };
    let limit = |bytes: &str| {
        Command::new("prlimit")
            .args([format!("--pid={}", mount.pid()), format!("--data={bytes}:")])
            .succeed();
    };
    limit(&(mount.memory_kib("VmData:") as usize * 1024 + HUGE / 2).to_string());
    assert_eq!(fs::read(mount.path("t/0/log")).unwrap_err().raw_os_error(), Some(libc::ENOMEM));
    limit("unlimited");
    assert!(fs::read(mount.path("t/0/log")).unwrap() == text);
    assert_eq!(fs::read(mount.path("t/0/problems")).unwrap(), b"");
}
