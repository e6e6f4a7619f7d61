//! A data directory that we have locked, and may write to. Opening, using and closing it changes the same files as a broker's start,
//! run and stop.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use crate::format::batch::Limits;
use crate::format::names;
use crate::log::LogError;
use crate::log::derived::indexing::IndexBuilder;
use crate::log::derived::producers::Producers;
use crate::log::derived::saved::read_epochs;
use crate::storage::files::disk::{self, Disk};
use crate::units::{Offset, TopicPartition};
use crate::write::append::active::ActiveSegment;
use crate::write::append::appender::{AppendError, Appender, OpenedLog};
use crate::write::append::bounds::Bounds;
use crate::write::append::closing::OpenDirectory;
use crate::write::append::config::LogConfig;
use crate::write::append::lock::{DirectoryLock, LockError};
use crate::write::append::recovery::files::segments_of;
use crate::write::append::recovery::{CutKind, Plan, RecoveryError, RecoveryInput};
use crate::write::append::replay::state_at;
use crate::write::append::resume::resume;
use crate::write::append::written_down::{self, CheckpointFileError, Checkpoints};
use crate::write::upkeep::removal::Due;

pub use crate::write::append::recovery::OpenError;

/// A data directory whose lock we hold.
#[derive(Debug)]
pub struct OwnedDirectory {
    open: Arc<OpenDirectory>,
    lock: Arc<DirectoryLock>,
    limits: Limits,
    /// Locked while a partition's directory is being made.
    creation: Mutex<()>,
    /// Locked during retention and compaction of a partition.
    upkeep: Mutex<()>,
    /// Asks retention and compaction to stop.
    stop_upkeep: AtomicBool,
}

/// Why a data directory can't be written to.
#[derive(Debug, thiserror::Error)]
pub enum OwnError {
    /// Another process has locked it.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// A checkpoint is malformed or can't be read.
    #[error(transparent)]
    Checkpoint(#[from] CheckpointFileError),
    /// A file can't be read or written.
    #[error(transparent)]
    Log(#[from] LogError),
}

/// A partition and its recovery plan.
#[derive(Debug)]
pub struct PartitionPlan {
    /// The partition's topic and number.
    pub name: TopicPartition,
    /// The plan, or why the partition can't be recovered.
    pub plan: Result<Plan, RecoveryError>,
}

impl OwnedDirectory {
    /// Locks a directory and removes its clean-shutdown mark. Call [`Self::recover`] for all partitions next if [`Self::is_sound`]
    /// says no.
    ///
    /// When the result is dropped, the mark is put back if nothing was changed, or if it has a broker epoch and no record was cut.
    ///
    /// # Errors
    /// If another process has the lock, or a checkpoint is malformed or can't be read.
    pub fn open(path: &Path, disk: Arc<dyn Disk>, limits: Limits) -> Result<Self, OwnError> {
        let lock = Arc::new(DirectoryLock::acquire(path)?);
        let checkpoints = Checkpoints::read_for_writing(path)?;
        Ok(Self {
            open: OpenDirectory::open(path, disk, &lock, checkpoints)?,
            lock,
            limits,
            creation: Mutex::new(()),
            upkeep: Mutex::new(()),
            stop_upkeep: AtomicBool::new(false),
        })
    }

    /// The path of the data directory.
    pub fn path(&self) -> &Path {
        &self.open.path
    }

    /// The lock on the data directory.
    pub const fn lock(&self) -> &Arc<DirectoryLock> {
        &self.lock
    }

    pub(in crate::write) fn disk(&self) -> &dyn Disk {
        &*self.open.disk
    }

    /// Limits for the memory that one batch may take.
    pub(in crate::write) const fn limits(&self) -> Limits {
        self.limits
    }

    /// The offsets that are known of a partition: from the checkpoints, and from its appender if it is open.
    pub(in crate::write) fn bounds(&self, name: &TopicPartition) -> Bounds {
        let state = self.open.state.lock();
        let (written, appender) = (state.checkpoints.bounds(name), state.appenders.get(name));
        let high_watermark =
            written.high_watermark.filter(|_| !appender.is_some_and(|appender| appender.has_appended()));
        Bounds { open: appender.map(|appender| appender.open_log()), high_watermark, ..written }
    }

    /// Notes that a compaction of this partition was interrupted while it replaced segments. The next program that opens the
    /// partition recovers it.
    pub(in crate::write) fn set_half_done(&self, name: &TopicPartition) {
        self.set_sound(false);
        self.open.state.lock().half_done.insert(name.clone());
    }

    /// Whether [`Self::set_half_done`] was called for this partition.
    pub(in crate::write) fn is_half_done(&self, name: &TopicPartition) -> bool {
        self.open.state.lock().half_done.contains(name)
    }

    /// Locks the creation of partitions.
    pub(super) fn lock_creation(&self) -> MutexGuard<'_, ()> {
        self.creation.lock()
    }

    /// Locks retention and compaction.
    pub(in crate::write) fn lock_upkeep(&self) -> MutexGuard<'_, ()> {
        self.upkeep.lock()
    }

    /// Set this flag to stop a running retention or compaction.
    pub const fn upkeep_stop(&self) -> &AtomicBool {
        &self.stop_upkeep
    }

    /// Adds a file that was renamed to `.deleted` to the list of files to remove, after `delay`.
    pub(in crate::write) fn set_aside(&self, path: PathBuf, delay: Duration) {
        self.open.state.lock().set_aside.add(path, delay);
    }

    /// Removes files that were renamed to `.deleted`: those that are due, or all.
    ///
    /// # Errors
    /// If a file can't be removed. It will be removed when the partition is opened again.
    pub fn remove_set_aside(&self, due: Due) -> Result<(), LogError> {
        let paths = self.open.state.lock().set_aside.take(due);
        // One failure doesn't stop the others.
        let removed: Vec<_> = paths.iter().map(|path| disk::remove_if_there(self.disk(), path)).collect();
        removed.into_iter().collect()
    }

    /// Stops a running retention or compaction, and keeps others from starting until the result is dropped.
    pub(super) fn pause_upkeep(&self) -> MutexGuard<'_, ()> {
        let was_stopped = self.stop_upkeep.swap(true, Ordering::Relaxed);
        let paused = self.lock_upkeep();
        self.stop_upkeep.store(was_stopped, Ordering::Relaxed);
        paused
    }

    /// Whether no partition needs recovery.
    pub fn is_sound(&self) -> bool {
        self.open.state.lock().is_sound
    }

    /// Recovers one partition after an unclean stop. Returns the plan.
    ///
    /// The plan is only carried out if it cuts no more than torn and zero tails, or if `quarantine` names a directory for what it
    /// cuts.
    ///
    /// # Errors
    /// If a file can't be read or written.
    pub fn recover(
        &self,
        name: &TopicPartition,
        directory: &Path,
        index_interval_bytes: u64,
        quarantine: Option<&Path>,
    ) -> Result<Result<Plan, RecoveryError>, LogError> {
        let checkpoints = self.open.state.lock().checkpoints.clone();
        let plan = Plan::with_end(
            directory,
            name,
            &recovery_input(&checkpoints, name, index_interval_bytes, self.limits),
        );
        if let Ok(plan) = &plan
            && (quarantine.is_some() || !plan.needs_quarantine())
        {
            self.carry_out(plan, quarantine)?;
            let checkpoints = &mut self.open.state.lock().checkpoints;
            checkpoints.recovery_points.insert(name.clone(), plan.end);
            if let Some(high_watermark) = checkpoints.high_watermarks.get_mut(name) {
                *high_watermark = plan.end.min(*high_watermark);
            }
        }
        Ok(plan)
    }

    /// Changes the checkpoints. When this returns, they are durable.
    ///
    /// # Errors
    /// If a file can't be written. The change is then undone in memory, so that the next call tries to write it again.
    pub(in crate::write) fn change_checkpoints(
        &self,
        change: impl FnOnce(&mut Checkpoints),
    ) -> Result<(), LogError> {
        let checkpoints = &mut self.open.state.lock().checkpoints;
        let before = checkpoints.clone();
        change(checkpoints);
        let done = checkpoints.write_changes(&before, self.disk(), &self.open.path);
        if done.is_err() {
            *checkpoints = before;
        }
        done
    }

    /// Sets whether no partition needs recovery.
    pub(in crate::write) fn set_sound(&self, is_sound: bool) {
        self.open.state.lock().is_sound = is_sound;
    }

    /// Runs `cut`, which cuts records from the log in `partition`. The next clean-shutdown mark then has no broker epoch.
    ///
    /// # Errors
    /// If `cut` fails.
    pub(in crate::write) fn cutting(
        &self,
        partition: &Path,
        cut: impl FnOnce() -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        self.open.cutting(partition, cut)
    }

    /// The input for the recovery of a partition that was closed in order.
    pub(crate) fn recovery_input_of(
        &self,
        name: &TopicPartition,
        index_interval_bytes: u64,
    ) -> RecoveryInput {
        let log_start = self.open.state.lock().checkpoints.log_starts.get(name).copied();
        RecoveryInput {
            recovery_point: Offset(i64::MAX),
            log_start,
            index_interval_bytes,
            limits: self.limits,
        }
    }

    /// Notes that all partitions were recovered, and writes the checkpoints.
    ///
    /// # Errors
    /// If a file can't be read or written.
    pub fn recovered(&self) -> Result<(), LogError> {
        let mut state = self.open.state.lock();
        state.is_sound = true;
        for name in names::OFFSET_CHECKPOINTS {
            disk::remove_if_there(self.disk(), &disk::temporary(&self.open.path.join(name)))?;
        }
        state.checkpoints.write(self.disk(), &self.open.path)
    }

    /// Opens a partition for appending, or returns its appender if it is open already.
    ///
    /// # Errors
    /// If it needs a recovery that would cut useful bytes, can't be recovered, or a file can't be read or written.
    pub fn appender(
        &self,
        name: &TopicPartition,
        directory: &Path,
        config: &LogConfig,
    ) -> Result<Arc<Appender>, OpenError> {
        let mut state = self.open.state.lock();
        if let Some(appender) = state.appenders.get(name) {
            return Ok(appender.clone());
        }
        let opened = self.open_partition(name, directory, config, &state.checkpoints)?;
        let (disk, lock) = (self.open.disk.clone(), self.lock.clone());
        let appender = Arc::new(Appender::new(name.clone(), disk, directory, lock, *config, opened));
        state.appenders.insert(name.clone(), appender.clone());
        Ok(appender)
    }

    /// The partitions that are open for appending.
    pub fn appenders(&self) -> Vec<Arc<Appender>> {
        self.open.state.lock().appenders.values().cloned().collect()
    }

    /// Removes the appender of a partition that will be deleted. It refuses records from now on.
    pub(super) fn retire(&self, name: &TopicPartition) {
        if let Some(appender) = self.open.state.lock().appenders.remove(name) {
            appender.retire();
        }
    }

    /// Writes the recovery points and high watermarks of open partitions. Appending raises the high watermark to the end of the log,
    /// since there are no other replicas. Retention and compaction leave it where it is.
    ///
    /// # Errors
    /// If a file can't be read or written.
    pub fn checkpoint(&self) -> Result<(), LogError> {
        self.open.checkpoint(&mut self.open.state.lock())
    }

    /// Closes all partitions. Writes the clean-shutdown mark if that succeeded and no partition needs recovery. A mark with a broker
    /// epoch is also put back after a failure, unless records were cut. The lock is held until `self` is dropped.
    ///
    /// # Errors
    /// The first error of closing a partition or writing a checkpoint.
    pub fn close(&self) -> Result<(), AppendError> {
        self.open.close()
    }

    /// Finds the end of a partition's log, and makes the repairs that lose nothing.
    fn open_partition(
        &self,
        name: &TopicPartition,
        directory: &Path,
        config: &LogConfig,
        checkpoints: &Checkpoints,
    ) -> Result<OpenedLog, OpenError> {
        // The partition's directory may be new and not durable yet. Without its name, all data below it would be lost.
        disk::sync_directory(self.disk(), &self.open.path)?;
        let log_start = checkpoints.log_starts.get(name).copied();
        let input = RecoveryInput {
            recovery_point: Offset(i64::MAX),
            log_start,
            index_interval_bytes: config.index_interval_bytes,
            limits: self.limits,
        };
        self.repair(name, directory, &input)?;
        let segments = segments_of(directory, name, self.limits)?;
        let interval = config.index_interval_bytes;
        let Some(last) = segments.last() else {
            let builder = IndexBuilder::new(interval);
            let base = log_start.unwrap_or(Offset(0));
            let active = ActiveSegment::create(self.disk(), directory, base, builder)?;
            let epochs = read_epochs(directory);
            return Ok(OpenedLog { active, end: base, producers: Producers::default(), epochs });
        };
        let (segment_end, end) =
            resume(directory, last, interval)?.ok_or_else(|| OpenError::NeedsRecovery {
                cut: format!("{}: the end of this segment can't be found", last.path.display()),
            })?;
        let (producers, epochs) = state_at(directory, &segments, end, self.limits)?;
        let active = ActiveSegment::open(self.disk(), directory, segment_end)?;
        Ok(OpenedLog { active, end, producers, epochs })
    }

    /// Recovers a partition if that cuts no more than torn and zero tails.
    pub(in crate::write) fn repair(
        &self,
        name: &TopicPartition,
        directory: &Path,
        input: &RecoveryInput,
    ) -> Result<(), OpenError> {
        let plan = Plan::with_end(directory, name, input)?.without_loss()?;
        Ok(self.carry_out(&plan, None)?)
    }

    /// Carries a plan out, and first copies the bytes that it cuts to `quarantine`.
    ///
    /// # Errors
    /// If a file can't be read or written.
    pub(in crate::write) fn carry_out(&self, plan: &Plan, quarantine: Option<&Path>) -> Result<(), LogError> {
        plan.save_cuts(self.disk(), quarantine)?;
        // Cutting zeros loses no records.
        if plan.cuts.iter().all(|cut| cut.kind == CutKind::Zero) {
            return plan.apply(self.disk(), None);
        }
        self.cutting(&plan.directory, || plan.apply(self.disk(), None))
    }
}

impl Drop for OwnedDirectory {
    fn drop(&mut self) {
        self.open.leave();
    }
}

/// Makes recovery plans for all partitions of a directory that is not locked. Only reads.
///
/// # Errors
/// If the directory can't be listed.
pub fn plan_recovery(
    directory: &Path,
    limits: Limits,
    interval_of: &dyn Fn(&TopicPartition) -> u64,
) -> Result<Vec<PartitionPlan>, LogError> {
    let checkpoints = Checkpoints::read(directory);
    let partitions = written_down::partitions(directory)?;
    Ok(partitions
        .into_iter()
        .map(|(name, path)| {
            let plan = Plan::with_end(
                &path,
                &name,
                &recovery_input(&checkpoints, &name, interval_of(&name), limits),
            );
            PartitionPlan { name, plan }
        })
        .collect())
}

/// The input for the recovery of a partition in a directory that is not locked.
pub fn recovery_input_in(
    directory: &Path,
    name: &TopicPartition,
    index_interval_bytes: u64,
    limits: Limits,
) -> RecoveryInput {
    recovery_input(&Checkpoints::read(directory), name, index_interval_bytes, limits)
}

/// The input for a partition's recovery, from the directory's checkpoints.
pub(crate) fn recovery_input(
    checkpoints: &Checkpoints,
    name: &TopicPartition,
    index_interval_bytes: u64,
    limits: Limits,
) -> RecoveryInput {
    let point = checkpoints.recovery_points.get(name).copied().unwrap_or(Offset(0));
    RecoveryInput {
        recovery_point: if checkpoints.is_clean { Offset(i64::MAX) } else { point },
        log_start: checkpoints.log_starts.get(name).copied(),
        index_interval_bytes,
        limits,
    }
}
