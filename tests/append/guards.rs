//! Protection against data loss. Acknowledged records stay, records that can't be appended are refused while
//! the writer can still notice it, and a directory that belongs to another process now is not touched.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use super::mount::AppendMount;
use crate::common::fixtures;
use crate::common::mounted::{self, Mounted, is_root, topicfs, wait_until};
use crate::common::process::Run;
use topicfs::internals::format::batch::Codec;
use topicfs::internals::format::batch_builder::{BatchBuilder, NewRecord};
use topicfs::internals::format::compression::encoder::Compression;
use topicfs::internals::units::{LeaderEpoch, Offset, Timestamp};
use topicfs::internals::write::append::topics;

/// Runs `topicfs append` with these lines as input.
fn append(data: &Path, words: &[&str], lines: &str) -> Output {
    topicfs().arg("append").args(words).arg(data).arg("t/0").feed(lines)
}

pub fn assert_appended(data: &Path, words: &[&str], lines: &str) {
    let output = append(data, words, lines);
    assert!(output.status.success(), "{}", stderr_of(&output));
}

pub fn stderr_of(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

pub fn numbers(name: &str, count: usize) -> String {
    (0..count).map(|number| format!("{name} {number}\n")).collect()
}

fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap().flatten() {
        let path = entry.path();
        if path.is_dir() {
            found.extend(contents(&path));
        } else {
            found.insert(path.clone(), fs::read(&path).unwrap());
        }
    }
    found
}

fn errno(result: std::io::Result<()>) -> Option<i32> {
    result.unwrap_err().raw_os_error()
}

pub fn umount(mount: &Mounted) -> Output {
    topicfs().arg("umount").arg(mount.point()).output().unwrap()
}

#[test]
fn an_old_mount_does_not_write_into_a_restored_directory() {
    let around = tempfile::tempdir().unwrap();
    let data = around.path().join("data");
    fs::create_dir(&data).unwrap();
    let small = ["-o", "segment.bytes=3000"];
    assert_appended(&data, &[&small[..], &["--create"]].concat(), &numbers("old", 300));
    let backup = around.path().join("backup");
    fixtures::copy_into(&data, &backup);
    let Some(mount) = Mounted::with(&data, "append,segment.bytes=3000") else { return };
    let mut file = fs::OpenOptions::new().append(true).open(mount.path("t/0/append")).unwrap();
    file.write_all(b"first\n").unwrap();

    fs::rename(&data, around.path().join("old")).unwrap();
    fixtures::copy_into(&backup, &data);
    assert_appended(&data, &small, &numbers("new", 700));
    let before = contents(&data);
    for _ in 0..3 {
        assert_eq!(errno(file.write_all(b"late\n")), Some(libc::EROFS));
    }
    assert!(fs::create_dir(mount.path("other")).is_err());
    drop(file);
    umount(&mount);
    wait_until("the mount's process has ended", || !mount.is_running());
    assert!(contents(&data) == before, "the restored directory was changed");
    let log = topicfs().arg("cat").arg(&data).arg("t/0/log").output().unwrap();
    assert_eq!(String::from_utf8(log.stdout).unwrap(), numbers("old", 300) + &numbers("new", 700));
}

#[test]
fn a_mount_that_lost_its_lock_leaves_the_checkpoints_of_the_next_writer() {
    let Some(own) = AppendMount::new("") else { return };
    own.append("").write_all(b"first\n").unwrap();
    fs::remove_file(own.data.path().join(".lock")).unwrap();
    assert_appended(own.data.path(), &[], &numbers("new", 700));
    let before = contents(own.data.path());
    assert_eq!(errno(own.append("").write_all(b"late\n")), Some(libc::EROFS));
    umount(&own.mount);
    wait_until("the mount's process has ended", || !own.mount.is_running());
    assert!(contents(own.data.path()) == before);
}

#[test]
fn a_partition_that_was_replaced_under_a_mount_is_not_written_to() {
    let Some(own) = AppendMount::new("") else { return };
    let mut file = own.append("");
    file.write_all(b"first\n").unwrap();
    let partition = own.data.path().join("t-0");
    let backup = own.data.path().parent().unwrap().join(format!("backup-{}", std::process::id()));
    fs::rename(&partition, &backup).unwrap();
    fixtures::copy_into(&backup, &partition);
    fs::remove_dir_all(&backup).unwrap();
    assert_eq!(
        errno(file.write_all(b"late\n")),
        Some(libc::ESTALE),
        "the partition was replaced by a restored one"
    );
}

#[test]
fn appending_is_refused_if_a_checkpoint_is_malformed() {
    let data = tempfile::tempdir().unwrap();
    let path = data.path();
    assert_appended(path, &["--create"], "one\n");
    let names = ["log-start-offset", "recovery-point-offset", "replication-offset", "cleaner-offset"];
    for file in names.map(|name| path.join(format!("{name}-checkpoint"))) {
        let good = fs::read(&file).ok();
        for malformed in ["0\n2\nt 0 1\n", "1\n0\n", "0\n1\nt 0 x\n"] {
            fs::write(&file, malformed).unwrap();
            let before = contents(path);
            let output = append(path, &[], "two\n");
            assert_eq!(output.status.code(), Some(2));
            let said = stderr_of(&output);
            assert!(said.contains(file.to_str().unwrap()) && said.contains("line "), "{said}");
            assert!(contents(path) == before, "{malformed:?}: something was changed");
        }
        match good {
            Some(good) => fs::write(&file, good).unwrap(),
            None => fs::remove_file(&file).unwrap(),
        }
    }
    assert_appended(path, &[], "two\n");
}

#[test]
fn the_mark_of_a_clean_stop_keeps_its_broker_epoch_until_records_are_cut() {
    let data = tempfile::tempdir().unwrap();
    let mark = data.path().join(".kafka_cleanshutdown");
    let epoch = || fs::read_to_string(&mark).unwrap();
    let (known, unknown) = (r#"{"version":0,"brokerEpoch":11}"#, r#"{"version":0,"brokerEpoch":-1}"#);
    assert_appended(data.path(), &["--create"], "one\n");
    assert_eq!(epoch(), unknown);
    fs::write(&mark, known).unwrap();
    assert_appended(data.path(), &[], "two\n");
    assert_eq!(epoch(), known);
    let refused =
        topicfs().arg("append").arg(data.path()).arg("none/0").stdin(Stdio::null()).status().unwrap();
    assert_eq!((refused.code(), epoch()), (Some(2), known.to_owned()), "nothing was changed");
    // A torn batch, as after a crash.
    let log = data.path().join("t-0/00000000000000000000.log");
    let len = fs::metadata(&log).unwrap().len();
    File::options().write(true).open(&log).unwrap().set_len(len - 1).unwrap();
    assert_appended(data.path(), &[], "three\n");
    assert_eq!(epoch(), unknown, "a record was cut");
    fs::remove_file(&mark).unwrap();
    assert_appended(data.path(), &[], "four\n");
    assert_eq!(epoch(), unknown, "the last stop was unclean");
}

/// A small file system with a data directory, and a file to fill it up. It is unmounted when dropped.
struct SmallDisk(tempfile::TempDir);

impl SmallDisk {
    fn new() -> Self {
        let around = tempfile::tempdir().unwrap();
        let words = ["-t", "tmpfs", "-o", "size=2m", "tmpfs"];
        assert!(Command::new("mount").args(words).arg(around.path()).status().unwrap().success());
        fs::create_dir(around.path().join("data")).unwrap();
        Self(around)
    }

    fn data(&self) -> PathBuf {
        self.0.path().join("data")
    }

    /// Fills the file system up to `free` bytes.
    fn fill(&self, free: usize) {
        let mut filler = File::create(self.0.path().join("filler")).unwrap();
        while filler.write_all(&[1; 4096]).is_ok() {}
        let len = filler.metadata().unwrap().len();
        filler.set_len(len.saturating_sub(free as u64)).unwrap();
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.0.path()).status();
    }
}

#[test]
fn a_copy_to_a_full_disk_fails_and_a_successful_one_is_complete() {
    if !is_root() {
        return;
    }
    let disk = SmallDisk::new();
    let photo: Vec<u8> = (0..600_000_u32).map(|number| (number % 251) as u8).collect();
    let source = tempfile::NamedTempFile::new().unwrap();
    fs::write(source.path(), &photo).unwrap();
    let Some(mount) = Mounted::with(disk.data(), "append") else { return };
    fs::create_dir(mount.path("t")).unwrap();
    let copy = || Command::new("cp").arg(source.path()).arg(mount.path("t/0/append.blob")).output().unwrap();
    let latest = || fs::read_to_string(mount.path("t/0/offsets/latest")).unwrap();
    disk.fill(300_000);
    let failed = copy();
    assert!(stderr_of(&failed).contains("No space left on device"), "{failed:?}");
    assert_eq!(latest().trim(), "0", "no part of it is a record");
    // The space for a record is reserved with its first write, so other files can't take it.
    disk.fill(900_000);
    let mut blob = File::options().append(true).open(mount.path("t/0/append.blob")).unwrap();
    blob.write_all(&photo).unwrap();
    let mut filler = File::create(disk.0.path().join("more")).unwrap();
    while filler.write_all(&[1; 4096]).is_ok() {}
    drop(blob);
    wait_until("the copy is a record", || latest().trim() == "1");
    assert!(fs::read(mount.path("t/0/by-offset/0")).unwrap() == photo);
    fs::remove_file(disk.0.path().join("more")).unwrap();
    fs::remove_file(disk.0.path().join("filler")).unwrap();
}

#[test]
fn a_refused_record_leaves_no_part_of_itself() {
    let Some(own) = AppendMount::new("max.message.bytes=100000") else { return };
    let photo = tempfile::NamedTempFile::new().unwrap();
    fs::write(photo.path(), vec![b'x'; 300_000]).unwrap();
    let photo = photo.path().display();
    // With small writes, the first ones are accepted before the record is known to be too long.
    for (command, file) in [
        (format!("dd if={photo} bs=30000 status=none"), "append.blob"),
        (
            format!(
                "(echo one; echo two; cat {photo}; echo; echo three) | dd bs=30000 iflag=fullblock status=none"
            ),
            "append",
        ),
    ] {
        let output = own.sh(&format!("{command} > {file}"));
        assert!(stderr_of(&output).contains("Message too long"), "{output:?}");
    }
    own.append("").write_all(b"end\n").unwrap();
    assert_eq!(own.log(), "one\ntwo\nend\n");
    let problems = fs::read_to_string(own.mount.path(".topicfs/problems")).unwrap();
    assert!(problems.contains("2 earlier records of the same file were appended"), "{problems}");
    // If a program continues after the error, the rest of its line is not taken for a new record.
    let mut file = own.append("");
    file.write_all(&[b'a'; 60_000]).unwrap();
    for bytes in [&[b'b'; 60_000][..], b"rest\n", b"next\n"] {
        assert_eq!(errno(file.write_all(bytes)), Some(libc::EMSGSIZE));
    }
    drop(file);
    own.append("").write_all(b"end\n").unwrap();
    assert_eq!(own.log(), "one\ntwo\nend\nend\n");
}

#[test]
fn a_blob_written_by_several_programs_is_one_record() {
    let Some(own) = AppendMount::new("") else { return };
    let output = own.sh("(printf a; /usr/bin/printf b; cat /dev/null; echo c) > append.blob");
    assert!(output.status.success(), "{output:?}");
    wait_until("it is a record", || own.mount.path("t/0/by-offset/0").exists());
    assert_eq!(fs::read(own.mount.path("t/0/by-offset/0")).unwrap(), b"abc\n");
}

#[test]
fn records_without_a_key_are_refused_in_compacted_topics() {
    let Some(own) = AppendMount::new("cleanup.policy=compact") else { return };
    for file in ["append.blob", "append"] {
        let output = own.sh(&format!("printf 'no key' | cat > {file}"));
        assert!(stderr_of(&output).contains("Invalid argument"), "{file}: {output:?}");
    }
}

#[test]
fn append_fails_at_the_file_size_limit() {
    let data = tempfile::tempdir().unwrap();
    assert_appended(data.path(), &["--create"], "one\n");
    let lines = tempfile::NamedTempFile::new().unwrap();
    fs::write(lines.path(), numbers("a line that is long enough", 20_000)).unwrap();
    let script = r#"ulimit -f 100; exec "$0" append -o max.message.bytes=10000 "$1" t/0 < "$2""#;
    let mut bash = Command::new("bash");
    bash.args(["-c", script]).arg(env!("CARGO_BIN_EXE_topicfs")).arg(data.path()).arg(lines.path());
    let output = bash.output().unwrap();
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(stderr_of(&output).contains("File too large"), "{}", stderr_of(&output));
    assert_appended(data.path(), &[], "end\n");
    let log = topicfs().arg("cat").arg(data.path()).arg("t/0/log").output().unwrap().stdout;
    assert!(log.starts_with(b"one\na line") && log.ends_with(b"end\n"));
}

#[test]
fn new_files_get_the_permissions_of_existing_ones() {
    let Some(own) = AppendMount::new("segment.bytes=1000") else { return };
    let partition = own.data.path().join("t-0");
    let mode = |path: &Path| fs::metadata(path).unwrap().mode() & 0o777;
    for entry in fs::read_dir(&partition).unwrap().flatten() {
        fs::set_permissions(entry.path(), fs::Permissions::from_mode(0o600)).unwrap();
    }
    for _ in 0..10 {
        own.append("").write_all(numbers("a line", 30).as_bytes()).unwrap();
    }
    let files: Vec<_> = fs::read_dir(&partition).unwrap().flatten().map(|entry| entry.path()).collect();
    assert!(files.len() > 20, "it has rolled");
    for file in files {
        assert_eq!(mode(&file), 0o600, "{}", file.display());
    }
}

pub fn signal(mount: &Mounted, name: &str) {
    assert!(mounted::signal(&mount.pid().to_string(), name));
}

/// Kills the mount's process, as in a crash, and removes the dead mount.
fn kill(mount: &Mounted) {
    signal(mount, "KILL");
    wait_until("the mount's process has ended", || !mount.is_running());
    let _ = topicfs().args(["umount", "--lazy"]).arg(mount.point()).output();
}

/// The partition's values, read without a mount.
pub fn values(data: &Path) -> String {
    String::from_utf8(topicfs().arg("cat").arg(data).arg("t/0/log").output().unwrap().stdout).unwrap()
}

#[test]
fn an_fsync_ends_a_record_and_a_kill_after_it_loses_nothing() {
    for file in ["append", "append.blob", "append.tsv"] {
        let Some(own) = AppendMount::new("") else { return };
        let mut open = File::options().append(true).open(own.mount.path(&format!("t/0/{file}"))).unwrap();
        open.write_all(b"k\tone").unwrap();
        open.sync_all().unwrap();
        let one = if file == "append.tsv" { "one\n" } else { "k\tone\n" };
        assert_eq!(own.log(), one, "{file}");
        open.write_all(b"k\ttwo").unwrap();
        kill(&own.mount);
        drop(open);
        assert_eq!(values(own.data.path()), one, "{file}");
    }
    let Some(own) = AppendMount::new("") else { return };
    let mut open = own.append(".jsonl");
    open.write_all(b"{\"value\":").unwrap();
    assert_eq!(
        open.sync_all().unwrap_err().raw_os_error(),
        Some(libc::EINVAL),
        "the JSON object is incomplete"
    );
    open.write_all(b"\"one\"}\n").unwrap();
    assert_eq!(own.log(), "one\n");
}

#[test]
fn a_sync_of_the_file_waits_for_a_record_that_was_just_closed() {
    let Some(own) = AppendMount::new("") else { return };
    for number in 1..=100 {
        let output =
            own.sh(&format!("printf {number} > append.blob && sync append.blob && cat offsets/latest"));
        assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), number.to_string(), "{output:?}");
    }
    // With O_SYNC, a line may arrive in several writes.
    let output = own.sh("seq 101 3000 | dd of=append bs=100 oflag=sync status=none && sync ..");
    assert!(output.status.success(), "{output:?}");
    assert_eq!(own.log(), (1..=3000).map(|number| format!("{number}\n")).collect::<String>());
}

#[test]
fn new_directories_have_the_requested_mode() {
    let Some(own) = AppendMount::new("") else { return };
    let mode = |path: &str| fs::metadata(own.data.path().join(path)).unwrap().mode() & 0o777;
    for (command, partition, expected) in [
        ("mkdir -m 700 private", "private-0", 0o700),
        ("umask 027; mkdir group", "group-0", 0o750),
        ("umask 022; mkdir open", "open-0", 0o755),
        ("mkdir private/1", "private-1", 0o700),
    ] {
        let output = own.sh(&format!("cd ../..; {command}"));
        assert!(output.status.success(), "{output:?}");
        assert_eq!(mode(partition), expected, "{command}");
        let log = format!("{partition}/00000000000000000000.log");
        assert_eq!(mode(&log), expected & 0o666, "{command}");
    }
}

#[test]
fn unmounting_fails_when_the_logs_could_not_be_closed() {
    let Some(own) = AppendMount::new("") else { return };
    own.append("").write_all(b"one\n").unwrap();
    fs::remove_file(own.data.path().join(".lock")).unwrap();
    let output = umount(&own.mount);
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(stderr_of(&output).contains("unmounted, but"), "{}", stderr_of(&output));
    let Some(own) = AppendMount::new("") else { return };
    own.append("").write_all(b"one\n").unwrap();
    // A directory with the name of the producer snapshot prevents writing the snapshot.
    fs::create_dir(own.data.path().join("t-0/00000000000000000001.snapshot")).unwrap();
    let output = umount(&own.mount);
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(stderr_of(&output).contains("were not closed cleanly"), "{}", stderr_of(&output));
}

#[test]
fn sighup_reopens_the_log_file_of_a_background_mount() {
    let Some(own) = AppendMount::new("") else { return };
    let log = own.mount.point().with_file_name("log");
    let rotated = log.with_extension("1");
    fs::rename(&log, &rotated).unwrap();
    signal(&own.mount, "HUP");
    let refuse_a_line = || assert!(own.append(".jsonl").write_all(b"no JSON\n").is_err());
    wait_until("messages go to a new file", || {
        refuse_a_line();
        log.exists() && own.mount.log().contains("not appended")
    });
    let old_messages = fs::read(&rotated).unwrap();
    refuse_a_line();
    assert_eq!(fs::read(&rotated).unwrap(), old_messages);
}

#[test]
fn sighup_reopens_the_log_file_of_a_mount_that_nohup_started() {
    let data = tempfile::tempdir().unwrap();
    fs::create_dir(data.path().join("t-0")).unwrap();
    fs::write(data.path().join("t-0/00000000000000000000.log"), []).unwrap();
    let mut nohup = Command::new("nohup");
    nohup.arg(env!("CARGO_BIN_EXE_topicfs"));
    let Some(mount) = Mounted::by(nohup, data.path(), "") else { return };
    let log = mount.point().with_file_name("log");
    fs::rename(&log, log.with_extension("1")).unwrap();
    signal(&mount, "HUP");
    wait_until("there is a new log file", || log.exists());
}

#[test]
fn a_write_beyond_the_largest_file_does_not_end_the_mount() {
    let data = tempfile::tempdir().unwrap();
    let mut limited = Command::new("bash");
    limited.args(["-c", r#"ulimit -f 100; exec "$0" "$@""#, env!("CARGO_BIN_EXE_topicfs")]);
    let Some(mount) = Mounted::by(limited, data.path(), "append") else { return };
    fs::create_dir(mount.path("t")).unwrap();
    let write = |file: &str, bytes: &[u8]| {
        File::options().append(true).open(mount.path(&format!("t/0/{file}"))).unwrap().write_all(bytes)
    };
    write("append", b"one\n").unwrap();
    // The limit also applies to a record that isn't complete yet.
    for file in ["append", "append.blob"] {
        assert_eq!(errno(write(file, &[b'x'; 200_000])), Some(libc::EFBIG), "{file}");
    }
    write("append", b"two\n").unwrap();
    assert_eq!(fs::read_to_string(mount.path("t/0/log")).unwrap(), "one\ntwo\n");
}

/// Writes metadata of a cluster in which `t/0` has three replicas.
fn write_metadata(data: &Path) {
    let id = topics::topic_id(&data.join("t-0")).unwrap().0;
    // The format is described in KIP-631: frame version, type and version, then the fields. Arrays and
    // strings begin with their length plus one.
    let topic = [&[1, 2, 0, 2, b't'][..], &id, &[0]].concat();
    let replicas = [&[4][..], &[0, 0, 0, 1], &[0, 0, 0, 2], &[0, 0, 0, 3]].concat();
    let partition =
        [&[1, 3, 0, 0, 0, 0, 0][..], &id, &replicas, &replicas, &[1, 1], &[0, 0, 0, 1], &[0; 8], &[0]]
            .concat();
    let mut builder = BatchBuilder::new(Compression { codec: Codec::None, level: None });
    for value in [&topic, &partition] {
        let record = NewRecord { timestamp: Timestamp(0), key: None, value: Some(value), headers: &[] };
        assert!(builder.push(&record, usize::MAX));
    }
    fs::create_dir(data.join("__cluster_metadata-0")).unwrap();
    let log = data.join("__cluster_metadata-0/00000000000000000000.log");
    fs::write(log, builder.finish(Offset(0), LeaderEpoch(1)).unwrap()).unwrap();
    fs::write(data.join("meta.properties"), "version=1\ncluster.id=AAAAAAAAAAAAAAAAAAAAAA\nnode.id=1\n")
        .unwrap();
}

#[test]
fn appending_to_one_of_several_replicas_prints_a_warning() {
    let data = tempfile::tempdir().unwrap();
    assert_appended(data.path(), &["--create"], "one\n");
    write_metadata(data.path());
    let output = append(data.path(), &[], "two\n");
    assert!(
        output.status.success() && stderr_of(&output).contains("t/0 has 3 replicas"),
        "{}",
        stderr_of(&output)
    );
    let Some(mount) = Mounted::with(data.path(), "append") else { return };
    File::options().append(true).open(mount.path("t/0/append")).unwrap().write_all(b"three\n").unwrap();
    assert!(mount.log().contains("has 3 replicas"), "{}", mount.log());
}
