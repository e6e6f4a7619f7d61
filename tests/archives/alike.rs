//! A tar file and a bucket give the same results as the directory, which other tests compare with Kafka's answers.

use std::path::Path;

use super::script;
use crate::common::mounted::has;
use crate::common::process::Run;
use crate::common::size::{scaled_minimum, some_of};
use crate::common::store::Store;
use crate::common::{fixtures, sample};

/// Runs `commands` for each of the sources as `$s`, and compares status and output. Returns the output.
#[track_caller]
fn compare(store: &Store, directory: &Path, sources: &[String], commands: &str) -> String {
    let run = |source: &String| {
        let (code, output, _) =
            script(Some(store), directory, &format!("set +e; s='{source}'; {commands}")).outcome();
        (code, output.replace(source, "SOURCE"))
    };
    let expected = run(&sources[0]);
    for source in &sources[1..] {
        let found = run(source);
        let difference = found.1.lines().zip(expected.1.lines()).find(|(found, expected)| found != expected);
        assert!(
            found == expected,
            "{source}: {commands}: status {} for {}; {difference:?}",
            found.0,
            expected.0
        );
    }
    expected.1
}

#[test]
#[ignore = "needs an S3 server"]
fn all_fixtures_give_the_same_bytes() {
    let Some(store) = Store::start() else { return };
    let whole = fixtures::cases().into_iter().flat_map(|case| case.data_dirs());
    let stores = ["remote/kafka-tiered-storage", "aiven-derived"]
        .map(|name| fixtures::case("4.3.1", "tiered").dir.join(name));
    let damaged = fixtures::damage_cases().into_iter().map(|case| case.data());
    let directories: Vec<_> = some_of(whole.chain(damaged)).chain(stores).collect();
    store.upload(fixtures::dir(), "");
    let mut lines = 0;
    for directory in &directories {
        // Each command looks through its cache, so a shared one would make the test quadratic.
        let scratch = tempfile::tempdir().unwrap();
        let name = directory.strip_prefix(fixtures::dir()).unwrap().display();
        let pack = format!("tar -C '{}' -cSf one.tar '{name}'", fixtures::dir().display());
        script(None, scratch.path(), &pack).succeed();
        let sources =
            [directory.display().to_string(), format!("one.tar/{name}"), format!("s3://logs/{name}")];
        // Each command begins without knowledge of the segments.
        let commands = "t cat $s '*/[0-9]*/log.jsonl' '*/[0-9]*/tail'; echo $?; t cat $s '*/[0-9]*/by-time/1970..2100.tsv'; t verify $s";
        lines += compare(&store, scratch.path(), &sources, commands).lines().count();
    }
    assert!(
        directories.len() > scaled_minimum(150) && lines > scaled_minimum(50_000),
        "{} directories, {lines} lines",
        directories.len()
    );
}

#[test]
#[ignore = "needs an S3 server"]
fn all_commands_work_as_on_a_directory() {
    if !has("jq") {
        return;
    }
    let (Some(store), data) = (Store::start(), sample::data()) else { return };
    let prepare = "mkdir up; tar -cSf up/b.tar data; gzip -1k up/b.tar; rclone copy up store:logs";
    script(Some(&store), data.path(), prepare).succeed();
    store.upload(&data.path().join("data"), "a b+c/data");
    let sources =
        ["./data", "up/b.tar/data", "up/b.tar.gz/data", "s3://logs/a b+c/data", "s3://logs/b.tar/data"]
            .map(str::to_owned);
    let files = "orders-0/00000000000000000000";
    for (commands, shown) in [
        ("t manifest \"$s\" | cut -f 1,2,4-", "segment"),
        (&format!("t dump --deep-iteration \"$s/{files}.log\" \"$s/{files}.index\""), "baseOffset"),
        (&format!("t verify \"$s/{files}.timeindex\" \"$s/orders-1\" 2>&1"), "0 problems"),
        (
            "rm -rf out; t salvage --out out \"$s\" orders && cat out/*/*.log out/*/*index | cksum",
            "kept 3 partitions",
        ),
        ("t diff \"$s\" data", "the same"),
        (
            "rm -rf out; t reindex --into out \"$s\" orders/0 > report && cmp out/*/*0.index data/orders-0/*0.index && echo equal",
            "equal",
        ),
        ("t groups \"$s\"", "warehouse"),
        ("t topics --json \"$s\" | jq -c '[.topic, .records, .bytes]'", "4259"),
        ("t grep order-5511 \"$s\" | sort", "delivered"),
        (
            "rm -rf out; mkdir out; t copy --create \"$s\" orders out && t cat out orders/log.jsonl",
            "order-5511",
        ),
        (
            "t cat \"$s\" sensors/0@decoded/log payments/0@committed/log customers/0/by-key/customer-1001",
            "tea-house",
        ),
        (
            "t cat \"$s\" orders/tail-7.jsonl orders/by-time/2026-11-28T10.jsonl orders/1/by-offset/77.json",
            "order-",
        ),
        ("t cat \"$s\" 'orders/0/segments/*' 'orders/0/dump/*index*' 'orders/0/offsets/[el]*' | cksum", " "),
        (
            "t ls -o listing=full \"$s\" orders/0 orders/0/by-time orders/0/by-segment orders/0/offsets",
            "2026-11-28",
        ),
    ] {
        super::assert_has(&compare(&store, data.path(), &sources, commands), shown);
    }
}

#[test]
#[ignore = "needs an S3 server"]
fn a_segment_whose_name_is_too_high_loses_no_record_in_a_bucket() {
    let (Some(store), scratch) = (Store::start(), tempfile::tempdir().unwrap()) else { return };
    let data = fixtures::dir().join("damage/name-too-high/data");
    store.upload(&data, "data");
    let sources = [data.display().to_string(), "s3://logs/data".to_owned()];
    let names = [
        "by-offset/27",
        "by-offset/27...txt",
        "by-offset/..28.txt",
        "by-offset/last-54...txt",
        "by-key/k27",
        "by-segment/00000000000000000030",
    ];
    for name in names.map(|name| name.replace("...", "..80.")) {
        let output = compare(
            &store,
            scratch.path(),
            &sources,
            &format!("t cat $s seg-size/0/{name} seg-size/0/by-offset/27"),
        );
        assert!(output.len() > 100, "{name}: {output}");
    }
    assert_eq!(compare(&store, scratch.path(), &sources, "t grep -c . $s"), "seg-size/0:80\n");
}

#[test]
#[ignore = "needs an S3 server"]
fn a_partition_or_segment_keeps_the_checkpoints_above_it() {
    let (Some(store), data) = (Store::start(), sample::data()) else { return };
    let hide = "printf '0\\n1\\norders 0 700\\n' > data/log-start-offset-checkpoint; tar -cSf b.tar data";
    script(None, data.path(), hide).succeed();
    store.upload(&data.path().join("data"), "data");
    for part in ["orders-0", "orders-0/00000000000000000000.log"] {
        let sources = ["data", "b.tar/data", "s3://logs/data"].map(|root| format!("{root}/{part}"));
        let output = compare(&store, data.path(), &sources, "t cat $s orders/0/log.tsv | cut -f 1");
        assert!(output.starts_with("700\n701\n"), "{part}");
    }
}

#[test]
#[ignore = "needs an S3 server"]
fn configurations_come_from_the_metadata_in_the_archive() {
    if !has("jq") {
        return;
    }
    let (Some(store), scratch) = (Store::start(), tempfile::tempdir().unwrap()) else { return };
    for (case, name) in [("kraft", "metadata"), ("epochs", "data")] {
        fixtures::copy_into(
            &fixtures::case("4.4.0", case).data_dirs()[0],
            &scratch.path().join("deep").join(name),
        );
    }
    script(None, scratch.path(), "tar -cSf b.tar deep").succeed();
    store.upload(&scratch.path().join("deep"), "deep");
    let sources = ["deep/data,deep/metadata", "b.tar", "s3://logs"].map(str::to_owned);
    let configs = compare(
        &store,
        scratch.path(),
        &sources,
        "t cat $s '*/info.json' | jq -c '[.topic, .cluster_topic_id, .configs]'",
    );
    super::assert_has(&configs, r#"["ep","kNpMn7RyQUurHNTgh0OoxA""#);
}
