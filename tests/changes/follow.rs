//! `follow`: readers wait for new records, get each of them once, and can always be interrupted.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::common::batches::{self, Plan};
use crate::common::fixtures;
use crate::common::growing::Growing;
use crate::common::model::Directory;
use crate::common::mounted::{self, Mounted, Volume, has, is_root, topicfs, wait_until};
use crate::common::process::Run;
use crate::common::reader::Reader;
use crate::common::shown;
use kafka_protocol::records::Compression;

fn mounted_with(batches: usize, options: &str) -> Option<(Growing, Mounted)> {
    let mut growing = Growing::new();
    growing.append(batches);
    let mounted = Mounted::with(growing.data(), options)?;
    Some((growing, mounted))
}

/// Reads a file through a new instance of the library, without the mount.
fn read_without_mount(growing: &Growing, path: &str) -> Vec<u8> {
    shown::read(&shown::open_default(growing.data()), path)
}

fn assert_waiting(reader: &Reader) {
    wait_until("it waits", || reader.is_waiting());
}

/// The offsets in a program's output. An incomplete last line is ignored.
fn offsets(jsonl: &[u8]) -> Vec<i64> {
    let whole = jsonl.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
    shown::offsets(&jsonl[..whole])
}

#[test]
fn a_follower_gets_each_new_record_once_in_every_format() {
    let Some((mut growing, mounted)) = mounted_with(3, "") else { return };
    let files = ["follow", "follow.txt", "follow.jsonl", "follow.tsv", "follow.log", "follow.dump"];
    let start = |file: &&str| Reader::start(&["cat"], &mounted.path(&format!("t/0/{file}")));
    let readers: Vec<_> = files.iter().map(start).collect();
    let begun: Vec<_> =
        files.iter().map(|file| read_without_mount(&growing, &file.replace("follow", "t/0/log"))).collect();
    readers.iter().for_each(assert_waiting);
    for round in 0..6 {
        if round % 2 == 1 {
            growing.roll();
        }
        growing.append(round);
        for ((reader, file), begun) in readers.iter().zip(files).zip(&begun) {
            let all = read_without_mount(&growing, &file.replace("follow", "t/0/log"));
            // In a dump, the name of the segment comes first. A follower only prints the entries after that.
            wait_until(file, || reader.has_printed(&all[begun.len()..]));
        }
    }
    readers.iter().for_each(assert_waiting);
}

#[test]
fn following_begins_at_an_offset_or_a_time() {
    let Some((mut growing, mounted)) = mounted_with(5, "") else { return };
    let all = shown::records(&read_without_mount(&growing, "t/0/log.jsonl"));
    let time = all.last().unwrap().timestamp;
    let from_time: Vec<_> = all.iter().filter(|record| record.timestamp >= time).map(|r| r.offset).collect();
    let from_time = from_time[0];
    let starts = [
        ("by-offset/0../follow.jsonl".to_owned(), 0),
        ("by-offset/4../follow.jsonl".to_owned(), 4),
        ("by-offset/last-2../follow.jsonl".to_owned(), growing.end() - 2),
        (format!("by-time/{time}../follow.jsonl"), from_time),
        ("by-time/2000../follow.jsonl".to_owned(), 0),
    ];
    let readers: Vec<_> = starts
        .iter()
        .map(|(path, first)| (Reader::start(&["cat"], &mounted.path(&format!("t/0/{path}"))), *first, path))
        .collect();
    for round in 0..3 {
        for (reader, first, path) in &readers {
            let expected: Vec<_> = (*first..growing.end()).collect();
            wait_until(path, || offsets(&reader.printed()) == expected);
        }
        growing.append(1 + round);
    }
    for closed in [
        "by-offset/0..3/follow.jsonl",
        "by-time/2000..2100/follow",
        "by-offset/..3/follow",
        "by-offset/follow",
    ] {
        assert!(!mounted.path(&format!("t/0/{closed}")).exists(), "{closed}");
    }
}

#[test]
fn follow_is_not_listed() {
    let Some((_growing, mounted)) = mounted_with(2, "listing=full") else { return };
    let find = Command::new("find").arg(mounted.point()).output().unwrap();
    let found = String::from_utf8(find.stdout).unwrap();
    assert!(find.status.success() && found.contains("tail.jsonl") && !found.contains("follow"), "{found}");
    let meta = fs::metadata(mounted.path("t/0/follow.jsonl")).unwrap();
    assert!(meta.is_file() && meta.len() == 0);
}

#[test]
fn all_partitions_can_be_followed_together() {
    let mut growing = Growing::new();
    let mut second = growing.beside(1);
    growing.append(2);
    second.append(2);
    let Some(mounted) = Mounted::new(growing.data()) else { return };
    let reader = Reader::start(&["cat"], &mounted.path("t/all/follow.jsonl"));
    assert_waiting(&reader);
    let begun = [growing.end(), second.end()];
    for round in 1..5 {
        growing.append(round);
        second.append(5 - round);
        let expected = [(0, begun[0]..growing.end()), (1, begun[1]..second.end())];
        wait_until("both", || {
            let lines: Vec<serde_json::Value> = reader
                .printed()
                .split(|b| *b == b'\n')
                .filter_map(|line| serde_json::from_slice(line).ok())
                .collect();
            expected.iter().all(|(partition, range)| {
                let of = lines.iter().filter(|line| line["partition"] == *partition);
                of.map(|line| line["offset"].as_i64().unwrap()).eq(range.clone())
            })
        });
    }
    // If a partition is added, it is followed from its beginning.
    let mut third = growing.beside(2);
    third.append(2);
    growing.append(1);
    wait_until("the third", || {
        let lines = reader
            .printed()
            .split(|byte| *byte == b'\n')
            .filter_map(|line| serde_json::from_slice(line).ok())
            .collect::<Vec<serde_json::Value>>();
        let of = lines.iter().filter(|line| line["partition"] == 2);
        of.map(|line| line["offset"].as_i64().unwrap()).eq(0..third.end())
    });
    assert!(!mounted.path("t/all/follow.log").exists(), "batches of several partitions are no segment");
}

#[test]
fn a_batch_that_is_being_written_is_never_seen() {
    let Some((mut growing, mounted)) = mounted_with(2, "") else { return };
    let reader = Reader::start(&["cat"], &mounted.path("t/0/follow.jsonl"));
    assert_waiting(&reader);
    let first = growing.end();
    for _ in 0..3 {
        let complete: Vec<_> = (first..growing.end()).collect();
        let probe = open_without_waiting(&mounted.path("t/0/follow.jsonl"));
        let batch = growing.next_batch();
        for piece in batch.chunks(batch.len() / 3 + 1) {
            assert_nothing_new(&probe);
            assert_eq!(offsets(&reader.printed()), complete);
            growing.write(piece);
        }
        wait_until("the complete batch", || offsets(&reader.printed()).into_iter().eq(first..growing.end()));
    }
}

#[test]
fn a_preallocated_log_is_followed_inside_its_size() {
    let mut growing = Growing::new();
    growing.append(2);
    let len = fs::metadata(growing.segment(0)).unwrap().len();
    let log = OpenOptions::new().write(true).open(growing.segment(0)).unwrap();
    log.set_len(1 << 20).unwrap();
    let Some(mounted) = Mounted::new(growing.data()) else { return };
    let reader = Reader::start(&["cat"], &mounted.path("t/0/follow.jsonl"));
    assert_waiting(&reader);
    let (first, mut at) = (growing.end(), len);
    for _ in 0..4 {
        let batch = growing.next_batch();
        let (front, back) = batch.split_at(batch.len() / 2);
        let probe = open_without_waiting(&mounted.path("t/0/follow.jsonl"));
        log.write_all_at(front, at).unwrap();
        assert_nothing_new(&probe);
        log.write_all_at(back, at + front.len() as u64).unwrap();
        at += batch.len() as u64;
        let expected: Vec<_> = (first..growing.end()).collect();
        wait_until("it", || offsets(&reader.printed()) == expected);
    }
    assert_eq!(fs::metadata(growing.segment(0)).unwrap().len(), 1 << 20);
}

#[test]
fn signals_end_waiting_readers() {
    let Some((mut growing, mounted)) = mounted_with(2, "") else { return };
    let file = mounted.path("t/0/follow.jsonl");
    let python = "import sys\nfor line in open(sys.argv[1]): print(line, end='', flush=True)";
    let tools: &[&[&str]] = &[
        &["cat"],
        &["grep", "--line-buffered", "offset"],
        &["sed", "-u", "s/a/a/"],
        &["awk", "{print; fflush()}"],
        &["head", "-n", "1000"],
        &["jq", "--unbuffered", "-c", "."],
        &["python3", "-c", python],
        &["perl", "-ne", "$| = 1; print"],
        &["busybox", "head", "-n", "1000"],
        &["rg", "--no-mmap", "--line-buffered", "offset"],
        &["sort"],
        &["md5sum"],
    ];

    for words in tools.iter().filter(|words| has(words[0])) {
        for signal in ["INT", "TERM", "KILL"] {
            let mut reader = Reader::start(words, &file);
            wait_until(&format!("{words:?} waits"), || reader.is_waiting());

            reader.signal(signal);
            assert!(!reader.end().success(), "{words:?} {signal}");
        }
    }

    // SIGSTOP interrupts the read. After SIGCONT, the reader continues.
    let reader = Reader::start(&["cat"], &file);
    assert_waiting(&reader);
    let first = growing.end();
    reader.signal("STOP");
    wait_until("it stops", || reader.proc_file("stat").contains(") T "));
    growing.append(1);
    reader.signal("CONT");
    let expected: Vec<_> = (first..growing.end()).collect();
    wait_until("it goes on", || offsets(&reader.printed()) == expected);
}

#[test]
fn timeout_and_a_closed_pipe_end_a_reader() {
    let Some((mut growing, mounted)) = mounted_with(2, "") else { return };
    let file = mounted.path("t/0/follow.jsonl");
    let mut timed = Reader::start(&["timeout", "0.3", "cat"], &file);
    assert_eq!(timed.end().code(), Some(124));
    let mut piped = Reader::script(r#"cat "$f" | head -n 1"#, &file);
    wait_until("it waits", || mounted_reads(&file));
    growing.append(3);
    wait_until("one line", || !piped.printed().is_empty());
    // `cat` ends at its first write after `head` has ended.
    wait_until("the pipeline ends", || {
        growing.append(1);
        !mounted_reads(&file)
    });
    assert!(piped.end().success());
    assert_eq!(piped.printed().iter().filter(|byte| **byte == b'\n').count(), 1);
}

/// Opens a file with `O_NONBLOCK`, so that reads fail instead of waiting.
fn open_without_waiting(file: &Path) -> fs::File {
    OpenOptions::new().read(true).custom_flags(libc::O_NONBLOCK).open(file).unwrap()
}

/// Makes the mount look at the source, by a read from a file that doesn't wait.
fn assert_nothing_new(mut follow: &File) {
    assert_eq!(follow.read(&mut [0; 100]).unwrap_err().kind(), io::ErrorKind::WouldBlock);
}

/// Whether any process has the file open.
fn mounted_reads(file: &Path) -> bool {
    let processes = fs::read_dir("/proc").unwrap().flatten();
    let descriptors =
        processes.filter_map(|process| fs::read_dir(process.path().join("fd")).ok()).flatten().flatten();
    descriptors.into_iter().any(|descriptor| fs::read_link(descriptor.path()).is_ok_and(|to| to == file))
}

#[test]
fn non_blocking_reads_and_poll_work() {
    let Some((mut growing, mounted)) = mounted_with(2, "") else { return };
    let file = mounted.path("t/0/follow.jsonl");
    let mut open = open_without_waiting(&file);
    let mut bytes = [0; 1 << 16];
    assert_nothing_new(&open);
    assert!(open.read_at(&mut bytes, 0).is_err(), "the stream has no positions");
    let first = growing.end();
    growing.append(1);
    let mut len = 0;
    wait_until("it comes", || {
        len = open.read(&mut bytes).unwrap_or(0);
        len > 0
    });
    assert_eq!(offsets(&bytes[..len]), (first..growing.end()).collect::<Vec<_>>());
    assert_nothing_new(&open);
    if !has("python3") {
        return;
    }
    for how in ["select", "poll", "epoll"] {
        let mut reader = Reader::start(&["python3", "-u", "-c", PYTHON_POLL, how], &file);
        wait_until("it waits", || {
            reader.has_printed(b"nothing yet\n") && reader.proc_file("stat").contains(") S ")
        });
        growing.append(1);
        assert!(reader.end().success(), "{how}: {}", reader.stderr());
        assert!(offsets(&reader.printed()[b"nothing yet\n".len()..]).contains(&(growing.end() - 1)), "{how}");
    }
}

const PYTHON_POLL: &str = r#"
import os, select, sys
how, path = sys.argv[1:]
fd = os.open(path, os.O_RDONLY)
def wait(limit):
    if how == "select":
        return bool(select.select([fd], [], [], limit)[0])
    p = select.poll() if how == "poll" else select.epoll()
    p.register(fd, select.POLLIN if how == "poll" else select.EPOLLIN)
    return bool(p.poll(limit if how == "epoll" else limit and limit * 1000))
assert not wait(0.05)
print("nothing yet")
assert wait(None)
sys.stdout.buffer.write(os.read(fd, 1 << 20))
assert not wait(0)
"#;

#[test]
#[ignore = "starts many programs"]
fn two_hundred_followers_get_all_records_and_block_no_others() {
    let Some((mut growing, mounted)) = mounted_with(2, "") else { return };
    let file = mounted.path("t/0/follow.jsonl");
    let readers: Vec<_> = (0..200).map(|_| Reader::start(&["cat"], &file)).collect();
    readers.iter().for_each(assert_waiting);
    let first = growing.end();
    assert!(mounted::names(&mounted.path("t/0")).contains(&"log.jsonl".to_owned()));
    assert_eq!(offsets(&mounted::read(&mounted.path("t/0/log.jsonl"))), (0..first).collect::<Vec<_>>());
    for _ in 0..3 {
        growing.append(2);
        let expected: Vec<_> = (first..growing.end()).collect();
        let has_all = |reader: &Reader| offsets(&reader.printed()) == expected;
        wait_until("all readers have all records", || readers.iter().all(has_all));
    }
    // A burst of reads may start more threads. They end when nothing is left for them to do.
    let threads = || fs::read_dir(format!("/proc/{}/task", mounted.pid())).unwrap().count();
    wait_until("readers wait without threads of their own", || threads() < 40);
}

#[test]
fn followers_reach_the_end_of_their_file_when_the_mount_ends() {
    for how in ["umount", "umount --lazy", "TERM"] {
        let Some((_growing, mounted)) = mounted_with(2, "") else { return };
        let mut readers: Vec<_> = ["t/0/follow", "t/all/follow.jsonl", "t/0/by-offset/0../follow"]
            .iter()
            .map(|file| Reader::start(&["cat"], &mounted.path(file)))
            .collect();
        readers.iter().for_each(assert_waiting);
        match how {
            "TERM" => {
                assert!(mounted::signal(&mounted.pid().to_string(), "TERM"));
            }
            _ => {
                topicfs().args(how.split(' ')).arg(mounted.point()).succeed();
            }
        }
        for reader in &mut readers {
            assert!(reader.end().success(), "{how}");
            assert_eq!(reader.stderr(), "");
        }
        wait_until("its process ends", || !mounted.is_running());
    }
}

/// The readers run in a process namespace that the mount's process can't see. The same happens if the mount
/// runs in a container.
#[test]
fn signals_end_waiting_readers_in_another_pid_namespace() {
    if !mounted::can_mount() || !is_root() || !has("unshare") {
        return;
    }
    let mut growing = Growing::new();
    growing.append(2);
    let scratch = tempfile::tempdir().unwrap();
    let point = scratch.path().join("mnt");
    fs::create_dir(&point).unwrap();
    let mut server = mounted::interruptible("unshare")
        .args(["--pid", "--fork", "--kill-child", env!("CARGO_BIN_EXE_topicfs"), "mount", "--foreground"])
        .args(["-o", &format!("cache_dir={}", scratch.path().join("cache").display())])
        .arg(growing.data())
        .arg(&point)
        .stdin(Stdio::null())
        .stderr(Stdio::null())
        .start();
    wait_until("it is mounted", || point.join("t").exists());
    for signal in ["INT", "KILL"] {
        let mut reader = Reader::start(&["cat"], &point.join("t/0/follow.jsonl"));
        assert_waiting(&reader);
        reader.signal(signal);
        assert!(!reader.end().success(), "{signal}");
    }
    let unmounted = topicfs().arg("umount").arg(&point).status().unwrap();
    assert!(unmounted.success());
    assert!(server.end().success());
}

#[test]
fn a_measurement_at_open_can_be_interrupted() {
    let mut growing = Growing::new();
    while fs::metadata(growing.segment(0)).unwrap().len() < 9 << 20 {
        growing.append(500);
    }
    // The first 4 MiB are read without a limit. At this rate, the rest takes minutes.
    let Some(mounted) = Mounted::with(growing.data(), "max_read_rate=32K,measure_wait=600s") else { return };
    for signal in ["INT", "TERM", "KILL"] {
        let mut reader = Reader::script(r#"exec tail -c 5 "$f""#, &mounted.path("t/0/log.jsonl"));
        assert_waiting(&reader);
        reader.signal(signal);
        assert!(!reader.end().success(), "{signal}");
    }
}

#[test]
fn committed_followers_get_records_after_the_transaction_ends() {
    let case = fixtures::case("4.4.0", "txn");
    let copy = tempfile::tempdir().unwrap();
    let from = case.data();
    let name = fs::read_dir(&from)
        .unwrap()
        .flatten()
        .map(|entry| entry.file_name().into_string().unwrap())
        .find(|name| name.starts_with("txn"))
        .expect("a partition");
    let directory = copy.path().join(&name);
    fixtures::copy_into(&from.join(&name), &directory);
    let (topic, number) = name.rsplit_once('-').unwrap();
    let logs: Vec<PathBuf> = {
        let mut logs: Vec<_> =
            fs::read_dir(&directory).unwrap().flatten().map(|entry| entry.path()).collect();
        logs.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
        logs.sort();
        logs
    };
    // Append the log again, batch by batch. A committed reader gets the records of a transaction when its
    // marker arrives.
    let last = logs.last().unwrap();
    let bytes = fs::read(last).unwrap();
    let _broker = crate::common::model::lock_as_broker(copy.path());
    let whole =
        shown::read(&shown::open_default(copy.path()), &format!("{topic}/{number}@committed/log.jsonl"));
    fs::write(last, b"").unwrap();
    let Some(mounted) = Mounted::new(copy.path()) else { return };
    let reader = Reader::start(
        &["cat"],
        &mounted.path(&format!("{topic}/{number}@committed/by-offset/0../follow.jsonl")),
    );
    let file = OpenOptions::new().append(true).open(last).unwrap();
    let mut at = 0;
    while at < bytes.len() {
        let len =
            12 + usize::try_from(i32::from_be_bytes(bytes[at + 8..at + 12].try_into().unwrap())).unwrap();
        io::Write::write_all(&mut &file, &bytes[at..at + len]).unwrap();
        at += len;
    }
    wait_until("the reader has all committed records", || reader.has_printed(&whole));
}

/// Records that an open transaction holds back may be in a segment that has been sealed in the meantime.
#[test]
fn held_back_records_are_delivered_after_a_roll() {
    let data = |first: i64, producer: i64| {
        let record =
            |offset| shown::ShownRecord::new(offset, 1_700_000_000_000 + offset, format!("value {offset}"));
        let mut plan = Plan::of((first..first + 2).map(record).collect(), Compression::None);
        (plan.producer, plan.is_transactional) = (producer, true);
        batches::encode(&plan).remove(0).bytes
    };
    let marker = |offset, producer| batches::encode(&Plan::marker(offset, producer, true)).remove(0).bytes;
    let directory = Directory::default();
    let write = |base: i64, bytes: &[u8]| {
        let file = OpenOptions::new().create(true).append(true).open(directory.file(base, "log")).unwrap();
        io::Write::write_all(&mut &file, bytes).unwrap();
    };
    write(0, &[data(0, 7), data(2, 8), data(4, 9)].concat());
    let Some(mounted) = Mounted::new(directory.spec()) else { return };
    let reader = Reader::start(&["cat"], &mounted.path("t/0@committed/by-offset/0../follow.jsonl"));
    assert_waiting(&reader);
    write(6, &marker(6, 9));
    let shows = |expected: &[i64]| wait_until("it", || offsets(&reader.printed()) == expected);
    write(6, &marker(7, 7));
    shows(&[0, 1]);
    write(8, &data(8, 7));
    write(8, &marker(10, 8));
    shows(&[0, 1, 2, 3, 4, 5]);
    write(8, &marker(11, 7));
    shows(&[0, 1, 2, 3, 4, 5, 8, 9]);
}

/// A follower must never get a mixture of removed records and their replacements.
#[test]
fn a_truncation_ends_followers_with_an_error() {
    for lag in [false, true] {
        let Some((mut growing, mounted)) = mounted_with(2, "") else { return };
        let mut reader = Reader::start(&["cat"], &mounted.path("t/0/follow.jsonl"));
        assert_waiting(&reader);
        let first = growing.end();
        growing.append(1);
        let (len, end) = (fs::metadata(growing.segment(0)).unwrap().len(), growing.end());
        growing.append(3);
        let expected: Vec<_> = (first..growing.end()).collect();
        wait_until("all", || offsets(&reader.printed()) == expected);
        let printed = reader.printed();
        growing.truncate(len, end);
        if lag {
            growing.append(6);
        }
        assert!(!reader.end().success());
        assert!(reader.stderr().contains("Stale file handle"));
        assert!(reader.has_printed(&printed));
        let again = Reader::start(&["cat"], &mounted.path(&format!("t/0/by-offset/{end}../follow.jsonl")));
        growing.append(1);
        let expected: Vec<_> = (end..growing.end()).collect();
        wait_until("a new one", || offsets(&again.printed()) == expected);
    }
}

/// Regression test: retention may roll a segment and delete it at once, without any record in the new segment.
#[test]
fn a_follower_continues_after_retention_deleted_all_records() {
    let Some((mut growing, mounted)) = mounted_with(3, "") else { return };
    let file = mounted.path("t/0/by-offset/0../follow.jsonl");
    let mut open = open_without_waiting(&file);
    let mut bytes = [0; 1 << 16];
    let len = open.read(&mut bytes).unwrap();
    assert_eq!(offsets(&bytes[..len]), (0..growing.end()).collect::<Vec<_>>());
    for _ in 0..2 {
        // The follower doesn't read while this happens.
        let first = growing.end();
        growing.roll();
        fs::write(growing.segment(first), "").unwrap();
        for entry in fs::read_dir(growing.partition()).unwrap() {
            let path = entry.unwrap().path();
            if path != growing.segment(first) {
                fs::remove_file(path).unwrap();
            }
        }
        assert_nothing_new(&open);
        growing.append(2);
        let mut come = Vec::new();
        wait_until("it comes", || {
            let len = open.read(&mut bytes).unwrap_or(0);
            come.extend_from_slice(&bytes[..len]);
            offsets(&come) == (first..growing.end()).collect::<Vec<_>>()
        });
    }
}

#[test]
fn a_follower_survives_retention_and_ends_with_its_topic() {
    let Some((mut growing, mounted)) = mounted_with(2, "") else { return };
    let mut reader = Reader::start(&["cat"], &mounted.path("t/0/follow.jsonl"));
    assert_waiting(&reader);
    let first = growing.end();
    let sealed = growing.segment(growing.base());
    growing.roll();
    growing.append(1);
    let deleted = sealed.with_extension("log.deleted");
    fs::rename(&sealed, &deleted).unwrap();
    fs::remove_file(&deleted).unwrap();
    growing.append(1);
    let expected: Vec<_> = (first..growing.end()).collect();
    wait_until("all", || offsets(&reader.printed()) == expected);
    let gone = growing.data().join("t-0.0123456789abcdef0123456789abcdef-delete");
    fs::rename(growing.partition(), &gone).unwrap();
    assert!(!reader.end().success());
    assert!(reader.stderr().contains("Stale file handle"));
}

#[test]
fn cat_can_follow_without_a_mount() {
    let mut growing = Growing::new();
    growing.append(2);
    let reader = Reader::spawn(
        topicfs().arg("cat").arg(growing.data()).arg("t/0/by-offset/0../follow.jsonl"),
        growing.data(),
    );
    wait_until("the old records", || offsets(&reader.printed()).into_iter().eq(0..growing.end()));
    growing.append(1);
    wait_until("the new records", || offsets(&reader.printed()).into_iter().eq(0..growing.end()));
}

/// inotify doesn't report writes below an overlay. There, the mount has to poll for new records.
#[test]
fn growth_below_an_overlay_is_found_without_inotify() {
    if !mounted::can_mount() || !is_root() {
        return;
    }
    let (scratch, empty) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    // Not every file system can hold the directories of an overlay, but tmpfs can.
    let Some(_tmpfs) = Volume::mount(&["-t", "tmpfs", "tmpfs"], scratch.path()) else { return };
    let directory = |name: &str| {
        let path = scratch.path().join(name);
        fs::create_dir(&path).unwrap();
        path
    };
    let mut growing = Growing::new();
    growing.append(2);
    let (upper, work, merged) = (directory("upper"), directory("work"), directory("merged"));
    let options = format!(
        "lowerdir={},upperdir={},workdir={}",
        empty.path().display(),
        upper.display(),
        work.display()
    );
    let Some(_overlay) = Volume::mount(&["-t", "overlay", "overlay", "-o", &options], &merged) else {
        return;
    };
    fixtures::copy_into(&growing.partition(), &merged.join("t-0"));
    let mounted = Mounted::new(&merged).unwrap();
    let reader = Reader::start(&["cat"], &mounted.path("t/0/follow.jsonl"));
    assert_waiting(&reader);
    let first = growing.end();
    let below = upper.join("t-0/00000000000000000000.log");
    let mut below = OpenOptions::new().append(true).open(below).unwrap();
    for _ in 0..2 {
        io::Write::write_all(&mut below, &growing.next_batch()).unwrap();
    }
    let expected: Vec<_> = (first..growing.end()).collect();
    wait_until("it", || offsets(&reader.printed()) == expected);
}

#[test]
fn cached_ranges_stay_readable_after_the_source_is_deleted() {
    let Some((growing, mounted)) = mounted_with(5, "") else { return };
    let path = mounted.path("t/0/by-offset/0..5.jsonl");
    let whole = mounted::read(&path);
    let held = File::open(&path).unwrap();
    fs::remove_dir_all(growing.partition()).unwrap();
    let mut read = vec![0; whole.len()];
    held.read_exact_at(&mut read, 0).expect("it was read once, and is in the page cache");
    assert!(read == whole);
}

/// The kernel reports only changes that were made through the mount. So the mount touches open files when
/// they grow.
#[test]
fn inotify_reports_the_growth_of_files_in_a_mount() {
    if !is_root() || !has("inotifywait") {
        return;
    }
    let Some((mut growing, mounted)) = mounted_with(2, "") else { return };
    for name in [
        "t/0/log.jsonl",
        "t/0/tail",
        "t/all/tail.jsonl",
        "t/0@committed/log",
        "t/0/by-segment/00000000000000000000",
    ] {
        let path = mounted.path(name);
        let held = File::open(&path).unwrap();
        let before = (held.metadata().unwrap().len(), held.metadata().unwrap().modified().unwrap());
        let watcher = Reader::script(r#"exec inotifywait -q -m -e modify --format %e "$f""#, &path);
        wait_until("it watches", || watcher.watches());
        growing.append(1);
        wait_until(name, || watcher.printed().starts_with(b"MODIFY\n"));
        wait_until("it is longer", || held.metadata().unwrap().len() > before.0);
        let source = fs::metadata(growing.segment(0)).unwrap().modified().unwrap();
        assert!(held.metadata().unwrap().modified().unwrap() <= source, "its time is the source's");
    }
    // Nevertheless, users can't change anything.
    let file = mounted.path("t/0/log");
    for words in [&["touch"][..], &["truncate", "-s", "0"], &["chmod", "777"]] {
        let refused = Command::new(words[0]).args(&words[1..]).arg(&file).output().unwrap();
        let text = String::from_utf8_lossy(&refused.stderr).into_owned();
        assert!(!refused.status.success() && text.contains("Read-only file system"), "{words:?}: {text}");
    }
}

/// Reads far beyond the measured part are served by other threads.
#[test]
#[ignore = "a long load"]
fn reads_beyond_the_measured_part_return_the_right_bytes() {
    let mut growing = Growing::new();
    while fs::metadata(growing.segment(0)).unwrap().len() < 24 << 20 {
        growing.append(1000);
    }
    let source = shown::open_default(growing.data());
    let Some(mounted) = Mounted::new(growing.data()) else { return };
    for name in ["log", "by-time/2000..2100.txt", "by-offset/1..2000000.txt", "log.jsonl"] {
        let whole = shown::read(&source, &format!("t/0/{name}"));
        let file = File::open(mounted.path(&format!("t/0/{name}"))).unwrap();
        for at in [whole.len() - 100_000, 1000, whole.len() / 2] {
            let mut read = vec![0; 100_000];
            file.read_exact_at(&mut read, at as u64).unwrap();
            assert!(read == whole[at..at + 100_000], "{name} at {at}");
        }
    }
    let last = shown::records(&shown::read(&source, "t/0/by-offset/last-1...jsonl")).remove(0);
    let first_at = |time: i64| mounted::read(&mounted.path(&format!("t/0/offsets/{time}")));
    let expected = shown::read(&source, &format!("t/0/offsets/{}", last.timestamp));
    assert_eq!(first_at(last.timestamp), expected);
}
