//! The place of the programs that tests download or build: Kafka, a registry, and Python's packages.

use std::path::PathBuf;
use std::{env, fs};

/// Returns `TOPICFS_TEST_TOOLS`, or else a directory in `target`. Several checkouts may share it, so the name of each entry
/// must stand for its content.
pub fn directory() -> PathBuf {
    let directory = env::var_os("TOPICFS_TEST_TOOLS").unwrap_or_else(|| env!("CARGO_TARGET_TMPDIR").into());
    fs::create_dir_all(&directory).expect("the directory for tools can be made");
    std::path::absolute(directory).expect("its path")
}
