//! A simple in-memory model of a partition, and the data directory that holds it.

use super::fixtures::{Partition, Reading};
use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};
use topicfs::internals::format::batch::{Batch, Prefix};
use topicfs::internals::write::append::lock::DirectoryLock;

use tempfile::TempDir;

use super::batches::Entry;
use super::shown::ShownRecord;

#[derive(Debug, Clone, Default)]
pub struct Segment {
    /// The base offset, which is also the file's name.
    pub base: i64,
    pub entries: Vec<Entry>,
}

impl Segment {
    pub fn bytes(&self) -> Vec<u8> {
        self.entries.iter().map(|entry| entry.bytes.as_slice()).collect::<Vec<_>>().concat()
    }
}

#[derive(Debug, Clone, Default)]
pub struct Model {
    /// Never empty.
    pub segments: Vec<Segment>,
    /// Entries of segments that were deleted while the partition was open. topicfs still remembers their
    /// transactions.
    pub deleted: Vec<Entry>,
    /// The log start offset in the checkpoint, if there is one.
    pub checkpoint: Option<i64>,
}

/// The isolation level of a reader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Isolation {
    Uncommitted,
    /// `read_committed` beside a running broker, where the log ends at the last stable offset.
    Committed,
    /// `read_committed` in a log that has stopped. Only the records of an open transaction itself are left out.
    AtRest,
}

impl Model {
    /// Cuts the segments of a fixture into their batches. The entries have only what a broker needs to serve them:
    /// they have no records, and each marker counts as a commit.
    pub fn of_fixture(partition: &Partition) -> Self {
        let mut segments = Vec::new();
        for file in std::fs::read_dir(&partition.dir).expect("a partition").flatten() {
            let name = file.file_name().into_string().expect("UTF-8");
            let Some(base) = name.strip_suffix(".log").and_then(|digits| digits.parse().ok()) else {
                continue;
            };
            segments
                .push(Segment { base, entries: entries_of(&std::fs::read(file.path()).expect("a segment")) });
        }
        segments.sort_by_key(|segment| segment.base);
        let checkpoint = match partition.reading {
            Reading::AboveLogStart(start) => Some(start),
            _ => None,
        };
        Self { segments, deleted: Vec::new(), checkpoint }
    }

    /// The first offset that readers see.
    pub fn start(&self) -> i64 {
        let first = self.segments[0].base;
        self.checkpoint.map_or(first, |start| start.max(first))
    }

    /// The log end offset.
    pub fn log_end(&self) -> i64 {
        let active = self.segments.last().expect("a segment");
        active.entries.last().map_or(active.base, |entry| (entry.last + 1).max(active.base))
    }

    /// The offset after the last record that readers see.
    pub fn end(&self, isolation: Isolation) -> i64 {
        match isolation {
            Isolation::Uncommitted | Isolation::AtRest => self.log_end(),
            Isolation::Committed => self.transactions().1.min(self.log_end()).max(self.start()),
        }
    }

    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.segments.iter().flat_map(|segment| &segment.entries)
    }

    /// The records that readers see.
    pub fn records(&self, isolation: Isolation) -> Vec<ShownRecord> {
        let (aborted, _) = self.transactions();
        let (start, end) = (self.start(), self.end(isolation));
        self.entries()
            .filter(|entry| {
                isolation == Isolation::Uncommitted
                    || !aborted.iter().any(|(producer, first, last)| {
                        entry.transaction == Some(*producer) && (*first..=*last).contains(&entry.first)
                    })
            })
            .flat_map(|entry| entry.records.iter().cloned())
            .filter(|record| record.offset >= start && record.offset < end)
            .collect()
    }

    /// Returns the aborted and open transactions (producer id, first offset, offset of the marker) and the last stable
    /// offset (KIP-98).
    fn transactions(&self) -> (Vec<(i64, i64, i64)>, i64) {
        let mut open: Vec<(i64, i64)> = Vec::new();
        let mut aborted = Vec::new();
        for entry in self.deleted.iter().chain(self.entries()) {
            let Some(producer) = entry.transaction else { continue };
            let at = open.iter().position(|(id, _)| *id == producer);
            match (entry.marker, at) {
                (None, None) => open.push((producer, entry.first)),
                (Some(commits), Some(at)) => {
                    let (_, first) = open.remove(at);
                    if !commits {
                        aborted.push((producer, first, entry.last));
                    }
                }
                (None, Some(_)) | (Some(_), None) => {}
            }
        }
        aborted.extend(open.iter().map(|(producer, first)| (*producer, *first, i64::MAX)));
        (aborted, open.iter().map(|(_, first)| *first).min().unwrap_or(self.log_end()))
    }
}

fn entries_of(mut log: &[u8]) -> Vec<Entry> {
    let mut entries = Vec::new();
    while let Some(len) = Prefix::read(log).and_then(|prefix| prefix.entry_len())
        && let Some(Ok(Batch { header, bytes, .. })) = log.get(..len).map(Batch::parse)
    {
        entries.push(Entry {
            bytes: bytes.to_vec(),
            first: header.base_offset.unwrap_or(header.last_offset).0,
            last: header.last_offset.0,
            records: Vec::new(),
            transaction: header.producer_id.filter(|_| header.is_transactional).map(|id| id.0),
            marker: header.is_control.then_some(true),
        });
        log = &log[len..];
    }
    entries
}

/// Takes a broker's lock on a data directory, until the result is dropped. Its logs then end at their last stable offsets.
pub fn lock_as_broker(data: &Path) -> DirectoryLock {
    DirectoryLock::acquire(data).expect("the directory is not locked")
}

/// A data directory with one topic, `t`, of one partition.
#[derive(Debug)]
pub struct Directory {
    data: TempDir,
}

impl Default for Directory {
    fn default() -> Self {
        let data = tempfile::tempdir().expect("temporary directory");
        std::fs::create_dir(data.path().join("t-0")).expect("directory can be made");
        Self { data }
    }
}

impl Directory {
    /// Writes the segments and the checkpoint of `model`, but no indexes.
    pub fn of(model: &Model) -> Self {
        let directory = Self::default();
        for segment in &model.segments {
            directory.write_segment(segment.base, &segment.bytes());
        }
        if let Some(start) = model.checkpoint {
            directory.set_log_start(start);
        }
        directory
    }

    /// The data directory.
    pub fn path(&self) -> &Path {
        self.data.path()
    }

    /// The data directory, as the argument SOURCE.
    pub fn spec(&self) -> &str {
        self.path().to_str().expect("UTF-8")
    }

    pub fn file(&self, base: i64, extension: &str) -> PathBuf {
        self.path().join(format!("t-0/{base:020}.{extension}"))
    }

    pub fn write_segment(&self, base: i64, bytes: &[u8]) {
        std::fs::write(self.file(base, "log"), bytes).expect("segment can be written");
    }

    /// Appends to a segment, as a broker does.
    pub fn append(&self, base: i64, bytes: &[u8]) {
        let file = OpenOptions::new().append(true).open(self.file(base, "log"));
        file.and_then(|mut file| file.write_all(bytes)).expect("segment can be appended to");
    }

    /// Replaces the checkpoint as a broker does: writes a temporary file, then renames it.
    pub fn set_log_start(&self, offset: i64) {
        let path = self.path().join("log-start-offset-checkpoint");
        let new = path.with_extension("tmp");
        std::fs::write(&new, format!("0\n1\nt 0 {offset}\n")).expect("checkpoint can be written");
        std::fs::rename(new, path).expect("checkpoint can be replaced");
    }
}

/// Encodes an offset index as Kafka does, with the last offset and the position of every `every`-th entry.
pub fn offset_index(segment: &Segment, every: usize) -> Vec<u8> {
    let mut out = Vec::new();
    let mut position = 0_usize;
    for (number, entry) in segment.entries.iter().enumerate() {
        // Kafka never indexes position 0.
        if number > 0 && number % every == 0 {
            out.extend(i32::try_from(entry.last - segment.base).expect("relative").to_be_bytes());
            out.extend(i32::try_from(position).expect("a position").to_be_bytes());
        }
        position += entry.bytes.len();
    }
    out
}

/// The expected content of a `.txt` file.
pub fn text(records: &[ShownRecord]) -> Vec<u8> {
    let mut out = Vec::new();
    for record in records {
        out.extend(record.value.as_deref().unwrap_or_default());
        out.push(b'\n');
    }
    out
}

/// A kcat format string with all fields.
pub const TEMPLATE: &str = r"%t/%p %o %T %K:%k %S:%s%R [%h] \x41%%\n";

/// The expected output of [`TEMPLATE`] for records of `t`, partition 0.
pub fn template(records: &[ShownRecord]) -> Vec<u8> {
    let len =
        |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(-1, |bytes| i32::try_from(bytes.len()).unwrap());
    let mut out = Vec::new();
    for ShownRecord { offset, timestamp, key, value, headers } in records {
        let headers = headers
            .iter()
            .map(|(name, value)| [name, &b"="[..], value.as_deref().unwrap_or(b"NULL")].concat());
        out.extend(format!("t/0 {offset} {timestamp} {}:", len(key)).bytes());
        out.extend(key.as_deref().unwrap_or_default());
        out.extend(format!(" {}:", len(value)).bytes());
        out.extend(value.as_deref().unwrap_or_default());
        out.extend(len(value).to_be_bytes());
        out.extend(b" [");
        out.extend(headers.collect::<Vec<_>>().join(&b','));
        out.extend(b"] A%\n");
    }
    out
}

/// The expected content of a `.tsv` file.
pub fn tsv(records: &[ShownRecord]) -> Vec<u8> {
    let field = |bytes: &Option<Vec<u8>>| match bytes {
        None => b"\\N".to_vec(),
        Some(bytes) => [(b'\\', b"\\\\"), (b'\t', b"\\t"), (b'\n', b"\\n"), (b'\r', b"\\r")]
            .iter()
            .fold(bytes.clone(), |bytes, (byte, escape)| replace(&bytes, *byte, *escape)),
    };
    let mut out = Vec::new();
    for record in records {
        let time = if record.timestamp == -1 { "\\N".to_owned() } else { record.timestamp.to_string() };
        out.extend(format!("{}\t{time}\t", record.offset).bytes());
        out.extend(field(&record.key));
        out.push(b'\t');
        out.extend(field(&record.value));
        out.push(b'\n');
    }
    out
}

/// Replaces a byte by its escape. A loop over megabytes of single bytes is slow in code that isn't optimised.
fn replace(bytes: &[u8], byte: u8, escape: &[u8]) -> Vec<u8> {
    let (mut out, mut rest) = (Vec::with_capacity(bytes.len()), bytes);
    while let Some(at) = memchr::memchr(byte, rest) {
        out.extend_from_slice(&rest[..at]);
        out.extend_from_slice(escape);
        rest = &rest[at + 1..];
    }
    out.extend_from_slice(rest);
    out
}

/// A small random number generator (xorshift). The same seed gives the same numbers on every machine.
#[derive(Debug, Clone)]
pub struct Numbers(u64);

impl Numbers {
    pub fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1)
    }

    /// Returns a random number below `limit`, or 0 if `limit` is 0.
    pub fn below(&mut self, limit: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        usize::try_from((self.0 >> 16) % limit.max(1) as u64).expect("it is below a usize")
    }

    pub fn bytes(&mut self, len: usize) -> Vec<u8> {
        (0..len).map(|_| u8::try_from(self.below(256)).expect("a byte")).collect()
    }
}
