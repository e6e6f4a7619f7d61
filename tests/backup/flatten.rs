//! `salvage --flatten`, and the recipe of `docs/repair.md` for another cluster.

use std::fs;

use super::Session;
use super::old_offsets::{TIMES, check_cleaner, consumed, write_log};
use super::restore::PROPERTIES;
use crate::cli::cookbook::{document, scripts};
use crate::common::batches::Plan;
use crate::common::fixtures;
use crate::common::kafka::{Brokers, Kafka};
use crate::common::mounted::{has, wait_until};
use crate::common::shown::ShownRecord;
use crate::common::size::some_of;

const BROKERS: [&str; 2] = ["1", "2"];
const SECOND_DIRECTORY: &str = "2b";

#[test]
fn a_flat_log_has_what_kafkas_committed_consumer_has_read() {
    for name in
        some_of(["txn", "txn-v1", "codecs", "times", "compacted", "deleted-records", "magic", "idempotent"])
    {
        let case = fixtures::case("4.4.0", name);
        let session = Session::new().with("D", case.data().to_string_lossy());
        session.run("topicfs salvage --flatten -o out $D; topicfs verify out; test -z \"$(find out -name '__*' -o -name '*meta*')\"");
        for partition in case.partitions().iter().filter(|one| !one.topic.starts_with("__")) {
            let path = format!("{}/{}", partition.topic, partition.number);
            let expected: Vec<ShownRecord> = partition.committed().iter().map(Into::into).collect();
            let got = session.records(&format!("out {path}/log.jsonl"));
            // Kafka's consumer has stopped at a transaction that will never end.
            assert!(got == expected || name.starts_with("txn") && got.starts_with(&expected), "{path}");
        }
        session.run("topicfs diff --ignore-offsets $D out");
    }
}

#[test]
fn damage_is_reported_and_old_producer_ids_get_a_warning() {
    let session = Session::new();
    write_log(&session, 0, 0);
    session.says(0, "topicfs salvage --reset-epochs -o kept d", "use --flatten there");
    session.run("printf xxxx | dd of=$(echo d/t-0/*.log) bs=1 seek=70 conv=notrunc");
    session.says(1, "topicfs salvage --flatten --dry-run -o out d", "left out: ");
    session.says(1, "test ! -e out; topicfs salvage --flatten -o out d", "checksum");
    session.says(
        1,
        "topicfs salvage --flatten --dry-run -o other d",
        "transactions: unknown: the source lacks",
    );
    session.says(1, "topicfs salvage -o sound d", "checksum");
    session.run("topicfs salvage --flatten -o again sound; topicfs diff --ignore-offsets out again");
}

/// Writes the backup `b`. Returns the committed offsets of `t`, and its last one.
fn write_backup(session: &Session) -> (Vec<i64>, i64) {
    fixtures::copy_into(&fixtures::case("4.4.0", "groups").data(), &session.path("d"));
    // The log ends with a transaction that stays open, further on than a segment reaches.
    let (committed, end) = write_log(session, 100_000_000_000, 1);
    let last = end + (1 << 32);
    let open = Plan {
        producer: 1,
        is_transactional: true,
        ..Plan::of(vec![ShownRecord::new(last, 1, "open")], kafka_protocol::records::Compression::None)
    };
    fs::write(session.path(&format!("d/t-0/{last:020}.log")), open.bytes()).unwrap();
    session.run(&format!(r"printf '0\n1\nt 0 {last}\n' > d/cleaner-offset-checkpoint; topicfs backup d b"));
    (committed, last)
}

/// Broker 2 has two log directories.
fn start_cluster(kafka: &mut Kafka) -> Brokers {
    let cluster = Brokers::with(kafka, BROKERS.len(), &format!("{PROPERTIES}{TIMES}"));
    let file = cluster.properties("2");
    let directories =
        format!("log.dirs={},{}\n", cluster.data("2").display(), cluster.data(SECOND_DIRECTORY).display());
    fs::write(&file, fs::read_to_string(&file).unwrap() + &directories).unwrap();
    fs::remove_dir_all(cluster.data("2")).unwrap();
    assert_eq!(kafka.run(&["format", &file.to_string_lossy(), "topicfsTopicfsTopicfsQ"])["code"], 0);
    ["100", "1", "2"].iter().for_each(|node| cluster.start(kafka, node));
    cluster
}

#[test]
#[ignore = "needs a JVM"]
fn the_recipe_keeps_all_offsets_and_new_producers_lose_nothing() {
    let Some((mut kafka, mut doomed)) = Kafka::start().filter(|_| has("kcat")).zip(Kafka::start()) else {
        return;
    };
    let cluster = start_cluster(&mut kafka);
    let boot = cluster.boot("1");
    let address = format!("kafka://{boot}");
    let session = Session::new().with("NEW", &address).with("K", address).with("T", "t").with("BACKUP", "b");
    let (committed, last) = write_backup(&session);
    kafka.run(&["create", boot, "t", "1:2", "retention.ms=-1", "min.insync.replicas=2"]);

    let manual = document("docs/repair.md");
    let [.., before, moving, after] = scripts(&manual)[..] else { panic!("no recipe") };
    session.run(before);
    session.says(2, after, "--only groups needs the files");
    for broker in BROKERS {
        kafka.run(&["stop", broker]);
    }
    for directory in ["1", "2", SECOND_DIRECTORY] {
        session.run(&format!("DATA={}\n{moving}", cluster.data(directory).display()));
    }
    // One replica is too few to move the high watermark.
    cluster.start(&mut doomed, "2");
    wait_until("the end is known", || {
        kafka.try_run(&["offsets", cluster.boot("2"), "t"])["latest"] == last + 1
    });
    cluster.start(&mut kafka, "1");
    for broker in BROKERS {
        wait_until("all replicas are in sync", || {
            let listing = session.run(&format!("kcat -L -m 30 -b {}", cluster.boot(broker)));
            !listing.contains("leader -1")
                && ["isrs: 1,2", "isrs: 2,1"].iter().any(|both| listing.contains(both))
        });
    }
    session.run(after);
    assert_eq!(consumed(&session), Vec::from_iter(committed.iter().map(|offset| (*offset, *offset))));
    let commits = |source| {
        session.run(&format!("topicfs groups {source} g-classic | awk '{{print $2, $3, $4}}' | sort"))
    };
    assert_eq!(commits("$NEW"), commits("b"));
    assert_eq!(kafka.run(&["produce", boot, "t", "2"])["last"], last + 2);
    kafka.run(&["transact", boot, "t", "1"]);
    wait_until("a committed consumer has the new records", || {
        kafka.run(&["records", boot, "t", "read_committed"])["records"].as_array().unwrap().len()
            == committed.len() + 4
    });

    kafka.run(&["elect", boot, "t", "2:1"]);
    doomed.kill();
    kafka.run(&["leader", boot, "t", "1", "1"]);
    cluster.start(&mut kafka, "2");
    kafka.run(&["elect", boot, "t", "2:1"]);
    check_cleaner(&mut kafka, boot, "t", &session, &committed);
    ["1", "2", "100"].iter().for_each(|node| _ = kafka.run(&["stop", node]));
}
