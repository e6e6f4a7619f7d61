//! Checks an offset index against its log: can a wrong entry mislead a look-up?
//!
//! The meaning of an entry's offset has changed. It is the first offset of an append (up to 1.1), the last one of an append, which may have several
//! batches on a follower (2.0 to 3.9), or the batch's last one (since 4.0). The log cleaner stores the last record that it kept.
//!
//! A look-up takes the last entry at or below the wanted offset, and reads from its position on. So an entry is sound if
//!
//! - a batch begins at its position,
//! - no batch before that has the entry's offset or a higher one, because it would never be found,
//! - its offset is the first one of the batch there, or the last one of a batch or record up to the next entry's position.
//!
//! The entries must also be sorted for the binary search.

use std::fmt;

use crate::format::index::StoredOffsetEntry;
use crate::inspect::verify::order::{UnorderedEntries, tangles};
use crate::units::{Offset, Position};

/// The wrong entries `first` to `last` of an index, counted from 0.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WrongEntries {
    /// The index of the first wrong entry.
    pub first: usize,
    /// The index of the last wrong entry.
    pub last: usize,
    /// The offset in the first wrong entry.
    pub offset: Offset,
    /// Describes the fault of the first wrong entry.
    pub cause: String,
}

/// The result for an offset index.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Verdict {
    /// The wrong entries.
    pub wrong: Vec<WrongEntries>,
    /// The first entry beyond the log's end, both in position and in offset. It shows that the log was longer.
    pub beyond: Option<(Position, Offset)>,
}

/// The entries for one position, and what the log has from there to the next entry's position.
#[derive(Debug)]
struct IndexedPosition {
    position: u64,
    /// The offset in the first of these entries.
    wanted: i64,
    /// Whether a sound batch begins here.
    is_batch: bool,
    /// Whether `wanted` is the first offset of the batch here, or the last offset of a batch or record before the next indexed position.
    is_named: bool,
    /// Whether the position lies in damaged bytes.
    is_hidden: bool,
    /// Whether there are damaged bytes before the next indexed position.
    is_cut: bool,
    /// The largest offset of the batches from here to the next indexed position.
    largest: i64,
}

/// The offsets of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchOffsets {
    /// The first offset that the batch covers.
    pub first: Offset,
    /// The offset of its last record. Compaction may have removed later ones.
    pub last_record: Offset,
    /// The last offset that the batch covers.
    pub last: Offset,
}

/// Collects the batches of a log, in any order, and then judges the index entries.
#[derive(Debug)]
pub struct OffsetIndexCheck<'a> {
    base: Offset,
    stored: &'a [StoredOffsetEntry],
    /// Sorted by position.
    indexed_positions: Vec<IndexedPosition>,
    /// The largest offset of the batches before the first indexed position.
    largest_before: i64,
    /// The index of the last batch's indexed position, as a hint: the next batch is usually near.
    at: usize,
}

impl<'a> OffsetIndexCheck<'a> {
    /// Creates the check of a segment with base offset `base`. `stored` ends before the zeros after the last entry.
    pub fn new(base: Offset, stored: &'a [StoredOffsetEntry]) -> Self {
        let mut named: Vec<(u64, i64)> = stored
            .iter()
            .filter_map(|entry| Some((u64::try_from(entry.position()).ok()?, offset_of(base, entry).0)))
            .collect();
        if !named.is_sorted() {
            named.sort_unstable();
        }
        named.dedup_by_key(|(position, _)| *position);
        let indexed = |(position, wanted)| IndexedPosition {
            position,
            wanted,
            is_batch: false,
            is_named: false,
            is_hidden: false,
            is_cut: false,
            largest: i64::MIN,
        };
        let indexed_positions = named.into_iter().map(indexed).collect();
        Self { base, stored, indexed_positions, largest_before: i64::MIN, at: 0 }
    }

    /// Adds a sound batch.
    pub fn batch(&mut self, position: Position, offsets: BatchOffsets) {
        let BatchOffsets { first, last_record, last } = offsets;
        let Some(indexed) = self.indexed_at(position.0) else {
            self.largest_before = self.largest_before.max(last.0);
            return;
        };
        let begins_here = indexed.position == position.0;
        indexed.is_batch |= begins_here;
        indexed.is_named |= [last.0, last_record.0].contains(&indexed.wanted);
        indexed.is_named |= begins_here && first.0 == indexed.wanted;
        indexed.largest = indexed.largest.max(last.0);
    }

    /// Adds damaged bytes. Entries that point there can't be judged.
    pub fn damage(&mut self, position: Position, len: u64) {
        let end = position.plus(len);
        if let Some(indexed) = self.indexed_at(position.0) {
            indexed.is_cut = true;
        }
        let from = self.indexed_positions.partition_point(|indexed| indexed.position < position.0);
        for indexed in
            self.indexed_positions[from..].iter_mut().take_while(|indexed| indexed.position < end.0)
        {
            (indexed.is_hidden, indexed.is_cut) = (true, true);
        }
    }

    /// The last indexed position at or before `position`.
    fn indexed_at(&mut self, position: u64) -> Option<&mut IndexedPosition> {
        let covers = |at: usize| {
            self.indexed_positions.get(at).is_some_and(|indexed| indexed.position <= position)
                && self.indexed_positions.get(at + 1).is_none_or(|next| position < next.position)
        };
        let at = if covers(self.at) {
            self.at
        } else if covers(self.at + 1) {
            self.at + 1
        } else {
            self.indexed_positions.partition_point(|indexed| indexed.position <= position).checked_sub(1)?
        };
        self.at = at;
        self.indexed_positions.get_mut(at)
    }

    /// Judges all entries. `len` is the log's length, `next_offset` the offset after its last batch.
    pub fn finish(self, len: u64, next_offset: Offset) -> Verdict {
        let mut largest = self.largest_before;
        let mut reached = Vec::with_capacity(self.indexed_positions.len());
        for indexed in &self.indexed_positions {
            reached.push(largest);
            largest = largest.max(indexed.largest);
        }
        let mut verdict = Verdict::default();
        let mut sound = Vec::new();
        for (number, entry) in self.stored.iter().enumerate() {
            match self.judge(number, entry, &reached, len, next_offset) {
                Judgement::Sound => sound.push((number, values(entry))),
                Judgement::Unknown => {}
                Judgement::Beyond => {
                    let position = Position(u64::try_from(entry.position()).unwrap_or(0));
                    verdict.beyond.get_or_insert((position, offset_of(self.base, entry)));
                }
                Judgement::Wrong(fault) => {
                    verdict.add(number, offset_of(self.base, entry), fault.to_string());
                }
            }
        }
        verdict.wrong.extend(unsorted(self.base, self.stored, sound));
        verdict.wrong.sort_by_key(|wrong| wrong.first);
        verdict
    }

    fn judge(
        &self,
        number: usize,
        entry: &StoredOffsetEntry,
        reached: &[i64],
        len: u64,
        next_offset: Offset,
    ) -> Judgement {
        let offset = offset_of(self.base, entry);
        let Some(position) = plausible_position(entry) else {
            return Judgement::Wrong(Fault::Impossible { offset, position: entry.position() });
        };
        if position == 0 && entry.relative_offset() == 0 {
            // The first batch is at position 0, so the first such entry may be right. A later one is an unused slot among used ones.
            let unused = Fault::Unused;
            return if number == 0 { Judgement::Unknown } else { Judgement::Wrong(unused) };
        }
        if position >= len {
            let past = Fault::PastEnd { offset, position, len };
            return if offset >= next_offset { Judgement::Beyond } else { Judgement::Wrong(past) };
        }
        let at = self.indexed_positions.partition_point(|indexed| indexed.position < position);
        let Some(indexed) = self.indexed_positions.get(at) else { return Judgement::Unknown };
        if !indexed.is_batch {
            let fault = Fault::NoBatch { offset, position };
            return if indexed.is_hidden { Judgement::Unknown } else { Judgement::Wrong(fault) };
        }
        match reached.get(at) {
            Some(largest) if *largest >= offset.0 => {
                Judgement::Wrong(Fault::Skips { offset, position, largest: Offset(*largest) })
            }
            _ if indexed.is_named && indexed.wanted == offset.0 || indexed.is_cut => Judgement::Sound,
            _ => Judgement::Wrong(Fault::OtherOffset { offset, position }),
        }
    }
}

/// Finds entries that are out of order, for an index without its log.
pub fn judge_alone(base: Offset, stored: &[StoredOffsetEntry]) -> Verdict {
    let mut verdict = Verdict::default();
    let mut possible = Vec::new();
    for (number, entry) in stored.iter().enumerate() {
        match plausible_position(entry) {
            Some(_) => possible.push((number, values(entry))),
            None => {
                let offset = offset_of(base, entry);
                let fault = Fault::Impossible { offset, position: entry.position() };
                verdict.add(number, offset, fault.to_string());
            }
        }
    }
    verdict.wrong.extend(unsorted(base, stored, possible));
    verdict.wrong.sort_by_key(|wrong| wrong.first);
    verdict
}

impl Verdict {
    /// Adds an entry. Neighbours with the same fault become one line.
    fn add(&mut self, number: usize, offset: Offset, cause: String) {
        match self.wrong.last_mut() {
            Some(run) if run.last + 1 == number => run.last = number,
            _ => self.wrong.push(WrongEntries { first: number, last: number, offset, cause }),
        }
    }
}

fn unsorted(
    base: Offset,
    stored: &[StoredOffsetEntry],
    sound: Vec<(usize, (i64, i64))>,
) -> Vec<WrongEntries> {
    let to_wrong = |UnorderedEntries { first, last }| {
        let offset = stored.get(first).map_or(base, |entry| offset_of(base, entry));
        let cause = Fault::Unsorted.to_string();
        WrongEntries { first, last, offset, cause }
    };
    let grow = |before: (i64, i64), after: (i64, i64)| after.0 > before.0 && after.1 > before.1;
    tangles(sound, grow).into_iter().map(to_wrong).collect()
}

fn offset_of(base: Offset, entry: &StoredOffsetEntry) -> Offset {
    base.plus(i64::from(entry.relative_offset()))
}

fn values(entry: &StoredOffsetEntry) -> (i64, i64) {
    (i64::from(entry.relative_offset()), i64::from(entry.position()))
}

/// The position of an entry; `None` if it is negative or the relative offset is.
fn plausible_position(entry: &StoredOffsetEntry) -> Option<u64> {
    u64::try_from(entry.position()).ok().filter(|_| entry.relative_offset() >= 0)
}

enum Judgement {
    Sound,
    /// The entry can't be judged, because it points to damaged bytes or has no meaning.
    Unknown,
    /// The log ends before the entry's position.
    Beyond,
    Wrong(Fault),
}

enum Fault {
    Impossible { offset: Offset, position: i32 },
    Unused,
    PastEnd { offset: Offset, position: u64, len: u64 },
    NoBatch { offset: Offset, position: u64 },
    Skips { offset: Offset, position: u64, largest: Offset },
    OtherOffset { offset: Offset, position: u64 },
    Unsorted,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Impossible { offset, position } => {
                write!(f, "offset {offset} at position {position}: neither may be below the segment's start")
            }
            Self::Unused => f.write_str("an unused entry before used ones"),
            Self::PastEnd { offset, position, len } => {
                write!(f, "offset {offset} at position {position}, the log has {len} bytes")
            }
            Self::NoBatch { offset, position } => {
                write!(f, "offset {offset} at position {position}, where no batch begins")
            }
            Self::Skips { offset, position, largest } => write!(
                f,
                "offset {offset} at position {position}, but offsets up to {largest} come before that position: a \
                 look-up from offset {offset} on misses them"
            ),
            Self::OtherOffset { offset, position } => write!(
                f,
                "offset {offset} at position {position}, which is neither the first offset of the batch there nor the \
                 last offset of a batch up to the next entry"
            ),
            Self::Unsorted => f.write_str("out of order or repeated"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::index::OffsetIndex;

    fn bytes(entries: &[(i32, i32)]) -> Vec<u8> {
        entries
            .iter()
            .flat_map(|(offset, position)| [offset.to_be_bytes(), position.to_be_bytes()].concat())
            .collect()
    }

    fn offsets(first: i64, last: i64) -> BatchOffsets {
        // Compaction has removed the last record of each batch.
        BatchOffsets { first: Offset(first), last_record: Offset(last - 1), last: Offset(last) }
    }

    /// Checks `entries` against ten batches of ten offsets and 100 bytes each, from base offset 1000 on. Returns the wrong entries.
    fn judge(entries: &[(i32, i32)], hidden: Option<(u64, u64)>) -> Vec<(usize, usize)> {
        let bytes = bytes(entries);
        let index = OffsetIndex::new(Offset(1000), &bytes);
        let mut check = OffsetIndexCheck::new(Offset(1000), index.stored());
        for number in 0..10_u64 {
            let position = number * 100;
            if hidden.is_some_and(|(from, to)| position < to && position + 100 > from) {
                check.damage(Position(position), 100);
                continue;
            }
            let first = 1000 + i64::try_from(number).unwrap() * 10;
            check.batch(Position(position), offsets(first, first + 9));
        }
        let verdict = check.finish(1000, Offset(1100));
        verdict.wrong.iter().map(|wrong| (wrong.first, wrong.last)).collect()
    }

    #[test]
    fn entries_of_all_releases_are_accepted() {
        // Up to 1.1: the first offset of the append, which may have several batches.
        assert_eq!(judge(&[(10, 100), (40, 400), (90, 900)], None), []);
        // 2.0 to 3.9: the last offset of the append.
        assert_eq!(judge(&[(39, 100), (59, 400), (99, 700)], None), []);
        // The log cleaner: the last record that it kept in one write.
        assert_eq!(judge(&[(38, 100), (58, 400)], None), []);
        // Since 4.0: the last offset of the batch.
        assert_eq!(judge(&[(19, 100), (49, 400), (99, 900)], None), []);
        // An entry with the base offset at the start of the log (KAFKA-7076).
        assert_eq!(judge(&[(0, 0)], None), []);
    }

    #[test]
    fn misleading_entries_are_reported() {
        assert_eq!(judge(&[(19, 110)], None), [(0, 0)], "inside a batch");
        assert_eq!(judge(&[(19, 100), (29, 400), (59, 500)], None), [(1, 1)], "passes over batches");
        assert_eq!(judge(&[(19, 100), (45, 400)], None), [(1, 1)], "no batch ends there");
        assert_eq!(judge(&[(-1, 100), (19, -1)], None), [(0, 1)], "negative");
        assert_eq!(judge(&[(19, 100), (0, 0), (49, 400)], None), [(1, 1)], "unused");
        assert_eq!(judge(&[(19, 100), (49, 2000)], None), [(1, 1)], "past the end");
        assert_eq!(judge(&[(19, 100), (59, 500), (49, 400), (39, 300), (99, 900)], None), [(1, 3)], "order");
        assert_eq!(judge(&[(19, 100), (19, 100), (49, 400)], None), [(0, 1)], "repeated");
    }

    #[test]
    fn entries_that_point_into_damage_are_not_judged() {
        assert_eq!(judge(&[(19, 100), (49, 400)], Some((400, 500))), []);
        assert_eq!(judge(&[(19, 100), (49, 410)], Some((400, 500))), []);
        assert_eq!(
            judge(&[(39, 100), (49, 400)], Some((300, 400))),
            [],
            "the append's last batch is damaged"
        );
        assert_eq!(
            judge(&[(5, 100)], Some((300, 400))),
            [(0, 0)],
            "offset 1005 is at position 0 all the same"
        );
    }

    #[test]
    fn an_entry_beyond_the_end_shows_that_the_log_was_longer() {
        let bytes = bytes(&[(19, 100), (149, 1400)]);
        let index = OffsetIndex::new(Offset(0), &bytes);
        let mut check = OffsetIndexCheck::new(Offset(0), index.stored());
        check.batch(Position(0), offsets(0, 9));
        check.batch(Position(100), offsets(10, 19));
        let verdict = check.finish(200, Offset(20));
        assert_eq!((verdict.wrong.len(), verdict.beyond), (0, Some((Position(1400), Offset(149)))));
    }
}
