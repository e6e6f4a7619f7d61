//! `@decoded`, `schemas/`, and the hint on a terminal.

use serde_json::json;

use super::fixture::{Data, ORDER, ORDER_JSON, hex, order, value, version};
use crate::common::mounted::{self, Mounted};
use crate::common::process::Run;
use crate::common::script::bash;
use crate::common::shown::ShownRecord;
use crate::common::{python, sample};

#[test]
fn the_page_runs() {
    if mounted::has("jq") {
        sample::check_document("docs/schemas.md", 5, sample::data().path());
    }
}

#[test]
#[ignore = "starts many programs"]
fn decoded_shows_each_file_as_the_options_do() {
    let data = Data::with_schemas();
    let keyed = |n: i64| ShownRecord {
        key: Some(hex("00 00000002 00 0a0161")),
        timestamp: 1_800_000_000_000 + n,
        ..order(1)
    };
    data.partition("t-0", (0..250).map(keyed));
    data.partition("t-1", [keyed(7), value("text"), ShownRecord { value: None, ..keyed(9) }]);
    let Some(mount) = Mounted::with(data.path("data"), "value=hex") else { return };
    let key = "by-key/%00%00%00%00%02%00%0A%01a";
    let of_both = ["log", "tail", "tail-3", "head-2", "by-time/2027-01-15", key];
    let of_partition = ["by-offset/5", "by-offset/5..120", "by-segment/00000000000000000000"];
    let paths = of_both
        .iter()
        .flat_map(|name| [("0", name), ("all", name)])
        .chain(of_partition.iter().map(|name| ("0", name)));
    for (view, name) in paths {
        for (extension, suffix) in [
            ("txt", "@decoded"),
            ("jsonl", "@decoded@committed"),
            ("tsv", "@committed@decoded"),
            ("csv", "@decoded"),
        ] {
            let expected =
                data.output(&format!("cat -o key=decoded,value=decoded data t/{view}/{name}.{extension}"));
            assert!(expected.contains("-1.50"), "{view}/{name}.{extension}: {expected}");
            let path = mount.path(&format!("t/{view}{suffix}/{name}.{extension}"));
            assert_eq!(String::from_utf8(mounted::read(&path)).unwrap(), expected, "{}", path.display());
        }
    }
    assert_eq!(mounted::read(&mount.path("t/0@decoded/by-offset/5")), order(1).value.unwrap());
    assert_eq!(mounted::read(&mount.path("t/0/head-1")), b"00000000010261020604ff6a\n");
    assert_eq!(mounted::names(&mount.path("t")), ["0", "1", "README.txt", "info", "info.json"]);
    let followed =
        data.output(&format!("head -n 1 {}", mount.path("t/0@decoded/by-offset/3../follow").display()));
    assert_eq!(followed, format!("{ORDER_JSON}\n"));
}

/// Long logs are rendered on all cores, and a partition is searched for schemas only from its first framed record on.
#[test]
#[ignore = "a long load"]
fn a_long_log_decodes_from_the_first_record_that_names_a_schema() {
    let data = Data::new();
    data.register(&[1, 2, 3].map(|id| version("t-value", id, id, r#""string""#, &json!({}))));
    let text = |n: u32| format!("{n:0500}");
    let framed = |n: u32| value([hex(&format!("00 {:08x} e807", n / 5000 + 1)), text(n).into()].concat());
    data.partition("t-0", (0..14_000).map(|n| if n < 1050 { value(text(n)) } else { framed(n) }));
    let expected: String =
        (0..14_000).map(|n| if n < 1050 { text(n) + "\n" } else { format!("\"{}\"\n", text(n)) }).collect();
    for file in
        ["0@decoded/log", "0@decoded/by-offset/0...txt", "all@decoded/log", "0@decoded/by-time/2027.txt"]
    {
        assert!(data.output(&format!("cat -o cache_dir=/dev/null data t/{file}")) == expected, "{file}");
    }
    assert_eq!(data.output("cat data t/0/head-1100.jsonl | grep -c value_json"), "50\n");
    assert_eq!(data.output("cat data t/0/log t/0/log.jsonl | grep -ac value_json"), "12950\n");
}

#[test]
fn decoded_puts_json_on_one_line() {
    let data = Data::new();
    data.register(&[version("t-value", 1, 3, "{}", &json!({"schemaType": "JSON"}))]);
    let values: [&[u8]; 5] = [
        b"{\r\n  \"a\": [1,\n 2.50]\r\n}\n",
        b"{ \"b\": 1 }",
        b"two\nlines",
        b"\0\0\0\0\x03{\n\"c\": 1}",
        b"\0\0\0\0\x03{",
    ];
    data.partition("t-0", values.map(value));
    assert_eq!(
        data.output("cat data t/0@decoded/log"),
        "{\"a\":[1,2.50]}\n{ \"b\": 1 }\ntwo\nlines\n{\"c\":1}\n\0\0\0\0\x03{\n"
    );
    assert_eq!(data.output("cat -o value=decoded data t/0/head-1").as_bytes(), [values[0], b"\n"].concat());
}

#[test]
fn a_copy_of_the_schemas_decodes_the_topic() {
    let (data, protobuf) = (Data::new(), json!({"schemaType": "PROTOBUF"}));
    let reference = |name, subject| json!({"references": [{"name": name, "subject": subject, "version": 1}]});
    let mut importing = reference("lib/part.proto", "part");
    importing["schemaType"] = "PROTOBUF".into();
    data.register(&[
        version("order", 1, 1, ORDER, &json!({})),
        version("t-value", 1, 2, r#"["null","shop.Order"]"#, &reference("shop.Order", "order")),
        version("part", 1, 3, "syntax = \"proto3\"; message Part { bool on = 1; }", &protobuf),
        version(
            "any",
            1,
            4,
            "syntax = \"proto3\"; import \"lib/part.proto\"; message M { Part part = 1; }",
            &importing,
        ),
        version("t-value", 2, 5, r#""int""#, &json!({})),
    ]);
    data.values(&["00 00000002 02 0261 0206 04ff6a", "00 00000009 00"]);
    data.partition("t-1", [value("text"), value(hex("00 00000004 00 0a020801"))]);
    let names = "2+shop.Order.avsc\n2.avsc\n4+lib%2Fpart.proto\n4.proto\n";
    assert_eq!(data.output("ls data t/schemas"), names);
    assert_eq!(data.output("cat data t/schemas/2+shop.Order.avsc"), format!("{ORDER}\n"));
    ["5.avsc", "2.proto", "9", "README.txt"]
        .iter()
        .for_each(|name| drop(data.failure(&format!("cat data t/schemas/{name}"))));
    let Some(mount) = Mounted::new(data.path("data")) else { return };
    data.output(&format!("cp -r {} copy", mount.path("t/schemas").display()));
    let decoded =
        data.output("cat -o schemas=copy,schemas_topic= data t/0@decoded/head-1 t/1@decoded/tail-1");
    assert_eq!(decoded, format!("{ORDER_JSON}\n{{\"part\":{{\"on\":true}}}}\n"));
}

#[test]
fn a_terminal_is_told_once_which_name_decodes() {
    let data = sample::data();
    let hints = |words: &str| {
        let (code, shown, _) = bash(data.path(), &format!("script -qec 'topicfs cat {words}' /dev/null"));
        assert_eq!(code, 0, "{shown}");
        shown.lines().filter_map(|line| Some(line.split_once("topicfs: ")?.1.to_owned())).collect::<Vec<_>>()
    };
    assert_eq!(
        hints("data sensors/0/tail-2 sensors/1/tail-2"),
        ["the values are Avro; sensors/0@decoded/tail-2 shows them as JSON"]
    );
    let of_table = hints("data shipments/all@committed/head-1.tsv");
    assert!(of_table[0].contains("zero byte"), "{of_table:?}");
    assert_eq!(
        of_table[1..],
        ["the values are Protobuf; shipments/all@committed@decoded/head-1.tsv shows them as JSON"]
    );
    assert_eq!(
        hints("data sensors/0/by-offset/3"),
        ["the values are Avro; sensors/0@decoded/by-offset/3.txt shows them as JSON"]
    );
    assert!(
        hints("-o schemas_topic= data sensors/0/tail-1")[0]
            .contains("They need the schema 7: no schema registry is set")
    );
    assert_eq!(
        hints("data orders/0/tail-1 sensors/0@decoded/tail-1 sensors/0/tail-1.jsonl sensors/0/info"),
        [""; 0]
    );
    assert_eq!(bash(data.path(), "topicfs cat data sensors/0/tail-1").2, "");
}

#[test]
#[ignore = "needs Python packages"]
fn duckdb_reads_a_decoded_topic() {
    let data = sample::data();
    let Some((python, mount)) = python::with_packages().zip(Mounted::new(data.path().join("data"))) else {
        return;
    };
    let query =
        "select count(*), count(battery), max(\"at\")::varchar from read_ndjson('sensors/all@decoded/log')";
    let program = format!("import duckdb; print(duckdb.sql('''{query}''').fetchall()[0])");
    let row = std::process::Command::new(python.join("python3"))
        .args(["-c", &program])
        .current_dir(mount.point())
        .succeed();
    assert!(row.starts_with("(6048, 1008, '2026-11-28") && row.contains("23:50:07.636"), "{row}");
}
