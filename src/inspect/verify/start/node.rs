//! A node's configuration, and its directories as the broker lists them. Unlike topicfs, a broker follows all links.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::format::batch::Limits;
use crate::format::names::{self, FileState, FileType, Kind, PackedSegment, PartitionDir, SegmentFile};
use crate::format::partition_metadata;
use crate::format::properties::{MetaProperties, Properties};
use crate::format::uuid::Uuid;
use crate::inspect::verify::small;
use crate::log::batches::heads::begins_with_batch;
use crate::log::problem::Problem;
use crate::log::source::spec::{data_directories_of, is_provided, properties_of};
use crate::storage::files::{self, Stat, name_of, real};
use crate::units::{Offset, TopicPartition};

/// The settings of a `server.properties` that decide which files a node loads.
#[derive(Debug, Default)]
pub(crate) struct Config {
    pub(crate) path: PathBuf,
    pub(super) id: Option<i32>,
    pub(super) is_broker: bool,
    pub(super) is_controller: bool,
    pub(super) data_directories: Vec<PathBuf>,
    /// `None` with ZooKeeper.
    pub(super) metadata_directory: Option<PathBuf>,
    properties: Properties,
    /// Whether a broker ran before the segments were read. If it stops meanwhile, their findings are still those of a running one.
    was_running: bool,
}

pub(super) struct Node<'a> {
    pub(super) config: &'a Config,
    pub(super) disks: Vec<Disk>,
    pub(super) is_running: bool,
}

/// A data directory, or the `metadata.log.dir`.
pub(super) struct Disk {
    pub(super) path: PathBuf,
    pub(super) meta: Result<Option<MetaProperties>, Problem>,
    pub(super) logs: Vec<Log>,
    pub(super) metadata_log: Option<Log>,
    /// The directories whose names a broker can't parse.
    pub(super) foreign: Vec<PathBuf>,
}

/// A partition directory.
pub(super) struct Log {
    pub(super) path: PathBuf,
    pub(super) name: TopicPartition,
    pub(super) kind: Kind,
    pub(super) topic_id: Option<Uuid>,
    pub(super) files: Vec<PathBuf>,
    /// The size of each segment, by its base offset.
    pub(super) segments: BTreeMap<Offset, u64>,
}

impl Config {
    /// Returns `None` unless `part` configures a node, of which at least one directory exists here.
    pub(crate) fn read(part: &str) -> Option<Self> {
        let properties = properties_of(part)?.ok()?;
        // Java reads the three bytes as Latin-1.
        let marked = properties.iter().find_map(|(key, _)| key.strip_prefix("\u{ef}\u{bb}\u{bf}"));
        let is_of_node = data_directories_of(&properties).next().is_some();
        if let Some(key) = marked.filter(|key| is_of_node && key.starts_with(char::is_alphabetic)) {
            tracing::warn!(
                "{part} begins with a byte-order mark, so a broker ignores {key}. Save it without the mark"
            );
        }
        let data_directories = data_directories_of(&properties).collect();
        let mut config = Self { path: part.into(), data_directories, properties, ..Self::default() };
        config.id = config.id_text().and_then(|id| id.parse().ok()).filter(|id| *id >= 0);
        let roles = config.list("process.roles");
        if roles.is_empty() {
            if config.get("zookeeper.connect").is_none() {
                if is_of_node {
                    tracing::warn!(
                        "{part} gets no verdict: it sets neither process.roles nor zookeeper.connect, and a broker needs one of them to start"
                    );
                }
                return None;
            }
            config.is_broker = true;
        } else {
            (config.is_broker, config.is_controller) =
                (roles.contains(&"broker"), roles.contains(&"controller"));
            let own = config.get("metadata.log.dir").map(PathBuf::from);
            config.metadata_directory = own.or_else(|| config.data_directories.first().cloned());
        }
        let is_complete = !config.is_broker || !config.data_directories.is_empty();
        // The opening of the source says why it can't use such a file.
        if config.data_directories.iter().any(|path| is_provided(&path.to_string_lossy())) {
            return None;
        }
        config.was_running = config.directories().into_iter().any(files::is_locked);
        (is_complete && config.directories().into_iter().any(files::exists)).then_some(config)
    }

    /// The configuration of a broker that has just these directories.
    pub(super) fn guessed(id: Option<i32>, data_directories: Vec<PathBuf>) -> Self {
        let metadata_directory = data_directories.iter().find(|path| metadata_log_in(path).is_dir()).cloned();
        Self { id, is_broker: true, data_directories, metadata_directory, ..Self::default() }
    }

    /// All directories, each once.
    pub(crate) fn directories(&self) -> Vec<&Path> {
        let mut all: Vec<&Path> = Vec::new();
        for path in self.metadata_directory.iter().chain(&self.data_directories) {
            if !all.iter().any(|earlier| real(earlier) == real(path)) {
                all.push(path);
            }
        }
        all
    }

    pub(super) const fn is_kraft(&self) -> bool {
        self.metadata_directory.is_some()
    }

    pub(super) fn id_text(&self) -> Option<&str> {
        self.get("node.id").or_else(|| self.get("broker.id"))
    }

    pub(super) fn get(&self, key: &str) -> Option<&str> {
        self.properties.get(key).map(str::trim).filter(|value| !value.is_empty())
    }

    pub(super) fn list(&self, key: &str) -> Vec<&str> {
        self.get(key).into_iter().flat_map(|value| value.split(',')).map(str::trim).collect()
    }
}

impl<'a> Node<'a> {
    pub(super) fn list(config: &'a Config) -> Self {
        let disks: Vec<_> = config.directories().into_iter().map(Disk::list).collect();
        let is_running = config.was_running || disks.iter().any(|disk| files::is_locked(&disk.path));
        Self { config, disks, is_running }
    }

    /// The directories whose partitions are loaded. A node that is only a controller loads none.
    pub(super) fn data_disks(&self) -> impl Iterator<Item = &Disk> {
        let is_listed =
            |disk: &Disk| self.config.data_directories.iter().any(|path| real(path) == real(&disk.path));
        self.disks.iter().filter(move |disk| self.config.is_broker && is_listed(disk))
    }

    pub(super) fn metadata_disk(&self) -> Option<&Disk> {
        self.disks.first().filter(|_| self.config.is_kraft())
    }

    pub(super) fn metadata_log(&self) -> Option<&Log> {
        self.metadata_disk()?.metadata_log.as_ref()
    }

    pub(super) fn misplaced_metadata_log(&self) -> Option<&Log> {
        self.metadata_disk()?;
        self.disks.iter().skip(1).find_map(|disk| disk.metadata_log.as_ref())
    }

    pub(super) fn current_logs(&self) -> impl Iterator<Item = &Log> {
        self.data_disks().flat_map(Disk::current_logs)
    }
}

impl Disk {
    fn list(path: &Path) -> Self {
        let meta = Self::read_meta(path);
        let mut disk =
            Self { path: path.to_owned(), meta, logs: Vec::new(), metadata_log: None, foreign: Vec::new() };
        for entry in entries(path, files::is_dir) {
            match parse_as_broker(name_of(&entry)) {
                Some(dir) if entry == metadata_log_in(path) => {
                    disk.metadata_log = Some(Log::list(entry, dir));
                }
                Some(dir) if dir.partition.topic == names::METADATA_TOPIC => {}
                Some(dir) => disk.logs.push(Log::list(entry, dir)),
                None if name_of(&entry) == names::REMOTE_INDEX_CACHE => {}
                None => disk.foreign.push(entry),
            }
        }
        disk
    }

    pub(super) fn read_meta(directory: &Path) -> Result<Option<MetaProperties>, Problem> {
        let path = directory.join(names::META_PROPERTIES);
        small::read(&real(&path))?.map(|bytes| small::meta_properties(&path, &bytes)).transpose()
    }

    pub(super) fn directory_names(directory: &Path) -> Vec<String> {
        entries(directory, files::is_dir).iter().map(|path| name_of(path).to_owned()).collect()
    }

    pub(super) fn is_clean(&self) -> bool {
        files::exists(&self.path.join(names::CLEAN_SHUTDOWN))
    }

    pub(super) fn meta(&self) -> Option<&MetaProperties> {
        self.meta.as_ref().ok()?.as_ref()
    }

    pub(super) fn id(&self) -> Option<Uuid> {
        self.meta()?.directory_id
    }

    pub(super) fn current_logs(&self) -> impl Iterator<Item = &Log> {
        self.logs.iter().filter(|log| log.kind == Kind::Current)
    }

    /// The entries of a checkpoint; `None` if it is missing or malformed.
    pub(super) fn offsets(&self, name: &str) -> Option<BTreeMap<TopicPartition, Offset>> {
        let path = self.path.join(name);
        small::offsets(&path, &small::read(&path).ok()??).ok()
    }
}

impl Log {
    fn list(path: PathBuf, dir: PartitionDir) -> Self {
        let segment = |path: &PathBuf| {
            let file = SegmentFile::parse(name_of(path))
                .filter(|file| file.file_type == FileType::Log && file.state == FileState::Live)?;
            Some((file.base, files::stat(path).ok()?.len()))
        };
        let files = entries(&path, files::is_file);
        let segments = files.iter().filter_map(segment).collect();
        let id_file = small::read(&path.join(names::PARTITION_METADATA)).ok().flatten();
        let topic_id = id_file.and_then(|bytes| partition_metadata::parse(&bytes).ok());
        Self { path, name: dir.partition, kind: dir.kind, topic_id, files, segments }
    }

    pub(super) const fn is_in_use(&self) -> bool {
        matches!(self.kind, Kind::Current | Kind::Future { .. })
    }

    /// Whether this log has each segment of another directory, with at least its size.
    pub(super) fn covers(&self, other: &Path) -> bool {
        entries(other, |_| true).iter().all(|path| match files::stat(&self.path.join(name_of(path))) {
            _ if !holds_batches(path) => true,
            Ok(own) => own.is_file() && files::stat(path).is_ok_and(|other| other.len() <= own.len()),
            Err(_) => false,
        })
    }

    pub(super) fn bytes(&self) -> u64 {
        self.segments.values().sum()
    }

    pub(super) fn name_and_size(&self) -> (TopicPartition, Option<u64>) {
        (self.name.clone(), Some(self.bytes()))
    }

    pub(super) fn file(&self, base: Offset, file_type: FileType) -> PathBuf {
        self.path.join(SegmentFile::live(base, file_type).to_string())
    }
}

pub(super) fn metadata_log_in(directory: &Path) -> PathBuf {
    directory.join(format!("{}-0", names::METADATA_TOPIC))
}

/// Returns the first file or directory at or below `path` that is wanted. A volume is seldom nested deeper than this looks.
pub(super) fn find_below(path: &Path, is_wanted: fn(&Path) -> bool) -> Option<PathBuf> {
    const LEVELS: usize = 5;
    let mut level = vec![path.to_owned()];
    for _ in 0..LEVELS {
        if let Some(found) = level.iter().find(|path| is_wanted(path)) {
            return Some(found.clone());
        }
        level = level.iter().flat_map(|directory| entries(directory, |_| true)).collect();
    }
    None
}

/// Whether this is or contains a file of record batches, under any name.
pub(super) fn holds_batches(path: &Path) -> bool {
    let is_segment = |path: &Path| {
        let has_name = SegmentFile::parse(name_of(path)).is_some_and(|file| file.file_type == FileType::Log);
        let has_name = has_name || PackedSegment::parse(name_of(path)).is_some();
        let has_batch = |(file, stat): (_, Stat)| {
            has_name && stat.len() > 0 || begins_with_batch(&file, Limits::default())
        };
        files::is_file(path) && files::open_with_stat(path).is_ok_and(has_batch)
    };
    find_below(path, is_segment).is_some()
}

fn entries(directory: &Path, is_wanted: fn(&Path) -> bool) -> Vec<PathBuf> {
    let entries = files::read_dir(directory).into_iter().flatten().flatten();
    let mut paths: Vec<_> = entries.map(|entry| entry.path()).filter(|path| is_wanted(path)).collect();
    paths.sort_unstable();
    paths
}

/// A broker also accepts illegal topic names and leading zeros, as in `old files-01`.
fn parse_as_broker(name: &str) -> Option<PartitionDir> {
    PartitionDir::parse(name).or_else(|| {
        let (topic, number) = name.rsplit_once('-').filter(|(topic, _)| !topic.is_empty())?;
        let partition = TopicPartition { topic: topic.to_owned(), partition: number.parse().ok()? };
        Some(PartitionDir { partition, kind: Kind::Current })
    })
}
