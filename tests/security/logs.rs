//! A mount's log may be syslog, so it has no part of a refused record.

use std::fs;

use crate::common::mounted::{self, Mounted, wait_until};
use crate::common::script::Scripts;

#[test]
fn the_log_has_the_cause_of_a_refusal_and_problems_has_the_line() {
    let scripts = Scripts::new();
    scripts.succeed("mkdir d; echo first | topicfs append --create d t/0");
    let mut command = mounted::topicfs();
    command.env("RUST_LOG", "topicfs=debug");
    let Some(mount) = Mounted::by(command, scripts.path("d"), "append,strict") else { return };
    let refused = [
        ("jsonl", "SECRET", "expected a JSON object"),
        ("jsonl", r#"{"value":"SECRET",}"#, "invalid JSON"),
        ("jsonl", r#"{"value":"v","SECRET":1}"#, "unknown field"),
        ("jsonl", r#"{"value":"v","timestamp":"SECRET"}"#, "timestamp: "),
        ("jsonl", r#"{"value":{"hex":"SECRET"}}"#, "value: not "),
        ("jsonl", r#"{"value":"v","headers":"SECRET"}"#, "headers: "),
        ("tsv", "SECRET\ta\tb", "expected 2 columns"),
        ("tsv", "k\tv\\qSECRET", "unknown escape"),
        ("tsv", "SECRET\t1\tk\tv", "neither an integer"),
        ("csv", "key,value,SECRET", "a row of the table"),
    ];
    for (format, line, cause) in refused {
        let written = fs::write(mount.path(&format!("t/0/append.{format}")), format!("{line}\n"));
        assert!(written.is_err(), "{line}");
        wait_until(cause, || mount.log().contains(cause));
    }
    assert!(!mount.log().contains("SECRET"), "{}", mount.log());
    let problems = fs::read_to_string(mount.path(".topicfs/problems")).unwrap();
    assert_eq!(problems.lines().filter(|line| line.contains("SECRET")).count(), refused.len(), "{problems}");
}
