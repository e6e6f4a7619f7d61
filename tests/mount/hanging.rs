//! Sources that don't respond, like a network file system whose server has died. They may only delay their
//! own readers.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::common::batches::plain_batch;
use crate::common::mounted::{Mounted, has, interruptible, wait_until};
use crate::common::process::{Process, Run, lossy};
use crate::common::shown::ShownRecord;
use crate::common::stopped_source::{StoppableSource, Stopped};

/// Starts a program that may hang. `command` has the syntax of a shell.
fn start(command: &str) -> Process {
    spawn(interruptible("sh").args(["-c", &format!("exec {command}")]).stdin(Stdio::null()))
}

fn spawn(command: &mut Command) -> Process {
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).start()
}

/// Whether the shell has become `cat`, and `cat` waits.
fn is_in_the_file_system(program: &Process) -> bool {
    let state = program.proc_file("stat");
    state.contains("(cat) D") || state.contains("(cat) S")
}

/// Waits for a program to end. Returns its output followed by its messages.
#[track_caller]
fn printed(program: &mut Process) -> String {
    program.end();
    let output = program.output();
    lossy(&[output.stdout, output.stderr].concat())
}

/// Runs a command that must not wait for the dead source, and returns its output. topicfs gives up waiting after a
/// while, so only the time can tell. A slow run is repeated, because the machine may be busy.
#[track_caller]
fn at_once(command: &str) -> String {
    let mut text = String::new();
    wait_until(&format!("a run takes less than a second: {command}"), || {
        let begun = Instant::now();
        text = printed(&mut start(command));
        begun.elapsed() < Duration::from_secs(1)
    });
    text
}

/// Creates a partition with one record, whose value is the name of the directory.
fn partition(data: &Path, name: &str) {
    let record = ShownRecord::new(0, 1000, name);
    fs::create_dir(data.join(name)).unwrap();
    let batch = plain_batch([record]);
    fs::write(data.join(name).join("00000000000000000000.log"), batch).unwrap();
}

/// The fields of a topic's line in `topics.tsv`.
fn line(topics: &str, topic: &str) -> Option<Vec<String>> {
    let line = topics.lines().find(|line| line.split('\t').next() == Some(topic))?;
    Some(line.split('\t').map(str::to_owned).collect())
}

#[test]
fn a_stopped_source_blocks_all_calls_until_it_is_resumed() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("file"), "text").unwrap();
    let Some(mut source) = StoppableSource::new(directory.path()) else { return };
    let path = source.path().join("file");
    assert_eq!(fs::read(&path).unwrap(), b"text");
    let mut stopped = source.stop();
    let mut programs = ["stat", "cat", "ls"].map(|program| start(&format!("{program} {}", path.display())));
    wait_until("three requests wait", || stopped.waiting() >= 3);
    assert!(programs.iter_mut().all(|program| !program.has_ended()));
    drop(stopped);
    assert!(programs.iter_mut().all(|program| program.end().success()));
}

/// Nobody reads from the dead directory, but many requests search all data directories for topics.
#[test]
fn a_dead_data_directory_only_delays_its_own_readers() {
    let (alive, dead) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    partition(alive.path(), "alive-0");
    partition(dead.path(), "dead-0");
    let Some(mut source) = StoppableSource::new(dead.path()) else { return };
    let spec = format!("{},{}", source.path().display(), alive.path().display());
    let Some(mount) = Mounted::with(spec, "") else { return };
    let point = mount.point().display();
    assert_eq!(at_once(&format!("cat {point}/alive/0/log {point}/dead/0/log")), "alive-0\ndead-0\n");
    let stopped = source.stop();
    at_once(&format!("df {point}"));
    at_once(&format!("ls {point}"));
    let listed = at_once(&format!("ls -l {point}"));
    assert!(listed.contains("alive") && listed.contains("dead"), "{listed}");
    assert_eq!(at_once(&format!("cat {point}/alive/0/log")), "alive-0\n");
    assert_eq!(at_once(&format!("cat {point}/alive/0/by-offset/0")), "alive-0");
    at_once(&format!("ls -lR {point}/alive"));
    let topics = at_once(&format!("cat {point}/topics.tsv"));
    assert_eq!(line(&topics, "alive").unwrap()[2..4], ["0", "1"], "{topics}");
    assert_eq!(line(&topics, "dead").unwrap()[1..], ["0", "-", "-", "-", "-"], "{topics}");
    let problems = at_once(&format!("cat {point}/.topicfs/problems"));
    assert!(problems.contains("does not answer"), "{problems}");
    at_once(&format!("cat {point}/.topicfs/metrics"));
    // Changes in the other data directory are still noticed.
    partition(alive.path(), "new-0");
    assert_eq!(at_once(&format!("cat {point}/new/0/log")), "new-0\n");
    fs::remove_dir_all(alive.path().join("new-0")).unwrap();
    drop(stopped);
    wait_until("it is there again", || {
        let topics = at_once(&format!("cat {point}/topics.tsv"));
        line(&topics, "dead").unwrap()[2..4] == ["0", "1"]
    });
    wait_until("it has no problems", || at_once(&format!("cat {point}/.topicfs/problems")).is_empty());
}

/// One partition is a symbolic link to a dead file system. The other partitions of the data directory must
/// keep working.
#[test]
fn a_dead_partition_only_delays_its_own_readers() {
    let (data, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    partition(data.path(), "topic-0");
    partition(elsewhere.path(), "topic-1");
    let Some(mut source) = StoppableSource::new(elsewhere.path()) else { return };
    symlink(source.path().join("topic-1"), data.path().join("topic-1")).unwrap();
    let Some(mount) = Mounted::with(data.path(), "follow_symlinks=true") else { return };
    let point = mount.point().display();
    assert_eq!(at_once(&format!("cat {point}/topic/0/log {point}/topic/1/log")), "topic-0\ntopic-1\n");
    let stopped = source.stop();
    at_once(&format!("df {point}"));
    at_once(&format!("ls -l {point}"));
    assert!(at_once(&format!("ls {point}/topic")).contains('1'));
    assert_eq!(at_once(&format!("cat {point}/topic/0/log")), "topic-0\n");
    let topics = at_once(&format!("cat {point}/topics.tsv"));
    let lines: Vec<Vec<_>> = topics.lines().map(|line| line.split('\t').collect()).collect();
    assert_eq!(
        (&lines[0][..4], &lines[1][..4]),
        (&["topic", "0", "0", "1"][..], &["topic", "1", "-", "-"][..])
    );
    drop(stopped);
    // The kernel may have reported errors of the dead file system. The mount must work again nevertheless.
    wait_until("it is there again", || {
        at_once(&format!("cat {point}/topics.tsv")).lines().nth(1).unwrap().starts_with("topic\t1\t0\t1\t")
    });
}

#[test]
fn a_stray_copy_on_a_dead_file_system_is_named_and_delays_nobody() {
    let (alive, dead) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    partition(alive.path(), "topic-0");
    partition(dead.path(), &format!("topic-0.{:032}-stray", 0));
    let Some(mut source) = StoppableSource::new(dead.path()) else { return };
    let spec = format!("{},{}", alive.path().display(), source.path().display());
    let said = printed(&mut start(&format!("{} cat {spec} topic", env!("CARGO_BIN_EXE_topicfs"))));
    assert!(said.contains("1 stray partition on disk") && said.contains("topicfs salvage"), "{said}");
    let Some(mount) = Mounted::new(spec) else { return };
    let point = mount.point().display();
    at_once(&format!("ls {point}/topic"));
    let _stopped = source.stop();
    assert_eq!(at_once(&format!("cat {point}/topic/0/log {point}/topic/all/log")), "topic-0\ntopic-0\n");
}

/// Several programs that read from a dead directory.
struct Readers(Vec<Process>);

impl Readers {
    fn start(count: usize, command: &str) -> Self {
        Self((0..count).map(|_| start(command)).collect())
    }

    /// Sends a signal to `count` of the programs, and checks that all of them end.
    #[track_caller]
    fn end(&mut self, count: usize, signal: &str) {
        let mut some = self.0.split_off(self.0.len() - count);
        some.iter().for_each(|program| program.signal(signal));
        assert!(some.iter_mut().all(|program| !program.end().success()), "{signal}");
    }
}

#[test]
#[ignore = "waits for a time limit"]
fn readers_of_a_dead_directory_can_be_killed_and_delay_no_others() {
    let (alive, dead) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    partition(alive.path(), "alive-0");
    partition(dead.path(), "dead-0");
    for count in [6, 300] {
        let Some(mut source) = StoppableSource::new(dead.path()) else { return };
        let spec = format!("{},{}", source.path().display(), alive.path().display());
        let Some(mount) = Mounted::new(spec) else { return };
        let point = mount.point().display();
        assert_eq!(at_once(&format!("cat {point}/dead/0/log")), "dead-0\n");
        let mut stopped = source.stop();
        let mut readers = Readers::start(count, &format!("cat {point}/dead/0/log"));
        wait_until("they wait", || stopped.waiting() >= count.min(20));
        at_once(&format!("df {point}"));
        at_once(&format!("ls -l {point}"));
        assert_eq!(at_once(&format!("cat {point}/alive/0/log")), "alive-0\n");
        for signal in ["INT", "TERM", "KILL"] {
            readers.end(count / 3, signal);
        }
        assert_eq!(at_once(&format!("cat {point}/alive/0/log")), "alive-0\n");
        drop(stopped);
        wait_until("it can be read again", || {
            printed(&mut start(&format!("cat {point}/dead/0/log"))) == "dead-0\n"
        });
    }
}

/// At most half of the threads wait for one data directory. Its other requests fail when the directory hasn't
/// answered any request for 10 s.
#[test]
#[ignore = "waits for a time limit"]
fn reads_from_a_dead_directory_fail_after_a_while() {
    let (alive, dead) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    partition(alive.path(), "alive-0");
    partition(dead.path(), "dead-0");
    let Some(mut source) = StoppableSource::new(dead.path()) else { return };
    let spec = format!("{},{}", source.path().display(), alive.path().display());
    let Some(mount) = Mounted::new(spec) else { return };
    let point = mount.point().display();
    assert_eq!(at_once(&format!("cat {point}/dead/0/log")), "dead-0\n");
    let stopped = source.stop();
    let mut readers = Readers::start(200, &format!("cat {point}/dead/0/log"));
    let mut failed = Vec::new();
    wait_until("some fail", || {
        let ended = readers.0.extract_if(.., Process::has_ended);
        failed.extend(ended.map(|mut program| printed(&mut program)));
        failed.len() >= 50
    });
    assert!(failed.iter().all(|error| error.contains("Input/output error")), "{failed:?}");
    assert!(at_once(&format!("cat {point}/dead/0/log")).contains("Input/output error"));
    assert_eq!(at_once(&format!("cat {point}/alive/0/log")), "alive-0\n");
    let problems = at_once(&format!("cat {point}/.topicfs/problems"));
    assert!(problems.contains("did not respond for 10 s"), "{problems}");
    let waiting = readers.0.len();
    readers.end(waiting, "KILL");
    drop(stopped);
}

/// The kernel limits the number of reads through the page cache for the whole mount.
#[test]
fn blocked_page_cache_readers_do_not_block_others() {
    const READERS: usize = 80;
    let (alive, dead) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    partition(alive.path(), "alive-0");
    (0..READERS).for_each(|number| partition(dead.path(), &format!("dead-{number}")));
    let Some(mut source) = StoppableSource::new(dead.path()) else { return };
    let spec = format!("{},{}", source.path().display(), alive.path().display());
    let Some(mount) = Mounted::new(spec) else { return };
    let point = mount.point().display();
    let open = |number| File::open(mount.path(&format!("dead/{number}/by-offset/0..1.txt"))).unwrap();
    let files: Vec<File> = (0..READERS).map(open).collect();
    let mut stopped = source.stop();
    let mut readers =
        Readers(files.into_iter().map(|file| spawn(interruptible("cat").stdin(file))).collect());
    wait_until("they wait", || stopped.waiting() >= READERS);
    assert_eq!(at_once(&format!("cat {point}/alive/0/by-offset/0..1.txt")), "alive-0\n");
    at_once(&format!("ls -l {point}"));
    readers.end(READERS, "KILL");
    drop(stopped);
}

/// Paths below a topic, and what `cat` prints of a partition whose only value is `x`. `None` if that varies.
const NAMES: [(&str, Option<&str>); 14] = [
    ("0/log", Some("x\n")),
    ("0/tail", Some("x\n")),
    ("0/tail-1", Some("x\n")),
    ("0/by-offset/0", Some("x")),
    ("0/by-offset/0..1/0", Some("x")),
    ("0/by-time/1970.txt", Some("x\n")),
    ("0/by-time/1970-01-01/00/0", Some("x")),
    ("0/by-key/key", Some("x")),
    ("0/by-segment/00000000000000000000", Some("x\n")),
    ("0/offsets/latest", Some("1\n")),
    ("0/segments/00000000000000000000.log", None),
    ("0/info", None),
    ("all/log", Some("x\n")),
    ("all/by-key/key", Some("x")),
];

/// The kernel sends one look-up for a new name, and lets other programs wait for it where no signal reaches them.
fn check_readers_of_new_names(stop: fn(&mut StoppableSource) -> Stopped<'_>) {
    let dead = tempfile::tempdir().unwrap();
    let (key, value) = (Some("key".into()), Some("x".into()));
    let record = ShownRecord { offset: 0, timestamp: 1000, key, value, headers: Vec::new() };
    let batch = plain_batch([record]);
    fs::create_dir(dead.path().join("t-0")).unwrap();
    fs::write(dead.path().join("t-0/00000000000000000000.log"), &batch).unwrap();
    let Some(mut source) = StoppableSource::new(dead.path()) else { return };
    let Some(mount) = Mounted::new(source.path()) else { return };
    let run = |program: &str, name: &str| start(&format!("{program} {}/t/{name}", mount.point().display()));
    // busybox copies as many bytes as the kernel takes the file to have.
    let copy = if has("busybox") { "busybox cat" } else { "cat" };
    let mut stopped = stop(&mut source);
    let (mut patient, mut missing) = (NAMES.map(|(name, _)| run(copy, name)), run("cat", "0/by-key/other"));
    let mut described = run("stat -c '%i %s %a'", "0/by-offset/0");
    wait_until("they wait", || stopped.waiting() >= 1);
    let mut readers = Readers(NAMES.repeat(3).iter().map(|(name, _)| run("cat", name)).collect());
    wait_until("they have all begun to read", || readers.0.iter().all(is_in_the_file_system));
    readers.end(3 * NAMES.len(), "KILL");
    drop(stopped);
    for (program, (name, expected)) in patient.iter_mut().zip(NAMES) {
        assert!(program.end().success(), "{name}: {}", printed(program));
        let printed = program.output().stdout;
        assert!(expected.map_or(printed.len() >= batch.len(), |text| printed == text.as_bytes()), "{name}");
    }
    assert!(printed(&mut missing).contains("No such file"));
    let mut again = run("stat -c '%i %s %a'", "0/by-offset/0");
    assert_eq!(printed(&mut described), printed(&mut again));
}

#[test]
fn first_readers_of_a_dead_partition_can_be_killed_or_get_all_records() {
    check_readers_of_new_names(StoppableSource::stop);
}

#[test]
fn first_readers_of_segments_that_hang_can_be_killed_or_get_all_records() {
    check_readers_of_new_names(StoppableSource::stop_reads);
}
