//! What the coordinators of a live cluster report, compared with what Kafka's own tools say.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::cluster::compare_configs;
use super::groups::compare_group;
use crate::common::kafka::{Broker, Kafka};
use crate::common::mounted::{Mounted, topicfs};
use crate::common::shown;
use topicfs::internals::client::{Cluster, Settings};
use topicfs::internals::opened::options::Options;

/// A broker whose internal topics have few partitions and one replica.
const PROPERTIES: &str = "offsets.topic.num.partitions=3\noffsets.topic.replication.factor=1\n\
                          transaction.state.log.num.partitions=2\ntransaction.state.log.replication.factor=1\n\
                          transaction.state.log.min.isr=1\nshare.coordinator.state.topic.num.partitions=2\n\
                          share.coordinator.state.topic.replication.factor=1\nshare.coordinator.state.topic.min.isr=1\n\
                          group.initial.rebalance.delay.ms=0\nlog.retention.hours=100\n";

/// The columns of a file's lines.
fn table(source: &str, path: &str) -> Vec<Vec<String>> {
    let fs = shown::open(source, Options::default());
    let text = String::from_utf8(shown::read(&fs, path)).expect("UTF-8");
    text.lines().map(|line| line.split('\t').map(str::to_owned).collect()).collect()
}

#[test]
#[ignore = "needs a JVM"]
fn a_live_cluster_reports_its_groups() {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::with(&mut kafka, PROPERTIES);
    broker.start(&mut kafka);
    let boot = broker.boot.clone();
    let source = format!("kafka://{boot}");
    kafka.run(&["create", &boot, "orders", "1,1,1"]);
    kafka.run(&["create", &boot, "payments", "1"]);
    kafka.run(&["produce", &boot, "orders", "40"]);
    kafka.run(&["produce", &boot, "payments", "15"]);
    let compare = |kafka: &mut Kafka, kind: &str, group: &str, rows_at_least: usize| {
        compare_group(kafka, &["describe", &boot, kind, group], &source, group, rows_at_least);
    };
    for (group, protocol) in [("classic-group", "classic"), ("new-group", "consumer")] {
        kafka.run(&["join", &boot, group, protocol, "orders", "10"]);
        compare(&mut kafka, "consumer", group, 3);
    }
    kafka.run(&["join", &boot, "shared-group", "share", "payments", "10"]);
    compare(&mut kafka, "share", "shared-group", 1);
    kafka.run(&["produce", &boot, "orders", "5"]);
    compare(&mut kafka, "consumer", "classic-group", 3);

    // The files say the same as those of the broker's directory, except what no coordinator reports.
    let data = broker.data().to_str().expect("UTF-8").to_owned();
    let without = |columns: &'static [usize]| {
        move |lines: Vec<Vec<String>>| -> Vec<Vec<String>> {
            let keep = |line: Vec<String>| {
                line.into_iter()
                    .enumerate()
                    .filter(|(at, _)| !columns.contains(at))
                    .map(|(_, text)| text)
                    .collect()
            };
            lines.into_iter().map(keep).collect()
        }
    };
    for (path, unreported) in [
        ("groups.tsv", &[6][..]),
        ("orders/groups.tsv", &[6]),
        ("groups/classic-group/offsets.tsv", &[6]),
        ("groups/new-group/offsets.tsv", &[6]),
        ("groups/shared-group/offsets.tsv", &[]),
        ("groups/classic-group/members.tsv", &[]),
        ("groups/new-group/members.tsv", &[]),
        ("groups/shared-group/members.tsv", &[]),
    ] {
        let (reported, written) = (table(&source, path), table(&data, path));
        assert!(!written.is_empty(), "{path}");
        assert!(unreported.iter().all(|column| reported.iter().all(|line| line[*column] == "-")), "{path}");
        assert_eq!(without(unreported)(reported), without(unreported)(written), "{path}");
    }
    let json = |source: &str, path: &str| -> Vec<Value> {
        let text = shown::read(&shown::open(source, Options::default()), path);
        let values = serde_json::Deserializer::from_slice(&text).into_iter();
        values.map(|value| value.expect("JSON")).collect()
    };
    for path in ["groups.jsonl", "groups/new-group/info.json"] {
        let (reported, written) = (json(&source, path), json(&data, path));
        assert!(!written.is_empty() && reported.len() == written.len(), "{path}");
        for (mut reported, written) in reported.into_iter().zip(written) {
            for name in ["commits", "last_commit"] {
                assert_eq!(reported[name], Value::Null, "{path}: {name}");
                reported[name] = written[name].clone();
            }
            assert_eq!(reported, written, "{path}");
        }
    }
    let none = topicfs().args(["groups", &source, "no-group"]).output().expect("topicfs runs");
    assert_eq!(none.status.code(), Some(1), "{none:?}");
    kafka.run(&["leave"]);
    compare(&mut kafka, "consumer", "classic-group", 1);
    broker.stop(&mut kafka);
}

#[test]
#[ignore = "needs a JVM"]
fn a_live_cluster_reports_configurations_and_sizes() {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::with(&mut kafka, PROPERTIES);
    broker.start(&mut kafka);
    let boot = broker.boot.clone();
    let source = format!("kafka://{boot}");
    let settings = ["cleanup.policy=compact", "retention.ms=-1", "max.message.bytes=3000000"];
    let created = kafka.run(&[&["create", &*boot, "orders", "1"], &settings[..]].concat());
    kafka.run(&["configure-broker", &boot, "all", "log.segment.bytes=7777777"]);
    kafka.run(&["configure-broker", &boot, "1", "log.cleaner.min.compaction.lag.ms=9"]);
    kafka.run(&["produce", &boot, "orders", "40"]);

    let fs = shown::open(&source, Options::default());
    let info = |path: &str| -> Value { serde_json::from_slice(&shown::read(&fs, path)).expect("JSON") };
    let bytes = kafka.run(&["offsets", &boot, "orders"])["bytes"].clone();
    let bytes = bytes.as_object().expect("sizes").values().next().expect("a size").clone();
    assert!(bytes.as_u64() > Some(0), "{bytes}");
    for path in ["orders/info.json", "orders/0/info.json"] {
        let info = info(path);
        compare_configs(path, &info, &kafka.run(&["configs", &boot, "orders"]));
        assert_eq!((&info["topic_id"], &info["bytes"]), (&created["id"], &bytes), "{path}");
    }
    assert_eq!(table(&source, "topics.tsv")[0][..5], ["orders", "0", "0", "40", &bytes.to_string()]);
    broker.stop(&mut kafka);
}

/// The names of all topics, with the internal ones.
fn topics(boot: &str) -> BTreeSet<String> {
    let cluster = Cluster::new(Settings::from_address(&format!("kafka://{boot}")).expect("an address"));
    cluster.metadata().expect("metadata").topics.iter().map(|topic| topic.name.clone()).collect()
}

#[test]
#[ignore = "needs a JVM"]
fn looking_at_an_empty_cluster_creates_nothing() {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::with(&mut kafka, &format!("{PROPERTIES}auto.create.topics.enable=true\n"));
    broker.start(&mut kafka);
    let boot = broker.boot.clone();
    let source = format!("kafka://{boot}");
    assert_eq!(topics(&boot), BTreeSet::new());
    for path in ["groups.tsv", "groups.jsonl", "transactions.tsv", "topics.tsv"] {
        assert_eq!(table(&source, path), [[""; 0]; 0], "{path}");
    }
    assert!(topicfs().args(["groups", &source]).status().expect("topicfs runs").success());
    let none = topicfs().args(["groups", &source, "no-group"]).status().expect("topicfs runs");
    assert_eq!(none.code(), Some(1));

    kafka.run(&["create", &boot, "orders", "1"]);
    kafka.run(&["produce", &boot, "orders", "3"]);
    if let Some(mounted) = Mounted::new(Path::new(&source)) {
        for (program, words) in [
            ("find", &["."][..]),
            ("ls", &["-lR"]),
            (
                "cat",
                &["groups.tsv", "transactions.tsv", "orders/groups.tsv", "orders/info", "orders/0/info.json"],
            ),
            ("sh", &["-c", "ls groups; cat groups/no-group/offsets.tsv no-topic/0/log; true"]),
        ] {
            let status = Command::new(program).args(words).current_dir(mounted.point()).output();
            let output = status.expect("the program runs");
            assert!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr));
        }
    }
    // The client keeps what it knows for some seconds, so a new one asks.
    assert_eq!(topics(&boot), BTreeSet::from(["orders".to_owned()]));
    broker.stop(&mut kafka);
}
