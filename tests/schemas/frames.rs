//! How records name their schemas, and records that only seem to. The bytes are those of real serializers.

use serde_json::json;

use super::fixture::{Data, MESSAGES, ORDER, ORDER_BYTES, ORDER_JSON, hex, order, value, version};
use crate::common::mounted::has;
use crate::common::python;
use crate::common::shown::ShownRecord;

const UUID: &str = "1b4e28ba-2fa1-11d2-883f-0016d3cca427";

#[test]
fn a_search_for_a_key_is_incomplete_without_the_schema_of_the_keys() {
    let data = Data::with_schemas();
    data.partition("t-0", [ShownRecord { key: Some(hex("00 00000063 0261")), ..order(1) }]);
    assert_eq!(data.run("topicfs grep -c --in value count data t"), (0, "t/0:1\n".into(), String::new()));
    let (code, _, said) = data.run("topicfs grep --in value --key a count data t");
    assert!(code == 2 && said.contains("keys with the schema 99"), "{code} {said}");
}

#[test]
fn keys_and_values_get_members_beside_their_bytes() {
    if !has("jq") {
        return;
    }
    let data = Data::with_schemas();
    data.partition("t-0", [ShownRecord { key: Some(hex("00 00000002 02 02 0a0161")), ..order(1) }]);
    let expected = format!(
        r#"{{"topic":"t","partition":0,"offset":0,"timestamp":1800000000000,"key":"\u0000\u0000\u0000\u0000\u0002\u0002\u0002\n\u0001a","value":{{"base64":"AAAAAAECYQIGBP9q"}},"headers":[],"key_json":{{"b":"a","n":"0"}},"key_schema":2,"key_message":"shop.B","value_json":{ORDER_JSON},"value_schema":1}}"#
    );
    assert_eq!(data.run("cat data t/0/log.jsonl"), (0, expected + "\n", String::new()));
    assert_eq!(
        data.output("cat data t/0/by-offset/0.json | jq -c '[.key_message, .value_json, .value_schema]'"),
        format!("[\"shop.B\",{ORDER_JSON},1]\n")
    );
    assert_eq!(
        data.output("cat data t/0@decoded/log.tsv | cut -f 3,4"),
        format!("{{\"b\":\"a\",\"n\":\"0\"}}\t{ORDER_JSON}\n")
    );
}

#[test]
fn a_header_names_a_schema_by_its_hash() {
    if !has("jq") {
        return;
    }
    let data = Data::with_schemas();
    data.write("order.avsc", ORDER);
    let guid = data.output("md5sum order.avsc | cut -c 1-32");
    let with_header = |header: &str, bytes: &str| ShownRecord {
        headers: [format!("01 {UUID}"), header.to_owned()]
            .map(|id| (b"__value_schema_id".into(), Some(hex(&id))))
            .into(),
        ..value(hex(bytes))
    };
    let prefixed = value(hex(&format!("01 {} {ORDER_BYTES}", guid.trim())));
    data.partition(
        "t-0",
        [
            with_header(&format!("01 {}", guid.trim()), ORDER_BYTES),
            prefixed,
            with_header("00 00000002 04 02 00", "0a0161"),
        ],
    );
    assert_eq!(data.query("", ".value_json"), [ORDER_JSON, ORDER_JSON, r#"{"inB":"a"}"#]);
}

#[test]
fn glue_has_its_schemas_in_a_folder() {
    if !has("jq") {
        return;
    }
    let (data, other) = (Data::new(), UUID.replace('1', "2"));
    data.write(&format!("s/{UUID}.avsc"), r#""string""#);
    data.write(&format!("s/{other}.proto"), MESSAGES);
    let messages = (0..4).map(|index| format!("03 00 {other} 0{index} 0a0161"));
    let values: Vec<_> = [format!("03 00 {UUID} 0261"), format!("03 05 {UUID} 789c634a040000670064")]
        .into_iter()
        .chain(messages)
        .collect();
    data.values(&values.iter().map(String::as_str).collect::<Vec<_>>());
    let decoded = [r#""a""#, r#""a""#, r#""shop.B""#, r#""shop.B.In""#, r#""shop.C""#, r#""shop.Z""#];
    assert_eq!(data.query("-o schemas=s", ".value_message // .value_json"), decoded);
    assert_eq!(data.query("-o schemas=s", ".value_schema")[0], format!("\"glue:{UUID}\""));
    assert!(
        data.causes("")[0]
            .ends_with("topicfs reads AWS Glue's schemas only from a folder; set -o schemas=DIR")
    );
}

#[test]
#[ignore = "needs Python packages"]
fn a_container_has_its_own_schema() {
    if !has("jq") {
        return;
    }
    let Some(python) = python::with_packages() else { return };
    let data = Data::new();
    data.write("order.avsc", ORDER);
    let program = "import decimal, fastavro, json, sys
for codec, count in ('null', 1), ('deflate', 2), ('null', 0), ('bzip2', 1):
    with open(f'{codec}{count}', 'wb') as file:
        fastavro.writer(file, json.load(open('order.avsc')), [dict(id='a', count=3, total=decimal.Decimal('-1.5'))] * count, codec, 1)";
    data.output(&format!("{}/python3 -c \"{program}\"", python.display()));
    let files = ["null1", "deflate2", "null0", "bzip21"].map(|name| std::fs::read(data.path(name)).unwrap());
    data.partition(
        "t-0",
        files.clone().map(value).into_iter().chain([value(&files[0][..files[0].len() - 1])]),
    );
    assert_eq!(
        data.query("", ".value_json"),
        [ORDER_JSON, &format!("[{ORDER_JSON},{ORDER_JSON}]"), "[]", "null", "null"]
    );
    assert_eq!(data.causes("").len(), 2);
}

#[test]
fn a_record_that_does_not_fit_stays_as_it_is_and_each_cause_is_named_once() {
    if !has("jq") {
        return;
    }
    let data = Data::with_schemas();
    let wrong = [
        format!("00 00000001 {ORDER_BYTES} 00"),
        "00 00000001 0261".into(),
        format!("00 00000009 {ORDER_BYTES}"),
        "00 00000002 00 1801".into(),
    ];
    data.partition("t-0", wrong.iter().cycle().take(400).map(|digits| value(hex(digits))).chain([order(1)]));
    data.output("cmp <(cat data t/0/head-400) <(cat data t/0@decoded/head-400)");
    assert_eq!(data.query("", r#"select(has("value_json")) | .offset"#), ["400"]);
    let causes = [
        "a value is shown as stored, since it doesn't fit the schema 1: bytes are left over",
        "a value is shown as stored, since it doesn't fit the schema 1: the bytes end too early",
        "a value is shown as stored, since it doesn't fit the schema 2: the schema has none of its fields",
        "values with the schema 9 are shown as stored: it is not in _schemas",
    ];
    assert_eq!(data.causes(""), causes);
    let (code, _, said) = data.run("cat data t/0@decoded/log");
    assert!(
        code == 0 && said.lines().count() == 4 && said.contains("t/0, offset 2: values with the schema 9"),
        "{said}"
    );
}

#[test]
fn fields_that_the_schema_lacks_are_reported() {
    if !has("jq") {
        return;
    }
    let data = Data::with_schemas();
    data.values(&["00 00000002 00 0a0161 1801"]);
    assert_eq!(data.query("", ".value_json"), [r#"{"z":"a"}"#]);
    assert_eq!(data.causes(""), ["a value has fields that the schema 2 lacks; its JSON leaves them out"]);
}

#[test]
fn a_small_value_cannot_claim_much_time_or_memory() {
    if !has("jq") {
        return;
    }
    let data = Data::new();
    let doubling = (0..40).fold(r#"{"type":"record","name":"R0","fields":[]}"#.to_owned(), |inner, n| {
        format!(r#"{{"type":"record","name":"R{}","fields":[{{"name":"a","type":{inner}}},{{"name":"b","type":"R{n}"}}]}}"#, n + 1)
    });
    let schemas = [
        r#"{"type":"array","items":"null"}"#,
        r#"{"type":"record","name":"Loop","fields":[{"name":"next","type":"Loop"}]}"#,
        r#""string""#,
        &doubling,
    ];
    let mut versions: Vec<_> =
        (1..).zip(schemas).map(|(id, schema)| version("t-value", id, id, schema, &json!({}))).collect();
    let nested = "syntax = \"proto3\"; message M { M m = 1; }";
    versions.push(version("t-value", 5, 5, nested, &json!({"schemaType": "PROTOBUF"})));
    data.register(&versions);
    let deep = (0..60).fold(String::new(), |inner, _| format!("0a{:02x}{inner}", inner.len() / 2));
    let deep = (0..60).fold(deep, |inner, _| {
        format!("0a{:02x}{:02x}{inner}", (inner.len() / 2) & 0x7f | 0x80, inner.len() / 256)
    });
    data.values(&[
        "00 00000001 feffffffffffffff7f 00",
        "00 00000002",
        "00 00000003 feffffffffffffff7f",
        "00 00000004",
        &format!("00 00000005 00 {deep}"),
    ]);
    assert_eq!(data.query("", r#"has("value_json")"#), ["false"; 5]);
    let ends = [
        "over 256 MiB",
        "nested too deeply",
        "end too early",
        "over 256 MiB",
        "not a valid Protobuf message of this type",
    ];
    let causes = data.causes("");
    assert!(
        causes.len() == 5 && causes.iter().zip(ends).all(|(cause, end)| cause.ends_with(end)),
        "{causes:#?}"
    );
}

#[test]
fn a_logical_type_that_does_not_fit_shows_its_underlying_value() {
    let cases = [
        (r#""type":"string","logicalType":"uuid""#, "0261", r#""a""#),
        (r#""type":"long","logicalType":"timestamp-millis""#, "feffffffffffffff7f", "4611686018427387903"),
        (
            r#""type":"long","logicalType":"timestamp-millis""#,
            "feeffea1fa9d73",
            r#""9999-12-31T23:59:59.999Z""#,
        ),
        (r#""type":"long","logicalType":"timestamp-nanos""#, "01", r#""1969-12-31T23:59:59.999999999Z""#),
        (r#""type":"int","logicalType":"timestamp-millis""#, "02", "1"),
        (r#""type":"int","logicalType":"time-millis""#, "01", "-1"),
        (r#""type":"int","logicalType":"of-a-vendor""#, "02", "1"),
        (r#""type":"bytes","logicalType":"decimal","precision":1,"scale":2"#, "0201", r#""AQ==""#),
        (r#""type":"bytes","logicalType":"decimal","precision":4"#, "00", r#""""#),
        (r#""type":"bytes","logicalType":"big-decimal""#, "08 04ff6a 06", r#""-0.150""#),
        (r#""type":"fixed","name":"U","size":16,"logicalType":"uuid""#, UUID, &format!("\"{UUID}\"")),
        (
            r#""type":"fixed","name":"D","size":12,"logicalType":"duration""#,
            "01000000 02000000 bc0b0000",
            r#""P1M2DT3.004S""#,
        ),
    ];
    let data = Data::new();
    let field =
        |of: &str| format!(r#"{{"type":"record","name":"R","fields":[{{"name":"f","type":{{{of}}}}}]}}"#);
    data.register(
        &(1..)
            .zip(&cases)
            .map(|(id, (of, ..))| version("t-value", id, id, &field(of), &json!({})))
            .collect::<Vec<_>>(),
    );
    data.partition(
        "t-0",
        (1..).zip(&cases).map(|(id, (_, bytes, _))| value(hex(&format!("00 {id:08x} {bytes}")))),
    );
    assert_eq!(
        data.output("cat data t/0@decoded/log"),
        cases.map(|(.., json)| format!("{{\"f\":{json}}}\n")).concat()
    );
}

#[test]
fn plain_types_need_an_option() {
    let text: String = UUID.bytes().map(|byte| format!("{byte:02x}")).collect();
    let raw = r#"{"1":150,"2":["ab",{"1":1}],"3":"0x3f800000","4":{"base64":"/w=="}}"#;
    for (encoding, bytes, line, json) in [
        ("int", "fffffffe", "-2", "-2"),
        ("long", "0000000100000000", "4294967296", "4294967296"),
        ("double", "4202a05f20000000", "1.0E10", "1.0E10"),
        ("double", "7ff8000000000000", "NaN", "\"NaN\""),
        ("uuid", UUID, UUID, &format!("\"{UUID}\"")),
        ("uuid", &text, UUID, &format!("\"{UUID}\"")),
        ("protobuf-raw", "089601 12026162 12020801 1d0000803f 2201ff", raw, raw),
    ] {
        let (data, options) = (Data::new(), format!("-o key={encoding},value={encoding}"));
        data.partition("t-0", [ShownRecord { key: Some(hex(bytes)), ..value(hex(bytes)) }, value("abc")]);
        assert_eq!(
            data.output(&format!("cat {options} data t/0/log t/0@decoded/log")),
            format!("{line}\nabc\n").repeat(2)
        );
        assert_eq!(
            data.output(&format!("cat {options} data t/0/head-1.tsv | cut -f 3")),
            format!("{line}\n")
        );
        assert!(
            data.output(&format!("cat {options} data t/0/log.jsonl"))
                .contains(&format!(r#""key_json":{json},"key_schema":"{encoding}"#))
        );
        assert!(
            data.causes(&options)[0].starts_with(&format!("a value is shown as stored, not as {encoding}: "))
        );
    }
}
