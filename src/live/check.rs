//! Checks the batches of an answer before they enter the cache.
//!
//! A batch is taken if its checksum is right and its offsets fit. The checksum doesn't cover the base offset and the leader
//! epoch, so a gap or a falling epoch is doubted too. Doubted bytes are fetched again. If the broker sends the same bytes twice,
//! its log is like that.

use std::hash::Hasher;
use std::ops::Range;

use siphasher::sip::SipHasher13;

use crate::format::batch::{Batch, Decoder, Limits, Prefix};
use crate::format::occupancy::Occupancy;
use crate::log::source::live::HEAD_LEN;
use crate::units::{LeaderEpoch, Offset, Timestamp};

/// The conditions that the batches of a Fetch answer are checked against.
#[derive(Debug, Clone, Copy)]
pub(super) struct Expected {
    /// The offset that was requested.
    pub(super) from: Offset,
    /// The end of the run before `from`, or 0.
    pub(super) floor: Offset,
    /// The start of the run after `from`, or the largest offset.
    pub(super) ceiling: Offset,
    pub(super) log_start: Offset,
    pub(super) high_watermark: Offset,
    pub(super) leader_epoch: Option<LeaderEpoch>,
    /// Whether the log is known to have gaps, or epochs that don't fit. They aren't doubted then.
    pub(super) is_irregular: bool,
    /// The doubt about the last answer.
    pub(super) doubted: Option<Doubt>,
    pub(super) limits: Limits,
}

impl Expected {
    /// Expects batches with these offsets, of a log that nothing else is known of.
    pub(super) const fn within(offsets: Range<Offset>, limits: Limits) -> Self {
        Self {
            from: offsets.start,
            floor: Offset(0),
            ceiling: offsets.end,
            log_start: Offset(0),
            high_watermark: Offset(i64::MAX),
            leader_epoch: None,
            is_irregular: true,
            doubted: None,
            limits,
        }
    }
}

/// The hash of bytes that have to be fetched again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Doubt(u64);

/// The part of an answer that can be kept.
#[derive(Debug, Clone, Default)]
pub(super) struct Checked {
    pub(super) bytes: Range<usize>,
    /// All batches with these offsets are in `bytes`. The range is empty if the answer has brought nothing.
    pub(super) offsets: Range<Offset>,
    pub(super) last: Option<LastBatch>,
    pub(super) largest_batch: usize,
    /// The last of the offsets that has no record, see [`Occupancy::last_missing`].
    pub(super) last_missing: Option<Offset>,
    /// The doubt about the bytes that follow.
    pub(super) doubt: Option<Doubt>,
    /// The first offset of a batch that overlaps another run, which must be outdated then.
    pub(super) conflict: Option<Offset>,
    pub(super) is_irregular: bool,
    /// Whether the broker's own copy of a batch is damaged.
    pub(super) is_damaged: bool,
    /// Whether a neighbour confirms the base offset of the first batch.
    is_placed: bool,
}

/// The last sound batch of a run. If the cluster still has it, it has the whole run.
#[derive(Debug, Clone, Copy)]
pub(super) struct LastBatch {
    pub(super) offset: Offset,
    pub(super) len: usize,
    pub(super) epoch: Option<LeaderEpoch>,
    pub(super) max_timestamp: Timestamp,
    pub(super) fingerprint: u64,
}

/// Why a batch doesn't simply continue those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Oddity {
    Damaged,
    Irregular,
    Overlapping(Offset),
}

/// Returns the whole entries of an answer. The broker may have cut the last one off.
pub(super) fn entries(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (entry, rest) = bytes.split_at_checked(Prefix::read(bytes)?.entry_len()?)?;
        bytes = rest;
        Some(entry)
    })
}

/// Continues a hash of the heads of batches. It covers what their checksums don't, and the checksums themselves.
pub(super) fn fingerprint(before: u64, bytes: &[u8]) -> u64 {
    entries(bytes).fold(before, |before, entry| hash(before, entry.get(..HEAD_LEN).unwrap_or(entry)))
}

pub(super) fn hash(key: u64, bytes: &[u8]) -> u64 {
    let mut hasher = SipHasher13::new_with_keys(key, 0);
    hasher.write(bytes);
    hasher.finish()
}

/// Returns the part of `records` that can be kept.
pub(super) fn check(records: &[u8], expected: &Expected) -> Checked {
    let mut checked = Checked::nothing(expected);
    let mut decoder = Decoder::default();
    for entry in entries(records) {
        let end = checked.bytes.end + entry.len();
        let sound = read(entry, expected);
        // Before Kafka 0.11, an answer may begin with batches before the requested one.
        if checked.bytes.is_empty() && sound.is_some_and(|(_, batch)| batch.offset < expected.from) {
            checked.bytes = end..end;
            continue;
        }
        let oddity = checked.judge(sound, expected);
        if oddity.is_some()
            && let Some(sure) = checked.doubt_until(end, records, expected)
        {
            return sure;
        }
        // Either the batch continues the one before it, or the broker has sent both twice.
        checked.is_placed |= oddity.is_some() || !checked.bytes.is_empty();
        checked.is_irregular |= oddity == Some(Oddity::Irregular);
        match (oddity, sound) {
            (Some(Oddity::Overlapping(first)), _) => return Checked { conflict: Some(first), ..checked },
            (Some(Oddity::Damaged), _) | (_, None) => checked.add_damage(entry, expected),
            (_, Some((first, _))) if first >= expected.ceiling => {
                checked.last_missing = (checked.offsets.end < expected.ceiling)
                    .then(|| expected.ceiling.plus(-1))
                    .or(checked.last_missing);
                checked.offsets.end = expected.ceiling;
                return checked;
            }
            (_, Some((first, batch))) => {
                let missing = |batch: Batch<'_>| {
                    Occupancy::of(&batch, &mut decoder, &expected.limits)?.last_missing(checked.offsets.end)
                };
                checked.last_missing = Batch::peek(entry).ok().and_then(missing).or(checked.last_missing);
                checked.add(first, batch, expected);
            }
        }
    }
    let following = records.get(checked.bytes.end..).and_then(|rest| rest.first_chunk().copied());
    checked.is_placed |=
        checked.bytes.is_empty() || following.map(i64::from_be_bytes) == Some(checked.offsets.end.0);
    match checked.is_placed {
        true => checked,
        false => checked.doubt_until(checked.bytes.end, records, expected).unwrap_or(checked),
    }
}

/// Returns the first offset and the description of a batch; `None` if it is damaged.
fn read(entry: &[u8], expected: &Expected) -> Option<(Offset, LastBatch)> {
    let batch = Batch::parse(entry).ok()?;
    let header = batch.header;
    let first = header.base_offset.or_else(|| batch.first_offset(&mut Decoder::default(), &expected.limits));
    let last = LastBatch {
        offset: header.last_offset,
        len: entry.len(),
        epoch: header.leader_epoch.filter(|epoch| epoch.0 >= 0),
        max_timestamp: header.max_timestamp,
        fingerprint: fingerprint(0, entry),
    };
    Some((first.unwrap_or(header.last_offset), last))
}

impl Checked {
    fn nothing(expected: &Expected) -> Self {
        let is_irregular = expected.is_irregular;
        Self {
            offsets: expected.from..expected.from,
            is_irregular,
            is_placed: is_irregular,
            ..Self::default()
        }
    }

    fn judge(&self, sound: Option<(Offset, LastBatch)>, expected: &Expected) -> Option<Oddity> {
        let Some((first, batch)) = sound else { return Some(Oddity::Damaged) };
        let after_last = self.last.map(|last| last.offset.next());
        if batch.offset >= expected.high_watermark || after_last.is_some_and(|next| first < next) {
            return Some(Oddity::Damaged);
        }
        if first < expected.floor || (first < expected.ceiling && expected.ceiling <= batch.offset) {
            return Some(Oddity::Overlapping(first));
        }
        let is_epoch_odd = self.last.is_some_and(|last| batch.epoch < last.epoch)
            || expected.leader_epoch.is_some_and(|current| batch.epoch > Some(current));
        (!self.is_irregular && (first > self.offsets.end || is_epoch_odd)).then_some(Oddity::Irregular)
    }

    /// Doubts the bytes up to `end`, and returns the part before them. `None` if the last answer had the same bytes.
    fn doubt_until(&self, end: usize, records: &[u8], expected: &Expected) -> Option<Self> {
        let is_sure = self.is_placed && !self.bytes.is_empty();
        let sure = if is_sure { self.clone() } else { Self::nothing(expected) };
        // Of a sound batch only the fields outside its checksum are in doubt. A broker may cut the rest differently each time.
        let add = |before, entry| match read(entry, expected) {
            Some((first, batch)) => hash(
                hash(before, &first.0.to_be_bytes()),
                &batch.epoch.map_or(-1, |epoch| epoch.0).to_be_bytes(),
            ),
            None => hash(before, entry),
        };
        let doubt = Some(Doubt(entries(records.get(sure.bytes.end..end).unwrap_or_default()).fold(0, add)));
        (doubt != expected.doubted).then_some(Self { doubt, ..sure })
    }

    fn add(&mut self, first: Offset, batch: LastBatch, expected: &Expected) {
        let next = batch.offset.next();
        if self.bytes.is_empty() {
            self.offsets.start = self.offsets.start.min(first);
            let is_at_start = first == expected.from && [expected.floor, expected.log_start].contains(&first);
            self.is_placed |= is_at_start
                || next == expected.high_watermark
                || (first, batch.offset) == (expected.from, first);
        }
        (self.bytes.end, self.offsets.end) = (self.bytes.end + batch.len, next);
        (self.last, self.largest_batch) = (Some(batch), self.largest_batch.max(batch.len));
    }

    /// Keeps a damaged batch, so that readers report it. The broker finds batches by their headers, so the next fetch
    /// begins where this header says that the batch ends.
    fn add_damage(&mut self, entry: &[u8], expected: &Expected) {
        let limit = expected.ceiling.min(expected.high_watermark);
        // A header that claims too much must not hide the rest of the log.
        let claimed =
            Batch::peek(entry).ok().map(|batch| batch.header.last_offset).filter(|last| *last < limit);
        self.offsets.end = claimed.unwrap_or(self.offsets.end).max(self.offsets.end).next().min(limit);
        self.bytes.end += entry.len();
        self.is_damaged = true;
    }
}
