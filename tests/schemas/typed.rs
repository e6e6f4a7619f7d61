//! New lines get the types and schemas that the options name. `round_trip` has the exports.

use serde_json::json;

use super::fixture::{
    Data, MESSAGES, ORDER, ORDER_BYTES, ORDER_JSON, hex, keyed, order, record_schema, schema_record, value,
    version,
};
use super::registry::Registry;
use crate::common::mounted::{self, Mounted};
use crate::common::shown::ShownRecord;

const UUID: &str = "1b4e28ba-2fa1-11d2-883f-0016d3cca427";

/// Appends lines to `t/0`. Returns its last key and value as hexadecimal digits, and the warnings.
#[track_caller]
fn appended(data: &Data, arguments: &str, lines: &str) -> (String, String) {
    let (code, said) = data.append(arguments, lines);
    assert_eq!(code, 0, "{arguments}: {said}");
    let digits = |part: Option<Vec<u8>>| {
        part.map_or("-".into(), |bytes| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>())
    };
    (data.stored("t-0").pop().unwrap().map(digits).join("="), said)
}

fn with_records(records: impl IntoIterator<Item = ShownRecord>) -> Data {
    let data = Data::with_schemas();
    data.partition("t-0", records);
    data
}

#[test]
fn each_kind_of_input_obeys_the_options() {
    let order = format!("-=00 00000001 {ORDER_BYTES}");
    let order_line = format!("{{\"value_json\":{ORDER_JSON}}}");
    for (arguments, line, expected) in [
        ("-o key=long --key 42 data t", "a", "000000000000002a=61"),
        ("-o key=int --key -2 --tombstone data t", "ignored", "fffffffe=-"),
        ("-o key=long,value=double --key 42 data t/0.tsv", "42\t1.5", "000000000000002a=3ff8000000000000"),
        ("-o key=hex,value=base64 data t/0.tsv", "00fF\tAAE=", "00ff=0001"),
        (
            "-o key=uuid-binary,value=int data t/0.csv",
            &format!("key,value\n{UUID},7"),
            &format!("{UUID}=00000007"),
        ),
        ("-o key=long data t/0.jsonl", r#"{"key_json":42,"value":"a"}"#, "000000000000002a=61"),
        ("-o value=hex data t/0.nul", "0a00", "-=0a00"),
        ("-o value=hex data t/0.blob", "0a", "-=3061"),
        ("-o value_schema=1 data t", ORDER_JSON, &order),
        ("-o value_schema=latest data t/0.jsonl", &order_line, &order),
        ("-o value=decoded data t", ORDER_JSON, &order),
        ("-o key_schema=subject:m-value --key '{\"b\":\"a\"}' data t", "a", "00 00000002 0202 0a0161=61"),
        ("--config rules.yaml data t", ORDER_JSON, &format!("-={ORDER_BYTES}")),
        ("-o schemas=s,key_schema=text.avsc --key 42 data t", "a", "043432=61"),
    ] {
        let data = with_records([]);
        data.write("rules.yaml", "schemas: s\ntopics:\n  t: {value_schema: shop.Order}\n");
        data.write("s/order.avsc", ORDER);
        data.write("s/text.avsc", "\"string\"");
        let expected = expected.replace(' ', "").replace(UUID, &UUID.replace('-', ""));
        assert_eq!(appended(&data, arguments, line), (expected, String::new()), "{arguments}");
    }
}

#[test]
fn input_without_its_type_is_stored_with_one_warning() {
    for (arguments, line, expected, warning) in [
        ("-o key=long --key x data t", "a", "78=61", "a key is stored as it is, not as long"),
        (
            "-o key=long data t/0.jsonl",
            r#"{"key":"42","value":null}"#,
            "3432=-",
            "put a typed value into key_json",
        ),
        ("-o value=hex data t/0.tsv", "k\tx", "6b=78", "`x` is not hex"),
        ("-o value=protobuf-raw data t", "{}", "-=7b7d", "can't be encoded"),
        ("-o value_schema=1 data t", "x", "-=78", "not as value_schema=1: it is not JSON"),
        ("-o value_schema=1 data t", "{}", "-=7b7d", ".id: it is missing"),
        (
            "-o key=json data t/0.jsonl",
            r#"{"key_json":1,"value":null}"#,
            "31=-",
            "a key may change and go to another partition",
        ),
    ] {
        let (stored, said) = appended(&with_records([]), arguments, &format!("{line}\n{line}\n"));
        assert!(
            stored == expected && said.contains(warning) && said.lines().count() == 1,
            "{arguments}: {stored} {said}"
        );
    }
}

#[test]
fn a_subject_or_an_unknown_schema_refuses_what_it_cannot_encode() {
    for (rule, line, cause) in [
        ("latest", "x", "value_schema=latest: value: it is not JSON"),
        ("latest", r#"{"id":1,"total":1}"#, "value.id: expected string"),
        ("subject:none", "{}", "the subject none: it is not in _schemas"),
        ("subject:", "{}", "expected subject:NAME"),
        ("9", "{}", "value_schema=9: it is not in _schemas"),
    ] {
        let data = with_records([]);
        let (code, said) = data.append(&format!("-o value_schema={rule} data t"), line);
        assert!(code == 2 && said.contains(cause) && data.stored("t-0").is_empty(), "{rule}: {said}");
    }
}

#[test]
fn latest_is_the_newest_version_that_is_not_deleted() {
    let data = with_records([]);
    let of = |number, more| schema_record(&version("t-value", number, 10 + number, "\"int\"", &more));
    let hide_subject = ShownRecord {
        key: Some(br#"{"keytype":"DELETE_SUBJECT","subject":"t-value"}"#.into()),
        ..value(r#"{"subject":"t-value","version":9}"#)
    };
    let mut records = vec![
        of(2, json!({})),
        of(1, json!({})),
        of(3, json!({})),
        of(3, json!({"deleted": true})),
        of(4, json!({})),
    ];
    records.push(ShownRecord { value: None, ..of(4, json!({})) });
    data.partition("_schemas-0", records.clone());
    assert_eq!(appended(&data, "-o value_schema=latest data t", "1").0, "-=000000000c02");
    data.partition("_schemas-0", records.into_iter().chain([hide_subject]));
    assert_eq!(data.append("-o value_schema=latest data t", "1").0, 2);

    let registry = Registry::start();
    let arguments = format!("-o value_schema=latest,{} data t", registry.option());
    for id in [5, 6] {
        registry
            .answer("/subjects/t-value/versions/latest", &json!({"id": id, "schema": "\"int\""}).to_string());
        registry.answer(&format!("/schemas/ids/{id}"), &json!({"schema": "\"int\""}).to_string());
        assert_eq!(
            appended(&data, &arguments, "1").0,
            format!("-=000000000{id}02"),
            "the cache must not stand in"
        );
    }
}

#[test]
fn new_records_name_their_schema_as_the_topics_records_do() {
    let in_header = ShownRecord {
        headers: vec![(b"apicurio.value.contentId".into(), Some(hex("0000000000000001")))],
        ..value(hex(ORDER_BYTES))
    };
    for (options, existing) in [
        ("schemas=s,value_schema=shop.Order", order(1)),
        ("value_schema=1", value(hex(ORDER_BYTES))),
        ("value_schema=latest", value(hex(ORDER_BYTES))),
        ("value_schema=latest", in_header),
        ("schemas=s,schemas_topic=,value_schema=shop.Order", order(77)),
    ] {
        let data = with_records([existing]);
        data.write("s/order.avsc", ORDER);
        assert_eq!(data.append(&format!("-o {options} data t"), ORDER_JSON), (0, String::new()), "{options}");
        let lines = data.output("cat data t/0/log.jsonl");
        let [old, new] =
            [0, 1].map(|index| lines.lines().nth(index).unwrap().split_once(",\"key\"").unwrap().1);
        assert_eq!(old, new, "{options}");
    }
    let data = with_records([keyed(&UUID.replace('-', ""), "61")]);
    assert_eq!(
        appended(&data, &format!("-o key=uuid --key {UUID} data t"), "a").0,
        format!("{}=61", UUID.replace('-', ""))
    );
}

#[test]
fn a_record_unlike_those_of_the_topic_gets_a_warning() {
    let key_schema = record_schema("Key", &[("id", json!("int"))]).to_string();
    for (arguments, line, warning) in [
        ("data t/1", ORDER_JSON, "-o value_schema=latest encodes JSON"),
        ("-o schemas_topic= data t/1.jsonl", r#"{"value_json":1}"#, "values have the schema 1"),
        ("--tombstone --key 1 data t/1", "", "-o key_schema=latest"),
        ("-o key_schema=latest --tombstone --key '{\"id\":1}' data t/1", "", "also has keys with 3"),
        ("-o schemas=s,value_schema=m.proto data t/1", "{}", "the new ones get no schema id"),
    ] {
        let data = with_records([ShownRecord { key: Some(hex("00 00000003 02")), ..order(1) }]);
        let versions = [("t-value", 1, 1, ORDER), ("t-key", 1, 3, &key_schema), ("t-key", 2, 4, &key_schema)];
        data.register(
            &versions.map(|(subject, number, id, text)| version(subject, number, id, text, &json!({}))),
        );
        data.partition("t-1", []);
        data.write("s/m.proto", MESSAGES);
        let (code, said) = data.append(arguments, line);
        assert!(code == 0 && said.contains(warning), "{arguments}: {said}");
    }
    let numbers = with_records([keyed("0000019000000000", "0000019000000000")]);
    assert_eq!(numbers.append("--key k data t", "a"), (0, String::new()));

    let data = with_records([order(1)]);
    let Some(mount) = Mounted::with(data.path("data"), "append") else { return };
    std::fs::write(mount.path("t/append"), "no newline").unwrap();
    mounted::wait_until("the warning is there", || {
        std::fs::read_to_string(mount.path(".topicfs/problems")).unwrap().contains("value_schema=latest")
    });
    assert!(mount.log().contains("value_schema=latest"));
}

#[test]
fn two_records_that_fit_are_refused_until_one_is_named() {
    let data = with_records([]);
    let [opened, closed] =
        ["a.Opened", "a.Closed"].map(|name| record_schema(name, &[("id", json!(["int", "long"]))]));
    data.register(&[version("t-value", 1, 1, &json!([opened, closed]).to_string(), &json!({}))]);
    let (code, said) = data.append("-o value_schema=1 data t", r#"{"id":1}"#);
    assert!(code == 2 && said.contains(r#"write {"a.Closed": ..}"#), "{said}");
    let (stored, said) = appended(&data, "-o value_schema=1 data t", r#"{"a.Closed":{"id":1}}"#);
    assert!(stored == "-=0000000001020002" && said.contains("is stored as int"), "{stored} {said}");
}

#[test]
fn a_whole_number_that_may_have_been_a_double_gets_a_warning() {
    let data = with_records([]);
    data.register(&[version("t-value", 1, 1, r#"["long","double"]"#, &json!({}))]);
    let (stored, said) = appended(&data, "data t/0.jsonl", r#"{"value_json":1,"value_schema":1}"#);
    assert!(stored == "-=00000000010002" && said.contains("is stored as long"), "{stored} {said}");
}

#[test]
fn a_replay_warns_of_dead_letters_that_it_should_leave_out() {
    for (line, warning) in [
        (
            r#""value":"a","headers":[["kafka_dlt-original-topic","payments"]]"#,
            "the header kafka_dlt-original-topic is `payments`",
        ),
        (r#""value":"a","headers":[["__connect.errors.topic","payments"]]"#, "is `payments`"),
        (r#""key":"k","value":null,"headers":[["__connect.errors.topic","t"]]"#, "has only headers"),
        (
            r#""value":"a","headers":[["kafka_dlt-original-topic","t"],["kafka_dlt-original-topic","t-retry"]]"#,
            "",
        ),
        (r#""topic":"t","value":null,"headers":[["kafka_dlt-original-topic","payments"]]"#, ""),
    ] {
        let (_, said) = appended(&with_records([]), "data t/0.jsonl", &format!("{{{line}}}"));
        assert!(said.contains(warning) && said.is_empty() == warning.is_empty(), "{line}: {said}");
    }
}
