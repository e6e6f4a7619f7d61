//! The cleaner runs during a copy or a backup, or between two. The result has the keys of one state of the source, or a warning says why not.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kafka_protocol::records::Compression;

use super::overtaken::WITH_BROKER;
use super::tombstones::{Case, clean_once, compacted, lose_tombstone, two_keys};
use crate::common::batches::Plan;
use crate::common::mounted::wait_until;
use crate::common::process::Run;
use crate::common::script::{bash, sh};
use crate::common::simulated::{Log, SimulatedCluster, record};
use crate::common::size::scaled;

const DAY: &str = "86400000";
const WARNING: &str = "deleted keys may keep their values";
/// Each writes the directory `out`.
const JOBS: [&str; 2] = ["topicfs copy --create $S t out", "topicfs backup $S out"];
const RESUME: &str = "topicfs copy --create --resume";

/// Returns the output and the messages of a script that must succeed. `$S` is the cluster.
#[track_caller]
fn run(cluster: &SimulatedCluster, directory: impl AsRef<Path>, script: &str) -> (String, String) {
    let (status, output, said) = bash(directory.as_ref(), &format!("set -e; S={}; {script}", cluster.spec()));
    assert_eq!(status, 0, "{script}: {said}");
    (output, said)
}

fn keep_tombstones(cluster: &SimulatedCluster, ms: &str) {
    cluster.with(|state| state.configs = vec![("delete.retention.ms", ms.to_owned())]);
}

/// Returns whether the job's result has the keys of one state of each log, and its messages.
fn judge(case: &Case, job: &str) -> (bool, String) {
    let script = format!("{job} >/dev/null; topicfs cat out t/table.jsonl");
    let (table, said) = run(&case.cluster, &case.directory, &script);
    (case.has_values(&table), said)
}

#[test]
fn no_key_is_lost_to_a_record_that_was_written_during_the_job() {
    for (seed, job) in (0..scaled(16)).flat_map(|seed| JOBS.map(|job| (seed, job))) {
        let case = Case::cleaned_by(seed, clean_once);
        keep_tombstones(&case.cluster, DAY);
        let (is_whole, said) = judge(&case, job);
        assert!(is_whole && !said.contains("compacted"), "seed {seed}: {job}: {said}");
    }
}

#[test]
fn no_deleted_key_keeps_its_value_without_one_warning() {
    for job in JOBS {
        let mut has_missed = false;
        for seed in 0..scaled(16).max(4) {
            let (is_whole, said) = judge(&Case::new(seed), job);
            assert!(is_whole || said.matches(WARNING).count() == 1, "seed {seed}: {job}: {said}");
            has_missed |= !is_whole;
        }
        assert!(has_missed, "{job}");
    }
}

/// Has a compacted log that takes several answers.
fn cleaned_long_ago() -> SimulatedCluster {
    let cluster = compacted(1);
    cluster.with(|state| state.fetch_max_bytes = 1);
    keep_tombstones(&cluster, DAY);
    cluster
}

/// Changes the log after the first answer, which has the offset 0.
fn during_job(cluster: &SimulatedCluster, change: fn(&mut Log)) {
    cluster.with(|state| state.change = Some((1, Box::new(move |logs: &mut [Log]| change(&mut logs[0])))));
}

fn remove_first_value(log: &mut Log) {
    log.compact(|record| record.offset == 0);
}

#[test]
fn a_first_pass_warns_only_if_the_cleaner_has_run_and_may_be_quicker() {
    let time = |ms| ("delete.retention.ms", ms);
    let cases = [
        (vec![], 13, Some("not known without the ACL DESCRIBE_CONFIGS")),
        (vec![time(DAY)], 13, None),
        (vec![time("3600000")], 13, Some("delete.retention.ms=3600000 is")),
        (vec![time("7200000")], 13, None),
        (vec![time(DAY)], 12, Some("before Kafka 3.1")),
        (vec![time(DAY), ("message.format.version", "0.10.2")], 13, Some("old message format")),
        (vec![time("0"), ("cleanup.policy", "delete")], 12, None),
    ];
    for (configs, newest_fetch, reason) in cases {
        for (job, is_cleaned) in JOBS.into_iter().flat_map(|job| [(job, false), (job, true)]) {
            let cluster = cleaned_long_ago();
            let size = cluster.with(|state| {
                state.configs = configs.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
                state.newest_fetch = newest_fetch;
                state.logs[0].size()
            });
            if is_cleaned {
                during_job(&cluster, remove_first_value);
            }
            let (_, said) = run(&cluster, tempfile::tempdir().unwrap(), job);
            let expected = reason.filter(|_| is_cleaned);
            let is_right = expected.map_or(!said.contains(WARNING), |reason| said.contains(reason));
            assert!(is_right, "{configs:?}, {newest_fetch}, {is_cleaned}: {job}: {said}");
            let downloads = if reason.is_some() { 2 } else { 1 };
            assert!(cluster.take_traffic().batch_bytes <= downloads * size, "{configs:?}: {job}");
        }
    }
}

#[test]
fn another_replica_may_lack_the_tombstones_of_a_first_pass() {
    for job in JOBS {
        let cluster = cleaned_long_ago();
        during_job(&cluster, |log| {
            log.elect(1);
            remove_first_value(log);
        });
        let (_, said) = run(&cluster, tempfile::tempdir().unwrap(), job);
        assert!(said.contains("may come from another replica"), "{job}: {said}");

        let cluster = cleaned_long_ago();
        cluster.with(|state| state.follower = Some(1));
        during_job(&cluster, remove_first_value);
        let (_, said) = run(&cluster, tempfile::tempdir().unwrap(), &format!("{job} -X client.rack=a"));
        assert!(!said.contains(WARNING), "{job}: {said}");
    }
}

#[test]
fn a_copy_that_follows_settles_its_doubts_when_it_has_caught_up() {
    let (cluster, directory) = (cleaned_long_ago(), tempfile::tempdir().unwrap());
    keep_tombstones(&cluster, "0");
    during_job(&cluster, remove_first_value);
    let script = format!("exec topicfs copy --create --follow {} t out 2>said", cluster.spec());
    let _copy = sh(directory.path(), &script).start();
    let said = || std::fs::read_to_string(directory.path().join("said")).unwrap_or_default();
    wait_until("the copy has warned", || said().contains(WARNING));
}

#[test]
fn a_copy_that_has_failed_leaves_its_doubt_to_the_next_run() {
    let (cluster, directory) = (cleaned_long_ago(), tempfile::tempdir().unwrap());
    keep_tombstones(&cluster, "3600000");
    // The failed run has stored its first load, which has all missing offsets.
    for offset in 15..40 {
        cluster.with(|state| state.logs[0].append(vec![record(0, offset, 900_000).with_key("large")]));
    }
    cluster.fill(0, 40..41, 0);
    let copy = format!("{RESUME} -o cleanup.policy=compact {} t out", cluster.spec());
    let (status, _, said) = bash(directory.path(), &copy);
    assert!(status == 2 && said.contains("offset 40") && !said.contains(WARNING), "{said}");
    let (_, said) = run(&cluster, &directory, &format!("{RESUME} --to 40 $S t out"));
    assert!(said.contains(WARNING), "{said}");
}

#[test]
fn a_backup_that_dies_in_doubt_leaves_no_deleted_key_to_the_next_attempt() {
    let (cluster, directory) = (two_keys(), tempfile::tempdir().unwrap());
    let (second_reading, stall) = std::sync::mpsc::channel::<()>();
    cluster.with(|state| {
        // The offset 2 had the tombstone. No later segment lacks an offset.
        for offset in 3..7 {
            state.logs[0].append(vec![record(0, offset, 600_000).with_key("large")]);
        }
        state.fetch_max_bytes = 1;
        let change = move |_: &mut [Log]| _ = stall.recv();
        state.change = Some((state.logs[0].size(), Box::new(change)));
    });
    let backup = format!("topicfs backup -o segment.bytes=1M {} b", cluster.spec());
    let mut first = sh(directory.path(), &format!("exec {backup}")).start();
    let segments =
        || std::fs::read_dir(directory.path().join("b/data/00000001/t-0")).map_or(0, Iterator::count);
    wait_until("the backup has saved a segment", || segments() > 0);
    first.signal("KILL");
    first.end();
    drop(second_reading);
    cluster.with(|state| remove_first_value(&mut state.logs[0]));
    let (keys, said) =
        run(&cluster, &directory, &format!("{backup} >&2; topicfs cat b t/table.tsv | cut -f3"));
    assert!(keys == "kept\nlarge\n" && !said.contains(WARNING), "{keys}{said}");
}

#[test]
#[ignore = "needs a large input"]
fn a_large_log_gets_a_warning_instead_of_a_second_download() {
    let cluster = SimulatedCluster::start(1, 0);
    let size = cluster.with(|state| {
        for offset in (0..600).step_by(2) {
            state.logs[0].append(vec![record(0, offset, 1_000_000).with_key(offset.to_string())]);
        }
        state.logs[0].size()
    });
    for job in JOBS {
        let (_, said) = run(&cluster, tempfile::tempdir().unwrap(), job);
        let bytes = cluster.take_traffic().batch_bytes;
        assert!(said.matches(WARNING).count() == 1 && bytes < size * 3 / 2, "{job}: {bytes}: {said}");
    }
}

#[test]
#[ignore = "reads hundreds of partitions"]
fn a_thousand_partitions_share_the_requests_of_their_second_reading() {
    let cluster = compacted(1000);
    cluster.with(|state| state.round_trip = Duration::from_millis(40));
    for job in JOBS {
        let (_, said) = run(&cluster, tempfile::tempdir().unwrap(), job);
        let traffic = cluster.take_traffic();
        assert!(!said.contains(WARNING) && traffic.requests < 200, "{job}: {traffic:?}: {said}");
    }
}

/// A tombstone that was written after the last run stays for all of `delete.retention.ms`, on each replica and in each version.
#[test]
fn a_copy_that_has_caught_up_trusts_more_than_an_unfinished_one() {
    for (end, elects, warns) in [("", true, false), ("--to 1", true, true), ("--to 1", false, false)] {
        let (cluster, directory) = (two_keys(), tempfile::tempdir().unwrap());
        keep_tombstones(&cluster, if end.is_empty() { "3600000" } else { DAY });
        run(&cluster, &directory, &format!("{RESUME} {end} $S t out"));
        cluster.with(|state| {
            lose_tombstone(&mut state.logs[0]);
            if elects {
                state.logs[0].elect(1);
            }
        });
        let (_, said) = run(&cluster, &directory, &format!("{RESUME} $S t out"));
        assert_eq!(said.contains(WARNING), warns, "{end}, {elects}: {said}");
    }
}

#[test]
fn compaction_within_a_compressed_message_set_is_noticed() {
    let (cluster, directory) = (two_keys(), tempfile::tempdir().unwrap());
    run(&cluster, &directory, &format!("{RESUME} $S t out"));
    cluster.with(|state| {
        let records = [2, 4].map(|offset| record(0, offset, 0).with_key("new"));
        state.logs[0].append_batch(Plan::of(records.into(), Compression::Gzip).with_magic(1));
    });
    assert!(run(&cluster, &directory, &format!("{RESUME} $S t out")).1.contains(WARNING));
    for script in
        ["topicfs splits --from 2 $S", "topicfs cat --split \"$(topicfs splits -o cache=off $S)\" $S"]
    {
        assert!(run(&cluster, &directory, script).1.contains("t is compacted, so a split"), "{script}");
    }
}

/// A backup keeps records that the cleaner has removed long ago, so the times of its runs tell nothing of them.
#[test]
fn an_unfinished_copy_of_a_backup_warns_if_a_later_run_has_taken_the_log_anew() {
    for (flag, warns) in [("", false), ("--anew", true)] {
        let (cluster, directory) = (cleaned_long_ago(), tempfile::tempdir().unwrap());
        run(&cluster, &directory, &format!("topicfs backup $S b; {RESUME} --to 1 b t out"));
        cluster.fill(0, 15..16, 0);
        let (_, said) = run(&cluster, &directory, &format!("topicfs backup {flag} $S b; {RESUME} b t out"));
        assert_eq!(said.contains(WARNING), warns, "{flag}: {said}");
    }
}

#[test]
fn an_unfinished_copy_of_a_directory_warns_only_if_its_segments_were_replaced() {
    const REPLACE: &str = "f=$(echo d/t-0/*0.log); cp $f new; mv new $f";
    let cluster = compacted(1);
    for (lock, change) in ["", WITH_BROKER].into_iter().flat_map(|lock| [(lock, "true"), (lock, REPLACE)]) {
        let directory = tempfile::tempdir().unwrap();
        run(&cluster, &directory, "topicfs backup $S b; topicfs salvage --flatten b --out d");
        let script = format!("{lock} {RESUME} --to 1 d t out; {change}; {lock} {RESUME} d t out");
        let (_, said) = run(&cluster, &directory, &script);
        assert_eq!(said.contains(WARNING), change == REPLACE, "{script}: {said}");
    }
}

#[test]
fn a_copy_ends_although_the_cleaner_keeps_overtaking_it() {
    let (cluster, directory) = (cleaned_long_ago(), tempfile::tempdir().unwrap());
    cluster.with(|state| state.round_trip = Duration::from_millis(30));
    let is_done = AtomicBool::new(false);
    let script = format!("{RESUME} {} t out", cluster.spec());
    let has_warned = std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut sent = 0;
            while !is_done.load(Ordering::Relaxed) {
                sent += cluster.take_traffic().batch_bytes;
                // The log stays a few answers ahead of the copy, and each of them has a gap.
                cluster.with(|state| {
                    let log = &mut state.logs[0];
                    while log.size() < sent + 500 {
                        log.append(vec![record(0, log.end + 1, 0)]);
                    }
                });
                std::thread::sleep(Duration::from_millis(5));
            }
        });
        // On a crowded machine, the copy may catch up with that thread.
        let warns = |_| matches!(bash(directory.path(), &script), (1, _, said) if said.contains("overtaken the reader 10 times") && said.contains("--resume adds them"));
        let has_warned = (0..20).any(warns);
        is_done.store(true, Ordering::Relaxed);
        has_warned
    });
    assert!(has_warned);
    let (output, said) = run(&cluster, &directory, &format!("{script} >/dev/null; topicfs cat out t"));
    assert_eq!(output.lines().count(), cluster.with(|state| state.logs[0].records().count()));
    assert!(!said.contains("overtaken"), "{said}");
}

#[test]
fn a_history_counts_the_time_that_the_later_run_has_taken() {
    let (cluster, directory) = (two_keys(), tempfile::tempdir().unwrap());
    keep_tombstones(&cluster, "2000");
    run(&cluster, &directory, "topicfs backup $S b");
    cluster.with(|state| {
        lose_tombstone(&mut state.logs[0]);
        state.round_trip = Duration::from_millis(250);
    });
    let (_, said) = run(&cluster, &directory, "topicfs backup $S b; topicfs cat b/history t/table");
    assert!(said.contains("may show a value for a deleted key"), "{said}");
}

#[test]
fn a_history_doubts_a_marker_if_the_time_for_which_it_stays_is_not_known() {
    for is_known in [false, true] {
        let (cluster, directory) = (two_keys(), tempfile::tempdir().unwrap());
        if is_known {
            keep_tombstones(&cluster, DAY);
        }
        let write = |offset| {
            let plain = Plan::of(vec![record(0, offset, 0).with_key("k")], Compression::None);
            cluster.with(|state| {
                state.logs[0].append_batch(Plan { producer: 7, is_transactional: true, ..plain });
            });
        };
        write(2);
        run(&cluster, &directory, "topicfs backup $S b");
        // The offset 3 may have had a marker of the first record.
        write(4);
        cluster.with(|state| state.logs[0].append_batch(Plan::marker(5, 7, true)));
        let (output, said) =
            run(&cluster, &directory, "topicfs backup $S b >/dev/null; topicfs cat --committed b/history t");
        assert_eq!(output.lines().count(), 4);
        assert_eq!(said.contains("may have a wrong outcome"), !is_known, "{said}");
    }
}
