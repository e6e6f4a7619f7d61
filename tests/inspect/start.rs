//! Compares the verdicts of `verify server.properties` with what real brokers did. See `tests/data/mishaps`.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use crate::common::fixtures;
use crate::common::kafka::{classes, free_ports};
use crate::common::mounted::{has, skip};
use crate::common::process::Run;
use crate::common::script::shell;
use crate::common::users::own_uid;

const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/mishaps");
const NEWEST: &str = "4.4.0";
/// `verdict` prints the exit code and the summary, as one line of JSON.
const PRELUDE: &str = r#"set -e; . "$DATA/lib.sh"; prepare
    verdict() { code=0; topicfs verify --json ${1:-server.properties} > lines 2> summary || code=$?; echo "[$code, $(tail -n 1 summary)]"; }"#;

/// Runs a script beside a new copy of the node, and returns its lines.
fn run(version: &str, script: &str, classes: &str) -> Vec<String> {
    let scratch = tempfile::tempdir().unwrap();
    let isolated = if script.contains("small_disk") { "unshare -m" } else { "" };
    let mut command = shell("bash", scratch.path(), &format!(r#"{isolated} bash -c "$SCRIPT""#));
    command.env("SCRIPT", format!("{PRELUDE}\n{script}"));
    command.envs([("DATA", DATA), ("VERSION", version), ("CLASSPATH", classes)]);
    let ports = if classes.is_empty() { [1, 2] } else { free_ports() };
    command.envs(["BROKER", "CONTROLLER"].into_iter().zip(ports.map(|port| format!("127.0.0.1:{port}"))));
    command.succeed().lines().map(str::to_owned).collect()
}

fn summary(script: &str) -> (Value, Value) {
    serde_json::from_str(&run(NEWEST, script, "")[0]).unwrap()
}

/// Turns a line of `verdict` into the words of `outcome`.
fn predicted(line: &str) -> String {
    let (code, summary): (i32, Value) = serde_json::from_str(line).expect(line);
    let start = &summary["start"][0];
    let mut words = vec![start["verdict"].as_str().expect(line).to_owned()];
    assert!(code == 1 || words == ["starts"], "{line}");
    assert!(start["findings"].as_array().unwrap().iter().all(|finding| finding["remedy"] != ""), "{line}");
    if words == ["drops"] {
        let dropped = start["dropped"].as_array().unwrap().iter().filter(|one| one["topic"] == "orders");
        words.extend(dropped.map(|one| format!("orders-{}", one["partition"])));
    }
    words.join(" ")
}

fn compare_with_recording(version: &str) {
    let recorded = fs::read_to_string(format!("{DATA}/outcomes-{version}.txt")).unwrap();
    let mishaps = fs::read_to_string(format!("{DATA}/mishaps.txt")).unwrap();
    let may_mount = own_uid() == 0
        && Command::new("unshare").args(["-m", "true"]).status().is_ok_and(|end| end.success());
    let mut wrong = Vec::new();
    for line in mishaps.lines().filter(|line| !line.starts_with('#')) {
        let [name, mishap, remedy] = line.split(" :: ").collect::<Vec<_>>()[..] else { panic!("{line}") };
        if name.starts_with("root-") && !may_mount {
            skip("needs root");
            continue;
        }
        let lines = run(version, &format!("{mishap}; verdict; {remedy}; verdict"), "");
        assert!(recorded.contains(&format!("{name} after: starts\n")), "the remedy for {name} has failed");
        for (moment, line) in [("before", &lines[0]), ("after", &lines[1])] {
            let claim = format!("{name} {moment}: {}", predicted(line));
            if !recorded.lines().any(|outcome| outcome == claim) {
                wrong.push(claim);
            }
        }
    }
    assert!(wrong.is_empty(), "Kafka {version} did something else: {wrong:#?}");
}

#[test]
#[ignore = "starts many programs"]
fn kafka_4_4_did_what_each_verdict_says() {
    compare_with_recording(NEWEST);
}

#[test]
#[ignore = "starts many programs"]
fn kafka_3_9_did_what_each_verdict_says() {
    compare_with_recording("3.9.1");
}

#[test]
#[ignore = "needs a JVM"]
fn a_broker_refuses_and_drops_as_predicted_and_serves_all_after_the_remedies() {
    let Some(classes) = (has("javac") && has("mvn") && has("kcat")).then(classes).flatten() else { return };
    for (mishap, expected) in [
        ("rm b/meta.properties", "refuses"),
        ("rm $B/partition.metadata", "drops orders-1"),
        ("rm b/meta.properties $B/partition.metadata; follow", "starts"),
    ] {
        let lines = run(NEWEST, &format!("{mishap}; verdict; outcome"), &classes);
        assert_eq!([&predicted(&lines[0]), &lines[1]], [expected; 2], "{mishap}");
    }
}

#[test]
#[ignore = "needs a JVM"]
fn the_advice_brings_the_records_back_after_the_metadata_is_gone() {
    let Some(classes) = (has("javac") && has("mvn") && has("kcat")).then(classes).flatten() else { return };
    let script = r#"rm -r $M; cp -a spare/formatted/. .; follow
        load=$(topicfs verify server.properties 2>&1 | grep -o 'topicfs copy[^`]*' |
            sed "s|DIR,DIR TOPIC|SAFE/records/a,SAFE/records/b orders|; s|HOST:PORT|$BROKER|")
        start; trap 'kill -9 -- -$pid' EXIT; $load >&2
        for number in 0 1; do kcat -C -b $BROKER -t orders -p $number -e -q | cksum; done
        for _ in $S0 $S1 $S2; do seq -f %0100g 100; done | cksum"#;
    let lines = run(NEWEST, script, &classes);
    assert_eq!([&lines[0], &lines[1]], [&lines[2]; 2]);
}

#[test]
fn the_verdict_has_the_sizes_of_dropped_partitions_and_comes_last() {
    let script = "rm $B/partition.metadata; cat $B/*.log | wc -c; verdict; topicfs verify server.properties 2>&1 | tail -n 2";
    let lines = run(NEWEST, script, "");
    let bytes: u64 = lines[0].parse().unwrap();
    let summary: Value = serde_json::from_str(&lines[1]).unwrap();
    assert_eq!(
        summary[1]["start"][0]["dropped"],
        json!([{"topic": "orders", "partition": 1, "bytes": bytes}])
    );
    assert_eq!(lines[2], format!("would be dropped: orders-1, {bytes} bytes"));
    assert_eq!(
        lines[3],
        "Verdict for server.properties: the broker will start, and drop records of 1 partition."
    );
}

#[test]
fn bare_directories_get_only_notes() {
    for mishap in [
        "rm b/meta.properties",
        "mkdir b/reports",
        "cp -a $A b",
        "cp -a $A b; sed -i /^directory/d ?/meta.properties",
        "rm -r $M; cp -a spare/formatted/. .",
    ] {
        let (code, summary) = summary(&format!("{mishap}; verdict a,b"));
        assert!(code == 0 && summary["notes"] != 0 && summary.get("start").is_none(), "{mishap}: {summary}");
    }
}

#[test]
fn two_copies_of_one_directory_are_not_two_disks() {
    for age in [":", "sed -i /^directory/d b/meta.properties"] {
        let (code, summary) = summary(&format!("{age}; cp -a b c; verdict b,c"));
        assert!(code == 0 && summary["notes"] == 0, "{age}: {summary}");
    }
}

#[test]
fn healthy_nodes_get_no_alarm() {
    let broker = "configure process.roles=broker controller.quorum.voters=100@$CONTROLLER";
    let fixture = |case: &str| format!("cp -r {}/data* .", fixtures::dir().join(case).display());
    let zookeeper = format!(
        "{}; printf 'zookeeper.connect=zk\\nlog.dirs=data,new' > server.properties",
        fixture("kafka-3.9.1/zookeeper")
    );
    for state in [
        ":",
        "crash",
        "rm -r a b; cp -a spare/formatted/. .",
        "cp -a $A b/orders-0.$ID-future",
        "mkdir m; mv $M m; grep -v ^directory a/meta.properties > m/meta.properties; configure metadata.log.dir=m",
        "rm -r $A b a/*-checkpoint; configure process.roles=controller log.dirs=a; mkdir a/lost+found",
        "rm -r $M; configure controller.quorum.voters=1@x:1,2@y:1,3@z:1",
        broker,
        &format!("{broker}; rm -r $M"),
        &format!("{broker} log.dirs=data-a,data-b; {}", fixture("kafka-4.4.0/jbod")),
        &zookeeper,
    ] {
        let (code, summary) = summary(&format!("{state}; verdict"));
        let start = &summary["start"][0];
        assert!(
            code == 0 && start["verdict"] == "starts" && start["findings"] == json!([]),
            "{state}: {summary}"
        );
    }
    let (_, summary) = summary(&format!("{zookeeper}; configure '' broker.id=77; verdict"));
    assert_eq!(summary["start"][0]["verdict"], "refuses");
}

/// Kafka 4.4 serves fewer records after each, but the same files can be those of a partition that never had more.
#[test]
fn a_missing_partition_without_a_witness_leaves_the_verdict_open() {
    for mishap in [
        r"rm -r $B; printf '0\n0\n' | tee b/re*-checkpoint >&2",
        r"rm -r $B; printf '0\n1\norders 1 0\n' | tee b/re*-checkpoint >&2",
        "mv $B $B.$ID-future; rm $B.$ID-future/$S2.*",
    ] {
        assert_eq!(predicted(&run(NEWEST, &format!("{mishap}; verdict"), "")[0]), "unknown", "{mishap}");
    }
}

#[test]
fn a_clean_shutdown_shows_a_missing_partition_without_metadata() {
    let broker = "configure process.roles=broker controller.quorum.voters=100@$CONTROLLER; rm -r $M";
    let zookeeper = r"rm -r $M; sed -i 's/^version=1/version=0/; s/^node.id/broker.id/' ?/meta.properties
        printf 'zookeeper.connect=zk\nlog.dirs=a,b' > server.properties";
    for node in [broker, zookeeper] {
        let lines = run(NEWEST, &format!("{node}; verdict; rm -r $A $B; verdict"), "");
        assert_eq!([predicted(&lines[0]), predicted(&lines[1])], ["starts", "drops orders-0 orders-1"]);
    }
}

#[test]
fn a_missing_partition_that_is_no_finding_is_named() {
    let crashed = "configure process.roles=broker controller.quorum.voters=100@$CONTROLLER; rm -r $M; crash";
    let running = r#"printf '0\n0\n' | tee b/re*-checkpoint >&2; rm ?/.kafka_cleanshutdown
        coproc python3 -uc "import fcntl; f = open('a/.lock', 'w'); fcntl.lockf(f, fcntl.LOCK_EX); print(); open(0).read()"
        read -r <&"${COPROC[0]}""#;
    for state in [crashed, running] {
        let lines = run(NEWEST, &format!("{state}; verdict; rm -r $B; verdict"), "");
        assert_eq!([predicted(&lines[0]), predicted(&lines[1])], ["starts"; 2], "{state}");
        assert!(!lines[0].contains("orders-1") && lines[1].contains("such as orders-1"), "{lines:?}");
    }
}

#[test]
fn a_log_without_its_first_segment_gets_a_caveat() {
    for (mishap, has_caveat) in [(":", false), ("rm $B/$S0.*", true)] {
        let (_, summary) = summary(&format!("{mishap}; verdict"));
        assert_eq!(
            summary["start"][0]["unknown"].to_string().contains("first segments"),
            has_caveat,
            "{summary}"
        );
    }
}

#[test]
fn a_corrupt_snapshot_goes_only_if_the_log_has_its_records() {
    let corrupt = "cp spare/*.checkpoint $M; overwrite $M/$(basename spare/*.checkpoint) 200";
    for (damage, commands) in
        [(":", 1), (": > $M/$S0.log", 0), ("truncate -s 1000 $M/$S0.log", 0), ("overwrite $M/$S0.log 70", 0)]
    {
        let (_, summary) = summary(&format!("{corrupt}; {damage}; verdict"));
        let finding = &summary["start"][0]["findings"][0];
        assert_eq!(finding["commands"].as_array().unwrap().len(), commands, "{damage}: {finding}");
    }
    let (_, summary) = summary("overwrite $M/$S0-*.checkpoint 200; verdict");
    let finding = &summary["start"][0]["findings"][0];
    assert!(finding["effect"] == "refusal" && finding["commands"] == json!([]), "{finding}");
}

#[test]
fn a_configuration_without_roles_says_why_it_has_no_verdict() {
    let lines =
        run(NEWEST, "sed -i /^process.roles/d server.properties; topicfs verify server.properties 2>&1", "");
    assert!(lines[0].contains("neither process.roles nor"), "{lines:?}");
    let marked = r"sed -i '1s/^/\xef\xbb\xbf/' server.properties; topicfs verify server.properties 2>&1";
    assert!(run(NEWEST, marked, "")[0].contains("byte-order mark, so a broker ignores process.roles"));
}

#[test]
fn files_that_were_not_read_leave_the_verdict_open() {
    let (code, summary) = summary("verdict '-o max_batch_bytes=1024 server.properties'");
    assert!(code == 1 && summary["start"][0]["verdict"] == "unknown", "{summary}");
}

/// Kafka 4.4 refuses to start after each, but goes on after similar damage.
#[test]
fn damage_of_unknown_effect_leaves_the_verdict_open() {
    for (mishap, remedy) in [
        ("crash; cat $B/$S1.log >> $B/$S2.log", "follow"),
        ("head -c 500 /dev/zero > $B/$S1.log.swap", "follow"),
        ("stray=$B.$ID-stray; cp -a $B $stray; mv $stray/$S2.log $stray/${S2%00}50.log", "follow"),
        ("cp spare/*.checkpoint $M; mv $M/$S0.log $M/${S0%0}5.log", "original $M"),
        ("configure log.dirs=a,b,", "settings"),
    ] {
        let lines = run(NEWEST, &format!("{mishap}; verdict; {remedy}; verdict"), "");
        assert_eq!([predicted(&lines[0]), predicted(&lines[1])], ["unknown", "starts"], "{mishap}");
    }
}

#[test]
fn stray_and_deleted_partitions_come_with_the_line_that_rescues_them() {
    for suffix in ["stray", "delete"] {
        let script = format!(
            "mv $B $B.$ID-{suffix}; topicfs verify server.properties | grep leftover | cut -d '`' -f 2 | sh >&2
            topicfs cat rescued-orders/b orders/1/log | wc -l"
        );
        assert_eq!(run(NEWEST, &script, ""), ["300"]);
    }
}

#[test]
fn a_new_directory_id_is_a_risk_that_the_remedy_avoids() {
    for (mishap, effect) in [
        ("sed -i /^directory/d b/meta.properties", json!("risk")),
        ("rm b/meta.properties $B/partition.metadata; follow", Value::Null),
    ] {
        let (_, summary) = summary(&format!("{mishap}; verdict"));
        assert_eq!(summary["start"][0]["findings"][0]["effect"], effect, "{summary}");
    }
}
