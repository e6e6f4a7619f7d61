//! Shards upload the partitions of a run, and a plain run adopts their files. It does the same for an attempt that was killed.

use std::process::Stdio;
use std::sync::mpsc::channel;
use std::time::Duration;

use kafka_protocol::records::Compression;
use serde_json::Value;

use super::Session;
use super::law::{change, session_of, table, visible};
use crate::common::batches::Plan;
use crate::common::model::Numbers;
use crate::common::mounted::wait_until;
use crate::common::process::{Run, lossy};
use crate::common::shown::ShownRecord;
use crate::common::simulated::{FIRST_TIME, Log, SimulatedCluster, record};
use crate::common::size::scaled;

/// The last one is compacted.
const PARTITIONS: usize = 5;
const BACKUP: &str = "topicfs backup -o segment.bytes=400 $S b";
const WARNING: &str = "deleted keys may keep their values";

/// The cluster changes before, between and after the shards. Some of them never run, run twice, or lose a file.
fn check(seed: u64) {
    let cluster = SimulatedCluster::start(PARTITIONS, seed);
    let session = session_of(&cluster);
    let mut numbers = Numbers::new(seed);
    let change_some = |numbers: &mut Numbers| {
        for _ in 0..numbers.below(20) {
            let partition = numbers.below(PARTITIONS);
            cluster.with(|state| change(&mut state.logs[partition], partition == PARTITIONS - 1, numbers));
        }
    };
    for run in 1..=4 {
        for _ in 0..4 {
            change_some(&mut numbers);
            session.run(&format!("{BACKUP} --shard {}/3 # seed {seed}", numbers.below(3)));
        }
        let lost = numbers.below(30) + 1;
        session.run(&format!("test ! -e b/runs/*{run}.json; find b -path 'b/data/{run:08}/*' -type f | sort | sed -n {lost}p | xargs -r rm"));
        change_some(&mut numbers);
        let (status, _, said) = session.command(BACKUP).outcome();
        assert!(status == 0 || said.contains("before they were saved"), "seed {seed}: {said}");
        for (partition, expected) in
            cluster.with(|state| Vec::from_iter(state.logs.iter().map(visible))).iter().enumerate()
        {
            let mut got = session.records(&format!("b t/{partition}/log.jsonl"));
            assert_eq!(table(&got), table(expected), "seed {seed}, run {run}, partition {partition}");
            got.retain(|record| partition < PARTITIONS - 1 || expected.contains(record));
            assert_eq!(got, *expected, "seed {seed}, run {run}, partition {partition}");
        }
    }
    session.says(0, &format!("topicfs verify b # seed {seed}"), "0 problems, 0 notes");
}

#[test]
fn a_run_shows_the_cluster_whatever_its_shards_have_done() {
    (0..scaled(20)).for_each(check);
}

#[test]
fn the_final_run_reads_neither_the_records_nor_the_segments_of_shards_again() {
    let cluster = SimulatedCluster::start(4, 0);
    let session = session_of(&cluster);
    let add = |plan: Plan| {
        cluster.with(|state| state.logs.iter_mut().for_each(|log| log.append_batch(plan.clone())));
    };
    for (offset, value) in (0..).step_by(2).zip(["aborted", "committed"].repeat(20)).chain([(80, "open")]) {
        let records = vec![ShownRecord::new(offset, FIRST_TIME, value)];
        add(Plan { producer: 7, is_transactional: true, ..Plan::of(records, Compression::None) });
        if value != "open" {
            add(Plan::marker(offset + 1, 7, value == "committed"));
        }
    }
    let lines = session.run(&format!("seq 0 2 | xargs -P3 -I@ {BACKUP} --json --single-writer --shard @/3"));
    let lines = Vec::from_iter(lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()));
    assert_eq!(lines.iter().map(|line| line["partitions"].as_u64().unwrap()).sum::<u64>(), 4);
    session.says(2, "topicfs backup --list b", "no run of this backup has finished yet");
    cluster.take_traffic();
    session.run(&format!(
        "ls b/data/*/t-*/* > uploaded; strace -f -e trace=openat -o trace {BACKUP}; ls b/data/*/t-*/* | diff - uploaded; ! grep '\\.log\"' trace"
    ));
    assert!(cluster.take_traffic().batch_bytes < cluster.with(|state| state.logs[0].size()));
    add(Plan::marker(81, 7, false));
    let committed = session.run(&format!("{BACKUP} >&2; topicfs cat --committed b t"));
    assert_eq!(committed, "committed\n".repeat(4 * 20));
}

#[test]
fn a_shard_that_outlasts_its_run_fails_and_harms_nothing() {
    let cluster = SimulatedCluster::start(1, 0);
    let session = session_of(&cluster);
    let expected = cluster.fill(0, 0..40, 10_000);
    session.says(2, &format!("{BACKUP} --shard 2/2"), "0/4 to 3/4");
    let script = format!("exec {BACKUP} --shard 0/1 -o max_rate=64K");
    let mut shard = session.command(&script).stdout(Stdio::null()).stderr(Stdio::piped()).start();
    wait_until("the shard has begun", || session.path("b/TOPICFS-BACKUP").exists());
    session.run(BACKUP);
    let output = shard.output();
    assert!(
        output.status.code() == Some(2) && lossy(&output.stderr).contains("run 1 is committed already"),
        "{output:?}"
    );
    assert_eq!(session.run("topicfs verify b >&2; topicfs cat b t/0/log.tsv"), expected);
}

/// Kills a first run after three quarters of a compacted log of 40 MB. Returns the segments that it has left.
fn kill_first_run(cluster: &SimulatedCluster, session: &Session, backup: &str) -> String {
    let (resume, stall) = channel::<()>();
    cluster.with(|state| {
        for offset in (0..160).step_by(2) {
            state.logs[0].append(vec![record(0, offset, 500_000).with_key(offset.to_string())]);
        }
        state.fetch_max_bytes = 1;
        state.change = Some((30_000_000, Box::new(move |_: &mut [Log]| _ = stall.recv())));
    });
    let mut first = session.command(&format!("exec {backup}")).start();
    let list = "ls b/data/*/t-0/*.log b/data/*/journal.* || true";
    wait_until("the run has a journal", || {
        session.run(list).contains("journal") && session.run(list).lines().count() > 18
    });
    first.signal("KILL");
    first.end();
    drop(resume);
    session.run("ls b/data/*/t-0/*.log")
}

#[test]
fn a_killed_first_run_resumes_in_a_compacted_partition_unless_a_deleted_key_might_stay() {
    const BACKUP: &str = "topicfs backup -o segment.bytes=1100000 $S b";
    // Without the configuration, a recount has to show that the cleaner has removed nothing.
    for (knows_time, is_cleaned, has_new_leader) in
        [(true, false, false), (false, false, false), (false, true, false), (true, true, true)]
    {
        let cluster = SimulatedCluster::start(1, 0);
        let session = session_of(&cluster);
        cluster.with(|state| {
            state.configs.extend(knows_time.then(|| ("delete.retention.ms", "86400000".to_owned())));
        });
        let left = kill_first_run(&cluster, &session, BACKUP);
        cluster.with(|state| {
            state.logs[0].compact(|record| is_cleaned && record.offset == 0);
            has_new_leader.then(|| state.logs[0].elect(1));
        });
        let said = session.run(&format!("{BACKUP} 2>&1"));
        assert!(!said.contains(WARNING), "{said}");
        assert!(session.records("b t/0/log.jsonl") == cluster.with(|state| visible(&state.logs[0])));
        let used = session.run("cat b/data/*/inventory.*");
        let adopted = left.lines().filter(|path| used.contains(path.rsplit('/').next().unwrap())).count();
        assert!(
            if is_cleaned { adopted == 0 } else { adopted >= 15 },
            "{knows_time}, {is_cleaned}: {adopted}"
        );
    }
}

#[test]
fn a_partition_that_is_fetched_anew_warns_if_it_may_have_missed_a_tombstone() {
    let cluster = SimulatedCluster::start(1, 0);
    let session = session_of(&cluster);
    let append = |log: &mut Log, offset: i64| {
        log.append(vec![record(0, offset, 600_000).with_key(offset.to_string())]);
    };
    cluster.with(|state| append(&mut state.logs[0], 0));
    session.run("topicfs backup $S b");
    cluster.take_traffic();
    cluster.with(|state| {
        [2, 4, 6, 8, 9, 10, 11, 12, 13].into_iter().for_each(|offset| append(&mut state.logs[0], offset));
        state.fetch_max_bytes = 1;
        // By then the run has met the first gap, and has fetched the offset 0 again.
        let bytes = state.logs[0].size();
        state.change =
            Some((bytes, Box::new(|logs: &mut [Log]| logs[0].compact(|record| record.offset == 0))));
    });
    let said = session.run("topicfs backup $S b 2>&1");
    let has_first = session.records("b t/0/log.jsonl")[0].offset == 0;
    assert!(
        said.contains("fetched again in full") && has_first && said.contains(WARNING),
        "{has_first}: {said}"
    );
}

#[test]
#[ignore = "reads hundreds of partitions"]
fn the_partitions_of_a_shard_share_their_requests_and_each_is_fetched_by_one_shard() {
    const WIDE: usize = 1000;
    let cluster = SimulatedCluster::start(WIDE, 0);
    let session = session_of(&cluster);
    (0..WIDE).for_each(|partition| _ = cluster.fill(partition, 0..20, 50));
    let size = cluster.with(|state| {
        state.round_trip = Duration::from_millis(40);
        state.logs.iter().map(Log::size).sum::<usize>()
    });
    session.run("seq 0 3 | xargs -P4 -I@ topicfs backup $S b --shard @/4; topicfs backup $S b");
    let traffic = cluster.take_traffic();
    assert!(traffic.requests < WIDE / 4 && traffic.batch_bytes <= size * 3 / 2, "{traffic:?}");
    assert_eq!(session.run("topicfs cat b 't/*/log'").lines().count(), WIDE * 20);
}
