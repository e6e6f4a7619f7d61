//! Runs each example of the help texts, and each line in the `sh` blocks of the README and the guide. `help_outcomes` says what they must do.
//!
//! The examples of one text run in their order in a directory of their own, which has the sample data as `data`. Absolute
//! paths and `~` lead into that directory, and the addresses of clusters lead to the test's own brokers.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use tempfile::TempDir;

use super::help::{HELPS, Help, MOUNT_HELPER};
use super::help_outcomes::{End, FUNCTIONS, OUTCOMES, Outcome};
use crate::brokers::topics::{consume, values};
use crate::cli::cookbook::{document, scripts};
use crate::common::kafka::{Broker, Brokers, Kafka};
use crate::common::mounted::{can_mount, has, is_root, signal, topicfs, wait_until};
use crate::common::process::{Run, lossy};
use crate::common::sample;
use crate::common::script::{made_by, shell};
use crate::common::size::some_of;
use crate::common::store::Store;

/// The addresses of the two clusters in examples.
const CLUSTER: &str = "localhost:9092";
const NEW_CLUSTER: &str = "new-cluster:9092";

/// An example with one of these words needs a broker or a bucket. So does one that reads the backup of a cluster.
const SERVER_WORDS: [&str; 5] = ["kafka://", "s3://", "prod.properties", "@prod", "/srv/backup"];

/// `packaging/release` tries the README's lines that build and install.
const RELEASE_WORDS: [&str; 4] = ["cargo ", "pip ", "sudo ", "git "];

const BROKER_PROPERTIES: &str = "offsets.topic.num.partitions=1\noffsets.topic.replication.factor=1\n\
                                 authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
                                 super.users=User:ANONYMOUS\nbroker.session.timeout.ms=30000\n";

/// Fills the first cluster with the sample data's records, as if they had just been produced.
const FILL_CLUSTER: &str = r#"
    fill() { topicfs append --create --partitions $2 --replicas 2 --timestamp now -o partitioner=murmur2 $cluster $1/append.jsonl; }
    topicfs cat data orders/log.jsonl | fill orders 4
    topicfs cat --key order-4711 --json data payments | fill payments 1
    echo '{"value":"ERROR payments: Timeout"}' | fill app-logs 2
    echo '{"key":"order-1","value":"a dead letter"}' | fill orders-dlt 1
    topicfs cat data customers/0/head-5.jsonl | fill customers 1
    for group in warehouse billing; do topicfs groups $cluster $group --create --topic orders --to 10 --execute; done"#;

/// Gives the clusters the names that examples use.
const NAME_CLUSTERS: &str = r#"
    echo bootstrap.servers=localhost:9092 > prod.properties
    echo bootstrap.servers=new-cluster:9092 > test.properties
    mkdir -p ~/.config/topicfs
    echo '{default: prod, sources: {prod: {source: "kafka://localhost:9092"}}}' > ~/.config/topicfs/config.yaml"#;

struct Servers {
    cluster: String,
    new_cluster: String,
    store: Store,
    /// A value of `TZ` in which the cluster was filled at 10:01.
    zone: String,
}

/// The directory in which the examples of one text run.
struct Playground<'a> {
    directory: TempDir,
    servers: Option<&'a Servers>,
}

impl<'a> Playground<'a> {
    fn new(servers: Option<&'a Servers>) -> Self {
        let directory = sample::data();
        let root = directory.path();
        // Root would use /var/cache if others could write to this directory.
        fs::set_permissions(root, Permissions::from_mode(0o700)).unwrap();
        for name in ["bin", "etc/kafka", "mnt/k", "srv", "var/lib/kafka", "var/tmp"] {
            fs::create_dir_all(root.join(name)).unwrap();
        }
        symlink(root.join("data"), root.join("var/lib/kafka/data")).unwrap();
        symlink(env!("CARGO_BIN_EXE_topicfs"), root.join("bin").join(MOUNT_HELPER)).unwrap();
        let playground = Self { directory, servers };
        if servers.is_some() {
            playground.succeed(NAME_CLUSTERS);
        }
        playground
    }

    /// Replaces addresses and absolute paths, and keeps the logs of mounts out of the system's.
    fn localised(&self, script: &str) -> String {
        let root = self.directory.path().display();
        let mut script = script
            .replace(" /", &format!(" {root}/"))
            .replace("=/", &format!("={root}/"))
            .replace("topicfs mount ", "topicfs mount --log-file ~/mount.log ")
            .replace(
                &format!("{MOUNT_HELPER} "),
                &format!("bin/{MOUNT_HELPER} -o log_file=$HOME/mount.log "),
            );
        for address in script.split("kafka://").skip(1) {
            let is_ours = [CLUSTER, NEW_CLUSTER].iter().any(|ours| address.starts_with(ours));
            assert!(is_ours && self.servers.is_some(), "this test has no such cluster: {script}");
        }
        if let Some(servers) = self.servers {
            script = script.replace(CLUSTER, &servers.cluster).replace(NEW_CLUSTER, &servers.new_cluster);
        }
        script
    }

    /// Prepares a script that is localised already.
    fn bash(&self, script: &str) -> Command {
        let root = self.directory.path();
        let mut bash = shell("bash", root, &format!("{FUNCTIONS}\n{script}"));
        bash.env("TZ", "UTC");
        if let Some(servers) = self.servers {
            servers.store.log_in(&mut bash).env("TZ", &servers.zone);
            bash.env("cluster", format!("kafka://{}", servers.cluster));
            bash.env("new_cluster", format!("kafka://{}", servers.new_cluster));
        }
        bash.env("HOME", root)
            .env("XDG_CONFIG_HOME", root.join(".config"))
            .env("TMPDIR", root.join("var/tmp"));
        bash.env_remove("ZDOTDIR");
        bash
    }

    fn succeed(&self, script: &str) -> String {
        self.bash(&format!("set -e; {}", self.localised(script))).succeed()
    }

    /// Runs an example after the assignments of `variables`, and checks its outcome. Returns what has gone wrong.
    fn run(&self, variables: &str, example: &str) -> Option<String> {
        let outcome = outcome_of(example);
        if !can_run(example, outcome) {
            return None;
        }
        let command = self.localised(&format!("{variables}{}", without_comment(example)));
        if !outcome.before.is_empty() {
            self.succeed(outcome.before);
        }
        let mut bash = self.bash(&match outcome.end {
            End::AfterConfirmation => {
                "set -o pipefail; echo yes | script -qec \"$example\" /dev/null".to_owned()
            }
            End::Status(_) | End::Never => format!("set -o pipefail; {command}"),
        });
        let [printed, said] = ["stdout", "stderr"].map(|name| self.directory.path().join(name));
        bash.stdout(File::create(&printed).unwrap()).stderr(File::create(&said).unwrap());
        let mut process = bash.env("example", &command).process_group(0).start();
        let has_worked = || self.bash(&self.localised(outcome.check)).outcome().0 == 0;
        let is_right = match outcome.end {
            End::Status(status) => process.end().code() == Some(status) && has_worked(),
            End::AfterConfirmation => process.end().success() && has_worked(),
            End::Never => {
                wait_until(example, || process.has_ended() || has_worked());
                !process.has_ended() && signal(&format!("-{}", process.id()), "INT")
            }
        };
        let status = process.end();
        let [printed, said] = [printed, said].map(|file| lossy(&fs::read(file).unwrap()));
        (!is_right).then(|| {
            format!("$ {example}\n{printed:.1000}\n{said:.1000}{status}; check: {}\n", outcome.check)
        })
    }

    fn unmount_all(&self) {
        let root = self.directory.path().canonicalize().unwrap();
        let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap();
        let points = mounts.lines().filter_map(|line| line.split(' ').nth(4));
        for point in points.filter(|point| Path::new(point).starts_with(&root)) {
            topicfs().args(["umount", "--lazy", point]).output().expect("topicfs can be started");
        }
    }
}

impl Drop for Playground<'_> {
    fn drop(&mut self) {
        self.unmount_all();
    }
}

fn without_comment(example: &str) -> &str {
    example.split_once(" # ").map_or(example, |(command, _)| command).trim_end()
}

fn outcome_of(example: &str) -> &'static Outcome {
    let outcome = OUTCOMES.iter().find(|outcome| without_comment(example).contains(outcome.words));
    outcome.unwrap_or_else(|| panic!("tests/manual/help_outcomes.rs needs an outcome for: {example}"))
}

fn needs_servers(example: &str) -> bool {
    SERVER_WORDS.iter().any(|word| example.contains(word))
}

/// If not, the test is reported as skipped.
fn can_run(example: &str, outcome: &Outcome) -> bool {
    let all = format!("{} {}", without_comment(example), outcome.check);
    let uses = |word: &str| all.split([' ', '.', ')']).any(|used| used == word);
    ["jq", "less", "man", "zsh"].into_iter().filter(|tool| uses(tool)).all(has)
        && (outcome.end != End::AfterConfirmation || has("script"))
        && (!["mount", "umount", "demo"].into_iter().any(uses) || can_mount())
        && (!example.contains("allow_other") || is_root())
}

/// The commands of the README and the guide, each with the assignments of variables that precede it.
fn readme_examples() -> Vec<(String, String)> {
    let readme = document("README.md") + &document("docs/guide.md");
    let (mut variables, mut examples) = (String::new(), Vec::new());
    for line in scripts(&readme).into_iter().flat_map(str::lines).filter(|line| !line.is_empty()) {
        if line.split(' ').next().is_some_and(|word| word.contains('=')) && !line.contains("topicfs") {
            variables.push_str(&format!("{line}\n"));
        } else if !RELEASE_WORDS.iter().any(|word| line.starts_with(word)) {
            examples.push((variables.clone(), line.to_owned()));
        }
    }
    examples
}

/// Returns a value of `TZ` in which it is 10:01 now.
fn zone_of_morning() -> String {
    let minute_of_day = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() / 60 % (24 * 60);
    let morning = 10 * 60 + 1;
    let minutes = minute_of_day.abs_diff(morning);
    let sign = if minute_of_day < morning { '-' } else { '+' };
    format!("TST{sign}{}:{:02}", minutes / 60, minutes % 60)
}

fn delete_topics(kafka: &mut Kafka, playground: &Playground<'_>, boot: &str) {
    let list = || playground.succeed("topicfs ls $new_cluster | grep -v -e '^_' -e '[.]' || true");
    for topic in list().lines() {
        kafka.run(&["delete-topic", boot, topic]);
    }
    wait_until("the topics are deleted", || list().is_empty());
}

/// Compares what an example of the README or the guide has saved or restored with what Kafka's consumer reads from `orders`. Returns
/// false for the other examples.
fn compare_with_consumer(kafka: &mut Kafka, playground: &Playground<'_>, boot: &str, example: &str) -> bool {
    let words = Vec::from_iter(without_comment(example).split_whitespace());
    match words[..] {
        ["topicfs", "backup", _, saved, ..] | ["topicfs", "copy", .., saved] => {
            let expected = values(&consume(kafka, boot, "orders"));
            assert!(expected.concat().len() > 1000);
            for (partition, values) in expected.iter().enumerate() {
                let log = playground.succeed(&format!("topicfs cat {saved} orders/{partition}/log"));
                assert!(log.lines().eq(values), "partition {partition} after {example}");
            }
        }
        ["topicfs", "restore", ..] => {
            assert!(consume(kafka, boot, "orders-restored") == consume(kafka, boot, "orders"), "{example}");
        }
        _ => return false,
    }
    true
}

#[test]
fn each_example_has_an_outcome_and_each_outcome_an_example() {
    let of_readme = readme_examples().into_iter().map(|(_, example)| example);
    let examples = HELPS.iter().flat_map(Help::examples).chain(of_readme);
    let used: Vec<_> = examples.map(|example| outcome_of(&example).words).collect();
    let unused: Vec<_> =
        OUTCOMES.iter().map(|outcome| outcome.words).filter(|words| !used.contains(words)).collect();
    assert_eq!(unused, [""; 0]);
}

#[test]
fn the_examples_on_files_work() {
    let mut failures = Vec::new();
    for help in some_of(HELPS.iter()) {
        let playground = Playground::new(None);
        for example in help.examples().iter().filter(|example| !needs_servers(example)) {
            failures.extend(playground.run("", example));
            playground.unmount_all();
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "needs a JVM and an S3 server"]
fn the_examples_on_clusters_and_buckets_work() {
    let (Some(mut kafka), Some(store)) =
        (Kafka::start().filter(|_| can_mount() && has("faketime")), Store::start())
    else {
        return;
    };
    let (brokers, new_broker) =
        (Brokers::with(&mut kafka, 2, BROKER_PROPERTIES), Broker::with(&mut kafka, BROKER_PROPERTIES));
    for node in ["100", "1", "2"] {
        brokers.start(&mut kafka, node);
    }
    kafka.run(&["start", "new", &new_broker.properties().to_string_lossy()]);
    kafka.run(&["acl", brokers.boot("1"), "ALLOW", "READ", "TOPIC", "orders"]);
    let (cluster, new_cluster) = (brokers.boot("1").to_owned(), new_broker.boot.clone());
    let servers = Servers { cluster, new_cluster, store, zone: zone_of_morning() };

    let playground = Playground::new(Some(&servers));
    playground.succeed(&format!("rclone mkdir store:backups; {FILL_CLUSTER}"));
    let mut failures = Vec::new();
    let mut compared = 0;
    for (variables, example) in readme_examples() {
        failures.extend(playground.run(&variables, &example));
        compared += usize::from(compare_with_consumer(&mut kafka, &playground, &servers.cluster, &example));
    }
    assert_eq!(compared, 4, "the README and the guide have two backups, a copy and a restore");
    drop(playground);

    // The guide's restore has created this topic, and an example of `copy` needs the name.
    kafka.run(&["delete-topic", &servers.cluster, "orders-restored"]);
    for help in HELPS.iter().filter(|help| help.examples().iter().any(|example| needs_servers(example))) {
        let playground = Playground::new(Some(&servers));
        for example in help.examples().iter().filter(|example| needs_servers(example)) {
            if example.contains(NEW_CLUSTER) || example.contains("test.properties") {
                delete_topics(&mut kafka, &playground, &servers.new_cluster);
            }
            failures.extend(playground.run("", example));
            playground.unmount_all();
        }
    }
    for node in ["new", "2", "1", "100"] {
        kafka.run(&["stop", node]);
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Parallel readers that share a pipe mix their output when the pipe is full. The small reads of `dd` keep it full.
#[test]
fn the_example_of_splits_gives_each_record_whole_and_once() {
    let directory = made_by(
        "seq -f '%0500.0f' 16000 > values; mkdir data; topicfs append --create --partitions 1 data orders < values",
    );
    let examples = Help::of("topicfs splits").examples().join("\n");
    let script =
        examples.replace("s3://backups/kafka", "data").replace("topicfs splits", "topicfs splits --size 1M");
    let check = "shopt -s nullglob; test $(wc -l < splits) -ge 6; sort printed part-* | cmp - values";
    shell(
        "bash",
        directory.path(),
        &format!("set -eo pipefail; ({script}) | dd bs=128 status=none > printed; {check}"),
    )
    .succeed();
}
