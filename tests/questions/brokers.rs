//! Tables, tails, bookmarks and `brokers.tsv` of real brokers.

use serde_json::Value;

use super::{quiet, run, says};
use crate::common::kafka::{Broker, Kafka};
use crate::common::mounted::has;
use crate::common::shown::offsets;
use crate::engines::brokers::TRANSACTIONS;

#[test]
#[ignore = "needs a JVM"]
fn a_table_has_the_records_that_javas_consumer_keeps() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat") && has("jq")) else { return };
    let broker = Broker::with(
        &mut kafka,
        "log.retention.ms=-1\nbroker.rack=west\n\
         transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\ntransaction.state.log.num.partitions=1\n",
    );
    broker.start(&mut kafka);
    let boot = &broker.boot;
    let directory = tempfile::tempdir().unwrap();
    kafka.run(&["create", boot, "t", "1,1,1"]);
    // The same seed gives the same keys. The runs abort different ones.
    for (count, codec) in [("4000", "lz4"), ("2000", "zstd")] {
        kafka.run(&["scatter", boot, "t", count, "1", codec, "true"]);
    }
    let expected: Vec<i64> = serde_json::from_value(kafka.run(&["table", boot, "t"])).unwrap();
    assert!((3000..4000).contains(&expected.len()), "{}", expected.len());
    for source in [format!("kafka://{boot}"), broker.data().display().to_string()] {
        assert!(
            offsets(run(&directory, 0, &format!("topicfs cat {source} t@committed/table.jsonl")).0)
                == expected,
            "{source}"
        );
    }

    let theirs = format!(
        "kcat -L -J -b {boot} | jq -r '[.brokers[0][], ([.topics[].partitions[]] | length)] | @tsv' | tr : '\t'"
    );
    assert_eq!(
        quiet(&directory, &format!("topicfs cat kafka://{boot} brokers.tsv | cut -f 1-3,6")),
        quiet(&directory, &theirs)
    );
    let row: Value =
        serde_json::from_str(&quiet(&directory, &format!("topicfs cat kafka://{boot} brokers.jsonl")))
            .unwrap();
    let on_disk = format!("find {:?} -path '*/t-?/*.log' -exec cat {{}} + | wc -c", broker.data());
    let others = row["bytes"].as_i64().unwrap() - quiet(&directory, &on_disk).trim().parse::<i64>().unwrap();
    assert!(
        row["rack"] == "west" && row["leaders"] == row["partitions"] && (0..50_000).contains(&others),
        "{row}"
    );
    broker.stop(&mut kafka);
}

#[test]
#[ignore = "needs a JVM"]
fn a_bookmark_notices_deleted_records_and_a_recreated_topic() {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::new(&mut kafka);
    broker.start(&mut kafka);
    let boot = &broker.boot;
    let directory = tempfile::tempdir().unwrap();
    let cat = format!("topicfs cat --bookmark mark kafka://{boot} t");
    kafka.run(&["create", boot, "t", "1"]);
    for word in ["a", "b"] {
        kafka.run(&["fill", boot, "t", "1", word, "1"]);
        assert_eq!(quiet(&directory, &cat), format!("{word} 0\n"));
    }
    kafka.run(&["fill", boot, "t", "2", "c", "1"]);
    kafka.run(&["delete-records", boot, "t", "3"]);
    assert_eq!(says(&directory, 1, &cat, "deleted the offsets 2..3"), "c 1\n");
    kafka.run(&["delete-topic", boot, "t"]);
    kafka.run(&["create", boot, "t", "1"]);
    kafka.run(&["fill", boot, "t", "5", "d", "1"]);
    assert_eq!(says(&directory, 1, &cat, "created again"), "d 0\nd 1\nd 2\nd 3\nd 4\n");
    assert_eq!(quiet(&directory, &cat), "");
    broker.stop(&mut kafka);
}

#[test]
#[ignore = "needs a JVM"]
fn a_committed_tail_has_the_last_records_of_a_consumer() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat")) else { return };
    let broker = Broker::with(&mut kafka, TRANSACTIONS);
    broker.start(&mut kafka);
    let boot = &broker.boot;
    let directory = tempfile::tempdir().unwrap();
    kafka.run(&["create", boot, "t", "1"]);
    kafka.run(&["scatter", boot, "t", "4000", "1", "lz4", "true"]);
    let theirs = |isolation: &str| {
        let kcat = format!(r"kcat -C -e -q -b {boot} -t t -X isolation.level={isolation} -f '%o\n'");
        quiet(&directory, &format!("{kcat} | tail -n 2500"))
    };
    let expected = theirs("read_committed");
    assert!(expected != theirs("read_uncommitted"));
    let cat = r"topicfs cat --committed --format own -o 'tail_records=2500,formats=own:%o\n'";
    for arguments in ["t/tail", "t/0/tail", "--where true t/tail", "--where true t/0/tail"] {
        assert!(quiet(&directory, &format!("{cat} kafka://{boot} {arguments}")) == expected, "{arguments}");
    }
    broker.stop(&mut kafka);
}
