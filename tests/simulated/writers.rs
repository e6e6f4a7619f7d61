//! Writers of a cluster's mount share round trips, and neither wait for each other nor fail together.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::sync::Barrier;
use std::thread;
use std::time::Duration;

use super::run_in;
use crate::common::clock::outlast;
use crate::common::mounted::{Mounted, can_mount, has, is_root, wait_until};
use crate::common::process::{Run, lossy};
use crate::common::script::sh;
use crate::common::simulated::{Log, SimulatedCluster};

const MODES: [&str; 2] = ["append", "append,write_behind"];
const FILES: [&str; 2] = ["t/0/append", "t/append"];
const INTERRUPTION_WARNING: &str = "a signal has interrupted a write";

fn open(mounted: &Mounted, file: &str) -> File {
    OpenOptions::new().append(true).open(mounted.path(file)).unwrap()
}

/// Returns the values of all partitions, one partition after the other.
fn stored(cluster: &SimulatedCluster) -> Vec<String> {
    cluster.with(|state| {
        let records = state.logs.iter().flat_map(Log::records);
        records.map(|record| lossy(record.value.as_ref().unwrap())).collect()
    })
}

fn each_mount(options: &str, mut test: impl FnMut(&SimulatedCluster, &Mounted, &str)) {
    for (mode, file) in MODES.into_iter().flat_map(|mode| FILES.map(|file| (mode, file))) {
        let cluster = SimulatedCluster::start(1, 0);
        let Some(mounted) = Mounted::with(cluster.spec(), &format!("{mode},{options}")) else { return };
        test(&cluster, &mounted, file);
    }
}

#[test]
fn waiting_lines_share_requests_and_a_refused_one_fails_only_its_writer() {
    const WRITERS: usize = 12;
    const LINES: usize = 6;
    let mut numbers = fastrand::Rng::with_seed(1);
    each_mount("", |cluster, mounted, file| {
        let (refused_writer, refused_line) = (numbers.usize(..WRITERS), numbers.usize(1..LINES));
        cluster.with(|state| {
            state.round_trip = Duration::from_millis(60);
            state.writes.refused_value = Some(format!("{refused_writer} {refused_line}"));
        });
        let start = Barrier::new(WRITERS);
        let write = |writer| {
            let mut own = open(mounted, file);
            start.wait();
            let is_stored = |line: &usize| {
                own.write_all(format!("{writer} {line}\n").as_bytes()).and_then(|()| own.sync_all()).is_ok()
            };
            (0..LINES).take_while(is_stored).count()
        };
        let confirmed = thread::scope(|scope| {
            let writers = Vec::from_iter((0..WRITERS).map(|writer| scope.spawn(move || write(writer))));
            Vec::from_iter(writers.into_iter().map(|writer| writer.join().unwrap()))
        });
        let values = stored(cluster);
        for (writer, confirmed) in confirmed.into_iter().enumerate() {
            assert_eq!(confirmed, if writer == refused_writer { refused_line } else { LINES }, "{file}");
            let own =
                values.iter().filter_map(|value| value.strip_prefix(&format!("{writer} "))?.parse().ok());
            assert_eq!(Vec::<usize>::from_iter(own), Vec::from_iter(0..confirmed), "{file}");
        }
        let requests = cluster.with(|state| state.writes.requests);
        assert!(requests < WRITERS * LINES / 2, "{file}: {requests} requests");
    });
}

#[test]
fn sigkill_ends_each_writer_in_an_outage() {
    each_mount("cluster_timeout=10m", |cluster, mounted, file| {
        assert_eq!(run_in(mounted, &format!("echo first >> $M/{file}")).0, 0);
        cluster.with(|state| state.writes.is_held_up = true);
        let directory = tempfile::tempdir().unwrap();
        let writes = || mounted.metric("topicfs_requests_total{operation=\"write\"}");
        let start = |number| {
            let before = writes();
            let script = format!(
                "exec perl -e 'syswrite STDOUT, \"{number}\\nhalf\"; sleep 999' >> {}",
                mounted.path(file).display()
            );
            let writer = sh(directory.path(), &script).start();
            wait_until("the writer's request arrives", || writes() > before);
            writer
        };
        for mut writer in [1, 2, 3].map(start).into_iter().rev() {
            writer.signal("KILL");
            wait_until("the writer ends", || writer.has_ended());
        }
        cluster.with(|state| state.writes.is_held_up = false);
        assert_eq!(run_in(mounted, &format!("echo last >> $M/{file}; sync $M/{file}")).0, 0);
        let mut values = stored(cluster);
        values.retain(|value| !["1", "2", "3"].contains(&value.as_str()));
        assert_eq!(values, ["first", "last"]);
    });
}

/// A mount that can't see a writer ends its `write` at any signal. Python then writes the same bytes again.
#[test]
fn an_interrupted_write_from_another_container_is_stored_once() {
    const TWICE: &str = "os.write(file, b'one\\n'); os.write(file, b'one\\n')";
    for (options, flags) in [("append", "0"), ("append", "os.O_DSYNC"), ("append,write_behind", "os.O_DSYNC")]
    {
        let Some((lines, log)) = write_with_interruptions(options, flags, TWICE) else { return };
        assert!(
            lines == ["one", "one"] && !log.contains(INTERRUPTION_WARNING),
            "{options} {flags}: {lines:?} {log}"
        );
    }
}

#[test]
fn an_interrupted_write_that_is_not_repeated_at_once_causes_a_warning() {
    // Unlike `os.write`, the C function returns after a signal.
    const GIVES_UP: &str = "ctypes.CDLL(None).write(file, b'one\\n', 4); os.write(file, b'two\\n')";
    let Some((lines, log)) = write_with_interruptions("append", "0", GIVES_UP) else { return };
    assert!(lines == ["one", "two"] && log.contains(INTERRUPTION_WARNING), "{lines:?} {log}");
}

/// Runs Python code that writes to `file`, while the broker waits until two requests are interrupted. The mount can't see the writer.
/// Returns the stored lines and the mount's log.
fn write_with_interruptions(options: &str, flags: &str, code: &str) -> Option<(Vec<String>, String)> {
    if !(can_mount() && is_root() && has("unshare") && has("python3")) {
        return None;
    }
    let (cluster, directory) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    let read = |name: &str| std::fs::read_to_string(directory.path().join(name)).unwrap_or_default();
    let script = format!(
        "mkdir m; exec unshare --pid --fork --kill-child topicfs mount --foreground -o {options},cluster_timeout=10m {} m 2> log",
        cluster.spec()
    );
    let mut mount = sh(directory.path(), &script).start();
    wait_until("the mount appears", || directory.path().join("m/t/0/append").exists());
    cluster.with(|state| state.writes.is_held_up = true);
    let writer = format!(
        "import ctypes, os, signal
file = os.open('m/t/0/append', os.O_WRONLY | os.O_APPEND | {flags})
signal.signal(signal.SIGALRM, lambda *_: os.write(1, b'x')); signal.setitimer(signal.ITIMER_REAL, 0.5, 0.5)
{code}; signal.setitimer(signal.ITIMER_REAL, 0)"
    );
    std::fs::write(directory.path().join("writer.py"), writer).unwrap();
    let mut writer = sh(directory.path(), "python3 writer.py > signals").start();
    wait_until("two writes are interrupted", || read("signals").len() >= 2);
    cluster.with(|state| state.writes.is_held_up = false);
    let status = writer.end();
    sh(directory.path(), "umount --lazy m").succeed();
    assert!(mount.end().success() && status.success(), "{}", read("log"));
    Some((stored(&cluster), read("log")))
}

/// Linux cuts a program's name at 15 bytes, here within a letter. Python repeats a write that fails with `EINTR`.
#[test]
fn a_harmless_signal_repeats_no_line_of_a_program_whose_name_is_not_utf8() {
    const WRITER: &str = "import os, signal
open('/proc/self/comm', 'w', encoding='utf-8').write('загрузка-заказов')
signal.signal(signal.SIGUSR1, lambda *_: None)
os.write(1, b'once\\n')";
    let (cluster, directory) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    let Some(mounted) =
        Mounted::with(cluster.spec(), "append,cluster_timeout=10m").filter(|_| has("python3"))
    else {
        return;
    };
    std::fs::write(directory.path().join("writer.py"), WRITER).unwrap();
    let writes = || mounted.metric("topicfs_requests_total{operation=\"write\"}");
    let start_blocked = |program: &str| {
        let before = writes();
        let script = format!("exec {program} >> {}", mounted.path("t/0/append").display());
        let running = sh(directory.path(), &script).start();
        wait_until("its write has arrived", || writes() > before);
        running
    };
    cluster.with(|state| state.writes.is_held_up = true);
    let mut writer = start_blocked("python3 writer.py");
    writer.signal("USR1");
    // The mount checks the signals of all interrupted callers in rounds. After two more ends, a whole round has had the writer.
    for _ in 0..2 {
        let mut other = start_blocked("env echo killed");
        other.signal("KILL");
        other.end();
    }
    cluster.with(|state| state.writes.is_held_up = false);
    assert!(writer.end().success());
    assert_eq!(stored(&cluster).iter().filter(|line| *line == "once").count(), 1);
}

/// This is the manual's advice for `xargs`. The buffers of `sed` end within lines.
#[test]
fn parallel_jobs_that_open_the_file_themselves_tear_no_line() {
    const LINES: usize = 2000;
    each_mount("", |cluster, mounted, file| {
        let script = format!(
            r#"export M; seq 4 | xargs -n 1 -P 4 sh -c 'seq {LINES} | sed "s/^/job $1 line /" >> "$M/{file}"' sh"#
        );
        assert_eq!(run_in(mounted, &script), (0, String::new(), String::new()));
        let lines = stored(cluster);
        assert_eq!(lines.len(), 4 * LINES);
        for job in 1..=4 {
            let prefix = format!("job {job} line ");
            let numbers = lines.iter().filter_map(|line| line.strip_prefix(&prefix)?.parse::<usize>().ok());
            assert!(numbers.eq(1..=LINES), "{file}, job {job}");
        }
    });
}

#[test]
fn write_behind_takes_a_bounded_amount_and_close_waits_for_it() {
    const LINES: usize = 50_000;
    let cluster = SimulatedCluster::start(1, 0);
    let Some(mounted) = Mounted::with(cluster.spec(), "append,write_behind,cluster_timeout=10m") else {
        return;
    };
    cluster.with(|state| state.writes.is_held_up = true);
    let mut own = open(&mounted, FILES[0]);
    own.write_all(b"0\n").unwrap();
    // The new process closes this file, which it has inherited. It must not wait for the record.
    let directory = tempfile::tempdir().unwrap();
    let script =
        format!("seq -f %01000.0f {LINES} > lines; exec cat lines >> {}", mounted.path(FILES[0]).display());
    let mut writer = sh(directory.path(), &script).start();
    let taken = || mounted.metric("topicfs_appended_bytes_total{topic=\"t\"}");
    wait_until("the buffer is full", || taken() > 30 << 20);
    outlast(Duration::from_millis(500));
    assert!(taken() < 33 << 20 && !writer.has_ended(), "{}", taken());
    cluster.with(|state| state.writes.is_held_up = false);
    assert!(writer.end().success());
    assert!(stored(&cluster).iter().map(|value| value.parse::<usize>().unwrap()).eq(0..=LINES));
}

/// The simulated broker would take a batch behind a refused one, as a real one may when the records are old.
#[test]
fn write_behind_stores_a_prefix_and_tells_of_the_rest() {
    let mut numbers = fastrand::Rng::with_seed(2);
    for file in FILES {
        let (cluster, refused) = (SimulatedCluster::start(1, 0), numbers.usize(100..200));
        let Some(mounted) = Mounted::with(cluster.spec(), "append,write_behind,max.message.bytes=200") else {
            return;
        };
        let (mut writer, mut other) = (open(&mounted, &format!("{file}.jsonl")), open(&mounted, file));
        cluster.with(|state| {
            (state.writes.refused_value, state.writes.is_held_up) = (Some(refused.to_string()), true);
        });
        for number in 0..300 {
            writer.write_all(format!("{{\"value\":\"{number}\",\"timestamp\":1}}\n").as_bytes()).unwrap();
        }
        writer.write_all(br#"{"value":"unfinished"}"#).unwrap();
        other.write_all(b"other\n").unwrap();
        cluster.with(|state| state.writes.is_held_up = false);
        other.sync_all().unwrap();
        assert_ne!(run_in(&mounted, &format!("sync $M/{file}")).0, 0);
        assert!(writer.write_all(b"\n").is_err() && writer.sync_all().is_err());
        drop((writer, other));
        let (code, _, said) = run_in(&mounted, "topicfs umount $M");
        assert!(code == 2 && said.contains("write_behind"), "{said}");
        let mut values = stored(&cluster);
        assert_eq!(values.pop().unwrap(), "other");
        assert!((refused - 30..=refused).contains(&values.len()), "{values:?}");
        assert_eq!(values, Vec::from_iter((0..values.len()).map(|number| number.to_string())));
        assert!(said.contains(&format!("at least {} records", values.len())), "{said}");
    }
}

#[test]
fn with_write_behind_close_fails_for_a_refused_line() {
    let cluster = SimulatedCluster::start(1, 0);
    let Some(mounted) = Mounted::with(cluster.spec(), MODES[1]) else { return };
    cluster.with(|state| state.writes.refused_value = Some("bad".to_owned()));
    let (code, _, said) = run_in(&mounted, "echo bad | dd of=$M/t/0/append status=none");
    assert!(code == 1 && said.contains("clos"), "{said}");
}

#[test]
fn small_writes_to_many_partitions_take_few_requests_with_write_behind() {
    const LINES: usize = 20_000;
    let cluster = SimulatedCluster::start(1000, 0);
    let Some(mounted) = Mounted::with(cluster.spec(), "append,write_behind,partitioner=murmur2") else {
        return;
    };
    cluster.with(|state| state.round_trip = Duration::from_millis(40));
    let script =
        format!("seq -f %0100.0f {LINES} | sed 's/.*/&\\t&/' | dd obs=4k of=$M/t/append.tsv status=none");
    assert_eq!(run_in(&mounted, &script).0, 0);
    let mut values = Vec::from_iter(stored(&cluster).iter().map(|value| value.parse::<usize>().unwrap()));
    values.sort_unstable();
    assert!(values.into_iter().eq(1..=LINES));
    // Each of the 1,000 writes would take a request for each of the three brokers.
    let requests = cluster.with(|state| state.writes.requests);
    assert!(requests < 1000, "{requests}");
}

#[test]
fn writers_of_different_partitions_share_requests_and_a_producer_id() {
    const PARTITIONS: usize = 90;
    const LINES: usize = 4;
    for mode in MODES {
        let cluster = SimulatedCluster::start(PARTITIONS, 0);
        let Some(mounted) = Mounted::with(cluster.spec(), mode) else { return };
        assert_eq!(run_in(&mounted, "echo first >> $M/t/0/append").0, 0);
        let (refused, start) = (7, Barrier::new(PARTITIONS));
        cluster.with(|state| {
            state.round_trip = Duration::from_millis(200);
            state.writes.refused_value = Some(format!("{refused} 0"));
        });
        let write = |partition| {
            let mut own = open(&mounted, &format!("t/{partition}/append"));
            start.wait();
            for line in 0..LINES {
                own.write_all(format!("{partition} {line}\n").as_bytes()).and_then(|()| own.sync_all())?;
            }
            std::io::Result::Ok(())
        };
        thread::scope(|scope| {
            for partition in 0..PARTITIONS {
                scope.spawn(move || assert_eq!(write(partition).is_err(), partition == refused));
            }
        });
        let lines = |partition| (0..LINES).map(move |line| format!("{partition} {line}"));
        assert_eq!(
            stored(&cluster)[1..],
            Vec::from_iter((0..PARTITIONS).filter(|one| *one != refused).flat_map(lines))
        );
        let (requests, ids) = cluster.with(|state| (state.writes.requests, state.writes.producer_ids));
        assert!(requests < PARTITIONS * LINES / 2 && ids == 1, "{mode}: {requests} requests, {ids} ids");
    }
}

#[test]
#[ignore = "waits for a time limit"]
fn a_writer_that_waits_for_round_trips_gets_one_hint() {
    let cluster = SimulatedCluster::start(1, 0);
    let Some(mounted) = Mounted::with(cluster.spec(), MODES[0]) else { return };
    cluster.with(|state| state.round_trip = Duration::from_millis(40));
    let writers = "for _ in 1 2; do (for n in $(seq 280); do echo $n; done >> $M/t/0/append) & done; wait";
    assert_eq!(run_in(&mounted, writers).0, 0);
    assert_eq!(mounted.log().matches("-o write_behind").count(), 1, "{}", mounted.log());
}
