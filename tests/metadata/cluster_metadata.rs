//! Topics and configs in `__cluster_metadata`. They are compared with the output of Kafka's dump tool. Other
//! tests use metadata that is incomplete, damaged, or in another directory.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::common::metadata::{MetadataDirectory, config, marker, topic};
use crate::common::process::Run;
use crate::common::size::some_of;
use crate::common::{fixtures, mounted, shown};
use serde_json::Value;
use tempfile::TempDir;
use topicfs::internals::catalog::SourceOptions;
use topicfs::internals::config::{Config, WrittenBy};
use topicfs::internals::format::batch::Limits;
use topicfs::internals::log::metadata::{Cluster, Layer, TopicInCluster};
use topicfs::internals::opened::options::topic_configs::TopicConfigs;
use topicfs::internals::view::scope::Effort;

/// Topic id and configs of each topic.
type Topics = BTreeMap<String, (String, BTreeMap<String, String>)>;

const OPTIONS: SourceOptions = SourceOptions {
    limits: Limits { max_batch_bytes: 128 << 20, max_decoded_bytes: 256 << 20 },
    follow_symlinks: false,
    cluster_timeout: None,
};

fn now(spec: &Path, topic: &str) -> TopicInCluster {
    Cluster::new(spec.to_str().unwrap(), OPTIONS).now().of_topic(topic)
}

/// Reads the topics with these names through topicfs, without configs that brokers set.
fn read(spec: &Path, names: &[&str]) -> Topics {
    let one = |name: &&str| {
        let topic = now(spec, name);
        let own = topic.configs.into_iter().filter(|(_, (_, layer))| *layer == Layer::Topic);
        let own = own.map(|(name, (value, _))| (name, value)).collect();
        Some(((*name).to_owned(), (topic.id?.to_string(), own)))
    };
    names.iter().filter_map(one).collect()
}

/// Every topic that ever existed in the fixture.
const NAMES: [&str; 3] = ["ep", "ep-quiet", "doomed"];

/// Applies the records of a dump in order. Only the text of the dump is used.
fn topics_in_dump(text: &str) -> Topics {
    let mut topics = Topics::new();
    for (_, json) in text.lines().filter_map(|line| line.split_once("payload: ")) {
        let record: Value = serde_json::from_str(json).unwrap();
        let data = &record["data"];
        let field = |name: &str| data[name].as_str().unwrap().to_owned();
        match record["type"].as_str().unwrap() {
            "TOPIC_RECORD" => {
                topics.insert(field("name"), (field("topicId"), BTreeMap::new()));
            }
            "REMOVE_TOPIC_RECORD" => topics.retain(|_, (id, _)| *id != field("topicId")),
            "CONFIG_RECORD" if data["resourceType"] == 2 => {
                let (_, configs) = topics.get_mut(&field("resourceName")).unwrap();
                configs.insert(field("name"), field("value"));
            }
            _ => {}
        }
    }
    topics
}

/// A copy of the fixture, its metadata partition, and the directory with Kafka's dumps.
fn kraft() -> (TempDir, PathBuf, PathBuf) {
    let case = fixtures::case("4.4.0", "kraft");
    let copy = fixtures::copy(&case.data_dirs()[0]);
    let metadata = copy.path().join("__cluster_metadata-0");
    (copy, metadata, case.expect().join("__cluster_metadata-0"))
}

/// The metadata snapshots, from the oldest to the newest.
fn snapshots(metadata: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(metadata).unwrap().map(|entry| entry.unwrap().path());
    let mut snapshots: Vec<_> =
        entries.filter(|path| path.extension().is_some_and(|e| e == "checkpoint")).collect();
    snapshots.sort();
    snapshots
}

fn dump_of(expect: &Path, file: &Path) -> String {
    let name = file.file_name().unwrap().to_str().unwrap();
    fs::read_to_string(expect.join(format!("{name}.dump"))).unwrap()
}

#[test]
fn topics_and_configs_equal_those_in_kafkas_dump() {
    let (copy, metadata, expect) = kraft();
    let log = metadata.join("00000000000000000000.log");
    let expected = topics_in_dump(&dump_of(&expect, &log));
    assert_eq!(expected.keys().collect::<Vec<_>>(), ["ep", "ep-quiet"]);
    assert_eq!(expected["ep"].1.len(), 3);
    assert_eq!(read(copy.path(), &NAMES), expected);
    // Topics are also found if SOURCE is a partition or a segment, from the directory around it.
    assert_eq!(read(&metadata, &NAMES), expected);
    assert_eq!(read(&log, &NAMES), expected);

    let snapshots = snapshots(&metadata);
    assert!(snapshots.len() > 5);
    snapshots.iter().for_each(|path| fs::remove_file(path).unwrap());
    assert_eq!(read(copy.path(), &NAMES), expected, "from the log alone");
}

#[test]
fn metadata_files_are_closed_after_reading() {
    let (copy, metadata, _) = kraft();
    let cluster = Cluster::new(copy.path().to_str().unwrap(), OPTIONS);
    assert!(cluster.now().of_topic("ep").id.is_some());
    let open =
        fs::read_dir("/proc/self/fd").unwrap().filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
    assert_eq!(open.filter(|path| path.starts_with(&metadata)).count(), 0);
}

#[test]
fn each_snapshot_is_read_like_kafkas_dump() {
    let (copy, metadata, expect) = kraft();
    fs::remove_file(metadata.join("00000000000000000000.log")).unwrap();
    // Remove the snapshots one by one, beginning with the newest.
    for snapshot in snapshots(&metadata).iter().rev() {
        assert_eq!(
            read(copy.path(), &NAMES),
            topics_in_dump(&dump_of(&expect, snapshot)),
            "{}",
            snapshot.display()
        );
        fs::remove_file(snapshot).unwrap();
    }
    assert_eq!(read(copy.path(), &NAMES), Topics::new());
}

#[test]
fn incomplete_snapshots_are_ignored() {
    let (copy, metadata, _) = kraft();
    let expected = read(copy.path(), &NAMES);
    let newest = snapshots(&metadata).pop().unwrap();
    let bytes = fs::read(&newest).unwrap();
    fs::remove_file(&newest).unwrap();
    for len in (0..bytes.len()).step_by(13) {
        fs::write(&newest, &bytes[..len]).unwrap();
        let cluster = Cluster::new(copy.path().to_str().unwrap(), OPTIONS);
        assert_eq!(read(copy.path(), &NAMES), expected, "{len} bytes");
        let problems = cluster.now().problems.clone();
        assert_eq!(problems.len(), 1, "{len} bytes: {problems:?}");
        assert_eq!(problems[0].file, newest);
    }
}

#[test]
fn damaged_metadata_is_used_as_far_as_possible_and_reported() {
    let (copy, metadata, _) = kraft();
    let expected = read(copy.path(), &NAMES);
    let log = metadata.join("00000000000000000000.log");
    let sound = fs::read(&log).unwrap();
    // The snapshots already contain all topics, so damage in the log changes nothing.
    for at in some_of((0..sound.len()).step_by(31)) {
        let mut bytes = sound.clone();
        bytes[at] ^= 0x55;
        fs::write(&log, bytes).unwrap();
        assert_eq!(read(copy.path(), &NAMES), expected, "byte {at}");
    }
    // Without snapshots, damage may hide topics, but then it has to be reported.
    snapshots(&metadata).iter().for_each(|path| fs::remove_file(path).unwrap());
    for at in some_of((0..sound.len()).step_by(31)) {
        let mut bytes = sound.clone();
        bytes[at] ^= 0x55;
        fs::write(&log, bytes).unwrap();
        let cluster = Cluster::new(copy.path().to_str().unwrap(), OPTIONS);
        let told = cluster.now().problems.len();
        assert!(told > 0 || read(copy.path(), &NAMES) == expected, "byte {at}");
    }
    fs::write(&log, []).unwrap();
    assert_eq!(read(copy.path(), &NAMES), Topics::new());
}

#[test]
fn metadata_of_2_8_is_read_too() {
    let case = fixtures::case("2.8.2", "kraft");
    let data = &case.data_dirs()[0];
    let topics = read(data, &["ka", "kb"]);
    assert_eq!(topics["ka"].1, BTreeMap::from([("segment.bytes".to_owned(), "700".to_owned())]));
    assert!(topics["kb"].1.is_empty());
}

const SET: Option<&str> = Some("1");
const NAME: &str = "retention.ms";

fn retention(made: &MetadataDirectory, topic: &str) -> Option<(String, Layer)> {
    now(made.path(), topic).configs.remove(NAME)
}

#[test]
fn metadata_transactions_take_effect_when_they_end() {
    let mut made = MetadataDirectory::new();
    made.append(&[topic("a", 1), vec![1, 99, 0, 1, 2, 3], marker(23), config(2, "a", NAME, SET)]);
    assert_eq!(retention(&made, "a"), None);
    made.append(&[marker(24)]);
    assert_eq!(retention(&made, "a"), Some(("1".to_owned(), Layer::Topic)));
    made.append(&[marker(23), config(2, "a", NAME, None), marker(25)]);
    assert_eq!(retention(&made, "a"), Some(("1".to_owned(), Layer::Topic)));
    made.append(&[config(2, "a", NAME, None)]);
    assert_eq!(retention(&made, "a"), None);
}

#[test]
fn topic_configs_override_broker_configs_and_cluster_defaults() {
    let mut made = MetadataDirectory::new();
    let file = made.path().join("server.properties");
    let elsewhere = tempfile::tempdir().unwrap();
    fs::create_dir(elsewhere.path().join("t-0")).unwrap();
    fs::write(elsewhere.path().join("t-0/00000000000000000000.log"), []).unwrap();
    let (metadata, data) = (made.path().display(), elsewhere.path().display());
    let text = format!(
        "metadata.log.dir={metadata}\nlog.dirs={data}\nlog.retention.minutes=2\nlog.retention.hours=9\n"
    );
    fs::write(&file, text).unwrap();
    let broker = "log.retention.ms";
    made.append(&[topic("t", 1)]);
    for (record, value, layer) in [
        (marker(20), "120000", Layer::ServerProperties),
        (config(4, "8", broker, Some("8")), "120000", Layer::ServerProperties),
        (config(4, "", broker, Some("3")), "3", Layer::AllBrokers),
        (config(4, "7", broker, Some("4")), "4", Layer::Broker),
        (config(2, "t", NAME, Some("5")), "5", Layer::Topic),
        (config(2, "t", NAME, None), "4", Layer::Broker),
        (config(4, "7", broker, None), "3", Layer::AllBrokers),
    ] {
        made.append(&[record]);
        assert_eq!(now(&file, "t").configs.remove(NAME), Some((value.to_owned(), layer)));
    }
    // A topic that is not in the metadata has the brokers' defaults.
    assert_eq!(now(&file, "other").id, None);
    assert_eq!(now(&file, "other").configs[NAME].1, Layer::AllBrokers);
}

fn resolved_configs(words: &str, yaml: &str, cluster: &Path, topic: &str) -> TopicConfigs {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("c.yaml");
    fs::write(&file, yaml).unwrap();
    let words: Vec<String> = words.split_whitespace().map(str::to_owned).collect();
    let options = Config::load(Some(&file), &words, WrittenBy::Person).unwrap().options;
    let cluster = Cluster::new(cluster.to_str().unwrap(), OPTIONS);
    TopicConfigs::new(&options, &cluster, topic)
}

#[test]
fn the_mounts_configuration_overrides_the_clusters() {
    let mut made = MetadataDirectory::new();
    let own = |name, value| config(2, "a", name, Some(value));
    made.append(&[
        topic("a", 1),
        own(NAME, "10"),
        own("cleanup.policy", "compact, delete"),
        own("segment.bytes", "a lot"),
        own("compression.type", "lz4"),
        own("min.insync.replicas", "2"),
        topic("b", 2),
    ]);
    let value = |configs: &TopicConfigs, name: &str| {
        let row = &configs.rows()[name];
        (row.value.clone(), row.source.name())
    };
    let of_topic = "__cluster_metadata: topic";
    let by_mount = "mount configuration";
    let plain = resolved_configs("", "", made.path(), "a");
    assert_eq!(value(&plain, NAME), ("10".to_owned(), of_topic));
    assert_eq!(value(&plain, "cleanup.policy"), ("compact, delete".to_owned(), of_topic));
    assert_eq!(value(&plain, "min.insync.replicas"), ("2".to_owned(), of_topic));
    assert_eq!(value(&plain, "segment.bytes"), ("1073741824".to_owned(), "default"));
    let refused: Vec<String> = plain.refused.iter().map(ToString::to_string).collect();
    assert_eq!(
        refused,
        ["segment.bytes has the invalid value \"a lot\" (__cluster_metadata: topic): ignored"]
    );
    let policy = plain.policy();
    assert_eq!((policy.delete, policy.compact, policy.retention_ms), (true, true, Some(10)));
    // A mount only deletes records if its own configuration has a policy.
    assert!(!plain.names_policy());
    assert_eq!(plain.log_config().compression.codec, topicfs::internals::format::batch::Codec::Lz4);

    let for_all = resolved_configs(
        "cleanup.policy=delete",
        "retention.ms: 20\ntopics: {b: {retention.ms: 30}}\n",
        made.path(),
        "a",
    );
    assert_eq!(value(&for_all, NAME), ("20".to_owned(), by_mount));
    assert_eq!(value(&for_all, "cleanup.policy"), ("delete".to_owned(), by_mount));
    assert!(for_all.policy().delete && !for_all.policy().compact);
    let by_rule = resolved_configs("retention.ms=20", "topics: {a: {retention.ms: 30}}\n", made.path(), "a");
    assert_eq!(value(&by_rule, NAME), ("30".to_owned(), by_mount));
    assert_eq!(value(&by_rule, "compression.type"), ("lz4".to_owned(), of_topic));
}

#[test]
fn topics_of_the_cluster_have_the_policy_delete_by_default() {
    let mut made = MetadataDirectory::new();
    made.append(&[topic("b", 2)]);
    let known = resolved_configs("", "", made.path(), "b");
    assert!(known.policy().delete && !known.names_policy());
    assert_eq!(known.rows()["cleanup.policy"].value, "delete");
    made.append(&[config(4, "", "log.cleanup.policy", Some("compact"))]);
    assert!(resolved_configs("", "", made.path(), "b").brokers_policy().compact);
    let unknown = resolved_configs("", "", made.path(), "c");
    assert!(!unknown.policy().delete && !unknown.policy().compact);
    // The brokers' default applies.
    assert!(unknown.brokers_policy().compact && !unknown.brokers_policy().delete);
    assert_eq!(unknown.rows()["cleanup.policy"].value, "none");
}

#[test]
fn a_mount_sees_configs_change() {
    let mut made = MetadataDirectory::new();
    fs::create_dir(made.path().join("a-0")).unwrap();
    fs::write(made.path().join("a-0/00000000000000000000.log"), []).unwrap();
    made.append(&[topic("a", 1)]);
    let fs = shown::open_default(made.path());
    let lines = || {
        let text = shown::text(&fs, "a/0/info");
        text.lines().filter(|line| line.starts_with("config ")).map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(lines(), [""; 0]);
    made.append(&[config(2, "a", NAME, SET)]);
    mounted::wait_until("the change is shown", || {
        lines() == ["config                  retention.ms=1 (__cluster_metadata: topic)"]
    });
}

#[test]
fn info_shows_both_ids_if_a_topic_was_recreated() {
    let mut made = MetadataDirectory::new();
    made.append(&[topic("a", 1)]);
    let partition = made.path().join("a-0");
    fs::create_dir(&partition).unwrap();
    fs::write(partition.join("00000000000000000000.log"), []).unwrap();
    let ids = || {
        let fs = shown::open_default(made.path());
        let info: Value = serde_json::from_slice(&shown::read(&fs, "a/0/info.json")).unwrap();
        let of_both = ["a/0/info", "a/info"].map(|path| shown::text(&fs, path));
        (info["topic_id"].clone(), of_both.map(|text| text.contains("in the cluster")))
    };
    let (ours, before) = ("AQEBAQEBAQEBAQEBAQEBAQ", "k6DiXPXGQLmYwMCNt-_cyg");
    assert_eq!(ids(), (ours.into(), [false; 2]), "as the cluster says");
    for (id, is_other) in [(ours, false), (before, true)] {
        fs::write(partition.join("partition.metadata"), format!("version: 0\ntopic_id: {id}")).unwrap();
        assert_eq!(ids(), (id.into(), [is_other; 2]));
    }
}

#[test]
fn invalid_config_values_are_reported_with_the_topic() {
    let mut made = MetadataDirectory::new();
    made.append(&[topic("a", 1), config(2, "a", NAME, Some("soon"))]);
    fs::create_dir(made.path().join("a-0")).unwrap();
    fs::write(made.path().join("a-0/00000000000000000000.log"), []).unwrap();
    let fs = shown::open_default(made.path());
    let problems = shown::text(&fs, ".topicfs/problems");
    assert!(problems.contains("a: retention.ms has the invalid value \"soon\""), "{problems}");
}

#[test]
fn only_new_metadata_is_read_after_the_first_time() {
    let mut made = MetadataDirectory::new();
    let log = made.path().join("__cluster_metadata-0/00000000000000000000.log");
    let mut index = Vec::new();
    for batch in 0..100_u32 {
        // A broker's offset index has the last offset and the position of each large batch.
        if let Ok(file) = fs::metadata(&log) {
            index.extend(
                [200 * batch + 199, u32::try_from(file.len()).unwrap()].map(u32::to_be_bytes).concat(),
            );
        }
        let names: Vec<String> = (0..100).map(|number| format!("topic-{batch}-{number}")).collect();
        let records = names.iter().flat_map(|name| [topic(name, 1), config(2, name, NAME, SET)]);
        made.append(&records.collect::<Vec<_>>());
    }
    fs::write(log.with_extension("index"), index).unwrap();
    let cluster = Cluster::new(made.path().to_str().unwrap(), OPTIONS);
    let bytes_read = || -> u64 {
        let counters = fs::read_to_string("/proc/thread-self/io").unwrap();
        counters.lines().find_map(|line| line.strip_prefix("rchar: ")?.parse().ok()).unwrap()
    };
    let at_start = bytes_read();
    assert_eq!(cluster.now().of_topic("topic-99-99").configs.len(), 1);
    let whole = bytes_read() - at_start;
    made.append(&[config(2, "topic-99-99", "segment.ms", SET)]);
    let before = bytes_read();
    mounted::wait_until("the change is seen", || cluster.now().of_topic("topic-99-99").configs.len() == 2);
    let again = bytes_read() - before;
    assert!(whole > 500_000 && again < whole / 10, "{again} bytes, and {whole} for all");
}

#[test]
fn appending_uses_the_clusters_topic_configs() {
    let mut made = MetadataDirectory::new();
    made.append(&[topic("a", 1), config(2, "a", "compression.type", Some("zstd"))]);
    for (number, options, codec) in [("0", "timezone=UTC", 4), ("1", "compression.type=gzip", 1)] {
        let mut append = mounted::topicfs();
        append.args(["append", "--create", "-o", &format!("allow_cluster_topics,{options}")]);
        append.arg(made.path()).arg(format!("a/{number}"));
        assert!(append.feed("one\ntwo\n").status.success());
        let log = fs::read(made.path().join(format!("a-{number}/00000000000000000000.log"))).unwrap();
        assert_eq!(log[22] & 7, codec, "{options}");
    }
}

#[test]
fn stat_does_not_read_large_metadata() {
    let mut made = MetadataDirectory::new();
    fs::create_dir(made.path().join("a-0")).unwrap();
    fs::write(made.path().join("a-0/00000000000000000000.log"), []).unwrap();
    let many: Vec<_> = (0..60_000).map(|_| config(4, "", NAME, SET)).collect();
    made.append(&[topic("a", 1)]);
    made.append(&many);
    let fs = shown::open_default(made.path());
    for path in ["a/info", "a/0/info.json", ".topicfs/problems"] {
        let node = fs.resolve(path).unwrap();
        let size = |effort| fs.attributes(1, &node, effort).unwrap().size;
        assert_eq!(size(Effort::Bytes(0)), 0, "{path}");
    }
    let whole = shown::read(&fs, "a/info").len() as u64;
    assert_eq!(fs.attributes(1, &fs.resolve("a/info").unwrap(), Effort::Bytes(0)).unwrap().size, whole);
}
