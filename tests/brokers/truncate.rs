//! Compares truncation with Kafka's `UnifiedLog.truncateTo` on copies of the same partition. Then Kafka loads
//! the result of topicfs, after a clean and after an unclean stop.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::common::crashes::{self, INTERVAL};
use crate::common::fixtures;
use crate::common::kafka::{Broker, Kafka, check_loads};
use crate::common::model::Numbers;
use crate::common::recovering::{hashes, logs};
use crate::common::salvaged::{files, scratch};
use crate::common::size::{scaled_minimum, some_of};
use crate::common::story;
use crate::common::truncating::{data_of, truncate};
use topicfs::internals::format::batch::Limits;
use topicfs::internals::format::{checkpoint, snapshot};
use topicfs::internals::units::{Offset, TopicPartition};
use topicfs::internals::write::append::recovery::{Plan, RecoveryInput};
use topicfs::internals::write::append::written_down;

/// The number of random logs.
const CASES: u64 = 150;
/// The number of truncations of each random log.
const OFFSETS: usize = 4;
/// The largest number of truncations of each partition in the fixtures.
const MAX_TRUNCATIONS: usize = 8;

/// Fixtures that can't be used: those of an unclean stop, and tiered topics, whose leader epochs begin before
/// the local files.
const NOT_STOPPED: [&str; 3] = ["live", "unclean", "tiered"];

#[derive(Debug, Default)]
struct Counts {
    logs: usize,
    cut: usize,
    nothing: usize,
    anew: usize,
    across: usize,
}

#[test]
#[ignore = "needs a JVM"]
fn fixtures_are_truncated_as_by_kafka() {
    let Some(mut kafka) = Kafka::start() else { return };
    let (mut counts, mut faults) = (Counts::default(), Vec::new());
    let mut numbers = Numbers::new(1);
    for case in some_of(fixtures::cases().into_iter().filter(|case| !NOT_STOPPED.contains(&&*case.name))) {
        for data in case.data_dirs() {
            let starts = log_starts(&data);
            for (name, partition) in written_down::partitions(&data).unwrap() {
                let start = starts.get(&name.to_string()).copied().unwrap_or(0);
                if !is_sound(&partition, &name) {
                    continue;
                }
                counts.logs += 1;
                for to in offsets(&partition, &mut numbers) {
                    let what = format!("{} {} {name} to {to}", case.version, case.name);
                    let compared = compare(&mut kafka, &partition, start, to, 4096, &mut counts);
                    faults.extend(compared.err().map(|fault| format!("{what}: {fault}")));
                }
            }
        }
    }
    println!("{counts:?}");
    assert!(faults.is_empty(), "{} faults\n{}", faults.len(), faults.join("\n"));
    assert!(counts.cut > scaled_minimum(500) && counts.across > scaled_minimum(50), "{counts:?}");
}

#[test]
#[ignore = "needs a JVM"]
fn random_logs_are_truncated_as_by_kafka() {
    let Some(mut kafka) = Kafka::start() else { return };
    let (mut counts, mut faults) = (Counts::default(), Vec::new());
    for seed in some_of(1..=CASES) {
        let mut numbers = Numbers::new(seed);
        let root = scratch();
        let partition = root.path().join("t-0");
        crashes::sound(seed, &partition);
        counts.logs += 1;
        let all = offsets(&partition, &mut numbers);
        for _ in 0..OFFSETS {
            let to = all[numbers.below(all.len())];
            let compared = compare(&mut kafka, &partition, 0, to, INTERVAL, &mut counts);
            faults.extend(compared.err().map(|fault| format!("{seed} to {to}: {fault}")));
        }
    }
    println!("{counts:?}");
    assert!(faults.is_empty(), "{} faults\n{}", faults.len(), faults.join("\n"));
    assert!(
        counts.cut > scaled_minimum(300)
            && counts.anew > scaled_minimum(5)
            && counts.across > scaled_minimum(50),
        "{counts:?}"
    );
}

/// Whether recovery finds no damage.
fn is_sound(partition: &Path, name: &TopicPartition) -> bool {
    let (log_start, limits) = (None, Limits::default());
    let known = RecoveryInput { recovery_point: Offset(0), log_start, index_interval_bytes: 4096, limits };
    Plan::new(partition, name, &known).is_ok_and(|plan| plan.cuts.is_empty())
}

fn log_starts(data: &Path) -> BTreeMap<String, i64> {
    let bytes = fs::read(data.join("log-start-offset-checkpoint")).unwrap_or_default();
    let offsets = checkpoint::parse_offsets(&bytes).unwrap_or_default();
    offsets.into_iter().map(|(name, offset)| (name.to_string(), offset.0)).collect()
}

/// At most [`MAX_TRUNCATIONS`] offsets to truncate to: the beginnings of segments and batches, the offsets
/// next to them, and one beyond the end.
fn offsets(partition: &Path, numbers: &mut Numbers) -> Vec<i64> {
    let mut found = Vec::new();
    for (name, log) in logs(partition) {
        let base: i64 = name[..20].parse().unwrap();
        found.extend([base - 1, base, base + 1]);
        let mut rest = &log[..];
        // The rest of the file is preallocated and contains zeros.
        while let Some((head, _)) = rest.split_first_chunk::<12>().filter(|(head, _)| head[8..] != [0; 4]) {
            let first = i64::from_be_bytes(head[..8].try_into().unwrap());
            found.extend([first, first + 1]);
            let size = u32::from_be_bytes(head[8..].try_into().unwrap());
            rest = rest.get(12 + size as usize..).unwrap_or_default();
        }
    }
    found.push(found.last().map_or(0, |last| last + 100));
    found.retain(|offset| *offset >= 0);
    found.sort_unstable();
    found.dedup();
    while found.len() > MAX_TRUNCATIONS {
        found.remove(numbers.below(found.len()));
    }
    found
}

fn compare(
    kafka: &mut Kafka,
    partition: &Path,
    start: i64,
    to: i64,
    interval: u64,
    counts: &mut Counts,
) -> Result<(), String> {
    let root = scratch();
    let ours = data_of(root.path(), partition, start);
    let theirs = root.path().join(partition.file_name().unwrap());
    fixtures::copy_into(partition, &theirs);
    let (start, interval_text) = (start.to_string(), interval.to_string());
    let dir = theirs.to_str().unwrap().to_owned();
    let answer = kafka.try_run(&["truncate", &dir, &start, &interval_text, &to.to_string()]);
    if answer.get("thrown").is_some() {
        return Err(format!("Kafka: {answer}"));
    }
    let truncation = truncate(&ours, to, interval, None).map_err(|error| error.to_string())?;
    let (before, end) = (truncation.before, truncation.after.end.0);
    if before.end.0 != answer["before"] {
        return Err(format!("ends at {}, for Kafka at {}", before.end, answer["before"]));
    }
    if truncation.cuts() != answer["done"] {
        return Err(format!("{truncation:?}, Kafka: {answer}"));
    }
    if truncation.cuts() {
        counts.cut += 1;
        counts.across += usize::from(end < to);
        counts.anew += usize::from(end == to && logs(&ours).values().all(Vec::is_empty));
    } else {
        counts.nothing += 1;
    }
    // Until its next start, Kafka reports the requested offset as the log end. The log start offset must not
    // be higher than the real end, or the next start would empty the log.
    let their_start = answer["logStart"].as_i64().unwrap().min(end).to_string();
    if truncation.cuts() && truncation.after.start.0.to_string() != their_start {
        return Err(format!("starts at {}, Kafka's at {their_start}", truncation.after.start));
    }
    kafka.run(&["load", &dir, &their_start, "true", &interval_text]);
    if logs(&ours) != logs(&theirs) {
        let lens = |of: &Path| logs(of).into_iter().map(|(name, log)| (name, log.len())).collect::<Vec<_>>();
        return Err(format!("{:?}, Kafka's {:?}", lens(&ours), lens(&theirs)));
    }
    if epochs(&ours) != epochs(&theirs) {
        return Err(format!("epochs {:?}, Kafka's {:?}", epochs(&ours), epochs(&theirs)));
    }
    same_producers(&ours, &theirs, end, truncation.cuts() && end > truncation.after.start.0)?;
    check_loads(kafka, &ours, truncation.after.start.0, end, interval)?;
    if truncation.cuts() {
        let mut problems = story::verify(ours.parent().unwrap());
        problems.retain(|line| !line.contains("meta.properties"));
        let before = {
            let root = scratch();
            data_of(root.path(), partition, start.parse().unwrap());
            story::verify(&root.path().join("data")).len()
        };
        if problems.len() > before {
            return Err(format!("{problems:?}"));
        }
    }
    Ok(())
}

fn epochs(partition: &Path) -> Vec<(i32, i64)> {
    let bytes = fs::read(partition.join("leader-epoch-checkpoint")).unwrap_or_default();
    let entries = checkpoint::parse_epochs(&bytes).unwrap();
    entries.iter().map(|entry| (entry.epoch.0, entry.start_offset.0)).collect()
}

/// Checks that both have the same producers in their snapshots, and after a truncation a snapshot at the log
/// end.
fn same_producers(ours: &Path, theirs: &Path, end: i64, is_cut: bool) -> Result<(), String> {
    let snapshots = |of: &Path| -> BTreeMap<String, PathBuf> {
        files(of).into_iter().filter(|(name, _)| name.ends_with(".snapshot")).collect()
    };
    let (mine, kafkas) = (snapshots(ours), snapshots(theirs));
    let last = format!("{end:020}.snapshot");
    if is_cut && !(mine.contains_key(&last) && kafkas.contains_key(&last)) {
        return Err(format!("{:?}, Kafka's {:?}", mine.keys(), kafkas.keys()));
    }
    for (name, path) in &mine {
        if name.as_str() > last.as_str() && is_cut {
            return Err(format!("{name} is behind the end"));
        }
        let Some(their) = kafkas.get(name) else { continue };
        let (mine, kafkas) = (producers(path).unwrap_or_default(), producers(their).unwrap_or_default());
        // At loading, Kafka drops expired producers. Only those with timestamps in the far future are
        // compared.
        let is_young = |producer: &&String| producer.contains("Timestamp(4");
        if mine.iter().filter(is_young).ne(kafkas.iter().filter(is_young)) {
            return Err(format!("{name}: {:?}, Kafka's {:?}", producers(path), producers(their)));
        }
    }
    Ok(())
}

fn producers(path: &Path) -> Option<Vec<String>> {
    let entries = snapshot::parse(&fs::read(path).unwrap()).ok()?;
    let mut shown: Vec<_> = entries.iter().map(|entry| format!("{entry:?}")).collect();
    shown.sort();
    Some(shown)
}

#[test]
#[ignore = "needs a JVM"]
fn a_broker_serves_and_continues_truncated_logs() {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::with(
        &mut kafka,
        "transaction.state.log.num.partitions=1\ntransaction.state.log.replication.factor=1\n\
         transaction.state.log.min.isr=1\n",
    );
    broker.start(&mut kafka);
    for topic in ["notes", "txn"] {
        kafka.run(&["create", &broker.boot, topic, "1", "segment.bytes=1048576"]);
    }
    kafka.run(&["produce", &broker.boot, "notes", "40"]);
    kafka.run(&["transact", &broker.boot, "txn", "5"]);
    let served = |kafka: &mut Kafka, topic| {
        let answer = kafka.run(&["records", &broker.boot, topic, "read_uncommitted"]);
        answer["records"].as_array().unwrap().clone()
    };
    let before = ["notes", "txn"].map(|topic| served(&mut kafka, topic));
    broker.stop(&mut kafka);
    let cut = [("notes", 25), ("txn", 8)].map(|(topic, to)| {
        let partition = broker.data().join(format!("{topic}-0"));
        truncate(&partition, to, 4096, None).unwrap().after.end.0
    });
    assert!(broker.data().join(".kafka_cleanshutdown").exists());
    let left = ["notes", "txn"].map(|topic| hashes(&broker.data().join(format!("{topic}-0"))));
    broker.start(&mut kafka);
    for ((topic, before), end) in ["notes", "txn"].into_iter().zip(&before).zip(cut) {
        let expected: Vec<_> = before.iter().filter(|record| record[0].as_i64().unwrap() < end).collect();
        // The cut has removed the end of a transaction, so it is open again. That doesn't affect
        // `read_uncommitted`.
        assert_eq!(served(&mut kafka, topic).iter().collect::<Vec<_>>(), expected, "{topic}");
        let next = kafka.run(&["produce", &broker.boot, topic, "1"])["last"].as_i64().unwrap();
        assert_eq!(next, end, "{topic}");
    }
    for (topic, left) in ["notes", "txn"].into_iter().zip(left) {
        let now = hashes(&broker.data().join(format!("{topic}-0")));
        assert!(
            left.keys().filter(|path| !now.contains_key(*path)).count() <= 1,
            "at most one file, a snapshot, was removed"
        );
    }
    broker.stop(&mut kafka);
    let problems = story::verify(&broker.data());
    assert!(problems.iter().all(|line| !line.contains("notes-0") && !line.contains("txn-0")), "{problems:?}");
}
