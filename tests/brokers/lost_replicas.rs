//! The verdict of `verify server.properties` on brokers that have lost their copy of a replicated partition.

use std::fs;

use serde_json::{Value, json};

use crate::common::kafka::{Brokers, Kafka};
use crate::common::script::bash;

/// A busy machine must not cause elections.
const PROPERTIES: &str =
    "broker.session.timeout.ms=20000\nauto.leader.rebalance.enable=false\nlog.retention.ms=-1\n";
const TOPICS: [&str; 3] = ["fetched", "lost", "rescued"];

fn prediction(brokers: &Brokers, node: &str) -> Value {
    let script = format!("topicfs verify --json {}", brokers.properties(node).display());
    let (_, _, said) = bash(tempfile::tempdir().unwrap().path(), &script);
    let summary: Value = serde_json::from_str(said.lines().last().unwrap()).expect(&said);
    summary["start"][0].clone()
}

#[test]
#[ignore = "needs a JVM"]
fn only_the_last_in_sync_replica_takes_the_records_with_it() {
    let Some(mut kafka) = Kafka::start() else { return };
    let brokers = Brokers::with(&mut kafka, 2, PROPERTIES);
    for node in ["100", "1", "2"] {
        brokers.start(&mut kafka, node);
    }
    for topic in TOPICS {
        kafka.run(&["create", brokers.boot("2"), topic, "2:1"]);
        kafka.run(&["leader", brokers.boot("2"), topic, "2", "1:2"]);
        kafka.run(&["produce", brokers.boot("2"), topic, "10"]);
    }
    kafka.run(&["stop", "1"]);
    kafka.run(&["leader", brokers.boot("2"), "rescued", "2", "2"]);
    kafka.run(&["stop", "2"]);
    for (node, topic) in [("1", "fetched"), ("2", "lost"), ("2", "rescued")] {
        fs::remove_dir_all(brokers.data(node).join(format!("{topic}-0"))).unwrap();
    }
    let follower = prediction(&brokers, "1");
    assert_eq!(follower["verdict"], "starts", "{follower}");
    assert!(follower["unknown"].to_string().contains("fetch 1 missing partition"), "{follower}");
    let leader = prediction(&brokers, "2");
    let dropped = ["lost", "rescued"].map(|topic| json!({"topic": topic, "partition": 0, "bytes": null}));
    assert_eq!((&leader["verdict"], &leader["dropped"]), (&json!("drops"), &json!(dropped)), "{leader}");

    brokers.start(&mut kafka, "1");
    let remedy = leader["findings"][0]["remedy"].as_str().unwrap();
    let mut election = Vec::from_iter(remedy.split('`').nth(1).unwrap().split(' '));
    election[0] = "election-tool";
    election.extend(["--bootstrap-server", brokers.boot("1"), "--topic", "rescued", "--partition", "0"]);
    kafka.run(&election);
    brokers.start(&mut kafka, "2");
    for (topic, leader, end) in [("fetched", "2", 10), ("lost", "2", 0), ("rescued", "1", 10)] {
        kafka.run(&["leader", brokers.boot(leader), topic, leader, "1:2"]);
        let offsets = kafka.run(&["offsets", brokers.boot(leader), topic]);
        assert_eq!(offsets["latest"], end, "{topic}: {offsets}");
    }
    for node in ["1", "2", "100"] {
        kafka.run(&["stop", node]);
    }
}
