//! The law of rescues, over a year of a real cluster. kcat says what each run has seen, and what a rescue has brought back.
//!
//! The first advice is never refused, although it restores into the same cluster. It brings all records that the kept runs have of the
//! affected topics since their previous accident. The cleaner removes none of them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::Session;
use super::earlier_runs::{CONSUME, advice};
use super::restore::PROPERTIES;
use super::runs::listed;
use crate::common::kafka::{Broker, Kafka};
use crate::common::model::Numbers;
use crate::common::mounted::{has, wait_until};
use crate::common::size::scaled;

/// The cluster keeps only the last records of `daily`, so the backup is its archive.
const TOPICS: [&str; 3] = ["daily", "kept", "events"];
const HOURS_BETWEEN_RUNS: usize = 7 * 24;
const PRODUCE: &str = "kcat -P -b ${K#kafka://} -K : -X linger.ms=0 -X retry.backoff.ms=10 -t";

type Values = BTreeSet<u64>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Accident {
    /// All topics are deleted, and a run sees the empty cluster.
    Wiped,
    /// All topics are deleted, and producers create some of them again.
    WipedAndRefilled,
    Recreated(&'static str),
    Gone(&'static str),
    Deleted,
    Compacted,
}

struct Year<'a> {
    kafka: &'a mut Kafka,
    boot: &'a str,
    session: Session,
    next_value: u64,
    last_run: u64,
    /// The values that each run has seen in the topics that exist now.
    seen: BTreeMap<&'static str, BTreeMap<u64, Values>>,
    /// The topics that rescues have created.
    rescued: BTreeMap<String, Values>,
}

impl Year<'_> {
    fn values_of(&self, topic: &str) -> Values {
        self.session.run(&format!("{CONSUME} {topic}")).lines().map(|line| line.parse().unwrap()).collect()
    }

    /// Each record replaces the one before it, if the topic is compacted.
    fn produce(&mut self, topic: &str) {
        self.next_value += 3;
        self.session.run(&format!(
            "seq -f key:%g {} {} | {PRODUCE} {topic}",
            self.next_value - 3,
            self.next_value - 1
        ));
    }

    fn create(&mut self, topic: &'static str) {
        let retention = if topic == "daily" { "retention.ms=3600000" } else { "retention.ms=-1" };
        self.kafka.run(&[
            "create",
            self.boot,
            topic,
            "1",
            retention,
            "segment.ms=1",
            "min.cleanable.dirty.ratio=0",
        ]);
        self.seen.insert(topic, BTreeMap::new());
    }

    fn delete(&mut self, topic: &str) {
        self.kafka.run(&["delete-topic", self.boot, topic]);
        self.seen.remove(topic);
        let listed = format!("topic \"{topic}\"");
        wait_until("the topic is gone", || !self.session.run("kcat -L -b ${K#kafka://}").contains(&listed));
    }

    fn empty(&mut self, topic: &str) {
        self.kafka.run(&["delete-records", self.boot, topic, "-1"]);
    }

    fn set_policy(&mut self, policy: &str) {
        self.kafka.run(&["configure", self.boot, "events", &format!("cleanup.policy={policy}")]);
        wait_until("the policy is set", || {
            self.kafka.run(&["configs", self.boot, "events"])["cleanup.policy"][0] == policy
        });
    }

    fn take_run(&mut self) -> Value {
        self.last_run += 1;
        for topic in Vec::from_iter(self.seen.keys().copied()) {
            let values = self.values_of(topic);
            self.seen.get_mut(topic).unwrap().insert(self.last_run, values);
        }
        let hours = self.last_run as usize * HOURS_BETWEEN_RUNS;
        let may_fail = if self.seen.is_empty() { "|| test $? = 1" } else { "" };
        let script =
            format!("at +{hours} topicfs backup --json $K b {} --keep 60d {may_fail}", TOPICS.join(" "));
        serde_json::from_str(&self.session.run(&script)).unwrap()
    }

    fn live_a_week(&mut self) {
        for topic in TOPICS {
            if !self.seen.contains_key(topic) {
                self.create(topic);
            } else if topic == "daily" {
                self.empty(topic);
            }
            self.produce(topic);
        }
        self.take_run();
    }

    /// Returns the affected topics, and the kind of their advice.
    fn suffer(&mut self, accident: Accident) -> (Vec<&'static str>, &'static str) {
        match accident {
            Accident::Wiped | Accident::WipedAndRefilled => {
                TOPICS.into_iter().for_each(|topic| self.delete(topic));
                if accident == Accident::Wiped {
                    return (TOPICS.to_vec(), "gone");
                }
                self.create("kept");
                self.produce("kept");
                (TOPICS.to_vec(), "recreation")
            }
            Accident::Recreated(topic) => {
                self.delete(topic);
                self.create(topic);
                self.produce(topic);
                (vec![topic], "recreation")
            }
            Accident::Gone(topic) => {
                self.delete(topic);
                (vec![topic], "gone")
            }
            Accident::Deleted => {
                self.empty("kept");
                (vec!["kept"], "deletion")
            }
            Accident::Compacted => {
                let newest = *self.values_of("events").last().unwrap();
                self.set_policy("compact");
                self.produce("events");
                wait_until("the cleaner has run", || !self.values_of("events").contains(&(newest - 1)));
                (vec!["events"], "older_records")
            }
        }
    }

    fn check(&mut self, accident: Accident) {
        let (before, last_run) = (self.seen.clone(), self.last_run);
        let (topics, kind) = self.suffer(accident);
        let run = self.take_run();
        let is_loss = ["recreation", "deletion"].contains(&kind);
        assert_eq!(run["source_losses"][0]["kind"].as_str(), is_loss.then_some(kind), "{accident:?}: {run}");
        let gone =
            Vec::from_iter(BTreeSet::from(TOPICS).into_iter().filter(|topic| !self.seen.contains_key(topic)));
        assert_eq!(run["gone_topics"], Value::from(gone), "{accident:?}");

        let named = if let Accident::Gone(topic) = accident { topic } else { "" };
        let all = advice(&self.session, &format!("b $K {named}"));
        // A change of the policy may be intended, so its advice follows that on known accidents.
        let first = if accident == Accident::Compacted { all.last().unwrap() } else { &all[0] };
        assert!(
            first["kind"] == kind && first["run"] == last_run && first["bytes"].as_u64() > Some(0),
            "{accident:?}: {first}"
        );
        let steps = self.session.run(&format!("{} --execute", first["command"].as_str().unwrap()));
        assert!(!steps.contains("Start the applications"), "{steps}");
        let end = if accident == Accident::Compacted { self.last_run } else { last_run };
        let kept = listed(&self.session, "run");
        for topic in topics {
            let runs = before[topic].iter().filter(|(run, _)| kept.contains(&Value::from(**run)));
            let name = format!("{topic}-run-{end}");
            // A later record closes the segment, so that a cleaner would take it.
            self.produce(&name);
            self.rescued.insert(name, runs.flat_map(|(_, values)| values).copied().collect());
        }
        if accident == Accident::Compacted {
            self.set_policy("delete");
        }
    }
}

#[test]
#[ignore = "needs a JVM"]
fn the_first_advice_brings_back_all_that_the_kept_runs_have() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("faketime") && has("kcat")) else { return };
    let broker = Broker::with(
        &mut kafka,
        &format!("{PROPERTIES}log.cleaner.backoff.ms=100\nauto.create.topics.enable=false\n"),
    );
    broker.start(&mut kafka);
    let (session, mut numbers) =
        (Session::new().with("K", format!("kafka://{}", broker.boot)), Numbers::new(1));
    let (seen, rescued) = Default::default();
    let mut year =
        Year { kafka: &mut kafka, boot: &broker.boot, session, next_value: 0, last_run: 0, seen, rescued };
    let mut accidents = Vec::new();
    while year.last_run < scaled(52) {
        if accidents.is_empty() {
            let [recreated, gone] = [(); 2].map(|()| TOPICS[numbers.below(TOPICS.len())]);
            accidents.extend([
                Accident::Wiped,
                Accident::WipedAndRefilled,
                Accident::Deleted,
                Accident::Compacted,
            ]);
            accidents.extend([Accident::Recreated(recreated), Accident::Gone(gone)]);
        }
        (0..=numbers.below(5)).for_each(|_| year.live_a_week());
        year.check(accidents.swap_remove(numbers.below(accidents.len())));
    }
    year.live_a_week();
    year.check(Accident::Compacted);
    let period =
        "topicfs restore b $K events --from 2020-01-01 --rename events=late --allow-expired 2>&1 || true";
    assert!(year.session.run(period).contains("events is compacted, so --from leaves out"));
    for (topic, expected) in &year.rescued {
        assert!(!expected.is_empty() && expected.is_subset(&year.values_of(topic)), "{topic}: {expected:?}");
    }
    broker.stop(&mut kafka);
}
