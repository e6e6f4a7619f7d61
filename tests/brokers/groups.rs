//! The groups of a running broker, out of its files, and as Kafka's tools print them.

use std::time::{Duration, Instant};

use crate::common::kafka::{Broker, Kafka};
use crate::common::mounted::topicfs;
use serde_json::Value;

/// A broker whose internal topics have few partitions and one replica.
const PROPERTIES: &str = "offsets.topic.num.partitions=3\noffsets.topic.replication.factor=1\n\
                          transaction.state.log.num.partitions=2\ntransaction.state.log.replication.factor=1\n\
                          transaction.state.log.min.isr=1\nshare.coordinator.state.topic.num.partitions=2\n\
                          share.coordinator.state.topic.replication.factor=1\nshare.coordinator.state.topic.min.isr=1\n\
                          group.initial.rebalance.delay.ms=0\nlog.retention.ms=-1\n";

/// The lines of a table: its header, then its rows in order. Kafka prints partitions of several topics in the order of a hash table.
fn rows(text: &str) -> Vec<String> {
    let mut lines = text.lines().filter(|line| !line.is_empty()).map(str::to_owned);
    let header = lines.next();
    let mut rows: Vec<String> = lines.collect();
    rows.sort();
    header.into_iter().chain(rows).collect()
}

/// Waits until `topicfs groups` prints the same table for `source` as a command of the driver, with `rows_at_least` rows.
pub(super) fn compare_group(
    kafka: &mut Kafka,
    command: &[&str],
    source: &str,
    group: &str,
    rows_at_least: usize,
) {
    let deadline = Instant::now() + Duration::from_secs(90);
    loop {
        let expected = rows(kafka.run(command)["text"].as_str().expect("a text"));
        let output = topicfs().args(["groups", source, group]).output().expect("topicfs runs");
        let own = rows(&String::from_utf8(output.stdout).expect("UTF-8"));
        if own == expected && own.len() > rows_at_least {
            return;
        }
        // A rebalance may be under way.
        let (own, expected) = (own.join("\n"), expected.join("\n"));
        assert!(Instant::now() < deadline, "{group}\ntopicfs:\n{own}\nKafka:\n{expected}");
        std::thread::sleep(Duration::from_millis(200));
    }
}

#[test]
#[ignore = "needs a JVM"]
fn groups_are_described_as_kafkas_tools_do() {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::with(&mut kafka, PROPERTIES);
    broker.start(&mut kafka);
    let boot = broker.boot.clone();
    kafka.run(&["create", &boot, "orders", "1,1,1"]);
    for (topic, count) in [("orders", "40"), ("payments", "15")] {
        if topic == "payments" {
            kafka.run(&["create", &boot, topic, "1"]);
        }
        kafka.run(&["produce", &boot, topic, count]);
    }
    let compare = |kafka: &mut Kafka, kind: &str, group: &str, rows_at_least: usize| {
        let mut words = vec!["describe", &boot, kind, group];
        if kind == "streams" {
            words.push("--verbose");
        }
        compare_group(kafka, &words, broker.data().to_str().unwrap(), group, rows_at_least);
    };
    for (group, protocol) in [("classic-group", "classic"), ("new-group", "consumer")] {
        kafka.run(&["join", &boot, group, protocol, "orders", "10"]);
        compare(&mut kafka, "consumer", group, 3);
    }
    kafka.run(&["join", &boot, "shared-group", "share", "payments", "10"]);
    compare(&mut kafka, "share", "shared-group", 1);
    // The application reads three partitions, and two of a topic between its parts.
    kafka.run(&["join", &boot, "streams-app", "streams", "orders", "40"]);
    compare(&mut kafka, "streams", "streams-app", 5);
    compare_state(&mut kafka, &broker, "streams-app", "Stable");
    let live = format!("kafka://{boot}");
    compare_group(
        &mut kafka,
        &["describe", &boot, "streams", "streams-app", "--verbose"],
        &live,
        "streams-app",
        5,
    );
    let members = |source: &str| {
        topicfs().args(["cat", source, "groups/streams-app/members.tsv"]).output().unwrap().stdout
    };
    assert_eq!(
        String::from_utf8(members(&live)),
        String::from_utf8(members(broker.data().to_str().unwrap()))
    );
    // New records are lag at once.
    kafka.run(&["produce", &boot, "orders", "5"]);
    compare(&mut kafka, "consumer", "new-group", 3);
    // Two members share the partitions.
    kafka.run(&["join", &boot, "new-group", "consumer", "orders", "0"]);
    compare(&mut kafka, "consumer", "new-group", 3);
    kafka.run(&["leave"]);
    for group in ["classic-group", "new-group"] {
        compare(&mut kafka, "consumer", group, 1);
    }
    compare_state(&mut kafka, &broker, "streams-app", "Empty");
    broker.stop(&mut kafka);
}

/// Compares the state, the epoch and the members of a Kafka Streams application with what `kafka-streams-groups` says.
fn compare_state(kafka: &mut Kafka, broker: &Broker, group: &str, state: &str) {
    let mut ask = |more: &[&str]| {
        let answer = kafka.run(&[&["describe", &broker.boot, "streams", group, "--verbose"], more].concat());
        let text = answer["text"].as_str().expect("a text").to_owned();
        let rows = text.lines().filter(|line| line.starts_with(group));
        rows.map(|row| row.split_whitespace().map(str::to_owned).collect()).collect::<Vec<Vec<String>>>()
    };
    // GROUP, COORDINATOR, (ID), ASSIGNOR, STATE, GROUP-EPOCH, TARGET-ASSIGNMENT-EPOCH, #MEMBERS
    let described = ask(&["--state"]).remove(0);
    // GROUP, TARGET-ASSIGNMENT-EPOCH, TOPOLOGY-EPOCH, MEMBER, MEMBER-PROTOCOL, MEMBER-EPOCH, PROCESS, CLIENT-ID, ..
    let members: Vec<_> = ask(&["--members"]).iter().map(|row| (row[3].clone(), row[7].clone())).collect();
    let cat = |path: &str| {
        let output = topicfs().arg("cat").arg(broker.data()).arg(path).output().expect("topicfs runs");
        String::from_utf8(output.stdout).expect("UTF-8")
    };
    let info: Value = serde_json::from_str(&cat(&format!("groups/{group}/info.json"))).expect("JSON");
    let shown = ["state", "epoch", "members"].map(|name| info[name].to_string().replace('"', ""));
    assert_eq!((&info["type"], &*described[4]), (&"Streams".into(), state));
    assert_eq!(shown, [4, 5, 7].map(|column| described[column].clone()));
    let shown_members: Vec<_> = cat(&format!("groups/{group}/members.tsv"))
        .lines()
        .map(|line| line.split('\t').map(str::to_owned).collect::<Vec<_>>())
        .map(|columns| (columns[0].clone(), columns[1].clone()))
        .collect();
    assert_eq!(shown_members, members);
}
