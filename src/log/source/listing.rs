//! Partitions and segments, as a source lists them.

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::log::problem::Problem;
use crate::storage::files::SegmentId;
use crate::units::{Offset, TopicPartition};

/// The partitions of a source.
#[derive(Debug, Default)]
pub struct PartitionList {
    /// The partitions, in any order.
    pub partitions: Vec<PartitionInfo>,
    /// Problems of the source as a whole.
    pub problems: Vec<Problem>,
    /// Directories that could not be listed, and why.
    pub unlisted: Vec<(PathBuf, io::ErrorKind)>,
    /// The topic of each problem that concerns one topic of a cluster, by its index in `problems`.
    pub failed_topics: HashMap<usize, String>,
    /// The cluster that the source says it belongs to.
    pub cluster_id: Option<String>,
    /// Devices of the partitions that may stop answering, by path.
    pub remote: HashMap<PathBuf, u64>,
}

/// One partition, as a source lists it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionInfo {
    /// Topic and number.
    pub name: TopicPartition,
    /// The name in the topic's directory: the number, or `0.delete`, `0.source-2`.
    pub label: String,
    /// Tells apart several partitions that would get the same label.
    pub distinction: Option<String>,
    /// The files.
    pub origin: Origin,
    /// Changes when the partition is deleted and created again. `None` if the partition is the same whatever happens.
    pub id: Option<SegmentId>,
    /// Whether [`Source::bound`](super::Source::bound) has offsets for it. Leftovers of deleted partitions have none.
    pub has_bounds: bool,
}

/// Where the files of a partition are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// All segments of a directory.
    Directory(PathBuf),
    /// One segment file.
    File(PathBuf),
    /// Not on this machine. The path names the partition in messages.
    Elsewhere(PathBuf),
}

impl Origin {
    /// The directory or file; for people, if the partition is elsewhere.
    pub fn path(&self) -> &Path {
        match self {
            Self::Directory(path) | Self::File(path) | Self::Elsewhere(path) => path,
        }
    }

    /// The directory or file on this machine.
    pub fn local(&self) -> Option<&Path> {
        match self {
            Self::Directory(path) | Self::File(path) => Some(path),
            Self::Elsewhere(_) => None,
        }
    }

    /// The directory on this machine that has the segments and their indexes.
    pub fn directory_of_files(&self) -> Option<&Path> {
        match self {
            Self::Directory(path) => Some(path),
            Self::File(path) => Some(path.parent().unwrap_or(path)),
            Self::Elsewhere(_) => None,
        }
    }

    /// The partition's own directory on this machine. Features that write to a partition need one.
    pub fn directory(&self) -> Option<&Path> {
        match self {
            Self::Directory(path) => Some(path),
            Self::File(_) | Self::Elsewhere(_) => None,
        }
    }
}

/// One segment, as a source lists it.
#[derive(Debug, Clone)]
pub struct SegmentInfo {
    /// The number in the segment's name.
    pub base: Offset,
    /// Changes when the segment is replaced.
    pub id: SegmentId,
    /// Names the segment in messages; the source finds the segment by it.
    pub path: PathBuf,
    /// The bytes that the segment takes where it is stored.
    pub len: u64,
    /// The last change, if the listing says it.
    pub changed: Option<SystemTime>,
    /// Whether the segment has to be fetched or unpacked.
    pub cost: Cost,
}

/// The work before the first read of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cost {
    /// The bytes are on this machine.
    Local,
    /// The bytes are fetched, or unpacked, before the first read. topicfs never fetches or unpacks them only to learn a size.
    Fetched,
    /// The segment stands for offsets that were not fetched yet, however many. Opening it fetches all of them. Later listings
    /// have the fetched parts as segments of their own.
    Missing,
}
