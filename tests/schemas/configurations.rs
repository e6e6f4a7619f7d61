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
fn a_format_named_csv_is_refused_until_it_is_renamed() {
    let data = with_one_value();
    data.write("c.yaml", "formats: {csv: '%o,%S'}");
    for command in ["cat --config c.yaml --format csv data orders", "topicfs config check c.yaml data"] {
        let (code, output, said) = data.run(command);
        assert_eq!((code, output.as_str()), (2, ""));
        let advice =
            "c.yaml:1:11: formats: `csv` is reserved by topicfs; give this format another name, or remove it";
        assert!(said.contains(advice), "{said}");
    }
    data.write("c.yaml", "formats: {sizes: '%o,%S'}");
    assert!(data.output("cat --config c.yaml --format csv data orders").contains("green-tea"));
}
