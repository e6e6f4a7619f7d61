//! Programs that follow a growing file.

use std::fs::{self, File};
use std::process::Command;
use std::time::{Duration, Instant};

use super::document::TableResults;
use super::matrix::{self, Column, Group, Tool};
use super::script::{self, describe_output};
use crate::common::growing::Growing;
use crate::common::mounted::{Mounted, PATIENCE, interruptible, is_root, wait_until};
use crate::common::process::{Process, Run};
use crate::common::reader::Reader;
use crate::common::simulated::SimulatedCluster;
use crate::common::simulated::computed::{BATCH_RECORDS, TERABYTE, lines};

/// A program of the matrix that runs during the test.
struct Running {
    tool: &'static Tool,
    file: &'static str,
    column: Column,
    /// The log end offset of partition 1 when the program was started.
    begun: i64,
    reader: Reader,
}

/// The environment in which the programs are started.
struct Environment<'a> {
    mounted: &'a Mounted,
    /// The log end offset of partition 1.
    end: i64,
    process: Process,
}

impl Running {
    fn start(tool: &'static Tool, file: &'static str, column: Column, beside: &Environment<'_>) -> Self {
        let path = beside.mounted.path(file);
        let mut command = interruptible("sh");
        command.args(["-c", tool.2]).env("f", &path).env("PATH", script::path());
        command.env("pid", beside.process.id().to_string());
        Self { tool, file, column, begun: beside.end, reader: Reader::spawn(&mut command, &path) }
    }

    /// Whether the program has shown all records of partitions 0 and 1 up to these log end offsets.
    fn has_shown(&self, ends: [i64; 2]) -> bool {
        let text = self.reader.text();
        match self.tool.0 {
            "inotifywait -m" => self.reader.watches() && (ends[1] == self.begun || text.contains("MODIFY")),
            // `less` redraws its screen, and only the last records fit on it.
            "less +F" | "less" => text.contains(&mark(0, ends[0] - 1)),
            "tail -f, several" => has_all_records(&text, 0, ends[0]) && has_all_records(&text, 1, ends[1]),
            _ => has_all_records(&text, 0, ends[0]),
        }
    }

    /// Returns an error if the program has not shown all records.
    fn result(&self, ends: [i64; 2]) -> Result<(), String> {
        if self.has_shown(ends) {
            return Ok(());
        }
        let printed = self.reader.printed();
        let end = String::from_utf8_lossy(&printed[printed.len().saturating_sub(300)..]).into_owned();
        Err(format!("{}: {:?}, {} bytes, at last: {end}", self.file, self.reader.stderr(), printed.len()))
    }
}

/// A part of the JSON line of this record.
fn mark(partition: i32, offset: i64) -> String {
    format!("\"partition\":{partition},\"offset\":{offset},")
}

/// Whether `text` has each record of the partition up to `end` exactly once and in order.
fn has_all_records(text: &str, partition: i32, end: i64) -> bool {
    let before = format!("\"partition\":{partition},\"offset\":");
    let offsets =
        text.split(&before).skip(1).map(|rest| rest.split(',').next().unwrap_or_default().parse().ok());
    offsets.eq((0..end).map(Some))
}

/// Starts all tools of a table on these files of a mount, lets the log grow, and compares the results with
/// the matrix.
fn follow(groups: &'static [Group], column: Column, files: &[&'static str]) {
    let mut growing = Growing::new();
    let mut second = growing.beside(1);
    growing.append(2);
    second.append(1);
    let Some(mounted) = Mounted::new(growing.data()) else { return };
    let can = |tool: &Tool| column != Column::Live || !matrix::NEEDS_INOTIFY.contains(&tool.0) || is_root();
    let tools =
        groups.iter().flat_map(|group| group.1).filter(|tool| script::is_installed(tool.1) && can(tool));
    let process = Command::new("sleep").arg("600").start();
    let mut beside = Environment { mounted: &mounted, end: second.end(), process };
    let mut running: Vec<_> =
        tools.flat_map(|tool| files.iter().map(|file| Running::start(tool, file, column, &beside))).collect();
    let mut seen = TableResults::new(groups);
    wait(&running, [growing.end(), second.end()]);
    for round in 0..3 {
        if round == 1 {
            growing.roll();
        }
        growing.append(1);
        second.append(1);
        wait(&running, [growing.end(), second.end()]);
    }
    for tool in &running {
        seen.add(tool.tool.0, column, tool.result([growing.end(), second.end()]));
    }
    ends_with_its_process(&mut running, &mut beside.process);
    seen.check();
}

/// Waits until every tool that works according to the matrix has shown all records.
fn wait(running: &[Running], ends: [i64; 2]) {
    let begun = Instant::now();
    let should = |tool: &&Running| matrix::note(tool.tool.0, tool.column).is_none();
    while begun.elapsed() < PATIENCE && !running.iter().filter(should).all(|tool| tool.has_shown(ends)) {
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// `tail --pid` must end when the given process ends.
fn ends_with_its_process(running: &mut [Running], process: &mut Process) {
    process.kill().and_then(|()| process.wait()).expect("it is ours");
    for tool in running.iter_mut().filter(|tool| tool.tool.0 == "tail -f --pid") {
        let status = tool.reader.end();
        assert!(status.success(), "{status:?}");
    }
}

#[test]
fn programs_that_follow_a_growing_file_show_new_records() {
    follow(matrix::LIVE, Column::Live, &["t/0/log.jsonl", "t/0/tail.jsonl"]);
}

#[test]
fn programs_that_read_follow_show_new_records() {
    follow(matrix::FOLLOW, Column::Follow, &["t/0/by-offset/0../follow.jsonl"]);
}

fn mount_with_records() -> Option<(Growing, Mounted)> {
    let mut growing = Growing::new();
    growing.append(2);
    let mounted = Mounted::new(growing.data())?;
    Some((growing, mounted))
}

#[test]
fn programs_that_load_all_of_follow_get_an_error() {
    const NODE: &str = "greater than 2 GiB";
    let Some((_growing, mounted)) = mount_with_records() else { return };
    for (program, script, message) in [
        ("node", "node -e 'fs.readFile(process.env.f, (error, data) => { if (error) throw error })'", NODE),
        ("node", "node -e 'fs.readFileSync(process.env.f)'", NODE),
        ("node", "node -e 'fs.promises.readFile(process.env.f)'", NODE),
        ("python3", "python3 -c 'import mmap; mmap.mmap(0, 0, prot=mmap.PROT_READ)[0]' < $f", "[Errno 12]"),
    ] {
        if script::is_installed(program) {
            let output = script::run(script, mounted.point(), "t/0/by-offset/0../follow", mounted.point());
            let has_message = String::from_utf8_lossy(&output.stderr).contains(message);
            assert!(output.status.code() == Some(1) && has_message, "{script}: {}", describe_output(&output));
        }
    }
}

#[test]
fn follow_has_no_exact_size_for_an_archive() {
    let Some((_growing, mounted)) = mount_with_records() else { return };
    let archive = |file| script::run("timeout 20 tar cf $w/x $f", mounted.point(), file, mounted.point());
    let output = archive("t/0/follow");
    assert!(describe_output(&output).contains("Operation not permitted"), "{}", describe_output(&output));
    assert!(mounted.log().contains("use `log` or a range"), "{}", mounted.log());
    for file in ["t/0/log", "t/0/by-offset/0..2.txt"] {
        assert!(archive(file).status.success(), "{file}");
    }
}

/// `sendfile` uses the size that the kernel has, and doesn't ask for it.
#[test]
fn sendfile_never_takes_follow_for_empty_while_others_use_it() {
    let Some((_growing, mounted)) = mount_with_records() else { return };
    let path = mounted.path("t/0/follow");
    let copy = || {
        let (_reader, pipe) = std::io::pipe().unwrap();
        for _ in 0..300 {
            let file = File::open(&path).unwrap();
            assert_eq!(rustix::fs::sendfile(&pipe, &file, None, 4096), Err(rustix::io::Errno::INVAL));
        }
    };
    std::thread::scope(|scope| {
        let copiers = [scope.spawn(copy), scope.spawn(copy)];
        while !copiers.iter().all(std::thread::ScopedJoinHandle::is_finished) {
            fs::metadata(&path).unwrap();
        }
    });
    wait_until("the closed file is empty", || fs::metadata(&path).unwrap().len() == 0);
    assert!(!mounted.log().contains("WARN"), "{}", mounted.log());
}

/// The manual advises these commands in place of the `tail -f` of uutils. None of them needs inotify.
#[test]
fn the_remedies_for_uutils_tail_follow_a_terabyte_cheaply() {
    for (program, script) in [
        ("coreutils", "exec coreutils cat by-offset/last-10../follow.tsv"),
        ("tail", "ln -s $(command -v tail) $w/gnutail && exec $w/gnutail -F tail.tsv"),
    ] {
        let cluster = SimulatedCluster::computed(1, TERABYTE);
        let Some(mounted) = Mounted::new(cluster.spec()) else { return };
        if !script::is_installed(program) {
            continue;
        }
        let scratch = tempfile::tempdir().unwrap();
        let mut command = interruptible("sh");
        command.args(["-c", script]).current_dir(mounted.path("t/0"));
        command.env("w", scratch.path()).env("PATH", script::path());
        let reader = Reader::spawn(&mut command, mounted.point());
        for end in [TERABYTE, TERABYTE + BATCH_RECORDS] {
            cluster.with(|state| state.logs[0].end = end);
            wait_until(script, || reader.text() == lines(TERABYTE - 10..end));
        }
        let fetched_bytes = cluster.take_traffic().batch_bytes;
        assert!(fetched_bytes < 4 << 20, "{script}: {fetched_bytes} bytes");
    }
}
