//! The pieces of files. A model and Kafka's consumer say which records they have together.

use std::fs;

use kafka_protocol::records::Compression;
use proptest::prelude::*;
use serde_json::Value;

use super::READ_ALL;
use crate::common::batches::{Plan, encode, plain_batch};
use crate::common::fixtures::{self, Reading};
use crate::common::model::{self, Directory, Isolation, Model, Segment};
use crate::common::mounted::has;
use crate::common::process::Run;
use crate::common::script::sh;
use crate::common::shown::{self, ShownRecord};
use crate::common::simulated::SimulatedCluster;
use crate::common::size::{scaled, some_of};
use crate::common::{logs, sample};
use crate::questions::quiet_if_ended;
use crate::questions::{quiet, run, says};

/// Returns the records of all pieces, and the length of each line.
fn pieces(source: &str, flags: &str) -> (Vec<ShownRecord>, Vec<usize>) {
    let scratch = tempfile::tempdir().unwrap();
    let script = format!("topicfs splits {source} {flags} > lines && {READ_ALL} --format jsonl {source}");
    let records = shown::records(sh(scratch.path(), &script).succeed().as_bytes());
    (records, fs::read_to_string(scratch.path().join("lines")).unwrap().lines().map(str::len).collect())
}

proptest! {
    #![proptest_config(logs::config(60, 64))]

    #[test]
    fn the_pieces_of_any_log_have_each_record_once(
        plan in logs::small_log(),
        size in prop::sample::select(vec![200, 700, 5000]),
        is_committed in any::<bool>(),
        skipped in prop::array::uniform2(0..8_i64),
    ) {
        let model = plan.model();
        let directory = plan.write(&model);
        let from = model.segments[0].base + skipped[0];
        let to = from.max(model.log_end() + 2 - skipped[1]);
        let committed = if is_committed { "" } else { "-o isolation=read_uncommitted" };
        // A start that the log lacks is a fault.
        let option = if (model.start()..=model.log_end()).contains(&from) { "" } else { "-o on_damage=skip" };
        let (records, _) = pieces(&format!("{option} {}", directory.spec()), &format!("t --size {size} --from {from} --to {to} {committed}"));
        let mut expected = model.records(if is_committed { Isolation::AtRest } else { Isolation::Uncommitted });
        expected.retain(|record| (from..to).contains(&record.offset));
        prop_assert_eq!(model::tsv(&records), model::tsv(&expected));
    }
}

#[test]
fn the_pieces_of_real_logs_have_the_records_of_kafkas_consumer() {
    let mut all = Vec::from_iter(fixtures::cases().iter().flat_map(fixtures::Case::partitions));
    all.retain(|partition| partition.reading == Reading::AsOnDisk && !partition.topic.starts_with("__"));
    // The partitions with transactions come first.
    all.sort_by_key(|partition| partition.committed_differ().is_none());
    let mut divided = 0;
    for partition in all.iter().take(scaled(150)) {
        let bytes: u64 = fs::read_dir(&partition.dir)
            .unwrap()
            .flatten()
            .filter(|file| file.path().extension() == Some("log".as_ref()))
            .map(|file| file.metadata().unwrap().len())
            .sum();
        let source = format!("-o on_damage=skip {}", partition.dir.parent().unwrap().display());
        let flags = format!("{}/{} --size {}", partition.topic, partition.number, bytes / 4 + 1);
        let committed = partition.committed_differ().map(|_| ("", partition.committed_at_rest()));
        for (isolation, expected) in
            [("-o isolation=read_uncommitted", partition.records())].into_iter().chain(committed)
        {
            let (records, lines) = pieces(&source, &format!("{flags} {isolation}"));
            assert!(
                records == Vec::from_iter(expected.iter().map(ShownRecord::from)),
                "{source} {flags} {isolation}"
            );
            divided += usize::from(lines.len() > 1);
        }
    }
    assert!(divided > 3, "{divided}");
}

#[test]
fn each_kind_of_files_is_read_in_pieces_from_any_directory() {
    if !has("tar") {
        return;
    }
    let data = sample::data();
    let prepare = "tar -cf data.tar data; topicfs backup data backup; cp -r data packed; find packed -name '*.log' | xargs gzip";
    run(&data, 0, prepare);
    for source in ["data", "data.tar", "backup", "packed"] {
        for (topic, chosen, shown) in some_of([
            ("payments", "--committed", "--format tsv"),
            ("orders", "--from 2026-11-24T10:00 --to 2026-11-27", "--key order-5003"),
            ("shipments", "", "--decoded"),
            ("customers", "--from 700", "--format log"),
            ("app-logs", "", "--format log --where '.offset % 97 == 0'"),
        ]) {
            let whole = quiet_if_ended(&data, &format!("topicfs cat {chosen} {shown} data '{topic}/*/log'"));
            let script = format!(
                "topicfs splits --size 60K {chosen} {source} {topic} > lines
                 mkdir -p other; cd other; mv ../lines .; XDG_CACHE_HOME=$PWD/cache {READ_ALL} {shown} ../{source}; test ! -e cache"
            );
            assert!(quiet_if_ended(&data, &script) == whole && !whole.is_empty(), "{script}");
        }
    }
    says(
        &data,
        2,
        "gzip data.tar; topicfs splits data.tar.gz",
        "a compressed tar file can't be read in splits",
    );
}

#[test]
fn the_pieces_of_a_tiered_store_have_the_records_of_its_broker() {
    let aiven = fixtures::dir().join("aiven");
    let scratch = tempfile::tempdir().unwrap();
    for variant in ["plain", "compressed-encrypted"] {
        let source = format!("-o tiered_key={0}/keys/private.pem {0}/{variant}/remote", aiven.display());
        let script = format!(
            "topicfs splits --size 1K {source} orders/0 > lines; test $(wc -l < lines) -gt 1
             {READ_ALL} --format log {source} | cmp - <(find {}/{variant}/broker/orders-0 -name '*.log' | sort | xargs cat)",
            aiven.display()
        );
        quiet(&scratch, &script);
    }
}

#[test]
fn a_piece_fails_if_its_records_are_gone_or_changed() {
    let batch = |offset: i64, value: &str| plain_batch([ShownRecord::new(offset, 1_800_000_000_000, value)]);
    let cut = "truncate -s -1 t-0/$file";
    let replace = "cp other t-0/$file";
    for base in [0, 1] {
        for change in ["rm t-0/$file", "rm -r t-0", cut, replace] {
            let data = Directory::default();
            data.write_segment(0, &batch(0, "a"));
            data.write_segment(1, &batch(1, "b"));
            fs::write(data.path().join("other"), batch(base, "x")).unwrap();
            let read = format!("topicfs cat --split \"$(sed -n {}p lines)\" .", base + 1);
            quiet(&data.path(), "topicfs splits --size 1 . > lines");
            data.append(1, &batch(2, "later"));
            assert_eq!(quiet(&data.path(), &format!("{READ_ALL} .")), "a\nb\n");
            // Some file systems keep times only in steps.
            let script = format!(
                "file={base:020}.log; sleep 0.02; truncate -s {} t-0/{:020}.log; {change}; {read}",
                batch(1, "b").len(),
                1
            );
            assert_eq!(says(&data.path(), 1, &script, &format!("{base:020}.log")), "", "{script}");
        }
    }
}

/// The simulated user may not read configurations.
#[test]
fn compaction_of_a_live_topic_is_named_by_its_plan_or_by_its_piece() {
    let warning = "t is compacted, so a split may have fewer records";
    let scratch = tempfile::tempdir().unwrap();
    for removed in [0..1, 0..3, 3..6, 4..5, 6..9, 8..9] {
        let cluster = SimulatedCluster::start(1, 0);
        [0..3, 3..6, 6..9, 9..10].into_iter().for_each(|offsets| drop(cluster.fill(0, offsets, 0)));
        // The cache would keep the records from before the compaction for a minute.
        let plan = format!("topicfs splits -o cache=off --to 9 {} > lines", cluster.spec());
        let read = format!("{READ_ALL} {}", cluster.spec());
        assert_eq!(quiet(&scratch, &format!("{plan}; {read}")).lines().count(), 9);
        cluster.with(|state| state.logs[0].compact(|record| removed.contains(&record.offset)));
        assert_eq!(says(&scratch, 0, &read, warning).lines().count(), 9 - removed.clone().count());
        let (_, said) = run(&scratch, 0, &format!("{plan}; {read}"));
        assert_eq!(said.matches(warning).count(), 1, "{said}");
        // The plan looks only at the first answer.
        if removed.start == 0 {
            says(&scratch, 0, &plan, warning);
        }
    }
}

#[test]
#[ignore = "needs a large input"]
fn a_line_fits_into_an_argument() {
    let record = |offset: i64| ShownRecord::new(offset, 1_800_000_000_000, "a");
    let of_one = |offset| Segment {
        base: offset,
        entries: encode(&Plan::of(vec![record(offset)], Compression::None)),
    };
    let transaction = |number: i64| {
        let producer = i64::MAX - number % 3;
        let data = Plan {
            producer,
            is_transactional: true,
            ..Plan::of(vec![record(2 * number)], Compression::None)
        };
        [encode(&data), encode(&Plan::marker(2 * number + 1, producer, number % 10 == 0))].concat()
    };
    let many_aborts = vec![Segment { base: 0, entries: (0..6000).flat_map(transaction).collect() }];
    for segments in [(0..1500).map(of_one).collect(), many_aborts] {
        let model = Model { segments, ..Model::default() };
        let directory = Directory::of(&model);
        let (records, lines) = pieces(directory.spec(), "--committed");
        assert!(records == model.records(Isolation::Committed));
        assert!(lines.len() < 10 && lines.iter().sum::<usize>() > 128 << 10, "{lines:?}");
    }
}

#[test]
fn a_line_says_what_it_has_and_is_refused_elsewhere() {
    let data = sample::data();
    let lines = quiet(
        &data,
        "topicfs splits --size 100K -o isolation=read_uncommitted data orders/0 | tee lines; head -1 lines > one; cp -r data copy",
    );
    let lines: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(lines.len() == 3 && lines[0]["from"] == 0 && lines[0]["to"] == lines[1]["from"], "{lines:?}");
    assert!(lines.iter().all(|line| (80_000..120_000).contains(&line["bytes"].as_i64().unwrap())));
    assert_eq!(lines[0]["to"], quiet(&data, "topicfs cat --split @one data").lines().count());
    for (script, message) in [
        ("cat --split @one copy", "the split was planned for"),
        ("cat --split @one --committed data", "planned with isolation=read_uncommitted"),
        ("cat --split @one data orders", "cannot be used with"),
        ("cat --split @one --from 5 data", "cannot be used with"),
        ("cat --split @lines data", "expected one line of `topicfs splits`"),
        ("cat --split '{\"topicfs_split\":2}' data", "another release"),
        ("splits --size 0 data", "expected a size above 0"),
        ("splits data order", "did you mean"),
        ("cat --format jsonl --types '{}' data orders", "--types needs --format arrow"),
        ("cat --format arrow --types '{\"key\":\"long\"}' data orders", "unknown variant `long`"),
        ("grep --format arrow a data", "--format arrow needs cat or tail"),
    ] {
        assert_eq!(says(&data, 2, &format!("topicfs {script}"), message), "");
    }
}

#[test]
fn a_users_own_format_named_arrow_wins() {
    let script = r#"echo 'formats: {arrow: "-> %o\n"}' > own.yaml; topicfs cat --config own.yaml --format arrow data orders/0/head-2"#;
    assert_eq!(quiet(&sample::data(), script), "-> 0\n-> 1\n");
}
