//! A file that is opened while its cluster is quiet can be read whole, whatever the mount has cached or has open.

use std::collections::BTreeSet;
use std::fs::File;
use std::ops::Range;

use super::{PROMISED_AGE, in_transaction, run_in};
use crate::common::batches::Plan;
use crate::common::clock::outlast;
use crate::common::mounted::Mounted;
use crate::common::shown::offsets;
use crate::common::simulated::{BROKERS, Log, SimulatedCluster, record};
use crate::common::size::scaled;

const PRODUCER: i64 = 7;
const PATHS: [&str; 4] = ["0@uncommitted/log", "0/log", "0/tail-9999", "all/log"];

/// What the producer knows of its log.
#[derive(Default)]
struct Ledger {
    /// The offsets of each aborted transaction, with its marker.
    aborted: Vec<Range<i64>>,
}

impl Ledger {
    /// Appends a record. It may begin, continue or end a transaction.
    fn append(&mut self, log: &mut Log, numbers: &mut fastrand::Rng) {
        let next = record(0, log.end, 0).with_key("k");
        match log.open_from {
            None if numbers.bool() => log.append(vec![next]),
            Some(first) if numbers.bool() => {
                let commits = numbers.bool();
                log.append_batch(Plan::marker(log.end, PRODUCER, commits));
                self.aborted.extend((!commits).then_some(first..log.end));
                log.open_from = None;
            }
            first => {
                log.open_from = first.or(Some(log.end));
                log.append_batch(in_transaction(next));
            }
        }
    }

    fn is_aborted(&self, offset: i64) -> bool {
        self.aborted.iter().any(|offsets| offsets.contains(&offset))
    }

    fn change(&mut self, log: &mut Log, numbers: &mut fastrand::Rng) {
        let stable = log.open_from.unwrap_or(log.end);
        match numbers.usize(..6) {
            0 => {
                let mut is_obsolete = |offset| self.is_aborted(offset) || numbers.u8(..) < 20;
                log.compact(|one| one.offset < stable && is_obsolete(one.offset));
            }
            1 => log.delete_before(numbers.i64(log.start..=stable.min(log.start + 20))),
            2 => log.elect(numbers.usize(..BROKERS)),
            _ => (0..numbers.usize(1..60)).for_each(|_| self.append(log, numbers)),
        }
        // A real log ends with its active segment, which the cleaner leaves alone.
        self.append(log, numbers);
    }

    /// Returns the offsets that a consumer gets now.
    fn served(&self, log: &Log, is_committed: bool) -> BTreeSet<i64> {
        let is_hidden =
            |offset| self.is_aborted(offset) || log.open_from.is_some_and(|first| first <= offset);
        let all = log.records().map(|one| one.offset);
        all.filter(|offset| *offset >= log.start && !(is_committed && is_hidden(*offset))).collect()
    }
}

#[test]
fn a_new_reader_gets_all_that_a_consumer_gets_and_no_aborted_record() {
    for (seed, mode) in (0..scaled(6)).map(|seed| (seed, "on")).chain([(0, "sizes")]) {
        let numbers = &mut fastrand::Rng::with_seed(seed);
        let (cluster, cache) = (SimulatedCluster::start(1, seed), tempfile::tempdir().unwrap());
        // With few batches in a run, the mount can list neither all runs nor keep all of them open.
        cluster.with(|state| state.fetch_max_bytes = [1, 300, 1000][seed as usize % 3]);
        let options = format!("cache={mode},cache_dir={}", cache.path().display());
        let Some(mounted) = Mounted::with(cluster.spec(), &options) else { return };
        let (mut ledger, mut other) = (Ledger::default(), None);
        for step in 0..25 {
            cluster.with(|state| ledger.change(&mut state.logs[0], numbers));
            outlast(PROMISED_AGE);
            match numbers.usize(..8) {
                0 => drop(other.take()),
                1 | 2 => other = Some(File::open(mounted.path("t/0/tail")).unwrap()),
                3 => drop(std::fs::remove_dir_all(cache.path().join("clusters"))),
                _ => {}
            }
            let path = PATHS[numbers.usize(..PATHS.len())];
            let (code, output, said) = run_in(&mounted, &format!("cat $M/t/{path}.jsonl"));
            let case = format!("seed {seed}, step {step}, {path}: {said}{}", mounted.log());
            let (shown, is_committed) = (BTreeSet::from_iter(offsets(output)), !path.contains('@'));
            let served = cluster.with(|state| ledger.served(&state.logs[0], is_committed));
            assert_eq!((code, &served - &shown), (0, BTreeSet::new()), "{case}it shows {shown:?}");
            let is_wrong = is_committed && shown.iter().any(|offset| ledger.is_aborted(*offset));
            assert!(!is_wrong || case.contains("the leader of a compacted partition has changed"), "{case}");
        }
    }
}
