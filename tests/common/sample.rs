//! The sample data of `topicfs demo`, and a check that runs the commands of a document on it.

use std::path::Path;

use tempfile::TempDir;

use super::script::sh;
use crate::common::console::examples;

/// Unpacks the sample data as `data` in a temporary directory.
pub fn data() -> TempDir {
    let directory = tempfile::tempdir().expect("a directory");
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/data.tar.zst");
    let archive = zstd::Decoder::new(std::fs::File::open(archive).expect("the sample data")).expect("zstd");
    tar::Archive::new(archive).unpack(directory.path()).expect("unpacked");
    directory
}

/// Runs the commands of a document and compares their output with the document. `directory` must hold the
/// sample data as `data`. Panics if the document has fewer than `at_least` commands.
pub fn check_document(document: &str, at_least: usize, directory: &Path) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(document);
    let examples = examples(&std::fs::read_to_string(path).expect("a document"));
    assert!(examples.len() >= at_least, "{} examples", examples.len());
    for (command, shown) in examples {
        let output = sh(directory, &command).output().expect("sh runs");
        let mut printed = String::from_utf8_lossy(&output.stdout).into_owned();
        if let Some(code @ 1..) = output.status.code() {
            printed.push_str(&format!("[{code}]\n"));
        }
        assert_eq!(printed, shown, "$ {command}\n{}", String::from_utf8_lossy(&output.stderr));
    }
}
