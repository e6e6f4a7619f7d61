//! The directories that may take large files, and files without a name in them.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rustix::fs::{MemfdFlags, StatVfs, fstatvfs, memfd_create};

/// A disk with less free space counts as full.
const MIN_FREE_BYTES: u64 = 16 << 20;

/// Where fetched and unpacked segments are stored.
#[derive(Debug, Clone)]
pub struct Room {
    /// The first of these directories that can be written to is used. It is created for the user alone if it is missing.
    /// Without any, nothing outlives the process.
    pub directories: Vec<PathBuf>,
    /// The largest total size in bytes.
    pub limit_bytes: u64,
    /// How long fetched records stay.
    pub lifetime: Lifetime,
}

/// How long the cache keeps fetched records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lifetime {
    /// Their files have no name. They go with the process, or when they were not read for `max_age`.
    Process { max_age: Duration },
    /// Their files have names, so later processes find them.
    Lasting,
}

impl Default for Room {
    fn default() -> Self {
        let lifetime = Lifetime::Process { max_age: Duration::MAX };
        Self { directories: vec![std::env::temp_dir()], limit_bytes: 8 << 30, lifetime }
    }
}

/// Creates a file without a name in the first directory that takes it, and whose disk is not full. The system removes it when it is closed, even after a crash.
///
/// Without a directory, the one for temporary files takes it, or else the memory.
pub(crate) fn nameless_in(directories: &[PathBuf]) -> io::Result<File> {
    let Some((last, others)) = directories.split_last() else {
        let in_memory = |_| Ok(memfd_create("topicfs", MemfdFlags::CLOEXEC)?.into());
        return create_nameless(&std::env::temp_dir()).or_else(in_memory);
    };
    let file = others
        .iter()
        .find_map(|directory| nameless_with_space(directory))
        .map_or_else(|| create_nameless(last), Ok);
    file.map_err(|error| io::Error::new(error.kind(), format!("in {}: {error}", last.display())))
}

/// Creates a file without a name, unless the directory refuses it or its disk is full.
pub(super) fn nameless_with_space(directory: &Path) -> Option<File> {
    let has_space = |file: &File| free_in(fstatvfs(file)).is_none_or(|free| free >= MIN_FREE_BYTES);
    create_nameless(directory).ok().filter(has_space)
}

/// Returns the space that an ordinary user can still fill. `None` if the file system doesn't report its size.
pub(super) fn free_in(space: rustix::io::Result<StatVfs>) -> Option<u64> {
    let space = space.ok().filter(|space| space.f_blocks > 0)?;
    Some(space.f_bavail.saturating_mul(space.f_frsize))
}

fn create_nameless(directory: &Path) -> io::Result<File> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    let mut options = OpenOptions::new();
    if let Ok(file) = options.read(true).write(true).mode(0o600).custom_flags(libc::O_TMPFILE).open(directory)
    {
        return Ok(file);
    }
    // Not all file systems can create a file without a name.
    let (file, path) = create_temporary(&directory.join("unpacked"))?;
    std::fs::remove_file(path)?;
    Ok(file)
}

/// Creates the file `PATH.NUMBER.tmp`, with a number that no other thread or process uses.
pub(super) fn create_temporary(path: &Path) -> io::Result<(File, PathBuf)> {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    loop {
        let count = COUNT.fetch_add(1, Ordering::Relaxed);
        let path = path.with_extension(format!("{}{count:09}.tmp", std::process::id()));
        match OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(&path) {
            // Processes in different containers may have the same id.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            file => return Ok((file?, path)),
        }
    }
}
