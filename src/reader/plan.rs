//! Decides where each partition begins and ends, and finds the gaps that are known before reading.

use std::convert::Infallible;
use std::ops::Range;
use std::sync::Arc;

use crate::catalog::Tree;
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::log::keys::Ranges;
use crate::log::partition::{Partition, look_at_all};
use crate::log::source::live::Detail;
use crate::opened::source::Opened;
use crate::opened::topic_gaps::{self, AskedRange};
use crate::reader::bounds::Bound;
use crate::reader::overtaking::Overtaking;
use crate::reader::piece::{NO_END, Piece};
use crate::threads::side_by_side::Crew;
use crate::units::Offset;
use crate::view::find::key_search::KeySearch;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;
use crate::view::scope::Isolation;

/// The records that a caller wants of one partition.
pub(crate) struct Wanted {
    pub(crate) view: Arc<PartitionView>,
    pub(crate) isolation: Isolation,
    /// See [`Snapshot::past_open_transactions`].
    pub(crate) passes_open_transactions: bool,
    pub(crate) from: Option<Bound>,
    pub(crate) to: Option<Bound>,
    /// The caller may need only a few of these records. Then a tiered store is spared the requests for its other uploads.
    pub(crate) few: Option<Few>,
}

/// A number of records at one end of a range.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Few {
    First(u64),
    Last(u64),
}

/// The offsets to read of one partition.
pub(crate) struct Plan {
    pub(crate) snapshot: Snapshot,
    /// The wanted offsets that the log has now.
    pub(crate) offsets: Range<Offset>,
    /// The wanted end, which may lie beyond the log.
    pub(crate) limit: Offset,
    /// `None` if the end is fixed, as when the user has named it.
    pub(crate) overtaking: Option<Overtaking>,
    pub(crate) gaps: Vec<Gap>,
    /// See [`use_key_index`].
    pub(crate) key_search: Option<Arc<KeySearch>>,
}

/// Lets the pieces of these plans skip batches without this key. Only for a caller that needs no other record, and no marker.
pub(crate) fn use_key_index<'a>(plans: impl Iterator<Item = &'a mut Plan>, key: &[u8]) {
    let plans = Vec::from_iter(plans.filter(|plan| !plan.offsets.is_empty()));
    let searches = KeySearch::in_all(&Vec::from_iter(plans.iter().map(|plan| &plan.snapshot)), key);
    plans.into_iter().zip(searches).for_each(|(plan, search)| plan.key_search = search);
}

/// Plans all partitions in a few round trips. A partition that can't be read has a gap in the place of its plan.
pub(crate) fn plan(opened: &Opened, wanted: &[Wanted]) -> Vec<Result<Plan, Gap>> {
    plan_after(opened, wanted, |_| Ok(()))
}

/// Like [`plan`], but waits for the current ends of a live cluster. Otherwise those of an earlier plan may be used.
pub(crate) fn plan_anew(opened: &Opened, wanted: &[Wanted]) -> Vec<Result<Plan, Gap>> {
    wanted.iter().for_each(|one| one.view.partition.forget_end());
    plan_after(opened, wanted, |partition| partition.confirm_end(None))
}

fn plan_after(
    opened: &Opened,
    wanted: &[Wanted],
    wait: fn(&Partition) -> Result<(), LogError>,
) -> Vec<Result<Plan, Gap>> {
    if wanted.is_empty() {
        return Vec::new();
    }
    let mut by_detail: Vec<(Detail, Vec<&Partition>)> = Vec::new();
    for one in wanted {
        for detail in one.from.into_iter().chain(one.to).map(Bound::detail).chain([one.isolation.detail()]) {
            match by_detail.iter_mut().find(|(known, _)| *known == detail) {
                Some((_, partitions)) => partitions.push(&one.view.partition),
                None => by_detail.push((detail, vec![&one.view.partition])),
            }
        }
    }
    by_detail.into_iter().for_each(|(detail, partitions)| look_at_all(partitions, detail));
    let tree = opened.source.tree();
    let plan_one = |one: &Wanted| {
        let failed =
            |error: LogError| Gap::at(one.view.partition.origin.path(), Cause::Unreadable, error.to_string());
        wait(&one.view.partition).map_err(failed)?;
        let mut plan = one.plan(&tree).map_err(failed)?;
        if let Some(run) = opened.source.backup()
            && one.begins_before_log(&plan).map_err(failed)?
            && run.lacks_older_records(&one.view.partition.name)
        {
            plan.gaps.push(run.history_advice());
        }
        Ok(plan)
    };
    let mut plans = Vec::new();
    // After `DeleteRecords`, a broker's answer about a time is checked with requests for that one partition.
    let has_time =
        |one: &Wanted| one.from.into_iter().chain(one.to).any(|bound| matches!(bound, Bound::Time(_)));
    let may_wait =
        opened.source.read_cost().is_far() && !opened.source.has_far_files() && wanted.iter().any(has_time);
    let crew = if may_wait { Crew::FOR_REQUESTS } else { super::rounds::crew(opened, wanted.len()) };
    let Ok(()) = crew.each(wanted, plan_one, |plan| {
        plans.push(plan);
        Ok::<(), Infallible>(())
    });
    plans
}

impl Wanted {
    /// All records of a partition.
    pub(crate) const fn all(view: Arc<PartitionView>, isolation: Isolation) -> Self {
        Self { view, isolation, passes_open_transactions: false, from: None, to: None, few: None }
    }

    /// The records that a restore would take.
    pub(crate) fn committed(view: &Arc<PartitionView>) -> Self {
        Self { passes_open_transactions: true, ..Self::all(view.clone(), Isolation::ReadCommitted) }
    }

    pub(crate) fn snapshot(&self) -> Result<Snapshot, LogError> {
        let snapshot = self.view.snapshot(self.isolation)?;
        Ok(if self.passes_open_transactions { snapshot.past_open_transactions() } else { snapshot })
    }

    fn plan(&self, tree: &Tree) -> Result<Plan, LogError> {
        // The watch has to begin before the end is taken, or it would miss a compaction in between.
        let may_go_on = self.to.is_none() && !self.passes_open_transactions;
        let overtaking = may_go_on.then(|| Overtaking::watch(&self.view.partition));
        let snapshot = self.snapshot()?;
        let from = self.from.map_or(Ok(Offset(0)), |from| from.offset(&snapshot))?;
        let limit = match self.to {
            // Lost records behind the log may be older than a time that no record reaches.
            Some(Bound::Time(time)) => snapshot.first_at(time)?.unwrap_or(NO_END),
            Some(bound @ (Bound::Offset(_) | Bound::Commit(_))) => bound.offset(&snapshot)?,
            Some(Bound::Latest) | None => NO_END,
        };
        let Range { start: from, end: limit } = self.narrowed(&snapshot, from..limit)?;
        if snapshot.partition.compare_uploads(from.plus(-1)..limit)? {
            return self.plan(tree);
        }
        let start = snapshot.start()?;
        let offsets = start.max(from)..snapshot.end()?.min(limit);
        let mut asked = AskedRange {
            offsets: from..limit,
            since: None,
            is_fixed: false,
            passes_open_transactions: self.passes_open_transactions,
        };
        if let Some(Bound::Time(time)) = self.from {
            // Before the log, another copy may have records of that time.
            if from > start { asked.since = Some(time) } else { asked.offsets.start = Offset(0) }
        }
        let mut gaps = topic_gaps::known_before(tree, &snapshot, &asked)?;
        gaps.extend(self.doubt_about_bounds(&snapshot)?);
        gaps.extend(self.doubt_about_offsets(&snapshot)?);
        if let Some(Bound::Time(time)) = self.to {
            gaps.extend(snapshot.unsearched_uploads(time)?);
        }
        if offsets.is_empty() && !asked.offsets.is_empty() {
            gaps.extend(snapshot.gaps_after(&asked.offsets)?);
        }
        let overtaking = overtaking.filter(|_| limit == NO_END);
        // The listing would keep segments in memory until all partitions are read.
        Ok(Plan { snapshot: snapshot.listed_anew(), offsets, limit, overtaking, gaps, key_search: None })
    }

    fn narrowed(
        &self,
        snapshot: &Snapshot,
        Range { start, end }: Range<Offset>,
    ) -> Result<Range<Offset>, LogError> {
        let is_store = snapshot.is_in_far_store()?;
        Ok(match self.few.filter(|_| is_store) {
            Some(Few::First(count)) => {
                let next = snapshot.nth_at(start, count)?;
                start..next.map_or(end, |next| next.min(end))
            }
            Some(Few::Last(count)) if end == NO_END => {
                snapshot.nth_from_end(count)?.map_or(start, |first| first.max(start))..end
            }
            Some(Few::Last(_)) | None => start..end,
        })
    }

    /// Whether the user has named a range that reaches back before the first record.
    fn begins_before_log(&self, plan: &Plan) -> Result<bool, LogError> {
        let snapshot = plan.snapshot.listed_anew();
        match self.from {
            Some(Bound::Offset(from) | Bound::Commit(Some(from))) => Ok(from < snapshot.start()?),
            Some(Bound::Time(_)) => snapshot.has_nothing_before(plan.offsets.start),
            Some(Bound::Latest | Bound::Commit(None)) => Ok(false),
            None => Ok(self.to.is_some()),
        }
    }

    /// Kafka's own tools take times as bare numbers. As an offset, such a number chooses all records or none.
    fn doubt_about_offsets(&self, snapshot: &Snapshot) -> Result<Option<Gap>, LogError> {
        let mut bounds = self.from.into_iter().chain(self.to);
        let Some(offset) = bounds.find_map(Bound::offset_like_time) else { return Ok(None) };
        let is_far_beyond = (1..offset.0 / 2).contains(&snapshot.end()?.0);
        let text =
            format!("offset {offset} is far past the log end offset; if it is a timestamp, write @{offset}");
        Ok(is_far_beyond.then(|| Gap::at(snapshot.partition.name.topic.as_ref(), Cause::Unexplained, text)))
    }

    /// The warning names only the topic, so that it is given once for a thousand partitions.
    fn doubt_about_bounds(&self, snapshot: &Snapshot) -> Result<Option<Gap>, LogError> {
        let text = match (self.from, self.to) {
            (Some(Bound::Commit(None)), _) | (_, Some(Bound::Commit(None)))
                if snapshot.start()? < snapshot.end()? =>
            {
                "the group has no committed offset in some partitions, so all their records count as unread"
            }
            (Some(Bound::Offset(from)), _) => return snapshot.deleted_start(from),
            (Some(Bound::Commit(Some(commit))), _) if commit < snapshot.start()? => {
                "retention has deleted records that the group has not read"
            }
            (Some(Bound::Commit(Some(commit))), _) if commit > snapshot.partition.log_end()? => {
                "a committed offset of the group is past the log end offset"
            }
            _ => return Ok(None),
        };
        Ok(Some(Gap::at(snapshot.partition.name.topic.as_ref(), Cause::Unexplained, text)))
    }
}

impl Plan {
    /// See [`Piece::skips`].
    pub(crate) fn skips(&self) -> &Ranges {
        self.key_search.as_ref().map_or(Ranges::NONE, |search| &search.skips)
    }

    /// Names the wanted offsets that `read_committed` can't show yet.
    pub(crate) fn behind_open_transaction(&self) -> Option<Gap> {
        let end = Snapshot::new(self.snapshot.view().clone()).end().ok()?.min(self.limit);
        let text = format!(
            "the offsets from {} on are held back by an open transaction, or were just written",
            self.offsets.end
        );
        (self.offsets.end < end)
            .then(|| Gap::at(self.snapshot.partition.origin.path(), Cause::Unexplained, text))
    }

    /// Returns the piece that reads the offsets; `None` if there are none.
    pub(crate) fn into_piece(self, lane: usize) -> Option<Piece> {
        (!self.offsets.is_empty())
            .then(|| Piece::new(lane, self.snapshot, self.offsets, self.limit).searching(self.key_search))
    }

    /// Like [`Self::into_piece`], but an open end moves if the cleaner [overtakes](super::overtaking) the reader.
    pub(crate) fn into_whole_piece(mut self, lane: usize) -> Option<Piece> {
        let overtaking = self.overtaking.take();
        let mut piece = self.into_piece(lane)?;
        piece.overtaking = overtaking;
        Some(piece)
    }

    /// See [`Piece::into_later_window`]. The plan's own end is fixed afterwards.
    pub(crate) fn take_later_window(&mut self, lane: usize) -> Option<Piece> {
        let mut whole = self.window(lane, self.offsets.clone());
        whole.overtaking = self.overtaking.take().filter(|_| !self.offsets.is_empty());
        whole.into_later_window()
    }

    /// Returns a piece that reads only some of the offsets.
    pub(crate) fn window(&self, lane: usize, offsets: Range<Offset>) -> Piece {
        Piece::new(lane, self.snapshot.clone(), offsets.clone(), offsets.end)
            .searching(self.key_search.clone())
    }

    /// Returns a piece that goes on with new records.
    pub(crate) fn into_endless_piece(self, lane: usize) -> Piece {
        Piece::new(lane, self.snapshot, self.offsets.start..NO_END, NO_END).searching(self.key_search)
    }
}

/// Returns the number of offsets in a range.
pub(crate) fn count(offsets: &Range<Offset>) -> u64 {
    offsets.end.max(offsets.start).0.abs_diff(offsets.start.0)
}

/// Divides a range into `parts` ranges whose lengths differ by one at most.
pub(crate) fn equal_parts(offsets: Range<Offset>, parts: u64) -> impl Iterator<Item = Range<Offset>> {
    let len = u128::from(count(&offsets));
    let start_of = move |part: u64| offsets.start.plus((len * u128::from(part) / u128::from(parts)) as i64);
    (0..parts).map(move |part| start_of(part)..start_of(part + 1))
}
