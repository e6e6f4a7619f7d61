//! The new offset of each record that a restore has stored.
//!
//! A compacted topic has an entry for nearly each record, so the map is a file beside the state. The source can't tell it
//! afterwards, since a live cluster goes on compacting.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::ops::Range;

use parking_lot::Mutex;
use zerocopy::byteorder::big_endian::{I32, I64};
use zerocopy::{FromBytes, FromZeros, Immutable, IntoBytes};

use super::state::StateFile;
use crate::units::{Offset, PartitionId};

pub(in crate::jobs) struct OffsetMap(Mutex<BufWriter<File>>);

/// Records with consecutive offsets on both sides.
#[derive(Debug, Clone)]
pub(in crate::jobs) struct Span {
    pub(in crate::jobs) partition: PartitionId,
    pub(in crate::jobs) old: Range<Offset>,
    pub(in crate::jobs) new_start: Offset,
}

/// The offsets of some records, in order.
#[derive(Debug, Default)]
pub(super) struct Ranges(pub(super) Vec<Range<Offset>>);

#[derive(FromBytes, IntoBytes, Immutable)]
#[repr(C)]
struct StoredSpan {
    partition: I32,
    old_start: I64,
    old_end: I64,
    new_start: I64,
}

impl Ranges {
    pub(super) fn add(&mut self, offsets: Range<Offset>) {
        match self.0.last_mut() {
            Some(last) if last.end == offsets.start => last.end = offsets.end,
            _ => self.0.push(offsets),
        }
    }
}

impl OffsetMap {
    pub(in crate::jobs) fn beside(state: &StateFile) -> io::Result<Self> {
        let file = match &state.path {
            Ok(path) => File::options()
                .read(true)
                .write(true)
                .create(true)
                .truncate(false)
                .open(path.with_extension("offsets"))?,
            Err(_) => tempfile::tempfile()?,
        };
        Ok(Self(Mutex::new(BufWriter::new(file))))
    }

    pub(in crate::jobs) fn temporary() -> io::Result<Self> {
        Ok(Self(Mutex::new(BufWriter::new(tempfile::tempfile()?))))
    }

    pub(in crate::jobs) fn has(&self, bytes: u64) -> bool {
        self.0.lock().get_ref().metadata().is_ok_and(|metadata| metadata.len() >= bytes)
    }

    /// Drops the entries that a saved state doesn't count.
    pub(in crate::jobs) fn cut(&self, bytes: u64) -> io::Result<()> {
        let mut file = self.0.lock();
        file.seek(SeekFrom::Start(bytes))?;
        file.get_ref().set_len(bytes)
    }

    /// Adds records that were stored from `new_start` on. Returns the offset behind them.
    pub(super) fn add(&self, partition: PartitionId, old: &Ranges, mut new_start: i64) -> io::Result<i64> {
        for old in &old.0 {
            self.push(&Span { partition, old: old.clone(), new_start: Offset(new_start) })?;
            new_start += old.end.0 - old.start.0;
        }
        Ok(new_start)
    }

    pub(in crate::jobs) fn push(&self, Span { partition, old, new_start }: &Span) -> io::Result<()> {
        let span = StoredSpan {
            partition: (*partition).into(),
            old_start: old.start.0.into(),
            old_end: old.end.0.into(),
            new_start: new_start.0.into(),
        };
        self.0.lock().write_all(span.as_bytes())
    }

    /// Makes all entries durable, and returns their length.
    pub(in crate::jobs) fn sync(&self) -> io::Result<u64> {
        let mut file = self.0.lock();
        file.flush()?;
        file.get_ref().sync_data()?;
        file.stream_position()
    }

    /// Visits all spans. Those of one partition come in order.
    pub(in crate::jobs) fn for_each(&self, mut visit: impl FnMut(Span) -> io::Result<()>) -> io::Result<()> {
        let mut file = self.0.lock();
        let count = file.seek(SeekFrom::End(0))? / size_of::<StoredSpan>() as u64;
        file.rewind()?;
        let mut reader = BufReader::new(file.get_ref());
        let mut span = StoredSpan::new_zeroed();
        for _ in 0..count {
            reader.read_exact(span.as_mut_bytes())?;
            let old = Offset(span.old_start.get())..Offset(span.old_end.get());
            visit(Span { partition: span.partition.get(), old, new_start: Offset(span.new_start.get()) })?;
        }
        Ok(())
    }
}
