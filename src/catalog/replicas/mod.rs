//! Chooses the copy of a partition that Kafka would serve, if several sources have one.
//!
//! The topic's current id decides first (KIP-516), then the leader epoch of the last batch (KIP-101), then the end offset.
//! The order of the sources never decides. A choice stays until a copy of the topic's partitions comes or goes, so that open
//! files keep their bytes.
//!
//! | module | content |
//! |---|---|
//! | `standing` | how far one copy has come, and how it differs from the chosen one |
//! | `labels` | the names of the copies in a mount |

pub(super) mod labels;
mod standing;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::convert::Infallible;
use std::sync::Arc;

use crate::format::uuid::Uuid;
use crate::log::gap::{Cause, Gap};
use crate::log::listed::SharedSource;
use crate::log::partition::Partition;
use crate::log::source::{Origin, PartitionInfo, PartitionList};
use crate::threads::side_by_side::Crew;
use crate::units::{Offset, PartitionId};
use standing::{HOW_TO_CHOOSE, Standing};

/// The choices for the topics that have several copies of some partition.
pub(super) type Choices = HashMap<String, Arc<Choice>>;

/// A partition as a source lists it, and the index of that source.
type Listed = (usize, PartitionInfo);

/// The choice for one topic.
#[derive(Debug)]
pub(super) struct Choice {
    /// Sorted by partition.
    copies: Vec<Listed>,
    /// A partition that only a deleted topic has is left out.
    chosen: BTreeMap<PartitionId, Chosen>,
}

#[derive(Debug)]
struct Chosen {
    copy: Listed,
    /// The other candidates, and their end offsets at the time of the choice.
    rivals: Vec<(Origin, Offset)>,
    gaps: Vec<Gap>,
}

/// The things that choosing needs of a catalog.
pub(super) struct Sources<'a> {
    pub(super) shared: &'a [Arc<SharedSource>],
    pub(super) lists: &'a [Arc<PartitionList>],
    pub(super) crew: Crew,
    /// Returns a topic's id in the cluster's metadata.
    pub(super) current_id: &'a (dyn Fn(&str) -> Option<Uuid> + Sync),
}

/// The id that counts as a topic's current one.
#[derive(Clone, Copy)]
enum CurrentId {
    /// No two copies have different ids.
    Common,
    ByMetadata(Uuid),
    /// That of the newest record.
    Guessed(Uuid),
}

impl Choice {
    /// Returns the gaps that the other copies reveal.
    pub(super) fn gaps(&self, partition: PartitionId) -> &[Gap] {
        self.chosen.get(&partition).map_or(&[], |chosen| &chosen.gaps)
    }

    /// Reports a copy that has grown beyond the chosen one, whose broker has stopped.
    pub(super) fn overtaken(&self, chosen: &Partition, other: &Partition) -> Option<Gap> {
        let (_, then) = self
            .chosen
            .get(&chosen.name.partition)?
            .rivals
            .iter()
            .find(|(origin, _)| *origin == other.origin)?;
        let end = other.log_end().ok().filter(|end| end != then)?;
        let text = format!(
            "this replica has grown beyond {} since the source was opened. Open or mount it again",
            chosen.origin.path().display()
        );
        (end > chosen.log_end().ok()? && !chosen.is_in_use())
            .then(|| Gap::at(other.origin.path(), Cause::UnknownReplica, text))
    }

    fn is_chosen(&self, source: usize, info: &PartitionInfo) -> bool {
        let chosen = self.chosen.get(&info.name.partition);
        chosen.is_some_and(|Chosen { copy, .. }| copy.0 == source && copy.1 == *info)
    }

    fn has_several(&self, partition: PartitionId) -> bool {
        let first = self.copies.partition_point(|(_, info)| info.name.partition < partition);
        self.copies.get(first + 1).is_some_and(|(_, info)| info.name.partition == partition)
    }
}

impl Sources<'_> {
    /// Reads the last batch of each copy, unless `earlier` has a choice among the same copies.
    pub(super) fn choose(&self, earlier: &Choices) -> Choices {
        let mut choices = Choices::new();
        let mut open = Vec::new();
        for (topic, copies) in self.topics_with_copies() {
            match earlier.get(topic).filter(|choice| choice.copies == copies) {
                Some(same) => drop(choices.insert(topic.to_owned(), same.clone())),
                None => open.extend(copies),
            }
        }
        let standings = self.on_all_threads(&open, |(source, info)| {
            Standing::of(*source, Partition::new(info.clone(), self.shared[*source].clone()))
        });
        let topics: Vec<_> =
            standings.chunk_by(|a, b| a.partition.name.topic == b.partition.name.topic).collect();
        choices.extend(self.on_all_threads(&topics, |copies| {
            let topic = &copies[0].partition.name.topic;
            (topic.clone(), Arc::new(choose_in_topic(copies, self.id_of(topic, copies))))
        }));
        choices
    }

    fn topics_with_copies(&self) -> impl Iterator<Item = (&str, Vec<Listed>)> {
        let mut topics: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        for (source, list) in self.lists.iter().enumerate() {
            for info in list.partitions.iter().filter(|info| is_replica(info)) {
                topics.entry(&info.name.topic).or_default().push((source, info));
            }
        }
        topics.into_iter().filter_map(|(topic, mut copies)| {
            copies.sort_by_key(|(_, info)| info.name.partition);
            let has_several = copies.windows(2).any(|pair| pair[0].1.name == pair[1].1.name);
            has_several
                .then(|| (topic, copies.into_iter().map(|(source, info)| (source, info.clone())).collect()))
        })
    }

    fn id_of(&self, topic: &str, copies: &[Standing]) -> CurrentId {
        let ids: BTreeSet<_> = copies.iter().filter_map(|copy| copy.topic_id).collect();
        let newest = copies
            .iter()
            .filter_map(|copy| Some((copy.last.map(|last| last.max_timestamp), copy.topic_id?)))
            .max();
        let Some((_, newest)) = newest.filter(|_| ids.len() > 1) else { return CurrentId::Common };
        let stated = (self.current_id)(topic).filter(|id| ids.contains(id));
        stated.map_or(CurrentId::Guessed(newest), CurrentId::ByMetadata)
    }

    fn on_all_threads<T: Sync, R: Send>(&self, items: &[T], make: impl Fn(&T) -> R + Sync) -> Vec<R> {
        let mut results = Vec::new();
        let Ok(()) = self.crew.each(items, make, |result| {
            results.push(result);
            Ok::<(), Infallible>(())
        });
        results
    }
}

/// Reports partitions of one name that belong to different topics. Only those of several sources are compared.
pub(super) fn mixed_topics(partitions: &[&Arc<Partition>]) -> Option<Gap> {
    let are_together = |pair: &[&Arc<Partition>]| {
        pair[0].source_name() == pair[1].source_name() && pair[0].distinction == pair[1].distinction
    };
    if partitions.windows(2).all(are_together) {
        return None;
    }
    let mut ids = partitions.iter().filter_map(|partition| Some((partition, partition.topic_id()?)));
    let (first, id) = ids.next()?;
    let (other, _) = ids.find(|(_, other)| *other != id)?;
    Some(different_ids(first, other))
}

/// Whether a source lists a partition as one in use, and not as a leftover such as `0.delete`.
fn is_replica(info: &PartitionInfo) -> bool {
    info.label.parse::<PartitionId>().is_ok()
}

fn choose_in_topic(all: &[Standing], id: CurrentId) -> Choice {
    let is_current = |copy: &&Standing| match id {
        CurrentId::Common => true,
        CurrentId::ByMetadata(id) | CurrentId::Guessed(id) => copy.topic_id.is_none_or(|own| own == id),
    };
    let doubt = match id {
        CurrentId::Guessed(id) => {
            let pair = all
                .iter()
                .find(|copy| copy.topic_id == Some(id))
                .zip(all.iter().find(|copy| !is_current(copy)));
            pair.map(|(one, other)| different_ids(&one.partition, &other.partition))
        }
        CurrentId::Common | CurrentId::ByMetadata(_) => None,
    };
    let mut chosen = BTreeMap::new();
    for copies in all.chunk_by(|a, b| a.partition.name == b.partition.name) {
        let mut candidates: Vec<_> = copies.iter().filter(is_current).collect();
        if candidates.is_empty() && doubt.is_some() {
            candidates.extend(copies);
        }
        let competing = candidates.clone();
        candidates.sort_by_cached_key(|copy| Reverse(copy.rank(&competing)));
        let Some((best, others)) = candidates.split_first() else { continue };
        let gaps = doubt.iter().cloned().chain(others.iter().flat_map(|other| other.gaps_of(best))).collect();
        let rivals = others.iter().map(|other| (other.partition.origin.clone(), other.end)).collect();
        chosen.insert(best.partition.name.partition, Chosen { copy: best.listed(), rivals, gaps });
    }
    Choice { copies: all.iter().map(Standing::listed).collect(), chosen }
}

fn different_ids(one: &Partition, other: &Partition) -> Gap {
    let other = other.origin.path().display();
    let text = format!(
        "{other} has another topic id, so it is a copy or belongs to another topic of this name. {HOW_TO_CHOOSE}"
    );
    Gap::at(one.origin.path(), Cause::UnknownReplica, text)
}
