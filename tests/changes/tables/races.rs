//! Changes the log at the moments at which a random race hits only once in some 100,000 reads.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use topicfs::internals::caller::Caller;
use topicfs::internals::format::snapshot::{self, ProducerEntry};
use topicfs::internals::fs::attributes::caching::ReadMode;
use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::fs::names::node::{Node, ROOT_INO};
use topicfs::internals::units::{ProducerId, Timestamp};
use topicfs::internals::view::scope::{CHEAP_BYTES, Effort, Isolation};
use topicfs::internals::write::append::lock::DirectoryLock;

use super::broker::{HIGH_WATERMARKS, write_checkpoint};
use super::replicated::WaitingCat;
use crate::common::batches::plain_batch;
use crate::common::clock::wait_for_new_file_times;
use crate::common::model::Directory;
use crate::common::mounted::Mounted;
use crate::common::shown::{self, ShownRecord};

/// The positions and bytes that a mount stores in the kernel's page cache.
type Stored = Arc<Mutex<Vec<(u64, Vec<u8>)>>>;

pub fn batch(offset: i64, key: &str, value: &str) -> Vec<u8> {
    plain_batch([ShownRecord::new(offset, 1_700_000_000_000, value).with_key(key)])
}

/// Has the keys `hot` and `cold` at the offsets 0 and 1.
pub fn two_keys() -> Directory {
    let directory = Directory::default();
    directory.write_segment(0, &[batch(0, "hot", "old"), batch(1, "cold", "kept")].concat());
    directory
}

/// Gives `hot` a new value at offset 2, rolls the log, and compacts it.
pub fn replace_hot(directory: &Directory) {
    wait_for_new_file_times();
    directory.write_segment(3, &[]);
    let cleaned = directory.file(0, "log.cleaned");
    fs::write(&cleaned, [batch(1, "cold", "kept"), batch(2, "hot", "new")].concat()).unwrap();
    File::open(&cleaned).unwrap().set_modified(SystemTime::now() - Duration::from_secs(1)).unwrap();
    fs::rename(cleaned, directory.file(0, "log")).unwrap();
}

/// Looks up each part of a path, as the kernel does. Returns the inode number.
fn look_up(fs: &Fs, path: &str) -> u64 {
    path.split('/')
        .fold(ROOT_INO, |parent, name| fs.lookup(&Caller::NONE, parent, name.as_ref()).unwrap().0.ino)
}

fn watch_page_cache(fs: &Fs) -> Stored {
    let stored = Stored::default();
    let own = stored.clone();
    fs.raise_sizes_by(move |_, position, bytes| own.lock().unwrap().push((position, bytes.to_vec())));
    stored
}

#[test]
fn a_last_stable_offset_is_not_paired_with_the_segments_of_a_later_compaction() {
    let directory = two_keys();
    // Only a running broker's log with a transactional producer has a last stable offset of its own.
    let _lock = DirectoryLock::acquire(directory.path()).unwrap();
    let producer = ProducerEntry {
        producer_id: ProducerId(7),
        producer_epoch: 0,
        coordinator_epoch: 0,
        current_txn_first_offset: None,
        last_timestamp: Timestamp(0),
        last_batch: None,
    };
    fs::write(directory.file(0, "snapshot"), snapshot::format(&[producer])).unwrap();
    let fs = shown::open_default(directory.path());
    let Node::Partition(key) = fs.resolve("t/0").unwrap() else { panic!("no partition") };
    let view = fs.view(&key).unwrap();
    let earlier = view.snapshot(Isolation::ReadCommitted).unwrap();
    replace_hot(&directory);
    let later = view.snapshot(Isolation::ReadCommitted).unwrap();
    assert_eq!((earlier.bound().0, later.bound().0), (2, 3));
    assert!(earlier.generation().unwrap() < later.generation().unwrap());
}

#[test]
fn a_listing_has_a_key_whose_record_is_replaced_after_it_has_begun() {
    for path in ["t/0/by-key", "t/all@committed/by-key"] {
        let directory = two_keys();
        let Some(mounted) = Mounted::with(directory.path(), "by_key.listed") else { return };
        let listing = fs::read_dir(mounted.path(path)).unwrap();
        replace_hot(&directory);
        let names = BTreeSet::from_iter(listing.map(|entry| entry.unwrap().file_name()));
        assert_eq!(Vec::from_iter(names), ["README.txt", "cold", "hot"], "{path}");
    }
}

/// A flag makes `cat` look up all its files before it plans any.
#[test]
fn a_stream_reports_the_records_that_its_file_has_lost_since_the_look_up() {
    const REMOVED: &str = "t/0: the record at offset 0 was removed before it was read";
    const DELETED: &str = "retention has deleted the offsets 0..1";
    const MOVED: &str = "retention has just moved the log start offset";
    let delete_first: fn(&Directory) = |directory| directory.set_log_start(1);
    let do_both: fn(&Directory) = |directory| {
        replace_hot(directory);
        directory.set_log_start(1);
    };
    let truncate: fn(&Directory) = |directory| directory.write_segment(0, &batch(0, "hot", "old"));
    let cases = [
        ("t/0/by-key/hot", replace_hot as fn(&Directory), (1, "", REMOVED)),
        ("t/0/by-key/hot.txt", replace_hot, (1, "", REMOVED)),
        ("t/0/by-offset/0", replace_hot, (1, "", REMOVED)),
        ("t/0/by-key/cold.txt", replace_hot, (0, "kept\n", "")),
        ("t/0/by-offset/0", delete_first, (1, "", DELETED)),
        ("t/head-2", delete_first, (1, "kept\n", DELETED)),
        ("t/0/by-offset/1", delete_first, (0, "kept\n", "")),
        ("t/0/by-offset/1", truncate, (1, "", "t/0: the log was truncated")),
        ("t/head-2", replace_hot, (0, "kept\nnew\n", "")),
        ("t/head-2", do_both, (1, "", "stale file handle")),
        ("t/log", do_both, (0, "kept\nnew\n", MOVED)),
        ("t/table.txt", do_both, (0, "kept\nnew\n", MOVED)),
    ];
    for (path, change, (status, output, message)) in cases {
        let directory = two_keys();
        let _broker = DirectoryLock::acquire(directory.path()).unwrap();
        // The look-up of this table waits for the next checkpoint.
        write_checkpoint(directory.path(), HIGH_WATERMARKS, &[("gate", 0, 0)]);
        fs::create_dir(directory.path().join("gate-0")).unwrap();
        for base in [0, 1] {
            fs::write(directory.path().join(format!("gate-0/{base:020}.log")), "").unwrap();
        }
        let cat = WaitingCat::start(&directory, &["--where", "true", path, "gate/0/table.txt"]);
        wait_for_new_file_times();
        change(&directory);
        write_checkpoint(directory.path(), HIGH_WATERMARKS, &[]);
        let (code, printed, said) = cat.outcome();
        assert!(
            (code, &*printed) == (status, output) && said.contains(message),
            "{path}: {code} {printed} {said}"
        );
    }
}

#[test]
fn a_zero_that_raises_a_size_never_stays_in_the_page_cache() {
    for is_readable in [true, false] {
        // A look-up doesn't measure this much, so the kernel gets a guess.
        let value = "v".repeat(1000);
        let count = CHEAP_BYTES.cast_signed() / 500;
        let batches = (0..count).flat_map(|offset| batch(offset, &offset.to_string(), &value));
        let directory = Directory::default();
        directory.write_segment(0, &Vec::from_iter(batches));
        let fs = shown::open_default(directory.path());
        let stored = watch_page_cache(&fs);
        let path = "t/all/table.jsonl";
        let ino = look_up(&fs, path);
        let size = fs.attributes(ino, &fs.resolve(path).unwrap(), Effort::All).unwrap().size;
        if !is_readable {
            // The mount notices this only when it reads the batch, as it does a compaction during `open`.
            let segment = File::options().write(true).open(directory.file(0, "log")).unwrap();
            segment.write_all_at(b"changed", 500).unwrap();
        }
        let read_mode = fs.open_node(&Caller::NONE, ino).unwrap().read_mode;
        let stored = stored.lock().unwrap();
        if is_readable {
            assert_eq!((read_mode, &*stored), (ReadMode::Cached, &vec![(size - 1, b"\n".to_vec())]));
        } else {
            assert!(stored.is_empty() || read_mode == ReadMode::Direct, "{stored:?}");
        }
    }
}

#[test]
fn the_kernel_keeps_a_size_until_it_has_forgotten_all_look_ups() {
    let directory = two_keys();
    let fs = shown::open_default(directory.path());
    let stored = watch_page_cache(&fs);
    // The kernel does this when a name has come to stand for another file.
    let first = look_up(&fs, "t/0/table.jsonl");
    let second = look_up(&fs, "t/0/table.jsonl");
    fs.forget(first, 1);
    assert_eq!(fs.open_node(&Caller::NONE, second).unwrap().read_mode, ReadMode::Cached);
    assert_eq!(*stored.lock().unwrap(), []);
}
