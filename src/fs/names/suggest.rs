//! Suggests names for a path that doesn't exist.

use std::ffi::OsStr;

use crate::format::names::{Kind, PartitionDir, is_valid_topic};
use crate::fs::mounted::Fs;
use crate::fs::names::node::Node;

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
    /// Returns the error for a name that selects nothing, with a hint.
    pub(crate) fn absence(&self, name: &str, cause: &str) -> String {
        let near = self.suggest(name).map(|near| format!("; {near}")).unwrap_or_default();
        self.source.absence(name, &format!("{cause}{near}"))
    }

    /// Returns a hint for a user who typed `path`; `None` if no existing name is similar.
    pub fn suggest(&self, path: &str) -> Option<String> {
        let names: Vec<&str> = path.split('/').filter(|name| !name.is_empty()).collect();
        let exists = |path: &String| path.split(' ').all(|path| self.expand(path).is_ok());
        let respellings =
            [respelled(path), by_offset(&names), Some(path.replace(',', " ")).filter(|list| list != path)];
        let meant = as_on_disk(self, &names)
            .or_else(|| respellings.into_iter().flatten().find(exists))
            .or_else(|| below_the_only_partition(self, &names));
        let older = || match names[..] {
            [topic, _, "by-time" | "by-key", _, ..] | [topic, "by-time" | "by-key", _, ..] => {
                in_history(self, topic)
            }
            _ => None,
        };
        match meant {
            Some(meant) => Some(did_you_mean(&meant)),
            None => in_earlier_run(self, &names).or_else(older).or_else(|| nearest(self, &names)),
        }
    }
}

/// Names the run of a backup that has the last state of a vanished topic.
fn in_earlier_run(fs: &Fs, names: &[&str]) -> Option<String> {
    let run = fs.source.backup()?;
    let topic = names.first().filter(|topic| !run.topics.current.contains_key(**topic))?;
    let former = run.topics.former.iter().rfind(|former| former.name == *topic)?;
    Some(format!("to read its last state, use {} as SOURCE", run.runs.address_of(former.last_run.number)))
}

/// Names the history of a backup, which may have a record or a period that one run lacks.
pub(super) fn in_history(fs: &Fs, topic: &str) -> Option<String> {
    let run = fs.source.backup()?;
    let has_more = fs.source.tree().numbered(topic).any(|partition| run.lacks_older_records(&partition.name));
    has_more.then(|| run.history_advice().problem.cause)
}

/// Turns `orders-0/log` into `orders/0/log`, since data directories use the first form.
fn as_on_disk(fs: &Fs, names: &[&str]) -> Option<String> {
    let (first, rest) = names.split_first()?;
    let PartitionDir { partition, kind: Kind::Current } = PartitionDir::parse(first)? else {
        return None;
    };
    let directory = format!("{}/{}", partition.topic, partition.partition);
    let path = [&[directory.as_str()], rest].concat().join("/");
    fs.expand(&path).is_ok().then_some(path)
}

/// Turns `orders:0`, `orders:0:42` and `orders-0@42` into paths. A topic's name has neither `:` nor `@`.
pub(crate) fn respelled(name: &str) -> Option<String> {
    let is_number = |text: &str| text.parse::<u64>().is_ok();
    let (rest, number) = name.rsplit_once([':', '@']).filter(|(_, number)| is_number(number))?;
    match rest.rsplit_once([':', '-', '/']).filter(|(_, partition)| is_number(partition)) {
        Some((topic, partition)) if is_valid_topic(topic) => {
            Some(format!("{topic}/{partition}/by-offset/{number}"))
        }
        _ => is_valid_topic(rest).then(|| format!("{rest}/{number}")),
    }
}

/// Turns `orders/0/42` into `orders/0/by-offset/42`.
fn by_offset(names: &[&str]) -> Option<String> {
    let [topic, partition, offset] = names else { return None };
    offset
        .starts_with(|digit: char| digit.is_ascii_digit())
        .then(|| format!("{topic}/{partition}/by-offset/{offset}"))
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
            return Some(partitions(topic, &fs.call().partitions_of(topic)));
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

fn did_you_mean(path: &str) -> String {
    format!("did you mean {path}?")
}

/// Says which partitions a topic has.
fn partitions(topic: &str, labels: &[std::sync::Arc<str>]) -> String {
    match labels {
        [] => format!("{topic} has no partitions here"),
        [only] => format!("{topic} has only partition {only} here"),
        [first, .., last] if last.parse() == Ok(labels.len() - 1) => {
            format!("{topic} has partitions {first} to {last}")
        }
        _ => format!("{topic} has partitions {} here", labels.join(", ")),
    }
}

/// Returns the candidate that is most similar to `word`, if it is similar enough.
pub fn near<'a>(word: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let distance =
        |candidate: &&str| strsim::damerau_levenshtein(&word.to_lowercase(), &candidate.to_lowercase());
    let nearest = candidates.min_by_key(distance)?;
    (distance(&nearest) <= 1 + nearest.len() / 4).then_some(nearest)
}
