//! After an accident, the plan of a restore names an earlier run. Its command is typed as it stands, and kcat reads the result.

use serde_json::Value;

use super::Session;
use super::accidents::EMPTY;
use super::restore::guarded_broker;
use crate::common::kafka::Kafka;
use crate::common::mounted::{has, wait_until};
use crate::common::process::Run;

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

fn check_truncation(session: &Session) {
    session.run(&format!("add t/0 1 5; add u 1 2; topicfs backup d 'a b'; {EMPTY}; topicfs backup d 'a b'"));
    follow(
        session,
        "'a b' $K t -o as_of=2099-01-01,cache=off --rename t=new",
        "It lacks no newer record",
        ("new", 5),
    );
    assert_eq!(advice(session, "'a b' $K u").len() + advice(session, "'a b/run-1' $K").len(), 0);
    session.run("add t/0 1 3; topicfs backup d 'a b'");
    session.says(0, "topicfs restore 'a b' $K", "It lacks up to 3 newer records");
    session.says(0, "topicfs restore 'a b' $K --execute | grep '^1\\.'", "run 1");
    session.run("topicfs backup d 'a b' --keep 0s --grace 0s");
    follow(session, "'a b' $K", "t/0 was truncated", ("t-run-1", 5));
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
    follow(session, "read $K cut", "the runs up to run 1 have older records of cut", ("cut-history", 9));
}

fn check_flawed_runs(kafka: &mut Kafka, boot: &str, session: &Session) {
    session.run("topicfs backup d flawed u; add u 3 4; topicfs backup d flawed u typo || test $? = 1");
    follow(
        session,
        "flawed $K --rename u=whole",
        "and complete. It lacks up to 2 newer records",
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
    check_truncation(&session);
    check_deletion(&mut kafka, &boot, &session);
    check_flawed_runs(&mut kafka, &boot, &session);
    broker.stop(&mut kafka);
}
