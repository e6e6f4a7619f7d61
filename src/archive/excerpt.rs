//! Some segments of a partition as a source of their own. The files of a split are read through it, so nothing is listed.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::archive::described::Attaching;
use crate::archive::object::Use;
use crate::format::checkpoint;
use crate::format::names::{self, FileType, TieredType};
use crate::log::LogError;
use crate::log::partition::Partition;
use crate::log::problem::Problem;
use crate::log::segment::Segment;
use crate::log::segment::beside::beside;
use crate::log::source::local::LocalSource;
use crate::log::source::local::checkpoints::{CheckpointFile, Checkpoints};
use crate::log::source::local::segments::segment_of;
use crate::log::source::{
    Bound, Cost, FileState, KnownBound, Origin, PartitionInfo, PartitionList, ReadCost, SegmentId,
    SegmentInfo, Source, Version,
};
use crate::storage::files::archive_paths::is_bucket;
use crate::storage::files::attached::stored::StoredFile;
use crate::storage::files::{self, OpenFile, attached, tiered};
use crate::storage::watch::{Watch, Watched};
use crate::units::{Offset, TopicPartition};

/// The directory of the files that exist only in this process.
const MADE: &str = "topicfs-split:";
/// The name of the empty segment that ends an excerpt.
const END: &str = "end";
/// Reading ahead passes the end of a part by a few MiB.
const LEAST_FETCHED_PART: u64 = 64 << 20;

/// Consecutive segments, and the facts by which a reader judges offsets that they lack.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Excerpt {
    /// Names the partition in messages.
    pub(crate) place: PathBuf,
    pub(crate) segments: Vec<StoredSegment>,
    /// The segment behind them. Only its beginning is read.
    pub(crate) next: Option<StoredSegment>,
    /// The offset behind them. `None` if they are read to whatever end they have.
    pub(crate) end: Option<Offset>,
    /// See [`Partition::cleaned_below`].
    pub(crate) cleaned_below: Option<Offset>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StoredSegment {
    base: Offset,
    #[serde(flatten)]
    log: StoredFile,
    /// Whether it has to be fetched, unpacked or decrypted.
    is_fetched: bool,
    /// Its indexes and its manifest, unless they lie on a disk and can be found by their names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    beside: Vec<StoredFile>,
}

#[derive(Debug)]
pub(crate) struct ExcerptSource {
    excerpt: Excerpt,
    list: Arc<PartitionList>,
    checkpoints: Checkpoints,
    /// Opens the files, in whichever way they are packed.
    files: Arc<LocalSource>,
    is_far: bool,
}

impl Excerpt {
    /// Begins without segments.
    pub(crate) fn of(partition: &Partition) -> Self {
        let place = partition.origin.path().to_owned();
        Self { place, segments: Vec::new(), next: None, end: None, cleaned_below: partition.cleaned_below() }
    }
}

impl StoredSegment {
    /// The segment must not be empty. Only the last one on a disk is read for this.
    pub(crate) fn of(segment: &Segment) -> Result<Self, LogError> {
        let failed = |source| LogError::Io { path: segment.path.clone(), action: "split", source };
        let unstored = || io::Error::other("no file has these bytes, so read this partition without splits");
        let log = StoredFile::of(&segment.path).and_then(|log| log.ok_or_else(unstored));
        let mut log = log.map_err(failed)?;
        if log.is_on_disk() && attached::locate(&segment.path).is_none() {
            if segment.is_active() && !segment.is_fetched() {
                log = log.growing(segment.end()?.position.0).map_err(failed)?;
            }
            // The description must be that of the file which was listed.
            if files::lstat(&segment.path).ok().map(|stat| SegmentId::from(stat.id)) != Some(segment.id) {
                return Err(segment.stale());
            }
        }
        let indexes = [FileType::OffsetIndex, FileType::TimeIndex].map(|index| beside(&segment.path, index));
        let of_aiven =
            [TieredType::Indexes, TieredType::RsmManifest].map(|other| tiered::beside(&segment.path, other));
        let others = indexes.iter().chain(&of_aiven).filter(|_| !log.is_on_disk());
        let beside = others.filter_map(|path| StoredFile::of(path).ok()?).collect();
        Ok(Self { base: segment.base, log, is_fetched: segment.is_fetched(), beside })
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.log.bytes
    }

    /// Returns the least bytes that are worth reading apart; `None` if `segment` can only be read from its start.
    pub(crate) fn least_part_bytes(&self, segment: &Segment) -> Option<u64> {
        let is_by_range = segment.is_read_by_range() && self.log.tar.is_none();
        let least = if segment.is_fetched() { is_by_range.then_some(LEAST_FETCHED_PART) } else { Some(1) };
        least.filter(|_| segment.has_listed_index())
    }

    fn attach(&self, attaching: &mut Attaching<'_>, usage: Use) -> Result<(), LogError> {
        attaching.add(&self.log, usage)?;
        self.beside.iter().try_for_each(|file| attaching.add(file, Use::Any))
    }

    /// A bucket and a tar file notice a change when they are read.
    fn listed(&self) -> Result<SegmentInfo, LogError> {
        let StoredFile { path, .. } = &self.log;
        let failed = |source| LogError::Io { path: path.clone(), action: "open", source };
        let stat = files::stat(path).map_err(failed)?;
        if self.log.is_on_disk() && self.log.open_on_disk().map_err(failed)?.id() != Some(stat.id.into()) {
            return Err(LogError::Stale { path: path.clone() });
        }
        let cost = if self.is_fetched { Cost::Fetched } else { Cost::Local };
        Ok(SegmentInfo { cost, ..segment_of(path.clone(), self.base, &stat) })
    }
}

impl ExcerptSource {
    /// The files can be read once `attaching` is finished.
    pub(crate) fn new(
        name: TopicPartition,
        excerpt: Excerpt,
        attaching: &mut Attaching<'_>,
        files: Arc<LocalSource>,
    ) -> Result<Self, LogError> {
        excerpt.segments.iter().try_for_each(|segment| segment.attach(attaching, Use::Any))?;
        excerpt.next.iter().try_for_each(|next| next.attach(attaching, Use::Glance))?;
        let made = Path::new(MADE);
        attaching.add_made(made, END, Vec::new());
        let cleaner = excerpt.cleaned_below.map(|cleaned| {
            let file = format!("{name}.{}", names::CLEANER_OFFSETS);
            let offsets = BTreeMap::from([(name.clone(), cleaned)]);
            attaching.add_made(made, &file, checkpoint::format_offsets(&offsets).into());
            CheckpointFile::new(made.join(file))
        });
        let info = PartitionInfo {
            label: name.partition.to_string(),
            name,
            distinction: None,
            origin: Origin::Elsewhere(excerpt.place.clone()),
            id: None,
            has_bounds: true,
        };
        Ok(Self {
            is_far: excerpt.segments.iter().any(|segment| is_bucket(&segment.log.path)),
            excerpt,
            list: Arc::new(PartitionList { partitions: vec![info], ..PartitionList::default() }),
            checkpoints: Checkpoints::of_cleaner(cleaner),
            files,
        })
    }

    /// Returns the segment that tells where the last one of the excerpt ends. An empty one stands in for one that is gone.
    fn next_segment(&self, end: Offset) -> Result<SegmentInfo, LogError> {
        let Excerpt { next, .. } = &self.excerpt;
        if let Some(Ok(next)) = next.as_ref().map(StoredSegment::listed) {
            return Ok(next);
        }
        let path = Path::new(MADE).join(END);
        let stat = files::stat(&path).map_err(|error| LogError::io(&path, "stat", error))?;
        Ok(segment_of(path, end, &stat))
    }
}

impl Source for ExcerptSource {
    fn partitions(&self) -> Arc<PartitionList> {
        self.list.clone()
    }

    fn listing(&self, _partition: &PartitionInfo) -> Result<Vec<SegmentInfo>, LogError> {
        let next = self.excerpt.end.map(|end| self.next_segment(end));
        self.excerpt.segments.iter().map(StoredSegment::listed).chain(next).collect()
    }

    fn open(&self, segment: &SegmentInfo, file: FileType) -> Result<Option<Arc<dyn OpenFile>>, LogError> {
        self.files.open(segment, file)
    }

    fn watch(&self, partition: &PartitionInfo, watch: &Watch) -> Arc<Watched> {
        watch.watch_remote(partition.origin.path())
    }

    fn version(&self, _partition: &PartitionInfo) -> Result<Option<Version>, LogError> {
        Ok(Some(Version { number: 0, is_young: false }))
    }

    fn state(&self, segment: &SegmentInfo) -> Option<FileState> {
        self.files.state(segment)
    }

    fn bound(&self, partition: &PartitionInfo, bound: Bound) -> Option<KnownBound> {
        (bound == Bound::LogEnd)
            .then(|| KnownBound { offset: self.excerpt.end, file: partition.origin.path().into() })
    }

    fn checkpoints(&self, _partition: &PartitionInfo) -> Option<&Checkpoints> {
        Some(&self.checkpoints)
    }

    fn read_cost(&self) -> ReadCost {
        if self.is_far { ReadCost::Range } else { ReadCost::Local }
    }

    fn problems(&self, _partition: &PartitionInfo) -> Vec<Problem> {
        let segments = self.excerpt.segments.iter().filter_map(|segment| segment.listed().ok());
        segments.filter_map(|segment| self.files.problem_of_unpacking(&segment)).collect()
    }

    fn forget(&self, segment: SegmentId) {
        self.files.forget(segment);
    }
}
