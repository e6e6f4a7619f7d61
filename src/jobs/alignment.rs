//! Pairs the equal records of two logs with different offsets, although retention and the cleaner have worked on both.
//!
//! A record that Kafka removes leaves its offset unused. So a log may lack only as many of the other's records as it has unused
//! offsets at that place.

use std::collections::{HashMap, VecDeque};
use std::hash::{Hash, Hasher};
use std::ops::{ControlFlow, Range};

use siphasher::sip128::{Hasher128, SipHasher13};

use crate::archive::backup::topics::LastBatch;
use crate::format::record::{Header, Record};
use crate::log::gap::{Cause, Gap};
use crate::reader::plan::count;
use crate::reader::stretch;
use crate::units::{Offset, Timestamp};
use crate::view::error::ViewError;
use crate::view::records::snapshot::Snapshot;

/// The records of one read.
const READ_RECORDS: usize = 1 << 14;
/// The next common record is found if one of the two logs has it among so many of its next ones.
const WINDOW: usize = 1 << 16;
/// Equal records have one timestamp, so they are seldom further apart.
const TWIN_DISTANCE: usize = 1000;

/// The fingerprint of a record.
#[derive(Debug, Clone, Copy)]
pub(super) struct Print {
    pub(super) offset: Offset,
    pub(super) timestamp: Timestamp,
    pub(super) hash: u128,
    pub(super) key: Option<u64>,
    pub(super) is_tombstone: bool,
    pub(super) batch: LastBatch,
}

/// The rest of one log.
pub(super) struct Side<'a> {
    snapshot: Snapshot,
    hash: &'a dyn Fn(&Record<'_>) -> u128,
    is_compacted: bool,
    log_start: Offset,
    unread: Range<Offset>,
    ahead: VecDeque<Print>,
    /// The offsets below it are counted.
    passed: Offset,
    /// The unused offsets that may still explain a missing record.
    deleted: u64,
    compacted: u64,
    /// The records since the last common one that the other log lacks.
    unpaired: u64,
    pub(super) gaps: Vec<Gap>,
}

/// Two logs that are read side by side.
pub(super) struct Alignment<'a> {
    pub(super) sides: [Side<'a>; 2],
    /// The last common record, as each log has it.
    pub(super) last: Option<[Print; 2]>,
    doubt: Option<Doubt>,
}

/// The first common record has equal ones in its millisecond, and retention may have deleted some of them.
struct Doubt {
    timestamp: Timestamp,
    deleted: [u64; 2],
}

/// The result of a search for the next common record.
pub(super) enum Found {
    Common([Print; 2]),
    /// The rests of the logs have none. They were not passed.
    Nothing,
    /// Before it, a log lacks more records than Kafka can have removed.
    Difference,
}

impl<'a> Alignment<'a> {
    pub(super) const fn new(sides: [Side<'a>; 2]) -> Self {
        Self { sides, last: None, doubt: None }
    }

    /// Passes the next common record. `unpaired` gets the records before it, each with the index of its side.
    pub(super) fn advance(&mut self, mut unpaired: impl FnMut(usize, Print)) -> Result<Found, ViewError> {
        let Some(pair) = self.find_common()? else { return Ok(Found::Nothing) };
        for (side, common) in pair.iter().enumerate() {
            self.pass(side, common.offset, |print| unpaired(side, print))?;
        }
        if !self.settle()? {
            return Ok(Found::Difference);
        }
        let deleted = self.sides.each_mut().map(|side| {
            side.pop();
            std::mem::take(&mut side.deleted)
        });
        let Print { hash, timestamp, .. } = pair[0];
        let repeats = |side: &Side<'_>| side.ahead.iter().any(|print| print.hash == hash);
        if self.last.is_none() && deleted != [0, 0] && self.sides.iter().any(repeats) {
            self.doubt = Some(Doubt { timestamp, deleted });
        }
        self.doubt.take_if(|doubt| doubt.timestamp != timestamp);
        self.last = Some(pair);
        Ok(Found::Common(pair))
    }

    /// Passes the records of one side below `end`, as ones that the other side lacks.
    pub(super) fn pass(
        &mut self,
        side: usize,
        end: Offset,
        mut visit: impl FnMut(Print),
    ) -> Result<(), ViewError> {
        let own = &mut self.sides[side];
        while let Some(print) = own.get(0)?.filter(|print| print.offset < end) {
            own.pop();
            match &mut self.doubt {
                Some(Doubt { timestamp, deleted })
                    if *timestamp == print.timestamp && deleted[1 - side] > 0 =>
                {
                    deleted[1 - side] -= 1;
                }
                _ => own.unpaired += 1,
            }
            visit(print);
        }
        Ok(())
    }

    /// Sets the unpaired records against the other side's unused offsets. Returns whether these are enough.
    pub(super) fn settle(&mut self) -> Result<bool, ViewError> {
        let mut needs_deletion = [false; 2];
        for (index, is_needed) in needs_deletion.iter_mut().enumerate() {
            let missing = std::mem::take(&mut self.sides[1 - index].unpaired);
            let side = &mut self.sides[index];
            let next = side.get(0)?.map_or(side.unread.end, |print| print.offset);
            side.count_unused(next);
            let rest = missing.saturating_sub(side.compacted);
            side.compacted -= missing - rest;
            let Some(left) = side.deleted.checked_sub(rest) else { return Ok(false) };
            side.deleted = left;
            *is_needed = rest > 0;
        }
        // Retention takes the oldest records, so it can't have left other ones in each log.
        Ok(needs_deletion != [true, true])
    }

    /// Whether the last pair may be one of several that fit equally well.
    pub(super) const fn is_ambiguous(&self) -> bool {
        self.doubt.is_some()
    }

    fn find_common(&mut self) -> Result<Option<[Print; 2]>, ViewError> {
        let Some(next) = self.sides[1].get(0)? else { return Ok(None) };
        match self.sides[0].get(0)? {
            Some(own) if own.hash == next.hash => Ok(Some([own, next])),
            Some(_) => self.search(),
            None => Ok(None),
        }
    }

    /// Looks ahead in both logs in turns. The records behind the windows are not kept, and are read again later.
    fn search(&mut self) -> Result<Option<[Print; 2]>, ViewError> {
        let mut seen: [HashMap<u128, usize>; 2] = Default::default();
        let mut scouts = [None, None];
        let mut best: Option<(usize, [Print; 2])> = None;
        let mut last_index = usize::MAX;
        for index in 0.. {
            let mut has_ended = true;
            for side in [0, 1] {
                let print = if index < WINDOW {
                    self.sides[side]
                        .get(index)?
                        .inspect(|print| _ = seen[side].entry(print.hash).or_insert(index))
                } else {
                    let scout = scouts[side].get_or_insert_with(|| self.sides[side].behind_window());
                    scout.get(0)?.inspect(|_| scout.pop())
                };
                let Some(print) = print else { continue };
                has_ended = false;
                let other = seen[1 - side].get(&print.hash);
                if let Some(&other) = other.filter(|other| best.is_none_or(|(skipped, _)| **other < skipped))
                {
                    let mut pair = [print; 2];
                    pair[1 - side] = self.sides[1 - side].ahead[other];
                    best = Some((other, pair));
                    // A pair that skips records in both logs may be an equal twin, with the right pair a little further on.
                    last_index = last_index.min(if other == 0 { index } else { index + TWIN_DISTANCE });
                }
            }
            if has_ended || index >= last_index {
                break;
            }
        }
        Ok(best.map(|(_, pair)| pair))
    }
}

impl<'a> Side<'a> {
    /// The offsets before the log's start count as deleted. Only a log that [`Self::may_be_compacted`] explains later ones.
    pub(super) fn new(
        snapshot: Snapshot,
        offsets: Range<Offset>,
        hash: &'a dyn Fn(&Record<'_>) -> u128,
    ) -> Result<Self, ViewError> {
        let log_start = snapshot.start()?;
        Ok(Self {
            snapshot,
            hash,
            is_compacted: false,
            log_start,
            unread: offsets.start.max(log_start)..offsets.end,
            ahead: VecDeque::new(),
            passed: offsets.start,
            deleted: 0,
            compacted: 0,
            unpaired: 0,
            gaps: Vec::new(),
        })
    }

    pub(super) fn may_be_compacted(self, is_compacted: bool) -> Self {
        Self { is_compacted, ..self }
    }

    fn behind_window(&self) -> Self {
        Self {
            snapshot: self.snapshot.clone(),
            unread: self.unread.clone(),
            ahead: self.ahead.iter().skip(WINDOW).copied().collect(),
            gaps: Vec::new(),
            ..*self
        }
    }

    /// Returns one of the next records.
    fn get(&mut self, index: usize) -> Result<Option<Print>, ViewError> {
        while self.ahead.len() <= index && !self.unread.is_empty() {
            self.read()?;
        }
        Ok(self.ahead.get(index).copied())
    }

    fn pop(&mut self) {
        if let Some(print) = self.ahead.pop_front() {
            self.count_unused(print.offset);
            self.passed = print.offset.next();
        }
    }

    fn count_unused(&mut self, next: Offset) {
        self.deleted += count(&(self.passed..next.min(self.log_start)));
        if self.is_compacted {
            self.compacted += count(&(self.passed.max(self.log_start)..next));
        }
        self.passed = next;
    }

    fn read(&mut self) -> Result<(), ViewError> {
        let full = self.ahead.len() + READ_RECORDS;
        let mut next = self.unread.end;
        let gaps = stretch::read(&self.snapshot, self.unread.clone(), |header, record| {
            self.ahead.push_back(Print {
                offset: record.offset,
                timestamp: record.timestamp,
                hash: (self.hash)(record),
                key: record.key.map(hash_of_key),
                is_tombstone: record.value.is_none(),
                batch: LastBatch::of(header).ending_with(record),
            });
            if self.ahead.len() < full {
                return ControlFlow::Continue(());
            }
            next = record.offset.next();
            ControlFlow::Break(())
        })?;
        self.unread.start = next;
        for gap in gaps {
            match gap.offsets().filter(|_| gap.cause() == Cause::Deleted) {
                Some(deleted) => self.log_start = self.log_start.max(Offset(deleted.end)),
                None => self.gaps.push(gap),
            }
        }
        Ok(())
    }
}

/// Hashes all of a record but its offset.
pub(super) fn hash(record: &Record<'_>) -> u128 {
    hash_of(record.timestamp, record.key, record.value, record.headers.iter())
}

pub(super) fn hash_of<'a>(
    timestamp: Timestamp,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    headers: impl Iterator<Item = Header<'a>>,
) -> u128 {
    let mut hasher = SipHasher13::new();
    (timestamp, key, value).hash(&mut hasher);
    headers.for_each(|header| (header.name, header.value).hash(&mut hasher));
    hasher.finish128().as_u128()
}

fn hash_of_key(key: &[u8]) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write(key);
    hasher.finish()
}
