//! The law of writing back: keys and values that are exported and appended with the same options keep their bytes, or there is a warning.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::fixture::{Data, value};
use super::generated::{Generator, Schema};
use crate::common::mounted::{self, Mounted};
use crate::common::shown::ShownRecord;
use crate::common::size::{scaled, scaled_minimum};

/// The values of the options `key` and `value`. Those with a space also have a schema: by prefix, as an option, or for bare payloads.
const TYPES: [&str; 16] = [
    "text",
    "hex",
    "base64",
    "json",
    "int",
    "long",
    "double",
    "uuid",
    "uuid-binary",
    "protobuf-raw",
    "decoded",
    "text prefix",
    "text latest",
    "decoded prefix",
    "decoded latest",
    "decoded bare",
];

/// The keys or the values of one case.
struct Column {
    of: &'static str,
    schema: Schema,
    id: u32,
}

impl Column {
    fn options(&self, part: &str, data: &Data) -> String {
        let (encoding, framing) = self.of.split_once(' ').unwrap_or((self.of, ""));
        let rule = match (framing, &self.schema) {
            ("latest", _) => "latest".to_owned(),
            ("bare", Schema::Avro(json)) => write_file(data, &format!("{part}.avsc"), &json.to_string()),
            ("bare", Schema::Protobuf(text, _)) => write_file(data, &format!("{part}.proto"), text),
            _ => String::new(),
        };
        format!("{part}={encoding},{part}_schema={rule}")
    }

    fn bytes(&self, generator: &mut Generator) -> Vec<u8> {
        let uuid = format!("1B4E28BA-2fa1-11d2-883f-{:012x}", generator.integer() as u32);
        match self.of {
            "int" => (generator.integer() as i32).to_be_bytes().into(),
            "long" => generator.integer().to_be_bytes().into(),
            "double" => generator.double().to_be_bytes().into(),
            "uuid" if generator.numbers.below(2) == 0 => uuid.into(),
            "uuid" | "uuid-binary" => generator.numbers.bytes(16),
            "json" => format!("{{\"id\":{}{}}}", generator.pick(&["", " "]), generator.integer()).into(),
            "protobuf-raw" => vec![8, generator.pick(&[1, 100])],
            "decoded bare" => generator.framed(&self.schema, 1)
                [if matches!(self.schema, Schema::Avro(_)) { 5 } else { 6 }..]
                .into(),
            _ if self.of.contains(' ') => generator.framed(&self.schema, self.id),
            _ => any_bytes(generator),
        }
    }

    /// Whether an export in this format has all that its bytes need.
    fn is_exact_in(&self, format: &str) -> bool {
        match self.of {
            _ if format == "jsonl" => self.of != "json",
            "uuid" | "protobuf-raw" | "decoded" => false,
            // A serializer of Protobuf may spell a message in many ways.
            _ => !self.of.starts_with("decoded") || matches!(self.schema, Schema::Avro(_)),
        }
    }
}

fn write_file(data: &Data, name: &str, text: &str) -> String {
    data.write(&format!("s/{name}"), text);
    name.to_owned()
}

fn any_bytes(generator: &mut Generator) -> Vec<u8> {
    let odd: [&[u8]; 12] = [
        b"",
        b"42",
        b"\\N",
        b"=1",
        b"'=1",
        b"-1",
        b"\r",
        b"a\n\"b\"",
        b"NaN",
        b"cafe",
        b"{ }",
        b"\xef\xbb\xbfa",
    ];
    let len = generator.numbers.below(20);
    [generator.pick(&odd).to_vec(), generator.numbers.bytes(len), generator.text().into()]
        [generator.numbers.below(3)]
    .clone()
}

/// Returns the exit code and the messages.
fn by_command(data: &Data, options: &str, format: &str) -> (i32, String) {
    let script = format!(
        "cat -o {options} data t/0/log.{format} | topicfs append -o cache_dir=$PWD/cache,{options} data t/1.{format}"
    );
    let (code, _, said) = data.run(&script);
    (code, said.lines().filter(|line| !line.starts_with("appended ")).collect())
}

fn by_mount(data: &Data, options: &str, format: &str) -> Option<(i32, String)> {
    let mount = Mounted::with(data.path("data"), &format!("append,{options}"))?;
    let written = std::fs::write(
        mount.path(&format!("t/1/append.{format}")),
        mounted::read(&mount.path(&format!("t/0/log.{format}"))),
    );
    let problems = String::from_utf8_lossy(&mounted::read(&mount.path(".topicfs/problems"))).into_owned();
    Some((if written.is_ok() { 0 } else { 2 }, problems))
}

#[test]
fn an_export_comes_back_with_its_bytes_or_with_a_warning() {
    let (mut exact, mut warned) = (0, 0);
    for seed in 0..scaled(480) {
        let (data, mut generator) = (Data::new(), Generator::new(seed));
        let format = ["jsonl", "tsv", "csv"][seed as usize % 3];
        let types = [TYPES[seed as usize % TYPES.len()], generator.pick(&TYPES)];
        let columns = [1, 2].map(|id| Column {
            of: types[(id + seed as usize / 48) % 2],
            schema: generator.schema(),
            id: id as u32,
        });
        let has_misfits = generator.numbers.below(4) == 0;
        let mut part = |column: &Column| match generator.numbers.below(8) {
            0 => None,
            1 if has_misfits => Some(any_bytes(&mut generator)),
            _ => Some(column.bytes(&mut generator)),
        };
        let records: Vec<_> = (0..12)
            .map(|_| ShownRecord { key: part(&columns[0]), value: part(&columns[1]), ..value("") })
            .collect();
        data.partition("t-0", records);
        data.partition("t-1", []);
        data.register(&[
            columns[0].schema.version("t-key", 1, 1),
            columns[1].schema.version("t-value", 1, 2),
        ]);
        data.write("s/README", "");
        let style =
            generator.pick(&["avro_json=plain", "avro_json=tagged", "readable", "csv_formulas_as_text"]);
        let [of_keys, of_values] =
            [("key", &columns[0]), ("value", &columns[1])].map(|(part, column)| column.options(part, &data));
        let options = format!("schemas={},{of_keys},{of_values},{style}", data.path("s").display());
        let mounted = (generator.numbers.below(4) == 0).then(|| by_mount(&data, &options, format)).flatten();
        let (code, said) = mounted.unwrap_or_else(|| by_command(&data, &options, format));

        let case = format!("seed {seed}, {format}, {options}: {code} {said}");
        let (before, after) = (data.stored("t-0"), data.stored("t-1"));
        if code != 0 {
            assert!(format == "csv" && said.contains("doesn't contain the original bytes"), "{case}");
            continue;
        }
        assert_eq!(before.len(), after.len(), "{case}");
        for (index, part) in ["key", "value"].into_iter().enumerate() {
            let is_same = before.iter().zip(&after).all(|(before, after)| before[index] == after[index]);
            let must_be_same = columns[index].is_exact_in(format) && (format == "jsonl" || !has_misfits);
            let has_warning = [
                format!("{part}s may get other bytes"),
                format!("a {part} is shown as stored"),
                format!("with {part}="),
            ];
            assert!(
                is_same || !must_be_same && has_warning.iter().any(|text| said.contains(text)),
                "{part}s of {case}"
            );
            exact += usize::from(is_same);
            warned += usize::from(!is_same);
        }
    }
    assert!(exact > scaled_minimum(600) && warned > scaled_minimum(40), "{exact} {warned}");
}

#[test]
fn an_edit_keeps_each_branch_of_a_union_or_is_refused() {
    let (mut kept, mut refused) = (0, 0);
    for seed in 0..scaled(200) {
        let (data, mut generator) = (Data::new(), Generator::new(seed));
        generator.has_similar_branches = true;
        let schema = Schema::Avro(generator.avro_record(0));
        data.register(&[schema.version("t-value", 1, 1)]);
        data.partition("t-0", (0..6).map(|_| value(generator.framed(&schema, 1))).collect::<Vec<_>>());
        for (topic, form, dropped) in [("a", "plain", ""), ("b", "tagged", ""), ("c", "plain", "offset")] {
            data.partition(&format!("{topic}-0"), []);
            let without_bytes = |line: &str| {
                let mut members: BTreeMap<String, Box<RawValue>> = serde_json::from_str(line).unwrap();
                members.retain(|name, _| name != "value" && name != dropped);
                // `jq` writes whole numbers without a fraction.
                serde_json::to_string(&members).unwrap().replace(".0,", ",").replace(".0}", "}") + "\n"
            };
            let lines: String = data
                .output(&format!("cat -o avro_json={form} data t/0/log.jsonl"))
                .lines()
                .map(without_bytes)
                .collect();
            let (code, said) = data.append(&format!("-o avro_json={form} data {topic}/0.jsonl"), lines);
            let stored = data.stored(&format!("{topic}-0"));
            if dropped == "offset" {
                assert!(
                    stored == data.stored("t-0") || said.contains("to name a branch"),
                    "seed {seed}: {said}"
                );
                continue;
            }
            assert!(data.stored("t-0").starts_with(&stored), "seed {seed}, {form}");
            assert!(
                code == 0 && stored.len() == 6 || form == "plain" && said.contains("to name a branch"),
                "seed {seed}, {form}: {said}"
            );
            kept += usize::from(code == 0 && form == "plain");
            refused += usize::from(code != 0);
        }
    }
    assert!(kept > scaled_minimum(80) && refused > scaled_minimum(20), "{kept} {refused}");
}
