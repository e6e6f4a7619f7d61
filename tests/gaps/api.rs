//! The types at the crate's root. `law` and `table` hold them to the same verdict as the commands.

use std::ops::{ControlFlow, Range};
use std::path::Path;

use crate::questions::HAS_NOT_ENDED;
use topicfs::{Cause, Error, Gap, Outcome, Record, Selection, Topics};

use super::readers::example;
use super::run;
use crate::common::fixtures::{self, Reading};
use crate::common::mounted::has;
use crate::common::script::made_by;
use crate::common::shown::ShownRecord;
use crate::common::simulated::SimulatedCluster;
use crate::common::size::{scaled_minimum, some_of};

fn open(source: impl AsRef<Path>, scratch: &Path) -> Topics {
    let cache = format!("cache_dir={}/cache", scratch.display());
    Topics::open(source.as_ref().to_str().unwrap(), &["isolation=read_committed", &cache]).unwrap()
}

fn offsets(selection: &Selection<'_>) -> (Vec<i64>, Result<Outcome, Error>) {
    let mut offsets = Vec::new();
    let outcome = selection.for_each(|record| {
        offsets.push(record.offset());
        ControlFlow::Continue(())
    });
    (offsets, outcome)
}

/// Only these types are promised to Rust programs. The annotations make a change of their signatures fail here.
#[test]
fn each_public_method_of_the_root_types_works_from_outside() {
    let directory = made_by(
        r#"mkdir d
        append() { echo "$1" | topicfs append --create --partitions 2 -o segment.bytes=100 d t/1.jsonl; }
        append '{"timestamp":1000,"value":"first"}'
        append '{"timestamp":1001,"key":"k","value":"v","headers":[["h","x"],["h",null]]}'
        append '{"timestamp":1002,"value":"lost"}'
        append '{"timestamp":1003,"key":"","value":null}'
        append '{"timestamp":1004,"value":"last"}'
        rm d/t-1/*2.*"#,
    );
    let source = directory.path().canonicalize().unwrap().join("d");
    let topics: Topics = Topics::open(source.to_str().unwrap(), &["cache=off"]).unwrap();
    let names: Vec<String> = topics.names();
    assert_eq!(names, ["t"]);
    let selection: Selection<'_> = topics.select("t/1").since("1").unwrap().until("4").unwrap();

    let error: Error = selection.for_each(|_| ControlFlow::Continue(())).unwrap_err();
    let gap: &Gap = error.gap().unwrap();
    let (cause, offsets, place): (Cause, Option<Range<i64>>, &Path) =
        (gap.cause(), gap.offsets(), gap.place());
    assert_eq!((cause, offsets, gap.is_fault()), (Cause::Lost, Some(2..3), true));
    assert!(place.starts_with(source.join("t-1")), "{gap}");
    assert!(gap.to_string().starts_with(place.to_str().unwrap()), "{gap}");
    assert_eq!(error.to_string(), gap.to_string());

    let mut got = Vec::new();
    let visit = |record: Record<'_>| {
        let partition: (&str, i32) = (record.topic(), record.partition());
        assert_eq!(partition, ("t", 1));
        got.push(ShownRecord {
            offset: record.offset(),
            timestamp: record.timestamp().unwrap(),
            key: record.key().map(<[u8]>::to_vec),
            value: record.value().map(<[u8]>::to_vec),
            headers: record
                .headers()
                .map(|(name, value)| (name.to_vec(), value.map(<[u8]>::to_vec)))
                .collect(),
        });
        ControlFlow::Continue(())
    };
    let outcome: Outcome = selection.clone().skip_gaps().for_each(visit).unwrap();
    let headers = vec![(b"h".to_vec(), Some(b"x".to_vec())), (b"h".to_vec(), None)];
    let with_headers = ShownRecord { headers, ..ShownRecord::new(1, 1001, "v").with_key("k") };
    let tombstone = ShownRecord { value: None, ..ShownRecord::new(3, 1003, "").with_key("") };
    assert_eq!(got, [with_headers, tombstone]);
    let summary: (u64, &[Gap]) = (outcome.records(), outcome.gaps());
    assert_eq!(summary, (2, std::slice::from_ref(gap)));

    let refusal: Error = Topics::open(source.to_str().unwrap(), &["nonsense"]).unwrap_err();
    assert_eq!(refusal.gap(), None);
    // Programs pass errors on with `?`, also between threads.
    let passed_on: Box<dyn std::error::Error + Send + Sync> = refusal.into();
    assert!(passed_on.to_string().contains("nonsense"), "{passed_on}");
}

#[test]
fn the_fixtures_give_the_records_that_kafka_commits() {
    let scratch = tempfile::tempdir().unwrap();
    let all = fixtures::cases().into_iter().flat_map(|case| case.partitions());
    let mut count = 0;
    for partition in
        some_of(all.filter(|one| matches!(one.reading, Reading::AsOnDisk | Reading::AboveLogStart(_))))
    {
        let topics = open(partition.dir.parent().unwrap(), scratch.path());
        let name = format!("{}/{}", partition.topic, partition.number);
        let mut got = Vec::new();
        let outcome = topics.select(&name).for_each(|record| {
            assert_eq!(format!("{}/{}", record.topic(), record.partition()), name);
            got.push(ShownRecord {
                offset: record.offset(),
                timestamp: record.timestamp().unwrap_or(-1),
                key: record.key().map(Vec::from),
                value: record.value().map(Vec::from),
                headers: record
                    .headers()
                    .map(|(name, value)| (name.to_vec(), value.map(Vec::from)))
                    .collect(),
            });
            ControlFlow::Continue(())
        });
        let outcome = outcome.unwrap();
        assert!(
            outcome.gaps().iter().all(|gap| gap.to_string().contains(HAS_NOT_ENDED)),
            "{:?}",
            outcome.gaps()
        );
        assert!(
            got.into_iter().eq(partition.committed_at_rest().iter().map(ShownRecord::from)),
            "{}",
            partition.dir.display()
        );
        count += 1;
    }
    assert!(count > scaled_minimum(50), "{count}");
}

#[test]
fn a_gap_ends_reading_at_its_place_unless_it_is_skipped() {
    let directory = made_by(
        "mkdir d; for n in 0 1 2 3; do echo $n | topicfs append --create -o segment.bytes=100 d t/0; done; rm d/t-0/*2.*",
    );
    let topics = open(directory.path().join("d"), directory.path());
    assert_eq!(topics.names(), ["t"]);
    let (before, error) = offsets(&topics.select("t"));
    let gap = error.unwrap_err().gap().unwrap().clone();
    assert_eq!((before, gap.cause(), gap.offsets()), (vec![0, 1], Cause::Lost, Some(2..3)));
    let (all, outcome) = offsets(&topics.select("t").skip_gaps());
    assert_eq!((all, outcome.unwrap().gaps()), (vec![0, 1, 3], &[gap][..]));
    let (some, outcome) = offsets(&topics.select("t").since("1").unwrap().until("2").unwrap());
    assert_eq!((some, outcome.unwrap().records()), (vec![1], 1));
    assert_eq!(topics.select("t").for_each(|_| ControlFlow::Break(())).unwrap().records(), 1);
    assert!(offsets(&topics.select("u")).1.unwrap_err().to_string().contains("no such topic"));
    assert!(topics.select("t").since("soon").unwrap_err().to_string().starts_with("since soon: expected"));
}

#[test]
fn each_selection_of_a_cluster_reaches_the_current_ends_in_few_requests() {
    const PARTITIONS: usize = 100;
    let cluster = SimulatedCluster::start(PARTITIONS, 0);
    let scratch = tempfile::tempdir().unwrap();
    let topics = open(cluster.spec(), scratch.path());
    for end in 1..=5 {
        (0..PARTITIONS).for_each(|partition| drop(cluster.fill(partition, end - 1..end, 10)));
        assert_eq!(offsets(&topics.select("t")).1.unwrap().records(), end as u64 * PARTITIONS as u64);
        let traffic = cluster.take_traffic();
        assert!(traffic.requests < PARTITIONS / 2, "{traffic:?}");
    }
}

#[test]
fn the_example_is_short_and_reads_a_cluster() {
    assert!(include_str!("../../examples/records.rs").lines().count() < 30);
    let Some(example) = example() else { return };
    let cluster = SimulatedCluster::start(2, 0);
    cluster.fill(1, 0..2, 0);
    let script = format!("{} {} t | cut -f 1,2", example.display(), cluster.spec());
    assert_eq!(run(tempfile::tempdir().unwrap(), 0, &script).0, "1\t0\n1\t1\n");
}

#[test]
fn an_archive_can_be_open_twice() {
    if !has("tar") {
        return;
    }
    let directory = made_by(
        "mkdir d; seq 3 | topicfs append --create d t; tar -cf d.tar d; tar -czf d.tgz d; topicfs backup d saved",
    );
    for name in ["d.tar", "d.tgz", "saved"] {
        let both = [(); 2].map(|()| open(directory.path().join(name), directory.path()));
        // The first one is closed before the second one is read.
        for topics in both {
            assert_eq!(offsets(&topics.select("t")).0, [0, 1, 2], "{name}");
        }
        run(&directory, 0, &format!("topicfs diff {name} {name}"));
    }
}
