//! The reader of Protobuf beside `prost-reflect`, its memory, and schemas that are hard to load.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost::Message;
use serde_json::json;
use topicfs::internals::decode::AvroJson;
use topicfs::internals::decode::trial::Trial;

use super::fixture::{Data, hex, value, version};
use super::generated::{Generator, Manner, Schema, delimited};
use super::oracle;
use crate::common::mounted::has;
use crate::common::python;
use crate::common::size::{scaled, scaled_minimum};

#[test]
fn random_messages_read_as_the_library_reads_them() {
    let mut compared = 0;
    for seed in 0..scaled(300) {
        let mut generator = Generator::new(seed);
        let Schema::Protobuf(text, of) = generator.protobuf() else { unreachable!() };
        let trial = Trial::protobuf(&text).unwrap_or_else(|| panic!("{text}"));
        for round in 0..60 {
            let mut payload =
                generator.message(&of, if round % 3 == 0 { Manner::Orderly } else { Manner::Wild }, 0);
            if round % 3 == 2 && !payload.is_empty() {
                let at = generator.numbers.below(payload.len());
                payload[at] ^= 1 << generator.numbers.below(8);
            }
            compared +=
                usize::from(oracle::check(&of, &payload, trial.decode(&payload, AvroJson::Plain).as_deref()));
        }
    }
    assert!(compared > scaled_minimum(8000), "{compared}");
}

#[test]
fn fields_come_by_number_and_maps_by_key() {
    let trial =
        Trial::protobuf("syntax = \"proto3\"; message M { map<sint32, M> b = 2; map<string, bool> a = 1; }")
            .unwrap();
    let payload = hex("1202 0814 1202 0801 0a03 0a0162 1202 0804 0a05 0a01611001 1200 0a03 0a0161");
    let empty = r#"{"a":{},"b":{}}"#;
    let expected = format!(
        r#"{{"a":{{"a":false,"b":false}},"b":{{"-1":{empty},"0":{empty},"2":{empty},"10":{empty}}}}}"#
    );
    assert_eq!(trial.decode(&payload, AvroJson::Plain), Some(expected));
}

#[test]
fn a_value_whose_json_means_another_kind_gets_a_warning() {
    let unset = "0a00";
    let [nan, infinity, one] = ["f87f", "f0ff", "f03f"].map(|high| format!("0a09 11000000000000{high}"));
    let [null, text] = ["0a02 0800", "0a05 1a034e614e"];
    for (payload, warns) in
        [(unset, true), (&nan, true), (&infinity, true), (&one, false), (null, false), (text, false)]
    {
        let data = Data::new();
        data.write(
            "s/1.proto",
            r#"syntax = "proto3"; import "google/protobuf/struct.proto"; message M { google.protobuf.Value v = 1; }"#,
        );
        data.partition("t-0", [value(hex(&format!("000000000100 {payload}")))]);
        let (code, _, said) = data.run("cat -o schemas=s data t/0/log.jsonl");
        assert_eq!((code, said.contains("unset or not finite")), (0, warns), "{payload}: {said}");
    }
}

#[test]
fn no_descriptor_ends_a_command() {
    let data = Data::new();
    let edition = b"\n\x071.proto\"\x13\n\x01O\x12\x0e\n\x02id\x18\x01 \x01(\tR\x02idb\x08editionsp\xe8\x07";
    let mut descriptors = vec![edition.to_vec()];
    for seed in 0..scaled(800) {
        let mut generator = Generator::new(seed);
        let Schema::Protobuf(_, of) = generator.protobuf() else { unreachable!() };
        let mut bytes = of.parent_file_descriptor_proto().clone();
        bytes.source_code_info = None;
        let mut bytes = bytes.encode_to_vec();
        // Small numbers are tags, lengths, types and indexes.
        let places: Vec<_> = (0..bytes.len()).filter(|at| bytes[*at] < 0x20 && *at > 200).collect();
        let at = generator.pick(&places);
        bytes[at] = generator.pick(&[0, 1, 2, 3, 10, 11, 14, 24, 25, 72]);
        descriptors.push(bytes);
    }
    let versions = (1..).zip(&descriptors).map(|(id, bytes)| {
        version("t-value", id, id, &STANDARD.encode(bytes), &json!({"schemaType": "PROTOBUF"}))
    });
    data.register(&versions.collect::<Vec<_>>());
    data.partition("t-0", (1..=descriptors.len()).map(|id| value(hex(&format!("00 {id:08x} 00")))));
    let (code, output, said) = data.run("cat data t/0/log.jsonl");
    assert!(code == 0 && output.lines().count() == descriptors.len() && !said.contains("panicked"), "{said}");
    assert!(said.lines().next().unwrap().contains("editions are not supported"), "{said}");
}

/// The parser or the checks of the libraries refuse each of these as it stands. It has the field `id`.
const UNUSUAL: [&str; 7] = [
    "syntax = 'proto2'; message O { optional string id = 1; extensions 100 [verification = UNVERIFIED]; optional int32\n edition = 2; }",
    "syntax = 'proto3'; import 'google/protobuf/descriptor.proto'; message O { string id = 1; double x = 2 [(low) = -inf]; }
     extend google.protobuf.FieldOptions { double low = 50000; }",
    "syntax = 'proto3'; message O { string id = 1; string username = 2; string user_name = 3; }",
    "syntax = 'proto2'; message O { optional string id = 1; optional int32 foo_bar = 2; optional int32 fooBar = 3; }",
    "syntax = 'proto2'; message O { optional string id = 1 [default = '\\xff']; optional float x = 2 [default = -nan]; }",
    "syntax = 'proto3'; message O { string id = 1; reserved 'no name'; }",
    "\u{feff}syntax = 'proto3'; message O { string id = 1 [deprecated = true, json_name = 'id']; }",
];

#[test]
fn files_that_protoc_compiles_load() {
    for text in UNUSUAL {
        let json = Trial::protobuf(text).and_then(|trial| trial.decode(b"\n\x01a", AvroJson::Plain));
        assert!(json.is_some_and(|json| json.starts_with(r#"{"id":"a""#)), "{text}");
    }
    let trial = Trial::protobuf(UNUSUAL[2]).unwrap();
    let payload = trial.encode(r#"{"username":"a","user_name":"b"}"#, AvroJson::Plain).unwrap();
    assert_eq!(payload, hex("120161 1a0162"));
    assert_eq!(
        trial.decode(&payload, AvroJson::Plain).unwrap(),
        r#"{"id":"","username":"a","userName":"b"}"#
    );
}

#[test]
#[ignore = "needs Python packages"]
fn protoc_compiles_the_unusual_files_and_its_own_files_load() {
    let Some(python) = python::with_packages().map(|bin| bin.join("python3")) else { return };
    let (data, python) = (Data::new(), python.display());
    for text in UNUSUAL {
        data.write("one.proto", text);
        data.output(&format!("{python} -m grpc_tools.protoc -I. -o/dev/null one.proto"));
    }
    data.values(&[""]);
    let script = format!(
        "own=$({python} -c 'import grpc_tools; print(grpc_tools.__path__[0])')/_proto
         for file in $(grep -rl '^syntax' $own); do cat -o schemas=$own,value_schema=${{file#$own/}} data t/0@decoded/log || exit; done"
    );
    assert!(data.output(&script).lines().count() > 10);
}

#[test]
#[ignore = "a long load"]
fn a_value_takes_at_most_four_times_its_size_and_its_json() {
    if !has("time") {
        return;
    }
    let schema = "syntax = \"proto3\"; message M { repeated M list = 1; repeated int32 a = 2; repeated bool b = 3; map<int32, bool> map = 4; }";
    let entry =
        |key: u64| delimited(4, &[vec![8], super::generated::varint(key * 7919 % 2_000_000)].concat());
    let payloads = [
        b"\x0a\x02\x10\x01".repeat(4_000_000),
        b"\x18\x01\x10\x01".repeat(4_000_000),
        (0..2_000_000).flat_map(entry).collect(),
    ];
    let measure = |payload: &[u8]| {
        let data = Data::new();
        data.write("s/t-value.proto", schema);
        data.partition("t-0", [value(payload)]);
        let script =
            "env time -f %M -o peak topicfs cat -o schemas=s data t/0@decoded/log | wc -c && tail -1 peak";
        let numbers: Vec<usize> = data.output(script).lines().map(|line| line.parse().unwrap()).collect();
        <[usize; 2]>::try_from(numbers).unwrap()
    };
    let [_, base_kib] = measure(b"\x10\x01");
    for payload in payloads {
        let [json_bytes, peak_kib] = measure(&payload);
        assert!(json_bytes > payload.len(), "it is not decoded");
        assert!(
            peak_kib <= base_kib + (4 * payload.len() + json_bytes) / 1024,
            "{peak_kib} KiB for {json_bytes} bytes; {base_kib} KiB for a small value"
        );
    }
}
