//! Replaces corrupt segments by their valid batches. These keep their offsets, and all other segments stay as they are.
//!
//! | step | after a crash in this step, the log has |
//! |---|---|
//! | copy the corrupt segments, and the files that know lost markers, to the quarantine | its old segments |
//! | save the losses in the partition's notes | its old segments, and warnings for readers |
//! | write the valid batches and the lost markers to a temporary file | its old segments |
//! | if the log's last batches are corrupt, add an empty segment at its known end | the same records, and never reuses their offsets |
//! | empty the offset index, whose positions will be wrong | the old segment, which a broker searches from its start |
//! | rename the temporary file | the old or the new segment |
//! | rebuild the partition's indexes and producer snapshots | the new segment |
//!
//! So a second repair finishes the first one. A missing index would make a broker truncate the old segment at its corrupt bytes.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use crate::format::batch::{Batch, BatchError, Decoder, Limits};
use crate::format::batch_builder::{self, BatchProducer};
use crate::format::names::{FileType, SegmentFile};
use crate::log::LogError;
use crate::log::batches::scan::too_large::TooLarge;
use crate::log::batches::scan::{Damage, Fault, Step};
use crate::log::derived::epochs::Epochs;
use crate::log::derived::producers::Contents;
use crate::log::derived::saved::{read_epochs, snapshots};
use crate::log::notes::{self, Notes};
use crate::log::segment::Segment;
use crate::log::segment::beside::beside;
use crate::log::transactions::events::TxnEvent;
use crate::log::transactions::{LostMarker, MarkerSearch};
use crate::storage::files;
use crate::storage::files::disk::{self, Disk};
use crate::units::{LeaderEpoch, Offset, Position, Timestamp, TopicPartition};
use crate::write::append::active::write_empty;
use crate::write::append::cut_bytes::{self, CutBytes};
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::written_down::Checkpoints;
use crate::write::upkeep::reindex::{ReindexError, Sizes, settled_segments};

/// Valid batches are written in pieces of about this size.
const WRITE_BYTES: usize = 1 << 20;
/// The size of an uncompressed record without key and value.
const MIN_RECORD_BYTES: u64 = 7;

/// The changes that a repair makes to a partition.
pub(crate) struct Repair {
    name: TopicPartition,
    directory: PathBuf,
    corrupt_segments: Vec<Arc<Segment>>,
    pub(crate) losses: Vec<Loss>,
    pub(crate) markers: Vec<LostMarker>,
    /// The losses and doubts that earlier repairs have left.
    pub(crate) earlier: Vec<notes::Loss>,
    epochs: Epochs,
    /// The known end of the log, if the batches before it are corrupt.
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
    /// Whether it ends a log whose exact end is not known.
    pub(crate) is_open_ended: bool,
    /// The leader epoch of the last valid batch before it.
    epoch: Option<LeaderEpoch>,
}

#[derive(Default)]
struct LossSearch {
    losses: Vec<Loss>,
    markers: MarkerSearch,
    /// The offset behind the segment's last valid batch.
    next: Offset,
    /// The leader epoch of the last valid batch.
    epoch: Option<LeaderEpoch>,
}

enum Entry<'a> {
    Valid { batch: &'a Batch<'a>, first_offset: Offset, event: Option<TxnEvent> },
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
        let known_ends =
            [&checkpoints.high_watermarks, &checkpoints.recovery_points].map(|all| all.get(name).copied());
        let known_end = known_ends.into_iter().flatten().chain(snapshots(directory)).max();
        let (earlier, cleaned) = (Notes::read(directory)?.repairs, checkpoints.cleaned.get(name));
        let mut search = LossSearch { markers: MarkerSearch::new(&segments), ..LossSearch::default() };
        let (mut corrupt_segments, mut lost_end) = (Vec::new(), None);
        for segment in segments.iter() {
            let known = search.losses.len();
            let mut last = search.read(segment)?;
            let mut end = Some(segment.next_segment_offset());
            if !segment.is_active() {
                let may_end_early =
                    end.as_ref() <= cleaned || earlier.iter().any(|loss| Some(loss.offsets.end) == end);
                let most_offsets =
                    last.as_ref().map_or(0, |last| last.bytes / MIN_RECORD_BYTES).cast_signed();
                if !may_end_early && Some(search.next.plus(most_offsets)) < end {
                    search.markers.lose_segments(search.next);
                }
            } else if let Some(last) = &mut last {
                lost_end = known_end.filter(|end| *end > last.offsets.start);
                (end, last.is_open_ended) = (lost_end, lost_end.is_none() || !checkpoints.is_clean);
            }
            if let Some(last) = last {
                search.add(last, end);
            }
            corrupt_segments.extend((search.losses.len() > known).then(|| segment.clone()));
            progress(segment.stored_len()?);
        }
        Ok(Self {
            name: name.clone(),
            directory: directory.to_owned(),
            corrupt_segments,
            losses: search.losses,
            markers: search.markers.finish(search.next),
            earlier,
            epochs: read_epochs(directory),
            lost_end,
        })
    }

    /// Returns the transactions whose outcomes the files don't tell.
    pub(crate) fn in_doubt(&self) -> impl Iterator<Item = &LostMarker> {
        self.markers.iter().filter(|marker| marker.known.is_none())
    }

    fn save_losses(&self, disk: &dyn Disk) -> Result<(), LogError> {
        let losses = self.losses.iter().filter_map(|loss| {
            let offsets = loss.offsets.start..loss.offsets.end.max(loss.offsets.start.next());
            Some(notes::Loss { offsets, cause: format!("a repair has left out {}", loss.lost_offsets()?) })
        });
        let doubts = self
            .markers
            .iter()
            .filter(|marker| !marker.is_abort())
            .map(|marker| notes::Loss { offsets: marker.txn.first..marker.end, cause: marker.to_string() });
        let mut notes = Notes::read(&self.directory)?;
        let known = (notes.repairs.len(), notes.in_doubt.len());
        notes.repairs.extend(losses.chain(doubts));
        notes.repairs.sort_by_key(|loss| loss.offsets.start);
        notes.repairs.dedup_by_key(|loss| loss.offsets.start);
        notes.add_doubts(self.in_doubt().map(LostMarker::batches));
        if (notes.repairs.len(), notes.in_doubt.len()) != known {
            notes.write(&self.directory)?;
        }
        disk::sync_directory(disk, &self.directory)
    }

    fn save_originals(&self, disk: &dyn Disk, quarantine: &Path) -> Result<(), LogError> {
        let mut originals = Vec::new();
        for segment in &self.corrupt_segments {
            let (len, name) = (segment.stored_len()?, segment.file_name());
            originals.push(CutBytes { path: &segment.path, position: Position(0), len, name });
        }
        // The repair rebuilds these files, and their old contents are the only witnesses of lost markers.
        let witnesses = if self.markers.is_empty() { Vec::new() } else { witnesses_in(&self.directory)? };
        for (path, name) in &witnesses {
            let len = path.metadata().map_err(|error| LogError::io(path, "read", error))?.len();
            originals.push(CutBytes { path, position: Position(0), len, name: name.clone() });
        }
        cut_bytes::save(disk, quarantine, &self.directory, originals.into_iter()).map(drop)
    }

    fn replace(&self, disk: &dyn Disk, segment: &Segment) -> Result<(), LogError> {
        let temporary = disk::temporary(&segment.path);
        // The disk may be full, and a broker needs the space more.
        self.write_valid_batches(disk, segment, &temporary).inspect_err(|_| _ = disk.remove(&temporary))?;
        if let Some(end) = self.lost_end.filter(|_| segment.is_active()) {
            write_empty(disk, &self.directory, end)?;
        }
        // A new index would tell a second repair that no transaction index is missing.
        let index = beside(&segment.path, FileType::OffsetIndex);
        if index.exists() {
            disk::replace(disk, &index, &[])?;
        }
        disk::sync_directory(disk, &self.directory)?;
        disk.rename(&temporary, &segment.path)
            .map_err(|error| disk::failed(&segment.path, "rename", error))?;
        disk::sync_directory(disk, &self.directory)
    }

    fn write_valid_batches(&self, disk: &dyn Disk, segment: &Segment, path: &Path) -> Result<(), LogError> {
        let failed = |error| disk::failed(path, "write", error);
        let file = disk.open(path).map_err(failed)?;
        file.set_len(0).map_err(failed)?;
        let (mut unwritten, mut len) = (Vec::new(), 0);
        let mut losses = self.losses.iter().filter(|loss| loss.file == segment.path).peekable();
        each_entry(segment, |entry| {
            match entry {
                Entry::Valid { batch, .. } => unwritten.extend_from_slice(batch.bytes),
                Entry::Corrupt(damage) => {
                    if let Some(loss) = losses.next_if(|loss| loss.position == damage.position) {
                        unwritten.extend(self.markers_in(loss).map_err(failed)?);
                    }
                }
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

    /// Returns the batches of the markers that were in a loss.
    fn markers_in(&self, loss: &Loss) -> io::Result<Vec<u8>> {
        let known = self.markers.iter().filter_map(|marker| Some((marker.known?, marker.txn)));
        let mut own = Vec::from_iter(known.filter(|((_, offset), _)| loss.offsets.contains(offset)));
        own.sort_unstable_by_key(|((_, offset), _)| *offset);
        let mut bytes = Vec::new();
        for ((control, offset), txn) in own {
            let producer = BatchProducer { id: txn.producer, epoch: txn.epoch, ..BatchProducer::NONE };
            let epoch = self.epochs.at(offset).max(loss.epoch).unwrap_or(LeaderEpoch(0));
            bytes.extend(batch_builder::marker(control, producer, (offset, epoch), txn.since)?);
        }
        Ok(bytes)
    }
}

impl Loss {
    /// Names the offsets. `None` if the bytes had none.
    pub(crate) fn lost_offsets(&self) -> Option<String> {
        let (first, last) = (self.offsets.start, self.offsets.end.plus(-1));
        match (self.offsets.is_empty(), self.is_open_ended) {
            (false, false) => Some(format!("offsets {first} to {last}")),
            (false, true) => Some(format!("offsets {first} to {last}, and perhaps later ones")),
            (true, true) => Some(format!("an unknown number of offsets from {first} on")),
            (true, false) => None,
        }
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
        repair.save_losses(self.disk())?;
        for segment in &repair.corrupt_segments {
            self.cutting(&repair.directory, || repair.replace(self.disk(), segment))?;
        }
        // Even without a corrupt segment, an earlier repair may have stopped before this step.
        self.reindex(&repair.name, &repair.directory, sizes, &|_| ()).map(drop)
    }
}

impl LossSearch {
    /// Adds the losses before the segment's last valid batch. Returns the one behind it, whose end isn't known yet.
    fn read(&mut self, segment: &Segment) -> Result<Option<Loss>, LogError> {
        let mut current = None::<Loss>;
        self.next = segment.min_offset();
        each_entry(segment, |entry| {
            match entry {
                Entry::Valid { batch, first_offset, event } => {
                    if let Some(loss) = current.take() {
                        self.add(loss, Some(first_offset));
                    }
                    event.inspect(|event| self.markers.add(event));
                    (self.next, self.epoch) = (batch.header.last_offset.next(), batch.header.leader_epoch);
                }
                Entry::Corrupt(damage) => {
                    let loss = current.get_or_insert_with(|| Loss {
                        file: segment.path.clone(),
                        position: damage.position,
                        bytes: 0,
                        cause: damage.fault.to_string(),
                        offsets: self.next..self.next,
                        is_open_ended: false,
                        epoch: self.epoch,
                    });
                    loss.bytes += damage.len;
                }
            }
            Ok(())
        })?;
        Ok(current)
    }

    /// `end` is the offset behind the loss, if it is known.
    fn add(&mut self, mut loss: Loss, end: Option<Offset>) {
        loss.offsets.end = end.unwrap_or_default().max(loss.offsets.start);
        self.markers.lose(loss.offsets.clone());
        if loss.is_open_ended {
            self.markers.lose_end();
        }
        self.losses.push(loss);
    }
}

/// Returns the paths and names of a partition's transaction indexes and producer snapshots.
fn witnesses_in(directory: &Path) -> Result<Vec<(PathBuf, String)>, LogError> {
    let is_witness = |file: SegmentFile| matches!(file.file_type, FileType::TxnIndex | FileType::Snapshot);
    let all = files::list(directory)?
        .filter_map(|entry| Some((entry.path(), entry.file_name().into_string().ok()?)));
    Ok(all.filter(|(_, name)| SegmentFile::parse(name).is_some_and(is_witness)).collect())
}

/// A batch is valid if the scanner accepts it and all its records can be read. One above the size limits is an error.
fn each_entry(
    segment: &Segment,
    mut take: impl FnMut(Entry<'_>) -> Result<(), LogError>,
) -> Result<(), LogError> {
    let (mut scanner, mut decoder) = (segment.scan(segment.start())?, Decoder::default());
    loop {
        match scanner.step_within_limit().map_err(|error| segment.error(error))? {
            Step::Batch { position, batch } => match valid_entry(&batch, &mut decoder, &segment.limits()) {
                Ok(entry) => take(entry)?,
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

fn valid_entry<'a>(
    batch: &'a Batch<'a>,
    decoder: &mut Decoder,
    limits: &Limits,
) -> Result<Entry<'a>, BatchError> {
    let first_offset = Contents::of(batch, decoder, limits)?.first_offset;
    Ok(Entry::Valid { batch, first_offset, event: TxnEvent::of(batch, decoder, limits)? })
}
