//! The law of `reader_schema`: where Java's Avro reads a record despite invalid defaults or competing aliases, topicfs shows the same.

use std::process::Command;

use serde_json::{Value, json};

use super::fixture::{Data, hex, json_lines, record_schema, value, version};
use super::generated::Generator;
use crate::common::kafka::{JVM_OPTIONS, fetched_jars};
use crate::common::mounted::has;
use crate::common::process::Run;

const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/schemas/java/Resolve.java");

/// The writer's schema, the reader's, and a payload in hexadecimal digits.
type Case = (Value, Value, String);

fn with_new_field(of: &Value, default: &Value) -> Case {
    let fields = json!([{"name": "id", "type": "int"}, {"name": "x", "type": of, "default": default}]);
    let reader = json!({"type": "record", "name": "R", "fields": fields});
    (record_schema("R", &[("id", json!("int"))]), reader, "02".to_owned())
}

/// Returns a type, and a default that often doesn't fit it.
fn typed_default(generator: &mut Generator, depth: usize) -> (Value, Value) {
    let name = format!("N{depth}");
    let odd = generator.pick(&[json!(null), json!(""), json!(0), json!([]), json!({}), json!(false)]);
    let text = generator.pick(&[json!("\u{0}"), json!("ab"), json!("abcé"), json!("€")]);
    let (of, default) = match generator.numbers.below(if depth < 2 { 9 } else { 4 }) {
        0 => (json!(generator.pick(&["int", "long"])), json!(generator.pick(&[1.5, -2.75, 3.0]))),
        1 => (
            json!(generator.pick(&["float", "double"])),
            json!(generator.pick(&["0.0", " -1.5", "2", "1e3"])),
        ),
        2 => (json!(generator.pick(&["bytes", "string"])), text),
        3 => (json!({"type": "fixed", "name": name, "size": 3}), text),
        kind => {
            let (inner, default) = typed_default(generator, depth + 1);
            match kind {
                4 => (
                    json!({"type": "array", "items": inner}),
                    generator.pick(&[json!([default]), json!({"k": default})]),
                ),
                5 => (json!({"type": "map", "values": inner}), json!({"string": default})),
                6 | 7 => {
                    let fields = json!([{"name": "a", "type": inner, "default": default}]);
                    let given = generator.pick(&[json!({"a": default, "extra": 1}), json!({"extra": 1})]);
                    (json!({"type": "record", "name": name, "fields": fields}), given)
                }
                _ if inner.is_array() || inner == "string" => (inner, default),
                // Java takes an array, a map or a record even if the default is valid for a later branch.
                _ if default.is_string() => return (json!([inner, "null"]), default),
                _ => return (json!([inner, "string"]), default),
            }
        }
    };
    if generator.numbers.below(5) == 0 && !of.is_array() { (of, odd) } else { (of, default) }
}

fn with_aliases(generator: &mut Generator) -> Case {
    let names = ["a", "b", "c"];
    let written = &names[..1 + generator.numbers.below(2)];
    let wanted = &names[generator.numbers.below(2)..];
    // Java follows a chain of aliases twice, so all fields have the same alias or none.
    let alias = generator.pick(&["a", "b"]);
    let field = |name: &&str| {
        let aliases = generator.pick(&[json!([]), json!([alias])]);
        json!({"name": name, "type": "int", "default": 9, "aliases": aliases})
    };
    let reader = json!({"type": "record", "name": "R", "fields": Vec::from_iter(wanted.iter().map(field))});
    let writer = record_schema("R", &Vec::from_iter(written.iter().map(|name| (*name, json!("int")))));
    (writer, reader, "0204"[..2 * written.len()].to_owned())
}

/// Checks that each payload is shown like its expected one, which is in the reader's schema.
fn check(cases: &[(Case, String)]) {
    let (data, mut versions) = (Data::new(), Vec::new());
    for (index, ((writer, reader, old), new)) in (0..).zip(cases) {
        let mut records = Vec::new();
        for (number, schema, digits) in [(1, writer, old), (2, reader, new)] {
            let id = 2 * index + number;
            versions.push(version(
                &format!("t{index:04}-value"),
                number,
                id,
                &schema.to_string(),
                &json!({}),
            ));
            records.push(value(hex(&format!("00 {id:08x} {digits}"))));
        }
        data.partition(&format!("t{index:04}-0"), records);
    }
    data.register(&versions);
    let (code, output, said) =
        data.run("cat -o reader_schema=latest,avro_json=tagged data 't0*/0@decoded/log'");
    let shown = json_lines(&output);
    assert_eq!((code, shown.len()), (0, 2 * cases.len()), "{said}");
    for (pair, ((writer, reader, _), _)) in shown.chunks(2).zip(cases) {
        assert_eq!(pair[0], pair[1], "{writer} as {reader}");
    }
    assert_eq!(said, "");
}

#[test]
#[ignore = "needs a JVM"]
fn random_defaults_and_aliases_give_what_java_reads() {
    let jars = || fetched_jars("tests/schemas/java/pom.xml", "1.12.1");
    let Some(jars) = (has("javac") && has("mvn")).then(jars).flatten() else { return };
    let case = |seed| {
        let mut generator = Generator::new(seed);
        if seed % 4 == 0 {
            return with_aliases(&mut generator);
        }
        let (of, default) = typed_default(&mut generator, 0);
        with_new_field(&of, &default)
    };
    let (data, cases) = (Data::new(), Vec::from_iter((0..800).map(case)));
    let lines =
        Vec::from_iter(cases.iter().map(|(writer, reader, digits)| format!("{writer}\t{reader}\t{digits}")));
    data.write("cases", lines.join("\n"));
    let mut java = Command::new("java");
    let printed =
        java.args(JVM_OPTIONS).arg("-cp").arg(jars.join("*")).arg(PROGRAM).arg(data.path("cases")).succeed();
    assert_eq!(printed.lines().count(), cases.len());
    let answers = cases.into_iter().zip(printed.lines().map(str::to_owned));
    let read = Vec::from_iter(answers.filter(|(_, digits)| digits != "-"));
    assert!(read.len() > 500, "{}", read.len());
    check(&read);
}

#[test]
fn loose_defaults_are_read_and_a_valid_one_keeps_its_branch() {
    let array = json!({"type": "array", "items": "int"});
    let fixed = json!({"type": "fixed", "name": "F", "size": 2});
    let cases = [
        (json!("double"), json!("0.0"), "0000000000000000"),
        (array.clone(), json!(null), "00"),
        (fixed, json!("a"), "6100"),
        (record_schema("In", &[("a", json!("int"))]), json!({"a": 1, "extra": 2}), "02"),
        (
            json!([{"type": "map", "values": "string"}, "string"]),
            json!({"string": "a"}),
            "00 02 0c737472696e67 0261 00",
        ),
        (json!([array, "null"]), json!(null), "02"),
        (json!(["int", "double"]), json!(0.5), "02 000000000000e03f"),
        (json!(["null", "string"]), json!({"string": "a"}), "02 0261"),
    ];
    check(&cases.map(|(of, default, digits)| (with_new_field(&of, &default), format!("02 {digits}"))));
}
