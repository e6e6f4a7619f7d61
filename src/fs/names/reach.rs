//! Says how a name depends on the end of the log. That decides how fresh the end must be, and whether the kernel may cache the name.

use crate::caller::Freshness;
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::grammar::{ByOffset, HeadOrTail, OffsetExpr, README, RangeEnd};
use crate::fs::names::node::{AllItem, Item, Node, Records};
use crate::fs::names::{all, lookup, table};
use crate::log::partition::ALL_OFFSETS;
use crate::opened::time_names::Unit;
use crate::units::Offset;
use crate::view::scope::Isolation;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// The name doesn't depend on the end: a directory, a report, or `follow`.
    Nothing,
    /// The name stands for records below this offset. It depends on the end only while the log is shorter.
    Below(Offset),
    /// The look-up fixes the end: `tail-3`, `table`, a period, a key, or a range without an end.
    EndAtLookup,
    /// `log` or `tail`, which grow.
    Growing,
}

impl Reach {
    /// Judges a name without a look at the source.
    pub(crate) fn of(call: &Call<'_>, parent: &Node, name: &str) -> Self {
        if name == README
            || call.follow_format(name).is_some()
            || !names_file_of_partitions(call, parent, name)
        {
            return Self::Nothing;
        }
        match parent {
            Node::Of(_, Item::ByKey) | Node::OfAll(_, AllItem::ByKey) => Self::EndAtLookup,
            _ if table::format_of(call, name).is_some() => Self::EndAtLookup,
            Node::Topic(_) | Node::Partition(_) | Node::All(_) => {
                match HeadOrTail::parse(name, call.formats()) {
                    Some(edge) if edge.is_tail => Self::EndAtLookup,
                    Some(_) => Self::Below(ALL_OFFSETS.end),
                    None => call
                        .growing_format(name, [Self::Growing; 2])
                        .map_or(Self::Nothing, |(reach, _)| reach),
                }
            }
            Node::Of(_, Item::ByOffset | Item::Range(_)) => {
                ByOffset::parse(name, call.formats()).map_or(Self::Below(ALL_OFFSETS.end), Self::of_offsets)
            }
            Node::Of(_, Item::Offsets) => Self::Below(ALL_OFFSETS.end),
            Node::Of(_, Item::Times(times)) if times.unit == Unit::Records => Self::Nothing,
            Node::Of(_, Item::ByTime | Item::Times(_))
            | Node::OfAll(_, AllItem::ByTime | AllItem::Times { .. }) => Self::EndAtLookup,
            _ => Self::Nothing,
        }
    }

    fn of_offsets(name: ByOffset) -> Self {
        match name {
            ByOffset::Record(OffsetExpr::FromEnd(_), _)
            | ByOffset::Range { from: Some(OffsetExpr::FromEnd(_)), .. }
            | ByOffset::Range { to: RangeEnd::Open | RangeEnd::Before(OffsetExpr::FromEnd(_)), .. } => {
                Self::EndAtLookup
            }
            ByOffset::Record(OffsetExpr::At(offset), _) => Self::Below(offset.next()),
            ByOffset::Range { to: RangeEnd::Before(OffsetExpr::At(end)), .. } => Self::Below(end),
            ByOffset::Record(..) | ByOffset::Range { .. } => Self::Below(ALL_OFFSETS.end),
        }
    }

    /// Whether the name may stand for another file at any moment, or for another one in each program.
    pub(crate) const fn moves(self) -> bool {
        matches!(self, Self::EndAtLookup | Self::Growing)
    }

    /// Returns the freshness that the look-up of a reader needs. A growing file gets its end when it is opened.
    pub(crate) fn freshness(self, call: &Call<'_>, parent: &Node) -> Freshness {
        let known_end = || {
            let key = parent.partition()?;
            let partition = &call.view(key).ok()?.partition;
            match key.isolation {
                Isolation::ReadUncommitted => partition.known_end(),
                Isolation::ReadCommitted => partition.live()?.last_seen_stable(partition),
            }
        };
        match self {
            _ if call.source.live().is_none() => Freshness::Loose,
            Self::Nothing | Self::Growing => Freshness::Loose,
            Self::Below(end) if known_end().is_some_and(|known| end <= known) => Freshness::Loose,
            Self::Below(_) => Freshness::Recent,
            Self::EndAtLookup => Freshness::Current,
        }
    }
}

/// Whether `node` is a range of records that reaches the known end of its log.
///
/// # Errors
/// If the partition can't be listed.
pub(crate) fn ends_with_log(call: &Call<'_>, node: &Node) -> Result<bool, FsError> {
    let Node::Of(key, Item::Records(Records { end: Some(end), .. })) = node else { return Ok(false) };
    Ok(call.snapshot(key)?.end()? <= *end)
}

/// Returns the freshness that opening a node needs. Other files have got their ends from their look-ups.
pub(crate) fn freshness_at_opening(node: &Node) -> Freshness {
    match node {
        _ if node.is_dir() => Freshness::Loose,
        _ if node.is_growing() || node.follow_start().is_some() || node.unreadable().is_some() => {
            Freshness::Current
        }
        Node::Of(_, Item::Number(_) | Item::Info { .. }) | Node::TopicInfo(..) => Freshness::Recent,
        _ => Freshness::Loose,
    }
}

/// Whether a name stands for a file below a partition or `all/`, if it exists.
pub(crate) fn names_file_of_partitions(call: &Call<'_>, parent: &Node, name: &str) -> bool {
    let is_below = matches!(parent, Node::Partition(_) | Node::All(_) | Node::Of(..) | Node::OfAll(..));
    (is_below || all::shortcut(call, parent, name).is_some())
        && lookup::is_directory_name(call, parent, name) == Some(false)
}
