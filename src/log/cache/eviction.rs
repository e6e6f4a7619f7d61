//! Keeps the files of the disk cache within its limit.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::log::cache::EXTENSION;

/// Each check of the size looks at all files, so their number is limited too.
const MAX_FILES: usize = 100_000;
/// Earlier releases marked each directory of their cache with an empty file of this name.
const OLD_MARKER: &str = "fetched";

struct CachedFile {
    used: SystemTime,
    len: u64,
    path: PathBuf,
}

/// Deletes the files below `root` that were used longest ago, until they take at most `limit` bytes. Returns the limit, or
/// less if the disk is small.
pub(super) fn trim(root: &Path, limit: u64) -> u64 {
    let mut files = Vec::new();
    find_files(root, &mut files);
    files.sort_unstable_by_key(|file| file.used);
    let (mut total, mut count) = (files.iter().map(|file| file.len).sum::<u64>(), files.len());
    // The cache uses at most half of the space that is available to it, since other programs need the disk too.
    let free = root.ancestors().find_map(free_bytes);
    let limit = free.map_or(limit, |free| limit.min(total.saturating_add(free) / 2));
    for file in files {
        if total <= limit && count <= MAX_FILES {
            break;
        }
        if fs::remove_file(&file.path).is_ok() {
            (total, count) = (total - file.len, count - 1);
            // This fails unless the folder is empty now.
            let _ = file.path.parent().map(fs::remove_dir);
        }
    }
    limit
}

/// Adds the entries below a directory, and deletes the segments that earlier releases have cached there. Returns whether it
/// has deleted the directory with them.
fn find_files(directory: &Path, found: &mut Vec<CachedFile>) -> bool {
    let is_old = fs::metadata(directory.join(OLD_MARKER)).is_ok_and(|file| file.is_file() && file.len() == 0);
    let mut has_deleted = is_old;
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let (path, Ok(metadata)) = (entry.path(), entry.metadata()) else { continue };
        let has_extension = |extension: &str| path.extension().is_some_and(|own| own == extension);
        if metadata.is_dir() {
            has_deleted |= find_files(&path, found);
        } else if has_extension(EXTENSION) {
            let used = metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH);
            found.push(CachedFile { used, len: metadata.len(), path });
        } else if is_old && (has_extension("log") || has_extension("partial")) {
            let _ = fs::remove_file(path);
        }
    }
    if is_old {
        let _ = fs::remove_file(directory.join(OLD_MARKER));
    }
    has_deleted && fs::remove_dir(directory).is_ok()
}

/// Returns the space that an ordinary user can still fill. `None` if the file system doesn't report its size.
fn free_bytes(directory: &Path) -> Option<u64> {
    let space = rustix::fs::statvfs(directory).ok().filter(|space| space.f_blocks > 0)?;
    Some(space.f_bavail.saturating_mul(space.f_frsize))
}
