//! Replaces corrupt segments by their valid batches. These keep their offsets, and all other segments stay as they are.
//!
//! | step | after a crash in this step, the log has |
//! |---|---|
//! | copy the corrupt segments to the quarantine | its old segments |
//! | write the valid batches to a temporary file | its old segments |
//! | if the log's last batches are corrupt, add an empty segment at its known end | the same records, and never reuses their offsets |
//! | empty the offset index, whose positions will be wrong | the old segment, which a broker searches from its start |
//! | rename the temporary file | the old or the new segment |
//! | rebuild the partition's indexes and producer snapshots | the new segment |
//!
//! So a second repair finishes the first one. A missing index would make a broker truncate the old segment at its corrupt bytes.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use crate::format::batch::{Batch, Decoder, Limits};
use crate::format::names::FileType;
use crate::log::LogError;
use crate::log::batches::scan::too_large::TooLarge;
use crate::log::batches::scan::{Damage, Fault, Step};
use crate::log::derived::epochs::Epochs;
use crate::log::derived::producers::Contents;
use crate::log::derived::saved::read_snapshot;
use crate::log::segment::Segment;
use crate::log::segment::beside::beside;
use crate::storage::files::disk::{self, Disk};
use crate::units::{Offset, Position, ProducerId, Timestamp, TopicPartition};
use crate::write::append::active::write_empty;
use crate::write::append::cut_bytes::{self, CutBytes};
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::replay::Replay;
use crate::write::append::written_down::Checkpoints;
use crate::write::upkeep::reindex::{ReindexError, Sizes, settled_segments};

/// Valid batches are written in pieces of about this size.
const WRITE_BYTES: usize = 1 << 20;

/// The changes that a repair makes to a partition.
pub(crate) struct Repair {
    name: TopicPartition,
    directory: PathBuf,
    corrupt_segments: Vec<Arc<Segment>>,
    pub(crate) losses: Vec<Loss>,
    /// The log end offset by the checkpoints, if the batches before it are corrupt.
    lost_end: Option<Offset>,
}

/// The corrupt bytes of a segment between two valid batches.
pub(crate) struct Loss {
    pub(crate) file: PathBuf,
    pub(crate) position: Position,
    pub(crate) bytes: u64,
    /// The fault of the first entry.
    pub(crate) cause: String,
    /// No valid batch has these offsets. Compaction may have removed some of them earlier.
    pub(crate) offsets: Range<Offset>,
    /// The first offsets and producers of the transactions whose markers may be among the lost offsets.
    pub(crate) open_transactions: Vec<(Offset, ProducerId)>,
}

enum Entry<'a> {
    Valid { batch: &'a Batch<'a>, first_offset: Offset },
    Corrupt(Damage),
}

impl Repair {
    /// Reads the whole partition, and changes nothing. `progress` gets the size of each segment.
    pub(crate) fn plan(
        name: &TopicPartition,
        directory: &Path,
        checkpoints: &Checkpoints,
        limits: Limits,
        progress: &dyn Fn(u64),
    ) -> Result<Self, ReindexError> {
        let segments = settled_segments(directory, name, limits)?;
        let producers = segments.first().and_then(|first| read_snapshot(directory, first.base));
        let mut replay = Replay::new(producers.unwrap_or_default(), Epochs::default(), limits);
        let known_end = checkpoints.high_watermarks.get(name).max(checkpoints.recovery_points.get(name));
        let (mut corrupt_segments, mut losses, mut lost_end) = (Vec::new(), Vec::new(), None);
        for segment in segments.iter() {
            let end =
                if segment.is_active() { known_end.copied() } else { Some(segment.next_segment_offset()) };
            let own = losses_of(segment, end, &mut replay)?;
            if let Some(last) = own.last() {
                corrupt_segments.push(segment.clone());
                let has_lost_end = !last.offsets.is_empty() && Some(last.offsets.end) == end;
                lost_end = end.filter(|_| segment.is_active() && has_lost_end);
            }
            losses.extend(own);
            progress(segment.stored_len()?);
        }
        Ok(Self { name: name.clone(), directory: directory.to_owned(), corrupt_segments, losses, lost_end })
    }

    fn save_originals(&self, disk: &dyn Disk, quarantine: &Path) -> Result<(), LogError> {
        let mut originals = Vec::new();
        for segment in &self.corrupt_segments {
            let (len, name) = (segment.stored_len()?, segment.file_name());
            originals.push(CutBytes { path: &segment.path, position: Position(0), len, name });
        }
        cut_bytes::save(disk, quarantine, &self.directory, originals.into_iter()).map(drop)
    }

    fn replace(&self, disk: &dyn Disk, segment: &Segment) -> Result<(), LogError> {
        let temporary = disk::temporary(&segment.path);
        // The disk may be full, and a broker needs the space more.
        write_valid_batches(disk, segment, &temporary).inspect_err(|_| _ = disk.remove(&temporary))?;
        if let Some(end) = self.lost_end.filter(|_| segment.is_active()) {
            write_empty(disk, &self.directory, end)?;
        }
        disk::replace(disk, &beside(&segment.path, FileType::OffsetIndex), &[])?;
        disk::sync_directory(disk, &self.directory)?;
        disk.rename(&temporary, &segment.path)
            .map_err(|error| disk::failed(&segment.path, "rename", error))?;
        disk::sync_directory(disk, &self.directory)
    }
}

impl OwnedDirectory {
    /// Carries a repair out. The originals are durable in `quarantine` before a segment changes.
    pub(crate) fn repair_segments(
        &self,
        repair: &Repair,
        quarantine: &Path,
        sizes: Sizes,
    ) -> Result<(), ReindexError> {
        if !repair.corrupt_segments.is_empty() {
            repair.save_originals(self.disk(), quarantine)?;
        }
        for segment in &repair.corrupt_segments {
            self.cutting(&repair.directory, || repair.replace(self.disk(), segment))?;
        }
        // Even without a corrupt segment, an earlier repair may have stopped before this step.
        self.reindex(&repair.name, &repair.directory, sizes, &|_| ()).map(drop)
    }
}

/// `end` is the offset that the segment is known to have reached.
fn losses_of(segment: &Segment, end: Option<Offset>, replay: &mut Replay) -> Result<Vec<Loss>, LogError> {
    let (mut losses, mut current, mut next) = (Vec::new(), None::<Loss>, segment.min_offset());
    let until =
        |loss: Loss, end: Offset| Loss { offsets: loss.offsets.start..end.max(loss.offsets.start), ..loss };
    each_entry(segment, |entry| {
        match entry {
            Entry::Valid { batch, first_offset } => {
                losses.extend(current.take().map(|loss| until(loss, first_offset)));
                replay.append(batch);
                next = batch.header.last_offset.next();
            }
            Entry::Corrupt(damage) => {
                let loss = current.get_or_insert_with(|| Loss {
                    file: segment.path.clone(),
                    position: damage.position,
                    bytes: 0,
                    cause: damage.fault.to_string(),
                    offsets: next..next,
                    open_transactions: replay.producers.open().collect(),
                });
                loss.bytes += damage.len;
            }
        }
        Ok(())
    })?;
    losses.extend(current.map(|loss| until(loss, end.unwrap_or(next))));
    for loss in losses.iter_mut().filter(|loss| loss.offsets.is_empty()) {
        loss.open_transactions.clear();
    }
    Ok(losses)
}

fn write_valid_batches(disk: &dyn Disk, segment: &Segment, path: &Path) -> Result<(), LogError> {
    let failed = |error| disk::failed(path, "write", error);
    let file = disk.open(path).map_err(failed)?;
    file.set_len(0).map_err(failed)?;
    let (mut unwritten, mut len) = (Vec::new(), 0);
    each_entry(segment, |entry| {
        if let Entry::Valid { batch, .. } = entry {
            unwritten.extend_from_slice(batch.bytes);
        }
        if unwritten.len() >= WRITE_BYTES {
            disk::write_all(&*file, &unwritten, len).map_err(failed)?;
            len += unwritten.len() as u64;
            unwritten.clear();
        }
        Ok(())
    })?;
    disk::write_all(&*file, &unwritten, len).map_err(failed)?;
    // Retention uses the modification time for records without timestamps.
    if let Some(modified) = segment.modified().and_then(|time| time.duration_since(UNIX_EPOCH).ok()) {
        file.set_modified(Timestamp(modified.as_millis() as i64)).map_err(failed)?;
    }
    file.sync().map_err(failed)
}

/// A batch is valid if the scanner accepts it and all its records can be read. One above the size limits is an error.
fn each_entry(
    segment: &Segment,
    mut take: impl FnMut(Entry<'_>) -> Result<(), LogError>,
) -> Result<(), LogError> {
    let (mut scanner, mut decoder) = (segment.scan(segment.start())?, Decoder::default());
    loop {
        match scanner.step_within_limit().map_err(|error| segment.error(error))? {
            Step::Batch { position, batch } => match Contents::of(&batch, &mut decoder, &segment.limits()) {
                Ok(contents) => take(Entry::Valid { batch: &batch, first_offset: contents.first_offset })?,
                Err(error) => {
                    TooLarge::check(position, &error).map_err(|error| segment.error(error))?;
                    let (len, expected) = (batch.bytes.len() as u64, batch.header.first_known());
                    take(Entry::Corrupt(Damage { position, len, fault: Fault::Batch(error), expected }))?;
                }
            },
            Step::Damage(damage) => take(Entry::Corrupt(damage))?,
            Step::End(tail) => {
                return tail.damage().map_or(Ok(()), |damage| take(Entry::Corrupt(damage.clone())));
            }
        }
    }
}
