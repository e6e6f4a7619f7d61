//! Reads the index files beside a `.log`, and reports on their entries.

use std::io;
use std::path::{Path, PathBuf};

use crate::format::index::{
    OFFSET_ENTRY_LEN, OffsetIndex, StoredOffsetEntry, StoredTimeEntry, TIME_ENTRY_LEN, TXN_ENTRY_LEN,
    TimeIndex, TxnIndex,
};
use crate::format::names::{FileState, FileType, SegmentFile, TieredType};
use crate::inspect::verify::offset_index::WrongEntries;
use crate::inspect::verify::txn_index::WrongTxn;
use crate::log::problem::{Kind, Problem};
use crate::log::segment::Segment;
use crate::log::segment::file_state::may_be_written;
use crate::storage::files::{self, ReadAt};
use crate::units::{Offset, Position};

/// The largest index that is read. It has room for an entry per batch of 64 bytes in a segment of 2 GiB.
const MAX_BYTES: usize = 256 << 20;

/// Bytes read at once.
const PIECE: usize = 64 * 1024;

/// The content of an index file, without the zeros at its end, which may be 10 MiB.
#[derive(Debug)]
pub(super) struct IndexFile {
    pub(super) path: PathBuf,
    /// The file's bytes up to the last entry that isn't all zeros.
    bytes: Vec<u8>,
    /// The file's length.
    len: u64,
    entry_len: usize,
}

impl IndexFile {
    /// Reads an index file; `None` if it doesn't exist.
    pub(super) fn read(path: &Path, file_type: FileType) -> Result<Option<Self>, Problem> {
        let entry_len = entry_len(file_type);
        let to_problem = |error: io::Error| Problem::unreadable(path, &error);
        let (file, metadata) = match files::open_with_stat(path) {
            Ok(opened) => opened,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(to_problem(error)),
        };
        let len = metadata.len();
        let mut bytes = read_data(&file, len).map_err(to_problem)?;
        if bytes.len() > MAX_BYTES {
            let cause = format!("the index has {len} bytes, and topicfs reads at most {MAX_BYTES}");
            return Err(Problem::of_file(path, Kind::TooLarge, cause).at(Position(0), len));
        }
        let used = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        bytes.truncate(used.next_multiple_of(entry_len).min(bytes.len()));
        Ok(Some(Self { path: path.to_owned(), bytes, len, entry_len }))
    }

    /// Entries of an offset index, up to the last one that isn't zeros.
    pub(super) fn offsets(&self, base: Offset) -> &[StoredOffsetEntry] {
        OffsetIndex::new(base, &self.bytes).stored()
    }

    /// Entries of a time index, up to the last one that isn't zeros.
    pub(super) fn times(&self, base: Offset) -> &[StoredTimeEntry] {
        TimeIndex::new(base, &self.bytes).stored()
    }

    /// Entries of a transaction index.
    pub(super) fn transactions(&self) -> TxnIndex<'_> {
        TxnIndex::new(&self.bytes)
    }

    /// The number of zero entries at the end.
    pub(super) fn unused(&self) -> u64 {
        self.len / self.entry_len as u64 - self.used()
    }

    /// The number of entries before the zeros.
    pub(super) fn used(&self) -> u64 {
        (self.bytes.len() / self.entry_len) as u64
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// A problem with entries `first` to `last`.
    pub(super) fn entries(&self, kind: Kind, first: u64, last: u64, cause: String) -> Problem {
        let entry_len = self.entry_len as u64;
        let position = Position(first * entry_len);
        Problem::of_file(&self.path, kind, cause).at(position, (last + 1 - first) * entry_len)
    }

    /// Problems with wrong entries.
    pub(super) fn wrong(&self, kind: Kind, wrong: Vec<WrongEntries>) -> Vec<Problem> {
        let to_problem = |wrong: WrongEntries| {
            let WrongEntries { first, last, offset, cause } = wrong;
            let cause = match last - first {
                0 => format!("entry {first}: {cause}"),
                more => format!("entry {first}: {cause}; {more} more after it"),
            };
            self.entries(kind, first as u64, last as u64, cause).about(offset)
        };
        wrong.into_iter().map(to_problem).collect()
    }

    /// Problems with wrong transactions.
    pub(super) fn wrong_txns(&self, wrong: Vec<WrongTxn>) -> Vec<Problem> {
        wrong.into_iter().map(|wrong| wrong_txn(&self.path, self.len, wrong)).collect()
    }

    /// The problem of an incomplete entry at the end. A running writer's entry appears in two parts if it crosses a page.
    pub(super) fn part_of_entry(&self, kind: Kind) -> Option<Problem> {
        let left = self.len % self.entry_len as u64;
        let cause = format!(
            "the file has {} bytes, which is not a multiple of the entry size ({} bytes)",
            self.len, self.entry_len
        );
        let at = Position(self.len - left);
        (left > 0 && !may_be_written(&self.path))
            .then(|| Problem::of_file(&self.path, kind, cause).at(at, left))
    }
}

/// The problem with an entry of the transaction index at `path`, which has `len` bytes.
pub(super) fn wrong_txn(path: &Path, len: u64, wrong: WrongTxn) -> Problem {
    let entry_len = TXN_ENTRY_LEN as u64;
    let (position, len, cause) = match wrong.entry {
        Some(number) => (number as u64 * entry_len, entry_len, format!("entry {number}: {}", wrong.cause)),
        None => (len, 0, wrong.cause),
    };
    // A broker rebuilds all indexes of a segment that has no offset index.
    let is_rebuilt = !files::exists(path) && !files::exists(&path.with_extension("index"));
    let (kind, cause) = match is_rebuilt {
        true => (
            Kind::Missing,
            "there is no such file; a broker rebuilds it together with the offset index".to_owned(),
        ),
        false => (Kind::TxnIndex, cause),
    };
    Problem::of_file(path, kind, cause).at(Position(position), len).about(wrong.offset)
}

/// Whether the segment needs no index files. A backup has none, a cluster sends none, and a tiered store keeps all in one file,
/// which is not read.
pub(super) fn are_optional(segment: &Segment) -> bool {
    let log = &segment.path;
    !segment.has_files_beside()
        || files::attached::is_in_backup(log)
        || files::is_file(&files::tiered::beside(log, TieredType::Indexes))
}

/// The log beside a segment's index.
pub(super) fn log_beside(index: &Path) -> Option<PathBuf> {
    let file = SegmentFile::parse(index.file_name()?.to_str()?)?;
    let log = SegmentFile { file_type: FileType::Log, ..file };
    Some(index.with_file_name(log.to_string()))
        .filter(|log| file.state == FileState::Live && files::is_file(log))
}

const fn entry_len(file_type: FileType) -> usize {
    match file_type {
        FileType::TimeIndex => TIME_ENTRY_LEN,
        FileType::TxnIndex => TXN_ENTRY_LEN,
        _ => OFFSET_ENTRY_LEN,
    }
}

/// Reads a file up to the hole at its end, if there is one. Returns a little more than [`MAX_BYTES`] at most.
fn read_data(file: &impl ReadAt, len: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    while bytes.len() <= MAX_BYTES && (bytes.len() as u64) < len {
        let at = bytes.len();
        if file.next_data(at as u64).is_none_or(|data| data >= len) {
            break;
        }
        files::memory::resize(&mut bytes, at + PIECE)?;
        let read = files::read_full(file, &mut bytes[at..], at as u64)?;
        bytes.truncate(at + read);
        if read == 0 {
            break;
        }
    }
    // A broker may have appended meanwhile.
    bytes.truncate(usize::try_from(len).unwrap_or(usize::MAX));
    Ok(bytes)
}
