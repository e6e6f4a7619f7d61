//! After an accident, the plan of a restore names an earlier run. Its command is typed as it stands, and kcat reads the result.

use serde_json::Value;

use super::Session;
use super::accidents::EMPTY;
use super::law::session_of;
use super::restore::guarded_broker;
use super::runs::DELETE;
use crate::common::kafka::Kafka;
use crate::common::model::Numbers;
use crate::common::mounted::{has, wait_until};
use crate::common::process::Run;
use crate::common::shown::ShownRecord;
use crate::common::simulated::SimulatedCluster;

pub(super) const CONSUME: &str = "kcat -C -b ${K#kafka://} -e -q -X fetch.wait.max.ms=10 -t";

pub(super) fn advice(session: &Session, words: &str) -> Vec<Value> {
    let (_, output, said) = session.command(&format!("topicfs restore --json {words}")).outcome();
    let printed: Value = serde_json::from_str(&output).expect(&said);
    printed["plan"]["earlier_runs"].as_array().unwrap().clone()
}

/// Types the first command of a plan that has `text`. Afterwards `topic` has the numbers up to `last`.
#[track_caller]
fn follow(session: &Session, words: &str, text: &str, (topic, last): (&str, u32)) {
    let (_, plan, said) = session.command(&format!("topicfs restore {words}")).outcome();
    let first = Vec::from_iter(plan.lines().skip(1).take(3));
    assert!(first.concat().contains(text), "{plan}{said}");
    session.run(&format!("{} --execute; {CONSUME} {topic} | diff - <(seq {last})", first[2]));
}

/// Types the command that restores another run instead, which must have `text`.
#[track_caller]
fn follow_replacement(session: &Session, words: &str, text: &str, (topic, last): (&str, u32)) {
    let all = advice(session, words);
    let other = all.iter().find(|advice| advice["is_rescue"] == false).unwrap_or_else(|| panic!("{all:?}"));
    assert!(other["effect"].as_str().unwrap().contains(text), "{other}");
    session.run(&format!(
        "{} --execute; {CONSUME} {topic} | diff - <(seq {last})",
        other["command"].as_str().unwrap()
    ));
    assert!(
        advice(session, words).iter().all(|advice| advice["is_rescue"] == true),
        "the destination would refuse that run now"
    );
}

fn check_truncation(session: &Session) {
    session.run(&format!("add t/0 1 5; add u 1 2; topicfs backup d 'a b'; {EMPTY}; topicfs backup d 'a b'"));
    follow_replacement(
        session,
        "'a b' $K t -o as_of=2099-01-01,cache=off --rename t=new",
        "gains up to 5 records that the source has lost. It has all the records of the newest run",
        ("new", 5),
    );
    assert_eq!(advice(session, "'a b' $K u").len() + advice(session, "'a b/run-1' $K").len(), 0);
    session.run("add t/0 1 3; topicfs backup d 'a b'");
    session.says(0, "topicfs restore 'a b' $K", "It lacks up to 3 newer records");
    let steps = session.run("topicfs restore 'a b' $K --execute | grep '^[0-9]\\.'");
    assert!(
        steps.starts_with("1. Decide whether you need the records up to run 1")
            && !steps.contains("Start the app"),
        "{steps}"
    );
    session.run("topicfs backup d 'a b' --keep 0s --grace 0s");
    follow(session, "'a b' $K", "t/0 was truncated", ("t-run-1", 5));
}

/// A topic that is merely gone is named, and gets a rescue only on request.
fn check_gone_topic(session: &Session) {
    session.run(&format!("add t 1 3; add stays 1 1; topicfs backup d b; add t 4 6; expire 3; topicfs backup d b; {DELETE}; topicfs backup d b"));
    assert_eq!(advice(session, "b $K").len(), 0);
    session.says(0, "topicfs restore b $K", "only earlier runs have t.");
    session.says(0, "topicfs restore b $K --execute", "Start the applications");
    follow(session, "b $K t", "t was deleted or hidden after run 2", ("t-run-2", 6));
}

/// The command names no topic, and still restores only the affected ones.
fn check_many_topics(session: &Session) {
    session.run(
        "for n in {1..24}; do add m$n 1 $n; done; add other 1 1; topicfs backup d b
        rm -r d/m*[02468]-0 d/*-checkpoint; add m2 7 7; topicfs backup d b",
    );
    for (words, count) in [("'m*' other --exclude m24", 11), ("", 12)] {
        let first = &advice(session, &format!("b $K {words}"))[0];
        let command = first["command"].as_str().unwrap();
        assert!(command.len() < 220, "{command}");
        let planned = session.run(&format!("{command} --json | jq '[.plan.topics[].source_topic] | sort'"));
        assert_eq!(serde_json::from_str::<Value>(&planned).unwrap(), first["topics"]);
        assert_eq!(first["topics"].as_array().unwrap().len(), count);
    }
    follow(session, "b $K", "m2 was created again after run 1", ("m24-run-1", 24));
    session.run("topicfs diff --ignore-offsets --rename '*=*-run-1' b/run-1 $K 'm*[02468]'");
    session.says(2, "topicfs restore b $K --affected", "no selected topic has lost records after run 2");
}

/// The advice states the size of the history, and its way to a period works. So does the printed comparison.
fn check_period(session: &Session) {
    session.run(
        "add p 1 3; topicfs backup d b; sleep 1; date +@%s > time; add p 4 6; topicfs backup d b
        rm -r d/p-0 d/*-checkpoint; add p 9 9; topicfs backup d b",
    );
    let first = &advice(session, "b $K")[0];
    assert_eq!(first["bytes"].to_string(), session.run("cat b/data/*[12]/p-0/* | wc -c").trim());
    let command = first["command"].as_str().unwrap();
    let later = command.replace("p-run-2", "later");
    // The time of the second attempt is later, as with `last-7d`. It must skip nothing.
    session.run(&format!(
        "{later} --from $(cat time) --execute
        {later} --from 2099-01-01 --execute --resume; {CONSUME} later | diff - <(seq 4 6)"
    ));
    session.says(2, &format!("{later} --from 2020-01-01 --execute --resume"), "refused");
    let steps = session.run(&format!("{command} --execute"));
    let diff = steps.lines().find_map(|line| line.split_once("anybody writes: ")).expect(&steps).1;
    session.says(0, diff, "p/0: equal, 6 records");
    session.says(0, "topicfs diff $K ${K/127.0.0.1/localhost} later", "the same copy of later/0");
    assert!(!session.run("topicfs diff $K $K/broker-1 later 2>&1").contains("the same copy"));
}

/// The commands keep a name, since it has its own options.
fn check_named_source(session: &Session) {
    session.run(r#"mkdir topicfs; echo "sources: {named: {source: $PWD/a b}}" > topicfs/config.yaml"#);
    let command = advice(session, "@named $K t")[0]["command"].as_str().unwrap().replace("t-run-1", "named");
    assert!(command.contains("@named/history-to-1"), "{command}");
    session.run(&format!("{command} --execute; {CONSUME} named | diff - <(seq 5)"));
    session.run("add w 1 2; topicfs backup d 'a b'");
    let steps = session.run("topicfs restore @named $K w --execute");
    let diff = steps.lines().find_map(|line| line.split_once("anybody writes: ")).expect(&steps).1;
    session.run(&format!("add w 3 3; topicfs backup d 'a b'; {diff}"));
}

/// Returns a cluster with this `retention.ms` and `retention.bytes`, if the user may read them. `$K` is the real broker.
fn simulated(boot: &str, retention: Option<[i64; 2]>) -> (SimulatedCluster, Session) {
    let cluster = SimulatedCluster::start(1, 0);
    let configs =
        ["retention.ms", "retention.bytes"].into_iter().zip(retention.iter().flatten().map(i64::to_string));
    cluster.with(|state| state.configs = configs.collect());
    let session = session_of(&cluster).with("K", format!("kafka://{boot}"));
    (cluster, session)
}

/// All records are deleted, and then the empty log loses its disk. New records get the old offsets.
fn check_two_accidents(boot: &str) {
    for (retention, topic) in [(Some([-1, -1]), "known"), (None, "unknown")] {
        let (cluster, session) = simulated(boot, retention);
        cluster.fill(0, 0..9, 0);
        session.run("topicfs backup $S b");
        cluster.with(|state| state.logs[0].delete_before(9));
        session.run("topicfs backup $S b");
        cluster.with(|state| state.logs[0].lose_disk());
        cluster.fill(0, 0..3, 0);
        for flag in ["", "--anew"] {
            session.run(&format!("topicfs backup $S b {flag}"));
            let first = &advice(&session, "b $K")[0];
            assert!(first["run"] == 2 && first["kind"] == "truncation", "{first}");
        }
        let all = advice(&session, "b $K");
        assert_eq!(all.len(), 1, "one rescue has the records of both accidents: {all:?}");
        let command = all[0]["command"].as_str().unwrap().replace("t-run-2", topic);
        assert_eq!(session.run(&format!("{command} --execute >&2; {CONSUME} {topic}")).lines().count(), 9);
    }
}

/// Run 2 is the last one before a deletion. Run 1 is the last complete one, and so outlives it.
fn check_unusable_last_run(boot: &str) {
    let (cluster, session) = simulated(boot, Some([-1, -1]));
    let incomplete = "topicfs backup $S b t typo || test $? = 1";
    cluster.fill(0, 0..9, 0);
    session.run(&format!("topicfs backup $S b; {incomplete}"));
    cluster.with(|state| state.logs[0].delete_before(5));
    session.run(&format!(
        "{incomplete}; {incomplete}; cp -r b c; rm c/runs/*2.json c/data/*2/manifest*
        topicfs backup --prune --execute --keep 0s --grace 0s b"
    ));
    session.says(0, "topicfs backup --list b", "b/run-1 may have some");
    for backup in ["b", "c"] {
        let first = &advice(&session, &format!("{backup} $K"))[0];
        assert!(first["run"] == 1 && first["kind"] == "deletion", "{first}");
    }
}

/// A deletion close to a limit of retention is no loss, but the plan mentions it.
fn check_margins(boot: &str) {
    let time = jiff::Timestamp::now().as_millisecond() - 60_000;
    for (retention, kind) in [
        ([50_000, -1], None),
        ([350_000, -1], Some("older_records")),
        ([-1, 10_000], None),
        ([-1, 11_000], Some("older_records")),
        ([-1, 12_000], Some("deletion")),
    ] {
        let (cluster, session) = simulated(boot, Some(retention));
        for offset in 0..2 {
            let record = ShownRecord::new(offset, time, Numbers::new(1).bytes(10_000));
            cluster.with(|state| state.logs[0].append(vec![record]));
        }
        session.run("topicfs backup $S b");
        cluster.with(|state| state.logs[0].delete_before(1));
        session.run("topicfs backup $S b");
        assert_eq!(
            advice(&session, "b $K").first().and_then(|first| first["kind"].as_str()),
            kind,
            "{retention:?}"
        );
    }
}

/// `full` is taken with all rights, and `read` with READ alone.
fn check_deletion(kafka: &mut Kafka, boot: &str, session: &Session) {
    const TAKE: &str = "topicfs backup $K full cut aged; topicfs backup $R read cut aged";
    kafka.run(&["acl", boot, "ALLOW", "READ", "TOPIC", "*"]);
    kafka.run(&["create", boot, "cut", "1"]);
    kafka.run(&["create", boot, "aged", "1", "retention.bytes=1", "segment.ms=1"]);
    session.run(&format!(
        "for t in cut aged; do seq 9 | topicfs append $K $t; done; {TAKE}; echo 10 | topicfs append $K aged"
    ));
    wait_until("retention has deleted a segment", || {
        session.run("topicfs cat $K aged/0/offsets/earliest") == "9\n"
    });
    kafka.run(&["delete-records", boot, "cut", "9"]);
    session.run(&format!("{TAKE}; {TAKE}"));
    assert_eq!(advice(session, "full $K aged").len(), 0);
    follow(session, "full $K", "If the deletion was not intended", ("cut-run-1", 9));
    assert_eq!(session.run("topicfs backup --list --json read | jq '.source_losses[]'"), "");
    follow(session, "read $K cut", "the runs up to run 1 may have older records of cut", ("cut-run-3", 9));
}

fn check_flawed_runs(kafka: &mut Kafka, boot: &str, session: &Session) {
    session.run("topicfs backup d flawed u; add u 3 4; topicfs backup d flawed u typo || test $? = 1");
    assert_eq!(advice(session, "flawed $K --rename u=whole").len(), 0, "the earlier run gains nothing");
    session.run(
        "topicfs backup --anew d flawed u; rm flawed/data/*3/u-0/*; topicfs backup d flawed w || test $? = 1",
    );
    follow_replacement(
        session,
        "flawed $K u --rename u=whole",
        "gains up to 2 records that run 4 lacks",
        ("whole", 2),
    );
    kafka.run(&["create", boot, "bank", "1"]);
    kafka.run(&["transact", boot, "bank", "1"]);
    session.says(0, "topicfs backup --json $K bank bank", r#""verdict":"consistent""#);
    assert_eq!(advice(session, "bank $K -o nocut").len(), 0);
    kafka.run(&["acl", boot, "DENY", "READ", "TOPIC", "__transaction_state"]);
    wait_until("a run has no cut", || {
        session.run("topicfs backup --json $R bank bank").contains(r#""verdict":"unknown""#)
    });
    let first = &advice(session, "bank $K --rename bank=bank-2")[0];
    assert_eq!(first["kind"], "no_verdict");
    session.says(0, first["command"].as_str().unwrap(), "transactions: consistent");
}

#[test]
#[ignore = "needs a JVM"]
fn the_first_advice_brings_the_records_back() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat")) else { return };
    let (broker, boot, session) = guarded_broker(&mut kafka);
    let home = session.path("").display().to_string();
    let session = session.with("XDG_CONFIG_HOME", home);
    check_truncation(&session);
    check_named_source(&session);
    for check in [check_gone_topic, check_many_topics, check_period] {
        check(&Session::new().with("K", format!("kafka://{boot}")));
    }
    check_two_accidents(&boot);
    check_unusable_last_run(&boot);
    check_margins(&boot);
    check_deletion(&mut kafka, &boot, &session);
    check_flawed_runs(&mut kafka, &boot, &session);
    broker.stop(&mut kafka);
}
