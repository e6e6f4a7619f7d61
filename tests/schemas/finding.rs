//! The law of finding: `grep` finds each text of a record, and `by-key` each key by the text that it shows.

use serde_json::{Value, json};

use super::fixture::{Data, json_lines, keyed, record_schema, value, version};
use super::generated::{Generator, Schema, avro_bytes};
use crate::common::mounted::{self, Mounted};
use crate::common::shown::{ShownRecord, offsets};
use crate::common::size::{scaled, scaled_minimum};

/// Writes a string of JSON, with escapes wherever the generator likes.
fn with_escapes(text: &str, generator: &mut Generator) -> String {
    let escape = |letter: char| match (letter, generator.numbers.below(3)) {
        ('/', 0) => "\\/".to_owned(),
        (_, 1) => letter.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04X}")).collect(),
        _ => Value::from(letter.to_string()).to_string()[1..].strip_suffix('"').unwrap().to_owned(),
    };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}

/// Returns JSON with a new text, which may be within JSON that is a string.
fn json_text(generator: &mut Generator) -> Vec<u8> {
    let mut json = generator.text();
    for _ in 0..1 + generator.numbers.below(2) {
        json = format!("{{\"a\": {}}}", with_escapes(&json, generator));
    }
    json.into()
}

#[test]
fn each_text_of_a_record_is_found() {
    let mut searches = 0;
    for seed in 0..scaled(100) {
        let (data, mut generator) = (Data::new(), Generator::new(seed));
        let schema = generator.schema();
        let envelope = Schema::Avro(record_schema("Outbox", &[("payload", json!("bytes"))]));
        data.register(&[schema.version("t-value", 1, 1), envelope.version("t-value", 2, 2)]);
        let mut offset_of_text = Vec::new();
        let record = |offset| {
            let bytes = match offset % 4 {
                0 => json_text(&mut generator),
                1 => [&[0, 0, 0, 0, 2][..], &avro_bytes(&json_text(&mut generator))].concat(),
                _ => generator.framed(&schema, 1),
            };
            offset_of_text.resize(generator.texts.len(), offset);
            match generator.numbers.below(3) {
                0 => ShownRecord { key: Some(bytes), ..value("") },
                1 if offset % 4 == 0 => {
                    ShownRecord { headers: vec![(b"h".into(), Some(bytes))], ..value("") }
                }
                _ => value(bytes),
            }
        };
        data.partition("t-0", (0..8).map(record).collect::<Vec<_>>());
        let options =
            generator.pick(&["avro_json=plain", "avro_json=tagged", "readable", "key=json,value=json"]);
        for _ in 0..6 {
            let index = generator.numbers.below(generator.texts.len());
            data.write("pattern", &generator.texts[index]);
            let (code, output, said) =
                data.run(&format!("topicfs grep -F -f pattern --format jsonl -o {options} data t"));
            let found = (code, offsets(output), &*said);
            assert_eq!(
                found,
                (0, vec![offset_of_text[index]], ""),
                "seed {seed}, {options}: {}",
                generator.texts[index]
            );
            searches += 1;
        }
    }
    assert!(searches > scaled_minimum(500));
}

#[test]
fn a_hit_shows_the_text_that_matches_and_other_text_has_no_escapes() {
    let data = Data::new();
    let outbox = record_schema("Outbox", &[("payload", json!("bytes")), ("count", json!("int"))]);
    data.register(&[version("t-value", 1, 1, &outbox.to_string(), &json!({}))]);
    data.partition(
        "t-0",
        [value(r#"{"name":"M\u00fcller"}"#), value(r"C:\u00fcber"), value(b"\0\0\0\0\x01\x06abcH")],
    );
    let hits = |arguments: &str| data.run(&format!("topicfs grep {arguments} data t | cut -d: -f 5-")).1;
    assert_eq!(hits("ü"), "{\"name\":\"Müller\"}\n");
    assert_eq!(hits("--only-matching 'M.ller'"), "Müller\n");
    assert_eq!(hits("-F u00fcl"), "{\"name\":\"M\\u00fcller\"}\n");
    assert_eq!(hits("-x abc"), "[bytes abc] {\"payload\":\"YWJj\",\"count\":36}\n");
    assert_eq!(hits("cH"), "", "the bytes of a number are no text");
    assert_eq!(hits("-v -e ü -e abc"), "C:\\u00fcber\n");
}

/// Returns the name of a key in `by-key`, with all but letters and digits escaped.
fn name_of(text: &str) -> String {
    text.bytes()
        .map(
            |byte| {
                if byte.is_ascii_alphanumeric() {
                    char::from(byte).to_string()
                } else {
                    format!("%{byte:02x}")
                }
            },
        )
        .collect()
}

#[test]
fn each_key_is_found_by_the_text_that_it_shows() {
    const TYPES: [&str; 10] =
        ["decoded", "text", "decoded", "int", "long", "double", "uuid-binary", "hex", "json", "protobuf-raw"];
    let mut look_ups = 0;
    for seed in 0..scaled(100) {
        let (data, mut generator) = (Data::new(), Generator::new(seed));
        let (of, schema) = (TYPES[seed as usize % TYPES.len()], generator.schema());
        data.register(&[schema.version("t-key", 1, 1), schema.version("t-key", 2, 2)]);
        let mut key = || match of {
            "int" => generator.numbers.bytes(4),
            "long" | "hex" => generator.integer().to_be_bytes().into(),
            "double" => generator.double().to_be_bytes().into(),
            "uuid-binary" => generator.numbers.bytes(16),
            "json" => json_text(&mut generator),
            "protobuf-raw" => vec![8, generator.pick(&[1, 2, 3])],
            _ => generator.framed(&schema, 1),
        };
        let keys = [key(), key(), key(), key()];
        for partition in 0..2_i64 {
            let record = |offset: i64| {
                let mut key = generator.pick(&keys);
                if ["decoded", "text"].contains(&of) {
                    key[4] = generator.pick(&[1, 2]);
                }
                ShownRecord {
                    key: Some(key),
                    timestamp: 1_800_000_000_000 + 2 * offset + partition,
                    ..value(format!("{partition}-{offset}"))
                }
            };
            data.partition(&format!("t-{partition}"), (0..150).map(record).collect::<Vec<_>>());
        }
        let lines = data.output(&format!("cat -o key={of} data t/all/log.jsonl"));
        let shown = |line: &str| {
            let members: std::collections::BTreeMap<&str, &serde_json::value::RawValue> =
                serde_json::from_str(line).unwrap();
            let text = members
                .get("key_json")
                .map_or_else(|| members["key"].get()[8..].trim_end_matches("\"}"), |json| json.get());
            text.trim_matches('"').to_owned()
        };
        for text in lines.lines().take(3).map(shown) {
            let expected: Vec<_> = lines.lines().filter(|line| shown(line) == text).collect();
            let name = name_of(&text);
            let read = |path: &str| data.output(&format!("cat -o key={of} data {path}"));
            assert_eq!(
                read(&format!("t/by-key/{name}.jsonl")).lines().collect::<Vec<_>>(),
                expected,
                "seed {seed}"
            );
            assert_eq!(
                Value::from(read(&format!("t/by-key/{name}"))),
                json_lines(expected.last().unwrap())[0]["value"],
                "seed {seed}"
            );
            let in_first: Vec<_> =
                expected.into_iter().filter(|line| line.contains("\"partition\":0")).collect();
            assert_eq!(
                read(&format!("t/0/by-key/{name}.jsonl")).lines().collect::<Vec<_>>(),
                in_first,
                "seed {seed}"
            );
            look_ups += 1;
        }
    }
    assert!(look_ups > scaled_minimum(250));
}

/// Has the key 1001 in three versions. The last one has another default than the second.
fn versions() -> Data {
    let data = Data::new();
    let with_region = |default: &str| {
        let mut schema = record_schema("Key", &[("id", json!("int")), ("region", json!("string"))]);
        schema["fields"][1]["default"] = default.into();
        schema
    };
    let schemas = [record_schema("Key", &[("id", json!("int"))]), with_region("e"), with_region("u")];
    data.register(&Vec::from_iter(
        (1..).zip(schemas).map(|(id, schema)| version("t-key", id, id, &schema.to_string(), &json!({}))),
    ));
    let keys = ["00 00000001 d20f", "00 00000002 d20f 0265", "00 00000002 d20f 0278", "00 00000001 02"];
    data.partition("t-0", keys.iter().zip(["61", "62", "63", "64"]).map(|(key, digits)| keyed(key, digits)));
    data
}

#[test]
fn a_key_is_found_in_all_versions_of_its_schema() {
    let data = versions();
    for (name, values) in [
        (r#"{"id":1001}"#, "a\nb\n"),
        (r#"{"region": "e", "id": 1001}"#, "a\nb\n"),
        (r#"{"id":1001,"region":"x"}"#, "c\n"),
    ] {
        assert_eq!(data.output(&format!("cat data 't/0/by-key/{name}.txt'")), values, "{name}");
        assert_eq!(
            data.output(&format!("topicfs grep --format txt --key '{name}' '' data t")),
            values,
            "{name}"
        );
    }
    assert!(data.failure(r#"cat data 't/by-key/{"id":7}'"#).contains("no such"));
    assert!(
        data.failure(r#"cat -o schemas_topic= data 't/by-key/{"id":1001}'"#)
            .contains("keys with the schema 1 are shown as stored")
    );
    let Some(mount) = Mounted::with(data.path("data"), "append") else { return };
    let path = mount.path(r#"t/by-key/{"id":1001}"#);
    assert_eq!(mounted::read(&path), b"b");
    std::fs::write(
        mount.path("t/0/append.jsonl"),
        "{\"key_json\":{\"id\":1001},\"key_schema\":3,\"value\":\"new\"}\n",
    )
    .unwrap();
    mounted::wait_until("the new version is found", || std::fs::read(&path).unwrap() == b"new");
    assert_eq!(mounted::read(&mount.path(r#"t/by-key/{"id":1001,"region":"e"}.txt"#)), b"a\nb\n");
}

#[test]
fn the_stored_bytes_of_a_name_win() {
    let data = Data::new();
    data.partition(
        "t-0",
        [keyed("3432", "61"), keyed("000000000000002a", "62"), keyed("0000000000000007", "63")],
    );
    for options in ["key=long", "key=text"] {
        assert_eq!(
            data.output(&format!(
                "cat -o {options} data t/by-key/42.txt t/0/by-key/7.txt t/by-key/%00%00%00%00%00%00%00%2A"
            )),
            "a\nc\nb"
        );
    }
}

#[test]
fn a_value_that_outlives_its_tombstone_is_named_with_the_command_that_deletes_it() {
    let data = versions();
    let later = |record| ShownRecord { timestamp: 1_800_000_000_001, ..record };
    data.partition(
        "t-1",
        [later(keyed("00 00000002 d20f 0265", "")), later(keyed("6b", "61")), later(keyed("6b", ""))],
    );
    assert!(!data.failure("cat data t/by-key/k").contains("still has a value"));
    for survivor in ["t/0/by-offset/1", "t/0/by-offset/0"] {
        let said = data.failure(r#"cat data 't/by-key/{"id":1001}'"#);
        assert!(said.contains(&format!("still has a value in {survivor}")), "{said}");
        data.output(&said.split('`').nth(1).unwrap().replace("SOURCE", "data"));
    }
    assert!(!data.failure(r#"cat data 't/by-key/{"id":1001}'"#).contains("still has a value"));
}
