//! `--shard I/N`: the share of one process in a job. Each process finds it by itself.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::fmt;
use std::str::FromStr;

use crate::archive::backup::names::hash_of;
use crate::units::PartitionId;

/// Far more machines than a cluster can serve.
const MAX_COUNT: u32 = 10_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Shard {
    /// It counts from 0, as the index of a Kubernetes Job does.
    pub(crate) index: u32,
    pub(crate) count: u32,
}

impl Shard {
    /// The partitions of a topic take turns. The result doesn't depend on other topics, which the shards may see differently.
    pub(super) fn has_partition(self, topic: &str, partition: PartitionId) -> bool {
        let turn = (hash_of(topic) >> 1) + u64::from(partition.unsigned_abs());
        turn % u64::from(self.count) == u64::from(self.index)
    }

    /// Returns its share of topics with these sizes. The largest one that is left goes to the shard that has least.
    pub(super) fn topics(self, mut topics: Vec<(&str, u64)>) -> BTreeSet<&str> {
        topics.sort_unstable_by_key(|(name, bytes)| (Reverse(*bytes), *name));
        let mut loads = BinaryHeap::from_iter((0..self.count).map(|index| Reverse((0, index))));
        let mut own = BTreeSet::new();
        for (name, bytes) in topics {
            let Some(Reverse((load, index))) = loads.pop() else { break };
            loads.push(Reverse((load + bytes.max(1), index)));
            own.extend((index == self.index).then_some(name));
        }
        own
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let numbers =
            text.split_once('/').and_then(|(index, count)| index.parse().ok().zip(count.parse().ok()));
        match numbers {
            Some((index, count)) if index < count && count <= MAX_COUNT => Ok(Self { index, count }),
            _ => Err(format!(
                "expected I/N, where I counts from 0 and N is at most {MAX_COUNT}. Four shards are 0/4 to 3/4"
            )),
        }
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index, self.count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_topic_and_each_partition_has_one_shard_and_the_shares_are_even() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..200 {
            let count = random.u32(1..9);
            let shards = Vec::from_iter((0..count).map(|index| Shard { index, count }));
            let names = Vec::from_iter((0..random.usize(..30)).map(|number| format!("t{number}")));
            let mut topics = Vec::from_iter(names.iter().map(|name| (name.as_str(), random.u64(1..20))));
            let shares = Vec::from_iter(shards.iter().map(|shard| {
                random.shuffle(&mut topics);
                shard.topics(topics.clone())
            }));
            assert!(
                names.iter().all(|name| shares.iter().filter(|own| own.contains(name.as_str())).count() == 1)
            );
            let load = |own: &BTreeSet<&str>| -> u64 {
                topics.iter().filter(|(name, _)| own.contains(name)).map(|(_, bytes)| bytes).sum()
            };
            assert!(shares.iter().map(load).max().unwrap() - shares.iter().map(load).min().unwrap() < 20);
            for name in &names {
                let turns = 0..3 * count.cast_signed();
                assert!(
                    shards.iter().all(|shard| turns
                        .clone()
                        .filter(|id| shard.has_partition(name, *id))
                        .count()
                        == 3)
                );
                assert!(turns.into_iter().all(|id| shards.iter().any(|shard| shard.has_partition(name, id))));
            }
        }
    }
}
