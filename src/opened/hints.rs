//! Tells a user which topic or partition a mistyped name may mean, and how to narrow a long scan.

use crate::catalog::Tree;
use crate::format::names::{Kind, PartitionDir, is_valid_topic};
use crate::opened::options::Options;
use crate::opened::source::Opened;
use crate::query::condition::Condition;
use crate::view::records::partition_view::PartitionView;

pub(crate) const OF_RECORDS: &str = "To read less, name a partition, or add a start such as --from last-1h";
pub(crate) const OF_KEY: &str = "To read only the key's partition, name the producers' partitioner: -o key_partitioner=murmur2 for Java, or crc32 for \
    librdkafka. That misses records written before partitions were added";
pub(crate) const OF_DECODED_KEY: &str = "Decoded keys are not in the saved index, so each command scans for them. To look up several keys, \
    use by-key/ in a mount, which keeps their index while it runs";

/// Returns the advice for a scan of these partitions that chooses records by `condition`.
pub(crate) fn of_search<'a>(
    options: &Options,
    condition: &Condition,
    mut views: impl Iterator<Item = &'a PartitionView>,
) -> &'static str {
    let Some(key) = condition.key() else { return OF_RECORDS };
    if views.any(|view| view.may_show_key_if(key, || Ok(view.has_met_decodable_keys())).unwrap_or(false)) {
        return OF_DECODED_KEY;
    }
    if options.reading.key_partitioner.is_none() { OF_KEY } else { OF_RECORDS }
}

/// Returns the error for the name of a topic or a partition that selects nothing, with a hint.
pub(crate) fn absence(opened: &Opened, name: &str, cause: &str) -> String {
    let tree = opened.source.tree();
    let names = Vec::from_iter(name.split('/'));
    let exists = |path: &str| match path.split_once('/') {
        Some((topic, label)) => tree.partition(topic, label).is_some(),
        None => tree.topics.contains_key(path),
    };
    let similar = || match near(names[0], tree.topics.keys().map(String::as_str))? {
        topic if topic == names[0] => Some(partitions(&tree, topic)),
        topic => Some(did_you_mean(&name.replacen(names[0], topic, 1))),
    };
    let respelled = other_spelling(name, exists).map(|meant| did_you_mean(&meant));
    match respelled.or_else(|| in_earlier_run(opened, &names)).or_else(similar) {
        Some(hint) => opened.source.absence(name, &format!("{cause}; {hint}")),
        None => opened.source.absence(name, cause),
    }
}

/// Returns the existing paths that `path` means in the notation of another tool.
pub(crate) fn other_spelling(path: &str, exists: impl Fn(&str) -> bool) -> Option<String> {
    let names = Vec::from_iter(path.split('/').filter(|name| !name.is_empty()));
    let list = path.contains(',').then(|| path.replace(',', " "));
    let spellings = [as_on_disk(&names), respelled(path), by_offset(&names), list];
    spellings.into_iter().flatten().find(|paths| paths.split(' ').all(&exists))
}

/// Names the run of a backup that has the last state of a vanished topic.
pub(crate) fn in_earlier_run(opened: &Opened, names: &[&str]) -> Option<String> {
    let run = opened.source.backup()?;
    let topic = names.first().filter(|topic| !run.topics.current.contains_key(**topic))?;
    let former = run.topics.former.iter().rfind(|former| former.name == *topic)?;
    Some(format!("to read its last state, use {} as SOURCE", run.runs.address_of(former.last_run.number)))
}

/// Turns `orders-0/log` into `orders/0/log`, since data directories use the first form.
fn as_on_disk(names: &[&str]) -> Option<String> {
    let (first, rest) = names.split_first()?;
    let PartitionDir { partition, kind: Kind::Current } = PartitionDir::parse(first)? else {
        return None;
    };
    let directory = format!("{}/{}", partition.topic, partition.partition);
    Some([&[directory.as_str()], rest].concat().join("/"))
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

pub(crate) fn did_you_mean(path: &str) -> String {
    format!("did you mean {path}?")
}

/// Says which partitions a topic has.
pub(crate) fn partitions(tree: &Tree, topic: &str) -> String {
    let labels = Vec::from_iter(tree.numbered(topic).map(|partition| partition.label.as_str()));
    match labels[..] {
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
