//! `--where` sees the numbers of all schemas as numbers.

use serde_json::json;

use super::fixture::{Data, hex, record_schema, value};
use super::generated::{avro_bytes, delimited, varint, zigzag};

#[test]
fn json_avro_protobuf_and_connect_look_alike() {
    const PROTO: &str = r#"syntax = "proto3"; import "confluent/type/decimal.proto";
        message M { confluent.type.Decimal total = 1; int64 id = 2; double rate = 3; string text = 4; }"#;
    let data = Data::new();
    let decimal = json!({"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2});
    let fields = [
        ("total", json!(["null", decimal])),
        ("id", json!("long")),
        ("rate", json!("double")),
        ("text", json!("string")),
    ];
    data.write("s/1.avsc", record_schema("M", &fields).to_string());
    data.write("s/2.proto", PROTO);
    let connect = json!({"type": "struct", "fields": [{"field": "total", "type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}}]});
    let id = (1 << 53) + 1;
    let cents = 9950_i16.to_be_bytes();
    let nan = f64::NAN.to_le_bytes().to_vec();
    let total = delimited(1, &[delimited(1, &cents), hex("18 02")].concat());
    let values = [
        format!(r#"{{"total":99.50,"id":{id},"rate":0,"text":"7"}}"#).into_bytes(),
        [hex("00 00000001 02"), avro_bytes(&cents), zigzag(id), nan.clone(), avro_bytes(b"7")].concat(),
        [hex("00 00000002 00"), total, hex("10"), varint(id as u64), hex("19"), nan, delimited(4, b"7")]
            .concat(),
        format!(r#"{{"schema":{connect},"payload":{{"total":"Jt4=","id":{id},"text":"7"}}}}"#).into_bytes(),
    ];
    data.partition("t-0", values.map(value));
    let exact = format!(r#".value | .total == 99.5 and .id == {id} and .id > {id} - 1 and .text == "7""#);
    for options in ["", ",readable", ",avro_json=tagged", ",value=decoded"] {
        for (filter, count) in
            [(&*exact, 4), (".value.total > 100 or .value.id > 1e18 or .value.rate > 1", 0)]
        {
            let output =
                data.output(&format!("cat -o schemas=s{options} --where '{filter}' data t/log.jsonl"));
            assert_eq!(output.lines().count(), count, "{options}: {filter}");
        }
    }
    for (command, expected) in [("cat data t", 1), ("grep . data t", 2), ("copy --create data t copy", 2)] {
        let (code, _, said) = data.run(&format!("topicfs {command} --where '.value.total? < 100'"));
        assert!(code == expected && said.contains("with the schema 1"), "{command}: {code} {said}");
    }
}
