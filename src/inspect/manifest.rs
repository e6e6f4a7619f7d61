//! Lists the files of a source with their checksums, sizes and times, and the contents of segments.
//!
//! [`list`] returns all files below a path in a fixed order. [`examine`] reads one of them, each byte once. Files that can't be read,
//! or that aren't Kafka's, are listed, too. Symbolic links are not followed.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use crate::archive::{Access, Archives};
use crate::format::batch::{BadMessages, Batch, BatchError, Decoder, Limits};
use crate::format::file_kind::FileKind;
use crate::format::names::{FileState, PackedSegment, Packing};
use crate::log::LogError;
use crate::log::batches::heads;
use crate::log::batches::scan::{Damage, Scanner, Start, Step, Tail};
use crate::log::segment::file_state::may_be_written;
use crate::log::source::SegmentId;
use crate::log::source::local::layouts;
use crate::log::source::spec;
use crate::storage::files::hashing::{HashedFile, Sum};
use crate::storage::files::memory;
use crate::storage::files::unpacked::UnpackedFiles;
use crate::storage::files::{self, OpenFile, ReadAt, name_of};
use crate::units::{LeaderEpoch, Offset, Position, ProducerId, Timestamp};

/// The number of distinct producer ids and leader epochs that are collected for one file.
const MAX_DISTINCT: usize = 65_536;

/// A file to examine.
#[derive(Debug, Clone)]
pub(crate) struct Item {
    /// The file's path. It begins with the path that the user named.
    pub path: PathBuf,
    /// The kind of file, by its name.
    pub kind: FileKind,
    /// The file's size in bytes when it was listed.
    pub len: u64,
    /// The base offset of the next live segment.
    next_base: Offset,
    /// Why it can't be examined, for example because a directory can't be listed.
    listing_error: Option<String>,
}

impl Item {
    fn packing(&self) -> Option<Packing> {
        PackedSegment::parse(name_of(&self.path)).map(|packed| packed.packing)
    }
}

/// The result of examining a file.
#[derive(Debug)]
pub struct Entry {
    /// The file's path.
    pub path: PathBuf,
    /// The kind of file.
    pub kind: FileKind,
    /// The number of bytes that were read.
    pub len: u64,
    /// The modification time: seconds and nanoseconds since 1970. `None` if it is unknown.
    pub modified: Option<(i64, u32)>,
    /// The checksum. `None` for symbolic links, special files, and files that can't be read.
    pub sha256: Option<Sum>,
    /// The contents, if it is a segment.
    pub contents: Option<Contents>,
    /// Why it can't be read.
    pub error: Option<String>,
}

impl Entry {
    /// Whether the file was read completely and has no damage.
    pub fn is_sound(&self) -> bool {
        self.error.is_none() && self.contents.as_ref().is_none_or(|contents| contents.damage.is_none())
    }
}

/// The contents of a segment's sound batches.
#[derive(Debug, Default)]
pub struct Contents {
    /// The first and the last offset.
    pub offsets: Option<(Offset, Offset)>,
    /// The first timestamp of a record.
    pub first_timestamp: Option<Timestamp>,
    /// The largest timestamp of a record.
    pub max_timestamp: Option<Timestamp>,
    /// The number of records, without control records.
    pub records: u64,
    /// The number of control records: transaction markers and those of KRaft.
    pub control_records: u64,
    /// The number of batches by magic.
    pub magics: BTreeMap<u8, u64>,
    /// The number of batches by codec.
    pub codecs: BTreeMap<&'static str, u64>,
    /// The producer ids.
    pub producers: Distinct<ProducerId>,
    /// The leader epochs.
    pub epochs: Distinct<LeaderEpoch>,
    /// The damage, if there is any.
    pub damage: Option<DamageSummary>,
    /// How the segment ends.
    pub tail: Option<Tail>,
}

/// A summary of all damage in a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DamageSummary {
    /// The position of the first damaged byte.
    pub first: Position,
    /// Describes the first damage.
    pub cause: String,
    /// The number of damaged places.
    pub places: u64,
    /// The total number of damaged bytes.
    pub bytes: u64,
}

/// Distinct values, limited in number.
#[derive(Debug)]
pub struct Distinct<T> {
    /// The values, in order.
    pub values: BTreeSet<T>,
    /// Whether there are more values.
    pub has_more: bool,
}

impl<T> Default for Distinct<T> {
    fn default() -> Self {
        Self { values: BTreeSet::new(), has_more: false }
    }
}

impl<T: Ord> Distinct<T> {
    fn add(&mut self, value: Option<T>) {
        let Some(value) = value else { return };
        if self.values.len() < MAX_DISTINCT {
            self.values.insert(value);
        } else if !self.values.contains(&value) {
            self.has_more = true;
        }
    }
}

/// Returns the paths that SOURCE names. They can be any files or directories.
///
/// # Errors
/// [`LogError::NotASource`] if a path doesn't exist, or a properties file names no directories.
pub(crate) fn paths(spec: &str) -> Result<Vec<PathBuf>, LogError> {
    let mut paths = Vec::new();
    for part in spec::split_spec(spec) {
        spec::expand(&part, &mut paths)?;
    }
    for path in &paths {
        files::stat(path).map_err(|error| spec::not_openable(path, &error))?;
    }
    if paths.is_empty() { Err(spec::not_a_source(Path::new(spec), "SOURCE is empty")) } else { Ok(paths) }
}

/// Attaches the archives that SOURCE names, so that their members are listed. A tar file without segments stays one file.
///
/// # Errors
/// If an archive can't be opened.
pub(crate) fn attach(spec: &str, archives: &mut Archives, access: &Access) -> Result<(), LogError> {
    for part in spec::split_spec(spec) {
        let (path, before) = (Path::new(&part), archives.clone());
        archives.attach(path, access)?;
        if path.is_file() && layouts::roots_in(path).is_err() {
            *archives = before;
        }
    }
    Ok(())
}

/// Returns all files at and below `path`: directory by directory, sorted by name. `links` says what to do with partition directories
/// that are symbolic links.
pub(crate) fn list(path: &Path, links: Links) -> Vec<Item> {
    let mut items = Vec::new();
    match files::stat(path) {
        Ok(meta) if meta.is_dir() => list_directory(path, links, &mut items),
        Ok(meta) => items.push(item(path, meta.len(), FileKind::of_name(name_of(path)))),
        Err(error) => items.push(unlistable(path, &error)),
    }
    items
}

/// The handling of symbolic links to directories, right below a source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Links {
    /// List the links themselves.
    Listed,
    /// List the files in the directories.
    Followed,
}

fn list_directory(directory: &Path, links: Links, items: &mut Vec<Item>) {
    let names = files::read_dir(directory).and_then(|entries| {
        entries.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<OsString>>>()
    });
    let mut names = match names {
        Ok(names) => names,
        Err(error) => return items.push(unlistable(directory, &error)),
    };
    names.sort_unstable();
    let begun = items.len();
    for name in names {
        let path = directory.join(name);
        let meta = match files::lstat(&path) {
            Ok(meta) => meta,
            // A broker has deleted the file meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => {
                items.push(unlistable(&path, &error));
                continue;
            }
        };
        let is_followed = meta.is_symlink() && links == Links::Followed && files::is_dir(&path);
        if meta.is_dir() || is_followed {
            list_directory(&path, Links::Listed, items);
        } else if meta.is_symlink() {
            items.push(item(&path, 0, FileKind::live("symlink")));
        } else if meta.is_file() {
            items.push(item(&path, meta.len(), FileKind::of_name(name_of(&path))));
        } else {
            items.push(item(&path, 0, FileKind::live("special")));
        }
    }
    set_bounds(directory, items.get_mut(begun..).unwrap_or_default());
}

/// Sets `next_base` of all live segments in a directory.
fn set_bounds(directory: &Path, items: &mut [Item]) {
    let is_here = |item: &Item| item.path.parent() == Some(directory);
    let is_live = |item: &Item| item.kind.is_segment() && item.kind.state == FileState::Live && is_here(item);
    let bases: BTreeSet<Offset> =
        items.iter().filter(|item| is_live(item)).filter_map(|item| item.kind.base).collect();
    for item in items.iter_mut().filter(|item| is_live(item)) {
        let next = item.kind.base.and_then(|base| bases.range(base.next()..).next());
        item.next_base = next.copied().unwrap_or(Offset(i64::MAX));
    }
}

fn item(path: &Path, len: u64, kind: FileKind) -> Item {
    Item { path: path.to_owned(), kind, len, next_base: Offset(i64::MAX), listing_error: None }
}

fn unlistable(path: &Path, error: &io::Error) -> Item {
    Item { listing_error: Some(error.to_string()), ..item(path, 0, FileKind::live("other")) }
}

/// How thoroughly a file is examined.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// Compute only the checksum.
    Checksum,
    /// Compute the checksum, and summarise the contents.
    Contents,
}

/// Options for examining files.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Examination<'a> {
    /// How thoroughly each file is examined.
    pub depth: Depth,
    /// Limits for the memory that one batch may take.
    pub limits: Limits,
    /// Unpacks compressed segments.
    pub unpacked: &'a UnpackedFiles,
}

/// Reads a file. `progress` is called with the number of bytes read since its last call.
pub(crate) fn examine(item: &Item, how: Examination<'_>, progress: &dyn Fn(u64)) -> Entry {
    let mut entry = Entry {
        path: item.path.clone(),
        kind: item.kind,
        len: item.len,
        modified: files::lstat(&item.path).ok().and_then(|stat| since_1970(stat.state.modified)),
        sha256: None,
        contents: None,
        error: item.listing_error.clone(),
    };
    if entry.error.is_some() || matches!(item.kind.word, "symlink" | "special") {
        return entry;
    }
    if let Err(error) = read(item, how, progress, &mut entry) {
        entry.error = Some(error.to_string());
    }
    entry
}

fn since_1970(time: SystemTime) -> Option<(i64, u32)> {
    const SECOND: i128 = 1_000_000_000;
    let nanoseconds = match time.duration_since(UNIX_EPOCH) {
        Ok(after) => i128::try_from(after.as_nanos()).ok()?,
        Err(before) => -i128::try_from(before.duration().as_nanos()).ok()?,
    };
    Some((nanoseconds.div_euclid(SECOND).try_into().ok()?, nanoseconds.rem_euclid(SECOND).try_into().ok()?))
}

fn read(item: &Item, how: Examination<'_>, progress: &dyn Fn(u64), entry: &mut Entry) -> io::Result<()> {
    let Examination { depth, limits, unpacked } = how;
    let (file, meta) = files::open_with_stat(&item.path)?;
    entry.len = meta.len();
    entry.modified = since_1970(meta.state.modified);
    if item.kind.word == "other" && heads::begins_with_batch(&file, limits) {
        entry.kind.word = "renamed-segment";
    }
    let hashed = HashedFile::new(&file, entry.len, progress);
    let is_summarised = depth == Depth::Contents && matches!(entry.kind.word, "segment" | "renamed-segment");
    let is_packed = item.packing().is_some() || is_summarised && files::tiered::is_transformed(&item.path);
    if is_summarised && !is_packed {
        entry.contents = Some(contents(&hashed, item, entry.len, limits)?);
    }
    entry.sha256 = Some(hashed.finish()?);
    if depth == Depth::Contents && is_packed {
        entry.contents = Some(packed_contents(item, meta.id.into(), limits, unpacked)?);
    }
    Ok(())
}

/// Reads the contents of a segment, up to `len` bytes.
fn contents(file: impl ReadAt, item: &Item, len: u64, limits: Limits) -> io::Result<Contents> {
    let expected = match item.kind.base {
        Some(base) if !heads::begins_below(&file, base) => {
            heads::begins_within_set(&file, base, limits).unwrap_or(base)
        }
        _ => Offset(0),
    };
    let start = Start::new(Position(0), expected, item.next_base);
    let mut scanner = Scanner::new(file, len, start, limits);
    let mut decoder = Decoder::default();
    let mut contents = Contents::default();
    let tail = loop {
        match scanner.step()? {
            Step::Batch { position, batch } => contents.add(position, &batch, &mut decoder, limits),
            Step::Damage(damage) => contents.add_damage(damage.position, damage.len, damage.fault),
            Step::End(tail) => break tail,
        }
        memory::check(&mut decoder)?;
    };
    let is_active = item.kind.state == FileState::Live && item.next_base == Offset(i64::MAX);
    contents.end(tail, is_active && may_be_written(&item.path));
    Ok(contents)
}

/// Reads the contents of a compressed or encrypted segment, as far as it can be unpacked.
fn packed_contents(
    item: &Item,
    id: SegmentId,
    limits: Limits,
    unpacked: &UnpackedFiles,
) -> io::Result<Contents> {
    let file = match unpacked.tiered.log(&item.path, id)? {
        Some(chunked) => chunked,
        None => unpacked.get(&item.path, id, item.packing().unwrap_or(Packing::Zstd))?,
    };
    let len = file.state()?.len;
    let mut contents = contents(file, item, len, limits)?;
    if let Some(problem) = unpacked.problem(id) {
        contents.add_damage(Position(len), 0, problem);
    }
    unpacked.forget(id);
    Ok(contents)
}

/// A summary of a batch's records.
#[derive(Default)]
struct Records {
    count: u64,
    first_offset: Option<Offset>,
    first_timestamp: Option<Timestamp>,
    max_timestamp: Option<Timestamp>,
    bad: Option<BadMessages>,
}

impl Records {
    fn of(batch: &Batch<'_>, decoder: &mut Decoder, limits: Limits) -> Result<Self, BatchError> {
        let mut found = Self::default();
        let mut records = batch.readable_records(decoder, &limits)?;
        for record in records.by_ref() {
            let record = record?;
            let time = Some(record.timestamp).filter(|time| !time.is_none());
            found.count += 1;
            found.first_offset = found.first_offset.or(Some(record.offset));
            found.first_timestamp = found.first_timestamp.or(time);
            found.max_timestamp = found.max_timestamp.max(time);
        }
        found.bad = records.bad_messages();
        Ok(found)
    }
}

impl Contents {
    /// The number of batches.
    pub fn batches(&self) -> u64 {
        self.magics.values().sum()
    }

    fn add(&mut self, position: Position, batch: &Batch<'_>, decoder: &mut Decoder, limits: Limits) {
        let header = &batch.header;
        let records = match Records::of(batch, decoder, limits) {
            Ok(records) => records,
            Err(error) => return self.add_damage(position, batch.bytes.len() as u64, error),
        };
        if let Some(bad) = records.bad {
            self.add_damage(position, batch.bytes.len() as u64, bad);
        }
        let first = header.base_offset.or(records.first_offset).unwrap_or(header.last_offset);
        let first = self.offsets.map_or(first, |(first, _)| first);
        self.offsets = Some((first, header.last_offset));
        *self.magics.entry(header.magic).or_default() += 1;
        *self.codecs.entry(header.codec.name()).or_default() += 1;
        self.producers.add(header.producer_id);
        self.epochs.add(header.leader_epoch);
        if header.is_control {
            self.control_records += records.count;
        } else {
            self.records += records.count;
            self.first_timestamp = self.first_timestamp.or(records.first_timestamp);
            self.max_timestamp = self.max_timestamp.max(records.max_timestamp);
        }
    }

    fn add_damage(&mut self, position: Position, len: u64, cause: impl fmt::Display) {
        let damage = self.damage.get_or_insert_with(|| DamageSummary {
            first: position,
            cause: cause.to_string(),
            places: 0,
            bytes: 0,
        });
        damage.places += 1;
        damage.bytes += len;
    }

    /// Adds how the segment ends. Zeros after the last batch are no damage, and neither is a batch that a broker is still writing.
    fn end(&mut self, tail: Tail, may_be_written: bool) {
        match &tail {
            Tail::Torn(_) if may_be_written => {}
            Tail::Torn(Damage { position, len, fault, .. })
            | Tail::Bad(Damage { position, len, fault, .. }) => {
                self.add_damage(*position, *len, fault);
            }
            Tail::Clean | Tail::Zero(_) => {}
        }
        self.tail = Some(tail);
    }
}
