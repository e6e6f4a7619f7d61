//! The configurations that people copy keep the built-in formats.

use std::fs;
use std::path::Path;

use super::fixture::{Data, value};

fn with_one_value() -> Data {
    let data = Data::new();
    data.partition("orders-0", [value("green-tea")]);
    data
}

#[test]
fn each_shipped_configuration_exports_the_values() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let files = fs::read_dir(root.join("mount-configs")).unwrap();
    let mut texts = Vec::from_iter(files.map(|file| fs::read_to_string(file.unwrap().path()).unwrap()));
    let page = fs::read_to_string(root.join("docs/config.md")).unwrap();
    texts.extend(page.split("```yaml\n").skip(1).map(|rest| rest.split_once("```").unwrap().0.to_owned()));
    assert!(texts.len() >= 7);
    let data = with_one_value();
    data.write("data/replication-offset-checkpoint", "0\n1\norders 0 1\n");
    for text in texts {
        data.write("c.yaml", &text);
        for format in ["txt", "jsonl", "tsv", "csv"] {
            let (code, output, said) = data.run(&format!("cat --config c.yaml data orders/0/log.{format}"));
            assert!(
                code == 0 && output.contains("green-tea") && said.is_empty(),
                "{text}\n{format}: {output}{said}"
            );
        }
    }
}

#[test]
fn a_format_named_csv_without_values_gets_a_warning_until_it_is_renamed() {
    let data = with_one_value();
    for (formats, has_values) in [("csv: '%o,%S'", false), ("sizes: '%o,%S'", true), ("csv: '%o,%s'", true)] {
        data.write("c.yaml", format!("formats: {{{formats}}}"));
        assert_eq!(
            data.output("cat --config c.yaml --format csv data orders").contains("green-tea"),
            has_values
        );
        for command in ["cat --config c.yaml --format csv data orders", "topicfs config check c.yaml data"] {
            let (code, _, said) = data.run(command);
            assert_eq!(
                (code, said.matches("lack the records' values").count()),
                (0, usize::from(!has_values))
            );
        }
    }
}
