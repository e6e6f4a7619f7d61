//! `topicfs clean` on a disk that may have no room for the lock file, for recovery or for a checkpoint.

use std::collections::HashSet;
use std::path::Path;
use std::sync::atomic::AtomicBool;

use super::Selected;
use crate::log::LogError;
use crate::opened::due::refused_topics;
use crate::storage::files::disk::{self, SystemDisk};
use crate::units::TopicPartition;
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::{now, written_down};
use crate::write::upkeep::compaction::Settings;
use crate::write::upkeep::full_disk::{Expired, remove_left_over};
use crate::write::upkeep::work::{RetentionResult, UpkeepError};

/// Room for the checkpoints, and for new indexes of the largest segment.
const SHARED_BYTES: u64 = 32 << 20;
/// Room for the small files that recovery writes in one partition.
const PARTITION_BYTES: u64 = 64 << 10;
const PARTITION_INODES: u64 = 16;

/// Removes one index of an expired segment, so that its directory can be locked. Returns false if there is none.
pub(crate) fn free_one_file(selected: &[Selected]) -> anyhow::Result<bool> {
    let Some(path) = selected.iter().find_map(|one| expired(one)?.spare_file()) else { return Ok(false) };
    disk::remove_if_there(&SystemDisk, &path)?;
    Ok(true)
}

/// Deletes the expired segments of the directories that are short of space. `report` gets the result of each partition.
pub(crate) fn make_room(
    owned: &[OwnedDirectory],
    all: &[(&OwnedDirectory, Selected)],
    mut report: impl FnMut(&TopicPartition, Result<RetentionResult, LogError>),
) {
    let short: HashSet<_> =
        owned.iter().map(OwnedDirectory::path).filter(|path| is_short_of_space(path)).collect();
    if short.is_empty() {
        return;
    }
    let refused = refused_topics(all, |(_, one)| (&one.name, &one.due), |(_, one)| check_keys(one));
    let mut removed = Vec::new();
    for (data, one) in all {
        if !short.contains(data.path()) || !one.has_policy() || refused.contains_key(&*one.name.topic) {
            continue;
        }
        // The usual retention tries this again, and reports a failure.
        let _ = one.survey().and_then(|survey| remove_left_over(data, &survey));
        let Some(expired) = expired(one) else { continue };
        let result = expired.remove(data);
        if result.is_ok() {
            removed.push((data, one, expired));
        }
        report(&one.name, result);
    }
    for (data, one, expired) in removed {
        if let Err(error) = expired.finish(data) {
            report(&one.name, Err(error));
        }
    }
}

fn is_short_of_space(data: &Path) -> bool {
    let partitions = written_down::partitions(data).map_or(0, |all| all.len() as u64);
    disk::has_less_than(data, SHARED_BYTES + partitions * PARTITION_BYTES, partitions * PARTITION_INODES)
}

/// A log that is corrupt or can't be read stays as it is. Recovery or the usual retention reports it later.
fn expired(one: &Selected) -> Option<Expired> {
    if !one.has_policy() {
        return None;
    }
    Expired::find(one.survey().ok()?, &one.name, &one.recovery, &one.due.policy, now()).ok()?
}

/// Unlike a job's check, this one repairs nothing.
fn check_keys(one: &Selected) -> Result<(), UpkeepError> {
    let policy = &one.due.policy;
    let settings = Settings::new(policy, &one.due.configs.log_config(), now(), 0, one.recovery.limits);
    Ok(one.survey()?.check_keys(policy, settings, &AtomicBool::new(false))?)
}
