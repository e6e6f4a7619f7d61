//! All topics and partitions of a catalog at one moment, and the gaps that their listing reveals.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::catalog::replicas::labels::FIRST_COPY;
use crate::catalog::replicas::{self, Choices};
use crate::format::names::{Kind, PartitionDir};
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::log::metadata::{Cluster, TopicInCluster};
use crate::log::partition::Partition;
use crate::log::problem::{Kind as ProblemKind, Problem};
use crate::log::source::PartitionList;
use crate::storage::files::name_of;
use crate::units::PartitionId;

/// All topics at one moment.
#[derive(Debug, Default)]
pub struct Tree {
    /// Topics by name. Partitions are sorted by number, with which labels begin.
    pub topics: BTreeMap<String, Vec<Arc<Partition>>>,
    /// Problems of the data directories.
    pub notes: Vec<Problem>,
    /// Directories that could not be listed, and why.
    pub unlisted: Vec<(PathBuf, io::ErrorKind)>,
    /// Devices of the paths that may stop answering.
    pub(super) remote: HashMap<PathBuf, u64>,
    /// For each topic whose partitions are all in one source, the name of that source.
    pub(super) common_sources: HashMap<String, Arc<Path>>,
    pub(super) choices: Choices,
    /// The chosen copies once more, with labels such as `0.source-2`. They are sorted like `topics`.
    pub(super) aliases: HashMap<String, Vec<Arc<Partition>>>,
    /// The faults of the archives, which may concern any partition.
    pub(super) archive_gaps: Vec<Gap>,
    /// The places that can't be listed, each with its topic if it has only one.
    pub(super) listing_gaps: Vec<(Option<String>, Gap)>,
}

impl Tree {
    /// The partition of `topic` with `label`.
    pub fn partition(&self, topic: &str, label: &str) -> Option<&Arc<Partition>> {
        let number: PartitionId = label.split(['.', '-']).next()?.parse().ok()?;
        let mut same =
            with_number(self.topics.get(topic)?, number).chain(with_number(self.aliases(topic), number));
        same.find(|partition| partition.label == label)
    }

    /// Whether a topic has several partitions with this number, such as `0` and `0.stray`.
    pub(crate) fn has_copies(&self, topic: &str, number: PartitionId) -> bool {
        self.topics.get(topic).is_some_and(|all| with_number(all, number).count() > 1)
    }

    /// The chosen copies of a topic under their second labels. `topics` has each copy only once.
    pub(crate) fn aliases(&self, topic: &str) -> &[Arc<Partition>] {
        self.aliases.get(topic).map_or(&[], Vec::as_slice)
    }

    /// The partitions of a topic under all of their labels, in order.
    pub(crate) fn with_aliases(&self, topic: &str) -> Vec<&Arc<Partition>> {
        self.sorted(topic, self.aliases(topic).iter())
    }

    /// The partitions in a topic's directory. If `0` is the first copy, `*/log` shouldn't find it again as `0.source-1`.
    pub(crate) fn listed(&self, topic: &str) -> Vec<&Arc<Partition>> {
        self.sorted(topic, self.aliases(topic).iter().filter(|alias| !alias.label.ends_with(FIRST_COPY)))
    }

    fn sorted<'a>(
        &'a self,
        topic: &str,
        aliases: impl Iterator<Item = &'a Arc<Partition>>,
    ) -> Vec<&'a Arc<Partition>> {
        let mut all: Vec<_> = self.topics.get(topic).into_iter().flatten().chain(aliases).collect();
        all.sort_by_key(|partition| (partition.name.partition, &partition.label));
        all
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Arc<Partition>> {
        self.topics.values().chain(self.aliases.values()).flatten()
    }

    /// The faults of the archives. Nothing tells which topics the missing files belonged to.
    pub(crate) fn archive_gaps(&self) -> &[Gap] {
        &self.archive_gaps
    }

    /// Returns the places that can't be listed, and that may have partitions of a wanted topic.
    pub(crate) fn listing_gaps(&self, is_wanted: &dyn Fn(&str) -> bool) -> Vec<Gap> {
        let wanted = self.listing_gaps.iter().filter(|(topic, _)| topic.as_deref().is_none_or(is_wanted));
        wanted.map(|(_, gap)| gap.clone()).collect()
    }

    /// Returns the gaps of a partition that its other copies reveal. A copy that the user names by its label has none.
    pub(crate) fn replica_gaps(&self, partition: &Partition) -> &[Gap] {
        let choice = self.choices.get(&partition.name.topic).zip(partition.label.parse().ok());
        choice.map_or(&[], |(choice, number)| choice.gaps(number))
    }

    /// Reports a chosen copy that another one has overtaken. Other file systems that may hang are not asked.
    pub(crate) fn outdated_choice(&self, chosen: &Partition) -> Option<Gap> {
        let topic = &chosen.name.topic;
        let choice = self.choices.get(topic)?;
        let mut others = with_number(self.topics.get(topic)?, chosen.label.parse().ok()?).filter(|other| {
            self.remote_device(other.origin.path())
                .is_none_or(|device| Some(device) == self.remote_device(chosen.origin.path()))
        });
        others.find_map(|other| choice.overtaken(chosen, other))
    }

    /// Reports partitions that have this topic's name, but different ids.
    pub(crate) fn mixed_topics(&self, topic: &str) -> Option<Gap> {
        // A choice has compared the ids already.
        let partitions: Vec<_> = self.numbered(topic).filter(|_| !self.choices.contains_key(topic)).collect();
        replicas::mixed_topics(&partitions)
    }

    /// The partitions of `topic` in the order of their numbers, without leftovers such as `0.delete`.
    pub(crate) fn numbered(&self, topic: &str) -> impl Iterator<Item = &Arc<Partition>> {
        let partitions = self.topics.get(topic).into_iter().flatten();
        partitions.filter(|partition| partition.label.parse::<PartitionId>().is_ok())
    }

    /// Returns the configuration of a topic in its cluster, or else the one that a copy or a backup has noted.
    pub(crate) fn described(&self, cluster: &Cluster, topic: &str) -> TopicInCluster {
        let known = cluster.of_topic(topic);
        let first = self.numbered(topic).next().filter(|_| known.id.is_none());
        first.and_then(|first| first.noted_configs()).unwrap_or(known)
    }

    /// Names the source that holds a partition. A partition on a remote file system of its own counts as a source.
    pub(super) fn source_of(&self, partition: &Partition) -> Arc<Path> {
        let (path, source) = (partition.origin.path(), partition.source_name());
        let own_device = self.remote.get(path).filter(|own| self.remote.get(&**source) != Some(own));
        own_device.map_or_else(|| source.clone(), |_| path.into())
    }

    pub(super) fn add_problems(&mut self, list: &PartitionList) {
        self.notes.extend_from_slice(&list.problems);
        self.unlisted.extend_from_slice(&list.unlisted);
        self.remote.extend(list.remote.iter().map(|(path, device)| (path.clone(), *device)));
        for (index, problem) in
            list.problems.iter().enumerate().filter(|(_, one)| one.kind == ProblemKind::Unreadable)
        {
            let of_directory = || Some(PartitionDir::parse(name_of(&problem.file))?.partition.topic);
            let topic = list.failed_topics.get(&index).cloned().or_else(of_directory);
            self.listing_gaps.push((topic, Gap::new(Cause::Unreadable, problem.clone())));
        }
    }

    pub(super) fn find_common_sources(&self) -> HashMap<String, Arc<Path>> {
        let common = |topic: &String| {
            let mut sources = self.numbered(topic).map(|partition| self.source_of(partition));
            let first = sources.next()?;
            sources.all(|other| other == first).then(|| (topic.clone(), first))
        };
        self.topics.keys().filter_map(common).collect()
    }

    /// The device of a partition's path, or of one that SOURCE named, if it may stop answering, as network file systems do.
    pub fn remote_device(&self, path: &Path) -> Option<u64> {
        self.remote.get(path).copied()
    }

    /// Checks that all partitions of a topic could be listed. Otherwise a file that merges them would lack records.
    ///
    /// # Errors
    /// The I/O error of the first directory that could not be listed.
    pub fn check_listed(&self, topic: &str) -> Result<(), LogError> {
        let is_of_topic = |path: &Path| {
            let dir = path.file_name().and_then(|name| PartitionDir::parse(name.to_str()?));
            dir.is_some_and(|dir| dir.kind == Kind::Current && dir.partition.topic == topic)
        };
        match self.unlisted.iter().find(|(path, _)| is_of_topic(path)) {
            Some((path, kind)) => {
                Err(LogError::Io { path: path.clone(), action: "list", source: (*kind).into() })
            }
            None => Ok(()),
        }
    }

    /// Whether anything in it may stop answering.
    pub fn may_hang(&self) -> bool {
        !self.remote.is_empty()
    }
}

fn with_number(sorted: &[Arc<Partition>], number: PartitionId) -> impl Iterator<Item = &Arc<Partition>> {
    let from = sorted.partition_point(|partition| partition.name.partition < number);
    sorted[from..].iter().take_while(move |partition| partition.name.partition == number)
}
