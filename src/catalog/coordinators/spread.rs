//! Computes which partition of an internal topic has a group or a transactional id, and which partitions are missing.
//!
//! Kafka uses the absolute value of the name's hash in Java, modulo the number of partitions. A source may have only
//! some of these partitions. The cluster's metadata says how many there are. Without it, the names that are known limit
//! the possible numbers.

use std::collections::BTreeSet;

use crate::catalog::coordinators::last_records::Table;
use crate::client::ClientError;
use crate::units::PartitionId;

/// Kafka's default for `offsets.topic.num.partitions` and `transaction.state.log.num.partitions`.
const DEFAULT: PartitionId = 50;
/// The largest number of partitions that is tried.
const MOST: PartitionId = 10_000;

/// The partitions of an internal topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Spread {
    /// The number of partitions; `None` if it can't be determined.
    pub count: Option<PartitionId>,
    /// The partitions that are not in the source, or can't be read.
    pub missing: Vec<PartitionId>,
    /// Partitions with damage, which may hide newer records.
    pub damaged: Vec<PartitionId>,
    /// The groups about which a live cluster has answered with an error.
    pub undescribed: Vec<Undescribed>,
}

/// A group that may exist, but of which nothing is known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Undescribed {
    pub(crate) name: String,
    pub(crate) error: ClientError,
}

/// The names in the partitions that were read.
#[derive(Debug, Default)]
pub struct KnownNames {
    present: BTreeSet<PartitionId>,
    damaged: Vec<PartitionId>,
    names: Vec<(String, PartitionId)>,
    /// The highest partition that exists, but can't be read.
    last_unreadable: Option<PartitionId>,
}

impl KnownNames {
    /// Adds the names in a partition.
    pub fn add(&mut self, partition: PartitionId, table: &Table) {
        self.present.insert(partition);
        self.damaged.extend(table.is_damaged.then_some(partition));
        let names = table.owners().map(|(name, _)| (String::from_utf8_lossy(name).into_owned(), partition));
        self.names.extend(names);
    }

    /// Notes a partition that can't be read. The topic has at least that many.
    pub(super) fn add_unreadable(&mut self, partition: PartitionId) {
        self.last_unreadable = self.last_unreadable.max(Some(partition));
    }

    /// Describes the partitions of the topic. `count` is their number in the cluster's metadata.
    pub fn spread(&self, count: Option<PartitionId>) -> Spread {
        let names = self.names.iter().map(|(name, partition)| (&**name, *partition));
        let existing = self.present.iter().copied().chain(self.last_unreadable).collect();
        let mut spread = Spread { damaged: self.damaged.clone(), ..Spread::new(count, &existing, &names) };
        spread.missing.extend(self.last_unreadable);
        spread.missing.sort_unstable();
        spread
    }
}

impl Spread {
    /// Describes the partitions of a topic if only those in `present` can be read. `count` is their number in the
    /// cluster's metadata. `names` are known names with their partitions.
    fn new<'a>(
        count: Option<PartitionId>,
        present: &BTreeSet<PartitionId>,
        names: &(impl Iterator<Item = (&'a str, PartitionId)> + Clone),
    ) -> Self {
        let first = present.last().map_or(0, |last| last.saturating_add(1));
        let fits = |count: &PartitionId| {
            *count > 0 && names.clone().all(|(name, partition)| partition_of(name, *count) == partition)
        };
        let is_whole = first > 0 && present.len() == usize::try_from(first).unwrap_or(0);
        // Every name fits a topic of one partition, so names that fit the default say more. Without names, nothing seems to be missing.
        let usual = (first <= DEFAULT && !(is_whole && names.clone().next().is_none())).then_some(DEFAULT);
        let guesses = usual.into_iter().chain(is_whole.then_some(first));
        let count = count.or_else(|| guesses.chain(first..=MOST).find(fits));
        let missing = (0..count.unwrap_or(first)).filter(|number| !present.contains(number)).collect();
        Self { count, missing, ..Self::default() }
    }

    /// Returns the partition that has `name`; `None` if the number of partitions isn't known.
    pub(super) fn partition_of(&self, name: &str) -> Option<PartitionId> {
        self.count.filter(|count| *count > 0).map(|count| partition_of(name, count))
    }

    /// Returns the partition that should have `name`, if that partition has damage.
    pub(crate) fn damaged_for(&self, name: &str) -> Option<PartitionId> {
        self.partition_of(name).filter(|number| self.damaged.contains(number))
    }

    /// Returns the partition that should have `name`, if that partition is missing.
    pub fn missing_for(&self, name: &str) -> Option<PartitionId> {
        self.partition_of(name).filter(|number| self.missing.contains(number))
    }
}

/// Returns the partition of a name if there are `count` partitions.
pub(super) fn partition_of(name: &str, count: PartitionId) -> PartitionId {
    let hash =
        name.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    // Kafka uses 0 for the only number that has no absolute value.
    hash.checked_abs().unwrap_or(0).checked_rem(count).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The groups in the fixture `groups`. Its topic has two partitions.
    const NAMES: [(&str, PartitionId); 7] = [
        ("g-classic", 0),
        ("g-consumer", 0),
        ("g simple/ü", 0),
        ("g-partly", 0),
        ("g.static_1", 1),
        ("g-eos", 1),
        ("g-share", 1),
    ];

    #[test]
    fn names_say_how_many_partitions_there_are() {
        let of = |present: &[PartitionId]| {
            let present = present.iter().copied().collect();
            let names = NAMES.into_iter().filter(|(_, partition)| BTreeSet::contains(&present, partition));
            Spread::new(None, &present, &names)
        };
        assert_eq!(of(&[0, 1]), Spread { count: Some(2), missing: Vec::new(), ..Spread::default() });
        let second = of(&[1]);
        assert_eq!((second.count, &*second.missing), (Some(2), &[0][..]));
        assert_eq!((second.missing_for("g-classic"), second.missing_for("g-eos")), (Some(0), None));
    }

    #[test]
    fn the_first_of_fifty_partitions_is_not_taken_for_the_whole_topic() {
        let of = |name| Spread::new(None, &BTreeSet::from([0]), &[(name, 0)].into_iter()).count;
        assert_eq!((of("polygenelubricants"), of("g")), (Some(50), Some(1)));
    }

    #[test]
    fn the_partition_count_of_the_metadata_has_priority() {
        let spread = Spread::new(Some(4), &BTreeSet::from([0, 1, 3]), &[].into_iter());
        assert_eq!((spread.count, &*spread.missing), (Some(4), &[2][..]));
    }

    #[test]
    fn javas_smallest_hash_is_in_partition_0() {
        // The hash of this word is -2147483648.
        assert_eq!(partition_of("polygenelubricants", 50), 0);
    }
}
