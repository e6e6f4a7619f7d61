//! Reads with `up_to=high-watermark` after the cleaner has replaced a key's record by one beyond the checkpoint.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read as _};
use std::os::fd::AsRawFd as _;
use std::process::{ChildStderr, Stdio};
use std::time::{Duration, SystemTime};

use rustix::fs::{Mode, OFlags};
use topicfs::internals::view::scope::CHEAP_BYTES;
use topicfs::internals::write::append::lock::DirectoryLock;

use super::DOUBT;
use super::broker::{CLEANER_OFFSETS, HIGH_WATERMARKS, write_checkpoint};
use super::races::{batch, replace_hot, two_keys};
use crate::common::clock::wait_for_new_file_times;
use crate::common::model::Directory;
use crate::common::mounted::{self, Mounted, topicfs};
use crate::common::process::{Process, Run, lossy};

const UP_TO: &str = "up_to=high-watermark";
const STRICT: &str = "up_to=high-watermark,on_damage=error";
const WAITING: &str = "waiting for the next checkpoint";

/// `topicfs cat` while it waits for the next checkpoint of the high watermark.
pub struct WaitingCat {
    process: Process,
    messages: BufReader<ChildStderr>,
}

impl WaitingCat {
    pub fn start(directory: &Directory, words: &[&str]) -> Self {
        let mut cat = topicfs();
        cat.args(["cat", "--log-level", "debug", "-o", UP_TO, "-o", "cache=off", directory.spec()])
            .args(words);
        let mut process = cat.stdout(Stdio::piped()).stderr(Stdio::piped()).start();
        let mut messages = BufReader::new(process.stderr.take().unwrap());
        assert!(
            messages.by_ref().lines().any(|line| line.unwrap().contains(WAITING)),
            "{words:?} has not waited"
        );
        Self { process, messages }
    }

    /// Returns the exit code, the output and the later messages.
    pub fn outcome(mut self) -> (i32, String, String) {
        let mut said = String::new();
        self.messages.read_to_string(&mut said).unwrap();
        let output = self.process.output();
        (output.status.code().unwrap(), lossy(&output.stdout), said)
    }
}

fn write_offset(directory: &Directory, name: &str, offset: i64) {
    write_checkpoint(directory.path(), name, &[("t", 0, offset)]);
}

/// Makes the checkpoint look like that of a frozen broker.
fn age_checkpoint(directory: &Directory) {
    let checkpoint = File::open(directory.path().join(HIGH_WATERMARKS)).unwrap();
    checkpoint.set_modified(SystemTime::now() - Duration::from_secs(60)).unwrap();
}

/// The only record of `hot` is at offset 2, where the checkpoint is.
fn passed_checkpoint() -> Directory {
    let directory = two_keys();
    write_offset(&directory, HIGH_WATERMARKS, 2);
    replace_hot(&directory);
    directory
}

fn cat(directory: &Directory, options: &str, path: &str) -> (i32, String) {
    mounted::run(&["cat", "-o", options, directory.spec(), path])
}

#[track_caller]
fn assert_reports_doubt(directory: &Directory) {
    for path in ["t/0/table.txt", "t/table.txt", "t/0@committed/table.txt", "t/0/log", "t"] {
        let (code, text) = cat(directory, UP_TO, path);
        let is_warned = text.starts_with("kept\ntopicfs: ") && text.matches(DOUBT).count() == 1;
        assert!(code == i32::from(path.contains("table")) && is_warned, "{path}: {code} {text}");
    }
    for path in ["t/0/table.txt", "t/table.txt", "t/0/by-key/hot", "t/by-key/hot.jsonl"] {
        let (code, text) = cat(directory, STRICT, path);
        assert!(code == 1 && text.contains(DOUBT) && text.contains("offset 2."), "{path}: {code} {text}");
    }
    // A compaction can't have changed these answers.
    assert_eq!(cat(directory, STRICT, "t/0/by-key/cold"), (0, "kept".to_owned()));
    assert_eq!(cat(directory, STRICT, "t/0/by-offset/1"), (0, "kept".to_owned()));
    assert!(!cat(directory, STRICT, "t/0/by-key/unknown").1.contains(DOUBT));

    let (_, text) = cat(directory, UP_TO, "t/0/by-key/hot");
    let advice = text.split_once(". -o ").and_then(|(_, rest)| rest.split(' ').next()).unwrap();
    assert_eq!(cat(directory, advice, "t/0/table.txt"), (0, "kept\nnew\n".to_owned()));
}

/// The cleaner's checkpoint may be missing, outdated, or that of another log. None of them makes later records count as replicated.
#[test]
fn the_disk_of_a_dead_broker_reports_the_doubt() {
    for cleaned_below in [None, Some(0), Some(2), Some(3), Some(4)] {
        let directory = passed_checkpoint();
        cleaned_below.inspect(|offset| write_offset(&directory, CLEANER_OFFSETS, *offset));
        assert_reports_doubt(&directory);
        // In a copy, any file may be the newest.
        wait_for_new_file_times();
        write_offset(&directory, HIGH_WATERMARKS, 2);
        assert_reports_doubt(&directory);
    }
}

#[test]
fn a_broker_that_is_frozen_or_has_not_caught_up_reports_the_doubt() {
    let directory = passed_checkpoint();
    let _broker = DirectoryLock::acquire(directory.path()).unwrap();
    age_checkpoint(&directory);
    assert_reports_doubt(&directory);

    write_offset(&directory, CLEANER_OFFSETS, 3);
    wait_for_new_file_times();
    write_offset(&directory, HIGH_WATERMARKS, 2);
    assert_reports_doubt(&directory);
}

#[test]
fn a_log_that_was_never_compacted_raises_no_doubt() {
    let directory = two_keys();
    directory.append(0, &batch(2, "late", "hidden"));
    directory.write_segment(3, &[]);
    write_offset(&directory, HIGH_WATERMARKS, 2);
    for path in ["t/0/table.txt", "t/0/log"] {
        assert_eq!(cat(&directory, STRICT, path), (0, "old\nkept\n".to_owned()), "{path}");
    }
    let (code, text) = cat(&directory, STRICT, "t/0/by-key/late");
    assert!(code == 1 && text.contains("no such file") && !text.contains(DOUBT), "{text}");
}

/// Neither a checkpoint nor a leftover nor the first segment shows this compaction.
#[test]
fn a_table_and_a_key_find_a_hole_anywhere_before_the_checkpoint() {
    let directory = two_keys();
    directory.write_segment(2, &batch(2, "warm", "kept"));
    directory.write_segment(4, &batch(4, "late", "hidden"));
    directory.write_segment(5, &[]);
    write_offset(&directory, HIGH_WATERMARKS, 4);
    for path in ["t/0/table.txt", "t/0/by-key/late"] {
        let (code, text) = cat(&directory, STRICT, path);
        assert!(code == 1 && text.contains(DOUBT), "{path}: {code} {text}");
    }
}

#[test]
fn a_reader_waits_for_the_next_checkpoint_of_a_running_broker() {
    for (path, expected) in [("t/0/table.txt", "kept\nnew\n"), ("t", "kept\nnew\n"), ("t/by-key/hot", "new")]
    {
        let directory = passed_checkpoint();
        let _broker = DirectoryLock::acquire(directory.path()).unwrap();
        let cat = WaitingCat::start(&directory, &[path]);
        write_offset(&directory, HIGH_WATERMARKS, 3);
        let (code, output, said) = cat.outcome();
        assert!((code, &*output) == (0, expected) && !said.contains(DOUBT), "{path}: {code} {output} {said}");
    }
}

#[test]
fn a_reader_reports_the_doubt_if_the_broker_dies_while_it_waits() {
    let directory = passed_checkpoint();
    let broker = DirectoryLock::acquire(directory.path()).unwrap();
    let cat = WaitingCat::start(&directory, &["-o", "on_damage=error", "t/0/table.txt"]);
    drop(broker);
    let (code, _, said) = cat.outcome();
    assert!(code == 1 && said.contains(DOUBT), "{code} {said}");
}

#[test]
fn the_list_of_topics_does_not_wait() {
    let directory = passed_checkpoint();
    let _broker = DirectoryLock::acquire(directory.path()).unwrap();
    let (code, text) = mounted::run(&["topics", "--log-level", "debug", "-o", UP_TO, directory.spec()]);
    assert!(code == 0 && !text.contains(WAITING) && !text.contains(DOUBT), "{text}");
}

/// The first segment is larger than the pipe and all that `cat` reads ahead.
#[test]
fn a_stream_reports_the_doubt_if_the_cleaner_overtakes_it_and_the_broker_dies() {
    const COLD_KEYS: i64 = 400;
    let value = "v".repeat(100_000);
    let directory = Directory::default();
    let cold = (0..COLD_KEYS).map(|offset| batch(offset, &offset.to_string(), &value));
    directory.write_segment(0, &Vec::from_iter(cold).concat());
    directory.write_segment(COLD_KEYS, &batch(COLD_KEYS, "hot", "old"));
    write_offset(&directory, HIGH_WATERMARKS, COLD_KEYS + 1);

    let mut command = topicfs();
    command.args(["cat", "-o", UP_TO, "-o", "cache=off", directory.spec(), "t/0"]);
    let mut cat = command.stdout(Stdio::piped()).stderr(Stdio::piped()).start();
    cat.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    wait_for_new_file_times();
    directory.write_segment(COLD_KEYS + 2, &[]);
    let cleaned = directory.file(COLD_KEYS, "log.cleaned");
    fs::write(&cleaned, batch(COLD_KEYS + 1, "hot", "new")).unwrap();
    fs::rename(cleaned, directory.file(COLD_KEYS, "log")).unwrap();
    write_offset(&directory, CLEANER_OFFSETS, COLD_KEYS + 2);

    let output = cat.output();
    assert!(
        output.stdout.ends_with(b"v\n") && lossy(&output.stderr).contains(DOUBT),
        "{}",
        lossy(&output.stderr)
    );
}

#[test]
fn a_mount_reports_the_doubt_until_the_next_checkpoint() {
    let directory = passed_checkpoint();
    let Some(mounted) = Mounted::with(directory.path(), &format!("{STRICT},by_key.listed")) else { return };
    assert_eq!(mounted::read(&mounted.path("t/0/log")), b"kept\n");
    assert!(mounted.log().contains(DOUBT), "{}", mounted.log());

    let error_of = |path| fs::read(mounted.path(path)).unwrap_err().raw_os_error();
    assert_eq!([error_of("t/0/table.txt"), error_of("t/0/by-key/hot")], [Some(libc::EIO); 2]);
    assert!(fs::read_dir(mounted.path("t/0/by-key")).is_err());
    assert!(lossy(&mounted::read(&mounted.path("t/0/problems"))).contains(DOUBT));

    write_offset(&directory, HIGH_WATERMARKS, 3);
    assert_eq!(mounted::read(&mounted.path("t/0/table.txt")), b"kept\nnew\n");
}

/// The look-up of a large table fixes its end, and its first read scans the log.
#[test]
fn a_table_keeps_the_doubt_about_its_end_after_the_next_checkpoint() {
    let directory = Directory::default();
    let large = "v".repeat(2 * CHEAP_BYTES as usize);
    directory.write_segment(0, &[batch(1, "cold", &large), batch(2, "hot", "new")].concat());
    directory.write_segment(3, &[]);
    write_offset(&directory, HIGH_WATERMARKS, 2);
    let Some(mounted) = Mounted::with(directory.path(), STRICT) else { return };
    let looked_up = rustix::fs::open(mounted.path("t/table.txt"), OFlags::PATH, Mode::empty()).unwrap();
    write_offset(&directory, HIGH_WATERMARKS, 3);
    let read = fs::read(format!("/proc/self/fd/{}", looked_up.as_raw_fd()));
    assert_eq!(read.map(|bytes| bytes.len()).map_err(|error| error.raw_os_error()), Err(Some(libc::EIO)));
}
