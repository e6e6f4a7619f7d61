//! `restore --keep-offsets`: an old offset skips no record, and no consumer sees a filler.

use std::fs;
use std::process::Stdio;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::{ApiKey, ApiVersionsRequest, ProduceRequest};
use kafka_protocol::records::Compression;

use super::Session;
use super::restore::PROPERTIES;
use crate::common::batches::Plan;
use crate::common::kafka::{Brokers, Kafka};
use crate::common::model::Numbers;
use crate::common::mounted::{has, wait_until};
use crate::common::process::Run;
use crate::common::relay::Relay;
use crate::common::shown::ShownRecord;
use crate::common::simulated::FIRST_TIME;
use crate::common::size::scaled;

const RESTORE: &str = "topicfs restore d $K --keep-offsets --rename t=$T";
const POLICY: &str =
    "create.topic.policy.class.name=ServicePolicy\nalter.config.policy.class.name=ServicePolicy\n";
/// The cleaner is quick, and a crowded machine doesn't fence a broker.
pub(super) const TIMES: &str = "log.cleaner.backoff.ms=200\nbroker.session.timeout.ms=15000\n";

/// Writes `d/t-0`, whose start lies within its first batch. Each value is its offset. Returns the committed offsets, and the end.
pub(super) fn write_log(session: &Session, base: i64, seed: u64) -> (Vec<i64>, i64) {
    let mut numbers = Numbers::new(seed);
    let mut bytes = Vec::new();
    let mut committed = Vec::new();
    let mut end = base;
    for _ in 0..8 {
        let offsets = end..end + 2 + numbers.below(3) as i64;
        let record = |offset: i64| {
            ShownRecord::new(offset, FIRST_TIME + offset - base, offset.to_string())
                .with_key(offset.to_string())
        };
        let batch = Plan { producer: 0, ..Plan::of(offsets.clone().map(record).collect(), Compression::Lz4) };
        let marker = (!seed.is_multiple_of(3) && numbers.below(2) == 0).then(|| numbers.below(2) == 0);
        bytes.extend(Plan { is_transactional: marker.is_some(), ..batch }.bytes());
        bytes.extend(marker.iter().flat_map(|commits| Plan::marker(offsets.end, 0, *commits).bytes()));
        end = offsets.end + i64::from(marker.is_some());
        committed.extend(offsets.filter(|offset| *offset > base && marker != Some(false)));
    }
    session.run(&format!("mkdir -p d/t-0; expire {}", base + 1));
    fs::write(session.path(&format!("d/t-0/{base:020}.log")), bytes).unwrap();
    (committed, end)
}

/// Returns the new offsets and the old ones, as kcat reads them from the first time on.
pub(super) fn consumed(session: &Session) -> Vec<(i64, i64)> {
    let read = |from| {
        session.run(&format!(r"kcat -qeC -X fetch.wait.max.ms=10 -X isolation.level=read_uncommitted -b ${{K#kafka://}} -t $T -o {from} -f '%o %s\n'"))
    };
    let lines = read("beginning");
    assert_eq!(lines, read("s@1"));
    let pairs = lines.lines().map(|line| line.split_once(' ').unwrap());
    pairs.map(|(new, old)| (new.parse().unwrap(), old.parse().unwrap())).collect()
}

fn session_for(boot: &str, topic: &str) -> Session {
    Session::new().with("K", format!("kafka://{boot}")).with("T", topic)
}

fn check_random(boot: &str, seed: u64) {
    let session = session_for(boot, &format!("random-{seed}"));
    let (committed, end) = write_log(&session, [0, 99_999, 234_567, 7][seed as usize % 4], seed);
    let options = [
        "",
        "-o cleanup.policy=compact",
        "-o compression.type=gzip",
        "-o max.message.bytes=9000",
        "-o message.timestamp.type=LogAppendTime",
    ];
    let restore = format!("{RESTORE} {} --execute", options[seed as usize % 5]);
    let plan = session.run(&restore);
    let expected = Vec::from_iter((end - committed.len() as i64..).zip(committed));
    assert_eq!(consumed(&session), expected, "seed {seed}");
    let exact = expected.iter().find(|(new, old)| new == old).map_or(end, |(new, _)| *new);
    let is_named = plan.contains(&format!("exact from {exact} on"));
    assert!(is_named || exact == expected[0].1 && !plan.contains("exact from"), "seed {seed}: {plan}");
    let forgotten = ["", "state"][seed as usize % 2];
    session.run(&format!(
        "rm -rf {forgotten}; printf '%s\\t%s\\n' {end} {end} | topicfs append d t/0/append.tsv"
    ));
    session.says(0, &format!("{restore} --resume"), &format!("restored {} records", expected.len() + 1));
    assert_eq!(consumed(&session), [expected, vec![(end, end)]].concat(), "seed {seed}");
}

/// Returns the session of a restore that was killed among its fillers, and the records that it should bring.
fn killed(kafka: &mut Kafka, boot: &str, topic: &str) -> (Session, Vec<(i64, i64)>) {
    let session = session_for(boot, topic);
    kafka.run(&["create", boot, topic, "1", "retention.ms=-1"]);
    // It could never reach this offset during the test, and the source is then replaced by a shorter one.
    write_log(&session, 1 << 40, 0);
    let restoring = session
        .command(&format!("exec {RESTORE} --execute"))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .start();
    let mut end = || kafka.run(&["offsets", boot, topic])["latest"].as_i64().unwrap();
    wait_until("there are fillers", || end() > 0);
    drop(restoring);
    session.says(2, "topicfs restore d $K --rename t=$T --resume", "add --keep-offsets");
    session.says(0, &format!("{RESTORE} --resume; rm -r d"), "filling takes");
    let (committed, _) = write_log(&session, end() + 1_000_000, 0);
    (session, committed.into_iter().map(|offset| (offset, offset)).collect())
}

fn check_interruptions(kafka: &mut Kafka, boot: &str) {
    let (session, expected) = killed(kafka, boot, "killed");
    session.run(&format!("{RESTORE} --resume --execute"));
    assert_eq!(consumed(&session), expected);
    // Fillers can't close a gap behind restored records.
    let end = expected.last().unwrap().0 + 1;
    fs::write(session.path(&format!("d/t-0/{end:020}.log")), Plan::marker(end, 0, true).bytes()).unwrap();
    session.says(2, &format!("{RESTORE} --resume"), "fillers can only come before the first record");

    let (session, _) = killed(kafka, boot, "disturbed");
    session.run("echo other | kcat -P -b ${K#kafka://} -t $T");
    session.says(
        2,
        &format!("{RESTORE} --resume"),
        "other producers have written to partition 0 between its filler records",
    );

    // This record has neither a key nor a value, and is still no filler.
    let session = session_for(boot, "foreign");
    write_log(&session, 50, 0);
    session.run(r#"echo '{"value":null}' | topicfs append --create --partitions 1 $K $T/0/append.jsonl"#);
    session.says(2, &format!("{RESTORE} --resume --execute"), "refused");
    assert_eq!(kafka.run(&["offsets", boot, "foreign"])["earliest"], 0);
}

fn check_refusals(kafka: &mut Kafka, boot: &str) {
    let session = session_for(boot, "fixed");
    write_log(&session, 50, 0);
    session.says(0, "topicfs restore d $K", "offsets change in t; --keep-offsets");
    session.says(0, RESTORE, " bytes of traffic");
    session.says(2, &format!("{RESTORE} -X enable.idempotence=false"), "needs enable.idempotence");
    kafka.run(&["create", boot, "fixed", "1", "cleanup.policy=compact"]);
    session.says(2, RESTORE, "a compacted topic can't delete fillers");
    session.says(
        2,
        &format!("T=fixed-new; {RESTORE} -o cleanup.policy=compact --execute"),
        "compaction can't be enabled",
    );
    assert_eq!(kafka.run(&["offsets", boot, "fixed-new"])["latest"], 0);
}

/// Another producer may write after the first batch of fillers. Some brokers confirm a repeated batch without its offset.
fn check_confirmations(kafka: &mut Kafka, boot: &str, relay: &Relay) {
    for (has_other_writer, tells_offsets) in [(true, true), (true, false), (false, false)] {
        let topic = format!("confirmed-{has_other_writer}-{tells_offsets}");
        let session = session_for(boot, &topic);
        let (committed, _) = write_log(&session, 250_000, 0);
        let mut other_writer =
            has_other_writer.then(|| session.command("echo other | kcat -P -b ${K#kafka://} -t $T"));
        relay.rewrite::<ProduceRequest>(move |answer| {
            let part = &mut answer.responses[0].partition_responses[0];
            if let Some(mut writer) = other_writer.take_if(|_| part.error_code == 0) {
                assert_eq!(writer.outcome().0, 0);
            }
            if !tells_offsets && (1..250_000).contains(&part.base_offset) {
                part.error_code = ResponseError::DuplicateSequenceNumber.code();
            }
        });
        let restore = format!("K=kafka://{}; {RESTORE} --execute", relay.address);
        if has_other_writer {
            session.says(2, &restore, "other producers have written to");
            session.says(2, &format!("{restore} --resume"), "refused");
            assert_eq!(kafka.run(&["offsets", boot, &topic])["earliest"], 0);
        } else {
            session.run(&restore);
            assert_eq!(consumed(&session), Vec::from_iter(committed.iter().map(|offset| (*offset, *offset))));
        }
    }
}

fn check_service_without_deletion(relay: &Relay) {
    relay.rewrite::<ApiVersionsRequest>(|answer| {
        answer.api_keys.retain(|api| api.api_key != ApiKey::DeleteRecords as i16);
    });
    let session = session_for(&relay.address, "undeletable");
    write_log(&session, 50, 0);
    session.says(2, &format!("{RESTORE} --execute"), "needs the request DeleteRecords");
    assert!(!session.run("kcat -L -b ${K#kafka://}").contains("undeletable"));
}

/// Gives the first record's key a new value. The cleaner must then remove that record, and keep the others in their places.
pub(super) fn check_cleaner(
    kafka: &mut Kafka,
    boot: &str,
    topic: &str,
    session: &Session,
    committed: &[i64],
) {
    kafka.run(&[
        "configure",
        boot,
        topic,
        "cleanup.policy=compact",
        "segment.ms=100",
        "min.cleanable.dirty.ratio=0",
    ]);
    let mut offsets = Vec::new();
    wait_until("the cleaner has removed the first record", || {
        session.run(&format!("echo {}:new | kcat -P -K: -b {boot} -t {topic}", committed[0]));
        let answer = kafka.run(&["records", boot, topic, "read_uncommitted"]);
        offsets =
            answer["records"].as_array().unwrap().iter().map(|record| record[0].as_i64().unwrap()).collect();
        offsets[0] != committed[0]
    });
    assert!(offsets.starts_with(&committed[1..]), "{offsets:?}");
}

/// The deleted fillers have no keys, and share a segment with the first records.
fn check_compacted(kafka: &mut Kafka, boot: &str) {
    let session = session_for(boot, "compacted");
    let (committed, _) = write_log(&session, 150_000, 0);
    session.run(&format!("{RESTORE} -o cleanup.policy=compact --execute"));
    check_cleaner(kafka, boot, "compacted", &session, &committed);
}

/// The one record that follows the restore closes the first segment.
fn check_compaction_lag(boot: &str) {
    let session = session_for(boot, "lagging");
    let restore = format!("{RESTORE} -o cleanup.policy=compact,max.compaction.lag.ms=1000");
    let remedy = "-o lagging:min.cleanable.dirty.ratio=0.4";
    session.run(r"mkdir d; printf 'k\t%s\n' {0..9} | topicfs append --create d t/0/append.tsv; expire 5");
    session.says(0, &restore, remedy);
    assert!(!session.run(&format!("{restore} {remedy} --execute 2>&1")).contains("the cleaner"));
    session.run("sleep 1.1; echo other:10 | kcat -P -K: -b ${K#kafka://} -t $T");
    wait_until("the old values are gone", || session.run("kcat -qeC -b ${K#kafka://} -t $T") == "9\n10\n");
}

/// The first plan of a migration names the topics that its last step may refuse, and both remedies work.
fn check_two_steps(kafka: &mut Kafka, boot: &str) {
    const WARNING: &str = "gaps in the new offsets of two-keyed, two-txn. Unless";
    let session = session_for(boot, "");
    for (topic, policy) in [("two-plain", "delete"), ("two-keyed", "compact"), ("two-txn", "delete")] {
        kafka.run(&["create", boot, topic, "1", "retention.ms=-1", &format!("cleanup.policy={policy}")]);
    }
    let write = |kafka: &mut Kafka| {
        kafka.run(&["scatter", boot, "two-txn", "36", "1", "lz4", "true"]);
        session.run("for t in plain keyed; do echo k:v | kcat -P -K: -b ${K#kafka://} -t two-$t; done");
        session.run("topicfs backup $K b 'two-*'");
    };
    let restore = |prefix: &str, source: &str| {
        let renames = ["plain", "keyed", "txn"].map(|kind| format!("--rename two-{kind}={prefix}-{kind}"));
        format!("topicfs restore {source} $K 'two-*' --keep-offsets --resume {}", renames.join(" "))
    };
    let [heeding, ignoring] = ["heeding", "ignoring"].map(|prefix| restore(prefix, "b") + " --execute");
    write(kafka);
    session.says(0, &restore("live", "$K"), WARNING);
    session.says(0, &format!("{ignoring} --interim"), WARNING);
    let first = session.run(&format!("{heeding} --interim --exclude two-keyed --exclude two-txn 2>&1"));
    write(kafka);
    let last = session.run(&format!("{heeding} 2>&1"));
    assert!(!first.contains("refuse") && !last.contains("refuse"), "{first}{last}");
    session.says(2, &ignoring, "Delete the topic in the destination");
    kafka.run(&["delete-topic", boot, "ignoring-txn"]);
    wait_until("the topic is gone", || !session.run("kcat -L -b ${K#kafka://}").contains("ignoring-txn"));
    session.run(&ignoring);
}

#[test]
#[ignore = "needs a JVM"]
fn each_partition_ends_at_its_old_offset() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat")) else { return };
    let cluster = Brokers::with(&mut kafka, 1, &format!("{PROPERTIES}{POLICY}{TIMES}"));
    ["100", "1"].iter().for_each(|node| cluster.start(&mut kafka, node));
    let boot = cluster.boot("1");
    (0..scaled(10).max(5)).for_each(|seed| check_random(boot, seed));
    check_interruptions(&mut kafka, boot);
    check_refusals(&mut kafka, boot);
    check_compacted(&mut kafka, boot);
    check_compaction_lag(boot);
    check_two_steps(&mut kafka, boot);
    check_confirmations(&mut kafka, boot, cluster.relay("1"));
    check_service_without_deletion(cluster.relay("1"));
    ["1", "100"].iter().for_each(|node| _ = kafka.run(&["stop", node]));
}
