//! The lists of a backup's segments.
//!
//! A run adds one list, and takes the last ones into it while they are not much longer. So there are few lists, and a run reads and
//! writes little more than its own segments.

use std::collections::{BTreeMap, HashMap};

use serde::{Deserialize, Serialize};

use crate::archive::backup::facts::RecordFacts;
use crate::archive::backup::manifest::{Contents, Document, Run};
use crate::archive::backup::names::{self, RunNumber, SegmentName};
use crate::archive::backup::store::{Store, or_cold};
use crate::archive::backup::topics::{Log, Topic, Topics};
use crate::log::LogError;
use crate::log::transactions::outcomes::Aborted;
use crate::threads::side_by_side::Crew;
use crate::units::{Offset, PartitionId};

/// A list of this size takes in no others. This bounds the memory of a run.
const FULL_BYTES: u64 = 4 << 20;
/// The usual size of an entry in JSON, of its facts, and of each of its aborted transactions.
const ENTRY_BYTES: u64 = 128;
const FACTS_BYTES: u64 = 80;
const ABORTED_BYTES: u64 = 32;

/// Segments in the order of their offsets, by their log.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Inventory(BTreeMap<LogId, Vec<SavedSegment>>);

/// `orders-0@17` is the log of `orders-0` that run 17 has begun.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct LogId(String);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct SavedSegment {
    /// The run in whose directory it lies.
    pub(crate) run: RunNumber,
    pub(crate) name: SegmentName,
    pub(crate) bytes: u64,
    /// The transactions whose abort markers it has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) aborted: Vec<Aborted>,
    /// `None` if only a reading of the segment can tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) facts: Option<RecordFacts>,
}

/// The logs whose segments are needed, each with its start.
pub(crate) type Starts = HashMap<LogId, Offset>;

pub(crate) fn starts<'a>(topics: impl Iterator<Item = (&'a String, &'a Topic)>) -> Starts {
    let of_topic = |(name, topic): (&'a String, &'a Topic)| {
        topic.logs.iter().map(move |(partition, log)| (LogId::new(name, *partition, log), log.start))
    };
    topics.flat_map(of_topic).collect()
}

impl LogId {
    pub(crate) fn new(topic: &str, partition: PartitionId, log: &Log) -> Self {
        Self(format!("{topic}-{partition}@{}", log.since_run))
    }

    /// Returns the name of the partition's directory.
    pub(crate) fn partition(&self) -> &str {
        self.0.rsplit_once('@').map_or("", |(partition, _)| partition)
    }

    pub(crate) fn file(&self, segment: &SavedSegment) -> Document {
        segment.file(self.partition())
    }

    pub(super) fn topic(&self) -> &str {
        self.partition().rsplit_once('-').map_or("", |(topic, _)| topic)
    }
}

impl SavedSegment {
    /// `partition` is the name of the partition's directory.
    pub(crate) fn file(&self, partition: &str) -> Document {
        let path = names::segment(self.run, partition, &self.name);
        Document { path, bytes: self.bytes, crc32c: self.name.crc32c }
    }
}

impl Inventory {
    /// Reads the needed segments of a run.
    pub(crate) fn read(store: &Store, lists: &[Document], needed: &Starts) -> Result<Self, LogError> {
        let mut all = Self::default();
        let read = |list: &Document| store.read::<Self>(list).map(|list| list.only(needed));
        Crew::of(4).each(lists, read, |list| list.map(|list| all.append(list)))?;
        Ok(all)
    }

    /// Reads the segments of a run's current and former topics.
    pub(crate) fn of_run(store: &Store, contents: &Contents) -> Result<Self, LogError> {
        let topics: Topics = store.read(&contents.topics)?;
        Self::read(store, &contents.inventories, &starts(topics.all()))
    }

    /// Reads the segments that a run has written.
    pub(super) fn added_by(store: &Store, run: &Run) -> Result<Self, LogError> {
        let list =
            run.contents.inventories.last().filter(|list| names::run_of(&list.path) == Some(run.number));
        let mut added: Self = list.map(|list| store.read(list)).transpose()?.unwrap_or_default();
        added.retain(|_, segment| segment.run == run.number);
        Ok(added)
    }

    pub(crate) fn retain(&mut self, mut is_wanted: impl FnMut(&LogId, &SavedSegment) -> bool) {
        self.0.retain(|log, segments| {
            segments.retain(|segment| is_wanted(log, segment));
            segments.shrink_to_fit();
            !segments.is_empty()
        });
    }

    /// Adds a segment. It replaces those from its base offset on, which were merged into it.
    pub(crate) fn add(&mut self, log: &LogId, segment: SavedSegment) {
        add_to(self.0.entry(log.clone()).or_default(), segment);
    }

    pub(crate) fn append(&mut self, later: Self) {
        for (log, segments) in later.0 {
            match self.0.entry(log).or_default() {
                earlier if earlier.is_empty() => *earlier = segments,
                earlier => segments.into_iter().for_each(|segment| add_to(earlier, segment)),
            }
        }
    }

    /// Returns an inventory for each log.
    pub(super) fn into_logs(self) -> impl Iterator<Item = (LogId, Self)> {
        self.0.into_iter().map(|(log, segments)| (log.clone(), Self(BTreeMap::from([(log, segments)]))))
    }

    pub(super) fn only(mut self, needed: &Starts) -> Self {
        self.0.retain(|log, segments| {
            let Some(start) = needed.get(log) else { return false };
            segments.retain(|segment| segment.name.end > *start);
            !segments.is_empty()
        });
        self
    }

    pub(crate) fn of(&self, log: &LogId) -> &[SavedSegment] {
        self.0.get(log).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn segment_count(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }

    pub(crate) fn segments(&self) -> impl Iterator<Item = (&LogId, &SavedSegment)> {
        self.0.iter().flat_map(|(log, segments)| segments.iter().map(move |segment| (log, segment)))
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = Document> {
        self.segments().map(|(log, segment)| log.file(segment))
    }

    fn estimated_bytes(&self) -> u64 {
        let bytes_of = |segment: &SavedSegment| {
            ENTRY_BYTES
                + segment.facts.map_or(0, |_| FACTS_BYTES)
                + segment.aborted.len() as u64 * ABORTED_BYTES
        };
        self.0.values().flatten().map(bytes_of).sum()
    }

    /// Writes the new segments of a run. `lists` are those of the run before, and the result has those of this one.
    pub(crate) fn save(
        self,
        store: &Store,
        run: RunNumber,
        mut lists: Vec<Document>,
        needed: &Starts,
    ) -> Result<Vec<Document>, LogError> {
        let mut new = self.only(needed);
        if new.0.is_empty() {
            return Ok(lists);
        }
        while let Some(last) =
            lists.last().filter(|last| last.bytes < FULL_BYTES.min(2 * new.estimated_bytes()))
        {
            let Ok(mut both) = or_cold(Self::read(store, std::slice::from_ref(last), needed))? else { break };
            lists.pop();
            both.append(new);
            new = both;
        }
        let written = store.write(run, "inventory", &new)?;
        if written.bytes >= FULL_BYTES {
            lists = thin_out(store, run, lists, needed)?;
        }
        lists.push(written);
        Ok(lists)
    }
}

fn add_to(segments: &mut Vec<SavedSegment>, segment: SavedSegment) {
    while segments.pop_if(|earlier| earlier.name.base >= segment.name.base).is_some() {}
    segments.push(segment);
}

/// Writes those lists again that are mostly outdated. Otherwise readers would load the names of all segments that there ever were.
fn thin_out(
    store: &Store,
    run: RunNumber,
    lists: Vec<Document>,
    needed: &Starts,
) -> Result<Vec<Document>, LogError> {
    let mut kept = Vec::new();
    for list in lists {
        let Ok(rest) = or_cold(store.read::<Inventory>(&list).map(|all| all.only(needed)))? else {
            kept.push(list);
            continue;
        };
        match rest.estimated_bytes() {
            0 => {}
            bytes if bytes < list.bytes / 4 => kept.push(store.write(run, "inventory", &rest)?),
            _ => kept.push(list),
        }
    }
    Ok(kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs a large input"]
    fn lists_stay_few_and_lose_no_needed_segment() {
        const KEPT_RUNS: i64 = 10;
        let directory = tempfile::tempdir().unwrap();
        let store = Store::new(directory.path().to_owned(), None);
        let logs: Vec<_> = (0..2000).map(|partition| LogId::new("t", partition, &Log::default())).collect();
        let name = SegmentName::try_from("0.1_0_1700000000000_0_0_0_0_0_0.log".to_owned()).unwrap();
        let mut lists = Vec::new();
        let mut needed = Starts::new();
        for run in 1..=30 {
            let mut new = Inventory::default();
            let first = 100 * i64::from(run);
            for log in &logs {
                // Three runs are large enough to fill a list.
                for base in (first..first + if run % 10 == 0 { 20 } else { 1 }).map(Offset) {
                    new.add(
                        log,
                        SavedSegment {
                            run,
                            name: SegmentName { base, end: base.next(), ..name },
                            bytes: 1,
                            aborted: Vec::new(),
                            facts: None,
                        },
                    );
                }
                needed.insert(log.clone(), Offset(first - 100 * (KEPT_RUNS - 1)));
            }
            needed.insert(logs[0].clone(), Offset(0));
            lists = new.save(&store, run, lists, &needed).unwrap();
            assert!(lists.len() <= 6, "{lists:?}");
        }
        let all = Inventory::read(&store, &lists, &needed).unwrap();
        assert_eq!([0, 1].map(|log| all.of(&logs[log]).len()), [27 + 60, 9 + 20]);
        assert!(lists.iter().map(|list| list.bytes).sum::<u64>() < 3 * all.estimated_bytes() / 2);
    }
}
