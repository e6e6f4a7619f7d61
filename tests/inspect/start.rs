//! Compares the verdicts of `verify server.properties` with what real brokers did. See `tests/data/mishaps`.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use crate::common::fixtures;
use crate::common::kafka::{classes, free_ports};
use crate::common::metadata::{self, MetadataDirectory};
use crate::common::mounted::{has, skip};
use crate::common::process::Run;
use crate::common::script::{bash, shell};
use crate::common::size::scaled;
use crate::common::users::own_uid;

const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/mishaps");
const NEWEST: &str = "4.4.0";
const ALL_CLEAR: &str = "nothing in these files stops the broker";
/// Takes the lock of a running broker.
const LOCK: &str = r#"coproc python3 -uc "import fcntl; f = open('a/.lock', 'w'); fcntl.lockf(f, fcntl.LOCK_EX); print(); open(0).read()"
    read -r <&"${COPROC[0]}""#;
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

/// Returns all that `verify` prints after a mishap.
fn report(mishap: &str) -> String {
    run(NEWEST, &format!("{mishap}; topicfs verify server.properties 2>&1 || true"), "").join("\n")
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
    let script = r#"offsets() { kcat -b $BROKER -G billing -X auto.offset.reset=earliest -e -q -f '%o\n' "$@" orders; }
        configure offsets.topic.{replication.factor,num.partitions}=1 group.initial.rebalance.delay.ms=0
        start; trap 'kill -9 -- -$pid' EXIT; offsets -c 70 > /dev/null; kill $pid; wait $pid || true
        rm -r $M; cp -a spare/formatted/. .; follow
        load=$(topicfs verify server.properties 2>&1 | grep -o 'topicfs restore[^`]*' | sed "s|HOST:PORT|$BROKER|")
        start; eval "$load" >&2
        for number in 0 1; do kcat -C -b $BROKER -t orders -p $number -e -q | cksum; done
        for _ in $S0 $S1 $S2; do seq -f %0100g 100; done | cksum; offsets | wc -l"#;
    let lines = run(NEWEST, script, &classes);
    assert_eq!([&lines[0], &lines[1], &lines[3]], [&lines[2], &lines[2], "530"]);
}

#[test]
#[ignore = "needs a JVM"]
fn a_stuck_consumer_gets_past_a_repaired_segment() {
    let Some(classes) = (has("javac") && has("mvn") && has("kcat")).then(classes).flatten() else { return };
    let script = "overwrite $B/$S1.log 100; overwrite $B/$S2.log $(($(stat -c %s $B/$S2.log) - 9)); CRCS=true
        outcome > /dev/null; wc -l < served-1; follow; outcome > /dev/null; xargs < served-1";
    let lines = run(NEWEST, script, &classes);
    let valid = Vec::from_iter((0..100).chain(110..290).map(|offset| offset.to_string()));
    assert!(lines[0].parse::<u32>().unwrap() <= 100 && lines[1] == valid.join(" "), "{lines:?}");
}

/// Whether a killed broker has kept its recovery point depends on the moment.
#[test]
fn a_corrupt_last_batch_gets_a_repair_after_any_shutdown() {
    for shutdown in [":", "crash", "rm ?/.kafka_cleanshutdown"] {
        let script = format!(
            "overwrite $B/$S1.log 100; overwrite $B/$S2.log $(($(stat -c %s $B/$S2.log) - 9)); {shutdown}
            follow; grep -c 'recover --repair' commands; topicfs cat b orders/1 | wc -l; topicfs cat b orders/1/offsets/latest"
        );
        assert_eq!(run(NEWEST, &script, ""), ["1", "280", "300"], "{shutdown}");
    }
}

/// A corrupt last batch counts as unfinished only while a broker runs. The verdict must not mix both views.
#[test]
#[ignore = "starts many programs"]
fn a_broker_that_dies_during_the_check_does_not_hide_the_repair() {
    if !has("strace") {
        return;
    }
    let script = r#"overwrite $B/$S1.log 100; overwrite $B/$S2.log $(($(stat -c %s $B/$S2.log) - 9)); rm ?/.kafka_cleanshutdown
        python3 - <<'END'
import fcntl, os, subprocess, time
slowly = f"strace -f -o /dev/null -P {os.getcwd()}/b/.lock -P {os.getcwd()}/a/.lock -e inject=openat:delay_enter=200000".split()
for step in range(6):
    with open("a/.lock", "w") as a, open("b/.lock", "w") as b:
        for lock in a, b:
            fcntl.lockf(lock, fcntl.LOCK_EX)
        verify = subprocess.Popen([*slowly, "topicfs", "verify", "server.properties"], stdout=-1, stderr=-1, text=True)
        time.sleep(step / 5)
    print(verify.communicate()[1].count("$ topicfs recover --repair"))
END"#;
    assert_eq!(run(NEWEST, script, ""), ["1"; 6]);
}

/// `pairs.py` states the law. With a broker, a case takes ten seconds.
#[test]
#[ignore = "needs a JVM"]
fn a_broker_serves_what_the_advice_has_not_saved() {
    let Some(classes) = (has("javac") && has("mvn") && has("kcat")).then(classes).flatten() else { return };
    assert_eq!(run(NEWEST, "$DATA/pairs.py {1..4} >&2; echo done", &classes), ["done"]);
}

#[test]
#[ignore = "starts many programs"]
fn no_printed_command_loses_a_record_after_random_mishaps() {
    assert_eq!(run(NEWEST, &format!("$DATA/pairs.py $(seq {}) >&2; echo done", scaled(60)), ""), ["done"]);
}

#[test]
fn files_that_fit_several_causes_get_no_command() {
    let other_id = "sed -i 's/_id: .*/_id: b3RoZXJvdGhlcm90aGVyIQ/'";
    for (mishap, advice) in [
        ("mv a data; cp -a spare/formatted/a .; mv data a", "one level too deep"),
        ("mv b data-0; mkdir b; mv data-0 b", "one level too deep"),
        ("mv $B $B.bak", "give it its name back"),
        ("mv $B/$S1.log $B/old.log", "give it its name back"),
        ("gzip -k $B/$S1.log; : > $B/$S1.log", "An interrupted decompression"),
        ("rm -r b; mkdir b", "may not be mounted"),
        ("rm ?/meta.properties", "Other nodes and the broker's old logs"),
        (&format!("cp -a $A b; {other_id} b/orders-0/partition.metadata"), "an older snapshot"),
        (
            "sed -i s/^node.id=1/node.id=2/ b/meta.properties; rm $B/partition.metadata; mkdir a/x",
            "Settle whose disks",
        ),
        (
            "sed -i s/^node.id=1/node.id=0/ ?/meta.properties; configure node.id=0 controller.quorum.voters=0@$CONTROLLER",
            "set node.id=1 again",
        ),
        (&format!("rm $B/partition.metadata; {LOCK}"), "Stop the broker, and verify again"),
    ] {
        let report = report(mishap);
        assert!(
            report.contains(advice) && !report.contains("  $ ") && !report.contains(ALL_CLEAR),
            "{mishap}: {report}"
        );
    }
}

#[test]
fn a_moved_partition_comes_with_the_way_back_for_its_records() {
    let script = "cp -a $B $B.bak; topicfs verify server.properties 2>&1 | grep -c 'topicfs copy --append DIR'; follow
        mkdir new; topicfs copy --create --append SAFE$PWD/$B.bak orders/1 new >&2; topicfs cat new orders | wc -l";
    assert_eq!(run(NEWEST, script, ""), ["1", "300"]);
}

#[test]
fn a_duplicate_stays_if_the_other_copy_is_corrupt() {
    let script = "cp -a $A b; overwrite $A/$S1.log 100; follow; topicfs cat b orders/0 | wc -l";
    assert_eq!(run(NEWEST, script, ""), ["300"]);
}

#[test]
fn a_certain_loss_is_the_verdict_beside_a_doubt() {
    let report = report("rm $A/partition.metadata; head -c 500 /dev/zero > $B/$S1.log.swap");
    assert!(
        report.contains("doubt: ") && report.ends_with("if it starts, it will drop records of 1 partition."),
        "{report}"
    );
}

#[test]
fn what_stops_the_broker_comes_before_the_segments_and_only_once() {
    let report =
        report("overwrite $B/$S1.log 100; crash; head -c 200 /dev/zero > a/replication-offset-checkpoint");
    let (early, late) = report.split_once("Checking the segments").expect(&report);
    assert!(
        early.starts_with("refusal: ") && early.contains("mv -i") && !early.contains("damaged"),
        "{report}"
    );
    assert!(
        late.contains("damaged") && late.contains("recover --repair") && !late.contains("mv -i"),
        "{report}"
    );
    let verdict = report.lines().last().unwrap();
    assert!(early.contains(verdict) && verdict.ends_with("line 1: it is not text."), "{report}");
}

#[test]
fn a_cause_that_many_partitions_share_is_one_finding() {
    let mishap = "for n in {10..49}; do cp -a $B b/old-$n; : > b/old-$n/partition.metadata; done";
    let report = report(mishap);
    let findings = report.lines().filter(|line| line.starts_with("refusal: "));
    assert!(findings.count() == 1 && report.contains("(and 39 more like it)"), "{report}");
    assert_eq!(report.matches("would be dropped").count(), 11, "{report}");
    let (_, summary) = summary(&format!("{mishap}; verdict"));
    let findings = summary["start"][0]["findings"].as_array().unwrap();
    assert_eq!(findings.iter().filter(|finding| finding["effect"] == "refusal").count(), 40);
}

#[test]
fn only_a_report_without_findings_and_problems_ends_in_an_all_clear() {
    assert!(report(":").lines().last().unwrap().contains("stops the broker. This covers only the files"));
    for (mishap, text) in [
        ("overwrite $B/$S1.log 100", "$ topicfs recover --repair orders/1 --quarantine SAFE/"),
        ("configure controller.quorum.voters=1@127.0.0.1:7", "has the port 7 for this node"),
        ("configure 'process.roles=${env:ROLES}'", "config provider"),
        ("configure 'log.dirs=a,${env:SECOND}'", "config provider"),
    ] {
        let report = report(mishap);
        assert!(report.contains(text) && !report.contains(ALL_CLEAR), "{mishap}: {report}");
    }
    let bare = run(NEWEST, "overwrite $B/$S1.log 100; topicfs verify a,b 2>&1 || true", "").join("\n");
    assert!(bare.contains("$ topicfs recover --repair orders/1"), "{bare}");
}

/// Returns a broker with the partition `t/0`, whose first batch is corrupt.
fn broker_with(replicas: &[i32], more: &[Vec<u8>]) -> MetadataDirectory {
    let mut directory = MetadataDirectory::new();
    directory.append(&[&[metadata::topic("t", 1), metadata::partition(1, replicas)], more].concat());
    let script = r"mkdir t-0; printf 'version: 0\ntopic_id: AQEBAQEBAQEBAQEBAQEBAQ' > t-0/partition.metadata
        for value in one two; do echo $value | topicfs append . t/0; done
        printf X | dd of=t-0/00000000000000000000.log bs=1 seek=66 conv=notrunc status=none
        printf '%s\n' process.roles=broker node.id=7 log.dirs=$PWD controller.{listener.names=C,quorum.voters=1@c:1} > server.properties";
    shell("bash", directory.path(), &format!("set -e; {script}")).succeed();
    directory
}

#[test]
fn another_replica_comes_before_a_repair() {
    for (replicas, has_others) in [(&[7][..], false), (&[7, 8], true)] {
        let directory = broker_with(replicas, &[]);
        let (_, _, report) = bash(directory.path(), "topicfs verify server.properties");
        assert_eq!(report.contains("Another replica probably has"), has_others, "{report}");
        assert_eq!(report.contains("$ topicfs recover --repair t/0"), !has_others, "{report}");
        let (_, _, said) = bash(directory.path(), "topicfs recover --repair t --dry-run .");
        assert_eq!(said.contains("another one probably has"), has_others, "{said}");
    }
}

#[test]
fn segments_that_kafka_4_refuses_are_a_risk() {
    for (bytes, is_risk) in [("1048575", true), ("1048576", false)] {
        let directory = broker_with(&[7], &[metadata::config(2, "t", "segment.bytes", Some(bytes))]);
        let (_, _, report) = bash(directory.path(), "topicfs verify server.properties");
        assert_eq!(report.contains("the topic t has segment.bytes"), is_risk, "{report}");
    }
}

#[test]
fn root_is_told_who_owns_the_files() {
    if own_uid() != 0 {
        return skip("needs root");
    }
    let report = report("chown -R 65534:65534 a b; chown 0:0 $B/$S1.log");
    assert!(
        report.contains("belong to user 65534, and you are user 0") && !report.contains("$ chown"),
        "{report}"
    );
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
    let running = &format!(r"printf '0\n0\n' | tee b/re*-checkpoint >&2; rm ?/.kafka_cleanshutdown; {LOCK}");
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
