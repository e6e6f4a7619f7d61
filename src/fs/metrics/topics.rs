//! Counters for each topic. A cluster may have a hundred thousand topics, so only the first ones that are
//! read or written have their own counters.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::threads::counter::Counter;

/// The largest number of topics that are counted separately. Later ones are counted as [`OTHER`].
const MOST: usize = 1000;
/// Stands for all topics beyond the first ones. No real topic can have this name.
const OTHER: &str = "(other)";
/// Stands for files that belong to no topic.
const NONE: &str = "(none)";

/// The counters of one topic.
#[derive(Debug, Default)]
pub struct TopicCounts {
    /// Bytes returned to readers.
    pub read_bytes: Counter,
    /// Appended records.
    pub appended_records: Counter,
    /// Bytes accepted by append files.
    pub appended_bytes: Counter,
}

/// The counters of all topics.
#[derive(Debug, Default)]
pub(crate) struct Topics {
    by_name: Mutex<BTreeMap<Arc<str>, Arc<TopicCounts>>>,
    other: Arc<TopicCounts>,
    none: Arc<TopicCounts>,
}

impl Topics {
    /// Returns the counters of a topic, or of files without a topic. Called when a file is opened, so that
    /// reads need no lock.
    pub(crate) fn of(&self, topic: Option<&Arc<str>>) -> Arc<TopicCounts> {
        let Some(topic) = topic else { return self.none.clone() };
        let mut by_name = self.by_name.lock();
        if by_name.len() >= MOST && !by_name.contains_key(topic) {
            return self.other.clone();
        }
        by_name.entry(topic.clone()).or_default().clone()
    }

    /// Returns all counters, sorted by topic name. [`NONE`] and [`OTHER`] come last.
    pub(super) fn all(&self) -> Vec<(Arc<str>, Arc<TopicCounts>)> {
        let by_name = self.by_name.lock();
        let mut all: Vec<_> = by_name.iter().map(|(name, counts)| (name.clone(), counts.clone())).collect();
        all.push((NONE.into(), self.none.clone()));
        if by_name.len() >= MOST {
            all.push((OTHER.into(), self.other.clone()));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_topics_have_names_and_the_others_are_counted_together() {
        let topics = Topics::default();
        let topic = |number: usize| Arc::<str>::from(format!("t{number:04}"));
        for number in 0..MOST + 5 {
            topics.of(Some(&topic(number))).read_bytes.add(1);
        }
        topics.of(Some(&topic(0))).read_bytes.add(1);
        topics.of(None).read_bytes.add(7);
        let all: Vec<_> =
            topics.all().into_iter().map(|(name, counts)| (name, counts.read_bytes.get())).collect();
        assert_eq!(all.len(), MOST + 2);
        assert_eq!((&*all[0].0, all[0].1, all[MOST - 1].1), ("t0000", 2, 1));
        assert_eq!((&*all[MOST].0, all[MOST].1, &*all[MOST + 1].0, all[MOST + 1].1), (NONE, 7, OTHER, 5));
    }
}
