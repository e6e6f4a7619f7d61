//! Opens tar files, buckets and backups, so that they can be read like directories. Nothing writes to them.
//!
//! | module | content |
//! |---|---|
//! | `tar`, `sparse` | the headers of a tar file; members with holes |
//! | `unpacking` | unpacks a compressed tar file into the cache |
//! | `prefix` | the listing of a bucket, and its renewal |
//! | `narrowing` | the listing of single topics in a large tiered store |
//! | `object` | the bytes of an object: ranges, the cache and reading ahead |
//! | `backup` | the files of a backup |
//! | `backup_directory`, `backup_segments` | a run of a backup as a data directory; its segments as files |
//! | `described`, `excerpt` | the files of a split, which are read without a listing; its segments as a source |
//!
//! An archive is not a `Source` of its own, because verifying, dumping and salvaging need all of Kafka's files. Instead, this
//! module lists the members and attaches them at the archive's own path (see `storage::files::attached`). The source for
//! directories then reads them.
//!
//! A directory in a bucket has the read cost `Range`, and its segments count as fetched. So a listing opens no segment, `stat`
//! measures nothing, and times are found by the time index. An error of the network is always an error of the read, and is never
//! reported as corruption.
//!
//! A run of a backup is attached as a data directory with Kafka's file names. Its configurations and losses are shown as notes (see
//! `log::notes`). So the reading commands need no code for backups.

pub(crate) mod backup;
mod backup_directory;
mod backup_segments;
pub(crate) mod described;
pub(crate) mod excerpt;
mod narrowing;
pub(crate) mod object;
mod prefix;
mod sparse;
mod tar;
mod unpacking;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::archive::backup::manifest::Document;
use crate::archive::backup::opening::{OpenRun, View, Wanted};
use crate::archive::backup::runs::Runs;
use crate::archive::backup::scope::RunScope;
use crate::archive::backup::store::{RemoteStore, Store};
pub(crate) use crate::archive::backup_directory::SavedTransactions;
use crate::archive::object::Remote;
use crate::archive::prefix::Prefix;
use crate::archive::sparse::TarFile;
use crate::format::names::BACKUP_MARK;
use crate::format::names::BACKUP_RUNS;
use crate::log::LogError;
use crate::log::problem::{Kind, Problem};
use crate::log::wanted::WantedTopics;
use crate::net::route::Route;
use crate::net::s3::{Bucket, BucketTraffic, S3Options, SCHEME};
use crate::storage::cache::DiskCache;
use crate::storage::cache::room::Room;
use crate::storage::files::archive_paths::{is_bucket, is_called_tar, open_on_disk, packing_of_tar, shown};
use crate::storage::files::attached::stored::StoredFile;
use crate::storage::files::attached::tree::{Fault, hash};
use crate::storage::files::attached::{self, Archive, Place};
use crate::storage::files::{self, OpenFile, SourceFile, read_full};
use crate::threads::progress::{Step, Total};
use crate::threads::side_by_side::Crew;
use crate::units::{Position, Timestamp};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// The user's choices for buckets and tiered stores.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchiveOptions {
    pub(crate) s3: S3Options,
    /// How old the listing of a bucket may get while it is used.
    pub(crate) list_interval: Duration,
    /// The PEM files with the private keys of encrypted segments.
    pub(crate) keys: Vec<PathBuf>,
    /// The time that chooses the run of a backup, as the user wrote it.
    pub(crate) as_of: Option<String>,
    /// The limits of `backup --list` and `verify`. The time is as the user wrote it.
    pub(crate) last_runs: Option<usize>,
    pub(crate) runs_since: Option<String>,
    /// Whether readers of a backup ignore the cut of its run.
    pub(crate) nocut: bool,
    /// If this is set, a backup or a source in a bucket may lack the other topics.
    pub(crate) wanted: Option<WantedTopics>,
}

/// Everything that is needed to open an archive.
#[derive(Debug, Clone, Default)]
pub(crate) struct Access {
    pub(crate) options: ArchiveOptions,
    pub(crate) route: Route,
    pub(crate) timeout: Option<Duration>,
    pub(crate) room: Room,
    pub(crate) as_of: Option<Timestamp>,
    pub(crate) runs: RunScope,
}

/// Open archives. They stay [`attached`] while this value lives.
#[derive(Debug, Clone, Default)]
pub(crate) struct Archives {
    /// Also the backups on this machine.
    tars: Vec<Arc<Archive>>,
    buckets: Vec<(Arc<Archive>, Arc<Remote>)>,
    /// Each is in one of the lists above, too.
    pub(crate) backups: Vec<Arc<OpenRun>>,
    pub(crate) transactions: SavedTransactions,
    /// The schemas of the first backup.
    pub(crate) saved_schemas: Option<(Arc<Store>, Document)>,
}

impl Default for ArchiveOptions {
    fn default() -> Self {
        Self {
            s3: S3Options::default(),
            list_interval: Duration::from_secs(60),
            keys: Vec::new(),
            as_of: None,
            last_runs: None,
            runs_since: None,
            nocut: false,
            wanted: None,
        }
    }
}

impl ArchiveOptions {
    /// Call this for a source that is no backup.
    pub(crate) fn refuse_as_of(&self) -> Result<(), LogError> {
        let reason = "it selects a run of a backup, but SOURCE is not a backup".to_owned();
        self.as_of.as_ref().map_or(Ok(()), |_| Err(LogError::NotASource { path: "-o as_of".into(), reason }))
    }
}

impl Archives {
    /// Opens the archive that `path` is or lies in. Does nothing for any other path.
    ///
    /// # Errors
    /// If the archive can't be opened. A path that doesn't exist in it is no error.
    pub(crate) fn attach(&mut self, path: &Path, access: &Access) -> Result<(), LogError> {
        if self.attach_named_run(path, access)? { Ok(()) } else { self.attach_files(path, access, None) }
    }

    /// Like [`Self::attach`], for a part of SOURCE. Returns the path to read, which for a backup is one of its runs.
    pub(crate) fn attach_source(&mut self, part: String, access: &Access) -> Result<String, LogError> {
        let path = Path::new(&part);
        if self.attach_named_run(path, access)? {
            return Ok(part);
        }
        // A backup may have millions of objects, and is read without a listing.
        self.attach_files(path, access, Some(BACKUP_MARK))?;
        let has_runs = || {
            files::exists(&path.join(BACKUP_RUNS))
                && access.store(path).and_then(|store| store.is_backup()).unwrap_or(false)
        };
        if !files::is_file(&path.join(BACKUP_MARK)) && !has_runs() {
            return Ok(part);
        }
        let run = access.as_of.map_or(Wanted::Newest, Wanted::AsOf);
        self.attach_run(access.store(path)?, View { run, is_history: false }, access)
    }

    /// Opens a view such as `BACKUP/run-N` or `BACKUP/history`, if `path` is or lies in it.
    fn attach_named_run(&mut self, path: &Path, access: &Access) -> Result<bool, LogError> {
        let named = path.ancestors().find_map(|run| run.parent().zip(View::parse(files::name_of(run))));
        let Some((root, view)) = named.filter(|_| !files::exists(path)) else { return Ok(false) };
        if !is_bucket(root) || root.ancestors().any(is_called_tar) {
            self.attach_files(root, access, None)?;
        }
        // Another prefix may have such a name, and its user no right above it.
        let Some(store) = access.store(root).ok().filter(|store| store.is_backup().unwrap_or(false)) else {
            return Ok(false);
        };
        if access.as_of.is_some() && view.run != Wanted::Newest {
            return Err(store.fault("", "both as_of and the path choose a run; leave one of them out"));
        }
        let run = access.as_of.map_or(view.run, Wanted::AsOf);
        self.attach_run(store, View { run, ..view }, access).map(|_| true)
    }

    fn attach_run(&mut self, store: Store, view: View, access: &Access) -> Result<String, LogError> {
        let remote = store
            .remote
            .as_ref()
            .map(|remote| Arc::new(Remote::new(remote.bucket.clone(), cache_in(&access.room))));
        let runs = Runs::open_existing(&Arc::new(store))?;
        let (mut run, logs) = OpenRun::new(runs, view, access.options.wanted.as_ref())?;
        run.warn_if_removed();
        run.scope = access.runs;
        if access.options.nocut {
            run.ignore_cut();
        } else {
            run.obey_cut();
        }
        let run = Arc::new(run);
        let archive = backup_directory::open(&run, logs, remote.as_ref(), &mut self.transactions)?.attach();
        problems_of(&archive).iter().for_each(|problem| tracing::warn!("{}", problem.cause));
        match remote {
            Some(remote) => self.buckets.push((archive, remote)),
            None => self.tars.push(archive),
        }
        if self.backups.is_empty() {
            self.saved_schemas =
                run.holder.contents.schemas.clone().map(|file| (run.runs.store.clone(), file));
        }
        self.backups.push(run.clone());
        Ok(run.address())
    }

    fn attach_files(
        &mut self,
        path: &Path,
        access: &Access,
        last_name: Option<&str>,
    ) -> Result<(), LogError> {
        if self.tars.iter().any(|tar| has_all_of(tar, path)) {
            return Ok(());
        }
        if let Some(address) = path.to_str().filter(|_| is_bucket(path) && !self.has(path)) {
            self.buckets.push(open_bucket(address, access, last_name).map_err(refused(shown(path)))?);
        }
        let in_bucket = || path.ancestors().find(|above| is_called_tar(above) && files::is_file(above));
        let found = match is_bucket(path) {
            true => in_bucket().map(|root| files::open(root).map(|file| (root, file))).transpose(),
            false => Ok(open_on_disk(path)),
        };
        let Some((root, file)) = found.map_err(refused(path))? else { return Ok(()) };
        if let Some(tar) = open_tar(root, file, access).map_err(refused(root))? {
            problems_of(&tar).first().inspect(|first| tracing::warn!("{}: {}", root.display(), first.cause));
            self.tars.push(tar.attach());
        }
        Ok(())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all().next().is_none()
    }

    /// Whether `path` lies in one of the archives.
    pub(crate) fn has(&self, path: &Path) -> bool {
        self.all().any(|archive| has_all_of(archive, path))
    }

    /// Returns the damage of the archives, and the members that are left out.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        self.all().flat_map(|archive| problems_of(archive)).collect()
    }

    /// Returns the threads for work on many files: enough to keep the processors busy, or the network if there is a bucket.
    pub(crate) fn crew(&self) -> Crew {
        if self.buckets.is_empty() { Crew::of_all_processors() } else { Crew::FOR_REQUESTS }
    }

    /// Returns the requests to each bucket.
    pub(crate) fn traffic(&self) -> Vec<BucketTraffic> {
        self.buckets.iter().map(|(_, remote)| remote.bucket.traffic()).collect()
    }

    /// Closes the files of the cache if none was opened for `idle`.
    pub(crate) fn close_idle(&self, idle: Duration) {
        self.buckets.iter().for_each(|(_, remote)| remote.cache.close_after(idle));
    }

    fn all(&self) -> impl Iterator<Item = &Arc<Archive>> {
        self.tars.iter().chain(self.buckets.iter().map(|(archive, _)| archive))
    }
}

fn has_all_of(archive: &Arc<Archive>, path: &Path) -> bool {
    archive.clone().place_of(path).is_some_and(|place| place.is_named())
}

fn problems_of(archive: &Archive) -> Vec<Problem> {
    let problem = |Fault { position, len, cause }: &Fault| {
        Problem::of_file(&archive.root, Kind::Unreadable, cause.clone()).at(Position(*position), *len)
    };
    (archive.tree)().faults.iter().map(problem).collect()
}

fn refused(path: &Path) -> impl Fn(io::Error) -> LogError {
    move |error| LogError::NotASource { path: path.to_owned(), reason: error.to_string() }
}

fn cache_in(room: &Room) -> DiskCache {
    let cache = DiskCache::default();
    cache.move_to(room.clone());
    cache
}

impl Access {
    /// Returns the place of a backup. Sends no request.
    pub(crate) fn store(&self, root: &Path) -> Result<Store, LogError> {
        let is_in_tar = root.ancestors().any(|above| is_called_tar(above) && files::is_file(above));
        let remote = root.to_str().filter(|_| is_bucket(root) && !is_in_tar).map(|address| {
            let (name, key) = split_address(address);
            let prefix = prefix::with_slash(key.trim_end_matches('/'));
            Ok(RemoteStore {
                bucket: self.bucket(name)?,
                prefix,
                staging: self.room.directories.clone(),
                encryption: None,
            })
        });
        Ok(Store::new(root.to_owned(), remote.transpose().map_err(refused(shown(root)))?))
    }

    fn bucket(&self, name: &str) -> io::Result<Arc<Bucket>> {
        let timeout = self.timeout.unwrap_or(DEFAULT_TIMEOUT);
        Bucket::new(name, &self.options.s3, &self.route, timeout).map(Arc::new).map_err(io::Error::other)
    }
}

/// Returns the name of a bucket, and the key in it.
fn split_address(address: &str) -> (&str, &str) {
    let rest = address.strip_prefix(SCHEME).unwrap_or(address);
    rest.split_once('/').unwrap_or((rest, ""))
}

fn open_bucket(
    address: &str,
    access: &Access,
    last_name: Option<&str>,
) -> io::Result<(Arc<Archive>, Arc<Remote>)> {
    let (name, key) = split_address(address);
    let remote = Arc::new(Remote::new(access.bucket(name)?, cache_in(&access.room)));
    let tar_end = key.match_indices('/').map(|(at, _)| at).find(|at| is_called_tar(Path::new(&key[..*at])));
    let key = key[..tar_end.unwrap_or(key.len())].trim_end_matches('/');
    let (root, scope) =
        (PathBuf::from(format!("{SCHEME}{name}")), PathBuf::from(key.trim_start_matches('/')));
    // A path must stand for one file, or `diff` would compare a bucket with itself.
    let is_rival = |other: Place<'_>| {
        other.archive.bucket != Some(remote.id)
            && (other.is_named() || other.archive.scope.starts_with(&scope))
    };
    if attached::locate(Path::new(address)).is_some_and(is_rival) {
        return Err(io::Error::other("another source has this address on another server: mount one of them"));
    }
    let ArchiveOptions { list_interval, wanted, .. } = &access.options;
    let prefix = Prefix::open(remote.clone(), key, *list_interval, wanted.clone(), last_name)?;
    let (bucket, tree) = (Some(remote.id), Box::new(move || prefix.tree()));
    Ok((Archive { real_root: root.clone(), root, scope, bucket, is_backup: false, tree }.attach(), remote))
}

/// Refuses an archive that topicfs can't unpack, and names the command that can.
fn check_known_kind(file: &SourceFile) -> io::Result<()> {
    const KINDS: [(&[u8], &str, &str); 4] = [
        (b"\xfd7zXZ\0", "xz", "xz -dk"),
        (b"BZh", "bzip2", "bzip2 -dk"),
        (b"\x04\x22\x4d\x18", "lz4", "lz4 -d"),
        (b"PK\x03\x04", "zip", "unzip"),
    ];
    let mut head = [0; 6];
    read_full(file, &mut head, 0)?;
    let Some((_, kind, command)) = KINDS.iter().find(|(magic, ..)| head.starts_with(magic)) else {
        return Ok(());
    };
    Err(io::Error::other(format!(
        "it is compressed with {kind}, and topicfs reads only tar, gzip and zstd. Unpack it with `{command}`"
    )))
}

fn open_tar(root: &Path, file: SourceFile, access: &Access) -> io::Result<Option<Archive>> {
    let Some(packing) = packing_of_tar(&file)? else { return check_known_kind(&file).map(|()| None) };
    let state = file.state()?;
    let id = hash((file.id(), state.len, state.changed));
    let step = Step::begin(&root.file_name().unwrap_or_default().to_string_lossy(), Total::Bytes(state.len));
    let show = |done| step.advance_to(done);
    let tree = match packing {
        Some(packing) => {
            let cache = cache_in(&access.room);
            cache.set_source(
                &format!("{id:016x}"),
                root.canonicalize().as_deref().unwrap_or(root).display().to_string(),
            );
            unpacking::read(&file, packing, id, &cache, &show)?
        }
        None => {
            // A look-up by its path would find a directory, if another source has attached this file.
            let stored = if is_bucket(root) {
                StoredFile::of(root)?
            } else {
                Some(StoredFile::on_disk(&root.canonicalize()?, state))
            };
            tar::read(TarFile::in_place(file, stored)?, id, &show)?
        }
    };
    let (tree, bucket) = (Arc::new(tree), attached::locate(root).and_then(|place| place.archive.bucket));
    let (real_root, tree) = (files::canonical(root)?, Box::new(move || tree.clone()));
    Ok(Some(Archive {
        root: root.to_owned(),
        real_root,
        scope: PathBuf::new(),
        bucket,
        is_backup: false,
        tree,
    }))
}
