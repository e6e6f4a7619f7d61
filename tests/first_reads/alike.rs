//! Random commands print the same bytes for a directory, a cluster, a backup, and mounts of them.

use std::fs::{self, File};
use std::io::BufRead as _;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::topic::{Topic, merge};
use crate::common::kafka::{Broker, Kafka};
use crate::common::model::{self, Isolation, Numbers};
use crate::common::mounted::{Mounted, has};
use crate::common::shown::ShownRecord;
use crate::common::size::scaled;
use crate::engines::brokers::TRANSACTIONS;
use crate::questions::{quiet, run};

const PARTITION_COUNTS: [usize; 4] = [3, 1, 24, 100];

/// Returns the records of one partition, or of all.
type Oracle<'a> = &'a dyn Fn(Option<usize>, Isolation) -> Vec<ShownRecord>;

/// Returns a command for the file `$f` of a mount. The same program says what is right, from a plain file.
fn random_tool(numbers: &mut Numbers) -> String {
    let count = [0, 1, 3, 40, 1000, 1_000_000][numbers.below(6)];
    match numbers.below(8) {
        0 => "cat $f".to_owned(),
        1 => format!("head -n {count} $f"),
        2 => format!("tail -qn {count} $f $f"),
        _ => {
            let program = ["tail", "busybox tail"][numbers.below(2)];
            format!("{program} {}{count} $f", ["-n ", "-n", "-n -", "-n +", "-c ", "-c +"][numbers.below(6)])
        }
    }
}

/// Returns flags of `topicfs cat`, and keeps the records that they choose.
fn random_flags(numbers: &mut Numbers, records: &mut Vec<ShownRecord>) -> String {
    let offset = numbers.below(1000) as i64;
    match numbers.below(6) {
        0 => {
            records.retain(|record| record.offset < offset);
            format!("--to {offset}")
        }
        1 => {
            records.retain(|record| record.offset >= offset);
            format!("--where '.offset >= {offset}'")
        }
        2 => "-o cache=off".to_owned(),
        _ => String::new(),
    }
}

fn check_random_commands(
    numbers: &mut Numbers,
    directory: &Path,
    [data, cluster]: [&str; 2],
    partitions: usize,
    oracle: Oracle<'_>,
) {
    run(&directory, 0, &format!("topicfs backup {cluster} backup t"));
    let backup = directory.join("backup");
    let sources = [data, cluster, backup.to_str().unwrap()];
    let mounts = Vec::from_iter(sources.iter().filter_map(Mounted::new));
    for _ in 0..12 {
        let partition = (numbers.below(2) == 0).then(|| numbers.below(partitions));
        let (view, isolation) =
            [("@uncommitted", Isolation::Uncommitted), ("", Isolation::Committed)][numbers.below(2)];
        let (name, render) = [("log", model::text as fn(&[ShownRecord]) -> Vec<u8>), ("log.tsv", model::tsv)]
            [numbers.below(2)];
        let path =
            format!("t/{}{view}/{name}", partition.map_or("all".to_owned(), |number| number.to_string()));
        let mut records = oracle(partition, isolation);
        fs::write(directory.join("plain"), render(&records)).unwrap();
        for tool in [random_tool(numbers), random_tool(numbers)] {
            for mounted in &mounts {
                quiet(
                    &directory,
                    &format!(
                        "f=plain; {tool} > expected; f={:?}; {tool} | cmp - expected",
                        mounted.path(&path)
                    ),
                );
            }
        }
        let flags = random_flags(numbers, &mut records);
        fs::write(directory.join("expected"), render(&records)).unwrap();
        for source in sources {
            run(
                &directory,
                0,
                &format!("topicfs cat -o cache_dir=$PWD/cache {flags} {source} {path} | cmp - expected"),
            );
        }
    }
}

#[test]
#[ignore = "starts many programs"]
fn random_commands_print_the_records_of_the_model() {
    for seed in (0..scaled(8)).filter(|_| has("busybox")) {
        let numbers = &mut Numbers::new(80 + seed as u64);
        let count = PARTITION_COUNTS[seed % PARTITION_COUNTS.len()];
        let topic = Topic::random(numbers, count);
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("data");
        topic.write(&data);
        let oracle = |partition: Option<usize>, isolation| match partition {
            Some(number) => topic.partitions[number].records(isolation),
            None => topic.merged(isolation),
        };
        check_random_commands(
            numbers,
            directory.path(),
            [data.to_str().unwrap(), &topic.cluster.spec()],
            count,
            &oracle,
        );
    }
}

/// Parses the output of kcat for the format `%o %T %K %S %k%s`.
fn parse_records(mut rest: &[u8]) -> Vec<ShownRecord> {
    let mut records = Vec::new();
    while !rest.is_empty() {
        let mut words = rest.splitn(5, |byte| *byte == b' ');
        let [offset, timestamp, key_len, value_len] =
            [(); 4].map(|()| str::from_utf8(words.next().unwrap()).unwrap().parse::<i64>().unwrap());
        rest = words.next().unwrap();
        let [key, value] =
            [key_len, value_len].map(|len| Some(rest.split_off(..usize::try_from(len).ok()?)?.to_vec()));
        records.push(ShownRecord { offset, timestamp, key, value, headers: Vec::new() });
    }
    records
}

#[test]
#[ignore = "needs a JVM"]
fn random_commands_print_the_records_of_kcat() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat") && has("busybox")) else { return };
    let broker = Broker::with(&mut kafka, TRANSACTIONS);
    broker.start(&mut kafka);
    let boot = &broker.boot;
    kafka.run(&["create", boot, "t", "1,1,1"]);
    for (seed, codec) in [("1", "lz4"), ("2", "none"), ("3", "zstd")] {
        kafka.run(&["scatter", boot, "t", "16000", seed, codec, "true"]);
    }
    let directory = tempfile::tempdir().unwrap();
    let [all, committed] = ["read_uncommitted", "read_committed"].map(|level| {
        [0, 1, 2].map(|number| {
            quiet(&directory, &format!("kcat -Ceq -b {boot} -t t -p {number} -X isolation.level={level} -f '%o %T %K %S %k%s' > theirs"));
            parse_records(&fs::read(directory.path().join("theirs")).unwrap())
        })
    });
    let oracle = |partition: Option<usize>, isolation| {
        let partitions = if isolation == Isolation::Committed { &committed } else { &all };
        partition.map_or_else(|| merge(partitions.iter().cloned()), |number| partitions[number].clone())
    };
    for seed in 0..scaled(3) {
        let sources = [&broker.data().display().to_string(), &*format!("kafka://{boot}")];
        check_random_commands(&mut Numbers::new(80 + seed), directory.path(), sources, 3, &oracle);
    }
    broker.stop(&mut kafka);
}

#[test]
fn a_long_merge_reports_a_corrupt_batch_once_and_has_all_other_records() {
    for seed in 0..scaled(20) {
        let numbers = &mut Numbers::new(180 + seed as u64);
        let mut topic = Topic::random(numbers, PARTITION_COUNTS[seed % 2]);
        let sound = model::text(&topic.merged(Isolation::Uncommitted));
        let entries = &mut topic.partitions[0].segments[numbers.below(2)].entries;
        let index = numbers.below(entries.len());
        *entries[index].bytes.last_mut().unwrap() ^= 1;
        entries[index].records.clear();
        let expected = model::text(&topic.merged(Isolation::Uncommitted));
        let directory = tempfile::tempdir().unwrap();
        topic.write(&directory.path().join("data"));
        let (output, said) = run(&directory, 1, "topicfs cat data t@uncommitted");
        assert!(output.as_bytes() == expected && said.lines().count() == 1, "seed {seed}: {said}");
        let (output, _) = run(&directory, 1, "topicfs cat -o on_damage=error data t@uncommitted");
        assert!(
            sound.starts_with(output.as_bytes()) && expected.starts_with(output.as_bytes()),
            "seed {seed}"
        );

        let Some(mounted) = Mounted::new(directory.path().join("data")) else { continue };
        assert!(
            quiet(&mounted.point(), "cat t@uncommitted@salvaged/log").as_bytes() == expected,
            "seed {seed}"
        );
        let file = File::open(mounted.path("t@uncommitted@salvaged/log")).unwrap();
        for at in (0..10).map(|_| numbers.below(expected.len() - 5000)) {
            let mut again = [0; 5000];
            file.read_exact_at(&mut again, at as u64).unwrap();
            assert!(expected[at..].starts_with(&again), "seed {seed}: the bytes at {at} have changed");
        }
    }
}

#[test]
fn a_first_merge_decodes_each_batch_once() {
    let topic = Topic::random(&mut Numbers::new(1), 3);
    let data = tempfile::tempdir().unwrap();
    topic.write(data.path());
    let Some(mounted) = Mounted::new(data.path()) else { return };
    let file = File::open(mounted.path("t/all/log")).unwrap();
    let before = mounted.metric("topicfs_decoded_bytes_total");
    let len = std::io::BufReader::new(file).split(b'\n').map(|line| line.unwrap().len() as u64).sum::<u64>();
    let decoded = mounted.metric("topicfs_decoded_bytes_total") - before;
    assert!((len..len * 11 / 10).contains(&decoded), "{decoded} for {len}");
}

#[test]
fn a_merge_that_is_read_backwards_has_the_same_bytes_and_is_rendered_few_times() {
    for seed in 0..scaled(8) {
        let numbers = &mut Numbers::new(280 + seed as u64);
        let topic = Topic::random(numbers, PARTITION_COUNTS[seed % PARTITION_COUNTS.len()]);
        let expected = model::text(&topic.merged(Isolation::Uncommitted));
        let data = tempfile::tempdir().unwrap();
        topic.write(data.path());
        let Some(mounted) = Mounted::new(data.path()) else { return };
        let file = File::open(mounted.path("t/all@uncommitted/log")).unwrap();
        let mut end = expected.len();
        while end > 0 {
            let start = end.saturating_sub(1 + numbers.below(16_384));
            let mut read = vec![0; end - start];
            file.read_exact_at(&mut read, start as u64).unwrap();
            assert!(read == expected[start..end], "seed {seed}: {start}..{end}");
            end = start;
        }
        // Each new start of the merge renders at most the whole file.
        let rendered = mounted.metric("topicfs_rendered_bytes_total");
        assert!(rendered < 12 * expected.len() as u64, "seed {seed}: {rendered} for {}", expected.len());
    }
}
