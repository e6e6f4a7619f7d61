//! Jobs during which a real broker deletes records and a topic.

use std::fs;

use crate::common::kafka::{Brokers, Kafka};
use crate::common::mounted::wait_until;
use crate::common::process::Run;
use crate::common::relay::Held;
use crate::common::script::{bash, sh};
use crate::common::shown::offsets;

#[test]
#[ignore = "needs a JVM"]
fn backup_table_and_verify_go_on_with_the_records_that_are_left() {
    let Some(mut kafka) = Kafka::start() else { return };
    let brokers = Brokers::with(&mut kafka, 1, "");
    ["100", "1"].into_iter().for_each(|node| brokers.start(&mut kafka, node));
    let (boot, relay) = (brokers.boot("1"), brokers.relay("1"));
    for topic in ["t", "u"] {
        kafka.run(&["create", boot, topic, "1"]);
        kafka.run(&["fill", boot, topic, "50", "v", "40"]);
    }
    let directory = tempfile::tempdir().unwrap();
    let source = format!("kafka://{}", relay.address);
    relay.hold(Held::Fetches);
    let mut jobs = Vec::new();
    // Each job knows its offsets when it fetches. Only the last one may have several fetches under way.
    for (name, words) in [("backup", "b t"), ("cat", "t/table.jsonl"), ("verify", "")] {
        let script = format!("exec topicfs {name} {source} {words} > {name}.out 2> {name}.said");
        jobs.push(sh(directory.path(), &script).start());
        wait_until("the job fetches", || relay.held_count() >= jobs.len());
    }
    kafka.run(&["delete-records", boot, "t", "20"]);
    kafka.run(&["delete-topic", boot, "u"]);
    wait_until("the broker has deleted the topic", || !brokers.data("1").join("u-0").exists());
    relay.hold(Held::Nothing);
    let statuses = Vec::from_iter(jobs.iter_mut().map(|job| job.end().code()));

    let read = |name| fs::read_to_string(directory.path().join(name)).unwrap();
    for name in ["backup.said", "cat.said", "verify.out"] {
        assert!(read(name).contains("t/0: retention has deleted the offsets 0..20 "), "{}", read(name));
    }
    assert!(read("verify.out").contains("the topic u was deleted"), "{}", read("verify.out"));
    assert!(read("verify.said").contains("30 records"), "{}", read("verify.said"));
    assert_eq!(statuses, [Some(0); 3]);
    let table: Vec<i64> = serde_json::from_value(kafka.run(&["table", boot, "t"])).unwrap();
    assert_eq!(offsets(read("cat.out")), table);
    let saved = bash(directory.path(), "topicfs cat -o on_damage=error b t/0/log.jsonl").1;
    assert_eq!(offsets(saved), Vec::from_iter(20..50));
    plain_cat_of_a_partition_goes_on_after_its_first_record(&mut kafka, boot);
    ["1", "100"].into_iter().for_each(|node| _ = kafka.run(&["stop", node]));
}

fn plain_cat_of_a_partition_goes_on_after_its_first_record(kafka: &mut Kafka, boot: &str) {
    let directory = tempfile::tempdir().unwrap();
    kafka.run(&["create", boot, "large", "1"]);
    let fill = format!("seq -f %01000g 0 19999 | kcat -P -b {boot} -t large -X batch.size=50000");
    sh(directory.path(), &fill).succeed();
    let script =
        format!("exec topicfs cat -o max_rate=1M,cluster_timeout=5m kafka://{boot} large/0 > out 2> said");
    let mut cat = sh(directory.path(), &script).start();
    let read = |name| fs::read_to_string(directory.path().join(name)).unwrap_or_default();
    wait_until("cat has printed a record", || !read("out").is_empty());
    cat.signal("STOP");
    kafka.run(&["delete-records", boot, "large", "19990"]);
    cat.signal("CONT");
    assert_eq!(cat.end().code(), Some(1), "{}", read("said"));
    let printed = Vec::from_iter(read("out").lines().map(|line| line.parse::<usize>().unwrap()));
    let first_deleted = printed.len() - 10;
    assert_eq!(printed, Vec::from_iter((0..first_deleted).chain(19_990..20_000)));
    let message = format!("large/0: retention has deleted the offsets {first_deleted}..19990 ");
    assert!(read("said").contains(&message), "{}", read("said"));
}
