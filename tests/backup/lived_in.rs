//! The commands of `docs/backup.md` on a cluster with retention, a cleaner, transactions and Kafka Streams.

use std::process::Stdio;

use serde_json::Value;

use super::Session;
use super::restore::PROPERTIES;
use super::runs::listed;
use crate::brokers::topics::consume;
use crate::cli::cookbook::{document, scripts};
use crate::common::kafka::{Broker, Kafka};
use crate::common::lived_in::{BROKERS, GROUPS, LivedIn, REPARTITION_TOPIC};
use crate::common::mounted::{has, wait_until};
use crate::common::process::Run;
use crate::common::relay::Held;

const RUNS: usize = 20;

/// The runs are three days apart, so that the manual's `--keep` removes some. A directory takes any clock.
fn take_runs(kafka: &mut Kafka, cluster: &LivedIn, session: &Session, save: &str) {
    for run in 1..=RUNS {
        cluster.work();
        let script = format!("topicfs() {{ at -{} topicfs \"$@\"; }}\n{save}", 73 * (RUNS - run));
        let mut saving = session.command(&script).stdout(Stdio::piped()).stderr(Stdio::piped()).start();
        if run % 4 == 0 {
            kafka.run(&["elect", cluster.boot(), "__consumer_offsets", ["1:2:3", "2:3:1", "3:1:2"][run % 3]]);
        }
        let output = saving.output();
        assert!(output.status.success(), "run {run}: {output:?}");
        assert_eq!(listed(session, "groups").pop().unwrap(), GROUPS, "run {run}");
    }
    assert_eq!(listed(session, "run"), Vec::from_iter(11..=RUNS));
    session.run("test ! -e b/runs/00000008.json; grep -q purged_below b/data/*20/topics.*");
}

/// Streams purges the planned records while the run waits for them. Their output must be in the run.
fn check_purge_during_run(kafka: &mut Kafka, cluster: &LivedIn, session: &Session) {
    let boot = cluster.boot();
    let relay = cluster.brokers.relay("1");
    kafka.run(&["create", boot, "app-keys-repartition", "1", "retention.ms=-1"]);
    kafka.run(&["create", boot, "app-output", "1", "retention.ms=-1"]);
    kafka.run(&["produce", boot, "app-keys-repartition", "5"]);
    relay.hold(Held::Fetches);
    let script = format!("topicfs backup -o cluster_timeout=300s kafka://{} purged 'app-*'", relay.address);
    let mut saving = session.command(&script).stdout(Stdio::piped()).stderr(Stdio::piped()).start();
    wait_until("the run fetches", || relay.has_held());
    kafka.run(&["produce", boot, "app-output", "5"]);
    kafka.run(&["join", boot, "app", "classic", "app-keys-repartition", "5"]);
    kafka.run(&["leave"]);
    kafka.run(&["delete-records", boot, "app-keys-repartition", "5"]);
    relay.hold(Held::Nothing);
    let output = saving.output();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(session.records("purged app-output/0/log.jsonl").len(), 5);
}

/// The applications are at work. Then records are deleted while `verify` waits for them.
fn check_verify(kafka: &mut Kafka, cluster: &LivedIn, session: &Session) {
    session.says(0, "topicfs verify $OLD $OLD/broker-2", ": 0 problems");
    let relay = cluster.brokers.relay("3");
    kafka.run(&["create", cluster.boot(), "Purged", "3", "retention.ms=-1"]);
    kafka.run(&["produce", cluster.boot(), "Purged", "5"]);
    relay.hold(Held::Fetches);
    let script = format!("topicfs verify -o cluster_timeout=300s kafka://{}/broker-3", relay.address);
    let mut checking = session.command(&script).stdout(Stdio::piped()).stderr(Stdio::piped()).start();
    wait_until("verify fetches", || relay.has_held());
    kafka.run(&["delete-records", cluster.boot(), "Purged", "3"]);
    relay.hold(Held::Nothing);
    let output = checking.output();
    assert!(output.status.success(), "{output:?}");
}

fn check_restored(kafka: &mut Kafka, boot: &str, session: &Session) {
    for (source, topic) in [("b", "transfers"), ("b", "clicks"), ("b/history", "transfers")] {
        let new = format!("{topic}-{}", source.len());
        session.run(&format!("topicfs restore {source} $OLD {topic} --rename {topic}={new} --no-groups --execute -o retention.bytes=-1"));
        assert!(consume(kafka, boot, &new) == consume(kafka, boot, topic), "{source} {topic}");
    }
    let [newest, all] =
        ["b", "b/history"].map(|source| session.records(&format!("{source} clicks/0/log.jsonl")));
    assert!(all.ends_with(&newest) && all.len() > 2 * newest.len() && all[0].offset > 1 << 32);
    assert!(all.is_sorted_by(|one, next| one.offset + 1 == next.offset));
    session.says(1, "topicfs grep --committed nowhere b/history", "Kafka Streams has purged");
}

fn check_handover(kafka: &mut Kafka, cluster: &LivedIn, session: &Session) {
    kafka.run(&["groups-tool", "--bootstrap-server", cluster.boot(), "--delete", "--group", "at-0"]);
    BROKERS.iter().for_each(|broker| cluster.brokers.relay(broker).hide_groups());
    let script = format!("topicfs backup --json kafka://{} b", cluster.brokers.relay("1").address);
    session.says(0, &script, &format!(r#""groups":{},"#, GROUPS - 1));
}

/// Adds a topic that keeps a week, and takes a run that is a day old. Returns the records that two groups have left.
fn save_for_drill(kafka: &mut Kafka, boot: &str, session: &Session, save: &str) -> [Value; 2] {
    kafka.run(&["create", boot, "week", "1:2", "segment.ms=9000000000"]);
    session.run(&format!(
        r#"now=$(date +%s); for hours in $(seq 215 -2 25); do echo '{{"timestamp":'$((now - hours * 3600))'000,"value":"v"}}'; done > week
        topicfs append $OLD week/0/append.jsonl < week; topicfs groups $OLD daily --create --topic week --to 90 --execute
        BACKUP=drill; topicfs() {{ at -24 topicfs "$@"; }}
        {save}"#
    ));
    remaining(kafka, boot)
}

fn remaining(kafka: &mut Kafka, boot: &str) -> [Value; 2] {
    [["transfers", "at-7"], ["week", "daily"]]
        .map(|[topic, group]| kafka.run(&["consume", boot, topic, group]))
}

/// The new cluster has a canary of its own. Its retention and its cleaner work during the restore.
fn check_drill(kafka: &mut Kafka, session: Session, restore: &str, expected: &[Value; 2]) {
    let broker = Broker::with(kafka, &format!("{PROPERTIES}log.cleaner.backoff.ms=200\n"));
    broker.start(kafka);
    let session = session.with("NEW", format!("kafka://{}", broker.boot)).with("BACKUP", "drill");
    session.run("date | topicfs append --create --partitions 1 $NEW __amazon_msk_canary");
    session.says(0, restore, "week: retention.ms=604800000 would delete 12 of 96 records");
    assert!(remaining(kafka, &broker.boot) == *expected);
    session.run("rm -r state; topicfs restore $BACKUP $NEW --execute --resume; topicfs diff --ignore-offsets $BACKUP $NEW");
    broker.stop(kafka);
}

/// Starts a shard slowly, and kills it once `has_begun` succeeds.
fn kill_shard(session: &Session, command: &str, has_begun: &str) {
    let mut shard =
        session.command(&format!("exec {command} -o max_rate=256K")).stdout(Stdio::null()).start();
    wait_until("the shard is at work", || session.command(has_begun).outcome().0 == 0);
    assert!(!shard.has_ended(), "{command}");
    shard.signal("KILL");
    shard.end();
}

/// The commands of `docs/shards.md`. The applications are at work during the backup.
#[test]
#[ignore = "needs a JVM"]
fn shards_back_it_up_and_restore_it_although_one_of_each_is_killed() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat")) else { return };
    let cluster = LivedIn::start(&mut kafka, 200);
    let boot = cluster.boot();
    let session = Session::new().with("OLD", format!("kafka://{boot}")).with("BACKUP", "b");
    let manual = document("docs/shards.md");
    let [save, restore, ..] = scripts(&manual)[..] else { panic!("the page has two blocks") };
    kafka.run(&["create", boot, "bulk", "1,2,3,1", "retention.ms=-1"]);
    session.run(&format!(
        "for n in 0 1 2 3; do seq -f %0999g 6000 | kcat -P -b {boot} -X batch.size=100000 -t bulk -p $n; done"
    ));
    kill_shard(
        &session,
        "topicfs backup $OLD b --shard 1/4 -o segment.bytes=200K",
        "ls b/data/*/bulk-*/*.log",
    );
    cluster.work();
    session.run(save);
    assert_eq!(listed(&session, "complete"), [true]);
    assert_eq!(listed(&session, "transactions")[0]["verdict"], "consistent");
    kafka.run(&["close-bank"]);
    let bulk = consume(&mut kafka, boot, "bulk");
    let transfers = kafka.run(&["consume", boot, "transfers", "at-7"]);
    cluster.stop(&mut kafka);

    let broker = Broker::with(&mut kafka, PROPERTIES);
    broker.start(&mut kafka);
    let session = session.with("NEW", format!("kafka://{}", broker.boot)).with("RUN", "b/run-1");
    session.says(2, "topicfs restore b $NEW --shard 0/4", "as in the SOURCE b/run-1");
    // The largest topic goes to the first shard. Its state is lost, as on another machine.
    kill_shard(
        &session,
        "topicfs restore $RUN $NEW --shard 0/4 --execute --resume",
        "topicfs head -n 1 $NEW bulk | grep -q .",
    );
    let steps = session.run(&format!("rm -r state\n{restore}"));
    assert!(
        steps.matches("until all 4 shards have exited").count() == 4 && !steps.contains("Start the app"),
        "{steps}"
    );
    assert!(consume(&mut kafka, &broker.boot, "bulk") == bulk);
    // The applications have gone on after the run.
    let [old, new] = [transfers, kafka.run(&["consume", &broker.boot, "transfers", "at-7"])]
        .map(|partitions| serde_json::from_value::<Vec<Vec<Value>>>(partitions).unwrap());
    assert!(!new.concat().is_empty() && old.iter().zip(&new).all(|(old, new)| old.starts_with(new)));

    session.run("add _schemas 1 1; add y 1 1; topicfs backup d c");
    session.says(2, "topicfs restore c/run-1 $NEW --shard 1/2", "Restore the topic _schemas alone");
    session.run("topicfs restore c/run-1 $NEW _schemas --execute; for n in 0 1; do topicfs restore c/run-1 $NEW --shard $n/2 --execute; done");
    assert_eq!(consume(&mut kafka, &broker.boot, "y").concat().len(), 1);
    broker.stop(&mut kafka);
}

#[test]
#[ignore = "needs a JVM"]
fn twenty_runs_in_a_row_are_complete_and_the_drill_passes() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat") && has("faketime")) else { return };
    let cluster = LivedIn::start(&mut kafka, 200);
    let boot = cluster.boot();
    let session = Session::new().with("OLD", format!("kafka://{boot}")).with("BACKUP", "b");
    let manual = document("docs/backup.md");
    let blocks = scripts(&manual);
    take_runs(&mut kafka, &cluster, &session, blocks[1]);
    check_verify(&mut kafka, &cluster, &session);
    kafka.run(&["close-bank"]);
    check_purge_during_run(&mut kafka, &cluster, &session);
    check_handover(&mut kafka, &cluster, &session);
    check_restored(&mut kafka, boot, &session);
    session.run(blocks.iter().find(|block| block.contains("--prune")).unwrap());
    assert_eq!(listed(&session, "run"), [18, 19, 20, 21]);
    let expected = save_for_drill(&mut kafka, boot, &session, blocks[1]);

    // Records that Streams has not processed are a loss.
    kafka.run(&["produce", boot, REPARTITION_TOPIC, "5"]);
    kafka.run(&["delete-records", boot, REPARTITION_TOPIC, "-1"]);
    session.says(1, "topicfs backup $OLD b", "no commit shows that Kafka Streams had processed them");
    cluster.stop(&mut kafka);
    check_drill(&mut kafka, session, blocks[2], &expected);
}
