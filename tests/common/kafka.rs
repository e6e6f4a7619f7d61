//! The real Kafka 4.4. Maven downloads its jars, and JVMs run the commands of
//! `tests/brokers/*.java`.
//!
//! Tests are skipped with a message if `javac` or `mvn` is missing or Maven can't download. With `CI=true`
//! they fail instead.

use std::env;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};

use parking_lot::Mutex;
use serde_json::Value;
use tempfile::TempDir;

use super::mounted::{has, skip};
use super::relay::Relay;
use super::skipping::assert_ignored_by_default;

/// The same version as the newest fixtures in `tests/data`.
const VERSION: &str = "4.4.0";

/// Optimising compilers and parallel collectors cost more than they save in a JVM that runs as briefly as these.
/// Verifying the classes takes a good part of each start.
pub const JVM_OPTIONS: [&str; 6] = [
    "-Xmx768m",
    "-Xms256m",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-XX:+UnlockDiagnosticVMOptions",
    "-XX:-BytecodeVerificationRemote",
];

/// JVMs that tests have finished with. A new JVM spends several seconds on loading and compiling Kafka's classes.
/// They end with this program, since that closes their standard input.
static IDLE: Mutex<Vec<Jvm>> = Mutex::new(Vec::new());

/// The exclusive use of a JVM with Kafka's classes. If a test leaves a broker or a client running, the JVM is killed.
#[derive(Debug)]
pub struct Kafka {
    /// `None` only while this value is dropped.
    jvm: Option<Jvm>,
}

impl Kafka {
    /// Returns `None` if Kafka is not available here.
    pub fn start() -> Option<Self> {
        assert_ignored_by_default("a JVM");
        let classes = if has("javac") && has("mvn") { classes() } else { None }?;
        let idle = IDLE.lock().pop();
        Some(Self { jvm: Some(idle.unwrap_or_else(|| Jvm::start(&classes))) })
    }

    /// Runs a command of the driver. Panics if the command throws an exception.
    pub fn run(&mut self, words: &[&str]) -> Value {
        let answer = self.try_run(words);
        assert!(answer.get("thrown").is_none(), "{words:?}: {}", answer["thrown"]);
        answer
    }

    /// The same, but returns exceptions as `{"thrown": ..}`.
    pub fn try_run(&mut self, words: &[&str]) -> Value {
        let line = self.jvm.as_mut().expect("it runs").ask(words);
        serde_json::from_str(&line).unwrap_or_else(|error| panic!("{words:?}: {error}: {line}"))
    }

    /// Runs a command that may end the JVM, as a broker does that can't start. Returns the output and the
    /// log.
    pub fn run_until_exit(mut self, words: &[&str]) -> String {
        let mut jvm = self.jvm.take().expect("it runs");
        jvm.ask(words) + &jvm.log()
    }

    /// Kills the JVM, as in a crash.
    pub fn kill(mut self) {
        self.jvm = None;
    }
}

impl Drop for Kafka {
    fn drop(&mut self) {
        let Some(mut jvm) = self.jvm.take() else { return };
        if std::thread::panicking() {
            eprintln!("what Kafka said:\n{}", jvm.log());
        } else if jvm.ask(&["idle"]) == "true\n" && jvm.log.set_len(0).is_ok() {
            IDLE.lock().push(jvm);
        }
    }
}

/// A process that runs the driver. It is killed when this value is dropped.
#[derive(Debug)]
struct Jvm {
    child: Child,
    stdout: BufReader<ChildStdout>,
    /// A file without a name, so that an idle JVM leaves nothing behind.
    log: File,
}

impl Jvm {
    fn start(classes: &str) -> Self {
        let log = tempfile::Builder::new().append(true).tempfile().expect("a log can be made").into_file();
        let logging = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/make/log4j2.xml");
        let mut child = Command::new("java")
            .args(JVM_OPTIONS)
            .arg(format!("-Dlog4j2.configurationFile={}", logging.display()))
            .args(["-Dfile.encoding=UTF-8", "-cp", classes, "Driver"])
            // AWS's login module gets keys of its own, and never asks a cloud for others.
            .envs([("AWS_ACCESS_KEY_ID", "JAVA"), ("AWS_SECRET_ACCESS_KEY", "secret/of+JAVA")])
            .envs([("AWS_REGION", "us-west-2"), ("AWS_EC2_METADATA_DISABLED", "true")])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log.try_clone().expect("a descriptor"))
            .spawn()
            .expect("java can be started");
        let stdout = BufReader::new(child.stdout.take().expect("its output"));
        Self { child, stdout, log }
    }

    /// Sends a command. The answer is empty if the JVM has ended.
    fn ask(&mut self, words: &[&str]) -> String {
        let mut line = String::new();
        let sent = writeln!(self.child.stdin.as_mut().expect("a pipe"), "{}", words.join("\t"));
        let _ = sent.and_then(|()| self.stdout.read_line(&mut line));
        line
    }

    fn log(&self) -> String {
        fs::read_to_string(format!("/proc/self/fd/{}", self.log.as_raw_fd())).unwrap_or_default()
    }
}

impl Drop for Jvm {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A broker with one data directory that is also its own controller.
#[derive(Debug)]
pub struct Broker {
    scratch: TempDir,
    /// The address for clients (`bootstrap.servers`).
    pub boot: String,
}

impl Broker {
    pub fn new(kafka: &mut Kafka) -> Self {
        Self::with(kafka, "")
    }

    /// The same, with additional lines in `server.properties`.
    pub fn with(kafka: &mut Kafka, more: &str) -> Self {
        let scratch = tempfile::tempdir().expect("temporary directory");
        let [controller, port] = free_ports();
        let broker = Self { scratch, boot: format!("127.0.0.1:{port}") };
        let listener = format!("PLAINTEXT://127.0.0.1:{port}");
        let properties = format!(
            "process.roles=broker,controller\nnode.id=1\nlisteners={listener},CONTROLLER://127.0.0.1:{controller}\n\
             advertised.listeners={listener}\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.voters=1@127.0.0.1:{controller}\nlog.dirs={}\nauto.create.topics.enable=false\n\
             log.cleaner.dedupe.buffer.size=4194304\n{more}",
            broker.data().display()
        );
        fs::write(broker.properties(), properties).expect("a file can be written");
        let properties = broker.properties();
        let formatted = kafka.run(&["format", &properties.to_string_lossy(), "topicfsTopicfsTopicfsQ"]);
        assert_eq!(formatted["code"], 0, "{formatted}");
        broker
    }

    pub fn data(&self) -> PathBuf {
        self.scratch.path().join("data")
    }

    /// The path of the broker's `server.properties`.
    pub fn properties(&self) -> PathBuf {
        self.scratch.path().join("server.properties")
    }

    pub fn start(&self, kafka: &mut Kafka) {
        kafka.run(&["start", "1", &self.properties().to_string_lossy()]);
    }

    pub fn stop(&self, kafka: &mut Kafka) {
        kafka.run(&["stop", "1"]);
    }
}

/// A cluster with the controller "100" and the brokers "1", "2" and so on.
pub struct Brokers {
    scratch: TempDir,
    nodes: Vec<Node>,
}

/// The two addresses of a broker. A client that begins at a relay reaches all brokers through their relays.
struct Node {
    boot: String,
    relay: Relay,
    behind_relay: String,
}

impl Node {
    /// The lines of `server.properties` that make a broker with these addresses.
    fn properties(&self) -> String {
        let Self { boot, relay, behind_relay } = self;
        format!(
            "process.roles=broker\nlisteners=PLAINTEXT://{boot},RELAYED://{behind_relay}\n\
             advertised.listeners=PLAINTEXT://{boot},RELAYED://{}\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,RELAYED:PLAINTEXT,CONTROLLER:PLAINTEXT",
            relay.address
        )
    }
}

impl Brokers {
    /// `more` has additional lines for `server.properties`.
    pub fn with(kafka: &mut Kafka, count: usize, more: &str) -> Self {
        let scratch = tempfile::tempdir().expect("temporary directory");
        let address = || format!("127.0.0.1:{}", free_ports::<1>()[0]);
        let controller = address();
        let nodes = (0..count).map(|_| {
            let (boot, behind_relay) = (address(), address());
            Node { boot, relay: Relay::to(&behind_relay), behind_relay }
        });
        let cluster = Self { scratch, nodes: nodes.collect() };
        for node in (1..=count).chain([100]) {
            let node = &node.to_string();
            let roles = match node.as_str() {
                "100" => format!("process.roles=controller\nlisteners=CONTROLLER://{controller}"),
                _ => cluster.node(node).properties(),
            };
            let properties = format!(
                "{roles}\nnode.id={node}\ncontroller.listener.names=CONTROLLER\n\
                 controller.quorum.voters=100@{controller}\nlog.dirs={}\n\
                 auto.create.topics.enable=false\nlog.cleaner.dedupe.buffer.size=4194304\n\
                 broker.heartbeat.interval.ms=300\nbroker.session.timeout.ms=2000\n\
                 replica.fetch.wait.max.ms=100\n{more}",
                cluster.data(node).display()
            );
            fs::write(cluster.properties(node), properties).expect("a file can be written");
            let properties = cluster.properties(node);
            let formatted = kafka.run(&["format", &properties.to_string_lossy(), "topicfsTopicfsTopicfsQ"]);
            assert_eq!(formatted["code"], 0, "{formatted}");
        }
        cluster
    }

    pub fn boot(&self, node: &str) -> &str {
        &self.node(node).boot
    }

    pub fn relay(&self, node: &str) -> &Relay {
        &self.node(node).relay
    }

    fn node(&self, node: &str) -> &Node {
        &self.nodes[node.parse::<usize>().expect("a broker's id") - 1]
    }

    pub fn data(&self, node: &str) -> PathBuf {
        self.scratch.path().join(node)
    }

    pub fn properties(&self, node: &str) -> PathBuf {
        self.scratch.path().join(format!("{node}.properties"))
    }

    pub fn start(&self, kafka: &mut Kafka, node: &str) {
        kafka.run(&["start", node, &self.properties(node).to_string_lossy()]);
    }
}

/// Returns a directory with Kafka's jars. `None` if they can't be downloaded.
pub fn jars() -> Option<PathBuf> {
    fetched_jars("tests/data/make/pom.xml", VERSION)
}

/// The class path for the driver.
pub fn classes() -> Option<String> {
    static CLASSES: OnceLock<Option<String>> = OnceLock::new();
    let made = || jars().map(|jars| format!("{}:{}/*", compiled_driver(&jars).display(), jars.display()));
    let classes = CLASSES.get_or_init(made).clone();
    if classes.is_none() {
        skip("Kafka's jars are missing");
    }
    classes
}

/// Compiles the driver once. If `java` compiled the source at every start, that would take twenty times as
/// long as everything else.
fn compiled_driver(jars: &Path) -> PathBuf {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/brokers");
    let sources =
        ["Bank.java", "Coordinators.java", "Driver.java", "Logins.java", "ServicePolicy.java", "Topics.java"]
            .map(|name| directory.join(name));
    let text: Vec<u8> = sources.iter().flat_map(|source| fs::read(source).expect("the driver")).collect();
    let target = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let classes = target.join(format!("driver-{:08x}", crc32c::crc32c(&text)));
    if !classes.is_dir() {
        let part = tempfile::tempdir_in(target).expect("temporary directory");
        let mut javac = Command::new("javac");
        javac.args(JVM_OPTIONS.map(|option| format!("-J{option}")));
        javac.args(["-nowarn", "-cp", &format!("{}/*", jars.display()), "-d"]).arg(part.path()).args(sources);
        let output = javac.output().expect("javac can be started");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        move_finished(part, &classes);
    }
    classes
}

/// Renames a finished directory to its final path, unless another process was faster.
fn move_finished(part: TempDir, path: &Path) {
    match fs::rename(part.path(), path) {
        Ok(()) => drop(part.keep()),
        Err(error) => assert!(path.is_dir(), "{}: {error}", path.display()),
    }
}

/// Prepares Maven. Without settings of the user, it fetches everything from Maven Central.
pub fn maven() -> Command {
    assert_ignored_by_default("a JVM");
    let has_settings = env::home_dir().is_some_and(|home| home.join(".m2/settings.xml").exists());
    let settings = concat!("--settings=", env!("CARGO_MANIFEST_DIR"), "/tests/brokers/maven-settings.xml");
    let options = format!("{} {}", JVM_OPTIONS.join(" "), env::var("MAVEN_OPTS").unwrap_or_default());
    let mut maven = Command::new("mvn");
    maven.args(["-B", "-q"]).args((!has_settings).then_some(settings)).env("MAVEN_OPTS", options);
    maven
}

/// Returns a directory with the jars that `pom` names for a version of Kafka. `None` if they can't be downloaded.
pub fn fetched_jars(pom: &str, version: &str) -> Option<PathBuf> {
    // Two Maven processes at the same time would damage Maven's local repository.
    static MAVEN: Mutex<()> = Mutex::new(());
    let _one_at_a_time = MAVEN.lock();
    let target = super::downloads::directory();
    let pom = Path::new(env!("CARGO_MANIFEST_DIR")).join(pom);
    let wanted = crc32c::crc32c(&fs::read(&pom).expect("a list of jars"));
    let jars = target.join(format!("kafka-{version}-{wanted:08x}"));
    if jars.is_dir() {
        return Some(jars);
    }
    let part = tempfile::tempdir_in(target).expect("temporary directory");
    let output = maven()
        .arg("dependency:copy-dependencies")
        .arg(format!("-Dkv={version}"))
        .arg(format!("-DoutputDirectory={}", part.path().display()))
        .arg("-f")
        .arg(pom)
        .output()
        .expect("mvn can be started");
    if !output.status.success() {
        let text = String::from_utf8_lossy(&output.stdout);
        skip(&format!("Kafka {version} can't be fetched: {}", text.lines().next().unwrap_or_default()));
        return None;
    }
    move_finished(part, &jars);
    Some(jars)
}

/// Free ports on the loopback interface. They lie below those that the kernel hands out, so that no other test's
/// connection takes one before its server listens.
pub fn free_ports<const N: usize>() -> [u16; N] {
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    // Each process begins elsewhere, since several may run at once.
    let next = || 10_000 + (std::process::id() % 64 * 300 + TAKEN.fetch_add(1, Ordering::Relaxed)) % 19_000;
    let ports = std::iter::repeat_with(next).filter_map(|port| u16::try_from(port).ok());
    let mut free = ports.filter(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok());
    [(); N].map(|()| free.next().expect("a port"))
}

/// Has Kafka load copies of a partition, once after a clean and once after an unclean stop. Fails unless both
/// keep all segments and end at `end`.
pub fn check_loads(
    kafka: &mut Kafka,
    partition: &Path,
    start: i64,
    end: i64,
    interval: u64,
) -> Result<(), String> {
    let load = |kafka: &mut Kafka, clean: &str| {
        let scratch = super::salvaged::scratch();
        let copy = scratch.path().join(partition.file_name().expect("a name"));
        super::fixtures::copy_into(partition, &copy);
        kafka.try_run(&[
            "load",
            copy.to_str().expect("UTF-8"),
            &start.to_string(),
            clean,
            &interval.to_string(),
        ])
    };
    let (clean, unclean) = (load(kafka, "true"), load(kafka, "false"));
    let segments = super::recovering::logs(partition).into_iter();
    let base_of = |name: &str| name[..20].parse::<i64>().expect("a base offset");
    let segments = segments.map(|(name, bytes)| serde_json::json!([base_of(&name), bytes.len()]));
    let segments = Value::Array(segments.collect());
    let is_read = |answer: &Value| answer.get("thrown").is_none();
    match is_read(&clean) && is_read(&unclean) {
        true if clean != unclean => Err(format!("clean {clean}, unclean {unclean}")),
        true if clean["segments"] != segments => Err(format!("{}, not {segments}", clean["segments"])),
        true if clean["logEnd"] != end => Err(format!("end {}, not {end}", clean["logEnd"])),
        true => Ok(()),
        false => Err(format!("clean {clean}, unclean {unclean}")),
    }
}

/// The output of `kafka-dump-log` for all files of a partition.
pub fn dump(kafka: &mut Kafka, partition: &Path) -> String {
    let kinds = [".log", "index", ".snapshot"];
    let files = super::salvaged::files(partition)
        .into_iter()
        .filter(|(name, _)| kinds.iter().any(|kind| name.ends_with(kind)));
    let files: Vec<_> = files.map(|(_, path)| path.to_str().expect("as asked for").to_owned()).collect();
    kafka.run(&["dump", &files.join(",")])["text"].as_str().expect("as asked for").to_owned()
}

/// The lines in which `kafka-dump-log` reports damage. "Non-consecutive offsets" is not among them: version
/// 4.4 also prints it for legitimate gaps, such as those of compaction, and for logs that don't begin at 0.
pub fn reported_damage(dump: &str) -> Vec<&str> {
    let words = ["Mismatch", "mismatch", "out of order", "thrown", "orrupt", "rror", "isvalid: false"];
    dump.lines().filter(|line| words.iter().any(|word| line.contains(word))).collect()
}
