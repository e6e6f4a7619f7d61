//! Judges the rows of tables whose logs change while they are read.
//!
//! If retention deletes records before a partition's first row is printed, the table still matches the current log. It is a fault if
//! rows go missing later.

use std::collections::{BTreeMap, HashSet};
use std::ops::Range;
use std::time::Duration;

use super::rendering::Rendered;
use crate::fs::mounted::Fs;
use crate::jobs::descriptions::describe;
use crate::jobs::faults::Faults;
use crate::log::LogError;
use crate::log::backup::topics::DEFAULT_TOMBSTONE_TIME;
use crate::log::gap::Gap;
use crate::reader::piece::{NO_END, Piece, Turn};
use crate::units::{Offset, TopicPartition};
use crate::view::find::table::Rows;
use crate::view::records::snapshot::Snapshot;

/// The cleaner needs two passes to remove a tombstone. A scan that is shorter than this is not worth a request.
const SHORT_SCAN: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Tables {
    /// The lanes of which rows were read.
    begun: HashSet<usize>,
    /// The longest scan that has met compaction, by topic.
    long_scans: BTreeMap<String, Duration>,
}

impl Tables {
    /// Notes the changes of a log before its first turn. No turn would reach the offsets that are gone.
    pub(super) fn add_log(
        &mut self,
        snapshot: &Snapshot,
        rows: &Rows,
        faults: &mut Faults<'_>,
    ) -> Result<(), LogError> {
        let name = &snapshot.partition.name;
        let (start, end) = (snapshot.start()?, snapshot.end()?);
        let scanned = rows.offsets();
        // A partition whose offsets are all gone gets no turn, so its newer keys would be missing too.
        if !rows.is_known() && start >= scanned.end {
            faults.add_deleted(name, scanned);
            return Ok(());
        }
        let has_lost_rows = rows.count(&(Offset(0)..start)) > 0;
        let first = if has_lost_rows { start.min(scanned.end) } else { scanned.start };
        add_expired(name, rows, rows.requested_start()..first, faults);
        if rows.count(&(end..NO_END)) > 0 {
            faults.add_removed_rows(name);
        }
        if let Some(time) = rows.scan_time_if_compacted().filter(|time| *time >= SHORT_SCAN) {
            let longest = self.long_scans.entry(name.topic.clone()).or_default();
            *longest = time.max(*longest);
        }
        Ok(())
    }

    /// Compares a turn with the scan. This also judges the offsets that retention has deleted in it.
    pub(super) fn add_turn(
        &mut self,
        piece: &Piece,
        rows: &Rows,
        turn: &Turn<Rendered>,
        faults: &mut Faults<'_>,
    ) {
        let name = &piece.snapshot.partition.name;
        if turn.output.records > 0 {
            self.begun.insert(piece.lane);
        }
        let deleted = turn.gaps.iter().find_map(Gap::deleted_offsets).unwrap_or_default();
        let deleted_rows = rows.count(&deleted);
        if rows.count(&turn.offsets) != turn.output.records + deleted_rows || rows.is_truncated() {
            faults.add_removed_rows(name);
        }
        match deleted_rows {
            0 => {}
            _ if self.begun.contains(&piece.lane) => faults.add_deleted(name, deleted),
            _ => add_expired(name, rows, deleted, faults),
        }
    }

    /// Warns of the topics whose cleaner may have removed a tombstone before the scan reached it, but after it read the value.
    pub(super) fn warn_of_tombstones(&self, fs: &Fs) {
        for (topic, scan_time) in &self.long_scans {
            let configs = describe(fs, &[topic]).all.pop().and_then(|description| description.configs);
            let own = configs.and_then(|configs| configs.get("delete.retention.ms")?.parse().ok());
            let tombstone_time = own.map_or(DEFAULT_TOMBSTONE_TIME, Duration::from_millis);
            if *scan_time > tombstone_time {
                tracing::warn!(
                    "{topic}: reading has taken longer than delete.retention.ms={}, so the table may have keys whose tombstones compaction has removed",
                    tombstone_time.as_millis()
                );
            }
        }
    }
}

/// Notes offsets that are gone before the first row of a partition.
fn add_expired(name: &TopicPartition, rows: &Rows, offsets: Range<Offset>, faults: &mut Faults<'_>) {
    if offsets.is_empty() {
        return;
    }
    if rows.follows_retention() {
        faults.add_expired_rows(name, offsets);
    } else {
        faults.add_deleted(name, offsets);
    }
}
