//! Decodes values with a schema. The input is a schema, a zero byte, and a value. An empty schema stands for one that has all types.

use std::sync::LazyLock;

use prost_reflect::MessageDescriptor;
use topicfs::internals::decode::AvroJson;
use topicfs::internals::decode::trial::Trial;

use crate::{memory, protobuf_oracle};

/// The JSON of a small value may have 256 KiB, and the check has it as a tree too.
const MEMORY: usize = 24 << 20;

const AVRO: &str = r#"{"type":"record","name":"a.All","fields":[
    {"name":"simple","type":["null","boolean","int","double","string"]},
    {"name":"nested","type":{"type":"array","items":["null","All",{"type":"array","items":"null"}]}},
    {"name":"map","type":{"type":"map","values":[{"type":"enum","name":"E","symbols":["A","B"]},"float","long"]}},
    {"name":"decimal","type":["null",{"type":"bytes","logicalType":"decimal","precision":1000,"scale":3},
        {"type":"fixed","name":"D","size":12,"logicalType":"duration"},{"type":"int","logicalType":"date"},
        {"type":"long","logicalType":"timestamp-micros"},{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}]}]}"#;

const PROTOBUF: &str = r#"syntax = "proto3"; import "google/protobuf/any.proto"; import "google/protobuf/struct.proto";
    import "google/protobuf/duration.proto"; import "google/protobuf/field_mask.proto";
    import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
    message All { string a = 1; repeated sint64 b = 2; map<int32, All> c = 3; oneof d { E e = 4; double f = 5; } repeated All g = 6;
      google.protobuf.Any h = 7; google.protobuf.Value i = 8; google.protobuf.Timestamp j = 9; google.protobuf.BytesValue k = 10;
      google.protobuf.Duration l = 11; google.protobuf.FieldMask m = 12; map<string, fixed32> n = 13; repeated float o = 14;
      enum E { A = 0; B = 1; } }"#;

/// Checks Avro in both forms. A value that begins like a container is decoded as one.
pub fn avro(data: &[u8]) {
    static ALL: LazyLock<Option<Trial>> = LazyLock::new(|| Trial::avro(AVRO));
    static RESOLVED: LazyLock<Option<Trial>> =
        LazyLock::new(|| ALL.as_ref().and_then(|all| all.read_as(all)));
    with_schema(data, &ALL, Trial::avro, |schema, value| {
        if data.starts_with(b"\0") {
            let resolved = RESOLVED.as_ref().and_then(|resolved| resolved.decode(value, AvroJson::Tagged));
            assert_eq!(resolved, schema.decode(value, AvroJson::Tagged), "a schema resolves to itself");
        }
        let [_, tagged] = [AvroJson::Plain, AvroJson::Tagged].map(|form| round_trip(schema, value, form));
        // The tags make the JSON of the built-in schema unambiguous.
        if let Some((json, again)) =
            tagged.filter(|_| data.starts_with(b"\0") && !value.starts_with(b"Obj\x01"))
        {
            assert_eq!(again, Some(json));
        }
    });
}

/// Checks Protobuf with and without the schema. For the built-in schema, `prost-reflect` must read the same.
pub fn protobuf(data: &[u8]) {
    static ALL: LazyLock<Option<Trial>> = LazyLock::new(|| Trial::protobuf(PROTOBUF));
    static ORACLE: LazyLock<Option<MessageDescriptor>> =
        LazyLock::new(|| protobuf_oracle::first_message(PROTOBUF));
    with_schema(data, &ALL, Trial::protobuf, |schema, value| {
        Trial::decode_raw(value).inspect(|json| check_json(json));
        // Some messages have no canonical JSON, such as a time beyond the year 9999. So only the first decoding is checked.
        let json = round_trip(schema, value, AvroJson::Plain).map(|(json, _)| json);
        if data.starts_with(b"\0") && !value.starts_with(b"Obj\x01") {
            protobuf_oracle::check(
                ORACLE.as_ref().expect("the built-in schema is valid"),
                value,
                json.as_deref(),
            );
        }
    });
}

fn with_schema(
    data: &[u8],
    all: &Option<Trial>,
    parse: fn(&str) -> Option<Trial>,
    check: impl Fn(&Trial, &[u8]),
) {
    let Some(end) = data.iter().position(|byte| *byte == 0) else { return };
    memory::bounded(MEMORY, || match std::str::from_utf8(&data[..end]) {
        Ok("") => check(all.as_ref().expect("the built-in schema is valid"), &data[1..]),
        Ok(text) => parse(text).iter().for_each(|schema| check(schema, &data[end + 1..])),
        Err(_) => {}
    });
}

/// Returns the JSON of a value, and the JSON of the bytes that it encodes to.
fn round_trip(schema: &Trial, value: &[u8], form: AvroJson) -> Option<(String, Option<String>)> {
    let json = schema.decode(value, form)?;
    check_json(&json);
    assert_eq!(schema.decode(value, form).as_ref(), Some(&json), "a file keeps its bytes");
    let again = schema.encode(&json, form).and_then(|bytes| schema.decode(&bytes, form));
    Some((json, again))
}

fn check_json(json: &str) {
    assert!(!json.contains(char::is_control), "{json:?}");
    serde_json::from_str::<&serde_json::value::RawValue>(json)
        .unwrap_or_else(|error| panic!("{error}: {json}"));
}

/// Returns inputs for both targets.
pub fn seeds() -> Vec<(&'static str, Vec<u8>)> {
    let container = [
        &b"\0Obj\x01\x04\x16avro.schema\x0a\"int\"\x14avro.codec\x08null\0"[..],
        &[7; 16],
        b"\x04\x04\x02\x04",
        &[7; 16],
    ];
    let avro: [&[u8]; 5] = [
        b"\0\x08\x02a\x04\x02\x04\x06\0\0\0\x04\x04\0\0\x02\x02k\x02\0\0\x80\x3f\0\x02\x04\xff\x6a",
        b"\0\x06\0\0\0\0\0\0\xf0\x7f\x01\x02\0\0\x02\x02k\0\x02\0\x08\x80\x80\x80\x01",
        b"\0\x02\x01\0\0\x04\x01\0\0\0\x02\0\0\0\x03\0\0\0",
        b"{\"type\":\"bytes\",\"logicalType\":\"big-decimal\"}\0\x08\x04\xff\x6a\x06",
        &container.concat(),
    ];
    let protobuf: [&[u8]; 3] = [
        b"\0\x0a\x01a\x12\x02\x01\x02\x1a\x06\x08\x01\x12\x02\x20\x01\x32\x00\x4a\x04\x08\x01\x10\x02\x52\x03\x0a\x01a",
        b"\0\x3a\x0b\x0a\x04/All\x12\x03\x0a\x01a\x42\x0b\x2a\x09\x0a\x07\x0a\x01k\x12\x02\x20\x01\x29\0\0\0\0\0\0\xf0\x3f",
        b"message M { optional group G = 1 { repeated int32 a = 2 [packed = true]; } extensions 5 to 9; } extend M { optional M m = 5; }\0\x0b\x10\x01\x0c\x2a\x00",
    ];
    let of =
        |target, seeds: &[&[u8]]| seeds.iter().map(move |seed| (target, seed.to_vec())).collect::<Vec<_>>();
    [of("avro", &avro), of("protobuf", &protobuf)].concat()
}
