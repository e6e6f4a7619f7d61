//! Chooses the files that `topicfs cat` and `tail` read for a topic, for its end, and for `--pretty`.

use crate::fs::content::merging::{ends_of, last_of};
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::grammar::RecordForm;
use crate::fs::names::node::{AllItem, AllKind, AllRecords, Item, Node};
use crate::fs::names::walk::ExistingPath;
use crate::view::formats::format::Format;

impl Fs {
    /// Returns the `log` of a topic. `None` for any other path.
    pub(crate) fn log_in(&self, directory: &ExistingPath) -> Result<Option<ExistingPath>, FsError> {
        if !matches!(directory.node, Node::Topic(_)) {
            return Ok(None);
        }
        let node = self.child(&directory.node, "log".as_ref())?;
        Ok(Some(ExistingPath { path: format!("{}/log", directory.path), node }))
    }

    /// Returns a growing file that begins with the records of `tail-COUNT`, if `node` is a merged log with a line for each record.
    pub(crate) fn with_last_records(&self, node: &Node, count: u64) -> Result<Option<Node>, FsError> {
        let Node::OfAll(key, AllItem::Records(log)) = node else { return Ok(None) };
        if log.kind != AllKind::Log || !matches!(log.format, Format::Text | Format::Jsonl | Format::Tsv) {
            return Ok(None);
        }
        let call = self.call();
        call.retry_if_source_changed(|| {
            let snapshots = call.snapshots(key)?;
            let starts = last_of(&snapshots, key.isolation, log.stamp, &ends_of(&snapshots)?, count.max(1))?;
            let tail = AllRecords { kind: AllKind::Tail, starts, ..log.clone() };
            Ok(Some(Node::OfAll(key.clone(), AllItem::Records(tail))))
        })
    }
}

impl Node {
    /// Returns the same records as `.jsonl`. `None` if the node is no file of records.
    pub(crate) fn as_jsonl(&self) -> Option<Self> {
        let mut node = self.clone();
        match &mut node {
            Self::Of(_, Item::Records(records)) => records.format = Format::Jsonl,
            Self::Of(_, Item::Timed(period)) => period.format = Format::Jsonl,
            Self::Of(_, Item::KeyRecords(records)) => records.format = Format::Jsonl,
            Self::Of(_, Item::Record(_, form, _)) => *form = RecordForm::Rendered(Format::Jsonl),
            Self::Of(_, Item::Follow(follow)) | Self::OfAll(_, AllItem::Follow(follow)) => {
                follow.format = Format::Jsonl;
            }
            Self::OfAll(_, AllItem::Records(records)) => records.format = Format::Jsonl,
            _ => return None,
        }
        Some(node)
    }
}
