//! Decides where each partition begins and ends, and finds the gaps that are known before reading.

use std::convert::Infallible;
use std::ops::Range;
use std::sync::Arc;

use crate::catalog::Tree;
use crate::format::record::TimestampType;
use crate::log::LogError;
use crate::log::gap::{Cause, Gap};
use crate::log::keys::Ranges;
use crate::log::partition::{Partition, look_at_all};
use crate::log::source::live::Detail;
use crate::opened::source::Opened;
use crate::opened::topic_gaps::{self, AskedRange};
use crate::reader::bounds::Bound;
use crate::reader::late::Beyond;
use crate::reader::overtaking::Overtaking;
use crate::reader::piece::{NO_END, Piece};
use crate::threads::side_by_side::Crew;
use crate::units::{Offset, Period, Timestamp};
use crate::view::find::key_search::KeySearch;
use crate::view::find::period_end::PeriodSearch;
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
    /// Selects records by their timestamps. Without it, a time in `from` or `to` is only a position.
    pub(crate) period: Option<Period>,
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
    /// The wanted offsets that the log has now. Late records of `period` may follow.
    pub(crate) offsets: Range<Offset>,
    /// Pieces show no record outside it.
    pub(crate) period: Option<Period>,
    /// The offsets that may have those late records. A piece reads them too, but a window doesn't.
    pub(crate) beyond: Option<Beyond>,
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
        for detail in one.bounds().map(Bound::detail).chain([one.isolation.detail()]) {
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
        let mut plan = one.plan(&tree, wanted.len()).map_err(failed)?;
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
    let has_time = |one: &Wanted| one.bounds().any(|bound| matches!(bound, Bound::Time(_)));
    let may_wait =
        opened.source.read_cost().is_far() && !opened.source.has_far_files() && wanted.iter().any(has_time);
    let crew = if may_wait { Crew::FOR_REQUESTS } else { super::rounds::crew(opened, wanted.len()) };
    let Ok(()) = crew.each(wanted, plan_one, |plan| {
        plans.push(plan);
        Ok::<(), Infallible>(())
    });
    if let (Some(gap), Some(Ok(first))) = (start_beyond_all_ends(wanted), plans.first_mut()) {
        first.gaps.push(gap);
    }
    note_late_start(wanted, &mut plans);
    add_hanging_transactions(opened, &mut plans);
    plans
}

/// Says where a log begins, if retention may have deleted records of the period. It names only the first such log.
fn note_late_start(wanted: &[Wanted], plans: &mut [Result<Plan, Gap>]) {
    let begins_with_log = |plan: &&mut Plan| {
        let Range { start, end } = plan.offsets;
        Offset(0) < start
            && start < end
            && plan.snapshot.partition.log_start().is_ok_and(|first| first == start)
    };
    let from_a_time = wanted.iter().zip(plans).filter(|(one, _)| matches!(one.from, Some(Bound::Time(_))));
    if let Some(plan) = from_a_time.filter_map(|(_, plan)| plan.as_mut().ok()).find(begins_with_log) {
        let text = format!(
            "the log begins at offset {}, so any earlier records of the period are deleted",
            plan.offsets.start
        );
        plan.gaps.push(Gap::at(plan.snapshot.partition.origin.path(), Cause::Unexplained, text));
    }
}

fn add_hanging_transactions(opened: &Opened, plans: &mut [Result<Plan, Gap>]) {
    let is_committed = |plan: &&mut Plan| plan.snapshot.isolation() == Isolation::ReadCommitted;
    let plans = Vec::from_iter(plans.iter_mut().flatten().filter(is_committed));
    let faults =
        opened.hanging_transactions(&Vec::from_iter(plans.iter().map(|plan| (&*plan.snapshot, plan.limit))));
    plans.into_iter().zip(faults).for_each(|(plan, fault)| plan.gaps.extend(fault));
}

/// Returns the fault if no partition reaches the one start offset that all have. Partitions differ in length, so a few may not.
fn start_beyond_all_ends(wanted: &[Wanted]) -> Option<Gap> {
    let first = wanted.first()?;
    let Some(Bound::Offset(from)) = first.from else { return None };
    let end_before_start = |one: &Wanted| {
        (one.from == first.from).then(|| one.view.partition.log_end().ok())?.filter(|end| *end < from)
    };
    let last_end = wanted.iter().try_fold(Offset(0), |last, one| Some(last.max(end_before_start(one)?)))?;
    let advice = match Bound::Offset(from).offset_like_time() {
        Some(_) => format!("if it is a timestamp, write @{from}"),
        None => "a date is written as 2026-11-28".to_owned(),
    };
    let text = format!("offset {from} is past the log end offset, which is at most {last_end}; {advice}");
    Some(Gap::at(first.view.partition.name.topic.as_ref(), Cause::OutOfRange, text))
}

impl Wanted {
    /// All records of a partition.
    pub(crate) const fn all(view: Arc<PartitionView>, isolation: Isolation) -> Self {
        Self {
            view,
            isolation,
            passes_open_transactions: false,
            from: None,
            to: None,
            period: None,
            few: None,
        }
    }

    /// The records that `--from` and `--to` select.
    pub(crate) fn between(view: Arc<PartitionView>, isolation: Isolation, range: [Option<Bound>; 2]) -> Self {
        let [from, to] = range;
        Self { from, to, period: Bound::period(range), ..Self::all(view, isolation) }
    }

    /// The records that a restore would take.
    pub(crate) fn committed(view: &Arc<PartitionView>) -> Self {
        view.log_transactions().scan_for_job();
        Self { passes_open_transactions: true, ..Self::all(view.clone(), Isolation::ReadCommitted) }
    }

    pub(crate) fn snapshot(&self) -> Result<Snapshot, LogError> {
        let snapshot = self.view.snapshot(self.isolation)?;
        Ok(if self.passes_open_transactions { snapshot.past_open_transactions() } else { snapshot })
    }

    fn bounds(&self) -> impl Iterator<Item = Bound> {
        let end = self.end_of_period().map(Bound::Time).filter(|end| Some(*end) != self.to);
        self.from.into_iter().chain(self.to).chain(end)
    }

    fn end_of_period(&self) -> Option<Timestamp> {
        self.period.map(|period| period.to).filter(|end| *end < Period::ALL.to)
    }

    /// `partitions` is the number of those in the query.
    fn plan(&self, tree: &Tree, partitions: usize) -> Result<Plan, LogError> {
        // The watch has to begin before the end is taken, or it would miss a compaction in between.
        let may_go_on = self.to.is_none() && !self.passes_open_transactions;
        let overtaking = may_go_on.then(|| Overtaking::watch(&self.view.partition));
        let snapshot = self.snapshot()?;
        let from = self.from.map_or(Ok(Offset(0)), |from| from.offset(&snapshot))?;
        let limit = match self.to {
            Some(Bound::Time(_)) if self.period.is_some() => NO_END,
            // Lost records behind the log may be older than a time that no record reaches.
            Some(Bound::Time(time)) => snapshot.first_at(time)?.unwrap_or(NO_END),
            Some(bound @ (Bound::Offset(_) | Bound::Commit(_))) => bound.offset(&snapshot)?,
            Some(Bound::Latest) | None => NO_END,
        };
        let Range { start: from, end: limit } = self.narrowed(&snapshot, from..limit)?;
        let (limit, beyond) = self.beyond(&snapshot, limit, partitions)?;
        let end = beyond.as_ref().map_or(limit, |beyond| beyond.offsets.start);
        // A search that may stop early must not cost a request for each later upload.
        let is_bounded = beyond.as_ref().is_some_and(|beyond| beyond.search.is_some());
        if snapshot.partition.compare_uploads(from.plus(-1)..if is_bounded { end.next() } else { limit })? {
            return self.plan(tree, partitions);
        }
        let start = snapshot.start()?;
        let offsets = start.max(from)..snapshot.end()?.min(end);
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
        if let (Some(Bound::Time(time)), None) = (self.to, self.period) {
            gaps.extend(snapshot.unsearched_uploads(time)?);
        }
        if offsets.is_empty() && beyond.is_none() && !asked.offsets.is_empty() {
            gaps.extend(snapshot.gaps_after(&asked.offsets)?);
        }
        let overtaking = overtaking.filter(|_| limit == NO_END);
        // The listing would keep segments in memory until all partitions are read.
        let plan = Plan::of(snapshot.listed_anew(), offsets, limit);
        Ok(Plan { period: self.period, beyond, overtaking, gaps, ..plan })
    }

    /// Returns the offsets below `limit` that may have late records of the period. If none can be late, it lowers the limit instead.
    fn beyond(
        &self,
        snapshot: &Snapshot,
        limit: Offset,
        partitions: usize,
    ) -> Result<(Offset, Option<Beyond>), LogError> {
        let later = self.end_of_period().map(|time| snapshot.first_at(time)).transpose()?.flatten();
        let Some((period, later)) = self.period.zip(later.filter(|later| *later < limit)) else {
            return Ok((limit, None));
        };
        let search = PeriodSearch::new(snapshot, period, partitions);
        // A search finds that out by itself, without a request.
        if search.is_none()
            && !snapshot.scope.exact_periods
            && let Some(batch) = snapshot.partition.find(later)?
            && batch.header.timestamp_type == TimestampType::LogAppendTime
            && !batch.header.is_control
        {
            return Ok((later, None));
        }
        Ok((limit, Some(Beyond { offsets: later..snapshot.end()?.min(limit), search })))
    }

    fn narrowed(
        &self,
        snapshot: &Snapshot,
        Range { start, end }: Range<Offset>,
    ) -> Result<Range<Offset>, LogError> {
        let is_store = snapshot.is_in_far_store()?;
        Ok(match self.few.filter(|_| is_store && self.period.is_none()) {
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

    /// Kafka's own tools take times as bare numbers. As the end offset, such a number chooses all records.
    fn doubt_about_offsets(&self, snapshot: &Snapshot) -> Result<Option<Gap>, LogError> {
        let Some(offset) = self.to.and_then(Bound::offset_like_time) else { return Ok(None) };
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
            // Offset 0 is the usual way to say `earliest`.
            (Some(Bound::Offset(from @ Offset(1..))), _) => return snapshot.deleted_start(from),
            (Some(Bound::Commit(Some(commit))), _) if commit < snapshot.start()? => {
                let text = "retention has deleted records that the group has not read";
                return Ok(Some(Gap::at(snapshot.partition.name.topic.as_ref(), Cause::OutOfRange, text)));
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
    /// All records with these offsets.
    pub(crate) const fn of(snapshot: Snapshot, offsets: Range<Offset>, limit: Offset) -> Self {
        Self {
            snapshot,
            offsets,
            period: None,
            beyond: None,
            limit,
            overtaking: None,
            gaps: Vec::new(),
            key_search: None,
        }
    }

    /// Returns the offsets that a piece may read.
    pub(crate) fn searched(&self) -> Range<Offset> {
        self.offsets.start..self.beyond.as_ref().map_or(self.offsets.end, |beyond| beyond.offsets.end)
    }

    /// Leaves out the offsets from `end` on.
    pub(crate) fn end_at(&mut self, end: Offset) {
        if end < self.searched().end {
            self.offsets.end = self.offsets.end.min(end);
            self.limit = end;
            self.beyond.take_if(|beyond| {
                beyond.offsets.end = end;
                beyond.offsets.is_empty()
            });
        }
    }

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
    pub(crate) fn into_piece(mut self, lane: usize) -> Option<Piece> {
        self.take_from(lane, self.offsets.start)
    }

    /// Returns the piece that reads only the offsets beyond the period.
    pub(super) fn take_beyond(&mut self, lane: usize) -> Option<Piece> {
        self.take_from(lane, self.offsets.end.max(self.offsets.start))
    }

    fn take_from(&mut self, lane: usize, start: Offset) -> Option<Piece> {
        let offsets = start..self.searched().end;
        let beyond = self.beyond.take();
        (!offsets.is_empty()).then(|| self.piece(lane, offsets, self.limit).searching_beyond(beyond))
    }

    fn piece(&self, lane: usize, offsets: Range<Offset>, limit: Offset) -> Piece {
        Piece::new(lane, self.snapshot.clone(), offsets, limit).choosing(self.period, self.key_search.clone())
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
        self.piece(lane, offsets.clone(), offsets.end)
    }

    /// Returns a piece that goes on with new records.
    pub(crate) fn into_endless_piece(self, lane: usize) -> Piece {
        let following = Self { snapshot: self.snapshot.following(), ..self };
        following.piece(lane, following.offsets.start..NO_END, NO_END)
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
