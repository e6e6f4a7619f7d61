//! Finds the offsets that a restore takes, and answers the questions that only some restores have.
//!
//! | question | what is read |
//! |---|---|
//! | which older records does `--to` leave out? | the records behind the cut |
//! | which schemas do the records name? | all records that are restored |

use std::collections::HashMap;
use std::io;

use anyhow::bail;

use super::plan::{Remarks, Restore, TopicPlan};
use crate::decode::UsedIds;
use crate::jobs::cleanup::Cleanup;
use crate::jobs::observer::{Observer, path_of};
use crate::log::LogError;
use crate::reader::piece::{NO_END, Piece, Progress, Turn};
use crate::reader::plan::{self, count};
use crate::reader::rounds::{self, Receiver};
use crate::reader::work::{InBatch, Order, Work};
use crate::units::{Offset, PartitionId, Timestamp};
use crate::view::records::visible::BatchDamage;
use crate::view::scope::Isolation;

/// A partition of the source.
pub(super) struct Lane {
    /// The index of its topic in the plan.
    pub(super) topic: usize,
    pub(super) plan: plan::Plan,
}

/// The reader's work for one of the questions.
struct Survey<'a> {
    /// By the topic's name in the source.
    ids: &'a HashMap<&'a str, &'a UsedIds>,
    question: Question,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Question {
    OlderThan(Timestamp),
    SchemaIds,
}

#[derive(Debug, Clone, Copy, Default)]
struct Answer {
    older: u64,
}

/// The answer for each partition.
struct Answers<'a> {
    all: Vec<Answer>,
    observer: Observer<'a>,
}

impl Lane {
    pub(super) fn partition(&self) -> PartitionId {
        self.plan.snapshot.partition.name.partition
    }
}

impl Restore<'_> {
    pub(super) fn survey(
        &self,
        topics: &mut [TopicPlan],
        ids: &[UsedIds],
        remarks: &mut Remarks,
    ) -> anyhow::Result<Vec<Lane>> {
        let mut owners = Vec::new();
        let mut wanted = Vec::new();
        for (index, TopicPlan { source, description, .. }) in topics.iter().enumerate() {
            if self.period_of(&source.topic)[0].is_some()
                && Cleanup::of(description).is_some_and(|cleanup| cleanup.compacts)
            {
                let name = &source.topic;
                self.observer.warn(format!(
                    "{name} is compacted, so --from leaves out the keys that were last written earlier"
                ));
            }
            remarks.faults.extend(
                source.gaps().iter().filter(|gap| source.status_of(gap) > 0).map(ToString::to_string),
            );
            for view in source.views()? {
                let [from, _] = source.bounds.of(&view.partition.name);
                wanted.push(source.wanted(view, from));
            }
            owners.resize(wanted.len(), index);
        }
        let mut lanes = Vec::new();
        let mut for_ids = Vec::new();
        let mut behind_cut = Vec::new();
        for (lane, planned) in plan::plan(&self.source, &wanted).into_iter().enumerate() {
            let topic = &mut topics[owners[lane]];
            let mut planned = topic.source.checked(planned)?;
            // A time such as `--from last-7d` moves on between the attempts, and must not skip records behind the restored ones.
            let saved =
                topic.progress.saved.as_ref().filter(|_| self.request.resume && self.request.from.is_some());
            if let Some(place) =
                saved.and_then(|saved| saved.partitions.get(&planned.snapshot.partition.name.partition))
            {
                planned.offsets.start =
                    planned.offsets.start.min(Offset(place.first).max(planned.snapshot.start()?));
            }
            remarks.faults.extend(planned.gaps.iter().filter(|gap| gap.is_fault()).map(ToString::to_string));
            remarks.faults.extend(self.add_partition(topic, &planned)?);
            let piece = |offsets| plan::Plan::of(planned.snapshot.clone(), offsets, NO_END).into_piece(lane);
            for_ids.extend(piece(planned.offsets.clone()).filter(|_| !ids.is_empty()));
            if topic.source.bounds.has_end() {
                behind_cut.extend(piece(planned.offsets.end..planned.snapshot.end()?));
            }
            lanes.push(Lane { topic: owners[lane], plan: planned });
        }
        let ids = topics.iter().map(|topic| topic.source.topic.as_str()).zip(ids).collect();
        let ask = |question, pieces| self.ask(&ids, question, pieces, owners.len());
        ask(Question::SchemaIds, for_ids)?;
        let cuts = ask(Question::OlderThan(self.request.to.unwrap_or(Timestamp::NONE)), behind_cut)?;
        for (lane, cut) in lanes.iter().zip(cuts) {
            topics[lane.topic].extent.older_left_out += cut.older;
        }
        Ok(lanes)
    }

    /// Adds the facts that need no reading. Returns a fault if records have to wait for a transaction.
    fn add_partition(&self, topic: &mut TopicPlan, planned: &plan::Plan) -> Result<Option<String>, LogError> {
        let plan::Plan { snapshot, offsets, .. } = planned;
        let partition = &snapshot.partition;
        let name = path_of(&partition.name);
        topic.extent.ranges.insert(partition.name.partition, offsets.clone());
        topic.extent.awaits_transaction |= planned.behind_open_transaction().is_some();
        if topic.source.is_live() || partition.is_in_use() {
            topic.source.planned_ends.insert(partition.name.partition, offsets.end);
            return Ok(planned
                .behind_open_transaction()
                .map(|gap| format!("{gap}; --resume adds them later")));
        }
        if self.request.is_interim {
            topic.source.planned_ends.insert(partition.name.partition, offsets.end);
        } else if snapshot.isolation() == Isolation::ReadCommitted {
            let whole = snapshot.with_isolation(Isolation::ReadCommitted)?;
            let cut = whole
                .transactions()
                .and_then(|outcomes| outcomes.first_of_cut())
                .filter(|first| *first < offsets.end);
            topic.extent.open_transactions.extend(cut.map(|first| (partition.name.partition, first)));
            for open in whole
                .transactions()
                .iter()
                .flat_map(|outcomes| outcomes.open())
                .filter(|open| open.first < offsets.end)
            {
                self.observer.warn(format!("{name}: the transaction from offset {} on is open in the source, so its records are left out", open.first));
                topic.extent.open_transactions.push((partition.name.partition, open.first));
            }
        }
        Ok(None)
    }

    fn ask(
        &self,
        ids: &HashMap<&str, &UsedIds>,
        question: Question,
        pieces: Vec<Piece>,
        partitions: usize,
    ) -> anyhow::Result<Vec<Answer>> {
        self.observer.begin("planning", pieces.iter().map(|piece| count(&piece.offsets())).sum());
        let mut answers = Answers { all: vec![Answer::default(); partitions], observer: self.observer };
        rounds::read(&self.source, &Survey { ids, question }, pieces, &mut answers)?;
        Ok(answers.all)
    }
}

impl Work for Survey<'_> {
    type Output = Answer;

    const DONE: &'static str = "read";

    fn order(&self) -> Order {
        Order::Interleaved
    }

    fn begin(&self, _partitions: usize) -> Answer {
        Answer::default()
    }

    fn add(&self, batch: InBatch<'_>, answer: &mut Answer) -> Result<Option<BatchDamage>, LogError> {
        let reader = batch.reader;
        let mut result = Ok(());
        let damage = batch.visit(|records| match self.question {
            Question::OlderThan(time) => {
                answer.older += records.filter(|record| record.timestamp < time).count() as u64;
            }
            Question::SchemaIds => {
                let ids = self.ids.get(reader.view.partition.name.topic.as_str());
                result = ids.map_or(Ok(()), |ids| ids.add(records));
            }
        })?;
        result
            .map(|()| damage)
            .map_err(|cause| LogError::io(&reader.segment.path, "decode", io::Error::other(cause)))
    }

    fn is_full(&self, _answer: &Answer) -> bool {
        false
    }
}

impl Receiver<Answer> for Answers<'_> {
    type Error = anyhow::Error;

    /// The restore meets all other gaps again, and reports them.
    fn take(&mut self, piece: &Piece, turn: Turn<Answer>) -> anyhow::Result<()> {
        if let (Progress::Failed, Some(gap)) = (piece.progress, turn.gaps.last()) {
            bail!("{gap}");
        }
        self.observer.advance(count(&turn.offsets));
        self.all[piece.lane].older += turn.output.older;
        Ok(())
    }

    fn is_done(&self) -> bool {
        false
    }
}
