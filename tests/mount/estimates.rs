//! The estimate of a closed file is one to four times its size, and costs a few samples.

use std::fs;

use kafka_protocol::records::Compression;

use crate::common::batches::{self, Plan};
use crate::common::model::{Directory, Model, Numbers, Segment};
use crate::common::mounted::Mounted;
use crate::common::script::{bash, made_by};
use crate::common::shown::ShownRecord;
use crate::common::simulated::computed::{LINE_BYTES, TERABYTE};
use crate::common::simulated::{FIRST_TIME, SimulatedCluster};
use crate::common::size::scaled;
use crate::common::store::Store;

const CODECS: [Compression; 5] =
    [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];
const FILES: [&str; 7] =
    ["0/log", "0/log.jsonl", "0/log.tsv", "all/log.csv", "0/log.log", "0/log.dump", "0@decoded/log"];

/// Appends batches of one codec, and records of one size. Their values are random, or shrink up to a hundredfold.
fn add_stretch(plans: &mut Vec<Plan>, codec: Compression, numbers: &mut Numbers) {
    let width = [100, 1000, 20_000][numbers.below(3)];
    let random_len = width / [1, 5, 100][numbers.below(3)];
    let per_batch = ([4000, 16_000, 200_000][numbers.below(3)] / width).max(1);
    // Compaction has left one offset of so many.
    let stride = [1, 1, 50][numbers.below(3)];
    for _ in 0..(1 + numbers.below(4)) * 400_000 / (width * per_batch) {
        let first = plans.last().map_or(0, |plan| plan.last + stride);
        let record = |index| {
            let mut value = Vec::from_iter(numbers.bytes(random_len).iter().map(|byte| b'a' + byte % 26));
            value.resize(width, b' ');
            ShownRecord::new(first + index as i64 * stride, FIRST_TIME, value)
        };
        plans.push(Plan::of((0..per_batch).map(record).collect(), codec));
    }
}

/// Takes all estimates before any file is read.
fn assert_believable(mounted: &Mounted, files: &[&str], case: &str) {
    let paths = Vec::from_iter(files.iter().map(|file| mounted.path(&format!("t/{file}"))));
    let estimates = Vec::from_iter(paths.iter().map(|path| fs::metadata(path).unwrap().len()));
    for (path, estimate) in paths.iter().zip(estimates) {
        let size = fs::read(path).unwrap().len() as u64;
        assert!((size..=4 * size).contains(&estimate), "{case}, {}: {estimate} for {size}", path.display());
    }
}

#[test]
fn estimates_are_believable_even_if_the_records_and_their_codec_change_midway() {
    for seed in 0..scaled(15_usize) {
        let mut numbers = Numbers::new(seed as u64);
        let mut plans = Vec::new();
        add_stretch(&mut plans, CODECS[seed % 5], &mut numbers);
        add_stretch(&mut plans, CODECS[numbers.below(5)], &mut numbers);
        let entries = plans.iter().flat_map(batches::encode).collect();
        let directory =
            Directory::of(&Model { segments: vec![Segment { base: 0, entries }], ..Model::default() });
        let cluster = SimulatedCluster::start(1, 0);
        cluster.with(|state| plans.into_iter().for_each(|plan| state.logs[0].append_batch(plan)));
        for source in [directory.spec(), &cluster.spec()] {
            let Some(mounted) = Mounted::new(source) else { return };
            assert_believable(&mounted, &FILES, &format!("seed {seed}, {source}"));
        }
    }
}

#[test]
#[ignore = "needs a server"]
fn estimates_are_believable_in_archives_and_for_parts_of_a_log() {
    let Some(store) = Store::start() else { return };
    let scratch = made_by(
        r#"mkdir d; seq -f %06.0f 0 39999 | awk '{ printf "0\t1700000%s\tk\t%0500d\n", $1, $1 }' |
        topicfs append --create -o segment.bytes=8M d t/0/append.tsv; cp -r d gz; gzip -1 gz/t-0/*.log; topicfs backup d backup"#,
    );
    store.upload(&scratch.path().join("d"), "d");
    let files = [
        "0/log",
        "0/log.jsonl",
        "0/tail.tsv",
        "0/by-offset/33000..36000.csv",
        "0/by-time/1700000017000..1700000021000.txt",
    ];
    let local = |name| scratch.path().join(name).display().to_string();
    // Without a readable index, a period counts as whole segments.
    for (source, count) in
        [(local("d"), 5), ("s3://logs/d".to_owned(), 5), (local("gz"), 4), (local("backup"), 4)]
    {
        let Some(mounted) = store.mount(&source, "") else { return };
        assert_believable(&mounted, &files[..count], &source);
        let size = fs::metadata(mounted.path("t/0/log")).unwrap().len();
        assert_eq!(size, 40_000 * 501, "{source}: a measured file has its exact size");
    }
}

#[test]
#[ignore = "needs a server"]
fn a_tail_goes_by_the_last_records_however_large_their_batches_are() {
    let Some(store) = Store::start() else { return };
    for (first_width, per_batch) in [(500, 5000), (5, 900), (5000, 900)] {
        let batch = |number: i64| {
            let value = vec![b'a'; if number < 2 { first_width } else { 500 }];
            let record = |index| ShownRecord::new(number * per_batch + index, FIRST_TIME, value.clone());
            batches::encode(&Plan::of((0..per_batch).map(record).collect(), Compression::Lz4))
        };
        let segments = [0..2, 2..20].map(|numbers| Segment {
            base: numbers.start * per_batch,
            entries: numbers.flat_map(batch).collect(),
        });
        let directory = Directory::of(&Model { segments: segments.into(), ..Model::default() });
        // A copy keeps the batches, and has indexes.
        let scratch = made_by(&format!("topicfs salvage -o d {}", directory.spec()));
        let local = scratch.path().join("d");
        store.upload(&local, &format!("d{first_width}"));
        for source in [local.display().to_string(), format!("s3://logs/d{first_width}")] {
            let Some(mounted) = store.mount(&source, "") else { return };
            assert_believable(&mounted, &["0/tail.tsv"], &format!("{first_width}, {source}"));
        }
    }
}

#[test]
fn a_range_is_believable_wherever_it_lies_in_large_batches() {
    let batch = |offsets: std::ops::Range<i64>| {
        let record = |offset| ShownRecord::new(offset, FIRST_TIME, vec![b'a'; 500]);
        batches::encode(&Plan::of(offsets.map(record).collect(), Compression::None))
    };
    let entries = [0..300, 300..600, 600..2600, 2600..4600, 4600..6600].into_iter().flat_map(batch).collect();
    let directory =
        Directory::of(&Model { segments: vec![Segment { base: 0, entries }], ..Model::default() });
    let scratch = made_by(&format!("topicfs salvage -o d {}", directory.spec()));
    let Some(mounted) = Mounted::new(scratch.path().join("d")) else { return };
    assert_believable(
        &mounted,
        &["0/by-offset/700..4500.csv", "0/by-offset/3000..6000.csv"],
        "large batches",
    );
}

#[test]
fn a_wide_terabyte_takes_a_few_samples_and_a_listing_none() {
    let cluster = SimulatedCluster::computed(1000, TERABYTE / 1000);
    let Some(mounted) = Mounted::new(cluster.spec()) else { return };
    assert_eq!(bash(mounted.point(), "ls -l t/all t/1?/log && du t/1 && find t/2 -size +1").0, 0);
    assert_eq!(cluster.take_traffic().batch_bytes, 0);
    let size_of = |label: &str| fs::metadata(mounted.path(&format!("t/{label}/log"))).unwrap().len();
    let true_size = TERABYTE as u64 * LINE_BYTES as u64;
    for estimate in [size_of("all"), (0..1000).map(|partition| size_of(&partition.to_string())).sum()] {
        assert!((true_size..3 * true_size).contains(&estimate), "{estimate}");
    }
    assert!(cluster.take_traffic().batch_bytes < 500_000);
}

#[test]
fn sparse_archives_are_whole_before_and_after_du() {
    let scratch = made_by("mkdir d; seq 1000 | topicfs append --create d t/0");
    let Some(mounted) = Mounted::new(scratch.path().join("d")) else { return };
    for file in ["t/0/log", "t/0/by-offset/0..500.txt", "t/0/by-offset/7", "t/0/offsets/latest", "README.txt"]
    {
        let copy = format!("tar -Scf - {file} | tar -xO | cmp - {file}");
        let (code, printed, said) =
            bash(mounted.point(), &format!("du {file} && {copy} && du {file} >&2 && {copy}"));
        assert_eq!((code, printed), (0, format!("0\t{file}\n")), "{said}");
    }
}
