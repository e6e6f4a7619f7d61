//! Finds the partitions that names and patterns such as `orders`, `orders/3` and `'pay*'` select.

use std::collections::HashSet;
use std::sync::Arc;

use crate::catalog::Tree;
use crate::format::key_hash::KeyHash;
use crate::log::gap::{Cause, Gap};
use crate::log::partition::Partition;
use crate::log::pattern::{Pattern, warning_of_copies};
use crate::opened::hints;
use crate::opened::source::Opened;
use crate::opened::topic_gaps;
use crate::reader::error::Error;
use crate::units::PartitionId;

/// The names that the user has given, and the partitions that they have selected so far.
pub(crate) struct Names {
    names: Vec<Pattern>,
    tree: Arc<Tree>,
    /// The partitions of the last tree that was looked at. They are kept, so that their addresses stay unique.
    known: Vec<Arc<Partition>>,
    is_first_look: bool,
}

/// A partition to read.
pub(crate) struct Selected {
    pub(crate) partition: Arc<Partition>,
    /// The number of its topic's partitions, as far as the source has them.
    siblings: PartitionId,
}

impl Names {
    /// Fails for a name that selects nothing.
    pub(crate) fn new(opened: &Opened, names: &[String]) -> Result<Self, Error> {
        let (tree, all) = (opened.source.tree(), ["*".to_owned()]);
        let parsed = Pattern::parse_all(if names.is_empty() { &all } else { names });
        let parsed =
            parsed.map_err(|error| Error::argument(format!("{error}; --from and --to choose records")))?;
        let selection = Self { names: parsed, tree, known: Vec::new(), is_first_look: true };
        let (tree, unlisted) = (&selection.tree, selection.unlisted());
        let selects_any = |name: &Pattern| {
            tree.topics
                .keys()
                .flat_map(|topic| tree.with_aliases(topic))
                .any(|partition| selects(name, tree, partition))
        };
        match selection.names.iter().find(|name| !selects_any(name)) {
            // The partitions may be those that can't be listed.
            Some(Pattern { text, .. }) if !names.is_empty() && unlisted.is_empty() => Err(Error::argument(
                hints::absence(opened, text, "the source has no such topic or partition"),
            )),
            Some(_) if unlisted.is_empty() => {
                Err(Error::argument("the source has no topic to search, or none that this user may see"))
            }
            _ => Ok(selection),
        }
    }

    /// Returns the selected partitions that no earlier call has returned, in the order of their names.
    pub(crate) fn take_new(&mut self, opened: &Opened) -> Vec<Selected> {
        let is_first_look = std::mem::take(&mut self.is_first_look);
        if !is_first_look {
            let old = std::mem::replace(&mut self.tree, opened.source.tree());
            if Arc::ptr_eq(&old, &self.tree) {
                return Vec::new();
            }
        }
        let known: HashSet<_> = self.known.iter().map(Arc::as_ptr).collect();
        let mut new = Vec::new();
        for topic in self.tree.topics.keys() {
            let partitions = self.tree.with_aliases(topic);
            let siblings = partitions.last().map_or(0, |last| last.name.partition.saturating_add(1));
            // A pattern may match both labels of a chosen copy.
            let mut places = HashSet::new();
            let is_selected = |partition: &&Arc<Partition>| {
                // A leftover that appears later is a partition that is being created, or one that was read already.
                let may_be_implied = is_first_look || partition.label.parse::<PartitionId>().is_ok();
                let mut names = self.names.iter().filter(|name| may_be_implied || name.label().is_some());
                names.any(|name| selects(name, &self.tree, partition))
                    && places.insert((partition.name.partition, partition.origin.path().to_owned()))
                    && !known.contains(&Arc::as_ptr(partition))
            };
            new.extend(
                partitions
                    .into_iter()
                    .filter(is_selected)
                    .map(|one| Selected { partition: one.clone(), siblings }),
            );
        }
        self.known.extend(new.iter().map(|one| one.partition.clone()));
        new
    }

    /// Returns the gaps that lie in none of the selected partitions.
    pub(crate) fn gaps(&self, opened: &Opened) -> Vec<Gap> {
        let tree = opened.source.tree();
        let is_whole = |topic: &&String| {
            self.names.iter().any(|name| name.label().is_none() && name.selects_topic(topic))
        };
        let of_topics = self
            .tree
            .topics
            .keys()
            .filter(is_whole)
            .flat_map(|topic| topic_gaps::of_topic(opened, &tree, topic));
        let single = self.names.iter().filter_map(|name| name.text.split_once('/'));
        self.unlisted()
            .into_iter()
            .chain(of_topics)
            .chain(
                single.flat_map(|(topic, label)| topic_gaps::beside_partition(opened, &tree, topic, label)),
            )
            .chain(self.names.iter().filter_map(|name| self.copies(name)))
            .collect()
    }

    fn copies(&self, name: &Pattern) -> Option<Gap> {
        let all =
            self.tree.topics.values().flatten().filter(|partition| selects(name, &self.tree, partition));
        let warning =
            warning_of_copies(all.map(|partition| (partition.name.topic.as_str(), partition.label.as_str())));
        warning
            .filter(|_| name.label().is_some())
            .map(|text| Gap::at(name.text.as_ref(), Cause::Unexplained, text))
    }

    /// Returns the places that may have selected partitions which the source doesn't list.
    fn unlisted(&self) -> Vec<Gap> {
        let is_selected = |topic: &str| self.names.iter().any(|name| name.selects_topic(topic));
        [self.tree.archive_gaps(), &self.tree.listing_gaps(&is_selected)].concat()
    }
}

impl Selected {
    /// Whether one of the usual producers would put a key into this partition.
    pub(crate) fn is_named_by(&self, key: &[u8]) -> bool {
        KeyHash::ALL
            .iter()
            .any(|hash| hash.partition(key, self.siblings) == Some(self.partition.name.partition))
    }
}

/// Leftovers such as `0.delete` have to be named, unless the topic has nothing else.
fn selects(name: &Pattern, tree: &Tree, partition: &Partition) -> bool {
    let topic = &partition.name.topic;
    let is_in_use =
        || partition.label.parse::<PartitionId>().is_ok() || tree.numbered(topic).next().is_none();
    name.selects_topic(topic)
        && name.matches_label(&partition.label)
        && (name.label().is_some() || is_in_use())
}
