//! The broker's epoch stays in `.kafka_cleanshutdown` however a command ends, unless it has cut records.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::{Command, Stdio};

use crate::common::disk::{Fault, RecordingDisk};
use crate::common::fixtures::copy_into;
use crate::common::mounted::{Mounted, Volume, can_mount, is_root, wait_until};
use crate::common::process::Run;
use crate::common::salvaged::scratch;
use crate::common::script::{Scripts, sh};
use crate::common::size::some_of;
use crate::common::story;
use topicfs::internals::format::batch_builder::NewRecord;
use topicfs::internals::units::{Timestamp, TopicPartition};
use topicfs::internals::write::append::config::LogConfig;
use topicfs::internals::write::append::now;
use topicfs::internals::write::append::owned::OwnedDirectory;
use topicfs::internals::write::upkeep::policy::Policy;
use topicfs::internals::write::upkeep::work::Job;

const MARK: &str = r#"{"version":0,"brokerEpoch":42}"#;
const NO_EPOCH: &str = r#"{"version":0,"brokerEpoch":-1}"#;

/// Makes the data directory `data` with the partition `t/0`, which has 200 records in four segments.
fn prepare(scripts: &Scripts) {
    scripts.succeed(
        "mkdir data; for i in 1 2 3 4; do seq -f 'k%g\tvalue' 50 | topicfs append --create -o segment.bytes=1500 data t/0.tsv; done",
    );
    fs::write(scripts.path("data/.kafka_cleanshutdown"), MARK).unwrap();
}

fn mark(data: &Path) -> String {
    fs::read_to_string(data.join(".kafka_cleanshutdown")).unwrap_or_default()
}

#[test]
fn commands_that_cut_no_record_keep_the_epoch() {
    let scripts = Scripts::new();
    prepare(&scripts);
    for (status, script) in [
        (0, "topicfs reindex d"),
        (0, "rm d/t-0/*index; topicfs reindex d"),
        (0, "rm d/t-0/*index; topicfs reindex d | true"),
        (2, "topicfs reindex d none"),
        (2, "rm d/t-0/*0.index; mkdir d/t-0/00000000000000000000.index; topicfs reindex d"),
        (0, "rm d/t-0/*index; topicfs recover d"),
        (2, "mkdir d/replication-offset-checkpoint.tmp; topicfs recover d"),
        (0, "truncate -s +999 d/t-0/*150.log; echo x | topicfs append d t/0"),
        (2, "mkdir d/t-0/00000000000000000201.snapshot; echo x | topicfs append d t/0"),
        (2, "echo '{' | topicfs append d t/0.jsonl"),
        (2, "ulimit -f 4; seq 9999 | topicfs append d t/0"),
        (2, "mkdir e; echo bad > e/cleaner-offset-checkpoint; topicfs append d,e t/0"),
        (0, "topicfs clean -o cleanup.policy=compact d"),
        (0, "topicfs clean -o cleanup.policy=delete,retention.bytes=1 d"),
        (1, "mkdir d/t-0/00000000000000000000.log.deleted; topicfs clean -o cleanup.policy=compact d"),
        (0, "topicfs truncate --yes --discard d t/0 --to 200"),
        (2, "topicfs truncate --discard d t/0 --to 7"),
        (2, "mkdir d/replication-offset-checkpoint.tmp; topicfs truncate --yes --discard d t/0 --to 7"),
        (
            0,
            "printf '0\n2\n0 0\n5 200\n' > d/t-0/leader-epoch-checkpoint; topicfs truncate -y --discard d t/0 --to 200",
        ),
        (2, "mkdir d/t-0/m; topicfs mount --rw d d/t-0/m"),
    ] {
        let (got, text) = scripts.run(&format!("rm -rf d; cp -a data d; {script}"));
        assert_eq!((got, &*mark(&scripts.path("d"))), (status, MARK), "{script}: {text}");
    }
}

#[test]
fn commands_that_cut_records_drop_the_epoch() {
    let scripts = Scripts::new();
    prepare(&scripts);
    for script in [
        "topicfs truncate --yes --discard d t/0 --to 70",
        "truncate -s -1 d/t-0/*150.log; topicfs truncate --yes --discard d t/0 --to 999",
        "truncate -s -1 d/t-0/*150.log; rm d/t-0/*150.index; topicfs recover d",
    ] {
        scripts.succeed(&format!("rm -rf d; cp -a data d; {script}"));
        assert_eq!(mark(&scripts.path("d")), NO_EPOCH, "{script}");
    }
}

/// A failed compaction may leave `.swap` files beside the mark. The next one must not take their records for deleted ones.
#[test]
fn a_compaction_that_failed_keeps_the_epoch_and_is_finished_by_the_next() {
    let scripts = Scripts::new();
    prepare(&scripts);
    let compact = |root: &Path, disk: &RecordingDisk| {
        let Ok(owned) = story::open(root, disk) else { return false };
        let name = &TopicPartition { topic: "t".to_owned(), partition: 0 };
        let (directory, policy) = (&owned.path().join("t-0"), &Policy { compact: true, ..Policy::NONE });
        let job = Job { owned: &owned, name, directory, config: &LogConfig::KAFKAS, policy, now: now() };
        job.retain().is_ok() && job.compact(1 << 20, &|_| {}).is_ok() && owned.close().is_ok()
    };
    for at in some_of(0..) {
        let root = scratch();
        let data = story::data(root.path());
        copy_into(&scripts.path("data"), &data);
        let disk = RecordingDisk::failing(root.path(), at, Fault::Io);
        compact(root.path(), &disk);
        assert_eq!(mark(&data), MARK, "{:?}", disk.failed());
        assert!(compact(root.path(), &RecordingDisk::new(root.path())), "{:?}", disk.failed());
        let records = scripts.succeed(&format!("topicfs cat {} t/0/log | wc -l", data.display()));
        assert_eq!(records, "100\n", "{:?}", disk.failed());
        if at >= disk.calls() {
            assert!(at > 30);
            break;
        }
    }
}

/// Runs topicfs without core files.
fn killable(scripts: &Scripts, words: &str) -> Command {
    let mut command = sh(&scripts.path(""), &format!("ulimit -c 0; exec topicfs {words}"));
    command.stdin(Stdio::piped()).stderr(Stdio::null());
    command
}

#[test]
fn a_signal_closes_the_logs_before_it_ends_a_command() {
    let scripts = Scripts::new();
    prepare(&scripts);
    let data = scripts.path("data");
    let log = data.join("t-0/00000000000000000150.log");
    for number in [libc::SIGINT, libc::SIGTERM, libc::SIGHUP, libc::SIGQUIT, libc::SIGUSR1, libc::SIGALRM] {
        let len = fs::metadata(&log).unwrap().len();
        let mut child = killable(&scripts, "append data t/0").start();
        let mut input = child.stdin.take().unwrap();
        input.write_all(b"one\n").unwrap();
        wait_until("the line is appended", || fs::metadata(&log).unwrap().len() > len);
        assert_eq!(mark(&data), "", "a crash must not leave the mark");
        child.signal(&number.to_string());
        assert_eq!((child.end().signal(), &*mark(&data)), (Some(number), MARK));
    }
    assert_eq!(scripts.succeed("topicfs verify -q data && topicfs cat data t/0/log | grep -c one"), "6\n");
}

#[test]
fn a_mount_keeps_the_epoch_when_signals_end_it() {
    if !can_mount() {
        return;
    }
    let scripts = Scripts::new();
    prepare(&scripts);
    scripts.succeed("mkdir m");
    let (data, append) = (scripts.path("data"), scripts.path("m/t/0/append"));
    // An open file keeps the mount busy, so that the second signal ends the process.
    for signals in [&["QUIT"][..], &["HUP"], &["INT", "TERM"]] {
        let mut child = killable(&scripts, "mount --rw --foreground data m").start();
        wait_until("it is mounted", || append.exists());
        let mut file = File::options().append(true).open(&append).unwrap();
        file.write_all(b"one\n").unwrap();
        let _busy = (signals.len() > 1).then_some(file);
        signals.iter().for_each(|name| child.signal(name));
        child.end();
        assert_eq!(mark(&data), MARK, "{signals:?}");
    }
    assert_eq!(scripts.succeed("topicfs verify -q data && topicfs cat data t/0/log | grep -c one"), "3\n");
}

#[test]
fn the_epoch_stays_on_a_full_disk() {
    let scripts = Scripts::new();
    let words = ["-t", "tmpfs", "-o", "size=1m", "tmpfs"];
    let Some(_volume) = is_root().then(|| Volume::mount(&words, &scripts.path(""))).flatten() else { return };
    prepare(&scripts);
    let data = scripts.path("data");
    let fill = "cat /dev/zero >> filler;";
    for script in [
        "seq 99999 | topicfs append data t/0",
        "topicfs recover data",
        "topicfs clean -o cleanup.policy=compact data",
        "topicfs truncate --yes --keep kept data t/0 --to 7",
        "rm data/t-0/*00.timeindex; cat /dev/zero >> filler; topicfs reindex data",
    ] {
        let (status, text) = scripts.run(&format!("{fill} {script}"));
        assert!(status != 0 && text.matches("No space left").count() > 1, "{script}: {text}");
        assert_eq!(mark(&data), MARK, "{script}: {text}");
    }
    scripts.succeed("rm filler; topicfs recover data");
    let Some(mount) = Mounted::with(&data, "append") else { return };
    File::options().append(true).open(mount.path("t/0/append")).unwrap().write_all(b"one\n").unwrap();
    scripts.run(&format!("{fill} topicfs umount {}", mount.point().display()));
    assert_eq!(mark(&data), MARK);
    assert_eq!(scripts.succeed("topicfs cat data t/0/log | tail -n 1"), "one\n");
}

/// Appends records that make the log roll. Returns how many were acknowledged.
fn append_some(owned: &OwnedDirectory) -> usize {
    let name = TopicPartition { topic: "t".to_owned(), partition: 0 };
    let config = LogConfig { segment_bytes: 1500, index_interval_bytes: 100, ..LogConfig::KAFKAS };
    let Ok(appender) = owned.appender(&name, &owned.path().join("t-0"), &config) else { return 0 };
    let append = |number: &i64| {
        let (timestamp, value) = (Timestamp(*number), Some(&[b'x'; 300][..]));
        let mut appending = appender.begin(timestamp);
        appending.push(&NewRecord { timestamp, key: None, value, headers: &[] }).unwrap();
        appending.finish().1.is_ok()
    };
    (1..6).filter(append).count()
}

#[test]
fn the_epoch_stays_whichever_disk_operation_fails() {
    let scripts = Scripts::new();
    prepare(&scripts);
    for fault in [Fault::Io, Fault::Short] {
        for at in some_of(0..) {
            let root = scratch();
            let data = story::data(root.path());
            copy_into(&scripts.path("data"), &data);
            let disk = RecordingDisk::failing(root.path(), at, fault);
            let appended = story::open(root.path(), &disk).map_or(0, |owned| {
                let appended = append_some(&owned);
                let _ = owned.close();
                appended
            });
            assert_eq!(mark(&data), MARK, "{:?}", disk.failed());
            // With the mark, only segments without an index are recovered, as by a broker.
            let owned = story::open(root.path(), &RecordingDisk::new(root.path())).unwrap();
            assert_eq!(story::recover(&owned, root.path()), Ok(0), "{:?}", disk.failed());
            assert_eq!(story::values(&data.join("t-0")).len(), 200 + appended, "{:?}", disk.failed());
            if at >= disk.calls() {
                assert!(at > 30);
                break;
            }
        }
    }
}

#[test]
fn the_epoch_stays_after_a_panic() {
    let scripts = Scripts::new();
    prepare(&scripts);
    let root = scripts.path("");
    let panicked = catch_unwind(AssertUnwindSafe(|| {
        let owned = story::open(&root, &RecordingDisk::new(&root)).unwrap();
        std::panic::resume_unwind(Box::new(append_some(&owned)));
    }));
    assert!(panicked.is_err());
    assert_eq!(mark(&scripts.path("data")), MARK);
    assert_eq!(scripts.succeed("topicfs verify -q data && topicfs cat data t/0/log | wc -l"), "205\n");
}
