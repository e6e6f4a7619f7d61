//! `by-key` and `--key` share one index. It outlives the cached records, and never hides a record.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use kafka_protocol::records::Compression;

use crate::common::batches::Plan;
use crate::common::model::Numbers;
use crate::common::mounted::{Mounted, wait_until};
use crate::common::reader::Reader;
use crate::common::script::{bash, made_by};
use crate::common::shown::ShownRecord;
use crate::common::simulated::computed::TERABYTE;
use crate::common::simulated::{BROKERS, Log, SimulatedCluster, record};
use crate::common::size::{scaled, some_of};

/// Each of these prints the values of all records with a key.
pub(super) const SEARCHES: [&str; 4] = [
    "cat --key KEY $k t",
    "cat $k t/by-key/KEY.txt",
    "grep --format txt --key KEY '' $k t",
    "tail -n 1000 --key KEY $k t",
];
const KEYS: usize = 12;

/// Runs a search with an index that earlier ones may have saved, but without their records.
pub(super) fn search(
    cluster: &SimulatedCluster,
    directory: &Path,
    words: &str,
    key: &str,
) -> (i32, String, String) {
    let words = words.replace("KEY", key).replace("$k", &cluster.spec());
    bash(directory, &format!("topicfs {words} -o cache_dir=$PWD/cache"))
}

pub(super) fn size(cluster: &SimulatedCluster) -> usize {
    cluster.with(|state| state.logs.iter().map(Log::size).sum())
}

/// Appends batches of four records. The key of a record is `PARTITION-OFFSET`.
pub(super) fn append_unique(cluster: &SimulatedCluster, batches: i64, padding: usize) {
    cluster.with(|state| {
        for (partition, log) in state.logs.iter_mut().enumerate() {
            let keyed = |offset| record(partition, offset, padding).with_key(format!("{partition}-{offset}"));
            (0..batches).for_each(|_| log.append((log.end..log.end + 4).map(keyed).collect()));
        }
    });
}

fn values_of(cluster: &SimulatedCluster, key: &str) -> Vec<String> {
    cluster.with(|state| {
        let all = state.logs.iter().flat_map(|log| log.records().filter(|record| record.offset >= log.start));
        let own = all.filter(|record| record.key.as_deref() == Some(key.as_bytes()));
        sorted(own.map(|record| String::from_utf8(record.value.clone().unwrap()).unwrap()))
    })
}

fn sorted<T: Into<String>>(lines: impl Iterator<Item = T>) -> Vec<String> {
    let mut lines = Vec::from_iter(lines.map(Into::into));
    lines.sort();
    lines
}

/// Appends batches in which each key may occur several times. No two records ever have the same value.
fn append_random(log: &mut Log, numbers: &mut Numbers) {
    for _ in 0..numbers.below(30) {
        let offsets = log.end..log.end + 1 + numbers.below(4) as i64;
        let codec = [Compression::None, Compression::Snappy][numbers.below(2)];
        let keyed =
            |offset| record(numbers.below(1 << 30), offset, 20).with_key(format!("k{}", numbers.below(KEYS)));
        log.append_batch(Plan::of(offsets.map(keyed).collect(), codec));
    }
}

fn change(log: &mut Log, numbers: &mut Numbers) {
    let ends = log.batch_ends();
    let Some(end) = ends.get(numbers.below(ends.len().max(1))).copied() else {
        return append_random(log, numbers);
    };
    match numbers.below(7) {
        0 => log.delete_before((end - numbers.below(2) as i64).max(log.start)),
        1 => log.elect(numbers.below(BROKERS)),
        2 => log.elect_uncleanly(numbers.below(BROKERS), end),
        3 => {
            let all: Vec<ShownRecord> = log.records().cloned().collect();
            let has_newer =
                |old: &ShownRecord| all.iter().any(|new| new.key == old.key && new.offset > old.offset);
            // A later truncation must not leave a log that ends without a batch.
            log.compact(|record| !ends.contains(&(record.offset + 1)) && has_newer(record));
        }
        4 => {
            // The cleaner may remove whole batches, but never those of the active segment.
            let before_active = ends[ends.len().saturating_sub(2)].min(log.end - 4);
            log.compact(|record| record.offset < before_active && record.offset % 16 < 8);
        }
        _ => {}
    }
    append_random(log, numbers);
}

#[test]
fn a_search_finds_the_records_that_the_cluster_has_whatever_earlier_searches_have_saved() {
    let partial =
        ["head -n 1 --key KEY $k t", "tail -n 1 --key KEY $k t", "cat --from 30 --to 70 --key KEY $k t"];
    for seed in 0..scaled(12) {
        let numbers = &mut Numbers::new(seed);
        let (cluster, directory) = (SimulatedCluster::start(3, seed), tempfile::tempdir().unwrap());
        cluster.with(|state| {
            state.fetch_max_bytes = [700, 1 << 20][numbers.below(2)];
            state.hides_history = seed % 3 == 1;
        });
        for step in 0..8 {
            cluster.with(|state| state.logs.iter_mut().for_each(|log| change(log, numbers)));
            search(&cluster, directory.path(), partial[numbers.below(partial.len())], "k0");
            let (words, key) = (SEARCHES[numbers.below(SEARCHES.len())], format!("k{}", numbers.below(KEYS)));
            let (status, output, said) = search(&cluster, directory.path(), words, &key);
            let expected = values_of(&cluster, &key);
            let context = format!("seed {seed}, step {step}, {words}: {said}");
            assert_eq!(sorted(output.lines()), expected, "{context}");
            // The timestamps of each partition rise, so they decide the order. Only `grep` doesn't merge.
            let offsets =
                output.lines().map(|value| value.split(' ').nth(1).unwrap().parse::<i64>().unwrap());
            assert!(words.starts_with("grep") || offsets.is_sorted(), "{context}: {output}");
            assert!(expected.is_empty() || status == 0 && said.is_empty(), "{context}");
        }
    }
}

#[test]
fn a_service_that_cuts_its_batches_anew_gives_all_records_of_a_key() {
    let numbers = &mut Numbers::new(0);
    let (cluster, directory) = (SimulatedCluster::start(2, 0), tempfile::tempdir().unwrap());
    cluster.with(|state| {
        state.cuts_anew = true;
        (0..6).for_each(|round| append_random(&mut state.logs[round % 2], numbers));
    });
    for (number, words) in SEARCHES.iter().cycle().take(KEYS).enumerate() {
        let key = format!("k{number}");
        let (status, output, said) = search(&cluster, directory.path(), words, &key);
        assert_eq!((status, sorted(output.lines())), (0, values_of(&cluster, &key)), "{words}: {said}");
    }
}

#[test]
fn a_mount_follows_truncations_and_retention() {
    let numbers = &mut Numbers::new(1);
    let cluster = SimulatedCluster::start(2, 0);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    for step in 0..scaled(12) {
        cluster.with(|state| {
            let log = &mut state.logs[step % 2];
            match log.batch_ends().get(3) {
                Some(end) if step % 3 == 0 => log.delete_before(*end),
                Some(end) => log.elect_uncleanly(step % BROKERS, *end),
                None => {}
            }
            append_random(log, numbers);
        });
        let key = format!("k{}", numbers.below(KEYS));
        wait_until(&format!("step {step} is shown"), || {
            let text =
                std::fs::read_to_string(mounted.path(&format!("t/by-key/{key}.txt"))).unwrap_or_default();
            sorted(text.lines()) == values_of(&cluster, &key)
        });
    }
}

#[test]
fn a_second_key_downloads_under_one_per_cent_after_any_first_search() {
    let cluster = SimulatedCluster::start(4, 0);
    append_unique(&cluster, 600, 1000);
    for first in some_of(SEARCHES) {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(search(&cluster, directory.path(), first, "0-1").0, 0);
        cluster.with(|state| state.logs.iter_mut().for_each(|log| log.elect((log.leader + 1) % BROKERS)));
        for second in SEARCHES {
            cluster.take_traffic();
            let (status, output, said) = search(&cluster, directory.path(), second, "2-1234");
            assert!(status == 0 && output.starts_with("2 1234 ") && said.is_empty(), "{second}: {said}");
            let traffic = cluster.take_traffic();
            assert!(traffic.batch_bytes * 100 < size(&cluster), "{first}, then {second}: {traffic:?}");
        }
    }
}

#[test]
fn a_search_from_the_end_does_not_go_further_back_each_time() {
    let cluster = SimulatedCluster::start(2, 0);
    append_unique(&cluster, 10_000, 0);
    for words in ["tail -n 1 --key KEY $k t", "grep --newest-first -m 1 --format txt --key KEY '' $k t"] {
        let directory = tempfile::tempdir().unwrap();
        let costs = [(); 4].map(|()| {
            cluster.take_traffic();
            assert_eq!(search(&cluster, directory.path(), words, "1-37000").1, "1 37000 \n", "{words}");
            cluster.take_traffic().batch_bytes
        });
        assert!(costs.iter().all(|cost| *cost <= costs[0]), "{words}: {costs:?}");
    }
}

#[test]
fn a_replica_that_has_compacted_less_shows_all_its_records() {
    let filled = |magic| {
        let cluster = SimulatedCluster::start(1, 0);
        let keyed = |offset| record(0, offset, 0).with_key(format!("0-{offset}"));
        let batch =
            |first| Plan::of((first..first + 4).map(keyed).collect(), Compression::Gzip).with_magic(magic);
        cluster.with(|state| (0..20).for_each(|number| state.logs[0].append_batch(batch(4 * number))));
        cluster
    };
    let cases = [(2, false), (1, false), (2, true)];
    for (words, (magic, is_follower)) in SEARCHES.iter().flat_map(|words| cases.map(|case| (words, case))) {
        let (cluster, directory) = (filled(magic), tempfile::tempdir().unwrap());
        let mut replica = filled(magic).with(|state| state.logs.remove(0));
        // The cached records stay too.
        let words = words.replace("KEY", "0-33").replace("$k", &cluster.spec());
        let script = format!("topicfs {words} -o cache_dir=$PWD/cache -X client.rack=a");
        cluster.with(|state| {
            state.follower = is_follower.then_some(1);
            state.logs[0].compact(|record| record.offset == 33);
        });
        assert_eq!(bash(directory.path(), &script).1, "");
        if !is_follower {
            replica.elect(1);
        }
        cluster.with(|state| (state.logs[0], state.follower) = (replica, is_follower.then_some(2)));
        let (_, output, said) = bash(directory.path(), &script);
        assert_eq!((&*output, &*said), ("0 33 \n", ""), "{words}, magic {magic}, {is_follower}");
    }
}

#[test]
fn head_and_tail_choose_the_same_records_with_the_index_or_say_why_not() {
    let mut told = BTreeSet::new();
    for seed in 0..scaled(8) {
        let numbers = &mut Numbers::new(seed);
        let cluster = SimulatedCluster::start(2, seed);
        for (partition, offset) in (0..60).flat_map(|offset| [(0, offset), (1, offset)]) {
            let mut own = record(partition, offset, 0).with_key(format!("{}", numbers.below(10)));
            own.timestamp += numbers.below(100) as i64;
            cluster.with(|state| state.logs[partition].append(vec![own]));
        }
        cluster.with(|state| state.logs[0].append(vec![record(0, 60, 0).with_key("alone")]));
        let directory = tempfile::tempdir().unwrap();
        search(&cluster, directory.path(), SEARCHES[0], "other");
        for (words, key) in
            ["head -n 2", "tail -n 2", "tail -n +3", "grep --newest-first -m 2 --format txt ''"]
                .into_iter()
                .flat_map(|words| [(words, "1"), (words, "alone")])
        {
            let words = format!("{words} --key KEY $k t");
            let scanned = search(&cluster, directory.path(), &format!("{words} -o cache=off"), key);
            let (_, output, said) = search(&cluster, directory.path(), &words, key);
            let is_told = key != "alone" && said.lines().count() == 1 && said.contains("several partitions");
            assert!(
                scanned.2.is_empty() && (is_told || said.is_empty() && output == scanned.1),
                "seed {seed}, {words}: {said}"
            );
            told.extend(is_told.then_some(words));
        }
    }
    assert_eq!(told.len(), 4, "{told:?}");
}

#[test]
fn the_index_of_a_compacted_log_serves_while_its_leader_or_follower_stays() {
    let cluster = SimulatedCluster::start(1, 0);
    append_unique(&cluster, 1001, 4000);
    cluster.with(|state| state.logs[0].compact(|record| record.offset % 12 < 5));
    for (follower, flags) in [(None, ""), (Some(1), "-X client.rack=a")] {
        let directory = tempfile::tempdir().unwrap();
        cluster.with(|state| state.follower = follower);
        search(&cluster, directory.path(), &format!("{} {flags}", SEARCHES[0]), "other");
        for words in SEARCHES.map(|words| format!("{words} {flags}")) {
            cluster.take_traffic();
            let (_, output, said) = search(&cluster, directory.path(), &words, "0-1205");
            assert!(output.starts_with("0 1205 ") && said.is_empty(), "{words}: {said}");
            let traffic = cluster.take_traffic();
            assert!(traffic.batch_bytes * 100 < size(&cluster), "{words}: {traffic:?}");
        }
    }
}

#[test]
fn a_mount_checks_the_cached_value_of_a_second_key_with_a_small_download() {
    let cluster = SimulatedCluster::start(1, 0);
    append_unique(&cluster, 1001, 4000);
    cluster.with(|state| state.logs[0].compact(|record| record.offset % 12 < 5));
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    assert!(!mounted.path("t/by-key/other").exists());
    for most_percent in [1, 0] {
        cluster.take_traffic();
        assert!(std::fs::read(mounted.path("t/by-key/0-1205")).unwrap().starts_with(b"0 1205 "));
        let traffic = cluster.take_traffic();
        assert!(traffic.batch_bytes * 100 <= size(&cluster) * most_percent, "{traffic:?}");
    }
}

#[test]
fn an_index_that_cannot_be_saved_says_so() {
    let (cluster, directory) = (SimulatedCluster::start(2, 0), tempfile::tempdir().unwrap());
    append_unique(&cluster, 20, 0);
    search(&cluster, directory.path(), SEARCHES[0], "0-0");
    assert_eq!(bash(directory.path(), "set -e; for f in cache/*-keys-*; do rm $f; mkdir $f; done").0, 0);
    let (status, output, said) = search(&cluster, directory.path(), SEARCHES[0], "1-33");
    assert_eq!((status, &*output), (0, "1 33 \n"), "{said}");
    assert!(said.lines().count() == 1 && said.contains("can't be saved"), "{said}");
}

#[test]
fn the_history_of_a_key_in_several_partitions_downloads_little() {
    let (cluster, directory) = (SimulatedCluster::start(2, 0), tempfile::tempdir().unwrap());
    for _ in 0..2 {
        cluster.with(|state| {
            state.logs.iter_mut().for_each(|log| log.append(vec![record(0, log.end, 0).with_key("k")]));
        });
        append_unique(&cluster, 1000, 1000);
    }
    search(&cluster, directory.path(), SEARCHES[0], "other");
    cluster.take_traffic();
    let (status, output, said) = search(&cluster, directory.path(), SEARCHES[1], "k");
    assert_eq!((status, sorted(output.lines())), (0, values_of(&cluster, "k")), "{said}");
    let traffic = cluster.take_traffic();
    assert!(traffic.batch_bytes * 100 < size(&cluster), "{traffic:?}");
}

#[test]
fn a_frequent_key_takes_no_request_for_each_of_its_batches() {
    let cluster = SimulatedCluster::start(1, 0);
    let keyed = |offset| vec![record(0, offset, 100).with_key(format!("k{}", offset % 2))];
    let count = scaled(10_000).max(2000);
    cluster.with(|state| (0..2 * count as i64).for_each(|offset| state.logs[0].append(keyed(offset))));
    let directory = tempfile::tempdir().unwrap();
    for words in [SEARCHES[0], SEARCHES[0], SEARCHES[1]] {
        cluster.take_traffic();
        assert_eq!(search(&cluster, directory.path(), words, "k1").1.lines().count(), count, "{words}");
        let traffic = cluster.take_traffic();
        // The reader of a file asks for the log's offsets again and again, by the clock.
        let requests = if words.contains("by-key") { traffic.fetches } else { traffic.requests };
        assert!(requests < 100, "{words}: {traffic:?}");
    }
}

#[test]
#[ignore = "reads hundreds of partitions"]
fn a_thousand_partitions_share_their_requests_after_new_leaders_and_new_records() {
    let (cluster, directory) = (SimulatedCluster::start(1000, 0), tempfile::tempdir().unwrap());
    append_unique(&cluster, 3, 100);
    search(&cluster, directory.path(), SEARCHES[0], "0-0");
    for words in SEARCHES {
        cluster.with(|state| state.logs.iter_mut().for_each(|log| log.elect((log.leader + 1) % BROKERS)));
        let indexed = size(&cluster);
        append_unique(&cluster, 1, 100);
        cluster.take_traffic();
        let (status, output, said) = search(&cluster, directory.path(), words, "777-5");
        assert!(status == 0 && output.starts_with("777 5 "), "{words}: {said}");
        let traffic = cluster.take_traffic();
        let most_bytes = size(&cluster) - indexed + indexed / 100;
        assert!(traffic.requests < 300 && traffic.batch_bytes < most_bytes, "{words}: {traffic:?}");
    }
}

#[test]
fn an_index_that_is_larger_than_the_cache_says_so_once() {
    let cluster = SimulatedCluster::start(4, 0);
    append_unique(&cluster, 500, 0);
    for words in SEARCHES {
        let directory = tempfile::tempdir().unwrap();
        for _ in 0..2 {
            let (status, output, said) =
                search(&cluster, directory.path(), &format!("{words} -o cache_limit=128K"), "3-7");
            assert_eq!((status, &*output), (0, "3 7 \n"), "{words}: {said}");
            assert!(said.lines().count() == 1 && said.contains("Raise -o cache_limit"), "{words}: {said}");
        }
        let (_, _, said) = search(&cluster, directory.path(), &format!("{words} -o cache_limit=256K"), "3-7");
        assert_eq!(said, "");
    }
}

#[test]
fn a_corrupt_index_costs_only_time() {
    let (cluster, directory) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    append_unique(&cluster, 20, 0);
    for (words, position) in
        SEARCHES.into_iter().flat_map(|words| [10, 40, 4200].map(|position| (words, position)))
    {
        search(&cluster, directory.path(), SEARCHES[0], "0-0");
        let spoil = format!(
            "set -e; f=(cache/*-keys-*); test -f $f; printf topicfs | dd of=$f bs=1 seek={position} conv=notrunc"
        );
        assert_eq!(bash(directory.path(), &spoil).0, 0);
        let (status, output, said) = search(&cluster, directory.path(), words, "0-33");
        assert_eq!((status, &*output), (0, "0 33 \n"), "{words} at {position}: {said}");
    }
}

#[test]
fn a_mount_stops_indexing_when_its_program_has_ended() {
    let cluster = SimulatedCluster::computed(2, TERABYTE / 2);
    cluster.with(|state| state.round_trip = Duration::from_millis(100));
    let Some(mounted) = Mounted::with(cluster.spec(), "download_limit=100T") else { return };
    let builds = || std::fs::read_to_string(mounted.path(".topicfs/builds")).unwrap();
    let done = || builds().split('\t').nth(2).map_or(0, |bytes| bytes.parse::<u64>().unwrap());
    let waiter = Reader::start(&["cat"], &mounted.path("t/by-key/k"));
    // By then the look-up has got its provisional answer, and another request waits.
    wait_until("the index is being built", || done() > 80 << 20);
    drop(waiter);
    wait_until("the download has ended", || {
        cluster.take_traffic();
        std::thread::sleep(Duration::from_millis(500));
        builds().is_empty() && cluster.take_traffic().batch_bytes == 0
    });
    assert!(!mounted.log().contains("failed"), "{}", mounted.log());
}

#[test]
fn a_mount_with_a_partitioner_indexes_only_the_partition_of_the_key() {
    let cluster = SimulatedCluster::start(12, 0);
    append_unique(&cluster, 100, 3000);
    cluster.with(|state| state.logs[3].append(vec![record(3, 400, 0).with_key("abc")]));
    let Some(mounted) = Mounted::with(cluster.spec(), "key_partitioner=murmur2") else { return };
    assert_eq!(std::fs::read(mounted.path("t/by-key/abc")).unwrap(), b"3 400 ");
    let traffic = cluster.take_traffic();
    assert!(traffic.batch_bytes < size(&cluster) / 6, "{traffic:?}");
}

/// The key of the line with the number N is `kM`, where M is the rest of N and 9,000.
const DIRECTORY: &str = "mkdir d; seq 20000 | awk '{ printf \"k%d:%d %0999d\\n\", $1 % 9000, $1, 0 }' |
    topicfs append --create -K : -o segment.bytes=2M,max.message.bytes=8K d t/0";

/// Returns the status, the numbers of the lines, the messages, and the bytes that the process has read.
fn search_directory(directory: &Path, words: &str) -> (i32, String, String, u64) {
    let script = format!(
        "topicfs {words} -o cache_dir=$PWD/cache > found; status=$?; awk '/rchar/ {{ print $2 }}' /proc/$$/io; cut -d' ' -f1 found; exit $status"
    );
    let (status, output, said) = bash(directory, &script);
    let (read, numbers) = output.split_once('\n').unwrap();
    (status, numbers.replace('\n', " "), said, read.parse().unwrap())
}

fn index(directory: &Path) {
    let (status, _, said) =
        bash(directory, "topicfs index --by-key -o cache_dir=$PWD/cache d && ls cache/*-keys-*");
    assert_eq!(status, 0, "{said}");
}

#[test]
fn the_flag_uses_the_index_of_a_directory() {
    let directory = made_by(DIRECTORY);
    index(directory.path());
    for words in SEARCHES {
        let words = words.replace("KEY", "k1999").replace("$k", "d");
        let (status, numbers, said, read) = search_directory(directory.path(), &words);
        assert_eq!((status, &*numbers, &*said), (0, "1999 10999 19999 ", ""), "{words}");
        assert!(read < 6_000_000, "{words}: {read} of 20 MB");
    }
}

#[test]
fn the_index_of_a_directory_hides_no_damage() {
    for spoil in
        ["printf topicfs | dd of=$f bs=1 seek=5000 conv=notrunc", "rm ${f%log}*", "truncate -s 500000 $f"]
    {
        let directory =
            made_by(&format!("{DIRECTORY}; f=$(ls d/t-0/*.log | sed -n 6p); {spoil} 2> /dev/null"));
        let search = |words: &str| {
            let (status, numbers, said, _) =
                search_directory(directory.path(), &words.replace("KEY", "k1999").replace("$k", "d"));
            (status, numbers, said.is_empty())
        };
        let without_index = [SEARCHES[0], SEARCHES[2]].map(search);
        assert!(without_index.iter().all(|(_, _, is_silent)| !is_silent), "{spoil}");
        index(directory.path());
        assert_eq!([SEARCHES[0], SEARCHES[2]].map(search), without_index, "{spoil}");
    }
}
