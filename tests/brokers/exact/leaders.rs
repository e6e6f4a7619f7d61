//! Cases in which a partition's leader changes, freezes or is missing, or its address leads to another cluster.

use std::io::Write;
use std::process::Stdio;
use std::time::Duration;

use super::keys::Searched;
use super::{Client, Cluster, assert_prints, lines};
use crate::common::mounted::wait_until;
use crate::common::readers::{Program, Reader};
use crate::common::relay::Held;
use crate::common::simulated::SimulatedCluster;

/// Starts `tail -f` and `cat follow` in different mounts. In one mount, the follower would fetch for both.
fn followers(clients: &[Client; 2], topic: &str, partition: usize, growing: &str) -> [Reader; 2] {
    [
        clients[0].reader(Program::Tail, &format!("{topic}/{partition}/{growing}")),
        clients[1].reader(Program::Cat, &format!("{topic}/{partition}/follow")),
    ]
}

pub(super) fn clean_elections_disturb_no_reader(cluster: &Cluster) {
    const PARTITIONS: usize = 10;
    cluster.run("create", &["elected", &["1:2:3"; PARTITIONS].join(",")]);
    let clients = [(); 2].map(|()| Client::new(cluster.source(), "1m"));
    let mut readers: Vec<_> =
        (0..PARTITIONS).map(|number| followers(&clients, "elected", number, "log")).collect();
    let mut kcat = cluster.kcat("elected");
    kcat.args([
        "-P",
        "-X",
        "sticky.partitioning.linger.ms=0",
        "-X",
        "topic.metadata.refresh.interval.ms=200",
    ]);
    let mut producer = kcat.stdin(Stdio::piped()).spawn().unwrap();
    let mut input = producer.stdin.take().unwrap();
    let mut produced = 0;
    std::thread::scope(|scope| {
        let elections = scope.spawn(|| {
            for replicas in ["2:3:1", "3:1:2", "1:2:3"].repeat(5) {
                cluster.run("elect", &["elected", replicas]);
                let printed = || readers.iter().flatten().map(Reader::len).sum::<u64>();
                let before = printed();
                wait_until("records of the new leader arrive", || printed() > before + 100_000);
            }
        });
        while !elections.is_finished() {
            writeln!(input, "{produced} {}", "x".repeat(1000)).unwrap();
            produced += 1;
            std::thread::sleep(Duration::from_millis(5));
        }
    });
    drop(input);
    assert!(producer.wait().unwrap().success());
    let mut consumed = 0;
    for (partition, readers) in readers.iter_mut().enumerate() {
        let expected = cluster.consume("elected", partition);
        readers.iter_mut().for_each(|reader| assert_prints(reader, &expected));
        consumed += expected.lines().count();
    }
    assert!(consumed >= produced, "{consumed} of {produced} records");
}

pub(super) fn a_frozen_leader_only_delays_readers(cluster: &Cluster) {
    cluster.run("create", &["frozen", "2,2"]);
    let clients = [(); 2].map(|()| Client::new(cluster.relayed_source(), "2m"));
    let mut readers = [followers(&clients, "frozen", 0, "log"), followers(&clients, "frozen", 1, "tail")];
    let relay = cluster.brokers.relay("2");
    // A mount that knows of records but can't get them must not report a smaller size. `fstat` waits for ten seconds.
    for (held, seconds) in
        [(Held::Nothing, 0), (Held::Fetches, 14), (Held::Everything, 7), (Held::Nothing, 0)]
    {
        relay.hold(held);
        (0..2).for_each(|partition| cluster.produce("frozen", partition, &lines(&format!("{held:?}"), 20)));
        std::thread::sleep(Duration::from_secs(seconds));
        relay.hold(Held::Nothing);
        for (partition, readers) in readers.iter_mut().enumerate() {
            let expected = cluster.consume("frozen", partition);
            readers.iter_mut().for_each(|reader| assert_prints(reader, &expected));
        }
    }
}

pub(super) fn an_address_of_another_cluster_is_refused(cluster: &Cluster) {
    // The other cluster has a topic of the same name.
    let other = SimulatedCluster::start(1, 0);
    other.fill(0, 0..5, 10);
    cluster.run("create", &["t", "2"]);
    cluster.produce("t", 0, &lines("ours", 5));
    let relay = cluster.brokers.relay("2");
    let ours = relay.redirect(other.spec().trim_start_matches("kafka://"));
    let client = Client::new(cluster.relayed_source(), "3s");
    let (code, output, errors) = client.cat("t/0/log");
    let in_mount = client.read("t/0/log");
    relay.redirect(&ours);
    assert!(code != 0 && output.is_empty() && in_mount.is_err(), "{code}: {output}{errors}{in_mount:?}");
    assert!(
        errors.contains(&relay.address) && errors.contains("simulated"),
        "no address or cluster id: {errors}"
    );
    assert_eq!(other.take_traffic().batch_bytes, 0);
    assert_eq!(client.cat("-o cluster_timeout=2m t/0/log"), (0, cluster.consume("t", 0), String::new()));
}

pub(super) fn an_unclean_election_ends_only_the_readers_of_replaced_records(cluster: &Cluster) {
    // For each partition: the records that only the old leader has, and those that the new one gets instead.
    const COUNTS: [(usize, usize); 4] = [(3, 7), (3, 3), (3, 1), (0, 7)];
    let replicas = ["2:3"; COUNTS.len()].join(",");
    cluster.run("create", &["unclean", &replicas, "unclean.leader.election.enable=true"]);
    cluster.run("create", &["keyed", "2:3", "unclean.leader.election.enable=true"]);
    let await_leaders = |leader, in_sync| {
        ["unclean", "keyed"].into_iter().for_each(|topic| cluster.run("leader", &[topic, leader, in_sync]));
    };
    await_leaders("2", "2:3");
    cluster.produce("keyed", 0, "a:both\n");
    let client = Client::new(cluster.relayed_source(), "3m");
    let partitions = 0..COUNTS.len();
    let follow = |partition| client.reader(Program::Cat, &format!("unclean/{partition}/follow"));
    let mut readers: Vec<_> = partitions.clone().map(follow).collect();
    partitions.clone().for_each(|partition| cluster.produce("unclean", partition, &lines("both", 3)));
    cluster.stop("3");
    await_leaders("2", "2");
    cluster.produce("keyed", 0, "a:lost\n");
    let searched = Searched::new(cluster, "keyed");
    searched.check("a");
    for (partition, (lost, _)) in COUNTS.into_iter().enumerate() {
        cluster.produce("unclean", partition, &lines("lost", lost));
        assert_prints(&mut readers[partition], &(lines("both", 3) + &lines("lost", lost)));
    }

    // The mount meets the new leader only after its logs have grown again.
    cluster.brokers.relay("3").hold(Held::Everything);
    cluster.stop("2");
    cluster.start("3");
    await_leaders("3", "3");
    cluster.produce("keyed", 0, "b:anew\n");
    ["b", "a"].into_iter().for_each(|key| searched.check(key));
    for (partition, (_, new)) in COUNTS.into_iter().enumerate() {
        lines("anew", new).split_inclusive('\n').for_each(|line| cluster.produce("unclean", partition, line));
    }
    cluster.brokers.relay("3").hold(Held::Nothing);

    for ((partition, (lost, new)), reader) in COUNTS.into_iter().enumerate().zip(&mut readers) {
        let (path, expected) = (format!("unclean/{partition}/log"), cluster.consume("unclean", partition));
        assert_eq!(expected, lines("both", 3) + &lines("anew", new));
        match lost {
            0 => assert_prints(reader, &expected),
            _ => assert_ends_stale(reader, &(lines("both", 3) + &lines("lost", lost))),
        }
        assert_eq!(client.read(&path).unwrap(), expected, "the next reader of {path}");
        assert_eq!(client.cat(&path), (0, expected, String::new()), "a later process that reads {path}");
    }
}

fn assert_ends_stale(reader: &mut Reader, expected: &str) {
    wait_until(&format!("{} ends", reader.name), || {
        reader.ended().is_some() || reader.len() > expected.len() as u64
    });
    assert_eq!(String::from_utf8(reader.output()).unwrap(), expected, "{}", reader.name);
    assert!(reader.stderr().contains("Stale file handle"), "{}: {}", reader.name, reader.stderr());
}

pub(super) fn an_offline_partition_makes_a_pattern_fail(cluster: &Cluster) {
    cluster.run("create", &["offline", "1,3,1"]);
    cluster.run("create", &["weak", "1:3"]);
    (0..3).for_each(|partition| cluster.produce("offline", partition, &lines(&format!("in {partition}"), 2)));
    cluster.stop("3");
    let client = Client::new(cluster.source(), "2s");
    let others = cluster.consume("offline", 0) + &cluster.consume("offline", 2);
    for (code, output, errors) in [client.bash("cat $m/offline/*/log"), client.cat("'offline/*/log'")] {
        assert!(code != 0 && errors.contains("offline/1/log"), "{code}: {errors}");
        assert_eq!(output, others);
    }
    assert_ne!(client.bash("cat $m/offline/all/log").0, 0);

    // A broker may still name the old leader for a moment.
    wait_until("`topics` names the partition", || {
        let (code, table, errors) = client.bash(&format!("topicfs topics {} 'offlin?'", cluster.source()));
        assert_eq!(code, 1, "{table}{errors}");
        table.ends_with("  offline: 1\n") && errors.contains("offline/1: the partition is offline")
    });
    wait_until("`topics` names the partition that has lost a replica", || {
        let (code, table, _) = client.bash(&format!("topicfs topics {} 'wea?'", cluster.source()));
        code == 0 && table.ends_with("  under-replicated: 0\n")
    });
}
