//! Every command fails if its output can't be written.

use std::fs;

use crate::common::fixtures::case;
use crate::common::script::{bash, made_by};

#[test]
fn every_command_fails_if_its_output_is_lost() {
    let directory = made_by(
        "mkdir d; seq 9 | topicfs append --create d t/0; touch d/t-0/odd; echo > c.yaml
        cp -a d bare; rm bare/t-0/*.index; cp -a d torn; rm torn/.kafka_cleanshutdown; truncate -s -3 torn/t-0/*.log",
    );
    std::os::unix::fs::symlink(case("4.4.0", "groups").data(), directory.path().join("groups")).unwrap();
    let commands = [
        "--help",
        "--version",
        "ls -h",
        "ls d",
        "ls --help",
        "cat d t/0/log",
        "tail d t/0/log",
        "groups groups",
        "index d",
        "manifest d",
        "verify d",
        "verify --format json d",
        "diff d d",
        "dump d/t-0/*.log",
        "config check c.yaml",
        "completions bash",
        "man",
        "salvage --dry-run -o out d",
        "recover --dry-run torn",
        "clean --dry-run d",
        "reindex --dry-run bare",
        "truncate --dry-run --to 0 d t/0",
    ];
    for command in commands {
        let (_, output, said) = bash(directory.path(), &format!("topicfs {command}"));
        assert!(!output.is_empty(), "{command} prints nothing: {said}");
        for (redirection, cause) in
            [("> /dev/full", "No space left"), ("1< /dev/null", "Bad file descriptor")]
        {
            let (code, _, said) = bash(directory.path(), &format!("topicfs {command} {redirection}"));
            assert_eq!(code, 2, "{command} {redirection}: {said}");
            assert!(said.contains(&format!("topicfs: standard output: {cause}")), "{command}: {said}");
            assert_eq!(said.matches(cause).count(), 1, "{command}: {said}");
        }
    }
}

#[test]
fn a_command_that_changes_files_finishes_before_it_fails() {
    let directory =
        made_by("mkdir d; for t in a b c; do echo x | topicfs append --create d $t/0; done; rm d/*/*.index");
    let (code, _, said) = bash(directory.path(), "topicfs reindex d > /dev/full");
    assert_eq!(code, 2, "{said}");
    for topic in ["a", "b", "c"] {
        assert!(
            fs::exists(directory.path().join(format!("d/{topic}-0/00000000000000000000.index"))).unwrap()
        );
    }
}
