//! Finds the access for a new file in a directory that we write to, from the files that are there.
//!
//! | new file | gets the access of |
//! |---|---|
//! | one that will replace another | that file |
//! | one of a segment | the segment's log, or else the newest log; and no more than the newest file of its own type |
//! | any other beside logs | the newest log |
//! | any other | the checkpoints and metadata files beside it |

use std::io;
use std::path::{Path, PathBuf};

use crate::format::names::{self, FileType, SegmentFile};
use crate::storage::files::access::Access;
use crate::storage::files::{directory_of, read_dir};

/// Returns the access for a new file; `None` if it has no neighbours.
///
/// # Errors
/// If the directory can't be listed, or a neighbour's access can't be read.
pub(super) fn access_for(path: &Path) -> io::Result<Option<Access>> {
    let suffix = path.extension().and_then(|suffix| suffix.to_str());
    let is_unfinished = matches!(suffix, Some("tmp" | "cleaned" | "swap"));
    let whole = if is_unfinished { path.with_extension("") } else { path.to_owned() };
    let models = || if is_unfinished && is_file(&whole) { Ok(vec![whole.clone()]) } else { models(&whole) };
    let access = match Access::of_all(models()?) {
        // Retention or compaction has just renamed a neighbour.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Access::of_all(models()?)?,
        access => access?,
    };
    // Only compaction knows which segments a new one is made from. It gives the access when the file is complete.
    let most = if suffix == Some("cleaned") { 0 } else { 0o777 };
    Ok(access.map(|access| access.for_new_file().within(most)))
}

/// Returns the newest log in a partition's directory; `None` if there is none, or the directory can't be listed.
pub(crate) fn newest_log(directory: &Path) -> Option<PathBuf> {
    newest(directory, &segment_files(directory).ok()?, FileType::Log)
}

fn models(path: &Path) -> io::Result<Vec<PathBuf>> {
    let directory = directory_of(path);
    let new = path.file_name().and_then(|name| SegmentFile::parse(name.to_str()?));
    let files = segment_files(directory)?;
    let own_log = new.map(|new| directory.join(SegmentFile::live(new.base, FileType::Log).to_string()));
    if let Some(log) = own_log.filter(|log| is_file(log)).or_else(|| newest(directory, &files, FileType::Log))
    {
        let of_type = new
            .filter(|new| new.file_type != FileType::Log)
            .and_then(|new| newest(directory, &files, new.file_type));
        return Ok(std::iter::once(log).chain(of_type).collect());
    }
    let others = [names::LEADER_EPOCHS, names::PARTITION_METADATA, names::META_PROPERTIES];
    let small = names::OFFSET_CHECKPOINTS.into_iter().chain(others).map(|name| directory.join(name));
    Ok(small.filter(|path| is_file(path)).collect())
}

/// The regular files of segments that are in use.
fn segment_files(directory: &Path) -> io::Result<Vec<SegmentFile>> {
    let regular = read_dir(directory)?
        .flatten()
        .filter(|entry| entry.file_type().is_ok_and(rustix::fs::FileType::is_file));
    let files = regular.filter_map(|entry| entry.segment_file());
    Ok(files.filter(|file| *file == SegmentFile::live(file.base, file.file_type)).collect())
}

fn newest(directory: &Path, files: &[SegmentFile], file_type: FileType) -> Option<PathBuf> {
    let newest = files.iter().filter(|file| file.file_type == file_type).max_by_key(|file| file.base)?;
    Some(directory.join(newest.to_string()))
}

fn is_file(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|metadata| metadata.is_file())
}
