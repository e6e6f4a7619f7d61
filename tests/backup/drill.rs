//! The drill of `docs/backup.md`: a busy cluster is saved to a bucket, destroyed, and restored.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::Duration;

use serde_json::{Value, json};

use super::Session;
use super::restore::PROPERTIES;
use crate::brokers::topics::consume;
use crate::cli::cookbook::{document, scripts};
use crate::common::kafka::{Brokers, Kafka};
use crate::common::model::Numbers;
use crate::common::mounted::wait_until;
use crate::common::process::Run;

const NODES: [&str; 3] = ["100", "1", "2"];
const COMPACTED: [&str; 4] = [
    "cleanup.policy=compact",
    "segment.ms=300",
    "min.cleanable.dirty.ratio=0.01",
    "delete.retention.ms=2000",
];
/// Each with its protocol, its topic, and the number of records that it reads.
const GROUPS: [[&str; 4]; 4] = [
    ["billing", "classic", "payments", "100"],
    ["audit", "consumer", "payments", "900"],
    ["shipping", "classic", "orders", "300"],
    ["cache", "classic", "accounts", "10"],
];

fn start(kafka: &mut Kafka, more: &str) -> Brokers {
    let brokers = Brokers::with(kafka, 2, &format!("{PROPERTIES}{more}"));
    NODES.iter().for_each(|node| brokers.start(kafka, node));
    brokers
}

fn destroy(kafka: &mut Kafka, _with_their_disks: Brokers) {
    NODES.iter().rev().for_each(|node| _ = kafka.run(&["stop", node]));
}

/// Returns the records that Java's consumer of each group gets.
fn remaining(kafka: &mut Kafka, boot: &str) -> [Vec<Vec<Value>>; 4] {
    GROUPS.map(|[group, _, topic, _]| {
        serde_json::from_value(kafka.run(&["consume", boot, topic, group])).unwrap()
    })
}

/// Returns the values that apply to each topic, wherever they are set.
fn configurations(kafka: &mut Kafka, boot: &str) -> [BTreeMap<String, Value>; 4] {
    ["payments", "accounts", "orders", "_schemas"].map(|topic| {
        let all = kafka.run(&["configs", boot, topic]);
        all.as_object().unwrap().iter().map(|(name, config)| (name.clone(), config[0].clone())).collect()
    })
}

/// Returns the last record of each key in each partition, unless that is a tombstone. The cleaner changes all others at any time.
fn table(partitions: &[Vec<Value>]) -> Vec<Value> {
    let keyed = (0..)
        .zip(partitions)
        .flat_map(|(number, all)| all.iter().map(move |record| ((number, record[0].as_str()), record)));
    keyed.collect::<BTreeMap<_, _>>().into_values().filter(|record| !record[1].is_null()).cloned().collect()
}

fn create_topics(kafka: &mut Kafka, boot: &str, session: &Session) {
    kafka.run(&["create", boot, "payments", "1:2,2:1,1:2", "retention.ms=-1"]);
    kafka.run(&[&["create", boot, "accounts", "1:2,2:1"], &COMPACTED[..]].concat());
    kafka.run(&["create", boot, "orders", "1:2,2:1"]);
    kafka.run(&["create", boot, "_schemas", "1:2", "cleanup.policy=compact"]);
    let schema = json!({"type": "record", "name": "Order", "fields": [{"name": "n", "type": "long"}]});
    let key = json!({"keytype": "SCHEMA", "subject": "orders-value", "version": 1, "magic": 1});
    let value = json!({"subject": "orders-value", "version": 1, "id": 7, "schema": schema.to_string()});
    session.run(&format!(
        r#"kcat -P -b {boot} -t _schemas -K '|' <<< '{key}|{value}'; seq -f '{{"n":%g}}' 500 > orders
        for p in 0 1; do topicfs append -o value_schema=latest,cache_dir=$PWD/cache $OLD orders/$p < orders; done"#
    ));
}

/// Kills runs at their n-th upload, while producers write and leaders change.
fn save_under_stress(kafka: &mut Kafka, boot: &str, session: &Session) {
    let front = &session.store.as_ref().unwrap().front;
    kafka.run(&["load-topic", boot, "payments", "txn", "400", "15"]);
    kafka.run(&["load-topic", boot, "accounts", "keyed", "400", "15"]);
    let backup = "exec topicfs backup $OLD $BACKUP --keep 5s --grace 0s";
    for round in 0..4 {
        kafka.run(&["scatter", boot, "payments", "2000", &round.to_string(), "zstd", "true"]);
        let mut uploads = 0;
        front.answer(move |head, answer| {
            uploads += usize::from(head.starts_with("PUT"));
            (uploads < 6 - round).then_some(answer)
        });
        let mut killed = session.command(backup).start();
        wait_until("the run uploads", || killed.has_ended() || front.has_waiting_clients());
        killed.signal("KILL");
        front.answer(|_, answer| Some(answer));
        let mut whole = session.command(backup).stdout(Stdio::null()).stderr(Stdio::piped()).start();
        for topic in ["payments", "accounts"] {
            kafka.run(&["elect", boot, topic, ["2:1", "1:2"][round % 2]]);
        }
        let output = whole.output();
        assert!(output.status.success(), "{output:?}");
    }
    let written = kafka.run(&["loaded"])["accounts"].as_u64().unwrap() as usize;
    wait_until("the cleaner has worked", || consume(kafka, boot, "accounts").concat().len() < written);
}

#[test]
#[ignore = "needs a JVM and an S3 server"]
fn after_the_loss_of_a_cluster_each_group_gets_each_remaining_record_once() {
    let (Some(mut kafka), Some(session)) = (Kafka::start(), Session::with_bucket()) else { return };
    let manual = document("docs/backup.md");
    let [_, save, restore, ..] = scripts(&manual)[..] else { panic!("the drill has three blocks") };
    let old = start(&mut kafka, "log.cleaner.backoff.ms=200\n");
    let boot = old.boot("1");
    let session = session.with("OLD", format!("kafka://{boot}")).with("BACKUP", "s3://logs/kafka");
    create_topics(&mut kafka, boot, &session);
    save_under_stress(&mut kafka, boot, &session);
    GROUPS.iter().for_each(|group| _ = kafka.run(&[&["join", boot], &group[..]].concat()));
    session.run(save);
    let expected = remaining(&mut kafka, boot);
    let [payments, accounts] = ["payments", "accounts"].map(|topic| consume(&mut kafka, boot, topic));
    assert!((1000..payments.concat().len()).contains(&expected[1].concat().len()));
    let configured = configurations(&mut kafka, boot);
    kafka.run(&["leave"]);
    destroy(&mut kafka, old);

    let new = start(&mut kafka, "log.cleaner.backoff.ms=200\n");
    let boot = new.boot("1");
    let session = session.with("NEW", format!("kafka://{}", new.relay("1").address));
    let mut numbers = Numbers::new(1);
    for forgotten in ["cache", "", "state"] {
        let relay = new.relay("1");
        relay.lose_answers(2);
        let script = format!("rm -rf {forgotten}; exec topicfs restore $BACKUP $NEW --execute --resume");
        let mut killed = session.command(&script).stdout(Stdio::null()).start();
        wait_until("an answer is lost", || killed.has_ended() || relay.lose_answers(2) < 2);
        std::thread::sleep(Duration::from_millis(numbers.below(100) as u64));
        drop(killed);
        relay.lose_answers(0);
    }
    session.run(&restore.replace("topicfs restore", "topicfs restore --resume"));
    let got = remaining(&mut kafka, boot);
    assert!(got[..3] == expected[..3] && table(&got[3]) == table(&expected[3]));
    assert!(consume(&mut kafka, boot, "payments") == payments);
    assert!(table(&consume(&mut kafka, boot, "accounts")) == table(&accounts));
    assert_eq!(configurations(&mut kafka, boot), configured);
    session.run("for s in $BACKUP $NEW; do topicfs cat -o cache_dir=$PWD/cache $s orders/1@decoded/log | cmp - orders; done");
    destroy(&mut kafka, new);
}
