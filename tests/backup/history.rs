//! `BACKUP/history` has each record of the kept runs once, and its readers are told of all that it lacks.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::symlink;

use kafka_protocol::records::Compression;

use super::Session;
use super::format::first_version;
use super::law::{append, change, session_of, table, visible};
use super::runs::{DELETE, listed};
use crate::common::batches::Plan;
use crate::common::model::Numbers;
use crate::common::mounted::Mounted;
use crate::common::process::Run;
use crate::common::shown::{self, ShownRecord};
use crate::common::simulated::{FIRST_TIME, Log, SimulatedCluster};
use crate::common::size::{scaled, some_of};

const PLAIN: usize = 0;
const COMPACTED: usize = 1;
const READ_SPLITS: &str =
    r#"while read -r split; do topicfs cat --format jsonl --split "$split" $B/history; done"#;

/// Deletes some of the records below `limit`.
fn expire(log: &mut Log, limit: i64, numbers: &mut Numbers) {
    let count = usize::try_from(limit - log.start).unwrap_or(0);
    log.delete_before(log.start + [0, count, numbers.below(count + 1)][numbers.below(3)] as i64);
}

fn take_run(session: &Session, numbers: &mut Numbers) -> i32 {
    let anew = if numbers.below(4) == 0 { "--anew" } else { "" };
    let bytes = [300, 100_000][numbers.below(2)];
    let (status, _, said) =
        session.command(&format!("topicfs backup -o segment.bytes={bytes} $S $B {anew}")).outcome();
    assert!(status == 0 || said.contains("before they were saved"), "{said}");
    status
}

fn check_records(seed: u64) {
    let cluster = SimulatedCluster::start(2, seed);
    let session = session_of(&cluster);
    let mut numbers = Numbers::new(seed);
    let cuts_anew = seed % 4 == 3;
    let mut seen = [BTreeMap::new(), BTreeMap::new()];
    for _ in 0..10 {
        cluster.with(|state| {
            state.cuts_anew = cuts_anew;
            for log in &mut state.logs {
                expire(log, log.end, &mut numbers);
                (0..numbers.below(5)).for_each(|_| append(log, &mut numbers));
                log.elect(numbers.below(3));
            }
            let log = &mut state.logs[COMPACTED];
            let below = log.end - numbers.below(20) as i64;
            let cleaned: Vec<_> = log.records().filter(|record| record.offset < below).cloned().collect();
            log.compact(|record| !cuts_anew && record.offset < below && !table(&cleaned).contains(&record));
            append(log, &mut numbers);
            for (log, seen) in state.logs.iter().zip(&mut seen) {
                seen.extend(visible(log).into_iter().map(|record| (record.offset, record)));
            }
        });
        assert_eq!(take_run(&session, &mut numbers), 0, "seed {seed}");
    }
    for partition in [PLAIN, COMPACTED] {
        let expected: Vec<_> = seen[partition].values().cloned().collect();
        assert_eq!(session.records(&format!("b/history t/{partition}/log.jsonl")), expected, "seed {seed}");
        let pieces = session.run(&format!(
            "topicfs splits --size 1000 b/history t/{partition} | {READ_SPLITS} # seed {seed}"
        ));
        assert_eq!(shown::offsets(pieces), Vec::from_iter(seen[partition].keys().copied()), "seed {seed}");
    }
    session.says(0, &format!("topicfs verify b/history # seed {seed}"), " 0 problems");
}

#[test]
fn it_has_each_record_that_a_run_has_seen() {
    (0..scaled(40)).for_each(check_records);
}

/// The transactions of three producers in one log.
#[derive(Default)]
struct Producers {
    open: [Vec<i64>; 3],
    committed: BTreeSet<i64>,
}

impl Producers {
    fn step(&mut self, log: &mut Log, numbers: &mut Numbers) {
        let producer = numbers.below(self.open.len());
        if numbers.below(2) == 0 && !self.open[producer].is_empty() {
            return self.end(log, producer, numbers);
        }
        self.open[producer].push(log.end);
        let plain = Plan::of(vec![ShownRecord::new(log.end, FIRST_TIME, "v")], Compression::None);
        log.append_batch(Plan { producer: producer as i64, is_transactional: true, ..plain });
    }

    fn end(&mut self, log: &mut Log, producer: usize, numbers: &mut Numbers) {
        let commits = numbers.below(2) == 0;
        log.append_batch(Plan::marker(log.end, producer as i64, commits));
        self.committed.extend(self.open[producer].drain(..).filter(|_| commits));
    }
}

fn check_transactions(seed: u64) {
    let cluster = SimulatedCluster::start(1, seed);
    let session = session_of(&cluster);
    let mut numbers = Numbers::new(seed);
    let mut producers = Producers::default();
    let mut has_gap = false;
    for run in 0..10 {
        cluster.with(|state| {
            let log = &mut state.logs[0];
            let saved_end = log.end;
            (0..numbers.below(12)).for_each(|_| producers.step(log, &mut numbers));
            expire(log, if seed % 3 == 2 && run > 0 { log.end } else { saved_end }, &mut numbers);
            (0..3).filter(|_| run == 9).for_each(|producer| producers.end(log, producer, &mut numbers));
        });
        has_gap |= take_run(&session, &mut numbers) != 0;
    }
    let (_, output, said) = session.command("topicfs cat --committed --format jsonl b/history t").outcome();
    let got = BTreeSet::from_iter(shown::offsets(output));
    assert!(got.is_subset(&producers.committed), "seed {seed}: {got:?}");
    assert!(
        if has_gap {
            said.contains("no kept run has")
        } else {
            got == producers.committed && said.is_empty()
        },
        "seed {seed}: {said}"
    );
}

#[test]
fn a_transaction_keeps_its_outcome_from_one_log_to_the_next() {
    (0..scaled(40)).for_each(check_transactions);
}

/// Many runs have summaries, and `--keep` removes the first ones.
#[test]
fn the_history_up_to_a_run_is_what_the_history_was_then() {
    const PRINT: &str = "topicfs cat -o cache=off,on_damage=skip $view 't/*/log.jsonl' 2> /dev/null";
    for seed in 0..scaled(3) {
        let cluster = SimulatedCluster::start(2, seed);
        let (session, mut numbers) = (session_of(&cluster), Numbers::new(seed));
        let (first_kept, last) = (1 + numbers.below(20), 40);
        for run in 1..=last {
            cluster.with(|state| {
                (0..4).for_each(|_| change(&mut state.logs[numbers.below(2)], false, &mut numbers));
            });
            take_run(&session, &mut numbers);
            session.run(&format!("test {run} -lt {first_kept} || cp -al b then-{run}"));
        }
        session.run(&format!("for backup in b then-*; do touch $backup/runs/pruned.1.{first_kept}; done"));
        let times = listed(&session, "time");
        for (run, time) in (first_kept..=last).zip(times) {
            let views = [
                format!("then-{run}/history"),
                format!("b/history-to-{run}"),
                format!("-o as_of={} b/history", time.as_str().unwrap()),
            ];
            let [then, by_run, by_time] = views.map(|view| session.run(&format!("view='{view}'; {PRINT}")));
            assert!(by_run == then && by_time == then, "seed {seed}, run {run}");
        }
        session.says(2, "topicfs grep . b/history-to-41", "no such run");
        session.says(2, "topicfs grep -o as_of=2099-01-01 . b/history-to-40", "both as_of and the path");
    }
}

#[test]
fn readers_of_one_run_are_led_to_it() {
    let session = Session::new();
    session.run("add t 1 5; add u 1 1; topicfs backup d b; add t 6 9; expire 5; topicfs backup d b");
    session.says(0, "topicfs grep 7 b t", "Use the SOURCE b/history to read all runs");
    session.says(1, "topicfs grep 2 b t", "Use the SOURCE b/history to read all runs");
    for words in [
        "--from 2020-01-01 b t",
        "--to 3 b t",
        "--where '.offset > 6' b t",
        "b t/0/by-time/$(date +%Y).txt",
        "b t/all/by-time/last-1d.txt",
    ] {
        session.says(0, &format!("topicfs cat {words}"), "b/history");
    }
    for words in ["--from 2 b t", "b t/0/by-offset/2..7.txt", "b t/0/by-offset/2"] {
        session.says(1, &format!("topicfs cat {words}"), "b/history");
    }
    for words in [
        "cat b t",
        "cat --from 5 b t",
        "grep --from 5 7 b t",
        "grep -q 7 b t",
        "grep 7 b u",
        "grep x b/history",
        "cat --from 0 b/history t",
    ] {
        assert_eq!(session.command(&format!("topicfs {words}")).outcome().2, "", "{words}");
    }
    session.run("topicfs grep 2 b/history t; tar -cf b.tar b; holds 1 9 b.tar/b/history t; topicfs backup b/history c; holds 1 9 c t");
    let Some(mounted) = Mounted::new(session.path("b/history")) else { return };
    symlink(mounted.point(), session.path("k")).unwrap();
    session.run("seq 9 | cmp - k/t/0/log; test $(cat k/t/0/by-offset/2) = 3");
}

#[test]
fn cut_records_and_earlier_topics_stay_in_their_own_runs() {
    let session = Session::new();
    session.run("add t 1 2; add t 3 4; add t 91 95; add u 1 1; topicfs backup d b");
    session.run("topicfs truncate --discard --yes d t/0 --to 4; add t 5 12; expire 2; topicfs backup d b");
    session.says(0, "holds 1 12 b/history t", "from offset 2 on are in b/run-1");
    session.run(&format!(
        "{DELETE}; topicfs backup d b; holds 1 12 b/history t; add t 21 22; topicfs backup d b"
    ));
    session.says(0, "holds 21 22 b/history t", "only in its own runs, up to b/run-2");
    session.run("holds 1 12 b/history-to-2 t");
}

fn check_lost_segment(session: &Session, remove: &str) {
    session.run("for n in 1 2 3; do add t ${n}0 ${n}9; topicfs backup d $B; done; expire 5");
    session.run(&format!("{remove}/data/00000002/t-0; topicfs backup d $B; holds 10 39 $B/history t"));
    let pieces = session.run(&format!("topicfs splits $B/history t | {READ_SPLITS}"));
    assert_eq!(shown::offsets(pieces), Vec::from_iter(0..30));
    session.says(
        1,
        &format!("{remove}/data/00000004/t-0; add t 40 40; expire 30; topicfs backup d $B"),
        "the offsets 5..30",
    );
    session.says(2, "topicfs grep x $B/history t", "this file of the backup is missing");
    session.says(1, "topicfs cat -o cache=off $B/history t > values", "this file of the backup is missing");
    session.run("cmp values <(seq 10 19; seq 30 40)");
}

#[test]
fn a_later_run_fills_the_hole_of_a_lost_segment() {
    check_lost_segment(&Session::new(), "rm -r b");
}

#[test]
fn any_changed_byte_is_taken_from_a_run_that_has_its_batch() {
    let session = Session::new();
    session.run("for n in 1 2 3; do add t ${n}0 ${n}9; done; topicfs backup d b; expire 10; add t 40 49");
    session.run("for n in 1 2; do topicfs backup --anew -o segment.bytes=200 d b; done; truncate -s 9 $(ls b/data/*2/t-0/* | sed -n 1p)");
    let path = session.path(session.run("ls b/data/*1/t-0/*").trim());
    let valid = std::fs::read(&path).unwrap();
    let second = 12 + u32::from_be_bytes(valid[8..12].try_into().unwrap()) as usize;
    let change = |position: usize| {
        let mut bytes = valid.clone();
        bytes[position] ^= 1;
        std::fs::write(&path, bytes).unwrap();
    };
    for position in some_of((second..second + 21).chain((second + 21..valid.len()).step_by(17))) {
        change(position);
        session.says(0, &format!("holds 10 49 b/history t # {position}"), "so its copy in run");
    }
    change(second - 1);
    session.says(2, "topicfs grep x b/history t", "Some of its records may be in b/run-2");
}

#[test]
#[ignore = "needs an S3 server"]
fn a_bucket_has_a_history_too() {
    let Some(session) = Session::with_bucket() else { return };
    check_lost_segment(&session, "rclone delete store:logs/b");
    let corrupt = "add u 1 9; topicfs backup d c u; topicfs backup --anew d c u; printf X | dd of=$(ls c/data/*1/u-0/*) bs=1 seek=80 conv=notrunc";
    session.says(
        0,
        &format!("{corrupt}; rclone copy c store:logs/c; holds 1 9 s3://logs/c/history u"),
        "its copy in run 2",
    );
}

#[test]
fn a_backup_of_the_first_version_has_one() {
    first_version().run("topicfs diff b b/history orders; topicfs backup --anew $S/groups/data b; topicfs diff b b/history orders");
}

#[test]
fn a_search_without_a_hit_names_it_while_a_run_has_a_forgotten_topic() {
    let session = Session::new();
    session
        .run("add t 1 1; topicfs backup d b; add u 7 7; topicfs backup d b; topicfs backup d b t --forget u");
    session.says(1, "topicfs grep 7 b", "b/history");
    session.run("topicfs grep 7 b/history");
}

#[test]
fn readers_are_told_if_retention_may_have_hidden_a_truncation() {
    for has_new_leader in [false, true] {
        let cluster = SimulatedCluster::start(1, 0);
        let session = session_of(&cluster);
        cluster.fill(0, 0..9, 0);
        session.run("topicfs backup $S b");
        cluster.with(|state| {
            if has_new_leader {
                state.logs[0].elect(1);
            }
            state.logs[0].delete_before(9);
        });
        let said = session.run("topicfs backup $S b; topicfs cat b/history t 2>&1");
        assert_eq!(
            said.contains("before offset 9 that an unclean leader election"),
            has_new_leader,
            "{said}"
        );
    }
}
