//! The segments of a backup's partition as files with Kafka's names.
//!
//! A history has millions of them, and most commands read few. So a file is computed from its name when it is looked up.

use std::ffi::{OsStr, OsString};
use std::fmt::Write as _;
use std::io::{self, ErrorKind, Write as _};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Once, OnceLock};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;

use crate::archive::backup::manifest::Document;
use crate::archive::backup::names::manifest;
use crate::archive::backup::opening::OpenRun;
use crate::archive::backup::rebuilding::Copies;
use crate::archive::backup::shown::{Part, ShownSegment};
use crate::archive::backup::topics::SMALL_SEGMENT_BYTES;
use crate::archive::object::{MOST_OBJECTS_AHEAD, Object, Remote};
use crate::format::crc32c::Crc32c;
use crate::format::index::{TIME_ENTRY_LEN, TimeEntry};
use crate::format::names::{FileState, FileType, SegmentFile};
use crate::net::s3::ListedObject;
use crate::net::s3::Replaced;
use crate::storage::files::attached::stored::{InTar, StoredFile};
use crate::storage::files::attached::tree::{Computed, Content, File, hash};
use crate::storage::files::{self, ReadAt, SourceFile};
use crate::units::{Timestamp, TopicPartition};

/// A segment is compared with its checksum in pieces of this size.
const PIECE_BYTES: usize = 256 << 10;
const NAME_BYTES: usize = "00000000000000000000.timeindex".len();

/// The logs and the time indexes of a partition. The time of each log is no earlier than any of its timestamps.
#[derive(Debug)]
pub(super) struct SegmentFiles {
    run: Arc<OpenRun>,
    remote: Option<Arc<Remote>>,
    /// The name of the partition's directory.
    partition: String,
    /// Tells the partition from those of other backups.
    id: u64,
    segments: Arc<[ShownSegment]>,
    /// One for each segment.
    slots: Box<[Slot]>,
}

#[derive(Debug, Default)]
struct Slot {
    /// Identifies the bytes of the stored file.
    number: OnceLock<u64>,
    opened: OnceLock<Box<OpenedSegment>>,
}

/// A file that the backup doesn't store.
#[derive(Debug)]
pub(super) struct MadeFile(pub(super) Vec<u8>);

#[derive(Debug)]
struct SegmentContent {
    files: Arc<SegmentFiles>,
    index: usize,
    /// The stored file, if it is local. It stays open as long as the segment, which bounds the descriptors.
    local: OnceLock<SourceFile>,
}

/// The stored file of a segment that is read, or may be fetched ahead.
#[derive(Debug)]
struct OpenedSegment {
    run: Arc<OpenRun>,
    file: Document,
    object: Option<Arc<Object>>,
    link_ahead: Once,
    /// The first position at which a read has found no bytes.
    lost_from: OnceLock<u64>,
    /// A segment with copies is checked before its first read.
    is_checked: Mutex<bool>,
    /// A temporary file that replaces a corrupt one.
    rebuilt: OnceLock<std::fs::File>,
}

impl SegmentFiles {
    pub(super) fn new(
        run: Arc<OpenRun>,
        remote: Option<Arc<Remote>>,
        partition: &TopicPartition,
        segments: Arc<[ShownSegment]>,
    ) -> Self {
        let partition = partition.to_string();
        let id = hash((&run.runs.store.root, &partition));
        let slots = segments.iter().map(|_| Slot::default()).collect();
        Self { run, remote, partition, id, segments, slots }
    }

    fn number(&self, index: usize) -> u64 {
        let saved = &self.segments[index].saved;
        // A local file that has changed must not find its old measurements in the cache.
        let stat = || files::stat(&self.run.runs.store.root.join(saved.file(&self.partition).path)).ok();
        *self.slots[index].number.get_or_init(|| {
            let state =
                self.remote.is_none().then(stat).flatten().map(|stat| (stat.len(), stat.state.changed));
            hash((self.id, saved.run, saved.name, state))
        })
    }

    fn log(self: Arc<Self>, index: usize) -> File {
        let segment = &self.segments[index];
        let newest = segment.saved.name.newest.0;
        let positions = positions_of(segment);
        let number = match segment.part.as_deref() {
            None => self.number(index),
            Some(Part::Made(bytes)) => return MadeFile(bytes.clone()).into_file(self.id, newest),
            // A segment that may be rebuilt must not share its measurements with the corrupt one.
            Some(_) => hash((self.number(index), &positions)),
        };
        let len = positions.end - positions.start;
        let content = Arc::new(SegmentContent { files: self, index, local: OnceLock::new() });
        File { number, len, stored_len: len, modified: system_time(newest), content }
    }

    fn opened(&self, index: usize) -> &OpenedSegment {
        self.slots[index].opened.get_or_init(|| {
            let saved = &self.segments[index].saved;
            let file = saved.file(&self.partition);
            let modified = system_time(saved.name.newest.0);
            let object =
                self.remote.clone().zip(self.run.runs.store.remote.as_ref()).map(|(remote, place)| {
                    let listed =
                        ListedObject { modified, ..ListedObject::new(place.key(&file.path), file.bytes) };
                    Object::new(listed, self.number(index), remote)
                });
            let name = SegmentFile::live(self.segments[index].base, FileType::Log);
            object.iter().for_each(|object| object.show_as(format!("{}/{name}", self.partition)));
            Box::new(OpenedSegment {
                run: self.run.clone(),
                file,
                object,
                link_ahead: Once::new(),
                lost_from: OnceLock::new(),
                is_checked: Mutex::new(false),
                rebuilt: OnceLock::new(),
            })
        })
    }

    /// Lets a bucket fetch the segments behind this one ahead of a scan.
    fn link_from(&self, first: usize) {
        let is_stored = |index: &usize| !matches!(self.segments[*index].part.as_deref(), Some(Part::Made(_)));
        let ahead = (first..self.segments.len()).filter(is_stored).take(MOST_OBJECTS_AHEAD + 1);
        let objects = Vec::from_iter(ahead.map_while(|index| self.opened(index).object.as_ref()));
        objects.windows(2).for_each(|pair| pair[0].set_next(pair[1]));
    }
}

impl Computed for SegmentFiles {
    fn names(&self) -> Vec<OsString> {
        let mut names = Vec::new();
        for segment in self.segments.iter() {
            let types = [Some(FileType::Log), time_index(segment).map(|_| FileType::TimeIndex)];
            names.extend(types.into_iter().flatten().map(|one| name_of(segment, one)));
        }
        names
    }

    fn opened_names(&self) -> Vec<OsString> {
        let opened = self.segments.iter().zip(&self.slots).filter(|(_, slot)| slot.opened.get().is_some());
        opened.map(|(segment, _)| name_of(segment, FileType::Log)).collect()
    }

    fn file(self: Arc<Self>, name: &OsStr) -> Option<File> {
        let name = SegmentFile::parse(name.to_str()?).filter(|name| name.state == FileState::Live)?;
        let index = self.segments.binary_search_by_key(&name.base, |segment| segment.base).ok()?;
        match name.file_type {
            FileType::Log => Some(self.log(index)),
            FileType::TimeIndex => {
                let entry = time_index(&self.segments[index])?;
                Some(MadeFile(entry.into()).into_file((self.id, name.base), self.run.stamp.time_ms))
            }
            _ => None,
        }
    }
}

fn name_of(segment: &ShownSegment, file_type: FileType) -> OsString {
    // A name that grows while it is written would take a tenth of the time in which a history opens.
    let mut name = String::with_capacity(NAME_BYTES);
    let _ = write!(name, "{}", SegmentFile::live(segment.base, file_type));
    name.into()
}

/// Returns the part of the stored file that is shown.
fn positions_of(segment: &ShownSegment) -> Range<u64> {
    match segment.part.as_deref() {
        Some(Part::Positions(positions)) => positions.clone(),
        _ => 0..segment.saved.bytes,
    }
}

fn time_index(segment: &ShownSegment) -> Option<[u8; TIME_ENTRY_LEN]> {
    let (timestamp, offset) = segment.saved.name.newest;
    let is_useful =
        segment.is_whole() && segment.saved.bytes > SMALL_SEGMENT_BYTES && timestamp > Timestamp(0);
    TimeEntry { timestamp, offset }.encode(segment.base).filter(|_| is_useful)
}

pub(super) fn system_time(time: Timestamp) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(time.0.max(0).unsigned_abs())
}

impl MadeFile {
    /// `place` tells it from other files with the same bytes.
    pub(super) fn into_file(self, place: impl std::hash::Hash, time: Timestamp) -> File {
        let len = self.0.len() as u64;
        let number = hash((place, &self.0));
        File { number, len, stored_len: len, modified: system_time(time), content: Arc::new(self) }
    }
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

impl OpenedSegment {
    fn path(&self) -> PathBuf {
        self.run.runs.store.root.join(&self.file.path)
    }

    fn rebuilt(&self, copies: &Copies) -> io::Result<Option<&std::fs::File>> {
        let mut is_checked = self.is_checked.lock();
        if !*is_checked
            && !self.is_valid()?
            && let Some(bytes) = copies.rebuild(&self.run.runs, &self.file).map_err(io::Error::other)?
        {
            let mut file = tempfile::tempfile()?;
            file.write_all(&bytes)?;
            self.rebuilt.get_or_init(|| file);
        }
        *is_checked = true;
        Ok(self.rebuilt.get())
    }

    /// Reads as any reader does, so that a bucket's bytes are downloaded once.
    fn is_valid(&self) -> io::Result<bool> {
        let mut piece = vec![0; PIECE_BYTES.min(self.file.bytes as usize)];
        let mut checksum = Crc32c::new();
        let (local, mut position) = (OnceLock::new(), 0);
        while position < self.file.bytes {
            let len = match self.read_stored(&local, &mut piece, position) {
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
    fn read_stored(
        &self,
        local: &OnceLock<SourceFile>,
        buffer: &mut [u8],
        position: u64,
    ) -> io::Result<usize> {
        let read = match (&self.object, local.get()) {
            (Some(object), _) => object.read_at(buffer, position),
            (None, Some(file)) => file.read_at(buffer, position),
            (None, None) => files::open(&self.path())
                .and_then(|file| local.get_or_init(|| file).read_at(buffer, position)),
        };
        if !read
            .as_ref()
            .is_err_and(|error| error.kind() == ErrorKind::NotFound || Replaced::cause_of(error).is_some())
        {
            return read;
        }
        // `--keep` deletes a run's manifest before its segments.
        let own = self.run.runs.store.get(&manifest(self.run.holder.number)).map_err(io::Error::other)?;
        own.map(|_| 0)
            .ok_or_else(|| io::Error::other("the run was removed from the backup since it was opened"))
    }

    /// Bytes that the file has lost read as zeros, so readers report them as damage and go on behind them.
    fn read_or_zeros(
        &self,
        local: &OnceLock<SourceFile>,
        buffer: &mut [u8],
        position: u64,
    ) -> io::Result<usize> {
        let len = buffer.len();
        if len > 0 && self.lost_from.get().is_none_or(|from| position < *from) {
            if let read @ 1.. = self.read_stored(local, buffer, position)? {
                return Ok(read);
            }
            if self.lost_from.set(position).is_ok() {
                let way_out = self.run.way_out(&self.file.path);
                tracing::warn!(
                    "{}: this file of the backup is missing or truncated{way_out}",
                    self.path().display()
                );
            }
        }
        buffer.fill(0);
        Ok(len)
    }
}

impl ReadAt for SegmentContent {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let segment = &self.files.segments[self.index];
        let positions = positions_of(segment);
        let position = position.saturating_add(positions.start);
        let left = usize::try_from(positions.end.saturating_sub(position)).unwrap_or(usize::MAX);
        let len = left.min(buffer.len());
        let buffer = &mut buffer[..len];
        let opened = self.files.opened(self.index);
        opened.link_ahead.call_once(|| self.files.link_from(self.index));
        if let Some(Part::Replaceable(copies)) = segment.part.as_deref()
            && let Some(rebuilt) = opened.rebuilt(copies)?
        {
            return rebuilt.read_at(buffer, position);
        }
        opened.read_or_zeros(&self.local, buffer, position)
    }
}

impl Content for SegmentContent {
    fn fault(&self) -> Option<String> {
        let opened = self.files.slots[self.index].opened.get()?;
        opened.lost_from.get().map(|_| format!("{} is missing or truncated", opened.path().display()))
    }

    /// A part of a file is described like the member of a tar file.
    fn stored(&self, shown: &Path) -> io::Result<Option<StoredFile>> {
        let SegmentFiles { run, partition, segments, .. } = &*self.files;
        let positions = positions_of(&segments[self.index]);
        let bytes = positions.end - positions.start;
        let whole = match run
            .runs
            .store
            .stored(&segments[self.index].saved.file(partition))
            .map_err(io::Error::other)?
        {
            Some(whole) if whole.bytes != bytes => whole,
            other => return Ok(other),
        };
        let path = whole.path.join(files::name_of(shown));
        let (file, start) = match whole.tar {
            None => (whole, 0),
            Some(place) if place.parts == [(0, whole.bytes)] => (place.file, place.start),
            Some(_) => return Ok(None),
        };
        let place = InTar { file, start: start + positions.start, parts: vec![(0, bytes)] };
        Ok(Some(StoredFile { path, bytes, version: None, tar: Some(Box::new(place)) }))
    }
}
