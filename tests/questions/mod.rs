//! The flags that choose records, filters, tables and bookmarks. jq and Kafka's consumer say what is right.

mod bookmarks;
mod brokers;
mod filters;
mod flags;
mod kinds;
mod tables;

use std::path::Path;

use crate::common::sample;
use crate::common::script::bash;

/// Returns the output and the messages of a script that must end with this status. It stops at its first failure.
#[track_caller]
pub fn run(directory: &impl AsRef<Path>, code: i32, script: &str) -> (String, String) {
    let (got, output, said) = bash(directory.as_ref(), &format!("set -e -f -o pipefail; {script}"));
    assert_eq!(got, code, "{script:.1000}: {output:.1000}{said}");
    (output, said)
}

/// A part of the notice about an open transaction in a log that has stopped.
pub const HAS_NOT_ENDED: &str = "has not ended, so its records are left out";

/// Returns the output of a script that must succeed without a message.
#[track_caller]
pub fn quiet(directory: &impl AsRef<Path>, script: &str) -> String {
    let (output, said) = run(directory, 0, script);
    assert_eq!(said, "", "{script:.1000}");
    output
}

/// Like [`quiet`], but the script may name a transaction that has not ended, as that of `payments` in the sample data.
#[track_caller]
pub fn quiet_if_ended(directory: &impl AsRef<Path>, script: &str) -> String {
    let (output, said) = run(directory, 0, script);
    assert!(said.lines().all(|line| line.contains(HAS_NOT_ENDED)), "{script:.1000}: {said}");
    output
}

/// Returns the output of a script that must end with this status and message.
#[track_caller]
pub fn says(directory: &impl AsRef<Path>, code: i32, script: &str, message: &str) -> String {
    let (output, said) = run(directory, code, script);
    assert!(said.contains(message), "{script:.1000}: {said}");
    output
}

#[test]
fn the_manual_shows_real_output() {
    sample::check_document("docs/python.md", 3, sample::data().path());
}
