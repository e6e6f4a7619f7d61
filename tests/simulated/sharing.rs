//! Programs that share a mount or a cache don't disturb each other, and a healthy cluster gives them no error.

use std::fs::File;
use std::io::read_to_string;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kafka_protocol::records::Compression;

use super::{PROMISED_AGE, in_transaction, printed_offsets, run_in};
use crate::common::batches::{Plan, encode};
use crate::common::clock::outlast;
use crate::common::growing::Growing;
use crate::common::mounted::{Mounted, delete_cache};
use crate::common::script::{bash, made_by};
use crate::common::shown::{ShownRecord, offsets};
use crate::common::simulated::{Log, SimulatedCluster, record};

fn keyed(offset: i64, key: &str) -> ShownRecord {
    record(0, offset, 0).with_key(key)
}

#[test]
fn an_expired_tail_of_one_program_is_not_given_to_others() {
    let cluster = SimulatedCluster::start(1, 0);
    cluster.fill(0, 0..20, 0);
    let Some(mounted) = Mounted::with(cluster.spec(), "tail_records=3") else { return };
    let mut others = Vec::new();
    for end in [40, 60, 80] {
        for path in ["t/0/tail.jsonl", "t/all/tail.jsonl"] {
            let mut other = File::open(mounted.path(path)).unwrap();
            assert_eq!(offsets(read_to_string(&mut other).unwrap()).last(), Some(&(end - 21)));
            others.push(other);
        }
        cluster.fill(0, end - 20..end, 0);
        cluster.with(|state| state.logs[0].delete_before(end - 10));
        outlast(PROMISED_AGE);
        for path in ["t/0/tail.jsonl", "t/all/tail.jsonl"] {
            assert_eq!(printed_offsets(&mounted, &format!("cat $M/{path}")), Vec::from_iter(end - 3..end));
        }
    }
}

#[test]
fn a_lost_cache_and_a_compaction_fail_no_new_reader() {
    const KEYS: i64 = 200;
    for path in ["0/log", "0/by-offset/0..", "0/tail-999", "0/table", "all/log", "all/table"] {
        let (cluster, cache) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
        cluster.with(|state| {
            // Each batch becomes a run, so the mount can't keep all their files open.
            state.fetch_max_bytes = 1;
            (0..2 * KEYS)
                .for_each(|offset| state.logs[0].append(vec![keyed(offset, &(offset / 2).to_string())]));
        });
        let options = format!("cache=on,cache_dir={},tail_records=3", cache.path().display());
        let Some(mounted) = Mounted::with(cluster.spec(), &options) else { return };
        assert_eq!(printed_offsets(&mounted, "cat $M/t/0/log.jsonl").len() as i64, 2 * KEYS);
        let _other = File::open(mounted.path("t/0/tail.jsonl")).unwrap();
        delete_cache(&cache.path().join("clusters"));
        cluster.with(|state| state.logs[0].compact(|record| record.offset % 2 == 0));
        // Another format is not rendered yet, so it needs the batches.
        let (code, output, said) = run_in(&mounted, &format!("cat $M/t/{path}.tsv"));
        assert_eq!((code, said.as_str()), (0, ""), "{path}: {}", mounted.log());
        let shown = output.lines().map(|line| line.split('\t').next().unwrap().parse::<i64>().unwrap());
        // The mount may still have some replaced records.
        let latest = Vec::from_iter(shown.filter(|offset| offset % 2 == 1));
        assert_eq!(latest, Vec::from_iter((1..2 * KEYS).step_by(2)), "{path}");
    }
}

#[test]
fn cp_takes_files_whose_names_move_with_the_log() {
    let cluster = SimulatedCluster::start(1, 0);
    cluster.with(|state| {
        state.logs[0].append(vec![keyed(0, "k")]);
        state.round_trip = Duration::from_millis(40);
    });
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let is_done = AtomicBool::new(false);
    let paths =
        ["0/by-time/last-9999d.jsonl", "0/table.jsonl", "0/tail-3.jsonl", "0/by-key/k", "all/table.jsonl"];
    let results = std::thread::scope(|scope| {
        scope.spawn(|| {
            for offset in (1..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                cluster.with(|state| state.logs[0].append(vec![keyed(offset, "k")]));
                std::thread::sleep(Duration::from_millis(20));
            }
        });
        let results = paths.map(|path| run_in(&mounted, &format!("cp $M/t/{path} copy; test -s copy")));
        is_done.store(true, Ordering::Relaxed);
        results
    });
    for (path, (code, _, said)) in paths.iter().zip(results) {
        assert_eq!((code, said.as_str()), (0, ""), "{path}");
    }
}

#[test]
fn cp_takes_a_log_whose_start_moves_between_its_stat_and_its_open() {
    let cluster = SimulatedCluster::start(1, 0);
    cluster.fill(0, 0..10, 0);
    // An answer then lasts for a second.
    cluster.with(|state| state.round_trip = Duration::from_millis(160));
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    for (path, start) in [("0/log.jsonl", 3), ("all/log.jsonl", 6)] {
        printed_offsets(&mounted, &format!("cat $M/t/{path}"));
        cluster.with(|state| state.logs[0].delete_before(start));
        outlast(PROMISED_AGE);
        assert_eq!(
            printed_offsets(&mounted, &format!("cp $M/t/{path} copy; cat copy")),
            Vec::from_iter(start..10)
        );
    }
}

/// The mount closes the files of its cache soon after it has opened the last one, also while a reader is on its way to them.
#[test]
fn a_new_reader_keeps_the_runs_that_another_process_deletes() {
    const RECORDS: i64 = 400;
    let (cluster, cache) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    cluster.with(|state| state.fetch_max_bytes = 1);
    cluster.fill(0, 0..RECORDS, 0);
    let options = format!("cache=on,cache_dir={}", cache.path().display());
    let Some(mounted) = Mounted::with(cluster.spec(), &options) else { return };
    assert_eq!(printed_offsets(&mounted, "cat $M/t/0/log.jsonl").len() as i64, RECORDS);
    let reader = File::open(mounted.path("t/0/log.tsv")).unwrap();
    delete_cache(&cache.path().join("clusters"));
    cluster.with(|state| state.logs[0].compact(|record| record.offset % 2 == 0));
    assert_eq!(read_to_string(reader).unwrap().lines().count() as i64, RECORDS);
}

/// Caches a value of `k` and an aborted one. Then the cleaner removes the aborted one and its marker, and the producer commits another key.
fn clean_an_aborted_value(cluster: &SimulatedCluster, cache_log: impl FnOnce()) {
    cluster.with(|state| {
        state.logs[0].append(vec![keyed(0, "k")]);
        state.logs[0].append_batch(in_transaction(keyed(1, "k")));
        state.logs[0].open_from = Some(1);
    });
    cache_log();
    cluster.with(|state| {
        let log = &mut state.logs[0];
        log.append_batch(Plan::marker(2, 7, false));
        log.compact(|record| record.offset == 1);
        log.append_batch(in_transaction(keyed(3, "other")));
        log.append_batch(Plan::marker(4, 7, true));
        log.open_from = None;
    });
    outlast(PROMISED_AGE);
}

#[test]
fn a_table_keeps_the_value_before_a_removed_abort() {
    let cluster = SimulatedCluster::start(1, 0);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let directory = tempfile::tempdir().unwrap();
    let command = |words: &str| {
        let (code, output, said) =
            bash(directory.path(), &format!("topicfs {}", words.replace("SOURCE", &cluster.spec())));
        assert_eq!(code, 0, "{said}");
        offsets(output)
    };
    clean_an_aborted_value(&cluster, || {
        assert_eq!(printed_offsets(&mounted, "cat $M/t/0@uncommitted/log.jsonl"), [0, 1]);
        assert_eq!(command("cat SOURCE t/0@uncommitted/table.jsonl"), [1]);
    });
    for partition in ["0@uncommitted", "0"] {
        assert_eq!(printed_offsets(&mounted, &format!("cat $M/t/{partition}/table.jsonl")), [0, 3]);
        assert_eq!(command(&format!("cat SOURCE t/{partition}/table.jsonl")), [0, 3]);
    }
}

#[test]
fn a_cached_record_is_not_committed_by_the_next_marker_when_its_own_is_gone() {
    let cluster = SimulatedCluster::start(1, 0);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    clean_an_aborted_value(&cluster, || {
        assert_eq!(printed_offsets(&mounted, "cat $M/t/0@uncommitted/log.jsonl"), [0, 1]);
    });
    assert_eq!(printed_offsets(&mounted, "cat $M/t/0@committed/log.jsonl"), [0, 3]);
}

/// Caches a run with an open transaction at offset 1. Then that is committed, and retention moves the log start behind it. The gap at 3
/// shows that the topic is compacted, so the marker at 4 might be that of a later transaction.
///
/// The gap must come first. A mount that follows the partition takes the batches before a gap at once, and rightly believes a marker among them.
fn delete_a_cached_transaction(cluster: &SimulatedCluster, start: i64, cache_log: impl FnOnce()) {
    cluster.with(|state| {
        state.logs[0].append(vec![keyed(0, "a")]);
        state.logs[0].append_batch(in_transaction(keyed(1, "b")));
        state.logs[0].append(vec![keyed(2, "c")]);
        state.logs[0].open_from = Some(1);
    });
    cache_log();
    cluster.with(|state| {
        let log = &mut state.logs[0];
        log.append_batch(Plan::marker(4, 7, true));
        log.append(vec![keyed(5, "d")]);
        log.open_from = None;
        log.delete_before(start);
    });
    outlast(PROMISED_AGE);
}

#[test]
fn an_open_file_does_not_take_a_deleted_transaction_for_aborted() {
    // With the log start at 2, new readers still need the run that has the transaction.
    for (start, kept) in [(2, &[2, 5][..]), (3, &[5])] {
        for path in ["t/0@committed/log.jsonl", "t/0@committed/tail.jsonl", "t/all@committed/tail.jsonl"] {
            let cluster = SimulatedCluster::start(1, 0);
            let Some(mounted) = Mounted::new(cluster.spec()) else { return };
            let mut reader = None;
            delete_a_cached_transaction(&cluster, start, || {
                assert_eq!(printed_offsets(&mounted, "cat $M/t/0@uncommitted/log.jsonl"), [0, 1, 2]);
                let reader = reader.insert(File::open(mounted.path(path)).unwrap());
                assert_eq!(offsets(read_to_string(reader).unwrap()), [0]);
            });
            assert_eq!(printed_offsets(&mounted, &format!("cat $M/{path}")), kept, "{path}");
            match read_to_string(reader.unwrap()) {
                Ok(later) => assert_eq!(offsets(later), [1, 2, 5], "{path}, {start}"),
                Err(error) => assert_eq!(error.raw_os_error(), Some(libc::ESTALE)),
            }
        }
    }
}

#[test]
fn a_deleted_transaction_in_the_cache_fails_no_new_reader() {
    let cluster = SimulatedCluster::start(1, 0);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let mut other = None;
    delete_a_cached_transaction(&cluster, 2, || {
        assert_eq!(printed_offsets(&mounted, "cat $M/t/0@uncommitted/log.jsonl"), [0, 1, 2]);
        let other = other.insert(File::open(mounted.path("t/0@committed/tail.jsonl")).unwrap());
        assert_eq!(offsets(read_to_string(other).unwrap()), [0]);
    });
    let names =
        ["tail", "log", "table", "tail-9", "head-9", "by-offset/0..", "by-offset/0..6", "by-time/1970.."];
    for name in names {
        assert_eq!(
            printed_offsets(&mounted, &format!("cat $M/t/0@committed/{name}.jsonl")),
            [2, 5],
            "{name}"
        );
    }
    assert_eq!(printed_offsets(&mounted, "cat $M/t/all@committed/log.jsonl"), [2, 5]);
    assert_eq!(printed_offsets(&mounted, "sed 2q $M/t/0@committed/by-offset/0../follow.jsonl"), [2, 5]);
    assert!(mounted.log().contains("was deleted before its marker was read"), "{}", mounted.log());

    for words in ["cat", "cat --from 0", "cat --from 1970-01-01", "tail", "head"] {
        let (cluster, directory) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
        let run = |words: &str| {
            let script = format!("topicfs {words} --format jsonl {} t", cluster.spec());
            let (code, output, said) = bash(directory.path(), &script);
            assert_eq!(code, 0, "{words}: {said}");
            offsets(output)
        };
        delete_a_cached_transaction(&cluster, 2, || {
            assert_eq!(run("cat -o isolation=read_uncommitted"), [0, 1, 2]);
        });
        assert_eq!(run(&format!("{words} --committed")), [2, 5], "{words}");
    }
}

#[test]
fn a_lost_marker_is_not_forgotten_when_another_leader_shows_an_earlier_gap() {
    let cluster = SimulatedCluster::start(1, 0);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    cluster.with(|state| {
        state.fetch_max_bytes = 1;
        state.logs[0].append(vec![keyed(1, "early")]);
        state.logs[0].append_batch(in_transaction(keyed(2, "aborted")));
        state.logs[0].open_from = Some(2);
    });
    let mut other = File::open(mounted.path("t/0@uncommitted/by-offset/2...jsonl")).unwrap();
    assert_eq!(offsets(read_to_string(&mut other).unwrap()), [2]);
    cluster.with(|state| {
        let log = &mut state.logs[0];
        log.append_batch(Plan::marker(3, 7, false));
        log.compact(|record| record.offset == 2);
        log.append_batch(in_transaction(keyed(4, "committed")));
        log.append_batch(Plan::marker(5, 7, true));
        log.open_from = None;
    });
    outlast(PROMISED_AGE);
    assert_eq!(printed_offsets(&mounted, "cat $M/t/0@uncommitted/by-offset/3...jsonl"), [4]);
    cluster.with(|state| state.logs[0].elect(1));
    outlast(PROMISED_AGE);
    assert_eq!(printed_offsets(&mounted, "cat $M/t/0@uncommitted/log.jsonl"), [1, 2, 4]);
    assert_eq!(printed_offsets(&mounted, "cat $M/t/0@committed/log.jsonl"), [1, 4]);
}

/// The mount learns that the value is there, and later that the key's next record is gone. That one was committed, and was deleted in its turn.
#[test]
fn a_value_does_not_return_when_the_record_after_it_is_gone() {
    for reader in ["cat $M/t/0/table.jsonl", "! cat $M/t/0/by-key/k 2>/dev/null && cat $M/t/0/table.jsonl"] {
        let cluster = SimulatedCluster::start(1, 0);
        let Some(mounted) = Mounted::new(cluster.spec()) else { return };
        cluster.with(|state| {
            state.fetch_max_bytes = 1;
            state.logs[0].append(vec![keyed(0, "k"), keyed(1, "neighbour")]);
            state.logs[0].append_batch(in_transaction(keyed(2, "k")));
            state.logs[0].append_batch(Plan::marker(3, 7, true));
        });
        assert_eq!(printed_offsets(&mounted, "cat $M/t/0/log.jsonl"), [0, 1, 2]);
        // The gap puts the cached records in doubt, so the mount asks for the first batch again.
        cluster.with(|state| state.logs[0].append(vec![keyed(5, "last")]));
        outlast(PROMISED_AGE);
        assert_eq!(printed_offsets(&mounted, "cat $M/t/0/by-key/neighbour.jsonl"), [1]);
        cluster.with(|state| state.logs[0].compact(|record| [0, 2].contains(&record.offset)));
        assert_eq!(printed_offsets(&mounted, reader), [1, 5], "{reader}");
    }
}

/// Retention deletes all segments of a directory, of which an open `tail` keeps the first.
#[test]
fn an_open_tail_shows_no_aborted_record_after_retention() {
    for is_idle in [true, false] {
        let mut log = Growing::new();
        let write = |log: &Growing, plan: Plan| log.write(&encode(&plan)[0].bytes);
        let plain = |offset| Plan::of(vec![keyed(offset, "k")], Compression::None);
        for plan in [plain(0), in_transaction(keyed(1, "k")), Plan::marker(2, 7, false), plain(3)] {
            write(&log, plan);
        }
        let Some(mounted) = Mounted::new(log.data()) else { return };
        let path = mounted.path("t/0@committed/tail.jsonl");
        let mut tail = File::open(&path).unwrap();
        let before = read_to_string(&mut tail).unwrap();
        assert_eq!(offsets(&before), [0, 3]);
        let (paused, next) = (mounted.pause(), if is_idle { 4 } else { 5 });
        (4..next).for_each(|offset| write(&log, plain(offset)));
        log.truncate(std::fs::metadata(log.segment(0)).unwrap().len(), next);
        log.roll();
        write(&log, plain(next));
        std::fs::remove_file(log.segment(0)).unwrap();
        drop(paused);
        let newest = printed_offsets(&mounted, "cat $M/t/0@committed/tail.jsonl");
        let later = Vec::from_iter(4..=next);
        assert_eq!(newest, [&[0, 3], &later[..]].concat());
        assert_eq!(offsets(read_to_string(&mut tail).unwrap()), later);
    }
}

#[test]
fn the_command_tail_searches_again_when_retention_meets_one_of_its_fetches() {
    for path in ["t/0/log.jsonl", "t/0@committed/log.jsonl", "t/0/tail.jsonl", "t/all/log.jsonl"] {
        for batches in 0..10 {
            let (cluster, directory) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
            cluster.fill(0, 0..10, 0);
            cluster.with(|state| {
                state.fetch_max_bytes = 1;
                let bytes = 1 + state.logs[0].size() / 10 * batches;
                state.change = Some((bytes, Box::new(|logs: &mut [Log]| logs[0].delete_before(8))));
            });
            let script = format!("topicfs tail -n 5 {} {path}", cluster.spec());
            let (code, output, said) = bash(directory.path(), &script);
            let shown = offsets(output);
            assert!(
                code == 0 && (shown == [8, 9] || shown == [5, 6, 7, 8, 9]),
                "{path}, {batches}: {shown:?} {said}"
            );
        }
    }
}

#[test]
fn the_command_tail_outlasts_retention_that_comes_again_and_again() {
    for path in
        ["t/0/tail.jsonl", "t/0@committed/tail.jsonl", "t/all/tail.jsonl", "t/all@committed/tail.jsonl"]
    {
        for fetches in [1, 4, 8, 12, 19] {
            let (cluster, directory) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
            cluster.fill(0, 0..40, 0);
            cluster.with(|state| state.expiring_fetches = fetches);
            let script = format!("topicfs tail -n 3 -o tail_records=50 {} {path}", cluster.spec());
            let (code, output, said) = bash(directory.path(), &script);
            assert_eq!((code, offsets(output)), (0, vec![37, 38, 39]), "{path}, {fetches}: {said}");
        }
    }
}

/// The mount keeps neither the outcomes nor the maps of so many runs, and has to find the same ones again.
#[test]
fn a_committed_log_keeps_its_bytes_when_the_cleaner_removes_committed_records() {
    const TRANSACTIONS: i64 = 100;
    let cluster = SimulatedCluster::start(1, 0);
    cluster.with(|state| {
        state.fetch_max_bytes = 1;
        for offset in (1..=TRANSACTIONS).map(|number| number * 3) {
            state.logs[0].append_batch(in_transaction(keyed(offset, "k")));
            state.logs[0].append_batch(Plan::marker(offset + 1, 7, true));
        }
    });
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let _other = File::open(mounted.path("t/0@committed/log.jsonl")).unwrap();
    assert_eq!(printed_offsets(&mounted, "cat $M/t/0@committed/log.jsonl").len() as i64, TRANSACTIONS);
    cluster.with(|state| state.logs[0].compact(|record| record.offset < TRANSACTIONS * 3));
    let again = printed_offsets(&mounted, "dd status=none iflag=direct bs=64k if=$M/t/0@committed/log.jsonl");
    assert_eq!(again.last(), Some(&(TRANSACTIONS * 3)));
}

/// A command looks up all matches of a pattern first. The first file fills the pipe, so the cleaner comes before the second one is opened.
#[test]
fn cat_reads_a_file_whose_partition_is_cleaned_after_the_look_up() {
    let directory = made_by(
        r"mkdir data
          seq 40000 | sed 's/.*/k&\t&/' | topicfs append --create --input tsv data a
          seq 40000 | sed 's/.*/k\t&/' | topicfs append --create --input tsv -o segment.bytes=65536 data b",
    );
    let script = "topicfs cat data '*/0/by-offset/last-20000...jsonl' | {
            read -r first
            topicfs clean -o cleanup.policy=compact -o min.cleanable.dirty.ratio=0 data b >/dev/null
            tail -n 1
        }
        exit ${PIPESTATUS[0]}";
    let (code, output, said) = bash(directory.path(), script);
    assert_eq!((code, offsets(output)), (0, vec![39999]), "{said}");
}
