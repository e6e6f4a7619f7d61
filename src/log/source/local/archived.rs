//! Finds segments under names that a broker doesn't use for its own: compressed by a backup tool (`X.log.gz`), or stored in a
//! tiered store (`X-SEGMENTID.log`).
//!
//! A plain `X.log` wins over a compressed one. Tiered names count only if no segment has a plain name. If several files have the
//! same base offset, as after an upload that was started again, the longest is taken: all are copies of the same segment, and
//! only `__remote_log_metadata` would tell which upload was completed.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::format::batch::Limits;
use crate::format::names::{FileType, PackedSegment, Packing, TieredFile, TieredType};
use crate::log::LogError;
use crate::log::batches::heads;
use crate::log::files::pool::FilePool;
use crate::log::files::{self, FileId};
use crate::log::problem::{Kind, Problem};
use crate::log::segment::beside::base_of_name;
use crate::log::source::local::tiered;
use crate::log::source::{Cost, Origin, SegmentId, SegmentInfo};
use crate::units::{Offset, Position};

/// The archived segments of one directory, by base offset.
#[derive(Debug, Default)]
pub(in crate::log) struct Archived {
    packed: BTreeMap<Offset, Vec<SegmentInfo>>,
    tiered: BTreeMap<Offset, Vec<SegmentInfo>>,
}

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
        let Some(metadata) = std::fs::symlink_metadata(path).ok().filter(std::fs::Metadata::is_file) else {
            return;
        };
        let (copies, packing) = match name {
            ArchivedName::Packed(_, packing) => (&mut self.packed, Some(packing)),
            ArchivedName::Tiered(_) => (&mut self.tiered, tiered::packing(path)),
        };
        let segment = SegmentInfo {
            base: name.base(),
            id: FileId::of(&metadata).into(),
            path: path.to_owned(),
            len: metadata.size(),
            changed: None,
            cost: cost_of(packing),
        };
        copies.entry(name.base()).or_default().push(segment);
    }

    /// Adds the archived segments to `files` that are not there under a plain name.
    pub(in crate::log) fn resolve(self, files: &mut Vec<SegmentInfo>) {
        let has_plain = !files.is_empty();
        let mut missing: Vec<SegmentInfo> = Vec::new();
        for (base, copies) in self.packed {
            if !files.iter().any(|file| file.base == base) {
                missing.extend(best(copies).map(|(best, _)| best));
            }
        }
        if !has_plain {
            for (base, copies) in self.tiered {
                if !missing.iter().any(|file| file.base == base) {
                    missing.extend(best(copies).map(|(best, _)| best));
                }
            }
        }
        files.append(&mut missing);
    }
}

/// Returns the longest copy, or the first by name among equals, and the others.
fn best(mut copies: Vec<SegmentInfo>) -> Option<(SegmentInfo, Vec<SegmentInfo>)> {
    copies.sort_unstable_by(|a, b| b.len.cmp(&a.len).then_with(|| a.path.cmp(&b.path)));
    let others = copies.split_off(1.min(copies.len()));
    Some((copies.pop()?, others))
}

const fn cost_of(packing: Option<Packing>) -> Cost {
    if packing.is_some() { Cost::Fetched } else { Cost::Local }
}

/// Finds out how the segment at `path` was compressed: from its first bytes, or else from its name.
pub(super) fn packing_of(path: &Path) -> io::Result<Packing> {
    match (packing_by_content(path)?, ArchivedName::parse(files::name_of(path))) {
        (Some(packing), _) | (None, Some(ArchivedName::Packed(_, packing))) => Ok(packing),
        _ => Err(io::Error::new(io::ErrorKind::NotFound, "another file has its name now")),
    }
}

/// Reads the first bytes of a segment, and in a tiered store its manifest.
fn packing_by_content(path: &Path) -> io::Result<Option<Packing>> {
    Ok(match ArchivedName::parse(files::name_of(path)) {
        Some(ArchivedName::Tiered(_)) => tiered::packing(path),
        _ => heads::packing_of(&files::head_of(path, heads::HEAD_LEN)?),
    })
}

/// Lists one file as a segment, whatever its name is. If the name tells no base offset, the first batch does.
pub(in crate::log) fn single_file(
    path: &Path,
    pool: &FilePool,
    limits: Limits,
) -> Result<SegmentInfo, LogError> {
    let io = |action| move |error| LogError::io(path, action, error);
    let metadata = std::fs::metadata(path).map_err(io("stat"))?;
    let (id, len) = (SegmentId::from(FileId::of(&metadata)), metadata.len());
    let archived = ArchivedName::parse(files::name_of(path));
    let packing = packing_by_content(path).map_err(io("read"))?;
    let named = base_of_name(path).or_else(|| archived.map(ArchivedName::base));
    let base = match named {
        Some(base) => Some(base),
        None => {
            let file = match packing {
                Some(packing) => pool.unpacked.get(path, id, packing).map_err(io("unpack"))?,
                None => pool.get(path, id)?,
            };
            let len = file.metadata().map_err(io("stat"))?.len();
            heads::first_offset(file, len, limits).map_err(io("read"))?
        }
    };
    let base = base.unwrap_or(Offset(0));
    Ok(SegmentInfo { base, path: path.to_owned(), id, len, changed: None, cost: cost_of(packing) })
}

/// Returns the archived segments that are not shown, or not whole, with reasons.
pub(in crate::log) fn notes(origin: &Origin, pool: &FilePool) -> Vec<Problem> {
    let damaged = |path: &Path, id| Some(Problem::of_file(path, Kind::Packed, pool.unpacked.problem(id)?));
    let directory = match origin {
        Origin::Directory(directory) => directory,
        Origin::Elsewhere(_) => return Vec::new(),
        Origin::File(path) => {
            let id = std::fs::metadata(path).ok().map(|meta| FileId::of(&meta).into());
            return id.and_then(|id| damaged(path, id)).into_iter().collect();
        }
    };
    let (mut archived, mut plain) = (Archived::default(), Vec::new());
    for entry in files::read_dir(directory).into_iter().flatten().flatten() {
        archived.note(&entry.path());
        plain.extend(base_of_name(&entry.path()));
    }
    let packed = archived.packed.values().chain(archived.tiered.values()).flatten();
    let mut notes: Vec<Problem> = packed.filter_map(|file| damaged(&file.path, file.id)).collect();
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
    for (base, copies) in archived.packed {
        note(copies, plain.contains(&base).then_some("the segment is here uncompressed"));
    }
    let why = "it has the name of a tiered store, and segments with a broker's names are here";
    archived.tiered.into_values().for_each(|copies| note(copies, (!plain.is_empty()).then_some(why)));
    notes
}

/// Returns the copies that are not used, with reasons.
fn other_copies(copies: Vec<SegmentInfo>) -> Vec<(SegmentInfo, String)> {
    let Some((best, others)) = best(copies) else { return Vec::new() };
    let name = best.path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let why = |other: &SegmentInfo| {
        let reason = if other.len < best.len { "is longer" } else { "is as long, and the first by name" };
        format!("another copy of the segment, {name}, {reason}")
    };
    others.into_iter().map(|other| (other.clone(), why(&other))).collect()
}
