//! Copies one partition, batch after batch.

use std::fmt::Display;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use crate::format::batch::{Batch, Decoder, Limits};
use crate::format::names::{METADATA_TOPIC, NOTES};
use crate::inspect::salvage::doubts::CopiedTransactions;
use crate::inspect::salvage::files::SmallFiles;
use crate::inspect::salvage::plan::Job;
use crate::inspect::salvage::report::{CopiedCounts, LostPart, Offsets, PartitionReport};
use crate::inspect::salvage::segments::{NewBatch, NewSegment, takes_offset, write_snapshot};
use crate::inspect::salvage::{LeaderEpochs, Options, Writing};
use crate::log::LogError;
use crate::log::batches::scan::too_large::TooLarge;
use crate::log::batches::scan::{Damage, Fault, Scanner, Start, Step, Tail};
use crate::log::derived::epochs::{EpochRecovery, Epochs};
use crate::log::derived::indexing::IndexBuilder;
use crate::log::derived::producers::{Contents, Producers};
use crate::log::notes::Notes;
use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::log::transactions::MarkerSearch;
use crate::log::transactions::events::TxnEvent;
use crate::storage::files::ReadAt;
use crate::storage::files::access;
use crate::storage::files::durable;
use crate::storage::files::tolerant::{Stretch, Tolerant};
use crate::units::{LeaderEpoch, Offset, Position};

/// The number of lost pieces per partition that the report lists. Others are only counted.
const MAX_LISTED: usize = 10_000;
const BEHIND_GAP: &str = "it comes after missing offsets, and the metadata log must have none";

/// Copies the sound batches of one partition. `progress` is called with the number of bytes read since its last call.
///
/// # Errors
/// If the source can't be read, has a sound batch above the limits, or a file can't be written.
pub fn partition(job: &Job, options: &Options, progress: &dyn Fn(u64)) -> Result<PartitionReport, LogError> {
    let directory = (options.writing == Writing::Files).then(|| job.directory.clone());
    if let Some(directory) = &directory {
        durable::create_directory(directory)?;
        access::keep_private(directory)?;
    }
    let segments = job.partition.segments()?;
    let (markers, transactions) = (MarkerSearch::new(&segments), CopiedTransactions::new(&segments));
    let mut copier = Copier { markers, transactions, ..Copier::new(job, *options, directory) };
    if copier.may_have_no_gap() {
        let limits = segments.first().map_or_else(Limits::default, |first| first.limits());
        copier.left.extend(copier.small.read_kraft_snapshots(limits)?);
        copier.choose_metadata_start(&segments)?;
    }
    for segment in segments.iter() {
        copier.segment(segment, progress)?;
    }
    let report = copier.finish(segments.last())?;
    if let Some(from) = job.partition.origin.local().filter(|_| options.writing == Writing::Files) {
        access::copy_to_partition(from, &job.directory)?;
    }
    Ok(report)
}

/// The source segment that is being read.
struct ReadSegment {
    name: String,
    base: Offset,
    modified: Option<SystemTime>,
    limits: Limits,
}

/// The position of a batch in the source.
struct BatchPlace<'a> {
    source: &'a ReadSegment,
    position: Position,
}

/// An error of either the source or the destination.
#[derive(Debug)]
enum CopyError {
    Read(std::io::Error),
    Write(LogError),
}

impl From<LogError> for CopyError {
    fn from(error: LogError) -> Self {
        Self::Write(error)
    }
}

/// Copies one partition.
struct Copier<'a> {
    job: &'a Job,
    options: Options,
    directory: Option<PathBuf>,
    small: SmallFiles,
    producers: Producers,
    markers: MarkerSearch,
    transactions: CopiedTransactions,
    epochs: EpochRecovery,
    current: Option<NewSegment>,
    /// The base offsets of the first and the last new segment.
    bases: Option<(Offset, Offset)>,
    /// The offset of the last producer snapshot that was written.
    snapshot_at: Option<Offset>,
    /// The offset after the last copied batch.
    end: Offset,
    /// The index in `left` of damage whose last offset isn't known before the next batch.
    unbounded: Option<usize>,
    /// A snapshot replaces the metadata log below this offset.
    floor: Offset,
    kept: CopiedCounts,
    left: Vec<LostPart>,
    more_left: (u64, u64),
    notes: Vec<String>,
    decoder: Decoder,
}

impl<'a> Copier<'a> {
    fn new(job: &'a Job, options: Options, directory: Option<PathBuf>) -> Self {
        let mut small = SmallFiles::read(&job.partition);
        Self {
            job,
            options,
            directory,
            epochs: EpochRecovery::new(match options.leader_epochs {
                LeaderEpochs::Keep => small.epochs(),
                LeaderEpochs::Reset => Epochs::default(),
            }),
            snapshot_at: None,
            producers: Producers::default(),
            markers: MarkerSearch::default(),
            transactions: CopiedTransactions::default(),
            current: None,
            bases: None,
            end: Offset(0),
            unbounded: None,
            floor: Offset(0),
            kept: CopiedCounts::default(),
            left: std::mem::take(&mut small.left),
            more_left: (0, 0),
            notes: notes(&job.partition, &mut small),
            small,
            decoder: Decoder::default(),
        }
    }

    /// Begins the metadata log at its newest snapshot if it has a gap before that. A controller needs nothing older.
    fn choose_metadata_start(&mut self, segments: &[Arc<Segment>]) -> Result<(), LogError> {
        let covered = self.small.kraft_snapshot_end();
        let Some(first) = segments.first() else { return Ok(()) };
        self.end = first.start_offset;
        if covered < self.end {
            self.notes.push(format!(
                "no valid snapshot has the metadata before offset {}, and Kafka won't start without one; copy the \
                 newest .checkpoint file of another node",
                self.end
            ));
        }
        let mut trial = Self { end: self.end, ..Self::new(self.job, self.options, None) };
        for segment in segments.iter().take_while(|segment| segment.start_offset < covered) {
            trial.segment(segment, &|_| ())?;
        }
        if trial.end < covered {
            (self.floor, self.end) = (covered, covered);
            self.notes.push(format!(
                "the log has a gap at offset {}, so it now begins at {covered}; a snapshot has all metadata before that",
                trial.end
            ));
        }
        Ok(())
    }

    fn segment(&mut self, segment: &Arc<Segment>, progress: &dyn Fn(u64)) -> Result<(), LogError> {
        let (file, len) = segment.open()?;
        let source = ReadSegment {
            name: segment.file_name(),
            base: segment.base,
            modified: segment.modified(),
            limits: segment.limits(),
        };
        self.read(&source, file, len, segment.start(), progress).map_err(|error| match error {
            CopyError::Read(error) => segment.error(error),
            CopyError::Write(error) => error,
        })
    }

    /// Copies the batches of one file. Pages that the disk can't read count as damage.
    fn read(
        &mut self,
        source: &ReadSegment,
        file: impl ReadAt,
        len: u64,
        start: Start,
        progress: &dyn Fn(u64),
    ) -> Result<(), CopyError> {
        let file = Arc::new(Tolerant::new(file));
        let mut scanner = Scanner::new(Arc::clone(&file), len, start, source.limits);
        let mut read = 0;
        loop {
            match scanner.step_within_limit().map_err(CopyError::Read)? {
                Step::Batch { position, batch } => {
                    self.batch(&BatchPlace { source, position }, &batch)?;
                    read += batch.bytes.len() as u64;
                    progress(batch.bytes.len() as u64);
                }
                Step::Damage(damage) => self.damage(&source.name, &damage, &file.unreadable()),
                Step::End(tail) => {
                    self.tail(&source.name, &tail, &file.unreadable());
                    break;
                }
            }
        }
        if start.is_sealed() {
            self.bound(start.next_segment_offset);
        }
        progress(len.saturating_sub(read));
        Ok(self.close()?)
    }

    fn batch(&mut self, place: &BatchPlace<'_>, batch: &Batch<'_>) -> Result<(), CopyError> {
        let contents = match Contents::of(batch, &mut self.decoder, &place.source.limits) {
            Ok(contents) => contents,
            Err(error) => {
                TooLarge::check(place.position, &error).map_err(CopyError::Read)?;
                // A compressed message set has its first offset inside, where it can't be read. Assume the lowest possible one.
                let unknown = self.end.max(place.source.base).min(batch.header.last_offset);
                self.leave(place, batch, batch.header.base_offset.unwrap_or(unknown), &error);
                return Ok(());
            }
        };
        let first = contents.first_offset;
        if batch.header.last_offset < self.floor {
            self.bound(first);
        } else if self.may_have_no_gap() && first > self.end {
            self.leave(place, batch, first, &BEHIND_GAP);
        } else if first < self.end {
            let cause = format!("offsets below {} were already copied", self.end);
            self.leave(place, batch, first, &cause);
        } else if let Err(fault) = self.producers.check(&batch.header, &contents) {
            self.leave(place, batch, first, &fault);
        } else {
            match TxnEvent::of(batch, &mut self.decoder, &place.source.limits) {
                Ok(event) => {
                    self.keep(place, batch, &contents)?;
                    if let Some(event) = event {
                        self.markers.add(&event);
                        self.transactions.add(&event);
                    }
                }
                Err(error) => self.leave(place, batch, first, &error),
            }
        }
        Ok(())
    }

    /// Adds a batch to the current segment, or begins a new one.
    fn keep(
        &mut self,
        place: &BatchPlace<'_>,
        batch: &Batch<'_>,
        contents: &Contents,
    ) -> Result<(), LogError> {
        let header = &batch.header;
        let (first, last) = (contents.first_offset, header.last_offset);
        let epoch =
            header.leader_epoch.filter(|epoch| epoch.0 >= 0).map(|epoch| match self.options.leader_epochs {
                LeaderEpochs::Keep => epoch,
                LeaderEpochs::Reset => LeaderEpoch(0),
            });
        let stamped = epoch
            .filter(|epoch| header.leader_epoch != Some(*epoch))
            .map(|epoch| batch.with_leader_epoch(epoch));
        let bytes = stamped.as_deref().unwrap_or(batch.bytes);
        let new_batch = NewBatch { bytes, first, last, max_timestamp: header.max_timestamp };
        self.bound(first);
        let mut segment = match self.current.take() {
            Some(segment) if segment.takes(&new_batch) => segment,
            Some(full) => {
                full.close()?;
                self.begin(first, place.source.modified)?
            }
            // The source's base offset can't be kept if it is above the first record (a renamed file) or too far below.
            None if takes_offset(place.source.base, &new_batch) => {
                self.begin(place.source.base.max(self.floor), place.source.modified)?
            }
            None => self.begin(first, place.source.modified)?,
        };
        segment.append(&new_batch)?;
        segment.indexes.abort(self.producers.append(header, contents).ok().flatten());
        self.current = Some(segment);
        if let Some(epoch) = epoch {
            self.epochs.append(epoch, first);
        }
        self.kept.add(&new_batch, contents.records);
        self.end = last.next();
        Ok(())
    }

    /// Begins a new segment, and writes a producer snapshot at its base offset. The first segment only gets one if the source has one
    /// there.
    fn begin(&mut self, base: Offset, modified: Option<SystemTime>) -> Result<NewSegment, LogError> {
        let is_known = self.recall(base);
        if is_known || self.bases.is_some() {
            self.snapshot(base)?;
        }
        self.bases = Some((self.bases.map_or(base, |(first, _)| first), base));
        self.kept.segments += 1;
        let builder = IndexBuilder::new(self.options.index_interval_bytes);
        NewSegment::create(self.directory.clone(), base, modified, builder)
    }

    /// Continues with the source's producer snapshot at `at`, if there is one, as Kafka's recovery does. It may know batches and
    /// markers that are lost or were removed by compaction.
    fn recall(&mut self, at: Offset) -> bool {
        match self.small.snapshot_at(at) {
            Some(Ok(producers)) => {
                self.producers = producers;
                true
            }
            Some(Err(text)) => {
                self.notes.push(text);
                false
            }
            None => false,
        }
    }

    fn snapshot(&mut self, at: Offset) -> Result<(), LogError> {
        if at > self.snapshot_at.unwrap_or(Offset(0)) {
            if let Some(directory) = &self.directory {
                write_snapshot(directory, at, &self.producers)?;
            }
            self.snapshot_at = Some(at);
        }
        Ok(())
    }

    fn close(&mut self) -> Result<(), LogError> {
        self.current.take().map_or(Ok(()), NewSegment::close)
    }

    /// Reports a batch that can't be copied, although its checksum is right.
    fn leave(&mut self, place: &BatchPlace<'_>, batch: &Batch<'_>, first: Offset, cause: &dyn Display) {
        self.bound(first);
        let last = batch.header.last_offset;
        self.markers.lose(first.max(self.end)..last.next());
        self.add_left(LostPart {
            file: place.source.name.clone(),
            position: place.position.0,
            bytes: batch.bytes.len() as u64,
            // Offsets that were copied before are not lost.
            offsets: (last >= self.end).then_some(Offsets { first: first.max(self.end), last: Some(last) }),
            cause: cause.to_string(),
        });
    }

    fn damage(&mut self, file: &str, damage: &Damage, unreadable: &[Stretch]) {
        if let Fault::Swapped { .. } = damage.fault {
            // Both batches are copied, only their order changes.
            self.notes.push(format!("{file} at position {}: {}", damage.position, damage.fault));
            return;
        }
        self.bound(damage.expected);
        self.add_left(LostPart {
            file: file.to_owned(),
            position: damage.position.0,
            bytes: damage.len,
            offsets: Some(Offsets { first: damage.expected.max(self.end), last: None }),
            cause: error_in(damage, unreadable).unwrap_or_else(|| damage.fault.to_string()),
        });
        self.unbounded = self.left.len().checked_sub(1).filter(|_| self.more_left.0 == 0);
    }

    fn tail(&mut self, file: &str, tail: &Tail, unreadable: &[Stretch]) {
        match tail {
            Tail::Clean => {}
            Tail::Zero(zeros) if error_in(zeros, unreadable).is_none() => self.notes.push(format!(
                "{file}: the last {} bytes, from {} on, are zeros: preallocated, or lost at a power failure",
                zeros.len, zeros.position
            )),
            Tail::Zero(damage) | Tail::Torn(damage) | Tail::Bad(damage) => {
                self.damage(file, damage, unreadable);
            }
        }
    }

    fn add_left(&mut self, left: LostPart) {
        // A controller writes two batches a second. Those behind a gap share a line of the report.
        if let Some(last) = self.left.last_mut()
            && [&last.cause, &left.cause] == [BEHIND_GAP; 2]
            && (&last.file, last.position + last.bytes) == (&left.file, left.position)
        {
            last.bytes += left.bytes;
            last.offsets =
                last.offsets.zip(left.offsets).map(|(old, new)| Offsets { first: old.first, ..new });
        } else if self.left.len() < MAX_LISTED {
            self.left.push(left);
        } else {
            self.more_left = (self.more_left.0 + 1, self.more_left.1 + left.bytes);
        }
    }

    /// Sets the end of the last reported damage, now that the next batch is known to begin at `next`.
    fn bound(&mut self, next: Offset) {
        let Some(left) = self.unbounded.take().and_then(|at| self.left.get_mut(at)) else { return };
        if let Some(offsets) = left.offsets {
            let last = next.plus(-1);
            self.markers.lose(offsets.first..next);
            left.offsets = (last >= offsets.first).then_some(Offsets { last: Some(last), ..offsets });
        }
    }

    /// Whether this is the metadata log of KRaft. Each of its records builds on all earlier ones, so it may have no gap.
    fn may_have_no_gap(&self) -> bool {
        self.job.partition.name.topic == METADATA_TOPIC
    }

    fn finish(mut self, last: Option<&Arc<Segment>>) -> Result<PartitionReport, LogError> {
        self.carry_end(last)?;
        let (first_base, last_base) = self.bases.unwrap_or_default();
        let log_end = self.end.max(last_base);
        if self.snapshot_at != Some(log_end) {
            self.recall(log_end);
            self.snapshot(log_end)?;
        }
        self.note_lost_end(log_end);
        self.note_lost_markers()?;
        let known_start = self.job.partition.log_start()?;
        let log_start = self.checked_start(known_start, first_base, log_end);
        let epochs = self.epochs.finish(log_start, log_end);
        if let Some(directory) = &self.directory {
            self.small.write(directory, &epochs)?;
            durable::sync_directory(directory)?;
        }
        Ok(PartitionReport {
            partition: self.job.partition.name.clone(),
            source: self.job.partition.origin.path().to_owned(),
            directory: self.job.directory.clone(),
            kept: self.kept,
            log_start,
            log_end,
            high_watermark: self.job.partition.high_watermark().map(|mark| mark.min(log_end)),
            has_checkpoint: log_start > first_base,
            left: self.left,
            more_left: self.more_left,
            open: self.producers.open().collect(),
            notes: self.notes,
        })
    }

    /// If nothing could be copied from the source's last segment, writes an empty segment with its base offset, so that the log keeps
    /// its end.
    fn carry_end(&mut self, last: Option<&Arc<Segment>>) -> Result<(), LogError> {
        let Some(last) = last else { return Ok(()) };
        let base = if self.may_have_no_gap() { self.end } else { last.base.max(self.end) };
        let is_there = self.bases.is_some_and(|(_, begun)| begun >= last.base);
        let is_behind_gap = base < last.base && self.bases.is_some();
        if is_there || is_behind_gap {
            return Ok(());
        }
        self.begin(base, last.modified())?.close()
    }

    /// A salvage writes no batch of its own, so the copy lacks these markers.
    fn note_lost_markers(&mut self) -> Result<(), LogError> {
        if self.unbounded.is_some() {
            self.markers.lose_end();
        }
        let markers = std::mem::take(&mut self.markers).finish(self.end);
        for marker in &markers {
            let remedy = ", so consumers may see another outcome. `topicfs recover --repair` on a copy of the source \
                          writes the marker again";
            let can_be_written = marker.known.is_some() && !marker.is_in_log;
            self.notes.push(format!("{marker}{}", if can_be_written { remedy } else { "" }));
        }
        let mut own = self.job.partition.own_notes().unwrap_or_else(|error| {
            self.notes.push(error.to_string());
            Notes::default()
        });
        own.add_doubts(self.transactions.in_doubt(self.job, self.left.is_empty(), &markers));
        if !own.in_doubt.is_empty() {
            let count = own.in_doubt.len();
            self.notes.push(format!(
                "transactions in doubt: {count}. {NOTES} keeps topicfs from showing them as committed"
            ));
        }
        match &self.directory {
            Some(directory) if !own.in_doubt.is_empty() || !own.repairs.is_empty() => own.write(directory),
            _ => Ok(()),
        }
    }

    /// Adds a note if the source knew of later offsets than the log has now. There is no file to which this loss could be attributed.
    fn note_lost_end(&mut self, log_end: Offset) {
        let known = self.job.partition.stored_high_watermark().max(self.small.last_snapshot());
        if let Some(known) = known.filter(|known| *known > log_end && self.unbounded.is_none()) {
            let text = format!(
                "the high watermark or a snapshot shows that the log reached offset {known}: its last records are lost"
            );
            self.notes.push(text);
        } else if self.unbounded.is_none()
            && let Ok(Some(lost)) = self.job.partition.lost_end()
        {
            self.notes.push(lost.problem.cause);
        }
    }

    /// The log start offset, or the first base offset if it is above the log's end. A broker would otherwise delete the whole log.
    fn checked_start(&mut self, start: Offset, first_base: Offset, log_end: Offset) -> Offset {
        if start > log_end {
            let text = format!(
                "log start offset {start} is past the log end offset {log_end}: ignored, since a broker would delete all segments"
            );
            self.notes.push(text);
            return first_base;
        }
        start.max(first_base)
    }
}

/// The disk's error, if it had one in the damaged bytes.
fn error_in(damage: &Damage, unreadable: &[Stretch]) -> Option<String> {
    let (from, to) = (damage.position.0, damage.position.plus(damage.len).0);
    let stretch = unreadable.iter().find(|stretch| stretch.from < to && stretch.to > from)?;
    Some(format!("bytes {} to {} can't be read: {}", stretch.from, stretch.to, stretch.error))
}

/// Notes about the source partition and its small files.
fn notes(partition: &Partition, small: &mut SmallFiles) -> Vec<String> {
    // The new directory lacks the files that prove these losses. Copying reports a segment that can't be read.
    let segments = partition.segments().unwrap_or_default();
    let losses =
        std::iter::once(partition.lost_start()).chain(segments.iter().map(|one| partition.hole_behind(one)));
    let losses = losses.filter_map(|loss| Some(loss.ok()??.problem));
    let of_files = partition.notes().into_iter().chain(losses).map(|note| {
        let file = note.file.file_name().unwrap_or_default().to_string_lossy().into_owned();
        format!("{file}: {}", note.cause)
    });
    of_files.chain(std::mem::take(&mut small.notes)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::testing::hex;
    use crate::log::source::local::partition_at;
    use crate::units::TopicPartition;

    /// A batch of two records. Its checksum doesn't cover the first offset.
    fn batch(first: i64) -> Vec<u8> {
        let mut bytes = hex("00000000000000050000004400000003025c40b3f900000000000100000000000003e8\
             00000000000003eaffffffffffffffffffffffffffff0000000210000000026b02760012000402010102026801");
        bytes[..8].copy_from_slice(&first.to_be_bytes());
        bytes
    }

    /// A file with pages that can't be read.
    struct Disk {
        bytes: Vec<u8>,
        bad: std::ops::Range<u64>,
    }

    impl ReadAt for Disk {
        fn read_at(&self, buffer: &mut [u8], position: u64) -> std::io::Result<usize> {
            let from = usize::try_from(position).unwrap().min(self.bytes.len());
            let len = buffer.len().min(self.bytes.len() - from);
            if position < self.bad.end && position + len as u64 > self.bad.start {
                return Err(std::io::Error::from_raw_os_error(libc::EIO));
            }
            buffer[..len].copy_from_slice(&self.bytes[from..from + len]);
            Ok(len)
        }
    }

    /// Salvages 200 batches of 80 bytes. Returns the first offsets of the copied batches, and the reported losses.
    fn salvaged(bad: std::ops::Range<u64>) -> (Vec<i64>, Vec<LostPart>) {
        let directory = tempfile::tempdir().unwrap();
        let name = TopicPartition { topic: "t".to_owned(), partition: 0 };
        let limits = Limits::default();
        let partition = partition_at(directory.path(), name, std::num::NonZeroUsize::MIN, limits);
        let out = directory.path().join("out");
        std::fs::create_dir(&out).unwrap();
        let job = Job { partition: Arc::new(partition), directory: out.clone(), saved_outcomes: None };
        let mut copier = Copier::new(&job, Options::default(), Some(out.clone()));
        let bytes: Vec<u8> = (0..200).flat_map(|number| batch(number * 2)).collect();
        let len = bytes.len() as u64;
        let base = Offset(0);
        let source = ReadSegment { name: "x.log".to_owned(), base, modified: None, limits };
        let start = Start::new(Position(0), base, Offset(i64::MAX));
        copier.read(&source, Disk { bytes, bad }, len, start, &|_| ()).unwrap();
        let log = std::fs::read(out.join("00000000000000000000.log")).unwrap();
        let first = |batch: &[u8]| i64::from_be_bytes(batch[..8].try_into().unwrap());
        (log.chunks(80).map(first).collect(), copier.left)
    }

    #[test]
    fn everything_but_unreadable_pages_is_copied() {
        let (kept, left) = salvaged(4096..8192);
        // Batches 51 (at 4080) to 102 (up to 8240) overlap with the bad pages.
        let expected: Vec<i64> = (0..51).chain(103..200).map(|number| number * 2).collect();
        assert_eq!(kept, expected);
        let offsets = Some(Offsets { first: Offset(102), last: Some(Offset(205)) });
        let [left] = &left[..] else { panic!("{left:?}") };
        assert_eq!((left.position, left.bytes, left.offsets), (4080, 8240 - 4080, offsets));
        assert!(left.cause.starts_with("bytes 4096 to 8192 can't be read: "), "{}", left.cause);
    }

    #[test]
    fn an_unreadable_end_is_reported_as_lost() {
        let (kept, left) = salvaged(12_288..16_384);
        assert_eq!(kept.len(), 12_288 / 80);
        let offsets = left.iter().map(|left| left.offsets).collect::<Vec<_>>();
        assert_eq!(offsets, [Some(Offsets { first: Offset(306), last: None })]);
    }
}
