//! A backup keeps the schemas of a registry, and a restore keeps the meaning of their ids.

use std::path::Path;

use serde_json::{Value, json};

use super::fixture::{Data, ORDER, ORDER_JSON, hex, json_lines, order, serialized, value, version};
use super::real::{fetched, java, start_registry};
use super::registry::Registry;
use crate::common::kafka::{Broker, Kafka, free_ports};
use crate::common::process::Run;
use crate::common::shown::ShownRecord;
use crate::common::size::scaled;

#[test]
fn a_backup_keeps_schemas_that_the_registry_has_deleted_or_fails_to_give() {
    let data = Data::new();
    let registry = Registry::start();
    let reference = json!({"references": [{"name": "shop.Order", "subject": "base", "version": 1}]});
    let versions = [
        version("base", 1, 1, ORDER, &json!({"deleted": true})),
        version("t-value", 1, 2, r#""shop.Order""#, &reference),
    ];
    data.partition("t-0", [order(1), order(2)]);
    registry.answer("/subjects", "[]");
    for (listed, status) in [(json!(versions), 0), (json!([]), 0), (json!("nonsense"), 1)] {
        registry.answer("/schemas", &listed.to_string());
        let (got, _, said) =
            data.run(&format!("topicfs backup -o {} data b --keep 0s --grace 0s", registry.option()));
        assert_eq!(got, status, "{said}");
        assert_eq!(data.output("rm -rf cache; cat b t/0@decoded/log"), format!("{ORDER_JSON}\n").repeat(2));
    }
}

/// Saves the records of Apicurio's serializers with their registry, which then ends. Returns them.
fn save(target: &Path, data: &Data) -> Vec<Value> {
    let [port] = free_ports();
    let _registry = start_registry(target, port, &data.path("registry.log"));
    let url = format!("http://127.0.0.1:{port}/apis");
    let printed = java(target, "Serialize", &url).succeed();
    let mut records: Vec<Value> =
        printed.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    records.retain(|record| !record["topic"].as_str().unwrap().ends_with("-short"));
    for of_topic in records.chunk_by(|one, next| one["topic"] == next["topic"]) {
        data.partition(
            &format!("{}-0", of_topic[0]["topic"].as_str().unwrap()),
            of_topic.iter().map(serialized),
        );
    }
    let framed = serialized(records.iter().find(|record| record["topic"] == "avro-short-content").unwrap());
    data.partition("keyed-0", [ShownRecord { key: framed.value.clone(), value: None, ..framed }]);
    data.output(&format!("topicfs backup -o schema_registry={url}/ccompat/v6 data b; rm -rf data cache"));
    records
}

/// The second version adds a field without a default. The source has withdrawn the two later ones, and a record has the third.
fn check_evolved_subject(url: &str, destination: &str) {
    let data = Data::new();
    let source = Registry::start();
    let schema = |count| {
        let fields: Vec<_> =
            (1..=count).map(|number| json!({"name": format!("f{number}"), "type": "int"})).collect();
        json!({"type": "record", "name": "R", "fields": fields}).to_string()
    };
    let versions = [1, 2, 3, 4].map(|number| {
        version("grown-value", number, 900 + number, &schema(number), &json!({"deleted": null}))
    });
    source.answer("/schemas", &json!(versions).to_string());
    source.answer("/subjects", r#"["grown-value"]"#);
    source.answer("/subjects/grown-value/versions", "[1, 2]");
    data.partition("grown-0", ["00 00000386 0204", "00 00000387 020406"].map(|digits| value(hex(digits))));
    let curl = format!("curl -fsS --noproxy '*' {url}/ccompat/v6");
    let restore = format!("topicfs restore b {destination} --register-schemas");
    data.output(&format!(
        r#"{curl}/config -X PUT --json '{{"compatibility":"BACKWARD"}}' && topicfs backup -o {} data b"#,
        source.option()
    ));
    assert!(data.failure(&format!("{restore} --rename grown=other >&2")).contains("not compatible"));
    assert!(
        data.output(&format!("{restore} && {restore} --execute")).contains("another compatibility level")
    );
    data.output(&format!("rm -r state && {restore} --execute --resume"));
    assert_eq!(
        json_lines(&data.output(&format!("cat {destination} grown/0@decoded/log"))),
        [json!({"f1": 1, "f2": 2}), json!({"f1": 1, "f2": 2, "f3": 3})]
    );
    let latest = data.output(&format!("{curl}/subjects/grown-value/versions/latest"));
    assert!(latest.contains("f2") && !latest.contains("f3"), "{latest}");
    let incompatible = json!({"schema": schema(5)});
    assert!(
        data.failure(&format!("{curl}/subjects/grown-value/versions --json '{incompatible}'"))
            .contains("409")
    );
}

#[test]
#[ignore = "needs a JVM"]
fn java_reads_restored_values_from_a_registry_whose_ids_were_taken() {
    let Some(mut kafka) = Kafka::start() else { return };
    let Some(target) = fetched() else { return };
    let data = Data::new();
    let records = save(&target, &data);
    let check = |source: &str, part: &str| {
        for record in records.iter().filter(|record| record["topic"].as_str().unwrap().contains(part)) {
            let decoded =
                json_lines(&data.output(&format!("cat {source} {}/0@decoded/log", record["topic"])));
            assert!(
                decoded.contains(&json_lines(record["plain"].as_str().unwrap())[0]),
                "{record}: {decoded:?}"
            );
        }
    };
    check("b", "");

    let [port] = free_ports();
    let _registry = start_registry(&target, port, &data.path("registry.log"));
    let url = format!("http://127.0.0.1:{port}/apis");
    let other = json!({"schema": ORDER});
    data.output(&format!(
        "curl -fsS --noproxy '*' --json '{other}' {url}/ccompat/v6/subjects/other-value/versions"
    ));
    let broker = Broker::new(&mut kafka);
    broker.start(&mut kafka);
    let destination = format!("-o schema_registry={url}/ccompat/v6 kafka://{}", broker.boot);
    let restore = format!("topicfs restore --execute b {destination}");
    for (words, cause) in [
        ("'*content*'", "which means another schema in the destination. --register-schemas"),
        ("keyed --register-schemas", "in the registry's IMPORT mode"),
        ("avro-header --register-schemas", "global ids can't be rewritten"),
    ] {
        let said = data.failure(&format!("{restore} {words} >&2"));
        assert!(said.contains(cause) && said.contains("nothing is changed"), "{said}");
    }
    data.output(&format!("{restore} '*content*' --register-schemas && rm -r state && {restore} '*content*' --register-schemas --resume"));
    check(&destination, "content");
    check_evolved_subject(&url, &destination);
    (0..scaled(12)).for_each(|seed| super::subjects::check_migration(&broker.boot, seed));
    broker.stop(&mut kafka);
    let topics = ["avro-short-content", "avro-content-header", "proto-short-content"];
    let printed = java(&target, "Deserialize", &url).arg(broker.data()).args(topics).succeed();
    assert!(
        printed.matches(r#""state": "PAID", "big": 1.0E21"#).count() == 2
            && printed.contains(r#"second: "b""#),
        "{printed}"
    );
}
