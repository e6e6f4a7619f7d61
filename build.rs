//! Sets `TOPICFS_BUILD` to the commit of this build, for `topicfs --version`. Chooses how a debug
//! build is linked.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // Only releases name their commit. Other builds would have to be compiled again after each commit.
    let is_release = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let commit = if is_release { packaged_commit().or_else(checked_out_commit) } else { None };
    let commit = commit.as_deref().unwrap_or("unknown");
    println!("cargo::rustc-env=TOPICFS_BUILD=commit {commit}");
    if !is_release {
        link_at_fixed_address();
    }
}

/// The tests start the unoptimised program thousands of times. At a fixed address, each start skips 300,000 relocations.
/// Releases keep their random address, which is safer.
fn link_at_fixed_address() {
    // A static program gets other start-up files, which don't go with this flag.
    let is_static = env::var("CARGO_CFG_TARGET_FEATURE").is_ok_and(|names| names.contains("crt-static"));
    if !is_static && env::var("CARGO_CFG_TARGET_ENV").is_ok_and(|name| name == "gnu") {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}

/// The commit that `cargo package` stored in the crate.
fn packaged_commit() -> Option<String> {
    let text = fs::read_to_string(".cargo_vcs_info.json").ok()?;
    let (_, rest) = text.split_once("\"sha1\": \"")?;
    rest.get(..12).map(str::to_owned)
}

/// The commit of this checkout. `None` if the crate isn't the root of its git repository, since that commit
/// would belong to another project.
fn checked_out_commit() -> Option<String> {
    if !Path::new(".git").exists() {
        return None;
    }
    println!("cargo::rerun-if-changed={}", git(&["rev-parse", "--git-path", "logs/HEAD"])?);
    git(&["rev-parse", "--short=12", "HEAD"])
}

fn git(words: &[&str]) -> Option<String> {
    let output = Command::new("git").args(words).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
