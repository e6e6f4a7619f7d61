//! Saves and restores ACLs. Kafka's own tool says which ones a cluster has.

use std::collections::BTreeSet;

use super::Session;
use super::restore::guarded_broker;
use crate::common::kafka::Kafka;
use crate::common::mounted::wait_until;

const ACLS: [&str; 5] = [
    "--allow-principal User:app --operation Read --topic pay --resource-pattern-type prefixed",
    "--deny-principal User:app --deny-host 192.0.2.1 --operation All --topic payments",
    "--allow-principal User:guest --operation Read --topic public --resource-pattern-type prefixed",
    "--allow-principal User:app --operation Write --transactional-id teller",
    "--allow-principal User:app --operation Read --group at-0",
];

fn tool(kafka: &mut Kafka, boot: &str, words: &str) -> String {
    let words = format!("acls-tool --bootstrap-server {boot} {words}");
    kafka.run(&Vec::from_iter(words.split(' ')))["text"].as_str().unwrap().to_owned()
}

/// Waits until the broker has so many ACLs, and returns them.
fn listed(kafka: &mut Kafka, boot: &str, count: usize) -> BTreeSet<String> {
    wait_until(&format!("the broker has {count} ACLs"), || {
        tool(kafka, boot, "--list").matches("principal=").count() == count
    });
    let text = tool(kafka, boot, "--list");
    text.split("Current ACLs").map(|resource| resource.trim().to_owned()).collect()
}

/// The plan names each right that the user lacks.
fn check_rights(kafka: &mut Kafka, boot: &str, session: &Session) {
    let restore = "topicfs restore b $R payments --rename payments=own --acls";
    kafka.run(&["acl", boot, "ALLOW", "DESCRIBE", "CLUSTER", "kafka-cluster"]);
    for [operation, kind, name] in [
        ["ALTER_CONFIGS", "TOPIC", "own"],
        ["CREATE", "TOPIC", "own"],
        ["WRITE", "TOPIC", "own"],
        ["READ", "TOPIC", "own"],
        ["READ", "GROUP", "*"],
        ["ALTER", "CLUSTER", "kafka-cluster"],
    ] {
        let subject = if kind == "TOPIC" { "own: a restore " } else { "" };
        session.says(2, restore, &format!("{subject}needs the ACL {operation}"));
        kafka.run(&["acl", boot, "ALLOW", operation, kind, name]);
    }
    session.says(2, &format!("{restore} --keep-offsets"), "needs the ACL DELETE");
    session.run(&format!("{restore} --execute"));
    let said = session.run("topicfs backup $R c own 2>&1 >/dev/null");
    assert!(!said.contains("topicfs:"), "{said}");
}

#[test]
#[ignore = "needs a JVM"]
fn they_come_back_as_they_were_and_a_new_name_widens_none() {
    let Some(mut kafka) = Kafka::start() else { return };
    let kafka = &mut kafka;
    let (broker, boot, session) = &guarded_broker(kafka);
    kafka.run(&["create", boot, "payments", "1,1,1", "retention.ms=-1"]);
    kafka.run(&["produce", boot, "payments", "5"]);
    kafka.run(&["spread-groups", boot, "payments", "1"]);
    let change_all = |kafka: &mut Kafka, action: &str| {
        ACLS.iter().for_each(|acl| _ = tool(kafka, boot, &format!("{action} {acl}")));
    };
    change_all(kafka, "--add");
    let saved = listed(kafka, boot, ACLS.len());
    session.run(
        "topicfs backup $K b; rm b/data/*/acls.*; topicfs backup $K b --keep 0s --grace 0s; topicfs verify b",
    );
    kafka.run(&["delete-topic", boot, "payments"]);
    change_all(kafka, "--remove --force");
    listed(kafka, boot, 0);

    session.says(
        0,
        "topicfs restore b $K --acls",
        "DENY User:app from 192.0.2.1 to ALL on LITERAL TOPIC payments",
    );
    session.says(0, "topicfs restore b $K", "the source has 5 ACLs that the destination may lack");
    session.says(0, "topicfs restore b $K --execute", "repeat the restore with --resume --acls");
    session.run("topicfs restore b $K --execute --resume --acls");
    assert_eq!(listed(kafka, boot, ACLS.len()), saved);

    change_all(kafka, "--remove --force");
    listed(kafka, boot, 0);
    session.says(
        0,
        "topicfs restore b/run-2 $K --execute --resume --shard 0/1",
        "with --only acls instead of --shard",
    );
    session.run("topicfs restore b/run-2 $K --execute --resume --only acls");
    assert_eq!(listed(kafka, boot, ACLS.len()), saved);

    change_all(kafka, "--remove --force");
    listed(kafka, boot, 0);
    session.run("topicfs restore b $K --execute --acls --rename payments=public-payments");
    listed(kafka, boot, 6);
    let matching = tool(kafka, boot, "--list --topic public-payments --resource-pattern-type match");
    assert!(matching.matches("User:app").count() == 2 && !matching.contains("guest"), "{matching}");

    kafka.run(&["acl", boot, "ALLOW", "READ", "TOPIC", "payments"]);
    session.run("topicfs backup $K b");
    session.says(0, "topicfs backup $R b", "the ACLs are those of an earlier run");
    check_rights(kafka, boot, session);
    broker.stop(kafka);
}
