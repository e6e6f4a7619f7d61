//! Partitions in directories of this machine, also on network file systems.
//!
//! | module | content |
//! |---|---|
//! | `roots` | classifies a part of SOURCE: a data directory, a partition, a segment |
//! | `directory` | the partitions of one data directory as they were found last |
//! | `segments` | the segments of one partition |
//! | [`checkpoints`] | offsets of partitions that a broker has saved |
//! | [`tiered`] | the directories of a tiered store (KIP-405) |
//! | `archived` | segments under names that no broker gives its own |
//! | `redpanda` | recognises Redpanda's files, which are refused |
//! | `swaps` | resolves the files that an interrupted compaction left, as Kafka's loader does |

pub(in crate::log) mod archived;
pub mod checkpoints;
pub(in crate::log) mod directory;
mod redpanda;
pub(in crate::log) mod roots;
pub(in crate::log) mod segments;
mod swaps;
pub mod tiered;

pub use roots::data_directories;
pub use segments::segment_at;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::num::NonZeroUsize;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::format::batch::Limits;
use crate::format::names::FileType;
use crate::log::LogError;
use crate::log::batches::scan::Tail;
use crate::log::files::pool::FilePool;
use crate::log::files::{self, FileId, SourceFile, TIME_GRAIN};
use crate::log::listed::SharedSource;
use crate::log::partition::Partition;
use crate::log::problem::Problem;
use crate::log::segment::Segment;
use crate::log::segment::beside::beside;
use crate::log::source::local::directory::Directory;
use crate::log::source::local::roots::Root;
use crate::log::source::{
    Bound, Cost, FileState, KnownBound, OpenFile, Origin, PartitionInfo, PartitionList, SegmentId,
    SegmentInfo, Source, Version,
};
use crate::log::watch::{Watch, Watched};
use crate::units::{Offset, TopicPartition};

/// A data directory, a partition or a segment on this machine.
#[derive(Debug)]
pub struct LocalSource {
    directory: Arc<Directory>,
    pool: Arc<FilePool>,
    limits: Limits,
}

impl LocalSource {
    pub(in crate::log) fn new(
        root: Root,
        follow_symlinks: bool,
        pool: Arc<FilePool>,
        limits: Limits,
    ) -> Self {
        Self { directory: Arc::new(Directory::new(root, follow_symlinks)), pool, limits }
    }

    /// A source without partitions, for segments whose paths are known. At most `open_files` descriptors stay open.
    pub fn of_files(open_files: NonZeroUsize, limits: Limits) -> Arc<SharedSource> {
        let pool = Arc::new(FilePool::new(open_files));
        let source = Self::new(Root::Files, false, pool, limits);
        let (name, listings) = (source.path().clone(), Arc::default());
        Arc::new(SharedSource { source: Arc::new(source), name, listings, limits })
    }

    /// The directory or file that SOURCE named.
    pub fn path(&self) -> &Arc<Path> {
        &self.directory.path
    }

    /// Whether the source is a whole data directory.
    pub fn is_data_directory(&self) -> bool {
        matches!(self.directory.root, Root::DataDirectory { .. })
    }

    /// Makes the next request check the directory, even if it was just checked.
    pub fn look_again(&self) {
        self.directory.look_again();
    }
}

/// The partition in `directory`, whatever data directory it belongs to. At most `open_files` descriptors stay open.
pub fn partition_at(
    directory: &Path,
    name: TopicPartition,
    open_files: NonZeroUsize,
    limits: Limits,
) -> Partition {
    let info = PartitionInfo {
        label: name.partition.to_string(),
        name,
        distinction: None,
        origin: Origin::Directory(directory.to_owned()),
        id: None,
        has_bounds: false,
    };
    Partition::new(info, LocalSource::of_files(open_files, limits))
}

impl Source for LocalSource {
    fn partitions(&self) -> Arc<PartitionList> {
        self.directory.look()
    }

    fn listing(&self, partition: &PartitionInfo) -> Result<Vec<SegmentInfo>, LogError> {
        match &partition.origin {
            Origin::Directory(path) => segments::of_directory(path, &|swap| end_of_swap(swap, self.limits)),
            Origin::File(path) => Ok(vec![archived::single_file(path, &self.pool, self.limits)?]),
            Origin::Elsewhere(_) => Ok(Vec::new()),
        }
    }

    fn open(&self, segment: &SegmentInfo, file: FileType) -> Result<Option<Arc<dyn OpenFile>>, LogError> {
        let SegmentInfo { path, id, .. } = segment;
        if file != FileType::Log {
            let path = beside(path, file);
            return match files::open(&path) {
                Ok(file) => Ok(Some(Arc::new(file))),
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                Err(error) => Err(LogError::io(&path, "open", error)),
            };
        }
        let log: Arc<SourceFile> = match segment.cost {
            Cost::Local => self.pool.get(path, *id)?,
            Cost::Fetched | Cost::Missing => {
                let unpacked = match self.pool.unpacked.find(*id) {
                    Some(unpacked) => Ok(unpacked),
                    None => archived::packing_of(path).and_then(|how| self.pool.unpacked.get(path, *id, how)),
                };
                unpacked.map_err(|error| LogError::io(path, "unpack", error))?
            }
        };
        Ok(Some(log))
    }

    fn watch(&self, partition: &PartitionInfo, watch: &Watch) -> Arc<Watched> {
        watch.watch(partition.origin.path())
    }

    fn version(&self, partition: &PartitionInfo) -> Result<Option<Version>, LogError> {
        let path = partition.origin.path();
        let metadata =
            std::fs::metadata(path).map_err(|source| match partition.id.is_none() && path.is_symlink() {
                // The partition is still there, but its link leads nowhere.
                true => LogError::Io { path: path.to_owned(), action: "follow the link", source },
                false => LogError::io(path, "stat", source),
            })?;
        let file = FileId::of(&metadata);
        if partition.id.is_some_and(|id| id != file.into()) {
            return Err(LogError::Stale { path: path.to_owned() });
        }
        // A file that was named by itself is the same segment, however it changes.
        let changed = partition.origin.directory().map(|_| files::changed(&metadata));
        let mut hasher = DefaultHasher::new();
        (file, changed).hash(&mut hasher);
        let is_old = |time: SystemTime| time.elapsed().is_ok_and(|age| age > TIME_GRAIN);
        Ok(Some(Version { number: hasher.finish(), is_young: !changed.is_none_or(is_old) }))
    }

    fn state(&self, segment: &SegmentInfo) -> Option<FileState> {
        let metadata = std::fs::symlink_metadata(&segment.path).ok()?;
        (SegmentId::from(FileId::of(&metadata)) == segment.id).then(|| files::state_of(&metadata))
    }

    fn bound(&self, partition: &PartitionInfo, bound: Bound) -> Option<KnownBound> {
        let checkpoint = self.directory.root.checkpoint(bound).filter(|_| partition.has_bounds)?;
        let offset = checkpoint.offsets().get(&partition.name).copied();
        Some(KnownBound { offset, file: checkpoint.path.clone() })
    }

    fn is_local(&self, segment: &SegmentInfo) -> bool {
        segment.cost == Cost::Local || self.pool.unpacked.find(segment.id).is_some()
    }

    fn problems(&self, partition: &PartitionInfo) -> Vec<Problem> {
        archived::notes(&partition.origin, &self.pool)
    }

    fn forget(&self, segment: SegmentId) {
        self.pool.forget(segment);
    }

    fn expire(&self, idle: Duration) {
        self.pool.expire(idle);
    }
}

/// The offset after the last one of a segment; `None` if damage follows its last batch.
fn end_of_swap(segment: &SegmentInfo, limits: Limits) -> Option<Offset> {
    let source = LocalSource::of_files(NonZeroUsize::MIN, limits);
    let end = Segment::listed(segment, None, Offset(i64::MAX), source).end().ok()?;
    matches!(end.tail, Tail::Clean | Tail::Zero(_)).then_some(end.next_offset)
}
