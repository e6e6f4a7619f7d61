//! Finds the type, size, time and access of a node, as far as that is cheap.

use std::os::unix::fs::MetadataExt;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::fs::attributes::caching::{ReadMode, Validity};
use crate::fs::attributes::{Attributes, source_time};
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::by_time::no_later;
use crate::fs::names::node::{AllItem, ControlFile, Item, Node, PartitionKey, RecordsKind};
use crate::fs::names::tails::begins_at_opening;
use crate::fs::names::unreadable::UNREADABLE_BYTES;
use crate::fs::open_files::handles::Content;
use crate::fs::options::Passthrough;
use crate::fs::request::Request;
use crate::log::files::{FileId, SourceFile};
use crate::units::Offset;
use crate::view::partition_view::CHEAP_BYTES;
use crate::view::record_file::Effort;

impl Fs {
    /// Answers `setattr`, which changes nothing.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn touched(&self, ino: u64) -> Result<Attributes, FsError> {
        let attributes = self.open_files.reported_sizes.answer_unseen(self.request().stat(ino, &[])?);
        Ok(Attributes { ino: self.names.shown_number(ino), ..attributes })
    }
}

impl Request<'_> {
    /// Answers `stat` without measuring. `followed` are the inodes of tails that the caller can read on.
    ///
    /// # Errors
    /// If the source can't be read.
    pub(super) fn stat(&self, ino: u64, followed: &[u64]) -> Result<Attributes, FsError> {
        let node = self.names.inodes.get(ino)?;
        // The node of an open file is always current, except for a `tail` that the caller can't read on: there
        // `tail -F` has to notice the new file.
        let is_tail = matches!(&*node, Node::Of(_, Item::Records(records)) if records.kind == RecordsKind::Tail)
            && !followed.contains(&ino);
        // Only opening a stand-in asks a cluster again, since that may take the whole time limit.
        let is_offline = node.unreadable().is_some() && self.source.live_cluster().is_some();
        if (is_tail || self.names.inodes.opens(ino) == 0) && !is_offline && !self.is_current(&node)? {
            return Err(FsError::UnknownHandle);
        }
        let mut attributes = match self.attributes(ino, &node, Effort::Bytes(CHEAP_BYTES)) {
            Err(gone) => return self.stat_of_deleted(ino, &node).ok_or(gone),
            Ok(attributes) => attributes,
        };
        // A small text is made at each open, and `stat` must give the size of the text that is being read.
        if self.names.inodes.opens(ino) > 0
            && let Some(size) = self.open_files.handles.len_of_bytes(ino)
        {
            attributes.set_size(Some(size));
        }
        Ok(attributes)
    }

    /// Returns the attributes of an open file whose source was deleted. The bytes stay readable while the file is open.
    fn stat_of_deleted(&self, ino: u64, node: &Node) -> Option<Attributes> {
        let (size, mtime) = match self.open_files.handles.content_of(|handle| handle.ino == ino)? {
            Content::Source(file) => {
                (Some(file.metadata().ok()?.len()), file.metadata().ok()?.modified().ok()?)
            }
            Content::RecordFile(record_file, pinned) => {
                let (_, file) = pinned.last()?;
                (record_file.size(Effort::Bytes(CHEAP_BYTES)).ok()?, file.state().ok()?.modified)
            }
            _ => return None,
        };
        let (owner, is_sized) = (self.owner_of(node), size.is_some());
        let (mode, uid, gid) = (owner.file_mode, owner.uid, owner.gid);
        let size = size.unwrap_or(0);
        Some(Attributes {
            ino,
            is_dir: false,
            size,
            blocks: 0,
            is_sized,
            lasting: Validity::Changing,
            mtime,
            mode,
            uid,
            gid,
        })
    }

    /// Returns the attributes of a node. The size is 0 if finding it would cost more than `effort`.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn attributes(&self, ino: u64, node: &Node, effort: Effort) -> Result<Attributes, FsError> {
        self.retry_if_source_changed(|| self.attributes_once(ino, node, effort))
    }

    fn attributes_once(&self, ino: u64, node: &Node, effort: Effort) -> Result<Attributes, FsError> {
        let owner = self.owner_of(node);
        let mut attributes = Attributes {
            ino,
            is_dir: node.is_dir(),
            size: 0,
            blocks: 0,
            is_sized: true,
            lasting: if node.is_dir() { Validity::AsItsName } else { Validity::Changing },
            mtime: self.started,
            mode: if node.is_dir() { owner.dir_mode } else { owner.file_mode },
            uid: owner.uid,
            gid: owner.gid,
        };
        if let Some(key) = node.partition()
            && let Some(path) = self.view(key)?.partition.origin.local()
        {
            attributes.mtime = source_time(path);
        }
        match node {
            node if node.unreadable().is_some() => attributes.size = UNREADABLE_BYTES,
            node if begins_at_opening(node) && self.names.inodes.opens(ino) == 0 => {
                attributes.is_sized = false;
            }
            Node::Of(key, Item::Records(records)) => {
                attributes.set_size(self.record_file(key, records)?.size(effort)?);
                if !grows(node) {
                    attributes.set_final();
                }
                attributes.mtime = self.written_below(key, records.end.unwrap_or(Offset(i64::MAX)))?;
            }
            Node::Of(_, Item::Record(..)) => {
                let content = self.record_content(node)?;
                attributes.size = content.bytes.len() as u64;
                attributes.mtime = content.mtime;
                attributes.set_final();
            }
            Node::Of(key, Item::SourceFile(name, id)) => {
                let path = self.source_path(key, name)?;
                let meta = std::fs::symlink_metadata(&path).map_err(|_| FsError::NotFound)?;
                if FileId::of(&meta) != *id {
                    return Err(FsError::UnknownHandle);
                }
                attributes.size = meta.len();
                attributes.blocks = meta.blocks();
                attributes.mtime = meta.modified().unwrap_or(self.started);
            }
            Node::Of(key, Item::Timed(timed)) => {
                attributes.set_size(self.filtered(key, node)?.size(effort)?);
                attributes.set_final();
                attributes.mtime = no_later(self.written_below(key, timed.end)?, timed.period);
            }
            Node::OfAll(key, AllItem::Records(records)) => {
                attributes.set_size(self.merged(key, records)?.size(effort)?);
                if !grows(node) {
                    attributes.set_final();
                }
                attributes.mtime = self.all_time(key, records)?;
            }
            Node::Of(key, Item::Number(number)) if !self.is_cheap(key, *number, effort)? => {
                attributes.is_sized = false;
            }
            // These texts differ at each read.
            Node::ControlFile(ControlFile::Manifest(_) | ControlFile::Metrics) => attributes.is_sized = false,
            Node::Of(_, Item::Info { .. }) | Node::ControlFile(ControlFile::Problems)
                if matches!(effort, Effort::Bytes(_)) && !self.is_cluster_near() =>
            {
                attributes.is_sized = false;
            }
            // These texts describe records, which would have to be fetched.
            Node::Of(key, Item::Info { .. } | Item::Problems | Item::Suspects)
                if matches!(effort, Effort::Bytes(_))
                    && self.view(key)?.partition.is_live()
                    && self.names.inodes.opens(ino) == 0 =>
            {
                attributes.is_sized = false;
            }
            Node::Topics(_) | Node::TopicInfo(..) => {
                let made = self.overview_within(node, effort)?;
                attributes.set_size(made.map(|made| made.len() as u64));
            }
            Node::Coordinator(node) if !node.is_dir() => {
                attributes.set_size(self.coordinator_file_size(node)?);
            }
            Node::Of(key, Item::Suspects) => {
                let found = self.view(key)?.suspects(effort)?;
                attributes.set_size(found.map(|found| found.size()));
            }
            Node::Of(key, Item::KeyRecords(records)) => {
                attributes.set_size(self.key_history(key, records)?.size(effort)?);
                attributes.set_final();
            }
            Node::Of(key, Item::Dump(dump)) => {
                attributes.set_size(self.dump(key, dump)?.size(effort)?);
                attributes.mtime = source_time(&self.source_path(key, &dump.name)?);
            }
            Node::Of(_, Item::Follow(_)) | Node::OfAll(_, AllItem::Follow(_)) => {}
            // Always empty, so that programs have nothing to truncate and write at no offset.
            Node::Of(_, Item::Append(_)) => attributes.mode = owner.append_mode,
            // A user who may append may also create directories.
            Node::Root | Node::Topic(_) if self.is_writable() => attributes.mode |= owner.append_mode,
            _ if !attributes.is_dir => {
                attributes.size = self.small_file(node)?.len() as u64;
                if is_fixed(node) {
                    attributes.set_final();
                }
            }
            _ => {}
        }
        Ok(attributes)
    }

    /// Decides how the kernel reads a file.
    pub(in crate::fs) fn read_mode(&self, ino: u64, node: &Node, content: &Content) -> ReadMode {
        match content {
            Content::Follow(_) => ReadMode::Stream,
            // Files that grow, or whose reads may be short, are never cached, so they aren't measured here.
            Content::RecordFile(..) | Content::Filtered(_) | Content::Merged(_) | Content::KeyHistory(_)
                if !grows(node) && !self.fails_on_damage(node) =>
            {
                let attributes = self.attributes(ino, node, Effort::Bytes(CHEAP_BYTES));
                let is_final = attributes.is_ok_and(|attributes| attributes.lasting == Validity::Final);
                if is_final { ReadMode::Cached } else { ReadMode::Direct }
            }
            Content::Bytes(_) if is_fixed(node) => ReadMode::Cached,
            Content::Source(file) if self.passes_through(file) => ReadMode::Source,
            _ => ReadMode::Direct,
        }
    }

    /// Whether the kernel may read a source file directly.
    fn passes_through(&self, file: &SourceFile) -> bool {
        match self.options.passthrough {
            Passthrough::ReadOnly => file.is_on_read_only(),
            Passthrough::Always => true,
            Passthrough::Never => false,
        }
    }

    /// Whether a read may end early because of damage. The page cache would take that for the end of the file.
    fn fails_on_damage(&self, node: &Node) -> bool {
        let topic = match node {
            Node::Of(key, _) => &key.topic,
            Node::OfAll(key, _) => &key.topic,
            _ => return false,
        };
        self.of_topic(topic).scope().fail_on_damage
    }

    /// Returns when the last record below `end` was written: the time of its segment.
    pub(in crate::fs) fn written_below(
        &self,
        key: &PartitionKey,
        end: Offset,
    ) -> Result<SystemTime, FsError> {
        let partition = self.partition(key)?;
        let last = partition.segments()?.iter().rev().find(|segment| segment.min_offset() < end);
        Ok(last.map_or(self.started, |segment| segment.modified().unwrap_or(UNIX_EPOCH)))
    }
}

/// Whether this is a file of records that grows with the log.
const fn grows(node: &Node) -> bool {
    match node {
        Node::Of(_, Item::Records(records)) => records.end.is_none(),
        Node::OfAll(_, AllItem::Records(records)) => records.ends.is_none(),
        _ => false,
    }
}

/// Whether this is a text of topicfs that never changes while mounted.
const fn is_fixed(node: &Node) -> bool {
    match node {
        Node::Readme | Node::Ignore | Node::ControlFile(ControlFile::Version | ControlFile::Config) => true,
        Node::Of(_, item) => matches!(
            item,
            Item::ByOffsetReadme | Item::ByKeyReadme | Item::ByTimeReadme | Item::OffsetsReadme
        ),
        Node::OfAll(_, item) => matches!(item, AllItem::ByKeyReadme | AllItem::ByTimeReadme),
        _ => false,
    }
}
