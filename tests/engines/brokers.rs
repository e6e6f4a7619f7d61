//! The pieces and the Arrow streams of a live topic. kcat says which records the pieces have together.

use super::READ_ALL;
use crate::common::kafka::{Broker, Kafka};
use crate::common::mounted::has;
use crate::common::sample;
use crate::questions::{quiet, run, says};

pub const TRANSACTIONS: &str = "log.retention.ms=-1\n\
    transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\ntransaction.state.log.num.partitions=1\n";

#[test]
#[ignore = "needs a JVM"]
fn the_pieces_have_the_records_of_a_consumer_until_these_are_deleted() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat")) else { return };
    let broker = Broker::with(&mut kafka, TRANSACTIONS);
    broker.start(&mut kafka);
    let boot = &broker.boot;
    let scratch = tempfile::tempdir().unwrap();
    kafka.run(&["create", boot, "t", "1,1,1"]);
    kafka.run(&["scatter", boot, "t", "4000", "1", "lz4", "true"]);
    let read = format!(r"{READ_ALL} -o 'formats=own:%p %o %T %K %S\n' --format own kafka://{boot}");
    for (flags, theirs, first_ms) in [
        ("-o isolation=read_uncommitted", "-X isolation.level=read_uncommitted", 0_i64),
        ("", "", 0),
        ("--committed --from @1700000500000", "-o s@1700000500000", 1_700_000_500_000),
    ] {
        // kcat only starts at a time, and then prints older records too.
        let consume = format!(r"kcat -C -e -q -b {boot} -t t {theirs} -f '%p %o %T %K %S\n'");
        let expected = quiet(&scratch, &format!("{consume} | awk '$3 >= {first_ms}' | sort"));
        let script = format!(
            "topicfs splits --size 30K {flags} kafka://{boot} t > lines; test $(wc -l < lines) -gt 5; {read} | sort"
        );
        assert!(quiet(&scratch, &script) == expected && expected.len() > 1000, "{flags}");
    }

    let plan = format!("topicfs splits kafka://{boot} t/0 > lines");
    let read = format!("topicfs cat --split @lines kafka://{boot}");
    quiet(&scratch, &plan);
    kafka.run(&["delete-records", boot, "t", "3"]);
    assert_eq!(says(&scratch, 1, &read, "the offsets 0..3 were deleted since the split was planned"), "");
    quiet(&scratch, &plan);
    kafka.run(&["delete-topic", boot, "t"]);
    assert_eq!(says(&scratch, 1, &read, "t/0/log"), "");
    kafka.run(&["create", boot, "t", "1"]);
    kafka.run(&["scatter", boot, "t", "4000", "2", "lz4", "false"]);
    assert_eq!(says(&scratch, 1, &read, "created again"), "");
    kafka.run(&["create", boot, "c", "1", "cleanup.policy=compact"]);
    let plan = format!("echo a | topicfs append --key k kafka://{boot} c; topicfs splits kafka://{boot} c");
    says(&scratch, 0, &plan, "c is compacted, so a split may have fewer records");
    broker.stop(&mut kafka);
}

/// The tests in Python compare the streams of directories with other libraries.
#[test]
#[ignore = "needs a JVM"]
fn a_cluster_gives_the_typed_streams_of_its_directory() {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::with(&mut kafka, TRANSACTIONS);
    broker.start(&mut kafka);
    let cluster = format!("kafka://{}", broker.boot);
    let data = sample::data();
    for topic in ["_schemas", "sensors", "shipments", "orders"] {
        run(&data, 0, &format!("topicfs copy --create data {topic} {cluster}"));
    }
    // The search for the types reads all of a topic that is this small.
    let fill = format!("seq 20 | topicfs append --create --partitions 2 --key k {cluster} small");
    run(&data, 0, &fill);
    let paths = "small,small/table small,sensors,sensors/*/log,shipments/table,shipments/tail-9,\
                 shipments/by-key/order-4711.txt,sensors/by-time/2026-11-27.txt,orders";
    for command in ["cat", "cat --committed -o cache=off", "tail --where '.offset > 1'"] {
        for path in paths.split(',') {
            let read = format!("topicfs {command} --format arrow --decoded");
            let directory = broker.data();
            let script = format!("{read} {cluster} {path} > live; {read} {directory:?} {path} | cmp - live");
            quiet(&data, &script);
        }
    }
    broker.stop(&mut kafka);
}
