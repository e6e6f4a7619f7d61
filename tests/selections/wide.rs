//! `all/` of topics with many partitions, with partitions that are added while it is read, and with a silent source.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::mem::MaybeUninit;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use rustix::event::{Timespec, epoll};
use rustix::fs::inotify;
use tempfile::TempDir;
use topicfs::internals::catalog::Catalog;
use topicfs::internals::format::batch::Limits;
use topicfs::internals::format::names::FileType;
use topicfs::internals::fs::error::FsError;
use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::fs::open_files::follow::FollowRead;
use topicfs::internals::fs::open_files::handles::Content;
use topicfs::internals::log::LogError;
use topicfs::internals::log::source::{OpenFile, PartitionInfo, PartitionList, SegmentInfo, Source};
use topicfs::internals::opened::options::Options;
use topicfs::internals::storage::watch::{Watch, Watched};
use topicfs::internals::view::scope::Effort;

use crate::common::batches::plain_batch;
use crate::common::exposition::Metrics;
use crate::common::memory::Memory;
use crate::common::model::Numbers;
use crate::common::mounted::{Mounted, is_root, topicfs, wait_until};
use crate::common::reader::Reader;
use crate::common::shown::{self, ShownRecord, open_default};

/// Returns a batch of records with these times and values.
fn batch_of(first: i64, records: impl IntoIterator<Item = (i64, String)>) -> Vec<u8> {
    let record =
        |(offset, (timestamp, value)): (i64, (i64, String))| ShownRecord::new(offset, timestamp, value);
    let records = (first..).zip(records).map(record);
    plain_batch(records)
}

/// Returns a batch of records whose values are their times.
fn batch(first: i64, times: &[i64]) -> Vec<u8> {
    batch_of(first, times.iter().map(|time| (*time, time.to_string())))
}

/// Appends to the segment `base` of a partition of the topic `t`. Creates both if needed.
fn append(data: &Path, partition: i64, base: i64, bytes: &[u8]) {
    let directory = data.join(format!("t-{partition}"));
    fs::create_dir_all(&directory).unwrap();
    let file = OpenOptions::new().create(true).append(true).open(directory.join(format!("{base:020}.log")));
    file.unwrap().write_all(bytes).unwrap();
}

/// Adds a partition in one step, with one segment that begins at the offset `base`.
fn add_partition(data: &Path, partition: i64, base: i64, times: &[i64]) {
    let beside = tempfile::tempdir().unwrap();
    append(beside.path(), partition, base, &batch(base, times));
    let name = format!("t-{partition}");
    fs::rename(beside.path().join(&name), data.join(&name)).unwrap();
}

/// A topic with the records 10 and 30 in partition 0, and 20 in partition 2. It lacks partition 1, which is a fault.
fn two_partitions() -> TempDir {
    let data = tempfile::tempdir().unwrap();
    add_partition(data.path(), 0, 0, &[10, 30]);
    add_partition(data.path(), 2, 0, &[20]);
    data
}

fn content(fs: &Fs, path: &str) -> Content {
    fs.content(0, &fs.resolve(path).unwrap()).unwrap()
}

fn read(fs: &Fs, content: &Content, at: usize, len: usize) -> Result<String, FsError> {
    let mut out = Vec::new();
    fs.read_content(content, at as u64, len, &mut out)?;
    Ok(String::from_utf8(out).unwrap())
}

/// Reads `follow` without waiting.
fn read_new(fs: &Fs, content: &Content) -> Result<String, FsError> {
    let Content::Follow(file) = content else { panic!("no follow file") };
    Ok(match fs.read_follow(file, 1000)? {
        FollowRead::Bytes(bytes) => String::from_utf8(bytes).unwrap(),
        FollowRead::Nothing(_) => String::new(),
    })
}

#[test]
fn an_added_partition_joins_open_files_at_their_end() {
    for path in ["t/all/log", "t/all/tail"] {
        let data = two_partitions();
        let fs = open_default(&data);
        let node = fs.resolve(path).unwrap();
        let (file, fixed) = (content(&fs, path), content(&fs, "t/all/tail-9"));
        assert_eq!(read(&fs, &file, 0, 4).unwrap(), "10\n2");
        // Its number is not the highest, and retention has deleted its first records.
        add_partition(data.path(), 1, 7, &[5, 45]);
        append(data.path(), 2, 0, &batch(1, &[40]));
        let expected = "10\n20\n30\n5\n40\n45\n";
        wait_until("the size", || {
            fs.attributes(0, &node, Effort::All).unwrap().size == expected.len() as u64
        });
        for at in [4, 0, 11, 9, 2, expected.len()] {
            assert_eq!(read(&fs, &file, at, 100).unwrap(), expected[at..], "{path} at {at}");
        }
        append(data.path(), 1, 7, &batch(9, &[50]));
        assert_eq!(read(&fs, &file, expected.len(), 100).unwrap(), "50\n");
        assert_eq!(read(&fs, &fixed, 0, 100).unwrap(), "10\n20\n30\n");
    }
}

#[test]
fn partitions_of_a_new_topic_of_the_same_name_do_not_join() {
    let data = two_partitions();
    let fs = open_default(&data);
    let (log, follow) = (content(&fs, "t/all/log"), content(&fs, "t/all/follow"));
    assert_eq!(read(&fs, &log, 0, 100).unwrap(), "10\n20\n30\n");
    let deleted = tempfile::tempdir().unwrap();
    for name in ["t-0", "t-2"] {
        fs::rename(data.path().join(name), deleted.path().join(name)).unwrap();
    }
    (0..4).for_each(|partition| add_partition(data.path(), partition, 0, &[99]));
    wait_until("the new topic", || shown::labels(&fs, "t").len() == 4);
    assert_eq!(read(&fs, &log, 9, 100).unwrap_err().errno(), libc::ESTALE);
    assert_eq!(read_new(&fs, &follow).unwrap_err().errno(), libc::ESTALE);
}

#[test]
fn idle_programs_print_an_added_partition_once() {
    let data = two_partitions();
    let Some(mounted) = Mounted::with(data.path(), "on_damage=skip") else { return };
    let tail = |follow, path| Reader::start(&["tail", follow, "-s", "0.05"], &mounted.path(path));
    let command =
        |path| Reader::spawn(topicfs().args(["tail", "-f"]).arg(data.path()).arg(path), data.path());
    let readers = [
        tail("-f", "t/all/log"),
        tail("-f", "t/all/tail"),
        tail("-F", "t/all/tail"),
        command("t/all/log"),
        command("t/all/tail"),
    ];
    let follower = Reader::start(&["cat"], &mounted.path("t/all/follow"));
    wait_until("cat waits", || follower.is_waiting());
    let wait_for = |new: &str| {
        let text = format!("10\n20\n30\n{new}");
        for (index, reader) in readers.iter().enumerate() {
            wait_until(&format!("reader {index} prints {text:?}"), || reader.has_printed(text.as_bytes()));
        }
        wait_until(&format!("cat prints {new:?}"), || follower.has_printed(new.as_bytes()));
    };
    wait_for("");
    add_partition(data.path(), 3, 0, &[5, 40]);
    wait_for("5\n40\n");
    append(data.path(), 3, 0, &batch(2, &[50]));
    wait_for("5\n40\n50\n");
}

#[test]
fn a_poll_ends_when_a_partition_with_records_is_added() {
    let data = two_partitions();
    let Some(mounted) = Mounted::with(data.path(), "on_damage=skip") else { return };
    let path = mounted.path("t/all/follow");
    let mut file = OpenOptions::new().read(true).custom_flags(libc::O_NONBLOCK).open(path).unwrap();
    // Unlike poll, epoll asks the mount only once, and then waits to be notified.
    let waiter = epoll::create(epoll::CreateFlags::CLOEXEC).unwrap();
    epoll::add(&waiter, &file, epoll::EventData::new_u64(0), epoll::EventFlags::IN).unwrap();
    let is_ready = |tv_sec| {
        let (mut events, limit) = ([MaybeUninit::uninit()], Timespec { tv_sec, tv_nsec: 0 });
        epoll::wait(&waiter, &mut events, Some(&limit)).unwrap().0.len() == 1
    };
    assert!(!is_ready(0));
    add_partition(data.path(), 3, 0, &[5]);
    assert!(is_ready(30));
    let mut bytes = [0; 10];
    let len = io::Read::read(&mut file, &mut bytes).unwrap();
    assert_eq!(&bytes[..len], b"5\n");
}

#[test]
fn inotify_reports_the_growth_of_an_added_partition() {
    let data = two_partitions();
    let Some(mounted) = Mounted::with(data.path(), "on_damage=skip").filter(|_| is_root()) else { return };
    let file = fs::File::open(mounted.path("t/all/log")).unwrap();
    let events = inotify::init(inotify::CreateFlags::CLOEXEC | inotify::CreateFlags::NONBLOCK).unwrap();
    inotify::add_watch(&events, mounted.path("t/all"), inotify::WatchFlags::MODIFY).unwrap();
    let watches = || Metrics::of(&mounted.path(".topicfs/metrics")).get("topicfs_watched_directories", &[]);
    let before = watches();
    add_partition(data.path(), 3, 0, &[5]);
    wait_until("the new partition is watched", || watches() > before);
    wait_until("an event", || rustix::io::read(&events, &mut [0; 4096]).is_ok());
    assert_eq!(io::read_to_string(file).unwrap().len(), "10\n20\n30\n5\n".len());
}

/// The first blocks of these partitions don't fit into a reader's memory together, and neither do their large records.
#[test]
#[ignore = "a long load"]
fn blocks_that_are_rendered_in_parts_give_each_record_once() {
    const PARTITIONS: usize = 300;
    let value = |offset: i64| format!("{offset} {}", "x".repeat(if offset == 150 { 250_000 } else { 1000 }));
    let batch = |first: i64| batch_of(first, (first..first + 10).map(|offset| (offset, value(offset))));
    let segment: Vec<u8> = (0..160).step_by(10).flat_map(batch).collect();
    let data = tempfile::tempdir().unwrap();
    (0..).take(PARTITIONS).for_each(|partition| append(data.path(), partition, 0, &segment));
    let fs = open_default(&data);
    let expected: String = (0..160).map(|offset| (value(offset) + "\n").repeat(PARTITIONS)).collect();
    assert!(shown::read(&fs, "t/all/log") == expected.as_bytes());
    let (file, mut numbers) = (content(&fs, "t/all/log"), Numbers::new(1));
    for at in [(); 3].map(|()| numbers.below(expected.len() - 5000)) {
        assert!(read(&fs, &file, at, 5000).unwrap() == expected[at..at + 5000], "at {at}");
    }
}

/// A source that counts how often partitions are listed, and that can stop answering.
#[derive(Debug)]
struct Counting {
    /// One source for each partition, so that a change wakes only the watchers of that one.
    partitions: Vec<Memory>,
    list: Arc<PartitionList>,
    listings: AtomicUsize,
    is_silent: AtomicBool,
}

impl Counting {
    /// Makes `count` partitions of 20 records. Timestamps rise from each partition to the next.
    fn shown(count: i64) -> (Arc<Self>, Fs) {
        let partition = |number: i64| {
            let data = tempfile::tempdir().unwrap();
            append(data.path(), number, 0, &batch(0, &Vec::from_iter(100 * number..100 * number + 20)));
            Memory::of(data.path())
        };
        let partitions: Vec<_> = (0..count).map(partition).collect();
        let infos = partitions.iter().flat_map(|one| one.partitions().partitions.clone()).collect();
        let list = Arc::new(PartitionList { partitions: infos, ..PartitionList::default() });
        let source = Arc::new(Self { partitions, list, listings: 0.into(), is_silent: false.into() });
        let named = (source.clone() as Arc<dyn Source>, Arc::from(Path::new("memory")));
        let catalog = Catalog::of("memory", vec![named], Limits::default());
        (source, Fs::of(catalog, Options::default(), String::new()))
    }

    fn of(&self, partition: &PartitionInfo) -> &Memory {
        &self.partitions[usize::try_from(partition.name.partition).unwrap()]
    }

    /// Appends the second batch of a partition.
    fn append(&self, number: i64, times: &[i64]) {
        let path = format!("memory/t-{number}/{:020}.log", 0);
        self.partitions[usize::try_from(number).unwrap()].append(&path, &batch(20, times));
    }

    fn listings_during(&self, work: impl FnOnce()) -> usize {
        self.listings.store(0, Ordering::SeqCst);
        work();
        self.listings.load(Ordering::SeqCst)
    }
}

impl Source for Counting {
    fn partitions(&self) -> Arc<PartitionList> {
        self.list.clone()
    }

    fn listing(&self, partition: &PartitionInfo) -> Result<Vec<SegmentInfo>, LogError> {
        self.listings.fetch_add(1, Ordering::SeqCst);
        if self.is_silent.load(Ordering::SeqCst) {
            return Err(LogError::io(partition.origin.path(), "list", io::ErrorKind::TimedOut.into()));
        }
        self.of(partition).listing(partition)
    }

    fn open(&self, segment: &SegmentInfo, file: FileType) -> Result<Option<Arc<dyn OpenFile>>, LogError> {
        self.partitions.iter().find_map(|one| one.open(segment, file).transpose()).transpose()
    }

    fn watch(&self, partition: &PartitionInfo, watch: &Watch) -> Arc<Watched> {
        self.of(partition).watch(partition, watch)
    }
}

#[test]
fn the_work_of_reading_grows_linearly_with_the_partitions() {
    for path in ["t/all/log", "t/all/tail-10", "t/all/by-time/1970.txt", "t/all/follow"] {
        let listings = |count: i64| {
            let (source, fs) = Counting::shown(count);
            let lines = if path.ends_with("10") { 10 } else { 20 * usize::try_from(count).unwrap() };
            source.listings_during(|| {
                let (file, mut text) = (content(&fs, path), String::new());
                if path.ends_with("follow") {
                    (0..count).for_each(|number| source.append(number, &[number; 20]));
                }
                while text.lines().count() < lines {
                    let piece = read(&fs, &file, text.len(), 50).unwrap();
                    assert!(!piece.is_empty(), "{path}");
                    text += &piece;
                }
            })
        };
        let (few, many) = (listings(10), listings(40));
        assert!(many <= 5 * few, "{path}: {few} listings for 10 partitions, {many} for 40");
    }
}

#[test]
fn a_follower_looks_only_at_partitions_that_have_changed() {
    let (source, fs) = Counting::shown(20);
    let file = content(&fs, "t/all/follow");
    assert_eq!(read_new(&fs, &file).unwrap(), "");
    assert_eq!(source.listings_during(|| assert_eq!(read_new(&fs, &file).unwrap(), "")), 0);
    source.append(7, &[5, 6]);
    let listings = source.listings_during(|| assert_eq!(read_new(&fs, &file).unwrap(), "5\n6\n"));
    assert!(listings < 10, "{listings} listings");
}

#[test]
fn readers_wait_for_one_time_out_only() {
    let (source, fs) = Counting::shown(12);
    let (log, follow) = (content(&fs, "t/all/log"), content(&fs, "t/all/follow"));
    source.append(0, &[5]);
    let all = fs.resolve("t/all").unwrap();
    source.is_silent.store(true, Ordering::SeqCst);
    let check = |what: &str, work: &dyn Fn() -> Option<FsError>| {
        let fails = || assert_eq!(work().map(|error| error.errno()), Some(libc::ETIMEDOUT), "{what}");
        assert_eq!(source.listings_during(fails), 1, "{what}");
    };
    check("log", &|| read(&fs, &log, 0, 100).err());
    check("follow", &|| read_new(&fs, &follow).err());
    check("tail-1", &|| fs.child(&all, "tail-1".as_ref()).err());
    check("the listing", &|| fs.list(0, &all).err());
    source.is_silent.store(false, Ordering::SeqCst);
    assert_eq!(read_new(&fs, &follow).unwrap(), "5\n");
}
