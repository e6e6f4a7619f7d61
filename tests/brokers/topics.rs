//! Appends to whole topics of real brokers. Java's producer and kcat say where keys belong, and Java's consumer reads the result.

use std::collections::BTreeSet;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::Value;

use crate::common::kafka::{Broker, Brokers, Kafka};
use crate::common::mounted::{Mounted, has};
use crate::common::script::bash;

/// Returns the committed records of each partition: key, value, timestamp and headers.
pub fn consume(kafka: &mut Kafka, boot: &str, topic: &str) -> Vec<Vec<Value>> {
    serde_json::from_value(kafka.run(&["consume", boot, topic])).unwrap()
}

fn text(field: &Value) -> String {
    String::from_utf8(BASE64.decode(field.as_str().unwrap()).unwrap()).unwrap()
}

pub fn values(partitions: &[Vec<Value>]) -> Vec<Vec<String>> {
    partitions.iter().map(|records| records.iter().map(|record| text(&record[1])).collect()).collect()
}

/// Runs a script that must succeed, and returns its messages.
#[track_caller]
pub(super) fn succeed(directory: &Path, script: &str) -> String {
    let (code, output, said) = bash(directory, &format!("set -e -o pipefail; {script}"));
    assert_eq!(code, 0, "{script}: {output}{said}");
    said
}

#[test]
#[ignore = "needs a JVM"]
fn random_keys_land_where_java_and_kcat_put_them() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat") && has("jq")) else { return };
    let broker = Broker::with(&mut kafka, "log.retention.ms=-1\n");
    broker.start(&mut kafka);
    let (boot, scratch) = (&broker.boot, tempfile::tempdir().unwrap());
    let run = |script: &str| succeed(scratch.path(), &format!("c=kafka://{boot}; {script}"));
    run(
        "for t in java ours mounted; do topicfs append --create --partitions 12 --replicas 1 $c $t < /dev/null; done",
    );
    kafka.run(&["scatter", boot, "java", "10000", "1", "lz4", "false"]);
    run(
        "topicfs cat $c 'java/*/log.jsonl' | jq -c 'del(.partition)' > lines; topicfs append $c ours/append.jsonl < lines",
    );
    let expected = consume(&mut kafka, boot, "java");
    assert_eq!((expected.len(), expected.concat().len()), (12, 10_000));
    assert!(consume(&mut kafka, boot, "ours") == expected);
    if let Some(mount) = Mounted::with(format!("kafka://{boot}"), "append") {
        run(&format!("cat lines > {}", mount.path("mounted/append.jsonl").display()));
        assert!(consume(&mut kafka, boot, "mounted") == expected);
    }

    // Java's records show its rule, so the next one is taken.
    run("echo v | topicfs append --key köln --header a=b=c -H a= $c java");
    let last = consume(&mut kafka, boot, "java")[5].pop().unwrap();
    assert_eq!(
        (text(&last[0]), &last[3]),
        ("köln".to_owned(), &serde_json::json!([["a", "Yj1j"], ["a", ""]]))
    );

    let keys = r#"awk 'BEGIN { srand(1); for (i = 0; i < 10000; i++) printf "%s%x\t%d\n", substr("äöü€", 1, i % 4 * 2), rand() * 16 ^ (i % 7 + 1), i }'"#;
    run(&format!("{keys} > keys.tsv"));
    for (name, theirs) in [("crc32", "consistent_random"), ("fnv1a", "fnv1a_random")] {
        run(&format!(
            "topicfs append --create --partitions 7 $c kcat-{name} < /dev/null
             kcat -P -b {boot} -t kcat-{name} -K '\t' -X partitioner={theirs} -X enable.idempotence=true < keys.tsv
             topicfs append --create --partitions 7 -o partitioner={name} $c {name}/append.tsv < keys.tsv"
        ));
        let [kcats, ours] =
            [&format!("kcat-{name}"), name].map(|topic| values(&consume(&mut kafka, boot, topic)));
        assert!(kcats == ours && ours.concat().len() == 10_000, "{name}");
        let said = run(&format!("! topicfs append $c kcat-{name}/append.tsv < keys.tsv"));
        assert!(
            said.contains(&format!("-o partitioner={name} does the same"))
                && said.contains("Nothing was appended"),
            "{said}"
        );
    }

    let said = run(
        r#"echo '{"value":"v","timestamp":1700000000000}' | topicfs append --create --partitions 1 -o retention.ms=1d $c short/append.jsonl"#,
    );
    assert!(said.contains("older than retention.ms=86400000"), "{said}");
    assert_eq!(kafka.run(&["configs", boot, "short"])["retention.ms"][0], "86400000");
    broker.stop(&mut kafka);
}

/// Parses `1,4-6`.
fn numbers(list: &str) -> BTreeSet<usize> {
    let range = |part: &str| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        first.parse().unwrap()..=last.parse().unwrap()
    };
    list.split(',').flat_map(range).collect()
}

#[test]
#[ignore = "needs a JVM"]
fn keys_keep_their_order_through_failures_and_a_message_names_the_missing_lines() {
    let Some(mut kafka) = Kafka::start() else { return };
    let brokers = Brokers::with(&mut kafka, 2, "");
    for node in ["100", "1", "2"] {
        brokers.start(&mut kafka, node);
    }
    let (boot, relay, scratch) =
        (brokers.boot("1"), &brokers.relay("1").address, tempfile::tempdir().unwrap());
    let lines = |count: usize| format!(r#"seq {count} | awk '{{ print "key " $1 % 50 "\t" $1 }}'"#);
    kafka.run(&["create", boot, "ordered", "1:2,1:2,2:1", "max.message.bytes=2000"]);
    kafka.run(&["create", boot, "half", "1,2"]);

    // The limit that the command believes is too high, so it also has to split batches.
    brokers.relay("1").lose_answers(3);
    let script = format!(
        "{} > lines; {{ head -n 20000 lines; until [ -e elected ]; do sleep 0.05; done; tail -n +20001 lines; }} |
         topicfs append -o max.message.bytes=3000 kafka://{relay} ordered/append.tsv",
        lines(40_000)
    );
    std::thread::scope(|scope| {
        scope.spawn(|| succeed(scratch.path(), &script));
        crate::common::mounted::wait_until("records arrive", || {
            kafka.run(&["offsets", boot, "ordered"])["latest"] != 0
        });
        kafka.run(&["elect", boot, "ordered", "2:1"]);
        brokers.relay("2").lose_answers(2);
        std::fs::write(scratch.path().join("elected"), "").unwrap();
    });
    assert_eq!(brokers.relay("2").lose_answers(0), 0);
    let got = values(&consume(&mut kafka, boot, "ordered"));
    let got: Vec<Vec<usize>> =
        got.iter().map(|values| values.iter().map(|value| value.parse().unwrap()).collect()).collect();
    assert!(got.iter().all(|numbers| numbers.is_sorted_by(|one, next| one < next)));
    assert_eq!(got.concat().into_iter().collect::<BTreeSet<_>>(), (1..=40_000).collect());
    assert_eq!(got.concat().len(), 40_000);

    kafka.run(&["stop", "2"]);
    let options = "-o partitioner=murmur2,cluster_timeout=3s";
    let said = succeed(
        scratch.path(),
        &format!(
            "{{ echo; {}; }} > lines; ! topicfs append {options} kafka://{boot} half/append.tsv < lines",
            lines(200)
        ),
    );
    let missing = said
        .split_once("Not stored: ")
        .unwrap_or_else(|| panic!("{said}"))
        .1
        .trim_end()
        .trim_end_matches('.');
    brokers.start(&mut kafka, "2");
    let stored = values(&consume(&mut kafka, boot, "half")).concat();
    // The first line is blank.
    let stored: BTreeSet<usize> = stored.iter().map(|value| value.parse::<usize>().unwrap() + 1).collect();
    assert!(stored.len() > 50, "{said}");
    assert_eq!(numbers(missing), (2..=201).filter(|line| !stored.contains(line)).collect(), "{said}");
    for node in ["1", "2", "100"] {
        kafka.run(&["stop", node]);
    }
}
