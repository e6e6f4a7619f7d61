//! Arguments as people type them: the options of the usual tools work, and mistakes get a suggestion.

use std::path::Path;
use std::process::Output;

use crate::common::mounted::{self, topicfs};
use crate::common::process::{Run, lossy};
use crate::common::sample;

/// Runs topicfs in a directory where `data` is the sample data.
fn run(directory: &Path, words: &[&str]) -> Output {
    let cache = directory.join("cache");
    topicfs().args(words).current_dir(directory).env("XDG_CACHE_HOME", cache).output().expect("topicfs runs")
}

#[test]
fn a_tail_that_has_nothing_to_follow_ends() {
    let data = sample::data();
    let output = run(data.path(), &["tail", "-f", "data", "typo"]);
    assert_eq!((output.status.code(), lossy(&output.stdout)), (Some(1), String::new()));
    assert_eq!(
        lossy(&output.stderr),
        "topicfs: typo: no such file or directory; `topicfs topics SOURCE` lists the topics; a key is TOPIC/by-key/KEY\n"
    );
}

#[test]
fn mistyped_paths_get_a_suggestion() {
    let data = sample::data();
    for (source, path, near) in [
        ("data", "order/0/log", "did you mean orders/0/log?"),
        ("data", "order/*/log", "did you mean orders/*/log?"),
        ("data", "Orders/0/log.json", "did you mean orders/0/log.jsonl?"),
        ("data", "orders-0/log", "did you mean orders/0/log?"),
        ("data", "orders/0/by-ofset/1", "did you mean orders/0/by-offset/1?"),
        ("data", "orders:1", "did you mean orders/1?"),
        ("data", "orders-1@42", "did you mean orders/1/by-offset/42?"),
        ("data", "orders/1/42", "did you mean orders/1/by-offset/42?"),
        ("data", "orders,payments", "did you mean orders payments?"),
        ("data", "orders/7/log", "orders has partitions 0 to 2"),
        ("data", "customers/7/log", "customers has only partition 0 here"),
        ("data/orders-1", "log", "did you mean orders/1/log?"),
        ("data/orders-1", "orders-1/log", "did you mean orders/1/log?"),
        ("data/orders-1", "0/log", "did you mean orders/1/log?"),
    ] {
        for command in ["cat", "ls", "tail"] {
            let output = run(data.path(), &[command, source, path]);
            let expected = format!("topicfs: {path}: no such file or directory; {near}\n");
            assert_eq!(
                (output.status.code(), lossy(&output.stderr)),
                (Some(1), expected),
                "{command} {source}"
            );
        }
    }
}

#[test]
fn directories_and_forgotten_words_get_a_suggestion() {
    let data = sample::data();
    let needs = |command: &str| {
        format!(
            "{command} needs a source and a topic, as in `topicfs {command} kafka://localhost:9092 orders`; \
             `topicfs topics SOURCE` lists the topics"
        )
    };
    for (words, code, said) in [
        (
            "cat data orders/lgo",
            1,
            "orders/lgo: no such file or directory; did you mean orders/log?".to_owned(),
        ),
        (
            "cat data orders/1/segments",
            1,
            "orders/1/segments: is a directory; `topicfs ls` lists it".to_owned(),
        ),
        (
            "cat data orders/1/by-offset/0..2",
            1,
            "orders/1/by-offset/0..2: is a directory; its records are in orders/1/by-offset/0..2.txt"
                .to_owned(),
        ),
        ("cat data", 2, needs("cat")),
        ("cat data/orders-0", 2, "missing: <PATHS>...; try `topicfs cat data orders/0`".to_owned()),
        ("tail orders/0/log", 2, needs("tail")),
        ("tail -5 orders/0/log", 2, needs("tail")),
        ("version", 2, "unknown command 'version'; did you mean --version?".to_owned()),
        ("cta data orders/0/log", 2, "unknown command 'cta'; did you mean cat?".to_owned()),
    ] {
        let output = run(data.path(), &words.split(' ').collect::<Vec<_>>());
        let expected = format!("topicfs: {said}\n");
        assert_eq!((output.status.code(), lossy(&output.stderr)), (Some(code), expected), "{words}");
    }
}

#[test]
fn options_of_ls_and_tail_work_as_people_type_them() {
    let data = sample::data();
    let out = |words: &[&str]| {
        let output = run(data.path(), words);
        assert_eq!((output.status.code(), lossy(&output.stderr)), (Some(0), String::new()), "{words:?}");
        lossy(&output.stdout)
    };
    let last = |count: usize| {
        let log = out(&["cat", "data", "orders/0/log"]);
        let lines: Vec<_> = log.split_inclusive('\n').collect();
        lines[lines.len() - count..].concat()
    };
    assert_eq!(out(&["tail", "-5", "data", "orders/0/log"]), last(5));
    assert_eq!(out(&["tail", "data", "orders/0/log", "-12"]), last(12));
    assert_eq!(out(&["tail", "-n", "3", "data", "orders/0/log"]), last(3));
    assert_eq!(out(&["tail", "-n3", "data", "orders/0/log"]), last(3));
    let log = out(&["cat", "data", "orders/0/log"]);
    let from = |line: usize| log.split_inclusive('\n').skip(line - 1).collect::<String>();
    for line in [1, 2, 1500] {
        assert_eq!(out(&["tail", "-n", &format!("+{line}"), "data", "orders/0/log"]), from(line), "+{line}");
    }
    assert_eq!(out(&["tail", "-n", "+99999", "data", "orders/0/log"]), "");

    let listing = out(&["ls", "-lh", "data", "orders/0/segments"]);
    assert!(listing.lines().any(|line| line.contains("K 2") && line.ends_with(".log")), "{listing}");
    let names = |text: String| {
        text.lines().map(|line| line.rsplit(' ').next().expect("a name").to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(names(out(&["ls", "-la", "data"]))[..4], [".", "..", ".ignore", ".topicfs"]);
    assert_eq!(names(out(&["ls", "-A", "data"]))[..2], [".ignore", ".topicfs"]);
    let sorted = names(out(&["ls", "-S", "data", "orders/0/segments"]));
    let mut reversed = names(out(&["ls", "-Sr", "data", "orders/0/segments"]));
    reversed.reverse();
    assert_eq!(sorted, reversed);
    assert!(out(&["ls", "-h"]).contains("Usage: topicfs ls"));
    assert!(out(&["ls", "--help"]).contains("Usage: topicfs ls"));
}

#[test]
fn a_mount_with_f_stays_in_the_foreground() {
    let data = sample::data();
    if !mounted::can_mount() {
        return;
    }
    let point = data.path().join("mnt");
    std::fs::create_dir(&point).expect("a directory");
    let mut mount = topicfs();
    mount.args(["mount", "-f", "-o"]).arg(format!("cache_dir={}", data.path().join("cache").display()));
    mount.arg(data.path().join("data")).arg(&point).stderr(std::process::Stdio::piped());
    let mut mount = mount.start();
    mounted::wait_until("the mount is there", || point.join("orders").is_dir());
    assert!(!mount.has_ended(), "it has gone to the background");
    assert!(topicfs().arg("umount").arg(&point).status().expect("topicfs runs").success());
    assert!(mount.end().success());
}
