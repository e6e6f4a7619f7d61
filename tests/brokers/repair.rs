//! Real brokers serve and replicate a repaired log, and fetch a replica again that was moved away.

use serde_json::Value;

use crate::common::kafka::{Brokers, Kafka};
use crate::common::mounted::wait_until;
use crate::common::script::bash;

const PROPERTIES: &str = "broker.session.timeout.ms=20000\nlog.retention.ms=-1\nlog.roll.hours=1000000\n\
                          transaction.state.log.num.partitions=1\ntransaction.state.log.replication.factor=2\n\
                          transaction.state.log.min.isr=1\n";

/// Each topic has a committed, an aborted and a committed transaction. `lost-N` loses the marker of the Nth.
const TOPICS: [&str; 3] = ["lost-1", "lost-2", "lost-3"];

fn committed(kafka: &mut Kafka, boot: &str, topic: &str) -> Vec<Value> {
    kafka.run(&["records", boot, topic, "read_committed"])["records"].as_array().unwrap().clone()
}

#[test]
#[ignore = "needs a JVM"]
fn consumers_get_the_same_records_after_lost_markers_and_a_replaced_replica() {
    let Some(mut kafka) = Kafka::start() else { return };
    let brokers = Brokers::with(&mut kafka, 2, PROPERTIES);
    for node in ["100", "1", "2"] {
        brokers.start(&mut kafka, node);
    }
    let boot = brokers.boot("2");
    for (topic, replicas) in TOPICS.map(|topic| (topic, "1")).into_iter().chain([("copied", "2:1")]) {
        kafka.run(&["create", boot, topic, replicas]);
        kafka.run(&["transact", boot, topic, "3"]);
        // The coordinator writes the last marker after it has answered the producer.
        wait_until("the last marker", || kafka.run(&["offsets", boot, topic])["latest"] == 12);
    }
    let before = TOPICS.map(|topic| committed(&mut kafka, boot, topic));
    assert!(before.iter().all(|records| records.len() == 6), "{before:?}");
    kafka.run(&["stop", "1"]);

    let script = r"set -e; log=00000000000000000000.log
        rot() { printf XXXX | dd of=$1 bs=1 seek=$(($2 + 66)) conv=notrunc status=none; }
        for n in 1 2 3; do
            rot 1/lost-$n-0/$log $(topicfs dump 1/lost-$n-0/$log | sed -n 's/.*isControl: true.* position: \([0-9]*\).*/\1/p' | sed -n ${n}p)
        done
        rot 1/copied-0/$log 0
        topicfs recover --repair copied --dry-run 1 > /dev/null
        mv 1/copied-0 moved
        topicfs recover --repair 'lost-*' --quarantine q 1";
    let (status, report, said) = bash(brokers.data("1").parent().unwrap(), script);
    assert!(status == 0 && said.contains("move this partition out of the data directory"), "{report}{said}");
    assert_eq!([" ABORT ", " COMMIT "].map(|marker| report.matches(marker).count()), [1, 2], "{report}");

    brokers.start(&mut kafka, "1");
    for (topic, before) in TOPICS.into_iter().zip(before) {
        kafka.run(&["leader", boot, topic, "1", "1"]);
        assert_eq!(committed(&mut kafka, boot, topic), before, "{topic}");
        kafka.run(&["reassign", boot, topic, "2"]);
        kafka.run(&["leader", boot, topic, "2", "2"]);
        assert_eq!(committed(&mut kafka, boot, topic), before, "{topic}, from a new replica");
    }
    kafka.run(&["leader", boot, "copied", "2", "1:2"]);
    let [fetched, original] = ["1", "2"]
        .map(|node| std::fs::read(brokers.data(node).join("copied-0/00000000000000000000.log")).unwrap());
    assert!(fetched == original && !original.is_empty());
}
