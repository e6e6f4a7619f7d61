//! `value_schema`, `key_schema` and `reader_schema` as the path of a file.

use serde_json::json;

use super::fixture::{Data, hex, keyed, record_schema};
use crate::common::mounted::{can_mount, has};

const TEA: &str = "06746561";

/// Writes a schema whose only field is a string with this name.
fn write_schema(data: &Data, path: &str, field: &str) {
    let mut schema = record_schema("Drink", &[(field, json!("string"))]);
    schema["fields"][0]["aliases"] = json!(["name"]);
    data.write(path, schema.to_string());
}

fn drinks() -> Data {
    let data = Data::new();
    data.partition("t-0", [keyed(TEA, TEA)]);
    write_schema(&data, "s/drink.avsc", "name");
    data
}

fn shown(field: &str) -> String {
    format!("{{\"{field}\":\"tea\"}}\n")
}

#[test]
fn each_option_takes_a_path() {
    let data = drinks();
    write_schema(&data, "new.avsc", "label");
    for path in
        ["./s/drink.avsc", "s/drink.avsc", "$PWD/s/drink.avsc", "s/../s/drink.avsc", "'~/s/drink.avsc'"]
    {
        let cat = |options: &str| data.output(&format!("HOME=$PWD cat --decoded {options} data t"));
        assert_eq!(cat(&format!("-o value_schema={path}")), shown("name"));
        assert_eq!(cat(&format!("-o schemas=s,t:value_schema={path}")), shown("name"));
        assert_eq!(cat(&format!("-o value_schema={path},reader_schema=new.avsc")), shown("label"));
        assert_eq!(cat(&format!(r#"-o key_schema={path} --count --key '{{"name":"tea"}}'"#)), "1\n");
    }
    for path in ["s/none.avsc", "/none.avsc"] {
        assert!(
            data.failure(&format!("cat -o value_schema={path} data t")).contains("no file has this path")
        );
    }
}

#[test]
fn a_file_finds_the_types_and_imports_beside_it() {
    let data = drinks();
    data.write("s/order.avsc", record_schema("Order", &[("drink", json!("Drink"))]).to_string());
    let order = data.output("cat --decoded -o value_schema=s/order.avsc data t");
    assert_eq!(order, "{\"drink\":{\"name\":\"tea\"}}\n");
    data.write("p/common/drink.proto", r#"syntax = "proto3"; message Drink { string name = 1; }"#);
    let text = r#"syntax = "proto3"; import "common/drink.proto"; message Order { Drink drink = 1; }"#;
    data.write("p/order.proto", text);
    data.write("p/shop/order.proto", text);
    for options in ["value_schema=p/order.proto", "schemas=p,value_schema=p/shop/order.proto"] {
        data.partition("u-0", []);
        assert_eq!(data.append(&format!("-o {options} data u"), &order), (0, String::new()));
        assert_eq!(data.stored("u-0"), [[None, Some(hex("0a05 0a03746561"))]]);
        assert_eq!(data.output(&format!("cat --decoded -o {options} data u")), order);
    }
}

#[test]
fn a_name_in_the_folder_wins_and_a_configured_path_starts_at_its_file() {
    let data = drinks();
    write_schema(&data, "drink.avsc", "here");
    write_schema(&data, "etc/drink.avsc", "beside");
    for name in ["drink.avsc", "./drink.avsc"] {
        data.write("etc/c.yaml", format!("topics: {{t: {{value_schema: {name}}}}}"));
        for (arguments, field) in [
            (format!("-o value_schema={name}"), "here"),
            (format!("-o value_schema={name},schemas=s"), "name"),
            ("--config etc/c.yaml".to_owned(), "beside"),
            ("--config etc/c.yaml -o schemas=s".to_owned(), "name"),
        ] {
            assert_eq!(
                data.output(&format!("cat --decoded {arguments} data t")),
                shown(field),
                "{arguments}"
            );
        }
    }
}

#[test]
fn a_line_of_input_can_name_only_the_path_of_the_option() {
    if !has("jq") {
        return;
    }
    let data = drinks();
    let option = "-o value_schema=s/drink.avsc";
    let line = data.output(&format!("cat {option} --json data t | jq -c 'del(.value)'"));
    let (code, said) = data.append("data t/0.jsonl", &line);
    assert!(code == 2 && said.contains("-o schemas=DIR is not set"), "{said}");
    assert_eq!(data.append(&format!("{option} data t/0.jsonl"), &line), (0, String::new()));
    assert_eq!(data.stored("t-0"), [[Some(hex(TEA)), Some(hex(TEA))], [Some(hex(TEA)), Some(hex(TEA))]]);
}

#[test]
fn a_mount_in_the_background_keeps_a_relative_path() {
    if !can_mount() {
        return;
    }
    let mount = "topicfs mount --log-file log -o cache_dir=$PWD/cache,value_schema=s/drink.avsc data m";
    let script = format!("mkdir m && {mount} && trap 'topicfs umount m' EXIT && head m/t/0@decoded/log");
    assert_eq!(drinks().output(&script), shown("name"));
}
