//! Searches for a key with an index that earlier commands have saved, but without their records.

use tempfile::TempDir;

use super::Cluster;
use crate::common::mounted::{delete_cache, wait_until};
use crate::common::process::Run;
use crate::common::script::bash;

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
                delete_cache(&scratch.path().join("cache/clusters"));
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
