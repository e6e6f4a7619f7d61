//! Decides where each partition of a copy begins and ends.

use anyhow::bail;

use super::continuity;
use super::state::{OpenRequests, Place, State};
use super::writing::Transfer;
use crate::log::gap::{Deletions, Gap};
use crate::reader::bounds::Bound;
use crate::reader::late_ends;
use crate::reader::piece::Piece;
use crate::reader::plan::{Plan, count};
use crate::units::{Offset, PartitionId, Period, TopicPartition};
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::Isolation;
use crate::write::append::now;
use crate::write::append::topic_log::TopicLog;

impl Transfer<'_> {
    /// Returns the state of a new copy, or of the earlier one as the destination shows it.
    pub(super) fn first_state(&self) -> anyhow::Result<State> {
        let log = &self.plain_log()?;
        let (topic, isolation) = (self.topic, self.source.isolation.name().to_owned());
        let new = State {
            source_id: self.source.topic_id()?,
            destination_id: self.destination.topic_id(topic)?,
            from: self.request.from.clone(),
            // A restore takes ranges of offsets, so that the commits of groups keep their meaning.
            period: self.source.bounds.period().filter(|_| self.restoring.is_none()),
            isolation,
            condition: self.source.condition.words(),
            open_requests: self.open_requests_before_new_copy(),
            ..State::default()
        };
        if !self.request.resume {
            let mut state = State { caught_up_ms: Some(now().0), ..new };
            self.add_partitions(&mut state, Some(log))?;
            if !self.request.append
                && state.partitions.values().any(|place| place.end > 0)
                && self.has_records(&state)?
            {
                bail!(
                    "{topic}: the destination has records; --resume continues an earlier copy, and --append writes after them"
                );
            }
            return Ok(state);
        }
        let end = new.period.map_or(Period::ALL.to, |period| period.to);
        let mut state = match self.saved_state(new.destination_id.as_deref())? {
            Some(saved) if saved.source_id != new.source_id => {
                bail!(
                    "{}: the source's topic id has changed since the earlier copy; copy it into a new topic",
                    self.source.topic
                )
            }
            Some(saved)
                if saved.isolation != new.isolation || new.from.is_some() && saved.from != new.from =>
            {
                bail!(
                    "the earlier copy had isolation={} and --from {}; --resume needs the same options",
                    saved.isolation,
                    saved.from.as_deref().unwrap_or("earliest")
                )
            }
            Some(saved) if saved.condition != new.condition => {
                let flags = if saved.condition.is_empty() {
                    "no --key and no --where".to_owned()
                } else {
                    saved.condition.join(" ")
                };
                bail!("the earlier copy had {flags}; --resume needs the same options")
            }
            Some(saved) => saved,
            None => new,
        };
        self.add_partitions(&mut state, None)?;
        let counted = state.records();
        if !self.is_new_topic {
            self.catch_up(log, &mut state)?;
        }
        state.move_end(end)?;
        // Records behind a copy that has ended in order show an attempt of which its state knows nothing.
        if state.records() > counted && state.open_requests == OpenRequests::None {
            state.open_requests = OpenRequests::OfAnotherProducer;
        }
        if state.records() == 0 {
            state.caught_up_ms = Some(now().0);
        }
        Ok(state)
    }

    fn open_requests_before_new_copy(&self) -> OpenRequests {
        let is_in_doubt = match self.file.read() {
            _ if self.is_new_topic => false,
            Ok(Some(saved)) => saved.open_requests != OpenRequests::None,
            // The attempt that the user resumes may have run on another machine.
            Ok(None) => self.request.resume,
            Err(_) => true,
        };
        if is_in_doubt { OpenRequests::OfAnotherProducer } else { OpenRequests::None }
    }

    /// Adds the source's partitions that the state lacks. They begin at the end of `behind`, or else at offset 0 of the copy.
    pub(super) fn add_partitions(&self, state: &mut State, behind: Option<&TopicLog>) -> anyhow::Result<()> {
        let mut views = self.source.views()?;
        // A partition that is added to the source later has only new records.
        let from = |view: &PartitionView| {
            self.source.bounds.of(&view.partition.name)[0].filter(|_| state.partitions.is_empty())
        };
        views.retain(|view| !state.partitions.contains_key(&view.partition.name.partition));
        let ids: Vec<_> = views.iter().map(|view| view.partition.name.partition).collect();
        let plans = self.source.plan(views.iter().map(|view| (view.clone(), from(view))))?;
        let starts = behind.map_or_else(|| Ok(vec![Offset(0); ids.len()]), |log| log.ends(&ids))?;
        for ((id, plan), Offset(start)) in ids.into_iter().zip(plans).zip(starts) {
            let Offset(first) = plan.offsets.start;
            state.partitions.insert(id, Place { first, next: first, start, end: start, ..Place::default() });
            self.note_gaps(Some(id), &plan.gaps, state);
        }
        Ok(())
    }

    pub(super) fn note_gaps(&self, id: Option<PartitionId>, gaps: &[Gap], state: &mut State) {
        for gap in gaps {
            if let Some((partition, offsets)) = id.zip(gap.deleted_offsets()) {
                state.add_deleted(&TopicPartition { topic: self.source.topic.clone(), partition }, offsets);
                continue;
            }
            match self.source.status_of(gap) {
                0 if gap.is_logged => {}
                0 => state.run.warn(&gap.to_string(), self.observer),
                _ => state.add_gap(id, gap),
            }
        }
    }

    /// Whether retention has left any record in the partitions that the copy writes to.
    fn has_records(&self, state: &State) -> anyhow::Result<bool> {
        let opened = self.destination.open_for_reading()?;
        for view in opened.views_of(self.topic)? {
            let end = state.partitions.get(&view.partition.name.partition).map_or(0, |place| place.end);
            if end > 0 && view.partition.log_start()?.0 < end {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the partitions to read, and the number of their offsets. Notes the records that the copy will lack.
    pub(super) fn pieces(&self, state: &mut State) -> anyhow::Result<(Vec<Piece>, u64)> {
        let source = self.source;
        self.note_gaps(None, &source.gaps(), state);
        let starts = source.views()?.into_iter().filter_map(|view| {
            let next = state.partitions.get(&view.partition.name.partition)?.next;
            Some((view, Some(Bound::Offset(Offset(next)))))
        });
        let mut plans = source.plan_during(state.period, starts)?;
        for Plan { snapshot, beyond, .. } in &plans {
            let place = state.partitions.entry(snapshot.partition.name.partition).or_default();
            let later = beyond.as_ref().map(|beyond| beyond.offsets.start.0.max(place.first));
            place.first_later = place.first_later.filter(|known| *known < place.next).or(later);
        }
        // The copy must not pass later records without need, since --resume may want them.
        late_ends::fix_ends(&source.opened, plans.iter_mut());
        plans.iter().try_for_each(|plan| source.check(&plan.gaps))?;
        continuity::check_not_truncated(source, &plans, state, self.observer)?;
        let mut pieces = Vec::new();
        let mut offsets = 0;
        let mut expired = Deletions::default();
        for (lane, plan) in plans.into_iter().enumerate() {
            let id = plan.snapshot.partition.name.partition;
            let start = plan.offsets.start;
            let place = state.partitions.entry(id).or_default();
            if place.next < start.min(plan.limit).0 {
                let deleted = Offset(place.next)..start;
                place.next = start.0;
                // A running source goes on deleting between the plan of a restore and its first record.
                if self.restoring.is_some() && place.records == 0 {
                    expired.add(&plan.snapshot.partition.name, deleted);
                } else {
                    state.add_deleted(&plan.snapshot.partition.name, deleted);
                }
            }
            self.note_gaps(Some(id), &plan.gaps, state);
            self.note_open_transaction(&plan.snapshot, plan.limit, state)?;
            offsets += count(&plan.offsets);
            pieces.extend(if source.follows {
                Some(plan.into_endless_piece(lane))
            } else {
                plan.into_whole_piece(lane)
            });
        }
        if let Some(warning) = expired.message("copied") {
            self.observer.warn(warning);
        }
        self.note_origins(&pieces, state);
        Ok((pieces, offsets))
    }

    fn note_open_transaction(
        &self,
        snapshot: &Snapshot,
        limit: Offset,
        state: &mut State,
    ) -> anyhow::Result<()> {
        if self.source.follows || self.source.isolation == Isolation::ReadUncommitted {
            return Ok(());
        }
        let (stable, end) =
            (snapshot.end()?, snapshot.with_isolation(Isolation::ReadUncommitted)?.end()?.min(limit));
        // In a live cluster, the end may also have moved since the snapshot.
        if stable < end && (!self.source.is_live() || snapshot.partition.known_last_stable()? == Some(stable))
        {
            let name = &snapshot.partition.name;
            let note = format!(
                "{}/{}: the offsets {stable}..{end} come after an open transaction",
                name.topic, name.partition
            );
            if self.source.is_live() {
                state.run.warn(&format!("{note}; --resume copies them once it has ended"), self.observer);
            } else {
                state
                    .run
                    .unavailable
                    .insert(format!("{note}; -o isolation=read_uncommitted copies all records"), None);
            }
        }
        Ok(())
    }
}
