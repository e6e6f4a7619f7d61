//! Which names a mount lists, and what globs, searches and `du` make of them.

use std::collections::BTreeSet;
use std::path::Path;

use topicfs::internals::opened::options::topic_options::TopicOptions;

use crate::common::events::Log;
use crate::common::mounted::{self, Mounted, topicfs};
use crate::common::process::{Run, lossy};
use crate::common::script::sh;
use crate::common::{sample, shown};

fn lines(path: &Path) -> usize {
    mounted::read(path).iter().filter(|byte| **byte == b'\n').count()
}

#[test]
fn globs_and_searches_meet_each_record_once() {
    let data = sample::data();
    let Some(mount) = Mounted::new(data.path().join("data")) else { return };
    let once: usize = (0..3).map(|partition| lines(&mount.path(&format!("orders/{partition}/log")))).sum();
    let count = |command: &str| {
        let output = sh(mount.point(), command).output().expect("sh runs");
        lossy(&output.stdout)
            .trim()
            .parse::<usize>()
            .unwrap_or_else(|_| panic!("{command}: {}", lossy(&output.stderr)))
    };
    assert_eq!(count("cat orders/*/log | wc -l"), once);
    assert_eq!(count("grep -rh --include=log '' orders | wc -l"), once);
    assert_eq!(count("cat orders/all/log | wc -l"), once);
    assert!(!mounted::names(&mount.path("orders")).contains(&"all".to_owned()));
    if mounted::has("rg") {
        assert_eq!(count("rg --no-filename '' orders | wc -l"), once);
        assert_eq!(count("cd orders && rg --no-filename '' | wc -l"), once);
        assert_eq!(count("cd orders/0 && rg --no-filename '' | wc -l"), lines(&mount.path("orders/0/log")));
        assert_eq!(count("rg --no-filename --no-ignore -g log.jsonl '' orders | wc -l"), once);
        assert_eq!(
            count("rg --no-filename '' -g '*.txt' orders/0/by-time/2026-11-28 | wc -l"),
            lines(&mount.path("orders/0/by-time/2026-11-28.txt"))
        );
    }
}

#[test]
fn each_topic_lists_a_readme_whose_names_work() {
    let data = sample::data();
    let Some(mount) = Mounted::new(data.path().join("data")) else { return };
    assert!(mounted::names(&mount.path("orders")).contains(&"README.txt".to_owned()));
    let text = sh(mount.point(), "cat orders/README.txt").succeed();
    assert_eq!(std::fs::metadata(mount.path("orders/README.txt")).unwrap().len(), text.len() as u64);
    assert_eq!(sh(data.path(), "topicfs cat data orders/README.txt").succeed(), text);
    let names = Vec::from_iter(text.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next()));
    assert_eq!(names, ["log", "tail-10.jsonl", "follow", "by-key/KEY", "by-time/last-10m.txt"]);
    for name in names.into_iter().chain(["../README.txt"]) {
        assert!(mount.path("orders").join(name.replace("KEY", "order-5556")).is_file(), "{name}");
    }
    let printed = |path| sh(data.path(), &format!("topicfs cat data {path}")).succeed();
    assert!(printed("'orders/*'") == printed("'orders/*/log'"));
    assert!(!mount.path("orders/schemas/README.txt").exists());
}

#[test]
fn du_tells_the_bytes_on_disk() {
    use std::os::unix::fs::MetadataExt;
    let data = sample::data();
    let Some(mount) = Mounted::new(data.path().join("data")) else { return };
    let mut blocks = 0;
    for file in std::fs::read_dir(data.path().join("data/orders-0")).expect("listed") {
        blocks += file.expect("an entry").metadata().expect("attributes").blocks();
    }
    let output = sh(mount.point(), "du -s -B512 orders/0 | cut -f 1").output().expect("du runs");
    assert_eq!(lossy(&output.stdout).trim(), blocks.to_string());
}

#[test]
fn keys_are_listed_for_all_partitions_together() {
    let data = sample::data();
    let listed = TopicOptions { by_key_listed: true, ..TopicOptions::default() };
    let fs = shown::open(data.path().join("data").to_str().expect("UTF-8"), listed.into());
    let names = |path: &str| shown::names(&fs, path).into_iter().collect::<BTreeSet<_>>();
    let each: BTreeSet<_> = (0..3).flat_map(|number| names(&format!("orders/{number}/by-key"))).collect();
    assert!(each.len() > 100, "{} keys", each.len());
    assert_eq!(names("orders/all/by-key"), each);
    if let Some(mount) = Mounted::with(data.path().join("data"), "by_key.listed=true") {
        let names: BTreeSet<_> = mounted::names(&mount.path("orders/all/by-key")).into_iter().collect();
        assert_eq!(names, each);
    }
}

/// A topic with the name of one of our files wins. `@topicfs`, which no topic can be called, leads to ours all the same.
#[test]
fn topics_with_names_of_our_files_hide_nothing() {
    let data = tempfile::tempdir().expect("a directory");
    for topic in [".topicfs", "topics.tsv", "README.txt"] {
        Log::new(data.path(), &format!("{topic}-0")).fill(1, topic);
    }
    let cat = |path: &str| topicfs().arg("cat").arg(data.path()).arg(path).succeed();
    assert_eq!(cat(".topicfs/0/log"), ".topicfs 0\n");
    assert_eq!(cat("topics.tsv/0/log"), "topics.tsv 0\n");
    assert!(cat("@topicfs/version").starts_with("topicfs "));
    assert_eq!(cat("@topicfs/topics.tsv").lines().count(), 3);
    assert!(cat("@topicfs/README.txt").contains("topicfs"));
    assert_eq!(cat("@topicfs/problems"), "");
}
