//! The segments in a partition's directory.
//!
//! Reading a directory is not atomic: a file that is renamed meanwhile may appear under neither name. A missing segment
//! looks like a gap of compaction, so its records would be hidden without an error. Such a listing is repeated.

use std::collections::HashSet;
use std::fs::Metadata;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use crate::format::names::{self, FileState, FileType};
use crate::log::LogError;
use crate::log::source::local::archived::{Archived, TakeSuperseded};
use crate::log::source::local::swaps::Swaps;
use crate::log::source::{Cost, SegmentInfo};
use crate::storage::files::{self, Stat, TIME_GRAIN, attached};
use crate::units::Offset;

/// How long a listing is repeated before it fails.
const LISTING_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(1);
/// A running cleaner renames its `.swap` file within this time. Readers that opened it before would get `ESTALE`.
const SWAP_TIME: Duration = Duration::from_millis(100);

/// Returns the offset after the last one of a `.swap` file; `None` if it is damaged.
type EndOfSwap<'a> = &'a dyn Fn(&SegmentInfo) -> Option<Offset>;

/// Lists the segments in `directory`: a broker's own, and archived ones that take their place.
pub(super) fn of_directory(
    directory: &Path,
    end_of_swap: EndOfSwap<'_>,
    take_superseded: TakeSuperseded<'_>,
) -> Result<Vec<SegmentInfo>, LogError> {
    let begun = Instant::now();
    loop {
        if let Some(segments) = list_once(directory, end_of_swap, take_superseded)? {
            return Ok(segments);
        }
        if begun.elapsed() > LISTING_TIMEOUT {
            let cause = io::Error::other("another program keeps renaming or deleting segments");
            return Err(LogError::io(directory, "list", cause));
        }
        std::thread::sleep(RETRY_PAUSE);
    }
}

/// Lists all uploads in a partition of a tiered store, also those that are not shown.
pub(super) fn uploads_in(directory: &Path) -> Result<Vec<SegmentInfo>, LogError> {
    let mut archived = Archived::default();
    segment_files(directory, |path| archived.note(path))?;
    Ok(archived.into_uploads())
}

/// Returns `None` if segments are being renamed or deleted.
fn list_once(
    directory: &Path,
    end_of_swap: EndOfSwap<'_>,
    take_superseded: TakeSuperseded<'_>,
) -> Result<Option<Vec<SegmentInfo>>, LogError> {
    // A change just after another one may leave the time as it is.
    let settled = change_time(directory).filter(|time| *time + TIME_GRAIN < SystemTime::now());
    let (mut segments, mut swaps, mut archived) = (Vec::new(), Swaps::default(), Archived::default());
    let files = segment_files(directory, |path| archived.note(path))?;
    let cost = if attached::is_far(directory) { Cost::Fetched } else { Cost::Local };
    let mut names = HashSet::with_capacity(files.len());
    for (name, path) in files {
        names.insert(name);
        let stat = match files::lstat(&path) {
            Ok(stat) if stat.is_file() => stat,
            Ok(_) => continue,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(LogError::io(&path, "stat", error)),
        };
        let segment = SegmentInfo { cost, ..segment_of(path, name.base, &stat) };
        match name.state {
            FileState::Live => segments.push(segment),
            FileState::Swap if is_being_swapped(directory, &stat) => return Ok(None),
            _ => swaps.note(name, &segment),
        }
    }
    swaps.resolve(&mut segments, end_of_swap);
    archived.take_superseded(take_superseded);
    archived.resolve(&mut segments);
    let is_unchanged = settled.is_some() && settled == change_time(directory);
    Ok((is_unchanged || still_has(directory, &names)?).then_some(segments))
}

/// Returns the logs and the files that decide about an interrupted compaction. Passes unknown names to `other`.
fn segment_files(
    directory: &Path,
    mut other: impl FnMut(&Path),
) -> Result<Vec<(names::SegmentFile, PathBuf)>, LogError> {
    let failed = |error| LogError::io(directory, "list", error);
    let mut found = Vec::new();
    for entry in files::read_dir(directory).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let Some(name) = entry.segment_file() else {
            other(&entry.path());
            continue;
        };
        if let (FileState::Live | FileState::Swap, FileType::Log) | (FileState::Cleaned, _) =
            (name.state, name.file_type)
        {
            found.push((name, entry.path()));
        }
    }
    Ok(found)
}

fn is_being_swapped(directory: &Path, swap: &Stat) -> bool {
    let is_young = swap.state.changed.elapsed().is_ok_and(|age| age < SWAP_TIME);
    is_young && directory.parent().is_some_and(files::is_locked)
}

fn change_time(directory: &Path) -> Option<SystemTime> {
    files::stat(directory).ok().map(|stat| stat.state.changed)
}

/// Lists the directory again and compares it with `names`. Ignores newly rolled segments, since they leave no gap.
fn still_has(directory: &Path, names: &HashSet<names::SegmentFile>) -> Result<bool, LogError> {
    let last = names.iter().map(|name| name.base).max();
    let again = segment_files(directory, |_| {})?.into_iter().map(|(name, _)| name);
    Ok(*names == again.filter(|name| last.is_none_or(|last| name.base <= last)).collect())
}

/// The log at `path` as a segment with the offsets from `base` on.
pub fn segment_at(path: PathBuf, base: Offset, metadata: &Metadata) -> SegmentInfo {
    segment_of(path, base, &metadata.into())
}

/// Like [`segment_at`], also for a member of an archive.
pub(crate) fn segment_of(path: PathBuf, base: Offset, stat: &Stat) -> SegmentInfo {
    SegmentInfo {
        base,
        path,
        id: stat.id.into(),
        len: stat.len(),
        changed: Some(stat.state.changed),
        cost: Cost::Local,
    }
}
