//! A follower prints each record once, and doesn't end while the log goes on.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tempfile::TempDir;

use crate::common::batches::seal;
use crate::common::clock::outlast;
use crate::common::growing::{Growing, split};
use crate::common::mounted::{Mounted, delete_cache, has, is_root, wait_until};
use crate::common::process::{Run, lossy};
use crate::common::readers::{Program, Reader};
use crate::common::script::sh;
use crate::common::shown::offsets;
use crate::common::simulated::SimulatedCluster;

/// `tail -F -s 0.1` opens its name again after five looks at an unchanged file.
const REOPENING: Duration = Duration::from_millis(1500);
const FOLLOWED: [&str; 4] = ["t/0/log.jsonl", "t/0/tail.jsonl", "t/all/log.jsonl", "t/all/tail.jsonl"];

/// Programs that began at the offset 0.
struct Followers(Vec<Reader>, #[expect(dead_code, reason = "it has their output")] TempDir);

impl Followers {
    fn start(program: Program, mounted: &Mounted, paths: &[&str]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let start = |path: &&str| Reader::start(program, &mounted.path(path), directory.path());
        Self(paths.iter().map(start).collect(), directory)
    }

    /// Waits for the record before `end`, and returns what each program has printed.
    fn printed_until(&mut self, end: i64) -> Vec<Vec<i64>> {
        let printed = |reader: &mut Reader| {
            wait_until(&format!("{} prints offset {}", reader.name, end - 1), || {
                assert_eq!(reader.ended(), None, "{}: {}", reader.name, reader.stderr());
                whole_lines(&reader.output()).last() == Some(&(end - 1))
            });
            whole_lines(&reader.output())
        };
        self.0.iter_mut().map(printed).collect()
    }

    #[track_caller]
    fn check_once_until(&mut self, end: i64) {
        for (index, printed) in self.printed_until(end).into_iter().enumerate() {
            assert_eq!(printed, Vec::from_iter(0..end), "{}", self.0[index].name);
        }
    }
}

fn whole_lines(output: &[u8]) -> Vec<i64> {
    offsets(&output[..output.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1)])
}

#[test]
fn tail_by_name_repeats_nothing_after_retention() {
    let cluster = SimulatedCluster::start(1, 0);
    cluster.fill(0, 0..10, 0);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let mut followers = Followers::start(Program::TailByName, &mounted, &FOLLOWED);
    followers.check_once_until(10);
    for end in [20, 30] {
        cluster.with(|state| state.logs[0].delete_before(end - 15));
        outlast(REOPENING);
        cluster.fill(0, end - 10..end, 0);
        followers.check_once_until(end);
    }
}

#[test]
fn tail_by_name_repeats_nothing_when_cached_records_are_compacted() {
    let (cluster, cache) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    cluster.fill(0, 0..10, 0);
    let options = format!("cache=on,cache_dir={}", cache.path().display());
    let Some(mounted) = Mounted::with(cluster.spec(), &options) else { return };
    let mut followers = Followers::start(Program::TailByName, &mounted, &FOLLOWED);
    followers.check_once_until(10);
    delete_cache(&cache.path().join("clusters"));
    cluster.with(|state| state.logs[0].compact(|record| record.offset % 2 == 0));
    std::fs::read(mounted.path("t/0/log.tsv")).unwrap();
    outlast(REOPENING);
    cluster.fill(0, 10..20, 0);
    followers.check_once_until(20);
}

#[test]
fn the_mount_warns_when_a_truncation_makes_tail_start_over() {
    let cluster = SimulatedCluster::start(1, 0);
    cluster.fill(0, 0..10, 0);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let mut followers = Followers::start(Program::TailByName, &mounted, &["t/0/log.jsonl"]);
    followers.check_once_until(10);
    assert!(!mounted.log().contains("print records again"));
    cluster.with(|state| state.logs[0].elect_uncleanly(1, 5));
    cluster.fill(0, 5..12, 1);
    assert_eq!(followers.printed_until(12), [Vec::from_iter((0..10).chain(0..12))]);
    assert!(mounted.log().contains("t/0/log.jsonl has become another file"), "{}", mounted.log());
}

#[test]
fn follow_outlasts_an_outage() {
    let cluster = SimulatedCluster::start(1, 0);
    cluster.fill(0, 0..10, 0);
    let Some(mounted) = Mounted::with(cluster.spec(), "cluster_timeout=1s") else { return };
    let paths = ["t/0/by-offset/0../follow.jsonl", "t/0@committed/by-offset/0../follow.jsonl"];
    let mut followers = Followers::start(Program::Cat, &mounted, &paths);
    followers.check_once_until(10);
    cluster.with(|state| state.is_silent = true);
    cluster.fill(0, 10..20, 0);
    outlast(Duration::from_secs(4));
    cluster.with(|state| state.is_silent = false);
    followers.check_once_until(20);
}

#[test]
fn the_file_in_which_tail_goes_on_is_not_given_to_others() {
    let mut log = Growing::new();
    log.append(3);
    let Some(mounted) = Mounted::new(log.data()) else { return };
    let paths = ["t/0/tail.jsonl", "t/all/tail.jsonl"];
    let mut followers = Followers::start(Program::TailByName, &mounted, &paths);
    followers.check_once_until(log.end());
    // The cleaner overtakes the followers, which haven't seen these batches.
    let paused = mounted.pause();
    log.append(1);
    log.roll();
    clean(&log.segment(0));
    log.append(1);
    drop(paused);
    followers.check_once_until(log.end());
    let all = offsets(std::fs::read(mounted.path("t/0/log.jsonl")).unwrap());
    for path in paths {
        assert_eq!(offsets(std::fs::read(mounted.path(path)).unwrap()), all, "{path}");
    }
}

/// The `tail` of uutils never opens its name again.
#[test]
fn tail_of_uutils_does_not_fall_silent_when_the_cleaner_overtakes_it() {
    let Some(uutils) = std::env::var_os("TOPICFS_UUTILS").filter(|_| is_root()) else { return };
    let mut log = Growing::new();
    log.append(3);
    let Some(mounted) = Mounted::new(log.data()) else { return };
    let directory = tempfile::tempdir().unwrap();
    let path = mounted.path("t/0/log.jsonl");
    let script = format!("exec {}/coreutils tail -n +1 -F {} > out 2> err", uutils.display(), path.display());
    let mut tail = sh(directory.path(), &script).start();
    let output = |name: &str| std::fs::read(directory.path().join(name)).unwrap_or_default();
    // A record that is printed after the first ones proves that the program watches the file.
    let first_end = log.end();
    wait_until("tail has begun", || !whole_lines(&output("out")).is_empty());
    wait_until("tail follows", || {
        log.append(1);
        whole_lines(&output("out")).last() >= Some(&first_end)
    });
    tail.signal("STOP");
    log.append(1);
    log.roll();
    clean(&log.segment(0));
    log.append(1);
    wait_until("the old segment is closed", || {
        mounted.descriptors_below(log.data()).iter().all(|path| path.exists())
    });
    tail.signal("CONT");
    let has_all = || whole_lines(&output("out")).last() == Some(&(log.end() - 1));
    wait_until("tail goes on or ends", || has_all() || tail.has_ended());
    assert!(has_all() || lossy(&output("err")).contains("Stale file handle"));
}

/// Replaces a sealed segment as the cleaner does. It removes the first batch, and gives the last one a delete horizon.
fn clean(segment: &Path) {
    const LOW_ATTRIBUTES: usize = 22;
    const DELETE_HORIZON: u8 = 64;
    let mut batches = split(&std::fs::read(segment).unwrap()).split_off(1);
    let last = batches.last_mut().unwrap();
    last[LOW_ATTRIBUTES] |= DELETE_HORIZON;
    seal(last);
    let cleaned = segment.with_extension("log.cleaned");
    std::fs::write(&cleaned, batches.concat()).unwrap();
    std::fs::rename(cleaned, segment).unwrap();
}

#[test]
fn followers_of_a_directory_go_on_through_compaction() {
    let mut log = Growing::new();
    log.append(3);
    let Some(mounted) = Mounted::new(log.data()) else { return };
    let mut followers =
        Followers::start(Program::TailByName, &mounted, &["t/0/log.jsonl", "t/all/log.jsonl"]);
    let directory = tempfile::tempdir().unwrap();
    let script = format!("exec topicfs tail -f -n 10000 {} t/0/log.jsonl > out", log.data().display());
    let mut command = sh(directory.path(), &script).start();
    for _ in 0..3 {
        let end = log.end();
        followers.check_once_until(end);
        let printed = || whole_lines(&std::fs::read(directory.path().join("out")).unwrap_or_default());
        wait_until("the command has printed all", || {
            assert!(!command.has_ended());
            printed().last() == Some(&(end - 1))
        });
        assert_eq!(printed(), Vec::from_iter(0..end));
        let sealed = log.segment(log.base());
        // The command must not see the sealed segment before the cleaner does.
        command.signal("STOP");
        log.roll();
        clean(&sealed);
        log.append(3);
        command.signal("CONT");
    }
}

fn larger_than_a_pipe() -> Growing {
    let mut log = Growing::new();
    while std::fs::metadata(log.segment(0)).unwrap().len() < 4 << 20 {
        log.append(10);
    }
    log.roll();
    log.append(1);
    log
}

/// The program's output fills a pipe, so it stands within a record when the cleaner comes.
#[test]
fn tail_by_name_goes_on_when_the_cleaner_comes_between_two_of_its_reads() {
    for path in ["t/0/log.jsonl", "t/all/log.jsonl"] {
        let log = larger_than_a_pipe();
        let Some(mounted) = Mounted::new(log.data()) else { return };
        let directory = tempfile::tempdir().unwrap();
        let script = format!("exec timeout 120 tail -n +1 -F -s 0.1 {} 2> err", mounted.path(path).display());
        let mut tail = sh(directory.path(), &script).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(tail.stdout.take().unwrap()).lines();
        let mut next_offset = || lines.next().map(|line| offsets(line.unwrap())[0]);
        assert_eq!(next_offset(), Some(0));
        clean(&log.segment(0));
        // Another reader makes the mount see the new segment.
        std::fs::read(mounted.path("t/0/tail-1")).unwrap();
        let printed = Vec::from_iter((1..log.end()).map_while(|_| next_offset()));
        // `tail` ends when its pipe is closed.
        drop(lines);
        tail.wait().unwrap();
        assert!(printed == Vec::from_iter(1..log.end()), "{path}: {:?}: {}", printed.last(), mounted.log());
    }
}

#[test]
fn the_mount_warns_when_tail_repeats_the_header_row() {
    let log = larger_than_a_pipe();
    let Some(mounted) = Mounted::new(log.data()) else { return };
    let directory = tempfile::tempdir().unwrap();
    let script =
        format!("exec timeout 60 tail -n +1 -F -s 0.1 {} 2> err", mounted.path("t/0/log.csv").display());
    let mut tail = sh(directory.path(), &script).stdout(Stdio::piped()).spawn().unwrap();
    let mut rows = BufReader::new(tail.stdout.take().unwrap()).split(b'\n').map(Result::unwrap);
    let header = rows.next().unwrap();
    clean(&log.segment(0));
    std::fs::read(mounted.path("t/0/tail-1")).unwrap();
    assert!(rows.any(|row| row == header));
    assert!(mounted.log().contains("prints its header row again"), "{}", mounted.log());
    drop(rows);
    tail.wait().unwrap();
}

/// Any signal ends a read of `follow` that waits, also one that is just getting its records. Python repeats the read.
#[test]
fn a_follower_that_gets_signals_loses_no_record() {
    const RECORDS: i64 = 300;
    const READER: &str = "import os, signal, sys
signal.signal(signal.SIGALRM, lambda *_: None); signal.setitimer(signal.ITIMER_REAL, 0.001, 0.001)
while True: os.write(1, os.read(0, int(sys.argv[1])))";
    let (cluster, directory) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    let Some(mounted) = Mounted::new(cluster.spec()).filter(|_| has("python3")) else { return };
    let cases = [("0", 65_536), ("0", 100), ("0@committed", 4096)];
    let start = |(partition, len): (&str, usize)| {
        let file = mounted.path(&format!("t/{partition}/by-offset/0../follow.jsonl"));
        sh(directory.path(), &format!("exec python3 -c '{READER}' {len} < {} > {len}", file.display()))
            .start()
    };
    let _readers = cases.map(start);
    let output =
        |len: usize| std::fs::read_to_string(directory.path().join(len.to_string())).unwrap_or_default();
    let has_printed = |offset: i64| {
        let is_last = |line: &str| line.contains(&format!("\"offset\":{offset},"));
        cases
            .iter()
            .map(|(_, len)| output(*len))
            .all(|all| all.ends_with('\n') && all.lines().last().is_some_and(is_last))
    };
    for offset in 0..RECORDS {
        cluster.fill(0, offset..offset + 1, 0);
        wait_until(&format!("each reader has printed offset {offset}"), || has_printed(offset));
    }
    for (_, len) in cases {
        assert_eq!(offsets(output(len)), Vec::from_iter(0..RECORDS), "reads of {len} bytes");
    }
}

/// A near replica's answers don't count for the last stable offset.
/// The follower has just asked the leader for it, and reuses it while a record of another partition ends its idle wait.
#[test]
fn a_committed_follower_gets_a_record_that_closely_follows_the_last_one() {
    let (cluster, directory) = (SimulatedCluster::start(2, 0), tempfile::tempdir().unwrap());
    cluster.fill(0, 0..1, 0);
    cluster.with(|state| (state.round_trip, state.follower) = (Duration::from_millis(100), Some(2)));
    let script = format!(
        "exec timeout 60 topicfs tail -qf -X client.rack=a {} t/0@committed/log.jsonl t/1/log.jsonl",
        cluster.spec()
    );
    let mut tail = sh(directory.path(), &script).stdout(Stdio::piped()).start();
    let lines = BufReader::new(tail.stdout.take().unwrap()).lines().map(Result::unwrap);
    let mut committed = lines.filter(|line| line.contains(r#""partition":0"#));
    for offset in 0..4 {
        assert_eq!(committed.next().map(offsets), Some(vec![offset]));
        cluster.fill(0, offset + 1..offset + 2, 0);
        outlast(Duration::from_millis(300));
        cluster.fill(1, offset..offset + 1, 0);
    }
}
