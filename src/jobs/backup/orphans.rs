//! The segments whose documents are lost with their copies. If the source no longer has their topic, they may be its last copy.
//!
//! Readers can't use them as a run, but `topicfs dump` reads each one. They stay until `--forget`.

use std::collections::{BTreeMap, HashMap};
use std::ops::{ControlFlow, RangeInclusive};

use super::draft::DraftRun;
use crate::archive::backup::names::{self, RunNumber, SegmentName};
use crate::archive::backup::topics::{FormerTopic, Log, Stamp, Topic, Topics};
use crate::format::names::BACKUP_DATA;
use crate::log::LogError;
use crate::log::notes::Loss;
use crate::units::{PartitionId, TopicPartition};

/// The runs in whose directories a partition may have segments that no inventory names.
#[derive(Default)]
pub(super) struct Orphans(HashMap<TopicPartition, Vec<RangeInclusive<RunNumber>>>);

impl Orphans {
    /// Adds the logs of a run that lack files.
    pub(super) fn add(&mut self, topics: &Topics, run: RunNumber) {
        let current = topics.current.iter().map(|(name, topic)| (name, topic, run));
        let former = topics.former.iter().map(|former| (&former.name, &former.topic, former.last_run.number));
        for (name, topic, last_run) in current.chain(former) {
            for (partition, log) in topic.logs.iter().filter(|(_, log)| log.lacks_files) {
                let name = TopicPartition { topic: name.clone(), partition: *partition };
                self.0.entry(name).or_default().push(log.since_run..=last_run);
            }
        }
    }

    pub(super) fn contains(&self, key: &str) -> bool {
        let Some((run, partition, _)) = parse_segment(key) else { return false };
        self.0.get(&partition).is_some_and(|all| all.iter().any(|runs| runs.contains(&run)))
    }
}

impl DraftRun<'_> {
    /// Makes former topics of the segments that unreadable runs have written, unless their topic is `taken` anew.
    pub(super) fn adopt_orphans(&mut self, last_run: Stamp, taken: &[String]) -> Result<(), LogError> {
        let first_run = self.previous.map_or(1, |previous| previous.number + 1);
        if first_run > last_run.number {
            return Ok(());
        }
        let mut found: BTreeMap<String, Topic> = BTreeMap::new();
        self.store.list(BACKUP_DATA, &mut |key, _| {
            if let Some((run, name, segment)) = parse_segment(key)
                && (first_run..=last_run.number).contains(&run)
                && taken.binary_search(&name.topic).is_err()
            {
                add_segment(found.entry(name.topic).or_default(), name.partition, first_run, &segment);
            }
            ControlFlow::Continue(())
        })?;
        for (name, topic) in found {
            self.observer.warn(format!(
                "{name}: the backup's metadata doesn't list some of the segments in data/*/{name}-*. They stay until --forget {name}"
            ));
            self.topics.former.push(FormerTopic::new(name, last_run, topic));
        }
        Ok(())
    }
}

fn add_segment(topic: &mut Topic, partition: PartitionId, since_run: RunNumber, segment: &SegmentName) {
    topic.description.partitions = topic.description.partitions.max(partition.saturating_add(1));
    let new = Log { since_run, start: segment.base, lacks_files: true, ..Log::default() };
    let log = topic.logs.entry(partition).or_insert(new);
    log.start = log.start.min(segment.base);
    log.end = log.end.max(segment.end);
    let cause = "its documents are lost; `topicfs dump` reads its segments in data/".to_owned();
    log.losses = vec![Loss { offsets: log.start..log.end, cause }];
}

fn parse_segment(key: &str) -> Option<(RunNumber, TopicPartition, SegmentName)> {
    let mut parts = key.split('/').skip(2);
    let (topic, partition) = parts.next()?.rsplit_once('-')?;
    let name = TopicPartition { topic: topic.to_owned(), partition: partition.parse().ok()? };
    Some((names::run_of(key)?, name, parts.next()?.to_owned().try_into().ok()?))
}
