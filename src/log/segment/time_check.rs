//! Compares a time index with its log, so that a look-up by time need not read a sealed segment.
//!
//! An entry says that no batch up to its own is newer. It counts only if that batch has its timestamp. The batches after the last
//! entry are read, since the index may be cut, or older than the log. The batches before it are not read, except for the first one.

use crate::format::index::{StoredTimeEntry, TIME_ENTRY_LEN};
use crate::format::names::FileType;
use crate::log::batches::heads::first_header;
use crate::log::batches::scan::{Scanner, Step, Tail};
use crate::log::segment::nearby::IndexReader;
use crate::log::segment::{LogFile, Segment, time_hint};
use crate::units::{Offset, Timestamp};

impl Segment {
    /// Returns the largest timestamp of a sealed segment on a disk by its time index. `None` if the caller has to scan the log.
    pub(crate) fn checked_largest(&self) -> Option<Timestamp> {
        let facts = self.facts().filter(|_| self.is_on_disk())?;
        *facts.checked_largest.get_or_init(|| self.check_last_entry())
    }

    /// Like [`Self::checked_largest`], but reads nothing.
    pub(crate) fn known_checked_largest(&self) -> Option<Timestamp> {
        *self.facts()?.checked_largest.get()?
    }

    /// Whether an entry of the time index agrees with its batch.
    pub(in crate::log) fn agrees_with(&self, entry: StoredTimeEntry) -> bool {
        let scanner = self.scan_near_entry(entry);
        scanner.and_then(|mut scanner| self.step_past(&mut scanner, entry)).is_some()
    }

    /// Returns the offset that an entry of the time index names.
    pub(in crate::log) fn offset_of(&self, entry: StoredTimeEntry) -> Offset {
        self.base.plus(entry.relative_offset().into())
    }

    /// A read error counts as a mismatch. The scan then reports it.
    fn check_last_entry(&self) -> Option<Timestamp> {
        let entry = self.last_time_entry()?;
        let (_, len) = self.open().ok()?;
        let mut scanner = self.scan_near_entry(entry)?;
        // A scan would cost little more, and its result is saved.
        if scanner.at().position.0 < len / 2 {
            return None;
        }
        self.step_past(&mut scanner, entry)?;
        loop {
            match scanner.step().ok()? {
                Step::Batch { batch, .. } if batch.header.max_timestamp <= entry.timestamp() => {}
                Step::End(Tail::Clean) => return Some(entry.timestamp()),
                Step::Batch { .. } | Step::Damage(_) | Step::End(_) => return None,
            }
        }
    }

    /// `None` if the entry is unused, or not newer than the one before it (KAFKA-19407).
    fn last_time_entry(&self) -> Option<StoredTimeEntry> {
        let (index, len) = self.open_beside(FileType::TimeIndex)?;
        let number = (len / TIME_ENTRY_LEN as u64).checked_sub(1)?;
        let last = time_hint::entry(&index, number)?;
        let is_older = |previous: StoredTimeEntry| previous.timestamp() < last.timestamp();
        (number == 0 || time_hint::entry(&index, number - 1).is_some_and(is_older)).then_some(last)
    }

    /// Returns a scanner shortly before the batch of an entry. `None` if the start of the log casts doubt on the entry.
    fn scan_near_entry(&self, entry: StoredTimeEntry) -> Option<Scanner<LogFile>> {
        let first = first_header(&self.open().ok()?.0).ok()??;
        // Brokers of 0.10 left wrong indexes beside the old message formats.
        let is_plausible = first.magic >= 2 && first.max_timestamp <= entry.timestamp();
        if !is_plausible || self.is_time_index_begun_late()? {
            return None;
        }
        self.scan_near(self.offset_of(entry)).ok()
    }

    /// A broker writes the first entries of both indexes together. But it replaces a missing time index with an empty one, which then
    /// omits the earlier batches. `None` if an index has no entry.
    fn is_time_index_begun_late(&self) -> Option<bool> {
        let first_time = time_hint::entry(&self.open_beside(FileType::TimeIndex)?.0, 0)?;
        let (index, len) = self.open_beside(FileType::OffsetIndex)?;
        let (first_offset, _) =
            IndexReader::new(&index, len).entry(0).filter(|(_, position)| *position > 0)?;
        Some(i64::from(first_time.relative_offset()) > first_offset)
    }

    /// Moves a scanner past the batch of an entry. `None` if a batch on the way contradicts the entry.
    fn step_past(&self, scanner: &mut Scanner<LogFile>, entry: StoredTimeEntry) -> Option<()> {
        let (offset, time) = (self.offset_of(entry), entry.timestamp());
        loop {
            let Step::Batch { batch, .. } = scanner.step().ok()? else { return None };
            let header = batch.header;
            if header.last_offset >= offset || header.max_timestamp > time {
                return (header.first_known() <= offset && header.max_timestamp == time).then_some(());
            }
        }
    }
}
