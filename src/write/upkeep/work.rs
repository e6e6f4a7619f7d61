//! Runs retention and compaction on partitions of a data directory that we have locked.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::log::LogError;
use crate::storage::files::disk;
use crate::units::{Timestamp, TopicPartition};
use crate::write::append::appender::AppendError;
use crate::write::append::config::LogConfig;
use crate::write::append::owned::{OpenError, OwnedDirectory};
use crate::write::upkeep::compaction::range::Verdict;
use crate::write::upkeep::compaction::{Callbacks, Compacted, CompactionError, Settings};
use crate::write::upkeep::listing;
use crate::write::upkeep::policy::Policy;
use crate::write::upkeep::removal;
use crate::write::upkeep::survey::Survey;

/// A partition, and how it is to be maintained.
#[derive(Debug, Clone, Copy)]
pub struct Job<'a> {
    /// The data directory.
    pub owned: &'a OwnedDirectory,
    /// The partition's topic and number.
    pub name: &'a TopicPartition,
    /// The partition's directory.
    pub directory: &'a Path,
    /// The configuration for writing.
    pub config: &'a LogConfig,
    /// The configuration for retention and compaction.
    pub policy: &'a Policy,
    /// The current time.
    pub now: Timestamp,
}

/// The amount of data that retention has removed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RetentionResult {
    /// The number of removed segments.
    pub segments: u64,
    /// Bytes of their logs.
    pub bytes: u64,
}

/// Why retention or compaction failed.
#[derive(Debug, thiserror::Error)]
pub enum UpkeepError {
    /// The partition can't be opened for appending.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The log refuses changes.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// A compaction was interrupted while it replaced segments.
    #[error("{}: a compaction was interrupted while it replaced segments; unmount and mount again to recover the log", path.display())]
    HalfDone {
        /// The partition's directory.
        path: PathBuf,
    },
    /// The log can't be compacted.
    #[error(transparent)]
    Compaction(#[from] CompactionError),
    /// A file can't be read or written.
    #[error(transparent)]
    Log(#[from] LogError),
}

impl UpkeepError {
    /// Whether this is no fault: the work was stopped, or the partition was removed or closed.
    pub const fn is_passing(&self) -> bool {
        matches!(
            self,
            Self::Compaction(CompactionError::Stopped { .. })
                | Self::Append(AppendError::Gone { .. } | AppendError::Closed { .. })
                | Self::Log(LogError::Stale { .. })
        )
    }
}

impl Job<'_> {
    /// Lists the segments and finds the bounds of the log. First finishes a compaction that an earlier process left half done.
    ///
    /// # Errors
    /// If a file can't be read, or the partition has to be recovered first.
    pub fn survey(&self) -> Result<Survey, UpkeepError> {
        if self.owned.is_half_done(self.name) {
            return Err(UpkeepError::HalfDone { path: self.directory.to_owned() });
        }
        if listing::has_swap(self.directory)? {
            // Opening the log finishes the interrupted compaction. Until then, the listing would lack segments.
            self.owned.appender(self.name, self.directory, self.config)?;
        }
        let bounds = self.owned.bounds(self.name);
        Ok(Survey::new(self.directory, self.name, &bounds, self.owned.limits())?)
    }

    fn set_aside(&self, path: PathBuf) {
        self.owned.set_aside(path, Duration::from_millis(self.policy.file_delete_delay_ms));
    }

    /// Removes old segments: renames their files to `.deleted`.
    ///
    /// # Errors
    /// If a file can't be read or changed. The segments that were removed before the error were the oldest.
    pub fn retain(&self) -> Result<RetentionResult, UpkeepError> {
        let _one_at_a_time = self.owned.lock_upkeep();
        let survey = self.survey()?;
        // If there is no log, don't treat the other files as leftovers: an operator may be restoring the logs.
        let Some(first) = survey.segments.first().map(|first| first.base) else {
            return Ok(RetentionResult::default());
        };
        // Leftovers of a process that was killed or failed.
        removal::left_over(self.directory, first)?.into_iter().for_each(|path| self.set_aside(path));
        let mut count = survey.segments_to_remove(self.policy, self.now)?;
        if count == 0 {
            return Ok(RetentionResult::default());
        }
        let appender = self.owned.appender(self.name, self.directory, self.config)?;
        // A log needs at least one segment, so begin an empty one if all are old. If records were appended meanwhile, the last segment
        // is no longer old, and stays.
        if count == survey.segments.len() && !appender.roll_at(survey.end)? {
            count -= 1;
        }
        let (disk, mut retained) = (self.owned.disk(), RetentionResult::default());
        let gone = survey.segments.get(..count).unwrap_or_default();
        if gone.is_empty() {
            return Ok(retained);
        }
        let start = survey.without(count).start;
        // Write the new log start offset first. The renames may reach the disk in any order, and readers must not see segments with a
        // gap between them.
        self.owned.change_checkpoints(|checkpoints| {
            checkpoints.log_starts.insert(self.name.clone(), start);
        })?;
        appender.begin_epochs_at(start)?;
        let remove_later = |path| self.set_aside(path);
        for segment in gone {
            removal::set_aside(disk, self.directory, segment.base, &remove_later)?;
            removal::set_snapshot_aside(disk, self.directory, segment.base, &remove_later)?;
            retained.segments += 1;
            retained.bytes += segment.len;
        }
        disk::sync_directory(disk, self.directory)?;
        Ok(retained)
    }

    /// Compacts the log if that is due, in several rounds if not all keys fit into memory. Returns `None` if nothing was due. `read`
    /// is called with the number of bytes read since its last call.
    ///
    /// # Errors
    /// If the log can't be compacted. Each group of segments is then either unchanged or completely compacted.
    pub fn compact(
        &self,
        map_bytes: usize,
        read: &(dyn Fn(u64) + Sync),
    ) -> Result<Option<Compacted>, UpkeepError> {
        if !self.policy.compact {
            return Ok(None);
        }
        let _one_at_a_time = self.owned.lock_upkeep();
        let settings = self.settings(map_bytes);
        let set_aside = |path| self.set_aside(path);
        let callbacks = Callbacks { stop: self.owned.upkeep_stop(), read, set_aside: &set_aside };
        let mut all: Option<Compacted> = None;
        loop {
            let survey = self.survey()?;
            let cleanable = survey.cleanable(self.policy, self.now)?;
            // After the first round, the remaining part is compacted however small it is.
            let is_worth_it = match cleanable.verdict(self.policy) {
                Verdict::TooClean => all.is_some() && cleanable.first_dirty < cleanable.first_uncleanable,
                _ => cleanable.is_due(self.policy),
            };
            if !is_worth_it {
                return Ok(all);
            }
            let appender = self.owned.appender(self.name, self.directory, self.config)?;
            let producers = appender.producers();
            let compaction = survey.compaction(cleanable, self.owned.disk(), &producers, settings);
            if all.is_none() && compaction.may_take_rounds() {
                // Check all keys before the first round. Otherwise a later round might find that this log must not be compacted.
                compaction.check_keys(&callbacks)?;
            }
            let compacted = compaction.run(&callbacks);
            if let Err(CompactionError::HalfDone { .. }) = compacted {
                self.owned.set_half_done(self.name);
            }
            let compacted = compacted?;
            self.owned.change_checkpoints(|checkpoints| {
                checkpoints.cleaned.insert(self.name.clone(), compacted.end);
            })?;
            all = Some(match all {
                None => compacted,
                Some(before) => before.and(compacted),
            });
        }
    }

    /// Checks that all records that are due for compaction have a key.
    ///
    /// # Errors
    /// If a record has no key, or the log can't be read.
    pub fn check_keys(&self) -> Result<(), UpkeepError> {
        Ok(self.survey()?.check_keys(self.policy, self.settings(0), self.owned.upkeep_stop())?)
    }

    const fn settings(&self, map_bytes: usize) -> Settings {
        Settings::new(self.policy, self.config, self.now, map_bytes, self.owned.limits())
    }
}
