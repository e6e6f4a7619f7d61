//! Compares the topic configs in `info.json` with what a real broker reports: each value, and where it was
//! set.

use std::fs;
use std::path::Path;

use crate::common::kafka::{Broker, Kafka};
use crate::common::mounted::wait_until;
use crate::common::shown;
use serde_json::Value;
use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::opened::options::Options;
use topicfs::internals::opened::options::topic_options::CONFIGS;

/// Lines for `server.properties`. The first one makes the broker write metadata snapshots often.
const PROPERTIES: &str = "metadata.log.max.record.bytes.between.snapshots=3000\nlog.retention.hours=100\n\
                          log.cleaner.delete.retention.ms=1234567\nlog.roll.hours=5\nlog.roll.jitter.hours=1\n\
                          log.segment.delete.delay.ms=4321\nmin.insync.replicas=1\n";

/// Configs that `server.properties` sets in hours. The broker uses these values, but reports them as defaults.
const IN_HOURS: [&str; 3] = ["retention.ms", "segment.ms", "segment.jitter.ms"];

#[test]
#[ignore = "needs a JVM"]
fn topic_configs_equal_those_that_the_broker_reports() {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::with(&mut kafka, PROPERTIES);
    broker.start(&mut kafka);
    let boot = broker.boot.clone();
    kafka.run(&[
        "create",
        &boot,
        "many",
        "1",
        "cleanup.policy=compact,delete",
        "retention.ms=-1",
        "retention.bytes=1000000",
        "compression.type=zstd",
        "compression.zstd.level=5",
        "min.cleanable.dirty.ratio=0.01",
        "segment.bytes=2097152",
        "max.message.bytes=3000000",
        "message.timestamp.type=LogAppendTime",
        "min.compaction.lag.ms=5",
        "max.compaction.lag.ms=500000000",
        "flush.messages=9223372036854775807",
        "preallocate=true",
        "message.timestamp.after.max.ms=77",
    ]);
    kafka.run(&["create", &boot, "plain", "1"]);
    let source = Source::of(&broker);
    source.check(&mut kafka, &boot, ["plain", "retention.ms", "360000000"]);

    kafka.run(&[
        "configure",
        &boot,
        "many",
        "retention.ms=60000",
        "retention.bytes=",
        "compression.type=",
        "flush.ms=9",
    ]);
    kafka.run(&["configure", &boot, "plain", "cleanup.policy=compact", "index.interval.bytes=512"]);
    kafka.run(&["configure-broker", &boot, "all", "log.retention.ms=7777777", "message.max.bytes=2222222"]);
    kafka.run(&[
        "configure-broker",
        &boot,
        "1",
        "log.cleaner.min.compaction.lag.ms=9",
        "message.max.bytes=2222221",
    ]);
    source.check(&mut kafka, &boot, ["plain", "max.message.bytes", "2222221"]);

    kafka.run(&["configure-broker", &boot, "1", "message.max.bytes="]);
    for number in 0..60 {
        kafka.run(&["configure", &boot, "plain", &format!("segment.ms={}", 100_000 + number)]);
    }
    source.check(&mut kafka, &boot, ["plain", "segment.ms", "100059"]);
    assert!(snapshots(&broker) > 1, "{}", snapshots(&broker));

    kafka.run(&["delete-topic", &boot, "many"]);
    let mut id = Value::Null;
    wait_until("the broker has deleted the old topic, and takes its name again", || {
        id = kafka.try_run(&["create", &boot, "many", "1", "segment.jitter.ms=3"])["id"].clone();
        !id.is_null()
    });
    source.check(&mut kafka, &boot, ["many", "segment.jitter.ms", "3"]);
    assert_eq!(source.info("many")["cluster_topic_id"], id);
    assert_eq!(source.info("many")["topic_id"], id);

    let expected = kafka.run(&["configs", &boot, "plain"]);
    broker.stop(&mut kafka);
    source.compare("plain", &expected);
    // Compare what was read step by step, then what is read from the newest snapshot on.
    Source::of(&broker).compare("plain", &expected);
    // Without `server.properties`, Kafka's defaults apply.
    let alone = shown::open(broker.data().to_str().unwrap(), Options::default());
    let info: Value = serde_json::from_slice(&shown::read(&alone, "plain/info.json")).unwrap();
    assert_eq!(info["configs"]["file.delete.delay.ms"]["source"], "default");
    assert_eq!(info["configs"]["cleanup.policy"]["value"], "compact");
}

/// The broker's files. They are opened once, and then follow the changes.
struct Source {
    fs: Fs,
    /// Keeps the copy of `server.properties`. The file's name matters, because topicfs recognises it by its
    /// name.
    _scratch: tempfile::TempDir,
}

impl Source {
    fn of(broker: &Broker) -> Self {
        let scratch = tempfile::tempdir().unwrap();
        let file = scratch.path().join("server.properties");
        fs::copy(broker.properties(), &file).unwrap();
        Self { fs: shown::open(file.to_str().unwrap(), Options::default()), _scratch: scratch }
    }

    fn info(&self, topic: &str) -> Value {
        serde_json::from_slice(&shown::read(&self.fs, &format!("{topic}/info.json"))).unwrap()
    }

    /// Waits until the broker reports the latest change, and then until topicfs shows all that the broker reports.
    fn check(&self, kafka: &mut Kafka, boot: &str, [changed, name, value]: [&str; 3]) {
        wait_until(name, || kafka.try_run(&["configs", boot, changed])[name][0] == value);
        for topic in ["many", "plain"] {
            let expected = kafka.run(&["configs", boot, topic]);
            wait_until(&format!("{topic} has the broker's configs"), || {
                let wrong = wrong_config(&self.info(topic), &expected);
                wrong.inspect(|wrong| eprintln!("{topic}: {wrong}")).is_none()
            });
        }
    }

    fn compare(&self, topic: &str, expected: &Value) {
        compare_configs(topic, &self.info(topic), expected);
    }
}

/// Compares the configs in a topic's `info.json` with those that the broker reports.
pub(super) fn compare_configs(topic: &str, info: &Value, expected: &Value) {
    assert_eq!(wrong_config(info, expected), None, "{topic}");
}

/// Describes the first config that an `info.json` lacks, or shows differently from the broker.
fn wrong_config(info: &Value, expected: &Value) -> Option<String> {
    let configs = info["configs"].as_object().unwrap();
    // Every config that was set anywhere must be listed.
    let set = expected.as_object().unwrap().iter().filter(|(_, said)| said[1] != "DEFAULT_CONFIG");
    let mut required = CONFIGS.iter().copied().chain(set.map(|(name, _)| name.as_str()));
    if let Some(name) = required.find(|name| !configs.contains_key(*name)) {
        return Some(format!("{name} is missing"));
    }
    configs.iter().find_map(|(name, row)| {
        let ours = (row["value"].as_str(), row["source"].as_str().unwrap());
        let theirs = (expected[name][0].as_str(), source_name(expected[name][1].as_str().unwrap()));
        let is_in_hours = IN_HOURS.contains(&name.as_str()) && ours.1 == "server.properties";
        let is_same = if is_in_hours { (ours.0, "default") == theirs } else { ours == theirs };
        (!is_same).then(|| format!("{name} is {ours:?}, but the broker says {theirs:?}"))
    })
}

/// The name that topicfs uses for the broker's config source.
fn source_name(source: &str) -> &'static str {
    match source {
        "DYNAMIC_TOPIC_CONFIG" => "__cluster_metadata: topic",
        "DYNAMIC_BROKER_CONFIG" => "__cluster_metadata: broker",
        "DYNAMIC_DEFAULT_BROKER_CONFIG" => "__cluster_metadata: all brokers",
        "STATIC_BROKER_CONFIG" => "server.properties",
        "DEFAULT_CONFIG" => "default",
        other => panic!("{other}"),
    }
}

fn snapshots(broker: &Broker) -> usize {
    let metadata: &Path = &broker.data().join("__cluster_metadata-0");
    let names = fs::read_dir(metadata).unwrap().map(|entry| entry.unwrap().file_name());
    names.filter(|name| name.to_str().unwrap().ends_with(".checkpoint")).count()
}
