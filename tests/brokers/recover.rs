//! Compares recovery with Kafka's. Both recover the same files, and then Kafka's loader has to accept the
//! result of topicfs. `docs/repair.md` lists the intended differences.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::common::crashes::{self, Crash, INTERVAL};
use crate::common::fixtures;
use crate::common::kafka::{Kafka, check_loads};
use crate::common::recovering::{logs, make_unclean, recover_all};
use crate::common::salvaged::{files, scratch};
use crate::common::size::scaled;
use topicfs::internals::format::{checkpoint, snapshot};

const CASES: u64 = 1000;

/// Fixtures that Kafka's loader refuses even after recovery, because of files that recovery doesn't change.
const REFUSED: [&str; 3] = ["name-odd", "partition-metadata-bad", "partition-metadata-zero"];

#[test]
#[ignore = "needs a JVM"]
fn recovery_keeps_as_much_as_kafka_and_kafka_loads_the_result() {
    let Some(mut kafka) = Kafka::start() else { return };
    check_fixtures(&mut kafka);
    check_crashes(&mut kafka);
}

fn check_fixtures(kafka: &mut Kafka) {
    let mut faults = Vec::new();
    for case in fixtures::damage_cases() {
        let scratch = scratch();
        let data = scratch.path().join("data");
        fixtures::copy_into(&case.data(), &data);
        make_unclean(&data);
        let quarantine = scratch.path().join("quarantine");
        fs::create_dir(&quarantine).unwrap();
        let plans = recover_all(&data, &quarantine);
        let start = plans[0].start.0;
        let is_refused = REFUSED.contains(&&*case.name);
        let taken = check_loads(kafka, &data.join(&case.expect.topic), start, plans[0].end.0, 4096);
        if taken.is_err() != is_refused {
            faults.push(format!("{}: {taken:?}", case.name));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

fn base_of(name: &str) -> i64 {
    name[..20].parse().unwrap()
}

#[derive(Debug, Default)]
struct Counts {
    refused: u64,
    equal: u64,
    longer: u64,
    out_of_order: u64,
}

fn check_crashes(kafka: &mut Kafka) {
    let (mut counts, mut faults) = (Counts::default(), Vec::new());
    let cases = scaled(CASES);
    for seed in 1..=cases {
        let crash = Crash::new(seed);
        if let Err(fault) = compare(kafka, &crash, &mut counts) {
            faults.push(format!("{seed}: {:?}, point {}: {fault}", crash.done, crash.recovery_point));
        }
    }
    println!("{cases} cases: {counts:?}");
    assert!(faults.is_empty(), "{} faults\n{}", faults.len(), faults.join("\n"));
    assert!(
        counts.equal > cases / 4 && counts.longer > cases / 20 && counts.refused < cases / 4,
        "{counts:?}"
    );
}

fn compare(kafka: &mut Kafka, crash: &Crash, counts: &mut Counts) -> Result<(), String> {
    let scratch = scratch();
    let theirs = scratch.path().join("t-0");
    fixtures::copy_into(&crash.partition(), &theirs);
    let ours = crash.partition();
    let names = files(&ours);
    let plan = crashes::recover(&ours, &crash.quarantine(), crash.recovery_point);
    let our_logs = logs(&ours);
    if our_logs.iter().any(|(name, log)| has_far_offsets(base_of(name), log)) {
        // Kafka splits such a segment into two.
        counts.out_of_order += 1;
        return Ok(());
    }
    check_loads(kafka, &ours, plan.start.0, plan.end.0, INTERVAL)
        .map_err(|fault| format!("not taken: {fault}"))?;
    let point = crash.recovery_point.to_string();
    let answer =
        kafka.try_run(&["load", theirs.to_str().unwrap(), "0", "false", &INTERVAL.to_string(), &point]);
    if answer.get("thrown").is_some() {
        counts.refused += 1;
        let is_known = answer["thrown"].as_str().unwrap().contains("in transaction index");
        return if crash.is_sound_but_tail && !is_known { Err(format!("Kafka: {answer}")) } else { Ok(()) };
    }
    let their_logs = logs(&theirs);
    if their_logs.keys().any(|name| !names.contains_key(name) && !names.contains_key(&format!("{name}.swap")))
    {
        // Kafka has split a segment into two.
        counts.out_of_order += 1;
        return Ok(());
    }
    let mut is_in_order = true;
    for (name, kept) in &their_logs {
        let mine = our_logs.get(name).map_or(&[][..], Vec::as_slice);
        if mine.len() < kept.len() {
            is_in_order &= has_valid_offsets(&their_logs);
        }
        let (short, long) = if mine.len() < kept.len() { (mine, &**kept) } else { (&**kept, mine) };
        if !long.starts_with(short) || mine.len() < kept.len() && is_in_order {
            return Err(format!("{name}: {} bytes, Kafka keeps {}", mine.len(), kept.len()));
        }
    }
    if !is_in_order || !has_valid_offsets(&their_logs) {
        counts.out_of_order += 1;
        return Ok(());
    }
    if plan.end.0 < answer["logEnd"].as_i64().unwrap() {
        return Err(format!("end {}, Kafka's {}", plan.end, answer["logEnd"]));
    }
    if our_logs != their_logs {
        counts.longer += 1;
        return if crash.is_sound_but_tail { Err("other logs".to_owned()) } else { Ok(()) };
    }
    counts.equal += 1;
    if crash.is_sound_but_tail { is_equal(crash, &ours, &theirs, plan.end.0) } else { Ok(()) }
}

/// Whether all offsets increase, stay below the next segment's base offset, and have a known magic. In magic
/// 2 the checksum covers neither base offset nor magic, so damage to them is not detected otherwise.
fn has_valid_offsets(logs: &BTreeMap<String, Vec<u8>>) -> bool {
    let mut next = i64::MIN;
    let mut bases = logs.keys().map(|name| base_of(name)).skip(1);
    logs.iter().all(|(name, log)| {
        let below = bases.next().unwrap_or(i64::MAX);
        next = next.max(base_of(name));
        crate::common::salvaged::batches(log).iter().all(|batch| {
            let (first, last) = offsets(batch);
            let fits = first >= next && last < below && batch[16] <= 2;
            next = last.saturating_add(1);
            fits
        })
    })
}

/// Whether a segment has offsets that are too large for its indexes, which store 32 bits relative to the base
/// offset.
fn has_far_offsets(base: i64, log: &[u8]) -> bool {
    crate::common::salvaged::batches(log).iter().any(|batch| offsets(batch).1 - base > i64::from(i32::MAX))
}

fn offsets(batch: &[u8]) -> (i64, i64) {
    let base = crate::common::salvaged::base_of(batch);
    if batch[16] < 2 {
        return (base, base);
    }
    let delta = i32::from_be_bytes(batch[23..27].try_into().unwrap());
    (base, base.saturating_add(delta.into()))
}

/// Checks that indexes, snapshots and leader epochs equal those that Kafka's recovery makes of the same logs.
fn is_equal(crash: &Crash, ours: &Path, theirs: &Path, end: i64) -> Result<(), String> {
    let (mine, kafkas) = (files(ours), files(theirs));
    // After an interrupted compaction Kafka trusts the old transaction index, which may belong to another
    // segment.
    let is_unsure = |name: &str| name.ends_with(".txnindex") && crash.is_swapped && crash.recovery_point > 0;
    for (name, path) in mine.iter().filter(|(name, _)| name.ends_with("index") && !is_unsure(name)) {
        let Some(their) = kafkas.get(name) else { return Err(format!("{name}: Kafka has no such file")) };
        let (a, b) = (fs::read(path).unwrap(), fs::read(their).unwrap());
        // Kafka keeps the indexes of the active segment preallocated.
        if !b.strip_prefix(&a[..]).is_some_and(|rest| rest.iter().all(|byte| *byte == 0)) {
            return Err(format!("{name}: {} bytes, Kafka's {}", a.len(), b.len()));
        }
    }
    let last = format!("{end:020}.snapshot");
    for (name, path) in mine.iter().filter(|(name, _)| name.ends_with(".snapshot")) {
        let Some(their) = kafkas.get(name) else {
            if *name == last {
                return Err(format!("{name}: Kafka has no such file"));
            }
            continue;
        };
        let (a, b) = (producers(path), producers(their));
        // A damaged snapshot below the recovery point is left alone by both.
        if a != b && (b.is_some() || *name == last) {
            return Err(format!("{name}: {a:?}, Kafka's {b:?}"));
        }
    }
    let epochs = |directory: &Path| -> Vec<(i32, i64)> {
        let bytes =
            fs::read(directory.join("leader-epoch-checkpoint")).unwrap_or_else(|_| b"0\n0\n".to_vec());
        let entries = checkpoint::parse_epochs(&bytes).unwrap();
        let entries = entries.iter().map(|entry| (entry.epoch.0, entry.start_offset.0));
        // topicfs keeps epochs without records.
        entries.filter(|(_, start)| *start < end).collect()
    };
    let (a, b) = (epochs(ours), epochs(theirs));
    // If an index is missing, Kafka reads that segment before the earlier ones, and then ignores their epochs.
    if a != b && (crash.has_epochs || crash.recovery_point == 0 && !crash.has_bad_index) {
        return Err(format!("epochs {a:?}, Kafka's {b:?}"));
    }
    Ok(())
}

/// The producers in a snapshot, sorted; `None` if it is damaged.
fn producers(path: &PathBuf) -> Option<Vec<String>> {
    let entries = snapshot::parse(&fs::read(path).unwrap()).ok()?;
    let mut shown: Vec<_> = entries.iter().map(|entry| format!("{entry:?}")).collect();
    shown.sort();
    Some(shown)
}
