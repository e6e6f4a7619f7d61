//! Three real brokers that look as if they had run for years, with applications at work.
//!
//! | topic | state |
//! |---|---|
//! | `clicks` | at its limit of bytes, from an offset above 2^32 on. The group `abandoned` has committed before its start |
//! | `sessions` | at its limit of time: its only segment has records that are past their retention |
//! | `transfers` | transactions from Java and librdkafka, which the groups `at-0` to `at-11` have begun to read |
//! | `balances`, `bank-*` | the output, the repartition topic and the two stores of Kafka Streams. The cleaner works on them |
//! | `__amazon_msk_canary` | a topic of the service |

use std::path::Path;

use tempfile::TempDir;

use super::kafka::{Brokers, Kafka};
use super::mounted::wait_until;
use super::process::Run;
use super::script::shell;

pub const BROKERS: [&str; 3] = ["1", "2", "3"];
pub const REPARTITION_TOPIC: &str = "bank-accounts-repartition";
/// With `bank` and `abandoned`.
pub const GROUPS: usize = 14;
const FIRST_OFFSET: i64 = 5_000_000_000;
/// A crowded machine must not fence a broker.
const PROPERTIES: &str = "offsets.topic.num.partitions=3\ntransaction.state.log.num.partitions=2\n\
    group.initial.rebalance.delay.ms=0\nlog.retention.check.interval.ms=200\nlog.initial.task.delay.ms=0\n\
    log.cleaner.backoff.ms=500\nbroker.session.timeout.ms=15000\n";

pub struct LivedIn {
    pub brokers: Brokers,
    scratch: TempDir,
}

impl LivedIn {
    /// Kafka Streams purges its repartition topic every `purge_ms`.
    pub fn start(kafka: &mut Kafka, purge_ms: u32) -> Self {
        let cluster = Self {
            brokers: Brokers::with(kafka, BROKERS.len(), PROPERTIES),
            scratch: tempfile::tempdir().unwrap(),
        };
        cluster.brokers.start(kafka, "100");
        cluster.start_with_high_offsets(kafka);
        let boot = cluster.boot();
        kafka.run(&["create", boot, "transfers", "1:2,2:3,3:1"]);
        kafka.run(&[
            "create",
            boot,
            "balances",
            "2:3,3:1",
            "cleanup.policy=compact",
            "segment.ms=1000",
            "min.cleanable.dirty.ratio=0.01",
        ]);
        kafka.run(&["create", boot, "__amazon_msk_canary", "1:2:3"]);
        kafka.run(&["create", boot, "sessions", "3:2", "retention.ms=-1", "segment.ms=9000000000000"]);
        kafka.run(&["scatter", boot, "sessions", "100", "1", "lz4", "false"]);
        kafka.run(&[
            "open-bank",
            boot,
            &cluster.scratch.path().to_string_lossy(),
            &purge_ms.to_string(),
            "true",
        ]);
        (0..8).for_each(|_| cluster.work());
        kafka.run(&["spread-groups", boot, "transfers", "12"]);
        kafka.run(&["join", boot, "abandoned", "classic", "clicks", "10"]);
        kafka.run(&["leave"]);
        kafka.run(&["configure", boot, "sessions", "retention.ms=86400000"]);
        kafka.run(&["configure", boot, "clicks", "retention.bytes=2000000"]);
        for (topic, first) in [("clicks", FIRST_OFFSET), (REPARTITION_TOPIC, 0)] {
            wait_until("old records are deleted", || {
                kafka.try_run(&["offsets", boot, topic])["earliest"].as_i64() > Some(first)
            });
        }
        cluster
    }

    /// A broker takes the first offset of an empty log from the name of its segment.
    fn start_with_high_offsets(&self, kafka: &mut Kafka) {
        self.brokers.start(kafka, "1");
        kafka.run(&["create", self.boot(), "clicks", "1", "segment.bytes=1048576"]);
        kafka.run(&["offsets", self.boot(), "clicks"]);
        kafka.run(&["stop", "1"]);
        run(&self.brokers.data("1").join("clicks-0"), &format!("rm 0*; touch {FIRST_OFFSET:020}.log"));
        BROKERS.iter().for_each(|broker| self.brokers.start(kafka, broker));
    }

    pub fn boot(&self) -> &str {
        self.brokers.boot("1")
    }

    /// Writes with librdkafka: a transfer in a transaction, and a quarter of the clicks that retention keeps.
    pub fn work(&self) {
        let script = format!(
            r"send() {{ kcat -P -b {} -m 60 -X batch.size=100000 -t $*; }}
            printf 'a1 -7\na2 7\n' | send transfers -X transactional.id=kcat
            seq -f %0999g 500 | send clicks; date | send sessions; date | send __amazon_msk_canary",
            self.boot()
        );
        run(self.scratch.path(), &script);
    }

    /// The command `close-bank` must have stopped the applications.
    pub fn stop(self, kafka: &mut Kafka) {
        for node in BROKERS.iter().chain(&["100"]) {
            self.verify(node);
            kafka.run(&["stop", node]);
            self.verify(node);
        }
    }

    /// A healthy node gets no alarm, whether it runs or not.
    fn verify(&self, node: &str) {
        let script = format!("topicfs verify {}", self.brokers.properties(node).display());
        let (code, found, said) = shell("bash", self.scratch.path(), &script).outcome();
        let verdict = said.lines().last().unwrap_or_default();
        assert!(code == 0 && verdict.contains("nothing in these files stops the broker."), "{found}{said}");
    }
}

fn run(directory: &Path, script: &str) {
    shell("bash", directory, &format!("set -e -o pipefail; {script}")).succeed();
}
