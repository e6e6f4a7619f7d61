//! Notices while a split is read that its line lacks an aborted transaction, or that its live log is compacted.

use super::split::Split;
use crate::jobs::faults::Faults;
use crate::jobs::observer::path_of;
use crate::log::LogError;
use crate::log::partition::Partition;
use crate::log::transactions::events::TxnEvent;
use crate::log::transactions::{Finding, Unlisted};
use crate::reader::piece::{Piece, Progress, Turn};
use crate::view::records::partition_view::PartitionView;

pub(in crate::jobs) struct Watch<'a> {
    split: &'a Split,
    unlisted: Unlisted,
    warns_of_compaction: bool,
}

impl<'a> Watch<'a> {
    pub(in crate::jobs) fn new(split: &'a Split) -> Self {
        Self {
            split,
            unlisted: split.open.iter().copied().collect(),
            warns_of_compaction: split.awaits_compaction(),
        }
    }

    /// `events` are the markers and the shown transactional batches of the turn.
    pub(in crate::jobs) fn add_turn<T>(
        &mut self,
        piece: &Piece,
        turn: &Turn<T>,
        events: &[TxnEvent],
        faults: &mut Faults<'_>,
    ) {
        let partition = &piece.snapshot.partition;
        if turn.lacks_offsets && std::mem::take(&mut self.warns_of_compaction) {
            warn_of_compaction(&partition.name.topic);
        }
        let found = match events.iter().find_map(|event| self.unlisted.add(event)) {
            None if piece.is_last && piece.progress == Progress::Done => self.read_on(partition),
            found => Ok(found),
        };
        match found {
            Ok(None) => {}
            Ok(Some(finding)) => report(finding, &piece.snapshot, faults),
            Err(error) => faults.add(error.to_string()),
        }
    }

    /// Follows the open transactions to the end of the split's last segment. The line of a later split has those that pass it.
    fn read_on(&mut self, partition: &Partition) -> Result<Option<Finding>, LogError> {
        let segments = partition.segments()?;
        let own = segments.partition_point(|segment| segment.min_offset() < self.split.to);
        std::mem::take(&mut self.unlisted).read_on(partition, &segments[..own], self.split.to)
    }
}

/// A broker doesn't tell when it has compacted a log, so a split can't fail for it.
pub(super) fn warn_of_compaction(topic: &str) {
    tracing::warn!(
        "{topic} is compacted, so a split may have fewer records when it is read later or again; \
         the splits of a backup never change"
    );
}

pub(super) fn report(finding: Finding, view: &PartitionView, faults: &mut Faults<'_>) {
    match finding {
        Finding::Aborted(first) => faults.add(format!(
            "{}: the transaction from offset {first} on is aborted, but no transaction index says so; \
             `topicfs reindex` rebuilds indexes",
            path_of(&view.partition.name)
        )),
        Finding::InDoubt(gap) => faults.add_gaps(view, &[gap]),
    }
}
