//! Retention on a disk without a free block or inode. It comes before recovery, which has to write.
//!
//! Files are removed and not renamed, since a longer name may need a block. Segments go from the oldest on, and each step is
//! synced, so that a crash leaves a log without holes:
//!
//! 1. The offset index goes, and then the time index. Without the first, a broker rebuilds both.
//! 2. If this is the last segment, an empty log takes one of their inodes, and keeps the log end offset in its name.
//! 3. The new log start offset is written as soon as there is room for it.
//! 4. The log goes, and then its transaction index, which readers need until then.

use std::path::PathBuf;

use crate::format::names::{self, FileType};
use crate::format::{checkpoint, snapshot};
use crate::log::LogError;
use crate::log::derived::saved::read_epochs;
use crate::log::segment::beside::live_path;
use crate::storage::files::disk;
use crate::units::{Offset, Timestamp, TopicPartition};
use crate::write::append::active::write_empty;
use crate::write::append::owned::{OpenError, OwnedDirectory};
use crate::write::append::recovery::{CutKind, Plan, RecoveryInput};
use crate::write::upkeep::listing::ListedSegment;
use crate::write::upkeep::policy::Policy;
use crate::write::upkeep::removal;
use crate::write::upkeep::survey::Survey;
use crate::write::upkeep::work::RetentionResult;

/// The segments that retention would remove from a log after its recovery.
#[derive(Debug)]
pub(crate) struct Expired {
    name: TopicPartition,
    /// Never empty.
    segments: Vec<ListedSegment>,
    is_whole_log: bool,
    /// The log start offset without them.
    start: Offset,
    recovery: Plan,
}

impl Expired {
    /// Only reads. Returns `None` if nothing is due, or if an interrupted compaction hides segments.
    pub(crate) fn find(
        mut survey: Survey,
        name: &TopicPartition,
        input: &RecoveryInput,
        policy: &Policy,
        now: Timestamp,
    ) -> Result<Option<Self>, OpenError> {
        if survey.is_half_done()? || survey.retention(policy, now)?.gone.is_empty() {
            return Ok(None);
        }
        let recovery = Plan::with_end(&survey.directory, name, input)?.without_loss()?;
        // Torn and preallocated bytes must not count for `retention.bytes`.
        for segment in &mut survey.segments {
            segment.len = recovery.rebuilt_len(segment.base).unwrap_or(segment.len);
        }
        survey.end = recovery.end;
        let count =
            survey.segments_to_remove_with(policy, now, |base| recovery.rebuilt_len(base).is_some())?;
        let start = survey.without(count).start;
        let is_whole_log = count == survey.segments.len();
        survey.segments.truncate(count);
        Ok((count > 0).then(|| Self {
            name: name.clone(),
            segments: survey.segments,
            is_whole_log,
            start,
            recovery,
        }))
    }

    /// Returns an offset index that can go without the lock, since any loader rebuilds it.
    pub(crate) fn spare_file(&self) -> Option<PathBuf> {
        self.segments
            .iter()
            .map(|segment| self.path(segment.base, FileType::OffsetIndex))
            .find(|path| path.exists())
    }

    /// Removes the segments. Call [`Self::finish`] when all partitions have freed their space.
    pub(crate) fn remove(&self, owned: &OwnedDirectory) -> Result<RetentionResult, LogError> {
        let mut has_new_start = false;
        let mut removed = RetentionResult::default();
        for segment in &self.segments {
            let remove = |file_type| disk::remove_if_there(owned.disk(), &self.path(segment.base, file_type));
            let sync = || disk::sync_directory(owned.disk(), &self.recovery.directory);
            remove(FileType::OffsetIndex)?;
            sync()?;
            remove(FileType::TimeIndex)?;
            if self.is_whole_log && self.segments.last() == Some(segment) {
                self.roll(owned, segment)?;
            }
            sync()?;
            if !has_new_start {
                match self.write_start(owned) {
                    Ok(()) => has_new_start = true,
                    Err(LogError::Io { source, .. }) if disk::lacks_space(&source) => {}
                    Err(error) => return Err(error),
                }
            }
            remove(FileType::Log)?;
            sync()?;
            remove(FileType::TxnIndex)?;
            remove(FileType::Snapshot)?;
            removed.segments += 1;
            removed.bytes += segment.len;
        }
        Ok(removed)
    }

    /// Writes the files for which there may have been no room.
    pub(crate) fn finish(&self, owned: &OwnedDirectory) -> Result<(), LogError> {
        if self.is_whole_log {
            write_empty(owned.disk(), &self.recovery.directory, self.recovery.end)?;
        }
        self.write_start(owned)
    }

    /// Seals the last segment, and begins an empty one without indexes.
    fn roll(&self, owned: &OwnedDirectory, last: &ListedSegment) -> Result<(), LogError> {
        let Plan { directory, cuts, end, .. } = &self.recovery;
        let seal = || disk::cut(owned.disk(), &last.path(directory), (!cuts.is_empty()).then_some(last.len));
        if cuts.iter().all(|cut| cut.kind == CutKind::Zero) {
            seal()?;
        } else {
            owned.cutting(directory, seal)?;
        }
        disk::write_whole(owned.disk(), &self.path(*end, FileType::Log), &[])
    }

    /// Writes the log start offset and the leader epochs from there on. An empty log also needs a snapshot of its producers.
    fn write_start(&self, owned: &OwnedDirectory) -> Result<(), LogError> {
        let Plan { directory, end, .. } = &self.recovery;
        owned.change_checkpoints(|checkpoints| {
            checkpoints.log_starts.insert(self.name.clone(), self.start);
        })?;
        let before = read_epochs(directory);
        let mut epochs = before.clone();
        epochs.truncate_from_start(self.start);
        if epochs != before {
            let text = checkpoint::format_epochs(epochs.entries());
            disk::replace(owned.disk(), &directory.join(names::LEADER_EPOCHS), text.as_bytes())?;
        }
        if let Some(producers) = self.recovery.rebuilt_producers().filter(|_| self.is_whole_log) {
            disk::replace(
                owned.disk(),
                &self.path(*end, FileType::Snapshot),
                &snapshot::format(&producers.snapshot()),
            )?;
        }
        disk::sync_directory(owned.disk(), directory)
    }

    fn path(&self, base: Offset, file_type: FileType) -> PathBuf {
        live_path(&self.recovery.directory, base, file_type)
    }
}

/// Removes the `.deleted` files that a broker had no time to remove.
pub(crate) fn remove_left_over(owned: &OwnedDirectory, survey: &Survey) -> Result<(), LogError> {
    // Recovery may need the segments that an interrupted compaction has replaced.
    match survey.segments.first() {
        Some(first) if !survey.is_half_done()? => {
            let paths = removal::left_over(&survey.directory, first.base)?;
            paths.iter().try_for_each(|path| disk::remove_if_there(owned.disk(), path))
        }
        _ => Ok(()),
    }
}
