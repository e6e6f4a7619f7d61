//! `topicfs clean` on a disk that may have no room for the lock file, for recovery or for a checkpoint.

use std::collections::HashSet;
use std::path::Path;
use std::sync::atomic::AtomicBool;

use serde_json::json;

use super::{Selected, print_retained, print_step};
use crate::cli::report::ReportArgs;
use crate::fs::appending::due::refused_topics;
use crate::storage::files::disk::{self, SystemDisk};
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::{now, written_down};
use crate::write::upkeep::compaction::Settings;
use crate::write::upkeep::full_disk::{Expired, remove_left_over};
use crate::write::upkeep::work::UpkeepError;

/// Room for the checkpoints, and for new indexes of the largest segment.
const SHARED_BYTES: u64 = 32 << 20;
/// Room for the small files that recovery writes in one partition.
const PARTITION_BYTES: u64 = 64 << 10;
const PARTITION_INODES: u64 = 16;

/// Removes one index of an expired segment, so that its directory can be locked. Returns false if there is none.
pub(super) fn free_one_file(selected: &[Selected]) -> anyhow::Result<bool> {
    let Some(path) = selected.iter().find_map(|one| expired(one)?.spare_file()) else { return Ok(false) };
    disk::remove_if_there(&SystemDisk, &path)?;
    Ok(true)
}

/// Deletes the expired segments of the directories that are short of space. Returns false if that failed in a partition.
pub(super) fn make_room(
    owned: &[OwnedDirectory],
    all: &[(&OwnedDirectory, Selected)],
    report: ReportArgs,
) -> bool {
    let short: HashSet<_> =
        owned.iter().map(OwnedDirectory::path).filter(|path| is_short_of_space(path)).collect();
    if short.is_empty() {
        return true;
    }
    let refused = refused_topics(all, |(_, one)| (&one.name, &one.due), |(_, one)| check_keys(one));
    let mut removed = Vec::new();
    let mut failures = Vec::new();
    for (data, one) in all {
        if !short.contains(data.path()) || !one.has_policy() || refused.contains_key(&*one.name.topic) {
            continue;
        }
        // The usual retention tries this again, and reports a failure.
        let _ = one.survey().and_then(|survey| remove_left_over(data, &survey));
        let Some(expired) = expired(one) else { continue };
        match expired.remove(data) {
            Ok(retained) => {
                print_retained(report, &one.name, &retained);
                removed.push((data, one, expired));
            }
            Err(error) => failures.push((one, error.to_string())),
        }
    }
    for (data, one, expired) in removed {
        failures.extend(expired.finish(data).err().map(|error| (one, error.to_string())));
    }
    for (one, failure) in &failures {
        print_step(report, &one.name, failure, json!({"error": failure}));
    }
    failures.is_empty()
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
