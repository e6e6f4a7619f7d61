//! Shows a run of a backup as the data directory `BACKUP/run-N`, or all runs as `BACKUP/history`, so that all readers work on it.
//!
//! The segments are the backup's files. Checkpoints, topic ids, time indexes and notes are made from the run's documents.

use std::collections::{BTreeMap, HashMap};
use std::io::{self, ErrorKind, Write as _};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;

use crate::format::crc32c::Crc32c;
use crate::format::index::TimeEntry;
use crate::format::names::{self, FileType, SegmentFile};
use crate::format::{checkpoint, partition_metadata};
use crate::log::LogError;
use crate::log::archive::object::{Object, Remote};
use crate::log::backup::manifest::Document;
use crate::log::backup::names::manifest;
use crate::log::backup::opening::OpenRun;
use crate::log::backup::rebuilding::Copies;
use crate::log::backup::shown::{ShownLogs, ShownSegment};
use crate::log::backup::topics::{Log, SMALL_SEGMENT_BYTES, Topic};
use crate::log::notes::{Loss, Notes, TopicNote};
use crate::log::transactions::outcomes::TransactionOutcomes;
use crate::net::s3::ListedObject;
use crate::storage::files::attached::stored::{InTar, StoredFile};
use crate::storage::files::attached::tree::{Content, File, Member, Tree, hash};
use crate::storage::files::attached::{self, Archive};
use crate::storage::files::{self, ReadAt};
use crate::units::{Offset, ProducerId, Timestamp, TopicPartition};

/// A segment is compared with its checksum in pieces of this size.
const PIECE_BYTES: usize = 256 << 10;

/// The transactions that backups have saved, by the real path of the partition's directory.
#[derive(Debug, Clone, Default)]
pub(crate) struct SavedTransactions(HashMap<PathBuf, SavedLog>);

#[derive(Debug, Clone)]
pub(crate) struct SavedLog {
    /// `None` if only a scan can tell.
    pub(crate) outcomes: Option<Arc<TransactionOutcomes>>,
    pub(crate) cut: BTreeMap<ProducerId, Offset>,
}

/// The data directory while it is made.
struct Directory<'a> {
    run: &'a Arc<OpenRun>,
    remote: Option<&'a Arc<Remote>>,
    tree: Tree,
}

/// A file that the backup doesn't store.
#[derive(Debug)]
pub(super) struct MadeFile(pub(super) Vec<u8>);

/// A segment. Bytes that its file has lost read as zeros, so readers report them as damage and go on behind them.
#[derive(Debug)]
struct SegmentContent {
    run: Arc<OpenRun>,
    file: Document,
    /// The part of the file that is shown.
    positions: Range<u64>,
    object: Option<Arc<Object>>,
    /// The first position at which a read has found no bytes.
    lost_from: OnceLock<u64>,
    /// A segment with copies is checked before its first read, which takes them from here.
    copies: Mutex<Option<Box<Copies>>>,
    /// A temporary file that replaces a corrupt one.
    rebuilt: OnceLock<std::fs::File>,
}

/// Adds the run's transactions to `transactions`.
pub(super) fn open(
    run: &Arc<OpenRun>,
    ShownLogs { logs, warnings, fault }: ShownLogs,
    remote: Option<&Arc<Remote>>,
    transactions: &mut SavedTransactions,
) -> Result<Archive, LogError> {
    let store = &run.runs.store;
    let topics = &run.topics.current;
    if let Some(name) = topics.keys().find(|name| !names::is_valid_topic(name)) {
        return Err(
            store.fault(&run.holder.contents.topics.path, format!("{name} is not the name of a topic"))
        );
    }
    let real = files::real(&store.root);
    let mut directory =
        Directory { run, remote, tree: Tree::new(hash((&real, remote.map(|remote| remote.id)))) };
    let name = run.name();
    for (partition, log) in logs {
        let folder = PathBuf::from(partition.to_string());
        directory.add_segments(&folder, log.segments);
        let saved = topics.get(&partition.topic).and_then(|topic| topic.logs.get(&partition.partition));
        let cut = saved.iter().flat_map(|log| &log.cut).copied().collect();
        transactions
            .0
            .insert(real.join(&name).join(&folder), SavedLog { outcomes: log.outcomes.map(Arc::new), cut });
    }
    for (name, topic) in topics {
        directory.add_topic(name, topic);
    }
    fault.into_iter().for_each(|fault| directory.tree.note(0, 0, fault));
    directory.add_top(warnings).map_err(|error| store.fault("", error.to_string()))?;
    let tree = Arc::new(directory.tree);
    Ok(Archive {
        root: store.root.join(&name),
        real_root: real.join(&name),
        scope: PathBuf::new(),
        bucket: remote.map(|remote| remote.id).or_else(|| attached::locate(&store.root)?.archive.bucket),
        is_backup: true,
        tree: Box::new(move || tree.clone()),
    })
}

impl SavedTransactions {
    /// `None` if the directory is not in a backup.
    pub(crate) fn of(&self, directory: &Path) -> Option<SavedLog> {
        if self.0.is_empty() { None } else { self.0.get(&files::real(directory)).cloned() }
    }
}

impl Directory<'_> {
    fn add_top(&mut self, mut warnings: BTreeMap<String, Vec<String>>) -> serde_json::Result<()> {
        let OpenRun { topics, holder, .. } = &**self.run;
        let mut starts = BTreeMap::new();
        let mut ends = BTreeMap::new();
        let mut notes = Notes::default();
        for (name, topic) in &topics.current {
            let warnings = warnings.remove(name).unwrap_or_default();
            notes.topics.insert(name.clone(), TopicNote { warnings, ..note(name, topic) });
            for (partition, log) in &topic.logs {
                let partition = TopicPartition { topic: name.clone(), partition: *partition };
                starts.insert(partition.clone(), log.start);
                ends.insert(partition, log.end);
            }
        }
        self.add_made(names::NOTES, serde_json::to_vec(&notes)?);
        self.add_made(names::LOG_STARTS, checkpoint::format_offsets(&starts));
        // The run knows its losses, so the cleaner's checkpoint explains all other missing offsets.
        for name in [names::HIGH_WATERMARKS, names::RECOVERY_POINTS, names::CLEANER_OFFSETS] {
            self.add_made(name, checkpoint::format_offsets(&ends));
        }
        for fault in &topics.source_faults {
            self.tree.note(0, 0, format!("run {} has met a fault of its source: {fault}", holder.number));
        }
        Ok(())
    }

    fn add_topic(&mut self, name: &str, topic: &Topic) {
        for (partition, log) in &topic.logs {
            let folder = PathBuf::from(format!("{name}-{partition}"));
            // The empty last segment tells the end without a read.
            self.add_made(file_in(&folder, log.end, FileType::Log), "");
            // An index without its log tells readers that the markers of open transactions may be lost here.
            for loss in log.losses.iter().filter(|loss| loss.offsets.start >= log.start) {
                if self.tree.find(&file_in(&folder, loss.offsets.start, FileType::Log)).is_none() {
                    self.add_made(file_in(&folder, loss.offsets.start, FileType::OffsetIndex), "");
                }
            }
            if let Some(id) = topic.id.as_ref().and_then(|id| id.parse().ok()) {
                self.add_made(folder.join(names::PARTITION_METADATA), partition_metadata::format(id));
            }
        }
    }

    fn add_segments(&mut self, folder: &Path, segments: BTreeMap<Offset, ShownSegment>) {
        let store = &self.run.runs.store;
        let mut previous: Option<Arc<Object>> = None;
        for (base, segment) in segments {
            let (file, positions, (timestamp, offset), copies) = match segment {
                ShownSegment::Stored { file, positions, newest, copies } => (file, positions, newest, copies),
                ShownSegment::Made(bytes) => {
                    self.add_made(file_in(folder, base, FileType::Log), bytes);
                    continue;
                }
            };
            let modified = system_time(timestamp);
            // A local file that has changed must not find its old measurements in the cache.
            let stat =
                self.remote.is_none().then(|| files::stat(&store.root.join(&file.path)).ok()).flatten();
            let number = hash((&store.root, &file.path, stat.map(|stat| (stat.len(), stat.state.changed))));
            let object = self.remote.zip(store.remote.as_ref()).map(|(remote, place)| {
                let listed =
                    ListedObject { key: place.key(&file.path), len: file.bytes, etag: None, modified };
                Object::new(listed, number, remote.clone())
            });
            if let (Some(previous), Some(object)) = (&previous, &object) {
                previous.set_next(object);
            }
            previous.clone_from(&object);
            let len = positions.end - positions.start;
            let is_whole = len == file.bytes;
            // A segment that may be rebuilt must not share its measurements with the corrupt one.
            let number = if is_whole && copies.is_none() { number } else { hash((number, &positions)) };
            let content = Arc::new(SegmentContent {
                run: self.run.clone(),
                file,
                positions,
                object,
                lost_from: OnceLock::new(),
                copies: Mutex::new(copies),
                rebuilt: OnceLock::new(),
            });
            let member = Member::File(File { number, len, stored_len: len, modified, content });
            self.tree.add_unlimited(&file_in(folder, base, FileType::Log), member);
            let entry = TimeEntry { timestamp, offset }.encode(base);
            if let Some(entry) =
                entry.filter(|_| is_whole && len > SMALL_SEGMENT_BYTES && timestamp > Timestamp(0))
            {
                self.add_made(file_in(folder, base, FileType::TimeIndex), entry);
            }
        }
    }

    fn add_made(&mut self, path: impl AsRef<Path>, bytes: impl Into<Vec<u8>>) {
        let bytes = bytes.into();
        let len = bytes.len() as u64;
        let number = hash((path.as_ref(), &bytes));
        let modified = system_time(self.run.stamp.time_ms);
        let content = Arc::new(MadeFile(bytes));
        self.tree.add_unlimited(
            path.as_ref(),
            Member::File(File { number, len, stored_len: len, modified, content }),
        );
    }
}

fn note(name: &str, topic: &Topic) -> TopicNote {
    let mut note = TopicNote { description: topic.description.clone(), ..TopicNote::default() };
    for (partition, Log { losses, faults, missed, .. }) in &topic.logs {
        let faults =
            faults.iter().map(|cause| Loss { offsets: Offset(0)..Offset(i64::MAX), cause: cause.clone() });
        for loss in losses.iter().cloned().chain(faults) {
            let cause = format!("the backup lacks records: {}", loss.cause);
            note.losses.entry(*partition).or_default().push(Loss { cause, ..loss });
        }
        note.remarks.extend(missed.iter().map(|missed| {
            format!(
                "{name}/{partition}: retention has deleted the offsets {}..{} before any run saved them",
                missed.start, missed.end
            )
        }));
    }
    note.remarks.extend(
        topic
            .taken_by
            .map(|run| format!("{name} is as old as run {}, since later runs have left it out", run.number)),
    );
    note
}

fn file_in(folder: &Path, base: Offset, file_type: FileType) -> PathBuf {
    folder.join(SegmentFile::live(base, file_type).to_string())
}

fn system_time(time: Timestamp) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(time.0.max(0).unsigned_abs())
}

impl ReadAt for MadeFile {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let rest = usize::try_from(position).ok().and_then(|position| self.0.get(position..));
        io::Read::read(&mut rest.unwrap_or_default(), buffer)
    }
}

impl Content for MadeFile {
    fn fault(&self) -> Option<String> {
        None
    }

    fn stored(&self, _path: &Path) -> io::Result<Option<StoredFile>> {
        Ok(None)
    }
}

impl SegmentContent {
    fn path(&self) -> PathBuf {
        self.run.runs.store.root.join(&self.file.path)
    }

    fn rebuilt(&self) -> io::Result<Option<&std::fs::File>> {
        let mut unchecked = self.copies.lock();
        if let Some(copies) = &*unchecked
            && !self.is_valid()?
            && let Some(bytes) = copies.rebuild(&self.run.runs, &self.file).map_err(io::Error::other)?
        {
            let mut file = tempfile::tempfile()?;
            file.write_all(&bytes)?;
            self.rebuilt.get_or_init(|| file);
        }
        *unchecked = None;
        Ok(self.rebuilt.get())
    }

    /// Reads as any reader does, so that a bucket's bytes are downloaded once.
    fn is_valid(&self) -> io::Result<bool> {
        let mut piece = vec![0; PIECE_BYTES.min(self.file.bytes as usize)];
        let mut checksum = Crc32c::new();
        let mut position = 0;
        while position < self.file.bytes {
            let len = match self.read_stored(&mut piece, position) {
                Ok(0) => return Ok(false),
                Err(error) if error.raw_os_error() == Some(libc::EIO) => return Ok(false),
                len => len?,
            };
            checksum = checksum.and(&piece[..len]);
            position += len as u64;
        }
        Ok(checksum.value() == self.file.crc32c)
    }

    /// Returns 0 if the file lacks these bytes.
    fn read_stored(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let read = match &self.object {
            Some(object) => object.read_at(buffer, position),
            None => files::open(&self.path()).and_then(|file| file.read_at(buffer, position)),
        };
        if !read.as_ref().is_err_and(|error| {
            matches!(error.kind(), ErrorKind::NotFound | ErrorKind::StaleNetworkFileHandle)
        }) {
            return read;
        }
        // `--keep` deletes a run's manifest before its segments.
        let own = self.run.runs.store.get(&manifest(self.run.holder.number)).map_err(io::Error::other)?;
        own.map(|_| 0)
            .ok_or_else(|| io::Error::other("the run was removed from the backup since it was opened"))
    }
}

impl ReadAt for SegmentContent {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let position = position.saturating_add(self.positions.start);
        let left = usize::try_from(self.positions.end.saturating_sub(position)).unwrap_or(usize::MAX);
        let len = left.min(buffer.len());
        let buffer = &mut buffer[..len];
        if let Some(rebuilt) = self.rebuilt()? {
            return rebuilt.read_at(buffer, position);
        }
        if len > 0 && self.lost_from.get().is_none_or(|from| position < *from) {
            if let read @ 1.. = self.read_stored(buffer, position)? {
                return Ok(read);
            }
            if self.lost_from.set(position).is_ok() {
                let way_out = self.run.way_out(&self.file.path);
                tracing::warn!(
                    "{}: this file of the backup is missing or cut{way_out}",
                    self.path().display()
                );
            }
        }
        buffer.fill(0);
        Ok(len)
    }
}

impl Content for SegmentContent {
    fn fault(&self) -> Option<String> {
        self.lost_from.get().map(|_| format!("{} is missing or cut", self.path().display()))
    }

    /// A part of a file is described like the member of a tar file.
    fn stored(&self, shown: &Path) -> io::Result<Option<StoredFile>> {
        let bytes = self.positions.end - self.positions.start;
        let whole = match self.run.runs.store.stored(&self.file).map_err(io::Error::other)? {
            Some(whole) if whole.bytes != bytes => whole,
            other => return Ok(other),
        };
        let path = whole.path.join(files::name_of(shown));
        let (file, start) = match whole.tar {
            None => (whole, 0),
            Some(place) if place.parts == [(0, whole.bytes)] => (place.file, place.start),
            Some(_) => return Ok(None),
        };
        let place = InTar { file, start: start + self.positions.start, parts: vec![(0, bytes)] };
        Ok(Some(StoredFile { path, bytes, version: None, tar: Some(Box::new(place)) }))
    }
}
