//! The requests that reading a bucket takes, and changes of a bucket while it is mounted.

use std::io::Read;

use tempfile::TempDir;

use super::{assert_has, ends_with, script};
use crate::common::mounted::{self, wait_until};
use crate::common::process::Run;
use crate::common::sample;
use crate::common::store::Store;

const RECORDS: usize = 48_000;

/// Uploads `data/large-0`: three segments of 20 MB or less, with one record a second. The last indexes are preallocated.
fn large(store: &Store) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let make = format!(
        r#"mkdir data; awk 'BEGIN {{ for (n = 0; n < {RECORDS}; n++) printf "{{\"timestamp\":%d000,\"value\":\"%01000d\"}}\n", 1700000000 + n, n }}' |
           t append --create -o segment.bytes=20000000,segment.ms=999999999,max.message.bytes=16384 data large/0/append.jsonl
           truncate -s 10M $(ls data/large-0/*.index | tail -n 1)"#
    );
    script(None, directory.path(), &make).succeed();
    store.upload(&directory.path().join("data"), "data");
    directory
}

fn total(requests: &[(String, usize)]) -> usize {
    requests.iter().map(|(_, bytes)| bytes).sum()
}

#[test]
#[ignore = "needs an S3 server"]
fn look_ups_fetch_little_and_a_scan_fetches_each_byte_once() {
    let Some(store) = Store::start() else { return };
    let directory = large(&store);
    let values = |numbers: std::ops::Range<usize>| {
        numbers.map(|number| format!("{number:01000}\n")).collect::<String>()
    };
    for (name, expected, most) in [
        ("tail-10", values(RECORDS - 10..RECORDS), 9),
        ("by-offset/30000..30001.txt", values(30_000..30_001), 9),
        ("by-offset/47000..47001.txt", values(47_000..47_001), 9),
        ("by-time/1700030000..1700030005.txt -o by_time=near", values(30_000..30_005), 19),
    ] {
        store.front.take_requests();
        let read = format!("rm -rf cache; t cat s3://logs/data large/0/{name}");
        assert!(script(Some(&store), directory.path(), &read).succeed() == expected, "{name}");
        let requests = store.front.take_requests();
        assert!(requests.len() <= most && total(&requests) < 4 << 20, "{name}: {requests:#?}");
    }
    for command in
        ["cat s3://logs/data large/0/by-offset/..9000.txt", "grep --format txt --to 9000 . s3://logs/data"]
    {
        let read = format!("rm -rf cache; t {command}");
        assert!(script(Some(&store), directory.path(), &read).succeed() == values(0..9000), "{command}");
        let requests = store.front.take_requests();
        assert!(total(&requests) < 17 << 20, "{command} reads far beyond its 9 MB: {requests:#?}");
    }
    let scan = "t cat -o cache=on s3://logs/data large/0/log";
    assert!(
        script(Some(&store), directory.path(), &format!("rm -rf cache; {scan}")).succeed()
            == values(0..RECORDS)
    );
    let requests = store.front.take_requests();
    assert!(requests.len() < 50 && total(&requests) < RECORDS * 1080, "{requests:#?}");
    assert!(script(Some(&store), directory.path(), scan).succeed() == values(0..RECORDS));
    let again = store.front.take_requests();
    assert!(again.len() < requests.len(), "{again:#?}");
    assert!(
        total(&again) < 16 << 10,
        "the second scan only lists, and asks for a byte of each object: {again:#?}"
    );
    // A crash may leave any bytes in the cache, and a small cache can't even keep one range.
    let spoil = "for f in $(find cache -size +1000k); do printf XX | dd of=$f bs=1 seek=5000 conv=notrunc status=none; done";
    for text in [format!("{spoil}; {scan}"), format!("rm -r cache; {scan} -o unpack_limit=1MiB")] {
        assert!(script(Some(&store), directory.path(), &text).succeed() == values(0..RECORDS), "{text}");
    }
    store.front.take_requests();
    script(Some(&store), directory.path(), &format!("rm -rf cache; {scan} -o unpack_limit=6MiB")).succeed();
    assert!(
        total(&store.front.take_requests()) < RECORDS * 1150,
        "a small cache evicts ranges before their use"
    );
}

#[test]
#[ignore = "needs an S3 server"]
fn tail_of_a_log_fetches_little() {
    let Some(store) = Store::start().filter(|_| mounted::has("busybox")) else { return };
    let directory = large(&store);
    script(None, directory.path(), "t backup data backup").succeed();
    store.upload(&directory.path().join("backup"), "backup");
    for (tail, source) in
        [("tail", "s3://logs/data"), ("busybox tail", "s3://logs/data"), ("tail", "s3://logs/backup")]
    {
        let Some(mount) = store.mount(source, "") else { return };
        store.front.take_requests();
        let printed = script(None, mount.point(), &format!("{tail} -n 1 large/0/log")).succeed();
        assert_eq!(printed, format!("{:01000}\n", RECORDS - 1));
        let requests = store.front.take_requests();
        assert!(total(&requests) < 4 << 20, "{tail} {source}: {requests:#?}");
    }
}

#[test]
#[ignore = "needs an S3 server"]
fn listings_read_no_segment_and_the_metrics_count_all_requests() {
    let (Some(store), data) = (Store::start(), sample::data()) else { return };
    store.upload(&data.path().join("data"), "data");
    let Some(mount) = store.mount("s3://logs/data", "") else { return };
    let walk = "ls -lR . orders/all; find . -ls; du -s .; stat */0/* */0/*/* orders/log";
    assert!(script(None, mount.point(), walk).succeed().lines().count() > 1000);
    let mut requests = store.front.take_requests();
    let others: Vec<_> = requests
        .iter()
        .filter(|(line, _)| !line.contains("list-type") && !line.contains("checkpoint"))
        .collect();
    assert!(others.is_empty(), "{others:#?}");
    let name = "00000000000000000000.log";
    let original = std::fs::read(data.path().join("data/orders-0").join(name)).unwrap();
    let before = mount.metric("topicfs_bucket_received_bytes_total");
    assert!(mounted::read(&mount.path("orders/0/segments").join(name)) == original);
    assert_eq!(mount.metric("topicfs_bucket_received_bytes_total") - before, original.len() as u64);
    requests.extend(store.front.take_requests());
    let counts = ["list", "get"].map(|kind| mount.metric(&format!("topicfs_bucket_{kind}_requests_total")));
    assert_eq!(counts, [1, requests.len() as u64 - 1]);
    let copies = format!("cp {0}/payments/0/log.jsonl copy; tar -C {0} -cf - orders/1/log | tar -xO >> copy; tail -n 3 {0}/orders/2/log >> copy; wc -c < {0}/orders/0/log >> copy
        {{ t cat data payments/0/log.jsonl orders/1/log; t tail -n 3 data orders/2/log; t cat data orders/0/log | wc -c; }} | cmp - copy", mount.point().display());
    script(None, data.path(), &copies).succeed();
}

#[test]
#[ignore = "needs an S3 server"]
fn a_listing_of_several_pages_is_complete() {
    let (Some(store), data) = (Store::start(), sample::data()) else { return };
    let make = "mkdir many; cd many; seq -f 'wide-%g' 0 1100 | xargs mkdir
        for part in wide-*; do : > $part/00000000000000000000.log; done; cp ../data/orders-0/*.log wide-999";
    script(None, data.path(), make).succeed();
    let prefix = "100% a&b=c?/<\u{e4}+ #>";
    store.upload(&data.path().join("many"), prefix);
    let counts =
        format!("t ls 's3://logs/{prefix}/' wide | grep -c '^[0-9]'; t cat s3://logs wide/999/log | wc -l");
    assert_eq!(ends_with(0, Some(&store), data.path(), &counts), "1101\n1506\n");
}

#[test]
#[ignore = "needs an S3 server"]
fn a_replaced_object_is_stale_and_new_ones_appear() {
    let Some(store) = Store::start() else { return };
    let directory = large(&store);
    let Some(mount) = store.mount("s3://logs/data", "s3.list_interval=1h") else { return };
    let first = "00000000000000000000.log";
    let mut readers = ["log", &format!("segments/{first}")]
        .map(|name| std::fs::File::open(mount.path("large/0").join(name)).unwrap());
    // A read of records would fetch the rest of so small a log ahead.
    readers[1].read_exact(&mut [0; 100]).unwrap();
    // The same length, and other bytes in one batch.
    let replace = format!(
        "printf XX | dd of=data/large-0/{first} bs=1 seek=15000000 conv=notrunc status=none; rclone copy data store:logs/data"
    );
    script(Some(&store), directory.path(), &replace).succeed();
    for reader in &mut readers {
        assert_eq!(reader.read_to_end(&mut Vec::new()).unwrap_err().raw_os_error(), Some(libc::ESTALE));
    }
    drop(readers);
    let expected = script(None, directory.path(), "t cat data large/0@salvaged/log").succeed();
    assert!(
        expected.lines().count() < RECORDS
            && std::fs::read(mount.path("large/0@salvaged/log")).unwrap() == expected.as_bytes()
    );

    let Some(mount) = store.mount("s3://logs/data", "s3.list_interval=1ms") else { return };
    let mut follow = std::fs::File::open(mount.path("large/0/follow")).unwrap();
    let grow = "echo new | t append -o segment.bytes=1000 data large/0/append; echo x | t append --create data other/0/append
        rclone copy --ignore-existing --exclude '*index' data store:logs/data";
    script(Some(&store), directory.path(), grow).succeed();
    wait_until("the new topic is listed", || mount.path("other/0/log").exists());
    let mut line = [0; 4];
    follow.read_exact(&mut line).unwrap();
    assert_eq!(&line, b"new\n");
}

#[test]
#[ignore = "needs an S3 server"]
fn other_layouts_are_refused_by_their_name() {
    let (Some(store), directory) = (Store::start(), tempfile::tempdir().unwrap()) else { return };
    let layouts = [
        ("0/cIwkAf8oQ4Cx/HqGq5TQ1Sd2j/3/00000000000000000000_0_v0.segment", "Confluent's tiered storage"),
        ("7f3b/kafka/orders/0_21/0-99-4096-1-v1.log.1", "Redpanda"),
        ("topics/orders/partition=0/orders+0+0000000000.avro", "Kafka Connect's S3 sink"),
        ("nightly/topics/orders/partition=0/segment-00000000000000000000.bin.zst", "kafka-backup"),
        ("db/orders/data/00000-0-1.parquet", "Iceberg"),
        ("a1000000/_kafka_cluster/26", "AutoMQ"),
        ("monday.tar.gz", "pass one as SOURCE, such as s3://logs/6/monday.tar.gz"),
        ("photos/cat.jpg", "holds no Kafka segments at any depth"),
    ];
    for (index, (key, _)) in layouts.iter().enumerate() {
        let path = directory.path().join(format!("up/{index}/{key}"));
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, "bytes").unwrap();
    }
    store.upload(&directory.path().join("up"), "");
    let refused = |command: &str| ends_with(2, Some(&store), directory.path(), command);
    for (index, (_, name)) in layouts.iter().enumerate() {
        assert_has(&refused(&format!("t ls s3://logs/{index}")), name);
    }
    assert_has(&refused("t ls s3://logs/nothing"), "no object has this key or prefix");
    store.front.take_requests();
    for command in
        ["append s3://logs/0 orders", "clean s3://logs/0", "reindex s3://logs/0", "mount --rw s3://logs/0 k"]
    {
        assert_has(&refused(&format!("mkdir -p k; t {command}")), "buckets and tar files can only be read");
    }
    assert_eq!(store.front.take_requests(), []);
}
