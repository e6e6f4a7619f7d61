//! `restore --keep-offsets`: an old offset skips no record, and no consumer sees a filler.

use std::fs;
use std::process::Stdio;

use kafka_protocol::records::Compression;

use super::Session;
use super::restore::PROPERTIES;
use crate::common::batches::Plan;
use crate::common::kafka::{Broker, Kafka};
use crate::common::model::Numbers;
use crate::common::mounted::{has, wait_until};
use crate::common::process::Run;
use crate::common::shown::ShownRecord;
use crate::common::simulated::FIRST_TIME;
use crate::common::size::scaled;

const RESTORE: &str = "topicfs restore d $K --keep-offsets --rename t=$T";
const POLICY: &str =
    "create.topic.policy.class.name=ServicePolicy\nalter.config.policy.class.name=ServicePolicy\n";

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
    session.says(2, &format!("{RESTORE} -X enable.idempotence=false"), "needs enable.idempotence");
    kafka.run(&["create", boot, "fixed", "1", "cleanup.policy=compact"]);
    session.says(2, RESTORE, "a compacted topic can't delete fillers");
    session.says(
        2,
        &format!("T=fixed-new; {RESTORE} -o cleanup.policy=compact --execute"),
        "would not become compacted",
    );
    assert_eq!(kafka.run(&["offsets", boot, "fixed-new"])["latest"], 0);
}

#[test]
#[ignore = "needs a JVM"]
fn each_partition_ends_at_its_old_offset() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat")) else { return };
    let broker = Broker::with(&mut kafka, &format!("{PROPERTIES}{POLICY}"));
    broker.start(&mut kafka);
    (0..scaled(10).max(5)).for_each(|seed| check_random(&broker.boot, seed));
    check_interruptions(&mut kafka, &broker.boot);
    check_refusals(&mut kafka, &broker.boot);
    broker.stop(&mut kafka);
}
