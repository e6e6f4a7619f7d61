//! `--where` on JSON. `schemas::filtering` has Avro and Protobuf.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::{quiet, run, says};
use crate::common::batches::plain_batch;
use crate::common::model::Numbers;
use crate::common::process::Run;
use crate::common::script::sh;
use crate::common::shown::{ShownRecord, offsets};
use crate::common::size::scaled;
use crate::common::skipping::skip;

/// The grammar of filters. `P` is a path, `C` a constant, `V` a value and `T` a test.
const PATHS: &str = r#".value.a ; .value.b ; .value.a.b ; .value.b.a? ; .value["é"] ; .value.a[0] ; .value.b[]? ; .value.a[1:] ; .value.c
    ; .value ; .key ; .headers.h ; .headers ; .offset ; .timestamp ; .partition ; .topic ; (.value | .a) ; .value[.key]? ; .value.a[-1].b? ; .value.b[0.5]"#;
const CONSTANTS: &str =
    r#"0 ; 1 ; 2.5 ; -3 ; 100 ; null ; true ; "a" ; "" ; "Müller" ; "12" ; [] ; [1] ; {"a": 1}"#;
const VALUES: &str = r#"P ; P ; P ; P ; C ; (V | length) ; (V + V) ; (V * 2) ; (10 / V) ; (V % 3) ; (V // V) ; (V | tonumber?) ; [V] ; (V | type)
    ; (V | keys) ; (if T then V else V end) ; (try V catch 0) ; (V | ascii_downcase) ; ({a: V} | .a) ; (select(T) | V) ; "x\(P)"
    ; (V | map(.a?)) ; (V as $x | [$x, V]) ; ([.. | numbers] | add) ; (V | [scan("\\w")]) ; (V | sub("(?<x>ü)"; "\(.x)e")) ; (V | first)
    ; (V | join("-")) ; (V | [match("(x)?l"; "g")]) ; (reduce P as $x (0; . + 1)) ; (def f: V; f)"#;
const TESTS: &str = r#"V > C ; V == C ; V <= V ; V != V ; (T and T) ; (T or T) ; (T | not) ; V ; (V | test("MÜ|^a$"; "i")) ; (V | has("a"))
    ; (V | IN(1, "a", null)) ; IN(V; 1, 2.5) ; any(P[]?; . > C) ; all(P[]?; .a?) ; (V | contains("l")) ; (V | startswith("a")) ; select(T)"#;

fn pick<'a>(numbers: &mut Numbers, choices: &'a str) -> &'a str {
    let all: Vec<_> = choices.split(" ; ").collect();
    all[numbers.below(all.len())].trim()
}

fn expand(numbers: &mut Numbers, text: &str, depth: usize) -> String {
    let replace = |symbol| {
        let choices = match symbol {
            'V' if depth < 4 => VALUES,
            'T' if depth < 4 => TESTS,
            'P' | 'V' | 'T' => PATHS,
            'C' => CONSTANTS,
            other => return other.to_string(),
        };
        let chosen = pick(numbers, choices);
        format!("({})", expand(numbers, chosen, depth + 1))
    };
    text.chars().map(replace).collect()
}

fn random_json(numbers: &mut Numbers, depth: usize) -> Value {
    match numbers.below(if depth == 0 { 1 } else { 2 + depth * 2 }) {
        0 => ["a", "b", "é", "unused"]
            .into_iter()
            .skip(numbers.below(2))
            .map(|name| (name, random_json(numbers, depth + 1)))
            .collect(),
        1 => (0..numbers.below(3)).map(|_| random_json(numbers, depth + 1)).collect(),
        _ => serde_json::from_str(pick(numbers, CONSTANTS)).unwrap(),
    }
}

/// Returns a record, and the object that the manual promises for it.
fn random_record(numbers: &mut Numbers, offset: i64) -> (ShownRecord, Value) {
    let depth = usize::from(offset % 7 == 0);
    let json = random_json(numbers, depth);
    let (bytes, value) = match numbers.below(12) {
        0 => (None, Value::Null),
        1 => (Some(format!("{json} x")), json!(format!("{json} x"))),
        2 => (Some(format!("\u{feff} {json:#}\r\n")), json),
        3 => (Some(json.to_string().replace('é', "\\u00e9")), json),
        _ => (Some(json.to_string()), json),
    };
    let key = [None, Some("a"), Some("12")][numbers.below(3)];
    let headers = &[("h", Some("a")), ("h", Some("12")), ("n", None)][..numbers.below(4)];
    let object = json!({"topic": "t", "partition": 0, "offset": offset, "timestamp": offset * 3, "key": key, "value": value, "headers": Value::from_iter(headers.iter().copied())});
    let headers = headers.iter().map(|(name, value)| (Vec::from(*name), value.map(Vec::from))).collect();
    (
        ShownRecord {
            offset,
            timestamp: offset * 3,
            key: key.map(Vec::from),
            value: bytes.map(Vec::from),
            headers,
        },
        object,
    )
}

fn with_records(records: impl IntoIterator<Item = ShownRecord>) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir_all(directory.path().join("d/t-0")).unwrap();
    fs::write(directory.path().join("d/t-0/00000000000000000000.log"), plain_batch(records)).unwrap();
    directory
}

fn with_values(values: &[&str]) -> TempDir {
    with_records((0..).zip(values).map(|(offset, value)| ShownRecord::new(offset, 1, *value)))
}

/// Returns a filter that only compares, which topicfs decides without jaq.
fn random_comparison(numbers: &mut Numbers, constants: &str, depth: usize) -> String {
    let fields = r#".value.a ; .value.b? ; .value["é"] ; .value.a.b ; .value.b.a? ; (.value | .b) ; .offset ; .timestamp ; .partition"#;
    let kind = numbers.below(6 + 4 * depth);
    let mut inner = || random_comparison(numbers, constants, depth + 1);
    match kind {
        0 => format!("({} and {})", inner(), inner()),
        1 => format!("({} or {})", inner(), inner()),
        2 => format!("({} | not)", inner()),
        3 => pick(numbers, fields).to_owned(),
        _ => {
            let right = pick(numbers, if kind == 4 { fields } else { constants });
            format!("({} {} {right})", pick(numbers, fields), pick(numbers, "< ; <= ; == ; != ; >= ; >"))
        }
    }
}

#[test]
fn comparisons_of_odd_values_agree_with_other_filters() {
    let constants = r#"0 ; -0 ; -0.0 ; 1 ; 1.0 ; 1e0 ; 1E400 ; 9007199254740992 ; 9007199254740993 ; 9007199254740992.0 ; 9223372036854775808
        ; -9223372036854775808 ; null ; false ; true ; "" ; "a" ; "\u0061" ; "é" ; "z" ; "\"""#;
    let values =
        format!(r#"{constants} ; "\ud800" ; [] ; {{"a": 1, "b": "a"}} ; {{"a": "a", "b": 1}} ; 01 ; NaN"#);
    let numbers = &mut Numbers::new(80);
    let mut member =
        || format!(r#""{}": {}"#, pick(numbers, r"a ; b ; é ; c ; \u0061"), pick(numbers, &values));
    let objects = (0..1000)
        .map(|offset| ShownRecord::new(offset, offset % 5 - 1, format!("{{{}, {}}}", member(), member())));
    let directory = with_records(objects);
    let outcome =
        |filter: &str| sh(directory.path(), r#"topicfs cat --where "$F" d t"#).env("F", filter).outcome();
    for _ in 0..scaled(200) {
        let filter = random_comparison(numbers, constants, 0);
        assert!(outcome(&filter) == outcome(&format!("{filter}, empty")), "{filter}");
    }
}

#[test]
fn random_comparisons_give_the_records_and_the_errors_of_jq() {
    check_against_jq(|numbers| random_comparison(numbers, CONSTANTS, 0));
}

#[test]
fn random_filters_give_the_records_and_the_errors_of_jq() {
    check_against_jq(|numbers| expand(numbers, "T", 0));
}

fn check_against_jq(random_filter: fn(&mut Numbers) -> String) {
    let jq = std::env::var("TOPICFS_JQ").unwrap_or("jq".to_owned());
    if !Command::new(&jq).arg("--version").output().is_ok_and(|version| version.stdout.starts_with(b"jq-1.8"))
    {
        return skip("TOPICFS_JQ is not jq 1.8");
    }
    let mut numbers = Numbers::new(63);
    let (records, objects): (Vec<_>, Vec<_>) =
        (0..100).map(|offset| random_record(&mut numbers, offset)).unzip();
    let directory = with_records(records);
    fs::write(directory.path().join("objects"), json!(objects).to_string()).unwrap();
    let mut selective = 0;
    // A smaller sample has too few filters that select only some records.
    let filter_count = scaled(400_usize).max(40);
    for _ in 0..filter_count {
        let filter = random_filter(&mut numbers);
        let program =
            format!(r#"map(try any({filter}; .) catch "error") | [indices(true), indices("error")]"#);
        let answer = Command::new(&jq).arg(program).arg(directory.path().join("objects")).succeed();
        let [passing, failing]: [Vec<i64>; 2] = serde_json::from_str(&answer).unwrap();
        let (code, output, said) =
            sh(directory.path(), r#"topicfs cat --where "$F" d t/log.jsonl"#).env("F", &filter).outcome();
        assert_eq!((code, &offsets(output)), (i32::from(!failing.is_empty()), &passing), "{filter}: {said}");
        if let Some(first) = failing.first() {
            let is_named = said.contains(&format!(" on {} record", failing.len()))
                && said.contains(&format!("t/0/by-offset/{first}:"));
            assert!(is_named, "{filter}: {failing:?}: {said}");
        }
        selective += usize::from((1..100).contains(&passing.len()));
    }
    assert!(selective > filter_count / 4, "{selective}");
}

#[test]
fn each_command_counts_the_failures_once_and_says_so_in_its_status() {
    let directory = with_values(&[r#"{"a":1}"#, "text \x1b[2J", r#"{"a":2}"#, "[]"]);
    let message = r#"--where has failed on 2 records, first on t/0/by-offset/1: cannot index "text \u001b[2J" with "a""#;
    for (command, code) in
        [("cat", 1), ("tail", 1), ("grep --format txt ''", 2), ("grep --newest-first --format txt ''", 2)]
    {
        assert_eq!(
            says(&directory, code, &format!("topicfs {command} --where '.value.a > 1' d t"), message),
            "{\"a\":2}\n"
        );
        assert_eq!(
            quiet(&directory, &format!("topicfs {command} --where '.value.a? > 1' d t")),
            "{\"a\":2}\n"
        );
    }
    for flag in ["--create", "--resume"] {
        says(&directory, 1, &format!("topicfs copy {flag} --where '.value.a > 1' d t copy"), message);
    }
}

#[test]
fn likely_mistakes_get_a_hint_or_a_refusal() {
    let directory = with_values(&[
        r#"{"price":"9.50","items":[{"sku":1}],"none":null}"#,
        r#"{"price":"7","items":[],"rare":1}"#,
    ]);
    for (filter, code, message) in [
        (".value.prise.net > 1", 0, "no record has the field .value.prise;"),
        ("any(.value.items[]; .skew == 1)", 0, "no record has the field .value.items[].skew;"),
        (".price", 0, "did you mean .value.price?"),
        (".value.price > 100", 0, "(.value.price | tonumber)"),
        (r#".offset == "1""#, 0, ".offset is compared with a text"),
        (".value.rare = 1", 2, "`==` compares"),
        (".key == paid", 2, "`paid` at character 9 is not defined"),
        (".key ==", 2, "at character 8"),
        ("def f: 1 + f; f", 2, "calls itself"),
        (&["not"; 200].join("|"), 2, "more than 100 levels"),
    ] {
        says(&directory, code, &format!("topicfs cat --where '{filter}' d t"), message);
    }
    assert_eq!(
        quiet(
            &directory,
            "topicfs cat --where '.value.none or .value.rare == 1' --where '.offset < 9' d t | wc -l"
        ),
        "1\n"
    );
    assert_eq!(quiet(&directory, "topicfs cat --from latest --where .value.prise d t"), "");
    assert_eq!(
        quiet(&directory, "topicfs cat --where \".offset | IN($(seq -s, 10000))\" d t | wc -l"),
        "1\n"
    );
    assert_eq!(
        quiet(
            &directory,
            "P=7 topicfs cat --where '.value_json.price == $ENV.P and .header_pairs == []' d t | wc -l"
        ),
        "1\n"
    );
}

#[test]
fn no_record_ends_the_process() {
    let nested = |depth: usize| "[".repeat(depth) + &"]".repeat(depth);
    let abyss = nested(100_000);
    let directory = with_values(&[&format!(
        r#"{{"deep":{abyss},"text":"{abyss}","n":1795391861000000000,"allowed":{}}}"#,
        nested(256)
    )]);
    for filter in [
        ".deep == 1",
        ".text | fromjson",
        ".text | tonumber",
        ".text * .n",
        "[range(.n)]",
        ".n | gmtime",
        "halt",
        ".text | test(.)",
    ] {
        let said = run(&directory, 1, &format!("topicfs cat --where '.value | {filter}' d t")).1;
        assert!(
            said.contains("has failed on 1 record") && said.len() < 400 && !said.contains("panic"),
            "{filter}: {said:.1000}"
        );
    }
    // `copy` reads on a thread, whose stack is smaller.
    let recursive =
        ".value.allowed | [.., paths, walk(.), flatten, tojson, contains(.), . == ., getpath([paths][-1])]";
    says(&directory, 0, &format!("topicfs copy --create --where '{recursive}' d t copy"), "copied 1 record ");
}
