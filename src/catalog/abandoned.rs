//! Partitions that a broker has renamed to `-stray` or `-delete`. It no longer serves them, but they may be the last copy of
//! their records. Every command takes its words about them, and the line that rescues them, from here.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::Arc;

use serde::Serialize;

use crate::catalog::{Catalog, Tree};
use crate::format::names::MAX_DIR_LEN;
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::log::partition::Partition;
use crate::log::pattern::Pattern;
use crate::storage::files::name_of;
use crate::units::PartitionId;
use crate::units::printable::{counted, quoted};

/// Partitions of one topic that a broker has abandoned for the same reason. Its text is a sentence that ends with `rescue`.
#[derive(Debug, Serialize)]
pub(crate) struct Abandoned {
    #[serde(skip)]
    pub(crate) topic: String,
    pub(crate) reason: Reason,
    pub(crate) partitions: Vec<PartitionId>,
    /// The size of the logs; `None` if one can't be listed, or lies on a file system that may hang.
    pub(crate) bytes: Option<u64>,
    /// The command that copies them to a new data directory, quoted for a shell.
    pub(crate) rescue: String,
    /// Never empty. Several brokers may have a copy of the same partition.
    #[serde(skip)]
    pub(crate) copies: Vec<Arc<Partition>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Reason {
    /// The topic was deleted, or the partition has moved to another broker.
    Deleted,
    /// The cluster's metadata doesn't give the partition to this broker.
    Stray,
}

impl Catalog {
    /// Returns the abandoned partitions of all topics.
    pub(crate) fn abandoned(&self) -> Vec<Abandoned> {
        let tree = self.tree();
        tree.topics.keys().flat_map(|topic| self.abandoned_of(&tree, topic)).collect()
    }

    /// Returns the abandoned partitions of a topic, unless they are empty. Reads no file if there are none.
    pub(crate) fn abandoned_of(&self, tree: &Tree, topic: &str) -> Vec<Abandoned> {
        let all = tree.topics.get(topic).map_or(&[][..], Vec::as_slice);
        // A topic must stay readable while one of its file systems hangs. So if it has several, copies on remote ones are not opened.
        let device = |copy: &Partition| tree.remote_device(copy.origin.path());
        let is_spread = all.windows(2).any(|pair| device(&pair[0]) != device(&pair[1]));
        let may_read = |copy: &Partition| !is_spread || device(copy).is_none();
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let mut counts: HashMap<_, usize> = HashMap::new();
        for copy in all {
            let Some(reason) = Reason::of(copy) else { continue };
            if reason == Reason::Deleted && has_moved(tree, copy, may_read) {
                continue;
            }
            // One rescue must not mix two topics of one name, and can't take a partition twice from one directory.
            let id = if may_read(copy) { copy.topic_id() } else { None };
            let count = counts.entry((reason, id, copy.source_name(), copy.name.partition)).or_default();
            *count += 1;
            groups.entry((reason, id, *count)).or_default().push(copy.clone());
        }
        let mut found = Vec::new();
        for ((reason, ..), copies) in groups {
            let bytes: Option<u64> =
                copies.iter().map(|copy| if may_read(copy) { bytes_of(copy) } else { None }).sum();
            if bytes == Some(0) {
                continue;
            }
            let mut partitions = Vec::from_iter(copies.iter().map(|copy| copy.name.partition));
            partitions.dedup();
            let rescue = self.rescue_line(topic, &labels(reason, &copies, all), found.len());
            found.push(Abandoned { topic: topic.to_owned(), reason, partitions, bytes, rescue, copies });
        }
        found
    }

    /// Returns the error for a name, pattern or path that selects nothing. `cause` is used unless its partitions were abandoned.
    pub(crate) fn absence(&self, name: &str, cause: &str) -> String {
        format!("{name}: {}", self.rescue_advice(name).as_deref().unwrap_or(cause))
    }

    /// Describes the abandoned partitions that a name, pattern or path means, unless it also means a partition in use.
    pub(crate) fn rescue_advice(&self, path: &str) -> Option<String> {
        let mut names = path.split('/').filter(|name| !name.is_empty());
        let topic = names.next()?;
        let label = names.next().filter(|name| !name.starts_with(char::is_alphabetic));
        let pattern = Pattern::parse(&format!("{topic}/{}", label.unwrap_or("all"))).ok()?;
        let is_meant = |copy: &Arc<Partition>| {
            // A broker shortens a long topic to make room for the suffix.
            let is_shortened = name_of(copy.origin.path()).len() == MAX_DIR_LEN;
            (pattern.selects_topic(&copy.name.topic) || is_shortened && topic.starts_with(&copy.name.topic))
                && pattern.matches_label(&copy.name.partition.to_string())
        };
        let tree = self.tree();
        let mut sentences = Vec::new();
        for (topic, _) in tree.topics.iter().filter(|(_, copies)| copies.iter().any(is_meant)) {
            if tree.numbered(topic).any(is_meant) {
                return None;
            }
            let meant =
                self.abandoned_of(&tree, topic).into_iter().filter(|one| one.copies.iter().any(is_meant));
            sentences.extend(meant.map(|one| one.to_string()));
        }
        (!sentences.is_empty()).then(|| sentences.join("; "))
    }

    /// `index` counts the rescues of this topic, each of which needs a directory of its own.
    fn rescue_line(&self, topic: &str, labels: &[&str], index: usize) -> String {
        let number = if index == 0 { String::new() } else { (index + 1).to_string() };
        let mut words = vec![format!("rescued{number}-{topic}"), self.spec.clone()];
        words.extend(labels.iter().map(|label| format!("{topic}/{label}")));
        if words.iter().any(|word| word.starts_with('-')) {
            words.insert(1, "--".to_owned());
        }
        format!("topicfs salvage -o {}", Vec::from_iter(words.iter().map(quoted)).join(" "))
    }
}

impl Abandoned {
    /// Returns the warning for a reader of the topic.
    pub(crate) fn gap(&self) -> Gap {
        Gap::at(self.copies[0].source_name(), Cause::OtherReplica, self.to_string())
    }
}

impl fmt::Display for Abandoned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { topic, reason, rescue, .. } = self;
        let partitions = counted(self.partitions.len(), &format!("{} partition", reason.name()));
        let size = self.bytes.map(|bytes| format!(" ({})", counted(bytes, "byte"))).unwrap_or_default();
        let fate = match reason {
            Reason::Deleted => "a running broker soon removes",
            Reason::Stray => "the broker no longer serves",
        };
        write!(f, "{topic} has {partitions} on disk{size}, which {fate}. Save the records with `{rescue}`")
    }
}

impl Reason {
    fn of(copy: &Partition) -> Option<Self> {
        match copy.label.split(['.', '-']).nth(1)? {
            "delete" => Some(Self::Deleted),
            "stray" => Some(Self::Stray),
            _ => None,
        }
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Deleted => "deleted",
            Self::Stray => "stray",
        }
    }
}

/// Whether the partition in use continues this copy, as after a move between disks.
fn has_moved(tree: &Tree, copy: &Partition, may_read: impl Fn(&Partition) -> bool) -> bool {
    tree.partition(&copy.name.topic, &copy.name.partition.to_string()).is_some_and(|current| {
        may_read(copy)
            && may_read(current)
            && copy.topic_id().is_some_and(|id| current.topic_id() == Some(id))
            && matches!((copy.log_end(), current.log_end()), (Ok(old), Ok(new)) if old <= new)
    })
}

fn bytes_of(copy: &Partition) -> Option<u64> {
    match copy.segments().and_then(|all| all.iter().map(|segment| segment.stored_len()).sum()) {
        // The directory was removed or renamed since it was listed.
        Err(LogError::Stale { .. }) => Some(0),
        bytes => bytes.ok(),
    }
}

/// Returns labels or a pattern that select exactly `copies` among all of their topic.
fn labels<'a>(reason: Reason, copies: &'a [Arc<Partition>], all: &[Arc<Partition>]) -> Vec<&'a str> {
    if all.iter().filter(|copy| Reason::of(copy) == Some(reason)).count() > copies.len() {
        return copies.iter().map(|copy| copy.label.as_str()).collect();
    }
    match reason {
        Reason::Deleted => vec!["*.delete*"],
        Reason::Stray => vec!["*.stray*"],
    }
}
