//! Single transactions of a real broker, for the cases that the bank meets only by chance.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use kafka_protocol::records::Compression;

use super::Session;
use super::restore::guarded_broker;
use crate::common::batches::{Plan, plain_batch};
use crate::common::kafka::{Broker, Kafka};
use crate::common::mounted::{Mounted, has, wait_until};
use crate::common::python;
use crate::common::shown::ShownRecord;

const REPARTITION: &str = "app-x-repartition";
const TORN_PLAN: &str = "transaction consistency not guaranteed: the disks have only parts";
const TORN: &str = "transactions: unknown: the disks have only parts";
const JOURNAL: &str = "__transaction_state-0/00000000000000000000.log";
const CONSISTENT: &str = "transactions: consistent";

/// Copies the broker's disk after each transaction, into the directories `0` to `3`.
/// The patterns must not match a file that the broker renames, such as `partition.metadata.tmp`.
fn record_disks(session: &Session) {
    session.run(&format!(
        "keep() {{ mkdir $1; (cd $DATA; cp --parents -t $OLDPWD/$1 meta.properties */partition.metadata */*.log); }}
        seq 5 | kcat -P -b ${{K#kafka://}} -t in; keep 0
        $FORWARD app in 1 out {REPARTITION}; keep 1
        $FORWARD app {REPARTITION} 2 out other; keep 2
        $FORWARD app {REPARTITION} 2 out other; keep 3"
    ));
}

/// Makes `d` of the copy `late`, except for one topic.
fn mix_disks(session: &Session, late: u8, early: u8, topic: &str) {
    session.run(&format!("rm -rf d flat; cp -r {late} d; cp -r {early}/{topic}-* d"));
}

fn number_in(bytes: &[u8]) -> i64 {
    bytes.iter().fold(0, |number, byte| number * 256 + i64::from(*byte))
}

fn batches_of(segment: &Path) -> Vec<Vec<u8>> {
    let bytes = fs::read(segment).unwrap();
    let mut rest = bytes.as_slice();
    std::iter::from_fn(|| Some(rest.split_off(..12 + number_in(rest.get(8..12)?) as usize)?.to_vec()))
        .collect()
}

/// Appends thousands of records about another transactional id, `pause_ms` after the last batch.
fn extend_journal(data: &Path, thousands: i64, pause_ms: i64) {
    let mut batches = batches_of(&data.join(JOURNAL));
    let last = batches.last().unwrap().clone();
    let end = number_in(&last[..8]) + number_in(&last[23..27]) + 1;
    let leader_epoch = &last[12..16];
    let time = number_in(&last[35..43]) + pause_ms;
    let tombstone =
        |offset| ShownRecord { value: None, ..ShownRecord::new(offset, time, "").with_key(*b"\0\0\0\x01x") };
    let batch = plain_batch((0..1000).map(tombstone));
    for index in 0..thousands {
        batches
            .push([&(end + 1000 * index).to_be_bytes(), &batch[8..12], leader_epoch, &batch[16..]].concat());
    }
    fs::write(data.join(JOURNAL), batches.concat()).unwrap();
}

/// For an hour, a coordinator has failed to write the last marker into `other`.
fn check_old_prepare(session: &Session) {
    mix_disks(session, 3, 3, "out");
    let data = session.path("d");
    // The journal ends with the Complete record, and with that of the next producer.
    for (segment, lost) in [(JOURNAL, 2), ("other-0/00000000000000000000.log", 1)] {
        let batches = batches_of(&data.join(segment));
        fs::write(data.join(segment), batches[..batches.len() - lost].concat()).unwrap();
    }
    extend_journal(&data, 5, 0);
    extend_journal(&data, 1, 3_600_000);
    session.says(
        0,
        "topicfs salvage --flatten --dry-run -o flat d",
        "an unfinished transaction reaches back",
    );
}

fn check_disks(session: &Session) {
    mix_disks(session, 3, 2, "other");
    session.says(0, "topicfs salvage --flatten --dry-run -o flat d", TORN);
    session.says(
        0,
        "topicfs salvage --flatten --cut --format json -o flat d; holds 1 2 flat out",
        r#""verdict": "consistent""#,
    );

    // Only the group shows that there was a transaction.
    mix_disks(session, 1, 0, "out");
    session.says(0, "topicfs restore d $K in out --rename in=new-in --rename out=new-out", TORN_PLAN);

    let purged = format!(
        r"printf '0\n1\n{REPARTITION} 0 2\n' > d/log-start-offset-checkpoint; topicfs salvage --flatten --dry-run -o flat d"
    );
    mix_disks(session, 3, 3, "out");
    session.says(0, &purged, CONSISTENT);
    for topic in ["out", "__consumer_offsets", "__transaction_state"] {
        mix_disks(session, 3, 1, topic);
        session.says(2, &format!("{purged} --cut"), "Kafka has removed records");
    }
    // Only the purge shows that there was a transaction.
    mix_disks(session, 1, 3, REPARTITION);
    session.says(0, &purged, "Kafka has removed records");
}

/// The broker's topics stand for moved files that have no cut.
fn check_moved_files(kafka: &mut Kafka, boot: &str, session: &Session) {
    mix_disks(session, 3, 2, "__consumer_offsets");
    let restore = "topicfs restore d $K out other --only groups";
    session.run(restore);
    session.says(2, &format!("{restore} --cut"), "out: partition 0 differs from the source at offset 4");
    session.says(2, &format!("{restore} -o retention.ms=1"), "would delete 3 of 3 records");
    kafka.run(&["delete-records", boot, "out", "1"]);
    session.says(2, restore, "differs from the source at offset 0");
}

fn check_hidden_group(kafka: &mut Kafka, boot: &str, session: &Session) {
    const HIDDEN: &str = r#""reason":"the user lacks the ACL DESCRIBE on these groups: app""#;
    kafka.run(&["acl", boot, "ALLOW", "READ", "TOPIC", "*"]);
    session.says(0, "topicfs backup --json $R hidden", HIDDEN);
    assert_eq!(session.run("topicfs groups --json hidden"), "");
    session.says(0, "topicfs backup $K hidden; topicfs backup --json $R hidden", HIDDEN);
    kafka.run(&["acl", boot, "ALLOW", "READ", "GROUP", "app"]);
    session.says(0, "topicfs backup --json $R hidden", r#"{"verdict":"consistent"}"#);
}

/// One transaction has been open for more records than a reading may keep. No coordinator knows the other.
fn check_open_transactions(kafka: &mut Kafka, broker: &Broker, boot: &str, session: &Session) {
    kafka.run(&["commit-in-transaction", boot, "app", "in", "5"]);
    (0..15).for_each(|_| _ = kafka.run(&["transact", boot, "other", "1"]));
    kafka.run(&["acl", boot, "ALLOW", "READ", "GROUP", "later"]);
    broker.stop(kafka);
    extend_journal(&broker.data(), 1300, 0);
    let hanging = Plan {
        producer: 999_999,
        is_transactional: true,
        ..Plan::of(vec![ShownRecord::new(0, 1, "hangs")], Compression::None)
    };
    fs::write(broker.data().join(format!("stuck-0/{:020}.log", 0)), hanging.bytes()).unwrap();
    // Only a recovery reads the producers of a log without a snapshot.
    session.run("rm $DATA/.kafka_cleanshutdown");
    broker.start(kafka);
    session.run("$FORWARD later in 1 stuck");
    assert_eq!(kafka.run(&["records", boot, "stuck", "read_committed"])["records"], serde_json::json!([]));
    session.says(0, "topicfs backup --json $R as-reader in", r#"{"verdict":"consistent"}"#);
    session.says(0, "topicfs backup --json $K b", r#"{"verdict":"consistent"}"#);
    assert_eq!(session.run(r#"topicfs groups --json b app | jq 'select(.topic == "in").offset'"#), "1\n");
    session.run("holds 1 5 --committed b in; holds 1 1 --committed b stuck");
}

/// A script may remember the last offset that it has read, in whichever way.
fn check_warnings(session: &Session) {
    const ADVICE: &str = "use --bookmark or -o nocut";
    for words in [
        "cat b stuck",
        "cat --committed b stuck",
        "cat b stuck/0@committed/log",
        "cat b stuck/all@committed/log",
        "grep --committed 1 b stuck",
    ] {
        session.says(0, &format!("topicfs {words}"), ADVICE);
    }
    for words in [
        "b stuck@uncommitted",
        "--committed b other",
        "--committed --to 5 b in",
        "--committed --bookmark ./mark b stuck",
    ] {
        assert!(!session.run(&format!("topicfs cat {words} 2>&1")).contains(ADVICE), "{words}");
    }
    let Some(mounted) = Mounted::new(session.path("b")) else { return };
    symlink(mounted.point(), session.path("k")).unwrap();
    assert_eq!(session.run("cat k/stuck/0@committed/log"), "1\n");
    wait_until("the mount has warned", || mounted.log().contains(ADVICE));
}

/// Only the history still has the transaction that hangs.
fn check_history(kafka: &mut Kafka, boot: &str, session: &Session) {
    let flatten = "topicfs salvage --flatten --dry-run -o flat";
    session.says(0, &format!("{flatten} b/history stuck"), CONSISTENT);
    kafka.run(&["delete-records", boot, "stuck", "3"]);
    session.says(0, &format!("topicfs backup $K b; {flatten} b stuck"), CONSISTENT);
    session.says(0, &format!("{flatten} b/history stuck"), "transactions: unknown: stuck: the markers");
}

#[test]
#[ignore = "needs a JVM and Python packages"]
fn consistent_is_claimed_only_with_proof() {
    let Some((mut kafka, python)) = Kafka::start().filter(|_| has("kcat")).zip(python::with_packages())
    else {
        return;
    };
    let (broker, boot, session) = guarded_broker(&mut kafka);
    let forward = format!(
        "{}/python3 {}/tests/brokers/forward.py {boot}",
        python.display(),
        env!("CARGO_MANIFEST_DIR")
    );
    let session = session.with("FORWARD", forward).with("DATA", broker.data().to_string_lossy());
    for topic in ["out", "other", "stuck", REPARTITION, "in"] {
        kafka.run(&["create", &boot, topic, "1", "retention.ms=-1"]);
    }
    record_disks(&session);
    check_disks(&session);
    check_old_prepare(&session);
    check_moved_files(&mut kafka, &boot, &session);
    check_hidden_group(&mut kafka, &boot, &session);
    check_open_transactions(&mut kafka, &broker, &boot, &session);
    check_warnings(&session);
    check_history(&mut kafka, &boot, &session);
    broker.stop(&mut kafka);
}
