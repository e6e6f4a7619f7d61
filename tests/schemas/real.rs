//! Apicurio Registry with its own serializers, and a real broker.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use parking_lot::Mutex;
use serde_json::{Value, json};

use super::fixture::{Data, ORDER, ORDER_JSON, json_lines, serialized, version};
use crate::common::kafka::{self, Broker, JVM_OPTIONS, Kafka, free_ports};
use crate::common::mounted::{self, Mounted, has, wait_until};
use crate::common::process::{Process, Run};

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/schemas/apicurio");
/// Of the version in `pom.xml`.
const REGISTRY_JAR: &str = "dependency/apicurio-registry-app-2.6.13.Final-runner.jar";

/// Returns Maven's `target` with the registry and the serializers. The first call fetches them.
pub(super) fn fetched() -> Option<PathBuf> {
    static BUILDING: Mutex<()> = Mutex::new(());
    let _one_at_a_time = BUILDING.lock();
    let pom = fs::read(Path::new(SOURCES).join("pom.xml")).unwrap();
    let directory =
        crate::common::downloads::directory().join(format!("apicurio-{:08x}", crc32c::crc32c(&pom)));
    if !directory.join("done").exists() {
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("pom.xml"), pom).unwrap();
        // With a repository of its own, it needn't keep other tests from fetching Kafka.
        let words = [
            "-Dmaven.repo.local=repository",
            "dependency:unpack",
            "dependency:copy-dependencies@serializers",
        ];
        let (code, output, _) = kafka::maven().args(words).current_dir(&directory).outcome();
        if code != 0 {
            mounted::skip(&format!("Apicurio can't be fetched: {output}"));
            return None;
        }
        fs::write(directory.join("done"), "").unwrap();
    }
    Some(directory.join("target"))
}

pub(super) fn start_registry(target: &Path, port: u16, log: &Path) -> Process {
    let mut java = Command::new("java");
    java.args(JVM_OPTIONS).args([
        "-Dquarkus.http.host=127.0.0.1",
        &format!("-Dquarkus.http.port={port}"),
        "-jar",
    ]);
    let mut registry = java.arg(target.join(REGISTRY_JAR)).stdout(File::create(log).unwrap()).start();
    wait_until("the registry listens", || {
        assert!(!registry.has_ended(), "{}", fs::read_to_string(log).unwrap());
        TcpStream::connect(("127.0.0.1", port)).is_ok()
    });
    registry
}

pub(super) fn java(target: &Path, class: &str, url: &str) -> Command {
    let mut java = Command::new("java");
    java.args(JVM_OPTIONS).args(["-Dfile.encoding=UTF-8", "-cp"]).arg(target.join("serializers/*"));
    java.args([format!("{SOURCES}/{class}.java"), format!("{url}/registry/v2")]);
    java
}

#[test]
#[ignore = "needs a JVM"]
fn records_of_apicurios_serializers_decode_from_a_directory_and_a_cluster() {
    if !has("jq") {
        return;
    }
    let Some(target) = (mounted::has("javac") && mounted::has("mvn")).then(fetched).flatten() else { return };
    let (data, [port]) = (Data::new(), free_ports());
    let (registry, url) =
        (start_registry(&target, port, &data.path("registry.log")), format!("http://127.0.0.1:{port}/apis"));
    let printed = java(&target, "Serialize", &url).succeed();
    let mut records =
        json_lines(&printed.lines().filter(|line| line.starts_with('{')).collect::<Vec<_>>().join("\n"));
    assert_eq!(records.len(), 15, "{printed}");
    java_reads_what_is_appended(&target, &url, &records);
    // Only the producer's settings tell a global id of four bytes from a content id.
    records.retain(|record| !record["topic"].as_str().unwrap().ends_with("-short"));
    data.partition("t-0", records.iter().map(serialized));
    let expected = |form: &str| {
        records.iter().map(|record| format!("{}\n", record[form].as_str().unwrap())).collect::<String>()
    };
    let check = |words: &str| {
        assert_eq!(
            json_lines(&data.output(&format!("cat {words} t/0@decoded/log"))),
            json_lines(&expected("plain")),
            "{words}"
        );
        assert_eq!(
            data.run(&format!("cat -o avro_json=tagged {words} t/all@decoded/log")),
            (0, expected("tagged"), String::new())
        );
    };
    check(&format!("-o schema_registry={url}/ccompat/v6 data"));
    super::versions::a_real_registry_names_the_latest(&format!("{url}/ccompat/v6"));

    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::new(&mut kafka);
    broker.start(&mut kafka);
    kafka.run(&["create", &broker.boot, "t", "1", "retention.ms=-1"]);
    data.write(
        "client.properties",
        format!("bootstrap.servers={}\nschema.registry.url={url}/registry/v2\n", broker.boot),
    );
    let without_bytes =
        "cat --command-config client.properties data t/0/log.jsonl | jq -c 'del(.value, .timestamp)'";
    data.output(&format!(
        "rm -r cache; {without_bytes} | topicfs append -o cache_dir=$PWD/cache client.properties t/0.jsonl"
    ));
    check("client.properties");
    // A line doesn't say how its record has named the message, so only Avro is compared.
    let stored: Vec<_> =
        kafka.run(&["records", &broker.boot, "t", "read_uncommitted"])["records"].as_array().unwrap().clone();
    let avro = stored
        .iter()
        .zip(&records)
        .filter(|(_, record)| !record["plain"].as_str().unwrap().contains("second"));
    avro.for_each(|(stored, record)| assert_eq!(stored[3], record["value"]));
    drop(registry);
    check("client.properties");

    follows_new_schemas(&mut kafka, &broker, &data);
    broker.stop(&mut kafka);
    assert_eq!(
        data.output(&format!("cat {} live/0@decoded/head-1", broker.data().display())),
        format!("{ORDER_JSON}\n")
    );
}

/// Appends to topics that Apicurio's serializers have begun, and to empty ones with Kafka's plain types.
fn java_reads_what_is_appended(target: &Path, url: &str, records: &[Value]) {
    let (data, mut topics, mut expected) = (Data::new(), Vec::new(), Vec::new());
    for of_topic in records.chunk_by(|one, next| one["topic"] == next["topic"]) {
        let topic = of_topic[0]["topic"].as_str().unwrap();
        data.partition(&format!("{topic}-0"), of_topic.iter().map(serialized));
        let is_short = topic.ends_with("-short");
        let handler = format!("apicurio.registry.as-confluent={is_short}");
        data.write("client.properties", format!("apicurio.registry.url={url}/registry/v2\n{handler}\n"));
        let (json, shown) = match topic.starts_with("avro") {
            true => (
                r#"{"id":"é","count":7,"ratio":0.5,"total":null,"state":"NEW","big":2}"#,
                r#"{"id": "é", "count": 7, "ratio": 0.5, "total": null, "state": "NEW", "big": 2.0}"#,
            ),
            false => (r#"{"second":"c"}"#, r#"shop.Second second: "c""#),
        };
        let source = "--command-config client.properties data";
        let appended =
            data.append(&format!("-o value_schema=latest {source} {topic}/0"), format!("{json}\n"));
        assert_eq!(appended, (0, String::new()), "{topic}");
        let first = data.output(&format!("cat {source} {topic}/0@decoded/head-1"));
        assert_eq!(json_lines(&first), json_lines(of_topic[0]["plain"].as_str().unwrap()), "{topic}");
        topics.push(topic);
        expected.push(format!("topic {topic}: {shown}"));
    }
    let to_empty =
        "--create -o value_schema=subject:proto-prefix-value --command-config client.properties data new";
    let (code, said) = data.append(to_empty, "{\"second\":\"c\"}\n");
    assert!(code == 0 && said.contains("Apicurio's deserializers may not read them"), "{said}");
    for (plain, text) in [
        ("long", "-9223372036854775808"),
        ("int", "-42"),
        ("double", "0.1"),
        ("uuid", "123e4567-e89b-12d3-a456-426614174000"),
    ] {
        let appended = data.append(&format!("--create -o value={plain} data {plain}"), format!("{text}\n"));
        assert_eq!(appended.0, 0, "{appended:?}");
        topics.push(plain);
        expected.push(format!("topic {plain}: {text}"));
    }
    let printed = java(target, "Deserialize", url).arg(data.path("data")).args(topics).succeed();
    assert_eq!(printed.lines().filter(|line| line.starts_with("topic ")).collect::<Vec<_>>(), expected);
}

/// A reader of a cluster finds each schema in `_schemas`, even if it was registered a moment before its first record.
fn follows_new_schemas(kafka: &mut Kafka, broker: &Broker, data: &Data) {
    for topic in ["_schemas", "live"] {
        kafka.run(&["create", &broker.boot, topic, "1"]);
    }
    let Some(mount) = Mounted::new(format!("kafka://{}", broker.boot)) else { return };
    let mut follower = Command::new("cat")
        .arg(mount.path("live/0@decoded/by-offset/0../follow"))
        .stdout(Stdio::piped())
        .start();
    let mut lines = BufReader::new(follower.stdout.take().unwrap()).lines();
    for id in 1..=5 {
        let rename = |text: &str| {
            if id == 1 { text.to_owned() } else { text.replace("\"id\"", &format!("\"id{id}\"")) }
        };
        let schema: Value = version("live-value", id, id, &rename(ORDER), &json!({}));
        data.write("schema", format!("{}|{schema}\n", json!({"keytype": "SCHEMA"})));
        let produce = format!("kcat -P -b {}", broker.boot);
        data.output(&format!(r"{produce} -t _schemas -K '|' < schema && printf '\0\0\0\0\{id}\2a\2\6\4\377j\n' | {produce} -t live"));
        assert_eq!(lines.next().unwrap().unwrap(), rename(ORDER_JSON));
    }
    assert_eq!(
        mounted::names(&mount.path("live/schemas")),
        ["1.avsc", "2.avsc", "3.avsc", "4.avsc", "5.avsc"]
    );
}
