//! The table of a topic: the latest record of each key in each partition, unless it is a tombstone.
//!
//! One scan finds the offsets of these records. They then select the records of an ordinary filtered file. A command
//! scans a live cluster's partitions just before it prints them, which leaves retention and the cleaner little time.

mod passes;
mod scan;
mod tombstones;

use std::io;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use roaring::RoaringTreemap;

use crate::decode::{KeyVersions, Way};
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::log::keys::index_error;
use crate::log::keys::latest::{Update, Updates};
use crate::log::partition::{Continuity, Partition};
use crate::threads::progress::{Step, Total};
use crate::units::printable::counted;
use crate::units::{Offset, Timestamp};
use crate::view::error::ViewError;
use crate::view::records::partition_view::PartitionView;
use crate::view::scope::{FETCH_COST, Isolation};
use scan::{ByLane, Findings, Retention, Scan};

/// A start wouldn't shorten the scan of a table.
pub(crate) const ADVICE: &str = "To read less, name a partition, as in TOPIC/0/table.jsonl";

/// The records that one partition has in a table.
#[derive(Debug, Clone)]
pub struct Rows {
    table: Arc<Table>,
    lane: usize,
}

#[derive(Debug)]
struct Table {
    ranges: Vec<(Arc<PartitionView>, Range<Offset>)>,
    isolation: Isolation,
    /// Records from this time on don't count.
    time: Option<Timestamp>,
    /// For the hashes of keys.
    seed: u64,
    /// One for each of the ranges. They are set in order.
    scanned: Vec<OnceLock<Scanned>>,
    /// Locked during a scan.
    earlier: Mutex<Earlier>,
}

/// The result of a scan for one partition.
#[derive(Debug)]
struct Scanned {
    rows: RoaringTreemap,
    /// See [`Findings::undecided`]. It is empty once the rows are known to be present.
    undecided: RoaringTreemap,
    offsets: Range<Offset>,
    continuity: Continuity,
}

/// What the warnings about the whole table need of the partitions that are scanned.
#[derive(Debug, Default)]
struct Earlier {
    findings: Vec<Findings>,
    /// The latest update of each key. A table that is scanned at once needs none.
    keys: Option<Updates>,
}

impl PartialEq for Rows {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.table, &other.table) && self.lane == other.lane
    }
}

impl Eq for Rows {}

impl Rows {
    /// Returns the rows of each range. Nothing is read yet.
    pub(crate) fn of_table(
        ranges: Vec<(Arc<PartitionView>, Range<Offset>)>,
        isolation: Isolation,
        time: Option<Timestamp>,
    ) -> impl Iterator<Item = Self> {
        let scanned = ranges.iter().map(|_| OnceLock::new()).collect();
        let seed = fastrand::u64(..);
        let table = Arc::new(Table { ranges, isolation, time, seed, scanned, earlier: Mutex::default() });
        (0..table.ranges.len()).map(move |lane| Self { table: table.clone(), lane })
    }

    /// Finds the rows of the whole table, unless that reads more than `most_bytes`. Returns whether they are known.
    pub(crate) fn find(&self, most_bytes: u64) -> Result<bool, ViewError> {
        let table = &self.table;
        if !self.is_known() && (most_bytes == u64::MAX || table.cost()? <= most_bytes) {
            let _step = self.begin_step();
            table.scan(table.ranges.len(), Retention::Fatal)?;
        }
        Ok(self.is_known())
    }

    /// Shows the progress of a scan of the whole table, until the step is dropped.
    pub(crate) fn begin_step(&self) -> Step {
        let offsets = self.table.ranges.iter().map(|(_, offsets)| offsets.end.0.abs_diff(offsets.start.0));
        let total = Total::ScannedOffsets(offsets.fold(0, u64::saturating_add));
        Step::begin("finding the rows", total).advising(ADVICE)
    }

    /// Finds the rows of this partition and of those before it, as the logs are now. So [`Self::offsets`] may change.
    pub(crate) fn find_current(&self) -> Result<(), ViewError> {
        self.table.scan(self.lane + 1, Retention::Skipped)
    }

    pub(crate) fn is_known(&self) -> bool {
        self.scanned().is_some()
    }

    /// Whether the rows can be found just before they are read. The doubts about an earlier time have to come first.
    pub(crate) fn can_wait(&self) -> bool {
        self.table.time.is_none() && self.partition().is_live()
    }

    /// Whether the table is whole without the records that have left the beginning of its log.
    pub(crate) fn follows_retention(&self) -> bool {
        self.table.time.is_none() && self.partition().has_running_broker()
    }

    /// Returns the offsets that were scanned, and before the scan those that were requested.
    pub(crate) fn offsets(&self) -> Range<Offset> {
        self.scanned().map_or(&self.table.ranges[self.lane].1, |scanned| &scanned.offsets).clone()
    }

    pub(crate) fn requested_start(&self) -> Offset {
        self.table.ranges[self.lane].1.start
    }

    /// Whether a live cluster has replaced records since their scan.
    pub(crate) fn is_truncated(&self) -> bool {
        self.scanned().is_some_and(|own| own.continuity.check(self.partition(), own.offsets.end).is_err())
    }

    /// The rows must be known.
    #[inline]
    pub(super) fn contains(&self, offset: Offset) -> bool {
        self.scanned().is_some_and(|scanned| scanned.rows.contains(offset.0.cast_unsigned()))
    }

    /// Counts the rows with these offsets. The rows must be known.
    pub(crate) fn count(&self, offsets: &Range<Offset>) -> u64 {
        let Some(Scanned { rows, .. }) = self.scanned() else { return 0 };
        let below = |end: Offset| u64::try_from(end.plus(-1).0).map_or(0, |last| rows.rank(last));
        below(offsets.end).saturating_sub(below(offsets.start))
    }

    #[inline]
    fn scanned(&self) -> Option<&Scanned> {
        self.table.scanned[self.lane].get()
    }

    fn partition(&self) -> &Partition {
        &self.table.ranges[self.lane].0.partition
    }
}

impl Table {
    fn cost(&self) -> Result<u64, LogError> {
        let mut bytes = 0;
        for (view, _) in &self.ranges {
            if view.partition.read_cost().is_far() {
                return Ok(FETCH_COST);
            }
            for segment in view.partition.segments()?.iter() {
                bytes += if segment.is_local() { segment.len_now() } else { FETCH_COST };
            }
        }
        Ok(bytes)
    }

    /// Finds the rows of the lanes below `end` that are not known yet.
    fn scan(&self, end: usize, retention: Retention) -> Result<(), ViewError> {
        let mut earlier = self.earlier.lock();
        let lanes = self.scanned.partition_point(|scanned| scanned.get().is_some())..end;
        let Some((first, _)) = self.ranges.get(lanes.clone()).and_then(<[_]>::first) else { return Ok(()) };
        let Earlier { mut findings, mut keys } = std::mem::take(&mut *earlier);
        let new_updates = || Updates::new(first.shared.key_space.clone());
        if end < self.ranges.len() {
            keys.get_or_insert_with(new_updates);
        }
        let (scanned, spread) = self.scan_until_present(&lanes, |removed| {
            findings.truncate(lanes.start);
            let updates = Mutex::new(new_updates());
            let Self { seed, isolation, time, .. } = *self;
            let scan = Scan { updates, retention, seed, isolation, time, removed };
            let mut scanned = self.read_logs(&scan, lanes.clone(), &mut findings)?;
            let spread = choose_rows(scan.updates.into_inner(), lanes.start, &mut scanned, keys.as_mut());
            Ok((scanned, spread.map_err(|error| index_error(&first.partition, error))?))
        })?;
        if end < self.ranges.len() {
            *earlier = Earlier { findings, keys };
        } else {
            let spread =
                keys.map_or(Ok(spread), spread_of).map_err(|error| index_error(&first.partition, error))?;
            report_key_versions(first, &findings)?;
            self.report(&findings, &spread)?;
        }
        for (slot, own) in self.scanned[lanes].iter().zip(scanned) {
            slot.get_or_init(|| own);
        }
        Ok(())
    }

    /// Gives one message for each kind of finding, however many partitions there are.
    fn report(&self, findings: &[Findings], spread: &ByLane) -> Result<(), ViewError> {
        let views = || self.ranges.iter().map(|(view, _)| view);
        if let Some((view, _)) = views().zip(findings).find(|(_, found)| found.keyless > 0) {
            let records = counted(findings.iter().map(|found| found.keyless).sum::<u64>(), "record");
            tracing::warn!("{}: the table leaves out {records} without a key", view.partition.name.topic);
        }
        if let Some((view, offset)) =
            spread.iter().find_map(|(lane, own)| Some((views().nth(*lane)?, own.min()?)))
        {
            let records = counted(spread.values().map(RoaringTreemap::len).sum::<u64>(), "record");
            let text = format!(
                "the table has {records} whose key is also in another partition, first at offset {offset}; as in Kafka, each partition keeps its own value"
            );
            obey(view, Cause::Unexplained, text)?;
        }
        let mut doubts =
            views().zip(findings).filter_map(|(view, found)| Some((view, found.doubt.as_ref()?)));
        let Some((view, cause)) = doubts.next() else { return Ok(()) };
        let partitions = counted(1 + doubts.count(), "partition");
        obey(
            view,
            Cause::Deleted,
            format!("{cause}, so the table at that time may lack keys or have other values in {partitions}"),
        )
    }
}

/// Adds the rows to `scanned`, which begins with the lane `first`. Returns those whose key is also in another partition, unless `keys`
/// collects the keys of several scans.
fn choose_rows(
    updates: Updates,
    first: usize,
    scanned: &mut [Scanned],
    mut keys: Option<&mut Updates>,
) -> io::Result<ByLane> {
    let mut spread = ByLane::new();
    updates.for_each_latest(|update, is_elsewhere| {
        let own = &mut scanned[update.lane as usize - first];
        if update.offset() < own.offsets.start {
            return Ok(());
        }
        if update.has_value() {
            own.rows.insert(update.offset().0.cast_unsigned());
        }
        note_spread(&mut spread, update, is_elsewhere && keys.is_none());
        keys.as_mut().map_or(Ok(()), |keys| keys.add(update))
    })?;
    Ok(spread)
}

fn spread_of(keys: Updates) -> io::Result<ByLane> {
    let mut spread = ByLane::new();
    keys.for_each_latest(|update, is_elsewhere| {
        note_spread(&mut spread, update, is_elsewhere);
        Ok(())
    })?;
    Ok(spread)
}

fn note_spread(spread: &mut ByLane, update: Update, is_elsewhere: bool) {
    if is_elsewhere {
        spread.entry(update.lane as usize).or_default().insert(update.offset().0.cast_unsigned());
    }
}

/// A new id changes a key's hash too, so the partitions count together.
fn report_key_versions(view: &PartitionView, findings: &[Findings]) -> Result<(), ViewError> {
    let mut versions = KeyVersions::default();
    findings.iter().for_each(|found| versions.extend(&found.key_versions));
    let decoder =
        view.renderer.schema_decoder().filter(|_| !matches!(view.renderer.encodings.key.way(), Way::As(_)));
    let Some([one, other]) = decoder.and_then(|decoder| versions.rivals(&decoder.schemas)) else {
        return Ok(());
    };
    let text = format!(
        "the topic's keys name the schemas {one} and {other}; as in Kafka, keys with different bytes differ, so the table may have a key twice, or a deleted one. If the keys are numbers, add -o key=long"
    );
    obey(view, Cause::Unexplained, text)
}

/// A mount also lists the gap in `problems`.
fn obey(view: &PartitionView, cause: Cause, text: String) -> Result<(), ViewError> {
    let gap = Gap::at(view.partition.origin.path(), cause, text);
    view.problems.keep(&gap.problem);
    view.obey(vec![gap])
}
