//! The commands of the cookbook print what it shows.

use std::os::unix::fs::symlink;
use std::path::Path;

use crate::common::console::examples;
use crate::common::mounted::{self, Mounted, wait_until};
use crate::common::process::Run;
use crate::common::reader::Reader;
use crate::common::sample;
use crate::common::script::sh;

/// How the fence of a block of commands begins that need Python's packages.
const PYTHON: &str = "```console python";

pub fn document(name: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(name)).expect("a document")
}

fn cookbook() -> String {
    document("docs/cookbook.md")
}

/// Runs commands beside `data` and its mount `k`.
fn check(document: &str, at_least: usize, path: Option<&Path>) {
    let examples = examples(document);
    assert!(examples.len() >= at_least, "{} examples", examples.len());
    let data = sample::data();
    let Some(mount) = Mounted::new(data.path().join("data")) else { return };
    symlink(mount.point(), data.path().join("k")).expect("a link");
    for (command, shown) in examples {
        let mut shell = sh(data.path(), &command);
        if let Some(path) = path {
            shell.env("PATH", format!("{}:{}", path.display(), std::env::var("PATH").expect("PATH")));
        }
        let (_, printed, said) = shell.outcome();
        assert_eq!(printed, shown, "$ {command}\n{said}");
    }
}

#[test]
fn the_commands_of_the_cookbook_print_what_it_shows() {
    if ["jq", "gzip", "tar", "dd"].iter().all(|tool| mounted::has(tool)) {
        check(&cookbook(), 24, None);
    }
}

/// The `sh` blocks of a document. They show no output, since it depends on the time or never ends.
pub fn scripts(document: &str) -> Vec<&str> {
    let blocks = document.split("```sh\n").skip(1);
    blocks.map(|block| block.split_once("```").expect("its end").0).collect()
}

/// The commands that need a live cluster. `brokers::append` runs them.
pub fn cluster_commands() -> String {
    scripts(&cookbook()).into_iter().filter(|script| script.contains("kafka://")).collect()
}

#[test]
fn commands_without_output_run_too() {
    if !mounted::has("jq") {
        return;
    }
    let data = sample::data();
    let Some(mount) = Mounted::new(data.path().join("data")) else { return };
    symlink(mount.point(), data.path().join("k")).expect("a link");
    let cookbook = cookbook();
    let scripts = scripts(&cookbook).into_iter();
    let commands: Vec<_> =
        scripts.filter(|script| !script.contains("kafka://")).flat_map(str::lines).collect();
    assert!(commands.len() >= 6, "{commands:?}");
    for command in commands {
        let mut reader = Reader::spawn(&mut sh(data.path(), command), data.path());
        if command.contains("tail -f") {
            wait_until(command, || !reader.printed().is_empty() || !reader.stderr().is_empty());
        } else if command.contains("follow") {
            wait_until(command, || mount.metric("topicfs_requests_waiting{for=\"records\"}") > 0);
        } else {
            assert!(reader.end().success(), "$ {command}: {}", reader.stderr());
        }
        assert_eq!(reader.stderr(), "", "$ {command}");
    }
}

#[test]
#[ignore = "needs Python packages"]
fn the_queries_of_the_cookbook_print_what_it_shows() {
    let Some(python) = crate::common::python::with_packages() else { return };
    let document = cookbook();
    // Only the blocks that the other test passes over.
    let queries: String = document
        .split(PYTHON)
        .skip(1)
        .map(|block| format!("```console{}```\n", block.split_once("```").expect("its end").0))
        .collect();
    check(&queries, 2, Some(&python));
}
