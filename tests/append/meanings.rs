//! Input is stored as its writer meant it, or the writer is told. `kafka-protocol` decodes what is stored.

use std::fs;
use std::io::Write;

use kafka_protocol::records::Record;
use tempfile::TempDir;

use super::mount::AppendMount;
use crate::common::batches::plain_batch;
use crate::common::model::Numbers;
use crate::common::mounted::{Mounted, wait_until};
use crate::common::script::made_by;
use crate::common::shown::ShownRecord;
use crate::common::{codecs, sample};
use crate::questions::{run, says};

const JSONL: &str = "topicfs append --input jsonl data t";

/// Returns a directory with the empty topic `t` in `data`, and with the file `input`.
fn with_input(input: impl AsRef<[u8]>) -> TempDir {
    let home = made_by("mkdir data; topicfs append --create data t");
    fs::write(home.path().join("input"), input).unwrap();
    home
}

fn stored(home: &TempDir) -> Vec<Record> {
    let log = fs::read(home.path().join("data/t-0/00000000000000000000.log")).unwrap_or_default();
    codecs::decode_all(&log).unwrap()
}

fn text(bytes: Option<&[u8]>) -> String {
    bytes.map_or_else(|| "-".to_owned(), |bytes| String::from_utf8_lossy(bytes).into_owned())
}

/// Shows each record as `KEY=VALUE`, followed by its headers. `-` is null.
fn shown(home: &TempDir) -> Vec<String> {
    let show = |record: &Record| {
        let headers =
            record.headers.iter().map(|(name, value)| format!(" {name}:{}", text(value.as_deref())));
        format!(
            "{}={}{}",
            text(record.key.as_deref()),
            text(record.value.as_deref()),
            String::from_iter(headers)
        )
    };
    stored(home).iter().map(show).collect()
}

/// An object or array that a JSON library would write in another way.
fn random_json(numbers: &mut Numbers, depth: usize) -> String {
    const SCALARS: [&str; 7] =
        ["1.50", "1e400", "123456789012345678901234567890", "-0", "null", r#""\u00e9\/""#, r#""}:""#];
    const NAMES: [&str; 5] = ["z", "hex", "long", "a", "value"];
    let item = |numbers: &mut Numbers| match numbers.below(2 + depth) {
        0 => random_json(numbers, depth + 1),
        _ => SCALARS[numbers.below(SCALARS.len())].to_owned(),
    };
    let count = numbers.below(3);
    if numbers.below(3) == 0 {
        return format!("[{}]", Vec::from_iter((0..count).map(|_| item(numbers))).join(" ,"));
    }
    let fields = (0..count).map(|_| format!("\"{}\": {},", NAMES[numbers.below(NAMES.len())], item(numbers)));
    format!("{{{}\"id\":7}}", String::from_iter(fields))
}

#[test]
fn all_spellings_of_a_record_store_the_same_bytes() {
    let (mut input, mut expected, mut times) = (String::new(), Vec::new(), Vec::new());
    for seed in 0..500 {
        let mut numbers = Numbers::new(seed);
        let (key, value) = (random_json(&mut numbers, 0), random_json(&mut numbers, 0));
        let pairs = &[("z", "\"1\""), ("key", "null"), ("a", r#"{"hex":"41"}"#)][..numbers.below(4)];
        let join = |form: fn(&(&str, &str)) -> String| Vec::from_iter(pairs.iter().map(form)).join(",");
        let headers = match numbers.below(3) {
            0 => format!("[{}]", join(|(name, value)| format!("[\"{name}\",{value}]"))),
            1 => format!("{{{}}}", join(|(name, value)| format!("\"{name}\":{value}"))),
            _ => format!("[{}]", join(|(name, value)| format!("{{\"value\":{value},\"key\":\"{name}\"}}"))),
        };
        let (hour, ms) = (numbers.below(20), numbers.below(1000));
        // 2100-01-01T00:00:00Z
        let time = 4_102_444_800_000 + i64::try_from(hour * 3_600_000 + ms).unwrap();
        let spellings = [
            time.to_string(),
            format!("\"{time}\""),
            format!("\"2100-01-01T{hour:02}:00:00.{ms:03}Z\""),
            format!("\"2100-01-01 {:02}:30:00.{ms:03}999+02:30\"", hour + 2),
        ];
        let timestamp = &spellings[numbers.below(4)];
        input +=
            &format!("{{\"key\":{key},\"value\":{value},\"headers\":{headers},\"timestamp\":{timestamp}}}\n");
        expected.push(format!("{key}={value}{}", [" z:1", " key:-", " a:A"][..pairs.len()].concat()));
        times.push(time);
    }
    let home = with_input(input);
    run(&home, 0, &format!("{JSONL} --strict input"));
    assert_eq!(shown(&home), expected);
    assert_eq!(Vec::from_iter(stored(&home).iter().map(|record| record.timestamp)), times);
}

#[test]
fn a_header_that_repeats_in_an_object_is_kept() {
    let home = with_input(r#"{"headers":{"a":"1","a":"2"},"value":{}}"#);
    let output = run(&home, 0, &format!("{JSONL} input; topicfs cat --json data t")).0;
    assert!(output.contains(r#""value":"{}","headers":[["a","1"],["a","2"]]"#), "{output}");
}

#[test]
fn an_object_is_encoded_with_the_schema_of_its_topic() {
    let home = sample::data();
    let line = |field| format!(r#"echo '{{"{field}":{{"order":"order-2","status":"SHIPPED"}}}}'"#);
    let append = "topicfs append -o value_schema=latest data shipments/0.jsonl; topicfs cat -o value=hex data shipments/0/tail-1";
    let [plain, json] =
        ["value", "value_json"].map(|field| run(&home, 0, &format!("{} | {append}", line(field))).0);
    assert!(plain == json && plain.starts_with("0000000008"), "{plain} {json}");
}

#[test]
fn an_ambiguous_field_is_refused_and_the_advice_works() {
    for (line, advice, corrected, record) in [
        (r#"{"key":42}"#, "`key_json`", r#"{"key_json":42,"value":null}"#, "42=-"),
        (r#"{"value":{"hex":1}}"#, "`value_json`", r#"{"value_json":{"hex":1}}"#, r#"-={"hex":1}"#),
        (r#"{"value":[],"value_json":1}"#, "remove one", r#"{"value":[]}"#, "-=[]"),
        (
            r#"{"headers":{"n":3}}"#,
            r#"{"int":3}"#,
            r#"{"headers":{"n":{"int":3},"m":"3"},"value":null}"#,
            "-=- n:\0\0\0\x03 m:3",
        ),
        (
            r#"{"headers":{"key":"a","value":"b"}}"#,
            "[[name, value]",
            r#"{"headers":[["a","b"]],"value":null}"#,
            "-=- a:b",
        ),
        (
            r#"{"headers":[{"name":"a","value":"b"}]}"#,
            r#"{"key":name"#,
            r#"{"headers":[{"key":"a","value":"b"}],"value":null}"#,
            "-=- a:b",
        ),
        (r#"{"headers":[{"key":"a"}]}"#, "header 1", r#"{"headers":null,"value":null}"#, "-=-"),
        (
            r#"{"timestamp":"2100-01-01T10:00:00"}"#,
            "UTC offset",
            r#"{"timestamp":"2100-01-01T10:00:00Z","value":null}"#,
            "-=-",
        ),
        (r#"{"timestamp":"21000101"}"#, "milliseconds", r#"{"timestamp":4102444800000,"value":null}"#, "-=-"),
    ] {
        let home = with_input(line);
        says(&home, 2, &format!("{JSONL} input"), advice);
        run(&home, 0, &format!("echo '{corrected}' | {JSONL} --strict"));
        assert_eq!(shown(&home), [record], "{line}");
    }
}

#[test]
fn doubtful_input_keeps_its_bytes_and_gets_one_warning() {
    const UNDATED: &str = "--timestamp now";
    for (flags, input, warning, record) in [
        ("--input jsonl", r#"{"value":"a","timestamp":-1}"#, UNDATED, "-=a"),
        ("--input jsonl", r#"{"value":"a","timestamp":null}"#, UNDATED, "-=a"),
        ("--input jsonl", r#"{"offset":0,"payload":"a","ts":-1}"#, UNDATED, "-=a"),
        ("--input tsv", "7\t\\N\tk\ta", UNDATED, "k=a"),
        ("--input csv", "partition,offset,timestamp,key,value\n0,7,,k,a", UNDATED, "k=a"),
        (
            "--input jsonl",
            "{\n  \"value\": \"\\u0001\\ufffd\",\n  \"offset\": 7\n}",
            "U+FFFD",
            "-=\x01\u{fffd}",
        ),
        ("--input jsonl", "{\"key\":\"\u{fffd}\",\"value\":null}", "U+FFFD", "\u{fffd}=-"),
        (
            "--input jsonl",
            r#"{"headers":[{"key":"h","value":"\ufffd"}],"value":null}"#,
            "U+FFFD",
            "-=- h:\u{fffd}",
        ),
        ("-K :", r#"{"id":1}:{"name":"tea"}"#, r"-K '\t'", r#"{"id"=1}:{"name":"tea"}"#),
        ("-K ,", "[1,2],v", r"-K '\t'", "[1=2],v"),
        (
            "--input jsonl",
            r#"{"Partition":0,"Offset":0,"Value":"v","Timestamp":"2100-01-01T00:00:00Z"}"#,
            "--print-keys",
            "-=v",
        ),
        (
            "--input jsonl",
            r#"{"Partition":0,"Offset":0,"Key":"k","Value":"3q2p7w8A"}"#,
            "Base64 of",
            "k=3q2p7w8A",
        ),
    ] {
        let home = with_input(input);
        says(&home, 2, &format!("topicfs append --strict {flags} data t input"), warning);
        let said = run(&home, 0, &format!("topicfs append {flags} data t input input")).1;
        assert!(said.matches("topicfs: ").count() == 1 && said.contains(warning), "{said}");
        assert_eq!(shown(&home), [record, record]);
        assert!(stored(&home).iter().all(|record| record.timestamp > 0));
    }
    let home = with_input("{\"value\":{\"a\":1}}\n{\"value\":{\"hex\":\"41\"}}\n");
    says(&home, 0, &format!("{JSONL} input"), "put JSON into `value_json`");
    assert_eq!(shown(&home), [r#"-={"a":1}"#, "-=A"]);
}

#[test]
fn the_advice_of_a_warning_works_and_clear_input_gets_none() {
    let kafkactl = |fields: &str| format!(r#"{{"Partition":0,"Offset":0,{fields}}}"#);
    let strict = "topicfs append --strict data t";
    for (input, command, records) in [
        (
            r#"{"timestamp":-1,"value":null}"#.to_owned(),
            format!("{JSONL} --strict --timestamp now input"),
            &["-=-"][..],
        ),
        ("{\"id\":1}\t{}".to_owned(), format!(r"{strict} -K '\t' input"), &[r#"{"id":1}={}"#]),
        (
            "[1]:a\n{id}:b\n\"k\":c".to_owned(),
            format!("{strict} -K : input"),
            &["[1]=a", "{id}=b", "\"k\"=c"],
        ),
        (
            "{\"value\":\"\u{fffd}\",\"headers\":[]}".to_owned(),
            format!("{JSONL} --strict input"),
            &["-=\u{fffd}"],
        ),
        (kafkactl(r#""Value":"v""#), format!("jq -c '{{Key: null}} + .' input | {JSONL} --strict"), &["-=v"]),
        (
            kafkactl(r#""Key":"user-1","Value":"new","Headers":{"h":"yes"}"#)
                + "\n"
                + &kafkactl(r#""Value":"shipped""#),
            format!("{JSONL} --strict input"),
            &["user-1=new h:yes", "-=shipped"],
        ),
    ] {
        let home = with_input(input);
        run(&home, 0, &command);
        assert_eq!(shown(&home), records);
    }
}

#[test]
fn an_export_without_keys_gets_its_warning_after_a_file_that_has_keys() {
    let home = with_input(r#"{"Partition":0,"Offset":0,"Key":"k","Value":"v"}"#);
    says(&home, 0, &format!("jq -c 'del(.Key)' input | {JSONL} input -"), "--print-keys");
    assert_eq!(shown(&home), ["k=v", "-=v"]);
}

#[test]
fn what_kafbat_ui_saves_is_refused_with_advice_that_works() {
    let home = with_input("{\n\t\"Offset\": 7,\n\t\"Key\": \"k\",\n\t\"Partition\": 0\n}");
    says(&home, 2, &format!("{JSONL} input"), "`jq -c '{Value: null} + .'`");
    run(&home, 0, &format!("jq -c '{{Value: null}} + .' input | {JSONL} --strict"));
    let table = "printf 'Value,Offset,Key,Partition,Headers\\nv,7,k,0,{}\\n'";
    says(&home, 2, &format!("{table} | topicfs append --input csv data t"), "remove that column");
    run(&home, 0, &format!("{table} | cut -d, -f-4 | topicfs append --strict --input csv data t"));
    assert_eq!(shown(&home), ["k=-", "k=v"]);
}

#[test]
fn a_copy_keeps_a_missing_timestamp() {
    let home = made_by("mkdir data old old/t-0");
    let record = ShownRecord::new(0, -1, "a");
    let batch = plain_batch([record]);
    fs::write(home.path().join("old/t-0/00000000000000000000.log"), batch).unwrap();
    run(&home, 0, "topicfs copy --create old t data");
    assert_eq!(Vec::from_iter(stored(&home).iter().map(|record| record.timestamp)), [-1]);
}

#[test]
fn files_are_read_in_order_and_each_on_its_own() {
    let home = with_input("key,value\na,1");
    run(
        &home,
        0,
        "printf 'value;key\\n2;b\\n' > other; echo 'key,value\nc,3' | topicfs append --input csv data t input - other",
    );
    assert_eq!(shown(&home), ["a=1", "c=3", "b=2"]);
    let said = run(
        &home,
        2,
        "printf 'key,value\\nd,4\\ne\\n' > bad; topicfs append data t/append.csv input bad input",
    )
    .1;
    assert!(said.contains("bad: line 3: ") && said.contains("The 2 records before it"), "{said}");
    assert_eq!(stored(&home).len(), 5);
    for (format, records) in
        [("text", &["-=a\0b", "-=c"][..]), ("nul", &["-=a", "-=b\nc"]), ("blob", &["-=a\0b\nc"])]
    {
        let home = with_input("a\0b\nc");
        run(&home, 0, &format!("topicfs append --input {format} data t input input"));
        assert_eq!(shown(&home), records.repeat(2));
    }
}

#[test]
fn a_file_that_cannot_be_read_fails_before_anything_is_created() {
    let home = made_by("mkdir data; echo k,v > t.csv");
    for file in ["missing", "data"] {
        says(
            &home,
            2,
            &format!("topicfs append --create --input text data t t.csv {file}"),
            &format!("input file {file}: "),
        );
    }
    says(&home, 2, "topicfs append --create --strict data t t.csv", "--input csv");
    says(&home, 2, "topicfs append --create --tombstone -k k data t t.csv", "cannot be used with");
    says(&home, 2, "topicfs append --create --input tsv data t/0.csv t.csv", "a format of its own");
    assert_eq!(fs::read_dir(home.path().join("data")).unwrap().count(), 0);
    run(&home, 0, "topicfs append --create --strict --input text data t t.csv");
    assert_eq!(shown(&home), ["-=k,v"]);
}

#[test]
fn a_compressed_file_gets_a_warning_unless_it_is_a_blob() {
    let home = with_input("a\nb\n");
    says(&home, 2, "gzip input; topicfs append --strict data t input.gz", "as with zcat");
    run(&home, 0, "zcat input.gz | topicfs append --strict data t");
    assert_eq!(shown(&home), ["-=a", "-=b"]);
    run(&home, 0, "topicfs append --strict --input blob data t input.gz");
    says(&home, 0, "topicfs append data t input.gz", "seems to be compressed");
}

#[test]
fn a_named_source_can_be_strict() {
    let home = with_input("k:v\nno key\n");
    fs::create_dir(home.path().join("topicfs")).unwrap();
    fs::write(home.path().join("topicfs/config.yaml"), "sources: {prod: {source: ../data, strict: true}}")
        .unwrap();
    let append = "XDG_CONFIG_HOME=$PWD topicfs append -K : @prod t input";
    says(&home, 2, append, "input: line 2: \"no key\": strict mode refuses");
    says(&home, 0, &format!("{append} -o strict=false"), "no key");
    assert_eq!(shown(&home), ["k=v", "k=v", "-=no key"]);
}

/// A program writes the rest again after a short write.
#[test]
fn a_strict_mount_refuses_a_line_however_often_it_is_written() {
    let Some(own) = AppendMount::new("strict") else { return };
    for (extension, line) in
        [("", "k:{}\n"), (".jsonl", "{\"timestamp\":-1}\n"), (".tsv", "0\t1700000000\tk\tv\n")]
    {
        let mut file = own.append(extension);
        for _ in 0..3 {
            assert_eq!(file.write(line.as_bytes()).unwrap_err().raw_os_error(), Some(libc::EINVAL), "{line}");
        }
    }
    let written = own.append(".jsonl").write_all(b"{\"value\":\"good\"}\n{\"timestamp\":-1}\n");
    assert_eq!((written.unwrap_err().raw_os_error(), &*own.log()), (Some(libc::EINVAL), "good\n"));
}

/// Closing the file checks the line before it is appended.
#[test]
fn a_strict_mount_refuses_a_last_line_without_a_newline() {
    let home = sample::data();
    let Some(mount) = Mounted::with(home.path().join("data"), "append,strict") else { return };
    let end = || fs::read(mount.path("shipments/0/offsets/latest")).unwrap();
    let before = end();
    fs::write(mount.path("shipments/0/append.jsonl"), r#"{"value":"no schema"}"#).unwrap();
    let problems = || fs::read_to_string(mount.path(".topicfs/problems")).unwrap();
    wait_until("the line is refused", || problems().contains("strict mode refuses"));
    assert_eq!(end(), before);
}
