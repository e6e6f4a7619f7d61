//! `tail` reads only the end of a partition's `log`, and all other readers get the whole file. `first_reads` has random options.

use std::fs;

use crate::common::batches::plain_batch;
use crate::common::events::Log;
use crate::common::model::Directory;
use crate::common::mounted::{Mounted, has, wait_until};
use crate::common::reader::Reader;
use crate::common::script::{bash, made_by};
use crate::common::shown::ShownRecord;
use crate::common::simulated::SimulatedCluster;
use crate::questions::quiet;

const RECORDS: i64 = 2400;
const PADDING: usize = 10_000;
const FEW_BYTES: usize = 3 << 20;

/// Both look for a replaced file at each turn.
const FOLLOWERS_OF_NAMES: [&str; 2] =
    ["exec tail -n 2 -s 0.02 --max-unchanged-stats=0 -F $f", "exec busybox tail -n 2 -F $f"];

fn long_cluster() -> SimulatedCluster {
    let cluster = SimulatedCluster::start(1, 0);
    cluster.fill(0, 0..RECORDS, PADDING);
    cluster
}

fn lines(offsets: std::ops::Range<i64>) -> String {
    offsets.map(|offset| format!("0 {offset} {}\n", "x".repeat(PADDING))).collect()
}

#[track_caller]
fn wait_for_output(readers: &[Reader], expected: &str) {
    for reader in readers {
        wait_until("tail prints", || reader.printed().len() >= expected.len());
        assert!(reader.text() == expected, "{:.300}{}", reader.text(), reader.stderr());
    }
}

#[test]
fn the_last_lines_of_a_cluster_cost_little() {
    let cluster = long_cluster();
    let Some(mounted) = Mounted::new(cluster.spec()).filter(|_| has("busybox")) else { return };
    // Neither an open file nor a recent look-up may lead `tail` to the shared inode.
    let _open = fs::File::open(mounted.path("t/0/log")).unwrap();
    for (command, count) in
        [("tail", 10), ("tail -n 3", 3), ("tail -20", 20), ("busybox tail -n 3", 3), ("tail -c 10008", 1)]
    {
        assert!(
            quiet(&mounted.point(), &format!("test -s t/0/log; {command} t/0/log"))
                == lines(RECORDS - count..RECORDS),
            "{command}"
        );
        assert!(cluster.take_traffic().batch_bytes < FEW_BYTES, "{command}");
    }
    assert!(quiet(&mounted.point(), "tail -n 99999 t/0/log") == lines(0..RECORDS));
    assert!(!mounted.log().contains("WARN"), "{}", mounted.log());
}

#[test]
#[ignore = "needs a large input"]
fn the_last_lines_of_a_directory_and_of_its_backup_cost_little() {
    let directory = made_by(
        "mkdir d; seq -f %01000.0f 20000 > plain; topicfs append --create -o max.message.bytes=16384 d t/0 < plain; topicfs backup d backup",
    );
    for source in ["d", "backup"] {
        let Some(mounted) = Mounted::new(directory.path().join(source)) else { return };
        let check = |count| {
            quiet(
                &directory,
                &format!("tail -n {count} {:?} | cmp - <(tail -n {count} plain)", mounted.path("t/0/log")),
            )
        };
        check(3);
        assert!(mounted.metric("topicfs_source_read_bytes_total") < FEW_BYTES as u64, "{source}");
        for count in [300, 2000, 9000, 19_999] {
            check(count);
        }
    }
}

#[test]
fn batches_within_records_are_not_taken_for_the_end_of_a_log() {
    let holder = |offset: i64| {
        let inner = (offset..offset + 300).flat_map(|offset| Log::single_batch(offset, "inner"));
        ShownRecord::new(offset, 1, Vec::from_iter(inner))
    };
    let records = Vec::from_iter((0..200).map(holder));
    let directory = Directory::default();
    directory
        .write_segment(0, &Vec::from_iter(records.iter().flat_map(|record| plain_batch([record.clone()]))));
    directory.write_segment(200, &[]);
    let Some(mounted) = Mounted::with(directory.spec(), r"formats=sizes:%o %S\n") else { return };
    let lines = Vec::from_iter(
        records.iter().map(|record| format!("{} {}\n", record.offset, record.value.as_ref().unwrap().len())),
    );
    for count in [1, 10, 50] {
        assert_eq!(
            quiet(&mounted.point(), &format!("tail -n {count} t/0/log.sizes")),
            lines[200 - count..].concat()
        );
    }
}

#[test]
fn followers_cost_little_and_go_on_through_retention() {
    let cluster = long_cluster();
    let Some(mounted) = Mounted::new(cluster.spec()).filter(|_| has("busybox")) else { return };
    let scripts = ["exec tail -n 2 -s 0.02 -f $f", "exec busybox tail -n 2 -f $f"]
        .into_iter()
        .chain(FOLLOWERS_OF_NAMES);
    let tails = Vec::from_iter(scripts.map(|script| Reader::script(script, &mounted.path("t/0/log"))));
    wait_for_output(&tails, &lines(RECORDS - 2..RECORDS));
    for (start, new) in [100, RECORDS, RECORDS + 2].into_iter().zip(RECORDS..) {
        cluster.with(|state| state.logs[0].delete_before(start));
        wait_until("the mount knows the start", || {
            quiet(&mounted.point(), "cat t/0/offsets/earliest") == format!("{start}\n")
        });
        cluster.fill(0, new..=new, PADDING);
        wait_for_output(&tails, &lines(RECORDS - 2..new + 1));
    }
    assert!(cluster.take_traffic().batch_bytes < FEW_BYTES);
    tails.iter().for_each(|tail| assert_eq!(tail.stderr(), ""));
}

#[test]
fn a_log_that_appears_or_is_replaced_is_printed_from_its_start() {
    let data = tempfile::tempdir().unwrap();
    let staging = tempfile::tempdir().unwrap();
    Log::new(data.path(), "other-0");
    let Some(mounted) = Mounted::new(data.path()).filter(|_| has("busybox")) else { return };
    let tails = FOLLOWERS_OF_NAMES.map(|script| Reader::script(script, &mounted.path("t/0/log")));
    wait_until("the file is missed", || tails.iter().all(|tail| tail.stderr().contains("No such file")));
    let mut expected = String::new();
    for word in ["old", "new"] {
        let mut log = Log::new(staging.path(), "t-0");
        log.fill(50, word);
        expected += &log.text(0);
        let paused = mounted.pause();
        let _ = fs::remove_dir_all(data.path().join("t-0"));
        fs::rename(log.directory(), data.path().join("t-0")).unwrap();
        drop(paused);
        wait_for_output(&tails, &expected);
    }
}

#[test]
#[ignore = "starts many programs"]
fn no_other_reader_gets_a_shortened_log() {
    let directory = made_by(
        "mkdir d a b; seq 3000 | topicfs append --create d t/0; cp $(type -P cat) a/tail; cp $(type -P tac) b/tail",
    );
    let Some(mounted) = Mounted::new(directory.path().join("d")).filter(|_| has("busybox")) else { return };
    let log = mounted.path("t/0/log");
    let follower = Reader::start(&["tail", "-n", "1", "-f"], &log);
    let busy = [(); 2].map(|()| Reader::script("while tail -n 1 $f; do :; done", &log));
    wait_until("all have printed", || busy.iter().chain([&follower]).all(|tail| !tail.printed().is_empty()));
    let readers = [
        "cat $f",
        "busybox cat $f",
        "tac $f",
        "a/tail $f",
        "b/tail $f",
        "tail -n +1 $f",
        "tail -n 5000 < $f",
        "tar cPf - $f | tar xPOf -",
    ];
    for reader in readers {
        assert_eq!(
            quiet(&directory, &format!("f={log:?}; for n in $(seq 20); do {reader}; done | wc -l")),
            "60000\n",
            "{reader}"
        );
    }
    // The descriptor's number depends on those that the tests have inherited.
    let descriptor = quiet(&directory, &format!("find /proc/{}/fd -lname '*/t/0/log*'", follower.id()));
    let (code, output, _) = bash(directory.path(), &format!("cat {descriptor}"));
    assert_eq!((code, &*output), (1, ""));
    assert!(busy.iter().all(|tail| tail.stderr().is_empty()
        && tail.text().split_inclusive('\n').all(|line| "3000\n".starts_with(line))));
}

#[test]
fn a_tail_that_needs_the_whole_log_is_led_to_the_file_tail() {
    let cluster = long_cluster();
    let Some(mounted) = Mounted::with(cluster.spec(), "tail_records=10") else { return };
    assert!(quiet(&mounted.point(), "tail -n 1 t/all/tail") == lines(RECORDS - 1..RECORDS));
    assert!(cluster.take_traffic().batch_bytes < FEW_BYTES);
    assert!(quiet(&mounted.point(), "tail -n 1 t/all/log") == lines(RECORDS - 1..RECORDS));
    assert!(mounted.log().contains("the file t/all/tail has only the last records"), "{}", mounted.log());
}
