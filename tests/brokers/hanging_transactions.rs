//! Hanging transactions as `kafka-transactions find-hanging` reports them, and the command that ends them.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::common::batches::{Plan, encode};
use crate::common::kafka::{Broker, Kafka};
use crate::common::mounted::topicfs;
use crate::common::process::Run;
use crate::common::shown::ShownRecord;
use kafka_protocol::records::Compression;

/// Internal topics have few partitions and one replica. Old records stay.
const PROPERTIES: &str = "offsets.topic.num.partitions=1\noffsets.topic.replication.factor=1\n\
                          transaction.state.log.num.partitions=2\ntransaction.state.log.replication.factor=1\n\
                          transaction.state.log.min.isr=1\nlog.retention.ms=-1\n";

/// Topic, partition, producer id, epoch and first offset of a transaction.
type Place = [String; 5];

/// Appends a record of a transaction that the coordinator has never heard of. The broker must not run.
fn append_open_transaction(partition: &Path, offset: i64, producer: i64) {
    // kafka-transactions ignores transactions of the last 15 minutes.
    let an_hour_ago = SystemTime::now() - Duration::from_secs(3600);
    let timestamp = an_hour_ago.duration_since(UNIX_EPOCH).expect("a time after 1970").as_millis() as i64;
    let record =
        ShownRecord { offset, timestamp, key: None, value: Some(b"lost".to_vec()), headers: Vec::new() };
    let plan = Plan { producer, is_transactional: true, ..Plan::of(vec![record], Compression::None) };
    let log = partition.join("00000000000000000000.log");
    let mut file = fs::File::options().append(true).open(log).expect("a segment");
    for entry in encode(&plan) {
        file.write_all(&entry.bytes).expect("it can be written to");
    }
}

/// What kafka-transactions reports. Its columns: Topic, Partition, ProducerId, ProducerEpoch, CoordinatorEpoch, StartOffset, ..
fn reported(kafka: &mut Kafka, broker: &Broker) -> BTreeSet<Place> {
    let words = ["transactions", "--bootstrap-server", &broker.boot, "find-hanging", "--broker-id", "1"];
    let answer = kafka.run(&words);
    let text = answer["text"].as_str().expect("a text");
    let rows = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    rows.filter(|row| row.len() > 5 && row[0] != "Topic")
        .map(|row| [0, 1, 2, 3, 5].map(|column| row[column].to_owned()))
        .collect()
}

/// What `transactions.tsv` says: the hanging transactions, and the commands that end them. The broker reports the same as its files.
fn shown(broker: &Broker) -> (BTreeSet<Place>, Vec<String>) {
    let written = shown_in(broker.data().as_os_str());
    assert_eq!(shown_in(format!("kafka://{}", broker.boot).as_ref()), written);
    written
}

/// Returns the exit code of `cat` and the number of its records, for the files and for the broker.
fn read(broker: &Broker) -> [(i32, usize); 2] {
    [broker.data().display().to_string(), format!("kafka://{}", broker.boot)].map(|source| {
        let (code, output, said) =
            topicfs().args(["cat", "-o", "on_damage=error,cache=off", &source, "payments/0"]).outcome();
        assert_eq!(said.contains("the transaction at offset 5 hangs"), code != 0, "{said}");
        (code, if code == 0 { output.lines().count() } else { 0 })
    })
}

fn shown_in(source: &OsStr) -> (BTreeSet<Place>, Vec<String>) {
    let output = topicfs().arg("cat").arg(source).arg("transactions.tsv").output().expect("topicfs runs");
    let text = String::from_utf8(output.stdout).expect("UTF-8");
    let (mut places, mut commands) = (BTreeSet::new(), Vec::new());
    for line in text.lines().map(|line| line.split('\t').collect::<Vec<_>>()).filter(|line| line[7] == "yes")
    {
        let (topic, partition) = line[6].rsplit_once('-').expect("a partition");
        let first = line[8].split(' ').next_back().expect("an offset");
        places.insert([topic, partition, line[1], line[2], first].map(str::to_owned));
        commands.push(line[8].to_owned());
    }
    (places, commands)
}

#[test]
#[ignore = "needs a JVM"]
fn hanging_transactions_are_those_that_kafka_finds_and_the_command_ends_them() {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::with(&mut kafka, PROPERTIES);
    broker.start(&mut kafka);
    let boot = broker.boot.clone();
    for topic in ["payments", "orders"] {
        kafka.run(&["create", &boot, topic, "1"]);
        kafka.run(&["produce", &boot, topic, "5"]);
    }
    // The coordinators' topic exists, and its transactions have ended.
    kafka.run(&["transact", &boot, "orders", "3"]);
    assert_eq!(reported(&mut kafka, &broker), BTreeSet::new());
    assert_eq!(shown(&broker), (BTreeSet::new(), Vec::new()));
    broker.stop(&mut kafka);

    append_open_transaction(&broker.data().join("payments-0"), 5, 4242);
    broker.start(&mut kafka);
    let hanging = reported(&mut kafka, &broker);
    assert_eq!(hanging, BTreeSet::from([["payments", "0", "4242", "0", "5"].map(str::to_owned)]));
    let (places, commands) = shown(&broker);
    assert_eq!(places, hanging);

    // A consumer that reads committed records doesn't get the ones behind the transaction before it has ended.
    // Only then does the transaction hide a record.
    assert_eq!(read(&broker), [(0, 5); 2]);
    kafka.run(&["produce", &boot, "payments", "2"]);
    assert_eq!(read(&broker), [(1, 0); 2]);
    let committed = |kafka: &mut Kafka| {
        let records = kafka.run(&["records", &boot, "payments", "read_committed"]);
        records["records"].as_array().map_or(0, Vec::len)
    };
    assert_eq!(committed(&mut kafka), 5);
    for command in commands {
        let command = command.replace("HOST:PORT", &boot);
        let words = command.strip_prefix("kafka-transactions.sh ").expect("a command of Kafka");
        kafka.run(&[vec!["transactions"], words.split(' ').collect()].concat());
    }
    assert_eq!(committed(&mut kafka), 7);
    assert_eq!(read(&broker), [(0, 7); 2]);
    assert_eq!(reported(&mut kafka, &broker), BTreeSet::new());
    assert_eq!(shown(&broker), (BTreeSet::new(), Vec::new()));
    broker.stop(&mut kafka);
}
