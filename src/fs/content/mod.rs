//! Makes the contents of files: rendered records, single records, source files, and small texts.

pub(in crate::fs) mod content_cache;
pub mod files;
pub mod manifest;
pub(in crate::fs) mod not_text;
pub mod overview;
pub mod readmes;

use std::ffi::OsStr;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use crate::format::batch::Decoder;
use crate::format::record::Record;
use crate::fs::appending::AppendFile;
use crate::fs::attributes::record_time;
use crate::fs::attributes::rights::Origin;
use crate::fs::attributes::xattrs::Xattrs;
use crate::fs::content::manifest::ManifestText;
use crate::fs::error::{FsError, retry_if_transactions_changed};
use crate::fs::mounted::Fs;
use crate::fs::names::grammar::RecordForm;
use crate::fs::names::node::{AllItem, ControlFile, Item, Node, PartitionKey, Records, RecordsKind};
use crate::fs::names::tails::{AT_OPENING, TailStart, begins_at_opening};
use crate::fs::open_files::handles::{Content, PinnedSegments};
use crate::fs::request::Request;
use crate::log::LogError;
use crate::log::coordinators::TRANSACTIONS_TOPIC;
use crate::log::files::{self as source_files, FileId, memory};
use crate::log::segment::Segment;
use crate::view::configs::TopicDetails;
use crate::view::dump::{self, entry::Tools};
use crate::view::filtered::Filtered;
use crate::view::format::Format;
use crate::view::info;
use crate::view::partition_view::PartitionView;
use crate::view::passing::{Filter, Passing};
use crate::view::record_file::{Effort, RecordFile};
use crate::view::record_json;
use crate::view::reply_bytes::ReplyBytes;
use crate::view::snapshot::{RecordPlace, Snapshot};

/// The contents of larger records are not cached.
const KEPT_RECORD_BYTES: usize = 64 * 1024;

/// Returns the text of the batch that holds a record.
fn dump_of(place: &RecordPlace<'_>) -> io::Result<Vec<u8>> {
    let (mut out, decoder, limits) = (Vec::new(), &mut Decoder::default(), &place.segment.limits());
    dump::push_sound(place.batch, place.position, &mut Tools { decoder, limits }, &mut out);
    memory::check(decoder).map(|()| out)
}

/// Fails if segments were replaced since the look-up. Call it after creating a file, which notices later changes itself.
fn check_generation(snapshot: &Snapshot, generation: u64) -> Result<(), FsError> {
    let is_same = snapshot.generation()? == generation && snapshot.partition.generation() == generation;
    if is_same { Ok(()) } else { Err(FsError::UnknownHandle) }
}

/// The content and the attributes of a single record's file.
#[derive(Debug)]
pub struct RecordContent {
    pub(in crate::fs) bytes: Arc<Vec<u8>>,
    pub(in crate::fs) mtime: SystemTime,
    pub(in crate::fs) xattrs: Xattrs,
}

impl RecordContent {
    /// Renders `record` in `form`.
    pub(in crate::fs) fn new(
        view: &PartitionView,
        form: RecordForm,
        record: &Record<'_>,
        place: &RecordPlace<'_>,
    ) -> Result<Self, LogError> {
        let bytes = match form {
            RecordForm::Value => memory::copy(record.value.unwrap_or_default()),
            RecordForm::Key => memory::copy(record.key.unwrap_or_default()),
            RecordForm::Json => Ok(record_json::render(&view.renderer, record, place)),
            RecordForm::Rendered(Format::Log) => memory::copy(place.batch.bytes),
            RecordForm::Rendered(Format::Dump) => dump_of(place),
            RecordForm::Rendered(format) => {
                let mut out = format.header().to_vec();
                view.renderer.try_render(format, record, &mut out).map(|()| out)
            }
        };
        let bytes = bytes.map_err(|error| place.segment.error(error))?;
        let (mtime, xattrs) = (record_time(record.timestamp), Xattrs::of(record, place));
        Ok(Self { bytes: Arc::new(bytes), mtime, xattrs })
    }
}

impl Request<'_> {
    /// Makes the content of a node.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn content(&self, ino: u64, node: &Node) -> Result<Content, FsError> {
        self.retry_if_source_changed(|| self.content_once(ino, node))
    }

    fn content_once(&self, ino: u64, node: &Node) -> Result<Content, FsError> {
        if let Some(unreadable) = node.unreadable() {
            return Err(self.error_of(unreadable));
        }
        self.confirm_ends(node)?;
        self.check_in_place_changes(node)?;
        if !self.is_current(node)? {
            return Err(FsError::UnknownHandle);
        }
        if begins_at_opening(node) && self.names.inodes.opens(ino) == 0 {
            self.contents.forget(|kept| kept == node);
        }
        Ok(match node {
            Node::Of(key, Item::ByKey) if self.lists_keys(&key.topic) => {
                Content::Keys(Arc::new(self.key_listing(key)?))
            }
            Node::OfAll(key, AllItem::ByKey) if self.lists_keys(&key.topic) => {
                Content::Keys(Arc::new(self.all_key_listing(key)?))
            }
            _ if node.is_dir() => Content::Directory(Arc::new(self.list(ino, node)?)),
            Node::Of(key, Item::Records(records)) => {
                let record_file = self.record_file(key, records)?;
                let pinned = self.pin(key, records)?;
                if !pinned.is_empty() {
                    record_file.begin()?;
                }
                Content::RecordFile(record_file, pinned)
            }
            Node::Of(key, Item::Dump(dump)) => Content::Dump(self.dump(key, dump)?),
            Node::Of(key, Item::Timed(_)) => Content::Filtered(self.filtered(key, node)?),
            Node::OfAll(key, AllItem::Records(records)) => Content::Merged(self.merged(key, records)?),
            Node::Of(key, Item::Follow(follow)) => Content::Follow(Arc::new(self.follow(key, *follow)?)),
            Node::OfAll(key, AllItem::Follow(follow)) => {
                Content::Follow(Arc::new(self.follow_topic(key, *follow)?))
            }
            Node::Of(key, Item::Append(format)) => {
                Content::Append(Arc::new(AppendFile::new(key.clone(), *format)))
            }
            Node::Of(key, Item::Suspects) => Content::Suspects(self.view(key)?),
            Node::Of(key, Item::KeyRecords(records)) => Content::KeyHistory(self.key_history(key, records)?),
            Node::Of(_, Item::Record(..)) => Content::Bytes(self.record_content(node)?.bytes.clone()),
            Node::Of(key, Item::SourceFile(name, id)) => {
                let path = self.source_path(key, name)?;
                let (file, metadata) = source_files::open_with_metadata(&path)
                    .map_err(|error| LogError::io(&path, "open", error))?;
                if FileId::of(&metadata) != *id {
                    return Err(FsError::UnknownHandle);
                }
                Content::Source(Arc::new(file))
            }
            Node::ControlFile(ControlFile::Manifest(form)) => {
                Content::Manifest(Arc::new(ManifestText::new(self, *form)))
            }
            _ => Content::Bytes(Arc::new(self.small_file(node)?)),
        })
    }

    /// Returns the records of a file. All programs that have it open share them.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when the partition is gone.
    pub fn record_file(&self, key: &PartitionKey, records: &Records) -> Result<Arc<RecordFile>, FsError> {
        let node = Node::Of(key.clone(), Item::Records(*records));
        if let Some(record_file) = self.contents.get(&node) {
            return Ok(record_file);
        }
        // The selection of an open file still knows segments that were deleted meanwhile.
        if let Some(Content::RecordFile(record_file, _)) =
            self.open_files.handles.content_of(|handle| *handle.node == node)
        {
            return Ok(self.contents.keep(node, record_file));
        }
        let partition = self.partition(key)?;
        let Records { format, mut start, end, .. } = *records;
        if start == AT_OPENING {
            let count = self.of_topic(&key.topic).options.tail_records;
            start = self.snapshot(key)?.nth_from_end(count)?.unwrap_or(partition.start()?);
        }
        let record_file = RecordFile::new(partition.view().clone(), key.isolation, format, start, end);
        let record_file = Arc::new(match records.kind {
            RecordsKind::Segment => record_file.within_its_segment(),
            _ => record_file,
        });
        check_generation(&partition, records.generation)?;
        Ok(self.contents.keep(node, record_file))
    }

    /// Returns the records that pass the filter of a file. All programs that have it open share them.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when the partition is gone.
    pub fn filtered(&self, key: &PartitionKey, node: &Node) -> Result<Arc<Filtered>, FsError> {
        if let Some(filtered) = self.contents.get(node) {
            return Ok(filtered);
        }
        let (format, filter, range, generation) = match node {
            Node::Of(_, Item::Timed(timed)) => {
                (timed.format, Filter::Period(timed.period), timed.start..timed.end, timed.generation)
            }
            Node::Of(_, Item::Times(times)) => {
                (Format::Text, Filter::Period(times.period), times.start..times.end, times.generation)
            }
            _ => return Err(FsError::NotFound),
        };
        let partition = self.partition(key)?;
        let passing = Passing { view: partition.view().clone(), isolation: key.isolation, filter, range };
        let filtered = Arc::new(Filtered::new(passing, format));
        check_generation(&partition, generation)?;
        Ok(self.contents.keep(node.clone(), filtered))
    }

    pub(in crate::fs) fn source_path(&self, key: &PartitionKey, name: &OsStr) -> Result<PathBuf, FsError> {
        let view = self.view(key)?;
        Ok(view.partition.origin.directory_of_files().ok_or(FsError::NotFound)?.join(name))
    }

    /// Keeps the segments of an open `by-segment` file or `tail` readable, even if a broker deletes them.
    fn pin(&self, key: &PartitionKey, records: &Records) -> Result<PinnedSegments, FsError> {
        /// A tail with more segments keeps none of them, so that deleting them frees the broker's disk.
        const MOST_OF_TAIL: usize = 4;
        // Another program may still hold segments of this tail that the broker has deleted.
        if records.kind == RecordsKind::Tail
            && let Some(pinned) = self.pinned_tail(key, records.format, &TailStart::of_partition(records))
        {
            return Ok(pinned);
        }
        let partition = self.partition(key)?;
        let segments = partition.segments()?;
        let first = segments.iter().rposition(|segment| segment.min_offset() <= records.start).unwrap_or(0);
        let pinned = match records.kind {
            RecordsKind::Segment => segments.get(first..=first),
            RecordsKind::Tail if records.start != AT_OPENING => {
                segments.get(first..).filter(|tail| tail.len() <= MOST_OF_TAIL)
            }
            _ => None,
        };
        let pin = |segment: &Arc<Segment>| Ok((segment.clone(), segment.pin()?));
        pinned.unwrap_or_default().iter().map(pin).collect()
    }

    /// Returns the content of a single record's file. It is cached for the `stat` and `read` that follow a look-up.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when there is no such record.
    pub fn record_content(&self, node: &Node) -> Result<Arc<RecordContent>, FsError> {
        let Node::Of(key, Item::Record(offset, form, generation)) = node else {
            return Err(FsError::NotFound);
        };
        let partition = self.partition(key)?;
        if partition.generation()? != *generation {
            return Err(FsError::UnknownHandle);
        }
        if let Some(content) = self.contents.get(node) {
            return if *offset < partition.start()? { Err(FsError::NotFound) } else { Ok(content) };
        }
        let found = self
            .snapshot(key)?
            .record(*offset, |record, place| RecordContent::new(&partition, *form, record, place))?;
        let content = Arc::new(found.ok_or(FsError::NotFound)??);
        self.keep_record(node.clone(), content.clone());
        Ok(content)
    }

    /// Caches the content of a record's file, unless it is large.
    pub(in crate::fs) fn keep_record(&self, node: Node, content: Arc<RecordContent>) {
        if content.bytes.len() + content.xattrs.size() <= KEPT_RECORD_BYTES {
            self.contents.replace(node, content);
        }
    }

    /// Returns the text of a file that is made anew at each open.
    pub(in crate::fs) fn small_file(&self, node: &Node) -> Result<Vec<u8>, FsError> {
        Ok(match node {
            Node::Readme => {
                let begin = if self.is_writable() { readmes::FOR_APPENDING } else { readmes::READ_ONLY };
                [begin, readmes::README].concat().into_bytes()
            }
            Node::Ignore => self.ignore_file(),
            Node::ControlFile(file) => files::control_file(self, *file),
            Node::Topics(_) | Node::TopicInfo(..) => self.overview(node)?,
            Node::Coordinator(node) => self.coordinator_file(node)?,
            Node::Of(_, Item::ByOffsetReadme) => readmes::BY_OFFSET.as_bytes().to_vec(),
            Node::Of(_, Item::ByKeyReadme) | Node::OfAll(_, AllItem::ByKeyReadme) => {
                readmes::BY_KEY.as_bytes().to_vec()
            }
            Node::Of(_, Item::ByTimeReadme) | Node::OfAll(_, AllItem::ByTimeReadme) => {
                readmes::BY_TIME.as_bytes().to_vec()
            }
            Node::Of(_, Item::OffsetsReadme) => readmes::OFFSETS.as_bytes().to_vec(),
            Node::Of(key, Item::Number(number)) => self.number_file(key, *number)?,
            Node::Of(key, Item::Info { json }) => {
                let own = Origin::Partition(key.topic.clone(), key.label.clone());
                let ((id, configs), known) = (self.configs_for(&key.topic, &own), self.transactional_ids());
                let state = Origin::Topic(TRANSACTIONS_TOPIC.into());
                let ids = |producer| self.may_tell(&own, &state).then(|| known(producer))?;
                info::render(&*self.snapshot(key)?, &TopicDetails { id, configs: &configs }, &ids, *json)?
            }
            Node::Of(key, Item::Problems) => files::partition_problems(&self.view(key)?),
            _ => return Err(FsError::IsADirectory),
        })
    }
}

impl Fs {
    /// Appends up to `len` bytes of `content` to `out`, beginning at position `at`.
    ///
    /// # Errors
    /// If the source can't be read.
    pub fn read_content(
        &self,
        content: &Content,
        at: u64,
        len: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), FsError> {
        self.read_reply(content, at, len)?.iter().for_each(|piece| out.extend_from_slice(piece));
        Ok(())
    }

    /// Reads up to `len` bytes of `content` at position `at`, without copying rendered blocks.
    ///
    /// # Errors
    /// If the source can't be read.
    pub(in crate::fs) fn read_reply(
        &self,
        content: &Content,
        at: u64,
        len: usize,
    ) -> Result<ReplyBytes, FsError> {
        retry_if_transactions_changed(|| {
            let mut out = ReplyBytes::default();
            self.read_once(content, at, len, &mut out)?;
            Ok(out)
        })
    }

    fn read_once(&self, content: &Content, at: u64, len: usize, out: &mut ReplyBytes) -> Result<(), FsError> {
        match content {
            Content::RecordFile(record_file, _) => record_file.read(at, len, out)?,
            Content::Filtered(filtered) => filtered.read(at, len, out)?,
            Content::Merged(merged) => {
                self.request().add_new_partitions(merged)?;
                merged.read(at, len, out.own())?;
            }
            Content::Follow(file) => out.own().append(&mut self.wait_for(file, len)?),
            Content::Dump(dump) => dump.read(at, len, out.own())?,
            Content::KeyHistory(history) => history.read(at, len, out.own())?,
            Content::Suspects(view) => {
                if let Some(suspects) = view.suspects(Effort::All)? {
                    suspects.read(view, at, len, out.own())?;
                }
            }
            Content::Bytes(bytes) => {
                let from = usize::try_from(at).unwrap_or(usize::MAX).min(bytes.len());
                let to = from.saturating_add(len).min(bytes.len());
                out.own().extend_from_slice(bytes.get(from..to).unwrap_or_default());
            }
            Content::Source(file) => {
                let mut buffer = self.views.shared.buffers.take_sized(len);
                let read = source_files::read_full(file, &mut buffer, at)
                    .map_err(|source| FsError::Source { path: "segments".to_owned(), source })?;
                out.share(&Arc::new(buffer), 0..read);
            }
            Content::Manifest(text) => text.read(at, len, out.own()),
            // Append files are empty. Reading them is no error.
            Content::Append(_) => {}
            Content::Directory(_) | Content::Keys(_) => return Err(FsError::IsADirectory),
        }
        Ok(())
    }
}
