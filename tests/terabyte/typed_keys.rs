//! Searches for numbers, UUIDs and Avro keys give the same answers with an index as without one.

use std::path::Path;

use super::Running;
use super::second_key::{SEARCHES, append_unique, search, size};
use crate::common::mounted::Mounted;
use crate::common::script::bash;
use crate::common::simulated::{SimulatedCluster, record};

#[test]
fn typed_keys_and_keys_that_name_a_schema_are_found_with_an_index_as_without_one() {
    let (cluster, directory) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    let keys: [&[u8]; 6] = [
        b"42",
        &42_i64.to_be_bytes(),
        &42_i32.to_be_bytes(),
        b"\0\0\0\0\x07\x54",
        &[0xab; 16],
        &(1_i64 << 40).to_be_bytes(),
    ];
    for key in keys {
        append_unique(&cluster, 2, 0);
        cluster.with(|state| {
            let offset = state.logs[0].end;
            state.logs[0].append(vec![record(0, offset, 0).with_key(key)]);
        });
    }
    let schemas = r#"mkdir s; echo '"int"' > s/7.avsc"#;
    assert_eq!(bash(directory.path(), schemas).0, 0);
    search(&cluster, directory.path(), SEARCHES[0], "other");
    for (key, options, expected) in [
        // A key whose schema is missing is a fault, and so is one of another type.
        ("42", "key=text", (1, 3)),
        ("42", "schemas=$PWD/s", (0, 4)),
        ("1099511627776", "key=long", (1, 1)),
        ("3432", "key=hex", (0, 1)),
        ("abababab-abab-abab-abab-abababababab", "key=uuid-binary", (1, 1)),
    ] {
        let words = format!("{} -o {options}", SEARCHES[0]);
        let (status, found, said) = search(&cluster, directory.path(), &words, key);
        assert_eq!((status, found.lines().count()), expected, "{options}: {found}{said}");
        let without_index = search(&cluster, directory.path(), &format!("{words},cache=off"), key);
        assert_eq!(without_index, (status, found, said), "{options}");
    }
}

#[test]
fn the_index_serves_a_type_until_some_key_has_another() {
    let uuid = |offset: i64| format!("00000000-0000-0000-0000-{offset:012x}");
    for name in ["int", "long", "uuid", "uuid-binary"] {
        let key = if name.starts_with("uuid") { uuid(77) } else { "77".to_owned() };
        let key_at = |offset: i64| match name {
            "int" => Vec::from((offset as i32).to_be_bytes()),
            "long" => offset.to_be_bytes().into(),
            "uuid" => uuid(offset).into(),
            _ => i128::from(offset).to_be_bytes().into(),
        };
        let (cluster, directory) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
        let append = |key: Vec<u8>| {
            cluster.with(|state| {
                let offset = state.logs[0].end;
                state.logs[0].append(vec![record(0, offset, 10_000).with_key(key)]);
            });
        };
        let words = format!("{} -o key={name}", SEARCHES[0]);
        (0..1000).map(key_at).for_each(append);
        search(&cluster, directory.path(), SEARCHES[0], "other");
        cluster.take_traffic();
        let (status, found, said) = search(&cluster, directory.path(), &words, &key);
        assert!(status == 0 && found.starts_with("0 77 "), "{name}: {said}");
        assert!(cluster.take_traffic().batch_bytes * 100 < size(&cluster), "{name}");
        append(uuid(0).replace('-', "+").into());
        (1001..1010).map(key_at).for_each(append);
        search(&cluster, directory.path(), SEARCHES[0], "other");
        let (status, again, said) = search(&cluster, directory.path(), &words, &key);
        assert!(status == 1 && again == found && said.contains("offset 1000"), "{name}: {said}");
    }
}

/// Appends records whose keys are their offsets, as Avro with the schema 7. Returns the option that names that schema.
fn append_avro(cluster: &SimulatedCluster, directory: &Path, offsets: impl Iterator<Item = i64>) -> String {
    for offset in offsets {
        let digits = offset.to_string();
        let key = [&[0, 0, 0, 0, 7, 2 * digits.len() as u8], digits.as_bytes()].concat();
        cluster.with(|state| state.logs[0].append(vec![record(0, offset, 10_000).with_key(key)]));
    }
    assert_eq!(bash(directory, r#"mkdir -p s; echo '"string"' > s/7.avsc"#).0, 0);
    format!("schemas={}/s", directory.display())
}

#[test]
fn a_second_scan_for_a_decoded_key_says_that_a_mount_keeps_an_index() {
    let (cluster, directory) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    let schemas = append_avro(&cluster, directory.path(), 0..100);
    assert_eq!(search(&cluster, directory.path(), &format!("{} -o {schemas}", SEARCHES[0]), "7").0, 0);
    append_avro(&cluster, directory.path(), 100..4000);
    let Some(mounted) = Mounted::with(cluster.spec(), &format!("{schemas},unpack_limit=2M")) else { return };
    // The first look-up builds two indexes.
    for (key, most_bytes) in [(77, 3 * size(&cluster)), (88, size(&cluster) / 100)] {
        cluster.take_traffic();
        let value = std::fs::read_to_string(mounted.path(&format!("t/by-key/{key}"))).unwrap();
        let traffic = cluster.take_traffic();
        assert!(value.starts_with(&format!("0 {key} ")) && traffic.batch_bytes < most_bytes, "{traffic:?}");
    }
    // The size of a scan is estimated from its offsets and its first answers.
    cluster.with(|state| state.fetch_max_bytes = 256 << 10);
    append_avro(&cluster, directory.path(), std::iter::once(1 << 40));
    let options = format!("{schemas},max_rate=1M,cache_dir={}/cache", directory.path().display());
    for words in &SEARCHES[..3] {
        let words = words.replace("KEY", "8").replace("$k", &cluster.spec());
        let script = format!("exec topicfs {words} -o {options} > /dev/null");
        Running::without_terminal(&script).wait_for("use by-key/ in a mount");
    }
}
