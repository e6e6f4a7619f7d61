//! Saves runs of sealed segments in the cache, for the next mount.
//!
//! A file's name contains the id of the partition's directory, and the first and last base offset. The file itself says
//! exactly for which segments it is valid.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use zerocopy::{FromBytes, IntoBytes};

use super::entry::Entry;
use super::run::{CoveredSegment, Run};
use super::sorted_file::{SortedFile, StoredSegment};
use super::space::KeySpace;
use crate::log::partition::Partition;
use crate::log::segment::{LogFile, Segment};
use crate::log::sidecar::{FileIdentity, Sidecars, open_if_final};
use crate::log::source::SegmentId;
use crate::storage::cache::open_file;
use crate::storage::files;
use crate::units::Offset;

/// The file in which a run will be saved.
pub(super) struct SavedRun<'a> {
    cache: &'a Sidecars,
    path: PathBuf,
    covers: Vec<StoredSegment>,
}

impl<'a> SavedRun<'a> {
    /// The file for a run. `None` if its segments can't be identified later.
    pub(super) fn of(
        cache: &'a Sidecars,
        partition: &Partition,
        segments: &[Arc<Segment>],
        covers: &[CoveredSegment],
    ) -> Option<Self> {
        let mut known = Vec::with_capacity(covers.len());
        for cover in covers {
            // Segments that retention has deleted are not needed.
            let Some(segment) = segments.iter().find(|segment| segment.uid == cover.uid) else { continue };
            // Fetched segments have entries of their own, see `SavedSegment`.
            if segment.is_fetched() {
                return None;
            }
            let (file, _) = segment.open().ok()?;
            let base = u64::try_from(segment.base.0).ok()?;
            known.push(StoredSegment { base: base.into(), file: FileIdentity::of(&file).ok()? });
        }
        let (first, last) = (known.first()?.base.get(), known.last()?.base.get());
        let path = cache.directory().join(format!("{}{first:x}-{last:x}", prefix(partition)?));
        Some(Self { cache, path, covers: known })
    }

    /// Writes the entries of the run. Returns the file and its path.
    pub(super) fn write(
        self,
        count: u64,
        entries: impl Iterator<Item = io::Result<Entry>>,
    ) -> io::Result<(SortedFile, PathBuf)> {
        let Self { cache, path, covers } = self;
        let file = cache.replace(&path, |file| SortedFile::write(file, &covers, count, entries))?;
        Ok((file, path))
    }
}

/// The entries of one segment of an archive. Such a segment is only recognised once it is fetched, so it can't use a [`SavedRun`].
pub(super) struct SavedSegment<'a> {
    cache: &'a Sidecars,
    file: LogFile,
}

impl<'a> SavedSegment<'a> {
    /// Changes with the format of an entry, and with the hash.
    const KIND: &'static str = "keys5";

    /// `None` if the segment isn't fetched, or can't be recognised later.
    pub(super) fn new(cache: &'a Sidecars, segment: &Segment) -> Option<Self> {
        let (file, _) = segment.is_fetched().then(|| open_if_final(segment))??;
        Some(Self { cache, file })
    }

    pub(super) fn load(&self) -> Option<Vec<Entry>> {
        Some(<[Entry]>::ref_from_bytes(self.cache.load(&self.file, Self::KIND)?.bytes()).ok()?.to_vec())
    }

    pub(super) fn save(&self, entries: &[Entry]) {
        if let Err(error) = self.cache.save(&self.file, Self::KIND, entries.as_bytes()) {
            tracing::debug!(%error, "the keys of a segment could not be saved");
        }
    }
}

/// Loads the saved runs of a partition that match its current segments. Deletes the others.
pub(super) fn load(
    space: &Arc<KeySpace>,
    cache: &Sidecars,
    partition: &Partition,
    segments: &[Arc<Segment>],
) -> Vec<Run> {
    let mut runs: Vec<Run> = Vec::new();
    let Some(prefix) = prefix(partition) else { return runs };
    for path in cache.paths_with(&prefix) {
        let Ok((file, _)) = open_file(&path) else { continue };
        let found =
            SortedFile::open(file).ok().and_then(|(file, covers)| Some((file, fit(&covers, segments)?)));
        let Some((file, covers)) = found else {
            let _ = fs::remove_file(&path);
            continue;
        };
        let is_new = |cover: &CoveredSegment| !runs.iter().any(|run| run.covers(cover.uid));
        if covers.iter().all(is_new) {
            runs.push(Run::in_file(space, covers, file, Some(path)));
        }
    }
    runs
}

/// Returns the segments of a saved file if none of them has changed. Segments at its beginning may have been deleted.
fn fit(covered: &[StoredSegment], segments: &[Arc<Segment>]) -> Option<Vec<CoveredSegment>> {
    let first = segments.first()?.base;
    let mut covers = Vec::with_capacity(covered.len());
    for StoredSegment { base, file } in covered {
        let base = Offset(i64::try_from(base.get()).ok()?);
        if base < first {
            continue;
        }
        let at = segments.binary_search_by_key(&base, |segment| segment.base).ok()?;
        let segment = segments.get(at).filter(|segment| file.is_of(segment.id) && !segment.is_active())?;
        let (opened, _) = segment.open().ok()?;
        if FileIdentity::of(&opened).ok()? != *file {
            return None;
        }
        covers.push(CoveredSegment::of(segment));
    }
    let is_one_stretch = covers.first().is_some_and(|cover| {
        let from = segments.partition_point(|segment| segment.base < cover.base);
        let stretch = segments.iter().skip(from).map(|segment| CoveredSegment::of(segment));
        covers.iter().copied().eq(stretch.take(covers.len()))
    });
    is_one_stretch.then_some(covers)
}

fn prefix(partition: &Partition) -> Option<String> {
    let directory = files::stat(partition.origin.local()?).ok()?.id;
    Some(prefix_of(SegmentId::from(directory)))
}

/// Returns the beginning of the names of a partition's files.
pub(super) fn prefix_of(id: SegmentId) -> String {
    format!("{:032x}-keys-", u128::from_be_bytes(id.0))
}
