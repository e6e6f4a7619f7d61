//! Finds the type, size, time and access of a node, as far as that is cheap.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::decode::places::without_waiting;
use crate::fs::attributes::caching::{ReadMode, Validity, grows};
use crate::fs::attributes::rights::disclosure;
use crate::fs::attributes::sizes::ENDLESS_BYTES;
use crate::fs::attributes::{Attributes, source_time};
use crate::fs::call::Call;
use crate::fs::content::{overview, texts};
use crate::fs::coordinators::answers;
use crate::fs::error::FsError;
use crate::fs::gaps;
use crate::fs::mounted::Fs;
use crate::fs::names::by_time::no_later;
use crate::fs::names::node::{AllItem, AllKind, ControlFile, Item, Node, Number, PartitionKey};
use crate::fs::names::tails::begins_at_opening;
use crate::fs::names::{offsets, source_files};
use crate::fs::open_files::handles::Content;
use crate::fs::schemas;
use crate::opened::metadata;
use crate::opened::options::Passthrough;
use crate::storage::files::{self, SourceFile};
use crate::units::Offset;
use crate::view::scope::{CHEAP_BYTES, Effort};

/// The size of a stand-in. It is not 0, since some programs skip empty files without opening them.
const UNREADABLE_BYTES: u64 = 1;

/// Returns the attributes of a node. The size is 0 if finding it would cost more than `effort`.
pub(crate) fn attributes(
    fs: &Fs,
    call: &Call<'_>,
    ino: u64,
    node: &Node,
    effort: Effort,
) -> Result<Attributes, FsError> {
    call.retry_if_source_changed(|| attributes_once(fs, call, ino, node, effort))
}

fn attributes_once(
    fs: &Fs,
    call: &Call<'_>,
    ino: u64,
    node: &Node,
    effort: Effort,
) -> Result<Attributes, FsError> {
    let owner = fs.rights.owner_of(call, node);
    if let (Node::Topic(_) | Node::Partition(_) | Node::All(_) | Node::Schemas(_), Some(topic)) =
        (node, node.topic())
    {
        disclosure::limit_schemas(call, &fs.rights, topic);
    }
    let mut attributes = Attributes::new(ino, Some(0), fs.started, owner);
    if node.is_dir() {
        (attributes.is_dir, attributes.lasting, attributes.mode) =
            (true, Validity::AsItsName, owner.dir_mode);
    }
    if let Some(key) = node.partition()
        && let Some(path) = call.view(key)?.partition.origin.local()
    {
        attributes.mtime = source_time(path);
    }
    match node {
        node if node.unreadable().is_some() => attributes.size = UNREADABLE_BYTES,
        node if begins_at_opening(node) && fs.names.inodes.opens(ino) == 0 => {
            attributes.is_sized = false;
        }
        // In a bucket, each read costs time and money. So `ls -l`, `find` and `du` measure nothing, not even a file that is open.
        node if matches!(effort, Effort::Bytes(_)) && is_made_from_bucket(call, node)? => {
            attributes.is_sized = false;
            attributes.mtime = written(call, node)?.unwrap_or(attributes.mtime);
        }
        Node::Of(
            _,
            Item::Records(_) | Item::Timed(_) | Item::Table(_) | Item::KeyRecords(_) | Item::Dump(_),
        )
        | Node::OfAll(_, AllItem::Records(_)) => {
            let file =
                fs.contents.shared_file(call, &fs.open_files.handles, node)?.ok_or(FsError::NotFound)?;
            attributes.set_size(file.size(effort)?.map(|size| gaps::shown_size(call, node, &file, size)));
            if !grows(node) {
                attributes.set_final();
            }
            attributes.mtime = written(call, node)?.unwrap_or(attributes.mtime);
        }
        Node::Of(_, Item::Record(..)) => {
            let content = fs.contents.record_content(call, node)?;
            attributes.size = content.bytes.len() as u64;
            attributes.mtime = content.mtime;
            attributes.set_final();
        }
        Node::Of(key, Item::SourceFile(name, id)) => {
            let path = source_files::path_of(call, key, name)?;
            let meta = files::lstat(&path).map_err(|_| FsError::NotFound)?;
            if meta.id != *id {
                return Err(FsError::Renewed);
            }
            attributes.size = meta.len();
            attributes.blocks = meta.blocks;
            attributes.mtime = meta.state.modified;
        }

        Node::Of(key, Item::Number(number)) if !offsets::is_cheap(call, key, *number, effort)? => {
            attributes.is_sized = false;
        }
        // These texts differ at each read.
        Node::ControlFile(ControlFile::Manifest(_) | ControlFile::Metrics) => attributes.is_sized = false,
        Node::Of(_, Item::Info { .. }) | Node::ControlFile(ControlFile::Problems)
            if matches!(effort, Effort::Bytes(_)) && !metadata::is_near(call.opened) =>
        {
            attributes.is_sized = false;
        }
        // These texts describe records, which would have to be fetched.
        Node::Of(key, Item::Info { .. } | Item::Problems | Item::Suspects)
            if matches!(effort, Effort::Bytes(_))
                && call.view(key)?.partition.read_cost().is_far()
                && fs.names.inodes.opens(ino) == 0 =>
        {
            attributes.is_sized = false;
        }
        Node::Brokers(_) if matches!(effort, Effort::Bytes(_)) => attributes.is_sized = false,
        Node::Topics(_) | Node::TopicInfo(..) => {
            let made = overview::text_within(call, &fs.rights, node, effort)?;
            attributes.set_size(made.map(|made| made.len() as u64));
        }
        Node::Coordinator(node) if !node.is_dir() => {
            attributes.set_size(answers::file_size(call, node)?);
        }
        Node::Of(key, Item::Suspects) => {
            attributes.set_size(Content::Suspects(call.view(key)?).size(effort)?);
        }
        Node::Schema(topic, name) => {
            let text = without_waiting(|| schemas::text(call, topic, name)).transpose()?;
            attributes.set_size(text.map(|text| text.len() as u64));
        }

        // All programs get the same size, since the kernel keeps only one for the inode.
        Node::Of(_, Item::Follow(_)) | Node::OfAll(_, AllItem::Follow(_)) => {
            attributes.size = if fs.names.inodes.opens(ino) > 0 { ENDLESS_BYTES } else { 0 };
        }
        // Always empty, so that programs have nothing to truncate and write at no offset.
        Node::Of(_, Item::Append(_)) | Node::TopicAppend(..) => attributes.mode = owner.append_mode,
        // A user who may append may also create directories.
        Node::Root | Node::Topic(_) if call.is_writable => attributes.mode |= owner.append_mode,
        _ if !attributes.is_dir => {
            attributes.size = texts::small_file(fs, call, node)?.len() as u64;
            if is_fixed(node) {
                attributes.set_final();
            }
        }
        _ => {}
    }
    Ok(attributes)
}

/// Whether the size of a file depends on the content of objects in a bucket. A single record was read to find its name.
fn is_made_from_bucket(call: &Call<'_>, node: &Node) -> Result<bool, FsError> {
    let is_known = || {
        matches!(
            node,
            Node::Of(
                _,
                Item::Record(..) | Item::SourceFile(..) | Item::Follow(_) | Item::Number(Number::Exactly(_))
            ) | Node::OfAll(_, AllItem::Follow(_))
        )
    };
    if !call.source.has_far_files() || node.is_dir() || is_fixed(node) || is_known() {
        return Ok(false);
    }
    node.partition().map_or(Ok(true), |key| Ok(call.view(key)?.partition.has_far_files()))
}

/// Decides how the kernel reads a file.
pub(crate) fn read_mode(fs: &Fs, call: &Call<'_>, ino: u64, node: &Node, content: &Content) -> ReadMode {
    match content {
        Content::Follow(_) => ReadMode::Stream,
        // Files that grow are never cached, so they aren't measured here.
        Content::RecordFile(..) | Content::Filtered(_) | Content::Merged(_) | Content::KeyHistory(_)
            if !grows(node) =>
        {
            let attributes = attributes(fs, call, ino, node, Effort::Bytes(CHEAP_BYTES));
            let is_final = attributes.is_ok_and(|attributes| attributes.lasting == Validity::Final);
            if is_final && !gaps::may_end_early(call, node, content) {
                ReadMode::Cached
            } else {
                ReadMode::Direct
            }
        }
        Content::Bytes(_) if is_fixed(node) => ReadMode::Cached,
        Content::Source(file) if passes_through(call, file) => ReadMode::Source,
        _ => ReadMode::Direct,
    }
}

/// Whether the kernel may read a source file directly.
fn passes_through(call: &Call<'_>, file: &SourceFile) -> bool {
    match call.options.reading.passthrough {
        Passthrough::ReadOnly => file.is_on_read_only(),
        Passthrough::Always => file.on_disk().is_some(),
        Passthrough::Never => false,
    }
}

/// Returns when the last records of a file were written, but no later than the end of its period. `None` if the file has
/// the time of its partition.
fn written(call: &Call<'_>, node: &Node) -> Result<Option<SystemTime>, FsError> {
    const END: Offset = Offset(i64::MAX);
    let of_log = |key: &PartitionKey, end| {
        let time = written_below(call, key, end)?;
        Ok::<_, FsError>(if grows(node) { call.view(key)?.partition.grown_at(time) } else { time })
    };
    Ok(Some(match node {
        Node::Of(key, Item::Records(records)) => of_log(key, records.end.unwrap_or(END))?,
        Node::Of(key, Item::Timed(timed) | Item::Table(timed)) => {
            no_later(written_below(call, key, timed.end)?, timed.period)
        }
        Node::Of(key, Item::Dump(dump)) => source_time(&source_files::path_of(call, key, &dump.name)?),
        Node::OfAll(key, AllItem::Records(records)) => {
            call.look_at_topic(&key.topic);
            let later = |latest: SystemTime, key| of_log(&key, END).map(|time| latest.max(time));
            let latest = call.partitions_in(node).into_iter().try_fold(UNIX_EPOCH, later)?;
            if let AllKind::Period(period) | AllKind::Table(period) = records.kind {
                no_later(latest, period)
            } else {
                latest
            }
        }
        _ => return Ok(None),
    }))
}

/// Returns when the last record below `end` was written: the time of its segment.
fn written_below(call: &Call<'_>, key: &PartitionKey, end: Offset) -> Result<SystemTime, FsError> {
    let partition = call.partition(key)?;
    let last = partition.segments()?.iter().rev().find(|segment| segment.min_offset() < end);
    Ok(last.map_or(call.started, |segment| segment.modified().unwrap_or(UNIX_EPOCH)))
}

/// Whether this is a text of topicfs that never changes while mounted.
fn is_fixed(node: &Node) -> bool {
    match node {
        Node::Readme | Node::TopicReadme(_) | Node::Ignore => true,
        Node::ControlFile(file) => matches!(file, ControlFile::Version | ControlFile::Config),
        Node::Of(_, item) => matches!(
            item,
            Item::ByOffsetReadme | Item::ByKeyReadme | Item::ByTimeReadme | Item::OffsetsReadme
        ),
        Node::OfAll(_, item) => matches!(item, AllItem::ByKeyReadme | AllItem::ByTimeReadme),
        _ => false,
    }
}
