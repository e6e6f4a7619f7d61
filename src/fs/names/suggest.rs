//! Suggests names for a path that doesn't exist.

use std::ffi::OsStr;

use crate::fs::mounted::Fs;
use crate::fs::names::node::Node;
pub use crate::opened::hints::near;
use crate::opened::hints::{self, did_you_mean, in_earlier_run};

/// Names that work but are not listed. Some of them are familiar from other tools.
pub(crate) const UNLISTED: [&str; 12] = [
    "all",
    "log",
    "by-key",
    "by-time",
    "follow",
    "follow.jsonl",
    "log.jsonl",
    "log.csv",
    "tail-10",
    "tail-10.jsonl",
    "head-10.jsonl",
    "table.jsonl",
];

impl Fs {
    /// Returns a hint for a user who typed `path`; `None` if no existing name is similar.
    pub fn suggest(&self, path: &str) -> Option<String> {
        let names: Vec<&str> = path.split('/').filter(|name| !name.is_empty()).collect();
        let meant = hints::other_spelling(path, |path| self.expand(path).is_ok())
            .or_else(|| below_the_only_partition(self, &names));
        let older = || match names[..] {
            [topic, _, "by-time" | "by-key", _, ..] | [topic, "by-time" | "by-key", _, ..] => {
                in_history(self, topic)
            }
            _ => None,
        };
        match meant {
            Some(meant) => Some(did_you_mean(&meant)),
            None => in_earlier_run(&self.opened, &names).or_else(older).or_else(|| nearest(self, &names)),
        }
    }
}

/// Names the history of a backup, which may have a record or a period that one run lacks.
pub(super) fn in_history(fs: &Fs, topic: &str) -> Option<String> {
    let run = fs.source.backup()?;
    let has_more = fs.source.tree().numbered(topic).any(|partition| run.lacks_older_records(&partition.name));
    has_more.then(|| run.history_advice().problem.cause)
}

/// Turns `log` or `7/log` into `orders/0/log`, if the source has only that partition.
fn below_the_only_partition(fs: &Fs, names: &[&str]) -> Option<String> {
    let tree = fs.source.tree();
    let mut topics = tree.topics.iter();
    let (Some((topic, partitions)), None) = (topics.next(), topics.next()) else { return None };
    let [partition] = partitions.as_slice() else { return None };
    let paths = (0..names.len())
        .filter_map(|skip| Some(format!("{topic}/{}/{}", partition.label, names.get(skip..)?.join("/"))));
    paths.into_iter().find(|path| fs.expand(path).is_ok())
}

/// Replaces each name that doesn't exist by the most similar one.
fn nearest(fs: &Fs, names: &[&str]) -> Option<String> {
    let (mut node, mut path, mut has_changed) = (Node::Root, String::new(), false);
    for name in names {
        let join = |name: &str| if path.is_empty() { name.to_owned() } else { format!("{path}/{name}") };
        if let Some(found) = fs.expand(&join(name)).ok().and_then(|found| found.into_iter().next()) {
            (node, path) = (found.node, join(name));
            continue;
        }
        if let Node::Topic(topic) = &node
            && name.bytes().all(|byte| byte.is_ascii_digit())
        {
            return Some(hints::partitions(&fs.source.tree(), topic));
        }
        // Listing other directories may take long, or gives no useful names.
        if !matches!(node, Node::Root | Node::Topic(_) | Node::Partition(_) | Node::All(_)) {
            return None;
        }
        let listed = fs.list_sorted(&node).ok()?;
        let listed = listed.iter().filter_map(|entry| entry.name.to_str());
        let found = near(name, listed.chain(UNLISTED).filter(|name| name.len() > 1))?;
        node = fs.child(&node, OsStr::new(found)).ok()?;
        (path, has_changed) = (join(found), true);
    }
    has_changed.then(|| did_you_mean(&path))
}
