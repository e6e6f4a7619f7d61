//! Chooses the partition of a record, and refuses it if the choice is in doubt.
//!
//! A key in the wrong partition can't be taken back: consumers then see its records out of order.

use std::fmt;
use std::sync::LazyLock;

use crate::format::key_hash::KeyHash;
use crate::units::PartitionId;

/// Keys of a topic's newest records, each with its partition.
pub(crate) type KeySample = Vec<(PartitionId, Vec<u8>)>;

/// Reads a [`KeySample`] when the first key needs it.
pub(crate) type Sampler = Box<dyn FnOnce() -> KeySample + Send>;

/// The user's choice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rule {
    /// Java's hash, unless something speaks against it.
    Careful,
    Hash(KeyHash),
    /// The partition that the line names.
    Keep,
}

/// The number by which hashes are divided.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PartitionCount {
    /// The number of partitions that can be written to.
    Present,
    /// The user or the cluster's metadata says so.
    Stated(PartitionId),
    /// The directory may hold only some partitions.
    Unknown,
}

/// The place of a record, as its line names it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Origin<'a> {
    pub(crate) topic: Option<&'a [u8]>,
    pub(crate) partition: Option<PartitionId>,
}

/// Chooses among the partitions of one topic.
pub(crate) struct Router {
    rule: Rule,
    count: PartitionCount,
    sample: LazyLock<KeySample, Sampler>,
}

/// Routes the records of one write.
#[derive(Debug)]
pub(super) struct Routes<'a> {
    router: &'a Router,
    topic: &'a str,
    /// In order.
    present: Vec<PartitionId>,
    /// The divisor, once it is checked.
    count: Option<PartitionId>,
}

impl fmt::Debug for Router {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Router({:?}, {:?})", self.rule, self.count)
    }
}

impl Router {
    pub(crate) fn new(rule: Rule, count: PartitionCount, sampler: Sampler) -> Self {
        Self { rule, count, sample: LazyLock::new(sampler) }
    }

    pub(super) const fn among<'a>(&'a self, topic: &'a str, present: Vec<PartitionId>) -> Routes<'a> {
        Routes { router: self, topic, present, count: None }
    }
}

impl Routes<'_> {
    /// Returns the partition of a record; `None` if any will do. An error names the option that settles it.
    pub(super) fn choose(
        &mut self,
        key: Option<&[u8]>,
        origin: Origin<'_>,
    ) -> Result<Option<PartitionId>, String> {
        let partition = match (self.router.rule, key) {
            (Rule::Keep, _) => {
                Some(origin.partition.ok_or("partitioner=keep needs a number as `partition` in each line")?)
            }
            (_, None) => None,
            (Rule::Hash(hash), Some(key)) => hash.partition(key, self.count()?),
            (Rule::Careful, Some(key)) => KeyHash::Murmur2.partition(key, self.count()?),
        };
        let Some(partition) = partition else { return Ok(None) };
        let topic = self.topic;
        let is_own = self.router.rule == Rule::Careful && origin.topic == Some(topic.as_bytes());
        if let Some(named) = origin.partition.filter(|named| is_own && *named != partition) {
            return Err(format!(
                "the line is from {topic}/{named}, but Java's producer would put its key into partition {partition}; \
                 -o partitioner=keep uses the line's partition, and -o partitioner=murmur2 uses the key's"
            ));
        }
        if self.present.binary_search(&partition).is_err() {
            return Err(format!("the record belongs in {topic}/{partition}, which is not in this directory"));
        }
        Ok(Some(partition))
    }

    #[inline]
    fn count(&mut self) -> Result<PartitionId, String> {
        self.count.map_or_else(|| self.check_count(), Ok)
    }

    fn check_count(&mut self) -> Result<PartitionId, String> {
        let (topic, here) = (self.topic, PartitionId::try_from(self.present.len()).unwrap_or(0));
        let least = self.present.last().map_or(0, |last| last.saturating_add(1));
        let count = match self.router.count {
            PartitionCount::Stated(count) if count >= least => count,
            PartitionCount::Stated(count) => {
                return Err(format!(
                    "{topic} has more than {count} partitions: partition {} exists; correct -o partitions",
                    least - 1
                ));
            }
            PartitionCount::Present if here == least => here,
            PartitionCount::Present | PartitionCount::Unknown => {
                return Err(format!(
                    "the directory may hold only some partitions of {topic}, so the partition of a key is unknown; \
                     give the topic's partition count with -o partitions=N"
                ));
            }
        };
        if self.router.rule == Rule::Careful && count > 1 {
            check_sample(&self.router.sample, count)
                .map_err(|doubt| format!("the newest records of {topic} {doubt}"))?;
        }
        Ok(*self.count.insert(count))
    }
}

/// Checks that the topic's producers place keys as Java's does.
fn check_sample(sample: &KeySample, count: PartitionId) -> Result<(), String> {
    let fitting = |hash: KeyHash, counts: &[PartitionId]| {
        let fits = |(partition, key): &&(_, Vec<u8>)| {
            counts.iter().any(|count| hash.partition(key, *count) == Some(*partition))
        };
        sample.iter().filter(fits).count()
    };
    let is_most = |fitting: usize| 4 * fitting >= 3 * sample.len();
    let javas = fitting(KeyHash::Murmur2, &[count]);
    let others = [KeyHash::Crc32, KeyHash::Fnv1a].map(|hash| (fitting(hash, &[count]), hash.name()));
    if let Some((_, name)) =
        others.into_iter().max().filter(|(fitting, _)| *fitting > javas && is_most(*fitting))
    {
        return Err(format!(
            "were partitioned with {name}, not with Java's murmur2; -o partitioner={name} does the same, and -o partitioner=murmur2 overrules it"
        ));
    }
    // Partitions may have been added since the records were written.
    if is_most(javas) || (2..count).any(|earlier| is_most(fitting(KeyHash::Murmur2, &[count, earlier]))) {
        return Ok(());
    }
    Err("match no known partitioner; choose one with -o partitioner=murmur2, crc32, fnv1a or keep".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(place: impl Fn(&[u8]) -> Option<PartitionId>) -> KeySample {
        (0..100)
            .map(|number| format!("key {number}").into_bytes())
            .map(|key| (place(&key).unwrap(), key))
            .collect()
    }

    #[test]
    fn the_rule_of_other_producers_is_recognised() {
        for count in [2, 3, 12, 1000] {
            let checked = |hash: KeyHash| check_sample(&sample(|key| hash.partition(key, count)), count);
            assert_eq!(checked(KeyHash::Murmur2), Ok(()));
            assert!(checked(KeyHash::Crc32).unwrap_err().contains("partitioner=crc32 does"));
            assert!(checked(KeyHash::Fnv1a).unwrap_err().contains("partitioner=fnv1a does"));
        }
        assert!(check_sample(&sample(|_| Some(0)), 12).unwrap_err().contains("match no known"));
        assert_eq!(check_sample(&Vec::new(), 12), Ok(()));
    }

    #[test]
    fn added_partitions_are_no_other_rule() {
        assert_eq!(check_sample(&sample(|key| KeyHash::Murmur2.partition(key, 5)), 12), Ok(()));
    }
}
