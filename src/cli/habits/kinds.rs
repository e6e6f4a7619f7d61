//! Recognises operands by their kind, and puts each where its command expects it.
//!
//! A *place* is a source, a destination or a mountpoint. All other operands are names: of topics, groups or files, or a pattern.

use std::path::Path;

use clap::Command;

use crate::format::names::{Kind, PartitionDir};
use crate::log::source::spec::CLUSTER_SCHEME;
use crate::mount::FS_TYPE;
use crate::mount::mountinfo::Mounts;

/// The ids of the positional arguments that take a place.
const PLACE_IDS: [&str; 7] = ["source", "sources", "destination", "mountpoint", "a", "b", "second"];
const CLIENT_FILES: [&str; 2] = [".properties", ".conf"];
const DATA_FILES: [&str; 5] = [".log", ".tar", ".tgz", ".gz", ".zst"];

pub(in crate::cli) fn is_place(word: &str) -> bool {
    let path = Path::new(word);
    let is_new_path =
        word.starts_with(['.', '/']) && !path.exists() && path.parent().is_some_and(Path::is_dir);
    word.contains("://")
        || word.starts_with('@')
        || is_cluster(word)
        || path.is_dir()
        || path.is_file() && DATA_FILES.iter().any(|ending| word.ends_with(ending))
        || is_new_path && word.contains('/')
}

fn is_cluster(word: &str) -> bool {
    word.starts_with(CLUSTER_SCHEME)
        || is_address(word)
        || CLIENT_FILES.iter().any(|ending| word.ends_with(ending))
}

/// Whether the word is `HOST:PORT`, as other tools take it.
fn is_address(word: &str) -> bool {
    let port = word.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
    port.is_some_and(|port| port >= 1024) && !word.contains('/')
}

pub(super) fn with_scheme(place: &str) -> String {
    if is_address(place) { format!("{CLUSTER_SCHEME}{place}") } else { place.to_owned() }
}

/// Returns the positions of the operands that take a place.
pub(super) fn slots(command: &Command) -> Vec<usize> {
    let ids = command.get_positionals().map(|arg| arg.get_id().as_str());
    ids.enumerate().filter(|(_, id)| PLACE_IDS.contains(id)).map(|(position, _)| position).collect()
}

/// Splits `kafka://HOST/orders`, `@prod/orders` or `data/orders/0` into the source and the path in it.
pub(super) fn split(word: &str) -> Option<[String; 2]> {
    let after_scheme = word.strip_prefix(CLUSTER_SCHEME).map_or(0, |_| CLUSTER_SCHEME.len());
    let slashes =
        word.match_indices('/').map(|(position, _)| position).filter(|position| *position > after_scheme);
    let mut halves = slashes.map(|position| (&word[..position], word[position + 1..].trim_end_matches('/')));
    let is_split = |(source, path): &(&str, &str)| match after_scheme > 0
        || source.starts_with('@')
        || is_address(source)
    {
        true => !path.is_empty() && !path.starts_with("broker-"),
        false => !Path::new(word).exists() && has_topic(source, path.split('/').next().unwrap_or_default()),
    };
    halves.find(is_split).map(|(source, path)| [source.to_owned(), path.to_owned()])
}

/// Advises a user who has named a path in a mount as the source. The mount's options may change the answer, so no line is offered.
pub(super) fn advice_in_mount(word: &str) -> Option<String> {
    let (mounts, path) = (Mounts::read().ok()?, Path::new(word).canonicalize().ok()?);
    let mount = mounts.containing(&path).filter(|mount| mount.fs_type == FS_TYPE)?;
    Some(format!("commands take no mount, but its source: {}", mount.source))
}

fn has_topic(directory: &str, topic: &str) -> bool {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| partition_of(&entry.path())).any(|(own, _)| own == topic)
}

/// Returns the source and the path that stand for a segment's file, or for a partition's directory.
pub(super) fn of_log(word: &str) -> Option<[String; 2]> {
    let path = Path::new(word);
    let parent = path.parent()?;
    let name = |(topic, partition)| format!("{topic}/{partition}");
    if path.is_file() && is_place(word) && word.ends_with(".log") {
        // A segment outside a partition's directory has no topic of its own.
        let partition = path.canonicalize().ok()?.parent().and_then(partition_of);
        return Some([word.to_owned(), partition.map_or_else(|| "*".to_owned(), name)]);
    }
    let parent = parent.to_str().filter(|parent| !parent.is_empty()).unwrap_or(".");
    Some([parent.to_owned(), name(partition_of(path).filter(|_| path.is_dir())?)])
}

/// Returns the format of records that a file's name asks for.
pub(super) fn format_of(file: &str) -> Option<&'static str> {
    let extension = Path::new(file).extension()?;
    ["jsonl", "csv", "tsv", "txt"]
        .into_iter()
        .find(|format| extension == *format)
        .or((extension == "json").then_some("jsonl"))
}

fn partition_of(directory: &Path) -> Option<(String, i32)> {
    let PartitionDir { partition, kind } = PartitionDir::parse(directory.file_name()?.to_str()?)?;
    (kind == Kind::Current).then_some((partition.topic, partition.partition))
}

/// Moves the places to the `slots`. Operands that may be right stay as they are.
pub(super) fn arrange(command: &str, slots: &[usize], operands: &mut Vec<String>) {
    let positions = Vec::from_iter((0..operands.len()).filter(|position| is_place(&operands[*position])));
    if positions.len() <= slots.len() && positions.iter().any(|position| !slots.contains(position)) {
        let (places, names) =
            std::mem::take(operands).into_iter().partition::<Vec<_>, _>(|word| is_place(word));
        *operands = names;
        for (slot, place) in slots.iter().zip(places) {
            operands.insert(operands.len().min(*slot), place);
        }
    }
    match (command, operands.as_mut_slice()) {
        ("mount" | "backup", [first, second, ..]) if !is_cluster(first) && is_cluster(second) => {
            std::mem::swap(first, second);
        }
        ("restore", [first, second, ..])
            if is_cluster(first) && is_place(second) && !is_cluster(second) && !second.starts_with('@') =>
        {
            std::mem::swap(first, second);
        }
        ("mount", [first, second])
            if is_empty_directory(first) && is_place(second) && !is_empty_directory(second) =>
        {
            std::mem::swap(first, second);
        }
        ("append", [_, names @ ..]) => names.sort_by_key(|name| Path::new(name).is_file()),
        _ => {}
    }
}

fn is_empty_directory(word: &str) -> bool {
    std::fs::read_dir(word).is_ok_and(|mut entries| entries.next().is_none())
}
