//! The law of importing the Avro that kafkactl and kafbat UI show: a record gets its old bytes, or a message names a remedy that works.

use serde_json::{Value, json};

use super::fixture::{Data, hex, record_schema, version};
use super::generated::{Generator, avro_bytes};
use crate::common::size::{scaled, scaled_minimum};

const PREFIX: &str = "00 00000001";

fn with_schema(schema: &Value) -> Data {
    let data = Data::new();
    data.register(&[version("t-value", 1, 1, &schema.to_string(), &json!({}))]);
    data
}

/// Appends to an empty partition. Returns the exit code, the messages and the stored values.
fn import(data: &Data, arguments: &str, lines: &str) -> (i32, String, Vec<Vec<u8>>) {
    data.partition("t-0", []);
    let (code, said) = data.append(&format!("-o value_schema=latest data {arguments}"), lines);
    (code, said, data.stored("t-0").into_iter().filter_map(|[_, value]| value).collect())
}

fn exported(value: &Value) -> String {
    let time = "2027-01-01T00:00:00Z";
    format!(
        "{}\n",
        json!({"Partition": 0, "Offset": 1, "Key": "k", "Value": value.to_string(), "Timestamp": time})
    )
}

fn decimal(scale: usize) -> Value {
    json!({"type": "bytes", "logicalType": "decimal", "precision": 18, "scale": scale})
}

#[test]
fn bytes_and_decimals_of_kafkactl_come_back_with_the_option_that_a_message_names() {
    let (mut warned, mut refused) = (0, 0);
    for seed in 0..scaled(300).max(24) {
        let mut generator = Generator::new(seed);
        let of = generator.pick(&[decimal(0), decimal(2), decimal(2), json!("bytes")]);
        let letters = generator.pick(&[&b"0123456789"[..], b"0123456789", b"12.e", b"1\x07\xcf"]);
        let len = if of == "bytes" { 4 } else { 1 + generator.numbers.below(4) };
        let bytes = Vec::from_iter((0..len).map(|_| generator.pick(letters)));
        let (of, branch) = generator.pick(&[(of.clone(), ""), (json!(["null", of]), "02")]);
        let data = with_schema(&record_schema("R", &[("f", of)]));
        let line = exported(&json!({"f": String::from_iter(bytes.iter().copied().map(char::from))}));
        let (code, said, _) = import(&data, "t/0.jsonl", &line.repeat(2));
        assert_eq!(said.matches("add -o avro_json=tagged").count(), 1, "seed {seed}: {line}{said}");
        warned += usize::from(code == 0);
        refused += usize::from(code != 0);
        let (code, _, stored) = import(&data, "t/0.jsonl --strict", &line);
        assert_eq!((code, stored.len()), (2, 0), "seed {seed}");
        let old = [hex(PREFIX), hex(branch), avro_bytes(&bytes)].concat();
        let settled = import(&data, "t/0.jsonl --strict -o avro_json=tagged", &line);
        assert_eq!(settled, (0, String::new(), vec![old]), "seed {seed}");
    }
    assert!(warned > scaled_minimum(100) && refused > scaled_minimum(30), "{warned} {refused}");
}

#[test]
fn a_typed_decimal_keeps_its_value_and_only_a_string_without_its_point_gets_a_warning() {
    for (scale, json, digits, is_doubtful) in [
        (2, r#""2""#, "0400c8", true),
        (2, r#""2.00""#, "0400c8", false),
        (2, r#""2.0""#, "0400c8", false),
        (2, "2", "0400c8", false),
        (0, r#""2""#, "0202", false),
    ] {
        let data = with_schema(&record_schema("R", &[("f", decimal(scale))]));
        let (code, said, stored) = import(&data, "t/0", &format!("{{\"f\":{json}}}\n"));
        assert_eq!((code, stored), (0, vec![hex(&format!("{PREFIX} {digits}"))]), "{json}");
        assert!(if is_doubtful { said.contains("it means 0.50") } else { said.is_empty() }, "{json}: {said}");
    }
}

#[test]
fn a_null_that_kafbat_leaves_out_comes_back_or_is_reported() {
    for (of, default, without, null) in [
        (json!(["null", "string"]), Some(json!(null)), Some("00"), "00"),
        (json!(["string", "null"]), Some(json!("EUR")), Some("00 06455552"), "02"),
        (json!(["null", "string"]), None, None, "00"),
    ] {
        let mut schema = record_schema("R", &[("f", of)]);
        if let Some(default) = default {
            schema["fields"][0]["default"] = default;
        }
        let data = with_schema(&schema);
        let framed = |digits| hex(&format!("{PREFIX} {digits}"));
        for (file, line) in [("t/0.jsonl", exported(&json!({}))), ("t/0", "{}\n".to_owned())] {
            let (code, said, stored) = import(&data, file, &line);
            assert_eq!(
                (code == 0, stored),
                (without.is_some(), Vec::from_iter(without.map(framed))),
                "{said}"
            );
            let is_exact = without == Some(null);
            assert!(if is_exact { said.is_empty() } else { said.contains("add the field") }, "{said}");
            assert_eq!(import(&data, &format!("{file} --strict"), &line).0 == 0, is_exact);
        }
        let settled = import(&data, "t/0.jsonl --strict", &exported(&json!({"f": null})));
        assert_eq!(settled, (0, String::new(), vec![framed(null)]));
        data.partition("u-0", []);
        data.output("topicfs copy data t data u");
        assert_eq!(data.stored("u-0"), data.stored("t-0"));
    }
}

#[test]
fn a_branch_without_its_namespace_is_taken_where_it_has_one_meaning() {
    let named = |name| record_schema(name, &[("n", json!("int"))]);
    let map = json!({"type": "map", "values": {"type": "map", "values": "int"}});
    for (union, expected) in [
        (json!(["null", named("shop.B"), named("shop.A")]), Some("04 02")),
        (json!([named("shop.A"), named("A")]), Some("02 02")),
        (json!([named("shop.A"), map]), Some("02 02 0241 02 026e 02 00 00")),
        (json!([named("shop.A"), named("bank.A")]), None),
    ] {
        let data = with_schema(&union);
        for form in ["plain", "tagged"] {
            let line = exported(&json!({"A": {"n": 1}}));
            let (code, said, stored) = import(&data, &format!("t/0.jsonl -o avro_json={form}"), &line);
            assert_eq!(
                stored,
                Vec::from_iter(expected.map(|digits| hex(&format!("{PREFIX} {digits}")))),
                "{union}"
            );
            assert_eq!((code == 0, said.is_empty()), (expected.is_some(), expected.is_some()), "{said}");
        }
    }
}
