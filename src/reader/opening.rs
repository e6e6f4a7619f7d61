//! Opens a SOURCE, with the user's cache directory as the default.

use std::path::PathBuf;
use std::sync::Arc;

use crate::config::{Config, directories};
use crate::fs::mounted::Fs;
use crate::fs::options::Options;
use crate::log::LogError;
use crate::log::archive::Access;
use crate::log::catalog::Catalog;
use crate::mount::sys;

pub(crate) fn open(source: &str, config: &Config) -> Result<Arc<Fs>, LogError> {
    let mut config = config.clone();
    let catalog = open_catalog(source, &mut config.options)?;
    let text = config.to_yaml();
    config.options.cache_dir = config.options.cache_dir.or_else(default_cache_dir);
    catalog.unpack_in(config.options.unpack_room());
    Ok(Arc::new(Fs::of(catalog, config.options, text)))
}

/// Opens a SOURCE for one scan. The cache may have records that are compacted since, or old answers of a registry, so it is not used.
pub(crate) fn open_uncached(source: &str, config: &Config) -> Result<Arc<Fs>, LogError> {
    let mut options = config.options.clone();
    let catalog = open_catalog(source, &mut options)?;
    Ok(uncached(catalog, options))
}

/// Like [`open_uncached`], for a source that is open.
pub(crate) fn uncached(catalog: Catalog, mut options: Options) -> Arc<Fs> {
    catalog.unpack_in(archive_access(&options).room);
    catalog.begin_scan();
    catalog.on_demand().inspect(|source| source.bypass_cache());
    options.cache_dir = None;
    Arc::new(Fs::of(catalog, options, String::new()))
}

/// Opens a SOURCE for a command that needs no file system.
pub(crate) fn open_catalog(source: &str, options: &mut Options) -> Result<Catalog, LogError> {
    options.open_source(source, &archive_access(options))
}

pub(crate) fn archive_access(options: &Options) -> Access {
    let mut access = options.archive_access();
    access.room.directories.splice(..0, default_cache_dir().filter(|_| options.cache_dir.is_none()));
    access
}

/// Returns the system's cache directory for root, and otherwise the user's own.
fn default_cache_dir() -> Option<PathBuf> {
    if sys::effective_uid() == 0 {
        return Some(PathBuf::from("/var/cache/topicfs"));
    }
    directories::cache()
}
