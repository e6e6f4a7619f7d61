//! Truncates a partition at an offset.

use std::path::{Path, PathBuf};

use anyhow::bail;

use super::output::{check_empty_directory, create_empty_directory};
use super::partitions::Configs;
use super::recovery::{check_lock_and_recovery, lock_and_recover};
use crate::config::Config;
use crate::jobs::named;
use crate::jobs::observer::{Observer, path_of};
use crate::log::source::local::data_directories;
use crate::opened::writers::cluster_of;
use crate::units::{Offset, TopicPartition};
use crate::write::append::owned::{OwnedDirectory, recovery_input_in};
use crate::write::append::written_down;
use crate::write::upkeep::truncation::Truncation;

pub(crate) struct Request<'a> {
    pub(crate) name: &'a TopicPartition,
    pub(crate) to: Offset,
    /// A new or empty directory for the removed data.
    pub(crate) keep: Option<&'a Path>,
}

/// The partition to truncate. It stays locked while the user decides.
pub(crate) struct LockedPartition<'a> {
    request: &'a Request<'a>,
    directory: &'a OwnedDirectory,
    path: PathBuf,
    index_interval_bytes: u64,
}

/// Returns what would be cut. This works while a broker is running.
pub(crate) fn dry_run(
    source: &str,
    config: &Config,
    request: &Request<'_>,
    observer: Observer<'_>,
) -> anyhow::Result<Truncation> {
    let Request { name, to, keep } = *request;
    let interval = Configs::new(source, config).interval_of(name);
    if let Some(keep) = keep {
        check_empty_directory("keep", keep, &data_directories(source)?)?;
    }
    let directories = check_lock_and_recovery(source, config, observer)?;
    let (directory, path) = find(source, name, &directories, PathBuf::as_path)?;
    let known = recovery_input_in(directory, name, interval, config.options.of_source().limits);
    Ok(Truncation::new(&path, name, to, &known)?)
}

/// Locks and recovers the data directories, and calls `work`. Then closes them cleanly, even after an error.
pub(crate) fn with_locked(
    source: &str,
    config: &Config,
    request: &Request<'_>,
    work: impl FnOnce(&LockedPartition<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    if let Some(keep) = request.keep {
        create_empty_directory("keep", keep, &data_directories(source)?)?;
    }
    let owned = lock_and_recover(source, config)?;
    let index_interval_bytes = Configs::new(source, config).interval_of(request.name);
    let done = find(source, request.name, &owned, OwnedDirectory::path).and_then(|(directory, path)| {
        work(&LockedPartition { request, directory, path, index_interval_bytes })
    });
    let closed = owned.iter().try_for_each(OwnedDirectory::close);
    done?;
    Ok(closed?)
}

impl LockedPartition<'_> {
    /// Returns what will be cut, and changes nothing.
    pub(crate) fn preview(&self) -> anyhow::Result<Truncation> {
        let Request { name, to, .. } = *self.request;
        let known = self.directory.recovery_input_of(name, self.index_interval_bytes);
        Ok(Truncation::new(&self.path, name, to, &known)?)
    }

    /// Repairs the end of the log, and returns the argument for [`Self::cut`].
    pub(crate) fn prepare(&self) -> anyhow::Result<Truncation> {
        let Request { name, to, .. } = *self.request;
        Ok(self.directory.truncation(name, &self.path, to, self.index_interval_bytes)?)
    }

    pub(crate) fn cut(&self, truncation: &Truncation) -> anyhow::Result<()> {
        Ok(self.directory.truncate(truncation, self.request.keep)?)
    }

    pub(crate) fn data_directory(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the id of the cluster that the data directory belongs to.
    pub(crate) fn cluster(&self) -> Option<String> {
        cluster_of(self.directory)
    }
}

/// Returns the first data directory that has the partition, and the partition's own directory.
fn find<'a, T>(
    source: &str,
    name: &TopicPartition,
    directories: &'a [T],
    path_of_directory: impl Fn(&T) -> &Path,
) -> anyhow::Result<(&'a T, PathBuf)> {
    for directory in directories {
        let partitions = written_down::current_partitions(path_of_directory(directory))?;
        if let Some((_, path)) = partitions.into_iter().find(|(found, _)| found == name) {
            return Ok((directory, path));
        }
    }
    let name = path_of(name);
    bail!("{name}: {}", named::rescue_advice(source, &name).as_deref().unwrap_or(named::NO_PARTITION))
}
