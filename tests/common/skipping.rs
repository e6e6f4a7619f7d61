//! Reports the tests that can't run on this machine. Rust's harness has no such result, and counts them as passed.
//! The unit tests share this file.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::sync::Once;
use std::{env, thread};

use parking_lot::Mutex;

/// The names of the skipped tests, by reason.
static SKIPPED: Mutex<BTreeMap<String, BTreeSet<String>>> = Mutex::new(BTreeMap::new());

/// Prints why this test, or a part of it, is skipped. Panics if `CI=true`, because CI must run all tests.
pub(crate) fn skip(reason: &str) {
    static SUMMARY: Once = Once::new();
    assert!(!is_ci(), "{reason}");
    // SAFETY: the function takes no arguments, doesn't unwind, and uses only statics.
    SUMMARY.call_once(|| _ = unsafe { libc::atexit(print_summary) });
    let test = thread::current().name().unwrap_or("a thread of a test").to_owned();
    if SKIPPED.lock().entry(reason.to_owned()).or_default().insert(test.clone()) {
        print(&format!("SKIPPED {test}: {reason}\n"));
    }
}

pub(crate) fn is_ci() -> bool {
    env::var_os("CI").is_some_and(|ci| ci == "true")
}

/// Keeps a plain `cargo test` free of servers and downloads: it fails a test that lacks `#[ignore]`.
#[track_caller]
pub(crate) fn assert_ignored_by_default(need: &str) {
    let is_requested = env::args_os().any(|word| word == "--ignored" || word == "--include-ignored");
    assert!(is_requested, "mark this test with #[ignore = \"needs {need}\"]");
}

/// Runs at the exit, so that its lines follow the harness's result.
extern "C" fn print_summary() {
    let skipped = SKIPPED.lock();
    let tests: BTreeSet<_> = skipped.values().flatten().collect();
    print(&format!("SKIPPED, wholly or in part: {} of the tests that count as passed\n", tests.len()));
    for (reason, tests) in skipped.iter() {
        print(&format!("{:>7}  {reason}\n", tests.len()));
    }
}

/// The harness would hide the output of `eprint!`.
fn print(text: &str) {
    let _ = io::stderr().write_all(text.as_bytes());
}
