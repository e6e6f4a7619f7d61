//! Read-ahead, cached blocks and passthrough. All of them must return the same bytes as a plain read.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Barrier;
use std::thread;
use std::time::{Duration, SystemTime};

use crate::common::batches::{self, Plan};
use crate::common::model;
use crate::common::mounted::{Mounted, can_mount, is_root, skip, topicfs, wait_until};
use crate::common::process::Run;
use crate::common::shown::{self, ShownRecord};
use kafka_protocol::records::Compression;
use tempfile::TempDir;

/// A partition with several segments and some megabytes of lines. Returns the lines too.
fn partition(codec: &str) -> (TempDir, Vec<u8>) {
    let lines: Vec<u8> = (0..40_000)
        .flat_map(|number| format!("{number:08} {}\n", "amber brass ".repeat(number % 30)).into_bytes())
        .collect();
    let directory = tempfile::tempdir().expect("temporary directory");
    let options = format!("compression.type={codec},segment.bytes=1500000");
    let output =
        topicfs().args(["append", "--create", "-o", &options]).arg(directory.path()).arg("t/0").feed(&lines);
    assert!(output.status.success(), "{output:?}");
    (directory, lines)
}

/// The number of read requests so far.
fn reads(mounted: &Mounted) -> u64 {
    mounted.metric("topicfs_requests_total{operation=\"read\"}")
}

#[test]
#[ignore = "a long load"]
fn reads_with_read_ahead_return_the_right_bytes() {
    if !can_mount() {
        return;
    }
    for codec in ["uncompressed", "zstd"] {
        let (data, lines) = partition(codec);
        let Some(mounted) = Mounted::new(data.path()) else { return };
        let log = mounted.path("t/0/log");
        thread::scope(|scope| {
            for size in [1000, 33_000, 128 * 1024, 1024 * 1024] {
                let (log, lines) = (&log, &lines);
                scope.spawn(move || {
                    let mut file = File::open(log).expect("a log");
                    let (mut read, mut buffer) = (Vec::new(), vec![0; size]);
                    loop {
                        let len = file.read(&mut buffer).expect("a read");
                        if len == 0 {
                            break;
                        }
                        read.extend_from_slice(&buffer[..len]);
                    }
                    assert!(read == *lines, "{codec}, {size} at once");
                });
            }
        });
        let output =
            topicfs().arg("cat").arg(data.path()).arg("t/0/log").output().expect("topicfs can be started");
        assert!(output.stdout == lines, "{codec}, without a mount");
    }
}

#[test]
fn sequential_reads_find_blocks_in_the_cache() {
    if !can_mount() {
        return;
    }
    let (data, lines) = partition("uncompressed");
    let Some(mounted) = Mounted::new(data.path()) else { return };
    let file = File::open(mounted.path("t/0/log")).expect("a log");
    let mut buffer = vec![0; 128 * 1024];
    let mut at = 0;
    let mut go_on = |times: usize| {
        for _ in 0..times {
            file.read_exact_at(&mut buffer, at as u64).expect("a read");
            assert!(buffer == lines[at..at + buffer.len()], "at {at}");
            at += buffer.len();
        }
    };
    go_on(3);
    wait_until("the next blocks are rendered", || {
        mounted.metric("topicfs_rendered_bytes_total") >= 6 * 128 * 1024
    });
    let hits = mounted.metric("topicfs_rendered_block_hits_total");
    go_on(3);
    let more = mounted.metric("topicfs_rendered_block_hits_total") - hits;
    assert!(more >= 2, "only {more} blocks were found in the cache");
    // Jump to another position and back.
    at = 4_000_000;
    let mut far = vec![0; 1000];
    file.read_exact_at(&mut far, at as u64).expect("a read");
    assert_eq!(far, lines[at..at + 1000]);
    file.read_exact_at(&mut far, 100).expect("a read");
    assert_eq!(far, lines[100..1100]);
}

/// Makes partitions with `count` batches of 16 MiB each. Returns the expected text of one batch too.
fn large_batches(partitions: usize, count: usize) -> (TempDir, Vec<u8>) {
    let directory = tempfile::tempdir().expect("temporary directory");
    let value = |number: i64| format!("{number} {}", "amber brass ".repeat(87_000)).into_bytes();
    let record = |offset| ShownRecord::new(offset, 1_700_000_000_000, value(offset));
    let plan = Plan::of((0..16).map(record).collect(), Compression::Lz4);
    let entries = batches::encode(&plan);
    let mut log = Vec::new();
    for number in 0..count {
        // The checksum doesn't cover the base offset, so the same batch can be used again.
        log.extend(i64::try_from(16 * number).expect("few").to_be_bytes());
        log.extend(&entries[0].bytes[8..]);
    }
    for partition in 0..partitions {
        let path = directory.path().join(format!("t-{partition}"));
        fs::create_dir(&path).expect("a partition");
        fs::write(path.join("00000000000000000000.log"), &log).expect("a segment");
    }
    let lines: Vec<u8> = (0..16).flat_map(|number| [value(number), b"\n".to_vec()].concat()).collect();
    (directory, lines)
}

#[test]
#[ignore = "a long load"]
fn many_readers_decode_each_large_batch_only_once() {
    const READERS: usize = 12;
    if !can_mount() {
        return;
    }
    let (data, lines) = large_batches(READERS, 2);
    let Some(mounted) = Mounted::new(data.path()) else { return };
    let log = |number: usize| mounted.path(&format!("t/{number}/log"));
    for number in 0..READERS {
        // Opening measures the file.
        let file = File::open(log(number)).expect("a log");
        assert_eq!(file.metadata().expect("its size").len(), 2 * lines.len() as u64);
    }
    let decoded = || mounted.metric("topicfs_decoded_batches_total");
    let before = decoded();
    // A reader that stops in the middle of a batch must not hold its memory forever.
    let stopped = File::open(log(0)).expect("a log");
    stopped.read_exact_at(&mut [0; 1000], 1000).expect("a read");
    let whole = lines.repeat(2);
    let all_come = Barrier::new(READERS);
    thread::scope(|scope| {
        for number in 0..READERS {
            let (log, whole, all_come) = (log(number), &whole, &all_come);
            scope.spawn(move || {
                let file = File::open(log).expect("a log");
                let (mut buffer, mut at) = (vec![0; 128 * 1024], 0);
                all_come.wait();
                while at < whole.len() {
                    let len = file.read_at(&mut buffer, at as u64).expect("a read");
                    assert!(len > 0 && buffer[..len] == whole[at..at + len], "{len} bytes at {at}");
                    at += len;
                }
            });
        }
    });
    let decoded = decoded() - before;
    // If rendered blocks were forgotten, each batch would be decoded up to 128 times.
    assert!(decoded <= 3 * READERS as u64, "{decoded} batches were decoded");
    assert_eq!(mounted.metric("topicfs_request_waits_total{for=\"room\"}"), 0);
}

/// Returns a batch with the offsets from `10 * number` on, and its ten lines.
fn ten_records(number: i64, value_len: usize, codec: Compression) -> (Vec<u8>, Vec<u8>) {
    let record = |offset| {
        let value = Some(format!("{offset:09} ").repeat(value_len / 10).into_bytes());
        ShownRecord { offset, timestamp: 1, key: None, value, headers: Vec::new() }
    };
    let plan = Plan::of((10 * number..10 * number + 10).map(record).collect(), codec);
    (batches::encode(&plan).remove(0).bytes, model::text(&plan.records))
}

/// Reads `log` of a new partition, and compares it with the batches' lines. Returns how many batches were decoded.
fn check_first_read(batches: impl Iterator<Item = (Vec<u8>, Vec<u8>)>) -> u64 {
    let (bytes, lines): (Vec<_>, Vec<_>) = batches.unzip();
    let data = tempfile::tempdir().unwrap();
    fs::create_dir(data.path().join("t-0")).unwrap();
    // The start of a file is measured before it is read, so the first segment is small.
    fs::write(data.path().join("t-0/00000000000000000000.log"), &bytes[0]).unwrap();
    fs::write(data.path().join("t-0/00000000000000000010.log"), bytes[1..].concat()).unwrap();
    let fs = shown::open_default(data.path());
    assert!(shown::read(&fs, "t/0/log") == lines.concat());
    let metrics = shown::text(&fs, ".topicfs/metrics");
    metrics
        .lines()
        .find_map(|line| line.strip_prefix("topicfs_decoded_batches_total "))
        .unwrap()
        .parse()
        .unwrap()
}

#[test]
fn a_first_read_measures_and_renders_in_one_pass() {
    for codec in [Compression::None, Compression::Zstd] {
        let decoded = check_first_read((0..2000).map(|number| ten_records(number, 1000, codec)));
        assert!((2000..2100).contains(&decoded), "{codec:?}: {decoded}");
    }
}

#[test]
fn a_first_read_leaves_out_damaged_batches_and_shows_large_ones() {
    check_first_read((0..1500).map(|number| {
        let value_len = if number % 400 == 399 { 150_000 } else { 1000 };
        let (mut bytes, lines) = ten_records(number, value_len, Compression::None);
        match number % 37 {
            // The checksum is right, so nine records are rendered before the fault shows.
            5 | 6 => {
                bytes.truncate(bytes.len() - 100);
                batches::seal(&mut bytes);
            }
            30 => bytes[100] ^= 1,
            _ => return (bytes, lines),
        }
        (bytes, Vec::new())
    }));
}

/// The `.log` files of the partition.
fn logs(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory.join("t-0")).expect("a partition");
    let mut logs: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
    logs.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    logs.sort();
    logs
}

fn in_mount(mounted: &Mounted, log: &Path) -> PathBuf {
    mounted.path("t/0/segments").join(log.file_name().expect("a name"))
}

#[test]
fn passthrough_lets_the_kernel_read_source_files() {
    if !can_mount() || !is_root() {
        return skip("the kernel takes files from root alone");
    }
    let (data, _) = partition("uncompressed");
    let logs = logs(data.path());
    assert!(logs.len() > 2);

    let Some(mounted) = Mounted::with(data.path(), "passthrough=always") else { return };
    let before = reads(&mounted);
    let held = File::open(in_mount(&mounted, &logs[0])).expect("a segment");
    for log in &logs {
        assert!(fs::read(in_mount(&mounted, log)).expect("a segment") == fs::read(log).expect("its source"));
    }
    let len = held.metadata().expect("metadata").len();
    let mut last = [0; 10];
    held.read_exact_at(&mut last, len - 10).expect("a read");
    assert!(fs::read(&logs[0]).expect("its source").ends_with(&last));
    // Reading the metrics counts as a read too, once for each time.
    let came = reads(&mounted) - before;
    assert!(came <= 2, "the mount received {came} reads");

    // An open file follows the growth of its source, even after another handle of the same file was closed.
    let active = logs.last().expect("a segment");
    let (first, second) = (File::open(in_mount(&mounted, active)), File::open(in_mount(&mounted, active)));
    drop(first.expect("a segment"));
    let before = fs::read(active).expect("its source");
    File::options().append(true).open(active).and_then(|mut file| file.write_all(b"more")).expect("it grows");
    let mut grown = Vec::new();
    second.expect("a segment").read_to_end(&mut grown).expect("a read");
    assert!(grown == [&before[..], b"more"].concat());
}

#[test]
fn passthrough_is_the_default_on_read_only_file_systems() {
    if !can_mount() || !is_root() {
        return skip("the kernel takes files from root alone");
    }
    let (data, _) = partition("uncompressed");
    let logs = logs(data.path());
    let old = SystemTime::now() - Duration::from_secs(100 * 24 * 3600);
    for log in &logs {
        let file = File::options().write(true).open(log).expect("a segment");
        file.set_times(fs::FileTimes::new().set_accessed(old)).expect("its times");
    }
    let atime = |log| fs::metadata(log).map(|metadata| (metadata.atime(), metadata.atime_nsec()));
    let atimes = || logs.iter().map(|log| atime(log).expect("metadata")).collect::<Vec<_>>();
    let read_all = |mounted: &Mounted| {
        let before = reads(mounted);
        for log in &logs {
            assert!(fs::read(in_mount(mounted, log)).expect("a segment").len() > 1000);
        }
        reads(mounted) - before
    };
    let before = atimes();
    let Some(mounted) = Mounted::new(data.path()) else { return };
    assert!(read_all(&mounted) > 2, "a broker may write here");
    drop(mounted);

    let view = tempfile::tempdir().expect("temporary directory");
    let mount = |words: &[&str]| {
        let done = Command::new("mount").args(words).arg(view.path()).status().expect("mount");
        assert!(done.success());
    };
    mount(&["--bind", &data.path().to_string_lossy()]);
    mount(&["-o", "remount,bind,ro"]);
    let Some(mounted) = Mounted::new(view.path()) else { return };
    let came = read_all(&mounted);
    drop(mounted);
    assert!(Command::new("umount").arg(view.path()).status().expect("umount").success());
    assert!(came <= 2, "the mount received {came} reads");
    assert_eq!(atimes(), before);
}
