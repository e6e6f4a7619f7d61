//! Schemas from `_schemas` and from a folder.

use serde_json::json;

use super::fixture::{
    Data, MESSAGES, ORDER, ORDER_BYTES, ORDER_JSON, hex, order, schema_record, value, version,
};
use crate::common::mounted::{self, Mounted, has};
use crate::common::python;
use crate::common::shown::ShownRecord;
use crate::common::users::{NOBODY, command_as};

/// A record with one field, of this name and type.
fn record(name: &str, field: &str, of: &str) -> String {
    format!(r#"{{"type":"record","name":"{name}","fields":[{{"name":"{field}","type":"{of}"}}]}}"#)
}

#[test]
fn deleted_versions_stay_usable() {
    if !has("jq") {
        return;
    }
    let (data, first) = (Data::new(), version("t-value", 1, 1, ORDER, &json!({})));
    let soft = version("t-value", 2, 2, ORDER, &json!({"deleted": true}));
    let other = |key: &str, content: Option<&str>| ShownRecord {
        key: Some(key.into()),
        value: content.map(Into::into),
        ..value("")
    };
    let records = [
        other(r#"{"keytype":"NOOP","magic":0}"#, None),
        schema_record(&first),
        schema_record(&soft),
        other(
            r#"{"keytype":"DELETE_SUBJECT","subject":"t-value","magic":0}"#,
            Some(r#"{"subject":"t-value","version":2}"#),
        ),
        ShownRecord { value: None, ..schema_record(&first) },
        other(r#"{"keytype":"SCHEMA"}"#, Some("encrypted")),
        schema_record(&version("t-value", 1, 3, r#""int""#, &json!({}))),
    ];
    data.partition("own-0", records);
    data.partition("t-0", [order(1), order(2), value(hex("00 00000003 02")), order(4)]);
    assert_eq!(data.query("-o schemas_topic=own", ".value_json"), [ORDER_JSON, ORDER_JSON, "1", "null"]);
    assert!(
        data.causes("-o schemas_topic=own")[0]
            .ends_with("it is not in own, or in a part of it that can't be read")
    );
    assert!(data.causes("")[0].ends_with("set -o schema_registry=URL or -o schemas=DIR"));
}

#[test]
fn ids_and_references_are_resolved_in_their_context() {
    if !has("jq") {
        return;
    }
    let (data, none) = (Data::new(), json!({}));
    let refers = json!({"references": [{"name": "Part", "subject": "part", "version": 1}]});
    data.register(&[
        version("other-value", 1, 1, &record("Top", "default", "Part"), &refers),
        version("part", 1, 2, &record("Part", "of_default", "int"), &none),
        version(":.test:t-value", 1, 1, &record("Top", "test", "Part"), &refers),
        version(":.test:part", 1, 2, &record("Part", "of_test", "int"), &none),
        version(":.a:x", 1, 3, r#""int""#, &none),
        version(":.b:x", 1, 3, r#""long""#, &none),
        version(":.a:y", 1, 4, &record("Top", "lost", "Part"), &refers),
    ]);
    data.values(&["00 00000001 02", "00 00000002 02", "00 00000003 02", "00 00000004 02"]);
    data.partition("u-0", [value(hex("00 00000001 02"))]);
    assert_eq!(
        data.query("", ".value_json"),
        [r#"{"test":{"of_test":1}}"#, r#"{"of_default":1}"#, "null", "null"]
    );
    assert_eq!(data.output("cat data u/0@decoded/log"), "{\"default\":{\"of_default\":1}}\n");
    let causes = data.causes("");
    assert!(
        causes[0].ends_with("several contexts have this id: :.a: :.b:")
            && causes[1].contains("version 1 of :.a:part"),
        "{causes:?}"
    );
}

/// Confluent's registry writes maps as nested types, and lists no reference for the imports that it has built in.
#[test]
fn a_protobuf_schema_as_the_registry_stores_it_compiles() {
    if !has("jq") {
        return;
    }
    let schema = r#"syntax = "proto3"; package shop;
        import "confluent/meta.proto"; import "confluent/type/decimal.proto"; import "google/type/money.proto"; import "validate/validate.proto";
        option java_package = "x"; option (confluent.file_meta) = { doc: "a" };
        message Outer {
          repeated .shop.Outer.TagsEntry tags = 1;
          message TagsEntry { option map_entry = true; string key = 1; int32 value = 2; }
          message A { Outer outer = 1; .confluent.type.Decimal d = 2 [(confluent.field_meta) = { params: [{ key: "scale", value: "2" }] }];
                      google.type.Money m = 3 [json_name = "price", (validate.rules).message.required = true]; }
          message B { string b = 1; }
        }
        service S { rpc Call(Missing) returns (Missing); }"#;
    let written = r#"syntax = "proto3"; message Outer { map<string, int32> tags = 1; message A { bool a = 1; } message B { bool b = 1; } }"#;
    let (data, protobuf) = (Data::new(), json!({"schemaType": "PROTOBUF"}));
    data.register(&[
        version("t-value", 1, 1, schema, &protobuf),
        version("t-value", 2, 2, written, &protobuf),
    ]);
    data.values(&[
        "00 00000001 040002 0a0e 0a050a01621001 0a050a01611002 12021802 1a021005",
        "00 00000002 040002 0801",
    ]);
    let first = r#"{"outer":{"tags":{"a":2,"b":1}},"d":{"value":"","precision":0,"scale":2},"price":{"currencyCode":"","units":"5","nanos":0}}"#;
    assert_eq!(data.query("", ".value_json"), [first, r#"{"b":true}"#]);
}

#[test]
#[ignore = "needs Python packages"]
fn a_folder_has_schemas_by_id_by_topic_and_by_rule() {
    if !has("jq") {
        return;
    }
    let data = Data::new();
    data.write("s/1.avsc", format!("\u{feff}/* Licence\r\n */ {} // end\r\n", ORDER.replace('\n', "\r\n")));
    data.write("s/deep/by-name-value.avsc", record("Wrapper", "order", "shop.Order"));
    data.write("s/shop/all.proto", r#"syntax = "proto3"; package all; import "shop/m.proto"; message First {} message Has { shop.C c = 1; }"#);
    data.write("s/shop/m.proto", MESSAGES);
    data.write("c.yaml", "schemas: s\ntopics:\n  t: {value_schema: all.Has, key_schema: 1}\n  u: {value_schema: shop/m.proto}\n");
    data.partition("by-id-0", [order(1)]);
    // The first value begins like a prefix, and the last has one whose id is nowhere.
    data.partition("by-name-0", [value(hex("00 00 06 000001")), value(hex(ORDER_BYTES)), order(77)]);
    data.partition("t-0", [ShownRecord { key: Some(hex(ORDER_BYTES)), ..value(hex("0a03 0a0161")) }]);
    data.partition("u-0", [value(hex("0a0161")), value("")]);
    let lines = data.output(
        "cd data; cat --config ../c.yaml . by-id/0@decoded/log by-name/0@decoded/log u/0@decoded/log",
    );
    let wrapped = format!("{{\"order\":{ORDER_JSON}}}");
    let expected = [
        ORDER_JSON,
        r#"{"order":{"id":"","count":null,"total":"0.01"}}"#,
        &wrapped,
        &wrapped,
        r#"{"z":"a"}"#,
        r#"{"z":""}"#,
    ];
    assert_eq!(lines.lines().collect::<Vec<_>>(), expected);
    let members = data.query("--config c.yaml", "[.key_json.id, .key_schema, .value_json, .value_schema]");
    assert_eq!(members, [r#"["a","1",{"c":{"c":"a"}},"all.Has"]"#]);

    let Some(python) = python::with_packages() else { return };
    data.output(&format!(
        "mkdir d; {}/python3 -m grpc_tools.protoc -Is --include_imports -od/set.desc shop/all.proto",
        python.display()
    ));
    assert_eq!(data.query("-o schemas=d,value_schema=all.Has", ".value_json"), [r#"{"c":{"c":"a"}}"#]);
    assert_eq!(
        data.output("cat -o schemas=d,value_schema=shop.C data u/0@decoded/head-1"),
        "{\"c\":\"a\"}\n"
    );
}

#[test]
fn a_wrong_folder_or_rule_is_refused_with_file_and_place() {
    let data = Data::new();
    data.values(&[ORDER_BYTES]);
    data.write("s/order.avsc", ORDER);
    data.write("s/comma.avsc", "{\n\"type\": \"int\",\n}");
    data.write("s/undefined.avsc", record("R", "a", "Nowhere"));
    data.write("s/wide.avsc", b"\xff\xfe\"\0\"");
    data.write("s/syntax.proto", "syntax = \"proto3\";\nmessage M { int32 a }");
    data.write("s/import.proto", "syntax = \"proto3\"; import \"lost.proto\"; message I { Lost a = 1; }");
    data.write("s/circle.proto", "syntax = \"proto3\"; import \"circle.proto\";");
    data.write("s/edition.proto", "edition = \"2023\";");
    data.write("s/text.desc", "no descriptors");
    for (options, cause) in [
        ("schemas=none", "none: No such file or directory"),
        (
            "value_schema=order.avsc",
            "value_schema=order.avsc: no file has this path; -o schemas=DIR is not set",
        ),
        ("schemas=s,key_schema=Order", "no type with this full name; did you mean shop.Order?"),
        ("schemas=s,value_schema=comma.avsc", "s/comma.avsc: trailing comma at line 3 column 1"),
        ("schemas=s,value_schema=undefined.avsc", "s/undefined.avsc: the type Nowhere is not defined"),
        (
            "schemas=s,value_schema=wide.avsc",
            "s/wide.avsc: the text has the byte-order mark of UTF-16LE, but",
        ),
        ("schemas=s,value_schema=syntax.proto", "s/syntax.proto, line 2: expected '='"),
        ("schemas=s,value_schema=import.proto", "these imports were not found: lost.proto"),
        ("schemas=s,value_schema=circle.proto", "the imports form a cycle"),
        ("schemas=s,value_schema=edition.proto", "editions are not supported"),
        ("schemas=s,value_schema=text.desc", "s/text.desc: this is not a Protobuf descriptor set"),
    ] {
        let said = data.failure(&format!("cat -o {options} data t/0/log"));
        assert!(said.contains(cause), "{options}: {said}");
    }
}

#[test]
#[ignore = "needs a large input"]
fn a_saved_size_is_used_only_with_the_same_schemas_and_options() {
    let data = Data::with_schemas();
    // Only the sizes of segments above a megabyte are saved.
    let padded = |record| ShownRecord { key: Some(vec![b'k'; 4000]), ..record };
    data.partition("t-0", std::iter::repeat_n(padded(order(1)), 300));
    data.partition("bare-0", std::iter::repeat_n(padded(value(hex(ORDER_BYTES))), 300));
    data.write("s/order.avsc", ORDER);
    data.write("renamed/1.avsc", ORDER.replace("total", "sum"));
    // Unlike `topicfs cat`, this reads a log as a file, so it saves sizes and uses them.
    let read = "topicfs tail -n +1 -o cache_dir=$PWD/cache";
    for options in [
        "schemas_topic=",
        "schemas=s",
        "avro_json=tagged",
        "schemas=renamed",
        "schemas=s,value_schema=order.avsc",
    ] {
        let script = format!(
            "for file in {{t,bare}}/0{{/log.jsonl,@decoded/log}}; do cmp <({read} -o {options} data $file) <(topicfs cat -o {options},cache_dir=/dev/null data $file) || exit; done"
        );
        let (code, output, said) = data.run(&script);
        assert!(code == 0 && !said.contains("replaced"), "{options}: {output}{said}");
    }
    // A look-up measures no more than a megabyte, so an exact size comes from the cache.
    let Some(mount) =
        Mounted::with(data.path("data"), &format!("cache_dir={}", data.path("cache").display()))
    else {
        return;
    };
    let size = data.output(&format!("{read} data t/0@decoded/log | wc -c"));
    assert_eq!(data.output(&format!("stat -c %s {}", mount.path("t/0@decoded/log").display())), size);
}

#[test]
#[ignore = "a long load"]
fn memory_stays_bounded_with_ten_thousand_schemas() {
    let data = Data::new();
    let schema = |id: u32| {
        let fields: String = (0..20)
            .map(|n| format!(r#"{{"name":"field_{id}_{n}","type":"null","doc":"{}"}},"#, "word ".repeat(10)))
            .collect();
        version(
            &format!("s{id}"),
            1,
            id,
            &format!(r#"{{"type":"record","name":"R","fields":[{fields}{{"name":"n{id}","type":"int"}}]}}"#),
            &json!({}),
        )
    };
    data.partition("_schemas-0", []);
    let batches: Vec<_> = (0..10_000)
        .map(|n| {
            crate::common::batches::plain_batch([ShownRecord {
                offset: n.into(),
                ..schema_record(&schema(n + 1))
            }])
        })
        .collect();
    data.write("data/_schemas-0/00000000000000000000.log", batches.concat());
    data.output("topicfs reindex data _schemas");
    data.partition("t-0", (1..=10_000).map(|id| value(hex(&format!("00 {id:08x} 02")))));
    let Some(mount) = Mounted::new(data.path("data")) else { return };
    let text = String::from_utf8(mounted::read(&mount.path("t/0@decoded/log"))).unwrap();
    assert_eq!(
        text.lines().zip(1..).filter(|(line, id)| line.ends_with(&format!("\"n{id}\":1}}"))).count(),
        10_000
    );
    assert!(mount.peak_memory_kib() < 120 * 1024, "{} KiB", mount.peak_memory_kib());
}

#[test]
fn other_users_get_no_schemas_from_a_topic_that_is_closed_to_them() {
    for (mode, is_decoded) in [("755", true), ("700", false)] {
        let data = Data::with_schemas();
        data.partition("t-0", [order(1)]);
        data.output(&format!("chmod -R a+rX data; chmod {mode} data/_schemas-0"));
        let Some(mount) =
            mounted::is_root().then(|| Mounted::with(data.path("data"), "allow_other")).flatten()
        else {
            return;
        };
        data.output(&format!("chmod a+x {}", mount.point().parent().unwrap().display()));
        let read = command_as(NOBODY, "cat").arg(mount.path("t/0@decoded/log")).output().unwrap();
        assert!(read.status.success(), "{read:?}");
        assert_eq!(read.stdout.starts_with(ORDER_JSON.as_bytes()), is_decoded, "{read:?}");
    }
}
