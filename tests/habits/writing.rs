//! Input is stored as it is meant, or gets a warning with the right flag.

use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;
use topicfs::internals::input::LineFormat;
use topicfs::internals::input::assembler::{LineAssembler, LineEnd};

use crate::common::model::Numbers;
use crate::common::mounted::Mounted;
use crate::common::sample;
use crate::common::script::made_by;
use crate::common::size::{scaled, some_of};
use crate::questions::{quiet, run, says};

/// Appends `input` to a new topic. Returns the key, the value and the headers of each record as JSON.
#[track_caller]
fn stored(words: &str, input: impl AsRef<[u8]>, status: i32, message: &str) -> (String, TempDir) {
    let home = made_by("mkdir data; topicfs append --create data t");
    fs::write(home.path().join("input"), input).unwrap();
    says(&home, status, &format!("topicfs append data {words} < input"), message);
    (quiet(&home, "topicfs cat --json data t | jq -cj '[.key, .value, .headers[]]'"), home)
}

fn random_json(numbers: &mut Numbers, depth: usize) -> Value {
    let text = |numbers: &mut Numbers| {
        String::from_iter((0..3).map(|_| ['{', '}', ']', '"', '\\', '\n', ' ', 'é'][numbers.below(8)]))
    };
    match numbers.below(depth + 2) {
        0 => (0..numbers.below(4)).map(|_| (text(numbers), random_json(numbers, depth + 1))).collect(),
        1 => (0..numbers.below(4)).map(|_| random_json(numbers, depth + 1)).collect(),
        _ => json!(text(numbers)),
    }
}

#[test]
fn documents_are_found_wherever_the_writes_end() {
    for seed in 0..500 {
        let mut numbers = Numbers::new(seed);
        let format = [LineFormat::Json, LineFormat::Jsonl][seed as usize % 2];
        let documents = Vec::from_iter((0..5).map(|_| json!({"value_json": random_json(&mut numbers, 0)})));
        let spell = |one: &Value| {
            [format!("{one}\n"), format!("{one:#}"), format!("{one:#}\n\n").replace('\n', "\r\n")]
                [numbers.below(3)]
            .clone()
        };
        let input = String::from_iter(documents.iter().map(spell));
        let mut assembler = LineAssembler::new(format, usize::MAX);
        let mut found = Vec::<Value>::new();
        for write in input.as_bytes().chunks(1 + numbers.below(40)) {
            let pending = assembler.begin(write);
            let filled = pending.lines().filter(|line| !line.bytes.trim_ascii().is_empty());
            found.extend(filled.map(|line| serde_json::from_slice::<Value>(line.bytes).unwrap()));
            let done = pending.lines().last().map_or(LineEnd::NONE, |line| line.end);
            assert_eq!(pending.commit(done), Ok(write.len()));
        }
        assert_eq!(found, documents, "seed {seed}");
    }
}

#[test]
fn each_input_gives_the_same_records_however_an_editor_has_saved_it() {
    let kafkactl = "{\n\t\"Partition\": 0,\n\t\"Offset\": 7,\n\t\"Headers\": {\n\t\t\"by\": \"me\"\n\t},\n\t\"Key\": \"k\",\n\t\"Value\": null\n}\n";
    let kafbat = "{\n\t\"Value\": \"é\",\n\t\"Offset\": 7,\n\t\"Partition\": 0,\n\t\"Headers\": {},\n\t\"Timestamp\": \"2026-11-28T10:05:07.123Z\"\n}";
    let kcat = r#"{"topic":"t","partition":0,"offset":7,"tstype":"create","ts":5,"broker":1,"headers":["a","1","a",null],"key":null,"payload":"v"}"#;
    for (words, input, expected) in some_of([
        (
            "t --input json",
            "{\n  \"a\": [\n    1.50\n  ]\n}\n[1, 2][]\n7\n",
            r#"[null,"{\"a\":[1.50]}"][null,"[1, 2]"][null,"[]"][null,"7"]"#,
        ),
        ("t --input json", "[\r1\r]\r[]", r#"[null,"[1]"][null,"[]"]"#),
        ("t -K:", "a:b:C\\t\n:\n", r#"["a","b:C\\t"]["",""]"#),
        (r"t/0 -K '\t' -o key=int", "1\tb\tc\n", r#"["\u0000\u0000\u0000\u0001","b\tc"]"#),
        ("t/append.jsonl", kafkactl, r#"["k",null,["by","me"]]"#),
        ("t/append.jsonl", &kafbat.repeat(2), r#"[null,"é"][null,"é"]"#),
        ("t/append.jsonl", kcat, r#"[null,"v",["a","1"],["a",null]]"#),
        (
            "t/append.jsonl -o value=base64",
            r#"{"Partition":0,"Offset":0,"Key":"k","Value":"/w=="}"#,
            r#"["k",{"base64":"/w=="}]"#,
        ),
    ]) {
        let of_windows = format!("\u{feff}{input}\n\n").replace('\n', "\r\n");
        for saved in [input.trim_end(), &of_windows] {
            assert_eq!(stored(&format!("{words} --strict"), saved, 0, "appended").0, expected, "{saved}");
        }
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            assert_eq!(
                stored(words, Vec::from_iter(of_windows.encode_utf16().flat_map(unit)), 2, "UTF-16").0,
                ""
            );
        }
    }
    assert_eq!(
        quiet(&stored("t/0.jsonl", kafbat, 0, "").1, "topicfs cat --format %T data t"),
        "1795860307123"
    );
}

#[test]
#[ignore = "starts many programs"]
fn input_of_another_format_gets_a_warning_and_strict_refuses_it() {
    for (words, input, warning) in [
        ("t", "{\n  \"a\": 1\n}\n", "--input json"),
        ("t", "{\"a\": 1,\n \"b\": 2}\n", "--input json"),
        ("t", "k\t{\"a\": 1}\n", r"-K '\t'"),
        ("t", "sensor/1:{}\n", "-K ':'"),
        ("t", r#"{"offset":0,"payload":"v"}"#, "append.jsonl"),
        ("t --input json", "{\n\"Partition\":0,\"Offset\":0,\"Value\":\"v\"}", "append.jsonl"),
        ("t/append.tsv", "k\t{\"a\":\"x\\ny\"}\n", r"-K '\t'"),
        ("t -K:", "v\n", "no key"),
        ("t -K:", "a:b\rc:d\r", "carriage return alone"),
        ("t -o value=long", "v\n", "not as long"),
        ("t/0.jsonl", r#"{"Partition":0,"Offset":0,"Value":"v"}"#, "--print-keys"),
        ("t/0.jsonl", r#"{"Partition":0,"Offset":0,"Key":"/+/+","Value":"v"}"#, "--key-encoding=base64"),
    ] {
        assert_ne!(stored(words, input, 0, warning).0, "");
        assert_eq!(stored(&format!("{words} --strict"), input, 2, warning).0, "");
    }
    assert_eq!(stored("t --strict -K:", "k:v\nw\nk:x\n", 2, "line 2: ").0, r#"["k","v"]"#);
    let misfit = r#"echo '{"nonsense":1}' | topicfs append --strict -o value_schema=latest data sensors/0"#;
    says(&sample::data(), 2, misfit, "Nothing was appended");
}

#[test]
fn what_is_ambiguous_or_broken_is_refused_by_name() {
    for (input, cause) in [
        (r#"{"Partition":0,"Offset":0,"Value":"/w=="}"#, "`Value` may be Base64"),
        (r#"{"Partition":0,"Offset":0,"Key":"\ufffd","Value":"v"}"#, "`Key` has U+FFFD"),
        (r#"{"Partition":0,"Offset":0,"Key":"k"}"#, "missing field `Value`"),
        (r#"{"Partition":0,"Offset":0,"Value":"v","Timestamp":"11/28/2026"}"#, "`Timestamp`"),
        (r#"{"offset":0,"payload":{"a":1},"value_schema_id":7}"#, "`value_schema_id`"),
        (r#"{"offset":0,"payload":"a","value":"b"}"#, "unknown field `value`"),
        (r#"{"batch":{},"timestamp_type":"","value":"v","tombstone":true}"#, "`tombstone` contradicts"),
        (
            r#"{"batch":{},"timestamp_type":"","timestamp":1,"timestamp_iso":"2026-11-28T10:00:00Z"}"#,
            "`timestamp_iso` contradicts",
        ),
        ("{\"value\":\"a\"\n,\"key\":\"b\"}\n", "line 1: "),
    ] {
        assert_eq!(stored("t/0.jsonl", input, 2, cause).0, "");
    }
    for cause in ["line 3: ", "in line 2 of the document"] {
        assert_eq!(stored("t --input json", "{\n}\n{\n'a': 1}\n{}", 2, cause).0, r#"[null,"{}"]"#);
    }
    stored("t/0.csv -K:", "", 2, "a format of its own");
    stored("t --tombstone -K:", "", 2, "cannot be used with");
}

#[test]
fn the_file_of_a_record_can_be_appended_also_through_a_mount() {
    let home = sample::data();
    run(&home, 0, "mkdir copy; for t in t u; do topicfs append --create copy $t; done");
    let mut paths = String::new();
    for seed in 0..scaled(40) {
        let topic = ["orders", "sensors", "shipments", "app-logs"][seed as usize % 4];
        paths += &format!(" {topic}/0/by-offset/last-{}.json", 1 + Numbers::new(seed).below(500));
    }
    let fields = "jq -c '[.timestamp, .key, .value, .headers]'";
    let expected = run(
        &home,
        0,
        &format!("topicfs cat data {paths} > files; topicfs append copy t/0.jsonl < files; {fields} files"),
    )
    .0;
    assert_eq!(run(&home, 0, &format!("topicfs cat --json copy t | {fields}")).0, expected);
    let Some(mount) = Mounted::with(home.path().join("copy"), "append") else { return };
    let partition = mount.path("u/0").display().to_string();
    assert_eq!(
        quiet(
            &home,
            &format!(
                "dd if=files bs=100 status=none >> {partition}/append.jsonl; {fields} {partition}/log.jsonl"
            )
        ),
        expected
    );
}

#[test]
fn a_line_that_deletes_or_invents_a_record_gets_a_warning_and_strict_refuses_it() {
    let letter = r#"{"topic":"dlq","key":null,"value":null,"headers":[["__dlq.errors.topic","t"]]}"#;
    for (flags, input, warning, record) in [
        ("--input jsonl", r#"{"key":"ann"}"#, "no field `value`", r#"["ann",null]"#),
        ("--input jsonl", "{}", "no field `value`", "[null,null]"),
        ("--input jsonl", letter, "only headers", r#"[null,null,["__dlq.errors.topic","t"]]"#),
        ("--input tsv", "key\tvalue", "header row", r#"["key","value"]"#),
        ("--input tsv", "\u{feff}Key\t\"Value\"\r", "header row", r#"["Key","\"Value\""]"#),
        ("-K ,", "KEY,VALUE", "header row", r#"["KEY","VALUE"]"#),
    ] {
        assert_eq!(stored(&format!("t {flags}"), format!("{input}\n"), 0, warning).0, record);
        assert_eq!(stored(&format!("t --strict {flags}"), format!("{input}\n"), 2, warning).0, "");
    }
    for (flags, input, count) in [
        ("--input jsonl", r#"{"key":"ann","value":null}"#, 1),
        ("--input jsonl", r#"{"key":"ann","value_json":1}"#, 1),
        ("--input tsv", "a\tb\nkey\tvalue", 2),
        ("--tombstone --key ann", "", 1),
    ] {
        stored(&format!("t --strict {flags}"), format!("{input}\n"), 0, &format!("appended {count} "));
    }
}
