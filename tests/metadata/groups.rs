//! Compares consumer groups, read from the files alone, with a broker's answers.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::path::Path;

use crate::common::batches::{Plan, encode, spoil_control_key, spoil_records};
use crate::common::fixtures;
use crate::common::mounted::{Mounted, topicfs};
use crate::common::script::bash;
use crate::common::shown::{self, ShownRecord, open_default, text};
use kafka_protocol::records::Compression;
use serde_json::Value;
use topicfs::internals::catalog::coordinators::groups::Group;
use topicfs::internals::catalog::coordinators::last_records::{LastRecords, Table};
use topicfs::internals::fs::mounted::Fs;

/// The fixture with groups of all types, and its groups as Kafka's admin client listed them.
fn fixture() -> (Fs, Vec<Value>) {
    let case = fixtures::case("4.4.0", "groups");
    let text = fs::read_to_string(case.expect().join("groups.json")).expect("the groups");
    let groups = serde_json::from_str(&text).expect("JSON");
    (open_default(&case.data_dirs()[0]), groups)
}

fn columns(line: &str) -> Vec<&str> {
    line.split('\t').collect()
}

#[test]
fn groups_are_those_that_the_broker_lists() {
    let (fs, expected) = fixture();
    let shown = text(&fs, "groups.tsv");
    let mut found: Vec<Vec<&str>> = shown.lines().map(columns).collect();
    let mut expected: Vec<[&str; 3]> = expected
        .iter()
        .map(|group| ["group", "type", "state"].map(|name| group[name].as_str().expect("a text")))
        .collect();
    found.sort();
    expected.sort_unstable();
    assert_eq!(found.iter().map(|line| &line[..3]).collect::<Vec<_>>(), expected);
    let line = |name: &str| found.iter().find(|line| line[0] == name).expect("a group").clone();
    // One member; one topic; both partitions are read to their ends, but for an aborted transaction.
    assert_eq!(line("g.static_1")[3..], ["1", "1", "0", "2026-11-29T22:36:44.588Z"]);
    assert_eq!(line("g-classic")[3..6], ["0", "2", "24"]);
    assert_eq!(line("g-share")[3..], ["0", "1", "4", "-"]);
    assert_eq!(text(&fs, ".topicfs/groups.tsv"), shown);
}

#[test]
fn committed_offsets_are_those_that_the_broker_says() {
    let (fs, groups) = fixture();
    for group in &groups {
        let name = group["group"].as_str().expect("a name").replace('/', "%2F");
        let shown = text(&fs, &format!("groups/{name}/offsets.tsv"));
        let shown: BTreeMap<(&str, &str), Vec<&str>> =
            shown.lines().map(columns).map(|line| ((line[0], line[1]), line)).collect();
        let offsets = group["offsets"].as_array().expect("offsets");
        assert_eq!(shown.len(), offsets.len(), "{name}");
        for offset in offsets {
            let partition = offset["partition"].to_string();
            let line = &shown[&(offset["topic"].as_str().expect("a topic"), &*partition)];
            if let Some(said) = offset["text"].as_str() {
                // SharePartitionOffsetInfo{startOffset=4, leaderEpoch=0, lag=2}
                assert!(said.contains(&format!("startOffset={},", line[2])), "{name}: {said}: {line:?}");
                assert!(said.contains(&format!("lag={}}}", line[5])), "{name}: {said}: {line:?}");
                continue;
            }
            assert_eq!(line[2], offset["offset"].to_string(), "{name}");
            let metadata = offset["metadata"].as_str().expect("a text").replace('\n', "\\n");
            assert_eq!(line[7], metadata, "{name}");
        }
    }
}

#[test]
fn a_group_is_a_directory_with_an_escaped_name() {
    let (fs, _) = fixture();
    let names = shown::names(&fs, "groups");
    assert!(names.contains(&"g simple%2F%C3%BC".to_owned()), "{names:?}");
    assert_eq!(
        shown::names(&fs, "groups/g-eos"),
        ["commits.jsonl", "info.json", "members.tsv", "next.jsonl", "offsets.jsonl", "offsets.tsv"]
    );
    let members = text(&fs, "groups/g.static_1/members.tsv");
    let columns = columns(members.trim_end());
    assert!(columns[0].starts_with("inst-1-"), "{members}");
    assert_eq!(columns[1..], ["st", "/127.0.0.1", "orders:0,1", "inst-1"]);
    let info: Value = serde_json::from_str(&text(&fs, "groups/g-consumer/info.json")).expect("JSON");
    assert_eq!(
        (&info["type"], &info["epoch"], &info["commits"]),
        (&"Consumer".into(), &3.into(), &15.into())
    );
}

#[test]
fn a_topic_says_who_reads_it() {
    let (fs, _) = fixture();
    let shown = text(&fs, "pay.ments/groups.tsv");
    let lines: Vec<_> = shown.lines().map(columns).collect();
    let found: Vec<_> = lines.iter().map(|line| (line[0], line[4], line[5])).collect();
    assert_eq!(found, [("g-classic", "1", "24"), ("g-consumer", "1", "24"), ("g-partly", "1", "20")]);
}

#[test]
fn groups_of_a_missing_partition_are_unknown_and_not_absent() {
    let case = fixtures::case("4.4.0", "groups");
    let copy = fixtures::copy(&case.data_dirs()[0]);
    fs::remove_dir_all(copy.path().join("__consumer_offsets-0")).expect("a partition can be removed");
    let shown = text(&open_default(copy.path()), "groups.tsv");
    let last = shown.lines().last().expect("a line");
    assert_eq!(
        last,
        "# Groups in these partitions of __consumer_offsets are not known, because they can't be read here: 0 (of 2)."
    );
    let ask =
        |group: &str| topicfs().arg("groups").arg(copy.path()).arg(group).output().expect("topicfs runs");
    let (unknown, absent, known) = (ask("g-classic"), ask("nobody"), ask("g-eos"));
    let said = |output: &std::process::Output| String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(unknown.status.code(), Some(2), "{}", said(&unknown));
    assert!(said(&unknown).contains("it belongs to partition 0 of __consumer_offsets"), "{}", said(&unknown));
    assert_eq!((absent.status.code(), known.status.code()), (Some(1), Some(0)), "{}", said(&absent));
}

#[test]
fn a_topic_with_one_of_the_names_wins() {
    let case = fixtures::case("4.4.0", "groups");
    let copy = fixtures::copy(&case.data_dirs()[0]);
    for topic in ["groups.tsv", "groups"] {
        fs::rename(copy.path().join("orders-0"), copy.path().join(format!("{topic}-0"))).expect("a topic");
        let fs = open_default(copy.path());
        assert!(shown::names(&fs, topic).contains(&"0".to_owned()));
        assert!(text(&fs, ".topicfs/groups.tsv").contains("g-eos"));
        assert!(shown::names(&fs, ".topicfs/groups").contains(&"g-eos".to_owned()));
        fs::rename(copy.path().join(format!("{topic}-0")), copy.path().join("orders-0")).expect("a topic");
    }
}

/// A commit of the group `g` for `orders-0`, as Kafka 2.1 to 4.0 wrote it.
fn commit(at: i64, offset: i64) -> ShownRecord {
    let mut value = vec![0, 3];
    value.extend_from_slice(&offset.to_be_bytes());
    value.extend_from_slice(&[0xff; 4]);
    value.extend_from_slice(&[0, 0]);
    value.extend_from_slice(&1_700_000_000_000_i64.to_be_bytes());
    let key = b"\0\x01\0\x01g\0\x06orders\0\0\0\0".to_vec();
    ShownRecord::new(at, 1, value).with_key(key)
}

/// The same in the transaction of a producer.
fn in_transaction(at: i64, offset: i64, producer: i64) -> Plan {
    let plan = Plan::of(vec![commit(at, offset)], Compression::None);
    Plan { producer, is_transactional: true, ..plan }
}

fn append(directory: &Path, plans: &[Plan]) {
    append_to(&directory.join("__consumer_offsets-0/00000000000000000000.log"), plans);
}

/// Returns how many bytes were appended.
fn append_to(segment: &Path, plans: &[Plan]) -> u64 {
    let mut file = fs::File::options().create(true).append(true).open(segment).expect("a segment");
    let bytes: Vec<u8> = plans.iter().flat_map(Plan::bytes).collect();
    file.write_all(&bytes).expect("it can be written to");
    bytes.len() as u64
}

#[test]
fn new_commits_are_seen_and_aborted_ones_never_count() {
    let directory = tempfile::tempdir().expect("a directory");
    fs::create_dir(directory.path().join("__consumer_offsets-0")).expect("a partition");
    append(directory.path(), &[Plan::of(vec![commit(0, 5), commit(1, 7)], Compression::Zstd)]);
    let fs = open_default(directory.path());
    let state = || {
        let line = text(&fs, "groups/g/offsets.tsv");
        let info: Value = serde_json::from_str(&text(&fs, "groups/g/info.json")).expect("JSON");
        (columns(&line)[2].to_owned(), info["commits"].as_u64().expect("a count"))
    };
    assert_eq!(state(), ("7".to_owned(), 2));
    append(directory.path(), &[in_transaction(2, 100, 1), in_transaction(3, 200, 2)]);
    assert_eq!(state(), ("7".to_owned(), 4), "undecided");
    append(directory.path(), &[Plan::marker(4, 2, false)]);
    assert_eq!(state(), ("7".to_owned(), 4), "aborted");
    append(directory.path(), &[Plan::marker(5, 1, true)]);
    assert_eq!(state(), ("100".to_owned(), 4), "committed");
    // The plain commit is newer than the one in the transaction, though that ends later.
    append(directory.path(), &[in_transaction(6, 300, 1), Plan::of(vec![commit(7, 50)], Compression::None)]);
    append(directory.path(), &[Plan::marker(8, 1, true)]);
    assert_eq!(state(), ("50".to_owned(), 6));
    // The source doesn't hold the topic, so its end and the lag are unknown.
    let line = text(&fs, "groups.tsv");
    assert_eq!(columns(line.lines().next().expect("a line"))[5], "-", "{line}");
}

#[test]
fn an_abort_marker_that_cannot_be_read_fails_the_groups() {
    for spoil in [spoil_records, spoil_control_key] {
        let directory = tempfile::tempdir().expect("a directory");
        let partition = directory.path().join("__consumer_offsets-0");
        let mut abort = Plan::marker(2, 1, false).bytes();
        spoil(&mut abort);
        let plain = Plan::of(vec![commit(0, 5)], Compression::None).bytes();
        // The next marker would commit the aborted offset.
        let log = [plain, in_transaction(1, 100, 1).bytes(), abort, Plan::marker(3, 1, true).bytes()];
        fs::create_dir(&partition).expect("a partition");
        fs::write(partition.join("00000000000000000000.log"), log.concat()).expect("a segment");
        let (status, shown, said) = bash(directory.path(), "topicfs groups . g");
        assert!(status == 1 && said.contains("__consumer_offsets"), "{status}: {shown}{said}");
    }
}

#[test]
fn after_a_compaction_only_new_commits_are_read() {
    let directory = tempfile::tempdir().expect("a directory");
    let partition = directory.path().join("__consumer_offsets-0");
    fs::create_dir(&partition).expect("a partition");
    let [first, active] = [0, 3].map(|base| partition.join(format!("{base:020}.log")));
    let plan = |at, offset| Plan::of(vec![commit(at, offset)], Compression::None);
    let mut bytes = append_to(&first, &[plan(0, 5), plan(1, 6), plan(2, 7)]);
    bytes += append_to(&active, &[plan(3, 8)]);
    let fs = open_default(directory.path());
    let tree = fs.source.tree();
    let partition = &tree.topics["__consumer_offsets"][0];
    let records = LastRecords::default();
    let last = || {
        let last = |table: &Table| {
            let group = Group::new(b"g", 0, table.owned_by(b"g").expect("a group"));
            group.offsets[&("orders".to_owned(), 0)].offset
        };
        records.read(partition, last).expect("it can be read")
    };
    assert_eq!(records.unread(partition).expect("a size"), bytes);
    assert_eq!(last(), 8);
    // The cleaner replaces the first segment by a shorter one.
    let cleaned = first.with_extension("cleaned");
    append_to(&cleaned, &[plan(2, 7)]);
    fs::rename(&cleaned, &first).expect("it can be renamed");
    let new = append_to(&active, &[plan(4, 9)]);
    assert_eq!(records.unread(partition).expect("a size"), new);
    assert_eq!(last(), 9);
    // After a truncation everything that is left counts again.
    fs::remove_file(&active).expect("it can be removed");
    assert_eq!(last(), 7);
}

#[test]
fn a_mount_shows_a_new_commit_at_once() {
    let case = fixtures::case("4.4.0", "groups");
    let copy = fixtures::copy(&case.data_dirs()[0]);
    let Some(mounted) = Mounted::new(copy.path()) else { return };
    let path = mounted.path("groups/g-eos/offsets.tsv");
    let before = fs::read_to_string(&path).expect("a file");
    assert!(before.starts_with("orders\t0\t5\t"), "{before}");
    let commit =
        ShownRecord { key: Some(b"\0\x01\0\x05g-eos\0\x06orders\0\0\0\0".to_vec()), ..commit(49, 9) };
    let partition = copy.path().join("__consumer_offsets-1/00000000000000000000.log");
    let mut file = fs::File::options().append(true).open(partition).expect("a segment");
    for entry in encode(&Plan::of(vec![commit], Compression::None)) {
        file.write_all(&entry.bytes).expect("it can be written to");
    }
    let after = fs::read_to_string(&path).expect("a file");
    assert!(after.starts_with("orders\t0\t9\t"), "{after}");
}
