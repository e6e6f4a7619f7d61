//! Lists and deletes the entries that any process has left in a cache directory. A running process fetches again what it misses.
//!
//! ```text
//! CACHE/clusters/CLUSTER-ID/TOPIC-ID/*.cached
//! CACHE/clusters/objects/BUCKET-ID…/*.cached
//! CACHE/clusters/archives/ARCHIVE-ID….cached
//! CACHE/clusters/ID.source        a symbolic link whose target is the name of the source
//! CACHE/clusters/topicfs-oldest   an empty file that is at least as old as the oldest entry
//! ```

use std::collections::{BTreeMap, HashSet};
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use crate::storage::cache::eviction::{CachedFile, Content, Listing, WITH_HOLES, files_in};
use crate::storage::error::LogError;

/// The folder of all entries that have records.
pub(super) const FETCHED: &str = "clusters";
/// The folder in it for the ranges of objects.
pub(crate) const OBJECTS: &str = "objects";
/// The length of the id of a bucket or a tar file.
const ID_DIGITS: usize = 16;
const LABEL_SUFFIX: &str = ".source";
/// The beginning of a label's target. It tells a label from a link of the user, and keeps it from leading anywhere.
const LABEL_MARK: &str = "topicfs:";
const OLDEST_MARKER: &str = "topicfs-oldest";
/// Fewer entries are listed in a few milliseconds, so they get no [`OLDEST_MARKER`].
const MANY_ENTRIES: usize = 1000;

/// The name of a source.
#[derive(Debug)]
pub(super) struct Label {
    id: String,
    name: String,
}

/// The size and the age of some entries.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Usage {
    pub(crate) bytes: u64,
    /// The shortest and the longest time for which an entry has been unused. `None` without entries.
    pub(crate) unused: Option<(Duration, Duration)>,
}

/// All entries of a cache directory.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    /// By the name of their source, or by its id if its label is missing.
    pub(crate) records: BTreeMap<String, Usage>,
    /// Sizes, times, hashes of keys, and schemas.
    pub(crate) measurements: Usage,
}

/// Lists a cache directory, which needn't exist.
pub(crate) fn list(directory: &Path) -> Result<Contents, LogError> {
    let root = directory.join(FETCHED);
    let measurements = measurements(directory);
    let records = files_in(&root, Content::Batches);
    if let Some(error) = measurements.failure.or(records.failure) {
        return Err(error);
    }
    let mut contents = Contents::default();
    let names = labels_in(&root);
    for file in records.files {
        let id = source_id(&root, &file.path);
        contents.records.entry(names.get(&id).cloned().unwrap_or(id)).or_default().add(&file);
    }
    measurements.files.iter().for_each(|file| contents.measurements.add(file));
    Ok(contents)
}

/// Deletes the records that were not used for `age`. Each command calls this, so it lists a large cache only if one may be due.
pub(crate) fn expire(directory: &Path, age: Duration) -> Result<(), LogError> {
    let root = directory.join(FETCHED);
    match fs::symlink_metadata(root.join(OLDEST_MARKER)).and_then(|marker| marker.modified()) {
        Ok(oldest) if oldest.elapsed().is_ok_and(|unused| unused < age) => Ok(()),
        // A cache that can't be entered is another user's, or no directory.
        Err(error) if error.kind() != ErrorKind::NotFound => Ok(()),
        _ => remove_records(&root, age),
    }
}

/// Deletes all entries. Other files in the directory stay.
pub(crate) fn clear(directory: &Path) -> Result<(), LogError> {
    let Listing { files, failure } = measurements(directory);
    let of_records = remove_records(&directory.join(FETCHED), Duration::ZERO);
    files.iter().map(|file| remove(&file.path)).fold(failure.map_or(of_records, Err), Result::and)
}

/// Deletes as many of the old records as it can, and returns the first error.
fn remove_records(root: &Path, age: Duration) -> Result<(), LogError> {
    let labels = labels_in(root);
    let Listing { files, failure } = files_in(root, Content::Batches);
    let (old, kept): (Vec<_>, Vec<_>) = files.into_iter().partition(|file| unused_for(file) >= age);
    let mut result = failure.map_or(Ok(()), Err);
    for file in old {
        result = result.and(remove(&file.path));
        // This ends at the first folder that isn't empty.
        let _ =
            file.path.ancestors().skip(1).take_while(|folder| *folder != root).try_for_each(fs::remove_dir);
    }
    // The records that are left keep their labels, and the next command tries again.
    result?;
    mark_oldest(root, &kept);
    let needed: HashSet<_> = kept.iter().map(|file| source_id(root, &file.path)).collect();
    labels.keys().filter(|id| !needed.contains(*id)).try_for_each(|id| remove(&label_path(root, id)))
}

/// Gives the marker the time of the oldest entry. Entries only get later times, so using them needs no update.
/// If this fails, the next command lists the cache again.
fn mark_oldest(root: &Path, entries: &[CachedFile]) {
    let path = root.join(OLDEST_MARKER);
    let _ = fs::remove_file(&path);
    if entries.len() >= MANY_ENTRIES {
        let oldest = entries.iter().map(|file| file.used).fold(SystemTime::now(), Ord::min);
        let _ = File::create_new(path).and_then(|marker| marker.set_modified(oldest));
    }
}

impl Label {
    pub(super) fn new(id: &str, name: String) -> Self {
        Self { id: id.to_owned(), name }
    }

    /// Does nothing if the source has a name already.
    pub(super) fn write(&self, root: &Path) {
        let _ = std::os::unix::fs::symlink(format!("{LABEL_MARK}{}", self.name), label_path(root, &self.id));
    }
}

impl Usage {
    fn add(&mut self, file: &CachedFile) {
        let age = unused_for(file);
        let (shortest, longest) = self.unused.unwrap_or((age, age));
        self.unused = Some((shortest.min(age), longest.max(age)));
        self.bytes += file.len;
    }
}

/// A time in the future counts like one in the past. Otherwise a wrong clock could keep records for years.
fn unused_for(file: &CachedFile) -> Duration {
    SystemTime::now().duration_since(file.used).unwrap_or_else(|ahead| ahead.duration())
}

fn measurements(directory: &Path) -> Listing {
    let mut listing = files_in(directory, Content::Measurements);
    listing.files.retain(|file| Content::Measurements.is_own(&file.path));
    listing
}

fn source_id(root: &Path, entry: &Path) -> String {
    let mut names = entry.strip_prefix(root).unwrap_or(entry).iter().map(|name| name.to_string_lossy());
    match names.next().unwrap_or_default() {
        folder if folder == OBJECTS || folder == WITH_HOLES => {
            names.next().unwrap_or_default().chars().take(ID_DIGITS).collect()
        }
        cluster => cluster.into_owned(),
    }
}

fn label_path(root: &Path, id: &str) -> PathBuf {
    root.join(format!("{id}{LABEL_SUFFIX}"))
}

/// Returns the names of sources by their ids.
fn labels_in(root: &Path) -> BTreeMap<String, String> {
    let label = |file: fs::DirEntry| {
        let id = file.file_name().to_str()?.strip_suffix(LABEL_SUFFIX)?.to_owned();
        Some((id, fs::read_link(file.path()).ok()?.to_str()?.strip_prefix(LABEL_MARK)?.to_owned()))
    };
    fs::read_dir(root).into_iter().flatten().flatten().filter_map(label).collect()
}

fn remove(path: &Path) -> Result<(), LogError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(LogError::io(path, "delete", error)),
        _ => Ok(()),
    }
}
