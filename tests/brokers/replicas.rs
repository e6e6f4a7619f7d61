//! Restores from the disks of three dead brokers. kcat's last answer from the live cluster is the oracle.

use crate::common::kafka::{Brokers, Kafka};
use crate::common::mounted::has;
use crate::common::script::{Scripts, bash};

/// A busy machine must not cause elections.
const PROPERTIES: &str = "broker.session.timeout.ms=20000\nauto.leader.rebalance.enable=false\n";

#[test]
#[ignore = "needs a JVM"]
fn the_disks_of_three_brokers_give_what_the_cluster_has_served_last() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat")) else { return };
    let brokers = Brokers::with(&mut kafka, 3, PROPERTIES);
    for node in ["100", "1", "2", "3"] {
        brokers.start(&mut kafka, node);
    }
    let scripts = Scripts::new();
    let kcat = |node, topic| {
        format!("kcat -q -b {} -t {topic} -X topic.metadata.refresh.interval.ms=200", brokers.boot(node))
    };
    let produce = |node, topic, word, count| {
        scripts.succeed(&format!("seq -f {word}-%g {count} | {} -P", kcat(node, topic)))
    };
    for topic in ["elected", "recreated"] {
        kafka.run(&["create", brokers.boot("2"), topic, "2:1:3", "unclean.leader.election.enable=true"]);
        kafka.run(&["leader", brokers.boot("2"), topic, "2", "1:2:3"]);
        produce("2", topic, "all", 100);
    }
    // Broker 1 lags, and broker 2 has the longest log when broker 3 is elected without it.
    kafka.run(&["stop", "1"]);
    produce("2", "elected", "two", 100);
    kafka.run(&["stop", "3"]);
    kafka.run(&["leader", brokers.boot("2"), "elected", "2", "2"]);
    produce("2", "elected", "lost", 100);
    kafka.run(&["stop", "2"]);
    brokers.start(&mut kafka, "3");
    kafka.run(&["leader", brokers.boot("3"), "elected", "3", "3"]);
    kafka.run(&["delete-topic", brokers.boot("3"), "recreated"]);
    kafka.run(&["create", brokers.boot("3"), "recreated", "3"]);
    let served = ["elected", "recreated"].map(|topic| {
        produce("3", topic, "kept", 30);
        (topic, scripts.succeed(&format!("{} -C -e", kcat("3", topic))))
    });
    kafka.kill();
    assert_eq!(served.each_ref().map(|(_, records)| records.lines().count()), [230, 30]);
    for order in [["1", "2", "3"], ["2", "3", "1"], ["3", "1", "2"]] {
        let source = order.map(|node| brokers.data(node).display().to_string()).join(",");
        for (topic, expected) in &served {
            let restore =
                format!("topicfs copy --create {source} {topic} copy >/dev/null && topicfs cat copy {topic}");
            let (code, output, said) = bash(tempfile::tempdir().unwrap().path(), &restore);
            assert_eq!((code, &output), (0, expected), "{order:?}: {said}");
            assert_eq!(
                said.contains("2/elected-0: this replica has diverged"),
                *topic == "elected",
                "{said}"
            );
        }
    }
}
