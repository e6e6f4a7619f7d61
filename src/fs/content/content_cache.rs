//! Makes the files of records, and keeps them after they are closed. One cache holds all kinds, and drops the least
//! recently used first.

use std::any::Any;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use lru::LruCache;
use parking_lot::Mutex;

use crate::format::batch::Limits;
use crate::fs::call::Call;
use crate::fs::content::merging::{self, merge};
use crate::fs::content::record::RecordContent;
use crate::fs::error::FsError;
use crate::fs::names::dumps::whole_file;
use crate::fs::names::node::{
    AllItem, AllKey, AllRecords, DumpOf, Item, KeyRecords, Node, PartitionKey, Records, RecordsKind,
};
use crate::fs::names::selection::NodeSelection;
use crate::fs::names::source_files;
use crate::fs::open_files::handles::{Content, Handles};
use crate::log::listed::SharedSource;
use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::log::source::local::{LocalSource, segment_of};
use crate::units::Offset;
use crate::view::dump::entry::ShownParts;
use crate::view::dump::file::{DumpFile, Named};
use crate::view::dump::kind::Kind;
use crate::view::files::progress::Progress;
use crate::view::files::record_file::RecordFile;
use crate::view::find::filtered::Filtered;
use crate::view::find::key_history::KeyHistory;
use crate::view::find::merged::Merged;
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;

/// The contents of larger records are not cached.
const KEPT_RECORD_BYTES: usize = 64 * 1024;

/// The largest total weight: 1024 files of records, 512 single records, or 32 merged files.
const MOST_WEIGHT: usize = 2048;
/// How many dumped logs stay open.
const KEPT_DUMP_FILES: usize = 64;

/// A content that is worth keeping. Its weight stands for its memory.
trait Cacheable: Any + Send + Sync {
    const WEIGHT: usize;
}

macro_rules! weights {
    ($($content:ty: $weight:literal,)*) => {
        $(impl Cacheable for $content {
            const WEIGHT: usize = $weight;
        })*
    };
}

weights! {
    RecordFile: 2,
    RecordContent: 4,
    Filtered: 8,
    DumpFile: 8,
    KeyHistory: 8,
    Merged: 64,
}

/// Contents by the file that has them.
#[derive(Debug)]
pub(crate) struct ContentCache {
    contents: Mutex<Contents>,
    /// Opens the logs that `dump/` shows.
    dumped_files: Arc<SharedSource>,
}

#[derive(Debug)]
struct Contents {
    by_use: LruCache<Node, Weighted>,
    weight: usize,
}

#[derive(Debug)]
struct Weighted {
    content: Arc<dyn Any + Send + Sync>,
    weight: usize,
}

impl Contents {
    fn get<T: Cacheable>(&mut self, node: &Node) -> Option<Arc<T>> {
        self.by_use.get(node)?.content.clone().downcast().ok()
    }

    fn put<T: Cacheable>(&mut self, node: Node, content: Arc<T>) {
        self.remove(&node);
        self.by_use.put(node, Weighted { content, weight: T::WEIGHT });
        self.weight += T::WEIGHT;
        while self.weight > MOST_WEIGHT
            && let Some((_, oldest)) = self.by_use.pop_lru()
        {
            self.weight -= oldest.weight;
        }
    }

    fn remove(&mut self, node: &Node) {
        self.weight -= self.by_use.pop(node).map_or(0, |removed| removed.weight);
    }
}

impl ContentCache {
    /// `limits` apply to the batches of dumped logs.
    pub(crate) fn new(limits: Limits) -> Self {
        let most_open = NonZeroUsize::new(KEPT_DUMP_FILES).unwrap_or(NonZeroUsize::MIN);
        Self {
            contents: Mutex::new(Contents { by_use: LruCache::unbounded(), weight: 0 }),
            dumped_files: LocalSource::of_files(most_open, limits),
        }
    }

    /// Closes the dumped logs that were not read for the time `idle`.
    pub(crate) fn close_idle(&self, idle: Duration) {
        self.dumped_files.source.expire(idle);
    }

    /// The content of a file, if it is kept.
    fn get<T: Cacheable>(&self, node: &Node) -> Option<Arc<T>> {
        self.contents.lock().get(node)
    }

    /// Returns how far a file is measured. This reads nothing.
    pub(crate) fn progress(&self, node: &Node) -> Progress {
        (self.get::<RecordFile>(node).map(|file| file.progress()))
            .or_else(|| self.get::<Filtered>(node).map(|file| file.progress()))
            .or_else(|| self.get::<Merged>(node).map(|file| file.progress()))
            .unwrap_or_default()
    }

    /// Keeps the content of a file, unless another thread has done so: returns the one that is kept, for all readers to share.
    fn keep<T: Cacheable>(&self, node: Node, content: Arc<T>) -> Arc<T> {
        let mut contents = self.contents.lock();
        if let Some(kept) = contents.get(&node) {
            return kept;
        }
        contents.put(node, content.clone());
        content
    }

    /// Keeps the content of a file in place of an older one.
    fn replace<T: Cacheable>(&self, node: Node, content: Arc<T>) {
        self.contents.lock().put(node, content);
    }

    /// Drops the contents of files that are gone.
    pub(crate) fn forget(&self, is_gone: impl Fn(&Node) -> bool) {
        let mut contents = self.contents.lock();
        let nodes = contents.by_use.iter().map(|(node, _)| node);
        let gone: Vec<Node> = nodes.filter(|node| is_gone(node)).cloned().collect();
        gone.iter().for_each(|node| contents.remove(node));
    }

    /// Returns the content of a file of records or of a dump; `None` for other nodes. It pins no segments.
    pub(crate) fn shared_file(
        &self,
        call: &Call<'_>,
        handles: &Handles,
        node: &Node,
    ) -> Result<Option<Content>, FsError> {
        Ok(Some(match node {
            Node::Of(key, Item::Records(records)) => {
                Content::RecordFile(self.record_file(call, handles, key, records)?, Vec::new())
            }
            Node::Of(key, Item::Timed(_) | Item::Table(_)) => {
                // A new scan of a table may go on to a later end than that of an open one.
                match handles.content_of(|handle| *handle.node == *node) {
                    Some(open @ Content::Filtered(_)) => open,
                    _ => Content::Filtered(self.filtered(call, key, node)?),
                }
            }
            Node::Of(key, Item::KeyRecords(records)) => {
                Content::KeyHistory(self.key_history(call, key, records)?)
            }
            Node::Of(key, Item::Dump(dump)) => Content::Dump(self.dump(call, handles, key, dump)?),
            Node::OfAll(key, AllItem::Records(records)) => {
                Content::Merged(self.merged(call, handles, key, records)?)
            }
            _ => return Ok(None),
        }))
    }

    /// Returns the records of a file. All programs that have it open share them.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when the partition is gone.
    pub(crate) fn record_file(
        &self,
        call: &Call<'_>,
        handles: &Handles,
        key: &PartitionKey,
        records: &Records,
    ) -> Result<Arc<RecordFile>, FsError> {
        let node = Node::Of(key.clone(), Item::Records(*records));
        if let Some(record_file) = self.get(&node) {
            return Ok(record_file);
        }
        // The selection of an open file still knows segments that were deleted meanwhile.
        if let Some(Content::RecordFile(record_file, _)) = handles.content_of(|handle| *handle.node == node) {
            return Ok(self.keep(node, record_file));
        }
        let partition = call.partition(key)?;
        let Records { format, mut start, end, .. } = *records;
        if records.begins_at_opening() {
            let count = call.of_topic(&key.topic).options.tail_records;
            start = call.snapshot(key)?.start_of_last(count)?;
        }
        if records.kind == RecordsKind::Segment && partition.partition.has_far_files() {
            // The name was looked up without a check of where the segment really begins.
            let segments = partition.segments()?;
            if let Some(own) = segments.get(Partition::first_to_read(segments, start)?) {
                start = own.min_offset().max(partition.start()?);
            }
        }
        let record_file =
            RecordFile::new(partition.view().clone(), key.isolation, key.shown(format), start, end);
        let record_file = Arc::new(match records.kind {
            RecordsKind::Segment => record_file.within_its_segment(),
            RecordsKind::Log if start > partition.start()? => record_file.near_end(),
            _ => record_file,
        });
        check_generation(&partition, records.generation)?;
        Ok(self.keep(node, record_file))
    }

    /// Returns the records that pass the filter of a file. All programs that have it open share them.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when the partition is gone.
    pub(crate) fn filtered(
        &self,
        call: &Call<'_>,
        key: &PartitionKey,
        node: &Node,
    ) -> Result<Arc<Filtered>, FsError> {
        if let Some(filtered) = self.get(node) {
            return Ok(filtered);
        }
        let Some(NodeSelection { kind, mut partitions, generation: Some(generation), .. }) =
            NodeSelection::of(call, node)
        else {
            return Err(FsError::NotFound);
        };
        let (_, range) = partitions.pop().ok_or(FsError::NotFound)?;
        let format = node.format().map_or(Format::Blank, |format| key.shown(format));
        let partition = call.partition(key)?;
        let passing =
            merging::passing_in(vec![(partition.view().clone(), range)], key.isolation, &kind).remove(0);
        let filtered = Arc::new(Filtered::new(passing, format, 1));
        check_generation(&partition, generation)?;
        Ok(self.keep(node.clone(), filtered))
    }

    /// Returns the content of a single record's file. It is cached for the `stat` and `read` that follow a look-up.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when there is no such record.
    pub(crate) fn record_content(&self, call: &Call<'_>, node: &Node) -> Result<Arc<RecordContent>, FsError> {
        let Node::Of(key, Item::Record(offset, form, generation)) = node else {
            return Err(FsError::NotFound);
        };
        let partition = call.partition(key)?;
        if partition.generation()? != *generation {
            return Err(FsError::Renewed);
        }
        if let Some(content) = self.get(node) {
            return if *offset < partition.start()? { Err(FsError::NotFound) } else { Ok(content) };
        }
        let found = call.snapshot(key)?.record_for(
            *offset,
            form.format().map(|format| key.shown(format)),
            |record, place| RecordContent::new(&partition, key, *form, record, place),
        )?;
        let content = Arc::new(found.ok_or(FsError::NotFound)??);
        self.keep_record(node.clone(), content.clone());
        Ok(content)
    }

    /// Caches the content of a record's file, unless it is large.
    pub(crate) fn keep_record(&self, node: Node, content: Arc<RecordContent>) {
        if content.bytes.len() + content.xattrs.size() <= KEPT_RECORD_BYTES {
            self.replace(node, content);
        }
    }

    /// Returns all records of a key. All programs that have the file open share them.
    ///
    /// # Errors
    /// [`FsError::NotFound`] when the partition is gone.
    pub(crate) fn key_history(
        &self,
        call: &Call<'_>,
        key: &PartitionKey,
        records: &KeyRecords,
    ) -> Result<Arc<KeyHistory>, FsError> {
        let node = Node::Of(key.clone(), Item::KeyRecords(records.clone()));
        if let Some(history) = self.get(&node) {
            return Ok(history);
        }
        let KeyRecords { key: of, shown, format, start, end, generation } = records.clone();
        let view = call.view(key)?;
        let history = KeyHistory::new(view, key.isolation, key.shown(format), of, start..end, generation);
        Ok(self.keep(node, Arc::new(history.by_text(shown))))
    }

    /// Returns the merged records of a file. All programs that have it open share them.
    ///
    /// # Errors
    /// [`FsError::Renewed`] if the partitions have changed.
    pub(crate) fn merged(
        &self,
        call: &Call<'_>,
        handles: &Handles,
        key: &AllKey,
        records: &AllRecords,
    ) -> Result<Arc<Merged>, FsError> {
        let merged = self.shared_merge(call, handles, key, records)?;
        merging::add_new_partitions(call, &merged)?;
        Ok(merged)
    }

    fn shared_merge(
        &self,
        call: &Call<'_>,
        handles: &Handles,
        key: &AllKey,
        records: &AllRecords,
    ) -> Result<Arc<Merged>, FsError> {
        let node = Node::OfAll(key.clone(), AllItem::Records(records.clone()));
        if let Some(merged) = self.get(&node) {
            return Ok(merged);
        }
        // A program that has the file open relies on the order of its records.
        if let Some(Content::Merged(merged)) = handles.content_of(|handle| *handle.node == node) {
            return Ok(self.keep(node, merged));
        }
        let (partitions, mut found) = merging::resolved(call, key, records)?;
        found.format = node.shown(records.format);
        let merged = Arc::new(merge(&partitions, key.isolation, &found));
        for partition in &partitions {
            check_generation(partition, partition.generation()?)?;
        }
        Ok(self.keep(node, merged))
    }

    /// Returns the dump of a file. All programs that have it open share it.
    ///
    /// # Errors
    /// [`FsError::Renewed`] if another file has the same name now.
    pub(crate) fn dump(
        &self,
        call: &Call<'_>,
        handles: &Handles,
        key: &PartitionKey,
        dump: &DumpOf,
    ) -> Result<Arc<DumpFile>, FsError> {
        let node = Node::Of(key.clone(), Item::Dump(dump.clone()));
        // An open dump keeps its text, even if the cache has dropped it.
        let open = || match handles.content_of(|handle| *handle.node == node)? {
            Content::Dump(open) => Some(open),
            _ => None,
        };
        if let Some(kept) = self.get::<DumpFile>(&node).or_else(open).filter(|kept| kept.is_current()) {
            return Ok(kept);
        }
        let (path, meta) = source_files::find(call, key, &dump.name)?;
        if meta.id != dump.id {
            return Err(FsError::Renewed);
        }
        let name = dump.name.to_string_lossy().into_owned();
        let kind = Kind::of(&name).ok_or(FsError::NotFound)?;
        let view = call.view(key)?;
        let directory = view.partition.origin.directory().and_then(|path| path.file_name());
        let directory = directory.map(|name| name.to_string_lossy().into_owned());
        let directory = directory.unwrap_or_else(|| view.partition.name.to_string());
        let named = Named { path: format!("{directory}/{name}"), name, kind };
        let limits = call.options.of_source().limits;
        let made = if kind.is_log() {
            let info = segment_of(path, Offset(0), &meta);
            // The log belongs to no partition, so all offsets fit.
            let segment = Segment::new(info, Offset(0), Offset(i64::MAX), self.dumped_files.clone());
            DumpFile::of_log(segment, named, ShownParts::all(dump.level), call.views.shared.clone())
        } else {
            DumpFile::of_other(whole_file(path, dump.id, kind), named, limits, call.views.shared.clone())
        };
        let made = Arc::new(made);
        self.replace(node, made.clone());
        Ok(made)
    }
}

/// Fails if segments were replaced since the look-up. Call it after creating a file, which notices later changes itself.
fn check_generation(snapshot: &Snapshot, generation: u64) -> Result<(), FsError> {
    let is_same = snapshot.generation()? == generation && snapshot.partition.generation() == generation;
    if is_same { Ok(()) } else { Err(FsError::Renewed) }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::fs::attributes::xattrs::Xattrs;
    use crate::fs::mounted::Fs;
    use crate::fs::names::grammar::RecordForm;
    use crate::fs::names::node::{Item, PartitionKey};
    use crate::opened::options::Options;
    use crate::storage::files::replace_first_segment;
    use crate::view::scope::Isolation;

    fn node(offset: i64) -> Node {
        let key = PartitionKey {
            topic: "t".into(),
            label: "0".into(),
            has_committed_suffix: false,
            isolation: Isolation::default(),
            is_decoded: false,
            is_salvaged: false,
        };
        Node::Of(key, Item::Record(Offset(offset), RecordForm::Value, 0))
    }

    fn content(byte: u8) -> Arc<RecordContent> {
        let (bytes, mtime, xattrs) = (Arc::new(vec![byte]), SystemTime::UNIX_EPOCH, Xattrs::default());
        Arc::new(RecordContent { bytes, mtime, xattrs })
    }

    #[test]
    fn the_least_recently_used_content_is_evicted_at_the_weight_limit() {
        let cache = ContentCache::new(Limits::default());
        let most = i64::try_from(MOST_WEIGHT / RecordContent::WEIGHT).unwrap();
        for offset in 0..=most {
            cache.keep(node(offset), content(1));
            assert!(cache.get::<RecordContent>(&node(1)).is_some() || offset < 1);
        }
        assert!(cache.get::<RecordContent>(&node(0)).is_none());
        assert!(cache.get::<RecordContent>(&node(2)).is_some());
        assert_eq!(cache.contents.lock().weight, MOST_WEIGHT);
        cache.forget(|gone| *gone != node(2));
        assert_eq!(cache.contents.lock().weight, RecordContent::WEIGHT);
    }

    #[test]
    fn a_merged_file_is_not_made_from_segments_that_replace_those_of_its_look_up() {
        let directory = tempfile::tempdir().unwrap();
        replace_first_segment(directory.path());
        let fs = Fs::open(directory.path().to_str().unwrap(), Options::default(), String::new()).unwrap();
        let node = fs.resolve("t/all/table.jsonl").unwrap();
        let Node::OfAll(key, AllItem::Records(records)) = &node else { panic!("{node:?}") };
        let call = fs.call();
        assert_eq!(merging::stamp(&call.partitions(key).unwrap()).unwrap(), records.stamp);
        replace_first_segment(directory.path());
        assert_ne!(merging::stamp(&fs.call().partitions(key).unwrap()).unwrap(), records.stamp);
        let made = fs.contents.merged(&call, &fs.open_files.handles, key, records);
        assert!(matches!(made, Err(FsError::Renewed)), "{made:?}");
    }

    #[test]
    fn readers_share_the_first_cached_content_until_it_is_replaced() {
        let cache = ContentCache::new(Limits::default());
        assert_eq!(*cache.keep(node(0), content(1)).bytes, [1]);
        assert_eq!(*cache.keep(node(0), content(2)).bytes, [1]);
        cache.replace(node(0), content(3));
        assert_eq!(*cache.get::<RecordContent>(&node(0)).unwrap().bytes, [3]);
        assert_eq!(cache.contents.lock().weight, RecordContent::WEIGHT);
    }
}
