//! One partition in a run: where it goes on, its new segments, and the records that it lacks.
//!
//! Compaction shows as offsets without a record. Among the new offsets, such a one may have been a tombstone or the marker of a
//! transaction that the backup has never seen. So the partition is taken anew. This needs neither a clock nor the configuration.

use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use super::batches::{BatchFacts, Batches};
use super::facts::Keys;
use super::journal::Entry;
use super::leftovers::Leftovers;
use super::segment::{OpenSegment, Publisher};
use crate::archive::backup::inventory::{LogId, SavedSegment};
use crate::archive::backup::names;
use crate::archive::backup::topics::{DEFAULT_TOMBSTONE_TIME, Log, Succession, Topic};
use crate::jobs::continuity::{Evidence, is_replaced};
use crate::jobs::cut::trail::Trail;
use crate::log::LogError;
use crate::log::cleaner::Cleaner;
use crate::log::gap::{Cause, Deletions, Gap};
use crate::log::notes::Loss;
use crate::reader::piece::NO_END;
use crate::units::{Offset, TopicPartition};
use crate::view::records::partition_view::PartitionView;
use crate::view::records::snapshot::Snapshot;

pub(super) struct Lane {
    pub(super) view: Arc<PartitionView>,
    /// The partition as the previous run has it.
    pub(super) saved: Option<Log>,
    /// The log with which the partition is taken anew.
    pub(super) empty: Log,
    pub(super) segment_bytes: u64,
    pub(super) cleaner: Cleaner,
    pub(super) keys: Keys,
    /// Whether Kafka Streams deletes the records that it has processed.
    pub(super) is_purged: bool,
    pub(super) precedence: Precedence,
    /// The length of its trail.
    pub(super) max_markers: usize,
    /// The reason why the saved log is replaced.
    pub(super) renewal: Option<Renewal>,
    /// The first offset that no earlier run has. `None` until a new partition is planned.
    pub(super) first_unsaved: Option<Offset>,
    pub(super) step: Step,
    pub(super) attempt: Attempt,
}

/// The order in which partitions get their ends. A program writes its output before it notes its progress, so the notes must end first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Precedence {
    /// The output of Kafka Connect may be compacted too, so its offsets are told by their usual names.
    Offsets,
    Compacted,
    Other,
}

impl Precedence {
    pub(super) fn of(name: &str, topic: &Topic) -> Self {
        if topic.may_be_compacted() && name.to_lowercase().contains("offset") {
            Self::Offsets
        } else if topic.is_compacted() {
            Self::Compacted
        } else {
            Self::Other
        }
    }
}

/// The reasons to take a partition anew although it was not truncated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Renewal {
    Requested,
    LostFiles,
    /// The saved log has records that the cleaner has removed, and is older than `--keep`.
    Outdated,
    /// The cleaner has removed records that no run has seen.
    Overtaken,
}

/// The result of comparing a source with the saved logs.
pub(super) struct Choice {
    beginning: Option<Beginning>,
    /// Whether the source goes on from the log of the previous run, or of the previous pass.
    is_continued: bool,
}

/// The records that a partition lacks, as far as no earlier run has reported them.
pub(super) struct Shortfall {
    /// The source has deleted these offsets before the log's start.
    pub(super) deleted: Option<Range<Offset>>,
    /// The source has deleted these offsets after records that the run has saved.
    pub(super) holes: Vec<Range<Offset>>,
    /// All other losses.
    pub(super) losses: Vec<String>,
}

/// The next thing to do for a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    GoOn,
    Anew,
    /// The cleaner may have removed records in favour of newer ones behind the planned end. Without those, keys would be missing.
    CatchUp,
    Done,
    Failed,
}

/// A log while it grows.
#[derive(Default)]
pub(super) struct Attempt {
    pub(super) log: Log,
    pub(super) segments: Vec<SavedSegment>,
    pub(super) open: Option<OpenSegment>,
    pub(super) trail: Trail,
    /// When the log was begun, and the origin of its records. `None` if it has older ones.
    pub(super) begun: Option<(Instant, u64)>,
    /// Is in the name of each new segment, so that the next attempt can look up `begun`.
    random: u32,
    has_met_compaction: bool,
    /// The reason why compacted offsets in the current turn may have had a tombstone.
    pub(super) risk: Option<String>,
    /// Whether the current turn has met compacted offsets.
    is_turn_compacted: bool,
    /// Whether a tombstone may be missing. The links of the segments then tell that to the next attempt, in case this one dies.
    is_in_doubt: bool,
    /// Losses whose end only the next batch tells.
    open_losses: Vec<Loss>,
}

/// A way to begin: a log, and the leftovers in it.
pub(super) type Beginning = (Log, Vec<SavedSegment>);

impl Lane {
    pub(super) fn name(&self) -> &TopicPartition {
        &self.view.partition.name
    }

    pub(super) const fn has_step(&self) -> bool {
        !matches!(self.step, Step::Done | Step::Failed)
    }

    pub(super) fn id(&self) -> LogId {
        LogId::new(&self.name().topic, self.name().partition, &self.attempt.log)
    }

    /// Returns the logs that a source with these offsets may go on from, the best first.
    pub(super) fn beginnings(&self, offsets: &Range<Offset>, leftovers: &Leftovers) -> Vec<Beginning> {
        let with_leftovers = |mut log: Log| {
            let segments = leftovers.extend(self.name(), &mut log, offsets.end);
            (!segments.is_empty() && log.end >= offsets.start).then_some((log, segments))
        };
        let mut all = match self.step {
            Step::GoOn => {
                let saved = self.saved.clone().map(|saved| Log { faults: Vec::new(), ..saved });
                let longer = saved.clone().and_then(with_leftovers);
                let anew = with_leftovers(self.empty_at(offsets.start))
                    .filter(|_| self.renewal != Some(Renewal::Requested));
                longer.into_iter().chain(saved.map(|saved| (saved, Vec::new()))).chain(anew).collect()
            }
            Step::CatchUp => vec![(self.attempt.log.clone(), self.attempt.segments.clone())],
            // Another process may have met the same compaction behind the saved log.
            Step::Anew if self.attempt.log.since_run != self.empty.since_run => {
                Vec::from_iter(with_leftovers(self.empty_at(offsets.start)))
            }
            _ => Vec::new(),
        };
        all.retain(|(log, _)| log.start <= offsets.start && log.end <= offsets.end);
        all
    }

    fn empty_at(&self, start: Offset) -> Log {
        Log { start, end: start, ..self.empty.clone() }
    }

    /// Whether a log needs no request at all. A leader truncates nothing within its epoch.
    pub(super) fn is_current(&self, log: &Log, offsets: &Range<Offset>) -> bool {
        log.end == offsets.end && log.leader_epoch.is_some() && log.leader_epoch == self.empty.leader_epoch
    }

    /// Returns the first beginning whose last batch the source still has.
    pub(super) fn choose(
        &self,
        beginnings: &[Beginning],
        offsets: &Range<Offset>,
    ) -> Result<Choice, LogError> {
        let snapshot = Snapshot::new(self.view.clone());
        let mut is_continued = self.step == Step::Anew;
        for beginning @ (log, segments) in beginnings {
            let last = log.last_batch.filter(|_| !segments.is_empty() || !self.is_current(log, offsets));
            if last.map_or(Ok(false), |last| is_replaced(&snapshot, last, Evidence::EpochOrBytes))? {
                continue;
            }
            let is_saved = log.since_run != self.empty.since_run;
            is_continued |= is_saved || self.step == Step::CatchUp;
            if !is_saved || self.renewal.is_none() {
                return Ok(Choice { beginning: Some(beginning.clone()), is_continued });
            }
        }
        Ok(Choice { beginning: None, is_continued })
    }

    pub(super) fn begin(&mut self, Choice { beginning, is_continued }: Choice, start: Offset, origin: u64) {
        let is_catching_up = beginning.is_some() && self.step == Step::CatchUp;
        let begun = match &beginning {
            _ if is_catching_up => self.attempt.begun,
            Some((log, _)) if log.end > start => None,
            _ => Some((Instant::now(), origin)),
        };
        if self.saved.is_some() && !is_continued {
            self.empty.succession = Some(Succession::Diverged);
        }
        self.first_unsaved.get_or_insert(start);
        let mut trail = std::mem::take(&mut self.attempt.trail);
        match &beginning {
            Some((log, _)) if !is_catching_up => trail.continue_log(log),
            Some(_) => {}
            None => trail = Trail::default(),
        }
        let (log, segments) = beginning.unwrap_or_else(|| (self.empty_at(start), Vec::new()));
        let log = Log { leader_epoch: self.empty.leader_epoch, ..log };
        self.attempt =
            Attempt { log, segments, trail, begun, random: names::random() as u32, ..Attempt::default() };
        if self.step == Step::Anew {
            // From here on, this step would mean that the new attempt is given up too.
            self.step = Step::GoOn;
        }
        // The names of leftovers don't tell whether their batches were compacted.
        if !is_catching_up && !self.attempt.segments.is_empty() && self.seam().is_some() {
            self.note_unseen_compaction(self.attempt.log.end);
        }
        if is_catching_up { self.skip_to(start) } else { self.attempt.move_start(start) }
    }

    /// Goes on behind offsets that the source has deleted during the run. No segment may be open.
    ///
    /// Records that only this run has stay in it. The next run follows the source's start.
    pub(super) fn skip_to(&mut self, start: Offset) {
        let Log { start: first, end, .. } = self.attempt.log;
        if start <= end {
            return;
        }
        if self.is_purged || first == end || self.first_unsaved >= Some(end) {
            return self.attempt.move_start(start);
        }
        let cause = deleted_unsaved(self.name(), &(end..start));
        self.attempt.add_loss(Loss { offsets: end..start, cause });
        self.attempt.log.missed = Some(end..start);
        self.attempt.go_on_at(start);
    }

    /// Gives up the attempt, since the cleaner has overtaken it.
    pub(super) fn begin_again(&mut self) {
        self.renewal.get_or_insert(Renewal::Overtaken);
        self.step = Step::Anew;
        self.attempt.open = None;
    }

    /// Returns the end of the saved log, if a new log with the same records replaces it.
    fn seam(&self) -> Option<Offset> {
        let saved = self.saved.as_ref().filter(|saved| saved.since_run != self.attempt.log.since_run)?;
        (self.empty.succession != Some(Succession::Diverged)).then_some(saved.end)
    }

    /// Returns the transactions that the source's notes have in doubt, since the run saves their batches too. Each also gets a loss at
    /// the place of its marker, which hides it from the readers of the run.
    pub(super) fn doubts_before(&self, end: Offset) -> Result<Vec<Gap>, LogError> {
        let doubts = self.view.partition.noted_doubts()?;
        let markers = Vec::from_iter(doubts.iter().filter_map(|doubt| {
            let marker = Offset(doubt.offsets()?.end);
            let gap = Gap::at(doubt.place(), Cause::Lost, format!("a marker may be lost at offset {marker}"));
            Some(gap.with_offsets(marker..marker.next()))
        }));
        let saved = self.attempt.log.start..end;
        Ok(doubts.into_iter().chain(markers).filter(|gap| gap.touches(&saved)).collect())
    }

    pub(super) fn fail(&mut self, cause: String) {
        self.step = Step::Failed;
        self.attempt.log.faults.push(cause);
    }

    /// Adds the batches of a turn. Returns false if the partition has to be taken anew.
    pub(super) fn add(&mut self, batches: &mut Batches, publisher: &Publisher<'_>) -> anyhow::Result<bool> {
        // Some services cut their batches anew for each fetch. The last saved record was compared, so the log goes on behind it.
        if self.attempt.log.last_batch.is_some_and(|last| last.record_crc.is_some()) {
            batches.cut_before(self.attempt.end());
        }
        if let Some(seam) = self.seam() {
            batches.divide_at(seam);
        }
        // Batches are written together, up to the end of a segment.
        let mut unwritten = 0..0;
        for BatchFacts { len, name, is_thinned, event, records } in &batches.facts {
            let expected = self.attempt.end();
            let is_lost = self.attempt.close_losses(expected..name.base);
            let is_compacted = *is_thinned || name.base > expected && !is_lost;
            let overlaps = name.base < expected
                && (self.attempt.log.last_batch.is_some() || self.attempt.open.is_some());
            if overlaps
                || is_compacted && !self.takes_compaction(if *is_thinned { name.end } else { name.base })
            {
                return Ok(false);
            }
            // The history changes from the saved log to this one there, and needs no read if a segment begins.
            let seam = self
                .seam()
                .filter(|seam| (expected..=name.base).contains(seam) && expected > self.attempt.log.start);
            if let Some(open) = &mut self.attempt.open {
                let is_full = open.draft.bytes + (unwritten.len() + len) as u64 > self.segment_bytes;
                if is_full || is_lost || seam.is_some() || !OpenSegment::reaches(open.name.base, name.end) {
                    open.draft.write(&batches.bytes[unwritten.clone()])?;
                    unwritten.start = unwritten.end;
                    self.end_segment(publisher)?;
                }
            }
            let base = if is_lost || !OpenSegment::reaches(expected, name.end) {
                name.base
            } else {
                seam.unwrap_or(expected.min(name.base))
            };
            let open = match &mut self.attempt.open {
                Some(open) => open,
                none => none.insert(publisher.begin(base, self.attempt.random)?),
            };
            open.note(name, *records);
            event.inspect(|event| open.events.add(*event));
            let whole = if *is_thinned { name.end } else { name.base }..name.end;
            self.attempt.trail.add(whole, name.last_epoch, *event);
            self.attempt.trail.keep_last(self.max_markers);
            unwritten.end += len;
        }
        self.attempt.open.as_mut().map_or(Ok(()), |open| open.draft.write(&batches.bytes[unwritten]))?;
        Ok(true)
    }

    /// Notes compacted offsets below `end`. Returns whether the records before them are recent enough to stay.
    fn takes_compaction(&mut self, end: Offset) -> bool {
        self.note_unseen_compaction(end);
        self.precedence = self.precedence.min(Precedence::Compacted);
        self.attempt.has_met_compaction = true;
        self.attempt.is_turn_compacted = true;
        self.attempt.is_in_doubt |= self.attempt.risk.is_some();
        // A stricter limit would never let the backup of a busy topic end. [`Self::take_risk`] tells the user of the rest.
        let limit = self.cleaner.tombstone_time.unwrap_or(DEFAULT_TOMBSTONE_TIME);
        self.attempt.begun.is_some_and(|(begun, _)| self.step != Step::CatchUp || begun.elapsed() < limit)
    }

    /// Whether earlier turns have added records to the attempt.
    pub(super) fn has_records(&self) -> bool {
        self.attempt.end() > self.attempt.log.start
    }

    /// Returns the reason why a tombstone may have been among the compacted offsets of the last turn.
    pub(super) fn take_risk(&mut self) -> Option<String> {
        let is_kept = std::mem::take(&mut self.attempt.is_turn_compacted) && self.step != Step::Anew;
        self.attempt.risk.take().filter(|_| is_kept)
    }

    fn note_unseen_compaction(&mut self, end: Offset) {
        if self.first_unsaved < Some(end) && self.empty.succession == Some(Succession::Same) {
            self.empty.succession = Some(Succession::Compacted);
        }
    }

    pub(super) fn end_segment(&mut self, publisher: &Publisher<'_>) -> anyhow::Result<()> {
        let Some(mut open) = self.attempt.open.take() else { return Ok(()) };
        let events = std::mem::take(&mut open.events);
        let id = self.id();
        let Attempt { log, segments, begun, is_in_doubt, .. } = &mut self.attempt;
        let link = if *is_in_doubt { names::doubted(log.link) } else { log.link };
        let segment = log.add(&publisher.publish(open, &id, link)?, &events);
        publisher.note(&id, Entry::new(segment.clone(), log, *begun))?;
        segments.push(segment);
        Ok(())
    }

    /// Notes the record with which the log ends, if it is in these batches. Only a live cluster may send it in another batch later.
    pub(super) fn note_last_record(&mut self, batches: &Batches) {
        if let Some(last) = self.attempt.log.last_batch.as_mut().filter(|_| self.view.partition.is_live()) {
            last.record_crc = batches.checksum_at(Offset(last.offset)).or(last.record_crc);
        }
    }

    /// Chooses the next step, after all offsets below `end` were read.
    pub(super) fn reach(&mut self, end: Offset) {
        self.attempt.trail.reach(end);
        let rest = self.attempt.log.end..end;
        let is_outdated = !rest.is_empty() && !self.attempt.close_losses(rest) && !self.takes_compaction(end);
        let Attempt { log, open_losses, has_met_compaction, .. } = &mut self.attempt;
        log.end = log.end.max(end);
        log.faults.extend(open_losses.drain(..).map(|loss| loss.cause));
        self.step = if *has_met_compaction { Step::CatchUp } else { Step::Done };
        if is_outdated {
            self.begin_again();
        }
    }

    /// Falls back to the saved log if a new one is not complete.
    pub(super) fn conclude(&mut self) -> Shortfall {
        let Attempt { log, segments, .. } = &mut self.attempt;
        if self.step == Step::Failed {
            // The epoch must not vouch for a log that was never compared.
            log.leader_epoch = None;
            if let Some(saved) = self.saved.clone().filter(|saved| saved.since_run != log.since_run) {
                *log = Log { faults: std::mem::take(&mut log.faults), ..saved };
                segments.clear();
            }
        }
        let number = self.empty.since_run;
        if log.since_run == number {
            log.succession = self.empty.succession;
        }
        let saved = self.saved.take().unwrap_or_default();
        log.missed = log.missed.take().or(saved.missed);
        let is_new = |loss: &&Loss| saved.losses.iter().all(|known| known.offsets != loss.offsets);
        let new_losses: Vec<_> = log.losses.iter().filter(is_new).collect();
        let has_lost_saved = new_losses.iter().any(|loss| loss.offsets.start < saved.end);
        log.readable_run = if has_lost_saved || !log.faults.is_empty() {
            saved.readable_run.or((saved.start < saved.end).then_some(number - 1))
        } else {
            saved.readable_run.filter(|_| !log.losses.is_empty())
        };
        let is_hole = |loss: &&Loss| loss.cause == deleted_unsaved(&self.view.partition.name, &loss.offsets);
        let (holes, others): (Vec<_>, Vec<_>) = new_losses.into_iter().partition(is_hole);
        Shortfall {
            deleted: self.first_unsaved.map(|first| first..log.start).filter(|offsets| !offsets.is_empty()),
            holes: holes.into_iter().map(|loss| loss.offsets.clone()).collect(),
            losses: others.into_iter().map(|loss| loss.cause.clone()).collect(),
        }
    }
}

/// Returns the message for offsets that retention or `DeleteRecords` has taken from a run.
pub(super) fn deleted_unsaved(name: &TopicPartition, offsets: &Range<Offset>) -> String {
    Deletions::message_for(name, offsets, "saved")
}

impl Attempt {
    pub(super) fn of(log: Log) -> Self {
        Self { log, ..Self::default() }
    }

    fn end(&self) -> Offset {
        self.open.as_ref().map_or(self.log.end, |open| open.name.end)
    }

    /// Follows the source's log start. Otherwise a restore would bring deleted records back.
    fn move_start(&mut self, start: Offset) {
        if start >= self.log.end {
            self.go_on_at(start);
        }
        if start > self.log.start {
            self.log.losses.retain(|loss| loss.offsets.end > start);
        }
        self.log.start = start;
    }

    /// Ends the log at the source's start. The markers of open transactions may be among the deleted offsets.
    fn go_on_at(&mut self, start: Offset) {
        self.trail.skip_to(start);
        self.log.end = start;
        self.log.last_batch = None;
        self.log.open_transactions = self.log.has_transactions.then(Vec::new);
    }

    /// Notes a gap of a source whose log ends at `end`. Only those before the end are for good.
    pub(super) fn add_gap(&mut self, gap: &Gap, end: Offset) {
        let cause = gap.to_string();
        match (gap.offsets(), gap.problem.offset) {
            (Some(offsets), _) if Offset(offsets.end) <= end => {
                self.add_loss(Loss { offsets: Offset(offsets.start)..Offset(offsets.end), cause });
            }
            (None, Some(start)) if gap.cause() == Cause::Damage && start < end => {
                self.open_losses.push(Loss { offsets: start..NO_END, cause });
            }
            _ if self.log.faults.contains(&cause) => {}
            _ => self.log.faults.push(cause),
        }
    }

    fn add_loss(&mut self, loss: Loss) {
        if self.log.losses.iter().all(|known| known.offsets != loss.offsets) {
            self.log.losses.push(loss);
        }
    }

    /// Whether a loss explains offsets that have no batch.
    fn close_losses(&mut self, missing: Range<Offset>) -> bool {
        if missing.is_empty() {
            return false;
        }
        if let Some(loss) = self.open_losses.extract_if(.., |loss| loss.offsets.start < missing.end).last() {
            self.add_loss(Loss { offsets: missing.clone(), ..loss });
        }
        self.log
            .losses
            .iter()
            .any(|loss| loss.offsets.start < missing.end && loss.offsets.end > missing.start)
    }
}
