//! Chooses the segment for each offset of a partition.
//!
//! The oldest stretch with an offset wins, since compaction has taken the least from it. Later ones fill the holes of lost files.
//! After a truncation the later stretch wins, from its start on.

use std::collections::BTreeSet;
use std::ops::Range;

use super::outcomes::outcomes;
use super::stretches::{Stretch, Stretches};
use crate::archive::backup::inventory::SavedSegment;
use crate::archive::backup::rebuilding::batches;
use crate::archive::backup::shown::{Part, ShownLog, ShownSegment};
use crate::archive::backup::store::or_damage;
use crate::archive::backup::topics::{LastBatch, Log, Succession};
use crate::format::batch::Limits;
use crate::format::recut;
use crate::log::LogError;
use crate::log::notes::Loss;
use crate::units::Offset;

const PURGED: &str = "Kafka Streams has purged records between the runs, so the history lacks them";
const TOMBSTONES: &str = "compaction may have removed tombstones between two runs, so the history may show a value for a deleted key";

/// The history of a partition.
#[derive(Default)]
pub(super) struct Joined {
    pub(super) log: Log,
    pub(super) shown: ShownLog,
    pub(super) warnings: BTreeSet<String>,
}

/// The history while its stretches are added.
struct Joining<'a> {
    stretches: &'a Stretches<'a>,
    segments: Vec<ShownSegment>,
    /// The offsets below `end` that have no segment yet, in order.
    holes: Vec<Loss>,
    /// `None` before the first stretch.
    end: Option<Offset>,
}

pub(super) fn join(stretches: &Stretches<'_>) -> Result<Joined, LogError> {
    let mut warnings = BTreeSet::new();
    let parts = valid_parts(stretches, &mut warnings)?;
    let (Some((oldest, first)), Some((last, _))) = (parts.first(), parts.last()) else {
        return Ok(Joined::default());
    };
    let start =
        stretches.all.iter().map(|stretch| stretch.log.start).min().unwrap_or_default().max(first.start);
    let mut joining = Joining { stretches, segments: Vec::new(), holes: Vec::new(), end: None };
    for (stretch, offsets) in &parts {
        joining.add(stretch, offsets)?;
    }
    let Joining { mut segments, holes: mut losses, end, .. } = joining;
    // A segment that fills a hole was added after segments with higher offsets.
    segments.sort_by_key(|segment| segment.base);
    let shown = ShownLog { segments: segments.into(), outcomes: outcomes(stretches, &parts, &mut warnings)? };
    // A scan has to know all places at which markers may be missing.
    if shown.outcomes.is_some() {
        warnings.extend(losses.extract_if(.., |hole| hole.cause == PURGED).map(|hole| hole.cause));
    }
    losses.retain(|loss| loss.offsets.end > start);
    // The source had lost these offsets before its first segment, so no stretch covers them.
    losses.splice(..0, oldest.log.losses.iter().filter(|loss| loss.offsets.end <= start).cloned());
    let log = Log { start, end: end.unwrap_or(start), losses, missed: None, ..last.log.clone() };
    Ok(Joined { log, shown, warnings })
}

/// Returns the stretches, each with those offsets that no truncation may have cut.
fn valid_parts<'a>(
    stretches: &Stretches<'a>,
    warnings: &mut BTreeSet<String>,
) -> Result<Vec<(&'a Stretch, Range<Offset>)>, LogError> {
    let topic = stretches.topic;
    let mut parts: Vec<(&Stretch, Range<Offset>)> = Vec::new();
    for stretch in stretches.all {
        // The first batch may begin before the log's start.
        let Log { start, end, .. } = stretch.log;
        let start = stretches
            .segments(stretch, &(start..end))
            .first()
            .map_or(start, |first| start.min(first.name.base));
        match parts.last().map(|(earlier, _)| *earlier) {
            Some(earlier) if !continues(stretches, earlier, stretch)? => {
                warnings.insert(format!(
                    "partition {} may have been truncated after run {}. Its earlier records from offset {} on are in {} or an older run. {} joins these runs",
                    stretches.name.partition,
                    earlier.last_run.number,
                    start.min(earlier.log.end),
                    stretches.runs.address_of(earlier.last_run.number),
                    stretches.runs.address_of_history_to(earlier.last_run.number)
                ));
                parts.retain(|(_, offsets)| offsets.start < start);
                parts.iter_mut().for_each(|(_, offsets)| offsets.end = offsets.end.min(start));
            }
            Some(earlier)
                if topic.may_be_compacted()
                    && stretch
                        .may_have_missed_expiry(earlier, topic.tombstone_time().unwrap_or_default()) =>
            {
                warnings.insert(TOMBSTONES.to_owned());
            }
            _ => {}
        }
        warnings.extend(stretch.unconfirmed.map(|(run, end)| {
            format!(
                "partition {} may show records before offset {end} that an unclean leader election has truncated. \
                 Retention had deleted all records of run {run} before the next run could compare them",
                stretches.name.partition
            )
        }));
        parts.push((stretch, start..end));
    }
    Ok(parts)
}

/// Whether an offset is known to mean the same record in both stretches.
fn continues(stretches: &Stretches<'_>, earlier: &Stretch, later: &Stretch) -> Result<bool, LogError> {
    if let Some(succession) = later.succession_of(earlier) {
        return Ok(succession != Succession::Diverged);
    }
    if later.log.start < earlier.log.start || later.log.end < earlier.log.end {
        return Ok(false);
    }
    // A leader truncates nothing within its epoch.
    let has_same_leader =
        earlier.log.leader_epoch.is_some() && earlier.log.leader_epoch == later.log.leader_epoch;
    let Some(last) = earlier.log.last_batch.filter(|_| !has_same_leader) else { return Ok(true) };
    let offset = Offset(last.offset);
    let Some(segment) = stretches.segments(later, &(offset..later.log.end)).first() else { return Ok(false) };
    let bytes = or_damage(stretches.runs.store.get_checked(&later.id.file(segment)))?.unwrap_or_default();
    let found = batches(&bytes)
        .map(|(_, batch)| LastBatch::of(&batch.header))
        .find(|found| found.offset >= last.offset);
    Ok(found.is_some_and(|found| {
        let has_other_bytes =
            found.offset == last.offset && found.crc.zip(last.crc).is_some_and(|(new, old)| new != old);
        found.leader_epoch == last.leader_epoch && !has_other_bytes
    }))
}

impl Joining<'_> {
    fn add(&mut self, stretch: &Stretch, offsets: &Range<Offset>) -> Result<(), LogError> {
        let untouched = self.holes.partition_point(|hole| hole.offsets.end <= offsets.start);
        for hole in self.holes.split_off(untouched) {
            self.add_hole(hole.offsets.start..offsets.start, &hole.cause);
            self.add_hole(hole.offsets.start.max(offsets.end)..hole.offsets.end, &hole.cause);
            self.fill(stretch, &common(&hole.offsets, offsets))?;
        }
        let end = self.end.unwrap_or(offsets.start);
        let cause = match stretch.log.purged_below {
            Some(purged) if purged >= offsets.start => PURGED.to_owned(),
            _ => format!("no kept run has the offsets {end}..{}", offsets.start),
        };
        self.add_hole(end..offsets.start, &cause);
        self.fill(stretch, &(end.max(offsets.start)..offsets.end))?;
        self.end = Some(end.max(offsets.end));
        self.holes[untouched..].sort_unstable_by_key(|hole| hole.offsets.start);
        Ok(())
    }

    fn add_hole(&mut self, offsets: Range<Offset>, cause: &str) {
        self.holes.extend((!offsets.is_empty()).then(|| Loss { offsets, cause: cause.to_owned() }));
    }

    /// Adds the segments that `stretch` has for `offsets`. Lost offsets go to `self.holes`.
    fn fill(&mut self, stretch: &Stretch, offsets: &Range<Offset>) -> Result<(), LogError> {
        if offsets.is_empty() {
            return Ok(());
        }
        for loss in &stretch.log.losses {
            // The batch behind a loss may begin within it.
            let next =
                self.stretches.segments(stretch, &loss.offsets).last().map(|segment| segment.name.base);
            let end = next.filter(|base| *base >= loss.offsets.start).unwrap_or(loss.offsets.end);
            self.add_hole(common(&(loss.offsets.start..end), offsets), &loss.cause);
        }
        let store = &self.stretches.runs.store;
        for segment in self.stretches.segments(stretch, offsets) {
            let own = segment.name.base..segment.name.end;
            let wanted = common(&own, offsets);
            let lost = self.stretches.lost;
            if wanted == own && (lost.is_empty() || !lost.contains(&stretch.id.file(segment).path)) {
                let part = self.stretches.copies(stretch, segment).map(Part::Replaceable);
                self.segments.push(ShownSegment::new(own.start, segment, part));
                continue;
            }
            match or_damage(store.get_checked(&stretch.id.file(segment)))? {
                Ok(bytes) => self.add_part(segment, &bytes, &wanted),
                Err(damage) => self.add_hole(wanted, &damage.to_string()),
            }
        }
        Ok(())
    }

    /// Adds those batches of a segment that have the `wanted` offsets.
    fn add_part(&mut self, segment: &SavedSegment, bytes: &[u8], wanted: &Range<Offset>) {
        let mut whole_batches: Option<Range<u64>> = None;
        let mut base = wanted.start;
        for (positions, batch) in batches(bytes) {
            let own = batch.header.first_known()..batch.header.last_offset.next();
            let part = common(&own, wanted);
            if part == own {
                whole_batches.get_or_insert(positions.clone()).end = positions.end;
            } else if !part.is_empty() {
                // Some services cut their batches anew for each fetch.
                let mut shorter = Vec::new();
                match recut::cut(&batch, &part, &Limits::default(), &mut shorter) {
                    Some(()) => {
                        self.segments.push(ShownSegment::new(part.start, segment, Some(Part::Made(shorter))));
                    }
                    None => self.add_hole(
                        part.clone(),
                        "two runs have different batches here, and these can't be split",
                    ),
                }
                if whole_batches.is_none() {
                    base = part.end;
                }
            }
        }
        self.segments.extend(
            whole_batches.map(|positions| ShownSegment::new(base, segment, Some(Part::Positions(positions)))),
        );
    }
}

fn common(one: &Range<Offset>, other: &Range<Offset>) -> Range<Offset> {
    one.start.max(other.start)..one.end.min(other.end)
}
