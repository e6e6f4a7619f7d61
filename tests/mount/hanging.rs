//! Sources that don't respond, like a network file system whose server has died. They may only delay their
//! own readers.

use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use kafka_protocol::records::Compression;

use crate::common::batches::{self, Plan};
use crate::common::mounted::{Mounted, has, interruptible, wait_until};
use crate::common::shown::ShownRecord;
use crate::common::stopped_source::{StoppableSource, Stopped};

/// The time limit for requests that don't need the dead source.
const AT_ONCE: Duration = Duration::from_secs(1);
/// The time limit for a program to end after a signal. One second is enough on an idle machine.
const ENDS: Duration = Duration::from_secs(3);
/// After this time, a program counts as hanging, even on a busy machine.
const HANGS: Duration = Duration::from_secs(15);

/// A program that may hang. When this is dropped, the program is killed, but not waited for.
struct Program(Child);

impl Program {
    fn start(command: &str) -> Self {
        let mut shell = Command::new("sh");
        Self::spawn(shell.args(["-c", &format!("exec {command}")]).stdin(Stdio::null()))
    }

    /// Runs `cat` on a file that is already open.
    fn reading(file: File) -> Self {
        Self::spawn(interruptible("cat").stdin(file))
    }

    fn spawn(command: &mut Command) -> Self {
        Self(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it can be started"))
    }

    fn ends_within(&mut self, limit: Duration) -> bool {
        let begun = Instant::now();
        loop {
            let has_ended = self.0.try_wait().expect("the process can be waited for").is_some();
            if has_ended || begun.elapsed() >= limit {
                return has_ended;
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Whether the shell has become `cat`, and `cat` waits.
    fn is_in_the_file_system(&self) -> bool {
        let state = fs::read_to_string(format!("/proc/{}/stat", self.0.id())).unwrap_or_default();
        state.contains("(cat) D") || state.contains("(cat) S")
    }

    /// Standard output and standard error. Call this only after the program has ended.
    fn printed(&mut self) -> String {
        let (mut text, mut errors) = (String::new(), String::new());
        self.0.stdout.take().expect("a pipe").read_to_string(&mut text).expect("text");
        self.0.stderr.take().expect("a pipe").read_to_string(&mut errors).expect("text");
        text + &errors
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.0.kill();
    }
}

/// Runs a command that must end at once, and returns its output. If it is too slow, it is repeated, because
/// the machine may be busy.
#[track_caller]
fn at_once(command: &str) -> String {
    for _ in 0..5 {
        let begun = Instant::now();
        let mut program = Program::start(command);
        assert!(program.ends_within(HANGS), "hangs: {command}");
        if begun.elapsed() < AT_ONCE {
            return program.printed();
        }
        eprintln!("{:?}: {command}", begun.elapsed());
    }
    panic!("takes longer than {AT_ONCE:?}: {command}");
}

/// Creates a partition with one record, whose value is the name of the directory.
fn partition(data: &Path, name: &str) {
    let record =
        ShownRecord { offset: 0, timestamp: 1000, key: None, value: Some(name.into()), headers: Vec::new() };
    fs::create_dir(data.join(name)).unwrap();
    let batch = batches::encode(&Plan::of(vec![record], Compression::None)).remove(0).bytes;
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
    let mut programs =
        ["stat", "cat", "ls"].map(|program| Program::start(&format!("{program} {}", path.display())));
    wait_until("three requests wait", || stopped.waiting() >= 3);
    assert!(programs.iter_mut().all(|program| !program.ends_within(Duration::from_millis(50))));
    drop(stopped);
    assert!(programs.iter_mut().all(|program| program.ends_within(HANGS)));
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

/// Several programs that read from a dead directory.
struct Readers(Vec<Program>);

impl Readers {
    fn start(count: usize, command: &str) -> Self {
        // Background jobs of a shell ignore SIGINT, and child processes inherit that.
        let command = format!("env --default-signal=INT {command}");
        Self((0..count).map(|_| Program::start(&command)).collect())
    }

    /// Sends a signal to `count` of the programs, and checks that all of them end.
    #[track_caller]
    fn end(&mut self, count: usize, signal: &str) {
        let mut some = self.0.split_off(self.0.len() - count);
        let pids: Vec<_> = some.iter().map(|program| program.0.id().to_string()).collect();
        // Every shell has `kill` built in. Small systems don't have it as a program.
        let sent =
            Command::new("sh").args(["-c", r#"kill -s "$0" "$@""#, signal]).args(pids).status().unwrap();
        assert!(sent.success(), "some readers had ended before the signal");
        let begun = Instant::now();
        let left = |limit: Duration| limit.saturating_sub(begun.elapsed());
        let ended =
            some.iter_mut().filter_map(|program| program.ends_within(left(ENDS)).then_some(())).count();
        assert_eq!(ended, count, "{signal}");
    }
}

#[test]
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
            let mut program = Program::start(&format!("cat {point}/dead/0/log"));
            program.ends_within(HANGS) && program.printed() == "dead-0\n"
        });
    }
}

/// At most half of the threads wait for one data directory. Its other requests fail when the directory hasn't
/// answered any request for 10 s.
#[test]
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
        let ended = readers.0.extract_if(.., |program| program.ends_within(Duration::ZERO));
        failed.extend(ended.map(|mut program| program.printed()));
        failed.len() >= 50
    });
    assert!(failed.iter().all(|error| error.contains("Input/output error")), "{failed:?}");
    assert!(at_once(&format!("cat {point}/dead/0/log")).contains("Input/output error"));
    assert_eq!(at_once(&format!("cat {point}/alive/0/log")), "alive-0\n");
    let problems = at_once(&format!("cat {point}/.topicfs/problems"));
    assert!(problems.contains("answered nobody for 10 s"), "{problems}");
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
    let mut readers = Readers(files.into_iter().map(Program::reading).collect());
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
    let batch = batches::encode(&Plan::of(vec![record], Compression::None)).remove(0).bytes;
    fs::create_dir(dead.path().join("t-0")).unwrap();
    fs::write(dead.path().join("t-0/00000000000000000000.log"), &batch).unwrap();
    let Some(mut source) = StoppableSource::new(dead.path()) else { return };
    let Some(mount) = Mounted::new(source.path()) else { return };
    let run = |program: &str, name: &str| {
        Program::start(&format!("{program} {}/t/{name}", mount.point().display()))
    };
    // busybox copies as many bytes as the kernel takes the file to have.
    let copy = if has("busybox") { "busybox cat" } else { "cat" };
    let mut stopped = stop(&mut source);
    let (mut patient, mut missing) = (NAMES.map(|(name, _)| run(copy, name)), run("cat", "0/by-key/other"));
    let mut described = run("stat -c '%i %s %a'", "0/by-offset/0");
    wait_until("they wait", || stopped.waiting() >= 1);
    let mut readers = Readers(NAMES.repeat(3).iter().map(|(name, _)| run("cat", name)).collect());
    wait_until("they have all begun to read", || readers.0.iter().all(Program::is_in_the_file_system));
    readers.end(3 * NAMES.len(), "KILL");
    drop(stopped);
    for (program, (name, expected)) in patient.iter_mut().zip(NAMES) {
        assert!(
            program.ends_within(HANGS) && program.0.wait().unwrap().success(),
            "{name}: {}",
            program.printed()
        );
        let mut printed = Vec::new();
        program.0.stdout.take().unwrap().read_to_end(&mut printed).unwrap();
        assert!(expected.map_or(printed.len() >= batch.len(), |text| printed == text.as_bytes()), "{name}");
    }
    assert!(missing.ends_within(HANGS) && missing.printed().contains("No such file"));
    let mut again = run("stat -c '%i %s %a'", "0/by-offset/0");
    assert!(described.ends_within(HANGS) && again.ends_within(HANGS));
    assert_eq!(described.printed(), again.printed());
}

#[test]
fn first_readers_of_a_dead_partition_can_be_killed_or_get_all_records() {
    check_readers_of_new_names(StoppableSource::stop);
}

#[test]
fn first_readers_of_segments_that_hang_can_be_killed_or_get_all_records() {
    check_readers_of_new_names(StoppableSource::stop_reads);
}
