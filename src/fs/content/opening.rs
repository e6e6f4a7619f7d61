//! Makes the content of a file or directory that is opened.

use std::sync::Arc;

use crate::fs::appending::file::AppendFile;
use crate::fs::call::Call;
use crate::fs::content::manifest::ManifestText;
use crate::fs::content::texts;
use crate::fs::error::FsError;
use crate::fs::gaps;
use crate::fs::mounted::Fs;
use crate::fs::names::key_listing::KeyListing;
use crate::fs::names::node::{AllItem, ControlFile, Item, Node, PartitionKey, Records, RecordsKind};
use crate::fs::names::offsets;
use crate::fs::names::tails::{self, TailStart, begins_at_opening};
use crate::fs::names::{current, listing, source_files, unreadable};
use crate::fs::open_files::follow::FollowFile;
use crate::fs::open_files::handles::{Content, Handles, PinnedSegments};
use crate::log::LogError;
use crate::log::segment::Segment;
use crate::storage::files;

/// Makes the content of a node.
pub(crate) fn content(fs: &Fs, call: &Call<'_>, ino: u64, node: &Node) -> Result<Content, FsError> {
    call.retry_if_source_changed(|| content_once(fs, call, ino, node))
}

fn content_once(fs: &Fs, call: &Call<'_>, ino: u64, node: &Node) -> Result<Content, FsError> {
    if let Some(unreadable) = node.unreadable() {
        return Err(unreadable::error_of(fs, call, unreadable));
    }
    let handles = &fs.open_files.handles;
    current::confirm_ends(call, node)?;
    current::check_in_place_changes(call, node)?;
    if gaps::compare_uploads(call, node)? || !current::is_current(call, handles, node)? {
        return Err(FsError::Renewed);
    }
    if let Node::Of(key, Item::Number(number)) = node {
        offsets::check_gaps(call, key, *number)?;
    }
    if begins_at_opening(node) && fs.names.inodes.opens(ino) == 0 {
        fs.contents.forget(|kept| kept == node);
    }
    Ok(match node {
        Node::Of(_, Item::ByKey) | Node::OfAll(_, AllItem::ByKey)
            if node.topic().is_some_and(|topic| call.lists_keys(topic)) =>
        {
            Content::Keys(Arc::new(KeyListing::new(call, node)?))
        }
        _ if node.is_dir() => Content::Directory(Arc::new(listing::list(&fs.resolver(call), ino, node)?)),
        Node::Of(key, Item::Records(records)) => {
            let record_file = fs.contents.record_file(call, handles, key, records)?;
            let pinned = pin(call, handles, key, records)?;
            if !pinned.is_empty() {
                record_file.begin()?;
            }
            Content::RecordFile(record_file, pinned)
        }

        Node::Of(_, Item::Follow(follow)) | Node::OfAll(_, AllItem::Follow(follow)) => {
            let (counts, is_over) = (fs.topic_counts.of(node.topic()), fs.open_files.is_ending.clone());
            Content::Follow(Arc::new(FollowFile::open(call, node, *follow, counts, is_over)?))
        }
        Node::Of(key, Item::Append(format)) => {
            Content::Append(Arc::new(AppendFile::new(&key.topic, Some(key.clone()), *format)))
        }
        Node::TopicAppend(topic, format) => Content::Append(Arc::new(AppendFile::new(topic, None, *format))),
        Node::Of(key, Item::Suspects) => Content::Suspects(call.view(key)?),

        Node::Of(_, Item::Record(..)) => {
            Content::Bytes(fs.contents.record_content(call, node)?.bytes.clone())
        }
        Node::Of(key, Item::SourceFile(name, id)) => {
            let path = source_files::path_of(call, key, name)?;
            let (file, metadata) =
                files::open_with_stat(&path).map_err(|error| LogError::io(&path, "open", error))?;
            if metadata.id != *id {
                return Err(FsError::Renewed);
            }
            Content::Source(Arc::new(file))
        }
        Node::ControlFile(ControlFile::Manifest(form)) => {
            Content::Manifest(Arc::new(ManifestText::new(call, *form)))
        }
        _ => match fs.contents.shared_file(call, handles, node)? {
            Some(Content::Merged(merged)) => merged.note_opening().map(|()| Content::Merged(merged))?,
            Some(Content::Filtered(file)) => file.pass_older_segments().map(|()| Content::Filtered(file))?,
            Some(content) => content,
            None => Content::Bytes(Arc::new(texts::small_file(fs, call, node)?)),
        },
    })
}

/// Keeps the segments of an open `by-segment` file or `tail` readable, even if a broker deletes them.
fn pin(
    call: &Call<'_>,
    handles: &Handles,
    key: &PartitionKey,
    records: &Records,
) -> Result<PinnedSegments, FsError> {
    /// A tail with more segments keeps none of them, so that deleting them frees the broker's disk.
    const MOST_OF_TAIL: usize = 4;
    // Another program may still hold segments of this tail that the broker has deleted.
    if records.kind == RecordsKind::Tail
        && let Some(pinned) =
            tails::pinned_tail(handles, key, records.format, &TailStart::of_partition(records))
    {
        return Ok(pinned);
    }
    let partition = call.partition(key)?;
    let segments = partition.segments()?;
    let first = segments.iter().rposition(|segment| segment.min_offset() <= records.start).unwrap_or(0);
    let pinned = match records.kind {
        RecordsKind::Segment => segments.get(first..=first),
        RecordsKind::Tail if !records.begins_at_opening() => {
            segments.get(first..).filter(|tail| tail.len() <= MOST_OF_TAIL)
        }
        _ => None,
    };
    let pin = |segment: &Arc<Segment>| Ok((segment.clone(), segment.pin()?));
    pinned.unwrap_or_default().iter().map(pin).collect()
}
