//! Brings the state of a copy up to the end of the destination.
//!
//! After an interruption, the destination may have records behind the saved state. They are compared with the next records of
//! the source. If they differ, somebody else has written them, and the copy can't go on.
//!
//! A broker may also hold batches that nobody can read yet: in its queue of requests, or above the high watermark. Sequence
//! numbers don't always keep it from storing them twice, see [`crate::write::append::repetition`]. The copy therefore waits until
//! the destination has come to rest.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};

use super::offset_map::Ranges;
use super::state::{Place, State};
use super::writing::Transfer;
use crate::archive::backup::topics::LastBatch;
use crate::client::ErrorKind;
use crate::format::record::{Header, Record};
use crate::jobs::alignment::hash_of;
use crate::log::partition::look_at_all;
use crate::log::source::live::Detail;
use crate::reader::stretch;
use crate::threads::side_by_side::Crew;
use crate::units::{Offset, PartitionId, Period, Timestamp};
use crate::view::records::snapshot::Snapshot;
use crate::write::append::appender::AppendError;
use crate::write::append::config::LogConfig;
use crate::write::append::topic_log::TopicLog;

/// How many records are compared at once. Their hashes are kept in memory.
const WINDOW: i64 = 1 << 17;

/// Comparing a partition mostly waits for both sides.
const CREW: Crew = Crew::of(8);

/// How long a cluster's logs must stay unchanged. Kafka has no way to ask whether earlier requests are still under way.
pub(in crate::jobs) const QUIET_TIME: Duration = Duration::from_secs(1);

impl Transfer<'_> {
    /// Moves each partition behind the records that the destination has, or is about to have.
    pub(in crate::jobs) fn catch_up(&self, log: &TopicLog, state: &mut State) -> anyhow::Result<()> {
        self.pass_readable(log, state)?;
        let Some(remote) = &self.destination.cluster else { return Ok(()) };
        let begun = Instant::now();
        loop {
            std::thread::sleep(QUIET_TIME);
            let Some((id, offset)) = self.first_unexpected_record(log, state)? else { return Ok(()) };
            if begun.elapsed() > remote.cluster.settings().timeout.saturating_add(QUIET_TIME) {
                bail!(
                    "{}/{id}: the records from offset {offset} on have not reached all replicas within \
                     cluster_timeout, so they can't be compared yet. The copy is incomplete; the same \
                     command with --resume continues it",
                    log.topic
                );
            }
            self.pass_readable(log, state)?;
        }
    }

    /// Returns the place of a record that the destination has behind the state, whether it is replicated or not.
    pub(super) fn first_unexpected_record(
        &self,
        log: &TopicLog,
        state: &State,
    ) -> anyhow::Result<Option<(PartitionId, Offset)>> {
        let ids: Vec<_> = state.partitions.keys().copied().collect();
        let ends = match log.unreplicated_ends(&ids) {
            // A service that only speaks Kafka's protocol may refuse this request.
            Err(AppendError::Cluster(error))
                if !error.is_passing() && error.kind() != ErrorKind::TimedOut =>
            {
                let topic = &log.topic;
                self.observer.warn(format!(
                    "it is not known whether {topic} has records that are not replicated yet: {error}"
                ));
                log.ends(&ids)?
            }
            answer => answer?,
        };
        let longer = state.partitions.iter().zip(ends).find(|((_, place), end)| end.0 > place.end);
        Ok(longer.map(|((id, place), _)| (*id, Offset(place.end))))
    }

    /// Moves each partition behind the records that can be read in the destination.
    fn pass_readable(&self, log: &TopicLog, state: &mut State) -> anyhow::Result<()> {
        let topic = &log.topic;
        let ids: Vec<_> = state.partitions.keys().copied().collect();
        let period = state.period;
        let mut behind = Vec::new();
        for ((id, place), end) in state.partitions.iter_mut().zip(log.ends(&ids)?) {
            if end.0 < place.end {
                bail!(
                    "{topic}/{id} has lost records of the copy: it ends at offset {end}, not at {}",
                    place.end
                );
            }
            behind.extend((end.0 > place.end).then_some((*id, place, end)));
        }
        if behind.is_empty() {
            return Ok(());
        }
        let source = self.source;
        let opened = self.destination.open_for_reading()?;
        let (copies, originals) = (opened.views_of(topic)?, source.snapshots(&source.views()?)?);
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
            pairs.push((id, original.clone(), Snapshot::new(copy.clone()), place, end));
        }
        stretch::prepare(pairs.iter().map(|(_, _, copy, place, end)| (copy, Offset(place.end)..*end)))?;
        stretch::prepare(
            pairs.iter().map(|(_, original, _, place, _)| (original, Offset(place.next)..Offset(i64::MAX))),
        )?;
        let mut pairs = pairs.into_iter();
        CREW.in_order(
            || (),
            |()| pairs.next(),
            |(), (id, original, copy, place, end)| {
                let mut left_out = BTreeSet::new();
                (
                    id,
                    self.compare((&original, period), &copy, &log.config, place, end, &mut left_out),
                    left_out,
                )
            },
            |(id, compared, left_out)| {
                state.left_out.extend(left_out);
                let context = || format!("comparing the last records of {topic}/{id} with the source");
                let Some(offset) = compared.with_context(context)? else { return Ok(()) };
                bail!(
                    "{topic}/{id}: the record at offset {offset} is missing or is not the source's next \
                     record, so the copy can't continue. Other producers have written to the destination, a \
                     broker has stored a batch twice or out of order, the destination is corrupt, or the \
                     source has changed"
                )
            },
        )
    }

    /// Moves `place` to `end`. Returns the offset of the first record of the copy that is missing or differs from the source.
    fn compare(
        &self,
        (original, period): (&Snapshot, Option<Period>),
        copy: &Snapshot,
        config: &LogConfig,
        place: &mut Place,
        end: Offset,
        left_out: &mut BTreeSet<String>,
    ) -> anyhow::Result<Option<i64>> {
        while place.end < end.0 {
            let offsets = Offset(place.end)..end.min(Offset(place.end).plus(WINDOW));
            let mut hashes = vec![None; usize::try_from(offsets.end.0 - place.end)?];
            copy.listed_anew().for_each_record(offsets.clone(), |record| {
                let slot =
                    usize::try_from(record.offset.0 - place.end).ok().and_then(|index| hashes.get_mut(index));
                slot.into_iter()
                    .for_each(|slot| *slot = Some(hash(record.key, record.value, record.headers.iter())));
            })?;
            // Only retention and compaction may have removed records. The last record has to be there, and shows that the count is right.
            let needed_from = if config.needs_keys { end.0 - 1 } else { copy.start()?.0.min(end.0 - 1) };
            if let Some((offset, _)) =
                (place.end..).zip(&hashes).find(|(offset, hash)| hash.is_none() && *offset >= needed_from)
            {
                return Ok(Some(offset));
            }
            let mut hashes = hashes.into_iter();
            let mut passed = Ranges::default();
            let mut chooser = self.source.condition.chooser(&original.renderer);
            let gaps = stretch::read(original, Offset(place.next)..Offset(i64::MAX), |header, record| {
                if period.is_some_and(|period| !period.contains(record.timestamp)) || !chooser.takes(record) {
                    return ControlFlow::Continue(());
                }
                if hashes.next().flatten().is_some_and(|copied| Some(copied) != self.hash_as_sent(record)) {
                    return ControlFlow::Break(());
                }
                place.next = record.offset.next().0;
                passed.add(record.offset..record.offset.next());
                place.end += 1;
                place.records += 1;
                place.last = Some(LastBatch::of(header).ending_with(record));
                if hashes.len() == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
            self.source.check_decoded(original)?;
            if let Some(restoring) = self.restoring {
                restoring.map.add(original.partition.name.partition, &passed, offsets.start.0)?;
            }
            left_out.extend(gaps.iter().filter(|gap| gap.is_fault()).map(ToString::to_string));
            if place.end < offsets.end.0 {
                return Ok(Some(place.end));
            }
        }
        Ok(None)
    }

    fn hash_as_sent(&self, record: &Record<'_>) -> Option<u64> {
        match self.restoring.map(|restoring| restoring.new_ids).filter(|ids| ids.change(record)) {
            Some(ids) => ids.apply(record, |new| hash(new.key, new.value, new.headers.iter().copied())).ok(),
            None => Some(hash(record.key, record.value, record.headers.iter())),
        }
    }
}

/// Leaves the timestamp out, since a destination may replace it.
fn hash<'a>(key: Option<&[u8]>, value: Option<&[u8]>, headers: impl Iterator<Item = Header<'a>>) -> u64 {
    hash_of(Timestamp::NONE, key, value, headers) as u64
}
