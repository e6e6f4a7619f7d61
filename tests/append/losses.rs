//! Input that was not stored is never reported as success, and a sync of any file makes appended records durable.

use std::fs::{self, File};
use std::io::Write;
use std::process::{Command, Stdio};

use super::guards::{assert_appended, numbers, signal, stderr_of, umount, values};
use super::mount::AppendMount;
use crate::common::mounted::{Mounted, Volume, can_mount, has, is_root, topicfs, wait_until};
use crate::common::process::Run;

/// A program that writes, whether it fails, and the cause that `topicfs umount` names. Only the value `one` is stored.
const LOSING_WRITERS: &[(&str, bool, &str)] = &[
    // The last line has no newline. No continuation could make it valid.
    (r#"{ printf '{"value":"one"}\n{"vlaue":2}' | cat; } >> append.jsonl"#, true, "unknown field `vlaue`"),
    (r"{ printf 'k\tone\nk\tC:\\Users' | cat; } >> append.tsv", true, "begins with an unknown escape"),
    // It could be continued, but the only writer closes its only descriptor.
    (r#"printf '{"value":"one"}\n{"value":"tw' | cat >> append.jsonl"#, true, "EOF while parsing"),
    (r"printf 'k\tone\ntwo' | dd of=append.tsv status=none", true, "found 1"),
    // Shells ignore errors of `close`.
    (r"printf 'k\tone\ntwo' >> append.tsv", false, "found 1"),
    (r"exec 3>> append.tsv 4>&3; printf 'k\tone\na\tb\tc' >&4; exec 3>&-", false, "found 3"),
    (r"exec 3>> append.tsv; printf 'k\tone\ntwo' >&3; kill -9 $$", true, "signal 9 has ended the writer"),
    // A program takes a short write for a complete one.
    (
        r#"perl -e 'open F, ">>append.tsv"; syswrite F, $_ for "k\tone\ntwo\n", "\n"; close F or die'"#,
        true,
        "found 1",
    ),
    // A program ignores the error of its last write, and exits without closing the file.
    (
        r#"perl -MPOSIX -e 'open F, ">>append.tsv"; syswrite F, $_ for "k\tone\n", "two\n"; _exit 0'"#,
        false,
        "found 1",
    ),
    (
        r#"echo one >> append; perl -MPOSIX -e 'syswrite STDOUT, "x" x 2000; _exit 0' > append.blob"#,
        false,
        "2000 bytes",
    ),
];

#[test]
fn lost_input_fails_the_writer_if_possible_and_always_the_unmount() {
    if !has("perl") {
        return;
    }
    for (command, fails, cause) in LOSING_WRITERS {
        let Some(own) = AppendMount::new("max.message.bytes=1000") else { return };
        let output = own.sh(command);
        assert_eq!(!output.status.success(), *fails, "{command}: {output:?}");
        let output = umount(&own.mount);
        let said = stderr_of(&output);
        assert_eq!(output.status.code(), Some(2), "{command}: {said}");
        assert!(
            said.contains(cause) && said.contains("t-0: ") && said.contains("is stored"),
            "{command}: {said}"
        );
        assert_eq!(values(own.data.path()), "one\n", "{command}");
        assert!(own.data.path().join(".kafka_cleanshutdown").exists());
    }
}

#[test]
fn the_unmount_names_a_refusal_that_the_writer_was_told_of_and_succeeds() {
    let Some(own) = AppendMount::new("") else { return };
    assert!(!own.sh(r"printf 'k\tone\ntwo\n' | cat >> append.tsv").status.success());
    let output = umount(&own.mount);
    assert!(output.status.success() && stderr_of(&output).contains("t-0: \"two\": "), "{output:?}");
}

#[test]
fn the_unmount_waits_for_a_writer_and_reports_what_it_loses_meanwhile() {
    if !has("faketime") {
        return;
    }
    for (input, status, stored) in [("k\tone\n", 0, "one\n"), ("no tab", 2, "")] {
        let Some(own) = AppendMount::new("") else { return };
        let syncs = || own.mount.metric("topicfs_requests_total{operation=\"fsync\"}");
        let mut file = own.append(".tsv");
        // The command's clock stands still, so its time limit can't end before the writer has had its turn.
        let mut command = Command::new("faketime");
        command.args(["-f", "2026-01-01 00:00:00", env!("CARGO_BIN_EXE_topicfs"), "umount"]);
        let mut unmounting = command.arg(own.mount.point()).stderr(Stdio::piped()).start();
        wait_until("the first attempt has failed", || syncs() > 1);
        file.write_all(input.as_bytes()).unwrap();
        let before = syncs();
        wait_until("an attempt has begun after the write", || syncs() > before);
        drop(file);
        let output = unmounting.output();
        assert_eq!(output.status.code(), Some(status), "{output:?}");
        assert!(!own.mount.path("t").exists(), "{output:?}");
        wait_until("the mount's process has ended", || !own.mount.is_running());
        assert_eq!(values(own.data.path()), stored);
    }
}

#[test]
fn the_unmount_tries_again_after_an_attempt_that_outlasts_its_time_limit() {
    let data = tempfile::tempdir().unwrap();
    assert_appended(data.path(), &["--create"], "");
    let Some(mount) = Mounted::new(data.path()).filter(|_| has("faketime") && has("strace")) else { return };
    // The first attempt finds the mount busy, and each look at the clock moves it by three seconds.
    let mut command = Command::new("strace");
    command.args(["-f", "-e", "trace=umount2", "-e", "inject=umount2:error=EBUSY:when=1"]);
    command.args(["faketime", "-f", "+0 i3", env!("CARGO_BIN_EXE_topicfs"), "umount"]);
    let output = command.arg(mount.point()).output().unwrap();
    assert!(output.status.success() && stderr_of(&output).contains("INJECTED"), "{output:?}");
    assert!(!mount.path("t").exists());
}

#[test]
fn a_line_may_be_written_in_pieces_through_several_descriptors() {
    let Some(own) = AppendMount::new("") else { return };
    if !has("python3") {
        return;
    }
    let script = r#"set -e
        (printf '{"val'; /usr/bin/printf 'ue":"a'; echo '"}') >> append.jsonl
        (/usr/bin/printf 'k'; /usr/bin/printf '\t\\'; /usr/bin/printf 'x4'; echo 2) >> append.tsv
        python3 -c 'if 1:
            import os
            first = os.open("append.tsv", os.O_WRONLY); second = os.dup(first)
            os.write(first, b"k"); os.close(first); os.write(second, b"\tc"); os.close(second)'"#;
    let output = own.sh(script);
    assert!(output.status.success(), "{output:?}");
    let output = umount(&own.mount);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(values(own.data.path()), "a\nB\nc\n");
}

#[test]
fn the_next_sync_fails_after_a_record_was_lost_at_its_close() {
    let Some(own) = AppendMount::new("cleanup.policy=compact") else { return };
    for file in ["append.jsonl", "log", ".", "../.."] {
        let output = own
            .sh(&format!(r#"printf '{{"value":"no key"}}' >> append.jsonl; ! sync {file} && sync {file}"#));
        assert!(output.status.success(), "{file}: {output:?}");
    }
    assert!(!own.sh("sync ../../.topicfs").status.success());
}

#[test]
fn the_lines_of_a_batch_that_fails_do_not_count_as_written() {
    let data = tempfile::tempdir().unwrap();
    assert_appended(data.path(), &["--create"], "");
    let mut limited = Command::new("bash");
    limited.args(["-c", r#"ulimit -f 100; exec "$0" "$@""#, env!("CARGO_BIN_EXE_topicfs")]);
    let Some(mount) = Mounted::by(limited, data.path(), "append,max.message.bytes=30000") else { return };
    // One write makes several batches, and one in the middle exceeds the largest file.
    let lines = numbers("a line that is long enough", 6000);
    let taken = File::options().append(true).open(mount.path("t/0/append")).unwrap().write(lines.as_bytes());
    assert!(lines[..taken.unwrap()] == values(data.path()));
}

#[test]
fn unmounting_with_an_unfinished_record_in_an_open_file_fails() {
    let Some(own) = AppendMount::new("") else { return };
    let mut file = own.append(".blob");
    file.write_all(b"one").unwrap();
    let output = topicfs().args(["umount", "--lazy"]).arg(own.mount.point()).output().unwrap();
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(stderr_of(&output).contains("still open with an unfinished record"), "{output:?}");
    drop(file);
    wait_until("the mount's process has ended", || !own.mount.is_running());
    assert_eq!(values(own.data.path()), "one\n");
}

#[test]
fn a_mount_that_a_signal_ends_fails_if_it_drops_an_unfinished_record() {
    if !can_mount() {
        return;
    }
    let (data, point) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    assert_appended(data.path(), &["--create"], "");
    let mut command = topicfs();
    command.args(["mount", "--rw", "--foreground"]).arg(data.path()).arg(point.path());
    let mut mount = command.stderr(Stdio::piped()).start();
    let path = point.path().join("t/0/append");
    wait_until("it is mounted", || path.exists());
    let mut file = File::options().append(true).open(path).unwrap();
    file.write_all(b"one\ntw").unwrap();
    mount.signal("TERM");
    let output = mount.output();
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(stderr_of(&output).contains("an open file had an unfinished record"), "{output:?}");
    assert_eq!(values(data.path()), "one\n");
    assert!(data.path().join(".kafka_cleanshutdown").exists());
}

#[test]
fn records_that_are_closed_just_before_the_mount_ends_are_stored() {
    let Some(own) = AppendMount::new("") else { return };
    let files: Vec<_> = (0..200).map(|_| own.append(".blob")).collect();
    files.iter().for_each(|mut file| file.write_all(b"x").unwrap());
    drop(files);
    signal(&own.mount, "TERM");
    wait_until("the mount's process has ended", || !own.mount.is_running());
    assert_eq!(values(own.data.path()), "x\n".repeat(200));
}

#[test]
fn the_command_says_where_its_input_failed() {
    let data = tempfile::tempdir().unwrap();
    assert_appended(data.path(), &["--create"], "");
    for (script, said) in [
        (r#""$0" append "$1" t/0 < "$1""#, "line 1: can't read the input: Is a directory"),
        (r#"printf 'a\0b\0%2000s' c | "$0" append -o max.message.bytes=1000 "$1" t/0.nul"#, "line 3: "),
        (r#"printf 'k\tc\nd' | "$0" append "$1" t/0.tsv"#, "line 2: "),
    ] {
        let mut bash = Command::new("bash");
        let output =
            bash.args(["-c", script, env!("CARGO_BIN_EXE_topicfs")]).arg(data.path()).output().unwrap();
        assert!(output.status.code() == Some(2) && stderr_of(&output).contains(said), "{script}: {output:?}");
    }
    assert_eq!(values(data.path()), "a\nb\nc\n");
}

/// The power failure is a copy of the disk's image.
#[test]
fn a_sync_of_any_file_or_directory_makes_the_records_durable() {
    if !is_root() || !has("mkfs.ext4") {
        return;
    }
    let scratch = tempfile::tempdir().unwrap();
    let [image, copy, disk, after] = ["image", "copy", "disk", "after"].map(|name| scratch.path().join(name));
    File::create(&image).unwrap().set_len(8 << 20).unwrap();
    assert!(Command::new("mkfs.ext4").arg("-q").arg(&image).status().unwrap().success());
    [&disk, &after].iter().for_each(|point| fs::create_dir(point).unwrap());
    let Some(_disk) = Volume::mount(&["-o", "loop,commit=300", image.to_str().unwrap()], &disk) else {
        return;
    };
    fs::create_dir(disk.join("data")).unwrap();
    let Some(mount) = Mounted::with(disk.join("data"), "append,passthrough=always") else { return };
    fs::create_dir(mount.path("t")).unwrap();
    let of_partition = "log tail.jsonl follow info by-offset/0 by-offset/0..1.txt by-key segments/00000000000000000000.log .";
    let others = "../all/log ../all ../info .. ../../topics.tsv ../../README.txt ../..";
    let mut written = String::new();
    for (number, name) in of_partition.split(' ').chain(others.split(' ')).enumerate() {
        // Without a newline, the record is appended a moment after the close.
        fs::write(mount.path("t/0/append"), name).unwrap();
        written += &format!("{name}\n");
        let file = File::open(mount.path("t/0").join(name)).unwrap();
        if number % 2 == 0 { file.sync_all() } else { file.sync_data() }.unwrap();
        fs::write(&copy, fs::read(&image).unwrap()).unwrap();
        let _after = Volume::mount(&["-o", "loop", copy.to_str().unwrap()], &after);
        assert_eq!(values(&after.join("data")), written);
        fs::remove_file(&copy).unwrap();
    }
}
