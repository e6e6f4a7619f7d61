//! Carries out a [`Truncation`]. The table in the parent module explains the order of the steps.

use std::path::Path;

use super::{Cut, LastSegment, Truncation};
use crate::format::checkpoint;
use crate::format::names::{self, FileType};
use crate::format::snapshot;
use crate::log::LogError;
use crate::log::derived::saved::snapshots;
use crate::log::segment::beside::live_path as path;
use crate::storage::files::disk::{self, Disk};
use crate::units::{Offset, Position};
use crate::write::append::active::{write_empty, write_indexes};
use crate::write::append::appender::AppendError;
use crate::write::append::cut_bytes::{self, CutBytes};
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::written_down::Checkpoints;

impl OwnedDirectory {
    /// Cuts a log. First saves the removed records in `keep/<partition>/`, as segments that can be read.
    ///
    /// # Errors
    /// If the directory's lock is lost, or a file can't be read or written. The partition has to be recovered then.
    pub fn truncate(&self, truncation: &Truncation, keep: Option<&Path>) -> Result<(), AppendError> {
        if truncation.is_empty() {
            return Ok(());
        }
        if !self.lock().is_held() {
            return Err(AppendError::LockLost { path: self.lock().path().to_owned() });
        }
        if let Some(keep) = keep.filter(|_| truncation.gone.batches > 0) {
            truncation.keep(self.disk(), keep)?;
        }
        let was_sound = self.is_sound();
        self.set_sound(false);
        if truncation.cuts() {
            self.change_checkpoints(|checkpoints| truncation.lower(checkpoints))?;
        }
        let apply = || truncation.apply(self.disk());
        // A lower end counts as a loss even without records here: other replicas may have some in between.
        if truncation.gone.batches > 0 || truncation.after.end < truncation.before.end {
            self.cutting(&truncation.directory, apply)?;
        } else {
            apply()?;
        }
        self.set_sound(was_sound);
        Ok(())
    }
}

impl Truncation {
    /// Copies the removed records into files with names of segments. If transactions are open at the cut, a producer snapshot goes
    /// with them.
    fn keep(&self, disk: &dyn Disk, keep: &Path) -> Result<(), LogError> {
        let whole = self.segments.iter().map(|segment| (segment, segment.base, Position(0)));
        let first = match &self.last {
            LastSegment::Cut(cut) => cut.first_gone.map(|first| (&cut.segment, first, cut.position())),
            LastSegment::New => None,
        };
        let mut pieces = Vec::new();
        let first_base = first.map(|(_, base, _)| base).or_else(|| Some(self.segments.first()?.base));
        for (segment, base, position) in first.into_iter().chain(whole) {
            let len = segment.stored_len()?.saturating_sub(position.0);
            let name = names::SegmentFile::live(base, FileType::Log).to_string();
            pieces.push(CutBytes { path: &segment.path, position, len, name });
        }
        let directory = cut_bytes::save(disk, keep, &self.directory, pieces.into_iter())?;
        let (Some(base), false) = (first_base, self.open.is_empty()) else { return Ok(()) };
        let bytes = snapshot::format(&self.producers.snapshot());
        disk::replace(disk, &path(&directory, base, FileType::Snapshot), &bytes)?;
        disk::sync_directory(disk, &directory)
    }

    /// Lowers the partition's offsets in the checkpoints to the new end.
    fn lower(&self, checkpoints: &mut Checkpoints) {
        let (name, Self { before, after, .. }) = (&self.name, self);
        checkpoints.recovery_points.insert(name.clone(), after.end);
        if let Some(high_watermark) = checkpoints.high_watermarks.get_mut(name) {
            *high_watermark = after.end.min(*high_watermark);
        }
        if matches!(self.last, LastSegment::New) {
            // The new segment tells the start. After a crash, an entry below the old segments would look like a loss.
            checkpoints.log_starts.remove(name);
        } else if after.start < before.start {
            checkpoints.log_starts.insert(name.clone(), after.start);
        }
        let active = match &self.last {
            LastSegment::Cut(cut) => cut.segment.base,
            LastSegment::New => after.end,
        };
        if let Some(cleaned) = checkpoints.cleaned.get_mut(name) {
            *cleaned = active.min(*cleaned);
        }
    }

    fn apply(&self, disk: &dyn Disk) -> Result<(), LogError> {
        let directory = &*self.directory;
        if self.cuts() {
            if matches!(self.last, LastSegment::New) {
                write_empty(disk, directory, self.after.end)?;
                disk::sync_directory(disk, directory)?;
            }
            for segment in self.segments.iter().rev() {
                disk::remove_if_there(disk, &segment.path)?;
                disk::sync_directory(disk, directory)?;
            }
            if let LastSegment::Cut(cut) = &self.last {
                cut.apply(disk, directory)?;
            }
            self.remove_small(disk)?;
            let bytes = snapshot::format(&self.producers.snapshot());
            disk::replace(disk, &path(directory, self.after.end, FileType::Snapshot), &bytes)?;
        }
        if self.has_fewer_epochs {
            let text = checkpoint::format_epochs(self.epochs.entries());
            disk::replace(disk, &directory.join(names::LEADER_EPOCHS), text.as_bytes())?;
        }
        disk::sync_directory(disk, directory)
    }

    /// Removes the indexes of removed segments, and producer snapshots above the new end.
    fn remove_small(&self, disk: &dyn Disk) -> Result<(), LogError> {
        let remove =
            |base: Offset, file_type| disk::remove_if_there(disk, &path(&self.directory, base, file_type));
        for segment in &self.segments {
            for file_type in FileType::INDEXES {
                remove(segment.base, file_type)?;
            }
        }
        let stale = snapshots(&self.directory).into_iter().filter(|at| *at > self.after.end);
        { stale }.try_for_each(|at| remove(at, FileType::Snapshot))
    }
}

impl Cut {
    fn apply(&self, disk: &dyn Disk, directory: &Path) -> Result<(), LogError> {
        disk::cut(disk, &self.segment.path, (self.len < self.old_len).then_some(self.len))?;
        write_indexes(disk, directory, self.segment.base, &self.indexes)
    }
}
