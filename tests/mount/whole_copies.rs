//! Copies of files that nobody has measured are whole.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::common::events::Log;
use crate::common::mounted::{Mounted, has};
use crate::common::process::Run;
use crate::common::script::sh;
use crate::common::simulated::SimulatedCluster;

/// Programs that copy by sendfile(2) or copy_file_range(2), in which the kernel relies on the size of the last look-up.
const COPIES: [&str; 5] = [
    "busybox cat t/0/log > COPY",
    "busybox cp t/0/log COPY",
    "busybox cat < t/0/log > COPY",
    "cp t/0/log COPY",
    "cat t/0/log > COPY",
];

/// Writes a partition with a record for each of these values; its `log` as text.
fn write_partition(data: &Path, values: impl Iterator<Item = String>) -> String {
    let (mut log, mut text) = (Vec::new(), String::new());
    for (offset, value) in values.enumerate() {
        log.extend(Log::single_batch(offset as i64, &value));
        text += &value;
        text.push('\n');
    }
    fs::create_dir_all(data.join("t-0")).expect("a partition");
    fs::write(data.join("t-0/00000000000000000000.log"), log).expect("a segment");
    text
}

fn copy(mounted: &Mounted, command: &str, target: &Path) -> (bool, Vec<u8>) {
    let command = command.replace("COPY", &target.display().to_string());
    let status = Command::new("sh").args(["-c", &command]).current_dir(mounted.path("")).status();
    let copied = fs::read(target).expect("the copy");
    fs::remove_file(target).expect("it can be removed");
    (status.expect("sh runs").success(), copied)
}

#[test]
#[ignore = "a long load"]
fn programs_that_rely_on_the_size_of_the_look_up_copy_all() {
    if !has("busybox") {
        return;
    }
    const MIB: usize = 1024 * 1024;
    // More than a look-up measures, and with ends at, before and behind the end of a page, or of a step in which the size is raised.
    for (lines, last) in [(5 * MIB, 999), (16 * MIB, 4096), (24 * MIB, 1), (24 * MIB, 4097), (24 * MIB, 4095)]
    {
        let data = tempfile::tempdir().expect("a directory");
        let values = (0..lines / 1024).map(|_| "v".repeat(1023)).chain([" ".repeat(last - 1)]);
        let expected = write_partition(data.path(), values);
        for command in COPIES {
            // A mount of its own, since one copy measures the file for all later ones.
            let Some(mounted) = Mounted::new(data.path()) else { return };
            let (is_done, copied) = copy(&mounted, command, &data.path().join("copy"));
            assert!(
                is_done && copied == expected.as_bytes(),
                "{command}: {} of {}",
                copied.len(),
                expected.len()
            );
        }
    }
}

#[test]
#[ignore = "a long load"]
fn a_copy_is_whole_while_others_look_at_the_file() {
    if !has("busybox") {
        return;
    }
    let data = tempfile::tempdir().expect("a directory");
    let expected = write_partition(data.path(), (0..40_000).map(|_| "v".repeat(1023)));
    for _ in 0..3 {
        let Some(mounted) = Mounted::new(data.path()) else { return };
        let (target, is_copied) = (data.path().join("copy"), AtomicBool::new(false));
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !is_copied.load(Ordering::Relaxed) {
                    if fs::metadata(&target).is_ok_and(|copy| copy.len() > 0) {
                        // This program gets an estimate, and doesn't wait until the file is measured.
                        let stat = Command::new("stat").args(vec![mounted.path("t/0/log"); 20]).output();
                        assert!(stat.expect("stat runs").status.success());
                    }
                }
            });
            let (is_done, copied) = copy(&mounted, "busybox cat t/0/log > COPY", &target);
            is_copied.store(true, Ordering::Relaxed);
            assert!(is_done && copied == expected.as_bytes(), "{} of {}", copied.len(), expected.len());
        });
    }
}

#[test]
#[ignore = "a long load"]
fn a_copy_is_whole_while_the_log_grows() {
    if !has("busybox") {
        return;
    }
    let data = tempfile::tempdir().expect("a directory");
    let before = write_partition(data.path(), (0..40_000).map(|_| "v".repeat(1023)));
    let segment = data.path().join("t-0/00000000000000000000.log");
    let (mut segment, mut offsets) =
        (fs::File::options().append(true).open(segment).expect("it exists"), 40_000..);
    for _ in 0..3 {
        let Some(mounted) = Mounted::new(data.path()) else { return };
        std::thread::scope(|scope| {
            let copying =
                scope.spawn(|| copy(&mounted, "busybox cat t/0/log > COPY", &data.path().join("copy")));
            while !copying.is_finished() {
                let batch = Log::single_batch(offsets.next().expect("an offset"), "new");
                segment.write_all(&batch).expect("it can be written");
                // The pause only varies the interleaving.
                std::thread::sleep(std::time::Duration::from_millis(2));
            }
            let (is_done, copied) = copying.join().expect("it ends");
            assert!(is_done && copied.starts_with(before.as_bytes()), "{} of {}", copied.len(), before.len());
            assert!(copied[before.len()..].chunks(4).all(|line| line == b"new\n"));
        });
    }
}

#[test]
fn files_that_are_made_when_they_are_read_are_copied_whole() {
    if !has("busybox") {
        return;
    }
    let (data, copies) =
        (tempfile::tempdir().expect("a directory"), tempfile::tempdir().expect("a directory"));
    let target = copies.path().join("copy");
    write_partition(data.path(), (0..10).map(|number| number.to_string()));
    for topic in 0..100 {
        let partition = data.path().join(format!("a-topic-with-a-long-name-{topic}-0"));
        fs::create_dir(&partition).expect("a partition");
        fs::copy(
            data.path().join("t-0/00000000000000000000.log"),
            partition.join("00000000000000000000.log"),
        )
        .expect("a segment");
    }
    let Some(mounted) = Mounted::new(data.path()) else { return };
    for name in ["manifest", "manifest.json", "manifest.sha256", "config.yaml"] {
        let expected = fs::read(mounted.path(&format!(".topicfs/{name}"))).expect("it can be read");
        let (is_done, copied) = copy(&mounted, &format!("busybox cat .topicfs/{name} > COPY"), &target);
        assert!(is_done && copied == expected, "{name}: {} of {}", copied.len(), expected.len());
    }
    for name in
        ["t/0/info", "t/0/info.json", "t/0/offsets/latest", "topics.tsv", "t/info", ".topicfs/metrics"]
    {
        let (is_done, copied) = copy(&mounted, &format!("busybox cat {name} > COPY"), &target);
        assert!(is_done && copied.ends_with(b"\n"), "{name}: {}", String::from_utf8_lossy(&copied));
    }
}

#[test]
fn a_copy_fails_where_the_file_cannot_be_read() {
    if !has("busybox") {
        return;
    }
    let data = tempfile::tempdir().expect("a directory");
    write_partition(data.path(), (0..20_000).map(|_| "v".repeat(1023)));
    let segment = data.path().join("t-0/00000000000000000000.log");
    let mut log = fs::read(&segment).expect("the segment");
    let middle = log.len() / 2;
    log[middle] ^= 1;
    fs::write(&segment, log).expect("it can be written");
    let Some(mounted) = Mounted::with(data.path(), "on_damage=error") else { return };
    let (is_done, copied) = copy(&mounted, "busybox cat t/0/log > COPY", &data.path().join("copy"));
    assert!(!is_done, "a part of the file was copied without an error: {} bytes", copied.len());
}

#[test]
fn git_adds_a_topic_of_a_cluster_and_listings_fetch_no_records() {
    let cluster = SimulatedCluster::start(2, 0);
    cluster.fill(0, 0..100, 10);
    let Some(mounted) = Mounted::new(cluster.spec()).filter(|_| has("git")) else { return };
    sh(mounted.point(), "ls -lR t; find t -ls; du -s t").succeed();
    assert_eq!(cluster.take_traffic().batch_bytes, 0);
    let scratch = tempfile::tempdir().expect("a directory");
    let topic = mounted.path("t");
    let script = format!(
        "set -e; git init -q --bare r; git --git-dir=r --work-tree={topic:?} add .
        for file in 0/log 0/offsets/last-stable; do git --git-dir=r show :$file | cmp - {topic:?}/$file; done
        git --git-dir=r show :0/info"
    );
    assert!(sh(scratch.path(), &script).succeed().contains("log end offset"));
}
