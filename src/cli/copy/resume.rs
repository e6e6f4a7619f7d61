//! Brings the state of a copy up to the end of the destination.
//!
//! After an interruption, the destination may have records behind the saved state. They are compared with the next records of
//! the source. If they differ, somebody else has written them, and the copy can't go on.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::ControlFlow;

use anyhow::{Context as _, bail};

use super::source::Source;
use super::state::{Place, State};
use crate::cli::destination::Destination;
use crate::cli::mount;
use crate::format::record::Record;
use crate::log::append::config::LogConfig;
use crate::log::append::topic_log::TopicLog;
use crate::log::partition::{announce, look_at_all};
use crate::log::source::on_demand::Detail;
use crate::units::Offset;
use crate::view::find::cursor::{Cursor, Stop};
use crate::view::records::snapshot::Snapshot;

/// How many records are compared at once. Their hashes are kept in memory.
const WINDOW: i64 = 1 << 20;

/// Moves each partition behind the records that the destination has.
pub(super) fn catch_up(
    source: &Source,
    destination: &Destination<'_>,
    log: &TopicLog,
    state: &mut State,
) -> anyhow::Result<()> {
    let topic = &log.topic;
    let ids: Vec<_> = state.partitions.keys().copied().collect();
    let mut behind = Vec::new();
    for ((id, place), end) in state.partitions.iter_mut().zip(log.ends(&ids)?) {
        if end.0 < place.end {
            bail!("{topic}/{id} has lost records of the copy: it ends at offset {end}, not at {}", place.end);
        }
        behind.extend((end.0 > place.end).then_some((*id, place, end)));
    }
    if behind.is_empty() {
        return Ok(());
    }
    let fs = mount::open(destination.spec, destination.config)?;
    let (copies, originals) = (fs.views_of(topic)?, source.snapshots(&source.views()?)?);
    look_at_all(copies.iter().map(|view| &*view.partition), Detail::Offsets);
    let mut pairs = Vec::new();
    for (id, place, end) in behind {
        let copy = copies
            .binary_search_by_key(&id, |view| view.partition.name.partition)
            .ok()
            .and_then(|at| copies.get(at));
        let original = originals
            .binary_search_by_key(&id, |view| view.partition.name.partition)
            .ok()
            .and_then(|at| originals.get(at));
        let (copy, original) = copy.zip(original).with_context(|| format!("partition {id} is gone"))?;
        let copy = Snapshot::new(copy.clone());
        // Fetching ahead needs the partition's offsets, and this waits for them.
        copy.start()?;
        pairs.push((id, original, copy, place, end));
    }
    announce(pairs.iter().map(|(_, _, copy, place, end)| (&*copy.partition, Offset(place.end)..*end)));
    announce(
        pairs
            .iter()
            .map(|(_, original, _, place, _)| (&*original.partition, Offset(place.next)..Offset(i64::MAX))),
    );
    for (id, original, copy, place, end) in pairs {
        let compared = compare(original, &copy, &log.config, place, end);
        if let Some(offset) =
            compared.with_context(|| format!("comparing the last records of {topic}/{id} with the source"))?
        {
            bail!(
                "{topic}/{id}: the record at offset {offset} is missing or not the next one of the source, so the copy can't go on. \
                 Others have written to the destination, it is damaged, or the source has changed"
            );
        }
    }
    Ok(())
}

/// Moves `place` to `end`. Returns the offset of the first record of the copy that is missing or differs from the source.
fn compare(
    original: &Snapshot,
    copy: &Snapshot,
    config: &LogConfig,
    place: &mut Place,
    end: Offset,
) -> anyhow::Result<Option<i64>> {
    while place.end < end.0 {
        let offsets = Offset(place.end)..end.min(Offset(place.end).plus(WINDOW));
        let mut hashes = vec![None; usize::try_from(offsets.end.0 - place.end)?];
        copy.listed_anew().for_each_record(offsets.clone(), |record| {
            let slot =
                usize::try_from(record.offset.0 - place.end).ok().and_then(|index| hashes.get_mut(index));
            slot.into_iter().for_each(|slot| *slot = Some(hash(record)));
        })?;
        // Only retention and compaction may have removed records. The last record has to be there, and shows that the count is right.
        let needed_from = if config.needs_keys { end.0 - 1 } else { copy.start()?.0.min(end.0 - 1) };
        if let Some((offset, _)) =
            (place.end..).zip(&hashes).find(|(offset, hash)| hash.is_none() && *offset >= needed_from)
        {
            return Ok(Some(offset));
        }
        let (mut hashes, mut is_same) = (hashes.into_iter(), true);
        let mut cursor = Cursor::new(original.view().clone(), Offset(place.next)..Offset(i64::MAX));
        while is_same && hashes.len() > 0 {
            let stop = cursor.read_records(&original.listed_anew(), |_, records| {
                for (record, copied) in records.zip(&mut hashes) {
                    is_same = copied.is_none_or(|copied| copied == hash(&record));
                    if !is_same {
                        return ControlFlow::Break(());
                    }
                    (place.next, place.end, place.records) =
                        (record.offset.next().0, place.end + 1, place.records + 1);
                }
                if hashes.len() == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
            is_same &= hashes.len() == 0 || matches!(stop, Stop::Enough | Stop::NextSegment);
        }
        if !is_same {
            return Ok(Some(place.end));
        }
    }
    Ok(None)
}

/// Leaves the timestamp out, since a destination may replace it.
fn hash(record: &Record<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    (record.key, record.value).hash(&mut hasher);
    record.headers.iter().for_each(|header| (header.name, header.value).hash(&mut hasher));
    hasher.finish()
}
