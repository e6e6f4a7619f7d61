//! Iterates over the entries of a `.log` as Kafka's `FileRecords` does: by their lengths, without checksums.
//!
//! Kafka stops silently if 17 bytes or fewer are left, or if an entry is longer than the rest of the file. A size below 14 is an error.
//! After such a place, reading can continue at the next sound batch that [`scan`](crate::log::batches::scan) finds.

use std::io;

use crate::format::batch::{HEADER_V2_LEN, Limits, MIN_SIZE, PREFIX_LEN, Prefix, SIZE_OVERHEAD};
use crate::log::batches::scan::{Scanner, Start, Step as ScanStep, Tail};
use crate::log::batches::window::Window;
use crate::storage::files::ReadAt;
use crate::units::Position;

/// One step through a file.
#[derive(Debug)]
pub enum Step<'a> {
    /// An entry that lies completely within the file.
    Entry(Entry<'a>),
    /// Kafka stops here silently.
    Short {
        /// The position of the remaining bytes.
        position: Position,
        /// How many bytes are left; 0 at the end of the file.
        len: u64,
    },
    /// Kafka throws an error here.
    TooSmall {
        /// Where the entry begins.
        position: Position,
        /// The value of the entry's size field.
        size: i32,
    },
}

/// An entry, sound or damaged.
#[derive(Debug, Clone, Copy)]
pub struct Entry<'a> {
    /// The position of the entry in the file.
    pub position: Position,
    /// The entry's length in bytes, including the prefix.
    pub len: u64,
    /// The first bytes, as many as the longest header has. May reach into the next entry; shorter at the end of the file.
    pub head: &'a [u8],
    /// All bytes; `None` if the entry exceeds the limits.
    pub bytes: Option<&'a [u8]>,
}

/// Where reading continues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Resume {
    /// A sound batch begins at this position.
    At(Position),
    /// No sound batch follows.
    End(Tail),
}

/// The result of [`Entries::step`], without a borrow of the window.
enum EntryStep {
    Entry(u64),
    Short,
    TooSmall(i32),
}

/// Walks over the first `len` bytes of a file.
#[derive(Debug)]
pub struct Entries<F> {
    file: F,
    len: u64,
    position: Position,
    limits: Limits,
    window: Window,
}

impl<F: ReadAt + Clone> Entries<F> {
    /// Starts at `position`, where an entry must begin. Only the first `len` bytes of `file` are read.
    pub fn new(file: F, len: u64, position: Position, limits: Limits) -> Self {
        Self { file, len, position, limits, window: Window::default() }
    }

    /// The position at which the next step reads.
    pub const fn position(&self) -> Position {
        self.position
    }

    /// The position at which the walk ends.
    pub(crate) const fn len(&self) -> u64 {
        self.len
    }

    /// Makes the next step read at `position`.
    pub const fn seek(&mut self, position: Position) {
        self.position = position;
    }

    /// Returns the next entry. Doesn't move from where Kafka stops.
    ///
    /// # Errors
    /// If the file can't be read.
    pub fn step(&mut self) -> io::Result<Step<'_>> {
        let limit = self.limits.max_batch_bytes as u64;
        self.step_with(|len| len <= limit)
    }

    /// Like [`Self::step`], but doesn't return the entry's bytes.
    ///
    /// # Errors
    /// If the file can't be read.
    pub fn step_over(&mut self) -> io::Result<Step<'_>> {
        self.step_with(|_| false)
    }

    fn step_with(&mut self, with_bytes: impl Fn(u64) -> bool) -> io::Result<Step<'_>> {
        let position = self.position;
        let len = match self.look(position.0)? {
            EntryStep::Short => {
                return Ok(Step::Short { position, len: self.len.saturating_sub(position.0) });
            }
            EntryStep::TooSmall(size) => return Ok(Step::TooSmall { position, size }),
            EntryStep::Entry(len) => len,
        };
        let whole = if with_bytes(len) { usize::try_from(len).ok() } else { None };
        self.window.need(&self.file, position.0, whole.unwrap_or(0).max(HEADER_V2_LEN))?;
        let bytes = whole.map(|len| self.window.get(position.0, len));
        if bytes.is_some_and(|bytes| (bytes.len() as u64) < len) {
            // The file was cut meanwhile.
            return Ok(Step::Short { position, len: 0 });
        }
        let head = self.window.get(position.0, HEADER_V2_LEN);
        self.position = position.plus(len);
        Ok(Step::Entry(Entry { position, len, head, bytes }))
    }

    fn look(&mut self, position: u64) -> io::Result<EntryStep> {
        let left = self.len.saturating_sub(position);
        if left <= PREFIX_LEN as u64 {
            return Ok(EntryStep::Short);
        }
        self.window.need(&self.file, position, PREFIX_LEN)?;
        let Some(prefix) = Prefix::read(self.window.get(position, PREFIX_LEN)) else {
            return Ok(EntryStep::Short);
        };
        if prefix.size < MIN_SIZE {
            return Ok(EntryStep::TooSmall(prefix.size));
        }
        let len = u64::from(prefix.size.cast_unsigned()) + SIZE_OVERHEAD as u64;
        Ok(if len > left { EntryStep::Short } else { EntryStep::Entry(len) })
    }

    /// Continues after an entry at `position` that Kafka can't read. If only its records are bad, reading continues after it, else at the
    /// next sound batch.
    ///
    /// # Errors
    /// If the file can't be read.
    pub fn resume(&mut self, position: Position) -> io::Result<Resume> {
        let start = Start { position, ..Start::ANY };
        let mut scanner = Scanner::new(self.file.clone(), self.len, start, self.limits);
        let next = match scanner.step()? {
            ScanStep::End(tail) => {
                self.position = Position(self.len);
                return Ok(Resume::End(tail));
            }
            ScanStep::Batch { position: found, batch } if found == position => {
                position.plus(batch.bytes.len() as u64)
            }
            ScanStep::Damage(_) => scanner.at().position,
            // Two sound neighbours have changed places. The scanner returns them in order, but Kafka reads them as they lie.
            ScanStep::Batch { position: found, .. } => match self.look(position.0)? {
                EntryStep::Entry(len) => position.plus(len),
                EntryStep::Short | EntryStep::TooSmall(_) => found,
            },
        };
        self.position = next.max(position.plus(1));
        Ok(Resume::At(self.position))
    }

    /// Computes the checksum of an entry that exceeds the limits, piece by piece: CRC-32C from magic 2 on, CRC-32 before.
    ///
    /// # Errors
    /// If the file can't be read.
    pub fn checksum(&mut self, position: Position, len: u64, magic: i8) -> io::Result<u32> {
        self.window.checksum(&self.file, position.0, len, magic >= 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MARKER: [u8; 78] = {
        let mut bytes = [0; 78];
        bytes[11] = 66;
        bytes[16] = 2;
        bytes
    };

    impl ReadAt for &[u8] {
        fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
            let rest = usize::try_from(position).ok().and_then(|at| self.get(at..)).unwrap_or_default();
            let len = rest.len().min(buffer.len());
            buffer[..len].copy_from_slice(&rest[..len]);
            Ok(len)
        }
    }

    fn walk(bytes: &[u8]) -> (usize, String) {
        let mut entries = Entries::new(bytes, bytes.len() as u64, Position(0), Limits::default());
        let mut count = 0;
        loop {
            match entries.step().unwrap() {
                Step::Entry(entry) => {
                    assert_eq!(entry.bytes.map(<[u8]>::len), Some(78));
                    count += 1;
                }
                Step::Short { len, .. } => return (count, format!("short {len}")),
                Step::TooSmall { size, .. } => return (count, format!("small {size}")),
            }
        }
    }

    #[test]
    fn ends_as_kafka_does() {
        let two = [MARKER, MARKER].concat();
        assert_eq!(walk(&two), (2, "short 0".to_owned()));
        for cut in 1..78 {
            assert_eq!(walk(&two[..156 - cut]), (1, format!("short {}", 78 - cut)), "{cut} bytes cut");
        }
        let zeros = |len: usize| [&two[..], &vec![0; len]].concat();
        assert_eq!(walk(&zeros(17)), (2, "short 17".to_owned()));
        assert_eq!(walk(&zeros(18)), (2, "small 0".to_owned()));
    }

    #[test]
    fn a_size_that_is_negative_or_beyond_the_end() {
        let mut bytes = MARKER.to_vec();
        bytes[8] = 0xff;
        assert_eq!(walk(&bytes), (0, "small -16777150".to_owned()));
        bytes[8] = 0x7f;
        assert_eq!(walk(&bytes), (0, "short 78".to_owned()));
    }
}
