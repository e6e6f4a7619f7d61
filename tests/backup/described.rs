//! The plan of a restore uses the facts that a backup has of its segments. It says the same as a plan that reads all records.

use kafka_protocol::records::Compression;
use serde_json::Value;

use super::Session;
use super::law::session_of;
use super::restore::PROPERTIES;
use crate::common::batches::Plan;
use crate::common::kafka::{Broker, Kafka};
use crate::common::model::Numbers;
use crate::common::process::Run;
use crate::common::shown::ShownRecord;
use crate::common::simulated::{Log, SimulatedCluster};
use crate::common::size::scaled;

const HOUR_MS: i64 = 3_600_000;
const CODECS: [Compression; 4] = [Compression::None, Compression::Gzip, Compression::Lz4, Compression::Zstd];
const FLAGS: [&str; 7] = [
    "",
    "--keep-offsets",
    "-o retention.ms=109800000",
    "-o retention.ms=109800000 --allow-expired",
    "-o cleanup.policy=compact",
    "-o max.message.bytes=3000",
    "-o isolation=read_uncommitted --keep-offsets",
];

/// Adds a batch of any kind. Its records are about `age_hours` old.
fn append(log: &mut Log, age_hours: i64, numbers: &mut Numbers) {
    let time = jiff::Timestamp::now().as_millisecond() - (age_hours + numbers.below(2) as i64) * HOUR_MS;
    let record = |offset| {
        let len = if numbers.below(40) == 0 { 5000 } else { 30 };
        let plain = ShownRecord { value: Some(numbers.bytes(len)), ..ShownRecord::new(offset, time, "") };
        if numbers.below(60) == 0 { plain } else { plain.with_key(offset.to_string()) }
    };
    let records = Vec::from_iter((log.end..log.end + 3).map(record));
    let plan = Plan::of(records, CODECS[numbers.below(CODECS.len())]);
    let is_transactional = numbers.below(6) == 0;
    log.append_batch(if is_transactional { Plan { producer: 1, is_transactional, ..plan } } else { plan });
    if is_transactional && numbers.below(4) > 0 {
        log.append_batch(Plan::marker(log.end, 1, numbers.below(4) > 0));
    }
}

/// Returns the status, the plan and the messages. It also returns the bytes that the plan has not read.
fn plan(session: &Session, words: &str) -> ((i32, Value, String), u64) {
    let (status, output, said) = session.command(&format!("topicfs restore --json {words} $K")).outcome();
    let mut plan: Value = serde_json::from_str(&output).expect(&said);
    // They have the ages of the runs.
    plan["plan"]["earlier_runs"].take();
    let unread = plan["plan"]["topics"][0]["unread_bytes"].take().as_u64().unwrap();
    ((status, plan, said), unread)
}

fn check(boot: &str, seed: u64) -> u64 {
    let cluster = SimulatedCluster::start(2, seed);
    let session = session_of(&cluster).with("K", format!("kafka://{boot}"));
    let mut numbers = Numbers::new(seed);
    let policy = ["delete", "compact"][numbers.below(2)];
    cluster.with(|state| {
        state.configs.extend((!seed.is_multiple_of(4)).then(|| ("cleanup.policy", policy.to_owned())));
    });
    for age_hours in [50, 40, 30, 20] {
        cluster.with(|state| {
            for log in &mut state.logs {
                log.delete_before(log.start + numbers.below(5).min((log.end - log.start) as usize) as i64);
                (0..10).for_each(|_| append(log, age_hours, &mut numbers));
            }
            let last = state.logs[1].end - 5;
            state.logs[1].compact(|record| record.offset < last && numbers.below(9) == 0);
            let log = &mut state.logs[1];
            let time = log.records().last().unwrap().timestamp;
            log.append(vec![ShownRecord::new(log.end, time, "last").with_key("last")]);
        });
        session.run("topicfs backup -o segment.bytes=700 $S b");
    }
    let mut unread = 0;
    for flags in FLAGS {
        let words = format!("{flags} {}", ["b", "b/history"][numbers.below(2)]);
        let (quick, bytes) = plan(&session, &words);
        assert_eq!((quick, 0), plan(&session, &format!("--scan {words}")), "seed {seed}: {words}");
        unread += bytes;
    }
    unread
}

#[test]
#[ignore = "needs a JVM and an S3 server"]
fn the_plan_is_the_same_as_after_a_scan_and_a_restore_downloads_each_segment_once() {
    let (Some(mut kafka), Some(session)) = (Kafka::start(), Session::with_bucket()) else { return };
    let broker = Broker::with(&mut kafka, PROPERTIES);
    broker.start(&mut kafka);
    assert!((0..scaled(12).max(2)).all(|seed| check(&broker.boot, seed) > 0));

    let front = session.store.as_ref().unwrap().front.clone();
    let session = session.with("K", format!("kafka://{}", broker.boot));
    session.run(
        "echo | topicfs append --create --partitions 1 $K once; for n in $(seq 30); do seq 500 | topicfs append $K once; done
        topicfs backup -o segment.bytes=1000 $K $B once",
    );
    let segments = front.take_requests().iter().filter(|(line, _)| line.contains(".log ")).count();
    session.says(0, "topicfs restore $B $K --rename once=twice", "the plan has not read");
    session.run("topicfs restore $B $K --rename once=twice --execute");
    let downloads = front.take_requests().iter().filter(|(line, _)| line.contains(".log ")).count();
    assert!(segments > 20 && downloads <= segments + 2, "{downloads} for {segments}");
    session.run("topicfs cat $K twice | diff - <(topicfs cat $K once)");

    session.run("rclone copy store:logs/b c; printf x | dd bs=1 seek=99 conv=notrunc of=$(ls c/data/*/once-0/* | sed -n 9p)");
    session.says(0, "topicfs restore c $K --rename once=holed", "--scan finds them now");
    for flag in ["--scan", "--execute"] {
        session.says(1, &format!("topicfs restore c $K --rename once=holed {flag}"), "not restored: ");
    }
    broker.stop(&mut kafka);
}
