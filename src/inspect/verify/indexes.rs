//! Checks the indexes of one segment. They are read before its log, and the results are reported after it.

use std::path::Path;

use crate::format::index::AbortedTxn;
use crate::format::names::FileType;
use crate::inspect::verify::index_file::{IndexFile, are_optional, wrong_txn};
use crate::inspect::verify::offset_index::OffsetIndexCheck;
use crate::inspect::verify::report::ProblemList;
use crate::inspect::verify::time_index::TimeIndexCheck;
use crate::inspect::verify::txn_index::{self, TxnIndexCheck, WrongTxn};
use crate::log::problem::{Kind, Problem};
use crate::log::segment::Segment;
use crate::log::segment::beside::beside;
use crate::units::{Offset, Position, Timestamp};

/// The indexes of a segment.
pub(super) struct Indexes {
    /// The base offset to which their entries are relative; `None` if the log was renamed.
    base: Option<Offset>,
    offsets: Option<IndexFile>,
    times: Option<IndexFile>,
    transactions: Option<IndexFile>,
    /// See [`are_optional`].
    are_optional: bool,
}

/// The results of reading the log that the index checks need.
pub(super) struct LogSummary<'a> {
    pub(super) segment: &'a Segment,
    pub(super) len: u64,
    /// The offset after its last batch.
    pub(super) next: Offset,
    pub(super) ends_clean: bool,
    pub(super) has_timestamps: bool,
    /// Whether any segment of the partition has a time index.
    pub(super) has_time_indexes: bool,
}

impl LogSummary<'_> {
    fn is_sealed(&self) -> bool {
        !self.segment.is_active()
    }
}

impl Indexes {
    pub(super) fn read(segment: &Segment, found: &mut ProblemList) -> Self {
        let base = base_of(&segment.path);
        let mut read = |file_type| {
            base?;
            IndexFile::read(&beside(&segment.path, file_type), file_type).unwrap_or_else(|problem| {
                found.add(problem);
                None
            })
        };
        Self {
            base,
            offsets: read(FileType::OffsetIndex),
            times: read(FileType::TimeIndex),
            transactions: read(FileType::TxnIndex),
            are_optional: are_optional(segment),
        }
    }

    /// Whether the base offset of their entries is known.
    pub(super) const fn are_known(&self) -> bool {
        self.base.is_some()
    }

    pub(super) fn check_offsets(&self) -> OffsetIndexCheck<'_> {
        let base = self.base.unwrap_or_default();
        OffsetIndexCheck::new(base, self.offsets.as_ref().map_or(&[], |index| index.offsets(base)))
    }

    pub(super) fn check_times(&self) -> TimeIndexCheck<'_> {
        let base = self.base.unwrap_or_default();
        TimeIndexCheck::new(base, self.times.as_ref().map_or(&[], |index| index.times(base)))
    }

    pub(super) fn check_transactions(&self) -> TxnIndexCheck {
        TxnIndexCheck::new(self.aborted())
    }

    fn aborted(&self) -> Vec<AbortedTxn> {
        self.transactions.iter().flat_map(|index| index.transactions().entries()).collect()
    }

    /// Reports on the offset index. Returns whether it shows that the log was longer before.
    pub(super) fn report_offsets(
        &self,
        log: &LogSummary<'_>,
        check: OffsetIndexCheck<'_>,
        found: &mut ProblemList,
    ) -> bool {
        let Some(index) = &self.offsets else { return false };
        found.extend(index.part_of_entry(Kind::Index));
        let (used, unused) = (index.used(), index.unused());
        if log.is_sealed() && used == 0 && unused > 1 {
            let cause =
                format!("all {unused} entries are zeros: each look-up reads the segment from its start");
            found.add(index.entries(Kind::Index, 0, unused - 1, cause));
        } else if log.is_sealed() && used > 0 && unused > 0 {
            let cause = format!("{unused} unused entries; a broker trims them when it rolls the segment");
            found.add(index.entries(Kind::Preallocated, used, used + unused - 1, cause));
        }
        let verdict = check.finish(log.len, log.next);
        found.extend(index.wrong(Kind::Index, verdict.wrong));
        let Some((position, offset)) = verdict.beyond else { return false };
        if log.ends_clean {
            let next = log.next;
            let cause = format!(
                "the log ends before offset {next}, but its index has offset {offset} at position {position}"
            );
            let problem = Problem::of_file(&log.segment.path, Kind::LostEnd, cause);
            found.add(problem.at(Position(log.len), 0).about(next));
        }
        true
    }

    /// Reports on the time index.
    pub(super) fn report_times(
        &self,
        log: &LogSummary<'_>,
        check: TimeIndexCheck<'_>,
        found: &mut ProblemList,
    ) {
        let Some(index) = &self.times else { return };
        found.extend(index.part_of_entry(Kind::TimeIndex));
        let (used, unused) = (index.used(), index.unused());
        // A zero entry can also mean timestamp 0 at the first offset, if no later record has a larger one.
        let is_first_of_all = (used, unused, check.largest()) == (0, 1, Timestamp(0));
        if log.is_sealed() && unused > 0 && !is_first_of_all {
            let cause = format!(
                "{unused} entries are zeros: a broker takes the last one as the segment's largest timestamp, so \
                 look-ups by time skip the segment and retention treats it as old"
            );
            found.add(index.entries(Kind::TimeIndex, used, used + unused - 1, cause));
        } else if log.is_sealed()
            && let Some((last, largest)) = check.falls_short()
        {
            let cause = format!(
                "its last timestamp is {last}, but the segment's largest is {largest}: look-ups between the two skip \
                 the segment"
            );
            found.add(index.entries(Kind::TimeIndex, used - 1, used - 1, cause));
        }
        found.extend(index.wrong(Kind::TimeIndex, check.finish()));
    }

    /// Reports on the transaction index. A segment without aborted transactions has none.
    pub(super) fn report_transactions(
        &self,
        log: &LogSummary<'_>,
        wrong: Vec<WrongTxn>,
        found: &mut ProblemList,
    ) {
        if self.are_optional {
            return;
        }
        let Some(index) = &self.transactions else {
            let path = beside(&log.segment.path, FileType::TxnIndex);
            found.extend(wrong.into_iter().map(|wrong| wrong_txn(&path, 0, wrong)));
            return;
        };
        found.extend(index.part_of_entry(Kind::TxnIndex));
        if index.unused() > 0 {
            let (used, unused) = (index.used(), index.unused());
            let cause = format!("{unused} entries are zeros");
            found.add(index.entries(Kind::TxnIndex, used, used + unused - 1, cause));
        }
        found
            .extend(index.wrong_txns(txn_index::judge_alone(self.base.unwrap_or_default(), &self.aborted())));
        found.extend(index.wrong_txns(wrong));
    }

    /// Reports missing and empty indexes.
    pub(super) fn report_missing(&self, log: &LogSummary<'_>, found: &mut ProblemList) {
        if self.are_optional || !self.are_known() {
            return;
        }
        let mut report = |file_type, cause| {
            found.add(Problem::of_file(&beside(&log.segment.path, file_type), Kind::Missing, cause));
        };
        // Both indexes get their entries at the same time. The time index gets one more at the end of a segment and at each restart.
        let has_times = self.times.as_ref().is_some_and(|times| times.used() > 3);
        match &self.offsets {
            None if log.len > 0 => {
                let cause = "there is no such file; a broker rebuilds it from the log at startup";
                report(FileType::OffsetIndex, cause);
            }
            Some(index) if index.is_empty() && has_times && log.is_sealed() => {
                let cause = "it is empty, the time index has many entries: each look-up reads the segment from its start";
                report(FileType::OffsetIndex, cause);
            }
            _ => {}
        }
        match &self.times {
            None if log.has_timestamps && log.has_time_indexes => {
                report(
                    FileType::TimeIndex,
                    "there is no such file; a broker creates an empty one at startup",
                );
            }
            Some(index) if index.is_empty() && log.has_timestamps && log.is_sealed() => {
                let cause =
                    "it is empty: a broker uses the segment's modification time as its largest timestamp";
                report(FileType::TimeIndex, cause);
            }
            _ => {}
        }
    }
}

/// The base offset that a log's name begins with; tiered storage adds an id behind it.
fn base_of(log: &Path) -> Option<Offset> {
    let name = log.file_name()?.to_str()?;
    let digits = name.get(..20).filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))?;
    digits.parse().ok().map(Offset)
}
