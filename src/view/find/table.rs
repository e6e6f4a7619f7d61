//! The table of a topic: the latest record of each key in each partition, unless it is a tombstone.
//!
//! One scan finds the offsets of these records. They then select the records of an ordinary filtered file.

mod scan;

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use roaring::RoaringTreemap;

use crate::decode::{KeyVersions, Way};
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::log::keys::index_error;
use crate::log::keys::latest::Updates;
use crate::log::partition::announce;
use crate::threads::side_by_side::Crew;
use crate::units::printable::counted;
use crate::units::{Offset, Timestamp};
use crate::view::error::ViewError;
use crate::view::records::partition_view::PartitionView;
use crate::view::scope::{FETCH_COST, Isolation};
use scan::{Findings, Scan};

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
    /// The offsets of the rows, for each of the ranges.
    offsets: OnceLock<Vec<RoaringTreemap>>,
    scanning: Mutex<()>,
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
        let table =
            Arc::new(Table { ranges, isolation, time, offsets: OnceLock::new(), scanning: Mutex::new(()) });
        (0..table.ranges.len()).map(move |lane| Self { table: table.clone(), lane })
    }

    /// Finds the rows of the whole table, unless that reads more than `most_bytes`. Returns whether they are known.
    pub(crate) fn find(&self, most_bytes: u64) -> Result<bool, ViewError> {
        let table = &self.table;
        if table.offsets.get().is_none() && (most_bytes == u64::MAX || table.cost()? <= most_bytes) {
            let _scanning = table.scanning.lock();
            if table.offsets.get().is_none() {
                let offsets = table.scan()?;
                table.offsets.get_or_init(|| offsets);
            }
        }
        Ok(table.offsets.get().is_some())
    }

    /// The rows must be known.
    #[inline]
    pub(super) fn contains(&self, offset: Offset) -> bool {
        self.table.offsets.get().is_some_and(|all| all[self.lane].contains(offset.0.cast_unsigned()))
    }

    /// Counts the rows with these offsets. The rows must be known.
    pub(crate) fn count(&self, offsets: &Range<Offset>) -> u64 {
        let Some(all) = self.table.offsets.get() else { return 0 };
        let below = |end: Offset| u64::try_from(end.plus(-1).0).map_or(0, |last| all[self.lane].rank(last));
        below(offsets.end).saturating_sub(below(offsets.start))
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

    fn scan(&self) -> Result<Vec<RoaringTreemap>, ViewError> {
        let Some((first, _)) = self.ranges.first() else { return Ok(Vec::new()) };
        let updates = Mutex::new(Updates::new(&first.shared.key_space));
        let scan = Scan { updates, seed: fastrand::u64(..), isolation: self.isolation, time: self.time };
        // A cluster fetches ahead for a reader that takes one partition after the other. A bucket has to be told.
        let far = self
            .ranges
            .iter()
            .filter(|(view, offsets)| view.partition.has_far_files() && !offsets.is_empty());
        announce(far.map(|(view, offsets)| (&*view.partition, offsets.clone())));
        let crew = if first.partition.makes_segments() { Crew::of(1) } else { Crew::of_all_processors() };
        let mut findings = Vec::new();
        crew.each(
            &Vec::from_iter((0..).zip(&self.ranges)),
            |(lane, (view, offsets))| scan.partition(*lane, view, offsets),
            |found| found.map(|found| findings.push(found)),
        )?;
        let mut offsets = vec![RoaringTreemap::new(); self.ranges.len()];
        let mut spread = vec![RoaringTreemap::new(); self.ranges.len()];
        let collected = scan.updates.into_inner().for_each_value(|update, is_elsewhere| {
            let offset = update.offset().0.cast_unsigned();
            offsets[update.lane as usize].insert(offset);
            if is_elsewhere {
                spread[update.lane as usize].insert(offset);
            }
        });
        collected.map_err(|error| index_error(&first.partition, error))?;
        report_key_versions(first, &findings)?;
        self.report(&findings, &spread)?;
        Ok(offsets)
    }

    /// Gives one message for each kind of finding, however many partitions there are.
    fn report(&self, findings: &[Findings], spread: &[RoaringTreemap]) -> Result<(), ViewError> {
        let views = || self.ranges.iter().map(|(view, _)| view);
        if let Some((view, _)) = views().zip(findings).find(|(_, found)| found.keyless > 0) {
            let records = counted(findings.iter().map(|found| found.keyless).sum::<u64>(), "record");
            tracing::warn!("{}: the table leaves out {records} without a key", view.partition.name.topic);
        }
        if let Some((view, offset)) = views().zip(spread).find_map(|(view, own)| Some((view, own.min()?))) {
            let records = counted(spread.iter().map(RoaringTreemap::len).sum::<u64>(), "record");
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
    view.scope.check(vec![gap], &view.shared.warnings)
}
