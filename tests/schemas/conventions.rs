//! What Connect, Debezium, Streams and Spring write: `--pretty` and `-o readable` decode it, `grep` finds it, and it can be written back.

use serde_json::{Value, json};

use super::fixture::{
    Data, ORDER, ORDER_BYTES, ORDER_JSON, hex, json_lines, keyed, record_schema, value, version,
};
use super::generated::{delimited, zigzag};
use super::registry::Registry;
use crate::common::shown::ShownRecord;

/// 2026-11-18T11:06:40Z, and a minute later.
const START: &str = "000001a1ee565e00";
const END: &str = "000001a1ee574860";

/// Checks the member of the only record with the option `readable`, and that a search and `--pretty` have `text` without it.
#[track_caller]
fn check(data: &Data, options: &str, member: &str, expected: &Value, text: &str) {
    let read = |more: &str| data.output(&format!("cat -o {options}{more} data t/0/log.jsonl"));
    assert_eq!(&json_lines(&read(",readable"))[0][member], expected);
    assert_ne!(&json_lines(&read(""))[0][member], expected);
    assert!(data.output(&format!("cat --pretty -o {options} data t")).contains(text), "{text}");
    let (code, hits, said) = data.run(&format!("topicfs grep -o {options} -F -e '{text}' data t"));
    assert!(code == 0 && hits.contains(text) && said.is_empty(), "{text}: {code} {hits} {said}");
    data.partition("copy-0", []);
    assert_eq!(
        data.append(&format!("-o {options} data copy/0.jsonl"), read(",readable")),
        (0, String::new())
    );
    assert_eq!(
        data.output("cat data copy/0/log.jsonl").replace("copy", "t"),
        data.output("cat data t/0/log.jsonl")
    );
}

/// Checks that the JSON of a key or value is encoded to the bytes that it has come from.
#[track_caller]
fn check_edit(data: &Data, options: &str, part: &str) {
    let mut line =
        json_lines(&data.output(&format!("cat -o {options},readable data t/0/log.jsonl"))).remove(0);
    line.as_object_mut().unwrap().remove(part);
    data.partition("edited-0", []);
    assert_eq!(
        data.append(&format!("-o {options},readable data edited/0.jsonl"), line.to_string()),
        (0, String::new())
    );
    assert_eq!(data.stored("edited-0"), data.stored("t-0"));
}

#[test]
#[ignore = "starts many programs"]
fn the_types_of_connect_and_debezium_are_text() {
    let micros = 1_795_000_000_123_456;
    for (name, of, number, text) in [
        ("io.debezium.time.Date", "int", 20_775, "2026-11-18"),
        ("io.debezium.time.Time", "int", 3_723_004, "01:02:03.004"),
        ("io.debezium.time.MicroTime", "long", 3_723_000_004, "01:02:03.000004"),
        ("io.debezium.time.NanoTime", "long", 3_723_000_000_004, "01:02:03.000000004"),
        ("io.debezium.time.Timestamp", "long", micros / 1000, "2026-11-18T11:06:40.123"),
        ("io.debezium.time.MicroTimestamp", "long", micros, "2026-11-18T11:06:40.123456"),
        ("io.debezium.time.NanoTimestamp", "long", micros * 1000 + 7, "2026-11-18T11:06:40.123456007"),
        ("org.apache.kafka.connect.data.Date", "int", -1, "1969-12-31"),
        ("org.apache.kafka.connect.data.Time", "int", 1, "00:00:00.001"),
        ("org.apache.kafka.connect.data.Timestamp", "long", micros / 1000, "2026-11-18T11:06:40.123Z"),
    ] {
        let data = Data::new();
        data.write("s/1.avsc", json!(["null", {"type": of, "connect.name": name}]).to_string());
        data.partition("t-0", [value([hex("00 00000001 02"), zigzag(number)].concat())]);
        check(&data, "schemas=s", "value_json", &json!(text), text);
        check_edit(&data, "schemas=s", "value");
        let schema = json!({"type": "struct", "fields": [{"field": "a", "type": "array", "items": {"type": "int64", "name": name}}]});
        data.partition("t-0", [value(format!(r#"{{"schema":{schema},"payload":{{"a":[{number},null]}}}}"#))]);
        check(&data, "schemas=s", "value_json", &json!({"a": [text, null]}), text);
    }
}

#[test]
fn decimals_are_text_in_each_language() {
    let (variable, fixed) =
        ("io.debezium.data.VariableScaleDecimal", "org.apache.kafka.connect.data.Decimal");
    let data = Data::new();
    data.write(
        "s/1.avsc",
        record_schema(variable, &[("scale", json!("int")), ("value", json!("bytes"))]).to_string(),
    );
    data.write(
        "s/2.avsc",
        json!(["null", {"type": "bytes", "connect.name": fixed, "connect.parameters": {"scale": "2"}}])
            .to_string(),
    );
    data.write("s/3.proto", r#"syntax = "proto3"; import "confluent/type/decimal.proto"; message M { confluent.type.Decimal a = 1; }"#);
    let envelope =
        |schema: Value, payload: Value| format!(r#"{{"schema":{schema},"payload":{payload}}}"#).into_bytes();
    for (bytes, expected, can_be_edited) in [
        (hex("00 00000001 04 04cfc7"), json!("-123.45"), true),
        (hex("00 00000002 02 04cfc7"), json!("-123.45"), true),
        (hex("00 00000003 00 0a06 0a02cfc7 1802"), json!({"a": "-123.45"}), false),
        (
            envelope(json!({"type": "bytes", "name": fixed, "parameters": {"scale": "2"}}), json!("z8c=")),
            json!("-123.45"),
            false,
        ),
        (
            envelope(json!({"type": "struct", "name": variable}), json!({"scale": 2, "value": "z8c="})),
            json!("-123.45"),
            false,
        ),
    ] {
        data.partition("t-0", [value(bytes)]);
        check(&data, "schemas=s", "value_json", &expected, "-123.45");
        if can_be_edited {
            check_edit(&data, "schemas=s", "value");
        }
    }
}

#[test]
#[ignore = "starts many programs"]
fn a_windowed_key_is_shown_with_its_window() {
    let data = Data::with_schemas();
    let inner_keys = [
        ("key=text", format!("00 00000001 {ORDER_BYTES}"), serde_json::from_str(ORDER_JSON).unwrap()),
        ("key=text", "00 00000002 00 0a0161".to_owned(), json!({"z": "a"})),
        ("key=text", "6b".to_owned(), json!("k")),
        ("key=long", "0000000000000007".to_owned(), json!(7)),
    ];
    for (options, inner, key) in inner_keys {
        for (window, member, more) in [
            (START.to_owned(), "key", key.clone()),
            (format!("{END}{START}"), "window_end", json!("2026-11-18T11:07:40.000Z")),
            (format!("{START}00000005"), "window_sequence", json!(5)),
        ] {
            let mut expected = json!({"key": key, "window_start": "2026-11-18T11:06:40.000Z"});
            expected[member] = more;
            data.partition("t-0", [keyed(&format!("{inner}{window}"), "61")]);
            check(&data, options, "key_json", &expected, "2026-11-18T11:06:40");
            check_edit(&data, options, "key");
        }
    }
    data.partition(
        "t-0",
        [keyed(&format!("00 00000001 {ORDER_BYTES} {START}"), "61"), keyed("6b 0000000000000007", "61")],
    );
    assert!(data.causes("")[0].ends_with("-o readable decodes them"));
    assert!(!data.output("cat -o readable data t/0/tail-1.jsonl").contains("window"), "a counter is no time");
}

#[test]
fn the_headers_of_dead_letters_are_numbers_and_lines() {
    let data = Data::new();
    let headers = [
        ("kafka_dlt-original-partition", hex("00000002")),
        ("kafka_dlt-original-offset", hex("0000000000001267")),
        ("retry_topic-backoff-timestamp", hex(&START[4..])),
        ("x-original-partition", b"1234".into()),
        ("__connect.errors.exception.stacktrace", b"Failure\n\tat Task.run\n".into()),
    ];
    data.partition(
        "t-0",
        [ShownRecord {
            headers: headers.clone().map(|(name, bytes)| (name.into(), Some(bytes))).into(),
            ..value("a")
        }],
    );
    let shown = [
        json!({"int": 2}),
        json!({"long": 4711}),
        json!({"bigint": 1_795_000_000_000_i64}),
        json!("1234"),
        json!("Failure\n\tat Task.run\n"),
    ];
    let expected =
        json!(Vec::from_iter(headers.iter().zip(shown).map(|((name, _), shown)| json!([name, shown]))));
    check(&data, "key=text", "headers", &expected, "original-offset=4711");
    assert_eq!(
        serde_json::from_str::<Value>(&data.output("cat -o readable data t/0/by-offset/0.json")).unwrap()["headers"],
        expected
    );
    let pretty = data.output("cat --pretty -o timezone=UTC data t");
    assert!(
        pretty.contains("=1795000000000 (2026-11-18 11:06:40.000 UTC)")
            && pretty.contains("=Failure\n            at Task.run\n"),
        "{pretty}"
    );
}

#[test]
fn a_single_object_is_found_by_its_fingerprint_in_each_place() {
    // Avro's own `SchemaNormalization` gives this fingerprint for the order.
    let bytes = format!("c301 95793012e37e9e9c {ORDER_BYTES}");
    let (data, registry) = (Data::with_schemas(), Registry::start());
    data.values(&[&bytes]);
    data.write("s/any-name.avsc", ORDER);
    registry.answer("/schemas", &json!([version("x", 1, 1, ORDER, &json!({}))]).to_string());
    for options in ["key=text", "schemas_topic=,schemas=s", &format!("schemas_topic=,{}", registry.option())]
    {
        check(&data, options, "value_json", &serde_json::from_str(ORDER_JSON).unwrap(), "-1.50");
        check_edit(&data, options, "value");
    }
}

#[test]
fn an_any_is_decoded_by_each_place_that_has_its_type() {
    let envelope = r#"syntax = "proto3"; import "google/protobuf/any.proto"; message Envelope { google.protobuf.Any body = 1; }"#;
    let login = r#"syntax = "proto3"; package users; message Login { string user = 1; }"#;
    let (data, registry, protobuf) = (Data::new(), Registry::start(), json!({"schemaType": "PROTOBUF"}));
    let any = [delimited(1, b"a/users.Login"), delimited(2, &delimited(1, b"ann"))].concat();
    data.partition("t-0", [value([hex("00 00000001 00"), delimited(1, &any)].concat())]);
    data.write("alone/1.proto", envelope);
    data.write("both/1.proto", envelope);
    data.write("both/login.proto", login);
    let known = version("logins-value", 1, 2, login, &protobuf);
    data.register(&[version("t-value", 1, 1, envelope, &protobuf), known.clone()]);
    registry.answer("/subjects", r#"["logins-value"]"#);
    registry.answer("/subjects/logins-value/versions/latest", &known.to_string());
    for options in [
        "key=text",
        "schemas_topic=,schemas=both",
        &format!("schemas_topic=,schemas=alone,{}", registry.option()),
    ] {
        let shown = data.run(&format!("cat -o {options} data t/0@decoded/log"));
        assert_eq!(
            shown,
            (0, "{\"body\":{\"@type\":\"a/users.Login\",\"user\":\"ann\"}}\n".into(), String::new()),
            "{options}"
        );
        check_edit(&data, options, "value");
    }
    let unknown = "-o schemas_topic=,schemas=alone";
    let (code, hits, said) = data.run(&format!("topicfs grep {unknown} ann data t"));
    assert!(
        code == 0
            && hits.contains("[bytes")
            && said.contains("an Any of the type users.Login is shown as bytes"),
        "{hits} {said}"
    );
    for (from, to) in [(unknown, ""), ("", unknown)] {
        data.partition("copy-0", []);
        data.output(&format!("cat {from} data t/0/log.jsonl | topicfs append {to} data copy/0.jsonl"));
        assert_eq!(data.stored("copy-0"), data.stored("t-0"));
    }
}
