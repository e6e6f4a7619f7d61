//! A long download is shown while a program waits for it, and `download_limit` refuses it.

use std::fs;
use std::time::Duration;

use crate::common::mounted::{Mounted, can_mount, has, is_root, wait_until};
use crate::common::reader::Reader;
use crate::common::script::{bash, made_by};
use crate::common::simulated::SimulatedCluster;
use crate::common::simulated::computed::{TERABYTE, lines};
use crate::common::size::some_of;
use crate::common::store::Store;

const LIMIT: &str = "download_limit=5M";

fn assert_refused(mounted: &Mounted, script: &str) {
    let (code, printed, said) = bash(mounted.point(), script);
    assert!(
        code != 0 && printed.is_empty() && said.contains("File too large"),
        "{script}: {printed:.200}{said}"
    );
    assert!(mounted.log().contains("than download_limit (5.00 MiB). Read a part"), "{}", mounted.log());
}

/// Returns the bytes that are done and expected, once `.topicfs/builds` shows that `wc` has got further than `least`.
fn progress_of_wc(mounted: &Mounted, least: u64) -> [u64; 2] {
    let mut progress = [0; 2];
    wait_until("the wait is shown", || {
        let builds = fs::read_to_string(mounted.path(".topicfs/builds")).unwrap();
        if let ["t/0/log", kind, done, expected, _] = Vec::from_iter(builds.split('\t'))[..] {
            assert!(kind.starts_with("size for wc (pid "), "{builds}");
            progress = [done, expected].map(|number| number.parse().unwrap());
        }
        progress[0] > least
    });
    progress
}

#[test]
fn a_wait_for_a_download_is_shown_until_its_program_ends() {
    let cluster = SimulatedCluster::computed(1, TERABYTE);
    cluster.with(|state| state.round_trip = Duration::from_millis(100));
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let waiter = Reader::start(&["wc", "-c"], &mounted.path("t/0/log"));
    let [_, expected] = progress_of_wc(&mounted, 24 << 20);
    assert!(expected.abs_diff(1_000_000_000_000) < 1_000_000, "{expected}");
    drop(waiter);
    wait_until("the wait has ended", || fs::read(mounted.path(".topicfs/builds")).unwrap().is_empty());
    let log = mounted.log();
    assert!(log.contains(") waits for the exact size of t/0/log: ") && log.contains("tail-100"), "{log}");
}

#[test]
fn a_wait_for_a_directory_is_shown_too() {
    let scratch = made_by("mkdir d; seq -f %0999.0f 20000 | topicfs append --create d t/0");
    let Some(mounted) = Mounted::with(scratch.path().join("d"), "max_read_rate=100K,measure_wait=0s") else {
        return;
    };
    let _waiter = Reader::start(&["wc", "-c"], &mounted.path("t/0/log"));
    let [_, expected] = progress_of_wc(&mounted, 0);
    assert!(expected.abs_diff(20_000_000) < 2_000_000, "{expected}");
    assert!(mounted.log().contains("waits for the exact size of t/0/log"), "{}", mounted.log());
}

#[test]
fn a_request_that_needs_a_terabyte_fails_early() {
    let cluster = SimulatedCluster::computed(2, TERABYTE / 2);
    // The last ones show their cost only on the way, while more is fetched ahead.
    for (script, most_mb) in some_of([
        ("wc -c t/0/log", 2),
        ("tail t/all/log", 4),
        ("cp t/0/by-time/2023.jsonl /dev/null", 2),
        ("cat t/table", 2),
        ("cat t/0/by-key/k", 12),
        ("cat t/by-key/k", 12),
        ("tail -n 9000000 t/0/log", 40),
        ("cat t/0/tail-9000000", 80),
        ("python3 -c 'import os; os.pread(os.open(\"t/all/log\", 0), 1, 10**11)'", 80),
    ]) {
        let Some(mounted) = Mounted::with(cluster.spec(), LIMIT) else { return };
        cluster.take_traffic();
        assert_refused(&mounted, script);
        drop(mounted);
        let fetched = cluster.take_traffic().batch_bytes;
        assert!(fetched < most_mb * 1_000_000, "{script}: {fetched} bytes");
    }
}

#[test]
fn the_limit_leaves_streams_parts_and_fetched_records_alone() {
    let cluster = SimulatedCluster::computed(1, 20_000);
    let whole = lines(0..20_000);
    for stream in some_of(["cat t/0/log.tsv", "cat t/all/log.tsv", "cat t/0/by-time/2023.tsv"]) {
        let Some(mounted) = Mounted::with(cluster.spec(), LIMIT) else { return };
        assert_refused(&mounted, "wc -c t/0/log");
        for (script, expected) in [
            ("cp t/0/tail-100.tsv /dev/stdout", &*lines(19_900..20_000)),
            ("cp t/0/by-offset/5000..8000.tsv /dev/stdout", &lines(5000..8000)),
            ("cp t/0/by-time/last-15m...jsonl /dev/stdout", ""),
            ("tail -n 1 t/0/log.tsv", &lines(19_999..20_000)),
            (stream, &whole),
            ("wc -c t/0/log", "20000000 t/0/log\n"),
        ] {
            let (code, printed, said) = bash(mounted.point(), script);
            assert!(
                code == 0 && printed == expected,
                "{script}: {} bytes; {said}{}",
                printed.len(),
                mounted.log()
            );
        }
    }
}

#[test]
#[ignore = "needs a server"]
fn the_limit_holds_for_a_bucket() {
    let Some(store) = Store::start() else { return };
    let scratch =
        made_by("mkdir d; seq -f %0999.0f 40000 | topicfs append --create -o segment.bytes=16M d t/0");
    store.upload(&scratch.path().join("d"), "d");
    let Some(mounted) = store.mount("s3://logs/d", LIMIT) else { return };
    for script in ["wc -c t/0/log", "cat t/0/by-key/k", "cat t/table"] {
        assert_refused(&mounted, script);
    }
    let fetched: usize = store.front.take_requests().iter().map(|(_, len)| len).sum();
    assert!((1..20_000_000).contains(&fetched), "{fetched} bytes");
    let (code, _, said) =
        bash(mounted.point(), "cat t/0/log | cmp - <(seq -f %0999.0f 40000) && wc -c t/0/log");
    assert_eq!(code, 0, "{said}");
}

#[test]
fn a_mount_that_cannot_see_its_readers_says_so_once() {
    if !can_mount() || !is_root() || !has("unshare") {
        return;
    }
    let scratch = made_by("mkdir d m; seq 3 | topicfs append --create d t/0");
    for (prefix, warnings) in [("unshare --pid --fork --kill-child", 1), ("", 0)] {
        let script = format!(
            "{prefix} topicfs mount --foreground d m & until [ -d m/t ]; do kill -0 $! || exit; sleep 0.05; done
            cat m/t/0/log; wc -c m/t/0/log; topicfs umount m; wait"
        );
        let (_, printed, said) = bash(scratch.path(), &script);
        assert_eq!(printed, "1\n2\n3\n6 m/t/0/log\n");
        assert_eq!(said.matches("shareProcessNamespace: true").count(), warnings, "{said}");
    }
}
