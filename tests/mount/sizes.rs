//! No file with records looks empty: estimates, exact sizes, and both while a cluster fails.

use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicI16, AtomicI64, AtomicUsize, Ordering::SeqCst};

use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::{
    ApiKey, FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse, TopicName,
};
use kafka_protocol::records::Compression;

use crate::common::batches::{self, Plan};
use crate::common::events::Log;
use crate::common::fake_broker::{FakeBroker, Received, Reply, metadata, versions};
use crate::common::fake_cluster::{FakeCluster, PARTITIONS};
use crate::common::model::{Directory, Model, Segment};
use crate::common::mounted::{Mounted, has, run, wait_until};
use crate::common::reader::Reader;
use crate::common::script::bash;
use crate::common::shown::ShownRecord;
use crate::common::size::some_of;

/// Commands that print the file `$f`, which they have copied by way of `$w`.
const COPIES: [&str; 9] = [
    "tar cf - $f | tar xOf -",
    "busybox tar cf - $f | tar xOf -",
    "rsync $f $w && cat $w",
    "cp $f $w && cat $w",
    "busybox cat $f",
    // The kernel has an estimate that is too large when the copy begins.
    "ls -l $f > $w && busybox cat $f",
    "ls -l $f > $w && grep '' $f",
    "ls -l $f > $w && head -n -0 $f",
    "python3 -c 'import shutil, sys, zipfile; f, w = sys.argv[1:]; shutil.copy(f, w); z = zipfile.ZipFile(w + \".zip\", \"w\"); \
     z.write(f, \"f\"); assert z.read(\"f\") == open(w, \"rb\").read()' $f $w && cat $w",
];

/// A log whose values are their offsets, with `width` digits.
fn log(count: i64, width: usize, compression: Compression) -> Model {
    let record = |offset| {
        let value = Some(format!("{offset:0width$}").into_bytes());
        ShownRecord {
            offset,
            timestamp: 1_700_000_000_000 + offset,
            key: Some(b"k".into()),
            value,
            headers: Vec::new(),
        }
    };
    let batch = |first| Plan::of((first..count.min(first + 4)).map(record).collect(), compression);
    let entries = (0..count).step_by(4).flat_map(|first| batches::encode(&batch(first))).collect();
    Model { segments: vec![Segment { base: 0, entries }], ..Model::default() }
}

fn lines(offsets: std::ops::Range<i64>, width: usize) -> String {
    offsets.map(|offset| format!("{offset:0width$}\n")).collect()
}

/// Runs a script in a mount, and returns its output. It must succeed.
fn output(mounted: &Mounted, script: &str) -> String {
    let (code, output, said) = bash(mounted.point(), &format!("set -eo pipefail; {script}"));
    assert_eq!(code, 0, "{script}: {said}");
    output
}

/// Checks each way to copy on a mount of its own.
fn assert_copies_are_whole(source: &str, files: &[(&str, String)]) {
    if !["busybox", "rsync", "python3"].into_iter().all(has) {
        return;
    }
    for copy in some_of(COPIES) {
        let scratch = tempfile::tempdir().unwrap();
        let Some(mounted) = Mounted::with(source, "measure_wait=0s,tail_records=50") else { return };
        for (number, (file, expected)) in files.iter().enumerate() {
            let copied =
                output(&mounted, &format!("f={file} w={}/{number}; {copy}", scratch.path().display()));
            assert!(copied == *expected, "{copy}; {file}: {} of {} bytes", copied.len(), expected.len());
        }
    }
}

#[test]
fn copies_from_a_cluster_are_whole() {
    let cluster = FakeCluster::start(&log(100, 100, Compression::None));
    let text = |path| run(&["cat", &cluster.spec(), path]).1;
    let files = [
        ("t/0/log", lines(0..100, 100)),
        ("t/1/tail", lines(50..100, 100)),
        ("t/2/by-offset/5..90.txt", lines(5..90, 100)),
        ("t/3/by-time/2023.txt", lines(0..100, 100)),
        ("t/4/by-key/k.txt", lines(0..100, 100)),
        (
            "t/all/log",
            lines(0..100, 100).split_inclusive('\n').map(|line| line.repeat(PARTITIONS as usize)).collect(),
        ),
        ("t/5/offsets/last-stable", text("t/5/offsets/last-stable")),
    ];
    assert_copies_are_whole(&cluster.spec(), &files);
}

#[test]
fn copies_are_whole_if_the_estimate_is_too_small() {
    // The values are mostly zeros, so the batches shrink to almost nothing.
    let model = log(40, 50_000, Compression::Zstd);
    let directory = Directory::of(&model);
    // A listing measures small segments, but unpacks none.
    let (code, _, said) = bash(directory.path(), "gzip */*.log");
    assert_eq!(code, 0, "{said}");
    let expected = lines(0..40, 50_000);
    let Some(mounted) = Mounted::new(directory.spec()) else { return };
    assert!(
        (1..expected.len()).contains(&output(&mounted, "find t/0/log -printf %s").trim().parse().unwrap())
    );
    assert_copies_are_whole(directory.spec(), &[("t/0/log", expected)]);
}

#[test]
fn a_large_file_of_a_directory_has_an_estimate_until_it_is_measured() {
    let directory = Directory::of(&log(2000, 1000, Compression::None));
    let Some(mounted) = Mounted::with(directory.spec(), "measure_wait=0s") else { return };
    for file in ["log", "log.jsonl", "by-time/2023.tsv", "../all/log.csv", "dump/00000000000000000000.log"] {
        let path = mounted.path(&format!("t/0/{file}"));
        let estimate = fs::metadata(&path).unwrap().len();
        let exact = File::open(&path).unwrap().metadata().unwrap().len();
        assert_eq!(exact, fs::read(&path).unwrap().len() as u64, "{file}");
        assert!((exact..10 * exact).contains(&estimate), "{file}: {estimate} for {exact}");
    }
    let sizes = output(&mounted, "wc -c t/0/log.tsv t/0/log.tsv | sed -n 1p; cat t/0/log.tsv | wc -c");
    let words: Vec<_> = sizes.split_whitespace().collect();
    assert_eq!(words[0], words[2], "with several files, wc relies on the size before it opens them");
}

#[test]
fn listings_show_sizes_and_measure_nothing_even_while_a_file_is_open() {
    let cluster = FakeCluster::start(&log(2000, 3999, Compression::None));
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    assert_eq!(output(&mounted, "find t/[0a]* t/all t/info topics.tsv -type f -empty"), "");
    assert!(output(&mounted, "find t/0/log -printf %s").trim().parse::<u64>().unwrap() >= 8_000_000);
    let listed = run(&["ls", "-l", &cluster.spec(), "t/0/log"]).1;
    assert_eq!(listed.split_whitespace().nth(1), output(&mounted, "ls -l t/0/log").split_whitespace().nth(4));
    let overview = output(&mounted, "cat topics.tsv");
    let stored = overview.split('\t').nth(4).unwrap().parse::<u64>().unwrap().next_multiple_of(512);
    assert_eq!(output(&mounted, "du -s -B1 t/0"), format!("{stored}\tt/0\n"));
    assert_eq!(cluster.take_fetches(), 0);
    let open = File::open(mounted.path("t/0/log")).unwrap();
    output(&mounted, "ls -l t/*/log; du t/0; find t/0 -size +1");
    assert_eq!(
        output(&mounted, "head -n 1 t/0/log; grep -m 1 1 t/0/log; head -n 1 < t/0/log"),
        lines(0..2, 3999) + &lines(0..1, 3999)
    );
    assert!(output(&mounted, "find t/0/log -printf %s") != "8000000", "nobody has read the whole log");
    assert!(!output(&mounted, "stat t/0/log").contains("8000000"));
    assert_eq!(open.metadata().unwrap().len(), 8_000_000);
}

#[test]
fn stat_prints_the_exact_size_if_its_format_has_the_size() {
    let cluster = FakeCluster::start(&log(2000, 3999, Compression::None));
    for format in ["-c %s", "--format=%s", "--printf '%7s\\n'"] {
        let Some(mounted) = Mounted::new(cluster.spec()) else { return };
        assert_eq!(output(&mounted, &format!("stat {format} t/0/log")), "8000000\n");
    }
}

#[test]
fn texts_that_are_made_at_each_open_are_archived_whole() {
    let cluster = FakeCluster::start(&log(3, 1, Compression::None));
    let Some(mounted) = Mounted::new(cluster.spec()).filter(|_| has("busybox")) else { return };
    for file in ["topics.tsv", "t/info", "t/0/info.json", ".topicfs/metrics"] {
        for tar in ["tar", "busybox tar"] {
            let copied = output(&mounted, &format!("{tar} cf - {file} | tar xOf -"));
            assert!(copied.ends_with('\n'), "{tar} {file}: {copied}");
        }
    }
}

#[test]
fn files_without_records_have_size_0() {
    let cluster = FakeCluster::start(&Model { checkpoint: Some(20), ..log(20, 1, Compression::None) });
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    for file in ["t/0/log", "t/0/tail.jsonl", "t/all/log", "t/all/tail"] {
        assert_eq!(output(&mounted, &format!("test ! -s {file}; stat -c %s {file}")), "0\n", "{file}");
    }
}

#[test]
fn a_partition_without_a_leader_has_its_names_and_fails_when_read() {
    let cluster = FakeCluster::start(&log(3, 1, Compression::None));
    cluster.lead_last_by(-1);
    // The first limit is reached within a look-up, the second one after the look-up has got a provisional inode.
    for limit in ["cluster_timeout=200ms", "cluster_timeout=1100ms"] {
        let Some(mounted) = Mounted::with(cluster.spec(), limit) else { return };
        let (code, printed, said) = bash(mounted.point(), "cat t/*/log");
        assert_eq!((code, printed), (1, "0\n1\n2\n".repeat(PARTITIONS as usize - 1)), "{said}");
        assert!(said.contains("t/7/log: Connection timed out"), "{said}");
    }
    let (code, printed) = run(&["cat", "-o", "cluster_timeout=200ms", &cluster.spec(), "t/*/log"]);
    assert!(code == 1 && printed.contains("t/7/log: "), "{printed}");
    let Some(mounted) = Mounted::with(cluster.spec(), "cluster_timeout=200ms") else { return };
    assert_eq!(output(&mounted, "echo t/[67]/by-offset/1"), "t/6/by-offset/1 t/7/by-offset/1\n");
    if has("busybox") {
        assert_eq!(bash(mounted.point(), "busybox tar cf - t/7/log").0, 1);
    }
    cluster.lead_last_by(1);
    wait_until("the partition is back", || bash(mounted.point(), "cat t/7/log").1 == "0\n1\n2\n");
}

/// The state of a broker with one partition, which doesn't report sizes and can refuse fetches.
#[derive(Default)]
struct Refusing {
    port: AtomicI64,
    end: AtomicI64,
    /// The error code for fetches.
    error: AtomicI16,
    refused: AtomicUsize,
}

impl Refusing {
    fn start(end: i64) -> (FakeBroker, Arc<Self>) {
        let state = Arc::new(Self { end: end.into(), ..Self::default() });
        let answering = state.clone();
        let broker = FakeBroker::start(move |request| answering.answer(request));
        state.port.store(broker.port().into(), SeqCst);
        (broker, state)
    }

    fn answer(&self, request: &Received) -> Reply {
        let (topic, end) = (TopicName("t".into()), self.end.load(SeqCst));
        match request.api {
            ApiKey::ApiVersions => request.answer(&versions(&[
                (ApiKey::Fetch, 4, 6),
                (ApiKey::ListOffsets, 1, 3),
                (ApiKey::Metadata, 0, 12),
            ])),
            ApiKey::Metadata => {
                let mut answer = metadata(&[(1, self.port.load(SeqCst).try_into().unwrap())], &[1]);
                answer.topics[0].name = Some(topic);
                answer.topics[0].topic_id = "00000000-0000-0000-0000-000000000002".parse().unwrap();
                request.answer(&answer)
            }
            ApiKey::ListOffsets => {
                let wanted: ListOffsetsRequest = request.decode();
                let offset = if wanted.topics[0].partitions[0].timestamp == -1 { end } else { 0 };
                let found = vec![ListOffsetsPartitionResponse::default().with_offset(offset)];
                let topic = ListOffsetsTopicResponse::default().with_name(topic).with_partitions(found);
                request.answer(&ListOffsetsResponse::default().with_topics(vec![topic]))
            }
            _ => {
                let data =
                    self.fetch(request.decode::<FetchRequest>().topics[0].partitions[0].fetch_offset, end);
                let topic = FetchableTopicResponse::default().with_topic(topic).with_partitions(vec![data]);
                request.answer(&FetchResponse::default().with_responses(vec![topic]))
            }
        }
    }

    fn fetch(&self, from: i64, end: i64) -> PartitionData {
        let data = PartitionData::default().with_high_watermark(end).with_last_stable_offset(end);
        let error = self.error.load(SeqCst);
        if error != 0 {
            self.refused.fetch_add(1, SeqCst);
            return data.with_error_code(error);
        }
        if from == end {
            // A broker holds back its answer while it has no new records.
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
        let records: Vec<u8> =
            (from..end).flat_map(|offset| Log::single_batch(offset, &offset.to_string())).collect();
        data.with_records(Some(records.into()))
    }
}

#[test]
fn a_denied_read_fails_at_once() {
    const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
    let (broker, state) = Refusing::start(30);
    state.error.store(TOPIC_AUTHORIZATION_FAILED, SeqCst);
    let Some(mounted) = Mounted::new(format!("kafka://{}", broker.address)) else { return };
    for command in
        ["cat t/*/log", "tail t/*/log", "cat t/*/tail-1", "cat t/*/by-offset/3", "tar cf - t/*/log"]
    {
        let (code, _, said) = bash(mounted.point(), command);
        assert!(
            code != 0 && said.contains("t/0/") && said.contains("Permission denied"),
            "{command}: {said}"
        );
        assert!(state.refused.swap(0, SeqCst) < 30, "{command}");
    }
    let shown = fs::metadata(mounted.path("t/0/log")).unwrap();
    assert!(shown.len() > 0 && shown.blocks() > 0, "the number of offsets gives an estimate");
}

#[test]
fn tail_neither_ends_nor_repeats_while_new_records_cannot_be_fetched() {
    const NOT_LEADER_OR_FOLLOWER: i16 = 6;
    let (broker, state) = Refusing::start(30);
    let options = "cluster_timeout=300ms,measure_wait=100ms";
    let Some(mounted) = Mounted::with(format!("kafka://{}", broker.address), options) else { return };
    let tail = Reader::start(&["tail", "-n", "2", "-s", "0.02", "-f"], &mounted.path("t/0/log"));
    let printed = || tail.text() + &tail.stderr();
    wait_until("tail prints", || printed() == "28\n29\n");
    let mut open = File::open(mounted.path("t/0/log")).unwrap();
    let before = open.metadata().unwrap().len();
    state.error.store(NOT_LEADER_OR_FOLLOWER, SeqCst);
    state.end.store(33, SeqCst);
    wait_until("the records are known", || output(&mounted, "cat t/0/offsets/latest") == "33\n");
    for _ in 0..2 {
        assert_eq!(open.metadata().unwrap().len(), before);
    }
    assert_ne!(bash(mounted.point(), "wc -c t/0/log").0, 0, "a new reader must not get the old size");
    state.error.store(0, SeqCst);
    wait_until("tail goes on", || printed().ends_with("32\n"));
    assert_eq!(printed(), lines(28..33, 1));
    let mut all = String::new();
    open.read_to_string(&mut all).unwrap();
    assert_eq!(all, lines(0..33, 1));
}

#[test]
#[ignore = "needs Python packages"]
fn duckdb_and_polars_get_all_rows_of_a_pattern() {
    let Some(python) = crate::common::python::with_packages() else { return };
    let (cluster, directory) = (
        FakeCluster::start(&log(100, 1, Compression::None)),
        Directory::of(&log(1200, 1000, Compression::None)),
    );
    let script = "import duckdb, polars; print(duckdb.sql(\"select count(*) from read_csv(\\x27t/*/log.csv\\x27)\").fetchall()[0][0], \
                  len(polars.read_ndjson(\"t/*/log.jsonl\")))";
    for (source, rows) in [(&*cluster.spec(), 100 * PARTITIONS), (directory.spec(), 1200)] {
        let Some(mounted) = Mounted::new(source) else { return };
        assert_eq!(
            output(&mounted, &format!("{}/python3 -c '{script}'", python.display())),
            format!("{rows} {rows}\n")
        );
    }
}

#[test]
#[ignore = "needs Python packages"]
fn duckdb_and_polars_read_a_range_while_its_log_grows() {
    let Some(python) = crate::common::python::with_packages() else { return };
    let cluster = crate::common::simulated::SimulatedCluster::computed(2, 4000);
    cluster.with(|state| state.round_trip = std::time::Duration::from_millis(40));
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    let script = r#"
import duckdb, polars
rows = duckdb.read_json("t/*/by-offset/0...jsonl").select("partition", "offset").fetchall()
found = [[offset for own, offset in rows if own == partition] for partition in (0, 1)]
found.append(polars.read_ndjson("t/0/by-offset/0...jsonl")["offset"].to_list())
print([len(offsets) >= 4000 and offsets == list(range(len(offsets))) for offsets in found])"#;
    let printed =
        cluster.growing(|| output(&mounted, &format!("{}/python3 -c '{script}'", python.display())));
    assert!(printed.ends_with("[True, True, True]\n"), "{printed}");
}
