//! Joins the small segments that many runs have left at the end of a partition.
//!
//! Without this, a quiet partition would have 100,000 segments after a year, and a restore would take a request for each.

use super::draft::DraftRun;
use super::segment::{OpenSegment, Publisher};
use crate::archive::backup::inventory::{Inventory, LogId, SavedSegment, Starts};
use crate::archive::backup::names;
use crate::archive::backup::store::{Store, is_cold, or_cold, or_unreadable};
use crate::archive::backup::topics::Log;
use crate::log::LogError;
use crate::threads::side_by_side::Crew;

/// So many small segments fit into a full one.
const MERGED_SEGMENTS: usize = 64;
/// The partitions that are merged at once, and the parts of each that are fetched at once. Together they fill a bucket's connections.
const CREW: Crew = Crew::of(6);
const PARTS_CREW: Crew = Crew::of(16);

impl DraftRun<'_> {
    pub(super) fn merge_small_segments(&mut self) -> anyhow::Result<()> {
        if self.previous.is_none() {
            return Ok(());
        }
        let mut due: Vec<(LogId, &mut Log)> = Vec::new();
        // A user who has chosen the size of segments gets that size.
        for (name, topic) in self
            .topics
            .current
            .iter_mut()
            .filter(|(name, _)| self.opened.options.chosen_for(name).segment_bytes.is_none())
        {
            let logs = topic.logs.iter_mut().filter(|(_, log)| log.small_segments >= MERGED_SEGMENTS);
            due.extend(logs.map(|(partition, log)| (LogId::new(name, *partition, log), log)));
        }
        if due.is_empty() {
            return Ok(());
        }
        let needed: Starts = due.iter().map(|(id, log)| (id.clone(), log.start)).collect();
        let skip = |cold: &LogError| {
            self.observer.warn(format!("small segments are not merged, which loses nothing: {cold}"));
        };
        let earlier = or_cold(Inventory::read(self.store, &self.inventories, &needed))?
            .inspect_err(skip)
            .unwrap_or_default();
        let mut merges = Vec::new();
        for (id, log) in due {
            let all = [earlier.of(&id), self.new_segments.of(&id)].concat();
            let parts = adjacent_end(&all, std::mem::take(&mut log.small_segments).min(MERGED_SEGMENTS));
            merges.extend((parts.len() > 1).then(|| (id, log, parts.to_vec())));
        }
        let mut merges = merges.into_iter();
        Publisher::run(self.store, self.number, |publisher| {
            CREW.in_order(
                || (),
                |()| merges.next(),
                |(), (id, log, parts)| (merge(self.store, publisher, &id, &parts), id, log),
                |(merged, id, log)| {
                    match merged? {
                        Ok(segment) => self.new_segments.add(&id, segment),
                        Err(cold) if is_cold(&cold) => skip(&cold),
                        Err(damage) => {
                            self.observer.warn(damage);
                            log.lacks_files = true;
                        }
                    }
                    Ok(())
                },
            )
        })
    }
}

/// Returns at most `count` segments from the end that can be one. A loss must stay between two segments.
fn adjacent_end(all: &[SavedSegment], count: usize) -> &[SavedSegment] {
    let last = &all[all.len().saturating_sub(count)..];
    let end = last.last().map(|segment| segment.name.end).unwrap_or_default();
    let is_break = |pair: &[SavedSegment]| {
        pair[0].name.end != pair[1].name.base || !OpenSegment::reaches(pair[0].name.base, end)
    };
    &last[last.windows(2).rposition(is_break).map_or(0, |before| before + 1)..]
}

/// Publishes one segment with these parts. The inner error says that a part is lost or cold.
fn merge(
    store: &Store,
    publisher: &Publisher<'_>,
    log: &LogId,
    parts: &[SavedSegment],
) -> anyhow::Result<Result<SavedSegment, LogError>> {
    let mut merged = publisher.begin(parts[0].name.base, names::random() as u32)?;
    parts.iter().for_each(|part| merged.note(&part.name, part.facts));
    let written = PARTS_CREW.each(
        parts,
        |part| store.get_checked(&log.file(part)),
        |bytes| merged.draft.write(&bytes?),
    );
    if let Err(cause) = or_unreadable(written)? {
        return Ok(Err(cause));
    }
    // No later run must take it for the next segment, so it is linked to none.
    let segment = publisher.publish(merged, log, 0)?;
    let aborted = parts.iter().flat_map(|part| &part.aborted).copied().collect();
    Ok(Ok(SavedSegment { aborted, ..segment }))
}
