//! The bytes of a member of a tar file. A sparse member is stored without its holes, and a map says where its parts belong.
//!
//! | format of GNU tar | the map is |
//! |---|---|
//! | its own | in the header and in blocks behind it, see [`tar`](super::tar) |
//! | pax 0.0 | pairs of `GNU.sparse.offset` and `GNU.sparse.numbytes` |
//! | pax 0.1 | `GNU.sparse.map`, with commas |
//! | pax 1.0 | decimal lines before the data: the count, then each position and length |

use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::net::s3::Replaced;
use crate::storage::files::FileState;
use crate::storage::files::SourceFile;
use crate::storage::files::attached::stored::{InTar, StoredFile};
use crate::storage::files::attached::tree::Content;
use crate::storage::files::{OpenFile, ReadAt, read_full};

pub(super) const MALFORMED: &str = "the map of its holes is malformed";
const MAX_PARTS: u64 = 1_000_000;

/// The fields of pax headers, in their order. Keys may repeat.
pub(super) type Pax = Vec<(String, Vec<u8>)>;

/// An open tar file.
#[derive(Debug)]
pub(super) struct TarFile {
    file: SourceFile,
    pub(super) len: u64,
    /// The state that the headers belong to. `None` for a file in the cache, whose time changes with each use.
    state: Option<FileState>,
    /// `None` if other processes can't read its members in place.
    stored: Option<StoredFile>,
}

/// Where the stored parts of a member belong.
#[derive(Debug)]
pub(super) struct SparseMap {
    /// Each with its position in the member and its length.
    pub(super) parts: Vec<(u64, u64)>,
    /// The member's length, with its holes.
    pub(super) len: u64,
    /// The stored bytes before the first part.
    pub(super) skipped: u64,
}

/// The bytes of a member.
#[derive(Debug)]
pub(super) struct Extents {
    tar: Arc<TarFile>,
    parts: Box<[Extent]>,
    /// If the archive is cut, the member ends at its first missing byte.
    pub(super) len: u64,
    whole_len: u64,
}

#[derive(Debug, Clone, Copy)]
struct Extent {
    start: u64,
    end: u64,
    /// The position in the tar file.
    stored: u64,
}

impl TarFile {
    pub(super) fn in_place(file: SourceFile, stored: Option<StoredFile>) -> io::Result<Self> {
        file.state().map(|state| Self { file, len: state.len, state: Some(state), stored })
    }

    pub(super) fn unpacked(file: SourceFile) -> io::Result<Self> {
        Ok(Self { state: None, ..Self::in_place(file, None)? })
    }
}

impl ReadAt for TarFile {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let read = self.file.read_at(buffer, position)?;
        // `tar -cf` writes over an archive of the same name, and then other members lie at these positions.
        let Some(old) = self.state else { return Ok(read) };
        match self.file.state()? {
            now if (now.len, now.modified) == (old.len, old.modified) => Ok(read),
            _ => Err(io::Error::other(Replaced("the tar file has changed since it was opened"))),
        }
    }
}

impl SparseMap {
    /// Returns the map of a member whose `stored_len` bytes begin at `start`. A member that isn't sparse has one part.
    pub(super) fn of_pax(
        pax: &Pax,
        tar: &TarFile,
        start: u64,
        stored_len: u64,
    ) -> io::Result<Result<Self, &'static str>> {
        let Some(len) = number(pax, "GNU.sparse.realsize").or(number(pax, "GNU.sparse.size")) else {
            return Ok(Ok(Self { parts: vec![(0, stored_len)], len: stored_len, skipped: 0 }));
        };
        let (numbers, skipped) = match (number(pax, "GNU.sparse.major"), last(pax, "GNU.sparse.map")) {
            (Some(1), _) => lines_before_data(tar, start)?,
            (_, Some(map)) => (map.split(|byte| *byte == b',').map(parse).collect(), 0),
            _ => {
                let is_of_map = |key: &str| matches!(key, "GNU.sparse.offset" | "GNU.sparse.numbytes");
                (pax.iter().filter(|(key, _)| is_of_map(key)).map(|(_, value)| parse(value)).collect(), 0)
            }
        };
        let parts = numbers.and_then(|numbers: Vec<u64>| match numbers.as_chunks() {
            (pairs, []) => Some(pairs.iter().map(|[position, len]| (*position, *len)).collect()),
            _ => None,
        });
        Ok(parts.map(|parts| Self { parts, len, skipped }).ok_or(MALFORMED))
    }
}

/// Reads the map of pax 1.0. Returns its numbers without the count, and the bytes that it takes with its padding.
fn lines_before_data(tar: &TarFile, start: u64) -> io::Result<(Option<Vec<u64>>, u64)> {
    let (mut numbers, mut line, mut block, mut skipped) = (Vec::new(), Vec::new(), [0; 512], 0);
    while read_full(tar, &mut block, start + skipped)? == block.len() && line.len() < block.len() {
        skipped += block.len() as u64;
        for byte in block {
            if byte != b'\n' {
                line.push(byte);
                continue;
            }
            let Some(number) = parse(&std::mem::take(&mut line)) else { return Ok((None, 0)) };
            numbers.push(number);
            match numbers[0] {
                count if count > MAX_PARTS => return Ok((None, 0)),
                count if count * 2 + 1 == numbers.len() as u64 => {
                    return Ok((Some(numbers.split_off(1)), skipped));
                }
                _ => {}
            }
        }
    }
    Ok((None, 0))
}

pub(super) fn last<'a>(pax: &'a Pax, key: &str) -> Option<&'a [u8]> {
    pax.iter().rfind(|(own, _)| own == key).map(|(_, value)| &value[..])
}

pub(super) fn number(pax: &Pax, key: &str) -> Option<u64> {
    parse(last(pax, key)?)
}

fn parse(digits: &[u8]) -> Option<u64> {
    str::from_utf8(digits).ok()?.parse().ok()
}

impl Extents {
    /// Checks that the parts are in order, and fill exactly the `stored_len` bytes from `start` on.
    pub(super) fn new(
        tar: Arc<TarFile>,
        start: u64,
        stored_len: u64,
        map: SparseMap,
    ) -> Result<Self, &'static str> {
        let (mut parts, mut stored, mut len, mut reached) = (Vec::new(), start + map.skipped, map.len, 0);
        for (position, part_len) in map.parts.into_iter().filter(|(_, len)| *len > 0) {
            let end = position.checked_add(part_len).filter(|end| position >= reached && *end <= map.len);
            reached = end.ok_or(MALFORMED)?;
            let present = tar.len.saturating_sub(stored);
            if present < part_len {
                len = len.min(position + present);
            }
            parts.push(Extent { start: position, end: reached, stored });
            stored = stored.checked_add(part_len).ok_or(MALFORMED)?;
        }
        if stored - start != stored_len {
            return Err(MALFORMED);
        }
        Ok(Self { tar, parts: parts.into(), len, whole_len: map.len })
    }

    /// Returns the first part that ends behind `position`.
    fn part_from(&self, position: u64) -> Option<&Extent> {
        self.parts.get(self.parts.partition_point(|part| part.end <= position))
    }
}

impl ReadAt for Extents {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let room = buffer.len();
        let until = |end: u64| {
            usize::try_from(end.min(self.len).saturating_sub(position)).map_or(room, |len| len.min(room))
        };
        match self.part_from(position) {
            Some(part) if part.start <= position => {
                self.tar.read_at(&mut buffer[..until(part.end)], part.stored + (position - part.start))
            }
            next => {
                let len = until(next.map_or(self.len, |part| part.start));
                buffer[..len].fill(0);
                Ok(len)
            }
        }
    }

    fn next_data(&self, position: u64) -> Option<u64> {
        self.part_from(position).map(|part| part.start.max(position)).filter(|found| *found < self.len)
    }
}

impl Content for Extents {
    fn fault(&self) -> Option<String> {
        let Self { len, whole_len, .. } = self;
        (len < whole_len)
            .then(|| format!("the archive is truncated: it has only {len} of this file's {whole_len} bytes"))
    }

    fn stored(&self, path: &Path) -> io::Result<Option<StoredFile>> {
        let packed = || {
            io::Error::other("a compressed tar file can't be read in splits; unpack it with gunzip or unzstd")
        };
        let tar = InTar {
            file: self.tar.stored.clone().ok_or_else(packed)?,
            start: self.parts.first().map_or(0, |first| first.stored),
            parts: self.parts.iter().map(|part| (part.start, part.end - part.start)).collect(),
        };
        Ok(Some(StoredFile {
            path: path.to_owned(),
            bytes: self.whole_len,
            version: None,
            tar: Some(tar.into()),
        }))
    }
}
