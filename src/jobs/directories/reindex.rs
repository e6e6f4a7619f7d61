//! Rebuilds indexes, producer snapshots and leader epochs from the logs. Each job reports every partition, and goes on after
//! one that fails.

use std::path::{Path, PathBuf};

use super::locking::{check_lock, lock};
use super::output::create_empty_directory;
use super::partitions::{Configs, bytes_of, selected_partitions};
use crate::catalog::Catalog;
use crate::config::Config;
use crate::jobs::named::Partitions;
use crate::jobs::observer::{Observer, path_of};
use crate::log::metadata::Cluster;
use crate::storage::files::disk::SystemDisk;
use crate::threads::progress::{Step, Total};
use crate::units::TopicPartition;
use crate::write::append::owned::OwnedDirectory;
use crate::write::append::written_down::Checkpoints;
use crate::write::upkeep::reindex::{self, Output, ReindexError, Reindexed};

/// Replaces the files that are missing or wrong in the partitions that `names` select.
pub(crate) fn in_place(
    source: &str,
    config: &Config,
    names: &[String],
    mut report: impl FnMut(&TopicPartition, Result<Reindexed, ReindexError>),
) -> anyhow::Result<()> {
    let owned = lock(source, config)?;
    let configs = Configs::new(source, config);
    let all = selected_partitions(owned.iter().map(OwnedDirectory::path), source, names)?;
    let step = Step::begin("indexing", Total::Bytes(bytes_of(all.iter().flatten().map(|(_, path)| &**path))));
    for (directory, partitions) in owned.iter().zip(all) {
        for (name, path) in partitions {
            step.set_label(&path_of(&name));
            let sizes = configs.index_sizes(&name);
            report(&name, directory.reindex(&name, &path, sizes, &|bytes| step.advance(bytes)));
        }
    }
    Ok(owned.iter().try_for_each(OwnedDirectory::close)?)
}

/// Reports what [`in_place`] would do.
pub(crate) fn dry_run(
    source: &str,
    config: &Config,
    names: &[String],
    observer: Observer<'_>,
    mut report: impl FnMut(&TopicPartition, Result<Reindexed, ReindexError>),
) -> anyhow::Result<()> {
    let directories = check_lock(source, observer)?;
    let (configs, limits) = (Configs::new(source, config), config.options.of_source().limits);
    let all = selected_partitions(directories.iter().map(PathBuf::as_path), source, names)?;
    for (directory, partitions) in directories.iter().zip(all) {
        let written = Checkpoints::read(directory);
        for (name, path) in partitions {
            let (log_start, how) = (written.bounds(&name).log_start, (configs.index_sizes(&name), limits));
            report(&name, reindex::in_place(&name, &path, log_start, how, Output::Nowhere, &|_| ()));
        }
    }
    Ok(())
}

/// Writes the files into the new directory `out`. The source is only read.
pub(crate) fn elsewhere(
    source: &Catalog,
    config: &Config,
    partitions: &Partitions,
    out: &Path,
    mut report: impl FnMut(&TopicPartition, Result<Reindexed, ReindexError>),
) -> anyhow::Result<()> {
    create_empty_directory("into", out, &source.directories())?;
    let configs =
        Configs { options: &config.options, cluster: Cluster::of(source, config.options.of_source()) };
    let step = Step::begin("indexing", Total::Partitions(partitions.len() as u64));
    for (text, partition) in partitions {
        step.set_label(text);
        let sizes = configs.index_sizes(&partition.name);
        let made = reindex::elsewhere(partition, out, sizes, &SystemDisk, &|_| ());
        report(&partition.name, made.map_err(Into::into));
        step.advance(1);
    }
    Ok(())
}
