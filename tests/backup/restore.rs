//! Restores into a real broker. Java's clients say what has arrived.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};

use super::Session;
use crate::brokers::topics::consume;
use crate::common::batches::plain_batch;
use crate::common::fixtures::{self, ExpectedRecord};
use crate::common::kafka::{Broker, Kafka, free_ports};
use crate::common::mounted::wait_until;
use crate::common::process::lossy;
use crate::common::shown::ShownRecord;

pub(super) const PROPERTIES: &str = "offsets.topic.num.partitions=2\noffsets.topic.replication.factor=1\n\
    transaction.state.log.num.partitions=1\ntransaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n\
    group.initial.rebalance.delay.ms=0\nlog.retention.check.interval.ms=200\nlog.initial.task.delay.ms=0\n";

/// Calls each check with a session of its own, in which `$K` is the broker.
fn with_broker(checks: &[fn(&mut Kafka, &str, &Session)]) {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::with(&mut kafka, PROPERTIES);
    broker.start(&mut kafka);
    for check in checks {
        let session = Session::new().with("K", format!("kafka://{}", broker.boot));
        let session = session
            .with("F", fixtures::dir().to_string_lossy())
            .with("DISK", broker.data().to_string_lossy());
        check(&mut kafka, &broker.boot, &session);
    }
    broker.stop(&mut kafka);
}

/// Waits until the broker reports these own values of a topic, and no others.
#[track_caller]
fn assert_configs(kafka: &mut Kafka, boot: &str, topic: &str, expected: &[&str]) {
    wait_until(&format!("{topic} has {expected:?}"), || {
        let all = kafka.run(&["configs", boot, topic]);
        let own = all.as_object().unwrap().iter().filter(|(_, config)| config[1] == "DYNAMIC_TOPIC_CONFIG");
        let own: Vec<_> =
            own.map(|(name, config)| format!("{name}={}", config[0].as_str().unwrap())).collect();
        own.len() == expected.len() && own.iter().all(|config| expected.contains(&config.as_str()))
    });
}

fn as_consumed(record: &ExpectedRecord) -> Value {
    let text = |bytes: &Option<Vec<u8>>| bytes.as_ref().map(|bytes| BASE64.encode(bytes));
    let headers: Vec<_> =
        record.headers.iter().map(|(name, value)| json!([lossy(name), text(value)])).collect();
    json!([text(&record.key), text(&record.value), record.timestamp, headers])
}

#[test]
#[ignore = "needs a JVM"]
fn a_broker_takes_all_records_that_it_would_refuse_or_change_as_they_are() {
    with_broker(&[
        all_kinds_of_batches,
        compressed_batches_keep_their_size,
        records_against_the_configuration,
        a_damaged_backup,
    ]);
}

#[test]
#[ignore = "needs a JVM"]
fn a_restore_refuses_to_do_harm_and_gives_each_group_its_next_record() {
    with_broker(&[
        groups_at_all_offsets,
        retention_and_a_point_in_time,
        resuming,
        resuming_the_first_version,
        resuming_an_emptied_topic,
        the_printed_comparison_works,
        general_caveats_need_verbose,
        uncompacted_state_is_named,
    ]);
}

fn all_kinds_of_batches(kafka: &mut Kafka, boot: &str, session: &Session) {
    for name in
        ["codecs", "shapes", "times", "compacted", "deleted-records", "magic", "idempotent", "txn", "groups"]
    {
        session.run(&format!(
            "topicfs backup $F/kafka-4.4.0/{name}/data {name}; topicfs restore --execute {name} $K"
        ));
        let partitions = fixtures::case("4.4.0", name).partitions();
        for of_topic in
            partitions.chunk_by(|a, b| a.topic == b.topic).filter(|all| !all[0].topic.starts_with("__"))
        {
            let consumed = consume(kafka, boot, &of_topic[0].topic);
            for partition in of_topic {
                let expected: Vec<_> = partition.committed().iter().map(as_consumed).collect();
                let got = &consumed[partition.number as usize];
                // Kafka's consumer has stopped at a transaction that will never end.
                assert!(*got == expected || name == "txn" && got.starts_with(&expected), "{partition:?}");
            }
            session.run(&format!("topicfs diff --ignore-offsets {name} $K {}", of_topic[0].topic));
        }
    }
    session.run("grep -rq 'meta for orders-1' $DISK/__consumer_offsets-*");
}

/// Another compressor, or merged batches, would give other sizes.
fn compressed_batches_keep_their_size(kafka: &mut Kafka, boot: &str, session: &Session) {
    for codec in ["gzip", "snappy", "lz4", "zstd"] {
        let topic = format!("packed-{codec}");
        kafka.run(&["create", boot, &topic, "1"]);
        session.run(&format!(
            "for n in 1 2 3; do seq -s, $n 9999; done | kcat -P -b {boot} -t {topic} -z {codec} -X batch.num.messages=1
            topicfs backup $K b {topic}; topicfs restore --execute b $K {topic} --rename {topic}={topic}-2
            test $(cat $DISK/{topic}-0/*.log | wc -c) = $(cat $DISK/{topic}-2-0/*.log | wc -c)"
        ));
    }
}

/// The topic has become stricter since it took its records.
fn records_against_the_configuration(kafka: &mut Kafka, boot: &str, session: &Session) {
    let lax =
        ["max.message.bytes=9000000", "message.timestamp.after.max.ms=9000000000000", "retention.ms=-1"];
    kafka.run(&[&["create", boot, "strict", "1,1"], &lax[..]].concat());
    session.run(
        r#"printf '{"timestamp":%s,"value":"%0*d"}\n' 1 1 0 4000000000000 1 0 1700000000000 3000000 0 > lines
        topicfs append $K strict/0/append.jsonl < lines"#,
    );
    let strict = [
        "max.message.bytes=1000",
        "message.timestamp.after.max.ms=1",
        "message.timestamp.before.max.ms=1",
        "message.timestamp.type=LogAppendTime",
        "cleanup.policy=compact",
        "min.cleanable.dirty.ratio=1.0",
        "retention.ms=1000",
    ];
    kafka.run(&[&["configure", boot, "strict"], &strict[..]].concat());
    assert_configs(kafka, boot, "strict", &strict);
    session.run("topicfs backup $K b strict; topicfs copy --create $K strict c");
    for (source, name) in [("b", "of-backup"), ("c", "of-copy"), ("$K", "of-cluster"), ("$DISK", "of-disk")] {
        session.run(&format!("topicfs restore --execute {source} $K strict --rename strict={name}"));
        assert!(consume(kafka, boot, name) == consume(kafka, boot, "strict"), "{name}");
        assert_configs(kafka, boot, name, &strict);
    }
    kafka.run(&["create", boot, "plain", "1,1", "retention.ms=-1"]);
    session.says(2, "topicfs copy c strict $K plain --to 2", "offset 1");
    session.says(
        2,
        "topicfs copy c strict $K plain --append --from 2",
        "offset 2 of strict/0: it needs 3000074 bytes, which is more than max.message.bytes = 1048588",
    );
}

fn a_damaged_backup(kafka: &mut Kafka, boot: &str, session: &Session) {
    session.run("for n in 1 2 3; do add holed $n $n; topicfs backup d b; done; rm b/data/*2/holed-0/*");
    for flag in ["", "--execute", "--resume", "--resume --execute"] {
        session.says(1, &format!("topicfs restore b $K {flag}"), "not restored: ");
    }
    let steps = session.run("topicfs restore b $K --resume --execute || test $? = 1");
    assert!(steps.contains("The restore is incomplete") && !steps.contains("Start the"), "{steps}");
    assert_eq!(consume(kafka, boot, "holed")[0].len(), 2);
}

/// The groups stand before the log's start, at markers, in an aborted transaction and at the end.
fn groups_at_all_offsets(kafka: &mut Kafka, boot: &str, session: &Session) {
    const GROUPS: usize = 20;
    kafka.run(&["create", boot, "old", "1,1,1", "retention.ms=-1"]);
    kafka.run(&["scatter", boot, "old", "36", "1", "lz4", "true"]);
    kafka.run(&["spread-groups", boot, "old", &GROUPS.to_string()]);
    kafka.run(&["delete-records", boot, "old", "2"]);
    kafka.run(&["join", boot, "busy", "classic", "old", "1"]);
    session.run("topicfs backup $K b old");
    session.says(2, "topicfs restore --execute b $K", "old has records");
    let restore = "topicfs restore b $K --rename old=new --offsets-file map.csv";
    session.says(2, &format!("{restore} --execute"), "the group busy has 1 member");
    kafka.run(&["leave"]);
    session.says(
        0,
        &format!("{restore} --verbose; test ! -e $DISK/new-0 -a ! -e map.csv"),
        "the group at-7 gets 3 offsets",
    );
    session.run(&format!("{restore} --execute"));
    for group in (0..GROUPS).map(|number| format!("at-{number}")) {
        let [old, new] = ["old", "new"].map(|topic| kafka.run(&["consume", boot, topic, &group]));
        assert_eq!(old, new, "{group}");
    }
    session.run(
        r"offsets() { kcat -C -e -q -b ${K#kafka://} -t $1 -X fetch.wait.max.ms=10 -f '%p %o\n' | sort -s -k1,1; }
        awk -F, 'NR > 1 { for (n = 0; n < $5; n++) print $2, $3 + n, $2, $4 + n }' map.csv | sort -s -k1,1 > pairs
        test -s pairs; paste -d' ' <(offsets old) <(offsets new) | diff - pairs",
    );
    session.run("topicfs groups $K fresh --create --topic new --to earliest --execute");
    session.says(0, "topicfs groups $K fresh", "new");
}

fn retention_and_a_point_in_time(kafka: &mut Kafka, boot: &str, session: &Session) {
    session.run(
        r#"mkdir d; printf '{"timestamp":17000000%s000,"value":"%s"}\n' 10 1 11 2 99 3 12 4 13 5 98 6 > lines
        topicfs append --create d aged/0/append.jsonl < lines; topicfs backup d b"#,
    );
    kafka.run(&["create", boot, "aged", "1"]);
    session.says(
        2,
        "topicfs restore --execute b $K",
        "retention.ms=604800000 would delete 6 of 6 records at once; -o aged:retention.ms=-1",
    );
    assert_configs(kafka, boot, "aged", &[]);
    // The records of an earlier attempt count too, and so do those without a timestamp among them.
    session.run("mkdir -p e/late-0");
    let batches = (0..7).flat_map(|offset| {
        plain_batch([ShownRecord::new(offset, if offset % 3 == 0 { -1 } else { 9 }, "v")])
    });
    std::fs::write(session.path("e/late-0/00000000000000000000.log"), Vec::from_iter(batches)).unwrap();
    session.run(
        "topicfs restore e $K --execute --json > report
        jq -se '[.[0].plan.topics[].offsets, .[1].result.records] == [7, 7]' report",
    );
    let changes = session.run(
        r"mkdir f; seq 5 | topicfs append --create f purged/0; printf '0\n1\npurged 0 3\n' > f/log-start-offset-checkpoint
        for flag in '' --keep-offsets; do topicfs restore --json $flag f $K | jq '.plan.topics[].offsets_change'; done",
    );
    assert_eq!(changes, "true\nfalse\n");
    session.says(2, "topicfs restore e $K --resume -o retention.ms=1000", "would delete 7 of 7 records");
    let restore = "topicfs restore --execute b $K -o retention.ms=-1";
    session.says(2, &format!("{restore},retention.bytes=10"), "retention.bytes=10 would delete");
    session.says(
        0,
        &format!("{restore} --to @1700000050; holds 1 2 $K aged"),
        "--to leaves out 2 older records",
    );
    assert_configs(kafka, boot, "aged", &["retention.ms=-1"]);
    session.run(&format!("{restore} --resume; holds 1 6 $K aged"));
}

/// That release has lifted all limits during each load, and its state has no `sequel`.
fn resuming_the_first_version(kafka: &mut Kafka, boot: &str, session: &Session) {
    let lifted = [
        "cleanup.policy=delete",
        "retention.ms=-1",
        "retention.bytes=-1",
        "message.timestamp.type=CreateTime",
        "max.message.bytes=1073741824",
    ];
    session.run(
        "add early 1 5; topicfs backup d b; topicfs restore --execute b $K -o retention.ms=99000000
        jq 'del(.restore.sequel)' state/topicfs/copies/*.json > old; cp old state/topicfs/copies/*.json",
    );
    kafka.run(&[&["configure", boot, "early"], &lifted[..]].concat());
    assert_configs(kafka, boot, "early", &lifted);
    session.says(0, "topicfs restore --resume b $K", "may delete the records that it has already");
    session.run(
        "add early 6 9; topicfs backup d b; topicfs restore --execute --resume b $K; holds 1 9 $K early",
    );
    assert_configs(kafka, boot, "early", &["retention.ms=99000000"]);
}

fn resuming_an_emptied_topic(kafka: &mut Kafka, boot: &str, session: &Session) {
    let restore = "topicfs restore --execute d $K";
    session.run(&format!("add emptied 1 5; {restore}"));
    kafka.run(&["delete-records", boot, "emptied", "5"]);
    session.says(0, &format!("{restore} --resume"), "Only a restore without --resume");
    session.says(0, &format!("{restore}; holds 1 5 $K emptied"), "restored 5 records");
    kafka.run(&["delete-records", boot, "emptied", "10"]);
    session.says(0, &format!("rm -r state; {restore} --resume; holds 1 5 $K emptied"), "restored 5 records");
}

/// Both sides have other topics, and the backup gets a newer run before the command is pasted.
fn the_printed_comparison_works(_: &mut Kafka, _: &str, session: &Session) {
    let save = r#"for t in p1 q1 q2 r1 r2 s1; do add $t 1 3; done; topicfs backup d "it's b""#;
    session.run(&format!("{save}; touch q-file; echo client.id=me > 'my client'"));
    for (words, topics) in [
        ("p1 -o as_of=@4000000000,retention.ms=-1 --command-config 'my client'", 1),
        ("'q*' -X 'client.id=${env:K}' -o 'nocut,client_property=client.rack=x://a\\,hunter2@b'", 2),
        ("'r*' --exclude r2", 1),
        ("--exclude 'p*' --exclude 'q*' --exclude r1", 2),
    ] {
        let said = session.run(&format!(r#"topicfs restore --execute "it's b" $K {words} 2>&1; {save}"#));
        assert!(!said.contains("hunter2"), "{said}");
        let (_, command) = said.lines().find_map(|line| line.split_once("anybody writes: ")).unwrap();
        assert_eq!(session.run(command).matches(": equal").count(), topics, "{command}");
    }
}

fn general_caveats_need_verbose(_: &mut Kafka, _: &str, session: &Session) {
    session.run("add brief 1 3; add terse 1 3; topicfs backup d b");
    session.says(0, "topicfs restore b $K", "doesn't know the configuration of brief, terse;");
    for (flags, has_flink) in
        [("", true), ("--rename terse=terse-2", false), ("--rename terse=terse-2 --keep-offsets", true)]
    {
        let said = session.run(&format!("topicfs restore b $K --verbose --rename brief=brief-2 {flags}"));
        assert_eq!(said.contains("Flink"), has_flink, "{said}");
    }
    for (flags, has_flink, has_quota) in [
        ("", false, false),
        ("--verbose", true, true),
        ("--json", true, true),
        ("--keep-offsets", true, false),
        ("--execute", false, false),
        ("--execute --resume --json | tail -1", true, false),
    ] {
        let said = session.run(&format!("topicfs restore b $K {flags}"));
        assert_eq!([said.contains("Flink"), said.contains("quota")], [has_flink, has_quota], "{said}");
        assert!(has_flink || said.matches("--verbose").count() == 1, "{said}");
        assert!(!said.contains("Debezium"), "{said}");
    }
    session.says(0, "add connect-offsets 1 1; topicfs restore d $K 'connect*'", "snapshot.mode=when_needed");
}

fn uncompacted_state_is_named(kafka: &mut Kafka, boot: &str, session: &Session) {
    session.run(
        r#"add connection-status 1 1; keyed() { printf '%s\tv\n' "$2" | topicfs append --create d $1/0.tsv; }
        keyed my_connect_configs k; keyed positions '["pg",{"server":"a"}]'; keyed states status-task-pg-0
        keyed shapes '{"keytype":"NOOP","magic":0}'"#,
    );
    let said = session.run("topicfs restore d $K 2>&1");
    let options =
        Vec::from_iter(said.lines().filter_map(|line| Some(line.split_once("or restore with ")?.1)));
    assert_eq!(options.len(), 4, "{said}");
    let said = session.run(&format!("topicfs restore --execute d $K {} 2>&1", options.join(" ")));
    assert!(!said.contains("seems to hold"), "{said}");
    for topic in ["my_connect_configs", "positions", "states", "shapes"] {
        assert_configs(kafka, boot, topic, &["cleanup.policy=compact", "retention.ms=-1"]);
    }
}

fn resuming(kafka: &mut Kafka, boot: &str, session: &Session) {
    let restore = "topicfs restore --execute --resume b $K";
    session.run(&format!("add grows 1 5; topicfs backup d b; add grows 6 9; sleep 1; then=$(date +@%s); sleep .1; topicfs backup d b
        {restore} -o as_of=$then; holds 1 5 $K grows; rm -r state; {restore}; holds 1 9 $K grows"));
    kafka.run(&["produce", boot, "grows", "1"]);
    session.says(2, &format!("add grows 10 12; topicfs backup d b; {restore}"), "the record at offset 9");
    assert_eq!(consume(kafka, boot, "grows")[0].len(), 10);
    assert_configs(kafka, boot, "grows", &["retention.ms=-1"]);
}

#[test]
#[ignore = "needs a JVM"]
fn read_is_enough_for_the_records_and_each_missing_right_is_named() {
    let Some(mut kafka) = Kafka::start() else { return };
    let (broker, boot, session) = guarded_broker(&mut kafka);
    for topic in ["open", "secret"] {
        kafka.run(&["create", &boot, topic, "1,1,1", "retention.ms=-1"]);
        kafka.run(&["scatter", &boot, topic, "40", "1", "zstd", "true"]);
    }
    kafka.run(&["spread-groups", &boot, "open", "2"]);
    kafka.run(&["acl", &boot, "ALLOW", "READ", "TOPIC", "open"]);
    session.says(
        0,
        "topicfs backup $R b",
        "the configuration of open is not saved: the user lacks the ACL DESCRIBE_CONFIGS",
    );
    session.says(0, "topicfs backup $R b", "groups for which the user lacks the ACL DESCRIBE");
    session.says(2, "topicfs restore --execute b $R --rename open=back", "needs the ACL");
    session.says(
        0,
        "topicfs restore --execute b $K --rename open=back",
        "when the backup was taken: groups for which",
    );
    assert_eq!(consume(&mut kafka, &boot, "back"), consume(&mut kafka, &boot, "open"));

    session.says(
        0,
        "topicfs backup --json $R b2",
        r#""verdict":"unknown","reason":"__transaction_state is hidden"#,
    );
    kafka.run(&["acl", &boot, "ALLOW", "READ", "TOPIC", "__transaction_state"]);
    session.says(0, "topicfs backup --json $R b2", r#"{"verdict":"consistent"}"#);

    // A user who has lost rights must not remove what an earlier run has saved.
    session.says(
        0,
        "topicfs backup $K b; topicfs backup $R b --keep 0s --grace 0s",
        "secret is deleted, or the user may no longer see it",
    );
    session.run("topicfs diff --ignore-offsets b/run-3 $K secret; topicfs groups b at-1");
    kafka.run(&["acl", &boot, "ALLOW", "DESCRIBE", "TOPIC", "secret"]);
    kafka.run(&["produce", &boot, "secret", "1"]);
    session.says(1, "topicfs backup $R b", "secret-0: TOPIC_AUTHORIZATION_FAILED");
    session.says(2, "topicfs grep -c . b secret/0", "the backup lacks records");
    session.run("topicfs backup $K b; topicfs diff --ignore-offsets b $K; topicfs verify b");
    broker.stop(&mut kafka);
}

/// Starts a broker with an authorizer. In the session, `$K` is its super user, and `$R` a user without rights.
pub fn guarded_broker(kafka: &mut Kafka) -> (Broker, String, Session) {
    let [boot, login, controller] = free_ports().map(|port| format!("127.0.0.1:{port}"));
    let listeners = format!("PLAINTEXT://{boot},SASL_PLAINTEXT://{login}");
    let properties = format!(
        "{PROPERTIES}listeners={listeners},CONTROLLER://{controller}\nadvertised.listeners={listeners}\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT\n\
         controller.quorum.voters=1@{controller}\nsasl.enabled.mechanisms=PLAIN\nsuper.users=User:ANONYMOUS\n\
         listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_reader=hush;\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n"
    );
    let broker = Broker::with(kafka, &properties);
    broker.start(kafka);
    let session = Session::new().with("K", format!("kafka://{boot}")).with("R", "reader.properties");
    session.run(&format!(
        r"printf '%s\n' bootstrap.servers={login} security.protocol=SASL_PLAINTEXT sasl.mechanism=PLAIN sasl.username=reader sasl.password=hush > $R"
    ));
    (broker, boot, session)
}
