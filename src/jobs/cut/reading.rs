//! Reads the evidence for a cut from any source.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

use super::clocks::Stamp;
use super::commit_log::{CommitLog, Key};
use super::evidence::{Doubt, Evidence};
use super::journal::Journal;
use super::lookback::Lookback;
use super::rules::{self, Cut, Groups};
use super::trail::{Earlier, Positions, Trail};
use crate::archive::backup::topics::Commit;
use crate::catalog::coordinators::last_records::is_offset_commit;
use crate::catalog::coordinators::transactional_ids::TransactionalId;
use crate::catalog::coordinators::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::format::batch::Header;
use crate::format::occupancy::Occupancy;
use crate::format::record::Record;
use crate::format::schema::{InternalTopic, decode_key, decode_value};
use crate::jobs::observer::path_of;
use crate::log::LogError;
use crate::log::transactions::events::TxnEvent;
use crate::opened::source::Opened;
use crate::reader::piece::{NO_END, Piece, Turn};
use crate::reader::plan::{self, Plan, Wanted};
use crate::reader::rounds::{self, Receiver};
use crate::reader::work::{InBatch, Order, Work};
use crate::units::{Offset, PartitionId, Timestamp, TopicPartition};
use crate::view::records::visible::BatchDamage;
use crate::view::scope::Isolation;

/// So many offsets are read before those that a cut surely needs. A doubt leads to the next margin.
pub(super) const MARGINS: [i64; 4] = [128, 2048, 32_768, i64::MAX];
/// The most records of the internal topics in one reading: a million, and the second margin of 100 partitions. Each takes about 200 bytes.
const MAX_RECORDS: usize = 1_250_000;
const TURN_BATCHES: usize = 4096;

/// One reading of some logs.
pub(super) struct Reading<'a> {
    evidence: Evidence<'a>,
    pieces: Vec<Piece>,
    records: usize,
    /// On disks, all that brokers have written before this time is older than these positions of the journals.
    pub(super) long_ago: Option<(Timestamp, Positions)>,
}

struct Decoding;

struct DecodedBatch {
    header: Header,
    event: Option<TxnEvent>,
    /// Only internal topics have some. A record that can't be decoded has no content.
    records: Vec<(Offset, Option<Content>)>,
}

enum Content {
    State(Option<TransactionalId>),
    Commit(Key, Option<Commit>),
}

/// Returns the current offsets of all partitions of these topics. A topic that the source lacks has none.
pub(super) fn plans(opened: &Opened, topics: &[&str]) -> Result<Vec<Plan>, Doubt> {
    let mut wanted = Vec::new();
    for topic in topics {
        let views = opened.views_of(topic).map_err(|error| Doubt::Unreadable(format!("{topic}: {error}")))?;
        wanted.extend(views.into_iter().map(|view| Wanted::all(view, Isolation::ReadUncommitted)));
    }
    let checked = |plan: Plan| plan.gaps.iter().find(|gap| gap.is_fault()).cloned().map_or(Ok(plan), Err);
    let all = plan::plan_anew(opened, &wanted).into_iter().map(|plan| plan.and_then(checked));
    all.collect::<Result<_, _>>().map_err(|gap| Doubt::Unreadable(gap.to_string()))
}

/// Reads with ever wider margins until there is a cut. `is_worth_more` judges the doubt that a margin has left.
pub(super) fn until_cut<'a>(
    opened: &Opened,
    journals: &[Plan],
    groups: &Groups<'_>,
    read: impl Fn(i64, &Lookback) -> Result<Evidence<'a>, Doubt>,
    is_worth_more: fn(&Doubt, i64) -> bool,
) -> Result<Cut, Doubt> {
    let mut last = Doubt::TooMany;
    let mut lookback = Lookback::default();
    let mut has_searched = false;
    for margin in MARGINS {
        let mut evidence = match read(margin, &lookback) {
            Err(Doubt::TooMany) => break,
            evidence => evidence?,
        };
        if !has_searched && let Err(doubt @ Doubt::UnknownProducer(..)) = evidence.check() {
            has_searched = true;
            lookback = look_back(opened, journals, &evidence)?.ok_or(doubt)?;
            if evidence.journals.keys().any(|partition| lookback.first_prepare(*partition).is_some()) {
                // Two readings at once would double the memory.
                drop(evidence);
                evidence = read(margin, &lookback)?;
            }
        }
        evidence.unprepared = lookback.unprepared();
        match rules::find(&evidence, groups) {
            Err(doubt) if is_worth_more(&doubt, margin) => last = doubt,
            result => return result,
        }
    }
    Err(last)
}

/// Returns a finished search, or `None` if it would take too many records.
fn look_back(opened: &Opened, journals: &[Plan], evidence: &Evidence<'_>) -> Result<Option<Lookback>, Doubt> {
    let mut lookback = Lookback::new(evidence);
    while let Some(step) = lookback.next_step() {
        rounds::read(opened, &Decoding, windows(journals, &step), &mut lookback)?;
        if lookback.is_beyond_limit() {
            return Ok(None);
        }
    }
    // A producer without a record has expired, unless the cleaner has kept only a newer record of it.
    if !lookback.has_found_all() {
        let newer =
            evidence.journals.iter().map(|(partition, journal)| (*partition, journal.offsets.end..NO_END));
        let pieces = windows(&plans(opened, &[TRANSACTIONS_TOPIC])?, &newer.collect());
        rounds::read(opened, &Decoding, pieces, &mut lookback)?;
    }
    if lookback.is_beyond_limit() { Err(Doubt::Overtaken) } else { Ok(Some(lookback)) }
}

fn windows(plans: &[Plan], wanted: &BTreeMap<PartitionId, Range<Offset>>) -> Vec<Piece> {
    let window = |(lane, plan): (usize, &Plan)| {
        let own = wanted.get(&plan.snapshot.partition.name.partition)?;
        let offsets = own.start..own.end.min(plan.offsets.end);
        (!offsets.is_empty()).then(|| plan.window(lane, offsets))
    };
    plans.iter().enumerate().filter_map(window).collect()
}

impl<'a> Reading<'a> {
    pub(super) const fn new(evidence: Evidence<'a>) -> Self {
        Self { evidence, pieces: Vec::new(), records: 0, long_ago: None }
    }

    pub(super) fn add_journal(&mut self, plan: &Plan, offsets: Range<Offset>, settled_below: Offset) {
        let journal = Journal::new(self.add_piece(plan, offsets), plan.offsets.start, settled_below);
        self.evidence.journals.insert(plan.snapshot.partition.name.partition, journal);
    }

    pub(super) fn add_commit_log(
        &mut self,
        plan: &Plan,
        offsets: Range<Offset>,
        seen_below: Offset,
        earlier: Earlier,
    ) -> &mut Trail {
        let log = CommitLog::new(offsets.start, plan.offsets.start, seen_below);
        self.evidence.commits.insert(plan.snapshot.partition.name.partition, log);
        self.add_trail(plan, offsets, earlier)
    }

    pub(super) fn add_trail(&mut self, plan: &Plan, offsets: Range<Offset>, earlier: Earlier) -> &mut Trail {
        let trail = Trail::new(self.add_piece(plan, offsets), earlier);
        self.evidence.trails.entry(plan.snapshot.partition.name.clone()).or_insert(Cow::Owned(trail)).to_mut()
    }

    /// Returns the first of the offsets that the log has.
    fn add_piece(&mut self, plan: &Plan, offsets: Range<Offset>) -> Offset {
        let start = offsets.start.max(plan.offsets.start);
        self.pieces.extend(
            (start < offsets.end)
                .then_some(self.pieces.len())
                .map(|lane| plan.window(lane, start..offsets.end)),
        );
        start
    }

    pub(super) fn run(mut self, opened: &Opened) -> Result<Evidence<'a>, Doubt> {
        rounds::read(opened, &Decoding, std::mem::take(&mut self.pieces), &mut self)?;
        Ok(self.evidence)
    }

    fn add_batch(
        &mut self,
        name: &TopicPartition,
        DecodedBatch { header, event, records }: DecodedBatch,
    ) -> Result<(), Doubt> {
        let Evidence { trails, journals, commits, .. } = &mut self.evidence;
        let stamp =
            Stamp { time: header.max_timestamp, leader_epoch: header.leader_epoch.map(|epoch| epoch.0) };
        for (offset, content) in records {
            match content.ok_or_else(|| undecodable(name, offset))? {
                Content::State(state) => {
                    journals.entry(name.partition).or_default().add(offset, stamp, state);
                }
                Content::Commit(key, commit) => {
                    commits.entry(name.partition).or_default().add(
                        offset,
                        event.map(|event| event.producer),
                        key,
                        commit,
                    );
                }
            }
        }
        if let Some(marker) = event.filter(|_| header.is_control && name.topic == OFFSETS_TOPIC) {
            commits.entry(name.partition).or_default().end_transaction(&marker);
        }
        let Some(trail) = trails.get_mut(name).map(Cow::to_mut) else { return Ok(()) };
        let end = header.last_offset.next();
        // A message set needs no decompression, since only its last offset counts as whole.
        let is_cleaned =
            Occupancy::of_header(&header).is_some_and(|own| own.lacks_offsets(trail.offsets.end..end));
        let start = if is_cleaned && !header.is_control { end } else { header.first_known() };
        trail.add(start..end, stamp.leader_epoch, event);
        match self.long_ago.as_ref().filter(|(time, _)| stamp.time < *time) {
            Some((_, positions)) if name.topic == OFFSETS_TOPIC => trail.add_anchor(positions),
            // Other records have the times of their producers. A topic is read whole, so its old markers are dropped.
            Some((_, positions)) if header.is_control => {
                trail.keep_last(0);
                trail.add_anchor(positions);
            }
            _ => {}
        }
        Ok(())
    }
}

impl Receiver<Vec<DecodedBatch>> for Reading<'_> {
    type Error = Doubt;

    fn take(&mut self, piece: &Piece, turn: Turn<Vec<DecodedBatch>>) -> Result<(), Doubt> {
        check_gaps(&turn)?;
        self.records += turn.output.iter().map(|batch| batch.records.len()).sum::<usize>();
        let name = &piece.snapshot.partition.name;
        turn.output.into_iter().try_for_each(|batch| self.add_batch(name, batch))?;
        match self.evidence.trails.get_mut(name) {
            Some(trail) => trail.to_mut().reach(turn.offsets.end),
            None => self.evidence.journals.entry(name.partition).or_default().reach(turn.offsets.end),
        }
        if self.records > MAX_RECORDS { Err(Doubt::TooMany) } else { Ok(()) }
    }

    fn is_done(&self) -> bool {
        false
    }
}

impl Receiver<Vec<DecodedBatch>> for Lookback {
    type Error = Doubt;

    fn take(&mut self, piece: &Piece, turn: Turn<Vec<DecodedBatch>>) -> Result<(), Doubt> {
        check_gaps(&turn)?;
        let name = &piece.snapshot.partition.name;
        for DecodedBatch { header, records, .. } in turn.output {
            self.count(name.partition, header.max_timestamp, records.len() as i64);
            for (offset, content) in records {
                if let Content::State(Some(state)) = content.ok_or_else(|| undecodable(name, offset))? {
                    self.add(name.partition, offset, &state)?;
                }
            }
        }
        Ok(())
    }

    fn is_done(&self) -> bool {
        self.is_beyond_limit()
    }
}

impl Work for Decoding {
    type Output = Vec<DecodedBatch>;

    const DONE: &'static str = "read";

    fn order(&self) -> Order {
        Order::Interleaved
    }

    fn begin(&self, _partitions: usize) -> Self::Output {
        Vec::new()
    }

    fn add(&self, input: InBatch<'_>, batches: &mut Self::Output) -> Result<Option<BatchDamage>, LogError> {
        let InBatch { reader, batch, .. } = input;
        let event = match reader.event(batch, &mut input.workspace.decoder)? {
            Ok(event) => event,
            Err(damage) => return Ok(Some(damage)),
        };
        let mut records = Vec::new();
        let damage = match reader.view.partition.name.topic.as_str() {
            TRANSACTIONS_TOPIC => {
                input.visit(|all| records.extend(all.map(|record| (record.offset, state_in(&record)))))?
            }
            OFFSETS_TOPIC => input.visit(|all| {
                let commits = all.filter(|record| record.key.is_some_and(is_offset_commit));
                records.extend(commits.map(|record| (record.offset, commit_in(&record))));
            })?,
            _ => None,
        };
        batches.push(DecodedBatch { header: batch.header, event, records });
        Ok(damage)
    }

    fn is_full(&self, batches: &Self::Output) -> bool {
        batches.len() >= TURN_BATCHES
    }
}

fn check_gaps(turn: &Turn<Vec<DecodedBatch>>) -> Result<(), Doubt> {
    // A crash leaves half a batch, which only makes the log end earlier.
    let fault = turn.gaps.iter().find(|gap| gap.is_fault() && !gap.is_torn_end());
    fault.map_or(Ok(()), |gap| Err(Doubt::Unreadable(gap.to_string())))
}

fn undecodable(name: &TopicPartition, offset: Offset) -> Doubt {
    Doubt::Unreadable(format!("{}: the record at offset {offset} can't be decoded", path_of(name)))
}

fn state_in(record: &Record<'_>) -> Option<Content> {
    let Some(value) = record.value else { return Some(Content::State(None)) };
    // A state of a later release has a number for its name.
    let state =
        TransactionalId::decode(record.key?, value).filter(|one| one.state.parse::<i64>().is_err())?;
    Some(Content::State(Some(state)))
}

fn commit_in(record: &Record<'_>) -> Option<Content> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let key = decode_key(InternalTopic::Offsets, record.key?).ok()?;
    let input = TopicPartition {
        topic: text(key.data.text("topic")?),
        partition: key.data.number("partition")?.try_into().ok()?,
    };
    let commit = match record.value {
        Some(value) => {
            let value = decode_value(InternalTopic::Offsets, key.number, value).ok()?.data;
            Some(Commit {
                offset: Offset(value.number("offset")?),
                metadata: text(value.text("metadata").unwrap_or_default()),
            })
        }
        None => None,
    };
    Some(Content::Commit(
        (text(key.data.text("group")?), input),
        commit.filter(|commit| commit.offset >= Offset(0)),
    ))
}
