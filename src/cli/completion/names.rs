//! Finds the names in a source that a user may be typing. It reads no records of a cluster.

use crate::cli::args::OptionArgs;
use crate::cli::mount::open_named;
use crate::fs::mounted::Fs;
use crate::fs::names::node::{AllItem, Item, Node};
use crate::fs::names::suggest::UNLISTED;

/// Names in `by-time` that are valid for any log. Listing its days would take a round trip for each.
const PERIODS: [&str; 5] =
    ["today.jsonl", "yesterday.jsonl", "last-10m.jsonl", "last-1h.jsonl", "last-1d.jsonl"];
/// The names in a partition that are worth offering besides [`UNLISTED`].
const IN_PARTITION: [&str; 6] = ["by-offset/", "offsets/", "tail", "info", "info.json", "problems"];

/// A kind of names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Names {
    Topics,
    /// Topics, and after a slash their partitions.
    Partitions,
    /// Paths as in a mount.
    Paths,
    Groups,
}

impl Names {
    /// Returns the paths in the directory that `typed` names before its last slash. A subdirectory ends with a slash.
    pub(super) fn find(self, source: &str, options: &OptionArgs, typed: &str) -> Option<Vec<String>> {
        let fs = open_named(source, options).ok()?;
        let directory = &typed[..typed.rfind('/').map_or(0, |slash| slash + 1)];
        let names = match self {
            Self::Groups => return groups(&fs),
            Self::Paths => in_directory(&fs, &fs.resolve(directory).ok()?)?,
            Self::Partitions if !directory.is_empty() => {
                let tree = fs.source.tree();
                tree.topics
                    .get(directory.trim_end_matches('/'))?
                    .iter()
                    .map(|one| one.label.clone())
                    .collect()
            }
            Self::Topics | Self::Partitions => fs.source.tree().topics.keys().cloned().collect(),
        };
        let is_hidden = |name: &String| name.starts_with('.') && typed == directory;
        Some(
            names
                .into_iter()
                .filter(|name| !is_hidden(name))
                .map(|name| format!("{directory}{name}"))
                .collect(),
        )
    }
}

fn groups(fs: &Fs) -> Option<Vec<String>> {
    Some(match fs.source.brokers() {
        Some(cluster) => cluster.groups().ok()?.found.into_iter().map(|group| group.name).collect(),
        None => fs.groups().ok()?.groups.iter().map(|lag| lag.group.name.clone()).collect(),
    })
}

fn in_directory(fs: &Fs, directory: &Node) -> Option<Vec<String>> {
    let listed = || {
        let entries = fs.list_sorted(directory).ok()?.into_iter();
        let names = entries
            .map(|entry| entry.name.to_string_lossy().into_owned() + if entry.is_dir { "/" } else { "" });
        Some(names.collect::<Vec<_>>())
    };
    let unlisted = UNLISTED.into_iter().filter(|name| *name != "all" || matches!(directory, Node::Topic(_)));
    let unlisted = unlisted
        .map(|name| format!("{name}{}", if name == "all" || name.starts_with("by-") { "/" } else { "" }));
    let mut names: Vec<_> = match directory {
        Node::Topic(_) => listed()?.into_iter().chain(unlisted).collect(),
        // Their listings would ask a cluster for offsets.
        Node::All(_) => unlisted.collect(),
        Node::Partition(_) if fs.source.read_cost().is_far() => {
            unlisted.chain(IN_PARTITION.map(str::to_owned)).collect()
        }
        Node::Partition(_) => listed()?.into_iter().chain(unlisted).collect(),
        Node::Of(_, Item::ByTime) | Node::OfAll(_, AllItem::ByTime) => PERIODS.map(str::to_owned).into(),
        Node::Of(_, Item::ByKey | Item::Times(_) | Item::Range(_)) | Node::OfAll(..) => return None,
        _ => listed()?,
    };
    names.sort_unstable();
    names.dedup();
    Some(names)
}
