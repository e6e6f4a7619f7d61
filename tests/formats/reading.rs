//! Compares the records of all fixtures with what Kafka's own consumer received.

use crate::common::fake_cluster::FakeCluster;
use crate::common::fixtures::{self, ExpectedRecord, Partition, Reading};
use crate::common::memory::Memory;
use crate::common::model::Model;
use crate::common::mounted::topicfs;
use crate::common::shown::{self, ShownRecord};
use crate::common::size::{scaled_minimum, some_of};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use topicfs::internals::caller::{Caller, ThreadId};
use topicfs::internals::format::batch::Codec;
use topicfs::internals::format::batch_builder::{BatchBuilder, NewRecord};
use topicfs::internals::format::compression::encoder::Compression;
use topicfs::internals::fs::attributes::callers::Purpose;
use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::fs::names::inodes::Entry;
use topicfs::internals::fs::names::node::ROOT_INO;
use topicfs::internals::opened::options::topic_options::TopicOptions;
use topicfs::internals::opened::options::{Isolation, Options};
use topicfs::internals::units::{LeaderEpoch, Offset, Timestamp};

/// Where the segments of a test are.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Directory,
    Memory,
    /// Each partition is served by a broker of its own, as partition 0 of its topic.
    Cluster,
}

/// Calls `check` for each partition whose files hold the records that the consumer received: first in memory, then in a
/// cluster, and then on the directory. Returns the number of partitions in directories.
fn for_each_partition(options: &Options, mut check: impl FnMut(&Fs, &str, &Partition)) -> usize {
    let in_memory = for_each_partition_in(Place::Memory, options, &mut check);
    assert!(in_memory > scaled_minimum(250), "{in_memory} partitions in memory");
    assert_eq!(for_each_partition_in(Place::Cluster, options, &mut check), in_memory);
    for_each_partition_in(Place::Directory, options, check)
}

fn for_each_partition_in(
    place: Place,
    options: &Options,
    mut check: impl FnMut(&Fs, &str, &Partition),
) -> usize {
    let mut checked = 0;
    // Directories are what users read, so they get all fixtures at any size.
    let cases = fixtures::cases();
    let cases = if place == Place::Directory { cases } else { some_of(cases).collect() };
    for case in cases {
        for data in case.data_dirs() {
            let fs = match place {
                Place::Directory => shown::open(data.to_str().expect("UTF-8"), options.clone()),
                Place::Memory | Place::Cluster => Arc::new(Memory::of(&data)).shown(options.clone()),
            };
            for partition in case.partitions().iter().filter(|partition| partition.dir.starts_with(&data)) {
                if !matches!(partition.reading, Reading::AsOnDisk | Reading::AboveLogStart(_)) {
                    continue;
                }
                let path = format!("{}/{}", partition.topic, partition.number);
                // In memory there are only segments with a broker's own names.
                if place != Place::Directory && fs.resolve(&path).is_err() {
                    continue;
                }
                if place == Place::Cluster {
                    let cluster = FakeCluster::of_topic(&partition.topic, &Model::of_fixture(partition));
                    let served = shown::open(&cluster.spec(), options.clone());
                    check(&served, &format!("{}/0", partition.topic), partition);
                } else {
                    check(&fs, &path, partition);
                }
                checked += 1;
            }
        }
    }
    checked
}

fn assert_same(what: &str, expected: &[ExpectedRecord], shown: &[ShownRecord]) {
    for (expected, shown) in expected.iter().zip(shown) {
        assert_eq!(&ShownRecord::from(expected), shown, "{what}");
    }
    let offsets = |records: &[ShownRecord]| records.iter().map(|record| record.offset).collect::<Vec<_>>();
    let expected: Vec<_> = expected.iter().map(ShownRecord::from).collect();
    assert_eq!(offsets(&expected), offsets(shown), "{what}");
}

/// The lines of a `problems` file that report damage. A zero tail is not damage, because preallocation causes
/// it.
fn damage(problems: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(problems);
    text.lines().filter(|line| !line.contains("\tzero-tail\t")).map(str::to_owned).collect()
}

fn all_records() -> Options {
    TopicOptions { isolation: Isolation::ReadUncommitted, ..TopicOptions::default() }.into()
}

/// A cluster ends at its last stable offset.
fn committed_in(fs: &Fs, partition: &Partition) -> Vec<ExpectedRecord> {
    if fs.source.brokers().is_some() { partition.committed() } else { partition.committed_at_rest() }
}

#[test]
fn log_jsonl_equals_the_consumers_records() {
    let checked = for_each_partition(&all_records(), |fs, path, partition| {
        let lines = shown::read(fs, &format!("{path}/log.jsonl"));
        let what = partition.dir.display().to_string();
        assert_same(&what, &partition.records(), &shown::records(&lines));
        assert_eq!(damage(&shown::read(fs, &format!("{path}/problems"))), [""; 0], "{what}");
    });
    println!("{checked} partitions");
    assert!(checked > 250, "{checked} partitions");
}

#[test]
fn read_committed_equals_the_consumers_records() {
    let mut differing = 0;
    for_each_partition(&Options::default(), |fs, path, partition| {
        let lines = shown::read(fs, &format!("{path}/log.jsonl"));
        let what = partition.dir.display().to_string();
        assert_same(&what, &committed_in(fs, partition), &shown::records(&lines));
        differing += usize::from(partition.committed_differ().is_some());
    });
    assert!(differing > 5, "{differing} partitions with transactions");
}

#[test]
fn the_suffix_at_committed_selects_read_committed() {
    for_each_partition(&all_records(), |fs, path, partition| {
        if partition.committed_differ().is_some() {
            let lines = shown::read(fs, &format!("{path}@committed/log.jsonl"));
            assert_same(path, &committed_in(fs, partition), &shown::records(&lines));
        }
    });
}

#[test]
fn by_offset_returns_the_exact_value() {
    let mut records = 0;
    for_each_partition(&all_records(), |fs, path, partition| {
        for record in some_of(partition.records()) {
            let file = format!("{path}/by-offset/{}", record.offset);
            assert_eq!(shown::read(fs, &file), record.value.clone().unwrap_or_default(), "{file}");
            records += 1;
        }
    });
    println!("{records} records");
    assert!(records > scaled_minimum(10_000), "{records}");
}

#[test]
fn by_segment_files_add_up_to_the_log() {
    for_each_partition(&all_records(), |fs, path, _| {
        if fs.source.tree().topics.values().flatten().any(|partition| partition.is_live()) {
            assert!(!shown::names(fs, path).iter().any(|name| name == "by-segment"));
            return;
        }
        for extension in ["", ".jsonl", ".tsv"] {
            let mut joined = Vec::new();
            for name in shown::names(fs, &format!("{path}/by-segment")) {
                if !name.contains('.') {
                    joined.extend(shown::read(fs, &format!("{path}/by-segment/{name}{extension}")));
                }
            }
            assert_eq!(joined, shown::read(fs, &format!("{path}/log{extension}")), "{path}{extension}");
        }
    });
}

#[test]
fn segments_are_the_files() {
    for_each_partition_in(Place::Memory, &Options::default(), |fs, path, _| {
        let names = shown::names(fs, path);
        assert!(!names.iter().any(|name| name == "segments" || name == "dump"), "{path}: {names:?}");
        assert!(fs.resolve(&format!("{path}/segments")).is_err());
    });
    for_each_partition_in(Place::Directory, &Options::default(), |fs, path, partition| {
        let mut names: Vec<_> = std::fs::read_dir(&partition.dir)
            .expect("a directory")
            .map(|entry| entry.expect("an entry").file_name().into_string().expect("UTF-8"))
            .collect();
        names.sort();
        assert_eq!(shown::names(fs, &format!("{path}/segments")), names);
        for name in names {
            let file = std::fs::read(partition.dir.join(&name)).expect("a source file");
            assert_eq!(shown::read(fs, &format!("{path}/segments/{name}")), file, "{path}/segments/{name}");
        }
    });
}

#[test]
fn topicfs_cat_prints_what_the_library_reads() {
    for case in some_of(fixtures::cases()) {
        for data in case.data_dirs() {
            let partitions = case.partitions();
            let here: Vec<_> =
                partitions.iter().filter(|partition| partition.dir.starts_with(&data)).collect();
            let listed = |partition: &&&Partition| {
                matches!(partition.reading, Reading::AsOnDisk | Reading::AboveLogStart(_))
            };
            let paths: Vec<_> =
                here.iter().filter(listed).map(|p| format!("{}/{}/log.jsonl", p.topic, p.number)).collect();
            if paths.is_empty() {
                continue;
            }
            let fs = shown::open_default(&data);
            let expected: Vec<u8> = paths.iter().flat_map(|path| shown::read(&fs, path)).collect();
            let printed = topicfs().arg("cat").arg(&data).args(&paths).output().expect("topicfs runs");
            assert!(printed.status.success(), "{}", String::from_utf8_lossy(&printed.stderr));
            assert!(printed.stdout == expected, "{}", data.display());
        }
    }
}

#[test]
fn invalid_offset_names_are_reported_with_the_valid_forms() {
    let data = fixtures::case("4.4.0", "segments").data();
    let run = |path: &str| topicfs().arg("cat").arg(&data).arg(path).output().expect("topicfs runs");
    let wrong = run("seg-size/0/by-offset/12x..");
    assert_eq!(wrong.status.code(), Some(2));
    let said = String::from_utf8_lossy(&wrong.stderr).into_owned();
    assert_eq!(said.lines().count(), 1, "{said}");
    for part in ["seg-size/0/by-offset/12x..", "12345", "last-N", "A..B", ".jsonl"] {
        assert!(said.contains(part), "{said}");
    }
    let absent = run("seg-size/0/by-offset/999999");
    assert_eq!((absent.status.code(), absent.stdout.as_slice()), (Some(1), &b""[..]));
    assert!(run("seg-size/0/by-offset/[R]*.txt").status.success());
}

/// A batch of one record at `offset`.
fn batch(offset: i64) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Compression { codec: Codec::None, level: None });
    let record = NewRecord { timestamp: Timestamp(7), key: None, value: Some(b"value"), headers: &[] };
    assert!(builder.push(&record, usize::MAX));
    builder.finish(Offset(offset), LeaderEpoch(0)).expect("a batch").to_vec()
}

#[test]
fn a_long_listing_of_a_source_behind_a_network_opens_no_segment() {
    let data = tempfile::tempdir().expect("a directory");
    std::fs::create_dir(data.path().join("t-0")).expect("a directory");
    std::fs::write("/proc/thread-self/comm", "ls").expect("a thread may name itself");
    let thread = std::fs::read_link("/proc/thread-self").expect("a thread");
    let ls = Caller::new(ThreadId(thread.file_name().unwrap().to_str().unwrap().parse().unwrap()));
    let memory = Arc::new(Memory::of(data.path()).far());
    (0..3).for_each(|offset| memory.append(&format!("memory/t-0/{offset:020}.log"), &batch(offset)));
    let (fs, mut ino) = (memory.shown(Options::default()), ROOT_INO);
    for directory in ["t", "0", "by-segment", ""] {
        let handle = fs.open_node(&Caller::NONE, ino).expect("a directory").number;
        let mut names = Vec::new();
        let add = |_, entry: &Entry| {
            names.push(entry.name.clone());
            false
        };
        fs.read_directory(handle, 2, add).expect("a listing");
        let parent = ino;
        for name in names {
            let (found, _) = fs.lookup(&ls, parent, &name).expect("a listed name");
            let size = fs.stat_for(&ls, found.ino, Purpose::Stat).expect("attributes").size;
            assert!(size > 0 || name != "log" && name != "tail", "{name:?} looks empty");
            assert_eq!(memory.opened.load(Ordering::Relaxed), 0, "{name:?}");
            ino = if name == directory { found.ino } else { ino };
        }
    }
    assert_eq!(shown::read(&fs, "t/0/log"), b"value\nvalue\nvalue\n");
}

#[test]
fn a_source_without_files_tells_of_new_records_and_shows_them() {
    let data = tempfile::tempdir().expect("a directory");
    std::fs::create_dir(data.path().join("t-0")).expect("a directory");
    let memory = Arc::new(Memory::of(data.path()));
    let fs = memory.shown(Options::default());
    let offsets = || shown::read_offsets(&fs, "t/0/log.jsonl");
    assert_eq!(offsets(), [0; 0]);
    let tree = fs.source.tree();
    let watched = tree.partition("t", "0").expect("a partition").watch(&fs.watch);
    let log = "memory/t-0/00000000000000000000.log";
    for offset in 0..3 {
        let (changes, raised) = (watched.changes(), fs.signal.count());
        memory.append(log, &batch(offset));
        assert!(watched.changes() > changes && fs.signal.count() > raised);
        assert_eq!(offsets(), (0..=offset).collect::<Vec<_>>());
    }
    memory.append("memory/t-0/00000000000000000003.log", &batch(3));
    assert_eq!(offsets(), [0, 1, 2, 3]);
}
