//! Readers of three real brokers stay exact through elections, outages, compaction and new partitions. kcat is the
//! oracle.
//!
//! Brokers take long to start, so all cases share one cluster. Each case has topics and a mount of its own.

mod keys;
mod leaders;
mod topics;

use std::io::Write;
use std::process::{Command, Stdio};
use std::thread::Builder;

use parking_lot::Mutex;
use tempfile::TempDir;

use crate::common::kafka::{Brokers, Kafka};
use crate::common::mounted::{Mounted, can_mount, has, wait_until};
use crate::common::readers::{Program, Reader};
use crate::common::script::bash;

/// Lines for `server.properties`. A busy machine must not cause elections.
const PROPERTIES: &str = "broker.session.timeout.ms=20000\nlog.cleaner.backoff.ms=200\nlog.retention.ms=-1\n\
                          auto.leader.rebalance.enable=false\nnum.io.threads=2\nnum.network.threads=2\n";

/// A name, and a function that panics if the case fails.
type Case = (&'static str, fn(&Cluster));

/// These leave all brokers running, and only one of them uses the relays.
const HARMLESS: [Case; 8] = [
    ("overview", topics::the_overview_agrees_with_a_consumer),
    ("clean elections", leaders::clean_elections_disturb_no_reader),
    ("frozen leader", leaders::a_frozen_leader_only_delays_readers),
    ("added partitions", topics::readers_of_all_partitions_get_those_that_are_added),
    ("index of keys", keys::the_index_outlives_transactions_elections_and_the_cleaner),
    ("missed tombstone", keys::a_cached_value_is_gone_when_the_cleaner_has_removed_its_tombstone),
    ("overtaken readers", keys::cat_and_copy_have_a_key_that_is_written_again_and_compacted_meanwhile),
    ("late records", topics::a_period_has_its_late_records_or_says_what_was_not_searched),
];

/// These run one after the other. They leave broker 1 running.
const DISRUPTIVE: [Case; 3] = [
    ("another cluster", leaders::an_address_of_another_cluster_is_refused),
    ("unclean election", leaders::an_unclean_election_ends_only_the_readers_of_replaced_records),
    ("offline partition", leaders::an_offline_partition_makes_a_pattern_fail),
];

/// This one waits for a minute, and needs only broker 1.
const SLOW: Case = ("compaction", topics::followers_survive_the_cleaner_and_later_readers);

#[test]
#[ignore = "needs a JVM"]
fn readers_of_three_brokers_stay_exact() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat") && can_mount()) else { return };
    let brokers = Brokers::with(&mut kafka, 3, PROPERTIES);
    for node in ["100", "1", "2", "3"] {
        brokers.start(&mut kafka, node);
    }
    let cluster = Cluster { kafka: Mutex::new(kafka), brokers };
    let mut failed = Vec::new();
    std::thread::scope(|scope| {
        let cluster = &cluster;
        let start = |(name, case): Case| {
            (name, Builder::new().name(name.to_owned()).spawn_scoped(scope, move || case(cluster)).unwrap())
        };
        let slow = start(SLOW);
        // The iterator starts each disruptive case when the cases before it have ended.
        let cases = HARMLESS.map(start).into_iter().chain(DISRUPTIVE.into_iter().map(start)).chain([slow]);
        failed.extend(cases.filter_map(|(name, thread)| thread.join().is_err().then_some(name)));
    });
    cluster.kafka.into_inner().kill();
    assert_eq!(failed, [""; 0], "these cases have failed");
}

struct Cluster {
    kafka: Mutex<Kafka>,
    brokers: Brokers,
}

impl Cluster {
    fn boot(&self) -> &str {
        self.brokers.boot("1")
    }

    fn source(&self) -> String {
        format!("kafka://{}", self.boot())
    }

    /// The same cluster, with a relay in front of each broker.
    fn relayed_source(&self) -> String {
        format!("kafka://{}", self.brokers.relay("1").address)
    }

    /// Runs a command of the driver for clients.
    fn run(&self, command: &str, words: &[&str]) {
        self.kafka.lock().run(&[&[command, self.boot()], words].concat());
    }

    fn start(&self, node: &str) {
        self.brokers.start(&mut self.kafka.lock(), node);
    }

    fn stop(&self, node: &str) {
        self.kafka.lock().run(&["stop", node]);
    }

    fn kcat(&self, topic: &str) -> Command {
        let mut kcat = Command::new("kcat");
        kcat.args(["-q", "-b", self.boot(), "-t", topic]);
        kcat
    }

    /// Brokers learn of a new partition a little after the controller. kcat refuses a partition that its broker doesn't know.
    fn wait_for_partition(&self, topic: &str, partition: usize) {
        for node in ["1", "2", "3"] {
            wait_until("each broker knows the partition", || {
                let listed =
                    Command::new("kcat").args(["-L", "-b", self.brokers.boot(node), "-t", topic]).output();
                String::from_utf8_lossy(&listed.unwrap().stdout)
                    .contains(&format!("partition {partition}, leader"))
            });
        }
    }

    /// Appends lines. The text before a `:` is the key.
    fn produce(&self, topic: &str, partition: usize, lines: &str) {
        let mut kcat = self.kcat(topic);
        kcat.args([
            "-P",
            "-K",
            ":",
            "-p",
            &partition.to_string(),
            "-X",
            "topic.metadata.refresh.interval.ms=200",
        ]);
        let mut kcat = kcat.stdin(Stdio::piped()).spawn().unwrap();
        kcat.stdin.take().unwrap().write_all(lines.as_bytes()).unwrap();
        assert!(kcat.wait().unwrap().success());
    }

    /// Returns the values of a partition, one on each line.
    fn consume(&self, topic: &str, partition: usize) -> String {
        self.consume_as(topic, partition, "%s\n")
    }

    fn consume_as(&self, topic: &str, partition: usize, format: &str) -> String {
        let mut kcat = self.kcat(topic);
        kcat.args(["-C", "-e", "-f", format, "-p", &partition.to_string(), "-X", "fetch.wait.max.ms=10"]);
        let output = kcat.output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }
}

/// A mount, and commands that share its cache.
struct Client {
    mounted: Mounted,
    source: String,
    options: String,
    scratch: TempDir,
}

impl Client {
    /// `timeout` is the option `cluster_timeout`.
    fn new(source: String, timeout: &str) -> Self {
        let scratch = tempfile::tempdir().unwrap();
        let options =
            format!("cache=on,cache_dir={}/cache,cluster_timeout={timeout}", scratch.path().display());
        Self { mounted: Mounted::with(&source, &options).unwrap(), source, options, scratch }
    }

    /// Starts a program, and waits until it has opened its file.
    fn reader(&self, program: Program, path: &str) -> Reader {
        let file = self.mounted.path(path);
        wait_until(&format!("{path} exists"), || file.exists());
        let reader = Reader::start(program, &file, self.scratch.path());
        wait_until(&format!("{} has opened its file", reader.name), || reader.has_open(&file));
        reader
    }

    fn read(&self, path: &str) -> std::io::Result<String> {
        std::fs::read_to_string(self.mounted.path(path))
    }

    /// Runs `topicfs cat`. Returns the exit code, the output and the messages.
    fn cat(&self, arguments: &str) -> (i32, String, String) {
        self.bash(&format!("topicfs cat -o {} {} {arguments}", self.options, self.source))
    }

    /// Runs a script in which `$m` is the mount point.
    fn bash(&self, script: &str) -> (i32, String, String) {
        bash(self.scratch.path(), &format!("m={}; {script}", self.mounted.point().display()))
    }
}

/// The lines "WORD 0", "WORD 1" and so on.
fn lines(word: &str, count: usize) -> String {
    (0..count).map(|number| format!("{word} {number}\n")).collect()
}

/// Waits until a program has printed `expected`. It must still run, and must not have complained.
fn assert_prints(reader: &mut Reader, expected: &str) {
    wait_until(&format!("{} prints {} bytes", reader.name, expected.len()), || {
        reader.len() >= expected.len() as u64 || reader.ended().is_some()
    });
    assert_eq!((reader.ended(), reader.stderr()), (None, String::new()), "{}", reader.name);
    let printed = String::from_utf8(reader.output()).unwrap();
    let difference = printed.lines().zip(expected.lines()).find(|(printed, expected)| printed != expected);
    assert!(
        printed == expected,
        "{}: {} of {} bytes, {difference:?}",
        reader.name,
        printed.len(),
        expected.len()
    );
}
