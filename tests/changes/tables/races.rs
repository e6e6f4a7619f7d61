//! Changes the log at the moments at which a random race hits only once in some 100,000 reads.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, SystemTime};

use topicfs::fs::attributes::caching::ReadMode;
use topicfs::fs::mounted::Fs;
use topicfs::fs::names::node::{Node, ROOT_INO};
use topicfs::log::append::lock::DirectoryLock;
use topicfs::view::scope::{CHEAP_BYTES, Effort, Isolation};

use crate::common::batches::plain_batch;
use crate::common::clock::{outlast, wait_for_new_file_times};
use crate::common::model::Directory;
use crate::common::mounted;
use crate::common::shown::{self, ShownRecord};

/// The positions and bytes that a mount stores in the kernel's page cache.
type Stored = Arc<Mutex<Vec<(u64, Vec<u8>)>>>;

fn batch(offset: i64, key: &str, value: &str) -> Vec<u8> {
    plain_batch([ShownRecord::new(offset, 1_700_000_000_000, value).with_key(key)])
}

/// Has the keys `hot` and `cold` at the offsets 0 and 1.
fn two_keys() -> Directory {
    let directory = Directory::default();
    directory.write_segment(0, &[batch(0, "hot", "old"), batch(1, "cold", "kept")].concat());
    directory
}

/// Gives `hot` a new value at offset 2, rolls the log, and compacts it.
fn replace_hot(directory: &Directory) {
    wait_for_new_file_times();
    directory.write_segment(3, &[]);
    let cleaned = directory.file(0, "log.cleaned");
    fs::write(&cleaned, [batch(1, "cold", "kept"), batch(2, "hot", "new")].concat()).unwrap();
    File::open(&cleaned).unwrap().set_modified(SystemTime::now() - Duration::from_secs(1)).unwrap();
    fs::rename(cleaned, directory.file(0, "log")).unwrap();
}

fn write_checkpoint(directory: &Directory, name: &str, offset: i64) {
    let new = directory.path().join(format!("{name}.tmp"));
    fs::write(&new, format!("0\n1\nt 0 {offset}\n")).unwrap();
    fs::rename(new, directory.path().join(name)).unwrap();
}

fn replicated(directory: &Directory, path: &str) -> (i32, String) {
    mounted::run(&["cat", "-o", "up_to=high-watermark", directory.spec(), path])
}

/// Looks up each part of a path, as the kernel does. Returns the inode number.
fn look_up(fs: &Fs, path: &str) -> u64 {
    path.split('/').fold(ROOT_INO, |parent, name| fs.lookup(parent, name.as_ref()).unwrap().0.ino)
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
fn a_key_outlives_a_compaction_beyond_the_checkpoint_of_the_high_watermark() {
    let directory = two_keys();
    write_checkpoint(&directory, "replication-offset-checkpoint", 2);
    replace_hot(&directory);
    write_checkpoint(&directory, "cleaner-offset-checkpoint", 3);
    assert_eq!(replicated(&directory, "t/0/table.txt"), (0, "kept\nnew\n".to_owned()));
    assert_eq!(replicated(&directory, "t/0/by-key/hot"), (0, "new".to_owned()));

    // This offset lies beyond the active segment's base offset, so it belongs to another log.
    directory.append(3, &batch(3, "cold", "not replicated"));
    write_checkpoint(&directory, "replication-offset-checkpoint", 2);
    write_checkpoint(&directory, "cleaner-offset-checkpoint", 4);
    assert_eq!(replicated(&directory, "t/0/by-key/cold"), (0, "kept".to_owned()));
}

#[test]
fn a_reader_of_replicated_records_waits_for_a_checkpoint_while_the_cleaner_works() {
    for name in ["cleaner-offset-checkpoint", "replication-offset-checkpoint"] {
        let directory = two_keys();
        let _broker = DirectoryLock::acquire(directory.path()).unwrap();
        write_checkpoint(&directory, "replication-offset-checkpoint", 2);
        replace_hot(&directory);
        thread::scope(|scope| {
            let reader = scope.spawn(|| replicated(&directory, "t/0/table.txt"));
            outlast(Duration::from_millis(300));
            write_checkpoint(&directory, name, 3);
            assert_eq!(reader.join().unwrap(), (0, "kept\nnew\n".to_owned()), "{name}");
        });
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
        let (_, read_mode) = fs.open_node(ino).unwrap();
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
    assert_eq!(fs.open_node(second).unwrap().1, ReadMode::Cached);
    assert_eq!(*stored.lock().unwrap(), []);
}
