//! Keeps the files of the disk cache within its limit.
//!
//! The directory may hold the user's data too. So only files that topicfs has made are counted and deleted.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rustix::fs::statvfs;

use crate::storage::cache::room::free_in;
use crate::storage::error::LogError;

/// The extension of files with batches.
pub(super) const EXTENSION: &str = "cached";
/// The first bytes of files with measurements, and with key indexes.
const MAGICS: [&[u8; 7]; 2] = [b"topicfs", b"topkeys"];
/// Each check of the size looks at all files, so their number is limited too.
const MAX_FILES: usize = 100_000;
/// The folder of unpacked tar files.
pub(super) const WITH_HOLES: &str = "archives";
/// A name with fewer numbers may be the user's.
const MIN_NUMBERS: usize = 5;

/// The files that a cache holds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Content {
    /// Files in folders, whose names are at least [`MIN_NUMBERS`] numbers and [`EXTENSION`].
    #[default]
    Batches,
    /// Files whose names begin with an id of 32 digits, and whose content begins with one of [`MAGICS`].
    Measurements,
}

pub(super) struct CachedFile {
    pub(super) used: SystemTime,
    pub(super) len: u64,
    pub(super) path: PathBuf,
}

/// The files that have the name of an entry.
#[derive(Default)]
pub(super) struct Listing {
    pub(super) files: Vec<CachedFile>,
    /// The first error that may hide other files.
    pub(super) failure: Option<LogError>,
}

impl Listing {
    /// Notes the error of a call for `path`, unless another process has just deleted the path.
    fn check<T>(&mut self, path: &Path, result: io::Result<T>) -> Option<T> {
        match result {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                self.failure.get_or_insert_with(|| LogError::io(path, "list", error));
                None
            }
            result => result.ok(),
        }
    }
}

impl Content {
    fn has_name(self, name: &str) -> bool {
        match self {
            Self::Batches => name.rsplit_once('.').is_some_and(|(numbers, extension)| {
                let mut numbers = numbers.split('_');
                extension == EXTENSION && numbers.clone().count() >= MIN_NUMBERS && numbers.all(is_number)
            }),
            Self::Measurements => name.split_once('-').is_some_and(|(id, _)| id.len() == 32 && is_number(id)),
        }
    }

    /// Whether topicfs has made a file that has a fitting name. Other programs begin names with an MD5 hash too.
    pub(super) fn is_own(self, path: &Path) -> bool {
        let mut magic = [0; 7];
        // A process that was killed may have left a file without its header.
        let is_temporary = || {
            path.to_str()
                .and_then(|path| path.strip_suffix(".tmp")?.rsplit_once('.'))
                .is_some_and(|(_, number)| is_number(number))
        };
        self == Self::Batches
            || File::open(path).and_then(|mut file| file.read_exact(&mut magic)).is_ok()
                && (MAGICS.contains(&&magic) || magic == [0; 7] && is_temporary())
    }
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns the bytes that [`trim`] leaves free. They can be added before the cache has to be trimmed again.
pub(super) const fn headroom(limit: u64) -> u64 {
    limit / 32
}

/// Deletes the files in `root` that were used longest ago, until they are within `limit` bytes. Returns the limit, or less if
/// the disk is small.
pub(super) fn trim(root: &Path, content: Content, limit: u64) -> u64 {
    let mut files = files_in(root, content).files;
    files.sort_unstable_by_key(|file| file.used);
    let (mut total, mut count) = (files.iter().map(|file| file.len).sum::<u64>(), files.len());
    // The cache uses at most half of the space that is available to it, since other programs need the disk too.
    let free = root.ancestors().find_map(|above| free_in(statvfs(above)));
    let limit = free.map_or(limit, |free| limit.min(total.saturating_add(free) / 2));
    for file in files {
        if total <= limit - headroom(limit) && count <= MAX_FILES {
            break;
        }
        if !content.is_own(&file.path) || fs::remove_file(&file.path).is_ok() {
            (total, count) = (total - file.len, count - 1);
        }
        if content == Content::Batches {
            // This fails unless the folder is empty now.
            let _ = file.path.parent().map(fs::remove_dir);
        }
    }
    limit
}

/// Lists as much of `root` as can be read. It needn't exist.
pub(super) fn files_in(root: &Path, content: Content) -> Listing {
    let mut listing = Listing::default();
    find_files(root, content, &mut listing);
    listing
}

/// Adds the entries below a directory.
fn find_files(directory: &Path, content: Content, found: &mut Listing) {
    for entry in found.check(directory, fs::read_dir(directory)).into_iter().flatten() {
        let Some(entry) = found.check(directory, entry) else { continue };
        let Some(metadata) = found.check(directory, entry.metadata()) else { continue };
        let path = entry.path();
        if metadata.is_dir() && content == Content::Batches {
            find_files(&path, content, found);
        } else if metadata.is_file() && entry.file_name().to_str().is_some_and(|name| content.has_name(name))
        {
            let used = metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH);
            // An unpacked tar file has holes.
            let len = if directory.ends_with(WITH_HOLES) { metadata.blocks() * 512 } else { metadata.len() };
            found.files.push(CachedFile { used, len, path });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates files, trims the cache to nothing, and checks which of them stay.
    fn check(content: Content, files: &[(&str, &str, bool)]) {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name.replace("ID", &"a".repeat(32)));
        for (name, bytes, _) in files {
            fs::create_dir_all(path(name).parent().unwrap()).unwrap();
            fs::write(path(name), bytes).unwrap();
        }
        trim(root.path(), content, 0);
        for (name, _, stays) in files {
            assert_eq!(path(name).exists(), *stays, "{name}");
        }
    }

    #[test]
    fn files_of_the_user_are_never_deleted() {
        check(
            Content::Batches,
            &[
                ("c/t/0_1_2_3_ff.cached", "batches", false),
                ("c/t/0_1_2_3_ee_ff.cached", "batches", false),
                ("c/t/2026_12_31.cached", "text", true),
                ("c/t/0_1_2_3_ff_mine.cached", "text", true),
                ("c/t/notes.cached", "text", true),
                ("c/t/0_1_2_3_ff.log", "batches", true),
            ],
        );
        check(
            Content::Measurements,
            &[
                ("ID-times", "topicfs\x02", false),
                ("ID-keys-0-1", "topkeys\x01", false),
                ("ID-keys-0-1.77.tmp", "\0\0\0\0\0\0\0\0", false),
                ("ID-photo.jpg", "a picture", true),
                ("ID-photo.77.tmp", "a picture", true),
                ("ID-disk", "\0\0\0\0\0\0\0\0", true),
                ("notes", "topicfs is a file system", true),
                ("copy/ID-times", "topicfs\x02", true),
                ("mount.log", "text", true),
            ],
        );
    }
}
