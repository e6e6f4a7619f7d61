//! `value_json` and `value_schema` in `append.jsonl`. `random` checks the bytes of all types.

use serde_json::json;

use super::fixture::{Data, MESSAGES, ORDER, ORDER_JSON, hex, order, value, version};
use crate::common::mounted::{self, Mounted, has};
use crate::common::shown::ShownRecord;

const APPEND: &str = "topicfs append data t/0.jsonl";

fn empty() -> Data {
    let data = Data::with_schemas();
    data.partition("t-0", []);
    data
}

#[test]
fn json_is_encoded_with_the_schema_that_its_line_names() {
    if !has("jq") {
        return;
    }
    let (data, uuid) = (empty(), "1b4e28ba-2fa1-11d2-883f-0016d3cca427");
    data.write("s/order.avsc", ORDER);
    data.write(&format!("s/{uuid}.proto"), MESSAGES);
    let cases = [
        (format!(r#""value_json":{ORDER_JSON},"value_schema":1"#), "00 00000001 0261 0206 04ff6a".to_owned()),
        (
            r#""value_json":{"total":-1.5,"id":"a"},"value_schema":"order.avsc""#.into(),
            "0261 00 04ff6a".into(),
        ),
        (
            format!(r#""value_json":{ORDER_JSON},"value_schema":"apicurio:1""#),
            "00 0000000000000001 0261 0206 04ff6a".into(),
        ),
        (r#""value_json":{"z":"a"},"value_schema":2"#.into(), "00 00000002 00 0a0161".into()),
        (
            r#""value_json":{"b":"a"},"value_schema":2,"value_message":null"#.into(),
            "00 00000002 0202 0a0161".into(),
        ),
        (
            r#""value_json":{},"value_schema":2,"value_message":"shop.B.In""#.into(),
            "00 00000002 040200".into(),
        ),
        (
            format!(r#""value_json":{{"c":"a"}},"value_schema":"glue:{uuid}""#),
            format!("03 00 {uuid} 02 0a0161"),
        ),
        (format!(r#""value_json":{{"c":"a"}},"value_schema":"{uuid}""#), "0a0161".into()),
        (r#""value_json":-2,"value_schema":"int""#.into(), "fffffffe".into()),
        (r#""value_json":[1],"value_schema":null"#.into(), "5b315d".into()),
        (format!(r#""value_json":{ORDER_JSON},"value_schema":"1""#), "0261 0206 04ff6a".into()),
    ];
    data.write("lines", cases.iter().map(|(members, _)| format!("{{{members}}}\n")).collect::<String>());
    data.output(&format!("{APPEND} -o schemas=s,value_schema=1 < lines"));
    let stored = data.output("cat -o value=hex data t/0/log");
    assert_eq!(stored.lines().map(hex).collect::<Vec<_>>(), cases.map(|(_, bytes)| hex(&bytes)));
    assert_eq!(
        data.query("-o schemas=s", "select(.offset == 7) | [.headers[][0], .value_message]"),
        [r#"["__value_schema_id","shop.C"]"#]
    );
}

#[test]
fn a_union_takes_the_branch_that_shows_the_same_json() {
    if !has("jq") {
        return;
    }
    let data = empty();
    let records = r#"{"type":"record","name":"Wide","fields":[{"name":"a","type":"int"},{"name":"b","type":"int","default":0}]},
        {"type":"record","name":"Narrow","fields":[{"name":"a","type":"int"}]}"#;
    let union = format!(
        r#"["float","double","long","string",{{"type":"enum","name":"E","symbols":["A"]}},{records}]"#
    );
    data.register(&[version("t-value", 1, 1, &union, &json!({}))]);
    let values = ["0.5", "0.123456789012", "5", r#""A""#, r#"{"E":"A"}"#, r#"{"a":1}"#];
    data.write(
        "lines",
        values.map(|json| format!("{{\"value_json\":{json},\"value_schema\":1}}\n")).concat(),
    );
    data.output(&format!("{APPEND} < lines"));
    assert_eq!(
        data.query("-o avro_json=tagged", ".value_json | keys[0]"),
        ["float", "double", "long", "string", "E", "Narrow"].map(|tag| format!("\"{tag}\""))
    );
}

#[test]
fn a_value_that_does_not_fit_is_refused_with_its_path() {
    let data = empty();
    data.write(
        "s/list.avsc",
        format!(r#"{{"type":"map","values":{{"type":"array","items":["null",{ORDER}]}}}}"#),
    );
    data.write("s/list.proto", "syntax = \"proto3\"; message L { repeated L items = 1; int32 n = 2; }");
    for (schema, json, cause) in [
        (
            "1",
            r#"{"id":"a","total":"1.005"}"#,
            "value_json.total: expected a decimal of at most 9 digits, 2 of them after the point, not \"1.005\"",
        ),
        ("1", r#"{"id":"a","total":12345678}"#, "value_json.total: expected a decimal"),
        ("1", r#"{"id":"a","total":1,"count":1.5}"#, "value_json.count: expected null or long, not 1.5"),
        ("1", r#"{"total":1}"#, "value_json.id: it is missing, and has no default"),
        ("1", r#"{"id":"a","total":1,"\u001b":1}"#, "the schema has no such field"),
        ("1", "null", "value_json: expected shop.Order, not null"),
        (
            r#""list.avsc""#,
            r#"{"k":[null,{"id":7,"total":1}]}"#,
            "value_json.k[1].id: expected string, not 7",
        ),
        (r#""list.proto""#, r#"{"items":[{},{"n":"x"}]}"#, "value_json.items[1].n: "),
        (r#""list.proto""#, r#"{"items":[{"m":1}]}"#, "unrecognized field name 'm'"),
        (r#"2,"value_message":"X""#, "{}", "the schema has no message X"),
        (r#""int""#, "2147483648", "value_json: expected int, not 2147483648"),
        ("9", "1", "value_schema 9: "),
        (r#""1""#, ORDER_JSON, "value_schema: write 1 without quotes"),
        ("-1", "1", "value_schema: expected the id of a schema"),
        (
            r#"1,"headers":[["__value_schema_id",{"hex":"0000000002"}]]"#,
            ORDER_JSON,
            "a header names the schema 2, not 1",
        ),
        (r#"1,"value":null"#, ORDER_JSON, "`value` is null, but there is `value_json`"),
    ] {
        data.write("line", format!(r#"{{"value_json":{json},"value_schema":{schema}}}"#));
        let said = data.failure(&format!("{APPEND} -o schemas=s < line"));
        assert!(
            said.contains(cause) && said.contains("Nothing was appended") && !said.contains('\x1b'),
            "{json}: {said}"
        );
    }
}

#[test]
fn a_copy_keeps_its_bytes_and_an_edit_of_the_json_is_refused() {
    if !has("jq") {
        return;
    }
    let data = empty();
    // Encoding the JSON again would give other bytes: a padded decimal, a long beyond a double's digits, and an unknown field.
    let odd = ["00 00000001 0261 02aaaaaaaaaaaaaaaa2a 06ffff6a", "00 00000002 00 0a0161 1801"]
        .map(|digits| value(hex(digits)));
    data.partition(
        "from-0",
        odd.map(|record| ShownRecord { key: Some(hex("0000000000000007")), ..record })
            .into_iter()
            .chain([order(1)]),
    );
    let from = "cat -o key=long data from/0/log.jsonl";
    for lines in [from.to_owned(), format!("{from} | jq -cS ."), format!("{from} -o avro_json=tagged")] {
        data.output(&format!("{lines} | {APPEND} && cmp <(cat data from/0/log) <(cat data t/0/tail-3)"));
    }
    for (edit, cause) in [
        (
            r#".value_json.total = "2.00""#,
            "value_json.total differs from `value`. Remove `value` to encode the JSON",
        ),
        (".key_json += 1", "key_json differs from `key`"),
        (".value_schema = 2", "value_schema differs from `value`"),
    ] {
        let said = data.failure(&format!("{from} | jq -c '{edit}' | {APPEND}"));
        assert!(said.contains(cause) && said.contains("Nothing was appended"), "{said}");
    }
    // A backup is restored before its schemas.
    let (code, _, said) = data.run(&format!(
        "{from} | {APPEND} -o schemas_topic= && cmp <(cat data from/0/log) <(cat data t/0/tail-3)"
    ));
    assert!(
        code == 0 && said.matches("an edit of `key_json` or `value_json` has no effect").count() == 1,
        "{said}"
    );
}

#[test]
fn a_mount_finds_a_schema_that_is_registered_while_it_runs() {
    let data = empty();
    let Some(mount) = Mounted::with(data.path("data"), "append") else { return };
    let append = |file: &str, line: String| std::fs::write(mount.path(file), line + "\n");
    let line = r#"{"value_json":5,"value_schema":3}"#.to_owned();
    assert_eq!(append("t/0/append.jsonl", line.clone()).unwrap_err().raw_os_error(), Some(libc::EINVAL));
    let registered = json!({"key_json": {"keytype": "SCHEMA"}, "value_json": version("t-value", 2, 3, "\"int\"", &json!({}))});
    append("_schemas/0/append.jsonl", registered.to_string()).unwrap();
    append("t/0/append.jsonl", line).unwrap();
    assert_eq!(mounted::read(&mount.path("t/0@decoded/log")), b"5\n");
}
