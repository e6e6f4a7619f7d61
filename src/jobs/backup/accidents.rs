//! Notes the saved records that the source has lost since the previous run, and keeps the last state of truncated logs.

use std::collections::{BTreeMap, HashMap};

use super::deletions::{Deletion, Judgement, has_shorter_retention};
use super::draft::DraftRun;
use super::shrunk_logs::ShrunkLog;
use crate::archive::backup::clock::RunTimes;
use crate::archive::backup::inventory::{Inventory, Starts};
use crate::archive::backup::kept::Kept;
use crate::archive::backup::manifest::Run;
use crate::archive::backup::store::or_unreadable;
use crate::archive::backup::topics::{FormerTopic, LossKind, SourceLoss, Stamp, Topic, Topics};
use crate::log::LogError;
use crate::threads::side_by_side::Crew;

/// An application may delete records before each run. So only the last deletions of a topic are listed.
const MAX_DELETIONS: usize = 5;
/// Each thread may have one segment in memory.
const CREW: Crew = Crew::of(8);

impl DraftRun<'_> {
    /// `before` are the topics of the previous run.
    pub(super) fn note_accidents(
        &mut self,
        shrunk: &[ShrunkLog],
        before: &Topics,
        times: &RunTimes,
    ) -> Result<(), LogError> {
        let Some(previous) = self.previous.map(Run::stamp) else { return Ok(()) };
        // A topic that was hidden for a while comes from the former ones.
        let earlier = |log: &ShrunkLog| match before.current.get(&log.name.topic) {
            Some(topic) => Some((previous, topic)),
            None => before
                .former
                .iter()
                .rfind(|former| former.name == log.name.topic)
                .map(|former| (former.last_run, &former.topic)),
        };
        let mut cases = Vec::new();
        for log in shrunk {
            let Some((last_run, topic)) = earlier(log) else { continue };
            let deletion = log.deleted.clone().map(|offsets| Deletion::new(self, log, offsets, topic));
            cases.push(Case { log, last_run, topic, deletion });
        }
        let inventory = self.read_segments(&cases)?;
        let judge = |case: &Case<'_>| match &case.deletion {
            Some(deletion) => deletion.judge(self, &inventory, times),
            None if case.log.is_intact() => Ok(Judgement::Ordinary),
            None => Ok(Judgement::Loss),
        };
        let mut judgements = Vec::new();
        CREW.each(&cases, judge, |judgement| judgement.map(|judgement| judgements.push(judgement)))?;
        for (case, judgement) in cases.iter().zip(judgements) {
            match judgement {
                Judgement::Ordinary => {}
                Judgement::Unknown => self.topics.mark_unjudged(&case.log.name.topic, case.last_run.number),
                Judgement::Loss => self.add_loss(case, &inventory),
            }
        }
        for (name, topic) in &before.current {
            let Some(now) = self.topics.current.get(name) else { continue };
            // If the clock of the previous run was ahead, it has taken all deleted records for expired ones.
            if has_shorter_retention(now, topic) || times.may_be_behind() && now.has_shrunk() {
                self.topics.mark_unjudged(name, previous.number);
            }
        }
        self.topics.former.sort_by_key(|former| former.last_run.number);
        Ok(())
    }

    /// Inventories may be large, so they are read only if a case depends on them.
    fn read_segments(&self, cases: &[Case<'_>]) -> Result<Inventory, LogError> {
        let open = cases.iter().filter(|case| case.deletion.as_ref().is_none_or(Deletion::needs_segments));
        let needed: Starts = open.map(|case| (case.log.saved_id(), case.log.saved.start)).collect();
        if needed.is_empty() {
            return Ok(Inventory::default());
        }
        // A lost or cold inventory must not end the run. The next check reports it.
        Ok(or_unreadable(Inventory::read(self.store, &self.inventories, &needed))?.unwrap_or_default())
    }

    fn add_loss(&mut self, case: &Case<'_>, inventory: &Inventory) {
        let ShrunkLog { name, deleted, saved, .. } = case.log;
        self.topics.add_loss(SourceLoss {
            topic: name.topic.clone(),
            kind: if deleted.is_some() { LossKind::Deletion } else { LossKind::Truncation },
            last_run: case.last_run.number,
            noticed_by: self.number,
            partitions: BTreeMap::from([(name.partition, deleted.clone())]),
        });
        if deleted.is_none() && saved.start < saved.end {
            case.keep_last_state(&mut self.topics.former, inventory);
        }
    }

    /// Drops the losses whose records have left the backup, and the older deletions of each topic.
    pub(super) fn drop_old_losses(&mut self, kept: &Kept) {
        let mut recoverable = std::mem::take(&mut self.topics.source_losses);
        recoverable.retain(|loss| self.topics.is_recoverable(loss, kept));
        let mut deletions: HashMap<String, usize> = HashMap::new();
        for loss in recoverable.into_iter().rev() {
            let count = deletions.entry(loss.topic.clone()).or_default();
            *count += usize::from(loss.kind == LossKind::Deletion);
            if loss.kind == LossKind::Deletion && *count > MAX_DELETIONS {
                self.topics.mark_unjudged(&loss.topic, loss.last_run);
            } else {
                self.topics.source_losses.push(loss);
            }
        }
        self.topics.source_losses.reverse();
    }
}

/// A shrunk log, with the last run that shows its records, and its topic in that run.
struct Case<'a> {
    log: &'a ShrunkLog,
    last_run: Stamp,
    topic: &'a Topic,
    deletion: Option<Deletion<'a>>,
}

impl Case<'_> {
    /// Adds a truncated log to the former topics, whose files every release keeps. The topic's other logs go on, and so stay out.
    fn keep_last_state(&self, all: &mut Vec<FormerTopic>, inventory: &Inventory) {
        let ShrunkLog { name, saved, .. } = self.log;
        let begun = all.pop_if(|former| former.name == name.topic && former.last_run == self.last_run);
        let mut former = begun.unwrap_or_else(|| {
            FormerTopic::new(
                name.topic.clone(),
                self.last_run,
                Topic { logs: BTreeMap::new(), ..self.topic.clone() },
            )
        });
        let bytes: u64 = inventory.of(&self.log.saved_id()).iter().map(|segment| segment.bytes).sum();
        *former.truncated_bytes.get_or_insert(0) += bytes;
        let mut log = saved.clone();
        log.cut = self.topic.logs.get(&name.partition).map(|log| log.cut.clone()).unwrap_or_default();
        // A log whose broker was only down has all records of the earlier runs, so none of those has to stay.
        if !log.lacks_files && log.losses.is_empty() {
            log.readable_run = None;
        }
        former.topic.logs.insert(name.partition, log);
        all.push(former);
    }
}
