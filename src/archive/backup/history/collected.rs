//! The topics and the segments of some runs.
//!
//! The result doesn't depend on how the runs are grouped. So a stored group of runs, which is a summary, can take their place.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::stretches::{self, Stretch};
use crate::archive::backup::inventory::{Inventory, LogId, Starts, starts};
use crate::archive::backup::manifest::Run;
use crate::archive::backup::names::RunNumber;
use crate::archive::backup::runs::Runs;
use crate::archive::backup::topics::{Stamp, Topics};
use crate::log::LogError;
use crate::units::PartitionId;

#[derive(Debug, Default)]
pub(crate) struct Collected {
    pub(super) topics: BTreeMap<String, TopicHistory>,
    /// It may also have segments of former topics.
    pub(super) inventory: Inventory,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TopicHistory {
    first_id: Option<String>,
    last_id: Option<String>,
    pub(super) last_run: Stamp,
    pub(super) partitions: BTreeMap<PartitionId, Vec<Stretch>>,
    /// The last run of each earlier topic of this name.
    pub(super) earlier_topics: Vec<RunNumber>,
}

/// The first kept run. A summary may have earlier ones too.
pub(crate) struct FirstRun {
    number: RunNumber,
    topics: BTreeMap<String, TopicHistory>,
    starts: Starts,
}

impl FirstRun {
    pub(crate) fn read(runs: &Runs) -> Result<Self, LogError> {
        let run = runs.get(runs.kept.first_run)?;
        let topics: Topics = runs.store.read(&run.contents.topics)?;
        let own = Collected::of_run(&run, &topics, Inventory::default(), |_| true);
        Ok(Self { number: run.number, topics: own.topics, starts: starts(topics.all()) })
    }
}

impl Collected {
    pub(super) fn of_run(
        run: &Run,
        topics: &Topics,
        inventory: Inventory,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Self {
        let mut collected = Self { inventory, ..Self::default() };
        for (name, topic) in topics.current.iter().filter(|(name, _)| is_wanted(name)) {
            let stretch = |(partition, log)| {
                (partition, vec![Stretch::new(LogId::new(name, partition, log), log, topic, run)])
            };
            let history = TopicHistory {
                first_id: topic.id.clone(),
                last_id: topic.id.clone(),
                last_run: run.stamp(),
                partitions: topic.logs.iter().map(|(partition, log)| stretch((*partition, log))).collect(),
                earlier_topics: Vec::new(),
            };
            collected.topics.insert(name.clone(), history);
        }
        collected
    }

    pub(crate) fn segment_count(&self) -> usize {
        self.inventory.segment_count()
    }

    /// Adds later runs.
    pub(crate) fn append(&mut self, later: Self) {
        for (name, later) in later.topics {
            match self.topics.get_mut(&name) {
                Some(history) => history.append(later),
                None => _ = self.topics.insert(name, later),
            }
        }
        self.inventory.append(later.inventory);
    }

    /// Drops what the runs before `first` have added, as far as that one doesn't need it.
    ///
    /// Returns false if a part has stayed: `first` lacks a topic that was hidden then, and so doesn't tell where its logs begin.
    pub(crate) fn begin_with(&mut self, first: &FirstRun) -> bool {
        self.inventory.retain(|log, segment| {
            segment.run > first.number || first.starts.get(log).is_some_and(|start| segment.name.end > *start)
        });
        self.topics.retain(|_, history| history.last_run.number >= first.number);
        let mut is_exact = true;
        for (name, history) in &mut self.topics {
            is_exact &= history.begin_with(first.number, first.topics.get(name));
        }
        is_exact
    }
}

impl TopicHistory {
    fn append(&mut self, mut later: Self) {
        let is_replaced =
            self.last_id.as_ref().zip(later.first_id.as_ref()).is_some_and(|(old, new)| old != new);
        if is_replaced || !later.earlier_topics.is_empty() {
            self.partitions.clear();
        }
        self.earlier_topics.extend(is_replaced.then_some(self.last_run.number));
        self.earlier_topics.append(&mut later.earlier_topics);
        self.last_id = later.last_id;
        self.last_run = later.last_run;
        for (partition, later) in later.partitions {
            stretches::append(self.partitions.entry(partition).or_default(), later);
        }
    }

    /// `first` is the topic in that run alone.
    fn begin_with(&mut self, run: RunNumber, first: Option<&Self>) -> bool {
        let had_earlier_topics = !self.earlier_topics.is_empty();
        self.earlier_topics.retain(|last| *last >= run);
        if had_earlier_topics && self.earlier_topics.is_empty() {
            self.first_id.clone_from(&self.last_id);
        }
        let mut is_exact = true;
        self.partitions.retain(|partition, stretches| {
            stretches.retain(|stretch| stretch.last_run.number >= run);
            if let Some(stretch) = stretches.first_mut().filter(|stretch| stretch.first_run.number < run) {
                match first.and_then(|first| first.partitions.get(partition)?.first()) {
                    Some(own) if own.id == stretch.id => stretch.begin_with(own),
                    _ => is_exact = false,
                }
            }
            !stretches.is_empty()
        });
        is_exact
    }
}
