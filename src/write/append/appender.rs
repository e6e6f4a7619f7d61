//! Appends to one partition as its leader does: assigns offsets and epochs, writes batches and indexes, and begins new segments.
//!
//! When [`Appending::finish`] returns, the records that it counts are in the log and can be read. [`Appender::flush`] makes them
//! durable. A full segment is synced before the next one begins, so that a power failure never leaves a gap between two segments.

mod error;

use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use parking_lot::{Mutex, MutexGuard};

pub use error::AppendError;

use crate::format::batch_builder::{BatchBuilder, NewRecord};
use crate::format::checkpoint::{self, EpochEntry};
use crate::format::index::relative;
use crate::format::names::{self, FileType};
use crate::format::new_batch::NewBatch;
use crate::format::snapshot::{self, ProducerEntry};
use crate::log::LogError;
use crate::log::derived::epochs::Epochs;
use crate::log::derived::indexing::{IndexBuilder, MAX_SEGMENT_BYTES};
use crate::log::derived::producers::Producers;
use crate::log::segment::beside::live_path as path;
use crate::storage::files::disk::{self, Disk};
use crate::units::{LeaderEpoch, Offset, Timestamp, TopicPartition};
use crate::write::append::active::{ActiveSegment, WriteError};
use crate::write::append::bounds::OpenLog;
use crate::write::append::config::{LogConfig, NEVER, fits_alone, most_uncompressed};
use crate::write::append::lock::DirectoryLock;

/// A partition that is open for appending.
#[derive(Debug)]
pub struct Appender {
    name: TopicPartition,
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    lock: Arc<DirectoryLock>,
    config: LogConfig,
    /// The log end offset when the partition was opened.
    opened_at: Offset,
    state: Mutex<LogState>,
    /// Held during a flush, so that all writers that wait for it share the next one. Locked before `state`.
    flushing: Mutex<()>,
}

/// The state of a partition's log when it is opened.
#[derive(Debug)]
pub(super) struct OpenedLog {
    pub(super) active: ActiveSegment,
    pub(super) end: Offset,
    pub(super) producers: Producers,
    pub(super) epochs: Epochs,
}

#[derive(Debug)]
struct LogState {
    active: ActiveSegment,
    end: Offset,
    producers: Producers,
    epochs: Epochs,
    builder: BatchBuilder,
    /// Bytes that are reserved on disk for records that are still being written to an append file.
    reserved: u64,
    /// How much earlier than `segment.ms` the active segment ends.
    jitter_ms: u64,
    opened: Instant,
    /// All records below this offset are durable.
    flushed: Offset,
    /// When the oldest record above `flushed` was appended.
    unflushed_since: Option<Instant>,
    /// Whether files were created or renamed in the partition's directory since it was synced.
    has_new_names: bool,
    health: Health,
}

/// Whether the log accepts records, or why not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Health {
    Sound,
    /// A write or a sync failed half-way, so the content of the disk is unknown.
    Broken,
    /// The partition was removed.
    Gone,
    /// The log was closed in order.
    Closed,
}

/// Appends records in batches. It holds the partition's lock until it is finished or dropped.
#[derive(Debug)]
pub struct Appending<'a> {
    appender: &'a Appender,
    state: MutexGuard<'a, LogState>,
    /// The largest batch in bytes.
    limit: usize,
    appended: u64,
}

impl Appender {
    pub(super) fn new(
        name: TopicPartition,
        disk: Arc<dyn Disk>,
        directory: &Path,
        lock: Arc<DirectoryLock>,
        config: LogConfig,
        opened: OpenedLog,
    ) -> Self {
        let OpenedLog { active, end, producers, epochs } = opened;
        let state = LogState {
            active,
            end,
            producers,
            epochs,
            builder: BatchBuilder::new(config.compression),
            reserved: 0,
            jitter_ms: jitter(&config),
            opened: Instant::now(),
            flushed: end,
            unflushed_since: None,
            has_new_names: true,
            health: Health::Sound,
        };
        Self {
            name,
            disk,
            directory: directory.to_owned(),
            lock,
            config,
            opened_at: end,
            state: Mutex::new(state),
            flushing: Mutex::new(()),
        }
    }

    /// The partition's topic and number.
    pub const fn name(&self) -> &TopicPartition {
        &self.name
    }

    /// The configuration with which the partition was opened.
    pub const fn config(&self) -> &LogConfig {
        &self.config
    }

    /// The partition's directory.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// The offset of the next record.
    pub fn end(&self) -> Offset {
        self.state.lock().end
    }

    /// Whether records were appended since the partition was opened.
    pub(super) fn has_appended(&self) -> bool {
        self.end() > self.opened_at
    }

    /// The offset below which all records are durable.
    pub fn flushed(&self) -> Offset {
        self.state.lock().flushed
    }

    /// Begins to append records, in as few batches as their sizes allow. Other threads wait until the result is finished or dropped.
    /// With `message.timestamp.type=LogAppendTime`, `now` becomes the timestamp of the records.
    pub fn begin(&self, now: Timestamp) -> Appending<'_> {
        let mut state = self.state.lock();
        state.builder.clear();
        if self.config.append_time {
            state.builder.set_append_time(now);
        }
        Appending { appender: self, state, limit: self.config.max_batch_bytes(), appended: 0 }
    }

    /// Reserves disk space for a record that is still being written to an append file, and checks that the log accepts
    /// it. So a write fails early, while its caller can still get the error. `held` is what the caller has reserved so
    /// far, `wanted` is what it needs now.
    ///
    /// # Errors
    /// If the record couldn't be appended now. The caller then keeps the space that it held.
    pub fn reserve(&self, held: u64, wanted: u64, has_key: bool) -> Result<(), AppendError> {
        let mut state = self.state.lock();
        self.check(&state)?;
        self.check_transactions(&state)?;
        if self.config.needs_keys && !has_key {
            return Err(AppendError::NoKey);
        }
        self.begin_epoch(&mut state)?;
        let reserved = state.reserved.saturating_sub(held).saturating_add(wanted);
        // Begin the next segment now: an error can still be reported to the writer.
        if state.active.len() > 0
            && state.active.len() + reserved > self.config.segment_bytes.min(MAX_SEGMENT_BYTES)
        {
            self.roll(&mut state)?;
        }
        state.active.reserve(reserved)?;
        state.reserved = reserved;
        Ok(())
    }

    /// Releases space from [`Self::reserve`] for a record that won't be appended.
    pub fn give_back(&self, held: u64) {
        if held > 0 {
            let mut state = self.state.lock();
            state.reserved = state.reserved.saturating_sub(held);
        }
    }

    /// Makes all appended records durable. Other threads can append meanwhile.
    ///
    /// # Errors
    /// If a file can't be synced. The log then refuses further records, since the kernel may have dropped the pages that it couldn't
    /// write.
    pub fn flush(&self) -> Result<(), AppendError> {
        let needed = self.end();
        let _flushing = self.flushing.lock();
        let (unsynced, end, has_new_names) = {
            let state = self.state.lock();
            self.check_health(&state)?;
            if state.flushed >= needed && !state.has_new_names {
                return self.check_files(&state);
            }
            (state.active.unsynced(), state.end, state.has_new_names)
        };
        let synced = unsynced.sync().and_then(|()| if has_new_names { self.sync_names() } else { Ok(()) });
        let mut state = self.state.lock();
        if let Err(error) = synced {
            state.health = Health::Broken;
            return Err(error.into());
        }
        state.active.set_synced(&unsynced);
        state.flushed = state.flushed.max(end);
        state.has_new_names &= !has_new_names;
        if state.flushed == state.end {
            state.unflushed_since = None;
        }
        // The records are durable, but possibly in a directory that was moved away.
        self.check_files(&state)
    }

    /// Starts writing the log to disk in the background, once the segment is half full. The sync at the end of the segment, for which
    /// a writer waits, is then shorter. This call may block for a while, so don't make it on a thread that serves requests.
    pub fn begin_sync(&self) {
        let begun = self.state.lock().active.next_to_sync(self.config.segment_bytes / 2);
        if let Some((file, position, len)) = begun {
            file.begin_sync(position, len);
        }
    }

    /// Calls [`Self::flush`] if a record has waited for `flush.ms`.
    ///
    /// # Errors
    /// If the flush fails.
    pub fn flush_if_due(&self) -> Result<(), AppendError> {
        if self.config.flush_ms >= NEVER {
            return Ok(());
        }
        let since = self.state.lock().unflushed_since;
        let age = since.map_or(0, |since| u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX));
        if since.is_some() && age >= self.config.flush_ms { self.flush() } else { Ok(()) }
    }

    /// Closes the log as a stopping broker does: completes the indexes, writes a producer snapshot at the end and syncs everything.
    ///
    /// # Errors
    /// If a file can't be written or synced.
    pub fn close(&self) -> Result<(), AppendError> {
        {
            let mut state = self.state.lock();
            self.check(&state)?;
            state.active.close()?;
            state.has_new_names = true;
            self.write_snapshot(&state)?;
        }
        self.flush()?;
        self.state.lock().health = Health::Closed;
        Ok(())
    }

    /// Leaves a log that [`Self::close`] couldn't close in a state that is safe with a clean-shutdown mark. If the active segment
    /// can't be completed and synced, its indexes are removed, so that the next start recovers it.
    ///
    /// # Errors
    /// If an index can't be removed, or the directory can't be synced.
    pub(super) fn abandon(&self) -> Result<(), LogError> {
        let LogState { active, health, .. } = &mut *self.state.lock();
        if matches!(health, Health::Closed | Health::Gone) || !active.is_in_place() {
            return Ok(());
        }
        if *health == Health::Broken || active.close().and_then(|()| active.unsynced().sync()).is_err() {
            *health = Health::Broken;
            for file_type in [FileType::OffsetIndex, FileType::TimeIndex] {
                disk::remove_if_there(&*self.disk, &path(&self.directory, active.base, file_type))?;
            }
        }
        self.sync_names().map(|()| *health = Health::Closed)
    }

    /// Appends a complete batch, or else the records in the builder.
    fn append_batch(&self, state: &mut LogState, complete: Option<&mut NewBatch>) -> Result<(), AppendError> {
        self.check(state)?;
        self.check_transactions(state)?;
        self.begin_epoch(state)?;
        let (epoch, append_time) =
            (state.epochs.latest().unwrap_or(LeaderEpoch(0)), state.builder.append_time());
        let (count, max_timestamp) = match &complete {
            Some(batch) => (batch.count, append_time.unwrap_or(batch.max_timestamp)),
            None => (state.builder.len(), state.builder.max_timestamp()),
        };
        let last = state.end.plus(i64::from(count) - 1);
        let complete = complete.map(|batch| batch.for_log(state.end, epoch, append_time));
        let finished = complete.as_deref().map_or_else(|| state.builder.finish(state.end, epoch), Ok);
        let len = finished.map_err(|error| disk::failed(&self.directory, "compress", error))?.len();
        if self.must_roll(state, len, last, max_timestamp) {
            self.roll(state)?;
        }
        let LogState { active, builder, reserved, .. } = state;
        if *reserved > 0 {
            active.reserve(reserved.saturating_add(len as u64))?;
        }
        let batch = complete.as_deref().unwrap_or_else(|| builder.batch());
        if let Err(WriteError { error, is_undone }) = active.append(batch, last, max_timestamp) {
            if !is_undone {
                state.health = Health::Broken;
            }
            return Err(error.into());
        }
        state.end = last.next();
        state.unflushed_since.get_or_insert_with(Instant::now);
        Ok(())
    }

    /// The producers at the end of the log.
    pub(in crate::write) fn producers(&self) -> Vec<ProducerEntry> {
        self.state.lock().producers.snapshot()
    }

    /// Returns the state of the log that isn't written to any file yet.
    pub(in crate::write) fn open_log(&self) -> OpenLog {
        let state = self.state.lock();
        let first_open = state.producers.open().next().map(|(first, _)| first);
        OpenLog {
            end: state.end,
            last_stable: first_open.unwrap_or(state.end),
            largest: state.active.largest(),
        }
    }

    /// Ends the active segment and begins the next one, if the log still ends at `end` and the segment has records. Returns whether it
    /// did.
    ///
    /// # Errors
    /// If a file can't be written or synced.
    pub(in crate::write) fn roll_at(&self, end: Offset) -> Result<bool, AppendError> {
        let mut state = self.state.lock();
        self.check(&state)?;
        if state.end != end || state.active.len() == 0 {
            return Ok(false);
        }
        self.roll(&mut state)?;
        Ok(true)
    }

    /// Removes the leader epochs that ended before `start`, the new start of the log.
    ///
    /// # Errors
    /// If a file can't be written or synced.
    pub(in crate::write) fn begin_epochs_at(&self, start: Offset) -> Result<(), LogError> {
        let mut state = self.state.lock();
        let mut epochs = state.epochs.clone();
        epochs.truncate_from_start(start);
        self.write_epochs(&mut state, epochs)
    }

    fn write_epochs(&self, state: &mut LogState, epochs: Epochs) -> Result<(), LogError> {
        if epochs != state.epochs {
            let text = checkpoint::format_epochs(epochs.entries());
            disk::replace(&*self.disk, &self.directory.join(names::LEADER_EPOCHS), text.as_bytes())?;
            (state.epochs, state.has_new_names) = (epochs, true);
        }
        Ok(())
    }

    /// Refuses records from now on, since the partition will be removed.
    pub(super) fn retire(&self) {
        self.state.lock().health = Health::Gone;
    }

    /// Fails if the log can't be written to.
    fn check(&self, state: &LogState) -> Result<(), AppendError> {
        self.check_health(state)?;
        self.check_files(state)
    }

    fn check_health(&self, state: &LogState) -> Result<(), AppendError> {
        let path = || self.directory.clone();
        match state.health {
            Health::Sound => Ok(()),
            Health::Broken => Err(AppendError::Broken { path: path() }),
            Health::Gone => Err(AppendError::Gone { path: path() }),
            Health::Closed => Err(AppendError::Closed { path: path() }),
        }
    }

    /// Fails if the partition's directory or its active log was moved, removed or replaced.
    fn check_files(&self, state: &LogState) -> Result<(), AppendError> {
        if let Some(path) = self.lock.lost() {
            return Err(AppendError::LockLost { path: path.to_owned() });
        }
        if !state.active.is_in_place() {
            return Err(AppendError::Gone { path: self.directory.clone() });
        }
        Ok(())
    }

    /// Fails if a transaction is open and the configuration forbids to append behind it.
    fn check_transactions(&self, state: &LogState) -> Result<(), AppendError> {
        match state.producers.open().next() {
            Some((since, producer)) if !self.config.into_open_transactions => {
                Err(AppendError::OpenTransaction { producer, since })
            }
            _ => Ok(()),
        }
    }

    /// Begins leader epoch 0 in a log that has no epoch yet.
    fn begin_epoch(&self, state: &mut LogState) -> Result<(), LogError> {
        if state.epochs.latest().is_some() {
            return Ok(());
        }
        let mut epochs = state.epochs.clone();
        epochs.assign(EpochEntry { epoch: LeaderEpoch(0), start_offset: state.end });
        self.write_epochs(state, epochs)
    }

    /// Whether the next batch has to go to a new segment. `last` and `max_timestamp` are those of the batch.
    fn must_roll(&self, state: &LogState, len: usize, last: Offset, max_timestamp: Timestamp) -> bool {
        let (active, config) = (&state.active, &self.config);
        if active.len() == 0 {
            return relative(last, active.base).is_none();
        }
        let waited_ms = match active.first_timestamp {
            // The batch may be older than the first one.
            Some(first) if first.0 >= 0 => {
                u64::try_from(max_timestamp.0.saturating_sub(first.0)).unwrap_or(0)
            }
            _ => u64::try_from(state.opened.elapsed().as_millis()).unwrap_or(u64::MAX),
        };
        active.len() + len as u64 > config.segment_bytes.min(MAX_SEGMENT_BYTES)
            || waited_ms > config.segment_ms - state.jitter_ms
            || active.is_index_full(config.segment_index_bytes)
            || relative(last, active.base).is_none()
    }

    /// Completes and syncs the active segment, then begins the next one.
    fn roll(&self, state: &mut LogState) -> Result<(), LogError> {
        state.active.close()?;
        if let Err(error) = state.active.unsynced().sync() {
            state.health = Health::Broken;
            return Err(error);
        }
        self.write_snapshot(state)?;
        let builder = IndexBuilder::new(self.config.index_interval_bytes);
        state.active = ActiveSegment::create(&*self.disk, &self.directory, state.end, builder)?;
        if state.reserved > 0
            && let Err(error) = state.active.reserve(state.reserved)
        {
            tracing::warn!(%error, "the disk may have no room for records that are still being written");
        }
        // Without this sync, a power failure could lose the new file's name, and with it all records that are appended to it.
        if let Err(error) = self.sync_names() {
            state.health = Health::Broken;
            return Err(error);
        }
        (state.flushed, state.unflushed_since, state.has_new_names) = (state.end, None, false);
        (state.jitter_ms, state.opened) = (jitter(&self.config), Instant::now());
        Ok(())
    }

    fn write_snapshot(&self, state: &LogState) -> Result<(), LogError> {
        let bytes = snapshot::format(&state.producers.snapshot());
        disk::replace(&*self.disk, &path(&self.directory, state.end, FileType::Snapshot), &bytes)
    }

    fn sync_names(&self) -> Result<(), LogError> {
        disk::sync_directory(&*self.disk, &self.directory)
    }
}

impl Appending<'_> {
    /// Adds a record. If the batch would get too large, the records before it are appended first.
    ///
    /// # Errors
    /// If the record can't be added, or if the records before it can't be appended.
    pub fn push(&mut self, record: &NewRecord<'_>) -> Result<(), AppendError> {
        if self.appender.config.needs_keys && record.key.is_none() {
            // The records before it are valid.
            self.append()?;
            return Err(AppendError::NoKey);
        }
        let most = most_uncompressed(self.appender.config.compression.codec, self.limit);
        if self.state.builder.push(record, most) {
            return Ok(());
        }
        self.append()?;
        if fits_alone(record, self.appender.config.compression, self.limit)
            && self.state.builder.push(record, usize::MAX)
        {
            return Ok(());
        }
        Err(AppendError::TooLarge { limit: self.limit })
    }

    /// Appends a complete batch, whose size and keys the caller has checked.
    pub(super) fn push_batch(&mut self, batch: &mut NewBatch) -> Result<(), AppendError> {
        self.append()?;
        self.appender.append_batch(&mut self.state, Some(batch))?;
        self.appended += u64::from(batch.count.unsigned_abs());
        Ok(())
    }

    /// Releases space from [`Appender::reserve`], which these records now use.
    pub fn use_reserved(&mut self, held: u64) {
        self.state.reserved = self.state.reserved.saturating_sub(held);
    }

    /// The offset that the first record of the current batch will get.
    pub fn next_offset(&self) -> Offset {
        self.state.end
    }

    /// Appends the last batch, and flushes if that is due by `flush.messages`. Returns how many records are in the log, and any error.
    pub fn finish(mut self) -> (u64, Result<(), AppendError>) {
        let result = self.append();
        let LogState { end, flushed, .. } = *self.state;
        let unflushed = u64::try_from(end.0.saturating_sub(flushed.0)).unwrap_or(0);
        let Self { appender, state, appended, .. } = self;
        drop(state);
        let is_due = unflushed >= appender.config.flush_messages;
        (appended, if is_due { result.and(appender.flush()) } else { result })
    }

    /// Appends the current batch. If that fails, its records are dropped.
    fn append(&mut self) -> Result<(), AppendError> {
        let count = self.state.builder.len();
        if count == 0 {
            return Ok(());
        }
        let appended = self.appender.append_batch(&mut self.state, None);
        self.state.builder.clear();
        appended?;
        self.appended += u64::try_from(count).unwrap_or(0);
        Ok(())
    }
}

/// A random time up to `segment.jitter.ms`.
fn jitter(config: &LogConfig) -> u64 {
    let most = config.segment_jitter_ms.min(config.segment_ms);
    RandomState::new().hash_one(()).checked_rem(most).unwrap_or(0)
}
