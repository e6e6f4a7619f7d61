//! A source whose segments are in memory. What passes here needs no files.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::SystemTime;

use topicfs::internals::catalog::Catalog;
use topicfs::internals::format::batch::Limits;
use topicfs::internals::format::checkpoint::parse_offsets;
use topicfs::internals::format::names::{
    FileState as NameState, FileType, Kind, LOG_STARTS, PartitionDir, SegmentFile,
};
use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::log::LogError;
use topicfs::internals::log::source::{
    Bound, Cost, FileState, KnownBound, OpenFile, Origin, PartitionInfo, PartitionList, ReadCost, SegmentId,
    SegmentInfo, Source,
};
use topicfs::internals::opened::options::Options;
use topicfs::internals::storage::files::ReadAt;
use topicfs::internals::storage::watch::{Watch, Watched};
use topicfs::internals::units::{Offset, TopicPartition};

/// The files of some partitions, by path.
#[derive(Debug, Default)]
pub struct Memory {
    list: Arc<PartitionList>,
    files: Mutex<BTreeMap<PathBuf, Arc<Bytes>>>,
    log_starts: BTreeMap<TopicPartition, Offset>,
    watched: Mutex<Vec<Weak<Watched>>>,
    read_cost: ReadCost,
    /// How often a file was opened.
    pub opened: AtomicUsize,
}

#[derive(Debug, Default)]
struct Bytes(Vec<u8>);

impl Memory {
    /// Reads the partitions of a data directory into memory.
    pub fn of(data_directory: &Path) -> Self {
        let (mut memory, mut list) = (Self::default(), PartitionList::default());
        let checkpoint = std::fs::read(data_directory.join(LOG_STARTS)).unwrap_or_default();
        memory.log_starts = parse_offsets(&checkpoint).unwrap_or_default();
        for directory in std::fs::read_dir(data_directory).expect("a data directory").flatten() {
            let name = directory.file_name().into_string().expect("UTF-8");
            let Some(PartitionDir { partition: name, kind: Kind::Current }) = PartitionDir::parse(&name)
            else {
                continue;
            };
            let path = PathBuf::from(format!("memory/{name}"));
            for file in std::fs::read_dir(directory.path()).expect("a partition").flatten() {
                let bytes = Arc::new(Bytes(std::fs::read(file.path()).expect("a file")));
                memory.files.lock().expect("a lock").insert(path.join(file.file_name()), bytes);
            }
            list.partitions.push(PartitionInfo {
                label: name.partition.to_string(),
                name,
                distinction: None,
                origin: Origin::Elsewhere(path),
                id: None,
                has_bounds: true,
            });
        }
        Self { list: Arc::new(list), ..memory }
    }

    /// The same segments behind a network, as in a bucket.
    pub fn far(self) -> Self {
        Self { read_cost: ReadCost::Range, ..self }
    }

    /// Shows the partitions as files.
    pub fn shown(self: &Arc<Self>, options: Options) -> Fs {
        let source = (self.clone() as Arc<dyn Source>, Arc::from(Path::new("memory")));
        Fs::of(Catalog::of("memory", vec![source], Limits::default()), options, String::new())
    }

    /// Appends to a file, and tells those who watch.
    pub fn append(&self, path: &str, bytes: &[u8]) {
        let mut files = self.files.lock().expect("a lock");
        let file = files.entry(path.into()).or_default();
        *file = Arc::new(Bytes([&file.0, bytes].concat()));
        drop(files);
        self.watched.lock().expect("a lock").iter().filter_map(Weak::upgrade).for_each(|one| one.raise());
    }
}

impl Source for Memory {
    fn partitions(&self) -> Arc<PartitionList> {
        self.list.clone()
    }

    fn listing(&self, partition: &PartitionInfo) -> Result<Vec<SegmentInfo>, LogError> {
        let files = self.files.lock().expect("a lock");
        let segment = |(path, bytes): (&PathBuf, &Arc<Bytes>)| {
            let name = SegmentFile::parse(path.strip_prefix(partition.origin.path()).ok()?.to_str()?)?;
            let is_log = name.file_type == FileType::Log && name.state == NameState::Live;
            is_log.then(|| SegmentInfo {
                base: name.base,
                id: SegmentId(i128::from(name.base.0).to_be_bytes()),
                path: path.clone(),
                len: bytes.0.len() as u64,
                changed: None,
                cost: if self.read_cost.is_far() { Cost::Fetched } else { Cost::Local },
            })
        };
        Ok(files.iter().filter_map(segment).collect())
    }

    fn open(&self, segment: &SegmentInfo, file: FileType) -> Result<Option<Arc<dyn OpenFile>>, LogError> {
        self.opened.fetch_add(1, Ordering::Relaxed);
        let path = segment.path.with_extension(file.suffix().trim_start_matches('.'));
        let files = self.files.lock().expect("a lock");
        Ok(files.get(&path).map(|file| file.clone() as Arc<dyn OpenFile>))
    }

    fn state(&self, segment: &SegmentInfo) -> Option<FileState> {
        self.files.lock().expect("a lock").get(&segment.path)?.state().ok()
    }

    fn read_cost(&self) -> ReadCost {
        self.read_cost
    }

    fn watch(&self, _: &PartitionInfo, watch: &Watch) -> Arc<Watched> {
        let watched = watch.reported_by_source();
        self.watched.lock().expect("a lock").push(Arc::downgrade(&watched));
        watched
    }

    fn bound(&self, partition: &PartitionInfo, bound: Bound) -> Option<KnownBound> {
        let offset = self.log_starts.get(&partition.name).copied().filter(|_| bound == Bound::LogStart);
        Some(KnownBound { offset, file: Arc::from(Path::new(LOG_STARTS)) })
    }
}

impl OpenFile for Bytes {
    fn state(&self) -> io::Result<FileState> {
        let epoch = SystemTime::UNIX_EPOCH;
        Ok(FileState { len: self.0.len() as u64, changed: epoch, modified: epoch })
    }

    fn id(&self) -> Option<SegmentId> {
        None
    }
}

impl ReadAt for Bytes {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let rest = usize::try_from(position).ok().and_then(|at| self.0.get(at..)).unwrap_or_default();
        let len = rest.len().min(buffer.len());
        buffer[..len].copy_from_slice(&rest[..len]);
        Ok(len)
    }
}
