//! Finds the partitions that names and patterns such as `orders`, `orders/3` and `'pay*'` select.

use std::collections::HashSet;
use std::sync::Arc;

use globset::{Glob, GlobMatcher};

use crate::format::key_hash::KeyHash;
use crate::format::schema::InternalTopic;
use crate::fs::gaps;
use crate::fs::mounted::Fs;
use crate::log::catalog::Tree;
use crate::log::gap::Gap;
use crate::log::partition::Partition;
use crate::reader::error::Error;
use crate::units::PartitionId;

/// The names that the user has given, and the partitions that they have selected so far.
pub(crate) struct Names {
    names: Vec<Name>,
    tree: Arc<Tree>,
    /// The partitions of the last tree that was looked at. They are kept, so that their addresses stay unique.
    known: Vec<Arc<Partition>>,
    is_first_look: bool,
}

struct Name {
    text: String,
    topic: GlobMatcher,
    /// `None` for all partitions that are in use.
    label: Option<GlobMatcher>,
}

/// A partition to read.
pub(crate) struct Selected {
    pub(crate) partition: Arc<Partition>,
    /// The number of its topic's partitions, as far as the source has them.
    siblings: PartitionId,
}

impl Names {
    /// Fails for a name that selects nothing.
    pub(crate) fn new(fs: &Fs, names: &[String]) -> Result<Self, Error> {
        let (tree, all) = (fs.source.tree(), ["*".to_owned()]);
        let parsed = if names.is_empty() { &all } else { names }.iter().map(|text| Name::parse(text));
        let selection =
            Self { names: parsed.collect::<Result<_, _>>()?, tree, known: Vec::new(), is_first_look: true };
        let (tree, unlisted) = (&selection.tree, selection.unlisted());
        let selects_any = |name: &Name| {
            tree.topics
                .keys()
                .flat_map(|topic| tree.with_aliases(topic))
                .any(|partition| name.selects(tree, partition))
        };
        match selection.names.iter().find(|name| !selects_any(name)) {
            // The partitions may be those that can't be listed.
            Some(Name { text, .. }) if !names.is_empty() && unlisted.is_empty() => {
                let near = fs.suggest(text).map(|near| format!("; {near}")).unwrap_or_default();
                Err(Error::argument(format!("{text}: the source has no such topic or partition{near}")))
            }
            Some(_) if unlisted.is_empty() => {
                Err(Error::argument("the source has no topic to search, or none that this user may see"))
            }
            _ => Ok(selection),
        }
    }

    /// Returns the selected partitions that no earlier call has returned, in the order of their names.
    pub(crate) fn take_new(&mut self, fs: &Fs) -> Vec<Selected> {
        if !std::mem::take(&mut self.is_first_look) {
            let old = std::mem::replace(&mut self.tree, fs.source.tree());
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
                self.names.iter().any(|name| name.selects(&self.tree, partition))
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
    pub(crate) fn gaps(&self, fs: &Fs) -> Vec<Gap> {
        let call = fs.call();
        let is_whole =
            |topic: &&String| self.names.iter().any(|name| name.label.is_none() && name.selects_topic(topic));
        let of_topics =
            self.tree.topics.keys().filter(is_whole).flat_map(|topic| gaps::of_topic(&call, topic));
        self.unlisted().into_iter().chain(of_topics).collect()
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
        let hashes = [KeyHash::Murmur2, KeyHash::Crc32, KeyHash::Fnv1a];
        hashes.iter().any(|hash| hash.partition(key, self.siblings) == Some(self.partition.name.partition))
    }
}

impl Name {
    fn parse(text: &str) -> Result<Self, Error> {
        let name = text.trim_matches('/');
        let (topic, label) = name.split_once('/').unwrap_or((name, "all"));
        if label.contains('/') {
            return Err(Error::argument(format!(
                "{text}: expected TOPIC or TOPIC/PARTITION; --from and --to choose records"
            )));
        }
        let matcher = |pattern| {
            Glob::new(pattern)
                .map(|glob| glob.compile_matcher())
                .map_err(|error| Error::argument(format!("{text}: {error}")))
        };
        let label = (label != "all").then(|| matcher(label)).transpose()?;
        Ok(Self { text: name.to_owned(), topic: matcher(topic)?, label })
    }

    /// Kafka's own topics are hidden from patterns that don't begin with `_`, as dot files are in a shell.
    fn selects_topic(&self, topic: &str) -> bool {
        self.topic.is_match(topic) && (self.text.starts_with('_') || InternalTopic::of_name(topic).is_none())
    }

    /// Leftovers such as `0.delete` have to be named, unless the topic has nothing else.
    fn selects(&self, tree: &Tree, partition: &Partition) -> bool {
        let topic = &partition.name.topic;
        let is_in_use =
            || partition.label.parse::<PartitionId>().is_ok() || tree.numbered(topic).next().is_none();
        self.selects_topic(topic)
            && self.label.as_ref().map_or_else(is_in_use, |label| label.is_match(&partition.label))
    }
}
