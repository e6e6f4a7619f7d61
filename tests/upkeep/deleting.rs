//! Commands that delete records must never guess. If a policy or limit is uncertain, they refuse and name the
//! option that settles it.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use crate::common::metadata::{MetadataDirectory, broker, config, topic};
use crate::common::mounted::topicfs;
use crate::common::process::Run;
use crate::common::{fixtures, users};
use topicfs::internals::format::batch::Limits;
use topicfs::internals::format::batch_builder::NewRecord;
use topicfs::internals::format::uuid::Uuid;
use topicfs::internals::storage::files::disk::SystemDisk;
use topicfs::internals::units::{Timestamp, TopicPartition};
use topicfs::internals::write::append::config::LogConfig;
use topicfs::internals::write::append::owned::OwnedDirectory;

/// In 2023, so the records are older than Kafka's default retention.
const OLD: i64 = 1_700_000_000_000;
/// The number of records in each partition.
const RECORDS: usize = 60;

/// The keys of the test's records.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Keys {
    Five,
    None,
    /// Five keys, but one record in a sealed segment has none.
    AllButOne,
}

/// Creates a partition with old records in small segments. All bytes of its topic id are `id`, as in
/// [`topic`].
fn fill(data: &Path, topic: &str, partition: i32, id: u8, keys: Keys) {
    let owned = OwnedDirectory::open(data, Arc::new(SystemDisk), Limits::default()).unwrap();
    owned.recovered().unwrap();
    let name = TopicPartition { topic: topic.to_owned(), partition };
    let directory = owned.create_partition(&name, Uuid([id; 16])).unwrap();
    let config = LogConfig { segment_bytes: 600, ..LogConfig::default() };
    let appender = owned.appender(&name, &directory, &config).unwrap();
    for number in 0..RECORDS {
        let key = format!("key {}", number % 5);
        let key = match keys {
            Keys::Five => Some(key),
            Keys::AllButOne => (number != RECORDS / 2).then_some(key),
            Keys::None => None,
        };
        let record = NewRecord {
            timestamp: Timestamp(OLD),
            key: key.as_deref().map(str::as_bytes),
            value: Some(&[b'v'; 40]),
            headers: &[],
        };
        let mut appending = appender.begin(Timestamp(OLD));
        appending.push(&record).unwrap();
        appending.finish().1.unwrap();
    }
    owned.close().unwrap();
}

/// All `.log` files below a directory, with their bytes.
fn logs(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        if entry.is_dir() {
            found.extend(logs(&entry));
        } else if entry.extension().is_some_and(|extension| extension == "log") {
            found.insert(entry.clone(), fs::read(&entry).unwrap());
        }
    }
    found
}

/// Runs topicfs. Returns the exit code, and standard output followed by standard error.
fn run(words: &[&str], source: &Path, partitions: &[&str]) -> (i32, String) {
    let (code, output, said) = topicfs().args(words).arg(source).args(partitions).outcome();
    (code, output + &said)
}

/// Checks that `clean` refuses to delete anything, prints these texts, and leaves all logs unchanged.
fn check_refused(words: &[&str], source: &Path, data: &Path, expected: &[&str]) {
    let before = logs(data);
    let (code, text) = run(&[&["clean"], words].concat(), source, &[]);
    assert_eq!(code, 1, "{words:?}: {text}");
    for expected in expected {
        assert!(text.contains(expected), "{words:?}: {expected:?} is missing in {text}");
    }
    assert!(logs(data) == before, "{words:?}: logs have changed: {text}");
    let (code, text) = run(&[&["clean", "--dry-run"], words].concat(), source, &[]);
    assert_eq!(code, 1, "{text}");
    assert!(
        text.contains("topicfs clean: nothing: ") || text.contains("compacts nothing"),
        "{words:?}: {text}"
    );
}

fn records(data: &Path, partition: &str) -> usize {
    run(&["cat"], data, &[&format!("{partition}/log.jsonl")]).1.lines().count()
}

#[test]
fn a_policy_that_names_compact_twice_compacts() {
    let mut made = MetadataDirectory::new();
    made.append(&[topic("t", 1), config(2, "t", "cleanup.policy", Some("compact,compact"))]);
    fill(made.path(), "t", 0, 1, Keys::Five);
    let (code, text) = run(&["clean"], made.path(), &[]);
    assert_eq!(code, 0, "{text}");
    assert!(text.contains("t-0: compacted up to offset"), "{text}");
    // What remains are the records in the active segment and the last record of each key.
    let left = records(made.path(), "t/0");
    assert!((5..15).contains(&left), "{left} records are left: {text}");
    for key in 0..5 {
        let last = run(&["cat"], made.path(), &[&format!("t/0/by-key/key {key}")]).1;
        assert_eq!(last, "v".repeat(40));
    }
}

#[test]
fn nothing_is_deleted_if_a_config_value_is_unknown() {
    let mut made = MetadataDirectory::new();
    made.append(&[topic("t", 1)]);
    fill(made.path(), "t", 0, 1, Keys::None);
    let properties = made.path().join("server.properties");
    let server = |line: &str| {
        let text = format!("log.dirs={}\nconfig.providers=env\n{line}\n", made.path().display());
        fs::write(&properties, text).unwrap();
    };
    for (line, name) in [
        ("log.cleanup.policy=${env:POLICY}", "cleanup.policy"),
        ("log.retention.ms=${env:RETENTION}", "retention.ms"),
        ("log.retention.hours=${file:/etc/kafka/retention:hours}", "retention.ms"),
        ("log.retention.bytes=many", "retention.bytes"),
    ] {
        server(line);
        let value = line.split_once('=').unwrap().1;
        let settles = format!("-o {name}=");
        check_refused(&[], &properties, made.path(), &[name, value, "server.properties", &settles]);
    }
    // The option that the message names resolves the doubt.
    server("log.cleanup.policy=${env:POLICY}");
    let (code, text) = run(&["clean", "-o", "cleanup.policy=delete"], &properties, &[]);
    assert_eq!((code, records(made.path(), "t/0")), (0, 0), "{text}");
}

#[test]
fn a_topics_own_value_replaces_an_unreadable_broker_value() {
    let mut made = MetadataDirectory::new();
    made.append(&[topic("t", 1), config(2, "t", "retention.ms", Some("-1"))]);
    fill(made.path(), "t", 0, 1, Keys::None);
    let properties = made.path().join("server.properties");
    let text = format!("log.dirs={}\nlog.retention.ms=${{env:RETENTION}}\n", made.path().display());
    fs::write(&properties, text).unwrap();
    let (code, text) = run(&["clean"], &properties, &[]);
    assert_eq!((code, records(made.path(), "t/0")), (0, RECORDS), "{text}");
}

#[test]
fn possibly_outdated_cluster_metadata_is_not_trusted() {
    for (nodes, is_shared) in [(&[7][..], false), (&[7, 8], true)] {
        let mut made = MetadataDirectory::new();
        let retention = config(2, "t", "retention.ms", Some("1000"));
        made.append(&[topic("t", 1), config(2, "t", "cleanup.policy", Some("delete")), retention]);
        made.append(&nodes.iter().map(|id| broker(*id)).collect::<Vec<_>>());
        fill(made.path(), "t", 0, 1, Keys::None);
        let mut trust = &[][..];
        if is_shared {
            let expected =
                ["t-0: nothing is deleted", "other nodes", " ago)", "-o cleanup.policy=", "--trust-metadata"];
            check_refused(&[], made.path(), made.path(), &expected);
            // The retention time may be as outdated as the policy.
            check_refused(&["-o", "cleanup.policy=delete"], made.path(), made.path(), &["--trust-metadata"]);
            trust = &["--trust-metadata"];
        }
        let (code, text) = run(&[&["clean"], trust].concat(), made.path(), &[]);
        assert_eq!((code, records(made.path(), "t/0")), (0, 0), "{text}");
    }
}

#[test]
fn options_override_the_clusters_metadata() {
    let mut made = MetadataDirectory::new();
    made.append(&[topic("t", 1), config(2, "t", "retention.bytes", Some("0")), broker(8)]);
    fill(made.path(), "t", 0, 1, Keys::None);
    // The outdated limit doesn't apply if the user gives one.
    let (code, text) = run(&["clean", "-o", "cleanup.policy=delete,retention.ms=-1"], made.path(), &[]);
    assert_eq!((code, records(made.path(), "t/0")), (0, RECORDS), "{text}");
    let (code, text) = run(&["clean", "-o", "cleanup.policy=delete,retention.ms=1d"], made.path(), &[]);
    assert_eq!((code, records(made.path(), "t/0")), (0, 0), "{text}");
}

#[test]
fn the_policy_of_a_clusters_topic_is_not_guessed() {
    let data = tempfile::tempdir().unwrap();
    fill(data.path(), "t", 0, 1, Keys::None);
    let meta = "version=1\nnode.id=1\ncluster.id=AAAAAAAAAAAAAAAAAAAAfw\n";
    fs::write(data.path().join("meta.properties"), meta).unwrap();
    let expected = ["may be compacted", "-o cleanup.policy=delete"];
    check_refused(&["-o", "retention.ms=1"], data.path(), data.path(), &expected);
    check_refused(&["-o", "cleanup.policy=delete"], data.path(), data.path(), &["-o retention.ms="]);
    let (code, text) = run(&["clean", "-o", "cleanup.policy=delete,retention.ms=1"], data.path(), &[]);
    assert_eq!((code, records(data.path(), "t/0")), (0, 0), "{text}");
}

#[test]
fn records_without_keys_are_never_compacted() {
    for keys in [Keys::None, Keys::AllButOne] {
        let data = tempfile::tempdir().unwrap();
        // One partition could be compacted, but another one of the same topic has records without keys.
        fill(data.path(), "t", 0, 1, Keys::Five);
        fill(data.path(), "t", 1, 1, keys);
        let options = ["-o", "cleanup.policy=compact"];
        check_refused(&options, data.path(), data.path(), &["has no key"]);
        // The same if there is too little memory for all keys, so that compaction takes several rounds.
        let options = ["-o", "cleanup.policy=compact,log.cleaner.dedupe.buffer.size=1KiB"];
        check_refused(&options, data.path(), data.path(), &["has no key"]);
    }
}

#[test]
fn a_policy_for_all_topics_does_not_start_compacting_a_topic() {
    let data = tempfile::tempdir().unwrap();
    fill(data.path(), "t", 0, 1, Keys::Five);
    let meta = "version=1\nnode.id=1\ncluster.id=AAAAAAAAAAAAAAAAAAAAfw\n";
    fs::write(data.path().join("meta.properties"), meta).unwrap();
    check_refused(
        &["-o", "cleanup.policy=compact"],
        data.path(),
        data.path(),
        &["never compacted", "name the topic"],
    );
    let (code, text) = run(&["clean", "-o", "cleanup.policy=compact"], data.path(), &["t"]);
    assert_eq!(code, 0, "{text}");
    assert!(records(data.path(), "t/0") < 15, "{text}");
}

#[test]
fn a_dry_run_counts_the_records_that_compaction_removes() {
    let data = tempfile::tempdir().unwrap();
    fill(data.path(), "t", 0, 1, Keys::Five);
    let words = ["clean", "--dry-run", "-o", "cleanup.policy=compact"];
    let (code, text) = run(&words, data.path(), &[]);
    assert_eq!(code, 0, "{text}");
    let (_, told) = text.split_once("topicfs clean: removes ").unwrap();
    let told: usize = told.split(' ').next().unwrap().parse().unwrap();
    let (code, text) = run(&["clean", "-o", "cleanup.policy=compact"], data.path(), &[]);
    assert_eq!((code, records(data.path(), "t/0")), (0, RECORDS - told), "{text}");
    assert!(told > 40, "{text}");
}

#[test]
fn a_dry_run_shows_the_deletions_of_a_broker_and_of_clean() {
    let data = tempfile::tempdir().unwrap();
    fill(data.path(), "t", 0, 1, Keys::None);
    let (code, text) = run(&["clean", "--dry-run"], data.path(), &["t"]);
    assert_eq!(code, 0, "{text}");
    assert!(
        text.starts_with("t-0: cleanup.policy=delete (Kafka's default), retention.ms=7d (Kafka's default)"),
        "{text}"
    );
    assert!(text.contains("\n  goes   segments 0 to "), "{text}");
    assert!(text.contains("\n  topicfs clean: nothing, until you set a policy"), "{text}");
    let before = logs(data.path());
    let (code, text) = run(&["clean"], data.path(), &["t"]);
    assert_eq!(code, 0, "{text}");
    assert!(logs(data.path()) == before, "{text}");
    let (_, text) = run(&["clean", "--dry-run", "-o", "cleanup.policy=delete"], data.path(), &["t"]);
    assert!(text.contains("cleanup.policy=delete (mount configuration)"), "{text}");
    assert!(text.contains("\n  topicfs clean: deletes "), "{text}");
}

#[test]
fn nothing_is_deleted_of_tiered_topics() {
    let copy = fixtures::copy(&fixtures::case("4.3.1", "tiered").data_dirs()[0]);
    let before = logs(copy.path());
    let (code, text) = run(&["clean", "-o", "cleanup.policy=delete,retention.ms=1"], copy.path(), &[]);
    assert_eq!(code, 1, "{text}");
    let after = logs(copy.path());
    for topic in ["tier", "tier-both", "tier-cut", "tier-twice"] {
        assert!(
            text.contains(&format!("{topic}-0: nothing is deleted or compacted: the topic is tiered")),
            "{text}"
        );
        let of = |logs: &BTreeMap<PathBuf, Vec<u8>>| {
            let directory = copy.path().join(format!("{topic}-0"));
            logs.iter()
                .filter(|(path, _)| path.starts_with(&directory))
                .map(|(_, log)| log.len())
                .collect::<Vec<_>>()
        };
        assert_eq!(of(&after), of(&before), "{topic}");
    }
    assert!(text.contains("tier-not-0: deleted "), "{text}");
    // In this topic, the brokers keep track of the remote store.
    assert!(
        text.contains("__remote_log_metadata-0: nothing is deleted or compacted: an internal topic"),
        "{text}"
    );
}

/// Creates a directory that other users can't enter, like those of brokers.
fn private_directory(root: &Path, name: &str) -> PathBuf {
    let path = root.join(name);
    fs::create_dir(&path).unwrap();
    fs::set_permissions(&path, Permissions::from_mode(0o750)).unwrap();
    path
}

/// The permissions of all files and directories below a directory.
fn modes(directory: &Path) -> BTreeMap<PathBuf, u32> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        found.insert(entry.clone(), fs::metadata(&entry).unwrap().mode() & 0o777);
        if entry.is_dir() {
            found.extend(modes(&entry));
        }
    }
    found
}

fn set_modes(directory: &Path, of_files: u32, of_directories: u32) {
    for path in modes(directory).into_keys() {
        let mode = if path.is_dir() { of_directories } else { of_files };
        fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
    }
}

/// Checks that other users can't enter `directory`, and that only its owner can read the files in it.
fn check_closed(directory: &Path) {
    assert_eq!(fs::metadata(directory).unwrap().mode() & 0o007, 0, "{}", directory.display());
    let open: Vec<_> = modes(directory).into_iter().filter(|(_, mode)| mode & 0o077 != 0).collect();
    assert!(open.is_empty(), "{open:?}");
    assert!(!logs(directory).is_empty() || fs::read_dir(directory).unwrap().next().is_some());
}

#[test]
fn new_files_are_not_more_readable_than_their_source() {
    let root = tempfile::tempdir().unwrap();
    fs::set_permissions(root.path(), Permissions::from_mode(0o755)).unwrap();
    let data = private_directory(root.path(), "data");
    fill(&data, "t", 0, 1, Keys::Five);
    set_modes(&data, 0o600, 0o700);
    let to = |name: &str| root.path().join(name);
    let text = |path: &Path| path.to_str().unwrap().to_owned();
    let run = |words: &[&str]| {
        topicfs().args(words).succeed();
    };
    run(&["salvage", "-o", &text(&to("salvaged")), &text(&data)]);
    check_closed(&to("salvaged"));
    run(&["reindex", "--into", &text(&to("indexes")), &text(&data)]);
    assert_eq!(fs::metadata(to("indexes")).unwrap().mode() & 0o007, 0);
    run(&["clean", "-o", "cleanup.policy=compact", &text(&data)]);
    check_closed(&data.join("t-0"));
    run(&["truncate", "--yes", "--to", "55", "--keep", &text(&to("cut")), &text(&data), "t/0"]);
    check_closed(&to("cut"));
    check_closed(&data.join("t-0"));
    // Damage a log, so that recovery has something to quarantine.
    fs::remove_file(data.join("recovery-point-offset-checkpoint")).unwrap();
    let (log, mut bytes) = logs(&data).into_iter().rfind(|(_, bytes)| !bytes.is_empty()).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&log, bytes).unwrap();
    fs::remove_file(data.join(".kafka_cleanshutdown")).unwrap();
    run(&["recover", "--quarantine", &text(&to("quarantine")), &text(&data)]);
    check_closed(&to("quarantine"));
    assert_eq!(fs::read_dir(to("quarantine/t-0")).unwrap().count(), 1);
    check_closed(&data.join("t-0"));
}

#[test]
fn output_directories_inside_a_data_directory_are_refused() {
    let root = tempfile::tempdir().unwrap();
    let data = private_directory(root.path(), "data");
    fill(&data, "t", 0, 1, Keys::Five);
    // The data directory of another broker, and a symbolic link to the first data directory.
    let other = private_directory(root.path(), "other");
    fs::write(other.join("meta.properties"), "version=1\nnode.id=2\ncluster.id=AAAAAAAAAAAAAAAAAAAAfw\n")
        .unwrap();
    std::os::unix::fs::symlink(&data, root.path().join("link")).unwrap();
    let before = (logs(&data), fs::read_dir(&data).unwrap().count());
    for inside in ["data/kept", "data/t-0/kept", "data/new/kept", "link/kept", "other/kept", "other"] {
        let kept = root.path().join(inside);
        let kept = kept.to_str().unwrap();
        for words in [
            &["recover", "--quarantine", kept][..],
            &["truncate", "--yes", "--to", "50", "--keep", kept],
            &["reindex", "--into", kept],
            &["salvage", "-o", kept],
        ] {
            let partitions = if words[0] == "truncate" { &["t/0"][..] } else { &[] };
            let (code, text) = run(words, &data, partitions);
            assert_eq!(code, 2, "{words:?}: {text}");
            let is_told =
                text.contains("overlaps with the source") || text.contains("broker's data directory");
            assert!(is_told, "{words:?}: {text}");
        }
    }
    assert!((logs(&data), fs::read_dir(&data).unwrap().count()) == before);
    assert_eq!(fs::read_dir(&other).unwrap().count(), 1);
}

/// Runs a command whose standard output is closed before it prints anything.
fn run_unread(words: &[&str], source: &Path) {
    let mut command = topicfs();
    let mut child = command.args(words).arg(source).stdout(Stdio::piped()).stderr(Stdio::null()).start();
    drop(child.stdout.take());
    let status = child.end();
    assert_eq!(status.code(), Some(0), "{words:?}: {status}");
}

#[test]
fn commands_finish_their_work_when_their_output_is_closed() {
    let root = tempfile::tempdir().unwrap();
    let data = private_directory(root.path(), "data");
    (0..4).for_each(|partition| fill(&data, "t", partition, 1, Keys::Five));
    let partitions: Vec<PathBuf> = (0..4).map(|number| data.join(format!("t-{number}"))).collect();
    let index = |partition: &PathBuf| partition.join("00000000000000000000.index");
    partitions.iter().for_each(|partition| fs::remove_file(index(partition)).unwrap());
    run_unread(&["reindex"], &data);
    assert!(partitions.iter().all(|partition| index(partition).exists()));

    let torn = |partition: &PathBuf| {
        let (log, bytes) = logs(partition).pop_last().unwrap();
        fs::write(&log, &bytes[..bytes.len() - 3]).unwrap();
        (log, bytes.len() - 3)
    };
    let torn: Vec<_> = partitions.iter().map(torn).collect();
    fs::remove_file(data.join(".kafka_cleanshutdown")).unwrap();
    run_unread(&["recover"], &data);
    assert!(torn.iter().all(|(log, len)| fs::read(log).unwrap().len() < *len));
    assert!(data.join(".kafka_cleanshutdown").exists());

    run_unread(&["clean", "-o", "cleanup.policy=compact"], &data);
    for number in 0..4 {
        let left = records(&data, &format!("t/{number}"));
        assert!(left < 20, "t/{number} has {left} records");
    }
    let out = root.path().join("out");
    run_unread(&["salvage", "-o", out.to_str().unwrap()], &data);
    assert_eq!(records(&out, "t/3"), records(&data, "t/3"));
}

/// Runs topicfs with a file size limit of 20 KiB, which has the same effect as a full disk. Returns the exit
/// code and the output.
fn run_limited(words: &[&str]) -> (i32, String) {
    let script = "ulimit -f 20; exec \"$0\" \"$@\"";
    let mut command = Command::new("bash");
    let output =
        command.arg("-c").arg(script).arg(env!("CARGO_BIN_EXE_topicfs")).args(words).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap() + &String::from_utf8(output.stderr).unwrap();
    (output.status.code().expect("the command was not ended by a signal"), text)
}

/// Appends 5,000 records with different keys, in segments of 100 KiB.
fn fill_large(data: &Path, partition: &str) {
    let lines: String =
        (0..5000).map(|number| format!("key {number}\ta value that makes the log long\n")).collect();
    let mut append = topicfs();
    append
        .args(["append", "--create", "-o", "segment.bytes=100KiB"])
        .arg(data)
        .arg(format!("{partition}.tsv"));
    assert!(append.feed(lines).status.success());
}

#[test]
fn an_unfinished_salvage_is_marked() {
    let root = tempfile::tempdir().unwrap();
    let data = private_directory(root.path(), "data");
    fill(&data, "t", 0, 1, Keys::Five);
    fill_large(&data, "u/0");
    let out = root.path().join("out");
    let words = ["salvage", "-o", out.to_str().unwrap(), data.to_str().unwrap()];
    let (code, text) = run_limited(&words);
    assert!(code == 2 && text.contains("File too large"), "{code}: {text}");
    assert!(out.join("UNFINISHED").is_dir());
    let (code, text) = run(&words[..3], &data, &[]);
    assert!(code == 2 && text.contains("interrupted salvage"), "{text}");
    fs::remove_dir_all(&out).unwrap();
    let (code, text) = run(&words[..3], &data, &[]);
    assert_eq!(code, 0, "{text}");
    assert!(!out.join("UNFINISHED").exists());
}

#[test]
fn a_compaction_that_cannot_write_changes_nothing() {
    let root = tempfile::tempdir().unwrap();
    let data = private_directory(root.path(), "data");
    fill_large(&data, "u/0");
    let before = logs(&data);
    let (code, text) = run_limited(&["clean", "-o", "cleanup.policy=compact", data.to_str().unwrap()]);
    assert!(code == 1 && text.contains("File too large"), "{code}: {text}");
    assert!(logs(&data) == before);
}

#[test]
fn salvage_reports_unreadable_partitions() {
    // Root can read everything, so the test needs another user.
    let Some(user) = users::users().into_iter().find(|user| *user != 0) else { return };
    let root = tempfile::tempdir().unwrap();
    fs::set_permissions(root.path(), Permissions::from_mode(0o777)).unwrap();
    let data = root.path().join("data");
    fs::create_dir(&data).unwrap();
    fill(&data, "t", 0, 1, Keys::Five);
    fill(&data, "secret", 0, 1, Keys::Five);
    set_modes(&data, 0o644, 0o755);
    fs::set_permissions(data.join("secret-0"), Permissions::from_mode(0o000)).unwrap();
    for (out, partitions, expected) in [("all", &[][..], 1), ("t", &["t/0"], 0), ("secret", &["secret/0"], 1)]
    {
        let mut command = users::topicfs_as(user);
        let output =
            command.args(["salvage", "-o"]).arg(root.path().join(out)).arg(&data).args(partitions).output();
        let output = output.unwrap();
        let text =
            String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(expected), "{out}: {text}");
        assert!(text.contains("secret-0"), "{text}");
    }
    // Otherwise only root could remove the temporary directory.
    fs::set_permissions(data.join("secret-0"), Permissions::from_mode(0o700)).unwrap();
}

#[test]
fn indexes_without_logs_are_not_removed() {
    let data = tempfile::tempdir().unwrap();
    fill(data.path(), "t", 0, 1, Keys::Five);
    // As if someone had moved the logs to another disk for a while.
    logs(data.path()).into_keys().for_each(|log| fs::remove_file(log).unwrap());
    let before = fs::read_dir(data.path().join("t-0")).unwrap().count();
    run(&["reindex"], data.path(), &[]);
    assert_eq!(fs::read_dir(data.path().join("t-0")).unwrap().count(), before);
}
