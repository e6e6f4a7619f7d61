//! Copies between two real clusters. Java's consumer must read the same from both, however the copy was interrupted.

use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;
use std::time::Duration;

use topicfs::internals::client::{At, Cluster, Settings};
use topicfs::internals::units::TopicPartition;

use super::topics::{consume, succeed};
use crate::cli::cookbook::{document, scripts};
use crate::common::kafka::{Broker, Brokers, Kafka, dump, reported_damage};
use crate::common::model::Numbers;
use crate::common::mounted::wait_until;
use crate::common::process::Run;
use crate::common::script::{made_by, sh};
use crate::common::store::Store;
use crate::common::{fixtures, sample};

const TRANSACTIONS: &str = "transaction.state.log.num.partitions=1\ntransaction.state.log.replication.factor=1\n\
                            transaction.state.log.min.isr=1\nlog.retention.ms=-1\n";

/// Returns the number of offsets in the four partitions of `copy`.
fn copied(cluster: &Cluster) -> i64 {
    let names = [0, 1, 2, 3].map(|partition| TopicPartition { topic: "copy".to_owned(), partition });
    cluster.offsets(&names, At::End).into_iter().flatten().flatten().map(|(end, _)| end.0).sum()
}

#[test]
#[ignore = "needs a JVM"]
fn a_copy_that_is_interrupted_at_random_equals_its_source() {
    let (Some(mut from), Some(mut to)) = (Kafka::start(), Kafka::start()) else { return };
    let source = Broker::with(&mut from, TRANSACTIONS);
    source.start(&mut from);
    // These brokers forget a producer of old records within a tenth of a second, so they don't recognise a repeated batch.
    let brokers = Brokers::with(&mut to, 2, "producer.id.expiration.check.interval.ms=100\n");
    for node in ["100", "1", "2"] {
        brokers.start(&mut to, node);
    }
    let (boot, scratch) = (brokers.boot("1"), tempfile::tempdir().unwrap());
    let cluster = Cluster::new(Settings::from_address(&format!("kafka://{boot}")).unwrap());
    from.run(&[
        "create",
        &source.boot,
        "orders",
        "1,1,1,1",
        "delete.retention.ms=12345",
        "min.insync.replicas=1",
    ]);
    // Small batches make a copy take many round trips.
    let copy = format!(
        "topicfs copy --create --replicas 2 -o max.message.bytes=3000,cache_dir=$PWD/cache kafka://{} orders kafka://{} copy",
        source.boot,
        brokers.relay("1").address
    );
    let mut random = Numbers::new(7);
    for (round, codec) in ["none", "lz4", "zstd", "gzip", "snappy", "none"].into_iter().enumerate() {
        let before = if round == 0 { 0 } else { copied(&cluster) };
        from.run(&[
            "scatter",
            &source.boot,
            "orders",
            "12000",
            &round.to_string(),
            codec,
            &(round % 2 == 1).to_string(),
        ]);
        let mut copying =
            sh(scratch.path(), &format!("exec {copy} --resume --follow")).stdout(Stdio::null()).start();
        wait_until("records arrive", || copying.has_ended() || copied(&cluster) > before);
        match round % 3 {
            0 => _ = to.run(&["elect", boot, "copy", if round == 0 { "2:1" } else { "1:2" }]),
            1 => _ = ["1", "2"].map(|node| brokers.relay(node).lose_answers(1)),
            _ => {}
        }
        std::thread::sleep(Duration::from_millis(random.below(200) as u64));
        let (name, number) = if round == 5 { ("INT", libc::SIGINT) } else { ("KILL", libc::SIGKILL) };
        copying.signal(name);
        assert_eq!(copying.end().signal(), Some(number));
    }
    succeed(scratch.path(), &format!("{copy} --resume"));
    let expected = consume(&mut from, &source.boot, "orders");
    assert_eq!(expected.concat().len(), 3 * 12_000 + 3 * 9_000);
    assert!(consume(&mut to, boot, "copy") == expected);
    let configs = to.run(&["configs", boot, "copy"]);
    assert_eq!([&configs["retention.ms"][0], &configs["delete.retention.ms"][0]], ["-1", "12345"]);

    // New records arrive while the copy follows.
    let mut following =
        sh(scratch.path(), &format!("exec {copy} --resume --follow")).stdout(Stdio::null()).start();
    for round in 1..=2 {
        from.run(&["scatter", &source.boot, "orders", "400", "9", "lz4", "true"]);
        wait_until("new records arrive", || {
            following.has_ended() || copied(&cluster) == 63_000 + round * 300
        });
    }
    following.signal("TERM");
    following.end();

    // A backup in a directory keeps whole batches. Restored, it is the source again.
    let run = |script: &str| {
        succeed(scratch.path(), &format!("a=kafka://{} b=kafka://{boot}; {script}", source.boot))
    };
    let said = run(
        "topicfs copy --create $a orders backup; topicfs copy --create -o retention.ms=-1 backup orders $b restored",
    );
    assert!(said.contains("copied 63600 records of 4 partitions"), "{said}");
    assert!(consume(&mut to, boot, "restored") == consume(&mut from, &source.boot, "orders"));
    let text = dump(&mut from, &scratch.path().join("backup/orders-0"));
    assert_eq!(reported_damage(&text), Vec::<&str>::new());
    assert!(text.contains("compresscodec: zstd") && !text.contains("isTransactional: true"));

    // `grep` is checked here, since a broker of its own would cost more time than the check.
    let consumed = consume(&mut from, &source.boot, "orders");
    let count = |(number, records): (usize, &Vec<_>)| format!("orders/{number}:{}\n", records.len());
    // The values are random bytes, so some of them seem to name a schema.
    let search = "topicfs grep --ignore-missing-schemas -o isolation=read_committed,cache_dir=$PWD/cache -v 'a^' $a orders";
    assert_eq!(run(&format!("{search} -c >&2")), consumed.iter().enumerate().map(count).collect::<String>());
    let kcat = "kcat -C -e -q -b ${a#kafka://} -t orders -X isolation.level=read_committed -f 'orders/%p/by-offset/%o\n'";
    run(&format!("{search} --newest-first | cut -d: -f1 | sort | cmp - <({kcat} | sort)"));

    assert!(run(&format!("! {copy}")).contains("--append"));
    assert!(run("! topicfs copy --append $a orders $a").contains("the same topic"));
    to.run(&["produce", boot, "copy", "1"]);
    assert!(run(&format!("! {copy} --resume")).contains("Other producers have written"));
    assert_eq!(copied(&cluster), 63_601);
    source.stop(&mut from);
    for node in ["1", "2", "100"] {
        to.run(&["stop", node]);
    }
}

#[test]
#[ignore = "needs a JVM"]
fn a_resumed_copy_waits_for_a_batch_that_only_the_leader_has() {
    let Some(mut kafka) = Kafka::start() else { return };
    // The follower gets an answer only every five seconds, and the leader forgets the producer long before.
    let slow = "producer.id.expiration.check.interval.ms=10\nreplica.fetch.min.bytes=1000000\nreplica.fetch.wait.max.ms=5000\n";
    let brokers = Brokers::with(&mut kafka, 2, slow);
    for node in ["100", "1", "2"] {
        brokers.start(&mut kafka, node);
    }
    let boot = brokers.boot("1");
    kafka.run(&["create", boot, "t", "1:2", "retention.ms=-1"]);
    let scratch = made_by(
        r#"mkdir data; printf '{"timestamp":1700000000000,"value":"%s"}\n' a b c | topicfs append --create data t/0/append.jsonl"#,
    );
    let copy = format!("exec topicfs copy --resume -o cache_dir=$PWD/cache data t kafka://{boot}");
    let copying = sh(scratch.path(), &copy).stdout(Stdio::null()).start();
    let segment = brokers.data("1").join("t-0/00000000000000000000.log");
    wait_until("the leader has the batch", || segment.metadata().is_ok_and(|file| file.len() > 0));
    drop(copying);
    succeed(scratch.path(), &copy);
    assert_eq!(super::topics::values(&consume(&mut kafka, boot, "t")), [["a", "b", "c"]]);
    for node in ["1", "2", "100"] {
        kafka.run(&["stop", node]);
    }
}

#[test]
#[ignore = "needs a JVM and an S3 server"]
fn the_documents_restore_topics_from_a_bucket() {
    let (Some(mut kafka), Some(store)) = (Kafka::start(), Store::start()) else {
        return;
    };
    let broker = Broker::with(&mut kafka, TRANSACTIONS);
    broker.start(&mut kafka);
    let (data, aiven) = (sample::data(), fixtures::dir().join("aiven"));
    store.upload(&aiven.join("compressed-encrypted/remote"), "tiered");
    std::fs::copy(aiven.join("keys/private.pem"), data.path().join("private.pem")).unwrap();
    let run = |script: &str| {
        let script = script.replace("localhost:9092", &broker.boot).replace("s3://backups", "s3://logs");
        let own_cache = r#"topicfs() { command topicfs "$@" -o cache_dir=$PWD/cache; }"#;
        store.sh(data.path(), &format!("{own_cache}; set -e; {script}")).succeed()
    };
    // The marker of the last transaction in partition 1 was not uploaded.
    let said =
        run(&format!("{} 2>&1 || echo status $?", scripts(&document("docs/archives.md"))[0].trim_end()));
    assert!(
        said.contains("311..320 come after an open transaction") && said.ends_with("status 1\n"),
        "{said}"
    );
    let restored = consume(&mut kafka, &broker.boot, "orders-restored");
    for (partition, records) in restored.iter().enumerate() {
        let original = format!(
            "topicfs cat --to {} '{}' orders/{partition}",
            ["latest", "311"][partition],
            aiven.join("compressed-encrypted/broker").display()
        );
        let values = super::topics::values(std::slice::from_ref(records)).concat();
        assert_eq!(values, run(&original).lines().collect::<Vec<_>>());
    }
    assert!(restored.len() == 2 && restored[0].len() == 435 && restored[1].len() > 200);
    broker.stop(&mut kafka);
}

#[test]
#[ignore = "needs a JVM"]
fn a_copy_goes_by_the_real_configurations_of_both_topics() {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::new(&mut kafka);
    broker.start(&mut kafka);
    let scratch = made_by(
        r#"mkdir d; echo '{"key":"k","value":"v","timestamp":1700000000000}' | topicfs append --create d t/0.jsonl"#,
    );
    let cluster = format!("kafka://{}", broker.boot);
    let copy = "topicfs copy --create -o cache_dir=$PWD/cache";
    kafka.run(&["create", &broker.boot, "day", "1", "retention.ms=86400000"]);
    let (code, _, said) =
        sh(scratch.path(), &format!("{copy} -o retention.ms=-1 d t {cluster} day")).outcome();
    assert!(code == 2 && said.contains("day exists with retention.ms=86400000"), "{said}");
    // Without --append, this also shows that the refused copy has written nothing.
    let said = succeed(scratch.path(), &format!("{copy} d t {cluster} day"));
    assert!(said.contains("older than retention.ms=86400000"), "{said}");
    for (topic, tombstones_ms) in [("brief", 1), ("long", 86_400_000)] {
        kafka.run(&[
            "create",
            &broker.boot,
            topic,
            "1",
            "cleanup.policy=compact",
            &format!("delete.retention.ms={tombstones_ms}"),
        ]);
        succeed(scratch.path(), &format!("{copy} -o cleanup.policy=compact d t {cluster} {topic}"));
        let warns = [(); 2].map(|()| {
            succeed(scratch.path(), &format!("{copy} --resume {cluster} {topic} saved"))
                .contains("tombstones")
        });
        assert_eq!(warns, [false, topic == "brief"]);
    }
    broker.stop(&mut kafka);
}
