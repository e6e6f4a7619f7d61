//! Finds the state from which the load of a topic goes on.
//!
//! A saved state also fits a later run of the backup, or the running cluster, if the topic's id is the same.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use anyhow::{Context as _, bail, ensure};

use super::configs::changes;
use super::plan::{CREW, Progress, Remarks, Restore, TopicPlan};
use super::survey::Lane;
use crate::client::ClientError;
use crate::jobs::backup::streams::is_purged;
use crate::jobs::cleanup::Cleanup;
use crate::jobs::copy::continuity::check_not_truncated;
use crate::jobs::copy::offset_map::OffsetMap;
use crate::jobs::copy::state::{OpenRequests, Place, RestoreState, Sequel, State};
use crate::log::LogError;
use crate::reader::stretch;
use crate::units::{Offset, PartitionId, TopicPartition};
use crate::view::error::ViewError;
use crate::write::append::now;

impl Restore<'_> {
    /// Reads the offsets and the saved states of the topics that exist.
    pub(super) fn read_destination(&self, names: &[&str]) -> anyhow::Result<Vec<Progress>> {
        let cluster = &self.remote.cluster;
        let metadata = cluster.metadata()?;
        let mut owners = Vec::new();
        let mut partitions = Vec::new();
        let mut all = Vec::from_iter(names.iter().map(|_| Progress::default()));
        for (index, &name) in names.iter().enumerate() {
            let Some(present) = metadata.topic(name) else { continue };
            partitions.extend(
                present
                    .partitions
                    .iter()
                    .map(|one| TopicPartition { topic: name.to_owned(), partition: one.id }),
            );
            owners.resize(partitions.len(), index);
            let saved = self.lock_state(name)?.read();
            let saved = if self.request.resume { saved? } else { saved.unwrap_or_default() };
            all[index].saved =
                saved.filter(|saved| saved.destination_id == present.id.map(|id| id.to_string()));
        }
        for ((owner, name), offsets) in
            owners.into_iter().zip(&partitions).zip(cluster.offset_ranges(&partitions)?)
        {
            all[owner].present.insert(name.partition, offsets);
        }
        Ok(all)
    }

    /// Returns the offsets of each lane that the destination lacks.
    pub(super) fn find_progress(
        &self,
        topics: &mut [TopicPlan],
        lanes: &[Lane],
        remarks: &mut Remarks,
    ) -> anyhow::Result<Vec<Range<Offset>>> {
        for topic in topics.iter_mut().filter(|topic| topic.progress.has_records() && !self.request.resume) {
            topic.is_refused = true;
            remarks.obstacles.push(format!(
                "{} has records; --resume continues an earlier restore, and --rename {}=NEW chooses another name",
                topic.name, topic.source.topic
            ));
        }
        let last_batches = lanes.iter().filter_map(|lane| {
            let last = topics[lane.topic].progress.saved.as_ref()?.partitions.get(&lane.partition())?.last?;
            Some((&lane.plan.snapshot, Offset(last.offset)..Offset(last.offset).next()))
        });
        stretch::prepare(last_batches)?;
        remarks.check_topics(topics, CREW, &|_, topic| {
            topic.progress.state = self.first_state(topic).map_err(|error| {
                // A failed read is no reason to give up the topic.
                let may_pass = error.is::<LogError>()
                    || error.is::<ViewError>()
                    || error.is::<ClientError>()
                    || error.is::<std::io::Error>();
                if may_pass { error } else { topic.dead_end(&format!("{error:#}")) }
            })?;
            Ok(())
        });
        remarks.obstacles.extend(self.catch_up(topics, lanes)?);
        for topic in topics.iter_mut().filter(|topic| !topic.is_refused) {
            topic.pass_deleted();
            remarks.faults.extend(topic.progress.state.left_out.iter().cloned());
            self.warn_of_expired_tombstones(topic);
            self.warn_of_late_retention(topic);
            self.warn_if_emptied(topic);
        }
        Ok(lanes.iter().map(|lane| topics[lane.topic].rest(lane.partition())).collect())
    }

    fn first_state(&self, topic: &TopicPlan) -> anyhow::Result<State> {
        let TopicPlan { source, extent, progress, .. } = topic;
        // The attempt that the user resumes may have run on another machine.
        let is_in_doubt = match &progress.saved {
            Some(saved) => saved.open_requests != OpenRequests::None,
            None => self.request.resume && !progress.present.is_empty(),
        };
        let mut state = State {
            source_id: source.topic_id()?,
            isolation: source.isolation.name().to_owned(),
            open_requests: if is_in_doubt { OpenRequests::OfAnotherProducer } else { OpenRequests::None },
            ..State::default()
        };
        if let Some(saved) =
            progress.saved.as_ref().filter(|saved| self.request.resume && self.fits(topic, saved, &state))
        {
            state = self.continued(topic, saved.clone())?.unwrap_or(state);
        }
        for (partition, Range { start: Offset(first), .. }) in extent.ranges.clone() {
            let present = progress.present.get(&partition).cloned().unwrap_or_default();
            let place =
                state.partitions.entry(partition).or_insert(Place { first, next: first, ..Place::default() });
            if !self.request.resume || self.request.keeps_offsets && place.records == 0 && present.is_empty()
            {
                place.first = place.first.min(first);
                place.next = place.next.min(first);
                place.start = present.end.0;
                place.end = present.end.0;
            }
            if place.records == 0 && place.end > present.end.0 {
                ensure!(
                    self.request.keeps_offsets,
                    "an earlier attempt has begun to write filler records, so add --keep-offsets"
                );
                bail!("other producers have written to partition {partition} between its filler records");
            }
        }
        Ok(state)
    }

    /// Whether a saved state describes the first records of this restore. Otherwise the records themselves have to tell.
    fn fits(&self, topic: &TopicPlan, saved: &State, new: &State) -> bool {
        let Some(old) = &saved.restore else { return false };
        let own = self.restore_state(topic, 0);
        let has_same_ids = |(old, own): (&Sequel, &Sequel)| match (&old.new_ids, &own.new_ids) {
            (Some(old), Some(own)) => own.iter().all(|(id, new)| old.get(id).is_none_or(|old| old == new)),
            (old, own) => old == own,
        };
        let is_within = |(partition, place): (&PartitionId, &Place)| {
            topic
                .extent
                .ranges
                .get(partition)
                .is_some_and(|offsets| place.first <= offsets.start.0 && place.next <= offsets.end.0)
        };
        let is_later =
            new.source_id.is_some() && old.sequel.as_ref().zip(own.sequel.as_ref()).is_some_and(has_same_ids);
        saved.source_id == new.source_id
            && saved.isolation == new.isolation
            && (old.variant == own.variant || is_later && saved.partitions.iter().all(is_within))
    }

    /// Checks that the source goes on from a saved state. Returns `None` if its map of offsets is lost.
    fn continued(&self, topic: &TopicPlan, mut state: State) -> anyhow::Result<Option<State>> {
        let RestoreState { map_bytes, sequel, .. } = state.restore.clone().unwrap_or_default();
        let map = OffsetMap::beside(&self.lock_state(&topic.name)?).context("opening the map of offsets")?;
        if !map.has(map_bytes) {
            return Ok(None);
        }
        if state.foreign_records() > 0 {
            bail!("other producers have written to it during an earlier attempt");
        }
        let plans = topic.source.plan(topic.source.views()?.into_iter().map(|view| (view, None)))?;
        check_not_truncated(&topic.source, &plans, &mut state, self.observer)?;
        let open = sequel.unwrap_or_default().open_transactions;
        let mut restored = restored_behind(&open, &state, &map)?;
        for plan in plans {
            let partition = plan.snapshot.partition.name.partition;
            let Some((first, place)) = open.get(&partition).zip(state.partitions.get_mut(&partition)) else {
                continue;
            };
            let spans = restored.remove(&partition).unwrap_or_default();
            let end = spans.last().map_or(*first, |last| last.end);
            if first.0.max(place.first) < plan.offsets.start.min(end).0 {
                self.observer.warn(format!("{}/{partition}: the source has deleted the start of the transaction that was left out at offset {first}", topic.name));
            }
            let mut missed = None;
            stretch::read(&plan.snapshot, plan.offsets.start.max(*first)..end, |_, record| {
                let span = spans.get(spans.partition_point(|span| span.end <= record.offset));
                missed = span.filter(|span| span.start > record.offset).map(|_| record.offset);
                if missed.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
            if let Some(offset) = missed {
                bail!(
                    "the transaction at offset {offset} of partition {partition} has committed since the \
                     records after it were restored. To avoid that, use --interim in all attempts but the \
                     last"
                );
            }
            place.next = place.next.min(end.0).max(place.first);
        }
        Ok(Some(state))
    }

    /// Returns the part of the saved state that only a restore has.
    pub(super) fn restore_state(&self, topic: &TopicPlan, map_bytes: u64) -> RestoreState {
        let TopicPlan { source, extent, target, new_ids, .. } = topic;
        let catalog = &self.source.source;
        let origin = catalog.backup().map_or_else(|| catalog.spec.clone(), |run| run.identity());
        let mut variant = vec![origin, source.topic.clone()];
        variant.extend(self.request.from.map(|from| format!("from {}", from.0)));
        variant.extend(self.request.to.map(|to| format!("to {}", to.0)));
        variant.extend(new_ids.iter().map(|(old, new)| format!("{old}={new}")));
        let mut open_transactions = BTreeMap::new();
        for (partition, first) in &extent.open_transactions {
            variant.push(format!("{}/{partition}:{first}", source.topic));
            open_transactions
                .entry(*partition)
                .and_modify(|other| *other = *first.min(other))
                .or_insert(*first);
        }
        let new_ids = self
            .request
            .registers_schemas
            .then(|| new_ids.iter().map(|(old, new)| (old.to_string(), *new)).collect());
        let sequel = Some(Sequel { loading: target.loading.clone(), open_transactions, new_ids });
        RestoreState { variant: variant.join(", "), map_bytes, configs: target.configs.clone(), sequel }
    }

    /// The plan counts only the records that the source still has, and a longer retention brings no deleted record back.
    fn warn_of_late_retention(&self, topic @ TopicPlan { name, target, progress, .. }: &TopicPlan) {
        let is_changed =
            changes(&target.present, &target.configs).keys().any(|name| name.starts_with("retention."));
        let Cleanup { retention_ms, retention_bytes, .. } = target.cleanup();
        if topic.is_judged_anew() && retention_ms.or(retention_bytes).is_some() {
            self.observer.warn(format!(
                "{name} gets another retention now, which may delete the records that it has already"
            ));
        }
        if self.request.resume
            && is_changed
            && progress.present.iter().any(|(id, offsets)| {
                progress.state.partitions.get(id).is_some_and(|place| offsets.start.0 > place.start)
            })
        {
            self.observer.warn(format!(
                "{name} has deleted records already. Only a restore into a new topic brings all of them back"
            ));
        }
    }

    /// A saved state counts records as restored even if the destination has deleted them since.
    fn warn_if_emptied(&self, topic @ TopicPlan { name, extent, progress, .. }: &TopicPlan) {
        let skips_records = extent.ranges.iter().any(|(id, offsets)| offsets.start < topic.rest(*id).start);
        if skips_records && progress.state.records() > 0 && !progress.has_records() {
            self.observer.warn(format!("{name} has deleted all records of the earlier attempts. Only a restore without --resume loads them again"));
        }
    }

    /// The cleaner may have removed tombstones that no attempt has seen. The load judges the cases that depend on the records.
    fn warn_of_expired_tombstones(&self, topic: &mut TopicPlan) {
        let time = topic.source.saved_at().unwrap_or_else(now);
        let compacts = Cleanup::of(&topic.description).unwrap_or_else(|| topic.target.cleanup()).compacts;
        let limit = topic.source_config("delete.retention.ms").and_then(|ms| ms.parse().ok()).unwrap_or(0);
        let has_news = topic.offsets() > 0;
        let state = &mut topic.progress.state;
        if state.records() == 0 {
            state.caught_up_ms = Some(time.0);
        } else if compacts && has_news && state.caught_up_ms.is_none_or(|then| time.0.abs_diff(then) > limit)
        {
            state.run.doubts_tombstones = true;
            self.observer.warn(format!(
                "{}: if more than delete.retention.ms has passed between the last attempt's source and this \
                 one, deleted keys may keep their values. A new restore would be exact",
                topic.name
            ));
        }
    }
}

impl TopicPlan {
    /// Returns the obstacle for a topic that `--resume` can't complete.
    pub(super) fn dead_end(&self, cause: &str) -> anyhow::Error {
        anyhow::anyhow!(
            "{cause}. Restore the topic from the start with --rename {}=NEW, or delete it in the destination first; {}",
            self.source.topic,
            self.exclusion()
        )
    }

    /// Goes on behind the offsets that the source has deleted since the last attempt.
    fn pass_deleted(&mut self) {
        let State { partitions, left_out, .. } = &mut self.progress.state;
        for (partition, Range { start, .. }) in &self.extent.ranges {
            let Some(place) = partitions.get_mut(partition).filter(|place| place.next < start.0) else {
                continue;
            };
            let name = TopicPartition { topic: self.source.topic.clone(), partition: *partition };
            if !is_purged(&name, *start, &self.commits) {
                left_out.insert(format!(
                    "{}/{partition}: retention has deleted the offsets {}..{start} first",
                    name.topic, place.next
                ));
            }
            place.next = start.0;
        }
    }
}

/// Returns the source's offsets that a state has restored behind the first open transaction of their partition.
fn restored_behind(
    open: &BTreeMap<PartitionId, Offset>,
    state: &State,
    map: &OffsetMap,
) -> std::io::Result<BTreeMap<PartitionId, Vec<Range<Offset>>>> {
    let mut restored = BTreeMap::<_, Vec<_>>::new();
    map.for_each(|span| {
        let is_counted =
            state.partitions.get(&span.partition).is_some_and(|place| span.new_start.0 < place.end);
        if is_counted && open.get(&span.partition).is_some_and(|first| span.old.end > *first) {
            restored.entry(span.partition).or_default().push(span.old);
        }
        Ok(())
    })?;
    Ok(restored)
}
