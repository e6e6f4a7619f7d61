//! The effects of broker activity on a mount: on files that are already open, and on those that are opened
//! later.
//!
//! The tests perform the broker's file operations themselves, so that they can check the mount between two
//! operations. In `tests/brokers/events.rs`, real brokers do the same. `docs/development/internals-mount.md` describes the
//! expected behaviour.

use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::common::events::{Log, OpenFile, assert_descriptors_given_back, assert_shown, inode, now};
use crate::common::mounted::{self, Mounted, Volume, has, is_root, wait_until};
use crate::common::reader::Reader;
use crate::common::salvaged::scratch_for;
use crate::common::shown;
use crate::common::shown::offsets;
use crate::common::size::{scaled, some_of};
use tempfile::TempDir;
use topicfs::internals::caller::Caller;
use topicfs::internals::fs::error::FsError;

/// A data directory with one partition, and its mount.
struct Case {
    data: TempDir,
    log: Log,
    mounted: Mounted,
}

impl Case {
    /// Creates segments with these numbers of records.
    fn new(segments: &[usize]) -> Option<Self> {
        let data = tempfile::tempdir().expect("temporary directory");
        let mut log = Log::new(data.path(), "t-0");
        for (index, count) in segments.iter().enumerate() {
            if index > 0 {
                log.roll();
            }
            log.fill(*count, "record");
        }
        let mounted = Mounted::with(data.path(), "tail_records=4")?;
        Some(Self { data, log, mounted })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.mounted.path(&format!("t/0/{name}"))
    }

    fn open(&self, name: &str) -> OpenFile {
        OpenFile::open(&self.path(name))
    }

    fn assert_shown(&self, start: i64) {
        assert_shown(&self.mounted, &self.log, start);
    }
}

#[test]
fn after_a_roll_only_the_segments_own_file_stops_growing() {
    let Some(mut case) = Case::new(&[3, 3]) else { return };
    let (mut log, mut tail) = (case.open("log"), case.open("tail"));
    let range = case.open("by-offset/1..5.txt");
    let mut by_segment = case.open("by-segment/00000000000000000003");
    let source = case.open("segments/00000000000000000003.log");
    let numbers = (log.inode(), tail.inode());
    case.log.fill(1, "grown");
    by_segment.assert_goes_on(case.log.text(3).as_bytes());
    let sealed = case.log.text(3);
    for _ in 0..3 {
        case.log.roll();
        case.log.fill(2, "rolled");
        log.assert_goes_on(case.log.text(0).as_bytes());
        tail.assert_goes_on(case.log.text(2).as_bytes());
        case.assert_shown(0);
    }
    assert_eq!(numbers, (inode(&case.path("log")), inode(&case.path("tail"))));
    range.assert_same();
    by_segment.assert_goes_on(sealed.as_bytes());
    assert_eq!(now(&case.path("by-segment/00000000000000000003")), sealed);
    drop(source);
    drop((log, tail, range, by_segment));
    assert_descriptors_given_back(&case.mounted, case.data.path());
}

#[test]
fn after_retention_readers_get_an_error_instead_of_a_gap() {
    let Some(mut case) = Case::new(&[3, 3, 3, 3, 2]) else { return };
    let mut whole = case.open("log");
    let mut tail = case.open("tail");
    let range = case.open("by-offset/0..5.txt");
    let unread = OpenFile::unread(&case.path("log.jsonl"));
    let by_segment = case.open("by-segment/00000000000000000003");
    let by_segment_unread = OpenFile::unread(&case.path("by-segment/00000000000000000003.jsonl"));
    let source = case.open("segments/00000000000000000003.log");
    // A slow reader has read the beginning of the first segment. The second one is deleted before the reader
    // gets there.
    let all = case.log.text(0);
    let mut slow = File::open(case.path("log.tsv")).expect("can be opened");
    let mut begun = [0; 20];
    slow.read_exact(&mut begun).expect("can be read");
    let number = whole.inode();

    let retired = case.log.retire(2);
    case.assert_shown(6);
    for file in &retired {
        fs::remove_file(file).expect("segment can be removed");
    }
    case.assert_shown(6);
    assert_ne!(inode(&case.path("log")), number);
    whole.assert_same_or_stale();
    range.assert_same_or_stale();
    unread.assert_same_or_stale();
    let mut rest_of_slow = Vec::new();
    match slow.read_to_end(&mut rest_of_slow) {
        Ok(_) => {
            let read = String::from_utf8_lossy(&[&begun[..], &rest_of_slow].concat()).into_owned();
            let found: Vec<_> = read.lines().filter_map(|line| line.split('\t').next()).collect();
            let expected: Vec<_> = (0..case.log.end()).map(|offset| offset.to_string()).collect();
            assert_eq!(found, expected, "records are missing without an error");
        }
        Err(error) => assert_eq!(error.raw_os_error(), Some(libc::ESTALE), "{error}"),
    }
    case.log.fill(2, "grown");
    whole.assert_grows_to(&format!("{all}{}", case.log.text(14)));
    tail.assert_goes_on(case.log.text(10).as_bytes());
    by_segment.assert_same();
    source.assert_same();
    let jsonl = OpenFile::open_again(&by_segment_unread);
    assert_eq!(offsets(jsonl.bytes()), [3, 4, 5]);
    whole.assert_same_or_stale();
    case.assert_shown(6);
    drop((whole, tail, range, unread, by_segment, by_segment_unread, jsonl, source, slow));
    assert_descriptors_given_back(&case.mounted, case.data.path());
}

#[test]
fn a_log_continues_after_retention_deleted_all_records() {
    let Some(mut case) = Case::new(&[3, 2]) else { return };
    let tail = case.open("tail.jsonl");
    let number = inode(&case.path("log"));
    // When retention deletes all records, the broker first rolls the active segment.
    case.log.roll();
    case.log.fill(2, "new");
    case.log.retire(2);
    // While someone has `tail` open, it keeps its inode and its records.
    tail.assert_same_before();
    assert_eq!(inode(&case.path("tail.jsonl")), tail.inode());
    let shown = || offsets(fs::read_to_string(case.path("tail.jsonl")).expect("the tail"));
    wait_until("the file shows the new records", || shown() == [1, 2, 3, 4, 5, 6]);
    drop(tail);
    wait_until("it is closed", || shown() == [5, 6]);
    case.assert_shown(5);
    assert_ne!(inode(&case.path("log")), number);
}

#[test]
fn tail_capital_f_repeats_nothing_however_many_segments_retention_deletes() {
    if !has("tail") || !has("busybox") {
        return;
    }
    let Some(mut case) = Case::new(&[1; 7]) else { return };
    let Some(mounted) = Mounted::new(case.data.path()) else { return };
    let gnu = ["tail", "-s", "0.02", "--max-unchanged-stats=0", "-n", "+1", "-F"];
    let names = [
        "0/tail",
        "0/tail.jsonl",
        "0/tail.tsv",
        "0/tail.csv",
        "0@committed/tail",
        "all/tail",
        "all/tail",
        "all/tail.jsonl",
    ];
    let mut followers: Vec<_> =
        names.iter().map(|name| Reader::start(&gnu, &mounted.path("t").join(name))).collect();
    followers
        .push(Reader::start(&["busybox", "tail", "-s", "0", "-n", "+1", "-F"], &mounted.path("t/0/tail")));
    // The later deletions take segments that didn't exist when the tails were opened.
    for deleted in [1, 2, 5, 2, 0] {
        let last = format!("record {}", case.log.end() - 1);
        for follower in &followers {
            wait_until("the last record is printed", || {
                follower.text().contains(&last) || !follower.stderr().is_empty()
            });
            assert_eq!(follower.stderr(), "");
            assert_eq!(follower.text().matches("record ").count() as i64, case.log.end());
        }
        // The new segment is seen first. Deleting one that the mount takes for the active one may count as a replacement.
        case.log.roll();
        case.log.fill(1, "record");
        assert!(now(&mounted.path("t/0/log")).ends_with(&case.log.text(case.log.base())));
        // So may a deletion while several requests list the partition, and these followers make requests all the time.
        followers.iter().for_each(|one| one.signal("STOP"));
        wait_until("they are stopped", || followers.iter().all(|one| one.proc_file("stat").contains(") T ")));
        case.log.retire(deleted);
        followers.iter().for_each(|one| one.signal("CONT"));
        // Other programs can read the tail from its start.
        let kept = case.log.text(case.log.bases()[0]);
        for name in ["t/0/tail", "t/all/tail"] {
            assert!(now(&mounted.path(name)).ends_with(&kept), "{name}");
        }
    }
}

#[test]
fn a_tail_that_keeps_deleted_segments_does_not_affect_other_formats() {
    let Some(mut case) = Case::new(&[2, 2]) else { return };
    let tail = case.open("tail");
    case.log.retire(1);
    assert_eq!(offsets(now(&case.path("tail.jsonl"))), [2, 3]);
    assert_eq!(inode(&case.path("tail")), tail.inode());
    tail.assert_same();
}

#[test]
fn a_truncation_never_mixes_old_and_new() {
    for cut_to in some_of([8, 6, 5, 4, 1]) {
        let Some(mut case) = Case::new(&[3, 3, 3]) else { return };
        case.log.fill(1, "record");
        let names = [
            "log",
            "log.jsonl",
            "tail",
            "tail.jsonl",
            "by-offset/0...jsonl",
            "by-segment/00000000000000000006",
        ];
        let held: Vec<_> = names.iter().map(|name| case.open(name)).collect();
        let all = ["all/log", "all/tail.jsonl"].map(|name| case.mounted.path(&format!("t/{name}")));
        let all_held: Vec<_> = all.iter().map(|path| OpenFile::open(path)).collect();
        let below = case.open("by-segment/00000000000000000000");
        for offset in 0..10 {
            now(&case.path(&format!("by-offset/{offset}")));
        }

        case.log.truncate(cut_to);
        case.log.epoch += 1;
        case.assert_shown(0);
        case.log.fill(6, "other");
        case.assert_shown(0);
        for path in &all {
            let shown = now(path);
            let is_whole = path.ends_with("log");
            let expected = if is_whole { case.log.text(0) } else { String::new() };
            assert!(!is_whole || shown == expected, "{}: {shown}", path.display());
            assert!(is_whole || offsets(&shown).last() == Some(&(case.log.end() - 1)), "{shown}");
        }
        // After the truncation nobody had the file open. As soon as the kernel asks for the name again, it
        // has at most twice the configured number of records.
        wait_until("the tail is short again", || {
            let tail = offsets(now(&case.path("tail.jsonl")));
            assert_eq!(tail.last(), Some(&(case.log.end() - 1)), "cut to {cut_to}");
            (4..=8).contains(&tail.len())
        });
        // The kernel may still have the name of a segment that has disappeared.
        crate::common::clock::outlast(topicfs::internals::fs::attributes::caching::NAME_TTL);
        for (held, name) in held.iter().zip(names) {
            let path = case.path(name);
            assert!(!path.exists() || held.inode() != inode(&path), "{name}");
        }
        held.iter().chain(&all_held).for_each(OpenFile::assert_same_or_stale);
        held[..4].iter().chain(&all_held).for_each(OpenFile::assert_ended_by_staleness);
        if cut_to >= 3 {
            below.assert_same();
        }
        drop((held, all_held, below));
        case.assert_shown(0);
        assert_descriptors_given_back(&case.mounted, case.data.path());
    }
}

#[test]
fn a_tail_opened_before_a_truncation_is_another_file() {
    let Some(mut case) = Case::new(&[4, 8]) else { return };
    for file in ["t/0/tail.jsonl", "t/all/tail.jsonl"] {
        let path = case.mounted.path(file);
        let old = OpenFile::open(&path);
        let end = case.log.end();
        assert_eq!(offsets(old.bytes()), (end - 4..end).collect::<Vec<_>>(), "{file}");
        case.log.truncate(end - 7);
        case.log.fill(1, "other");
        let end = case.log.end();
        // While the old file is open, a new one starts at the right offset. It keeps that start as long as it
        // is open.
        let mut new = OpenFile::open(&path);
        assert_ne!(new.inode(), old.inode());
        let shown = offsets(new.bytes());
        // The mount's own thread may have looked up the name after the truncation and before the append. Then
        // the file has one more record.
        let first = shown[0];
        assert!((end - 5..=end - 4).contains(&first), "{file}: {shown:?}");
        assert_eq!(shown, (first..end).collect::<Vec<_>>(), "{file}");
        drop(old);
        case.log.fill(20, "more");
        new.assert_goes_on(now(&path).as_bytes());
        assert_eq!(offsets(now(&path)), (first..end + 20).collect::<Vec<_>>(), "{file}");
        let number = new.inode();
        drop(new);
        wait_until("moved up", || inode(&path) != number);
        let shown = offsets(now(&path));
        assert!((4..=8).contains(&shown.len()), "{file}: {shown:?}");
    }
}

#[test]
fn replaced_records_with_the_same_ending_are_noticed() {
    // The replaced records have the same length and the same last bytes, as with a producer of constant
    // values.
    let constant = |offset: i64| format!("{offset:04} {}", "x".repeat(300));
    let Some(mut case) = Case::new(&[3]) else { return };
    for offset in 3..6 {
        case.log.append(&[&constant(offset)]);
    }
    case.assert_shown(0);
    let held = case.open("log");
    let record = case.open("by-offset/4");
    case.log.truncate(4);
    case.log.epoch += 1;
    for offset in 4..7 {
        case.log.append(&[&constant(offset + 5000)]);
    }
    case.assert_shown(0);
    held.assert_same_or_stale();
    record.assert_same_or_stale();
}

#[test]
fn removing_a_torn_or_zero_tail_does_not_affect_readers() {
    let Some(mut case) = Case::new(&[3, 3]) else { return };
    let (mut log, mut tail, mut by_segment) =
        (case.open("log"), case.open("tail"), case.open("by-segment/00000000000000000003"));
    let numbers = ["log", "tail"].map(|name| inode(&case.path(name)));
    let follower =
        has("tail").then(|| Reader::start(&["tail", "-s", "0.1", "-n", "+1", "-f"], &case.path("log")));
    // A broker is killed in the middle of a write, and truncates the log at its next start.
    for torn in [1, 30, 70] {
        let len = case.log.len();
        let batch = case.log.next_batch(&["torn"]);
        case.log.write(&batch[..torn]).expect("segment can be written");
        let before = case.log.end() - 1;
        assert_eq!(now(&case.path("offsets/latest")), format!("{before}\n"));
        assert_eq!(offsets(now(&case.path("log.jsonl"))).len() as i64, before);
        case.log.truncate(before);
        let file = File::options().write(true).open(case.log.segment(case.log.base())).expect("segment");
        file.set_len(len).expect("segment can be cut");
        case.assert_shown(0);
        case.log.fill(1, "recovered");
        case.assert_shown(0);
    }
    // A preallocated segment ends in zeros until it is rolled or the broker stops in order.
    let len = case.log.len();
    let file = File::options().write(true).open(case.log.segment(case.log.base())).expect("segment");
    file.set_len(len + 100_000).expect("space can be reserved");
    case.assert_shown(0);
    let batch = case.log.next_batch(&["within"]);
    file.write_all_at(&batch, len).expect("can be written");
    case.assert_shown(0);
    file.set_len(len + batch.len() as u64).expect("segment can be trimmed");
    case.assert_shown(0);
    by_segment.assert_goes_on(case.log.text(3).as_bytes());
    case.log.roll();
    case.log.fill(1, "rolled");
    case.assert_shown(0);

    log.assert_goes_on(case.log.text(0).as_bytes());
    tail.assert_goes_on(case.log.text(2).as_bytes());
    assert_eq!(
        ["log", "tail"].map(|name| inode(&case.path(name))),
        numbers,
        "no byte that was shown has changed"
    );
    if let Some(follower) = follower {
        wait_until("followed", || follower.text() == case.log.text(0));
        assert_eq!(follower.stderr(), "");
    }
}

#[test]
fn after_a_truncation_tail_f_reports_an_error_and_tail_capital_f_continues() {
    if !has("tail") {
        return;
    }
    // The new tail begins four records before the end that the mount sees first. So the mount must see either the
    // truncation alone, or the truncation together with all new records.
    for (sees_truncation_alone, new_start) in [(true, 1), (false, 7)] {
        let Some(mut case) = Case::new(&[8]) else { return };
        let [by_descriptor, by_name] = ["-f", "-F"]
            .map(|how| Reader::start(&["tail", "-s", "0.1", "-n", "+1", how], &case.path("tail")));
        let old = case.log.text(4);
        wait_until("the old records", || by_descriptor.text() == old && by_name.text() == old);
        let paused = case.mounted.pause();
        case.log.truncate(5);
        case.log.epoch += 1;
        if sees_truncation_alone {
            drop(paused);
            wait_until("the truncated tail", || by_name.text() == format!("{old}{}", case.log.text(1)));
            case.log.fill(6, "other");
        } else {
            case.log.fill(6, "other");
            drop(paused);
        }
        wait_until("the new records", || by_name.text().ends_with(&case.log.text(10)));
        assert_eq!(by_name.text(), format!("{old}{}", case.log.text(new_start)), "{}", by_name.stderr());
        wait_until("an error", || by_descriptor.stderr().contains("tale"));
        assert_eq!(by_descriptor.text(), old);
    }
}

#[test]
fn each_step_of_a_compaction_shows_all_old_or_all_new_records() {
    let Some(mut case) = Case::new(&[4, 4, 3]) else { return };
    let mut tail = case.open("tail");
    let log = case.open("log");
    let jsonl = case.open("log.jsonl");
    let sealed = case.open("by-segment/00000000000000000004");
    let sealed_unread = OpenFile::unread(&case.path("by-segment/00000000000000000004.jsonl"));
    let source = case.open("segments/00000000000000000004.log");
    let number = log.inode();
    let old = case.log.text(0);

    // The cleaner merges the two sealed segments, and keeps the records with even offsets.
    let kept = case.log.compact(2, |offset| offset % 2 == 0);
    let new = kept.text.clone() + &case.log.text(8);
    let path = |extension: &str| case.log.segment(0).with_extension(extension);
    fs::write(path("log.cleaned"), &kept.bytes).expect("can be written");
    assert_eq!(now(&case.path("log")), old, "a .cleaned file has no effect yet");
    fs::rename(path("log.cleaned"), path("log.swap")).expect("can be renamed");
    assert_eq!(now(&case.path("log")), new, "a .swap counts");
    for base in [0, 4] {
        let segment = case.log.segment(base);
        fs::rename(&segment, segment.with_extension("log.deleted")).expect("can be renamed");
        assert_eq!(now(&case.path("log")), new, "segment {base} was renamed to .deleted");
    }
    fs::rename(path("log.swap"), path("log")).expect("can be renamed");
    case.assert_shown(0);
    assert_eq!(now(&case.path("log")), new);
    assert_ne!(inode(&case.path("log")), number);
    for base in [0, 4] {
        fs::remove_file(case.log.segment(base).with_extension("log.deleted")).expect("can be removed");
    }
    case.assert_shown(0);
    assert!(fs::read(case.path("by-offset/1")).is_err());

    sealed.assert_same();
    source.assert_same();
    let unread = OpenFile::open_again(&sealed_unread);
    assert_eq!(offsets(unread.bytes()), [4, 5, 6, 7]);
    log.assert_stale_at(0);
    jsonl.assert_stale_at(0);
    case.log.fill(2, "grown");
    case.log.roll();
    case.log.fill(2, "rolled");
    // Records behind the compacted segments are unchanged.
    let whole = format!("{}{}", "record 7\n", case.log.text(8));
    tail.assert_grows_to(&whole);
    case.assert_shown(0);
    drop((tail, log, jsonl, sealed, sealed_unread, unread, source));
    assert_descriptors_given_back(&case.mounted, case.data.path());
}

#[test]
fn a_recreated_topic_has_new_files() {
    for (looks_between, remains) in some_of([(true, false), (true, true), (false, false), (false, true)]) {
        let Some(mut case) = Case::new(&[3, 3]) else { return };
        let names = [
            "log",
            "log.jsonl",
            "tail",
            "by-offset/0...jsonl",
            "by-offset/0",
            "by-offset/5.json",
            "info",
            "dump/00000000000000000000.log",
            "by-key/key",
        ];
        let all = ["all/log", "all/tail", "0/by-time/2023.jsonl"]
            .map(|name| case.mounted.path(&format!("t/{name}")));
        let paths: Vec<_> = names.iter().map(|name| case.path(name)).chain(all).collect();
        let before: Vec<_> = paths.iter().map(|path| (inode(path), now(path))).collect();
        let held: Vec<_> = paths.iter().map(|path| OpenFile::open(path)).collect();
        let kept: Vec<_> = ["by-segment/00000000000000000000.jsonl", "segments/00000000000000000000.log"]
            .map(|name| case.open(name))
            .into();
        let unread = OpenFile::unread(&case.path("log.tsv"));
        let source = shown::open_default(case.data.path());
        let old = shown::text(&source, "t/0/log.tsv");

        let deleted = case.log.delete();
        if looks_between {
            wait_until("gone", || !case.path("log").exists());
        }
        if !remains {
            fs::remove_dir_all(&deleted).expect("partition can be removed");
        }
        case.log = Log::new(case.data.path(), "t-0");
        case.log.fill(3, "second");
        case.log.roll();
        case.log.fill(4, "second");
        if looks_between {
            // The kernel caches names for up to 0.1 s.
            wait_until("there again", || case.mounted.path("t/0/log").exists());
        }
        case.assert_shown(0);
        for ((path, (number, text)), held) in paths.iter().zip(&before).zip(&held) {
            let is_small = path.ends_with("info");
            assert_ne!(now(path), *text, "{}", path.display());
            assert!(is_small || inode(path) != *number, "{} is the same inode", path.display());
            held.assert_same_or_stale();
        }
        assert_eq!(now(&case.path("by-key/key")), "second 6");
        assert_eq!(now(&case.mounted.path("t/all/log")), case.log.text(0));
        for held in &kept {
            held.assert_same();
        }
        let mut unread = unread;
        unread.assert_stale_or_old(&old);
        unread = case.open("log.tsv");
        case.log.fill(1, "grown");
        assert!(now(&case.path("log.tsv")).starts_with(&*String::from_utf8_lossy(unread.bytes())));
        drop((held, kept, unread));
        if !remains {
            assert_descriptors_given_back(&case.mounted, case.data.path());
        }
    }
}

#[test]
fn a_tail_that_is_held_open_does_not_replace_the_tail_of_a_new_topic() {
    let data = tempfile::tempdir().expect("temporary directory");
    let mut log = Log::new(data.path(), "t-0");
    log.fill(6, "old");
    let fs = shown::open_default(data.path());
    let tail = ["t", "0", "tail"].into_iter().fold(1, |parent, name| {
        let (attributes, _) = fs.lookup(&Caller::NONE, parent, name.as_ref()).expect("it is there");
        attributes.ino
    });
    let held = fs.open_node(&Caller::NONE, tail).expect("it can be opened").number;
    log.delete();
    Log::new(data.path(), "t-0").fill(7, "new");
    // The kernel may still believe that the name stands for the old inode. The error makes it look the name up again.
    assert!(matches!(fs.open_node(&Caller::NONE, tail), Err(FsError::Renewed)));
    fs.release(held);
}

#[test]
fn added_partitions_appear() {
    let Some(mut case) = Case::new(&[3]) else { return };
    let (log, mut own) = (OpenFile::open(&case.mounted.path("t/all/log.jsonl")), case.open("log"));
    let tail = OpenFile::open(&case.mounted.path("t/all/tail.jsonl"));
    let mut second = Log::new(case.data.path(), "t-1");
    assert_eq!(mounted::names(&case.mounted.path("t")), ["0", "1", "README.txt", "info", "info.json"]);
    second.fill(2, "second");
    assert_shown(&case.mounted, &second, 0);
    case.log.fill(2, "grown");
    case.assert_shown(0);
    own.assert_goes_on(case.log.text(0).as_bytes());
    let all = now(&case.mounted.path("t/all/log.jsonl"));
    assert_eq!(offsets(&all).len(), 7, "{all}");
    assert_ne!(inode(&case.mounted.path("t/all/log.jsonl")), log.inode());
    assert!(offsets(now(&case.mounted.path("t/all/tail.jsonl"))).len() >= 4);
    log.assert_same_before();
    tail.assert_same_before();
}

#[test]
fn a_program_that_opens_a_tail_again_at_once_gets_the_current_one() {
    type Event = fn(&mut Case);
    let add_partition: Event = |case| Log::new(case.data.path(), "t-1").fill(9, "second");
    let delete_front: Event = |case| drop(case.log.retire(1));
    for (event, expected) in [(add_partition, vec![5, 6, 7, 8]), (delete_front, vec![3, 4])] {
        let Some(mut case) = Case::new(&[3, 2]) else { return };
        let path = case.mounted.path("t/all/tail.jsonl");
        let old = OpenFile::open(&path);
        event(&mut case);
        // The kernel still has the name from the first opening.
        assert_eq!(offsets(now(&path)), expected);
        old.assert_same_before();
    }
}

#[test]
fn restored_segments_are_noticed() {
    for by_rename in [false, true] {
        let Some(mut case) = Case::new(&[3, 3, 3]) else { return };
        let held: Vec<_> = ["log", "log.jsonl", "by-offset/0...jsonl"].map(|name| case.open(name)).into();
        let sealed = case.open("by-segment/00000000000000000003.jsonl");
        let other = tempfile::tempdir().expect("temporary directory");
        let mut restored = Log::new(other.path(), "t-0");
        restored.fill(3, "record");
        restored.roll();
        // The second segment has the same length as before.
        restored.fill(3, "backup");
        restored.roll();
        restored.fill(3, "record");
        case.assert_shown(0);
        for base in [0, 3, 6] {
            let (from, to) = (restored.segment(base), case.log.segment(base));
            if by_rename {
                let part = to.with_file_name(".being-restored");
                fs::copy(&from, &part).expect("can be copied");
                fs::rename(&part, &to).expect("can be renamed");
            } else {
                fs::copy(&from, &to).expect("can be copied");
            }
        }
        case.log.replaced_by(&restored);
        case.assert_shown(0);
        for held in &held {
            held.assert_same_or_stale();
            assert_ne!(inode(held.path()), held.inode(), "{}", held.path().display());
        }
        sealed.assert_same_or_stale();
        if by_rename {
            sealed.assert_same();
        }
        case.log.fill(2, "grown");
        case.assert_shown(0);
        drop((held, sealed));
        assert_descriptors_given_back(&case.mounted, case.data.path());
    }
}

#[test]
fn a_replaced_data_directory_is_read_again() {
    let Some(mut case) = Case::new(&[3, 3]) else { return };
    let held: Vec<_> = ["log", "by-offset/0...jsonl"].map(|name| case.open(name)).into();
    let kept = case.open("segments/00000000000000000000.log");
    let data = case.data.path().to_owned();
    let aside = data.with_extension("aside");
    fs::rename(&data, &aside).expect("can be renamed");
    wait_until("gone", || !case.path("log").exists());
    assert!(fs::read_dir(case.mounted.point()).is_ok(), "the mount stays");
    held.iter().for_each(OpenFile::assert_same_or_stale);
    kept.assert_same();
    // First, the same directory comes back.
    fs::rename(&aside, &data).expect("can be renamed");
    wait_until("back", || case.path("log").exists());
    case.assert_shown(0);
    // Then another directory takes its place.
    fs::rename(&data, &aside).expect("can be renamed");
    case.log = Log::new(&data, "t-0");
    case.log.fill(4, "another");
    wait_until("another", || case.path("log").exists());
    case.assert_shown(0);
    held.iter().for_each(OpenFile::assert_same_or_stale);
    kept.assert_same();
    // Finally, the directory of a partition is replaced by a rename.
    let other = tempfile::tempdir().expect("temporary directory");
    let mut restored = Log::new(other.path(), "t-0");
    restored.fill(5, "restored");
    crate::common::fixtures::copy_into(restored.directory(), &data.join("being-restored"));
    fs::rename(case.log.directory(), data.join("t-0.0123456789abcdef0123456789abcdef-stray"))
        .expect("can be renamed");
    fs::rename(data.join("being-restored"), data.join("t-0")).expect("can be renamed");
    case.log.replaced_by(&restored);
    case.assert_shown(0);
    drop((held, kept));
    fs::remove_dir_all(&aside).expect("can be removed");
    assert_descriptors_given_back(&case.mounted, &data);
}

#[test]
fn unreadable_files_can_be_read_again_when_permissions_return() {
    if !(is_root() && has("setpriv")) {
        return;
    }
    let data = tempfile::tempdir().expect("temporary directory");
    let mut log = Log::new(data.path(), "t-0");
    log.fill(3, "record");
    let mut other = Log::new(data.path(), "u-0");
    other.fill(2, "other");
    // Without these capabilities, file permissions also apply to root.
    let mut command = Command::new("setpriv");
    command.args(["--bounding-set", "-dac_override,-dac_read_search"]).arg(env!("CARGO_BIN_EXE_topicfs"));
    let Some(mounted) = Mounted::by(command, data.path(), "") else { return };
    assert_shown(&mounted, &log, 0);
    let mode = |path: &Path, mode| {
        fs::set_permissions(path, PermissionsExt::from_mode(mode)).expect("mode can be set");
    };
    let topics = || {
        let mut names = mounted::names(mounted.point());
        names.retain(|name| ["t", "u"].contains(&name.as_str()));
        names
    };
    for path in &[log.directory().to_owned(), data.path().to_owned()] {
        mode(path, 0);
        // inotify doesn't report changed permissions. The mount notices them when it looks at the directory
        // after another change.
        File::create(data.path().join("touched")).expect("a file can be made");
        fs::remove_file(data.path().join("touched")).expect("a file can be removed");
        let error = || fs::read(mounted.path("t/0/log")).err().and_then(|error| error.raw_os_error());
        wait_until("unreadable", || error() == Some(libc::EACCES));
        let problems = mounted::read(&mounted.path(".topicfs/problems"));
        assert!(String::from_utf8_lossy(&problems).contains("ermission denied"), "{problems:?}");
        assert_eq!(topics(), ["t", "u"]);
        mode(path, 0o700);
        wait_until("back", || error().is_none());
        log.fill(1, "grown");
        assert_shown(&mounted, &log, 0);
    }
    let segment = log.segment(0);
    mode(&segment, 0);
    wait_until("closed", || {
        File::open(&segment).is_err() || mounted.descriptors_below(data.path()).is_empty()
    });
    let error = fs::read(mounted.path("t/0/log")).expect_err("it can't be read");
    assert!([Some(libc::EACCES), Some(libc::ESTALE)].contains(&error.raw_os_error()), "{error}");
    mode(&segment, 0o600);
    assert_shown(&mounted, &log, 0);
}

#[test]
fn half_a_batch_on_a_full_disk_is_not_shown() {
    if !(is_root() && has("mount")) {
        return;
    }
    let data = tempfile::tempdir().expect("temporary directory");
    let Some(_volume) = Volume::mount(&["-t", "tmpfs", "-o", "size=256k", "tmpfs"], data.path()) else {
        return;
    };
    let mut log = Log::new(data.path(), "t-0");
    log.fill(3, "record");
    let ballast = data.path().join("ballast");
    fs::write(&ballast, vec![1; 100_000]).expect("can be written");
    let Some(mounted) = Mounted::with(data.path(), "tail_records=4") else { return };
    let mut held = OpenFile::open(&mounted.path("t/0/log"));
    let value = "v".repeat(3000);
    let (len, error) = loop {
        let len = log.len();
        let batch = log.next_batch(&[&value]);
        if let Err(error) = log.write(&batch) {
            break (len, error);
        }
    };
    assert_eq!(error.raw_os_error(), Some(libc::ENOSPC));
    assert!(log.len() > len, "a part of the batch was written");
    let end = log.end() - 1;
    assert_eq!(now(&mounted.path("t/0/offsets/latest")), format!("{end}\n"));
    let shown = now(&mounted.path("t/0/log"));
    assert_eq!(shown.lines().count() as i64, end);
    held.assert_goes_on(shown.as_bytes());
    // The broker stopped because the disk was full. When there is space again, it starts, truncates the log
    // and continues.
    fs::remove_file(&ballast).expect("can be removed");
    log.truncate(end);
    File::options().write(true).open(log.segment(0)).and_then(|file| file.set_len(len)).expect("can be cut");
    log.fill(2, "recovered");
    assert_shown(&mounted, &log, 0);
    held.assert_goes_on(log.text(0).as_bytes());
    drop(held);
    assert_descriptors_given_back(&mounted, data.path());
    drop(mounted);
}

#[test]
fn a_source_that_is_unmounted_is_empty_until_it_is_mounted_again() {
    if !(is_root() && has("mount")) {
        return;
    }
    let (disk, point) = (
        tempfile::tempdir().expect("temporary directory"),
        tempfile::tempdir().expect("temporary directory"),
    );
    let mut log = Log::new(disk.path(), "t-0");
    log.fill(3, "record");
    let from = disk.path().to_str().expect("UTF-8").to_owned();
    let Some(volume) = Volume::mount(&["--bind", &from], point.path()) else { return };
    let Some(mounted) = Mounted::with(point.path(), "") else { return };
    let (held, kept) = (
        OpenFile::open(&mounted.path("t/0/log")),
        OpenFile::open(&mounted.path("t/0/segments/00000000000000000000.log")),
    );
    drop(volume);
    wait_until("gone", || !mounted.path("t").exists());
    assert_eq!(fs::read(mounted.path("t/0/log")).expect_err("gone").raw_os_error(), Some(libc::ENOENT));
    assert!(fs::read_dir(mounted.point()).is_ok(), "the mount stays");
    held.assert_same_or_stale();
    kept.assert_same();
    mounted::read(&mounted.path(".topicfs/problems"));
    drop(kept);
    assert_descriptors_given_back(&mounted, point.path());

    log.fill(2, "grown");
    let Some(volume) = Volume::mount(&["--bind", &from], point.path()) else { return };
    wait_until("back", || mounted.path("t").exists());
    assert_shown(&mounted, &log, 0);
    held.assert_same_before();
    // Mount another file system in the same place.
    drop(volume);
    let Some(_volume) = Volume::mount(&["-t", "tmpfs", "tmpfs"], point.path()) else { return };
    let mut other = Log::new(point.path(), "t-0");
    other.fill(4, "another");
    wait_until("another", || mounted.path("t").exists());
    assert_shown(&mounted, &other, 0);
    held.assert_same_or_stale();
    drop(held);
    assert_descriptors_given_back(&mounted, point.path());
    drop(mounted);
}

#[test]
#[ignore = "a long load"]
fn deleted_topics_release_memory_and_descriptors() {
    let data = tempfile::tempdir().expect("temporary directory");
    let mut log = Log::new(data.path(), "t-0");
    log.fill(3, "record");
    // By default glibc makes more arenas as threads come and go, and each keeps its own free memory.
    let mut command = mounted::topicfs();
    command.env("MALLOC_ARENA_MAX", "1");
    let Some(mounted) = Mounted::by(command, data.path(), "tail_records=4") else { return };
    let mut add_topic = |number: usize| {
        let mut passing = Log::new(data.path(), &format!("passing{number}-0"));
        for _ in 0..4 {
            passing.fill(5, &"value".repeat(20));
            passing.roll();
        }
        log.fill(3, "grown");
        log.roll();
        let path = |name: &str| mounted.path(&format!("passing{number}/{name}"));
        for name in [
            "0/log",
            "0/log.jsonl",
            "0/tail",
            "0/by-key/key",
            "0/by-time/2023.jsonl",
            "0/info",
            "0/dump/00000000000000000000.log",
            "all/log",
        ] {
            now(&path(name));
        }
        now(&mounted.path("t/0/log"));
        for path in log.retire(log.bases().len() - 2) {
            fs::remove_file(path).expect("segment can be removed");
        }
        (passing, OpenFile::open(&path("0/by-segment/00000000000000000000")))
    };
    // The heap keeps its largest size. All topics of a round exist together, so that this size doesn't depend on how
    // many of them pass between two clean-ups of the mount.
    let mut pass_topics = |first: usize| {
        for (passing, held) in (first..first + 50).map(&mut add_topic).collect::<Vec<_>>() {
            fs::remove_dir_all(passing.delete()).expect("partition can be removed");
            held.assert_same();
        }
        wait_until("the topics are forgotten", || mounted.metric("topicfs_known_partitions") == 1);
        wait_until("their names are forgotten", || mounted.metric("topicfs_known_inodes") < 50);
        assert_descriptors_given_back(&mounted, data.path());
    };
    // `VmRSS` would count the pages of the binary too, which come and go with the pressure on the page cache.
    let memory_kib = || mounted.memory_kib("RssAnon:");
    [0, 50].into_iter().for_each(&mut pass_topics);
    // The mount returns its free pages every 20 seconds. Between two returns they add about a megabyte.
    std::thread::sleep(Duration::from_secs(23));
    let before = memory_kib();
    [100, 150].into_iter().for_each(pass_topics);
    wait_until(&format!("the memory is back near {before} KiB"), || memory_kib() < before + 1024);
    println!("{before} KiB after 100 topics, {} KiB after 200", memory_kib());
    let problems = now(&mounted.path(".topicfs/problems"));
    assert!(!problems.contains("passing"), "{problems}");
}

#[test]
#[ignore = "a long load"]
fn the_number_of_open_files_is_bounded() {
    let segments: i64 = scaled(100_000);
    let data = scratch_for(segments.unsigned_abs() * 4096);
    let log = Log::new(data.path(), "t-0");
    for offset in 0..segments {
        fs::write(log.segment(offset), Log::single_batch(offset, &format!("value {offset}")))
            .expect("can be written");
    }
    let Some(mounted) = Mounted::new(data.path()) else { return };
    let begun = std::time::Instant::now();
    let mut most = 0;
    let mut look = || most = most.max(mounted.descriptors_below(data.path()).len());
    let mut file = File::open(mounted.path("t/0/log")).expect("can be opened");
    println!("open: {:?}", begun.elapsed());
    let mut piece = vec![0; 64 * 1024];
    let mut read = Vec::new();
    while let Ok(count @ 1..) = file.read(&mut piece) {
        read.extend_from_slice(&piece[..count]);
        look();
    }
    println!("read: {:?}", begun.elapsed());
    let expected: String = (0..segments).map(|offset| format!("value {offset}\n")).collect();
    assert!(read == expected.as_bytes());
    assert_eq!(file.seek(SeekFrom::End(0)).expect("can be sought"), expected.len() as u64);
    println!("sized: {:?}", begun.elapsed());
    for number in 0..300 {
        let offset = number * 7919 % segments;
        assert_eq!(
            fs::read_to_string(mounted.path(&format!("t/0/by-offset/{offset}"))).expect("a record"),
            format!("value {offset}")
        );
        look();
    }
    println!(
        "by offset: {:?}; at most {most} descriptors; {} KiB",
        begun.elapsed(),
        mounted.peak_memory_kib()
    );
    assert!(most <= 300, "{most} descriptors");
    drop(file);
    assert_descriptors_given_back(&mounted, data.path());
}

#[test]
fn a_file_opened_during_a_write_shows_the_batch_when_it_is_complete() {
    // A file that was opened during a write shows the batch as soon as it is complete.
    let Some(mut case) = Case::new(&[2]) else { return };
    let batch = case.log.next_batch(&["one", "two"]);
    case.log.write(&batch[..batch.len() - 1]).expect("segment can be written");
    let mut held = case.open("log");
    assert_eq!(String::from_utf8_lossy(held.bytes()).lines().count(), 2);
    File::options()
        .append(true)
        .open(case.log.segment(0))
        .and_then(|mut file| file.write_all(&batch[batch.len() - 1..]))
        .expect("can be written");
    held.assert_goes_on(case.log.text(0).as_bytes());
    case.assert_shown(0);
}
