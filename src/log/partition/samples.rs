//! Reads a few batches at any place of a log, for estimates.
//!
//! A *place* counts the stored bytes from the first segment on. A cluster's user may not learn any size, so there it counts offsets.
//! Samples of a cluster bypass the cache: small runs would divide the fetches of later readers.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crate::client::FetchOptions;
use crate::format::batch::{Batch, Header, Prefix};
use crate::format::names::{PackedSegment, Packing};
use crate::log::LogError;
use crate::log::batches::scan::{Start, Step};
use crate::log::partition::Partition;
use crate::log::segment::Segment;
use crate::storage::files;
use crate::storage::files::decompress::{Unpacked, Unpacking};
use crate::units::{Offset, Position};

/// A sample has about this many bytes, but at least one batch.
const SAMPLE_BYTES: u64 = 32 << 10;
/// A little more than the largest batch that brokers accept by default.
const LARGE_BATCH_BYTES: u64 = 1088 << 10;
/// A search for batches gives up after so many bytes.
const SEARCH_BYTES: u64 = 4 << 20;
/// If more batches lie between two index entries, they are too small to matter.
const MAX_HEADERS: usize = 8;
/// The last offset alone may be a transaction marker.
const LAST_OFFSETS: u64 = 32;
/// An estimate can do without samples, so it doesn't wait for the whole of an outage.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// The start of a compressed segment is unpacked until one of these limits is reached.
const PACKED_BYTES: u64 = 1 << 20;
const UNPACKED_BYTES: u64 = 256 << 20;

/// The places of one listing of a log.
pub(crate) struct Places<'a> {
    partition: &'a Partition,
    segments: &'a [Arc<Segment>],
    /// The place at which each segment ends.
    ends: Vec<u64>,
}

/// Valid batches, and the number of places that they stand for.
pub(crate) struct Sample {
    bytes: Vec<u8>,
    places: f64,
    /// Where the places begin, if they are offsets.
    first_offset: Option<Offset>,
}

impl<'a> Places<'a> {
    pub(crate) fn new(partition: &'a Partition, segments: &'a [Arc<Segment>]) -> Result<Self, LogError> {
        let log_end = partition.is_live().then(|| partition.log_end_of(segments)).transpose()?;
        let mut end = 0_u64;
        let ends = segments.iter().map(|segment| {
            end = end.saturating_add(match log_end {
                Some(log_end) => segment.next_segment_offset().min(log_end).0.abs_diff(segment.base.0),
                None if !segment.is_on_disk() => segment.len_now(),
                // The file of the active segment may be preallocated.
                None => cheap_end(segment).map_or_else(|| segment.len_now(), |(position, _)| position.0),
            });
            end
        });
        Ok(Self { partition, segments, ends: ends.collect() })
    }

    pub(crate) fn count(&self) -> u64 {
        self.ends.last().copied().unwrap_or(0)
    }

    /// Returns the number of these offsets that the log may have.
    pub(crate) fn count_offsets(&self, offsets: &Range<Offset>) -> u64 {
        let log_end = self.segments.last().and_then(|last| cheap_end(last));
        let end = log_end.map_or(offsets.end, |(_, next)| offsets.end.min(next));
        end.0.saturating_sub(offsets.start.0).max(0).unsigned_abs()
    }

    /// Returns about where these offsets lie. In doubt, the range is wider.
    pub(crate) fn of(&self, offsets: &Range<Offset>) -> Range<u64> {
        self.around(offsets.start).start..self.around(offsets.end).end
    }

    /// Returns the place of an offset as an empty range, or else all places of its segment.
    fn around(&self, offset: Offset) -> Range<u64> {
        let index = Partition::floor(self.segments, offset);
        let Some(segment) = self.segments.get(index).filter(|segment| offset > segment.base) else {
            let start = self.span(index).start;
            return start..start;
        };
        let span = self.span(index);
        let len = span.end - span.start;
        let distance = offset.0.abs_diff(segment.base.0);
        let next = cheap_end(segment).map_or(segment.next_segment_offset(), |(_, next)| next);
        let within = if self.partition.is_live() {
            distance
        } else if offset >= next {
            len
        } else if let Some(position) =
            segment.is_on_disk().then(|| segment.indexed_position(offset)).flatten()
        {
            within_batch(segment, position, offset).unwrap_or(position.0)
        } else if next < Offset(i64::MAX) {
            (len as f64 * distance as f64 / next.0.abs_diff(segment.base.0) as f64) as u64
        } else {
            return span;
        };
        let place = span.start + within.min(len);
        place..place
    }

    fn span(&self, index: usize) -> Range<u64> {
        let start = index.checked_sub(1).map_or(0, |before| self.ends[before]);
        start..self.ends.get(index).copied().unwrap_or(start)
    }

    /// Reads the batches at a place. `None` if there are none, or if the source fails: a reader of the log reports that.
    pub(crate) fn sample(&self, place: u64) -> Option<(&Segment, Sample)> {
        let place = place.min(self.count().checked_sub(1)?);
        let index = self.ends.partition_point(|end| *end <= place);
        let segment = self.segments.get(index)?;
        let sample = if self.partition.is_live() {
            let place = place.min(self.count().saturating_sub(LAST_OFFSETS));
            self.fetch(self.segments.first()?.base.plus(place.cast_signed()))
        } else if let Some(packed) = PackedSegment::parse(files::name_of(&segment.path)) {
            unpack(segment, packed.packing)
        } else {
            read(segment, &self.span(index), place)
        };
        Some((segment, sample.filter(|sample| !sample.bytes.is_empty())?))
    }

    fn fetch(&self, from: Offset) -> Option<Sample> {
        let from = from.max(self.partition.stored_log_start()?);
        let cluster = self.partition.live()?.brokers();
        let cluster = cluster.with_timeout(FETCH_TIMEOUT.min(cluster.settings().timeout));
        let fetch = |max_bytes: u64| {
            let options = FetchOptions { max_bytes: max_bytes.try_into().ok()?, ..FetchOptions::default() };
            Some(cluster.fetch(&self.partition.name, from, options).ok()?.records)
        };
        let mut records = fetch(SAMPLE_BYTES)?;
        // The broker cuts the last batch off. Without a second fetch, a large record among small ones would hardly ever be sampled.
        let cut_len = Prefix::read(&records[valid_len(&records)..]).and_then(|prefix| prefix.entry_len());
        if let Some(len) = cut_len.filter(|len| (SAMPLE_BYTES..SEARCH_BYTES).contains(&(*len as u64))) {
            records = fetch((valid_len(&records) + len) as u64)?;
        }
        let (whole, cut) = records.split_at(valid_len(&records));
        let base = Header::peek(whole).ok()?.first_known();
        let first = base.min(from);
        // In a compacted log, the batches also stand for the gap before or after them.
        let with_gap_before = batches(whole).last()?.header.last_offset.next().0.abs_diff(first.0);
        let with_gap_after = Header::peek(cut).map_or(1, |next| next.first_known().0.abs_diff(base.0));
        let places = with_gap_before.max(with_gap_after).max(1) as f64;
        Some(Sample { bytes: whole.to_vec(), places, first_offset: Some(first) })
    }
}

impl Sample {
    pub(crate) fn batches(&self) -> impl Iterator<Item = Batch<'_>> {
        batches(&self.bytes)
    }

    /// Returns the places of the first batches, which have `len` bytes and end with the offset `last`.
    pub(crate) fn places_until(&self, len: usize, last: Offset) -> f64 {
        match self.first_offset {
            Some(first) if len < self.bytes.len() => last.next().0.abs_diff(first.0).max(1) as f64,
            _ => self.places * len as f64 / self.bytes.len() as f64,
        }
    }

    pub(crate) const fn stored_len(&self) -> usize {
        self.bytes.len()
    }
}

/// Follows the headers from an index entry to the batch with `offset`. With large batches, the entry lies megabytes before it.
fn within_batch(segment: &Segment, mut position: Position, offset: Offset) -> Option<u64> {
    let (file, _) = segment.open().ok()?;
    let mut bytes = [0; 64];
    for _ in 0..MAX_HEADERS {
        let read = files::read_full(&file, &mut bytes, position.0).ok()?;
        let header = Header::peek(&bytes[..read]).ok()?;
        let len = Prefix::read(&bytes)?.entry_len()? as u64;
        if offset <= header.last_offset {
            let first = header.first_known().min(offset).0;
            let share = offset.0.abs_diff(first) as f64 / header.last_offset.next().0.abs_diff(first) as f64;
            return Some(position.0 + (len as f64 * share) as u64);
        }
        position = position.plus(len);
    }
    None
}

/// Returns where the batches of the active segment end, if that needs no download.
fn cheap_end(segment: &Segment) -> Option<(Position, Offset)> {
    let is_cheap = || {
        segment.is_on_disk() || segment.has_files_beside() && segment.is_local() && segment.has_known_end()
    };
    let end = (segment.is_active() && is_cheap()).then(|| segment.end_within(SEARCH_BYTES).ok())???;
    Some((end.position, end.next_offset))
}

/// A scan that begins within a batch goes on at the next one, as after damage. So this needs no index.
fn read(segment: &Segment, span: &Range<u64>, place: u64) -> Option<Sample> {
    let (file, file_len) = segment.open().ok()?;
    // A tiered store may have compressed the file.
    let len = if segment.is_fetched() { file_len } else { span.end - span.start };
    let bytes_per_place = len as f64 / (span.end - span.start) as f64;
    let wanted = ((place - span.start) as f64 * bytes_per_place) as u64;
    let wanted = wanted.min(len.saturating_sub(SAMPLE_BYTES));
    [SAMPLE_BYTES, LARGE_BATCH_BYTES].into_iter().find_map(|distance| {
        let position = Position(wanted.saturating_sub(distance));
        let end = len.min(position.plus(SEARCH_BYTES).0);
        let mut scanner = segment.scanner(file.clone(), end, Start { position, ..segment.start() });
        let mut bytes = Vec::new();
        while (bytes.len() as u64) < SAMPLE_BYTES {
            match scanner.step().ok()? {
                Step::Batch { position, batch } if position.plus(batch.bytes.len() as u64).0 <= wanted => {}
                // The batch at the place begins further back.
                Step::Batch { position, .. }
                    if bytes.is_empty() && position.0 > wanted && distance == SAMPLE_BYTES =>
                {
                    break;
                }
                Step::Batch { batch, .. } => bytes.extend_from_slice(batch.bytes),
                Step::Damage(_) => {}
                Step::End(_) => break,
            }
        }
        let places = bytes.len() as f64 / bytes_per_place;
        (!bytes.is_empty()).then_some(Sample { bytes, places, first_offset: None })
    })
}

/// Only the start of a compressed file is cheap to read.
fn unpack(segment: &Segment, packing: Packing) -> Option<Sample> {
    let file = files::open(&segment.path).ok()?;
    let mut unpacking = Unpacking::new(&file, packing).ok()?;
    let mut piece = vec![0; SAMPLE_BYTES as usize];
    let mut bytes = Vec::new();
    let mut unpacked_len = 0;
    while unpacking.position() <= PACKED_BYTES
        && unpacked_len < UNPACKED_BYTES
        && let Unpacked::Bytes(len) = unpacking.next(&mut piece).ok()?
    {
        if unpacked_len < LARGE_BATCH_BYTES {
            bytes.extend_from_slice(&piece[..len]);
        }
        unpacked_len += len as u64;
    }
    bytes.truncate(valid_len(&bytes));
    let packed_len = unpacking.position().min(PACKED_BYTES);
    Some(Sample {
        places: bytes.len() as f64 * packed_len as f64 / unpacked_len as f64,
        bytes,
        first_offset: None,
    })
}

fn batches(mut bytes: &[u8]) -> impl Iterator<Item = Batch<'_>> {
    std::iter::from_fn(move || Batch::parse(bytes).ok().inspect(|batch| bytes = &bytes[batch.bytes.len()..]))
}

fn valid_len(bytes: &[u8]) -> usize {
    batches(bytes).map(|batch| batch.bytes.len()).sum()
}
