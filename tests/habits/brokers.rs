//! The cases that only a real broker, kcat and rsyslog can show.

use std::fs;

use tempfile::TempDir;

use crate::cli::cookbook::{document, scripts};
use crate::common::kafka::{Broker, Kafka};
use crate::common::model::Numbers;
use crate::common::mounted::{has, wait_until};
use crate::common::process::Run;
use crate::common::reader::Reader;
use crate::common::script::sh;
use crate::questions::{quiet, run, says};

/// The broker keeps the segments of deleted records, and so finds no record for their times.
fn check_deleted_times(kafka: &mut Kafka, boot: &str, home: &TempDir) {
    const FIRST_SECOND: usize = 1_700_000_000;
    for seed in 0..4 {
        let topic = format!("deleted-{seed}");
        let mut numbers = Numbers::new(seed);
        let seconds =
            Vec::from_iter((0..8).map(|offset| FIRST_SECOND + offset + numbers.below(1 + 2 * seed as usize)));
        let start = 2 + numbers.below(5);
        kafka.run(&["create", boot, &topic, "1", "segment.ms=1500"]);
        for (offset, second) in seconds.iter().enumerate() {
            run(
                home,
                0,
                &format!(
                    r"printf '0\t{second}000\tk\t{offset}' | topicfs append kafka://{boot} {topic}/0.tsv"
                ),
            );
        }
        kafka.run(&["delete-records", boot, &topic, &start.to_string()]);
        for time in FIRST_SECOND..FIRST_SECOND + 15 {
            let lines = |offset| format!("{offset}\n");
            let period = String::from_iter((start..8).filter(|offset| seconds[*offset] >= time).map(lines));
            let (output, said) = run(home, 0, &format!("topicfs cat --from @{time} kafka://{boot} {topic}"));
            assert_eq!(output, period, "seed {seed}, {time}");
            let begins_with_log = period.starts_with(&lines(start));
            let notice = format!("the log begins at offset {start}");
            assert!(if begins_with_log { said.contains(&notice) } else { said.is_empty() }, "{time}: {said}");
            assert_eq!(
                run(home, 0, &format!("topicfs cat kafka://{boot} {topic}/by-time/{time}...txt")).0,
                period,
                "seed {seed}, {time}"
            );
        }
    }
}

fn check_kcat(kafka: &mut Kafka, boot: &str, home: &TempDir) {
    for topic in ["exported", "imported"] {
        kafka.run(&["create", boot, topic, "1"]);
    }
    fs::write(home.path().join("bytes"), Vec::from_iter(0..=u8::MAX)).unwrap();
    run(
        home,
        0,
        &format!(
            r#"put() {{ kcat -P -b {boot} -t exported "$@"; }}; got() {{ kcat -qeCJ -b {boot} -t $1 | sed s/$1//; }}
        put -k $'\xff\n' -H a=$'\xfe' -H a -H b= bytes; printf 'gone:\n:v\n' | put -Z -K:
        got exported | topicfs append --strict kafka://{boot} imported/append.jsonl; cmp <(got exported) <(got imported)"#
        ),
    );
    let script = format!(
        r#"now=$(date +%s); time=$(date -d @$now +%FT%T.500%:z)
        echo '{{"key":[1.50],"value":{{"z":1e400,"a":0}},"headers":{{"b":"1","a":"2"}},"timestamp":"'$time'"}}' > usual.json
        topicfs append --strict --input jsonl kafka://{boot} imported usual.json
        kcat -qeC -b {boot} -t imported -o -1 -f '%k %s %h %T' | sed "s/ $now/ NOW/""#
    );
    assert_eq!(run(home, 0, &script).0, r#"[1.50] {"z":1e400,"a":0} b=1,a=2 NOW500"#);
    // The last record has no key.
    kafka.run(&["configure", boot, "exported", "cleanup.policy=compact"]);
    wait_until("the topic is compacted", || {
        kafka.run(&["configs", boot, "exported"])["cleanup.policy"][0] == "compact"
    });
    let copy = format!("topicfs copy --create kafka://{boot} exported kafka://{boot}");
    for (way, records) in [("--where '.key != null'", 2), ("-o cleanup.policy=delete", 3)] {
        says(home, 2, &format!("{copy} refused"), way);
        run(
            home,
            0,
            &format!(
                "{copy} way-{records} {way}; test $(kcat -qeCJ -b {boot} -t way-{records} | wc -l) = {records}"
            ),
        );
    }
}

fn check_new_topic(boot: &str, home: &TempDir) {
    let create = |topic: &str| {
        run(home, 0, &format!("echo {topic} | topicfs append --create --partitions 2 kafka://{boot} {topic}"))
    };
    create("new-1");
    let follow = |flags| {
        Reader::spawn(
            &mut sh(home.path(), &format!("exec topicfs tail -qf {flags} kafka://{boot} 'new-*'")),
            home.path(),
        )
    };
    let readers = ["", "--where true"].map(follow);
    wait_until("the first topic is read", || readers.iter().all(|reader| reader.text() == "new-1\n"));
    create("new-2");
    wait_until("the new topic is read", || readers.iter().all(|reader| reader.text() == "new-1\nnew-2\n"));
}

/// Follows the manual. Both programs are restarted, and records are written and deleted meanwhile.
fn check_shipper(kafka: &mut Kafka, boot: &str, home: &TempDir) {
    let directory = home.path().display();
    let config = format!(
        r#"global(workDirectory="{directory}") module(load="imfile") template(name="line" type="string" string="%msg%\n")
        ruleset(name="out") {{ action(type="omfile" file="{directory}/shipped" template="line") }}
        input(type="imfile" file="{directory}/orders.jsonl" tag="kafka" ruleset="out")
        action(type="omfile" file="{directory}/rsyslog.log")"#
    );
    fs::write(home.path().join("rsyslog.conf"), config).unwrap();
    let manual = document("docs/mount.md");
    let advice = scripts(&manual).into_iter().find(|script| script.contains("--bookmark")).unwrap();
    let text = |name: &str| fs::read_to_string(home.path().join(name)).unwrap_or_default();
    kafka.run(&["create", boot, "orders", "1"]);
    for (first, last) in [(1, 100), (101, 5000), (5001, 5100)] {
        run(home, 0, &format!("seq {first} {last} | kcat -P -b {boot} -t orders"));
        let _follower = sh(home.path(), &format!("SOURCE=kafka://{boot}; exec {}", advice.trim())).start();
        wait_until("the bookmark is saved", || {
            serde_json::from_str::<serde_json::Value>(&text("orders.mark"))
                .is_ok_and(|mark| mark["partitions"]["orders/0"]["next"] == last)
        });
        let mut shipper =
            sh(home.path(), "exec rsyslogd -n -f $PWD/rsyslog.conf -i $PWD/rsyslog.pid").start();
        kafka.run(&["delete-records", boot, "orders", &(last - 20).to_string()]);
        wait_until("the records are shipped", || text("shipped").lines().count() >= last);
        shipper.signal("TERM");
        shipper.end();
    }
    quiet(home, "jq -r .value shipped | cmp - <(seq 5100)");
}

#[test]
#[ignore = "needs a JVM"]
fn no_record_is_lost_on_the_way_to_or_from_other_tools() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat") && has("rsyslogd")) else { return };
    let broker = Broker::with(&mut kafka, "log.retention.ms=-1\nlog.initial.task.delay.ms=3600000\n");
    broker.start(&mut kafka);
    let home = tempfile::tempdir().unwrap();
    check_deleted_times(&mut kafka, &broker.boot, &home);
    check_kcat(&mut kafka, &broker.boot, &home);
    check_new_topic(&broker.boot, &home);
    check_shipper(&mut kafka, &broker.boot, &home);
    broker.stop(&mut kafka);
}
