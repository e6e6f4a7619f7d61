//! Partitions in directories: on this machine, on network file systems, in tar files and in buckets.
//!
//! | module | content |
//! |---|---|
//! | `roots` | classifies a part of SOURCE: a data directory, a partition, a segment |
//! | `directory` | the partitions of one data directory as they were found last |
//! | `segments` | the segments of one partition |
//! | [`checkpoints`] | offsets of partitions that a broker has saved |
//! | [`tiered`] | the directories of a tiered store (KIP-405) |
//! | `archived` | segments under names that no broker gives its own |
//! | `uploads` | chooses among the overlapping segments of a tiered store |
//! | `layouts` | finds the data directories in an archive |
//! | `redpanda` | recognises Redpanda's files, which are refused |
//! | `swaps` | resolves the files that an interrupted compaction left, as Kafka's loader does |
//!
//! A compressed segment is unpacked into a file without a name when it is first read, and never for a `stat`.

pub(in crate::log) mod archived;
pub mod checkpoints;
pub(crate) mod directory;
pub(crate) mod layouts;
mod redpanda;
pub(crate) mod roots;
pub(crate) mod segments;
mod swaps;
pub mod tiered;
pub(in crate::log) mod uploads;

pub use roots::data_directories;
pub use segments::segment_at;
pub(crate) use segments::segment_of;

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
use crate::log::listed::SharedSource;
use crate::log::partition::Partition;
use crate::log::problem::{Kind, Problem};
use crate::log::segment::Segment;
use crate::log::segment::beside::beside;
use crate::log::source::local::checkpoints::Checkpoints;
use crate::log::source::local::directory::Directory;
use crate::log::source::local::roots::Root;
use crate::log::source::local::uploads::Uploads;
use crate::log::source::{
    Bound, Cost, FileState, KnownBound, OpenFile, Origin, PartitionInfo, PartitionList, ReadCost, SegmentId,
    SegmentInfo, Source, Version,
};
use crate::storage::files::pool::FilePool;
use crate::storage::files::tiered::{UploadEnd, stated_end};
use crate::storage::files::{self, TIME_GRAIN, attached};
use crate::storage::watch::{Watch, Watched};
use crate::units::{Offset, TopicPartition};

/// A data directory, a partition or a segment.
#[derive(Debug)]
pub struct LocalSource {
    directory: Arc<Directory>,
    pool: Arc<FilePool>,
    limits: Limits,
    read_cost: ReadCost,
    uploads: Uploads,
}

impl LocalSource {
    pub(crate) fn new(root: Root, follow_symlinks: bool, pool: Arc<FilePool>, limits: Limits) -> Self {
        let read_cost = if attached::is_far(root.path()) { ReadCost::Range } else { ReadCost::Local };
        Self {
            directory: Arc::new(Directory::new(root, follow_symlinks)),
            pool,
            limits,
            read_cost,
            uploads: Uploads::default(),
        }
    }

    /// A source without partitions, for segments whose paths are known. At most `open_files` descriptors stay open.
    pub fn of_files(open_files: NonZeroUsize, limits: Limits) -> Arc<SharedSource> {
        let pool = Arc::new(FilePool::new(open_files));
        let source = Self::new(Root::Files, false, pool, limits);
        let name = source.path().clone();
        SharedSource::new(Arc::new(source), name, Arc::default(), limits)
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

    /// Says why a compressed segment could not be read to its end.
    pub(crate) fn problem_of_unpacking(&self, segment: &SegmentInfo) -> Option<Problem> {
        Some(Problem::of_file(&segment.path, Kind::Packed, self.pool.unpacked.problem(segment.id)?))
    }

    fn take_superseded(&self, uploads: &mut Vec<SegmentInfo>) -> Vec<SegmentInfo> {
        self.uploads.take_superseded(uploads, &|upload| self.end_of_upload(upload))
    }

    fn end_of_upload(&self, upload: &SegmentInfo) -> io::Result<Option<UploadEnd>> {
        if let Some(end) = stated_end(&upload.path) {
            return Ok(Some(end));
        }
        let log = self.open(upload, FileType::Log).map_err(io::Error::other)?;
        log.map_or(Ok(None), |log| uploads::read_end(&log, upload.base, self.limits))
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
            Origin::Directory(path) => {
                segments::of_directory(path, &|swap| end_of_swap(swap, self.limits), &|uploads| {
                    self.take_superseded(uploads)
                })
            }
            Origin::File(path) => Ok(vec![archived::single_file(path, &self.pool, self.limits)?]),
            Origin::Elsewhere(_) => Ok(Vec::new()),
        }
    }

    fn open(&self, segment: &SegmentInfo, file: FileType) -> Result<Option<Arc<dyn OpenFile>>, LogError> {
        let SegmentInfo { path, id, .. } = segment;
        if file != FileType::Log {
            let sibling = beside(path, file);
            let opened = match files::open(&sibling) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    self.pool.unpacked.tiered.index(path, *id, file)
                }
                opened => opened.map(|file| Some(Arc::new(file) as Arc<dyn OpenFile>)),
            };
            return opened.map_err(|error| LogError::io(&sibling, "open", error));
        }
        match segment.cost {
            Cost::Local => Ok(Some(self.pool.get(path, *id)?)),
            Cost::Fetched | Cost::Missing => archived::open(path, *id, &self.pool).map(Some),
        }
    }

    fn watch(&self, partition: &PartitionInfo, watch: &Watch) -> Arc<Watched> {
        let path = partition.origin.path();
        if attached::locate(path).is_some() { watch.watch_remote(path) } else { watch.watch(path) }
    }

    fn version(&self, partition: &PartitionInfo) -> Result<Option<Version>, LogError> {
        let path = partition.origin.path();
        let stat = files::stat(path).map_err(|source| match partition.id.is_none() && path.is_symlink() {
            // The partition is still there, but its link leads nowhere.
            true => LogError::Io { path: path.to_owned(), action: "follow the link", source },
            false => LogError::io(path, "stat", source),
        })?;
        let file = stat.id;
        if partition.id.is_some_and(|id| id != file.into()) {
            return Err(LogError::Stale { path: path.to_owned() });
        }
        // A file that was named by itself is the same segment, however it changes.
        let changed = partition.origin.directory().map(|_| stat.state.changed);
        let mut hasher = DefaultHasher::new();
        (file, changed).hash(&mut hasher);
        let is_old = |time: SystemTime| time.elapsed().is_ok_and(|age| age > TIME_GRAIN);
        Ok(Some(Version { number: hasher.finish(), is_young: !changed.is_none_or(is_old) }))
    }

    fn state(&self, segment: &SegmentInfo) -> Option<FileState> {
        let stat = files::lstat(&segment.path).ok()?;
        (SegmentId::from(stat.id) == segment.id).then_some(stat.state)
    }

    fn bound(&self, partition: &PartitionInfo, bound: Bound) -> Option<KnownBound> {
        let checkpoints = self.checkpoints(partition)?;
        let checkpoint = match bound {
            Bound::LogStart => checkpoints.log_start.as_ref()?,
            Bound::HighWatermark => checkpoints.high_watermark.as_ref()?,
            Bound::LogEnd => return None,
        };
        let offset = checkpoint.offsets().get(&partition.name).copied();
        Some(KnownBound { offset, file: checkpoint.path.clone() })
    }

    fn checkpoints(&self, partition: &PartitionInfo) -> Option<&Checkpoints> {
        self.directory.root.checkpoints().filter(|_| partition.has_bounds)
    }

    fn upload_end(&self, upload: &SegmentInfo) -> Option<Offset> {
        self.uploads.end_of(upload).map(|end| end.last_offset.next())
    }

    fn examine_uploads(&self, partition: &PartitionInfo, wanted: &[&SegmentInfo]) -> Result<bool, LogError> {
        if wanted.iter().all(|upload| self.uploads.is_compared(upload)) {
            return Ok(false);
        }
        let all = segments::uploads_in(partition.origin.path())?;
        if all.len() > 1 {
            self.uploads.compare(&all, wanted, &|upload| self.end_of_upload(upload));
        }
        Ok(all.len() > 1)
    }

    fn is_local(&self, segment: &SegmentInfo) -> bool {
        segment.cost == Cost::Local || self.pool.has(segment.id)
    }

    fn read_cost(&self) -> ReadCost {
        self.read_cost
    }

    fn problems(&self, partition: &PartitionInfo) -> Vec<Problem> {
        archived::notes(&partition.origin, &self.pool, &|uploads| self.take_superseded(uploads))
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
