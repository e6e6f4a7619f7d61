//! Several readers use different formats of a log while it grows and is rolled. File sizes must never shrink,
//! and no byte may be missing, repeated or changed.

use std::fs::File;
use std::io::Read;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, SystemTime};

use crate::common::batches::{self, Plan};
use crate::common::growing::Growing;
use crate::common::model::Directory;
use crate::common::mounted::{Mounted, wait_until};
use crate::common::shown::{self, ShownRecord, offsets};
use crate::common::size::scaled;
use kafka_protocol::records::Compression;
use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::fs::open_files::follow::FollowRead;
use topicfs::internals::fs::open_files::handles::Content;
use topicfs::internals::opened::options::OnDamage;
use topicfs::internals::opened::options::topic_options::TopicOptions;
use topicfs::internals::write::append::lock::DirectoryLock;
use tracing::{Event, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

/// The number of batches that are written.
const BATCHES: usize = 1500;
const IN_SEGMENT: usize = 20;

/// The files that are read.
const PATHS: [&str; 5] = ["t/0/log", "t/0/log.jsonl", "t/0/log.tsv", "t/0/tail.jsonl", "t/0/log.log"];

/// Repeatedly reads files that look for the newest records.
fn read_newest_records(fs: &Fs) {
    for _ in 0..1000 {
        for path in ["t/0/offsets/max-timestamp", "t/0/offsets/0000000001", "t/0/by-offset/last-1"] {
            shown::read(fs, path);
        }
    }
}

/// Reads a file until `written` is set and there is nothing more to read.
fn read_on(fs: &Fs, path: &str, written: &AtomicBool) -> Vec<u8> {
    let node = fs.resolve(path).expect("a path");
    let content = fs.content(0, &node).expect("a content");
    let mut read = Vec::new();
    loop {
        let is_last = written.load(Ordering::Acquire);
        let before = read.len();
        fs.read_content(&content, before as u64, 100_000, &mut read).expect("it can be read");
        let attributes =
            fs.attributes(0, &node, topicfs::internals::view::scope::Effort::All).expect("a size");
        assert!(attributes.size >= read.len() as u64, "{path}: {} of {}", attributes.size, read.len());
        if is_last && before == read.len() {
            return read;
        }
    }
}

/// Reads each of these files with two threads while `write` runs.
fn read_during<'a>(fs: &Fs, paths: &[&'a str], write: impl FnOnce()) -> Vec<(&'a str, Vec<u8>)> {
    let written = AtomicBool::new(false);
    thread::scope(|scope| {
        let readers: Vec<_> = paths
            .iter()
            .flat_map(|path| [*path, *path])
            .map(|path| (path, scope.spawn(|| read_on(fs, path, &written))))
            .collect();
        write();
        written.store(true, Ordering::Release);
        readers
            .into_iter()
            .map(|(path, reader)| (path, reader.join().expect("the reader found no error")))
            .collect()
    })
}

/// Compares the results with what a new instance reads.
fn check_all(spec: &str, all: Vec<(&str, Vec<u8>)>) {
    let afresh = shown::open_default(spec);
    for (path, read) in all {
        let from = if path.contains("tail") { "t/0/log.jsonl" } else { path };
        let expected = shown::read(&afresh, from);
        let at = read.iter().zip(&expected).position(|(one, other)| one != other);
        let is_right = if path.contains("tail") { expected.ends_with(&read) } else { read == expected };
        let (len, wanted) = (read.len(), expected.len());
        assert!(is_right && !read.is_empty(), "{path}: {len} of {wanted} bytes, other ones at {at:?}");
    }
}

#[test]
fn concurrent_readers_of_a_growing_log_get_all_records() {
    let mut growing = Growing::new();
    growing.append(1);
    let spec = growing.data().to_str().expect("UTF-8").to_owned();
    let fs = shown::open_default(&spec);
    let all = thread::scope(|scope| {
        scope.spawn(|| read_newest_records(&fs));
        read_during(&fs, &PATHS, || {
            for number in 0..scaled(BATCHES) {
                if number % IN_SEGMENT == 0 {
                    growing.roll();
                }
                growing.append(1);
                // The pause only varies the interleaving.
                thread::sleep(Duration::from_millis(1));
            }
        })
    });
    check_all(&spec, all);
}

/// Transactions of three producers that overlap, with their markers. Every fourth one is aborted. Returns
/// offset and bytes of each batch.
fn transactions(count: i64) -> Vec<(i64, Vec<u8>)> {
    let record = |offset: i64| ShownRecord::new(offset, 1_700_000_000_000 + offset, vec![b'v'; 100]);
    let plan = |offset: i64| {
        let number = offset / 2;
        if offset % 2 == 1 {
            // This marker ends the transaction that began three transactions earlier.
            return Plan::marker(offset, (number + 1) % 3, number % 4 != 0);
        }
        let mut plan = Plan::of(vec![record(offset)], Compression::None);
        (plan.producer, plan.is_transactional) = (number % 3, true);
        plan
    };
    (0..count).map(|offset| (offset, batches::encode(&plan(offset)).remove(0).bytes)).collect()
}

#[test]
fn concurrent_readers_get_all_committed_records() {
    let directory = Directory::default();
    let batches = transactions(1500);
    directory.write_segment(0, &[]);
    let _broker = DirectoryLock::acquire(directory.path()).unwrap();
    let paths = ["t/0/log", "t/0/log.jsonl", "t/0@committed/log.tsv", "t/0@uncommitted/log"];
    let fs = shown::open_default(directory.spec());
    let all = read_during(&fs, &paths, || {
        let mut base = 0;
        for (offset, bytes) in batches {
            if offset % 40 == 39 {
                base = offset;
                directory.write_segment(base, &[]);
            }
            directory.append(base, &bytes);
            // The pause only varies the interleaving.
            thread::sleep(Duration::from_millis(1));
        }
    });
    check_all(directory.spec(), all);
}

#[test]
fn a_reader_at_the_end_continues_after_retention_deleted_all_records() {
    let mut growing = Growing::new();
    growing.append(3);
    let Some(mounted) = Mounted::new(growing.data()) else { return };
    let mut held = File::open(mounted.path("t/0/log.jsonl")).expect("can be opened");
    let mut read = Vec::new();
    for _ in 0..3 {
        held.read_to_end(&mut read).expect("it goes on");
        assert_eq!(held.metadata().expect("it has a size").len(), read.len() as u64);
        // All records are too old, so the broker rolls the active segment and deletes it at once.
        let old = growing.segment(growing.base());
        growing.roll();
        std::fs::remove_file(old).expect("a segment");
        assert_eq!(held.metadata().expect("it has a size").len(), read.len() as u64);
        growing.append(2);
    }
    held.read_to_end(&mut read).expect("it goes on");
    let offsets: Vec<_> = shown::records(&read).into_iter().map(|record| record.offset).collect();
    assert_eq!(offsets, (0..growing.end()).collect::<Vec<_>>());
}

#[test]
fn open_files_survive_many_other_look_ups() {
    let mut growing = Growing::new();
    for _ in 0..3 {
        growing.append(3);
        growing.roll();
    }
    growing.append(3);
    let Some(mounted) = Mounted::new(growing.data()) else { return };
    let mut held = File::open(mounted.path("t/0/log.jsonl")).expect("can be opened");
    let mut read = Vec::new();
    held.read_to_end(&mut read).expect("can be read");
    for offset in 0..1100 {
        let name = format!("t/0/by-offset/{offset}..{}.jsonl", offset + 1);
        let _ = std::fs::metadata(mounted.path(&name));
    }
    std::fs::remove_file(growing.segment(0)).expect("a segment");
    wait_until("gone", || !mounted.path("t/0/by-segment/00000000000000000000").exists());
    growing.append(1);
    assert!(held.metadata().expect("it has a size").len() > read.len() as u64);
    let before = read.len();
    held.read_to_end(&mut read).expect("it goes on");
    assert!(read.len() > before);
    let offsets: Vec<_> = shown::records(&read).into_iter().map(|record| record.offset).collect();
    assert_eq!(offsets, (0..growing.end()).collect::<Vec<_>>());
}

/// A file of a time range consists of blocks of the log. The last block may grow between being found and
/// being used.
#[test]
fn time_ranges_of_a_growing_log_have_each_record_once() {
    let mut growing = Growing::new();
    growing.append(1);
    let spec = growing.data().to_str().expect("UTF-8").to_owned();
    let fs = shown::open_default(&spec);
    let written = AtomicBool::new(false);
    thread::scope(|scope| {
        let readers: Vec<_> = (0..4)
            .map(|number| {
                let (fs, written) = (&fs, &written);
                scope.spawn(move || {
                    let path = ["t/0/by-time/2000..2100.jsonl", "t/0/log.jsonl"][number % 2];
                    while !written.load(Ordering::Acquire) {
                        let read = shown::records(&shown::read(fs, path));
                        let offsets: Vec<i64> = read.iter().map(|record| record.offset).collect();
                        let all: Vec<i64> = (0..i64::try_from(offsets.len()).expect("few")).collect();
                        assert_eq!(offsets, all, "{path}");
                    }
                })
            })
            .collect();
        for number in 0..300 {
            if number % 100 == 99 {
                growing.roll();
            }
            growing.append(1);
            // The pause only varies the interleaving.
            thread::sleep(Duration::from_millis(3));
        }
        written.store(true, Ordering::Release);
        readers.into_iter().for_each(|reader| reader.join().expect("the reader found no error"));
    });
}

/// An action that runs in the middle of a read, when the reader logs its first warning about damage. The
/// scanner has decided everything before that point already.
type ConcurrentAction = Box<dyn FnOnce() + Send>;

/// Runs the action at the first warning, and counts the warnings.
#[derive(Clone)]
struct AtWarning {
    todo: Arc<Mutex<Option<ConcurrentAction>>>,
    warnings: Arc<Mutex<usize>>,
}

impl<S: Subscriber> Layer<S> for AtWarning {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if *event.metadata().level() != tracing::Level::WARN {
            return;
        }
        *self.warnings.lock().expect("no panic") += 1;
        let todo = self.todo.lock().expect("no panic").take();
        if let Some(todo) = todo {
            todo();
        }
    }
}

/// Runs `todo` in the middle of `read`. Returns the result of `read`, and the number of warnings.
fn run_during_read<T>(todo: ConcurrentAction, read: impl FnOnce() -> T) -> (T, usize) {
    let layer = AtWarning { todo: Arc::new(Mutex::new(Some(todo))), warnings: Arc::default() };
    let subscriber = tracing_subscriber::registry().with(layer.clone());
    let read = tracing::subscriber::with_default(subscriber, read);
    assert!(layer.todo.lock().expect("no panic").is_none(), "no warning was logged during the read");
    let warnings = *layer.warnings.lock().expect("no panic");
    (read, warnings)
}

/// Reads a `follow` file until there is nothing more for now.
fn read_stream(fs: &Fs, path: &str) -> Vec<u8> {
    let content = fs.content(0, &fs.resolve(path).expect("a path")).expect("a content");
    let Content::Follow(file) = content else { return Vec::new() };
    let (mut read, mut has_come) = (Vec::new(), true);
    while has_come {
        // New records may only be found by the next read, so a second one is tried.
        has_come = false;
        for _ in 0..2 {
            if let FollowRead::Bytes(bytes) = fs.read_follow(&file, 100_000).expect("it can be read") {
                read.extend_from_slice(&bytes);
                has_come = true;
            }
        }
    }
    read
}

/// The state of the active segment at the beginning of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ActiveSegment {
    /// The last batch is incomplete, and was written long ago.
    Half,
    /// A batch in the middle is damaged, and the end is intact.
    Bad,
    /// Both, and the segment is still being written to.
    BadAndHalf,
}

/// Makes a log with such a segment, and an action that seals it. The action completes the last batch, appends
/// one more, rolls the segment, appends to the new one, and waits until the new segment is listed.
fn prepare_sealing(
    front: ActiveSegment,
    on_damage: OnDamage,
) -> (Arc<Mutex<Growing>>, Arc<Fs>, ConcurrentAction) {
    let mut growing = Growing::new();
    growing.append(2);
    if front != ActiveSegment::Half {
        let mut bad = growing.next_batch();
        *bad.last_mut().expect("a byte") ^= 1;
        growing.write(&bad);
        growing.append(2);
    }
    let mut rest = Vec::new();
    if front != ActiveSegment::Bad {
        let mut half = growing.next_batch();
        rest = half.split_off(half.len() / 2);
        growing.write(&half);
    }
    if front == ActiveSegment::Half {
        let old = SystemTime::now() - Duration::from_secs(3600);
        let log = File::options().append(true).open(growing.segment(0)).expect("a segment");
        log.set_modified(old).expect("its time can be set");
    }
    let spec = growing.data().to_str().expect("UTF-8").to_owned();
    let options = TopicOptions { on_damage, ..TopicOptions::default() };
    let fs = Arc::new(shown::open(&spec, options.into()));
    let growing = Arc::new(Mutex::new(growing));
    let (writer, other) = (growing.clone(), fs.clone());
    let seal = move || {
        let mut growing = writer.lock().expect("no panic");
        growing.write(&rest);
        growing.append(1);
        growing.roll();
        growing.append(1);
        wait_until("it is sealed", || {
            shown::names(&other, "t/0/by-segment")
                .iter()
                .any(|name| *name == format!("{:020}", growing.base()))
        });
    };
    (growing, fs, Box::new(seal))
}

/// The content of a file in a new instance.
fn read_in_new_instance(growing: &Mutex<Growing>, path: &str) -> Vec<u8> {
    let spec = growing.lock().expect("no panic").data().to_str().expect("UTF-8").to_owned();
    shown::read(&shown::open_default(&spec), path)
}

/// Regression test: the reader first read the segment up to its old end, and only then checked whether the
/// segment was sealed. So it missed batches that were written in between.
#[test]
fn followers_get_batches_written_while_the_segment_is_sealed() {
    for (front, on_damage) in [
        (ActiveSegment::Half, OnDamage::Skip),
        (ActiveSegment::Half, OnDamage::Error),
        (ActiveSegment::Bad, OnDamage::Skip),
        (ActiveSegment::BadAndHalf, OnDamage::Skip),
    ] {
        for has_read in [false, true] {
            let (growing, fs, seal) = prepare_sealing(front, on_damage);
            let before = offsets(read_in_new_instance(&growing, "t/0/log.jsonl"));
            let from = before.last().filter(|_| has_read).map_or(0, |last| last + 1);
            let stream = format!("t/0/by-offset/{from}../follow.jsonl");
            let (read, _) = run_during_read(seal, || read_stream(&fs, &stream));
            let mut expected = offsets(read_in_new_instance(&growing, "t/0/log.jsonl"));
            expected.retain(|offset| *offset >= from);
            assert_eq!(offsets(&read), expected, "{front:?}, {on_damage:?}, from {from}");
            assert_eq!(expected.last().copied(), Some(growing.lock().expect("no panic").end() - 1));
        }
    }
}

#[test]
fn a_batch_completed_during_a_read_is_not_reported_as_damage() {
    for path in ["t/0/by-offset/0../follow.jsonl", "t/0/log.jsonl"] {
        let (growing, fs, seal) = prepare_sealing(ActiveSegment::BadAndHalf, OnDamage::Skip);
        let _broker =
            DirectoryLock::acquire(growing.lock().unwrap().data()).expect("the directory isn't locked");
        let (read, warnings) = run_during_read(seal, || match path.contains("follow") {
            true => read_stream(&fs, path),
            false => shown::read(&fs, path),
        });
        assert!(read == read_in_new_instance(&growing, "t/0/log.jsonl"), "{path}");
        assert_eq!(warnings, 1, "{path}: only the damaged batch is reported");
        let problems = shown::text(&fs, "t/0/problems");
        assert_eq!(problems.lines().count(), 1, "{path}: {problems}");
    }
}

#[test]
fn half_a_batch_is_damage_once_a_new_segment_follows() {
    let mut growing = Growing::new();
    growing.append(2);
    let half = growing.next_batch();
    growing.write(&half[..half.len() / 2]);
    let options = TopicOptions { on_damage: OnDamage::Error, ..TopicOptions::default() };
    let fs = shown::open(growing.data().to_str().expect("UTF-8"), options.into());
    let before = shown::read(&fs, "t/0/log.jsonl");
    growing.roll();
    growing.append(1);
    let error = shown::try_read(&fs, "t/0/log.jsonl").expect_err("damage");
    assert!(error.to_string().contains("corrupt or missing data before offset"), "{error}");
    assert!(!before.is_empty());
}
