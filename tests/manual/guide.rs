//! The guide prints what it shows. `help_examples` runs its lines for a cluster.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use crate::cli::cookbook::document;
use crate::common::mounted::{can_mount, has, topicfs};
use crate::common::sample::check_document;

/// Ends the mounts that a failed command has left.
struct Tour(PathBuf);

impl Drop for Tour {
    fn drop(&mut self) {
        for name in ["k", "w", "evidence"] {
            let _ = topicfs().args(["umount", "--lazy"]).arg(self.0.join(name)).output();
        }
    }
}

#[test]
fn each_command_of_the_guide_prints_what_it_shows() {
    if !(can_mount() && ["jq", "zstd", "gzip", "awk"].into_iter().all(has)) {
        return;
    }
    let clone = tempfile::tempdir().unwrap();
    symlink(concat!(env!("CARGO_MANIFEST_DIR"), "/examples"), clone.path().join("examples")).unwrap();
    let tour = Tour(clone.path().join("tour"));
    fs::create_dir(&tour.0).unwrap();
    check_document("docs/guide.md", 60, &tour.0);
}

#[test]
fn the_guide_has_only_blocks_that_a_test_runs() {
    for fence in document("docs/guide.md").lines().filter(|line| line.starts_with("```")).step_by(2) {
        assert!(["```console", "```sh"].contains(&fence), "{fence}");
    }
}
