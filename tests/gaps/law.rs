//! The law of all readers: the model's records, or a named gap wherever the remaining files prove one, and no false alarm.

use std::collections::BTreeSet;
use std::path::Path;

use super::disks;
use super::history::{COMMITS, History, LOGS, Log, committed_position};
use super::readers::{Answer, ON_DAMAGE, READERS, Source};
use crate::common::kafka::{Broker, Kafka};
use crate::common::mounted::{has, topicfs};
use crate::common::process::{Run, lossy};
use crate::common::salvaged::scratch;
use crate::common::size::scaled;
use crate::common::store::Store;

type Check = fn(&Case, &Source<'_>);

/// The commands whose answers are not records, and their checks.
const REPORTS: [(&str, Check); 2] = [("groups", Case::check_groups), ("topics", Case::check_topics)];
/// The commands that judge one directory. Each script ends with 1 if its command names a loss.
const JUDGES: [(&str, &str); 3] = [
    ("verify", "topicfs verify -o $O $S > report; ! grep -wE 'hole|lost-end' report"),
    ("diff", "topicfs diff -o $O whole $S"),
    (
        "salvage",
        "topicfs salvage --dry-run --option $O $S --out out > report; ! grep -E 'are missing|are lost|log begins' report",
    ),
];
/// The reader that needs a broker.
const RESTORE: &str = "restore";
/// The commands that describe single files, change a source, or need none.
const NO_READERS: &str = "ls index manifest dump append recover clean reindex truncate umount demo cache config completions man help";
/// Each message about a fault has one of these.
const FAULTS: [&str; 3] = ["are missing after it", " says that ", "may hide newer commits"];
/// These say what other copies have, which is no alarm.
const NOTES: [&str; 2] = ["this replica has diverged from", "this replica has the older offsets"];

#[derive(Clone, Copy)]
enum Medium<'a> {
    Directories,
    Tar,
    Bucket(&'a Store),
    /// Directories that are restored into the broker with this address.
    Restored(&'a str),
}

struct Case {
    seed: u64,
    history: History,
    /// The brokers and logs whose files prove a loss.
    proven: BTreeSet<(usize, usize)>,
    /// The values that any broker has ever shown to a consumer with `read_committed`.
    committed: BTreeSet<String>,
    has_lost: bool,
}

#[test]
fn each_command_is_held_to_the_law_or_reads_no_topic() {
    let help = topicfs().arg("--help").succeed();
    let lines = help.lines().take_while(|line| *line != "Options:");
    let commands: BTreeSet<_> = lines.filter_map(|line| line.strip_prefix("  ")?.split(' ').next()).collect();
    let checked = READERS
        .map(|(name, _)| name)
        .into_iter()
        .chain(REPORTS.map(|(name, _)| name))
        .chain(JUDGES.map(|(name, _)| name))
        .chain([RESTORE]);
    let known: BTreeSet<_> = checked.chain(NO_READERS.split(' ')).collect();
    assert!(commands.contains("grep") && commands.is_subset(&known), "{:?}", commands.difference(&known));
}

#[test]
#[ignore = "starts many programs"]
fn directories_give_the_model_or_name_their_gaps() {
    (0..scaled(30)).for_each(|seed| check(seed, Medium::Directories));
}

#[test]
#[ignore = "starts many programs"]
fn tar_files_give_the_model_or_name_their_gaps() {
    if has("tar") {
        (0..scaled(10)).for_each(|seed| check(1000 + seed, Medium::Tar));
    }
}

#[test]
#[ignore = "needs an S3 server"]
fn buckets_give_the_model_or_name_their_gaps() {
    let Some(store) = Store::start() else { return };
    (0..scaled(4)).for_each(|seed| check(2000 + seed, Medium::Bucket(&store)));
}

#[test]
#[ignore = "needs a JVM"]
fn restores_give_the_model_or_name_their_gaps() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat")) else { return };
    let broker = Broker::new(&mut kafka);
    broker.start(&mut kafka);
    (0..scaled(10)).for_each(|seed| check(3000 + seed, Medium::Restored(&broker.boot)));
    broker.stop(&mut kafka);
}

fn check(seed: u64, medium: Medium<'_>) {
    let directory = scratch();
    let root = directory.path().join("disks");
    let history = History::random(seed);
    disks::write(&history, &root);
    super::run(&directory, 0, &format!("cp -r disks/{} whole", history.leader));
    let committed =
        history.brokers.iter().flat_map(|broker| &broker.logs[..COMMITS]).flat_map(values).collect();
    let mut case = Case { seed, history, proven: BTreeSet::new(), committed, has_lost: false };
    case.check(directory.path(), medium);
    for (node, log) in (0..3).flat_map(|node| (0..LOGS.len()).map(move |log| (node, log))) {
        if case.history.numbers.below(2) == 0 && disks::lose_segment(&mut case.history, &root, node, log) {
            case.proven.insert((node, log));
        }
    }
    case.has_lost = true;
    case.check(directory.path(), medium);
}

fn values(log: &Log) -> Vec<String> {
    log.committed().iter().map(|record| lossy(record.value.as_ref().unwrap())).collect()
}

fn has_any(message: &str, parts: &[&str]) -> bool {
    parts.iter().any(|part| message.contains(part))
}

impl Medium<'_> {
    /// Returns the path below which the three directories are found.
    fn publish(self, directory: &Path, name: &str) -> String {
        match self {
            Self::Directories | Self::Restored(_) => format!("{}/disks", directory.display()),
            Self::Tar => {
                super::run(directory, 0, &format!("tar -cf {name}.tar disks"));
                format!("{}/{name}.tar/disks", directory.display())
            }
            Self::Bucket(store) => {
                store.upload(&directory.join("disks"), name);
                format!("s3://logs/{name}")
            }
        }
    }
}

impl Case {
    fn check(&self, directory: &Path, medium: Medium<'_>) {
        let root = medium.publish(directory, &format!("{}-{}", self.seed, self.has_lost));
        let store = if let Medium::Bucket(store) = medium { Some(store) } else { None };
        let source = |nodes: &[usize]| {
            let paths: Vec<_> = nodes.iter().map(|node| format!("{root}/{node}")).collect();
            Source { spec: paths.join(","), directory, store }
        };
        let mut order = [0, 1, 2];
        if let Medium::Restored(boot) = medium {
            return self.check_restore(&source(&order), boot);
        }
        let mut first = None;
        for (turn, (reader, statuses)) in READERS.into_iter().enumerate() {
            // Each seed gives a reader two of the three choices.
            let choices = ON_DAMAGE.into_iter().zip(statuses).cycle().skip(turn + self.seed as usize);
            for (on_damage, status) in choices.take(2) {
                order.swap(turn % 3, (turn + 1 + usize::from(on_damage == "error")) % 3);
                let Some(answer) = source(&order).read(reader, on_damage) else { continue };
                let context =
                    format!("seed {}, {reader}, {order:?}, on_damage={on_damage}: {answer:#?}", self.seed);
                let verdict = self.check_records(&answer, status, &context);
                assert_eq!(
                    *first.get_or_insert_with(|| verdict.clone()),
                    verdict,
                    "readers disagree: {context}"
                );
            }
        }
        REPORTS.iter().for_each(|(_, check)| check(self, &source(&order)));
        self.check_judges(&source(&[self.history.leader]));
    }

    /// Returns the values of each partition, unless the answer names a fault.
    fn check_records(&self, answer: &Answer, status: i32, context: &str) -> Option<[Vec<String>; 2]> {
        assert!(answer.lines.iter().all(|line| self.committed.contains(line)), "not committed: {context}");
        let by_partition = [0, 1].map(|log| {
            answer
                .lines
                .iter()
                .filter(|line| line.starts_with(&format!("v-{log}-")))
                .cloned()
                .collect::<Vec<_>>()
        });
        // A reader that stops at the first fault may meet the transactions before their hole.
        if answer
            .messages
            .iter()
            .any(|message| has_any(message, &FAULTS) || message.contains("markers may be lost"))
        {
            assert!(self.proven.iter().any(|(_, log)| *log != COMMITS), "a false alarm: {context}");
            assert_eq!(answer.status, status, "{context}");
            return None;
        }
        for (log, got) in by_partition.iter().enumerate() {
            assert!(self.served(log).any(|copy| values(copy) == *got), "t/{log} is wrong: {context}");
        }
        self.assert_no_alarm(answer, context);
        let names_divergence = answer.messages.iter().any(|message| message.contains(NOTES[0]));
        assert!(self.has_lost || names_divergence == self.has_diverged(), "{context}");
        Some(by_partition)
    }

    fn check_restore(&self, source: &Source<'_>, boot: &str) {
        let script = format!(
            "new={}-{}; topicfs {RESTORE} --execute --no-groups -o $O,retention.ms=-1 $S kafka://{boot} --rename t=$new >/dev/null 2>said; s=$?
            grep -Ev '^restored|the configuration of|replicas, and gets' said >&2; kcat -C -e -q -X fetch.wait.max.ms=10 -b {boot} -t $new; exit $s",
            self.seed, self.has_lost
        );
        let answer = source.run(&script, "skip");
        self.check_records(&answer, 1, &format!("seed {}: {answer:#?}", self.seed));
    }

    fn check_groups(&self, source: &Source<'_>) {
        let answer = source.run("topicfs groups -o $O $S g", "skip");
        let row = answer
            .lines
            .iter()
            .find(|line| line.starts_with("g "))
            .map(|line| line.split_whitespace().collect::<Vec<_>>());
        let got = row.map(|row| (row[3].parse().ok(), row[4].parse().ok()));
        let end = self.served(0).map(Log::end).next();
        let expected = |log: &Log| log.committed().last().map(|last| (Some(committed_position(last)), end));
        self.check_report(&answer, self.served(COMMITS).any(|log| expected(log) == got));
    }

    fn check_topics(&self, source: &Source<'_>) {
        let answer = source.run("topicfs topics -o $O --json $S t", "skip");
        let topic: serde_json::Value = serde_json::from_str(&answer.lines[0]).unwrap();
        let is_right =
            |log: usize| self.served(log).any(|copy| topic["by_partition"][log]["end_offset"] == copy.end());
        self.check_report(&answer, (0..COMMITS).all(is_right));
    }

    fn check_report(&self, answer: &Answer, is_right: bool) {
        let context = format!("seed {}: {answer:#?}", self.seed);
        if self.proven.is_empty() || !answer.messages.iter().any(|message| has_any(message, &FAULTS)) {
            assert!(is_right, "{context}");
            self.assert_no_alarm(answer, &context);
        }
    }

    fn check_judges(&self, leader: &Source<'_>) {
        let is_proven = self.proven.iter().any(|(node, _)| *node == self.history.leader);
        for (command, script) in JUDGES {
            let answer = leader.run(script, "skip");
            // `diff` has the whole copy, so it needs no proof.
            let may_know_more = command == "diff" && self.has_lost && answer.status == 1;
            assert!(
                answer.status == i32::from(is_proven) || may_know_more,
                "seed {}, {command}: {answer:#?}",
                self.seed
            );
        }
    }

    fn assert_no_alarm(&self, answer: &Answer, context: &str) {
        let has_only_notes = answer.messages.iter().all(|message| has_any(message, &NOTES));
        assert!(
            answer.status == 0 && has_only_notes,
            "a false alarm, with the losses {:?}: {context}",
            self.proven
        );
    }

    /// Returns the copies that Kafka could serve. They differ only by retention and compaction.
    fn served(&self, log: usize) -> impl Iterator<Item = &Log> {
        self.history.in_sync(log).into_iter().map(move |node| &self.history.brokers[node].logs[log])
    }

    fn has_diverged(&self) -> bool {
        let leader = &self.history.brokers[self.history.leader];
        let others = self.history.brokers.iter().filter(|broker| broker.life == leader.life);
        let mut pairs = others.flat_map(|broker| broker.logs[..COMMITS].iter().zip(&leader.logs));
        pairs.any(|(own, leader)| own.common_with(leader) < own.written.len())
    }
}
