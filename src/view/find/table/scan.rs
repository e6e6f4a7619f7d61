//! Reads the keys of a table's partitions, and finds out whether a log still has all records of an earlier time.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use roaring::RoaringTreemap;

use crate::decode::KeyVersions;
use crate::format::batch::{Decoder, Header};
use crate::log::keys::index_error;
use crate::log::keys::latest::{Update, Updates};
use crate::units::{Offset, Timestamp};
use crate::view::error::ViewError;
use crate::view::find::cursor::{Cursor, Stop, Taken};
use crate::view::records::partition_view::PartitionView;
use crate::view::records::visible::Visible;
use crate::view::scope::Isolation;

/// A thread hands its updates over when it has this many.
const STEP_RECORDS: usize = 1 << 16;

/// Some offsets of each lane.
pub(super) type ByLane = BTreeMap<usize, RoaringTreemap>;

pub(super) struct Scan {
    pub(super) updates: Mutex<Updates>,
    pub(super) retention: Retention,
    pub(super) seed: u64,
    pub(super) isolation: Isolation,
    pub(super) time: Option<Timestamp>,
    /// The records that are cached, but that the cluster no longer has.
    pub(super) removed: ByLane,
}

/// Whether a scan fails or goes on when the log start offset moves past its position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Retention {
    /// The table is a file, whose start is fixed.
    Fatal,
    Skipped,
}

/// The facts about one partition that the user should know.
#[derive(Debug)]
pub(super) struct Findings {
    /// The scan has missed no record of these offsets. It may have missed the tombstones of earlier ones.
    pub(super) offsets: Range<Offset>,
    /// Whether records are gone for which the log may have newer ones after the offsets.
    pub(super) needs_later_end: bool,
    pub(super) keyless: u64,
    pub(super) key_versions: KeyVersions,
    /// The offsets of the records whose transactions may have been aborted.
    pub(super) undecided: RoaringTreemap,
    /// The reason why records of the table's time may be gone.
    pub(super) doubt: Option<String>,
}

/// The traces of compaction in a log, and their place relative to the table's time.
#[derive(Default)]
struct History {
    /// The offset at which a log without holes goes on.
    next: i64,
    /// The offset behind the last removed record.
    removed_end: Option<i64>,
    /// See [`Scan::removed`].
    removed: RoaringTreemap,
    /// See [`Findings::undecided`].
    undecided: RoaringTreemap,
    /// The offset after the last one that retention has deleted before its turn.
    deleted_end: Option<Offset>,
    /// The offset behind the last record before the time, and that of the first record which isn't before it.
    early_end: i64,
    first_late: Option<i64>,
    keyless: u64,
    key_versions: KeyVersions,
}

impl Scan {
    pub(super) fn partition(
        &self,
        lane: u32,
        view: &Arc<PartitionView>,
        offsets: &Range<Offset>,
    ) -> Result<Findings, ViewError> {
        let snapshot = view.snapshot(self.isolation)?;
        let mut cursor = Cursor::new(view.clone(), offsets.clone());
        let removed = self.removed.get(&(lane as usize)).cloned().unwrap_or_default();
        let mut history =
            History { next: offsets.start.0, early_end: offsets.start.0, removed, ..History::default() };
        let mut decoder = Decoder::default();
        let mut found = Vec::new();
        let mut stop = Stop::Enough;
        while cursor.next < offsets.end && !matches!(stop, Stop::End | Stop::Limit) {
            let read = cursor.read_segment(&snapshot.listed_anew(), None, &mut |reader, batch, _| {
                let before = found.len();
                if batch.header.is_transactional && self.isolation == Isolation::ReadUncommitted {
                    history.add_undecided(&batch.header, view);
                }
                let visited = reader.visit(batch, &mut decoder, |records| {
                    self.add(lane, records, offsets.end, &mut found, &mut history);
                })?;
                // A batch shows no record unless all of its records can be read.
                if visited.result.is_none() {
                    found.truncate(before);
                    history.add_hidden(&batch.header);
                }
                let is_enough = batch.header.last_offset.next() >= offsets.end || found.len() >= STEP_RECORDS;
                Ok(Taken { damage: visited.damage, is_enough })
            });
            stop = read.or_else(|error| self.recover(error, &mut cursor, &mut history))?;
            let mut updates = self.updates.lock();
            found
                .drain(..)
                .try_for_each(|update| updates.add(update))
                .map_err(|error| index_error(&view.partition, error))?;
        }
        history.skip_to(offsets.end.0);
        // A table at a time doesn't go on to a later end, but the cleaner may have used the records there.
        let may_be_overtaken =
            self.time.is_some() && history.removed_end.is_some() && view.partition.has_running_broker();
        if may_be_overtaken && view.snapshot(self.isolation)?.end()? > offsets.end {
            history.first_late.get_or_insert(offsets.end.0);
        }
        Ok(self.conclude(history, view, offsets))
    }

    fn recover(
        &self,
        error: ViewError,
        cursor: &mut Cursor,
        history: &mut History,
    ) -> Result<Stop, ViewError> {
        let is_bearable =
            |deleted: &Range<Offset>| deleted.is_empty() || self.retention == Retention::Skipped;
        let deleted = cursor.recover(&error).filter(is_bearable).ok_or(error)?;
        if !deleted.is_empty() {
            history.deleted_end = Some(deleted.end);
            history.next = deleted.end.0;
        }
        Ok(Stop::Enough)
    }

    fn conclude(&self, history: History, view: &PartitionView, requested: &Range<Offset>) -> Findings {
        let start = history.deleted_end.unwrap_or(requested.start);
        Findings {
            offsets: start..requested.end,
            needs_later_end: history.removed_end.is_some() || history.deleted_end.is_some(),
            keyless: history.keyless,
            doubt: self.time.and_then(|_| history.doubt(view, start)),
            key_versions: history.key_versions,
            undecided: history.undecided,
        }
    }

    fn add(
        &self,
        lane: u32,
        records: &mut Visible<'_>,
        end: Offset,
        found: &mut Vec<Update>,
        history: &mut History,
    ) {
        for record in records.filter(|record| record.offset < end) {
            history.skip_to(record.offset.0);
            history.next = record.offset.next().0;
            if self.time.is_some_and(|time| record.timestamp >= time) {
                history.first_late.get_or_insert(record.offset.0);
                continue;
            }
            history.early_end = history.next;
            history.key_versions.add(&record);
            let mut value = record.value;
            let number = record.offset.0.cast_unsigned();
            if history.removed.contains(number) {
                history.removed_end = Some(history.next);
                // The cleaner removes an aborted record without a successor, and keeps the value before it.
                if history.undecided.contains(number) {
                    continue;
                }
                // The key is deleted, unless a later record has replaced this one.
                value = None;
            }
            match record.key {
                Some(key) => found.push(Update::new(self.seed, lane, record.offset, key, value)),
                None => history.keyless += 1,
            }
        }
    }
}

impl Findings {
    /// Adds the findings about the offsets from this one's end on. `later` may begin after that.
    pub(super) fn add(&mut self, later: &Self) {
        if later.offsets.start > self.offsets.end {
            self.offsets.start = later.offsets.start;
        }
        self.offsets.end = later.offsets.end;
        self.needs_later_end = later.needs_later_end;
        self.keyless += later.keyless;
        self.key_versions.extend(&later.key_versions);
        self.undecided |= &later.undecided;
    }
}

impl History {
    /// Notes that the offsets up to `offset` have no record.
    fn skip_to(&mut self, offset: i64) {
        if offset > self.next {
            self.removed_end = Some(offset);
        }
    }

    /// Only a live cluster is asked about removed records.
    fn add_undecided(&mut self, header: &Header, view: &PartitionView) {
        if view.partition.is_live() && !header.is_control {
            self.undecided
                .insert_range(header.first_known().0.cast_unsigned()..=header.last_offset.0.cast_unsigned());
        }
    }

    /// Markers and aborted records take offsets too.
    fn add_hidden(&mut self, header: &Header) {
        self.skip_to(header.first_known().0);
        self.next = header.last_offset.next().0;
    }

    /// Compaction changes the table only if it removes an early record in favour of a late one, which may be gone too.
    fn doubt(&self, view: &PartitionView, start: Offset) -> Option<String> {
        if start.0 > 0 {
            return Some(format!("retention or compaction has removed the offsets below {start}"));
        }
        let removed_end = self.removed_end?;
        // The cleaner writes its checkpoint after its work, so that of a running broker may be outdated.
        let is_current = |cleaned: &Offset| cleaned.0 >= removed_end && !view.partition.is_in_use();
        let cleaned = view.partition.cleaned_below().filter(is_current).map_or(i64::MAX, |cleaned| cleaned.0);
        let may_have_used_late =
            removed_end > self.early_end || self.first_late.is_some_and(|late| late < cleaned);
        may_have_used_late.then(|| "compaction has removed records".to_owned())
    }
}
