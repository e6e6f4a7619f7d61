//! Searches for a key with a saved index, and reads the keys of logs that the cleaner changes.

use std::process::Stdio;

use tempfile::TempDir;

use super::Cluster;
use crate::common::mounted::wait_until;
use crate::common::process::{Run, lossy};
use crate::common::script::{bash, sh};

/// A topic with one partition, and the cache of its searches.
pub(super) struct Searched<'a> {
    cluster: &'a Cluster,
    topic: &'a str,
    scratch: TempDir,
}

impl<'a> Searched<'a> {
    pub(super) fn new(cluster: &'a Cluster, topic: &'a str) -> Self {
        Self { cluster, topic, scratch: tempfile::tempdir().unwrap() }
    }

    /// Checks that `--key` and `by-key` print the values that kcat has for this key, in both isolation levels.
    pub(super) fn check(&self, key: &str) {
        let Self { cluster, topic, scratch } = self;
        for isolation in ["read_uncommitted", "read_committed"] {
            let level = format!("isolation.level={isolation}");
            let flags = ["-C", "-e", "-f", "%k:%s\n", "-X", &level, "-X", "fetch.wait.max.ms=10"];
            let all = cluster.kcat(topic).args(flags).succeed();
            let own = all.split_inclusive('\n').filter_map(|line| line.strip_prefix(key)?.strip_prefix(':'));
            let expected = String::from_iter(own);
            for words in [format!("{topic} --key '{key}'"), format!("'{topic}/by-key/{key}.txt'")] {
                let options = format!("cache_dir=$PWD/cache,isolation={isolation},cluster_timeout=1m");
                let script = format!("topicfs cat -o {options} {} {words}", cluster.source());
                let (status, output, said) = bash(scratch.path(), &script);
                assert_eq!(output, expected, "{script}: {said}");
                let is_missing_file = expected.is_empty() && words.contains("by-key");
                assert_eq!(status != 0, is_missing_file, "{script}: {said}");
            }
        }
        assert_eq!(bash(scratch.path(), "ls cache/*-keys-*").0, 0, "the index is saved");
    }
}

pub(super) fn the_index_outlives_transactions_elections_and_the_cleaner(cluster: &Cluster) {
    cluster.run("create", &["indexed", "1:2", "min.cleanable.dirty.ratio=0.01", "segment.ms=1"]);
    cluster.run("transact", &["indexed", "12", "4"]);
    cluster.produce("indexed", 0, "last:value\n");
    wait_until("the transactions have ended", || cluster.consume("indexed", 0).ends_with("value\n"));
    let searched = Searched::new(cluster, "indexed");
    ["key 1", "key 2"].into_iter().for_each(|key| searched.check(key));
    cluster.run("elect", &["indexed", "2:1"]);
    searched.check("key 3");
    cluster.run("configure", &["indexed", "cleanup.policy=compact"]);
    // The cleaner leaves the active segment alone.
    cluster.produce("indexed", 0, "active:value\n");
    wait_until("the cleaner has run", || cluster.consume("indexed", 0).lines().count() == 6);
    ["key 0", "active"].into_iter().for_each(|key| searched.check(key));
}

pub(super) fn a_cached_value_is_gone_when_the_cleaner_has_removed_its_tombstone(cluster: &Cluster) {
    let eager =
        ["cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01", "segment.ms=1", "delete.retention.ms=0"];
    cluster.run("create", &[&["forgetful", "1"], &eager[..]].concat());
    cluster.produce("forgetful", 0, "deleted:old\nkept:old\n");
    let scratch = tempfile::tempdir().unwrap();
    let cat = |path: &str| {
        let options = format!("cache=on,cache_dir=$PWD/{},cluster_timeout=1m", path.replace('/', "-"));
        bash(scratch.path(), &format!("topicfs cat -o {options} {} forgetful/{path}", cluster.source()))
    };
    assert_eq!([cat("table").1, cat("by-key/deleted").1], ["old\nold\n", "old"]);
    let tombstone = format!("echo deleted: | kcat -P -Z -K : -b {} -t forgetful", cluster.boot());
    assert_eq!(bash(scratch.path(), &tombstone).0, 0);
    wait_until("the cleaner has removed the tombstone", || {
        // Each pass needs a new segment.
        cluster.produce("forgetful", 0, "active:new\n");
        !cluster.consume_as("forgetful", 0, "%k\n").contains("deleted")
    });
    assert_eq!(cat("table"), (0, "old\nnew\n".to_owned(), String::new()));
    assert_eq!(cat("by-key/deleted").0, 1);
}

pub(super) fn cat_and_copy_have_a_key_that_is_written_again_and_compacted_meanwhile(cluster: &Cluster) {
    const KEYS: usize = 3000;
    let eager = ["cleanup.policy=compact", "min.cleanable.dirty.ratio=0", "segment.ms=1"];
    cluster.run("create", &[&["overtaken", "1"], &eager[..]].concat());
    let lines = String::from_iter((0..KEYS).map(|key| format!("{key}:{key:01000}\n")));
    cluster.produce("overtaken", 0, &format!("{lines}last:old\n"));
    let scratch = tempfile::tempdir().unwrap();
    let options = "max_rate=500K,cluster_timeout=5m";
    let script = format!("exec topicfs cat --from 0 -o {options} {} overtaken > printed", cluster.source());
    let mut cat = sh(scratch.path(), &script).start();
    let printed = || std::fs::read_to_string(scratch.path().join("printed")).unwrap_or_default();
    wait_until("cat has chosen its end", || !printed().is_empty());
    cat.signal("STOP");
    let script = format!("exec topicfs copy --create -o {options} {} overtaken out", cluster.source());
    let mut copy = sh(scratch.path(), &script).stdout(Stdio::null()).stderr(Stdio::piped()).start();
    let notes = || std::fs::read_to_string(scratch.path().join("out/topicfs-notes.json")).unwrap_or_default();
    wait_until("the copy has chosen its end", || notes().contains(r#""next":"#));
    copy.signal("STOP");
    cluster.produce("overtaken", 0, "last:new\n");
    wait_until("the cleaner has removed the old value", || {
        // The cleaner leaves the active segment alone.
        cluster.produce("overtaken", 0, "active:new\n");
        !cluster.consume("overtaken", 0).contains("old")
    });
    cat.signal("CONT");
    copy.signal("CONT");
    assert!(cat.end().success() && printed().lines().nth(KEYS) == Some("new"));
    let ended = copy.output();
    assert!(ended.status.success() && !lossy(&ended.stderr).contains("compacted"), "{ended:?}");
    let table = bash(scratch.path(), "topicfs cat out overtaken/table").1;
    assert_eq!(Vec::from_iter(table.lines().skip(KEYS)), ["new", "new"]);
}
