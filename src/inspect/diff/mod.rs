//! Compares two copies of a partition: where they diverge, which records only one of them has, and what a follower would truncate if the
//! other copy's broker were the leader.
//!
//! Identical batches are not decoded. The copies may have different segments, and one may be compacted further. Records that one copy lacks
//! before the point of divergence are counted separately. Brokers may run meanwhile.

mod cursor;
pub(crate) mod exchange;

use crate::format::names;
use crate::log::LogError;
use crate::log::derived::epochs::Epochs;
use crate::log::derived::saved::read_epochs;
use crate::log::partition::{ALL_OFFSETS, Partition};
use crate::log::source::Origin;
use crate::storage::files;
use crate::units::{LeaderEpoch, Offset};
use cursor::{Content, Cursor};
use exchange::{PredictedTruncation, Replica};

/// The result of comparing two copies.
#[derive(Debug)]
pub(crate) struct Comparison {
    /// The first copy, then the second.
    pub copies: [Copy; 2],
    /// Records that both copies have.
    pub same: Count,
    /// Where the copies diverge; `None` if they don't.
    pub divergence: Option<Divergence>,
    /// What the first copy would truncate as a follower of the second, and the reverse.
    pub predicted: [PredictedTruncation; 2],
    /// Whether both are replicas of one partition; `None` if nothing tells. The result of `copy` is no replica.
    pub are_replicas: Option<bool>,
}

/// Where two copies diverge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Divergence {
    /// The first offset whose records differ, or where one of them ends.
    pub offset: Offset,
    /// The leader epochs of both records there; `None` for a copy that ends there.
    pub epochs: [Option<LeaderEpoch>; 2],
}

/// One of two copies.
#[derive(Debug)]
pub(crate) struct Copy {
    /// The log start offset.
    pub start: Offset,
    /// The log end offset.
    pub end: Offset,
    /// The high watermark, if it is in a checkpoint.
    pub high_watermark: Option<Offset>,
    /// The leader epochs from its checkpoint, or from its batches if there is none.
    pub epochs: Epochs,
    /// Records that only this copy has, from the point of divergence on.
    pub only: Count,
    /// Records before that point that the other copy lacks. Compaction, deletion or damage removed them there.
    pub lacking_in_other: Count,
    /// Records below the other copy's log start offset.
    pub in_front_of_other: Count,
    /// The number of damaged places.
    pub damaged: u64,
}

/// Numbers of records, and their offsets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Count {
    /// Records without control records.
    pub records: u64,
    /// Control records.
    pub control_records: u64,
    /// The first and the last offset.
    pub offsets: Option<(Offset, Offset)>,
}

impl Count {
    /// Whether no records were counted.
    pub(crate) const fn is_empty(&self) -> bool {
        self.records == 0 && self.control_records == 0
    }

    fn add(&mut self, content: &Content) {
        if content.records == 0 {
            return;
        }
        if content.is_control {
            self.control_records += content.records;
        } else {
            self.records += content.records;
        }
        let first = self.offsets.map_or(content.first, |(first, _)| first);
        self.offsets = Some((first, content.last));
    }
}

impl Comparison {
    /// Reads and compares both copies.
    ///
    /// # Errors
    /// If a copy can't be read.
    pub(crate) fn new(a: &Partition, b: &Partition) -> Result<Self, LogError> {
        a.compare_uploads(ALL_OFFSETS)?;
        b.compare_uploads(ALL_OFFSETS)?;
        let mut cursors = [Cursor::new(a)?, Cursor::new(b)?];
        let mut comparison = Self {
            copies: [Copy::of(a)?, Copy::of(b)?],
            same: Count::default(),
            divergence: None,
            are_replicas: None,
            predicted: [PredictedTruncation::default(), PredictedTruncation::default()],
        };
        comparison.read(&mut cursors)?;
        for (copy, (cursor, partition)) in comparison.copies.iter_mut().zip(cursors.into_iter().zip([a, b])) {
            copy.damaged = cursor.damaged;
            copy.epochs = epochs(partition, cursor, copy.start, copy.end);
        }
        comparison.are_replicas = match (a.topic_id(), b.topic_id()) {
            (Some(one), Some(other)) => Some(one == other && a.name.partition == b.name.partition),
            // Before Kafka 2.8, only common records tell.
            (None, None) if !comparison.same.is_empty() => Some(true),
            _ => None,
        };
        let [one, other] = &comparison.copies;
        comparison.predicted = [
            exchange::truncation(&one.replica(), &other.replica()),
            exchange::truncation(&other.replica(), &one.replica()),
        ];
        Ok(comparison)
    }

    /// Whether both copies have the same records.
    pub(crate) fn are_equal(&self) -> bool {
        let is_equal = |copy: &Copy| {
            copy.only.is_empty() && copy.lacking_in_other.is_empty() && copy.in_front_of_other.is_empty()
        };
        self.divergence.is_none() && self.copies.iter().all(is_equal)
    }

    /// The point of divergence, if a follower that truncates as in `predicted` would keep records that differ from its leader's. That happens
    /// if both copies were written in the same leader epoch.
    pub(crate) fn hidden_from(&self, predicted: &PredictedTruncation) -> Option<Offset> {
        let divergence = self.divergence.filter(|divergence| !divergence.epochs.contains(&None))?;
        (self.are_replicas == Some(true) && predicted.to > divergence.offset).then_some(divergence.offset)
    }

    fn read(&mut self, cursors: &mut [Cursor<'_>; 2]) -> Result<(), LogError> {
        loop {
            let [a, b] = &mut *cursors;
            let which = match (a.bounds()?, b.bounds()?) {
                (None, None) => return Ok(()),
                (Some(_), None) => 0,
                (None, Some(_)) => 1,
                (Some(a), Some(b)) if a.1 < b.0 => 0,
                (Some(a), Some(b)) if b.1 < a.0 => 1,
                (Some(_), Some(_)) => {
                    self.read_both(a, b)?;
                    continue;
                }
            };
            let cursor = if which == 0 { a } else { b };
            if let Some(content) = cursor.take() {
                self.only_in(which, &content);
            }
        }
    }

    /// Compares batches with common offsets.
    fn read_both<'a>(&mut self, a: &mut Cursor<'a>, b: &mut Cursor<'a>) -> Result<(), LogError> {
        if a.is_same_batch(b) {
            if let (Some(content), Some(_)) = (a.take(), b.take()) {
                self.same.add(&content);
            }
            return Ok(());
        }
        a.decode()?;
        b.decode()?;
        while let (Some(one), Some(other)) = (a.record(), b.record()) {
            if one.first < other.first {
                a.take();
                self.only_in(0, &one);
            } else if other.first < one.first {
                b.take();
                self.only_in(1, &other);
            } else {
                a.take();
                b.take();
                if one.hash == other.hash && one.epoch == other.epoch {
                    self.same.add(&one);
                } else {
                    self.part(one.first, [one.epoch, other.epoch]);
                    self.only_in(0, &one);
                    self.only_in(1, &other);
                }
            }
        }
        Ok(())
    }

    fn part(&mut self, offset: Offset, epochs: [Option<LeaderEpoch>; 2]) {
        self.divergence.get_or_insert(Divergence { offset, epochs });
    }

    /// Counts records that only one copy has.
    fn only_in(&mut self, which: usize, content: &Content) {
        let other = match which {
            0 => &self.copies[1],
            _ => &self.copies[0],
        };
        let (start, end) = (other.start, other.end);
        if content.first >= end && content.records > 0 {
            let epochs = if which == 0 { [content.epoch, None] } else { [None, content.epoch] };
            self.part(end, epochs);
        }
        let has_parted = self.divergence.is_some();
        let Some(copy) = self.copies.get_mut(which) else { return };
        match () {
            () if content.last < start => copy.in_front_of_other.add(content),
            () if has_parted => copy.only.add(content),
            () => copy.lacking_in_other.add(content),
        }
    }
}

impl Copy {
    fn of(partition: &Partition) -> Result<Self, LogError> {
        Ok(Self {
            start: partition.log_start()?,
            end: partition.log_end()?,
            high_watermark: partition.high_watermark(),
            epochs: Epochs::default(),
            only: Count::default(),
            lacking_in_other: Count::default(),
            in_front_of_other: Count::default(),
            damaged: 0,
        })
    }

    fn replica(&self) -> Replica<'_> {
        let Self { start, end, high_watermark, ref epochs, .. } = *self;
        Replica { start, end, high_watermark, epochs }
    }
}

/// The leader epochs of a copy, from its checkpoint or else from its batches.
fn epochs(partition: &Partition, cursor: Cursor<'_>, start: Offset, end: Offset) -> Epochs {
    if let Origin::Directory(directory) = &partition.origin
        && files::exists(&directory.join(names::LEADER_EPOCHS))
    {
        let stored = read_epochs(directory);
        if stored.latest().is_some() {
            return stored;
        }
    }
    cursor.epochs.finish(start, end)
}
