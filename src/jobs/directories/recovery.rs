//! Recovers data directories after an unclean shutdown: for `topicfs recover`, and before any other change.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};

use super::locking::{check_lock, lock};
use super::output::{check_empty_directory, create_empty_directory};
use super::partitions::Configs;
use crate::config::Config;
use crate::jobs::observer::Observer;
use crate::log::source::local::data_directories;
use crate::opened::writers::cluster_of;
use crate::threads::progress::{Step, Total};
use crate::units::TopicPartition;
use crate::write::append::lock::DirectoryLock;
use crate::write::append::owned::{OwnedDirectory, plan_recovery};
use crate::write::append::recovery::{Plan, RecoveryError};
use crate::write::append::written_down::{self, Checkpoints};

/// Recovers all partitions, except those that need a quarantine if none is given. Calls `report` for each.
pub(crate) fn run(
    source: &str,
    config: &Config,
    quarantine: Option<&Path>,
    mut report: impl FnMut(&TopicPartition, &Result<Plan, RecoveryError>),
) -> anyhow::Result<()> {
    if let Some(quarantine) = quarantine {
        create_empty_directory("quarantine", quarantine, &data_directories(source)?)?;
    }
    let configs = Configs::new(source, config);
    for directory in lock(source, config)? {
        recover(&directory, &configs, quarantine, &mut report)?;
        directory.close()?;
    }
    Ok(())
}

/// Reports what [`run`] would do.
pub(crate) fn dry_run(
    source: &str,
    config: &Config,
    quarantine: Option<&Path>,
    observer: Observer<'_>,
    mut report: impl FnMut(&TopicPartition, &Result<Plan, RecoveryError>),
) -> anyhow::Result<()> {
    let configs = Configs::new(source, config);
    let limits = config.options.of_source().limits;
    let directories = check_lock(source, observer)?;
    if let Some(quarantine) = quarantine {
        check_empty_directory("quarantine", quarantine, &directories)?;
    }
    for directory in directories {
        for partition in plan_recovery(&directory, limits, &|name| configs.interval_of(name))? {
            report(&partition.name, &partition.plan);
        }
    }
    Ok(())
}

/// Like [`lock_and_recover`]. Also warns of the consequences of appending to a directory of a cluster.
pub(crate) fn lock_for_appending(
    source: &str,
    config: &Config,
    observer: Observer<'_>,
) -> anyhow::Result<Vec<OwnedDirectory>> {
    let owned = lock_and_recover(source, config)?;
    for directory in &owned {
        let Some(cluster) = cluster_of(directory) else { continue };
        observer.warn(format_args!(
            "{} belongs to a broker of cluster {cluster}. No other replica gets the records that you append here. Start this broker \
             before another one becomes the leader, or it truncates them. You can't create topics here: the broker would treat them \
             as stray.",
            directory.path().display()
        ));
    }
    Ok(owned)
}

/// Locks the data directories of a SOURCE, and recovers them after an unclean shutdown.
///
/// # Errors
/// If another process has locked a directory, or recovery would cut more than torn and zero tails.
pub(super) fn lock_and_recover(source: &str, config: &Config) -> anyhow::Result<Vec<OwnedDirectory>> {
    let owned = lock(source, config)?;
    recover_tails(source, config, &owned)?;
    Ok(owned)
}

/// Recovers locked directories after an unclean shutdown. Fails if that would cut more than torn and zero tails.
pub(in crate::jobs) fn recover_tails(
    source: &str,
    config: &Config,
    owned: &[OwnedDirectory],
) -> anyhow::Result<()> {
    let configs = Configs::new(source, config);
    for directory in owned.iter().filter(|directory| !directory.is_sound()) {
        let mut obstacles = Obstacles::default();
        recover(directory, &configs, None, |name, plan| obstacles.add(name, plan))?;
        obstacles.refuse(source, directory.path())?;
    }
    Ok(())
}

/// For dry runs: makes the checks of [`lock_and_recover`] without a change. Returns the data directories.
///
/// # Errors
/// Like [`lock_and_recover`], except that a broker may be running.
pub(in crate::jobs) fn check_lock_and_recovery(
    source: &str,
    config: &Config,
    observer: Observer<'_>,
) -> anyhow::Result<Vec<PathBuf>> {
    let directories = check_lock(source, observer)?;
    let (configs, limits) = (Configs::new(source, config), config.options.of_source().limits);
    // A running broker has no mark, and writes it when it stops.
    let is_unclean = |path: &&PathBuf| !Checkpoints::read(path).is_clean && !DirectoryLock::is_taken(path);
    for directory in directories.iter().filter(is_unclean) {
        let mut obstacles = Obstacles::default();
        for partition in plan_recovery(directory, limits, &|name| configs.interval_of(name))? {
            obstacles.add(&partition.name, &partition.plan);
        }
        obstacles.refuse(source, directory)?;
    }
    Ok(directories)
}

/// Whether a partition can be recovered with this quarantine, or needs no recovery.
pub(crate) fn is_recoverable(
    name: &TopicPartition,
    plan: &Result<Plan, RecoveryError>,
    quarantine: Option<&Path>,
) -> bool {
    quarantine.is_some() && plan.is_ok() || quarantine_reason(name, plan).is_none()
}

/// Recovers all partitions of a directory and calls `report` for each. Marks the directory as recovered,
/// unless a plan needs a quarantine and none is given.
///
/// # Errors
/// If reading or writing a file fails.
fn recover(
    directory: &OwnedDirectory,
    configs: &Configs<'_>,
    quarantine: Option<&Path>,
    mut report: impl FnMut(&TopicPartition, &Result<Plan, RecoveryError>),
) -> anyhow::Result<()> {
    let partitions = written_down::partitions(directory.path())?;
    let step = Step::begin("recovering", Total::Partitions(partitions.len() as u64));
    let mut all_done = true;
    for (name, path) in &partitions {
        step.set_label(&name.to_string());
        let interval = configs.interval_of(name);
        let plan = directory
            .recover(name, path, interval, quarantine)
            .with_context(|| format!("recovering {name}"))?;
        all_done &= is_recoverable(name, &plan, quarantine);
        if let Ok(plan) = &plan
            && (quarantine.is_some() || !plan.needs_quarantine())
        {
            for cut in &plan.cuts {
                tracing::warn!(partition = %name, "recovery cuts {cut}");
            }
        }
        report(name, &plan);
        step.advance(1);
    }
    if all_done {
        directory.recovered()?;
    }
    Ok(())
}

/// Describes why a partition can't be recovered without a quarantine. `None` if it can.
fn quarantine_reason(name: &TopicPartition, plan: &Result<Plan, RecoveryError>) -> Option<String> {
    match plan {
        Ok(plan) if plan.needs_quarantine() => {
            plan.cuts.iter().find(|cut| !cut.is_expected()).map(ToString::to_string)
        }
        // Compressed segments are never changed, so nothing would be lost.
        Err(RecoveryError::Packed { .. }) | Ok(_) => None,
        Err(error) => Some(format!("{name}: {error}")),
    }
}

/// The reasons why a data directory isn't recovered unasked.
#[derive(Default)]
struct Obstacles {
    /// Cuts that need a quarantine.
    cuts: Vec<String>,
    /// Partitions for which a quarantine is of no use.
    errors: Vec<String>,
}

impl Obstacles {
    fn add(&mut self, name: &TopicPartition, plan: &Result<Plan, RecoveryError>) {
        let reasons = if plan.is_ok() { &mut self.cuts } else { &mut self.errors };
        reasons.extend(quarantine_reason(name, plan));
    }

    fn refuse(&self, source: &str, directory: &Path) -> anyhow::Result<()> {
        let directory = directory.display();
        if !self.errors.is_empty() {
            bail!(
                "{directory}: had an unclean shutdown, and its logs can't be checked: {}",
                self.errors.join("; ")
            );
        }
        if !self.cuts.is_empty() {
            bail!(
                "{directory}: had an unclean shutdown, and log recovery would truncate more than an incomplete last batch: {}. \
                 `topicfs recover --dry-run {source}` shows the plan; `topicfs recover --quarantine DIR {source}` carries it out, and \
                 keeps the truncated bytes. With --repair TOPIC/N, the valid batches stay in the log",
                self.cuts.join("; "),
            );
        }
        Ok(())
    }
}
