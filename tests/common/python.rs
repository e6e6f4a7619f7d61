//! A Python with the libraries that tests use as users' tools and as oracles. pip installs them the first time.

use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

use super::mounted::{has, skip};
use super::skipping::assert_ignored_by_default;

const REQUIREMENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/common/requirements.txt");

/// Returns the directory of its programs. If it can't be installed, the test is reported as skipped.
pub fn with_packages() -> Option<PathBuf> {
    /// Two tests must not install at the same time.
    static PYTHON: OnceLock<Option<PathBuf>> = OnceLock::new();
    assert_ignored_by_default("Python packages");
    let python = has("python3").then(|| PYTHON.get_or_init(install))?;
    if python.is_none() {
        skip(&format!("pip can't install {REQUIREMENTS} here"));
    }
    python.clone()
}

fn install() -> Option<PathBuf> {
    let name = format!("python-{:08x}", crc32c::crc32c(include_bytes!("requirements.txt")));
    let directory = super::downloads::directory().join(name);
    let python = directory.join("bin/python3");
    let run = |command: &mut Command| command.output().is_ok_and(|output| output.status.success());
    let works = || {
        run(Command::new(&python)
            .args(["-c", "import confluent_kafka, duckdb, fastavro, grpc_tools, polars, pyarrow, pyspark"]))
    };
    let make = || {
        // All checkouts share the environment, so it must not depend on a link to Python in one of them.
        let create = r#""$(realpath "$(command -v python3)")" -m venv --clear "$0""#;
        run(Command::new("sh").args(["-c", create]).arg(&directory))
            && run(Command::new(&python).args([
                "-m",
                "pip",
                "install",
                "--quiet",
                "--requirement",
                REQUIREMENTS,
            ]))
    };
    (works() || make() && works()).then(|| directory.join("bin"))
}
