//! The law of plans: if one ends with 0, `--execute` succeeds. Each remedy works, and nothing is lost without a word.

use std::collections::BTreeMap;

use serde_json::json;

use super::Session;
use super::restore::PROPERTIES;
use crate::common::kafka::{Broker, Brokers, Kafka};
use crate::common::model::Numbers;
use crate::common::mounted::{has, wait_until};
use crate::common::process::Run;
use crate::common::size::scaled;

const DAY: i64 = 86_400_000;
/// Records stay until they are compared.
const IDLE: &str = "log.initial.task.delay.ms=3600000\nlog.retention.check.interval.ms=3600000\nlog.cleaner.backoff.ms=3600000\n";
const SERVICE: &str = "create.topic.policy.class.name=ServicePolicy\nalter.config.policy.class.name=ServicePolicy\n\
    min.insync.replicas=2\nunclean.leader.election.enable=true\nbroker.session.timeout.ms=15000\n";
/// See `ServicePolicy.java`.
const RULES: [&str; 8] = ["fixed", "stepwise", "small", "monthly", "plain", "safe", "basic", "doubled"];
const SETTINGS: [(&str, &[&str]); 8] = [
    ("cleanup.policy", &["delete", "delete", "compact", "compact,delete"]),
    ("retention.ms", &["-1", "604800000", "604800000", "8640000000"]),
    ("retention.bytes", &["", "", "99000000"]),
    ("max.message.bytes", &["", "500", "9000000"]),
    ("message.timestamp.type", &["", "", "LogAppendTime"]),
    ("message.timestamp.before.max.ms", &["", "", "1000"]),
    ("message.timestamp.after.max.ms", &["", "1000"]),
    ("segment.ms", &["", "3600000"]),
];

struct Clusters {
    kafka: Kafka,
    old: String,
    new: String,
    session: Session,
}

fn pick<T: Copy>(choices: &[T], numbers: &mut Numbers) -> T {
    choices[numbers.below(choices.len())]
}

/// The record has a key unless that is empty.
fn line(age_ms: i64, key: &str, bytes: usize) -> String {
    let timestamp = jiff::Timestamp::now().as_millisecond() - age_ms;
    format!(
        "{}\n",
        json!({"timestamp": timestamp, "key": (!key.is_empty()).then_some(key), "value": "v".repeat(bytes)})
    )
}

/// Returns the options that the last lines of a refusal name.
fn remedies(said: &str) -> Vec<String> {
    let refusal =
        said.lines().find(|line| line.contains("refused: ") || line.contains("no record was loaded"));
    let words: Vec<_> =
        refusal.unwrap_or_default().split(' ').map(|word| word.trim_end_matches(',')).collect();
    let option = |pair: &[&str]| match pair[0] {
        "-o" | "--replicas" | "--exclude" => Some(pair.join(" ")),
        word => word.starts_with("--allow-expired").then(|| word.to_owned()),
    };
    words.windows(2).filter_map(option).collect()
}

impl Clusters {
    /// The topic gets its settings after its records. A group of its name commits at `commit`. The backup is a day old.
    fn save(&mut self, topic: &str, lines: &str, settings: &[&str], commit: usize) {
        let lax = ["max.message.bytes=9000000", "message.timestamp.after.max.ms=9000000000"];
        self.kafka.run(&[&["create", &self.old, topic, "1"], &lax[..]].concat());
        std::fs::write(self.session.path("lines"), lines).unwrap();
        let codec = ["producer", "producer", "lz4"][commit % 3];
        self.session
            .run(&format!("topicfs append -o compression.type={codec} $OLD {topic}/0/append.jsonl < lines"));
        self.kafka.run(&[&["configure", &self.old, topic, "segment.jitter.ms=1"], settings].concat());
        wait_until("the broker has the settings", || {
            self.configs(&self.old.clone(), topic)["segment.jitter.ms"] == "1"
        });
        self.session.run(&format!(
            "topicfs groups $OLD {topic} --create --topic {topic} --to {commit} --execute; rm -rf b; at -24 topicfs backup $OLD b {topic}"
        ));
    }

    fn configs(&mut self, boot: &str, topic: &str) -> BTreeMap<String, String> {
        let all = self.kafka.run(&["configs", boot, topic]);
        all.as_object()
            .unwrap()
            .iter()
            .map(|(name, config)| (name.clone(), config[0].as_str().unwrap_or_default().to_owned()))
            .collect()
    }

    fn assert_setting(&mut self, topic: &str, name: &str, value: &str) {
        wait_until(&format!("{topic} has {name}={value}"), || {
            self.configs(&self.new.clone(), topic)[name] == value
        });
    }

    fn assert_restored(&mut self, topic: &str) {
        for group in ["none", topic] {
            let [old, new] =
                [&self.old, &self.new].map(|boot| self.kafka.run(&["consume", boot, topic, group]));
            assert!(old == new, "{topic} for {group}");
        }
    }

    /// Follows random remedies. Returns the messages of the restore; `None` if the topic can only be excluded.
    fn restore(&self, numbers: &mut Numbers) -> Option<String> {
        let mut options = String::new();
        for _ in 0..8 {
            let command = format!("topicfs restore --verbose b $NEW {options}");
            let (mut status, plan, mut said) = self.session.command(&command).outcome();
            if status == 0 {
                (status, _, said) = self.session.command(&format!("{command} --execute")).outcome();
                if status == 0 {
                    return Some(said);
                }
                assert!(
                    plan.contains("whether the final topic configs of")
                        && said.contains("no record was loaded"),
                    "{plan}{said}"
                );
            }
            let remedies = remedies(&said);
            assert!(status == 2 && !remedies.is_empty(), "{command}: {said}");
            let remedy = &remedies[numbers.below(remedies.len())];
            if remedy.starts_with("--exclude") {
                return None;
            }
            assert!(!options.contains(remedy), "{command}: {said}");
            options = format!("{options} {remedy}");
        }
        panic!("the remedies never end: {options}");
    }

    /// Returns whether the topic was restored.
    fn check_random(&mut self, seed: u64) -> bool {
        let numbers = &mut Numbers::new(seed);
        let topic = format!(
            "t{seed}-{}",
            Vec::from_iter(RULES.into_iter().filter(|_| numbers.below(3) == 0)).join("-")
        );
        let first_age = pick(&[2, 7, 9, 50], numbers) * DAY + DAY / 2;
        let mut lines: String = (0..8).map(|n| line(first_age - n * DAY / 7, &n.to_string(), 9)).collect();
        let bytes = pick(&[9, 9, 9, 1_200_000, 1_200_000, 1_700_000], numbers);
        lines += &line(pick(&[DAY, DAY, DAY, -DAY], numbers), pick(&["k", "k", ""], numbers), bytes);
        let settings = SETTINGS.map(|(name, values)| format!("{name}={}", pick(values, numbers)));
        self.save(&topic, &lines, &settings.each_ref().map(String::as_str), numbers.below(10));
        let Some(said) = self.restore(numbers) else { return false };
        self.assert_restored(&topic);
        let [old, new] = [self.old.clone(), self.new.clone()].map(|boot| self.configs(&boot, &topic));
        for (name, _) in SETTINGS {
            let is_harmless = name.starts_with("retention.")
                && (new[name] == "-1"
                    || new["cleanup.policy"] == "compact"
                    || new[name].len() > old[name].len() && old[name] != "-1");
            assert!(
                old[name] == new[name] || is_harmless || said.contains(name),
                "{topic} has {name}={}: {said}",
                new[name]
            );
        }
        let expires = |configs: &BTreeMap<String, String>, age| {
            configs["cleanup.policy"].contains("delete")
                && (0..age).contains(&configs["retention.ms"].parse().unwrap())
        };
        assert!(
            !expires(&new, first_age) || expires(&old, first_age - DAY) || said.contains("would delete"),
            "{topic}: {said}"
        );
        true
    }

    /// Of a topic that keeps a week, a record of each half day is left, and two have expired since the run.
    fn check_retention(&mut self) {
        let lines =
            |count| (0..count).map(|n| line(9 * DAY - DAY / 4 - n * DAY / 2, "k", 9)).collect::<String>();
        for (topic, count, commit, status, text) in [
            ("ahead", 15, 4, 0, "would delete 2 of 15 records"),
            ("abandoned", 15, 1, 0, "may delete 2 records that had passed its limit"),
            ("lagging", 15, 3, 2, "before these groups have read them: lagging"),
            ("quiet", 7, 7, 2, "would delete 2 of 7 records"),
        ] {
            self.save(topic, &lines(count), &["retention.bytes=9999"], commit);
            self.session.says(status, "topicfs restore b $NEW", text);
        }
        self.session.says(2, "topicfs restore b/history $NEW", "would delete 4 of 7 records");
        self.session.says(2, "topicfs restore b $NEW --allow-expired=other", "would delete");
        self.session.run("topicfs restore --allow-expired b $NEW; topicfs backup $OLD b ahead; topicfs restore b $NEW -o quiet:retention.ms=-1 --execute");
        self.assert_setting("quiet", "retention.ms", "-1");
        self.assert_setting("ahead", "retention.ms", "604800000");
    }

    fn check_settings(&mut self) {
        let restore = "topicfs restore b $NEW --execute";
        for (topic, key, setting, expected) in [
            ("fixed", "k", "cleanup.policy=compact", "compact"),
            ("stepwise", "", "cleanup.policy=compact,delete", "compact,delete"),
            ("small", "k", "max.message.bytes=9000000", "1200075"),
        ] {
            self.save(topic, &line(0, key, 1_200_000), &[setting], 1);
            self.session.says(0, restore, "gets 2 replicas instead of 1");
            self.assert_setting(topic, setting.split_once('=').unwrap().0, expected);
        }
        self.save("fickle-safe", &line(0, "k", 1).repeat(3), &["message.timestamp.type=LogAppendTime"], 1);
        self.session.says(2, &format!("{restore} --replicas 1"), "--replicas 2 meets that minimum");
        self.session.says(0, "topicfs restore b $NEW", "gets unclean.leader.election.enable=true");
        self.session.says(1, restore, "not restored: the final configuration");
        self.assert_restored("fickle-safe");
        self.session.run(&format!("rm -r state; {restore} --resume"));
        self.assert_setting("fickle-safe", "message.timestamp.type", "LogAppendTime");
        self.session.says(
            0,
            "topicfs restore b $OLD --rename fickle-safe=beside",
            "their lag counts both topics",
        );
    }

    /// By default, `__consumer_offsets` needs three brokers.
    fn check_lone_broker(&mut self) {
        let broker = Broker::new(&mut self.kafka);
        self.kafka.run(&["start", "lone", &broker.properties().to_string_lossy()]);
        let restore = format!("topicfs restore --verbose b kafka://{}", broker.boot);
        self.session.says(0, &restore, "whether the brokers can create __consumer_offsets");
        self.session.says(2, &format!("{restore} --execute -o cluster_timeout=8s"), "or add --no-groups");
        self.session.run(&format!("{restore} --execute --no-groups"));
        self.kafka.run(&["stop", "lone"]);
    }

    fn check_registry_of_redpanda(&mut self) {
        let lines: String =
            (0..3).map(|seq| line(0, &json!({"keytype": "NOOP", "seq": seq}).to_string(), 0)).collect();
        self.save("_schemas", &lines, &[], 0);
        self.session.run("topicfs restore b $NEW");
        self.kafka.run(&["delete-records", &self.old, "_schemas", "1"]);
        self.session.says(2, "topicfs restore $OLD $NEW _schemas", "Redpanda's registry");
    }
}

#[test]
#[ignore = "needs a JVM"]
fn a_plan_that_passes_is_performed_and_each_remedy_works() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("faketime")) else { return };
    let old = Broker::with(&mut kafka, &format!("{PROPERTIES}{IDLE}"));
    kafka.run(&["start", "old", &old.properties().to_string_lossy()]);
    let new = Brokers::with(&mut kafka, 2, &format!("{PROPERTIES}{IDLE}{SERVICE}"));
    ["100", "1", "2"].iter().for_each(|node| new.start(&mut kafka, node));
    let session = Session::new()
        .with("OLD", format!("kafka://{}", old.boot))
        .with("NEW", format!("kafka://{}", new.boot("1")));
    let mut clusters = Clusters { kafka, old: old.boot.clone(), new: new.boot("1").to_owned(), session };
    clusters.check_retention();
    clusters.check_settings();
    clusters.check_lone_broker();
    let restored = (0..scaled(40)).filter(|seed| clusters.check_random(*seed)).count();
    assert!(2 * restored as u64 > scaled(40), "only {restored} topics were restored");
    clusters.check_registry_of_redpanda();
    ["2", "1", "100", "old"].iter().for_each(|node| _ = clusters.kafka.run(&["stop", node]));
}
