//! The option `reader_schema`, and the warnings without it. `engines/evolution.py` compares random versions with other libraries.

use serde_json::{Value, json};

use super::fixture::{Data, keyed, record_schema, version};
use super::registry::Registry;
use crate::common::mounted::{self, Mounted};

const OLD: &str = r#"{"type":"record","name":"shop.Row","fields":[{"name":"id","type":"int"},{"name":"qty","type":"int"}]}"#;
const NEW: &str = r#"{"type":"record","name":"shop.Row","fields":[{"name":"id","type":"long"},
    {"name":"currency","type":"string","default":"EUR"},{"name":"quantity","type":"int","aliases":["qty"]},
    {"name":"note","type":["null","string"],"default":null}]}"#;
const RECORDS: [&str; 2] = ["00 00000001 02 04", "00 00000002 04 06555344 06 00"];
const RESOLVED: &str = r#"{"id":1,"currency":"EUR","quantity":2,"note":null}
{"id":2,"currency":"USD","quantity":3,"note":null}
"#;
const LATEST: &str = "-o reader_schema=latest";

fn versions(subject: &str, schemas: &[&str]) -> Vec<Value> {
    (1..).zip(schemas).map(|(id, text)| version(subject, id, id, text, &json!({}))).collect()
}

fn evolved(subject: &str) -> Data {
    let data = Data::new();
    data.register(&versions(subject, &[OLD, NEW]));
    data.values(&RECORDS);
    data
}

#[track_caller]
fn quiet(data: &Data, script: &str) -> String {
    let (code, output, said) = data.run(script);
    assert_eq!((code, &*said), (0, ""), "{script}");
    output
}

/// Has one record of the schema `old`.
fn with_one(old: &Value, new: &Value, digits: &str) -> Data {
    let data = Data::new();
    data.register(&versions("t-value", &[&old.to_string(), &new.to_string()]));
    data.values(&[&format!("00 00000001 {digits}")]);
    data
}

fn decimal(scale: u8) -> Value {
    json!({"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": scale})
}

#[test]
fn files_filters_and_grep_agree_for_each_strategy_of_subjects() {
    for subject in ["t-value", "t-shop.Row", "shop.Row"] {
        let data = evolved(subject);
        data.output("topicfs backup data saved t");
        for source in ["data", "saved"] {
            // Without the option, this fills the cache with other sizes.
            assert!(quiet(&data, &format!("cat --decoded {source} t/0")).starts_with(r#"{"id":1,"qty":2}"#));
            assert_eq!(quiet(&data, &format!("cat {LATEST} --decoded {source} t/0")), RESOLVED);
            assert_eq!(
                quiet(&data, &format!("cat {LATEST} --json {source} t | jq -c .value_json")),
                RESOLVED
            );
            assert_eq!(
                quiet(&data, &format!("cat {LATEST} --count --where '.value.quantity > 1' {source} t")),
                "2\n"
            );
            assert_eq!(quiet(&data, &format!("topicfs grep {LATEST} -c EUR {source} t")), "t/0:1\n");
        }
    }
}

#[test]
fn a_filter_warns_only_of_a_field_that_the_option_changes() {
    for subject in ["t-value", "mirrored"] {
        let data = evolved(subject);
        for field in ["currency", "quantity", "qty"] {
            let count = format!("cat --count --where '.value.{field} != null' data t");
            let (code, output, said) = data.run(&count);
            assert_eq!((code, &*output, said.lines().count()), (0, "1\n", 1), "{said}");
            assert!(
                said.contains(&format!("--where reads `{field}`")) && said.contains("reader_schema"),
                "{said}"
            );
            assert_eq!(quiet(&data, &format!("{count} -o reader_schema=writer")), "1\n");
        }
        assert_eq!(quiet(&data, "cat --count --where '.value.id > 0 and .value.note == null' data t"), "2\n");
        assert_eq!(quiet(&data, "cat --count --from 1 --where .value.currency data t"), "1\n");
    }
}

#[test]
fn a_filter_warns_also_if_the_newest_version_can_not_read_old_records() {
    let data = Data::new();
    data.register(&versions("t-value", &[OLD, &NEW.replace(r#","default":"EUR""#, "")]));
    for records in [RECORDS, [RECORDS[1], RECORDS[0]]] {
        data.values(&records);
        let (_, _, said) = data.run("cat --count --where .value.quantity data t");
        assert!(said.contains("`quantity`, which differs between the schemas"), "{said}");
        assert_eq!(quiet(&data, "cat --count --where .value.id data t"), "2\n");
    }
}

#[test]
fn a_filter_warns_of_another_type_another_package_and_a_message_in_any() {
    let warns = |data: &Data, filter: &str| {
        let (_, _, said) = data.run(&format!("cat --count --where '{filter}' data t"));
        assert!(said.contains("differs between the schema 1 and the newest"), "{filter}: {said}");
    };
    let of = |name: &str| record_schema("R", &[("f", json!(name))]);
    warns(&with_one(&of("int"), &of("string"), "02"), ".value.f");
    let envelope = r#"import "google/protobuf/any.proto"; message E { google.protobuf.Any a = 1; }"#;
    for (old, new, digits, filter) in [
        ("package a;", "package b;", "", ".value.f == 0"),
        (envelope, envelope, "0a04 0a02 2f4d", ".value.a.f == 0"),
    ] {
        let data = Data::new();
        data.register(&[(1, old, ""), (2, new, "int32 f = 1;")].map(|(id, start, fields)| {
            let text = format!(r#"syntax = "proto3"; {start} message M {{ {fields} }}"#);
            version("t-value", id, id, &text, &json!({"schemaType": "PROTOBUF"}))
        }));
        data.values(&[&format!("00 00000001 00 {digits}")]);
        warns(&data, filter);
    }
}

#[test]
fn a_doubt_about_the_readers_schema_is_told() {
    let data = evolved("t-value");
    data.write("schemas/2.avsc", NEW);
    data.write("schemas/other/2.avsc", OLD);
    let (_, _, said) = data.run(&format!("cat {LATEST},schemas=schemas --decoded --to 1 data t"));
    assert!(said.contains("reader_schema: ") && said.contains("other/2.avsc"), "{said}");
}

#[test]
fn the_user_can_name_the_schema_where_no_subject_does() {
    let data = evolved("mirrored");
    data.write("schemas/new.avsc", NEW);
    for name in ["subject:mirrored", "2", "new.avsc,schemas=schemas"] {
        assert_eq!(quiet(&data, &format!("cat --decoded -o reader_schema={name} data t")), RESOLVED);
    }
    let said = data.failure(&format!("cat {LATEST} --where '.value.id == 0' data t"));
    assert!(said.contains("the subject t-value was not found"), "{said}");
    assert!(data.failure("cat -o reader_schema=newest data t").contains("the usual value is latest"));
}

/// `url` is Confluent's API of a real registry.
pub(super) fn a_real_registry_names_the_latest(url: &str) {
    let data = Data::new();
    let records = [(OLD, RECORDS[0]), (NEW, RECORDS[1])].map(|(schema, digits)| {
        data.write("body", json!({"schema": schema}).to_string());
        let post = format!("curl -sf -H 'Content-Type: application/json' -d @body {url}/subjects/rows-value/versions | jq -j .id");
        let id: u32 = data.output(&post).parse().unwrap();
        keyed("", &format!("00 {id:08x} {}", &digits["00 00000001".len()..]))
    });
    data.partition("rows-0", records);
    assert_eq!(data.output(&format!("cat {LATEST},schema_registry={url} --decoded data rows")), RESOLVED);
    let (_, _, said) = data.run(&format!("cat -o schema_registry={url} --where .value.currency data rows"));
    assert!(said.contains("and the newest version"), "{said}");
}

#[test]
fn an_outdated_subject_drops_no_field_silently() {
    let data = evolved("t-value");
    data.register(&[
        version("t-value", 1, 1, OLD, &json!({})),
        version("other", 1, 2, &NEW.replace("long", "int"), &json!({})),
    ]);
    assert!(data.run(&format!("cat {LATEST} --decoded data t")).2.contains("the schema 1, which is older"));

    let protobuf = &json!({"schemaType": "PROTOBUF"});
    let file = |fields: &str| format!(r#"syntax = "proto3"; message A {{}} message B {{ {fields} }}"#);
    data.register(&[
        version("A", 1, 1, &file(""), protobuf),
        version("B", 1, 2, &file("int32 b = 1;"), protobuf),
    ]);
    data.values(&["00 00000001 0202", "00 00000002 0202 0807"]);
    assert_eq!(quiet(&data, &format!("cat {LATEST} --decoded data t | jq -j .b")), "07");
}

#[test]
fn a_deleted_version_is_not_the_latest() {
    let data = evolved("t-value");
    let withdrawn = version("t-value", 3, 3, "\"int\"", &json!({"deleted": true}));
    data.register(&[versions("t-value", &[OLD, NEW]), vec![withdrawn]].concat());
    data.output("topicfs backup data saved t");
    assert_eq!(
        quiet(&data, &format!("cat {LATEST} --decoded data t; cat {LATEST} --decoded saved t")),
        RESOLVED.repeat(2)
    );
}

#[test]
fn defaults_logical_types_and_recursion_follow_the_specification() {
    let with_default = |of: Value, default: Value| json!({"type": "record", "name": "R", "fields": [{"name": "f", "type": of, "default": default}]});
    let empty = || record_schema("R", &[]);
    let list = |of: &str| record_schema("L", &[("v", json!(of)), ("next", json!(["null", "L"]))]);
    for (old, new, digits, expected) in [
        (empty(), with_default(json!("bytes"), json!("\u{ff}")), "", r#"{"f":"/w=="}"#),
        (empty(), with_default(decimal(2), json!("\u{0}\u{96}")), "", r#"{"f":"1.50"}"#),
        (
            empty(),
            with_default(json!({"type": "int", "logicalType": "date"}), json!(1)),
            "",
            r#"{"f":"1970-01-02"}"#,
        ),
        (empty(), with_default(json!(["double", "int"]), json!(1)), "", r#"{"f":1.0}"#),
        (decimal(2), decimal(3), "04 0096", r#""1.500""#),
        (json!("bytes"), json!("string"), "6162", r#""ab""#),
        (json!("int"), json!(["double", "int"]), "02", "1"),
        (json!(["null", "int"]), json!("long"), "02 02", "1"),
        (
            json!({"type": "array", "items": "int"}),
            json!({"type": "array", "items": "float"}),
            "01 02 02 02 04 00",
            "[1.0,2.0]",
        ),
        (list("int"), list("double"), "02 02 04 00", r#"{"v":1.0,"next":{"v":2.0,"next":null}}"#),
    ] {
        let data = with_one(&old, &new, digits);
        assert_eq!(quiet(&data, &format!("cat {LATEST} --decoded data t")).trim_end(), expected, "{new}");
    }
}

#[test]
fn a_record_that_can_not_be_resolved_is_reported_by_each_reader() {
    let of = |field: Value| record_schema("R", &[("f", field)]);
    let symbols = |all: &[&str]| json!({"type": "enum", "name": "E", "symbols": all});
    for (old, new, digits, cause) in [
        (record_schema("R", &[]), of(json!("int")), "", "value.f: it is missing, and has no default"),
        (of(json!("long")), of(json!("int")), "02", "value.f: the reader's int can't hold the writer's long"),
        (of(symbols(&["A", "B"])), of(symbols(&["A"])), "02", "value.f: the reader's enum lacks B"),
        (of(json!("bytes")), of(json!("string")), "02 ff", "not UTF-8"),
        (of(decimal(2)), of(decimal(1)), "02 01", "value.f: it has no exact form"),
    ] {
        let data = with_one(&old, &new, digits);
        for (command, status) in [
            ("cat --decoded", 0),
            ("cat --decoded --bookmark mark", 1),
            ("cat --count --ignore-missing-schemas --where .value.f", 1),
            // The decimal doesn't fit its column either, which ends the command at once.
            ("cat --decoded --format arrow > stream", if old == of(decimal(2)) { 2 } else { 1 }),
            ("topicfs grep x", 2),
        ] {
            let (code, _, said) = data.run(&format!("{command} {LATEST} data t"));
            assert!(
                code == status && said.contains(cause) && said.contains("offset 0"),
                "{command}: {code} {said}"
            );
        }
        assert_eq!(
            data.output(&format!("cat {LATEST} --decoded data t")),
            quiet(&data, "cat --decoded data t")
        );
    }
}

#[test]
fn a_removed_field_can_not_claim_endless_work() {
    let nulls = record_schema("R", &[("f", json!({"type": "array", "items": "null"}))]);
    let data = with_one(&nulls, &record_schema("R", &[]), "feffffffffffffff7f 00");
    assert!(data.causes(LATEST)[0].contains("256 times"));
}

#[test]
fn an_export_in_the_newest_schema_is_appended_with_its_bytes() {
    let data = evolved("t-value");
    let lines = quiet(&data, &format!("cat {LATEST} --json data t"));
    assert_eq!(data.append("data t/0.jsonl", &lines), (0, String::new()));
    let stored = data.stored("t-0");
    assert_eq!(stored[..2], stored[2..]);
    assert_eq!(data.append("data t/0.jsonl", lines.replace("EUR", "CHF")).0, 2);
    let edit = r#"jq -c 'del(.value) | .value_schema = "latest" | .value_json.currency = "CHF"'"#;
    data.output(&format!("cat {LATEST} --json --to 1 data t | {edit} | topicfs append data t/0.jsonl"));
    assert_eq!(data.query("--from 4", ".value_json.currency"), ["\"CHF\""]);
}

#[test]
fn splits_and_a_mount_keep_their_schema_when_a_new_version_comes() {
    let data = Data::new();
    data.values(&RECORDS[..1]);
    data.partition("t-1", [keyed("", RECORDS[1])]);
    let registry = Registry::start();
    let with_id_only = record_schema("shop.Row", &[("id", json!("long"))]).to_string();
    for (id, schema) in (1..).zip([OLD, NEW, &with_id_only]) {
        registry.answer(&format!("/schemas/ids/{id}"), &json!({"schema": schema}).to_string());
    }
    let set_latest =
        |id: u32| registry.answer("/subjects/t-value/versions/latest", &json!({"id": id}).to_string());
    let options = format!("reader_schema=latest,cache=off,{}", registry.option());
    let Some(mount) = Mounted::with(data.path("data"), &options) else { return };
    set_latest(3);
    assert_eq!(mounted::read(&mount.path("t/0@decoded/log")), b"{\"id\":1}\n");
    data.output(&format!(
        r#"topicfs splits -o {options} data t/1 > split; cat -o {options} --decoded --format arrow data t > stream
        grep -ao '{{"key":.*"latest_ids":[^}}]*}}}}}}' stream > types"#
    ));

    set_latest(2);
    assert_eq!(mounted::read(&mount.path("t/1@decoded/log")), b"{\"id\":2}\n");
    assert!(mount.log().contains("t-value has a new version"), "{}", mount.log());
    assert_eq!(data.output(&format!("cat -o {options} --decoded --split @split data")), "{\"id\":2}\n");
    data.output(&format!("cat -o {options} --format arrow --types @types data t | cmp - stream"));
    assert_eq!(quiet(&data, &format!("cat -o {options} --decoded data t/0 t/1")), RESOLVED);
}

#[test]
fn a_table_warns_of_a_message_that_its_types_were_not_made_for() {
    let data = Data::new();
    let text = r#"syntax = "proto3"; message Created { int32 id = 1; } message Cancelled { int32 id = 1; }"#;
    data.register(&[version("t-value", 1, 1, text, &json!({"schemaType": "PROTOBUF"}))]);
    data.values(&["00 00000001 00 0801", "00 00000001 0202 0801"]);
    quiet(&data, r#"cat --decoded --format arrow --to 1 data t | grep -ao '{"key":.*"Created"}}' > types"#);
    let (_, _, said) = data.run("cat --format arrow --types @types data t > stream");
    assert!(said.contains("of the type Cancelled, and the table shows them as Created"), "{said}");
    for (of, column) in [("text", "CreatedCancelled"), ("json", r#""Created""Cancelled""#)] {
        let types = json!({"value": {"struct": [["@type", of]]}});
        assert_eq!(
            quiet(&data, &format!("cat --format arrow --types '{types}' data t | grep -ac '{column}'")),
            "1\n"
        );
    }
}

#[test]
fn a_table_warns_of_keys_with_two_ids_but_not_of_numbers() {
    let data = Data::new();
    data.register(&versions("t-key", &[OLD, NEW]));
    data.partition("t-0", [keyed(RECORDS[0], "61"), keyed("00 00000002 02 06455552 04 00", "")]);
    data.partition("longs-0", [keyed("00 00000001 ffffff", "61"), keyed("00 00000002 ffffff", "62")]);
    for options in ["", "-o schemas_topic=none", LATEST] {
        let (code, _, said) = data.run(&format!("cat {options} data t/table"));
        assert!(code == 0 && said.contains("keys name the schemas 1 and 2"), "{options}: {said}");
    }
    assert!(data.run("cat -o schemas_topic=none data longs/table").2.contains("-o key=long"));
    for options in ["", "-o schemas_topic=none,key=long"] {
        assert_eq!(quiet(&data, &format!("cat {options} data longs/table")), "a\nb\n");
    }
    let key = r#"'{"quantity": 2, "id": 1}'"#;
    assert_eq!(quiet(&data, &format!("cat {LATEST} --count --key {key} data t")), "2\n");
}
