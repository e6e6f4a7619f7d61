//! A broker that can't load a partition of `__consumer_offsets` lists its other groups without an error.

use crate::backup::Session;
use crate::backup::restore::guarded_broker;
use crate::common::kafka::Kafka;

/// Runs topicfs, which must end with this status. Returns all that it prints.
#[track_caller]
fn said(session: &Session, status: i32, words: &str) -> String {
    session.run(&format!("status=0; topicfs {words} 2>&1 || status=$?; test $status = {status}"))
}

/// The reader can't check the coordinators, and so gets a warning with each list.
fn check_hidden_names(session: &Session) {
    for user in ["K", "R"] {
        for words in
            [format!("groups ${user}"), format!("ls ${user} groups"), format!("cat ${user} transactions.tsv")]
        {
            let text = said(session, 0, &words);
            assert_eq!(
                text.matches("the list may lack").count(),
                usize::from(user == "R"),
                "{words}: {text}"
            );
        }
    }
}

fn check_new_cluster(session: &Session) {
    assert!(said(session, 1, "groups $K a").contains("there is no group a"));
    assert!(said(session, 2, "groups $R a").contains("the cluster has never had a group, or"));
    for user in ["K", "R"] {
        for words in [format!("cat ${user} groups.tsv"), format!("backup ${user} {user}")] {
            // To the reader, the failure of all coordinators would look the same.
            assert_eq!(said(session, 0, &words).contains("coordinator"), user == "R", "{words}");
        }
    }
}

/// The coordinator of the group `a` has failed.
fn check_failure(session: &Session, user: &str) {
    let source = format!("-o cluster_timeout=3s ${user}");
    std::thread::scope(|scope| {
        for (status, words) in [
            (2, format!("groups {source} a")),
            (2, format!("groups {source} a --create --topic t --to 0")),
            (1, format!("cat {source} groups/a/offsets.tsv")),
            (0, format!("groups {source}")),
            (1, format!("backup {source} first-{user}")),
            (1, format!("backup {source} {user}")),
            (2, format!("restore K {source} t --rename t=u")),
        ] {
            scope.spawn(move || {
                let text = said(session, status, &words);
                assert!(text.contains("has no coordinator"), "{words}: {text}");
            });
        }
    });
    assert_eq!(session.run(&format!("topicfs cat {user} groups/a/offsets.tsv | cut -f 3")), "3\n");
    // This name belongs to a partition that has its coordinator.
    assert!(said(session, 1, &format!("groups ${user} h")).contains("there is no group h"));
}

#[test]
#[ignore = "needs a JVM"]
fn their_groups_are_unknown_and_keep_their_saved_commits() {
    let Some(mut kafka) = Kafka::start() else { return };
    let kafka = &mut kafka;
    let (broker, boot, session) = &guarded_broker(kafka);
    kafka.run(&["create", boot, "t", "1", "retention.ms=-1"]);
    kafka.run(&["produce", boot, "t", "5"]);
    kafka.run(&["acl", boot, "ALLOW", "READ", "TOPIC", "t"]);
    check_hidden_names(session);
    kafka.run(&["acl", boot, "ALLOW", "READ", "GROUP", "*"]);
    check_new_cluster(session);
    assert!(!broker.data().join("__consumer_offsets-0").exists());

    session.run("topicfs groups $R a --create --topic t --to 3 --execute");
    let segment =
        session.run(&format!("find {:?}/__consumer_offsets-* -name '*.log' -size +0", broker.data()));
    session.run(
        "topicfs groups $K b --create --topic t --to 4 --execute; topicfs backup $K K; topicfs backup $R R",
    );
    broker.stop(kafka);
    // The first record begins behind the header of its batch.
    session.run(&format!("dd if=/dev/zero of={:?} bs=1 seek=61 count=8 conv=notrunc", segment.trim()));
    broker.start(kafka);
    session.run("topicfs cat $K t; topicfs groups $K b");
    std::thread::scope(|scope| {
        scope.spawn(|| check_failure(session, "K"));
        check_failure(session, "R");
    });
    broker.stop(kafka);
}
