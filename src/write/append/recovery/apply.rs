//! Carries out a recovery plan. First the bytes to cut are saved elsewhere. Then files are renamed, logs cut, and indexes, snapshots
//! and epochs written.

use std::path::Path;

use super::{Cut, Plan, files::Files, path};
use crate::format::checkpoint;
use crate::format::names::{self, FileType};
use crate::format::snapshot;
use crate::log::LogError;
use crate::log::derived::producers::Producers;
use crate::storage::files::access::{self, Access};
use crate::storage::files::disk::{self, Disk};
use crate::storage::files::list;
use crate::storage::files::neighbours::newest_log;
use crate::units::Offset;
use crate::write::append::active::{write_empty_with, write_indexes};
use crate::write::append::cut_bytes::{self, CutBytes};

impl Plan {
    /// Carries the plan out, and copies the bytes that it cuts to `quarantine`. If [`Self::needs_quarantine`], it must be given.
    ///
    /// # Errors
    /// If a file can't be read or changed. A new plan then continues from there.
    pub fn apply(&self, disk: &dyn Disk, quarantine: Option<&Path>) -> Result<(), LogError> {
        if self.is_empty() {
            return Ok(());
        }
        self.save_cuts(disk, quarantine)?;
        let directory = &*self.directory;
        self.files.apply(disk, directory)?;
        if self.is_below_start {
            return self.begin_anew(disk);
        }
        for segment in &self.rebuilt {
            let path = path(directory, segment.base, FileType::Log);
            disk::cut(disk, &path, segment.is_cut.then_some(segment.len))?;
        }
        for segment in &self.rebuilt {
            write_indexes(disk, directory, segment.base, &segment.indexes)?;
        }
        self.write_derived(disk)?;
        disk::sync_directory(disk, directory)
    }

    /// Copies the bytes that the plan cuts to `quarantine`, if that is given.
    ///
    /// # Errors
    /// If a log can't be read, or a copy can't be written.
    pub(in crate::write) fn save_cuts(
        &self,
        disk: &dyn Disk,
        quarantine: Option<&Path>,
    ) -> Result<(), LogError> {
        if let Some(quarantine) = quarantine.filter(|_| !self.cuts.is_empty()) {
            cut_bytes::save(disk, quarantine, &self.directory, self.cuts.iter().map(Cut::piece))?;
        }
        Ok(())
    }

    /// Writes producer snapshots at the start of each segment that was read and at the end of the log, and the leader epochs.
    fn write_derived(&self, disk: &dyn Disk) -> Result<(), LogError> {
        let directory = &*self.directory;
        let first = self.rebuilt.first().map_or(self.end, |segment| segment.base);
        let written = self.rebuilt.iter().map(|segment| (segment.base, &segment.producers));
        let written: Vec<(Offset, &Producers)> =
            written.skip(1).chain([(self.end, &self.producers)]).collect();
        for stale in self.files.snapshots.range(first..) {
            let is_kept = *stale == first && self.files.producers_at(directory, first).is_some();
            if !is_kept && !written.iter().any(|(at, _)| at == stale) {
                disk::remove_if_there(disk, &path(directory, *stale, FileType::Snapshot))?;
            }
        }
        for (at, producers) in written {
            let bytes = snapshot::format(&producers.snapshot());
            disk::replace(disk, &path(directory, at, FileType::Snapshot), &bytes)?;
        }
        let path = directory.join(names::LEADER_EPOCHS);
        // Overwrite an existing file even if there are no epochs: its content may be wrong or unreadable.
        if !self.epochs.entries().is_empty() || path.exists() {
            let text = checkpoint::format_epochs(self.epochs.entries());
            disk::replace(disk, &path, text.as_bytes())?;
        }
        Ok(())
    }

    /// Replaces all segments by an empty one at the log start offset.
    fn begin_anew(&self, disk: &dyn Disk) -> Result<(), LogError> {
        let access = Access::of_all(newest_log(&self.directory)).map_err(access::failed(&self.directory))?;
        let old: Vec<_> = list(&self.directory)?.filter(|entry| entry.segment_file().is_some()).collect();
        for entry in old {
            disk::remove_if_there(disk, &entry.path())?;
        }
        let directory = &*self.directory;
        write_empty_with(disk, directory, self.start, access)?;
        self.write_derived(disk)?;
        disk::sync_directory(disk, directory)
    }
}

impl Cut {
    /// The bytes to save. The file is named after the log and the position of the cut.
    fn piece(&self) -> CutBytes<'_> {
        let log = self.path.file_name().unwrap_or_default().to_string_lossy();
        let name = format!("{log}.cut-at-{}", self.position);
        CutBytes { path: &self.path, position: self.position, len: self.len, name }
    }
}

impl Files {
    /// Removes and renames files. Replaced files are removed first, so that an interrupted swap can be finished after a crash.
    fn apply(&self, disk: &dyn Disk, directory: &Path) -> Result<(), LogError> {
        for path in &self.obsolete {
            disk::remove_if_there(disk, path)?;
        }
        for (from, to) in &self.renames {
            disk.rename(from, to).map_err(|error| disk::failed(from, "rename", error))?;
        }
        if self.is_tidy() {
            return Ok(());
        }
        disk::sync_directory(disk, directory)
    }
}
