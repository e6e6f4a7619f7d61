//! Decides where each partition of a copy begins and ends.

use anyhow::bail;

use super::reading::Lane;
use super::resume;
use super::state::{Place, State};
use super::writing::Transfer;
use crate::cli::mount;
use crate::log::append::topic_log::TopicLog;
use crate::units::Offset;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::Isolation;

impl Transfer<'_> {
    /// Returns the state of a new copy, or of the earlier one as the destination shows it.
    pub(super) fn first_state(&self, log: &TopicLog) -> anyhow::Result<State> {
        let (topic, isolation) = (self.topic, self.source.isolation.name().to_owned());
        let new = State {
            source_id: self.source.topic_id()?,
            destination_id: self.destination.topic_id(topic)?,
            from: self.args.from.clone(),
            isolation,
            is_answered: true,
            ..State::default()
        };
        if !self.args.resume {
            let mut state = new;
            self.add_partitions(&mut state, Some(log))?;
            if !self.args.append
                && state.partitions.values().any(|place| place.end > 0)
                && self.has_records(&state)?
            {
                bail!(
                    "{topic}: the destination has records; --resume goes on with an earlier copy, and --append writes behind them"
                );
            }
            return Ok(state);
        }
        let mut state = match self.file.read()?.filter(|saved| saved.destination_id == new.destination_id) {
            Some(saved) if saved.source_id != new.source_id => {
                bail!("{}: the source is another topic of this name now", self.source.topic)
            }
            Some(saved)
                if saved.isolation != new.isolation || new.from.is_some() && saved.from != new.from =>
            {
                bail!(
                    "the earlier copy had isolation={} and --from {}",
                    saved.isolation,
                    saved.from.as_deref().unwrap_or("earliest")
                )
            }
            Some(saved) => saved,
            None => new,
        };
        self.add_partitions(&mut state, None)?;
        let counted = state.records();
        resume::catch_up(self.source, self.destination, log, &mut state)?;
        // Records that the state has not counted show an attempt of which it knows nothing.
        state.is_answered &= state.records() == counted;
        Ok(state)
    }

    /// Adds the source's partitions that the state lacks. They begin at the end of `behind`, or else at offset 0 of the copy.
    pub(super) fn add_partitions(&self, state: &mut State, behind: Option<&TopicLog>) -> anyhow::Result<()> {
        let mut views = self.source.views()?;
        // A partition that is added to the source later has only new records.
        let from = self.source.from.filter(|_| state.partitions.is_empty());
        views.retain(|view| !state.partitions.contains_key(&view.partition.name.partition));
        let (snapshots, ids) = (
            self.source.snapshots(&views)?,
            views.iter().map(|view| view.partition.name.partition).collect::<Vec<_>>(),
        );
        let zeros = || Ok(vec![Offset(0); ids.len()]);
        let firsts = from.map_or_else(zeros, |from| anyhow::Ok(from.offsets(&snapshots)?))?;
        let starts = behind.map_or_else(zeros, |log| Ok(log.ends(&ids)?))?;
        for (((id, snapshot), first), Offset(start)) in ids.iter().zip(&snapshots).zip(firsts).zip(starts) {
            let Offset(first) = first.max(snapshot.start()?);
            state.partitions.insert(*id, Place { first, next: first, start, end: start, ..Place::default() });
        }
        Ok(())
    }

    /// Whether retention has left any record in the partitions that the copy writes to.
    fn has_records(&self, state: &State) -> anyhow::Result<bool> {
        let fs = mount::open(self.destination.spec, self.destination.config)?;
        for view in fs.views_of(self.topic)? {
            let end = state.partitions.get(&view.partition.name.partition).map_or(0, |place| place.end);
            if end > 0 && view.partition.log_start()?.0 < end {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the partitions to read, and the number of their offsets. Notes the records that the copy will lack.
    pub(super) fn lanes(&self, state: &mut State) -> anyhow::Result<(Vec<Lane>, u64)> {
        let (source, topic) = (self.source, &self.source.topic);
        let mut views = source.views()?;
        views.retain(|view| state.partitions.contains_key(&view.partition.name.partition));
        let count = if source.partition.is_some() { 0 } else { source.partition_count()? };
        let is_missing =
            |id: &_| views.binary_search_by_key(id, |view| view.partition.name.partition).is_err();
        state.unavailable.extend(
            (0..count).filter(is_missing).map(|id| format!("{topic}/{id}, which the source doesn't hold")),
        );
        let snapshots = source.snapshots(&views)?;
        let mut limits =
            source.to.map(|to| to.offsets(&snapshots)).transpose()?.unwrap_or_default().into_iter();
        let (mut lanes, mut offsets) = (Vec::new(), 0);
        for snapshot in snapshots {
            let id = snapshot.partition.name.partition;
            let (start, visible_end, limit) =
                (snapshot.start()?, snapshot.end()?, limits.next().unwrap_or(Offset(i64::MAX)));
            let place = state.partitions.entry(id).or_default();
            if place.records > 0 && Offset(place.next) > snapshot.partition.log_end()? {
                bail!(
                    "{topic}/{id}: the source has lost records that are copied, up to offset {}",
                    place.next
                );
            }
            if place.next < start.min(limit).0 {
                state.left_out.insert(format!(
                    "{topic}/{id}: retention has deleted the offsets {}..{start} first",
                    place.next
                ));
                place.next = start.0;
            }
            let (next, end) = (Offset(place.next), visible_end.min(limit).max(Offset(place.next)));
            self.note_open_transaction(&snapshot, limit, state)?;
            offsets += end.0.abs_diff(next.0);
            lanes.push(Lane::new(source, snapshot, next, (!self.args.follow).then_some(end)));
        }
        Ok((lanes, offsets))
    }

    fn note_open_transaction(
        &self,
        snapshot: &Snapshot,
        limit: Offset,
        state: &mut State,
    ) -> anyhow::Result<()> {
        if self.args.follow || self.source.isolation == Isolation::ReadUncommitted {
            return Ok(());
        }
        let (stable, end) =
            (snapshot.end()?, snapshot.with_isolation(Isolation::ReadUncommitted)?.end()?.min(limit));
        // In a live cluster, the end may also have moved since the snapshot.
        if stable < end && (!self.source.is_live() || snapshot.partition.known_last_stable()? == Some(stable))
        {
            let name = &snapshot.partition.name;
            let note = format!(
                "{}/{}: the offsets {stable}..{end} lie behind an open transaction",
                name.topic, name.partition
            );
            if self.source.is_live() {
                eprintln!("topicfs: {note}; --resume copies them after it has ended");
            } else {
                state.unavailable.insert(format!("{note}; -o isolation=read_uncommitted copies all records"));
            }
        }
        Ok(())
    }
}
