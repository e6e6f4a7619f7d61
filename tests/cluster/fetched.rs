//! A fake live cluster: which records topicfs fetches, and how it treats retention and a damaged cache.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use kafka_protocol::records::Compression;
use topicfs::internals::fs::error::FsError;
use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::opened::options::{ByTime, Cache, CacheOptions, Options};

use crate::common::batches::{self, Plan};
use crate::common::clock::outlast;
use crate::common::fake_cluster::{FakeCluster, PARTITIONS, SILENT_BROKER, TOPIC_ID};
use crate::common::model::{Model, Segment};
use crate::common::mounted::{Mounted, Volume, delete_cache, has, is_root, run, topicfs, wait_until};
use crate::common::process::Run;
use crate::common::script::sh;
use crate::common::shown::{self, ShownRecord, text};
use crate::common::size::scaled;

/// 2023-11-14T22:13:20Z, in milliseconds.
const FIRST_TIME: i64 = 1_700_000_000_000;

/// A batch with one record. Its value is the offset.
fn timed(offset: i64, second: i64) -> Plan {
    let (value, timestamp) = (Some(offset.to_string().into_bytes()), FIRST_TIME + 1000 * second);
    Plan::of(
        vec![ShownRecord { offset, timestamp, key: None, value, headers: Vec::new() }],
        Compression::None,
    )
}

fn log_of(plans: impl IntoIterator<Item = Plan>) -> Model {
    let entries = plans.into_iter().flat_map(|plan| batches::encode(&plan)).collect();
    Model { segments: vec![Segment { base: 0, entries }], ..Model::default() }
}

/// A log with one record each second.
fn log(offsets: impl IntoIterator<Item = i64>) -> Model {
    log_of(offsets.into_iter().map(|offset| timed(offset, offset)))
}

fn lines(offsets: impl IntoIterator<Item = i64>) -> String {
    offsets.into_iter().map(|offset| format!("{offset}\n")).collect()
}

fn open(cluster: &FakeCluster, cache: Option<&Path>) -> Fs {
    shown::open(
        &cluster.spec(),
        Options {
            cache: CacheOptions {
                mode: Cache::On,
                directory: cache.map(Path::to_owned),
                ..CacheOptions::default()
            },
            ..Options::default()
        },
    )
}

/// Opens a cluster whose periods search only 256 KiB for late records.
fn open_near(cluster: &FakeCluster) -> Fs {
    let mut options = Options::default();
    options.cache.directory = None;
    options.topic.by_time = Some(ByTime::Near);
    shown::open(&cluster.spec(), options)
}

/// Returns the files that the cache has of the topic, in the order of their names.
fn cached_runs(cache: &Path) -> Vec<PathBuf> {
    let files = std::fs::read_dir(cache.join(format!("clusters/fake/{TOPIC_ID}"))).unwrap();
    let mut paths: Vec<_> = files.map(|file| file.unwrap().path()).collect();
    paths.sort();
    paths
}

/// Adds a header of 4 kB to each record, so that few records make a log that is larger than a fetch.
fn heavy(mut plan: Plan) -> Plan {
    plan.records.iter_mut().for_each(|record| record.headers.push(("pad".into(), Some(vec![0; 4096]))));
    plan
}

#[test]
fn a_partition_whose_records_have_all_expired_is_empty() {
    let cluster = FakeCluster::start(&Model { checkpoint: Some(21), ..log(0..21) });
    let fs = open(&cluster, None);
    for name in ["log", "tail", "tail-3.txt", "by-time/2023.txt"] {
        assert_eq!(text(&fs, &format!("t/0/{name}")), "", "{name}");
    }
    assert!(matches!(fs.expand("t/0/offsets/max-*"), Err(FsError::NotFound)));
}

#[test]
fn a_reader_fails_if_retention_deletes_records_before_they_are_fetched() {
    for name in ["log", "by-offset/0...txt", "by-time/2023.txt"] {
        for (end, start) in [(100, 3), (100, 11), (100, 16), (100, 99), (5, 7), (8, 8), (8, 16)] {
            let cluster = FakeCluster::start(&log(0..end));
            let fs = open(&cluster, None);
            let content = fs.content(0, &fs.resolve(&format!("t/0/{name}")).unwrap()).unwrap();
            let mut read = Vec::new();
            fs.read_content(&content, 0, 2, &mut read).unwrap();
            cluster.serve(&Model { checkpoint: Some(start), ..log(0..100) });
            wait_until("the start moves", || text(&fs, "t/0/offsets/earliest") == lines([start]));
            // Only `log` grows while it is open.
            let expected = lines(0..if name == "log" { 100 } else { end });
            match fs.read_content(&content, 2, 1 << 20, &mut read) {
                Ok(()) => assert!(read == expected.as_bytes(), "{name} lacks records: {end}, {start}"),
                Err(error) => assert_eq!(error.errno(), libc::ESTALE, "{name}: {error}"),
            }
            assert_eq!(text(&fs, "t/0/log"), lines(start..100));
        }
    }
}

#[test]
fn damaged_segments_in_the_cache_are_fetched_again() {
    let model = log(0..100);
    let (cluster, cache) = (FakeCluster::start(&model), tempfile::tempdir().unwrap());
    assert_eq!(text(&open(&cluster, Some(cache.path())), "t/0/log"), lines(0..100));
    let batch_len = model.segments[0].entries[16].bytes.len();
    let path = || {
        let is_third = |path: &PathBuf| path.file_name().unwrap().to_str().unwrap().starts_with("0_16_24_");
        cached_runs(cache.path()).into_iter().find(is_third).unwrap()
    };
    let sound = std::fs::read(path()).unwrap();
    let (mut zeroed, mut flipped, mut moved) = (sound.clone(), sound.clone(), sound.clone());
    // The checksum doesn't cover the base offset.
    moved[7 * batch_len + 7] += 1;
    zeroed[batch_len..].fill(0);
    flipped[2 * batch_len - 2] ^= 1;
    let damaged = [&[], &sound[..3 * batch_len], &sound[..3 * batch_len + 20], &zeroed, &flipped, &moved];
    for (number, bytes) in damaged.iter().enumerate() {
        std::fs::write(path(), bytes).unwrap();
        assert_eq!(text(&open(&cluster, Some(cache.path())), "t/0/log"), lines(0..100), "damage {number}");
    }
    cluster.take_bytes();
    assert_eq!(text(&open(&cluster, Some(cache.path())), "t/0/by-offset/0..48.txt"), lines(0..48));
    assert!(cluster.take_bytes() <= 6 * batch_len, "without epochs, the last batch of each run is compared");
}

#[test]
fn a_reader_fetches_evicted_records_again_and_fails_if_they_have_changed() {
    let cluster = FakeCluster::start(&log(0..400));
    let cache = tempfile::tempdir().unwrap();
    let options = Options {
        cache: CacheOptions {
            mode: Cache::On,
            directory: Some(cache.path().to_owned()),
            unpack_limit_bytes: 4096,
            ..CacheOptions::default()
        },
        ..Options::default()
    };
    let fs = shown::open(&cluster.spec(), options);
    let open = |path| fs.content(0, &fs.resolve(path).unwrap()).unwrap();
    assert_eq!(text(&fs, "t/0/log"), lines(0..400));
    assert_eq!(text(&fs, "t/0/by-offset/3..20.txt"), lines(3..20));
    let content = open("t/0/by-offset/100..120.tsv");
    cluster.serve(&log((0..400).filter(|offset| *offset != 103)));
    let error = fs.read_content(&content, 0, 1 << 20, &mut Vec::new()).unwrap_err();
    assert_eq!(error.errno(), libc::ESTALE, "{error}");
    assert_eq!(text(&fs, "t/0/by-offset/100..105.txt"), lines([100, 101, 102, 104]));
}

#[test]
fn the_cache_keeps_to_its_limit_in_short_runs() {
    let (cluster, cache) = (FakeCluster::start(&log(0..800)), tempfile::tempdir().unwrap());
    let options = format!("cache=on,cache_dir={},unpack_limit=4KiB", cache.path().display());
    for offset in (0..800).step_by(40) {
        let path = format!("t/0/by-offset/{offset}.txt");
        let output = topicfs().args(["cat", "-o", &options, &cluster.spec(), &path]).output().unwrap();
        assert_eq!(output.stdout, lines([offset]).as_bytes());
    }
    let bytes: u64 = cached_runs(cache.path()).iter().map(|path| path.metadata().unwrap().len()).sum();
    assert!((2048..5000).contains(&bytes), "{bytes}");
}

#[test]
fn gaps_in_the_offsets_cost_no_fetches() {
    let offsets = || (900..910).chain(5000..5003).chain(9000..9020);
    let cluster = FakeCluster::start(&log(0..9020));
    let fs = open(&cluster, None);
    assert_eq!(text(&fs, "t/0/offsets/latest"), "9020\n");
    cluster.serve(&log(offsets()));
    assert_eq!(text(&fs, "t/0/log"), lines(offsets()));
    assert!(cluster.take_fetches() < 10, "33 batches fill five answers");
}

#[test]
fn a_period_has_its_late_records() {
    // Offset 5 comes from a clock that is a day ahead. Offsets 63, 70 and 3000 are late.
    let second = |offset| match offset {
        5 => 86_400,
        63 | 70 | 3000 => 55,
        _ => offset,
    };
    let model = log_of((0..4000).map(|offset| heavy(timed(offset, second(offset)))));
    let (cluster, path) =
        (FakeCluster::start(&model).with_full_answers(), "t/0/by-time/1700000050..1700000060.txt");
    let fs = open_near(&cluster);
    assert_eq!(text(&fs, path), lines((50..60).chain([63, 70])));
    assert!(cluster.take_bytes() < 2 << 20, "the log has 16 MB");
    assert!(text(&fs, "t/0/problems").contains("offsets 134 to 3999 were not searched"));
    let exact = run(&["cat", "-o", "by_time=exact", &cluster.spec(), path]);
    assert_eq!(exact, (0, lines((50..60).chain([63, 70, 3000]))));
    assert_eq!(run(&["cat", &cluster.spec(), path]), exact);
}

#[test]
fn a_period_does_not_depend_on_the_fetches_before() {
    // The search ends after 63 later batches, so it just finds the late record at 122, and just misses the one at 186.
    let second = |offset| if offset == 122 || offset == 186 { 55 } else { offset };
    let model = log_of((0..400).map(|offset| heavy(timed(offset, second(offset)))));
    let (short, full) = (FakeCluster::start(&model), FakeCluster::start(&model).with_full_answers());
    for (cluster, before) in
        [(&short, "by-offset/0"), (&full, "by-offset/0"), (&full, "log"), (&full, "by-offset/183")]
    {
        let fs = open_near(cluster);
        text(&fs, &format!("t/0/{before}"));
        let expected = || (50..60).chain([122]);
        assert_eq!(text(&fs, "t/0/by-time/1700000050..1700000060.txt"), lines(expected()), "{before}");
        let mut merged: Vec<i64> = text(&fs, "t/all/by-time/1700000050..1700000060.txt")
            .lines()
            .map(|line| line.parse().unwrap())
            .collect();
        merged.sort_unstable();
        assert!(
            merged.into_iter().eq(expected().flat_map(|offset| [offset; PARTITIONS as usize])),
            "{before}"
        );
    }
}

#[test]
fn read_committed_fetches_only_the_transactions_that_it_shows() {
    // Each transaction has 19 records and a marker, so it crosses segments. Every second one is aborted.
    let plans = (0..4010).map(|offset| match offset % 20 {
        19 => Plan::marker(offset, 7, offset % 40 == 19),
        _ => Plan { producer: 7, is_transactional: true, ..heavy(timed(offset, offset)) },
    });
    let cluster = FakeCluster::start(&log_of(plans)).with_full_answers();
    let fs = open(&cluster, None);
    assert_eq!(text(&fs, "t/0/offsets/last-stable"), "4000\n");
    assert_eq!(cluster.take_fetches(), 0);
    assert_eq!(text(&fs, "t/0@committed/tail-3.txt"), lines(3976..3979));
    assert_eq!(text(&fs, "t/0@committed/by-offset/2017..2042.txt"), lines([2017, 2018, 2040, 2041]));
    assert!(cluster.take_bytes() < 2 << 20, "the log has 16 MB");
}

#[test]
fn listings_fetch_nothing_and_the_first_lines_fetch_little() {
    let cluster = FakeCluster::start(&log(0..4000));
    assert_eq!(run(&["ls", "-l", &cluster.spec(), "t/0"]).0, 0);
    assert_eq!(cluster.take_fetches(), 0);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    for script in ["ls -lR", "find . -ls", "du -s", "ls -lR t/all t/0@committed"] {
        sh(mounted.point(), script).succeed();
        assert_eq!(cluster.take_fetches(), 0, "{script}");
    }
    let head = Command::new("head").args(["-c", "4"]).arg(mounted.path("t/0/log")).output().unwrap();
    assert_eq!(head.stdout, b"0\n1\n");
    assert!(cluster.take_fetches() < 40, "the log has 500 segments");
    let file = std::fs::File::open(mounted.path("t/0/log")).unwrap();
    assert_eq!(file.metadata().unwrap().len(), lines(0..4000).len() as u64);
    assert_eq!(std::io::read_to_string(&file).unwrap(), lines(0..4000));
}

#[test]
fn files_without_a_size_are_copied_whole() {
    let cluster = FakeCluster::start(&log(0..2000));
    assert_eq!(run(&["tail", "-n", "2", &cluster.spec(), "t/0/tail"]), (0, lines(1998..2000)));
    let Some(mounted) = Mounted::with(cluster.spec(), "tail_records=5").filter(|_| has("busybox")) else {
        return;
    };
    for (path, offsets) in
        [("t/0/tail", 1995..2000), ("t/1/log", 0..2000), ("t/2/by-offset/5..50.txt", 5..50)]
    {
        let output = Command::new("busybox").arg("cat").arg(mounted.path(path)).output().unwrap();
        assert_eq!(String::from_utf8(output.stdout).unwrap(), lines(offsets), "{path}");
    }
}

#[test]
fn follow_shows_each_record_without_waiting_for_the_next() {
    let cluster = FakeCluster::start(&log(0..3));
    let fs = open(&cluster, None);
    let files =
        ["t/0/follow", "t/1@committed/follow"].map(|path| fs.content(0, &fs.resolve(path).unwrap()).unwrap());
    for offset in 3..3 + scaled(37) {
        cluster.serve(&log(0..=offset));
        for file in &files {
            let mut read = Vec::new();
            fs.read_content(file, 0, 4096, &mut read).unwrap();
            assert_eq!(read, lines([offset]).as_bytes());
        }
    }
}

#[test]
fn diff_compares_all_partitions_of_two_clusters() {
    let [one, other] = [20, 21].map(|end| FakeCluster::start(&log(0..end)));
    let (code, report) = run(&["diff", &one.spec(), &other.spec()]);
    assert_eq!(report.matches("A ends at 20, B at 21").count(), PARTITIONS as usize, "{report}");
    assert_eq!(code, 1);
}

#[test]
fn verify_fetches_each_segment_once_and_finds_damage() {
    let mut model = Model { checkpoint: Some(3), ..log(0..400) };
    let cluster = FakeCluster::start(&model);
    let (_, summary) = run(&["verify", &cluster.spec()]);
    assert!(summary.contains("3176 records") && summary.ends_with("0 problems, 0 notes\n"), "{summary}");
    assert!(cluster.take_fetches() < 600, "the logs fill 400 answers");
    *model.segments[0].entries[77].bytes.last_mut().unwrap() ^= 1;
    cluster.serve(&model);
    let (code, report) = run(&["verify", &cluster.spec()]);
    assert!(
        report.contains("t-0/00000000000000000077.log") && report.contains("offset 77\tdamaged"),
        "{report}"
    );
    assert_eq!(code, 1);
}

#[test]
fn damage_that_the_broker_no_longer_sends_is_gone_for_later_readers() {
    let cluster = FakeCluster::start(&log(0..30));
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    // One batch has a wrong checksum. The last one of another answer claims an offset beyond the log.
    for (partition, damaged, position) in [(0, 13, 61), (1, 7, 2)] {
        let mut model = log(0..30);
        model.segments[0].entries[damaged].bytes[position] ^= 1;
        cluster.serve(&model);
        let read = |view| std::fs::read_to_string(mounted.path(&format!("t/{partition}{view}/log")));
        assert_eq!(read("@salvaged").unwrap(), lines((0..30).filter(|offset| *offset != damaged as i64)));
        assert_eq!(read("").unwrap_err().raw_os_error(), Some(libc::EIO));
        cluster.serve(&log(0..30));
        wait_until("the batch is fetched again", || read("").is_ok_and(|text| text == lines(0..30)));
    }
}

#[test]
fn a_batch_that_covers_whole_segments_leaves_no_gap() {
    let long = Plan::of((1..30).flat_map(|offset| timed(offset, 0).records).collect(), Compression::None);
    let cluster = FakeCluster::start(&log_of([timed(0, 0), long, timed(30, 0)]));
    let (_, summary) = run(&["verify", &cluster.spec()]);
    assert!(summary.contains("248 records") && summary.ends_with("0 problems, 0 notes\n"), "{summary}");
}

#[test]
fn the_time_limit_is_an_option() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap();
    let mut ls = Command::new("timeout");
    ls.args(["25", env!("CARGO_BIN_EXE_topicfs"), "ls", "-o", "cluster_timeout=100ms"]);
    let output = ls.arg(format!("kafka://{address}")).output().unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(error.contains(&format!("broker {address}: ")) && error.contains("no answer in time"), "{error}");
}

#[test]
fn processes_that_begin_at_different_offsets_share_their_runs() {
    let (cluster, cache) = (FakeCluster::start(&log(0..100)), tempfile::tempdir().unwrap());
    let running = open(&cluster, Some(cache.path()));
    assert_eq!(text(&running, "t/0/by-offset/53..70.txt"), lines(53..70));
    delete_cache(&cache.path().join("clusters"));
    for first in [50, 3, 97, 0, 21] {
        let other = open(&cluster, Some(cache.path()));
        assert_eq!(text(&other, "t/0/by-offset/60.txt"), lines([60]));
        assert_eq!(text(&other, &format!("t/0/by-offset/{first}...txt")), lines(first..100));
    }
    assert_eq!(text(&running, "t/0/log"), lines(0..100));
}

#[test]
fn a_recreated_topic_without_an_id_does_not_show_the_old_records() {
    let old = Model { checkpoint: Some(11), ..log_of((0..50).step_by(7).map(|offset| timed(offset, 999))) };
    let (cluster, cache) = (FakeCluster::with_metadata_version(&old, 7), tempfile::tempdir().unwrap());
    let fs = open(&cluster, Some(cache.path()));
    assert_eq!(text(&fs, "t/0/log"), lines((14..50).step_by(7)));
    cluster.serve(&log(0..100));
    // A pause of two seconds makes topicfs compare its cache with the cluster.
    outlast(Duration::from_secs(2));
    wait_until("the new offsets are known", || text(&fs, "t/0/offsets/latest") == lines([100]));
    assert_eq!(text(&fs, "t/0/log"), lines(0..100));
}

#[test]
fn readers_of_other_partitions_send_nothing_to_a_silent_broker() {
    let cluster = FakeCluster::start(&log(0..100));
    cluster.lead_last_by(SILENT_BROKER);
    let fs = open(&cluster, None);
    assert_eq!(text(&fs, "t/0/log"), lines(0..100));
    assert!(text(&fs, "t/0/info").contains("last record             99, "));
    assert_eq!(run(&["ls", "-l", &cluster.spec()]).0, 0);
    // A busy machine may delay an answer so long that the next broker is asked too.
    assert!(cluster.silent_connections() <= 1, "{} connections", cluster.silent_connections());
}

#[test]
#[ignore = "waits for a time limit"]
fn a_new_reader_waits_for_a_leader_until_the_time_limit() {
    let cluster = FakeCluster::start(&log(0..10));
    cluster.lead_last_by(-1);
    let path = format!("t/{}/log", PARTITIONS - 1);
    let options = Options { cluster_timeout: Some(Duration::from_secs(2)), ..Options::default() };
    let error = shown::open(&cluster.spec(), options).resolve(&path).unwrap_err();
    assert_eq!(error.errno(), libc::ETIMEDOUT, "{error}");
    assert!(error.to_string().contains("LEADER_NOT_AVAILABLE"), "{error}");

    let fs = open(&cluster, None);
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| text(&fs, &path));
        // An overview gives the partition up after five seconds, but the reader doesn't.
        let overview = text(&open(&cluster, None), "topics.tsv");
        assert!(overview.starts_with("t\t0\t0\t10\t") && overview.ends_with("\t-\t-\t-\t-\n"), "{overview}");
        let asked = cluster.metadata_requests();
        wait_until("the reader asks again", || cluster.metadata_requests() >= asked + 2);
        cluster.lead_last_by(1);
        assert_eq!(reader.join().unwrap(), lines(0..10));
    });
    // The long wait doesn't make the offsets last longer than a second.
    cluster.serve(&log(0..12));
    outlast(Duration::from_secs(1));
    assert_eq!(text(&fs, &path), lines(0..12));
}

#[test]
fn summaries_have_the_times_of_records_that_were_never_read() {
    let cluster = FakeCluster::start(&Model { checkpoint: Some(3), ..log(0..4000) });
    let fs = open(&cluster, None);
    let overview = text(&fs, "topics.tsv");
    assert_eq!(overview.matches("\t2023-11-14T23:19:59.000Z\n").count(), PARTITIONS as usize, "{overview}");
    assert_eq!(cluster.take_fetches(), 0);
    let info: serde_json::Value = serde_json::from_str(&text(&fs, "t/0/info.json")).unwrap();
    let fields = ["first_offset", "last_offset", "last_timestamp", "high_watermark"];
    assert_eq!(fields.map(|field| info[field].as_i64()), [3, 3999, FIRST_TIME + 3_999_000, 4000].map(Some));
    assert!(cluster.take_fetches() < 10, "the log has 500 segments");
}

#[test]
fn a_log_that_is_larger_than_the_disk_can_be_read_and_leaves_space_free() {
    if !(is_root() && has("mount")) {
        return;
    }
    let disk = tempfile::tempdir().unwrap();
    let Some(_volume) = Volume::mount(&["-t", "tmpfs", "-o", "size=12m", "tmpfs"], disk.path()) else {
        return;
    };
    let value = |offset: i64| format!("{offset:020000}");
    let cluster = FakeCluster::start(&log_of((0..1000).map(|offset| {
        let mut records = timed(offset, 0).records;
        records[0].value = Some(value(offset).into_bytes());
        Plan::of(records, Compression::None)
    })));
    let expected: String = (0..1000).map(|offset| value(offset) + "\n").collect();
    let cache = disk.path().join("cache");
    assert!(text(&open(&cluster, Some(&cache)), "t/0/log") == expected);
    // Another program takes the rest.
    let mut filler = std::fs::File::create(disk.path().join("filler")).unwrap();
    std::io::copy(&mut std::io::repeat(1), &mut filler).unwrap_err();
    assert!(filler.metadata().unwrap().len() > 5 << 20);
    assert!(text(&open(&cluster, Some(&cache)), "t/1/by-offset/7") == value(7));
    // No other directory takes the records either.
    for mode in ["sizes", "on", "off"] {
        let options = format!("cache={mode},cache_dir={}", cache.display());
        let mut cat = topicfs();
        cat.env("TMPDIR", disk.path()).args([
            "cat",
            "-o",
            &options,
            &cluster.spec(),
            "t/2/log",
            "t/3/head-1000",
        ]);
        assert!(cat.succeed() == expected.repeat(2), "{mode}");
    }
}

#[test]
fn merged_partitions_share_requests_for_offsets_and_still_see_changes() {
    let cluster = FakeCluster::start(&log(0..5));
    let fs = open(&cluster, None);
    let merged = |end| lines((0..end).flat_map(|offset| [offset; PARTITIONS as usize]));
    assert_eq!(text(&fs, "t/all/log"), merged(5));
    assert!(cluster.shared_requests() >= 2 && cluster.take_fetches() <= 2);
    // The log grows, and then loses records, while the walk goes on.
    // It grows by one record at a time, since partitions may show their growth in different rounds of the merge.
    for end in [6, 7, 3] {
        cluster.serve(&log(0..end));
        wait_until("the change is seen", || {
            shown::try_read(&fs, "t/all/log").is_ok_and(|read| read == merged(end).as_bytes())
        });
    }
}
