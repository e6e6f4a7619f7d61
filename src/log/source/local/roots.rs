//! Classifies each part of SOURCE, and explains the mistake if a part can't be used.
//!
//! | SOURCE | is |
//! |---|---|
//! | `DIR` | a data directory, one entry of `log.dirs` |
//! | `DIR,DIR,..` | several of them (JBOD) |
//! | `FILE.properties` | a broker's configuration, whose `log.dirs` (or `log.dir`) is used |
//! | a directory of a tiered store | the partitions in it, see [`tiered`] |
//! | `FILE.tar`, `s3://BUCKET/PREFIX`, a path in one of them | everything in this table that lies below it, see `layouts` |
//! | `TOPIC-N/` | one partition directory |
//! | `TOPIC-N/00000000000000000000.log` | one segment, also under another name and compressed |

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::format::names::{self, Kind, PartitionDir, RemoteIndexFile, SegmentFile};
use crate::format::names::{BACKUP_DATA, BACKUP_RUNS};
use crate::log::LogError;
use crate::log::batches::heads::{self, HEAD_LEN, looks_like_text};
use crate::log::segment::beside::base_of_name;
use crate::log::source::local::archived::ArchivedName;
use crate::log::source::local::checkpoints::Checkpoints;
use crate::log::source::local::{redpanda, tiered};
use crate::log::source::spec::{SourceOptions, expand, not_a_source, not_openable, split_spec};
use crate::log::source::{Origin, PartitionInfo};
use crate::storage::files::archive_paths;
use crate::storage::files::unpacked;
use crate::storage::files::{self, FileId, attached, real};
use crate::units::TopicPartition;

/// The kind of one part of SOURCE.
#[derive(Debug)]
pub(crate) enum Root {
    DataDirectory(PathBuf, Checkpoints),
    /// A partition directory, or a segment.
    Partition(PartitionInfo, Checkpoints),
    /// No partition: only segments whose paths are known.
    Files,
}

impl Root {
    pub(crate) fn open(path: PathBuf, several: bool, options: SourceOptions) -> Result<Self, LogError> {
        let meta = files::stat(&path).map_err(|source| not_openable(&path, &source))?;
        if meta.is_file() {
            return open_segment(path, options);
        }
        if !meta.is_dir() {
            return Err(not_a_source(&path, "neither a directory nor a file"));
        }
        let listing = Listing::of(&path)?;
        let store = path.join(names::TIERED_STORE);
        if listing.partitions == 0 && listing.segments == 0 && files::is_dir(&store) {
            return Self::open(store, several, options);
        }
        if listing.partitions == 0 && (listing.segments > 0 || listing.is_bare_partition(&path)) {
            if several {
                return Err(not_a_source(
                    &path,
                    "a partition directory can't be combined with other directories; pass it alone as SOURCE",
                ));
            }
            check_not_text(&path, &listing)?;
            return Ok(single(Origin::Directory(path.clone()), &path));
        }
        listing.check_data_directory(&path)?;
        // A missing checkpoint may be created later.
        let checkpoints = Checkpoints::of(&path, |_| true);
        Ok(Self::DataDirectory(path, checkpoints))
    }

    pub(in crate::log) fn path(&self) -> &Path {
        match self {
            Self::DataDirectory(path, _) => path,
            Self::Partition(partition, _) => partition.origin.path(),
            Self::Files => Path::new(""),
        }
    }

    pub(in crate::log) const fn checkpoints(&self) -> Option<&Checkpoints> {
        match self {
            Self::DataDirectory(_, checkpoints) | Self::Partition(_, checkpoints) => Some(checkpoints),
            Self::Files => None,
        }
    }
}

/// Returns the data directories that `spec` names, for commands that write to them. An empty directory is allowed.
///
/// # Errors
/// If one of them is no data directory.
pub fn data_directories(spec: &str) -> Result<Vec<PathBuf>, LogError> {
    let mut paths = Vec::new();
    split_spec(spec).iter().try_for_each(|part| expand(part, &mut paths))?;
    for path in &paths {
        if archive_paths::is_bucket(path) || archive_paths::names_tar(path) {
            let reason =
                "buckets and tar files can only be read. `topicfs salvage` copies one into a data directory";
            return Err(not_a_source(archive_paths::shown(path), reason));
        }
        if files::real(path).ancestors().any(|above| above.join(names::BACKUP_MARK).exists()) {
            return Err(not_a_source(path, "this is a backup, which only `topicfs backup` writes to"));
        }
        let listing = Listing::of(path)?;
        if listing.segments > 0 && listing.partitions == 0 {
            let reason = "is a partition directory; writing needs the whole data directory, which has the lock and the checkpoints";
            return Err(not_a_source(path, reason));
        }
        if !listing.is_empty() {
            listing.check_data_directory(path)?;
        }
    }
    Ok(paths)
}

/// Returns the identity and time of change of a directory. They change when an entry is created or deleted, or when rights
/// change.
pub(in crate::log) fn state_of(path: &Path) -> Option<(FileId, SystemTime)> {
    let stat = files::stat(path).ok()?;
    Some((stat.id, if stat.is_dir() { stat.state.changed } else { SystemTime::UNIX_EPOCH }))
}

/// Counts the kinds of files in a directory, to find out what it is.
#[derive(Debug, Default)]
struct Listing {
    segments: u64,
    partitions: u64,
    logs: u64,
    broker_files: u64,
    cached_indexes: u64,
    others: u64,
    first_segment: Option<PathBuf>,
}

impl Listing {
    fn of(path: &Path) -> Result<Self, LogError> {
        let mut listing = Self::default();
        let entries = files::read_dir(path).map_err(|source| not_openable(path, &source))?;
        for entry in entries.flatten() {
            let file = entry.path();
            let name = entry.file_name();
            let name = name.to_string_lossy();
            if base_of_name(&file).is_some() || ArchivedName::parse(&name).is_some() {
                listing.segments += 1;
                listing.first_segment = listing.first_segment.filter(|first| *first < file).or(Some(file));
            } else if listing.partitions > 0 && PartitionDir::parse(&name).is_some() {
                // One proven partition is enough. A broker has thousands, and opening them all takes long on a cold disk.
                listing.partitions += 1;
            } else if PartitionDir::parse(&name).is_some() && (holds_log(&file) || is_closed(&file))
                || tiered::partitions(&file).is_some_and(|found| !found.is_empty())
            {
                listing.partitions += 1;
            } else if RemoteIndexFile::parse(&name).is_some() {
                listing.cached_indexes += 1;
            } else if name.ends_with(".log") {
                listing.logs += 1;
            } else if is_broker_file(&name) {
                listing.broker_files += 1;
            } else {
                listing.others += 1;
            }
        }
        if tiered::partitions(&real(path))
            .is_some_and(|found| found.iter().any(|found| found.path != real(path)))
        {
            listing.partitions += 1;
        }
        Ok(listing)
    }

    const fn is_empty(&self) -> bool {
        let Self { segments, partitions, logs, broker_files, cached_indexes, others, .. } = self;
        *segments + *partitions + *logs + *broker_files + *cached_indexes + *others == 0
    }

    /// Whether a directory without segments is a partition that has lost them. Data directories may have such names too.
    fn is_bare_partition(&self, path: &Path) -> bool {
        let real = real(path);
        let has_name = real.file_name().and_then(|name| PartitionDir::parse(name.to_str()?)).is_some();
        let is_beside_checkpoints = || files::is_file(&real.with_file_name(names::RECOVERY_POINTS));
        has_name && self.broker_files == 0 && (holds_log(path) || is_beside_checkpoints())
    }

    fn check_data_directory(&self, path: &Path) -> Result<(), LogError> {
        if self.partitions > 0 || self.broker_files > 0 {
            return Ok(());
        }
        if let Some(better) = better_source(path) {
            return Err(not_a_source(path, &better));
        }
        let reason = if redpanda::has_segments(path) {
            redpanda::REFUSAL
        } else if [BACKUP_RUNS, BACKUP_DATA].iter().all(|name| path.join(name).is_dir()) {
            "is not a Kafka data directory. If it is a backup, its file TOPICFS-BACKUP is missing: create an empty one"
        } else if self.cached_indexes > 0 {
            "holds a broker's copies of the indexes of tiered segments: pass the remote storage that has the segments as SOURCE"
        } else if self.logs > 0 {
            "holds .log files, but none with a segment's name (20 digits) and no TOPIC-N directories: this is not a \
             Kafka data directory"
        } else if self.others > 0 {
            "holds no TOPIC-N directories and no segments: this is not a Kafka data directory"
        } else {
            "is empty: SOURCE must be a Kafka data directory, a TOPIC-N directory, a segment file or a server.properties"
        };
        Err(not_a_source(path, reason))
    }
}

/// Suggests a better SOURCE if a directory is no data directory: data directories in it, or a broker's configuration.
fn better_source(path: &Path) -> Option<String> {
    /// The number of entries to examine. A home directory or a disk may have many.
    const MOST: usize = 1000;
    let entries = |path: &Path| files::read_dir(path).into_iter().flatten().flatten().take(MOST);
    let is_partition = |path: &Path| PartitionDir::parse(files::name_of(path)).is_some() && holds_log(path);
    let is_data_directory = |path: &PathBuf| {
        path.join(names::META_PROPERTIES).is_file() || entries(path).any(|entry| is_partition(&entry.path()))
    };
    let mut found: Vec<PathBuf> = entries(path).map(|entry| entry.path()).filter(is_data_directory).collect();
    found.sort_unstable();
    let found: Vec<String> = found.iter().map(|path| path.display().to_string()).collect();
    match &found[..] {
        [one] => return Some(format!("this is not a data directory, but {one} is one: use that as SOURCE")),
        [_, _, ..] => {
            return Some(format!(
                "this is not a data directory, but holds some: use {} as SOURCE",
                found.join(",")
            ));
        }
        [] => {}
    }
    let configurations = ["server.properties", "config/server.properties"].map(|name| path.join(name));
    let file = configurations.into_iter().find(|path| path.is_file())?;
    Some(format!("this is not a data directory; use {} as SOURCE, which lists the broker's", file.display()))
}

/// A partition or segment that was named by itself. Its topic and number are guessed from the names around it.
fn single(origin: Origin, directory: &Path) -> Root {
    let real = real(directory);
    let dir_name = real.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let tiered = tiered::of_directory(&real).map(|tiered| tiered.partition);
    let is_tiered = tiered.is_some();
    let dir = PartitionDir::parse(&dir_name).unwrap_or_else(|| PartitionDir {
        partition: tiered.unwrap_or_else(|| TopicPartition { topic: safe_topic(&dir_name), partition: 0 }),
        kind: Kind::Current,
    });
    // The directory around it may be the data directory that it lives in.
    let checkpoints = match (&dir.kind, real.parent()) {
        (Kind::Current, Some(parent)) if !is_tiered => Checkpoints::of(parent, files::is_file),
        _ => Checkpoints::default(),
    };
    let label = label_of(&dir);
    let name = dir.partition;
    let info = PartitionInfo { name, label, distinction: None, origin, id: None, has_bounds: true };
    Root::Partition(info, checkpoints)
}

fn open_segment(path: PathBuf, options: SourceOptions) -> Result<Root, LogError> {
    // Files of the source are opened without following links, but SOURCE itself may be one.
    let path = if path.is_symlink() { real(&path) } else { path };
    let openable = |error| not_openable(&path, &error);
    let head = files::head_of(&path, HEAD_LEN).map_err(openable)?;
    let head = match heads::packing_of(&head) {
        Some(packing) => unpacked::head(&path, packing, HEAD_LEN as u64).map_err(openable)?,
        None => head,
    };
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let holds_records = || heads::looks_like_batch(&head, options.limits) && holds_batch(&path, options);
    if redpanda::is_segment_file(&name) && !holds_records() {
        return Err(not_a_source(&path, redpanda::REFUSAL));
    }
    if !is_called_log(&name) && !holds_records() {
        return Err(not_a_source(&path, &not_a_segment(&path)));
    }
    if looks_like_text(&head) {
        return Err(not_a_source(&path, "this is a text file, not a Kafka segment"));
    }
    let directory = files::directory_of(&path).to_owned();
    Ok(single(Origin::File(path), &directory))
}

/// Whether a sound batch is anywhere in a file. The entries of an index may look like the head of one.
fn holds_batch(path: &Path, options: SourceOptions) -> bool {
    let Ok((file, meta)) = files::open_with_stat(path) else { return false };
    let is_packed = files::head_of(path, HEAD_LEN).is_ok_and(|head| heads::packing_of(&head).is_some());
    is_packed || heads::first_offset(file, meta.len(), options.limits).is_ok_and(|first| first.is_some())
}

/// Explains why a file is no SOURCE, and names the segment that the user may have meant.
fn not_a_segment(path: &Path) -> String {
    let log = path.with_extension("log");
    if log != path && base_of_name(&log).is_some() && files::is_file(&log) {
        return format!("holds no records; the segment beside it does: {}", log.display());
    }
    "is neither a segment (.log) nor a server.properties, and holds no record batch".to_owned()
}

/// Whether a name contains `.log`, even if people or tools have added something: `X.log.bak`, `X.log (1)`.
fn is_called_log(name: &str) -> bool {
    let mut rests = name.match_indices(".log").filter_map(|(at, found)| name.get(at + found.len()..));
    rests.any(|rest| !rest.starts_with(|next: char| next.is_alphanumeric()))
}

/// Refuses a directory whose first segment is a text file.
fn check_not_text(path: &Path, listing: &Listing) -> Result<(), LogError> {
    let Some(first) = listing.first_segment.as_ref().filter(|first| !attached::is_far(first)) else {
        return Ok(());
    };
    let head = files::head_of(first, HEAD_LEN).unwrap_or_default();
    if heads::packing_of(&head).is_none() && looks_like_text(&head) {
        return Err(not_a_source(path, "its .log files are text, not Kafka segments"));
    }
    Ok(())
}

/// Whether a directory contains files of a partition. Other directories too may have a name like `dbus-1`.
fn holds_log(directory: &Path) -> bool {
    let is_kafkas = |name: &str| {
        SegmentFile::parse(name).is_some()
            || ArchivedName::parse(name).is_some()
            || [names::LEADER_EPOCHS, names::PARTITION_METADATA].contains(&name)
    };
    let mut entries = files::read_dir(directory).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name().to_str().is_some_and(is_kafkas))
}

/// Whether this user may not list a directory. With the name of a partition, it counts as one.
fn is_closed(directory: &Path) -> bool {
    files::read_dir(directory).is_err_and(|error| error.kind() == std::io::ErrorKind::PermissionDenied)
}

/// Whether brokers keep a file of this name beside their partitions.
fn is_broker_file(name: &str) -> bool {
    [
        names::LOCK,
        names::META_PROPERTIES,
        names::CLEAN_SHUTDOWN,
        names::RECOVERY_POINTS,
        names::HIGH_WATERMARKS,
        names::LOG_STARTS,
        names::CLEANER_OFFSETS,
        names::BOOTSTRAP_CHECKPOINT,
    ]
    .contains(&name)
}

fn safe_topic(name: &str) -> String {
    let safe: String =
        name.chars().map(|c| if c.is_ascii_alphanumeric() || "._-".contains(c) { c } else { '_' }).collect();
    if safe.is_empty() || safe == "." || safe == ".." { "segment".to_owned() } else { safe }
}

pub(in crate::log) fn label_of(dir: &PartitionDir) -> String {
    let number = dir.partition.partition;
    match &dir.kind {
        Kind::Current => number.to_string(),
        Kind::Delete { .. } => format!("{number}.delete"),
        Kind::Future { .. } => format!("{number}.future"),
        Kind::Stray { .. } => format!("{number}.stray"),
    }
}
