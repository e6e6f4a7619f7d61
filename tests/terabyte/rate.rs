//! `max_rate` bounds the traffic of each command. Only the bound is tested, since a busy machine may be slower.

use std::time::{Duration, Instant};

use super::Running;
use crate::common::mounted::Mounted;
use crate::common::process::Run;
use crate::common::script::{bash, made_by};
use crate::common::simulated::SimulatedCluster;
use crate::common::store::Store;

/// A transfer takes longer than the time limit.
const OPTIONS: &str = "max_rate=1M,cluster_timeout=2s";
const BYTES: usize = 4 << 20;
const LEAST_TIME: Duration = Duration::from_millis(3600);

/// Checks that `work`, which moves [`BYTES`], takes at least nine tenths of the time that the rate demands.
#[track_caller]
fn check_slow(what: &str, work: impl FnOnce()) {
    let begun = Instant::now();
    work();
    assert!(begun.elapsed() >= LEAST_TIME, "{what}: {:?}", begun.elapsed());
}

fn cluster() -> SimulatedCluster {
    SimulatedCluster::computed(6, (BYTES / 6000).next_multiple_of(10) as i64)
}

#[test]
#[ignore = "waits for the rate"]
fn each_command_keeps_the_rate_and_meets_no_timeout() {
    let jobs = [
        "test $(topicfs cat -o $o $k t | wc -l) = 4200",
        "test $(topicfs cat --count -o $o $k t) = 4200",
        "test $(topicfs grep -o $o x $k | wc -l) = 4200",
        "topicfs verify -o $o $k",
        "topicfs backup -o $o $k b && test $(topicfs cat --count b t) = 4200",
        "topicfs copy --create -o $o $k t c && test $(topicfs cat --count c t) = 4200",
    ];
    std::thread::scope(|scope| {
        for job in jobs {
            scope.spawn(move || {
                let cluster = cluster();
                let script = format!("set -o pipefail; k={} o={OPTIONS}; {job}", cluster.spec());
                check_slow(job, || drop(Running::without_terminal(&script).finish()));
            });
        }
        scope.spawn(|| {
            let cluster = SimulatedCluster::start(3, 0);
            let lines = BYTES / 1024;
            let script =
                format!("seq -f %01023.0f {lines} | topicfs append -o {OPTIONS} {} t", cluster.spec());
            check_slow(&script, || drop(Running::without_terminal(&script).finish()));
            assert_eq!(cluster.with(|state| state.logs.iter().map(|log| log.end).sum::<i64>()), lines as i64);
        });
    });
}

#[test]
#[ignore = "waits for the rate"]
fn the_readers_of_a_mount_share_its_rate() {
    let cluster = cluster();
    let Some(mounted) = Mounted::with(cluster.spec(), OPTIONS) else { return };
    let script = "for n in 0 1 2 3 4 5; do cat t/$n/log | wc -l & done; wait";
    check_slow("a mount", || {
        assert_eq!(bash(mounted.point(), script), (0, "700\n".repeat(6), String::new()));
    });
}

#[test]
#[ignore = "needs an S3 server"]
fn a_bucket_is_written_and_read_at_the_rate() {
    let Some(store) = Store::start() else { return };
    let directory =
        made_by(&format!("mkdir d; seq -f %01023.0f {} | topicfs append --create d t/0", BYTES / 1024));
    let run = |script: &str| store.sh(directory.path(), script).succeed();
    check_slow("backup", || drop(run(&format!("topicfs backup -o {OPTIONS} d s3://logs/b"))));
    let count = format!("topicfs cat -o {OPTIONS} s3://logs/b t | wc -l");
    check_slow("cat", || assert_eq!(run(&count).trim(), (BYTES / 1024).to_string()));
}

#[test]
fn a_rate_without_its_unit_is_refused() {
    let directory = made_by("mkdir d; echo x | topicfs append --create d t/0");
    let (code, _, said) = bash(directory.path(), "topicfs cat -o max_rate=50 d t");
    assert!(code == 2 && said.contains("such as 50MiB, and at least 16KiB"), "{said}");
}

#[test]
fn a_job_says_that_it_ignores_the_rate_of_background_work() {
    let directory = made_by("mkdir d; echo x | topicfs append --create d t/0");
    for job in ["backup d b", "copy --create d t c", "verify d", "grep x d"] {
        let (code, _, said) = bash(directory.path(), &format!("topicfs {job} -o max_read_rate=1M"));
        assert!(code == 0 && said.contains("not this command; -o max_rate=SIZE"), "{job}: {said}");
    }
    let (code, _, said) = bash(directory.path(), "topicfs verify d -o max_read_rate=1M,max_rate=1M");
    assert!(code == 0 && !said.contains("max_rate"), "{said}");
}

/// A server closes a connection whose answer is not read for long.
#[test]
#[ignore = "needs an S3 server"]
fn no_answer_of_a_bucket_takes_long_at_the_rate() {
    let Some(store) = Store::start() else { return };
    let directory =
        made_by("mkdir d; head -c 750000 /dev/urandom | base64 -w 1023 | topicfs append --create d t/0");
    store.upload(&directory.path().join("d"), "d");
    store.sh(directory.path(), "topicfs backup d s3://logs/backup").succeed();
    for read in [
        "topicfs cat -o max_rate=1600K s3://logs/d t > read && topicfs cat d t | cmp - read",
        "topicfs verify -o max_rate=1600K s3://logs/backup",
    ] {
        store.front.take_requests();
        store.sh(directory.path(), read).succeed();
        let sizes = Vec::from_iter(store.front.take_requests().into_iter().map(|(_, size)| size));
        let is_small = sizes.iter().max().is_some_and(|largest| (100 << 10..102 << 10).contains(largest));
        assert!(is_small, "{read}: {sizes:?}");
    }
}
