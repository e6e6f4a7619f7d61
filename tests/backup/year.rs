//! The law of a backup without a keeper, with one run a day.
//!
//! A run that is called complete has the cluster's records. Each lost file is reported, no young run is removed, and old records leave.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::Session;
use super::law::{append, change, session_of, table, visible};
use crate::common::model::Numbers;
use crate::common::mounted::has;
use crate::common::process::Run;
use crate::common::shown::{self, ShownRecord};
use crate::common::simulated::SimulatedCluster;
use crate::common::size::scaled;

/// The last one is compacted, and has no retention.
const PARTITIONS: usize = 3;
const SEED: u64 = 1;
const KEEP_DAYS: usize = 4;
const FLAGS: &str = "--keep 100h --grace 20h";
/// A record that has left the cluster is in no file after so many undisturbed, complete runs.
const RUNS_UNTIL_GONE: usize = 2 * (KEEP_DAYS + 1) + 2;

struct Year {
    cluster: SimulatedCluster,
    session: Session,
    numbers: Numbers,
    day: usize,
    /// The day of each committed run, and the cluster's records then.
    runs: BTreeMap<u64, (usize, Vec<Vec<ShownRecord>>)>,
    good_runs: usize,
    /// For each value, the number of good runs when the cluster last stored it.
    last_seen: BTreeMap<Vec<u8>, usize>,
}

impl Year {
    fn change_cluster(&mut self) {
        let numbers = &mut self.numbers;
        self.cluster.with(|state| {
            for _ in 0..numbers.below(10) {
                change(&mut state.logs[numbers.below(PARTITIONS - 1)], false, numbers);
            }
            // The cleaner usually stays behind the runs.
            let log = &mut state.logs[PARTITIONS - 1];
            (0..usize::from(numbers.below(20) == 0) * 5).for_each(|_| append(log, numbers));
            let cleaned: Vec<_> = log.records().cloned().collect();
            log.compact(|record| !table(&cleaned).contains(&record));
            append(log, numbers);
        });
    }

    /// Runs a command that may commit a run.
    fn take(&mut self, script: &str) -> (i32, String) {
        let (status, _, said) = self.session.command(script).outcome();
        let number = self.runs.len() as u64 + 1;
        if self.session.path(&format!("b/runs/{number:08}.json")).exists() {
            self.runs.insert(
                number,
                (self.day, self.cluster.with(|state| state.logs.iter().map(visible).collect())),
            );
        }
        (status, said)
    }

    /// Removes any file. Returns its path if a kept run has needed it.
    fn lose_a_file(&mut self) -> Option<String> {
        let files = self.session.run("cd b; find * -type f | sort");
        let file = files.lines().nth(self.numbers.below(files.lines().count())).unwrap();
        let problems = self.session.run(&format!("rm b/{file}; topicfs verify b || test $? = 1"));
        problems.contains(file).then(|| file.to_owned())
    }

    fn live_a_day(&mut self) {
        self.day += 1;
        self.change_cluster();
        let hours = 24 * self.day as i64;
        let backup = format!("topicfs backup -o segment.bytes=300 $S b {FLAGS}");
        let mishap = if self.day > 1 { self.numbers.below(12) } else { usize::MAX };
        let mut lost = None;
        match mishap {
            0 | 1 => lost = self.lose_a_file(),
            2 => {
                let call = ["renameat2", "?unlink,unlinkat", "fsync"][self.numbers.below(3)];
                let when = 1 + self.numbers.below(4);
                self.take(&format!(
                    "at +{hours} strace -f -o trace -e inject={call}:signal=KILL:when={when} {backup}"
                ));
            }
            3 => {
                let error = [9000, 70, -70, -9000][self.numbers.below(4)];
                self.take(&format!("at {:+} {backup}", hours + error));
            }
            4 => _ = self.session.run(&format!("at +{hours} topicfs backup --prune --execute b {FLAGS}")),
            _ => {}
        }
        let (status, said) = self.take(&format!("at +{hours} {backup}"));
        println!("day {}, mishap {mishap}, {lost:?}, run {}: {said}", self.day, self.runs.len());
        let is_loss =
            |line: &str| line.contains("before they were saved") || line.contains("source no longer has");
        assert!(
            status <= 1
                && said
                    .lines()
                    .filter(|line| line.contains("not saved:") && !line.contains("DESCRIBE"))
                    .all(is_loss)
        );
        assert!(lost.as_ref().is_none_or(|file| said.contains(file)));
        self.good_runs += usize::from(status == 0 && mishap != 3);
        self.check_runs(lost.is_some() || self.day.is_multiple_of(KEEP_DAYS));
        self.check_space();
    }

    fn check_runs(&self, reads_all: bool) {
        let lines = self.session.run("topicfs backup --list --json b");
        let listed: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        let kept: BTreeSet<_> = listed.iter().map(|run| run["run"].as_u64().unwrap()).collect();
        assert!(
            self.runs.iter().all(|(run, (day, _))| day + KEEP_DAYS < self.day || kept.contains(run)),
            "{kept:?}"
        );
        assert!(kept.len() <= 4 * KEEP_DAYS, "{kept:?}");
        let newest = listed.last().unwrap();
        let ahead_ms = newest["time_ms"].as_i64().unwrap() - jiff::Timestamp::now().as_millisecond();
        assert_eq!((ahead_ms + 3_600_000) / 86_400_000, self.day as i64);
        for run in listed.iter().filter(|run| run["damaged"] == false && (reads_all || *run == newest)) {
            let number = run["run"].as_u64().unwrap();
            for (partition, expected) in self.runs[&number].1.iter().enumerate() {
                let mut got = self.session.records(&format!("b/run-{number} t/{partition}/log.jsonl"));
                assert_eq!(table(&got), table(expected), "run {number}, partition {partition}");
                got.retain(|record| partition < PARTITIONS - 1 || expected.contains(record));
                assert_eq!(got, *expected, "run {number}, partition {partition}");
            }
        }
        (0..PARTITIONS).filter(|_| reads_all).for_each(|partition| self.check_history(partition, &listed));
    }

    /// The history has each record of a whole run, unless it names a truncation after that run.
    fn check_history(&self, partition: usize, listed: &[Value]) {
        let (_, output, said) = self
            .session
            .command(&format!("topicfs cat -o cache=off b/history t/{partition}/log.jsonl"))
            .outcome();
        let got = shown::records(output.as_bytes());
        assert!(got.is_sorted_by(|one, next| one.offset < next.offset), "{said}");
        let is_cut = |run: &Value| {
            said.contains(&format!("partition {partition} may have been truncated after run {}.", run["run"]))
        };
        for run in listed.iter().rev().take_while(|run| !is_cut(run)).filter(|run| run["damaged"] == false) {
            let (_, logs) = &self.runs[&run["run"].as_u64().unwrap()];
            assert!(logs[partition].iter().all(|record| got.contains(record)), "{partition}, {run}: {said}");
        }
    }

    /// A segment stays as long as one of its records does, so only the compacted partition is held to single values.
    fn check_space(&mut self) {
        let (values, batches) = self.cluster.with(|state| {
            let values: Vec<_> =
                state.logs[PARTITIONS - 1].records().filter_map(|record| record.value.clone()).collect();
            (values, state.logs.iter().map(|log| log.batch_ends().len()).sum::<usize>())
        });
        self.last_seen.extend(values.into_iter().map(|value| (value, self.good_runs)));
        let files = self.session.run("find b -type f");
        assert!(files.lines().count() < batches + 25 * RUNS_UNTIL_GONE, "{files}");
        let bytes: Vec<u8> =
            files.lines().flat_map(|file| std::fs::read(self.session.path(file)).unwrap()).collect();
        self.last_seen.retain(|value, seen| {
            let is_due = *seen + RUNS_UNTIL_GONE < self.good_runs;
            assert!(!is_due || memchr::memmem::find(&bytes, value).is_none(), "an erased value stays");
            !is_due
        });
    }
}

#[test]
#[ignore = "starts many programs"]
fn complete_runs_have_all_records_losses_are_reported_and_space_stays_bounded() {
    if !has("faketime") || !has("strace") {
        return;
    }
    let cluster = SimulatedCluster::start(PARTITIONS, SEED);
    let session = session_of(&cluster);
    let numbers = Numbers::new(SEED);
    let mut year = Year {
        cluster,
        session,
        numbers,
        day: 0,
        runs: BTreeMap::new(),
        good_runs: 0,
        last_seen: BTreeMap::new(),
    };
    (0..scaled(365)).for_each(|_| year.live_a_day());
    assert!(year.good_runs > year.day / 2);
}
