//! Rebuilds indexes, producer snapshots and leader epochs from logs, which are not changed.
//!
//! This works like a recovery that reads all segments, except that it continues behind damage, since the log isn't cut there. Two old
//! files are still used: the producer snapshot at the first segment, and leader epochs that agree with most batches. Files whose
//! content is right are not written.
//!
//! Corrupt bytes within a transaction may have been its marker. From there on, the broker's transaction indexes and snapshots know
//! more than the log, so they stay for a repair.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::format::batch::Limits;
use crate::format::checkpoint;
use crate::format::index::{OFFSET_ENTRY_LEN, TIME_ENTRY_LEN, TxnIndex};
use crate::format::names::{self, FileType, SegmentFile};
use crate::format::snapshot;
use crate::log::LogError;
use crate::log::batches::scan::{Damage, Step, Tail};
use crate::log::derived::epochs::Epochs;
use crate::log::derived::indexing::{Appended, IndexBuilder, IndexBytes};
use crate::log::derived::producers::Producers;
use crate::log::derived::saved::{read_epochs, read_snapshot};
use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::log::segment::beside::{MAX_INDEX_BYTES, live_path};
use crate::log::transactions::lacks_indexes;
use crate::storage::files;
use crate::storage::files::access;
use crate::storage::files::disk::{self, Disk};
use crate::units::{Offset, Position, TopicPartition};
use crate::write::append::lock::DirectoryLock;
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::recovery::files::is_swap;
use crate::write::append::recovery::{RecoveryError, loadable_segments};
use crate::write::append::replay::Replay;

/// Topic configurations that affect indexes.
#[derive(Debug, Clone, Copy)]
pub struct Sizes {
    /// `index.interval.bytes`
    pub interval_bytes: u64,
    /// `segment.index.bytes`
    pub index_bytes: u64,
}

/// The result of rebuilding a partition's files.
#[derive(Debug, Default)]
pub struct Reindexed {
    /// The number of segments that were read.
    pub segments: usize,
    /// Files that were written.
    pub made: Vec<RebuiltFile>,
    /// Files that were removed, because they belong to no segment or would be empty.
    pub removed: Vec<PathBuf>,
    /// The number of files that were right.
    pub right: usize,
    /// Damage in logs.
    pub damage: Vec<(PathBuf, Damage)>,
    /// Indexes that would exceed `segment.index.bytes`. Their last entries are left out.
    pub full: Vec<PathBuf>,
}

/// A file that was rebuilt.
#[derive(Debug)]
pub struct RebuiltFile {
    /// The path of the file.
    pub path: PathBuf,
    /// Whether there was no such file before.
    pub was_missing: bool,
}

/// Why a partition's files can't be rebuilt.
#[derive(Debug, thiserror::Error)]
pub enum ReindexError {
    /// A broker couldn't load the partition.
    #[error(transparent)]
    Recovery(#[from] RecoveryError),
    /// An interrupted compaction has to be finished first.
    #[error("{}: left by an interrupted compaction; `topicfs recover` finishes it", path.display())]
    Swap {
        /// One of the files that it left.
        path: PathBuf,
    },
    /// A file can't be read or written.
    #[error(transparent)]
    Log(#[from] LogError),
}

/// Where rebuilt files are written.
#[derive(Debug, Clone, Copy)]
pub enum Output<'a> {
    /// Nowhere: only find out which files are wrong.
    Nowhere,
    /// To this disk.
    Disk(&'a dyn Disk),
}

impl OwnedDirectory {
    /// Rebuilds the indexes, producer snapshots and leader epochs of a partition.
    ///
    /// # Errors
    /// If the partition can't be loaded, or a file can't be read or written.
    pub fn reindex(
        &self,
        name: &TopicPartition,
        directory: &Path,
        sizes: Sizes,
        progress: &dyn Fn(u64),
    ) -> Result<Reindexed, ReindexError> {
        let input = self.recovery_input_of(name, sizes.interval_bytes);
        // Each file is replaced as a whole, so a failure leaves the partition as sound as it was.
        in_place(name, directory, input.log_start, (sizes, input.limits), Output::Disk(self.disk()), progress)
    }
}

/// Rebuilds the files beside the logs in `directory`, or finds out which ones are wrong.
///
/// # Errors
/// If the partition can't be loaded, or a file can't be read or written.
pub fn in_place(
    name: &TopicPartition,
    directory: &Path,
    log_start: Option<Offset>,
    (sizes, limits): (Sizes, Limits),
    to: Output<'_>,
    progress: &dyn Fn(u64),
) -> Result<Reindexed, ReindexError> {
    let segments = settled_segments(directory, name, limits)?;
    let mut rebuild = Rebuild::new(directory, Some(directory), sizes, to);
    rebuild.run(&segments, log_start, limits, progress)?;
    // If there is no log, don't treat the other files as leftovers: an operator may be restoring the logs.
    if !segments.is_empty() {
        rebuild.remove_others()?;
    }
    Ok(rebuild.done)
}

/// Lists the segments of a partition that a broker can load, and that no compaction has left half done.
pub(super) fn settled_segments(
    directory: &Path,
    name: &TopicPartition,
    limits: Limits,
) -> Result<Arc<[Arc<Segment>]>, ReindexError> {
    let segments = loadable_segments(directory, name, limits)?;
    match segments.iter().find(|segment| is_swap(segment)) {
        Some(swap) => Err(ReindexError::Swap { path: swap.path.clone() }),
        None => Ok(segments),
    }
}

/// Writes a partition's indexes, snapshots and leader epochs to `out/<partition>/`. The partition itself is only read.
///
/// # Errors
/// If a log can't be read, or a file can't be written.
pub fn elsewhere(
    partition: &Partition,
    out: &Path,
    sizes: Sizes,
    disk: &dyn Disk,
    progress: &dyn Fn(u64),
) -> Result<Reindexed, LogError> {
    let (segments, directory) = (partition.segments()?, out.join(partition.name.to_string()));
    disk.create_directory(&directory).map_err(|error| disk::failed(&directory, "create", error))?;
    access::keep_private(&directory)?;
    let limits = segments.first().map_or_else(Limits::default, |segment| segment.limits());
    let mut rebuild = Rebuild::new(&directory, partition.origin.directory(), sizes, Output::Disk(disk));
    rebuild.run(&segments, Some(partition.log_start()?), limits, progress)?;
    if let Some(from) = partition.origin.local() {
        access::copy_to_partition(from, &directory)?;
    }
    disk::sync_directory(disk, &directory)?;
    disk::sync_directory(disk, out)?;
    Ok(rebuild.done)
}

/// The files of one partition while they are rebuilt.
struct Rebuild<'a> {
    directory: &'a Path,
    /// The directory with the old producer snapshots and leader epochs.
    source: Option<&'a Path>,
    sizes: Sizes,
    to: Output<'a>,
    names: BTreeSet<String>,
    /// `None` until a marker may be lost.
    keeps_evidence: Option<bool>,
    done: Reindexed,
}

impl<'a> Rebuild<'a> {
    fn new(directory: &'a Path, source: Option<&'a Path>, sizes: Sizes, to: Output<'a>) -> Self {
        Self {
            directory,
            source,
            sizes,
            to,
            names: BTreeSet::new(),
            keeps_evidence: None,
            done: Reindexed::default(),
        }
    }

    fn run(
        &mut self,
        segments: &[Arc<Segment>],
        log_start: Option<Offset>,
        limits: Limits,
        progress: &dyn Fn(u64),
    ) -> Result<(), LogError> {
        let first = segments.first().map(|segment| segment.base);
        let at_start = first.and_then(|first| read_snapshot(self.source?, first));
        if let (Some(producers), Some(first)) = (&at_start, first) {
            self.snapshot(first, producers)?;
        }
        let stored = self.source.map_or_else(Epochs::default, read_epochs);
        let mut replay = Replay::new(at_start.unwrap_or_default(), stored, limits);
        let mut end = log_start.unwrap_or(Offset(0));
        for (number, segment) in segments.iter().enumerate() {
            if number > 0 {
                self.snapshot(segment.base, &replay.producers)?;
            }
            end = self.segment(segment, &mut replay)?;
            progress(segment.stored_len()?);
            self.done.segments += 1;
        }
        let start = log_start.max(first).unwrap_or(end);
        // Epochs before the first segment belong to segments in tiered storage, so they stay.
        let (producers, epochs) = replay.finish(log_start.unwrap_or(Offset(0)), end.max(start));
        if first.is_some() {
            self.snapshot(end, &producers)?;
        }
        let is_there = self.directory.join(names::LEADER_EPOCHS).exists();
        if !epochs.entries().is_empty() || is_there {
            let text = checkpoint::format_epochs(epochs.entries());
            self.file(names::LEADER_EPOCHS, text.as_bytes(), |old| {
                checkpoint::parse_epochs(old).is_ok_and(|old| old == epochs.entries())
            })?;
        }
        Ok(())
    }

    /// Rebuilds the indexes of a segment. Returns the offset after its last batch.
    fn segment(&mut self, segment: &Segment, replay: &mut Replay) -> Result<Offset, LogError> {
        let mut indexes = IndexBytes::new(segment.base, IndexBuilder::new(self.sizes.interval_bytes));
        let (mut end, mut above) = (segment.base, Position(0));
        let mut scanner = segment.scan(segment.start())?;
        let tail = loop {
            match scanner.step_within_limit().map_err(|error| segment.error(error))? {
                Step::Batch { position, batch } => {
                    indexes.abort(replay.append(&batch));
                    // If two batches have changed places, the scanner returns the second one first. The other one, at a lower
                    // position, can't be in an index.
                    if position >= above {
                        indexes.append(&Appended::new(position, &batch));
                        above = position.plus(batch.bytes.len() as u64);
                    }
                    end = batch.header.last_offset.next();
                }
                Step::Damage(damage) => self.damage(segment, damage, replay),
                Step::End(tail) => break tail,
            }
        };
        if let Tail::Torn(damage) | Tail::Bad(damage) = tail {
            self.damage(segment, damage, replay);
        }
        indexes.close();
        self.cut_to_size(segment.base, &mut indexes);
        indexes.files().try_for_each(|(file_type, bytes)| self.index(segment.base, file_type, bytes))?;
        Ok(end)
    }

    fn damage(&mut self, segment: &Segment, damage: Damage, replay: &Replay) {
        if replay.producers.open().len() > 0 {
            if self.keeps_evidence.is_none() {
                let text = "a transaction is open at the corrupt bytes, and may have lost its marker";
                tracing::warn!("{}: {text}. See `topicfs recover --repair`", segment.path.display());
            }
            // Beside a rebuilt transaction index, the broker's snapshots would make a lost ABORT look like a COMMIT.
            self.keeps_evidence = Some(self.keeps_evidence != Some(false) && !lacks_indexes(segment));
        }
        self.done.damage.push((segment.path.clone(), damage));
    }

    /// Whether a file may know the outcome of a transaction that has lost its marker.
    fn is_evidence(&self, file_type: FileType) -> bool {
        self.keeps_evidence == Some(true) && matches!(file_type, FileType::TxnIndex | FileType::Snapshot)
    }

    /// Removes index entries above `segment.index.bytes`. The last entry of the time index stays, since it has the largest timestamp.
    fn cut_to_size(&mut self, base: Offset, indexes: &mut IndexBytes) {
        let most = |entry_len: usize| {
            usize::try_from(self.sizes.index_bytes).unwrap_or(usize::MAX) / entry_len * entry_len
        };
        let (offsets, times) = (most(OFFSET_ENTRY_LEN), most(TIME_ENTRY_LEN));
        let path = |file_type| live_path(self.directory, base, file_type);
        let mut full = Vec::new();
        if indexes.offsets.len() > offsets {
            indexes.offsets.truncate(offsets);
            full.push(path(FileType::OffsetIndex));
        }
        if indexes.times.len() > times {
            let last = indexes.times.split_off(indexes.times.len() - TIME_ENTRY_LEN);
            indexes.times.truncate(times.saturating_sub(TIME_ENTRY_LEN));
            indexes.times.extend(last);
            full.push(path(FileType::TimeIndex));
        }
        self.done.full.extend(full);
    }

    fn index(&mut self, base: Offset, file_type: FileType, bytes: &[u8]) -> Result<(), LogError> {
        // A running broker preallocates the indexes of its active segment, and removes the zeros when it stops.
        let may_have_zeros = matches!(self.to, Output::Nowhere)
            && self.directory.parent().is_some_and(DirectoryLock::is_taken);
        let is_rest = |rest: &[u8]| rest.is_empty() || may_have_zeros && rest.iter().all(|byte| *byte == 0);
        let is_evidence = self.is_evidence(file_type);
        let stays = |old: &[u8]| is_evidence && TxnIndex::new(old).entries().all(|txn| txn.version == 0);
        let is_same = |old: &[u8]| stays(old) || old.strip_prefix(bytes).is_some_and(is_rest);
        self.file(&SegmentFile::live(base, file_type).to_string(), bytes, is_same)
    }

    fn snapshot(&mut self, at: Offset, producers: &Producers) -> Result<(), LogError> {
        let (entries, stays) = (producers.snapshot(), self.is_evidence(FileType::Snapshot));
        let is_same = |old: &[u8]| {
            snapshot::parse(old)
                .is_ok_and(|old| stays || Producers::from_snapshot(&old).snapshot() == entries)
        };
        let name = SegmentFile::live(at, FileType::Snapshot).to_string();
        self.file(&name, &snapshot::format(&entries), is_same)
    }

    /// Writes a file, unless the existing one has the same content.
    fn file(&mut self, name: &str, bytes: &[u8], is_same: impl Fn(&[u8]) -> bool) -> Result<(), LogError> {
        let path = self.directory.join(name);
        if !self.names.insert(name.to_owned()) {
            return Ok(());
        }
        let was_missing = !path.exists();
        if files::read_small(&path, MAX_INDEX_BYTES).is_ok_and(|old| is_same(&old)) {
            self.done.right += 1;
            return Ok(());
        }
        if let Output::Disk(disk) = self.to {
            disk::replace(disk, &path, bytes)?;
        }
        self.done.made.push(RebuiltFile { path, was_missing });
        Ok(())
    }

    /// Removes indexes and snapshots that belong to no segment. Files with other states, such as `.deleted`, stay.
    fn remove_others(&mut self) -> Result<(), LogError> {
        let directory = self.directory;
        let found = files::list(directory)?.filter_map(|entry| entry.file_name().into_string().ok());
        let is_ours = |name: &String| {
            SegmentFile::parse(name).is_some_and(|file| {
                file.file_type != FileType::Log
                    && !self.is_evidence(file.file_type)
                    && file == SegmentFile::live(file.base, file.file_type)
            })
        };
        let mut others: Vec<String> =
            found.filter(|name| is_ours(name) && !self.names.contains(name)).collect();
        others.sort_unstable();
        for path in others.iter().map(|name| directory.join(name)) {
            if let Output::Disk(disk) = self.to {
                disk::remove_if_there(disk, &path)?;
            }
            self.done.removed.push(path);
        }
        match self.to {
            Output::Disk(disk) if !self.done.made.is_empty() || !self.done.removed.is_empty() => {
                disk::sync_directory(disk, directory)
            }
            Output::Disk(_) | Output::Nowhere => Ok(()),
        }
    }
}
