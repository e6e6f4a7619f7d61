//! `topicfs grep`. ripgrep and Kafka's consumers say what is right. `simulated::search` has the clusters.

mod misses;
mod output;
mod records;

use std::path::Path;

use crate::common::script::bash;

/// A pattern that matches nothing. With `-v` it selects all records, also those without any text.
const NOTHING: &str = "'a^'";

/// Returns the output and the messages of a script that must end with this status.
#[track_caller]
fn run(directory: &Path, code: i32, script: &str) -> (String, String) {
    let (got, output, said) = bash(directory, &format!("set -f -o pipefail; {script}"));
    assert_eq!(got, code, "{script}: {said}");
    (output, said)
}

/// Returns the offsets in lines of hits.
fn offsets(output: &str) -> Vec<i64> {
    let offset = |line: &str| line.split(['/', ':']).nth(3).unwrap().parse().unwrap();
    output.lines().map(offset).collect()
}
