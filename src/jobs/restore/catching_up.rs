//! Finds the source's place for the records that the destination has behind the saved state. In a new container these are all.

use std::collections::{HashMap, HashSet};
use std::ops::Range;

use anyhow::{Context as _, bail};

use super::configs::TIMESTAMP_TYPE;
use super::plan::{CREW, Candidate, Restore, TopicPlan};
use super::survey::Lane;
use crate::format::record::Record;
use crate::jobs::alignment::{Alignment, Found, Side, hash, hash_of};
use crate::jobs::backup::streams::is_purged;
use crate::jobs::cleanup::Cleanup;
use crate::jobs::copy::offset_map::{OffsetMap, Span};
use crate::jobs::copy::state::{OpenRequests, Place};
use crate::log::partition::look_at_all;
use crate::log::source::live::Detail;
use crate::opened::options::topic_configs::CLEANUP_POLICY;
use crate::reader::piece::NO_END;
use crate::reader::plan::count;
use crate::reader::stretch;
use crate::units::{Offset, PartitionId, Timestamp};
use crate::view::records::snapshot::Snapshot;

const SOURCE: usize = 0;
const COPY: usize = 1;

/// A partition in which the destination is ahead of the state.
struct Pair {
    topic: usize,
    partition: PartitionId,
    original: Snapshot,
    copy: Snapshot,
    place: Place,
    /// The destination's offsets.
    present: Range<Offset>,
    /// Describes records that the destination lacks.
    left_out: Vec<String>,
    /// Whether the destination's last record is the one before `place.next`.
    is_exact: bool,
}

/// The destination's records behind the last one that the source has too.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Tail {
    /// There are none, or the source has compacted or purged them.
    Explained,
    Ambiguous,
    /// The destination has no record left to compare.
    Emptied,
    /// Retention has deleted them in the source, which goes on at the destination's end or has nothing to add.
    Probable,
    /// The source has room for them, but they may as well be somebody else's.
    Unproven,
    Different,
}

impl Restore<'_> {
    /// Returns the obstacles.
    pub(super) fn catch_up(&self, topics: &mut [TopicPlan], lanes: &[Lane]) -> anyhow::Result<Vec<String>> {
        let pairs = self.pairs(topics, lanes)?;
        look_at_all(pairs.iter().map(|pair| &*pair.copy.partition), Detail::Offsets);
        stretch::prepare(pairs.iter().map(|pair| (&pair.copy, Offset(pair.place.end)..pair.present.end)))?;
        stretch::prepare(pairs.iter().map(|pair| (&pair.original, topics[pair.topic].rest(pair.partition))))?;
        self.observer.begin("comparing", pairs.iter().map(|pair| count(&pair.present)).sum());
        let mut pairs = pairs.into_iter();
        let mut results = Vec::new();
        CREW.in_order(
            || (),
            |()| pairs.next(),
            |(), mut pair| (self.align(&topics[pair.topic], &mut pair), pair),
            |(difference, pair)| {
                self.observer.advance(count(&pair.present));
                difference.map(|difference| results.push((difference, pair)))
            },
        )?;
        let mut obstacles = Vec::new();
        for (difference, pair) in results {
            let topic = &mut topics[pair.topic];
            if let Some(cause) = difference.filter(|_| !topic.is_refused) {
                obstacles.push(format!("{}/{}: {}", topic.name, pair.partition, topic.dead_end(&cause)));
                topic.is_refused = true;
            }
            let state = &mut topic.progress.state;
            state.partitions.insert(pair.partition, pair.place);
            state.left_out.extend(pair.left_out);
            // The next sequence number must not come to mean another record, and an unknown attempt has had its own producer.
            if !pair.is_exact || state.open_requests == OpenRequests::None {
                state.open_requests = OpenRequests::OfAnotherProducer;
                state.producer = None;
            }
        }
        Ok(obstacles)
    }

    fn pairs(&self, topics: &mut [TopicPlan], lanes: &[Lane]) -> anyhow::Result<Vec<Pair>> {
        let mut pairs = Vec::new();
        let mut copies = HashMap::new();
        for lane in lanes {
            let topic = &mut topics[lane.topic];
            let partition = lane.partition();
            let progress = &mut topic.progress;
            let place = progress.state.partitions.get(&partition).copied().unwrap_or_default();
            let present = progress.present.get(&partition).cloned().unwrap_or_default();
            if topic.is_refused || present.end.0 == place.end {
                continue;
            }
            if progress.found.is_none() {
                progress.found = Some(OffsetMap::temporary().context("creating a map of offsets")?);
                copies = self
                    .present
                    .views_of(&topic.name)?
                    .into_iter()
                    .map(|view| (view.partition.name.partition, view))
                    .collect();
            }
            let copy = Snapshot::new(
                copies.remove(&partition).with_context(|| format!("{}/{partition} is gone", topic.name))?,
            );
            let original = lane.plan.snapshot.clone();
            pairs.push(Pair {
                topic: lane.topic,
                partition,
                original,
                copy,
                place,
                present,
                left_out: Vec::new(),
                is_exact: false,
            });
        }
        Ok(pairs)
    }

    /// Moves the pair's place to the end of the destination. Returns the reason if the source doesn't go on from there.
    fn align(&self, topic: &TopicPlan, pair: &mut Pair) -> anyhow::Result<Option<String>> {
        let Place { first, end, .. } = pair.place;
        if pair.present.end.0 < end {
            return Ok(Some(format!(
                "it has lost restored records: it ends at offset {}, not at {end}",
                pair.present.end
            )));
        }
        let keeps_times = !self.destination.omits(&topic.name, TIMESTAMP_TYPE)
            || topic.target.get(TIMESTAMP_TYPE) == Some("CreateTime");
        let time = |record: &Record<'_>| if keeps_times { record.timestamp } else { Timestamp::NONE };
        let as_stored =
            |record: &Record<'_>| hash_of(time(record), record.key, record.value, record.headers.iter());
        let as_sent = |record: &Record<'_>| match topic.new_ids.change(record) {
            true => topic
                .new_ids
                .apply(record, |new| hash_of(time(record), new.key, new.value, new.headers.iter().copied()))
                .unwrap_or(0),
            false => as_stored(record),
        };
        let from = first_unmatched(topic, &pair.place);
        let mut alignment = Alignment::new([
            Side::new(pair.original.clone(), from..topic.rest(pair.partition).end, &as_sent)?
                .may_be_compacted(Cleanup::of(&topic.description).is_none_or(|cleanup| cleanup.compacts)),
            Side::new(pair.copy.clone(), Offset(end)..pair.present.end, &as_stored)?
                .may_be_compacted(topic.target.cleanup().compacts),
        ]);
        let map = topic.progress.found.as_ref().context("the map of offsets is missing")?;
        let tail = if pass_common(&mut alignment, pair, map)? {
            pass_tail(topic, &mut alignment, pair)?
        } else {
            Tail::Different
        };
        if let Some(gap) = alignment.sides[COPY].gaps.iter().find(|gap| gap.is_fault()) {
            bail!("{gap}");
        }
        // Without timestamps, any record may have an equal one among those that retention has deleted.
        let has_deleted = from < topic.extent.ranges[&pair.partition].start || end < pair.present.start.0;
        let tail =
            if tail == Tail::Explained && has_deleted && !keeps_times { Tail::Ambiguous } else { tail };
        if let Some(cause) = self.judge_tail(topic, pair, tail) {
            return Ok(Some(cause));
        }
        let passed = Offset(first)..Offset(pair.place.next);
        let gaps = alignment.sides[SOURCE].gaps.iter().filter(|gap| gap.is_fault() && gap.touches(&passed));
        pair.left_out.extend(gaps.map(ToString::to_string));
        pair.is_exact = pair.place.end == pair.present.end.0;
        pair.place.end = pair.present.end.0;
        if tail == Tail::Emptied && pair.place.records == 0 && pair.present.is_empty() {
            // The load starts over, so the deleted records don't count.
            pair.place.start = pair.place.end;
        }
        pair.place.records = pair.place.end.abs_diff(pair.place.start);
        Ok(None)
    }

    /// Returns the reason against going on. Smaller doubts are only told.
    fn judge_tail(&self, topic: &TopicPlan, pair: &mut Pair, tail: Tail) -> Option<String> {
        const DELETED: &str =
            "the source doesn't have the destination's last records. It may have deleted later ones too";
        let name = format!("{}/{}", topic.name, pair.partition);
        let warn = |text: &str| self.observer.warn(format!("{name}: {text}"));
        match tail {
            Tail::Explained => {}
            Tail::Ambiguous => warn(
                "identical records may hide where the last attempt ended, so some may be missing or duplicated",
            ),
            Tail::Emptied => warn("the destination has deleted its records, so some may be restored again"),
            Tail::Probable => warn(DELETED),
            Tail::Unproven if self.request.allows_expired_in(&topic.name) => {
                pair.left_out.push(format!("{name}: {DELETED}"));
            }
            Tail::Unproven => {
                return Some(format!(
                    "{DELETED}. If an earlier attempt has written them, add --allow-expired={} to continue",
                    topic.name
                ));
            }
            Tail::Different => {
                return Some(format!(
                    "the record at offset {} is not the source's next record. An earlier attempt had another \
                     source, other options or an open transaction, or other producers have written to the \
                     topic",
                    pair.place.end.max(pair.present.start.0)
                ));
            }
        }
        None
    }

    /// Whether an earlier attempt has begun to fill a topic with one partition.
    pub(super) fn is_resumed(&self, topic: &Candidate) -> anyhow::Result<bool> {
        if !self.request.resume || topic.progress.saved.is_some() {
            return Ok(self.request.resume);
        }
        let side = |views: Vec<_>| {
            let snapshot = Snapshot::new(views.into_iter().next().context("a topic is gone")?);
            let end = snapshot.end()?;
            anyhow::Ok(Side::new(snapshot, Offset(0)..end, &hash)?)
        };
        let mut alignment =
            Alignment::new([side(topic.source.views()?)?, side(self.present.views_of(&topic.name)?)?]);
        Ok(!matches!(alignment.advance(|_, _| ())?, Found::Nothing))
    }
}

/// Without a saved state, any record that the source has deleted may have been restored.
const fn first_unmatched(topic: &TopicPlan, place: &Place) -> Offset {
    Offset(if topic.progress.state.restore.is_some() { place.next } else { 0 })
}

/// Moves the place behind the last common record, and maps the offsets. Returns false if the logs differ before it.
fn pass_common(alignment: &mut Alignment<'_>, pair: &mut Pair, map: &OffsetMap) -> anyhow::Result<bool> {
    let mut open: Option<Span> = None;
    // The cleaner drops a value only in favour of a later record of its key.
    let mut lost_keys = HashSet::new();
    loop {
        let is_after_start = pair.place.end >= pair.present.start.0;
        let found =
            alignment.advance(|side, print| match print.key.filter(|_| side == SOURCE && is_after_start) {
                Some(key) if print.is_tombstone => _ = lost_keys.remove(&key),
                key => lost_keys.extend(key),
            });
        let [old, new] = match found? {
            Found::Common(prints) => prints,
            Found::Difference => return Ok(false),
            Found::Nothing => break,
        };
        match open.as_mut().filter(|span| span.old.end == old.offset && pair.place.end == new.offset.0) {
            Some(span) => span.old.end = old.offset.next(),
            None => {
                let span = Span {
                    partition: pair.partition,
                    old: old.offset..old.offset.next(),
                    new_start: new.offset,
                };
                open.replace(span).map_or(Ok(()), |ended| map.push(&ended))?;
            }
        }
        old.key.inspect(|key| _ = lost_keys.remove(key));
        pair.place.next = old.offset.next().0;
        pair.place.end = new.offset.next().0;
        pair.place.last = Some(old.batch);
    }
    open.map_or(Ok(()), |last| map.push(&last))?;
    Ok(lost_keys.is_empty())
}

fn pass_tail(topic: &TopicPlan, alignment: &mut Alignment<'_>, pair: &Pair) -> anyhow::Result<Tail> {
    let rest = topic.rest(pair.partition);
    let only_compacts = topic.source_config(CLEANUP_POLICY) == Some("compact");
    let start = topic.extent.ranges[&pair.partition].start;
    let has_no_overlap =
        alignment.last.is_none() && start > first_unmatched(topic, &pair.place) && !only_compacts;
    let mut keys = HashSet::new();
    let mut newest = [None; 2];
    alignment.pass(COPY, NO_END, |print| {
        newest[COPY] = newest[COPY].max(Some(print.timestamp));
        if print.is_tombstone || has_no_overlap {
            keys.remove(&print.key);
        } else {
            keys.insert(print.key);
        }
    })?;
    if newest[COPY].is_none() {
        return Ok(match alignment.last {
            None if !rest.is_empty() => Tail::Emptied,
            _ if alignment.is_ambiguous() => Tail::Ambiguous,
            _ => Tail::Explained,
        });
    }
    let is_other_topic =
        topic.progress.saved.as_ref().is_some_and(|saved| saved.source_id != topic.progress.state.source_id);
    if is_other_topic || !alignment.settle()? {
        return Ok(Tail::Different);
    }
    if has_no_overlap && is_purged(&pair.original.partition.name, rest.start, &topic.commits) {
        return Ok(Tail::Explained);
    }
    alignment.pass(SOURCE, NO_END, |print| {
        newest[SOURCE] = newest[SOURCE].max(Some(print.timestamp));
        print.key.inspect(|key| _ = keys.remove(&Some(*key)));
    })?;
    Ok(match has_no_overlap {
        true if newest[SOURCE].is_none() => Tail::Probable,
        // The records of another writer are usually newer than all of the source's.
        _ if newest[COPY] > newest[SOURCE] => Tail::Different,
        true if rest.start == pair.present.end => Tail::Probable,
        false if keys.is_empty() => Tail::Explained,
        _ => Tail::Unproven,
    })
}
