//! Locks data directories for writing, and closes them.

use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use crate::config::Config;
use crate::format::names;
use crate::jobs::observer::Observer;
use crate::log::LogError;
use crate::log::source::local::data_directories;
use crate::storage::files::disk::{self, SystemDisk};
use crate::write::append::closing::close_before_exit;
use crate::write::append::lock::{DirectoryLock, LockError};
use crate::write::append::owned::{OwnError, OwnedDirectory};
use crate::write::append::written_down::Checkpoints;

/// How long closing logs may take: longer than a disk needs to write its cache.
const CLOSING_TIME: Duration = Duration::from_secs(60);

/// Locks the data directories of a SOURCE.
///
/// # Errors
/// If another process has locked a directory.
pub(super) fn lock(source: &str, config: &Config) -> anyhow::Result<Vec<OwnedDirectory>> {
    lock_making_room(source, config, |_| Ok(false))
}

/// Like [`lock`]. While a directory is too full to be locked, `make_room` is called for it, until it returns false.
pub(in crate::jobs) fn lock_making_room(
    source: &str,
    config: &Config,
    make_room: impl Fn(&Path) -> anyhow::Result<bool>,
) -> anyhow::Result<Vec<OwnedDirectory>> {
    let limits = config.options.of_source().limits;
    let directories = data_directories(source)?;
    let open = |path: &PathBuf| loop {
        match OwnedDirectory::open(path, Arc::new(SystemDisk), limits) {
            Err(
                OwnError::Lock(LockError::Io { source, .. }) | OwnError::Log(LogError::Io { source, .. }),
            ) if disk::lacks_space(&source) && make_room(path)? => {}
            opened => return anyhow::Ok(opened?),
        }
    };
    directories.iter().map(open).collect()
}

/// For dry runs: makes the checks of [`lock`] without a change. Returns the data directories.
///
/// # Errors
/// Like [`lock`], except that a broker may be running.
pub(super) fn check_lock(source: &str, observer: Observer<'_>) -> anyhow::Result<Vec<PathBuf>> {
    let directories = data_directories(source)?;
    for directory in &directories {
        Checkpoints::read_for_writing(directory)?;
        if DirectoryLock::is_taken(directory) {
            observer.warn(format_args!(
                "{} is locked by a broker or a mount: stop that before you run the command without --dry-run",
                directory.display()
            ));
        }
        if disk::is_full(directory) {
            observer.warn(format_args!(
                "the disk of {} is full: `topicfs clean` can still delete expired segments. Any other change \
                 needs a little free space, so do that first, or move some other file off that disk",
                directory.display()
            ));
        }
    }
    Ok(directories)
}

/// Closes all data directories that are still open. The process must end next. It does so even if a disk doesn't answer.
pub(crate) fn close_all() {
    let (running, ended) = mpsc::channel::<()>();
    let close = move || {
        close_before_exit();
        drop(running);
    };
    if std::thread::Builder::new().spawn(close).is_ok() {
        let _ = ended.recv_timeout(CLOSING_TIME);
    }
}

/// Calls [`close_all`] when it is dropped. The threads of a mount may still hold the directories after an error or a panic.
pub(crate) struct ClosingAtExit;

impl Drop for ClosingAtExit {
    fn drop(&mut self) {
        close_all();
    }
}

/// Waits until the process of an unmounted file system has closed its logs. Then a broker may start.
pub(crate) fn wait_until_closed(source: &str, observer: Observer<'_>) {
    const CHECK_INTERVAL: Duration = Duration::from_millis(5);
    let begun = Instant::now();
    for directory in data_directories(source).unwrap_or_default() {
        while DirectoryLock::is_taken(&directory) {
            if begun.elapsed() > CLOSING_TIME {
                observer.warn(format_args!("{}: logs are still being closed", directory.display()));
                return;
            }
            std::thread::sleep(CHECK_INTERVAL);
        }
    }
}

/// Returns the first data directory whose logs were not closed cleanly.
pub(crate) fn first_unclean(source: &str) -> Option<PathBuf> {
    // If another process has locked the directory, it has removed the clean-shutdown file.
    let is_closed = |path: &Path| path.join(names::CLEAN_SHUTDOWN).exists() || DirectoryLock::is_taken(path);
    data_directories(source).ok()?.into_iter().find(|path| !is_closed(path))
}
