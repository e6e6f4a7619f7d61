//! The test program tells the truth about what it has run.

use std::env;
use std::process::Command;

use crate::common::process::Run;

#[test]
fn a_missing_tool_is_shown_to_the_user_and_fails_in_ci() {
    let test = "cli::readme::the_examples_of_reading_run";
    let run = |ci| {
        let mut suite = Command::new(env::current_exe().unwrap());
        suite.args(["--exact", test]).envs([("PATH", "/nowhere"), ("CI", ci)]).outcome()
    };
    let (code, _, said) = run("");
    assert_eq!(code, 0, "{said}");
    assert!(said.contains(&format!("SKIPPED {test}: jq is not installed\n")), "{said}");
    assert!(said.ends_with("1 of the tests that count as passed\n      1  jq is not installed\n"), "{said}");
    let (code, output, said) = run("true");
    assert!(code != 0 && (output + &said).contains("jq is not installed"));
}
