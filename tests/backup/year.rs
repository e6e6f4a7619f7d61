//! The law of a backup without a keeper, with one run a day.
//!
//! A run that is called complete has the cluster's records. Each lost file is reported, no young run is removed, and old records leave.
//! Whoever follows the advice of a restore gets the records that an accident took, and those of the kept runs before it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::Session;
use super::earlier_runs::{CONSUME, advice};
use super::law::{append, change, session_of, table, visible};
use super::restore::PROPERTIES;
use super::summaries::assert_same_without_summaries;
use crate::common::kafka::{Broker, Kafka};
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
/// The operator drops the truncated logs after so many days.
const FORGET_DAYS: usize = 10;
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
    /// The truncations since the last `--forget` or lost file, as the runs before them and their partitions.
    truncations: Vec<(u64, usize)>,
    /// The kinds of advice that were followed.
    followed: BTreeSet<String>,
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
            if numbers.below(20) == 0 {
                state.logs[0].lose_disk();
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

    /// Removes any file but a summary, whose loss `summaries.rs` tests. Returns its path if a kept run has needed it.
    fn lose_a_file(&mut self) -> Option<String> {
        let files = self.session.run("cd b; find * -type f ! -name 'summar*' | sort");
        let file = files.lines().nth(self.numbers.below(files.lines().count())).unwrap();
        let problems = self.session.run(&format!("rm b/{file}; topicfs verify b || test $? = 1"));
        problems.contains(file).then(|| file.to_owned())
    }

    fn live_a_day(&mut self) {
        self.day += 1;
        let last_run = self.runs.len() as u64;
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
            5 => {
                let (_, said) = self.take(&format!("at +{hours} topicfs backup $S b --keep 1h --grace 20h"));
                assert!(said.contains("is shorter than"), "{said}");
            }
            6 => self.session.says(2, "topicfs backup $S b/history", "can only be read"),
            _ => {}
        }
        let forget = if self.day.is_multiple_of(FORGET_DAYS) { "--forget t" } else { "" };
        let (status, said) = self.take(&format!("at +{hours} {backup} {forget}"));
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
        if lost.is_some() || !forget.is_empty() {
            self.truncations.clear();
        } else if last_run > 0 {
            self.check_truncated(last_run, &said);
            if self.day.is_multiple_of(7) {
                self.follow_advice(last_run);
            }
        }
    }

    /// The last state of a truncated log outlives its run.
    fn check_truncated(&mut self, last_run: u64, said: &str) {
        let line = said.lines().find(|line| line.contains("truncated or replaced")).unwrap_or_default();
        let truncated = (0..PARTITIONS).filter(|partition| line.contains(&format!("t/{partition}")));
        let truncated = truncated.filter(|partition| !self.runs[&last_run].1[*partition].is_empty());
        self.truncations.extend(truncated.map(|partition| (last_run, partition)));
        for (run, partition) in self.truncations.iter().filter(|_| (self.day + 1).is_multiple_of(FORGET_DAYS))
        {
            assert_eq!(
                self.session.records(&format!("b/run-{run} t/{partition}/log.jsonl")),
                self.runs[run].1[*partition]
            );
        }
    }

    /// Restores the records that the cluster has lost since `last_run`, into a real broker.
    fn follow_advice(&mut self, last_run: u64) {
        let [(_, before), (_, now)] = [last_run, self.runs.len() as u64].map(|run| &self.runs[&run]);
        let taken = only_in(&before[..PARTITIONS - 1], now);
        if taken.is_empty() {
            return;
        }
        let all = advice(&self.session, "b $K");
        let mut first = &all[0];
        // With READ alone, a deletion looks like retention. Its advice comes after that on known accidents.
        if first["run"] != last_run && self.cluster.with(|state| state.configs.is_empty()) {
            first = all.last().unwrap();
        }
        let [kind, command] = ["kind", "command"].map(|name| first[name].as_str().unwrap());
        let topic = command.split([' ', '\'', '=']).find(|word| word.starts_with("t-run-")).unwrap();
        // The history may have holes from earlier days.
        let restored = self
            .session
            .run(&format!("{command} --execute >&2 || test $? = 1; {CONSUME} {topic} -f '%p %T %k %S\\n'"));
        let is_restored = |record: &String| restored.lines().any(|line| line == record);
        assert!(taken.iter().all(is_restored), "{first}: {taken:?}, {restored}");
        for run in self.undamaged_runs_since_truncation(last_run) {
            let expected = only_in(&self.runs[&run].1, &[const { Vec::new() }; PARTITIONS]);
            assert!(expected.iter().all(is_restored), "{first}: run {run} has {expected:?}, but {restored}");
        }
        self.followed.insert(kind.to_owned());
    }

    /// Returns the kept runs up to `last_run` that no truncation lies between, the newest first.
    fn undamaged_runs_since_truncation(&self, last_run: u64) -> Vec<u64> {
        let lines = self.session.run("topicfs backup --list --json b");
        let listed = lines.lines().rev().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let (mut runs, mut next) = (Vec::new(), last_run);
        for run in listed.skip_while(|run| run["run"] != last_run) {
            if run["run"] != next {
                break;
            }
            runs.extend((run["damaged"] == false).then_some(next));
            if run["source_losses"].as_array().unwrap().iter().any(|loss| loss["kind"] == "truncation") {
                break;
            }
            next -= 1;
        }
        runs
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
        if reads_all {
            assert_same_without_summaries(
                &self.session,
                "topicfs cat -o cache=off b/history 't/*/log.jsonl'",
            );
        }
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

/// Describes the records that the `others` lack, as kcat prints them.
fn only_in(logs: &[Vec<ShownRecord>], others: &[Vec<ShownRecord>]) -> Vec<String> {
    let mut lines = Vec::new();
    for (partition, log) in logs.iter().enumerate() {
        for record in log.iter().filter(|record| !others[partition].contains(record)) {
            let key = String::from_utf8_lossy(record.key.as_deref().unwrap());
            let len = record.value.as_ref().map_or(-1, |value| value.len() as i64);
            lines.push(format!("{partition} {} {key} {len}", record.timestamp));
        }
    }
    lines
}

#[test]
#[ignore = "starts many programs"]
fn complete_runs_have_all_records_losses_are_reported_and_space_stays_bounded() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("faketime") && has("strace") && has("kcat")) else {
        return;
    };
    let broker = Broker::with(&mut kafka, &format!("{PROPERTIES}log.cleaner.backoff.ms=3600000\n"));
    broker.start(&mut kafka);
    let cluster = SimulatedCluster::start(PARTITIONS, SEED);
    let session = session_of(&cluster).with("K", format!("kafka://{}", broker.boot));
    let numbers = Numbers::new(SEED);
    let mut year = Year {
        cluster,
        session,
        numbers,
        day: 0,
        runs: BTreeMap::new(),
        good_runs: 0,
        truncations: Vec::new(),
        followed: BTreeSet::new(),
        last_seen: BTreeMap::new(),
    };
    (0..scaled(245)).for_each(|_| year.live_a_day());
    // Now the user may read the configuration, by which each deletion is an accident.
    year.cluster.with(|state| state.configs = vec![("cleanup.policy", "compact".to_owned())]);
    (0..scaled(120)).for_each(|_| year.live_a_day());
    broker.stop(&mut kafka);
    let has_all_kinds =
        ["truncation", "deletion", "older_records"].iter().all(|kind| year.followed.contains(*kind));
    assert!(has_all_kinds || year.day < 365, "{:?}", year.followed);
    assert!(year.good_runs > year.day / 2);
}
