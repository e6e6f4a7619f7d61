//! Cases in which a topic is compacted, gets more partitions, or has records out of the order of their times.

use std::time::{Duration, Instant};

use super::{Client, Cluster, assert_prints, lines};
use crate::brokers::live::send;
use crate::common::mounted::{Mounted, wait_until};
use crate::common::process::Run;
use crate::common::readers::Program;
use crate::common::script::sh;

/// After a minute, topicfs fetches the records of a compacted topic again.
const CACHE_EXPIRY: Duration = Duration::from_secs(62);

pub(super) fn followers_survive_the_cleaner_and_later_readers(cluster: &Cluster) {
    let configs = ["cleanup.policy=compact", "segment.ms=1000", "min.cleanable.dirty.ratio=0.01"];
    cluster.run("create", &[&["compacted", "1"], &configs[..]].concat());
    let client = Client::new(cluster.source(), "1m");
    let files = [
        (Program::Cat, "0/follow"),
        (Program::Cat, "all/follow"),
        (Program::Tail, "0/tail"),
        (Program::Tail, "0/log"),
    ];
    let mut readers = files.map(|(program, name)| client.reader(program, &format!("compacted/{name}")));
    let mut count = 0;
    let mut append = || {
        // Every fifth record has a key of its own, and survives.
        let key = if count % 5 == 1 { count } else { 0 };
        cluster.produce("compacted", 0, &format!("{key}:record {count}\n"));
        count += 1;
        readers.iter_mut().for_each(|reader| assert_prints(reader, &lines("record", count)));
    };
    (0..3).for_each(|_| append());
    // Each has a mount of its own, since an open file keeps the fetched records of its topic.
    let copiers = ["0/log", "log", "all/by-key/0.txt", "0/by-offset/0..3.txt"].map(|name| {
        let mount = Mounted::with(cluster.source(), "cluster_timeout=1m").unwrap();
        move || sh(mount.point(), &format!("cp compacted/{name} /dev/stdout")).succeed()
    });
    copiers.iter().for_each(|copy| assert!(copy().ends_with("record 2\n")));
    let first_fetched = Instant::now();
    while first_fetched.elapsed() < CACHE_EXPIRY {
        std::thread::sleep(Duration::from_secs(2));
        append();
        assert_has_survivors(cluster, || client.read("compacted/0/by-offset/0...txt").unwrap());
    }
    assert_has_survivors(cluster, || client.read("compacted/0/log").unwrap());
    assert!(cluster.consume("compacted", 0).starts_with("record 1\nrecord 6\n"), "the cleaner has run");
    assert_eq!(client.cat("compacted/0/by-offset/0..3.txt"), (0, "record 1\n".to_owned(), String::new()));
    for copied in copiers.map(|copy| copy()) {
        assert!(copied.starts_with("record ") && !copied.contains("record 2\n"), "{copied}");
    }
    (0..3).for_each(|_| append());
}

/// Checks that a new reader gets the records that the cluster still has, each once and in order.
fn assert_has_survivors(cluster: &Cluster, read: impl Fn() -> String) {
    let numbers = |text: String| -> Vec<u32> {
        text.lines().map(|line| line.strip_prefix("record ").unwrap().parse().unwrap()).collect()
    };
    // The cleaner may run in between, so kcat reads last.
    let (read, survivors) = (numbers(read()), numbers(cluster.consume("compacted", 0)));
    assert!(read.is_sorted_by(|one, next| one < next), "{read:?}");
    assert!(survivors.iter().all(|number| read.contains(number)), "{read:?} lacks some of {survivors:?}");
}

pub(super) fn readers_of_all_partitions_get_those_that_are_added(cluster: &Cluster) {
    cluster.run("create", &["widened", "1,2"]);
    let client = Client::new(cluster.source(), "1m");
    let mut readers = [(Program::Cat, "follow"), (Program::Tail, "log")]
        .map(|(program, name)| client.reader(program, &format!("widened/all/{name}")));
    let mut expected = String::new();
    for partition in 0..4 {
        if partition >= 2 {
            cluster.run("partitions", &["widened", &(partition + 1).to_string()]);
            cluster.wait_for_partition("widened", partition);
        }
        cluster.produce("widened", partition, &lines(&format!("in {partition}"), 3));
        expected += &cluster.consume("widened", partition);
        readers.iter_mut().for_each(|reader| assert_prints(reader, &expected));
    }
    assert_eq!(expected.lines().count(), 12);
}

pub(super) fn a_period_has_its_late_records_or_says_what_was_not_searched(cluster: &Cluster) {
    const PERIOD: &str = "late/0/by-time/2023.txt";
    cluster.run("create", &["late", "3"]);
    // The driver's records are of 2023. Between them lie 12 MB of today.
    cluster.run("produce", &["late", "3"]);
    send(cluster.boot(), "late", "none", 70_000);
    cluster.run("produce", &["late", "2"]);
    let timed = cluster.consume_as("late", 0, "%T:%s\n");
    let of_2023 = timed.split_inclusive('\n').filter(|line| line.starts_with("17000000000"));
    let expected: String = of_2023.map(|line| line.split_once(':').unwrap().1).collect();
    assert_eq!(expected.lines().count(), 5);

    let exact = Mounted::with(cluster.source(), "by_time=exact").unwrap();
    assert_eq!(std::fs::read_to_string(exact.path(PERIOD)).unwrap(), expected);
    assert_eq!(std::fs::read_to_string(exact.path("late/0/problems")).unwrap(), "");

    let client = Client::new(cluster.source(), "1m");
    assert_eq!(client.cat(PERIOD), (0, expected.clone(), String::new()));
    let near = &format!("-o by_time=near {PERIOD}");
    let (code, early, errors) = client.cat(near);
    assert_eq!((code, &early), (0, &lines("more", 3)), "{errors}");
    assert_eq!(errors.lines().filter(|line| line.contains("not searched")).count(), 1, "{errors}");
    assert_eq!(client.read(PERIOD).unwrap(), expected);
    let mounted = Mounted::with(cluster.source(), "by_time=near").unwrap();
    assert_eq!(std::fs::read_to_string(mounted.path(PERIOD)).unwrap(), early);
    wait_until("`problems` has the note", || {
        std::fs::read_to_string(mounted.path("late/0/problems")).unwrap().contains("not searched")
    });
    assert_eq!(client.cat(&format!("-o by_time=exact {PERIOD}")), (0, expected, String::new()));
    // The whole log is in the cache now, and that changes nothing.
    let (code, again, later_errors) = client.cat(near);
    assert_eq!((code, again), (0, early));
    let without_time = |message: &str| message.split_once(' ').map(|(_, rest)| rest.to_owned());
    assert_eq!(without_time(&later_errors), without_time(&errors));
}

pub(super) fn the_overview_agrees_with_a_consumer(cluster: &Cluster) {
    cluster.run("create", &["glance", "1,2,3", "retention.ms=-1", "retention.bytes=1048576000"]);
    // The driver's records are of 2023, and kcat's of today.
    cluster.run("produce", &["glance", "5"]);
    (0..3).for_each(|partition| cluster.produce("glance", partition, &lines("new", partition)));
    let timed: String = (0..3).map(|partition| cluster.consume_as("glance", partition, "%T\n")).collect();
    let times: Vec<i64> = timed.lines().map(|line| line.parse().unwrap()).collect();
    let client = Client::new(cluster.source(), "1m");
    let (code, json, errors) = client.bash(&format!("topicfs topics --json {} glance", cluster.source()));
    assert_eq!(code, 0, "{errors}");
    let topic: serde_json::Value = serde_json::from_str(&json).unwrap();
    let facts = ["partitions", "records", "newest_timestamp", "policy", "retention_ms", "retention_bytes"]
        .map(|name| &topic[name]);
    assert_eq!(
        serde_json::json!(facts),
        serde_json::json!([3, times.len(), times.iter().max(), "delete", -1, 1_048_576_000])
    );
    let bars = topic["histogram"].as_array().unwrap();
    let borders: Vec<_> = bars.iter().map(|bar| bar["from"].as_i64().unwrap()).chain([i64::MAX]).collect();
    let expected =
        borders.windows(2).map(|pair| times.iter().filter(|time| (pair[0]..pair[1]).contains(time)).count());
    let counts: Vec<_> = bars.iter().map(|bar| bar["records"].as_u64().unwrap() as usize).collect();
    assert_eq!(counts, expected.collect::<Vec<_>>());
    assert_eq!((counts[0], counts.iter().sum()), (5, times.len()));
}
