//! A Python with the libraries that tests use as users' tools and as oracles. pip puts it below `target` the first time.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use super::mounted::{has, skip};

const PACKAGES: [&str; 4] =
    ["duckdb", "polars", "confluent-kafka[avro,protobuf,json,schemaregistry]==2.16.2", "grpcio-tools"];

/// Returns the directory of its programs. If it can't be installed, the test is reported as skipped.
pub fn with_packages() -> Option<PathBuf> {
    /// Two tests must not install at the same time.
    static PYTHON: OnceLock<Option<PathBuf>> = OnceLock::new();
    PYTHON.get_or_init(|| has("python3").then(install)?).clone()
}

fn install() -> Option<PathBuf> {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("python");
    let python = directory.join("bin/python3");
    let run = |command: &mut Command| command.output().is_ok_and(|output| output.status.success());
    let works = || {
        run(Command::new(&python)
            .args(["-c", "import confluent_kafka, duckdb, fastavro, grpc_tools, polars"]))
    };
    let make = || {
        run(Command::new("python3").args(["-m", "venv"]).arg(&directory))
            && run(Command::new(&python)
                .args(["-m", "pip", "install", "--quiet", "--no-compile"])
                .args(PACKAGES))
    };
    if works() || make() && works() {
        return Some(directory.join("bin"));
    }
    skip(&format!("pip can't install {PACKAGES:?} here"));
    None
}
