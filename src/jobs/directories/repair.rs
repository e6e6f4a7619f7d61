//! Replaces corrupt segments by their valid batches.

use std::path::{Path, PathBuf};

use anyhow::Context as _;

use super::locking::{check_lock, lock};
use super::output::{check_empty_directory, create_empty_directory};
use super::partitions::{Configs, bytes_of, selected_partitions};
use crate::config::Config;
use crate::jobs::observer::Observer;
use crate::log::source::local::data_directories;
use crate::threads::progress::{Step, Total};
use crate::units::TopicPartition;
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::written_down::Checkpoints;
use crate::write::upkeep::repair::Repair;

pub(crate) struct Request<'a> {
    /// Topics, partitions or patterns.
    pub(crate) names: &'a [String],
    /// Keeps the corrupt segments. Only a dry run can do without it.
    pub(crate) quarantine: Option<&'a Path>,
    pub(crate) is_dry_run: bool,
}

/// Repairs the named partitions, and reports each. The others stay as they are, even after an unclean shutdown.
pub(crate) fn run(
    source: &str,
    config: &Config,
    request: &Request<'_>,
    observer: Observer<'_>,
    mut report: impl FnMut(&TopicPartition, &Repair),
) -> anyhow::Result<()> {
    let Request { names, quarantine, is_dry_run } = *request;
    let directories = if is_dry_run { check_lock(source, observer)? } else { data_directories(source)? };
    if let Some(quarantine) = quarantine {
        check_empty_directory("quarantine", quarantine, &directories)?;
    }
    let owned = if is_dry_run { Vec::new() } else { lock(source, config)? };
    let selected = selected_partitions(directories.iter().map(PathBuf::as_path), source, names)?;
    let (configs, limits) = (Configs::new(source, config), config.options.of_source().limits);
    let step =
        Step::begin("repairing", Total::Bytes(bytes_of(selected.iter().flatten().map(|(_, path)| &**path))));
    for (index, partitions) in selected.iter().enumerate() {
        let (owned, mut checkpoints) = (owned.get(index), Checkpoints::read(&directories[index]));
        // The lock has set the mark of a clean shutdown aside.
        checkpoints.is_clean |= owned.is_some_and(OwnedDirectory::is_sound);
        for (name, path) in partitions {
            if !path.ends_with(name.to_string()) {
                // It would keep the hole, even if its original has the records.
                observer.warn(format_args!(
                    "{} is not repaired, since it is the unfinished copy of a move between disks",
                    path.display()
                ));
                continue;
            }
            let repair = Repair::plan(name, path, &checkpoints, limits, &|bytes| step.advance(bytes))?;
            for loss in &repair.earlier {
                observer.warn(format_args!("{name}, from an earlier run: {}", loss.cause));
            }
            if !repair.losses.is_empty() {
                warn_of_replicas(&configs, name, observer);
            }
            if let Some((directory, quarantine)) = owned.zip(quarantine) {
                if !quarantine.is_dir() {
                    create_empty_directory("quarantine", quarantine, &directories)?;
                }
                let done = directory.repair_segments(&repair, quarantine, configs.index_sizes(name));
                done.with_context(|| format!("repairing {name}"))?;
            }
            report(name, &repair);
        }
    }
    Ok(owned.iter().try_for_each(OwnedDirectory::close)?)
}

fn warn_of_replicas(configs: &Configs<'_>, name: &TopicPartition, observer: Observer<'_>) {
    if let Some(replicas @ 2..) = configs.cluster.now().replicas(&name.topic, name.partition) {
        observer.warn(format_args!(
            "{name} has {replicas} replicas, and another one probably has these records. If it does, move this \
             partition out of the data directory before you start the broker, which then fetches all records again. It never \
             fetches offsets that a repair has left out"
        ));
    }
}
