//! A program that copies as many bytes as a closed file has gets all of them, or fails.

use std::fs::{self, File};
use std::io::Read as _;

use kafka_protocol::records::Compression;

use crate::common::batches::Plan;
use crate::common::mounted::{Mounted, has};
use crate::common::script::{bash, made_by};
use crate::common::shown::ShownRecord;
use crate::common::simulated::SimulatedCluster;
use crate::common::size::some_of;

const LOG_BYTES: usize = 6_000_000;

/// The lines have `width` bytes, which are mostly zeros.
fn well_compressed(width: usize) -> SimulatedCluster {
    let cluster = SimulatedCluster::start(1, 0);
    let record =
        |offset| ShownRecord::new(offset as i64, 1, format!("{}{offset:09}", "0".repeat(width - 10)));
    for batch in Vec::from_iter((0..LOG_BYTES / width).map(record)).chunks(100) {
        cluster.with(|state| state.logs[0].append_batch(Plan::of(batch.to_vec(), Compression::Zstd)));
    }
    cluster
}

/// The samples are at the start, in the middle and at the end of the log. There it has short, uncompressed records.
fn fooling_samples() -> SimulatedCluster {
    let cluster = SimulatedCluster::start(1, 0);
    for first in (0..1000).step_by(10) {
        let is_hidden = first == 250;
        let width = if is_hidden { (LOG_BYTES - 990 * 1000) / 10 } else { 1000 };
        let records =
            (first..first + 10).map(|offset| ShownRecord::new(offset, 1, "0".repeat(width - 1))).collect();
        let codec = if is_hidden { Compression::Zstd } else { Compression::None };
        cluster.with(|state| state.logs[0].append_batch(Plan::of(records, codec)));
    }
    cluster
}

#[test]
#[ignore = "needs a large input"]
fn tarfile_fails_until_the_size_is_exact() {
    for (cluster, is_too_small) in
        [(well_compressed(4000), false), (well_compressed(50_000), false), (fooling_samples(), true)]
    {
        let message = if is_too_small { "Input/output error" } else { "unexpected end of data" };
        let Some(mounted) = Mounted::new(cluster.spec()).filter(|_| has("python3")) else { return };
        let scratch = tempfile::tempdir().unwrap();
        for file in ["t/0/log", "t/all/log", "t/0/by-offset/0...txt"] {
            let path = mounted.path(file);
            let copy = format!("python3 -m tarfile -c copy.tar {path:?} && tar -xOf copy.tar | wc -c");
            let (code, output, said) = bash(scratch.path(), &copy);
            assert!(
                output == format!("{LOG_BYTES}\n") || code == 1 && said.contains(message),
                "{file}: {output}{said}"
            );
            let advised = format!("wc -c {path:?} > size && {copy}");
            assert_eq!(bash(scratch.path(), &advised).1, format!("{LOG_BYTES}\n"), "{file}");
        }
        assert_eq!(mounted.log().contains("Run `wc -c FILE`"), is_too_small, "{}", mounted.log());
    }
}

#[test]
fn a_copy_without_a_buffer_fails_at_its_last_read() {
    let cluster = fooling_samples();
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let path = mounted.path("t/0/log");
    let estimate = fs::metadata(&path).unwrap().len();
    assert!(estimate < LOG_BYTES as u64);
    assert!(cluster.take_traffic().batch_bytes < 100_000);
    // An upload tool takes the size in one thread, and reads in another.
    let copy =
        std::thread::spawn(move || File::open(path).unwrap().take(estimate).read_to_end(&mut Vec::new()));
    assert_eq!(copy.join().unwrap().unwrap_err().raw_os_error(), Some(libc::EIO));
}

#[test]
fn programs_that_ignore_the_estimate_are_left_alone() {
    let cluster = fooling_samples();
    for (expression, len) in [
        ("len(f.read())", LOG_BYTES),
        ("sum(map(len, f))", LOG_BYTES),
        ("len(f.readline())", 1000),
        ("len(os.read(f.fileno(), os.fstat(f.fileno()).st_size))", LOG_BYTES),
        ("sum(map(len, iter(lambda: os.read(f.fileno(), 4096), bytes())))", LOG_BYTES),
    ] {
        let Some(mounted) = Mounted::new(cluster.spec()).filter(|_| has("python3")) else { return };
        let script = format!(
            "import os; os.stat('t/0/log'); f = open('t/0/log', 'rb'); print({expression}); f.close()"
        );
        let (code, output, said) = bash(mounted.point(), &format!("python3 -c \"{script}\""));
        assert_eq!((code, output), (0, format!("{len}\n")), "{expression}: {said}");
    }
}

#[test]
fn sendfile_fails_at_a_low_estimate_unless_the_program_has_the_exact_size() {
    let cluster = fooling_samples();
    for (size, fails) in [("estimate", true), ("os.fstat(file).st_size", false)] {
        let Some(mounted) = Mounted::new(cluster.spec()).filter(|_| has("python3")) else { return };
        let copy = tempfile::NamedTempFile::new().unwrap();
        let program = format!(
            "import os; estimate = os.path.getsize('log'); file = os.open('log', 0); os.sendfile(1, file, 0, {size})"
        );
        let (code, _, said) =
            bash(&mounted.path("t/0"), &format!("python3 -c \"{program}\" > {:?}", copy.path()));
        let copied = fs::metadata(&copy).unwrap().len();
        assert_eq!((code, said.contains("Input/output error")), (i32::from(fails), fails), "{size}: {said}");
        assert!(fails || copied == LOG_BYTES as u64, "{size}: {copied}");
    }
}

#[test]
fn a_program_fails_if_its_command_line_has_a_low_estimate() {
    let cluster = fooling_samples();
    for (script, fails) in [
        ("head -c $(find log -printf %s) log", true),
        ("head -c $(stat -c %s log) log", false),
        (r#"head -c $(python3 -c 'import os; print(os.path.getsize("log"))') log"#, true),
        ("stat log; head -c 100 log", false),
        ("head -c $(wc -c < log) log", false),
    ] {
        let Some(mounted) = Mounted::new(cluster.spec()).filter(|_| has("python3")) else { return };
        let copy = tempfile::NamedTempFile::new().unwrap();
        let (code, _, said) = bash(&mounted.path("t/0"), &format!("{script} > {:?}", copy.path()));
        assert!(code != 0 || fs::metadata(&copy).unwrap().len() > 0, "{script}");
        assert_eq!(code != 0, fails, "{script}: {said}");
    }
}

#[test]
#[ignore = "needs a large input"]
fn a_copy_that_ignores_errors_of_close_is_whole_or_fails() {
    let addfile = r#"import sys, tarfile; t = tarfile.open(fileobj=sys.stdout.buffer, mode="w|"); t.addfile(t.gettarinfo("log"), open("log", "rb")); t.close()"#;
    let sendfile = r#"import os; n = os.path.getsize("log"); os.sendfile(1, os.open("log", 0), 0, n)"#;
    for width in some_of([100, 10_000, 1_000_000]) {
        let cluster = well_compressed(width);
        let backup = tempfile::tempdir().unwrap();
        assert_eq!(bash(backup.path(), &format!("topicfs backup {} b", cluster.spec())).0, 0);
        let sources = [cluster.spec(), format!("{}/b", backup.path().display())];
        let scripts = [
            &format!("python3 -c '{addfile}' | tar -xO"),
            &format!("python3 -c '{sendfile}'"),
            "ls -l >&2; head -c $(stat -c %s log) log",
            "dd if=log iflag=count_bytes count=$(find log -printf %s) bs=4096",
        ];
        for (source, script) in sources.iter().flat_map(|source| scripts.map(|script| (source, script))) {
            let Some(mounted) = Mounted::new(source).filter(|_| has("python3")) else { return };
            let copy = tempfile::NamedTempFile::new().unwrap();
            let script = format!("set -o pipefail; {script} > {:?}", copy.path());
            let (code, _, said) = bash(&mounted.path("t/0"), &script);
            let is_whole = fs::metadata(&copy).unwrap().len() == LOG_BYTES as u64;
            let is_told = said.contains("unexpected end of data") || said.contains("Input/output error");
            assert!(is_whole || code != 0 && is_told, "{width}, {script}: {said}");
        }
    }
}

#[test]
fn a_compressed_segment_without_an_index_gets_room_too() {
    if !has("python3") {
        return;
    }
    let data = made_by(
        "mkdir d; python3 -c 'import random; random.seed(1); [print(random.randbytes(200).hex().zfill(4999)) for _ in range(10000)]' |
        topicfs append --create -o compression.type=zstd d t; rm d/t-0/*index",
    );
    let Some(mounted) = Mounted::new(data.path().join("d")) else { return };
    assert!(fs::metadata(mounted.path("t/0/log")).unwrap().len() >= 50_000_000);
}
