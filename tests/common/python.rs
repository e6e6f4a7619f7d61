//! A Python with the libraries that tests use as users' tools and as oracles. pip installs them the first time.

use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

use super::mounted::{has, skip};
use super::skipping::assert_ignored_by_default;

const REQUIREMENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/common/requirements.txt");
const OLDEST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/common/requirements-oldest.txt");

/// Returns the directory of its programs. If it can't be installed, the test is reported as skipped.
pub fn with_packages() -> Option<PathBuf> {
    /// Two tests must not install at the same time.
    static PYTHON: OnceLock<Option<PathBuf>> = OnceLock::new();
    environment(
        &PYTHON,
        REQUIREMENTS,
        "import confluent_kafka, duckdb, fastavro, grpc_tools, polars, pyarrow, pyspark",
    )
}

/// Like [`with_packages`], with the oldest versions of the users' libraries, and without the oracles.
pub fn with_oldest_packages() -> Option<PathBuf> {
    static PYTHON: OnceLock<Option<PathBuf>> = OnceLock::new();
    environment(&PYTHON, OLDEST, "import duckdb, pandas, polars, pyarrow, pyspark")
}

fn environment(known: &OnceLock<Option<PathBuf>>, requirements: &str, imports: &str) -> Option<PathBuf> {
    assert_ignored_by_default("Python packages");
    let python = has("python3").then(|| known.get_or_init(|| install(requirements, imports)))?;
    if python.is_none() {
        skip(&format!("pip can't install {requirements} here"));
    }
    python.clone()
}

fn install(requirements: &str, imports: &str) -> Option<PathBuf> {
    let name = format!("python-{:08x}", crc32c::crc32c(&std::fs::read(requirements).ok()?));
    let directory = super::downloads::directory().join(name);
    let python = directory.join("bin/python3");
    let run = |command: &mut Command| command.output().is_ok_and(|output| output.status.success());
    let works = || run(Command::new(&python).args(["-c", imports]));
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
                requirements,
            ]))
    };
    (works() || make() && works()).then(|| directory.join("bin"))
}
