//! A live cluster, read by Kafka's protocol, has the same files as its broker's data directory.

use std::io::Write;
use std::os::unix::fs::FileExt;
use std::process::{Command, Stdio};
use std::time::Duration;

use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::opened::options::topic_options::TopicOptions;
use topicfs::internals::opened::options::{Isolation, Options};

use crate::common::kafka::{Broker, Brokers, Kafka};
use crate::common::mounted::{has, run, wait_until};
use crate::common::shown;

/// The formats of files with records.
const EXTENSIONS: [&str; 5] = ["", ".txt", ".jsonl", ".tsv", ".log"];

/// Sends lines in batches of many records, as kcat does.
pub(super) fn send(boot: &str, topic: &str, codec: &str, lines: usize) {
    let mut kcat = Command::new("kcat");
    kcat.args(["-P", "-b", boot, "-t", topic, "-p", "0", "-K", ":", "-z", codec]).stdin(Stdio::piped());
    let mut child = kcat.spawn().expect("kcat runs");
    let mut input = child.stdin.take().expect("its input");
    for line in 0..lines {
        writeln!(input, "key {}:{codec} {line} {}", line % 50, "x".repeat(line % 300)).expect("it reads");
    }
    drop(input);
    assert!(child.wait().expect("kcat ends").success());
}

/// Compares files of a partition in all formats. Returns how many there are.
pub(super) fn compare(cluster: &Fs, directory: &Fs, partition: &str, names: &[&str]) -> usize {
    let mut compared = 0;
    for name in names {
        for extension in EXTENSIONS {
            let path = format!("{partition}/{name}{extension}");
            if directory.resolve(&path).is_ok_and(|node| node.is_dir()) {
                continue;
            }
            let fetched = shown::try_read(cluster, &path);
            // Names that don't exist in one don't exist in the other.
            let Ok(expected) = shown::try_read(directory, &path) else {
                assert!(fetched.is_err(), "{path}");
                continue;
            };
            let fetched = fetched.unwrap_or_else(|error| panic!("{path}: {error}"));
            assert_eq!(fetched.len(), expected.len(), "{path}");
            assert!(fetched == expected, "{path}");
            compared += usize::from(!expected.is_empty());
        }
    }
    compared
}

#[test]
#[ignore = "needs a JVM"]
fn a_live_cluster_has_the_files_of_its_brokers_directory() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat")) else { return };
    let broker = Broker::with(
        &mut kafka,
        "transaction.state.log.num.partitions=1\ntransaction.state.log.replication.factor=1\n\
         transaction.state.log.min.isr=1\noffsets.topic.num.partitions=1\noffsets.topic.replication.factor=1\n\
         log.flush.start.offset.checkpoint.interval.ms=200\nlog.initial.task.delay.ms=100\n\
         replica.high.watermark.checkpoint.interval.ms=200\n",
    );
    broker.start(&mut kafka);
    let boot = broker.boot.clone();
    for topic in ["plain", "codecs", "txn", "deleted", "empty", "long"] {
        kafka.run(&["create", &boot, topic, "1"]);
    }
    kafka.run(&["produce", &boot, "plain", "200"]);
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        send(&boot, "codecs", codec, 5_000);
    }
    send(&boot, "long", "none", 50_000);
    kafka.run(&["transact", &boot, "txn", "20", "7"]);
    send(&boot, "deleted", "lz4", 12_000);
    kafka.run(&["delete-records", &boot, "deleted", "9000"]);

    wait_until("the broker saves the log start and the high watermark", || {
        let directory = shown::open(broker.data().to_str().expect("UTF-8"), Options::default());
        shown::read(&directory, "deleted/0/offsets/earliest") == b"9000\n"
            && shown::try_read(&directory, "deleted/0/offsets/high-watermark")
                .is_ok_and(|end| end == b"12000\n")
    });
    for isolation in [Isolation::ReadUncommitted, Isolation::ReadCommitted] {
        let options = || Options::from(TopicOptions { isolation, ..TopicOptions::default() });
        let directory = shown::open(broker.data().to_str().expect("UTF-8"), options());
        let cluster = shown::open(&format!("kafka://{boot}"), options());
        let mut compared = 0;
        for topic in ["plain", "codecs", "txn", "deleted", "empty"] {
            let names = [
                "log",
                "tail",
                "tail-3",
                "head-3",
                "by-offset/10",
                "by-offset/9100",
                "by-offset/5..8200",
                "by-offset/9050..",
                "by-offset/last-20",
                "by-time/2023",
                "by-time/2023-11-14",
                "by-time/2020..2090",
                "by-key/key 3",
                "offsets/earliest",
                "offsets/latest",
                "offsets/high-watermark",
                "offsets/last-stable",
                "offsets/last-5",
                "offsets/2023-11-14T22:13:20",
                "offsets/max-timestamp",
            ];
            compared += compare(&cluster, &directory, &format!("{topic}/0"), &names);
        }
        assert!(compared > 150, "{compared} files");
    }
    let cluster = shown::open(&format!("kafka://{boot}"), Options::default());
    assert_eq!(shown::read(&cluster, "long/0/offsets/epoch-0"), b"50000\n");
    assert!(cluster.resolve("long/0/offsets/epoch-1").is_err());
    let received = cluster.source.brokers().unwrap().traffic().received_bytes;
    assert!((1..100_000).contains(&received), "{received} bytes: the end of an epoch needs no records");
    read_through_a_crash(kafka, &broker);
}

/// Kills the broker in the middle of a file, and starts it again while the reader waits.
fn read_through_a_crash(kafka: Kafka, broker: &Broker) {
    let expected =
        shown::read(&shown::open(broker.data().to_str().unwrap(), Options::default()), "long/0/log");
    let options = Options { cluster_timeout: Some(Duration::from_secs(180)), ..Options::default() };
    let cluster = shown::open(&format!("kafka://{}", broker.boot), options);
    let (content, mut read) =
        (cluster.content(0, &cluster.resolve("long/0/log").unwrap()).unwrap(), Vec::new());
    cluster.read_content(&content, 0, 1000, &mut read).unwrap();
    kafka.kill();
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| cluster.read_content(&content, 1000, expected.len(), &mut read));
        let mut kafka = Kafka::start().unwrap();
        broker.start(&mut kafka);
        reader.join().unwrap().unwrap();
        kafka.kill();
    });
    assert!(read == expected, "{} of {} bytes", read.len(), expected.len());
}

#[test]
#[ignore = "needs a JVM"]
fn single_replicas_can_be_read_compared_and_verified() {
    let Some(mut kafka) = Kafka::start() else { return };
    let cluster = Brokers::with(&mut kafka, 2, "broker.session.timeout.ms=20000\n");
    for node in ["100", "1", "2"] {
        cluster.start(&mut kafka, node);
    }
    let boot = cluster.boot("1");
    kafka.run(&["create", boot, "both", "1:2", "min.insync.replicas=2"]);
    kafka.run(&["create", boot, "first", "1"]);
    kafka.run(&["leader", boot, "both", "1", "1:2"]);
    kafka.run(&["produce", boot, "both", "20"]);
    let values: String = (0..20).map(|number| format!("more {number}\n")).collect();
    let [whole, leader, follower] =
        ["", "/broker-1", "/broker-2"].map(|part| format!("kafka://{boot}{part}"));
    wait_until("the follower has all records", || {
        run(&["cat", &follower, "both/0/log"]) == (0, values.clone())
    });
    assert_eq!(run(&["cat", &follower, "both/0/offsets/epoch-0"]), (0, "20\n".to_owned()));
    assert_eq!(run(&["cat", &follower, "both/0@committed/log"]), (0, values.clone()));
    let report = "both/0: the same: 20 records, offsets 0 to 19\nfirst/0: only in A\n";
    assert_eq!(run(&["diff", &leader, &follower]), (1, report.to_owned()));
    assert!(run(&["append", &follower, "both/0"]).1.contains("a single replica can only be read"));

    // The follower's disk damages a record. No consumer notices that while the other broker leads.
    let log = cluster.data("2").join("both-0/00000000000000000000.log");
    let position = memchr::memmem::find(&std::fs::read(&log).unwrap(), b"more 7").unwrap();
    std::fs::File::options().write(true).open(log).unwrap().write_all_at(b"M", position as u64).unwrap();
    assert_eq!([&whole, &leader, &follower].map(|source| run(&["verify", source]).0), [0, 0, 1]);
    let (code, report) = run(&["diff", &leader, &follower, "both"]);
    assert!(code == 1 && report.contains("or corruption: 1 record, offset 7"), "{report}");

    // With too few replicas in sync, the leader takes records but doesn't raise its high watermark.
    kafka.run(&["stop", "2"]);
    kafka.run(&["leader", boot, "both", "1", "1"]);
    assert_eq!(kafka.run(&["fill", boot, "both", "5", "alone", "1"])["last"], 24);
    for source in [&whole, &leader] {
        assert_eq!(
            run(&["cat", source, "both/0/log", "both/0/offsets/latest"]),
            (0, format!("{values}20\n"))
        );
    }
    wait_until("the broker is gone", || run(&["ls", &follower]).1.contains("broker 2 is not running"));
    kafka.kill();
}
