//! Says which records a node stands for. Contents, streams, sizes and gaps all ask here.
//!
//! `stat` asks too, so this reads nothing.

use std::ops::Range;

use crate::fs::call::Call;
use crate::fs::names::node::{
    AT_OPENING, AllItem, AllKind, AllRecords, FollowStart, Item, Node, PartitionKey, RecordsKind,
};
use crate::log::partition::ALL_OFFSETS;
use crate::units::{Offset, Period};

const NO_END: Offset = ALL_OFFSETS.end;

pub(in crate::fs) struct NodeSelection {
    /// Chooses among the records with these offsets.
    pub(in crate::fs) kind: AllKind,
    pub(in crate::fs) coverage: Coverage,
    /// The offsets may reach beyond the log. A start that is found when the file is opened is [`AT_OPENING`].
    pub(in crate::fs) partitions: Vec<(PartitionKey, Range<Offset>)>,
    /// The generation at the look-up, if the node has one partition and depends on it.
    pub(in crate::fs) generation: Option<u64>,
}

/// How a node shows its records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::fs) enum Coverage {
    /// A file with a size.
    File,
    /// Such a file in `by-segment`.
    Segment,
    OneRecord,
    /// A `follow`.
    Endless,
    /// A directory with a name for each record.
    Directory,
}

impl NodeSelection {
    /// `None` if the node shows no records.
    pub(in crate::fs) fn of(call: &Call<'_>, node: &Node) -> Option<Self> {
        let alike = |kind, coverage, offsets: Range<Offset>, generation| {
            let partitions = call.partitions_in(node).into_iter().map(|key| (key, offsets.clone())).collect();
            Self { kind, coverage, partitions, generation }
        };
        let file = |kind, offsets, generation| alike(kind, Coverage::File, offsets, Some(generation));
        Some(match node {
            Node::Of(_, Item::Records(records)) => {
                let (kind, coverage) = match records.kind {
                    RecordsKind::Log => (AllKind::Log, Coverage::File),
                    RecordsKind::Tail => (AllKind::Tail, Coverage::File),
                    RecordsKind::Range => (AllKind::Range, Coverage::File),
                    RecordsKind::Segment => (AllKind::Range, Coverage::Segment),
                };
                alike(kind, coverage, records.start..records.end.unwrap_or(NO_END), Some(records.generation))
            }
            Node::Of(_, Item::Timed(of)) => file(AllKind::Period(of.period), of.start..of.end, of.generation),
            Node::Of(_, Item::Table(of)) => file(AllKind::Table(of.period), of.start..of.end, of.generation),
            Node::Of(_, Item::KeyRecords(of)) => {
                let kind = of.shown.clone().map_or_else(|| AllKind::Key(of.key.clone()), AllKind::ShownKey);
                file(kind, of.start..of.end, of.generation)
            }
            Node::Of(_, Item::Record(offset, _, generation)) => {
                alike(AllKind::Range, Coverage::OneRecord, *offset..offset.next(), Some(*generation))
            }
            Node::Of(_, Item::Range(of)) => {
                alike(AllKind::Range, Coverage::Directory, of.start..of.end, None)
            }
            Node::Of(_, Item::Times(of)) => {
                alike(AllKind::Period(of.period), Coverage::Directory, of.start..of.end, Some(of.generation))
            }
            Node::OfAll(_, AllItem::Records(records)) => {
                let partitions = call.partitions_in(node).into_iter().zip(records.offsets()).collect();
                Self { kind: records.kind.clone(), coverage: Coverage::File, partitions, generation: None }
            }
            _ => {
                let (kind, start) = match node.follow_start()? {
                    FollowStart::Now => (AllKind::Log, AT_OPENING),
                    FollowStart::Offset(start) => (AllKind::Log, start),
                    FollowStart::Time(from) => (AllKind::Period(Period { from, ..Period::ALL }), Offset(0)),
                };
                alike(kind, Coverage::Endless, start..NO_END, None)
            }
        })
    }

    /// Like [`Self::of`], but only for a file of records that has a size.
    pub(in crate::fs) fn of_file(call: &Call<'_>, node: &Node) -> Option<Self> {
        Self::of(call, node)
            .filter(|selection| matches!(selection.coverage, Coverage::File | Coverage::Segment))
    }

    /// Whether it takes the records of a key, or the latest ones of all keys. Then each gap in a log may concern it.
    pub(in crate::fs) const fn is_by_key(&self) -> bool {
        matches!(self.kind, AllKind::Key(_) | AllKind::ShownKey(_) | AllKind::Table(_))
    }

    /// Whether a fault anywhere in its offsets concerns its first byte. Any later record may replace a row of a table, and the kernel
    /// gets a single record in one piece.
    pub(in crate::fs) const fn needs_whole_range(&self) -> bool {
        matches!(self.kind, AllKind::Table(_)) || matches!(self.coverage, Coverage::OneRecord)
    }

    pub(in crate::fs) const fn period(&self) -> Option<Period> {
        if let AllKind::Period(period) = self.kind { Some(period) } else { None }
    }
}

impl AllRecords {
    /// Returns the offsets of each partition.
    pub(in crate::fs) fn offsets(&self) -> impl Iterator<Item = Range<Offset>> {
        let end = |index| self.ends.as_ref().and_then(|ends| ends.get(index).copied());
        self.starts.iter().enumerate().map(move |(index, start)| *start..end(index).unwrap_or(NO_END))
    }
}
