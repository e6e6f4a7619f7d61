//! A search for a key reads little: one partition with `key_partitioner`, and only the newest records with `tail -f`.

use std::fmt::Write as _;

use super::Running;
use crate::common::model::Numbers;
use crate::common::script::{bash, made_by};
use crate::common::simulated::{Log, SimulatedCluster, line, record};
use crate::common::size::scaled;

const PARTITIONERS: [&str; 3] = ["murmur2", "crc32", "fnv1a"];
/// The partitions among 12 in which Java's producer and kcat put a key, by partitioner.
const PLACES: [(&str, [usize; 3]); 2] = [("abc", [3, 6, 11]), ("köln", [5, 7, 11])];
const SEARCHES: [&str; 3] =
    ["cat --key KEY $k t", "grep --format txt --key KEY '' $k", "cat $k t/by-key/KEY.txt"];

/// Each partition has each key, with the number of the partition as its value.
fn cluster_with_keys_everywhere() -> SimulatedCluster {
    let cluster = SimulatedCluster::start(12, 0);
    for partition in 0..12 {
        let keyed = (0..).zip(PLACES).map(|(offset, (key, _))| record(partition, offset, 0).with_key(key));
        cluster.with(|state| state.logs[partition].append(keyed.collect()));
    }
    cluster
}

fn partitions_in(output: &str) -> Vec<usize> {
    output.lines().map(|line| line.split(' ').next().unwrap().parse().unwrap()).collect()
}

#[test]
fn a_named_partitioner_narrows_a_search_to_one_partition_and_says_so() {
    let cluster = cluster_with_keys_everywhere();
    let size = cluster.with(|state| state.logs.iter().map(Log::size).max().unwrap());
    for (search, (key, places)) in SEARCHES.into_iter().flat_map(|search| PLACES.map(|place| (search, place)))
    {
        let search = search.replace("KEY", key).replace("$k", &cluster.spec());
        for (name, place) in PARTITIONERS.into_iter().zip(places) {
            let directory = tempfile::tempdir().unwrap();
            cluster.take_traffic();
            let (code, output, said) =
                bash(directory.path(), &format!("topicfs {search} -o key_partitioner={name}"));
            assert_eq!((code, partitions_in(&output)), (0, vec![place]), "{search} {name}: {said}");
            assert_eq!(said.matches("Records in other partitions are missed").count(), 1, "{search}: {said}");
            let traffic = cluster.take_traffic();
            assert!(traffic.batch_bytes <= size, "{search}: {traffic:?}");
        }
    }
}

#[test]
fn the_partitioner_of_writers_and_a_named_partition_are_not_narrowed() {
    let (cluster, directory) = (cluster_with_keys_everywhere(), tempfile::tempdir().unwrap());
    let found = |words: &str| {
        let (code, output, said) =
            bash(directory.path(), &format!("topicfs {}", words.replace("$k", &cluster.spec())));
        assert_eq!((code, &*said), (0, ""), "{words}");
        partitions_in(&output).len()
    };
    for search in SEARCHES {
        assert_eq!(
            found(&format!("{} -o partitioner=murmur2", search.replace("KEY", "abc"))),
            12,
            "{search}"
        );
    }
    assert_eq!(found("cat -o key_partitioner=murmur2 --key abc $k t/0 t/1"), 2);
    assert_eq!(found("cat -o key_partitioner=murmur2 --key abc --bookmark mark $k t"), 12);
}

#[test]
fn a_narrowed_search_finds_each_key_that_its_partitioner_has_placed() {
    for seed in 0..scaled(10) {
        let mut numbers = Numbers::new(seed as u64);
        let (partitions, name) = (2 + numbers.below(9), PARTITIONERS[numbers.below(3)]);
        let encoding = ["text", "long", "int"][numbers.below(3)];
        let keys = [(); 3].map(|()| numbers.below(1 << 20));
        let mut script =
            format!("mkdir d; for n in $(seq 0 {}); do topicfs append --create d t/$n; done", partitions - 1);
        for key in keys {
            write!(
                script,
                "; echo {key} | topicfs append -o partitioner={name},key={encoding} --key {key} d t"
            )
            .unwrap();
        }
        let directory = made_by(&script);
        for (key, search) in keys.into_iter().zip(SEARCHES) {
            let search = search.replace("KEY", &key.to_string()).replace("$k", "d");
            let options = format!("key_partitioner={name},partitions={partitions}");
            let (code, output, said) = bash(directory.path(), &format!("topicfs {search} -o {options}"));
            assert_eq!((code, output), (0, format!("{key}\n")), "{script}; {search}: {said}");
            assert!(said.contains(&format!("chooses among {partitions} ")), "{said}");
        }
    }
}

#[test]
fn a_directory_with_some_partitions_is_told_how_many_the_topic_has() {
    let directory = made_by(
        "mkdir all d; for n in $(seq 0 11); do echo $n | topicfs append --create --key abc all t/$n; done
        cp -r all/t-3 all/t-6 d",
    );
    let script = "topicfs cat --key abc -o key_partitioner=murmur2,partitions=12 d t";
    let (code, output, said) = bash(directory.path(), script);
    assert_eq!((code, partitions_in(&output)), (1, vec![3]), "{said}");
    assert!(said.contains("chooses among 12 "), "{said}");
}

#[test]
fn a_disk_with_the_first_partitions_of_a_topic_gives_all_its_keys() {
    let directory = made_by(
        "mkdir d; seq 20 | sed 's/.*/k&:&/' | topicfs append --create --partitions 7 -K : d t
        rm -r d/t-[4-6] d/*checkpoint; topicfs copy --create d t copied; topicfs backup d saved",
    );
    let keys = bash(directory.path(), "topicfs cat --format '%s\\n' d t").1;
    assert!(keys.lines().count() > 5);
    let cases = ["d", "copied", "saved"]
        .into_iter()
        .flat_map(|source| keys.lines().map(move |value| (source, value)));
    for ((source, value), search) in cases.zip(SEARCHES.iter().cycle()) {
        let search = search.replace("KEY", &format!("k{value}")).replace("$k", source);
        let (code, output, said) =
            bash(directory.path(), &format!("topicfs {search} -o key_partitioner=murmur2"));
        assert_eq!((code, output), (0, format!("{value}\n")), "{search}: {said}");
        assert!(said.contains("-o partitions=N"), "{said}");
    }
}

#[test]
fn decoded_keys_are_searched_in_all_partitions() {
    let directory = made_by(
        r#"mkdir d s; echo '"string"' > s/key.avsc
        for n in 0 1 2; do echo $n | topicfs append --create -o key=hex --key 0261 d t/$n; done"#,
    );
    for search in SEARCHES {
        let search = search.replace("KEY", "a").replace("$k", "d");
        let script = format!(
            "topicfs {search} -o key_partitioner=murmur2,partitions=3,schemas=$PWD/s,key_schema=key.avsc"
        );
        let (code, output, said) = bash(directory.path(), &script);
        assert_eq!((code, partitions_in(&output)), (0, vec![0, 1, 2]), "{search}: {said}");
        assert!(said.contains("All partitions are searched"), "{said}");
    }
}

#[test]
fn a_narrowed_follower_keeps_to_its_partition() {
    let cluster = cluster_with_keys_everywhere();
    let script =
        format!("topicfs tail -qf -o key_partitioner=murmur2 --key abc {} t 2> said", cluster.spec());
    let mut running = Running::without_terminal(&script);
    running.wait_for("3 0 \n");
    for (partition, offset) in [(4, 2), (3, 2), (3, 3)] {
        cluster
            .with(|state| state.logs[partition].append(vec![record(partition, offset, 0).with_key("abc")]));
    }
    assert_eq!(running.wait_for("3 3 \n"), "3 0 \n3 2 \n3 3 \n");
}

#[test]
#[ignore = "reads more than 100 MB"]
fn a_follower_looks_back_a_bounded_way_unless_it_is_given_a_count() {
    const RECORDS: i64 = 100_000;
    let cluster = SimulatedCluster::computed(1, RECORDS);
    let follow = |flags: &str| {
        let filter = format!(".offset == 0 or .offset == {} or .offset == {RECORDS}", RECORDS - 1);
        Running::without_terminal(&format!(
            "topicfs tail -f {flags} --format '%o,' --where '{filter}' {} t",
            cluster.spec()
        ))
    };
    for flags in ["-n 10", "-10"] {
        assert_eq!(follow(flags).wait_for("99999,"), "0,99999,");
    }
    let mut bounded = follow("");
    bounded.wait_for("99999,");
    cluster.with(|state| state.logs[0].end += 10);
    let output = bounded.wait_for("100000,");
    let (said, printed) = output.split_once('\n').unwrap();
    assert_eq!(printed, "99999,100000,");
    assert!(said.contains(", back to 2023-11-14T22:13:20.000Z); -n 10 searches further"), "{said}");
}

#[test]
fn a_follower_of_a_small_topic_searches_all_of_it_and_says_nothing() {
    let cluster = SimulatedCluster::start(1, 0);
    cluster.fill(0, 0..3, 0);
    cluster.with(|state| state.logs[0].append((3..5000).map(|offset| record(0, offset, 0)).collect()));
    let script = format!("topicfs tail -f --format tsv --where '.offset == 1' {} t", cluster.spec());
    assert_eq!(Running::without_terminal(&script).wait_for("\n"), line(&record(0, 1, 0)));
}
