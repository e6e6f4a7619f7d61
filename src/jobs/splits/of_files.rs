//! Divides a partition in files. Small segments are joined, and a large one is cut if its index finds the parts.

use std::ops::Range;
use std::sync::Arc;

use super::split::Split;
use crate::archive::excerpt::{Excerpt, StoredSegment};
use crate::log::LogError;
use crate::log::segment::Segment;
use crate::log::transactions::{Aborted, Finding, Unlisted, open_before_each};
use crate::reader::plan::{self, Plan};
use crate::units::Offset;
use crate::view::records::snapshot::Snapshot;

/// Linux takes 128 KiB in one argument. A line stays below that with these limits.
const MAX_SEGMENT_TEXT: usize = 48 << 10;
const MAX_ABORTED: usize = 1000;

/// A segment that is not empty.
struct Described {
    base: Offset,
    offsets: Range<Offset>,
    bytes: u64,
    /// `None` if it can only be read from its start.
    least_part_bytes: Option<u64>,
    stored: StoredSegment,
    text_len: usize,
}

#[derive(Default)]
pub(super) struct Divided {
    pub(super) splits: Vec<Split>,
    /// Concerns a transaction that the splits show, and whose marker lies behind them.
    pub(super) finding: Option<Finding>,
}

/// `whole` has all offsets of the plan.
pub(super) fn divide(plan: &Plan, whole: &Split, size: u64) -> anyhow::Result<Divided> {
    let snapshot = plan.snapshot.listed_anew();
    let partition = &snapshot.partition;
    let listed = snapshot.segments()?;
    if listed.first().is_none_or(|first| first.min_offset() > whole.from) {
        return Err(partition.stale().into());
    }
    let log_end = partition.log_end_of(listed)?;
    let filled = Vec::from_iter(
        listed.iter().filter(|one| one.len_now() > 0 && one.next_segment_offset() > whole.from).cloned(),
    );
    let count = filled.partition_point(|segment| segment.min_offset() < whole.to);
    // The segment behind the last one tells where that ends.
    let described = filled.iter().take(count + 1).map(|segment| Described::of(segment, log_end));
    let segments = described.collect::<anyhow::Result<Vec<_>>>()?;
    let Some(first) = segments[..count].first() else { return Ok(Divided::default()) };
    let offsets = whole.from.max(first.offsets.start)..whole.to;
    let aborted = snapshot.transactions().map(|all| all.aborted_between(offsets.start, offsets.end.plus(-1)));
    let aborted = aborted.unwrap_or_default();
    let ranges = ranges_between(with_cuts_among(&aborted, cuts(&segments[..count], size)), &offsets);
    let frame = Excerpt::of(partition);
    let mut splits = Vec::new();
    for (range, aborted) in ranges.iter().zip(aborted_in_each(&ranges, &aborted)) {
        let start = segments.partition_point(|one| one.offsets.start <= range.start).saturating_sub(1);
        let end = segments.partition_point(|one| one.offsets.start < range.end);
        let next = segments.get(end);
        let mut split = whole.clone();
        split.from = range.start;
        split.to = range.end;
        split.bytes = segments[start..end].iter().map(|segment| segment.bytes_in(range)).sum();
        split.aborted = aborted;
        split.files = Some(Excerpt {
            segments: segments[start..end].iter().map(|segment| segment.stored.clone()).collect(),
            next: next.map(|next| next.stored.clone()),
            end: Some(next.map_or(log_end, |next| next.base)),
            ..frame.clone()
        });
        splits.push(split);
    }
    let finding = if whole.is_indexed { hand_over(&snapshot, &filled, &mut splits)? } else { None };
    Ok(Divided { splits, finding })
}

/// Assigns each transaction that crosses a segment's start to a split, unless a transaction index lists it as aborted.
///
/// A split looks for markers only up to the end of its last segment. So the split that contains the start of the next segment gets
/// the open transactions in its line. If no split contains that start, this function reads on to their markers.
fn hand_over(
    snapshot: &Snapshot,
    segments: &[Arc<Segment>],
    splits: &mut [Split],
) -> Result<Option<Finding>, LogError> {
    let Some((outcomes, last)) = snapshot.transactions().zip(splits.last()) else { return Ok(None) };
    let next_segment = |offset| segments.partition_point(|segment| segment.min_offset() < offset);
    let mut places = Vec::from_iter(splits.iter().map(|split| split.from).chain([last.to]).map(next_segment));
    places.dedup();
    // The cleaner removes the records of an aborted transaction, and later its entry in the index, but not in the snapshots.
    let cleaned = snapshot.partition.cleaned_below();
    places.retain(|place| segments.get(*place).is_some_and(|segment| Some(segment.min_offset()) > cleaned));
    let end = last.to;
    for (place, open) in places.iter().zip(open_before_each(segments, &places)?) {
        let base = segments[*place].min_offset();
        let owner = splits.partition_point(|split| split.to <= base);
        let from = splits.get(owner).map_or(end, |split| split.from);
        let unlisted = open.iter().filter(|txn| txn.first < from && !outcomes.is_aborted(txn.producer, base));
        let unlisted = unlisted.map(|txn| (txn.producer, txn.first));
        match splits.get_mut(owner) {
            Some(split) => split.open = unlisted.collect(),
            None => {
                // The empty segments count too, since one may have lost a marker.
                return Unlisted::from_iter(unlisted).read_on(
                    &snapshot.partition,
                    snapshot.segments()?,
                    base,
                );
            }
        }
    }
    Ok(None)
}

impl Described {
    fn of(segment: &Segment, log_end: Offset) -> anyhow::Result<Self> {
        let stored = StoredSegment::of(segment)?;
        Ok(Self {
            base: segment.base,
            offsets: segment.min_offset()..segment.next_segment_offset().min(log_end),
            bytes: stored.bytes(),
            least_part_bytes: stored.least_part_bytes(segment),
            text_len: serde_json::to_string(&stored)?.len(),
            stored,
        })
    }

    /// Takes all records to be of the same size.
    fn bytes_in(&self, range: &Range<Offset>) -> u64 {
        let shared = plan::count(&(range.start.max(self.offsets.start)..range.end.min(self.offsets.end)));
        let bytes =
            (u128::from(self.bytes) * u128::from(shared)).checked_div(plan::count(&self.offsets).into());
        bytes.map_or(self.bytes, |bytes| bytes as u64)
    }

    fn parts(&self, size: u64) -> u64 {
        let most =
            self.least_part_bytes.map_or(1, |least| self.bytes / least).min(plan::count(&self.offsets));
        (self.bytes.saturating_add(size / 2) / size).min(most).max(1)
    }
}

/// Returns the offsets at which splits begin.
fn cuts(segments: &[Described], size: u64) -> Vec<Offset> {
    let mut cuts = Vec::new();
    let mut bytes = 0;
    let mut text_len = 0;
    for segment in segments {
        if bytes + segment.bytes / 2 > size || text_len + segment.text_len > MAX_SEGMENT_TEXT {
            cuts.push(segment.base);
            bytes = 0;
            text_len = 0;
        }
        let parts = segment.parts(size);
        cuts.extend(plan::equal_parts(segment.offsets.clone(), parts).skip(1).map(|part| part.start));
        bytes = if parts > 1 { segment.bytes / parts } else { bytes + segment.bytes };
        text_len += segment.text_len;
    }
    cuts
}

/// Adds a cut wherever a split would have too many aborted transactions.
fn with_cuts_among(aborted: &[Aborted], mut cuts: Vec<Offset>) -> Vec<Offset> {
    let split_of = |txn: &Aborted| cuts.partition_point(|cut| *cut <= txn.last);
    let by_split = aborted.chunk_by(|one, next| split_of(one) == split_of(next));
    let added =
        Vec::from_iter(by_split.flat_map(|own| own.iter().step_by(MAX_ABORTED).skip(1).map(|txn| txn.last)));
    cuts.extend(added);
    cuts
}

fn ranges_between(mut cuts: Vec<Offset>, offsets: &Range<Offset>) -> Vec<Range<Offset>> {
    cuts.retain(|cut| offsets.contains(cut));
    cuts.extend([offsets.start, offsets.end]);
    cuts.sort_unstable();
    cuts.dedup();
    cuts.windows(2).map(|pair| pair[0]..pair[1]).collect()
}

fn aborted_in_each(ranges: &[Range<Offset>], aborted: &[Aborted]) -> Vec<Vec<Aborted>> {
    let mut lists = vec![Vec::new(); ranges.len()];
    for txn in aborted {
        let start = ranges.partition_point(|range| range.end <= txn.first);
        let end = ranges.partition_point(|range| range.start <= txn.last);
        lists[start..end].iter_mut().for_each(|list| list.push(*txn));
    }
    lists
}
