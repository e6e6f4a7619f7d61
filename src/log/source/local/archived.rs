//! Finds segments under names that a broker doesn't use for its own: compressed by a backup tool (`X.log.gz`), or stored in a
//! tiered store (`X-SEGMENTID.log`).
//!
//! A plain `X.log` wins over a compressed one. Tiered names count only if no segment has a plain name. If several files have the
//! same base offset, as after an upload that was started again, the longest is taken: all are copies of the same segment, and
//! only `__remote_log_metadata` would tell which upload was completed. Aiven's plug-in uploads the manifest last, so a copy with
//! one comes first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};
use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::format::batch::Limits;
use crate::format::names::{FileType, PackedSegment, Packing, TieredFile, TieredType};
use crate::log::LogError;
use crate::log::batches::heads;
use crate::log::problem::{Kind, Problem};
use crate::log::segment::beside::base_of_name;
use crate::log::source::{Cost, Origin, SegmentId, SegmentInfo};
use crate::storage::files::pool::FilePool;
use crate::storage::files::{self, OpenFile, attached, tiered};
use crate::units::{Offset, Position};

/// The archived segments of one directory, by base offset.
#[derive(Debug, Default)]
pub(in crate::log) struct Archived {
    packed: BTreeMap<Offset, Vec<SegmentInfo>>,
    tiered: BTreeMap<Offset, Vec<SegmentInfo>>,
}

/// See [`Uploads::take_superseded`](super::uploads::Uploads::take_superseded).
pub(super) type TakeSuperseded<'a> = &'a dyn Fn(&mut Vec<SegmentInfo>) -> Vec<SegmentInfo>;

/// The parsed name of an archived segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::log) enum ArchivedName {
    Packed(Offset, Packing),
    Tiered(Offset),
}

impl ArchivedName {
    /// Parses a file's name. `None` if it is not the name of an archived segment.
    pub(in crate::log) fn parse(name: &str) -> Option<Self> {
        if let Some(PackedSegment { base, packing }) = PackedSegment::parse(name) {
            return Some(Self::Packed(base, packing));
        }
        let file = TieredFile::parse(name)?;
        (file.file_type == TieredType::File(FileType::Log)).then_some(Self::Tiered(file.base))
    }

    /// The base offset in the name.
    pub(in crate::log) const fn base(self) -> Offset {
        match self {
            Self::Packed(base, _) | Self::Tiered(base) => base,
        }
    }
}

impl Archived {
    /// Adds a file of the directory if it is an archived segment.
    pub(in crate::log) fn note(&mut self, path: &Path) {
        let Some(name) = ArchivedName::parse(files::name_of(path)) else { return };
        let Some(stat) = files::lstat(path).ok().filter(files::Stat::is_file) else { return };
        let (copies, cost) = match name {
            ArchivedName::Packed(..) => (&mut self.packed, Cost::Fetched),
            ArchivedName::Tiered(_) => (&mut self.tiered, cost_of(path)),
        };
        let segment = SegmentInfo {
            base: name.base(),
            id: stat.id.into(),
            path: path.to_owned(),
            len: stat.len(),
            changed: None,
            cost,
        };
        copies.entry(name.base()).or_default().push(segment);
    }

    /// Returns all files with the names of a tiered store.
    pub(super) fn into_uploads(self) -> Vec<SegmentInfo> {
        self.tiered.into_values().flatten().collect()
    }

    /// Removes the uploads to a tiered store that `take` takes out of the list, and returns them.
    pub(super) fn take_superseded(&mut self, take: TakeSuperseded<'_>) -> Vec<SegmentInfo> {
        let mut uploads = std::mem::take(&mut self.tiered).into_values().flatten().collect();
        let superseded = take(&mut uploads);
        uploads.into_iter().for_each(|upload| self.tiered.entry(upload.base).or_default().push(upload));
        superseded
    }

    /// Adds the archived segments to `files` that are not there under a plain name.
    pub(in crate::log) fn resolve(self, files: &mut Vec<SegmentInfo>) {
        let tiered = files.is_empty().then_some(self.tiered).into_iter().flatten();
        let mut bases: HashSet<_> = files.iter().map(|file| file.base).collect();
        let missing = self.packed.into_iter().chain(tiered).filter(|(base, _)| bases.insert(*base));
        files.extend(missing.filter_map(|(_, copies)| Some(best(copies)?.0)));
    }
}

/// Returns the longest copy, or the first by name among equals, and the others.
fn best(mut copies: Vec<SegmentInfo>) -> Option<(SegmentInfo, Vec<SegmentInfo>)> {
    copies.sort_by_cached_key(|copy| (!has_manifest(copy), Reverse(copy.len), copy.path.clone()));
    let others = copies.split_off(1.min(copies.len()));
    Some((copies.pop()?, others))
}

fn has_manifest(copy: &SegmentInfo) -> bool {
    files::is_file(&tiered::beside(&copy.path, TieredType::RsmManifest))
}

/// Finds out whether a log can be read as it is. Reads nothing in a bucket.
fn cost_of(path: &Path) -> Cost {
    let is_packed =
        || files::head_of(path, heads::HEAD_LEN).is_ok_and(|head| heads::packing_of(&head).is_some());
    if attached::is_far(path) || tiered::is_transformed(path) || is_packed() {
        Cost::Fetched
    } else {
        Cost::Local
    }
}

/// Finds out how the segment at `path` was compressed: from its first bytes, or else from its name.
fn packing_of(path: &Path) -> io::Result<Option<Packing>> {
    let by_name = PackedSegment::parse(files::name_of(path)).map(|packed| packed.packing);
    Ok(heads::packing_of(&files::head_of(path, heads::HEAD_LEN)?).or(by_name))
}

/// Opens a log that may have to be fetched, decrypted or unpacked.
pub(super) fn open(path: &Path, id: SegmentId, pool: &FilePool) -> Result<Arc<dyn OpenFile>, LogError> {
    let failed = |action| move |error| LogError::io(path, action, error);
    if let Some(known) = pool.unpacked.find(id).or_else(|| pool.find(id)) {
        return Ok(known);
    }
    if let Some(chunked) = pool.unpacked.tiered.log(path, id).map_err(failed("unpack"))? {
        return Ok(chunked);
    }
    Ok(match packing_of(path).map_err(failed("read"))? {
        Some(packing) => pool.unpacked.get(path, id, packing).map_err(failed("unpack"))?,
        None => pool.get(path, id)?,
    })
}

/// Lists one file as a segment, whatever its name is. If the name tells no base offset, the first batch does.
pub(in crate::log) fn single_file(
    path: &Path,
    pool: &FilePool,
    limits: Limits,
) -> Result<SegmentInfo, LogError> {
    let io = |action| move |error| LogError::io(path, action, error);
    let stat = files::stat(path).map_err(io("stat"))?;
    let (id, len) = (SegmentId::from(stat.id), stat.len());
    let archived = ArchivedName::parse(files::name_of(path));
    let named = base_of_name(path).or_else(|| archived.map(ArchivedName::base));
    let base = match named {
        Some(base) => Some(base),
        None => {
            let file = open(path, id, pool)?;
            let len = file.state().map_err(io("stat"))?.len;
            heads::first_offset(file, len, limits).map_err(io("read"))?
        }
    };
    let base = base.unwrap_or(Offset(0));
    Ok(SegmentInfo { base, path: path.to_owned(), id, len, changed: None, cost: cost_of(path) })
}

/// Returns the archived segments that are not shown, or not whole, with reasons.
pub(super) fn notes(origin: &Origin, pool: &FilePool, take: TakeSuperseded<'_>) -> Vec<Problem> {
    let damaged = |path: &Path, id| Some(Problem::of_file(path, Kind::Packed, pool.unpacked.problem(id)?));
    let directory = match origin {
        Origin::Directory(directory) => directory,
        Origin::Elsewhere(_) => return Vec::new(),
        Origin::File(path) => {
            let id = files::stat(path).ok().map(|stat| stat.id.into());
            return id.and_then(|id| damaged(path, id)).into_iter().chain(fault_in_archive(path)).collect();
        }
    };
    // A backup has only plain segments, and too many to look at each.
    if let Some(names) = attached::locate(directory).and_then(|place| place.opened_names()) {
        return names.iter().filter_map(|name| fault_in_archive(&directory.join(name))).collect();
    }
    let (mut archived, mut plain, mut notes) = (Archived::default(), Vec::new(), Vec::new());
    for entry in files::read_dir(directory).into_iter().flatten().flatten() {
        archived.note(&entry.path());
        plain.extend(base_of_name(&entry.path()));
        notes.extend(fault_in_archive(&entry.path()));
    }
    let packed = archived.packed.values().chain(archived.tiered.values()).flatten();
    notes.extend(packed.filter_map(|file| damaged(&file.path, file.id)));
    let mut note = |copies: Vec<SegmentInfo>, why_none_is_shown: Option<&str>| {
        let hidden = match why_none_is_shown {
            Some(why) => copies.into_iter().map(|copy| (copy, why.to_owned())).collect(),
            None => other_copies(copies),
        };
        for (file, why) in hidden {
            let problem = Problem::of_file(&file.path, Kind::Copy, format!("not shown: {why}"));
            notes.push(problem.at(Position(0), file.len));
        }
    };
    note(
        archived.take_superseded(take),
        Some("another upload begins at or before it, and is longer or has a newer leader epoch"),
    );
    for (base, copies) in archived.packed {
        note(copies, plain.contains(&base).then_some("the segment is here uncompressed"));
    }
    let why = "it has the name of a tiered store, and segments with a broker's names are here";
    archived.tiered.into_values().for_each(|copies| note(copies, (!plain.is_empty()).then_some(why)));
    notes
}

fn fault_in_archive(path: &Path) -> Option<Problem> {
    Some(Problem::of_file(path, Kind::Unreadable, attached::locate(path)?.fault()?))
}

/// Returns the copies that are not used, with reasons.
fn other_copies(copies: Vec<SegmentInfo>) -> Vec<(SegmentInfo, String)> {
    let Some((best, others)) = best(copies) else { return Vec::new() };
    let name = best.path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let why = |other: &SegmentInfo| {
        let reason = match other.len < best.len {
            _ if has_manifest(&best) && !has_manifest(other) => "has a manifest",
            true => "is longer",
            false => "is as long, and the first by name",
        };
        format!("another copy of the segment, {name}, {reason}")
    };
    others.into_iter().map(|other| (other.clone(), why(&other))).collect()
}
