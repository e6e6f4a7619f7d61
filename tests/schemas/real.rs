//! Apicurio Registry with its own serializers, and a real broker.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use super::fixture::{Data, ORDER, ORDER_JSON, json_lines, serialized, version};
use crate::common::kafka::{self, Broker, JVM_OPTIONS, Kafka, free_ports};
use crate::common::mounted::{self, Mounted, has, wait_until};
use crate::common::process::{Process, Run};

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/schemas/apicurio");

/// Returns Maven's `target` with the registry and the serializers. The first call builds them.
fn built() -> Option<PathBuf> {
    let pom = fs::read(Path::new(SOURCES).join("pom.xml")).unwrap();
    let directory =
        crate::common::downloads::directory().join(format!("apicurio-{:08x}", crc32c::crc32c(&pom)));
    if !directory.join("done").exists() {
        fs::create_dir_all(directory.join("target/classes")).unwrap();
        fs::write(directory.join("pom.xml"), pom).unwrap();
        // With a repository of its own, it needn't keep other tests from fetching Kafka.
        let words = ["-Dmaven.repo.local=repository", "quarkus:build", "dependency:copy-dependencies"];
        let (code, output, _) = kafka::maven().args(words).current_dir(&directory).outcome();
        if code != 0 {
            mounted::skip(&format!("Apicurio can't be built: {output}"));
            return None;
        }
        fs::write(directory.join("done"), "").unwrap();
    }
    Some(directory.join("target"))
}

fn start_registry(target: &Path, port: u16, log: &Path) -> Process {
    let mut java = Command::new("java");
    java.args(JVM_OPTIONS).args([
        "-Dquarkus.http.host=127.0.0.1",
        &format!("-Dquarkus.http.port={port}"),
        "-jar",
    ]);
    let mut registry =
        java.arg(target.join("registry-1-runner.jar")).stdout(File::create(log).unwrap()).start();
    wait_until("the registry listens", || {
        assert!(!registry.has_ended(), "{}", fs::read_to_string(log).unwrap());
        TcpStream::connect(("127.0.0.1", port)).is_ok()
    });
    registry
}

#[test]
#[ignore = "needs a JVM"]
fn records_of_apicurios_serializers_decode_from_a_directory_and_a_cluster() {
    if !has("jq") {
        return;
    }
    let Some(target) = (mounted::has("javac") && mounted::has("mvn")).then(built).flatten() else { return };
    let (data, [port]) = (Data::new(), free_ports());
    let (registry, url) =
        (start_registry(&target, port, &data.path("registry.log")), format!("http://127.0.0.1:{port}/apis"));
    let mut java = Command::new("java");
    java.args(JVM_OPTIONS).args(["-Dfile.encoding=UTF-8", "-cp"]).arg(target.join("dependency/*"));
    let printed = java.args([format!("{SOURCES}/Serialize.java"), format!("{url}/registry/v2")]).succeed();
    let records =
        json_lines(&printed.lines().filter(|line| line.starts_with('{')).collect::<Vec<_>>().join("\n"));
    assert_eq!(records.len(), 10, "{printed}");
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
    // Apicurio names a Protobuf message in other bytes than we do, so only Avro is compared.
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
