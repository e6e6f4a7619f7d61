//! A spreadsheet runs no cell of a `.csv`, and an import gives the records their bytes back. Python's `csv` is the other program.

use std::fs;

use serde_json::json;

use crate::common::mounted::has;
use crate::common::script::Scripts;

const PARTS: [&str; 16] =
    ["=", "+", "-", "@", "'", "'", "\t", "\r", " ", "\"", ",", "49", "bob", "SUM(A1)", "cmd|x!A0", "\n"];
const HARMLESS: [&str; 4] = ["-5", "-1.5e-3", "+49 170 1234567", "@bob"];

/// Fails if a key or a value in `log.csv` could call something. Saves the table anew, as a spreadsheet on Windows does.
const CHECK_AND_SAVE: &str = r"
import csv, re
rows = list(csv.reader(open('log.csv', newline='')))
for cell in (cell for row in rows for cell in row[3:]):
    assert not re.match(r'[\t\r]*(=|[-+@].*[a-zA-Z][(|!])', cell, re.S), cell
csv.writer(open('saved.csv', 'w', newline='')).writerows(rows)
";

#[test]
fn no_cell_is_a_formula_and_each_export_comes_back_exactly() {
    if !has("python3") {
        return;
    }
    let (scripts, numbers) = (Scripts::new(), &mut fastrand::Rng::with_seed(1));
    let mut text =
        || String::from_iter((0..numbers.usize(1..5)).map(|_| PARTS[numbers.usize(..PARTS.len())]));
    let mut records = Vec::from_iter((0..3000).map(|_| (text(), text())));
    records.extend(HARMLESS.map(|value| ("k".to_owned(), value.to_owned())));
    let lines = records.iter().map(|(key, value)| format!("{}\n", json!({"key": key, "value": value})));
    fs::write(scripts.path("input"), String::from_iter(lines)).unwrap();
    fs::write(scripts.path("check.py"), CHECK_AND_SAVE).unwrap();
    // An export of the first releases has neither apostrophes nor marks.
    let cell = |text: &str| match text.contains([',', '"', '\n', '\r']) {
        true => format!("\"{}\"", text.replace('"', "\"\"")),
        false => text.to_owned(),
    };
    let rows = records.iter().map(|(key, value)| format!("0,0,,{},{}\n", cell(key), cell(value)));
    fs::write(
        scripts.path("old.csv"),
        format!("partition,offset,timestamp,key,value\n{}", String::from_iter(rows)),
    )
    .unwrap();
    scripts.succeed(
        "set -e; mkdir d; topicfs append --create d t/0.jsonl < input; topicfs cat d t/0/log.csv > log.csv; python3 check.py
         topicfs cat -o csv_formulas_as_text d t/0/log.csv > all.csv
         topicfs cat -o csv_formulas_as_text=false d t/0/log.csv > off.csv",
    );
    let export = fs::read_to_string(scripts.path("log.csv")).unwrap();
    assert!(HARMLESS.iter().all(|value| export.contains(&format!(",k,{value}\n"))));
    for table in ["log", "all", "off", "old", "saved"] {
        scripts.succeed(&format!(
            "set -e; topicfs append --create d {table}/0.csv < {table}.csv
             topicfs cat d t/0/log.tsv | cut -f 3- > expected; topicfs cat d {table}/0/log.tsv | cut -f 3- | cmp - expected"
        ));
    }
}
