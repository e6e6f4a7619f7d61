//! With no option, a reader gets what producers have committed, and only logs with transactions pay for that.

use std::fs;
use std::path::Path;

use crate::common::ledger::Ledger;
use topicfs::internals::format::snapshot;

use crate::common::fake_cluster::FakeCluster;
use crate::common::model::{Directory, Numbers, lock_as_broker};
use crate::common::mounted::wait_until;
use crate::common::script::bash;
use crate::common::shown::{self, offsets, read_offsets};
use crate::common::simulated::SimulatedCluster;

fn last(all: &[i64], count: usize) -> &[i64] {
    &all[all.len().saturating_sub(count)..]
}

/// Returns the offsets that a command prints, and its messages.
#[track_caller]
fn printed(command: &str) -> (Vec<i64>, String) {
    let scratch = tempfile::tempdir().unwrap();
    let (code, output, said) = bash(scratch.path(), &format!("topicfs {command}"));
    assert_eq!(code, 0, "{command}: {said}");
    (offsets(output), said)
}

/// Returns the messages of `cat`.
#[track_caller]
fn check(source: &str, ledger: &Ledger, expected: &[i64], what: &str) -> String {
    let (got, said) = printed(&format!("cat --json -o on_damage=error {source} t/0"));
    assert_eq!(got, expected, "{what}");
    let fs = shown::open_default(source);
    assert_eq!(read_offsets(&fs, "t/0/log.jsonl"), expected, "{what}");
    assert_eq!(read_offsets(&fs, "t/0/tail-3.jsonl"), last(expected, 3), "{what}");
    assert_eq!(read_offsets(&fs, "t/0/table.jsonl"), last(expected, 1), "{what}");
    assert_eq!(read_offsets(&fs, "t/0@uncommitted/log.jsonl"), ledger.all, "{what}");
    said
}

#[test]
fn each_source_shows_what_the_producers_have_committed() {
    for seed in 0..30 {
        let ledger = Ledger::random(&mut Numbers::new(seed));
        let directory = ledger.directory();
        let said = check(directory.spec(), &ledger, &ledger.committed, &format!("stopped, seed {seed}"));
        assert_eq!(said.contains("has not ended"), ledger.first_open().is_some(), "seed {seed}: {said}");
        let fs = shown::open_default(directory.spec());
        assert_eq!(read_offsets(&fs, "t/0/tail-3.jsonl"), last(&ledger.committed, 3), "seed {seed}");

        let cluster = FakeCluster::start(&ledger.model);
        assert_eq!(check(&cluster.spec(), &ledger, &ledger.stable(), &format!("cluster, seed {seed}")), "");
        // These logs are in one piece, or have a sign of transactions at their end.
        if ledger.value_len < 100 {
            let _lock = lock_as_broker(directory.path());
            assert_eq!(
                check(directory.spec(), &ledger, &ledger.stable(), &format!("running, seed {seed}")),
                ""
            );
        }
    }
}

/// A committed record, an aborted one, an open one, and so many plain ones.
fn with_open_transaction(plain: usize, value_len: usize) -> Ledger {
    let mut ledger = Ledger::new(value_len);
    for commits in [true, false] {
        ledger.send(Some(0));
        ledger.end(0, commits);
    }
    ledger.send(Some(1));
    (0..plain).for_each(|_| ledger.send(None));
    ledger
}

fn commit(ledger: &mut Ledger, directory: &Directory) {
    ledger.end(1, true);
    directory.append(0, &ledger.model.entries().last().unwrap().bytes);
}

#[test]
fn files_that_show_what_is_stored_have_aborted_records() {
    let ledger = with_open_transaction(1, 10);
    let directory = ledger.directory();
    let _lock = lock_as_broker(directory.path());
    let fs = shown::open_default(directory.spec());
    assert_eq!(shown::read(&fs, "t/0/log.log"), ledger.model.segments[0].bytes());
    assert_eq!(shown::read(&fs, "t/0/log.dump"), shown::read(&fs, "t/0@uncommitted/log.dump"));
    assert_eq!(shown::text(&fs, "t/0/offsets/latest"), "6\n");
    assert_eq!(shown::text(&fs, "t/0@committed/offsets/latest"), "4\n");
    assert!(fs.resolve("t/0/by-offset/2.json").is_ok());
    for hidden in ["t/0/by-offset/2", "t/0/by-offset/2.jsonl", "t/0@committed/by-offset/2.json"] {
        assert!(fs.resolve(hidden).is_err(), "{hidden}");
    }
    let latest: serde_json::Value = serde_json::from_slice(&shown::read(&fs, "t/0/by-key/k.json")).unwrap();
    assert_eq!(latest["offset"], 0);
}

#[test]
fn records_that_were_left_out_appear_when_a_broker_commits_them() {
    let mut ledger = with_open_transaction(1, 10);
    let directory = ledger.directory();
    let fs = shown::open_default(directory.spec());
    assert_eq!(read_offsets(&fs, "t/0/log.jsonl"), [0, 5]);
    let _lock = lock_as_broker(directory.path());
    assert_eq!(read_offsets(&fs, "t/0/log.jsonl"), [0]);
    commit(&mut ledger, &directory);
    assert_eq!(read_offsets(&fs, "t/0/log.jsonl"), [0, 4, 5]);
}

#[test]
fn a_reader_stops_at_an_open_transaction_of_which_the_end_of_the_log_shows_no_sign() {
    let mut ledger = with_open_transaction(10, 20_000);
    let directory = ledger.directory();
    let _lock = lock_as_broker(directory.path());
    assert_eq!(printed(&format!("cat --json {} t", directory.spec())), (vec![0], String::new()));
    let fs = shown::open_default(directory.spec());
    assert_eq!(read_offsets(&fs, "t/0/log.jsonl"), [0]);
    commit(&mut ledger, &directory);
    assert_eq!(read_offsets(&fs, "t/0/log.jsonl"), ledger.committed);
}

#[test]
fn an_open_transaction_holds_a_log_back_while_its_broker_restarts() {
    let mut ledger = with_open_transaction(1, 10);
    let directory = ledger.directory();
    let lock = lock_as_broker(directory.path());
    let fs = shown::open_default(directory.spec());
    assert_eq!(read_offsets(&fs, "t/0/log.jsonl"), [0]);
    drop(lock);
    let begun = std::time::Instant::now();
    // topicfs looks at the lock only now and then.
    while begun.elapsed().as_secs() < 2 {
        assert_eq!(read_offsets(&fs, "t/0/log.jsonl"), [0]);
        std::thread::sleep(std::time::Duration::from_millis(100));
    }
    let _lock = lock_as_broker(directory.path());
    commit(&mut ledger, &directory);
    assert_eq!(read_offsets(&fs, "t/0/log.jsonl"), ledger.committed);
}

#[test]
fn a_mount_goes_on_behind_an_open_transaction_once_its_broker_has_stopped_for_good() {
    let mut ledger = with_open_transaction(1, 10);
    let directory = ledger.directory();
    let lock = lock_as_broker(directory.path());
    let fs = shown::open_default(directory.spec());
    assert_eq!(read_offsets(&fs, "t/0/log.jsonl"), [0]);
    drop(lock);
    assert_eq!(bash(directory.path(), "touch -d '6 minutes ago' . t-0/*.log").0, 0);
    wait_until("the committed record is shown", || read_offsets(&fs, "t/0/log.jsonl") == [0, 5]);
    let _lock = lock_as_broker(directory.path());
    commit(&mut ledger, &directory);
    assert_eq!(read_offsets(&fs, "t/0/log.jsonl"), [0, 4, 5]);
}

#[test]
fn a_bookmark_waits_for_a_transaction_that_a_broker_may_still_commit() {
    let mut ledger = with_open_transaction(1, 10);
    let directory = ledger.directory();
    let marks = tempfile::tempdir().unwrap();
    let cat = format!("cat --json --bookmark {}/mark {} t", marks.path().display(), directory.spec());
    let (first, said) = printed(&cat);
    assert!(first == [0] && said.contains("from 4 on are held back"), "{first:?}: {said}");
    commit(&mut ledger, &directory);
    assert_eq!(printed(&cat), (vec![4, 5], String::new()));
}

/// Returns the bytes that a command reads. The kernel adds those of a child to its parent's.
fn read_bytes(data: &Path, command: &str) -> usize {
    let scratch = tempfile::tempdir().unwrap();
    let script = format!(
        "topicfs {command} -o cache=off > /dev/null && awk '/^rchar/ {{print $2}}' /proc/$$/io; true"
    );
    let (_, output, said) = bash(scratch.path(), &script.replace("DATA", data.to_str().unwrap()));
    output.trim().parse().unwrap_or_else(|_| panic!("{command}: {said}"))
}

/// Ten segments of 4 MB, and the producer snapshot of a clean shutdown.
fn large(producer: Option<usize>) -> (Directory, usize) {
    let mut ledger = Ledger::new(20_000);
    for number in 0..2000 {
        if number % 200 == 0 {
            ledger.roll();
        }
        ledger.send(producer);
        if let Some(producer) = producer.filter(|_| number % 5 == 4) {
            ledger.end(producer, number % 10 == 4);
        }
    }
    let directory = ledger.directory();
    fs::write(directory.file(ledger.model.log_end(), "snapshot"), snapshot::format(&[])).unwrap();
    (directory, ledger.model.entries().map(|entry| entry.bytes.len()).sum())
}

#[test]
fn only_logs_with_transactions_pay_and_their_tails_stay_cheap() {
    for (producer, most_passes) in [(None, 1.03), (Some(0), 2.5)] {
        let (directory, size) = large(producer);
        for is_running in [false, true] {
            let _lock = is_running.then(|| lock_as_broker(directory.path()));
            let cost = |command: &str| read_bytes(directory.path(), command);
            let (tail, all) = (cost("tail -n 3 DATA t/0"), cost("cat DATA t"));
            let uncommitted = cost("cat DATA t@uncommitted");
            println!(
                "{producer:?}, running {is_running}: tail {tail}, cat {all}, uncommitted {uncommitted} of {size}"
            );
            assert!(tail < size / 8 && all as f64 <= uncommitted as f64 * most_passes);
        }
    }
}

#[test]
#[ignore = "reads hundreds of partitions"]
fn a_cluster_without_transactions_gets_no_more_requests_than_for_all_records() {
    let cluster = SimulatedCluster::start(1000, 0);
    (0..1000).for_each(|partition| drop(cluster.fill(partition, 0..3, 200)));
    cluster.with(|state| state.round_trip = std::time::Duration::from_millis(40));
    for command in ["cat --json", "tail -n 3 --json"] {
        let [committed, all] = ["", "-o isolation=read_uncommitted"].map(|option| {
            printed(&format!("{command} {option} {} t", cluster.spec()));
            cluster.take_traffic()
        });
        println!("{command}: {committed:?}, uncommitted {all:?}");
        // Offsets expire, so a slow run asks for them again.
        assert!(committed.requests <= 2 * all.requests && committed.batch_bytes <= all.batch_bytes * 5 / 4);
    }
}
