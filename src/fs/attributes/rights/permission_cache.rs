//! Caches the permissions of source files for many requests.
//!
//! | permissions of | are looked up again |
//! |---|---|
//! | the directories that lead to partitions | after a second, by a thread of their own: a request waits [`TIMEOUT`] for it and then takes the last answer |
//! | all partitions of a topic, or of the source | the same, and later where it takes long |
//! | the older segments of a partition | when its directory has changed, or after a second |
//! | a partition's directory and its newest segment | by each request; their ACL when they have changed, or after a second |

use std::collections::HashSet;
use std::fs::{self, Metadata};
use std::hash::Hash;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use lru::LruCache;
use parking_lot::{Condvar, Mutex};

use crate::fs::attributes::rights::permissions::UNREADABLE_ACL;
use crate::storage::bounded;
use crate::storage::files::access::rules::Rules;
use crate::storage::files::access::{ACL, read_acl};
use crate::storage::files::{self, FileId};
use crate::threads::background::Kind;

/// How long a cached answer is used.
const LASTS: Duration = Duration::from_secs(1);
/// An answer is used for at least this many times the duration of its look-up, so that look-ups take at most 2 % of the
/// time.
const LASTS_TIMES: u32 = 50;
/// How long a request waits for the permissions of directories above the partition that it reads.
const TIMEOUT: Duration = Duration::from_millis(100);
/// How long it waits if there is no last answer. On a busy machine, a healthy disk may take more than [`TIMEOUT`].
const FIRST_TIMEOUT: Duration = Duration::from_millis(500);
/// How many files have a cached ACL, and how many partitions have cached permissions of their older segments.
const MOST_KNOWN: usize = 16_384;

/// The cached permissions of a source.
#[derive(Debug)]
pub(super) struct PermissionCache {
    pub(super) access_paths: InBackground<AccessPath, Arc<PathPermissions>>,
    /// By topic; `None` stands for the whole source.
    pub(super) partitions: InBackground<Option<Arc<str>>, Arc<Vec<Rules>>>,
    /// These include the directories above.
    pub(super) origins: InBackground<Origin, Arc<Vec<Rules>>>,
    segments: Mutex<LruCache<PathBuf, Segments>>,
    /// Whether the path of a partition is a symbolic link to the directory with this id.
    links: Mutex<LruCache<PathBuf, (FileId, bool)>>,
    acls: Mutex<LruCache<FileId, Acl>>,
}

impl Default for PermissionCache {
    fn default() -> Self {
        Self {
            access_paths: InBackground::default(),
            partitions: InBackground::default(),
            origins: InBackground::default(),
            segments: Mutex::new(bounded::lru(MOST_KNOWN)),
            links: Mutex::new(bounded::lru(MOST_KNOWN)),
            acls: Mutex::new(bounded::lru(MOST_KNOWN)),
        }
    }
}

/// The directories that a user passes to reach a partition.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum AccessPath {
    /// This directory holds partitions. All directories above it count too.
    Through(PathBuf),
    /// This partition was named as SOURCE, or is a symbolic link. The directories above its real place count.
    To(PathBuf),
}

impl AccessPath {
    /// Returns the directory of partitions, or the partition.
    pub(super) fn path(&self) -> &Path {
        match self {
            Self::Through(path) | Self::To(path) => path,
        }
    }
}

/// The permissions of the directories on an [`AccessPath`], from the root of the file system down.
#[derive(Debug, Clone)]
pub(super) struct PathPermissions(pub(super) Vec<(PathBuf, Rules)>);

impl PathPermissions {
    /// Returns `None` if a directory can't be read, so that its permissions are unknown.
    pub(super) fn look_up(access_path: &AccessPath) -> Option<Self> {
        let real = fs::canonicalize(access_path.path()).ok()?;
        let last = match access_path {
            AccessPath::Through(_) => Some(&*real),
            AccessPath::To(_) => real.parent(),
        };
        let mut directories: Vec<&Path> = last.into_iter().flat_map(Path::ancestors).collect();
        directories.reverse();
        let look_up = |path: &Path| Some((path.to_owned(), permissions_at(path).ok()?));
        directories.into_iter().map(look_up).collect::<Option<_>>().map(Self)
    }

    /// Returns the limits that these directories put on access to the files below them.
    pub(super) fn below(&self) -> impl Iterator<Item = Rules> + '_ {
        self.0.iter().map(|(_, permissions)| permissions.clone().below())
    }

    /// Also counts the right to list the last directory, which shows the names of partitions.
    pub(super) fn of_names(&self) -> Vec<Rules> {
        let last = self.0.last().map(|(_, permissions)| permissions.clone());
        self.below().chain(last).collect()
    }
}

/// The cached permissions of a partition's segments.
#[derive(Debug, Clone)]
struct Segments {
    /// The time at which the directory last changed, because a segment was added or removed.
    changed: SystemTime,
    looked_at: Instant,
    took: Duration,
    permissions: Arc<[Rules]>,
}

#[derive(Debug, Clone)]
struct Acl {
    changed: SystemTime,
    looked_at: Instant,
    /// Empty if the file has no ACL besides its mode.
    value: Arc<[u8]>,
}

impl PermissionCache {
    /// Returns the permissions of a file. Its metadata was read by the caller.
    pub(super) fn of_file(&self, path: &Path, metadata: &Metadata) -> Rules {
        let (id, changed) = (FileId::of(metadata), files::changed(metadata));
        let known = self.acls.lock().get(&id).cloned();
        // A log that is being written changes all the time, but its ACL rarely does.
        let known = known.filter(|known| known.changed == changed || known.looked_at.elapsed() < LASTS);
        let value = known.map_or_else(
            || {
                let value: Arc<[u8]> = acl_at(path).into();
                self.acls.lock().push(id, Acl { changed, looked_at: Instant::now(), value: value.clone() });
                value
            },
            |known| known.value,
        );
        with_acl(metadata, &value)
    }

    /// Whether `path` is a symbolic link to the directory that `metadata` describes.
    pub(super) fn is_link(&self, path: &Path, metadata: &Metadata) -> bool {
        let id = FileId::of(metadata);
        if let Some((_, is_link)) = self.links.lock().get(path).filter(|(known, _)| *known == id) {
            return *is_link;
        }
        let is_link = path.is_symlink();
        self.links.lock().push(path.to_owned(), (id, is_link));
        is_link
    }

    /// Returns the permissions of all segments in a partition's directory, without repetitions.
    pub(super) fn of_segments(&self, directory: &Path, metadata: &Metadata) -> Arc<[Rules]> {
        let changed = files::changed(metadata);
        let known = self.segments.lock().get(directory).cloned();
        let is_current =
            |known: &Segments| known.changed == changed && known.looked_at.elapsed() < lasts(known.took);
        if let Some(known) = known.filter(is_current) {
            return known.permissions;
        }
        let looked_at = Instant::now();
        let permissions: Arc<[Rules]> = segments_in(directory).into_iter().collect();
        let (took, kept) = (looked_at.elapsed(), permissions.clone());
        self.segments
            .lock()
            .push(directory.to_owned(), Segments { changed, looked_at, took, permissions: kept });
        permissions
    }
}

/// Returns the permissions that a user needs to read all these partitions, without repetitions: those of each directory
/// and of all its segments. For a symbolic link, those of the directories above its target are added. `None` if one
/// can't be read.
pub(super) fn of_partitions<'a>(paths: impl Iterator<Item = &'a Path>) -> Option<Vec<Rules>> {
    let mut found = HashSet::new();
    for path in paths {
        let metadata = match fs::metadata(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            metadata => metadata.ok()?,
        };
        let own = with_acl(&metadata, &acl_at(path));
        if !metadata.is_dir() {
            found.insert(own);
            continue;
        }
        found.insert(own.below());
        found.extend(segments_in(path));
        if path.is_symlink() {
            found.extend(PathPermissions::look_up(&AccessPath::To(path.to_owned()))?.below());
        }
    }
    Some(found.into_iter().collect())
}

/// Like [`of_partitions`], with the permissions of all directories above these partitions or files.
pub(super) fn of_paths(paths: &[PathBuf]) -> Option<Vec<Rules>> {
    let mut found: HashSet<_> = of_partitions(paths.iter().map(PathBuf::as_path))?.into_iter().collect();
    let directory = |path: &PathBuf| Some(std::path::absolute(path).ok()?.parent()?.to_owned());
    for directory in paths.iter().map(directory).collect::<Option<HashSet<_>>>()? {
        found.extend(PathPermissions::look_up(&AccessPath::Through(directory))?.below());
    }
    Some(found.into_iter().collect())
}

/// Returns the permissions of the segments in a directory, without repetitions.
fn segments_in(directory: &Path) -> HashSet<Rules> {
    let is_log =
        |entry: &files::Entry| entry.file_name().as_encoded_bytes().windows(4).any(|part| part == b".log");
    let logs = files::read_dir(directory).into_iter().flatten().flatten().filter(is_log);
    // A segment that was deleted meanwhile has no permissions to respect.
    logs.filter_map(|entry| permissions_at(&entry.path()).ok()).collect()
}

fn permissions_at(path: &Path) -> io::Result<Rules> {
    let metadata = fs::metadata(path)?;
    Ok(with_acl(&metadata, &acl_at(path)))
}

/// Look-ups that run in threads of their own, so that a directory which doesn't answer delays a request only briefly.
#[derive(Debug)]
pub(super) struct InBackground<K: Hash + Eq, V>(Arc<Shared<K, V>>);

#[derive(Debug)]
struct Shared<K: Hash + Eq, V> {
    answers: Mutex<LruCache<K, Answer<V>>>,
    has_ended: Condvar,
}

#[derive(Debug)]
struct Answer<V> {
    /// The last result; `None` before the first look-up ends, and if it failed.
    value: Option<V>,
    /// When the result expires; `None` before the first look-up ends.
    until: Option<Instant>,
    /// When the running look-up began.
    since: Option<Instant>,
}

impl<K: Hash + Eq, V> Default for InBackground<K, V> {
    fn default() -> Self {
        Self(Arc::new(Shared { answers: Mutex::new(bounded::lru(MOST_KNOWN)), has_ended: Condvar::new() }))
    }
}

impl<K: Hash + Eq + Clone + Send + 'static, V: Clone + Send + 'static> InBackground<K, V> {
    /// Returns the result for `key`. Calls `look_up` if there is none or if it has expired.
    pub(super) fn get(&self, key: &K, look_up: impl FnOnce() -> Option<V> + Send + 'static) -> Option<V> {
        let mut answers = self.0.answers.lock();
        let answer =
            answers.get_or_insert_mut(key.clone(), || Answer { value: None, until: None, since: None });
        if answer.until.is_some_and(|until| Instant::now() < until) {
            return answer.value.clone();
        }
        if answer.since.is_none() && self.begin(key.clone(), look_up) {
            answer.since = Some(Instant::now());
        }
        let Some(since) = answer.since else { return answer.value.clone() };
        let is_under_way = |answers: &mut LruCache<K, Answer<V>>| {
            answers.peek(key).is_some_and(|answer| answer.since == Some(since))
        };
        let timeout = if answer.value.is_some() { TIMEOUT } else { FIRST_TIMEOUT };
        let left = timeout.saturating_sub(since.elapsed());
        self.0.has_ended.wait_while_for(&mut answers, is_under_way, left);
        answers.peek(key).and_then(|answer| answer.value.clone())
    }

    /// Starts a look-up. Returns whether a thread could be started.
    fn begin(&self, key: K, look_up: impl FnOnce() -> Option<V> + Send + 'static) -> bool {
        let queue = Kind::serial("rights").queue((Arc::as_ptr(&self.0), &key));
        let shared = self.0.clone();
        let body = move || {
            let begun = Instant::now();
            let value = look_up();
            let until = Some(Instant::now() + lasts(begun.elapsed()));
            shared.answers.lock().push(key, Answer { value, until, since: None });
            shared.has_ended.notify_all();
        };
        queue.try_run((), body)
    }
}

/// Returns how long a result is used whose look-up took this long.
fn lasts(took: Duration) -> Duration {
    LASTS.max(took.saturating_mul(LASTS_TIMES))
}

/// Files of the source that a file of the mount is made from.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Origin {
    /// All partitions of a topic.
    Topic(Arc<str>),
    /// The partition of a topic with this label.
    Partition(Arc<str>, Arc<str>),
    /// The cluster's metadata log, which may lie outside of the data directories.
    Metadata,
    /// The broker's `server.properties`.
    ServerProperties,
    /// The tar files of a source that consists of nothing else.
    TarFiles,
}

fn with_acl(metadata: &Metadata, acl: &[u8]) -> Rules {
    Rules::new(metadata.uid(), metadata.gid(), metadata.mode(), acl)
}

/// Returns a file's ACL; an empty one if it has none.
fn acl_at(path: &Path) -> Vec<u8> {
    let failed =
        |error: io::Error| if error.kind() == ErrorKind::NotFound { &[] } else { UNREADABLE_ACL }.to_vec();
    read_acl(path, ACL).unwrap_or_else(failed)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;

    use super::*;

    #[test]
    fn an_answer_that_does_not_come_is_waited_for_once_and_not_for_long() {
        let answers = InBackground::<u32, u32>::default();
        let (release, hangs) = mpsc::channel::<()>();
        let begun = Instant::now();
        assert_eq!(answers.get(&1, move || hangs.recv().ok().map(|()| 7)), None);
        assert!(begun.elapsed() >= TIMEOUT);
        let begun = Instant::now();
        for _ in 0..1000 {
            assert_eq!(answers.get(&1, || panic!("one look-up at a time")), None);
        }
        assert!(begun.elapsed() < TIMEOUT, "{:?}", begun.elapsed());
        assert_eq!(answers.get(&2, || Some(8)), Some(8), "others don't wait for it");
        release.send(()).unwrap();
        while answers.get(&1, || panic!("it has come")).is_none() {
            thread::sleep(Duration::from_millis(1));
        }
        assert_eq!(answers.get(&1, || panic!("it still counts")), Some(7));
    }
}
