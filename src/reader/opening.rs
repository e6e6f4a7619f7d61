//! Opens a SOURCE, with the user's cache directory as the default.

use std::path::PathBuf;
use std::time::Instant;

use parking_lot::Mutex;

use crate::archive::Access;
use crate::catalog::Catalog;
use crate::config::{Config, directories};
use crate::log::LogError;
use crate::opened::options::{Cache, Options};
use crate::opened::source::Opened;

pub(crate) fn open(source: &str, config: &Config) -> Result<Opened, LogError> {
    let mut options = config.options.clone();
    let catalog = open_catalog(source, &mut options)?;
    Ok(cached(catalog, options))
}

/// Like [`open`], for a source that is open.
pub(crate) fn cached(catalog: Catalog, mut options: Options) -> Opened {
    options.cache.directory = cache_dir(&options);
    catalog.unpack_in(options.cache.unpack_room());
    Opened::new(catalog, options)
}

/// Opens a SOURCE for one scan. The cache may have records that are compacted since, or old answers of a registry, so it is not used.
pub(crate) fn open_uncached(source: &str, config: &Config) -> Result<Opened, LogError> {
    let mut options = config.options.clone();
    let catalog = open_catalog(source, &mut options)?;
    Ok(uncached(catalog, options))
}

/// Like [`open_uncached`], for a source that is open.
pub(crate) fn uncached(catalog: Catalog, mut options: Options) -> Opened {
    catalog.unpack_in(archive_access(&options).room);
    catalog.begin_scan();
    catalog.live().inspect(|source| source.bypass_cache());
    options.cache.directory = None;
    Opened::new(catalog, options)
}

/// Opens the files of a split, with the catalog that `open` makes. Nothing is kept on a disk, or looked for in the cache.
pub(crate) fn open_excerpt(
    config: &Config,
    open: impl FnOnce(&Options, &Access) -> Result<Catalog, LogError>,
) -> Result<Opened, LogError> {
    let mut options = config.options.clone();
    options.cache.mode = Cache::Off;
    options.cache.directory = None;
    options.check_schemas()?;
    let catalog = open(&options, &options.archive_access())?;
    catalog.unpack_in(options.cache.unpack_room());
    Ok(Opened::new(catalog, options))
}

/// Opens a SOURCE for a command that needs no file system.
pub(crate) fn open_catalog(source: &str, options: &mut Options) -> Result<Catalog, LogError> {
    options.open_source(source, &archive_access(options))
}

/// Each way to a source begins here, so this also deletes the cache's old records.
pub(crate) fn archive_access(options: &Options) -> Access {
    static EXPIRED: Mutex<Option<(Option<PathBuf>, Instant)>> = Mutex::new(None);
    let mut options = options.clone();
    options.cache.directory = cache_dir(&options);
    // A command may open thousands of paths.
    let mut expired = EXPIRED.lock();
    if !expired.as_ref().is_some_and(|(directory, at)| {
        *directory == options.cache.directory && at.elapsed() < options.cache.max_age / 4
    }) {
        options.cache.expire();
        *expired = Some((options.cache.directory.clone(), Instant::now()));
    }
    options.archive_access()
}

/// Returns the directory that the options choose, or else the user's.
pub(crate) fn cache_dir(options: &Options) -> Option<PathBuf> {
    options.cache.directory.clone().or_else(directories::cache)
}
