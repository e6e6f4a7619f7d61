//! No record is read with another schema than its own, unless a message says so.

use serde_json::{Value, json};

use super::fixture::{Data, hex, record_schema, schema_record, value, version};
use super::registry::Registry;
use crate::common::shown::ShownRecord;

fn with_field(name: &str, field: &str) -> String {
    record_schema(name, &[(field, json!("int"))]).to_string()
}

/// Returns the decoded values, and the messages.
fn decoded(data: &Data, arguments: &str) -> (String, String) {
    let (_, output, said) = data.run(&format!("cat {arguments} data t/0@decoded/log | tr -d '\\0'"));
    (output.trim_end().to_owned(), said.replace(data.path("").to_str().unwrap(), ""))
}

#[test]
fn the_settings_of_apicurio_say_which_id_a_prefix_has() {
    let (data, registry) = (Data::new(), Registry::start());
    registry.answer("/apis/registry/v2/ids/globalIds/2", &with_field("R", "global"));
    for api in ["v6", "v7"] {
        registry.answer(
            &format!("/apis/ccompat/{api}/schemas/ids/2"),
            &json!({"schema": with_field("R", "content")}).to_string(),
        );
    }
    let header = |name: &str| ShownRecord {
        headers: vec![(name.into(), Some(hex("0000000000000002")))],
        ..value([2])
    };
    let prefixes = ["00 00000002 02", "00 0000000000000002 02"].map(|digits| value(hex(digits)));
    data.partition(
        "t-0",
        prefixes.into_iter().chain(["apicurio.value.globalId", "apicurio.value.contentId"].map(header)),
    );
    for (api, setting, short, long) in [
        ("v3", "", "content", "global"),
        ("v3", "apicurio.registry.use-id=globalId", "global", "global"),
        ("v2", "apicurio.registry.use-id=contentId", "content", "content"),
        ("v2", "apicurio.registry.as-confluent=true", "global", "global"),
        (
            "v3",
            "apicurio.registry.id-handler=io.apicurio.registry.serde.Legacy8ByteIdHandler",
            "content",
            "content",
        ),
    ] {
        data.write(
            "c",
            format!(
                "apicurio.registry.url=http://127.0.0.1:{}/apis/registry/{api}\n{setting}\n",
                registry.port
            ),
        );
        let expected =
            [short, long, "global", "content"].map(|field| format!("{{\"{field}\":1}}")).join("\n");
        assert_eq!(decoded(&data, "--command-config c"), (expected, String::new()), "{api} {setting}");
    }
    for (global, content, warning) in [(2, 1, "also the globalId"), (3, 2, "also the contentId"), (2, 2, "")]
    {
        let versions = json!({"versions": [{"globalId": global, "contentId": content}]});
        registry.answer("/apis/registry/v2/groups/default/artifacts/t-value/versions", &versions.to_string());
        data.output("rm -r cache");
        let url = format!("-o schema_registry=http://127.0.0.1:{}/apis/registry/v2", registry.port);
        let (_, said) = decoded(&data, &url);
        assert!(said.contains(warning) && said.lines().count() == usize::from(global != content), "{said}");
    }
    data.write(
        "c",
        format!(
            "schema.registry.url=http://127.0.0.1:{}\napicurio.registry.use-id=globalId\n",
            registry.port
        ),
    );
    assert!(data.failure("cat --command-config c data t/0@decoded/log").contains("apicurio.registry.use-id"));
    data.register(&[version("t-value", 1, 2, &with_field("R", "content"), &json!({}))]);
    assert!(decoded(&data, "").1.contains("this is a global id of Apicurio"));
}

#[test]
fn files_that_disagree_are_refused_or_named() {
    let [old, new] = ["old", "new"].map(|field| with_field("a.R", field));
    let outer = record_schema("Outer", &[("r", json!("a.R"))]).to_string();
    let documented = old.replace("\"fields\"", "\"doc\": \"x\", \"fields\"");
    let proto = |field: &str| format!("syntax = \"proto3\"; message R {{ int32 {field} = 1; }}");
    let importer = "syntax = \"proto3\"; import \"x/r.proto\"; message M { R r = 1; }".to_owned();
    for (files, rule, shown, message) in [
        (
            vec![("a/1.avsc", &old), ("b/1.avsc", &new)],
            "",
            "",
            "s/a/1.avsc and s/b/1.avsc define the schema differently",
        ),
        (vec![("a/1.avsc", &old), ("b/1.avsc", &documented)], "", "old", ""),
        (vec![("1.avsc", &old), ("b/1.avsc", &new)], "", "old", "s/1.avsc is used, although s/b/1.avsc"),
        (vec![("1.avsc", &old), ("1.proto", &proto("new"))], "", "old", "although s/1.proto"),
        (vec![("a/t-value.avsc", &old), ("b/t-value.avsc", &new)], "", "", "s/b/t-value.avsc"),
        (vec![("a.avsc", &old), ("b.avsc", &new)], "a.R", "", "define a.R differently"),
        (vec![("a/r.avsc", &old), ("b/r.avsc", &new)], "r.avsc", "", "s/b/r.avsc"),
        (vec![("a/r.avsc", &old), ("b/r.avsc", &new)], "b/r.avsc", "new", ""),
        (vec![("1.avsc", &outer), ("a.avsc", &old), ("b.avsc", &new)], "", "", "define a.R differently"),
        (vec![("b/1.avsc", &outer), ("a/r.avsc", &old), ("b/r.avsc", &new)], "", "new", ""),
        (
            vec![("a/1.avsc", &outer), ("b/1.avsc", &outer), ("a/r.avsc", &old), ("b/r.avsc", &new)],
            "",
            "",
            "s/b/1.avsc",
        ),
        (
            vec![("1.proto", &importer), ("a/r.proto", &proto("old")), ("b/r.proto", &proto("new"))],
            "",
            "",
            "s/b/r.proto",
        ),
    ] {
        let data = Data::new();
        data.values(&["00 00000001 02"]);
        files.iter().for_each(|(name, text)| data.write(&format!("s/{name}"), text));
        let (output, said) = decoded(&data, &format!("-o schemas=s,value_schema={rule}"));
        let field = ["old", "new"].into_iter().find(|field| output.contains(field)).unwrap_or_default();
        assert!(
            field == shown && said.contains(message) && said.is_empty() == message.is_empty(),
            "{files:?}: {output} {said}"
        );
    }
}

fn referring() -> (String, Value) {
    let references = json!({"references": [{"name": "Price", "subject": "price", "version": 1}]});
    (record_schema("Order", &[("price", json!("Price"))]).to_string(), references)
}

#[test]
fn a_reference_is_the_one_that_its_schema_was_registered_with() {
    let (order, references) = referring();
    let record = |step: char| {
        let mut of_order = version("t-value", 1, 2, &order, &references);
        let mut cents = version("price", 1, 1, &with_field("Price", "cents"), &json!({}));
        for hidden in [&mut of_order, &mut cents] {
            hidden["deleted"] = step.is_ascii_uppercase().into();
        }
        match step.to_ascii_lowercase() {
            'c' => schema_record(&cents),
            'e' => schema_record(&version("price", 1, 3, &with_field("Price", "euros"), &json!({}))),
            'o' => schema_record(&of_order),
            '-' => ShownRecord { value: None, ..schema_record(&of_order) },
            _ => ShownRecord { value: None, ..schema_record(&cents) },
        }
    };
    // `c` and `e` register a price and `o` the order. Capitals hide them. `-` deletes the order, and `x` the price.
    for (history, is_known) in [
        ("co-xe", true),
        ("coOCxe", true),
        ("coCxeO", true),
        ("oC", true),
        ("OC", true),
        ("Oe", false),
        ("oxe", false),
        ("co-xeo", false),
    ] {
        let data = Data::new();
        data.values(&["00 00000002 02"]);
        data.partition("_schemas-0", history.chars().map(record));
        let (output, said) = decoded(&data, "");
        assert!(
            !output.contains("euros") && output.contains("cents") == is_known && said.is_empty() == is_known,
            "{history}: {output} {said}"
        );
    }
}

#[test]
fn a_registry_with_a_newer_reference_is_doubted() {
    let (data, registry, (order, references)) = (Data::new(), Registry::start(), referring());
    data.values(&["00 00000002 02"]);
    registry.answer("/schemas/ids/2", &version("t-value", 1, 2, &order, &references).to_string());
    registry.answer(
        "/subjects/price/versions/1",
        &version("price", 1, 3, &with_field("Price", "euros"), &json!({})).to_string(),
    );
    assert!(
        decoded(&data, &format!("-o {}", registry.option()))
            .1
            .contains("may have been deleted and registered again")
    );
}

#[test]
fn copy_warns_if_an_id_means_something_else_in_the_destination() {
    let own = with_field("R", "name");
    for (in_destination, warning) in [
        (Some((1, with_field("R", "city"))), "the id 1 means another schema"),
        (Some((2, own.clone())), "the schema 1, which the destination lacks"),
        (Some((1, own.replace("\"fields\"", "\"doc\": \"x\", \"fields\""))), ""),
        (None, ""),
    ] {
        let (data, other) = (Data::new(), Data::new());
        data.register(&[version("t-value", 1, 1, &own, &json!({}))]);
        data.values(&["00 00000001 02", "00 00000001 04"]);
        in_destination
            .iter()
            .for_each(|(id, text)| other.register(&[version("x", 1, *id, text, &json!({}))]));
        other.partition("t-0", []);
        let (code, _, said) = data.run(&format!("topicfs copy data t {}", other.path("data").display()));
        let warnings: Vec<_> = said.lines().filter(|line| line.contains("schema")).collect();
        assert!(
            code == 0 && warnings.len() == usize::from(!warning.is_empty()) && said.contains(warning),
            "{said}"
        );
    }
}
