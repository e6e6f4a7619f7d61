//! A partition is read whole and in order, whatever its brokers do meanwhile.

use std::path::Path;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::{
    ApiKey, FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse,
};
use parking_lot::RwLock;
use proptest::prelude::*;

use crate::catalog::{Catalog, SourceOptions};
use crate::client::fake_broker::{FakeBroker, Received, Reply, all_versions, metadata};
use crate::format::batch::{Codec, Limits};
use crate::format::batch_builder::{BatchBuilder, NewRecord};
use crate::format::compression::encoder::Compression;
use crate::live::check::{Expected, check};
use crate::log::partition::Partition;
use crate::storage::cache::room::{Lifetime, Room};
use crate::storage::files::read_full;
use crate::units::{LeaderEpoch, Offset, Timestamp};

const NOT_LEADER: i16 = 6;
const OUT_OF_RANGE: i16 = 1;

/// The batches of `orders-0` with their first offset and the one after their last.
type Log = Vec<(i64, i64, Vec<u8>)>;

/// Makes batches from pairs of a gap before the batch and a number of records.
fn log(batches: &[(i64, i64)]) -> Log {
    let mut next = 0;
    let mut log = Log::new();
    for (gap, records) in batches {
        let mut builder = BatchBuilder::new(Compression { codec: Codec::None, level: None });
        for _ in 0..*records {
            let record =
                NewRecord { timestamp: Timestamp(1), key: None, value: Some(b"value"), headers: &[] };
            assert!(builder.push(&record, usize::MAX));
        }
        let first = next + gap;
        next = first + records;
        log.push((first, next, builder.finish(Offset(first), LeaderEpoch(0)).unwrap().to_vec()));
    }
    log
}

fn bytes(log: &Log) -> Vec<u8> {
    log.iter().flat_map(|(_, _, batch)| batch.clone()).collect()
}

/// What goes wrong with a fetch.
#[derive(Debug, Clone, Copy)]
enum Fault {
    Nothing,
    /// The connection breaks after so many bytes of the answer.
    Cut(usize),
    /// Another broker leads the partition from now on.
    Moved,
    /// The client has to wait so many milliseconds.
    Throttled(i32),
    /// The answer has so many bytes of records, unless the first batch is longer.
    Short(usize),
}

/// Answers a fetch as a broker does: whole batches from the one that holds the offset, the last one cut.
fn fetch(log: &Log, request: &Received, fault: Fault) -> Reply {
    let fetch: FetchRequest = request.decode();
    let asked = &fetch.topics[0].partitions[0];
    let end = log.last().map_or(0, |(_, end, _)| *end);
    let mut data = PartitionData::default().with_high_watermark(end);
    if asked.fetch_offset > end {
        data = data.with_error_code(OUT_OF_RANGE);
    }
    let most = match fault {
        Fault::Short(most) => most,
        _ => usize::try_from(asked.partition_max_bytes).unwrap(),
    };
    let mut records = Vec::new();
    for (_, _, batch) in log.iter().filter(|(_, end, _)| *end > asked.fetch_offset) {
        let len = if records.is_empty() {
            batch.len()
        } else {
            batch.len().min(most.saturating_sub(records.len()))
        };
        records.extend_from_slice(&batch[..len]);
    }
    let data = data.with_records(Some(Bytes::from(records)));
    let topic = FetchableTopicResponse::default()
        .with_topic(fetch.topics[0].topic.clone())
        .with_partitions(vec![data]);
    let mut answer = FetchResponse::default().with_responses(vec![topic]);
    match fault {
        Fault::Cut(bytes) => return Reply::Cut(request.encode(&answer), bytes),
        Fault::Moved => answer.responses[0].partitions[0].error_code = NOT_LEADER,
        Fault::Throttled(milliseconds) => answer.throttle_time_ms = milliseconds,
        Fault::Nothing | Fault::Short(_) => {}
    }
    request.answer(&answer)
}

fn offsets(log: &Log, request: &Received) -> Reply {
    let asked: ListOffsetsRequest = request.decode();
    assert_eq!(asked.replica_id.0, -1, "other numbers belong to brokers");
    let is_end = asked.topics[0].partitions[0].timestamp == -1;
    let offset = if is_end { log.last().map_or(0, |(_, end, _)| *end) } else { 0 };
    let topic = ListOffsetsTopicResponse::default()
        .with_name(asked.topics[0].name.clone())
        .with_partitions(vec![ListOffsetsPartitionResponse::default().with_offset(offset)]);
    request.answer(&ListOffsetsResponse::default().with_topics(vec![topic]))
}

/// A cluster of two brokers. The faults happen one after the other.
fn start(log: &Arc<RwLock<Log>>, faults: Vec<Fault>) -> [FakeBroker; 2] {
    let (ports, leader) = (Arc::new(OnceLock::<[i32; 2]>::new()), Arc::new(AtomicI32::new(1)));
    let faults = Arc::new(faults);
    let fetches = Arc::new(AtomicI32::new(0));
    let brokers = [1, 2].map(|own| {
        let (log, ports, leader, faults) = (log.clone(), ports.clone(), leader.clone(), faults.clone());
        let fetches = fetches.clone();
        FakeBroker::start(move |request| {
            let leads = leader.load(Ordering::SeqCst) == own;
            match request.api {
                ApiKey::ApiVersions => request.answer(&all_versions()),
                ApiKey::Metadata => {
                    let [one, other] = *ports.wait();
                    request.answer(&metadata(&[(1, one), (2, other)], &[leader.load(Ordering::SeqCst)]))
                }
                ApiKey::ListOffsets => offsets(&log.read(), request),
                _ if !leads => fetch(&log.read(), request, Fault::Moved),
                _ => {
                    let number = usize::try_from(fetches.fetch_add(1, Ordering::SeqCst)).unwrap();
                    let fault = faults.get(number).copied().unwrap_or(Fault::Nothing);
                    if matches!(fault, Fault::Moved) {
                        leader.store(3 - own, Ordering::SeqCst);
                    }
                    fetch(&log.read(), request, fault)
                }
            }
        })
    });
    ports.set([brokers[0].port(), brokers[1].port()]).unwrap();
    brokers
}

fn open(brokers: &[FakeBroker; 2], cache: &Path) -> Arc<Partition> {
    let options = SourceOptions { limits: Limits::default(), follow_symlinks: false, cluster_timeout: None };
    let catalog = Catalog::open(&format!("kafka://{}", brokers[0].address), options).unwrap();
    catalog.unpack_in(Room {
        directories: vec![cache.to_owned()],
        limit_bytes: 1 << 30,
        lifetime: Lifetime::Lasting,
    });
    catalog.tree().partition("orders", "0").unwrap().clone()
}

/// The bytes of all segments.
fn read(partition: &Partition) -> Vec<u8> {
    let mut all = Vec::new();
    for segment in partition.segments().unwrap().iter() {
        let (file, len) = segment.open().unwrap();
        let mut bytes = vec![0; usize::try_from(len).unwrap()];
        assert_eq!(read_full(&file, &mut bytes, 0).unwrap(), bytes.len());
        all.extend(bytes);
    }
    all
}

#[test]
fn replaced_records_in_the_cache_are_fetched_again() {
    let (old, new) = (log(&[(0, 10), (0, 10)]), log(&[(0, 5), (0, 15)]));
    let log = Arc::new(RwLock::new(old));
    let brokers = start(&log, Vec::new());
    let cache = tempfile::tempdir().unwrap();
    assert!(read(&open(&brokers, cache.path())) == bytes(&log.read()));
    // The partition ends where it did.
    *log.write() = new;
    assert!(read(&open(&brokers, cache.path())) == bytes(&log.read()));
}

/// Checks an answer as the fetcher does, and returns the bytes that it keeps.
fn kept<'a>(answer: &'a [u8], expected: &Expected) -> &'a [u8] {
    &answer[check(answer, expected).bytes]
}

#[test]
fn no_changed_bit_of_an_answer_is_kept() {
    let log = log(&[(0, 3), (0, 5), (0, 1), (0, 4), (0, 2)]);
    for (from, batches) in [(0, 0..4), (5, 1..2), (5, 1..4), (8, 2..3), (10, 3..5)] {
        let sound = bytes(&log[batches].to_vec());
        let expected = Expected {
            high_watermark: Offset(15),
            leader_epoch: Some(LeaderEpoch(0)),
            is_irregular: false,
            ..Expected::within(Offset(from)..Offset(i64::MAX), Limits::default())
        };
        let again = Expected { doubted: check(&sound, &expected).doubt, ..expected };
        assert_eq!(kept(&sound, &again), sound, "a broker that sends the same bytes twice is believed");
        for bit in 0..8 * sound.len() {
            let mut damaged = sound.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            let kept = kept(&damaged, &expected);
            // The sign of the leader epoch makes it "unknown", as in batches that were converted from old formats.
            let is_epoch_unknown = kept.get(12).is_some_and(|byte| *byte == 0x80);
            assert!(sound.starts_with(kept) || is_epoch_unknown, "from {from}, bit {bit}");
        }
    }
}

fn fault() -> impl Strategy<Value = Fault> {
    prop_oneof![
        Just(Fault::Nothing),
        (0..2000usize).prop_map(Fault::Cut),
        Just(Fault::Moved),
        (1..5).prop_map(Fault::Throttled),
        (0..2000usize).prop_map(Fault::Short),
    ]
}

proptest! {
    #![proptest_config(crate::format::testing::seeded(24))]

    #[test]
    #[ignore = "waits between retries"]
    fn a_partition_has_all_batches_whatever_its_brokers_do(
        batches in prop::collection::vec((prop_oneof![9 => Just(0), 1 => 1..9000i64], 1..900i64), 1..60),
        faults in prop::collection::vec(fault(), 0..12),
    ) {
        let log = Arc::new(RwLock::new(log(&batches)));
        let expected = bytes(&log.read());
        let brokers = start(&log, faults);
        let cache = tempfile::tempdir().unwrap();
        let partition = open(&brokers, cache.path());
        prop_assert!(read(&partition) == expected);
        // Another run finds the batches in the cache, and each of them by its offsets.
        let partition = open(&brokers, cache.path());
        prop_assert!(read(&partition) == expected);
        for (first, end, batch) in &*log.read() {
            for offset in [*first, end - 1] {
                let found = partition.find(Offset(offset)).unwrap().unwrap();
                prop_assert!(found.bytes == *batch, "offset {offset}");
            }
        }
    }
}
