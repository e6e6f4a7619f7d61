//! Locks data directories, and applies the policy of each selected partition.

use std::cell::LazyCell;
use std::path::Path;
use std::time::{Duration, Instant};

use super::{Selected, full_disk};
use crate::config::Config;
use crate::jobs::directories::locking::lock_making_room;
use crate::jobs::directories::partitions::Configs;
use crate::jobs::directories::recovery::{check_lock_and_recovery, recover_tails};
use crate::jobs::named::{self, Named};
use crate::jobs::observer::Observer;
use crate::opened::due::{Due, DuePartition, Evidence, Trust, has_own_policy};
use crate::threads::progress::{Step, Total};
use crate::units::TopicPartition;
use crate::write::append::owned::{OwnedDirectory, recovery_input};
use crate::write::append::written_down::{self, Checkpoints};
use crate::write::upkeep::compaction::Compacted;
use crate::write::upkeep::removal;
use crate::write::upkeep::work::{Job, RetentionResult, UpkeepError};

pub(crate) struct Request<'a> {
    pub(crate) source: &'a str,
    pub(crate) config: &'a Config,
    pub(crate) named: Named,
    /// How far the policies in the cluster's metadata are trusted.
    pub(crate) metadata: Trust,
    /// The total of a compaction's progress costs one more survey of the partition.
    pub(crate) shows_progress: bool,
}

/// The result of one step in a partition.
pub(crate) enum Outcome {
    Retained(RetentionResult),
    /// With the time that it took.
    Compacted(Compacted, Duration),
    /// The reason why the partition was skipped or has failed.
    Failed(String),
}

pub(crate) struct Totals {
    pub(crate) partitions: usize,
    pub(crate) without_policy: usize,
}

/// Deletes and compacts what is due, and reports each step.
pub(crate) fn run(
    request: &Request<'_>,
    report: &mut impl FnMut(&TopicPartition, Outcome),
) -> anyhow::Result<Totals> {
    let Request { source, config, .. } = *request;
    let configs = LazyCell::new(|| Configs::new(source, config));
    let select = |data: &Path, written| select_in(data, &written, request, &configs);
    let free_one_file = |data: &Path| full_disk::free_one_file(&select(data, Checkpoints::read(data))?);
    let owned = lock_making_room(source, config, free_one_file)?;
    let mut selected = Vec::new();
    for data in &owned {
        // Locking has taken the mark of a clean shutdown away.
        let written = Checkpoints { is_clean: data.is_sound(), ..Checkpoints::read(data.path()) };
        selected.extend(select(data.path(), written)?.into_iter().map(|one| (data, one)));
    }
    let names = selected.iter().map(|(_, one)| &one.name);
    if let Err(error) = request.named.check(names, |name| named::rescue_advice(source, name)) {
        owned.iter().try_for_each(OwnedDirectory::close)?;
        return Err(error);
    }
    full_disk::make_room(&owned, &selected, |name, result| {
        report(name, result.map_or_else(|error| Outcome::Failed(error.to_string()), Outcome::Retained));
    });
    recover_tails(source, config, &owned)?;
    let all: Vec<_> = selected
        .into_iter()
        .map(|(data, one)| DuePartition::new(data, one.name, one.directory, one.due))
        .collect();
    clean_all(&all, request, report);
    owned.iter().try_for_each(OwnedDirectory::close)?;
    let has_no_policy = |due: &Due| due.doubt.is_none() && !due.policy.delete && !due.policy.compact;
    let without_policy = all.iter().filter(|one| has_no_policy(&one.due)).count();
    Ok(Totals { partitions: all.len(), without_policy })
}

/// For dry runs: makes the checks of [`run`] without a change, and returns the partitions that it would clean.
pub(crate) fn select(request: &Request<'_>, observer: Observer<'_>) -> anyhow::Result<Vec<Selected>> {
    let Request { source, config, .. } = *request;
    let configs = Configs::new(source, config);
    let mut all = Vec::new();
    for data in check_lock_and_recovery(source, config, observer)? {
        all.extend(select_in(&data, &Checkpoints::read(&data), request, &configs)?);
    }
    request.named.check(all.iter().map(|one| &one.name), |name| named::rescue_advice(source, name))?;
    Ok(all)
}

/// Returns the selected partitions of a data directory, each with the policy that is certain enough to be carried out.
fn select_in(
    data: &Path,
    written: &Checkpoints,
    request: &Request<'_>,
    configs: &Configs<'_>,
) -> anyhow::Result<Vec<Selected>> {
    let Request { ref named, metadata, .. } = *request;
    let cluster = &configs.cluster.now();
    let mut selected = Vec::new();
    for (name, directory) in
        written_down::current_partitions(data)?.into_iter().filter(|(name, _)| named.has(name))
    {
        let bounds = written.bounds(&name);
        let is_named = named.spells(&name.topic) || has_own_policy(configs.options, &name.topic);
        let evidence = Evidence { name: &name, directory: &directory, bounds, cluster, metadata, is_named };
        let due = Due::new(configs.of(&name), &evidence);
        let interval = due.configs.log_config().index_interval_bytes;
        let recovery = recovery_input(written, &name, interval, configs.options.of_source().limits);
        selected.push(Selected { name, directory, bounds, due, recovery });
    }
    Ok(selected)
}

fn clean_all(
    all: &[DuePartition<'_>],
    request: &Request<'_>,
    report: &mut impl FnMut(&TopicPartition, Outcome),
) {
    let refused = DuePartition::refused_topics(all);
    for partition in all {
        let DuePartition { name, due, .. } = partition;
        let failure = match (&due.doubt, refused.get(&*name.topic)) {
            (Some(doubt), _) => Some(format!("nothing is deleted or compacted: {doubt}")),
            (None, Some(error)) => Some(error.to_string()),
            (None, None) => clean_one(&partition.job(), request, report).err().map(|error| error.to_string()),
        };
        if let Some(failure) = failure {
            report(name, Outcome::Failed(failure));
        }
    }
}

fn clean_one(
    job: &Job<'_>,
    request: &Request<'_>,
    report: &mut impl FnMut(&TopicPartition, Outcome),
) -> Result<(), UpkeepError> {
    let Job { name, policy, .. } = *job;
    // Without a policy, not even records below the log start offset are deleted, since that offset may belong to an old copy. But
    // a partition that can't be read is reported.
    if !policy.delete && !policy.compact {
        return job.survey().map(drop);
    }
    report(name, Outcome::Retained(job.retain()?));
    if policy.compact {
        // The cleaner reads a log twice.
        let bytes = if request.shows_progress { job.survey()?.bytes() * 2 } else { 0 };
        let step = Step::begin(&name.to_string(), Total::Bytes(bytes));
        let begun = Instant::now();
        let map_bytes = request.config.options.appending.dedupe_buffer_bytes;
        if let Some(compacted) = job.compact(map_bytes, &|bytes| step.advance(bytes))? {
            report(name, Outcome::Compacted(compacted, begun.elapsed()));
        }
    }
    // Delete the files at once. No file in this process has them open, and other processes keep their open
    // files.
    Ok(job.owned.remove_set_aside(removal::Due::All)?)
}
