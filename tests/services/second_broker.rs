//! franz-go's `kfake`, a broker that only speaks Kafka's protocol. kcat is the oracle.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use crate::common::mounted::{has, wait_until};
use crate::common::process::{Process, Run};
use crate::common::script::{Scripts, sh};

/// Prints all records of the topic `$2` in the cluster `$1`, in a fixed order.
const RECORDS: &str = "records() { kcat -F $1 -qeC -t $2 -f '%p %o %T %k %s %h\n' | sort; }";

/// Starts a cluster, and writes its client's file under this name.
fn start(scripts: &Scripts, name: &str) -> Option<Process> {
    (has("go") && has("kcat")).then_some(())?;
    let program = scripts.path("kfake");
    if !program.exists() {
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/services/kfake");
        Command::new("go")
            .args(["build", "-C", source, "-buildvcs=false", "-o"])
            .arg(&program)
            .env("CGO_ENABLED", "0")
            .succeed();
    }
    let mut cluster = Command::new(program).arg(name).stdin(Stdio::piped()).stdout(Stdio::piped()).start();
    let address = BufReader::new(cluster.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    std::fs::write(scripts.path(name), format!("bootstrap.servers={address}\n")).unwrap();
    Some(cluster)
}

#[test]
#[ignore = "needs Go"]
fn reading_following_appending_groups_and_a_backup_work() {
    let scripts = Scripts::new();
    let Some(_clusters) = start(&scripts, "one").zip(start(&scripts, "two")) else { return };
    let run = |script: &str| scripts.succeed(&format!("set -e; {RECORDS}; {script}"));
    run("seq 20000 | topicfs append --create --partitions 5 one t");
    assert_eq!(run("kcat -F one -qeC -t t | sort -n"), run("seq 20000"));
    run(
        "for codec in none gzip snappy lz4 zstd; do seq -f \"key%g:$codec\" 300 | kcat -F one -P -t t -K: -H h=v -z $codec; done",
    );
    for partition in 0..5 {
        assert_eq!(
            run(&format!("topicfs cat one t/{partition}/log")),
            run(&format!("kcat -F one -qeC -t t -p {partition}"))
        );
    }
    assert_eq!(run("topicfs grep snappy one t | wc -l"), "300\n");

    let _tail = sh(&scripts.path(""), "exec topicfs tail -f -n 1 one t/3/log > followed").start();
    let followed = || std::fs::read_to_string(scripts.path("followed")).unwrap_or_default();
    wait_until("the last record is shown", || !followed().is_empty());
    run("topicfs backup one saved; printf 'new\nnewest\n' | kcat -F one -P -t t -p 3");
    wait_until("the new records are shown", || followed().ends_with("\nnew\nnewest\n"));

    run(
        "topicfs groups one g --create --topic t --to 7 --execute; topicfs backup one saved; topicfs verify saved; topicfs restore --execute saved two",
    );
    assert_eq!(run("records two t"), run("records one t"));
    for cluster in ["one", "two"] {
        assert_eq!(run(&format!("kcat -F {cluster} -qC -t t -p 3 -X group.id=g -o stored -c 1 -f %o")), "7");
    }
    assert!(run("topicfs groups one g").contains(" 7 "));
}

#[test]
#[ignore = "needs Go"]
fn a_refused_setting_or_codec_is_named_with_an_option_that_works() {
    let scripts = Scripts::new();
    let Some(_clusters) = start(&scripts, "one").zip(start(&scripts, "strict")) else { return };
    scripts.succeed("topicfs append --create --partitions 1 strict first < /dev/null");
    scripts.succeed(
        "topicfs append --create --partitions 1 -o retention.bytes=9999999,retention.ms=-1 one t < /dev/null",
    );
    scripts.succeed("seq 5000 | topicfs append -o compression.type=zstd one t");
    for (command, topic) in [
        ("copy --create --resume one t strict copied", "copied"),
        ("restore --execute --resume one strict", "t"),
    ] {
        let mut command = format!("topicfs {command}");
        for (cause, option) in [
            ("refuses retention.bytes=9999999", " -o omit_config=retention.bytes"),
            ("compressed with zstd", " -o compression.type=uncompressed"),
        ] {
            let (code, said) = scripts.run(&command);
            assert!(code != 0 && said.contains(cause) && said.contains(option), "{command}: {said}");
            command += option;
        }
        scripts.succeed(&command);
        assert_eq!(
            scripts.succeed(&format!("{RECORDS}; records strict {topic}")),
            scripts.succeed(&format!("{RECORDS}; records one t"))
        );
    }
    let described = scripts.succeed("topicfs cat strict t/0/info");
    assert!(
        described.contains("retention.ms") && !described.contains("max.message.bytes=1073741824"),
        "{described}"
    );
    scripts.succeed("topicfs groups strict g --create --topic t --to 7 --execute");
    assert_eq!(scripts.succeed("kcat -F strict -qC -t t -p 0 -X group.id=g -o stored -c 1"), "8\n");
}
