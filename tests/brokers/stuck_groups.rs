//! From a stuck group to its repair, in a real cluster. Kafka's tool and real consumers say where the group stands.

use std::path::Path;

use crate::common::kafka::{Broker, Kafka};
use crate::common::mounted::has;
use crate::common::script::bash;

const PROPERTIES: &str = "offsets.topic.num.partitions=2\noffsets.topic.replication.factor=1\n\
                          transaction.state.log.num.partitions=1\ntransaction.state.log.replication.factor=1\n\
                          transaction.state.log.min.isr=1\ngroup.initial.rebalance.delay.ms=0\nlog.retention.ms=-1\n\
                          authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
                          allow.everyone.if.no.acl.found=true\n";

/// Returns the output and the messages of a script that must end with this status. `$k` is the cluster.
#[track_caller]
fn run(place: (&Path, &str), code: i32, script: &str) -> (String, String) {
    let (got, output, said) = bash(place.0, &format!("set -o pipefail; k=kafka://{}; {script}", place.1));
    assert_eq!(got, code, "{script}: {output}{said}");
    (output, said)
}

/// Returns the lines `TOPIC,PARTITION,OFFSET` that kafka-consumer-groups exports for a reset.
fn exported(kafka: &mut Kafka, boot: &str, group: &str, how: &[&str]) -> String {
    let words = [
        "groups-tool",
        "--bootstrap-server",
        boot,
        "--group",
        group,
        "--reset-offsets",
        "--all-topics",
        "--dry-run",
        "--export",
    ];
    let text = kafka.run(&[&words, how].concat())["text"].as_str().unwrap().to_owned();
    let mut lines: Vec<_> =
        text.lines().filter(|line| !line.is_empty()).map(|line| format!("{line}\n")).collect();
    lines.sort();
    lines.concat()
}

/// Each partition has six batches of ten records, and the third is damaged in another way. kcat says where a consumer can go on.
fn check_corrupt_batches(kafka: &mut Kafka, place: (&Path, &str), data: &Path) {
    // A value, the length twice, the magic byte, and the base offset.
    let damages = [(200, "X"), (10, r"\1"), (10, r"\0\0"), (16, "X"), (6, "X")];
    kafka.run(&["create", place.1, "rotten", "1,1,1,1,1"]);
    for (partition, (position, bytes)) in damages.iter().enumerate() {
        let script = format!(
            "seq -f %0500g 60 | kcat -P -b {} -t rotten -p {partition} -X batch.num.messages=10 -X linger.ms=60000
            log={data:?}/rotten-{partition}/00000000000000000000.log
            printf '{bytes}' | dd of=$log bs=1 conv=notrunc seek=$(($(topicfs dump $log | grep -Po '^baseOffset: 20 .*position: \\K\\d+') + {position}))",
            place.1
        );
        run(place, 0, &script);
    }
    run(place, 0, "topicfs groups $k halted --create --topic rotten --to 20 --execute");
    let (report, _) = run(place, 1, "topicfs verify -q -o cluster_timeout=5s $k");
    let advice = Vec::from_iter(report.lines().filter_map(|line| Some(line.split_once("SOURCE GROUP ")?.1)));
    assert_eq!(advice.len(), damages.len(), "{report}");
    // Behind a corrupt length or offset, the broker finds a batch only by its own index entry, which has its last offset.
    for (partition, offset) in [30, 39, 39, 30, 39].into_iter().enumerate() {
        let words = advice[partition];
        assert_eq!(words, format!("--topic rotten/{partition} --to {offset}"), "{report}");
        if partition < 4 {
            let (_, said) = run(place, 2, &format!("topicfs groups $k halted --skip rotten/{partition}"));
            assert!(said.contains(words), "{said}");
        }
        let script = format!(
            "topicfs groups $k halted {words} --execute >&2 && timeout 100 kcat -C -b {} -t rotten -p {partition} -e -o stored \
             -X group.id=halted -X check.crcs=true -X fetch.wait.max.ms=10 -f '%o\n' | diff - <(seq {offset} 59)",
            place.1
        );
        run(place, 0, &script);
    }
}

#[test]
#[ignore = "needs a JVM"]
fn consumers_go_on_where_a_reset_has_put_them() {
    if !has("jq") {
        return;
    }
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::with(&mut kafka, PROPERTIES);
    broker.start(&mut kafka);
    let (boot, scratch) = (broker.boot.as_str(), tempfile::tempdir().unwrap());
    let place = (scratch.path(), boot);
    kafka.run(&["create", boot, "orders", "1,1,1"]);
    kafka.run(&["scatter", boot, "orders", "1200", "1", "lz4", "true"]);
    for (group, protocol) in [("classic", "classic"), ("new", "consumer")] {
        kafka.run(&["join", boot, group, protocol, "orders", "10"]);
        assert!(
            run(place, 2, &format!("topicfs groups $k {group} --to latest --execute"))
                .1
                .contains("has 1 member")
        );
    }
    kafka.run(&["leave"]);
    for group in ["classic", "new"] {
        check_resets(&mut kafka, place, group);
    }
    check_positions(&mut kafka, place, &broker.data());
    check_corrupt_batches(&mut kafka, place, &broker.data());

    kafka.run(&["commit-in-transaction", boot, "classic", "orders", "5"]);
    let pending = "topicfs cat $k groups/classic/offsets.jsonl | jq -j '.commit_pending | tostring | .[:1]'";
    assert_eq!(run(place, 0, pending).0, "tff");
    let info = run(place, 0, "topicfs cat -o cache_dir=$PWD/cache $k orders/0/info").0;
    assert!(info.contains("held by transaction     open-classic\n"), "{info}");

    // The first group is listed, since this user may describe the cluster. The second one doesn't exist.
    for group in ["classic", "secret"] {
        kafka.run(&["acl", boot, "DENY", "ALL", "GROUP", group]);
        assert!(
            run(place, 2, &format!("topicfs groups $k {group}"))
                .1
                .contains("not authorized: the user needs the DESCRIBE ACL")
        );
    }
    assert_eq!(run(place, 0, "topicfs groups $k new --summary > /dev/null").1, "");
    kafka.run(&["create", boot, "unread", "1"]);
    let said = run(place, 0, "topicfs groups $k new --topic unread").1;
    assert!(said.contains("no assignment for unread that this user may see"), "{said}");
    assert!(
        run(place, 0, "topicfs cat $k groups.tsv")
            .0
            .contains("# Groups that can't be described are left out: classic")
    );
    run(place, 1, "topicfs groups $k other");
    broker.stop(&mut kafka);
}

fn check_resets(kafka: &mut Kafka, place: (&Path, &str), group: &str) {
    let committed = |kafka: &mut Kafka| exported(kafka, place.1, group, &["--to-current"]);
    let execute =
        |arguments: &str| run(place, 0, &format!("topicfs groups $k {group} {arguments} --execute")).0;
    let first_records = || {
        let options = "-X enable.auto.commit=false -X enable.auto.offset.store=false -X isolation.level=read_uncommitted";
        let consume = format!(r"kcat -q -b {} {options} -e -f '%t,%p,%o\n' -G {group} orders", place.1);
        run(place, 0, &format!("{consume} | awk -F, '!seen[$2]++' | sort")).0
    };
    execute("--to earliest");
    assert_eq!(committed(kafka), "orders,0,0\norders,1,0\norders,2,0\n");
    run(place, 0, &format!("topicfs groups $k {group} --to latest"));
    run(place, 2, &format!("topicfs groups $k {group} --to latest --execute > /dev/full"));
    execute("--skip orders/1 > old.csv");
    execute("--skip orders/1 --skip orders/2");
    assert_eq!(committed(kafka), "orders,0,0\norders,1,2\norders,2,1\n");
    assert_eq!(first_records(), "orders,0,0\norders,1,2\norders,2,1\n");
    execute("--from-file old.csv");
    assert_eq!(committed(kafka), "orders,0,0\norders,1,0\norders,2,1\n");
    for (ours, theirs) in [
        ("latest", &["--to-latest"][..]),
        ("2023-11-14T22:29:50", &["--to-datetime", "2023-11-14T22:29:50.000Z"]),
    ] {
        let expected = exported(kafka, place.1, group, theirs);
        let before = committed(kafka);
        assert_eq!(execute(&format!("--to {ours}")), before);
        assert_eq!(committed(kafka), expected);
    }
    let shifted = exported(kafka, place.1, group, &["--to-offset", "17"]);
    std::fs::write(place.0.join("kafka.csv"), &shifted).unwrap();
    execute("--from-file kafka.csv");
    assert_eq!(first_records(), shifted);
}

/// Many groups stand in the same partitions, also at markers and in aborted transactions.
fn check_positions(kafka: &mut Kafka, place: (&Path, &str), data: &Path) {
    kafka.run(&["spread-groups", place.1, "orders", "450"]);
    for isolation in ["read_uncommitted", "read_committed"] {
        let fields = r#"jq -r 'select(.group | startswith("at-")) | [.partition, .offset, .next_offset // "-", .next_timestamp // "-", .waiting] | @tsv'"#;
        let shown = |source: &str| {
            run(place, 0, &format!("topicfs groups -o isolation={isolation} {source} --json | {fields}")).0
        };
        let consumed = run(
            place,
            0,
            &format!(
                r"kcat -q -C -b {} -t orders -X isolation.level={isolation} -e -f '%p\t%o\t%T\n'",
                place.1
            ),
        )
        .0;
        let (records, live): (Vec<Vec<_>>, _) =
            (consumed.lines().map(|line| line.split('\t').collect()).collect(), shown("$k"));
        for line in live.lines().map(|line| line.split('\t').collect::<Vec<_>>()) {
            let is_next = |record: &&Vec<&str>| {
                record[0] == line[0] && record[1].parse::<i64>().unwrap() >= line[1].parse().unwrap()
            };
            let expected = records
                .iter()
                .find(is_next)
                .map_or(["-", "-", "false"], |record| [record[1], record[2], "true"]);
            assert_eq!(line[2..], expected, "{isolation}: {line:?}");
        }
        assert_eq!(live.lines().count(), 3 * 450);
        assert_eq!(shown(data.to_str().unwrap()), live);
    }
    let cat = "RUST_LOG=topicfs=debug topicfs cat -o cache_dir=$PWD/cache $k groups/at-7/next.jsonl";
    let (next, log) = run(place, 0, cat);
    // The partitions share a round trip.
    assert!(log.lines().any(|line| line.contains("fetching") && line.contains("partitions=3")), "{log}");
    assert_eq!(
        run(place, 0, "topicfs cat -o cache_dir=$PWD/cache $k 'orders/[0-2]/by-offset/group-at-7..+1.jsonl'")
            .0,
        next
    );
    assert_eq!(next.lines().count(), 3);
}
