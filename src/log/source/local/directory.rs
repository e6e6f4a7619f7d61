//! Lists the partitions of one data directory, and keeps the last listing.
//!
//! Each directory is listed by itself, so that one that doesn't answer hides no change of the others. A local directory is checked by each
//! request. One that may stop answering is checked by its own thread, at most once a second. So is a local directory with a
//! partition on a remote file system.
//!
//! A partition that can't be read is listed too. Otherwise `cat TOPIC/*/log` would leave it out without an error.

use std::collections::{HashMap, HashSet};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::{Mutex, RwLock};

use crate::format::names::{self, Kind, PartitionDir};
use crate::format::properties::Properties;
use crate::log::problem::{Kind as ProblemKind, Problem};
use crate::log::source::local::roots::{Root, label_of, state_of};
use crate::log::source::local::tiered::{self, TieredPartition};
use crate::log::source::spec::MAX_PROPERTIES_BYTES;
use crate::log::source::{Origin, PartitionInfo, PartitionList};
use crate::storage::files::remote;
use crate::storage::files::{self, FileId, TIME_GRAIN, attached};
use crate::threads::side_threads::SideThread;

/// From this number of names on, several threads examine a data directory, since they mostly wait for the disk.
const WORTH_THREADS: usize = 512;
const LISTING_THREADS: usize = 8;
/// How often a remote directory is checked.
const LOOK_AT_REMOTE: Duration = Duration::from_secs(1);
/// How long a request waits for the check of a remote directory before it uses the last listing.
const PATIENCE: Duration = Duration::from_millis(100);

/// A data directory, a partition or a segment.
#[derive(Debug)]
pub(super) struct Directory {
    pub(super) root: Root,
    pub(super) path: Arc<Path>,
    follow_symlinks: bool,
    found: RwLock<Option<Arc<DirectoryListing>>>,
    /// Locked by the thread that lists it.
    listing: Mutex<()>,
    looked: Mutex<Option<Instant>>,
    /// Counts the changes by this process. The directory's time may not show one that follows a listing closely.
    own_changes: AtomicU64,
}

/// The partitions of a directory, and the states of the directories that they were found in.
#[derive(Debug, Default)]
struct DirectoryListing {
    list: Arc<PartitionList>,
    states: Vec<(PathBuf, Option<(FileId, SystemTime)>)>,
    /// Whether the next check of the directory may hang.
    may_hang: bool,
    at: Option<Instant>,
    is_settled: bool,
    /// [`Directory::own_changes`] before the listing began.
    own_changes: u64,
}

impl Directory {
    pub(super) fn new(root: Root, follow_symlinks: bool) -> Self {
        let path = Arc::from(root.path());
        let (found, listing, looked) = (RwLock::default(), Mutex::default(), Mutex::default());
        Self { root, path, follow_symlinks, found, listing, looked, own_changes: AtomicU64::new(0) }
    }

    fn found(&self) -> Option<Arc<DirectoryListing>> {
        self.found.read().clone()
    }

    /// Returns the current partitions. Waits for the first listing, and for local directories. The listing of another
    /// directory may be a second old.
    pub(super) fn look(self: &Arc<Self>) -> Arc<PartitionList> {
        match self.found() {
            Some(found) if !found.may_hang => {
                if self.is_current(&found) {
                    return found.list.clone();
                }
                self.list();
            }
            Some(found) if self.was_just_looked_at() => return found.list.clone(),
            Some(_) => {
                let directory = self.clone();
                SideThread::List(Arc::as_ptr(self).addr()).ask(PATIENCE, move || {
                    if !directory.was_just_looked_at() {
                        directory.list();
                    }
                });
            }
            None => self.list(),
        }
        self.found().map(|found| found.list.clone()).unwrap_or_default()
    }

    /// Makes the next request list the directory, even if it was just listed.
    pub(super) fn look_again(&self) {
        self.own_changes.fetch_add(1, Ordering::Release);
        *self.looked.lock() = None;
    }

    fn is_current(&self, listing: &DirectoryListing) -> bool {
        listing.own_changes == self.own_changes.load(Ordering::Acquire) && listing.is_current()
    }

    fn was_just_looked_at(&self) -> bool {
        let looked = self.looked.lock();
        looked.is_some_and(|at| at.elapsed() < LOOK_AT_REMOTE)
    }

    /// Lists the directory, unless it is unchanged.
    fn list(&self) {
        let _one_at_a_time = self.listing.lock();
        let last = self.found();
        if !last.as_ref().is_some_and(|last| self.is_current(last)) {
            let last = last.map(|last| last.list.clone()).unwrap_or_default();
            let own_changes = self.own_changes.load(Ordering::Acquire);
            let found = DirectoryListing::of(&self.root, self.follow_symlinks, &last);
            *self.found.write() = Some(Arc::new(DirectoryListing { own_changes, ..found }));
        }
        *self.looked.lock() = Some(Instant::now());
    }
}

impl DirectoryListing {
    /// If a data directory can't be listed, it keeps the partitions of the `last` listing.
    fn of(root: &Root, follow_symlinks: bool, last: &PartitionList) -> Self {
        let path = root.path();
        let (mut found, mut list, mut devices) = (Self::default(), PartitionList::default(), Vec::new());
        match root {
            Root::DataDirectory(..) => {
                found.states.push((path.to_owned(), state_of(path)));
                let partitions = partitions_in(path, follow_symlinks, &mut list).unwrap_or_else(|error| {
                    note_unlisted(path, &error, &mut list);
                    let kept = last.partitions.iter().filter(|_| error.kind() != io::ErrorKind::NotFound);
                    let device =
                        |partition: &PartitionInfo| last.remote.get(partition.origin.path()).copied();
                    kept.map(|one| PartitionOnDevice { device: device(one), partition: one.clone() })
                        .collect()
                });
                for PartitionOnDevice { partition, device } in partitions {
                    list.partitions.push(partition);
                    devices.push(device);
                }
                // Listings of all sources wait for this call, so it must not wait for a bucket.
                list.cluster_id = (!attached::is_far(path)).then(|| cluster_id(path)).flatten();
                found.note_states(&list);
            }
            // A partition or segment that the user named stays in the list, whatever happens to it.
            Root::Partition(partition, _) => {
                list.partitions.push(partition.clone());
                found.is_settled = true;
            }
            Root::Files => found.is_settled = true,
        }
        list.remote = remote_devices(path, &list.partitions, &devices);
        found.may_hang = !list.remote.is_empty() && !found.states.is_empty();
        found.list = Arc::new(list);
        found.at = Some(Instant::now());
        found
    }

    fn is_current(&self) -> bool {
        let is_fresh = self.is_settled || self.at.is_some_and(|at| at.elapsed() < TIME_GRAIN);
        is_fresh && self.states.iter().all(|(path, state)| state_of(path) == *state)
    }

    /// Notes the other directories that change when partitions are created or deleted, and whether a change may have been missed.
    fn note_states(&mut self, list: &PartitionList) {
        // The topics of a tiered store are directories of their own.
        let parents: HashSet<&Path> =
            list.partitions.iter().filter_map(|partition| partition.origin.path().parent()).collect();
        let stores = parents.into_iter().filter(|parent| tiered::partitions(parent).is_some());
        let others = stores.chain(list.unlisted.iter().map(|(path, _)| path.as_path()));
        let others: Vec<_> = others.map(|path| (path.to_owned(), state_of(path))).collect();
        self.states.extend(others);
        // A change of permissions shows in the directory's state. Other causes of an error can end without changing it.
        let is_lasting = |kind: &io::ErrorKind| *kind == io::ErrorKind::PermissionDenied;
        let is_settled = |state: &Option<(FileId, SystemTime)>| {
            state.is_none_or(|(_, time)| time.elapsed().is_ok_and(|age| age > TIME_GRAIN))
        };
        self.is_settled = self.states.iter().all(|(_, state)| is_settled(state))
            && list.unlisted.iter().all(|(_, kind)| is_lasting(kind));
    }
}

/// The devices of the partitions on remote file systems, and of `root`. Each device is asked once.
fn remote_devices(
    root: &Path,
    partitions: &[PartitionInfo],
    devices: &[Option<u64>],
) -> HashMap<PathBuf, u64> {
    let mut known: HashMap<u64, bool> = HashMap::new();
    let own = (root, files::stat(root).ok().map(|stat| stat.id.dev));
    let paths = partitions.iter().map(|partition| partition.origin.path());
    let all = std::iter::once(own).chain(paths.zip(devices.iter().copied()));
    let mut is_remote =
        |device, path| *known.entry(device).or_insert_with(|| remote::note_device(device, path));
    all.filter_map(|(path, device)| Some((path, device?)))
        .filter(|(path, device)| is_remote(*device, path))
        .map(|(path, device)| (path.to_owned(), device))
        .collect()
}

/// A partition directory and its device.
struct PartitionOnDevice {
    partition: PartitionInfo,
    device: Option<u64>,
}

impl PartitionOnDevice {
    fn of_broker(dir: PartitionDir, path: &Path, directory: Option<FileId>) -> Self {
        let label = label_of(&dir);
        // The checkpoints apply to the partition itself, not to its leftovers.
        let (distinction, has_bounds) = match dir.kind {
            Kind::Current => (None, true),
            Kind::Delete { id } | Kind::Future { id } | Kind::Stray { id } => (Some(id), false),
        };
        let (name, origin, id) =
            (dir.partition, Origin::Directory(path.to_owned()), directory.map(Into::into));
        let partition = PartitionInfo { name, label, distinction, origin, id, has_bounds };
        Self { partition, device: directory.map(|directory| directory.dev) }
    }

    fn of_store(found: TieredPartition) -> Self {
        let TieredPartition { partition, topic_id, path } = found;
        let directory = files::stat(&path).ok().map(|stat| stat.id);
        let partition = PartitionInfo {
            label: partition.partition.to_string(),
            name: partition,
            distinction: Some(topic_id.to_string()),
            id: directory.map(Into::into),
            origin: Origin::Directory(path),
            has_bounds: false,
        };
        Self { partition, device: directory.map(|directory| directory.dev) }
    }
}

/// Returns the partitions in the data directory at `path`. Adds problems with its entries to `list`.
fn partitions_in(
    path: &Path,
    follow_symlinks: bool,
    list: &mut PartitionList,
) -> io::Result<Vec<PartitionOnDevice>> {
    let entries = files::read_dir(path)?;
    if let Some(partitions) = tiered::partitions(&files::real(path)) {
        return Ok(partitions.into_iter().map(PartitionOnDevice::of_store).collect());
    }
    let mut names = entries.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<OsString>>>()?;
    names.sort_unstable();
    let mut found = Vec::with_capacity(names.len());
    for (name, classified) in names.iter().zip(classify_all(path, &names, follow_symlinks)) {
        match classified {
            DirectoryEntry::Partitions(partitions) => found.extend(partitions),
            DirectoryEntry::Unreadable(partitions, error) => {
                note_unlisted(&path.join(name), &error, list);
                found.extend(partitions);
            }
            DirectoryEntry::Foreign(cause) => {
                list.problems.push(Problem::of_file(&path.join(name), ProblemKind::Foreign, cause));
            }
        }
    }
    Ok(found)
}

fn note_unlisted(path: &Path, error: &io::Error, list: &mut PartitionList) {
    list.problems.push(Problem::of_file(path, ProblemKind::Unreadable, format!("can't be listed: {error}")));
    list.unlisted.push((path.to_owned(), error.kind()));
}

/// An entry of a data directory.
enum DirectoryEntry {
    /// One partition, those of a topic in a tiered store, or none for a file.
    Partitions(Vec<PartitionOnDevice>),
    /// A directory that can't be listed, with the partitions that its name stands for.
    Unreadable(Vec<PartitionOnDevice>, io::Error),
    /// Something that is ignored, with the reason.
    Foreign(&'static str),
}

/// Calls [`classify`] for each name. Uses several threads for many names, which halves the time on a cold disk.
fn classify_all(path: &Path, names: &[OsString], follow_symlinks: bool) -> Vec<DirectoryEntry> {
    let classify = |names: &[OsString]| -> Vec<_> {
        names.iter().map(|name| classify(&path.join(name), follow_symlinks)).collect()
    };
    if names.len() < WORTH_THREADS {
        return classify(names);
    }
    let parts: Vec<_> = names.chunks(names.len().div_ceil(LISTING_THREADS)).collect();
    std::thread::scope(|scope| {
        let begin = |part| std::thread::Builder::new().spawn_scoped(scope, move || classify(part)).ok();
        let threads: Vec<_> = parts.iter().map(|part| (*part, begin(part))).collect();
        // If a thread can't be started, or has died, this one does the work.
        let end = |(part, thread): (&[OsString], Option<std::thread::ScopedJoinHandle<'_, _>>)| {
            thread.and_then(|thread| thread.join().ok()).unwrap_or_else(|| classify(part))
        };
        threads.into_iter().flat_map(end).collect()
    })
}

fn classify(path: &Path, follow_symlinks: bool) -> DirectoryEntry {
    use DirectoryEntry::{Foreign, Partitions, Unreadable};
    let name = files::name_of(path);
    let partitions = |id| match PartitionDir::parse(name) {
        Some(dir) => Some(vec![PartitionOnDevice::of_broker(dir, path, id)]),
        None => Some(tiered::partitions(path)?.into_iter().map(PartitionOnDevice::of_store).collect()),
    };
    let meta = match files::lstat(path) {
        Ok(meta) => meta,
        // A broker has deleted it since its name was listed.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Partitions(Vec::new()),
        Err(error) => return Unreadable(partitions(None).unwrap_or_default(), error),
    };
    let is_link = meta.is_symlink();
    let meta = match is_link.then(|| files::stat(path)) {
        Some(Ok(target)) => target,
        // The disk that the link leads to may be gone.
        Some(Err(error)) if follow_symlinks && PartitionDir::parse(name).is_some() => {
            return Unreadable(partitions(None).unwrap_or_default(), error);
        }
        _ => meta,
    };
    if meta.is_file() || meta.is_dir() && [names::REMOTE_INDEX_CACHE, names::UNFINISHED].contains(&name) {
        return Partitions(Vec::new());
    }
    if !meta.is_dir() {
        return Foreign("neither a directory nor a file: ignored");
    }
    let Some(partitions) = partitions(Some(meta.id)) else {
        return Foreign("not a partition directory (TOPIC-N): ignored; a broker would refuse to start");
    };
    if is_link && !follow_symlinks {
        return Foreign("a symbolic link: ignored without follow_symlinks");
    }
    match (!meta.is_surely_listable()).then(|| files::read_dir(path)) {
        Some(Err(error)) if error.kind() == io::ErrorKind::NotFound => Partitions(Vec::new()),
        Some(Err(error)) => Unreadable(partitions, error),
        _ => Partitions(partitions),
    }
}

/// The cluster that a data directory says it belongs to. `verify` reports what is wrong with the file itself.
pub(crate) fn cluster_id(directory: &Path) -> Option<String> {
    let bytes = files::read_small(&directory.join(names::META_PROPERTIES), MAX_PROPERTIES_BYTES).ok()?;
    Properties::parse(&bytes).ok()?.get("cluster.id").map(str::to_owned)
}
