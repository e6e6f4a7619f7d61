//! Brokers that send the same records in other batches each time.

use super::cache::clear;
use crate::common::model::Numbers;
use crate::common::mounted::{self, Mounted, wait_until};
use crate::common::process::{Run, lossy};
use crate::common::script::Scripts;
use crate::common::simulated::SimulatedCluster;

fn start(seed: u64) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(1, seed);
    cluster.with(|state| {
        state.cuts_anew = true;
        state.hides_history = seed.is_multiple_of(2);
    });
    cluster
}

#[test]
fn ranges_in_any_order_give_each_record_once() {
    // Most of the time is the wait for each new leader.
    std::thread::scope(|scope| (0..6).for_each(|seed| drop(scope.spawn(move || read_ranges(seed)))));
}

fn read_ranges(seed: u64) {
    let cluster = start(seed);
    let all = cluster.fill(0, 0..600, 20);
    let lines: Vec<_> = all.split_inclusive('\n').collect();
    let Some(mount) = Mounted::with(cluster.spec(), "cache=on") else { return };
    let mut numbers = Numbers::new(seed);
    for _ in 0..12 {
        let first = numbers.below(550);
        let end = first + 1 + numbers.below(50);
        let shown = mounted::read(&mount.path(&format!("t/0/by-offset/{first}..{end}.tsv")));
        assert_eq!(lossy(&shown), lines[first..end].concat(), "seed {seed}");
        // A new leader has the last batch compared.
        cluster.with(|state| state.logs[0].elect(numbers.below(3)));
    }
    assert_eq!(lossy(&mounted::read(&mount.path("t/0/log.tsv"))), all, "seed {seed}");
    let cache = format!("-ocache=on,cache_dir={}", mount.point().with_file_name("cache").display());
    assert_eq!(
        mounted::topicfs().args(["cat", &cache, &cluster.spec(), "t/0/log.tsv"]).succeed(),
        all,
        "seed {seed}"
    );
    clear(&mount.point().with_file_name("cache"));
    assert_eq!(lossy(&mounted::read(&mount.path("t/0/log"))).lines().count(), 600, "seed {seed}");
    assert!(!mount.log().contains("replaced"), "seed {seed}: {}", mount.log());
}

#[test]
fn lost_batches_that_never_come_back_fail_at_most_one_read() {
    // Most of the time is the wait for closed files.
    std::thread::scope(|scope| (0..6).for_each(|seed| drop(scope.spawn(move || lose_batches(seed)))));
}

fn lose_batches(seed: u64) {
    let cluster = start(seed);
    let all = cluster.fill(0, 0..200, 20);
    let Some(mount) = Mounted::with(cluster.spec(), "cache=on") else { return };
    let cache = mount.point().with_file_name("cache");
    for round in 0..3 {
        wait_until("the files are closed", || mount.descriptors_below(&cache.join("clusters")).is_empty());
        clear(&cache);
        match std::fs::read(mount.path("t/0/log.tsv")) {
            Ok(shown) => assert_eq!(lossy(&shown), all),
            Err(error) => assert_eq!((round, error.raw_os_error()), (1, Some(libc::ESTALE)), "seed {seed}"),
        }
    }
}

#[test]
#[ignore = "starts many programs"]
fn copies_and_backups_go_on_until_the_records_really_differ() {
    for seed in 0..4 {
        let cluster = start(seed);
        let scripts = Scripts::new();
        let copy = format!("topicfs copy --create --resume {} t copy", cluster.spec());
        let backup = format!("topicfs backup {} backup", cluster.spec());
        scripts.succeed("mkdir copy");
        let mut all = String::new();
        for offsets in [0..900, 900..903, 903..903, 903..950] {
            all += &cluster.fill(0, offsets.clone(), 0);
            scripts.succeed(&copy);
            let (code, said) = scripts.run(&backup);
            assert!(code == 0 && !said.contains("fetched again"), "seed {seed}: {said}");
            assert_eq!(
                scripts.succeed("topicfs cat copy t/0/log.tsv && topicfs cat backup t/0/log.tsv"),
                all.repeat(2),
                "seed {seed}"
            );
        }
        scripts.succeed("topicfs verify backup");
        assert_eq!(
            scripts.succeed("find backup -name '*00000000000000000000*' | wc -l"),
            "1\n",
            "seed {seed}"
        );
        cluster.with(|state| state.logs[0].elect_uncleanly(1, 940));
        cluster.fill(0, 940..990, 1);
        assert!(scripts.run(&backup).1.contains("truncated or replaced"), "seed {seed}");
        // Otherwise a copy goes by the epoch, which these brokers don't keep right.
        if cluster.with(|state| state.hides_history) {
            assert!(scripts.run(&copy).1.contains("was truncated"), "seed {seed}");
        }
    }
}
