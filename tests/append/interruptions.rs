//! A record is whole or absent, however its writer ends or seeks. Locks work although each writer has an inode of its own.

use std::fs::{self, File};
use std::io::{Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::process::Stdio;

use super::guards::{stderr_of, umount, values};
use super::mount::AppendMount;
use crate::common::mounted::{has, signal, topicfs, wait_until};
use crate::common::process::lossy;

/// A command, the values that it leaves in the log, and whether a record is dropped.
const ENDINGS: &[(&str, &str, bool)] = &[
    (r#"perl -e 'syswrite STDOUT, "one\npay 16"; kill TERM => $$' >> append"#, "one\n", true),
    (r#"perl -e 'syswrite STDOUT, "one\npay 16"; kill KILL => $$' >> ../append"#, "one\n", true),
    (r#"perl -e 'syswrite STDOUT, "one\n"; kill KILL => $$' >> append"#, "one\n", false),
    (
        r#"perl -e 'syswrite STDOUT, "key,value\na,one\nb,\"tw"; kill KILL => $$' >> append.csv"#,
        "one\n",
        true,
    ),
    // The shell keeps the descriptor.
    (
        r#"{ perl -e 'syswrite STDOUT, "one\npay 16"; kill KILL => $$'; echo two; } >> append"#,
        "one\ntwo\n",
        true,
    ),
    (r#"{ printf a; perl -e 'syswrite STDOUT, "b"; kill KILL => $$'; printf c; } > append.blob"#, "", true),
    // The killed process has only inherited the descriptor.
    (r#"{ printf on; perl -e 'kill KILL => $$'; echo e; } >> append"#, "one\n", false),
    (r#"{ /usr/bin/printf on; perl -e 'kill KILL => $$'; printf e; } >> append"#, "one\n", false),
    // The writer has closed the file, or ends by itself.
    (r#"perl -e 'syswrite STDOUT, "one"; close STDOUT; kill KILL => $$' >> append"#, "one\n", false),
    (r#"perl -MPOSIX -e 'syswrite STDOUT, "one"; _exit 3' >> append"#, "one\n", false),
];

/// Writes from a thread, and ends by `END` while 50 others sleep. Any of them may be the one that closes the file.
const THREADS: &str = "import os, threading, time
for _ in range(50): threading.Thread(target=time.sleep, args=[99]).start()
writer = threading.Thread(target=os.write, args=[1, b\"one\\ntwo\"]); writer.start(); writer.join(); END";

#[test]
fn only_a_killed_writer_loses_its_unfinished_record() {
    if !(has("perl") && has("python3")) {
        return;
    }
    let threads = |end| {
        format!(
            "for _ in 1 2 3; do python3 -c '{}' >> append; sync append; done",
            THREADS.replace("END", end)
        )
    };
    let with_threads = [
        (threads("os._exit(0)"), "one\ntwo\none\ntwo\none\ntwo\n", false),
        (threads("os.kill(os.getpid(), 15); time.sleep(99)"), "one\none\none\n", true),
    ];
    let endings = ENDINGS.iter().map(|(command, stored, drops)| ((*command).to_owned(), *stored, *drops));
    for (command, stored, drops) in endings.chain(with_threads) {
        let Some(own) = AppendMount::new("") else { return };
        let other = own.append("");
        own.sh(&command);
        if command.contains("blob") {
            // The shell's last write has failed, which a sync may report.
            let _ = other.sync_all();
        }
        other.sync_all().unwrap_or_else(|error| panic!("{command}: {error}"));
        drop(other);
        let problems = fs::read_to_string(own.mount.path(".topicfs/problems")).unwrap();
        let (log, output) = (own.mount.log(), umount(&own.mount));
        for said in [problems, log, stderr_of(&output)] {
            assert_eq!(said.contains("has ended the writer"), drops, "{command}: {said}");
        }
        assert_eq!(output.status.success(), !drops, "{command}: {output:?}");
        assert_eq!(values(own.data.path()), stored, "{command}");
    }
}

/// ^C reaches both programs of a pipeline, so the signal and the end of the input come together.
#[test]
fn the_command_appends_no_half_line_under_a_signal() {
    for _ in 0..10 {
        let data = tempfile::tempdir().unwrap();
        let mut command = topicfs();
        command.args(["append", "--create"]).arg(data.path()).arg("t/0");
        let mut process = command.stdin(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let (mut input, pid) = (process.stdin.take().unwrap(), process.id().to_string());
        input.write_all(b"one\npay 16").unwrap();
        let segment = data.path().join("t-0/00000000000000000000.log");
        wait_until("the first line is stored", || fs::metadata(&segment).is_ok_and(|file| file.len() > 0));
        assert!(signal(&pid, "STOP") && signal(&pid, "TERM"));
        drop(input);
        assert!(signal(&pid, "CONT"));
        assert!(!process.wait().unwrap().success());
        assert_eq!(values(data.path()), "one\n");
    }
}

fn stored_blobs(own: &AppendMount) -> Vec<u8> {
    own.append("").sync_all().unwrap();
    fs::read(own.mount.path("t/0/log")).unwrap()
}

#[test]
fn a_blob_equals_its_file_or_a_call_fails() {
    let Some(own) = AppendMount::new("") else { return };
    let (mut numbers, mut refusals) = (fastrand::Rng::with_seed(1), 0);
    for round in 0..200 {
        let (before, plain) = (stored_blobs(&own), tempfile::NamedTempFile::new().unwrap());
        let mut files = [plain.reopen().unwrap(), File::create(own.mount.path("t/0/append.blob")).unwrap()];
        let has_failed = (0..numbers.usize(1..6)).any(|_| {
            let (kind, size, byte) = (numbers.u8(..6), numbers.u64(..4), numbers.alphabetic() as u8);
            files.iter_mut().any(|file| match kind {
                0 => file.seek(SeekFrom::Start(size)).is_err(),
                1 => file.set_len(size).is_err(),
                _ => file.write_all(&vec![byte; size as usize]).is_err(),
            })
        });
        drop(files);
        let mut expected = if has_failed { Vec::new() } else { fs::read(plain.path()).unwrap() };
        expected.extend((!expected.is_empty()).then_some(b'\n'));
        assert_eq!(lossy(&stored_blobs(&own)[before.len()..]), lossy(&expected), "round {round}");
        refusals += usize::from(has_failed);
    }
    assert!((20..150).contains(&refusals), "{refusals}");
}

#[test]
fn programs_that_leave_holes_or_seek_back_fail_and_store_no_blob() {
    let Some(own) = AppendMount::new("").filter(|_| has("python3")) else { return };
    let directory = tempfile::tempdir().unwrap();
    let image = directory.path().join("image").display().to_string();
    let copy = |making: &str| format!("f={image}; rm -f $f; {making}; cp --sparse=always $f append.blob");
    for command in [
        copy("echo head > $f; truncate -s 500000 $f; echo foot >> $f"),
        copy("echo head > $f; truncate -s 500000 $f"),
        copy("truncate -s 500000 $f"),
        r#"python3 -c 'import os; os.truncate("append.blob", 9)'"#.to_owned(),
        r#"python3 -c 'import zipfile; zipfile.ZipFile("append.blob", "w").writestr("a", "b")'"#.to_owned(),
    ] {
        assert!(!own.sh(&command).status.success(), "{command}");
        let _ = own.append("").sync_all();
        assert_eq!(stored_blobs(&own), b"", "{command}");
    }
    assert!(own.mount.log().contains("A blob must be written from start to end"));
    assert!(own.sh(&format!("cat {image} > append.blob")).status.success());
    assert_eq!(stored_blobs(&own).len(), 500_001);
}

#[test]
fn an_append_file_keeps_its_inode_number_and_flock_excludes() {
    let Some(own) = AppendMount::new("").filter(|_| has("flock")) else { return };
    let (first, second) = (own.append(""), own.append(""));
    let number = fs::metadata(own.mount.path("t/0/append")).unwrap().ino();
    assert_eq!([&first, &second].map(|file| file.metadata().unwrap().ino()), [number; 2]);
    first.lock().unwrap();
    assert!(second.try_lock().is_err());
    assert_eq!(own.sh("flock -w 0.2 append true").status.code(), Some(1));
    assert!(own.sh("flock -n append.tsv true").status.success());
    drop((first, second));
    let writers = "for n in 1 2 3 4; do flock append sh -c \"echo $n >> append; sleep 0.05; echo $n >> append\" & done; wait";
    assert!(own.sh(writers).status.success());
    let log = own.log();
    let lines = Vec::from_iter(log.lines());
    assert!(lines.len() == 8 && lines.chunks(2).all(|pair| pair[0] == pair[1]), "{log}");
}

/// Prints the results of random requests for locks of open files and of the process. Then a child closes a circle of waiting processes.
const LOCKER: &str = r#"import fcntl, os, random, struct, sys, time
numbers, opened = random.Random(1), lambda: os.open(sys.argv[1], os.O_WRONLY)
files = [opened() for _ in range(3)]
def attempt(call, *words):
    try: return call(*words)
    except OSError as error: return error.errno
for _ in range(2000):
    file, kind = numbers.choice(files), numbers.choice([fcntl.F_WRLCK, fcntl.F_UNLCK])
    lock = lambda kind: struct.pack("hhqqi4x", kind, 0, numbers.randrange(20), numbers.randrange(8), 0)
    if numbers.random() < 0.3:
        print(attempt(fcntl.flock, file, numbers.choice([fcntl.LOCK_SH, fcntl.LOCK_EX, fcntl.LOCK_UN]) | fcntl.LOCK_NB))
    else:
        print(attempt(fcntl.fcntl, file, numbers.choice([fcntl.F_OFD_SETLK, fcntl.F_SETLK]), lock(kind)))
        print(fcntl.fcntl(file, fcntl.F_OFD_GETLK, lock(fcntl.F_WRLCK))[:2])
    if numbers.random() < 0.05: os.close(opened())
for file in files: os.close(file)
file = opened()
fcntl.lockf(file, fcntl.LOCK_EX, 1, 0)
sys.stdout.flush()
reader, writer = os.pipe()
if os.fork() == 0:
    fcntl.lockf(file, fcntl.LOCK_EX, 1, 1); os.write(writer, b"x")
    os._exit(attempt(fcntl.lockf, file, fcntl.LOCK_EX, 1, 0) or 0)
os.read(reader, 1)
own = attempt(fcntl.lockf, file, fcntl.LOCK_EX, 1, 1) or 0
os.close(file)
print("deadlock", own + os.waitstatus_to_exitcode(os.wait()[1]))
"#;

#[test]
fn locks_give_the_same_answers_as_in_the_kernel() {
    let Some(own) = AppendMount::new("").filter(|_| has("python3")) else { return };
    let plain = tempfile::NamedTempFile::new().unwrap();
    let [ours, kernels] = ["append", plain.path().to_str().unwrap()].map(|file| {
        let output = own.sh(&format!("python3 -c '{LOCKER}' {file}"));
        assert!(output.status.success(), "{}", stderr_of(&output));
        lossy(&output.stdout)
    });
    assert!(kernels.ends_with(&format!("deadlock {}\n", libc::EDEADLK)));
    assert_eq!(ours.lines().zip(kernels.lines()).position(|(one, other)| one != other), None);
    assert_eq!(ours.len(), kernels.len());
}
