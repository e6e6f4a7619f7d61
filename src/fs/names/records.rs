//! Chooses the files that `topicfs cat` and `tail` read for a topic, for its end, and for their flags.

use crate::fs::call::Call;
use crate::fs::content::merging::{self, ends_of, last_of, starts_of};
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::grammar::RecordForm;
use crate::fs::names::node::{
    AllItem, AllKey, AllKind, AllRecords, FollowStart, Item, Node, PartitionKey, PeriodFile, Records,
    RecordsKind, is_at_opening,
};
use crate::fs::names::selection::{Coverage, NodeSelection};
use crate::fs::names::walk::ExistingPath;
use crate::opened::selected::SelectedFile;
use crate::units::Period;
use crate::view::find::passing::Passing;
use crate::view::formats::format::Format;

/// The records that `topicfs tail` wants of a log.
#[derive(Clone, Copy)]
pub(crate) struct LastRecords {
    pub(crate) count: u64,
    /// Whether later records are wanted too.
    pub(crate) grows: bool,
    /// Whether a merged log is merged from its start. Otherwise it gives the records of `tail-N`, which may be others if timestamps
    /// are out of order.
    pub(crate) merges_all: bool,
}

impl Fs {
    pub(crate) fn log_of(&self, directory: &ExistingPath) -> Result<ExistingPath, FsError> {
        let node = self.child(&directory.node, "log".as_ref())?;
        Ok(ExistingPath { path: format!("{}/log", directory.path), node })
    }

    /// Returns a file with the last records of the log `node`. Opening it doesn't measure the records before them. `None` if `node` is
    /// no log, or has a format with a header or with whole batches.
    pub(crate) fn with_last_records(&self, node: &Node, last: LastRecords) -> Result<Option<Node>, FsError> {
        if !node.is_log() || !matches!(node.format(), Some(Format::Text | Format::Jsonl | Format::Tsv)) {
            return Ok(None);
        }
        let (call, count) = (self.call(), last.count.max(1));
        match node {
            Node::Of(key, Item::Records(log)) => {
                let snapshot = call.snapshot(key)?;
                let end = snapshot.end()?;
                let start = snapshot.nth_before(end, count)?.unwrap_or(log.start);
                let tail =
                    Records { kind: RecordsKind::Tail, start, end: (!last.grows).then_some(end), ..*log };
                Ok(Some(Node::Of(key.clone(), Item::Records(tail))))
            }
            Node::OfAll(key, AllItem::Records(log)) => call.retry_if_source_changed(|| {
                let snapshots = call.snapshots(key)?;
                // The search compares the uploads to a tiered store, so a second try may see other segments than the look-up did.
                let (stamp, ends) = (merging::stamp(&snapshots)?, ends_of(&snapshots)?);
                let starts = if last.merges_all {
                    let all = merging::range(stamp, Format::Blank, starts_of(&snapshots)?, ends.clone());
                    merging::merge(&snapshots, key.isolation, &all).last(count)?
                } else {
                    last_of(&snapshots, key.isolation, stamp, &ends, count)?
                };
                let ends = (!last.grows).then_some(ends);
                let tail = AllRecords { kind: AllKind::Tail, starts, ends, stamp, ..log.clone() };
                Ok(Some(Node::OfAll(key.clone(), AllItem::Records(tail))))
            }),
            _ => Ok(None),
        }
    }

    /// Returns the records of a file, for a command that reads them as a stream. Take all files before reading any, since
    /// reading a cluster outdates their nodes.
    pub(crate) fn select(&self, ExistingPath { path, node }: &ExistingPath) -> SelectedFile {
        SelectedFile {
            path: path.clone(),
            format: node.shown(node.format().unwrap_or(Format::Text)),
            is_decoded: node.is_decoded(),
            is_log: node.is_log(),
            merged_topic: if let Node::OfAll(key, _) = node { Some(key.topic.clone()) } else { None },
            ends_with_record: node.ends_with_record(),
            partitions: self.current_records(path, node).map_err(|error| format!("{path}: {error}")),
        }
    }

    fn current_records(&self, path: &str, node: &Node) -> Result<Vec<Passing>, FsError> {
        let call = self.call();
        let mut latest = node.clone();
        call.retry_if_source_changed(|| {
            let records = latest.records(&call);
            if matches!(records, Err(FsError::Renewed)) {
                latest = self.resolve_again(path, &latest)?;
            }
            records
        })
    }
}

impl Node {
    fn records(&self, call: &Call<'_>) -> Result<Vec<Passing>, FsError> {
        if let Self::OfAll(key, AllItem::Records(records)) = self {
            let (partitions, records) = merging::resolved(call, key, records)?;
            return Ok(merging::passing_of(&partitions, key.isolation, &records));
        }
        if let Self::OfAll(key, _) = self {
            call.snapshots(key)?;
        }
        let selection = NodeSelection::of(call, self).ok_or(FsError::NotFound)?;
        let mut all = Vec::new();
        for (key, mut offsets) in selection.partitions {
            if is_at_opening(offsets.start) {
                let log = call.snapshot(&key)?;
                offsets.start = match selection.kind {
                    AllKind::Tail => log.start_of_last(call.of_topic(&key.topic).options.tail_records)?,
                    _ if selection.coverage == Coverage::Endless => log.end()?,
                    _ => offsets.start,
                };
            }
            all.extend(merging::passing_in(
                vec![(call.view(&key)?, offsets)],
                key.isolation,
                &selection.kind,
            ));
        }
        Ok(all)
    }

    /// Whether the look-up has found a record at the last offset, in each partition in which the file has any.
    const fn ends_with_record(&self) -> bool {
        match self {
            Self::Of(_, item) => matches!(item, Item::Record(..) | Item::KeyRecords(_)),
            Self::OfAll(_, AllItem::Records(records)) => {
                matches!(records.kind, AllKind::Key(_) | AllKind::ShownKey(_))
            }
            _ => false,
        }
    }

    /// Returns the same records in another format. `None` if the node is no file of records, or has no such format.
    pub(crate) fn in_format(&self, format: Format) -> Option<Self> {
        let mut node = self.clone();
        match &mut node {
            Self::Of(_, Item::Records(records)) => records.format = format,
            Self::Of(_, Item::Timed(period)) => period.format = format,
            Self::Of(_, Item::Record(_, form, _)) => *form = RecordForm::Rendered(format),
            Self::Of(_, Item::Follow(follow)) => follow.format = format,
            _ if format.is_of_batches() => return None,
            Self::Of(_, Item::Table(table)) => table.format = format,
            Self::Of(_, Item::KeyRecords(records)) => records.format = format,
            Self::OfAll(_, AllItem::Follow(follow)) => follow.format = format,
            Self::OfAll(_, AllItem::Records(records)) => records.format = format,
            _ => return None,
        }
        Some(node)
    }

    /// Returns the same file below `@decoded`.
    pub(crate) const fn decoded(mut self) -> Self {
        if let Self::Of(PartitionKey { is_decoded, .. }, _) | Self::OfAll(AllKey { is_decoded, .. }, _) =
            &mut self
        {
            *is_decoded = true;
        }
        self
    }

    /// Whether this is the `log` of a topic or partition.
    pub(crate) fn is_log(&self) -> bool {
        match self {
            Self::Of(_, Item::Records(records)) => records.kind == RecordsKind::Log,
            Self::OfAll(_, AllItem::Records(records)) => records.kind == AllKind::Log,
            _ => false,
        }
    }

    /// Says where a file lies, such as `orders/0` or `orders/all`.
    pub(in crate::fs) fn directory_in_messages(&self) -> String {
        let label = self.partition().map_or("all", |key| &key.label);
        self.topic().map_or_else(|| "the mount".to_owned(), |topic| format!("{topic}/{label}"))
    }

    /// Returns the period of a file in `by-time`.
    pub(crate) const fn period(&self) -> Option<Period> {
        match self {
            Self::Of(_, Item::Timed(PeriodFile { period, .. }))
            | Self::OfAll(_, AllItem::Records(AllRecords { kind: AllKind::Period(period), .. })) => {
                Some(*period)
            }
            _ => None,
        }
    }

    pub(crate) const fn is_table(&self) -> bool {
        matches!(
            self,
            Self::Of(_, Item::Table(_))
                | Self::OfAll(_, AllItem::Records(AllRecords { kind: AllKind::Table(_), .. }))
        )
    }

    /// `None` unless this is a `follow`.
    pub(crate) const fn follow_start(&self) -> Option<FollowStart> {
        match self {
            Self::Of(_, Item::Follow(follow)) | Self::OfAll(_, AllItem::Follow(follow)) => Some(follow.since),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::opened::options::Options;
    use crate::storage::files::replace_first_segment;

    #[test]
    fn a_command_gets_a_merged_file_whose_segments_were_replaced_since_its_look_up() {
        let directory = tempfile::tempdir().unwrap();
        replace_first_segment(directory.path());
        let fs = Fs::open(directory.path().to_str().unwrap(), Options::default(), String::new()).unwrap();
        for path in ["t/log", "t/all@committed/table.jsonl", "t/tail-3"] {
            let file = fs.expand(path).unwrap().remove(0);
            replace_first_segment(directory.path());
            assert_eq!(fs.select(&file).partitions.map(|partitions| partitions.len()), Ok(1), "{path}");
        }
    }
}
