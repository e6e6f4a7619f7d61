//! Copies between two real clusters. Java's consumer must read the same from both, however the copy was interrupted.

use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;
use std::time::Duration;

use topicfs::client::{At, Cluster, Settings};
use topicfs::units::TopicPartition;

use super::topics::{consume, succeed};
use crate::common::kafka::{Broker, Brokers, Kafka, dump, reported_damage};
use crate::common::model::Numbers;
use crate::common::mounted::wait_until;
use crate::common::process::Run;
use crate::common::script::sh;

const TRANSACTIONS: &str = "transaction.state.log.num.partitions=1\ntransaction.state.log.replication.factor=1\n\
                            transaction.state.log.min.isr=1\nlog.retention.ms=-1\n";

/// Returns the number of offsets in the four partitions of `copy`.
fn copied(cluster: &Cluster) -> i64 {
    let names = [0, 1, 2, 3].map(|partition| TopicPartition { topic: "copy".to_owned(), partition });
    cluster.offsets(&names, At::End).into_iter().flatten().flatten().map(|(end, _)| end.0).sum()
}

#[test]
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
    assert!(run(&format!("! {copy} --resume")).contains("Others have written"));
    assert_eq!(copied(&cluster), 63_601);
    source.stop(&mut from);
    for node in ["1", "2", "100"] {
        to.run(&["stop", node]);
    }
}
