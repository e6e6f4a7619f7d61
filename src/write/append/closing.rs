//! Closes data directories, and keeps the broker's epoch in their clean-shutdown mark.
//!
//! A controller that finds the expected epoch in the mark takes the replica for complete (KIP-966). Without it, the controller may
//! elect another replica, and records that only this one has are cut off. So a mark with an epoch comes back unless records were
//! cut: also after an error, a panic or a signal. Meanwhile it has a temporary name, so that a full disk has room for it.
//!
//! A broker that finds the mark doesn't check its logs, but it still finishes interrupted compactions and recovers segments that have
//! no index. So a log that can't be closed in order loses the indexes of its last segment.

use std::collections::{HashMap, HashSet};
use std::mem;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use crate::format::names;
use crate::log::LogError;
use crate::storage::files::disk::{self, Disk};
use crate::units::TopicPartition;
use crate::write::append::appender::{AppendError, Appender};
use crate::write::append::guarded::GuardedDisk;
use crate::write::append::lock::DirectoryLock;
use crate::write::append::written_down::{self, Checkpoints};
use crate::write::upkeep::listing;
use crate::write::upkeep::removal::SetAside;

/// The data directories that this process has opened for writing.
static OPEN: Mutex<Vec<Weak<OpenDirectory>>> = Mutex::new(Vec::new());

/// The part of a locked data directory that closing needs. The thread that handles signals shares it.
#[derive(Debug)]
pub(super) struct OpenDirectory {
    pub(super) path: PathBuf,
    pub(super) disk: Arc<GuardedDisk>,
    lock: Arc<DirectoryLock>,
    pub(super) state: Mutex<DirectoryState>,
    /// Locked after `state`.
    mark: Mutex<Mark>,
}

#[derive(Debug)]
pub(super) struct DirectoryState {
    pub(super) checkpoints: Checkpoints,
    pub(super) appenders: HashMap<TopicPartition, Arc<Appender>>,
    /// Whether no closed partition needs recovery.
    pub(super) is_sound: bool,
    /// Partitions whose last compaction was interrupted. They are recovered before the next retention or compaction.
    pub(super) half_done: HashSet<TopicPartition>,
    /// Files that were renamed to `.deleted` and will be removed.
    pub(super) set_aside: SetAside,
}

/// The state of a directory's clean-shutdown mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mark {
    /// There was none, or records were cut. Closing in order writes one without an epoch.
    Missing,
    /// It had no epoch, and was removed.
    Removed,
    /// It has an epoch, and waits under its temporary name.
    Waiting,
    /// A log is being cut, or that has failed half-way. No mark may be written.
    Forbidden,
    /// It is in its place again.
    InPlace,
}

/// Closes all data directories of this process, which is about to end. Threads that use one of them wait forever from now on.
pub(crate) fn close_before_exit() {
    let open = OPEN.lock();
    for directory in open.iter().filter_map(Weak::upgrade) {
        let mut state = directory.state.lock();
        let mut mark = directory.mark.lock();
        if *mark != Mark::InPlace
            && let Err(error) = directory.close_locked(&mut state, &mut mark)
        {
            tracing::warn!(%error, "the logs could not be closed cleanly");
        }
        mem::forget((state, mark));
    }
    mem::forget(open);
}

impl OpenDirectory {
    /// Takes the clean-shutdown mark away. This comes before any other change, so that a crash can't leave the mark behind
    /// (KAFKA-10471).
    ///
    /// # Errors
    /// If the mark can't be renamed or removed.
    pub(super) fn open(
        path: &Path,
        disk: Arc<dyn Disk>,
        lock: &Arc<DirectoryLock>,
        checkpoints: Checkpoints,
    ) -> Result<Arc<Self>, LogError> {
        // Locked first, so that a signal can't end the process before it knows this directory.
        let mut open = OPEN.lock();
        let file = path.join(names::CLEAN_SHUTDOWN);
        let mark = if checkpoints.is_clean && written_down::may_have_broker_epoch(path) {
            disk::rename_if_there(&*disk, &file, &disk::temporary(&file))?;
            Mark::Waiting
        } else {
            disk::remove_if_there(&*disk, &file)?;
            if checkpoints.is_clean { Mark::Removed } else { Mark::Missing }
        };
        let state = DirectoryState {
            is_sound: checkpoints.is_clean,
            checkpoints,
            appenders: HashMap::new(),
            half_done: HashSet::new(),
            set_aside: SetAside::default(),
        };
        let directory = Arc::new(Self {
            path: path.to_owned(),
            disk: Arc::new(GuardedDisk::new(disk, lock.clone())),
            lock: lock.clone(),
            state: Mutex::new(state),
            mark: Mutex::new(mark),
        });
        open.retain(|other| other.strong_count() > 0);
        open.push(Arc::downgrade(&directory));
        drop(open);
        disk::sync_directory(&*directory.disk, path).inspect_err(|_| directory.leave())?;
        Ok(directory)
    }

    /// Runs `cut`, which cuts records from the log in `partition`. The broker's epoch is lost by that, unless `cut` fails before it
    /// has changed a log.
    ///
    /// # Errors
    /// If `cut` fails.
    pub(super) fn cutting(
        &self,
        partition: &Path,
        cut: impl FnOnce() -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        let logs = listing::segments(partition)?;
        let before = mem::replace(&mut *self.mark.lock(), Mark::Forbidden);
        let done = cut();
        *self.mark.lock() = match done {
            Ok(()) if before != Mark::Forbidden => Mark::Missing,
            Err(_) if listing::segments(partition).is_ok_and(|now| now == logs) => before,
            _ => Mark::Forbidden,
        };
        done
    }

    /// Writes the recovery points and high watermarks of open partitions.
    ///
    /// # Errors
    /// If a checkpoint can't be written.
    pub(super) fn checkpoint(&self, state: &mut DirectoryState) -> Result<(), LogError> {
        let DirectoryState { checkpoints, appenders, .. } = state;
        for (name, appender) in appenders.iter() {
            checkpoints.recovery_points.insert(name.clone(), appender.flushed());
            let (end, has_appended) = (appender.end(), appender.has_appended());
            let high_watermark = checkpoints.high_watermarks.entry(name.clone()).or_insert(end);
            *high_watermark = if has_appended { end } else { end.min(*high_watermark) };
        }
        if appenders.is_empty() {
            return Ok(());
        }
        checkpoints.write(&*self.disk, &self.path)
    }

    /// Closes all partitions, and writes the clean-shutdown mark if it may be written.
    ///
    /// # Errors
    /// The first error of closing a partition, or of writing a checkpoint or the mark.
    pub(super) fn close(&self) -> Result<(), AppendError> {
        let mut state = self.state.lock();
        self.close_locked(&mut state, &mut self.mark.lock())
    }

    /// Restores a mark that was taken away, if it has an epoch or nothing was changed.
    pub(super) fn leave(&self) {
        let mut state = self.state.lock();
        let mut mark = self.mark.lock();
        let is_due = *mark == Mark::Waiting || *mark == Mark::Removed && !self.disk.is_used();
        if is_due
            && let Err(error) = self.close_locked(&mut state, &mut mark)
            && *mark != Mark::InPlace
        {
            tracing::warn!(%error, "the clean shutdown file could not be restored: the next program that opens the directory checks its logs");
        }
    }

    fn close_locked(&self, state: &mut DirectoryState, mark: &mut Mark) -> Result<(), AppendError> {
        // One failure doesn't stop the others.
        let closed: Vec<_> = state.appenders.values().map(|appender| appender.close()).collect();
        let checkpointed = self.checkpoint(state);
        let closed = closed.into_iter().collect::<Result<(), _>>().and(checkpointed.map_err(Into::into));
        let marked = match *mark {
            _ if !self.lock.is_held() => Ok(()),
            Mark::Waiting => self.put_back(state, mark),
            Mark::Missing | Mark::Removed if closed.is_ok() && state.is_sound => {
                written_down::mark_clean(&*self.disk, &self.path).map(|()| *mark = Mark::InPlace)
            }
            _ => Ok(()),
        };
        closed.and(marked.map_err(Into::into))
    }

    /// Gives the mark its name back. Needs no free space.
    fn put_back(&self, state: &DirectoryState, mark: &mut Mark) -> Result<(), LogError> {
        state.appenders.values().try_for_each(|appender| appender.abandon())?;
        let file = self.path.join(names::CLEAN_SHUTDOWN);
        let renamed = self.disk.rename(&disk::temporary(&file), &file);
        renamed.map_err(|error| disk::failed(&file, "rename", error))?;
        *mark = Mark::InPlace;
        disk::sync_directory(&*self.disk, &self.path)
    }
}
