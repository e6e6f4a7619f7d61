//! Kafka's own cleaner passes the checkpoint of the high watermark, while `up_to=high-watermark` reads the broker's directory.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::common::kafka::{Broker, Kafka};
use crate::common::mounted::{topicfs, wait_until};
use crate::common::process::Run;
use crate::common::shown;

const DOUBT: &str = "keys may be missing";
const UP_TO: &str = "up_to=high-watermark";
const EAGER_TOPIC: [&str; 3] =
    ["internal.segment.bytes=1200", "cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01"];

type Keys = BTreeSet<Vec<u8>>;

/// Starts a broker with the compacted topic `t`, whose seven keys have one record each.
fn start_with_keys(kafka: &mut Kafka, checkpoint_interval_ms: u32) -> Broker {
    let settings = format!(
        "log.cleaner.backoff.ms=20\nreplica.high.watermark.checkpoint.interval.ms={checkpoint_interval_ms}\n"
    );
    let broker = Broker::with(kafka, &settings);
    broker.start(kafka);
    kafka.run(&[&["create", &broker.boot, "t", "1"], &EAGER_TOPIC[..]].concat());
    kafka.run(&["fill", &broker.boot, "t", "7", "first", "7"]);
    broker
}

/// Returns the offset and the key of each record that a consumer gets.
fn consumed(kafka: &mut Kafka, broker: &Broker) -> Vec<(i64, Vec<u8>)> {
    let answer = kafka.run(&["records", &broker.boot, "t", "read_uncommitted"]);
    let records = answer["records"].as_array().unwrap().iter();
    records
        .map(|record| (record[0].as_i64().unwrap(), BASE64.decode(record[2].as_str().unwrap()).unwrap()))
        .collect()
}

/// Returns the exit code, the keys of the table, and the messages.
fn table(broker: &Broker, options: &str) -> (i32, Keys, String) {
    let mut cat = topicfs();
    cat.args(["cat", "--log-level", "debug", "-o", "cache=off", "-o", options]).arg(broker.data());
    let (code, output, said) = cat.arg("t/table.jsonl").outcome();
    (code, shown::records(output.as_bytes()).into_iter().filter_map(|record| record.key).collect(), said)
}

#[test]
#[ignore = "needs a JVM"]
fn a_table_has_all_keys_beside_a_running_cleaner() {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = start_with_keys(&mut kafka, 1500);
    let keys = Keys::from_iter(consumed(&mut kafka, &broker).into_iter().map(|(_, key)| key));
    wait_until("the checkpoint has all keys", || table(&broker, UP_TO).1 == keys);
    let mut waits = 0;
    wait_until("three readers have met a compaction after the checkpoint", || {
        kafka.run(&["fill", &broker.boot, "t", "40", "later", "3"]);
        let (code, shown, said) = table(&broker, UP_TO);
        let is_overtaken = code == 1 && said.contains("were removed while it was read");
        assert!(
            is_overtaken || (code, &shown) == (0, &keys) && !said.contains(DOUBT),
            "{code} {shown:?} {said}"
        );
        waits += usize::from(code == 0 && said.contains("waiting for the next checkpoint"));
        waits == 3
    });
    broker.stop(&mut kafka);
}

#[test]
#[ignore = "needs a JVM"]
fn the_table_of_a_killed_broker_says_that_it_may_lack_keys() {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = start_with_keys(&mut kafka, 3_600_000);
    // This writes the last checkpoint that the broker gets to.
    broker.stop(&mut kafka);
    broker.start(&mut kafka);
    kafka.run(&["fill", &broker.boot, "t", "40", "later", "3"]);
    let mut records = Vec::new();
    wait_until("the cleaner has removed the first records", || {
        records = consumed(&mut kafka, &broker);
        records[0].0 > 0
    });
    kafka.kill();

    let keys_below =
        |end| Keys::from_iter(records.iter().filter(|(offset, _)| *offset < end).map(|(_, key)| key.clone()));
    let (code, shown, said) = table(&broker, UP_TO);
    assert!((code, &shown) == (1, &keys_below(7)) && said.contains(DOUBT), "{code} {shown:?} {said}");
    assert_eq!(table(&broker, "up_to=high-watermark,on_damage=error").0, 1);
    let (code, all, said) = table(&broker, "up_to=log-end");
    assert!((code, &all) == (0, &keys_below(i64::MAX)) && all.len() > shown.len(), "{code} {all:?} {said}");
}
