//! What the README's picture and the pages of the manual show is what happens.

use std::path::Path;

use crate::common::console::examples;
use crate::common::exposition::Metrics;
use crate::common::fixtures;
use crate::common::mounted::{self, Mounted, wait_until};
use crate::common::process::Run;
use crate::common::sample::{self, check_document};
use crate::common::script::sh;

#[test]
fn the_picture_of_the_readme_shows_real_output() {
    if !["jq", "python3"].iter().all(|tool| mounted::has(tool)) {
        return;
    }
    let data = sample::data();
    let Some(_can_mount) = Mounted::new(data.path().join("data")) else { return };
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let drawn = sh(data.path(), "\"$SCRIPT\"").env("SCRIPT", root.join("examples/make/picture.py")).succeed();
    let shown = std::fs::read_to_string(root.join("docs/terminal.svg")).expect("the picture");
    assert_eq!(drawn, shown, "examples/make/picture.py says how to draw it again");
}

#[test]
fn the_commands_of_the_forensics_document_print_what_it_shows() {
    if ["jq", "gzip", "sha256sum", "dd"].iter().all(|tool| mounted::has(tool)) {
        check_document("docs/forensics.md", 24, sample::data().path());
        check_document("docs/scripting.md", 4, sample::data().path());
    }
}

#[test]
fn the_examples_of_archives_run() {
    check_document("docs/archives.md", 6, sample::data().path());
}

#[test]
fn the_commands_of_the_document_of_repair_print_what_it_shows() {
    if ["dd", "truncate"].iter().all(|tool| mounted::has(tool)) {
        check_document("docs/repair.md", 30, sample::data().path());
    }
}

#[test]
fn the_examples_of_reading_run() {
    if mounted::has("jq") {
        check_document("docs/reading.md", 17, sample::data().path());
    }
}

#[test]
fn the_examples_of_groups_run() {
    if mounted::has("jq") {
        check_document("docs/groups.md", 9, sample::data().path());
    }
}

#[test]
fn the_commands_of_the_document_of_configurations_print_what_it_shows() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let document = std::fs::read_to_string(root.join("docs/config.md")).expect("docs/config.md");
    let (_, rest) = document.split_once("```yaml\n").expect("an example");
    let (yaml, _) = rest.split_once("```").expect("its end");
    let directory = sample::data();
    std::fs::write(directory.path().join("topicfs.yaml"), yaml).expect("it can be written");
    check_document("docs/config.md", 5, directory.path());
}

#[test]
fn the_commands_of_the_document_of_info_print_what_it_shows() {
    if !mounted::has("jq") {
        return;
    }
    let directory = tempfile::tempdir().expect("a directory");
    for (case, name) in [("kraft", "metadata"), ("epochs", "data")] {
        fixtures::copy_into(&fixtures::case("4.4.0", case).data_dirs()[0], &directory.path().join(name));
    }
    check_document("docs/info.md", 2, directory.path());
}

/// The document lists what the file has, its commands print what it shows, and the numbers are those of what was done.
#[test]
fn the_metrics_are_as_their_document_says() {
    let data = sample::data();
    let source = data.path().join("a\"b\\c");
    std::fs::rename(data.path().join("data"), &source).expect("renamed");
    let Some(mount) = Mounted::new(&source) else { return };
    let document = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/metrics.md");
    let document = std::fs::read_to_string(document).expect("a document");
    let examples = examples(&document);
    assert!(examples.len() >= 5, "{} examples", examples.len());
    for (command, shown) in examples {
        assert_eq!(sh(mount.point(), &command).outcome().1, shown, "$ {command}");
    }

    let now = || Metrics::of(&mount.path(".topicfs/metrics"));
    let metrics = now();
    let listed: Vec<_> = metrics
        .families
        .iter()
        .map(|family| {
            let labels = family.samples.keys().next().into_iter().flat_map(|labels| labels.keys());
            (family.name.clone(), family.kind.clone(), labels.cloned().collect(), family.help.clone())
        })
        .collect();
    let mut documented = documented_metrics(&document);
    for ((_, _, labels, _), family) in documented.iter_mut().zip(&metrics.families) {
        if family.samples.is_empty() {
            labels.clear();
        }
    }
    assert_eq!(documented, listed);

    let spec = source.to_str().expect("UTF-8");
    assert_eq!(metrics.get("topicfs_mount_info", &[("source", spec), ("mode", "read")]), 1.0);
    counts_are_those_of_what_was_done(&mount, &source.join("customers-0"), &now);
}

/// Name, type, labels and meaning of each metric in the document's table.
fn documented_metrics(document: &str) -> Vec<(String, String, Vec<String>, String)> {
    let rows = document.lines().filter(|line| line.starts_with("| `topicfs_"));
    rows.map(|row| {
        let cells: Vec<_> = row.trim_matches('|').split('|').map(str::trim).collect();
        let [name, kind, labels, meaning] = cells.try_into().expect("four cells");
        let mut labels: Vec<_> =
            labels.split_whitespace().map(|label| label.trim_matches('`').to_owned()).collect();
        labels.sort();
        (name.trim_matches('`').to_owned(), kind.to_owned(), labels, meaning.to_owned())
    })
    .collect()
}

fn counts_are_those_of_what_was_done(mount: &Mounted, source: &Path, now: &dyn Fn() -> Metrics) {
    const ENOENT: &[(&str, &str)] = &[("operation", "lookup"), ("error", "ENOENT")];
    let len = |path: &Path| std::fs::metadata(path).expect("a file").len() as f64;
    let first_len = len(&source.join("00000000000000000000.log"));
    let logs = mounted::names(source).into_iter().filter(|name| name.ends_with(".log"));
    let source_len: f64 = logs.map(|name| len(&source.join(name))).sum();
    let before = now();
    let jsonl = mount.path("customers/0/log.jsonl");
    let held = std::fs::File::open(&jsonl).expect("opened");
    let rendered = mounted::read(&jsonl).len() as f64;
    let between = now();
    let raw = mounted::read(&mount.path("customers/0/segments/00000000000000000000.log")).len() as f64;
    assert!(std::fs::metadata(mount.path("customers/0/by-offset/99999999")).is_err());
    let after = now();

    let grown = |from: &Metrics, to: &Metrics, name: &str, labels: &[(&str, &str)]| {
        to.get(name, labels) - from.get(name, labels)
    };
    let customers = &[("topic", "customers")];
    assert_eq!(raw, first_len);
    assert_eq!(grown(&before, &between, "topicfs_read_bytes_total", customers), rendered);
    assert_eq!(grown(&between, &after, "topicfs_read_bytes_total", customers), raw);
    assert_eq!(grown(&before, &after, "topicfs_read_bytes_total", &[("topic", "orders")]), 0.0);
    assert_eq!(grown(&before, &between, "topicfs_measured_bytes_total", &[]), source_len);
    assert!(grown(&before, &between, "topicfs_measuring_seconds_total", &[]) > 0.0);
    assert!(grown(&before, &between, "topicfs_rendered_bytes_total", &[]) >= rendered);
    assert!(grown(&before, &between, "topicfs_source_read_bytes_total", &[]) >= source_len);
    assert!(grown(&before, &between, "topicfs_decoded_batches_total", &[]) >= 1.0);
    for name in ["topicfs_decoded_batches_total", "topicfs_rendered_bytes_total"] {
        assert_eq!(grown(&between, &after, name, &[]), 0.0, "source files are given as they are: {name}");
    }
    assert_eq!(grown(&before, &after, "topicfs_request_errors_total", ENOENT), 1.0);
    assert_eq!(grown(&before, &between, "topicfs_requests_total", &[("operation", "open")]), 3.0);
    let one_is_open = || now().get("topicfs_open_handles", &[("kind", "file")]) == 1.0;
    wait_until("only what is held is open", one_is_open);
    drop(held);
    let problems = &after.family("topicfs_problems").samples;
    assert!(problems.len() > 20 && problems.values().all(|count| *count == 0.0), "{problems:?}");
}
