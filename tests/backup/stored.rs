//! All that release 0.4.0 has stored opens whole, and its work goes on. `tests/data/README.md` describes the files.

use std::fs;
use std::hash::Hasher;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;
use siphasher::sip::SipHasher13;

use super::Session;
use crate::common::fixtures;
use crate::common::mounted::has;
use crate::common::process::{Process, Run};
use crate::common::shown::{self, ShownRecord};
use crate::common::simulated::SimulatedCluster;

const STORED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/release-0.4.0");
/// The path that the source had for the release.
const OLD_SOURCE: &str = "/tmp/topicfs-stored/d";
/// The end of both partitions of `orders` in that source. Kafka's whole directory has four more records in each.
const OLD_END: usize = 6;

/// Has a copy of the stored files. `$S` is Kafka's whole directory.
fn stored() -> Session {
    let source = fixtures::case("4.4.0", "groups").data().canonicalize().unwrap();
    let session = Session::new().with("S", source.to_string_lossy());
    fixtures::copy_into(STORED.as_ref(), &session.path(""));
    session
}

/// Returns the committed records that Kafka's consumer got.
fn expected(topic: &str, number: usize) -> Vec<ShownRecord> {
    let all = fixtures::case("4.4.0", "groups").partitions();
    let partition = all.iter().find(|one| one.topic == topic && one.number as usize == number).unwrap();
    partition.committed().iter().map(Into::into).collect()
}

/// Returns the name of the state for a source, its topic, a destination and its topic. A later release must search for the same name.
fn state_name(arguments: [&str; 4]) -> String {
    let mut hasher = SipHasher13::new();
    hasher.write((arguments.join("\0") + "\0").as_bytes());
    format!("{:016x}", hasher.finish())
}

/// Returns the address that the destination had for the release.
fn old_cluster() -> String {
    fs::read_to_string(Path::new(STORED).join("cluster")).unwrap().trim().to_owned()
}

/// Installs a stored state for a cluster of the test, which has another address and topic id than that of the release.
fn adopt_state(session: &Session, [old_name, new_name]: [&str; 2], topic_id: &str) {
    let stored = fs::read_to_string(session.path(&format!("states/{old_name}.json"))).unwrap();
    let fields: Value = serde_json::from_str(&stored).unwrap();
    let adopted = stored.replace(fields["destination_id"].as_str().unwrap(), topic_id);
    let directory = session.path("state/topicfs/copies");
    fs::create_dir_all(&directory).unwrap();
    fs::write(directory.join(format!("{new_name}.json")), adopted).unwrap();
}

/// Starts franz-go's broker, since the simulated ones can't take a restore. Returns it with its address.
fn start_kfake(session: &Session) -> (Process, String) {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/services/kfake");
    let program = session.path("kfake");
    let mut build = Command::new("go");
    build
        .args(["build", "-C", source, "-buildvcs=false", "-o"])
        .arg(&program)
        .env("CGO_ENABLED", "0")
        .succeed();
    let mut broker = Command::new(program).stdin(Stdio::piped()).stdout(Stdio::piped()).start();
    let address = BufReader::new(broker.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    (broker, format!("kafka://{address}"))
}

#[test]
fn a_backup_opens_whole_and_gets_only_the_new_records() {
    let session = stored();
    let committed = |name: &str| session.records(&format!("-o isolation=read_committed b {name}/log.jsonl"));
    let commits = |source| {
        session.run(&format!("topicfs groups {source} g-classic | awk '{{print $2, $3, $4}}' | sort"))
    };
    session.says(0, "topicfs verify b", "0 problems, 0 notes");
    session.run("holds 1 3 b/run-1 gone");
    assert_eq!(commits("b"), commits("$S"));
    assert_eq!(committed("pay.ments/0"), expected("pay.ments", 0));
    for partition in 0..2 {
        assert_eq!(committed(&format!("orders/{partition}")), expected("orders", partition)[..OLD_END]);
    }

    // Kafka's dump shows 617 and 621 bytes for the new batches.
    session.says(0, "topicfs backup --json $S b --keep 0s --grace 0s", r#""new_bytes":1238,"#);
    session.run("topicfs verify b; holds 1 3 b/run-1 gone");
    for partition in 0..2 {
        assert_eq!(committed(&format!("orders/{partition}")), expected("orders", partition));
    }
}

#[test]
fn a_copy_into_a_directory_goes_on_from_its_notes() {
    let session = stored();
    // The copy began at offset 2, so comparing the records from offset 0 would fail.
    session.run("topicfs verify copy; topicfs copy --resume $S orders copy; topicfs verify copy");
    for partition in 0..2 {
        let copied = expected("orders", partition).into_iter().skip(2);
        let renumbered = copied.map(|record| ShownRecord { offset: record.offset - 2, ..record });
        assert_eq!(
            session.records(&format!("copy orders/{partition}/log.jsonl")),
            Vec::from_iter(renumbered)
        );
    }
    session.run("rm -r copy/orders-1 copy/*-checkpoint");
    session.says(1, "topicfs verify copy", "copy/orders-1");
}

#[test]
fn a_copy_into_a_cluster_goes_on_from_its_state() {
    const SIMULATED_TOPIC_ID: &str = "AAAAAAAAAAAAAAAAAAAAAw";
    let (session, cluster) = (stored(), SimulatedCluster::start(2, 0));
    // These records differ from the source's, so only the state can lead past them.
    for partition in 0..2 {
        cluster.fill(partition, 0..4, 0);
    }
    let source = session.run("echo $S");
    let old_name = state_name([OLD_SOURCE, "orders", &old_cluster(), "copied"]);
    let new_name = state_name([source.trim(), "orders", &cluster.spec(), "t"]);
    adopt_state(&session, [&old_name, &new_name], SIMULATED_TOPIC_ID);
    session.run(&format!("topicfs copy --resume $S orders {} t", cluster.spec()));

    // The simulated brokers keep no keys.
    let content = |record: &ShownRecord| (record.timestamp, record.value.clone());
    for partition in 0..2 {
        let added =
            cluster.with(|state| Vec::from_iter(state.logs[partition].records().skip(4).map(content)));
        assert_eq!(added, Vec::from_iter(expected("orders", partition)[OLD_END..].iter().map(content)));
    }
}

#[test]
#[ignore = "needs Go"]
fn a_restore_goes_on_from_its_state_with_a_later_run() {
    if !has("go") {
        return;
    }
    let session = stored();
    let (_broker, cluster) = start_kfake(&session);
    // These records differ from the source's, so only the state can lead past them.
    session.run(&format!(
        "for n in 0 1; do seq 6 | topicfs append --create --partitions 2 -o retention.ms=-1 {cluster} t/$n; done"
    ));
    let info: Value =
        serde_json::from_str(&session.run(&format!("topicfs cat {cluster} t/0/info.json"))).unwrap();
    let old_name = state_name(["", "restore", &old_cluster(), "restored"]);
    let new_name = state_name(["", "restore", &cluster, "t"]);
    adopt_state(&session, [&old_name, &new_name], info["topic_id"].as_str().unwrap());
    session.run(&format!(
        "cp states/{old_name}.offsets state/topicfs/copies/{new_name}.offsets; topicfs backup $S b
        topicfs restore --execute --resume --no-groups --rename orders=t --offsets-file map b {cluster} orders"
    ));

    for partition in 0..2 {
        let restored = session.records(&format!("{cluster} t/{partition}/log.jsonl"));
        assert_eq!(restored[OLD_END..], expected("orders", partition)[OLD_END..]);
    }
    // The first six offsets come from the stored map.
    assert_eq!(
        session.run("tail -n +2 map"),
        "orders,0,0,0,10,t\norders,0,10,10,0,t\norders,1,0,0,10,t\norders,1,10,10,0,t\n"
    );
}

#[test]
fn a_bookmark_gives_only_the_new_records() {
    let session = stored();
    session.run(&format!("sed -i \"s|{OLD_SOURCE}|$S|\" orders.mark"));
    let read =
        || shown::records(session.run("topicfs cat --json --bookmark orders.mark $S orders").as_bytes());
    let (mut got, mut new) =
        (read(), [0, 1].map(|partition| expected("orders", partition).split_off(OLD_END)).concat());
    got.sort_by_key(|record| record.timestamp);
    new.sort_by_key(|record| record.timestamp);
    assert_eq!(got, new);
    assert_eq!(read(), []);
}

#[test]
fn a_repaired_directory_reports_its_loss_and_keeps_it_in_a_second_repair() {
    const WARNING: &str = "a repair has left out offsets 4 to 4";
    let session = stored();
    let mut valid = expected("orders", 0);
    valid.remove(4);
    assert_eq!(session.records("repaired orders/0/log.jsonl"), valid);
    session.says(0, "topicfs cat repaired orders/0", WARNING);
    session.says(0, "topicfs verify repaired", "offsets 4 to 4 are missing");

    // The quarantine has Kafka's segment, apart from the four corrupt bytes.
    let mut original =
        fs::read(fixtures::case("4.4.0", "groups").data().join("orders-0/00000000000000000000.log")).unwrap();
    original[700..704].copy_from_slice(b"XXXX");
    assert_eq!(fs::read(session.path("quarantine/orders-0/00000000000000000000.log")).unwrap(), original);
    let suspects = session.run("topicfs cat quarantine orders/0/suspect.jsonl");
    assert_eq!(shown::offsets(suspects), [4]);

    session.run(
        "printf XXXX | dd of=repaired/orders-0/00000000000000000000.log bs=1 seek=250 conv=notrunc status=none
        topicfs recover --repair orders/0 --quarantine second repaired
        seq 3 | topicfs append repaired orders/0; holds 1 3 --from 10 repaired orders/0",
    );
    valid.remove(1);
    assert_eq!(session.records("repaired orders/0/by-offset/..10.jsonl"), valid);
    session.says(0, "topicfs cat repaired orders/0", WARNING);
    session.says(0, "topicfs cat repaired orders/0", "offsets 1 to 1");
}
